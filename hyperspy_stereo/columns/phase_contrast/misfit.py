"""How badly a model of columns explains a high-resolution image, and steps that improve it."""

from __future__ import annotations

from copy import copy
from dataclasses import dataclass

import numpy as np
from scipy import linalg, optimize, sparse
from scipy import ndimage as ndi
from scipy.spatial import cKDTree

from hyperspy_stereo.columns.counting import neighbours_of
from hyperspy_stereo.columns.image_model import ImageModel, Imaging


@dataclass(frozen=True)
class WaveFitSettings:
    """Prior knowledge for the fit; chosen on simulated ceria. Lengths in Angstrom."""

    most: int = 16  # atoms in a column
    rounds: int = 6  # Gauss-Newton steps
    # Where the fit may begin: slabs of so many atoms, so far from the expected focus
    slabs: tuple[int, ...] = (2, 4, 6, 8, 11)
    foci: tuple[float, ...] = (-25.0, -10.0, 5.0, 20.0, 35.0, 50.0)
    absorption: float = 0.7
    contrast: float = 0.98
    # Standard deviations of the imaging about what is expected
    doubt: Imaging = Imaging(40.0, 2.0, 1e4, 0.006, 0.006, 0.3, 0.04, 0.02, 0.1)  # noqa: RUF009
    # Those of a column's length (atoms), x, y and height: against a neighbour, and by itself
    step: tuple[float, ...] = (2.0, 0.06, 0.06, 5.0)
    alone: tuple[float, ...] = (30.0, 0.3, 0.3, 10.0)
    # That of the length of a light column against the heavy ones around it, and of others
    light: float = 0.7
    unseen: float = 3.0
    # Share of Occam's factor that counts: whole numbers are less free than the lengths of the fit
    occam: float = 0.6
    # Factor of all variances with which counts are right as often as they say
    caution: float = 1.5
    # Standard deviations of a blur that the optics do not state, from which the fit may begin
    blurs: tuple[float, ...] = (0.25, 0.35, 0.5)
    # Standard deviations of its variance (square Angstrom), and of the contrast of such an image
    soft_doubt: tuple[float, float] = (0.12, 0.06)
    # Fall of the cost, a negative log-probability, for which an image counts as blurred
    soft_evidence: float = 4.0
    # Fraction of the misfit beyond the noise by which an error of the model may favour a solution
    model_error: float = 0.15
    # Number of starts that are followed to the end, if they explain the image nearly as well
    rivals: int = 3
    soft_rounds: int = 6  # Gauss-Newton steps of such an image
    # Relative error that its counts share: thickness trades against contrast along a curved valley
    soft_sigma: float = 0.18
    # Standard deviation of the tilt of such an image, rad: tilted columns look thin and blurred
    soft_tilt: float = 0.025
    # Its expected contrast: what blurs an image also weakens it
    soft_contrast: float = 0.88


#: Distance from the nearest counted column beyond which a pixel shows the surroundings, Angstrom.
SURROUNDINGS_ANGSTROM = 2.0
#: Misfit of the surroundings over that of the crystal, from which they are something else.
FOREIGN_MISFIT_RATIO = 1.5
#: Standard deviations by which blur and tilt may exceed what a fit expects.
MAX_DEVIATION_SIGMAS = 4.0
#: Standard deviations of the smoothing that leaves columns, and of that over several columns.
COLUMN_SIGMA_PX, NEIGHBOURHOOD_SIGMA_PX = 1.2, 7.0


