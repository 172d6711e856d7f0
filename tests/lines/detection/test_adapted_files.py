"""Adapted weights of the formats 2 to 4 give the lines that they gave in 0.12."""

import numpy as np
import pytest
import torch

from hyperspy_stereo import Micrograph
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.neural.context_unet import ContextUNet
from hyperspy_stereo.neural.unet import ResidualUNet
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.training.detector.adapting import adapt
from hyperspy_stereo.weights import load_weights, save_weights

WITH_CONTEXT = {"widths": [4, 4, 4, 4], "outputs": 7, "n_features": 384, "context_width": 4}


def draw_lines():
    image = np.random.default_rng(0).normal(100, 5, (128, 128))
    for column, depth in ((20, 30), (60, 12), (100, 6)):
        image[10:-10, column : column + 3] -= depth
    return image


def detect(weights):
    return Micrograph(draw_lines()).detect_dislocations(weights=weights, scales=1, polarity="dark")


def draw_state(network, seed):
    """Random tensors, whose answer depends on every layer."""
    rng = np.random.default_rng(seed)
    state = network.state_dict()
    for name, tensor in state.items():
        if tensor.ndim > 1:
            state[name] = torch.tensor(rng.normal(0, tensor[0].numel() ** -0.5, tensor.shape))
        elif name.endswith("bias"):
            state[name] = torch.zeros_like(tensor)
    return {name: tensor.float() for name, tensor in state.items()}


def write_as_released(path, tiny_detector, version, appearance=(0.0,) * 232, **changes):
    """Write adapted weights in one of the earlier formats."""
    state, info = load_weights(tiny_detector, "detector")
    copy = state | {"head.0.bias": state["head.0.bias"] + 2}
    if version > 2:
        state = draw_state(ContextUNet(**WITH_CONTEXT), 0)
        copy = draw_state(ResidualUNet() if version == 3 else ContextUNet(**WITH_CONTEXT), 1)
        info |= {"architecture": WITH_CONTEXT, "encoder": "facebook/dinov2-small"}
    entry = {
        "fraction": 0.75,
        "calibration": {"raw": [0, 0.4, 1], "right": [0, 0.5, 1]},
        "appearances": [list(map(float, appearance))],
    }
    state = state | {f"adapted.{name}": tensor for name, tensor in copy.items()}
    return save_weights(path, state, info | {"name": path.stem, "adapted": entry | changes})


def test_a_damaged_entry_is_refused(tmp_path, tiny_detector):
    weights = write_as_released(tmp_path / "cut.safetensors", tiny_detector, 2, fraction=None)
    with pytest.raises(ValueError, match="lacks a valid entry 'adapted'"):
        load_detector(weights)


def test_a_plain_unet_gives_a_similar_image_the_lines_that_it_got(tmp_path, tiny_detector):
    appearance = load_detector(tiny_detector).network.appearance(draw_lines())
    weights = write_as_released(tmp_path / "mine.safetensors", tiny_detector, 2, appearance)
    assert load_weights(weights, "detector")[1]["format"] == 2
    own, start = detect(weights), detect(tiny_detector)
    assert own.data.sum() == pytest.approx(3282, rel=0.01)
    assert start.data.sum() != pytest.approx(3282, rel=0.05)
    assert list(own.metadata.Stereo.Detection.likeness) == [1.0]
    assert "likeness" not in start.metadata.Stereo.Detection


@pytest.mark.slow
@pytest.mark.parametrize(
    ("version", "in_release"), [(3, (0.5867, 0.02208)), (4, (0.2574, 0.08898))]
)
def test_weights_that_ask_dinov2_give_their_map(tmp_path, tiny_detector, version, in_release):
    weights = write_as_released(tmp_path / "mine.safetensors", tiny_detector, version)
    assert load_weights(weights, "detector")[1]["format"] == version
    with pytest.warns(ImageQualityWarning) as caught:
        line = detect(weights).data
    assert any("repeat adapt()" in str(each.message) for each in caught)
    assert (line.mean(), line.std()) == pytest.approx(in_release, rel=0.01)


def test_earlier_weights_are_not_adapted_further(tmp_path, tiny_detector):
    with pytest.raises(ValueError, match="Start from the default weights"):
        adapt(["labels.json"], tmp_path / "more.safetensors", tiny_detector)
