"""From tilted images to lines in space: detect, place, trace, and keep what is certain."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.multiview.adjustment import adjust_lines
from hyperspy_stereo.engines.multiview.cameras import (
    back_project,
    beam_directions,
    follow_cameras,
    project,
)
from hyperspy_stereo.engines.multiview.certainty import assess_lines
from hyperspy_stereo.engines.multiview.coverage import measure_coverage
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.overlay.marks import Marks
from hyperspy_stereo.engines.multiview.polylines import Polylines, resample
from hyperspy_stereo.engines.multiview.posing.bundle import START_THICKNESSES_NM
from hyperspy_stereo.engines.multiview.posing.placing import Placement, choose_distinct, place_views
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.sightings import sight_lines
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.tracing.pruning import keep_certain
from hyperspy_stereo.engines.multiview.tracing.search import fit_faces, trace_lines
from hyperspy_stereo.engines.multiview.views.detecting import (
    choose_pixel_size,
    detect_views,
    whole_box,
)
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

STAGES = ("Detecting the lines", "Registering the images", "Tracing the lines")
MAX_TRACED_VIEWS = 12  # further views only adjust the lines
PLACEMENT_ADVICE = (
    "Check that the images show dislocations of one area, at most half a field of view apart and "
    "at one scan rotation, and that mode, pixel size and any holder_angles and holder_axis are "
    "right. To register an image by hand, click three of its points in mark_points()."
)
# The surroundings of a region, in which the images are placed.
CONTEXT_FRACTION = 0.2  # of the field
CONTEXT_RANGE_NM = (350.0, 1000.0)
MARGIN_PX = 24.0  # about a region, in which lines are traced so that they explain their crests


class PlacementError(ValueError):
    """Too few images of a series share their lines."""


class DetectedViews(NamedTuple):
    """The `views` of some images with their `pixel_size` in nm, and the `region` that is wanted.

    The `marks` of a user go by the index of a view, and are in the pixels of the views.
    """

    views: list[LineView]
    pixel_size: float
    region: Region | None
    marks: Mapping[int, Marks] = {}


@one_blas_thread()
def detect_series(
    images: Sequence[RecordedImage],
    region: np.ndarray | None = None,
    device: str | None = None,
    marks: Mapping[int, Marks] | None = None,
    resolves_loops: bool = False,
) -> DetectedViews:
    """Detect the lines of the images, around a mask of the first image if one is given."""
    wanted = None if region is None or region.all() else Region(images[0], region)
    boxes = np.array([wanted.context_in(each) if wanted else whole_box(each) for each in images])
    pixel_size = choose_pixel_size(images, boxes, device, resolves_loops)
    views = detect_views(images, boxes, pixel_size, device)

    def in_view(index: int, pixels: np.ndarray) -> np.ndarray:
        given_pixel = images[index].step / images[index].binning
        return pixels * given_pixel / pixel_size - views[index].corner

    in_views = {
        index: Marks(in_view(0, each.in_first), in_view(index, each.in_other))
        for index, each in (marks or {}).items()
    }
    return DetectedViews(views, pixel_size, wanted, in_views)


@one_blas_thread()
def reconstruct_geometry(
    images: Sequence[RecordedImage],
    rotations: np.ndarray,
    groups: np.ndarray,
    region: np.ndarray | None = None,
    thickness: float | None = None,
    device: str | None = None,
    begin: Callable[[str], None] = lambda stage: None,
    *,
    cameras: np.ndarray | None = None,
    faces: Slab | None = None,
    detected: DetectedViews | None = None,
) -> Geometry:
    """Find the poses of S images, and the lines and faces of their foil.

    Parameters
    ----------
    images : sequence of RecordedImage
        Images of one area, in any modes.
    rotations : (S, 3, 3) ndarray
        Noted rotations from the foil to each image.
    groups : (S,) int ndarray
        A number that the images of one reflection share.
    region : (H, W) bool ndarray, optional
        The pixels of the first image whose lines are wanted.
    thickness : float, optional
        A measured thickness along the first beam in nm, at which the search of the poses begins.
    device : str, optional
        Where the detector runs.
    begin : callable, optional
        Called with the name of each of the `STAGES`.
    cameras, faces : (S, 2, 4) ndarray and Slab, optional
        Known poses like `Geometry.cameras_nm`, which are kept, and rough faces in nm.
    detected : DetectedViews, optional
        The result of `detect_series` for these images and this region.

    Raises
    ------
    PlacementError
        If no two images share lines, or the image of the region cannot be placed.
    """
    if detected is None:
        begin(STAGES[0])
        detected = detect_series(images, region, device)
    views, pixel_size, wanted, marks = detected

    begin(STAGES[1])
    if cameras is not None and faces is not None:
        placement = _known_placement(views, cameras, faces, pixel_size)
    else:
        starts = START_THICKNESSES_NM if thickness is None else [thickness * rotations[0, 2, 2]]
        thicknesses = np.divide(starts, pixel_size).tolist()
        searched = place_views(views, rotations, groups, thicknesses, marks)
        placement = check_placement(searched, [image.name for image in images], wanted is not None)
    views = [views[index] for index in placement.views]
    rotations = rotations[placement.notes_of]
    groups = groups[placement.notes_of]
    fitted = placement.cameras.copy()
    if wanted is not None:
        box = wanted.box / pixel_size - views[0].corner
        views, fitted = crop_views(views, fitted, placement.faces, box)

    begin(STAGES[2])
    chosen = choose_distinct(rotations, groups, MAX_TRACED_VIEWS)
    traced_views = [views[index] for index in chosen]
    noted = rotations[chosen] if cameras is None else None
    held = np.flatnonzero(np.isin(placement.views[chosen], placement.linked)).tolist()
    traced = trace_lines(traced_views, fitted[chosen], groups[chosen], placement.faces, noted, held)
    lines = keep_certain(traced.lines, traced_views, traced.cameras, groups[chosen], traced.faces)
    fitted = follow_cameras(fitted, chosen, traced.cameras)
    if len(chosen) < len(views):
        lines = adjust_lines(lines, views, fitted, groups)
    stacked = Polylines(lines)
    explained, counted = measure_coverage(traced_views, traced.cameras, traced.faces, stacked)
    if wanted is not None:
        positions = pixel_size * (project(fitted[0], stacked.points) + views[0].corner)
        lines = [stacked.points[run] for run in stacked.stretches(wanted.contains(positions))]
    placement = placement._replace(cameras=fitted, faces=fit_faces(stacked.points, traced.faces))
    coverage = explained.sum() / max(counted.sum(), 1)
    return describe_geometry(lines, views, placement, rotations, groups, pixel_size, coverage)


@one_blas_thread()
def refit_lines(
    images: Sequence[RecordedImage],
    cameras: np.ndarray,
    groups: np.ndarray,
    faces: Slab,
    lines: Sequence[np.ndarray],
    pixel_size: float,
) -> Geometry:
    """Fit corrected lines to posed images, and keep all of them; given lengths are in nm."""
    views = detect_views(images, np.array([whole_box(image) for image in images]), pixel_size)
    placement = _known_placement(views, cameras, faces, pixel_size)
    lines = [resample(line / pixel_size) for line in lines]
    lines = adjust_lines(lines, views, placement.cameras, groups, n_steps=4)
    rotations = np.concatenate([cameras[:, :, :3], beam_directions(cameras)[:, None]], axis=1)
    stacked = Polylines(lines)
    explained, counted = measure_coverage(views, placement.cameras, placement.faces, stacked)
    coverage = explained.sum() / max(counted.sum(), 1)
    return describe_geometry(lines, views, placement, rotations, groups, pixel_size, coverage)


def _known_placement(
    views: Sequence[LineView], cameras_nm: np.ndarray, faces_nm: Slab, pixel_size: float
) -> Placement:
    cameras = np.array(cameras_nm, float, order="C")
    cameras[:, :, 3] = cameras[:, :, 3] / pixel_size - [view.corner for view in views]
    indices = np.arange(len(views))
    return Placement(indices, indices, cameras, faces_nm.scaled(1 / pixel_size))


def check_placement(placement: Placement | None, names: list[str], needs_first: bool) -> Placement:
    """Return a placement that can be used, and warn of the images that it lacks or exchanges."""
    if placement is None:
        raise PlacementError(
            f"{', '.join(names)} cannot be registered to each other: no two of them at different "
            f"tilts share enough lines. {PLACEMENT_ADVICE}"
        )
    if needs_first and 0 not in placement.views:
        raise PlacementError(
            f"{names[0]}, on which the roi is drawn, cannot be registered to the other images. "
            f"Begin with another image, or choose a larger roi. {PLACEMENT_ADVICE}"
        )
    missing = np.setdiff1d(np.arange(len(names)), placement.views)
    warn_of_placement(names, missing, placement.views, placement.notes_of)
    if linked := ", ".join(names[index] for index in placement.linked):
        report_doubt(
            f"{linked}: registered by texture, edges or marked points, as few lines of the other "
            "images fit. That is right if most lines vanish there. If plot_scans() shows them "
            "beside their contrast instead, check holder_angles.",
            CalibrationWarning,
        )
    return placement


def warn_of_placement(
    names: Sequence[str], missing: np.ndarray, placed: np.ndarray, notes_of: np.ndarray
) -> None:
    """Name the `missing` images, and the `placed` ones that have the notes of another image."""
    messages = []
    if left_out := [names[index] for index in missing]:
        messages.append(
            f"{', '.join(left_out)} cannot be registered to the other images, and "
            f"{'is' if len(left_out) == 1 else 'are'} left out. {PLACEMENT_ADVICE}"
        )
    for image, notes in zip(placed, notes_of, strict=True):
        if image < notes:
            messages.append(
                f"{names[image]} and {names[notes]} seem to be exchanged: they fit much better if "
                "each has the acquisition parameters of the other, and are used that way. Check "
                "the order of the files, and that of their acquisition parameters."
            )
    for message in messages:
        report_doubt(message, CalibrationWarning)


def describe_geometry(
    lines: list[np.ndarray],
    views: list[LineView],
    placement: Placement,
    rotations: np.ndarray,
    groups: np.ndarray,
    pixel_size: float,
    coverage: float,
) -> Geometry:
    """Return the geometry of some lines in placed views, with their errors."""
    stacked = Polylines(lines)
    sightings = sight_lines(stacked, views, placement.cameras)
    sigmas, confidence = np.zeros((2, 0))
    if lines:
        certainty = assess_lines(stacked, sightings, placement.cameras, groups, placement.faces)
        sigmas = certainty.sigmas
        confidence = stacked.mean(certainty.probabilities)
    return Geometry(
        views=views,
        pixel_size=pixel_size,
        cameras=placement.cameras,
        rotations=rotations,
        groups=groups,
        faces=placement.faces,
        lines=lines,
        sigmas=stacked.split(sigmas),
        confidence=confidence,
        is_shown=stacked.split(sightings.find_shown(stacked, groups), axis=1),
        images=placement.views,
        notes_of=placement.notes_of,
        coverage=float(coverage),
    )


@dataclass(frozen=True, eq=False)
class Region:
    """The `mask` of some pixels of an `image`; positions are in nm of the image as it was given."""

    image: RecordedImage
    mask: np.ndarray

    @property
    def box(self) -> np.ndarray:
        """The lowest and the highest x and y (2, 2)."""
        limits = [np.flatnonzero(self.mask.any(axis=axis))[[0, -1]] for axis in (0, 1)]
        return whole_box(self.image)[0] + self.image.step * np.transpose(limits)

    def contains(self, positions: np.ndarray) -> np.ndarray:
        """Return which positions (n, 2) are in the region."""
        pixels = (positions - whole_box(self.image)[0]) / self.image.step
        return nearest_values(np.pad(self.mask, 1), pixels + 1)

    def context_in(self, image: RecordedImage) -> np.ndarray:
        """Return the box (2, 2) of any image in which the region is sought."""
        first, whole = whole_box(self.image), whole_box(image)
        margin = np.clip(CONTEXT_FRACTION * first.max(), *CONTEXT_RANGE_NM)
        half_size = np.minimum(np.ptp(self.box, axis=0) / 2 + margin, np.ptp(whole, axis=0) / 2)
        centre = (self.box + whole - first).mean(axis=0)
        centre = centre.clip(whole[0] + half_size, whole[1] - half_size)
        return centre + np.outer([-1, 1], half_size)


def crop_views(
    views: Sequence[LineView], cameras: np.ndarray, faces: Slab, box: np.ndarray
) -> tuple[list[LineView], np.ndarray]:
    """Return the parts that show the foil under a box (2, 2) of view 0, and their cameras."""
    corners = back_project(cameras[0], np.array(list(product(*box.T))))
    beam = beam_directions(cameras[0])
    on_faces = corners + faces.crossings(corners, beam)[..., None] * beam
    parts, moved = [], cameras.copy()
    for view, camera in zip(views, moved, strict=True):
        positions = project(camera, on_faces.reshape(-1, 3))
        part = view.cropped(positions.min(axis=0) - MARGIN_PX, positions.max(axis=0) + MARGIN_PX)
        camera[:, 3] -= part.corner - view.corner
        parts.append(part)
    return parts, moved
