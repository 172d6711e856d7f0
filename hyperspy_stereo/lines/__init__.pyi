import hyperspy_stereo.image.ridge_detector
import hyperspy_stereo.lines.matching.match
import hyperspy_stereo.lines.matching.scm.disparity
import hyperspy_stereo.lines.matching.scm.network
import hyperspy_stereo.signals.results.network

from .matches import CurveMatch as CurveMatch
from .matches import MatchedLines as MatchedLines
from .matches import MatchSettings as MatchSettings
from .matches import MatchStatus as MatchStatus
from .matches import ViewPoints as ViewPoints

DislocationNetwork = hyperspy_stereo.signals.results.network.DislocationNetwork
load_network = hyperspy_stereo.lines.matching.scm.disparity.load_network
raw_disparity = hyperspy_stereo.lines.matching.scm.disparity.raw_disparity
refine_disparity = hyperspy_stereo.lines.matching.scm.disparity.refine_disparity
scm_disparity = hyperspy_stereo.lines.matching.scm.disparity.scm_disparity
SCMNet = hyperspy_stereo.lines.matching.scm.network.SCMNet
ridge_probability = hyperspy_stereo.image.ridge_detector.ridge_probability
match_views = hyperspy_stereo.lines.matching.match.match_views
