"""The default detector, which says of each ridge whether it is a dislocation, or which clutter.

One output of the network traces whatever looks like a line, and another says whether it is one. A
rejected ridge is thus still known, and a user can bring it back.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy import ndimage
from scipy.special import expit

from hyperspy_stereo.image.boundaries import through_lines
from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.lines.detection.area.valid_area import blur_filling
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.enlarging import resample_lines
from hyperspy_stereo.lines.detection.network import Maps, normalised, scale_shape
from hyperspy_stereo.lines.detection.pieces import MAX_SURE_CLUTTER
from hyperspy_stereo.lines.detection.polarity import read_polarity
from hyperspy_stereo.neural.device import full_precision, working_precision
from hyperspy_stereo.neural.dinov2 import (
    CELL_PX,
    N_FEATURES,
    fold_cells,
    load_encoder,
    unfold_cells,
)
from hyperspy_stereo.neural.tiles import in_tiles, resized

if TYPE_CHECKING:
    from hyperspy_stereo.lines.detection.detector import Detector
    from hyperspy_stereo.lines.detection.finding import UNetSettings, View
    from hyperspy_stereo.neural.context_unet import ContextUNet

# The outputs of the network, which are logits.
RIDGE, DISLOCATION, CLUTTER = 0, 1, slice(2, None)
CLUTTER_GRID = np.s_[::2, ::2]  # the pixels in which the kinds of clutter are trained
KINDS_OF_CLUTTER = (Cause.BOUNDARY, Cause.TRACE, Cause.FRINGE, Cause.PARTICLE, Cause.LETTERING)
N_EXTENDED_KINDS = 2  # the first ones, whose areas enter the map of boundaries
TILE_CELLS, OVERLAP_CELLS = 64, 8
MIN_SIDE_PX = 10 * CELL_PX  # a smaller image is mirrored, since few cells give no context
ALONG_SIGMA_PX = 3.0  # over which the odds of a ridge are averaged
SECOND_SCALE = 0.6  # relative to that of the lines; it finds wide and beaded lines
AUGMENTED_SCALES = (0.85, 1.2)
MIN_UNSURE_PROBABILITY = 0.15  # that a removed ridge is a dislocation after all
MIN_RIDGE_PROBABILITY = 0.5  # of a look-alike that is traced


class Prediction(NamedTuple):
    """What the network says of each pixel (H, W).

    Attributes
    ----------
    ridge : ndarray
        Probability of the centre of a line or of a look-alike.
    log_odds : ndarray
        That such a ridge is a dislocation.
    clutter : (K, H, W) ndarray
        Log odds of each of the `KINDS_OF_CLUTTER`.
    """

    ridge: np.ndarray
    log_odds: np.ndarray
    clutter: np.ndarray

    @classmethod
    def average(cls, passes: Sequence[Prediction], scales: Sequence[float]) -> Prediction:
        """Return the mean of passes at some scales, in which each judges the ridges that it sees.

        A coarse pass cannot part close lines, so that its ridges count only by its pixels.
        """
        ridges = np.array([each.ridge for each in passes])
        weights = ridges + np.float32(1e-3)
        votes = np.sum(weights * [each.log_odds for each in passes], axis=0)
        log_odds = gaussian(votes, ALONG_SIGMA_PX) / gaussian(weights.sum(axis=0), ALONG_SIGMA_PX)
        ridge = np.average(ridges, axis=0, weights=np.square(scales))
        clutter = np.mean([each.clutter for each in passes], axis=0)
        return cls(ridge.astype(np.float32), log_odds, clutter)

    @property
    def line(self) -> np.ndarray:
        """Probability of the centre of a dislocation."""
        return self.ridge * expit(self.log_odds)

    @property
    def extended(self) -> np.ndarray:
        """Probability of a boundary, a slip trace or a fault."""
        return expit(self.clutter[:N_EXTENDED_KINDS].max(axis=0))

    def name_clutter(self, mask: np.ndarray) -> np.ndarray:
        """Return the `Cause` of the likeliest kind of clutter, for each pixel of a mask."""
        return np.array(KINDS_OF_CLUTTER, np.uint8)[self.clutter[:, mask].argmax(axis=0)]


class ContextNetwork:
    """A `ContextUNet` with its weights on a device, which asks DINOv2 about each image."""

    def __init__(self, module: ContextUNet, device: str) -> None:
        import torch

        from hyperspy_stereo.neural.unet import folded

        module.unet = folded(module.unet)
        self._device, self._dtype = device, working_precision(device)
        module = module.eval().to(device, self._dtype)
        # torch declares no call with memory_format alone
        self._module = module.to(memory_format=torch.channels_last)  # type: ignore[call-overload]

    def predict(self, image: np.ndarray, scale: float = 1.0) -> Prediction:
        """Return one pass over an image at some scale, on the image's own grid."""
        shape = image.shape[0], image.shape[1]
        logits = self._apply(resized(image, scale_shape(shape, scale)))
        ridge = expit(logits[RIDGE])
        if ridge.shape != shape:
            ridge = resample_lines(ridge, shape)
        clutter = np.array([resized(each, shape) for each in logits[CLUTTER, *CLUTTER_GRID]])
        return Prediction(ridge, resized(logits[DISLOCATION], shape), clutter)

    def predict_at_scales(
        self, image: np.ndarray, scales: Sequence[float], is_polarity_known: bool
    ) -> Prediction:
        """Return the mean of passes at some scales.

        The network finds lines of either polarity, but dark ones best. So the quickest pass comes
        first, and its lines tell whether the others should see the negative.
        """
        coarsest, *others = sorted(scales)
        first = self.predict(image, coarsest)
        if others and not is_polarity_known and not read_polarity(image, first.line).is_dark:
            image = -image
        passes = [first, *(self.predict(image, scale) for scale in others)]
        return Prediction.average(passes, [coarsest, *others])

    def _apply(self, image: np.ndarray) -> np.ndarray:
        height, width = image.shape
        margins = [(0, max(-side % CELL_PX, MIN_SIDE_PX - side)) for side in image.shape]
        padded = np.pad(image, margins, mode="symmetric")
        tokens = load_encoder(self._device).encode(padded)
        cells = np.concatenate([tokens, fold_cells(normalised(padded))])
        logits = in_tiles(self._apply_to_tile, cells, TILE_CELLS, OVERLAP_CELLS, multiple=1)
        return unfold_cells(logits)[:, :height, :width]

    def _apply_to_tile(self, cells: np.ndarray) -> np.ndarray:
        import torch

        with torch.inference_mode(), full_precision(self._device):
            tokens, channels = (
                torch.from_numpy(each)[None].to(self._device, self._dtype)
                for each in (cells[:N_FEATURES], unfold_cells(cells[N_FEATURES:]))
            )
            context = self._module.context(tokens.permute(0, 2, 3, 1))
            logits = self._module(channels.contiguous(memory_format=torch.channels_last), *context)
        return fold_cells(logits[0].cpu().numpy())


