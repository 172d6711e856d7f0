"""Networks to files and back: .vtp (ParaView), .csv and .npz."""

from __future__ import annotations

import base64
import io
import json
import math
import zipfile
import zlib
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
from hyperspy_stereo.lines.record import edited_table
from hyperspy_stereo.lines.record.encodings import Contents
from hyperspy_stereo.lines.record.parts import PARTS, parts_of
from hyperspy_stereo.lines.record.signs import describe_open_signs, describe_signs
from hyperspy_stereo.lines.series.depthless import lacks_depth
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.open_signs import has_open_sign, vectors_up_to_sign

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines, LineSet


SUFFIXES = (".vtp", ".csv", ".npz")
FORMAT = "hyperspy_stereo dislocation network"
# 1 had no end mark or checksum, 2 no metadata, Burgers vectors or images, 3 nothing of the scan,
# 4 no match, 5 no indexed pattern, 6 no probabilities in the match, 7 no map of the field,
# and the .vtp of a scan stood as its views do, 8 nothing of a series, 9 no refuted lines,
# 10 the map of the field in .npz only, no saved points in .csv, no vectors at the points of .vtp,
# and no probability of g.b, 11 neither the open places nor the matches of a series,
# 12 neither its check by tilting, its vectors by hand, nor what it takes to fit it again,
# 13 no series of images with its check by prediction, and no flags of doubts,
# 14 no series without a fit of its contrast, and no image without a g,
# 15 no lines without depths, and neither the verdict "faint area" nor "unclear",
# 16 no faults, no lines that are set aside, and no roles of lines,
# 17 no images that are not placed,
# 18 no names of lines, no chosen area, no marked lines and no confirmed faults,
# 19 not the pixels that lettering covers.
VERSION = 20
COLUMNS = ("line", "x", "y", "z", "sigma", "confidence")
ROW_ARRAYS = ("points", "sigma", "confidence", "line")
SAVED = "saved_"  # before the name of such an array as a .csv had it, before any editing
SAMPLE_BYTES = 4096  # of an array, which tell whether it is worth compressing in a hurry
MAX_COMPRESSED_FRACTION = 0.4


def save_network(network: LineSet, path: str | Path, overwrite: bool = True) -> Path:
    """Write a network to a file."""
    path, suffix = path_to_write(path, SUFFIXES, overwrite)
    kinds.LINES.check_target(path)
    if suffix == ".npz":
        with replacing(path) as temporary:
            temporary.write_bytes(network_to_bytes(network, with_images=True))
    else:
        write_file(path, _to_csv(network) if suffix == ".csv" else _to_vtp(network))
    return path


def load_network(cls: type[AnyLines], path: str | Path) -> AnyLines:
    """Read a network that :func:`save_network` wrote."""
    path, suffix = path_to_read(path, SUFFIXES)
    with whole_file(path, "network file written by DislocationNetwork.save"):
        if suffix == ".csv":
            return _from_csv(cls, path)
        if suffix == ".vtp":
            return _from_state(cls, *_from_vtp(path))
        return network_from_bytes(cls, path.read_bytes())


def network_to_bytes(network: LineSet, with_images: bool = False, fast: bool = False) -> bytes:
    """Return a network as an ``.npz``; `fast` saves most of the time, and takes some more room."""
    arrays, meta = network_state(network, with_images)
    compress = _compress_fast if fast else _compress
    return compress({"metadata": np.array(json.dumps(meta)), **arrays})


def network_from_bytes(cls: type[AnyLines], raw: bytes) -> AnyLines:
    """Undo `network_to_bytes`."""
    arrays = _arrays_of(raw)
    meta = json.loads(str(arrays.pop("metadata")))
    check_format(meta, FORMAT, VERSION)
    return _from_state(cls, arrays, meta)


def network_state(
    network: LineSet, with_images: bool = False
) -> tuple[dict[str, np.ndarray], dict[str, Any]]:
    """Everything a network holds: arrays by name, and metadata that JSON can write."""
    arrays = {
        "points": network.points,
        "line": network.line_index,
        "sigma": network.sigma,
        "confidence": network.confidence,
    }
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
        "foil_thickness": None,  # unless one was set
    }
    contents = Contents(arrays, meta, with_images)
    for part, value in parts_of(network):
        part.encoding.write(value, contents)
    return contents.arrays, contents.meta


def _from_state(
    cls: type[AnyLines], arrays: dict[str, np.ndarray], meta: dict[str, Any]
) -> AnyLines:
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
    )
    contents = Contents(arrays, meta)
    for part in PARTS:
        if (value := part.encoding.read(contents, network)) is not None:
            setattr(network, part.name, value)
    return network


def _compress(arrays: dict[str, Any]) -> bytes:
    buffer = io.BytesIO()
    np.savez_compressed(buffer, **arrays)
    return buffer.getvalue()


