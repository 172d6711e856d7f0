"""Joint fit of all particles in one or several views, with the error of each.

Every pixel is the sum of the particles that cover it, so overlapping particles share their light
correctly. This is crowded-field stellar photometry (P. B. Stetson, Publ. Astron. Soc. Pac. 99
(1987) 191), here in three dimensions and with a radius.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray
from scipy.spatial import cKDTree

from hyperspy_stereo.particles.kernels import (
    first_blocks,
    normal_equations,
    shared_information,
    sweep,
)
from hyperspy_stereo.particles.profile import ParticleShape, ProfileTable, profile_table
from hyperspy_stereo.runtime.threads import in_threads


class Cameras(NamedTuple):
    """How views show points in space: r = matrices @ (x, y, z) + shifts, px."""

    matrices: np.ndarray  # (V, 2, 3)
    shifts: np.ndarray  # (V, 2)
    gains: np.ndarray  # (V,) brightness of particles in each view relative to their common height
    noise: np.ndarray  # (V,) 1-sigma of a pixel

    def seen(self, points: NDArray) -> NDArray:
        """(V, N, 2) positions of points (N, 3), px."""
        return np.einsum("vij,nj->vni", self.matrices, points) + self.shifts[:, None]

    def view(self, v: int) -> Cameras:
        """The camera of one view."""
        return Cameras(*(part[v : v + 1] for part in self))

    def binned(self, factor: float) -> Cameras:
        """The cameras of images that are binned by `factor`, for points in binned pixels."""
        shifts = (self.shifts - (factor - 1) / 2) / factor
        return Cameras(self.matrices, shifts, self.gains, self.noise / factor)


def one_view(noise: float) -> Cameras:
    """One view that shows (x, y) as they are."""
    return Cameras(np.eye(2, 3)[None], np.zeros((1, 2)), np.ones(1), np.array([float(noise)]))


class Prior(NamedTuple):
    """Prior knowledge of a particle, px."""

    radius: float  # mean and 1-sigma of the radius
    spread: float
    depth: float | None = None  # 1-sigma of z about 0; None if z is not fitted (a single view)

    def arrays(self) -> NDArray:
        """(2, 5): mean and precision of x, y, z, height, radius."""
        fixed = 1e12  # a precision that lets nothing move
        depth = fixed if self.depth is None else 1 / self.depth**2
        return np.array([[0, 0, 0, 0, self.radius], [0, 0, depth, 0, 1 / self.spread**2]], float)


def fit_particles(
    residual: NDArray[np.float32],
    params: NDArray,
    cameras: Cameras,
    shape: ParticleShape,
    prior: Prior,
    table: ProfileTable,
    sweeps: int = 12,
    threads: bool = False,
    first: NDArray[np.bool_] | None = None,
    tolerance: float = 0.2,
) -> NDArray:
    """Fit particles (N, 5) until steps are below `tolerance` sigma, updating the residual."""
    fitted = np.array(params, dtype=np.float64)
    if len(fitted) == 0:
        return fitted
    reach = table.grid[3]
    limits = step_limits(shape, cameras, float(np.median(fitted[:, 3])))
    moved = np.full(len(fitted), np.inf) if first is None else np.where(first, np.inf, 0.0)
    pairs = _overlapping(fitted, cameras, reach)
    # Particles are sorted into strips along y, and alternate strips are fitted in parallel. Two
    # that are farther apart than `safe` in x of the first view share no pixel in any view, even
    # after the fit.
    x = cameras.seen(fitted[:, :3])[..., 0]
    safe = 2 * (fitted[:, 4].max() + reach) + np.ptp(x - x[0], axis=1).max() + 24
    strip = ((x[0] - x[0].min()) // max(safe, 96)).astype(int)
    order = np.lexsort((fitted[:, 1], strip))
    strips = np.split(order, np.flatnonzero(np.diff(strip[order])) + 1)
    for _ in range(sweeps):
        active = moved >= tolerance
        # A converged particle is fitted again if a neighbour has moved.
        disturbed = pairs[active[pairs].any(axis=1)]
        active[disturbed] = True
        if not active.any():
            break

        def step(some: NDArray, active: NDArray = active) -> None:
            which = some[active[some]]
            sweep(residual, fitted, cameras, table, prior.arrays(), limits, which, moved)

        for alternate in (strips[::2], strips[1::2]):
            if threads:
                in_threads(step, alternate)
            elif alternate:
                step(np.concatenate(alternate))
    return fitted


def step_limits(shape: ParticleShape, cameras: Cameras, height: float) -> NDArray:
    """(5,) longest steps of x, y, z, height and radius in one pass of a fit."""
    lateral = 0.25 * shape.radius
    deep = lateral / max(np.abs(cameras.matrices[:, :, 2]).max(), 1e-3)
    return np.array([lateral, lateral, deep, 0.5 * max(height, 1e-12), 0.15 * shape.radius])


def sigma_of(covariance: NDArray) -> NDArray:
    """(N, 5) 1-sigma of the parameters from their covariances."""
    return np.sqrt(np.maximum(np.diagonal(covariance, axis1=1, axis2=2), 1e-30))


def own_sigma(information: NDArray, prior: Prior) -> NDArray:
    """(N, 5) 1-sigma of the parameters of each particle as if it stood alone."""
    # A particle that no view shows, or of no height, has no information: its errors are huge.
    return sigma_of(np.linalg.inv(information + np.diag(prior.arrays()[1] + 1e-9)))


def covariances(
    params: NDArray,
    cameras: Cameras,
    images: NDArray[np.float32],
    prior: Prior,
    table: ProfileTable,
) -> NDArray:
    """Covariance of the parameters of each particle, (N, 5, 5), its neighbours included."""
    pairs = _overlapping(params, cameras, table.grid[3])
    shared = shared_information(pairs, params, cameras, table, *images.shape[1:])
    own = normal_equations(images, params, cameras, table)[0] + np.diag(prior.arrays()[1] + 1e-9)
    # Each pair in both directions, sorted by the first particle.
    first, second = np.concatenate([pairs, pairs[:, ::-1]]).T
    order = np.lexsort((second, first))
    blocks = np.concatenate([shared, shared.transpose(0, 2, 1)])[order]
    start = np.searchsorted(first[order], np.arange(len(params) + 1))
    # More than eight neighbours do not occur in practice.
    return first_blocks(own, np.ascontiguousarray(blocks), start, second[order], 8)


def position_bound(
    shape: ParticleShape, height: float, cameras: Cameras, radius_known: bool = True
) -> NDArray:
    """Smallest 1-sigma of x, y, z (px) that white noise allows for an isolated particle.

    The Cramer-Rao bound with the height unknown, from the Fisher information: the sum over views
    and pixels of (df/dp)(df/dq) / noise^2. For V equal views inclined by theta about the beam it is
    sigma_x = s / sqrt(V) and ``sigma_z = s / sqrt(sum |theta|^2)``, s the bound of one view.

    Parameters
    ----------
    shape : ParticleShape
        Radius, exponent and blur.
    height : float
        Of the particle, in the unit of the noise.
    cameras : Cameras
        A single view gives the bound of a detection, with 0 for z.
    radius_known : bool
        Whether the radius is that of the population; by symmetry it hardly matters.

    Examples
    --------
    >>> bound = position_bound(ParticleShape(6.0), 1.0, one_view(0.3))
    >>> bool(0.1 < bound[0] < 0.3 and bound[2] == 0)
    True
    """
    half = int(np.ceil(shape.radius + shape.reach)) + 2
    centred = cameras._replace(shifts=np.full_like(cameras.shifts, half))
    flat = not cameras.matrices[:, :, 2].any()
    prior = Prior(shape.radius, 1e-6 if radius_known else 1e6, None if flat else 1e9)
    one = np.array([[0.0, 0.0, 0.0, height, shape.radius]])
    empty = np.zeros((len(cameras.matrices), 2 * half + 1, 2 * half + 1), np.float32)
    sigma = sigma_of(covariances(one, centred, empty, prior, profile_table(shape)))[0, :3]
    return np.where([False, False, flat], 0.0, sigma)


def _overlapping(params: NDArray, cameras: Cameras, reach: float) -> NDArray[np.int64]:
    """(m, 2) pairs of particles that share pixels in a view, each once, smaller index first."""
    pairs = [np.zeros((0, 2), np.int64)]
    furthest = 2 * (params[:, 4].max(initial=0.0) + reach)
    for seen in cameras.seen(params[:, :3]) if len(params) > 1 else ():
        near = cKDTree(seen).query_pairs(furthest, output_type="ndarray")
        distance = np.linalg.norm(seen[near[:, 0]] - seen[near[:, 1]], axis=1)
        # Blurred rims that only touch do not change an error.
        pairs.append(near[distance < params[near, 4].sum(axis=1) + 0.5 * reach])
    key = np.unique(np.concatenate(pairs) @ np.array([max(len(params), 1), 1]))
    return np.column_stack(np.divmod(key, max(len(params), 1)))
