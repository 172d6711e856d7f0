"""Masks of lines as other programs save them: of any two values, inverted, or numbered."""

from __future__ import annotations

import numpy as np

MIN_EVEN_FRACTION = 0.6  # of neighbouring pixels on numbered lines, which have the same number


def read_line_mask(values: np.ndarray) -> np.ndarray:
    """Return which pixels (H, W) of a mask are lines; probabilities are returned as they are.

    The background is the most frequent value, since lines never cover half of an image.
    """
    if values.dtype.kind not in "buif" or not np.array_equal(values, np.round(values)):
        return values
    levels, counts = np.unique(values, return_counts=True)
    is_line = values != levels[counts.argmax()]
    if len(levels) <= 2:
        return is_line
    are_neighbours = is_line[:, 1:] & is_line[:, :-1]
    is_even = (values[:, 1:] == values[:, :-1])[are_neighbours]
    if is_line.mean() < 0.5 and is_even.sum() >= MIN_EVEN_FRACTION * is_even.size:
        return is_line
    raise ValueError(
        f"The mask has {len(levels)} grey levels from {levels[0]:g} to {levels[-1]:g}, which are "
        "neither probabilities from 0 to 1 nor the numbers of lines. Choose a threshold, such as "
        f"mask > {(float(levels[0]) + float(levels[-1])) / 2:g}."
    )
