"""One view of a map as its detection gave it: the lines, and the causes of what is missing."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.image.inputs.roi import mask_of_roi
from hyperspy_stereo.image.ridge_detector import STRICT
from hyperspy_stereo.lines.detection.area.valid_area import exclude_outside, find_excluded_area
from hyperspy_stereo.lines.detection.causes import Cause, from_removed, is_excluded
from hyperspy_stereo.lines.detection.finding import Decisions, ImageLines
from hyperspy_stereo.lines.detection.given_masks import check_probabilities
from hyperspy_stereo.lines.detection.scale import choose_mask_scale
from hyperspy_stereo.lines.detection.stacks.stored_decisions import read_decisions
from hyperspy_stereo.signals.steps.detecting import bears_text

if TYPE_CHECKING:
    from hyperspy_stereo.signals.dislocation_map import DislocationMap


def lines_of_view(maps: DislocationMap, view: int, roi: Any = None) -> ImageLines:
    """Return one view of a map in memory as its detection gave it, within any region."""
    causes = exclude_outside(causes_of_view(maps, view), mask_of_roi(roi, maps))
    line = check_probabilities(maps._views_array()[view]) * ~is_excluded(causes)
    area_fraction = 1 - float(is_excluded(causes).mean())
    threshold = float(maps.metadata.get_item("Stereo.Detection.threshold", default=STRICT))
    decisions = read_decisions(maps, view) or _decide_for_mask(maps, view, line > threshold)
    boundaries = maps.attached("boundary")
    return ImageLines(
        line=line,
        boundary=np.zeros(line.shape, np.float32) if boundaries is None else boundaries[view],
        causes=causes,
        decisions=decisions._replace(area_fraction=area_fraction),
        threshold=threshold,
    )


def _decide_for_mask(maps: DislocationMap, view: int, mask: np.ndarray) -> Decisions:
    """Return the scale and the polarity of lines that no detection has recorded them for."""
    images = maps.attached("images")
    is_dark = images is None or not mask.any() or images[view][mask].mean() <= images[view].mean()
    return Decisions(1.0, choose_mask_scale(mask), has_dark_lines=bool(is_dark))


def causes_of_view(maps: DislocationMap, view: int) -> np.ndarray:
    """Return the `Cause` (H, W) of each pixel of a view; where the map is NaN, it is outside."""
    stored = maps.attached("causes")
    causes = _find_causes(maps, view) if stored is None else stored[view]
    return exclude_outside(causes, ~np.isnan(maps._views_array()[view]))


def _find_causes(maps: DislocationMap, view: int) -> np.ndarray:
    """Return the causes of a map of masks, or of one that an earlier version has saved."""
    images, removed = maps.attached("images"), maps.attached("removed")
    causes = np.zeros(maps.data.shape[-2:], np.uint8)
    if (inside := maps._inside_scan()) is not None:
        causes[~inside] = Cause.NO_DATA
    elif images is not None and bears_text(maps):
        causes = find_excluded_area(images[view], images[view], drawings=removed is None)
    return causes if removed is None else np.where(causes, causes, from_removed(removed[view]))


def measure_foil_fraction(maps: DislocationMap) -> float:
    """Return the fraction of the field of view that is valid area in all views."""
    is_valid = ~np.any([is_excluded(causes_of_view(maps, n)) for n in range(maps.n_views)], axis=0)
    inside = maps._inside_scan()
    return float(np.mean(is_valid if inside is None else is_valid[inside]))
