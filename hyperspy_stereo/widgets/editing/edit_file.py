"""The file in which an editor keeps its corrections, with the lines before and after them."""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo.files.paths import check_format, path_to_write, whole_file
from hyperspy_stereo.files.text_table import decoded
from hyperspy_stereo.files.writing import check_writable, write_file
from hyperspy_stereo.image.fingerprint import image_fingerprint, is_same_image
from hyperspy_stereo.lines.network_files import network_from_bytes, network_to_bytes
from hyperspy_stereo.lines.record.stored_lines import are_same_lines, calibrated_like
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.record import find_scan, recording_noun
from hyperspy_stereo.runtime.arguments import number_array
from hyperspy_stereo.signals.results.network import DislocationNetwork

FORMAT = "hyperspy_stereo edits"
# 3 had neither the series of its lines nor the scan of each edit, 4 no vectors, 5 no series of
# images and no results of their fits, 6 no verdicts, 7 no lines without depths, 8 no lines
# that are set aside, and 9 no corrections of a single micrograph, no marks, polygons and
# names in a series, and no points that register its images. 10 could not delete a loop.
VERSION = 11
SOURCES_WITHOUT_LINES = {1: "pair", 2: "scan"}  # these versions have only the positions


@dataclass(frozen=True)
class Edit:
    """A call of one of the editor's tools.

    Positions on a pair are x and y in px of its left view. Those in a scan are x, y and maybe z in
    the unit of its lines, and a refinement is a step without any. For the lines of a series, `scan`
    is the index of the scan or image that the positions are in, and `vector` the label of one that
    is set. `verdict` overrules that in the scan of the index `judged_scan`; "" restores it.
    `name` is that which a line is given.
    """

    tool: str
    positions: tuple[tuple[float, ...], ...]
    scan: int = 0
    vector: str = ""
    judged_scan: int = 0
    verdict: str = ""
    name: str = ""

    @property
    def arguments(self) -> tuple[Any, ...]:
        """What the call takes after its positions."""
        if self.tool == "overrule":
            return self.judged_scan, self.verdict or None
        if self.tool == "set_name":
            return (self.name,)
        return (self.vector,) if self.tool == "set_vector" else ()

    @property
    def code(self) -> str:
        """The call as Python."""
        positions = (", ".join(f"{value:g}" for value in position) for position in self.positions)
        arguments = [f"({position})" for position in positions]
        arguments += [
            f'"{each}"' if isinstance(each, str) else repr(each) for each in self.arguments
        ]
        return f"editor.{self.tool}({', '.join(arguments)})"

    def is_call(self, tool: str, arguments: Sequence[Any]) -> bool:
        """Return whether a call of a tool makes this edit; `code` rounds positions."""
        n_positions = len(self.positions)
        if tool != self.tool or len(arguments) < n_positions:
            return False
        for given, own in zip(arguments, self.positions, strict=False):
            if np.shape(given) != np.shape(own) or not np.allclose(given, own, rtol=1e-5):
                return False
        further = tuple(arguments[n_positions:])
        if tool == "set_vector" and further and not isinstance(further[0], str):
            return False  # the edit has only the label, and the same vector twice does no harm
        return not n_positions or further == self.arguments or (tool == "set_name" and not further)

    def scaled(self, factors: tuple[float, float, float]) -> Edit:
        """Return the same call for lines whose x, y and z were multiplied by some factors."""
        positions = (np.multiply(each, factors[: len(each)]) for each in self.positions)
        return replace(self, positions=tuple(tuple(position.tolist()) for position in positions))


@dataclass(frozen=True)
class Corrections:
    """The work that an editor goes on with.

    Attributes
    ----------
    start : DislocationNetwork
        The lines that the edits were made on.
    edits : sequence of Edit
        All steps up to the last one that was made by hand.
    corrected : DislocationNetwork or None
        Their result; None if the file does not contain it.
    later : sequence of Edit
        Refinements that followed, and steps that could not be made.
    doubt : str
        What a user has to be told about them.
    fits : mapping
        The lines of a series after each refinement, by the number of the steps before it.
    """

    start: DislocationNetwork
    edits: Sequence[Edit] = ()
    corrected: DislocationNetwork | None = None
    later: Sequence[Edit] = ()
    doubt: str = ""
    fits: Mapping[int, DislocationNetwork] = field(default_factory=dict)


