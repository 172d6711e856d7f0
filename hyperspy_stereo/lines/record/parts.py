"""What a network consists of besides its points and their frame, and how each part is handed on.

A new part needs one entry in `PARTS`. It is then saved in every format and in files of corrections,
and follows ``keep``, ``rescale`` and the editors.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.geometry.rescaling import Rescaling
from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.lines.density import has_fitted_thickness
from hyperspy_stereo.lines.record import encodings, point_values
from hyperspy_stereo.lines.record.field_map import FieldMap
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.record.point_values import UNKNOWN, PointChange
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.lines.series.agreement import rescale_agreement
from hyperspy_stereo.lines.series.findings import stretch_findings
from hyperspy_stereo.lines.series.prediction import rescale_prediction
from hyperspy_stereo.lines.series.record import Series
from hyperspy_stereo.runtime.doubt_records import doubts_of, set_doubts
from hyperspy_stereo.runtime.doubts import DoubtCode

if TYPE_CHECKING:
    from hyperspy_stereo.lines.fit.refine import RefinedLines
    from hyperspy_stereo.lines.line_set import LineSet

OF_EACH_LINE = (DoubtCode.LINES_REFUTED, DoubtCode.JOINS_CONTRADICTED)
OF_LINES_TOGETHER = (DoubtCode.VECTOR_CONTRADICTED,)  # it ends with any of them
LISTED_LINES = re.compile(r"\b([Ll]ines? )(\d+(?:(?:, | and )\d+)*)")


class Basis(Enum):
    """What a part describes, and so how long it holds."""

    SPECIMEN = auto()  # whatever becomes of the lines
    VIEWS = auto()  # as long as they have the same directions and pixels
    POINTS = auto()  # it has a row for each, which follows that point
    LINES = auto()  # as they were found: any change of their points ends it


@dataclass(frozen=True)
class Part:
    """An attribute of a network; None stands for a part that the network lacks.

    Attributes
    ----------
    name : str
        Name of the attribute.
    basis : Basis
        What the part describes.
    encoding : Encoding
        How the part is written and read.
    rescale : callable, optional
        Returns the part in another calibration, if it contains lengths or angles.
    take : callable, optional
        Returns the part for other points; needed if its basis is `POINTS`.
    complete : callable, optional
        Returns the part for stored lines, with what their file omits taken from the present lines
        of the same data. It is given the part of the present lines, and both networks.
    """

    name: str
    basis: Basis
    encoding: encodings.Encoding
    rescale: Callable[[Any, Rescaling, LineSet], Any] | None = None
    take: Callable[[Any, PointChange], Any] | None = None
    complete: Callable[[Any, LineSet, LineSet], Any] | None = None


def _rescale_rejected(rejected: dict, change: Rescaling, network: LineSet) -> dict:
    return {reason: (n, length * change.lateral) for reason, (n, length) in rejected.items()}


def _rescale_thickness(
    thickness: tuple[float, float], change: Rescaling, network: LineSet
) -> tuple[float, float]:
    factor = change.axial if has_fitted_thickness(network) else change.given
    return thickness[0] * factor, thickness[1] * factor


def _rescale_field_map(maps: FieldMap, change: Rescaling, network: LineSet) -> FieldMap:
    return replace(maps, thickness=float(change.axial) * maps.thickness)


def _rescale_images(images: SourceImages, change: Rescaling, network: LineSet) -> SourceImages:
    if not change.changes_angle:
        return images
    return replace(images, incidence=change.angular * images.incidence)


def _rescale_match(match: Match, change: Rescaling, network: LineSet) -> Match:
    return replace(match, step=match.step * change.lateral_nm, angles=match.angles * change.angular)


def _rescale_series(series: Series, change: Rescaling, network: LineSet) -> Series:
    matches = tuple(_rescale_match(match, change, network) for match in series.matches)
    axial_nm = change.lateral_nm * change.axial / change.lateral
    agreement = series.agreement and rescale_agreement(
        series.agreement, change.lateral_nm, axial_nm
    )
    prediction = series.prediction and rescale_prediction(series.prediction, change.lateral_nm)
    return replace(
        series,
        steps=series.steps * change.lateral_nm,
        matches=matches,
        agreement=agreement,
        prediction=prediction,
        _findings=stretch_findings(series._findings, change.axial / change.lateral),
    )


def _rescale_fit(fit: RefinedLines, change: Rescaling, network: LineSet) -> RefinedLines | None:
    return None if change.changes_angle else fit


def _adopt(part: Any, stored: LineSet, present: LineSet) -> Any:
    return part


def _complete_field_map(maps: FieldMap, stored: LineSet, present: LineSet) -> FieldMap | None:
    if stored.field_map is None and _have_same("Detection.weights.sha256", stored, present):
        return maps  # files before format 11 lack it
    return stored.field_map


def _complete_images(
    images: SourceImages, stored: LineSet, present: LineSet
) -> SourceImages | None:
    has_same_shape = stored.image_shape == present.image_shape
    return images if has_same_shape and np.allclose(stored.to_scan, present.to_scan) else None


def _complete_match(match: Match, stored: LineSet, present: LineSet) -> Match | None:
    if stored.match is None or not _have_same("Refinement.digest", stored, present):
        return stored.match
    return replace(
        stored.match, measured=match.measured, simulated=match.simulated, angles=match.angles
    )


def _complete_series(series: Series, stored: LineSet, present: LineSet) -> Series | None:
    if not _have_same("Series.fingerprints", stored, present):
        return stored.series
    if stored.series is not None:
        has_same_fit = _have_same("Series.explained", stored, present)
        return replace(
            stored.series,
            images=series.images,
            matches=series.matches if has_same_fit else stored.series.matches,
            agreement=stored.series.agreement or series.agreement,
            prediction=stored.series.prediction or series.prediction,
            _fit_arrays=series._fit_arrays,
            _posed_arrays=series._posed_arrays,
        )
    if stored.match is not None:  # they were fitted to one of the scans since
        return None
    # Files of corrections before format 4 lack the series.
    sources = point_values.find_sources(present, stored)
    return point_values.take_series(series, PointChange(present, stored, sources))


def _have_same(entry: str, first: LineSet, second: LineSet) -> bool:
    """Return whether two networks have an entry below ``metadata.Stereo``, and agree on it."""
    value = first.metadata.get_item(f"Stereo.{entry}")
    return value is not None and value == second.metadata.get_item(f"Stereo.{entry}")


PARTS = (
    Part("provenance", Basis.SPECIMEN, encodings.PROVENANCE),  # rescaled by `note_rescaling`
    Part("_rejected", Basis.SPECIMEN, encodings.REJECTED, _rescale_rejected),
    Part("_foil_thickness", Basis.SPECIMEN, encodings.THICKNESS, _rescale_thickness),
    Part("foil_fraction", Basis.SPECIMEN, encodings.FOIL_FRACTION),
    Part("crystal_frame", Basis.SPECIMEN, encodings.CRYSTAL_FRAME),
    Part(
        "field_map",
        Basis.SPECIMEN,
        encodings.FIELD_MAP,
        _rescale_field_map,
        complete=_complete_field_map,
    ),
    Part("scan_overview", Basis.SPECIMEN, encodings.SCAN_OVERVIEW, complete=_adopt),
    Part("indexed_pattern", Basis.SPECIMEN, encodings.INDEXED_PATTERN, complete=_adopt),
    Part(
        "source_images",
        Basis.VIEWS,
        encodings.SOURCE_IMAGES,
        _rescale_images,
        complete=_complete_images,
    ),
    Part("burgers", Basis.POINTS, encodings.BURGERS, take=point_values.take_burgers),
    Part("_open_vectors", Basis.POINTS, encodings.OPEN_VECTORS, take=point_values.take_burgers),
    Part(
        "match",
        Basis.POINTS,
        encodings.MATCH,
        _rescale_match,
        take=point_values.take_match,
        complete=_complete_match,
    ),
    Part(
        "series",
        Basis.POINTS,
        encodings.SERIES,
        _rescale_series,
        take=point_values.take_series,
        complete=_complete_series,
    ),
    Part("_views", Basis.LINES, encodings.VIEWS),
    Part("fit", Basis.LINES, encodings.FIT, _rescale_fit),
)


def parts_of(network: LineSet) -> list[tuple[Part, Any]]:
    """Return the parts that a network has, each with its value."""
    values = [(part, getattr(network, part.name)) for part in PARTS]
    return [(part, value) for part, value in values if value is not None]


def hand_on(before: LineSet, after: LineSet) -> None:
    """Give a changed network the parts that hold for it as they are."""
    unchanged = {Basis.SPECIMEN}
    if np.array_equal(after.line_index, before.line_index):
        unchanged.add(Basis.POINTS)
    has_same_shape = after.image_shape == before.image_shape
    if has_same_shape and np.array_equal(after.incidence, before.incidence):
        unchanged.add(Basis.VIEWS)
    for part, value in parts_of(before):
        if part.basis in unchanged:
            setattr(after, part.name, value)


def hand_on_point_values(before: LineSet, after: LineSet, sources: np.ndarray) -> None:
    """Give each point of a changed network the values of its source, an index or `UNKNOWN`."""
    for part, value in parts_of(before):
        if part.take is not None:
            setattr(after, part.name, part.take(value, PointChange(before, after, sources)))
    hand_on_warnings(before, after, sources)


def hand_on_rescaled(before: LineSet, after: LineSet, change: Rescaling) -> None:
    """Give the same lines in another calibration all their parts."""
    for part, value in parts_of(before):
        setattr(after, part.name, part.rescale(value, change, before) if part.rescale else value)


def complete_parts(stored: LineSet, present: LineSet) -> None:
    """Give stored lines what their file omits, from lines of the same data and calibration."""
    for part, value in parts_of(present):
        if part.complete is not None:
            setattr(stored, part.name, part.complete(value, stored, present))


def hand_on_warnings(before: LineSet, after: LineSet, sources: np.ndarray) -> None:
    """Rewrite the warnings of a changed network, each of whose points has one of the `sources`."""
    is_known = sources != UNKNOWN
    old_labels = np.array(labels_of(before), int)[before.line_index[sources[is_known]]]
    new_labels = np.array(labels_of(after), int)[after.line_index[is_known]]
    earlier, doubts = doubts_of(after), []
    for doubt in earlier:
        listed = LISTED_LINES.search(doubt.text)
        if listed is None or doubt.code not in OF_EACH_LINE + OF_LINES_TOGETHER:
            doubts.append(doubt)
            continue
        named = [int(label) for label in re.findall(r"\d+", listed[2])]
        if doubt.code in OF_LINES_TOGETHER and not np.isin(named, old_labels).all():
            continue
        successors = dict.fromkeys(new_labels[np.isin(old_labels, named)].tolist())
        if successors:
            listing = listed[1] + ", ".join(map(str, successors))
            doubts.append(replace(doubt, text=doubt.text.replace(listed[0], listing, 1)))
    if doubts != earlier:
        set_doubts(after, doubts)
