"""Tiled images agree with the exact strain and with inclined rays, in every mode."""

from dataclasses import replace

import numpy as np
import pytest

from benchmarks.fields.slip_field import fill_with_slip
from benchmarks.specimens.ion_milling import Curtains
from benchmarks.specimens.microstructure import with_features
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.datasets.image_trial import simulate_image_trial
from hyperspy_stereo.image.inputs.modes import MODES, has_dark_lines
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.simulation import Microscope
from hyperspy_stereo.simulation.contrast.column_field import displacement_steps
from hyperspy_stereo.simulation.contrast.tile_strain import StrainSources
from hyperspy_stereo.simulation.imaging.bright_field import simulate_bright_field
from hyperspy_stereo.simulation.imaging.micrograph import simulate_micrograph
from hyperspy_stereo.simulation.specimen import Boundary
from hyperspy_stereo.simulation.specimens.deformed import deformed_foil
from hyperspy_stereo.simulation.specimens.remounting import remount_foil

LEVEL = FoilOrientation("Ni", (0, 3, 4), (2, 0, 0))


def test_an_unknown_mode_is_refused():
    with pytest.raises(ValueError, match="WB-TEM"):
        simulate_image_trial("Ni", mode="HAADF")


@pytest.mark.slow
def test_a_tile_has_the_strain_of_all_lines_of_a_sagging_foil():
    rng = np.random.default_rng(0)
    empty = replace(deformed_foil(rng, LEVEL, (700, 700), 150, 200, 0, 0, 0), sag=10)
    assert empty.faces_at(0, 350)[0] == pytest.approx(10)
    foil = fill_with_slip(rng, empty, LEVEL, 8e-5)
    assert set(foil.specimen.kinds) == {"network", "pile-up", "threading", "line"}
    sources, basis = StrainSources.of_foil(foil), 5 * np.eye(2, 3)
    grid = 300 + 3.0 * np.arange(32), 300 + 3.0 * np.arange(32), 3.0 * np.arange(50)
    exact = displacement_steps(sources.segments, basis, sources.poisson_ratio, *grid)
    assert np.abs(np.cumsum(sources.sum_steps(basis, *grid) - exact, axis=0)).max() < 0.03


@pytest.mark.slow
def test_tiles_agree_with_inclined_rays_unless_the_vectors_are_reversed():
    foil = deformed_foil(np.random.default_rng(1), LEVEL, (150, 150), 120, 200, 0, 2e-4, 0)
    tilted = remount_foil(foil, FoilOrientation("Ni", (0, 3, 5), (2, 0, 0)), 0.02, np.ones(2))
    microscope = Microscope(convergence_angle=8, pixel_size=3.0, focus_depth=60)
    reference = simulate_bright_field(tilted, microscope, 8, (40, 48))
    sources, correlations = StrainSources.of_foil(foil), []
    for sign in (1, -1):
        signed = replace(sources, segments=sources.segments * [[1], [1], [sign]])
        image = simulate_micrograph(tilted, signed, microscope, "BF-STEM", (40, 48))
        correlations.append(np.corrcoef(image.ravel(), reference.ravel())[0, 1])
    assert correlations[0] > 0.9
    assert correlations[1] < 0.7


@pytest.mark.slow
@pytest.mark.parametrize("feature", ["faults", "precipitates", "cavities"])
def test_tiles_agree_with_inclined_rays_on_faults_and_inclusions(feature):
    rng = np.random.default_rng(1)
    empty = deformed_foil(rng, LEVEL, (150, 150), 120, 200, 0, 0, 0)
    empty = replace(empty, specimen=replace(empty.specimen, spots=()))
    foil = with_features(rng, empty, LEVEL, [feature])
    orientation = FoilOrientation("Ni", (0, 3, 5), (2, 0, 0))
    microscope = Microscope(convergence_angle=8, pixel_size=3.0, focus_depth=60)
    tiled, reference = [], []
    for each in (foil, empty):
        tilted = remount_foil(each, orientation, 0.02, np.ones(2))
        sources = StrainSources.of_foil(each)
        tiled.append(simulate_micrograph(tilted, sources, microscope, "BF-STEM", (40, 48)))
        reference.append(simulate_bright_field(tilted, microscope, 8, (40, 48)))
    changes = [np.subtract(*images).ravel() for images in (tiled, reference)]
    assert np.corrcoef(changes)[0, 1] > 0.8


@pytest.mark.slow
def test_curtains_stripe_a_foil_and_beyond_its_boundary_is_vacuum():
    rng = np.random.default_rng(0)
    foil = deformed_foil(rng, LEVEL, (190, 190), 120, 200, 0, 0, 0)
    foil = replace(foil, boundary=Boundary([130, 0, 60], [1, 0, 0]))
    tilted = remount_foil(foil, LEVEL, 0.02, np.zeros(2))
    relief = replace(Curtains.draw(rng), angle=0.0).map_relief(tilted, (64, 64), 3.0)
    settings = StrainSources.of_foil(foil), Microscope(pixel_size=3.0), "BF-TEM", (64, 64)
    plain, milled = (simulate_micrograph(tilted, *settings, 1, each) for each in (None, relief))
    assert plain[:, 48:] == pytest.approx(1, abs=0.01) and plain[:, :40].max() < 0.9
    down, right = np.gradient((milled - plain)[:, :40])
    assert down.std() > 3 * right.std()


@pytest.mark.long
@pytest.mark.parametrize("mode", MODES[1:])
def test_a_trial_shows_its_lines_dark_or_bright(mode):
    reflections = [((0, 1, 1), (2, 0, 0))]
    images, notes, truth = simulate_image_trial(
        "Ni", mode=mode, reflections=reflections, step=3.0, scan_shape=(64, 64)
    )
    assert notes["mode"] == mode
    assert "convergence_angle" not in notes
    xy = np.vstack([truth.lines[index] for index in np.flatnonzero(truth.is_visible)])[:, :2] / 3
    on_lines = nearest_values(images[0].data, xy[((xy > 0) & (xy < 63)).all(axis=1)])
    assert (on_lines.mean() < np.median(images[0].data)) == has_dark_lines(mode)
