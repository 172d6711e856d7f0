"""Views of a suspension from any incidences, and what a detector makes of them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage

from hyperspy_stereo.geometry.views import as_incidence, project
from hyperspy_stereo.runtime.compiled import compiled

#: What particles may be: rods are four times as long as wide.
SHAPES = ("sphere", "rod", "cube", "triangle")


@dataclass(frozen=True, eq=False)
class ParticleViews:
    """Images of a suspension, with the truth.

    Attributes
    ----------
    images, clean : (V, H, W) float32 ndarray
        As recorded, and without noise.
    points, radius : (N, 3) and (N,) ndarray
        Centres (x, y from the centre of the first pixel; z from mid slab) and radii, px.
    positions : (V, N, 2) ndarray
        Where each particle appears in each view, px.
    incidence : (V, 2) ndarray
        mrad.
    pixel_size : float
        nm.
    shapes : (N,) ndarray of str
        Of `SHAPES`.
    """

    images: np.ndarray
    clean: np.ndarray
    points: np.ndarray
    radius: np.ndarray
    positions: np.ndarray
    incidence: np.ndarray
    pixel_size: float
    shapes: np.ndarray = field(default_factory=lambda: np.zeros(0, str))


def segment_incidence(stereo_angle: float, segments: int = 4, start: float = 45.0) -> np.ndarray:
    """Incidences (V, 2) in mrad of the segments of an annular detector, inner ring first.

    Parameters
    ----------
    stereo_angle : float
        Between opposite segments of the outermost ring, degrees.
    segments : {2, 4, 8, 12, 16}
        2 or 4: one ring. 8, 12, 16: rings of four whose mean directions grow by equal steps.
    start : float
        Azimuth of the first segment, degrees.

    Raises
    ------
    ValueError
        If there is no such detector.

    Examples
    --------
    >>> segment_incidence(3.0).round(1).tolist()
    [[18.5, 18.5], [-18.5, 18.5], [-18.5, -18.5], [18.5, -18.5]]
    """
    if segments not in (2, 4, 8, 12, 16):
        raise ValueError(f"segments must be 2, 4, 8, 12 or 16; {segments!r} was given.")
    rings, sectors = (1, segments) if segments < 8 else (segments // 4, 4)
    half = np.deg2rad(stereo_angle) / 2 * 1000
    # The mean direction of ring k of equal rings lies at (k + 1/2) ring widths.
    share = (np.arange(rings) + 0.5) / (rings - 0.5)
    azimuth = np.deg2rad(start + 360 / sectors * np.arange(sectors))
    ring = np.column_stack([np.cos(azimuth), np.sin(azimuth)])
    return (half * share[:, None, None] * ring).reshape(-1, 2)


def particle_views(
    points: ArrayLike,
    radius: ArrayLike,
    incidence: ArrayLike,
    shape: tuple[int, int],
    pixel_size: float = 0.4,
    contrast: float = 1.0,
    noise: float = 0.0,
    dose: float | None = None,
    level: float | None = None,
    ice_gradient: float = 0.0,
    blur: float = 0.8,
    defocus: float = 0.0,
    geometry: str = "tiltless",
    seed: int = 0,
    shapes: str | Sequence[str] = "sphere",
    orientation: ArrayLike | None = None,
    background: ArrayLike | None = None,
) -> ParticleViews:
    """Images of particles from several directions, with their truth in px.

    Each sphere adds its projected thickness, 2 sqrt(R^2 - rho^2), as a heavy particle in ice does
    for a detector that counts scattering (or, with a negative contrast, takes away from the bright
    field). Other shapes lie flat and are equally thick all over.

    Parameters
    ----------
    points, radius : array-like of shape (N, 3) and (N,)
        Centres and radii, nm; x, y from the centre of the first pixel, z from the middle of the
        slab.
    incidence : array-like of shape (V, 2)
        mrad.
    shape : (int, int)
        Rows and columns of a view.
    pixel_size : float
        nm.
    contrast : float
        Of the middle of a particle of mean size, in the unit of `level`; negative for dark ones.
    noise : float
        Standard deviation of Gaussian noise of each pixel, in the same unit.
    dose : float, optional
        Electrons per pixel and view that make the ice's level: Poisson noise. None by default.
    level : float, optional
        Of the ice. Default 0, or three times the contrast's size with a dose.
    ice_gradient : float
        Relative change of the ice's level from the left to the right border.
    blur : float
        1-sigma of the probe, px.
    defocus : float
        Depth that is in focus, nm: a shift of all views linear in their incidence.
    geometry : {"tiltless", "tilt"}
        See :func:`hyperspy_stereo.geometry.views.projection_matrices`.
    seed : int
        Of the noise.
    shapes : str or sequence of N str
        Of `SHAPES`; `radius` is that of a circle of the same area.
    orientation : array-like of shape (N,), optional
        Of particles that are not round, degrees from x towards y; drawn by default.
    background : array-like of shape (H, W) or (V, H, W), optional
        A recorded empty image, with its noise, onto which they are painted instead of the ice.

    Raises
    ------
    ValueError
        If the arrays do not fit each other, a radius is not positive or noise is negative.

    Examples
    --------
    >>> particle_views([[10, 10, 0]], [2.0], segment_incidence(3.0), (64, 64)).images.shape
    (4, 64, 64)
    """
    xyz = np.asarray(points, dtype=np.float64).reshape(-1, 3) / pixel_size
    size = np.broadcast_to(np.asarray(radius, dtype=np.float64), len(xyz)) / pixel_size
    theta = as_incidence(incidence)
    if len(size) and not (size > 0).all():
        raise ValueError(f"radius must be positive (nm); {size.min() * pixel_size:g} is given.")
    if noise < 0:
        raise ValueError(f"noise is a standard deviation, at least 0; {noise!r} was given.")
    centre = ((shape[1] - 1) / 2, (shape[0] - 1) / 2)
    positions = project(xyz - (0, 0, defocus / pixel_size), theta, geometry, centre)
    kinds = np.broadcast_to(np.asarray(shapes, str), len(xyz))
    if not np.isin(kinds, SHAPES).all():
        raise ValueError(f"shapes are of {SHAPES}; {sorted(set(kinds) - set(SHAPES))} were given.")
    drawn = np.random.default_rng([seed, 1]).uniform(0, 180, len(xyz))
    degrees = drawn if orientation is None else np.asarray(orientation, float)
    angle = np.broadcast_to(np.radians(degrees), len(xyz))
    height = contrast * size / size.mean() if len(size) else size
    ice = (3 * abs(contrast) if dose else 0.0) if level is None else level
    ice = 0.0 if background is not None else ice
    wedge = ice * (1 + ice_gradient * np.linspace(-0.5, 0.5, shape[1]))
    clean = np.zeros((len(theta), *shape), np.float32)
    for image, xy in zip(clean, positions, strict=True):
        image += wedge
        for number, kind in enumerate(SHAPES):
            own = kinds == kind
            _add_particles(image, xy[own], size[own], height[own], angle[own], number)
        if blur > 0:
            ndimage.gaussian_filter(image, blur, output=image, mode="nearest")
    if background is not None:
        clean += np.asarray(background, np.float32)
    images, rng = clean, np.random.default_rng(seed)
    if dose is not None:
        if not (dose > 0 and ice > 0):
            raise ValueError(f"dose and level must be positive; {dose!r} and {ice!r} were given.")
        counts = rng.poisson(np.maximum(clean, 0) * (dose / ice))
        images = (counts * (ice / dose)).astype(np.float32)
    if noise:
        images = images + np.float32(noise) * rng.standard_normal(clean.shape, dtype=np.float32)
    images = np.array(images, dtype=np.float32)
    return ParticleViews(images, clean, xyz, size, positions, theta, float(pixel_size), kinds)


def particle_stack(
    points: ArrayLike,
    radius: ArrayLike,
    shape: tuple[int, int],
    convergence_angle: float,
    detector: int = 16,
    pixel_size: float = 0.4,
    contrast: float = 1.0,
    dose: float = 100.0,
    blur: float = 0.8,
    seed: int = 0,
) -> np.ndarray:
    """A 4D-STEM scan (H, W, detector, detector) of uint16 counts: each lit pixel is a view.

    Parameters
    ----------
    points, radius, shape, pixel_size, contrast, blur, seed
        As for :func:`particle_views`.
    convergence_angle : float
        Semi-angle of the probe, mrad: the disc fills 0.8 of the detector's width.
    detector : int
        Width of the detector, px.
    dose : float
        Electrons per scan position.

    Examples
    --------
    >>> particle_stack([[5, 5, 0]], [1.0], (16, 16), 30.0, detector=8).shape
    (16, 16, 8, 8)
    """
    axis = (np.arange(detector) - (detector - 1) / 2) / (0.4 * detector)
    v, u = np.meshgrid(axis, axis, indexing="ij")
    inside = np.hypot(u, v) <= 1
    theta = convergence_angle * np.column_stack([u[inside], v[inside]])
    one = particle_views(
        points, radius, theta, shape, pixel_size, contrast, level=3 * abs(contrast), blur=blur
    )
    per_pixel = dose / inside.sum() / (3 * abs(contrast))
    counts = np.random.default_rng(seed).poisson(np.maximum(one.clean, 0) * per_pixel)
    stack = np.zeros((*shape, detector, detector), np.uint16)
    stack[:, :, inside] = counts.transpose(1, 2, 0)
    return stack


@compiled(nogil=True)
def _add_particles(image, positions, radius, height, angle, kind):
    """Add the thickness of particles of one of `SHAPES`, averaged over 4 x 4 points per pixel."""
    subsamples = 4
    rows, columns = image.shape
    for i in range(len(positions)):
        x, y, r = positions[i, 0], positions[i, 1], radius[i]
        c, s = np.cos(angle[i]), np.sin(angle[i])
        far = r * (1.0, 1.9, 1.3, 1.6)[kind]
        for row in range(max(int(y - far - 1), 0), min(int(y + far + 3), rows)):
            for column in range(max(int(x - far - 1), 0), min(int(x + far + 3), columns)):
                total = 0.0
                for a in range(subsamples):
                    dy = (row + (a + 0.5) / subsamples - 0.5 - y) / r
                    for b in range(subsamples):
                        dx = (column + (b + 0.5) / subsamples - 0.5 - x) / r
                        along, across = c * dx + s * dy, c * dy - s * dx
                        if kind == 0:
                            total += np.sqrt(max(1 - dx * dx - dy * dy, 0.0))
                        elif kind == 1:  # sides sqrt(4 pi) and sqrt(pi / 4)
                            total += abs(along) < 1.7725 and abs(across) < 0.4431
                        elif kind == 2:  # side sqrt(pi)
                            total += abs(along) < 0.8862 and abs(across) < 0.8862
                        else:  # the inner circle has a radius of 0.7776
                            slanted = 0.8660 * abs(across) + 0.5 * along
                            total += along > -0.7776 and slanted < 0.7776
                image[row, column] += height[i] * total / subsamples**2