# The values of a fit are the lengths of all columns; x, y and height of the counted ones, which
# come first; and the imaging, in standard deviations from what is expected.
class WaveMisfit:
    """The misfit of an image model, and the steps that reduce it."""

    def __init__(
        self,
        model: ImageModel,
        observed: np.ndarray,
        noise: float,
        sites: np.ndarray,
        heavy: np.ndarray,
        counted: int,
        settings: WaveFitSettings,
    ) -> None:
        self.model, self.observed, self.noise, self.settings = model, observed, noise, settings
        self.counted, self.all = counted, len(sites)
        self.heavy, self.doubt = heavy, settings.doubt
        self.excess, self.unexplained, self.temperature = 1.0, 0.0, 1.0
        self.trust = np.ones(len(observed))  # weight of each pixel
        lens = model.optics
        self.expected = Imaging(
            lens.defocus,
            lens.focal_spread,
            lens.cs,
            tilt_x=0,
            tilt_y=0,
            absorption=settings.absorption,
            contrast=settings.contrast,
            blur=1 / 24,
            vacuum=1,
        )

        # Other columns move with the counted ones next to them.
        distance, nearest = cKDTree(sites[:counted]).query(sites, k=3)
        close = distance <= 1.3 * distance[:, :1]
        shares = (close / close.sum(axis=1, keepdims=True))[close]
        follow = sparse.csr_array(
            (shares, (np.nonzero(close)[0], nearest[close])), (self.all, counted)
        )
        self.to_columns = sparse.block_diag([sparse.eye_array(self.all), *[follow] * 3], "csc")

        # Within the particle light columns are as long as the heavy ones; at its edge, and where no
        # column was found, little is known.
        around = cKDTree(sites[heavy]).query(sites, k=3)[1] < counted
        self.filled = np.where(heavy, np.arange(self.all) < counted, around.mean(axis=1))
        sigma = np.where(self.filled == 1, settings.light, settings.unseen)
        alike = sparse.diags_array(self.filled) @ follow @ sparse.eye_array(counted, self.all)
        others = sparse.diags_array(1 / sigma) @ (sparse.eye_array(self.all) - alike)
        links = sparse.lil_array((counted, counted))
        for number, near in enumerate(neighbours_of(sites[:counted], 1.3)):
            links[number, near], links[number, number] = -1, len(near)
        self.smooth, *offsets = (
            links / step**2 + sparse.eye_array(counted) / alone**2
            for step, alone in zip(settings.step, settings.alone, strict=True)
        )
        first = sparse.eye_array(counted, self.all)
        lengths = others.T @ others + first.T @ self.smooth @ first
        self.prior = sparse.block_diag([lengths, *offsets, np.eye(len(self.expected))], "csr")
        self.penalty = np.zeros(self.prior.shape[0])

    def with_unknown_blur(self) -> WaveMisfit:
        """Return this fit for an image that is softer than the optics say, by an unknown amount."""
        soft = copy(self)
        variance, contrast = self.settings.soft_doubt
        blur, tilt = self._half_variance(variance), self.settings.soft_tilt
        soft.doubt = self.doubt._replace(blur=blur, contrast=contrast, tilt_x=tilt, tilt_y=tilt)
        soft.expected = self.expected._replace(contrast=self.settings.soft_contrast)
        return soft

    def allows(self, imaging: Imaging) -> bool:
        """Return whether a blur and a tilt are no greater than this fit expects."""
        sigmas = Imaging(*np.subtract(imaging, self.expected) / self.doubt)
        return max(sigmas.blur, abs(sigmas.tilt_x), abs(sigmas.tilt_y)) < MAX_DEVIATION_SIGMAS

    def _half_variance(self, square_angstrom: float) -> float:
        return square_angstrom / self.model.pixel**2 / 2

    def distinct(self, solutions: list[np.ndarray]) -> list[np.ndarray]:
        """Return those of some solutions, best first, that differ and still have a chance."""
        kept = solutions[:1]
        limit = self.cost(kept[0]) + 8 * self.temperature + 10
        for values in solutions[1:]:
            gaps = [np.abs(values - other)[: self.counted].mean() for other in kept]
            if min(gaps) > 0.4 and self.cost(values) < limit:  # atoms per column
                kept.append(values)
        return kept[: self.settings.rivals]

    def slab(self, atoms: int, focus: float, blur: float = 0.0) -> np.ndarray:
        """Values of a particle of even thickness; `blur` is a standard deviation in Angstrom."""
        values = np.zeros(self.prior.shape[0])
        values[: self.all] = atoms * self.filled
        to_middle = atoms * self.model.spacing / 2
        values[-len(self.expected)] = (focus + to_middle) / self.doubt.defocus
        by_blur = Imaging._fields.index("blur") - len(self.expected)
        values[by_blur] = self._half_variance(blur**2) / self.doubt.blur
        return values

    def unpacked(self, values: np.ndarray) -> tuple[np.ndarray, Imaging]:
        """Values as the model takes them."""
        own, shared = np.split(values, [-len(self.expected)])
        imaging = Imaging(*(self.expected + shared * self.doubt).tolist())
        return (self.to_columns @ own).reshape(4, -1), imaging

    def image(self, values: np.ndarray) -> np.ndarray:
        return np.maximum(self.model.image(*self.unpacked(values)), 0.05, dtype=float)

    def cost(self, values: np.ndarray) -> float:
        """Negative logarithm of the probability of the values, for counted electrons."""
        image = self.image(values)
        image *= (self.trust @ self.observed) / (self.trust @ image)
        misfit = self.trust @ (image - self.observed * np.log(image))
        misfit /= self.excess * self.noise**2
        return float(misfit + values @ self.prior @ values / 2 + self.penalty @ values)

    def distrust_surroundings(self, values: np.ndarray) -> None:
        """Give little weight to pixels beside the crystal that show something else."""
        shape = self.model.shape
        residual = (self.observed - self.image(values)).reshape(shape)
        power = ndi.gaussian_filter(residual, COLUMN_SIGMA_PX) ** 2
        pixels = (np.indices(shape)[::-1].reshape(2, -1).T + 0.5) * self.model.pixel
        distance = cKDTree(self.model.sites[: self.counted]).query(pixels)[0].reshape(shape)
        is_beside = distance > SURROUNDINGS_ANGSTROM
        allowed = FOREIGN_MISFIT_RATIO * power[~is_beside].mean()
        local = ndi.gaussian_filter(power * is_beside, NEIGHBOURHOOD_SIGMA_PX)
        local /= ndi.gaussian_filter(1.0 * is_beside, NEIGHBOURHOOD_SIGMA_PX) + 1e-3
        trust = (allowed / np.maximum(local, allowed)) ** 3
        self.trust = np.where(is_beside, trust, 1.0).ravel()

    def weigh(self, values: np.ndarray) -> None:
        """Count as noise what is left at the size of a column: a support, errors of the model."""
        image, point = self.image(values), np.zeros(self.model.shape)
        point[0, 0] = 1
        left, whole, white = (
            _power_of_columns(each.reshape(point.shape))
            for each in (
                (self.observed - image) * np.sqrt(self.trust / image),
                (self.observed - self.observed.mean()) * np.sqrt(self.trust),
                point,
            )
        )
        n_pixels = self.trust.sum()
        white *= n_pixels * self.noise**2
        self.excess = max(left / white, 1.0)
        # Independent patches of a column's size, times the misfit of each that is not noise
        beyond_noise = n_pixels / (4 * np.pi * COLUMN_SIGMA_PX**2) * (1 - 1 / self.excess) / 2
        self.temperature = self.settings.caution + self.settings.model_error * beyond_noise
        self.unexplained = float(np.sqrt(max(left - white, 0) / max(whole - white, white)))

    def allow_for_overfitting(self, values: np.ndarray) -> None:
        """Penalise the freedom to fit noise, which grows with contrast and makes counts too low."""
        # The penalty is the slope of Occam's factor, half the log-determinant of the columns'
        # normal matrix, estimated from one random draw of their errors.
        own = len(values) - len(self.expected)
        root, _ = _factorise(self._equations(values)[0][:own, :own])
        error = np.zeros(len(values))
        error[:own] = linalg.solve_triangular(root, np.random.default_rng(0).choice([-1, 1], own))

        def freedom(values: np.ndarray) -> float:
            image = self.image(values)
            change = 20 * (self.image(values + error / 20) - image)
            return float(self.trust @ (change**2 / image) / (2 * self.excess * self.noise**2))

        # along each value of the imaging, and towards a thicker particle
        directions = np.eye(len(self.expected) + 1, len(values), own)
        directions[-1, : self.all] = self.filled
        now = freedom(values)
        slopes = [
            20 * (freedom(values + direction / 20) - now) / (direction @ direction)
            for direction in directions
        ]
        self.penalty = self.settings.occam * np.array(slopes) @ directions

    def fit_imaging(self, values: np.ndarray) -> np.ndarray:
        """Return the same columns with the imaging that suits them best."""
        own, start = np.split(values, [-len(self.expected)])
        # On the zone axis the image is stationary in the tilt, and the search would stay there.
        start = start + 0.3 * np.isin(Imaging._fields, ("tilt_x", "tilt_y"))
        weight = np.sqrt(self.trust / self.excess) / self.noise

        def residuals(imaging: np.ndarray) -> np.ndarray:
            return np.r_[weight * (self.image(np.r_[own, imaging]) - self.observed), imaging]

        def slopes(imaging: np.ndarray) -> np.ndarray:
            return optimize.approx_fprime(imaging, residuals, 0.02)

        fitted = optimize.least_squares(residuals, start, slopes, max_nfev=7, ftol=1e-4)
        return np.r_[own, fitted.x]

    def step(self, values: np.ndarray) -> np.ndarray:
        """Better values, by a Gauss-Newton step that is shortened until it helps."""
        normal, gradient = self._equations(values)
        change, cost = linalg.cho_solve(_factorise(normal), gradient), self.cost(values)
        change[: self.all] = np.clip(change[: self.all], -3, 3)
        for share in (1, 0.5, 0.2):
            tried = values + share * change
            tried[: self.all] = np.clip(tried[: self.all], -1, self.settings.most)
            if self.cost(tried) < cost:
                return tried
        return values

    def of_counts(self, values: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Inverse covariance of the counts whatever all else is: by the image, and assumed."""
        normal, n = self._equations(values)[0], self.counted
        coupling = normal[n:, :n].toarray()
        others = linalg.cho_solve(_factorise(normal[n:, n:]), coupling)
        assumed = self.smooth.toarray()
        return normal[:n, :n].toarray() - coupling.T @ others - assumed, assumed

    def slopes_by_length(self, values: np.ndarray) -> sparse.csc_array:
        """Return how the image changes with an atom in each counted column, (pixels, counted)."""
        steps = Imaging(*(np.array(self.doubt) / 100).tolist())
        return self.model.derivatives(*self.unpacked(values), steps)[0][:, : self.counted]

    def _equations(self, values: np.ndarray) -> tuple[sparse.csc_array, np.ndarray]:
        """The normal equations of a step."""
        doubt, image = np.array(self.doubt), self.image(values)
        own, shared = self.model.derivatives(
            *self.unpacked(values), Imaging(*(doubt / 100).tolist())
        )
        weight = np.sqrt(self.trust / (self.excess * image)) / self.noise
        own = sparse.diags_array(weight) @ (own @ self.to_columns)
        shared, rest = weight[:, None] * shared * doubt, weight * (self.observed - image)
        mixed = own.T @ shared
        normal = sparse.block_array(
            [[own.T @ own, mixed], [mixed.T, shared.T @ shared]], format="csc"
        )
        gradient = np.r_[own.T @ rest, rest @ shared] - self.prior @ values - self.penalty
        return normal + self.prior, gradient


def _factorise(normal: sparse.csc_array) -> tuple[np.ndarray, bool]:
    """Return what ``cho_factor`` does, in the memory of a single dense matrix."""
    return linalg.cho_factor(normal.toarray(order="F"), overwrite_a=True)


def _power_of_columns(image: np.ndarray) -> float:
    """Return the sum of the squares of what is as large as a column, or larger."""
    return float(np.sum(ndi.gaussian_filter(image, COLUMN_SIGMA_PX, mode="wrap") ** 2))
