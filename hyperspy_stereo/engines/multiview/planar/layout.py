"""The geometry of images without tilts: cameras that ignore z, and a foil without a thickness."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.overlay.grouping import overlay_views
from hyperspy_stereo.engines.multiview.overlay.marks import map_positions
from hyperspy_stereo.engines.multiview.posing.placing import Placement
from hyperspy_stereo.engines.multiview.reconstruction import (
    PLACEMENT_ADVICE,
    DetectedViews,
    check_placement,
    describe_geometry,
    detect_series,
)
from hyperspy_stereo.engines.multiview.recorded import ImageSet
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning, CalibrationWarning

NOMINAL_FIELD_NM = 1400.0  # of images without a pixel size
NOMINAL_MAX_PIXEL_NM = 3.5
NOMINAL_THICKNESS_PX = 2.0  # so that the inspector has a volume to draw in
UNPLACED_GAP_PX = 100.0  # more than a line is followed, or counts as the neighbour of another


def detect_planar(recorded: ImageSet, device: str | None) -> DetectedViews:
    """Detect the lines of a series; without a pixel size, its field is taken to be a usual one."""
    nm_per_unit = 1.0
    if not recorded.is_calibrated:
        longest_side = max(recorded.images[0].original_shape)
        nm_per_unit = min(NOMINAL_FIELD_NM / longest_side, NOMINAL_MAX_PIXEL_NM)
    in_nm = [replace(image, step=nm_per_unit * image.step) for image in recorded.images]
    detected = detect_series(in_nm, recorded.region, device, recorded.marks, resolves_loops=True)
    return detected._replace(pixel_size=detected.pixel_size / nm_per_unit)


def lay_out_views(
    detected: DetectedViews, names: list[str], groups: np.ndarray
) -> tuple[Geometry, np.ndarray]:
    """Return a geometry without lines, and which of its views (S,) are placed on each other.

    The other views follow the placed ones. Each lies in a part of the plane that no other view
    contains, so that its lines are kept and are compared with no others. With a region they are
    left out, as nothing tells where it is in them.
    """
    maps, unsure = overlay_views(detected.views, detected.marks)
    placed = np.array(list(maps))
    faces = Slab.between(-NOMINAL_THICKNESS_PX / 2, NOMINAL_THICKNESS_PX / 2)
    if detected.region is not None:
        check_placement(Placement(placed, placed, _as_cameras(maps), faces), names, True)
    elif unplaced := [index for index in range(len(names)) if index not in maps]:
        for index in unplaced:
            maps[index] = _map_beside(detected.views, maps)
        report_doubt(
            f"{', '.join(names[index] for index in unplaced)} cannot be registered to the other "
            "images. The lines there are kept as seen in that image alone: they get no Burgers "
            f"vector, and do not count in the density. {PLACEMENT_ADVICE}",
            CalibrationWarning,
        )
    if unsure:
        report_doubt(
            f"The registration of {', '.join(names[index] for index in unsure)} rests on few "
            "features, and a wrong registration makes lines seem invisible. Check it in "
            "plot_scans(), or click three points in mark_points().",
            AlignmentWarning,
        )
    used = np.array(list(maps))
    views = [detected.views[index] for index in used]
    placement = Placement(used, used, _as_cameras(maps), faces)
    rotations = np.tile(np.eye(3), (len(used), 1, 1))
    geometry = describe_geometry(
        [], views, placement, rotations, groups[used], detected.pixel_size, 0
    )
    return geometry, np.isin(used, placed)


def _as_cameras(maps: Mapping[int, np.ndarray]) -> np.ndarray:
    """Return the cameras (S, 2, 4) of affine maps (3, 3); they ignore z."""
    return np.insert(np.array(list(maps.values()))[:, :2], 2, 0, axis=2)


def _map_beside(views: Sequence[LineView], maps: Mapping[int, np.ndarray]) -> np.ndarray:
    """Return the map (3, 3) to a further view, which lies to the right of all that have `maps`."""
    right_edge = 0.0
    for index, affine in maps.items():
        corners = views[index].size * np.array([(0, 0), (0, 1), (1, 0), (1, 1)])
        right_edge = max(right_edge, map_positions(np.linalg.inv(affine), corners)[:, 0].max())
    beside = np.eye(3)
    beside[0, 2] = -(right_edge + UNPLACED_GAP_PX)
    return beside
