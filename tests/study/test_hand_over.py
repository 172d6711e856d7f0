"""The lines of one image in ImageJ, in a workbook, and as markers."""

import numpy as np
import pandas as pd
import pytest
import tifffile
from roifile import ROI_TYPE, ImagejRoi, roiread, roiwrite

from hyperspy_stereo import DislocationMap, Micrograph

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
