"""The density of one image: its error, its upper limit, its positions, and pooling."""

from dataclasses import replace

import hyperspy.api as hs
import numpy as np
import pandas as pd
import pytest

from benchmarks.detection import own_foils
from hyperspy_stereo import DislocationMap, Micrograph, load
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.projected.length_errors import COMMON_FRACTION
from hyperspy_stereo.lines.projected.pooling import average_areas, describe_area
from hyperspy_stereo.signals.results.projected import ProjectedLines

SIDE_PX = 256
Y, X = np.mgrid[:SIDE_PX, :SIDE_PX] - SIDE_PX / 2


def draw_lines(n_lines, seed=0):
    """Return the map of straight lines in pixels of 2 nm, and the length of each in nm."""
    rng = np.random.default_rng(seed)
    normals = zip(rng.uniform(0, np.pi, n_lines), rng.uniform(-120, 120, n_lines), strict=True)
    masks = np.zeros((n_lines, SIDE_PX, SIDE_PX), bool)
    for mask, (angle, offset) in zip(masks, normals, strict=True):
        mask[:] = np.abs(X * np.cos(angle) + Y * np.sin(angle) - offset) < 1.5
    image = Micrograph(rng.normal(100 - 40 * masks.any(axis=0), 3), pixel_size="2 nm")
    return DislocationMap.from_masks(masks.any(axis=0), image), 2 * masks.sum(axis=(1, 2)) / 3


@pytest.fixture(scope="module")
def crossing():
    return draw_lines(16)


def test_crossing_lines_are_counted_whole(crossing):
    maps, lengths = crossing
    result = maps.measure("150 nm")
    assert len(result.lines) > 5 * len(lengths)
    of_whole_lines = np.linalg.norm(lengths) / lengths.sum()
    assert result.density_error / result.density == pytest.approx(of_whole_lines, rel=0.25)


def test_crowding_adds_more_to_a_denser_image(crossing):
    few, many = draw_lines(2)[0].measure(), crossing[0].measure()
    assert few.hidden_length / few.total_length < 0.03 < many.hidden_length / many.total_length


def test_a_check_lowers_the_error_of_a_detection(crossing):
    detected = Micrograph(crossing[0].attached("images")[0]).detect_dislocations()
    assert 0 < detected.edit().confirm().lines.length_error < detected.measure().length_error


def test_the_budget_adds_up_is_saved_and_names_the_largest_part(crossing, tmp_path):
    result = crossing[0].measure("150 nm", "75 nm")
    budget = load(result.save(tmp_path / "a.npz")).error_budget()
    assert np.linalg.norm(budget.error) == pytest.approx(result.density_error)
    assert budget.equals(result.error_budget()) and (budget.error > 0).all()
    assert budget.relative["thickness"] == pytest.approx(0.5)
    assert result.error_advice.startswith("Measure the thickness")
    assert "Record more areas" in crossing[0].measure("150 nm")._repr_html_()


def test_only_the_common_part_of_the_detection_stays_in_a_mean(crossing):
    result = replace(crossing[0].measure("150 nm"), picture=None)
    false, missed, hidden = result.error_budget().error[2:]
    common = np.linalg.norm([COMMON_FRACTION * false, COMMON_FRACTION * missed, hidden])
    table = pd.DataFrame([describe_area(result)] * 10_000)
    assert average_areas(table).error == pytest.approx(common, rel=0.01)
    assert average_areas(table[:1]).error == pytest.approx(result.density_error)


def test_an_image_full_of_unsure_lines_has_no_density_until_it_is_checked(crossing):
    maps = crossing[0].deepcopy()
    maps.metadata.Stereo.Detection.method = "unet"
    maps.metadata.Stereo.Detection.boundary = hs.signals.Signal2D(np.full(maps.data.shape, 0.45))
    causes = np.where(np.abs(np.sin(X / 3)) < 0.3, Cause.UNSURE, 0) * ~maps.mask()[0]
    maps.metadata.Stereo.Detection.causes = hs.signals.Signal2D(causes.astype(np.uint8))
    unchecked = maps.measure("150 nm")
    assert np.isnan(unchecked.density) and "check them" in repr(unchecked)
    assert maps.edit(thickness="150 nm").confirm().lines.density > 0


