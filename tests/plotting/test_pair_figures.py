"""The figures of a pair: depths in nm from the middle of the foil, boundaries, nothing clipped."""

import io

import hyperspy.api as hs
import matplotlib.pyplot as plt
import numpy as np
import pytest
from matplotlib.collections import PathCollection

from hyperspy_stereo import DislocationMap, DislocationNetwork, StereoPair
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.plotting import plot_depths, plot_reprojection
from hyperspy_stereo.plotting.annotated.labels import LineLabels

SIDE = 200
FOIL = FoilOrientation("Ni", zone_axis=(0, 3, 7), g=(2, 0, 0), azimuth=90)


def make_lines(boundary=None, contrast=None):
    """Return twelve lines from row 20 to row 100, at z from -400 to -100 nm in pixels of 2 nm."""
    rows = np.linspace(20, 100, 40)
    lines = [
        np.column_stack([np.full(40, 2.0 * x), 2 * rows, np.full(40, z)])
        for x, z in zip(np.linspace(30, 170, 12), np.linspace(-400, -100, 12), strict=True)
    ]
    incidence = np.array([[70.0, 0], [-70.0, 0]])
    frame = {"units": "nm", "pixel_size": 2.0, "geometry": "tilt", "incidence": incidence}
    index = np.repeat(range(12), 40)
    sigma = np.full(len(index), 9.0)
    network = DislocationNetwork(np.vstack(lines), index, sigma, image_shape=(SIDE, SIDE), **frame)
    images = 1 + 0.02 * np.random.default_rng(0).normal(size=(2, SIDE, SIDE))
    images -= 0 if contrast is None else 0.5 * contrast
    boundary = None if boundary is None else np.stack([boundary, boundary])
    network.source_images = SourceImages.of_views(images, 0 * images, boundary, incidence)
    network.note(Reconstruction={"foil_middle": -250.0})
    return network


def draw_band(last_column=SIDE):
    band = np.zeros((SIDE, SIDE))
    band[100:105, :last_column] = 1
    return band


def is_inside(figure):
    figure.savefig(io.BytesIO(), format="png")
    return all(figure.bbox_inches.contains(*each) for each in figure.get_tightbbox().corners())


@pytest.fixture(autouse=True)
def close_figures():
    yield
    plt.close("all")


@pytest.mark.parametrize("units", ["nm", "µm", "Å"])
def test_depths_are_printed_in_nm_from_the_middle_of_the_foil(units):
    text = repr(make_lines().rescale(units=units))
    assert "-150 to 150 nm from the middle of the foil" in text
    assert "depth sigma (median): 9 nm" in text


@pytest.mark.parametrize("units", ["nm", "µm"])
def test_all_figures_show_the_same_depths_growing_downwards(units):
    lines = make_lines().rescale(units=units)
    bars = (
        lines.plot(backend="matplotlib").axes[0].child_axes[0],
        lines.plot_overlay().figure.axes[1],
        plot_reprojection(lines, np.ones((2, SIDE, SIDE))).figure.axes[1],
    )
    for bar in bars:
        assert bar.get_ylim() == pytest.approx((150, -150))
    for ax in (*bars, plot_depths(lines)):
        assert ax.get_ylabel() == "depth from mid-foil (nm)"
    assert lines.plot(show=False).scene.labels[-1].text == "100 nm"


@pytest.mark.slow
def test_a_reconstruction_records_its_middle_and_a_selection_keeps_it():
    masks = np.zeros((2, 96, 96), bool)
    for column, disparity in ((20, 4), (45, 6), (70, 12)):
        masks[0, 10:86, column : column + 3] = True
        masks[1, 10:86, column + disparity : column + disparity + 3] = True
    pair = StereoPair.from_images(*(1.0 - 0.5 * masks), 8, pixel_size="2 nm")
    lines = DislocationMap.from_masks(masks, pair).reconstruct(refine=None)
    depths = lines.plot(show=False).scene.scalar.values
    assert depths.min() == pytest.approx(-depths.max(), abs=3)
    first = lines.keep(lines=0).plot(show=False).scene.scalar.values
    np.testing.assert_allclose(first, depths[lines.line_index == 0])


def test_the_overlay_of_a_pair_has_no_arrows_and_a_switch_for_numbers():
    lines = make_lines()
    numbered, bare = lines.plot_overlay(), lines.plot_overlay(numbers=False)
    assert not numbered.findobj(PathCollection)
    assert numbered.findobj(LineLabels)
    assert not bare.findobj(LineLabels)


def test_the_overlay_of_a_map_names_its_colours():
    masks = np.zeros((2, 64, 64), bool)
    masks[0, 10:50, 30:33] = masks[1, 10:50, 34:37] = True
    maps = DislocationMap.from_masks(masks, StereoPair.from_images(*(1.0 - 0.5 * masks), 8))
    maps.metadata.Stereo.Detection.boundary = hs.signals.Signal2D(np.float32(masks.swapaxes(1, 2)))
    labels = [text.get_text() for text in maps.plot_overlay().get_legend().get_texts()]
    assert labels == ["dislocations", "boundaries"]


@pytest.mark.slow
@pytest.mark.parametrize("figsize", [None, (3.35, 2.3), (5, 5), (8, 3)])
def test_nothing_is_cut_off_a_saved_figure(figsize):
    lines = make_lines()
    assert is_inside(lines.plot(backend="matplotlib", crystal=FOIL, figsize=figsize))
    assert is_inside(lines.plot_overlay(figsize=figsize).figure)
    assert is_inside(lines.keep(lines.line_index > 2).topology_score(lines).plot().figure)


def test_a_boundary_along_the_parallax_stands_upright_in_the_foil():
    lines = make_lines(draw_band(), draw_band())
    (plane,) = lines.planes().itertuples()
    assert (plane.y, plane.z, plane.inclination) == pytest.approx((204, -250, 90), abs=2)
    assert plane.normal_error < 5
    assert (plane.lines_in, plane.lines_ending) == ([], list(range(12)))
    assert len(lines.plot(show=False).scene.meshes) == 1
    assert not lines.plot(show=False, planes=False).scene.meshes


def test_a_boundary_that_ends_in_the_image_ends_in_the_scene():
    lines = make_lines(draw_band(80), draw_band(80))
    assert lines.planes().length[0] == pytest.approx(160, abs=35)
    (mesh,) = lines.plot(show=False).scene.meshes
    assert mesh.vertices[:, 0].max() < 200


def test_a_chord_without_any_contrast_of_its_own_is_no_boundary():
    assert make_lines(draw_band()).planes().empty


@pytest.mark.slow
@pytest.mark.parametrize(("disparity", "n_planes"), [(-17, 1), (12, 0)])
def test_a_boundary_is_reported_only_within_the_foil(disparity, n_planes, recwarn):
    columns = np.arange(SIDE) - 100.0
    fringes = [
        np.tile((np.abs(x) < 12) * (1 + np.cos(x / 2) + x / 24) / 2, (SIDE, 1))
        for x in (columns, (columns - disparity) / 1.3)
    ]
    lines = make_lines(1.0 * (fringes[0] > 0), np.array(fringes))
    assert len(lines.planes()) == n_planes
    assert any("left out" in str(each.message) for each in recwarn) == (n_planes == 0)
