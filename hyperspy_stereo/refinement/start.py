"""A first model from traced lines: their stretches and signs, and the foil around them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import product

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.refinement.curves import Curve, unit
from hyperspy_stereo.refinement.foil import Foil
from hyperspy_stereo.refinement.misfit import Fit

KINK_RAD, KINK_PX = 0.45, 3  # a turn of this much more than usual, between chords of this length
MEETING_PX = 3.0  # around the end of another line, where a path may have strayed
MIN_STRETCH_PX = 6
COVERED_PX = 1.4
MAX_SLOPE, SLOPE_PRICE_NM = 0.24, 400.0  # of the foil; the price is for a slope of 1, squared
MIN_THICKNESS_NM = 60.0


def stretches_of(lines: Sequence[np.ndarray], step: float, burgers: np.ndarray) -> list[Curve]:
    """Cut lines at their kinks and where others end on them: there two may be taken for one."""
    lines = [evenly(line, step) for line in lines]
    ends = np.array([line[[0, -1], :2] for line in lines]).reshape(-1, 2, 2)
    curves = []
    for number, points in enumerate(lines):
        if len(points) > 2 * MIN_STRETCH_PX and np.allclose(points[0], points[-1]):
            curves.append(Curve(points[:-1], burgers, closed=True))
            continue
        other_ends = cKDTree(np.delete(ends, number, axis=0).reshape(-1, 2))
        is_unsure = other_ends.query(points[:, :2])[0] < MEETING_PX * step
        if len(points) > 2 * KINK_PX + 2:
            chords = unit((points[KINK_PX:] - points[:-KINK_PX]) * (1, 1, 0.35))
            turns = np.linalg.norm(chords[KINK_PX:] - chords[:-KINK_PX], axis=1)
            is_kink = np.pad(turns > np.median(turns) + KINK_RAD, KINK_PX)
            is_unsure |= ndimage.binary_dilation(is_kink, iterations=2)
        for (run,) in ndimage.find_objects(ndimage.label(~is_unsure)[0]):
            if run.stop - run.start >= MIN_STRETCH_PX:
                curves.append(Curve(points[run], burgers))
    return curves


def thinnest_foil(points: np.ndarray, size: np.ndarray) -> Foil:
    """Return the thinnest flat foil that contains nearly all points (n, 3)."""
    slopes = np.array(list(product(np.linspace(-MAX_SLOPE, MAX_SLOPE, 25), repeat=2)))
    sample = points[:: max(len(points) // 2000, 1)]
    depths = sample[:, 2] - slopes @ (sample[:, :2] - size / 2).T
    top, bottom = np.quantile(depths, [0.01, 0.995], axis=1)
    best = (bottom - top + SLOPE_PRICE_NM * (slopes**2).sum(axis=1)).argmin()
    missing = max(MIN_THICKNESS_NM - (bottom[best] - top[best]), 0.0)
    foil = Foil.flat(size, top[best] - missing / 2, bottom[best] + 3.0 + missing / 2)
    tilt = np.pad(slopes[best] * size / 2, (1, len(foil.top) - 3))
    return replace(foil, top=foil.top + tilt, bottom=foil.bottom + tilt)


def signed(empty: Fit, curves: Sequence[Curve], vectors: Sequence[np.ndarray]) -> list[Curve]:
    """Give each curve the sign and the size of g.b that fit best while it is alone in the foil.

    Its distance from the exit face is not known yet, so that the contrast is averaged over depths.
    The side on which a line looks dark remains.
    """
    offsets = np.outer((-1, 0, 1), (0, 0, empty.model.row.extinction / 3.5))
    result = []
    for curve in curves:
        window = empty.window(curve.sampled(empty.model.views.step))
        if window is None:
            continue
        options = [replace(each, burgers=b) for b in vectors for each in (curve, curve.opposite())]
        trials = window.trials([each.moved(offset)] for each in options for offset in offsets)
        contrast = np.reshape(
            [trial.contrast for trial in trials], (len(options), len(offsets), -1)
        )
        mean = contrast.mean(axis=1)
        likeness = mean @ window.residual.ravel() / (np.linalg.norm(mean, axis=1) + 1e-9)
        result.append(options[likeness.argmax()])
    return result


def uncovered(fit: Fit, lines: Sequence[np.ndarray]) -> list[np.ndarray]:
    """Return the stretches of some lines that no curve of the fit follows in the image."""
    step = fit.model.views.step
    points = [np.zeros((0, 3)), *(curve.sampled(step / 2) for curve in fit.curves)]
    tree = cKDTree(np.vstack(points)[:, :2])
    stretches = []
    for line in lines:
        is_free = tree.query(line[:, :2])[0] > COVERED_PX * step
        runs = ndimage.find_objects(ndimage.label(is_free)[0])
        stretches += [line[run] for (run,) in runs if run.stop - run.start >= MIN_STRETCH_PX - 1]
    return stretches
