"""What a file of ImageJ's ROIs contains, and where it comes from. Positions are x and y in px."""

from __future__ import annotations

import re
import struct
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

import numpy as np
import tifffile
from roifile import ROI_OPTIONS, ROI_SUBTYPE, ROI_TYPE, ImagejRoi, roiread
from scipy.interpolate import CubicSpline

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import path_to_read, whole_file
from hyperspy_stereo.geometry.ellipses import (
    MAJOR,
    MINOR,
    NO_ELLIPSES,
    ellipse_on_axis,
    outline_ellipses,
)
from hyperspy_stereo.geometry.polygon import fill_polygon
from hyperspy_stereo.image.fingerprint import digest_of, is_same_image
from hyperspy_stereo.lines.projected.picture import Picture
from hyperspy_stereo.lines.projected.wording import CONFIRMATION, FROM_IMAGEJ

TIFF_SUFFIXES = (".tif", ".tiff")
SUFFIXES = (".zip", ".roi", *TIFF_SUFFIXES)
AREA_NAME = "valid area"
PROPERTY = "hyperspy_stereo"
LINE_TYPES = (ROI_TYPE.LINE, ROI_TYPE.POLYLINE, ROI_TYPE.FREELINE)
ANNOTATIONS = (ROI_SUBTYPE.ARROW, ROI_SUBTYPE.TEXT, ROI_SUBTYPE.IMAGE)
CENTRE_PX = 0.5  # ImageJ counts an area from the corner of a pixel, and a line from its centre
N_FINGERPRINT_DIGITS = 128  # at most, since each ROI repeats them
ELLIPSE_POINTS = 73  # as ImageJ has them, with the first one again
SPLINE_POINTS = 20  # from one handle to the next
MIN_SAME_CORRELATION = 0.5  # of an image with its export, whatever its contrast


class Origin(NamedTuple):
    """What each ROI states of the set that it was written with, in a property that ImageJ keeps.

    The `image` is a short fingerprint. The `shapes` of all ROIs are a digest, and so are the
    editor's `corrections` and the `earlier_shapes` that had led to them.
    """

    image: str
    shapes: str
    corrections: str
    earlier_shapes: str
    is_checked: bool

    def to_properties(self) -> dict[str, str]:
        """Return the properties of a ROI."""
        return {PROPERTY: " ".join(map(str, self))}

    @classmethod
    def of_roi(cls, roi: ImagejRoi) -> Origin | None:
        """Return the origin of a ROI; None if it was drawn in ImageJ."""
        if PROPERTY not in roi.properties:
            return None
        image, shapes, corrections, earlier, is_checked = roi.properties[PROPERTY].rsplit(" ", 4)
        return cls(image, shapes, corrections, earlier, is_checked == "True")


