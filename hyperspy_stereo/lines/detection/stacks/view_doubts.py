"""Warns of views whose detected lines should not be trusted."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.image.burnt_in import data_strips, picture_rows, warn_of_strips
from hyperspy_stereo.lines.detection.area.valid_area import fill_missing
from hyperspy_stereo.lines.detection.causes import Cause, is_removed
from hyperspy_stereo.lines.detection.finding import ImageLines
from hyperspy_stereo.lines.detection.trust import UNCERTAIN, warnings_for
from hyperspy_stereo.neural.tiles import binned, binned_maximum
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

MAX_REMOVED_FRACTION = 0.3  # of the detected length; if more is removed, a detection warns
# Lines that are this wide for their image, and show only at such a scale, may be something else.
MAX_WIDTH_FRACTION, MAX_DOUBTFUL_SCALE = 1 / 40, 0.25


def warn_of_lines(images: np.ndarray, results: dict[int, ImageLines]) -> None:
    """Say which of the `results`, by the numbers of their views, are doubtful; each reason once."""
    reasons: dict[str, list[int]] = {}
    of_removed = set()
    for image, (number, lines) in zip(images, results.items(), strict=True):
        of_removed.update(removed := _judge_removed(lines))
        for reason in (*_judge_lines(image, lines), *_judge_scale(lines), *removed):
            reasons.setdefault(reason, []).append(number)
    for reason, numbers in reasons.items():
        is_for_the_eye = reason in of_removed or reason.startswith(UNCERTAIN)
        code = DoubtCode.LINES_UNCHECKED if is_for_the_eye else None
        named = _name_images(numbers, list(results))
        report_doubt(f"In {named}, {reason}", ImageQualityWarning, code)


def _name_images(numbers: list[int], all_numbers: list[int]) -> str:
    """Return some views in words; those of a longer stack are counted from 1."""
    if len(all_numbers) == 1:
        return "this image"
    if all_numbers == [0, 1]:
        return "both images" if len(numbers) == 2 else f"the {('left', 'right')[numbers[0]]} image"
    listed = ", ".join(str(number + 1) for number in numbers)
    return f"image {listed}" if len(numbers) == 1 else f"images {listed}"


def _judge_lines(image: np.ndarray, lines: ImageLines) -> list[str]:
    """Return the doubts of the statistics of a view, in about the pixels of the detector."""
    if lines.decisions.area_fraction == 0:
        return ["no part of it shows the specimen, so that it has neither lines nor an area."]
    binning = max(round(1 / lines.decisions.scale), 1)
    rows = slice(picture_rows(lines.causes == Cause.DRAWING).stop)
    image = binned(fill_missing(image[rows]), binning)
    probability = binned_maximum(lines.line[rows], binning)
    boundary = binned(lines.boundary[rows], binning)
    scale = min(lines.decisions.scale, 1.0)
    return warnings_for(image, probability, lines.threshold, boundary, binning, scale)


def _judge_scale(lines: ImageLines) -> list[str]:
    scale, width = lines.decisions.scale, lines.decisions.line_width
    if scale > MAX_DOUBTFUL_SCALE or width < MAX_WIDTH_FRACTION * min(lines.line.shape):
        return []
    return [
        f"the lines are taken to be {width:.0f} px wide, which bend contours and rows of spots can "
        "be too. Check them with plot_overlay(); scales=1 looks for narrow lines only."
    ]


def _judge_removed(lines: ImageLines) -> list[str]:
    # The areas of the masks tell quickly where the lines need not be traced.
    n_removed = np.count_nonzero(is_removed(lines.causes))
    if n_removed <= MAX_REMOVED_FRACTION / 2 * np.count_nonzero(lines.line > lines.threshold):
        return []
    if lines.pieces.removed_fraction <= MAX_REMOVED_FRACTION:
        return []
    return [
        f"{lines.pieces.removed_fraction:.0%} of the detected length was removed as fringes, "
        "traces or boundaries; plot_overlay() shows it in purple. If those are dislocations, "
        "accept one of them in edit()."
    ]


def rows_without_strips(views: np.ndarray) -> slice:
    """Rows of (V, H, W) that show the specimen; warns of others."""
    strips = np.any([data_strips(fill_missing(view)) for view in views], axis=0)
    rows = picture_rows(strips[:, None])
    warn_of_strips(rows, len(strips))
    return rows
