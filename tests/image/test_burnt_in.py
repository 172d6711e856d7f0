"""Data strips, scale bars and text are distinguished from the specimen, and painted over."""

from io import BytesIO

import numpy as np
import pytest
from PIL import Image, ImageDraw, ImageFont
from scipy.ndimage import gaussian_filter

from hyperspy_stereo.image.burnt_in import (
    burnt_in,
    data_strips,
    painted_over,
    picture_rows,
    without_text,
)


def pair(bar: bool):
    """Two 8-bit views with a saturated line that moves, and perhaps a data bar with text."""
    views = np.random.default_rng(0).normal(120, 12, (2, 160, 200)).clip(1, 254)
    for view, shift in zip(views, (0, 7), strict=True):
        view[20:120, 60 + shift : 64 + shift] = 0
        if bar:
            view[140:] = 0
            view[146:154, 10:90:4] = 255
            view[146:154, 100 + shift] = 255  # a digit that differs
    return views


def written(picture, text, ink, at=(8, 8), size=14):
    """The picture with text, or with a scale bar where the text is empty."""
    page = Image.fromarray(picture.astype(np.uint8))
    if text:
        ImageDraw.Draw(page).text(at, text, font=ImageFont.load_default(size), fill=ink)
    else:
        ImageDraw.Draw(page).rectangle((*at, at[0] + 60, at[1] + 3), fill=ink)
    return np.asarray(page)


def compressed(picture, quality=75):
    file = BytesIO()
    Image.fromarray(picture).save(file, "JPEG", quality=quality)
    return np.asarray(Image.open(file))


def test_a_data_bar_is_found_and_lines_are_not():
    found = burnt_in(*pair(bar=True))
    assert found[142:].mean() > 0.95
    assert not found[:130].any()


STRIPS = {  # rows, background, ink, text, its size
    "white": (30, 255, 0, "HAADF 200 kV x120k", 14),
    "black": (30, 0, 255, "HAADF 200 kV x120k", 14),
    "grey, as bright as the picture": (30, 120, 255, "50 nm  HV 200 kV", 14),
    "low, with small text": (14, 255, 0, "12/04/2021 10:21 200 kV 50 nm", 9),
    "high": (70, 230, 40, "50 nm", 30),
    "a scale bar only": (30, 255, 0, "", 0),
}


