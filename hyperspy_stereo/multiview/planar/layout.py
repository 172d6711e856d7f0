"""The geometry of images without tilts: cameras that ignore z, and a foil without a thickness."""

from __future__ import annotations

import warnings
from dataclasses import replace

import numpy as np

from hyperspy_stereo.multiview.geometry import Geometry
from hyperspy_stereo.multiview.overlay.grouping import overlay_views
from hyperspy_stereo.multiview.posing.placing import Placement
from hyperspy_stereo.multiview.reconstruction import (
    DetectedViews,
    check_placement,
    describe_geometry,
    detect_series,
)
from hyperspy_stereo.multiview.recorded import ImageSet
from hyperspy_stereo.multiview.slab import Slab
from hyperspy_stereo.multiview.stereo_pair import NOMINAL_FIELD_NM, NOMINAL_MAX_PIXEL_NM
from hyperspy_stereo.warning_classes import AlignmentWarning

NOMINAL_THICKNESS_PX = 2.0  # so that the inspector has a volume to draw in


def detect_planar(recorded: ImageSet, device: str | None) -> DetectedViews:
    """Detect the lines of a series; without a pixel size, its field is taken to be a usual one."""
    nm_per_unit = 1.0
    if not recorded.is_calibrated:
        longest_side = max(recorded.images[0].original_shape)
        nm_per_unit = min(NOMINAL_FIELD_NM / longest_side, NOMINAL_MAX_PIXEL_NM)
    in_nm = [replace(image, step=nm_per_unit * image.step) for image in recorded.images]
    detected = detect_series(in_nm, recorded.region, device, recorded.marks)
    return detected._replace(pixel_size=detected.pixel_size / nm_per_unit)


def lay_out_views(detected: DetectedViews, names: list[str], groups: np.ndarray) -> Geometry:
    """Return a geometry without lines, of the views that prove their places; warn of the others."""
    maps, unsure = overlay_views(detected.views, detected.marks)
    placed = np.array(list(maps))
    cameras = np.insert(np.array(list(maps.values()))[:, :2], 2, 0, axis=2)
    faces = Slab.between(-NOMINAL_THICKNESS_PX / 2, NOMINAL_THICKNESS_PX / 2)
    placement = Placement(placed, placed, cameras, faces)
    check_placement(placement, names, needs_first=detected.region is not None)
    if unsure:
        warnings.warn(
            f"The place of {', '.join(names[index] for index in unsure)} rests on few features, "
            "and a wrong place makes lines seem invisible. Check it in plot_scans(), or click "
            "three points in mark_points().",
            AlignmentWarning,
            stacklevel=4,
        )
    views = [detected.views[index] for index in placed]
    rotations = np.tile(np.eye(3), (len(placed), 1, 1))
    return describe_geometry(
        [], views, placement, rotations, groups[placed], detected.pixel_size, 0
    )
