"""Corrections by calls, on lines of known position and depth, and by clicks."""

from types import SimpleNamespace

import numpy as np
import pytest
from matplotlib.backend_bases import MouseEvent

from hyperspy_stereo import DislocationMap, StereoPair
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.lines import DislocationNetwork

SHAPE, DEPTHS = (120, 140), (15.0, -15.0)


@pytest.fixture(scope="module")
def pair():
    """Two lines from top to bottom, at x = 40 and 95, one above the other by 30 px."""
    theta = np.array([[60.0, 0.0], [-60.0, 0.0]])
    x = np.arange(SHAPE[1])
    images = [
        np.tile(
            100 - sum(35 * np.exp(-0.5 * ((x - c + t / 1000 * z) / 2) ** 2)
                      for c, z in zip((40, 95), DEPTHS, strict=True)),
            (SHAPE[0], 1),
        )
        for t, _ in theta
    ]  # fmt: skip
    noise = np.random.default_rng(0).normal(0, 1, (2, *SHAPE))
    return StereoPair(np.array(images) + noise).set_incidence(theta, "tiltless")


def editor(pair, n_lines=0):
    y = np.arange(10.0, 110)
    lines = [
        np.column_stack([y * 0 + c, y, y * 0 + z]) for c, z in zip((40, 95), DEPTHS, strict=True)
    ][:n_lines]
    index = np.repeat(np.arange(n_lines), len(y))
    points = np.concatenate([*lines, np.zeros((0, 3))])
    known = {"incidence": pair.incidence, "image_shape": SHAPE}
    return DislocationNetwork(points, index, index * 0 + 1.0, **known).edit(pair)


def test_a_click_far_from_all_lines_says_so(pair):
    with pytest.raises(ValueError, match="No line lies within"):
        editor(pair, 1).delete((100, 60))
    with pytest.raises(ValueError, match="nothing to undo"):
        editor(pair, 1).undo()


def test_a_drawn_line_gets_its_depth_from_the_views(pair):
    drawn = editor(pair, 1).draw((96, 12), (96, 108))  # where the left view shows it
    new = drawn.lines.lines[1]
    assert np.median(new[:, 2]) == pytest.approx(DEPTHS[1], abs=2)
    assert np.abs(new[:, 0] - 95).max() < 1.5
    np.testing.assert_array_equal(drawn.lines.lines[0][:, 2], DEPTHS[0])


def test_a_band_is_cleared_along_its_own_direction(pair):
    lines = editor(pair, 2)
    assert lines.clear((31, 10), (51, 110), (38, 60)).lines.n_lines == 2  # it crosses the line
    assert lines.clear((86, 10), (106, 110), (76, 60)).lines.n_lines == 1


def test_cut_join_clear_boundary_and_undo(pair):
    made = editor(pair, 2)
    assert made.cut((41, 60)).lines.n_lines == 3
    out = made.lines.rejected
    assert made.join((41, 58), (41, 62)).lines.n_lines == 2
    assert made.lines.rejected.equals(out)
    assert made.clear((80, 60), (120, 60), (100, 119)).lines.n_lines == 1
    assert made.boundary((41, 30)).lines.n_lines == 0
    _ = made.widget
    image = made._panel.image
    assert [len(drawn.get_segments()) for drawn in (image._lines, image._set_aside)] == [0, 1]
    maps = made.maps
    assert isinstance(maps, DislocationMap)
    assert maps.mask().sum() == 0
    assert maps.attached("boundary")[:, 60].sum(axis=1) == pytest.approx([3, 3])
    assert maps.metadata.Stereo.Detection.edits == made.code
    assert made.code.splitlines()[0] == "editor = lines.edit(pair)"
    assert [call.split("(")[0] for call in made.history][-1] == "editor.boundary"
    for _ in range(4):
        made.undo()
    assert made.lines.n_lines == 2
    assert made.history == [] == made.boundaries


