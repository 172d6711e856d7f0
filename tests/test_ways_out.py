"""Other programs take what docs/ways_out.md hands them; each is tried where it is installed."""

import numpy as np
import pytest
from hyperspy.signals import Signal2D

from hyperspy_stereo import ParticleCloud, StereoPair


def test_etspy_takes_a_tilt_series():
    etspy = pytest.importorskip("etspy.api")  # brings CUDA libraries, so make does not install it
    series = StereoPair(np.random.default_rng(0).random((3, 32, 32)))
    series.set_incidence([-50, 0, 50], "tilt")
    tilts = np.degrees(series.incidence[:, 0] / 1000)
    stack = etspy.TomoStack(Signal2D(series.data.swapaxes(1, 2)), tilts=tilts[:, None])
    np.testing.assert_allclose(stack.tilts.data.ravel(), [-50, 0, 50])


def test_exspy_quantifies_the_spectra_of_particles():
    signals = pytest.importorskip("exspy.signals")
    energy = np.arange(1000) / 100
    iron, nickel = (np.exp(-(((energy - line) / 0.06) ** 2)) for line in (6.404, 7.478))
    share = np.where(np.indices((20, 20))[1] < 10, 0.8, 0.3)[..., None]
    si = signals.EDSTEMSpectrum(100 * (share * iron + (1 - share) * nickel))
    si.axes_manager[-1].scale, si.axes_manager[-1].units = 0.01, "keV"
    si.set_microscope_parameters(beam_energy=200)
    si.set_lines(["Fe_Ka", "Ni_Ka"])
    spectra = ParticleCloud([[4, 9, 0], [15, 9, 0]], radius=[3, 3]).spectra(si)
    found = spectra.quantification(spectra.get_lines_intensity(), "CL", [1, 1], "weight")
    np.testing.assert_allclose(found[0].data, [80, 30], atol=1)
