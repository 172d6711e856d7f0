import hyperspy_stereo.engines.matching.match
import hyperspy_stereo.image.ridge_detector
import hyperspy_stereo.legacy.scm_matcher
import hyperspy_stereo.legacy.scm_net
import hyperspy_stereo.signals.results.network

from .matches import CurveMatch as CurveMatch
from .matches import MatchedLines as MatchedLines
from .matches import MatchSettings as MatchSettings
from .matches import MatchStatus as MatchStatus
from .matches import ViewPoints as ViewPoints

DislocationNetwork = hyperspy_stereo.signals.results.network.DislocationNetwork
load_network = hyperspy_stereo.legacy.scm_matcher.load_network
raw_disparity = hyperspy_stereo.legacy.scm_matcher.raw_disparity
refine_disparity = hyperspy_stereo.legacy.scm_matcher.refine_disparity
scm_disparity = hyperspy_stereo.legacy.scm_matcher.scm_disparity
SCMNet = hyperspy_stereo.legacy.scm_net.SCMNet
ridge_probability = hyperspy_stereo.image.ridge_detector.ridge_probability
match_views = hyperspy_stereo.engines.matching.match.match_views
