"""The reflections that are advised, tried, or said to be missing."""

from itertools import product

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal import FoilOrientation, crystal
from hyperspy_stereo.crystal.extinction import extinction_parameters
from hyperspy_stereo.crystal.strong_reflections import strongest_zone, warn_if_faint
from hyperspy_stereo.engines.joint_fit.one_zone import warn_of_one_zone
from hyperspy_stereo.engines.joint_fit.planning import plan_reflections
from hyperspy_stereo.simulation.specimens.deformed import usual_orientation
from tests.crystal.cif_files import FILES, write_cif

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


def test_a_tilt_ends_on_one_strong_band():
    foil = FoilOrientation("Fe", (1, 1, 8), (1, -1, 0), azimuth=70)
    strong = [g for g in product(range(-2, 3), repeat=3) if np.dot(g, g) in (2, 4, 6)]
    normals = [foil.plane_normal(g) for g in strong if g > (0, 0, 0)]
    table = plan_reflections(None, foil, 300, 25)
    assert "(110)" in list(table.g) and table.tilt.max() <= 25
    for row in table.itertuples():
        tilted = Rotation.from_rotvec([row.tilt_x, row.tilt_y, 0], degrees=True).apply(normals)
        nearest, second, *_ = np.sort(np.degrees(np.arcsin(np.abs(tilted[:, 2]))))
        assert nearest < 0.01 and second > 2.9


def test_a_large_cell_is_offered_its_strong_reflections(tmp_path):
    foil = FoilOrientation(write_cif(tmp_path, *FILES["sapphire"]), (1, -1, 10), (1, 1, 0))
    assert "(30-30)" in list(plan_reflections(None, foil, 200, 30).g)


@pytest.mark.parametrize(
    ("name", "strongest"), [("CuZn", (1, 1, 0)), ("LiF", (2, 0, 0)), ("Ti3Al", (0, 0, 2))]
)
def test_a_trial_takes_no_faint_reflection(tmp_path, name, strongest):
    material, rng = crystal(write_cif(tmp_path, *FILES[name])), np.random.default_rng(0)
    reflections = [usual_orientation(rng, material, 10, 0).g for _ in range(12)]
    reflections += [g for _, g in strongest_zone(material)]
    longest = max(extinction_parameters(material, g, 200).xi_g for g in reflections)
    assert longest < 2.5 * extinction_parameters(material, strongest, 200).xi_g


def test_a_faint_reflection_that_is_asked_for_is_named():
    with pytest.warns(UserWarning, match=r"\(001\) of TiAl is a faint"):
        warn_if_faint(crystal("TiAl"), (0, 0, 1))


def test_one_zone_names_what_it_hides_and_confuses():
    foils = [FoilOrientation("Cu", (1, 1, 0), g) for g in [(0, 0, 2), (1, -1, 1), (-1, 1, 1)]]
    with pytest.warns(UserWarning, match=r"zone \[110\].*±1/2\[110\] are invisible") as caught:
        warn_of_one_zone(foils)
    assert "1/2[101] with 1/2[0-11]" in str(caught[0].message)
    assert "band is 30° from" in str(caught[0].message)
    warn_of_one_zone([*foils, FoilOrientation("Cu", (1, 2, 1), (2, 0, -2))])
