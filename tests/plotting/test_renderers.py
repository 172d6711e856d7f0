"""The same scene by matplotlib, ipyvolume and as a page."""

import base64
import io
import json
import re
from pathlib import Path

import matplotlib.pyplot as plt
import numpy as np
import pytest
from PIL import Image

from hyperspy_stereo.lines import DislocationNetwork
from hyperspy_stereo.particles import ParticleCloud
from hyperspy_stereo.plotting import Camera, plot_lines
from hyperspy_stereo.plotting.network_scene import network_scene
from hyperspy_stereo.plotting.renderers import ipyvolume_view
from hyperspy_stereo.plotting.renderers.matplotlib_view import bar_png
from hyperspy_stereo.plotting.renderers.page import scene_html
from hyperspy_stereo.plotting.scene import to_y_up


def pixels(figure):
    figure.canvas.draw()
    return np.asarray(figure.canvas.buffer_rgba())[..., :3].astype(int)


def saturated(image):
    """Pixels of a strong colour; box, shadow and text are grey."""
    return int((np.ptp(image[:, : int(0.85 * image.shape[1])], axis=2) > 90).sum())


def test_matplotlib_draws_tubes_and_a_colour_bar(network, empty):
    full, bare = (pixels(n.plot(backend="matplotlib", size=(500, 320))) for n in (network, empty))
    assert full.shape == (320, 500, 3)
    assert saturated(full) > saturated(bare) + 300


def test_matplotlib_puts_the_deep_line_below_the_shallow_one(network):
    image = pixels(network.plot(backend="matplotlib", size=(500, 320)))[:, :420]
    red, green, blue = (image[..., i] for i in range(3))
    deep = np.nonzero((red > 190) & (green > 170) & (blue < 110))[0]
    shallow = np.nonzero((blue > red + 12) & (red > green + 20) & (red < 130))[0]
    assert deep.size > 50
    assert shallow.size > 50
    assert deep.mean() > shallow.mean()


@pytest.mark.parametrize("size", [(760, 520), (580, 450), (320, 220)])
def test_the_label_of_the_colour_bar_stays_in_the_figure(network, size):
    # 50 nm are -0.05 um: more letters than "-50".
    small = DislocationNetwork(1e-3 * network.points, network.line_index, units="µm")
    figure = small.plot(backend="matplotlib", size=size)
    figure.canvas.draw()
    (bar,) = figure.axes[0].child_axes
    label = bar.yaxis.label.get_window_extent()
    numbers = [text.get_window_extent().x1 for text in bar.get_yticklabels()]
    assert max(numbers) <= label.x0
    assert label.x1 <= figure.bbox.x1


# ipyvolume -------------------------------------------------------------------------------------


def test_ipyvolume_has_one_finite_mesh_for_all_lines(network):
    figure = network.plot().figure
    mesh = figure.meshes[0]
    xyz = np.column_stack([mesh.x, mesh.y, mesh.z])
    assert np.isfinite(xyz).all()
    radius = network_scene(network).lines.radius
    nearest = np.linalg.norm(xyz[:, None] - to_y_up(network.points)[None], axis=2).min(axis=1)
    np.testing.assert_allclose(nearest, radius, rtol=0.05)
    # Lines, frame, faces and four texts: few meshes whatever the number of lines.
    assert len(figure.meshes) == 7
    assert len(network.plot(camera=Camera()).figure.meshes) == 8  # a flat view has shadows


def test_ipyvolume_scales_are_equal_and_hold_the_scene(network):
    figure = network.plot().figure
    ranges = [figure.scales[k].max - figure.scales[k].min for k in "xyz"]
    np.testing.assert_allclose(ranges, ranges[0])
    assert figure.camera_fov == 12


