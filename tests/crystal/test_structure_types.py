"""Files as databases write them give the atoms and the slip systems of their structure type."""

from collections import Counter
from dataclasses import replace

import pytest

from hyperspy_stereo.crystal.burgers import burgers_vectors, slip_systems
from hyperspy_stereo.crystal.slip.assumed_vectors import warn_of_assumed_vectors
from hyperspy_stereo.crystal.slip.structure_types import vectors_of_structure_type
from hyperspy_stereo.crystal.structure import BurgersFamily, crystal
from tests.crystal.cif_files import FILES, write_cif

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


def count_atoms(path):
    return Counter(site.element for site in crystal(path).sites)


@pytest.mark.parametrize(
    ("name", "shortest_nm", "system"),
    [
        ("Cu3Au", 0.265, "1/2[1-10](111)"),
        ("Co3(Al,W)", 0.255, "1/2[1-10](001)"),
        ("FePt", 0.272, "1/2[1-10](111)"),
        ("FePt, two atoms", 0.272, "[100](011)"),
        ("CoAl", 0.286, "[100](011)"),
        ("CuZn", 0.255, "1/2[111](1-10)"),
        ("Ti3Al", 0.289, "1/6[11-20](1-100)"),
        ("LiF", 0.285, "1/2[1-10](110)"),
        ("Ge", 0.400, "1/2[1-10](111)"),
        ("InP", 0.415, "1/2[1-10](111)"),
        ("ZnO", 0.325, "1/3[11-20](0001)"),
        ("KTaO3", 0.399, "[1-10](110)"),
    ],
)
def test_a_common_structure_has_its_slip_systems(tmp_path, name, shortest_nm, system):
    material = crystal(write_cif(tmp_path, *FILES[name]))
    lengths = [b.length for b in burgers_vectors(material) if not b.partial]
    assert min(lengths) == pytest.approx(shortest_nm, abs=0.001)
    assert system in [each.label for each in slip_systems(material)]
    warn_of_assumed_vectors(material)


@pytest.mark.parametrize("name", ["ReO3", "rutile", "sapphire"])
def test_another_crystal_names_its_assumed_vectors_until_it_gets_others(tmp_path, name):
    material = crystal(write_cif(tmp_path, *FILES[name]))
    with pytest.warns(UserWarning, match=f"assumed.*{material.burgers[0].kind}.*BurgersFamily"):
        warn_of_assumed_vectors(material)
    warn_of_assumed_vectors(replace(material, burgers=[BurgersFamily("mine", (1, 0, 1))]))


def test_translations_are_those_of_the_atoms(tmp_path):
    indium = write_cif(tmp_path, "P 4/m m m", 123, (3.25, 3.25, 4.95), "In 0 0 0; In2 .5 .5 .5")
    assert "1/2<111>" in [family.kind for family in crystal(indium).burgers]


def test_a_symbol_gives_the_setting_and_a_wrong_one_is_named(tmp_path):
    atoms = "Gd .984 .056 .25; Fe 0 .5 0; O1 .1 .467 .25; O2 .696 .302 .051"
    cell = 5.35, 5.61, 7.67
    assert count_atoms(write_cif(tmp_path, "P b n m", 62, cell, atoms)) == Counter(Gd=4, Fe=4, O=12)
    with pytest.warns(UserWarning, match="too close.*another setting"):
        crystal(write_cif(tmp_path, "?", 62, cell, atoms))


def test_the_origin_is_that_of_the_symbol_or_of_the_atoms(tmp_path):
    spinel = 227, (8.08,) * 3, "MgT .125 .125 .125; AlM .5 .5 .5; O .263 .263 .263"
    expected = Counter(Mg=8, Al=16, O=32)
    assert count_atoms(write_cif(tmp_path, "F d -3 m Z", *spinel)) == expected
    with pytest.warns(UserWarning, match="does not name the origin"):
        assert count_atoms(write_cif(tmp_path, "F d -3 m", *spinel)) == expected


@pytest.mark.parametrize(
    ("label", "element"),
    [("MgM1", "Mg"), ("O-H2", "O"), ("OW", "O"), ("Wat1", "O"), ("NI1", "Ni"), ("SB", "S")],
)
def test_a_label_begins_with_its_element(tmp_path, label, element):
    path = write_cif(tmp_path, "P m -3 m", 221, (3, 3, 3), f"{label} 0 0 0")
    path.write_text(path.read_text() + f"_chemical_formula_sum '{element}'\n")
    assert crystal(path).elements == (element,)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "cp1252"])
def test_notices_and_careless_numbers_do_no_harm(tmp_path, encoding):
    atoms = "W 0 0 0 1.003(4) 0.5; C .5 0 0 0 ?"
    path = write_cif(tmp_path, "I m -3 m", 229, (3.16,) * 3, atoms, "occupancy", "U_iso_or_equiv")
    text = f"© a database\n{path.read_text()}_publ_section_title 'Über Wolfram'\n"
    path.write_text(text, encoding, newline="\r\n")
    with pytest.warns(UserWarning, match="gives W the displacement U = 0.5 Å²"):
        tungsten = crystal(path)
    assert [site.occupancy for site in tungsten.sites] == [1, 1]
    assert dict(tungsten.debye_waller)["W"] == 0.005


def test_a_refusal_names_the_file(tmp_path):
    path = write_cif(tmp_path, "I m -3 m", 229, (3.16,) * 3, "W 0 0 0 2", "occupancy")
    with pytest.raises(ValueError, match=f"{path.name}.*occupancy"):
        crystal(path)
    path.write_text(path.read_text() + "loop_\n_symmetry_equiv_pos_as_xyz\n'x,y,z+abs(1)'\n")
    with pytest.raises(ValueError, match=f"{path.name}.*no operation of symmetry"):
        crystal(path)


@pytest.mark.parametrize("name", ["W", "Zr", "GaN", "TiAl", "SrTiO3", "CeO2", "Si"])
def test_the_atoms_of_a_preset_give_the_slip_systems_of_its_name(name):
    of_atoms = replace(crystal(name), burgers=vectors_of_structure_type(crystal(name)))
    labels = [{system.label for system in slip_systems(each)} for each in (name, of_atoms)]
    assert labels[0] == labels[1]


@pytest.mark.parametrize(("cation", "anion", "plane"), [("Pb", "Te", "001"), ("Zr", "C", "111")])
def test_less_ionic_rock_salts_have_a_further_plane(tmp_path, cation, anion, plane):
    path = write_cif(tmp_path, "F m -3 m", 225, (5.5,) * 3, f"{cation} 0 0 0; {anion} .5 .5 .5")
    assert f"1/2[1-10]({plane})" in [system.label for system in slip_systems(path)]
