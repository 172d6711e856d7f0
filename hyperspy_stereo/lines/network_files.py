"""Networks to files and back: .vtp (ParaView), .csv and .npz."""

from __future__ import annotations

import base64
import io
import json
import math
import warnings
import zipfile
from dataclasses import fields, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import check_format, path_to_read, path_to_write, whole_file
from hyperspy_stereo.files.tables import table_text
from hyperspy_stereo.files.text_table import TextTable
from hyperspy_stereo.files.vtp import read_document, read_metadata, read_vtp, write_vtp
from hyperspy_stereo.files.writing import replacing, write_file
from hyperspy_stereo.geometry.affine import affine_scale, apply_affine, as_affine, invert_affine
from hyperspy_stereo.geometry.views import ViewGeometry
from hyperspy_stereo.lines.contrast_match import match_arrays, match_from_arrays
from hyperspy_stereo.lines.matches import ViewPoints
from hyperspy_stereo.lines.record.field_map import FieldMap
from hyperspy_stereo.lines.series.record import Series
from hyperspy_stereo.lines.source_images import ARRAY_NAMES, SourceImages
from hyperspy_stereo.provenance import record_from_text
from hyperspy_stereo.scan.cleaning.overview import ScanOverview
from hyperspy_stereo.scan.indexing.picture import IndexedPattern
from hyperspy_stereo.warning_classes import RecordedWarning

if TYPE_CHECKING:
    from hyperspy_stereo.lines.fit.refine import RefinedLines
    from hyperspy_stereo.lines.fit.view_errors import ViewErrors
    from hyperspy_stereo.lines.network import DislocationNetwork


FLAGS = ("fitted", "aligned", "crossing")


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
        "joined": fit.joined,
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
        joined=int(meta.get("joined", 1)),
        shape=None if height_width is None else tuple(height_width),
    )


def _errors_state(errors: ViewErrors | None) -> dict[str, Any] | None:
    """Errors of views as JSON can write them."""
    if errors is None:
        return None
    state = {name: getattr(errors, name).tolist() for name in ("incidence", "values", "sigma")}
    middle = [float(c) for c in errors.middle]
    state |= {"middle": middle, "gain": float(errors.gain), "applied": bool(errors.applied)}
    state["joined"] = float(errors.joined)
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
        joined=state.get("joined", 1.0),
    )
    if "azimuth" not in state:
        return errors
    azimuth, sigma, applied = state["azimuth"]
    return replace(errors, azimuth=azimuth, azimuth_sigma=sigma, azimuth_applied=applied)


SUFFIXES = (".vtp", ".csv", ".npz")
FORMAT = "hyperspy_stereo dislocation network"
# 1 had no end mark or checksum, 2 no metadata, Burgers vectors or images, 3 nothing of the scan,
# 4 no match, 5 no indexed pattern, 6 no probabilities in the match, 7 no map of the field,
# and the .vtp of a scan stood as its views do, 8 nothing of a series, 9 no refuted lines.
VERSION = 10
COLUMNS = ("line", "x", "y", "z", "sigma", "confidence")
VIEW_FIELDS = ("points", "disparity", "sigma", "confidence", "line")


def save_network(network: DislocationNetwork, path: str | Path, overwrite: bool = True) -> Path:
    """Write a network to a file."""
    path, suffix = path_to_write(path, SUFFIXES, overwrite)
    kinds.LINES.check_target(path)
    arrays, meta = network_state(network)
    if network.match is not None:
        arrays |= match_arrays(network.match, with_images=suffix == ".npz")
    if network.series is not None:
        arrays |= network.series.arrays(with_images=suffix == ".npz")
    if suffix == ".npz":
        if network.source_images is not None:
            arrays |= {
                f"source_{name}": getattr(network.source_images, name) for name in ARRAY_NAMES
            }
        if network.scan_overview is not None:
            arrays |= network.scan_overview.arrays("scan_")
        if network.field_map is not None:
            arrays |= network.field_map.arrays("field_")
        if (indexed := network.indexed_pattern) is not None:
            arrays |= {f"indexed_{name}": values for name, values in vars(indexed).items()}
        with replacing(path) as temporary, temporary.open("wb") as file:
            text = np.array(json.dumps(meta))
            np.savez_compressed(file, metadata=text, **arrays)  # type: ignore[arg-type]  # none is "allow_pickle"
        return path
    # Other programs are to show the lines on the image of the scan, and not on its rotated views.
    geometry = network.view_geometry
    upright = geometry.upright(network.points) if geometry.is_rotated_scan else None
    if suffix == ".csv":
        write_file(path, _to_csv(arrays, meta, upright))
    else:
        if upright is not None:
            arrays |= {"points": upright, "points_in_views": network.points}
        write_file(path, write_vtp(arrays, json.dumps(meta), network.units))
    return path


