"""The junction of `modelled_series` as the result of six images, two under each reflection."""

from copy import deepcopy
from dataclasses import replace
from functools import cache

import numpy as np

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.lines.series.prediction import Prediction
from tests.series.modelled_series import SIDE, STEP, junction, network_of

BINNING = 4
CORNER = np.array([12, 8])  # x and y of the fitted part of the first image, in binned px
SCAN_OF_IMAGE = [0, 0, 1, 1, 2, 2]
ROW_OF_IMAGE = [2, 4, 2, 4, 2, 4]
NAMES = [f"area1_{number}.dm4" for number in range(1, 7)]
THICKNESS = 100.0


def prediction_of(errors_nm, flat_error_nm=5.0, n_points=10):
    """Return the prediction of a straight line, which each image shows off by its error."""
    image = np.repeat(np.arange(len(errors_nm)), n_points)
    seen = np.column_stack([np.arange(len(image)) % n_points, np.full(len(image), 10.0)])
    predicted = seen + np.outer(np.array(errors_nm)[image], [0, 1]) / 2
    flat = seen - [0, flat_error_nm / 2]
    return Prediction(image, 0 * image, predicted, seen, flat, np.full(len(errors_nm), 2.0))


@cache
def _network_of_scans():
    return network_of(junction())


def network_of_images(error_nm=0.8, **record):
    """Return the network, with some entries of its record replaced."""
    scans = _network_of_scans()
    series = _series_of_images(scans, error_nm)
    network = DislocationNetwork(
        scans.points + np.append(CORNER * STEP, 0),
        scans.line_index,
        scans.sigma,
        scans.confidence,
        units="nm",
        pixel_size=STEP / BINNING,
        geometry="tiltless",
        incidence=[(-30, 0), (30, 0)],
        image_shape=(256, 256),
    )
    network.crystal_frame = scans.crystal_frame
    network.burgers = scans.burgers.copy()
    network.series = series
    network.provenance = deepcopy(scans.provenance)
    network.provenance["Acquisition_instrument"] = {"TEM": {"beam_energy": 200.0}}
    network.note(sources=NAMES, Series=_record_of_images(scans) | record)
    return network


def with_open_sign(network, line, probabilities=(0.55, 0.42)):
    """Return the network after a line has lost the sign of its vector."""
    on_line = network.line_index == line
    series = network.series
    vector = network.burgers[on_line][0]
    probability = series.probability.copy()
    probability[on_line] = 0
    for sign, value in zip((1, -1), probabilities, strict=True):
        probability[on_line, np.abs(series.candidates - sign * vector).sum(axis=1).argmin()] = value
    network.burgers = np.where(on_line[:, None], np.nan, network.burgers)
    network.series = replace(series, probability=probability)
    return network


def _series_of_images(scans, error_nm):
    series = scans.series
    matches = []
    for scan, row in zip(SCAN_OF_IMAGE, ROW_OF_IMAGE, strict=True):
        match = series.matches[scan]
        rows = {name: getattr(match, name)[[row]] for name in ("measured", "simulated", "angles")}
        matches.append(replace(match, **rows))
    positions = series.positions[:, SCAN_OF_IMAGE]
    return replace(
        series,
        reflections=series.reflections[SCAN_OF_IMAGE],
        azimuths=series.azimuths[SCAN_OF_IMAGE],
        steps=series.steps[SCAN_OF_IMAGE],
        shapes=series.shapes[SCAN_OF_IMAGE],
        shared_fraction=0.8 * (SIDE * BINNING / 256) ** 2,
        positions=positions,
        visibility=np.full(positions.shape[:2], 0.9, np.float32),
        g_dot_b=series.g_dot_b[:, SCAN_OF_IMAGE],
        images=tuple(1 + match.measured[0] for match in matches),
        matches=tuple(matches),
        prediction=_prediction(positions, scans.line_index, error_nm),
        _fit_arrays={},
    )


def _prediction(positions, line_index, error_nm):
    n_points, n_images, _ = positions.shape
    predicted = positions.transpose(1, 0, 2).reshape(-1, 2).astype(float)
    tangents = np.gradient(predicted, axis=0)
    normals = tangents[:, ::-1] * [-1, 1] / np.linalg.norm(tangents, axis=1, keepdims=True)
    errors = np.random.default_rng(0).normal(0, 1.5 * error_nm, (len(predicted), 1))
    line = np.tile(line_index, n_images)
    is_inner = (line == np.roll(line, 1)) & (line == np.roll(line, -1))
    is_inner &= ((predicted >= 0) & (predicted <= SIDE - 1)).all(axis=1)
    return Prediction(
        image=np.repeat(np.arange(n_images), n_points)[is_inner],
        line=line[is_inner],
        predicted=predicted[is_inner],
        seen=(predicted + normals * errors / STEP)[is_inner],
        flat=(predicted + normals * 5.0 / STEP)[is_inner],
        steps=np.full(n_images, STEP),
    )


def _record_of_images(scans):
    of_scans = scans.provenance["Stereo"]["Series"]
    from_given_px = np.diag([1 / BINNING] * 3 + [1.0])
    from_given_px[:2, 3] = -CORNER
    poses = np.reshape(of_scans["poses"], (-1, 3, 4))[SCAN_OF_IMAGE] @ from_given_px
    return {
        "kind": "images",
        "names": NAMES,
        "crystal": "Ni",
        "g": [of_scans["g"][scan] for scan in SCAN_OF_IMAGE],
        "zone_axis": [["[023]", "[134]", "[112]"][scan] for scan in SCAN_OF_IMAGE],
        "tilt": [0.0, 10.0, 11.0, 18.0, 25.0, 31.0],
        "convergence_angle": [10.0] * 6,
        "collection_angle": 12.0,
        "binning": [BINNING] * 6,
        "deviation_mrad": [2.1, 1.4, -0.8, 3.0, 2.2, 5.1],
        "holder_angles": [[0, 0], [10, 0], [-3, 11], [8, 16], [12, -22], [21, -24]],
        "holder_axis": 0.0,
        "g_azimuth": [90.0] * 6,
        "reindexed": [],
        "is_holder_checked": True,
        "registered_by": "texture",
        "thickness_nm": THICKNESS,
        "thickness_error_nm": 4.0,
        "courses": "contrast",
        "length_error": 0.03,
        "explained": [of_scans["explained"][scan] for scan in SCAN_OF_IMAGE],
        "poses": poses.ravel(),
        "split_width_nm": 0.0,
        "foil_slope": [0.0, 0.0],
        "relaxed_faces": False,
        "visible_fraction": 1.0,
        "min_probability": 0.8,
        "fingerprints": [f"image {number}" for number in range(6)],
    }
