"""What the topology of a network says, in words and as a table of places."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from hyperspy_stereo.runtime.markup import html_card
from hyperspy_stereo.runtime.summaries import format_length
from hyperspy_stereo.topology.agreement import Agreement
from hyperspy_stereo.topology.matching import Coverage
from hyperspy_stereo.topology.networks import LineGraph

if TYPE_CHECKING:
    import pandas as pd

MAX_UNRELATED_SIMILARITY, MIN_LEAD_OVER_CHANCE = 0.5, 0.05
NO_ACCURACY = (
    "This score measures reproducibility. An error that the whole recording shares, such as a "
    "wrong calibration, does not lower it."
)
ESTIMATE = "estimated F1 of the whole"
WAYS_TO_A_SCORE = (
    "A network alone has no score. Compare it with a truth by topology_score(reference), or see "
    "how well its lines reproduce by topology_score() of their scan, pair or map."
)


class Source(Enum):
    """What the two networks of a score are."""

    REFERENCE = "lines against a reference"
    HALVES = "a recording against its half"
    HALVES_IN_PLANE = "an image against half of its electrons, in its plane"
    MASK = "a mask against a ground truth"

    @property
    def has_reference(self) -> bool:
        """Whether the second network counts as the truth."""
        return self in (Source.REFERENCE, Source.MASK)

    @property
    def has_depths(self) -> bool:
        """Whether the networks are compared in space."""
        return self in (Source.REFERENCE, Source.HALVES)


class Description(NamedTuple):
    """A `caption`, `rows` of names and values, and `remarks` that the reader must mind."""

    caption: str
    rows: list[tuple[str, str]]
    remarks: list[str]

    def as_text(self, class_name: str) -> str:
        """Return the ``repr`` of a result."""
        lines = [self.caption, *(f"{name}: {value}" for name, value in self.rows), *self.remarks]
        return f"<{class_name}, " + "\n  ".join(lines) + ">"

    def as_html(self, class_name: str) -> str:
        """Return the card of a result in a notebook."""
        return html_card(f"{class_name}: {self.caption}", self.rows, None, self.remarks)


class SelfCheck(NamedTuple):
    """What the lines of a whole recording say of themselves.

    Attributes
    ----------
    estimate : float
        Their estimated F1 at depth; NaN if there is no reliable estimate.
    doubts : tuple of str
        Their warnings of poor or mirrored depths.
    is_void : bool
        Whether one of these says that the depths are wrong, or no better than one depth.
    """

    estimate: float = np.nan
    doubts: tuple[str, ...] = ()
    is_void: bool = False

    def added_to(self, description: Description) -> Description:
        """Return a description with the estimate below its score, and with the doubts."""
        caption, (score, *others), remarks = description
        estimates = [(ESTIMATE, f"{self.estimate:.2f}")] if np.isfinite(self.estimate) else []
        return Description(caption, [score, *estimates, *others], [*self.doubts, *remarks])


def name_kinds(source: Source) -> dict[str, str]:
    """Return what the reader is told for each kind of difference; a half is no truth."""
    if source.has_reference:
        return {"lost": "lost", "added": "added", "cut": "cut", "joined": "falsely joined"}
    return {
        "lost": "only in the half",
        "added": "only in the whole",
        "cut": "joined only in the half",
        "joined": "joined only in the whole",
    }


def list_differences(agreement: Agreement | None) -> pd.DataFrame:
    """See `NetworkTopology.differences`."""
    import pandas as pd

    rows = []
    if agreement is not None:
        sides = (agreement.reference, "lost", "cut"), (agreement.lines, "added", "joined")
        for coverage, unmatched, broken in sides:
            points = coverage.samples.points * agreement.tolerance.scale
            middles, lengths = coverage.find_unmatched_parts()
            rows += [(unmatched, *row) for row in np.column_stack([points[middles], lengths])]
            rows += [(broken, *point, np.nan) for point in points[coverage.breaks]]
    return pd.DataFrame(rows, columns=["kind", "x", "y", "z", "length"])


def describe_alone(graph: LineGraph, n_lines: int | None) -> Description:
    """Describe the connections of a network, beginning with the lines that its table lists."""
    n_pieces, n_loops = graph.betti_numbers
    if n_pieces == 0:
        return Description("no lines", [], [WAYS_TO_A_SCORE])
    caption = _count(n_pieces, "connected piece")
    if n_lines is not None:
        caption = f"{_count(n_lines, 'line')} in {caption}"
    rows = [
        ("points where three or more arms touch", str(graph.n_junctions)),
        ("closed loops", str(n_loops)),
    ]
    return Description(caption, rows, [WAYS_TO_A_SCORE])


def describe_agreement(
    agreement: Agreement,
    source: Source,
    similarity: float,
    interval: tuple[float, float],
    chance: float,
    units: str,
) -> Description:
    """Describe a score, and what has lowered it."""
    names = name_kinds(source)
    lateral, depth = (format_length(each, units) for each in agreement.tolerance)
    in_depth = f", {depth} in depth" if source.has_depths else ""
    low, high = interval
    rows = [
        ("similarity", f"{similarity:.2f} ({low:.2f} to {high:.2f}), by chance {chance:.2f}"),
        (names["lost"], _describe_unmatched(agreement.reference, units)),
        (names["added"], _describe_unmatched(agreement.lines, units)),
        (names["cut"], _describe_breaks(agreement.reference)),
        (names["joined"], _describe_breaks(agreement.lines)),
    ]
    if agreement.placed_fraction < 1:
        rows.append(
            ("seen, but left without a depth", f"{100 * (1 - agreement.placed_fraction):.0f} %")
        )
    if agreement.sure_fraction < 1:
        rows.append(("too unsure of its depth", f"{100 * (1 - agreement.sure_fraction):.0f} %"))
    rows.append(("tolerance", f"{lateral} in the image{in_depth}"))
    if source.has_reference:
        remarks = doubt_reference(agreement, chance, units)
    elif agreement.total.all_lines + agreement.total.all_reference == 0:
        remarks = ["Neither the recording nor its half gives any lines."]
    else:
        remarks = [NO_ACCURACY]
    return Description(source.value, rows, remarks)


def doubt_reference(agreement: Agreement, chance: float, units: str) -> list[str]:
    """Return why a reference may not be that of the lines, if they agree poorly."""
    total = agreement.total
    sides = {"The network": total.all_lines, "The reference": total.all_reference}
    if remarks := [f"{name} has no lines." for name, length in sides.items() if length == 0]:
        return remarks
    if total.similarity > MAX_UNRELATED_SIMILARITY:
        return []
    if (mirrored := agreement.score_flipped((1, 1, -1))) > MAX_UNRELATED_SIMILARITY:
        return [f"With their depths mirrored, the lines would score {mirrored:.2f}."]
    if total.similarity > chance + MIN_LEAD_OVER_CHANCE:
        return []
    own, other = (
        format_length(agreement.tolerance.lateral * np.ptp(side.samples.points, 0)[:2].max(), units)
        for side in (agreement.lines, agreement.reference)
    )
    return [
        "The lines fit the reference no better than by chance. Check that it shows the same field "
        f"of view, from the same corner, and in {units}: the lines span {own}, and the reference "
        f"{other}."
    ]


def _describe_unmatched(coverage: Coverage, units: str) -> str:
    lengths = coverage.samples.lengths
    unmatched = lengths[~coverage.is_matched].sum()
    if unmatched == 0:
        return "nothing"
    text = f"{format_length(unmatched, units)} ({100 * unmatched / lengths.sum():.0f} %)"
    n_pieces = coverage.n_missing_pieces
    return f"{text}, with {_count(n_pieces, 'whole piece')}" if n_pieces else text


def _describe_breaks(coverage: Coverage) -> str:
    if len(coverage.breaks) == 0:
        return "nowhere"
    # A gap at a junction parts several lines.
    n_breaks, n_places = len(coverage.breaks), len(np.unique(coverage.breaks))
    text = f"at {_count(n_places, 'place')}"
    if n_breaks > n_places:
        text = f"{text}, {n_breaks} times"
    n_loops = coverage.n_open_loops
    return f"{text}, of which {n_loops} in loops" if n_loops else text


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
