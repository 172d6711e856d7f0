"""The junction of `modelled_series` in six images that the model itself has made, with their fit.

Unlike the network of `modelled_images`, this one can be inspected and refined.
"""

from dataclasses import replace
from functools import cache

import hyperspy.api as hs
import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.engines.joint_fit.joint.arms import LOOSE, Arm
from hyperspy_stereo.engines.joint_fit.joint.faces import Faces
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.joint_search import JointSearch
from hyperspy_stereo.engines.joint_fit.moves.ends import settle_ends
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.joint_fit.result.assembly import assemble_network
from hyperspy_stereo.engines.joint_fit.result.image_calibration import image_calibration
from hyperspy_stereo.engines.joint_fit.result.segments import list_segments
from hyperspy_stereo.engines.joint_fit.result.stored_fit import StoredFit
from hyperspy_stereo.engines.multiview.result.line_map import LineMap
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.foil import Foil
from hyperspy_stereo.engines.refinement.image_model import (
    ImageModel,
    choose_direction_step,
    image_views,
    measure_images,
)
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.series.reading.pixels import fingerprint_of
from tests.series.modelled_images import THICKNESS, network_of_images, prediction_of
from tests.series.modelled_series import ARMS, FOILS, MIDDLE, NODE, SIDE, STEP, VECTORS, number_of

ZONE_AXES = [(0, 2, 3), (0, 1, 3), (1, 3, 4), (0, 1, 1), (1, 1, 2), (1, 1, 4)]
APERTURE_RAD, NOISE, LINE_SIGMA_NM = 0.01, 0.01, 4.0
MIN_PROBABILITY = 0.5  # the default of `reconstruct_series`
MARGIN_PX = 4  # binned, to the right of and below the fitted part


def fitted_images(binning=1, corner=(0, 0)):
    """Return a network and its images, of which a part from a `corner` in binned px was fitted."""
    state, intensities, segments = junction_in_images()
    pixel_size = STEP / binning
    padding = [(corner[1], MARGIN_PX), (corner[0], MARGIN_PX)]
    enlarged = [
        np.kron(np.pad(intensity, padding, "reflect"), np.ones((binning, binning)))
        for intensity in intensities
    ]
    signals = [hs.signals.Signal2D(image) for image in enlarged]

    fingerprints = [fingerprint_of(signal) for signal in signals]
    like = network_of_images(
        binning=[binning] * 6, fingerprints=fingerprints, min_probability=MIN_PROBABILITY
    )
    frame = {"units": "nm", "pixel_size": pixel_size, "incidence": [(100, 0), (-100, 0)]}
    template = DislocationNetwork(np.zeros((0, 3)), [], image_shape=enlarged[0].shape, **frame)
    template.crystal_frame = CrystalFrame.of_foil(FOILS[0])
    template.provenance = like.provenance
    origin = STEP * np.array(corner) + (STEP - pixel_size) / 2
    stored = StoredFit.of_state(state, [0.0] * 6).in_image(origin, pixel_size)
    prediction = prediction_of([0.8] * 6)
    network = assemble_network(template, state, stored, segments, intensities, None, prediction)
    return network, signals


@cache
def junction_in_images():
    """Return the true state, its images, and its segments."""
    terms = np.outer([-THICKNESS / 2, THICKNESS / 2], np.eye(6)[0])
    faces = Faces(np.full(2, -60.0), np.full(2, 240.0), terms, terms)
    rng = np.random.default_rng(0)
    blanks = [_placed(number, rng.normal(1, NOISE, (SIDE, SIDE))) for number in range(6)]
    state = JointState(blanks, faces, VECTORS, []).with_faces(faces)
    arms = [
        Arm(np.array([NODE, NODE + chord]), number_of(uvw), (0, LOOSE))
        for uvw, chord in ARMS.items()
    ]
    arms = settle_ends(state, arms)

    scans, intensities = [], []
    for number, scan in enumerate(state.scans):
        phases = scan.measurement.phases(scan.model, [scan.curve(arm) for arm in arms])
        image = scan.measurement.image(scan.model, phases).reshape(SIDE, SIDE)
        intensities.append(rng.normal(image / image.mean(), NOISE).astype(np.float32))
        scans.append(replace(_placed(number, intensities[-1]), line_map=_line_map(scan, arms)))
    state = replace(state, scans=scans).with_faces(faces).with_arms(arms)
    evidence = JointSearch(state).weigh_arms()
    segments = list_segments(state, evidence, image_calibration(), MIN_PROBABILITY)
    return state, intensities, segments


def _placed(number, intensity):
    """Return an image under its reflection and its tilt."""
    orientation = FoilOrientation("Ni", ZONE_AXES[number], FOILS[number // 2].g, azimuth=90)
    row = Row.of_foil(orientation, 200)
    views = image_views(intensity, np.ones(intensity.shape, bool), STEP, APERTURE_RAD, row)
    foil = Foil(views.size, *np.zeros((3, 6)))
    model = ImageModel(views, row, foil, 0.3, choose_direction_step(row, THICKNESS), APERTURE_RAD)
    rotation = FOILS[0].matrix @ orientation.matrix.T
    pose = Pose(rotation, MIDDLE - rotation @ MIDDLE)
    (measurement,) = measure_images([views], [row])
    return PlacedScan(measurement, model, VectorSet(orientation), None, pose, rotation)


def _line_map(scan, arms):
    """Return what a perfect detector sees: a ridge along each line with g·b other than 0."""
    visible = [evenly(arm.points, 1.0) for arm in arms if scan.orders[arm.vector] != 0]
    pixels = STEP * np.dstack(np.indices((SIDE, SIDE))[::-1])
    distances, _ = cKDTree(scan.pose.backward(np.vstack(visible))[:, :2]).query(pixels)
    return LineMap(np.exp(-0.5 * (distances / LINE_SIGMA_NM) ** 2).astype(np.float32), STEP)
