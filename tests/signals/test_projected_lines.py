"""The result of one image: its units, its figure, its table, its files, and means of several."""

from dataclasses import replace

import hyperspy.api as hs
import numpy as np
import pandas as pd
import pytest
from scipy import ndimage

import hyperspy_stereo
from hyperspy_stereo import CalibrationWarning, DislocationMap, Micrograph, StereoPair
from hyperspy_stereo.lines.projected.picture import Picture
from hyperspy_stereo.signals.results.projected import ProjectedLines
from tests.widgets.marked_image import ON_FALSE, PIXEL_NM, distances, draw_image, draw_map

MASK = distances()[0] < 1.6


@pytest.fixture(scope="module")
def corrected():
    editor = draw_map().edit(thickness=100, thickness_error=10)
    return editor.delete(ON_FALSE).exclude((0, 0), (90, 0), (0, 90)).lines


def test_the_table_has_the_counted_and_the_removed_lines(corrected):
    table = corrected.table()
    assert table.length[table.counted].sum() == pytest.approx(corrected.total_length)
    assert table.cause[~table.counted].tolist() == ["deleted"]


def test_the_figure_has_vector_lines_a_legend_and_a_scale_bar(corrected):
    ax = corrected.plot(figsize=(4, 3))
    assert ax.figure.get_size_inches().tolist() == [4, 3]
    assert [line.get_gid() for line in ax.lines] == ["counted", "removed"]
    labels = [text.get_text() for text in ax.get_legend().get_texts()]
    assert labels == ["counted", "removed", "excluded area"]
    assert ax.artists[0].txt_label.get_text() == "100 nm"
    assert [line.get_gid() for line in draw_map().plot_overlay(figsize=(4, 3)).lines] == ["counted"]


def test_a_pdf_has_all_pixels_and_truetype_fonts(corrected, tmp_path):
    ax = corrected.plot(figsize=(1.5, 1.5), removed=False)
    assert [line.get_gid() for line in ax.lines] == ["counted"]
    ax.figure.savefig(tmp_path / "lines.pdf")
    content = (tmp_path / "lines.pdf").read_bytes()
    assert b"/Type3" not in content and b"/FontFile2" in content
    assert f"/Width {draw_image().data.shape[1]}".encode() in content


def test_the_pdf_of_a_large_frame_has_all_its_pixels(tmp_path):
    image = np.random.default_rng(0).normal(100, 3, (64, 3000))
    picture = Picture.of_image(image, np.ones(image.shape, bool), 1.0)
    saved = ProjectedLines([], image.size, np.nan, np.nan, "nm", picture=picture)
    loaded = hyperspy_stereo.load(saved.save(tmp_path / "lines.npz"))
    loaded.plot().figure.savefig(tmp_path / "lines.pdf")
    assert picture.binning == 3 and b"/Width 3000" in (tmp_path / "lines.pdf").read_bytes()


def test_editors_are_pooled_with_their_corrections():
    editors = [draw_map(seed=seed).edit(thickness=100) for seed in (0, 1)]
    editors[0].delete(ON_FALSE)
    densities = [editor.lines.density for editor in editors]
    assert ProjectedLines.pool(editors).density[:2].tolist() == densities


def test_a_saved_result_is_whole(corrected, tmp_path):
    loaded = hyperspy_stereo.load(corrected.save(tmp_path / "lines.npz"))
    assert (loaded.density, loaded.density_error) == (corrected.density, corrected.density_error)
    assert (loaded.methods, loaded.is_checked) == (corrected.methods, True)
    np.testing.assert_array_equal(loaded.picture.is_valid, corrected.picture.is_valid)
    pd.testing.assert_frame_equal(loaded.table(), corrected.table())
    bare = ProjectedLines([], 4.0, np.nan, np.nan, "px")
    assert ProjectedLines.load(bare.save(tmp_path / "lines.npz")).lines == []


