"""Tilted images: how alignment treats the tilts, and series of three or more."""

import numpy as np
import pytest
from PIL import Image, ImageDraw, ImageFont
from scipy.ndimage import affine_transform, gaussian_filter

from hyperspy_stereo import DislocationMap, StereoPair
from hyperspy_stereo.geometry import project

SCENE = gaussian_filter(np.random.default_rng(0).normal(size=(300, 300)), 3)


def pair(*tilts):
    images = [SCENE[10:106, 10:106], SCENE[12:108, 14:110]]
    return StereoPair(np.stack(images)).set_incidence(tilts, "tilt")


@pytest.mark.parametrize(
    ("tilts", "axis"),
    [([(70, 0), (-70, 0)], 180), ([(-70, 0), (70, 0)], 0), ([(140, 0), (0, 0)], 0)],
    ids=["left first", "right first", "one view level"],
)
def test_alignment_keeps_the_directions_of_the_views(tilts, axis):
    aligned = pair(*tilts).align(tilt_axis=axis)
    np.testing.assert_allclose(aligned.incidence, tilts)
    assert aligned.view_transform[0, 0] == pytest.approx(1, abs=0.01)  # not upside down


def test_a_horizontal_tilt_axis_follows_from_the_incidences():
    aligned = pair((0, -70), (0, 70)).align()
    assert aligned.metadata.Stereo.Alignment.tilt_axis == 90
    # +y of the images became +x
    np.testing.assert_allclose(aligned.incidence, [(-70, 0), (70, 0)], atol=1e-9)
    np.testing.assert_allclose(aligned.view_transform[:, 0], (0, 1), atol=0.01)


@pytest.mark.slow
def test_text_does_not_move_with_registered_images():
    images = []
    for scene in (SCENE[10:170, 10:170], SCENE[12:172, 24:184]):
        view = Image.fromarray((120 + 300 * scene).clip(0, 200).astype(np.uint8))
        ImageDraw.Draw(view).text((10, 130), "200 kV  DF4", 255, ImageFont.load_default(18))
        images.append(np.asarray(view))
    assert StereoPair.from_images(*images, 8).align(tilt_axis=0).data.max() < 210


def series(tilts, size=384, moved=0):
    """Masks of five upright lines at depth 0; the second view may be `moved` to the right."""
    theta = [(1000 * np.deg2rad(tilt), 0) for tilt in tilts]
    places = np.linspace(40, size - 41, 5)
    masks = np.zeros((len(tilts), min(size, 160), size))
    for number, each in enumerate(theta):
        points = np.column_stack([places, 0 * places, 0 * places])
        x = np.rint(project(points, each, "tilt", ((size - 1) / 2, 0))[:, 0]).astype(int)
        for width in (-1, 0, 1):
            masks[number, 20:-20, x + width + moved * (number == 1)] = 1
    return DislocationMap(masks).set_incidence(theta, "tilt"), places


@pytest.fixture(scope="module")
def wide_series():
    maps, places = series((16, 0, -16))
    return maps, places, maps.reconstruct(show_progressbar=False)


def test_foreshortening_of_a_series_is_not_taken_for_depth(wide_series):
    _, places, network = wide_series
    lines = network.lines
    assert [line[:, 0].mean() for line in lines] == pytest.approx(places, abs=1)
    assert [line[:, 2].mean() for line in lines] == pytest.approx(np.zeros(5), abs=1.5)


def test_lines_of_a_series_are_drawn_where_its_views_show_them(wide_series):
    maps, _, network = wide_series
    for view, mask in enumerate(maps.mask()):
        drawn = np.isfinite(network.disparity_map(view))
        assert (drawn & mask).sum() > 0.9 * drawn.sum() > 0.8 * mask.sum()


@pytest.mark.slow
def test_a_series_with_a_misplaced_image_is_noticed():
    maps, _ = series((8, 0, -8), size=192, moved=5)
    with pytest.warns(UserWarning, match=r"view 1: \+[45].*align\(\)"):
        maps.reconstruct(show_progressbar=False)


