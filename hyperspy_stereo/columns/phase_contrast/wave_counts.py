"""From a table of columns in phase contrast to their atoms, frame by frame or as one film.

Tables have a row for each column of each frame. Positions and `pixel` are in Angstrom, `image_of`
returns the image of a frame, and `corner` is x and y of its outer corner.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np
from scipy import sparse, stats
from tqdm import tqdm

from hyperspy_stereo.columns import editing, wave_fit
from hyperspy_stereo.columns.counting import total_atoms
from hyperspy_stereo.columns.counts import Columns, summarise_counts
from hyperspy_stereo.columns.found import signal_to_noise
from hyperspy_stereo.columns.lattice import find_lattice
from hyperspy_stereo.columns.multislice import Optics
from hyperspy_stereo.columns.phase_contrast.histories import follow_counts
from hyperspy_stereo.columns.projection import ProjectedCrystal
from hyperspy_stereo.columns.registration import mismatch, placed
from hyperspy_stereo.columns.wave_fit import SolvedWave
from hyperspy_stereo.image.noise.film_frames import FrameSurvey, survey_frames
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

if TYPE_CHECKING:
    import pandas as pd

#: Tilt above which counts get worse, degrees.
MAX_TILT_DEGREES = 0.5
#: Most columns that are fitted at once; memory grows with the square of their number.
LARGEST_FIT = 1200
#: Fraction of further columns, found by the fit, above which it is repeated with them.
MAX_OVERLOOKED_FRACTION = 0.05
#: Standard deviation of the mean count above which the thickness is called open, atoms.
MAX_THICKNESS_SIGMA = 0.45
#: Standard deviation that bounds the deviation of a column which the image hardly shows, atoms.
MAX_SIGMA_ATOMS = 20.0
#: Error of a linear estimate at any dose, mostly from neighbours that change, atoms.
MODEL_SIGMA_ATOMS = 0.15


def count_frames(
    table: pd.DataFrame,
    image_of: Callable[[int], np.ndarray],
    pixel: float,
    corner: np.ndarray,
    crystal: ProjectedCrystal,
    optics: Optics,
    show: bool,
) -> tuple[pd.DataFrame, Columns]:
    """Fit each frame by itself; return the table with overlooked columns, and their atoms."""
    fits = []
    for frame, detected in table.groupby("frame"):
        image, name = image_of(int(frame)).astype(float), f"frame {frame}"
        _, fit = _fit_image(image, name, detected, pixel, corner, crystal, optics, show)
        if len(fit.overlooked):
            time = detected["time"].min()
            table = editing.with_columns(table, fit.overlooked + corner, frame, time)
        fits.append(fit)
    x, y = (np.vstack([fit.places for fit in fits]) + corner).T
    total_sigma = np.concatenate([np.full(len(fit.places), fit.total_sigma) for fit in fits])
    counted = summarise_counts(np.vstack([fit.probability for fit in fits]), crystal)
    return table, counted | {"x": x, "y": y, "total_sigma": total_sigma}


def count_film(
    table: pd.DataFrame,
    image_of: Callable[[int], np.ndarray],
    pixel: float,
    corner: np.ndarray,
    crystal: ProjectedCrystal,
    optics: Optics,
    show: bool,
) -> tuple[pd.DataFrame, Columns]:
    """Fit the mean of all frames once, and follow each column's count through them."""
    frames = table.drop_duplicates("frame")[["frame", "time"]]
    detected = table.drop_duplicates("column").assign(frame=0)
    survey = survey_frames(map(image_of, frames["frame"]), is_bright_field=True)
    whole = frames["frame"][survey.is_whole]
    total = np.zeros(())
    for frame in whole:
        total = total + image_of(frame)
    solved, fit = _fit_image(total, "the film", detected, pixel, corner, crystal, optics, show)
    if len(fit.overlooked):
        detected = editing.with_columns(detected, fit.overlooked + corner, 0, 0.0)

    numbers = tqdm(whole, desc="Frames compared", delay=2.0, disable=not show)
    deviations, sigma = measure_deviations(solved, map(image_of, numbers), survey)
    histories = follow_counts(fit.probability, deviations, sigma)
    probability = histories.probability.reshape(-1, fit.probability.shape[1])
    x, y = np.tile(fit.places + corner, (len(frames), 1)).T
    counted = summarise_counts(probability, crystal, histories.atoms.ravel()) | {
        "x": x,
        "y": y,
        "total_sigma": np.full(len(x), fit.total_sigma),
        "change_probability": np.tile(histories.change_probability, len(frames)),
    }
    return frames.merge(detected.drop(columns=["frame", "time"]), how="cross"), counted


