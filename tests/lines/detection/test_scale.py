"""The scale of a detection follows the lines, whatever pixels the camera has."""

import numpy as np
import pytest
from scipy import ndimage

from benchmarks.detection.oversampling import compare_image
from benchmarks.detection.own_foils import add_noise, oversample, paint_foil
from hyperspy_stereo import Micrograph
from hyperspy_stereo.image.noise.detail_limit import measure_detail_limit
from hyperspy_stereo.lines.detection import line_network
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.passes import Passes
from hyperspy_stereo.lines.detection.scale import choose_scale, measure_line_width

pytestmark = pytest.mark.filterwarnings("ignore::hyperspy_stereo.ImageQualityWarning")


def wavy_lines(side, width, spacing, noise=0.03):
    """Dark lines of a full width at half contrast, and the mask of their centres."""
    y, x = np.mgrid[:side, :side].astype(np.float32)
    across = (x + 0.15 * spacing * np.sin(4 * y / spacing)) % spacing - spacing / 2
    image = 1 - 0.4 * np.exp(-0.5 * (2.355 * across / width) ** 2)
    image += np.random.default_rng(0).normal(0, noise, x.shape).astype(np.float32)
    return image, np.abs(across) < 1.5


def scale_of(image):
    is_valid = np.ones(image.shape, bool)
    return choose_scale(Passes(image, is_valid, load_detector().network), is_valid)


def test_the_finest_detail_falls_with_the_oversampling():
    image, _ = wavy_lines(128, 4, 40)
    limits = [measure_detail_limit(oversample(image, factor)) for factor in (2, 4)]
    assert limits[0] == pytest.approx(2 * limits[1], rel=0.25)


def test_noise_does_not_cut_the_width_of_a_line_short():
    image, centres = wavy_lines(512, 20, 128, noise=0.4)
    assert measure_line_width(image, centres) == pytest.approx(20, rel=0.2)


@pytest.mark.slow
@pytest.mark.parametrize("blur_px", [0, 1.5], ids=["white noise", "blurred noise"])
def test_wide_lines_in_noise_are_reduced_and_so_is_their_negative(blur_px):
    frame = oversample(wavy_lines(200, 4.5, 50)[0], 5, blur_px=blur_px)
    scale = scale_of(frame)
    assert 3.3 < scale.factor * 22.5 < 9
    assert scale.line_width == pytest.approx(22.5, rel=0.25)
    assert scale_of(-frame).factor == pytest.approx(scale.factor, rel=0.01)


@pytest.mark.slow
def test_narrow_lines_on_a_large_frame_keep_their_resolution():
    image, _ = wavy_lines(2048, 3.5, 300, noise=0.08)
    assert scale_of(image).factor == 1


TWO_SIDED = pytest.mark.xfail(reason="F1 0.81: black-and-white lines pass for slip traces")


@pytest.mark.long
@pytest.mark.parametrize(("seed", "factor"), [(0, 4), pytest.param(3, 2.5, marks=TWO_SIDED)])
def test_a_finely_sampled_image_keeps_its_lines(seed, factor):
    foil, _ = paint_foil(seed, 224, is_dark_field=seed % 2 == 1)
    ((length, f1, _),) = compare_image(add_noise(foil, np.random.default_rng(seed)), (factor,))
    assert length == pytest.approx(1, abs=0.15)
    assert f1 > 0.88


@pytest.mark.slow
def test_a_frame_is_detected_in_few_pixels_and_reported_in_its_own(monkeypatch):
    image, centres = wavy_lines(1200, 24, 300, noise=0.2)
    sizes, normalise = [], line_network.normalised
    monkeypatch.setattr(line_network, "normalised", lambda v: sizes.append(v.size) or normalise(v))
    maps = Micrograph(image).detect_dislocations()
    assert max(sizes) < 0.2 * image.size
    assert maps.metadata.Stereo.Detection.Decisions.scale[0] < 0.3
    assert maps.data.shape == maps.attached("boundary").shape[1:] == image.shape
    assert np.mean(maps.mask()[0].sum(axis=1)) / 4 == pytest.approx(3.5, abs=1)
    x, y = np.vstack(maps.measure().lines).round().astype(int).clip(0, 1199).T
    assert np.quantile(ndimage.distance_transform_edt(~centres)[y, x], 0.9) < 3.5  # of 24 px
