"""Half of a recording, and how to find its lines by the method that reads the whole."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.image.inputs.checks import finite_image, image_array
from hyperspy_stereo.image.noise.halves import halve_dose
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.view_entries import RECORDED, VOLUME
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.signals.renewal import ancestry
from hyperspy_stereo.signals.steps import light_field
from hyperspy_stereo.signals.steps.detecting import DEFAULT_METHOD, OPTIONS, detected, in_memory
from hyperspy_stereo.signals.steps.few_views import segment_geometry
from hyperspy_stereo.signals.steps.few_views.detecting import (
    Detection,
    detect_lines,
    is_deferred,
    plan_detection,
)
from hyperspy_stereo.signals.steps.few_views.maps import area_in_whole_map
from hyperspy_stereo.signals.steps.lines.view_lines import causes_of_view
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.engines.light_field.cores import Survey
    from hyperspy_stereo.lines.line_set import LineSet


@dataclass(frozen=True, eq=False)
class Recording:
    """Some `views`, which may be lazy, and how to `detect` the map of views like them.

    The volume of a light field is kept with the `source`: its scan, or else its views. Without a
    source, `detect` also takes further options of the detector of single images. A map has lost
    its scan, and keeps only the `survey` of it.
    """

    views: ViewStack
    detect: Callable[..., Any]
    source: Signal2D | None = None
    survey: Survey | None = None

    @classmethod
    def of_scan(cls, scan: Signal2D) -> Recording:
        """Return the light field of a calibrated scan."""
        return cls.of_views(light_field.views_in_memory(scan, "auto", None), scan)

    @classmethod
    def of_views(cls, views: ViewStack, scan: Signal2D | None = None) -> Recording:
        """Return what ``detect_dislocations()`` reads of some views."""
        ancestry.check_files(views)
        ancestry.warn_of_new_calibration(views)
        if views.metadata.has_item(RECORDED):
            report_doubt(
                "These views were denoised, which leaves no independent halves. They are scored as "
                "they were recorded.",
                ImageQualityWarning,
            )
            views = views._deepcopy_with_new_data(views._recorded())
            del views.metadata.Stereo.Denoising
        if _is_light_field(views):
            return cls._of_light_field(views, {}, views if scan is None else scan)
        if views._lazy and views._origin is None:
            views = in_memory(views, False)
        views = segment_geometry.check_for_lines(views)
        detection = plan_detection(views, {})
        if detection is None:
            return cls(views, lambda half, **options: detect_lines(half, options, False))
        return cls._of_detection(detection)

    @classmethod
    def of_map(cls, maps: Any) -> Recording:
        """Return the views that a map was detected in, with the method and options that it had."""
        ancestry.check_files(maps)
        if is_deferred(maps) or maps.metadata.has_item(VOLUME):
            whole = cls._of_detection(_find_detection(maps))
            rows, columns = area_in_whole_map(maps)
            return replace(whole, detect=lambda views: whole.detect(views).isig[columns, rows])

        method = maps.metadata.get_item("Stereo.Detection.method")
        has_images = maps.metadata.has_item(light_field.ATTACHED_IMAGES)
        if method not in (*OPTIONS, light_field.LAYOUT) or not has_images:
            raise TypeError(
                "This map was not made by detect_dislocations(), so its lines cannot be detected "
                "again in half of its recording. Give ground_truth, which must be a mask "
                "(H, W), a stack of masks or a DislocationMap."
            )
        views, settings = _restore_views(maps), _restore_settings(maps, method)
        if method == light_field.LAYOUT:
            return cls._of_light_field(views, settings, views)
        threshold = maps.metadata.Stereo.Detection.threshold

        def detect(half: ViewStack, **options: Any) -> ViewStack:
            half_map = detected(half, method, options | settings, False)
            half_map.metadata.Stereo.Detection.threshold = threshold
            return half_map

        return cls(views, detect)

    @classmethod
    def _of_detection(cls, detection: Detection) -> Recording:
        source = detection.views if detection.scan is None else detection.scan
        detection = replace(detection.detached(), scan=source)
        views = in_memory(detection.views, False) if detection.views._lazy else detection.views
        if detection.views._lazy:
            views = segment_geometry.check_for_lines(views)
        return cls(
            views, lambda half: replace(detection, views=half).run(False), source, detection.survey
        )

    @classmethod
    def _of_light_field(cls, views: ViewStack, settings: dict, source: Signal2D) -> Recording:
        return cls(
            views, lambda half: light_field.detected_map(half, settings, False, source), source
        )

    def read(self) -> Recording:
        """Return the recording with its views in memory."""
        return replace(self, views=in_memory(self.views, False)) if self.views._lazy else self

    def detect_half(self, whole: LineSet | None) -> Any:
        """Return the map of half of the recording, at the scale that was chosen for the `whole`."""
        record = {} if whole is None else whole.provenance["Stereo"]["Detection"]
        if self.source is None and record.get("method") == DEFAULT_METHOD:
            scale = float(np.mean(record["Decisions"]["scale"]))
            return self.detect(self._halve(), scales=scale)
        return self.detect(self._halve())

    def _halve(self) -> ViewStack:
        """Return the outer half of a disc, or else all views with half of their electrons.

        The rim suffers most from an aberration of the lens, which more electrons would not mend.
        """
        from hyperspy_stereo.engines.light_field.core_networks import last_survey

        views = self.read().views
        images = np.asarray(views._views_array())
        for image in images:
            image_array(image, "a view")
            finite_image(image, "a view")
        if _is_light_field(views):
            radii = np.hypot(*views.incidence.T)
            images = images * (radii > np.median(radii))[:, None, None]
        else:
            images = halve_dose(images, views._inside_scan())
        half = views._deepcopy_with_new_data(images.reshape(views.data.shape))
        half._origin = half._ancestry = None
        half.metadata.set_item(light_field.SURVEY_OF_WHOLE, self.survey or last_survey(self.source))
        return half


def _is_light_field(views: ViewStack) -> bool:
    return bool(len(views.metadata.get_item(light_field.GRID, default=())) == views.n_views)


def _find_detection(maps: ViewStack) -> Detection:
    """Return how a map with a volume is made, from views that are more than its own two."""
    if is_deferred(maps):
        assert maps._origin is not None
        return maps._origin.source
    if maps._ancestry is None or maps._ancestry.detection is None:
        raise ValueError(
            "This map has lost the views that it was detected in, as it does when it is saved. "
            "Call topology_score() on its scan or on its segments instead."
        )
    return maps._ancestry.detection


def _restore_views(maps: Any) -> ViewStack:
    """Return the images of a map as views, with its axes and geometry."""
    images = maps.attached("images").reshape(maps.data.shape)
    metadata = maps.metadata.deepcopy()
    del metadata.Stereo.Detection
    metadata.set_item("Signal.signal_type", "StereoPair")
    axes = list(maps.axes_manager.as_dictionary().values())
    return ViewStack(images, axes=axes, metadata=metadata.as_dictionary())


def _restore_settings(maps: Any, method: str) -> dict[str, Any]:
    """Return the options of ``detect_dislocations()`` that a map has recorded."""
    record = maps.metadata.Stereo.Detection.as_dictionary()
    names = OPTIONS.get(method, ("weights", "device"))
    settings = {name: record[name] for name in names if name in record}
    if "roi" in settings:  # the record only describes it
        settings["roi"] = causes_of_view(maps, 0) != Cause.OUTSIDE_ROI
    if "weights" in settings:
        settings["weights"] = settings["weights"].get("file", settings["weights"]["name"])
    return settings
