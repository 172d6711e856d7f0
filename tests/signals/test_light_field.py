"""The main job: `reconstruct()` of a scan, at once and step by step."""

import json
from dataclasses import replace

import h5py
import hyperspy.api as hs
import numpy as np
import pytest
from scipy.spatial import cKDTree

from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.proving_ground import KINDS, simulated_scan
from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork, LightField, StereoPair
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.engines.light_field import volume
from hyperspy_stereo.engines.light_field.line_net import LineNet
from hyperspy_stereo.plotting.network_scene import network_scene
from hyperspy_stereo.plotting.overlay import plot_reprojection
from hyperspy_stereo.plotting.report.figures import micrograph_html
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.series.thickness.measuring import FittedThickness
from hyperspy_stereo.signals.steps.reading import ScanReading
from hyperspy_stereo.simulation import depth_errors, simulate_scan
from hyperspy_stereo.weights.weight_files import save_weights


def as_signal(counts, step=2.0):
    signal = Diffraction4DStereo(counts)
    for axis in signal.axes_manager.navigation_axes:
        axis.scale, axis.units = step, "nm"
    return signal


@pytest.fixture(scope="module")
def truth():
    return simulate_scan((56, 64), (32, 32), seed=5, n_lines=3, thickness=160.0)


@pytest.fixture(scope="module")
def scan(truth):
    signal = as_signal(truth.stack).calibrate_disc(60).calibrate_kikuchi()
    return signal.calibrate_rotation(truth.scan_rotation)


@pytest.fixture(scope="module")
def lines(scan):
    return scan.reconstruct()


@pytest.fixture(scope="module")
def maps(scan):
    return scan.virtual_stereo("light field").detect_dislocations()


def test_what_only_the_user_knows_is_asked_for(truth):
    with pytest.raises(ValueError, match="give convergence_angle"):
        as_signal(truth.stack).reconstruct()
    with pytest.raises(ValueError, match="defocus_sign"):
        as_signal(truth.stack).reconstruct(60, defocus_sign=2)


@pytest.mark.slow
def test_lines_lie_on_the_truth(lines, truth):
    errors = depth_errors(lines.points_in_scan, truth.lines, truth.pixel_size)
    assert np.mean(np.abs(errors) < 0.12 * truth.thickness) > 0.9
    assert "both halves" in repr(lines)


@pytest.mark.slow
def test_steps_and_lazy_scans_give_the_same(scan, lines, maps):
    np.testing.assert_allclose(maps.reconstruct().points, lines.points, atol=0.05)
    assert scan.as_lazy().virtual_stereo("light field")._lazy
    np.testing.assert_allclose(scan.as_lazy().reconstruct().points, lines.points, atol=0.05)


@pytest.mark.slow
def test_the_map_shows_the_lines_as_each_view_sees_them(lines, maps):
    for view in (0, maps.n_views - 1):
        x, y = np.rint(np.concatenate(lines.reproject(maps.incidence[view]))).astype(int).T
        inside = (x >= 0) & (y >= 0) & (x < maps.data.shape[2]) & (y < maps.data.shape[1])
        assert maps.mask()[view, y[inside], x[inside]].mean() > 0.8
    assert maps.plot_overlay(60).images
    assert maps.edit().lines.n_lines == lines.n_lines


@pytest.mark.slow
def test_map_and_network_survive_saving(lines, maps, tmp_path):
    maps.save(tmp_path / "maps.hspy")
    np.testing.assert_allclose(hs.load(tmp_path / "maps.hspy").reconstruct().points, lines.points)
    assert repr(DislocationNetwork.load(lines.save(tmp_path / "lines.vtp"))) == repr(lines)


@pytest.mark.slow
def test_a_map_of_a_later_format_is_refused(maps):
    later = maps.deepcopy()
    assert later.metadata.Stereo.Detection.Cores.format == 5
    later.metadata.Stereo.Detection.Cores.format = 6
    with pytest.raises(ValueError, match="update hyperspy_stereo"):
        later.reconstruct()


