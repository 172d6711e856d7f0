"""The file in which the editor of one micrograph keeps its corrections."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import numpy as np

from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.image.fingerprint import image_fingerprint, is_same_image
from hyperspy_stereo.widgets.editing.edit_file import Edit, EditFile

SOURCE = "micrograph"
MAX_LENGTH_CHANGE = 0.01  # relative, of the lines that the corrections start from


class MicrographEditFile(EditFile):
    """The positions of all corrections, for one `image` whose detected lines have a `length`."""

    def __init__(self, path: str | Path, image: np.ndarray, length: float) -> None:
        super().__init__(path, SOURCE)
        self._image, self._length = image_fingerprint(image), length

    def read_edits(self) -> tuple[list[Edit], str]:
        """Return the corrections, and what a user has to be told about them."""
        if (content := self._content) is None:
            return [], ""
        with whole_file(self.path, "file of edits"):
            is_of_image = is_same_image(content["image"], self._image)
            length = float(content["length"])
            edits = [
                Edit(str(entry["tool"]), tuple((x, y) for x, y in entry["positions"]))
                for entry in content["edits"]
            ]
        if not is_of_image:
            raise ValueError(
                f"The corrections in {self.path.name} were made on another image, or before this "
                "one was changed. Open the file with that image, and give each image a file of "
                "its own."
            )
        if abs(length - self._length) <= MAX_LENGTH_CHANGE * length:
            return edits, ""
        return [edit for edit in edits if edit.tool != "confirm"], (  # nobody has seen these lines
            f"The corrections in {self.path.name} were made on other lines, as after a change of "
            "the weights or the settings. They are repeated on these: check the result."
        )

    def write_edits(self, edits: Sequence[Edit]) -> None:
        """Replace the file by one with these corrections."""
        entries = [{"tool": edit.tool, "positions": edit.positions} for edit in edits]
        self._write({"edits": entries, "length": self._length})
