"""The images of segments tell how their detector is rotated, listed and wired."""

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import StereoPair, load
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.files.readers import hyperspy_readers
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of, warnings_of
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.segments.amplifiers import are_inverted, find_opposite_images
from hyperspy_stereo.scan.segments.orders import find_arrangement
from hyperspy_stereo.signals.steps.few_views.apertures import read_apertures
from hyperspy_stereo.signals.steps.few_views.segment_geometry import (
    check_for_lines,
    check_for_particles,
)
from hyperspy_stereo.signals.steps.segments import stated_kikuchi_azimuth
from hyperspy_stereo.simulation.particles import particle_views, segment_incidence
from tests.signals.test_few_views import agreement, chain

QUADRANTS = np.array([45, 135, 225, 315])
VELOX_ORDER = [2, 1, 0, 3]


def azimuths_of(views):
    return np.degrees(np.arctan2(*views.incidence.T[::-1]))


def azimuth_error(views, expected):
    return np.abs((azimuths_of(views) - expected + 180) % 360 - 180).max()


def titled(titles):
    rng = np.random.default_rng(0)
    return [
        hs.signals.Signal2D(number + rng.random((32, 32)), metadata={"General": {"title": title}})
        for number, title in enumerate(titles)
    ]


@pytest.fixture(scope="module")
def virtual():
    """Two rings of quadrants of the demo's scan, with their true directions."""
    scan = load_demo_scan()[0].set_microscope_parameters(defocus_sign=1)
    return scan.virtual_stereo(segments=(2, 4))


def recorded(virtual, order=range(8), **options):
    known = {"pixel_size": 3.0, "units": "nm", "kikuchi": stated_kikuchi_azimuth(virtual)}
    images = virtual.data[list(order)] * np.linspace(0.5, 2, 8)[:, None, None]
    return StereoPair.from_segments(images, rings=2, convergence_angle=60, **known | options)


@pytest.mark.long
@pytest.mark.parametrize(
    ("order", "offset", "said"),
    [
        (range(8), 70, "rotation is off by -[67][0-9]°"),
        (range(8), 180, "off by 180°"),
        ([2, 1, 0, 3, 6, 5, 4, 7], 0, "order of the segments"),
        ([4, 5, 6, 7, 0, 1, 2, 3], 0, "order of the rings"),
        ([0, 4, 1, 5, 2, 6, 3, 7], 0, "order of the segments"),
    ],
)
def test_a_wrong_geometry_is_corrected_aloud(virtual, order, offset, said):
    azimuths = azimuths_of(virtual)[:4] + offset
    with pytest.warns(CalibrationWarning, match=said):
        checked = check_for_lines(recorded(virtual, order, azimuths=azimuths, defocus_sign=1))
    true = virtual.inav[:].incidence[list(order)]
    assert np.hypot(*(checked.incidence - true).T).max() < 8  # mrad, of 60
    assert checked.metadata.Stereo.SegmentGeometry.source == "corrected"


@pytest.mark.slow
@pytest.mark.filterwarnings("error")
def test_a_true_geometry_stays_and_so_does_one_that_is_insisted_on(virtual):
    views = recorded(virtual, azimuths=azimuths_of(virtual) + 8)
    checked = check_for_lines(views)
    np.testing.assert_allclose(checked.incidence, views.incidence)
    assert checked.metadata.Stereo.SegmentGeometry.source == "confirmed"
    wrong = recorded(virtual, azimuths=-azimuths_of(virtual), check_geometry=False)
    assert check_for_lines(wrong) is wrong


@pytest.mark.slow
def test_opposite_azimuths_are_doubted_if_the_side_of_the_focus_is_not_given(virtual):
    with pytest.warns(CalibrationWarning, match="may be mirrored.*before the focus"):
        check_for_lines(recorded(virtual, azimuths=azimuths_of(virtual) + 180))