def predict_with_context(
    detector: Detector, view: View, settings: UNetSettings
) -> tuple[Maps, np.ndarray]:
    """Return the probabilities of lines and of clutter, and the `Cause` of each removed pixel."""
    assert detector.context is not None
    factors = [1.0, *[SECOND_SCALE] * settings.second_look, *AUGMENTED_SCALES * settings.augment]
    scales = view.given_scales or [factor * view.enlargement for factor in factors]
    image = blur_filling(view.image, view.is_dead)
    prediction = detector.context.predict_at_scales(image, scales, view.is_polarity_known)
    return sort_ridges(prediction, detector, settings.straight_boundaries)


def sort_ridges(
    prediction: Prediction, detector: Detector, straight_boundaries: bool
) -> tuple[Maps, np.ndarray]:
    """Return the maps of lines and of clutter, and the causes, for a prediction.

    Without `straight_boundaries`, a ridge that runs straight through the image is a dislocation.
    """
    probability = expit(prediction.log_odds)
    if not straight_boundaries:
        probability[through_lines(prediction.ridge, 1 - probability)] = 1
    line, _ = detector.calibrate((prediction.ridge * probability, probability))
    is_line = line > detector.threshold

    # The flanks of a line are no look-alike.
    is_removed = prediction.ridge > MIN_RIDGE_PROBABILITY
    is_removed &= (probability < 1 - MAX_SURE_CLUTTER) & ~ndimage.maximum_filter(is_line, 3)
    causes = np.zeros(line.shape, np.uint8)
    causes[is_removed] = prediction.name_clutter(is_removed)
    causes[is_removed & (probability > MIN_UNSURE_PROBABILITY)] = Cause.UNSURE
    clutter = np.where(is_line | is_removed, 1 - probability, prediction.extended)
    return (line, clutter), causes
