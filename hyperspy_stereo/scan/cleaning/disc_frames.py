"""The disc of a scan as calibrations and light fields read it: cleaned, round, and binned."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import dask
import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.sampling import shifted_linearly
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.scan.bands.over_scan import Cells
from hyperspy_stereo.scan.cleaning.blocks import Area, joined, map_blocks, part_of
from hyperspy_stereo.scan.cleaning.detector_faults import beyond_repair
from hyperspy_stereo.scan.cleaning.disc_window import (
    disc_binning,
    fits_in_memory,
    used_radius,
    window_around,
)
from hyperspy_stereo.scan.cleaning.ellipse import rounding_matrix
from hyperspy_stereo.scan.cleaning.frame_kernels import sum_small_masks
from hyperspy_stereo.scan.cleaning.frame_reader import FrameReader, read_patterns
from hyperspy_stereo.scan.cleaning.kept_disc import (
    KeptDisc,
    assembled,
    compact,
    has_room_for,
    keep,
    kept_disc,
)
from hyperspy_stereo.scan.cleaning.record import CleanScan, Fringes
from hyperspy_stereo.scan.dead_pixels import dead_for_moving_masks
from hyperspy_stereo.scan.direct_reading import FrameFile
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.kernels import Runs
from hyperspy_stereo.scan.light_field import USED_RADIUS
from hyperspy_stereo.scan.projection import finished_views, placed_masks

if TYPE_CHECKING:
    from dask.array import Array
    from scipy.sparse import csr_array

Repairs = tuple[np.ndarray, np.ndarray, np.ndarray]

# A calibration reads a scan whole up to the first side, and else a part of this fraction of each
# side, within the limits.
WHOLE_SIDE, PART_FRACTION, PART_LIMITS = 128, 0.375, (96, 144)
MIN_CELL_SIDE, MAX_CELLS, ROWS_PER_CELL = 8, 320, 4  # positions, cells, and the rows that are read
N_SHIFTS = 17  # at which a mask is tried on its way across the disc
SAMPLED_SIDE = 48  # positions that stand for the mean pattern of a scan
MIN_BIN_RESPONSE = 0.5  # a bin that counts less than this fraction of its electrons copies another


@dataclass(frozen=True, eq=False)
class BinCorrection:
    """What is done to patterns once they are binned.

    Attributes
    ----------
    dark : (h, w) ndarray or None
        Dark level of each bin, which is subtracted.
    repairs : tuple or None
        What `_bin_repairs` returns.
    rounding : sparse array or None
        Resamples a flattened pattern so that its disc is round.
    fringes : Fringes or None
        Lattice fringes in the bins, which are subtracted.
    """

    dark: np.ndarray | None
    repairs: Repairs | None
    rounding: csr_array | None
    fringes: Fringes | None = None

    def applied_at(self, index: tuple, patterns: np.ndarray) -> np.ndarray:
        """Do as `applied_to` for the patterns at an `index` of the scan, and remove fringes."""
        if self.fringes is not None:
            patterns = self.fringes.removed_from(patterns, index)
        return self.applied_to(patterns)

    def applied_to(self, patterns: np.ndarray) -> np.ndarray:
        """Return the corrected patterns (..., h, w); these themselves if there is nothing to do."""
        if self.dark is not None:
            patterns = patterns - self.dark
        if self.repairs is not None:
            targets, sources, gains = self.repairs
            patterns = patterns.astype(np.float32, copy=self.dark is None)
            patterns[..., *targets] = gains * patterns[..., *sources]
        if self.rounding is not None:
            flat = patterns.reshape(-1, self.rounding.shape[1]).astype(np.float32)
            patterns = np.ascontiguousarray(flat @ self.rounding.T).reshape(patterns.shape)
        return patterns


@dataclass(frozen=True, eq=False)
class DiscFrames:
    """A scan seen through a `FrameReader`; disc, descan, pattern and `dead` are in its pixels.

    Of a lazy scan, the patterns come from memory if they are kept, and are the same as if not.
    """

    stack: np.ndarray | Array
    scan: CleanScan
    reader: FrameReader
    correction: BinCorrection
    is_needed: np.ndarray  # (H, W), the pixels of the detector that any view or calibration uses
    disc: Disc
    descan: np.ndarray | None
    pattern: np.ndarray
    dead: np.ndarray | None  # pixels of masks that meet a hidden pixel somewhere in the scan
    shifts: np.ndarray | None = None  # (Ny, Nx, 2), px by which masks move besides the descan

    @classmethod
    def of(cls, stack: np.ndarray | Array, scan: CleanScan) -> DiscFrames:
        """Describe the disc of a scan."""
        disc, cleaning = scan.disc, scan.cleaning
        binning = disc_binning(disc.radius)
        stretch = np.eye(2) if scan.stretch is None else scan.stretch
        wander = np.zeros(2)
        if scan.descan is not None:
            wander = np.abs(scan.descan[:, :2]) @ stack.shape[1::-1] / 2
        half_size = used_radius(disc, scan.stretch) + wander
        window = window_around(disc.centre, half_size, binning, stack.shape[2:], scan.bin_origin)
        response = np.where(scan.bad_pixels, 1 if scan.response is None else scan.response, 1)
        is_copied = scan.bad_pixels & (response == 1)
        reader = FrameReader.repairing(*window, binning, is_copied, cleaning.spike_ceiling)
        rows, columns = np.indices(stack.shape[2:])
        from_centre = np.hypot(columns - disc.centre[0], rows - disc.centre[1])
        is_needed = from_centre < np.hypot(*wander) + half_size.max() + 2 * binning
        is_needed &= np.isin(rows, reader.rows) & np.isin(columns, reader.columns)

        corner = reader.columns.start, reader.rows.start
        x, y = (np.subtract(disc.centre, corner) + 0.5) / binning - 0.5
        binned_disc = Disc((x, y), disc.radius / binning, disc.edge_width / binning)
        descan = None if scan.descan is None else np.linalg.solve(stretch, scan.descan) / binning
        pattern = reader.binned(scan.pattern)
        hidden = reader.binned(beyond_repair(scan.bad_pixels, disc)) / reader.bin_area
        rounding = None
        if scan.stretch is not None:
            rounding = rounding_matrix(reader.shape, binned_disc.centre, scan.stretch)
            pattern, hidden = ((rounding @ m.ravel()).reshape(m.shape) for m in (pattern, hidden))
        dark = np.float32(cleaning.dark_level) * reader.bin_area if cleaning.dark_level else None
        dead = None
        if hidden.any():  # with the border of the shadow, whose copies would count twice
            shadow = ndimage.binary_dilation(hidden > 0.3)
            dead = dead_for_moving_masks(shadow, descan, stack.shape[:2])
        fringes = None if scan.fringes is None else scan.fringes.binned(reader)
        correction = BinCorrection(dark, _bin_repairs(reader, response), rounding, fringes)
        return cls(stack, scan, reader, correction, is_needed, binned_disc, descan, pattern, dead)

    def on_detector(self, positions: np.ndarray) -> np.ndarray:
        """Return positions (n, 2) in these pixels as x and y on the detector."""
        offsets = (positions - self.disc.centre) * self.reader.binning
        stretch = np.eye(2) if self.scan.stretch is None else self.scan.stretch
        return offsets @ stretch.T + self.scan.disc.centre

    def views(self, masks: np.ndarray) -> np.ndarray | Array:
        """Return the sums (V, Ny, Nx) under masks (V, h, w), before `Cleaning.corrected`.

        Of a lazy scan they are lazy, unless its disc is kept.
        """
        like = np.broadcast_to(np.float32(0), (*self.stack.shape[:2], *self.reader.shape))
        runs, moves, _ = placed_masks(masks, like, self.descan, self.shifts)
        kept = self._kept(None)
        if kept is None:
            blocks = map_blocks(
                self.stack, _sums_of_block, self.reader, self.correction, runs, moves
            )
            return joined(blocks, (len(masks),)).transpose(2, 0, 1)
        views = np.empty((len(masks), *kept.shape[:2]), np.float32)

        def sum_row(row: int) -> None:
            patterns = self.correction.applied_at((row,), kept[row])
            views[:, row] = _sums_of_row(patterns, runs, moves[row])

        in_threads(sum_row, range(len(kept)))
        return views

    def following(self, shifts: np.ndarray, direction: np.ndarray) -> DiscFrames:
        """Return the frames whose masks move by `shifts` (Ny, Nx) px along a unit vector.

        A pixel of a mask that would leave the disc on its way counts as dead.
        """
        y, x = np.indices(self.reader.shape)
        dead = np.zeros(self.reader.shape, bool)
        for dx, dy in np.outer(np.linspace(shifts.min(), shifts.max(), N_SHIFTS), direction):
            from_centre = np.hypot(x + dx - self.disc.centre[0], y + dy - self.disc.centre[1])
            dead |= from_centre > USED_RADIUS * self.disc.radius + 0.5
            if self.dead is not None:
                dead |= ndimage.shift(1.0 * self.dead, (-dy, -dx), order=1) > 0.01
        as_recorded = self.scan.cleaning.in_order(shifts)
        return replace(self, dead=dead, shifts=as_recorded[..., None] * direction)

    def cells(self) -> Cells:
        """Return the mean patterns of square cells of the scan, from the middle rows of each."""
        n_rows, n_columns = self.stack.shape[:2]
        side = max(MIN_CELL_SIDE, np.sqrt(n_rows * n_columns / MAX_CELLS))
        rows, columns = (
            np.array_split(np.arange(size), max(round(size / side), 1))
            for size in (n_rows, n_columns)
        )
        y, x = (np.array([part.mean() for part in parts]) for parts in (rows, columns))
        # In a scan that winds, every second pattern was recorded elsewhere than it is stored.
        numbers = np.arange(n_rows * n_columns).reshape(n_rows, n_columns)
        is_in_place = self.scan.cleaning.in_order(numbers) == numbers
        self.keep_in_memory()
        patterns = np.empty((len(y), len(x), *self.reader.shape), np.float32)
        for middle, of_row in zip(y, patterns, strict=True):
            top = max(int(middle + 1 - ROWS_PER_CELL / 2), 0)
            area = slice(top, min(top + ROWS_PER_CELL, n_rows)), slice(0, n_columns)
            raw = self._kept(area)
            raw = read_patterns(self.stack[area], self.reader, n_blocks=1) if raw is None else raw
            if self.correction.fringes is not None:
                raw = self.correction.fringes.removed_from(raw, area)
            for members, pattern in zip(columns, of_row, strict=True):
                in_cell = raw[:, members][is_in_place[area][:, members]]
                pattern[:] = self.correction.applied_to(in_cell.mean(axis=0, dtype=np.float32))
                if self.descan is not None:
                    position = members.mean() - (n_columns - 1) / 2, middle - (n_rows - 1) / 2, 1
                    pattern[:] = shifted_linearly(pattern, -self.descan @ position)
        return Cells(patterns, y, x, (n_rows, n_columns))

    def keep_in_memory(self) -> None:
        """Read the disc of a lazy scan now, unless it is kept already or too large for that."""
        if isinstance(self.stack, np.ndarray) or self._kept(None) is not None:
            return
        level = self.scan.cleaning.dark_level * self.reader.bin_area + self.pattern
        typical_values = np.rint(level).clip(min=0) if self.stack.dtype.kind in "uib" else level
        if fits_in_memory(self.stack, self.reader, typical_values):
            rows = map_blocks(self.stack, _compact_patterns, self.reader)
            areas, results = zip(*(block for row in rows for block in row), strict=True)
            blocks = list(zip(areas, dask.compute(*results), strict=True))
            keep(self.stack, KeptDisc(assembled(blocks), self.reader, has_spikes=True))

    def remembered[Result](self, kind: str, settings: tuple, make: Callable[[], Result]) -> Result:
        """Return what `make` does; with a kept disc, it runs only once for the same `settings`."""
        kept = kept_disc(self.stack)
        if kept is None:
            return make()
        calibration = {**vars(self.scan), "cleaning": vars(self.scan.cleaning)}
        key = dask.base.tokenize(settings, calibration)
        if kind in kept.results and kept.results[kind][0] == key:
            return kept.results[kind][1]
        kept.results.pop(kind, None)  # before another takes its memory
        result = make()
        if has_room_for(result):
            kept.results[kind] = key, result
        return result

    def sampled_mean(self) -> np.ndarray:
        """Return the mean pattern (h, w) of positions that are spread evenly over the scan."""
        rows, columns = (slice(None, None, -(-n // SAMPLED_SIDE)) for n in self.stack.shape[:2])
        self.keep_in_memory()
        kept = self._kept(None)
        if kept is None:
            patterns = read_patterns(self.stack[rows, columns], self.reader, n_blocks=4)
        else:
            patterns = kept[rows, columns]
        if self.correction.fringes is not None:
            patterns = self.correction.fringes.removed_from(patterns, (rows, columns))
        return self.correction.applied_to(patterns.mean(axis=(0, 1), dtype=float)[None])[0]

    def part(self) -> tuple[np.ndarray, np.ndarray | None]:
        """Return the clean patterns (ny, nx, h, w) of the part to calibrate on, and its descan."""
        area = self._clearest_area()
        descan = self.descan
        if descan is not None:
            middle = [
                (a.start + a.stop - n) / 2 for a, n in zip(area, self.stack.shape, strict=False)
            ]
            descan = np.column_stack([descan[:, :2], descan @ (*middle[::-1], 1)])
        patterns = self.correction.applied_at(area, self._patterns_of(area).astype(np.float32))
        patterns = self.scan.cleaning.part(area).corrected(np.moveaxis(patterns, (0, 1), (2, 3)))
        return np.ascontiguousarray(np.moveaxis(patterns, (2, 3), (0, 1))), descan

    def raw_tile(self, tile: Area) -> np.ndarray:
        """Return the uncorrected patterns (ny, nx, h, w) of a small part of the specimen."""
        stored_at = self.scan.cleaning.in_order(np.indices(self.stack.shape[:2]))
        rows, columns = stored_at[:, *tile]
        top, left = rows.min(), columns.min()
        area = slice(top, rows.max() + 1), slice(left, columns.max() + 1)
        patterns = self._kept(area)
        if patterns is None:
            patterns = read_patterns(self.stack[area], self.reader, n_blocks=1)
        return patterns[rows - top, columns - left]

    def raw_sums(self, weights: np.ndarray) -> np.ndarray:
        """Return the sums (Ny, Nx, K) of the uncorrected patterns times `weights` (h, w, K)."""
        kept = self._kept(None)
        if kept is not None:
            return np.array(in_threads(lambda row: np.tensordot(row, weights), kept))
        blocks = map_blocks(self.stack, _weighted_sums, self.reader, weights)
        return dask.compute(joined(blocks, weights.shape[2:]))[0]

    def _kept(self, area: Area | None) -> np.ndarray | None:
        """Return the kept patterns of an area, or of the whole scan."""
        kept = kept_disc(self.stack)
        if kept is None or kept.area not in (None, area):
            return None
        patterns = kept.as_read_by(self.reader, self.is_needed)
        return patterns if patterns is None or area == kept.area else patterns[area]

    def _patterns_of(self, area: Area) -> np.ndarray:
        self.keep_in_memory()
        patterns = self._kept(area)
        if patterns is None:
            patterns = compact(read_patterns(self.stack[area], self.reader, n_blocks=4))
            # Each step of a calibration asks for it.
            keep(self.stack, KeptDisc(patterns, self.reader, has_spikes=True, area=area))
        return patterns

    def _clearest_area(self) -> Area:
        """Return the part of the scan whose bright-field image has the most fine contrast."""
        n_rows, n_columns = self.stack.shape[:2]
        n_positions = n_rows * n_columns
        if n_positions <= WHOLE_SIDE**2:
            return slice(0, n_rows), slice(0, n_columns)
        side = np.clip(PART_FRACTION * np.sqrt(n_positions), *PART_LIMITS)
        height = min(n_rows, int(side**2 / min(n_columns, side)))
        width = min(n_columns, int(side**2 / height))
        width -= (n_columns - width) % 2
        cleaning = self.scan.cleaning
        if cleaning.reversed_columns is not None:
            height -= (n_rows - height) % 2
        top, left = (n_rows - height) // 2, (n_columns - width) // 2
        # Only the middle of a serpentine scan is the same part in all rows and columns.
        if cleaning.bright_field is not None and not cleaning.is_serpentine:
            image = cleaning.corrected(cleaning.bright_field)
            contrast = np.abs(ndimage.uniform_filter(image, 3) - ndimage.uniform_filter(image, 11))
            contrast = np.minimum(contrast, np.quantile(contrast, 0.98))
            means = ndimage.uniform_filter(contrast, (height, width))[height // 2 :, width // 2 :]
            means = means[: n_rows - height + 1, : n_columns - width + 1]
            top, left = (int(index) for index in np.unravel_index(means.argmax(), means.shape))
        return slice(top, top + height), slice(left, left + width)


def _bin_repairs(reader: FrameReader, response: np.ndarray) -> Repairs | None:
    """Return the bins (2, n) with a wrong response, those (2, n) that they copy, and the factors.

    A bin that has most of its electrons copies itself.
    """
    of_bins = reader.binned(response) / reader.bin_area
    is_wrong = of_bins != 1
    if not is_wrong.any():
        return None
    is_lost = (of_bins < MIN_BIN_RESPONSE) | (reader.binned(response == 1) == 0)
    nearest = ndimage.distance_transform_edt(is_lost, return_distances=False, return_indices=True)
    targets, sources = np.argwhere(is_wrong).T, nearest[:, is_wrong]
    counted = (of_bins * reader.bin_area)[*sources].clip(min=MIN_BIN_RESPONSE)
    return targets, sources, (reader.bin_area[*targets] / counted).astype(np.float32)


def _compact_patterns(block: np.ndarray | FrameFile, area: Area, reader: FrameReader) -> np.ndarray:
    return compact(reader.read(block))


def _weighted_sums(
    block: np.ndarray | FrameFile, area: Area, reader: FrameReader, weights: np.ndarray
) -> np.ndarray:
    return np.tensordot(reader.read(block), weights)


def _sums_of_block(
    block: np.ndarray | FrameFile,
    area: Area,
    reader: FrameReader,
    correction: BinCorrection,
    runs: Runs,
    moves: np.ndarray,
) -> np.ndarray:
    """Return the sums (ny, nx, V) of a block, which is read one row of positions at a time."""
    sums = np.empty((block.shape[0], runs.n_views, block.shape[1]), np.float32)
    for row, row_moves in enumerate(moves[area]):
        patterns = reader.read(part_of(block, np.s_[row : row + 1, 0 : block.shape[1]]))
        patterns = correction.applied_at((area[0].start + row, area[1]), patterns[0])
        sums[row] = _sums_of_row(patterns, runs, row_moves)
    return sums.transpose(0, 2, 1)


def _sums_of_row(patterns: np.ndarray, runs: Runs, moves: np.ndarray) -> np.ndarray:
    """Return the sums (V, n) of patterns (n, h, w), the same whatever their type."""
    weights = runs.weights
    if weights is None:
        weights = np.ones((1, np.diff(runs.table[:, 2:4]).sum()), np.float32)
    sums = np.empty((runs.n_views, len(patterns)), np.float32)
    sum_small_masks(patterns, runs.table, weights, np.ascontiguousarray(moves), sums)
    return finished_views(sums, np.float32)
