"""The disc of a scan as calibrations and light fields read it: cleaned, round, and binned."""

from __future__ import annotations

from dataclasses import astuple, dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage

from hyperspy_stereo.scan.cleaning.blocks import (
    Area,
    FrameReader,
    joined,
    map_blocks,
    part_of,
    read_patterns,
)
from hyperspy_stereo.scan.cleaning.detector_faults import beyond_repair
from hyperspy_stereo.scan.cleaning.ellipse import disc_radii, rounding_matrix
from hyperspy_stereo.scan.cleaning.stage import CleanScan
from hyperspy_stereo.scan.cleaning.survey import max_spikes
from hyperspy_stereo.scan.dead_pixels import dead_for_moving_masks
from hyperspy_stereo.scan.direct_reading import FrameFile, untouched_file
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.kernels import Runs, sum_block
from hyperspy_stereo.scan.projection import finished_views, placed_masks, project

if TYPE_CHECKING:
    from dask.array import Array

MAX_RADIUS_PX = 28.0  # larger discs are binned: no view is narrower than a pixel of this one
USED_RADIUS = 0.96  # of the disc; no calibration looks further out
# A calibration reads a scan whole up to the first side, and else a part of this fraction of each
# side, within the limits.
WHOLE_SIDE, PART_FRACTION, PART_LIMITS = 128, 0.375, (96, 144)

_latest_part: dict[str, np.ndarray] = {}  # of a file: each step of a calibration asks for it


