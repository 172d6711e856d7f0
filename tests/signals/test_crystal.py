"""``s.calibrate_crystal()``, the flip of the detector, and the frames of an orientation."""

import warnings
from dataclasses import replace

import dask.array as da
import hyperspy.api as hs
import numpy as np
import pytest

from benchmarks.scans.bent_fields import BENT, bending_error
from benchmarks.scans.orientation import judged
from benchmarks.scans.proving_ground import KINDS, as_signal, simulated_scan
from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.plotting.network_scene import network_scene
from hyperspy_stereo.plotting.renderers.upright import upright
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.bands.in_pattern import band_along
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.signals.steps.crystal import orienting
from hyperspy_stereo.simulation import Microscope, random_specimen
from hyperspy_stereo.simulation.imaging.scan_stack import scan_stack

ORIENTATION = FoilOrientation("Ni", (4, 7, 0), (0, 0, 2), azimuth=93)
NICKEL = ORIENTATION.crystal


def degrees_from(foil, matrix):
    return nearest_setting(NICKEL, foil.matrix, matrix)[1]


def without_data(scan: Diffraction4DStereo) -> Diffraction4DStereo:
    """Return a lazy copy of a calibrated scan, which fails if it is read."""

    def refuse(block: np.ndarray) -> np.ndarray:
        raise AssertionError("The scan was read.")

    lazy = scan.as_lazy()
    lazy.data = da.map_blocks(refuse, lazy.data, meta=lazy.data._meta)
    return lazy


@pytest.fixture(scope="module")
def recorded():
    kinds = ("line", "threading")
    foil = random_specimen(9, "Ni", (192, 192), 160, 8, kinds, 200, True, ORIENTATION, 0)
    microscope = Microscope(dose=30_000, pixel_size=4.0, focus_depth=-80.0)
    settings = {"descan": np.zeros((2, 2)), "slice_thickness": 4.0, "show_progressbar": False}
    counts = scan_stack(
        foil, microscope, detector_shape=(32, 32), beams="many", converged=False, **settings
    ).stack
    scan = as_signal(counts, {"step_nm": 4.0, "setup": {"kv": 200}})
    scan.metadata.set_item("Acquisition_instrument.TEM.convergence_angle", 60)
    return scan


@pytest.fixture(scope="module")
def scan(recorded):
    scan = recorded.deepcopy()
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        scan.calibrate_crystal("Ni", g=(0, 0, -2), zone_axis=(1, 2, 0))
        return scan.calibrate_rotation(defocus_sign=1, scan_flip=False)


@pytest.fixture(scope="module")
def lines(scan):
    return scan.reconstruct()


@pytest.fixture
def mistaken_band_edge(monkeypatch):
    """Let the calibration find one edge so far out that the middle is wrong by 14 of 60 mrad."""

    def with_wrong_edge(pattern, disc, *arguments):
        band = band_along(pattern, disc, *arguments)
        return replace(band, edges=(band.edges[0], band.edges[1] + 28 / 60 * disc.radius))

    monkeypatch.setattr("hyperspy_stereo.signals.steps.calibrating.band_along", with_wrong_edge)


@pytest.mark.slow
def test_the_orientation_is_found_and_named_by_the_hints(scan):
    foil = scan.foil_orientation
    assert degrees_from(foil, ORIENTATION.matrix) < 4  # most of it is the scan rotation
    assert (foil.g, foil.frame) == ((0, 0, -2), "scan")
    assert sorted(map(abs, foil.zone_axis)) == [0, 4, 7]
    assert scan.metadata.Stereo.Crystal.convergence_angle == pytest.approx(60, rel=0.04)


@pytest.mark.slow
def test_without_hints_it_is_the_same_and_the_scan_is_not_read(scan):
    unreadable = without_data(scan).calibrate_crystal("Ni")
    assert degrees_from(unreadable.foil_orientation, scan.foil_orientation.matrix) < 0.3


@pytest.mark.slow
@pytest.mark.parametrize("suffix", [".hspy", ".zspy"])
def test_it_survives_cropping_and_saving(scan, tmp_path, suffix):
    scan.inav[:8, :8].save(tmp_path / f"scan{suffix}")
    again = hs.load(tmp_path / f"scan{suffix}").foil_orientation
    np.testing.assert_allclose(again.matrix, scan.foil_orientation.matrix, atol=1e-9)


