"""The directions within a convergent probe, and where their beams arrive on any detectors.

Incidences are taken on a lattice along and across the Kikuchi band. Its step across divides the
width of the band, so that every beam of the systematic row leaves along a point of the same
lattice; the beams of other reflections are shared among the four nearest points.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from scipy import sparse
from scipy.special import erfc
from tqdm import tqdm

from hyperspy_stereo.runtime.threads import in_threads, thread_count
from hyperspy_stereo.simulation.contrast.ray_propagation import beam_intensities
from hyperspy_stereo.simulation.contrast.strain_volume import Rays, StrainVolume, strain_volume
from hyperspy_stereo.simulation.reflections import Reflections
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

MAX_INCIDENCES_AT_ONCE = 48
MAX_BYTES_AT_ONCE = 2**26  # of their images
MIN_BRIGHTNESS = 0.01  # of an incidence on the rim that is still followed


@dataclass(frozen=True, eq=False)
class IncidenceLattice:
    """Directions in rad along and across a band, and how brightly the probe lights each.

    Attributes
    ----------
    along, across : ndarray
        Even coordinates; `across` points along g.
    axes : (2, 2) ndarray
        Their unit vectors in the frame of the specimen.
    aperture : (len(along) * len(across),) ndarray
        Brightness of the probe, 0 to 1.
    """

    along: np.ndarray
    across: np.ndarray
    axes: np.ndarray
    aperture: np.ndarray

    @classmethod
    def over_probe(
        cls,
        reflections: Reflections,
        cone: float,
        edge_width: float,
        steps: tuple[float, float],
        radius: float,
    ) -> IncidenceLattice:
        """Lay a lattice over a probe of semi-angle `cone`; all arguments but the first are in rad.

        `edge_width` is the standard deviation of the probe's rim, `steps` are the step along the
        band and the largest one across it, and `radius` is how far the detectors reach.
        """
        n_along = int(np.ceil(radius / steps[0]))
        along = (np.arange(-n_along, n_along) + 0.5) * steps[0]
        step = reflections.band_width / np.ceil(reflections.band_width / steps[1])
        first, last = np.floor((np.array([-radius, radius]) - reflections.band_centre) / step)
        across = reflections.band_centre + (np.arange(first, last + 1) + 0.5) * step
        axes = reflections.basis[::-1, :2]
        beyond_rim = (np.hypot(along[:, None], across).ravel() - cone) / edge_width
        aperture = 0.5 * erfc(beyond_rim / np.sqrt(2))
        aperture[aperture < MIN_BRIGHTNESS] = 0
        return cls(along, across, axes / np.linalg.norm(axes, axis=1, keepdims=True), aperture)

    @property
    def directions(self) -> np.ndarray:
        """All points (len(along) * len(across), 2) in the frame of the specimen."""
        grid = np.stack(np.meshgrid(self.along, self.across, indexing="ij"), axis=-1)
        return grid.reshape(-1, 2) @ self.axes

    @property
    def lit(self) -> np.ndarray:
        """Numbers of the points that the probe lights."""
        return np.flatnonzero(self.aperture)

    def shares(self, directions: np.ndarray) -> sparse.csc_array:
        """Return the bilinear weights (points, n) of directions (n, 2); 0 beyond the lattice."""
        shape = len(self.along), len(self.across)
        first = np.array([self.along[0], self.across[0]])
        spacing = np.array([self.along[1], self.across[1]]) - first
        position = (directions @ self.axes.T - first) / spacing
        corners = np.floor(position)[:, None] + [[0, 0], [1, 0], [0, 1], [1, 1]]
        weights = (1 - np.abs(position[:, None] - corners)).prod(axis=2)
        valid = ((corners >= 0) & (corners < shape)).all(axis=2) & (weights > 1e-6)
        points = (corners @ (shape[1], 1)).astype(int)[valid]
        indices = points, np.nonzero(valid)[0]
        return sparse.csc_array((weights[valid], indices), (len(self.aperture), len(directions)))


def foil_signals(
    foil: PreparedFoil,
    reflections: Sequence[Reflections],
    lattice: IncidenceLattice,
    rays: Rays,
    detectors: sparse.csr_array,
    grid: tuple[tuple[int, int], float, float],
    show_progressbar: bool = False,
) -> np.ndarray:
    """Return the `detector_signals` (V, ny, nx) of a foil of one grain or two.

    `reflections` are those of each grain. `grid` is the shape of the scan, its step and the
    thickness of a slice, nm.
    """

    def signals_of(grain: PreparedFoil, excited: Reflections) -> np.ndarray:
        volume = strain_volume(grain, excited.basis, rays, *grid)
        return detector_signals(volume, excited, lattice, rays, detectors, show_progressbar)

    signals = signals_of(foil, reflections[0])
    if foil.second_grain is not None:
        second = signals_of(foil.beyond_boundary(), reflections[1])
        _pass_second_grain(signals, second, detectors @ lattice.aperture)
    return signals


def _pass_second_grain(signals: np.ndarray, second: np.ndarray, in_vacuum: np.ndarray) -> None:
    """Combine the signals (V, ny, nx) that two grains give by themselves, in the first.

    Within the disc their transmissions multiply. Beyond it, what each one diffracts is weakened by
    the other.
    """
    is_in_disc = in_vacuum > in_vacuum.max() / 2
    first_mean = np.tensordot(is_in_disc, signals, 1) / in_vacuum[is_in_disc].sum()
    second_mean = np.tensordot(is_in_disc, second, 1) / in_vacuum[is_in_disc].sum()
    for image, other, level, is_lit in zip(signals, second, in_vacuum, is_in_disc, strict=True):
        if is_lit:
            image *= other / level
        else:
            both = image * second_mean + other * first_mean - level * first_mean * second_mean
            image[:] = np.maximum(both, 0)


def detector_signals(
    volume: StrainVolume,
    reflections: Reflections,
    lattice: IncidenceLattice,
    rays: Rays,
    detectors: sparse.csr_array,
    show_progressbar: bool = False,
) -> np.ndarray:
    """Return the images (V, ny, nx) that the elastic electrons of a probe give on V detectors.

    Parameters
    ----------
    volume, reflections
        The foil, and what it diffracts.
    lattice : IncidenceLattice
        The directions of the probe.
    rays : Rays
        Where those that are lit cross the foil.
    detectors : sparse array of shape (V, points)
        Weight of each point of the lattice in each detector.
    show_progressbar : bool
        Whether to show how many incidences are done.
    """
    incidence, brightness = lattice.directions[lattice.lit], lattice.aperture[lattice.lit]
    height = volume.slice_height
    ranking, counts = reflections.strong_beams(incidence, volume.deviations, height)
    shape = volume.scan_shape
    signals = np.zeros((detectors.shape[0], shape[0] * shape[1]), np.float32)

    def follow(chosen: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        n_beams = counts[chosen[0]]
        beams = ranking[chosen, :n_beams]
        half = reflections.slice_matrices(incidence[chosen], ranking[chosen], n_beams, height / 2)
        empty = reflections.vacuum_matrices(incidence[chosen], beams, height / 2)
        images = beam_intensities(volume, rays[chosen], reflections.components[beams], half, empty)
        leaving = incidence[chosen, None] + reflections.wavelength * reflections.vectors[beams, :2]
        weights = detectors @ (
            lattice.shares(leaving.reshape(-1, 2)) * brightness[chosen].repeat(n_beams)
        )
        weights = sparse.csr_array(weights, dtype=np.float32)
        touched = np.flatnonzero(np.diff(weights.indptr))
        return touched, weights[touched] @ images.reshape(-1, signals.shape[1])

    groups = []
    for n_beams in np.unique(counts):
        members = np.flatnonzero(counts == n_beams)
        size = np.clip(
            MAX_BYTES_AT_ONCE // (n_beams * signals[0].nbytes), 1, MAX_INCIDENCES_AT_ONCE
        )
        groups += np.array_split(members, -(-len(members) // size))
    with tqdm(total=len(incidence), unit=" incidences", disable=not show_progressbar) as bar:
        n_threads = thread_count()
        for first in range(0, len(groups), n_threads):
            # Added in a fixed order, so that the sums do not depend on the threads.
            batch = groups[first : first + n_threads]
            for touched, images in in_threads(follow, batch):
                signals[touched] += images
            bar.update(sum(map(len, batch)))
    return signals.reshape(-1, *shape)
