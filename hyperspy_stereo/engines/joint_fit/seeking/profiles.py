"""The templates of a plain image: profiles across a straight line, filtered like the image.

They come from the tables of `templates`. An image has fringes near both faces and none between, so
one table serves for any thickness if heights count from the nearer face.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.seeking.templates import (
    MAX_ORDER,
    WIDTHS_NM,
    line_terms,
    position_range,
    simulate_table,
)
from hyperspy_stereo.engines.refinement.image_model import BACKGROUND_FRACTION, ImageMeasurement
from hyperspy_stereo.engines.refinement.misfit import Fit
from hyperspy_stereo.engines.refinement.views import scan_positions
from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.contrast.row_propagation import VECTORISED

SLICE_LIMITS = (6, 100)  # of the table
HALF_WIDTH = 2.5  # of the strip along a segment that is compared, in line widths
PLACEMENT_SIGMA_NM = 0.8  # a blur for the coarse steps of the search
AMPLITUDE, MIN_AMPLITUDE = 1.1, 0.6  # the second is the fraction that a misplaced line may show
RESIDUAL_AMPLITUDE = 0.6  # of lines with g.b = 0, whose contrast the linear tables overrate
N_DIPS, DIP_STEP = 8, 0.25  # the second in the logarithm of the secant


class ProfileLibrary:
    """The profiles (g.b, dips, heights, nm across, terms) of an image, relative to its mean."""

    def __init__(self, scan: PlacedScan) -> None:
        model, measurement = scan.model, scan.measurement
        assert isinstance(measurement, ImageMeasurement)
        n_slices = int(np.clip(round(model.foil.thickness / model.row.slice_height), *SLICE_LIMITS))
        right = simulate_table(model, n_slices, 0.0)[..., 0, 0]
        right[:, MAX_ORDER] *= RESIDUAL_AMPLITUDE
        left = right[:, ::-1, ::-1] * (1, -1, 1, 1)
        blur = np.hypot(PLACEMENT_SIGMA_NM, model.views.step * np.sqrt(model.foil.blur))
        weights = _profile_weights(blur, measurement.line_width)
        profiles = np.tensordot(np.concatenate([left, right], axis=2), weights, (2, 0))
        self.table = np.ascontiguousarray(profiles.transpose(1, 3, 0, 4, 2), np.float32)

    @property
    def darkness(self) -> float:
        """The intensity that a usual, gently inclined line with g.b = 1 takes at its darkest."""
        return float(-np.median(self.table[MAX_ORDER + 1, 1, ..., 0].min(axis=1)))

    def prepare(self, scan: PlacedScan, fit: Fit) -> Profiles:
        """Return the profiles for the present foil, in the units of a fit's residual."""
        views = scan.model.views
        top, bottom = scan.model.foil.faces(scan_positions(views.shape, views.step))
        scale = AMPLITUDE * fit.scale[0] * fit.whitening[0, 0]
        weights = scale * fit.weights[:, 0] * views.coverage[:, 0]
        columns = np.column_stack([top, bottom, weights]).reshape(*views.shape, 3)
        return Profiles(scan, self.table, columns.astype(np.float32))


def _profile_weights(blur: float, line_width: float) -> np.ndarray:
    """Return the weights (widths on both sides, dips, nm across) of the entries of a table."""
    half_width = round(HALF_WIDTH * line_width)
    margin = round(4 * line_width)
    across = np.arange(-half_width - margin, half_width + margin + 1)
    widths = np.outer(np.exp(DIP_STEP * np.arange(N_DIPS)), across)
    tabulated = np.concatenate([-WIDTHS_NM[::-1], WIDTHS_NM])
    weights = np.array([np.interp(widths, tabulated, each) for each in np.eye(len(tabulated))])
    weights = ndimage.gaussian_filter1d(weights, blur)
    weights -= (1 + BACKGROUND_FRACTION) / 2 * ndimage.gaussian_filter1d(weights, line_width)
    return weights[..., margin:-margin]


