"""How many particles are found in one view and in space, by how much of a view they cover.

    python -m benchmarks particles crowded > docs/measured/particles_crowded.txt

Hard spheres of radius 6 px in equilibrium in a slab, at contrast 1 and noise 0.15. Beside
`detect_particles`, with and without their diameter, `skimage.feature.blob_log` at the best of four
levels. In space: four views 3 degrees apart, as `detect_particles().reconstruct()` matches them; a
particle is found if one lies within 1.5 radii, in depth too.
"""

from __future__ import annotations

import warnings

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.particles.accuracy import best_blobs, score
from hyperspy_stereo import StereoPair
from hyperspy_stereo.particles import detect_particles
from hyperspy_stereo.simulation.particles import equilibrium, particle_views, segment_incidence

RADIUS, PIXEL, SIDE, THICKNESS = 2.4, 0.4, 384, 120.0  # nm, nm, px, nm
COVERED = (0.1, 0.2, 0.4, 0.6, 0.8, 1.2)


def in_space(points: np.ndarray, seed: int) -> tuple[float, float]:
    """Recall and precision of the cloud that four views give."""
    directions = segment_incidence(3.0, 4)
    images = particle_views(
        points, RADIUS, directions, (SIDE, SIDE), PIXEL, noise=0.15, seed=seed
    ).images
    views = StereoPair(images).set_incidence(directions, "tiltless")
    for axis in views.axes_manager.signal_axes:
        axis.scale, axis.units = PIXEL, "nm"
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        cloud = views.detect_particles(show_progressbar=False).reconstruct()
    # Depths of views without tilt are from the plane in focus, wherever the truth begins.
    beside = cKDTree(points[:, :2]).query(cloud.points[:, :2])[1]
    truth = points + np.array([0, 0, np.median(cloud.points[:, 2] - points[beside, 2])])
    missed, wrong = (
        cKDTree(a).query(b)[0] > 1.5 * RADIUS
        for a, b in ((cloud.points, truth), (truth, cloud.points))
    )
    return 1 - missed.mean(), 1 - wrong.mean()


def main() -> None:
    field = SIDE * PIXEL
    print("recall, precision; covered: area of all particles over that of the view")
    print("covered  particles   size known  not known   blob_log   four views, in space")
    for seed, covered in enumerate(COVERED, 4100):
        count = round(covered * field**2 / (np.pi * RADIUS**2))
        points = equilibrium(np.full(count, RADIUS), (field, field), THICKNESS, seed=seed)
        made = particle_views(points, RADIUS, [[0, 0]], (SIDE, SIDE), noise=0.15, seed=seed)
        image, truth = made.images[0], made.positions[0]
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # of a size that is hard to tell
            known, free = (detect_particles(image, d).positions for d in (12.0, None))
        found = (known, free, best_blobs(image, truth, SIDE)())
        scores = [score(places, truth, SIDE)[1:3] for places in found] + [in_space(points, seed)]
        cells = "   ".join(f"{recall:.2f} {precision:.2f}" for recall, precision in scores)
        print(f"{covered:7.1f}  {count:9d}    {cells}", flush=True)


if __name__ == "__main__":
    main()
