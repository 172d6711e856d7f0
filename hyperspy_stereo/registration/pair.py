"""Alignment of two tilted views of one specimen, so that parallax runs along the rows."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from skimage.transform import rescale

from hyperspy_stereo.geometry.affine import (
    apply_affine,
    compose_affine,
    invert_affine,
    rotation_affine,
)
from hyperspy_stereo.geometry.overlap import common_rectangle
from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.image.burnt_in import burnt_in
from hyperspy_stereo.image.ridge_detector import STRICT, ridge_probability
from hyperspy_stereo.registration.by_lines import (
    DEEP,
    Lines,
    first_fit,
    line_points,
    refine_by_lines,
    thinned,
)
from hyperspy_stereo.registration.similarity import (
    Displacements,
    ScatterFit,
    fit_with_scatter,
    local_displacements,
    normalise,
    rotation_of,
    warp,
)
from hyperspy_stereo.runtime.threads import in_threads


@dataclass(frozen=True)
class PairLimits:
    """How two tilted views are registered; chosen on simulated pairs."""

    # Differences in the agreement of the lines:
    direction_visible: float = 0.04  # between tilt axes, which shows that there is depth
    direction_better: float = 0.02  # gain for which the tilt axis is moved from the vertical
    direction_worse: float = 0.002  # loss that rules out another tilt axis
    windows_wrong: float = 0.03  # gain without the windows, above which they are not used
    as_good: float = 0.02  # loss that is accepted to avoid an unusual rotation or scale

    many_gain: float = 1.5  # standard errors of a gain, from the scatter between pieces of line
    upright: float = 5.0  # degrees; a tilt axis this close to the vertical is taken as vertical
    window_trust: float = 0.15  # weight of the windows in the refinement by lines
    line_points: int = 1500  # points of the left lines that are used
    usual_rotation: float = 0.5  # degrees, spread of the rotation between two tilts
    usual_scale: float = 0.003  # the same for their scale
    far: float = 6.0  # spreads, beyond which the images are clearly rotated or scaled
    fewest: int = 8  # features and windows from which a similarity is fitted
    # Weakest information on (a, b, tx, ty): they are known to 3 % and 6 px.
    loose: tuple[float, ...] = (1000.0, 1000.0, 0.03, 0.03)

    # px of the working grid:
    overlay_sigma: float = 8.0  # scatter along the parallax after a mere overlay of the lines
    search: tuple[int, ...] = (14, 8)  # largest displacement in each refinement by windows
    reach: int = 12  # by which depth may move a line out of the other view


LIMITS = PairLimits()


WORKING_SIZE = 512  # px; finer detail adds time, not certainty: windows locate to ~0.1 px
SMALLEST = 64  # px, of the images and of their common area
AREA_SAMPLES = 129  # along each side of an image, at which the common area is sought


@dataclass(frozen=True)
class Alignment:
    """How two tilted views fit onto each other, and the two views on their common grid.

    Attributes
    ----------
    matrix_left_to_right : (2, 3)
        ``p_right = M @ (x, y, 1)`` in original pixels: rotation, scale and shift.
    tilt_axis : float
        Angle of the tilt axis from the vertical of the left image, deg, positive from +y towards
        -x (that is, the azimuth of the parallax in the left image). 0 where it was not found.
    tilt_axis_known : bool
        True if the parallax was strong enough to show its direction, or the user gave it.
    n_inliers, n_matches : int
        SIFT matches that agree with the similarity, of all.
    residual : float
        Remaining vertical disparity of the inlying SIFT features, px of the left
        image, robust rms; their own error of 1 px of the working grid included. NaN with fewer
        than 3 of them.
    parallax : float
        Spread of the horizontal disparity of the same features, px of the left image.
    left_to_aligned, right_to_aligned : (2, 3)
        Original pixel (x, y, 1) to aligned pixel, for each view.
    left, right : (H, W) float32
        The aligned views: cropped to the largest upright rectangle that both cover, so that
        no value is extrapolated. Row y of both shows the same features.
    """

    matrix_left_to_right: np.ndarray
    tilt_axis: float
    tilt_axis_known: bool
    n_inliers: int
    n_matches: int
    residual: float
    parallax: float
    left_to_aligned: np.ndarray
    right_to_aligned: np.ndarray
    left: np.ndarray
    right: np.ndarray


class LinePose(NamedTuple):
    """How two tilted images fit onto each other as views of the lines in one foil.

    Attributes
    ----------
    matrix : (2, 3) ndarray
        Similarity from the left image to the right one, which leaves only parallax.
    middle : (2, 3) ndarray
        Affine map of the middle of the foil, from the left image to the right one.
    tilt_axis : float
        Angle of the tilt axis from the vertical of the left image, degrees.
    shown_axis : float or None
        The tilt axis that the images show, if they show one.
    parallax : float
        Distance between the images of the two faces, px.
    residual : float
        Estimated error of `matrix` across the parallax, px.
    is_clear : bool
        Whether the lines fit far better than by chance.
    """

    matrix: np.ndarray
    middle: np.ndarray
    tilt_axis: float
    shown_axis: float | None
    parallax: float
    residual: float
    is_clear: bool

    def enlarged(self, factor: float) -> LinePose:
        """Return the pose for images that are larger by a factor, with the same outer edges."""
        to_large = np.column_stack([factor * np.eye(2), np.full(2, (factor - 1) / 2)])
        matrix, middle = (
            compose_affine(to_large, compose_affine(each, invert_affine(to_large)))
            for each in (self.matrix, self.middle)
        )
        parallax = factor * self.parallax
        residual = factor * self.residual
        return self._replace(matrix=matrix, middle=middle, parallax=parallax, residual=residual)


def checked_image(image: np.ndarray, name: str) -> np.ndarray:
    """An image as float32, or an error that says why it cannot be aligned."""
    image = np.asarray(image)
    if image.ndim != 2:
        raise ValueError(f"The {name} image has {image.ndim} dimensions, 2 (rows, columns) needed.")
    if np.iscomplexobj(image) or image.dtype.kind not in "biuf":
        raise TypeError(
            f"The {name} image has dtype {image.dtype}; real numbers are needed "
            "(take .real, or abs() of a complex image)."
        )
    image = image.astype(np.float32)
    if min(image.shape) < SMALLEST:
        raise ValueError(
            f"The {name} image is {image.shape[1]} x {image.shape[0]} px; at least "
            f"{SMALLEST} x {SMALLEST} are needed to find features."
        )
    if not np.isfinite(image).all():
        raise ValueError(
            f"The {name} image has {np.count_nonzero(~np.isfinite(image))} NaN or infinite values; "
            "replace them, for example with np.nan_to_num(image, nan=np.nanmedian(image))."
        )
    if np.ptp(image) == 0:
        raise ValueError(f"The {name} image is constant ({image.flat[0]}); there is nothing in it.")
    return image


def resampled(image: np.ndarray, to_aligned: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """One view on a common grid (H, W), to which `to_aligned` (2, 3) maps its pixels."""
    back = invert_affine(to_aligned)
    shift = np.round(back[:, 2]).astype(int)
    is_within = (shift >= 0).all() and (shift[::-1] + shape <= image.shape).all()
    is_shift = np.allclose(back[:, :2], np.eye(2), atol=1e-9)
    if is_within and is_shift and np.allclose(back[:, 2], shift, atol=1e-6):
        return image[shift[1] : shift[1] + shape[0], shift[0] : shift[0] + shape[1]].copy()
    return warp(image, back, shape, order=3).astype(np.float32)


def on_working_grid(
    images: Sequence[np.ndarray], size: int = WORKING_SIZE
) -> tuple[list[np.ndarray], float]:
    """Images reduced to the working size, and the factor by which they were scaled."""
    scale = size / max(images[0].shape)
    if scale >= 1:
        return list(images), 1.0
    small = [rescale(image, scale, anti_aliasing=True) for image in images]
    return small, small[0].shape[1] / images[0].shape[1]


def _prior(matrix: np.ndarray) -> np.ndarray:
    """Precision of (a, b, tx, ty): tilts share scale and rotation, unless they clearly differ."""
    rotated = abs(rotation_of(matrix)) > LIMITS.usual_rotation * LIMITS.far
    if rotated or abs(np.hypot(*matrix[:, 0]) - 1) > LIMITS.usual_scale * LIMITS.far:
        return np.zeros(4)
    return np.array([LIMITS.usual_scale**-2, np.radians(LIMITS.usual_rotation) ** -2, 0, 0])


def _by_windows(left, right, matrix, features: Displacements, azimuth: float) -> ScatterFit:
    """Refine by small windows all over the frame, together with the inlying features."""
    prior = _prior(matrix)
    if len(features.points) < LIMITS.fewest:
        fit = ScatterFit(matrix, LIMITS.overlay_sigma, np.diag(LIMITS.loose))
    else:
        fit = fit_with_scatter(features, matrix, azimuth, prior)
    for search in LIMITS.search:
        along = int(min(search + 2 * fit.sigma_along, DEEP * left.shape[1]))
        windows = local_displacements(left, right, fit.matrix, (along, search))
        both = Displacements(*map(np.concatenate, zip(features, windows, strict=True)))
        if len(both.points) < LIMITS.fewest:  # the contrast changed everywhere: lines must do
            break
        fit = fit_with_scatter(both, fit.matrix, azimuth, prior)
    return fit


def _by_lines(
    lines: Sequence[Lines],
    size: np.ndarray,
    first: np.ndarray,
    fit: ScatterFit,
    tilt_axis: float | None,
) -> tuple[np.ndarray, float, bool]:
    """Refine by lines in a frame (width, height): matrix, tilt axis, and whether it is known."""
    left, right = thinned(lines[0], LIMITS.line_points), lines[1]
    # Points that may leave the right view find no partner at any tilt axis, and would dilute the
    # small differences between axes.
    moved = apply_affine(fit.matrix, left[0])
    judged = ((moved > LIMITS.reach) & (moved < size - 1 - LIMITS.reach)).all(axis=1)

    def refined(start, information, azimuth: float = tilt_axis or 0.0, sigma: float = 1e-3):
        azimuth += rotation_of(start)
        return refine_by_lines(left, right, start, azimuth, information, sigma, judged)

    # Windows on one line share its error, so they are worth less than their formal precision.
    loose = np.diag(_prior(fit.matrix) + LIMITS.loose)
    prior = fit.matrix, loose + LIMITS.window_trust * fit.information
    found, alone = refined(*prior), refined(fit.matrix, loose)
    if alone.agreement > found.agreement + LIMITS.windows_wrong:  # the windows were misleading
        found, prior = alone, (fit.matrix, loose)
    # After an unusual rotation or scale, try the shift alone. That includes the `first` estimate:
    # the windows then had no prior, and their result may be wrong yet look usual.
    if not (_prior(first).any() and _prior(found.matrix).any()):
        centre = (size - 1) / 2
        shift = rotation_affine(0.0, centre, apply_affine(found.matrix, centre))
        upright = shift, np.diag(_prior(shift) + LIMITS.loose)
        other = refined(*upright)
        if other.agreement > max(found.agreement - LIMITS.as_good, 0):
            found, prior = other, upright
    if tilt_axis is not None or found.agreement == 0:
        return found.matrix, tilt_axis or 0.0, tilt_axis is not None

    tried = {a: refined(*prior, a).agreement for a in (-60.0, -30.0, 30.0, 60.0, 90.0)}
    if np.ptp([*tried.values(), found.agreement]) <= LIMITS.direction_visible:
        return found.matrix, 0.0, False
    # Also start between these directions: from 30 degrees off, the fit may not converge.
    starts = (-15.0, 15.0, *sorted(tried, key=lambda a: -tried[a])[:2])
    free = max((refined(*prior, a, sigma=10.0) for a in starts), key=lambda f: f.agreement)
    azimuth = 90 - (90 - free.azimuth + rotation_of(free.matrix)) % 180
    # So many pieces of line must gain that it is not the luck of one or two of them.
    gain = found.misfit - free.misfit
    many = gain.sum() > LIMITS.many_gain * np.linalg.norm(gain)
    better = many and free.agreement > found.agreement + LIMITS.direction_better
    if better and abs(azimuth) > LIMITS.upright:
        return free.matrix, azimuth, True
    worse = free.agreement < found.agreement - LIMITS.direction_worse
    return found.matrix, 0.0, abs(azimuth) <= LIMITS.upright or worse


def _spreads(matrix: np.ndarray, azimuth: float, features: Displacements) -> np.ndarray:
    """Robust rms of the features along and across the parallax, px of the left image."""
    if len(features.points) < 3:
        return np.full(2, np.nan)
    axes = rotation_affine(azimuth + rotation_of(matrix))[:, :2]
    residual = (features.targets - apply_affine(matrix, features.points)) @ axes
    residual[:, 0] -= np.median(residual[:, 0])
    return 1.4826 * np.median(np.abs(residual), axis=0) / np.hypot(*matrix[:, 0])


def align_tilted(
    left: np.ndarray,
    right: np.ndarray,
    tilt_axis: float | None = None,
    min_inliers: int = 8,
    seed: int = 0,
) -> Alignment:
    """Align two images of a specimen taken at two tilts, with the parallax along the rows.

    SIFT features and RANSAC give a rotation, a scale and a shift; failing that, the lines do.
    Burnt-in scale bars are ignored. Windows all over the frame and the lines of both views then
    refine the result. Depth moves features in one direction, across the tilt axis, so the fit lets
    every line slide in that direction and brings the disparity across it to zero. Both images are
    rotated so that the direction in which the lines agree best lies along the rows. The tilt axis
    stays vertical unless another is clearly better; ``tilt_axis_known`` is False if the parallax is
    too weak to determine it, or another direction fits about as well.

    Zero disparity ends up near the mean depth of the matches: two tilts give no absolute depth.

    Parameters
    ----------
    left, right : (H, W)
        Real images of the same size and pixel size. The left one is the view with the larger
        incidence along the parallax.
    tilt_axis : float, optional
        Angle of the tilt axis from the vertical in the left image, deg; estimated by default.
    min_inliers : int
        Fewest SIFT matches that must agree, unless lines fit in one way only. Chance gives 3 to 5
        in unrelated images.
    seed : int
        Of RANSAC.

    Raises
    ------
    ValueError
        If an image is not 2D, too small, constant or not finite; if the sizes differ; if neither
        features nor lines agree; if the common area is smaller than 64 px.
    TypeError
        If an image is complex or not numeric.

    Examples
    --------
    >>> from scipy.ndimage import gaussian_filter
    >>> scene = gaussian_filter(np.random.default_rng(0).normal(size=(150, 150)), 2)
    >>> found = align_tilted(scene[6:134, :128], scene[:128, 20:148], tilt_axis=0)
    >>> found.matrix_left_to_right[:, 2].round().tolist()
    [-20.0, 6.0]

    References
    ----------
    D. G. Lowe, Int. J. Computer Vision 60 (2004) 91 (SIFT); M. A. Fischler, R. C. Bolles,
    Commun. ACM 24 (1981) 381 (RANSAC).
    """
    left, right = checked_image(left, "left"), checked_image(right, "right")
    if left.shape != right.shape:
        raise ValueError(
            f"The images differ in size: left {left.shape}, right {right.shape} (rows, columns). "
            "Crop or rebin them to one size with the same pixel size."
        )
    drawn = burnt_in(left, right)  # it does not move, and would vote for "no shift"
    small, scale = on_working_grid([filled(left, drawn), filled(right, drawn)])
    one, other = (normalise(image) for image in small)
    lines = in_threads(lines_of, small)
    matrix, features, n_matches = first_fit(one, other, lines, min_inliers, seed)
    fit = _by_windows(one, other, matrix, features, (tilt_axis or 0.0) + rotation_of(matrix))
    matrix, azimuth, known = _by_lines(lines, np.array(other.shape[::-1]), matrix, fit, tilt_axis)
    parallax, residual = _spreads(matrix, azimuth, features) / scale
    to_small = np.array([[scale, 0, (scale - 1) / 2], [0, scale, (scale - 1) / 2]])
    matrix = compose_affine(invert_affine(to_small), compose_affine(matrix, to_small))

    to_aligned, shape = common_grid(matrix, azimuth, left.shape)
    return Alignment(
        matrix_left_to_right=matrix,
        tilt_axis=float(azimuth),
        tilt_axis_known=bool(known),
        n_inliers=len(features.points),
        n_matches=n_matches,
        residual=float(residual),
        parallax=float(parallax),
        left_to_aligned=to_aligned[0],
        right_to_aligned=to_aligned[1],
        left=resampled(left, to_aligned[0], shape),
        right=resampled(right, to_aligned[1], shape),
    )


def common_grid(
    matrix: np.ndarray, azimuth: float, shape: tuple[int, int]
) -> tuple[np.ndarray, tuple[int, int]]:
    """Return the maps (2, 2, 3) of two views to the upright area that both cover, and its shape."""
    rotation = rotation_affine(-azimuth, (np.array(shape[::-1]) - 1) / 2)
    to_aligned = np.array([rotation, compose_affine(rotation, invert_affine(matrix))])
    box = common_rectangle(list(to_aligned), [shape, shape])
    if box is None or min(box[2] - box[0], box[3] - box[1]) + 1 < SMALLEST:
        size = "nothing" if box is None else f"{box[2] - box[0] + 1} x {box[3] - box[1] + 1} px"
        raise ValueError(
            f"The two images have {size} in common; {SMALLEST} x {SMALLEST} px are needed. "
            f"Shift found: ({matrix[0, 2]:.0f}, {matrix[1, 2]:.0f}) px."
        )
    shape = (box[3] - box[1] + 1, box[2] - box[0] + 1)
    to_aligned[:, :, 2] -= box[:2]
    return to_aligned, shape


def align_by_pose(images: np.ndarray, pose: LinePose, is_axis_given: bool) -> Alignment:
    """Return two images (2, H, W) on a grid that contains all of their common area.

    An upright rectangle within that area would lose up to half of it under an oblique axis. Beyond
    its own edges, each view is blank.
    """
    shape = images.shape[1], images.shape[2]
    to_aligned, _ = common_grid(pose.matrix, pose.tilt_axis, shape)
    last = np.array(shape[::-1]) - 1
    samples = np.linspace(0, 1, AREA_SAMPLES)
    in_left = last * np.dstack(np.meshgrid(samples, samples)).reshape(-1, 2)
    in_right = apply_affine(pose.middle, in_left)
    is_common = (np.abs(in_right - last / 2) <= (last + pose.parallax) / 2).all(axis=1)
    common = np.vstack(
        [
            apply_affine(to_aligned[0], in_left[is_common]),
            apply_affine(to_aligned[1], in_right[is_common].clip(0, last)),
        ]
    )
    first = np.round(common.min(axis=0))
    width, height = np.round(common.max(axis=0) - first + 1).astype(int)
    to_aligned[:, :, 2] -= first

    views = []
    for image, matrix in zip(images.astype(np.float32), to_aligned, strict=True):
        to_padded = invert_affine(matrix) + np.array([0, 0, 1])
        is_inside = warp(np.pad(np.ones(shape, bool), 1), to_padded, (height, width), order=0)
        view = resampled(image, matrix, (height, width))
        views.append(np.where(is_inside, view, np.median(image)))
    return Alignment(
        matrix_left_to_right=pose.matrix,
        tilt_axis=pose.tilt_axis,
        tilt_axis_known=is_axis_given or pose.shown_axis is not None,
        n_inliers=0,
        n_matches=0,
        residual=pose.residual,
        parallax=pose.parallax / np.sqrt(12),  # of depths that are even between the faces
        left_to_aligned=to_aligned[0],
        right_to_aligned=to_aligned[1],
        left=views[0],
        right=views[1],
    )


def lines_of(image: np.ndarray) -> Lines:
    """Centre lines of the dark or bright ridges of a view."""
    return line_points(ridge_probability(image, polarity="auto")[0] > STRICT)
