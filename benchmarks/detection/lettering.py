"""How much lettering is masked in own figures, and how often the polarity is misread.

    python -m benchmarks detection lettering [--scenes N]

The figures have letters, arrows, bars, frames and margins, and often saturated lines and loops.
The strained foils have dark lines, beside slip traces and fringes of either polarity.
"""

from __future__ import annotations

import argparse

import numpy as np
from scipy import ndimage

from benchmarks.detection.lettered_scenes import letter_specimen, paint_specimen
from benchmarks.training.recipe.strained import strained_scene
from hyperspy_stereo.lines.detection.area.lettering import find_lettering
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.passes import Passes

FIRST_FIGURE_SEED, FIRST_FOIL_SEED = 5_920_000, 2_560_000
TOLERANCE_PX = 5  # around a drawing
MIN_HARMFUL_PX = 50  # of the specimen, if they are masked


def score_lettering(n_scenes: int) -> str:
    """Return how much of the drawings is masked, and how often a part of the specimen."""
    found, is_harmed = [], []
    for seed in range(FIRST_FIGURE_SEED, FIRST_FIGURE_SEED + n_scenes):
        figure = letter_specimen(paint_specimen(seed), np.random.default_rng(seed))
        mask = find_lettering(figure.image.astype(np.float32))
        if (is_ink := figure.is_drawn & figure.is_known).any():
            found.append(mask[is_ink].mean())
        is_specimen = ~ndimage.maximum_filter(figure.is_drawn, 2 * TOLERANCE_PX + 1)
        is_harmed.append(np.count_nonzero(mask & is_specimen) >= MIN_HARMFUL_PX)
    return f"figures: masked {np.mean(found):.2f}, with masked specimen {np.mean(is_harmed):.2f}"


def score_polarity(n_scenes: int) -> str:
    """Return how often dark lines are taken for bright ones, and how often without a warning."""
    seeds = range(FIRST_FOIL_SEED, FIRST_FOIL_SEED + n_scenes)
    network = load_detector().network
    images = (strained_scene(seed).clean[0] for seed in seeds)
    polarities = [Passes(each, np.isfinite(each), network).find_polarity() for each in images]
    wrong = [each for each in polarities if not each.is_dark]
    n_silent = sum(not each.is_doubtful for each in wrong)
    return (
        f"strained foils: misread {len(wrong) / n_scenes:.2f}, silently {n_silent / n_scenes:.2f}"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--scenes", type=int, default=60)
    options = parser.parse_args()
    print(score_lettering(options.scenes))
    print(score_polarity(options.scenes))


if __name__ == "__main__":
    main()
