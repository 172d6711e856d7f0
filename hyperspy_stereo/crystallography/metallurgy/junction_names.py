"""The names of junctions, from the vectors and the planes of their three arms.

Three vectors 1/2<110> that add up lie in one {111} plane, and each has a second glide plane. In a
coplanar junction all arms lie in the common plane. In a glissile one, one arm comes from its second
plane. In a Lomer lock two arms do, and the third runs along the intersection of those planes
(J. P. Hirth and J. Lothe, Theory of Dislocations, 2nd ed., 1982, chapter 22).
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.metallurgy.glide import Course

CROSSING, UNNAMED = "crossing", "junction"
COPLANAR, GLISSILE, LOMER, HIRTH, CUBE_EDGE = "coplanar", "glissile", "Lomer", "Hirth", "<100>"
ARM_SIGMA_DEG = 7.0  # by which an arm near its node leaves its plane, besides the error
MAX_CHI2, MIN_MARGIN = 12.0, 4.0  # of a name that is given, and against the next name
FACE_DIAGONAL, BODY_DIAGONAL, EDGE = (0, 1, 1), (1, 1, 1), (0, 0, 1)


def name_junction(vectors: np.ndarray, arms: Sequence[Course], frame: CrystalFrame) -> str:
    """Return the name for three vectors (3, 3) that add up, and their arms; else `UNNAMED`."""
    sizes = np.sort(np.abs(vectors), axis=1)
    directions = sorted(map(tuple, (sizes / sizes[:, 2:]).round(2).tolist()))
    if frame.hexagonal:
        directions = []
    if directions == [EDGE, BODY_DIAGONAL, BODY_DIAGONAL]:
        return CUBE_EDGE
    if directions == [EDGE, FACE_DIAGONAL, FACE_DIAGONAL]:
        return HIRTH
    common = np.cross(arms[0].burgers, arms[1].burgers)
    common /= np.linalg.norm(common) or 1.0
    second_planes = []
    for arm in arms:
        normals = frame.glide_normals(arm.burgers)
        is_common = np.isclose(np.abs(normals @ common), 1)
        if not is_common.any():
            return UNNAMED
        second_planes.append(normals[~is_common])

    in_common = np.array([_chi2(arm, common[None]) for arm in arms])
    in_second = np.array(list(map(_chi2, arms, second_planes)))
    misfits = {COPLANAR: in_common.sum()}
    with_one_outside = (in_common.sum() - in_common + in_second).min()
    if directions == 3 * [FACE_DIAGONAL] and all(len(each) == 1 for each in second_planes):
        misfits[GLISSILE] = with_one_outside
        misfits[LOMER] = min(_lock_chi2(arms, np.vstack(second_planes), lock) for lock in range(3))
    else:
        misfits[UNNAMED] = with_one_outside
    best, second, *_ = sorted(misfits, key=misfits.__getitem__)
    is_clear = misfits[best] < MAX_CHI2 and misfits[second] - misfits[best] > MIN_MARGIN
    return best if is_clear else UNNAMED


def _chi2(arm: Course, normals: np.ndarray) -> float:
    """Return the misfit of an arm to the best of some planes (n, 3)."""
    return min(
        (
            arm.angle_from(each) ** 2 / (arm.error_from(each) ** 2 + ARM_SIGMA_DEG**2)
            for each in normals
        ),
        default=np.inf,
    )


def _lock_chi2(arms: Sequence[Course], second_planes: np.ndarray, lock: int) -> float:
    """Return the misfit of all arms if that with a number is a Lomer dislocation."""
    intersection = np.cross(*np.delete(second_planes, lock, axis=0))
    cube_plane = np.cross(intersection, arms[lock].burgers)
    normals = second_planes.copy()
    normals[lock] = cube_plane / np.linalg.norm(cube_plane)
    return sum(map(_chi2, arms, normals[:, None]))
