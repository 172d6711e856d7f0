"""Which of the equivalent settings of an indexing keeps most of the indices that were noted."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import proper_rotations
from hyperspy_stereo.engines.multiview.notes.indexings import (
    MAX_FROM_ZONE_DEG,
    Indexing,
    angle_between,
    unit,
)
from hyperspy_stereo.engines.multiview.notes.notes import Notes

SAME_DIRECTION_DEG = 0.5


class Setting(NamedTuple):
    """An indexing with the indices of each image, and how they differ from the notes."""

    indexing: Indexing
    matrices: np.ndarray  # (S, 3, 3), from the crystal in this setting to each image
    g: np.ndarray  # (S, 3) int, along the arrows
    zone_axis: np.ndarray  # (S, 3), towards the source; zeros where none was noted
    is_g_changed: np.ndarray  # (S,) bool
    is_zone_changed: np.ndarray  # by more than its sign
    is_zone_reversed: np.ndarray

    @property
    def is_changed(self) -> np.ndarray:
        """Whether the indices of each image differ in any way from its notes."""
        return self.is_g_changed | self.is_zone_changed | self.is_zone_reversed

    @property
    def changes(self) -> tuple[int, int]:
        """How many indices were changed, and how many zone axes only reversed."""
        changed = self.is_g_changed.sum() + self.is_zone_changed.sum()
        return int(changed), int(self.is_zone_reversed.sum())


def settings_of(indexing: Indexing, notes: Notes, crystal: Crystal) -> list[Setting]:
    """Return an indexing in each of the settings that the rotations of the crystal give."""
    noted_g = notes.g @ crystal.reciprocal
    noted_zones = notes.zone_axis @ crystal.direct
    g_lengths = np.linalg.norm(noted_g, axis=1, keepdims=True)
    zone_lengths = np.linalg.norm(noted_zones, axis=1, keepdims=True)
    noted_g, noted_zones = unit(noted_g), unit(noted_zones)

    is_far_from_zone = ~notes.is_near_zone
    settings = []
    for rotation in proper_rotations(crystal):
        matrices = indexing.matrices @ rotation.T
        g = indexing.g @ rotation.T
        zones = indexing.zones @ rotation.T
        # Two zones of one kind can both be near; the noted one then stays.
        to_source = -matrices[:, 2]
        signs = np.where((noted_zones * to_source).sum(axis=1) < 0, -1, 1)[:, None]
        is_on_band = np.abs(angle_between(noted_zones, g) - 90) < SAME_DIRECTION_DEG
        is_near = angle_between(signs * noted_zones, to_source) < MAX_FROM_ZONE_DEG
        is_same = angle_between(signs * noted_zones, zones) < SAME_DIRECTION_DEG
        is_kept = is_same | (is_on_band & (is_near | is_far_from_zone))
        uvw = np.round(zone_lengths * zones @ crystal.reciprocal.T, 6)
        settings.append(
            Setting(
                indexing,
                matrices,
                np.rint(g_lengths * g @ crystal.direct.T).astype(int),
                np.where(is_kept[:, None], signs * notes.zone_axis, uvw) + 0.0,
                angle_between(g, noted_g) > SAME_DIRECTION_DEG,
                ~is_kept,
                is_kept & (signs[:, 0] < 0),
            )
        )
    return settings


def all_settings(indexings: list[Indexing], notes: Notes, crystal: Crystal) -> list[Setting]:
    """Return every setting of several indexings."""
    return [setting for each in indexings for setting in settings_of(each, notes, crystal)]


def fits_as_noted(indexings: list[Indexing], notes: Notes, crystal: Crystal) -> bool:
    """Return whether one of the indexings has all indices of the notes, with their signs."""
    return any(not each.is_changed.any() for each in all_settings(indexings, notes, crystal))
