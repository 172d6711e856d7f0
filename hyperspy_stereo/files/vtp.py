"""VTK PolyData in XML (.vtp) with inline base64, without VTK.

References
----------
"VTK XML file formats", the VTK user's guide: uncompressed binary arrays are the base64 of their
length in bytes (header_type) followed by the bytes.
"""

from __future__ import annotations

import base64
import re
import xml.etree.ElementTree as ET
import zlib
from pathlib import Path

import numpy as np

VTK_TYPES = {"f8": "Float64", "f4": "Float32", "i8": "Int64", "i4": "Int32", "u1": "UInt8"}
CHECKSUM = re.compile(rb"<!-- crc32 ([0-9a-f]{8}) -->")


def write_vtp(
    points: np.ndarray,
    point_arrays: dict[str, np.ndarray],
    field_arrays: dict[str, np.ndarray],
    texts: dict[str, str],
) -> str:
    """Text of a .vtp file. Of the `point_arrays`, "line" joins points, and the first is shown."""
    line = point_arrays["line"]
    ends = np.flatnonzero(np.diff(line, append=-1)) + 1 if len(line) else np.zeros(0, np.int64)
    root = ET.Element(
        "VTKFile",
        type="PolyData",
        version="1.0",
        byte_order="LittleEndian",
        header_type="UInt64",
    )
    poly = ET.SubElement(root, "PolyData")
    field = ET.SubElement(poly, "FieldData")
    for name, text in texts.items():
        append_text(field, name, text)
    for name, array in field_arrays.items():
        append_array(field, name, array, tuples=len(array))
    piece = ET.SubElement(
        poly,
        "Piece",
        NumberOfPoints=str(len(points)),
        NumberOfVerts="0",
        NumberOfLines=str(len(ends)),
        NumberOfStrips="0",
        NumberOfPolys="0",
    )
    data = ET.SubElement(piece, "PointData", Scalars=next(iter(point_arrays)))
    for name, array in point_arrays.items():
        append_array(data, name, array)
    append_array(ET.SubElement(piece, "Points"), "Points", points)
    lines = ET.SubElement(piece, "Lines")
    append_array(lines, "connectivity", np.arange(len(points)))
    append_array(lines, "offsets", ends)
    return document_text(root)


def document_text(root: ET.Element) -> str:
    """Return the text of a file, which ends in a comment with its checksum."""
    ET.indent(root)
    text = '<?xml version="1.0"?>\n' + ET.tostring(root, encoding="unicode") + "\n"
    return f"{text}<!-- crc32 {_checksum(text.encode()):08x} -->\n"


def read_document(path: Path) -> ET.Element:
    """Parse a file, and refuse it if it has a checksum that does not fit."""
    raw = path.read_bytes()
    stated = CHECKSUM.search(raw)
    if stated and int(stated[1], 16) != _checksum(raw[: stated.start()]):
        raise ValueError("its checksum differs; if you edited it, delete its last line")
    return ET.fromstring(raw)


def _checksum(raw: bytes) -> int:
    """Line ends and a byte order mark do not count: copying may change them."""
    return zlib.crc32(raw.removeprefix(b"\xef\xbb\xbf").translate(None, b"\r\n"))


def read_metadata(root: ET.Element) -> str:
    """The string in the field data of a .vtp file."""
    codes = root.find("PolyData/FieldData/Array[@Name='metadata']")
    if codes is None:
        raise ValueError("no PolyData with metadata in the file")
    return bytes(int(code) for code in (codes.text or "").split()[:-1]).decode("utf-8")


def read_vtp(root: ET.Element) -> dict[str, np.ndarray]:
    """Arrays of a .vtp file that :func:`write_vtp` made."""
    arrays = {
        e.attrib["Name"]: array_values(e) for e in root.findall("PolyData/FieldData/DataArray")
    }
    piece = "PolyData/Piece"
    arrays["points"] = array_values(root.find(f"{piece}/Points/DataArray")).reshape(-1, 3)
    for element in root.findall(f"{piece}/PointData/DataArray"):
        arrays[element.attrib["Name"]] = array_values(element)
    return arrays


def append_text(parent: ET.Element, name: str, text: str) -> None:
    """Append one string."""
    element = ET.SubElement(
        parent, "Array", type="String", Name=name, NumberOfTuples="1", format="ascii"
    )
    # VTK writes the codes of its characters, with a zero at the end.
    element.text = " ".join(str(code) for code in [*text.encode("utf-8", "replace"), 0])


def append_array(
    parent: ET.Element, name: str, array: np.ndarray, tuples: int | None = None
) -> None:
    """Append one DataArray."""
    little = np.ascontiguousarray(array, dtype=array.dtype.newbyteorder("<"))
    element = ET.SubElement(
        parent, "DataArray", type=VTK_TYPES[little.dtype.str[1:]], Name=name, format="binary"
    )
    if array.ndim == 2:
        element.set("NumberOfComponents", str(array.shape[1]))
    if tuples is not None:
        element.set("NumberOfTuples", str(tuples))
    raw = little.tobytes()
    element.text = base64.b64encode(np.uint64(len(raw)).astype("<u8").tobytes() + raw).decode()


def array_values(element: ET.Element | None) -> np.ndarray:
    """Values of one DataArray."""
    if element is None or element.get("format") != "binary":
        raise ValueError("an array is missing or not inline binary")
    dtype = {name: code for code, name in VTK_TYPES.items()}[element.attrib["type"]]
    raw = base64.b64decode((element.text or "").strip())
    size = int(np.frombuffer(raw[:8], "<u8")[0])
    if len(raw) != 8 + size:
        raise ValueError(f"array {element.get('Name')} is cut short")
    values = np.frombuffer(raw[8:], "<" + dtype).astype(dtype)
    components = int(element.get("NumberOfComponents", "1"))
    return values.reshape(-1, components) if components > 1 else values
