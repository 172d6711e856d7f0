"""Colours that name Burgers vectors, and axes of the crystal."""

import re
from dataclasses import replace

import numpy as np
import pytest
from matplotlib.colors import to_hex, to_rgba_array

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.crystallography.candidates import SEVERAL
from hyperspy_stereo.plotting.annotated.palette import NAME_COLOURS, UNNAMED, colour_of_vector
from hyperspy_stereo.plotting.network_scene import network_scene
from hyperspy_stereo.plotting.renderers.matplotlib_view import figure_of
from hyperspy_stereo.plotting.renderers.page import scene_data
from hyperspy_stereo.plotting.scene import Scalar, known_burgers, rgb_of
from hyperspy_stereo.simulation import FoilOrientation, crystal_from_lattice
from hyperspy_stereo.widgets.reconstruction_pictures import crystal_page

PARTIAL = re.compile(r"±1/6|±1/3\[[-01]+\]")
IRON = crystal_from_lattice((0.2866, 0.2866, 0.2866, 90, 90, 90), "Im-3m", "Fe")
FOIL = FoilOrientation(
    replace(IRON, burgers=IRON.burgers[:1]), zone_axis=(0, 0, 1), g=(1, 1, 0), azimuth=90.0
)


@pytest.fixture(scope="module")
def known():
    """Arcs in three glide planes: of the visible vectors two of them hold one, the third both."""
    angle = np.linspace(0, np.pi, 100)[:, None]
    arcs = []
    for plane in ((1, 0, 1), (1, 0, -1), (1, -1, 0)):
        normal = FOIL.plane_normal(plane)
        first = np.cross(normal, FOIL.direction((1, 2, 3)))
        first /= np.linalg.norm(first)
        arcs.append(100 * (np.cos(angle) * first + np.sin(angle) * np.cross(normal, first)))
    return DislocationNetwork(
        np.vstack(arcs), np.repeat(np.arange(3), 100), np.full(300, 1.0), units="nm",
        image_shape=(200, 200),
    )  # fmt: skip


def test_only_lines_of_one_possible_vector_have_its_colour(known):
    scene = network_scene(known, "burgers", crystal=FOIL)
    scalar = scene.scalar
    assert scalar.names == ("1/2[11-1]", "1/2[111]", SEVERAL)
    assert [name for name, _ in scalar.legend] == list(scalar.names)
    assert scalar.legend[-1][1] == UNNAMED
    colours = scalar.rgb()[[0, 100, 200]]
    expected = to_rgba_array([*map(colour_of_vector, scalar.names[:2]), UNNAMED])
    np.testing.assert_array_equal(colours, expected[:, :3])
    assert scene_data(scene)["scalars"]["burgers"]["legend"] == scalar.legend


def test_screws_that_may_be_something_else_are_grey():
    foil = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2), azimuth=90.0)
    points = np.linspace(0, 200, 100)[:, None] * foil.direction((1, 0, 1))
    lines = DislocationNetwork(points, [0] * 100, np.full(100, 1.0), units="nm").in_crystal(foil)
    assert lines.plot().scene.colour == "depth"
    scalar = lines.plot("burgers").scene.scalar
    assert scalar.legend == [(SEVERAL, UNNAMED)]
    assert (scalar.values == -1).all()


def test_the_page_lists_the_vectors_that_are_left(known):
    picture, table = crystal_page(known.in_crystal(FOIL))
    assert picture.startswith(b"\x89PNG")
    assert "several: 1/2[111], 1/2[11-1]" in table
    assert "One g seldom determines" in table
    for name in ("1/2[11-1]", "1/2[111]"):
        colour = to_hex(colour_of_vector(name))
        assert f'<span style="color:{colour}">&#9632;</span> {name}<' in table


def test_axes_are_those_of_the_crystal(known):
    bars = network_scene(known, crystal=FOIL).bars
    for bar, uvw in zip(bars, np.eye(3), strict=False):
        along = (bar.end - bar.start) / np.linalg.norm(bar.end - bar.start)
        np.testing.assert_allclose(along, FOIL.direction(uvw), atol=1e-9)


@pytest.mark.parametrize("size", [(400, 500), (640, 480)])
def test_the_names_of_the_crystal_axes_stay_in_the_picture(known, size):
    ax = figure_of(network_scene(known, crystal=FOIL), size).axes[0]
    boxes = [text.get_window_extent() for text in ax.texts]
    assert min(box.x0 for box in boxes) >= ax.bbox.x0
    assert max(box.x1 for box in boxes) <= ax.bbox.x1


def test_every_colour_that_is_offered_can_be_shown(known):
    view = known.in_crystal(FOIL).plot()
    assert view.scene.colour == "burgers"
    select = view.widget.children[0].children[0]
    assert select.options == ("depth", "sigma", "confidence", "line", "burgers")
    bar = view.widget.children[2].children[1]
    for name in select.options:
        before = bytes(bar.value)
        select.value = name
        assert view.scene.colour == name
        assert name == "burgers" or bytes(bar.value) != before
    figure = known.in_crystal(FOIL).plot(backend="matplotlib")
    first = figure.axes[0].get_legend().get_texts()[0]
    assert first.get_text() == r"$\frac{1}{2}[11\overline{1}]$"


def test_without_a_crystal_the_error_says_what_is_needed(known):
    with pytest.raises(ValueError, match="crystal=FoilOrientation"):
        known.plot("burgers")


def test_nine_names_have_nine_colours():
    assert len({tuple(c) for c in rgb_of(np.arange(-1.0, 9), "names", (0, 1))}) == 10
    assert len(NAME_COLOURS) == 9
    assert Scalar(np.zeros(1), "x", "viridis", (0, 1)).legend == []


def test_a_vector_keeps_its_colour_among_any_others():
    frame = CrystalFrame("Ni", 0.352 * np.eye(3))
    vectors = 0.5 * np.array([(0, 1, -1), (1, 0, 1), (1, 1, 0), (-1, -1, 0)])
    among_all = known_burgers(vectors, frame).rgb()
    np.testing.assert_array_equal(among_all[2], among_all[3])
    for vector, colour in zip(vectors, among_all, strict=True):
        np.testing.assert_array_equal(known_burgers(vector[None], frame).rgb()[0], colour)


@pytest.mark.parametrize("name", ["Ni", "Fe", "Ti"])
def test_the_gliding_vectors_of_a_metal_have_distinct_colours(name):
    frame = CrystalFrame("", np.eye(3), name == "Ti").with_slip_of(crystal(name))
    scalar = known_burgers(np.vstack(frame.slip_vectors), frame)
    perfect = [colour for label, colour in scalar.legend if not PARTIAL.match(label)]
    assert len(set(perfect)) == len(perfect) >= 4


@pytest.mark.parametrize(("thickness", "is_steep"), [(100, True), (900, False)])
def test_a_wide_foil_is_seen_from_above_without_shadows(thickness, is_steep):
    scene = network_scene(DislocationNetwork([[0, 0, 0], [900, 900, thickness]], [0, 0]))
    assert (scene.camera.elevation > 60) == is_steep
    assert scene.has_shadows != is_steep
