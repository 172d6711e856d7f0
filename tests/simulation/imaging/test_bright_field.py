"""The image of a round detector."""

from dataclasses import replace

import numpy as np

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.simulation import Microscope
from hyperspy_stereo.simulation.imaging import bright_field
from hyperspy_stereo.simulation.specimens.deformed import deformed_foil
from hyperspy_stereo.simulation.specimens.remounting import remount_foil


def test_a_bent_foil_has_no_stripes_that_a_finer_probe_would_lack(monkeypatch):
    orientation, field = FoilOrientation("Ni", (1, 1, 2), (2, -2, 0)), (96.0, 8.0)
    foil = deformed_foil(np.random.default_rng(0), orientation, (120, 120), 190, 200, 0, 1e-4, 0)
    foil = replace(foil, specimen=replace(foil.specimen, dislocations=(), kinds=(), spots=()))
    mounted = remount_foil(foil, orientation, 0.01, np.zeros(2), field)
    bend = np.outer([1, 0, 0], [0, 0.01, 0]) + np.outer([0, 1, 0], [0.01, 0, 0])
    mounted = replace(mounted, specimen=replace(mounted.specimen, bend=bend))
    microscope = Microscope(convergence_angle=12, pixel_size=4.0)

    image = bright_field.simulate_bright_field(mounted, microscope, 18, (2, 24))
    monkeypatch.setattr(bright_field, "INCIDENCES_PER_FRINGE", 5.0)
    finer = bright_field.simulate_bright_field(mounted, microscope, 18, (2, 24))
    assert (image / finer).std() < 0.0035  # 0.0055 with one direction per fringe
