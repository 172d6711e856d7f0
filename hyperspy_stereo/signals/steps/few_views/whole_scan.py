"""The scan behind a default pair, whose views are all read when lines are asked for."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.cleaning.kept_disc import version_of
from hyperspy_stereo.signals.steps import light_field, projecting
from hyperspy_stereo.signals.steps.few_views.carried_views import CarriedViews, calibrate_like
from hyperspy_stereo.signals.steps.few_views.origins import set_source, source_of
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

STANDS_FOR_SCAN = "Stereo.Detector.stands_for_scan"


@dataclass(frozen=True, eq=False)
class WholeScan:
    """A scan as it was when its pair was made. Its patterns are shared, and not copied."""

    scan: Signal2D
    state: dict[str, Any]  # data, axes and metadata
    version: tuple | None  # of lazy data and their file
    rotation: float
    detectors: tuple  # what `virtual_views` made the pair with

    def restored(self) -> Signal2D:
        """Return the scan with the calibration of its pair, whatever it has been given since."""
        scan = type(self.scan)(**self.state)
        scan._lazy = self.version is not None
        scan._assign_subclass()
        return scan

    def gives(self, pixels: np.ndarray) -> bool:
        """Return whether the patterns have not been changed in place since they gave a pair."""
        if self.version is not None:
            return version_of(self.state["data"]) == self.version
        scan = self.restored()
        masks, details, kikuchi, rotation, flip = self.detectors
        axes = projecting.image_axes(scan)
        again = projecting.virtual_views(scan, masks, details, kikuchi, rotation, flip, axes)
        return np.array_equal(again.data, pixels)

    def light_field(self, pair: ViewStack) -> ViewStack:
        """Return all views, with the pixel size that the pair has now; lazy if the scan is."""
        views = projecting.light_field_views(self.restored(), "auto", self.rotation, False)
        return calibrate_like(views, pair)


def link_to_scan(pair: ViewStack, scan: Signal2D, rotation: float, detectors: tuple) -> None:
    """Let a pair stand for its scan, unless that is too small for the light field."""
    if min(scan.data.shape[:2]) < light_field.MIN_SCAN_PX:
        return
    state = {
        "data": scan.data,
        "axes": list(scan.axes_manager.as_dictionary().values()),
        "metadata": scan.metadata.as_dictionary(),
    }
    version = version_of(scan.data) if scan._lazy else None
    pair.metadata.set_item(STANDS_FOR_SCAN, True)
    set_source(pair, WholeScan(scan, state, version, rotation, detectors))


def scan_of(pair: ViewStack) -> WholeScan | CarriedViews | None:
    """Return the source of all views that a pair stands for; warn if it has lost them."""
    if not pair.metadata.get_item(STANDS_FOR_SCAN) or pair.n_views < 2:
        return None
    whole_scan = source_of(pair)
    if whole_scan is not None and whole_scan.gives(pair.data):
        return whole_scan
    if whole_scan is not None:
        fact = "The scan was changed, or its file closed or moved, after this pair was made"
        remedy = "Call virtual_stereo() again"
    elif pair._origin is not None:
        fact = "These views were changed after virtual_stereo()"
        remedy = "Filter or bin the scan before virtual_stereo()"
    else:
        fact = "This pair has lost its scan: it was made into a new signal, or saved without it"
        remedy = "Begin with the scan, and save the pair as .hspy or .zspy,"
    report_doubt(
        f"{fact}, so its depths come from two views alone, and are less accurate. {remedy} to use "
        'all views; virtual_stereo("pair") asks for two.',
        ImageQualityWarning,
    )
    return None
