"""What a real foil has besides its network of lines, drawn at random and added to one.

Each function returns the foil with one thing more, so that several can be chained. The rim comes
last, as it takes away what lies in the hole.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.specimen import Boundary
from hyperspy_stereo.simulation.specimens.deformed import (
    deformed_foil,
    log_uniform,
    usual_orientation,
)
from hyperspy_stereo.simulation.specimens.paths import plane_frame
from hyperspy_stereo.simulation.specimens.preparation import (
    Inclusion,
    PreparedFoil,
    Rim,
    split_into_partials,
)
from hyperspy_stereo.simulation.specimens.systems import choose_glide, glide_systems, loop_systems

FEATURES = ("faults", "wall", "loops", "precipitates", "cavities", "bent", "grain", "edge")

WEDGE_ANGLES_DEG = 12.0, 70.0
BENDING_MRAD = 8.0, 30.0  # by which the lattice turns over the field
MAX_BOUNDARY_DIP_DEG = 50.0  # from edge-on
MIN_BAND_ANGLE_DEG = 20.0  # between the Kikuchi bands that two grains are set up for
SECOND_GRAIN_DENSITY = 1.5e-4  # 1/nm**2, at most
FAULT_WIDTHS_NM = 20.0, 150.0
LONG_LINE_NM, LONG_LINE_POINTS = 1600.0, 33
WALL_SPACINGS_NM = 11.0, 45.0
MIN_WALL_SPACING_NM = 7.0  # in the image
MAX_WALL_TRIALS = 50
# The mean diameter of each population lies in the first range, and all diameters in the second.
Diameters = tuple[tuple[float, float], tuple[float, float]]
LOOP_DIAMETERS_NM = (5.0, 18.0), (3.0, 40.0)
PRECIPITATE_DIAMETERS_NM = (5.0, 18.0), (3.0, 30.0)
CAVITY_DIAMETERS_NM = (6.0, 22.0), (3.0, 45.0)
DIAMETER_LOG_STD = 0.38
COVERAGES = 0.02, 0.16  # the fraction of the image that the discs of a population would cover
MAX_PER_NM2 = 2e-3  # of a population, in the image
MISFITS = 0.003, 0.016
LOOP_CORNERS = 12


def with_features(
    rng: np.random.Generator,
    foil: PreparedFoil,
    orientation: FoilOrientation,
    features: Collection[str],
    bending_mrad: tuple[float, float] = BENDING_MRAD,
) -> PreparedFoil:
    """Return a foil with some of the `FEATURES`; faults need a face-centred crystal."""
    if unknown := sorted(set(features) - set(FEATURES)):
        raise ValueError(f"A foil can have {', '.join(FEATURES)}; got {', '.join(unknown)}.")
    if "faults" in features and orientation.crystal.face_centred:
        foil = with_faults(rng, foil, orientation)
    if "wall" in features:
        foil = with_wall(rng, foil, orientation)
    if "loops" in features:
        foil = with_loops(rng, foil, orientation)
    if "precipitates" in features:
        foil = with_precipitates(rng, foil)
    if "cavities" in features:
        foil = with_cavities(rng, foil)
    if "bent" in features:
        foil = with_bending(rng, foil, rng.uniform(*bending_mrad))
    if "grain" in features:
        foil = with_second_grain(rng, foil, orientation)
    if "edge" in features:
        foil = with_rim(foil, random_rim(rng, foil.specimen.size))
    return foil


def random_rim(rng: np.random.Generator, size: tuple[float, float]) -> Rim:
    """Draw a ragged edge that leaves up to about a third of a field in vacuum."""
    inwards = _unit_vector(rng.uniform(0, 2 * np.pi))
    half_field = np.abs(inwards) @ size / 2
    point = np.divide(size, 2) - rng.uniform(0.25, 0.8) * half_field * inwards
    wavelengths = np.array([600.0, 170.0, 50.0]) * rng.lognormal(0, 0.3, 3)
    amplitudes = wavelengths * rng.uniform(0, 0.04) * rng.uniform(0, 1, 3)
    waves = np.column_stack([amplitudes, wavelengths, rng.uniform(0, 2 * np.pi, 3)])
    gradient = np.tan(np.radians(rng.uniform(*WEDGE_ANGLES_DEG)))
    return Rim(point, inwards, float(gradient), rng.uniform(0, 1), waves)


def with_rim(foil: PreparedFoil, rim: Rim) -> PreparedFoil:
    """Return a foil that is thinned to a hole, without what lay in the part that is gone."""
    foil = replace(foil, rim=rim)
    specimen = foil.specimen
    lines, kinds = [], []
    for line, kind in zip(specimen.dislocations, specimen.kinds, strict=True):
        # A line that borders a fault stays whole, or the fault would lose its edge.
        parts = [line] if kind in ("partial", "loop") else foil.cut(line)
        lines += parts
        kinds += [kind] * len(parts)
    spots = tuple(spot for spot in specimen.spots if rim.distance(*spot.centre) > spot.radii.max())
    specimen = replace(specimen, dislocations=tuple(lines), kinds=tuple(kinds), spots=spots)
    return replace(foil, specimen=specimen)


def with_bending(rng: np.random.Generator, foil: PreparedFoil, mrad: float) -> PreparedFoil:
    """Return a foil whose Kikuchi band moves by `mrad` over the field, and by less along itself."""
    g_length = float(np.linalg.norm(foil.specimen.beam.g))
    across = _random_tilt(rng, 1e-3 * mrad) * g_length
    along = _random_tilt(rng, 1e-3 * mrad * rng.uniform(0, 1))
    return replace(foil, specimen=replace(foil.specimen, bend=across), bend_along_band=along)


def _random_tilt(rng: np.random.Generator, span: float) -> np.ndarray:
    """Draw a polynomial like `Specimen.bend` whose values over the field span `span` about 0."""
    terms = np.zeros((3, 3))
    terms[1, 0], terms[0, 1] = _unit_vector(rng.uniform(0, 2 * np.pi))
    terms[2, 0], terms[1, 1], terms[0, 2] = rng.normal(0, 0.25, 3)
    grid = np.linspace(-1, 1, 9)
    values = np.polynomial.polynomial.polygrid2d(grid, grid, terms)
    terms[0, 0] = -values.mean()
    return terms * span / np.ptp(values)


def with_second_grain(
    rng: np.random.Generator, foil: PreparedFoil, orientation: FoilOrientation
) -> PreparedFoil:
    """Return a foil with an inclined boundary, and any other orientation beyond it."""
    specimen = foil.specimen
    outwards = _unit_vector(rng.uniform(0, 2 * np.pi))
    half_field = np.abs(outwards) @ specimen.size / 2
    position = np.divide(specimen.size, 2) + rng.uniform(0, 0.5) * half_field * outwards
    dip = np.radians(rng.uniform(-MAX_BOUNDARY_DIP_DEG, MAX_BOUNDARY_DIP_DEG))
    point = np.append(position, np.mean(foil.faces_at(*position)))
    boundary = Boundary(point, np.append(np.cos(dip) * outwards, np.sin(dip)))

    azimuth = orientation.azimuth + rng.uniform(MIN_BAND_ANGLE_DEG, 180 - MIN_BAND_ANGLE_DEG)
    other = usual_orientation(rng, orientation.crystal, rng.uniform(0, 25), azimuth)
    excitation_error = rng.uniform(-0.08, 0.08) * float(np.linalg.norm(other.g_vector()))
    density = rng.uniform(0, SECOND_GRAIN_DENSITY)
    settings = specimen.thickness, specimen.voltage or 200.0, excitation_error, density, 0.0
    grain = deformed_foil(rng, other, specimen.size, *settings).specimen
    return replace(foil, boundary=boundary, second_grain=replace(grain, wedge=specimen.wedge))


def with_faults(
    rng: np.random.Generator,
    foil: PreparedFoil,
    orientation: FoilOrientation,
    width_limits: tuple[float, float] = FAULT_WIDTHS_NM,
) -> PreparedFoil:
    """Return a face-centred foil with one to four wide faults between Shockley partials."""
    systems = tuple(
        system
        for system in glide_systems(orientation)
        if sorted(map(abs, system.uvw)) == [0, 0.5, 0.5] and set(map(abs, system.plane)) == {1}
    )
    along = np.linspace(-0.5, 0.5, LONG_LINE_POINTS) * LONG_LINE_NM
    for _ in range(rng.integers(1, 5)):
        glide = choose_glide(orientation, rng, 0.5, systems)
        frame = plane_frame(glide.normal, _random_points(rng, foil, 1)[0])
        sideways, forwards = _unit_vector(rng.uniform(-1.1, 1.1))[::-1]
        bow = rng.normal(0, 12) * np.sin(along / rng.uniform(80, 200) + rng.uniform(0, 2 * np.pi))
        path = np.outer(along, (sideways, forwards)) + np.outer(bow, (forwards, -sideways))
        swelling = 0.25 * np.sin(along / rng.uniform(80, 200) + rng.uniform(0, 2 * np.pi))
        widths = rng.uniform(*width_limits) * (1 + swelling) / 1.25
        line = Dislocation(frame.points(path), glide.burgers, extend=False)
        partials, fault = split_into_partials(line, widths)
        foil = _with_lines(foil, partials, "partial", [fault])
    return foil


def with_wall(
    rng: np.random.Generator, foil: PreparedFoil, orientation: FoilOrientation
) -> PreparedFoil:
    """Return a foil with a tilt boundary: parallel edge dislocations, one above the other."""
    for _ in range(MAX_WALL_TRIALS):
        glide = choose_glide(orientation, rng, 0.85)
        tangent = np.cross(glide.normal, glide.burgers) / np.linalg.norm(glide.burgers)
        tangent = tangent + rng.normal(0, 0.15) * glide.burgers / np.linalg.norm(glide.burgers)
        spacing = log_uniform(rng, *WALL_SPACINGS_NM)
        in_image = abs(np.cross(glide.normal, tangent)[2]) / (np.hypot(*tangent[:2]) + 1e-9)
        if spacing * in_image > MIN_WALL_SPACING_NM:
            break
    middle = _random_points(rng, foil, 1, border=0.25)[0]
    n_each_side = int(np.hypot(*foil.specimen.size) / spacing)
    along = np.linspace(-0.5, 0.5, LONG_LINE_POINTS)[:, None] * LONG_LINE_NM
    waviness = rng.uniform(0, 3) * glide.burgers / np.linalg.norm(glide.burgers)
    lines = []
    for number in range(-n_each_side, n_each_side + 1):
        origin = middle + (number + rng.normal(0, 0.08)) * spacing * glide.normal
        points = origin + along * tangent + rng.normal(0, 1, along.shape) * waviness
        lines += foil.cut(Dislocation(points, glide.burgers, extend=False))
    return _with_lines(foil, lines, "wall")


def with_loops(
    rng: np.random.Generator,
    foil: PreparedFoil,
    orientation: FoilOrientation,
    diameters: Diameters = LOOP_DIAMETERS_NM,
) -> PreparedFoil:
    """Return a foil with small prismatic loops, perfect and faulted, as irradiation leaves them."""
    partial_kinds = {family.kind for family in orientation.crystal.burgers if family.partial}
    systems = loop_systems(orientation)
    angles = np.linspace(0, 2 * np.pi, LOOP_CORNERS + 1)
    circle = np.column_stack([np.cos(angles), np.sin(angles)])
    loops, faults = [], []
    for centre, radius in zip(*_population(rng, foil, *diameters), strict=True):
        system = systems[rng.integers(len(systems))]
        points = plane_frame(system.normal, centre).points(radius * circle)
        points[-1] = points[0]
        loops.append(Dislocation(points, system.burgers * rng.choice([-1, 1])))
        if system.kind in partial_kinds:
            half = LOOP_CORNERS // 2
            faults.append(StackingFault(points[: half + 1], points[half:][::-1], loops[-1].burgers))
    return _with_lines(foil, loops, "loop", faults)


def with_precipitates(
    rng: np.random.Generator, foil: PreparedFoil, diameters: Diameters = PRECIPITATE_DIAMETERS_NM
) -> PreparedFoil:
    """Return a foil with coherent spheres of one misfit; some alloys' scatter less than it."""
    misfit = log_uniform(rng, *MISFITS) * rng.choice([-1, 1])
    emptiness = rng.uniform(0, 0.3) * (rng.random() < 0.3)
    spheres = zip(*_population(rng, foil, *diameters), strict=True)
    added = (Inclusion(centre, radius, misfit, emptiness) for centre, radius in spheres)
    return replace(foil, inclusions=(*foil.inclusions, *added))


