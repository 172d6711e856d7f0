"""Numbered lines on their image, the first look at a scan, its progress, and its table."""

import itertools

import matplotlib.pyplot as plt
import numpy as np
import pandas as pd
import pytest
from hyperspy.utils.markers import Points
from scipy.spatial.distance import pdist
from scipy.spatial.transform import Rotation

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import vector_text
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.lines.record.labels import set_labels
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.plotting import style
from hyperspy_stereo.plotting.annotated.colouring import colouring_of, draw_rimmed_lines
from hyperspy_stereo.plotting.annotated.labels import LETTER_SIZE, place_axis_names, place_labels
from hyperspy_stereo.plotting.annotated.left_out import without_wedge
from hyperspy_stereo.plotting.renderers.ipyvolume_view import ATLAS_CELLS
from hyperspy_stereo.signals.steps.showing import first_look

SIDE = 128


def network(n_lines):
    rng = np.random.default_rng(0)
    ends = rng.uniform(0, 2 * SIDE - 2, (n_lines, 2, 3))
    points = np.vstack([np.zeros((0, 3)), *(np.linspace(*pair, 40) for pair in ends)])
    frame = {
        "image_shape": (SIDE, SIDE),
        "scan_shape": (SIDE, SIDE),
        "pixel_size": 2,
        "units": "nm",
    }
    lines = DislocationNetwork(points, np.repeat(np.arange(n_lines), 40), **frame)
    nothing, image = np.zeros((2, 1, 1)), rng.random((SIDE, SIDE))
    lines.source_images = SourceImages(nothing, nothing, nothing, np.zeros((2, 2)), image)
    lines.crystal_frame = CrystalFrame.of_foil(FoilOrientation("Ni", (0, 1, 1), (1, -1, 1)))
    lines.burgers = np.tile([0.5, -0.5, 0], (len(points), 1))
    lines.note(Refinement={"g": "(1-11)", "azimuth": 30.0})
    return lines


@pytest.mark.parametrize(("n_lines", "inches", "n_labels"), [(20, 6, 20), (60, 3.4, 14)])
def test_the_longest_lines_get_labels_that_stay_apart_and_in_the_image(n_lines, inches, n_labels):
    lines = network(n_lines)
    ax = lines.plot_overlay(plt.subplots(figsize=(inches, inches))[1], "orange")
    ax.figure.canvas.draw()
    longest = np.argsort([-np.hypot(*np.ptp(line[:, :2], axis=0)) for line in lines.lines])
    is_labelled = [text.get_visible() for text in ax.texts]
    assert set(np.flatnonzero(is_labelled)) == set(longest[:n_labels])
    scale_bar, g = ax.artists[:2]
    assert min(scale_bar.get_window_extent().y0, g.get_window_extent().y0) >= ax.bbox.y1
    boxes = [text.get_window_extent() for text in itertools.compress(ax.texts, is_labelled)]
    assert not any(one.overlaps(other) for one, other in itertools.combinations(boxes, 2))
    assert all(ax.bbox.contains(*corner) for box in boxes for corner in box.get_points())


def test_a_line_outside_the_frame_gets_no_label():
    paths = [np.array([[10.0, 50], [90, 50]]), np.array([[110.0, 50], [190, 50]])]
    centres, anchors = place_labels(paths, np.full((2, 2), 8.0), np.array([[0, 0], [100, 100]]))
    assert anchors[0] == pytest.approx((50, 50), abs=2)
    assert np.isnan(centres[1]).all()


def test_arrows_show_the_sense_and_g_and_all_but_the_image_is_vector_graphics(tmp_path):
    lines = network(3)
    ax = lines.plot_overlay(colour="orange")
    for head, line in zip(ax.collections[-1].get_paths(), lines.lines, strict=True):
        assert head.vertices[0] * (1, -1) @ (line[-1] - line[0])[:2] > 0
    with plt.rc_context({"svg.fonttype": "path"}):
        ax.figure.savefig(tmp_path / "lines.svg")
    text = (tmp_path / "lines.svg").read_text()
    assert text.count("<image") == 1
    assert r"$\mathbf{g}$ = $1\overline{1}1$" in text
    assert r"2: $\frac{1}{2}[1\overline{1}0]$" in text


@pytest.mark.parametrize("ground", [0.0, 1.0])
def test_the_darkest_and_the_brightest_line_show_on_any_ground(ground):
    figure, ax = plt.subplots(figsize=(1, 1), dpi=200, facecolor=str(ground))
    ax.set(xlim=(0, 1), ylim=(0, 1), position=(0, 0, 1, 1))
    ax.set_axis_off()
    paths = [np.array([[0, y], [1, y]]) for y in (0.25, 0.75)]
    draw_rimmed_lines(ax, paths, [plt.cm.viridis([value] * 2) for value in (0.0, 1.0)], 1.6)
    figure.canvas.draw()
    grey = np.asarray(figure.canvas.buffer_rgba())[:, 100, :3].mean(axis=1) / 255
    assert all(np.abs(half - ground).max() > 0.7 for half in np.split(grey, 2))


def test_the_image_and_its_scale_stand_in_the_middle_of_a_slide():
    figure = network(3).plot_overlay(figsize=(13.3, 7.5)).figure
    figure.canvas.draw()
    image, scale = (ax.get_position() for ax in figure.axes)
    assert image.x0 == pytest.approx(1 - scale.x1, abs=0.08)


def test_a_wedge_is_levelled_and_its_line_kept():
    image = np.tile(np.linspace(0.5, 1.5, 96), (64, 1))
    image[30:33] -= 0.1
    levelled = without_wedge(image, np.indices(image.shape)[1] > 85)
    assert levelled[31, 12:72].max() < levelled[10, 12:72].min()


