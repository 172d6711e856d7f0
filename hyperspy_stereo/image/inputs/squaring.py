"""Images with oblong pixels, resampled to the square ones that a detection needs."""

from __future__ import annotations

import math
from typing import Any

import numpy as np

from hyperspy_stereo.files.axes import measure_pixel_aspect
from hyperspy_stereo.files.pictures import as_grey_signal
from hyperspy_stereo.image.inputs.limits import check_size
from hyperspy_stereo.runtime.view_entries import RECORDED

MAX_SQUARE_DIFFERENCE = 1e-3  # relative, between the height and the width of a pixel


def with_square_pixels(signal: Any) -> Any:
    """Return a signal whose coarser axis is interpolated at the step of the finer one."""
    aspect = measure_pixel_aspect(signal)
    if math.isclose(aspect, 1, rel_tol=MAX_SQUARE_DIFFERENCE):
        return signal
    factor = max(aspect, 1 / aspect)
    signal = as_grey_signal(signal)
    width, height = signal.axes_manager.signal_shape
    check_size((height, round(factor * width)), "detect_dislocations")
    signal = signal._deepcopy_with_new_data(signal.data.astype(np.float32))
    coarse = signal.axes_manager.signal_axes[int(aspect > 1)]
    fine = coarse.copy()
    fine.scale = coarse.scale / factor
    fine.size = int((coarse.size - 1) * factor) + 1
    square = signal.interpolate_on_axis(fine, coarse, inplace=False)
    if signal.metadata.has_item(RECORDED):
        square.metadata.set_item(RECORDED, with_square_pixels(signal.metadata.get_item(RECORDED)))
    return square
