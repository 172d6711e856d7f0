"""Adapted weights of the formats 2 and 3 give the lines that they gave in 0.11."""

import numpy as np
import pytest

from hyperspy_stereo import Micrograph
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.network import normalised
from hyperspy_stereo.weights import load_weights, save_weights


def draw_lines():
    image = np.random.default_rng(0).normal(100, 5, (128, 128))
    for column, depth in ((20, 30), (60, 12), (100, 6)):
        image[10:-10, column : column + 3] -= depth
    return image


def detect(image, weights):
    return Micrograph(image).detect_dislocations(weights=weights, straight_boundaries=False)


def write_as_released(path, start, **changes):
    """Write weights as 0.11 did; their adapted copy is more eager than the shipped U-Net."""
    state, info = load_weights(start, "detector")
    side, _ = load_weights("detector-lines-2", "detector")
    side["head.0.bias"][:4] += 2
    appearance = load_detector("detector-lines-2").network.appearance(normalised(draw_lines()))
    entry = {
        "fraction": 0.75,
        "calibration": {"raw": [0, 0.4, 1], "right": [0, 0.5, 1]},
        "appearances": [appearance.round(3).tolist()],
    }
    state |= {f"adapted.{name}": tensor for name, tensor in side.items()}
    return save_weights(path, state, info | {"name": path.stem, "adapted": entry | changes})


def test_a_damaged_entry_is_refused(tmp_path):
    weights = write_as_released(tmp_path / "cut.safetensors", "detector-lines-2", fraction=None)
    with pytest.raises(ValueError, match="lacks a valid entry 'adapted'"):
        load_detector(weights)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("start", "version", "sum_in_release"),
    [("detector-lines-2", 2, 1096), ("detector-lines-3", 3, 1132)],
)
def test_a_similar_image_gets_the_lines_that_it_got(tmp_path, start, version, sum_in_release):
    weights = write_as_released(tmp_path / "mine.safetensors", start)
    assert load_weights(weights, "detector")[1]["format"] == version
    own, shipped = (detect(draw_lines(), each) for each in (weights, start))
    assert own.data.sum() == pytest.approx(sum_in_release, rel=0.01)
    assert shipped.data.sum() != pytest.approx(sum_in_release, rel=0.05)
    assert list(own.metadata.Stereo.Detection.likeness) == [1.0]
    assert "likeness" not in shipped.metadata.Stereo.Detection
