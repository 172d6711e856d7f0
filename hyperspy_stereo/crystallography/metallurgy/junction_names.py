"""The names of junctions, from the vectors and the planes of their three arms.

Three vectors 1/2<110> that add up lie in one {111} plane, and each has a second glide plane. In a
coplanar junction all arms lie in the common plane. In a glissile one, one arm comes from its second
plane. In a Lomer lock two arms do, and the third runs along the intersection of those planes
(J. P. Hirth and J. Lothe, Theory of Dislocations, 2nd ed., 1982, chapter 22).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.metallurgy.glide import Course

CROSSING, UNNAMED = "crossing", "junction"
COPLANAR, GLISSILE, LOMER, HIRTH, CUBE_EDGE = "coplanar", "glissile", "Lomer", "Hirth", "<100>"
ARM_SIGMA_DEG = 7.0  # by which an arm near its node leaves its plane, besides the error
MAX_CHI2, MIN_MARGIN = 12.0, 4.0  # of a name that is given, and against the next name
MAX_PRODUCT_DEG = 15.0  # between a measured product and the intersection of its parents' planes
FACE_DIAGONAL, BODY_DIAGONAL, EDGE = (0, 1, 1), (1, 1, 1), (0, 0, 1)


class Reaction(NamedTuple):
    """The `kind` of a junction, and the number of the arm that is its `product`, if planes tell."""

    kind: str = UNNAMED
    product: int | None = None


def name_junction(vectors: np.ndarray, arms: Sequence[Course], frame: CrystalFrame) -> Reaction:
    """Return the reaction of three vectors (3, 3) that add up, and their arms."""
    sizes = np.sort(np.abs(vectors), axis=1)
    directions = sorted(map(tuple, (sizes / sizes[:, 2:]).round(2).tolist()))
    if frame.hexagonal:
        directions = []
    if directions == [EDGE, BODY_DIAGONAL, BODY_DIAGONAL]:
        return Reaction(CUBE_EDGE)
    if directions == [EDGE, FACE_DIAGONAL, FACE_DIAGONAL]:
        return Reaction(HIRTH)
    common = np.cross(arms[0].burgers, arms[1].burgers)
    common /= np.linalg.norm(common) or 1.0
    is_octahedral = directions == 3 * [FACE_DIAGONAL]
    second_planes = []
    for uvw in vectors:
        planes = np.reshape(frame.glide_planes(uvw), (-1, 3))
        normals = frame.glide_normals(uvw @ frame.cell)
        if is_octahedral:  # the names refer to {111}, also where a vector has further planes
            normals = normals[(np.abs(planes) == 1).all(axis=1)]
        is_common = np.isclose(np.abs(normals @ common), 1)
        if not is_common.any():
            return Reaction()
        second_planes.append(normals[~is_common])

    in_common = np.array([_chi2(arm, common[None]) for arm in arms])
    in_second = np.array(list(map(_chi2, arms, second_planes, strict=True)))
    misfits = {Reaction(COPLANAR): in_common.sum()}
    with_one_outside = in_common.sum() - in_common + in_second
    if is_octahedral and all(len(each) == 1 for each in second_planes):
        product = _find_glissile_product(arms, int(with_one_outside.argmin()))
        misfits[Reaction(GLISSILE, product)] = with_one_outside.min()
        as_lock = [_lock_chi2(arms, np.vstack(second_planes), lock) for lock in range(3)]
        misfits[Reaction(LOMER, int(np.argmin(as_lock)))] = min(as_lock)
    else:
        misfits[Reaction()] = with_one_outside.min()
    best, second, *_ = sorted(misfits, key=misfits.__getitem__)
    is_clear = misfits[best] < MAX_CHI2 and misfits[second] - misfits[best] > MIN_MARGIN
    return best if is_clear else Reaction()


def runs_along_both_planes(arms: Sequence[Course], product: int) -> bool:
    """Return whether the product of a glissile junction is parallel to the vector of a parent."""
    parents = np.delete([arm.burgers for arm in arms], product, axis=0)
    cosine = np.abs(parents @ arms[product].direction).max()
    return bool(cosine > np.cos(np.radians(MAX_PRODUCT_DEG)))


def _find_glissile_product(arms: Sequence[Course], outside: int) -> int:
    """Return the arm along which both planes meet: parallel to the vector of the arm `outside`."""
    others = [number for number in range(3) if number != outside]
    return max(others, key=lambda number: abs(arms[number].direction @ arms[outside].burgers))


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
    return sum(map(_chi2, arms, normals[:, None], strict=True))
