"""How each part of a network is written to the contents of a file, and read from them."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.geometry.points import check_thickness
from hyperspy_stereo.lines.contrast_match import Match, match_arrays, match_from_arrays
from hyperspy_stereo.lines.matches import MatchedLines, ViewPoints
from hyperspy_stereo.lines.record.field_map import FieldMap
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.lines.series.record import Series
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import record_from_text
from hyperspy_stereo.runtime.warning_classes import RecordedWarning
from hyperspy_stereo.scan.cleaning.overview import ScanOverview
from hyperspy_stereo.scan.indexing.picture import IndexedPattern

if TYPE_CHECKING:
    from hyperspy_stereo.lines.fit.refine import RefinedLines
    from hyperspy_stereo.lines.fit.view_errors import ViewErrors
    from hyperspy_stereo.lines.line_set import LineSet

VIEW_FIELDS = ("points", "disparity", "sigma", "confidence", "line")
FLAGS = ("fitted", "aligned", "crossing")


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


def fit_state(fit: RefinedLines) -> tuple[dict[str, np.ndarray], dict[str, Any]]:
    """Everything that a fit holds besides the points of its network."""
    arrays = {
        f"fit_{name}": np.concatenate([*getattr(fit, name), np.zeros(0, bool)]).astype(np.uint8)
        for name in FLAGS
    }
    known = [pattern for pattern in fit.patterns if pattern is not None]
    arrays["fit_chi2"] = np.asarray(fit.chi2, dtype=np.float64)
    arrays["fit_points"] = np.concatenate(
        [np.column_stack([p.base, p.normal, p.depth]) for p in known] + [np.zeros((0, 5))]
    )
    arrays["fit_profile"] = np.concatenate([p.profile.ravel() for p in known] + [np.zeros(0)])
    arrays["fit_across"] = np.concatenate([p.across for p in known] + [np.zeros(0)])
    frame = fit.projection
    meta = {
        "shapes": [None if p is None else list(p.profile.shape) for p in fit.patterns],
        "spacing": [p.spacing for p in known],
        "geometry": frame.geometry,
        "centre": [float(c) for c in frame.centre],
        "reference": [float(t) for t in frame.reference],
        "parallax_azimuth": frame.parallax_azimuth,
        "view_errors": _errors_state(fit.view_errors),
        "joined": fit.binning,
        "shape": None if fit.shape is None else list(fit.shape),
    }
    return arrays, meta


def fit_from_state(
    arrays: dict[str, np.ndarray],
    meta: dict[str, Any],
    lines: list[np.ndarray],
    sigma: list[np.ndarray],
) -> RefinedLines:
    """A fit from what :func:`fit_state` made of it."""
    from hyperspy_stereo.lines.fit.refine import Pattern, RefinedLines
    from hyperspy_stereo.lines.fit.reprojection import Projection

    ends = np.cumsum([len(line) for line in lines])[:-1]
    fitted, aligned, crossing = (
        np.split(arrays[f"fit_{name}"].astype(bool), ends) if lines else [] for name in FLAGS
    )
    points = arrays["fit_points"].reshape(-1, 5)
    patterns: list[Pattern | None] = []
    spacing, at, used, rows = iter(meta["spacing"]), 0, 0, 0
    for shape in meta["shapes"]:
        if shape is None:
            patterns.append(None)
            continue
        own, size = points[at : at + shape[1]], int(np.prod(shape))
        profile = arrays["fit_profile"][used : used + size].reshape(shape)
        across = arrays["fit_across"][rows : rows + shape[0]]
        parts = (own[:, :2], own[:, 2:4], own[:, 4])
        patterns.append(Pattern(*parts, float(next(spacing)), profile, across))
        at, used, rows = at + shape[1], used + size, rows + shape[0]
    frame = Projection(
        meta["geometry"],
        tuple(meta["centre"]),
        tuple(meta["reference"]),
        meta["parallax_azimuth"],
    )
    height_width = meta.get("shape")
    return RefinedLines(
        lines=lines,
        sigma=sigma,
        fitted=fitted,
        aligned=aligned,
        crossing=crossing,
        chi2=arrays["fit_chi2"],
        patterns=patterns,
        projection=frame,
        view_errors=_errors_from_state(meta.get("view_errors")),
        binning=int(meta.get("joined", 1)),
        shape=None if height_width is None else tuple(height_width),
    )


def _errors_state(errors: ViewErrors | None) -> dict[str, Any] | None:
    """Errors of views as JSON can write them."""
    if errors is None:
        return None
    state = {name: getattr(errors, name).tolist() for name in ("incidence", "values", "sigma")}
    middle = [float(c) for c in errors.middle]
    state |= {"middle": middle, "gain": float(errors.gain), "applied": bool(errors.applied)}
    state["joined"] = float(errors.binning)
    if np.isfinite(errors.azimuth_sigma):  # JSON has no infinity
        azimuth = (float(errors.azimuth), float(errors.azimuth_sigma), bool(errors.azimuth_applied))
        state["azimuth"] = list(azimuth)
    return state


def _errors_from_state(state: dict[str, Any] | None) -> ViewErrors | None:
    from hyperspy_stereo.lines.fit.view_errors import ViewErrors

    if state is None:
        return None
    errors = ViewErrors(
        incidence=np.array(state["incidence"], dtype=float),
        values=np.array(state["values"], dtype=float),
        sigma=np.array(state["sigma"], dtype=float),
        middle=tuple(state["middle"]),
        gain=state["gain"],
        applied=state["applied"],
        binning=state.get("joined", 1.0),
    )
    if "azimuth" not in state:
        return errors
    azimuth, sigma, applied = state["azimuth"]
    return replace(errors, azimuth=azimuth, azimuth_sigma=sigma, azimuth_applied=applied)