@pytest.mark.slow
def test_another_crystal_is_refused_and_changes_nothing(scan):
    other = scan.deepcopy()
    with pytest.raises(ValueError, match="No orientation of Zr explains"):
        other.calibrate_crystal("Zr")
    assert other.foil_orientation.crystal == NICKEL


@pytest.mark.long
def test_a_crystal_with_the_right_band_and_the_wrong_lattice_is_doubted():
    counts, truth = simulated_scan(67_003, replace(KINDS["bcc"], crystals=("Fe",)), (24, 24))
    iron = as_signal(counts, truth).calibrate_disc(truth["alpha_mrad"])
    doubt = r"not seem to be austenitic steel.* b\.c\.c\. are Fe, W"
    with pytest.warns(CalibrationWarning, match=doubt):
        assert not iron.calibrate_crystal("austenitic steel").metadata.Stereo.Crystal.is_sure
    typed = FoilOrientation("austenitic steel", (1, 1, -2), (1, 1, 1), azimuth=30)
    with pytest.warns(CalibrationWarning, match=doubt):
        assert orienting.checked_foil(iron, typed, 0.0, False) == (typed, False)
    assert "not seem" not in " ".join(warnings_of(iron.calibrate_crystal("Fe")))


@pytest.mark.slow
def test_wrong_hints_are_overruled(scan):
    other = scan.deepcopy()
    with pytest.warns(CalibrationWarning, match="does not fit the given g and zone axis"):
        other.calibrate_crystal("Ni", g=(1, 1, 1), zone_axis=(1, 1, -2))
    assert degrees_from(other.foil_orientation, scan.foil_orientation.matrix) < 0.3


@pytest.mark.slow
def test_a_wrong_convergence_angle_is_corrected_in_a_warning(recorded):
    with pytest.warns(CalibrationWarning, match=r"semi-angle of (5[89]|6[01])\.\d mrad, not 52"):
        recorded.deepcopy().calibrate_disc(52).calibrate_crystal("Ni", g=(2, 0, 0))


@pytest.mark.long
def test_a_rival_orientation_does_not_hide_a_wrong_angle(recorded, monkeypatch):
    monkeypatch.setattr("hyperspy_stereo.scan.indexing.solution.MIN_SIGNIFICANCE", np.inf)
    with pytest.warns(CalibrationWarning):
        said = " ".join(warnings_of(recorded.deepcopy().calibrate_disc(69).calibrate_crystal("Ni")))
    assert "orientation is unsure" in said and "mrad, not 69" in said


@pytest.mark.slow
def test_what_is_missing_is_named(recorded):
    with pytest.raises(ValueError, match="calibrate_crystal"):
        _ = recorded.foil_orientation
    bare = Diffraction4DStereo(recorded.data[:8, :8])
    with pytest.raises(ValueError, match="keV"):
        bare.calibrate_crystal("Ni")
    bare.metadata.set_item("Acquisition_instrument.TEM.beam_energy", 200)
    with pytest.raises(ValueError, match="calibrate_disc"):
        bare.calibrate_crystal("Ni")
    with pytest.raises(ValueError, match="wider probe"):
        bare.calibrate_disc(3).calibrate_crystal("Ni")


@pytest.mark.long
@pytest.mark.parametrize(
    "kind", [replace(KINDS["hcp"], crystals=("Ti",)), replace(KINDS["usual"], density=(0, 0))]
)
def test_titanium_and_an_undeformed_foil_are_indexed(kind):
    counts, truth = simulated_scan(67_001, kind, (24, 24))
    scan = as_signal(counts, truth).calibrate_disc(truth["alpha_mrad"])
    assert judged(scan, truth, is_hinted=True)["verdict"] == "right"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("zone_axis", "azimuth", "cause"),
    [
        ((4, 7, 0), 0, r"azimuth of g in the scan is \d+°, not 0°"),
        ((1, 3, 0), 93, r"beam is 1[12]° from the zone axis"),
    ],
)
def test_a_typed_mistake_is_named_and_undone(scan, zone_axis, azimuth, cause):
    typed = FoilOrientation("Ni", zone_axis, (0, 0, 2), azimuth)
    with pytest.warns(CalibrationWarning, match=cause):
        foil, _ = orienting.checked_foil(scan, typed, scan.metadata.Stereo.scan_rotation, False)
    assert foil.g == (0, 0, 2) and degrees_from(foil, scan.foil_orientation.matrix) < 0.01


