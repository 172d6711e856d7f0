"""Arrangements of dislocations: planes, Burgers vectors and balance, whatever the seed."""

from functools import cache
from itertools import pairwise

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from scipy.ndimage import map_coordinates

from hyperspy_stereo.crystal.burgers import burgers_vectors
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import BurgersFamily, Crystal, Site, crystal
from hyperspy_stereo.simulation.contrast.columns import column_images
from hyperspy_stereo.simulation.dislocation import StackingFault
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.specimens import (
    bowed_lines,
    dipole,
    dissociated,
    glide_systems,
    helix,
    junction,
    lamellae,
    loop,
    loop_systems,
    network,
    pile_up,
    random_orientation,
    tangle,
    threading_lines,
)
from hyperspy_stereo.simulation.specimens.arrangements import pile_up_positions
from hyperspy_stereo.simulation.specimens.systems import triads
from hyperspy_stereo.simulation.two_beam import displacement_change

CRYSTALS = ("TiAl", "GaN", "CrMnFeCoNi", "Al", "Ni", "Si")
FIELD, THICK = (300.0, 240.0), 130.0
seeds = st.integers(0, 2**31)
few = settings(max_examples=15, deadline=None)


def foil_of(name: str, seed: int) -> FoilOrientation:
    return random_orientation(crystal(name), np.random.default_rng(seed))


def plane_of(points: np.ndarray) -> tuple[np.ndarray, float]:
    """Normal of the plane that fits best, and the largest distance from it."""
    centred = points - points.mean(axis=0)
    normal = np.linalg.svd(centred)[2][2]
    return normal, float(np.abs(centred @ normal).max())


@cache
def known_vectors(foil: FoilOrientation) -> np.ndarray:
    return np.array([foil.burgers(b.uvw) for b in burgers_vectors(foil.crystal)])


def is_listed(burgers: np.ndarray, foil: FoilOrientation) -> bool:
    return bool(np.isclose(known_vectors(foil), burgers, atol=1e-9).all(axis=1).any())


def open_ends(lines):
    """Ends of lines that are not continued: position, and b, negative where the line comes in."""
    for line in lines:
        if not line.closed and not line.extend:
            yield line.points[0], line.burgers
            yield line.points[-1], -line.burgers


@few
@given(seed=seeds, name=st.sampled_from(CRYSTALS))
def test_glide_dislocations_lie_in_a_plane_with_their_burgers_vector(seed, name):
    foil, rng = foil_of(name, seed), np.random.default_rng(seed)
    lines = bowed_lines(foil, 2, FIELD, THICK, rng).dislocations
    lines += tangle(foil, FIELD, THICK, rng, n=2).dislocations
    for line in lines:
        normals = [
            s.normal
            for s in glide_systems(foil)
            if np.allclose(np.abs(s.burgers), abs(line.burgers))
        ]
        fits = [
            np.abs((line.points - line.points[0]) @ n).max() < 1e-6 and abs(line.burgers @ n) < 1e-9
            for n in normals
        ]
        assert any(fits)
        top, bottom = line.points[[0, -1], 2]
        assert min(top, bottom) < 0 or max(top, bottom) > THICK or line.extend


@few
@given(seed=seeds)
def test_threading_lines_of_nitride_follow_c(seed):
    foil, rng = foil_of("GaN", seed), np.random.default_rng(seed)
    c = foil.direction((0, 0, 0, 1))
    for line in threading_lines(foil, 4, FIELD, THICK, rng).dislocations:
        chord = line.points[-1] - line.points[0]
        assert abs(chord @ c) / np.linalg.norm(chord) > np.cos(np.radians(25))
        assert is_listed(line.burgers, foil)


def test_threading_lines_of_hexagonal_metals_glide():
    atoms = [Site("Ti", (1 / 3, 2 / 3, 0.25)), Site("Ti", (2 / 3, 1 / 3, 0.75))]
    planes = ((0, 0, 1), (1, 0, 0), (1, 0, 1))
    titanium = Crystal(
        "Ti", (0.295, 0.295, 0.468, 90, 90, 120), atoms, 194, {"Ti": 0.005},
        burgers=(BurgersFamily("a", (1, 0, 0), planes),),
    )  # fmt: skip
    foil = FoilOrientation(titanium, (1, 1, -2, 0), (1, -1, 0, 0))
    lines = threading_lines(foil, 40, FIELD, THICK, np.random.default_rng(0)).dislocations
    chords = np.array([line.points[-1] - line.points[0] for line in lines])
    along = np.abs(chords @ foil.direction((0, 0, 0, 1))) / np.linalg.norm(chords, axis=1)
    assert np.median(along) < np.cos(np.radians(30))


