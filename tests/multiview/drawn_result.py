"""The network of a known geometry, with its lines drawn into images of several modes."""

from typing import NamedTuple

import hyperspy.api as hs
import numpy as np
from scipy import ndimage
from scipy.spatial.transform import Rotation

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.orientation import rotated_foil
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.multiview.cameras import project, stereo_angles
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.result.of_geometry import network_of_geometry, pose_images
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.engines.multiview.visibility.naming import NamedLines
from hyperspy_stereo.image.inputs.modes import has_dark_lines
from hyperspy_stereo.series.reading.pixels import fingerprint_of

PIXEL_NM = 1.5  # of the given images
WORKING_NM = 3.0
THICKNESS_PX = 40.0
CORNER_PX = np.array([5, 3])  # of each view in its image
UNTILTED = FoilOrientation("Ni", (0, 1, 1), (2, 0, 0))
REFLECTIONS = ((2, 0, 0), (1, 1, -1), (1, -1, 1), None)
MODES = ("BF-TEM", "WB-TEM")
# In working pixels. Three lines thread the foil, and the shortest ends in its middle.
ENDS = [
    [(20, 25, -20), (95, 45, 20)],
    [(25, 55, 20), (45, 110, -20)],
    [(110, 62, -20), (100, 108, 20)],
    [(68, 105, -20), (72, 68, 0)],
]
# Of b and -b, for the lines in turn. All images show all lines, which speaks against each b.
PROBABILITIES = [(0.97, 0.0), (0.485, 0.485), (0.1, 0.1)]


class Drawn(NamedTuple):
    network: DislocationNetwork
    signals: list
    geometry: Geometry


def drawn_result(reflections=REFLECTIONS, ends=ENDS, side=128, region=None):
    """Return the result of an image for each reflection; `region` indexes the first image."""
    rng = np.random.default_rng(0)
    n_images = len(reflections)
    lines = [resample(np.array(each, float)) for each in ends]
    angles = 2 * np.pi * np.arange(n_images) / n_images
    axes = np.column_stack([np.cos(angles), np.sin(angles), 0 * angles])
    rotations = Rotation.from_rotvec(0.3 * axes).as_matrix()
    distortions = np.eye(2) + rng.normal(0, 0.004, (n_images, 2, 2))
    matrices = distortions @ rotations[:, :2]
    cameras = np.dstack([matrices, side / 2 - matrices @ (side / 2, side / 2, 0)])
    points = np.vstack([resample(line, 0.1) for line in lines])

    signals, images, views = [], [], []
    for number, camera in enumerate(cameras):
        mode = MODES[number % 2]
        shape = (2 * side + 10 * (number % 3), 2 * side + 16)
        ridges = _draw_ridges(2 * (project(camera, points) + CORNER_PX), shape)
        bright = rng.normal(0.5 * ridges, 0.03).astype(np.float32)
        intensity = 1 - bright if has_dark_lines(mode) else 0.2 + bright
        is_valid = np.ones(shape, bool)
        signals.append(hs.signals.Signal2D(intensity))
        name = f"field_{number + 1}.dm4"
        origin = shape, fingerprint_of(signals[-1]), [name]
        images.append(RecordedImage(name, intensity, is_valid, PIXEL_NM, 1, *origin, mode=mode))
        box = np.s_[2 * CORNER_PX[1] :: 2, 2 * CORNER_PX[0] :: 2]
        views.append(LineView(bright[box], ridges[box], is_valid[box], 1.0 * CORNER_PX))

    geometry = Geometry(
        views=views,
        pixel_size=WORKING_NM,
        cameras=cameras,
        rotations=rotations,
        groups=np.array([reflections.index(g) if g else n for n, g in enumerate(reflections)]),
        faces=Slab.between(-THICKNESS_PX / 2, THICKNESS_PX / 2),
        lines=lines,
        sigmas=[np.ones(len(line)) for line in lines],
        confidence=np.full(len(lines), 0.9),
        is_shown=[np.ones((n_images, len(line)), bool) for line in lines],
        images=np.arange(n_images),
        notes_of=np.arange(n_images),
        coverage=1.0,
    )
    record = {
        "names": [image.name for image in images],
        "crystal": "Ni",
        "g": [plane_label(g) if g else "" for g in reflections],
        "zone_axis": ["[011]" if g else "" for g in reflections],
        "tilt": np.degrees(stereo_angles(rotations)[0]),
        "mode": [image.mode for image in images],
        "left_out": ["blurred.dm4"],
        "min_probability": 0.5,
        "fingerprints": [image.fingerprint for image in images],
    }
    mask = np.zeros(images[0].original_shape, bool)
    mask[region] = True
    foils = list(map(_orientation, reflections, rotations, strict=True))
    to_foil = UNTILTED.matrix if any(reflections) else None
    posed = pose_images(geometry, images, foils, UNTILTED.crystal, to_foil, mask)
    named = _name(lines, any(reflections))
    network = DislocationNetwork._of(network_of_geometry(geometry, named, posed, images, record))
    return Drawn(network, signals, geometry)


def scattered_ends(n_lines, side):
    """Return the ends of lines that thread the foil at random."""
    rng = np.random.default_rng(1)
    middles = rng.uniform(0.05, 0.95, (n_lines, 3)) * (side, side, 0)
    halves = rng.normal((0, 0, THICKNESS_PX / 2), (25, 25, 0), (n_lines, 3))
    return np.stack([middles - halves, middles + halves], axis=1)


def _draw_ridges(positions, shape):
    edges = [np.arange(size + 1) - 0.5 for size in shape]
    counts = np.histogram2d(*positions.T[::-1], edges)[0]
    return np.tanh(2 * ndimage.gaussian_filter(counts, 3.0)).astype(np.float32)


def _orientation(g, rotation):
    if g is None:
        return None
    upright = FoilOrientation("Ni", (0, 1, 1), g)
    return rotated_foil(upright, rotation @ UNTILTED.matrix @ upright.matrix.T)


def _name(lines, is_oriented):
    vectors = VectorSet(UNTILTED)
    probability = np.zeros((len(lines), len(vectors)))
    for number, row in enumerate(probability):
        row[[number % 5, vectors.opposite[number % 5]]] = PROBABILITIES[number % 3]
    n_vectors = len(vectors) if is_oriented else 0
    return NamedLines(
        line=np.arange(len(lines)),
        spans=np.array([(0, len(line)) for line in lines]),
        candidates=vectors.uvw[:n_vectors],
        probability=probability[:, :n_vectors],
    )
