"""The Burgers vectors that a line can have, and the curves that a track gives with them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.crystal.burgers import dissociate
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystallography.likelihood import Candidate, candidates_of
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.curves import Curve, Splitting, path_tangents
from hyperspy_stereo.engines.refinement.tracks import UNKNOWN, Track


class Vectors:
    """The perfect Burgers vectors of a crystal that a row of reflections shows, with g.b > 0."""

    def __init__(self, foil: FoilOrientation, row: Row) -> None:
        self.foil, self.row = foil, row
        self.candidates: list[Candidate] = []
        for each in candidates_of([foil], None):
            if sign := np.sign(round(each.uvw @ row.hkl)):
                self.candidates.append(
                    replace(each, uvw=sign * each.uvw, vector=sign * each.vector)
                )
        if not self.candidates:
            raise ValueError(
                f"Every Burgers vector of {foil.crystal.name} has g·b = 0 under g = {foil.g}, so "
                "that no line would show. Give the reflection that the scan was recorded with."
            )
        self._vectors = np.array([each.vector for each in self.candidates])
        #: g.b of each candidate, for the first reflection of the row.
        self.orders = np.rint(self._vectors @ row.g).astype(int)
        #: All values that g.b of a line can have, in ascending order.
        self.signed_orders = np.unique([0, *self.orders, *-self.orders])
        normals = np.vstack([each.glide_normals for each in self.candidates])
        is_repeated = np.triu(np.isclose(np.abs(normals @ normals.T), 1), 1).any(axis=0)
        self.glide_normals = normals[~is_repeated]
        self._partials = [leading_partials(foil, each) for each in self.candidates]

    @property
    def can_split(self) -> bool:
        """Whether any of them dissociates."""
        return any(self._partials)

    def curve(self, path: np.ndarray, order: int, number: int, width: float) -> Curve:
        """Return the dislocation along a path with some g.b, split by `width` nm if it can be.

        Unless the candidate `number` has that g.b, its vector is the mean of those that do.
        """
        path = path if order > 0 else path[::-1]
        if number == UNKNOWN or self.orders[number] != abs(order):
            return Curve(path, self._vectors[self.orders == abs(order)].mean(axis=0))
        splitting = choose_splitting(path, self._partials[number], width)
        return Curve(path, self._vectors[number], splitting)

    def curves(self, tracks: Sequence[Track], width: float, order: int = 0) -> list[Curve]:
        """Return the visible pieces of some tracks; if an `order` is given, all have that g.b."""
        return [
            self.curve(track.path_of(piece), g_dot_b, track.vector_of(piece), width)
            for track in tracks
            for piece in track.pieces
            if (g_dot_b := order or track.orders[piece.start])
        ]


def leading_partials(
    foil: FoilOrientation, candidate: Candidate
) -> list[tuple[np.ndarray, np.ndarray]]:
    """Return the normal of each plane in which a vector splits, and its leading partial."""
    crystal, partials = foil.crystal, []
    for normal in candidate.glide_normals if crystal.face_centred else ():
        indices = crystal.direct @ foil.matrix.T @ normal
        plane = np.rint(indices / np.abs(indices).max()).astype(int).tolist()
        try:
            leading, _ = dissociate(crystal, candidate.uvw.tolist(), plane)
        except ValueError:  # only some vectors have Shockley partials
            continue
        partials.append((normal, foil.burgers(leading)))
    return partials


def choose_splitting(
    path: np.ndarray, partials: Sequence[tuple[np.ndarray, np.ndarray]], width: float
) -> Splitting | None:
    """Return the splitting in that plane of the `leading_partials` which contains a path best."""
    if width == 0 or not partials:
        return None
    tangents = path_tangents(path)
    normal, leading = min(partials, key=lambda each: np.square(tangents @ each[0]).sum())
    return Splitting(normal, leading, width)
