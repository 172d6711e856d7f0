"""Refining and inspecting read a scan as its lines were read, also on the next day."""

import shutil
from unittest import mock

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.datasets.demo_scan import ORIENTATION, load_demo_scan
from hyperspy_stereo.engines.light_field import core_networks
from hyperspy_stereo.engines.light_field.calibration import DEFAULT_WEIGHTS, KIND
from hyperspy_stereo.plotting.report.methods import methods_of
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.signals.steps.reading import ScanReading
from hyperspy_stereo.weights.weight_files import file_of

pytestmark = pytest.mark.filterwarnings(
    "ignore::hyperspy_stereo.runtime.warning_classes.RecordedWarning"
)


@pytest.fixture(scope="module")
def loaded_anew():
    """A corner of the demo's scan from a camera that is upside down."""
    corner = load_demo_scan()[0].inav[:48, 48:96].deepcopy()
    corner.data = np.ascontiguousarray(corner.data[..., ::-1, ::-1])
    return corner.deepcopy


@pytest.fixture(scope="module")
def first_day(loaded_anew):
    scan = loaded_anew()
    with mock.patch.object(core_networks, "find_cores", wraps=core_networks.find_cores) as u_net:
        lines = scan.reconstruct(defocus_sign=1)
        refined = scan.refine(lines, ORIENTATION)
        editor = scan.inspect(refined, foil=ORIENTATION)
    return scan, lines, refined, editor, u_net.call_count


@pytest.mark.slow
def test_the_u_net_runs_once_for_all_three_steps(first_day):
    assert first_day[-1] == 1


@pytest.mark.slow
@pytest.mark.parametrize("is_unsigned", [False, True])
def test_saved_lines_bring_their_rotation(loaded_anew, first_day, tmp_path, is_unsigned):
    lines = DislocationNetwork.load(first_day[1].save(tmp_path / "lines.csv"))
    scan = loaded_anew()
    if is_unsigned:
        scan.calibrate_disc().calibrate_rotation()
    ScanReading.of(scan, lines, False)
    for name in ("scan_rotation", "kikuchi_azimuth", "defocus"):
        assert scan.metadata.Stereo[name] == pytest.approx(first_day[0].metadata.Stereo[name])
    assert not any("mirrored" in text for text in warnings_of(scan))


@pytest.mark.slow
def test_contradictions_are_refused(loaded_anew, first_day):
    scan, lines = loaded_anew().calibrate_disc(), first_day[1]
    with pytest.raises(ValueError, match="found with a scan rotation of"):
        scan.calibrate_rotation(defocus_sign=-1).refine(lines, ORIENTATION)
    with pytest.raises(ValueError, match="convergence angle of 60 mrad"):
        loaded_anew().calibrate_disc(50).inspect(lines)


@pytest.mark.slow
def test_lines_remember_the_file_of_their_weights(loaded_anew, tmp_path):
    shipped = file_of(DEFAULT_WEIGHTS, KIND)
    for path in (shipped, shipped.with_suffix(".json")):
        shutil.copy(path, tmp_path / f"mine{path.suffix}")
    scan, mine = loaded_anew(), tmp_path / "mine.safetensors"
    lines = scan.reconstruct(defocus_sign=1, weights=mine, device="cpu")
    assert ScanReading.of(scan, lines, False).settings == {"weights": str(mine), "device": "cpu"}
    mine.unlink()
    with pytest.warns(CalibrationWarning, match="missing or have changed"):
        assert ScanReading.of(scan, lines, False).settings == {"device": "cpu"}


@pytest.mark.slow
def test_refining_again_changes_nothing(first_day):
    scan, _, refined, _, _ = first_day
    again = scan.refine(refined, ORIENTATION)
    assert again is not refined
    for name in ("points", "sigma", "burgers"):
        np.testing.assert_array_equal(getattr(again, name), getattr(refined, name))


@pytest.mark.long
def test_sigma_does_not_shrink_when_changed_lines_are_fitted_again(first_day):
    scan, _, refined, _, _ = first_day
    again = refined
    for _ in range(2):
        again = scan.refine(again.replaced(points=again.points + 1e-6), ORIENTATION)
    assert len(again.metadata.Stereo.Refinement.earlier_fits) == 2
    assert np.median(again.sigma) == pytest.approx(np.median(refined.sigma), rel=0.12)


@pytest.mark.slow
def test_an_edit_between_two_fits_is_told_in_its_place(first_day):
    _, _, refined, editor, _ = first_day
    last = refined.view_geometry.upright(refined.lines[-1])
    twice = editor.delete(last[len(last) // 2]).refine().lines
    methods, _ = methods_of(twice, "Dislocations")
    told = ["beyond the focus", "not mirrored", "A first fit", "edited in 1 step", "then fitted"]
    positions = [methods.index(words) for words in told]
    assert positions == sorted(positions)


@pytest.mark.slow
@pytest.mark.parametrize("suffix", [".csv", ".vtp"])
def test_exports_lie_on_the_refocused_image(first_day, tmp_path, suffix):
    import pandas as pd
    from scipy import ndimage

    from hyperspy_stereo.files.vtp import read_document, read_vtp

    lines = first_day[1]
    path = lines.save(tmp_path / f"lines{suffix}")
    if suffix == ".csv":
        xy = pd.read_csv(path, comment="#")[["scan_x", "scan_y"]].to_numpy()
    else:
        xy = read_vtp(read_document(path))["points"][:, :2]
    image = lines.refocused_image
    contrast = (image - ndimage.gaussian_filter(image, 5)) / image.std()
    x, y = xy.T / lines.view_geometry.scan_step
    assert ndimage.map_coordinates(contrast, [y, x], order=1, mode="nearest").mean() < -0.5
    np.testing.assert_array_equal(DislocationNetwork.load(path).points, lines.points)


@pytest.mark.slow
def test_the_density_says_what_one_reflection_hides(first_day):
    _, lines, refined, _, _ = first_day
    assert np.isnan(lines.density_of_all_lines).all() and "invisible lines" in repr(lines)
    estimate, low, high = refined.density_of_all_lines
    # 002 shows four vectors of six, and some of the others by their residual contrast.
    shown = 4 / 6 * lines.metadata.Stereo.Reconstruction.length_factor
    assert estimate == pytest.approx(refined.density / shown)
    assert low < estimate < high and low * high == pytest.approx(estimate**2)
    assert f"if {shown:.0%} of them show" in " ".join(repr(refined).split())
    exact = refined.replaced().set_foil_thickness(refined.foil_thickness * 1.001)
    assert exact.density_of_all_lines[2] < high
