"""Atoms counted by a fit of the image that they make."""

import numpy as np
import pytest
from scipy.ndimage import gaussian_filter

from hyperspy_stereo import AtomicImage
from hyperspy_stereo.columns import (
    Optics,
    count_by_wave,
    exit_wave,
    find_lattice,
    image_of,
    projected,
)
from hyperspy_stereo.columns.image_model import ImageModel, Imaging
from hyperspy_stereo.columns.registration import placed
from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.datasets.atoms import _ceria
from hyperspy_stereo.simulation.crystallite import random_crystallite

SITES = np.array([[6.1, 7.9], [9.7, 8.3]])


def two_columns(optics):
    model = ImageModel(
        projected(crystal("CeO2")), SITES, [("Ce", "Ce")] * 2, (64, 64), 0.25, optics, 8
    )
    columns = np.array([[5.0, 3.0], [0, 0], [0, 0], [0, 0]])
    return model, columns, Imaging(60.0, 30.0, -9e4, 0.01, 0.0, 0.0, 1.0, 1 / 32, 1.0)


@pytest.mark.parametrize("energy", [300.0, 200.0])
def test_columns_that_scatter_alone_make_the_image_of_the_multislice(energy):
    ceria = projected(crystal("CeO2"))
    optics = Optics(defocus=60 - 3 * ceria.spacing, beam_energy=energy)
    model, columns, imaging = two_columns(optics)
    atoms = [(*SITES[k], z * ceria.spacing) for k in (0, 1) for z in range(k - 2, 3 - k)]
    about = {"debye_waller": ceria.debye_waller, "spacing": ceria.spacing, "tilt": (0.01, 0)}
    wave = exit_wave(atoms, ["Ce"] * 8, (192, 192), beam_energy=energy, grid=0.25 / 3, **about)
    exact = image_of(wave, optics, 0.25 / 3).reshape(64, 3, 64, 3).mean(axis=(1, 3)).ravel()
    assert np.std(model.image(columns, imaging) - exact) < 0.05 * exact.std()


def test_derivatives_are_those_of_the_image():
    model, columns, imaging = two_columns(Optics())
    own, _ = model.derivatives(columns, imaging, Imaging(*[0.01] * 9))
    for slope, step in zip(own.T.toarray(), np.eye(8).reshape(8, 4, 2) / 100, strict=True):
        change = 50 * (model.image(columns + step, imaging) - model.image(columns - step, imaging))
        assert np.std(slope - change) < 0.1 * change.std()


@pytest.mark.long
def test_counts_are_right_within_one_and_as_sure_as_stated():
    image, pixel, columns = _ceria()
    seen, steps = projected(crystal("CeO2")), []
    noisy = np.random.default_rng(0).poisson(image * 16) / 16
    lattice = find_lattice(columns[:, :2])
    found = count_by_wave(
        noisy,
        pixel,
        0.25,
        lattice.nearest(columns[:, :2])[1],
        seen,
        placed(seen, lattice),
        progress=steps.append,
    )
    error = found.probability.argmax(axis=1) - columns[:, 2]
    assert (np.abs(error) <= 1).mean() > 0.95 and (error == 0).mean() > 0.65
    assert abs(found.probability.max(axis=1).mean() - (error == 0).mean()) < 0.15
    assert 25 < found.optics.defocus < 75
    assert steps == sorted(steps) and steps[-1] == 1


@pytest.mark.long
def test_a_tilted_slab_is_not_taken_for_a_thin_one():
    ceria = projected(crystal("CeO2"))
    slab = random_crystallite(ceria, 32.0, 1, slab=True, vacancies=0.0, carbon=0.0)
    about = {"debye_waller": slab.debye_waller, "spacing": slab.spacing}
    wave = exit_wave(slab.atoms, slab.elements, (256, 256), tilt=(0.0, 0.05), **about)
    image = gaussian_filter(image_of(wave, Optics(defocus=80)), 3.0)[32:-32:2, 32:-32:2]
    counts = np.random.default_rng(0).poisson(image * 12)
    signal = AtomicImage(counts, axes=[{"scale": 0.25, "units": "Å", "size": 96} for _ in "yx"])
    with pytest.warns(UserWarning, match="thickness is open.*against tilt.*on the zone axis"):
        table = signal.detect_columns("HRTEM").count_atoms("CeO2", beam_energy=300).columns
    assert table["lowest"].median() <= np.median(slab.columns[:, 2]) <= table["highest"].median()
