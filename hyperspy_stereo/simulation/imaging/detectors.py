"""Detectors as weighted incidences: their images are sums of images of single incidences."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike
from scipy.special import erfc

from hyperspy_stereo.simulation.checks import bounded, finite, is_whole, require
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.specimen import Specimen


@dataclass(frozen=True, eq=False)
class Samples:
    """Weighted incidences that stand for a detector."""

    # (n, 2): mrad.
    incidence: np.ndarray
    # (n,): Sum 1.
    weights: np.ndarray

    @property
    def centroid(self) -> np.ndarray:
        """(2,) mean incidence, mrad: the incidence of the detector's view."""
        return self.weights @ self.incidence


def disc_samples(
    radius: float, specimen: Specimen, pixel_size: float, shape: str, max_samples: int
) -> Samples:
    """Weighted incidences of a round or slit-shaped detector on the axis."""
    if shape not in ("disc", "slit"):
        raise ValueError(
            f'detector_shape must be "disc" or "slit", not {shape!r}; segments of a ring come '
            "from segment_views."
        )
    bounded(radius, "detector_radius", "mrad, a semi-angle", 0.0)
    if not is_whole(max_samples, 3):
        raise ValueError(
            f"max_samples={max_samples!r}: give a whole number of incidences, 3 or more; 96 "
            "resolves the fringes of most detectors."
        )
    if radius == 0:
        return Samples(np.zeros((1, 2)), np.ones(1))
    stretch = np.sqrt(2.0) if shape == "slit" else 1.0  # twice as long as wide
    across, along = radius / stretch, radius * stretch
    vector, thickness = specimen.beam.g[:2], specimen.thickness
    size = float(np.linalg.norm(vector))
    unit = vector / size if size > 0 else np.array([0.0, 1.0])
    # One rocking fringe is 1 / thickness wide in s; a Gauss rule needs just over two nodes in each.
    fringes = 2e-3 * across * size * thickness
    shift = 2e-3 * along * thickness / 2
    # Every node has its own position across the line, where fringes are, and its own position along
    # it, where only parallax changes: n nodes then resolve n fringes, while a product of two rules
    # spends its nodes on repeating the same few positions across.
    across_needed = np.ceil(2.4 * fringes) + 3
    along_needed = 4 * (np.ceil(shift / pixel_size) + 1) if shift > 0.1 * pixel_size else 1
    n = int(np.clip(max(across_needed, along_needed), 3, max_samples))
    angle = np.arange(1, n + 1) * np.pi / (n + 1)
    p, chord = np.cos(angle), np.sin(angle)
    weights = chord**2
    offset = (p * across)[:, None] * unit
    offset = offset + (_spread(p, chord) * along)[:, None] * np.array([-unit[1], unit[0]])
    return Samples(offset, weights / weights.sum())


