"""Crystals and indices as people and their programs write them."""

import numpy as np
import pytest

from hyperspy_stereo.crystal import FoilOrientation, crystal
from hyperspy_stereo.crystal.burgers import slip_systems
from hyperspy_stereo.crystal.indices import direction_label, plane_label


def cif(path, symbol, number, atoms, a, c=None):
    cell = {"length_a": a, "length_b": a, "length_c": c or a}
    cell |= {"angle_alpha": 90, "angle_beta": 90, "angle_gamma": 120 if c else 90}
    rows = ["data_crystal", *(f"_cell_{key} {value}" for key, value in cell.items())]
    rows += [f"_symmetry_space_group_name_H-M '{symbol}'", f"_space_group_IT_number {number}"]
    keys = "label", "type_symbol", "fract_x", "fract_y", "fract_z"
    rows += ["loop_", *(f"_atom_site_{key}" for key in keys)]
    path.write_text("\n".join(rows + [f"{atom.split()[0]}1 {atom}" for atom in atoms]) + "\n")
    return path


def test_indices_of_several_digits_are_kept_apart():
    assert direction_label((1, 12, 10)) != direction_label((11, 2, 10))
    assert plane_label((1, -60, 4)) == "(1 -60 4)"
    assert direction_label((1, -1, 0)) == "[1-10]"


@pytest.mark.parametrize(
    ("name", "zone_axis", "g", "uvw"),
    [
        ("Ti", (0.712, 0.267, -0.979, 0.05), (0, 0, 0, 2), (1.691, 1.246, 0.05)),
        ("Ti", (0.333, 0.333, -0.667, 0), (0, 0, 0, 2), (1, 1, 0)),
        ("Si", (0.0095, 0.149, 0.107), (4, 0, 0), (0.0095, 0.149, 0.107)),
    ],
)
def test_a_direction_in_decimals_keeps_its_direction(name, zone_axis, g, uvw):
    wanted = np.array(uvw) @ crystal(name).direct
    towards_source = -(FoilOrientation(name, zone_axis, g).matrix @ wanted)[2]
    assert towards_source / np.linalg.norm(wanted) > np.cos(np.radians(0.2))


@pytest.mark.parametrize("position", ["0.333 0.667 0.25", "0.33 0.67 0.25", "0.3333 0.6666 0.25"])
def test_rounded_thirds_are_one_atom(tmp_path, position):
    titanium = crystal(cif(tmp_path / "ti.cif", "P 63/m m c", 194, [f"Ti {position}"], 2.95, 4.68))
    assert len(titanium.sites) == 2
    np.testing.assert_allclose(titanium.sites[0].position, (1 / 3, 2 / 3, 0.25), atol=1e-5)


@pytest.mark.parametrize(("choice", "position"), [(1, "0 0 0"), (2, "0.125 0.125 0.125")])
def test_both_origins_give_silicon(tmp_path, choice, position):
    path = cif(tmp_path / "si.cif", f"F d -3 m :{choice}", 227, [f"Si {position}"], 5.431)
    assert (len(crystal(path).sites), crystal(path).packing) == (8, "diamond")


def test_fluorites_glide_on_the_faces_of_the_cube(tmp_path):
    path = cif(tmp_path / "uo2.cif", "F m -3 m", 225, ["U 0 0 0", "O 0.25 0.25 0.25"], 5.47)
    for material in ("CeO2", path):
        planes = {tuple(sorted(map(abs, system.plane))) for system in slip_systems(material)}
        assert planes == {(0, 0, 1)}