@pytest.mark.slow
def test_a_cropped_map_has_the_lines_of_its_part(lines, maps):
    part = maps.isig[11:, :60].isig[:, 6:].reconstruct()
    assert 0.3 * lines.total_length < part.total_length < lines.total_length
    assert (part.points[:, :2] > -part.pixel_size).all()
    assert np.median(cKDTree(lines.points_in_scan).query(part.points_in_scan)[0]) < 1


@pytest.mark.slow
def test_files_with_the_general_types_work_as_light_fields(scan, lines, maps, tmp_path):
    views = scan.virtual_stereo("light field")
    for signal, general_type in ((views, "StereoPair"), (maps, "DislocationMap")):
        path = tmp_path / f"{general_type}.hspy"
        signal.save(path)
        with h5py.File(path, "r+") as file:
            (experiment,) = file["Experiments"].values()
            experiment["metadata/Signal"].attrs["signal_type"] = general_type
        opened = hs.load(path)
        assert type(opened).__name__ == general_type
        opened = opened.detect_dislocations() if signal is views else opened
        np.testing.assert_allclose(opened.reconstruct().points, lines.points, atol=0.05)
    assert isinstance(views, LightField)
    assert isinstance(views, StereoPair)


@pytest.mark.slow
def test_a_measured_thickness_sets_the_scale_of_the_depths(scan, lines, maps, tmp_path):
    given = round(1.25 * lines.foil_thickness)
    scaled = scan.reconstruct(thickness=f"{given / 1000} µm")
    assert (scaled.foil_thickness, scaled.foil_thickness_error) == (given, 0)
    assert np.nanmean(scaled.field_map.thickness) == pytest.approx(given, rel=0.02)
    depths, scaled_depths = lines.points[:, 2], scaled.points[:, 2]
    assert scaled_depths.std() / depths.std() == pytest.approx(1.25, abs=0.07)
    assert "along the beam; depths scaled by 1.25" in repr(scaled)
    for step_by_step in (maps, scan.virtual_stereo().detect_dislocations()):
        again = step_by_step.reconstruct(thickness=given)
        np.testing.assert_allclose(again.points, scaled.points, atol=0.1)
    np.testing.assert_array_equal(scan.reconstruct(foil_thickness=given).points, lines.points)

    # Refining and inspecting read the volume at the scale of the lines, also of saved ones.
    saved = DislocationNetwork.load(scaled.save(tmp_path / "lines.npz"))
    cores = ScanReading.of(scan, saved, False).cores(2.0)
    seen = np.diff(cores.faces(np.array([[64.0, 56.0]])), axis=0).item()
    assert seen == pytest.approx(scaled.field_map.thickness[28, 32], rel=0.05)


@pytest.mark.slow
def test_a_thickness_may_have_an_error_or_be_a_fit(scan, lines):
    given = round(1.25 * lines.foil_thickness)
    fit = FittedThickness(given, 20.0, 40.0, *np.zeros((3, 2, 1)))
    first, *others = (
        scan.reconstruct(thickness=f"{given} nm", thickness_error="20 nm"),
        scan.reconstruct(thickness=(given, 20)),
        scan.reconstruct(thickness=fit),
    )
    assert 1.05 < first.metadata.Stereo.Reconstruction.depth_scale < 1.2
    for other in others:
        assert other.foil_thickness_error == 20
        np.testing.assert_array_equal(other.points, first.points)
    with pytest.warns(UserWarning, match="but the scan shows about"):
        assert "the scan shows" in warnings_of(scan.reconstruct(thickness=2 * given))[0]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"thickness": -150}, "must be positive"),
        ({"thickness": "150 kg"}, "no length"),
        ({"thickness": "150 mm"}, "no foil has"),
        ({"thickness": np.ones((4, 4))}, "one length"),
        ({"thickness_error": 10}, "needs a thickness"),
        ({"thickness": 150, "foil_thickness": 150}, "not both"),
    ],
)
def test_an_impossible_thickness_is_refused_before_any_work(truth, arguments, message):
    signal = as_signal(truth.stack)
    with pytest.raises((TypeError, ValueError), match=message):
        signal.reconstruct(60, 1, **arguments)
    assert not signal.metadata.has_item("Stereo.Disc")


