"""The inspector for lines from a segmented detector, which has their images instead of a scan."""

from __future__ import annotations

from pathlib import Path

import numpy as np

from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.geometry.affine import affine_scale, as_affine
from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.image.focal_series import FocalSeries
from hyperspy_stereo.lines.record.source_images import in_scan_frame
from hyperspy_stereo.runtime.provenance import stereo_entry, variable_name
from hyperspy_stereo.runtime.view_entries import VOLUME
from hyperspy_stereo.scan.calibration.scan_state import CONVERGENCE_ANGLE
from hyperspy_stereo.series.by_hand.scan_evidence import Evidence
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.steps.light_field import stored_volume
from hyperspy_stereo.signals.stereo_pair import StereoPair
from hyperspy_stereo.signals.view_stack import ViewStack
from hyperspy_stereo.widgets.editing.edit_file import Corrections, EditFile
from hyperspy_stereo.widgets.editor import Editor
from hyperspy_stereo.widgets.inspector import origin
from hyperspy_stereo.widgets.inspector.inspector import Inspector, OpenScan

ROW_HEIGHT = 0.25  # disc radii; segments within one such row across the band are shown together


class SegmentEvidence(Evidence):
    """The volume in which lines were traced, and their segments refocused at any depth."""

    def __init__(self, views: ViewStack, maps: ViewStack, lines: DislocationNetwork) -> None:
        to_scan, step = as_affine(views.view_transform), lines.view_geometry.scan_step
        angle = float(maps.metadata.get_item(CONVERGENCE_ANGLE))
        volume = stored_volume(maps, VOLUME)
        cores = ScanCores.of(volume, to_scan, step, angle)

        images = []
        for view in np.asarray(views.data, np.float32):
            upright = in_scan_frame(view, to_scan, lines.scan_shape)
            images.append(np.nan_to_num(upright, nan=view.mean()))
        self.bright_field = np.sum(images, axis=0)
        incidence = views.incidence / angle
        in_scan = incidence @ to_scan[:, :2].T / affine_scale(to_scan)
        self._series = FocalSeries(np.array(images), in_scan)
        self._px_per_depth = np.tan(angle / 1000) / step

        across = rotate_incidence(incidence, -volume.azimuth)[:, 1]
        row_numbers = np.rint(across / ROW_HEIGHT)
        self._rows = [row_numbers == number for number in np.unique(row_numbers)]
        self.row_incidence = [angle * float(across[members].mean()) for members in self._rows]
        self._focus_on_lines(cores, lines)


class SegmentInspector(Inspector):
    """An `Inspector` on the images of segments. Made by ``lines.inspect(views)``."""

    _why_not_refined = (
        "The contrast is fitted only to whole 4D scans. If these views were made from one, open "
        "their lines with s.inspect(lines)."
    )

    def __init__(
        self,
        views: ViewStack,
        lines: DislocationNetwork,
        path: str | Path | None,
        show_progressbar: bool | None,
    ) -> None:
        self._show_progressbar = show_progressbar
        evidence = SegmentEvidence(views, _map_of(views, lines, show_progressbar), lines)
        origin.check_on_cores(lines, evidence.cores)
        file = None if path is None else EditFile(path, "scan")
        saved = Corrections(lines)
        if file is not None:
            saved = file.corrections_for(lines, evidence.bright_field)
        maker = f"{variable_name(lines, 'lines')}.inspect({variable_name(views, 'views')})"
        Editor.__init__(self, saved.start, maker)
        self._open_scans = {self._scan_index: OpenScan(None, evidence, None)}
        self._begin(file, saved)

    def _fit(self, show_progressbar: bool | None) -> DislocationNetwork:
        raise ValueError(self._why_not_refined)


def _map_of(
    views: ViewStack, lines: DislocationNetwork, show_progressbar: bool | None
) -> ViewStack:
    """Detect the lines in their views again, with the same weights."""
    if not isinstance(views, StereoPair):
        raise TypeError(
            f"These lines were found in segments, and a {type(views).__name__} was given. Give "
            "their StereoPair, lines.inspect(views); with a 4D scan, call s.inspect(lines)."
        )
    identity = stereo_entry(lines, "Detection", "weights")
    weights = identity["file" if "file" in identity else "name"]
    maps = views.detect_dislocations(weights=weights, show_progressbar=show_progressbar)
    if maps._lazy:
        maps.compute(show_progressbar=show_progressbar)
    if not maps.metadata.has_item(VOLUME) or maps._scan_shape() != lines.scan_shape:
        raise ValueError(
            f"The lines were found in other images than these of {views.data.shape[1:]} px: give "
            "the views that detect_dislocations() was called on."
        )
    return maps
