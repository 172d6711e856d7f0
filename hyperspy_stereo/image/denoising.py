"""Denoising of low-dose images by a network that learns from the images themselves."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from copy import deepcopy
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage
from tqdm import tqdm

from hyperspy_stereo.geometry.affine import apply_affine
from hyperspy_stereo.image.noise.sparse_counts import find_sparse_counts
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

MIN_GAIN_SIGNIFICANCE = 2.0  # in standard errors, of the network over the blur on held-out tiles
# Differences of these orders respond alike to white noise, and the first more to anything else.
WHITENESS_ORDERS, MAX_COLOUR = (2, 8), 1.04

#: Draws noise like that of the images.
Noise = Callable[[np.random.Generator], NDArray[np.float32]]


@dataclass(frozen=True)
class DenoisingSettings:
    """How the network learns; chosen on simulated pairs of 15 and 300 electrons per pixel."""

    # px, the blurs that the network may start from.
    blurs: tuple[float, ...] = (0.5, 0.7, 1.0, 1.4, 2.0, 2.8, 4.0, 5.6, 8.0, 11.0)
    blur_refinements: tuple[float, ...] = (0.8, 0.9, 1.0, 1.12)
    # Crops per step, and their side, px: on larger ones the network memorises the noise.
    batch: int = 16
    side: int = 48
    # Channels at 1/2, 1/4 and 1/8 of the resolution.
    widths: tuple[int, ...] = (32, 48, 64)
    rate: float = 3e-3
    # Views that the network is given at once: each adds information on the specimen.
    together: int = 4
    # Noise that is added to the input, relative to that of the images.
    added: float = 0.5
    # Share of the known pixels that are hidden from the network if others are missing.
    hidden: float = 0.3
    # Side (px) and share of the tiles that are held out to test the network every so many steps.
    tile: int = 12
    tested: float = 0.15
    test_every: int = 50
    # Noise draws per test; fewer above 256 x 256 px.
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
    """Blur (V, H, W) images as far as that helps, and train a network to correct the blur.

    ``noise(rng)`` draws new noise z, like that of the images y, for all views.
    From y + a z the network predicts y - z / a, whose
    noise is independent, so all it can learn is the specimen (T. Pang et al., CVPR (2021) 2043,
    "Recorrupted-to-recorrupted"). The width of the blur is chosen in the same way, and the best of
    all `steps` is kept, which may be the plain blur; a warning says if it is not clearly better.

    Pixels outside the (H, W) mask `known` are filled in; only those `inside` are learned from. The
    views are those of `frames` recordings, one recording after the other.
    """
    import torch

    from hyperspy_stereo.neural.unet import ResidualUNet

    shape = views.shape[1:]
    recorded = np.ones(shape, bool) if known is None else known
    counted = recorded if inside is None else recorded & inside
    smooth = blurred(views, recorded, 2)[:, counted]
    offset, spread = np.float32(smooth.mean()), max(float(smooth.std()), 1e-12)
    scaled = ((views - offset) / spread).astype(np.float32)
    rng = np.random.default_rng(0)

    def recorrupted() -> tuple[NDArray, NDArray]:
        """Images with added noise, and targets whose noise is independent of theirs."""
        drawn = noise(rng) / np.float32(spread)
        return scaled + SETTINGS.added * drawn, scaled - drawn / SETTINGS.added

    per_frame = len(views) // frames
    together = min(SETTINGS.together, per_frame)
    groups = [
        np.arange(together) + frame * per_frame + min(first, per_frame - together)
        for frame in range(frames)
        for first in range(0, per_frame, together)
    ]
    # several draws, because the noise of the targets hides how good a prediction is
    draws = int(np.ceil(SETTINGS.tests * min(256**2 / recorded.size, 1)))
    tests = [
        (noisy[group], truth[group])
        for noisy, truth in (recorrupted() for _ in range(draws))
        for group in groups[:: len(groups) // 4 + 1]
    ]

    def error(width: float) -> float:
        found = [(blurred(noisy, recorded, width) - truth)[:, counted] for noisy, truth in tests]
        return float(np.mean(np.square(found)))

    coarse_width = min(SETTINGS.blurs, key=error)
    width = min(coarse_width * np.array(SETTINGS.blur_refinements), key=error)
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        network = ResidualUNet(SETTINGS.widths, 2 * together + 1, together)
    network.to(memory_format=torch.channels_last)  # type: ignore[call-overload]
    for parameter in network.head.parameters():  # it starts as the plain blur
        torch.nn.init.zeros_(parameter)

    def corrected(noisy: NDArray, down: int = 0, right: int = 0) -> NDArray:
        """Denoise one group of views, with the network's grid shifted by some pixels."""
        multiple, (rows, columns) = network.multiple, shape
        smooth = blurred(noisy, recorded, width)
        given = np.concatenate([noisy * recorded, smooth, recorded[None]]).astype(np.float32)
        padding = (
            (0, 0),
            (down, -(rows + down) % multiple),
            (right, -(columns + right) % multiple),
        )
        given = np.pad(given, padding, mode="reflect")
        network.eval()
        with torch.no_grad():
            change = network(torch.from_numpy(given)[None])[0].numpy()
        network.train()
        return np.asarray(smooth + change[:, down : down + rows, right : right + columns])

    tiles = rng.random([n // SETTINGS.tile + 1 for n in shape]) < SETTINGS.tested
    tested = tiles.repeat(SETTINGS.tile, 0).repeat(SETTINGS.tile, 1)[: shape[0], : shape[1]]
    learned, tested = counted & ~tested, counted & tested

    def validation_residuals() -> NDArray:
        """Residuals (images, pixels) in the held-out tiles."""
        return np.vstack([(corrected(noisy) - truth)[:, tested] for noisy, truth in tests])

    best = of_blur = validation_residuals()
    state = deepcopy(network.state_dict())
    optimiser = torch.optim.AdamW(network.parameters(), SETTINGS.rate, foreach=True)
    rates = torch.optim.lr_scheduler.OneCycleLR(optimiser, SETTINGS.rate, total_steps=steps)
    batches = _batches(
        recorrupted, groups, recorded, learned, width, 0 if known is None else SETTINGS.hidden, rng
    )
    for step in tqdm(range(steps), "denoising", disable=not show_progressbar):
        batch = torch.from_numpy(next(batches))
        x, y, weight = batch.split([network.inputs, together, 1], dim=1)
        loss = (weight * (network(x) - y) ** 2).mean()
        optimiser.zero_grad()
        loss.backward()
        optimiser.step()
        rates.step()
        if (step + 1) % SETTINGS.test_every == 0 or step + 1 == steps:
            now = validation_residuals()
            if np.mean(now**2) < np.mean(best**2):
                best, state = now, deepcopy(network.state_dict())

    _warn_if_no_gain(np.mean(of_blur**2 - best**2, axis=0), width)
    if known is None:
        _warn_if_not_white(views, noise(rng), counted)
    plain = blurred(views, recorded, width)
    if best is of_blur:
        return plain
    network.load_state_dict(state)
    clean = np.zeros(views.shape, np.float32)
    # each pixel once in each corner of the 2 x 2 px that the network predicts at once
    for corner in ((0, 0), (0, 1), (1, 0), (1, 1)):
        noisy, _ = recorrupted()
        for group in groups:
            clean[group] = clean[group] + corrected(noisy[group], *corner)
    repeats = 4 * np.bincount(np.concatenate(groups), minlength=len(views))[:, None, None]
    # On a texture without shapes, a part of the network's correction does better than all of it.
    correction = of_blur - best
    weight = np.clip(np.sum(of_blur * correction) / np.sum(correction**2), 0, 1)
    by_network = clean * (spread / repeats) + offset
    return np.asarray(plain + weight * (by_network - plain), np.float32)


def _warn_if_no_gain(gains: NDArray, width: float) -> None:
    """Warn unless the network has clearly lowered the squared errors of the held-out pixels."""
    if gains.mean() <= MIN_GAIN_SIGNIFICANCE * gains.std() / np.sqrt(len(gains)):
        report_doubt(
            f"The network could not be shown to beat a Gaussian blur of {width:.2g} px, so the "
            "result may be no better than that. It learns more from a larger image, from more "
            "views, or in more steps.",
            ImageQualityWarning,
        )


def _warn_if_not_white(views: NDArray, drawn_noise: NDArray, counted: NDArray[np.bool_]) -> None:
    """Warn if the finest detail of some images is unlike the noise that was estimated from it."""
    ratios = []
    for order in WHITENESS_ORDERS:
        half = order // 2
        is_inner = ndimage.minimum_filter(counted, order + 1)[half:-half, half:-half]
        if not is_inner.any():
            return
        own, drawn = (
            np.abs(np.diff(np.diff(images, order, axis=1), order, axis=2)[:, is_inner]).mean()
            for images in (views[:4].astype(np.float32), drawn_noise[:4])
        )
        ratios.append(own / max(drawn, 1e-30))
    if ratios[0] > (MAX_COLOUR + 3 / np.sqrt(counted.sum())) * ratios[1]:
        report_doubt(
            "The noise cannot be told from the finest detail: neighbouring pixels share it, or the "
            "specimen has a texture as fine. The result may be worse than a blur. If the camera or "
            "an earlier step has blurred the images, bin them first.",
            ImageQualityWarning,
        )


def _batches(
    recorrupted: Callable[[], tuple[NDArray, NDArray]],
    groups: list[NDArray],
    recorded: NDArray[np.bool_],
    learned: NDArray[np.bool_],
    width: float,
    hidden: float,
    rng: np.random.Generator,
) -> Iterator[NDArray[np.float32]]:
    """Batches of crops: inputs, targets, and the mask of the loss."""
    shape = recorded.shape
    # multiples of 8, as a network of three levels needs
    sides = [min(SETTINGS.side, n // 8 * 8) for n in shape]
    crops = len(groups) * recorded.size / (sides[0] * sides[1])
    while True:
        noisy, target = recorrupted()
        shown = recorded & (rng.random(shape) >= hidden)
        smooth = blurred(noisy, shown, width)
        # each pixel is used about once per noise draw
        for _ in range(max(round(crops / SETTINGS.batch), 1)):
            batch = []
            for _ in range(SETTINGS.batch):
                # mirroring left and right also reverses the order of the views
                down, across = rng.choice([-1, 1], 2)
                group = groups[rng.integers(len(groups))][::across]
                rows, columns = (
                    (rng.integers(n - side + 1) + np.arange(side))[::flip]
                    for n, side, flip in zip(shape, sides, (down, across), strict=True)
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
    """Estimate the noise of (V, H, W) images at each intensity; return a function that draws it."""
    shape = views.shape[1:]
    positions = None
    # Views that were interpolated from a scan have noise that neighbouring pixels share.
    if to_scan is not None and scan_shape and not np.allclose(to_scan, to_scan.round(), atol=1e-3):
        pixels = np.indices(shape)[::-1].reshape(2, -1).T
        positions = apply_affine(to_scan, pixels).T[::-1].reshape(2, *shape)

    def unit(rng: np.random.Generator) -> NDArray[np.float32]:
        if positions is None:
            return rng.standard_normal(views.shape, dtype=np.float32)
        fields = rng.standard_normal((len(views), *(scan_shape or shape)))
        resampled = [
            ndimage.map_coordinates(f, positions, order=3, mode="grid-wrap") for f in fields
        ]
        return np.array(resampled, np.float32)

    recorded = np.ones(shape, bool) if known is None else known
    if positions is None and (electrons := find_sparse_counts(views, recorded)) is not None:
        # Normal noise on a few counts can be rounded away: a network would learn that instead.
        kept_fraction = 1 / (1 + SETTINGS.added**2)
        return lambda rng: electrons.draw_thinning(rng, kept_fraction) / SETTINGS.added

    # High-pass filters; the second needs only two known neighbours.
    for kernel in (np.outer([1, -2, 1], [1, -2, 1]), np.array([[0, 1, -1]])):
        whole = ndimage.binary_erosion(recorded, kernel != 0)
        if whole.sum() > 500:
            break

    def fine(images: NDArray) -> NDArray:
        filtered = [ndimage.correlate(np.asarray(image, float), kernel) for image in images]
        return np.abs(np.stack(filtered)[:, whole])

    smooth = blurred(views, recorded, 2)
    levels, rest = smooth[:, whole], fine(views)
    own = float(np.median(fine(unit(np.random.default_rng(0)))))
    edges = np.quantile(levels, np.linspace(0, 1, 9))
    bins = np.clip(np.searchsorted(edges, levels, "right") - 1, 0, 7)
    centres = np.array([np.median(levels[bins == k]) for k in np.unique(bins)])
    strength = np.array([np.median(rest[bins == k]) for k in np.unique(bins)]) / own
    sigma = np.where(recorded, np.interp(smooth, centres, strength), 0).astype(np.float32)
    return lambda rng: sigma * unit(rng)