class EditFile:
    """The corrections of one `source`, such as a "pair" or a "scan"; other files are refused."""

    def __init__(self, path: str | Path, source: str) -> None:
        self.source, self.given_path = source, str(path)
        self.path = path_to_write(path, (".json",))[0].absolute()
        self._image = ""  # the fingerprint of the source
        self._texts: list[tuple[DislocationNetwork, bytes]] = []  # that were written last
        self._last_seen = self._read()
        self._content = self._parse(self._last_seen)  # as this editor has opened it
        #: Corresponding points by the index of an image, which come before all corrections.
        self.points: dict[int, Any] = {}
        if self._content is None:
            check_writable(self.path)
            return
        with whole_file(self.path, "file of edits"):
            self.points = {int(n): each for n, each in self._content.get("points", {}).items()}
        found = SOURCES_WITHOUT_LINES.get(self._content["version"]) or self._content.get("source")
        if found != source:
            raise ValueError(
                f"The corrections in {self.path.name} were not made on a {source}: give another "
                "file."
            )

    @property
    def lacks_lines(self) -> bool:
        """Whether the file has corrections, but is of a version that does not store their lines."""
        return self._content is not None and self._content["version"] in SOURCES_WITHOUT_LINES

    def _has_checksum_of(self, array: np.ndarray) -> bool:
        """Return whether a file that `lacks_lines` was made for this array."""
        assert self._content is not None
        values = np.ascontiguousarray(np.nan_to_num(array), np.float32)
        return self._content.get("image") == f"{zlib.crc32(values.tobytes()):08x}"

    def check_source(self, image: np.ndarray) -> None:
        """Refuse a first image of a series that is not the one of the file."""
        assert self._content is not None
        if not is_same_image(self._content["image"], image_fingerprint(image)):
            raise ValueError(
                f"The points in {self.path.name} were clicked on another series. Open the file "
                "with that series, and give each series a file of its own."
            )

    def corrections_for(self, lines: DislocationNetwork, image: np.ndarray) -> Corrections:
        """Return the corrections, in the calibration of the `lines` that an `image` gives now."""
        self._image = image_fingerprint(image)
        if (content := self._content) is None:
            return Corrections(lines)
        with whole_file(self.path, "file of edits"):
            last_scan = None if self.lacks_lines else find_scan(lines, content["image"])
            steps = [_edit_of(entry, self.source, last_scan or 0) for entry in content["edits"]]
            if self.lacks_lines:
                return Corrections(lines, steps, doubt=self._doubt_without_lines(lines, image))
            start = _lines_of(content["start"])
            corrected = _lines_of(content["corrected"])
            fits = {int(step): _lines_of(text) for step, text in content.get("fits", {}).items()}
            n_made = range(len(steps) + 1)[content["n_made"]]
            is_same_source = last_scan is not None or is_same_image(content["image"], self._image)
        start, change = calibrated_like(start, lines)
        corrected, _ = calibrated_like(corrected, lines)
        if self.source == "scan":
            steps = [step.scaled((change.lateral, change.lateral, change.axial)) for step in steps]
        fits = {step: calibrated_like(each, lines)[0] for step, each in fits.items()}
        saved = Corrections(start, steps[:n_made], corrected, steps[n_made:], fits=fits)
        if are_same_lines(start, lines):
            return replace(saved, start=lines)
        if not is_same_source or kind_of(start) != kind_of(lines):
            source = self.source if kind_of(lines).has_views else "series"
            raise ValueError(
                f"The corrections in {self.path.name} were made on another {source}, or before "
                f"this one was changed. Open the file with that {source}, and give each {source} "
                "a file of its own."
            )
        if (find_scan(start, self._image) or 0) != (find_scan(lines, self._image) or 0):
            noun = recording_noun(lines)
            raise ValueError(
                f"The corrections in {self.path.name} were made on lines in the frame of another "
                f"{noun}, as in a series with other {noun}s or in another order. Open the file "
                "with those lines, or give another file."
            )
        if not saved.edits:  # a refinement suits any lines
            return Corrections(lines, later=saved.later)
        if are_same_lines(corrected, lines):  # a cell that runs again on its own result
            return saved
        doubt = (
            f"The corrections in {self.path.name} were made on other lines than these, as after a "
            "change of the weights, the settings or the calibration. The editor has the corrected "
            "lines of the file. To correct the new lines instead, give another file."
        )
        return replace(saved, doubt=doubt)

    def check_unchanged(self) -> None:
        """Refuse to go on if that would discard what someone else has written to the file."""
        if not self.path.exists() or (present := self._read()) == self._last_seen:
            return
        if self._parse(present) != self._parse(self._last_seen):
            raise ValueError(
                f"{self.path.name} has changed since this editor opened it, probably by another "
                "editor, whose corrections would be lost. Run the cell again to go on with them."
            )

    def write(self, corrections: Corrections) -> None:
        """Replace the file by one with these corrections."""
        assert corrections.corrected is not None  # an editor always knows its lines
        steps = [*corrections.edits, *corrections.later]
        start, corrected, *fits = self._encode(
            [corrections.start, corrections.corrected, *corrections.fits.values()]
        )
        content = {
            "edits": [vars(step) for step in steps],
            "n_made": len(corrections.edits),
            "points": self.points,
        }
        by_step = _join_as_json(dict(zip(corrections.fits, fits, strict=True)))
        self._write(content, start=start, corrected=corrected, fits=by_step)

    def _write(self, content: dict[str, Any], **encoded: bytes) -> None:
        self.check_unchanged()
        head = {"format": FORMAT, "version": VERSION, "source": self.source, "image": self._image}
        entries = {name: json.dumps(value).encode() for name, value in (head | content).items()}
        raw = _join_as_json(entries | encoded)
        write_file(self.path, raw)
        self._last_seen = raw

    def _encode(self, networks: Sequence[DislocationNetwork]) -> list[bytes]:
        """Return networks as JSON. Compression is slow, so those of the last call are reused."""
        known = {id(lines): text for lines, text in self._texts}
        self._texts = [(lines, known.get(id(lines)) or _text_of(lines)) for lines in networks]
        return [text for _, text in self._texts]

    def _read(self) -> bytes:
        if not self.path.exists():
            return b""
        with whole_file(self.path, "file of edits"):
            return self.path.read_bytes()

    def _parse(self, raw: bytes) -> dict[str, Any] | None:
        """Return what a file contains; None if there are no corrections to lose."""
        with whole_file(self.path, "file of edits"):
            text = decoded(raw)
            if not text.strip():  # as a file browser makes it
                return None
            content = json.loads(text)
            check_format(content, FORMAT, VERSION)
            return content if content["edits"] or content.get("points") else None

    def _doubt_without_lines(self, lines: DislocationNetwork, image: np.ndarray) -> str:
        """Say what is assumed in repeating the positions of a file that has nothing else."""
        if self.source == "scan":
            step = f"{lines.view_geometry.scan_step:g} {lines.units}"
            assumption = (
                "They are repeated at their positions, which on the lines of a newer network can "
                f"miss or hit another line, and are right only with this scan step, {step}"
            )
        elif self._has_checksum_of(image):
            assumption = "They are right if they were made with the same weights and settings"
        else:
            assumption = (
                "They were made on another image, or before it was changed, and are right only "
                "with that image and the same weights and settings"
            )
        return (
            f"{self.path.name} does not contain the lines that its corrections were made on. "
            f"{assumption}; if not, open the file with those. Check the result: the next "
            "correction stores the lines in the file."
        )