@pytest.mark.slow
def test_the_thickness_does_not_grow_at_a_low_dose():
    demo, known = load_demo_scan()
    thicknesses = []
    for counts in (demo.data, np.random.default_rng(0).binomial(demo.data, 0.1)):
        signal = as_signal(counts, 3.0).calibrate_disc(60).calibrate_rotation(known.scan_rotation)
        thicknesses.append(signal.reconstruct().foil_thickness)
    assert thicknesses[1] == pytest.approx(thicknesses[0], rel=0.1)


@pytest.mark.slow
def test_weights_and_device_can_be_chosen(scan, tmp_path):
    """These weights have the form of version 0.5: no regions, fewer settings, no calibration."""
    state = LineNet((8, 8, 8)).state_dict()
    state = {name: value for name, value in state.items() if not name.startswith(("spot", "reg"))}
    state["settings.0.weight"] = state["settings.0.weight"][:, :-4]
    architecture = {"widths": [8, 8, 8], "components": 3}
    info = {"name": "mine", "version": "1", "kind": "light_field", "architecture": architecture}
    weights = save_weights(tmp_path / "mine.safetensors", state, info)
    with pytest.warns(UserWarning, match="no calibration of their own"):
        other = scan.reconstruct(device="cpu", weights=weights)
    assert other.metadata.Stereo.Detection.weights.name == "mine"
    with pytest.raises(ValueError, match="device is 'abacus'"):
        scan.reconstruct(device="abacus")


@pytest.mark.slow
def test_what_does_not_apply_is_refused(scan, maps):
    with pytest.raises(ValueError, match="mirrored"):
        maps.isig[::-1, :].reconstruct()
    with pytest.raises(ValueError, match="Leave them out"):
        maps.reconstruct(disparity_range=(0, 5))
    with pytest.raises(ValueError, match="detectors of its own"):
        scan.virtual_stereo("light field", radius=3)
    with pytest.raises(TypeError, match="weights and device"):
        scan.virtual_stereo("light field").detect_dislocations(augment=True)


@pytest.mark.slow
def test_tiles_agree_with_the_whole(scan, lines, monkeypatch):
    monkeypatch.setattr(volume, "TILE_PX", 48)
    tiled = scan.reconstruct()
    assert tiled.total_length == pytest.approx(lines.total_length, rel=0.1)
    assert np.median(cKDTree(lines.points).query(tiled.points)[0]) < 3


@pytest.mark.long
def test_a_fine_scan_far_from_the_focus_is_binned():
    settings = {"pixel_size": 1.0, "thickness": 120.0, "focus_depth": -300.0, "n_lines": 3}
    fine = simulate_scan((112, 112), (32, 32), seed=2, dose=10_000, **settings)
    signal = as_signal(fine.stack, 1.0).calibrate_disc(60).calibrate_rotation(fine.scan_rotation)
    errors = depth_errors(signal.reconstruct().points_in_scan, fine.lines, 1.0)
    assert np.mean(np.abs(errors) < 0.12 * fine.thickness) > 0.75


@pytest.mark.slow
def test_noise_alone_gives_no_lines_and_a_low_dose_warns():
    empty = simulate_scan((32, 32), (32, 32), n_lines=0, dose=400)
    signal = as_signal(empty.stack).calibrate_disc(60).calibrate_kikuchi(37.0)
    with pytest.warns(UserWarning, match="dose is low"):
        assert signal.calibrate_rotation(0.0).reconstruct().n_lines == 0


@pytest.mark.slow
def test_a_poor_result_says_so_and_names_the_cause():
    demo, known = load_demo_scan()
    counts = np.random.default_rng(0).binomial(demo.data, 0.012)
    signal = as_signal(counts, 3.0).calibrate_disc(60).calibrate_rotation(known.scan_rotation)
    with pytest.warns(UserWarning, match="may be missing.*dose is low"):
        assert known.score(signal.reconstruct()).found < 0.6


