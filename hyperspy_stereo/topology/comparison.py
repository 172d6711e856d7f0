"""Two masks compared through all filtrations: distances, contents and their relative form."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.topology.diagrams import (
    content,
    diagrams,
    prune,
    relative,
    shorten,
    sliced_wasserstein,
)
from hyperspy_stereo.topology.filtrations import (
    FAMILIES,
    filtration_names,
    filtrations,
    least_lives,
    longest_lives,
)
from hyperspy_stereo.topology.masks import as_mask

#: Dimensions that are compared: pieces and rings.
DIMENSIONS = (0, 1)


@dataclass(frozen=True)
class MaskTopology:
    """Diagrams of a mask, computed once and compared often.

    Attributes
    ----------
    names : tuple of str
        The F filtrations.
    diagrams : list of list of ndarray of shape (n, 2)
        Pruned and shortened diagram for each filtration and each of `DIMENSIONS`.
    content : ndarray of shape (F, 2)
        Distance of each from the empty diagram, in the unit of the filtration.
    removed : list of list of ndarray of shape (m, 2)
        What was pruned, likewise.
    """

    names: tuple[str, ...]
    diagrams: list
    content: np.ndarray
    removed: list


@dataclass(frozen=True)
class Comparison:
    """Distances of two masks in each filtration and dimension.

    Attributes
    ----------
    names : tuple of str
        The F filtrations.
    distance, content : ndarray of shape (F, 2)
        Sliced Wasserstein distance, and the sum of both contents, in the unit of the filtration.
    error : ndarray of shape (F, 2)
        Greatest change of `distance` that the pruning can have made: the distance of what was
        removed, since projected classes add up.
    removed : ndarray of shape (F, 2)
        What pruning took from `content`.
    """

    names: tuple[str, ...]
    distance: np.ndarray
    content: np.ndarray
    error: np.ndarray
    removed: np.ndarray

    @cached_property
    def matrix(self) -> np.ndarray:
        """Relative distance in each filtration and dimension, (F, 2), 0 to about 1.

        The distance as a share of what its *family* holds in both dimensions together, so that
        the mean over a family is the relative distance of the whole family (`families`), and a
        rare class in one view of many does not count as much as all.
        """
        matrix = np.zeros(self.distance.shape)
        for family in FAMILIES:
            rows = self._kinds == family
            distance = self.distance[rows].sum()
            if distance > 0:
                share = relative(distance, self.content[rows].sum(), 0)
                matrix[rows] = share * rows.sum() * self.distance[rows] / distance
        return matrix

    @cached_property
    def families(self) -> np.ndarray:
        """Relative distance of each family and dimension, (4, 2).

        The sum over the two dimensions lies between 0 (equal) and 1 (one mask is empty).
        """
        return np.array([self.matrix[self._kinds == family].mean(axis=0) for family in FAMILIES])

    @cached_property
    def family_errors(self) -> np.ndarray:
        """Greatest change of each number of `families` by the pruning, (4, 2).

        Each is x = 2 d / (c + d + o), with the distances d in its dimension and o in the other.
        With what was pruned, c is larger by a known content, and d and o lie within their errors:
        x is greatest for the greatest d and the least o.
        """
        distance, error = self.by_family(self.distance), self.by_family(self.error)
        content = self.by_family(self.content).sum(axis=1, keepdims=True)
        whole = content + self.by_family(self.removed).sum(axis=1, keepdims=True)
        low, high = np.maximum(distance - error, 0), distance + error

        def share(own: np.ndarray, other: np.ndarray, content: np.ndarray) -> np.ndarray:
            both = content + own + other[:, ::-1]
            return np.divide(2 * own, both, out=np.zeros(own.shape), where=both > 0)

        now = share(distance, distance, content)
        greatest, least = share(high, low, whole), share(low, high, whole)
        return np.maximum(np.abs(greatest - now), np.abs(now - least))

    @property
    def _kinds(self) -> np.ndarray:
        """(F,) family of each filtration, the first word of its name."""
        return np.array([name.split(" ")[0] for name in self.names])

    def by_family(self, values: np.ndarray) -> np.ndarray:
        """(4, 2) sums of values (F, 2) over each family."""
        return np.stack([values[self._kinds == family].sum(axis=0) for family in FAMILIES])


def mask_topology(mask: ArrayLike, pixel_size: ArrayLike = 1.0) -> MaskTopology:
    """Diagrams of a mask in all filtrations.

    Parameters
    ----------
    mask, pixel_size
        As in :func:`dilation_filtration`, with its errors. Empty and full masks have a defined
        topology: no class at all, and one piece that fills the frame.

    Examples
    --------
    >>> topology = mask_topology(np.eye(32))
    >>> len(topology.diagrams), topology.content.shape
    (15, (15, 2))
    """
    mask = as_mask(mask)
    names = filtration_names(mask.ndim)
    least, longest = least_lives(mask.ndim, pixel_size), longest_lives(mask.ndim, pixel_size)
    kept, removed, held = [], [], np.zeros((len(names), 2))
    # One filtration at a time: a volume has 35 of them, each eight times its size.
    for row, image in enumerate(filtrations(mask, pixel_size)):
        # A class that lives exactly a pixel must not be lost to the rounding of a distance.
        pruned = [prune(d, least[row] * (1 - 1e-9)) for d in diagrams([image], DIMENSIONS)[0]]
        kept.append([shorten(p.diagram, longest[row]) for p in pruned])
        held[row] = [content(diagram) for diagram in kept[-1]]
        removed.append([p.removed for p in pruned])
    return MaskTopology(names, kept, held, removed)


def compare(first: MaskTopology, second: MaskTopology) -> Comparison:
    """Compare the topologies of two masks of the same frame, symmetrically.

    Raises
    ------
    ValueError
        If one is of a picture and the other of a volume.

    Examples
    --------
    >>> line, empty = mask_topology(np.eye(32)), mask_topology(np.zeros((32, 32)))
    >>> compare(line, empty).families.sum(axis=1).round(9).tolist()
    [1.0, 1.0, 1.0, 1.0]
    """
    if first.names != second.names:
        raise ValueError("an image cannot be compared with a volume: give two of one kind.")
    left_out = np.array([[content(d) for d in row] for row in first.removed])
    left_out += [[content(d) for d in row] for row in second.removed]
    return Comparison(
        first.names,
        distance=_distances(first.diagrams, second.diagrams),
        content=first.content + second.content,
        error=_distances(first.removed, second.removed),
        removed=left_out,
    )


def _distances(first: list, second: list) -> np.ndarray:
    """Sliced distances of diagrams, filtration by filtration, (F, 2)."""
    rows = zip(first, second, strict=True)
    return np.array([list(map(sliced_wasserstein, row, other, strict=True)) for row, other in rows])
