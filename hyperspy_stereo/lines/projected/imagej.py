"""The lines, the loops and the valid area of one micrograph as ROIs of ImageJ, and back."""

from __future__ import annotations

import zipfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
import tifffile
from roifile import ROI_TYPE, ImagejRoi, roiwrite
from skimage.measure import find_contours

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.geometry.ellipses import CENTRE, MINOR
from hyperspy_stereo.geometry.polyline import arc_length, runs
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.projected.foil import average_map
from hyperspy_stereo.lines.projected.length_errors import (
    BY_EYE_DOUBT,
    CHECKED_FRACTION,
    FALSE_OF_DOUBTFUL,
    Evidence,
    assess_lines,
)
from hyperspy_stereo.lines.projected.picture import Picture
from hyperspy_stereo.lines.projected.roi_files import (
    AREA_NAME,
    CENTRE_PX,
    Origin,
    RoiFile,
    digest_corrections,
    digest_shapes,
    make_ellipse_roi,
    shorten_fingerprint,
)
from hyperspy_stereo.lines.projected.wording import CONFIRMATION, FROM_IMAGEJ
from hyperspy_stereo.neural.tiles import unbinned
from hyperspy_stereo.runtime.doubt_records import drop_doubts
from hyperspy_stereo.runtime.doubts import DoubtCode
from hyperspy_stereo.runtime.units import MICROMETRE

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.projected import ProjectedLines

LINE_COLOUR, AREA_COLOUR = b"\xff\xe6\x9f\x00", b"\xff\x00\x9e\x73"  # opacity, red, green, blue
LOOP_COLOUR = b"\xff\xf0\xe4\x42"
MOVE_TO, LINE_TO, CLOSE = 0, 1, 4  # the steps of a composite outline
IMAGEJ_UNITS = {MICROMETRE: "micron", "px": "pixel"}
MAX_ROUNDING_PX = 0.01


def write_roi_set(result: ProjectedLines, path: Path) -> Path:
    """Write a file for the ROI Manager."""
    kinds.ROI_SET.check_target(path)
    with replacing(path) as temporary:
        roiwrite(temporary, _list_rois(result), mode="w")
        with zipfile.ZipFile(temporary, "a") as archive:
            archive.comment = kinds.PICTURE_MARK.encode()  # which ImageJ drops when it saves
    return path


def write_overlay_tiff(result: ProjectedLines, path: Path) -> Path:
    """Write the calibrated image with the ROIs as its overlay."""
    kinds.OVERLAY_TIFF.check_target(path)
    picture = _picture_of(result)
    metadata = {
        "unit": IMAGEJ_UNITS.get(result.units, result.units),
        "Overlays": [roi.tobytes() for roi in _list_rois(result)],
    }
    with replacing(path) as temporary:
        tifffile.imwrite(
            temporary,
            picture.grey,
            imagej=True,
            resolution=(1 / picture.pixel_size,) * 2,
            software=kinds.PICTURE_MARK,
            metadata=metadata,
        )
    return path


def _picture_of(result: ProjectedLines) -> Picture:
    """Return the picture on the pixels of the given image."""
    if result.picture is None:
        raise ValueError("These lines keep no image. Measure them again.")
    picture = result.picture.at_own_resolution()
    if picture.binning > 1:  # as in files of format 1
        shape = tuple(picture.binning * np.array(picture.grey.shape))
        enlarged = unbinned(picture.grey, picture.binning, shape)
        return picture._replace(all_pixels=enlarged).at_own_resolution()
    return picture


def _list_rois(result: ProjectedLines) -> list[ImagejRoi]:
    picture = _picture_of(result)
    rois = []
    for number, line in enumerate(picture.to_pixels(result.lines)):
        roi = ImagejRoi.frompoints(line.astype(float), name=f"line {number}")
        roi.roitype, roi.stroke_color = ROI_TYPE.POLYLINE, LINE_COLOUR
        rois.append(roi)
    for number, ellipse in enumerate(picture.ellipses_in_pixels(result._ellipses)):
        rois.append(make_ellipse_roi(ellipse, f"loop {number}"))
        rois[-1].stroke_color = LOOP_COLOUR
    rois.append(_outline_area(picture.is_valid))
    assert result.picture is not None
    origin = Origin(
        image=shorten_fingerprint(result.picture.take_fingerprint()),
        shapes=digest_shapes(rois),
        corrections=digest_corrections(result._edits),
        earlier_shapes=result.provenance.get("Stereo", {}).get("roi_shapes", "none"),
        is_checked=result.is_checked,
    )
    for roi in rois:
        roi.properties = origin.to_properties()
    return rois


