"""Numbers of atoms from one high-resolution image, by fitting the image that they would make."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

import numpy as np
from scipy.spatial import cKDTree
from scipy.special import softmax
from skimage.transform import downscale_local_mean

from hyperspy_stereo.columns.counting import blurred_by_scale, total_atoms, whole_counts
from hyperspy_stereo.columns.editing import SAME_COLUMN_ANGSTROM
from hyperspy_stereo.columns.image_model import ImageModel
from hyperspy_stereo.columns.multislice import Optics
from hyperspy_stereo.columns.phase_contrast.misfit import WaveFitSettings, WaveMisfit
from hyperspy_stereo.columns.projection import ProjectedCrystal
from hyperspy_stereo.columns.registration import Placement, columns_around

SETTINGS = WaveFitSettings()
MIN_BLUR_ANGSTROM = 0.22  # fitted standard deviation from which an image is soft in any case
OVERLOOKED_ATOMS = 0.8  # fitted length from which a site that was not detected is a column


@dataclass(frozen=True, eq=False)
class CountedColumns:
    """Result of `count_by_wave`."""

    probability: np.ndarray  # (N, most + 1) of each number of atoms; 1 for 0 where a site is empty
    places: np.ndarray  # (N, 2) fitted x and y, Angstrom
    optics: Optics  # with the fitted defocus
    tilt: tuple[float, float]  # of the crystal, rad
    contrast: float  # of the image, as a share of the simulated one
    total_sigma: float  # standard deviation of the sum of all counts, whose errors are correlated
    unexplained: float  # share of the image's contrast that neither the fit nor noise accounts for
    overlooked: np.ndarray  # (M, 2) further sites at which the fit of a blurred image puts atoms


@dataclass(frozen=True, eq=False)
class SolvedWave:
    """Result of `solve_wave`."""

    fit: WaveMisfit
    solutions: list[np.ndarray]  # values that explain the image nearly alike, the best first
    sites: np.ndarray  # (M, 2) of all columns of the model, the counted ones first; Angstrom
    is_soft: bool  # whether blur or tilt are greater than the optics say
    crop: Callable[[np.ndarray], np.ndarray]  # from an image to the pixels of the model


def count_by_wave(
    image: np.ndarray,
    pixel: float,
    noise: float,
    places: np.ndarray,
    crystal: ProjectedCrystal,
    placement: Placement,
    optics: Optics | None = None,
    settings: WaveFitSettings = SETTINGS,
    progress: Callable[[float], None] | None = None,
) -> CountedColumns:
    """Fit the number of atoms in each column, with focus, tilt, blur, contrast and positions.

    Parameters
    ----------
    image : (H, W) array
        1 in vacuum.
    pixel : float
        Angstrom.
    noise : float
        Standard deviation of a pixel in vacuum.
    places : (N, 2) array
        Sites of the columns in Angstrom from the outer corner of the first pixel.
    crystal, placement : ProjectedCrystal, Placement
        What the columns are, and how it lies in the image.
    optics : Optics, optional
        Energy, and the aberrations to expect: defocus within some 50 Angstrom, `cs` within 2 µm.
    settings : WaveFitSettings, optional
        How to search.
    progress : callable, optional
        Called with the share that is done.

    Notes
    -----
    Thicker columns at another focus look much the same, so all is fitted at once, with lengths that
    need not be whole. Whole counts are then drawn from what the fit leaves open. A blurred image
    may have several solutions of different thickness; each counts by how well it fits.
    """
    report = progress or (lambda _: None)
    solved = solve_wave(image, pixel, noise, places, crystal, placement, optics, report, settings)
    counted = count_solutions(solved, places)
    report(1.0)
    return counted


def solve_wave(
    image: np.ndarray,
    pixel: float,
    noise: float,
    places: np.ndarray,
    crystal: ProjectedCrystal,
    placement: Placement,
    optics: Optics | None,
    report: Callable[[float], None],
    settings: WaveFitSettings = SETTINGS,
    earlier: SolvedWave | None = None,
) -> SolvedWave:
    """Fit lengths that need not be whole; the arguments are those of `count_by_wave`.

    The search goes on from the solutions of an `earlier` soft fit with fewer columns, if given.
    """
    # the part of the image that shows columns, in pixels no smaller than necessary
    binning = max(int(0.27 / pixel), 1)
    pixel, noise = pixel * binning, noise / binning
    low = np.maximum((places.min(axis=0) - 5) // pixel, 0).astype(int)
    high = np.minimum((places.max(axis=0) + 5) // pixel, np.array(image.shape[::-1]) // binning)
    (left, top), (right, bottom) = low * binning, high.astype(int) * binning

    def crop(frame: np.ndarray) -> np.ndarray:
        return downscale_local_mean(np.asarray(frame[top:bottom, left:right], float), binning)

    observed, optics = crop(image), optics or Optics()
    sites, kinds = columns_around(crystal, placement, places)
    model = ImageModel(
        crystal, sites - low * pixel, kinds, observed.shape, pixel, optics, settings.most
    )
    heavy = np.array([crystal.heavy in kind for kind in kinds])
    sharp = WaveMisfit(model, observed.ravel(), noise, sites, heavy, len(places), settings)
    if earlier is None:
        fit, solutions = _choose_sharp_or_soft(sharp)
        rounds = settings.rounds if fit is sharp else settings.soft_rounds
    else:
        fit, rounds = sharp.with_unknown_blur(), settings.soft_rounds // 2
        solutions = [_carry_over(values, earlier, fit, sites) for values in earlier.solutions]
        fit.distrust_surroundings(solutions[0])
    for number in range(rounds):
        report(0.4 + 0.5 * number / rounds)
        solutions.sort(key=fit.cost)
        if number == 1:
            fit.distrust_surroundings(solutions[0])
        fit.weigh(solutions[0])
        if number > 0:
            solutions = fit.distinct(solutions)
        # The penalty is a slope at one solution, and says nothing of its rivals.
        if number in (1, 3):
            fit.allow_for_overfitting(solutions[0])
        solutions = [fit.step(each) for each in solutions]
    solutions = fit.distinct(sorted(solutions, key=fit.cost))
    return SolvedWave(fit, solutions, sites, fit is not sharp, crop)


def count_solutions(solved: SolvedWave, places: np.ndarray) -> CountedColumns:
    """Return the whole counts that the solutions of a fit allow for its counted `places`."""
    fit, settings = solved.fit, solved.fit.settings
    probability, total_sigma = _counts_of_all(fit, solved.solutions, places)
    if solved.is_soft:
        probability = blurred_by_scale(probability, settings.soft_sigma)[:, : settings.most + 1]
        probability /= probability.sum(axis=1, keepdims=True)
        total_sigma = np.hypot(total_sigma, settings.soft_sigma * total_atoms(probability)[0])
    columns, imaging = fit.unpacked(solved.solutions[0])
    is_overlooked = fit.heavy & (columns[0] > OVERLOOKED_ATOMS)
    is_overlooked[: len(places)] = False
    longest = columns[0, : len(places)].max()
    return CountedColumns(
        probability,
        places + columns[1:3, : len(places)].T,
        replace(fit.model.optics, defocus=imaging.defocus - longest * fit.model.spacing / 2),
        (imaging.tilt_x, imaging.tilt_y),
        imaging.contrast,
        total_sigma,
        fit.unexplained,
        solved.sites[is_overlooked & solved.is_soft],
    )


def _choose_sharp_or_soft(sharp: WaveMisfit) -> tuple[WaveMisfit, list[np.ndarray]]:
    """Return the fit with or without an unknown blur and tilt, and the values to go on from."""
    settings = sharp.settings
    values = _two_steps(sharp, _starts(sharp, [0.0])[:2])[0]
    sharp.distrust_surroundings(values)
    soft = sharp.with_unknown_blur()
    starts = _starts(soft, settings.blurs)
    first, second = sorted(map(soft.fit_imaging, starts[:2]), key=soft.cost)
    [soft_values] = _two_steps(soft, [first])
    imaging = soft.unpacked(soft_values)[1]
    is_better = soft.cost(soft_values) < sharp.cost(values) - settings.soft_evidence
    # Thin columns mimic a blur so well that the costs cannot tell, but the fitted blur can.
    is_blurred = 2 * imaging.blur * soft.model.pixel**2 > MIN_BLUR_ANGSTROM**2
    if sharp.allows(imaging) or not (is_better or is_blurred):
        return sharp, [values]
    others = [second, *map(soft.fit_imaging, starts[2:])]
    return soft, [soft_values, *_two_steps(soft, others)]


def _carry_over(
    values: np.ndarray, earlier: SolvedWave, fit: WaveMisfit, sites: np.ndarray
) -> np.ndarray:
    """Return the lengths and the imaging of an earlier solution as values of another fit."""
    distance, nearest = cKDTree(earlier.sites).query(sites)
    carried, n_shared = fit.slab(0, 0.0), len(fit.expected)
    carried[: len(sites)] = np.where(distance < SAME_COLUMN_ANGSTROM, values[nearest], 0)
    carried[-n_shared:] = values[-n_shared:]
    return carried


def _starts(fit: WaveMisfit, blurs: Sequence[float]) -> list[np.ndarray]:
    """Return for each thickness of a slab its best focus and blur, the best slab first."""
    settings, starts = fit.settings, []
    for atoms in settings.slabs:
        middle = blurs[len(blurs) // 2]
        focus = min(settings.foci, key=lambda focus: fit.cost(fit.slab(atoms, focus, middle)))
        starts.append(min((fit.slab(atoms, focus, blur) for blur in blurs), key=fit.cost))
    return sorted(starts, key=fit.cost)


def _two_steps(fit: WaveMisfit, starts: list[np.ndarray]) -> list[np.ndarray]:
    return sorted((fit.step(fit.step(values)) for values in starts), key=fit.cost)


def _counts_of_all(
    fit: WaveMisfit, solutions: list[np.ndarray], places: np.ndarray
) -> tuple[np.ndarray, float]:
    """Return the probabilities of the counts, and the sigma of their sum, over rival solutions."""
    settings, count = fit.settings, len(places)
    weights = softmax([-fit.cost(values) / fit.temperature for values in solutions])
    probability = np.zeros((count, settings.most + 1))
    totals, variances = [], []
    for values, weight in zip(solutions, weights, strict=True):
        lengths = fit.unpacked(values)[0][0]
        measured, assumed = np.array(fit.of_counts(values)) / settings.caution
        own, sigma = whole_counts(lengths[:count], measured, assumed, places, settings.most)
        own[lengths[:count] < 0.5] = np.arange(settings.most + 1) == 0
        probability += weight * own
        # Atoms that the fit puts where no column was detected are missing from the sum.
        undetected = lengths[count:][fit.heavy[count:] & (lengths[count:] > OVERLOOKED_ATOMS)].sum()
        totals.append(total_atoms(own)[0])
        variances.append(sigma**2 + (0.7 * undetected) ** 2)
    between = np.square(totals - weights @ totals)
    return probability, float(np.sqrt(weights @ (variances + between)))
