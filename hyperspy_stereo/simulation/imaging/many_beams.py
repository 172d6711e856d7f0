"""The patterns of a scan with many beams: overlapping discs, crossing bands, and backgrounds."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import fft, ndimage, sparse
from scipy.special import erfc

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.contrast.strain_volume import Rays, smooth_noise
from hyperspy_stereo.simulation.imaging.aberrations import Aberrations, ray_displacement
from hyperspy_stereo.simulation.imaging.incidences import IncidenceLattice, foil_signals
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.imaging.rendering import shade_spots
from hyperspy_stereo.simulation.reflections import excited_reflections
from hyperspy_stereo.simulation.sampling import COARSE, Sampling
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil

TRIANGLE_VARIANCE_PX = 1 / 6  # of the weights by which a direction is shared among pixels
# Thermal diffuse scattering: a Gaussian of this standard deviation in reciprocal space.
THERMAL_SIGMA = 13.0  # 1/nm
# Plasmons of a usual metal: mean free path at 200 kV, energy, and the largest momentum.
PLASMON_PATH_NM, PLASMON_KEV, PLASMON_CUTOFF = 110.0, 0.02, 3.0  # the last in 1/nm
GRAIN_SIGMAS_NM = 2.5, 12.0  # correlation lengths of a layer lie between these
MIN_SIGMA_PX = 0.8
LAYER_PER_FIELD = 1.5  # period of a layer that moves with its foil


@dataclass(frozen=True, eq=False)
class Camera:
    """Where the probe's disc lies on the detector; lengths in px."""

    shape: tuple[int, int]
    centre: np.ndarray
    radius: float
    edge_width: float
    to_scan: np.ndarray  # (2, 2), from directions on the detector to those in the scan
    cone: float  # semi-angle of the disc, rad

    @property
    def rad_per_px(self) -> float:
        """Angle of one pixel."""
        return self.cone / self.radius

    @property
    def rays(self) -> np.ndarray:
        """Direction (H W, 2) of each pixel in the scan, rad."""
        y, x = np.indices(self.shape).reshape(2, -1)
        return (np.column_stack([x, y]) - self.centre) * self.rad_per_px @ self.to_scan.T

    @property
    def aperture(self) -> np.ndarray:
        """Brightness (H W,) of each pixel in vacuum, 0 to 1."""
        beyond_rim = np.hypot(*self.rays.T) / self.rad_per_px - self.radius
        return 0.5 * erfc(beyond_rim / (np.sqrt(2) * self.edge_width))

    def pixel_weights(self, directions: np.ndarray) -> sparse.csc_array:
        """Return the weights (H W, n) with which each pixel averages even `directions` (n, 2)."""
        position = directions @ self.to_scan / self.rad_per_px + self.centre
        corners = np.floor(position)[:, None] + [[0, 0], [1, 0], [0, 1], [1, 1]]
        weights = (1 - np.abs(position[:, None] - corners)).prod(axis=2)
        on_detector = ((corners >= 0) & (corners < self.shape[::-1])).all(axis=2)
        pixels = (corners @ (1, self.shape[1])).astype(int)[on_detector]
        weights, n_pixels = weights[on_detector], self.shape[0] * self.shape[1]
        weights /= np.maximum(np.bincount(pixels, weights, n_pixels), 1e-12)[pixels]
        indices = pixels, np.nonzero(on_detector)[0]
        return sparse.csc_array((weights, indices), shape=(n_pixels, len(directions)))


def probe_rays(
    incidence: np.ndarray, foil: PreparedFoil, microscope: Microscope, aberrations: Aberrations
) -> Rays:
    """Return the rays of some incidences (n, 2) in rad, as focus and aberrations place them."""
    spherical = {"C30": 1e6 * microscope.spherical_aberration}
    errors = ray_displacement(incidence, aberrations) + ray_displacement(incidence, spherical)
    return Rays(incidence, errors - microscope.focus_in(foil.specimen.thickness) * incidence)


def many_beam_planes(
    foil: PreparedFoil,
    microscope: Microscope,
    camera: Camera,
    scan_shape: tuple[int, int],
    slice_thickness: float,
    supersampling: int,
    aberrations: Aberrations,
    show_progressbar: bool = False,
    sampling: Sampling = COARSE,
) -> np.ndarray:
    """Return the mean signal (H W, Ny, Nx) of each pixel of the detector; vacuum is 1.

    `slice_thickness` is in nm; `supersampling` is the number of incidences per pixel along g.
    """
    specimen, step, pixel = foil.specimen, microscope.pixel_size, camera.rad_per_px
    reflections = [excited_reflections(grain, microscope, sampling) for grain in foil.grains]
    edge_width = np.sqrt(max(camera.edge_width**2 - TRIANGLE_VARIANCE_PX, 0.01)) * pixel
    n_across = supersampling * sampling.factor_across_band
    steps = sampling.step_along_band_px * pixel, pixel / n_across
    radius = np.hypot(*camera.rays.T).max() + pixel
    lattice = IncidenceLattice.over_probe(reflections[0], camera.cone, edge_width, steps, radius)
    rays = probe_rays(lattice.directions[lattice.lit], foil, microscope, aberrations)
    pixels = camera.pixel_weights(lattice.directions).tocsr()
    grid = scan_shape, step, slice_thickness
    planes = foil_signals(foil, reflections, lattice, rays, pixels, grid, show_progressbar)

    y, x = step * np.indices(scan_shape)
    top, bottom = foil.faces_at(x, y)
    _scatter_inelastically(planes, camera, microscope, bottom - top)
    shade_spots(planes, specimen, camera.rays, microscope)
    shade_dirt(planes, foil, probe_rays(camera.rays, foil, microscope, aberrations), step)
    return planes


