"""Which Burgers vectors are left where the answer is known."""

import numpy as np
import pytest
from diffpy.structure import Atom, Lattice, Structure
from orix.crystal_map import Phase

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystallography.candidates import SEVERAL, burgers_candidates, line_labels
from hyperspy_stereo.simulation import FoilOrientation, burgers_vectors, random_specimen

TIAL = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2), azimuth=90.0)
IRON = Phase(
    "Fe", 229, structure=Structure([Atom("Fe", (0, 0, 0))], Lattice(2.87, 2.87, 2.87, 90, 90, 90))
)
TITANIUM = Phase(
    "Ti",
    194,
    structure=Structure(
        [Atom("Ti", (1 / 3, 2 / 3, 0.25))], Lattice(2.951, 2.951, 4.684, 90, 90, 120)
    ),
)


def network(lines, depth_error=2.0, seed=0):
    rng = np.random.default_rng(seed)
    noise = np.array([0.3, 0.3, depth_error])
    points = [line + noise * rng.normal(size=line.shape) for line in lines]
    index = np.repeat(np.arange(len(points)), [len(p) for p in points])
    return DislocationNetwork(
        np.concatenate(points), index, np.full(len(index), depth_error), units="nm"
    )


def straight(direction, length=200.0):
    return np.linspace(0, length, 100)[:, None] * direction


def along(points):
    """A polyline at steps of 1 nm."""
    arc = np.concatenate([[0.0], np.cumsum(np.linalg.norm(np.diff(points, axis=0), axis=1))])
    at = np.arange(0, arc[-1], 1.0)
    return np.column_stack([np.interp(at, arc, c) for c in np.transpose(points)])


def in_plane(first, second, radius=80.0):
    """Half a loop in the plane of two vectors."""
    second = second - (second @ first) * first
    second = second / np.linalg.norm(second)
    angle = np.linspace(0, np.pi, 160)[:, None]
    return radius * (np.cos(angle) * first + np.sin(angle) * second)


def test_the_only_visible_vector_is_named():
    foil = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(1, -1, 1), azimuth=90.0)
    lines = network([straight(foil.direction((1, 1, 2)))]).in_crystal(foil)
    assert burgers_candidates(lines).loc[0, "candidate"] == SEVERAL
    row = burgers_candidates(lines, "ordinary").loc[0]
    assert (row.candidate, row.candidates, row.decided_by) == ("1/2[1-10]", "1/2[1-10]", "g")
    assert row["g.b"] == 1 and row.angle == pytest.approx(90, abs=3)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("crystal", "zone_axis", "g"),
    [
        ("Al", (0, 0, 1), (2, 0, 0)),
        ("TiAl", (1, 1, 0), (0, 0, 2)),
        (IRON, (0, 0, 1), (1, 1, 0)),
        (TITANIUM, (1, -2, 1, 0), (1, 0, -1, 1)),
        ("GaN", (1, 0, 0), (0, 0, 2)),
    ],
    ids=["f.c.c.", "L1_0", "b.c.c.", "h.c.p.", "grown along c"],
)
def test_the_true_vector_is_left_and_what_is_named_is_right(crystal, zone_axis, g):
    """Lines of simulated foils, with the errors that a reconstruction has."""
    foil = FoilOrientation(crystal, zone_axis, g, azimuth=90.0)
    vectors = {b.label: foil.burgers(b.uvw) for b in burgers_vectors(foil.crystal)}
    left, named, right, size = [], 0, 0, 0
    for seed in range(2):
        specimen = random_specimen(
            seed, size=(300, 300), thickness=130, n_lines=16, kinds=["line", "threading"],
            distractors=False, orientation=foil, n_boundaries=0,
        )  # fmt: skip
        visible = [d for d in specimen.dislocations if abs(foil.g_vector() @ d.burgers) > 0.1]
        lines = network([along(d.points) for d in visible], 4.0, seed).in_crystal(foil)
        for row in burgers_candidates(lines).itertuples():
            b = visible[row.line].burgers
            true = [
                label for label, v in vectors.items()
                if min(np.linalg.norm(v - b), np.linalg.norm(v + b)) < 1e-6
            ]  # fmt: skip
            left.append(bool(set(true) & set(row.candidates.split(", "))))
            named += row.left == 1
            right += row.candidate in true
            size += row.left
            assert (row.candidate == SEVERAL) == (row.left > 1)
    assert len(left) > 15
    assert np.mean(left) >= 0.9
    assert right >= 0.9 * named
    assert size <= len(left) * sum(foil.g_vector() @ b > 0.1 for b in vectors.values())


