"""Make the picture of the detectors to drag: ``python docs/drawing/make_live_pictures.py``."""

from pathlib import Path

import matplotlib

matplotlib.use("agg")

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.simulation import simulate_scan

HERE = Path(__file__).parents[1] / "pictures"


def calibrated_scan() -> Diffraction4DStereo:
    """A simulated scan in nm."""
    truth = simulate_scan(
        (144, 192), (96, 96), seed=12, n_lines=14, pixel_size=1.6, thickness=180.0,
        focus_depth=0.0, line_width=2.0,
    )  # fmt: skip
    s = Diffraction4DStereo(truth.stack)
    for axis in s.axes_manager.navigation_axes:
        axis.scale, axis.units = truth.pixel_size, "nm"
    s.calibrate_disc(truth.convergence_angle, vacuum=truth.vacuum)
    s.calibrate_kikuchi(azimuth=truth.kikuchi_azimuth)
    return s.calibrate_rotation(rotation=truth.scan_rotation)


def main() -> None:
    s = calibrated_scan()
    explorer = s.interactive_stereo()
    explorer.figure.savefig(HERE / "interactive.png", dpi=96)


if __name__ == "__main__":
    main()
