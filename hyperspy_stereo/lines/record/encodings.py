"""How each part of a network is written to the contents of a file, and read from them."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.geometry.points import check_thickness
from hyperspy_stereo.lines.contrast_match import Match, match_arrays, match_from_arrays
from hyperspy_stereo.lines.matches import MatchedLines, ViewPoints
from hyperspy_stereo.lines.record.field_map import FieldMap
from hyperspy_stereo.lines.record.fit_state import fit_from_state, fit_state
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.lines.series.record import Series
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import record_from_text
from hyperspy_stereo.runtime.warning_classes import RecordedWarning
from hyperspy_stereo.scan.cleaning.overview import ScanOverview
from hyperspy_stereo.scan.indexing.picture import IndexedPattern

if TYPE_CHECKING:
    from hyperspy_stereo.lines.fit.refine import RefinedLines
    from hyperspy_stereo.lines.line_set import LineSet

VIEW_FIELDS = ("points", "disparity", "sigma", "confidence", "line")


@dataclass(eq=False)
class Contents:
    """What a file of any format contains: arrays by name, and values that JSON can write."""

    arrays: dict[str, np.ndarray]
    meta: dict[str, Any]
    with_images: bool = True

    def arrays_of(self, prefix: str) -> dict[str, Any]:
        """Return the arrays whose names have a prefix, by the rest of their names."""
        names = [name for name in self.arrays if name.startswith(prefix)]
        return {name.removeprefix(prefix): self.arrays[name] for name in names}

    def has_point_array(self, name: str, subject: str) -> bool:
        """Return whether an array has a row for each point; warn if its `subject` is lost."""
        if name in self.arrays and len(self.arrays[name]) != len(self.arrays["line"]):
            message = f"Points were taken out of the file or added to it: {subject} left out."
            report_doubt(message, RecordedWarning)
            return False
        return name in self.arrays


class Encoding(NamedTuple):
    """Writes a part; and reads it for a network that has its points, or returns None."""

    write: Callable[[Any, Contents], None]
    read: Callable[[Contents, LineSet], Any]


def _as_json(key: str, encode: Callable[[Any], Any], decode: Callable[[Any], Any]) -> Encoding:
    """Return the encoding of a part that is one entry of the plain values."""

    def write(value: Any, contents: Contents) -> None:
        contents.meta[key] = encode(value)

    def read(contents: Contents, network: LineSet) -> Any:
        return decode(contents.meta[key]) if key in contents.meta else None

    return Encoding(write, read)


def _as_images(prefix: str, build: Callable[..., Any]) -> Encoding:
    """Return the encoding of a dataclass of arrays that only files with images keep."""

    def write(value: Any, contents: Contents) -> None:
        if contents.with_images:
            for name, array in vars(value).items():
                contents.arrays[prefix + name] = np.asarray(array)

    def read(contents: Contents, network: LineSet) -> Any:
        arrays = contents.arrays_of(prefix)
        return build(**arrays) if arrays else None

    return Encoding(write, read)


def _plain_tally(rejected: dict[str, Any]) -> dict[str, tuple[int, float]]:
    return {reason: (int(count), float(length)) for reason, (count, length) in rejected.items()}


def _write_thickness(thickness: tuple[float, float], contents: Contents) -> None:
    contents.meta["foil_thickness"] = list(thickness)


def _read_thickness(contents: Contents, network: LineSet) -> tuple[float, float] | None:
    if contents.meta["foil_thickness"] is None:
        return None
    thickness, error = contents.meta["foil_thickness"]
    return check_thickness(thickness, error, network.units)


def _write_provenance(record: dict[str, Any], contents: Contents) -> None:
    contents.meta["provenance"] = json.dumps(record)


def _read_provenance(contents: Contents, network: LineSet) -> dict[str, Any]:
    return record_from_text(contents.meta.get("provenance"))


def _write_views(views: tuple[MatchedLines, ...], contents: Contents) -> None:
    contents.meta["views"] = len(views)
    for number, view in enumerate(views):
        contents.arrays |= {f"view{number}_{name}": getattr(view, name) for name in VIEW_FIELDS}


def _read_views(contents: Contents, network: LineSet) -> tuple[MatchedLines, ...]:
    return tuple(
        ViewPoints(*(contents.arrays[f"view{number}_{name}"] for name in VIEW_FIELDS))
        for number in range(contents.meta["views"])
    )


def _write_fit(fit: RefinedLines, contents: Contents) -> None:
    arrays, contents.meta["fit"] = fit_state(fit)
    contents.arrays |= arrays


def _read_fit(contents: Contents, network: LineSet) -> RefinedLines | None:
    if contents.meta.get("fit") is None or not contents.has_point_array("fit_fitted", "its fit is"):
        return None
    lines = [line / network.pixel_size for line in network.lines]
    sigma = network.split_by_line(network.sigma / network.pixel_size)
    return fit_from_state(contents.arrays, contents.meta["fit"], lines, sigma)


def _as_vectors(name: str) -> Encoding:
    """Return the encoding of a Burgers vector at each point, where zero stands for none."""

    def write(vectors: np.ndarray, contents: Contents) -> None:
        contents.arrays[name] = np.nan_to_num(vectors)

    def read(contents: Contents, network: LineSet) -> np.ndarray | None:
        if not contents.has_point_array(name, "its Burgers vectors are"):
            return None
        vectors = contents.arrays[name].reshape(-1, 3)
        return np.where(vectors.any(axis=1, keepdims=True), vectors, np.nan)

    return Encoding(write, read)


def _write_match(match: Match, contents: Contents) -> None:
    contents.arrays |= match_arrays(match, contents.with_images)


def _read_match(contents: Contents, network: LineSet) -> Match | None:
    if not contents.has_point_array("match_support", "its match is"):
        return None
    return match_from_arrays(contents.arrays)


def _write_series(series: Series, contents: Contents) -> None:
    contents.arrays |= series.arrays(contents.with_images)


def _read_series(contents: Contents, network: LineSet) -> Series | None:
    if not contents.has_point_array("series_junctions", "what its scans show is"):
        return None
    return Series.of_arrays(contents.arrays)


def _write_field_map(field_map: FieldMap, contents: Contents) -> None:
    for name, values in vars(field_map).items():
        is_mask = values.dtype == bool  # a type that VTK lacks
        contents.arrays[f"field_{name}"] = values.astype(np.uint8) if is_mask else values


def _read_field_map(contents: Contents, network: LineSet) -> FieldMap | None:
    maps = contents.arrays_of("field_")
    if not maps:
        return None
    thickness = maps.pop("thickness")
    return FieldMap(thickness=thickness, **{name: mask != 0 for name, mask in maps.items()})


PROVENANCE = Encoding(_write_provenance, _read_provenance)
REJECTED = _as_json("rejected", _plain_tally, _plain_tally)
THICKNESS = Encoding(_write_thickness, _read_thickness)
FOIL_FRACTION = _as_json("foil_fraction", float, float)
CRYSTAL_FRAME = _as_json("crystal", CrystalFrame.to_list, CrystalFrame.from_list)
FIELD_MAP = Encoding(_write_field_map, _read_field_map)
SCAN_OVERVIEW = _as_images("scan_", lambda **arrays: ScanOverview.of_arrays(arrays, ""))
INDEXED_PATTERN = _as_images("indexed_", IndexedPattern)
SOURCE_IMAGES = _as_images("source_", SourceImages)
BURGERS = _as_vectors("burgers")
OPEN_VECTORS = _as_vectors("open_vectors")
MATCH = Encoding(_write_match, _read_match)
SERIES = Encoding(_write_series, _read_series)
VIEWS = Encoding(_write_views, _read_views)
FIT = Encoding(_write_fit, _read_fit)