def as_plain(positions: Sequence[Any]) -> tuple[tuple[float, ...], ...]:
    """Return positions as an `Edit` keeps them."""
    return tuple(tuple(number_array(each, "A position").ravel().tolist()) for each in positions)


def _edit_of(entry: dict[str, Any], source: str, default_scan: int) -> Edit:
    positions = tuple(tuple(map(float, position)) for position in entry["positions"])
    allowed = {2} if source == "pair" else {2, 3}
    if not set(map(len, positions)) <= allowed:
        raise ValueError(f"{list(positions)} are no positions")
    return Edit(
        str(entry["tool"]),
        positions,
        scan=int(entry.get("scan", default_scan)),
        vector=str(entry.get("vector", "")),
        judged_scan=int(entry.get("judged_scan", 0)),
        verdict=str(entry.get("verdict", "")),
        name=str(entry.get("name", "")),
    )


def _join_as_json(entries: Mapping[Any, bytes]) -> bytes:
    """Return an object of values that are JSON already; `json` is slow on megabytes of base64."""
    parts = []
    for key, value in entries.items():
        parts += [b", ", f'"{key}": '.encode(), value]
    return b"".join([b"{", *parts[1:], b"}\n"])


def _text_of(lines: DislocationNetwork) -> bytes:
    return b'"%b"' % base64.b64encode(network_to_bytes(lines, fast=True))


def _lines_of(text: str) -> DislocationNetwork:
    return network_from_bytes(DislocationNetwork, base64.b64decode(text))
