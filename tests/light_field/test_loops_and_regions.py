"""Small loops, and the parts of a field that are left out, from volumes that are known."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.light_field import cores as channels
from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.engines.light_field.reconstruction import lines_from_cores
from hyperspy_stereo.engines.light_field.record.traced_record import findings_of, warnings_for
from hyperspy_stereo.geometry.views import ViewGeometry

SIDE, ANGLE = 48, 50.0
GEOMETRY = ViewGeometry(
    np.array([[ANGLE, 0.0], [-ANGLE, 0.0]]), image_shape=(SIDE, SIDE), pixel_size=3.0, units="nm"
)
NORMAL = np.array([0.48, 0.6, 0.64])


def spot(x, y):
    rows, columns = np.indices((SIDE, SIDE))
    return 0.9 * np.exp(-0.5 * ((columns - x) ** 2 + (rows - y) ** 2) / 1.25**2)


def volume_with_loops(*loops):
    """A foil from 2 to 4.5 px of parallax, with loops of some x, y, depth and diameter in px."""
    spots = np.zeros((10, SIDE, SIDE))
    x, y, z = NORMAL
    products = [x**2 - y**2, 2 * x * y, 2 * x * z, 2 * y * z, z**2]
    for *centre, depth, diameter in loops:
        spots[channels.LOOP] += spot(*centre)
        values = np.array([depth, 0.05, np.log(diameter), *products])
        spots[channels.LOOP_DEPTH :, spot(*centre) > 0.01] = values[:, None]
    return CoreVolume(
        np.zeros((32, SIDE, SIDE), np.float32),
        np.zeros((2, 8, SIDE, SIDE), np.float32),
        first_depth=1.5,
        binning=1,
        electrons=2e4,
        orientation=np.zeros((7, 8, SIDE, SIDE), np.float32),
        plane_spacing=0.5,
        faces=np.multiply.outer([2.0, 4.5], np.ones((SIDE, SIDE))),
        spots=spots,
        regions=np.zeros((3, SIDE, SIDE)),
    )


def test_a_small_loop_is_a_closed_line_with_centre_diameter_depth_and_plane():
    network, _ = lines_from_cores(volume_with_loops((20.3, 30.0, 3.0, 4.0)), GEOMETRY, ANGLE)
    (line,) = network.lines
    np.testing.assert_array_equal(line[0], line[-1])
    (row,) = DislocationNetwork._of(network).line_table().itertuples()
    assert (row.x, row.y, row.z) == pytest.approx((60.9, 90, 9 / np.tan(0.05)), abs=0.4)
    assert row.diameter == pytest.approx(12, rel=0.02)
    assert np.ptp(line @ NORMAL) < 1e-6


def test_a_row_of_spots_is_counted_and_not_chained():
    tiny = [(x, 10.0, 3.0, 1.2) for x in (10.0, 15.0, 20.0, 25.0)]
    network, _ = lines_from_cores(volume_with_loops(*tiny, (30.0, 30.0, 4.0, 5.0)), GEOMETRY, ANGLE)
    assert network.n_lines == 1
    assert "loops among them: 1, median diameter 14.9 nm" in repr(network)
    assert "spots too small to tell: 4" in repr(network)


def test_a_likelier_precipitate_is_no_loop():
    cores = volume_with_loops((20.0, 30.0, 3.0, 4.0))
    cores.spots[channels.INCLUSION] = 1.05 * spot(20, 30)
    assert lines_from_cores(cores, GEOMETRY, ANGLE)[0].n_lines == 0


def test_a_spot_of_uncertain_kind_is_only_counted():
    cores = volume_with_loops((20.0, 30.0, 3.0, 4.0), (35.0, 10.0, 3.0, 4.0))
    cores.spots[channels.INCLUSION] = 0.7 * spot(20, 30) + 0.1 * spot(35, 10)
    network, _ = lines_from_cores(cores, GEOMETRY, ANGLE)
    assert network.n_lines == 1 and "spots too small to tell: 1" in repr(network)


def test_the_volume_that_was_searched_has_no_vacuum_and_part_of_a_boundary():
    cores = volume_with_loops()
    assert findings_of(cores, bending=9.0) == {}
    regions = np.full((3, SIDE, SIDE), 0.02)
    regions[channels.VACUUM, :, :12] = 1
    regions[channels.OTHER_GRAIN, :, 36:] = np.repeat([0.5, 1.0], 6)
    faces = cores.faces.copy()
    faces[1, :, :12] = 2.01
    cores = replace(cores, regions=regions, faces=faces)
    assert cores.searched_fraction == pytest.approx((24 + 3) / SIDE)
    assert cores.thickness == pytest.approx(2.5)
    findings = findings_of(cores, bending=22.0)
    assert findings == {"bending": 22.0, "vacuum": 0.25, "other_grain": 0.125}
    edge, grain, bending = warnings_for(findings)
    assert "25% of it is vacuum" in edge and "second grain" in grain and "22 mrad" in bending


def test_a_fault_is_told_whole_if_the_network_is_sure_of_a_part_of_it():
    regions = np.full((3, SIDE, SIDE), 0.05)
    regions[channels.FAULT, :3] = 0.3
    assert findings_of(replace(volume_with_loops(), regions=regions), bending=0.0) == {}

    regions[channels.FAULT, 0, :4] = 0.6
    findings = findings_of(replace(volume_with_loops(), regions=regions), bending=0.0)
    assert findings == {"planar_faults": 3 / SIDE}


def test_the_thickness_is_less_certain_at_the_edge_of_a_foil():
    calibration = '{"thickness_error": 0.15, "edge_thickness_error": 0.4}'
    even = replace(volume_with_loops(), calibration_text=calibration)
    regions = np.zeros((3, SIDE, SIDE))
    regions[channels.VACUUM, :4] = 1
    assert even.thickness_error == 0.15
    assert replace(even, regions=regions).thickness_error == 0.4


def volume_with_a_roof(sign_of_second):
    """Two arms that rise to the entrance face at x = 24, and have some signs of g.b along x."""
    cores = volume_with_loops()
    bins, rows, columns = np.indices(cores.probability.shape)
    depth = 4 + 0.9 * np.abs(columns - 24)
    sideways = rows - 20 - 0.2 * np.abs(columns - 24)
    tube = np.exp(-0.5 * sideways**2 - 0.5 * (bins - depth) ** 2) / np.sqrt(2 * np.pi)
    tube = (tube * (np.abs(columns - 24) < 20)).astype(np.float32)
    orientation = np.zeros((7, 8, SIDE, SIDE))
    orientation[0] = 1
    orientation[2] = np.where(columns[0] < 24, 3.0, 3.0 * sign_of_second)
    halves = np.stack([tube.reshape(8, 4, SIDE, SIDE).sum(axis=1)] * 2)
    return replace(cores, probability=tube, halves=halves, orientation=orientation)


def test_lines_of_opposite_sign_that_end_together_on_a_face_stay_apart():
    assert lines_from_cores(volume_with_a_roof(1), GEOMETRY, ANGLE)[0].n_lines == 1
    first, second = lines_from_cores(volume_with_a_roof(-1), GEOMETRY, ANGLE)[0].lines
    assert np.linalg.norm(first[:, None] - second, axis=2).min() > 1
