import hyperspy_stereo.crystal.burgers
import hyperspy_stereo.crystal.extinction
import hyperspy_stereo.crystal.orientation
import hyperspy_stereo.crystal.own
import hyperspy_stereo.crystal.structure
import hyperspy_stereo.datasets.simulated

from .beam import TwoBeam as TwoBeam
from .contrast.columns import column_images as column_images
from .dislocation import Dislocation as Dislocation
from .dislocation import StackingFault as StackingFault
from .geometric.scan import GeometricScan as GeometricScan
from .geometric.scan import simulate_scan as simulate_scan
from .imaging.microscope import Counter as Counter
from .imaging.microscope import Microscope as Microscope
from .imaging.microscope import ScanNoise as ScanNoise
from .specimen import Boundary as Boundary
from .specimen import Specimen as Specimen
from .specimen import SurfaceSpot as SurfaceSpot
from .specimens.cutting import cut_foil as cut_foil
from .specimens.random import random_specimen as random_specimen
from .specimens.tilting import tilted_specimen as tilted_specimen
from .truth import Truth as Truth
from .truth import depth_errors as depth_errors
from .two_beam import bright_dark_field as bright_dark_field
from .two_beam import displacement_change as displacement_change
from .two_beam import perfect_crystal as perfect_crystal

burgers_vectors = hyperspy_stereo.crystal.burgers.burgers_vectors
g_dot_b_table = hyperspy_stereo.crystal.burgers.g_dot_b_table
slip_systems = hyperspy_stereo.crystal.burgers.slip_systems
extinction_parameters = hyperspy_stereo.crystal.extinction.extinction_parameters
FoilOrientation = hyperspy_stereo.crystal.orientation.FoilOrientation
crystal_from_cif = hyperspy_stereo.crystal.own.crystal_from_cif
crystal_from_lattice = hyperspy_stereo.crystal.own.crystal_from_lattice
crystal_from_phase = hyperspy_stereo.crystal.own.crystal_from_phase
crystal = hyperspy_stereo.crystal.structure.crystal
simulate_4dstem = hyperspy_stereo.datasets.simulated.simulate_4dstem
simulate_segments = hyperspy_stereo.datasets.simulated.simulate_segments
simulate_stereo_pair = hyperspy_stereo.datasets.simulated.simulate_stereo_pair
simulate_tilt_series = hyperspy_stereo.datasets.simulated.simulate_tilt_series
