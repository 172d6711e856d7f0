"""The chain of a widely tilted pair, on drawn arcs in a foil with dirty faces."""

import warnings

import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import cKDTree
from skimage.transform import rescale

from benchmarks.detection.own_foils import oversample
from hyperspy_stereo import DislocationMap, DislocationNetwork, StereoPair
from hyperspy_stereo.engines.multiview.cameras import beam_directions, project
from hyperspy_stereo.engines.multiview.posing.pair import pair_rotations
from hyperspy_stereo.engines.multiview.stereo_pair import pose_by_lines
from hyperspy_stereo.geometry.affine import apply_affine, invert_affine, rotation_affine
from hyperspy_stereo.image.margins import blank_margins
from hyperspy_stereo.registration import views as registration
from hyperspy_stereo.registration.by_lines import NoAgreementError
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning
from tests.multiview.drawn_views import SIDE_PX, draw_arcs, draw_lines

ANGLE_DEG = 16.0
AXIS_DEG = 35.0
THICKNESS_PX = 60.0
SLOPE = 0.25
ARCS = draw_arcs(thickness=THICKNESS_PX, slope=SLOPE, count=16)
TOLERANCE_PX = np.array([3, 3, 0.12 * THICKNESS_PX])
LAST = SIDE_PX - 1


def cameras_of(angle=ANGLE_DEG, axis=AXIS_DEG, rotation=2.5, shift=(7, -5)):
    """Return two cameras, of which the second is rotated and shifted."""
    left, right = pair_rotations(angle, axis)[:, :2]
    right = rotation_affine(rotation)[:, :2] @ right
    return np.dstack([[left, right], LAST / 2 + np.array([(0, 0), shift])])


def draw_pair(cameras, arcs=ARCS, n_specks=3000):
    rng = np.random.default_rng(3)
    xy = rng.uniform(-150, 150, (n_specks, 2))
    z = SLOPE * xy[:, 0] + rng.choice([-0.5, 0.5], n_specks) * THICKNESS_PX
    edges = [np.arange(SIDE_PX + 1) - 0.5] * 2
    images = []
    for camera in cameras:
        specks = np.histogram2d(*project(camera, np.column_stack([xy, z])).T[::-1], edges)[0]
        dirt = ndimage.gaussian_filter(specks, 1.2)
        images.append(rng.poisson(1000 - 400 * draw_lines(arcs, camera, 1.8) - 400 * dirt))
    return np.array(images, np.float32)


def points_in_view(lines, maps, view=0):
    """Return x and y in px of one image as it was given, and the depth along its beam."""
    alignment = maps.metadata.Stereo.Alignment
    to_aligned = alignment.right_to_aligned if view else alignment.left_to_aligned
    xy = apply_affine(invert_affine(to_aligned), np.vstack(lines.reproject(lines.incidence[view])))
    tilt = lines.incidence[view, 0] / 1000
    return np.column_stack([xy, lines.points @ (np.sin(tilt), 0, np.cos(tilt)) / lines.pixel_size])


def measure_agreement(points, others):
    """Return the smaller fraction of two sets of points that the other has, at any offset."""
    nearest = cKDTree(others[:, :2]).query(points[:, :2])[1]
    points = points + np.array([0, 0, np.median(others[nearest, 2] - points[:, 2])])
    both = points / TOLERANCE_PX, others / TOLERANCE_PX
    return min(np.mean(cKDTree(a).query(b, p=np.inf)[0] < 1) for a, b in (both, both[::-1]))


@pytest.fixture(scope="module")
def images():
    return draw_pair(cameras_of())


@pytest.fixture(scope="module")
def maps(images):
    return StereoPair.from_images(*images, ANGLE_DEG).align().detect_dislocations()


@pytest.fixture(scope="module")
def lines(maps):
    return maps.reconstruct()


def test_a_blank_map_of_a_wide_pair_has_no_lines():
    blank = DislocationMap(np.zeros((2, 64, 64))).set_incidence([8, -8], "tilt")
    assert blank.reconstruct().n_lines == 0


@pytest.mark.slow
def test_the_chain_finds_the_axis_and_the_depths_of_an_inclined_foil(maps, lines):
    alignment = maps.metadata.Stereo.Alignment
    assert alignment.tilt_axis_known and alignment.tilt_axis == pytest.approx(AXIS_DEG, abs=4)
    camera, true = cameras_of()[0], np.vstack(ARCS)
    true = np.column_stack([project(camera, true), true @ beam_directions(camera)])
    assert measure_agreement(points_in_view(lines, maps), true) > 0.85
    assert (
        lines.provenance["Stereo"]["Reconstruction"]["engine"] == "tracer" and lines.units == "px"
    )
    assert not warnings_of(lines)


@pytest.mark.slow
def test_an_oblique_axis_costs_no_area(maps, lines):
    is_common = ~np.any([blank_margins(image) for image in maps.attached("images")], axis=0)
    assert 0.85 < is_common.sum() / SIDE_PX**2 < 1
    # No line is found in a rim of 5 px, which is 7 px wide along a diagonal.
    without_rim = ndimage.distance_transform_edt(is_common) > 7
    assert lines.foil_fraction == pytest.approx(without_rim.mean(), rel=0.02)