@pytest.mark.slow
def test_a_typed_orientation_that_fits_keeps_its_indices_and_gets_the_measured_tilt(scan):
    rotation = scan.metadata.Stereo.scan_rotation
    typed = FoilOrientation("Ni", ORIENTATION.zone_axis, ORIENTATION.g, ORIENTATION.azimuth, (2, 0))
    foil, is_checked = orienting.checked_foil(scan, typed, rotation, False)
    assert is_checked and (foil.zone_axis, foil.g) == (typed.zone_axis, typed.g)
    assert degrees_from(typed, ORIENTATION.matrix) > 1.5
    assert degrees_from(foil, ORIENTATION.matrix) < 0.5


@pytest.mark.slow
@pytest.mark.parametrize("doubt", ["rival", "angle"])
def test_an_unsure_pattern_does_not_overrule_a_typed_orientation(scan, monkeypatch, doubt):
    lattice = scan_state.read_lattice(scan)
    unsure = {
        "rival": replace(lattice, matrices=[*lattice.matrices, np.eye(3)]),
        "angle": replace(lattice, convergence_angle=52.0),
    }
    monkeypatch.setattr(orienting, "_measure_lattice", lambda *_: unsure[doubt])
    typed = FoilOrientation("Ni", (1, 3, 0), (0, 0, 2), 93)
    with pytest.warns(CalibrationWarning, match="which is kept.* from the zone axis"):
        checked = orienting.checked_foil(scan, typed, scan.metadata.Stereo.scan_rotation, False)
    assert checked == (typed, False)


@pytest.mark.slow
def test_the_crystal_has_the_band_between_its_edges_unless_a_rival_disagrees(scan):
    stereo, lattice = scan.metadata.Stereo, scan_state.read_lattice(scan)
    middle, _ = lattice.predict_band(stereo.kikuchi_azimuth)
    between_edges = np.mean(stereo.kikuchi_edges)
    assert stereo.Disc.radius * np.mean(middle) == pytest.approx(between_edges, abs=0.4)
    assert not stereo.has_item("kikuchi_correction")
    with_rival = replace(lattice, matrices=[*lattice.matrices, np.eye(3)])
    assert with_rival.predict_band(stereo.kikuchi_azimuth) is None


@pytest.mark.slow
def test_a_band_that_is_calibrated_after_the_crystal_is_corrected_too(scan, mistaken_band_edge):
    stereo = scan.deepcopy().calibrate_kikuchi().metadata.Stereo
    true_middle = np.mean(scan.metadata.Stereo.kikuchi_edges)
    assert stereo.kikuchi_centres.mean() == pytest.approx(true_middle, abs=0.4)
    assert stereo.kikuchi_correction < -0.2 * stereo.Disc.radius


@pytest.mark.long
@pytest.mark.parametrize("is_typed", [False, True])
def test_the_fit_reads_the_band_of_the_crystal(scan, recorded, mistaken_band_edge, is_typed):
    misled = recorded.deepcopy().calibrate_disc().calibrate_kikuchi()
    lines = misled.calibrate_rotation(scan.metadata.Stereo.scan_rotation, False).reconstruct()
    if not is_typed:
        misled.calibrate_crystal("Ni")
    foil = ORIENTATION if is_typed else None
    with pytest.warns(CalibrationWarning, match=r"Kikuchi band 1[3-5] mrad from"):
        misled.refine(lines.keep(lines.line_index < 0), foil)
    refined = misled.refine(misled.reconstruct(), foil)
    assert refined.match.explained > 0.5
    assert "mrad from" not in " ".join(warnings_of(refined))


@pytest.mark.long
def test_a_bent_foil_is_indexed_and_followed_without_reading_it_again():
    counts, truth = simulated_scan(68_104, BENT, (40, 40))
    bent, rows_read = as_signal(counts, truth).as_lazy(), []

    def count_rows(block):
        rows_read.append(len(block))
        return block

    bent.data = da.map_blocks(count_rows, bent.data, meta=bent.data._meta)
    bent.calibrate_disc(truth["alpha_mrad"])
    rows_read.clear()
    assert judged(bent, truth, is_hinted=False)["verdict"] == "right"
    assert not rows_read
    assert bending_error(bent, truth) < 2
    bending = bent.metadata.Stereo.Crystal.bending
    np.testing.assert_array_equal(bent.inav[4:, :].metadata.Stereo.Crystal.bending, bending[:, 4:])


