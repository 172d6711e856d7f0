"""The labels in the folder `traced`, their pictures, and the score of lines against them."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import numpy as np
from PIL import Image, ImageDraw
from scipy.spatial import KDTree

from benchmarks.detection.labelled_lines import MAX_DISTANCE_PX, sample_line
from hyperspy_stereo.image.sampling import nearest_values

FOLDER = Path(__file__).with_name("traced")


class Lengths(NamedTuple):
    """Lengths in px: `reported` with its `right` part, and `true` with what is `found`."""

    reported: int
    right: int
    true: int
    found: int

    @property
    def precision(self) -> float:
        return self.right / max(self.reported, 1)

    @property
    def recall(self) -> float:
        return self.found / max(self.true, 1)

    @property
    def f1(self) -> float:
        return 2 * self.precision * self.recall / max(self.precision + self.recall, 1e-9)


@dataclass(frozen=True, eq=False)
class Traced:
    """The points (n, 2) of the `shapes` of each label, in a picture of some `shape`."""

    name: str
    shape: tuple[int, int]
    line_width: float
    shapes: dict[str, list[np.ndarray]]

    @classmethod
    def read(cls, path: Path) -> Traced:
        record = json.loads(path.read_text(encoding="utf-8"))
        shapes: dict[str, list[np.ndarray]] = {"dislocation": [], "ignore": [], "boundary": []}
        for shape in record["shapes"]:
            shapes[shape["label"]].append(np.array(shape["points"], float))
        shape = record["imageHeight"], record["imageWidth"]
        return cls(path.stem, shape, record.get("line_width_px", 0.0), shapes)

    def draw(self, shape: tuple[int, ...]) -> list[np.ndarray]:
        """Return the masks of the centre lines, the ignored areas and the boundaries on a grid."""
        masks = []
        for label, shapes in self.shapes.items():
            picture = Image.new("1", shape[::-1])
            pen = ImageDraw.Draw(picture)
            for points in shapes:
                scaled = np.rint((points + 0.5) * shape[0] / self.shape[0] - 0.5).ravel().tolist()
                (pen.polygon if label == "ignore" else pen.line)(scaled, fill=1)
            masks.append(np.array(picture))
        return masks

    def score(self, lines: Sequence[np.ndarray], tolerance: float | None = None) -> Lengths:
        """Return how far some lines (n, 2) agree with the labels, outside the ignored areas."""
        tolerance = tolerance or max(MAX_DISTANCE_PX, self.line_width / 2)
        _, is_ignored, _ = self.draw(self.shape)
        reported, true = (
            np.vstack([np.empty((0, 2)), *map(sample_line, each)])
            for each in (lines, self.shapes["dislocation"])
        )
        counts = []
        for points, others in ((reported, true), (true, reported)):
            scored = points[~nearest_values(is_ignored, points)]
            counts += [len(scored), np.count_nonzero(KDTree(others).query(scored)[0] <= tolerance)]
        return Lengths(*counts)


def list_traced(part: str) -> list[Traced]:
    """Return the labels of the part "training", "validation", "test" or "retraced"."""
    return [Traced.read(path) for path in sorted((FOLDER / part).glob("*.json"))]


def read_picture(name: str, folders: Sequence[Path]) -> np.ndarray:
    """Return the grey values of the picture of a name, which is in one of some folders."""
    for path in (folder / f"{name}{end}" for folder in folders for end in (".jpg", ".png")):
        if path.exists():
            return np.array(Image.open(path).convert("F"))
    raise FileNotFoundError(f"{name}.jpg or .png is in none of {[str(each) for each in folders]}.")