def test_a_line_along_a_visible_vector_may_have_another():
    for uvw in ((1, 0, 1), (0, 1, 1)):
        row = burgers_candidates(network([straight(TIAL.direction(uvw))]).in_crystal(TIAL)).loc[0]
        assert row.candidate == SEVERAL and row.decided_by == ""
        assert "[" + "".join(map(str, uvw)) + "]" in row.candidates.split(", ")


def test_the_plane_excludes_vectors_that_do_not_glide_in_it():
    """Of the visible 1/2<111> of iron, (101) holds one."""
    foil = FoilOrientation(IRON, zone_axis=(0, 0, 1), g=(1, 1, 0), azimuth=90.0)
    normal = foil.plane_normal((1, 0, 1))
    first = np.cross(normal, foil.direction((0, 0, 1)))
    first /= np.linalg.norm(first)
    loop = in_plane(first, np.cross(normal, first), 150.0)
    row = burgers_candidates(network([loop], 0.5).in_crystal(foil), "1/2<111>").loc[0]
    assert row.candidate == "1/2[11-1]" and row.decided_by == "plane"


def test_a_line_that_leaves_every_plane_is_not_decided():
    """A helix along its Burgers vector, as screws become when they climb."""
    foil = FoilOrientation("Al", zone_axis=(0, 0, 1), g=(2, 0, 0), azimuth=90)
    along, side, up = (foil.direction(d) for d in ((1, 1, 0), (1, -1, 0), (0, 0, 1)))
    s = np.arange(500.0)[:, None]
    helix = s * along + 30 * (np.cos(s / 40) * side + np.sin(s / 40) * up)
    lines = network([helix]).in_crystal(foil)
    row = lines.to_dataframe().loc[0]
    assert row.plane == "" and row.twisted > 50
    assert lines.burgers_candidates().loc[0, "candidate"] == SEVERAL


def test_an_undetermined_vector_is_not_named():
    irrational = straight(TIAL.direction((10, 1, 4)))
    table = burgers_candidates(network([irrational]).in_crystal(TIAL), "super 101")
    assert table.loc[0, "candidate"] == SEVERAL
    assert table.loc[0, "left"] > 1
    assert np.isnan(table.loc[0, "angle"])


def test_an_invisible_family_leaves_nothing():
    line = straight(TIAL.direction((1, 0, 1)))
    table = burgers_candidates(network([line]).in_crystal(TIAL), "ordinary")
    assert table.loc[0, "candidate"] == "" and table.loc[0, "left"] == 0


def test_every_line_has_a_label_short_ones_too():
    lines = [straight(TIAL.direction((1, 0, 1))), np.array([[0.0, 0, 0], [3, 0, 0]])]
    assert line_labels(network(lines).in_crystal(TIAL)) == [SEVERAL, "too short"]


def test_no_lines_give_an_empty_table():
    empty = DislocationNetwork([], [], units="nm").in_crystal(TIAL)
    assert len(burgers_candidates(empty)) == 0


def test_a_kind_that_the_crystal_lacks_is_refused():
    lines = network([straight(TIAL.direction((1, 0, 1)))]).in_crystal(TIAL)
    with pytest.raises(ValueError, match="ordinary"):
        burgers_candidates(lines, "perfect")


@pytest.mark.parametrize("whole", [True, False], ids=["prismatic loop", "half a glissile loop"])
def test_a_curved_line_is_no_screw_and_a_loop_may_be_prismatic(whole):
    """A glide plane leaves several vectors; a loop on (110) can only be prismatic."""
    foil = FoilOrientation("Al", zone_axis=(0, 0, 1), g=(2, 0, 0))
    normal = foil.plane_normal((1, 1, 0) if whole else (1, 1, 1))
    first = np.cross(normal, [0.0, 0.0, 1.0])
    first /= np.linalg.norm(first)
    loop = in_plane(first, np.cross(normal, first))
    if whole:
        loop = np.concatenate([loop, -loop])
        loop = np.concatenate([loop, loop[:1]])
    lines = DislocationNetwork(loop, [0] * len(loop), np.full(len(loop), 0.5), units="nm")
    table = burgers_candidates(lines.in_crystal(foil))
    assert table.loc[0, "candidate"] == ("1/2[110]" if whole else SEVERAL)


def test_an_unknown_direction_has_no_name():
    points = straight(TIAL.direction((1, 1, 2)))
    known, unknown = (
        DislocationNetwork(points, [0] * 100, np.full(100, sigma), units="nm")
        .in_crystal(TIAL)
        .to_dataframe()
        for sigma in (0.5, 500.0)
    )
    assert known.loc[0, "direction"] == "[112]"
    assert unknown.loc[0, "direction"] == "" and unknown.loc[0, "direction_error"] <= 90
