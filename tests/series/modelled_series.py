"""A junction under three reflections, whose views the model itself has made."""

from dataclasses import replace
from functools import cache

import numpy as np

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
from hyperspy_stereo.engines.joint_fit.result.segments import list_segments
from hyperspy_stereo.engines.joint_fit.result.stored_fit import StoredFit
from hyperspy_stereo.engines.light_field.calibration import calibration_from_text
from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.foil import Foil
from hyperspy_stereo.engines.refinement.misfit import Measurement
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.engines.refinement.views import BandViews

SIDE, STEP, N_ROWS, NOISE = 36, 3.5, 7, 0.02
REFLECTIONS = np.array([(2, 0, 0), (1, 1, -1), (2, -2, 0)])
FOILS = [
    FoilOrientation("Ni", zone_axis, tuple(g), azimuth=90)
    for zone_axis, g in zip([(0, 2, 3), (1, 3, 4), (1, 1, 2)], REFLECTIONS.tolist(), strict=True)
]
VECTORS = VectorSet(FOILS[0])
MIDDLE, NODE = np.array([61.0, 61.0, 0.0]), np.array([60.0, 58.0, 12.0])
ARMS = {(1, 1, 0): (-130, -60, 30), (-1, 0, 1): (130, -50, -25), (0, -1, -1): (10, 90, 70)}


def number_of(doubled_uvw):
    return int(np.abs(2 * VECTORS.uvw - doubled_uvw).sum(axis=1).argmin())


def blank_scan(orientation):
    """Return a scan without contrast, whose U-Net has seen nothing."""
    shape = SIDE * SIDE, N_ROWS
    views = BandViews(
        contrast=np.zeros(shape, np.float32),
        noise=np.full(N_ROWS, NOISE),
        coverage=np.ones(shape, np.float32),
        shape=(SIDE, SIDE),
        step=STEP,
        normal=np.array([0.0, 1.0]),
        slope=np.zeros(2),
        across=4e-3 * (np.arange(N_ROWS) - N_ROWS // 2),
        resolution=2.5e-3,
        defocus=150.0,
        aperture=0.05,
    )
    volume = CoreVolume(
        probability=np.full((8, SIDE, SIDE), 0.02, np.float32),
        halves=np.zeros((2, 2, SIDE, SIDE), np.float32),
        orientation=np.zeros((7, 2, SIDE, SIDE), np.float32),
        first_depth=-1.0,
        binning=1,
        electrons=1e4,
        plane_spacing=1.0,
        faces=np.multiply.outer([-0.7, 0.7], np.ones((SIDE, SIDE))),
        spots=np.zeros((10, SIDE, SIDE)),
        regions=np.zeros((3, SIDE, SIDE)),
    )
    model = Model(views, Row.of_foil(orientation, 200), Foil(views.size, *np.zeros((3, 6))), 0.3)
    rotation = FOILS[0].matrix @ orientation.matrix.T
    pose = Pose(rotation, MIDDLE - rotation @ MIDDLE)
    cores = ScanCores.of(volume, np.eye(2, 3), STEP, 50.0)
    return PlacedScan(Measurement(views), model, VectorSet(orientation), cores, pose, rotation)


def record(arms, is_relaxed=False):
    """Return the true state of some arms in a foil of 100 nm, with their noisy views."""
    terms = np.outer([-50.0, 50.0], np.eye(6)[0])
    faces = Faces(np.full(2, -60.0), np.full(2, 240.0), terms, terms)
    state = JointState(list(map(blank_scan, FOILS)), faces, VECTORS, [], 0.0, is_relaxed)
    state = state.with_faces(faces)
    arms, scans, rng = settle_ends(state, arms), [], np.random.default_rng(0)
    for scan in state.scans:
        phases = scan.measurement.phases(scan.model, [scan.curve(arm) for arm in arms])
        image = scan.measurement.image(scan.model, phases)
        contrast = 0.5 * (image / image.mean(axis=0) - 1) + rng.normal(0, NOISE, image.shape)
        views = replace(scan.model.views, contrast=contrast.astype(np.float32))
        model = replace(scan.model, views=views)
        scans.append(replace(scan, measurement=Measurement(views), model=model))
    return replace(state, scans=scans, arms=arms)


@cache
def junction(split=0.0, is_relaxed=False):
    arms = [
        Arm(np.array([NODE, NODE + chord]), number_of(uvw), (0, LOOSE), split)
        for uvw, chord in ARMS.items()
    ]
    return record(arms, is_relaxed)


def lines_in_scan(lines, sigma=3.0):
    """Return polylines in nm as the network of a scan."""
    line_index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    frame = {"units": "nm", "pixel_size": STEP, "incidence": [(-30, 0), (30, 0)]}
    frame |= {"scan_shape": (SIDE, SIDE), "image_shape": (SIDE, SIDE)}
    return DislocationNetwork(np.vstack(lines), line_index, 0 * line_index + sigma, **frame)


def segments_of(state, min_probability=0.0):
    evidence = JointSearch(state).weigh_arms()
    return list_segments(state, evidence, calibration_from_text(""), min_probability)


def network_of(state, min_probability=0.0, agreement=None):
    """Return a state as the result of a series."""
    template = lines_in_scan([state.arms[0].points])
    template.crystal_frame = CrystalFrame.of_foil(FOILS[0])
    g = ["(200)", "(11-1)", "(2-20)"]
    template.note(Series={"g": g, "tilt": [0, 11, 25], "min_probability": min_probability})
    stored, segments = StoredFit.of_state(state, [0, 0, 0]), segments_of(state, min_probability)
    return assemble_network(template, state, stored, segments, [], agreement)