@pytest.mark.long
def test_the_lens_of_an_uncorrected_microscope_is_measured():
    kind = replace(KINDS["uncorrected"], crystals=("Ni",), dose=(1e5, 1e5), spherical=(1.2, 1.2))
    counts, known = simulated_scan(66_500, kind, (56, 64))
    network = as_signal(counts, known["step_nm"]).reconstruct(known["alpha_mrad"], 1)
    assert network.metadata.Stereo.Detection.spherical_aberration == pytest.approx(1.2e6, rel=0.4)
    assert line_scores(network, known)["found"] > 0.8


@pytest.mark.slow
def test_a_wrong_sign_of_the_defocus_warns():
    demo, _ = load_demo_scan()
    with pytest.warns(UserWarning, match="may be mirrored"):
        demo.reconstruct(60, defocus_sign=-1)


@pytest.mark.slow
def test_a_foil_without_lines_needs_no_calibration():
    empty = as_signal(simulate_scan((32, 32), (32, 32), n_lines=0).stack)
    with pytest.warns(UserWarning, match="shows no lines"):
        assert empty.reconstruct(60, defocus_sign=1).n_lines == 0
    assert not empty.metadata.has_item("Stereo.scan_rotation")


@pytest.mark.slow
def test_a_mirrored_detector_gives_the_same_lines(truth, lines):
    mirrored = as_signal(truth.stack[:, :, ::-1]).calibrate_disc(60)
    other = mirrored.calibrate_rotation(truth.scan_rotation, scan_flip=True).reconstruct()
    assert np.median(cKDTree(lines.points_in_scan).query(other.points_in_scan)[0]) < 1.5


@pytest.mark.slow
def test_a_scan_of_another_program_blind(shared_data):
    folder = shared_data / "many_beam"
    if not folder.is_dir():
        pytest.skip("the many-beam scans are not there")
    known = json.loads((folder / "nickel.json").read_text())
    signal = as_signal(np.load(folder / "nickel.npz")["counts"], known["step_nm"])
    network = signal.reconstruct(known["alpha_mrad"], known["defocus_sign"])
    cores = [np.array(line["points_nm"]) for line in known["lines"] if line["points_nm"]]
    errors = depth_errors(network.points_in_scan, cores, known["step_nm"])
    assert np.mean(np.abs(errors - np.nanmedian(errors)) < 0.12 * known["thickness_nm"]) > 0.8


@pytest.mark.slow
def test_lines_are_shown_upright_on_the_refocused_image(lines, maps):
    ax = maps.plot_overlay()
    image = np.asarray(ax.images[0].get_array())
    assert image.shape == (56, 64)
    x, y = np.vstack(ax.collections[0].get_segments()).T
    on_lines = image[np.rint(y).astype(int).clip(0, 55), np.rint(x).astype(int).clip(0, 63)]
    assert np.median(on_lines) < np.quantile(image, 0.1)
    for shown in (plot_reprojection(lines), plot_reprojection(lines, maps)):
        np.testing.assert_allclose(shown.images[0].get_array(), image, atol=0.02)
    assert plot_reprojection(lines, maps, 3).images[0].get_array().shape == maps.data.shape[1:]
    assert [each.name for each in network_scene(lines, images=maps).pictures] == 2 * ["refocused"]
    assert maps.isig[10:50, 10:50].plot_overlay().images
    assert maps.inav[4].plot_overlay().images


@pytest.mark.slow
def test_the_refocused_image_is_saved_and_reported(lines, tmp_path):
    again = DislocationNetwork.load(lines.save(tmp_path / "lines.npz"))
    np.testing.assert_array_equal(again.refocused_image, lines.refocused_image)
    assert "The refocused image" in micrograph_html(again)
    with pytest.raises(ValueError, match="No images were given"):
        plot_reprojection(DislocationNetwork.load(lines.save(tmp_path / "lines.csv")))
