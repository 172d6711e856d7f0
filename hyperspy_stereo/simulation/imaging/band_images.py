"""What one Kikuchi band adds to the images of any detectors behind a convergent probe.

Incidences are taken on a lattice along and across the band. Across it they decide the excitation
errors, and are dense; their step divides the width of the band, so that every diffracted beam
leaves along a point of the same lattice. Along it they only change the parallax within the foil:
a few nodes are computed, as seen from the foil's middle plane, and interpolated. Defocus and
aberrations then shift the image of each incidence as a whole.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from itertools import pairwise

import numpy as np
from scipy import sparse
from scipy.special import erfc

from hyperspy_stereo.compiled import compiled
from hyperspy_stereo.simulation.contrast.systematic_row import N_BEAMS, RowColumns, SystematicRow
from hyperspy_stereo.simulation.imaging.microscope import cubic_weight

# Rays that share one strain field, and neighbouring nodes, are this far apart at the foil's faces.
STRAIN_TOLERANCE_PX = 0.5
NODE_SPACING_PX = 0.8
MIN_NODES = 3
MIN_INTENSITY = 1e-4  # fraction of the incident electrons below which a beam is not drawn


@dataclass(frozen=True, eq=False)
class IncidenceLattice:
    """Directions in rad along and across a band, and how brightly the probe lights each.

    Attributes
    ----------
    along, across : ndarray
        Even coordinates; `across` points along g.
    directions : (len(along), len(across), 2) ndarray
        The same in the frame of the specimen.
    aperture : (len(along), len(across)) ndarray
        Brightness of the probe, 0 to 1.
    steps_per_order : int
        Steps of `across` by which the reflection g deflects.
    strength : (len(across),) ndarray
        1 where the band is computed, falling to 0 where it is left out.
    """

    along: np.ndarray
    across: np.ndarray
    directions: np.ndarray
    aperture: np.ndarray
    steps_per_order: int
    strength: np.ndarray


def incidence_lattice(
    row: SystematicRow,
    cone: float,
    edge_width: float,
    steps: tuple[float, float],
    half_range: float = np.inf,
) -> IncidenceLattice:
    """Lay a lattice over a probe of semi-angle `cone`, with at most `steps` along and across.

    `edge_width` is the standard deviation of the probe's rim, and `half_range` the distance from
    the middle of the band up to which it is computed. All are in rad.
    """
    radius = cone + 3 * edge_width + steps[0]
    along = np.linspace(-radius, radius, 2 * int(np.ceil(radius / steps[0])) + 1)
    steps_per_order = int(np.ceil(row.width / steps[1]))
    step = row.width / steps_per_order
    outermost = radius + 3 * row.width
    first, last = np.floor((np.array([-outermost, outermost]) - row.centre) / step)
    from_centre = (np.arange(first, last + 1) + 0.5) * step
    across = row.centre + from_centre

    tangent = np.array([row.normal[1], -row.normal[0]])
    directions = along[:, None, None] * tangent + across[None, :, None] * row.normal
    beyond_rim = (np.linalg.norm(directions, axis=-1) - cone) / edge_width
    aperture = np.where(beyond_rim < 3, 0.5 * erfc(beyond_rim / np.sqrt(2)), 0.0)
    # The outer fifth fades, or the end of the range would look like one more band.
    strength = np.clip(5 * (1 - np.abs(from_centre) / half_range), 0, 1)
    return IncidenceLattice(along, across, directions, aperture, steps_per_order, strength)


@dataclass(frozen=True, eq=False)
class Node:
    """All beams of the incidences across a band at one position along it."""

    along: float  # rad
    images: np.ndarray  # (len(across), N_BEAMS, ny, nx), at the middle plane of the foil


def ray_slopes(row: SystematicRow, directions: np.ndarray, channelling: float) -> np.ndarray:
    """Return the direction (..., 2) in which electrons of each incidence cross the foil.

    Without `channelling` it is their incidence; with 1 they run along the lattice planes wherever
    the incidence lies within the band, as the flow of Bloch waves does.
    """
    inside_band = np.clip(directions @ row.normal - row.centre, -row.width / 2, row.width / 2)
    return directions - channelling * inside_band[..., None] * row.normal


def band_nodes(
    columns: RowColumns, lattice: IncidenceLattice, pixel_size: float, channelling: float = 0.0
) -> Iterator[Node]:
    """Yield the nodes of a band one after the other, so that few are in memory at once."""
    row = columns.row
    lit = (lattice.aperture > 0) & (lattice.strength > 0)
    if not lit.any():
        return
    ends = lattice.along[lit.any(axis=1)][[0, -1]]
    px_per_rad = columns.middle / pixel_size
    n_nodes = max(int(np.ceil(np.ptp(ends) * px_per_rad / NODE_SPACING_PX)), MIN_NODES)
    positions, spacing = np.linspace(ends[0], ends[1] + 1e-9, n_nodes, retstep=True)
    group = np.rint((lattice.across - row.centre) * px_per_rad / STRAIN_TOLERANCE_PX)
    tangent = np.array([row.normal[1], -row.normal[0]])
    for along in positions:
        needed = lit[np.abs(lattice.along - along) <= spacing].any(axis=0)
        images = np.zeros((len(lattice.across), N_BEAMS, *columns.thickness.shape), np.float32)
        for number in np.unique(group[needed]):
            members = np.flatnonzero(needed & (group == number))
            across = lattice.across[members]
            direction = along * tangent + across.mean() * row.normal
            images[members] = columns.intensities(ray_slopes(row, direction, channelling), across)
        yield Node(float(along), images)


def plain_transmission(columns: RowColumns) -> np.ndarray:
    """Return the fraction (ny, nx) of the electrons that cross the foil far from every band."""
    mean_absorption = columns.row.coupling[0, 0].imag
    return np.exp(-2 * np.pi * mean_absorption * columns.thickness).astype(np.float32)


def add_band(
    images: np.ndarray,
    columns: RowColumns,
    lattice: IncidenceLattice,
    nodes: Iterable[Node],
    detectors: sparse.csc_array,
    positions: Callable[[np.ndarray], np.ndarray],
) -> None:
    """Add to the `images` (V, H, W) of detectors what a band changes in the plain transmission.

    Parameters
    ----------
    images : ndarray
        Images of the detectors, float32; changed in place.
    columns, lattice, nodes
        The specimen, the incidences, and `band_nodes` of both.
    detectors : sparse array of shape (V, len(along) * len(across))
        Weight of each direction of the lattice in each detector.
    positions : callable
        For incidences (n, 2), where the ray of the first pixel of `images` crosses the middle plane
        of the foil, as x, y in pixels of `columns`.
    """
    n_across = len(lattice.across)
    direct = np.arange(n_across)[:, None]
    orders = columns.row.orders(lattice.across)
    targets = np.clip(direct + orders * lattice.steps_per_order, 0, n_across - 1)
    # What is diffracted out of the computed range comes back from there in equal measure.
    targets = np.where(lattice.strength[targets] > 0, targets, direct)
    plain = plain_transmission(columns)
    leaving = np.empty((n_across, *images.shape[1:]), np.float32)
    for before, after in pairwise(nodes):
        peaks = np.maximum(before.images.max(axis=(2, 3)), after.images.max(axis=(2, 3)))
        drawn = (peaks > MIN_INTENSITY) | (orders == 0)
        drawn &= (lattice.strength > 0)[:, None]
        for i in np.flatnonzero((lattice.along >= before.along) & (lattice.along < after.along)):
            fraction = (lattice.along[i] - before.along) / (after.along - before.along)
            leaving[:] = 0
            _add_beams(
                leaving,
                (before.images, after.images, np.float32(fraction)),
                (drawn * lattice.aperture[i, :, None]).astype(np.float32),
                (targets, orders, plain),
                positions(lattice.directions[i]),
            )
            weights = (detectors[:, i * n_across : (i + 1) * n_across] * lattice.strength).tocsr()
            touched = np.flatnonzero(np.diff(weights.indptr))
            added = weights[touched].astype(np.float32) @ leaving.reshape(n_across, -1)
            images[touched] += added.reshape(-1, *images.shape[1:])


@compiled(nogil=True, fastmath=True)
def _add_beams(leaving, nodes, weights, beams, positions):
    """Add each beam of each incidence, shifted, to the image of the direction that it takes."""
    before, after, fraction = nodes
    targets, orders, plain = beams
    image = np.empty_like(plain)
    rest = np.float32(1.0) - fraction
    for j, beam in np.ndindex(weights.shape):
        weight = weights[j, beam]
        if weight == 0:
            continue
        is_direct = np.float32(orders[j, beam] == 0)
        for y in range(image.shape[0]):
            a, b, out = before[j, beam, y], after[j, beam, y], image[y]
            for x in range(len(out)):
                out[x] = weight * (rest * a[x] + fraction * b[x] - is_direct * plain[y, x])
        _add_shifted(leaving[targets[j, beam]], image, positions[j, 0], positions[j, 1])


@compiled(fastmath=True)
def _add_shifted(out, image, x0, y0):
    """Add image[y + y0, x + x0] to out[y, x] by Catmull-Rom; its border is continued."""
    height, width = image.shape
    left, top = int(np.floor(x0)), int(np.floor(y0))
    wx = [np.float32(cubic_weight(np.float32(x0 - left), tap)) for tap in range(-1, 3)]
    wy = [np.float32(cubic_weight(np.float32(y0 - top), tap)) for tap in range(-1, 3)]
    wx0, wx1, wx2, wx3 = wx[0], wx[1], wx[2], wx[3]
    wy0, wy1, wy2, wy3 = wy[0], wy[1], wy[2], wy[3]
    margin = abs(left) + max(out.shape[1] - width, 0) + 3
    padded = np.empty(width + 2 * margin, np.float32)
    inner, window = padded[margin : margin + width], padded[margin + left - 1 :]
    for y in range(out.shape[0]):
        r0 = image[min(max(y + top - 1, 0), height - 1)]
        r1 = image[min(max(y + top, 0), height - 1)]
        r2 = image[min(max(y + top + 1, 0), height - 1)]
        r3 = image[min(max(y + top + 2, 0), height - 1)]
        for x in range(width):
            inner[x] = wy0 * r0[x] + wy1 * r1[x] + wy2 * r2[x] + wy3 * r3[x]
        for x in range(margin):
            padded[x] = inner[0]
            padded[margin + width + x] = inner[width - 1]
        row = out[y]
        for x in range(len(row)):
            row[x] += (
                wx0 * window[x] + wx1 * window[x + 1] + wx2 * window[x + 2] + wx3 * window[x + 3]
            )
