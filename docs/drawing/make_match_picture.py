"""Draw calibration and match of the demo's scan: ``python docs/drawing/make_match_picture.py``."""

from pathlib import Path

from hyperspy_stereo.datasets.demo_scan import load_demo_scan

PICTURES = Path(__file__).parents[1] / "pictures"

scan, _ = load_demo_scan()
scan.calibrate_disc().calibrate_rotation(defocus_sign=1).calibrate_crystal("Ni")
scan.plot_calibration().savefig(PICTURES / "calibration.png", dpi=80)
part = scan.inav[16:100, 48:112]
refined = part.refine(part.reconstruct())
refined.match.plot().savefig(PICTURES / "match.png", dpi=90)
