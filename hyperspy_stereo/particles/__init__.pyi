import hyperspy_stereo.signals.results.cloud

from .detection.classical import contour_particles as contour_particles
from .detection.classical import hough_particles as hough_particles
from .detection.matched import detect_particles as detect_particles
from .detection.scale import check_diameter as check_diameter
from .detection.scale import find_shape as find_shape
from .distribution.radial_distribution import RadialDistribution as RadialDistribution
from .fit import Cameras as Cameras
from .fit import one_view as one_view
from .fit import position_bound as position_bound
from .matching import ParticleMatch as ParticleMatch
from .matching import ViewErrors as ViewErrors
from .profile import Detections as Detections
from .profile import ParticleShape as ParticleShape
from .reconstruction import reconstruct_particles as reconstruct_particles

ParticleCloud = hyperspy_stereo.signals.results.cloud.ParticleCloud
