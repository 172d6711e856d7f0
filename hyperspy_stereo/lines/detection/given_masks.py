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


def check_probabilities(array: np.ndarray) -> np.ndarray:
    """Return the values of a map, with 0 for NaN; refuse what cannot be a probability."""
    array = np.asarray(array)
    if np.iscomplexobj(array) or array.dtype.kind not in "buif":
        raise TypeError(f"a map of lines must contain real numbers, got dtype {array.dtype}.")
    if np.isnan(array).any():
        array = np.where(np.isnan(array), 0, array)
    if array.size and (array.min() < 0 or array.max() > 1):
        raise ValueError(
            f"a map of lines must contain probabilities from 0 to 1, got {array.min():g} to "
            f"{array.max():g}: give a mask to from_masks(), or call detect_dislocations()."
        )
    return array
