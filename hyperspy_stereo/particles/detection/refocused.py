"""Round particles found in space at once, in the refocused volume of views of one exposure."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import product
from typing import NamedTuple

import numpy as np
from scipy import ndimage as ndi
from scipy.spatial import cKDTree

from hyperspy_stereo.particles import kernels
from hyperspy_stereo.particles.detection import ground
from hyperspy_stereo.particles.detection.focal_stack import NEARBY_RADII, Views, find_spots
from hyperspy_stereo.particles.detection.scale import check_polarity
from hyperspy_stereo.particles.detection.search import split_spots, suspects
from hyperspy_stereo.particles.detection.texture import typical_height
from hyperspy_stereo.particles.fit import (
    Cameras,
    Prior,
    covariances,
    fit_particles,
    own_sigma,
    sigma_of,
)
from hyperspy_stereo.particles.profile import (
    SETTINGS,
    Detections,
    ParticleShape,
    profile_table,
    template,
)
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning

MIN_VIEWS = 3  # two views cannot tell a particle from the crossing of two others
MIN_RADIUS_PX = 1.1
BINNED_RADIUS_PX = 1.6  # larger particles are binned to between one and two times this
RADIUS_STEP = np.sqrt(2)  # ratio of successive radii that are tried
RADIUS_SPREAD = 0.2  # relative 1-sigma of the radius before a particle is fitted
PIXEL_BLUR_PX = 0.45
PROFILE_MISFIT = 0.04  # of the height: at a high dose it takes the place of noise
ANGLE_ERROR = 0.01  # relative 1-sigma of the directions: a tenth of a pixel on a small disc
MAX_PASSES = 6
MIN_VIEW_HEIGHT = 0.4  # of the common height, for a view to show a particle
MIN_VIEW_FRACTION = 0.6  # of the views, which must show it unless the noise hides it
MAX_RIVAL_EVIDENCE = 0.5  # of another polarity or size over that of the chosen one
MAX_SEGMENTS = 16  # more views come from a scan, whose calibration checks their directions
CHECKED_SIDE_PX = 256
MAX_FOCUS_GAIN = 1.3  # evidence with other directions over that with the given ones
PROBE_DISTANCE_RADII = (2.5, 8.0)
N_PROBES = 48
UNKNOWN_DEPTH_PX = 1e3  # 1-sigma of a prior that leaves the depth free


class SpatialDetections(NamedTuple):
    """Particles in space; lengths are px of the views, heights those of the average view."""

    points: np.ndarray  # (N, 3)
    sigma: np.ndarray  # (N, 3)
    radius: np.ndarray
    sigma_radius: np.ndarray
    height: np.ndarray
    significance: np.ndarray
    views_seen: np.ndarray
    ambiguous: np.ndarray

    @classmethod
    def none(cls) -> SpatialDetections:
        """Return no particle."""
        return cls(np.zeros((0, 3)), np.zeros((0, 3)), *np.zeros((6, 0)))

    def take(self, wanted: np.ndarray) -> SpatialDetections:
        """Return a subset of the particles."""
        return SpatialDetections(*(np.atleast_1d(values)[wanted] for values in self))


@dataclass(frozen=True, eq=False)
class RefocusedSearch:
    """What `detect_refocused` found, and with which choices."""

    particles: SpatialDetections
    shape: ParticleShape | None  # None without particles
    threshold: float  # least significance
    gains: np.ndarray  # (V,) height of a particle in each view over that in the average view
    noise: np.ndarray  # (V,) 1-sigma of a pixel of each view

    def in_views(self, slopes: np.ndarray) -> list[Detections]:
        """Return the particles as views of `slopes` (V, 2) show them, with their common errors."""
        found = self.particles
        return [
            Detections(
                found.points[:, :2] - found.points[:, 2:] * slope,
                found.sigma[:, :2],
                found.radius,
                gain * found.height,
                found.significance,
                self.threshold,
                noise,
                self.shape if gain else None,
            )
            for slope, gain, noise in zip(slopes, self.gains, self.noise, strict=True)
        ]


def detect_refocused(
    images: np.ndarray,
    slopes: np.ndarray,
    valid_mask: np.ndarray | None = None,
    diameter: float | None = None,
    polarity: str = "auto",
    false_alarms: float = 0.01,
) -> RefocusedSearch:
    """Find round particles in the refocused volume of views, and fit them to all views.

    The strongest round spots of the volume are fitted and subtracted, with their blur at all other
    depths, and the residual is refocused again until nothing stands out of its texture.

    Parameters
    ----------
    images : (V, H, W) ndarray
        Three or more views of one exposure.
    slopes : (V, 2) ndarray
        Tangent of the incidence of each view.
    valid_mask : (H, W) bool ndarray, optional
        Pixels that contain data; all by default.
    diameter : float, optional
        Approximate diameter, px. By default the one with the most significant spots.
    polarity : {"auto", "bright", "dark"}
        Contrast of the particles against their background.
    false_alarms : float
        Fraction of the particles that may be noise.
    """
    check_polarity(polarity)
    ground.check_false_alarms(false_alarms)
    max_slope = float(np.hypot(*slopes.T).max())
    if len(images) < MIN_VIEWS or not np.ptp(slopes, axis=0).any():
        raise ValueError(
            f"Refocusing needs at least {MIN_VIEWS} views from different directions; got "
            f'{len(np.unique(slopes, axis=0))}. Call detect_particles(method="matched").'
        )
    if valid_mask is None:
        valid_mask = np.ones(images.shape[1:], bool)
    is_live = np.ptp(images[:, valid_mask], axis=1) > 0  # a dead segment would outweigh all others
    gains, noise = np.zeros((2, len(images)))
    nothing = RefocusedSearch(SpatialDetections.none(), None, np.inf, gains, noise)
    if is_live.sum() < MIN_VIEWS:
        return nothing
    levels = _view_levels(images[is_live], valid_mask)
    relative = (images[is_live] / levels[:, None, None]).astype(np.float32)
    views = Views(relative, slopes[is_live] / max_slope, valid_mask)

    signs = {"auto": (-1, 1), "bright": (1,), "dark": (-1,)}[polarity]
    if diameter is not None and len(signs) == 1:
        radius, sign = diameter / 2, signs[0]
    elif (choice := _size_and_sign(views, diameter, signs, false_alarms)) is not None:
        radius, sign = choice
    else:
        return nothing
    factor = _binning(radius)
    views = replace(views, images=sign * views.images).binned(factor)
    if len(levels) <= MAX_SEGMENTS:
        _check_directions(views, radius / factor)
    fit = _Fit(views, radius / factor, false_alarms)
    fit.run()

    found = fit.result()
    scale = factor * np.array([1, 1, 1 / max_slope])
    particles = found._replace(
        points=found.points * scale + np.array([1, 1, 0]) * (factor - 1) / 2,
        sigma=found.sigma * scale,
        radius=found.radius * factor,
        sigma_radius=found.sigma_radius * factor,
        height=found.height * levels.mean(),
    )
    shape = replace(fit.shape, sign=sign).binned(1 / factor) if len(found.points) else None
    gains[is_live] = levels / levels.mean()
    noise[is_live] = factor * fit.noise * levels
    return RefocusedSearch(particles, shape, fit.threshold, gains, noise)


def _view_levels(images: np.ndarray, valid_mask: np.ndarray) -> np.ndarray:
    """Return the mean (V,) of each view if the views count electrons, else one common unit."""
    samples = images[:, valid_mask]
    means = samples.mean(axis=1, dtype=float)
    if (means > 0).all() and np.mean(samples < 0) < 0.1:
        return means
    return np.full(len(images), ground.unit_of(samples))


def _binning(radius: float) -> int:
    return max(1, int(radius / BINNED_RADIUS_PX))


def _threshold(views: Views, radius: float, n_false: float) -> float:
    """Return the significance that `n_false` maxima of noise exceed in the refocused volume."""
    kernel, _ = template(ParticleShape(radius, blur=PIXEL_BLUR_PX))
    n_voxels = max(views.valid_mask.sum(), 1) * len(views.depths(radius))
    return ground.threshold(kernel, n_voxels, n_false)


def _size_and_sign(
    views: Views, diameter: float | None, signs: tuple[int, ...], false_alarms: float
) -> tuple[float, int] | None:
    """Return the radius (px) and the sign whose spots are the most significant in total, if any."""
    if diameter is None:
        max_radius = np.sqrt(views.valid_mask.sum()) / (2 * SETTINGS.largest)
        n_radii = int(np.log(max(max_radius / MIN_RADIUS_PX, 1)) / np.log(RADIUS_STEP)) + 1
        radii = MIN_RADIUS_PX * RADIUS_STEP ** np.arange(n_radii)
    else:
        radii = np.array([diameter / 2])
    evidence = np.zeros((len(radii), len(signs)))
    for of_radius, radius in zip(evidence, radii, strict=True):
        factor = _binning(radius)
        coarse = views.binned(factor)
        detail = coarse.without_background(radius / factor)
        threshold = _threshold(coarse, radius / factor, false_alarms / evidence.size)
        spots = find_spots(coarse, detail, coarse.noise(detail), radius / factor, threshold)
        of_radius[:] = [np.sum(np.maximum(sign * spots[:, 3], 0) ** 2) for sign in signs]
    if not evidence.any():
        return None
    size, side = np.unravel_index(evidence.argmax(), evidence.shape)

    is_rival = evidence > MAX_RIVAL_EVIDENCE * evidence.max()
    chosen = f"{'bright' if signs[side] > 0 else 'dark'} ones of about {2 * radii[size]:.1f} px"
    if is_rival.any(axis=0).sum() > 1:
        report_doubt(
            f"The views show both bright and dark spots; {chosen} are taken for the particles. "
            'Choose by detect_particles(polarity="bright") or polarity="dark".',
            ImageQualityWarning,
        )
    elif (is_rival[:, side] & (np.abs(np.arange(len(radii)) - size) > 2)).any():
        report_doubt(
            f"The views show spots of very different sizes; {chosen} are taken for the particles. "
            "Choose by detect_particles(diameter=...).",
            ImageQualityWarning,
        )
    return float(radii[size]), signs[side]


class _Fit:
    """Bright particles found so far, as rows of x, y, depth, height, radius, and their residual."""

    def __init__(self, views: Views, radius: float, false_alarms: float) -> None:
        self.views = views
        self.false_alarms = false_alarms
        self.shape = ParticleShape(radius, RADIUS_SPREAD * radius, blur=PIXEL_BLUR_PX)
        self.params = np.zeros((0, 5))
        self.threshold = np.inf
        self.residual = views.without_background(radius)
        self.noise = views.noise(self.residual)

    @property
    def cameras(self) -> Cameras:
        n_views = len(self.noise)
        matrices = np.tile(np.eye(2, 3), (n_views, 1, 1))
        matrices[:, :, 2] = -self.views.directions
        return Cameras(matrices, np.zeros((n_views, 2)), np.ones(n_views), self.noise)

    @property
    def prior(self) -> Prior:
        return Prior(self.shape.radius, self.shape.spread, UNKNOWN_DEPTH_PX)

    def run(self) -> None:
        """Search and fit in turns until no particle is new."""
        for number in range(MAX_PASSES):
            n_before = len(self.params)
            n_candidates = self.add_spots()
            if n_candidates == 0:
                return
            self.refine()
            self.keep(self.is_consistent() & self.is_distinct())
            if number == 0 and len(self.params):
                self.learn_shape()
            self.split_pairs()
            if len(self.params) <= n_before:
                return

    def add_spots(self) -> int:
        """Add the significant spots of the refocused residual; return their number."""
        radius = self.shape.radius
        n_false = self.false_alarms * max(len(self.params), 1)
        self.threshold = _threshold(self.views, radius, n_false)
        spots = find_spots(self.views, self.residual, self.noise, radius, self.threshold)
        spots = spots[spots[:, 3] > 0]
        new = np.column_stack([spots[:, :3], np.ones(len(spots)), np.full(len(spots), radius)])
        information, gradient = self.normal_equations(new)
        new[:, 3] = gradient[:, 3] / np.maximum(information[:, 3, 3], 1e-30)
        is_high = new[:, 3] > 0
        if len(self.params):
            # Next to a known particle a faint spot is its misfit, or its diffraction fringe.
            distance, nearest = cKDTree(self.params[:, :2]).query(new[:, :2])
            is_faint = new[:, 3] < SETTINGS.hidden * self.params[nearest, 3]
            is_high &= ~(is_faint & (distance < NEARBY_RADII * radius))
        self.params = np.vstack([self.params, new[is_high]])
        return int(is_high.sum())

    def normal_equations(self, params: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        table = profile_table(self.shape)
        return kernels.normal_equations(self.residual, params, self.cameras, table)

    def refine(self, rounds: int = 2) -> None:
        """Fit the background of each view and all particles in turns."""
        table = profile_table(self.shape)
        for _ in range(rounds):
            images = self.views.images.copy()
            kernels.add_to(images, self.params, self.cameras, table, -1.0)
            without_particles = replace(self.views, images=images)
            self.residual = without_particles.without_background(self.shape.radius)
            self.noise = self.views.noise(self.residual)
            if len(self.params):
                self.noise = np.hypot(self.noise, PROFILE_MISFIT * typical_height(self.params))
            self.params = fit_particles(
                self.residual, self.params, self.cameras, self.shape, self.prior, table
            )
        self.residual *= self.views.valid_mask

    def keep(self, wanted: np.ndarray) -> None:
        if not wanted.all():
            self.params = self.params[wanted]
            self.refine()

    def learn_shape(self) -> None:
        """Take the radius from the particles, and their blur from their distance to the focus."""
        radius = float(np.median(self.params[:, 4]))
        radius = max(radius, 0.8 * MIN_RADIUS_PX)
        # V detectors that tile a disc of radius 1 are each about this wide (1-sigma).
        detector_sigma = np.sqrt(np.pi / len(self.noise) / 12)
        defocus_blur = detector_sigma * float(np.median(np.abs(self.params[:, 2])))
        blur = float(np.hypot(PIXEL_BLUR_PX, defocus_blur))
        self.shape = ParticleShape(radius, RADIUS_SPREAD * radius, blur=blur)
        self.params[:, 4] = self.params[:, 4].clip(0.5 * radius, 1.8 * radius)
        self.refine()

    def split_pairs(self) -> None:
        """Replace spots by two particles where these explain the views much better."""
        if len(self.params) == 0:
            return
        excess = max(float(np.median(self.excess_noise()[:, 3])), 1.0)
        cameras = self.cameras._replace(noise=excess * self.noise)
        model = cameras, self.shape, self.prior, profile_table(self.shape)
        n_before = len(self.params)
        self.params, _ = split_spots(
            self.residual, self.params, *model, self.threshold, suspects(self.params)
        )
        if len(self.params) > n_before:
            self.refine()

    def equations_by_view(self) -> tuple[np.ndarray, np.ndarray]:
        """Return the information (V, N, 5, 5) and the gradient (V, N, 5) of each view alone."""
        table, cameras = profile_table(self.shape), self.cameras
        equations = [
            kernels.normal_equations(residual[None], self.params, cameras.view(view), table)
            for view, residual in enumerate(self.residual)
        ]
        return np.stack([pair[0] for pair in equations]), np.stack([pair[1] for pair in equations])

    def view_heights(self) -> tuple[np.ndarray, np.ndarray]:
        """Return the height (V, N) in each view and its 1-sigma; NaN outside the view."""
        information, gradient = self.equations_by_view()
        is_visible = self.is_valid(self.cameras.seen(self.params[:, :3]))
        variance = np.where(is_visible, 1 / np.maximum(information[..., 3, 3], 1e-30), np.nan)
        return self.params[:, 3] + gradient[..., 3] * variance, np.sqrt(variance)

    def is_valid(self, positions: np.ndarray) -> np.ndarray:
        """Return whether positions (..., 2) are on pixels that contain data."""
        coordinates = np.moveaxis(positions[..., ::-1], -1, 0)
        return ndi.map_coordinates(
            self.views.valid_mask, coordinates, order=0, mode="grid-constant"
        )

    def is_consistent(self) -> np.ndarray:
        """Return which particles most views show, unlike crossing rays or diffraction contrast."""
        heights, sigma = self.view_heights()
        common = self.params[:, 3]
        is_missing = (heights < MIN_VIEW_HEIGHT * common) & (heights < common - sigma)
        n_visible = np.isfinite(heights).sum(axis=0)
        is_shown = n_visible - is_missing.sum(axis=0) >= MIN_VIEW_FRACTION * n_visible
        return is_shown & (n_visible >= max(MIN_VIEWS, len(heights) / 3))

    def is_distinct(self) -> np.ndarray:
        """Return which particles have neither faded in the fit nor merged with a higher one."""
        information, _ = self.normal_equations(self.params)
        significance = self.params[:, 3] * np.sqrt(information[:, 3, 3])
        is_distinct = significance > self.threshold
        # Among much higher particles, a spot must also stand out of the texture after its fit.
        is_faint = self.params[:, 3] < SETTINGS.hidden * typical_height(self.params)
        if is_faint.any():
            is_distinct &= ~is_faint | (significance > self.threshold * self.excess_noise()[:, 3])
        pairs = cKDTree(self.params[:, :3]).query_pairs(
            0.5 * self.shape.radius, output_type="ndarray"
        )
        fainter = self.params[pairs, 3].argmin(axis=1)
        is_distinct[pairs[np.arange(len(pairs)), fainter]] = False
        return is_distinct

    def excess_noise(self) -> np.ndarray:
        """Return the errors (N, 5) of the parameters over those that white noise would cause.

        Each particle is moved to empty positions around it, where the residual pulls on its
        parameters as it does at the particle: with texture, and with electrons that views share.
        """
        nearest, farthest = PROBE_DISTANCE_RADII
        distances = self.shape.radius * np.sqrt(np.linspace(nearest**2, farthest**2, N_PROBES))
        golden_angles = np.pi * (3 - np.sqrt(5)) * np.arange(N_PROBES)
        probes = np.repeat(self.params[:, None], N_PROBES, axis=1)
        probes[..., 0] += distances * np.cos(golden_angles)
        probes[..., 1] += distances * np.sin(golden_angles)
        is_valid = self.is_valid(probes[..., :2])
        information, gradient = self.normal_equations(probes[is_valid])
        squares = np.zeros(probes.shape)
        squares[is_valid] = gradient**2 / np.maximum(np.diagonal(information, 0, 1, 2), 1e-30)
        # One probe of white noise is added, for particles without room around them.
        return np.sqrt((squares.sum(axis=1) + 1) / (is_valid.sum(axis=1, keepdims=True) + 1))

    def result(self) -> SpatialDetections:
        """Return the particles with their errors, in the px and the unit of the fit."""
        if len(self.params) == 0:
            return SpatialDetections.none()
        table = profile_table(self.shape)
        white = sigma_of(covariances(self.params, self.cameras, self.residual, self.prior, table))
        information, gradient = self.equations_by_view()
        information = information.sum(axis=0)
        # Views also disagree by what grows with the particle: aberrations, and its own shot noise.
        precision = np.maximum(np.diagonal(information, 0, 1, 2), 1e-30)
        disagreement = np.sqrt((gradient**2).sum(axis=0) / precision)
        excess = np.maximum(self.excess_noise(), disagreement)
        sigma = white * excess
        from_middle = self.params[:, 2] - np.median(self.params[:, 2])
        sigma[:, 2] = np.hypot(sigma[:, 2], ANGLE_ERROR * from_middle)
        heights, _ = self.view_heights()
        height = self.params[:, 3]
        is_crowded = white[:, 2] > 2 * own_sigma(information, self.prior)[:, 2]
        return SpatialDetections(
            points=self.params[:, :3],
            sigma=sigma[:, :3],
            radius=self.params[:, 4],
            sigma_radius=sigma[:, 4],
            height=height,
            significance=height * np.sqrt(precision[:, 3]) / excess[:, 3],
            views_seen=(heights > MIN_VIEW_HEIGHT * height).sum(axis=0),
            ambiguous=is_crowded | suspects(self.params, 2.0),
        )


def _check_directions(views: Views, radius: float) -> None:
    """Warn if bright spots come into better focus with rotated or mirrored directions."""
    views = views.middle(CHECKED_SIDE_PX)
    detail = views.without_background(radius)
    noise = views.noise(detail)
    threshold = _threshold(views, radius, n_false=1.0)
    given = views.directions @ (1, 1j)
    evidence = []
    for directions, angle in product((given, given.conj()), np.radians([0, 45, 90, 135])):
        rotated = directions * np.exp(1j * angle)
        trial = replace(views, directions=np.column_stack([rotated.real, rotated.imag]))
        spots = find_spots(trial, detail, noise, radius, threshold)
        evidence.append(np.sum(np.maximum(spots[:, 3], 0) ** 2))
    if max(evidence) > MAX_FOCUS_GAIN * evidence[0] + 3 * threshold**2:
        report_doubt(
            "The particles do not fit the directions of the views: rotated or mirrored ones "
            "bring them into better focus. Particles are missed and depths are wrong: see "
            "azimuths=... of StereoPair.from_segments(), set_incidence(), or "
            "calibrate_rotation() of a scan.",
            CalibrationWarning,
            DoubtCode.VIEWS_UNFIT,
        )
