"""Time and peak memory of detection and reconstruction as the images grow.

    python -m benchmarks sizes [lines particles HAADF HRTEM] [--sides 512 1620 4096]

Each size runs in a process of its own, after a small image has loaded and compiled everything.
Time is that of the processor; "growth" is its ratio to the size before, for ten times the pixels.
Memory is the peak of the whole process.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import time
import warnings
from collections.abc import Callable
from pathlib import Path

import numpy as np

WARM_UP_PX = 256
ANGSTROM_PER_PX = 0.25
Steps = tuple[Callable, Callable]  # detection, and what follows on its result


def lines(side: int) -> Steps:
    """The example pair, mirrored along the tilt axis and repeated along the parallax."""
    from hyperspy_stereo import StereoPair
    from hyperspy_stereo.datasets import stereo_pair

    views = stereo_pair().data
    views = np.pad(views, ((0, 0), (0, max(side - views.shape[1], 0)), (0, 0)), "symmetric")
    views = np.pad(views, ((0, 0), (0, 0), (0, max(side - views.shape[2], 0))), "wrap")
    pair = StereoPair.from_images(*views[:, :side, :side], 6, "tiltless")
    return pair.detect_dislocations, lambda maps: maps.reconstruct().n_lines


def particles(side: int) -> Steps:
    """One particle of 8 px in every 2,000 px, in two views 6 degrees apart."""
    from scipy import ndimage

    from hyperspy_stereo import StereoPair

    rng = np.random.default_rng(0)
    x, y, z = rng.uniform((8, 8, -40), (side - 9, side - 9, 40), (side**2 // 2000, 3)).T
    views = np.zeros((2, side, side), np.float32)
    for view, slope in zip(views, (-0.052, 0.052), strict=True):
        column, fraction = np.divmod(x + slope * z, 1)
        for step, weight in enumerate((1 - fraction, fraction)):
            np.add.at(view, (y.astype(int), column.astype(int) + step), 2500 * weight)
    views = rng.poisson(100 + ndimage.gaussian_filter(views, (0, 2.5, 2.5))).astype(np.float32)
    pair = StereoPair.from_images(*views, 6, "tiltless")
    return pair.detect_particles, lambda maps: len(maps.reconstruct())


def columns(side: int, mode: str) -> Steps:
    """A crystal that fills the image, as Gaussian spots 2.75 Angstrom apart."""
    from scipy import ndimage

    from hyperspy_stereo import AtomicImage

    spots = np.zeros((side, side), np.float32)
    spots[5::11, 5::11] = 2 * np.pi * 2.0**2
    contrast = ndimage.gaussian_filter(spots, 2.0)
    expected = 20 + 200 * contrast if mode == "HAADF" else 30 * (1 + contrast - contrast.mean())
    axes = [{"size": side, "scale": ANGSTROM_PER_PX, "units": "Å"}] * 2
    image = AtomicImage(np.random.default_rng(0).poisson(expected).astype(np.float32), axes=axes)
    return lambda: image.detect_columns(mode), lambda found: len(found.strain())


SUBJECTS: dict[str, Callable[[int], Steps]] = {
    "lines": lines,
    "particles": particles,
    "HAADF": lambda side: columns(side, "HAADF"),
    "HRTEM": lambda side: columns(side, "HRTEM"),
}


def peak_gigabytes() -> float:
    """Return the most memory that this process has had."""
    status = Path("/proc/self/status")  # unlike getrusage, it forgets the parent process
    if status.exists():
        return int(status.read_text().split("VmHWM:")[1].split()[0]) * 1024 / 1e9
    import resource

    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1e9


def measure(subject: str, side: int) -> dict[str, float]:
    """Run both steps in this process."""
    import hyperspy.api as hs

    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    detect, finish = SUBJECTS[subject](WARM_UP_PX)
    finish(detect())
    detect, finish = SUBJECTS[subject](side)
    start = time.process_time()
    detected = detect()
    middle, detection_peak = time.process_time(), peak_gigabytes()
    count = finish(detected)
    seconds = {"detect": middle - start, "finish": time.process_time() - middle}
    return seconds | {"count": count, "first_peak": detection_peak, "peak": peak_gigabytes()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("subjects", nargs="*", default=list(SUBJECTS))
    parser.add_argument("--sides", nargs="+", type=int, default=[512, 1620, 2048, 4096])
    parser.add_argument("--here", action="store_true", help="measure one size in this process")
    options = parser.parse_args()
    if options.here:
        print(json.dumps(measure(options.subjects[0], options.sides[0])))
        return
    print(f"{'':10s}   px   found  detect, s  then, s  growth  detect, GB  all, GB")
    for subject in options.subjects:
        before = None
        for side in options.sides:
            command = [sys.executable, "-m", __spec__.name, subject, "--here", "--sides", str(side)]
            row = json.loads(subprocess.check_output(command).splitlines()[-1])
            per_pixel = (row["detect"] + row["finish"]) / side**2
            growth = "" if before is None else f"{10 * per_pixel / before:.1f}"
            print(
                f"{subject:10s}{side:5d}{row['count']:8d}{row['detect']:11.1f}{row['finish']:9.1f}"
                f"{growth:>8s}{row['first_peak']:12.1f}{row['peak']:9.1f}",
                flush=True,
            )
            before = per_pixel


if __name__ == "__main__":
    main()
