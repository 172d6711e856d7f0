"""A whole specimen drawn from a seed."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.structure import crystal as preset
from hyperspy_stereo.simulation.checks import check_type, is_whole, require
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.specimens import arrangements, boundaries
from hyperspy_stereo.simulation.specimens.foil import (
    random_bend,
    random_orientation,
    random_spots,
    random_wedge,
)
from hyperspy_stereo.simulation.specimens.paths import plane_frame
from hyperspy_stereo.simulation.specimens.systems import (
    Arrangement,
    choose_glide,
    grown_along_c,
    triads,
)

# How often a crystal is drawn.
_CRYSTALS = {"TiAl": 0.25, "GaN": 0.2, "CrMnFeCoNi": 0.2, "Al": 0.15, "Ni": 0.15, "Si": 0.05}
# What builds each kind, and how often it is drawn: in most crystals, and in layers of nitrides.
_ARRANGEMENTS: dict[str, tuple[Callable[..., Arrangement], float, float]] = {
    "line": (partial(arrangements.bowed_lines, n=1), 5, 1),
    "threading": (partial(arrangements.threading_lines, n=1), 3, 8),
    "loop": (arrangements.loop, 2, 1.5),
    "helix": (arrangements.helix, 0.5, 0.3),
    "pile-up": (arrangements.pile_up, 1, 0.3),
    "dipole": (arrangements.dipole, 0.7, 0.5),
    "dissociated": (arrangements.dissociated, 1, 0),
    "junction": (arrangements.junction, 1, 0.3),
    "network": (arrangements.network, 0.35, 0.2),
    "tangle": (arrangements.tangle, 0.4, 0.2),
}
# What `random_specimen` can draw.
KINDS = (*_ARRANGEMENTS, "interface")


def random_specimen(
    seed: int,
    crystal: str | Crystal | None = None,
    size: tuple[float, float] = (512.0, 512.0),
    thickness: float | None = None,
    n_lines: int | None = None,
    kinds: Sequence[str] | str | None = None,
    voltage: float = 200.0,
    distractors: bool = True,
    orientation: FoilOrientation | None = None,
    n_boundaries: int | None = None,
) -> Specimen:
    """Draw a physical scene: a foil with dislocations, boundaries and contamination.

    What is not given is drawn from the seed; the same arguments give the same specimen.

    Parameters
    ----------
    seed : int
        0 or more.
    crystal : str or Crystal, optional
        Such as "TiAl"; one of the presets is drawn by default.
    size : (float, float), default (512.0, 512.0)
        Width and height of the field of view, nm, at least 20.
    thickness : float, optional
        Thickness of the foil at the middle of the field of view, nm; drawn from 80 to 300 by
        default.
    n_lines : int, optional
        Number of dislocations; 0 gives a foil without any. Arrangements are never split: one that
        would exceed the number is left out, except for the first of `kinds`. Lines that leave the
        foil and come back, and those between two nodes, count one by one. By default the density is
        drawn from 1e13 to 2e14 per m^2, but no more lines than can be resolved, and 80 at most.
    kinds : str or sequence of str, optional
        Arrangements to draw from, out of `KINDS`; each occurs at least once if `n_lines` leaves
        room. By default one to four are drawn, always together with single lines.
    voltage : float, default 200.0
        Accelerating voltage, kV.
    distractors : bool, default True
        Blobs, contamination and slip traces on the surfaces. All else is the same without them.
    orientation : FoilOrientation, optional
        How the crystal lies; a usual two-beam condition is drawn by default. Its crystal counts.
    n_boundaries : int, optional
        Number of grain boundaries or lamella boundaries; drawn from 0 to 4 by default, 0 in half
        of the scenes.

    Returns
    -------
    Specimen
        With at least one line that has an absolute g.b above 0.5 (perfect ones: 1 or more) over a
        visible length in a grain near the diffraction condition, if it has lines at all.

    Raises
    ------
    ValueError
        If an argument is invalid, or no line of these kinds is visible with this g.
    TypeError
        If the orientation is not a FoilOrientation.

    Examples
    --------
    >>> specimen = random_specimen(3, crystal="TiAl", size=(256.0, 256.0), n_lines=6)
    >>> specimen.crystal, len(specimen.dislocations) == len(specimen.kinds)
    ('TiAl', True)
    """
    if kinds is not None:
        kinds = (kinds,) if isinstance(kinds, str) else tuple(kinds)
        unknown = [kind for kind in kinds if kind not in KINDS]
        if unknown or not kinds:
            wrong = f"{unknown[0]!r} is no kind" if unknown else "kinds is empty"
            raise ValueError(f"{wrong}; choose from {', '.join(KINDS)}.")
    _check(seed, size, thickness, n_lines, voltage, n_boundaries)
    material = None if crystal is None else preset(crystal)
    if orientation is not None:
        example = "FoilOrientation('Al', zone_axis=(1, 1, 0), g=(0, 0, 2))"
        check_type(orientation, FoilOrientation, "orientation", example)
    if material and orientation and material != orientation.crystal:
        raise ValueError(
            f"crystal is {material.name} but the orientation is one of "
            f"{orientation.crystal.name}; give only one of the two."
        )
    size = (float(size[0]), float(size[1]))
    for attempt in range(40):
        first, shape, grains, lines, dirt = np.random.default_rng([int(seed), attempt]).spawn(5)
        names, weights = zip(*_CRYSTALS.items(), strict=True)
        drawn = preset(str(first.choice(names, p=weights)))
        foil = orientation or random_orientation(material or drawn, first)
        specimen = _bare_foil(foil, shape, grains, size, thickness, voltage, n_boundaries)
        # where nothing visible was drawn, the scene is drawn again from the visible systems
        visible = 0.75 if attempt == 0 else 1.0
        specimen = _with_lines(specimen, foil, n_lines, kinds, visible, lines)
        # at least one line of a scene is visible over some length
        longest = boundaries.visible_lengths(specimen).max(initial=0)
        if n_lines == 0 or longest >= min(20.0, 0.2 * min(size)):
            if distractors:
                # blobs, contamination and the traces of one of the glide planes
                trace = plane_frame(choose_glide(foil, dirt).normal, np.zeros(3)).trace
                azimuth = float(np.degrees(np.arctan2(trace[1], trace[0])))
                specimen = replace(specimen, spots=random_spots(dirt, size, trace_azimuth=azimuth))
            return replace(specimen, seed=int(seed))
    raise ValueError(
        f"no line of the kinds {list(kinds or KINDS)} is visible with g = {foil.g} of "
        f"{foil.crystal.name}: choose another orientation (see burgers.g_dot_b_table) or other "
        "kinds."
    )


def _bare_foil(foil, shape, grains, size, thickness, voltage, n_boundaries) -> Specimen:
    """The foil without lines; `shape` and `grains` are random generators."""
    thick = float(shape.uniform(80, 300)) if thickness is None else float(thickness)
    # lines are drawn narrow and clear at s somewhat above zero, the usual choice, wide at zero
    deviation = shape.uniform(-0.2, 0.6) if shape.random() < 0.35 else shape.uniform(0.6, 2.2)
    beam = foil.two_beam(deviation / foil.two_beam(0.0, voltage).xi_g, voltage)
    wedge, bend = random_wedge(shape, thick), random_bend(shape, beam.xi_g)
    number = int(grains.choice([0, 1, 2, 3, 4], p=[0.5, 0.2, 0.17, 0.08, 0.05]))
    number = number if n_boundaries is None else int(n_boundaries)
    planes = boundaries.lamellae(foil, number, size, thick, grains) if number else ()
    deviations = boundaries.grain_deviations(planes, size, beam.xi_g, grains)
    return Specimen(
        size,
        thick,
        beam,
        boundaries=planes,
        grain_deviations=deviations,
        wedge=wedge,
        bend=bend,
        crystal=foil.crystal.name,
        voltage=float(voltage),
        poisson_ratio=foil.crystal.poisson_ratio,
        orientation=foil.matrix,
    )


def _with_lines(specimen, foil, n_lines, kinds, visible, rng) -> Specimen:
    """Add arrangements until there are enough lines."""
    plan, pool, weights = _plan(specimen, foil, kinds, rng)
    density = 1e13 * 20.0 ** rng.random() * 1e-18
    area, beam = specimen.size[0] * specimen.size[1], specimen.beam
    # length of line per area, 1/nm, above which the images of lines run into each other
    resolved = np.sqrt(1 + (beam.s * beam.xi_g) ** 2) / beam.xi_g
    enough = min(density * area * specimen.thickness, resolved * area)
    lines: list[Dislocation] = []
    names: list[str] = []
    faults: list[StackingFault] = []
    length, misses = 0.0, 0
    while misses < 60:
        missing = (80 if n_lines is None else n_lines) - len(lines)
        if missing <= 0 or (n_lines is None and length >= enough and not plan):
            break
        kind = plan.pop(0) if plan else pool[rng.choice(len(pool), p=weights)]
        part = _placed(kind, specimen, foil, visible, rng)
        inside = boundaries.length_inside(part, specimen)
        fits = len(part.dislocations) <= missing or (kinds is not None and not lines)
        if inside < 5.0 or not fits:
            misses += 1
            continue
        lines += part.dislocations
        names += [part.kind] * len(part.dislocations)
        faults += part.faults
        length += inside
    return replace(specimen, dislocations=tuple(lines), kinds=tuple(names), faults=tuple(faults))


def _plan(specimen, foil, kinds, rng):
    """Kinds that come first, and those that the rest is drawn from with their shares."""
    layers = grown_along_c(foil.crystal)
    impossible = {}
    if not foil.crystal.face_centred:
        impossible["dissociated"] = "has no f.c.c. stacking"
    if not arrangements.joining_systems(foil):
        impossible["junction"] = "has no two glide systems that attract each other"
    if not triads(foil):
        impossible["network"] = "has no three Burgers vectors in a plane that add up to zero"
    shares = {
        name: in_layers if layers else share
        for name, (_, share, in_layers) in _ARRANGEMENTS.items()
        if name not in impossible
    }
    if specimen.boundaries:
        shares["interface"] = 1.5
    if kinds is None:
        names, weights = list(shares), np.array(list(shares.values()), dtype=float)
        number = int(rng.integers(1, 5))
        picked = rng.choice(len(names), number, replace=False, p=weights / weights.sum())
        pool = sorted({names[k] for k in picked} | {"threading" if layers else "line"})
        plan = [name for name in pool if rng.random() < 0.7]
    else:
        pool, plan = list(kinds), list(kinds)
        if "interface" in pool and not specimen.boundaries:
            raise ValueError("kinds with 'interface' need n_boundaries of 1 or more.")
        for name in set(impossible) & set(pool):
            raise ValueError(
                f"{foil.crystal.name} {impossible[name]}, so that {name!r} cannot be drawn; leave "
                "it out of kinds or take another crystal."
            )
    weights = np.array([shares.get(name, 1.0) for name in pool])
    return plan, pool, weights / weights.sum()


def _placed(kind, specimen, foil, visible, rng) -> Arrangement:
    """One arrangement at a random position, cut to the foil and mostly to its grain."""
    u, v = np.linspace(0, specimen.size[0], 5), np.linspace(0, specimen.size[1], 5)
    thickest = float(specimen.thickness_at(u[:, None], v[None]).max())
    if kind == "interface":
        boundary = specimen.boundaries[rng.integers(len(specimen.boundaries))]
        part = boundaries.interface_dislocations(
            foil, boundary, specimen.size, thickest, rng, visible
        )
        return boundaries.cut_to_foil(part, specimen)
    centre = rng.uniform(0.06, 0.94, 2) * specimen.size
    local = float(specimen.thickness_at(*centre))
    # loops lie inside the foil where they are; the others have to reach its faces everywhere
    depth = local if kind == "loop" else thickest
    part = _ARRANGEMENTS[kind][0](
        foil, size=specimen.size, thickness=depth, rng=rng, visible=visible, centre=tuple(centre)
    )
    part = boundaries.cut_to_foil(part, specimen)
    if specimen.boundaries and rng.random() < 0.85:
        grain = int(boundaries.grain_of(specimen.boundaries, np.array([*centre, local / 2])))
        part = boundaries.cut_to_grain(part, specimen.boundaries, grain)
    return part


def _check(seed, size, thickness, n_lines, voltage, n_boundaries) -> None:
    """Refuse invalid numbers, all as ValueError."""

    def at_least(value, least: float) -> bool:
        plain = isinstance(value, int | float | np.number) and not isinstance(value, bool)
        return plain and bool(np.isfinite(value) and value >= least)

    sides = size if isinstance(size, tuple | list | np.ndarray) else ()
    wanted = "width and height of the field of view in nm, each 20 or more"
    require(is_whole(seed), "seed", "a whole number, 0 or more", seed)
    require(len(sides) == 2 and all(at_least(side, 20) for side in sides), "size", wanted, size)
    fits = thickness is None or at_least(thickness, 20)
    require(fits, "thickness", "a number of nm, 20 or more", thickness)
    require(at_least(voltage, 1e-9), "voltage", "a number of kV above 0", voltage)
    for name, count in (("n_lines", n_lines), ("n_boundaries", n_boundaries)):
        fits = count is None or (at_least(count, 0) and int(count) == count)
        require(fits, name, "a whole number, 0 or more", count)