@pytest.mark.slow
def test_signs_come_with_a_warning_until_the_flip_is_known(scan):
    other = scan.deepcopy()
    other.metadata.Stereo.scan_flip_source = "assumed"
    with pytest.warns(CalibrationWarning, match="detector is mirrored"):
        _ = other.foil_orientation


IDENTITY, MIRROR, TRANSPOSE, QUARTER = (
    np.eye(2),
    np.diag([1, -1]),
    np.eye(2)[::-1],
    [[0, 1], [-1, 0]],
)


def moved(counts, matrix, axes):
    """Return counts whose x and y along two axes (y, x) are `matrix` times the old ones."""
    matrix = np.array(matrix)
    counts = counts.swapaxes(*axes) if matrix[0, 0] == 0 else counts
    reversed_axes = [axis for axis, row in zip(axes, matrix[::-1], strict=True) if row.sum() < 0]
    return np.flip(counts, reversed_axes)


@pytest.mark.long
@pytest.mark.parametrize(
    ("of_scan", "of_detector"),
    [(IDENTITY, MIRROR), (MIRROR, QUARTER), (TRANSPOSE, TRANSPOSE), (QUARTER, -IDENTITY)],
    ids=["mirrored detector", "mirrored scan", "both transposed", "both rotated"],
)
def test_the_lattice_is_the_same_however_scan_and_detector_are_read(scan, of_scan, of_detector):
    other = Diffraction4DStereo(
        moved(moved(scan.data, of_scan, (0, 1)), of_detector, (2, 3)).copy()
    )
    other.metadata.set_item(
        "Acquisition_instrument.TEM", scan.metadata.Acquisition_instrument.TEM.as_dictionary()
    )
    other.calibrate_disc(60).calibrate_rotation(defocus_sign=1).calibrate_crystal("Ni")
    is_mirrored = bool(np.linalg.det(of_scan) * np.linalg.det(of_detector) < 0)
    if other.metadata.Stereo.scan_flip_source == "measured":
        assert other.metadata.Stereo.scan_flip == is_mirrored
    else:
        with pytest.warns(CalibrationWarning, match="detector is mirrored"):
            _ = other.foil_orientation
        other.calibrate_rotation(scan_flip=is_mirrored, defocus_sign=1)
    change = np.eye(3)
    change[:2, :2] = of_scan
    expected = np.linalg.det(change) * change @ scan.foil_orientation.matrix
    assert degrees_from(other.foil_orientation, expected) < 3


@pytest.mark.slow
def test_lines_have_indices_without_a_refinement(scan, lines):
    table = lines.line_table()
    assert (table.direction != "").any()
    assert lines.line_table(scan.foil_orientation).direction.equals(table.direction)


@pytest.mark.slow
def test_an_orientation_that_contradicts_the_lines_is_told(lines):
    with pytest.warns(CalibrationWarning, match="from the one that these lines have"):
        lines.line_table(FoilOrientation("Ni", (1, 1, 1), (2, -2, 0), 90, frame="views"))


@pytest.mark.slow
def test_tables_and_scenes_stand_as_the_scan_does(scan, lines):
    assert lines.view_geometry.is_rotated_scan
    in_scan = lines.points_in_scan[:, :2] * scan.axes_manager[0].scale
    np.testing.assert_allclose(lines.to_dataframe()[["scan_x", "scan_y"]], in_scan, atol=1e-6)
    first = lines.line_table().iloc[0]
    middle = in_scan[lines.line_index == 0].mean(axis=0)
    assert (first.scan_x, first.scan_y) == pytest.approx(middle)
    shown = upright(network_scene(lines), lines.view_geometry).lines.points[:, :2]
    np.testing.assert_allclose(shown.mean(axis=0), in_scan.mean(axis=0), atol=2)


@pytest.mark.slow
def test_the_indexed_pattern_is_saved_and_reported(scan, lines, tmp_path):
    again = DislocationNetwork.load(lines.save(tmp_path / "lines.npz"))
    assert again.indexed_pattern.labels[0] == "(00-2)"
    np.testing.assert_array_equal(again.indexed_pattern.images, lines.indexed_pattern.images)
    page = again.report(tmp_path / "report.html").read_text("utf-8")
    assert "Bragg lines of g" in page and "fitting Bloch waves" in page
    assert "fitted" in [ax.get_title() for ax in scan.plot_calibration().axes]
