"""Views of one scan that lie side by side, to be looked at together.

A scan gives dozens of views through small detectors. Neighbours show every line in nearly the same
place; their mean has as much less noise as a larger detector would have. Along the Kikuchi line the
contrast stays the same, across it each row shows other lines.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import pairwise

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.views import as_incidence, parallax_axis

# Radius of a group, of the largest incidence about the mean one: a detector as large as that of a
# pair. Rows farther than this from the middle one look at another diffraction condition.
REACH = 0.3
# Of the largest incidence, across the axis of parallax: views further off show lines in another
# contrast, which a mean would blur.
SAME_ROW = 0.04
# Of a group; sparser views are looked at one by one.
LEAST_VIEWS = 5


@dataclass(frozen=True, eq=False)
class ViewGroups:
    """G groups of V views."""

    # (G, V) bool: Views whose mean stands for a group. The first ones are pairs that lie at the
    # ends of the axis of parallax, the one with the larger incidence first: where views are
    # dense, one pair for each row, from the middle row on, and for each two neighbouring rows.
    members: np.ndarray
    # (V,) int: The group that stands for each view. Each group of a pair stands for one view at
    # least.
    nearest: np.ndarray
    # Number of pairs.
    pairs: int
    # list of (n,) int: All views once: those of a row that see nearly the same. A fit to their
    # means takes less time than one to all views, and is as accurate.
    bundles: list[np.ndarray]

    def means(self, values: np.ndarray) -> np.ndarray:
        """Mean of each group, (G, ...), of values (V, ...)."""
        return _means(values, [np.flatnonzero(own) for own in self.members])

    def bundled(self, values: np.ndarray) -> np.ndarray:
        """Mean of each bundle, (B, ...), of values (V, ...)."""
        return _means(values, self.bundles)


def _means(values: np.ndarray, groups: list[np.ndarray]) -> np.ndarray:
    return np.stack([values[own].mean(axis=0) for own in groups])


def view_groups(incidence: ArrayLike) -> ViewGroups | None:
    """Group dense views."""
    theta = as_incidence(incidence)
    away = theta - theta.mean(axis=0)
    main = parallax_axis(theta)
    along, across = away @ main, away @ (-main[1], main[0])
    farthest = float(np.abs(along).max())
    reach = REACH * farthest
    rows = _rows(across, SAME_ROW * farthest)
    pairs = [_ends(along, strip, reach) for strip in _strips(across, rows, reach)]
    dense = [ends for ends in pairs if ends.sum(axis=1).min() >= LEAST_VIEWS]
    if not dense:
        dense = [_ends(along, np.abs(across) <= reach, reach)]
        if dense[0].sum(axis=1).min() < LEAST_VIEWS:
            return None
    members = np.concatenate(dense)
    centres = [away[own].mean(axis=0) for own in members]

    def distances() -> np.ndarray:
        return np.stack([np.hypot(*(away - centre).T) for centre in centres])

    while (far := distances().min(axis=0)).max() > reach:
        centres.append(away[far.argmax()])
    distance = distances()
    members = np.concatenate([members, distance[len(members) :] <= reach])
    nearest = _nearest(distance, members, 2 * len(dense))
    return ViewGroups(members, nearest, len(dense), _bundles(along, rows, reach))


def outer_views(incidence: ArrayLike, geometry: str = "tiltless") -> np.ndarray:
    """The views for the left and the right eye: those that lie farthest apart."""
    theta = as_incidence(incidence)
    groups = view_groups(theta) if geometry == "tiltless" else None
    if groups is not None:
        return groups.members[:2]
    main = parallax_axis(theta)
    baseline = theta[:, None] - theta
    # What lies across the parallax only doubles the images: of four segments no diagonal.
    gain = baseline @ main - np.abs(baseline @ (-main[1], main[0]))
    # Rounding must not choose among equals.
    ends = np.unravel_index(gain.round(6).argmax(), gain.shape)
    return np.arange(len(theta)) == np.array(ends)[:, None]


def _rows(across: np.ndarray, same: float) -> list[np.ndarray]:
    """Numbers of the views of each row, across the axis of parallax."""
    order = np.argsort(across)
    return np.split(order, np.flatnonzero(np.diff(across[order]) > same) + 1)


def _strips(across: np.ndarray, rows: list[np.ndarray], widest: float) -> list[np.ndarray]:
    """Masks of the rows from the middle outwards, then of each two neighbouring ones."""
    rows = [row for row in rows if abs(across[row].mean()) <= widest]
    double = [np.concatenate(both) for both in pairwise(rows)]
    return [
        np.isin(np.arange(len(across)), row)
        for some in (rows, double)
        for row in sorted(some, key=lambda row: abs(across[row].mean()))
    ]


def _bundles(along: np.ndarray, rows: list[np.ndarray], width: float) -> list[np.ndarray]:
    """Parts of the rows, each about as long as `width`."""
    out = []
    for row in rows:
        row = row[np.argsort(along[row])]
        count = int(np.ceil(np.ptp(along[row]) / width)) + 1
        out += [part for part in np.array_split(row, count) if len(part)]
    return out


def _ends(along: np.ndarray, strip: np.ndarray, reach: float) -> np.ndarray:
    """(2, V) bool: the views of a strip within twice `reach` of its ends."""
    if not strip.any():
        return np.zeros((2, len(along)), bool)
    return np.stack([strip & (side >= side[strip].max() - 2 * reach) for side in (along, -along)])


def _nearest(distance: np.ndarray, members: np.ndarray, paired: int) -> np.ndarray:
    """The group of each view; groups of pairs take their nearest member first."""
    nearest, free = distance.argmin(axis=0), np.ones(distance.shape[1], bool)
    for group in range(paired):
        own = np.flatnonzero(members[group] & free)
        if len(own):
            view = own[distance[group, own].argmin()]
            nearest[view], free[view] = group, False
    return nearest
