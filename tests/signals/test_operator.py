"""A scan needs only what its operator knows, shows what it has, and lets nothing go stale."""

import gc
import pickle
import shutil
import weakref

import dask
import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo, load
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of, warnings_of
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.simulation.files import write_mib

KNOWN = {"beam_energy": 200, "convergence_angle": 60, "step": 3.0, "defocus_sign": 1}


def bare_scan(seed=0):
    return Diffraction4DStereo(load_demo_scan(seed)[0].data)


@pytest.fixture(scope="module")
def scan():
    scan = bare_scan().set_microscope_parameters(**KNOWN)
    scan.virtual_stereo()
    return scan


def refuse_to_compute(*_, **__):
    raise AssertionError("A lazy array was read.")


def test_one_message_lists_all_that_is_missing():
    scan = Diffraction4DStereo(np.ones((4, 4, 16, 16)))
    call = r"parameters\(convergence_angle=..., step=..., beam_energy=..., defocus_sign=...\)"
    for step in (scan.virtual_stereo, scan.reconstruct, scan.refocus):
        with pytest.raises(ValueError, match=call):
            step()
    scan.set_scan_calibration(2.0)
    scan.set_experimental_parameters(beam_energy=300)
    with pytest.raises(ValueError, match=r"\(convergence_angle=..., defocus_sign=...\)"):
        scan.virtual_stereo()
    assert scan.calibration._repr_html_() is None


@pytest.mark.parametrize(
    "wrong",
    [{"beam_energy": 200e3}, {"step": 3e-9}, {"convergence_angle": 0.06}, {"defocus_sign": 0}],
)
def test_a_value_in_another_unit_is_refused_and_none_is_written(wrong):
    scan = Diffraction4DStereo(np.ones((4, 4, 16, 16)))
    with pytest.raises(ValueError, match=next(iter(wrong))):
        scan.set_microscope_parameters(**KNOWN | wrong)
    assert not scan.metadata.has_item("Acquisition_instrument.TEM.beam_energy")


def test_detector_axes_in_mrad_give_the_angle_and_a_missing_step_is_named():
    disc = 100.0 * (np.hypot(*np.indices((32, 32)) - 15.5) < 10)
    scan = Diffraction4DStereo(np.tile(disc, (4, 4, 1, 1)))
    scan.axes_manager.signal_axes.set(scale=4.0, units="mrad")
    with pytest.warns(CalibrationWarning) as said:
        scan.virtual_stereo(direction=0.0, rotation=0.0)
    assert "from the scale of the detector axes" in str(said[0].message)
    angle = scan.metadata.Acquisition_instrument.TEM.convergence_angle
    assert angle == pytest.approx(40, rel=0.02)
    assert "in pixels" in str(said[-1].message) and "step=..." in str(said[-1].message)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*has moved", "error::UserWarning")
def test_a_bare_merlin_file_needs_one_call_before_the_chain(scan, tmp_path):
    write_mib(tmp_path / "scan.mib", scan.data, scan=scan.axes_manager.navigation_shape)
    lazy = hs.load(tmp_path / "scan.mib", lazy=True, signal_type="Diffraction4D-Stereo")
    lazy.set_microscope_parameters(**KNOWN)
    lines = lazy.virtual_stereo().detect_dislocations().reconstruct()
    assert lines.units == "nm"
    np.testing.assert_allclose(lines.points, lazy.reconstruct().points, atol=0.01)
    assert lines.total_length == pytest.approx(scan.reconstruct().total_length, rel=0.1)


@pytest.mark.slow
def test_a_pair_and_a_map_say_when_their_scan_is_calibrated_again(scan):
    other = scan.deepcopy()
    pair = other.virtual_stereo()
    maps = pair.detect_dislocations()
    other.set_microscope_parameters(defocus_sign=-1)
    turn = other.metadata.Stereo.scan_rotation - scan.metadata.Stereo.scan_rotation
    assert abs(turn) == pytest.approx(180, abs=1)
    for step in (pair.detect_dislocations, maps.reconstruct):
        with pytest.warns(CalibrationWarning, match="has changed since.*scan rotation"):
            step()