def test_a_series_of_small_images_is_reconstructed():
    maps, _ = series((4, 0, -4), size=64)
    network = maps.reconstruct(min_confidence=0, show_progressbar=False)
    assert network.n_lines > 0


@pytest.mark.slow
def test_a_series_is_put_on_one_grid():
    corners = [(10, 10), (10, 4), (4, 30)]  # row, column
    images = [SCENE[r : r + 128, c : c + 128] for r, c in corners]
    views = StereoPair(np.stack(images)).set_incidence([(40, 0), (0, 0), (-40, 0)], "tilt")
    aligned = views.align(tilt_axis=0)
    np.testing.assert_allclose(aligned.data[1], aligned.data[0], atol=0.02)
    np.testing.assert_allclose(aligned.data[1], aligned.data[2], atol=0.02)
    np.testing.assert_array_equal(aligned.incidence, views.incidence)


TILTS = (12, 6, 0, -6, -12)


def inclined_lines(places, tilts=TILTS):
    """Views of curved lines through a foil, each moved by (x, y) px and rotated by degrees."""
    rng, size = np.random.default_rng(4), 192
    theta = [(1000 * np.deg2rad(tilt), 0) for tilt in tilts]
    middle, along = (size - 1) / 2, np.linspace(-1, 1, 400)[:, None]
    views = np.zeros((len(tilts), size, size))
    for _ in range(12):
        start, way = rng.uniform(30, size - 30, 2), rng.normal(size=2)
        bend = rng.uniform(-12, 12) * along**2 * (-way[1], way[0]) / np.hypot(*way)
        depth = rng.uniform(-25, 25) + rng.uniform(-15, 15) * along
        line = np.hstack([start + 45 * along * way / np.hypot(*way) + bend, depth])
        for view, each in zip(views, theta, strict=True):
            x, y = np.rint(project(line, each, "tilt", (middle, middle))).astype(int).T
            inside = (x >= 0) & (y >= 0) & (x < size) & (y < size)
            view[y[inside], x[inside]] = 1
    views = 100 - 400 * gaussian_filter(views, (0, 2, 2)) + rng.normal(0, 1, views.shape)
    for view, (x, y, degrees) in zip(views, places, strict=True):
        c, s = np.cos(np.radians(degrees)), np.sin(np.radians(degrees))
        back = np.array([[c, -s], [s, c]])  # rows first
        if x or y or degrees:
            moved = (middle + y, middle + x)
            view[:] = affine_transform(view, back, (middle, middle) - back @ moved, mode="nearest")
    return StereoPair(views).set_incidence(theta, "tilt")


@pytest.mark.slow
def test_a_registered_series_stays_as_it_is():
    views = inclined_lines(np.zeros((3, 3)), TILTS[::2])
    aligned = views.align()
    np.testing.assert_array_equal(aligned.data, np.float32(views.data))
    found = aligned.metadata.Stereo.Alignment
    assert (found.moved, found.residual, found.tilt_axis) == (False, 0, 0)


@pytest.mark.long
def test_views_of_a_series_are_brought_back_into_register():
    places = np.array([(3, -2, 0.4), (-4, 1, -0.5), (0, 0, 0), (2, 5, 0.3), (-6, -3, -0.2)])
    found = inclined_lines(places).align(tilt_axis=0).metadata.Stereo.Alignment
    assert found.moved
    middle, slope = np.full(2, 95.5), np.tan(np.deg2rad(TILTS))
    there = np.array(
        [
            m[:, :2] @ (middle + p[:2]) + m[:, 2]
            for m, p in zip(found.to_aligned, places, strict=True)
        ]
    )
    across = there[:, 1] - there[:, 1].mean()
    # along the parallax up to a depth of everything
    along = there[:, 0] - np.polyval(np.polyfit(slope, there[:, 0], 1), slope)
    assert np.abs(along).max() < 0.3
    assert np.abs(across).max() < 0.6
    rotation = np.degrees(np.arctan2(found.to_aligned[:, 1, 0], found.to_aligned[:, 0, 0]))
    assert np.abs(rotation + places[:, 2] - (rotation + places[:, 2]).mean()).max() < 0.4
    assert 0 < found.residual_along < found.residual < 2
