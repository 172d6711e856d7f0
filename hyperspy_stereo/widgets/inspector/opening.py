"""Which inspector or editor opens a network on its recordings, or a map on its images."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import stereo_entry, variable_name
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.signals.dislocation_map import DislocationMap
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.stereo_pair import StereoPair
from hyperspy_stereo.widgets.inspector.segment_inspector import SegmentInspector
from hyperspy_stereo.widgets.inspector.series_inspector import SeriesInspector
from hyperspy_stereo.widgets.line_editor import LineEditor, line_editor
from hyperspy_stereo.widgets.single_image.editor import MicrographEditor


def open_inspector(
    recordings: Any,
    lines: DislocationNetwork,
    path: str | Path | None,
    show_progressbar: bool | None,
) -> Any:
    """Return the inspector of segments or that of a series, whichever the lines come from."""
    if lines.series is None and stereo_entry(lines, "Detection", "read") == "segments":
        return SegmentInspector(recordings, lines, path, show_progressbar)
    if lines.series is None and isinstance(recordings, StereoPair):  # its lines were matched
        return open_editor(recordings, lines, path)
    return SeriesInspector(recordings, lines, path, show_progressbar)


def open_editor(pair: Any, lines: DislocationNetwork, path: str | Path | None) -> LineEditor:
    """Return the editor of lines over the two views that they were found in."""
    if pair is None or hasattr(pair, "inspect"):
        raise TypeError(
            "edit() takes the StereoPair that the lines were found in. The lines of a scan are "
            "corrected with s.inspect(lines)."
        )
    if lines.refocused_image is not None:
        report_doubt(
            "This editor shows two views of the light field, and takes the depth of a drawn "
            "line from them alone. s.inspect(lines) uses the whole scan, and "
            "lines.inspect(views) all segments.",
            ImageQualityWarning,
        )
    own, other = variable_name(lines, "lines"), variable_name(pair, "pair")
    return line_editor(lines, pair, f"{own}.edit({other})", path)


def open_map_editor(
    maps: DislocationMap, settings: dict[str, Any], maker: str, path: str | Path | None
) -> LineEditor | MicrographEditor:
    """Return the editor of one image or that of a pair, for a map in memory."""
    if not isinstance(path, str | os.PathLike | None):
        raise TypeError(f"The first argument is the file of corrections: give thickness={path!r}.")
    images = maps.attached("images")
    if images is None:
        raise ValueError(
            "This map does not contain the images that it was made from: make it by "
            "detect_dislocations(), or correct a network by lines.edit(pair)."
        )
    if maps.n_views == 1:
        measurement = maps._measurement(**settings)
        measurement.check_result()
        return MicrographEditor(measurement, maker, path)
    pair = maps._deepcopy_with_new_data(images.reshape(maps.data.shape))
    return line_editor(maps.reconstruct(**settings), pair, maker, path)
