"""Depth errors of the band next to those of the pair, at four doses of the same scans.

    python benchmarks/band_and_pair.py [--specimens 8]     a quarter of an hour on one core

Each specimen is simulated and calibrated once, at the highest dose; electrons are then dropped at
random for the lower ones. Every row therefore compares the two layouts on the same electrons, and
every dose has the same specimens. The 5 to 95 % range is that of resampled specimens.
"""

from __future__ import annotations

import argparse
import warnings
from functools import partial

import hyperspy.api as hs
import numpy as np
from joint_fit_scenes import DOSES, STACKS, drawn_stack, stack
from line_truth import follows_truth

from hyperspy_stereo.simulation import depth_errors

KINDS = {
    "drawn, 60 mrad, 240 nm": drawn_stack,
    "drawn, 35 mrad, 160 nm": partial(drawn_stack, convergence_angle=35.0, thickness=160.0),
    "diffracted, 60 mrad": stack,
}
LAYOUTS = ("pair", "band")


def errors_of(make, seed: int) -> dict[tuple[int, str], np.ndarray]:
    """Absolute depth errors in nm of the points on true lines, for each dose and layout."""
    _, (scan,), lines, pixel_size, full_dose, _ = make(0, seed)
    counts, found = scan.data, {}
    for dose in DOSES:
        thinned = np.random.default_rng([seed, dose]).binomial(counts, dose / full_dose)
        scan.data = thinned.astype(counts.dtype)
        for layout in LAYOUTS:
            network = scan.virtual_stereo(layout).detect_dislocations().reconstruct()
            error = np.abs(depth_errors(network.points_in_scan, lines, pixel_size))
            known = np.isfinite(error) & follows_truth(network, lines, pixel_size)
            found[dose, layout] = error[known]
    return found


def row(specimens: list[dict], dose: int) -> str:
    """Both layouts at one dose, over the points of all specimens."""

    def pooled(numbers) -> list[np.ndarray]:
        return [np.concatenate([specimens[n][dose, each] for n in numbers]) for each in LAYOUTS]

    def ratio(numbers) -> float:
        pair, band = pooled(numbers)
        return np.median(band) / np.median(pair)

    every = range(len(specimens))
    draws = np.random.default_rng(0).choice(every, (400, len(every)))
    low, high = np.nanpercentile([ratio(numbers) for numbers in draws], (5, 95))
    cells = [f"{np.median(e):7.2f} {e.mean():6.2f} {len(e):7d}" for e in pooled(every)]
    return f"{dose:9d} | {' | '.join(cells)} | {ratio(every):5.2f} ({low:.2f} to {high:.2f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--specimens", type=int, default=8)
    count = parser.parse_args().specimens
    warnings.simplefilter("ignore")
    hs.preferences.General.show_progressbar = False
    print(f"{'':10s}|  pair, nm              |  band, nm              | band / pair")
    print("electrons |  median   mean  points |  median   mean  points |  median (5 to 95 %)")
    for name, make in KINDS.items():
        specimens = [errors_of(make, STACKS + number) for number in range(count)]
        print(f"{name}, {count} specimens", *(row(specimens, dose) for dose in DOSES), sep="\n")


if __name__ == "__main__":
    main()
