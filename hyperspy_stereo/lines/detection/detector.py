"""The networks of some detector weights, ready to read an image."""

from __future__ import annotations

import os
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any

from hyperspy_stereo.lines.detection.adaptation import Adaptation, split_state
from hyperspy_stereo.lines.detection.detector_weights import (
    KIND,
    DetectorWeights,
    check_calibration,
    thresholds,
    weights_name,
)
from hyperspy_stereo.lines.detection.line_network import LineNetwork, Predictor
from hyperspy_stereo.neural.device import checked_device
from hyperspy_stereo.weights.weight_files import (
    NETWORK,
    build_network,
    file_of,
    load_weights,
    stamp_of,
)

Weights = DetectorWeights | str | os.PathLike | None


@dataclass(frozen=True, eq=False)
class Detector:
    """The networks of some weights.

    Attributes
    ----------
    network : Predictor
        The network that finds the lines.
    info : dict
        The JSON of the weights.
    calibration : dict
        Table for the probabilities of lines; it may be empty.
    adapted : Predictor, optional
        The copy that has learned a user's labels.
    """

    network: Predictor
    info: dict[str, Any]
    calibration: dict[str, Any]
    adapted: Predictor | None = None

    @property
    def threshold(self) -> float:
        """Calibrated probability above which a pixel shows a line."""
        return thresholds(self.info)[0]


def load_detector(weights: Weights = None, device: str | None = None) -> Detector:
    """Return the detector of some weights; it is read again only if one of its files changes."""
    path = file_of(weights_name(weights), KIND)
    return _built(path, stamp_of(path), checked_device(device))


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
    if adapted_state:
        Adaptation.from_info(info)  # refuses a damaged entry before any work is done

    def restore(tensors: dict[str, Any], is_copy: bool) -> Predictor:
        if NETWORK not in info:
            from hyperspy_stereo.lines.detection.earlier_networks import restore_earlier

            return restore_earlier(tensors, info, device, is_copy)
        from hyperspy_stereo.neural.line_finder import LineFinder

        # The file has only those tensors of a copy that it has changed.
        return LineNetwork(build_network(LineFinder, start_state | tensors, info), device)

    adapted = restore(adapted_state, is_copy=True) if adapted_state else None
    return Detector(restore(start_state, is_copy=False), info, _read_calibration(info), adapted)


def _read_calibration(info: dict[str, Any]) -> dict[str, Any]:
    """Return the table for lines that the JSON of the weights gives, if any."""
    tables = info.get("calibration") or {}
    if not isinstance(tables, dict) or set(tables) - {"line", "boundary"}:
        raise ValueError(
            f"{info['name']}.json gives the calibration {tables!r}; a mapping with 'line' is "
            "needed, or none at all."
        )
    return check_calibration(tables.get("line"))
