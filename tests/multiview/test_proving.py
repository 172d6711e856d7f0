"""Each view proves its place, and its verdicts do not claim more than it shows."""

import numpy as np
import pytest

from hyperspy_stereo import reconstruct_series
from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.engines.multiview.overlay.marks import Marks
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.posing.placing import fits_marks, place_views
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.engines.multiview.visibility.judging import (
    find_drowning_areas,
    find_faint_areas,
    list_neighbours,
)
from tests.multiview.drawn_views import (
    TILTS,
    distort,
    draw_arcs,
    draw_lines,
    draw_view,
    rotations_of,
)
from tests.series.drawn_figure import as_signals, draw_panel

ROTATIONS = rotations_of(TILTS[:5])
CAMERAS = distort(ROTATIONS)
POINTS = np.array([(-60, -50, 0), (60, -40, 0), (0, 60, 0)])


def true_marks(view):
    return Marks(*project(CAMERAS[[0, view]], POINTS))


def test_a_pile_up_may_vanish_but_not_lines_of_different_vectors():
    lines = Polylines([np.linspace((0, 8 * n, 0), (60, 8 * n, 0), 20) for n in range(6)])
    alike = np.array([[True] * 6, [False] * 6])
    neighbours = list_neighbours(lines)
    assert not find_faint_areas(neighbours, alike, ~alike).any()
    mixed = np.vstack([alike, np.arange(6) % 2 == 0])
    assert find_faint_areas(neighbours, mixed, ~mixed).sum(axis=1).tolist() == [0, 6, 0]


def test_a_dark_background_hides_a_line_unless_a_neighbour_shows_on_it():
    lines = Polylines([np.linspace((0, y, 0), (60, y, 0), 20) for y in (0, 20, 300)])
    backgrounds = np.array([[1.5, 1.3, 0], [1.5, 0, 1.5]])
    is_clear = np.array([[False, True, True]] * 2)
    is_drowning = find_drowning_areas(list_neighbours(lines), backgrounds, is_clear)
    assert is_drowning[:, 0].tolist() == [False, True]


@pytest.mark.slow
def test_particles_place_a_view_without_lines_and_another_area_is_refused():
    def draw(lines, camera, seed=0):
        image = -draw_panel(lines, camera, seed)
        probability = draw_lines(lines, camera, 1.3) if lines else np.zeros_like(image)
        return LineView(image, probability, np.ones(image.shape, bool), np.zeros(2))

    views = [draw(draw_arcs(count=12), camera) for camera in CAMERAS[:3]]
    views += [draw([], CAMERAS[3]), draw(draw_arcs(seed=7, count=12), CAMERAS[4], seed=7)]
    placed, _, cameras, faces, linked = place_views(views, ROTATIONS, np.arange(5), [50])
    assert placed.tolist() == [0, 1, 2, 3] and linked == [3]
    assert fits_marks(true_marks(3), cameras[0], cameras[3], faces)


@pytest.mark.slow
def test_marks_place_a_tilted_view_that_shares_nothing():
    views = [draw_view(draw_arcs(), camera) for camera in CAMERAS[:3]]
    views.append(draw_view(draw_arcs(seed=7), CAMERAS[3]))
    placement = place_views(views, ROTATIONS[:4], np.arange(4), [50], {3: true_marks(3)})
    assert placement.linked == [3]
    assert fits_marks(true_marks(3), *placement.cameras[[0, 3]], placement.faces)


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:The lines have no Burgers vectors")
def test_a_line_of_one_image_is_counted_and_on_request_included(tmp_path):
    lone = np.linspace((-60, -88, 0), (40, -84, 0), 30)
    panels = [
        draw_panel(draw_arcs(count=12) + [lone] * (n == 1), CAMERAS[n], 0, 0) for n in range(3)
    ]
    images = as_signals(panels)
    for image in images:
        image.axes_manager.signal_axes.set(scale=3.0, units="nm")
        image.metadata.set_item("Acquisition_instrument.TEM.beam_energy", 200)
    notes = {"holder_angles": TILTS[:3], "holder_axis": 30, "mode": "BF-TEM"}
    without = reconstruct_series(images, "Fe", **notes)
    assert 70 < without.metadata.Stereo.Series.length_without_depth_px < 150
    assert "without a depth" in repr(without)

    network = reconstruct_series(images, "Fe", lines_without_depth=True, **notes)
    table = network.line_table()
    assert table.has_depth.sum() == without.n_lines
    assert table.z.isna().tolist() == (~table.has_depth).tolist()
    assert table.length[~table.has_depth].max() == pytest.approx(300, rel=0.25)
    assert network.graph().size() == without.graph().size()
    for suffix in (".npz", ".vtp"):
        assert network.load(network.save(tmp_path / f"lines{suffix}")).line_table().equals(table)
    refined = network.inspect(images).refine().lines
    assert refined.line_table().has_depth.equals(table.has_depth)
