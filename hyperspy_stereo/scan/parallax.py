"""Direction of the parallax in a scan: the one along which its views can be refocused.

Across the Kikuchi band the excitation error changes, and with it where the contrast of a line lies;
along it nothing but parallax moves. So only views of one row are compared with each other. A trial
motion is judged in many small windows by how well the shifted views agree; each window may have a
depth of its own, but all share the direction. Motions are in scan px per disc radius of incidence.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property, partial

import numpy as np
from scipy import fft, ndimage
from scipy.interpolate import CubicSpline
from scipy.special import logsumexp

from hyperspy_stereo.runtime.threads import in_threads, thread_count

PART_PX = 144  # side of the part of a large scan that is used
BLUR_PX, BACKGROUND_PX = 0.9, 4.0  # views are band-passed between these
KEPT_FREQUENCIES = 2 / 3  # of the Nyquist frequency; the blur leaves nothing beyond
WINDOW_SIGMA_PX, WINDOW_SPACING_PX, BLOCK_PX = 3.0, 6.0, 18.0
MOTION_STEP, MOTION_STEPS = 0.7, 7  # of the trials on either side of the common motion
DEPTH_STD = 2.0  # of the windows about the common motion, before the data are seen
# In log likelihood: what one window can say at most, as contrast is no rigid picture; and how far
# the common motion must stand out, in standard deviations, for there to be any parallax.
MAX_EVIDENCE, MIN_SIGNIFICANCE = 25.0, 6.0
# What moves views besides parallax, in px at the rim, such as 7 nm of astigmatism at 60 mrad and
# steps of 3 nm; and the least error of any direction.
OTHER_MOTION_PX, MIN_SIGMA_DEG = 0.14, 0.5
# Where all lines are this parallel (0 to 1), contrast that slides along them passes for parallax.
PARALLEL, ALONG_LINES_DEG = 0.9, 20.0
MAX_STRIPE_POWER = 3.0  # times the median of all directions
ANGLES = np.arange(0.0, 180.0, 0.5)  # degrees


@dataclass(frozen=True)
class ParallaxDirection:
    """Direction in which the parallax along the Kikuchi line runs."""

    azimuth: float  # degrees in the scan, in [0, 180)
    sigma: float  # its standard error
    depth: float  # median motion of the windows against `azimuth`: positive is beyond the focus
    depth_sigma: float
    residual: float  # motion at right angles that `sigma` stands for
    n_windows: int


def parallax_direction(
    views: np.ndarray, grid: np.ndarray, along: np.ndarray, max_motion: float = 24.0
) -> ParallaxDirection:
    """Find the one direction along which every part of the image moves, each by its own depth.

    Parameters
    ----------
    views : (V, Ny, Nx) ndarray
        Counts.
    grid : (V, 2) ndarray
        Row and column of each view, as from `light_field_masks`.
    along : (V,) ndarray
        Incidence of each view along the band, disc radii.
    max_motion : float
        Largest motion of the specimen as a whole.

    Raises
    ------
    ValueError
        If nothing moves, or only along parallel lines.
    """
    spectra = _Spectra.of(part_with_most_contrast(views), grid, along)
    common, significance = spectra.common_motion(max_motion)
    if significance < MIN_SIGNIFICANCE:
        raise ValueError(
            "The views along the Kikuchi line have nothing in common but noise. Give the scan "
            "rotation, or use a scan with more lines or more counts."
        )
    steps = MOTION_STEP * np.arange(-MOTION_STEPS, MOTION_STEPS + 1)
    trials = [common + np.array([x, y]) for y in steps for x in steps]
    evidence = np.stack(in_threads(spectra.local_agreement, trials), axis=-1)
    blocks = _block_numbers(evidence.shape[:2])
    evidence = evidence.reshape(len(blocks), -1)
    evidence -= evidence.max(axis=1, keepdims=True)
    evidence /= 1 - np.median(evidence, axis=1, keepdims=True) / MAX_EVIDENCE

    directions = np.column_stack([np.cos(np.deg2rad(ANGLES)), np.sin(np.deg2rad(ANGLES))])
    offsets = np.linspace(-2 * DEPTH_STD, 2 * DEPTH_STD, 33)
    depths = (directions @ common)[:, None] + offsets
    on_rays = _interpolated(evidence, depths[..., None] * directions[:, None] - common)
    on_rays -= 0.5 * (offsets / DEPTH_STD) ** 2
    likelihood = logsumexp(on_rays, axis=2)
    best = int(likelihood.sum(axis=0).argmax())
    spectra.refuse_motion_along_lines(ANGLES[best])

    posterior = np.exp(on_rays[:, best] - likelihood[:, best, None])
    window_depths = posterior @ depths[best]
    weights = -np.median(evidence, axis=1) + 1e-9
    order = np.argsort(window_depths)
    median = window_depths[order[np.searchsorted(np.cumsum(weights[order]), weights.sum() / 2)]]
    depth_std = np.sqrt(np.average((window_depths - median) ** 2, weights=weights))
    lever = np.hypot(median, depth_std)
    sigma = np.linalg.norm(
        [
            _bootstrap_sigma(likelihood, blocks, best),
            np.rad2deg(np.arctan2(OTHER_MOTION_PX, lever)),
            MIN_SIGMA_DEG,
        ]
    )
    block_weights = np.bincount(blocks, weights)
    n_independent = block_weights.sum() ** 2 / (block_weights**2).sum()
    return ParallaxDirection(
        float(ANGLES[best]),
        float(sigma),
        float(median),
        float(max(1.25 * depth_std / np.sqrt(n_independent), OTHER_MOTION_PX)),
        float(lever * np.deg2rad(sigma)),
        len(blocks),
    )


def contrast_of_views(views: np.ndarray) -> np.ndarray:
    """Return views (V, Ny, Nx) relative to their background, minus 1, and faded at the edges."""
    views = np.asarray(views, np.float32)
    blur = partial(ndimage.gaussian_filter, sigma=(0, BACKGROUND_PX, BACKGROUND_PX), truncate=3)
    background = np.concatenate(in_threads(blur, np.array_split(views, thread_count())))
    floor = 0.05 * np.abs(views.mean(axis=(1, 2), keepdims=True)) + 1e-12
    contrast = (views - background) / np.maximum(background, floor)
    # The beam current changes from one line of the scan to the next, in all views alike.
    contrast -= contrast.mean(axis=2, keepdims=True)
    for axis in (1, 2):  # fade out, or the edges of the scan would be a feature at rest
        ramp = np.minimum(np.arange(views.shape[axis]) + 0.5, 4) / 4
        contrast *= np.expand_dims(ramp * ramp[::-1], 2 - axis).astype(np.float32)
    return contrast


def stripe_weights(power: np.ndarray, kx: np.ndarray, ky: np.ndarray) -> np.ndarray:
    """Return factors for a spectrum that damp where its `power` stands out from all directions.

    Straight stripes, such as the curtains of ion milling, have all their power along one direction
    of the spectrum, and show only the motion across them.
    """
    step = np.abs(np.diff(np.unique(kx))).min()
    ring = np.rint(np.hypot(kx, ky) / (2 * step)).astype(int)
    rings = np.arange(ring.max() + 1)
    usual = np.nan_to_num(ndimage.median(power, ring, rings))[ring]
    return np.minimum(MAX_STRIPE_POWER * usual / np.maximum(power, 1e-30), 1).astype(np.float32)


def part_with_most_contrast(views: np.ndarray, side: int | None = None) -> np.ndarray:
    """Return views (V, Ny, Nx) whole, or of large ones the square that shows most."""
    side = side or PART_PX
    if max(views.shape[1:]) <= side:
        return views
    groups = np.array_split(views, min(len(views), 16))
    images = np.stack([group.sum(axis=0, dtype=np.float32) for group in groups])
    fine = ndimage.uniform_filter(images, (1, 3, 3))
    coarse = ndimage.uniform_filter(images, (1, 11, 11))
    contrast = np.abs(fine - coarse).sum(axis=0)
    height, width = (min(n, side) for n in contrast.shape)
    sums = np.pad(contrast.cumsum(axis=0, dtype=float).cumsum(axis=1), ((1, 0), (1, 0)))
    sums = sums[height:] - sums[:-height]
    sums = sums[:, width:] - sums[:, :-width]
    top, left = np.unravel_index(sums.argmax(), sums.shape)
    return views[:, top : top + height, left : left + width]


@dataclass(frozen=True, eq=False)
class _Spectra:
    """Half spectra of band-passed views in R rows and C columns, without high frequencies."""

    views: np.ndarray  # (R, C, ky, kx), scaled so that a row's sum squared is a log likelihood
    energy: np.ndarray  # (C, ky, kx): what the views of each column add to that by themselves
    along: np.ndarray  # (C,) incidence
    ky: np.ndarray  # rad per scan px
    kx: np.ndarray
    shape: tuple[int, int]  # of the images of these spectra
    sample_px: float  # their pixel in scan px
    anisotropy: complex  # of the contrast: 1 if it varies along x only, -1 if along y only

    @classmethod
    def of(cls, views: np.ndarray, grid: np.ndarray, along: np.ndarray) -> _Spectra:
        contrast = contrast_of_views(views)
        rough = np.abs(np.diff(np.diff(contrast[:, 4:-4, 4:-4], 2, axis=1), 2, axis=2))
        inverse_variance = 1 / ((1.2533 / 6 * rough.mean(axis=(1, 2))) ** 2 + 0.005**2)

        side = 6 * int(np.ceil((max(views.shape[1:]) + 6) / 6))
        kept = round(side * KEPT_FREQUENCIES)
        rows = np.r_[: kept // 2, -kept // 2 : 0]
        ky, kx = 2 * np.pi * fft.fftfreq(side)[rows], 2 * np.pi * np.arange(kept // 2 + 1) / side
        blur = np.exp(-0.5 * BLUR_PX**2 * (ky[:, None] ** 2 + kx**2)) * KEPT_FREQUENCIES**2
        n_rows, n_columns = grid.max(axis=0) + 1
        spectra = np.zeros((n_rows, n_columns, kept, len(kx)), np.complex64)
        spectra[tuple(grid.T)] = fft.rfft2(contrast, s=(side, side))[:, rows, : len(kx)] * blur
        weight = np.zeros((n_rows, n_columns), np.float32)
        weight[tuple(grid.T)] = inverse_variance

        shared = np.einsum("rc,rcyx->yx", weight[:, 1:], spectra[:, 1:] * spectra[:, :-1].conj())
        k = kx + 1j * ky[:, None]
        anisotropy = (shared.real * k**2).sum() / max((shared.real * np.abs(k) ** 2).sum(), 1e-30)
        power = np.einsum("rc,rcyx->yx", weight, np.abs(spectra) ** 2)
        spectra *= stripe_weights(power, kx, ky[:, None])

        # Rows count by how far their signal exceeds their noise.
        images = fft.irfft2(spectra, s=(kept, kept))
        row_weight = np.maximum(weight.sum(axis=1), 1e-12)
        noise = 1 / (4 * np.pi * BLUR_PX**2 * row_weight)
        means = np.einsum("rc,rcyx->ryx", weight / row_weight[:, None], images)
        signal = np.maximum(means.var(axis=(1, 2)) - 0.6 * noise, 0)
        gain = signal / (signal + noise) / (2 * KEPT_FREQUENCIES**2)
        spectra *= (weight * np.sqrt(gain / row_weight)[:, None])[..., None, None]
        energy = fft.rfft2(np.einsum("rc,rcyx->cyx", weight * gain[:, None], images**2))
        column_weight = np.bincount(grid[:, 1], inverse_variance) + 1e-12
        column_along = np.bincount(grid[:, 1], inverse_variance * along) / column_weight
        sample_px = 1 / KEPT_FREQUENCIES
        return cls(spectra, energy, column_along, ky, kx, (kept, kept), sample_px, anisotropy)

    def common_motion(self, max_motion: float) -> tuple[np.ndarray, float]:
        """Return the motion (x, y) at which views agree best, and its standard deviations."""
        finer, side = 4, self.shape[0]
        limit = min(max_motion, side * self.sample_px / 4)
        motion = np.arange(-limit, limit + 0.1, 0.25)
        y, x = np.meshgrid(motion, motion, indexing="ij")
        agreement, variance = np.zeros(x.shape), 0.0
        n_columns = len(self.along)
        for lag in range(1, n_columns):
            products = self.views[:, :-lag] * self.views[:, lag:].conj()
            variance += (np.abs(products) ** 2).sum()
            padded = np.zeros((finer * side, len(self.kx)), np.complex64)
            padded[np.r_[: side // 2, -side // 2 : 0]] = products.sum(axis=(0, 1))
            correlation = fft.irfft2(padded, s=(finer * side,) * 2, norm="forward")
            step = np.median(self.along[lag:] - self.along[:-lag]) * finer / self.sample_px
            agreement += ndimage.map_coordinates(
                correlation, [y * step, x * step], order=1, mode="grid-wrap"
            )
        best = agreement.argmax()
        significance = agreement.flat[best] / np.sqrt(2 * variance + 1e-30)
        return np.array([x.flat[best], y.flat[best]]), float(significance)

    def local_agreement(self, motion: np.ndarray) -> np.ndarray:
        """Return the log likelihood of a motion in each window, up to a constant."""
        down = np.exp(-1j * np.outer(self.along * motion[1], self.ky)).astype(np.complex64)
        right = np.exp(-1j * np.outer(self.along * motion[0], self.kx)).astype(np.complex64)
        ramps = down[:, :, None] * right[:, None]
        sums = fft.irfft2((self.views * ramps).sum(axis=1), s=self.shape)
        energy = fft.irfft2((self.energy * ramps).sum(axis=0), s=self.shape)
        return self.windows @ ((sums**2).sum(axis=0) - energy) @ self.windows.T

    @cached_property
    def windows(self) -> np.ndarray:
        """The weights (n, side) of the windows along either axis of the images."""
        sigma, spacing = WINDOW_SIGMA_PX / self.sample_px, round(WINDOW_SPACING_PX / self.sample_px)
        weights = ndimage.gaussian_filter1d(np.eye(self.shape[0]), sigma, mode="wrap")
        return (spacing * weights[spacing::spacing][:-1]).astype(np.float32)

    def refuse_motion_along_lines(self, azimuth: float) -> None:
        """Raise a ValueError if all contrast is that of parallel lines of this direction."""
        from_lines = (np.rad2deg(np.angle(self.anisotropy)) / 2 - azimuth) % 180 - 90
        if abs(self.anisotropy) > PARALLEL and abs(from_lines) < ALONG_LINES_DEG:
            raise ValueError(
                "All lines run in one direction, and their contrast slides along them as the beam "
                "tilts: that cannot be told from parallax. Give the scan rotation."
            )


def _block_numbers(shape: tuple[int, ...]) -> np.ndarray:
    """Number the blocks of neighbouring windows, which see the same lines and err together."""
    row, column = np.indices(shape).reshape(2, -1) // round(BLOCK_PX / WINDOW_SPACING_PX)
    return row * (column.max() + 1) + column


def _interpolated(evidence: np.ndarray, motions: np.ndarray) -> np.ndarray:
    """Interpolate the trials of all windows (n, trials) at `motions` (..., 2) by cubic splines."""
    side = 2 * MOTION_STEPS + 1
    positions = np.clip(motions.reshape(-1, 2) / MOTION_STEP + MOTION_STEPS, 0, side - 1)
    basis = CubicSpline(np.arange(side), np.eye(side))
    weights = basis(positions[:, 1])[:, :, None] * basis(positions[:, 0])[:, None]
    values = evidence.astype(np.float32) @ weights.reshape(len(weights), -1).T.astype(np.float32)
    return values.reshape(len(evidence), *motions.shape[:-1])


def _bootstrap_sigma(likelihood: np.ndarray, blocks: np.ndarray, best: int) -> float:
    """Return the rms change of the best angle in degrees when blocks are drawn at random."""
    by_block = np.zeros((blocks.max() + 1, len(ANGLES)))
    np.add.at(by_block, blocks, likelihood)
    counts = np.random.default_rng(0).poisson(1.0, (200, len(by_block)))
    changes = (ANGLES[(counts @ by_block).argmax(axis=1)] - ANGLES[best] + 90) % 180 - 90
    return float(np.sqrt(np.mean(changes**2)))
