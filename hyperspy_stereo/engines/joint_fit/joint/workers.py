"""Spreads the trials of many arms over the processes of a dask cluster, if there is one.

Threads share Python's lock for about a third of a trial, and so gain little beyond three cores.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any
from weakref import WeakKeyDictionary

from hyperspy_stereo.engines.joint_fit.joint.state import JointState, Simulation
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.runtime.cluster import active_client, map_with_shared, share
from hyperspy_stereo.runtime.threads import one_blas_thread

MIN_WORKERS, MIN_ITEMS = 4, 32  # with fewer, sending the state takes longer than threads lose

# The volumes of the U-Net are the largest part of a state, and do not change.
_shared_cores: WeakKeyDictionary[ScanCores, Any] = WeakKeyDictionary()


def on_workers[Item, Result](
    state: JointState, function: Callable[[JointState, Item], Result], items: Sequence[Item]
) -> list[Result]:
    """Return the same as `JointState.side_by_side`, from the workers if that pays."""
    client = active_client()
    if client is None or len(items) < MIN_ITEMS or len(threads := client.nthreads()) < MIN_WORKERS:
        return state.side_by_side(function, items)
    bare = replace(state, scans=[replace(scan, cores=None) for scan in state.scans])
    shared = [share((function, bare, state.simulations), client)]
    shared += [_share_once(scan.cores, client) for scan in state.scans if scan.cores is not None]
    n_batches = min(sum(threads.values()), len(items))
    batches = [items[first::n_batches] for first in range(n_batches)]
    by_batch = map_with_shared(_try_batch, batches, shared, client)
    return [by_batch[number % n_batches][number // n_batches] for number in range(len(items))]


def _share_once(cores: ScanCores, client: Any) -> Any:
    future = _shared_cores.get(cores)
    if future is None or future.client is not client or future.status != "finished":
        future = _shared_cores[cores] = share(cores, client)
    return future


@one_blas_thread()
def _try_batch(
    items: Sequence[Any], task: tuple[Callable, JointState, list[Simulation]], *cores: ScanCores
) -> list[Any]:
    function, state, simulations = task
    if cores:  # plain images have none
        pairs = zip(state.scans, cores, strict=True)
        state = replace(state, scans=[replace(scan, cores=volume) for scan, volume in pairs])
    vars(state)["simulations"] = simulations
    return [function(state, item) for item in items]
