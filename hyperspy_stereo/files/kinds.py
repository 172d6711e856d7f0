"""The kinds of file that the package writes, so that a file replaces only one of its own kind."""

from __future__ import annotations

import json
import os
import re
import zipfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.files.text_table import decoded
from hyperspy_stereo.files.writing import check_writable, locked_file_error

HEAD_BYTES = 65536  # within which a text file says what it is
PICTURE_MARK = "hyperspy_stereo"  # the comment of a figure or an animation
SCAN_SIGNAL_TYPES = ("Diffraction4D-Stereo", "electron_diffraction", "diffraction")


@dataclass(frozen=True)
class FileKind:
    """What such a file contains, in a user's words, and how it is recognised."""

    contents: str
    recognises: Callable[[Path], bool]

    def is_in(self, path: Path) -> bool:
        """Return whether an existing file is of this kind."""
        try:
            return self.recognises(path)
        except PermissionError as error:
            raise locked_file_error(path) from error
        except Exception:  # readers fail in any way on a file that is not theirs
            return False

    def check_target(self, path: str | os.PathLike, makes_folder: bool = False) -> None:
        """Refuse a path that cannot be written, or at which there is a file of another kind."""
        path = Path(path)
        check_writable(path, makes_folder)
        is_empty = not path.exists() or (path.is_file() and path.stat().st_size == 0)
        if not is_empty and not self.is_in(path):
            raise ValueError(
                f"{path} exists and is not recognised as {self.contents}, so it is not replaced. "
                "Give another name, or move or delete that file."
            )


def _head(path: Path) -> str:
    with path.open("rb") as file:
        return decoded(file.read(HEAD_BYTES))


def _with_marks(*marks: str) -> Callable[[Path], bool]:
    """Return a test for text files that have all these marks near their start."""

    def recognises(path: Path) -> bool:
        head = _head(path)
        return all(mark in head for mark in marks)

    return recognises


def _of_format(name: str) -> Callable[[Path], bool]:
    """Return a test for results that state the name of their format, whatever their suffix."""

    def recognises(path: Path) -> bool:
        suffix = path.suffix.lower()
        if suffix == ".npz":
            with zipfile.ZipFile(path) as archive, archive.open("metadata.npy") as entry:
                return name in str(np.load(entry, allow_pickle=False))
        if suffix == ".vtp":  # VTK stores a text as the codes of its characters
            return " ".join(map(str, name.encode())) in _head(path)
        return name in _head(path)

    return recognises


def _read_makers(path: Path) -> str:
    """Return what a picture says of the programs that wrote it."""
    from PIL import Image

    with Image.open(path) as image:
        return " ".join(str(image.info.get(key)) for key in ("Software", "Comment", "comment"))


def _is_drawing(path: Path) -> bool:
    """Tell a drawing from a micrograph, which is grey and names no program that draws."""
    from PIL import Image

    if MATPLOTLIB_FIGURE.recognises(path) or OWN_FIGURE.recognises(path):
        return True
    with Image.open(path) as image:
        return bool(np.ptp(np.asarray(image.convert("RGB")), axis=-1).any())


def _is_summary(path: Path) -> bool:
    """Recognise the summary of a batch, also after a spreadsheet has changed its separators."""
    header = _head(path).partition("\n")[0]
    return all(column in header for column in ("status", "total_length", "median_sigma"))


def _is_result_table(path: Path) -> bool:
    """Recognise the table of lines, or one of the tables of a series, by its columns."""
    header = _head(path).partition("\n")[0]
    of_series = ("burgers", "candidates"), ("burgers", "density_units"), ("reaction", "balanced")
    kinds = (
        ("z_min", "direction_error"),
        ("off_plane", "glide"),
        ("class", "density_error"),
        *of_series,
    )
    return any(all(column in header for column in (*columns, "units")) for columns in kinds)


def _is_evidence_table(path: Path) -> bool:
    """Recognise it by its first columns, which in LaTeX a comment names."""
    columns = r"\W*line\W+(name\W+)?burgers\W+(favourite|probability)"
    return re.match(columns, _head(path)) is not None


