"""Views lie on the foil where their rays leave it, in every renderer."""

import base64
import io
from functools import cache

import matplotlib.pyplot as plt
import numpy as np
import pytest
from PIL import Image
from scipy.ndimage import map_coordinates

from hyperspy_stereo import StereoPair
from hyperspy_stereo.lines import DislocationNetwork
from hyperspy_stereo.plotting import plot_detectors
from hyperspy_stereo.plotting.network_scene import face_pictures, network_foil, network_scene
from hyperspy_stereo.plotting.overlay import plot_reprojection, views_of
from hyperspy_stereo.plotting.renderers.matplotlib_view import bar_png
from hyperspy_stereo.plotting.renderers.page import scene_data
from hyperspy_stereo.plotting.renderers.vector_view import CANVAS
from hyperspy_stereo.plotting.scene import from_y_up

SHAPE = (90, 140)
PIXEL = 2.0
INCIDENCE = {
    "tiltless": [[52.0, 7.0], [-47.0, -3.0]],
    "tilt": [[70.0, 0.0], [-70.0, 0.0]],
}


@cache
def lines_and_views(geometry, shape=SHAPE):
    """Two inclined lines, and views on which they are dark."""
    t = np.linspace(0, 1, 120)[:, None]
    lines = [
        np.array([40.0, 30, -55]) + t * [160, 90, 110],
        np.array([60.0, 150, 50]) + t * [150, -60, -90],
    ]
    network = DislocationNetwork(
        np.vstack(lines), np.repeat([0, 1], 120), np.full(240, 2.0), units="nm", pixel_size=PIXEL,
        geometry=geometry, incidence=INCIDENCE[geometry], image_shape=shape,
    ).set_foil_thickness(140)  # fmt: skip
    y, x = np.mgrid[: shape[0], : shape[1]]
    views = np.ones((2, *shape))
    for view, theta in enumerate(INCIDENCE[geometry]):
        for line in network.reproject(theta):
            away = np.min(np.hypot(x[..., None] - line[::3, 0], y[..., None] - line[::3, 1]), -1)
            views[view] *= 1 - 0.8 * np.exp(-(away**2) / 4)
    return network, views


def on_picture(picture, points):
    """Grey of a picture at points (N, 3) of its plane."""
    corners = picture.corners
    across, down = corners[1] - corners[0], corners[3] - corners[0]
    share = np.linalg.lstsq(np.stack([across, down], axis=1), (points - corners[0]).T, rcond=None)[
        0
    ]
    rows, columns = picture.image.shape
    return map_coordinates(
        picture.image, [share[1] * rows - 0.5, share[0] * columns - 0.5], order=1
    )


def along_the_ray(network, view, points, depth):
    """Where a view's rays through points meet a depth; the image is the same."""
    from hyperspy_stereo.geometry.views import projection_matrices

    matrix = projection_matrices(network.incidence, network.geometry, network.image_centre)[0][view]
    ray = np.cross(matrix[0], matrix[1])
    return points + ((depth - points[:, 2]) / ray[2])[:, None] * ray


@pytest.mark.parametrize("geometry", ["tiltless", "tilt"])
def test_every_line_covers_its_own_dark_image(geometry):
    network, views = lines_and_views(geometry)
    foil = network_foil(network)
    for picture, view in zip(face_pictures(network, foil, views), (0, 1), strict=True):
        depth = foil.low if picture.side == "low" else foil.high
        np.testing.assert_allclose(picture.corners[:, 2], depth)
        landed = along_the_ray(network, view, network.points, depth)
        assert on_picture(picture, landed).mean() < 0.3
        # Straight below, along the beam, or on the other view's rays there is mostly background.
        offset = landed + np.array([0, 12.0, 0])
        assert on_picture(picture, offset).mean() > 0.75
        wrong = along_the_ray(network, 1 - view, network.points, depth)
        assert on_picture(picture, wrong).mean() > on_picture(picture, landed).mean() + 0.1


def test_a_large_image_is_reduced_and_stays_in_place():
    network, views = lines_and_views("tiltless")
    large = DislocationNetwork(
        network.points, network.line_index, network.sigma, units="nm", pixel_size=PIXEL / 8,
        incidence=network.incidence, image_shape=(8 * SHAPE[0], 8 * SHAPE[1]),
    )  # fmt: skip
    foil = network_foil(network)
    low, _ = face_pictures(large, foil, views.repeat(8, axis=1).repeat(8, axis=2))
    assert max(low.image.shape) <= 512
    landed = along_the_ray(network, 0, network.points, foil.low)
    # The centre of the first of 8 x 8 pixels is 3.5 of them from that of the large one.
    shift = np.array([3.5, 3.5, 0]) * PIXEL / 8
    assert on_picture(low, landed + shift).mean() < 0.35


