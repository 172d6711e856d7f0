"""Detects the lines of a stack of views, at once or lazily, and says what to record."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo.image.burnt_in import partners, picture_rows
from hyperspy_stereo.image.inputs.limits import LARGE_PIXELS
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.detector import detector_info
from hyperspy_stereo.lines.detection.detector_weights import thresholds, weights_name
from hyperspy_stereo.lines.detection.finding import Decisions, ImageLines
from hyperspy_stereo.lines.detection.polarity import BRIGHT, DARK
from hyperspy_stereo.lines.detection.stacks.view_doubts import rows_without_strips, warn_of_lines
from hyperspy_stereo.runtime.progress import follow_dask
from hyperspy_stereo.runtime.threads import shared_threads
from hyperspy_stereo.scan.groups import ViewGroups
from hyperspy_stereo.weights.weight_files import ADAPTED, ENCODER, NETWORK

PROGRESS_DELAY_SECONDS = 2.0  # s, below which no progress is shown
# Views: half of the time goes into work that takes one thread only.
AT_ONCE = 2
# Takes a view, and another with the same lettering.
Detect = Callable[[np.ndarray, np.ndarray], ImageLines]


def detect_now(
    detect: Detect, views: np.ndarray, show_progressbar: bool | None
) -> list[ImageLines]:
    import dask.threaded

    others = partners(len(views))
    tasks = [dask.delayed(detect)(view, views[n]) for view, n in zip(views, others, strict=True)]
    workers = 1 if views[0].size > LARGE_PIXELS else min(AT_ONCE, len(tasks))
    # A thread has a heap of its own, whose freed memory the later steps cannot use.
    # For the name of a scheduler, dask would import distributed.
    scheduler = dask.threaded.get if workers > 1 else dask.get
    with follow_dask(show_progressbar, PROGRESS_DELAY_SECONDS), shared_threads(workers):
        return list(dask.compute(*tasks, scheduler=scheduler, num_workers=workers))


def detect_lazily(detect: Detect, views: Any, compares: bool) -> list[Any]:
    """Return the `to_arrays` of all views (V, H, W), with one task for each view."""
    import dask.array as da

    whole = da.asarray(views).rechunk({0: 1, 1: -1, 2: -1})
    others = whole[partners(len(whole))].rechunk(whole.chunks) if compares else whole

    def detect_block(block: np.ndarray, other: np.ndarray) -> tuple[np.ndarray, ...]:
        return tuple(each[None] for each in to_arrays(detect(block[0], other[0])))

    return list(
        da.apply_gufunc(
            detect_block,
            "(y,x),(y,x)->(y,x),(y,x),(y,x),(n)",
            whole,
            others,
            output_dtypes=(np.float32, np.float32, np.uint8, float),
            output_sizes={"n": len(Decisions._fields)},
        )
    )


def to_arrays(lines: ImageLines) -> tuple[np.ndarray, ...]:
    return lines.line, lines.boundary, lines.causes, np.array(lines.decisions, float)


def describe_weights(weights: Any) -> tuple[Path, dict[str, Any]]:
    """Return the file of some weights, and what to record of them."""
    # Weights that cannot be used are refused here and not in some worker later; the worker gets
    # where they lie, and reads them once.
    path, info = detector_info(weights)
    identity = {key: info[key] for key in ("name", "version", "sha256")}
    if Path(weights_name(weights)).suffix:
        identity["file"] = str(path)
    identity |= {key: info[key] for key in (NETWORK, ENCODER) if key in info}
    strict, permissive = thresholds(info)
    return path, {"weights": identity, "threshold": strict, "candidate_threshold": permissive}


def summarise_decisions(results: list[ImageLines], polarity: str, weights: Any) -> dict[str, Any]:
    """Return the entries `found_polarity` and `likeness`, where they were measured."""
    entries: dict[str, Any] = {}
    decisions = [result.decisions for result in results]
    if polarity == "auto":
        entries["found_polarity"] = [DARK if each.has_dark_lines else BRIGHT for each in decisions]
    if ADAPTED in detector_info(weights)[1]:
        entries["likeness"] = [each.likeness for each in decisions]
    return entries


def warn_of_results(
    views: np.ndarray, results: list[ImageLines], record: dict[str, Any], groups: ViewGroups | None
) -> None:
    """Warn of data strips, and of views whose lines should not be trusted."""
    kept_rows = [picture_rows(result.causes == Cause.DRAWING) for result in results]
    if any(rows.stop - rows.start < views.shape[1] for rows in kept_rows):
        rows_without_strips(views)
    if record["method"] != "unet":  # the limits are those of calibrated probabilities
        return
    numbered = dict(enumerate(results))
    if groups is not None:  # the outer two stand for all, each under the number of its first view
        views = views[:2]
        numbered = {int((groups.nearest == n).argmax()): results[n] for n in range(2)}
    warn_of_lines(views, numbered)
