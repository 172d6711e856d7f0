"""The lines of one image in ImageJ, in a workbook, and as markers."""

import numpy as np
import pandas as pd
import pytest
import tifffile
from roifile import ROI_OPTIONS, ROI_SUBTYPE, ROI_TYPE, ImagejRoi, roiread, roiwrite

from hyperspy_stereo import DislocationMap, Micrograph, load

HOLE = (60, 40), (90, 40), (90, 70), (60, 70)


@pytest.fixture(scope="module")
def lines():
    """Two lines beside a hole, in an image whose axes have an offset."""
    mask = np.zeros((100, 120))
    mask[10:90, 20:23] = mask[20:23, 40:110] = 1
    image = Micrograph(np.random.default_rng(0).normal(100, 3, mask.shape), pixel_size="2 nm")
    image.axes_manager.signal_axes.set(offset=(500, 300))
    return DislocationMap.from_masks(mask, image).edit(thickness=100).exclude(*HOLE).lines


def test_rois_are_named_polylines_in_pixels_of_a_calibrated_image(lines, tmp_path):
    for path in (lines.save(tmp_path / "RoiSet.zip"), lines.save(tmp_path / "lines.tif")):
        *polylines, area = roiread(path)
        assert [roi.name for roi in (*polylines, area)] == ["line 0", "line 1", "valid area"]
        assert {roi.roitype for roi in polylines} == {ROI_TYPE.POLYLINE}
        steps = np.vstack([np.diff(roi.coordinates(), axis=0) for roi in polylines])
        assert 2 * np.hypot(*steps.T).sum() == pytest.approx(lines.total_length, rel=1e-4)
        assert len(area.coordinates(multi=True)) == 2
        assert lines.with_rois(path) is lines
    with tifffile.TiffFile(path) as file:
        assert file.imagej_metadata["unit"] == "nm" and file.pages[0].resolution == (0.5, 0.5)


def test_a_line_that_was_drawn_in_imagej_counts_within_the_valid_area(lines, tmp_path):
    drawn = ImagejRoi.frompoints([(50, 55), (100, 55)])
    drawn.roitype = ROI_TYPE.POLYLINE
    roiwrite(path := lines.save(tmp_path / "RoiSet.zip"), drawn)
    back = lines.with_rois(path)
    assert back.total_length - lines.total_length == pytest.approx(2 * 20, abs=4)
    assert back.area == lines.area and back.density > lines.density
    roiwrite(path, ImagejRoi.frompoints(HOLE, name="loop"))
    with pytest.raises(ValueError, match=r"'loop' .* is no line"):
        lines.with_rois(path)


def measure_other(seed=1, **options):
    mask = np.pad(np.ones((60, 3)), ((20, 20), (50, 67)))
    image = Micrograph(np.random.default_rng(seed).normal(100, 3, mask.shape), pixel_size="2 nm")
    return DislocationMap.from_masks(mask, image).measure(**options)


def save_in_fiji(path, rois):
    roiwrite(path, rois, name=[str(number) for number in range(len(rois))], mode="w")
    return path


def draw_roi(points, kind, name="line", is_spline=False):
    roi = ImagejRoi.frompoints(np.array(points), name=name)
    roi.roitype = kind
    roi.options |= ROI_OPTIONS.SPLINE_FIT * is_spline
    return roi


def test_the_rois_of_another_image_or_of_two_are_refused(lines, tmp_path):
    own = roiread(lines.save(tmp_path / "own.zip"))
    other = roiread(measure_other().save(tmp_path / "other.zip"))
    for rois, cause in (
        (other, "another image"),
        (other[:1], "another image"),
        (other + own, "more than one image"),
        (other[:1] + own, "more than one image"),
        (own + own, "twice"),
    ):
        with pytest.raises(ValueError, match=cause):
            lines.with_rois(save_in_fiji(tmp_path / "RoiSet.zip", rois))


def test_a_tiff_needs_an_overlay_on_this_image_and_its_selection_counts_once(lines, tmp_path):
    def write(grey, **metadata):
        tifffile.imwrite(tmp_path / "fiji.tif", grey, imagej=True, metadata=metadata)
        return tmp_path / "fiji.tif"

    overlay = [roi.tobytes() for roi in roiread(lines.save(tmp_path / "own.zip"))]
    assert lines.with_rois(write(lines.picture.grey, Overlays=overlay, ROI=overlay[0])) is lines
    with pytest.raises(ValueError, match="no ROIs"):
        lines.with_rois(write(lines.picture.grey))
    drawn = [draw_roi([(5, 5), (5, 55)], ROI_TYPE.POLYLINE).tobytes()]
    assert lines.with_rois(write(255 - lines.picture.grey, Overlays=drawn)).total_length == 100
    with pytest.raises(ValueError, match="another image"):
        lines.with_rois(write(measure_other().picture.grey, Overlays=drawn))