def _fit_image(
    image: np.ndarray,
    name: str,
    detected: pd.DataFrame,
    pixel: float,
    corner: np.ndarray,
    crystal: ProjectedCrystal,
    optics: Optics,
    show: bool,
) -> tuple[wave_fit.SolvedWave, wave_fit.CountedColumns]:
    """Fit the detected columns, followed by those that the result calls `overlooked`."""
    positions = detected[["x", "y"]].to_numpy() - corner
    lattice = find_lattice(positions, detected["confidence"].to_numpy())
    if lattice is None:
        raise ValueError(
            f"columns found in {name}: {len(positions)}, and no lattice that most of them stand "
            "on. Counting needs one, and six columns or more: crop the image to one particle, or "
            "add more frames."
        )
    placement = placed(crystal, lattice)
    if reason := mismatch(lattice, placement):
        raise ValueError(reason)
    if len(positions) > LARGEST_FIT:
        raise ValueError(
            f"{name} has {len(positions)} columns, and {LARGEST_FIT} can be fitted at once: count "
            "parts of it, isig[...]."
        )

    def fit_at(
        sites: np.ndarray, earlier: wave_fit.SolvedWave | None = None
    ) -> tuple[wave_fit.SolvedWave, wave_fit.CountedColumns]:
        with tqdm(total=100, desc="Atoms counted", delay=2.0, disable=not show) as bar:
            solved = wave_fit.solve_wave(
                image / image.mean(),
                pixel,
                1 / signal_to_noise(image),
                sites,
                crystal,
                placement,
                optics,
                report=lambda fraction: bar.update(int(100 * fraction) - bar.n),
                earlier=earlier,
            )
            fit = wave_fit.count_solutions(solved, sites)
            bar.update(100 - bar.n)
        return solved, fit

    sites = lattice.nearest(positions)[1]
    solved, fit = fit_at(sites)
    # Blur hides columns from the detection, and their atoms would be missing from the total.
    size = pixel * np.array(image.shape[::-1])
    overlooked = fit.overlooked[((fit.overlooked > 0) & (fit.overlooked < size)).all(axis=1)]
    if len(overlooked) > MAX_OVERLOOKED_FRACTION * len(sites):
        solved, fit = fit_at(np.vstack([sites, overlooked]), solved)
    else:
        overlooked = overlooked[:0]
    _warn_of_fit(fit, name, solved.is_soft)
    return solved, replace(fit, overlooked=overlooked)


def _warn_of_fit(fit: wave_fit.CountedColumns, name: str, is_soft: bool) -> None:
    if fit.unexplained > 0.65 or fit.probability[:, -1].mean() > 0.1:
        report_doubt(
            f"no particle up to {wave_fit.SETTINGS.most} atoms thick explains {name} well: do not "
            "trust its counts. Give the aberrations of your microscope, "
            "optics=Optics(defocus=..., cs=...), and an image that was not filtered.",
            ImageQualityWarning,
        )
    tilt = float(np.degrees(np.hypot(*fit.tilt)))
    if tilt > MAX_TILT_DEGREES:
        report_doubt(
            f"the particle is tilted by about {tilt:.1f} degrees off the zone axis: counts "
            "are less certain than those of a particle on it.",
            ImageQualityWarning,
        )
    n_columns = len(fit.places)
    mean, sigma = total_atoms(fit.probability)[0] / n_columns, fit.total_sigma / n_columns
    if sigma <= MAX_THICKNESS_SIGMA:
        return
    if tilt > 3 * MAX_TILT_DEGREES:
        rival, remedy = "tilt", "An image on the zone axis"
    elif is_soft:
        rival, remedy = "blur and contrast", "An image without the blur of vibration or drift"
    else:
        rival, remedy = "focus", "A higher dose, or more frames,"
    report_doubt(
        f"The thickness is open in {name}: the mean column has {max(mean - 1.645 * sigma, 1):.1f} "
        f"to {mean + 1.645 * sigma:.1f} atoms, because thickness trades against {rival}. "
        f"{remedy} would settle it, as would a dark-field image. Steps between neighbouring "
        "columns are surer than their counts.",
        ImageQualityWarning,
    )


def measure_deviations(
    solved: SolvedWave, frames: Iterable[np.ndarray], survey: FrameSurvey
) -> tuple[np.ndarray, np.ndarray]:
    """Return deviations (frames, columns) in atoms, and their standard deviations (columns,).

    `solved` is the fit of the mean of the frames. A deviation is a linear estimate from the
    difference between a frame and that mean, in which a support and errors of the model cancel.
    The `frames` are those that the `survey` calls whole; the deviations of the others are NaN.
    """
    fit, values = solved.fit, solved.solutions[0]
    image = fit.image(values)
    # A frame may also be brighter than the others, or slightly shifted.
    shifts = [slope.ravel() for slope in np.gradient(image.reshape(fit.model.shape))]
    nuisances = sparse.csc_array(np.column_stack([image, *shifts]))
    slopes = sparse.hstack([fit.slopes_by_length(values), nuisances], format="csc")
    weighted = sparse.diags_array(fit.trust / image) @ slopes
    scores = np.array([weighted.T @ solved.crop(frame / frame.mean()).ravel() for frame in frames])

    frame_variance = fit.noise**2 * len(scores)
    information = (weighted.T @ slopes).toarray() / frame_variance
    covariance = np.linalg.inv(information + np.eye(len(information)) / MAX_SIGMA_ATOMS**2)
    differences = (scores - scores.mean(axis=0)) / frame_variance
    deviations = (differences @ covariance)[:, : fit.counted]
    sigma = np.sqrt(covariance.diagonal()[: fit.counted])
    # Few columns change between two frames, so the steps measure the noise, whatever the camera.
    steps = (deviations[survey.lag :] - deviations[: -survey.lag]) / (np.sqrt(2) * sigma)
    noise_factor = stats.median_abs_deviation(steps, axis=None, scale="normal")
    sigma = np.hypot(sigma * max(noise_factor, 0.1), MODEL_SIGMA_ATOMS)
    of_all_frames = np.full((len(survey.is_whole), fit.counted), np.nan)
    of_all_frames[survey.is_whole] = deviations
    return of_all_frames, sigma * np.sqrt(survey.redundancy)
