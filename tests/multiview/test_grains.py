"""A boundary without fringes ends the grain, and takes the density away."""

import numpy as np
import pytest

from hyperspy_stereo import ImageQualityWarning, reconstruct_series
from hyperspy_stereo.engines.multiview.specimen.grains import CLEAR_MEAN_GRADIENT, find_step
from hyperspy_stereo.engines.multiview.visibility.extinctions import weigh_confirmation
from tests.multiview.drawn_views import SIDE_PX
from tests.series.drawn_figure import ARCS, CAMERAS, VECTORS, G, as_signals, draw_panel, draw_panels

BOUNDARY_PX = int(0.6 * SIDE_PX)
LEVELS = np.reshape([0.75, 1.25, 0.8, 1.2], (4, 1, 1))  # of the background beyond it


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


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Lines with b =", "ignore:The re(gistration|flections)")
def test_a_step_alone_takes_no_vector_away():
    panels = np.array(draw_panels())
    panels[:, :, BOUNDARY_PX:] *= LEVELS
    network = reconstruct_series(as_signals(panels), "Fe", g=G, mode="BF-TEM")
    assert "boundaries" not in repr(network) and network.contrast_table().burgers.ne("").sum() >= 4


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Lines with b =", "ignore:The re(gistration|flections)")
def test_lines_that_vanish_otherwise_beyond_a_step_get_no_vector_and_there_is_no_density():
    panels = np.array(draw_panels())
    boundary = BOUNDARY_PX
    always_visible = np.array([draw_panel(list(ARCS), camera) for camera in CAMERAS])
    panels[:, :, boundary:] = LEVELS * always_visible[:, :, boundary:]
    with pytest.warns(ImageQualityWarning, match="A boundary crosses"):
        network = reconstruct_series(as_signals(panels), "Fe", g=G, mode="BF-TEM")
    has_answer = network.series.probability.any(axis=1)
    x = network.points_in_scan[:, 0]
    middles = np.array([part.mean() for part in network.split_by_line(x)])[network.line_index]
    assert has_answer[middles < boundary].any() and not has_answer[middles > boundary + 5].any()
    assert np.isnan(network.set_foil_thickness(100).density)
    assert "withheld" in repr(network)
