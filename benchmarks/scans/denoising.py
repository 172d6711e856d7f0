"""How much cleaner `denoise()` makes simulated views, and how many lines are found in them.

    python -m benchmarks scans denoising [--pairs 3]

Pairs of the frozen test set, with the noise of so many electrons per pixel, and the views of a
simulated 4D scan, each of which sees a sixteenth of the electrons at a contrast of 3 %.
Signal-to-noise ratios in dB: the range of the true image over the rms error. The blur is the
Gaussian that is best for each pair, which nobody knows in practice.
"""

from __future__ import annotations

import argparse
import time
import warnings
from dataclasses import replace

import numpy as np
from scipy import ndimage

from hyperspy_stereo import StereoPair
from hyperspy_stereo.datasets import simulate_4dstem
from hyperspy_stereo.scan.rectified import inside_scan
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.training.evaluation.frozen import FROZEN_PAIRS, make_pairs
from hyperspy_stereo.training.evaluation.scores import line_scores

DOSES = (15, 300)
WIDTHS = (0.5, 0.7, 0.85, 1, 1.2, 1.4, 1.7, 2, 2.4, 3, 4, 5.6, 8, 11)  # px, of the blur
PATTERNS = (300, 3000)  # electrons in each pattern of the scan


def ratio(views: np.ndarray, clean: np.ndarray) -> float:
    """Peak signal-to-noise ratio, dB."""
    full = np.ptp(np.quantile(clean, (0.001, 0.999)))
    return float(10 * np.log10(full**2 / np.mean((views - clean) ** 2)))


def found(pair: StereoPair, labels: np.ndarray) -> float:
    """Mean F1 of the lines detected in two views."""
    maps = pair.detect_dislocations(show_progressbar=False)
    level, each = maps.metadata.Stereo.Detection.threshold, zip(maps.data, labels, strict=True)
    return float(
        np.mean([line_scores(m, t, tolerance=3.0, threshold=level)["f1"] for m, t in each])
    )


def of_scan() -> None:
    """The same ratios for the views of a scan."""
    microscope = Microscope(dose=4e6)  # the most that the detector counts
    scan, truth = simulate_4dstem(
        None, microscope, detector_shape=(24, 24), seed=1, slice_thickness=4.0
    )
    patterns = scan.data

    def views(dose: float) -> StereoPair:
        scan.data = np.random.default_rng(0).poisson(patterns * (dose / microscope.dose))
        scan.calibrate_disc(truth.convergence_angle, vacuum=truth.vacuum * (dose / microscope.dose))
        return scan.virtual_stereo(
            direction=truth.kikuchi_azimuth, rotation=truth.scan_rotation, show_progressbar=False
        )

    clean = views(microscope.dose)
    inside = inside_scan(clean.view_transform, clean.data.shape[1:], patterns.shape[:2])
    for dose in PATTERNS:
        pair = views(dose)
        true = clean.data * (pair.data.mean() / clean.data.mean())
        tried = [ndimage.gaussian_filter(pair.data, (0, width, width)) for width in WIDTHS]
        better = pair.denoise(show_progressbar=False)
        raw, *blurs, cleaned = (
            ratio(each[:, inside], true[:, inside]) for each in (pair.data, *tried, better.data)
        )
        print(f"scan {dose:4d} {raw:9.1f} dB {max(blurs):7.1f} dB {cleaned:7.1f} dB", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--pairs", type=int, default=3)
    number = parser.parse_args().pairs
    warnings.simplefilter("ignore")
    recipes = [replace(recipe, side=256) for recipe in FROZEN_PAIRS[:: 24 // number][:number]]
    pairs = make_pairs(recipes)
    print("electrons  as recorded  best blur  denoise()   F1 recorded  F1 denoise()   seconds")
    for dose in DOSES:
        rows = []
        for seed, one in enumerate(pairs):
            clean, labels = one.scene.clean, one.scene.label
            level = clean.mean() / dose
            noisy = np.random.default_rng(seed).poisson(np.maximum(clean, 0) / level) * level
            pair = StereoPair.from_images(*noisy, one.angle, "tiltless")
            began = time.perf_counter()
            better = pair.denoise(show_progressbar=False)
            took = time.perf_counter() - began
            blurs = [ndimage.gaussian_filter(noisy, (0, width, width)) for width in WIDTHS]
            rows.append(
                (
                    ratio(noisy, clean),
                    max(ratio(blurred, clean) for blurred in blurs),
                    ratio(better.data, clean),
                    found(pair, labels),
                    found(better, labels),
                    took,
                )
            )
        a, b, c, d, e, f = np.mean(rows, axis=0)
        print(
            f"{dose:9d} {a:9.1f} dB {b:7.1f} dB {c:7.1f} dB {d:13.2f} {e:13.2f} {f:9.0f}",
            flush=True,
        )
    of_scan()


if __name__ == "__main__":
    main()
