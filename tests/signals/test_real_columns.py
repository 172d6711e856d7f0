"""Columns as real dark-field images show them: on a glow, with an offset, weak, or edited."""

import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo import AtomicImage, CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.datasets import example_atoms

PIXEL, SIDE = 0.2, 170  # Angstrom, px
ATOM = 0.03  # square Angstrom that one atom scatters


def spots(positions, volumes, widths=(0.5, 0.5)):
    along = np.arange(SIDE) * PIXEL
    x, y = (
        np.exp(-((along - positions[:, [axis]]) ** 2) / (2 * widths[axis] ** 2)) for axis in (0, 1)
    )
    return (y.T * volumes) @ x / (2 * np.pi * np.prod(widths))


def particle(radius=12.5):
    """Columns of a round platinum particle along [110], and their atoms."""
    i, j = np.mgrid[-9:10, -9:10].reshape(2, -1)
    positions = np.c_[(i + j % 2 / 2) * 2.775, j * 1.962]
    chord = 2 * np.sqrt(np.maximum(radius**2 - (positions**2).sum(axis=1), 0))
    atoms = np.rint(chord / 2.775)
    return positions[atoms > 0] + 17, atoms[atoms > 0]


def signal(image, noise=0.001):
    noisy = image + np.random.default_rng(3).normal(0, noise, image.shape)
    axes = [{"size": size, "scale": PIXEL, "units": "Å"} for size in image.shape]
    axes[0]["navigate"] = image.ndim == 3
    return AtomicImage(noisy, axes=axes)


def n_near(table, positions, distance=0.5):
    return (cKDTree(table[["x", "y"]]).query(positions)[0] < distance).sum()


POSITIONS, ATOMS = particle()
PLATINUM = spots(POSITIONS, ATOM * ATOMS)


def test_a_glow_and_an_offset_make_no_columns_and_no_other_kind_of_image():
    glow = spots(POSITIONS, 4 * ATOM * ATOMS, (2.2, 2.2))
    columns = signal(5 + PLATINUM + glow).detect_columns()
    assert columns.metadata.Stereo.Columns.mode == "HAADF"
    assert len(columns.columns) == n_near(columns.columns, POSITIONS) == len(POSITIONS)


def test_the_table_has_cross_section_width_and_ellipticity():
    table = signal(spots(POSITIONS, ATOM * ATOMS, (0.6, 0.45))).detect_columns().columns
    assert len(table) == len(POSITIONS)
    atoms = ATOMS[cKDTree(POSITIONS).query(table[["x", "y"]])[1]]
    np.testing.assert_allclose(table.cross_section, ATOM * atoms, atol=0.1 * ATOM)
    assert table.width.median() == pytest.approx(np.sqrt(0.6 * 0.45), rel=0.03)
    assert table.ellipticity.median() == pytest.approx(0.6 / 0.45, rel=0.05)


def test_a_support_under_half_of_the_particle_is_not_counted():
    support = 0.015 * ndimage.gaussian_filter1d((np.arange(SIDE) > 70) * 1.0, 10)
    with pytest.warns(ImageQualityWarning, match="support varies"):
        columns = signal(PLATINUM + support).detect_columns()
    atoms = columns.count_atoms("Pt", curve=ATOM * np.r_[:15]).total_atoms().atoms
    as_atoms = support.mean() * len(ATOMS) * 2.775 * 1.962 / ATOM
    assert len(columns.columns) == len(ATOMS)
    assert abs(atoms - ATOMS.sum()) < 0.25 * as_atoms


def test_a_sublattice_that_noise_hides_in_each_cell_is_found():
    strong = np.mgrid[2:34:5.0, 2:34:5.0].reshape(2, -1).T
    weak = strong[(strong < 30).all(axis=1)] + 2.5
    image = 1 + spots(strong, 2.0, (0.6, 0.6)) + spots(weak, 0.25, (0.6, 0.6))
    table = signal(image, noise=0.25).detect_columns("HAADF").columns
    assert n_near(table, strong) == len(strong)
    assert n_near(table, weak, 0.8) > 0.85 * len(weak)


def test_an_image_of_doubtful_kind_is_warned_of():
    lattice = np.mgrid[0:36:3.0, 0:36:3.0].reshape(2, -1).T
    with pytest.warns(ImageQualityWarning, match="contrast is ambiguous"):
        signal(5 + spots(lattice, 1.0), noise=0.01).detect_columns()