def _compress_fast(arrays: dict[str, Any]) -> bytes:
    """Like `_compress`, but store coordinates as they are: they take longest, and hardly shrink."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name, array in arrays.items():
            array_buffer = io.BytesIO()
            np.save(array_buffer, array)
            sample = array_buffer.getvalue()[-SAMPLE_BYTES:]
            shrinks = len(zlib.compress(sample, 1)) < MAX_COMPRESSED_FRACTION * len(sample)
            method = zipfile.ZIP_DEFLATED if shrinks else zipfile.ZIP_STORED
            member = zipfile.ZipInfo(f"{name}.npy")  # without the time of day
            archive.writestr(member, array_buffer.getvalue(), method, compresslevel=1)
    return buffer.getvalue()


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


def _to_vtp(network: LineSet) -> str:
    arrays, meta = network_state(network)
    point_arrays = {name: arrays.pop(name) for name in ROW_ARRAYS}
    points = point_arrays.pop("points")
    # Other programs are to show the lines on the image of the scan, and not on its rotated views.
    if network.view_geometry.is_rotated_scan:
        arrays["points_in_views"] = points
        points = network.view_geometry.upright(points)
    texts = {"metadata": json.dumps(meta), "units": network.units}
    if "burgers" in arrays:
        vectors = arrays.pop("burgers")
        up_to_sign = np.nan_to_num(vectors_up_to_sign(network))
        index, texts["burgers_legend"] = _number_vectors(up_to_sign, network.crystal_frame)
        treatment = "They have their burgers_index and 1 in sign_is_open; their burgers is 0."
        texts["burgers_signs"] = _describe_vectors(network, treatment)
        point_arrays = {"burgers_index": index, "burgers": vectors, **point_arrays}
        if kind_of(network).has_open_signs:
            point_arrays["sign_is_open"] = has_open_sign(network).astype(np.uint8)
    if lacks_depth(network).any():
        point_arrays["has_depth"] = (~lacks_depth(network)).astype(np.uint8)
    return write_vtp(points, point_arrays, arrays, texts)


def _describe_vectors(network: LineSet, treatment: str) -> str:
    """Return what a reader of a file must know of the signs; see `describe_open_signs`."""
    open_signs = describe_open_signs(network, treatment)
    return " ".join([describe_signs(network), "The convention is FS/RH.", *open_signs])


def _number_vectors(vectors: np.ndarray, frame: CrystalFrame | None) -> tuple[np.ndarray, str]:
    """Return a number to colour each vector (N, 3) by, the same for b and -b, and their legend.

    ParaView colours a vector by its length, which is the same for most Burgers vectors.
    """
    vectors = np.vstack([np.zeros(3), vectors.round(6)])  # so that 0 always stands for unknown
    leading = vectors[np.arange(len(vectors)), (vectors != 0).argmax(axis=1)]
    unsigned = vectors * np.sign(leading)[:, None] + 0.0
    distinct, index = np.unique(unsigned, axis=0, return_inverse=True)
    labels = [frame.vector_label(uvw) if frame else str(uvw) for uvw in distinct[1:]]
    legend = ", ".join(f"{number}: {label}" for number, label in enumerate(["unknown", *labels]))
    return index[1:].astype(np.int32), legend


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


def _to_csv(network: LineSet) -> str:
    """Rows of points; what has no column as text lines at the end."""
    arrays, meta = network_state(network)
    rows = {name: arrays.pop(name) for name in ROW_ARRAYS}
    values = (rows["line"], *rows["points"].T, rows["sigma"], rows["confidence"])
    columns = dict(zip(COLUMNS, values, strict=True))
    if network.view_geometry.is_rotated_scan:
        upright = network.view_geometry.upright(network.points)
        columns |= {"scan_x": upright[:, 0], "scan_y": upright[:, 1]}
    if kind_of(network).has_open_signs:
        vectors = np.nan_to_num(vectors_up_to_sign(network))
        columns |= dict(zip(("b_u", "b_v", "b_w"), vectors.T, strict=True))
        columns["sign_is_open"] = has_open_sign(network).astype(int)
        treatment = "They have 1 in sign_is_open and the likelier sign in b_u b_v b_w."
        meta["burgers_signs"] = _describe_vectors(network, treatment)
    if lacks_depth(network).any():
        columns["has_depth"] = (~lacks_depth(network)).astype(int)
    blob = ""
    if arrays or "scan_x" in columns:  # the saved rows tell what was edited
        arrays |= {SAVED + name: array for name, array in rows.items()}
        blob = base64.b64encode(_compress(arrays)).decode("ascii")
    return table_text(meta, columns, blob, "all that has no column (base64 of an .npz)")


def _from_csv(cls: type[AnyLines], path: Path) -> AnyLines:
    text = TextTable(path)
    check_format(text.description, FORMAT, VERSION)
    text.check_end(is_marked=text.description["version"] > 1)
    table = text.columns(COLUMNS)
    rows = {
        "line": edited_table.renumber_lines(table[:, 0]),
        "points": table[:, 1:4],
        "sigma": table[:, 4],
        "confidence": table[:, 5],
    }
    arrays = _arrays_of(base64.b64decode(text.blob)) if text.blob else {}
    saved_rows = {name: arrays.get(SAVED + name, rows[name]) for name in ROW_ARRAYS}
    saved = _from_state(cls, arrays | saved_rows, text.description)
    if SAVED + "points" in arrays:
        in_scan = text.optional_columns(("scan_x", "scan_y"))
        rows["points"] = edited_table.merge_scan_columns(saved, rows["points"], in_scan, path.name)
    rounding = edited_table.MAX_ROUNDING_PX * text.description["pixel_size"]
    has_same_lines = np.array_equal(rows["line"], saved_rows["line"])
    if has_same_lines and np.allclose(rows["points"], saved_rows["points"], atol=rounding):
        vectors = text.optional_columns(("b_u", "b_v", "b_w"))
        edited_table.warn_of_edited_vectors(saved, vectors, path.name)
        return _from_state(cls, arrays | rows, text.description)
    return edited_table.apply_edited_rows(saved, rows, path.name)
