"""Tomograms share the frame of stereo results, whoever made them."""

from functools import cache
from pathlib import Path

import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import cKDTree
from skimage.feature import peak_local_max
from tifffile import imwrite

from hyperspy_stereo import AlignmentWarning, DislocationNetwork, ParticleCloud, StereoPair
from hyperspy_stereo.geometry import project

GOLD = Path(__file__).parents[3] / "shared/data/real_particles/gold_cluster_tilts.npz"
SHAPE, PIXEL, TILTS = (80, 96), 2.0, np.linspace(-60, 60, 31)
ALONG = np.linspace(0, 1, 140)[:, None]
LINES = [(25, 8, -12) + ALONG * (10, 62, 20), (70, 8, 14) + ALONG * (-8, 62, -6)]


@cache
def series(sign=-1):
    pixels = np.indices(SHAPE)[::-1].reshape(2, -1).T
    views = []
    for tilt in np.radians(TILTS):
        seen = project(np.vstack(LINES), (1000 * tilt, 0), "tilt", (47.5, 39.5))
        distance = cKDTree(seen).query(pixels)[0].reshape(SHAPE)
        views.append(1000 * (1 + 0.4 * sign * np.exp(-(distance**2) / 5)))
    result = StereoPair(np.random.default_rng(0).poisson(views)).set_incidence(TILTS, "tilt")
    for axis in result.axes_manager.signal_axes:
        axis.scale, axis.units = PIXEL, "nm"
    return result


def network(shift=(0, 0, 0)):
    points = PIXEL * np.vstack(LINES) + shift
    return DislocationNetwork(points, np.repeat([0, 1], 140), units="nm", pixel_size=PIXEL)


@pytest.mark.slow
@pytest.mark.parametrize("method", ["wbp", "sirt"])
@pytest.mark.parametrize(("sign", "polarity"), [(-1, "dark"), (1, "bright")])
def test_true_lines_lie_on_the_ridges(method, sign, polarity):
    tomogram = series(sign).tomogram(method, thickness=100)
    assert [axis.name for axis in tomogram.axes_manager._axes] == ["z", "y", "x"]
    assert tomogram.data.shape == (50, *SHAPE)
    assert tomogram.metadata.Stereo.Tomogram.polarity == polarity
    table = network().compare(tomogram)
    assert (table.on_ridge > 0.9).all() and (table.distance <= 0.5 * PIXEL).all()


def test_offsets_in_depth_and_sideways_are_measured_in_any_unit():
    tomogram = series().tomogram()
    table = network((3, 0, 8)).rescale(units="Å").compare(tomogram)
    np.testing.assert_allclose(table.depth, 80, atol=12)
    np.testing.assert_allclose(table.sideways, -30, atol=6)
    assert network((44, 0, 0)).compare(tomogram).on_ridge[0] < 0.3


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_reconstructed_lines_lie_on_the_ridges():
    lines = series().inav[14:17].detect_dislocations().reconstruct()
    table = lines.compare(series().tomogram())
    assert len(table) == 2 and (table.distance <= 1.5 * PIXEL).all()


@pytest.mark.skipif(not GOLD.is_file(), reason="the public tilt series is not here")
@pytest.mark.parametrize("method", ["wbp", "sirt"])
def test_real_gold_particles_are_the_brightest_peaks(method):
    data = np.load(GOLD)
    tomogram = StereoPair(data["images"]).set_incidence(data["tilts"], "tilt").tomogram(method)
    peaks = peak_local_max(ndimage.gaussian_filter(tomogram.data, 2), 5, num_peaks=6)
    points = np.c_[peaks[:, 2], peaks[:, 1], tomogram.axes_manager["z"].axis[peaks[:, 0]]]
    assert cKDTree(points).query(data["xyz_px"])[0].max() < 5


def test_a_binned_inverted_file_in_another_order_gets_the_frame(tmp_path):
    own = series().tomogram().data
    binned = own.reshape(24, 2, 40, 2, 48, 2).mean(axis=(1, 3, 5))
    imwrite(tmp_path / "volume.tif", -binned.swapaxes(0, 1)[::-1])
    placed = series().place_tomogram(tmp_path / "volume.tif", axes="-yzx")
    assert (network().compare(placed).distance <= PIXEL).all()
    with pytest.warns(AlignmentWarning, match="if z is reversed"):
        series().place_tomogram(own[::-1])
    with pytest.raises(ValueError, match="order of its axes"):
        series().place_tomogram(own, axes="xyz")


def test_what_cannot_be_reconstructed_or_compared_is_refused():
    with pytest.raises(ValueError, match="align"):
        StereoPair(series().data).set_incidence(series().incidence[:, ::-1], "tilt").tomogram()
    with pytest.raises(ValueError, match="method must be"):
        series().tomogram("art")
    with pytest.raises(ValueError, match="unit of their axes"):
        series().tomogram(thickness=0.1)
    with pytest.raises(ValueError, match="place_tomogram"):
        network().compare(np.zeros((9, 9, 9)))
    with pytest.raises(ValueError, match="calibrate the tilt series"):
        DislocationNetwork([[0, 0, 0], [9, 0, 0]], [0, 0]).compare(series().tomogram())


def test_the_view_shows_a_surface_around_the_lines_that_follows_its_slider(control):
    view = network().plot(volume=series().tomogram(), show=False)
    surface = view.scene.meshes[0]
    assert np.median(cKDTree(network().points).query(surface.vertices)[0]) < 3 * PIXEL
    slider = control(view.widget, "Threshold")
    slider.value = (slider.value + slider.max) / 2
    assert 1 < len(view._drawn.surfaces[0].x) < len(surface.vertices)
    slider.value = slider.max
    assert len(view._drawn.surfaces[0].x) == 1


def test_particles_are_drawn_in_a_tomogram_without_a_browser():
    cloud = ParticleCloud(network().points[::40], np.full(7, 3.0), units="nm")
    plain, inside = (
        cloud.plot(backend="matplotlib", volume=volume) for volume in (None, series().tomogram())
    )
    assert len(inside.axes[0].collections) == len(plain.axes[0].collections) + 1
