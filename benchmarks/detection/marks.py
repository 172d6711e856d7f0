"""How far a few marks correct the lines of measured images, and how quickly a mark shows.

    python -m benchmarks detection marks [FOLDER LABELS] [--weights NAME]

A simulated user marks the line that has the most wrong length, in the editor of one image. "Wrong"
is that of `labelled_lines`. Without a FOLDER, the time from a click to the drawn picture is
measured instead, among 3,000 drawn lines, and given as a fraction of 0.3 s.
"""

from __future__ import annotations

import argparse
import time
import warnings
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from PIL import Image
from scipy import ndimage

from benchmarks.detection.labelled_lines import Labels, Score, load_labels, score_lines, verdicts_at
from hyperspy_stereo import DislocationMap, Micrograph
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.enlarging import draw_lines
from hyperspy_stereo.widgets.single_image.editor import MicrographEditor

N_MARKS = (0, 1, 3, 5)
MIN_KEPT = 0.7  # of the true length; an image that keeps less is "poor"
N_LINES, SIDES_PX = 3000, (2048, 4096)
N_TIMED_MARKS, BOUND_SECONDS = 7, 0.3


def mark_worst_line(editor: MicrographEditor, falseness: np.ndarray) -> None:
    """Mark the line with the most wrong length; its detected points are false (1) or true (-1)."""
    detected = editor._state.detected
    pieces = detected.pieces
    falseness = falseness * nearest_values(editor._state.area.is_valid, detected.points)
    excess = np.bincount(detected.piece_of_point, falseness) * (pieces.doubts < 0)
    is_false = (np.bincount(pieces.line_index, excess) > 0)[pieces.line_index]
    gains = (editor._state.is_counted == is_false) * np.where(is_false, excess, -excess)
    of_lines = np.bincount(pieces.line_index, gains)
    if of_lines.max(initial=0) > 0:
        piece = np.argmax(gains * (pieces.line_index == of_lines.argmax()))
        path = pieces.paths[piece]
        mark = editor.reject if is_false[piece] else editor.accept
        mark(path[len(path) // 2])


def simulate_user(editor: MicrographEditor, labels: Labels) -> list[Score]:
    """Return the score before any mark, and after each one."""
    verdicts = verdicts_at(editor._state.detected.points, labels)
    falseness = (verdicts == "false") * 1.0 - (verdicts == "true")
    scores = [score_lines(editor.lines.lines, labels)]
    for _ in range(max(N_MARKS)):
        mark_worst_line(editor, falseness)
        scores.append(score_lines(editor.lines.lines, labels))
    return scores


def score_marks(folder: Path, labels: Path, weights: str | None) -> None:
    """Print the scores of the test half, and those of all images."""
    entries = load_labels(labels)
    rows = []
    for name, entry in entries.items():
        image = Micrograph(np.array(Image.open(folder / name).convert("F")))
        rows.append(
            simulate_user(image.detect_dislocations(weights=weights).edit(), entry["lines"])
        )
    is_test = [entry["half"] == "test" for entry in entries.values()]
    for part, chosen in (("test", np.compress(is_test, rows, axis=0)), ("all", rows)):
        for n_marks in N_MARKS:
            false, kept, wrong = np.transpose(chosen)[:, n_marks]
            print(
                f"{part}, {n_marks} marks: wrong {wrong.mean():.3f}, at worst {wrong.max():.2f}; "
                f"false {false.mean():.2f}; true length lost {1 - kept.mean():.2f}, at worst "
                f"{1 - kept.min():.2f}; poor {np.count_nonzero(kept < MIN_KEPT)} of {len(kept)}"
            )


def draw_crowded_map(side: int) -> DislocationMap:
    """Return the map of an image with `N_LINES` separate arcs."""
    rng = np.random.default_rng(0)
    n_cells = int(np.ceil(np.sqrt(N_LINES)))
    cell = side / n_cells
    lines = []
    for number in range(N_LINES):
        centre = cell * (np.array(divmod(number, n_cells)) + 0.5)
        angles = rng.uniform(0, 2 * np.pi) + np.linspace(0, rng.uniform(2, 4.5), 30)
        lines.append(centre + 0.4 * cell * np.column_stack([np.cos(angles), np.sin(angles)]))
    mask = draw_lines(lines, (side, side))
    image = 1 - 0.5 * ndimage.gaussian_filter(mask, 1.2) + rng.normal(0, 0.03, mask.shape)
    return DislocationMap.from_masks(mask, Micrograph(image.astype(np.float32), pixel_size=1))


def time_marks(side: int) -> str:
    """Return the median and the longest time from a click to the compressed picture."""
    editor = draw_crowded_map(side).edit(thickness=100)
    n_lines = len(editor.lines.lines)
    canvas = editor.widget.children[0].children[0]
    positions = [line[len(line) // 2] for line in editor.lines.lines[::97][:N_TIMED_MARKS]]
    seconds = []
    for position in positions:
        start = time.perf_counter()
        editor._click(tuple(position))
        canvas.draw()
        canvas.get_diff_image()
        seconds.append(time.perf_counter() - start)
        editor.undo()
    median, longest = np.array([np.median(seconds), max(seconds)]) / BOUND_SECONDS
    return f"{n_lines} lines in {side} px: median {median:.2f} of the bound, at most {longest:.2f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", nargs="?", type=Path)
    parser.add_argument("labels", nargs="?", type=Path)
    parser.add_argument("--weights")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    if options.folder is None:
        for side in SIDES_PX:
            print(time_marks(side), flush=True)
    else:
        score_marks(options.folder, options.labels, options.weights)


if __name__ == "__main__":
    main()
