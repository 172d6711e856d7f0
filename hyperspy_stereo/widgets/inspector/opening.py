"""Which inspector opens a network on its recordings."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.provenance import stereo_entry
from hyperspy_stereo.signals.stereo_pair import StereoPair
from hyperspy_stereo.widgets.inspector.segment_inspector import SegmentInspector
from hyperspy_stereo.widgets.inspector.series_inspector import SeriesInspector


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
        return lines.edit(recordings, path)
    return SeriesInspector(recordings, lines, path, show_progressbar)
