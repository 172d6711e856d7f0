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
from hyperspy_stereo.files.tables import write_described_table
from hyperspy_stereo.files.text_table import TextTable
from hyperspy_stereo.files.vtp import read_document, read_metadata, read_vtp, write_vtp
from hyperspy_stereo.files.writing import replacing, write_file
from hyperspy_stereo.geometry.affine import affine_scale, apply_affine, as_affine, invert_affine
from hyperspy_stereo.geometry.views import ViewGeometry
from hyperspy_stereo.lines.density import LACKS_EVIDENCE, TABLE_DENSITY, record_density
from hyperspy_stereo.lines.record import edited_table, point_table
from hyperspy_stereo.lines.record.encodings import Contents
from hyperspy_stereo.lines.record.parts import PARTS, parts_of
from hyperspy_stereo.lines.record.signs import describe_open_signs, describe_signs
from hyperspy_stereo.lines.series.depthless import lacks_depth
from hyperspy_stereo.lines.series.open_signs import (
    has_open_sign,
    may_have_open_signs,
    vectors_up_to_sign,
)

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
# 19 not the pixels that lettering covers, and its .csv ended in all arrays as base64.
VERSION = 20
FIRST_PLAIN_TABLE = 20  # the version from which a .csv has only what its columns show
ROW_ARRAYS = ("points", "sigma", "confidence", "line")
SAVED = "saved_"  # before the name of such an array as an earlier .csv had it, before any editing
SAMPLE_BYTES = 4096  # of an array, which tell whether it is worth compressing in a hurry
MAX_COMPRESSED_FRACTION = 0.4


def save_network(network: LineSet, path: str | Path, overwrite: bool = True) -> Path:
    """Write a network to a file."""
    path, suffix = path_to_write(path, SUFFIXES, overwrite)
    kinds.LINES.check_target(path)
    if suffix == ".npz":
        with replacing(path) as temporary:
            temporary.write_bytes(network_to_bytes(network, with_images=True))
    elif suffix == ".csv":
        write_described_table(path, point_table.tabulate_points(network), _describe_table(network))
    else:
        write_file(path, _to_vtp(network))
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
        if may_have_open_signs(network):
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


def _describe_table(network: LineSet) -> dict[str, Any]:
    """Return all plain values of a network, but for those that belong to arrays."""
    _, meta = network_state(network)
    meta.pop("fit", None)
    meta |= {"views": 0, "points": len(network.points), "provenance": network.provenance}
    stereo = meta["provenance"].setdefault("Stereo", {})
    if network.series is not None or network.match is not None:
        stereo |= {TABLE_DENSITY: record_density(network), LACKS_EVIDENCE: True}
    if "Series" in stereo:  # all other entries describe its arrays
        stereo["Series"] = {key: stereo["Series"].get(key) for key in ("kind", "depth_advice")}
    if may_have_open_signs(network):
        treatment = "They have 1 in sign_is_open and the likelier sign in b_u b_v b_w."
        meta["burgers_signs"] = _describe_vectors(network, treatment)
    return meta


def _from_csv(cls: type[AnyLines], path: Path) -> AnyLines:
    text = TextTable(path)
    meta = text.description
    check_format(meta, FORMAT, VERSION)
    text.check_end(is_marked=meta["version"] > 1)
    rows = point_table.read_points(text)
    if meta["version"] < FIRST_PLAIN_TABLE:
        return _from_encoded_csv(cls, text, rows)
    meta["provenance"] = json.dumps(meta["provenance"])
    return point_table.complete_from_table(_from_state(cls, rows, meta), text)


def _from_encoded_csv(
    cls: type[AnyLines], text: TextTable, rows: dict[str, np.ndarray]
) -> AnyLines:
    """Read an earlier file, whose encoded end has all arrays, and the rows as they were saved."""
    name = text.file_name
    arrays = _arrays_of(base64.b64decode(text.blob)) if text.blob else {}
    saved_rows = {key: arrays.get(SAVED + key, rows[key]) for key in ROW_ARRAYS}
    saved = _from_state(cls, arrays | saved_rows, text.description)
    if SAVED + "points" in arrays:
        in_scan = text.optional_columns(("scan_x", "scan_y"))
        rows["points"] = edited_table.merge_scan_columns(saved, rows["points"], in_scan, name)
    rounding = edited_table.MAX_ROUNDING_PX * text.description["pixel_size"]
    has_same_lines = np.array_equal(rows["line"], saved_rows["line"])
    if has_same_lines and np.allclose(rows["points"], saved_rows["points"], atol=rounding):
        vectors = text.optional_columns(("b_u", "b_v", "b_w"))
        edited_table.warn_of_edited_vectors(saved, vectors, name)
        return _from_state(cls, arrays | rows, text.description)
    return edited_table.apply_edited_rows(saved, rows, name)
