"""The record of what is wrong with a scan, and how its views are corrected by it."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.scan.cleaning.frame_reader import FrameReader
from hyperspy_stereo.scan.disc import Disc


@dataclass(frozen=True, eq=False)
class Cleaning:
    """What is corrected wherever a scan is read; its maps (Ny, Nx) are in the order of recording.

    Attributes
    ----------
    notes : tuple of str
        A sentence for each thing that was found.
    dark_level : float
        What each pixel reads without electrons.
    spike_ceiling : float or None
        Single values above it are replaced; None if the scan has none.
    dose : ndarray or None
        Relative dose that is divided out, NaN at positions that copy their neighbour.
    reversed_rows : (Ny,) bool ndarray or None
        Rows that were recorded from right to left.
    bright_field : ndarray or None
        Counts in the disc as they were recorded.
    vacuum : bool ndarray or None
        Positions without a specimen.
    has_spikes : bool ndarray or None
        Positions whose patterns have values above the ceiling.
    enabled : bool
        False if the user has switched the cleaning off.
    reversed_columns : (Nx,) bool ndarray or None
        Columns that were recorded from the bottom to the top.
    """

    notes: tuple[str, ...] = ()
    dark_level: float = 0.0
    spike_ceiling: float | None = None
    dose: np.ndarray | None = None
    reversed_rows: np.ndarray | None = None
    bright_field: np.ndarray | None = None
    vacuum: np.ndarray | None = None
    has_spikes: np.ndarray | None = None
    enabled: bool = True
    reversed_columns: np.ndarray | None = None

    @property
    def is_serpentine(self) -> bool:
        """Whether some rows or columns were recorded backwards."""
        return self.reversed_rows is not None or self.reversed_columns is not None

    def corrected(self, views: np.ndarray) -> np.ndarray:
        """Return views (..., Ny, Nx) with an even dose, in the order of the positions."""
        if self.dose is None or (self.dose == 1).all():
            return self.in_order(views)
        views = self.in_order(views / np.nan_to_num(self.dose, nan=1.0).astype(np.float32))
        is_replaced = self.in_order(np.isnan(self.dose))
        is_lost_row = np.asarray(is_replaced.all(axis=1))
        for row in np.flatnonzero(is_replaced.any(axis=1) & ~is_lost_row):
            _copy_neighbours(views[..., row, :], is_replaced[row])
        if not is_lost_row.all():
            _copy_neighbours(views.swapaxes(-2, -1), is_lost_row)
        return views

    def in_order(self, views: np.ndarray) -> np.ndarray:
        """Return views (..., Ny, Nx) whose rows and columns all run forwards."""
        if self.reversed_rows is not None:
            return np.where(self.reversed_rows[:, None], views[..., ::-1], views)
        if self.reversed_columns is not None:
            return np.where(self.reversed_columns, views[..., ::-1, :], views)
        return views

    def without_maps(self) -> Cleaning:
        """Return what still holds for patterns that are no longer a scan."""
        return Cleaning(self.notes, self.dark_level, self.spike_ceiling, enabled=self.enabled)

    def part(self, area: tuple[slice, slice]) -> Cleaning:
        """Return the cleaning of some rows and columns of the scan."""
        maps = {name: value[area] for name, value in vars(self).items() if np.ndim(value) == 2}
        rows = None if self.reversed_rows is None else self.reversed_rows[area[0]]
        columns = None if self.reversed_columns is None else self.reversed_columns[area[1]]
        is_even = "dose" in maps and (maps["dose"] == 1).all()
        notes = tuple(note for note in self.notes if not (is_even and "dose" in note))
        return replace(self, **maps, notes=notes, reversed_rows=rows, reversed_columns=columns)


def _copy_neighbours(values: np.ndarray, is_replaced: np.ndarray) -> None:
    """Overwrite the `values` (..., n) that `is_replaced` (n,) marks by the nearest other ones."""
    bad, good = np.flatnonzero(is_replaced), np.flatnonzero(~is_replaced)
    values[..., bad] = values[..., good[abs(good - bad[:, None]).argmin(axis=1)]]


class Fringes(NamedTuple):
    """The lattice fringes of a scan in counts, as a sum of K patterns at each position."""

    amplitudes: np.ndarray  # (Ny, Nx, K), in the order of recording
    patterns: np.ndarray  # (H, W, K), on the detector or in its bins

    def removed_from(self, patterns: np.ndarray, index: tuple) -> np.ndarray:
        """Return without their fringes the patterns (..., H, W) at an `index` of the scan."""
        return patterns - np.tensordot(self.amplitudes[index], self.patterns, (-1, -1))

    def binned(self, reader: FrameReader) -> Fringes:
        """Return the fringes in the patterns of a reader."""
        return Fringes(self.amplitudes, reader.binned(self.patterns).astype(np.float32))


@dataclass(frozen=True, eq=False)
class CleanScan:
    """The disc of a scan, and its cleaning.

    Some `bad_pixels` are only too dark or too bright, and show in the mean of the whole scan. They
    are known too late for the pass that keeps the disc, and are made up for by their `response`
    (H, W) to electrons. It is 1 for good pixels, and for those that copy a neighbour when read.
    """

    disc: Disc
    stretch: np.ndarray | None  # see `fit_ellipse`
    descan: np.ndarray | None
    pattern: np.ndarray  # the mean, without dark level and descan
    bad_pixels: np.ndarray
    cleaning: Cleaning
    bin_origin: tuple[int, int] = (0, 0)  # x, y of a corner of the bins, which follow a crop
    response: np.ndarray | None = None
    fringes: Fringes | None = None