def test_few_points_of_a_long_line_are_drawn_and_its_shape_is_kept():
    t = np.linspace(0, 6, 4000)
    wave = np.column_stack([40 * t, 9 * np.sin(3 * t), 4 * np.cos(t)])
    lines = DislocationNetwork(np.vstack([wave, wave + 50]), np.repeat([0, 1], 4000))
    scene = network_scene(lines, radius=0.5)
    for most in (20_000, 200):
        vertices, triangles, source = ipyvolume_view._surface(scene, most)
        kept = np.unique(source)
        assert {0, 3999, 4000, 7999} <= set(kept) and len(kept) <= min(most + 4, 1200)
        assert len(triangles) == pytest.approx(2 * len(vertices), rel=0.05)
        first = kept[kept < 4000]
        between = np.column_stack([np.interp(t, t[first], axis[first]) for axis in wave.T])
        assert np.linalg.norm(between - wave, axis=1).max() < 0.5


def test_ipyvolume_colours_and_section_change_in_place(network):
    view = network.plot()
    mesh = view.figure.meshes[0]
    before, triangles = mesh.color.copy(), len(mesh.triangles)
    view.colour_by("sigma")
    assert (mesh.color != before).any()
    view._drawn.show_depths(10, 40)
    shown = network.points[:, 2]
    assert len(mesh.triangles) == pytest.approx(triangles * (shown > 10).mean(), rel=0.05)
    view._drawn.show_depths(-100, 100)
    assert len(mesh.triangles) == triangles
    view._drawn.show_depths(300, 400)
    assert len(mesh.triangles) == 1


def test_the_first_view_is_where_the_camera_says(network):
    view = network.plot()
    position = np.array(view.figure.camera.position)
    towards = view.scene.camera.axes()[2]
    np.testing.assert_allclose(position / np.linalg.norm(position), towards, atol=1e-6)


# Notebook --------------------------------------------------------------------------------------


def test_bundle_holds_widgets_and_a_picture(network, empty):
    for one in (network, empty):
        bundle = one.plot(size=(400, 260))._repr_mimebundle_()
        assert set(bundle) == {
            "image/png",
            "text/plain",
            "application/vnd.jupyter.widget-view+json",
        }
        picture = Image.open(io.BytesIO(base64.b64decode(bundle["image/png"])))
        assert picture.size == (400, 260)


def test_an_empty_network_has_no_colour_bar(network, empty):
    bars = [
        np.asarray(Image.open(io.BytesIO(bar_png(n.plot().scene, 520)))) for n in (network, empty)
    ]
    assert [bar.min() == 255 for bar in bars] == [False, True]


def test_controls_recolour_and_reset(network, control):
    view = network.plot()
    figure, bar = view.widget.children[2].children
    assert figure is view.figure
    before = bar.value
    control(view.widget, "Colour").value = "confidence"
    assert view.scene.colour == "confidence"
    assert bar.value != before
    triangles, position = len(figure.meshes[0].triangles), figure.camera.position
    control(view.widget, "Depth").value = (10, 30)
    assert len(figure.meshes[0].triangles) < triangles
    figure.camera.position = (0, 0, 9)
    control(view.widget, "Home").click()
    np.testing.assert_allclose(figure.camera.position, position, rtol=1e-4)


def test_png_without_a_browser(network, tmp_path):
    view = network.plot(size=(300, 200))
    path = view.save_png(tmp_path / "a.png", scale=2)
    assert Image.open(path).size == (600, 400)


def test_png_of_the_browser_is_written_when_it_comes(network, tmp_path):
    view = network.plot(size=(300, 200))
    with pytest.raises(RuntimeError, match="put it at the end of a cell"):
        view.save_png(tmp_path / "a.png", source="browser")
    view.widget
    view.save_png(tmp_path / "a.png", source="browser")
    assert not (tmp_path / "a.png").exists()
    Image.new("RGB", (600, 400), "red").save(screenshot := io.BytesIO(), "png")
    sent = base64.b64encode(screenshot.getvalue()).decode()
    view.figure._screenshot_handlers(f"data:image/png;base64,{sent}")
    saved = np.array(Image.open(tmp_path / "a.png").convert("RGB"))
    assert (saved[:, :600] == (255, 0, 0)).all()
    assert len(np.unique(saved[:, 600:].reshape(-1, 3), axis=0)) > 100  # the colour bar


