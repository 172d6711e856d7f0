from .matched import detect_particles as detect_particles
from .matched import without as without
