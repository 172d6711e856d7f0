"""Spectra of single particles."""

import numpy as np
import pytest
from hyperspy.signals import Signal1D, Signal2D

from hyperspy_stereo import AlignmentWarning, ParticleCloud, StereoPair


@pytest.mark.parametrize("lazy", [False, True])
def test_each_particle_has_its_own_spectrum(lazy):
    energy, rng = np.arange(60), np.random.default_rng(0)
    y, x = np.mgrid[:30, :40] * 2.0  # nm
    cloud = ParticleCloud([[20, 20, 5], [60, 30, -5], [41, 50, 0]], [7, 9, 0.5], units="nm")
    data = rng.poisson(1.0, (30, 40, 60)).astype(float)
    for number, ((px, py, _), radius) in enumerate(zip(cloud.points, cloud.radius, strict=True)):
        inside = (x - px) ** 2 + (y - py) ** 2 < max(radius, 1.2) ** 2
        data[inside] += 5 * np.exp(-((energy - 15 * (number + 1)) ** 2) / 8)
    image = Signal1D(data)
    for axis in image.axes_manager.navigation_axes:
        axis.scale, axis.units = 2.0, "nm"
    image.axes_manager[2].scale = 0.01
    spectra = cloud.spectra(image.as_lazy() if lazy else image)
    assert isinstance(spectra, Signal1D) and spectra._lazy == lazy
    assert np.asarray(spectra.data).argmax(axis=1) == pytest.approx([15, 30, 45], abs=2)
    assert spectra.axes_manager.signal_axes[0].scale == 0.01
    assert spectra.metadata.Stereo.positions_summed[2] == 1


def test_other_signals_and_units_are_refused():
    cloud = ParticleCloud([[2, 2, 0]], [1.0], units="nm")
    with pytest.raises(ValueError, match="two navigation axes and one signal axis"):
        cloud.spectra(Signal2D(np.ones((4, 4, 4))))
    with pytest.raises(ValueError, match="calibrate both"):
        cloud.spectra(Signal1D(np.ones((4, 4, 4))))


@pytest.mark.parametrize("lazy", [False, True])
def test_cropped_views_and_spectra_meet_by_their_axes(lazy):
    y, x = np.mgrid[:128, :128]
    spots = [
        np.exp(-((x - a) ** 2 + (y - b) ** 2) / 18) for a, b in ((60, 70), (100, 55), (90, 105))
    ]
    noise = np.random.default_rng(0).normal(0, 0.02, (2, 128, 128))
    pair = StereoPair.from_images(*(sum(spots) + noise), 6, "tiltless", 1.0, "nm")
    cloud = pair.isig[40:, 30:].detect_particles().reconstruct()
    image = Signal1D(np.stack(spots, axis=-1))
    for axis in image.axes_manager.navigation_axes:
        axis.units = "nm"
    if lazy:
        image = image.as_lazy()
        image.data = image.data.rechunk((35, 50, 2))
    for part in (image, image.inav[40:, 30:]):
        sums = np.asarray(cloud.spectra(part).data)
        assert sorted(sums.argmax(axis=1)) == [0, 1, 2]
        assert sums.max(axis=1).min() > 40
    with pytest.warns(AlignmentWarning, match="2 of 3 particles"):
        cloud.spectra(image.inav[:75, :])


def test_the_live_time_is_that_of_all_positions():
    image, name = (
        Signal1D(np.ones((30, 30, 2))),
        "Acquisition_instrument.TEM.Detector.EDS.live_time",
    )
    image.metadata.set_item(name, 0.01)
    spectra = ParticleCloud([[8, 8, 0], [20, 20, 0]], [2.0, 5.0]).spectra(image)
    np.testing.assert_allclose(spectra.data[:, 0] / spectra.metadata.get_item(name), 100)


def test_the_spectrum_of_a_rod_is_summed_within_its_outline():
    y, x = np.indices((80, 80)) - 40
    along, across = (x + y) / np.sqrt(2), (y - x) / np.sqrt(2)
    is_rod = (np.abs(along) < 25) & (np.abs(across) < 5)
    outline = [is_rod.sum(), 4 * along[is_rod].std(), 4 * across[is_rod].std(), 45, 0.4]
    cloud = ParticleCloud([[40, 40, 0]], radius=[12.6], outline=[outline])
    inside, outside = cloud.spectra(Signal1D(np.dstack([is_rod, ~is_rod]))).data[0]
    assert inside > 0.93 * is_rod.sum() and outside < 0.07 * is_rod.sum()
