"""Refocuses a light field so that the noise that neighbouring rows share gets no parallax.

Neighbouring rows count partly the same electrons, at the same position of the scan. Once each row
is shifted to the foil, that noise looks like a texture in the plane of the focus. The U-Net takes
it for a face of the foil, and stretches all depths, the more the lower the dose. So the rows are
unmixed into detectors with independent noise, and these are shifted and mixed again.
"""

from __future__ import annotations

from dataclasses import replace

import torch
from torch import Tensor

from hyperspy_stereo.engines.light_field.field import LightField, shift_images

MAX_ROW_DISTANCE = 2  # rows that are further apart share no pixel of a usual camera
MIN_EIGENVALUE = 0.1  # of the correlation; a coarser camera cannot be unmixed further


def measure_row_correlation(field: LightField) -> Tensor:
    """Return the correlation (R, R) between the noise of the rows, before they are shifted.

    Neighbours in a row show nearly the same: their second difference is noise.
    """
    is_present = field.weight > 0
    is_usable = is_present[:, :-2] & is_present[:, 1:-1] & is_present[:, 2:]
    noise = field.contrast.diff(n=2, dim=1).flatten(2) * is_usable[..., None]
    power = noise.square().sum(dim=2)
    products = noise.flatten(1) @ noise.flatten(1).T
    power_in_common = power @ is_usable.float().T  # of each row, in the columns of each other
    correlation = products / (power_in_common * power_in_common.T).sqrt().clamp(min=1e-20)
    return correlation.triu(-MAX_ROW_DISTANCE).tril(MAX_ROW_DISTANCE).fill_diagonal_(1)


def shift_unmixed(field: LightField, shifts: Tensor, correlation: Tensor) -> LightField:
    """Move each view by its x and y (R, C, 2) in px, and the noise that rows share as one."""
    is_present = (field.weight > 0).T
    is_pair = is_present[:, :, None] & is_present[:, None]
    of_columns = torch.where(is_pair, correlation, torch.eye(len(correlation)))
    variances, axes = torch.linalg.eigh(of_columns)
    sigmas = variances.clamp(min=MIN_EIGENVALUE).sqrt()[:, None]
    gain = torch.where(is_present, field.weight.T.sqrt(), 1.0)  # to noise of unit variance
    unmixing = (axes / sigmas) @ axes.mT * gain[:, None]
    mixing = (axes * sigmas) @ axes.mT / gain[:, :, None] * is_present[:, :, None]

    contrast = torch.empty_like(field.contrast)
    for column in range(contrast.shape[1]):
        unmixed = torch.tensordot(unmixing[column], field.contrast[:, column], dims=1)
        shifted = shift_images(unmixed[None], shifts[None, :, column])[0]
        contrast[:, column] = torch.tensordot(mixing[column], shifted, dims=1)
    return replace(field, contrast=contrast)
