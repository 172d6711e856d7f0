"""Views of segmented detectors: their directions, and which of them show dislocations alike."""

import warnings

import numpy as np
import pytest
from scipy.ndimage import gaussian_filter

from hyperspy_stereo import StereoPair
from hyperspy_stereo.simulation import Dislocation, Microscope, Specimen, TwoBeam, simulate_segments

QUADRANTS = [45, 135, 225, 315]
RADII = {"convergence_angle": 28, "inner": 8, "outer": 28}
NOISE = np.random.default_rng(0).random((8, 64, 64))


def test_two_segments_need_their_width():
    with pytest.warns(UserWarning, match="width=90 if they are quadrants"):
        halves = StereoPair.from_segments(NOISE[:2], azimuths=[0, 180], **RADII)
    quadrants = StereoPair.from_segments(NOISE[:2], azimuths=[0, 180], width=90, **RADII)
    assert halves.stereo_angle == pytest.approx(1.45, abs=0.01)
    assert quadrants.stereo_angle == pytest.approx(2.05, abs=0.01)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("azimuths", "rings"),
    [
        (QUADRANTS, [(8, 28)]),
        (np.arange(8) * 45 + 10, [(8, 28)]),
        ([0, 120, 240], [(0, 28)]),
        (QUADRANTS, [(5, 15), (15, 28)]),
    ],
)
def test_directions_follow_from_the_radii(azimuths, rings):
    """The simulator finds them as means over the rays."""
    line = Dislocation([[2, 8, 20], [14, 8, 80]], burgers=[0, 0.2, 0])
    foil = Specimen((16, 16), 100, TwoBeam([0, 5, 0], 0.0, 40), (line,), ("line",))
    probe, truth = Microscope(convergence_angle=28), []
    for inner, outer in rings:
        made = simulate_segments(
            foil, probe, inner=inner, outer=outer, azimuths=azimuths, n_samples=256
        )
        truth.append(made[0].incidence)
    n = len(azimuths)
    inner, outer = (np.repeat(edge, n) for edge in np.transpose(rings))
    views = StereoPair.from_segments(
        NOISE[: n * len(rings)],
        azimuths=np.tile(azimuths, len(rings)),
        convergence_angle=28,
        inner=inner,
        outer=outer + 10 * (outer == 28),  # only what lies within the disc counts
    )
    np.testing.assert_allclose(views.incidence, np.concatenate(truth), atol=0.2)


@pytest.mark.parametrize(
    ("about", "error", "message"),
    [
        ({}, TypeError, "missing: convergence_angle, inner, outer"),
        ({"convergence_angle": 28}, TypeError, "missing: inner, outer"),
        ({"stereo_angle": 2, **RADII}, ValueError, "give either"),
        ({**RADII, "inner": 28, "outer": 60}, ValueError, "outside the bright-field disc"),
        ({**RADII, "inner": 40}, ValueError, "0 <= inner < outer"),
        ({**RADII, "inner": [8, 9]}, ValueError, "one for each of the 4"),
        ({**RADII, "kikuchi": "x"}, TypeError, "kikuchi must be a number"),
    ],
)
def test_wrong_directions_are_refused(about, error, message):
    with pytest.raises(error, match=message):
        StereoPair.from_segments(NOISE[:4], azimuths=QUADRANTS, **about)


AZIMUTHS = [20, 110, 200, 290]
DEEPEST = np.array([0.0, 40.0, -30.0])  # of three lines that begin at depth 0, px


@pytest.fixture(scope="module")
def quadrants():
    """Three lines through segments of which the first and the third lie on the Kikuchi line.

    Across it contrast wanders along the lines, another way on either side.
    """
    rows, columns = np.mgrid[:160, :160].astype(float)
    images = np.random.default_rng(1).normal(100, 1.5, (4, 160, 160))
    for image, azimuth in zip(images, np.radians(AZIMUTHS), strict=True):
        slope = np.tan(np.radians(5)) * np.array([np.cos(azimuth), np.sin(azimuth)])
        error = np.sin(azimuth - np.radians(AZIMUTHS[0]))
        for column, deepest in zip((35, 80, 125), DEEPEST, strict=True):
            depth = deepest * rows / 159
            wandering = 3.5 * error * np.sin(rows / 9 + column)
            off = columns - column - 0.1 * rows + (slope[0] - 0.1 * slope[1]) * depth - wandering
            image -= 30 * np.exp(-(off**2) / 5)
    return images


@pytest.mark.slow
@pytest.mark.parametrize("kikuchi", [AZIMUTHS[0], None])
def test_dislocations_are_measured_along_the_kikuchi_line(quadrants, kikuchi):
    views = StereoPair.from_segments(quadrants, 10, AZIMUTHS, kikuchi=kikuchi)
    with pytest.warns(UserWarning, match="views 1, 3 are left out"):
        maps = views.detect_dislocations("ridge")
    used = maps.metadata.Stereo.Segments.as_dictionary()
    assert used == {"left": [0], "right": [2], "left_out": [1, 3]}
    np.testing.assert_allclose(maps.incidence, views.incidence[[0, 2]])
    x, y, z = maps.reconstruct().points.T
    line = np.rint((x - 0.1 * y - 35) / 45).astype(int)
    assert set(line) == {0, 1, 2}
    assert np.median(np.abs(z - DEEPEST[line] * y / 159)) < 0.4


def test_lazy_segments_stay_lazy_and_are_not_searched(quadrants):
    lazy = StereoPair.from_segments(quadrants, 10, AZIMUTHS).as_lazy()
    with pytest.warns(UserWarning, match=r"compute\(\) them first"):
        assert lazy.detect_dislocations("ridge").n_views == 4
    lazy._write_kikuchi(AZIMUTHS[0])
    with pytest.warns(UserWarning, match="left out"):
        maps = lazy.detect_dislocations("ridge")
    assert maps._lazy
    assert maps.n_views == 2


def test_the_kikuchi_line_follows_a_mirrored_image():
    views = StereoPair.from_segments(NOISE[:4], azimuths=QUADRANTS, kikuchi=45, **RADII)
    for some in (views, views.isig[::-1]):
        with pytest.warns(UserWarning, match="same contrast"):
            maps = some.detect_dislocations("ridge")
        assert maps.metadata.Stereo.Segments.left == [0]


def test_segments_across_the_line_are_doubted():
    views = StereoPair.from_segments(NOISE[:2], 2, [0, 180], kikuchi=90)
    with pytest.warns(UserWarning, match="lie across the Kikuchi line"):
        assert views.detect_dislocations("ridge").n_views == 2


def test_images_without_a_sign_of_the_line_use_all_views():
    views = StereoPair.from_segments(NOISE[:4], 2, QUADRANTS)
    with pytest.warns(UserWarning, match=r"do not show where it runs.*kikuchi="):
        assert views.detect_dislocations("ridge").n_views == 4
    scene = gaussian_filter(NOISE[0], 2)
    same = StereoPair.from_segments([scene + 0.001 * i * NOISE[i] for i in range(4)], 2, QUADRANTS)
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        assert same.detect_dislocations("ridge").n_views == 4


def test_particles_are_detected_in_all_segments():
    views = StereoPair.from_segments(NOISE[:4], 2, QUADRANTS, kikuchi=45)
    with warnings.catch_warnings():
        warnings.filterwarnings("error", message=".*Kikuchi")
        assert views.detect_particles(diameter=6).n_views == 4
