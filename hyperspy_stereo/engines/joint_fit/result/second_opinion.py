"""Weighs the vectors of a contrast fit against the visibility of its lines.

The fit errs where its model of the foil is off, and the visibility where lines are crowded. A
vector on which the two agree is therefore surer than either says.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.spatial.distance import cdist
from scipy.special import expit, logit

from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.result.probabilities import (
    MAX_OPPOSITE_FRACTION,
    MAX_PROBABILITY,
)
from hyperspy_stereo.engines.multiview.notes.orienting import group_images
from hyperspy_stereo.engines.multiview.reconstruction import refit_lines
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.result.assembly import FITTED_WORKING_PIXEL_NM
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.visibility.naming import name_vectors

# Added to the log odds of a fitted vector: a constant, and a factor of its probability by the
# visibility. Both are rough; ``python -m benchmarks scans images second-opinion`` fits them anew.
OPINION_FIT = (-0.2, 3.1)


def pool_opinions(by_contrast: np.ndarray, by_visibility: np.ndarray) -> np.ndarray:
    """Return the probabilities (M, K) of a fit with both opinions; the likeliest vectors stay."""
    chosen = np.arange(len(by_contrast)), by_contrast.argmax(axis=1)
    constant, factor = OPINION_FIT
    log_odds = logit(by_contrast[chosen]) + constant + factor * by_visibility[chosen]
    certainty = expit(log_odds).clip(max=MAX_PROBABILITY)
    pooled = by_contrast * ((1 - certainty) / (1 - by_contrast[chosen]))[:, None]
    pooled = np.minimum(pooled, MAX_OPPOSITE_FRACTION * certainty[:, None])
    pooled[chosen] = certainty
    return pooled


def weigh_by_visibility(
    state: JointState, images: Sequence[np.ndarray], lines: Sequence[np.ndarray]
) -> np.ndarray:
    """Return the probabilities (M, K) of the vectors of a state, for lines in its frame."""
    recorded, cameras = [], []
    for scan, image in zip(state.scans, images, strict=True):
        step = scan.model.views.step
        recorded.append(RecordedImage("", image, np.isfinite(image), step, 1, image.shape, "", []))
        cameras.append(np.column_stack([scan.pose.rotation.T, scan.pose.backward(np.zeros(3))])[:2])
    foils = [scan.vectors.orientation for scan in state.scans]
    depths = np.vstack(lines)[:, 2]
    faces = Slab.between(depths.min(), depths.max() + FITTED_WORKING_PIXEL_NM, np.zeros(2))
    groups = group_images(state.reflections @ foils[0].crystal.reciprocal)
    geometry = refit_lines(
        recorded, np.array(cameras), groups, faces, lines, FITTED_WORKING_PIXEL_NM
    )
    modes = [image.mode for image in recorded]
    named = name_vectors(geometry, foils, modes, state.vectors.orientation.matrix, may_cut=False)
    return named.probability[:, cdist(state.vectors.uvw, named.candidates).argmin(axis=1)]
