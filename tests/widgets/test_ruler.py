"""Measuring between points on lines, and PNGs of it."""

import io

import numpy as np
import pytest
from PIL import Image

from hyperspy_stereo.lines.record.labels import set_labels
from hyperspy_stereo.plotting.renderers.ipyvolume_view import clicked_point
from hyperspy_stereo.plotting.scene import from_y_up
from hyperspy_stereo.widgets.view3d import line_fractions


def test_positions_are_fractions_of_the_length(network):
    view = network.plot()
    whole = view.measure((1, 0.0), (1, 1.0))
    np.testing.assert_array_equal([whole.start, whole.end], network.points[[40, 79]])
    half = (network.points == view.measure((2, 0.0), (2, 0.5)).end).all(axis=1).argmax()
    before = np.linalg.norm(np.diff(network.points[80 : half + 1], axis=0), axis=1).sum()
    assert before == pytest.approx(network.line_lengths[2] / 2, rel=0.03)
    with pytest.raises(ValueError, match="There are 3 lines"):
        view.measure((3, 0.5), (0, 0.5))
    with pytest.raises(ValueError, match="from 0 to 1"):
        view.measure((0, 0.5), (0, 1.5))


def test_lines_are_measured_by_their_printed_numbers(network, control):
    set_labels(network, [0, 2, 5])
    view = network.plot()
    whole = view.measure((2, 0.0), (2, 1.0))
    np.testing.assert_array_equal([whole.start, whole.end], network.points[[40, 79]])
    with pytest.raises(ValueError, match="Line 1 was deleted"):
        view.measure((1, 0.0), (2, 1.0))

    control(view.widget, "Measure").value = True
    sliders, _ = view.widget.children[-1].children
    control(sliders, "A: line").value = 5
    np.testing.assert_array_equal(view.measurement.start, network.points[80])


def test_the_fraction_of_a_point_leads_back_to_it(network):
    view = network.plot()
    indices, fractions = line_fractions(view.scene.lines, 1)
    for index, fraction in zip(indices, fractions, strict=True):
        end = view.measure((0, 0.0), (1, fraction)).end
        np.testing.assert_array_equal(end, network.points[index])


def test_a_click_means_the_nearest_point_and_prefers_the_front():
    # A camera at z = 4 that looks down the axis, 90 degrees wide.
    matrix = np.array([[1.0, 0, 0, 0], [0, 1, 0, 0], [0, 0, -1, 3], [0, 0, -1, 4]])
    points = np.array([[0.0, 0, 0], [0, 0, 2], [1, 0, 2], [1, 0, 5]])
    size = (400, 400)
    assert clicked_point(points, (201, 199), size, matrix) == 1
    assert clicked_point(points, (295, 203), size, matrix) == 2
    assert clicked_point(points, (295, 230), size, matrix) is None
    hidden = np.where(np.arange(4)[:, None] == 1, np.nan, points)
    assert clicked_point(hidden, (201, 199), size, matrix) == 0


def test_clicks_set_the_two_ends_alternately(network, control):
    view = network.plot()
    toggle = control(view.widget, "Measure")
    toggle.value = True
    # What the browser sends: the projection of the figure's own meshes, here along the beam.
    x, y = network.points[:, 0], network.points[:, 1]
    matrix = np.zeros((4, 4))
    matrix[0, 0], matrix[0, 3] = 2 / np.ptp(x), -2 * x.min() / np.ptp(x) - 1
    matrix[1, 2], matrix[1, 3] = -2 / np.ptp(y), 2 * y.min() / np.ptp(y) + 1
    matrix[3, 3] = 1

    def click(point):
        at = [1000 * (x[point] - x.min()) / np.ptp(x), 1000 * (y[point] - y.min()) / np.ptp(y)]
        content = {"at": at, "size": [1000, 1000], "matrix": matrix.T.ravel().tolist()}
        view._drawn.clicks._handle_custom_msg(content, [])

    click(10), click(100)
    np.testing.assert_allclose(view.measurement.start, network.points[10])
    np.testing.assert_allclose(view.measurement.end, network.points[100])
    click(60)
    np.testing.assert_allclose(view.measurement.start, network.points[60])
    toggle.value = False
    click(10)
    assert view.measurement is None


def test_the_measurement_is_the_distance_between_the_points(network):
    view = network.plot()
    m = view.measure((0, 0.0), (2, 0.0))
    assert m.depth == pytest.approx(50)
    np.testing.assert_allclose(m.end - m.start, network.points[80] - network.points[0])
    assert m.depth_error == pytest.approx(np.hypot(network.sigma[0], network.sigma[80]))
    # Half a pixel of 2 nm along the image, at both ends.
    assert m.in_plane_error == pytest.approx(np.sqrt(2))
    assert m.units == "nm"


def test_the_bar_is_in_the_figure_and_in_the_picture(network, tmp_path):
    view = network.plot(size=(300, 200))
    bare = view._picture()
    figure = view.figure
    count = len(figure.meshes)
    view.measure((0, 0.0), (2, 1.0))
    assert len(figure.meshes) == count + 1
    ruler = figure.meshes[-1]
    middle = from_y_up(np.column_stack([ruler.x, ruler.y, ruler.z])).mean(axis=0)
    ends = network.points[[0, 119]]
    np.testing.assert_allclose(middle, ends.mean(axis=0), atol=3)
    assert view._picture() != bare
    view.measure((0, 0.0), (1, 1.0))
    assert len(figure.meshes) == count + 1 and figure.meshes[-1].visible
    view.clear_measurement()
    assert not figure.meshes[-1].visible and view._picture() == bare


def test_the_controls_measure(network, control):
    view = network.plot()
    toggle, below = control(view.widget, "Measure"), view.widget.children[-1]
    assert below.layout.display == "none"
    toggle.value = True
    sliders, result = below.children
    assert "distance" in result.value and view.measurement is not None
    before = result.value
    number, along = sliders.children[2].children
    number.value, along.value = 2, 0.25
    assert result.value != before and "±" in result.value
    toggle.value = False
    assert below.layout.display == "none" and view.measurement is None


def test_pictures_have_any_size(network, tmp_path):
    view = network.plot(size=(300, 200))
    path = view.save_png(tmp_path / "a.png", source="matplotlib", size=(410, 333), scale=1)
    assert Image.open(path).size == (410, 333)
    assert Image.open(io.BytesIO(path.read_bytes())).size == (410, 333)
    with pytest.raises(ValueError, match=r"\(width, height\)"):
        view.save_png(tmp_path / "a.png", size=(3, 4))


def test_an_empty_network_has_nothing_to_measure(empty):
    view = empty.plot()
    with pytest.raises(ValueError, match="no lines to measure"):
        view.measure((0, 0), (0, 1))
    assert "Measure" not in [button.description for button in view.widget.children[1].children]