def shorten_fingerprint(fingerprint: str) -> str:
    """Return an even sample of a fingerprint."""
    shape, digits = fingerprint.split()
    step = -(-len(digits) // N_FINGERPRINT_DIGITS) | 1  # odd, so that it meets all columns
    return f"{shape} {digits[::step]}"


def digest_shapes(rois: Sequence[ImagejRoi]) -> str:
    """Return a text that changes with any outline, but not with their names or their order."""
    return digest_of(sorted(map(_digest_shape, rois)))


def _digest_shape(roi: ImagejRoi) -> str:
    points = np.vstack([np.zeros((0, 2)), *roi.coordinates(multi=True)]).astype(np.float32)
    if _is_loop(roi):  # ImageJ computes its points anew
        points = _read_ellipse(roi)[None].astype(np.float32)
    is_spline = ROI_OPTIONS.SPLINE_FIT in roi.options
    return digest_of([np.unique(points.round(2) + np.float32(0), axis=0), is_spline])


def digest_corrections(edits: Sequence[str]) -> str:
    """Return a text that changes with each correction in the editor."""
    return digest_of(e for e in edits if e != CONFIRMATION and not e.startswith(FROM_IMAGEJ))


class RoiFile:
    """The ROIs of a file that are lines, loops or areas; arrows, texts and bars are left out."""

    def __init__(self, path: str | Path) -> None:
        self.path, suffix = path_to_read(path, SUFFIXES)
        self.name, self.is_tiff = self.path.name, suffix in TIFF_SUFFIXES
        with whole_file(self.path, "file with ROIs of ImageJ"):
            rois = roiread(self.path) if not self.is_tiff or _is_of_imagej(self.path) else []
            rois = rois if isinstance(rois, list) else [rois]
            rois = [r for r in rois if r.subtype not in ANNOTATIONS and not r.name.startswith("|")]
            self.origins = set(filter(None, map(Origin.of_roi, rois)))
            # A TIFF has its selected ROI beside the overlay, and a line may have been added twice.
            self._rois = list({_digest_shape(roi): roi for roi in rois}.values())
        self._n_areas = sum(map(_is_area, self._rois if self.is_tiff else rois))

    @property
    def is_empty(self) -> bool:
        """Whether the file has no line, no loop and no area."""
        return not self._rois

    @property
    def origin(self) -> Origin | None:
        """Where the ROIs come from; None if all were drawn in ImageJ, or written by 0.11."""
        return min(self.origins, default=None)

    @cached_property
    def shapes(self) -> str:
        """The digest of all outlines."""
        return digest_shapes(self._rois)

    @property
    def is_changed(self) -> bool:
        """Whether somebody has worked on the ROIs since they were written."""
        if self.origin is not None:
            return self.shapes != self.origin.shapes
        kind = kinds.OVERLAY_TIFF if self.is_tiff else kinds.ROI_SET  # as ImageJ saves neither
        return not kind.is_in(self.path)

    @property
    def is_checked(self) -> bool:
        """Whether somebody has seen these lines on their image, in ImageJ or before."""
        return self.is_changed or (self.origin is not None and self.origin.is_checked)

    def names_image(self, fingerprint: str) -> bool:
        """Return whether any ROI was written for an image."""
        image = shorten_fingerprint(fingerprint)
        return any(is_same_image(origin.image, image) for origin in self.origins)

    def check_image(self, picture: Picture) -> None:
        """Refuse a file that is not one set of ROIs for a picture."""
        if self.is_empty:
            raise ValueError(
                f"{self.name} has no ROIs. Save the list of the ROI Manager, or move it to the "
                "overlay before you save the image."
            )
        slices = {(r.position, r.c_position, r.z_position, r.t_position) for r in self._rois}
        if self._n_areas > 1 or len(self.origins) > 1 or len(slices - {(0, 0, 0, 0)}) > 1:
            raise ValueError(
                f"{self.name} has the ROIs of more than one image, or has them twice. Empty the "
                f"ROI Manager before you open a file, and keep one ROI {AREA_NAME!r}."
            )
        if self.origins:
            is_of_image = self.names_image(picture.take_fingerprint())
        else:
            is_of_image = not self.is_tiff or _shows_picture(self.path, picture)
        if not is_of_image:
            raise ValueError(
                f"The ROIs of {self.name} were made on another image, or before this one was "
                "changed. Give the file of this image."
            )

    def list_lines(self) -> list[np.ndarray]:
        """Return the lines (n, 2) as ImageJ measures them."""
        lines = []
        for roi in self._rois:
            if roi.roitype in LINE_TYPES:
                lines += _trace_roi(roi)
            elif not (_is_area(roi) or _is_loop(roi)):
                raise ValueError(
                    f"The ROI {roi.name!r} of {self.name} is no line and no loop. Draw a loop as "
                    f"an ellipse or an oval, and call the ROI of the area {AREA_NAME!r}."
                )
        return lines

    def list_loops(self) -> np.ndarray:
        """Return the ellipses (n, 5) of the ellipses and the ovals."""
        return np.vstack([NO_ELLIPSES, *map(_read_ellipse, filter(_is_loop, self._rois))])

    def fill_area(self, default: np.ndarray) -> np.ndarray:
        """Return the mask of the valid area, or a default one if the file has none."""
        outlines = [path for roi in self._rois if _is_area(roi) for path in _trace_roi(roi)]
        parts = [fill_polygon(outline - CENTRE_PX, default.shape) for outline in outlines]
        return np.logical_xor.reduce(parts) if parts else default


def _is_area(roi: ImagejRoi) -> bool:
    """The ROI Manager appends a number to a name that it has already."""
    is_named = re.fullmatch(rf"{AREA_NAME}(-\d+)*", roi.name.strip().casefold())
    return bool(is_named) and roi.roitype not in LINE_TYPES


def _is_loop(roi: ImagejRoi) -> bool:
    is_round = roi.roitype == ROI_TYPE.OVAL or roi.subtype == ROI_SUBTYPE.ELLIPSE
    return is_round and not _is_area(roi)


def make_ellipse_roi(ellipse: np.ndarray, name: str) -> ImagejRoi:
    """Return the ROI that ImageJ's tool for elliptical selections would make."""
    outline = outline_ellipses(ellipse[None], ELLIPSE_POINTS)[0, :-1] + CENTRE_PX
    roi = ImagejRoi.frompoints(outline, name=name)
    roi.roitype, roi.subtype = ROI_TYPE.FREEHAND, ROI_SUBTYPE.ELLIPSE
    ends = outline[[0, len(outline) // 2]].astype(np.float32)
    roi.x1, roi.y1, roi.x2, roi.y2 = ends.ravel().tolist()
    # The four bytes of the aspect ratio mean other things in other ROIs, and roifile splits them.
    aspect = struct.pack(">f", ellipse[MINOR] / ellipse[MAJOR])
    fields = struct.unpack(">BBh", aspect)
    roi.arrow_style_or_aspect_ratio, roi.arrow_head_size, roi.rounded_rect_arc_size = fields
    return roi


def _read_ellipse(roi: ImagejRoi) -> np.ndarray:
    if roi.roitype == ROI_TYPE.OVAL:
        box = roi.left, roi.top, roi.right - roi.left, roi.bottom - roi.top
        left, top, width, height = (
            (roi.xd, roi.yd, roi.widthd, roi.heightd) if roi.subpixelrect else box
        )
        ends = np.array([(left, top + height / 2), (left + width, top + height / 2)])
        aspect = height / (width or np.inf)
    else:
        ends = np.array([(roi.x1, roi.y1), (roi.x2, roi.y2)])
        fields = roi.arrow_style_or_aspect_ratio, roi.arrow_head_size, roi.rounded_rect_arc_size
        (aspect,) = struct.unpack(">f", struct.pack(">BBh", *fields))
    start, end = ends - CENTRE_PX
    return ellipse_on_axis(start, end, aspect)


def _is_of_imagej(path: Path) -> bool:
    with tifffile.TiffFile(path) as file:
        return file.imagej_metadata is not None


def _shows_picture(path: Path, picture: Picture) -> bool:
    pixels, grey = tifffile.imread(path, key=0), picture.at_own_resolution().grey
    if pixels.shape[:2] != grey.shape:
        return False
    values = np.nan_to_num(np.atleast_3d(pixels).mean(axis=2))
    return bool(abs(np.corrcoef(values.ravel(), grey.ravel())[0, 1]) > MIN_SAME_CORRELATION)


def _trace_roi(roi: ImagejRoi) -> list[np.ndarray]:
    """Return the outlines (n, 2) that ImageJ shows, of which a file may have only the handles."""
    paths = [np.array(each, float) for each in roi.coordinates(multi=True)]
    if ROI_OPTIONS.SPLINE_FIT in roi.options:
        return [_fit_spline(path, is_closed=roi.roitype not in LINE_TYPES) for path in paths]
    if roi.roitype == ROI_TYPE.FREELINE:  # a mouse reports the stairs of whole pixels
        for path in paths:
            path[1:-1] = (path[:-2] + path[1:-1] + path[2:]) / 3
    return paths


def _fit_spline(handles: np.ndarray, is_closed: bool) -> np.ndarray:
    """Return a cubic spline whose parameter grows by the root of each distance, as in ImageJ."""
    handles = np.vstack([handles, handles[:1]]) if is_closed else handles
    handles = handles[np.append(True, np.diff(handles, axis=0).any(axis=1))]
    if len(handles) < 3:
        return handles
    knots = np.append(0, np.cumsum(np.sqrt(np.hypot(*np.diff(handles, axis=0).T))))
    spline = CubicSpline(knots, handles, bc_type="periodic" if is_closed else "natural")
    return spline(np.linspace(0, knots[-1], SPLINE_POINTS * len(knots)))
