"""All perfect Burgers vectors of a crystal with both signs, and which of them add up."""

from __future__ import annotations

from functools import cached_property

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystallography.likelihood import candidates_of
from hyperspy_stereo.engines.multiview.visibility.candidates import find_locks
from hyperspy_stereo.engines.refinement.curves import Curve
from hyperspy_stereo.engines.refinement.vectors import choose_splitting, leading_partials

NO_VECTOR = -1


class VectorSet:
    """The K vectors in the frame of an orientation; the second half is opposite to the first."""

    def __init__(self, orientation: FoilOrientation) -> None:
        self.orientation = orientation
        perfect = candidates_of([orientation], None)
        self.candidates = [*perfect, *find_locks(perfect, orientation)]
        #: The numbers of the vectors that are no locks, and so make up nearly all length.
        self.gliding = np.flatnonzero(np.tile(np.arange(len(self.candidates)) < len(perfect), 2))
        uvw = np.array([each.uvw for each in self.candidates])
        vectors = np.array([each.vector for each in self.candidates])
        #: (K, 3): as indices, and in nm.
        self.uvw = np.vstack([uvw, -uvw]) + 0.0
        self.vectors = np.vstack([vectors, -vectors])
        #: (K,): the number of the opposite of each.
        self.opposite = np.roll(np.arange(len(self)), len(uvw))
        self._partials = [leading_partials(orientation, each) for each in self.candidates]

    def __len__(self) -> int:
        return len(self.uvw)

    @property
    def can_split(self) -> bool:
        """Whether any of the vectors dissociates."""
        return any(self._partials)

    @cached_property
    def sums(self) -> np.ndarray:
        """The number (K, K) of the sum of two vectors, or `NO_VECTOR`."""
        is_sum = np.isclose((self.uvw[:, None] + self.uvw)[:, :, None], self.uvw).all(axis=3)
        return np.where(is_sum.any(axis=2), is_sum.argmax(axis=2), NO_VECTOR)

    def glide_normals(self, number: int) -> np.ndarray:
        """Return the normals (n, 3) of the planes in which a vector glides."""
        return self.candidates[number % len(self.candidates)].glide_normals

    def outwards(self, number: int, side: int) -> int:
        """Return the vector of an arm for the sense that leads away from one of its ends."""
        return int(self.opposite[number]) if side else number

    def curve(self, path: np.ndarray, number: int, split: float) -> Curve:
        """Return the dislocation along a path, whose partials are `split` nm apart."""
        is_opposite, candidate = divmod(number, len(self.candidates))
        path = path[::-1] if is_opposite else path
        splitting = choose_splitting(path, self._partials[candidate], split)
        return Curve(path, self.vectors[candidate], splitting)
