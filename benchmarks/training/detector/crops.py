"""From stored scenes to a batch: mirrors, lettering, degradation, and the weights of the pixels."""

from __future__ import annotations

import math

import torch
from torch import Tensor
from torch.nn import functional

from benchmarks.detection.scenes.foil import CLUTTER_BITS, FRINGE, IGNORE, LETTERING, UNCHECKED
from benchmarks.training import draws
from benchmarks.training.detector.fields import Fields
from benchmarks.training.detector.scenes import ANGLE, BITS, CORE, IMAGE, N_PLANES, RIDGE
from hyperspy_stereo.image.bad_pixels import LIMIT
from hyperspy_stereo.neural.line_finder import CLUTTER_CELL_PX

LETTERED_FRACTION = 0.2  # of the simulated crops; painted ones have their own lettering
MIN_LETTER_OPACITY = 0.3
UNCHECKED_WEIGHT = 0.3
FLANK_WEIGHT = 0.4  # of the pixels that touch a ridge, whose width is a convention
PAINTED_CORE_WEIGHT, PAINTED_LINE_CORE_WEIGHT = 0.5, 0.05  # painted lines have no known core
JPEG_BLOCK_PX = 8
LOCAL_WINDOW_PX = 31  # as in `normalised`


def make_batch(
    simulated: Tensor, letters: Tensor, painted: Tensor, unlabelled: Tensor
) -> dict[str, Tensor]:
    """Return the inputs, the targets and their weights, for crops in the order of the arguments.

    Parameters
    ----------
    simulated : (n, 5, H, W) uint8 Tensor
        The planes of `simulate`.
    letters : (n, 2, H, W) uint8 Tensor
        A lettering for each simulated crop, on black and on white.
    painted : (m, 3, H, W) uint8 Tensor
        The image, the bits and the ridge of painted scenes.
    unlabelled : (k, 1, H, W) Tensor
        Windows of measured pictures, from 0 to 1.
    """
    n_simulated = len(simulated)
    n_labelled = n_simulated + len(painted)
    planes = unlabelled.new_zeros(n_labelled + len(unlabelled), N_PLANES, *unlabelled.shape[2:])
    planes[:n_simulated] = _add_letters(simulated.float(), letters / 255)
    planes[n_simulated:n_labelled, :ANGLE] = painted[:, [IMAGE, BITS, RIDGE, RIDGE]]
    planes[n_labelled:, IMAGE] = 255 * unlabelled[:, 0]
    planes[n_labelled:, BITS] = IGNORE
    image, bits, ridge, core, angle = (mirror(planes) / 255).split(1, dim=1)
    bits = (255 * bits).round().byte()

    is_unchecked = (bits & UNCHECKED > 0) & (ridge < 0.5)
    weight = (bits & IGNORE == 0) * torch.where(is_unchecked, UNCHECKED_WEIGHT, 1.0)
    is_flank = (functional.max_pool2d(ridge, 3, 1, 1) > 0.7) & (ridge < 0.1)
    ridge_weight = weight * torch.where(is_flank, FLANK_WEIGHT, 1.0)
    is_near_line = functional.max_pool2d(ridge[n_simulated:], 5, 1, 2) > 0.5
    core_weight = weight.clone()
    core_weight[n_simulated:] *= torch.where(
        is_near_line, PAINTED_LINE_CORE_WEIGHT, PAINTED_CORE_WEIGHT
    )

    kinds = (bits & bits.new_tensor(CLUTTER_BITS)[:, None, None] > 0).float()
    clutter_weight = kinds.new_ones(*kinds.shape[:2], 1, 1)
    clutter_weight[:n_simulated, CLUTTER_BITS.index(FRINGE)] = 0  # they arise, but have no labels
    clutter_weight[n_labelled:] = 0
    doubled = 2 * math.pi * angle[:n_simulated]
    return {
        "channels": normalise_images(_degrade(image)),
        "lines": torch.cat([ridge, core], 1),
        "line_weight": torch.cat([ridge_weight, core_weight], 1),
        "direction": torch.cat([doubled.cos(), doubled.sin()], 1),
        "clutter": functional.avg_pool2d(kinds, CLUTTER_CELL_PX),
        "clutter_weight": clutter_weight,
    }