@dataclass(frozen=True, eq=False)
class Profiles:
    """A `table` of a `ProfileLibrary`, with faces and weight (H, W, 3) of each pixel of a scan."""

    scan: PlacedScan
    table: np.ndarray
    columns: np.ndarray

    components: ClassVar[np.ndarray] = np.ones((1, 1), np.float32)
    n_judged: ClassVar[int] = 1200  # one image says little of the depth of a trial

    def gains(self, residual: np.ndarray, segments: np.ndarray, vectors: np.ndarray) -> np.ndarray:
        """Return by how much each of some segments (n, 2, 3) with a vector lowers the objective."""
        gains = self._match(residual, segments, vectors, subtracts=False)
        return gains / self.scan.measurement.correlated_positions

    def subtract(self, residual: np.ndarray, segments: np.ndarray, vectors: np.ndarray) -> None:
        """Take the contrast of some segments from a residual (N, 1), in place."""
        self._match(residual, segments, vectors, subtracts=True)

    def _match(
        self, residual: np.ndarray, segments: np.ndarray, vectors: np.ndarray, subtracts: bool
    ) -> np.ndarray:
        model = self.scan.model
        ends = self.scan.pose.backward(segments.reshape(-1, 3)).reshape(-1, 6)
        constants = *model.row.g, model.poisson_ratio, model.views.step, model.row.slice_height
        gains = np.zeros(len(segments))
        image = residual.reshape(model.views.shape)
        burgers = self.scan.vectors.vectors[vectors]
        _match_profiles(ends, burgers, constants, self.table, self.columns, image, subtracts, gains)
        return gains


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _match_profiles(segments, burgers, constants, table, columns, residual, subtracts, gains):
    step, slice_height = constants[4:]
    n_heights, half_width = table.shape[2], table.shape[3] // 2
    for number in range(len(segments)):
        x0, y0, z0, x1, y1, z1 = segments[number]
        run = np.sqrt((x1 - x0) ** 2 + (y1 - y0) ** 2) + 1e-6
        ux, uy, slope = (x1 - x0) / run, (y1 - y0) / run, (z1 - z0) / run
        order, of_sine, of_cosine, of_logarithm = line_terms(
            burgers[number], ux, uy, slope, constants
        )
        dip = min(round(np.log1p(slope * slope) / (2 * DIP_STEP)), N_DIPS - 1)
        profiles = table[MAX_ORDER + order, dip]
        first_row, last_row = position_range(y0, y1, half_width * abs(ux), step, residual.shape[0])
        first, last = position_range(x0, x1, half_width * abs(uy), step, residual.shape[1])
        overlap, power = 0.0, 1e-9
        for row in range(first_row, last_row):
            for column in range(first, last):
                x, y = column * step - x0, row * step - y0
                along, across = x * ux + y * uy, y * ux - x * uy
                if along < 0 or along >= run or abs(across) >= half_width:
                    continue
                depth = z0 + slope * along
                below_top = (depth - columns[row, column, 0]) / slice_height
                above_bottom = (columns[row, column, 1] - depth) / slice_height
                if below_top <= 0 or above_bottom < 0:
                    continue
                height = min(above_bottom, n_heights / 2)
                if below_top < above_bottom:
                    height = max(n_heights - below_top, n_heights / 2)
                terms = profiles[min(int(height), n_heights - 1), int(across + half_width + 0.5)]
                edge = of_sine * terms[1] + of_cosine * terms[2] + of_logarithm * terms[3]
                contrast = columns[row, column, 2] * (terms[0] + edge)
                overlap += contrast * residual[row, column]
                power += contrast * contrast
                if subtracts:
                    residual[row, column] -= contrast
        amplitude = min(max(overlap / power, MIN_AMPLITUDE), 1.0)
        gains[number] = amplitude * (overlap - amplitude * power / 2)
