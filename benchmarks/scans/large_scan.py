"""Regions, best detector, cleaning and stitching of a large lazy scan: result, time and memory.

    python -m benchmarks scans large-scan [--side 512]

Three kinds of grain, patterns of 64 x 64 px with 300 electrons. The four parts of the mosaic are
exposures of their own. Each step runs in a new process, whose largest memory is printed.
"""

import argparse
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

import dask.array as da
import hyperspy.api as hs
import numpy as np
from scipy import ndimage
from scipy.optimize import linear_sum_assignment

from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import Diffraction4DStereo, stitch


def grains(side: int) -> np.ndarray:
    """The kind of grain at each position."""
    fields = np.random.default_rng(0).random((3, side, side))
    return ndimage.gaussian_filter(fields, (0, 12, 12)).argmax(axis=0)


def corners(side: int) -> np.ndarray:
    """x and y of the parts, which overlap by a fifth."""
    return side * 4 // 9 * np.array([[0, 0], [1, 0], [0, 1], [1, 1]])


def record(folder: Path, side: int) -> str:
    rng, (y, x) = np.random.default_rng(1), np.indices((64, 64))
    patterns = np.tile(1.0 * (np.hypot(x - 32, y - 32) < 14), (3, 1, 1))
    for pattern in patterns:
        for u, v in rng.uniform(4, 60, (10, 2)):
            pattern += 0.3 * np.exp(-((x - u) ** 2 + (y - v) ** 2) / 8)
    # a stock of noisy patterns: drawing two billion counts would take longer than all steps
    stock = rng.poisson(300 * patterns / patterns.sum((1, 2), keepdims=True), (2000, 3, 64, 64))
    stock, kind, size = stock.astype(np.uint16), grains(side), side - corners(side).max()
    parts = {n: kind[y : y + size, x : x + size] for n, (x, y) in enumerate(corners(side))}
    for name, own in {"scan": kind, **parts}.items():
        drawn = da.from_array(3 * rng.integers(2000, size=own.shape) + own, chunks=32)
        data = drawn.map_blocks(
            lambda block: stock.reshape(-1, 64, 64)[block],
            new_axis=(2, 3),
            chunks=(*drawn.chunks, 64, 64),
            dtype=stock.dtype,
        )
        Diffraction4DStereo(data).as_lazy().save(folder / f"{name}.zspy", show_progressbar=False)
    return f"{side} x {side} positions, {side**2 * 64**2 * 2 / 1e9:.1f} GB"


def regions(folder: Path, side: int) -> str:
    found, kind = hs.load(folder / "scan.zspy", lazy=True).regions(3), grains(side)
    shared = np.array([np.bincount(kind[region], minlength=3) for region in found])
    return f"{shared[linear_sum_assignment(-shared)].sum() / kind.size:.1%} of the positions right"


def best_detector(folder: Path, side: int) -> str:
    kind = grains(side)
    found = hs.load(folder / "scan.zspy", lazy=True).best_detector(kind == 0, kind == 1)
    return f"contrast to noise {found.contrast_to_noise:.1f}, best ring {found.ring:.1f}"


def denoise(folder: Path, side: int) -> str:
    scan = hs.load(folder / "scan.zspy", lazy=True).calibrate_disc(60)
    clean = scan.virtual_stereo(direction=0.0, rotation=0.0).denoise()
    return f"{clean.n_views} views, from the file"


def mosaic(folder: Path, side: int) -> str:
    whole = stitch([hs.load(folder / f"{n}.zspy", lazy=True) for n in range(4)])
    whole.save(folder / "whole.zspy", show_progressbar=False)
    error = np.abs(whole.metadata.Stereo.Mosaic.places - corners(side)).max()
    return f"joined and saved, places right within {error:.2f} px"


def measured(step: Callable[[Path, int], str], folder: Path, side: int) -> str:
    hs.preferences.General.show_progressbar = False
    began = time.perf_counter()
    result = step(folder, side)
    memory = peak_gigabytes()
    return f"{step.__name__:14s} {time.perf_counter() - began:4.0f} s {memory:4.1f} GB   {result}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--side", type=int, default=512)
    side = parser.parse_args().side
    with tempfile.TemporaryDirectory() as place:
        for step in (record, regions, best_detector, denoise, mosaic):
            with ProcessPoolExecutor(1, get_context("spawn")) as pool:
                print(pool.submit(measured, step, Path(place), side).result(), flush=True)


if __name__ == "__main__":
    main()