@pytest.mark.parametrize("case", STRIPS)
@pytest.mark.parametrize("above", [False, True], ids=["below", "above"])
@pytest.mark.parametrize("made", ["8 bit", "float", "JPEG"])
def test_data_strips_are_found_to_the_row(case, above, made):
    height, background, ink, text, size = STRIPS[case]
    picture = np.random.default_rng(0).normal(120, 12, (203, 240)).clip(0, 255)
    strip = written(np.full((height, 240), background), text, ink, (8, (height - size) // 3), size)
    page = np.concatenate([strip, picture] if above else [picture, strip]).astype(np.uint8)
    if made == "JPEG":
        page = compressed(page)
    found = data_strips(page / 1e6 - 3 if made == "float" else page)
    right = np.zeros(len(page), bool)
    right[slice(height) if above else slice(203, None)] = True
    assert np.count_nonzero(found != right) <= (2 if made == "JPEG" else 0)


def test_a_black_or_white_border_is_not_a_strip():
    picture = np.random.default_rng(0).normal(120, 12, (200, 240)).clip(0, 255).round()
    y, x = np.mgrid[:200, :240]
    vacuum = np.where(y > 160, 0, picture)
    edge = np.where(y > 160 + 0.05 * x + 2 * np.sin(x / 9), 0, picture)
    dots = np.hypot((x % 24) - 12, y - 180) < 5
    for view in (vacuum, edge, np.where(dots, 255, vacuum), np.where(dots, 255, picture)):
        assert not data_strips(view).any()
        assert not burnt_in(view, np.roll(view, 1, axis=1), saturated=False).any()


@pytest.mark.parametrize("quality", [None, 75])
@pytest.mark.parametrize(
    "texts", [("", ""), ("50 nm", "50 nm"), ("-4.0 deg", "4.0 deg"), ("12:47:08 a", "12:51:30 b")]
)
def test_bars_and_text_are_found_though_the_text_differs(texts, quality):
    views = np.random.default_rng(0).normal(120, 12, (2, 200, 240)).clip(0, 255).round()
    pages = [written(view, text, 255, (20, 150)) for view, text in zip(views, texts, strict=True)]
    drawn = np.any([page - view > 60 for page, view in zip(pages, views, strict=True)], axis=0)
    found = burnt_in(*(pages if quality is None else map(compressed, pages)), saturated=False)
    assert found[drawn].mean() > 0.95
    assert not found[:130].any() and found.mean() < 0.08


def test_a_box_with_text_is_found_as_a_whole():
    views = np.random.default_rng(0).normal(120, 12, (2, 200, 240)).clip(0, 255).round()
    views[:, 150:180, 20:110] = 255
    found = burnt_in(*(written(view, "a) 50 nm", 0, (28, 156)) for view in views), saturated=False)
    assert found[150:180, 20:110].all() and found.mean() < 0.1


def test_short_lines_side_by_side_are_not_text():
    """As in a pile-up, whose lines end at both surfaces, and so in the same rows."""
    views = np.random.default_rng(0).normal(150, 4, (2, 200, 240))
    for view, shift in zip(views, (0, 1), strict=True):
        for start in range(40, 200, 14):
            for row in range(90, 106):
                view[row, start + shift + row // 4 : start + shift + row // 4 + 3] = 30
    assert not burnt_in(*views.round(), saturated=False).any()


def test_a_drawing_in_black_and_white_is_not_a_data_bar():
    drawing = np.random.default_rng(1).random((80, 80)) > 0.5
    assert not burnt_in(drawing, drawing).any()


def test_drawings_are_painted_over_with_background_and_noise():
    view = pair(bar=True)[0]
    drawn = np.zeros(view.shape, bool)
    drawn[136:] = True
    rest = painted_over(view, drawn)
    np.testing.assert_allclose(rest[:136], view[:136], rtol=1e-6)
    assert abs(rest[136:].mean() - 120) < 10 and 8 < rest[136:].std() < 20


def test_registration_sees_no_strip():
    views = pair(bar=True)
    assert without_text(pair(bar=False)).shape == (2, 160, 200)
    np.testing.assert_array_equal(without_text(views), views[:, :140].astype(np.float32))
    above = without_text(views[:, ::-1])  # rows stay where they are
    assert above.shape == views.shape and above[:, :20].min() > 0


@pytest.mark.parametrize("noise", [4, 12])
def test_text_with_smooth_letters_is_found_and_a_line_in_place_is_not(noise):
    rng = np.random.default_rng(0)
    letters = np.zeros((160, 200))
    letters[10:20, 10:120:8] = letters[10:20, 12:120:8] = letters[10:20:9, 11:120:8] = 1
    letters = gaussian_filter(letters, 0.4)  # no pixel is quite white
    views = rng.normal(120, noise, (2, 160, 200))
    views[:, 40:150, 98:102] -= 8 * noise  # at the depth of no disparity
    found = burnt_in(*(views * (1 - letters) + 250 * letters).round())
    assert found[12:18, 12:118].all()
    assert not found[40:].any()


@pytest.mark.parametrize("name", ["real_pair_annotated", "real_pair_tilted"])
def test_real_pairs_have_no_drawings(shared_data, name):
    from skimage.io import imread

    views = [imread(shared_data / name / f"{side}.png") for side in ("left", "right")]
    found = burnt_in(*views, saturated=False)
    assert not found.any() and picture_rows(found) == slice(0, len(views[0]))
