"""The angles of a double-tilt holder, against the two rotations that it makes."""

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.joint_fit.planning import plan_reflections
from hyperspy_stereo.engines.multiview.notes.holder import Holder


def about(azimuth, degrees):
    axis = np.array([np.cos(np.radians(azimuth)), np.sin(np.radians(azimuth)), 0])
    return Rotation.from_rotvec(degrees * axis, degrees=True)


@pytest.mark.parametrize(("axes", "beta_axis"), [(40, 130), ((40, -50), -50)])
def test_the_angles_bring_the_planes_edge_on(axes, beta_axis):
    foil = FoilOrientation("Ni", (0, 3, 4), (2, 0, 0), azimuth=25)
    table = plan_reflections(None, foil, 200, 30).set_index("g")
    tilts = np.array([table.loc["(2-20)", ["tilt_x", "tilt_y"]], (0, 0)], float)
    (alpha, beta), unmoved = Holder.checked(axes, (-17, 12)).angles_after(tilts)
    before, after = about(40, -17) * about(beta_axis, 12), about(40, alpha) * about(beta_axis, beta)
    assert (after * before.inv()).apply(foil.plane_normal((2, -2, 0)))[2] == pytest.approx(0)
    np.testing.assert_allclose(unmoved, (-17, 12))


@pytest.mark.parametrize("given", [(40, None), (None, (0, 0)), (40, 5), ((40, 60), (0, 0))])
def test_an_incomplete_holder_is_refused(given):
    with pytest.raises(ValueError, match="holder_axis="):
        Holder.checked(*given)
