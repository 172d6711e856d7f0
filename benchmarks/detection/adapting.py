"""Whether a detector adapted with a few pictures of one source finds more on another of them.

    python -m benchmarks detection adapting FOLDER SOURCE [--pictures 2]

FOLDER holds pictures and labelme files of their lines; SOURCE begins the names of those to use.
Each is kept back in turn and the others are learned, some four minutes each on two cores.
"""

import argparse
import tempfile
import warnings
from pathlib import Path

import numpy as np

from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("source")
    parser.add_argument("--pictures", type=int, default=99, help="how many to keep back in turn")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    files = sorted(options.folder.glob(f"{options.source}*.json"))
    if len(files) < 2:
        parser.error(f"{options.folder} holds {len(files)} labelme files {options.source}*.json.")
    gains = []
    print(f"{'picture kept back':32s} before  after", flush=True)
    for kept in files[: options.pictures]:
        others = [file for file in files if file != kept]
        with tempfile.TemporaryDirectory() as place:
            to = Path(place) / "mine.safetensors"
            found = DetectorWeights.DEFAULT.adapt([*others, kept], to, show_progressbar=False)
        gains.append(found.after - found.before)
        print(f"{kept.stem:32s} {found.before:6.2f} {found.after:6.2f}", flush=True)
    print(f"{'mean gain':32s} {np.mean(gains):13.2f}")


if __name__ == "__main__":
    main()
