"""From a stack of views to a map of lines: wraps the detectors for HyperSpy."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, replace
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
from hyperspy.signals import Signal2D

from hyperspy_stereo.image.burnt_in import partners, picture_rows
from hyperspy_stereo.image.limits import LARGE_PIXELS
from hyperspy_stereo.image.ridge_detector import PERMISSIVE, STRICT
from hyperspy_stereo.lines.detection.causes import Cause, to_removed
from hyperspy_stereo.lines.detection.detector import check_artefacts, detector_info
from hyperspy_stereo.lines.detection.detector_weights import PLAIN, thresholds, weights_name
from hyperspy_stereo.lines.detection.finding import (
    Decisions,
    ImageLines,
    Known,
    UNetSettings,
    find_lines,
    find_ridge_lines,
)
from hyperspy_stereo.lines.detection.polarity import BRIGHT, DARK, check_polarity
from hyperspy_stereo.runtime import cluster
from hyperspy_stereo.runtime.threads import shared_threads
from hyperspy_stereo.scan.groups import ViewGroups, view_groups
from hyperspy_stereo.signals import checks as _checks
from hyperspy_stereo.signals.checks import progress
from hyperspy_stereo.signals.renewal import ancestry
from hyperspy_stereo.signals.steps.lines.decisions import (
    read_decisions,
    stack_decisions,
    write_decisions,
)
from hyperspy_stereo.signals.steps.lines.line_warnings import rows_without_strips, warn_of_lines
from hyperspy_stereo.signals.steps.settings.modes import (
    checked_modes,
    expect_dark_lines,
    read_possible_modes,
)
from hyperspy_stereo.signals.steps.settings.roi import describe_roi, mask_of_roi
from hyperspy_stereo.signals.view_stack import APERTURES, RECORDED, ViewStack
from hyperspy_stereo.weights.weight_files import ADAPTED, ENCODER

AUTOMATIC, DEFAULT_METHOD = "auto", "unet"  # the second is for views that are read one by one
OPTIONS = {
    "unet": (
        "artefacts",
        "augment",
        "bundles",
        "device",
        "holes",
        "mode",
        "polarity",
        "roi",
        "scales",
        "second_look",
        "straight_boundaries",
        "weights",
    ),
    "ridge": ("holes", "polarity", "roi", "sensitivity", "sigmas"),
}
SHORT = 2.0  # s, below which no progress is shown
# Views: half of the time goes into work that takes one thread only.
AT_ONCE = 2
#: Share of their noise that cleaned views keep for the detector: it hides the mottle that is left,
#: in which faint lines could be seen.
KEPT_NOISE = 0.1
# The maps that travel with a map of lines.
ATTACHED = ("images", "boundary", "removed", "causes")

# Takes a view, and another with the same lettering.
Detect = Callable[[np.ndarray, np.ndarray], ImageLines]


def detected(
    pair: ViewStack, method: str, settings: dict, show_progressbar: bool | None = None
) -> ViewStack:
    """Run a detector on each view and return a DislocationMap."""
    _checks.method_options(method, settings, OPTIONS, "detect_dislocations")
    if method == "unet" and settings.get("weights") is None and _is_of_one_exposure(pair):
        settings = settings | {"weights": PLAIN}  # which was trained on such views
    views = pair._views_array()
    if pair.metadata.has_item(RECORDED):
        views = views + KEPT_NOISE * (pair._recorded().reshape(views.shape) - views)
    _checks.image_array(views[0], "a view")
    detect, record = _plan_detection(pair, method, settings)

    groups = dense_groups(pair)
    if groups is not None:
        views = groups.means(views)
        record["seen_from"] = groups.means(pair.incidence)[groups.nearest]
    if pair._lazy:
        arrays = _detect_lazily(detect, views, compares=bears_text(pair))
    else:
        results = _detect_now(detect, views, show_progressbar)
        _warn(views, results, record, groups)
        if method == "unet":
            record |= _summarise(results, _polarity_of(pair, settings), settings.get("weights"))
        arrays = [np.stack(each) for each in zip(*map(_to_arrays, results), strict=True)]
    line, boundary, causes, decisions = (
        each if groups is None else each[groups.nearest] for each in arrays
    )
    maps = as_map(pair, line, boundary, record, causes)
    write_decisions(maps, decisions)
    return maps


def _plan_detection(pair: ViewStack, method: str, settings: dict) -> tuple[Detect, dict[str, Any]]:
    """Check the options; return the function that detects a view, and what to record of it."""
    record = {"method": method, **settings}
    if record.pop("roi", None) is not None:
        record["roi"] = describe_roi(settings["roi"])
    known = Known(region=mask_of_roi(settings.get("roi"), pair), holes=settings.get("holes", True))
    if not bears_text(pair):
        inside = pair._inside_scan()
        is_valid = np.ones(pair.data.shape[-2:], bool) if inside is None else inside
        known = replace(known, is_valid=is_valid)

    find: Callable[..., ImageLines]
    options: Any
    # The folder of a model is the same model, and no part of a result.
    load_model = partial(check_artefacts, record.pop("artefacts", None), settings.get("device"))
    if method == "unet":
        load_model()
        path, of_weights = _describe_weights(settings.get("weights"))
        record |= of_weights
        known = replace(
            known,
            scales=settings.get("scales", AUTOMATIC),
            polarity=_polarity_of(pair, settings),
            expects_dark_lines=_expect_dark_lines(pair, settings.get("mode")),
        )
        if known.polarity == AUTOMATIC and known.expects_dark_lines is not None:
            record["polarity_of_mode"] = DARK if known.expects_dark_lines else BRIGHT
        names = {field.name for field in fields(UNetSettings)} & settings.keys()
        options = replace(UNetSettings(**{name: settings[name] for name in names}), weights=path)
        find = find_lines
    else:
        options = {name: settings[name] for name in settings.keys() - {"holes", "roi"}}
        find = find_ridge_lines

    is_lazy = pair._lazy

    def detect(image: np.ndarray, other: np.ndarray) -> ImageLines:
        _checks.warn_if_constant(image)
        if is_lazy:  # a worker of a cluster has not seen the folder
            load_model()
        return find(image, replace(known, other=other), options)

    return detect, record


def _polarity_of(views: ViewStack, settings: dict) -> str:
    # In the views of a scan, one line is dark in places and bright in others: none is inverted.
    default = AUTOMATIC if bears_text(views) or views.n_views == 1 else DARK
    return check_polarity(settings.get("polarity", default))


def _expect_dark_lines(views: ViewStack, typed_mode: Any) -> bool | None:
    """Return whether the typed mode, or else the file's, has dark lines; None if it is unknown."""
    (mode,) = checked_modes(typed_mode, 1)
    return expect_dark_lines([mode] if mode else read_possible_modes(views))


