"""The cluster of a batch: one that runs already, or processes on this computer."""

from __future__ import annotations

import logging
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from hyperspy_stereo.command.console import print_line
from hyperspy_stereo.runtime.cluster import active_client

LOCAL_CLUSTER = {
    # By default workers return freed memory at once, and lose a third of their time taking it back.
    "distributed.nanny.pre-spawn-environ.MALLOC_TRIM_THRESHOLD_": 2**28,
    "distributed.nanny.pre-spawn-environ.MALLOC_MMAP_THRESHOLD_": 2**25,
    # Measurements for a dashboard, of which there is none.
    "distributed.worker.profile.enabled": False,
    "distributed.admin.system-monitor.interval": "10s",
    "distributed.admin.tick.interval": "500ms",
}
CONNECT_SECONDS = 20
SCHEDULER_FILE_SECONDS = 300  # in the script of a queue, the scheduler may start after the batch
ADDRESS = re.compile(r"\w+://.+|.*:\d+")


@contextmanager
def client_of(scheduler: str | None, workers: int | None) -> Iterator[Any]:
    """Yield the client of the named cluster, of a new local one, or the active one or None."""
    if scheduler is None and workers is None:
        yield active_client()
        return
    try:
        import dask
        from distributed import Client
    except ImportError as error:
        raise ImportError("--scheduler and --workers need: pip install distributed") from error
    settings: dict[str, Any]
    if scheduler is None:
        settings = {
            "n_workers": workers,
            "threads_per_worker": 1,
            "memory_limit": 0,  # by default a job is killed at its worker's even part of the memory
            "dashboard_address": None,
            "silence_logs": logging.CRITICAL,  # workers complain when the cluster closes
        }
    elif ADDRESS.fullmatch(scheduler):
        settings = {"address": scheduler, "timeout": CONNECT_SECONDS}
    else:
        _wait_for(Path(scheduler))
        settings = {"scheduler_file": scheduler, "timeout": CONNECT_SECONDS}
    with dask.config.set(LOCAL_CLUSTER), Client(**settings) as client:
        if not client.nthreads():
            print_line("The cluster has no workers yet; waiting for one.")
        yield client


def _wait_for(scheduler_file: Path) -> None:
    if not scheduler_file.is_file():
        print_line(f"Waiting for the scheduler to write {scheduler_file}.")
    deadline = time.monotonic() + SCHEDULER_FILE_SECONDS
    while not scheduler_file.is_file():
        if time.monotonic() > deadline:
            raise FileNotFoundError(
                f"No scheduler wrote {scheduler_file} within {SCHEDULER_FILE_SECONDS} s. Start one "
                f"by 'dask scheduler --scheduler-file {scheduler_file}', or give host:port."
            )
        time.sleep(0.2)
