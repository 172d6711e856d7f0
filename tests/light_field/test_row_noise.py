"""Noise that neighbouring rows share must not move when the views are refocused."""

from dataclasses import replace

import numpy as np
import pytest
import torch

from hyperspy_stereo.engines.light_field.field import LightField, shift_images
from hyperspy_stereo.engines.light_field.row_noise import measure_row_correlation, shift_unmixed

N_ROWS, N_COLUMNS, SIDE = 16, 8, 40


def noise_field():
    """Each row counts a third of the electrons of each neighbour; its views differ in noise."""
    generator = torch.Generator().manual_seed(0)
    own, shared = torch.randn(2, N_ROWS + 1, N_COLUMNS, SIDE, SIDE, generator=generator)
    weight = 1 + 3 * torch.rand(N_ROWS, N_COLUMNS, generator=generator)
    weight[0, :3] = 0
    sigma = torch.where(weight > 0, weight**-0.5, 0)[..., None, None]
    contrast = sigma * (own[1:] + shared[1:] + shared[:-1]) / np.sqrt(3)
    y, x = torch.meshgrid(*(torch.linspace(-1, 1, n) for n in weight.shape), indexing="ij")
    levels, inside = torch.zeros(N_ROWS, SIDE, SIDE), torch.ones(SIDE, SIDE)
    return LightField(contrast, levels, inside, weight, torch.stack([x, y], 2), torch.zeros(N_ROWS))


def parallax_between_rows(field):
    """Return the correlation of each row with the gradient along y of the next one."""
    views = (field.contrast * field.weight.sqrt()[..., None, None])[..., 5:-5, 5:-5]
    return float((views[:-1, :, 1:-1] * (views[1:, :, 2:] - views[1:, :, :-2])).mean())


def test_the_correlation_of_the_rows_is_measured():
    correlation = measure_row_correlation(noise_field())
    np.testing.assert_allclose(correlation.diagonal(1), 1 / 3, atol=0.06)
    np.testing.assert_allclose(correlation.diagonal(2), 0, atol=0.06)


def test_shared_noise_gets_no_parallax():
    field = noise_field()
    shifts = 3 * field.incidence
    shifted = replace(field, contrast=shift_images(field.contrast, shifts))
    assert abs(parallax_between_rows(shifted)) > 0.15
    refocused = shift_unmixed(field, shifts, measure_row_correlation(field))
    assert parallax_between_rows(refocused) == pytest.approx(0, abs=0.02)
    assert not refocused.contrast[0, :3].any()


def test_rows_that_move_together_stay_as_they_are():
    field = noise_field()
    shifts = field.incidence * torch.tensor([2.5, 0])
    refocused = shift_unmixed(field, shifts, measure_row_correlation(field))
    np.testing.assert_allclose(refocused.contrast, shift_images(field.contrast, shifts), atol=1e-4)
