"""Images are placed on their foil by the texture of its faces, or else by their lines."""

from dataclasses import replace

import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.images.area import Area, Optics
from hyperspy_stereo.engines.joint_fit.images.detecting import Detection
from hyperspy_stereo.engines.joint_fit.images.fitting import remove_face_texture
from hyperspy_stereo.engines.joint_fit.images.placement import Placement
from hyperspy_stereo.engines.joint_fit.images.registering import Registration, register_images
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations
from hyperspy_stereo.engines.multiview.reconstruction import reconstruct_geometry
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.geometry.polyline import evenly

SIDE, STEP, THICKNESS, NOISE = 72, 3.5, 150.0, 0.01
TILTS_DEG = [(0, -8), (-7, 4), (6, 6), (0, 8), (7, -4), (-6, -6)]
SHIFTS_PX = np.array([(0, 0), (7, -5), (-6, 3), (2, 8), (-8, -4), (5, 5)])
PIXELS = STEP * np.dstack(np.indices((SIDE, SIDE))[::-1])

ROTATIONS = Rotation.from_euler("xy", TILTS_DEG, degrees=True).as_matrix()
UNSHIFTED = Placement.unshifted(ROTATIONS, np.full(6, STEP), np.full((6, 2), SIDE))
TRUE = UNSHIFTED.shifted(SHIFTS_PX, np.array([-0.5, 0.5]) * THICKNESS / STEP)


def threading_lines(rng):
    starts = rng.uniform(-110, 110, (9, 2))
    ends = starts + rng.normal(0, 70, starts.shape)
    depths = np.array([-0.5, 0.5]) * THICKNESS
    return [evenly(np.column_stack([xy, depths]), 1.0) for xy in np.stack([starts, ends], axis=1)]


def area(texture, seed=0):
    """Return six images, in each of which a third of the lines are invisible, and their lines."""
    rng = np.random.default_rng(seed)
    layers = ndimage.gaussian_filter(rng.normal(size=(2, 200, 200)), (0, 1, 1))
    layers *= texture / layers.std()
    lines, images, detections = threading_lines(rng), [], []
    for number, pose in enumerate(TRUE.poses):
        starts = pose.forward(np.dstack([PIXELS, np.zeros((SIDE, SIDE))]))
        beam = pose.rotation[:, 2]
        intensity = rng.normal(1, NOISE, (SIDE, SIDE))
        for layer, depth in zip(layers, TRUE.faces[:, 0], strict=True):
            x, y, _ = np.moveaxis(starts + (depth - starts[..., 2:]) * beam / beam[2], 2, 0)
            intensity += ndimage.map_coordinates(layer, [y / STEP + 100, x / STEP + 100])
        visible = np.vstack([line for n, line in enumerate(lines) if n % 3 != number % 3])
        distances, _ = cKDTree(pose.backward(visible)[:, :2]).query(PIXELS)
        ridges = np.exp(-0.5 * (distances / STEP) ** 2)
        is_valid = np.ones((SIDE, SIDE), bool)
        intensity = (intensity - 0.3 * ridges).astype(np.float32)
        name = f"image {'abcdef'[number]}"
        images.append(RecordedImage(name, intensity, is_valid, STEP, 1, is_valid.shape, name, []))
        detections.append(Detection(ridges, ~is_valid))
    return images, detections


def as_area(images):
    orientations = Orientations([None] * 6, ROTATIONS, np.arange(6) % 3)
    return Area.of_images(images, orientations, images[0].is_valid, Optics(200, 10, 10))


def register(images, detections, start=None):
    """Register some images, which their lines have put at a start, or nowhere."""
    by_lines = None if start is None else Registration(as_area(images), start)
    return register_images(by_lines, as_area(images), dict(enumerate(detections)))


def misplacement_nm(placement):
    """Return how far the images are from showing one point where they show the true origin."""
    to_images = placement.rotations[:, :2].reshape(-1, 3)
    shifts = (TRUE.origins - placement.origins).ravel()
    point = np.linalg.lstsq(to_images, shifts, rcond=None)[0]
    return np.abs(to_images @ point - shifts).max()


