"""Lattice fringes: what they cost after their removal, false alarms, and how strong they are.

    python -m benchmarks scans fringes [strength removal alarms regular] [--half frozen]
        [--scenes N]

strength  Rms of a pixel in %, by the focus, in a perfect foil of nickel under 111: 110 nm, 200 kV,
          42 mrad, a disc of 15 px radius. Under a point source, and one of 0.08 nm.
removal   `depth` of the study light-field for foils near the focus: without fringes, with them
          removed, and with them left in. Each scan has noise of its own, and is calibrated from
          its own data.
alarms    In how many scans without fringes the cleaning finds some.
regular   The same for the scans of `regular_ground`, and in how many it changes the dose.
"""

from __future__ import annotations

import argparse
import warnings
from pathlib import Path
from unittest.mock import patch

import numpy as np
import pandas as pd

from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.proving_ground import FOLDER, KINDS, load_scan, scan_paths
from benchmarks.scans.regular_ground import regular_paths
from hyperspy_stereo.scan.calibration.scan_state import FRINGES
from hyperspy_stereo.simulation import FoilOrientation, Microscope, Specimen, simulate_4dstem

FOCI_NM = (-150, -100, -60, -30, 0, 55, 150)  # below the entrance face
DISC_RADIUS_PX = 15.0
N_ALLOYS = 6


def print_strength() -> None:
    """Print the contrast of the fringes in a perfect foil."""
    nickel = FoilOrientation("Ni", (7, 4, 11), (1, 1, -1), azimuth=0.0)
    foil = Specimen((2, 2), 110.0, nickel.two_beam(0.0), crystal="Ni", orientation=nickel.matrix)
    step = 1.2 / foil.beam.g[0]  # five positions are spread evenly between the planes
    detector = {"detector_shape": (40, 40), "disc_radius": DISC_RADIUS_PX, "disc_centre": (20, 20)}
    settings = {"scan_shape": (2, 5), "descan": np.zeros((2, 2)), "beams": "many", **detector}
    is_inside = np.hypot(*(np.indices((40, 40)) - 20)) < 0.92 * DISC_RADIUS_PX
    table = pd.DataFrame(columns=pd.Index(FOCI_NM, name="focus, nm"), dtype=float)
    for source in (0.0, 0.08):
        for focus in FOCI_NM:
            microscope = Microscope.noiseless(
                convergence_angle=42, pixel_size=step, focus_depth=focus, source_size=source
            )
            scan, _ = simulate_4dstem(foil, microscope, coherent=True, converged=False, **settings)
            values = scan.data[0][:, is_inside]
            contrast = np.sqrt(values.var(axis=0).mean()) / values.mean()
            table.loc[f"source of {source:g} nm", focus] = 100 * contrast
    print(table.to_string(float_format="{:.0f}".format), flush=True)


def score_depth(path: Path) -> tuple[float, bool]:
    """Return the fraction of the length at its depth, and whether fringes were removed."""
    scan, truth = load_scan(path)
    try:
        lines = scan.reconstruct(truth["alpha_mrad"], truth["defocus_sign"])
    except ValueError:  # a refusal has found nothing
        lines = None
    return line_scores(lines, truth)["depth"], scan.metadata.has_item(FRINGES)


def print_removal(plain_paths: list[Path], fringed_paths: list[Path]) -> None:
    """Print the scores of pairs of scans, and their means."""
    rows = []
    print(f"{'':20s} without  removed  left in")
    for plain, fringed in zip(plain_paths, fringed_paths, strict=True):
        removed, is_recognised = score_depth(fringed)
        left_in = removed
        if is_recognised:
            with patch("hyperspy_stereo.scan.cleaning.stage.find_fringes", return_value=None):
                left_in, _ = score_depth(fringed)
        rows.append([score_depth(plain)[0], removed, left_in, is_recognised])
        _print_row(plain.stem + " *" * is_recognised, rows[-1:])
    recognised = [row for row in rows if row[-1]]
    if recognised:
        _print_row(f"* {len(recognised)} recognised", recognised)
    _print_row(f"mean of {len(rows)}", rows)


def _print_row(name: str, rows: list[list[float]]) -> None:
    means = np.mean(rows, axis=0)[:3]
    print(f"{name:20s}{' '.join(f'{mean:8.2f}' for mean in means)}", flush=True)


def print_alarms(paths: list[Path]) -> None:
    """Print how many scans without fringes are changed."""
    n_changed = 0
    for path in paths:
        scan, truth = load_scan(path)
        n_changed += scan.calibrate_disc(truth["alpha_mrad"]).metadata.has_item(FRINGES)
    print(f"{n_changed} of {len(paths)} scans without fringes are changed", flush=True)


def print_regular(paths: list[Path]) -> None:
    """Print which scans of regular structures the cleaning changes in any way."""
    n_changed = 0
    for path in paths:
        scan, truth = load_scan(path)
        stereo = scan.calibrate_disc(truth["alpha_mrad"]).metadata.Stereo
        if "Fringes" in stereo or (stereo.Cleaning.dose != 1).any():
            n_changed += 1
            print(path.stem, *stereo.Cleaning.notes, flush=True)
    print(f"{n_changed} of {len(paths)} scans of regular structures are changed", flush=True)


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("subjects", nargs="*", default=["strength", "removal", "alarms"])
    parser.add_argument("--half", choices=["frozen", "development"], default="frozen")
    parser.add_argument("--scenes", type=int, help="take only the first scans")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where scans are kept")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")

    def paths_of(suffix: str, n_scans: int | None = None) -> list[Path]:
        return scan_paths(options.half + suffix, options.folder, options.scenes or n_scans)

    if "strength" in options.subjects:
        print_strength()
    if "removal" in options.subjects:
        print_removal(paths_of("-near-focus"), paths_of("-fringes"))
    if "regular" in options.subjects:
        print_regular(regular_paths(options.half, options.folder, options.scenes))
    if "alarms" in options.subjects:
        others = paths_of("", len(KINDS)) + paths_of("-alloys", N_ALLOYS)
        print_alarms(paths_of("-near-focus") + others)


if __name__ == "__main__":
    main()
