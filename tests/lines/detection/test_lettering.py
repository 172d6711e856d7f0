"""What was drawn into an image is no dislocation, and a result says what it has removed."""

import numpy as np
import pytest
from PIL import Image, ImageDraw
from scipy import ndimage

from hyperspy_stereo import Micrograph, load
from hyperspy_stereo.lines.detection.area import lettering
from hyperspy_stereo.lines.detection.area.valid_area import find_drawings
from hyperspy_stereo.lines.detection.causes import REMOVED_AREA, REMOVED_LINE

SIDE = 160


def foil(contrast=-50):
    y, x = np.mgrid[:SIDE, :SIDE]
    line = np.exp(-((x - 125 - 10 * np.sin(y / 17)) ** 2) / 6)
    return 130 + contrast * line + np.random.default_rng(0).normal(0, 5, x.shape)


def drawings():
    """A label, an arrow, a frame, and a scale bar with its length."""
    layer = Image.new("L", (SIDE, SIDE))
    pen = ImageDraw.Draw(layer)
    pen.text((8, 6), "g = 220", 255, font_size=18)
    pen.line((15, 65, 62, 45), 255, 2)
    pen.polygon([(72, 41), (57, 41), (62, 53)], 255)
    pen.rectangle((20, 78, 75, 108), None, 255, 2)
    pen.text((20, 124), "200 nm", 255, font_size=15)
    pen.rectangle((18, 144, 78, 148), 255)
    return np.array(layer) / 255


def lettered(ink):
    return foil() + drawings() * (ink - foil())


@pytest.mark.parametrize("ink", [0, 255])
def test_drawings_of_either_colour_are_masked_and_the_line_is_not(ink):
    is_drawn = find_drawings(lettered(ink))
    assert is_drawn[drawings() > 0.5].mean() > 0.95
    assert not is_drawn[:, 105:].any()
    np.testing.assert_array_equal(find_drawings(255 - lettered(ink)), is_drawn)


@pytest.mark.parametrize("contrast", [-120, -20, 120])
def test_a_plain_foil_has_no_drawings(contrast):
    assert not find_drawings(foil(contrast)).any()


@pytest.mark.parametrize("smoothness", [6, 16])
def test_lines_without_any_noise_are_no_drawings(smoothness):
    field = ndimage.gaussian_filter(np.random.default_rng(0).normal(size=(96, 96)), smoothness)
    distance = np.abs(field - np.median(field)) / np.hypot(*np.gradient(field))
    assert not find_drawings(1 - 0.4 * np.exp(-(distance**2))).any()


@pytest.mark.parametrize(("label_probability", "is_masked"), [(0.0, False), (0.99, True)])
def test_a_likely_drawing_counts_only_beside_a_certain_one(label_probability, is_masked):
    probability = np.zeros((40, 40))
    probability[5:15, 5:15] = 0.85
    probability[25:35, 25:35] = label_probability
    is_drawn = lettering._keep_sure_drawings(probability, probability > 0)
    assert is_drawn[10, 10] == is_masked


@pytest.mark.slow
@pytest.mark.parametrize("is_lazy", [False, True])
def test_drawings_add_neither_length_nor_area(is_lazy):
    image = Micrograph(lettered(0))
    maps = (image.as_lazy() if is_lazy else image).detect_dislocations()
    assert not maps.mask()[0, :, :105].any()
    lines = maps.measure()
    assert SIDE < lines.total_length < 1.2 * SIDE
    assert lines.area == np.sum(maps.attached("removed") != REMOVED_AREA) < 0.9 * SIDE**2


@pytest.mark.slow
def test_removed_lines_are_measured_shown_and_saved(tmp_path):
    y, x = np.mgrid[:SIDE, :SIDE]
    beyond = y - 0.2 * x - 60
    boundary = np.exp(-(beyond**2) / 3) + 0.4 * (beyond > 0)  # with a darker grain
    image = ndimage.gaussian_filter(foil(), 0.5) - 25 * boundary
    maps = Micrograph(image).detect_dislocations()
    lines = maps.measure()
    assert lines.removed_length > 0.5 * SIDE
    assert "removed as artefacts" in repr(lines)
    assert not (maps.mask() & (maps.attached("removed") == REMOVED_LINE)).any()
    assert "removed" in [line.get_gid() for line in maps.plot_overlay().lines]

    maps.isig[:100].save(tmp_path / "maps.hspy")
    saved = load(tmp_path / "maps.hspy").attached("removed")
    np.testing.assert_array_equal(saved, maps.attached("removed")[..., :100])
