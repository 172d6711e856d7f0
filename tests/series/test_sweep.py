"""The volume that the lines of several images give under one of them."""

import tracemalloc

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo.series.by_hand.sweep import sweep_cores

REFLECTIONS = np.array([(2, 0, 0), (2, 0, 0), (1, 1, -1), (1, 1, -1)])
TILTS_DEG = (0, 15, -12, 25)
COLUMN, DEPTH_PX, STEP = 24, 8.0, 3.0


def swept(is_visible, side=48, slope=0.0):
    """Return the volume of a straight line along y, which some of four images show."""
    rotations = Rotation.from_euler("y", np.reshape(TILTS_DEG, (-1, 1)), degrees=True).as_matrix()
    poses = np.pad(rotations, ((0, 0), (0, 0), (0, 1)))
    x = np.indices((side, side), np.float32)[1]
    columns = (rotations[:, 0] @ (COLUMN, 0, DEPTH_PX)).tolist()
    maps = [
        shows * np.exp(-0.5 * (x - column) ** 2)
        for shows, column in zip(is_visible, columns, strict=True)
    ]
    faces = np.array([slope * x - 20, slope * x + 20])
    return sweep_cores(maps, REFLECTIONS, poses, 0, faces, STEP, np.zeros(2))


def along_line(cores):
    return cores.section(STEP * np.column_stack([np.full(20, COLUMN), np.arange(10, 30)]))


@pytest.mark.parametrize("is_visible", [(1, 1, 1, 1), (1, 1, 0, 0)])
def test_a_line_is_at_its_depth_also_if_another_reflection_hides_it(is_visible):
    cores = swept(is_visible)
    section = along_line(cores)
    assert section.profiles @ cores.depths == pytest.approx(STEP * DEPTH_PX, abs=STEP)
    assert section.presence.min() > 0.9


def test_a_further_pair_sharpens_the_depth():
    one_pair, two_pairs = (along_line(swept(each)) for each in [(1, 1, 0, 0), (1, 1, 1, 1)])
    assert two_pairs.profiles.max() > 1.5 * one_pair.profiles.max()


def test_what_only_one_image_shows_is_hardly_a_line():
    assert along_line(swept((1, 0, 0, 0))).presence.max() < 0.3


def test_a_window_has_the_values_of_single_pixels():
    probability = swept((1, 1, 1, 1)).cores.probability
    window = probability[:, 10:14, 20:99]
    assert window.shape == (len(probability), 4, 28)
    np.testing.assert_allclose(window[:, [1, 2], [4, 5]], probability[:, [11, 12], [24, 25]])


def test_a_large_inclined_foil_takes_the_memory_of_a_few_images():
    tracemalloc.start()
    cores = swept((1, 1, 1, 1), side=512, slope=0.5)
    along_line(cores)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert len(cores.depths) > 150 and peak < 30e6