@pytest.mark.long
def test_the_rotation_may_be_left_out(virtual):
    expected = chain(recorded(virtual, azimuths=azimuths_of(virtual), check_geometry=False))
    lines = chain(recorded(virtual, defocus_sign=1).as_lazy())
    assert agreement(lines, expected) > 0.8
    assert lines.metadata.Stereo.SegmentGeometry.source == "measured"
    assert "focus_side_unknown" not in doubt_codes_of(lines)
    with pytest.warns(CalibrationWarning) as said:
        guessed = check_for_lines(recorded(virtual, kikuchi=None))
    assert azimuth_error(guessed, azimuths_of(virtual)) < 20
    assert (
        abs((stated_kikuchi_azimuth(guessed) - stated_kikuchi_azimuth(virtual) + 90) % 180 - 90)
        < 25
    )
    assert "may be mirrored" in str(said[0].message) and "Kikuchi" in str(said[1].message)


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_lazy_segments_are_corrected_when_they_are_read(virtual):
    order = [2, 1, 0, 3, 6, 5, 4, 7]
    views = recorded(virtual, order, azimuths=azimuths_of(virtual), defocus_sign=1)
    maps, lazy_maps = views.detect_dislocations(), views.as_lazy().detect_dislocations()
    assert lazy_maps._lazy and warnings_of(lazy_maps) == []
    lines = lazy_maps.reconstruct()
    np.testing.assert_allclose(lines.points, maps.reconstruct().points)
    assert "order of the segments" in warnings_of(lines)[0]


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_dead_segment_hides_no_rotation_and_the_inspector_takes_the_given_views(virtual):
    views = recorded(virtual, defocus_sign=1)
    views.data[5] = 0
    assert azimuth_error(check_for_lines(views), azimuths_of(virtual)) < 10
    lines = chain(views)
    inspector = lines.inspect(views)
    longest = lines.lines[lines.line_lengths.argmax()]
    redrawn = inspector.delete(longest[5]).draw(longest[2, :2], longest[25, :2]).lines
    assert agreement(lines, redrawn) > 0.9


@pytest.mark.long
def test_inverted_amplifiers_are_told_by_the_shot_noise(virtual):
    assert not are_inverted(virtual.data) and are_inverted(30_000 - virtual.data)
    views = recorded(virtual, azimuths=azimuths_of(virtual))
    views.data = virtual.data
    expected = chain(views)
    views.data = 30_000 - virtual.data
    with pytest.warns(UserWarning, match="are inverted"):
        assert agreement(chain(views), expected) > 0.8


def particles():
    centres = np.random.default_rng(3).uniform((4, 4, -20), (60, 60, 110), (25, 3))
    return particle_views(centres, 2.0, segment_incidence(3.0), (160, 160), noise=0.15).images


@pytest.mark.parametrize("order", [[0, 1, 2, 3], VELOX_ORDER, [1, 3, 2, 0]])
@pytest.mark.filterwarnings("ignore:The images are not listed")
def test_particles_tell_the_rotation_and_the_order(order):
    views = StereoPair.from_segments(particles()[order], 3.0, sectors=4, defocus_sign=1)
    assert azimuth_error(check_for_particles(views), QUADRANTS[order]) < 3


def test_particles_correct_a_rotation_that_would_spoil_their_depths():
    with pytest.warns(CalibrationWarning, match="rotation is off by -(29|30|31)°"):
        views = StereoPair.from_segments(particles(), 3.0, QUADRANTS + 30, defocus_sign=1)
        maps = views.detect_particles()
    assert azimuth_error(maps, QUADRANTS) < 3
    right = check_for_particles(StereoPair.from_segments(particles(), 3.0, QUADRANTS + 4))
    assert azimuth_error(right, QUADRANTS + 4) < 1e-6


@pytest.mark.parametrize("check", [check_for_lines, check_for_particles])
def test_noise_changes_no_geometry_and_tells_none(check):
    images = np.random.default_rng(0).poisson(1000, (4, 48, 48))
    options = {"sectors": 4, "convergence_angle": 45, "kikuchi": 0, "defocus_sign": 1}
    views = StereoPair.from_segments(images, azimuths=QUADRANTS, **options)
    np.testing.assert_array_equal(check(views).incidence, views.incidence)
    with pytest.warns(CalibrationWarning) as said:
        check(StereoPair.from_segments(images, **options))
    assert "hardly tell the rotation" in str(said[0].message)


def test_a_central_disc_is_described_by_numbers_or_by_its_radii():
    images = np.random.default_rng(0).random((5, 16, 16))
    short = {"sectors": [1, 4], "rings": [0, 15, 45], "azimuths": QUADRANTS}
    long = {"azimuths": [0, *QUADRANTS], "inner": [0] + [15] * 4, "outer": [15] + [45] * 4}
    for options in (short, long, long | {"width": [360] + [90] * 4}):
        views = StereoPair.from_segments(images, convergence_angle=45, **options)
        areas = read_apertures(views, 0.0)[0].sum(axis=(1, 2))
        np.testing.assert_allclose(areas, [1 / 9] + [2 / 9] * 4, atol=0.01)
        assert not views.incidence[0].any()


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ({"rings": 3, "sectors": 4}, "do not describe 8 images"),
        ({"sectors": 2.5}, "number of sectors"),
        ({"sectors": 4, "azimuths": [0, 90, 180]}, "3 azimuths were given"),
        ({"sectors": 4, "convergence_angle": None}, "give convergence_angle"),
        ({"rings": [0, 20, 40], "outer": 40}, "either the radii"),
    ],
)
def test_an_impossible_layout_is_refused(options, said):
    with pytest.raises((ValueError, TypeError), match=said):
        StereoPair.from_segments(
            np.eye(16)[:8, None] + np.eye(16), **{"convergence_angle": 40} | options
        )


