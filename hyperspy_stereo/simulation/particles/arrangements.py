"""Particles that repel, attract or stick: suspensions in equilibrium, chains, agglomerates."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.checks import require


@dataclass(frozen=True)
class Interaction:
    """Hard core and a smooth well: infinite for h < 0, else -depth exp(-(h - gap)^2 / 2 width^2).

    `h` is the gap between two surfaces, r - (R1 + R2). With depth 0 the particles are hard spheres.
    A Gaussian well is chosen because its g(r) has one smooth peak whose position is known.

    Attributes
    ----------
    depth : float
        Of the well, kT. Negative for a repulsive shoulder.
    gap : float
        Between the surfaces at the bottom of the well, nm. Default 1, a usual ligand shell.
    width : float
        1-sigma of the well, nm, above 0.

    Examples
    --------
    >>> Interaction(depth=2.0, gap=1.0, width=0.4).energy([-0.1, 1.0]).tolist()
    [inf, -2.0]
    """

    depth: float = 0.0
    gap: float = 1.0
    width: float = 0.4

    def __post_init__(self) -> None:
        if not self.width > 0 or not self.gap >= 0 or not np.isfinite(self.depth):
            raise ValueError(
                "An interaction has a finite depth (kT), a gap of at least 0 (nm) and a width "
                f"above 0 (nm); {self.depth!r}, {self.gap!r} and {self.width!r} were given."
            )

    @property
    def reach(self) -> float:
        """Gap beyond which the particles do not feel each other, nm."""
        # beyond 4.5 widths the well is taken as zero: exp(-4.5^2/2) = 4e-5
        return self.gap + 4.5 * self.width if self.depth else 0.0

    def energy(self, gap: ArrayLike) -> np.ndarray:
        """Energy in kT of surfaces `gap` nm apart; infinite where they overlap."""
        h = np.asarray(gap, dtype=np.float64)
        well = -self.depth * np.exp(-((h - self.gap) ** 2) / (2 * self.width**2))
        return np.where(h < 0, np.inf, np.where(h < self.reach, well, 0.0))

    def radial_distribution(
        self, r: ArrayLike, diameter: float, density: float = 0.0
    ) -> np.ndarray:
        """g(r) of equal particles, to first order in the density; shaped like `r`.

        ``g(r) = exp(-U) (1 + density * integral f(s) f(|r - s|) d^3 s)`` with ``f = exp(-U) - 1``:
        Hansen & McDonald, Theory of Simple Liquids (4th ed., 2013), section 3.9. What is left out
        is of second order: below 1 % for volume fractions up to some 0.02 and wells up to 2 kT.

        Parameters
        ----------
        r : array-like
            Distances between centres, nm, above 0.
        diameter : float
            Of the particles, nm.
        density : float
            Particles per nm^3. Default 0: exp(-U) alone.

        Examples
        --------
        >>> Interaction().radial_distribution([4.0, 6.0], diameter=5.0)
        array([0., 1.])
        """
        distance = np.asarray(r, dtype=np.float64)
        boltzmann = np.exp(-self.energy(distance - diameter))
        if density == 0:
            return boltzmann
        end = diameter + max(self.reach, 1e-9)
        step = min(self.width / 20, diameter / 400)
        s = np.linspace(0, end, int(np.ceil(end / step)) + 1)
        mayer = np.exp(-self.energy(s - diameter)) - 1
        first = np.concatenate([[0], np.cumsum((s * mayer)[1:] + (s * mayer)[:-1]) * (s[1] / 2)])
        flat = distance.ravel()[:, None]
        inner = np.interp(flat + s, s, first) - np.interp(np.abs(flat - s), s, first)
        shared = 2 * np.pi / flat[:, 0] * np.trapezoid(s * mayer * inner, s, axis=1)
        return boltzmann * (1 + density * shared.reshape(distance.shape))


def equilibrium(
    radius: ArrayLike,
    size: tuple[float, float],
    thickness: float,
    interaction: Interaction | None = None,
    sweeps: int = 200,
    seed: int = 0,
) -> np.ndarray:
    """Centres of particles in thermal equilibrium in a slab.

    Parameters
    ----------
    radius : array-like of shape (N,)
        Of each particle, nm.
    size : (float, float)
        Width (x) and height (y) of the slab, nm; periodic, so that nothing happens at the borders.
    thickness : float
        Depth in which the *centres* lie, nm: between hard walls.
    interaction : Interaction, optional
        Hard spheres by default.
    sweeps : int
        Attempted moves per particle. Default 200: the start is random, so that a dilute suspension
        needs few.
    seed : int
        Of the random moves.

    Returns
    -------
    numpy.ndarray
        (N, 3): x in 0..width, y in 0..height, z in -thickness/2..thickness/2, nm.

    Raises
    ------
    ValueError
        If a length is not positive, the slab is narrower than three reaches of the interaction, or
        the particles do not fit in at random.

    Examples
    --------
    >>> equilibrium(np.full(50, 2.5), (200, 200), 50, sweeps=20).shape
    (50, 3)
    """
    radii = np.asarray(radius, dtype=np.float64).ravel()
    acting = Interaction() if interaction is None else interaction
    width, height = (float(v) for v in size)
    if radii.size and not (radii > 0).all():
        raise ValueError(f"radius must be positive (nm); {radii.min():g} is among those given.")
    fits = width > 0 and height > 0 and thickness > 0
    require(fits, "size and thickness", "positive lengths in nm", (size, thickness))
    if radii.size == 0:
        return np.zeros((0, 3))
    cut = 2 * radii.max() + acting.reach
    if min(width, height) < 3 * cut:
        raise ValueError(
            f"The slab must be at least three interaction lengths ({3 * cut:.4g} nm) wide; "
            f"{width:g} x {height:g} nm was given. Make it larger or the particles smaller."
        )
    box = np.array([width, height, float(thickness)])
    shape = np.maximum((box / cut).astype(np.int64), 1)
    law = np.array([acting.depth, acting.gap, acting.width, acting.reach])
    points, placed = _settled(radii, box, shape, law, int(sweeps), np.random.default_rng(seed))
    if placed < radii.size:
        share = (4 / 3 * np.pi * radii**3).sum() / box.prod()
        raise ValueError(
            f"Only {placed} of {radii.size} particles could be placed at random (volume fraction "
            f"{share:.2f}): take fewer particles or a larger slab."
        )
    points[:, 2] -= thickness / 2
    return points


@compiled(nogil=True)
def _cell(p, box, shape):
    i = min(int(p[0] / box[0] * shape[0]), shape[0] - 1)
    j = min(int(p[1] / box[1] * shape[1]), shape[1] - 1)
    k = min(int(p[2] / box[2] * shape[2]), shape[2] - 1)
    return i, j, k


@compiled(nogil=True)
def _energy(p, who, points, radii, box, shape, head, after, law):
    """Energy of particle `who` at p, or infinity where it would overlap another."""
    ci, cj, ck = _cell(p, box, shape)
    total = 0.0
    for di in range(-1, 2):
        for dj in range(-1, 2):
            i, j = (ci + di) % shape[0], (cj + dj) % shape[1]
            for k in range(max(ck - 1, 0), min(ck + 2, shape[2])):
                other = head[i, j, k]
                while other >= 0:
                    if other != who:
                        dx, dy = abs(p[0] - points[other, 0]), abs(p[1] - points[other, 1])
                        dx, dy = min(dx, box[0] - dx), min(dy, box[1] - dy)
                        dz = p[2] - points[other, 2]
                        r2 = dx * dx + dy * dy + dz * dz
                        contact = radii[who] + radii[other]
                        if r2 < contact * contact:
                            return np.inf
                        gap = np.sqrt(r2) - contact
                        if gap < law[3]:
                            total -= law[0] * np.exp(-((gap - law[1]) ** 2) / (2 * law[2] ** 2))
                    other = after[other]
    return total


@compiled(nogil=True)
def _settled(radii, box, shape, law, sweeps, rng):
    """Centres of particles placed at random, then moved to equilibrium; and how many fitted."""
    n = len(radii)
    points = np.zeros((n, 3))
    # Each cell holds a linked list of particles: its first one, the next of each, -1 at the end.
    head = np.full((shape[0], shape[1], shape[2]), -1)
    after = np.full(n, -1)
    trial = np.empty(3)
    for who in range(n):
        for _ in range(2000):
            for c in range(3):
                points[who, c] = rng.random() * box[c]
            if _energy(points[who], who, points, radii, box, shape, head, after, law) <= 1e9:
                break
        else:  # the slab counts as full
            return points, who
        cell = _cell(points[who], box, shape)
        after[who], head[cell] = head[cell], who
    longest = min(box[0], box[1], box[2]) / 2
    step = min(2.0 * radii.max(), longest)
    for sweep in range(sweeps):
        accepted = 0
        for _ in range(n):
            who = rng.integers(0, n)
            # Some moves go anywhere: particles that stick would otherwise stay in their clusters.
            anywhere = rng.random() < 0.1
            for c in range(3):
                drawn = rng.random()
                trial[c] = drawn * box[c] if anywhere else points[who, c] + step * (2 * drawn - 1)
            trial[0] %= box[0]
            trial[1] %= box[1]
            if trial[2] < 0 or trial[2] >= box[2]:
                continue
            new = _energy(trial, who, points, radii, box, shape, head, after, law)
            if new == np.inf:
                continue
            old = _energy(points[who], who, points, radii, box, shape, head, after, law)
            if new <= old or rng.random() < np.exp(old - new):
                cell = _cell(points[who], box, shape)
                at = head[cell]
                if at == who:
                    head[cell] = after[who]
                else:
                    while after[at] != who:
                        at = after[at]
                    after[at] = after[who]
                for c in range(3):
                    points[who, c] = trial[c]
                cell = _cell(trial, box, shape)
                after[who], head[cell] = head[cell], who
                accepted += 1
        # The step adapts in the first half only, to accept 0.4 of the moves: later it would disturb
        # the balance.
        if sweep < sweeps // 2:
            step *= 1.1 if accepted > 0.4 * n else 0.9
            step = min(max(step, 0.05 * radii.max()), longest)
    return points, n


def radii(
    count: int, diameter: float, spread: float = 0.0, rng: np.random.Generator | None = None
) -> np.ndarray:
    """Radii (count,) in nm of a log-normal size distribution.

    Parameters
    ----------
    count : int
        Number of particles.
    diameter : float
        Their mean diameter, nm.
    spread : float
        Standard deviation of the diameter over its mean. Default 0, all equal.
    rng : numpy.random.Generator, optional
        Random generator.

    Raises
    ------
    ValueError
        If the diameter is not positive or the spread not in 0..1.

    Examples
    --------
    >>> radii(3, 5.0)
    array([2.5, 2.5, 2.5])
    """
    require(diameter > 0, "diameter", "above 0 nm", diameter)
    require(0 <= spread < 1, "spread", "from 0 to below 1", spread)
    if spread == 0:
        return np.full(count, diameter / 2)
    rng = np.random.default_rng(0) if rng is None else rng
    width = np.sqrt(np.log1p(spread**2))
    return 0.5 * diameter * np.exp(rng.normal(-(width**2) / 2, width, count))


def chain(
    radius: ArrayLike, gap: float = 0.5, bend: float = 30.0, rng: np.random.Generator | None = None
) -> np.ndarray:
    """Centres (N, 3) in nm, with their mean at 0, of a flexible chain of particles.

    Parameters
    ----------
    radius, gap, rng
        As in :func:`agglomerate`.
    bend : float
        1-sigma of the angle between two bonds, degrees. Particles that would overlap are deflected.

    Examples
    --------
    >>> points = chain([2.5, 2.5, 2.5], gap=1.0)
    >>> np.linalg.norm(np.diff(points, axis=0), axis=1).round(6).tolist()
    [6.0, 6.0]
    """
    r = np.asarray(radius, dtype=np.float64)
    rng = np.random.default_rng(0) if rng is None else rng
    points = np.zeros((len(r), 3))
    direction = _unit(rng.normal(size=3))
    for i in range(1, len(r)):
        for attempt in range(60):
            wobble = np.deg2rad(bend) * (1 + attempt / 20) / np.sqrt(2) * rng.normal(size=3)
            trial = _unit(direction + wobble)
            points[i] = points[i - 1] + (r[i - 1] + r[i] + gap) * trial
            gaps = np.linalg.norm(points[: i - 1] - points[i], axis=1)
            if (gaps >= r[: i - 1] + r[i]).all():
                break
        direction = trial
    return points - points.mean(axis=0)


def agglomerate(
    radius: ArrayLike,
    gap: float = 0.5,
    compactness: float = 0.5,
    rng: np.random.Generator | None = None,
) -> np.ndarray:
    """Centres (N, 3) in nm, with their mean at 0, of particles that each stick to an earlier one.

    Parameters
    ----------
    radius : array-like of shape (N,)
        nm.
    gap : float
        Between touching surfaces, nm.
    compactness : float
        0: every particle grows at a random position, which gives loose branched agglomerates; 1: at
        the free position that is nearest to the middle, which gives dense ones.
    rng : numpy.random.Generator, optional
        Random generator.

    Examples
    --------
    >>> agglomerate([2.5] * 10).shape
    (10, 3)
    """
    r = np.asarray(radius, dtype=np.float64)
    rng = np.random.default_rng(0) if rng is None else rng
    points = np.zeros((len(r), 3))
    for i in range(1, len(r)):
        free = np.zeros((0, 3))
        while not len(free):
            to = rng.integers(0, i, 40)
            trial = points[to] + (r[to] + r[i] + gap)[:, None] * _unit(rng.normal(size=(40, 3)))
            gaps = np.linalg.norm(trial[:, None] - points[None, :i], axis=2)
            free = trial[(gaps >= r[:i] + r[i] + 0.999 * gap).all(axis=1)]
        choice = max(1, round(compactness * len(free)))
        distance = np.linalg.norm(free[:choice] - points[:i].mean(axis=0), axis=1)
        points[i] = free[np.argmin(distance)]
    return points - points.mean(axis=0)


def placed_groups(
    groups: list[np.ndarray], size: tuple[float, float], thickness: float, rng: np.random.Generator
) -> np.ndarray:
    """Place randomly rotated groups of particles in a slab, well separated where possible.

    The result is (N, 3) centres in nm, with z from -thickness/2 to thickness/2.

    Parameters
    ----------
    groups : list of (n, 3) arrays
        nm, each about 0.
    size, thickness
        Of the slab, nm; groups are moved inside it, and rotated until they fit.
    rng : numpy.random.Generator
        Random generator.

    Raises
    ------
    ValueError
        If a group does not fit between the surfaces in any orientation.
    """
    from scipy.spatial.transform import Rotation

    box = np.array([*size, thickness], dtype=np.float64)
    middles, reach, placed = np.zeros((0, 3)), np.zeros(0), []
    for group in groups:
        for _ in range(200):
            rotated = Rotation.random(rng=rng).apply(group)
            if (np.ptp(rotated, axis=0) < box).all():
                break
        else:
            raise ValueError(
                f"A group of {len(group)} particles, {np.ptp(group, axis=0).max():.3g} nm long, "
                f"does not fit into {box.tolist()} nm: make the slab thicker or the group smaller."
            )
        low, high = -rotated.min(axis=0), box - rotated.max(axis=0)
        own = np.linalg.norm(rotated, axis=1).max()
        trials = rng.uniform(low, high, (50, 3))
        clear = np.linalg.norm(trials[:, None] - middles, axis=2) - reach - own
        best = trials[np.argmax(clear.min(axis=1))] if len(middles) else trials[0]
        middles, reach = np.vstack([middles, best]), np.append(reach, own)
        placed.append(rotated + best - (0, 0, thickness / 2))
    return np.vstack(placed) if placed else np.zeros((0, 3))


def _unit(v: np.ndarray) -> np.ndarray:
    return v / np.linalg.norm(v, axis=-1, keepdims=True)
