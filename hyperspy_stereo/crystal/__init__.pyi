from .orientation import FoilOrientation as FoilOrientation
from .structure import Crystal as Crystal
from .structure import crystal as crystal