@pytest.mark.slow
@pytest.mark.parametrize("layout", [None, "pair"])
def test_a_lazy_map_refuses_a_file_that_is_gone(scan, tmp_path, layout):
    scan.save(tmp_path / "scan.zspy")
    with dask.config.set({"hyperspy_stereo.memory_limit": "1 kB"}):
        maps = load(tmp_path / "scan.zspy").virtual_stereo(layout).detect_dislocations()
    shutil.rmtree(tmp_path / "scan.zspy")
    with pytest.raises(ValueError, match="file was overwritten, moved or closed"):
        maps.reconstruct()


@pytest.mark.slow
def test_a_lazy_map_keeps_its_depths_in_another_process(scan):
    maps = pickle.loads(pickle.dumps(scan.as_lazy().virtual_stereo().detect_dislocations()))
    lines = maps.reconstruct()
    assert lines.metadata.Stereo.Detection.read == "scan" and warnings_of(lines) == []


@pytest.mark.slow
def test_parts_of_a_pair_do_not_keep_its_scan_in_memory(scan):
    other = scan.deepcopy()
    pair, patterns = other.virtual_stereo(), weakref.ref(other.data)
    parts = [pair.mean(0), pair.inav[0], pair.isig[10:50]]
    del other, pair
    gc.collect()
    assert patterns() is None and len(parts) == 3


@pytest.mark.long
@pytest.mark.filterwarnings("error::UserWarning")
def test_a_scan_takes_the_calibration_of_an_earlier_one(scan):
    later = bare_scan(seed=1).calibrate_like(scan)
    stereo = later.metadata.Stereo
    for name in ("scan_rotation", "kikuchi_azimuth", "Disc.radius"):
        assert stereo.get_item(name) == scan.metadata.Stereo.get_item(name)
    lines = later.reconstruct()
    assert lines.total_length == pytest.approx(scan.reconstruct().total_length, rel=0.1)


@pytest.mark.slow
def test_an_earlier_calibration_that_does_not_fit_is_not_used(scan):
    rotated = Diffraction4DStereo(np.rot90(scan.data).copy())
    with pytest.warns(CalibrationWarning) as said:
        rotated.calibrate_like(scan)
    assert "does not fit this scan" in str(said[0].message)
    turn = rotated.metadata.Stereo.scan_rotation - scan.metadata.Stereo.scan_rotation
    assert turn % 180 == pytest.approx(90, abs=5)
    assert "focus_side_unknown" in doubt_codes_of(rotated)

    height, width = scan.data.shape[2:]
    halved = scan.data[:24, :24, ::2, ::2]
    padding = (0, 0), (0, 0), (4, height - halved.shape[2] - 4), (4, width - halved.shape[3] - 4)
    with pytest.raises(ValueError, match="camera length"):
        Diffraction4DStereo(np.pad(halved, padding)).calibrate_like(scan)
    with pytest.raises(ValueError, match="45 and 60 mrad"):
        bare_scan().set_microscope_parameters(convergence_angle=45).calibrate_like(scan)


@pytest.mark.long
def test_each_step_shows_itself_and_reads_nothing_lazy(scan):
    lazy = scan.as_lazy()
    pair = lazy.virtual_stereo()
    steps = [bare_scan().as_lazy(), lazy, pair, pair.detect_dislocations()]
    with dask.config.set(scheduler=refuse_to_compute):
        bare, calibrated, *views = (step._repr_html_() for step in steps)
    assert "set_microscope_parameters(convergence_angle" in bare and "<img" not in bare
    assert "(measured)" in calibrated and "<img" in calibrated and "Mind" not in calibrated
    assert all("against the scan" in html and "<img" in html for html in views)
    maps = scan.virtual_stereo().detect_dislocations()
    assert all("<img" in step._repr_html_() for step in (bare_scan(), maps, maps.reconstruct()))


@pytest.mark.long
def test_an_estimate_stands_with_the_doubt_that_voids_it():
    with pytest.warns(CalibrationWarning):
        lines = bare_scan().set_microscope_parameters(200, 60, 3.0).reconstruct()
    for shown in (repr(lines), lines._repr_html_()):
        assert shown.index("precision (estimate)") < shown.index("the depths may be mirrored")


@pytest.mark.long
def test_a_refinement_shows_a_doubt_once_and_at_the_users_line(scan):
    part = scan.inav[20:52, 70:102].calibrate_crystal("Ni")
    lines = part.reconstruct()
    part.metadata.Stereo.scan_flip_source = "assumed"
    with pytest.warns(UserWarning) as said:
        part.refine(lines)
    of_flip = [each.filename for each in said if "detector is mirrored" in str(each.message)]
    assert of_flip == [__file__]
