"""The lines and depths of a tilted series do not depend on how its images are presented."""

from typing import NamedTuple

import numpy as np
import pytest
from hyperspy.signals import Signal2D
from scipy import ndimage
from scipy.spatial import cKDTree

from benchmarks.detection.oversampling import score_field
from benchmarks.fields.ground import Plan, load_field, simulate_field
from benchmarks.scans.image_ground import save_area
from benchmarks.specimens.ground import STEEL
from hyperspy_stereo import reconstruct_series

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
SIDE_PX, PIXEL_NM, ZOOM = 200, 2.4, 1.5
LAST_PX = SIDE_PX - 1
MAX_DISTANCE_PX, MAX_DEPTH_ERROR_NM = 3.0, 14.0


class Presentation(NamedTuple):
    """A change of each image, with its effect on directions, and the way back for positions."""

    change: object = np.asarray
    azimuth: object = np.asarray
    back: object = np.asarray
    zoom: float = 1.0
    is_axis_reversed: bool = False  # a mirror reverses the sense of a rotation
    order: tuple = (0, 1, 2, 3, 4, 5, 6, 7)


PRESENTATIONS = {
    "inverted": Presentation(lambda image: image.max() - image),
    "mirrored": Presentation(
        np.flipud, np.negative, lambda xy: xy * (1, -1) + (0, LAST_PX), is_axis_reversed=True
    ),
    "rotated": Presentation(np.flip, lambda angle: np.add(angle, 180), lambda xy: LAST_PX - xy),
    "cropped": Presentation(lambda image: image[5:, 3:], back=lambda xy: xy + np.array([3, 5])),
    "rescaled": Presentation(
        lambda image: ndimage.zoom(image, ZOOM), back=lambda xy: xy / ZOOM, zoom=ZOOM
    ),
    "reordered": Presentation(order=(0, 7, 6, 5, 4, 3, 2, 1)),
}


@pytest.fixture(scope="module")
def field(tmp_path_factory):
    material, route, _ = STEEL
    plan = Plan("BF-STEM", PIXEL_NM, SIDE_PX, material, route, (110, 130), is_sketched=True)
    path = tmp_path_factory.mktemp("field") / "area.json"
    save_area(path, *simulate_field(131_000, plan))
    return path


def reconstruct(field, presentation):
    """Return positions in px of the first unchanged image, and depths in nm."""
    images, given, _ = load_field(field, presentation.order)
    changed = []
    for image in images:
        signal = Signal2D(presentation.change(image.data.astype(float)).copy())
        signal.metadata.add_dictionary(image.metadata.as_dictionary())
        signal.axes_manager.signal_axes.set(scale=PIXEL_NM / presentation.zoom, units="nm")
        changed.append(signal)
    for name in ("g_azimuth", "holder_axis"):
        given[name] = presentation.azimuth(given[name]).tolist()
    if presentation.is_axis_reversed:
        given["holder_axis"] += 180
    points = reconstruct_series(changed, **given | {"refine": False}).points_in_scan
    depths = points[:, 2] * PIXEL_NM / presentation.zoom
    return presentation.back(points[:, :2]), depths


@pytest.fixture(scope="module")
def unchanged(field):
    return reconstruct(field, Presentation())


@pytest.mark.long
@pytest.mark.parametrize("name", PRESENTATIONS)
def test_lines_and_depths_are_those_of_the_unchanged_images(field, unchanged, name):
    positions, depths = unchanged
    new_positions, new_depths = reconstruct(field, PRESENTATIONS[name])
    distances, nearest = cKDTree(new_positions).query(positions)
    new_distances, _ = cKDTree(positions).query(new_positions)
    errors = new_depths[nearest] - depths
    is_at_depth = np.abs(errors - np.median(errors)) < MAX_DEPTH_ERROR_NM
    min_agreement = 0.98 if name == "inverted" else 0.85
    assert np.ptp(depths) > 5 * MAX_DEPTH_ERROR_NM
    assert np.mean((distances < MAX_DISTANCE_PX) & is_at_depth) > min_agreement
    assert np.mean(new_distances < MAX_DISTANCE_PX) > min_agreement


@pytest.mark.long
def test_a_field_that_is_sampled_four_times_as_finely_keeps_its_depths(field):
    assert score_field(field, factor=4) > score_field(field, factor=1) - 0.03