def test_rois_are_checked_only_if_somebody_has_seen_them(lines, tmp_path):
    unchecked = measure_other(seed=0)  # other lines in the same image
    untouched = roiread(unchecked.save(tmp_path / "untouched.zip"))
    assert not unchecked.with_rois(save_in_fiji(tmp_path / "a.zip", untouched[::-1])).is_checked
    assert unchecked.with_rois(save_in_fiji(tmp_path / "a.zip", untouched[1:])).is_checked
    corrected = unchecked.with_rois(lines.save(tmp_path / "checked.zip"))
    assert corrected.is_checked and corrected.total_length == pytest.approx(lines.total_length)


def test_rois_are_measured_as_imagej_shows_them(tmp_path):
    def after(*rois):
        return measure_other().with_rois(save_in_fiji(tmp_path / "a.zip", rois))

    handles = np.array([(60, 10), (100, 50), (60, 90), (20, 50)], "f4")
    area = after(draw_roi(handles, ROI_TYPE.POLYGON, "valid area", is_spline=True)).area
    assert area / 2**2 == pytest.approx(30_494 * 0.4**2, rel=0.01)  # by ImageJ, for a radius of 100
    stairs = np.rint(np.linspace((10, 10), (110, 52), 101)).astype("i4")
    arrow = ImagejRoi(roitype=ROI_TYPE.LINE, subtype=ROI_SUBTYPE.ARROW, x1=5, y1=90, x2=90, y2=90)
    scale_bar = ImagejRoi(roitype=ROI_TYPE.RECT, name="|SB|", right=30, bottom=4)
    length = after(draw_roi(stairs, ROI_TYPE.FREELINE), arrow, scale_bar).total_length
    assert length == pytest.approx(2 * np.hypot(100, 42), rel=0.02)


def test_a_narrowed_area_has_its_own_thickness_also_after_saving(tmp_path):
    wedge = measure_other(thickness=np.tile(np.linspace(50, 250, 120), (100, 1)))
    half = ImagejRoi(roitype=ROI_TYPE.RECT, name="valid area", right=60, bottom=100)
    for result in (wedge, load(wedge.save(tmp_path / "wedge.npz"))):
        thin = result.with_rois(save_in_fiji(tmp_path / "a.zip", [half]))
        assert thin.thickness == pytest.approx(100, rel=0.01)


def test_the_lines_of_a_pair_count_from_its_first_pixel_and_its_markers_do_not():
    mask = np.pad(np.ones((2, 60, 3)), ((0, 0), (20, 20), (50, 67)))
    maps = DislocationMap(mask)
    maps.axes_manager.signal_axes.set(scale=2, units="nm")
    result = maps.isig[30:, 10:].measure()
    np.testing.assert_allclose(result.lines[0][:, 0], 2 * 21, atol=2)
    np.testing.assert_allclose(result.to_markers().kwargs["segments"][..., 0], 2 * 51, atol=2)


def test_angstroms_reach_imagej_as_it_escapes_them(tmp_path):
    mask = np.pad(np.ones((60, 3)), 20)
    image = Micrograph(np.random.default_rng(0).normal(100, 3, mask.shape), pixel_size=9, units="Å")
    path = DislocationMap.from_masks(mask, image).measure().save(tmp_path / "lines.tif")
    with tifffile.TiffFile(path) as file:
        assert "unit=\\u00C5\n" in file.pages[0].description + "\n"


def test_no_micrograph_is_replaced(lines, tmp_path):
    tifffile.imwrite(tmp_path / "image.tif", np.eye(9))
    with pytest.raises(ValueError, match="not replaced"):
        lines.save(tmp_path / "image.tif")


def test_a_workbook_has_numbers(lines, tmp_path):
    sheets = pd.read_excel(lines.save(tmp_path / "lines.xlsx"), sheet_name=None)
    assert sheets["images"].density[0] == pytest.approx(lines.density)
    assert sheets["lines"].length.sum() == pytest.approx(lines.total_length)


def test_markers_are_on_the_axes_of_the_image(lines):
    points = lines.to_markers().kwargs["segments"].reshape(-1, 2)
    np.testing.assert_allclose(points.min(axis=0), (542, 320), atol=5)
