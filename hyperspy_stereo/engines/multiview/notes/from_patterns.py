"""Carries an orientation from the frame of the diffraction patterns into that of the images.

The axis of the holder is known in both frames, and so links them, but for half a turn.
That half turn leaves the lattice as it is, and reverses every g.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.notes.holder import Axis, axis_difference
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.notes.orienting import (
    Foils,
    Orientations,
    group_images,
    pose_foil,
)

HALF_TURN_ABOUT_X = np.diag([1.0, -1.0, -1.0])


class IndexedNotes(NamedTuple):
    """Consistent `notes`, and the rotation (3, 3) from their crystal to the holder's cradle."""

    notes: Notes
    crystal_to_cradle: np.ndarray

    def flipped(self) -> IndexedNotes:
        """Return the indexing of the same patterns with their rows in the opposite order."""
        notes = self.notes.anticlockwise(-self.notes.beta_sign)
        notes = replace(notes, zone_axis=-notes.zone_axis)
        return IndexedNotes(notes, HALF_TURN_ABOUT_X @ self.crystal_to_cradle)

    def in_images(self, axis: Axis, pattern_rotation: float) -> IndexedNotes:
        """Return the indexing for images with some axis, and a rotation from the patterns."""
        of_axes = axis.azimuth - self.notes.holder_axis
        sign = 1 if np.cos(np.radians(pattern_rotation - of_axes)) > 0 else -1
        notes = self.notes.rotated(pattern_rotation)
        notes = replace(notes, g=sign * notes.g, holder_axis=axis.azimuth)
        # What a measured rotation leaves over is an error of the axis in the patterns.
        remainder = axis_difference(pattern_rotation, of_axes)
        beam = notes.cradles()[:, 2].mean(axis=0)
        correction = Rotation.from_rotvec(remainder * beam, degrees=True).as_matrix()
        return IndexedNotes(notes, correction @ self.crystal_to_cradle)

    def list_foils(self, crystal: Crystal) -> Foils:
        """Return the crystal in each image whose g is known."""
        matrices = self.notes.cradles() @ self.crystal_to_cradle
        return [
            pose_foil(crystal, matrix, g, np.zeros(3)) if g.any() else None
            for matrix, g in zip(matrices, self.notes.g, strict=True)
        ]


def orient_by_patterns(indexings: Sequence[IndexedNotes], crystal: Crystal) -> Orientations:
    """Return the orientations of the first indexing of the images; the others are its rivals."""
    best, *rivals = indexings
    # The lines can choose only among indexings that give the same images a g.
    comparable = [each for each in rivals if (each.notes.has_g == best.notes.has_g).all()]
    return Orientations(
        foils=best.list_foils(crystal),
        rotations=best.notes.cradles(),
        groups=group_images(best.notes.g @ crystal.reciprocal),
        crystal_to_foil=best.crystal_to_cradle,
        is_indexing_unique=not rivals,
        rivals=[rival.list_foils(crystal) for rival in comparable],
    )
