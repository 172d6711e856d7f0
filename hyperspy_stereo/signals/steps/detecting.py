"""From a stack of views to a map of lines: wraps the detectors for HyperSpy."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, replace
from typing import Any

import dask
import numpy as np
from hyperspy.signals import Signal2D

from hyperspy_stereo.image.inputs.checks import image_array, warn_if_constant
from hyperspy_stereo.image.inputs.roi import describe_roi, mask_of_roi
from hyperspy_stereo.image.ridge_detector import PERMISSIVE, STRICT
from hyperspy_stereo.lines.detection.causes import to_removed
from hyperspy_stereo.lines.detection.finding import (
    ImageLines,
    Known,
    UNetSettings,
    find_lines,
    find_ridge_lines,
)
from hyperspy_stereo.lines.detection.polarity import DARK, check_polarity
from hyperspy_stereo.lines.detection.stacks.stack_lines import (
    PROGRESS_DELAY_SECONDS,
    Detect,
    describe_weights,
    detect_lazily,
    detect_now,
    summarise_decisions,
    to_arrays,
    warn_of_results,
)
from hyperspy_stereo.lines.detection.stacks.stored_decisions import (
    read_decisions,
    stack_decisions,
    write_decisions,
)
from hyperspy_stereo.runtime.arguments import method_options
from hyperspy_stereo.runtime.progress import follow_dask
from hyperspy_stereo.runtime.provenance import SOURCES, sources_of
from hyperspy_stereo.runtime.view_entries import APERTURES, INCIDENCE, RECORDED
from hyperspy_stereo.scan.groups import ViewGroups, view_groups
from hyperspy_stereo.signals.renewal import ancestry
from hyperspy_stereo.signals.view_stack import ViewStack

AUTOMATIC, DEFAULT_METHOD = "auto", "unet"  # the second is for views that are read one by one
OPTIONS = {
    "unet": (
        "augment",
        "device",
        "holes",
        "polarity",
        "roi",
        "scales",
        "second_look",
        "straight_boundaries",
        "weights",
    ),
    "ridge": ("holes", "polarity", "roi", "sensitivity", "sigmas"),
}
#: Share of their noise that cleaned views keep for the detector: it hides the mottle that is left,
#: in which faint lines could be seen.
KEPT_NOISE = 0.1
# The maps that travel with a map of lines.
ATTACHED = ("images", "boundary", "removed", "causes")


def detected(
    pair: ViewStack, method: str, settings: dict, show_progressbar: bool | None = None
) -> ViewStack:
    """Run a detector on each view and return a DislocationMap."""
    method_options(method, settings, OPTIONS, "detect_dislocations")
    if method == "unet" and pair.n_views > 1 and pair.metadata.has_item(INCIDENCE):
        # A coarser pass merges close lines, and differently in each of the views to be matched.
        settings = {"second_look": False} | settings
    views = pair._views_array()
    if pair.metadata.has_item(RECORDED):
        views = views + KEPT_NOISE * (pair._recorded().reshape(views.shape) - views)
    image_array(views[0], "a view")
    detect, record = _plan_detection(pair, method, settings)

    groups = dense_groups(pair)
    if groups is not None:
        views = groups.means(views)
        record["seen_from"] = groups.means(pair.incidence)[groups.nearest]
    if pair._lazy:
        arrays = detect_lazily(detect, views, compares=bears_text(pair))
    else:
        results = detect_now(detect, views, show_progressbar)
        warn_of_results(views, results, record, groups)
        if method == "unet":
            record |= summarise_decisions(
                results, _polarity_of(pair, settings), settings.get("weights")
            )
        arrays = [np.stack(each) for each in zip(*map(to_arrays, results), strict=True)]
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
    if method == "unet":
        path, of_weights = describe_weights(settings.get("weights"))
        record |= of_weights
        known = replace(
            known,
            scales=settings.get("scales", AUTOMATIC),
            polarity=_polarity_of(pair, settings),
        )
        names = {field.name for field in fields(UNetSettings)} & settings.keys()
        options = replace(UNetSettings(**{name: settings[name] for name in names}), weights=path)
        find = find_lines
    else:
        options = {name: settings[name] for name in settings.keys() - {"holes", "roi"}}
        find = find_ridge_lines

    def detect(image: np.ndarray, other: np.ndarray) -> ImageLines:
        warn_if_constant(image)
        return find(image, replace(known, other=other), options)

    return detect, record


def _polarity_of(views: ViewStack, settings: dict) -> str:
    # In the views of a scan, one line is dark in places and bright in others: none is inverted.
    default = AUTOMATIC if bears_text(views) or views.n_views == 1 else DARK
    return check_polarity(settings.get("polarity", default))


def bears_text(views: ViewStack) -> bool:
    """Whether views may bear strips, bars and text: images may, views of a scan do not."""
    is_recorded = views.metadata.has_item(APERTURES) and not views.metadata.has_item(
        "Stereo.Detector"
    )
    return is_recorded or not views.metadata.has_item("Stereo.scan_shape")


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
    with follow_dask(show_progressbar, PROGRESS_DELAY_SECONDS):
        data, *others = dask.compute(*arrays, *([] if decisions is None else [decisions]))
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
        warn_of_results(images, results, record, groups)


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
    if sources := sources_of(pair):
        result.metadata.set_item(SOURCES, "\n".join(sources))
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
