"""A pair of views that loads at once; it needs neither the simulator nor pyxem."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hyperspy_stereo.signals.stereo_pair import StereoPair


def stereo_pair() -> StereoPair:
    """Two tilt-less views of dislocations, 6 degrees apart; read from a file of the package.

    They have 256 x 256 pixels of 1 nm and are those of
    :func:`~hyperspy_stereo.datasets.example_stereo_pair`, which also returns the true lines.

    Examples
    --------
    >>> stereo_pair()
    <StereoPair, title: example stereo pair, dimensions: (2|256, 256), stereo angle 6°, 1 nm/px>
    """
    from hyperspy.api import load

    return load(Path(__file__).with_name("stereo_pair.hspy"))
