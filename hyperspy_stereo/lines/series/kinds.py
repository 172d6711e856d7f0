"""What the recordings behind a network can give, for each kind that its record names."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from hyperspy_stereo.lines.series.metadata import SeriesMetadata

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


@dataclass(frozen=True)
class RecordingKind:
    """A kind of recording.

    Attributes
    ----------
    noun : str
        What texts call one recording.
    pictures : str
        What a caption calls the ``images`` of a series.
    no_evidence : str
        How a warning begins if no line is seen along a drawn one.
    check : {"tilting", "prediction"}
        How a series tests its depths.
    oriented_by : {"patterns", "notes"}
        What gives the orientations, and with them the signs and the handedness.
    has_views : bool
        Whether one recording contains several views, and thus a stereo angle and depths.
    has_open_signs : bool
        Whether a Burgers vector may be given as ±b.
    is_numbered : bool
        Whether labels give the number of a recording, since its g does not identify it.
    """

    noun: str
    pictures: str
    no_evidence: str
    check: Literal["tilting", "prediction"]
    oriented_by: Literal["patterns", "notes"]
    has_views: bool
    has_open_signs: bool
    is_numbered: bool


KINDS = {
    "scans": RecordingKind(
        noun="scan",
        pictures="The refocused scans",
        no_evidence="The scan hardly shows",
        check="tilting",
        oriented_by="patterns",
        has_views=True,
        has_open_signs=False,
        is_numbered=False,
    ),
    "images": RecordingKind(
        noun="image",
        pictures="The images as they were fitted",
        no_evidence="The images hardly show",
        check="prediction",
        oriented_by="notes",
        has_views=False,
        has_open_signs=True,
        is_numbered=True,
    ),
}


def kind_of(network: LineSet) -> RecordingKind:
    """Return the kind of a network's recordings; a single scan or a pair has that of scans."""
    return KINDS[SeriesMetadata(network).kind]
