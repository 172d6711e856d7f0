from .structure import Crystal as Crystal
from .structure import crystal as crystal
