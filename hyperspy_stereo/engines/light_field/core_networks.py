"""The network that reads a light field, and the volume that it gives or a map has stored."""

from __future__ import annotations

import os
import weakref
from collections.abc import Callable, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo.engines.light_field import volume
from hyperspy_stereo.engines.light_field.calibration import KIND
from hyperspy_stereo.engines.light_field.cores import CORES_FORMAT, CoreVolume, Survey
from hyperspy_stereo.engines.light_field.earlier_forms import complete_volume, complete_weights
from hyperspy_stereo.engines.light_field.features import Optics
from hyperspy_stereo.engines.light_field.line_net import LineNet, trained_network
from hyperspy_stereo.engines.light_field.segments.focusing import Segments
from hyperspy_stereo.engines.light_field.views import Views
from hyperspy_stereo.image.fingerprint import digest_of
from hyperspy_stereo.weights.weight_files import file_of, load_weights, stamp_of

RETIRED_WEIGHTS = tuple(f"light-field-{n}" for n in range(1, 5))  # that stored lines may name
# By the identity of each living scan: the digest of the network's last inputs, and its volume.
_last_volumes: dict[int, tuple[str, CoreVolume]] = {}


def load_network(weights: str | os.PathLike, device: str) -> tuple[LineNet, dict[str, Any]]:
    """Return the network of shipped weights or of a file, and what is known about them."""
    path = file_of(weights, KIND)
    return _cached_network(path, stamp_of(path), device)


@lru_cache(maxsize=2)
def _cached_network(path: Path, stamp: tuple[int, ...], device: str) -> tuple[LineNet, dict]:
    state, info = load_weights(path, KIND)
    if "components" not in info["architecture"]:
        raise ValueError(f"{path.name} is of a 3D U-Net, which cannot be run: leave weights out.")
    if "regions" not in info["architecture"]:
        state = complete_weights(state, info["architecture"]["widths"])
    network = trained_network(state, info["architecture"], path.stem)
    return network.eval().requires_grad_(False).to(device), info


def find_cores(
    views: Views | Segments,
    network: LineNet,
    optics: Optics,
    binning: int,
    show_progressbar: bool,
    survey: Survey | None = None,
) -> CoreVolume:
    """Return the probability of a core in every voxel."""
    if isinstance(views, Views) and network.reads_segments:
        raise ValueError(
            "These weights read the images of segments, and not a whole light field. Leave weights "
            "out, or give them to virtual_stereo(segments=...).detect_dislocations()."
        )
    return volume.find_cores(views, network, optics, binning, show_progressbar, survey)


def stored_cores(stored: dict[str, Any]) -> CoreVolume:
    """Return the volume whose `CoreVolume.stored` a map has kept, with its `format`."""
    if (written := stored.pop("format", 1)) > CORES_FORMAT:
        raise ValueError(
            f"This map has a volume of format {written}, and this version reads up to "
            f"{CORES_FORMAT}: update hyperspy_stereo."
        )
    # A file returns numbers as NumPy's scalars, which would change the precision of arrays.
    arrays = {name: np.asarray(value) for name, value in stored.items()}
    values: dict[str, Any] = {
        name: array if array.ndim else array.item() for name, array in arrays.items()
    }
    return CoreVolume(**complete_volume(values))


def remembered(
    scan: object, inputs: Sequence[object], find: Callable[[], CoreVolume]
) -> CoreVolume:
    """Return what `find` does, unless the last volume of this scan had the very same `inputs`."""
    digest, last = digest_of(inputs), _last_volumes.get(id(scan))
    if last is not None and last[0] == digest:
        return last[1]
    cores = find()
    if last is None:
        weakref.finalize(scan, _last_volumes.pop, id(scan), None)
    _last_volumes[id(scan)] = digest, cores
    return cores


def last_survey(scan: object) -> Survey | None:
    """Return the survey of the volume that is `remembered` for a scan, if there is one."""
    last = _last_volumes.get(id(scan))
    return None if last is None else last[1].survey
