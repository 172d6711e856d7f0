"""Atomic columns from the image to counts, in 3D and over time, as a user calls them."""

import hyperspy.api as hs
import numpy as np
import pandas as pd
import pytest
from scipy.spatial import cKDTree

from benchmarks.columns.accuracy import on_support, scores
from hyperspy_stereo import AtomicImage, ColumnMap
from hyperspy_stereo.datasets import example_atoms

SCAN = {"convergence_angle": 21.0, "detector_angles": (60.0, 160.0)}


@pytest.fixture(scope="module")
def platinum():
    image, truth = example_atoms("HAADF", dose=1e4)
    return image, image.detect_columns().count_atoms("Pt", **SCAN), truth


def errors(table, truth, near=0.08):
    """Differences of atoms, and the share of true columns that were found."""
    gap, nearest = cKDTree(truth[["x", "y"]]).query(table[["x", "y"]])
    own = gap < near
    counts = table.atoms.to_numpy()[own] if "atoms" in table else 0
    return counts - truth.atoms.to_numpy()[nearest[own]], own.sum() / len(truth), (~own).sum()


def test_what_cannot_be_read_is_reported():
    image = AtomicImage(np.random.default_rng(0).random((64, 64)))
    with pytest.raises(ValueError, match="not calibrated"):
        image.detect_columns()
    for axis in image.axes_manager.signal_axes:
        axis.scale, axis.units = 0.5, "nm"
    with pytest.raises(ValueError, match="too large to see"):
        image.detect_columns()
    for axis in image.axes_manager.signal_axes:
        axis.scale = 0.025
    with pytest.raises(ValueError, match="no lattice is visible"):
        image.detect_columns("HAADF")
    with pytest.raises(ValueError, match="mode is one of"):
        image.detect_columns("SEM")
    with pytest.raises(ValueError, match="contains no columns"):
        _ = ColumnMap(np.zeros((8, 8))).columns


@pytest.mark.slow
def test_platinum_is_counted(platinum):
    _, counted, truth = platinum
    error, found, false = errors(counted.columns, truth)
    assert found == 1 and false == 0
    assert (error == 0).mean() > 0.75 and np.abs(error).max() <= 1
    assert abs(counted.total_atoms().atoms / truth.atoms.sum() - 1) < 0.06
    table = counted.columns
    assert set(table.element) == {"Pt"}
    assert ((table.lowest <= table.atoms) & (table.atoms <= table.highest)).all()


@pytest.mark.slow
def test_they_survive_slicing_saving_and_other_units(platinum, tmp_path):
    _, counted, _ = platinum
    counted.save(tmp_path / "columns.hspy")
    again = hs.load(tmp_path / "columns.hspy")
    assert isinstance(again, ColumnMap)
    np.testing.assert_allclose(again.columns.x, counted.columns.x)
    left = again.isig[:44, :]
    assert 0 < len(left.columns) < len(again.columns)
    assert left.columns.x.max() <= left.axes_manager[0].high_value + 0.0125
    for axis in again.axes_manager.signal_axes:
        axis.convert_to_units("pm")
    np.testing.assert_allclose(again.columns.x, 1000 * counted.columns.x)


@pytest.mark.slow
def test_an_image_that_is_not_normalised_has_only_a_relative_thickness(platinum):
    image, counted, _ = platinum
    raw = image * 5000.0
    columns = raw.detect_columns()
    with pytest.warns(UserWarning, match="not normalised to the beam"):
        relative = columns.count_atoms("Pt")
    assert relative.columns.thickness.median() == pytest.approx(1)
    assert "atoms" not in relative.columns
    same = columns.count_atoms("Pt", beam=5000)
    assert (same.columns.atoms == counted.columns.atoms).mean() > 0.95
    scan = np.r_[np.zeros(500), np.full(300, 5000.0)]
    assert columns.count_atoms("Pt", detector=scan).columns.atoms.equals(same.columns.atoms)


@pytest.mark.slow
def test_atoms_stand_in_3d_as_counted(platinum):
    _, counted, _ = platinum
    cloud = counted.lift()
    assert len(cloud) == counted.columns.atoms.sum()
    assert cloud.points[:, 2].mean() == pytest.approx(0, abs=1e-9)
    steps = np.diff(np.unique(cloud.points[:, 2].round(4)))
    assert steps == pytest.approx(0.13873, abs=1e-3)  # half of the distance in a column


