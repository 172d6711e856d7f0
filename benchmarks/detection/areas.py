"""How a hole, an opaque part or a polygon changes the density of the remaining foil.

    python -m benchmarks detection areas [--foils N]

A round part of each painted foil is replaced. The reference is the density that the intact foil
has outside that part. A soft edge is 25 px wide, and the reference ends in its middle.
"""

from __future__ import annotations

import argparse
import warnings
from collections import defaultdict

import hyperspy.api as hs
import numpy as np

from benchmarks.detection.own_foils import add_noise, cover_part, paint_foil
from hyperspy_stereo import Micrograph

FIRST_SEED = 6_391_000
SHARP_PX, SOFT_PX = 3.0, 25.0
MAX_CHANGE = 0.1
# The level of the replaced part over the median of the foil, and the width of its edge.
IN_BRIGHT_FIELD = {
    "hole": (1.5, SHARP_PX),
    "soft hole": (1.5, SOFT_PX),
    "opaque": (0.03, SHARP_PX),
    "soft opaque": (0.03, SOFT_PX),
}
IN_DARK_FIELD = {"hole": (0.0, SHARP_PX), "soft hole": (0.0, SOFT_PX)}


def measure_changes(seed: int, is_dark_field: bool) -> dict[str, float]:
    """Return the relative change of the density by each way to lose a part of one foil."""
    foil, _ = paint_foil(seed, is_dark_field=is_dark_field)

    def record(image: np.ndarray) -> Micrograph:
        return Micrograph(add_noise(image, np.random.default_rng(seed)))

    def density_of(maps: object, **region: object) -> float:
        measured = maps.measure(**region)
        return measured.total_length / measured.area

    intact = record(foil).detect_dislocations()
    changes = {}
    for name, (level, edge_px) in (IN_DARK_FIELD if is_dark_field else IN_BRIGHT_FIELD).items():
        covered, is_foil = cover_part(foil, level, edge_px, np.random.default_rng(seed))
        density = density_of(record(covered).detect_dislocations())
        changes[name] = density / density_of(intact, roi=is_foil) - 1

    corners = len(foil) * np.array([(0.1, 0.05), (0.95, 0.2), (0.5, 0.5), (0.8, 0.9), (0.05, 0.8)])
    polygon = hs.roi.PolygonROI([tuple(corner) for corner in corners])
    reference = density_of(intact, roi=polygon)
    changes["roi"] = density_of(record(foil).detect_dislocations(roi=polygon)) / reference - 1
    changes["cut image"] = density_of(polygon(record(foil)).detect_dislocations()) / reference - 1
    changes["cut map"] = density_of(polygon(intact)) / reference - 1
    return changes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--foils", type=int, default=12)
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    for polarity, is_dark_field in (("dark", False), ("bright", True)):
        changes = defaultdict(list)
        for seed in range(FIRST_SEED, FIRST_SEED + options.foils):
            for name, change in measure_changes(seed, is_dark_field).items():
                changes[name].append(abs(change))
        for name, values in changes.items():
            n_kept = sum(value < MAX_CHANGE for value in values)
            print(
                f"{polarity} lines, {name}: median {np.median(values):.2f}, worst "
                f"{max(values):.2f}, within {MAX_CHANGE} in {n_kept} of {len(values)}",
                flush=True,
            )


if __name__ == "__main__":
    main()
