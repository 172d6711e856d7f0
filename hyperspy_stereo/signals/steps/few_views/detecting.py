"""Chooses how the lines of a few views are found, and does so at once or when they are needed."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.image.inputs.checks import finite_image, image_array
from hyperspy_stereo.runtime.doubt_records import records_doubts
from hyperspy_stereo.runtime.progress import shows_progress, stages
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.view_entries import SEGMENT_GEOMETRY, VOLUME, VOLUME_FRAME
from hyperspy_stereo.signals.renewal import ancestry
from hyperspy_stereo.signals.steps import light_field
from hyperspy_stereo.signals.steps.detecting import DEFAULT_METHOD, as_map, detected, in_memory
from hyperspy_stereo.signals.steps.few_views import segment_cores, segment_geometry
from hyperspy_stereo.signals.steps.few_views.maps import map_with_volume
from hyperspy_stereo.signals.steps.few_views.origins import set_source, source_of
from hyperspy_stereo.signals.steps.few_views.whole_scan import scan_of
from hyperspy_stereo.signals.steps.segments import average_sides, with_same_contrast
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from hyperspy_stereo.engines.light_field.cores import Survey

STAGES = "Summing the views", "Detecting the cores"


@dataclass(frozen=True, eq=False)
class Detection:
    """What is needed to make a map with a volume.

    Attributes
    ----------
    pair : ViewStack
        The two views of the map.
    views : ViewStack
        The views that the U-Net reads: the light field of a scan, or all segments.
    settings : dict
        `weights` and `device`, if they were given.
    band_azimuth : float, optional
        For segments, the direction of the Kikuchi band in their images, degrees.
    scan : Diffraction4DStereo, optional
        Keeps the volume of its light field, for ``refine()`` and ``inspect()``.
    survey : Survey, optional
        What a first run has found out about the whole scan, which its halves share.
    """

    pair: ViewStack
    views: ViewStack
    settings: dict[str, Any]
    band_azimuth: float | None = None
    scan: Any = None
    survey: Survey | None = None

    def run(self, show_progressbar: bool | None) -> ViewStack:
        """Return the map in memory."""
        from hyperspy_stereo.engines.light_field.core_networks import last_survey

        with one_blas_thread(), stages(STAGES, "Detected", shows_progress(show_progressbar)) as job:
            views = in_memory(self.views, False) if self.views._lazy else self.views
            job.begin("Detecting the cores")
            if self.band_azimuth is None:
                maps = self._read_light_field(views)
            else:
                maps = self._read_segments(views, self.band_azimuth)
        if maps.metadata.has_item(VOLUME):
            done = replace(self, views=views, survey=last_survey(self.scan))
            ancestry.note_detection(maps, done.detached())
        return maps

    def detached(self) -> Detection:
        """Return the same detection with nothing that would keep a scan in memory."""
        pair = _Description.of(self.pair).with_pixels(np.zeros(self.pair.data.shape, np.float32))
        return replace(self, pair=pair, scan=None)

    def _read_light_field(self, views: ViewStack) -> ViewStack:
        cores, record = light_field.detect_cores(views, self.settings, False, self.scan)
        record |= {"read": "scan", "n_views": views.n_views}
        source = light_field.keep_images(views, cores)
        return map_with_volume(self.pair, cores, source, record)

    def _read_segments(self, views: ViewStack, azimuth: float) -> ViewStack:
        from hyperspy_stereo.lines.matching.trial import matches_precisely

        for image in views.data:
            image_array(image, "a view")
            finite_image(image, "a view")
        if self.views._lazy:
            views = segment_geometry.check_for_lines(views)
        views = segment_geometry.with_true_polarity(views)
        pair = average_sides(views, azimuth)
        trial = pair.data, pair.view_geometry.offsets, pair._inside_scan()
        is_free_to_choose = "weights" not in self.settings
        if is_free_to_choose and matches_precisely(*trial, self.settings.get("device")):
            return detected(pair, DEFAULT_METHOD, self.settings, False)
        cores, record = segment_cores.detect_segment_cores(views, self.settings, azimuth)
        source = light_field.keep_images(views, cores, sides=pair)
        return map_with_volume(pair, cores, source, record)

    def deferred(self) -> ViewStack:
        """Return a lazy map, which `compute_map` completes with its volume."""
        import dask
        import dask.array as da

        # Only small things are sent to a worker: the views reach it through the graph.
        pair, views = _Description.of(self.pair), _Description.of(self.views)
        task = partial(_detect_in_task, pair, views, self.settings, self.band_azimuth)
        lines = dask.delayed(task)(da.asarray(self.views.data))
        pixels = da.from_delayed(lines, self.pair.data.shape, np.float32)
        record = {"method": light_field.LAYOUT, "threshold": light_field.THRESHOLD}
        maps = as_map(self.pair, pixels, da.zeros_like(pixels), record)
        maps._write_frame(*VOLUME_FRAME, np.eye(2, 3))
        set_source(maps, self, outlives_changes=True)
        ancestry.hand_on(self.pair, maps, self.views)
        return maps

    def __reduce__(self) -> tuple:
        return Detection, (self.pair, self.views, self.settings, self.band_azimuth)  # no scan


@dataclass(frozen=True)
class _Description:
    """Axes and metadata of some views, without their pixels."""

    axes: list[dict[str, Any]]
    metadata: dict[str, Any]

    @classmethod
    def of(cls, views: ViewStack) -> _Description:
        return cls(
            list(views.axes_manager.as_dictionary().values()), views.metadata.as_dictionary()
        )

    def with_pixels(self, images: np.ndarray) -> ViewStack:
        return ViewStack(images, axes=self.axes, metadata=self.metadata)


def _detect_in_task(
    pair: _Description,
    views: _Description,
    settings: dict[str, Any],
    band_azimuth: float | None,
    images: np.ndarray,
) -> np.ndarray:
    blank_pair = pair.with_pixels(np.zeros_like(images[:2]))
    checked = segment_geometry.check_for_lines(views.with_pixels(images))
    return Detection(blank_pair, checked, settings, band_azimuth).run(False).data


def detect_lines(
    views: ViewStack, settings: dict[str, Any], show_progressbar: bool | None
) -> ViewStack:
    """Return the map of some views, by the most accurate method that suits them and the options."""
    detection = plan_detection(views, settings)
    if detection is None:
        return detected(with_same_contrast(views), DEFAULT_METHOD, settings, show_progressbar)
    return detection.deferred() if views._lazy else detection.run(show_progressbar)


def plan_detection(views: ViewStack, settings: dict[str, Any]) -> Detection | None:
    """Return how a U-Net reads all views at once; None if they are to be read one by one."""
    if set(settings) - {"weights", "device"}:
        return None
    readable = _what_weights_read(settings.get("weights"))
    if "scan" in readable and (whole_scan := scan_of(views)) is not None:
        pair, all_views = views.deepcopy(), whole_scan.light_field(views)
        if (bending := all_views.metadata.get_item(light_field.BENDING)) is not None:
            pair.metadata.set_item(light_field.BENDING, bending)
        return Detection(pair, all_views, settings, scan=whole_scan.scan)
    if "segments" in readable and (azimuth := segment_cores.find_readable_band(views)) is not None:
        views = segment_cores.as_views_of_scan(views)
        return Detection(average_sides(views, azimuth), views, settings, azimuth)
    return None


def _what_weights_read(weights: Any) -> set[str]:
    """Return whether given weights read a "scan" or "segments"; without any, both can be read."""
    if weights is None:
        return {"scan", "segments"}
    from hyperspy_stereo.weights.weight_files import read_info

    try:
        architecture = read_info(weights, "light_field")["architecture"]
    except TypeError, ValueError:  # the detector of single views takes them, or says why not
        return set()
    return {"segments" if "settings" in architecture else "scan"}


def is_deferred(maps: ViewStack) -> bool:
    """Return whether a map comes from `Detection.deferred`, and still lacks its volume."""
    return maps._origin is not None and isinstance(maps._origin.source, Detection)


@records_doubts("detect_dislocations")
def compute_map(maps: ViewStack, show_progressbar: bool | None) -> ViewStack:
    """Return a deferred map in memory, with its volume and with all changes since."""
    assert maps._origin is not None
    ancestry.check_files(maps)
    whole = maps._origin.source.run(show_progressbar)
    is_unchanged = source_of(maps) is not None
    result = maps._deepcopy_with_new_data(whole.data if is_unchanged else np.asarray(maps.data))
    result._lazy, result._origin = False, None
    result._assign_subclass()
    ancestry.note_detection(result, whole._ancestry and whole._ancestry.detection)
    has_planned_directions = np.array_equal(maps.incidence, maps._origin.source.pair.incidence)
    if has_planned_directions and whole.metadata.has_item(SEGMENT_GEOMETRY):
        _adopt_geometry(result, whole)

    record, found = result.metadata.Stereo.Detection, whole.metadata.Stereo.Detection
    frame = record.Volume.as_dictionary()
    del record.Volume
    kept = [] if is_unchanged else ["images", "boundary", "removed", "causes"]
    if record.threshold != light_field.THRESHOLD:  # the user has set it
        kept.append("threshold")
    for name, value in found:
        if name not in kept:
            record.set_item(name, value)
    if result.metadata.has_item(VOLUME):
        record.Volume.add_dictionary(frame)
    return result


def _adopt_geometry(maps: ViewStack, computed: ViewStack) -> None:
    """Give a lazy map of segments the directions that were found when their images were read."""
    maps._write_directions(computed._directions())
    for name in (SEGMENT_GEOMETRY, "Stereo.Segments"):
        if maps.metadata.has_item(name):
            delattr(maps.metadata.Stereo, name.removeprefix("Stereo."))
        if computed.metadata.has_item(name):
            maps.metadata.set_item(name, computed.metadata.get_item(name).as_dictionary())
