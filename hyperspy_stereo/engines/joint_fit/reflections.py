"""The name of a recording's reflection, and how far two recordings may be tilted."""

from __future__ import annotations

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.orientation import FoilOrientation


def reflection_label(foil: FoilOrientation) -> str:
    """Return the indices of a foil's g, such as (1-11)."""
    return plane_label(foil.g, foil.crystal.hexagonal)
