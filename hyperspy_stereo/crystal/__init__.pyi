import hyperspy_stereo.series.pairs.result

from .orientation import FoilOrientation as FoilOrientation
from .structure import Crystal as Crystal
from .structure import crystal as crystal

combine_reflections = hyperspy_stereo.series.pairs.result.combine_reflections
