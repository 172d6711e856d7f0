"""The file in which an editor keeps its corrections, as they are made."""

from __future__ import annotations

import json
import zlib
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from hyperspy_stereo.files.paths import check_format, path_to_write, whole_file
from hyperspy_stereo.files.writing import write_file

FORMAT = "hyperspy_stereo edits"
# Positions on a pair are x and y in px of its left view. Those in a scan are x, y and maybe z in
# the unit of its lines, and a refinement is a step without any.
VERSIONS = {"pair": 1, "scan": 2}


@dataclass(frozen=True)
class Edit:
    """A call of one of the editor's tools, with its positions."""

    tool: str
    positions: tuple[tuple[float, ...], ...]

    @property
    def code(self) -> str:
        """The call as Python."""
        positions = (", ".join(f"{value:g}" for value in position) for position in self.positions)
        return f"editor.{self.tool}({', '.join(f'({position})' for position in positions)})"


class EditFile:
    """The edits of one `source`, a "pair" or a "scan", which is recognised by an `image`."""

    def __init__(self, path: str | Path, image: np.ndarray, source: str = "pair") -> None:
        self.source = source
        self.path = path_to_write(path, (".json",))[0].absolute()
        pixels = np.ascontiguousarray(np.nan_to_num(image), np.float32)
        self._image = f"{zlib.crc32(pixels.tobytes()):08x}"

    def read(self) -> tuple[list[Edit], bool]:
        """Return the edits, and whether they were made on exactly this image."""
        if not self.path.exists():
            return [], True
        with whole_file(self.path, "file of edits"):
            content = json.loads(self.path.read_text(encoding="utf-8-sig"))
            check_format(content, FORMAT, max(VERSIONS.values()))
            edits = [_edit_of(entry, content["version"]) for entry in content["edits"]]
            is_same_image = content["image"] == self._image
        if edits and content["version"] != VERSIONS[self.source]:
            raise ValueError(
                f"The corrections in {self.path.name} were not made on a {self.source}: give "
                "another file."
            )
        return edits, is_same_image or not edits

    def write(self, edits: list[Edit]) -> None:
        """Replace the file by one with these edits."""
        content = {"format": FORMAT, "version": VERSIONS[self.source], "image": self._image}
        write_file(
            self.path, json.dumps(content | {"edits": [vars(edit) for edit in edits]}) + "\n"
        )


def _edit_of(entry: dict, version: int) -> Edit:
    positions = tuple(tuple(map(float, position)) for position in entry["positions"])
    allowed = {2} if version == VERSIONS["pair"] else {2, 3}
    if not set(map(len, positions)) <= allowed:
        raise ValueError(f"{list(positions)} are no positions")
    return Edit(str(entry["tool"]), positions)
