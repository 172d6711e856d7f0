"""Reconciles the noted directions with the axis of the holder, where that is missing or refuted."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import product
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.notes.holder import Axis, axis_difference
from hyperspy_stereo.engines.multiview.notes.indexings import RIVAL_MARGIN_CHI2, find_indexings
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.notes.settings import all_settings

SAME_AXIS_DEG = 8.0
GRID_STEP_DEG = 30.0
MAX_ROUGH_AXIS_DEG = 60.0  # a typed axis that errs by more does not tell the sense of the holder
ANTICLOCKWISE = "the directions were counted anticlockwise"


class Reading(NamedTuple):
    """Corrected `notes`, the `cause` as a clause, and whether the typed senses still count."""

    notes: Notes
    cause: str
    keeps_holder_sense: bool = True
    keeps_arrow_sense: bool = True


def fit_axes_to_arrows(notes: Notes, crystal: Crystal, wavelength: float) -> list[Axis]:
    """Return the distinct axes about which the tilts keep each g excited, the best first."""
    beta_signs = (1.0, -1.0) if notes.has_two_tilts else (1.0,)
    fits = []
    for start, beta_sign in product(np.arange(0, 180, GRID_STEP_DEG), beta_signs):
        trial = notes.with_axis(Axis(start, beta_sign), GRID_STEP_DEG)
        for indexing in find_indexings(trial.indexed, crystal, wavelength):
            fits.append((indexing.chi2, Axis(start + indexing.axis_error, beta_sign)))
    axes: list[Axis] = []
    for chi2, axis in sorted(fits):
        is_new = not any(axis.is_near(other, SAME_AXIS_DEG) for other in axes)
        if is_new and chi2 < min(fits)[0] + RIVAL_MARGIN_CHI2:
            axes.append(axis)
    return axes


def choose_sense(notes: Notes, crystal: Crystal, wavelength: float) -> Notes:
    """Return the notes with their axis or its opposite, whichever keeps more of the indices."""

    def count_changes(trial: Notes) -> tuple[int, int]:
        indexings = find_indexings(trial.indexed, crystal, wavelength)
        settings = all_settings(indexings, trial.indexed, crystal)
        return min((each.changes for each in settings), default=(2 * len(notes) + 1, 0))

    return min(notes, replace(notes, holder_axis=notes.holder_axis + 180), key=count_changes)


def list_readings(notes: Notes, axis: Axis) -> Iterator[Reading]:
    """Yield what the notes may mean if the images show another axis, the likeliest first."""
    if abs(axis_difference(axis.azimuth, -notes.holder_axis)) < SAME_AXIS_DEG:
        yield Reading(notes.anticlockwise(axis.beta_sign), ANTICLOCKWISE)
    error = axis_difference(axis.azimuth, notes.holder_axis)
    is_rough = abs(error) < MAX_ROUGH_AXIS_DEG
    has_same_beta = axis.beta_sign == notes.beta_sign
    corrected = notes.with_axis(axis._replace(azimuth=notes.holder_axis + error))
    cause = f"holder_axis is {abs(error):.0f}° off"
    if not has_same_beta:
        cause = "either α or β counts the other way"
    yield Reading(corrected, cause, is_rough and has_same_beta)
    if has_same_beta:
        cause = f"all directions are {abs(error):.0f}° off, as if measured in a rotated pattern"
        yield Reading(notes.rotated(error), cause, is_rough, is_rough)
