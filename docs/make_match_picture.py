"""Draw the match of a part of the demo's scan: ``python docs/make_match_picture.py``."""

from pathlib import Path

from hyperspy_stereo.datasets.demo_scan import ORIENTATION, load_demo_scan

scan, _ = load_demo_scan()
scan.calibrate_disc().calibrate_rotation(defocus_sign=1)
part = scan.inav[16:100, 48:112]
refined = part.refine(part.reconstruct(), ORIENTATION)
path = Path(__file__).parent / "pictures" / "match.png"
refined.match.plot().savefig(path, dpi=90)