def test_no_lines_give_an_upper_limit():
    first, second = (draw_lines(0, seed)[0].measure("150 nm") for seed in range(2))
    limit = 6 / (first.area * 1e-18)  # three lines, of which each pierces both faces
    assert first.density == 0 and 2 * first.density_error == pytest.approx(limit)
    assert "below" in repr(first)
    assert 2 * first.pool([second]).density_error["mean"] == pytest.approx(limit / 2, rel=0.02)


def test_positions_follow_the_axes_and_are_saved(crossing, tmp_path):
    result = crossing[0].isig[100:, 50:].measure("150 nm")
    assert np.vstack(result.lines).min(axis=0) == pytest.approx((200, 100), abs=4)
    paths = [result.save(tmp_path / name) for name in ("a.npz", "b.npz")]
    for loaded in load(paths):
        assert loaded.density_error == result.density_error
        assert loaded.picture.origin == (200, 100)
    assert pd.read_csv(result.save(tmp_path / "a.csv")).density[0] == pytest.approx(result.density)


def test_pooling_includes_its_own_result_and_no_area_twice(crossing):
    maps = crossing[0]
    a, b, c = (
        maps.measure("150 nm", roi=hs.roi.RectangularROI(left, 0, left + 170, 512))
        for left in (0, 170, 340)
    )
    whole = ProjectedLines.pool([a, b, c])
    assert len(whole) == 4 and whole.equals(a.pool([b, c])) and whole.equals(a.pool([a, b, c]))
    with pytest.warns(UserWarning, match="is left out"):
        assert whole.equals(maps.measure("150 nm").pool([a, b, c]))
    with pytest.raises(ValueError, match="same part of one image"):
        a.pool([c, maps.isig[200:].measure("150 nm")])


def test_a_lazy_image_has_the_doubts_of_one_in_memory():
    image = Micrograph(draw_lines(40)[0].attached("images")[0])
    with pytest.warns(UserWarning):
        results = [each.detect_dislocations().measure() for each in (image, image.as_lazy())]
    at_once, lazily = (result.provenance["Stereo"]["warnings"] for result in results)
    assert at_once and at_once == lazily


def test_a_notebook_that_runs_again_gives_the_same_lines(crossing, tmp_path):
    maps = crossing[0]
    roi = hs.roi.RectangularROI(0, 0, 512, 400)
    junction = max(maps.measure(roi=roi).lines, key=len)[0] / 2
    first, second = (maps.edit(tmp_path / "a.json", roi=roi).delete(junction) for _ in range(2))
    assert first.lines.total_length == second.lines.total_length
    exec(second.code, names := {"maps": maps, "hs": hs})
    assert names["editor"].lines.total_length == first.lines.total_length


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("seed", [6_391_003, 6_391_006])
def test_a_hole_changes_unsure_lines_within_their_error_or_costs_their_density(seed):
    """The lines of these foils are black and white, and so resemble slip traces."""
    foil, _ = own_foils.paint_foil(seed)
    covered, is_foil = own_foils.cover_part(foil, 1.5, 3.0, np.random.default_rng(seed))
    intact, holed = (
        Micrograph(own_foils.add_noise(image, np.random.default_rng(seed)))
        .detect_dislocations()
        .measure(thickness=100, roi=roi)
        for image, roi in ((foil, is_foil), (covered, None))
    )
    if np.isnan(holed.density):
        assert "most lines are unsure" in repr(holed)
    else:
        assert abs(holed.density - intact.density) < 2 * holed.density_error
