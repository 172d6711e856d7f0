"""The networks of some detector weights, ready to read an image."""

from __future__ import annotations

import os
from copy import deepcopy
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.lines.detection.adaptation import Adaptation, split_state
from hyperspy_stereo.lines.detection.context_network import ContextNetwork
from hyperspy_stereo.lines.detection.detector_weights import (
    KIND,
    PLAIN,
    DetectorWeights,
    calibrated,
    check_calibration,
    thresholds,
    weights_name,
)
from hyperspy_stereo.lines.detection.network import Maps, Network, load_shipped, normalised
from hyperspy_stereo.neural.device import checked_device
from hyperspy_stereo.neural.dinov2 import MODEL, load_encoder
from hyperspy_stereo.neural.tiles import in_tiles
from hyperspy_stereo.weights.weight_files import (
    ENCODER,
    file_of,
    has_context,
    load_weights,
    read_info,
    restore,
    stamp_of,
)

if TYPE_CHECKING:
    from hyperspy_stereo.neural.context_unet import ContextUNet
    from hyperspy_stereo.neural.unet import ResidualUNet

Weights = DetectorWeights | str | os.PathLike | None


@dataclass(frozen=True, eq=False)
class Detector:
    """The networks of some weights.

    Attributes
    ----------
    network : Network
        A plain U-Net. Beside a `context`, it only takes the quick samples that choose a scale.
    info : dict
        The JSON of the weights.
    calibrations : (dict, dict)
        Tables for the probabilities of lines and of boundaries.
    context : ContextNetwork, optional
        The network that asks DINOv2, and finds the lines, if the weights have one.
    adapted : Network or ContextNetwork, optional
        The copy that has learned a user's labels.
    """

    network: Network
    info: dict[str, Any]
    calibrations: tuple[dict[str, Any], dict[str, Any]]
    context: ContextNetwork | None = None
    adapted: Network | ContextNetwork | None = None

    @property
    def threshold(self) -> float:
        """Calibrated probability above which a pixel shows a line."""
        return thresholds(self.info)[0]

    @property
    def prefers_dark_lines(self) -> bool:
        """Whether bright lines are inverted for it; a user's own network sees them as they are."""
        is_shipped = self.info["name"] in [each.value for each in DetectorWeights]
        return is_shipped or self.context is not None or self.adapted is not None

    def predict(self, image: np.ndarray) -> Maps:
        """Return the raw probabilities of lines and of boundaries from one pass of the U-Net."""
        line, boundary = in_tiles(self.network, normalised(image), multiple=self.network.multiple)
        return line, boundary

    def calibrate(self, maps: Maps) -> Maps:
        """Return the calibrated probabilities for raw ones."""
        return calibrated(maps[0], self.calibrations[0]), calibrated(maps[1], self.calibrations[1])


def load_detector(weights: Weights = None, device: str | None = None) -> Detector:
    """Return the detector of some weights; it is read again only if one of its files changes."""
    path = file_of(weights_name(weights), KIND)
    return _built(path, stamp_of(path), checked_device(device))


def check_artefacts(artefacts: object, device: str | None = None) -> None:
    """Load DINOv2 from the folder that the argument ``artefacts`` gives, if it gives one."""
    if artefacts is None or (isinstance(artefacts, str) and artefacts in ("dinov2", MODEL)):
        return
    if not (isinstance(artefacts, str | os.PathLike) and _is_folder(artefacts)):
        raise ValueError(
            f'artefacts is {artefacts!r}, which is neither "dinov2" nor a folder that exists. '
            f"Leave it out to download {MODEL}, or give a folder that contains that model."
        )
    load_encoder(checked_device(device), artefacts)


def _is_folder(path: str | os.PathLike) -> bool:
    try:
        return bool(path) and Path(path).expanduser().is_dir()
    except OSError, RuntimeError:  # no valid name of a file, or the home of an unknown user
        return False


def detector_info(weights: Weights = None) -> tuple[Path, dict[str, Any]]:
    """Absolute path of `weights`, as in :func:`unet_probability`, and the content of their JSON.

    Raises
    ------
    ValueError, TypeError
        If the weights cannot be used.
    """
    path = file_of(weights_name(weights), KIND).resolve()
    return path, dict(load_detector(path).info)


@lru_cache(maxsize=4)
def _built(path: Path, stamp: tuple[int, ...], device: str) -> Detector:
    state, info = load_weights(path, KIND)
    start_state, adapted_state = split_state(state)
    start = prepare_network(restore_module(start_state, info), device)
    adapted = None
    if adapted_state:
        Adaptation.from_info(info)  # refuses a damaged entry before any work is done
        adapted = prepare_network(restore_module(adapted_state, info), device)
    if isinstance(start, Network):
        return Detector(start, info, _calibrations(info), adapted=adapted)
    plain = load_shipped(PLAIN.value, KIND, device)
    return Detector(plain, info, _calibrations(info), start, adapted)


def restore_module(state: dict[str, Any], info: dict[str, Any]) -> ResidualUNet | ContextUNet:
    """Return the network of some tensors, which are a part of the weights that `info` describes."""
    from hyperspy_stereo.neural.context_unet import ContextUNet
    from hyperspy_stereo.neural.unet import ResidualUNet

    module: ResidualUNet | ContextUNet
    if ENCODER not in info:
        module = _build(ResidualUNet, info)
        if (module.inputs, module.outputs) != (2, 2):
            raise ValueError(
                f"{info['name']} takes {module.inputs} channels and gives {module.outputs}; a "
                "detector takes the two of normalised() and gives lines and boundaries."
            )
    elif has_context(state):
        module = _build(ContextUNet, info)
    else:  # the adapted copy in format 3
        module = _build(ResidualUNet, read_info(PLAIN.value, KIND))
    restore(module, state, info["name"])
    return module


def prepare_network(module: ResidualUNet | ContextUNet, device: str) -> Network | ContextNetwork:
    """Return a copy of a network that is ready to detect on a device."""
    from hyperspy_stereo.neural.unet import ResidualUNet, folded

    if isinstance(module, ResidualUNet):
        return Network(folded(module), device)
    return ContextNetwork(deepcopy(module), device)


def _build[Module](kind: type[Module], info: dict[str, Any]) -> Module:
    try:
        return kind(**info["architecture"])
    except TypeError as error:
        raise ValueError(
            f"{info['name']}.json gives the architecture {info['architecture']}, which is none of "
            f"{kind.__name__} ({error}): save the weights with network.architecture."
        ) from error


def _calibrations(info: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """The tables for lines and boundaries that the weights' JSON gives, if any."""
    tables = info.get("calibration") or {}
    if not isinstance(tables, dict) or set(tables) - {"line", "boundary"}:
        raise ValueError(
            f"{info['name']}.json gives the calibration {tables!r}; a mapping with 'line' and "
            "'boundary' is needed, or none at all."
        )
    return check_calibration(tables.get("line")), check_calibration(tables.get("boundary"))
