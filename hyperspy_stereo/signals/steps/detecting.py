"""From a stack of views to a map of lines: wraps the detectors for HyperSpy."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import Signal2D

from hyperspy_stereo.image.burnt_in import data_strips, partners, picture_rows
from hyperspy_stereo.image.limits import LARGE_PIXELS
from hyperspy_stereo.image.ridge_detector import PERMISSIVE, STRICT
from hyperspy_stereo.lines.detection.polarity import DARK, Polarity, check_polarity
from hyperspy_stereo.lines.detection.view_maps import (
    ViewMaps,
    detect_view,
    measure_removed_fraction,
)
from hyperspy_stereo.records.warning_classes import (
    ImageQualityWarning,
)
from hyperspy_stereo.runtime import cluster
from hyperspy_stereo.runtime.threads import shared_threads
from hyperspy_stereo.scan.groups import ViewGroups, view_groups
from hyperspy_stereo.signals import checks as _checks
from hyperspy_stereo.signals.checks import progress
from hyperspy_stereo.signals.renewal import ancestry
from hyperspy_stereo.signals.view_stack import APERTURES, RECORDED, ViewStack

if TYPE_CHECKING:
    from dask.array import Array


AUTOMATIC, DEFAULT_METHOD = "auto", "unet"  # the second is for views that are read one by one
OPTIONS = {
    "unet": (
        "augment",
        "bundles",
        "device",
        "polarity",
        "scales",
        "second_look",
        "straight_boundaries",
        "weights",
    ),
    "ridge": ("polarity", "sensitivity", "sigmas"),
}
SHORT = 2.0  # s, below which no progress is shown
# Views: half of the time goes into work that takes one thread only.
AT_ONCE = 2
#: Share of their noise that cleaned views keep for the detector: it hides the mottle that is left,
#: in which faint lines could be seen.
KEPT_NOISE = 0.1
MAX_REMOVED_FRACTION = 0.3  # of the detected length; if more is removed, a detection warns
ATTACHED = ("images", "boundary", "removed")  # the maps that travel with a map of lines


def detected(
    pair: ViewStack, method: str, settings: dict, show_progressbar: bool | None = None
) -> ViewStack:
    """Run a detector on each view and return a DislocationMap."""
    import dask

    _checks.method_options(method, settings, OPTIONS, "detect_dislocations")
    views, inside = pair._views_array(), pair._inside_scan()
    if pair.metadata.has_item(RECORDED):
        views = views + KEPT_NOISE * (pair._recorded().reshape(views.shape) - views)
    _checks.image_array(views[0], "a view")
    record = settings
    if method == "unet":
        settings, record = _prepare_network(settings, bears_text(pair))

    def detect(image: np.ndarray, other: np.ndarray | None = None) -> ViewMaps:
        _checks.finite_image(image, "a view")
        _checks.warn_if_constant(image)
        return detect_view(image, other, inside, method, settings)

    groups = dense_groups(pair)
    looked_at = views if groups is None else groups.means(views)
    compared = [looked_at]
    if bears_text(pair):
        compared.append(looked_at[partners(len(looked_at))])
    maps: np.ndarray | Array
    if pair._lazy:
        maps = _in_blocks(detect, *compared)
    else:
        tasks = [dask.delayed(detect)(*images) for images in zip(*compared, strict=True)]
        workers = 1 if views[0].size > LARGE_PIXELS else min(AT_ONCE, len(tasks))
        with progress(show_progressbar, SHORT), shared_threads(workers):
            results = dask.compute(*tasks, scheduler="threads", num_workers=workers)
        maps = np.stack([_stack_maps(result) for result in results], axis=1)
        rows = slice(None) if len(compared) == 1 else rows_without_strips(looked_at)
        if method == "unet":  # what the limits are read from are calibrated probabilities
            boundaries = maps[1][:, rows] if _looked_twice(record) else None
            _warn(looked_at[:, rows], maps[0][:, rows], boundaries, record["threshold"], groups)
            record |= _likeness_record(looked_at[:, rows], inside, settings)
            record |= _report_polarities([result.polarity for result in results])
            _warn_of_removed_lines(maps[0] > record["threshold"], maps[2])
    if groups is not None:
        maps = maps[:, groups.nearest]
        record = {**record, "seen_from": groups.means(pair.incidence)[groups.nearest]}
    return as_map(pair, maps[0], maps[1], {"method": method, **record}, maps[2].astype(np.uint8))


def _stack_maps(result: ViewMaps) -> np.ndarray:
    return np.stack([result.line, result.boundary, result.removed])


def _in_blocks(detect: Callable[..., ViewMaps], *views: np.ndarray | Array) -> Array:
    """Return the three maps (3, V, H, W) of dask arrays (V, H, W), with one task for each view."""
    import dask.array as da

    whole = [da.asarray(each).rechunk({0: 1, 1: -1, 2: -1}) for each in views]
    return da.map_blocks(
        lambda *blocks: _stack_maps(detect(*(block[0] for block in blocks)))[:, None],
        *whole,
        new_axis=0,
        chunks=((3,), *whole[0].chunks),
        dtype=np.float32,
        meta=np.empty((0, 0, 0, 0), np.float32),
    )


def bears_text(views: ViewStack) -> bool:
    """Whether views may bear strips, bars and text: images may, views of a scan do not."""
    is_recorded = views.metadata.has_item(APERTURES) and not views.metadata.has_item(
        "Stereo.Detector"
    )
    return is_recorded or not views.metadata.has_item("Stereo.scan_shape")


def rows_without_strips(views: np.ndarray, stacklevel: int = 4) -> slice:
    """Rows of (V, H, W) that show the specimen; warns of others."""
    strips = np.any([data_strips(view) for view in views], axis=0)
    rows = picture_rows(strips[:, None])
    warn_of_strips(rows, len(strips), stacklevel + 1)
    return rows


def warn_of_strips(rows: slice, height: int, stacklevel: int = 4) -> None:
    """Say that only some rows of images were looked at, if it is so."""
    if rows.stop - rows.start < height:
        kept = f"{rows.start or ''}:{rows.stop if rows.stop < height else ''}"
        warnings.warn(
            f"Only rows {rows.start} to {rows.stop - 1} of the images show the specimen; the rest "
            f"is a data strip and was left out. Crop it off, isig[:, {kept}], so that it does not "
            "count as area of the specimen either.",
            ImageQualityWarning,
            stacklevel=stacklevel,
        )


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
    with progress(show_progressbar, SHORT):
        data, *others = cluster.computed(maps.data, *(signal.data for signal in signals))
    computed = maps._deepcopy_with_new_data(data)
    computed._lazy = False
    computed._assign_subclass()
    for name, signal, values in zip(names, signals, others, strict=True):
        axes = list(signal.axes_manager.as_dictionary().values())
        computed.metadata.set_item(f"Stereo.Detection.{name}", Signal2D(values, axes=axes))
    return computed


def warn_of_views(maps: ViewStack) -> None:
    """Say of a map that was lazy what `detect_dislocations` says of views in memory."""
    images = maps.attached("images")
    if images is None:
        return
    rows = rows_without_strips(images, stacklevel=5) if bears_text(maps) else slice(None)
    if maps.metadata.get_item("Stereo.Detection.method") != "unet":
        return
    images, lines = images[:, rows], maps._views_array()[:, rows]
    groups = dense_groups(maps)
    if groups is not None:
        images, lines = groups.means(images), lines[np.unique(groups.nearest, return_index=True)[1]]
    detection = dict(maps.metadata.Stereo.Detection)
    level = float(detection["threshold"])
    boundaries = maps.attached("boundary")
    if boundaries is None or groups is not None or not _looked_twice(detection):
        _warn(images, lines, None, level, groups, stacklevel=5)
    else:
        _warn(images, lines, boundaries[:, rows], level, groups, stacklevel=5)


def _likeness_record(views: np.ndarray, valid: np.ndarray | None, settings: dict) -> dict:
    """Return how far adapted weights applied to each view; nothing for other weights."""
    from hyperspy_stereo.lines.detection.neural_detector import likeness_of

    likeness = likeness_of(views, settings.get("weights"), valid, settings.get("device"))
    return {} if likeness is None else {"likeness": likeness}


def _looked_twice(settings: dict) -> bool:
    """Whether a detection with these settings had a second look."""
    return bool(settings.get("second_look")) and isinstance(settings.get("scales", "auto"), str)


def _warn(
    views: np.ndarray,
    lines: np.ndarray,
    boundaries: np.ndarray | None,
    threshold: float,
    groups: ViewGroups | None,
    stacklevel: int = 5,
) -> None:
    """Say which views should not be trusted, and why; each reason once."""
    if groups is not None:
        views, lines = views[:2], lines[:2]
    from hyperspy_stereo.lines.detection.trust import warnings_for

    reasons: dict[str, list[int]] = {}
    for number, (view, probability) in enumerate(zip(views, lines, strict=True)):
        boundary = None if boundaries is None else boundaries[number]
        if groups is not None:
            number = int((groups.nearest == number).argmax())
        for reason in warnings_for(view, probability, threshold, boundary):
            reasons.setdefault(reason, []).append(number)
    for reason, numbers in reasons.items():
        named = ", ".join(str(number) for number in numbers)
        warnings.warn(f"view {named}: {reason}", ImageQualityWarning, stacklevel=stacklevel)


def _report_polarities(polarities: Sequence[Polarity | None]) -> dict[str, Any]:
    """Return the record of the polarities that were measured, and warn of doubtful ones."""
    measured = [polarity for polarity in polarities if polarity is not None]
    for number, polarity in enumerate(measured):
        if polarity.is_doubtful:
            warnings.warn(
                f"view {number}: the lines are taken to be {polarity.name}, but nearly as many "
                'have the opposite contrast, as fringes do. State polarity="dark" or "bright".',
                ImageQualityWarning,
                stacklevel=5,
            )
    return {"found_polarity": [polarity.name for polarity in measured]} if measured else {}


def _warn_of_removed_lines(masks: np.ndarray, removed: np.ndarray) -> None:
    """Warn of views in which much of the detected length was removed as look-alikes."""
    for number, (mask, labels) in enumerate(zip(masks, removed, strict=True)):
        fraction = measure_removed_fraction(mask, labels)
        if fraction > MAX_REMOVED_FRACTION:
            warnings.warn(
                f"view {number}: {fraction:.0%} of the detected length was removed as fringes, "
                "traces or boundaries; plot_overlay() shows it in purple. If those are "
                "dislocations, give second_look=False and straight_boundaries=False.",
                ImageQualityWarning,
                stacklevel=5,
            )


def _prepare_network(settings: dict, is_micrograph: bool) -> tuple[dict, dict]:
    """Return all settings of the trained network, and what to write down about it."""
    from hyperspy_stereo.lines.detection.detector_weights import thresholds, weights_name
    from hyperspy_stereo.lines.detection.neural_detector import detector_info

    # Weights that cannot be used are refused here and not in some worker later; the worker gets
    # where they lie, and reads them once.
    path, info = detector_info(settings.get("weights"))
    known = {key: info[key] for key in ("name", "version", "sha256")}
    if Path(weights_name(settings.get("weights"))).suffix:
        known["file"] = str(path)
    strict, permissive = thresholds(info)
    # In the views of a scan, one line is dark in places and bright in others: none is inverted.
    default = AUTOMATIC if is_micrograph or _looked_twice(settings) else DARK
    polarity = check_polarity(settings.get("polarity", default))
    record = {**settings, "weights": known, "threshold": strict, "candidate_threshold": permissive}
    return {**settings, "weights": path, "polarity": polarity}, record


def as_map(pair: ViewStack, line, boundary, detection: dict, removed=None) -> ViewStack:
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
    for name, values in (("boundary", boundary), ("removed", removed)):
        if values is not None:
            result.metadata.set_item(f"Stereo.Detection.{name}", plain(values.reshape(shape), axes))
    ancestry.hand_on(pair, result)
    return result


def plain(data, axes: list) -> Signal2D:
    """A plain signal with the axes of a map, to travel in its metadata."""
    signal = Signal2D(data, axes=axes)
    return signal.as_lazy() if hasattr(data, "dask") else signal