def test_wrong_names_and_sources_are_explained(network, tmp_path):
    view = network.plot()
    with pytest.raises(ValueError, match=r"\.png"):
        view.save_png(tmp_path / "a.jpg")
    with pytest.raises(ValueError, match=r"\.html"):
        view.save_html(tmp_path / "a.htm")
    with pytest.raises(ValueError, match='"auto", "browser"'):
        view.save_png(tmp_path / "a.png", source="screen")
    with pytest.raises(ValueError, match="'depth', 'sigma'"):
        view.colour_by("speed")


# Page ------------------------------------------------------------------------------------------


def page_data(html):
    text = re.search(r'<script id="data" type="application/json">(.*?)</script>', html, re.S)
    return json.loads(text.group(1))


def array(text, dtype="<f4"):
    return np.frombuffer(base64.b64decode(text), dtype)


def test_page_loads_nothing_from_elsewhere(network, tmp_path):
    html = network.plot().save_html(tmp_path / "a.html").read_text()
    assert not re.search(
        r"https?:|//[a-z]+\.[a-z]|@import|url\(|\bsrc=|<link|fetch\(|import ", html
    )
    assert not re.search(r"@[A-Z]+@", html)


def test_page_and_scripts_name_their_licence(network):
    notice = scene_html(network_scene(network)).partition("<html")[0]
    for words in ("hyperspy_stereo", "GPL-3.0-or-later", "holds their source"):
        assert words in notice
    scripts = list(Path(ipyvolume_view.__file__).parent.glob("*.js"))
    assert len(scripts) == 5
    for script in scripts:
        assert "GPL-3.0-or-later" in script.read_text(encoding="utf-8").partition("\n")[0]


def test_page_holds_the_points_in_y_up_coordinates(network):
    data = page_data(scene_html(network_scene(network)))
    points = array(data["lines"]["points"]).reshape(-1, 3)
    np.testing.assert_allclose(points, to_y_up(network.points), rtol=1e-6)
    assert data["lines"]["starts"] == [0, 40, 80]
    assert len(array(data["scalars"]["depth"]["colours"], "u1")) == 3 * 120
    assert data["scalars"]["line"]["bar"] is None


def test_page_of_an_empty_network(empty):
    data = page_data(scene_html(network_scene(empty)))
    assert data["lines"]["starts"] == []
    assert len(data["foil"]["vertices"]) == 8


def test_page_survives_html_in_the_unit():
    network = DislocationNetwork([[0, 0, 0], [1, 1, 1]], [0, 0], units="</script><b>&")
    html = scene_html(network_scene(network))
    assert html.count("</script>") == 2
    assert page_data(html)["units"] == "</script><b>&"


def test_a_single_value_lies_in_the_middle_of_the_colour_bar():
    centres = np.random.default_rng(0).uniform(0, 0.1, (9, 3))
    cloud = ParticleCloud(centres, np.full(9, 0.002), units="µm")
    bar = cloud.plot("radius", backend="matplotlib").axes[0].child_axes[0]
    assert [tick.get_text() for tick in bar.get_yticklabels()] == ["2"]  # nm
    assert bar.get_yticks()[0] == pytest.approx(np.mean(bar.get_ylim()))


@pytest.mark.slow
def test_a_dark_style_of_the_user_applies_to_print_figures_alone(network, tmp_path):
    def drawn():
        view = network.plot(size=(300, 200))
        figure = network.plot(backend="matplotlib", size=(300, 200))
        figure.savefig(tmp_path / "own.png", dpi=100)
        pictures = [(tmp_path / "own.png").read_bytes(), view._picture(), bar_png(view.scene, 520)]
        pictures.append(view.save_png(tmp_path / "view.png", scale=1).read_bytes())
        return [np.asarray(Image.open(io.BytesIO(png)).convert("RGB")) for png in pictures]

    plain = drawn()
    with plt.style.context(["dark_background", {"savefig.bbox": "tight"}]):
        styled = drawn()
    for one, other in zip(plain[1:], styled[1:], strict=True):
        np.testing.assert_array_equal(one, other)
    assert (plain[0][0, 0] == 255).all() and (styled[0][0, 0] == 0).all()


def test_color_is_colour():
    network = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0], units="nm")
    assert network.plot(color="sigma").scene.colour == "sigma"
    assert plot_lines([[[0, 0], [7, 7]]], np.eye(8), color="black").collections
