"""The foil itself: which way the crystal lies, wedge, bending, and what lies on its faces."""

from __future__ import annotations

from functools import lru_cache

import numpy as np

from hyperspy_stereo.crystal.extinction import is_allowed
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.simulation.specimen import SurfaceSpot


def random_spots(
    rng: np.random.Generator,
    size: tuple[float, float],
    mean_number: float = 4.0,
    trace_azimuth: float | None = None,
) -> tuple[SurfaceSpot, ...]:
    """Draw dirt: small dark blobs, wide faint patches, now and then a bright hole or slip traces.

    Semi-axes are 2 to 14 nm (blobs) or 30 to 150 nm (patches, which absorb 12 % at most); traces
    are up to 3 nm by half of the field.

    Parameters
    ----------
    rng : numpy.random.Generator
        Random generator.
    size : (float, float)
        Width and height of the field, nm.
    mean_number : float, default 4.0
        Mean number of small blobs in a field of 512 x 512 nm; a third of the scenes have none.
    trace_azimuth : float, optional
        Direction in degrees of slip traces, the thin straight steps that dislocations have left on
        a face; a fifth of the scenes then have one to four of them. None by default.

    Examples
    --------
    >>> all(spot.absorption < 1 for spot in random_spots(np.random.default_rng(1), (512, 512)))
    True
    """
    area = size[0] * size[1] / 512.0**2
    dirty = rng.random() < 2 / 3
    blobs = rng.poisson(mean_number * area) if dirty else 0
    patches = rng.poisson(0.8 * min(area, 4.0)) if dirty else 0
    spots = []
    for number in range(blobs + patches):
        if number < blobs:
            radius = np.exp(rng.uniform(np.log(2.0), np.log(14.0)))
            loss = rng.uniform(0.05, 0.55) if rng.random() < 0.85 else -rng.uniform(0.03, 0.2)
        else:
            radius, loss = rng.uniform(30, 150), rng.uniform(0.02, 0.12)
        centre = rng.uniform(0, 1, 2) * size
        radii = radius * np.array([1.0, rng.uniform(0.5, 1.0)])
        azimuth, on_exit = float(rng.uniform(0, 180)), bool(rng.random() < 0.5)
        spots.append(SurfaceSpot(centre, radii, azimuth, float(loss), on_exit))
    if trace_azimuth is not None and rng.random() < 0.2:
        # parallel steps of one glide plane, dark or bright
        loss = rng.uniform(0.04, 0.2) * rng.choice([-1, 1])
        for _ in range(rng.integers(1, 5)):
            centre = rng.uniform(0, 1, 2) * size
            radii = np.array([rng.uniform(0.1, 0.5) * max(size), rng.uniform(1.0, 3.0)])
            absorption, on_exit = float(loss * rng.uniform(0.6, 1.0)), bool(rng.random() < 0.5)
            spots.append(SurfaceSpot(centre, radii, trace_azimuth % 180.0, absorption, on_exit))
    return tuple(spots)


# Zone axes and the reflections in them that are used most.
_CUBIC = (
    ((1, 1, 0), ((1, -1, 1), (0, 0, 2), (2, -2, 0))),
    ((0, 0, 1), ((2, 0, 0), (2, 2, 0))),
    ((1, 1, 2), ((1, 1, -1), (2, -2, 0))),
)
_HEXAGONAL = (
    ((0, 0, 0, 1), ((1, 1, -2, 0), (1, -1, 0, 0))),
    ((1, -1, 0, 0), ((0, 0, 0, 2), (1, 1, -2, 0))),
    ((1, 1, -2, 0), ((0, 0, 0, 2), (1, -1, 0, 0))),
)
_CONDITIONS = {
    "TiAl": (
        ((1, 1, 0), ((0, 0, 2), (1, -1, 1), (2, -2, 0))),
        ((1, 0, 1), ((1, 1, -1), (0, 2, 0), (2, 0, -2))),
        ((0, 1, 0), ((0, 0, 2), (2, 0, 0))),
    ),
    "Si": (((1, 1, 0), ((1, -1, 1), (0, 0, 4), (2, -2, 0))), ((0, 0, 1), ((2, 2, 0), (4, 0, 0)))),
}