def test_what_is_outside_the_scan_is_not_shown():
    network, views = lines_and_views("tiltless")
    inside = np.zeros(SHAPE, bool)
    inside[20:70, 30:110] = True
    low, _ = face_pictures(network, network_foil(network), views, inside)
    assert (low.alpha > 0).sum() == inside.sum()
    assert low.outline.min(axis=0) == pytest.approx([30.5 / 140, 20.5 / 90])
    assert low.outline.max(axis=0) == pytest.approx([109.5 / 140, 69.5 / 90])


def test_images_that_are_not_those_of_the_network_are_refused():
    network, views = lines_and_views("tiltless")
    with pytest.raises(ValueError, match="after align"):
        network.plot(images=views[:, :-1])
    with pytest.raises(ValueError, match=r"\(views, H, W\)"):
        network.plot(images=views[0])
    bare = DislocationNetwork([[0, 0, 0], [9, 9, 9]], [0, 0])
    with pytest.raises(ValueError, match="does not know its views"):
        bare.plot(images=views)


def test_a_pair_and_its_maps_give_their_images():
    _, views = lines_and_views("tiltless")
    pair = StereoPair.from_images(*views, 5, geometry="tiltless")
    np.testing.assert_array_equal(views_of(pair)[0], views)
    maps = pair.detect_dislocations(method="ridge")
    np.testing.assert_array_equal(views_of(maps)[0], views)
    del maps.metadata.Stereo.Detection.images
    with pytest.raises(ValueError, match="give the StereoPair"):
        views_of(maps)


def test_matplotlib_draws_the_picture_where_the_lines_land():
    network, views = lines_and_views("tiltless")
    figure = network.plot(backend="matplotlib", images=views, size=(600, 400))
    bare = network.plot(backend="matplotlib", size=(600, 400))
    images = []
    for one in (figure, bare):
        one.canvas.draw()
        images.append(np.asarray(one.canvas.buffer_rgba())[..., :3].astype(float))
    assert (np.abs(images[0] - images[1]).max(axis=-1) > 20).mean() > 0.01
    scene = network_scene(network, images=views)
    target, distance = scene.camera.fit(scene.extent, CANVAS[1] / CANVAS[0])
    picture = scene.pictures[1]  # on the lower surface; the upper one is a veil
    landed = along_the_ray(network, 1, network.points[10:110], scene.foil.high)
    on_canvas = scene.camera.project(landed, target, distance, CANVAS)[:, :2]
    column, from_below = figure.axes[0].transData.transform(on_canvas).astype(int).T
    row = len(images[0]) - 1 - from_below
    free = images[0][row, column].max(axis=-1) - images[0][row, column].min(axis=-1) < 25
    assert free.sum() > 10  # not hidden by a tube
    dark = images[0][row, column].mean(axis=-1)[free]
    assert np.median(dark) < 130
    assert picture.side == "high"


def test_ipyvolume_has_a_textured_mesh_for_each_face(control):
    network, views = lines_and_views("tiltless")
    view = network.plot(images=views)
    low, high = view.figure and view._drawn.pictures
    assert low.visible and high.visible
    corners = from_y_up(np.column_stack([low.x, low.y, low.z]))
    np.testing.assert_allclose(corners[:, :2], view.scene.pictures[0].corners[:, :2], atol=1e-3)
    np.testing.assert_array_equal(np.column_stack([low.u, low.v])[0], [0, 1])
    for mesh, up in ((low, 1), (high, -1)):
        # Its front, which is drawn as a veil, is outside the foil.
        a, b, c = np.column_stack([mesh.x, mesh.y, mesh.z])[mesh.triangles[0]]
        assert np.sign(np.cross(b - a, c - a)[1]) == up
    view.show_images("low")
    assert low.visible and not high.visible
    control(view.widget, "Images").value = "none"
    assert not (low.visible or high.visible)
    with pytest.raises(ValueError, match="'none', 'low', 'high', 'both'"):
        view.show_images("top")
    with pytest.raises(ValueError, match="images=pair"):
        network.plot().show_images("low")


def test_bar_and_lists_follow_calls(control):
    network, views = lines_and_views("tiltless")
    view = network.plot(images=views)
    colours, (_, bar) = view.widget.children[0].children[0], view.widget.children[2].children
    view.colour_by("sigma").show_images("low")
    assert bar.value == bar_png(view.scene, view.size[1])
    assert colours.value == "sigma"
    assert control(view.widget, "Images").value == "low"


def test_the_page_holds_the_pictures():
    network, views = lines_and_views("tiltless")
    data = scene_data(network_scene(network, images=views))
    low, high = data["pictures"]
    assert (low["side"], high["side"], data["faces"]) == ("low", "high", "both")
    png = np.asarray(Image.open(io.BytesIO(base64.b64decode(low["png"]))), dtype=float)
    np.testing.assert_allclose(png[..., 0] / 255, network_scene(network, images=views)
                               .pictures[0].image, atol=0.01)  # fmt: skip


