"""The area of a density is the specimen that could show a line, within any region."""

import hyperspy.api as hs
import numpy as np
import pytest
from skimage.measure import grid_points_in_poly

from benchmarks.detection.areas import measure_changes
from benchmarks.detection.own_foils import add_noise, cover_part, paint_foil
from hyperspy_stereo import DislocationMap, ImageQualityWarning, Micrograph, StereoPair
from hyperspy_stereo.geometry.polygon import fill_polygon
from hyperspy_stereo.lines.detection.area.valid_area import find_excluded_area
from hyperspy_stereo.lines.detection.causes import Cause

SIDE, PIXEL_NM = 128, 2.0
LEFT_HALF = np.tile(np.arange(SIDE) < SIDE // 2, (SIDE, 1))


def two_lines(shift=0, contrast=-35):
    y, x = np.mgrid[:SIDE, :SIDE]
    image = np.random.default_rng(shift + 9).normal(100, 3, x.shape)
    for centre in (30, 95):
        image += contrast * np.exp(-((x - centre - shift - 6 * np.sin(y / 14)) ** 2) / 6)
    return image


def micrograph(image):
    signal = Micrograph(image)
    signal.axes_manager.signal_axes.set(scale=PIXEL_NM, units="nm")
    return signal


@pytest.fixture(scope="module")
def maps():
    return micrograph(two_lines()).detect_dislocations()


def test_a_polygon_is_filled_as_by_scikit_image():
    vertices = np.array([(-3.2, 4.1), (30.4, -2.3), (17.7, 12.6), (44.2, 35.3), (3.1, 26.8)])
    expected = grid_points_in_poly((30, 40), vertices[:, ::-1])
    np.testing.assert_array_equal(fill_polygon(vertices, (30, 40)), expected)


@pytest.mark.parametrize(("is_dark_field", "level"), [(False, 1.5), (False, 0.03), (True, 0.0)])
@pytest.mark.parametrize("sign", [1, -1], ids=["positive", "negative"])
def test_vacuum_and_opaque_parts_are_excluded(is_dark_field, level, sign):
    rng = np.random.default_rng(1)
    foil, _ = paint_foil(1, 256, is_dark_field)
    covered, is_foil = cover_part(foil, level, 3, rng)
    causes = find_excluded_area(sign * add_noise(covered, rng), drawings=False)
    assert np.mean((causes == Cause.BLANK) == ~is_foil) > 0.97
    assert not find_excluded_area(sign * add_noise(foil, rng), drawings=False).any()


def test_an_even_grain_with_a_line_is_no_hole():
    image = np.hstack([two_lines(), two_lines(1) + 60])
    assert not find_excluded_area(image, drawings=False).any()


def test_a_patch_that_was_filled_with_the_median_is_excluded():
    image = two_lines()
    image[40:90, 45:80] = np.median(image)
    causes = find_excluded_area(image, drawings=False)
    assert np.count_nonzero(causes == Cause.NO_DATA) == 50 * 35


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::hyperspy_stereo.ImageQualityWarning")
@pytest.mark.parametrize("is_dark_field", [False, True])
def test_the_density_of_the_remaining_foil_stays(is_dark_field):
    changes = measure_changes(0, is_dark_field)
    for part, change in changes.items():  # a soft edge is counted too far
        assert abs(change) < (0.15 if part.startswith("soft") else 0.1), changes


@pytest.mark.parametrize(
    "roi",
    [
        hs.roi.RectangularROI(-1, -1, 127, 300),
        hs.roi.PolygonROI([(-1, -1), (127, -1), (127, 300), (-1, 300)]),
        LEFT_HALF,
        255 * LEFT_HALF.astype(np.uint8),
        hs.signals.Signal2D(LEFT_HALF),
    ],
    ids=["rectangle", "polygon", "mask", "mask of 255", "signal"],
)
def test_a_region_is_taken_by_the_detection_and_by_the_measurement(maps, roi):
    half = maps.measure().total_length / 2
    detected = micrograph(two_lines()).detect_dislocations(roi=roi)
    assert isinstance(detected.metadata.Stereo.Detection.roi, str)
    for measured in (detected.measure(), maps.measure(roi=roi)):
        assert measured.area == (SIDE * PIXEL_NM) ** 2 / 2
        assert measured.total_length == pytest.approx(half, rel=0.05)


def test_a_map_that_was_cut_by_a_roi_counts_only_what_is_inside(maps):
    triangle = hs.roi.PolygonROI([(10, 10), (240, 10), (10, 240)])
    cut, whole = triangle(maps).measure(100), maps.measure(100, roi=triangle)
    assert cut.area == pytest.approx(230**2 / 2, rel=0.03)
    assert cut.density == pytest.approx(whole.density, rel=0.04)


def test_an_image_is_outside_where_it_is_nan():
    measured = micrograph(np.where(LEFT_HALF, two_lines(), np.nan)).detect_dislocations().measure()
    assert len(measured.lines) == 1
    n_columns = measured.area / PIXEL_NM**2 / SIDE
    assert SIDE / 2 - 6 < n_columns < SIDE / 2  # no line is found in the rim


def test_an_image_of_nan_has_no_density():
    with pytest.warns(ImageQualityWarning, match="no part of it shows the specimen"):
        maps = micrograph(np.full((64, 64), np.nan)).detect_dislocations()
    with pytest.raises(ValueError, match="no valid area"):
        maps.measure(100)


@pytest.mark.parametrize(
    ("roi", "error", "message"),
    [
        (hs.roi.CircleROI(900, 900, 5), ValueError, "contains no pixel.*x runs from 0 to 254 nm"),
        (np.ones((4, 2)), ValueError, r"mask of the shape \(4, 2\).*PolygonROI"),
        (two_lines(), ValueError, "more than two values"),
        (hs.roi.Point2DROI(3, 3), TypeError, "PolygonROI"),
        (hs.roi.PolygonROI(), ValueError, "no extent yet"),
        ("left", TypeError, "roi is a str"),
    ],
)
def test_a_wrong_region_is_refused(maps, roi, error, message):
    with pytest.raises(error, match=message):
        maps.measure(roi=roi)


def test_the_volume_of_a_pair_is_that_of_its_region():
    pair = StereoPair.from_images(two_lines(), two_lines(4), 8)
    lines = pair.detect_dislocations(roi=LEFT_HALF).reconstruct()
    assert (lines.n_lines, lines.foil_fraction) == (1, 0.5)


def test_each_frame_of_a_film_takes_the_region():
    film = Micrograph(np.stack([two_lines(), two_lines(2)])).detect_dislocations(roi=LEFT_HALF)
    assert [len(frame.lines) for frame in film.measure()] == [1, 1]


@pytest.mark.parametrize("is_lazy", [False, True])
def test_the_decisions_follow_their_views_and_are_saved(is_lazy, tmp_path):
    pair = StereoPair.from_images(two_lines(), two_lines(4, contrast=35), 8)
    maps = (pair.as_lazy() if is_lazy else pair).detect_dislocations()
    maps.inav[1].save(tmp_path / "map.hspy")
    loaded = hs.load(tmp_path / "map.hspy")
    decisions = loaded.metadata.Stereo.Detection.Decisions
    assert (list(decisions.has_dark_lines), list(decisions.scale)) == ([0], [1])
    assert "bright (measured)" in loaded._repr_html_()


def test_a_map_of_masks_has_the_area_of_its_images():
    foil, is_line = paint_foil(1, 256)
    covered, is_foil = cover_part(foil, 1.5, 3, np.random.default_rng(1))
    views = StereoPair(add_noise(covered, np.random.default_rng(1))[None])
    measured = DislocationMap.from_masks((is_line & is_foil)[None], views).measure()
    assert measured.area == pytest.approx(is_foil.sum(), rel=0.03)
