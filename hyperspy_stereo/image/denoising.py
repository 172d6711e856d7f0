"""Cleaner images of few electrons, by a network that learns from the images themselves."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from copy import deepcopy
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage
from tqdm.auto import tqdm

from hyperspy_stereo.geometry.affine import apply_affine

#: Draws noise like that of the images.
Noise = Callable[[np.random.Generator], NDArray[np.float32]]


@dataclass(frozen=True)
class DenoisingSettings:
    """How the network learns; chosen on simulated pairs of 15 and 300 electrons per pixel."""

    # px, of the blurs that the network may begin with.
    blurs: tuple[float, ...] = (0.5, 0.7, 1.0, 1.4, 2.0, 2.8, 4.0, 5.6, 8.0, 11.0)
    # Crops in a step, and their side, px: in larger ones it learns the noise by heart.
    batch: int = 16
    side: int = 48
    # Channels at 1/2, 1/4 and 1/8 of the resolution.
    widths: tuple[int, ...] = (32, 48, 64)
    rate: float = 3e-3
    # Views that the network is given at once: each shows the specimen once more.
    together: int = 4
    # Noise that is added to what the network is given, over that of the images.
    added: float = 0.5
    # Share of the known pixels that are hidden from it, where others are missing.
    hidden: float = 0.3
    # Side (px) and share of the tiles that are not learned from: every so many steps they tell how
    # good the network is.
    tile: int = 12
    tested: float = 0.15
    test_every: int = 50
    # How often they are looked at, each time with other noise; less often above 256 x 256 px.
    tests: int = 4


SETTINGS = DenoisingSettings()


def denoised(
    views: NDArray,
    noise: Noise,
    known: NDArray[np.bool_] | None = None,
    inside: NDArray[np.bool_] | None = None,
    frames: int = 1,
    steps: int = 600,
    show_progressbar: bool = False,
) -> NDArray[np.float32]:
    """Blur images as far as that helps, and train a network on them to correct the blur.

    Noise z like that of the images y is added: from y + a z it has to guess y - z / a, whose noise
    is independent, so that all it can learn is the specimen (T. Pang et al., CVPR (2021) 2043,
    "Recorrupted-to-recorrupted"). The width of the blur is found in the same way.

    Parameters
    ----------
    views : (V, H, W) ndarray
        Images of one specimen; those of each frame after one another.
    noise : callable
        ``noise(rng)`` draws the noise of all views once more, (V, H, W); see `image_noise`.
    known : (H, W) ndarray of bool, optional
        Pixels that were recorded; the others are filled.
    inside : (H, W) ndarray of bool, optional
        Pixels that show the specimen: only they are learned from.
    frames : int
        Recordings of V / frames views each. Default 1.
    steps : int
        Of the training; 600 take a minute on two cores. The best one counts.
    show_progressbar : bool

    Returns
    -------
    (V, H, W) float32 ndarray
        Where the network finds no more than the blur, what the blur leaves.
    """
    import torch

    from hyperspy_stereo.lines.unet import ResidualUNet

    shape = views.shape[1:]
    seen = np.ones(shape, bool) if known is None else known
    counted = seen if inside is None else seen & inside
    smooth = blurred(views, seen, 2)[:, counted]
    middle, spread = np.float32(smooth.mean()), float(max(smooth.std(), 1e-12))
    scaled = ((views - middle) / spread).astype(np.float32)
    rng = np.random.default_rng(0)

    def recorrupted() -> tuple[NDArray, NDArray]:
        """Images with more noise, and such whose noise is independent of that."""
        drawn = noise(rng) / np.float32(spread)
        return scaled + SETTINGS.added * drawn, scaled - drawn / SETTINGS.added

    own = len(views) // frames
    together = min(SETTINGS.together, own)
    groups = [
        np.arange(together) + frame * own + min(first, own - together)
        for frame in range(frames)
        for first in range(0, own, together)
    ]
    # several times, as their own noise hides how good an answer is
    draws = int(np.ceil(SETTINGS.tests * min(256**2 / seen.size, 1)))
    tests = [
        (noisy[group], truth[group])
        for noisy, truth in (recorrupted() for _ in range(draws))
        for group in groups[:: len(groups) // 4 + 1]
    ]

    def error(width: float) -> float:
        found = [(blurred(noisy, seen, width) - truth)[:, counted] for noisy, truth in tests]
        return float(np.mean(np.square(found)))

    width = min(SETTINGS.blurs, key=error)
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        network = ResidualUNet(SETTINGS.widths, 2 * together + 1, together)
    network.to(memory_format=torch.channels_last)  # type: ignore[call-overload]
    for parameter in network.head.parameters():  # the blur is what it begins with
        torch.nn.init.zeros_(parameter)

    def corrected(noisy: NDArray, down: int = 0, right: int = 0) -> NDArray:
        """What blur and network make of views that belong together, moved by some pixels."""
        fit, (rows, columns) = network.multiple, shape
        smooth = blurred(noisy, seen, width)
        given = np.concatenate([noisy * seen, smooth, seen[None]]).astype(np.float32)
        rim = ((0, 0), (down, -(rows + down) % fit), (right, -(columns + right) % fit))
        given = np.pad(given, rim, mode="reflect")
        network.eval()
        with torch.no_grad():
            change = network(torch.from_numpy(given)[None])[0].numpy()
        network.train()
        return np.asarray(smooth + change[:, down : down + rows, right : right + columns])

    tiles = rng.random([n // SETTINGS.tile + 1 for n in shape]) < SETTINGS.tested
    tested = tiles.repeat(SETTINGS.tile, 0).repeat(SETTINGS.tile, 1)[: shape[0], : shape[1]]
    learned, tested = counted & ~tested, counted & tested

    def left() -> float:
        """Mean square of what is wrong where nothing was learned."""
        found = [(corrected(noisy) - truth)[:, tested] for noisy, truth in tests]
        return float(np.mean(np.square(found)))

    best, state = left(), deepcopy(network.state_dict())
    optimiser = torch.optim.AdamW(network.parameters(), SETTINGS.rate, foreach=True)
    rates = torch.optim.lr_scheduler.OneCycleLR(optimiser, SETTINGS.rate, total_steps=steps)
    lessons = _lessons(
        recorrupted, groups, seen, learned, width, 0 if known is None else SETTINGS.hidden, rng
    )
    for step in tqdm(range(steps), "denoising", disable=not show_progressbar):
        batch = torch.from_numpy(next(lessons))
        x, y, weight = batch.split([network.inputs, together, 1], dim=1)
        loss = (weight * (network(x) - y) ** 2).mean()
        optimiser.zero_grad()
        loss.backward()
        optimiser.step()
        rates.step()
        if (step + 1) % SETTINGS.test_every == 0 or step + 1 == steps:
            now = left()
            if now < best:
                best, state = now, deepcopy(network.state_dict())

    network.load_state_dict(state)
    clean = np.zeros(views.shape, np.float32)
    # each pixel once in each corner of the 2 x 2 px that the network makes at once
    for corner in ((0, 0), (0, 1), (1, 0), (1, 1)):
        noisy, _ = recorrupted()
        for group in groups:
            clean[group] = clean[group] + corrected(noisy[group], *corner)
    often = 4 * np.bincount(np.concatenate(groups), minlength=len(views))[:, None, None]
    return np.asarray(clean * (spread / often) + middle, np.float32)


def _lessons(
    recorrupted: Callable[[], tuple[NDArray, NDArray]],
    groups: list[NDArray],
    seen: NDArray[np.bool_],
    learned: NDArray[np.bool_],
    width: float,
    hidden: float,
    rng: np.random.Generator,
) -> Iterator[NDArray[np.float32]]:
    """Crops: what the network is given, what it has to guess, and where that counts."""
    shape = seen.shape
    # such as any network of three levels can take
    sides = [min(SETTINGS.side, n // 8 * 8) for n in shape]
    crops = len(groups) * seen.size / (sides[0] * sides[1])
    while True:
        noisy, target = recorrupted()
        shown = seen & (rng.random(shape) >= hidden)
        smooth = blurred(noisy, shown, width)
        # each pixel is seen about once with the same noise
        for _ in range(max(round(crops / SETTINGS.batch), 1)):
            batch = []
            for _ in range(SETTINGS.batch):
                # left and right change places together with the views from there
                down, across = rng.choice([-1, 1], 2)
                group = groups[rng.integers(len(groups))][::across]
                rows, columns = (
                    (rng.integers(n - side + 1) + np.arange(side))[::turn]
                    for n, side, turn in zip(shape, sides, (down, across), strict=True)
                )
                crop, plane = np.ix_(group, rows, columns), np.ix_(rows, columns)
                given = [noisy[crop] * shown[plane], smooth[crop], shown[plane][None]]
                wanted = [target[crop] - smooth[crop], learned[plane][None]]
                batch.append(np.concatenate([*given, *wanted]))
            yield np.stack(batch).astype(np.float32)


def blurred(views: NDArray, known: NDArray[np.bool_], width: float) -> NDArray[np.float32]:
    """(V, H, W) images after a Gaussian blur of some px, from the known pixels alone."""
    weight = np.maximum(ndimage.gaussian_filter(known.astype(np.float32), width), 1e-6)
    shown = np.where(known, views, 0).astype(np.float32)
    return np.asarray(ndimage.gaussian_filter(shown, (0, width, width)) / weight)


def image_noise(
    views: NDArray,
    to_scan: NDArray | None = None,
    scan_shape: tuple[int, int] | None = None,
    known: NDArray[np.bool_] | None = None,
) -> Noise:
    """Learn the noise of images: how strong it is at each level, and how pixels share it.

    Parameters
    ----------
    views : (V, H, W) ndarray
        The images.
    to_scan : (2, 3) ndarray, optional
        From their pixels to those of the scan that they were interpolated from; by default they
        are as recorded, with noise of its own in each pixel.
    scan_shape : (int, int), optional
        Of that scan.
    known : (H, W) ndarray of bool, optional
        Pixels that were recorded; the others have no noise.

    Returns
    -------
    callable
        ``noise(rng)`` draws it for all views, (V, H, W) float32.

    Examples
    --------
    >>> rng = np.random.default_rng(0)
    >>> noise = image_noise(rng.poisson(100, (2, 128, 128)))
    >>> bool(abs(noise(rng).std() - 10) < 0.5)
    True
    """
    shape = views.shape[1:]
    places = None
    if to_scan is not None and scan_shape is not None and not _on_pixels(to_scan):
        pixels = np.indices(shape)[::-1].reshape(2, -1).T
        places = apply_affine(to_scan, pixels).T[::-1].reshape(2, *shape)

    def unit(rng: np.random.Generator) -> NDArray[np.float32]:
        if places is None:
            return rng.standard_normal(views.shape, dtype=np.float32)
        fields = rng.standard_normal((len(views), *(scan_shape or shape)))
        turned = [ndimage.map_coordinates(f, places, order=3, mode="grid-wrap") for f in fields]
        return np.array(turned, np.float32)

    # Filters that slow changes do not pass: the second one needs but two known neighbours.
    seen = np.ones(shape, bool) if known is None else known
    for kernel in (np.outer([1, -2, 1], [1, -2, 1]), np.array([[0, 1, -1]])):
        whole = ndimage.binary_erosion(seen, kernel != 0)
        if whole.sum() > 500:
            break

    def fine(images: NDArray) -> NDArray:
        filtered = [ndimage.correlate(np.asarray(image, float), kernel) for image in images]
        return np.abs(np.stack(filtered)[:, whole])

    smooth = blurred(views, seen, 2)
    levels, rest = smooth[:, whole], fine(views)
    own = float(np.median(fine(unit(np.random.default_rng(0)))))
    edges = np.quantile(levels, np.linspace(0, 1, 9))
    bins = np.clip(np.searchsorted(edges, levels, "right") - 1, 0, 7)
    centres = np.array([np.median(levels[bins == k]) for k in np.unique(bins)])
    strength = np.array([np.median(rest[bins == k]) for k in np.unique(bins)]) / own
    sigma = np.where(seen, np.interp(smooth, centres, strength), 0).astype(np.float32)
    return lambda rng: sigma * unit(rng)


def _on_pixels(to_scan: NDArray) -> bool:
    """Whether pixels lie on those of the scan, so that nothing was interpolated."""
    return bool(np.allclose(to_scan, np.round(to_scan), atol=1e-3))
