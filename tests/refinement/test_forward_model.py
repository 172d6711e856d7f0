"""The fitted model against the exact fields and against the simulator."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.refinement.beams import Row, strong_beams
from hyperspy_stereo.refinement.curves import Curve
from hyperspy_stereo.refinement.displacement import add_line_phases, segment_table
from hyperspy_stereo.refinement.foil import Foil
from hyperspy_stereo.refinement.misfit import Fit, Measurement
from hyperspy_stereo.refinement.model import Model, Rays
from hyperspy_stereo.refinement.moves.relaxation import relax_all
from hyperspy_stereo.refinement.vectors import Vectors
from hyperspy_stereo.refinement.views import BandViews
from hyperspy_stereo.simulation.contrast.row_propagation import TILE, propagate_beams
from hyperspy_stereo.simulation.contrast.segment_field import phase_steps, segments_of
from hyperspy_stereo.simulation.dislocation import Dislocation

NICKEL = FoilOrientation("Ni", (0, 3, 2), (2, 0, 0), azimuth=90)
SIDE, STEP = 32, 3.0


@pytest.mark.parametrize(
    ("crystal", "zone", "g", "first", "n_beams"),
    [
        ("Ni", (0, 3, 2), (4, 0, 0), [2, 0, 0], 4),
        ("TiAl", (1, 1, 0), (0, 0, 2), [0, 0, 1], 7),
        ("Mg", (1, 0, 0), (0, 0, 2), [0, 0, 2], 4),
    ],
)
def test_a_row_begins_at_its_first_allowed_reflection(crystal, zone, g, first, n_beams):
    row = Row.of_foil(FoilOrientation(crystal, zone, g), 200)
    assert row.hkl.tolist() == first
    assert strong_beams(row, np.zeros(1), 1, 1).directions.shape == (1, n_beams)


def test_the_phase_of_a_bent_line_is_that_of_the_exact_field():
    points = np.array([[0, 0, 40], [14, 3, 50], [25, 12, 55.0]])
    g, burgers = np.array([4.0, 2.5, 0.1]), np.array([0.2, 0.08, 0.12])
    x, y = np.random.default_rng(0).uniform(-10, 25, (2, 1, TILE)).astype(np.float32)
    phase = np.zeros((1, 30, TILE), np.float32)
    table = segment_table(points, burgers, g, 0.3)
    add_line_phases(phase, x, y, np.zeros(2, np.float32), 0.0, 4.0, table, g.astype(np.float32))

    segments = segments_of([Dislocation(points, burgers, False)])
    for ray in range(TILE):
        path = np.column_stack([np.full((31, 2), (x[0, ray], y[0, ray])), 4.0 * np.arange(31)])
        exact = phase_steps(path, segments, g, 0.3) / (2 * np.pi)
        np.testing.assert_allclose(phase[0, :, ray].cumsum(), exact.cumsum(), atol=0.01)


def test_only_the_thickness_of_a_perfect_crystal_counts_and_no_electron_is_lost():
    beams = strong_beams(Row.of_foil(NICKEL, 200), np.array([-5e-3, 2e-3]), 1.0, 0.0)
    entries = np.linspace(0, 5, TILE, dtype=np.float32)[None]
    images = propagate_beams(
        np.zeros((1, 30, TILE), np.float32), entries, entries + 20, beams.tables
    )
    np.testing.assert_allclose(images.sum(axis=1), 1, atol=0.02)
    assert np.ptp(images, axis=-1).max() < 0.05


@pytest.fixture(scope="module")
def scene():
    """A model, a line in a slip plane, and its noisy views."""
    vectors = Vectors(NICKEL, Row.of_foil(NICKEL, 200))
    normal = max(vectors.candidates[0].glide_normals, key=lambda n: abs(n[2]))
    along = np.linspace(-10, 103, 9)
    xy = np.column_stack([along, 25 + 0.3 * along + 0.002 * along**2])
    depth = 25 - (xy - xy.mean(axis=0)) @ normal[:2] / normal[2]
    curve = Curve(np.column_stack([xy, depth]), vectors.vectors[0], tails=(True, True))

    shape = (SIDE * SIDE, 27)
    views = BandViews(
        contrast=np.zeros(shape, np.float32),
        noise=np.full(27, 0.04),
        valid=np.ones(shape, bool),
        shape=(SIDE, SIDE),
        step=STEP,
        normal=np.array([0.0, 1.0]),
        slopes=np.array([[-0.036, 0], [0, 0], [0.036, 0]]),
        across=np.tile(3.3e-3 * np.arange(-4, 5), (3, 1)),
        resolution=2.2e-3,
        defocus=150.0,
    )
    foil = Foil.flat(views.size, -70.0, 70.0)
    model = Model(views, vectors.row, foil, 0.3, vectors.glide_normals, 2.1e-3)
    (curve,) = foil.tidy([curve])
    blank = Measurement(views)
    image = blank.image(model, model.phase(blank.rays, [curve]), model.slices[0])
    noise = np.random.default_rng(1).normal(0, 0.04, shape)
    contrast = (0.5 * (image / image.mean(axis=0) - 1) + noise).astype(np.float32)
    views = replace(views, contrast=contrast)
    return Fit(Measurement(views), replace(model, views=views), [curve]), vectors


def test_the_true_line_explains_all_at_the_true_gain(scene):
    fit, _ = scene
    assert fit.explained == pytest.approx(1, abs=0.06)
    assert fit.gain == pytest.approx(0.5, abs=0.02)
    assert fit.of([fit.curves[0].opposite()]).explained < 0.5


def test_a_window_predicts_the_change_of_the_whole_misfit(scene):
    fit, _ = scene
    moved = fit.curves[0].moved(np.array([0, 1.0, 3.0]))
    window = fit.window_of(fit.curves[0], radius=25)
    whole = ((fit.measurement.data - fit.simulate(fit.model, [moved])) ** 2).sum()
    change = whole - (fit.residual**2).sum()
    assert window.trial([moved]).cost - window.current.cost == pytest.approx(change, rel=0.1)


def test_a_displaced_line_relaxes_to_its_place(scene):
    fit, _ = scene
    (true,) = fit.curves
    found = relax_all(relax_all(relax_all(fit.of([true.moved(np.array([0, 1.5, 5.0]))]))))
    nodes = found.curves[0].nodes[1:-1]
    distances = np.linalg.norm(nodes[:, None] - true.sampled(0.2), axis=2).min(axis=1)
    assert np.median(distances) < 0.7


def test_partials_and_their_fault_add_up_to_the_whole_line(scene):
    """Each ray gains the same phase but for whole turns, also between the partials."""
    fit, vectors = scene
    (whole,) = fit.curves
    split = vectors.applied(whole, 0, 9.0)
    rays = Rays.through(np.column_stack([np.arange(SIDE), np.full(SIDE, 16)]), fit.model.views)
    turns = [fit.model.phase(rays, [curve]).sum(axis=2) for curve in (whole, split)]
    assert split.splitting is not None
    assert np.abs((turns[0] - turns[1] + 0.5) % 1 - 0.5).max() < 0.08
