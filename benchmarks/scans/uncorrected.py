"""What a microscope without a probe corrector gives, under apertures of 10 to 30 mrad.

    python -m benchmarks scans uncorrected [--scenes N]
    python -m benchmarks scans uncorrected --fit

The same foils are recorded under each aperture, with 0.5 to 1.4 mm of spherical aberration and 12
to 30 nm of astigmatism. Their rotation is given, as by ``calibrate_like()``: at 10 mrad, only a
defocus of about 500 nm would show it. `depth` and `right` are those of the study
light-field, and `flat` is that of few-views.

With --fit, the estimates' corrections for the aberration are fitted on the development half, and
written beside the weights.
"""

from __future__ import annotations

import argparse
import json
import warnings
from pathlib import Path
from unittest import mock

import numpy as np
import pandas as pd

from benchmarks.scans.few_views import score
from benchmarks.scans.proving_ground import UNCORRECTED_MRAD, load_scan, scan_paths
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.light_field import reconstruction
from hyperspy_stereo.engines.light_field.core_networks import DEFAULT_WEIGHTS, KIND
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.weights.weight_files import file_of, read_info


def reconstruct(path: Path) -> tuple[DislocationNetwork | None, dict]:
    """Return the lines of a scan with its true rotation, if it gives any, and its truth."""
    scan, truth = load_scan(path)
    try:
        scan.calibrate_disc(truth["alpha_mrad"]).calibrate_rotation(truth["rotation_deg"])
        lines = scan.reconstruct()
    except ValueError:
        return None, truth
    return lines if lines.n_lines else None, truth


def print_scores(n_scans: int | None) -> None:
    """Print a row for each aperture."""
    for mrad in UNCORRECTED_MRAD:
        paths = scan_paths(f"frozen-uncorrected-{mrad}", n_scans=n_scans)
        rows = pd.DataFrame([score(*reconstruct(path)) for path in paths])
        print(
            f"{mrad} mrad: foils {len(rows)}, without lines {rows.right.isna().sum()}, "
            f"depth {rows.depth.mean():.2f}, worst {rows.depth.min():.2f}, "
            f"flat {rows.flat.mean():.2f}, right {rows.right.mean():.2f}",
            flush=True,
        )


def fit_estimates() -> None:
    """Fit what the estimates miss to the measured aberration and its error."""
    features, residuals = [], []
    for mrad in UNCORRECTED_MRAD:
        for path in scan_paths(f"development-uncorrected-{mrad}"):
            with mock.patch.object(reconstruction, "allow_for_aberration") as correction:
                correction.side_effect = lambda quality, *_: quality
                lines, truth = reconstruct(path)
            if lines is None:
                continue
            quality, cores, _ = correction.call_args.args
            if cores.spherical:
                scores = score(lines, truth)
                features.append([1, abs(cores.spherical), cores.spherical_error])
                residuals.append(
                    [scores["depth"] - quality.recall, scores["right"] - quality.precision]
                )
    of_recall, of_precision = np.linalg.lstsq(features, residuals)[0].T.round(3).tolist()
    fits = {"spherical_recall_fit": of_recall, "spherical_precision_fit": of_precision}
    weights = file_of(DEFAULT_WEIGHTS, KIND)
    info = read_info(weights, KIND)
    info = info | {"calibration": info["calibration"] | fits}
    write_file(weights.with_suffix(".json"), json.dumps(info, indent=1) + "\n")
    print(fits)


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--scenes", type=int, help="take only the first foils")
    parser.add_argument("--fit", action="store_true", help="fit the estimates anew")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    if options.fit:
        fit_estimates()
    else:
        print_scores(options.scenes)


if __name__ == "__main__":
    main()
