"""Where views show a point in space, and back: incidence, parallax, projection, triangulation."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.affine import affine_scale, apply_affine, as_affine
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

# Ratio of the narrowest to the widest spread of views above which no direction stands out.
ALIKE = 0.7

# A view at right angles to the beam (1571 mrad) shows no parallax that could be used; what lies
# beyond this is most likely given in another unit.
MAX_MRAD = 1500.0


def as_incidence(incidence: ArrayLike) -> np.ndarray:
    """Check incidences (V, 2) or (2,), theta_x and theta_y in mrad; return them as (V, 2).

    Raises
    ------
    ValueError
        If the shape is another one, or an angle is not finite or beyond 1500 mrad.
    TypeError
        If they are not numbers, or not two for every view.

    Examples
    --------
    >>> as_incidence((50, 0))
    array([[50.,  0.]])
    """
    try:
        out = np.array(incidence, dtype=np.float64)
    except TypeError, ValueError:
        raise TypeError(
            "Incidences are numbers, theta_x, theta_y in mrad for each view, such as "
            f"[(50, 0), (-50, 0)]; {incidence!r} was given."
        ) from None
    if out.ndim == 1 and out.shape == (2,):
        out = out[None]
    if out.ndim != 2 or out.shape[1] != 2:
        raise ValueError(
            "Incidences are (views, 2) arrays of theta_x, theta_y in mrad; an array of shape "
            f"{out.shape} was given."
        )
    if not np.isfinite(out).all():
        raise ValueError("The incidences contain numbers that are not finite (NaN or infinity).")
    if np.abs(out).max(initial=0.0) > MAX_MRAD:
        raise ValueError(
            f"An incidence of {np.abs(out).max():.4g} mrad is no view through a foil: the unit is "
            "mrad (1 degree = 17.45 mrad)."
        )
    return out


def slopes(incidence: ArrayLike) -> np.ndarray:
    """Slopes tan(theta), (V, 2), of incidences in mrad: displacement per unit of depth.

    Examples
    --------
    >>> slopes([[100.0, 0.0]]).round(6)
    array([[0.100335, 0.      ]])
    """
    return np.tan(as_incidence(incidence) / 1000.0)


def sines(incidence: ArrayLike) -> np.ndarray:
    """Displacement in a tilted view per unit of depth: sin(theta) towards theta."""
    theta = as_incidence(incidence)
    tilt = np.linalg.norm(theta, axis=1, keepdims=True) / 1000.0
    # sinc keeps the limit at zero tilt: sin(t) / t = 1.
    return theta / 1000.0 * np.sinc(tilt / np.pi)


def incidence_from_slopes(slope: ArrayLike) -> np.ndarray:
    """Incidences (V, 2) in mrad from slopes tan(theta); the inverse of :func:`slopes`.

    Examples
    --------
    >>> incidence_from_slopes([[0.1, 0.0]]).round(3)
    array([[99.669,  0.   ]])
    """
    return as_incidence(1000.0 * np.arctan(np.asarray(slope, dtype=np.float64)))


def incidence_pair(angle: float) -> np.ndarray:
    """Incidences (2, 2) in mrad of views `angle` degrees apart: the left one at +angle/2.

    Raises
    ------
    ValueError
        If the angle is not between 0 and 90 degrees.

    Examples
    --------
    >>> incidence_pair(8).round(3)
    array([[ 69.813,   0.   ],
           [-69.813,   0.   ]])
    """
    angle = check_stereo_angle(angle)
    half = 1000.0 * np.deg2rad(angle) / 2
    return np.array([[half, 0.0], [-half, 0.0]])


def check_stereo_angle(angle: float) -> float:
    """Return a stereo angle in degrees, or explain what is wrong with it."""
    try:
        value = float(angle)
    except TypeError, ValueError:
        raise TypeError(f"A stereo angle is one number in degrees; {angle!r} was given.") from None
    if not 0 < value < 90:
        hint = (
            " Two views from one direction hold no depth."
            if value == 0
            else " If left and right are exchanged, exchange the images, not the sign."
            if value < 0
            else ""
        )
        raise ValueError(
            f"A stereo angle lies above 0 and below 90 degrees; {angle!r} was given.{hint}"
        )
    return value


def stereo_angle(incidence: ArrayLike) -> float:
    """The largest angle between two views, degrees, of incidences (V, 2) in mrad.

    Raises
    ------
    ValueError
        If there are fewer than two views.

    Examples
    --------
    >>> round(stereo_angle([[50, 0], [-50, 0]]), 4)
    5.7296
    """
    theta = as_incidence(incidence)
    if len(theta) < 2:
        raise ValueError("A stereo angle needs at least two views; one incidence was given.")
    largest = np.linalg.norm(theta[:, None] - theta[None], axis=-1).max()
    return float(np.rad2deg(largest / 1000.0))


def parallax_axis(incidence: ArrayLike) -> np.ndarray:
    """Unit vector along which incidences (V, 2) spread; its larger component is positive.

    Views are rotated so that the Kikuchi line runs along their rows. A set that spreads about
    equally in all directions, such as one that fills the disc, therefore gets that of the rows.

    Examples
    --------
    >>> parallax_axis([[0, 40], [0, 0], [0, -40]]) + 0.0
    array([0., 1.])
    >>> parallax_axis([[0, 40], [38, 0], [0, -40], [-38, 0]])
    array([1., 0.])
    """
    theta = as_incidence(incidence)
    _, spread, axes = np.linalg.svd(theta - theta.mean(axis=0))
    if len(spread) == 2 and spread[1] >= ALIKE * spread[0]:
        return np.array([1.0, 0.0])
    return axes[0] * np.sign(axes[0][np.abs(axes[0]).argmax()])


def rotate_incidence(incidence: ArrayLike, angle: float, flip: bool = False) -> np.ndarray:
    """Incidences (V, 2) in the scan frame from those in the detector frame.

    Parameters
    ----------
    incidence : array-like of shape (V, 2)
        mrad, detector axes (x = column, y = row of the pattern).
    angle : float
        Scan rotation psi, degrees: R = [[cos, -sin], [sin, cos]] on (x, y), y down.
    flip : bool
        The detector is mirrored: its y is negated before the rotation. A mirrored detector
        mirrors depth, so this must be right. Default False.

    Examples
    --------
    >>> rotate_incidence([[10.0, 0.0]], 90).round(9)
    array([[ 0., 10.]])
    """
    theta = as_incidence(incidence)
    if flip:
        theta = theta * (1.0, -1.0)
    c, s = np.cos(np.deg2rad(angle)), np.sin(np.deg2rad(angle))
    return theta @ np.array([[c, -s], [s, c]]).T


GEOMETRIES = ("tilt", "tiltless")


def check_geometry(geometry: str) -> str:
    """Return the name of a geometry, or say which two there are."""
    if geometry not in GEOMETRIES:
        raise ValueError(
            f'geometry must be "tilt" (the specimen was tilted between the images) or "tiltless" '
            f"(one scan, inclined rays); {geometry!r} was given."
        )
    return geometry


def disparity_per_depth(angle: float, geometry: str = "tiltless") -> float:
    """Disparity per unit of depth, of a symmetric pair with a stereo angle phi in degrees.

    That is 2 tan(phi/2) for the geometry "tiltless", and 2 sin(phi/2) for "tilt".

    Examples
    --------
    >>> round(disparity_per_depth(10), 6), round(disparity_per_depth(10, "tilt"), 6)
    (0.174977, 0.174311)
    """
    half = np.deg2rad(check_stereo_angle(angle)) / 2
    return float(2 * (np.tan(half) if check_geometry(geometry) == "tiltless" else np.sin(half)))


def depth_from_disparity(
    disparity: ArrayLike, angle: float, geometry: str = "tiltless"
) -> np.ndarray:
    """Depth along the beam from the disparity d = x_right - x_left, in the same unit.

    Zero disparity is depth 0; nothing is recentred. Only differences of depth are measured: a
    defocus adds a shift that is linear in the incidence, as a depth does. For `angle` (degrees)
    and `geometry` see :func:`disparity_per_depth`.

    Examples
    --------
    >>> float(depth_from_disparity(17.4977, 10).round(3))
    100.0
    """
    return np.asarray(disparity, dtype=np.float64) / disparity_per_depth(angle, geometry)


def disparity_from_depth(depth: ArrayLike, angle: float, geometry: str = "tiltless") -> np.ndarray:
    """Disparity from depth, in the same unit; the inverse of :func:`depth_from_disparity`.

    Examples
    --------
    >>> float(disparity_from_depth(100.0, 10).round(3))
    17.498
    """
    return np.asarray(depth, dtype=np.float64) * disparity_per_depth(angle, geometry)


def depth_sigma(sigma: ArrayLike, angle: float, geometry: str = "tiltless") -> np.ndarray:
    """1-sigma of the depth from that of the disparity, as :func:`depth_from_disparity`.

    Examples
    --------
    >>> float(depth_sigma(0.5, 10).round(2))
    2.86
    """
    return np.asarray(sigma, dtype=np.float64) / disparity_per_depth(angle, geometry)


def view_offsets(incidence: ArrayLike, geometry: str = "tiltless") -> np.ndarray:
    """Offsets b, (V, 2), of views with incidences in mrad: view v shows a feature at r_mid + b_v d.

    d is the disparity of a symmetric pair with the stereo angle of the whole set, so that
    ``b_v = -(slope_v - mean slope) / (2 tan(phi/2))``, with sines in place of tangents for tilted
    views. For a symmetric pair along x these are (-0.5, 0) and (0.5, 0).

    Raises
    ------
    ValueError
        If there are fewer than two views, or all views look from one direction.

    Examples
    --------
    >>> view_offsets([[50, 0], [0, 0], [-50, 0]]).round(6) + 0.0
    array([[-0.5,  0. ],
           [ 0. ,  0. ],
           [ 0.5,  0. ]])
    """
    theta = as_incidence(incidence)
    angle = stereo_angle(theta)
    if angle < 1e-9:
        raise ValueError("All views look from the same direction: there is no parallax to use.")
    per_depth = disparity_per_depth(angle, geometry)
    displacement = slopes(theta) if geometry == "tiltless" else sines(theta)
    return -(displacement - displacement.mean(axis=0)) / per_depth


def projection_matrices(
    incidence: ArrayLike, geometry: str = "tiltless", centre: ArrayLike = (0.0, 0.0)
) -> tuple[np.ndarray, np.ndarray]:
    """Matrices A, (V, 2, 3), and shifts t, (V, 2), with r = A @ (x, y, z) + t for each view.

    Parameters
    ----------
    incidence : array-like of shape (V, 2)
        mrad, in the frame of the image.
    geometry : {"tiltless", "tilt"}
        "tiltless": r = (x, y) - tan(theta) z. "tilt": parallel projection of the specimen tilted
        by ``|theta|`` towards theta, about an axis through `centre` and z = 0: along theta
        r - c = (r0 - c) cos(theta) - z sin(theta), across it nothing changes.
    centre : (x, y)
        A point of the tilt axis, same unit as the points; without effect for "tiltless".

    Examples
    --------
    >>> matrices, shifts = projection_matrices([[100, 0]])
    >>> matrices.round(4)
    array([[[ 1.    ,  0.    , -0.1003],
            [ 0.    ,  1.    , -0.    ]]])
    """
    theta = as_incidence(incidence)
    views = len(theta)
    matrices = np.zeros((views, 2, 3))
    shifts = np.zeros((views, 2))
    if check_geometry(geometry) == "tiltless":
        matrices[:, 0, 0] = matrices[:, 1, 1] = 1
        matrices[:, :, 2] = -slopes(theta)
        return matrices, shifts
    middle = np.asarray(centre, dtype=np.float64)
    tilt = np.linalg.norm(theta, axis=1) / 1000.0
    safe = np.where(tilt > 0, tilt * 1000.0, 1.0)
    towards = theta / safe[:, None]
    shorten = towards[:, :, None] * towards[:, None, :] * (np.cos(tilt) - 1)[:, None, None]
    matrices[:, :, :2] = np.eye(2) + shorten
    matrices[:, :, 2] = -sines(theta)
    shifts = middle - matrices[:, :, :2] @ middle
    return matrices, shifts


def project(
    points: ArrayLike,
    incidence: ArrayLike,
    geometry: str = "tiltless",
    centre: ArrayLike = (0.0, 0.0),
) -> np.ndarray:
    """Where points (N, 3) appear: (V, N, 2) for incidences (V, 2), or (N, 2) for one (2,).

    The other arguments are those of :func:`projection_matrices`.

    Raises
    ------
    ValueError
        If `points` is not (N, 3), or the incidences or the geometry are not valid.

    Examples
    --------
    >>> project([[10.0, 20.0, 100.0]], (50.0, 0.0)).round(3)
    array([[ 4.996, 20.   ]])
    """
    xyz = np.asarray(points, dtype=np.float64)
    if xyz.ndim != 2 or xyz.shape[1] != 3:
        raise ValueError(f"Points in space are an (N, 3) array of x, y, z; {xyz.shape} was given.")
    matrices, shifts = projection_matrices(incidence, geometry, centre)
    views = np.einsum("vij,nj->vni", matrices, xyz) + shifts[:, None, :]
    return views[0] if np.ndim(incidence) == 1 else views


def triangulate(
    positions: ArrayLike,
    incidence: ArrayLike,
    geometry: str = "tiltless",
    centre: ArrayLike = (0.0, 0.0),
    sigma: float | ArrayLike = 1.0,
) -> tuple[np.ndarray, np.ndarray]:
    """Points in space from their positions in views, by weighted least squares.

    Parameters
    ----------
    positions : array-like of shape (V, N, 2)
        x, y in each view; NaN where a view does not show the point.
    incidence, geometry, centre
        As in :func:`projection_matrices`; V >= 2.
    sigma : float or array-like of shape (V,)
        1-sigma of a position along each axis, unit of the positions. Default 1: the result is
        then the error per unit of position error.

    Returns
    -------
    points, sigma : (N, 3) ndarray
        x, y, z and their 1-sigma; NaN where fewer than two views show the point.

    Raises
    ------
    ValueError
        If the shapes do not fit each other, there are fewer than two views, the views look from
        one direction, or a sigma is not positive.

    Examples
    --------
    >>> views = [[50.0, 0.0], [0.0, 30.0], [-50.0, 0.0]]
    >>> points, sigma = triangulate(project([[10.0, 20.0, 100.0]], views), views)
    >>> points.round(6)
    array([[ 10.,  20., 100.]])
    """
    theta = as_incidence(incidence)
    seen = np.asarray(positions, dtype=np.float64)
    if seen.ndim != 3 or seen.shape[2] != 2 or seen.shape[0] != len(theta):
        raise ValueError(
            f"Positions are a (views, points, 2) array with one view per incidence; shape "
            f"{seen.shape} was given with {len(theta)} incidences."
        )
    if len(theta) < 2:
        raise ValueError("Depth needs at least two views; one incidence was given.")
    spread = np.broadcast_to(np.asarray(sigma, dtype=np.float64), (len(theta),))
    if not (spread > 0).all():
        raise ValueError(f"sigma must be positive; {sigma!r} was given.")
    matrices, shifts = projection_matrices(theta, geometry, centre)
    points = np.full((seen.shape[1], 3), np.nan)
    errors = np.full((seen.shape[1], 3), np.nan)
    shown = np.isfinite(seen).all(axis=2)
    # Points seen in the same subset of views share one pseudo-inverse.
    patterns, member = np.unique(shown, axis=1, return_inverse=True)
    for i in range(patterns.shape[1]):
        use = patterns[:, i]
        if use.sum() < 2:
            continue
        inverse = _pseudo_inverse(matrices[use], spread[use])
        which = member.ravel() == i
        offset = (seen[use][:, which] - shifts[use][:, None]).transpose(1, 0, 2)
        points[which] = offset.reshape(len(offset), -1) @ inverse.T
        errors[which] = np.sqrt((inverse**2) @ np.repeat(spread[use] ** 2, 2))
    return points, errors


def lift(
    points: ArrayLike,
    disparity: ArrayLike,
    offsets: ArrayLike,
    incidence: ArrayLike,
    geometry: str = "tiltless",
    centre: ArrayLike = (0.0, 0.0),
    view: int = 0,
) -> tuple[np.ndarray, float]:
    """Points in space from positions in one view and their disparities.

    The disparity says where every other view shows the point, r_u = r_v + (b_u - b_v) d; those
    positions are triangulated. For a symmetric tilt-less pair this is z = d / (2 tan(phi/2)) and
    x = (x_left + x_right) / 2; for a symmetric tilted pair z = d / (2 sin(phi/2)) and
    x - c = ((x_left + x_right)/2 - c) / cos(phi/2).

    Parameters
    ----------
    points : array-like of shape (N, 2)
        x, y in view `view`, px.
    disparity : array-like of shape (N,)
        px, scale of the pair.
    offsets : array-like of shape (V, 2)
        b, px per px of disparity; (-0.5, 0) and (0.5, 0) for a pair.
    incidence, geometry, centre
        As in :func:`projection_matrices`.
    view : int
        The view that `points` belong to.

    Returns
    -------
    points : numpy.ndarray
        (N, 3), px.
    depth_per_disparity : float
        dz/dd, which also turns the sigma of a disparity into that of the depth.

    Raises
    ------
    ValueError
        If the shapes do not fit, the offsets contradict the incidences, or the views are in
        reversed order (depth would be mirrored).

    Examples
    --------
    >>> b, theta = [[-0.5, 0], [0.5, 0]], [[50.0, 0.0], [-50.0, 0.0]]
    >>> xyz, scale = lift([[10.0, 5.0]], [2.0], b, theta)
    >>> xyz.round(3), round(scale, 4)
    (array([[11.   ,  5.   , 19.983]]), 9.9917)
    """
    theta = as_incidence(incidence)
    b = as_offsets(offsets, len(theta))
    xy = np.asarray(points, dtype=np.float64)
    d = np.asarray(disparity, dtype=np.float64)
    if xy.ndim != 2 or xy.shape[1] != 2 or d.shape != (len(xy),):
        raise ValueError(
            f"Points are (N, 2) and disparities (N,); shapes {xy.shape} and {d.shape} were given."
        )
    if not 0 <= view < len(theta):
        raise ValueError(f"There is no view {view} among {len(theta)} views.")
    matrices, _ = projection_matrices(theta, geometry, centre)
    displacement = (b - b.mean(axis=0)).ravel()
    step = _pseudo_inverse(matrices, np.ones(len(matrices))) @ displacement
    explained = matrices.reshape(-1, 3) @ step
    size = np.linalg.norm(displacement)
    # A rotation of 6 degrees, or a wrong order of the views, leaves more than a tenth unexplained.
    if size == 0 or np.linalg.norm(explained - displacement) > 0.1 * size:
        raise ValueError(
            "The offsets of the views do not follow from their incidences: parallax must run along "
            "the incidences' difference. Take offsets = geometry.view_offsets(incidence), "
            "with the incidences in the frame of the (rectified) images."
        )
    if step[2] <= 0:
        raise ValueError(
            "The views are in reversed order: the left view (view 0) is the one with the larger "
            "incidence along the parallax axis. Exchange the incidences or the images; depth "
            "would be mirrored."
        )
    seen = xy[None] + (b - b[view])[:, None, :] * d[None, :, None]
    return triangulate(seen, theta, geometry, centre)[0], float(step[2])


def as_offsets(offsets: ArrayLike | None, views: int) -> np.ndarray:
    """Check the offsets of views (where each shows a feature, px per px of disparity)."""
    if offsets is None:
        if views != 2:
            raise ValueError(f"{views} views need their offsets: geometry.view_offsets(incidence).")
        return np.array([[-0.5, 0.0], [0.5, 0.0]])
    b = np.array(offsets, dtype=np.float64)
    if b.shape != (views, 2) or not np.isfinite(b).all():
        raise ValueError(
            f"The offsets of {views} views are a ({views}, 2) array of finite numbers; shape "
            f"{b.shape} was given."
        )
    return b


def _pseudo_inverse(matrices: np.ndarray, sigma: np.ndarray) -> np.ndarray:
    """(3, 2V) weighted inverse of stacked projections; refuses views without parallax."""
    weight = np.repeat(1.0 / sigma, 2)
    stacked = matrices.reshape(-1, 3)
    if np.linalg.svd(stacked, compute_uv=False)[-1] < 1e-7:
        raise ValueError(
            "The views look from the same direction (stereo angle 0): depth cannot be found."
        )
    return np.linalg.pinv(stacked * weight[:, None]) * weight[None, :]


@dataclass(frozen=True, eq=False)
class ViewGeometry:
    """How the views of a specimen show it, and where their pixels lie in the scan.

    Points, depths and disparities are in px of the images.
    """

    incidence: np.ndarray  # (V, 2), mrad, in the frame of the images
    kind: str = "tiltless"  # or "tilt", see `projection_matrices`
    image_shape: tuple[int, int] | None = None
    pixel_size: float = 1.0  # units per px
    units: str = "px"
    to_scan: np.ndarray | None = None  # (2, 3), from px of the images to px of the unrotated scan
    scan_shape: tuple[int, int] | None = None

    @property
    def centre(self) -> tuple[float, float]:
        """x, y of the middle of the images, px; a tilt axis runs through it."""
        if self.image_shape is not None:
            return (self.image_shape[1] - 1) / 2, (self.image_shape[0] - 1) / 2
        if self.kind == "tilt":
            raise ValueError(
                "The tilt axis is at the centre of the images, whose shape is not known: give "
                "image_shape=(rows, columns)."
            )
        return 0.0, 0.0

    @property
    def scan_angle(self) -> float:
        """Direction of the rows of the views in the scan, degrees from x towards y."""
        to_scan = as_affine(self.to_scan)
        return float(np.degrees(np.arctan2(to_scan[1, 0], to_scan[0, 0])))

    @property
    def is_rotated_scan(self) -> bool:
        """Whether these are views of one scan, which were rotated against it."""
        return self.kind == "tiltless" and self.scan_shape is not None and self.scan_angle != 0

    @property
    def scan_step(self) -> float:
        """Distance of the positions of the scan in `units`; without a scan, that of the pixels."""
        return self.pixel_size / affine_scale(as_affine(self.to_scan))

    def upright(self, points: np.ndarray) -> np.ndarray:
        """Return points (..., 2 or 3) in `units` as the scan stands, from its first position."""
        moved = np.array(points, float)
        in_scan = apply_affine(self.to_scan, moved[..., :2] / self.pixel_size)
        moved[..., :2] = in_scan * self.scan_step
        return moved

    @property
    def offsets(self) -> np.ndarray:
        """(V, 2): where each view shows a feature, px per px of disparity."""
        return view_offsets(self.incidence, self.kind)

    @property
    def disparity_per_depth(self) -> float:
        """Disparity between the outermost views, px per px of depth."""
        return disparity_per_depth(stereo_angle(self.incidence), self.kind)

    def project(self, points: ArrayLike, incidence: ArrayLike | None = None) -> np.ndarray:
        """Where points (N, 3) appear: (V, N, 2), or (N, 2) in the view of one `incidence`."""
        seen_from = self.incidence if incidence is None else incidence
        return project(points, seen_from, self.kind, self.centre)

    def lift(
        self, points: ArrayLike, disparity: ArrayLike, offsets: ArrayLike | None = None
    ) -> tuple[np.ndarray, float]:
        """Points in space (N, 3) from those of the first view, and depth per disparity."""
        offsets = self.offsets if offsets is None else offsets
        return lift(points, disparity, offsets, self.incidence, self.kind, self.centre)


def check_stereo_angles(values: Iterable[object]) -> list[float]:
    """Return stereo angles in degrees, and warn if they seem to be in another unit."""
    angles = [real_number(value, "stereo_angle", "degrees") for value in values]
    largest = max(angles, default=1.0)
    as_mrad = f"if it was meant in mrad, give {np.rad2deg(largest / 1000):.3g}."
    if largest >= 90:
        raise ValueError(
            f"stereo_angle is in degrees and lies below 90 degrees, got {largest:g}: {as_mrad}"
        )
    angles = [check_stereo_angle(angle) for angle in angles]
    if largest > 30:
        report_doubt(
            f"stereo_angle is in degrees, and no two images of a foil are {largest:g} degrees "
            f"apart: {as_mrad}",
            CalibrationWarning,
        )
    if largest < 0.3:  # lines in a foil would hardly move by a pixel
        report_doubt(
            f"stereo_angle is in degrees, and {largest:.3g} degrees contain hardly any "
            f"parallax: if it was meant in radians, give {np.rad2deg(largest):.3g}.",
            CalibrationWarning,
        )
    return angles


def incidence_of_tilts(tilts: np.ndarray, geometry: str) -> np.ndarray:
    """Return the incidences (V, 2) in mrad of a specimen's tilts (V,) in degrees."""
    if geometry != "tilt":
        raise ValueError(
            "one number for each view is the tilt of a specimen in degrees, but these "
            'views are of one exposure (geometry="tiltless"): give rows (theta_x, theta_y) '
            'in mrad, or set_incidence(tilts, "tilt").'
        )
    if not np.abs(tilts).max() <= 85:  # a foil seen edge-on shows nothing
        raise ValueError(
            f"tilts are in degrees, between -85 and 85, got {tilts.tolist()}. Rows "
            "(theta_x, theta_y) are in mrad."
        )
    return np.column_stack([1000 * np.deg2rad(tilts), np.zeros(len(tilts))])