def _describe_weights(weights: Any) -> tuple[Path, dict[str, Any]]:
    """Return the file of some weights, and what to record of them."""
    # Weights that cannot be used are refused here and not in some worker later; the worker gets
    # where they lie, and reads them once.
    path, info = detector_info(weights)
    identity = {key: info[key] for key in ("name", "version", "sha256")}
    if Path(weights_name(weights)).suffix:
        identity["file"] = str(path)
    if ENCODER in info:
        identity[ENCODER] = info[ENCODER]
    strict, permissive = thresholds(info)
    return path, {"weights": identity, "threshold": strict, "candidate_threshold": permissive}


def _summarise(results: list[ImageLines], polarity: str, weights: Any) -> dict[str, Any]:
    """Return the entries `found_polarity` and `likeness`, where they were measured."""
    entries: dict[str, Any] = {}
    decisions = [result.decisions for result in results]
    if polarity == AUTOMATIC:
        entries["found_polarity"] = [DARK if each.has_dark_lines else BRIGHT for each in decisions]
    if ADAPTED in detector_info(weights)[1]:
        entries["likeness"] = [each.likeness for each in decisions]
    return entries


def _detect_now(
    detect: Detect, views: np.ndarray, show_progressbar: bool | None
) -> list[ImageLines]:
    import dask

    others = partners(len(views))
    tasks = [dask.delayed(detect)(view, views[n]) for view, n in zip(views, others, strict=True)]
    workers = 1 if views[0].size > LARGE_PIXELS else min(AT_ONCE, len(tasks))
    # A thread has a heap of its own, whose freed memory the later steps cannot use.
    scheduler = "threads" if workers > 1 else "synchronous"
    with progress(show_progressbar, SHORT), shared_threads(workers):
        return list(dask.compute(*tasks, scheduler=scheduler, num_workers=workers))


def _detect_lazily(detect: Detect, views: Any, compares: bool) -> list[Any]:
    """Return the `_to_arrays` of all views (V, H, W), with one task for each view."""
    import dask.array as da

    whole = da.asarray(views).rechunk({0: 1, 1: -1, 2: -1})
    others = whole[partners(len(whole))].rechunk(whole.chunks) if compares else whole

    def detect_block(block: np.ndarray, other: np.ndarray) -> tuple[np.ndarray, ...]:
        return tuple(each[None] for each in _to_arrays(detect(block[0], other[0])))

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


def _to_arrays(lines: ImageLines) -> tuple[np.ndarray, ...]:
    return lines.line, lines.boundary, lines.causes, np.array(lines.decisions, float)


