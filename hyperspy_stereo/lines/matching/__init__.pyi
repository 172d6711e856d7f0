from .match import RawMatch as RawMatch
from .match import check_inputs as check_inputs
from .match import check_range as check_range
from .match import match_views as match_views
from .match import raw_matches as raw_matches
