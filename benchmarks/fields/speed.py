"""Time and memory of whole fields: their check, their report, a second core, and a larger area.

    python -m benchmarks fields speed [--against CHECKOUT]

Run it on an idle machine with at least two cores. A small region is reconstructed first, so that
no compilation is counted. CHECKOUT is another version of this repository, from 0.7 on.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
import time
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

import hyperspy.api as hs
import numba
import torch

from benchmarks.fields.ground import load_field, timed_field_path
from benchmarks.fields.scores import format_row, score_field
from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.engines.multiview.validation import predict_folds
from hyperspy_stereo.series.micrographs import by_geometry

TABLES = ("line_table", "contrast_table", "slip_table", "junction_table", "dislocation_table")
IN_OTHER_CHECKOUT = """
import pathlib, sys
from benchmarks.fields import speed
images, given, _ = speed.load_field(pathlib.Path(sys.argv[1]))
given["show_progressbar"] = False
speed.use_cores(2)
speed.reconstruct_series([image.isig[:400, :400] for image in images], **given)
print(speed.time_call(speed.reconstruct_series, images, **given).clock)
"""


class Timed(NamedTuple):
    """A `result`, and the seconds that it took on the `clock` and of the `processor`."""

    result: Any
    clock: float
    processor: float


def time_call(function: Callable, *arguments: Any, **options: Any) -> Timed:
    clock = time.perf_counter()
    processor = time.process_time()
    result = function(*arguments, **options)
    return Timed(result, time.perf_counter() - clock, time.process_time() - processor)


def use_cores(count: int) -> None:
    numba.set_num_threads(count)
    torch.set_num_threads(count)


def describe(network: DislocationNetwork) -> None:
    """Make the graph, all tables and the report."""
    network.graph()
    for name in TABLES:
        getattr(network, name)()
    with tempfile.TemporaryDirectory() as folder:
        network.report(Path(folder) / "report.html")


def time_checkout(checkout: Path, field: Path) -> float:
    """Return the seconds that another version takes for a field, on two cores."""
    command = [sys.executable, "-c", IN_OTHER_CHECKOUT, str(field.resolve())]
    environment = os.environ | {"PYTHONPATH": str(checkout.resolve())}
    run = subprocess.run(command, cwd=checkout, env=environment, check=True, capture_output=True)
    return float(run.stdout.split()[-1])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--against", type=Path, help="a checkout to compare with")
    against = parser.parse_args().against
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    images, given, truths = load_field(timed_field_path(2))
    use_cores(2)
    reconstruct_series([image.isig[:400, :400] for image in images], **given)
    two_cores = time_call(reconstruct_series, images, **given)
    print(format_row("2 µm", [score_field(two_cores.result, truths)]))
    print(f"on two cores: {two_cores.clock:.0f} s")
    if against:
        ratio = two_cores.clock / time_checkout(against, timed_field_path(2))
        print(f"against the other checkout: {ratio:.2f} times as long", flush=True)
    roi = hs.roi.RectangularROI(750, 750, 1250, 1250)
    region = time_call(reconstruct_series, images, roi=roi, **given)
    print(f"a roi of 0.5 µm takes {region.clock / two_cores.clock:.2f} of that")

    checks = []

    def timed_check(*arguments: Any, **options: Any) -> Any:
        checks.append(time_call(predict_folds, *arguments, **options))
        return checks[-1].result

    use_cores(1)
    with mock.patch.object(by_geometry, "predict_folds", timed_check):
        one_core = time_call(reconstruct_series, images, **given)
    unchecked = one_core.processor - checks[0].processor
    print(f"on one core: {one_core.processor:.0f} s, and {unchecked:.0f} s without the check")
    print(f"the check adds {checks[0].processor / unchecked:.2f}")
    print(f"two cores are {one_core.clock / two_cores.clock:.2f} times as fast as one")
    described = time_call(describe, one_core.result).processor / one_core.processor
    print(f"graph, tables and report take {described:.2f} of the reconstruction", flush=True)

    use_cores(2)
    images, given, truths = load_field(timed_field_path(4))
    large = time_call(reconstruct_series, images, **given)
    ratio = large.clock / two_cores.clock
    print(f"four times the area takes {ratio:.1f} times as long, in {peak_gigabytes():.1f} GB")
    print(format_row("4 µm", [score_field(large.result, truths)]))


if __name__ == "__main__":
    main()
