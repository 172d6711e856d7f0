"""One lamella of a measured pair of bright-field images, as a series and as a stereo pair.

    python -m benchmarks scans measured-images FOLDER [--out FOLDER]

FOLDER has `left.png` and `right.png`, the registered pair of lamellar TiAl. Its tilt and its pixel
size are not known: they are assumed, so that only results in px mean anything. Prints the parallax
of the faces by both ways, and how far their lines differ in disparity, less one common offset.
With --out it writes the network and its report.
"""

from __future__ import annotations

import argparse
import warnings
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from scipy.spatial import cKDTree
from skimage.io import imread

from benchmarks.scans.image_ground import as_signal
from hyperspy_stereo import DislocationNetwork, StereoPair, reconstruct_series

TILT_DEG, PIXEL_NM, BEAM_ENERGY_KEV = 4.0, 2.08, 200.0
LAMELLA_ROWS = 35, 405
NOTES = {
    "crystal": "TiAl",
    "convergence_angle": 12.4,
    "collection_angle": 12.3,
    "g": [(1, 1, 1)] * 2,
    "zone_axis": [(1, -1, 0)] * 2,
    "g_azimuth": [90, 90],
    "holder_angles": [-TILT_DEG / 2, TILT_DEG / 2],
    "holder_axis": 90,
}
SAME_POINT_PX = 3.0  # in the left image


def reconstruct_lamella(images: list[np.ndarray]) -> DislocationNetwork:
    """Return the network of the upper lamella, as a series of two images."""
    calibration = {"setup": {"kv": BEAM_ENERGY_KEV}, "step_nm": PIXEL_NM}
    top, bottom = PIXEL_NM * np.array(LAMELLA_ROWS)
    roi = hs.roi.RectangularROI(0, top, PIXEL_NM * (images[0].shape[1] - 1), bottom)
    signals = [as_signal(image, calibration) for image in images]
    return reconstruct_series(signals, **NOTES, roi=roi)


def compare_disparities(series: DislocationNetwork, pair: DislocationNetwork) -> np.ndarray:
    """Return the difference in px for each point of a series; NaN if the pair has no line there."""
    left, right = pair.view_geometry.project(pair.points) / pair.pixel_size
    distances, nearest = cKDTree(left).query(series.points[:, :2] / PIXEL_NM)
    x_left, x_right = series.series.positions[..., 0].T * series.series.steps[:, None] / PIXEL_NM
    differences = x_right - x_left - (right - left)[nearest, 0]
    differences[distances > SAME_POINT_PX] = np.nan
    return differences - np.nanmedian(differences)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--out", type=Path, help="folder for the network and its report")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    files = [options.folder / f"{side}.png" for side in ("left", "right")]
    images = [imread(file).astype(np.float32) for file in files]

    pair = StereoPair.from_images(*images, stereo_angle=TILT_DEG)
    lines, network = pair.detect_dislocations().reconstruct(), reconstruct_lamella(images)
    thicknesses_px = np.array([network.foil_thickness / PIXEL_NM, lines.foil_thickness])
    in_lamella, in_field = np.radians(TILT_DEG) * thicknesses_px
    print(f"parallax of the faces: {in_lamella:.1f} px in the lamella, as a series")
    print(f"parallax of the faces: {in_field:.1f} px in the whole field, as a pair")
    differences = np.abs(compare_disparities(network, lines))
    print(
        f"{network.n_lines} lines; {np.isfinite(differences).mean():.2f} of their points are on "
        f"those of the pair, and differ by {np.nanmedian(differences):.1f} px in the median"
    )
    if options.out:
        options.out.mkdir(parents=True, exist_ok=True)
        network.save(options.out / "network.npz")
        network.report(options.out / "report.html")


if __name__ == "__main__":
    main()