def test_lines_are_coloured_by_vector_or_character_in_a_figure_of_a_given_size():
    lines = network(3)
    lines.burgers[lines.line_index == 0] = np.nan
    lines.burgers[lines.line_index == 1] *= -1
    ax = lines.plot_overlay(colour="burgers", figsize=(9, 7))
    assert ax.figure.get_size_inches().tolist() == [9, 7]
    legend = [text.get_text() for text in ax.get_legend().get_texts()]
    assert legend == [vector_text("±1/2[1-10]"), "vector undecided"]

    colouring, middles = colouring_of(lines, "character"), lines.line_table().character
    colours = [each[len(each) // 2] for each in lines.split_by_line(colouring.colours)]
    np.testing.assert_allclose(colours[1:], colouring.scale.to_rgba(middles[1:]), atol=0.1)
    lines.burgers = None
    with pytest.raises(ValueError, match="needs Burgers vectors"):
        lines.plot_overlay(colour="character")


def test_indices_of_several_digits_get_one_bar():
    assert vector_text("[1 -12 0]") == r"$[1\;\overline{12}\;0]$"


def test_an_overlay_needs_an_image_but_no_lines():
    assert len(network(0).plot_overlay().texts) == 0
    with pytest.raises(ValueError, match="keep no image"):
        DislocationNetwork([[0, 0, 0], [9, 9, 9]], [0, 0]).plot_overlay()
    with pytest.raises(ValueError, match="colour is"):
        network(1).plot_overlay(colour="sigma")


def test_the_3d_view_has_the_same_numbers_and_a_check():
    view = network(5).plot(show=False)
    assert [label.text for label in view.scene.numbers] == list("01234")
    assert view._checks["refocused"]()[:4] == b"\x89PNG"
    assert network(5).plot(show=False, numbers=False).scene.numbers == []


def test_the_texture_of_the_3d_view_shows_the_labels_and_not_the_indices():
    lines = network(3)
    set_labels(lines, [0, 7, 2])
    mesh = lines.plot(show=False)._draw()._numbers
    assert (ATLAS_CELLS * mesh.u[::4]).astype(int).tolist() == [0, 7, 2]


def test_numbers_keep_apart_where_lines_meet_at_their_top():
    ends = [(90, 0, 40), (0, 90, 50), (-70, -60, 30)]
    arms = np.vstack([np.linspace((0, 0, 0), end, 30) for end in ends])
    scene = DislocationNetwork(arms, np.repeat([0, 1, 2], 30)).plot(show=False, numbers=True).scene
    assert pdist([label.position for label in scene.numbers]).min() > 20


def test_the_names_of_crystal_axes_stay_apart_in_any_orientation():
    names = "[100]", "[010]", "[001]"
    for rotation in Rotation.random(50, 0).as_matrix():
        centres = place_axis_names(rotation[:, :2], names)
        assert pdist(centres / LETTER_SIZE / (len(names[0]), 1), "chebyshev").min() >= 1


def test_the_box_follows_a_fitted_foil():
    lines = DislocationNetwork([[0, 0, 0], [90, 50, 55]], [0, 0], scan_shape=(60, 100))
    lines.note(Refinement={"foil_slope": [0.5, 0.0]})
    foil = lines.plot(show=False).scene.foil
    assert foil.high - foil.low == pytest.approx(10)
    np.testing.assert_allclose(foil.shadows_of(lines.points)[:, 2], [10, 55])


def test_the_table_is_shown_with_units_and_stays_a_plain_one():
    table = network(3).line_table()
    html = table.round(1)._repr_html_()
    assert html.index("length (nm)") < html.index("burgers") < html.index("inclination (°)")
    assert isinstance(table, pd.DataFrame)
    assert list(table.columns[:3]) == ["line", "length", "x"]
    assert "length (nm)" not in table[["z", "length"]]._repr_html_()


@pytest.mark.long
@pytest.mark.parametrize("is_lazy", [False, True])
def test_the_first_look_needs_no_calibration_and_leaves_none(monkeypatch, is_lazy):
    monkeypatch.setattr(first_look, "shows_stills", lambda: True)
    scan, truth = load_demo_scan()
    del scan.metadata.Acquisition_instrument
    scan = scan.as_lazy() if is_lazy else scan
    before = scan.metadata.Stereo.as_dictionary()
    n_figures = len(plt.get_fignums())
    scan.plot()
    assert len(plt.get_fignums()) == n_figures + 1
    pattern, image = plt.gcf().axes
    assert "Kikuchi band" in pattern.get_title()
    assert scan.metadata.Stereo.as_dictionary() == before
    grey = np.asarray(image.images[0].get_array())
    visible = np.vstack(list(itertools.compress(truth.lines, truth.is_visible)))
    x, y = np.rint(visible[:, :2] / truth.step).astype(int).clip(0, len(grey) - 1).T
    assert grey[y, x].mean() < grey.mean() - grey.std()

    scan.add_marker(Points([[4, 4]]))  # onto HyperSpy's figure, which is then shown too
    assert len(plt.get_fignums()) == n_figures + 2


def test_a_figure_that_a_cell_returns_is_not_left_open_to_be_shown_again(monkeypatch):
    monkeypatch.setattr(style, "shows_stills", lambda: True)
    figure = plt.figure(FigureClass=style.CellFigure)
    figure._repr_mimebundle_()
    assert not plt.fignum_exists(figure.number)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_reconstruction_has_one_bar_with_named_stages(capsys):
    load_demo_scan()[0].inav[:40, 60:100].as_lazy().reconstruct(show_progressbar=True)
    printed = capsys.readouterr()
    assert printed.err == ""
    assert printed.out.count("\n") == 1
    assert printed.out.index("Reading the scan") < printed.out.index("Tracing the lines")
    assert "Reconstructed" in printed.out