def mirror(planes: Tensor) -> Tensor:
    """Return the planes (n, 5, H, W) of scenes, mirrored at random, with their angles."""
    for axis in (2, 3):
        flipped = planes.flip(axis)
        flipped[:, ANGLE] *= -1
        planes = torch.where(draws.bernoulli(0.5, len(planes), 1, 1, 1), flipped, planes)
    transposed = planes.mT.clone()
    transposed[:, ANGLE] = 255 / 2 - transposed[:, ANGLE]
    return torch.where(draws.bernoulli(0.5, len(planes), 1, 1, 1), transposed, planes)


def normalise_images(images: Tensor) -> Tensor:
    """Return the channels (n, 2, H, W) that the package's `normalised` gives for each image."""
    step = max(1, min(images.shape[2:]) // 128)
    fractions = images.new_tensor([0.001, 0.05, 0.5, 0.95, 0.999])
    levels = images[..., ::step, ::step].flatten(1).quantile(fractions, dim=1)
    lowest, low, median, high, highest = levels[..., None, None, None]
    scale = torch.maximum(high - low, (highest - lowest) / LIMIT).clamp(min=1e-6)
    whole = ((images - median) / scale).clamp(-LIMIT, LIMIT)

    moments = torch.cat([whole, whole**2], 1)
    radius = LOCAL_WINDOW_PX // 2
    for _ in range(2):  # along the rows, and then along the columns
        padded = [moments[..., :radius].flip(-1), moments, moments[..., -radius:].flip(-1)]
        moments = functional.avg_pool2d(torch.cat(padded, -1), (1, LOCAL_WINDOW_PX), 1).mT
    mean, square = moments.chunk(2, 1)
    floor = whole.std((2, 3), keepdim=True) / 4 + 1e-6
    std = torch.maximum((square - mean**2).clamp(min=0).sqrt(), floor)
    return torch.cat([((whole - mean) / std).clamp(-LIMIT, LIMIT), whole], 1)


def _add_letters(planes: Tensor, letters: Tensor) -> Tensor:
    on_black, on_white = letters.unbind(1)
    is_lettered = draws.bernoulli(LETTERED_FRACTION, len(planes), 1, 1)
    opacity = (1 - on_white + on_black) * is_lettered
    is_covered = functional.max_pool2d(opacity, 3, 1, 1) > MIN_LETTER_OPACITY
    planes[:, IMAGE] = planes[:, IMAGE] * (1 - opacity) + 255 * on_black * is_lettered
    planes[:, BITS].masked_fill_(is_covered, LETTERING)
    planes[:, RIDGE : CORE + 1] *= ~is_covered[:, None]
    return planes


def _degrade(images: Tensor) -> Tensor:
    """Return images with another gamma, sharpness, lighting, noise, polarity and compression."""
    fields = Fields(len(images), images.shape[-1])
    images = images.clamp(0, 1) ** fields.log_uniform(0.75, 1.35)
    blurred = functional.avg_pool2d(images, 3, 1, 1, count_include_pad=False)
    images = torch.lerp(images, blurred, fields.bernoulli(0.35) * fields.uniform(-1, 1))
    images *= 1 + fields.bernoulli(0.3) * fields.uniform(0, 0.8) * fields.ramp()
    images += fields.bernoulli(0.4) * fields.log_uniform(0.003, 0.03) * fields.white_noise()
    images = torch.where(fields.bernoulli(0.35), 1 - images, images)
    compressed = _compress(images, fields.log_uniform(0.1, 0.9)[:, 0])
    return torch.where(fields.bernoulli(0.3), compressed, images)


def _compress(images: Tensor, coarseness: Tensor) -> Tensor:
    """Return images whose blocks have rounded cosine coefficients, as in a JPEG file."""
    k = draws.arange(JPEG_BLOCK_PX)
    cosines = functional.normalize(torch.cos(math.pi * (k + 0.5) * k[:, None] / JPEG_BLOCK_PX))
    transform = torch.kron(cosines, cosines)
    quanta = coarseness * (12 + 7 * (k + k[:, None]).view(-1, 1)) / 255
    blocks = functional.pixel_unshuffle(images, JPEG_BLOCK_PX)
    coefficients = (transform @ blocks.flatten(2) / quanta).round() * quanta
    return functional.pixel_shuffle((transform.T @ coefficients).view(blocks.shape), JPEG_BLOCK_PX)