@pytest.mark.slow
def test_a_missing_atom_is_named(platinum):
    from hyperspy_stereo.columns.counting import missing_atoms

    grid = np.stack(np.meshgrid(np.arange(8.0), np.arange(8.0)), -1).reshape(-1, 2)
    odds = np.zeros((64, 8))
    odds[:, 5] = 1
    odds[27] = [0, 0, 0, 0.2, 0.79999, 1e-5, 0, 0]
    numbers, missing, chance = missing_atoms(grid, odds, 0.01)
    assert numbers.tolist() == [27] and missing.tolist() == [1] and chance[0] < 1e-4
    assert len(platinum[1].vacancies(false_alarms=0.01)) <= 2


@pytest.mark.parametrize(("noise", "atoms"), [(0.5, 3), (0.02, 2)])
def test_neighbours_decide_only_what_noise_leaves_open(noise, atoms):
    from hyperspy_stereo.columns.counting import with_neighbours

    odds = np.tile([0, 0, 0, 1.0], (9, 1))
    odds[4] = [0, 0, 0.55, 0.45]
    places = np.indices((3, 3)).reshape(2, -1).T
    assert with_neighbours(odds, np.full(9, noise), places)[4].argmax() == atoms


@pytest.mark.slow
def test_strain_and_brightness_have_a_row_for_each_column(platinum):
    _, counted, _ = platinum
    strain = counted.strain()
    assert len(strain) == len(counted.columns)
    assert np.nanmedian(np.abs(strain[["e_xx", "e_yy", "e_xy"]])) < 0.02
    assert counted.relative_brightness().brightness.median() == pytest.approx(1, abs=0.1)


@pytest.mark.slow
@pytest.mark.parametrize("lazy", [False, True])
def test_frames_are_added_and_columns_keep_their_number(lazy, tmp_path):
    series, truth = example_atoms("HAADF", dose=1500, frames=6)
    series = series.as_lazy() if lazy else series
    columns = series.detect_columns(add=3)
    assert columns._lazy == lazy and columns.axes_manager.navigation_size == 2
    counted = columns.count_atoms("Pt", **SCAN)
    assert abs(counted.total_atoms(1).atoms / truth.atoms.sum() - 1) < 0.1
    time = counted.counts_over_time()
    assert time.shape[0] == 2 and time.notna().all(axis=0).sum() > 0.9 * len(truth)
    assert len(counted.inav[1].columns) == (counted.columns.frame == 1).sum()
    np.testing.assert_array_equal(counted.plot_counts(0).lines[0].get_ydata(), time[0])
    assert counted.plot_counts().lines[0].get_ydata()[1] == counted.total_atoms(1).atoms
    with pytest.warns(UserWarning, match="last 2 of 6 are left out"):
        series.detect_columns(add=4)
    if lazy:  # once is enough, and the lazy series has more to do
        assert counted.save_film(tmp_path / "a.gif").stat().st_size > 10_000


@pytest.mark.slow
def test_plots_show_numbers(platinum):
    image, counted, _ = platinum
    assert len(image.detect_columns().plot().collections) == 1
    texts = [text.get_text() for text in counted.plot().texts]
    assert sorted(map(int, texts)) == sorted(counted.columns.atoms)


def test_ceria_is_found_in_few_electrons():
    image, truth = example_atoms("HRTEM")
    columns = image.detect_columns()
    _, found, false = errors(columns.columns, truth)
    assert found > 0.85 and false < 0.1 * len(truth)
    with pytest.raises(ValueError, match="off that of the crystal"):
        columns.count_atoms("Pt")


@pytest.mark.slow
@pytest.mark.parametrize("missing", ["beam_energy", "convergence_angle", "detector_angles"])
def test_settings_that_are_not_known_give_no_counts(platinum, missing):
    columns = platinum[1].deepcopy()
    delattr(columns.metadata.Acquisition_instrument.TEM, missing)
    with pytest.warns(UserWarning, match=f"only relative thickness.*{missing}="):
        assert "atoms" not in columns.count_atoms("Pt").columns


@pytest.mark.slow
def test_the_angles_of_a_velox_detector_are_read(platinum):
    columns = platinum[1].deepcopy()
    del columns.metadata.Acquisition_instrument.TEM.detector_angles
    detector = {"DetectorName": "HAADF", "CollectionAngleRange": {"begin": "0.06", "end": "0.16"}}
    tags = {"BinaryResult": {"Detector": "HAADF"}, "Detectors": {"Detector-1": detector}}
    columns.original_metadata.add_dictionary(tags)
    assert columns.count_atoms("Pt").columns.atoms.equals(platinum[1].columns.atoms)


@pytest.mark.slow
@pytest.mark.parametrize(
    "change", [lambda data: data + 0.03, lambda data: np.round(2 * data * 255) / 255]
)
def test_small_floats_are_not_taken_for_fractions_of_the_beam(platinum, change):
    image = platinum[0].deepcopy()
    image.data = change(image.data)
    with pytest.warns(UserWarning, match="not normalised to the beam"):
        assert "atoms" not in image.detect_columns().count_atoms("Pt").columns