def bears_text(views: ViewStack) -> bool:
    """Whether views may bear strips, bars and text: images may, views of a scan do not."""
    is_recorded = views.metadata.has_item(APERTURES) and not views.metadata.has_item(
        "Stereo.Detector"
    )
    return is_recorded or not views.metadata.has_item("Stereo.scan_shape")


def _is_of_one_exposure(views: ViewStack) -> bool:
    """Return whether several views come from a 4D scan, or from the segments of a detector."""
    is_tiltless = views.metadata.get_item("Stereo.geometry") == "tiltless"
    return views.n_views > 1 and (is_tiltless or not bears_text(views))


def dense_groups(views: ViewStack) -> ViewGroups | None:
    """Views of one scan that are looked at together; None where each stands for itself."""
    if views.geometry == "tilt" or views.metadata.get_item("Stereo.incidence") is None:
        return None
    return view_groups(views.incidence)


def in_memory(maps: ViewStack, show_progressbar: bool | None = None) -> ViewStack:
    """A lazy map and what travels with it, in one pass over the scan and not one for each."""
    ancestry.check_files(maps)
    names = [n for n in ATTACHED if maps.metadata.has_item(f"Stereo.Detection.{n}")]
    signals = [maps.metadata.get_item(f"Stereo.Detection.{name}") for name in names]
    decisions = stack_decisions(maps)
    arrays = [maps.data, *(signal.data for signal in signals)]
    with progress(show_progressbar, SHORT):
        data, *others = cluster.computed(*arrays, *([] if decisions is None else [decisions]))
    computed = maps._deepcopy_with_new_data(data)
    computed._lazy = False
    computed._assign_subclass()
    if decisions is not None:
        write_decisions(computed, others.pop())
    for name, signal, values in zip(names, signals, others, strict=True):
        axes = list(signal.axes_manager.as_dictionary().values())
        computed.metadata.set_item(f"Stereo.Detection.{name}", Signal2D(values, axes=axes))
    return computed


def warn_of_views(maps: ViewStack) -> None:
    """Say of a map that was lazy what `detect_dislocations` says of views in memory."""
    images, boundary, causes = (maps.attached(name) for name in ("images", "boundary", "causes"))
    if images is None or boundary is None or causes is None:
        return
    groups, record = dense_groups(maps), dict(maps.metadata.Stereo.Detection)
    numbers = np.arange(len(images))
    if groups is not None:
        images, numbers = groups.means(images), np.unique(groups.nearest, return_index=True)[1]
    results = [
        ImageLines(maps._views_array()[n], boundary[n], causes[n], decisions, record["threshold"])
        for n in numbers.tolist()
        if (decisions := read_decisions(maps, n)) is not None
    ]
    if results:
        _warn(images, results, record, groups)


def _warn(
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
    of_mode = record.get("polarity_of_mode")
    warn_of_lines(views, numbered, ENCODER in record["weights"], of_mode and of_mode == DARK)


def as_map(pair: ViewStack, line, boundary, detection: dict, causes=None) -> ViewStack:
    """A DislocationMap with the calibration and state of `pair` and its images attached."""
    from hyperspy_stereo.signals.dislocation_map import DislocationMap, LazyDislocationMap

    shape = pair.data.shape
    axes = list(pair.axes_manager.as_dictionary().values())
    result = (LazyDislocationMap if hasattr(line, "dask") else DislocationMap)(
        line.reshape(shape), axes=axes
    )
    result.metadata.add_dictionary(pair.metadata.as_dictionary())
    result.metadata.set_item("Signal.signal_type", DislocationMap._signal_type)
    result.original_metadata.add_dictionary(pair.original_metadata.as_dictionary())
    usual = {"threshold": STRICT, "candidate_threshold": PERMISSIVE}
    for key, value in {**usual, **detection}.items():
        result.metadata.set_item(f"Stereo.Detection.{key}", value)
    # A copy: whoever changes the pair in place later must not change what was looked at.
    images = pair._recorded()
    images = images if hasattr(images, "dask") else images.copy()
    if result.metadata.has_item(RECORDED):
        del result.metadata.Stereo.Denoising.images
    result.metadata.set_item("Stereo.Detection.images", plain(images, axes))
    removed = None if causes is None else to_removed(causes)
    for name, values in (("boundary", boundary), ("removed", removed), ("causes", causes)):
        if values is not None:
            result.metadata.set_item(f"Stereo.Detection.{name}", plain(values.reshape(shape), axes))
    ancestry.hand_on(pair, result)
    return result


def plain(data, axes: list) -> Signal2D:
    """A plain signal with the axes of a map, to travel in its metadata."""
    signal = Signal2D(data, axes=axes)
    return signal.as_lazy() if hasattr(data, "dask") else signal
