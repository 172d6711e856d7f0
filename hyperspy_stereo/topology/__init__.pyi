import hyperspy_stereo.topology.results

from .comparison import Comparison as Comparison
from .comparison import MaskTopology as MaskTopology
from .comparison import compare as compare
from .comparison import mask_topology as mask_topology
from .degradations import DEGRADATIONS as DEGRADATIONS
from .degradations import degrade as degrade
from .descriptors import describe_mask as describe_mask
from .descriptors import persistence_images as persistence_images
from .diagrams import betti_difference as betti_difference
from .diagrams import bottleneck as bottleneck
from .diagrams import diagrams as diagrams
from .diagrams import prune as prune
from .diagrams import relative as relative
from .diagrams import shorten as shorten
from .diagrams import sliced_wasserstein as sliced_wasserstein
from .diagrams import wasserstein as wasserstein
from .filtrations import FAMILIES as FAMILIES
from .filtrations import default_centres as default_centres
from .filtrations import default_directions as default_directions
from .filtrations import density_filtration as density_filtration
from .filtrations import dilation_filtration as dilation_filtration
from .filtrations import filtration_names as filtration_names
from .filtrations import filtrations as filtrations
from .filtrations import height_filtration as height_filtration
from .filtrations import radial_filtration as radial_filtration
from .masks import centre_line as centre_line
from .masks import centre_line_scores as centre_line_scores
from .masks import connectivity as connectivity
from .score import MaskScores as MaskScores
from .score import ScoreSettings as ScoreSettings
from .score import score_masks as score_masks
from .voxels import volume_around as volume_around
from .voxels import voxelise as voxelise
from .weights import DegradationTable as DegradationTable
from .weights import ScoreWeights as ScoreWeights
from .weights import degradation_table as degradation_table
from .weights import fit_weights as fit_weights
from .weights import load_weights as load_weights
from .weights import save_weights as save_weights
from .weights import shipped_weights as shipped_weights

ConditionRanking = hyperspy_stereo.topology.results.ConditionRanking
NetworkTopology = hyperspy_stereo.topology.results.NetworkTopology
TopologyScore = hyperspy_stereo.topology.results.TopologyScore
