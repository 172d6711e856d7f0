"""What a new fit to one scan changes in the record that the lines already had."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hyperspy_stereo.runtime.doubt_records import doubts_of, set_doubts
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.provenance import stereo_entry
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


def settle_flip(network: LineSet, flip: bool, source: str) -> None:
    """End the doubt about the flip, which has become known since the lines were traced."""
    doubts = doubts_of(network)
    set_doubts(network, [doubt for doubt in doubts if doubt.code != DoubtCode.FLIP_UNKNOWN])
    # The recorded rotation holds only for the recorded flip, so that the flip itself stays.
    if stereo_entry(network, "scan_flip") == flip:
        network.note(scan_flip_source=source)


def leave_series(network: LineSet) -> None:
    """Take the joint fit out of the record of lines that one scan has fitted since, and warn."""
    record = network.provenance
    record["Stereo"].pop("Series", None)
    network.provenance = record
    ended = DoubtCode.VECTOR_CONTRADICTED, DoubtCode.ONE_ZONE
    set_doubts(network, [doubt for doubt in doubts_of(network) if doubt.code not in ended])
    report_doubt(
        "These lines of a series are now fitted to one scan alone. The result lacks the vectors "
        "of the series, also those set by hand, and its tables. To fit all scans again, call "
        "network.inspect(scans).refine().",
        ImageQualityWarning,
    )


def list_earlier_fits(last_fit: dict | None) -> list[list[float]]:
    """Return for each fit so far how many edits it came after, and what it explained."""
    if last_fit is None:
        return []
    last = [last_fit.get("edits_before", 0), last_fit["explained"]]
    return [*last_fit.get("earlier_fits", []), last]
