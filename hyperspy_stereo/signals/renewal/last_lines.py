"""The lines of the latest plain chain, so that the score of its views need not find them again.

Views and maps are known by their contents, since any of them may be changed in place.
"""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hyperspy_stereo.image.fingerprint import digest_of
from hyperspy_stereo.runtime.view_entries import INCIDENCE, RECORDED

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet
    from hyperspy_stereo.signals.view_stack import ViewStack


@dataclass
class _Chain:
    """The digests of some `views` and of their `maps`, and the `lines` once they are traced."""

    views: str | None = None
    maps: str | None = None
    lines: LineSet | None = None


_latest = _Chain()


def note_map(views: ViewStack, maps: ViewStack) -> None:
    """Begin a chain with a map that was detected without any option."""
    is_denoised = views.metadata.has_item(RECORDED)  # such views are scored as they were recorded
    _latest.views, _latest.maps = (None if is_denoised else _digest(each) for each in (views, maps))
    _latest.lines = None


def note_lines(maps: ViewStack, lines: LineSet) -> None:
    """Keep lines that were reconstructed without any option, if their map is still as detected."""
    if _latest.maps is not None and _digest(maps) == _latest.maps:
        _latest.lines = deepcopy(lines)


def recall_lines(views_or_maps: ViewStack) -> LineSet | None:
    """Return the lines of these views or of this map, if they are the latest."""
    digest = None if _latest.lines is None else _digest(views_or_maps)
    is_latest = digest is not None and digest in (_latest.views, _latest.maps)
    return _latest.lines if is_latest else None


def _digest(views: ViewStack) -> str | None:
    if views._lazy or not views.metadata.has_item(INCIDENCE):
        return None
    # A map's record gains doubts after it is noted, and its threshold is the only setting left.
    settings = views.metadata.get_item("Stereo.Detection.threshold")
    if settings is None:
        settings = views.metadata.as_dictionary()
    return digest_of([type(views), views.data, settings, *vars(views.view_geometry).values()])
