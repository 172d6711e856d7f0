"""Crystals that are not presets: orix phases, .cif files, lattices with their space group."""

import numpy as np
import pytest
from diffpy.structure import Atom, Lattice, Structure
from diffpy.structure.spacegroups import get_space_group
from orix.crystal_map import Phase

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal.burgers import slip_systems
from hyperspy_stereo.crystal.structure import face_centred_cubic
from hyperspy_stereo.simulation import (
    FoilOrientation,
    burgers_vectors,
    crystal,
    crystal_from_lattice,
    extinction_parameters,
    random_specimen,
)

TITANIUM = """data_Ti
_symmetry_Int_Tables_number 194
_symmetry_space_group_name_H-M 'P 63/m m c'
_cell_length_a 2.9505
_cell_length_b 2.9505
_cell_length_c 4.6826
_cell_angle_alpha 90
_cell_angle_beta 90
_cell_angle_gamma 120
loop_
_atom_site_label
_atom_site_type_symbol
_atom_site_fract_x
_atom_site_fract_y
_atom_site_fract_z
Ti1 Ti 0.333333 0.666667 0.25
"""


@pytest.fixture
def cif(tmp_path):
    path = tmp_path / "titanium.cif"
    path.write_text(TITANIUM)
    return path


def phase(name, group, atoms, *cell):
    return Phase(name, group, structure=Structure([Atom(*a) for a in atoms], Lattice(*cell)))


def test_a_phase_with_one_atom_is_the_preset():
    aluminium = crystal(phase("Al", 225, [("Al", (0, 0, 0))], 4.05, 4.05, 4.05, 90, 90, 90))
    preset = crystal("Al")
    assert {s.position for s in aluminium.sites} == {s.position for s in preset.sites}
    assert aluminium.burgers == preset.burgers
    here, there = (extinction_parameters(c, (1, 1, 1), 300).xi_g for c in (aluminium, preset))
    assert here == pytest.approx(there, rel=0.02)  # another Debye-Waller factor


@pytest.mark.parametrize("debye_waller", [0.49, 0.0049], ids=["in Angstrom^2", "in nm^2"])
def test_a_phase_may_be_in_nanometres(debye_waller):
    titanium = phase("Ti", 194, [("Ti", (1 / 3, 2 / 3, 0.25))], 0.295, 0.295, 0.468, 90, 90, 120)
    titanium.structure[0].Bisoequiv = debye_waller
    made = crystal(titanium)
    assert made.lattice[:3] == pytest.approx((0.295, 0.295, 0.468))
    assert dict(made.debye_waller) == pytest.approx({"Ti": 0.0049})
    assert len(made.sites) == 2


def test_a_cell_in_another_unit_is_refused():
    with pytest.raises(ValueError, match="in Angstrom or in nm"):
        crystal(phase("W", 229, [("W", (0, 0, 0))], *[0.03165] * 3, 90, 90, 90))
    with pytest.raises(ValueError, match="lengths are in nm"):
        face_centred_cubic("Ag", 4.086, {"Ag": 1.0}, {"Ag": 0.0075})


def test_atoms_of_a_hexagonal_phase_stay_where_they_are(cif):
    # orix rotates their lattice; structure factors show whether they rotated with it.
    atoms = [("Ti", (1 / 3, 2 / 3, 0.25)), ("Ti", (2 / 3, 1 / 3, 0.75))]
    whole = crystal(phase("Ti", 194, atoms, 2.9505, 2.9505, 4.6826, 90, 90, 120))
    read = crystal(str(cif))
    assert read.name == "titanium" and len(read.sites) == len(whole.sites) == 2
    for hkl in ((0, 0, 0, 2), (1, 0, -1, 1), (1, 1, -2, 0)):
        one, other = (extinction_parameters(c, hkl, 200).xi_g for c in (whole, read))
        assert one == pytest.approx(other, rel=1e-4)
    with pytest.raises(ValueError, match=r"forbidden|allowed"):
        extinction_parameters(whole, (0, 0, 0, 1), 200)