@dataclass(frozen=True, eq=False)
class DiscFrames:
    """A scan seen through a `FrameReader`; disc, descan, pattern and `dead` are in its pixels."""

    stack: np.ndarray | Array
    scan: CleanScan
    reader: FrameReader
    disc: Disc
    descan: np.ndarray | None
    pattern: np.ndarray
    dead: np.ndarray | None  # pixels of masks that meet a hidden pixel somewhere in the scan

    @classmethod
    def of(
        cls, stack: np.ndarray | Array, scan: CleanScan, max_radius: float = MAX_RADIUS_PX
    ) -> DiscFrames:
        """Describe the disc of a scan, binned to a radius of at most `max_radius` px."""
        disc = scan.disc
        binning = int(np.ceil(disc.radius / max_radius))
        stretch = np.eye(2) if scan.stretch is None else scan.stretch
        wander = np.zeros(2)
        if scan.descan is not None:
            wander = np.abs(scan.descan[:, :2]) @ stack.shape[1::-1] / 2
        half_size = USED_RADIUS * disc.radius * max(np.linalg.norm(stretch, axis=1)) + wander + 1
        first = np.floor(disc.centre - half_size).clip(min=0).astype(int)
        n_bins = np.ceil((disc.centre + half_size + 1 - first) / binning).astype(int)
        last = np.minimum(first + binning * n_bins, stack.shape[:1:-1])
        rows, columns = range(first[1], last[1]), range(first[0], last[0])
        reader = _repairing_reader(scan, rows, columns, binning)

        x, y = (disc.centre - first + 0.5) / binning - 0.5
        binned_disc = Disc((x, y), disc.radius / binning, disc.edge_width / binning)
        descan = None if scan.descan is None else np.linalg.solve(stretch, scan.descan) / binning
        pattern = reader.binned(scan.pattern)
        hidden = reader.binned(beyond_repair(scan.bad_pixels, disc)) / reader.bin_area
        if scan.stretch is not None:
            rounding = rounding_matrix(reader.shape, binned_disc.centre, scan.stretch)
            reader = replace(reader, rounding=rounding)
            pattern, hidden = ((rounding @ m.ravel()).reshape(m.shape) for m in (pattern, hidden))
        dead = None
        if hidden.any():  # with the border of the shadow, whose copies would count twice
            shadow = ndimage.binary_dilation(hidden > 0.3)
            dead = dead_for_moving_masks(shadow, descan, stack.shape[:2])
        return cls(stack, scan, reader, binned_disc, descan, pattern, dead)

    def on_detector(self, positions: np.ndarray) -> np.ndarray:
        """Return positions (n, 2) in these pixels as x and y on the detector."""
        offsets = (positions - self.disc.centre) * self.reader.binning
        stretch = np.eye(2) if self.scan.stretch is None else self.scan.stretch
        return offsets @ stretch.T + self.scan.disc.centre

    def views(self, masks: np.ndarray) -> np.ndarray | Array:
        """Return the sums (V, Ny, Nx) under masks (V, h, w), before `Cleaning.corrected`."""
        return _project_frames(self.stack, self.reader, masks, self.descan)

    def part(self) -> tuple[np.ndarray, np.ndarray | None]:
        """Return the clean patterns (ny, nx, h, w) of the part to calibrate on, and its descan."""
        area = self._clearest_area()
        descan = self.descan
        if descan is not None:
            middle = [
                (a.start + a.stop - n) / 2 for a, n in zip(area, self.stack.shape, strict=False)
            ]
            descan = np.column_stack([descan[:, :2], descan @ (*middle[::-1], 1)])
        patterns = np.moveaxis(self._patterns_of(area), (0, 1), (2, 3))
        patterns = self.scan.cleaning.part(area).corrected(patterns)
        return np.ascontiguousarray(np.moveaxis(patterns, (2, 3), (0, 1))), descan

    def _patterns_of(self, area: Area) -> np.ndarray:
        from dask.base import tokenize

        file = untouched_file(self.stack)
        if file is None:
            return read_patterns(self.stack[area], self.reader, n_blocks=4)
        written = Path(file.path).stat().st_mtime_ns  # the same name may hold other data by now
        key = tokenize(file, written, area, astuple(self.reader))
        patterns = _latest_part.get(key)
        if patterns is None:
            _latest_part.clear()
            patterns = _latest_part[key] = read_patterns(self.stack[area], self.reader, n_blocks=4)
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
        top, left = (n_rows - height) // 2, (n_columns - width) // 2
        cleaning = self.scan.cleaning
        # Only the middle of a serpentine scan is the same part in all rows.
        if cleaning.bright_field is not None and cleaning.reversed_rows is None:
            image = cleaning.corrected(cleaning.bright_field)
            contrast = np.abs(ndimage.uniform_filter(image, 3) - ndimage.uniform_filter(image, 11))
            contrast = np.minimum(contrast, np.quantile(contrast, 0.98))
            means = ndimage.uniform_filter(contrast, (height, width))[height // 2 :, width // 2 :]
            means = means[: n_rows - height + 1, : n_columns - width + 1]
            top, left = (int(index) for index in np.unravel_index(means.argmax(), means.shape))
        return slice(top, top + height), slice(left, left + width)


def detector_views(
    stack: np.ndarray | Array, scan: CleanScan, masks: np.ndarray
) -> np.ndarray | Array:
    """Return the sums (V, Ny, Nx) under masks of the whole detector, as `DiscFrames.views` does."""
    if not scan.cleaning.dark_level and scan.cleaning.spike_ceiling is None:
        return project(stack, masks, scan.descan)  # reads only what lies under the masks
    reader = _repairing_reader(scan, range(stack.shape[2]), range(stack.shape[3]), 1)
    return _project_frames(stack, reader, masks, scan.descan)


def _repairing_reader(scan: CleanScan, rows: range, columns: range, binning: int) -> FrameReader:
    bad = scan.bad_pixels[rows.start : rows.stop, columns.start : columns.stop]
    nearest = ndimage.distance_transform_edt(bad, return_distances=False, return_indices=True)
    inside = disc_radii(scan.pattern.shape, scan.disc, scan.stretch) < 1
    cleaning = scan.cleaning
    return FrameReader(
        rows,
        columns,
        binning,
        bad_pixels=np.array([np.nonzero(bad), nearest[:, bad]]),
        ceiling=np.inf if cleaning.spike_ceiling is None else cleaning.spike_ceiling,
        spike_fill=float(np.median(scan.pattern[inside])) + cleaning.dark_level,
        max_spikes=max_spikes(scan.pattern.size),
        dark_level=cleaning.dark_level,
    )


def _project_frames(
    stack: np.ndarray | Array, reader: FrameReader, masks: np.ndarray, descan: np.ndarray | None
) -> np.ndarray | Array:
    like = np.broadcast_to(np.float32(0), (*stack.shape[:2], *reader.shape))
    runs, moves, _ = placed_masks(masks, like, descan)
    blocks = map_blocks(stack, _sums_under, reader, runs, moves)
    return joined(blocks, (len(masks),)).transpose(2, 0, 1)


def _sums_under(
    block: np.ndarray | FrameFile, area: Area, reader: FrameReader, runs: Runs, moves: np.ndarray
) -> np.ndarray:
    """Return the sums (ny, nx, V) of a block, which is read one row of positions at a time."""
    sums = np.empty((*block.shape[:2], runs.n_views), np.float32)
    for row, row_moves in enumerate(moves[area]):
        patterns = reader.read(part_of(block, np.s_[row : row + 1, 0 : block.shape[1]])).patterns
        sums[row] = finished_views(sum_block(patterns[0], runs, row_moves).T, np.float32).T
    return sums
