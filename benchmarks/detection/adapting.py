"""What adapting to a few labelled micrographs gains on their source, and loses on the others.

    python -m benchmarks detection adapting FOLDER [FOLDER ...] --learn PATTERN [PATTERN ...]

The folders contain NAME.png and NAME.json (labelme); NAME begins with its source and "_". For each
PATTERN, a regular expression, the detector is adapted to the images in whose names it is found. All
other images with labelled lines are scored as by `people-labels`. The weights are discarded.
"""

import argparse
import json
import re
import tempfile
import warnings
from collections import defaultdict
from pathlib import Path

import numpy as np

from benchmarks.detection.people_labels import score_file
from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights

FORMATS = {"F1": "7.3f", "strict": "7.3f", "length": "7.2f", "outside": "7.0f"}


def has_lines(path):
    shapes = json.loads(path.read_text(encoding="utf-8"))["shapes"]
    return any(shape["label"] == "dislocation" for shape in shapes)


def print_sources(shipped, adapted):
    """Print the mean scores of each source, given those of each file before and after adapting."""
    sources = defaultdict(list)
    for path in adapted:
        sources[path.stem.split("_")[0]].append(path)
    print("source   images" + "".join(f"{name:>9s}, after" for name in FORMATS))
    for source, paths in sources.items():
        text = f"{source:10s}{len(paths):5d}"
        for name, spec in FORMATS.items():
            text += "  "
            for scores in (shipped, adapted):
                text += format(np.mean([scores[path][name] for path in paths]), spec)
        print(text, flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folders", type=Path, nargs="+")
    parser.add_argument("--learn", nargs="+", required=True, metavar="PATTERN")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    files = [path for folder in options.folders for path in sorted(folder.glob("*.json"))]
    files = list(filter(has_lines, files))
    trials = [[path for path in files if re.search(each, path.stem)] for each in options.learn]
    if not all(trials):
        parser.error("each pattern must be found in the name of a labelme file with lines.")
    shipped = {path: score_file(path) for path in files}
    for learned in trials:
        with tempfile.TemporaryDirectory() as folder:
            to = Path(folder) / "mine.safetensors"
            mine = DetectorWeights.DEFAULT.adapt(learned, to, show_progressbar=False)
            others = [path for path in files if path not in learned]
            adapted = {path: score_file(path, weights=mine) for path in others}
        print(f"\nlearned {', '.join(path.stem for path in learned)}\n{mine!r}")
        print_sources(shipped, adapted)


if __name__ == "__main__":
    main()
