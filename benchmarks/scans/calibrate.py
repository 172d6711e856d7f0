"""Fit all that stands on one set of the light field's weights, and store it with them.

    python -m benchmarks scans calibrate WEIGHTS [--scenes N] [--parts ...]

WEIGHTS is the name of shipped weights or a .safetensors file; the .json beside it gets the numbers
of `light_field.calibration.Calibration`. They are fitted on the development halves and the
clean foils of the proving ground, and on its development series. The studies light-field,
refinement and series show how they hold on the frozen halves.

For light-field-5, the part refinement had --scenes 11, which is too few for `vector_fit`. That fit
and the part series judge the contrast, and are those of the network before it, from more scans.
"""

from __future__ import annotations

import argparse
import json
import warnings
from collections.abc import Callable, Iterable
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from unittest import mock

import numpy as np
from scipy.stats import median_abs_deviation
from sklearn.linear_model import LogisticRegression, Ridge
from tqdm import tqdm

from benchmarks.scans.line_scores import aligned_points, line_scores, measure_slope
from benchmarks.scans.proving_ground import FOLDER, as_signal, load_scan, scan_paths
from benchmarks.scans.refinement import judged, nominal_foil
from benchmarks.scans.series_fit import fitted_areas, fitted_to_series
from benchmarks.scans.series_ground import series_paths
from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork
from hyperspy_stereo.engines.light_field import reconstruction
from hyperspy_stereo.engines.light_field.calibration import KIND, Calibration, calibration_from_text
from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.engines.refinement.calibration import order_features, vector_features
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.signals.steps import light_field, refining
from hyperspy_stereo.weights.weight_files import file_of, read_info

HALVES = (
    "development",
    "development-alloys",
    "development-small-probes",
    "development-uncorrected-30",
    "clean",
)
PARTS = "tracing", "refinement", "series"
# Of all points near a true line. Errors have long tails, and with less, two sigma cover under 0.9
# in one scan of eight.
WITHIN_TWO_SIGMA = 0.975
# A foil is a slab in the simulator, and real ones are worse: so much is added in quadrature.
THICKNESS_MODEL_ERROR = 0.1
# Few scans of the proving ground are poor, and the estimates must tell those that are: so one in
# four is also read with this fraction of its electrons.
FAINT_FRACTION = 0.04
RIDGE = 1e-3  # leaves a feature without a factor if the weights give it no values

Job = tuple[Callable, Diffraction4DStereo, dict]  # what gives the lines, their scan and its truth


def fitted_to_tracing(paths: list[Path], known: Calibration) -> Calibration:
    """Return a calibration with sigma, the estimates and the thickness of `s.reconstruct()`."""

    def job(path: Path, is_faint: bool) -> Job:
        signal, truth = load_scan(path)
        if is_faint:
            counts = np.random.default_rng(0).binomial(signal.data, FAINT_FRACTION)
            signal = as_signal(counts, truth)
        return partial(_reconstructed, signal, truth), signal, truth

    jobs = (job(path, False) for path in tqdm(paths, "Tracing"))
    return fitted_to_results(
        jobs, (job(path, True) for path in paths[::4]), known, WITHIN_TWO_SIGMA
    )


def fitted_to_results(
    jobs: Iterable[Job], faint_jobs: Iterable[Job], known: Calibration, coverage: float
) -> Calibration:
    """Return a calibration for the lines of some jobs; faint ones serve only the estimates."""
    features, scores, errors, thickness_ratios, has_edge, slopes = [], [], [], [], [], []
    for reconstruct, signal, truth in jobs:
        with mock.patch.object(reconstruction, "Quality", wraps=reconstruction.Quality) as quality:
            lines, cores = _lines_and_cores(reconstruct)
        if lines is None or cores is None:
            continue
        features.append(quality.estimate.call_args.args[0])
        scores.append(line_scores(lines, truth))
        errors.append(_errors_in_sigma(lines, truth))
        thickness_ratios.append(_thickness_ratio(cores, signal, truth))
        slopes.append(measure_slope(lines, truth))
        has_edge.append(cores.has_edge)

    lengths = np.array([each["length"] for each in scores])

    for reconstruct, _, truth in faint_jobs:
        with mock.patch.object(reconstruction, "Quality", wraps=reconstruction.Quality) as quality:
            lines = reconstruct()
        if lines is not None:
            features.append(quality.estimate.call_args.args[0])
            scores.append(line_scores(lines, truth))

    def regression(name: str) -> tuple[float, ...]:
        fit = Ridge(RIDGE).fit(features, [each[name] for each in scores])
        return _rounded([fit.intercept_, *fit.coef_])

    length_factor = float(np.median(lengths))
    factor = np.median(thickness_ratios)
    misfits, at_edge = np.log(np.divide(thickness_ratios, factor)), np.array(has_edge)
    return replace(
        known,
        sigma_scale=round(known.sigma_scale * _sigma_factor(errors, coverage), 2),
        recall_fit=regression("depth"),
        precision_fit=regression("right"),
        scale_error=round(
            float(median_abs_deviation(slopes, scale="normal", nan_policy="omit")), 2
        ),
        thickness_factor=round(float(factor), 2),
        length_factor=round(length_factor, 2),
        length_error=round(float(np.sqrt(np.mean(np.log(lengths / length_factor) ** 2))), 2),
        thickness_error=_thickness_error(misfits[~at_edge]),
        edge_thickness_error=_thickness_error(misfits[at_edge]) if at_edge.any() else 0.0,
    )


