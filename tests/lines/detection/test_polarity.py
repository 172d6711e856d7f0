"""The polarity of an image comes from its lines, and can be stated."""

import numpy as np
import pytest

from benchmarks.detection.own_foils import add_noise, paint_foil
from benchmarks.training.recipe.strained import strained_scene
from hyperspy_stereo import Micrograph, StereoPair
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.passes import Passes
from hyperspy_stereo.lines.detection.polarity import Polarity, combine_polarities


def find_polarity(image):
    return Passes(image, np.ones(image.shape, bool), load_detector().network).find_polarity()


def foil(contrasts, seed=0, side=96):
    """Wavy lines of the given contrasts, side by side; negative ones are dark."""
    y, x = np.mgrid[:side, :side]
    image = np.random.default_rng(seed).normal(100, 3, x.shape)
    for number, contrast in enumerate(contrasts):
        centre = side * (number + 0.5) / len(contrasts) + 5 * np.sin(y / 11 + number)
        image += contrast * np.exp(-((x - centre) ** 2) / 6)
    return image


def test_distinct_images_decide_for_those_that_were_recorded_alike():
    fringes, lines = Polarity(True, 0.4), Polarity(False, -0.8)
    assert not combine_polarities([fringes, fringes, fringes, lines]).is_dark
    assert combine_polarities([fringes, Polarity(False, 0.0)]).balance == 0.4


def test_an_image_and_its_negative_get_opposite_answers():
    image = foil([-30, -30, 25])
    positive, negative = (find_polarity(each) for each in (image, 255 - image))
    assert positive.is_dark
    assert not negative.is_dark
    assert negative.balance == pytest.approx(-positive.balance, abs=0.01)


def test_lines_outweigh_stronger_spots_of_the_other_polarity():
    image = foil([-20, -20])
    y, x = np.mgrid[:96, :96]
    for row in (15, 48, 80):
        image += 120 * np.exp(-((x - 48) ** 2 + (y - row) ** 2) / 10)
    assert find_polarity(image).is_dark


def test_the_polarity_of_each_view_is_recorded():
    maps = StereoPair.from_images(foil([-30]), foil([30], seed=1), 5).detect_dislocations()
    assert list(maps.metadata.Stereo.Detection.found_polarity) == ["dark", "bright"]


def test_a_stated_polarity_is_kept():
    maps = Micrograph(foil([-30, -30, 30])).detect_dislocations(polarity="bright")
    assert maps.metadata.Stereo.Detection.polarity == "bright"
    assert not maps.metadata.Stereo.Detection.Decisions.has_dark_lines[0]


def test_a_clear_negative_overrules_its_mode():
    negative = Micrograph(-add_noise(paint_foil(0, 192)[0], np.random.default_rng(0)))
    negative.metadata.General.title = "BF-TEM 12"
    maps = negative.detect_dislocations()
    assert list(maps.metadata.Stereo.Detection.found_polarity) == ["bright"]


@pytest.mark.long
def test_bright_slip_traces_seldom_outvote_dark_lines_in_silence():
    scenes = [strained_scene(2_580_000 + n, subject="pile-up") for n in range(12)]
    polarities = [find_polarity(scene.clean[0]) for scene in scenes]
    assert sum(not each.is_dark and not each.is_doubtful for each in polarities) <= 2
