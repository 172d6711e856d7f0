"""Files that list all atoms in P 1, as most programs write them, show the crystal's symmetry."""

import re
import warnings

import numpy as np
import pytest
from diffpy.structure import Atom, Lattice, Structure
from orix.crystal_map import Phase

from hyperspy_stereo.simulation import burgers_vectors, crystal, extinction_parameters

FACES = ((0, 0, 0), (0, 0.5, 0.5), (0.5, 0, 0.5), (0.5, 0.5, 0))
CUBIC = (90, 90, 90)
THIRDS = ((0.3333, 0.6667), (0.6667, 0.3333))
ALUMINIUM = [("Al", position) for position in FACES]
GALLIUM_NITRIDE = [
    (element, (*xy, round(z + half, 4)))
    for element, z in (("Ga", 0), ("N", 0.377))
    for xy, half in zip(THIRDS, (0, 0.5), strict=True)
]
GAMMA = [("Ti", FACES[0]), ("Ti", FACES[3]), ("Al", FACES[1]), ("Al", FACES[2])]


def on_faces(*motif):
    return [(e, tuple((np.array(x) + face) % 1)) for e, x in motif for face in FACES]


@pytest.fixture
def read(tmp_path):
    """Read a crystal from a file as programs write it, with what was warned of."""

    def write_and_read(cell, atoms, shift=(0, 0, 0), head="_space_group_name_H-M_alt 'P 1'"):
        names = [f"length_{axis}" for axis in "abc"] + ["angle_alpha", "angle_beta", "angle_gamma"]
        lines = ["data_image0", head]
        lines += [f"_cell_{name} {value}" for name, value in zip(names, cell, strict=True)]
        lines += ["loop_", "_space_group_symop_operation_xyz", "'x, y, z'", "loop_"]
        columns = "label type_symbol fract_x fract_y fract_z occupancy"
        lines += [f"_atom_site_{column}" for column in columns.split()]
        for number, (element, position, *share) in enumerate(atoms):
            x, y, z = (np.array(position) + shift) % 1
            lines.append(f"{element}{number} {element} {x:.5g} {y:.5g} {z:.5g} {(share or [1])[0]}")
        path = tmp_path / f"crystal{len(list(tmp_path.iterdir()))}.cif"
        path.write_text("\n".join(lines) + "\n")
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always", UserWarning)
            made = crystal(path)
        return made, [str(w.message) for w in caught if issubclass(w.category, UserWarning)]

    return write_and_read


@pytest.mark.parametrize(
    ("name", "cell", "atoms"),
    [
        ("Al", (4.05, 4.05, 4.05, *CUBIC), ALUMINIUM),
        ("Si", (5.431, 5.431, 5.431, *CUBIC), on_faces(("Si", (0, 0, 0)), ("Si", (0.25,) * 3))),
        ("TiAl", (4.005, 4.005, 4.07, *CUBIC), GAMMA),
        ("GaN", (3.189, 3.1891, 5.185, 90, 90, 120), GALLIUM_NITRIDE),
    ],
)
@pytest.mark.parametrize("shift", [(0, 0, 0), (0.25, 0.31, 0.77)])
def test_the_atoms_give_the_symmetry_of_the_preset(read, name, cell, atoms, shift):
    found, warned = read(cell, atoms, shift)
    preset = crystal(name)
    assert warned == []
    assert (found.space_group, len(found.sites)) == (preset.space_group, len(preset.sites))
    np.testing.assert_allclose(found.lattice, preset.lattice, rtol=1e-4)
    assert {b.uvw for b in burgers_vectors(found)} <= {b.uvw for b in burgers_vectors(preset)}
    assert burgers_vectors(found)[0].uvw == burgers_vectors(preset)[0].uvw
    for hkl in ((1, 1, 0), (1, 1, 1), (0, 0, 1), (0, 0, 2), (2, 2, 0), (3, 0, 1)):
        try:
            expected = extinction_parameters(preset, hkl).xi_g
        except ValueError:
            with pytest.raises(ValueError, match="forbidden"):
                extinction_parameters(found, hkl)
        else:  # other Debye-Waller factors
            assert extinction_parameters(found, hkl).xi_g == pytest.approx(expected, rel=0.08)


