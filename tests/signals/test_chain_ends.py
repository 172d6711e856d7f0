"""What one step returns, the next one takes."""

import dask.array as da
import numpy as np
import pytest
from hyperspy.signals import Signal2D

from hyperspy_stereo import DislocationMap, Micrograph, ParticleMap, load
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.engines.light_field import volume


@pytest.fixture(scope="module")
def scan():
    return (
        load_demo_scan()[0].calibrate_disc().calibrate_kikuchi().calibrate_rotation(defocus_sign=1)
    )


@pytest.mark.parametrize("lazy", [False, True])
def test_one_loaded_image_is_a_micrograph_and_a_series_is_not(tmp_path, lazy):
    frames = np.random.default_rng(0).normal(100, 2, (3, 96, 96)).astype(np.float32)
    frames[:, 10:86, 47:50] -= 50
    series = Signal2D(frames)
    series.axes_manager.signal_axes.set(scale=2, units="nm")
    series.save(tmp_path / "series.hspy")
    series.inav[0].save(tmp_path / "image.hspy")
    image = load(tmp_path / "image.hspy", lazy=lazy)
    assert image.detect_dislocations("ridge").measure().total_length == pytest.approx(152, abs=15)
    assert not isinstance(load(tmp_path / "series.hspy", lazy=lazy), Micrograph)


def test_a_loaded_pattern_is_no_micrograph(tmp_path):
    pattern = Signal2D(np.ones((16, 16)))
    pattern.axes_manager.signal_axes.set(scale=0.2, units="1/nm")
    pattern.save(tmp_path / "pattern.hspy")
    assert type(load(tmp_path / "pattern.hspy", lazy=False)) is Signal2D


@pytest.mark.parametrize("kind", [DislocationMap, ParticleMap])
def test_oversize_masks_are_refused_unread(kind):
    pixels = da.zeros((16_384, 16_384), dtype=np.uint8)
    with pytest.raises(ValueError, match=r"from_masks\(\) would need"):
        kind.from_masks(pixels, Micrograph(np.broadcast_to(np.uint8(0), pixels.shape)))


@pytest.mark.slow
def test_a_refocused_scan_gives_its_lines_in_the_plane(scan):
    lines = scan.refocus().detect_dislocations().measure()
    assert lines.units == "nm" and 1200 < lines.total_length < 2600
    assert not isinstance(scan.refocus(depths=[100, 200]), Micrograph)


@pytest.mark.slow
def test_a_score_reads_the_whole_scan_no_second_time(scan, monkeypatch):
    pair = scan.virtual_stereo()
    pair.detect_dislocations()
    surveys, find_cores = [], volume.find_cores

    def record_survey(*arguments):
        surveys.append(arguments[-1])
        return find_cores(*arguments)

    monkeypatch.setattr(volume, "find_cores", record_survey)
    assert pair.topology_score().similarity > 0.8
    assert len(surveys) == 1 and None not in surveys