def _spread(p: np.ndarray, chord: np.ndarray) -> np.ndarray:
    """Positions along a disc of radius 1 for nodes at p, antisymmetric like them."""
    n = len(p)
    if n < 12:  # so few lie on one line, across the fringes
        return np.zeros(n)
    golden = 0.5 * (np.sqrt(5.0) - 1)
    half = 2 * ((np.arange(1, n // 2 + 1) * golden) % 1.0) - 1
    xy = chord * np.concatenate([half, np.zeros(n % 2), -half[::-1]])
    weights = chord**2 / np.sum(chord**2)
    xy -= p * (weights @ (xy * p)) / (weights @ p**2)
    return xy * np.sqrt(0.25 / (weights @ xy**2))


def segment_samples(
    inner: float, outer: float, azimuth: float, width: float, n_samples: int
) -> Samples:
    """Weighted incidences of a segment of an annular detector."""
    if not (0 <= inner < outer and np.isfinite(outer)):
        raise ValueError(
            f"a segment needs radii 0 <= inner < outer in mrad; got inner={inner!r}, "
            f"outer={outer!r}."
        )
    if not (0 < width <= 180 and np.isfinite(azimuth)) or n_samples < 1:
        raise ValueError(
            f"a segment spans above 0 and up to 180 degrees with at least one sample; got "
            f"width={width!r}, azimuth={azimuth!r}, n_samples={n_samples!r}."
        )
    k = np.arange(n_samples)
    even = (k + 0.5) / n_samples
    golden = (0.5 + k * (np.sqrt(5) - 1) / 2) % 1
    radius = np.sqrt(inner**2 + even * (outer**2 - inner**2))
    # the lattice's own mean is taken out, so that the segment's centroid lies on its azimuth
    angle = np.deg2rad(azimuth + (golden - golden.mean()) * width)
    incidence = radius[:, None] * np.column_stack([np.cos(angle), np.sin(angle)])
    return Samples(incidence, np.full(n_samples, 1 / n_samples))


@dataclass(frozen=True, eq=False)
class PatternSampling:
    """Incidences inside the probe's cone, and the detector pixels that their electrons reach."""

    # (n, 2): rad, scan frame.
    incidence: np.ndarray
    # (n,) each: Where the undiffracted electrons go, and how many.
    bf_slot: np.ndarray
    bf_weight: np.ndarray
    # (n, 4) each: Where the diffracted electrons go: four pixels, bilinear.
    df_slots: np.ndarray
    df_weights: np.ndarray
    # (H, W) int32: Number of each detector pixel that electrons reach; -1 for the others.
    slots: np.ndarray
    # (n_slots, 2) and (n_slots,): Incidence of each pixel in use, rad, scan frame, and its
    # brightness in vacuum, 0 to 1.
    rays: np.ndarray
    aperture: np.ndarray


def sample_patterns(
    shape: tuple[int, int],
    disc: tuple[np.ndarray, float, float],
    microscope: Microscope,
    to_scan: np.ndarray,
    g: np.ndarray,
    supersampling: int,
) -> PatternSampling:
    """Choose incidences for a pattern: several along g (detector axes) in each lit pixel."""
    centre, radius, edge_width = disc
    size = float(np.linalg.norm(g))
    along = g / size if size > 0 else np.array([1.0, 0.0])
    per_px = microscope.convergence_angle / radius * 1e-3

    def light(xy: np.ndarray) -> np.ndarray:
        """Brightness of the probe's cone at positions on the detector."""
        distance = np.linalg.norm(xy - centre, axis=1)
        return 0.5 * erfc((distance - radius) / (np.sqrt(2) * edge_width))

    row, column = np.indices(shape).reshape(2, -1)
    pixels = np.column_stack([column, row]).astype(float)
    # beyond three standard deviations of the rim there is no light
    reach = radius + 3.0 * edge_width + 0.5
    flat = np.flatnonzero(np.linalg.norm(pixels - centre, axis=1) <= reach)
    steps = (np.arange(supersampling) + 0.5) / supersampling - 0.5
    xy = (pixels[flat][:, None] + steps[None, :, None] * along).reshape(-1, 2)
    owner = np.repeat(flat, supersampling)
    share = light(xy) / supersampling
    lit = share > 1e-4 / supersampling
    xy, owner, share = xy[lit], owner[lit], share[lit]

    # the four pixels around where the diffracted electrons arrive, -1 beyond the frame
    diffracted = xy + microscope.wavelength * g / per_px
    first = np.floor(diffracted).astype(int)
    fraction = diffracted - first
    corner = np.array([[0, 0], [1, 0], [0, 1], [1, 1]])
    x, y = np.moveaxis(first[:, None] + corner, 2, 0)
    inside = (x >= 0) & (x < shape[1]) & (y >= 0) & (y < shape[0])
    corners = np.where(inside, y * shape[1] + x, -1)
    shares = np.where(corner, fraction[:, None], 1 - fraction[:, None]).prod(axis=2)

    used = np.unique(np.concatenate([owner, corners[inside]]))
    number = np.full(shape[0] * shape[1] + 1, -1, np.int32)
    number[used] = np.arange(len(used))
    return PatternSampling(
        incidence=(xy - centre) * per_px @ to_scan.T,
        bf_slot=number[owner],
        bf_weight=share.astype(np.float32),
        df_slots=number[corners],
        df_weights=(shares * share[:, None]).astype(np.float32),
        slots=number[:-1].reshape(shape),
        rays=(pixels[used] - centre) * per_px @ to_scan.T,
        aperture=light(pixels[used]),
    )


def disc_motion(
    shape: tuple[int, int],
    detector_shape: tuple[int, int],
    disc_centre: ArrayLike | None,
    descan: ArrayLike | None,
    rng: np.random.Generator,
) -> tuple[np.ndarray, np.ndarray]:
    """Centre (x, y) of the disc in px and its descan (2, 3); both are drawn where they are None."""
    jitter = rng.uniform(-0.03, 0.03, 2) * min(detector_shape)
    drift = rng.uniform(-1.0, 1.0, (2, 2)) * 1.5 / np.max(shape)
    size = np.array(detector_shape[::-1])
    centre, plane = (size - 1) / 2 + jitter, np.zeros((2, 3))
    if disc_centre is not None:
        wanted = f"a position (x, y) on the detector of {size[0]} x {size[1]} px"
        centre = finite(disc_centre, "disc_centre", wanted, (2,))
        inside = ((centre >= -0.5) & (centre <= size - 0.5)).all()
        require(inside, "disc_centre", wanted, disc_centre)
    if descan is not None:
        wanted = "2 x 2 or 2 x 3 numbers, detector px per scan px"
        drift = finite(descan, "descan", wanted, (2, 2), (2, 3))[:, :2]
    plane[:, :2] = drift
    return centre, plane