@few
@given(seed=seeds, name=st.sampled_from(CRYSTALS))
def test_loops_are_closed_flat_prismatic_and_inside(seed, name):
    foil, rng = foil_of(name, seed), np.random.default_rng(seed)
    part = loop(foil, FIELD, THICK, rng)
    (line,) = part.dislocations
    assert line.closed and is_listed(line.burgers, foil)
    normal, off = plane_of(line.points[:-1])
    assert off < 1e-6
    # out of its plane: the loop cannot glide in it
    assert abs(normal @ line.burgers) > 0.4 * np.linalg.norm(line.burgers)
    assert line.points[:, 2].min() > 0 and line.points[:, 2].max() < THICK
    perfect = [foil.burgers(b.uvw) for b in burgers_vectors(foil.crystal) if not b.partial]
    is_perfect = any(np.allclose(b, line.burgers) for b in perfect)
    assert len(part.faults) == (0 if is_perfect else 1)


def test_frank_loops_lie_on_the_plane_of_their_fault():
    foil = FoilOrientation("Ni", (1, 1, 0), (0, 0, 2))
    franks = [s for s in loop_systems(foil) if s.kind == "frank"]
    assert len(franks) == 8
    for system in franks:
        assert np.linalg.norm(np.cross(system.normal, system.burgers)) < 1e-12
    nitride = FoilOrientation("GaN", (1, -1, 0, 0), (0, 0, 0, 2))
    faulted = [s for s in loop_systems(nitride) if s.kind.startswith("frank")]
    assert {s.plane for s in faulted} == {(0, 0, 1)}


@few
@given(seed=seeds, radius=st.floats(5, 20), pitch=st.floats(25, 60))
def test_a_helix_winds_about_its_burgers_vector(seed, radius, pitch):
    foil, rng = foil_of("Al", seed), np.random.default_rng(seed)
    (line,) = helix(foil, FIELD, 300.0, rng, radius=radius, pitch=pitch).dislocations
    axis = line.burgers / np.linalg.norm(line.burgers)
    from_axis = line.points - line.points[0]
    along = from_axis @ axis
    away = np.linalg.norm(from_axis - along[:, None] * axis, axis=1)
    # it begins and ends on the axis, and is a full winding away from it in between
    assert away[0] == 0 and away[-1] < 1e-6
    middle = (np.abs(along) > pitch) & (np.abs(along - along[-1]) > pitch)
    assert np.allclose(away[middle], radius, rtol=0.02)
    if middle.any():
        winding = np.hypot(2 * np.pi * radius, pitch) / pitch
        steps = np.linalg.norm(np.diff(line.points[middle], axis=0), axis=1).sum()
        assert steps == pytest.approx(winding * np.ptp(along[middle]), rel=0.06)


@few
@given(seed=seeds, n=st.integers(3, 9), name=st.sampled_from(CRYSTALS))
def test_pile_ups_are_pressed_against_their_head(seed, n, name):
    foil, rng = foil_of(name, seed), np.random.default_rng(seed)
    lines = pile_up(foil, FIELD, THICK, rng, n=n, first_spacing=9.0).dislocations
    assert len(lines) == n
    burgers = lines[0].burgers
    _, off = plane_of(np.concatenate([line.points for line in lines]))
    assert off < 1e-6
    assert all((line.burgers == burgers).all() for line in lines)
    starts = np.array([line.points[0] for line in lines])
    gaps = np.linalg.norm(np.diff(starts, axis=0), axis=1)
    assert (np.diff(gaps) > 0).all()
    assert gaps[0] == pytest.approx(9.0, rel=0.21)


@pytest.mark.parametrize("n", [2, 5, 12])
def test_no_force_is_left_in_a_pile_up(n):
    # lines of the same sign repel with 1 / distance; a constant stress presses all but the locked
    # one towards the head
    x = pile_up_positions(n)
    force = [sum(1 / (x[i] - x[j]) for j in range(n) if j != i) for i in range(1, n)]
    assert np.allclose(force, force[0])