def test_a_file_says_where_the_crystal_lies_as_a_preset_does(cif):
    foil = FoilOrientation(cif, zone_axis=(1, 1, -2, 0), g=(0, 0, 0, 2), azimuth=90)
    points = np.linspace(0, 100, 60)[:, None] * foil.direction((0, 0, 0, 1))
    lines = DislocationNetwork(points, [0] * 60, [1.0] * 60, units="nm").in_crystal(foil)
    assert lines.to_dataframe().loc[0, "direction"] == "[0001]"
    vectors = lines.burgers()
    assert vectors[vectors.visible & (vectors.angle < 10)].burgers.tolist() == ["[0001]"]


@pytest.mark.parametrize(
    ("lattice", "group", "lengths"),
    [
        ((0.287,) * 3 + (90,) * 3, "Im-3m", [0.287 * 3**0.5 / 2, 0.287]),
        ((0.288,) * 3 + (90,) * 3, 221, [0.288, 0.288 * 2**0.5, 0.288 * 3**0.5]),
        ((0.295, 0.295, 0.468, 90, 90, 120), "P6_3/mmc", [0.295, 0.468, np.hypot(0.295, 0.468)]),
        ((0.3, 0.4, 0.5, 90, 90, 90), 16, [0.3, 0.4, 0.5, 0.5, 0.34**0.5, 0.41**0.5, 0.5**0.5]),
    ],
)
def test_burgers_vectors_are_those_that_do_not_split(lattice, group, lengths):
    own = crystal_from_lattice(lattice, group)
    kinds = [family.kind for family in own.burgers]
    found = [burgers_vectors(own, kind)[0].length for kind in kinds]
    np.testing.assert_allclose(found, lengths, rtol=1e-9)


@pytest.mark.parametrize(
    ("lattice", "group", "shortest"),
    [
        ((1.2214, 0.3037, 0.5798, 90, 103.8, 90), "C2/m", ["[010]", "[0-10]"]),
        ((1.2214, 0.5798, 0.3037, 90, 90, 103.8), 12, ["[001]", "[00-1]"]),  # c as the axis
        ((0.4746,) * 3 + (57.23,) * 3, "R-3m", ["[10-1]", "[1-10]", "[01-1]"]),
        ((0.4546, 0.4546, 1.1862, 90, 90, 120), "R-3m", ["1/3[11-20]", "1/3[2-1-10]"]),
    ],
)
def test_a_space_group_is_taken_on_the_axes_of_the_lattice(lattice, group, shortest):
    own = crystal_from_lattice(lattice, group)
    labels = [b.label for b in burgers_vectors(own, own.burgers[0].kind)]
    assert set(shortest) <= set(labels) and len(labels) in (2, 6)


def test_a_file_may_use_another_setting_of_its_space_group(tmp_path):
    cell = (("a 2.9505", "a 5.1"), ("b 2.9505", "b 5.2"), ("c 4.6826", "c 5.3"))
    text = TITANIUM.replace("_symmetry_Int_Tables_number 194\n", "").replace("120", "90")
    text = text.replace("P 63/m m c", "P 1 21/n 1")
    for old, new in (*cell, ("beta 90", "beta 99.2"), ("0.333333 0.666667 0.25", "0.1 0.2 0.3")):
        text = text.replace(old, new)
    (tmp_path / "oxide.cif").write_text(text)
    own = crystal(tmp_path / "oxide.cif")
    positions = {tuple(np.round(site.position, 3).tolist()) for site in own.sites}
    assert positions == {(0.1, 0.2, 0.3), (0.9, 0.8, 0.7), (0.4, 0.7, 0.2), (0.6, 0.3, 0.8)}
    assert own.space_group == 14


def test_a_file_may_use_the_other_origin_of_its_space_group(tmp_path):
    # silicon with the origin at the centre of symmetry, as most databases have it
    origin = np.full(3, 1 / 8)
    lines = ["data_Si", "_space_group_IT_number 227", "loop_", "_space_group_symop_operation_xyz"]
    for operation in get_space_group(227).iter_symops():
        shift = (operation.R @ origin + operation.t - origin) % 1
        rows = [
            "".join(f"{int(sign):+d}*{axis}" for sign, axis in zip(row, "xyz", strict=True) if sign)
            for row in operation.R
        ]
        terms = [f"{row}+{8 * t:.0f}/8" for row, t in zip(rows, shift, strict=True)]
        lines.append(f"'{','.join(terms)}'".replace("1*", ""))
    lines += [f"_cell_length_{axis} 5.431" for axis in "abc"]
    lines += [f"_cell_angle_{angle} 90" for angle in ("alpha", "beta", "gamma")]
    lines += ["loop_", *(f"_atom_site_{name}" for name in ("label", "type_symbol"))]
    lines += [*(f"_atom_site_fract_{axis}" for axis in "xyz"), "Si1 Si 0.125 0.125 0.125"]
    (tmp_path / "silicon.cif").write_text("\n".join(lines))
    here = extinction_parameters(tmp_path / "silicon.cif", (1, 1, 1), 200).xi_g
    assert here == pytest.approx(extinction_parameters("Si", (1, 1, 1), 200).xi_g, rel=0.02)


