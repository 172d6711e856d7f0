"""Files of particle clouds: .csv, .vtp (ParaView) and .xyz."""

from __future__ import annotations

import json
import re
import xml.etree.ElementTree as ET
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import check_format, path_to_read, path_to_write, whole_file
from hyperspy_stereo.files.tables import write_described_table
from hyperspy_stereo.files.text_table import TextTable
from hyperspy_stereo.files.vtp import (
    append_array,
    append_text,
    array_values,
    document_text,
    read_document,
    read_metadata,
)
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.geometry.affine import as_affine
from hyperspy_stereo.geometry.points import as_shape, check_thickness
from hyperspy_stereo.particles.profile import OUTLINE
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import record_from_text
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from hyperspy_stereo.particles.cloud import ParticleCloud

SUFFIXES = (".csv", ".vtp", ".xyz")
FORMAT = "hyperspy_stereo particle cloud"
# 1 had no errors of the radius, 2 no outlines, 3 no end mark, 4 no metadata, 5 no frame of the
# scan, and the .csv of 6 was described by lines that begin with #.
VERSION = 7
COLUMNS = (
    "x",
    "y",
    "z",
    "sigma_x",
    "sigma_y",
    "sigma_z",
    "radius",
    "intensity",
    "significance",
    "views_seen",
    "ambiguous",
    "sigma_radius",
    *OUTLINE,
)
UNKNOWN_ELEMENT = "X"
SYMBOL = re.compile(r"[A-Z][a-z]{0,2}")
UNCALIBRATED = "not calibrated"


def save_cloud(cloud: ParticleCloud, path: str | Path, overwrite: bool = True) -> Path:
    """Write a cloud to a file."""
    import pandas as pd

    path, suffix = path_to_write(path, SUFFIXES, overwrite)
    kinds.PARTICLES.check_target(path)
    if suffix == ".xyz":
        text = xyz_text(cloud.points, cloud.units, cloud.info.get("element"), FORMAT, path.name)
        return write_file(path, text)
    rest = [np.asarray(getattr(cloud, name), dtype=float) for name in COLUMNS[6:12]]
    outlined = bool(np.isfinite(cloud.outline).all())  # round particles have no such columns
    columns = COLUMNS if outlined else COLUMNS[:12]
    rows = np.column_stack([cloud.points, cloud.sigma, *rest, cloud.outline])[:, : len(columns)]
    meta = {
        "format": FORMAT,
        "version": VERSION,
        "outlined": outlined,
        "units": cloud.units,
        "pixel_size": cloud.pixel_size,
        "geometry": cloud.geometry,
        "incidence_mrad": cloud.incidence.tolist(),
        "image_shape": cloud.image_shape,
        "window": cloud.window,
        "to_scan": cloud.to_scan.tolist(),
        "scan_shape": cloud.scan_shape,
        "thickness": cloud._thickness,
        "info": cloud.info,
        "provenance": json.dumps(cloud.provenance),
    }
    if suffix == ".vtp":
        return write_file(path, _vtp(rows, meta))
    return write_described_table(path, pd.DataFrame(rows, columns=columns), meta)