@few
@given(seed=seeds, separation=st.floats(4, 20))
def test_dipoles_have_opposite_burgers_vectors_on_parallel_planes(seed, separation):
    foil, rng = foil_of("TiAl", seed), np.random.default_rng(seed)
    one, two = dipole(foil, FIELD, THICK, rng, separation=separation).dislocations
    np.testing.assert_array_equal(one.burgers, -two.burgers)
    heights = [
        (two.points - one.points) @ s.normal
        for s in glide_systems(foil)
        if abs(s.normal @ one.burgers) < 1e-9
        and np.abs((one.points - one.points[0]) @ s.normal).max() < 1e-6
    ]
    assert any(np.allclose(np.abs(height), separation) for height in heights)
    assert np.linalg.norm(two.points - one.points, axis=1).max() <= separation * np.sqrt(2) + 1e-9


@few
@given(seed=seeds, name=st.sampled_from(("Al", "CrMnFeCoNi", "Si", "TiAl")))
def test_partials_add_up_and_keep_their_distance(seed, name):
    foil, rng = foil_of(name, seed), np.random.default_rng(seed)
    part = dissociated(foil, FIELD, THICK, rng, width=8.0)
    trailing, leading = part.dislocations
    total = trailing.burgers + leading.burgers
    perfect = [s.burgers for s in glide_systems(foil)]
    assert any(np.allclose(total, b) or np.allclose(total, -b) for b in perfect)
    assert is_listed(trailing.burgers, foil) and is_listed(leading.burgers, foil)
    gap = leading.points - trailing.points
    assert np.allclose(np.linalg.norm(gap, axis=1), 8.0)


def circuit_about_edge(fault, n=30):
    """A closed path through the middle of a strip to its positive side and back round `edge_a`."""
    k = len(fault.edge_a) // 2
    a, b = fault.edge_a[k], fault.edge_b[k]
    sense = fault.edge_a[k + 1] - fault.edge_a[k - 1]
    width = np.linalg.norm(b - a)
    normal = np.cross(b - a, sense)
    normal /= np.linalg.norm(normal)
    outside = (a - b) / width
    middle, d = 0.5 * (a + b), 0.4 * width
    corners = [
        middle - d * normal,
        middle + d * normal,
        middle + d * normal + (d + width / 2) * outside,
        middle - d * normal + (d + width / 2) * outside,
        middle - d * normal,
    ]
    t = np.linspace(0, 1, n)[:, None]
    return np.concatenate([p + t * (q - p) for p, q in pairwise(corners)])


@few
@given(seed=seeds, name=st.sampled_from(("Al", "CrMnFeCoNi")))
def test_the_fault_of_partials_closes_the_displacement(seed, name):
    foil, rng = foil_of(name, seed), np.random.default_rng(seed)
    part = dissociated(foil, FIELD, THICK, rng, width=6.0)
    (fault,) = part.faults
    change = displacement_change(list(part.dislocations), circuit_about_edge(fault)).sum(axis=0)
    assert np.linalg.norm(fault.displacement) > 0.1
    np.testing.assert_allclose(change + fault.displacement, 0, atol=1e-6)


@pytest.mark.parametrize("seed", range(6))
def test_the_fault_of_a_loop_closes_the_displacement(seed):
    foil = FoilOrientation("Ni", (1, 1, 0), (0, 0, 2))
    rng = np.random.default_rng(seed)
    frank = [s for s in loop_systems(foil) if s.kind == "frank"][seed]
    part = loop(foil, FIELD, THICK, rng, radius=20.0, system=frank)
    (fault,) = part.faults
    change = displacement_change(list(part.dislocations), circuit_about_edge(fault)).sum(axis=0)
    np.testing.assert_allclose(change + fault.displacement, 0, atol=1e-6)
    np.testing.assert_allclose(fault.edge_a[[0, -1]], fault.edge_b[[0, -1]])


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 5])
def test_images_are_smooth_past_a_partial_and_its_fault(seed):
    # rays on the two sides of a partial are displaced by as much in all, on one side by the fault;
    # with the opposite fault they would differ by 2 b. The planes of these seeds lie flat enough
    # to see it
    foil = FoilOrientation("Ni", (5, 6, 1), (-1, 1, -1), 30.0)
    field, step, rng = (160.0, 160.0), 0.5, np.random.default_rng(seed)
    x = np.arange(0, 160, step)
    part = dissociated(foil, field, 120.0, rng, visible=1, width=40.0, centre=(80, 80))
    (fault,) = part.faults
    inside = (fault.edge_a[:, 2] > 20) & (fault.edge_a[:, 2] < 100)
    edge = fault.edge_a[inside, :2]
    across = np.gradient(edge, axis=0)[:, ::-1] * [1, -1]
    across *= 0.75 / np.linalg.norm(across, axis=1, keepdims=True)
    jumps = []
    for sign in (1, -1):
        signed = StackingFault(fault.edge_a, fault.edge_b, sign * fault.displacement)
        beam, kinds = foil.two_beam(0.015), ("dissociated",) * 2
        specimen = Specimen(field, 120.0, beam, part.dislocations, kinds, (signed,))
        image = column_images(specimen, [[0, 0]], x, x)[0][0]
        sides = [
            map_coordinates(image, (edge + way).T[::-1] / step, order=1)
            for way in (across, -across)
        ]
        jumps.append(np.abs(sides[0] - sides[1]).mean())
    assert jumps[0] < 0.4 * jumps[1]


