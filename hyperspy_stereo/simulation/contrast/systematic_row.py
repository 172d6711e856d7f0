"""Many beams of one systematic row through columns of slices (Darwin-Howie-Whelan equations).

The beams are the multiples n g of one reflection. They all feel the same displacement g.R, so that
one strain field serves them all, and a perfect slice is the same matrix in every column.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.linalg import expm, toeplitz

from hyperspy_stereo.compiled import compiled
from hyperspy_stereo.simulation.contrast.columns import fault_triangles, smooth_core_width
from hyperspy_stereo.simulation.contrast.propagation import crossings, phases_of_rows, set_regions
from hyperspy_stereo.simulation.contrast.row_propagation import (
    VECTORISED,
    propagate_beams,
    slice_tables,
)
from hyperspy_stereo.simulation.contrast.smooth_field import smooth_field
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.threads import in_threads

# Beams that are followed at once: -2g to 3g on the side of the band where g is excited, -3g to 2g
# on the other.
N_BEAMS = 6
BAND_ROWS = 8  # rows of the image in each task
# The strain acts once per slice, like a grating: s times its period must stay well below 1.
MAX_TURNS_PER_SLICE = 0.6


@dataclass(frozen=True, eq=False)
class SystematicRow:
    """The multiples of one reflection, which make one Kikuchi band.

    Attributes
    ----------
    g : (3,) ndarray
        First reflection of the row in the specimen frame, 1/nm.
    s : float
        Its excitation error at zero incidence, 1/nm.
    coupling : (N_BEAMS, N_BEAMS) complex ndarray
        Scattering between neighbouring orders, 1 / xi + i / xi' in 1/nm; see `coupling_matrix`.
    wavelength : float
        Wavelength of the electrons, nm.
    two_beam : bool
        Whether g alone is excited, whatever the incidence.
    """

    g: np.ndarray
    s: float
    coupling: np.ndarray
    wavelength: float
    two_beam: bool = False

    @property
    def g_length(self) -> float:
        """Length of g in the plane of the image, 1/nm."""
        return float(np.hypot(*self.g[:2]))

    @property
    def normal(self) -> np.ndarray:
        """Unit vector (2,) across the band, along g."""
        return self.g[:2] / self.g_length

    @property
    def width(self) -> float:
        """Angle between the edges of the band, twice the Bragg angle, rad."""
        return self.wavelength * self.g_length

    @property
    def centre(self) -> float:
        """Incidence along `normal` at the middle of the band, rad."""
        return self.s / self.g_length + self.width / 2

    def orders(self, across: np.ndarray) -> np.ndarray:
        """Return the orders (m, N_BEAMS) of the beams for incidences along `normal` in rad."""
        first = np.where(across <= self.centre, -2, -3)
        return first[:, None] + np.arange(N_BEAMS)

    def slice_matrices(self, across: np.ndarray, height: float) -> np.ndarray:
        """Return the matrices (m, N_BEAMS, N_BEAMS) of a perfect slice of `height` nm."""
        orders = self.orders(across)
        excitation = excitation_errors(orders, across - self.centre, self.g_length, self.wavelength)
        structure = self.coupling + 2 * excitation[:, :, None] * np.eye(N_BEAMS)
        if self.two_beam:
            excited = (orders == 0) | (orders == 1)
            structure *= excited[:, :, None] & excited[:, None, :]
        return expm(1j * np.pi * height * structure)


def excitation_errors(
    orders: np.ndarray, from_centre: np.ndarray, g_length: float, wavelength: float
) -> np.ndarray:
    """Return s (m, n) in 1/nm of multiples of g, at m incidences in rad from the band's middle."""
    return -orders * g_length * (from_centre[:, None] + orders * wavelength * g_length / 2)


def coupling_matrix(
    elastic: np.ndarray, absorptive: np.ndarray, mean_absorption: float, n_beams: int = N_BEAMS
) -> np.ndarray:
    """Return the matrix of a row from 1 / xi and 1 / xi' of g, 2g, ..., and 1 / xi_0' (1/nm).

    Both sequences carry the phases of the structure factors, and count as 0 beyond their end.
    """
    potential = np.zeros((2, n_beams), complex)
    potential[0, 1 : len(elastic) + 1] = elastic
    potential[1, 1 : len(absorptive) + 1] = absorptive
    potential[1, 0] = mean_absorption
    return toeplitz(potential[0]) + 1j * toeplitz(potential[1])


