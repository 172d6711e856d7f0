import hyperspy_stereo.legacy.curve_fit

from .azimuth import find_azimuth as find_azimuth
from .expected import expected_depth_sigma as expected_depth_sigma
from .expected import expected_sigma as expected_sigma
from .refine import Pattern as Pattern
from .refine import RefinedLines as RefinedLines
from .refine import refine_lines as refine_lines
from .reprojection import Projection as Projection
from .residuals import residual_maps as residual_maps
from .view_errors import ViewErrors as ViewErrors
from .view_errors import find_view_errors as find_view_errors

FittedCurves = hyperspy_stereo.legacy.curve_fit.FittedCurves
fit_curves = hyperspy_stereo.legacy.curve_fit.fit_curves
predicted_views = hyperspy_stereo.legacy.curve_fit.predicted_views
residual_views = hyperspy_stereo.legacy.curve_fit.residual_views
