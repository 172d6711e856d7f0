"""Time and memory of one camera frame and of the README's micrographs, beside another version.

    python -m benchmarks detection camera-frame CHECKOUT [--image FILE]

Run it on an idle machine. FILE is a micrograph of 1,024 px; by default a foil is painted. The frame
is that image with four times finer pixels and more noise. Each job runs in a process of its own,
after a small one that compiles. CHECKOUT is another version of this repository.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import numpy as np
from PIL import Image

from benchmarks.detection.own_foils import add_noise, oversample, paint_foil

SEED = 6_392_000
SIDE_PX, FACTOR = 1024, 4
N_REPEATS = 3  # of the short jobs, whose least time counts
# It prints processor seconds, gigabytes, and the length of the lines.
JOB = """
import sys, time, warnings, numpy as np, hyperspy.api as hs
from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import Micrograph, datasets, reconstruct_series
warnings.simplefilter("ignore")
hs.preferences.General.show_progressbar = False
path, n_repeats = sys.argv[1], int(sys.argv[2])
if path.endswith(".npy"):
    image = np.load(path)
    Micrograph(image[:300, :300]).detect_dislocations().measure()
    job = lambda: Micrograph(image).detect_dislocations().measure().total_length
else:
    datasets.write_example("field", path)
    angles = {"holder_axis": 123, "pattern_rotation": 25}
    job = lambda: reconstruct_series(path + "/nickel_field", "Ni", **angles).total_length
    job()
seconds = []
for _ in range(n_repeats):
    start = time.process_time()
    length = job()
    seconds.append(time.process_time() - start)
print(min(seconds), peak_gigabytes(), length)
"""


def run_job(checkout: Path, path: Path, n_repeats: int) -> list[float]:
    """Return what the `JOB` prints in a checkout."""
    command = [sys.executable, "-c", JOB, str(path), str(n_repeats)]
    environment = os.environ | {"PYTHONPATH": str(checkout.resolve())}
    run = subprocess.run(command, cwd=checkout, env=environment, check=True, capture_output=True)
    return [float(word) for word in run.stdout.split()[-3:]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("checkout", type=Path)
    parser.add_argument("--image", type=Path)
    options = parser.parse_args()
    if options.image is None:
        image = add_noise(paint_foil(SEED, SIDE_PX)[0], np.random.default_rng(SEED))
    else:
        image = np.array(Image.open(options.image).convert("F"))

    with tempfile.TemporaryDirectory() as folder:
        small, large = Path(folder, "image.npy"), Path(folder, "frame.npy")
        np.save(small, image)
        np.save(large, oversample(image, FACTOR))
        jobs = {
            "image": (small, N_REPEATS),
            "frame": (large, 1),
            "series": (Path(folder), N_REPEATS),
        }
        for name, job in jobs.items():
            seconds, gigabytes, length = run_job(Path(__file__).parents[2], *job)
            other_seconds, other_gigabytes, other_length = run_job(options.checkout, *job)
            print(
                f"{name}: time {seconds / other_seconds:.2f} of the other's, {gigabytes:.1f} GB "
                f"against {other_gigabytes:.1f}, length {length:.0f} against {other_length:.0f}",
                flush=True,
            )


if __name__ == "__main__":
    main()