# Each change: of the two images, the view that shows the former left one, and the way back.
CHANGES = {
    "inverted": (lambda pair: 2000 - pair, 0, lambda x, y, z: (x, y, z)),
    "mirrored": (lambda pair: pair[:, ::-1], 0, lambda x, y, z: (x, LAST - y, z)),
    "rotated": (lambda pair: np.rot90(pair, axes=(1, 2)), 0, lambda x, y, z: (LAST - y, x, z)),
    "cropped": (lambda pair: pair[:, 9:, 14:], 0, lambda x, y, z: (x + 14, y + 9, z)),
    "rescaled": (
        lambda pair: rescale(pair, 1.5, channel_axis=0),
        0,
        lambda x, y, z: ((x - 0.25) / 1.5, (y - 0.25) / 1.5, z / 1.5),
    ),
    "exchanged": (lambda pair: pair[::-1], 1, lambda x, y, z: (x, y, -z)),
}


@pytest.mark.long
def test_the_presentation_of_a_pair_does_not_change_its_lines(images, maps, lines):
    agreements = {}
    for name, (change, view, undo) in CHANGES.items():
        changed = StereoPair.from_images(*change(images), ANGLE_DEG).align().detect_dislocations()
        points = np.column_stack(undo(*points_in_view(changed.reconstruct(), changed, view).T))
        agreements[name] = measure_agreement(points, points_in_view(lines, maps))
    # One of the sixteen arcs is 0.06, and single changes gain or lose up to three.
    assert min(agreements.values()) > 0.75, agreements
    assert np.mean(list(agreements.values())) > 0.88, agreements


@pytest.mark.long
def test_a_pair_that_is_sampled_four_times_as_finely_keeps_its_depths(images, maps, lines):
    frames = [oversample(image, 4, seed) for seed, image in enumerate(images)]
    fine = StereoPair.from_images(*frames, ANGLE_DEG).align(AXIS_DEG).detect_dislocations()
    points = (points_in_view(fine.reconstruct(), fine) - np.array([1.5, 1.5, 0])) / 4
    camera, true = cameras_of()[0], np.vstack(ARCS)
    true = np.column_stack([project(camera, true), true @ beam_directions(camera)])
    as_given = measure_agreement(points_in_view(lines, maps), true)
    assert measure_agreement(points, true) > as_given - 0.03


@pytest.mark.slow
def test_edited_maps_and_options_are_obeyed(maps, lines):
    edited = maps.deepcopy()
    middle = edited.data.shape[1] // 2
    edited.data[:, :middle] = 0
    assert lines.points[:, 1].min() < middle - 40
    assert edited.reconstruct().points[:, 1].min() > middle - 4

    limited = maps.reconstruct(disparity_range=(0, 6)).disparity_map()
    assert np.nanmin(limited) > -0.1 and np.nanmax(limited) < 6.1
    assert maps.reconstruct(min_confidence=0.9).confidence.min() >= 0.9 > lines.confidence.min()
    long = maps.reconstruct(min_length=55)
    assert 0 < long.n_lines < lines.n_lines and long.line_lengths.min() >= 55
    assert lines.fit is None and maps.reconstruct(refine="joint").fit is not None


@pytest.mark.slow
def test_a_traced_pair_has_the_methods_of_a_matched_one(maps, lines, tmp_path):
    refined = lines.refine(maps.attached("images"), maps.incidence)
    assert measure_agreement(refined.points, lines.points) > 0.9
    lines.save(tmp_path / "lines.npz")
    np.testing.assert_allclose(DislocationNetwork.load(tmp_path / "lines.npz").points, lines.points)
    lines.report(tmp_path / "report.html")
    assert "registered to a residual of 0." in (tmp_path / "report.html").read_text("utf-8")


@pytest.mark.slow
def test_drawn_masks_without_images_are_traced():
    cameras = cameras_of(axis=0, rotation=0, shift=(0, 0))
    masks = np.array([draw_lines(ARCS, camera, 1.0) > 0.5 for camera in cameras], float)
    lines = DislocationMap(masks).set_incidence([8, -8], "tilt").reconstruct()
    assert measure_agreement(lines.points, np.vstack(ARCS) + np.array([LAST, LAST, 0]) / 2) > 0.85


@pytest.mark.slow
def test_a_given_axis_is_kept_and_a_wrong_one_warns(images):
    with pytest.warns(AlignmentWarning, match="images show a tilt axis at 3"):
        aligned = StereoPair.from_images(*images, ANGLE_DEG).align(tilt_axis=5)
    assert aligned.metadata.Stereo.Alignment.tilt_axis == 5


@pytest.mark.slow
def test_lines_in_one_level_plane_show_no_axis():
    images = draw_pair(cameras_of(), draw_arcs(thickness=0.0, count=16), n_specks=0)
    with pytest.warns(AlignmentWarning, match="do not show the direction of the tilt axis"):
        StereoPair.from_images(*images, ANGLE_DEG).align()


@pytest.mark.slow
@pytest.mark.parametrize("polarity", [1, -1])
def test_a_narrow_pair_that_features_refuse_is_aligned_by_its_lines(monkeypatch, polarity):
    def refuse(*arguments):
        raise NoAgreementError("could not be aligned")

    monkeypatch.setattr(registration, "align_tilted", refuse)
    images = polarity * draw_pair(cameras_of(5.0, 0.0, 0.0), n_specks=0)
    with warnings.catch_warnings(action="error", category=AlignmentWarning):
        aligned = StereoPair.from_images(*images, stereo_angle=5).align(tilt_axis=0)
    centre = np.full(2, LAST / 2)
    errors = apply_affine(aligned.metadata.Stereo.Alignment.matrix, centre) - centre - (7, -5)
    assert (np.abs(errors) < (4, 1)).all()  # along the parallax, a shift is only a depth


@pytest.mark.slow
def test_the_lines_of_unrelated_images_give_no_pose(images):
    other = draw_pair(cameras_of()[:1], draw_arcs(seed=5), n_specks=0)[0]
    assert pose_by_lines(np.array([images[0], other]), ANGLE_DEG, 0.0) is None
