"""From a table of columns to their numbers of atoms in dark field, and what all counts share.

Tables have a row for each column of each frame. Positions and `pixel` are in Angstrom.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike
from scipy.spatial import KDTree

from hyperspy_stereo.columns import counting, mixture
from hyperspy_stereo.columns.lattice import find_lattice
from hyperspy_stereo.columns.projection import ProjectedCrystal
from hyperspy_stereo.columns.registration import mismatch, placed
from hyperspy_stereo.columns.scattering import CURVE_ERROR, ScanSettings, cross_sections
from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    import pandas as pd

Columns = dict[str, np.ndarray]  # to be added to the table
#: Atoms in the thickest column that cross-sections are simulated for, at first and at most.
USUAL, MOST = 12, 40
#: Largest share of the beam that an annular detector gets.
LARGEST_SHARE = 0.8
MAX_SUPPORT_FRACTION = 0.015  # of the beam, that vacuum or a support scatters onto the detector
SUPPORT_DISTANCE = 5.0  # Angstrom from the nearest column
MIN_SUPPORT_AREA = 0.05  # of the image
INTEGER_STEPS = 65535  # from 0 to 1, in an image of 8 or 16 bits that was converted to floats
STEP_TOLERANCE = 0.01  # of such a step, by the rounding of float32
MIN_BEAM_FRACTION = -0.05  # by the noise of a dark reference
SAMPLE_STRIDE_PX = 4
MAX_STEP_WIDTHS = 1.3  # in standard deviations of a column; from 1.5 on, columns are missed
GLOW_SPACINGS = 1.25  # from a column, within which the image is not yet that of the support
CELLS_PER_SPACING = 3  # in which a support is averaged: about the size of a column
MIN_SUPPORT_PAIRS = 6  # of neighbouring cells, from which the texture of a support is estimated
HOW_TO_NORMALISE = (
    "beam=, what the image would show with the whole beam on the detector, or "
    "detector=(dark, bright)"
)


class UncalibratedError(ValueError):
    """Cross-sections cannot be compared with a curve; it has a cause and a remedy."""


def counts_by_cross_section(
    table: pd.DataFrame,
    support_error: float,
    crystal: ProjectedCrystal,
    settings: ScanSettings,
    scale: float,
    curve: Sequence[float] | None,
) -> Columns:
    """Return the atoms of the columns of dark-field images that are normalised to the beam.

    `support_error` is that of `measure_support_error`. `scale` is what the whole beam adds to the
    image, and `curve` replaces simulated cross-sections.
    """
    _warn_of_other_lattice(table, crystal)
    measured = table["cross_section"].to_numpy() / scale
    sigma = table["cross_section_sigma"].to_numpy() / scale
    known = cross_sections(crystal, settings, USUAL) if curve is None else _from_zero(curve)
    if curve is None and measured.max(initial=0) > 0.95 * known[-1]:
        known = cross_sections(crystal, settings, MOST)
    error = CURVE_ERROR if curve is None else 0.0
    chance = counting.count_by_cross_section(measured, sigma, np.asarray(known, float), error)
    per_atom = np.gradient(known)[chance.argmax(axis=1)]
    noise = sigma / per_atom
    places = table[["x", "y"]].to_numpy()
    for rows in table.groupby("frame").indices.values():
        chance[rows] = counting.with_neighbours(chance[rows], noise[rows], places[rows])
    most = chance.shape[1] - 1
    if (chance.argmax(axis=1) == most).any():
        lack = f"Some columns seem to have {most} atoms or more, the end of the curve"
        raise UncalibratedError(lack, HOW_TO_NORMALISE if curve is None else "a longer curve=")
    # Neighbours stand on the same support, so that they cannot tell its error, and it adds up.
    offset_sigma = support_error / scale / per_atom
    total_sigma = np.zeros(len(table))
    for rows in table.groupby("frame").indices.values():
        _, independent_sigma = counting.total_atoms(chance[rows])
        total_sigma[rows] = np.hypot(independent_sigma, offset_sigma[rows].sum())
    widened = counting.blurred_by_offset(chance, offset_sigma)
    return summarise_counts(widened, crystal, chance.argmax(axis=1)) | {"total_sigma": total_sigma}


def counts_by_histogram(
    table: pd.DataFrame, crystal: ProjectedCrystal, components: int
) -> tuple[Columns, int]:
    """Return relative thickness and atoms by a histogram of some components, and their number."""
    _warn_of_other_lattice(table, crystal)
    measured = table["cross_section"].to_numpy()
    limit = mixture.max_components(len(measured))
    if not isinstance(components, int | np.integer) or not 1 <= components <= limit:
        raise ValueError(
            f"components is {components!r}, but {len(measured)} columns allow a whole number "
            f"from 1 to {limit}: choose one from plot_histogram()."
        )
    probability = mixture.fit_mixture(measured, components).probability(measured)
    thickness = {"thickness": measured / np.median(measured)}
    return thickness | summarise_counts(probability, crystal), int(components)


def counts_without_calibration(
    table: pd.DataFrame, crystal: ProjectedCrystal, lack: UncalibratedError
) -> tuple[Columns, int | None]:
    """Return relative thickness, atoms if the histogram has separate peaks, and their number."""
    _warn_of_other_lattice(table, crystal)
    measured = table["cross_section"].to_numpy()
    columns = {"thickness": measured / np.median(measured)}
    n_peaks = None
    consequence = "and the histogram has no separate peaks: only relative thickness is measured"
    if (resolved := mixture.resolved_mixture(measured)) is not None:
        n_peaks = len(resolved.means)
        columns |= summarise_counts(resolved.probability(measured), crystal)
        consequence = f"so atoms are counted by the {n_peaks} peaks of the histogram"
    cause, remedy = lack.args
    report_doubt(
        f"{cause}, {consequence}. Choose components= from plot_histogram(), or give {remedy}.",
        CalibrationWarning,
    )
    return columns, n_peaks


def _warn_of_other_lattice(table: pd.DataFrame, crystal: ProjectedCrystal) -> None:
    # cross-sections need no lattice, and a twinned particle has none
    lattice = find_lattice(table[table["frame"] == table["frame"].min()][["x", "y"]].to_numpy())
    if lattice is not None and (reason := mismatch(lattice, placed(crystal, lattice))):
        report_doubt(reason, CalibrationWarning)


def _from_zero(curve: Sequence[float]) -> np.ndarray:
    """Return cross-sections of 0, 1, 2, ... atoms from a curve that may begin at one atom."""
    values = np.asarray(curve, float)
    if values.ndim != 1 or len(values) < 2 or not np.isfinite(values).all():
        raise ValueError(
            f"curve must be the finite cross-sections of 0, 1, 2, ... atoms; got {curve!r}."
        )
    if values[0] <= 0.3 * (values[1] - values[0]):
        return values
    report_doubt(
        f"The curve begins at {values[0]:.3g}, not at 0, so this is taken as the cross-section of "
        "one atom. Give curve=np.r_[0, curve] to say so.",
        CalibrationWarning,
    )
    return np.append(0.0, values)


def check_normalised(image: np.ndarray, positions: np.ndarray, pixel: float) -> None:
    """Raise an `UncalibratedError` unless the values of an image can be fractions of the beam."""
    sample = image[::SAMPLE_STRIDE_PX, ::SAMPLE_STRIDE_PX].astype(float)
    grid = SAMPLE_STRIDE_PX * pixel * np.moveaxis(np.indices(sample.shape)[::-1], 0, -1)
    is_support = KDTree(positions).query(grid)[0] > SUPPORT_DISTANCE
    # A crystal that fills the field shows no offset, so that it has to be dark itself.
    background = sample[is_support] if is_support.mean() > MIN_SUPPORT_AREA else sample
    has_offset = np.median(background) > MAX_SUPPORT_FRACTION
    steps = INTEGER_STEPS * sample
    is_converted = np.abs(steps - steps.round()).max() < STEP_TOLERANCE
    is_in_range = image.min() >= MIN_BEAM_FRACTION and image.max() <= LARGEST_SHARE
    if has_offset or is_converted or not is_in_range:
        raise UncalibratedError("This image is not normalised to the beam", HOW_TO_NORMALISE)


def check_sampling(widths: np.ndarray, pixel: float) -> None:
    """Raise an `UncalibratedError` if the scan steps over columns of some standard deviations."""
    widths = widths[np.isfinite(widths)]  # noise leaves faint columns without a width
    if len(widths) and pixel > (limit := MAX_STEP_WIDTHS * np.median(widths)):
        raise UncalibratedError(
            f"The scan step of {pixel:.2g} Angstrom is too coarse to find every column",
            f"an image with steps of at most {limit:.2g} Angstrom",
        )


def measure_support_error(image: np.ndarray, positions: np.ndarray, pixel: float) -> float:
    """Return the standard deviation that the unseen support beneath a column adds to it.

    The support is taken to vary there as it does around the particle. The covariance of
    neighbouring cells measures that without the noise.
    """
    if len(positions) < 2:
        return 0.0
    tree = KDTree(positions)
    spacing = np.median(tree.query(positions, k=2)[0][:, 1])
    cell_px = max(round(spacing / pixel / CELLS_PER_SPACING), 1)
    means = binned(np.asarray(image, float), cell_px, crop=True)
    centres = cell_px * pixel * (np.moveaxis(np.indices(means.shape)[::-1], 0, -1) + 0.5)
    is_support = tree.query(centres)[0] > GLOW_SPACINGS * spacing
    if not is_support.any():
        return 0.0
    deviation = np.where(is_support, means - means[is_support].mean(), np.nan)
    products = np.append(deviation[1:] * deviation[:-1], deviation[:, 1:] * deviation[:, :-1])
    products = products[np.isfinite(products)]
    if len(products) < MIN_SUPPORT_PAIRS:
        return 0.0
    return float(spacing**2 * np.sqrt(max(products.mean(), 0)))


def beam_intensity(beam: float | None, detector: ArrayLike | None) -> float:
    """Return what the whole beam on the detector adds to the image, by one of both arguments."""
    if detector is not None:
        values = np.asarray(detector, float)
        if values.size != 2:  # a scan over the detector: what is dark, and what is bright
            middle = (values.min() + values.max()) / 2
            on = values > middle
            values = np.array([np.median(values[~on]), values[on].mean()])
        dark, bright = values.ravel()
    else:
        dark, bright = 0.0, beam
    if not bright > dark:
        raise ValueError(
            f"with the beam on the detector the image shows more than without; got {bright:g} "
            f"and {dark:g}."
        )
    return float(bright - dark)


def stack_atoms(counts: np.ndarray, spacing: float) -> tuple[np.ndarray, np.ndarray]:
    """Return the column index and height of every atom, with each column centred on z = 0."""
    column_index = np.repeat(np.arange(len(counts)), counts)
    first_atom = np.cumsum(counts) - counts
    layer = np.arange(counts.sum()) - first_atom[column_index]
    middle_layer = (counts[column_index] - 1) / 2
    return column_index, (layer - middle_layer) * spacing


def summarise_counts(
    chance: np.ndarray, crystal: ProjectedCrystal, atoms: np.ndarray | None = None
) -> Columns:
    """Return the columns of the table for some counts, by default the most probable ones."""
    atoms = chance.argmax(axis=1) if atoms is None else atoms
    lowest, highest = counting.likely_range(chance)
    return {
        "element": np.full(len(atoms), crystal.heavy),
        "atoms": atoms,
        "probability": chance[np.arange(len(atoms)), atoms],
        "lowest": lowest,
        "highest": highest,
        **{f"p_{number}": chance[:, number] for number in range(chance.shape[1])},
    }