def test_the_code_names_the_variables_of_the_notebook(pair, monkeypatch):
    lines = editor(pair, 1).lines
    names = {"_12": lines, "network": lines, "views": pair}
    monkeypatch.setattr("IPython.get_ipython", lambda: SimpleNamespace(user_ns=names))
    assert lines.edit(pair).code == "editor = network.edit(views)"
    assert pair.gui().code.splitlines()[0] == "pair = views"


def test_both_views_show_the_lines_and_only_the_left_one_corrects(pair):
    made = editor(pair, 2).lines.rescale(pixel_size="2 nm").inspect(pair)
    *_, right_view = made.widget.children[1].children
    panel = made._panel
    assert list(panel._hints) == ["select", "cut", "join", "draw", "delete", "clear", "boundary"]
    panel.tool.value = "delete"
    for view in (0, 1):
        right_view.value = bool(view)
        np.testing.assert_allclose(panel.image._paths, made.lines.reproject(pair.incidence[view]))
        darkest = panel.image.ax.images[0].get_array()[:, :70].mean(axis=0).argmin()
        assert darkest == round(panel.image._paths[0][0, 0])
    panel._clicked_image((95, 60))
    assert (made.selected, panel.table.rows.value, made.history) == (1, 1, [])
    right_view.value = False
    panel._clicked_image((45, 60))
    assert made.history == ["editor.delete((45, 60))"]
    assert "1 lines. Deleted: 1 line fewer, -50% in length." in panel.status.value
    assert made.undo().selected == 0


@pytest.mark.parametrize("n_lines", [0, 1])
def test_a_line_is_drawn_by_clicks_where_none_is_left(pair, n_lines):
    made = editor(pair, n_lines)
    _ = made.widget
    if n_lines:
        made.delete((41, 60))
    assert made._picture()
    made._panel.tool.value = "draw"
    made._panel._clicked_image((96, 12))
    made._panel._clicked_image((96, 108))
    assert made.selected == 0 and len(made._panel.table.rows.options) == 1
    assert made._picture()


@pytest.mark.slow
def test_lines_are_deleted_drawn_cut_joined_and_brought_back_by_clicks():
    made = stereo_pair().detect_dislocations().edit()
    tools, undo, *_ = made.widget.children[1].children
    image, view = made._panel.image, made._panel.view
    canvas, count = image.figure.canvas, made.lines.n_lines

    def use(tool, *positions):
        """Choose a tool and click; return the change in the number of lines."""
        tools.value = tool
        for x, y in image.ax.transData.transform(positions):
            for name in ("button_press_event", "button_release_event"):
                canvas.callbacks.process(name, MouseEvent(name, canvas, x, y, button=1))
        return made.lines.n_lines - count

    def in_view():
        return made.lines.reproject(made.lines.incidence[0])

    def longest():
        line = max(in_view(), key=len)
        return line[[len(line) // 2, 0, -1]]

    middle, *ends = longest()
    figure = view.figure
    figure.camera.position = (1.0, 2.0, 3.0)
    n_vertices = len(figure.meshes[0].x)
    assert use("delete", middle) == -1
    # The 3D view changes in place, and stays as the user has rotated it.
    assert view.figure is figure and figure.camera.position == (1.0, 2.0, 3.0)
    assert len(figure.meshes[0].x) < n_vertices
    assert use("draw", *ends) == 0
    # It follows the same line of the image.
    assert np.hypot(*(np.concatenate(in_view()) - middle).T).min() < 5
    middle, start, end = longest()
    along = (end - start) / 50
    assert use("cut", middle) == 1
    assert use("join", middle - along, middle + along) == 0
    assert made.selected == count - 1  # the joined line
    assert use("clear", (2, 128), (253, 128), (128, 253)) == -count
    undo.click()
    undo.click()
    assert made.lines.n_lines == count + 1
    assert use("boundary", middle - 5 * along) == 0
    calls = [call.split("(")[0] for call in made.history]
    assert calls == ["editor.delete", "editor.draw", "editor.cut", "editor.boundary"]
