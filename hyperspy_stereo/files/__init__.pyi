from .merlin import seam_cross as seam_cross