def random_orientation(crystal: Crystal, rng: np.random.Generator) -> FoilOrientation:
    """Draw an orientation that is usual for two-beam images.

    It is 3 to 22 degrees off a low-index zone axis about g, with g in any direction of the image.

    Parameters
    ----------
    crystal : Crystal
        A preset, or another one: its conditions are those of hexagonal crystals if it is, else
        those of cubic ones; forbidden reflections are left out.
    rng : numpy.random.Generator
        Random generator.

    Raises
    ------
    ValueError
        If the crystal has none of the reflections that are drawn from.

    Examples
    --------
    >>> from hyperspy_stereo.crystal.structure import crystal
    >>> random_orientation(crystal("GaN"), np.random.default_rng(0)).crystal.name
    'GaN'
    """
    conditions = _allowed_conditions(crystal)
    zone, reflections = conditions[rng.integers(len(conditions))]
    g = reflections[rng.integers(len(reflections))]
    zones = _zones_near(crystal, zone, g)
    return FoilOrientation(crystal, zones[rng.integers(len(zones))], g, rng.uniform(0, 360))


@lru_cache(maxsize=64)
def _allowed_conditions(crystal: Crystal) -> tuple[tuple[tuple, tuple], ...]:
    """Zone axes, each with those of its usual reflections that the crystal has."""
    usual = _HEXAGONAL if crystal.hexagonal else _CONDITIONS.get(crystal.name, _CUBIC)
    allowed = []
    for zone, reflections in usual:
        present = tuple(g for g in reflections if is_allowed(crystal, crystal.plane_indices(g)))
        if present:
            allowed.append((zone, present))
    if not allowed:
        raise ValueError(
            f"{crystal.name} has none of the usual reflections: give orientation="
            f"FoilOrientation({crystal.name}, zone_axis, g) with one that it has."
        )
    return tuple(allowed)


@lru_cache(maxsize=64)
def _zones_near(crystal: Crystal, zone: tuple, g: tuple) -> tuple[tuple[int, ...], ...]:
    """Whole-number directions perpendicular to g, 3 to 22 degrees from a zone axis."""
    along = np.array(crystal.direction_indices(zone), float) @ crystal.direct
    k = np.arange(-12, 13)
    candidates = np.stack(np.meshgrid(k, k, k, indexing="ij"), axis=-1).reshape(-1, 3)
    candidates = candidates[(candidates @ np.array(crystal.plane_indices(g))) == 0]
    candidates = candidates[candidates.any(axis=1)]
    vectors = candidates @ crystal.direct
    vectors /= np.linalg.norm(vectors, axis=1, keepdims=True)
    angle = np.degrees(np.arccos(np.clip(vectors @ (along / np.linalg.norm(along)), -1, 1)))
    near = candidates[(angle > 3) & (angle < 22)]
    return tuple(map(tuple, near.tolist()))


def random_wedge(rng: np.random.Generator, thickness: float) -> np.ndarray:
    """Draw a `Specimen.wedge`, nm: the thickness changes by at most 40 % and stays above 40 nm.

    Parameters
    ----------
    rng : numpy.random.Generator
        Random generator.
    thickness : float
        At the middle of the field, nm.

    Examples
    --------
    >>> random_wedge(np.random.default_rng(0), 100.0)[0, 0].tolist()
    0.0
    """
    slope = rng.uniform(0, 0.28) * thickness
    # not thinner than 40 nm, unless the foil itself is
    return _polynomial(
        rng, slope, 0.04 * thickness, min(0.4 * thickness, max(thickness - 41.0, 0.0))
    )


def random_bend(rng: np.random.Generator, extinction: float) -> np.ndarray:
    """Draw a `Specimen.bend`, 1/nm: s changes by at most 1.5 / extinction.

    Parameters
    ----------
    rng : numpy.random.Generator
        Random generator.
    extinction : float
        Extinction distance, nm.

    Examples
    --------
    >>> bool(abs(random_bend(np.random.default_rng(0), 50.0)).max() < 1.5 / 50)
    True
    """
    strength = rng.uniform(0, 1) ** 1.5
    return _polynomial(rng, 1.2 * strength, 0.5 * strength, 1.5) / extinction


def _polynomial(
    rng: np.random.Generator, slope: float, curvature: float, most: float
) -> np.ndarray:
    """Random terms up to second order, scaled down where their sum could exceed `most`."""
    angle = rng.uniform(0, 2 * np.pi)
    terms = np.zeros((3, 3))
    terms[1, 0], terms[0, 1] = slope * np.cos(angle), slope * np.sin(angle)
    terms[2, 0], terms[1, 1], terms[0, 2] = curvature * rng.normal(0, 0.5, 3)
    largest = np.abs(terms).sum()
    return terms * min(1.0, most / largest) if largest > 0 else terms