@pytest.mark.parametrize(
    ("name", "group", "position", "cell", "planes"),
    [
        ("W", 229, (0, 0, 0), (3.165,) * 3 + (90,) * 3, {"(110)", "(101)", "(112)"}),
        (
            "Mg",
            194,
            (1 / 3, 2 / 3, 0.25),
            (3.21, 3.21, 5.21, 90, 90, 120),
            {"(0001)", "(10-10)", "(10-11)"},
        ),
    ],
)
def test_lines_of_ones_own_crystal_glide_on_its_densest_planes(name, group, position, cell, planes):
    own = crystal(phase(name, group, [(name, position)], *cell))
    labels = {system.label.partition("]")[2] for system in slip_systems(own, own.burgers[0].kind)}
    assert planes <= labels and len(labels) == (18 if name == "W" else 10)
    assert random_specimen(seed=1, crystal=own).dislocations


@pytest.mark.parametrize(
    ("group", "atoms", "kinds", "plane"),
    [
        (225, [("Cu", (0, 0, 0))], 3, "(111)"),
        (216, [("Zn", (0, 0, 0)), ("S", (0.25, 0.25, 0.25))], 3, "(111)"),
        (225, [("Mg", (0, 0, 0)), ("O", (0.5, 0.5, 0.5))], 1, "(110)"),
        (225, [("Ca", (0, 0, 0)), ("F", (0.25, 0.25, 0.25))], 1, "(100)"),
    ],
)
def test_face_centred_crystals_have_partials_only_where_their_atoms_are_stacked_so(
    group, atoms, kinds, plane
):
    own = crystal(phase("own", group, atoms, *(4.2,) * 3, *(90,) * 3))
    assert len(own.burgers) == kinds
    assert slip_systems(own)[0].label.endswith(plane)
    if kinds == 1:
        assert "dissociated" not in random_specimen(1, own, (128, 128), n_lines=4).kinds
        with pytest.raises(ValueError, match="cannot be drawn"):
            random_specimen(1, own, (128, 128), kinds="dissociated")


def test_body_centred_tetragonal_lattice_has_its_shortest_translations():
    tin = crystal_from_lattice((0.583, 0.583, 0.318, 90, 90, 90), "I41/amd")
    assert burgers_vectors(tin, tin.burgers[0].kind)[0].length == pytest.approx(0.318)


def test_a_lattice_alone_has_no_structure_factors():
    own = crystal_from_lattice((0.287,) * 3 + (90,) * 3, 229, "Fe")
    with pytest.raises(ValueError, match="atoms of Fe are not known"):
        extinction_parameters(own, (1, 1, 0), 300)


def test_what_is_missing_is_named(tmp_path):
    with pytest.raises(ValueError, match="no space group"):
        crystal(Phase("x", point_group="m-3m"))
    with pytest.raises(ValueError, match="no lattice parameters"):
        crystal(Phase("x", 225))
    with pytest.raises(FileNotFoundError, match=r"there is no file 'none.cif'"):
        crystal("none.cif")
    (tmp_path / "text.cif").write_text("hello")
    with pytest.raises(ValueError, match=r"text.cif cannot be read"):
        crystal(tmp_path / "text.cif")
    with pytest.raises(ValueError, match="1 to 230"):
        crystal_from_lattice((0.3,) * 3 + (90,) * 3, "Q7")
    with pytest.raises(ValueError, match="does not have the symmetry"):
        crystal_from_lattice((0.3, 0.3, 0.4, 90, 90, 90), 225)
    with pytest.warns(UserWarning, match="are these Angstrom"):
        crystal_from_lattice((4.05,) * 3 + (90,) * 3, 225)
    with pytest.raises(ValueError, match="no preset crystal"):
        crystal("unobtainium")
