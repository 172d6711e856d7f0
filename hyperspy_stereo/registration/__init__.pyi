from .pair import Alignment as Alignment
from .pair import align_tilted as align_tilted
