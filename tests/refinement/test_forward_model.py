"""The fitted model against the exact fields and against the simulator."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.refinement.beams import Row, strong_beams
from hyperspy_stereo.engines.refinement.displacement import add_line_phases, segment_table
from hyperspy_stereo.engines.refinement.misfit import Fit, Measurement, Window
from hyperspy_stereo.engines.refinement.rays import Rays
from hyperspy_stereo.simulation.contrast.row_propagation import TILE, propagate_beams, slice_tables
from hyperspy_stereo.simulation.contrast.segment_field import phase_steps, segments_of
from hyperspy_stereo.simulation.dislocation import Dislocation

NICKEL = FoilOrientation("Ni", (0, 3, 2), (2, 0, 0), azimuth=90)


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
    assert strong_beams(row, np.zeros(1), 1, 1).incidence.shape == (1, n_beams)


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


def test_the_true_line_explains_all_at_the_true_gain(scene):
    fit = Fit(scene.measurement, scene.model, [scene.curve])
    assert fit.explained == pytest.approx(1, abs=0.06)
    assert fit.gain == pytest.approx(scene.gain, abs=0.02)
    opposite = replace(scene.curve, burgers=-scene.curve.burgers)
    assert Fit(scene.measurement, scene.model, [opposite]).explained < 0.5


def test_vacuum_does_not_count_as_a_part_without_noise(scene):
    views = scene.model.views
    is_foil = np.arange(len(views.contrast))[:, None] < len(views.contrast) // 2
    views = replace(views, contrast=is_foil * views.contrast, coverage=is_foil * views.coverage)
    fit = Fit(Measurement(views), replace(scene.model, views=views), [scene.curve])
    assert np.median(fit.weights[is_foil]) > 0.95


def test_a_window_predicts_the_change_of_the_whole_misfit(scene):
    fit = Fit(scene.measurement, scene.model, [scene.curve])
    moved = replace(scene.curve, path=scene.curve.path + np.array([0, 1.0, 3.0]))
    rays, _ = scene.search(scene.points).state.tracks[0].rays_around(scene.model.views, 25)
    window = Window(fit, rays, [scene.curve])
    before, after = window.misfits(np.array([window.present, window.contrast_of([moved])]))

    measurement = scene.measurement
    image = measurement.image(scene.model, measurement.phases(scene.model, [moved]))
    residual = fit.whitened(measurement.data - fit.gain * measurement.comparable(image))
    change = (np.sum(residual**2) - np.sum(fit.residual**2)) / 2
    assert np.sum(after - before) == pytest.approx(change, rel=0.1)


def test_partials_and_their_fault_add_up_to_the_whole_line(scene):
    """Each ray gains the same phase but for whole turns, also between the partials."""
    model, split = scene.model, scene.vectors.curve(scene.curve.path, 1, 0, 9.0)
    rays = Rays.through(np.column_stack([np.arange(40), np.full(40, 20)]), model.views)
    slices = model.slices(rays)
    turns = [model.phase(rays, [curve], slices).sum(axis=1) for curve in (scene.curve, split)]
    assert split.splitting is not None
    assert np.abs((turns[0] - turns[1] + 0.5) % 1 - 0.5).max() < 0.08


def test_the_compiled_step_is_a_product_of_matrices():
    rng = np.random.default_rng(0)
    half = np.linalg.qr(rng.normal(size=(2, 5, 5)) + 1j * rng.normal(size=(2, 5, 5)))[0]
    phase = rng.uniform(-0.5, 0.5, (1, 6, TILE)).astype(np.float32)
    waves = np.zeros((2, 5, TILE), complex)
    waves[:, 1] = 1
    for turns in phase[0, :5]:
        waves = half @ half @ (np.exp(2j * np.pi * np.outer(range(5), turns)) * waves)
    entries = np.zeros((1, TILE), np.float32)
    images = propagate_beams(phase, entries, entries + 5, slice_tables(half, np.ones(2, int)))
    np.testing.assert_allclose(images[:, :, 0], np.abs(waves) ** 2, atol=1e-4)