def test_a_given_spacing_resolves_dumbbells():
    centres = np.mgrid[3:32:5.4, 3:32:3.84].reshape(2, -1).T
    positions = np.vstack([centres - (0.68, 0), centres + np.array([0.68, 0])])
    image = signal(spots(positions, 0.1, (0.35, 0.35)))
    table = image.detect_columns("HAADF", spacing=1.36).columns
    assert len(table) == n_near(table, positions, 0.1) == len(positions)
    with pytest.raises(ValueError, match="unit of the axes"):
        image.detect_columns("HAADF", spacing=0.136)


@pytest.mark.slow
@pytest.mark.parametrize("lazy", [False, True])
def test_readable_frames_stay_apart_and_their_nan_border_is_cropped(lazy):
    series = signal(np.stack([PLATINUM] * 3), noise=0.01)
    series.data[1, :5], series.data[2, :, -3:] = np.nan, np.nan
    columns = (series.as_lazy() if lazy else series).detect_columns()
    assert columns.metadata.Stereo.Columns.frames_added == 1
    assert columns.data.shape == (3, SIDE - 5, SIDE - 3)
    assert n_near(columns.inav[1].columns, POSITIONS) == len(POSITIONS)


@pytest.mark.slow
def test_columns_are_removed_and_added():
    columns = signal(PLATINUM).detect_columns()
    row = columns.columns.iloc[20]
    fewer = columns.remove_columns(int(row.column))
    assert set(columns.columns.column) - set(fewer.columns.column) == {row.column}
    added = fewer.add_columns([row.x + 0.2, row.y - 0.2]).columns.iloc[-1]
    assert (added.x, added.y) == pytest.approx((row.x, row.y), abs=0.02)
    assert added.cross_section == pytest.approx(row.cross_section, rel=0.02)
    with pytest.raises(ValueError, match="that of another column"):
        columns.add_columns([row.x, row.y])
    with pytest.raises(ValueError, match="positions must be rows"):
        columns.add_columns([[100, 3]])
    with pytest.raises(ValueError, match="no column"):
        columns.remove_columns([999])


@pytest.mark.slow
def test_the_histogram_counts_without_any_calibration():
    columns = signal(1000 + 7000 * PLATINUM, noise=10).detect_columns()
    components = int(np.ptp(ATOMS)) + 1
    counted = columns.count_atoms("Pt", components=components)
    atoms = ATOMS[cKDTree(POSITIONS).query(counted.columns[["x", "y"]])[1]]
    assert (np.abs(counted.columns.atoms - atoms) <= 1).all()
    marked = counted.plot_histogram().axes[1].lines[-1]
    assert marked.get_xdata().tolist() == [components]
    with pytest.raises(ValueError, match="plot_histogram"):
        columns.count_atoms("Pt", components=200)


@pytest.mark.slow
def test_a_foil_without_peaks_in_its_histogram_has_only_a_relative_thickness():
    i, j = np.mgrid[0:13, 0:18].reshape(2, -1)
    lattice = np.c_[(i + j % 2 / 2) * 2.775, j * 1.962]
    columns = signal(50 * spots(lattice, 1.0), noise=0.5).detect_columns("HAADF")
    with pytest.warns(CalibrationWarning, match="only relative thickness"):
        relative = columns.count_atoms("Pt")
    assert "atoms" not in relative.columns
    with pytest.raises(ValueError, match="not counted"):
        relative.lift()


def test_a_curve_that_begins_at_one_atom_is_noticed():
    with pytest.warns(CalibrationWarning, match="cross-section of one atom"):
        counted = signal(PLATINUM).detect_columns().count_atoms("Pt", curve=ATOM * np.r_[1:15])
    assert counted.total_atoms().atoms == pytest.approx(ATOMS.sum(), rel=0.01)


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::hyperspy_stereo.ImageQualityWarning")
def test_the_range_of_a_blurred_phase_contrast_image_holds_the_truth():
    image, truth = example_atoms("HRTEM", dose=1e6)
    soft = ndimage.gaussian_filter(image.data / np.median(image.data), 0.35 / 0.25)
    image.data = np.random.default_rng(0).poisson(200 * soft) / 200
    total = image.detect_columns("HRTEM").count_atoms("CeO2").total_atoms()
    assert total.lowest <= truth.atoms.sum() <= total.highest
    assert total.atoms == pytest.approx(truth.atoms.sum(), rel=0.2)
