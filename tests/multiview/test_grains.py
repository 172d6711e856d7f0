"""A boundary without fringes ends the grain, and takes the density away."""

import numpy as np
import pytest

from hyperspy_stereo import ImageQualityWarning, reconstruct_series
from hyperspy_stereo.engines.multiview.specimen.grains import CLEAR_MEAN_GRADIENT, find_step
from hyperspy_stereo.engines.multiview.visibility.extinctions import weigh_confirmation
from hyperspy_stereo.engines.multiview.visibility.twins import pool_twins
from tests.series.drawn_figure import VECTORS, G, as_signals, draw_panels


@pytest.mark.parametrize("angle", [0.0, 0.7, 4.0])
def test_a_step_of_brightness_is_found_among_lines(angle):
    panel = draw_panels()[0]
    assert find_step(panel).strength < CLEAR_MEAN_GRADIENT
    normal = np.array([np.cos(angle), np.sin(angle)])
    y, x = np.indices(panel.shape)
    distance = normal.sum() * len(panel) / 2 + 20
    step = find_step(panel * np.where(normal[0] * x + normal[1] * y > distance, 1.2, 1))
    assert step.strength > CLEAR_MEAN_GRADIENT
    assert step.normal == pytest.approx(normal, abs=0.03)
    assert step.distance - step.normal.sum() * len(panel) / 2 == pytest.approx(20, abs=5)


def test_only_extinctions_that_fit_a_vector_confirm_the_reflections():
    visibility = np.array([(1, -1, 1, 1), (1, 1, 1, 1), (1, 0, 0, 0), (-1, -1, 0, 0)])
    fitting, unfit, single, unseen = weigh_confirmation(visibility, np.array(G), VECTORS)
    assert fitting > 1 and unfit < -2 and single == unseen == 0


def test_an_open_twin_pools_the_vectors_that_the_reflections_cannot_part():
    reflections = np.array([(2, 0, 0), (1, 1, -1)])
    uvw = np.array([(1, 0, 1), (1, -1, 0), (1, 1, 0)]) / 2
    pooled = pool_twins(np.array([(0.9, 0, 0), (0, 0, 0.9)]), reflections, uvw)
    assert pooled == pytest.approx(np.array([(0.45, 0.45, 0), (0, 0, 0.9)]))


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Lines with b =", "ignore:The re(gistration|flections)")
def test_lines_beyond_a_step_get_no_vector_and_there_is_no_density():
    panels = np.array(draw_panels())[[0, 2]]
    boundary = int(0.65 * panels.shape[2])
    panels[:, :, boundary:] *= np.reshape([0.75, 1.25], (2, 1, 1))
    with pytest.warns(ImageQualityWarning, match="A boundary crosses"):
        network = reconstruct_series(as_signals(panels), "Fe", g=G[::2], mode="BF-TEM")
    has_answer = network.series.probability.any(axis=1)
    x = network.points_in_scan[:, 0]
    middles = np.array([part.mean() for part in network.split_by_line(x)])[network.line_index]
    assert has_answer[middles < boundary].any() and not has_answer[middles > boundary + 5].any()
    assert np.isnan(network.set_foil_thickness(100).density)
    assert "withheld" in repr(network)
