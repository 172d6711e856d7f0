"""A small foil with one line in a slip plane, whose views the model itself has made."""

from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.curves import Curve
from hyperspy_stereo.engines.refinement.foil import Foil
from hyperspy_stereo.engines.refinement.misfit import Measurement
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.engines.refinement.search import Search
from hyperspy_stereo.engines.refinement.vectors import Vectors
from hyperspy_stereo.engines.refinement.views import BandViews, scan_positions

NICKEL = FoilOrientation("Ni", (0, 3, 2), (2, 0, 0), azimuth=90)
SIDE, STEP, N_ROWS, NOISE, GAIN = 40, 3.0, 9, 0.025, 0.5
HALF_THICKNESS, APERTURE_MRAD = 70.0, 50.0


def blank_views():
    shape = SIDE * SIDE, N_ROWS
    return BandViews(
        contrast=np.zeros(shape, np.float32),
        noise=np.full(N_ROWS, NOISE),
        coverage=np.ones(shape, np.float32),
        shape=(SIDE, SIDE),
        step=STEP,
        normal=np.array([0.0, 1.0]),
        slope=np.zeros(2),
        across=3.3e-3 * (np.arange(N_ROWS) - N_ROWS // 2),
        resolution=2.2e-3,
        defocus=150.0,
        aperture=1e-3 * APERTURE_MRAD,
    )


def indifferent_cores(exit_face):
    """A volume that prefers no depth and no sign, and has its exit face at some depth in nm."""
    per_nm = np.tan(APERTURE_MRAD / 1000) / STEP
    faces = np.ones((2, SIDE, SIDE)) * per_nm * np.reshape([-HALF_THICKNESS, exit_face], (2, 1, 1))
    volume = CoreVolume(
        probability=np.full((40, SIDE, SIDE), 1 / 40, np.float32),
        halves=np.zeros((2, 10, SIDE, SIDE), np.float32),
        orientation=np.zeros((7, 10, SIDE, SIDE), np.float32),
        first_depth=-97.5 * per_nm,
        binning=1,
        electrons=1e4,
        plane_spacing=20 * per_nm,
        faces=faces,
        spots=np.zeros((10, SIDE, SIDE)),
        regions=np.zeros((3, SIDE, SIDE)),
    )
    return ScanCores.of(volume, np.eye(2, 3), STEP, APERTURE_MRAD)


@pytest.fixture(scope="package")
def scene():
    vectors = Vectors(NICKEL, Row.of_foil(NICKEL, 200))
    candidate = vectors.candidates[0]
    normal = max(candidate.glide_normals, key=lambda n: abs(n[2]))
    along = np.linspace(-30, 147, 60)
    xy = np.column_stack([along, 35 + 0.3 * along + 0.001 * along**2])
    path = np.column_stack([xy, 25 - (xy - xy.mean(axis=0)) @ normal[:2] / normal[2]])

    views = blank_views()
    positions = scan_positions(views.shape, STEP)
    faces = np.outer([-HALF_THICKNESS, HALF_THICKNESS], np.ones(len(positions)))
    model = Model(views, vectors.row, Foil.through(views.size, positions, faces), 0.3)

    def views_of(*curves):
        blank = Measurement(views)
        image = blank.image(model, blank.phases(model, curves))
        noise = np.random.default_rng(1).normal(0, NOISE, image.shape)
        contrast = GAIN * (image / image.mean(axis=0) - 1) + noise
        return replace(views, contrast=contrast.astype(np.float32))

    curve = Curve(path, candidate.vector)
    measured = views_of(curve)

    def search(
        points, exit_face=HALF_THICKNESS, seen=measured, joins=(), sigma=25.0, thickness=None
    ):
        sigmas, cores = np.full(len(points), sigma), indifferent_cores(exit_face)
        return Search(
            seen, [points], [sigmas], np.reshape(joins, (-1, 2)), cores, vectors, thickness
        )

    return SimpleNamespace(
        vectors=vectors,
        model=replace(model, views=measured),
        measurement=Measurement(measured),
        curve=curve,
        points=path[(along > 0) & (along < STEP * (SIDE - 1))],
        gain=GAIN,
        views_of=views_of,
        search=search,
    )
