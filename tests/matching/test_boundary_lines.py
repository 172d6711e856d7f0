"""Long straight lines along the parallax have no depth; what ends on them has."""

import numpy as np
import pytest
from PIL import Image
from scipy import ndimage

from hyperspy_stereo import DislocationNetwork, StereoPair
from hyperspy_stereo.image.straight_lines import on_long_straight_lines
from hyperspy_stereo.lines.detected_views import DetectedViews
from hyperspy_stereo.lines.matching.reconstruction import without_boundaries

SIDE = 400
ALONG_X, ALONG_Y = [[50, 0], [-50, 0]], [[0, 50], [0, -50]]


def polyline(*corners):
    corners = np.array(corners, float)
    arc = np.append(0, np.cumsum(np.linalg.norm(np.diff(corners, axis=0), axis=1)))
    steps = np.arange(arc[-1])
    return np.column_stack([*(np.interp(steps, arc, values) for values in corners.T), 0 * steps])


def kept_points(points, incidence, boundary=0.0):
    network = DislocationNetwork(
        points, np.zeros(len(points), int), incidence=incidence, image_shape=(SIDE, SIDE)
    )
    mask = np.zeros((SIDE, SIDE), bool)
    mask[tuple(points[:, 1::-1].round().astype(int).T)] = True
    lines = np.stack([ndimage.binary_dilation(mask, iterations=2)] * len(incidence)) * 1.0
    boundary = np.broadcast_to(boundary, lines.shape)
    views = DetectedViews(lines, None, network.view_geometry, 0.5, 0.25, True, boundary=boundary)
    return without_boundaries(network, views).points


def test_a_dislocation_that_ends_on_a_boundary_stays():
    points = polyline((0, 100), (250, 106), (290, 200))
    for kept in (kept_points(points, ALONG_X), kept_points(points[:, [1, 0, 2]], ALONG_Y)):
        assert len(kept) == pytest.approx(102, abs=5)


@pytest.mark.parametrize(
    ("corners", "incidence"),
    [
        pytest.param([(0, 100), (399, 160)], ALONG_X, id="inclined to the parallax"),
        pytest.param([(0, 100), (399, 100)], ALONG_Y, id="across it"),
        pytest.param([(0, 100), (399, 100)], ALONG_X + ALONG_Y, id="parallax in two directions"),
        pytest.param([(80, 100), (300, 100)], ALONG_X, id="with two ends"),
        pytest.param([(0, 100), (90, 100)], ALONG_X, id="short"),
    ],
)
def test_lines_whose_depth_can_be_measured_stay(corners, incidence):
    points = polyline(*corners)
    assert len(kept_points(points, incidence)) == len(points)


def test_a_boundary_goes_if_the_detector_has_recognised_only_its_ends():
    ends = np.zeros((SIDE, SIDE))
    ends[98:103, :80] = ends[98:103, 300:] = 1
    assert len(kept_points(polyline((80, 100), (300, 100)), ALONG_X, ends)) == 0


def test_a_row_that_a_tangle_fills_by_chance_is_no_line():
    noise = ndimage.gaussian_filter(np.random.default_rng(0).normal(size=(SIDE, SIDE)), 3)
    tangle = np.abs(noise) < 0.8 * noise.std()
    points = np.argwhere(tangle)[::20, ::-1]
    assert not on_long_straight_lines(points, tangle, np.array([1.0, 0.0])).any()


@pytest.mark.slow
def test_a_real_lamella_boundary_is_left_out(shared_data):
    paths = [shared_data / "real_pair_lamellae" / f"{name}.png" for name in ("left", "right")]
    left, right = (np.asarray(Image.open(path).convert("L"))[380:560, :320] for path in paths)
    lines = StereoPair.from_images(left, right, 8).detect_dislocations().reconstruct(refine=None)
    rows = lines.points[:, 1]
    assert (np.abs(rows - 41) < 4).mean() < 0.1
    assert ((rows > 48) & (rows < 68)).sum() > 60