def test_the_reprojection_lies_on_the_dark_pixels():
    network, views = lines_and_views("tiltless")
    for view in (0, 1):
        ax = plot_reprojection(network, views, view)
        drawn = np.vstack([p.vertices for c in ax.collections for p in c.get_paths()])
        grey = map_coordinates(views[view], drawn.T[::-1], order=1)
        assert grey.mean() < 0.35
    assert views.mean() > 0.85
    with pytest.raises(ValueError, match="views 0 to 1"):
        plot_reprojection(network, views, 2)
    with pytest.raises(ValueError, match="give incidence"):
        plot_reprojection(network, np.ones((3, *SHAPE)), 0)
    with pytest.raises(ValueError, match="cropped alike"):
        plot_reprojection(network, views[:, 1:], 0)


def test_dozens_of_views_are_shown_though_the_network_keeps_two():
    network, _ = lines_and_views("tiltless")
    x, y = np.meshgrid(np.linspace(60, -60, 21), [-8.0, 0.0, 8.0], indexing="ij")
    incidence = np.column_stack([x.ravel(), y.ravel()])
    images = np.ones((len(incidence), *SHAPE))
    for image, theta in zip(images, incidence, strict=True):
        column, row = np.rint(np.vstack(network.reproject(theta))).astype(int).T
        for offset in (-1, 0, 1):
            image[np.clip(row + offset, 0, SHAPE[0] - 1), column] = 0
    band = StereoPair(images).set_incidence(incidence)
    view = network.plot(images=band)
    for picture, side in zip(view.scene.pictures, (1, -1), strict=True):
        ray = np.array([side * 0.042, 0, 1])  # the mean of those at one end
        depth = picture.corners[0, 2]
        landed = network.points + (depth - network.points[:, 2])[:, None] * ray
        assert on_picture(picture, landed).mean() < 0.3
    assert list(view._checks) == ["view 0", "view 1"]
    assert view._checks["view 1"]()[:4] == b"\x89PNG"
    ax = plot_reprojection(network, band, view=3)
    drawn = np.vstack([p.vertices for c in ax.collections for p in c.get_paths()])
    assert map_coordinates(images[3], drawn.T[::-1], order=1).mean() < 0.2


def test_each_line_has_its_number_next_to_it():
    network, views = lines_and_views("tiltless")
    plain, numbered = (plot_reprojection(network, views, numbers=n) for n in (False, True))
    written = {text.get_text(): text.xy for text in numbered.texts if hasattr(text, "xy")}
    assert len(numbered.texts) - len(plain.texts) == network.n_lines == len(written)
    for number, line in enumerate(network.reproject(network.incidence[0])):
        assert np.abs(line - written[str(number)]).sum(axis=1).min() < 1e-9


def test_colours_of_the_reprojection_have_a_bar_that_can_be_kept():
    network, views = lines_and_views("tiltless")
    ax = plot_reprojection(network, views)
    (bar,) = (other for other in ax.figure.axes if other is not ax)
    assert bar.get_ylabel() == "depth z (nm)"
    low, high = np.quantile(network.points[:, 2], [0, 1])
    assert bar.get_ylim() == pytest.approx((high, low))
    part = network.keep(network.line_index == 0)
    kept = plot_reprojection(part, views, depth_limits=(low, high))
    part, whole = kept.collections[0], ax.collections[0]
    np.testing.assert_array_equal(part.get_array(), whole.get_array()[: len(part.get_array())])
    assert part.get_clim() == whole.get_clim()
    assert len(plot_reprojection(network, views, colour_bar=False).figure.axes) == 1


def test_text_on_a_light_background_is_dark_in_a_dark_style():
    network, views = lines_and_views("tiltless")
    with plt.style.context("dark_background"):
        numbered = plot_reprojection(network, views, numbers=True)
        disc = plot_detectors((32, 32), 24, 2.5, [(46, 32), (18, 32)], [(35, 0), (-35, 0)], 7)
    assert [text.get_color() for text in numbered.texts] == ["black"] * network.n_lines
    assert disc.texts[-1].get_text().startswith("stereo angle")
    assert disc.texts[-1].get_color() == "black"


def test_the_check_is_drawn_when_it_is_asked_for(control):
    network, views = lines_and_views("tiltless")
    widget = network.plot(images=views).widget
    toggle, checks = control(widget, "Check"), widget.children[-1]
    assert checks.layout.display == "none" and not checks.children[1].value
    toggle.value = True
    first = bytes(checks.children[1].value)
    assert checks.layout.display == "" and first[:4] == b"\x89PNG"
    checks.children[0].value = "view 1"
    assert checks.children[1].value != first
