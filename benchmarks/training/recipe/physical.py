"""Scenes with two-beam diffraction contrast: random specimens in random microscopes."""

from __future__ import annotations

from typing import Any

import numpy as np

from benchmarks.training.recipe.apparent import apparent_lines
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.imaging.stereo_views import stereo_views, tilt_views
from hyperspy_stereo.simulation.imaging.truth_maps import drawn_lines
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.simulation.specimens.random import random_specimen
from hyperspy_stereo.simulation.truth import Truth
from hyperspy_stereo.training.recipe.scene import (
    AMBIGUOUS,
    BOUNDARY,
    DISTRACTOR,
    IGNORE,
    LINE,
    Scene,
    near_points,
)


def scene_of(truth: Truth, info: dict) -> Scene:
    """The scene of two simulated views: their clean pictures with labels."""
    lines = apparent_lines(truth)
    maps = vars(truth)  # without lines
    if lines is not None:
        maps = drawn_lines(**vars(lines), shape=truth.clean.shape[1:])
    drawn = maps["line_index"] >= 0
    label = np.zeros(drawn.shape, np.uint8)
    label[drawn] |= LINE
    label[truth.boundary_mask] |= BOUNDARY
    label[truth.distractor_mask] |= DISTRACTOR
    label[maps["ambiguous"]] |= AMBIGUOUS
    if lines is not None:
        for view, bits in enumerate(label):
            hidden = near_points(lines.placed[view][~lines.seen[view]], bits.shape, 3.0)
            bits[hidden & ~drawn[view]] |= IGNORE
    clean = truth.clean.astype(np.float32)
    return Scene(clean, label, maps["disparity"], maps["line_index"], info)


def physical_scene(seed: int, side: int = 384) -> Scene:
    """A random specimen as two views before noise.

    Crystal, thickness, wedge and bend, arrangements, boundaries, dirt, pixel size, stereo angle,
    geometry, detector and the sharpness of the probe are drawn from the seed.

    Parameters
    ----------
    seed : int
        Seed, 0 or more.
    side : int
        Height and width, px.

    See Also
    --------
    hyperspy_stereo.simulation.specimens.random.random_specimen : draws the specimen.

    Examples
    --------
    >>> physical_scene(1_000_003, side=64).clean.shape
    (2, 64, 64)
    """
    rng = np.random.default_rng([seed, 1])
    pixel = log_uniform(rng, 0.7, 4.0)
    angle = float(rng.uniform(2.0, 12.0))
    specimen = random_specimen(seed, size=(side * pixel, side * pixel))
    source = pixel * float(rng.uniform(0.5, 2.0))
    microscope = Microscope.noiseless(pixel_size=pixel, convergence_angle=125.0, source_size=source)
    tilt = rng.random() < 0.25  # the others are of one exposure
    how: dict[str, Any] = {
        "signal": "dark field" if rng.random() < 0.1 else "bright field",
        # nm; twice the default, which halves the time and changes pictures by less than noise
        "slice_thickness": 4.0,
        "poisson_ratio": specimen.poisson_ratio,
    }
    # no detector is a point, but weak-beam images look as if it were
    point = rng.random() < 0.15
    radius = log_uniform(rng, 2.0, 20.0)  # mrad
    # incidences for a detector; in tilted pairs each costs more
    how |= {"detector_radius": 0.0 if point else radius, "max_samples": 4 if tilt else 8}
    if tilt:
        how["deviation_error"] = float(rng.exponential(0.001))
        views = tilt_views(specimen, (angle / 2, -angle / 2), microscope, seed=seed, **how)
    else:
        views = stereo_views(specimen, microscope, stereo_angle=angle, seed=seed, **how)
    info = {
        "renderer": "physical",
        "seed": int(seed),
        "angle": angle,
        "pixel_size": pixel,
        "geometry": "tilt" if tilt else "tiltless",
        "crystal": specimen.crystal,
        "kinds": sorted(set(views.truth.kinds)),
        **how,
    }
    return scene_of(views.truth, info)
