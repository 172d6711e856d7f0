"""A batch of whole fields on two dask workers, beside one.

    python -m benchmarks fields batch [--fields 2] [--side NM]

Each job takes a copy of the demo's field from its folder of images and patterns to a saved network,
on one core of a local cluster with dask's default settings. Each worker first reconstructs a small
region, so that imports and compilation are not counted. Run it on an idle machine with at least
two cores.
"""

from __future__ import annotations

import argparse
import logging
import tempfile
import time
import warnings
from pathlib import Path

import hyperspy.api as hs
import numba
from distributed import Client

from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import datasets, reconstruct_series
from hyperspy_stereo.datasets import demo_images

CENTRE_NM = 576.0  # of the demo's field
WARM_UP_SIDE_NM = 500.0


def reconstruct_field(folder: Path, side_nm: float | None) -> int:
    """Save the network of a field, or of a square in its centre; return the number of lines."""
    numba.set_num_threads(1)  # the other cores belong to other workers
    roi = None
    if side_nm is not None:
        start = CENTRE_NM - side_nm / 2
        roi = hs.roi.RectangularROI(start, start, start + side_nm, start + side_nm)
    network = reconstruct_series(
        folder,
        demo_images.CRYSTAL,
        holder_axis=demo_images.FIELD_HOLDER_AXIS_DEG,
        pattern_rotation=demo_images.FIELD_PATTERN_ROTATION_DEG,
        roi=roi,
        refine=False,
        show_progressbar=False,
    )
    network.save(folder.parent / "network.npz")
    return network.n_lines


def time_batch(
    client: Client, workers: list[str], n_fields: int, side_nm: float | None
) -> tuple[float, list[int]]:
    """Return the seconds that some workers take for a batch, and each field's number of lines."""
    with tempfile.TemporaryDirectory() as root:
        areas = [Path(root, f"area_{number}") for number in range(n_fields)]
        folders = [datasets.write_example("field", area)[0].parent for area in areas]
        start = time.perf_counter()
        jobs = client.map(reconstruct_field, folders, side_nm=side_nm, workers=workers)
        n_lines = client.gather(jobs)
        return time.perf_counter() - start, n_lines


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--fields", type=int, default=2, help="number of jobs")
    parser.add_argument("--side", type=float, help="reconstruct only a square of this side, in nm")
    options = parser.parse_args()
    with Client(
        n_workers=2, threads_per_worker=1, dashboard_address=None, silence_logs=logging.CRITICAL
    ) as client:
        client.run(warnings.simplefilter, "ignore")
        workers = list(client.nthreads())
        for worker in workers:  # in turn, so that only the first compiles
            time_batch(client, [worker], 1, WARM_UP_SIDE_NM)
        one_worker, n_lines = time_batch(client, workers[:1], options.fields, options.side)
        print(f"{options.fields} fields on one worker: {one_worker:.0f} s, lines {n_lines}")
        two_workers, n_lines = time_batch(client, workers, options.fields, options.side)
        print(f"{options.fields} fields on two workers: {two_workers:.0f} s, lines {n_lines}")
        print(f"two workers are {one_worker / two_workers:.2f} times as fast as one")
        print(f"a worker takes {max(client.run(peak_gigabytes).values()):.1f} GB")


if __name__ == "__main__":
    main()