def test_a_table_is_saved_and_no_other_file_is_replaced(corrected, tmp_path):
    path = corrected.save(corrected.save(tmp_path / "lines.csv"))
    table = pd.read_csv(path)
    assert len(table) == len(corrected.table())
    assert table.density.tolist() == pytest.approx([corrected.density] * len(table))
    with pytest.raises(ValueError, match=r"\.npz"):
        hyperspy_stereo.load(path)
    path.write_text("notes\n")
    with pytest.raises(ValueError, match="is not replaced"):
        corrected.save(path)


def test_the_report_and_the_methods_say_who_has_checked(corrected, tmp_path):
    page = corrected.report(corrected.report(tmp_path / "report.html")).read_text("utf-8")
    assert "editor.delete((180, 80))" in page
    assert "checked by eye, with 2 corrections" in corrected.methods
    assert "t = 100 ± 10 nm" in corrected.methods
    unchecked = draw_map().measure()
    assert "not checked by eye" in unchecked.methods
    assert "not checked by eye" in unchecked._repr_html_()


def test_the_error_of_a_mean_includes_the_scatter(corrected):
    exact = replace(corrected, thickness_error=0.0, length_error=0.0, picture=None)
    alike = ProjectedLines.pool([replace(exact) for _ in range(4)]).loc["mean"]
    assert alike.density_error == pytest.approx(exact.density_error / 2)
    table = ProjectedLines.pool([exact, replace(exact, lines=[], hidden_length=0.0)])
    assert table.density["mean"] == pytest.approx(exact.density / 2)
    assert table.density_error["mean"] == pytest.approx(table.density[:2].sem())
    common = ProjectedLines.pool([replace(exact, thickness_error=10) for _ in range(400)])
    assert common.density_error["mean"] / common.density["mean"] == pytest.approx(0.1, rel=0.05)
    with pytest.raises(ValueError, match="Result 1 has no density"):
        ProjectedLines.pool([exact, draw_map().measure()])


@pytest.mark.filterwarnings("error::hyperspy_stereo.CalibrationWarning")
def test_the_pixel_size_is_taken_wherever_it_is_tried():
    array = draw_image().data[:96, :120]
    expected = Micrograph(array, pixel_size=PIXEL_NM).detect_dislocations().measure(100).density
    in_pixels = Micrograph(array).detect_dislocations()
    results = [
        Micrograph(array).detect_dislocations(pixel_size=PIXEL_NM).isig[:, :].measure(100),
        in_pixels.measure(100, pixel_size=PIXEL_NM),
        in_pixels.measure(0.1, pixel_size=PIXEL_NM / 1000, units="µm"),
        in_pixels.edit(thickness=100, pixel_size=PIXEL_NM).lines,
    ]
    assert [each.density for each in results] == pytest.approx([expected] * 4)
    with pytest.warns(CalibrationWarning, match="no pixel size.*pixel_size="):
        assert "no pixel size" in in_pixels.measure(100)._repr_html_()
    with pytest.raises(ValueError, match="no size of a pixel"):
        in_pixels.measure(100, pixel_size=-1)


@pytest.mark.parametrize("width", [1, 3, 11])
def test_a_mask_from_fiji_is_measured_like_our_own(width):
    centres = distances()[0] < 0.6
    mask = 255 * (ndimage.distance_transform_edt(~centres) <= width / 2).astype(np.uint8)
    measured = DislocationMap.from_masks(hs.signals.Signal2D(mask), draw_image()).measure(100)
    expected = DislocationMap.from_masks(MASK, draw_image()).measure(100)
    assert measured.total_length == pytest.approx(expected.total_length, rel=0.05)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_pair_of_one_image_has_the_density_of_that_image():
    pair = StereoPair.from_images(draw_image(), draw_image(), 8)
    maps = DislocationMap.from_masks([MASK, MASK], pair)
    lines = maps.reconstruct(min_confidence=0, foil_thickness=100)
    assert lines.density == pytest.approx(maps.measure(100).density, rel=0.05)
