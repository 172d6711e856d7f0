"""From the views of a scan to their light field: on a grid, with known noise, and in focus."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import cast

import numpy as np
import torch
from torch.nn import functional

from hyperspy_stereo.engines.light_field.cores import Survey
from hyperspy_stereo.engines.light_field.field import LightField
from hyperspy_stereo.engines.light_field.row_noise import measure_row_correlation, shift_unmixed
from hyperspy_stereo.engines.light_field.segments.field import SegmentField
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS
from hyperspy_stereo.scan.refocusing.lens import Lens, measure_lens

SURVEY_PX = 96  # side of the windows in which noise and lens are measured
MAX_BINNING, MIN_BINNED_PX = 8, 48
MIN_STEP_NM, BINNED_STEP_NM = 1.4, 2.0  # finer scans are binned to about the second
MIN_SIDE_PX = 16  # that this binning leaves
# Interpolation and shared detector pixels make views smoother than their counts alone would.
ELECTRONS_PER_WEIGHT = 0.45


@dataclass(frozen=True, eq=False)
class Views:
    """The rectified views of a light field, as arrays."""

    counts: np.ndarray  # (V, H, W)
    grid: np.ndarray  # (V, 2), row and column of each
    area: np.ndarray  # (V,) of each detector, px
    incidence: np.ndarray  # (V, 2), disc radii
    inside: np.ndarray  # (H, W) bool, within the scan


def focused_field(views: Views, binning: int) -> tuple[LightField, Lens]:
    """Return the light field without the shifts by the lens, focused on its sharpest depth."""
    field = _light_field(views, binning)
    is_present = field.weight > 0
    weight = field.weight / field.weight.sum(dim=1, keepdim=True).clamp(min=1e-12).sqrt()
    side = min(SURVEY_PX, max(field.shape))
    windows = [
        (window.contrast * weight[..., None, None]).numpy()[is_present.numpy()]
        for window in survey_windows(field, 0, side)
    ]
    lens = measure_lens(
        np.stack(windows),
        field.incidence[is_present].numpy(),
        is_present.nonzero()[:, 0].numpy(),
    )
    field = replace(field, row_correlation=measure_row_correlation(survey_windows(field, 0)[0]))
    return _correct_shifts(field, lens), lens


def surveyed_field(views: Views, survey: Survey) -> LightField:
    """Return what `focused_field` does, for a part of the views whose survey is known."""
    field = replace(_light_field(views, survey.binning), row_correlation=survey.row_correlation)
    return _correct_shifts(field, survey.lens)


def _correct_shifts(field: LightField, lens: Lens) -> LightField:
    shifts = torch.from_numpy(lens.shifts(field.incidence.numpy())).float()
    assert field.row_correlation is not None
    return shift_unmixed(field, shifts + lens.defocus * field.incidence, field.row_correlation)


def choose_binning(step_nm: float | None, shape: Sequence[int]) -> int:
    """Return the binning that brings a finely sampled scan to a step that the U-Net knows."""
    if step_nm is None or step_nm >= MIN_STEP_NM:
        return 1
    return min(max(round(BINNED_STEP_NM / step_nm), 2), min(shape) // MIN_SIDE_PX)


def can_be_binned(shape: tuple[int, int], binning: int) -> bool:
    """Return whether a light field of this shape and `binning` may be binned by 2 once more."""
    return 2 * binning <= MAX_BINNING and min(shape) >= 2 * MIN_BINNED_PX


def electrons_of(field: LightField) -> float:
    """Return the electrons in the disc for each pixel, as roughly as the noise tells."""
    return ELECTRONS_PER_WEIGHT * float(field.weight.sum())


def brightness_of(counts: np.ndarray, binning: int) -> np.ndarray:
    """Return the counts (h, w) of all views (V, H, W) together."""
    total = torch.from_numpy(counts.sum(axis=0, dtype=np.float32))
    return functional.avg_pool2d(total[None], binning)[0].numpy()


def _light_field(views: Views, binning: int) -> LightField:
    """Put the views on their grid, and measure their noise."""
    inside = functional.avg_pool2d(torch.from_numpy(views.inside).float()[None], binning)[0].floor()
    images = torch.zeros(N_ROWS, N_COLUMNS, *inside.shape)
    counts, incidence = torch.zeros(N_ROWS, N_COLUMNS), torch.zeros(N_ROWS, N_COLUMNS, 2)
    rows, columns = views.grid.T
    # The network wants the rows in the order of y; a mirrored detector has them the other way.
    if (rows - rows.mean()) @ views.incidence[:, 1] < 0:
        rows = N_ROWS - 1 - rows
    for row, column, view, area, direction in zip(
        rows, columns, views.counts, views.area, views.incidence, strict=True
    ):
        binned = torch.tensor(view, dtype=torch.float32)
        if binning > 1:
            binned = functional.avg_pool2d(binned[None], binning)[0]
        images[row, column] = binned / area
        counts[row, column] = (binned * inside).mean().clamp(min=0)
        incidence[row, column] = torch.tensor(direction)
    field = LightField.from_views(images, inside, counts, incidence)
    return replace(field, weight=counts / _noise_per_count(field))


def _noise_per_count(field: LightField) -> float:
    """Return the variance of a view's contrast times its weight, so that no gain need be known.

    Neighbours in a row show nearly the same: their second difference is noise.
    """
    centre = survey_windows(field, 0)[0]
    differences = centre.contrast.diff(n=2, dim=1)[..., centre.inside > 0]
    inverse = 1 / field.weight
    expected = inverse[:, :-2] + 4 * inverse[:, 1:-1] + inverse[:, 2:]
    ratios = math.pi / 2 * differences.abs().mean(dim=2) ** 2 / expected
    usable = ratios[expected.isfinite()]
    least = 1e-6 * float(field.weight.max()) + 1e-30  # for simulations without noise
    return max(float(usable.median()), least) if len(usable) else least


def survey_windows[AnyField: LightField | SegmentField](
    field: AnyField, margin: int, size: int = SURVEY_PX
) -> list[AnyField]:
    """Return the middle of a light field, and of a large one four windows around it."""
    side = size + 2 * margin
    centres = [(0.5, 0.5)]
    if max(field.shape) > 2 * SURVEY_PX:
        centres += [(0.2, 0.5), (0.8, 0.5), (0.5, 0.2), (0.5, 0.8)]
    height, width = field.shape
    windows = [
        field.window(int(y * height) - side // 2, int(x * width) - side // 2, side, side)
        for y, x in centres
    ]
    return cast(list[AnyField], windows)