def load_network(cls: type[DislocationNetwork], path: str | Path) -> DislocationNetwork:
    """Read a network that :func:`save_network` wrote."""
    path, suffix = path_to_read(path, SUFFIXES)
    readers = {".npz": _from_npz, ".csv": _from_csv, ".vtp": _from_vtp}
    with whole_file(path, "network file written by DislocationNetwork.save"):
        return _from_state(cls, *readers[suffix](path))


def network_to_bytes(network: DislocationNetwork) -> bytes:
    """Return a network without its images as an ``.npz``, to be kept within another file."""
    arrays, meta = network_state(network)
    if network.match is not None:
        arrays |= match_arrays(network.match, with_images=False)
    buffer = io.BytesIO()
    np.savez_compressed(buffer, metadata=np.array(json.dumps(meta)), **arrays)  # type: ignore[arg-type]  # none is "allow_pickle"
    return buffer.getvalue()


def network_from_bytes(cls: type[DislocationNetwork], raw: bytes) -> DislocationNetwork:
    """Undo `network_to_bytes`."""
    return _from_state(cls, *_from_npz_bytes(raw))


def network_state(network: DislocationNetwork) -> tuple[dict[str, np.ndarray], dict[str, Any]]:
    """Everything a network holds: arrays by name, and metadata that JSON can write."""
    arrays = {
        "points": network.points,
        "line": network.line_index,
        "sigma": network.sigma,
        "confidence": network.confidence,
    }
    for i, view in enumerate(network._views):
        arrays |= {f"view{i}_{field}": getattr(view, field) for field in VIEW_FIELDS}
    thickness = None
    if network.foil_thickness_error is not None:
        thickness = [network.foil_thickness, network.foil_thickness_error]
    meta = {
        "format": FORMAT,
        "version": VERSION,
        "units": network.units,
        "pixel_size": network.pixel_size,
        "geometry": network.geometry,
        "incidence_mrad": network.incidence.tolist(),
        "image_shape": network.image_shape,
        "scan_shape": network.scan_shape,
        "to_scan": network.to_scan.tolist(),
        "foil_thickness": thickness,
        "foil_fraction": network.foil_fraction,
        "rejected": {
            row.reason: [int(row.points), float(row.length)]
            for row in network.rejected.itertuples()
        },
        "views": len(network._views),
        "provenance": json.dumps(network.provenance),
    }
    if (frame := network.crystal_frame) is not None:
        meta["crystal"] = frame.to_list()
    if network.burgers is not None:
        arrays["burgers"] = np.nan_to_num(network.burgers)  # zero is no Burgers vector
    if network.fit is not None:
        fit_arrays, meta["fit"] = fit_state(network.fit)
        arrays |= fit_arrays
    return arrays, meta


def _from_state(
    cls: type[DislocationNetwork], arrays: dict[str, np.ndarray], meta: dict[str, Any]
) -> DislocationNetwork:
    views = [
        ViewPoints(*(arrays[f"view{i}_{field}"] for field in VIEW_FIELDS))
        for i in range(meta["views"])
    ]
    network = cls(
        arrays["points"].reshape(-1, 3),
        arrays["line"],
        arrays["sigma"],
        arrays["confidence"],
        units=meta["units"],
        pixel_size=meta["pixel_size"],
        geometry=meta["geometry"],
        incidence=np.array(meta["incidence_mrad"]).reshape(-1, 2),
        image_shape=meta["image_shape"],
        scan_shape=meta["scan_shape"],
        to_scan=meta["to_scan"],
        views=views,
        rejected={key: (int(n), float(px)) for key, (n, px) in meta["rejected"].items()},
    )
    network.provenance = record_from_text(meta.get("provenance"))
    if "crystal" in meta:
        network.crystal_frame = CrystalFrame.from_list(meta["crystal"])

    def has_values(name: str, per_point: int, subject: str) -> bool:
        if name in arrays and arrays[name].size != per_point * len(network.points):
            message = f"Points were taken out of the file or added to it: {subject} left out."
            warnings.warn(message, RecordedWarning, stacklevel=5)
            return False
        return name in arrays

    if has_values("burgers", 3, "its Burgers vectors are"):
        vectors = arrays["burgers"].reshape(-1, 3)
        network.burgers = np.where(vectors.any(axis=1, keepdims=True), vectors, np.nan)
    if has_values("match_support", 1, "its match is"):
        network.match = match_from_arrays(arrays)
    if has_values("series_junctions", 1, "what its scans show is"):
        network.series = Series.of_arrays(arrays)
    if "source_images" in arrays:
        stored = [name for name in ARRAY_NAMES if f"source_{name}" in arrays]
        network.source_images = SourceImages(**{name: arrays[f"source_{name}"] for name in stored})
    if "scan_pattern" in arrays:
        network.scan_overview = ScanOverview.of_arrays(arrays, "scan_")
    if "field_thickness" in arrays:
        network.field_map = FieldMap.of_arrays(arrays, "field_")
    if "indexed_images" in arrays:
        names = [field.name for field in fields(IndexedPattern)]
        network.indexed_pattern = IndexedPattern(*(arrays[f"indexed_{name}"] for name in names))
    network.foil_fraction = float(meta.get("foil_fraction", 1.0))
    if meta["foil_thickness"] is not None:
        network.set_foil_thickness(*meta["foil_thickness"])
    if meta.get("fit") is not None and len(arrays["fit_fitted"]) != len(network.points):
        warnings.warn(
            "points were taken out of the file or added to it: the fit, which belongs to all that "
            "were saved, is left out.",
            RecordedWarning,
            stacklevel=4,
        )
    elif meta.get("fit") is not None:
        lines = [line / network.pixel_size for line in network.lines]
        sigma = network.split_by_line(network.sigma / network.pixel_size)
        network.fit = fit_from_state(arrays, meta["fit"], lines, sigma)
    return network


