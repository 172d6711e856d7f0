"""Published g·b analyses, against the vectors of their authors.

    python -m benchmarks fields figures FOLDER [--clicked] [--answers] [--invert] [--out FOLDER]

FOLDER has a `score.py`, and a folder for each figure with its panels, `notes.csv` and
`reference.json`. Of the reference, the reconstruction gets only the crystal and the mode, and with
--clicked the corresponding points. False lines are not scored: look at the overlays of --out.
With --answers, a simulated user answers the inspector's questions on the line of each defect, at
most two, by the visibility in the reference; where that is unclear, she cannot tell.
The defects whose vector or family the authors stated themselves are also scored apart.
"""

from __future__ import annotations

import argparse
import json
import runpy
import shutil
import time
import warnings
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

import hyperspy.api as hs
import numpy as np
import pandas as pd
from PIL import Image, ImageOps

from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.engines.multiview.overlay.marks import Marks
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImages
from hyperspy_stereo.lines.series.answers import list_answers
from hyperspy_stereo.lines.series.poses import positions_in_scans
from hyperspy_stereo.lines.series.unplaced import find_placed_images
from hyperspy_stereo.lines.series.verdicts import (
    EXTINCT,
    SHOWN,
    fits_no_candidate,
    undoubted_verdicts,
)

MAX_ANSWERS = 2  # for each defect
WORDS = dict.fromkeys(SHOWN, "visible") | dict.fromkeys(EXTINCT, "invisible")


def in_given_pixels(network: DislocationNetwork, positions: np.ndarray) -> np.ndarray:
    """Return positions (n, S, 2) in the stored images as pixels of the images that were given."""
    images = PosedImages.of_series(network.series).images
    corners = np.array([image.corner / image.step for image in images])
    return (positions + corners) * np.array(network.metadata.Stereo.Series.binning)[:, None]


def list_lines(network: DislocationNetwork) -> list[dict]:
    """Return the lines as the scorer takes them."""
    panels = network.provenance["Stereo"]["sources"]
    paths = network.split_by_line(in_given_pixels(network, network.series.positions))
    verdicts = undoubted_verdicts(network)
    is_foreign = fits_no_candidate(network)
    return [
        {
            "polylines": dict(zip(panels, paths[line].swapaxes(0, 1), strict=True)),
            "verdicts": dict(zip(panels, map(WORDS.get, verdicts[line]), strict=True)),
            "vectors": [] if is_foreign[line] else answer.vectors.tolist() or None,
        }
        for line, answer in enumerate(list_answers(network))
    ]


def list_transforms(network: DislocationNetwork) -> dict[str, np.ndarray]:
    """Return the map from the first panel to each placed one, at the depths of the lines."""
    if network.metadata.Stereo.Series.image_indices[0] != 0:
        return {}
    positions = in_given_pixels(network, positions_in_scans(network, network.points_in_scan))
    is_placed = find_placed_images(network)
    return {
        panel: Marks(positions[:, 0], positions[:, index]).fit_affine()
        for index, panel in enumerate(network.provenance["Stereo"]["sources"])
        if is_placed[index]
    }


def answer_questions(
    network: DislocationNetwork, images: Path, reference: dict, match: Callable
) -> tuple[DislocationNetwork, int]:
    """Return a network after the answers on its defects, and the number of these answers."""
    editor = network.inspect(images)
    panels = network.provenance["Stereo"]["sources"]
    lines = list_lines(network)
    for defect in reference["defects"]:
        matched = match(defect, lines)
        number = next((n for n, line in enumerate(lines) if line is matched), -1)
        for _ in range(MAX_ANSWERS):
            if question := next((q for q in editor.questions if q.line == number), None):
                verdict = defect["visibility"].get(panels[question.index], "unclear")
                editor.overrule(question.at, question.index, verdict)
    return editor.lines, len(editor.history)


def write_negatives(figure: Path, folder: Path) -> Path:
    """Write the notes of a figure and the negatives of its panels into a folder; return that."""
    shutil.copyfile(figure / "notes.csv", folder / "notes.csv")
    for name in pd.read_csv(figure / "notes.csv").file:
        with Image.open(figure / name) as panel:
            # The name stays for the scorer. The format is lossless, and is told by the content.
            ImageOps.invert(panel).save(folder / name, format="PNG")
    return folder


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--clicked", action="store_true", help="give the corresponding points")
    parser.add_argument("--answers", action="store_true", help="answer the inspector's questions")
    parser.add_argument("--invert", action="store_true", help="give the negative of every panel")
    parser.add_argument("--out", type=Path, help="a folder for the networks and their overlays")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    scorer = runpy.run_path(str(options.folder / "score.py"))

    total, of_stated = Counter(), Counter()
    for path in sorted(options.folder.glob("*/reference.json")):
        reference = json.loads(path.read_text(encoding="utf-8"))
        defects = [each for each in reference["defects"] if each["basis"] == "authors"]
        stated = reference | {"defects": defects}
        figure = path.parent
        points = {}
        if options.clicked:
            points = {key: (xy["first"], xy["here"]) for key, xy in reference["points"].items()}
        try:
            with TemporaryDirectory() as scratch:
                given = write_negatives(figure, Path(scratch)) if options.invert else figure
                network = reconstruct_series(
                    given, reference["crystal"], mode=reference["mode"], points=points
                )
                if options.answers:
                    network, n_answers = answer_questions(
                        network, given, reference, scorer["match"]
                    )
                    total["answers"] += n_answers
        except ValueError as refusal:
            print(f"{figure.name} is refused: {refusal}")
            total += scorer["score"](reference, [])
            of_stated += scorer["score"](stated, [])
            continue
        lines = list_lines(network)
        counts = scorer["score"](reference, lines, list_transforms(network))
        of_stated += scorer["score"](stated, lines)
        print(f"{figure.name}: {scorer['summary'](counts)}", flush=True)
        total += counts
        if options.out:
            options.out.mkdir(parents=True, exist_ok=True)
            network.save(options.out / f"{figure.name}.npz")
            network.plot_scans(numbers=False).savefig(options.out / f"{figure.name}.png", dpi=150)
    if options.answers:
        print(f"answers: {total['answers']}")
    print(f"processor time: {time.process_time():.0f} s")
    # The summary begins with the placed panels, which do not depend on the defects.
    print("stated by the authors:", scorer["summary"](of_stated).partition("wrong), ")[2])
    print(scorer["summary"](total))


if __name__ == "__main__":
    main()