@pytest.mark.slow
def test_a_crystal_of_ones_own_is_lifted(platinum):
    from hyperspy_stereo.crystal.structure import face_centred_cubic

    own = face_centred_cubic("mine", 0.3924, {"Pt": 1.0}, {"Pt": 0.0037})
    counted = platinum[1].count_atoms(own, curve=np.arange(20) / 50)
    assert len(counted.lift()) == counted.columns.atoms.sum()


@pytest.mark.slow
def test_a_scan_that_steps_over_columns_gives_no_counts(platinum):
    image, _, _ = platinum
    counted = image.isig[::2, ::2].detect_columns().count_atoms("Pt")
    assert counted.total_atoms().atoms == pytest.approx(201, rel=0.03)
    with pytest.warns(UserWarning, match="too coarse to find every column"):
        coarse = image.isig[::3, ::3].detect_columns().count_atoms("Pt")
    assert "atoms" not in coarse.columns


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:The support varies")
def test_an_uneven_support_widens_the_errors_of_the_counts():
    rows, n_covered = [], 0
    for seed in range(8):
        image, truth = on_support(0.002, 3.0, 24, seed)
        counted = image.detect_columns("HAADF").count_atoms("Pt")
        rows.append(scores(counted.columns, truth))
        total = counted.total_atoms()
        n_covered += total.lowest <= truth.atoms.sum() <= total.highest
    sums = pd.DataFrame(rows).sum()
    assert sums.stated / sums.hit < sums.exact / sums.hit + 0.1
    assert n_covered >= 6


@pytest.mark.slow
def test_the_unit_of_the_axes_changes_no_count():
    image = example_atoms("HAADF")[0]
    image.data = np.pad(image.data, 24, "edge")
    image.get_dimensions_from_data()
    in_angstrom = image.deepcopy()
    in_angstrom.axes_manager.signal_axes.set(scale=0.25, units="Å")
    one, other = (each.detect_columns().count_atoms("Pt") for each in (image, in_angstrom))
    assert one.total_atoms() == pytest.approx(other.total_atoms())
    assert one.columns.probability.mean() > 0.9


def bare(data):
    """An image whose metadata do not say what it is."""
    return AtomicImage(data, axes=[{"size": n, "scale": 0.25, "units": "Å"} for n in data.shape])


@pytest.mark.parametrize(("mode", "offset"), [("HAADF", 0.2), ("HRTEM", 0)])
def test_the_kind_of_image_is_recognised_even_above_a_dark_level(mode, offset):
    found = bare(example_atoms(mode)[0].data + offset).detect_columns()
    assert found.metadata.Stereo.Columns.mode == mode


def test_a_weak_lattice_of_counted_electrons_that_fills_the_field_is_phase_contrast():
    y, x = np.mgrid[:96, :96] * 2 * np.pi / 12.5
    lattice = sum(np.cos(x * np.cos(angle) + y * np.sin(angle)) for angle in (0, 1.05, 2.1))
    counts = np.random.default_rng(0).poisson(12 * (1 + 0.1 * lattice))
    with pytest.warns(UserWarning, match="taken for HRTEM"):
        bare(counts).detect_columns()


@pytest.mark.parametrize("mode", ["HAADF", "HRTEM"])
def test_two_particles_are_warned_of(mode):
    one = example_atoms(mode, dose=1e4 if mode == "HAADF" else 256)[0].data
    gap = np.tile(one[:, :2], 10)
    with pytest.warns(UserWarning, match="(two|2 separate) particles"):
        bare(np.hstack([one, gap, np.rot90(one)])).detect_columns(mode)


@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize(("mode", "ground"), [("HAADF", 0.05), ("HRTEM", 1)])
def test_one_column_is_not_counted(mode, ground):
    y, x = np.mgrid[-48:48, -48:48]
    spot = np.random.default_rng(0).poisson(30 * (ground + np.exp(-(x**2 + y**2) / 5))) / 300
    with pytest.raises(ValueError, match=r"(several|six) columns"):
        bare(spot).detect_columns(mode).count_atoms("CeO2")


@pytest.mark.slow
def test_a_wrong_crystal_is_warned_of_in_dark_field(platinum):
    with pytest.warns(UserWarning, match="off that of the crystal"):
        platinum[1].count_atoms("CeO2", curve=np.arange(20) / 20)


def test_a_dose_beyond_the_training_is_warned_of_and_read():
    image, truth = example_atoms("HRTEM", dose=1e5)
    with pytest.warns(UserWarning, match="higher dose than the U-Net"):
        _, found, false = errors(image.detect_columns().columns, truth)
    assert found > 0.95 and false <= 2
