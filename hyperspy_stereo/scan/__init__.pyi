import hyperspy_stereo.image.bad_pixels

from .dead_pixels import dead_for_moving_masks as dead_for_moving_masks
from .dead_pixels import describe_lost_frames as describe_lost_frames
from .dead_pixels import find_dead_pixels as find_dead_pixels
from .dead_pixels import lost_frames as lost_frames
from .dead_pixels import without_lost_frames as without_lost_frames
from .descan import ScanParts as ScanParts
from .descan import fit_descan as fit_descan
from .descan import fit_moving_disc as fit_moving_disc
from .descan import steady_mean as steady_mean
from .descan import sum_parts as sum_parts
from .detectors import default_radius as default_radius
from .detectors import detector_masks as detector_masks
from .detectors import incidence_of as incidence_of
from .detectors import layout_positions as layout_positions
from .detectors import segment_masks as segment_masks
from .detectors import slit_semi_axes as slit_semi_axes
from .disc import Disc as Disc
from .disc import fit_disc as fit_disc
from .kikuchi import kikuchi_azimuth as kikuchi_azimuth
from .projection import project as project
from .rectified import inside_scan as inside_scan
from .rectified import rectified_frame as rectified_frame
from .rectified import rectify as rectify
from .rotation import RotationFit as RotationFit
from .rotation import fit_rotation as fit_rotation
from .rotation import scan_rotation as scan_rotation
from .slit import Slit as Slit
from .slit import clearest_slit as clearest_slit

filled = hyperspy_stereo.image.bad_pixels.filled