def _is_own_archive(path: Path) -> bool:
    """Recognise a workbook by its creator, and ROIs by the comment of their archive."""
    with zipfile.ZipFile(path) as archive:
        is_workbook = path.suffix.lower() == ".xlsx"
        said = archive.read("docProps/core.xml") if is_workbook else archive.comment
    return PICTURE_MARK.encode() in said


def _is_own_tiff(path: Path) -> bool:
    import tifffile

    with tifffile.TiffFile(path) as file:
        return file.pages.first.software == PICTURE_MARK


def _is_configuration(path: Path) -> bool:
    """Tell it from the description of weights, which quotes a configuration."""
    return "engine" in json.loads(decoded(path.read_bytes()))


def contains_scan(path: Path) -> bool:
    """Return whether a ``.hspy`` or ``.zspy`` file contains a 4D-STEM scan."""
    import hyperspy.api as hs

    signal = hs.load(path, lazy=True)
    signal_type = signal.metadata.Signal.signal_type
    is_scan = signal.data.ndim >= 4 and signal_type in ("", *SCAN_SIGNAL_TYPES)
    if path.is_file():
        signal.close_file()
    return is_scan


LINES = FileKind("saved lines", _of_format("hyperspy_stereo dislocation network"))
PROJECTED_LINES = FileKind("the lines of an image", _of_format("hyperspy_stereo projected lines"))
EXPORTED_LINES = FileKind("lines that this package exported", _with_marks("hyperspy_stereo"))
PARTICLES = FileKind("saved particles", _of_format("hyperspy_stereo particle cloud"))
WORKBOOK = FileKind("a workbook of results", _is_own_archive)
ROI_SET = FileKind("ROIs as this package wrote them", _is_own_archive)
OVERLAY_TIFF = FileKind("an image with lines as this package wrote it", _is_own_tiff)
EDITS = FileKind("corrections", _with_marks('"format": "hyperspy_stereo edits"'))
DISTRIBUTION = FileKind("a saved g(r)", _with_marks("potential,counts,expected", "correction"))
SCORE_WEIGHTS = FileKind("weights of a score", _with_marks('"families"', '"weights"'))
TRAINING_CONFIG = FileKind("the configuration of a training", _is_configuration)
_is_report = _with_marks("</style></head>\n<body><h1>", '<p class="note">From ')
REPORT = FileKind("a report", _is_report)
_has_scene = _with_marks("this page are part of hyperspy_stereo")  # so has a report, in a frame
SCENE_PAGE = FileKind("a saved 3D view", lambda path: _has_scene(path) and not _is_report(path))
DRAWING = FileKind("a drawing of a result", _is_drawing)
PICTURE = FileKind("a picture", lambda path: bool(_read_makers(path)))
MATPLOTLIB_FIGURE = FileKind("a figure", lambda path: "Matplotlib" in _read_makers(path))
OWN_FIGURE = FileKind("a figure of a job", lambda path: PICTURE_MARK in _read_makers(path))
VIEWS = FileKind("saved images", lambda path: not contains_scan(path))
MERLIN_HEADER = FileKind("the header of a Merlin acquisition", _with_marks("HDR,"))
CALIBRATION = FileKind("the calibration of a job", _with_marks('"step"', '"disc_centre_px"'))
RECEIPT = FileKind("the receipt of a job", _with_marks('"job"', '"summary"', '"median_sigma"'))
RESULT_TABLE = FileKind("a table of a job", _is_result_table)
EVIDENCE_TABLE = FileKind("a table of evidence", _is_evidence_table)
SUMMARY = FileKind("the summary of a batch", _is_summary)


def contains_plain_arrays(path: Path) -> bool:
    """Return whether a file is an ``.npz`` that is not a result of this package."""
    if path.suffix.lower() != ".npz":
        return False
    with whole_file(path, ".npz file"), zipfile.ZipFile(path) as archive:
        return not {"metadata.npy", "sigma.npy"} & set(archive.namelist())
