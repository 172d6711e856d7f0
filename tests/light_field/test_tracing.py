"""Lines from volumes of known tubes."""

from dataclasses import replace

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.engines.light_field.depth_scale import scale_to_thickness, stretch_volume
from hyperspy_stereo.engines.light_field.reconstruction import lines_from_cores
from hyperspy_stereo.geometry.views import ViewGeometry
from hyperspy_stereo.lines.summary import agreement_of_halves
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

SHAPE = (24, 64, 64)
GEOMETRY = ViewGeometry(np.array([[50.0, 0.0], [-50.0, 0.0]]), image_shape=SHAPE[1:])


def tubes(*lines):
    z, y, x = np.indices(SHAPE).reshape(3, -1)
    distance = cKDTree(np.concatenate(lines)).query(np.column_stack([x, y, z]))[0]
    volume = np.exp(-0.5 * distance**2).reshape(SHAPE)
    return (volume * volume.max(axis=0) / (volume.sum(axis=0) + 1e-9)).astype(np.float32)


def volume_of(lines, in_second_half=None):
    halves = np.stack([tubes(*lines), tubes(*(in_second_half or lines))])
    halves = halves.reshape(2, -1, 4, *SHAPE[1:]).sum(axis=2)
    return CoreVolume(
        tubes(*lines),
        halves,
        first_depth=0.0,
        binning=1,
        electrons=1e4,
        orientation=np.zeros((7, *halves.shape[1:]), np.float16),
        faces=np.multiply.outer([-50.0, 56.0], np.ones(SHAPE[1:])),  # too far to draw an end
        spots=np.zeros((10, *SHAPE[1:])),
        regions=np.zeros((3, *SHAPE[1:])),
    )


def lines_of(cores):
    return lines_from_cores(cores, GEOMETRY, 60.0)[0]


def traced(lines, in_second_half=None):
    return lines_of(volume_of(lines, in_second_half))


def straight(start, end):
    return np.linspace(start, end, 200)


def test_lines_that_cross_at_a_shallow_angle_stay_whole_and_separate():
    network = traced([straight((4, 24, 6), (60, 40, 6)), straight((4, 40, 17), (60, 24, 17))])
    assert network.n_lines == 2
    for line in network.lines:
        assert np.ptp(line[:, 0]) > 54
        assert np.ptp(line[:, 2]) < 0.1 * network.depth_extent


def test_the_arms_of_a_junction_meet():
    ends = [(5, 30, 8), (58, 8, 14), (50, 58, 12)]
    longest, *others = traced([straight((32, 32, 11), end) for end in ends]).lines
    assert len(others) in (1, 2)  # two of the arms may be one line
    for other in others:
        assert cKDTree(longest).query(other[[0, -1]])[0].min() < 1e-6


def test_a_loop_closes():
    angle = np.linspace(0, 2 * np.pi, 300)
    ring = np.column_stack(
        [32 + 12 * np.cos(angle), 32 + 9 * np.sin(angle), 12 + 3 * np.sin(angle)]
    )
    (line,) = traced([ring]).lines
    np.testing.assert_array_equal(line[0], line[-1])


def test_a_line_that_one_half_does_not_show_has_half_the_confidence():
    lines = [straight((4, 20, 6), (60, 20, 10)), straight((4, 45, 12), (60, 45, 12))]
    network = traced(lines, in_second_half=lines[:1])
    is_second = network.points[:, 1] > 32
    assert network.confidence[is_second].max() <= 0.5 < network.confidence[~is_second].min()
    assert agreement_of_halves(network) == pytest.approx(0.5, abs=0.05)


@pytest.mark.parametrize("factor", [0.6, 1.5])
def test_a_stretch_keeps_the_tilt_of_the_foil(factor):
    """Two lines lie 1 px of parallax above and below the middle of a foil that falls along x."""
    cores = volume_of([straight((4, 20, 3), (60, 20, 12)), straight((4, 45, 11), (60, 45, 20))])
    middle = (7 + 9 * (np.arange(SHAPE[2]) - 4) / 56) * cores.bin_depth * np.ones((SHAPE[1], 1))
    stretched = stretch_volume(replace(cores, faces=np.stack([middle - 9, middle + 9])), factor)
    assert stretched.thickness == pytest.approx(18 * factor)
    x, y, z = lines_of(stretched).points.T
    from_middle = z * np.tan(0.06) - np.interp(x, range(SHAPE[2]), middle[0])
    is_inner = np.abs(x - 32) < 22
    np.testing.assert_allclose(from_middle[is_inner], factor * np.sign(y[is_inner] - 32), atol=0.1)


def test_a_thickness_counts_by_its_error():
    cores = volume_of([straight((4, 20, 6), (60, 20, 10))])
    factors = [
        scale_to_thickness(cores, 100.0, 120.0, error, "nm")[1]
        for error in (0.0, 120 * cores.thickness_error, 1e4)
    ]
    np.testing.assert_allclose(factors, [1.2, np.sqrt(1.2), 1.0], rtol=1e-3)


def test_a_thickness_that_contradicts_the_scan_warns_and_widens_sigma():
    cores = volume_of([straight((4, 20, 4), (60, 20, 6))])
    with pytest.warns(CalibrationWarning, match="200 nm.*100 nm along the beam.*depths follow"):
        doubted, factor = scale_to_thickness(cores, 100.0, 200.0, 0.0, "nm")
    assert factor == pytest.approx(2)
    assert (lines_of(doubted).sigma > lines_of(stretch_volume(cores, 2)).sigma).all()
    with pytest.warns(CalibrationWarning, match="Only the density"):
        assert scale_to_thickness(cores, 100.0, 1000.0, 0.0, "nm") == (cores, 1.0)
