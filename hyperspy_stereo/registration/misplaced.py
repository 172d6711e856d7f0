"""Two views whose lines are shifted or rotated by more than depth explains."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage as ndi

from hyperspy_stereo.registration.by_lines import DISTINCT, line_points, overlay_lines
from hyperspy_stereo.registration.similarity import rotation_of


@dataclass(frozen=True)
class MisplacedLimits:
    """When views count as misplaced; chosen on simulated pairs."""

    line: float = 0.35  # probability above which a pixel belongs to a line
    rotation: float = 1.5  # degrees
    rotation_gain: float = 1.1  # overlap relative to the best unrotated one, to accept a rotation
    offset: float = 0.12  # of the width; disparities are searched up to 0.16 of the longer side
    fewest: int = 100  # px of centre line in each view
    largest: float = 1024.0  # px; larger views are scaled down to this size
    most_vertical: float = 0.75  # px between the views, across the direction of the parallax
    certain: float = 0.8  # correlation above which a view is moved; below it there is a warning
    sure: float = 0.5  # correlation of the views' rows above which their shift can be determined
    parts: int = 4  # vertical strips of the views whose shifts are compared
    sure_of_part: float = 0.4  # `sure` for one strip, which holds fewer lines
    reach: int = 8  # px of vertical shift that are searched
    far: float = 6.0  # px of vertical shift above which whole lines measure it better than rows


LIMITS = MisplacedLimits()


class Placement(NamedTuple):
    """Shift and rotation of the second view relative to the first."""

    # How far to the right and down the middle of the first view lies in the second, px, to about
    # 3 px (0.3 % of larger views) and the parallax.
    across: float
    below: float
    # Rotation of the second view, to about one degree; 0 if lines fit nearly as well without it.
    degrees: float


def placement(probability: np.ndarray) -> Placement | None:
    """Estimate from their lines how two views are shifted and rotated relative to each other.

    Parameters
    ----------
    probability : (2, H, W) ndarray
        Of lines.

    Returns
    -------
    Placement or None
        None if lines are few, or fit in several ways.

    Examples
    --------
    >>> y, x = np.mgrid[:160, :160]
    >>> ring = abs(np.hypot(x - 70, y - 70) - 40) < 2
    >>> found = placement(np.array([ring, np.roll(ring, 30, axis=0)], float))
    >>> abs(found.below - 30) < 3, abs(found.across) < 3
    (True, True)
    """
    lines = [line_points(np.asarray(view) > LIMITS.line)[:2] for view in probability]
    if min(len(points) for points, _ in lines) < LIMITS.fewest:
        return None
    scale = max(1.0, max(np.shape(probability)) / LIMITS.largest)
    height, width = (int(np.ceil(n / scale)) for n in np.shape(probability)[1:])
    lines = [(points / scale, normals) for points, normals in lines]
    matrix, distinct, gain = overlay_lines(lines[0], lines[1], (height, width))
    if distinct < DISTINCT:
        return None
    middle = (np.array([width, height]) - 1) / 2
    across, below = scale * (matrix[:, :2] @ middle + matrix[:, 2] - middle)
    degrees = rotation_of(matrix) if gain > LIMITS.rotation_gain else 0.0
    return Placement(float(across), float(below), degrees)


def placement_warnings(found: Placement | None, width: int) -> list[str]:
    """Messages, with remedies, if views are rotated or offset beyond the search for matches.

    Parameters
    ----------
    found : Placement or None
        From `placement`.
    width : int
        Of the views, px.

    Examples
    --------
    >>> placement_warnings(Placement(across=4.0, below=0.0, degrees=0.0), width=512)
    []
    """
    if found is None:
        return []
    messages = []
    if abs(found.degrees) > LIMITS.rotation:
        messages.append(
            f"the second view seems rotated by about {found.degrees:+.0f} degrees from the "
            "first. Unless the images are registered, call align() on the pair first, or depths "
            "are wrong; a few lines whose depth changes along the tilt axis also look rotated."
        )
    if abs(found.across) > LIMITS.offset * width:
        messages.append(
            f"the lines of the second view lie about {found.across:+.0f} px from those of the "
            "first, beyond the search range for matches. Call align() on the pair first, or give "
            "disparity_range=(smallest, largest) in px."
        )
    return messages


def vertical_shift(probability: ArrayLike) -> tuple[float, float]:
    """How far the second view lies below the first.

    Parallax moves lines along the rows only, so that each row holds as much line in one view
    as in the other, whatever the depths.

    Parameters
    ----------
    probability : (2, H, W) array_like
        Of lines, in two views whose parallax is along the rows.

    Returns
    -------
    shift : float
        px, within 8 px either way.
    correlation : float
        Of the rows of the two views at this shift, -1 to 1; below 0.5 the shift means nothing.

    Raises
    ------
    ValueError
        If there are not two views.

    Examples
    --------
    >>> rng = np.random.default_rng(0)
    >>> left = np.cumsum(rng.normal(size=(96, 1)), axis=0) * (rng.random((1, 96)) < 0.1)
    >>> shift, correlation = vertical_shift([left, np.roll(left, (2, 5), axis=(0, 1))])
    >>> round(shift), correlation > 0.9
    (2, True)
    """
    probability = np.asarray(probability, np.float32)
    if probability.ndim != 3 or len(probability) != 2:
        raise ValueError(
            f"probability has the shape {probability.shape}; two views, (2, H, W), are needed."
        )
    profiles = ndi.gaussian_filter1d(probability.sum(axis=2, dtype=float), 1.0, axis=1)
    least = 1e-12 * float((profiles**2).sum())  # lines from top to bottom leave rounding errors
    # slow changes over the rows say nothing about a shift of a few px
    profiles = profiles - ndi.gaussian_filter1d(profiles, 12.0, axis=1)
    reach = min(LIMITS.reach, profiles.shape[1] // 4)
    inner = profiles[0, reach : profiles.shape[1] - reach]
    values = []
    for step in range(-reach, reach + 1):
        other = profiles[1, reach + step : profiles.shape[1] - reach + step]
        scale = np.sqrt((inner**2).sum() * (other**2).sum())
        values.append((inner * other).sum() / scale if scale > least else 0.0)
    best = int(np.argmax(values))
    offset = 0.0
    if 0 < best < len(values) - 1:
        before, at, after = values[best - 1 : best + 2]
        curvature = before - 2 * at + after
        offset = 0.5 * (before - after) / curvature if curvature < 0 else 0.0
    return best - reach + float(offset), float(values[best])


def pair_warnings(probability: ArrayLike, placed: Placement | None = None) -> list[str]:
    """Messages, with remedies, on why the match of two views should not be trusted.

    Parameters
    ----------
    probability : (2, H, W) array_like
        Of lines, in two views whose parallax is along the rows.
    placed : Placement, optional
        For views that were never registered, from `placement`.

    Examples
    --------
    >>> pair_warnings(np.zeros((2, 64, 64)))
    []
    """
    others = placement_warnings(placed, np.shape(probability)[-1])
    shift, certain = _misfit(probability, placed)
    if not shift:
        return others
    done = (
        "It is moved by whole pixels for the match; where the misfit varies over the view, depths "
        "of lines along the rows stay wrong."
        if certain
        else "Depths of lines along the rows are wrong."
    )
    return [
        f"the second view lies {shift:+.1f} px below the first, across the direction of the "
        f"parallax (at most {LIMITS.most_vertical:g} px do no harm). {done} Call align() on the "
        "pair first, with tilt_axis=... where you know it, or check the scan rotation.",
        *others,
    ]


def vertical_misfit(probability: ArrayLike, placed: Placement | None = None) -> float:
    """Shift of the second view below the first, px; 0 if it is uncertain or below 0.75 px.

    Parameters as in :func:`pair_warnings`.

    Examples
    --------
    >>> vertical_misfit(np.zeros((2, 64, 64)))
    0.0
    """
    shift, certain = _misfit(probability, placed)
    return shift if certain else 0.0


def _misfit(probability: ArrayLike, placed: Placement | None) -> tuple[float, bool]:
    """Harmful vertical shift, 0 if there is none, and whether it is certain."""
    views = np.asarray(probability, np.float32)
    shift, correlation = vertical_shift(views)
    if correlation < LIMITS.certain and placed is not None and abs(placed.below) > LIMITS.far:
        # Refine the rough shift that the lines give, on the rows that both views show.
        rough, height = round(placed.below), views.shape[1]
        first = views[0, max(-rough, 0) : height - max(rough, 0)]
        second = views[1, max(rough, 0) : height + min(rough, 0)]
        shift, correlation = vertical_shift([first, second])
        return rough + (shift if correlation >= LIMITS.sure else 0.0), True
    if correlation < LIMITS.sure or abs(shift) <= LIMITS.most_vertical:
        return 0.0, False
    # Vertical strips of the views must agree on the shift, as far as they can measure one.
    strips = [vertical_shift(part) for part in np.array_split(views, LIMITS.parts, axis=2)]
    own = np.array([each for each, quality in strips if quality >= LIMITS.sure_of_part])
    if len(own) >= 2 and own.mean() * np.sign(shift) <= 2 * own.std(ddof=1) / np.sqrt(len(own)):
        return 0.0, False
    return shift, correlation >= LIMITS.certain