class RowColumns:
    """The columns of a specimen under one row of reflections, ready for any incidence.

    Parameters
    ----------
    specimen : Specimen
        Foil and defects. Its bend and its grains tilt the crystal about the Kikuchi line of
        its own reflection.
    row : SystematicRow
        Reflections that are excited.
    x, y : ndarray
        Even, rising positions in nm at which the rays cross the middle plane of the foil.
    max_slope : float
        Largest inclination of a ray, rad.
    slice_thickness : float
        Largest height of a slice, nm.
    poisson_ratio : float
        Poisson's ratio of the crystal.

    Attributes
    ----------
    other_phase : (n_slices, ny, nx) float32 ndarray or None
        g.R in turns that vertical rays gain in each slice from defects that are no lines.
    """

    def __init__(
        self,
        specimen: Specimen,
        row: SystematicRow,
        x: np.ndarray,
        y: np.ndarray,
        max_slope: float,
        slice_thickness: float,
        poisson_ratio: float,
    ) -> None:
        self.row, self.x, self.y = row, x, y
        self.middle = specimen.thickness / 2
        self.thickness = np.maximum(specimen.thickness_at(x[None], y[:, None]), 0.0)

        own_g = specimen.beam.g[:2]
        tilt_ratio = row.g[:2] @ own_g / (own_g @ own_g)
        self.bend = tilt_ratio * specimen.deviation_at(x[None], y[:, None])
        self.grains = tilt_ratio * np.array(specimen.grain_deviations)
        largest_deviation = max(np.abs(self.grains).max(), 1e-9)
        height = min(slice_thickness, MAX_TURNS_PER_SLICE / largest_deviation)
        # The waves are known in the middle of each slice; there the mean foil is to end.
        self.height = specimen.thickness / (np.ceil(specimen.thickness / height) + 0.5)
        self.n_slices = int(self.thickness.max() / self.height + 0.5)

        depth = self.n_slices * self.height
        margin = max_slope * max(self.middle, depth - self.middle)
        box = np.array([[x[0] - margin, y[0] - margin, 0], [x[-1] + margin, y[-1] + margin, depth]])
        lines = specimen.dislocations
        core = smooth_core_width(lines, box, 30 * self.thickness.size * self.n_slices)
        self.lines, self.field = smooth_field(lines, row.g, poisson_ratio, box, core, self.height)
        self.faults = fault_triangles(specimen, row.g)
        points = np.array([plane.point for plane in specimen.boundaries]).reshape(-1, 3)
        normals = np.array([plane.normal for plane in specimen.boundaries]).reshape(-1, 3)
        self.boundaries = points, normals, self.grains
        self.other_phase: np.ndarray | None = None

    def intensities(self, slope: np.ndarray, across: np.ndarray) -> np.ndarray:
        """Return the images (m, N_BEAMS, ny, nx) of the beams `row.orders(across)`.

        The m incidences `across` (rad, along g) share the strain along rays of one `slope`.
        """
        half = self.row.slice_matrices(across, self.height / 2)
        direct = np.argmax(self.row.orders(across) == 0, axis=1)
        tables = slice_tables(half, direct)
        exits = (self.thickness / self.height - 0.5).clip(0).astype(np.float32)
        entries = np.full_like(exits, -0.5)
        images = np.zeros((len(across), N_BEAMS, *self.thickness.shape), np.float32)

        def send_band(first: int) -> None:
            rows = slice(first, first + BAND_ROWS)
            phase = self._phases(slope, rows)
            images[:, :, rows] = propagate_beams(phase, entries[rows], exits[rows], tables)

        in_threads(send_band, range(0, len(self.y), BAND_ROWS))
        return images

    def _phases(self, slope: np.ndarray, rows: slice) -> np.ndarray:
        """Return the phase in turns that g gains in each slice from all that is imperfect."""
        y, nx = self.y[rows], len(self.x)
        theta = float(slope[0]), float(slope[1])
        heights = np.full((len(y), nx), self.height, np.float32)
        view = self.x, y, True, theta, self.middle
        phase = phases_of_rows(view, heights, self.n_slices, self.lines, self.field)
        phase[..., :nx] += (self.height * self.bend[rows, None]).astype(np.float32)
        if self.other_phase is not None:
            from_middle = (np.arange(self.n_slices) + 0.5) * self.height - self.middle
            shifts = np.outer(from_middle, theta) / (self.x[1] - self.x[0]) + (0, rows.start)
            _add_sheared(phase, self.other_phase, shifts)
        if len(self.grains) == 1 and len(self.faults[1]) == 0:
            return phase
        grain = np.zeros((self.n_slices, nx), np.int8)
        for row_phase, position in zip(phase, y, strict=True):
            rays = self.x, position, theta, self.middle, heights[0]
            if len(self.grains) > 1:
                set_regions(self.boundaries, *rays, grain, row_phase)
                row_phase[:, :nx] += self.height * self.grains[grain]
            column, depth, turns = crossings(*self.faults, *rays, self.n_slices).T
            np.add.at(row_phase, (depth.astype(int), column.astype(int)), turns)
        return phase


@compiled(nogil=True, **VECTORISED)
def _add_sheared(phase, volume, shifts):
    """Add volume[k, y + shifts[k, 1], x + shifts[k, 0]] to phase[y, k, x], interpolated."""
    n_slices, height, width = volume.shape
    for k in range(n_slices):
        left, top = int(np.floor(shifts[k, 0])), int(np.floor(shifts[k, 1]))
        right, down = np.float32(shifts[k, 0] - left), np.float32(shifts[k, 1] - top)
        for y in range(max(-top, 0), min(len(phase), height - 1 - top)):
            upper, lower, out = volume[k, y + top], volume[k, y + top + 1], phase[y, k]
            for x in range(max(-left, 0), min(width, width - 1 - left)):
                above = upper[x + left] + right * (upper[x + left + 1] - upper[x + left])
                below = lower[x + left] + right * (lower[x + left + 1] - lower[x + left])
                out[x] += above + down * (below - above)
