"""The structural materials: slip systems, elastic constants, and that they can be simulated."""

from collections import Counter

import numpy as np
import pytest

from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.crystal.burgers import slip_systems
from hyperspy_stereo.simulation import random_specimen

FACE_CENTRED = {"perfect": 12}
BODY_CENTRED = {"1/2<111>": 12 + 12, "<100>": 6}
HEXAGONAL = {"a": 3 + 3 + 6, "c": 3, "a+c": 12 + 6}
SYSTEMS = {
    "copper": FACE_CENTRED,
    "austenitic steel": FACE_CENTRED,
    "α-Fe": BODY_CENTRED,
    "W": BODY_CENTRED,
    "Mg": HEXAGONAL,
    "Ti": HEXAGONAL,
    "Zr": HEXAGONAL,
    "SrTiO3": {"<110>": 6, "<100>": 6 + 6},
}


@pytest.mark.parametrize("name", SYSTEMS)
def test_slip_systems_are_complete(name):
    assert Counter(system.kind for system in slip_systems(name)) == SYSTEMS[name]


@pytest.mark.parametrize("name", SYSTEMS)
def test_poissons_ratio_is_hills_average(name):
    material = crystal(name)
    c = dict(material.elastic_constants)
    c13, c33 = c.get("c13", c["c12"]), c.get("c33", c["c11"])
    c66 = (c["c11"] - c["c12"]) / 2 if material.hexagonal else c["c44"]
    normal = np.array([[c["c11"], c["c12"], c13], [c["c12"], c["c11"], c13], [c13, c13, c33]])
    shear = np.array([c["c44"], c["c44"], c66])
    compliance = np.linalg.inv(normal)
    bulk = (normal.sum() / 9 + 1 / compliance.sum()) / 2
    voigt = (1.5 * normal.trace() - 0.5 * normal.sum() + 3 * shear.sum()) / 15
    reuss = 15 / (6 * compliance.trace() - 2 * compliance.sum() + 3 * (1 / shear).sum())
    rigidity = (voigt + reuss) / 2
    expected = (3 * bulk - 2 * rigidity) / (6 * bulk + 2 * rigidity)
    assert material.poisson_ratio == pytest.approx(expected, abs=0.01)
    assert material.elastic_source and material.debye_waller_source


@pytest.mark.parametrize("name", SYSTEMS)
def test_a_specimen_can_be_drawn(name):
    assert random_specimen(1, name, (200.0, 200.0), n_lines=3).dislocations