def test_a_flattened_image_shows_a_point_at_its_parallax():
    point = np.array([14.0, -21.0, 40.0])
    spots = [
        np.exp(-np.square(PIXELS - pose.backward(point)[:2]).sum(axis=2) / 50)
        for pose in TRUE.poses
    ]
    centres = np.array([ndimage.center_of_mass(each) for each in TRUE.flatten(spots, 20)])
    expected = point[:2] + point[2] * TRUE.parallax
    np.testing.assert_allclose(STEP * (centres[:, ::-1] - 20), expected, atol=0.2)


@pytest.mark.slow
def test_texture_gives_the_shifts_and_both_faces_at_any_brightness():
    images, detections = area(texture=0.02)
    images[2] = replace(images[2], intensity=3000 * images[2].intensity - 2000)
    _, placement, has_face, _ = register(images, detections)
    assert has_face.all()
    assert placement.thickness == pytest.approx(THICKNESS, rel=0.1)
    assert misplacement_nm(placement) < STEP / 2


@pytest.mark.slow
def test_without_texture_the_lines_give_the_shifts():
    images, detections = area(texture=0.0)
    geometry = reconstruct_geometry(images, ROTATIONS, np.arange(6) % 3)
    faces = geometry.faces.scaled(geometry.pixel_size)
    by_lines = as_area(images).place(geometry.cameras_nm, faces)
    _, placement, has_face, _ = register(images, detections, by_lines)
    assert not has_face.any()
    assert misplacement_nm(UNSHIFTED) > 5 * STEP
    assert misplacement_nm(placement) < STEP / 2


@pytest.mark.slow
def test_the_texture_corrects_a_group_of_images_that_the_lines_have_misplaced():
    offsets_px = np.outer([0, 0, 1, 0, 1, 1], (12, -10))
    misled = UNSHIFTED.shifted(SHIFTS_PX + offsets_px, TRUE.faces[:, 0] / STEP)
    _, placement, has_face, _ = register(*area(texture=0.04), misled)
    assert has_face.all()
    assert misplacement_nm(placement) < STEP / 2


@pytest.mark.long
@pytest.mark.parametrize("start", [None, TRUE])
def test_an_image_of_another_area_is_left_out(start):
    (images, detections), (others, their_detections) = area(0.02), area(0.02, seed=1)
    images[4], detections[4] = others[4], their_detections[4]
    assert register(images, detections, start).area.indices.tolist() == [0, 1, 2, 3, 5]


@pytest.mark.slow
def test_exchanged_tilts_of_a_reflection_get_their_own_notes():
    order = [0, 4, 2, 3, 1, 5]
    images, detections = ([each[number] for number in order] for each in area(texture=0.02))
    assert register(images, detections).area.notes_of.tolist() == order


def test_a_placement_keeps_its_faces_in_a_rotated_frame():
    rotated = TRUE.rotated(ROTATIONS[2])
    points = rotated.on_faces(PIXELS[5]) @ ROTATIONS[2].T
    np.testing.assert_allclose(np.abs(points[..., 2]), THICKNESS / 2)


def test_cropped_images_keep_their_poses():
    whole = as_area(area(texture=0.0)[0])
    region = np.linalg.norm(PIXELS - (150, 110), axis=2) < 35
    part = replace(whole, region=region).crop(TRUE.cameras, TRUE.slab)
    placement = part.place(TRUE.cameras, TRUE.slab)
    assert part.region.sum() == region.sum() and part.region.size < region.size / 2
    assert placement.thickness == pytest.approx(THICKNESS)
    assert misplacement_nm(replace(placement, origins=placement.origins + part.corners)) < 1e-6


def test_the_texture_is_removed_and_the_lines_stay():
    (images, detections), (clean, _) = area(texture=0.03), area(texture=0.0)
    cleaned = remove_face_texture(images, detections, TRUE)
    middle = np.s_[16:-16, 16:-16]
    before, after = (
        np.std((each[0].intensity - clean[0].intensity)[middle]) for each in (images, cleaned)
    )
    assert after < 0.8 * before
