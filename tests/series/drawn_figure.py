"""A g·b analysis of iron as a paper prints it: drawn arcs and particles under four reflections."""

from functools import cache

import hyperspy.api as hs
import numpy as np
from PIL import Image
from scipy import ndimage

from hyperspy_stereo.engines.multiview.cameras import project
from tests.multiview.drawn_views import SIDE_PX, distort, draw_arcs, draw_lines, rotations_of

G = [(1, 1, 0), (1, -1, 0), (2, 0, 0), (0, 2, 0)]
VECTORS = np.array([(0.5, 0.5, 0.5), (0.5, -0.5, 0.5), (1, 0, 0), (0, 1, 0)])
CLASSES = ["1/2<111>", "1/2<111>", "<100>", "<100>"]
CAMERAS = distort(rotations_of([(0, 0), (4, 2), (-2, 5), (3, -4)]))
ARCS = draw_arcs(count=12)
SEAM_ROW = 145


def draw_panel(lines, camera, seed=0, n_particles=40):
    """Return a bright-field image; the particles of a seed are in the middle of the foil."""
    particles = np.random.default_rng(seed).uniform(-90, 90, (n_particles, 3)) * (1, 1, 0)
    x, y = project(camera, particles).T
    centres, _, _ = np.histogram2d(y, x, np.arange(SIDE_PX + 1) - 0.5)
    darkness = 20 * ndimage.gaussian_filter(centres, 2.5)
    if lines:
        darkness += draw_lines(lines, camera, 2.0)
    noise = np.random.default_rng(int(1000 * camera[0, 3]))
    return noise.poisson(500 - 200 * darkness.clip(max=1.5)).astype(np.float32)


@cache
def draw_panels():
    return [
        draw_panel([arc for n, arc in enumerate(ARCS) if VECTORS[n % 4] @ g], camera)
        for g, camera in zip(G, CAMERAS, strict=True)
    ]


def as_signals(panels):
    return [hs.signals.Signal2D(panel) for panel in panels]


def draw_seamed_panels():
    """Return the panels as signals, from a camera with three dull rows."""
    panels = np.array(draw_panels())
    panels[:, SEAM_ROW - 1 : SEAM_ROW + 2] *= 0.65
    return as_signals(panels)


def write_rotated_pair(folder):
    """Write two panels, one rotated by a quarter turn, with their notes; return shared points."""
    folder.mkdir(exist_ok=True)
    first, _, third, _ = draw_panels()
    for name, panel in (("a.png", first), ("b.png", np.rot90(third))):
        Image.fromarray((panel / 2.5).astype(np.uint8)).save(folder / name)
    (folder / "notes.csv").write_text("file,g,mode\na.png,1 1 0,BF-TEM\nb.png,2 0 0,BF-TEM\n")
    points = np.array([(-60, -50, 0), (60, -40, 0), (0, 60, 0)])
    x, y = project(CAMERAS[2], points).T
    return project(CAMERAS[0], points), np.column_stack([y, SIDE_PX - 1 - x])
