"""Finds the deviation, the blur and the gain of each plain image, which no notes give."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy import ndimage
from skimage.morphology import skeletonize

from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.seeking.profiles import ProfileLibrary
from hyperspy_stereo.engines.refinement.image_model import ImageModel
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.runtime.threads import in_threads

MAX_BEYOND_BRAGG_RAD, TILT_STEP_RAD = 11e-3, 2.5e-3
BLURS_PX2 = (0.1, 0.3, 0.7, 1.2)
# While some lines are wrong, deviations whose images have less detail fit too well. So up to the
# first number is taken off the correlation coefficient, the further a tilt is from the usual one.
MAX_HANDICAP, UNUSUAL_RAD = 0.05, 4e-3
MIN_LINE_PROBABILITY, MIN_LINE_PX = 0.5, 20  # of the lines whose darkness is measured
NEAR_LINE_PX = 2.0  # standard deviation of the surroundings of a simulated line
# A line that is a little misplaced lowers the regression of the image on its simulation, but not
# the ratio of their amplitudes. That ratio in turn includes what the model lacks.
AMPLITUDE_FRACTION = 0.8


def with_measured_gains(state: JointState) -> JointState:
    """Give each image the gain at which usual lines are as dark as those that it shows."""
    return replace(state, scans=in_threads(_with_measured_gain, state.scans))


def with_fitted_gains(state: JointState) -> JointState:
    """Give each image the gain of its present lines, as after its thickness has changed."""
    scans = []
    for scan, simulation in zip(state.scans, state.simulations, strict=True):
        fit = simulation.fit
        simulated = fit.weights * fit.simulated / fit.gain
        measured = fit.weights * scan.measurement.data
        scans.append(_with_gain(scan, scan.model, simulated, measured))
    return replace(state, scans=scans)


def _with_measured_gain(scan: PlacedScan) -> PlacedScan:
    assert isinstance(scan.model, ImageModel) and scan.line_map is not None
    views = scan.model.views
    is_line = skeletonize(scan.line_map.probability > MIN_LINE_PROBABILITY)
    is_line &= views.is_fitted.reshape(views.shape)
    if is_line.sum() < MIN_LINE_PX:
        return scan
    darkest = ndimage.minimum_filter(scan.measurement.data.reshape(views.shape), 3)
    empty = scan.measurement.image(scan.model, scan.measurement.phases(scan.model, []))
    gain = -np.median(darkest[is_line]) * empty.mean() / ProfileLibrary(scan).darkness
    return replace(scan, model=replace(scan.model, expected_gain=float(gain))) if gain > 0 else scan


def search_imaging(state: JointState) -> JointState:
    """Give each image the deviation and the blur under which its lines are simulated best."""
    if not state.arms:
        return state
    return replace(state, scans=state.side_by_side(_with_best_imaging, range(len(state.scans))))


def _with_best_imaging(state: JointState, number: int) -> PlacedScan:
    scan, fit = state.scans[number], state.simulations[number].fit
    model, measurement = scan.model, scan.measurement
    assert isinstance(model, ImageModel)
    data = (fit.weights * measurement.data).ravel()
    usual_tilt = -model.views.across[0]

    def simulate(trial: ImageModel, intensities: np.ndarray) -> np.ndarray:
        image = measurement.comparable(measurement.add_up(trial, intensities))
        return (fit.weights * image).ravel()

    def likeness(trial: ImageModel, simulated: np.ndarray) -> float:
        correlation = simulated @ data / (np.linalg.norm(simulated) * np.linalg.norm(data) + 1e-12)
        unusual = abs(trial.tilt_from_band - usual_tilt) / UNUSUAL_RAD
        return float(correlation - MAX_HANDICAP * min(unusual, 1))

    tilts = np.arange(0, scan.bragg_angle + MAX_BEYOND_BRAGG_RAD, TILT_STEP_RAD)
    tilts[np.abs(tilts - usual_tilt).argmin()] = usual_tilt
    best = -np.inf, model, data
    for tilted in (model, *map(model.with_tilt_from_band, tilts)):
        intensities = measurement.propagate(tilted, fit.phases)
        for blurred in (tilted, *(tilted.with_blur(blur) for blur in BLURS_PX2)):
            simulated = simulate(blurred, intensities)
            if likeness(blurred, simulated) > best[0]:
                best = likeness(blurred, simulated), blurred, simulated
    return _with_gain(scan, best[1], best[2], data)


def _with_gain(
    scan: PlacedScan, model: Model, simulated: np.ndarray, measured: np.ndarray
) -> PlacedScan:
    assert isinstance(model, ImageModel)
    gain = _estimate_gain(simulated.reshape(model.views.shape), measured.reshape(model.views.shape))
    return replace(scan, model=replace(model, expected_gain=gain or model.expected_gain))


def _estimate_gain(simulated: np.ndarray, measured: np.ndarray) -> float:
    """Return the factor from a simulation to its image; 0 if the two have nothing in common."""
    regression = np.vdot(simulated, measured) / (np.vdot(simulated, simulated) + 1e-12)
    if regression <= 0:
        return 0.0
    nearness = ndimage.gaussian_filter(simulated**2, NEAR_LINE_PX)
    elsewhere = np.mean(measured[nearness <= np.median(nearness)] ** 2)
    excess = max(np.vdot(nearness, measured**2 - elsewhere), 0)
    ratio = np.sqrt(excess / np.vdot(nearness, simulated**2))
    return float(max(regression, min(AMPLITUDE_FRACTION * ratio, 2 * regression)))