def test_titles_sort_the_images_and_name_differences():
    quadrants = titled(["DF4-C", "DF4-B", "DF4-A", "DF4-D"])
    views = StereoPair.from_segments(quadrants, convergence_angle=40)
    assert views.data.min(axis=(1, 2)).astype(int).tolist() == VELOX_ORDER
    with pytest.warns(CalibrationWarning, match="listed as DF4-C, DF4-B"):
        StereoPair.from_segments(quadrants, 3.0, QUADRANTS)
    with pytest.raises(ValueError, match=r"A-C, iDPC are differences.*only DF4-A, DF4-B"):
        StereoPair.from_segments([*titled(["A-C", "iDPC"]), *quadrants], convergence_angle=40)


@pytest.mark.parametrize("title", ["Q{sector}_R{ring}", "r{ring} s{sector}", "px_{sector}_{ring}"])
def test_titles_with_two_numbers_are_sorted_ring_by_ring(title):
    places = [(ring, sector) for ring in (1, 2) for sector in (1, 2, 3, 4)]
    images = titled([title.format(ring=ring, sector=sector) for ring, sector in places])
    by_name = sorted(images, key=lambda image: image.metadata.General.title)
    views = StereoPair.from_segments(by_name, rings=2, sectors=4, convergence_angle=40)
    assert views.data.min(axis=(1, 2)).astype(int).tolist() == list(range(8))


def test_sorted_images_keep_their_own_azimuths_or_warn():
    images = titled(["segment 3", "segment 1", "segment 2", "segment 4"])
    layout = {"sectors": 4, "convergence_angle": 40, "check_geometry": False}
    views = StereoPair.from_segments(images, azimuths=[225, 45, 135, 315], **layout)
    assert azimuth_error(views, QUADRANTS) < 1e-6
    with pytest.warns(CalibrationWarning, match="sorted by their titles"):
        StereoPair.from_segments(images, azimuths=QUADRANTS, **layout)


def test_load_sorts_named_rings_and_says_how_to_give_films(tmp_path, monkeypatch):
    signals = titled(["S_Outer2", "S_Inner1", "HAADF", "S_Outer1", "S_Inner2"])
    monkeypatch.setattr(hyperspy_readers.hs, "load", lambda *_, **__: signals)
    monkeypatch.setattr(hyperspy_readers, "refuse_truncated", lambda _: None)
    (tmp_path / "velox.dm4").write_bytes(b"")
    assert load(tmp_path / "velox.dm4").data.min(axis=(1, 2)).astype(int).tolist() == [1, 4, 3, 0]
    signals = [
        hs.signals.Signal2D([s.data] * 2, metadata=s.metadata.as_dictionary()) for s in signals
    ]
    with pytest.raises(ValueError, match=r"from_segments.*\[1, 4, 3, 0\]"):
        load(tmp_path / "velox.dm4")


def test_differences_without_titles_are_refused():
    images = particles()
    views = StereoPair.from_segments(images - np.roll(images, 2, axis=0), 3.0, QUADRANTS)
    with pytest.raises(ValueError, match="each other's negatives"):
        views.detect_particles()


def test_segments_across_a_bend_contour_are_no_differences():
    contour = np.sin(np.arange(48) / 8) * np.array([1, 1, -1, -1])[:, None, None]
    images = np.random.default_rng(0).poisson(1e4 * (1 + contour * np.full((48, 1), 0.5)))
    assert find_opposite_images(images) is None


def test_load_takes_the_quadrants_out_of_a_file_with_several_images(tmp_path, monkeypatch):
    signals = titled(["iDPC", "DF4-C", "DF4-B", "A-C", "DF4-A", "DF4-D"])
    monkeypatch.setattr(hyperspy_readers.hs, "load", lambda *_, **__: signals)
    (tmp_path / "velox.dm4").write_bytes(b"")
    monkeypatch.setattr(hyperspy_readers, "refuse_truncated", lambda _: None)
    stack = load(tmp_path / "velox.dm4")
    assert stack.data.min(axis=(1, 2)).astype(int).tolist() == [4, 2, 1, 5]
    assert StereoPair.from_segments(stack, convergence_angle=40).n_views == 4


def test_an_order_that_no_exchange_of_neighbours_improves_is_found():
    azimuths = np.radians(np.arange(8) * 45)
    directions = np.column_stack([np.cos(azimuths), np.sin(azimuths)])
    true = np.array([0, 1, 5, 3, 4, 2, 6, 7])
    images = np.random.default_rng(0).random((8, 32, 32))
    images += 5 * images[(np.arange(8) + 1) % 8]  # alike in the given order, which misleads

    def score(order):
        return np.full(24, 10.0 * np.array_equal(order, true))

    np.testing.assert_array_equal(find_arrangement(directions, score, images).order, true)
