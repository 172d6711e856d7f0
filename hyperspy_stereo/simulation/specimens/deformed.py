"""Foils of deformed metals as a laboratory images them: near a zone axis, tilted, and not clean."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.orientation import FoilOrientation, rotated_foil
from hyperspy_stereo.crystal.strong_reflections import is_faint, relative_strength, strongest_zone
from hyperspy_stereo.crystal.structure import Crystal, crystal
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.specimens.foil import random_bend, random_spots, random_wedge
from hyperspy_stereo.simulation.specimens.networks import NetworkStyle, random_network
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

# Zone axes and reflections in them; the usual ones are listed more than once.
_FACE_CENTRED = (
    *[((1, 1, 0), (1, -1, 1)), ((1, 1, 0), (0, 0, 2)), ((1, 1, 2), (1, 1, -1))] * 3,
    ((0, 0, 1), (2, 0, 0)),
    ((0, 0, 1), (2, 2, 0)),
    ((1, 1, 1), (2, -2, 0)),
)
_BODY_CENTRED = (
    *[((1, 1, 1), (1, -1, 0)), ((0, 0, 1), (1, 1, 0)), ((1, 1, 0), (1, -1, 0))] * 2,
    ((0, 0, 1), (2, 0, 0)),
    ((1, 1, 0), (1, -1, 2)),
)
_HEXAGONAL = (
    *[((1, 1, -2, 0), (1, -1, 0, 1)), ((0, 0, 0, 1), (1, 1, -2, 0))] * 2,
    ((1, 1, -2, 0), (1, -1, 0, 0)),
    ((1, 1, -2, 3), (1, -1, 0, 0)),
    ((1, 1, -2, 0), (0, 0, 0, 2)),
)
BODY_CENTRED_GROUP = 229
MAX_SPLIT_NM = 11.0  # partials that are closer count as one line, which lies between them


def log_uniform(rng: np.random.Generator, low: float, high: float) -> float:
    """Draw a number whose logarithm is uniform."""
    return float(np.exp(rng.uniform(np.log(low), np.log(high))))


def usual_orientation(
    rng: np.random.Generator, material: str | Crystal, off_zone: float, azimuth: float
) -> FoilOrientation:
    """Draw a usual reflection, `off_zone` degrees along its band from a zone axis."""
    material = crystal(material)
    conditions: tuple = _FACE_CENTRED
    if material.hexagonal:
        conditions = _HEXAGONAL
    elif relative_strength(material, (1, 1, 0)) > relative_strength(material, (1, 1, 1)):
        conditions = _BODY_CENTRED
    strong = [(zone_axis, g) for zone_axis, g in conditions if not is_faint(material, g)]
    strong = strong or strongest_zone(material)[:1]
    zone_axis, g = strong[rng.integers(len(strong))]
    on_axis = FoilOrientation(material, zone_axis, g, azimuth)
    about_g = np.radians(off_zone * rng.choice([-1, 1])) * on_axis.plane_normal(g)
    return rotated_foil(on_axis, Rotation.from_rotvec(about_g).as_matrix())


def random_style(rng: np.random.Generator, material: Crystal, density: float) -> NetworkStyle:
    """Draw the look of a network: from straight arms between many junctions to smooth curves."""
    is_curved = rng.random() < 0.35
    spacing = density**-0.5 if density else 100.0  # nm between lines
    has_screws = material.space_group == BODY_CENTRED_GROUP or material.hexagonal
    return NetworkStyle(
        density,
        edge_length=spacing * log_uniform(rng, 0.7, 2.2),
        turn_std=rng.uniform(0.3, 0.7) if is_curved else rng.uniform(0.05, 0.35),
        capture_radius=spacing * rng.uniform(0.25, 0.7),
        reactions=int(rng.integers(0, 2) if is_curved else rng.choice([1, 2, 2, 3])),
        tightening=spacing * rng.uniform(0.1, 0.4 if is_curved else 1.2),
        smoothing=2 if is_curved else 0,
        screw_fraction=rng.uniform(0, 0.9) if has_screws else rng.uniform(0, 0.2),
    )


def deformed_foil(
    rng: np.random.Generator,
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    voltage: float,
    excitation_error: float,
    density: float,
    tilt: float,
) -> PreparedFoil:
    """Draw a bent wedge with a network of lines.

    Parameters
    ----------
    rng : numpy.random.Generator
        Random generator.
    orientation : FoilOrientation
        The crystal, and its reflection.
    size, thickness : (float, float), float
        Width and height of the field, and the path of the beam through the foil, nm.
    voltage : float
        Accelerating voltage, kV.
    excitation_error : float
        Of g in the middle of the disc, 1/nm.
    density : float
        Length of line per volume, 1/nm**2.
    tilt : float
        Angle between the normal of the foil and the beam, degrees.
    """
    beam = orientation.two_beam(excitation_error, voltage)
    specimen = Specimen(
        size,
        thickness,
        beam,
        spots=random_spots(rng, size),
        wedge=random_wedge(rng, thickness) * rng.uniform(0.2, 1),
        bend=random_bend(rng, beam.xi_g),
        crystal=orientation.crystal.name,
        voltage=voltage,
        poisson_ratio=orientation.crystal.poisson_ratio,
        orientation=orientation.matrix,
    )
    downhill = rng.uniform(0, 2 * np.pi)
    slope = np.tan(np.radians(tilt)) * np.array([np.cos(downhill), np.sin(downhill)])
    foil = PreparedFoil(specimen, slope)
    lines = random_network(rng, foil, orientation, random_style(rng, orientation.crystal, density))
    return replace(foil, specimen=replace(specimen, dislocations=tuple(lines), kinds=()))


def with_random_preparation(rng: np.random.Generator, foil: PreparedFoil) -> PreparedFoil:
    """Return a foil with dirt, and by chance with split cores, free faces and ion damage."""
    specimen = foil.specimen
    can_split = crystal(specimen.crystal).face_centred and not specimen.faults
    return replace(
        foil,
        split_width=log_uniform(rng, 2.5, MAX_SPLIT_NM) * (can_split and rng.random() < 0.22),
        is_relaxed=bool(rng.random() < 0.45),
        cluster_spacing=log_uniform(rng, 12, 40),
        cluster_radius=log_uniform(rng, 1.2, 3.5) * (rng.random() < 0.15),
        roughness=rng.uniform(0, 1.3),
        dirt=log_uniform(rng, 0.004, 0.03) * (rng.random() < 0.75),
        seed=int(rng.integers(2**31)),
    )
