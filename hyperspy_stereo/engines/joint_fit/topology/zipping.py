"""Two lines that run together are one, whose vector is their sum: no contrast tells them apart."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.joint.arms import (
    Arm,
    keep_stretches,
    resample,
    with_fine_steps,
)

MAX_DISTANCE_NM = np.array([3.5, 3.5, 6.0])  # along x, y and z
MIN_COSINE = 0.8
MIN_POINTS = 7  # of a common stretch, and of what is left beside it


def zip_arms(arms: Sequence[Arm]) -> list[Arm]:
    """Take from each arm what it has in common with a longer one; vectors are to be chosen anew."""
    if not arms:
        return []
    fine = with_fine_steps(arms)
    points = np.vstack([arm.points for arm in fine])
    tangents = np.vstack([arm.tangents for arm in fine])
    owners = np.repeat(np.arange(len(arms)), [len(arm.points) for arm in fine])
    one, other = cKDTree(points / MAX_DISTANCE_NM).query_pairs(1.0, output_type="ndarray").T
    is_parallel = np.abs(np.sum(tangents[one] * tangents[other], axis=1)) > MIN_COSINE
    lengths = np.bincount(owners)[owners]
    shorter = np.where(lengths[one] < lengths[other], one, other)
    is_common = np.zeros(len(points), bool)
    is_common[shorter[is_parallel & (owners[one] != owners[other])]] = True

    zipped = []
    for number, arm in enumerate(arms):
        is_zipped = ndimage.binary_opening(is_common[owners == number], np.ones(MIN_POINTS))
        if not is_zipped.any():
            zipped.append(arm)
            continue
        is_kept = ndimage.binary_opening(~is_zipped, np.ones(MIN_POINTS))
        for stretch in keep_stretches(fine[number], is_kept):
            zipped.append(replace(stretch, points=resample(stretch.points)))
    return zipped
