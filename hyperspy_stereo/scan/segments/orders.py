"""The order and rotation of a detector's segments that fit their images best.

A detector is described by the direction of each segment. An *order* (S,) names the image that each
segment has recorded, and a *rotation* turns all segments about the centre of the disc.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache
from itertools import combinations, permutations
from typing import NamedTuple

import numpy as np
from scipy import ndimage

#: Returns how well an order fits at rotations that divide 360° evenly, with the specimen beyond the
#: focus. Higher is better, and a difference of 1 is just significant.
Scorer = Callable[[np.ndarray], np.ndarray]
Rearranger = Callable[[tuple[int, ...]], Iterator[tuple[int, ...]]]

MIN_CLEAR_LEAD = 2.0  # of an order over its neighbours, at which the search ends
MIN_SECTORS = 3  # in a ring; fewer have no order
RADIUS_DECIMALS = 2  # of the largest radius; segments that agree to these form a ring
MAX_SPACING_ERROR_DEG = 3.0  # of sectors that divide their ring evenly
MAX_PERMUTED_SECTORS = 8  # of which all orders are compared by the likeness of neighbours
DETAIL_SIGMAS_PX = (1.0, 6.0)  # between which that likeness is measured
MIN_OTHER_ROTATION_DEG = 45.0  # from the best one, of a rotation that counts as its rival


@dataclass(frozen=True, eq=False)
class Arrangement:
    """The best order of some images, and how clearly they show it.

    Attributes
    ----------
    order : (S,) ndarray
        The image of each segment.
    scores : ndarray
        Of that order, at each rotation.
    are_sectors_reordered, are_rings_reordered : bool
        How the order differs from the given one.
    lead : float
        Over the next best order of the sectors.
    significance : float
        Lead over the median order of the sectors; near 0 if the images show nothing in common.
    """

    order: np.ndarray
    scores: np.ndarray
    are_sectors_reordered: bool
    are_rings_reordered: bool
    lead: float
    significance: float

    @property
    def rotation(self) -> float:
        """The best rotation in degrees, from -180 to 180."""
        return (360 * locate_peak(self.scores) / len(self.scores) + 180) % 360 - 180

    def lead_over(self, rotation: float) -> float:
        """Return by how much the best rotation fits better than another one, in degrees."""
        return float(self.scores.max() - np.interp(rotation, self._angles, self.scores, period=360))

    @property
    def rotation_lead(self) -> float:
        """The lead over all rotations that are far from the best one and from its opposite."""
        distance = np.abs((self._angles - self.rotation + 90) % 180 - 90)
        return float(self.scores.max() - self.scores[distance >= MIN_OTHER_ROTATION_DEG].max())

    @property
    def _angles(self) -> np.ndarray:
        return np.linspace(0, 360, len(self.scores), endpoint=False)


class _Listing(NamedTuple):
    """A way in which the images of equal rings may have been listed."""

    rings: tuple[int, ...]
    sectors: tuple[int, ...]
    is_by_sector: bool = False  # all rings of the first sector come first


def locate_peak(values: np.ndarray) -> float:
    """Return the fractional index of the maximum of periodic values."""
    index = int(values.argmax())
    before, peak, after = values.take(range(index - 1, index + 2), mode="wrap")
    curvature = before - 2 * peak + after
    return index + (float(0.5 * (before - after) / curvature) if curvature < 0 else 0.0)


def group_rings(directions: np.ndarray) -> list[np.ndarray]:
    """Return the segments of each ring by rising azimuth, without a central disc."""
    radii = np.hypot(*directions.T)
    radii = np.round(radii / radii.max(), RADIUS_DECIMALS)
    azimuths = _azimuths(directions)
    rings = []
    for radius in np.unique(radii[radii > 0]):
        members = np.flatnonzero(radii == radius)
        rings.append(members[np.argsort((azimuths[members] - azimuths[members[0]]) % 360)])
    return rings


def has_order(directions: np.ndarray) -> bool:
    """Return whether segments (S, 2) are enough for their images to tell an order."""
    return max(map(len, group_rings(directions))) >= MIN_SECTORS


def find_arrangement(directions: np.ndarray, score: Scorer, images: np.ndarray) -> Arrangement:
    """Return the order that fits best; the given one, unless another fits significantly better."""
    rings, azimuths = group_rings(directions), _azimuths(directions)
    is_regular = len({len(ring) for ring in rings}) == 1
    if is_regular and all(_is_evenly_spaced(azimuths[ring]) for ring in rings):
        return _search_listings(np.array(rings), score, images)

    given, reverse = np.arange(len(directions)), np.arange(len(directions))
    for ring in rings:
        reverse[ring] = ring[::-1]
    given_scores, reverse_scores = score(given), score(reverse)
    gain = float(reverse_scores.max() - given_scores.max())
    if gain > 1:
        return Arrangement(reverse, reverse_scores, True, False, gain, gain)
    return Arrangement(given, given_scores, False, False, -gain, abs(gain))


def _search_listings(table: np.ndarray, score: Scorer, images: np.ndarray) -> Arrangement:
    """Climb to the best listing of a `table` (rings, sectors) of segments."""
    n_rings, n_sectors = table.shape
    given = _Listing(tuple(range(n_rings)), tuple(range(n_sectors)))
    by_sector = np.sort(table, axis=None).reshape(n_sectors, n_rings).T

    def order_of(listing: _Listing) -> np.ndarray:
        numbers = by_sector if listing.is_by_sector else table
        order = np.arange(len(images))
        order[table] = numbers[np.ix_(listing.rings, listing.sectors)]
        return order

    @cache
    def scores_of(listing: _Listing) -> np.ndarray:
        return score(order_of(listing))

    def merit(listing: _Listing) -> float:
        n_changes = sum(new != old for new, old in zip(listing, given, strict=True))
        has_shuffled_rings = listing.rings not in (given.rings, given.rings[::-1])
        return float(scores_of(listing).max()) - n_changes - has_shuffled_rings

    def leads_of(listing: _Listing) -> list[float]:
        return [scores_of(listing).max() - scores_of(each).max() for each in _vary_sectors(listing)]

    def climb(listing: _Listing, rearrange: Rearranger = _rearrange) -> _Listing:
        while True:
            neighbours = [*_vary_sectors(listing, rearrange), *_vary_rings(listing)]
            better = max(neighbours, key=merit)
            if merit(better) <= merit(listing):
                return listing
            listing = better

    starts = [given, given._replace(is_by_sector=True)] if n_rings > 1 else [given]
    if MIN_SECTORS + 1 < n_sectors <= MAX_PERMUTED_SECTORS:  # too many orders to climb through
        cycle = _chain_by_likeness(images[table])
        if cycle != given.sectors:
            starts.append(given._replace(sectors=cycle))
    best = max(map(climb, starts), key=merit)
    if min(leads_of(best)) < MIN_CLEAR_LEAD and n_sectors <= MAX_PERMUTED_SECTORS:
        # A wrong order leads its neighbours narrowly. So does any order of images that show little,
        # in which a wider search finds only noise: its result must be clear to count.
        starts = [best._replace(rings=rings) for rings in {given.rings, given.rings[::-1]}]
        rival = max((climb(start, _rearrange_widely) for start in starts), key=merit)
        if merit(rival) > merit(best) + 1 and min(leads_of(rival)) > 1:
            best = rival
    leads = leads_of(best)
    return Arrangement(
        order_of(best),
        scores_of(best),
        are_sectors_reordered=best.sectors != given.sectors or best.is_by_sector,
        are_rings_reordered=best.rings != given.rings,
        lead=float(np.min(leads)),
        significance=float(np.median(leads)),
    )


def _chain_by_likeness(images: np.ndarray) -> tuple[int, ...]:
    """Return the order of the sectors (rings, sectors, H, W) whose neighbours are most alike."""
    fine, coarse = (ndimage.gaussian_filter(images, (0, 0, s, s)) for s in DETAIL_SIGMAS_PX)
    likeness = sum(np.corrcoef(ring.reshape(len(ring), -1)) for ring in fine - coarse)
    cycles = np.array([(0, *others) for others in permutations(range(1, images.shape[1]))])
    totals = np.asarray(likeness)[cycles, np.roll(cycles, 1, axis=1)].sum(axis=1)
    return tuple(cycles[totals.round(6).argmax()].tolist())


def _vary_sectors(listing: _Listing, rearrange: Rearranger | None = None) -> list[_Listing]:
    """Return the neighbours of a listing; all begin with sector 0, as a rotation does the rest."""
    cycles = set()
    for sectors in (rearrange or _rearrange)(listing.sectors):
        first = sectors.index(0)
        cycles.add(sectors[first:] + sectors[:first])
    return [listing._replace(sectors=cycle) for cycle in sorted(cycles - {listing.sectors})]


def _vary_rings(listing: _Listing) -> list[_Listing]:
    return [listing._replace(rings=rings) for rings in _rearrange(listing.rings)]


def _rearrange(items: tuple[int, ...]) -> Iterator[tuple[int, ...]]:
    """Yield the items reversed, and with any two neighbours in their circle exchanged."""
    yield items[::-1]
    for index in range(len(items)):
        exchanged = list(items)
        exchanged[index - 1], exchanged[index] = items[index], items[index - 1]
        yield tuple(exchanged)


def _rearrange_widely(items: tuple[int, ...]) -> Iterator[tuple[int, ...]]:
    """Yield the items with any two exchanged, any run reversed, and any one moved elsewhere."""
    for first, last in combinations(range(len(items)), 2):
        before, (head, *middle, tail), after = (
            items[:first],
            items[first : last + 1],
            items[last + 1 :],
        )
        for run in (
            (tail, *middle, head),
            (tail, *middle[::-1], head),
            (*middle, tail, head),
            (tail, head, *middle),
        ):
            yield *before, *run, *after


def _is_evenly_spaced(azimuths: np.ndarray) -> bool:
    steps = np.diff(azimuths) % 360
    return bool(np.all(np.abs(steps - 360 / len(azimuths)) < MAX_SPACING_ERROR_DEG))


def _azimuths(directions: np.ndarray) -> np.ndarray:
    return np.degrees(np.arctan2(directions[:, 1], directions[:, 0]))