@pytest.mark.parametrize(
    ("cell", "atoms", "group", "shortest"),
    [
        ((2.87, 2.87, 2.87, *CUBIC), [("Fe", (0, 0, 0)), ("Fe", (0.5,) * 3)], 229, 0.2485),
        ((2.95, 2.95, 4.68, 90, 90, 120), [("Ti", (0.33, 0.67, 0.25)), ("Ti", (0.67, 0.33, 0.75))],
         194, 0.295),
        ((4.21, 4.21, 4.21, *CUBIC), on_faces(("Mg", (0, 0, 0)), ("O", (0.5,) * 3)), 225, 0.2977),
        ((5.46, 5.46, 5.46, *CUBIC),
         on_faces(("Ca", (0, 0, 0)), ("F", (0.25,) * 3), ("F", (0.75,) * 3)), 225, 0.3861),
        ((3.905, 3.905, 3.905, *CUBIC),
         [("Sr", (0, 0, 0)), ("Ti", (0.5,) * 3), *(("O", face) for face in FACES[1:])],
         221, 0.3905),
        ((3.6, 3.6, 3.6, *CUBIC),
         [(e, face, 0.3333) for face in FACES for e in ("Co", "Cr", "Ni")], 225, 0.2546),
    ],
)  # fmt: skip
def test_conventional_cells_keep_their_axes(read, cell, atoms, group, shortest):
    found, warned = read(cell, atoms)
    assert warned == []
    assert (found.space_group, len(found.sites)) == (group, len(atoms))
    np.testing.assert_allclose(found.lattice, [*np.divide(cell[:3], 10), *cell[3:]])
    assert burgers_vectors(found)[0].length == pytest.approx(shortest, abs=1e-4)
    assert sum(site.occupancy for site in found.sites) == pytest.approx(
        sum((share or [1])[0] for _, _, *share in atoms)
    )


@pytest.mark.parametrize(
    ("name", "cell", "atoms", "says"),
    [
        ("Al", (2.86378,) * 3 + (60,) * 3, [("Al", (0, 0, 0))], "Fm-3m with 0.405, 0.405, 0.405"),
        ("Si", (3.84030,) * 3 + (60,) * 3, [("Si", (0, 0, 0)), ("Si", (0.25,) * 3)], "Fd-3m"),
        ("TiAl", (2.83196, 2.83196, 4.07, *CUBIC), [("Ti", (0, 0, 0)), ("Al", (0.5,) * 3)],
         r"0.4005, 0.4005, 0.407 nm .* \[110\], \[-110\], \[001\] of the listed"),
        ("TiAl", (4.07, 4.005, 4.005, *CUBIC), [(e, (z, x, y)) for e, (x, y, z) in GAMMA],
         "0.4005, 0.4005, 0.407 nm"),
        ("Al", (8.1, 4.05, 4.05, *CUBIC),
         [(e, ((x + i) / 2, y, z)) for e, (x, y, z) in ALUMINIUM for i in (0, 1)],
         r"1/2\[100\], \[010\], \[001\] of the listed"),
    ],
)  # fmt: skip
def test_cells_that_hide_the_symmetry_give_way_to_the_usual_one(read, name, cell, atoms, says):
    found, warned = read(cell, atoms)
    preset = crystal(name)
    assert len(warned) == 1 and re.search(says, warned[0])
    assert (found.space_group, len(found.sites)) == (preset.space_group, len(preset.sites))
    np.testing.assert_allclose(found.lattice, preset.lattice, rtol=1e-5)
    assert found.burgers == preset.burgers


def test_atoms_without_symmetry_give_a_warning(read):
    atoms = [("Co", (0, 0, 0)), ("Ni", (0.11, 0.52, 0.47)), ("Cr", (0.53, 0.07, 0.61))]
    found, warned = read((3.6, 3.7, 3.9, 88, 93, 95), atoms)
    assert found.space_group == 1
    assert len(warned) == 1 and "lists its 3 atoms in P 1, and they show no symmetry" in warned[0]


def test_a_named_space_group_counts_where_not_all_atoms_are_listed(read):
    name = "_symmetry_space_group_name_H-M 'F m -3 m'"
    found, warned = read((4.05, 4.05, 4.05, *CUBIC), ALUMINIUM[:1], head=name)
    assert warned == [] and len(found.sites) == 4 and found.burgers == crystal("Al").burgers


def test_a_phase_in_p1_is_analysed_as_well():
    structure = Structure([Atom(*a) for a in ALUMINIUM], Lattice(4.05, 4.05, 4.05, 90, 90, 90))
    found = crystal(Phase("Al", 1, structure=structure))
    assert found.space_group == 225 and found.burgers == crystal("Al").burgers
