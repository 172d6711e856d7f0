"""Recognise a file that was copied only in part, by the size that its own header announces."""

from __future__ import annotations

import json
import math
import re
import struct
import zipfile
from pathlib import Path

import numpy as np

ADVICE = "copy it again from where it was recorded or saved"
# Their readers accept a part of a file, and fail later or return wrong values.
UNCHECKED_SUFFIXES = (".mrc", ".rpl", ".tif", ".tiff", ".zspy")
HEAD_BYTES = 1024
MRC_BYTES_PER_VALUE = {0: 1, 1: 2, 2: 4, 3: 4, 4: 8, 6: 2, 12: 2}  # by the mode in its header
BLOSC_HEADER = struct.Struct("<12xI")  # ends with the size of the compressed chunk
# How NumPy, Pillow and the readers say that the data end too early.
END_OF_DATA = re.compile(r"mmap length|truncated|not a multiple of the data-type|\bEOF\b", re.I)


def refuse_truncated(path: Path) -> None:
    """Refuse a file that is cut short, if its reader would not."""
    if path.suffix.lower() in UNCHECKED_SUFFIXES and (cause := describe_truncation(path)):
        raise ValueError(f"{path.name} cannot be read: {cause}.")


def describe_truncation(path: Path, error: Exception | None = None) -> str | None:
    """Return in what way a file is incomplete, and what to do; None if nothing shows that.

    The `error` of a reader is a further sign, for formats that do not state their size.
    """
    try:
        cause = _find_missing_chunks(path) if path.is_dir() else _find_missing_end(path)
    except OSError, ValueError, LookupError, struct.error:  # its reader names other damage
        cause = None
    if cause is None and END_OF_DATA.search(str(error).replace(str(path), "")):
        cause = "it is cut short, and ends within its data"
    return cause and f"{cause}; {ADVICE}"


def _find_missing_end(path: Path) -> str | None:
    with path.open("rb") as file:
        head = file.read(HEAD_BYTES)
    if not head:
        return "it is empty, as if its copy was cut short"
    if head.startswith(b"PK") and not zipfile.is_zipfile(path):
        return "it is cut short, and lacks the end of its archive"
    if b"<VTKFile" in head and b"</VTKFile>" not in path.read_bytes():
        return "it is cut short, and lacks its closing tag"

    suffix = path.suffix.lower()
    if suffix not in SIZE_READERS:
        return None
    needed = SIZE_READERS[suffix](path, head)
    data_file = path.with_suffix(".raw") if suffix == ".rpl" else path
    size = data_file.stat().st_size
    subject = "it" if data_file == path else data_file.name
    return (
        f"{subject} is cut short, with {size} of at least {needed} bytes" if size < needed else None
    )


def _npy_size(path: Path, head: bytes) -> int:
    with path.open("rb") as file:
        np.lib.format.read_magic(file)
        shape, _, dtype = np.lib.format.read_array_header_1_0(file)
        return file.tell() + math.prod(shape) * dtype.itemsize


def _mrc_size(path: Path, head: bytes) -> int:
    if len(head) < HEAD_BYTES:
        return HEAD_BYTES
    *shape, mode, extension_bytes = struct.unpack_from("<4i76xi", head)
    return HEAD_BYTES + extension_bytes + math.prod(shape) * MRC_BYTES_PER_VALUE[mode]


def _gatan_size(path: Path, head: bytes) -> int:
    (version,) = struct.unpack_from(">i", head)
    layout = {3: ">4xI4x", 4: ">4xQ4x"}[version]
    return struct.calcsize(layout) + struct.unpack_from(layout, head)[0]


def _ripple_size(path: Path, head: bytes) -> int:
    entries = dict(re.findall(r"(?m)^([\w-]+)[ \t]+(\d+)", path.read_text("latin-1").lower()))
    factors = [int(entries[name]) for name in ("width", "height", "depth", "data-length")]
    return int(entries.get("offset", 0)) + math.prod(factors)


def _tiff_size(path: Path, head: bytes) -> int:
    from tifffile import TiffFile

    with TiffFile(path) as file:
        first_page = file.pages[0]
        try:
            last_page = file.pages[-1]
        except ValueError, IndexError, struct.error:  # it ends within the tags of a page
            return file.filehandle.size + 1
        ends = np.add(last_page.dataoffsets, last_page.databytecounts).tolist()
        if file.imagej_metadata and first_page.is_contiguous:  # large stacks have only one page
            n_images = file.imagej_metadata.get("images", 1)
            ends.append(first_page.dataoffsets[0] + n_images * first_page.nbytes)
        # The last page that can be read must not point to a further one.
        file.filehandle.seek(file.pages.next_page_offset or 0)
        pointer = file.filehandle.read(file.tiff.offsetsize)
        return max(*ends, int.from_bytes(pointer, "little" if file.byteorder == "<" else "big") + 1)


SIZE_READERS = {
    ".npy": _npy_size,
    ".mrc": _mrc_size,
    ".dm3": _gatan_size,
    ".dm4": _gatan_size,
    ".rpl": _ripple_size,
    ".tif": _tiff_size,
    ".tiff": _tiff_size,
}


def _find_missing_chunks(folder: Path) -> str | None:
    """Check a ``.zspy``: zarr reads a missing chunk as zeros, and a cut one as anything."""
    for description in folder.glob("Experiments/*/data/.zarray"):
        array = json.loads(description.read_text("utf-8"))
        n_needed = int(np.ceil(np.divide(array["shape"], array["chunks"])).prod())
        chunks = [path for path in description.parent.rglob("[0-9]*") if path.is_file()]
        if (array["compressor"] or {}).get("id") == "blosc":
            chunks = list(filter(_is_whole_chunk, chunks))
        if len(chunks) < n_needed:
            return f"it is cut short, with {len(chunks)} whole chunks of {n_needed}"
    return None


def _is_whole_chunk(path: Path) -> bool:
    with path.open("rb") as file:
        head = file.read(BLOSC_HEADER.size)
    return len(head) == BLOSC_HEADER.size and BLOSC_HEADER.unpack(head)[0] <= path.stat().st_size