def _lines_and_cores(reconstruct: Callable) -> tuple[DislocationNetwork | None, CoreVolume | None]:
    with mock.patch.object(reconstruction, "find_loops", wraps=reconstruction.find_loops) as read:
        lines = reconstruct()
    return lines, read.call_args.args[0] if read.called else None


def _thickness_ratio(cores: CoreVolume, signal, truth: dict) -> float:
    """Return the true volume of the grain over that between the faces of the U-Net."""
    nm_per_px = cores.binning * truth["step_nm"] / np.tan(truth["alpha_mrad"] / 1000)
    seen = cores.searched_fraction * cores.thickness * nm_per_px
    area = np.prod(signal.data.shape[:2]) * truth["step_nm"] ** 2
    return truth["grain_volume_nm3"] / area / seen


def _thickness_error(log_ratios: np.ndarray) -> float:
    return round(float(np.sqrt(np.mean(log_ratios**2) + THICKNESS_MODEL_ERROR**2)), 2)


def fitted_to_refinement(paths: list[Path], known: Calibration) -> Calibration:
    """Return a calibration with sigma and the probabilities of `s.refine()`."""
    pieces, verdicts, errors = [], [], []
    for path in tqdm(paths, "Refining"):
        signal, truth = load_scan(path)
        if (lines := _reconstructed(signal, truth)) is None:
            continue
        with mock.patch.object(refining, "_in_frame_of", wraps=refining._in_frame_of) as handed_on:
            try:
                refined = signal.refine(lines, nominal_foil(truth))
            except ValueError:  # it states no probability
                continue
        result, match = handed_on.call_args.args[1], refined.match
        likeliest = match.candidates[match.probability.argmax(axis=1)]
        is_right = judged(refined, truth, likeliest @ truth["g_hkl"], likeliest)[1]
        for line, verdict in zip(result.lines, is_right, strict=True):
            if line.evidence is not None:
                pieces.append((line.evidence, result.state.problem.vectors))
                verdicts.append(verdict)
        if result.applied:
            errors.append(_errors_in_sigma(refined, truth))

    # Sigma is among the features, so that they are taken as it will be.
    factor = _sigma_factor(errors, WITHIN_TWO_SIGMA)
    pieces = [(each._replace(sigma=factor * each.sigma), vectors) for each, vectors in pieces]
    has_order, has_vector = np.transpose(verdicts)
    of_order = np.array([order_features(evidence) for evidence, _ in pieces])
    of_vector = np.array([vector_features(*piece)[0] for piece in pieces])
    return replace(
        known,
        refined_sigma_factors=_rounded(factor * np.array(known.refined_sigma_factors)),
        order_fit=_logistic_regression(of_order, has_order),
        vector_fit=_logistic_regression(of_vector[has_order], has_vector[has_order]),
    )


def _reconstructed(signal, truth: dict) -> DislocationNetwork | None:
    try:
        lines = signal.reconstruct(truth["alpha_mrad"], truth["defocus_sign"])
    except ValueError:  # a refusal estimates nothing
        return None
    return lines if lines.n_lines else None


def _errors_in_sigma(lines: DislocationNetwork, truth: dict) -> np.ndarray:
    errors = aligned_points(lines, truth)[1] / lines.sigma
    return errors[np.isfinite(errors)]


def _sigma_factor(errors: list[np.ndarray], coverage: float) -> float:
    return float(np.quantile(np.concatenate(errors), coverage) / 2)


def _logistic_regression(features: np.ndarray, is_right: np.ndarray) -> tuple[float, ...]:
    fit = LogisticRegression(alpha=0.1, max_iter=2000).fit(features, is_right)
    return _rounded(np.append(fit.intercept_, fit.coef_))


def _rounded(values) -> tuple[float, ...]:
    return tuple(np.round(values, 2).tolist())


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("weights", help="name of shipped weights, or a .safetensors file")
    parser.add_argument("--scenes", type=int, help="take only the first scans of each half")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where scans are kept")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS, help="to fit anew")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    weights = file_of(options.weights, KIND)
    info = read_info(weights, KIND)
    known = json.dumps(info["calibration"]) if "calibration" in info else ""
    calibration = calibration_from_text(known)
    paths = [path for half in HALVES for path in scan_paths(half, options.folder, options.scenes)]
    fits = {
        "tracing": fitted_to_tracing,
        "refinement": fitted_to_refinement,
    }
    with mock.patch.object(light_field, "DEFAULT_WEIGHTS", weights):
        # Each part starts from what the one before it states.
        for part in [part for part in PARTS if part in options.parts]:
            if part == "series":
                areas = fitted_areas(series_paths("development", options.folder, options.scenes))
                calibration = fitted_to_series(areas, calibration)
            else:
                calibration = fits[part](paths, calibration)
            info = {**info, "calibration": asdict(calibration)}
            write_file(weights.with_suffix(".json"), json.dumps(info, indent=1) + "\n")
    for name, value in asdict(calibration).items():
        print(f"{name} = {value}")


if __name__ == "__main__":
    main()