def _from_npz(path: Path) -> tuple[dict[str, np.ndarray], dict[str, Any]]:
    return _from_npz_bytes(path.read_bytes())


def _from_npz_bytes(raw: bytes) -> tuple[dict[str, np.ndarray], dict[str, Any]]:
    arrays = _arrays_of(raw)
    meta = json.loads(str(arrays.pop("metadata")))
    check_format(meta, FORMAT, VERSION)
    return arrays, meta


def _arrays_of(raw: bytes) -> dict[str, np.ndarray]:
    """Read an ``.npz``; NumPy alone would allocate whatever a damaged header claims."""
    arrays = {}
    with zipfile.ZipFile(io.BytesIO(raw)) as archive:
        for name in archive.namelist():
            stream = io.BytesIO(archive.read(name))
            np.lib.format.read_magic(stream)
            shape, _, dtype = np.lib.format.read_array_header_1_0(stream)
            if math.prod(shape) * dtype.itemsize > len(stream.read()):
                raise ValueError(f"{name} is shorter than its shape {shape} needs")
            stream.seek(0)
            arrays[name.removesuffix(".npy")] = np.load(stream, allow_pickle=False)
    return arrays


def _from_vtp(path: Path) -> tuple[dict[str, np.ndarray], dict[str, Any]]:
    root = read_document(path)
    meta = json.loads(read_metadata(root))
    check_format(meta, FORMAT, VERSION)
    arrays = read_vtp(root)
    if (exact := arrays.pop("points_in_views", None)) is not None:
        to_scan, size = as_affine(meta["to_scan"]), meta["pixel_size"]
        as_saved = ViewGeometry(np.zeros((0, 2)), pixel_size=size, to_scan=to_scan).upright(exact)
        points = arrays["points"]
        if as_saved.shape == points.shape and np.allclose(as_saved, points, equal_nan=True):
            points[:] = exact
        else:  # they were edited in another program
            in_px = points[:, :2] * affine_scale(to_scan) / size
            points[:, :2] = apply_affine(invert_affine(to_scan), in_px) * size
    return arrays, meta


def _to_csv(arrays: dict[str, np.ndarray], meta: dict[str, Any], upright: np.ndarray | None) -> str:
    """Rows of points; what has no row (matches of the views) as text lines at the end."""
    values = (arrays["line"], *arrays["points"].T, arrays["sigma"], arrays["confidence"])
    columns = dict(zip(COLUMNS, values, strict=True))
    if upright is not None:
        columns |= {"scan_x": upright[:, 0], "scan_y": upright[:, 1]}
    blob = ""
    without_column = ("view", "fit_", "burgers", "match_", "series_")
    rest = {name: a for name, a in arrays.items() if name.startswith(without_column)}
    if rest:
        buffer = io.BytesIO()
        np.savez_compressed(buffer, **rest)  # type: ignore[arg-type]  # none is "allow_pickle"
        blob = base64.b64encode(buffer.getvalue()).decode("ascii")
    title = "matched points of the views, and the fit (base64 of an .npz)"
    return table_text(meta, columns, blob, title)


def _from_csv(path: Path) -> tuple[dict[str, np.ndarray], dict[str, Any]]:
    text = TextTable(path)
    check_format(text.description, FORMAT, VERSION)
    text.check_end(is_marked=text.description["version"] > 1)
    table = text.columns(COLUMNS)
    arrays = {
        "line": table[:, 0],
        "points": table[:, 1:4],
        "sigma": table[:, 4],
        "confidence": table[:, 5],
    }
    if text.blob:
        arrays |= _arrays_of(base64.b64decode(text.blob))
    return arrays, text.description
