"""Brings the volumes and the weights that earlier releases have saved into today's form."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import numpy as np
from torch import Tensor
from torch.nn import functional

from hyperspy_stereo.engines.light_field.line_net import N_DIRECTION, N_PER_SPOT, REGIONS, LineNet
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

# Of the network that made the volumes of format 2, which do not contain their calibration.
CALIBRATION_OF_FORMAT_2 = {
    "sigma_scale": 0.7,
    "recall_fit": [0.14, 0.94],
    "precision_fit": [0.39, 0.66],
    "thickness_factor": 1.03,
    "thickness_error": 0.15,
    "length_error": 0.14,
}
# The first networks were never calibrated: this states no estimate, and hardly a thickness.
CALIBRATION_OF_FORMAT_1 = CALIBRATION_OF_FORMAT_2 | {"recall_fit": [0.75], "thickness_error": 0.5}
FACE_QUANTILES = 0.01, 0.99  # of the depths of the cores, in a volume without faces


def complete_volume(stored: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a `CoreVolume` for those that a map of any format has kept."""
    n_planes, *shape = stored["halves"].shape[1:]
    values = {name: value for name, value in stored.items() if name not in ("levels", "zones")}
    values.setdefault("spots", np.zeros((N_PER_SPOT, *shape), np.float32))
    values.setdefault("regions", np.zeros((len(REGIONS), *shape), np.float32))
    if "faces" in stored:
        text = stored.get("calibration_text") or json.dumps(CALIBRATION_OF_FORMAT_2)
        return values | {"calibration_text": text}

    report_doubt(
        "This map was made by the network of version 0.3 or before, which can take grain "
        "boundaries and dirt for lines. Check the lines, or call detect_dislocations() again.",
        ImageQualityWarning,
    )
    orientation = np.zeros((N_DIRECTION, n_planes, *shape), np.float16)
    if "orientation" in stored:  # it lacks the slope of the lines
        orientation[: len(stored["orientation"])] = stored["orientation"]
    by_depth = stored["probability"].sum(axis=(1, 2), dtype=float) + 1e-9
    bins = np.interp(FACE_QUANTILES, by_depth.cumsum() / by_depth.sum(), np.arange(len(by_depth)))
    bin_depth = stored.get("plane_spacing", 1.0) * n_planes / len(by_depth)
    faces = stored["first_depth"] + bin_depth * (bins + np.array([-0.5, 1.5]))
    return values | {
        "orientation": orientation,
        "faces": np.tile(faces.astype(np.float32)[:, None, None], (1, *shape)),
        "calibration_text": json.dumps(CALIBRATION_OF_FORMAT_1),
    }


def complete_weights(state: Mapping[str, Tensor], widths: list[int]) -> dict[str, Tensor]:
    """Return weights without spots and regions in today's shapes; they give the same lines."""
    untrained = LineNet(widths).state_dict()
    first_layer = state["settings.0.weight"]
    n_new_settings = untrained["settings.0.weight"].shape[1] - first_layer.shape[1]
    heads = {name: untrained[name] for name in untrained if name.startswith(("spot_", "region_"))}
    return {**heads, **state, "settings.0.weight": functional.pad(first_layer, (0, n_new_settings))}