def _scatter_inelastically(
    planes: np.ndarray, camera: Camera, microscope: Microscope, thickness: np.ndarray
) -> None:
    """Blur the patterns by plasmons, and add what was absorbed as a diffuse halo; in place."""
    reciprocal_px = camera.rad_per_px / microscope.wavelength  # 1/nm
    padding = int(2 * PLASMON_CUTOFF / reciprocal_px) + 1
    size = [fft.next_fast_len(n + padding, real=True) for n in camera.shape]
    distance = np.hypot(*np.meshgrid(*(fft.fftfreq(n, 1 / n) for n in size), indexing="ij"))

    # One loss scatters as 1 / (theta**2 + theta_E**2); most stay within their pixel.
    narrowest = PLASMON_KEV / (2 * microscope.voltage) / camera.rad_per_px
    once = (distance < PLASMON_CUTOFF / reciprocal_px) / np.maximum(distance, 0.5) ** 2
    once[0, 0] = np.pi * np.log1p(1 / (np.pi * narrowest**2))
    losses = thickness / (PLASMON_PATH_NM * np.sqrt(microscope.voltage / 200))
    per_loss = (fft.rfft2(once / once.sum()).real - 1).astype(np.float32)

    variance_px = (THERMAL_SIGMA / reciprocal_px) ** 2 + camera.radius**2 / 4
    squared_px = (camera.rays**2).sum(axis=1) / camera.rad_per_px**2
    halo = np.exp(-squared_px / (2 * variance_px)) / (2 * np.pi * variance_px)
    absorbed = np.maximum(camera.aperture.sum() - planes.sum(axis=0), 0)
    for row in range(planes.shape[1]):
        patterns = planes[:, row].T.reshape(-1, *camera.shape)
        transfer = np.exp(losses[row, :, None, None].astype(np.float32) * per_loss)
        blurred = fft.irfft2(fft.rfft2(patterns, s=size) * transfer, s=size)
        blurred = blurred[:, : camera.shape[0], : camera.shape[1]].reshape(len(patterns), -1)
        planes[:, row] = blurred.T + np.outer(halo, absorbed[row])


def shade_dirt(images: np.ndarray, foil: PreparedFoil, rays: Rays, pixel_size: float) -> None:
    """Darken the images (n, ny, nx) of n rays by the dirt of a foil, in place."""
    if not foil.dirt:
        return
    rng = np.random.default_rng([foil.seed, 2])
    y, x = pixel_size * np.indices(images.shape[1:])
    for side, face in enumerate(foil.faces_at(x, y)):
        margin = int(np.abs(rays.at(np.array([face.min(), face.max()]))).max() / pixel_size) + 2
        shape = np.add(face.shape, 2 * margin).tolist()
        sigmas = [log_uniform(rng, *GRAIN_SIGMAS_NM) / pixel_size for _ in range(2)]
        rows, columns = pixel_size * (np.indices(shape) - margin)
        if isinstance(foil, RemountedFoil):  # every tilt shows the same layer, which moves with it
            width, height = np.ceil(
                LAYER_PER_FIELD * np.divide(foil.first.specimen.size, pixel_size)
            )
            whole = _draw_layer(rng, [int(height), int(width)], sigmas)
            on_face = foil.in_first(columns, rows, foil.faces_at(columns, rows)[side])
            layer = ndimage.map_coordinates(whole, on_face[1::-1] / pixel_size, mode="grid-wrap")
        else:
            layer = _draw_layer(rng, shape, sigmas)
        if foil.rim is not None:
            layer = layer * (foil.rim.distance(columns, rows) > 0)
        transmission = np.exp(-foil.dirt * layer / np.sqrt(2)).astype(np.float32)
        origins = rays.origins / pixel_size + margin
        _shade(images, transmission, face / pixel_size, origins, rays.slopes)


def _draw_layer(rng: np.random.Generator, shape: list[int], sigmas: list[float]) -> np.ndarray:
    return np.sum([smooth_noise(rng, shape, max(sigma, MIN_SIGMA_PX)) for sigma in sigmas], axis=0)


@compiled(fastmath=True, _nrt=False)
def _shade(images, transmission, face, origins, slopes):
    """Multiply images by a picture where their rays cross a face; lengths in px."""
    for n in range(len(images)):
        for row in range(images.shape[1]):
            for column in range(images.shape[2]):
                x = column + origins[n, 0] + slopes[n, 0] * face[row, column]
                y = row + origins[n, 1] + slopes[n, 1] * face[row, column]
                left, top = int(x), int(y)
                right, down = x - left, y - top
                upper, lower = transmission[top], transmission[top + 1]
                above = upper[left] + right * (upper[left + 1] - upper[left])
                below = lower[left] + right * (lower[left + 1] - lower[left])
                images[n, row, column] *= above + down * (below - above)
