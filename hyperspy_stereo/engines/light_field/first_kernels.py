"""Compiles the kernels that every reconstruction of a scan needs, whatever the type of its counts.

It runs as a process of its own while pyxem is imported for the first time, and must not import the
libraries that compile there.
"""

from __future__ import annotations

from typing import Any

from numba.types import Tuple, UniTuple, boolean, complex64, float32, float64, int32, int64, none

from hyperspy_stereo.engines.light_field import filters
from hyperspy_stereo.engines.light_field.paths import depths, tracing
from hyperspy_stereo.image import focal_series
from hyperspy_stereo.scan import kernels
from hyperspy_stereo.scan.cleaning import frame_kernels

ROW, IMAGE = float32[::1], float32[:, ::1]
STACK, STACKS = float32[:, :, ::1], float32[:, :, :, ::1]
POINTS, VOXELS = float64[:, ::1], boolean[:, :, ::1]
RUNS, MOVES, SPECTRUM = int32[:, ::1], int64[:, ::1], complex64[:, ::1]
SHIFTS = Tuple((STACK, MOVES)), Tuple((IMAGE, int64[::1])), Tuple((ROW, ROW, IMAGE))

SIGNATURES: list[tuple[Any, tuple[Any, ...]]] = [
    (tracing._walk, (STACK, STACKS, VOXELS, *[float64] * 3, UniTuple(float64[::1], 4), POINTS)),
    (tracing._mark, (VOXELS, boolean[:, ::1], POINTS)),
    (depths._pass_messages, (STACK, POINTS, POINTS, POINTS)),
    (filters._blur, (IMAGE, ROW, int64, int64, UniTuple(ROW, 2), STACK)),
    (filters._shifted_sums, (STACKS, STACK, *SHIFTS, STACKS)),
    (focal_series._add_with_phases, (complex64[:, :, ::1], SPECTRUM, SPECTRUM, SPECTRUM)),
    (frame_kernels._sum_in_lanes, (STACK, RUNS, IMAGE, MOVES, STACK, IMAGE, IMAGE)),
    # Last, as its cache tells that all of them are compiled.
    (kernels.sum_under, (STACK, none, int64[::1], int64, int64, RUNS, IMAGE, MOVES, POINTS)),
    (kernels.sum_under, (STACK, none, int64[::1], int64, int64, RUNS, none, MOVES, POINTS)),
]

if __name__ == "__main__":
    for kernel, signature in SIGNATURES:
        kernel.compile(signature)
