"""How much the network of the demo's field changes when its maps of lines are rounded differently.

    python -m benchmarks fields stability [--repeats 6]

Each repeat multiplies the maps by random factors within about a millionth of one. A point counts as
changed if the nearest points of the repeat all have another Burgers vector, whatever its sign.
"""

import argparse
import tempfile
import warnings
from dataclasses import replace
from pathlib import Path
from unittest import mock

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo import DislocationNetwork, datasets, reconstruct_series
from hyperspy_stereo.engines.multiview import reconstruction
from hyperspy_stereo.engines.multiview.views.detecting import detect_views
from hyperspy_stereo.engines.multiview.views.line_view import LineView

RELATIVE_NOISE = 1e-6
N_NEAREST = 3  # lines share the point of a junction


def reconstruct(folder: Path, noise: float, seed: int) -> DislocationNetwork:
    """The network of the field, with relative noise in its maps of lines."""
    rng = np.random.default_rng(seed)

    def perturb(view: LineView) -> LineView:
        factors = 1 + noise * rng.normal(size=view.probability.shape)
        return replace(view, probability=(view.probability * factors).astype(np.float32))

    def detect(*arguments: object) -> list[LineView]:
        return [perturb(view) for view in detect_views(*arguments)]

    with mock.patch.object(reconstruction, "detect_views", detect):
        known = {"holder_axis": 123, "pattern_rotation": 25, "show_progressbar": False}
        return reconstruct_series(folder, "Ni", **known)


def measure_change(first: DislocationNetwork, second: DislocationNetwork) -> float:
    """The fraction of the first network's points that gain, lose or change their vector."""
    distances, nearest = cKDTree(second.points).query(first.points, N_NEAREST)
    own, other = np.nan_to_num(first.burgers)[:, None], np.nan_to_num(second.burgers)[nearest]
    is_same = np.isclose(own, other).all(axis=2) | np.isclose(own, -other).all(axis=2)
    is_nearest = distances < distances[:, :1] + 1e-3
    return float(1 - (is_same & is_nearest).any(axis=1).mean())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--repeats", type=int, default=6)
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    with tempfile.TemporaryDirectory() as place:
        datasets.write_example("field", place)
        folder = Path(place) / "nickel_field"
        first = reconstruct(folder, 0.0, 0)
        repeats = [reconstruct(folder, RELATIVE_NOISE, seed) for seed in range(options.repeats)]
    changes = [measure_change(first, repeat) for repeat in repeats]
    print(f"lines: {first.n_lines}; in the repeats {[repeat.n_lines for repeat in repeats]}")
    print(f"changed points: {np.mean(changes):.1%} on average, {max(changes):.1%} at most")


if __name__ == "__main__":
    main()
