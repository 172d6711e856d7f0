"""By how many atoms each column of each frame differs from the mean of the film."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np
from scipy import sparse, stats

from hyperspy_stereo.columns.wave_fit import SolvedWave
from hyperspy_stereo.image.noise.film_frames import FrameSurvey

#: Standard deviation that bounds the deviation of a column which the image hardly shows, atoms.
MAX_SIGMA_ATOMS = 20.0
#: Error of a linear estimate at any dose, mostly from neighbours that change, atoms.
MODEL_SIGMA_ATOMS = 0.15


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
