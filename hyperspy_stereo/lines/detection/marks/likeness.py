"""How much the pieces of line of one image resemble each other, and how marks spread by that."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from hyperspy_stereo.lines.detection.features import load_network
from hyperspy_stereo.lines.detection.network import Network, normalised, scale_shape
from hyperspy_stereo.lines.detection.passes import reduce_image
from hyperspy_stereo.lines.detection.pieces import Pieces
from hyperspy_stereo.neural.device import checked_device
from hyperspy_stereo.neural.tiles import resized

TILE_PX, TILE_MARGIN_PX = 448, 28
N_SAMPLES = 12  # along each piece
MIN_VARIANCE_FRACTION = 0.1  # of the mean variance, added to that of each channel
DIRECTION_SHARPNESS = 0.4
MARK_SHARPNESS = 2.0
MARK_DOUBT = 2.0  # that a mark asks for, with either sign
MARK_NOISE = 0.3  # variance, by which marks may contradict each other


@dataclass(frozen=True, eq=False)
class Appearances:
    """Unit vectors of what P pieces look like.

    Attributes
    ----------
    features : (P, n) ndarray
        How the activations of the U-Net for artefacts differ from their mean over all lines.
    directions : (P, 2) ndarray
        Cosine and sine of twice the angle of each piece.
    """

    features: np.ndarray
    directions: np.ndarray

    @classmethod
    def of(cls, activations: np.ndarray, pieces: Pieces) -> Appearances:
        """Return the appearances of pieces, from the result of `pool_activations`."""
        features = np.sqrt(activations.clip(0))
        weights = pieces.lengths * (pieces.doubts < 0) + 1e-6
        features -= np.average(features, axis=0, weights=weights)
        variance = np.average(features**2, axis=0, weights=weights)
        features /= np.sqrt(variance + MIN_VARIANCE_FRACTION * variance.mean() + 1e-12)

        steps = [np.diff(path, axis=0) @ (1, 1j) for path in pieces.paths]
        doubled = np.array([np.sum(each**2) for each in steps])
        return cls(_unit_rows(features), _unit_rows(np.column_stack([doubled.real, doubled.imag])))

    def compare(self, others: np.ndarray, sharpness: float) -> np.ndarray:
        """Return from 0 to 1 how much each piece resembles some `others`, (P, len(others))."""
        similarity = self.features @ self.features[others].T
        alignment = self.directions @ self.directions[others].T
        return np.exp(sharpness * (similarity - 1) + DIRECTION_SHARPNESS * (alignment - 1))


def view_at_scale(
    image: np.ndarray, is_valid: np.ndarray, scale: float, has_dark_lines: bool
) -> np.ndarray:
    """Return a finite image as the detector saw it: at its scale, filled, and with dark lines."""
    view, _ = reduce_image(np.asarray(image, np.float32), is_valid, min(scale, 1.0))
    view = resized(view, scale_shape(image.shape, scale))
    return view if has_dark_lines else -view


def describe_pieces(
    view: np.ndarray, pieces: Pieces, scale: float, device: str | None = None
) -> Appearances:
    """Return the appearances of some pieces in a `view_at_scale` of their image."""
    if not pieces.paths:
        return Appearances(np.zeros((0, 1)), np.zeros((0, 2)))
    return Appearances.of(pool_activations(view, pieces, scale, device), pieces)


def pool_activations(
    view: np.ndarray, pieces: Pieces, scale: float, device: str | None = None
) -> np.ndarray:
    """Return the mean activations (P, n) of the U-Net for artefacts along one piece or more."""
    network = load_network(checked_device(device))
    return _pool_along_pieces(network, normalised(view), pieces, scale)


def _pool_along_pieces(
    network: Network, channels: np.ndarray, pieces: Pieces, scale: float
) -> np.ndarray:
    """Return the mean (P, n) of all activations along each piece; empty tiles are skipped.

    The `channels` (c, h, w) show the image at a `scale`. There must be at least one piece.
    """
    import torch
    from torch.nn import functional

    fractions = (np.arange(N_SAMPLES) + 0.5) / N_SAMPLES
    points = np.vstack([path[(fractions * len(path)).astype(int)] for path in pieces.paths])
    points = (points + 0.5) * scale - 0.5
    size = np.array(channels.shape[:0:-1])
    n_tiles = np.maximum(np.ceil((size - 2 * TILE_MARGIN_PX) / (TILE_PX - 2 * TILE_MARGIN_PX)), 1)
    tile_of_point = ((points + 0.5) * n_tiles // size).clip(0, n_tiles - 1)

    samples, order = [], []
    for tile in np.unique(tile_of_point, axis=0):
        first = np.maximum(tile * size / n_tiles - TILE_MARGIN_PX, 0).astype(int)
        last = np.minimum((tile + 1) * size / n_tiles + TILE_MARGIN_PX, size).astype(int)
        extra = (first - last) % network.multiple
        part = channels[:, first[1] : last[1], first[0] : last[0]]
        part = np.pad(part, [(0, 0), (0, extra[1]), (0, extra[0])], mode="reflect")
        order.append(np.flatnonzero((tile_of_point == tile).all(axis=1)))
        grid = 2 * (points[order[-1]] - first + 0.5) / (last - first + extra) - 1
        with torch.inference_mode():
            at = torch.from_numpy(grid).float()[None, None]
            values = [
                functional.grid_sample(each.cpu(), at, padding_mode="border", align_corners=False)
                for each in network.activations(torch.from_numpy(part)[None])
            ]
            samples.append(torch.cat(values, dim=1)[0, :, 0].T.numpy())
    in_order = np.vstack(samples)[np.argsort(np.concatenate(order))]
    return in_order.reshape(len(pieces.paths), N_SAMPLES, -1).mean(axis=1)


def spread_marks(
    doubts: np.ndarray,
    marks: np.ndarray,
    appearances: Appearances,
    sharpness: float = MARK_SHARPNESS,
) -> np.ndarray:
    """Return the doubts (P,) after some `marks`, which are 1 for false, -1 for true, and else 0.

    The change of the doubts is a Gaussian process whose kernel is the likeness of two pieces.
    """
    marked = np.flatnonzero(marks)
    if len(marked) == 0:
        return doubts
    likeness = appearances.compare(marked, sharpness)
    wanted = marks[marked] * (MARK_DOUBT - marks[marked] * doubts[marked]).clip(0)
    amounts = np.linalg.solve(likeness[marked] + MARK_NOISE * np.eye(len(marked)), wanted)
    return np.where(marks == 0, doubts + likeness @ amounts, MARK_DOUBT * marks)


def _unit_rows(rows: np.ndarray) -> np.ndarray:
    return rows / (np.linalg.norm(rows, axis=1, keepdims=True) + 1e-6)
