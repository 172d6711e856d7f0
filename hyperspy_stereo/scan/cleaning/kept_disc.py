"""The binned disc of a lazy scan, kept in memory while its array lives and is unchanged."""

from __future__ import annotations

import weakref
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

import dask
import numpy as np
from dask.utils import parse_bytes

from hyperspy_stereo.files.lazy_sources import file_stamps
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.cleaning.blocks import Area
from hyperspy_stereo.scan.cleaning.frame_reader import FrameReader

if TYPE_CHECKING:
    from dask.array import Array

LIMIT_SETTING, DEFAULT_LIMIT = "hyperspy_stereo.memory_limit", "2 GB"  # of all scans together


@dataclass(frozen=True, eq=False)
class KeptDisc:
    """What a reader has made of an area of a scan.

    Attributes
    ----------
    patterns : (ny, nx, h, w) ndarray
        In the smallest type that holds them exactly.
    reader : FrameReader
        How they were read. Its window may reach beyond a detector that was cropped since.
    has_spikes : bool
        Whether the reader's ceiling may have changed any of them.
    area : (slice, slice) or None
        Rows and columns of the scan; None for all.
    results : dict
        The latest result of each kind that was made of them, with a token of its other inputs.
    """

    patterns: np.ndarray
    reader: FrameReader
    has_spikes: bool
    area: Area | None = None
    results: dict[str, tuple[str, Any]] = field(default_factory=dict, init=False)

    def as_read_by(self, reader: FrameReader, is_needed: np.ndarray) -> np.ndarray | None:
        """Return a view of the patterns that another reader would give, if these contain them.

        Only the pixels of the detector that `is_needed` (H, W) marks have to be repaired alike.
        """
        kept = self.reader
        same_spikes = kept.ceiling == reader.ceiling or (
            reader.ceiling == np.inf and not self.has_spikes
        )
        rows = _bins_within(kept.rows, reader.rows, reader.binning)
        columns = _bins_within(kept.columns, reader.columns, reader.binning)
        if kept.binning != reader.binning or rows is None or columns is None or not same_spikes:
            return None
        if not np.array_equal(_copies_to(kept, is_needed), _copies_to(reader, is_needed)):
            return None
        return self.patterns[:, :, rows, columns]


_kept: dict[int, tuple[tuple, KeptDisc]] = {}  # by the id of a dask array, the latest last


def memory_limit() -> int:
    """Return how many bytes may be kept."""
    return parse_bytes(dask.config.get(LIMIT_SETTING, DEFAULT_LIMIT))


def keep(stack: np.ndarray | Array, disc: KeptDisc) -> None:
    """Keep the disc of a lazy scan, in the place of the oldest ones if the limit requires it."""
    if isinstance(stack, np.ndarray):  # it may be changed without a trace
        return
    if _kept.pop(id(stack), None) is None:
        weakref.finalize(stack, _kept.pop, id(stack), None)
    _kept[id(stack)] = version_of(stack), disc
    while _bytes_kept() > memory_limit():
        _kept.pop(next(iter(_kept)), None)


def kept_disc(stack: np.ndarray | Array) -> KeptDisc | None:
    """Return what is kept of a scan, unless its values or its file have changed since."""
    if isinstance(stack, np.ndarray) or id(stack) not in _kept:
        return None
    version, disc = _kept[id(stack)]
    if version == version_of(stack) and _bytes_kept() <= memory_limit():
        return disc
    del _kept[id(stack)]
    return None


def drop(stack: np.ndarray | Array) -> None:
    """Forget what is kept of a scan whose values have changed without a trace in its files."""
    _kept.pop(id(stack), None)


def has_room_for(result: object) -> bool:
    """Whether a result fits into the limit, beside all that is kept."""
    return _bytes_kept() + getattr(result, "nbytes", 0) <= memory_limit()


def follow_crop(source: np.ndarray | Array, cropped: Array, taken: tuple) -> None:
    """Let a scan that is `source[taken]` share what is kept of `source`."""
    disc = kept_disc(source)
    are_slices = len(taken) == 4 and all(isinstance(index, slice) for index in taken)
    if disc is None or disc.area is not None or not are_slices:
        return
    rows, columns = (range(n)[index] for n, index in zip(source.shape[2:], taken[2:], strict=True))
    if rows.step != 1 or columns.step != 1:
        return
    reader = replace(
        disc.reader,
        rows=_moved(disc.reader.rows, -rows.start),
        columns=_moved(disc.reader.columns, -columns.start),
        copies=disc.reader.copies - np.array([[rows.start], [columns.start]]),
    )
    keep(cropped, replace(disc, patterns=disc.patterns[taken[:2]], reader=reader))


def compact(patterns: np.ndarray, are_whole: bool = False) -> np.ndarray:
    """Return values as unsigned integers of 8 or 16 bits if these hold them, else as they are.

    Values that `are_whole` numbers for certain are not compared.
    """
    if not patterns.size or not 0 <= patterns.min() <= (highest := patterns.max()) < 2**16:
        return patterns
    whole = patterns.astype(np.uint8 if highest < 2**8 else np.uint16)
    are_whole = are_whole or patterns.dtype.kind == "u" or np.array_equal(whole, patterns)
    return whole if are_whole else patterns


def assembled(blocks: list[tuple[Area, np.ndarray]]) -> np.ndarray:
    """Join the blocks of a scan, and empty their list, so that no pattern is in memory twice."""
    rows, columns = blocks[-1][0]
    dtype = np.result_type(*(patterns.dtype for _, patterns in blocks))
    whole = np.empty((rows.stop, columns.stop, *blocks[0][1].shape[2:]), dtype)

    def move_last_block(_: int) -> None:
        area, patterns = blocks.pop()
        whole[area] = patterns

    in_threads(move_last_block, range(len(blocks)))
    return whole


def version_of(stack: Array) -> tuple:
    """Return what changes with an assignment to a lazy scan, or when its file is written anew."""
    return stack.name, file_stamps(stack)


def _bytes_kept() -> int:
    discs = [disc for _, disc in list(_kept.values())]
    owners = [disc.patterns if disc.patterns.base is None else disc.patterns.base for disc in discs]
    results = [result for disc in discs for _, result in disc.results.values()]
    return sum({id(each): getattr(each, "nbytes", 0) for each in owners + results}.values())


def _bins_within(outer: range, inner: range, binning: int) -> slice | None:
    """Return the bins of one side of a window that are those of another, if it has them all."""
    first, remainder = divmod(inner.start - outer.start, binning)
    ends_alike = inner.stop == outer.stop or (inner.stop < outer.stop and not len(inner) % binning)
    if first < 0 or remainder or not ends_alike:
        return None
    return slice(first, first - (-len(inner) // binning))


def _copies_to(reader: FrameReader, is_needed: np.ndarray) -> np.ndarray:
    rows, columns = reader.copies[0]
    height, width = is_needed.shape
    is_inside = (rows >= 0) & (rows < height) & (columns >= 0) & (columns < width)
    return reader.copies[..., is_inside & is_needed[rows % height, columns % width]]


def _moved(side: range, shift: int) -> range:
    return range(side.start + shift, side.stop + shift)
