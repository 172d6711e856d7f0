"""Regions of a scan with patterns of one kind, and the detector that tells two of them apart."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike, NDArray
from scipy import ndimage
from scipy.special import softmax

from hyperspy_stereo.scan.cleaning.camera import Camera
from hyperspy_stereo.scan.projection import project

if TYPE_CHECKING:
    from dask.array import Array
    from matplotlib.axes import Axes


@dataclass(frozen=True)
class RegionSettings:
    """How patterns are compared."""

    blocks: int = 12  # parts of the detector along each axis
    components: int = 8  # principal components that are compared, besides those for the regions
    smooth: float = 1.2  # what a neighbour of the same region is worth, in units of ln(probability)
    rounds: int = 12


SETTINGS = RegionSettings()
MIN_DESCAN_PX = 0.1  # by which the direct beam moves across the scan
MIN_PLANARITY = 0.85  # fraction of the variance of that movement which a plane explains
SPIKE_FACTOR, SPIKE_COUNTS = 3.0, 10.0  # a spike exceeds other values so many times, and by so much


@dataclass(frozen=True, eq=False)
class Regions:
    """Regions of a scan, an image or a tomogram.

    Attributes
    ----------
    labels, probability : (Ny, Nx) array
        Number of the region of each position, 0 for the largest region, and how sure that is.
        Those of a tomogram are (Nz, Ny, Nx).
    patterns : (n, H, W) array
        Mean pattern of each region; of images and tomograms, the mean local power spectrum.
    """

    labels: NDArray
    probability: NDArray
    patterns: NDArray

    def __getitem__(self, number: int) -> NDArray:
        """Where a region is, (Ny, Nx) of bool."""
        return self.labels == range(len(self.patterns))[number]

    def __len__(self) -> int:
        return len(self.patterns)

    def plot(self, ax: Axes | None = None) -> Axes:
        """Show the regions in colours, paler where less sure; of a tomogram the middle slice."""
        from matplotlib import colormaps

        from hyperspy_stereo.plotting.overlay import image_axes

        shown = len(self.labels) // 2 if self.labels.ndim == 3 else slice(None)
        ax = image_axes(ax, self.labels.shape[-2:])
        colours = colormaps["tab10"](self.labels[shown] % 10)[..., :3]
        sure = np.clip(2 * self.probability[shown] - 1, 0.1, 1)[..., None]
        ax.imshow(1 - sure * (1 - colours), interpolation="nearest")
        return ax


def find_regions(
    stack: NDArray | Array, number: int, settings: RegionSettings = SETTINGS, seed: int = 0
) -> Regions:
    """Divide a scan into regions whose patterns are alike.

    Patterns are summed over blocks of the detector, so that counting noise is small; the square
    root makes it even. Their principal components are clustered by a Gaussian mixture, and
    neighbours in the scan vote (J. Besag, J. R. Stat. Soc. B 48 (1986) 259). If the direct beam
    wanders with the scan (descan), the blocks along its rim count as one.

    Parameters
    ----------
    stack : numpy.ndarray or dask.array.Array
        (Ny, Nx, H, W) patterns.
    number : int
        Of regions, 2 to 20. Other values raise ValueError.
    settings, seed
        How patterns are compared, and the seed of the first guess.

    Examples
    --------
    >>> stack = np.random.default_rng(0).poisson(2.0, (12, 12, 16, 16))
    >>> stack[:, 8:, :, :8] *= 3
    >>> find_regions(stack, 2).labels[0]
    array([0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1])
    """
    if number not in range(2, 21):
        raise ValueError(f"a scan is divided into 2 to 20 regions; got {number!r}.")
    ny, nx = stack.shape[:2]
    images = _block_counts(stack, settings.blocks)
    grid = tuple(min(settings.blocks, side) for side in stack.shape[2:])
    block_px = max(stack.shape[2:]) / max(grid)
    sums = _without_descan(images, grid, block_px).reshape(-1, ny * nx).T
    even = np.sqrt(np.maximum(sums, 0) + 3 / 8)
    probabilities = region_probabilities(even.reshape(ny, nx, -1), number, settings, seed)
    labels = probabilities.argmax(axis=-1)
    patterns = np.stack([region_mean(stack, labels == k) for k in range(number)])
    return Regions(labels, probabilities.max(axis=-1), patterns)


def _block_counts(stack: NDArray | Array, blocks: int) -> NDArray:
    """Return the `block_sums` without a dark level and without spikes."""
    areas = block_sums(np.ones(stack.shape[2:]), blocks)
    dark_level = Camera.of(stack).dark_level
    images = block_sums(stack, blocks) - dark_level * areas[:, None, None]
    # A spike is far above the rest of its block's image, and alone in it.
    ceilings = SPIKE_FACTOR * np.quantile(images, 0.99, axis=(1, 2)) + SPIKE_COUNTS
    for image, ceiling in zip(images, ceilings, strict=True):
        if image.max() > ceiling:
            neighbours = ndimage.median_filter(image, 3, mode="mirror")
            np.copyto(image, neighbours, where=image > ceiling + SPIKE_FACTOR * neighbours)
    return images


def region_probabilities(
    features: NDArray, number: int, settings: RegionSettings = SETTINGS, seed: int = 0
) -> NDArray:
    """Return the probabilities (*grid, number) of regions, the largest first, from (*grid, M)."""
    from sklearn.decomposition import PCA
    from sklearn.mixture import GaussianMixture

    grid = features.shape[:-1]
    samples = features.reshape(-1, features.shape[-1])
    size = min(number + settings.components, *np.subtract(samples.shape, 1))
    components = PCA(size, random_state=seed).fit_transform(samples)[:, : number - 1]
    mixture = GaussianMixture(number, covariance_type="tied", n_init=4, random_state=seed)
    mixture.fit(components)
    log = np.log(np.maximum(mixture.predict_proba(components), 1e-9)).reshape(*grid, number)
    probabilities = softmax(log, axis=-1)
    for _ in range(settings.rounds):
        votes = sum(
            ndimage.correlate1d(probabilities, [1, 0, 1], axis, mode="nearest")
            for axis in range(len(grid))
        )
        probabilities = softmax(log + settings.smooth * votes, axis=-1)
    sizes = np.bincount(probabilities.argmax(axis=-1).ravel(), minlength=number)
    return probabilities[..., np.argsort(-sizes, kind="stable")]


def _without_descan(images: NDArray, grid: tuple[int, ...], block_px: float) -> NDArray:
    """Merge the blocks (M, Ny, Nx) at the rim of the direct beam, if it wanders with the scan."""
    mean = images.mean(axis=(1, 2)).reshape(grid)
    is_bright = mean > 0.3 * mean.max()
    in_beam = ndimage.binary_dilation(is_bright, np.ones((3, 3))).ravel()
    is_rim = in_beam & ~ndimage.binary_erosion(is_bright, np.ones((3, 3)), border_value=1).ravel()
    if not is_rim.any() or is_rim.all():
        return images
    beam = images[in_beam].reshape(in_beam.sum(), -1).astype(float)
    moments = np.indices(grid).reshape(2, -1)[:, in_beam] @ beam
    centres = (block_px * moments / np.maximum(beam.sum(axis=0), 1e-30)).T
    centres -= centres.mean(axis=0)
    scan = np.indices(images.shape[1:], float).reshape(2, -1).T
    scan -= scan.mean(axis=0)
    plane = scan @ np.linalg.lstsq(scan, centres, rcond=None)[0]
    # A step between two grains also has a slope, but is no plane.
    smooth = ndimage.uniform_filter(centres.reshape(*images.shape[1:], 2), (3, 3, 1))
    is_plane = (plane**2).sum() > MIN_PLANARITY * (smooth**2).sum()
    if not is_plane or np.ptp(plane, axis=0).max() < MIN_DESCAN_PX:
        return images
    return np.concatenate([images[~is_rim], images[is_rim].sum(axis=0, keepdims=True)])


def block_sums(stack: NDArray | Array, blocks: int) -> NDArray:
    """(M, Ny, Nx) images of a detector divided into blocks, so many along each axis at most."""
    rows, columns = (np.arange(n) * blocks // n for n in stack.shape[-2:])
    block = rows[:, None] * blocks + columns
    return np.asarray(project(stack, block == np.unique(block)[:, None, None]))


def region_mean(stack: NDArray | Array, where: ArrayLike) -> NDArray:
    """(H, W) mean of the patterns at some positions; zeros if there are none."""
    where = np.asarray(where, bool)
    if isinstance(stack, np.ndarray):
        rows = [stack[y][own].sum(axis=0, dtype=float) for y, own in enumerate(where) if own.any()]
        total = sum(rows, np.zeros(stack.shape[2:]))
    else:
        total = np.asarray((stack * where[..., None, None]).sum(axis=(0, 1), dtype=float))
    return total / max(where.sum(), 1)


@dataclass(frozen=True, eq=False)
class BestDetector:
    """The virtual detector that separates two mean patterns best against counting noise.

    A pixel of mean counts a and b adds (a - b) w of signal and (a + b) w^2 / 2 of variance, so that
    w = (a - b) / (a + b) is best: H. H. Barrett, K. J. Myers, Foundations of Image Science (2004).

    Attributes
    ----------
    mask : (H, W) array
        Weight of each pixel, -1 to 1: ``s.virtual_stereo(masks=found.mask)`` is the image.
    contrast_to_noise, ring, disc : float
        Difference of the two regions at one position over its counting noise; the same for the best
        ring and the best disc about the beam, to compare.
    """

    mask: NDArray
    contrast_to_noise: float
    ring: float
    disc: float


def best_detector(one: ArrayLike, other: ArrayLike, centre: tuple[float, float]) -> BestDetector:
    """The `BestDetector` for two mean patterns in electrons; `centre` is that of the beam, px."""
    a, b = np.asarray(one, float), np.asarray(other, float)
    if a.shape != b.shape or a.ndim != 2 or min(a.min(), b.min()) < 0:
        raise ValueError(
            f"two mean patterns of one shape are needed, with counts of 0 or more; got {a.shape} "
            f"and {b.shape}."
        )
    difference, noise = a - b, (a + b) / 2
    mask = np.divide(difference, noise, out=np.zeros_like(a), where=noise > 0)
    best = float(np.sqrt((difference * mask).sum()))
    y, x = np.indices(a.shape)
    radius = np.hypot(x - centre[0], y - centre[1]).astype(int).ravel()
    signal = np.concatenate([[0], np.cumsum(np.bincount(radius, difference.ravel()))])
    variance = np.concatenate([[0], np.cumsum(np.bincount(radius, noise.ravel()))])
    # of all rings from one radius to another; the first row are discs
    spread = np.sqrt(np.maximum(np.abs(variance - variance[:, None]), 1e-30))
    rings = np.abs(signal - signal[:, None]) / spread
    mask /= np.abs(mask).max() or 1.0
    return BestDetector(mask, best, float(rings.max()), float(rings[0].max()))


def principal_images(scans: Sequence[np.ndarray]) -> list[np.ndarray]:
    """Three virtual images of each scan: the principal components of its patterns."""
    sums = []
    for scan in scans:
        own = np.sqrt(np.maximum(block_sums(scan, 8), 0) + 3 / 8)
        # What changes slowly over the scan is the motion of the beam on the detector.
        y, x = np.meshgrid(*(np.linspace(-1, 1, n) for n in own.shape[1:]), indexing="ij")
        slow = np.column_stack([part.ravel() for part in (x**0, x, y, x * y, x**2, y**2)])
        values = own.reshape(len(own), -1).T
        rest = values - slow @ np.linalg.lstsq(slow, values, rcond=None)[0]
        sums.append(rest.T.reshape(own.shape))
    flat = np.concatenate([own.reshape(len(own), -1) for own in sums], axis=1)
    vectors = np.linalg.eigh(np.cov(flat))[1].T[-3:]
    return [np.tensordot(vectors, own, 1) for own in sums]