def _outline_area(is_valid: np.ndarray) -> ImagejRoi:
    """Return one ROI of all parts of a mask, with their holes."""
    steps: list[float] = []
    for contour in find_contours(np.pad(is_valid, 1), 0.5):
        vertices = contour[:, ::-1] - 1 + CENTRE_PX
        is_corner = np.diff(vertices, 2, axis=0).any(axis=1)
        corners = vertices[:-1][np.append(True, is_corner)]
        codes = np.append(MOVE_TO, np.full(len(corners) - 1, LINE_TO))
        steps += [*np.column_stack([codes, corners]).ravel(), CLOSE]
    rows, columns = (np.flatnonzero(is_valid.any(axis)) for axis in (1, 0))
    return ImagejRoi(
        roitype=ROI_TYPE.RECT,
        name=AREA_NAME,
        left=int(columns[0]),
        top=int(rows[0]),
        right=int(columns[-1]) + 1,
        bottom=int(rows[-1]) + 1,
        stroke_color=AREA_COLOUR,
        shape_roi_size=len(steps),
        multi_coordinates=np.array(steps, np.float32),
    )


def apply_rois(result: ProjectedLines, rois: RoiFile) -> ProjectedLines:
    """See `ProjectedLines.with_rois`."""
    picture = _picture_of(result)
    assert result.picture is not None
    rois.check_image(result.picture)
    if not rois.is_checked:
        return result
    drawn, is_valid = rois.list_lines(), rois.fill_area(picture.is_valid)
    own_loops, loops = picture.ellipses_in_pixels(result._ellipses), rois.list_loops()
    if rois.origin is None and len(loops) == 0:  # whoever made this file has not seen the loops
        loops = own_loops
    limits = np.array(is_valid.shape[::-1]) * 1.05
    if not is_valid.any() or any((each > limits).any() for each in [*drawn, loops[:, CENTRE]]):
        raise ValueError(f"The ROIs of {rois.name} are not on this image of {is_valid.shape} px.")
    has_same_area = np.array_equal(is_valid, picture.is_valid)
    is_same = has_same_area and _are_same(drawn, picture.to_pixels(result.lines))
    is_same = is_same and _are_same([loops[:, : MINOR + 1]], [own_loops[:, : MINOR + 1]])
    if is_same and (result.is_checked or rois.origin is None):
        return result

    edits = [*result._edits, CONFIRMATION if is_same else f"{FROM_IMAGEJ}{rois.name}"]
    stereo = result.provenance.get("Stereo", {}) | {"edits": edits}
    stereo |= {"rois": rois.name, "roi_shapes": rois.shapes}
    drop_doubts(stereo, DoubtCode.LINES_UNCHECKED)
    working_pixel = stereo.get("Reconstruction", {}).get("working_pixel", 1.0)
    lines = [part for line in drawn for part in _clip(line, is_valid)]
    loops = loops[nearest_values(is_valid, loops[:, CENTRE])]
    area = result.area if has_same_area else is_valid.sum() * picture.pixel_size**2
    step, thickness_map = result.picture.binning, result.picture.thickness
    is_valid = is_valid[::step, ::step]
    return replace(
        result,
        lines=picture.to_positions(lines),
        area=float(area),
        thickness=result.thickness
        if thickness_map is None
        else average_map(thickness_map, is_valid),
        unsure_lines=[],
        loops=None if result.loops is None and len(loops) == 0 else picture.place_ellipses(loops),
        picture=result.picture._replace(is_valid=is_valid),
        provenance=result.provenance | {"Stereo": stereo},
        **assess_lines(
            lines,
            Evidence(_estimate_doubt(result)),
            area / picture.pixel_size**2,
            working_pixel,
            picture.pixel_size,
        ),
    )


def _estimate_doubt(result: ProjectedLines) -> float:
    """Return the doubt that is left after a check in ImageJ; clear lines stay clear."""
    if not (result.total_length and result.length_errors):
        return BY_EYE_DOUBT
    doubt = result.length_errors["false"] / (FALSE_OF_DOUBTFUL * result.total_length)
    return min(doubt * (1.0 if result.is_checked else CHECKED_FRACTION), BY_EYE_DOUBT)


def _clip(line: np.ndarray, is_valid: np.ndarray) -> list[np.ndarray]:
    """Return the parts of a line in a mask, with its own vertices and further ones between them."""
    along = arc_length(line)
    samples = np.union1d(along, np.arange(0, along[-1]))
    points = np.column_stack([np.interp(samples, along, values) for values in line.T])
    inside = np.flatnonzero(nearest_values(is_valid, points))
    parts = runs(inside, np.zeros(len(points))) if len(inside) else []
    return [points[part] for part in parts if len(part) > 1]


def _are_same(first: Sequence[np.ndarray], second: Sequence[np.ndarray]) -> bool:
    return len(first) == len(second) and all(
        one.shape == other.shape and np.allclose(one, other, atol=MAX_ROUNDING_PX)
        for one, other in zip(first, second, strict=True)
    )
