"""A foil cut from a network of dislocation dynamics, simulated as a scan and reconstructed.

    python -m benchmarks scans dislocation-dynamics NETWORK.data [--crystal Cu] [--side 400]

Such as 180chains_16.10e.data of OpenDiS. Found: the fraction of the visible true length in the
field with a reconstructed point within 12 nm in the image; true: the same of the reconstructed
length. Depth errors are without their median, as parallax measures only differences.
"""

import argparse
import warnings
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo import load
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation import Microscope, cut_foil, simulate_4dstem

THICKNESS_NM, STEP_NM, ON_LINE_NM = 150.0, 4.0, 12.0


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("network", type=Path, help="a .data or .ca file of an f.c.c. crystal")
    parser.add_argument("--crystal", default="Cu")
    parser.add_argument("--side", type=float, default=400.0, help="of the field, nm")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    hs.preferences.General.show_progressbar = False

    foil = FoilOrientation(options.crystal, (0, 3, 7), (2, 0, 0), azimuth=90)
    specimen = cut_foil(load(options.network), foil, (options.side,) * 2, THICKNESS_NM)
    microscope = Microscope(dose=30_000.0, pixel_size=STEP_NM, focus_depth=-60.0)
    scan, _ = simulate_4dstem(specimen, microscope, detector_shape=(32, 32), slice_thickness=4.0)
    lines = scan.reconstruct(defocus_sign=1)

    visible = [line for line in specimen.dislocations if abs(line.burgers @ specimen.beam.g) > 0.5]
    true = np.concatenate([evenly(line.points, 1.0) for line in visible])
    true = true[((true >= 0) & (true <= (*specimen.size, THICKNESS_NM))).all(axis=1)]
    points = lines.points_in_scan * STEP_NM
    is_found = cKDTree(points[:, :2]).query(true[:, :2])[0] < ON_LINE_NM
    distance, nearest = cKDTree(true[:, :2]).query(points[:, :2])
    is_true = distance < ON_LINE_NM
    errors = (points[:, 2] - true[nearest, 2])[is_true]
    print("visible length   found    true   median depth error")
    print(
        f"{len(true):11d} nm{is_found.mean():8.0%}{is_true.mean():8.0%}"
        f"{np.median(np.abs(errors - np.median(errors))):18.1f} nm"
    )


if __name__ == "__main__":
    main()