def with_cavities(
    rng: np.random.Generator, foil: PreparedFoil, diameters: Diameters = CAVITY_DIAMETERS_NM
) -> PreparedFoil:
    """Return a foil with empty spheres."""
    spheres = zip(*_population(rng, foil, *diameters), strict=True)
    added = (Inclusion(centre, radius, emptiness=1.0) for centre, radius in spheres)
    return replace(foil, inclusions=(*foil.inclusions, *added))


def _population(
    rng: np.random.Generator,
    foil: PreparedFoil,
    mean_diameters: tuple[float, float],
    limits: tuple[float, float],
) -> tuple[np.ndarray, np.ndarray]:
    """Draw the centres (n, 3) and radii (n,) of spheres that lie wholly between the faces."""
    mean = log_uniform(rng, *mean_diameters)
    per_area = min(log_uniform(rng, *COVERAGES) / (np.pi * mean**2 / 4), MAX_PER_NM2)
    count = max(rng.poisson(per_area * np.prod(foil.specimen.size)), 1)
    radii = np.clip(mean * rng.lognormal(0, DIAMETER_LOG_STD, count), *limits) / 2
    centres = _random_points(rng, foil, count)
    top, bottom = foil.faces_at(*centres[:, :2].T)
    fits = (centres[:, 2] - radii > top) & (centres[:, 2] + radii < bottom)
    return centres[fits], radii[fits]


def _random_points(
    rng: np.random.Generator, foil: PreparedFoil, count: int, border: float = 0.0
) -> np.ndarray:
    """Draw points (count, 3) of the foil, not within a fraction `border` of the field's sides."""
    positions = rng.uniform(border, 1 - border, (count, 2)) * foil.specimen.size
    return np.column_stack([positions, rng.uniform(*foil.faces_at(*positions.T))])


def _with_lines(
    foil: PreparedFoil,
    lines: Sequence[Dislocation],
    kind: str,
    faults: Sequence[StackingFault] = (),
) -> PreparedFoil:
    specimen = replace(
        foil.specimen,
        dislocations=(*foil.specimen.dislocations, *lines),
        kinds=(*foil.specimen.kinds, *[kind] * len(lines)),
        faults=(*foil.specimen.faults, *faults),
    )
    return replace(foil, specimen=specimen)


def _unit_vector(angle: float) -> np.ndarray:
    return np.array([np.cos(angle), np.sin(angle)])
