"""Register two or more tilted views, and say what is doubtful about it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import numpy as np

from hyperspy_stereo.geometry.affine import compose_affine, invert_affine
from hyperspy_stereo.geometry.views import rotate_incidence, stereo_angle
from hyperspy_stereo.image.burnt_in import without_text
from hyperspy_stereo.registration.by_lines import NoAgreementError
from hyperspy_stereo.registration.by_particles import register_by_particles
from hyperspy_stereo.registration.by_texture import angle_between_axes
from hyperspy_stereo.registration.pair import (
    Alignment,
    LinePose,
    align_by_pose,
    align_tilted,
    checked_image,
    on_working_grid,
)
from hyperspy_stereo.registration.tilt_series import align_series, on_one_grid
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning

MAX_SCALE_CHANGE = 0.018  # relative, between two tilts at one magnification
MAX_ROTATION_DEG = 3.0
HOLDER_ROTATION_PER_TILT = 0.35  # of the image, where a double-tilt holder tilts about g
MAX_RESIDUAL = 0.008  # across the parallax, as a fraction of the longer side
PARTICLE_GRID_PX = 768  # larger images are reduced to this side before particles are sought

# From this stereo angle on, a pair is posed by its lines: see `benchmarks lines tilted-pairs`.
MIN_WIDE_ANGLE_DEG = 8.5
MAX_AXIS_ERROR_DEG = 12.0  # between a given tilt axis and the one that the images show
MIN_ANGLE_TO_ROWS_DEG = 7.0  # of a tilt axis that was found, below which its sense is unsure

# Takes two images (2, H, W), their stereo angle and any known tilt axis in degrees.
PoseFinder = Callable[[np.ndarray, float, float | None], LinePose | None]


@dataclass(frozen=True, eq=False)
class RegisteredViews:
    """Views on one grid, whose parallax runs along the rows."""

    images: np.ndarray  # (V, H, W)
    incidence: np.ndarray  # (V, 2), mrad, in these images
    to_input: np.ndarray  # (2, 3), from their px to those of the reference among the given ones
    report: dict[str, Any]  # as ``StereoPair.align`` describes it


def register_views(
    images: np.ndarray,
    incidence: np.ndarray,
    tilt_axis: float | None,
    min_inliers: int,
    find_pose: PoseFinder,
) -> RegisteredViews:
    """Register images (V, H, W) of `incidence` (V, 2); the arguments are those of ``align()``.

    A pair with a wide angle, or without common features, is given to `find_pose`.
    """
    # Direction of the parallax, degrees: towards the first view from the farthest one.
    step = incidence[0] - incidence
    x, y = step[np.hypot(*step.T).argmax()]
    azimuth = float(np.degrees(np.arctan2(y, x)))
    if tilt_axis is None:
        # Within a degree of the vertical it is the usual axis, which nobody may have set.
        tilt_axis = azimuth if abs(90 - (90 - azimuth) % 180) > 1 else None
    if tilt_axis is not None:  # an axis has no sign: above -90 and up to 90 degrees
        tilt_axis = 90 - (90 - tilt_axis) % 180
    images = without_text(images)

    doubts = []
    # Along the tilt's own direction, whichever it has in the images.
    tilts = rotate_incidence(incidence, -azimuth)
    moved: list[tuple[str, str, np.ndarray]] = []
    if (by_particles := _by_particles(images, tilts[:, 0] / 1000, tilt_axis)) is not None:
        stack, to_input, report = by_particles
    elif len(images) == 2:
        angle = stereo_angle(incidence)
        pair = _align_pair(images, angle, tilt_axis, min_inliers, find_pose)
        stack, to_input = np.stack([pair.left, pair.right]), invert_affine(pair.left_to_aligned)
        names = ["tilt_axis", "tilt_axis_known", "n_inliers", "n_matches", "residual"]
        names += ["parallax", "left_to_aligned", "right_to_aligned"]
        report = {name: getattr(pair, name) for name in names}
        report["matrix"] = pair.matrix_left_to_right
        moved = [("the right image", "the left one", pair.matrix_left_to_right)]
        if pair.residual > MAX_RESIDUAL * max(pair.left.shape):
            doubts.append(
                f"features still lie {pair.residual:.1f} px from each other across the "
                "parallax after the alignment: look at plot_anaglyph() before you trust depths."
            )
    else:
        series = align_series(images, tilts, tilt_axis, min_inliers)
        stack, to_input = series.views, invert_affine(series.to_aligned[series.reference])
        names = ["tilt_axis", "tilt_axis_known", "reference", "moved", "to_aligned", "residual"]
        report = {name: getattr(series, name) for name in (*names, "residual_along")}
        reference, back = f"view {series.reference}", invert_affine(to_input)
        moved = [
            (f"view {view}", reference, compose_affine(invert_affine(matrix), back))
            for view, matrix in enumerate(series.to_aligned)
        ]
    if not report["tilt_axis_known"]:
        taken = f"{report['tilt_axis']:.0f} degrees" if report["tilt_axis"] else "vertical"
        report_doubt(
            f"the images do not show the direction of the tilt axis; it is taken as {taken}, "
            "and depths are wrong where it is not. Give it if you know it: "
            "align(tilt_axis=...).",
            AlignmentWarning,
        )
    max_rotation = MAX_ROTATION_DEG
    if len(images) == 2:
        max_rotation = max(max_rotation, HOLDER_ROTATION_PER_TILT * stereo_angle(incidence))
    for view, other, matrix in moved:
        a, b = matrix[:, 0]
        scale, turn = float(np.hypot(a, b)), float(np.degrees(np.arctan2(b, a)))
        if abs(scale - 1) > MAX_SCALE_CHANGE or abs(turn) > max_rotation:
            doubts.append(
                f"{view} was rotated by {-turn:.1f} degrees and scaled by {1 / scale:.3f} to "
                f"fit {other}. If magnification and scan rotation were the same for both, this "
                "and all depths are wrong: a few lines whose depth changes along the tilt axis "
                "look rotated. Go on without align() where the images are registered already."
            )
    for doubt in doubts:
        report_doubt(doubt, AlignmentWarning)
    opposite = np.cos(np.radians(azimuth - report["tilt_axis"])) < -0.1
    rotated = rotate_incidence(incidence, (180 if opposite else 0) - azimuth)
    return RegisteredViews(stack, rotated.round(9), to_input, report)


def _align_pair(
    images: np.ndarray,
    angle: float,
    tilt_axis: float | None,
    min_inliers: int,
    find_pose: PoseFinder,
) -> Alignment:
    """Align two images by what suits their angle, and by the other way if that finds nothing."""
    is_wide = angle >= MIN_WIDE_ANGLE_DEG
    pose = find_pose(images, angle, tilt_axis) if is_wide else None
    if pose is None or not pose.is_clear:
        try:
            return align_tilted(images[0], images[1], tilt_axis, min_inliers)
        except NoAgreementError:
            pose = pose if is_wide else find_pose(images, angle, tilt_axis)
            if pose is None:
                raise
    if not is_wide:  # the peaks of the two faces merge
        pose = pose._replace(shown_axis=None)
    for doubt in _list_doubts(pose, tilt_axis is not None):
        report_doubt(doubt, AlignmentWarning)
    return align_by_pose(images, pose, tilt_axis is not None)


def _list_doubts(pose: LinePose, is_axis_given: bool) -> list[str]:
    """Return what speaks against the pose of two images, each with its remedy."""
    doubts = []
    if not pose.is_clear:
        doubts.append(
            "The images were aligned by a few lines, which fit little better than by chance. Look "
            "at plot_anaglyph() before you trust the depths."
        )
    if pose.shown_axis is None:
        return doubts
    if angle_between_axes(pose.shown_axis, pose.tilt_axis) > MAX_AXIS_ERROR_DEG:
        doubts.append(
            f"The images show a tilt axis at {pose.shown_axis:.0f} degrees, but the given "
            f"{pose.tilt_axis:.0f} degrees are used. Check tilt_axis, or call align() without it."
        )
    if not is_axis_given and angle_between_axes(pose.tilt_axis, 90) < MIN_ANGLE_TO_ROWS_DEG:
        doubts.append(
            f"The tilt axis, at {pose.tilt_axis:.0f} degrees, runs nearly along the rows, so that "
            "left and right hardly differ and the depths may be mirrored. Give tilt_axis, and "
            "exchange the images if deep and shallow are exchanged."
        )
    return doubts


def _by_particles(
    images: np.ndarray, tilts: np.ndarray, tilt_axis: float | None
) -> tuple[np.ndarray, np.ndarray, dict[str, Any]] | None:
    """Return views, the affine to the reference and the report, if particles register them."""
    names = ("left", "right") if len(images) == 2 else [f"view {v}" for v in range(len(images))]
    checked = [checked_image(image, name) for image, name in zip(images, names, strict=True)]
    small, scale = on_working_grid(checked, PARTICLE_GRID_PX)
    reference = 0 if len(images) == 2 else int(np.abs(tilts - np.median(tilts)).argmin())
    found = register_by_particles(small, tilts, tilt_axis or 0.0, reference)
    if found is None:
        return None
    values = found.values / (scale, scale, 1, 1)
    stack, to_aligned = on_one_grid(checked, values, tilt_axis or 0.0, tilts)
    report: dict[str, Any] = {
        "tilt_axis": tilt_axis or 0.0,
        "tilt_axis_known": tilt_axis is not None or found.shows_axis,
        "particles": found.n_matched,
    }
    if len(images) == 2:
        report |= {
            "n_inliers": found.n_matched,
            "n_matches": found.n_spots,
            "residual": found.residual / scale,
            "parallax": found.parallax / scale,
            "left_to_aligned": to_aligned[0],
            "right_to_aligned": to_aligned[1],
            "matrix": compose_affine(invert_affine(to_aligned[1]), to_aligned[0]),
        }
    else:
        moved = bool(values.any())
        error = moved * found.residual / scale / np.sqrt(found.n_matched)
        report |= {"reference": reference, "moved": moved, "to_aligned": to_aligned}
        report |= {"residual": error, "residual_along": error}
    return stack, invert_affine(to_aligned[reference]), report