@few
@given(seed=seeds, name=st.sampled_from(CRYSTALS))
def test_burgers_vectors_are_conserved_at_junctions(seed, name):
    foil, rng = foil_of(name, seed), np.random.default_rng(seed)
    lines = junction(foil, FIELD, THICK, rng).dislocations
    *arms, joined = lines
    first, second = arms[0].burgers, arms[2].burgers
    np.testing.assert_allclose(joined.burgers, first + second, atol=1e-12)
    assert joined.burgers @ joined.burgers < first @ first + second @ second
    for node, sign in ((joined.points[0], 1), (joined.points[-1], -1)):
        total = sign * joined.burgers
        for arm in arms:
            total = total + arm.burgers * np.allclose(arm.points[0], node)
            total = total - arm.burgers * np.allclose(arm.points[-1], node)
        np.testing.assert_allclose(total, 0, atol=1e-12)
        assert 0 < node[2] < THICK


@few
@given(seed=seeds, name=st.sampled_from(CRYSTALS))
def test_networks_are_flat_and_balanced_at_every_node(seed, name):
    foil, rng = foil_of(name, seed), np.random.default_rng(seed)
    lines = network(foil, FIELD, THICK, rng, cells=(3, 2), mesh=30.0).dislocations
    assert plane_of(np.concatenate([line.points for line in lines]))[1] < 1e-6
    ends = list(open_ends(lines))
    positions, vectors = (np.array(column) for column in zip(*ends, strict=True))
    nodes = 0
    for position in positions:
        here = np.linalg.norm(positions - position, axis=1) < 1e-9
        if here.sum() > 1:
            assert here.sum() == 3
            np.testing.assert_allclose(vectors[here].sum(axis=0), 0, atol=1e-12)
            nodes += 1
    assert nodes == 3 * 12  # twelve nodes, three ends each


@pytest.mark.parametrize("name", CRYSTALS)
def test_triads_add_up_to_zero_in_one_plane(name):
    found = triads(foil_of(name, 0))
    assert found
    for three in found:
        assert np.allclose(sum(s.burgers for s in three), 0, atol=1e-12)
        assert all(abs(s.burgers @ three[0].normal) < 1e-9 for s in three)


@pytest.mark.parametrize(
    "call",
    [
        lambda foil, rng: threading_lines(foil, 0, FIELD, THICK, rng),
        lambda foil, rng: bowed_lines(foil, 0, FIELD, THICK, rng),
        lambda foil, rng: tangle(foil, FIELD, THICK, rng, n=0),
        lambda foil, rng: loop(foil, FIELD, THICK, rng, radius=0),
        lambda foil, rng: helix(foil, FIELD, THICK, rng, pitch=-1),
        lambda foil, rng: pile_up(foil, FIELD, THICK, rng, n=1),
        lambda foil, rng: pile_up(foil, FIELD, THICK, rng, first_spacing=0),
        lambda foil, rng: dipole(foil, FIELD, THICK, rng, separation=0),
        lambda foil, rng: dissociated(foil, FIELD, THICK, rng, width=0),
        lambda foil, rng: junction(foil, FIELD, THICK, rng, length=0),
        lambda foil, rng: network(foil, FIELD, THICK, rng, cells=(0, 1)),
        lambda foil, rng: lamellae(foil, -1, FIELD, THICK, rng),
    ],
)
def test_arrangements_say_what_they_need(call):
    foil = FoilOrientation("Al", (1, 1, 0), (0, 0, 2))
    with pytest.raises(ValueError, match=r"at least|above 0|0 or more"):
        call(foil, np.random.default_rng(0))