def load_cloud(cls: type[ParticleCloud], path: str | Path) -> ParticleCloud:
    """Read a cloud that :func:`save_cloud` wrote."""
    path, suffix = path_to_read(path, SUFFIXES)
    with whole_file(path, "file written by ParticleCloud.save"):
        if suffix == ".xyz":
            points, units, element = read_xyz(path)
            return cls(points, units=units, info={"element": element} if element else None)
        if suffix == ".csv":
            table = TextTable(path)
            meta = table.description
        else:
            root = read_document(path)
            meta = json.loads(read_metadata(root))
        check_format(meta, FORMAT, VERSION)
        columns = COLUMNS[: 17 if meta.get("outlined") else 12 if meta["version"] > 1 else 11]
        if suffix == ".csv":
            table.check_end(is_marked=meta["version"] > 3)
            rows = table.columns(columns)
        else:
            piece = "PolyData/Piece"
            arrays = [f"{piece}/PointData/DataArray[@Name='{name}']" for name in columns[3:]]
            points = array_values(root.find(f"{piece}/Points/DataArray")).reshape(-1, 3)
            rows = np.column_stack([points, *(array_values(root.find(name)) for name in arrays)])
        cloud = cls(
            rows[:, :3],
            rows[:, 6],
            rows[:, 3:6],
            *rows[:, 7:11].T,
            sigma_radius=rows[:, 11] if rows.shape[1] > 11 else None,
            outline=rows[:, 12:] if rows.shape[1] > 12 else None,
            units=meta["units"],
            pixel_size=meta["pixel_size"],
            geometry=meta["geometry"],
            incidence=np.array(meta["incidence_mrad"]).reshape(-1, 2),
            image_shape=meta["image_shape"],
            window=meta.get("window"),
            info=meta["info"],
        )
        cloud.provenance = record_from_text(meta.get("provenance"))
        recorded = cloud.provenance.get("Stereo", {})  # where version 5 has the frame
        cloud.to_scan = as_affine(meta.get("to_scan", recorded.get("view_transform")))
        cloud.scan_shape = as_shape(meta.get("scan_shape", recorded.get("scan_shape")))
        if meta["thickness"] is not None:
            thickness, error = meta["thickness"]
            cloud._thickness = check_thickness(thickness, error, cloud.units)
        return cloud


def _vtp(rows: np.ndarray, meta: dict[str, Any]) -> str:
    """VTK PolyData: one vertex for each particle; all columns as arrays of the points."""
    root = ET.Element(
        "VTKFile",
        type="PolyData",
        version="1.0",
        byte_order="LittleEndian",
        header_type="UInt64",
    )
    poly = ET.SubElement(root, "PolyData")
    field = ET.SubElement(poly, "FieldData")
    append_text(field, "metadata", json.dumps(meta))
    append_text(field, "units", meta["units"])
    number = str(len(rows))
    piece = ET.SubElement(
        poly,
        "Piece",
        NumberOfPoints=number,
        NumberOfVerts=number,
        NumberOfLines="0",
        NumberOfStrips="0",
        NumberOfPolys="0",
    )
    data = ET.SubElement(piece, "PointData", Scalars="radius")
    names = COLUMNS[3 : rows.shape[1]]
    for name, column in zip(names, rows[:, 3:].T, strict=True):
        append_array(data, name, column)
    append_array(ET.SubElement(piece, "Points"), "Points", rows[:, :3])
    verts = ET.SubElement(piece, "Verts")
    append_array(verts, "connectivity", np.arange(len(rows), dtype=np.int64))
    append_array(verts, "offsets", np.arange(1, len(rows) + 1, dtype=np.int64))
    return document_text(root)


def xyz_text(points: np.ndarray, units: str, element: object, title: str, name: str) -> str:
    """Return the text of the file `name`: `points` (N, 3) in Angstrom, if `units` is a length."""
    if units in METRES:
        points, unit = points * (METRES[units] / METRES["Angstrom"]), "Angstrom"
    else:
        unit = f"{' '.join(units.split())}, {UNCALIBRATED}"
        report_doubt(
            f"{name} contains positions in {units}, which viewers take for Angstrom: give the "
            "views a pixel size for the right scale.",
            CalibrationWarning,
        )
    symbol = element if SYMBOL.fullmatch(str(element)) else UNKNOWN_ELEMENT
    rows = [f"{symbol} {x:.4f} {y:.4f} {z:.4f}" for x, y, z in points]
    return "\n".join([str(len(points)), f"{title}, {unit}", *rows]) + "\n"


def read_xyz(path: Path) -> tuple[np.ndarray, str, str | None]:
    """Return the points (N, 3) of a file, their unit, and their element if they have one."""
    text = path.read_text(encoding="utf-8-sig")
    count, comment, *lines = text.rstrip().split("\n")
    if len(lines) != int(count) or not text.endswith("\n"):
        raise ValueError(f"it announces {int(count)} rows, and ends in row {len(lines)}")
    rows = [line.split() for line in lines]
    points = np.array([row[1:4] for row in rows], float).reshape(len(rows), 3)
    symbols = {row[0] for row in rows}
    element = symbols.pop() if len(symbols) == 1 and UNKNOWN_ELEMENT not in symbols else None
    return points, "px" if comment.strip().endswith(UNCALIBRATED) else "Å", element
