"""What the network reads: the rows of a light field refocused on one plane, and cues of depth.

In a plane at the depth of a feature all views of a row agree. Off that depth their first moment
along the row is the gradient of their mean times the error of depth, so that the product of the two
says how far the feature is from the plane, and on which side.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from hyperspy_stereo.engines.light_field.field import LightField
from hyperspy_stereo.engines.light_field.filters import blur, shifted_sums
from hyperspy_stereo.scan.light_field import N_ROWS

N_FEATURES, N_SETTINGS = 12 * N_ROWS + 16, 2 * N_ROWS + 12
CONTRAST_FLOOR = 0.02  # rows with less noise than this are not amplified further
USUAL_BASELINE = 0.5  # standard deviation of the incidences within a row, disc radii
# Blurs in px before a gradient is taken, and over which its products are then averaged.
FINE_SIGMAS, COARSE_SIGMAS = (0.7, 1.2), (1.6, 2.2)
LEVEL_GAIN = 5.0
NOISE_ENERGY = 0.02  # about the squared gradient of noise
# Sharp lines leave the range of a linear cue 1.5 px from its plane. So two more planes, this far
# above and below, add their sums over all rows.
SIDE_PLANE_PX = 2.0
USUAL_STEP_NM, USUAL_ANGLE_MRAD, USUAL_SHIFT_PX = 3.0, 45.0, 4.0  # scale the settings to about 1
USUAL_VOLTAGE_KV, USUAL_BAND_MRAD = 200.0, 13.0


@dataclass(frozen=True)
class Optics:
    """What the network is told about a scan. Shifts are px of parallax at the rim of the disc."""

    step: float | None  # nm; None if the scan is not calibrated
    convergence_angle: float  # mrad
    defocus: float = 0.0  # depth 0 of the light field, below the focus of the probe
    spherical: float = 0.0  # by which the lens had moved the rim, before it was corrected
    voltage: float | None = None  # kV
    band_width: float | None = None  # mrad, between the edges of the Kikuchi band

    def inverted(self) -> Optics:
        """Return the optics for a scan rotation that differs by 180 degrees."""
        return replace(self, defocus=-self.defocus, spherical=-self.spherical)


@dataclass(frozen=True, eq=False)
class RowMoments:
    """The sums over the views of each row that the cues are made of."""

    weights: np.ndarray  # (3, R, C): for the mean, and the first and second moment; alike in noise
    along: np.ndarray  # (R, C) incidence of each view, disc radii
    across: np.ndarray  # (R,) incidence of each row
    lever: np.ndarray  # (R, 1, 1): its baseline relative to the usual one
    noise: np.ndarray  # (R,) standard deviation of its mean contrast

    @classmethod
    def of(cls, field: LightField) -> RowMoments:
        """Return the moments that suit the noise and the missing views of a light field."""
        weight = field.weight.numpy()
        along, across = np.moveaxis(field.incidence.numpy(), -1, 0)
        row_weight = np.maximum(weight.sum(axis=1), 1e-12)
        fraction = weight / row_weight[:, None]

        def mean(values: np.ndarray) -> np.ndarray:
            return (fraction * values).sum(axis=1, keepdims=True)

        offset = along - mean(along)
        baseline = np.sqrt(mean(offset**2))
        linear = offset / np.maximum(baseline, 0.05)
        quadratic = linear**2 - mean(linear**2) - mean(linear**3) * linear
        quadratic /= np.maximum(np.sqrt(mean(quadratic**2)), 0.05)
        noise = row_weight**-0.5
        gain = (2 * noise**2 + CONTRAST_FLOOR**2) ** -0.5
        weights = np.stack([np.ones_like(linear), linear, quadratic]) * fraction * gain[:, None]
        return cls(weights, along, mean(across)[:, 0], baseline[..., None] / USUAL_BASELINE, noise)

    def images(self, contrast: np.ndarray, depth: float, margin: int, count: int) -> np.ndarray:
        """Return the first `count` moments (count, R, H, W) of views refocused at `depth`."""
        shifts = depth * self.along, depth * self.across
        return shifted_sums(contrast, self.weights[:count], *shifts, margin)


def network_input(
    field: LightField, depth: float, optics: Optics, margin: int
) -> tuple[Tensor, Tensor]:
    """Return the features (N_FEATURES, h, w) of the plane at `depth`, and the settings.

    The features have half the resolution. A `margin` of the views (px, even) is left out on all
    sides.
    """
    rows, contrast = RowMoments.of(field), field.contrast.contiguous().numpy()
    mean, moment, second_moment = rows.images(contrast, depth, margin, 3)
    channels = [*plane_cues(mean, moment, rows.lever), 2 * _binned(second_moment)]
    channels.append(_parallax_sideways(blur(mean, FINE_SIGMAS[0]), moment, rows.lever))
    for side in (-SIDE_PLANE_PX, SIDE_PLANE_PX):
        mean, moment = rows.images(contrast, depth + side, margin, 2)
        smooth = blur(mean, FINE_SIGMAS[0])
        _, along, energy = parallax_along(smooth, moment, rows.lever, FINE_SIGMAS)
        _, across = parallax_across(smooth)
        # The rows far from the band show what lies on the faces.
        outer = np.delete(energy, np.s_[3:-3], axis=0)
        strengths = [np.sqrt(part.sum(axis=0, keepdims=True)) for part in (energy, outer)]
        channels += [along, across, *strengths, _binned(smooth.mean(axis=0, keepdims=True))]
    channels.append(local_maps(field, margin))
    features = np.concatenate(channels, dtype=np.float32)
    for channel in features:  # one at a time stays in the processor's cache
        channel /= np.sqrt(1 + np.abs(channel))
    return torch.from_numpy(features), _settings(field, rows, depth, optics)


def local_maps(field: LightField, margin: int) -> np.ndarray:
    """Return the local rocking curve and where the scan lies, at half the resolution."""
    height, width = field.shape
    inner = ..., slice(margin, height - margin), slice(margin, width - margin)
    maps = torch.cat([LEVEL_GAIN * field.levels[inner], field.inside[inner][None]])
    return functional.avg_pool2d(maps, 2).numpy()


def _settings(field: LightField, rows: RowMoments, depth: float, optics: Optics) -> Tensor:
    """Return what holds for the whole scan, as numbers of about unit size."""
    relative_noise = rows.noise / rows.noise.min()
    is_present = relative_noise < 1e3
    numbers = [
        optics.step is not None,
        2 * np.log((optics.step or USUAL_STEP_NM) / USUAL_STEP_NM),
        2 * np.log(optics.convergence_angle / USUAL_ANGLE_MRAD),
        (optics.defocus + depth) / USUAL_SHIFT_PX,
        optics.spherical / USUAL_SHIFT_PX,
        np.log(max(rows.noise.min() / CONTRAST_FLOOR, 0.2)),
        2 * rows.across[is_present].mean() if is_present.any() else 0.0,
        2 * rows.across[N_ROWS // 2 - 1 : N_ROWS // 2 + 1].sum(),  # the middle of the band
    ]
    by_row = [1 / relative_noise, field.unevenness.numpy().clip(max=0.4) * 10]
    # These two set the scale of the depth fringes, which tell the depth where parallax is small.
    diffraction = [
        optics.voltage is not None,
        3 * np.log((optics.voltage or USUAL_VOLTAGE_KV) / USUAL_VOLTAGE_KV),
        optics.band_width is not None,
        3 * np.log((optics.band_width or USUAL_BAND_MRAD) / USUAL_BAND_MRAD),
    ]
    return torch.from_numpy(np.concatenate([numbers, *by_row, diffraction]).astype(np.float32))


def _binned(images: np.ndarray) -> np.ndarray:
    row_pairs = images[:, ::2] + images[:, 1::2]
    return (row_pairs[..., ::2] + row_pairs[..., 1::2]) / 4


def _parallax_sideways(smooth: np.ndarray, moment: np.ndarray, lever: np.ndarray) -> np.ndarray:
    """Return the cue of a motion along y within the rows: an error of the rotation, not a depth."""
    smooth, moment = (np.ascontiguousarray(each.transpose(0, 2, 1)) for each in (smooth, moment))
    return parallax_along(smooth, moment, lever, FINE_SIGMAS)[1].transpose(0, 2, 1)


def plane_cues(mean: np.ndarray, moment: np.ndarray, lever: np.ndarray) -> list[np.ndarray]:
    """Return the channels that depend on the plane, from both moments (R, H, W) of its rows."""
    n_rows, height, width = mean.shape
    blocks = mean.reshape(n_rows, height // 2, 2, width // 2, 2).transpose(0, 2, 4, 1, 3)
    row_pairs = moment[:, ::2] + moment[:, 1::2]
    smooth = blur(mean, FINE_SIGMAS[0])
    fine, fine_sum, energy = parallax_along(smooth, moment, lever, FINE_SIGMAS)
    smoother = blur(mean, COARSE_SIGMAS[0])
    coarse, coarse_sum, _ = parallax_along(smoother, moment, lever, COARSE_SIGMAS)
    sideways, sideways_sum = parallax_across(smooth)
    return [
        blocks.reshape(-1, height // 2, width // 2),
        *(row_pairs[..., ::2], row_pairs[..., 1::2]),
        *(fine, coarse, sideways, 2 * np.sqrt(energy)),
        *(fine_sum, coarse_sum, sideways_sum, np.sqrt(energy.sum(axis=0, keepdims=True))),
    ]


def parallax_along(
    smooth: np.ndarray, moment: np.ndarray, lever: np.ndarray, sigmas: tuple[float, float]
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return the signed cue of depth of each row and of all, and the energy of the gradient."""
    smoothing, window = sigmas
    gradient, scale = _difference(smooth, 2), smoothing * lever
    product = blur(blur(moment, smoothing) * gradient, window, 2) * (6 * smoothing * scale)
    energy = blur(gradient * gradient, window, 2) * scale**2
    return *_ratios(product, energy), energy


def parallax_across(smooth: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the same cue from the change between neighbouring rows, which is parallax along y."""
    _, window = FINE_SIGMAS
    gradient = _difference(smooth, 1)
    product = 1.5 * blur(_difference(smooth, 0) * gradient, window, 2)
    return _ratios(product, 0.25 * blur(gradient * gradient, window, 2))


def _ratios(product: np.ndarray, energy: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Divide by the root of the energy: depth error times contrast, for each row and for all."""
    total = product.sum(axis=0) / np.sqrt(energy.sum(axis=0) + NOISE_ENERGY)
    return product / np.sqrt(energy + NOISE_ENERGY), total[None]


def _difference(values: np.ndarray, axis: int) -> np.ndarray:
    """Return the differences between both neighbours along an axis, 0 at its ends."""
    result = np.empty_like(values)
    source, target = np.moveaxis(values, axis, 0), np.moveaxis(result, axis, 0)
    np.subtract(source[2:], source[:-2], out=target[1:-1])
    target[[0, -1]] = 0
    return result
