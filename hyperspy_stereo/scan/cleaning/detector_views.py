"""Views through detectors at full resolution, whose faults are corrected in the sums."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.scan.cleaning.blocks import Area, joined, map_blocks, part_of
from hyperspy_stereo.scan.cleaning.frame_reader import FrameReader
from hyperspy_stereo.scan.cleaning.record import CleanScan
from hyperspy_stereo.scan.direct_reading import FrameFile, sum_frames
from hyperspy_stereo.scan.kernels import Runs, sum_block
from hyperspy_stereo.scan.projection import finished_views, placed_masks, project

if TYPE_CHECKING:
    from dask.array import Array

N_BLOCKS = 4  # along a side of the scan: enough for all cores to end together
MAX_SINGLE_FRACTION = 0.25  # of the patterns of a row; if more have spikes, all are repaired


def detector_views(
    stack: np.ndarray | Array, scan: CleanScan, masks: np.ndarray
) -> np.ndarray | Array:
    """Return the sums (V, Ny, Nx) under masks (V, H, W) that leave out the bad pixels.

    Only the rows under the masks are read, and only patterns with spikes are repaired.
    """
    views = _repaired_views(stack, scan, masks)
    if scan.fringes is None:
        return views
    runs, moves, _ = placed_masks(masks, stack, scan.descan)
    fringes = _sums_of_patterns(*scan.fringes, runs, moves)
    return views - np.moveaxis(fringes, 2, 0)


def _repaired_views(
    stack: np.ndarray | Array, scan: CleanScan, masks: np.ndarray
) -> np.ndarray | Array:
    cleaning = scan.cleaning
    if not cleaning.dark_level and cleaning.spike_ceiling is None:
        return project(stack, masks, scan.descan)
    runs, moves, _ = placed_masks(masks, stack, scan.descan)
    has_spikes = cleaning.has_spikes
    if has_spikes is None:  # earlier versions did not record where they are
        has_spikes = np.full(stack.shape[:2], cleaning.spike_ceiling is not None)
    height, width = stack.shape[2:]
    reader = FrameReader.repairing(
        range(height), range(width), 1, scan.bad_pixels, cleaning.spike_ceiling
    )
    faults = reader, has_spikes, cleaning.dark_level
    blocks = map_blocks(stack, _corrected_sums, runs, moves, faults, n_blocks=N_BLOCKS)
    return joined(blocks, (len(masks),)).transpose(2, 0, 1)


def _corrected_sums(
    block: np.ndarray | FrameFile,
    area: Area,
    runs: Runs,
    all_moves: np.ndarray,
    faults: tuple[FrameReader, np.ndarray, float],
) -> np.ndarray:
    """Return the sums (ny, nx, V) of a block."""
    reader, has_spikes, dark_level = faults
    moves = np.ascontiguousarray(all_moves[area])
    if isinstance(block, FrameFile):
        frames = np.arange(moves[..., 0].size)
        sums = sum_frames(block, frames, runs, moves.reshape(-1, 3)).reshape(*moves.shape[:2], -1)
    else:
        sums = np.stack([sum_block(block[row], runs, moves[row]) for row in range(len(block))])
    for row in np.flatnonzero(has_spikes[area].any(axis=1)).tolist():
        is_spiked = has_spikes[area][row]
        pieces = [slice(column, column + 1) for column in np.flatnonzero(is_spiked).tolist()]
        if is_spiked.mean() > MAX_SINGLE_FRACTION:
            pieces = [slice(0, len(is_spiked))]
        for columns in pieces:
            patterns = reader.read(part_of(block, (slice(row, row + 1), columns)))
            sums[row, columns] = sum_block(patterns[0], runs, moves[row, columns])
    if dark_level:
        levels = np.full((*moves.shape[:2], 1), dark_level, np.float32)
        sums -= _sums_of_patterns(levels, np.ones((*runs.shape, 1), np.float32), runs, moves)
    return np.moveaxis(finished_views(np.moveaxis(sums, 2, 0), np.float32), 0, 2)


def _sums_of_patterns(
    amplitudes: np.ndarray, patterns: np.ndarray, runs: Runs, moves: np.ndarray
) -> np.ndarray:
    """Return the sums (ny, nx, V) under moving masks of patterns (H, W, K) times amplitudes."""
    frames = np.ascontiguousarray(np.moveaxis(patterns, 2, 0))
    distinct, index = np.unique(moves.reshape(-1, 3), axis=0, return_inverse=True)
    sums = np.empty((*moves.shape[:2], runs.n_views), np.float32)
    for number, move in enumerate(distinct):
        has_move = index.reshape(moves.shape[:2]) == number
        of_frames = sum_block(frames, runs, np.tile(move, (len(frames), 1)))
        sums[has_move] = amplitudes[has_move] @ of_frames
    return sums
