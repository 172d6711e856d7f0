"""Tests whether the reflections of images without tilts can be the indices of one crystal.

People often note only the family, such as 220 for 0-22. With tilts the holder tells the member of
each family. Without them, only the arrows and the extinctions of the lines can object.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.crystal.indices import is_positive, plane_label
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import laue_operations
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.polylines import normalise
from hyperspy_stereo.engines.multiview.visibility.extinctions import weigh_confirmation

# Between the angle of two arrows and that of their reflections, which a tilt changes:
MAX_CONFIRMING_ERROR_DEG = 17.0
MIN_REFUTING_ERROR_DEG = 33.0
# For two images of one g that cannot be under one reflection:
MIN_OWN_LINES = 2  # that each shows alone
MIN_DIFFERING_FRACTION = 0.25  # of the lines that either shows
# Log odds by which the lines must prefer another reading to the typed one, for it to be plausible.
MIN_RIVAL_LOG_ODDS = 0.5
MIN_RIVAL_LOG_ODDS_IN_CONFLICT = -3.0  # if arrows, zones or lines contradict the typed one


class Objection(NamedTuple):
    """The `cause` of a doubt as a clause, and whether the indices are `refuted` by it.

    If they are not, `rivals` (n, S, 3) are the other plausible readings of all reflections. A doubt
    that `is_of_spelling` has rivals only if the lines speak for them.
    """

    cause: str
    is_refuted: bool = False
    is_of_spelling: bool = False
    rivals: np.ndarray = np.zeros((0, 0, 3))


def object_to_indices(
    notes: Notes, crystal: Crystal, candidates: np.ndarray, visibility: np.ndarray
) -> Objection | None:
    """Return what refutes the noted reflections, or makes another reading of them plausible.

    Parameters
    ----------
    notes : Notes
        Notes of S images.
    crystal : Crystal
        The crystal that they refer to.
    candidates : (K, 3) ndarray
        Indices of the Burgers vectors.
    visibility : (L, S) ndarray
        1 where an image shows a long line, -1 where it does not, and 0 where that is unknown.
    """
    visibility = visibility[:, notes.has_g]
    indexed = notes.indexed
    families = [list_family(hkl, crystal) for hkl in indexed.g]
    if len(indexed) < 2 or not _has_other_indexing(indexed.g, families, crystal):
        return None
    errors = _compare_arrows(indexed, list(indexed.g[:, None]), crystal)
    if (errors <= MAX_CONFIRMING_ERROR_DEG).all():
        return None
    objection = _find_objection(indexed, families, errors, crystal, visibility)
    if objection is not None and objection.is_refuted:
        return objection

    is_in_conflict = objection is not None and not objection.is_of_spelling
    as_typed = weigh_confirmation(visibility, indexed.g, candidates).sum()
    readings = [
        reading
        for reading in _list_readings(indexed.g, families, crystal, objection is not None)
        if not _contradicts_arrows(replace(indexed, g=reading), crystal)
    ]
    gains = [weigh_confirmation(visibility, each, candidates).sum() - as_typed for each in readings]
    # Once the lines prefer another reading, the typed one has lost its advantage over all.
    is_doubted = is_in_conflict or max(gains, default=0) > MIN_RIVAL_LOG_ODDS
    min_gain = MIN_RIVAL_LOG_ODDS_IN_CONFLICT if is_doubted else MIN_RIVAL_LOG_ODDS
    readings = [
        readings[n] for n in np.argsort(np.negative(gains), kind="stable") if gains[n] > min_gain
    ]
    if not readings:
        return None if is_in_conflict else objection
    rivals = np.zeros((len(readings), *notes.g.shape))
    rivals[:, notes.has_g] = readings
    if objection is not None:
        return objection._replace(rivals=rivals)
    changed = (readings[0] != indexed.g).any(axis=1).argmax()
    label = plane_label(readings[0][changed].tolist(), crystal.hexagonal)
    cause = f"the lines would fit better if {indexed.names[changed]} had g = {label}"
    return Objection(cause, rivals=rivals)


def _contradicts_arrows(notes: Notes, crystal: Crystal) -> bool:
    errors = _compare_arrows(notes, list(notes.g[:, None]), crystal)
    return bool((errors >= MIN_REFUTING_ERROR_DEG).any())


def _list_readings(
    g: np.ndarray, families: list[np.ndarray], crystal: Crystal, is_doubted: bool
) -> list[np.ndarray]:
    """Return what else the reflections (S, 3) may stand for, but for their equivalents.

    Any of them may have lost an overbar. If they are doubted, two may be any of their families.
    """
    changes = []
    for index in range(len(g)):
        is_same = (g == g[index]).all(axis=1)
        for member in np.vstack([families[index], -families[index]]):
            is_barred = (member == -g[index]) & (g[index] > 0)
            has_lost_bar = is_barred.sum() == 1 and (is_barred | (member == g[index])).all()
            if has_lost_bar or (is_doubted and is_positive(member)):
                changes.append(is_same[:, None] * (member - g[index]))
                if is_same.sum() > 1:
                    changes.append(np.eye(len(g))[index, :, None] * (member - g[index]))
    if is_doubted:
        pairs = combinations(changes, 2)
        changes += [a + b for a, b in pairs if not (a.any(axis=1) & b.any(axis=1)).any()]

    equivalents = g @ np.array(laue_operations(crystal))

    def is_equivalent(reading: np.ndarray) -> bool:
        is_same = (equivalents == reading).all(axis=2) | (equivalents == -reading).all(axis=2)
        return bool(is_same.all(axis=1).any())

    distinct = {change.tobytes(): g + change for change in changes}
    return [reading for reading in distinct.values() if not is_equivalent(reading)]


def _find_objection(
    notes: Notes,
    families: list[np.ndarray],
    errors: np.ndarray,
    crystal: Crystal,
    visibility: np.ndarray,
) -> Objection | None:
    """Return what speaks against the reflections, whose arrows are off by some `errors` (S, S)."""
    if (errors >= MIN_REFUTING_ERROR_DEG).any():
        first, second = divmod(int(np.nanargmax(errors)), len(notes))
        cause = (
            f"the angle between the arrows of {notes.names[first]} and {notes.names[second]} "
            f"differs by {np.nanmax(errors):.0f}° from that between their reflections"
        )
        # If no equivalent reflections fit either, the arrows themselves may be wrong.
        remaining_error = np.nanmax(_compare_arrows(notes, families, crystal))
        return Objection(cause, bool(remaining_error <= MAX_CONFIRMING_ERROR_DEG))

    # Mistaken verdicts and partials also contradict the indices, so the lines alone refute none.
    are_families = all(map(_is_name_of_family, notes.g, families, strict=True))
    for first, second in combinations(range(len(notes)), 2):
        is_same = any(np.array_equal(notes.g[first], sign * notes.g[second]) for sign in (1, -1))
        can_differ = is_same and len(families[first]) > 1
        if can_differ and _show_other_lines(visibility[:, first], visibility[:, second]):
            pair = f"{notes.names[first]} and {notes.names[second]}"
            return Objection(f"{pair} have the same g, but show different lines", are_families)

    if np.abs(np.sum(notes.g * notes.zone_axis, axis=1)).max() > 1e-6:
        return Objection("a g is not normal to its zone axis")
    if are_families:
        return Objection("all are written like the names of their families", is_of_spelling=True)
    return _object_to_zones(notes, families, crystal)


def _object_to_zones(
    notes: Notes, families: list[np.ndarray], crystal: Crystal
) -> Objection | None:
    """Return a doubt if a reflection without a minus is all that keeps them from one zone.

    Images without tilts are mostly taken near one zone axis. Noted zone axes say otherwise.
    """
    if np.linalg.matrix_rank(notes.g) < 3 or notes.zone_axis.any(axis=1).all():
        return None
    suspects = []
    for index, (hkl, family) in enumerate(zip(notes.g, families, strict=True)):
        is_same = (notes.g == hkl).all(axis=1)
        others = notes.g[~is_same]
        in_zone = [each for each in family if np.linalg.matrix_rank([*others, each]) == 2]
        if hkl.min() >= 0 and in_zone:
            label = plane_label(in_zone[0].tolist(), crystal.hexagonal)
            suspects.append(f"{notes.names[index]} had g = {label}")
    if not suspects:
        return None
    cause = (
        f"they are not of one zone, but would be if {', or if '.join(suspects)} (for images near "
        "several zone axes, give zone_axis)"
    )
    return Objection(cause, is_of_spelling=True)


def list_family(hkl: np.ndarray, crystal: Crystal) -> np.ndarray:
    """Return one sign (n, 3) of each reflection that is equivalent to a given one."""
    members = np.unique(hkl @ np.array(laue_operations(crystal)), axis=0)
    return members[[is_positive(member) for member in members]]


def _show_other_lines(first: np.ndarray, second: np.ndarray) -> bool:
    """Return whether each of two images shows lines (L,) that the other lacks.

    If only one of them does, the other may just be fainter.
    """
    n_tested = np.count_nonzero((first * second != 0) & (np.maximum(first, second) > 0))
    n_own = [np.count_nonzero(first - second == difference) for difference in (2, -2)]
    return bool(min(n_own) >= MIN_OWN_LINES and sum(n_own) >= MIN_DIFFERING_FRACTION * n_tested)


def _has_other_indexing(g: np.ndarray, families: list[np.ndarray], crystal: Crystal) -> bool:
    """Return whether another member of a family would be at another angle to some reflection."""
    metric = crystal.reciprocal @ crystal.reciprocal.T
    for index, family in enumerate(families):
        products = np.abs(family @ metric @ np.delete(g, index, axis=0).T)
        if not np.allclose(products, products[0]):
            return True
    return False


def _compare_arrows(notes: Notes, choices: list[np.ndarray], crystal: Crystal) -> np.ndarray:
    """Return by how many degrees (S, S) the angles of arrows and of reflections differ, or NaN.

    For each pair, the second g is the best one of its `choices` (n, 3).
    """
    directions = normalise(notes.g @ crystal.reciprocal)
    errors = []
    for reflections, azimuth in zip(choices, notes.g_azimuth, strict=True):
        cosines = np.abs(normalise(reflections @ crystal.reciprocal) @ directions.T)
        of_arrows = np.arccos(np.abs(np.cos(np.radians(notes.g_azimuth - azimuth))))
        errors.append(np.abs(np.arccos(cosines.clip(max=1)) - of_arrows).min(axis=0))
    return np.degrees(errors)


def _is_name_of_family(hkl: np.ndarray, family: np.ndarray) -> bool:
    """Return whether indices have no minus, and are in the falling or the rising order."""
    without_minus = sorted(member for member in family.tolist() if min(member) >= 0)
    return hkl.tolist() in without_minus[:1] + without_minus[-1:]
