"""Tables of the contrast of straight lines, which judge a segment without simulating it.

A ray that passes a straight dislocation gains the phase

    n θ / 2π + A sin 2θ + B cos 2θ + C ln r,    tan θ = (z - z0) / w,

(J. P. Hirth and J. Lothe, Theory of Dislocations, 1982, chapter 3). The width w is the distance in
the image over the cosine of the line's dip, and n is ±g.b. The edge terms A, B and C are small, so
the contrast is tabulated over n, z0 and w, with its derivatives by them. Other lines are ignored:
what the tables suggest is simulated in full before it is accepted.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import ClassVar

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.refinement.misfit import Fit
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.engines.refinement.views import scan_positions
from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.simulation.contrast.lanes import (
    APPROXIMATE,
    HALF_LANES,
    LANES,
    Code,
    FloatArray,
    Index,
    IndexArray,
    generated,
)
from hyperspy_stereo.simulation.contrast.row_propagation import TILE, VECTORISED

WIDTHS_NM = np.geomspace(0.9, 45, 8)
WIDTH_BINS_PER_NM = 4
MAX_ORDER = 2  # a larger g.b is taken as this
EDGE_PROBE = 0.02  # turns, of finite differences
# Positions share a table if their thickness and their bending agree within these steps.
THICKNESS_SLICES, BENDING_MRAD = 6, 2.0
MAX_SLICES = 160
DIRECTION_STEP_RAD = 0.8e-3  # coarser steps give false fringes to lines far from the exit face
HALF_WIDTH_NM = 10.0  # of the strip along a segment that is compared
AMPLITUDE = 0.7  # for the blur, and for the coarse steps of the search
BACKGROUND_FRACTION = 0.55  # of the mean contrast of that strip, which is removed as background

_BIN_WIDTHS_NM = (np.arange(WIDTH_BINS_PER_NM * WIDTHS_NM[-1]) + 0.5) / WIDTH_BINS_PER_NM
_WIDTH_OF_BIN = np.abs(np.log(_BIN_WIDTHS_NM[:, None] / WIDTHS_NM)).argmin(axis=1)
# The loop is written for these sizes: the components of two terms fill the lanes.
N_TERMS, N_COMPONENTS, N_SHIFTS = 4, HALF_LANES, 3
ROW_LENGTH = N_TERMS * N_COMPONENTS
PLACE_LENGTH = 2 * N_SHIFTS + 1


class TemplateLibrary:
    """The tables of one scan, which are simulated when a thickness and a bending first occur."""

    def __init__(self, model: Model) -> None:
        self._model = replace(model, direction_step=DIRECTION_STEP_RAD)
        self._tables: dict[tuple[int, int], np.ndarray] = {}
        shifts = self._model.beam_shifts
        groups = np.rint(np.linspace(0, N_SHIFTS - 1, len(shifts)))
        self._grouping = (groups == np.arange(N_SHIFTS)[:, None]).astype(np.float32)
        mean_shifts = self._grouping @ shifts / self._grouping.sum(axis=1).clip(1)
        self._shifts_nm = model.views.step * np.outer(mean_shifts, model.views.normal)

    def prepare(self, scan: PlacedScan, fit: Fit) -> Templates:
        """Return the templates for the present foil, in the units of a fit's residual."""
        views, foil = scan.model.views, scan.model.foil
        xy = scan_positions(views.shape, views.step)
        top, bottom = foil.faces(xy)
        n_slices = np.clip(
            (bottom - top) / scan.model.row.slice_height, THICKNESS_SLICES, MAX_SLICES
        )
        bending = foil.basis(xy) @ foil.bending - self._model.foil.bending[0]
        steps = np.rint([np.ceil(n_slices / THICKNESS_SLICES), bending / BENDING_MRAD]).astype(int)
        keys, table_of = np.unique(steps, axis=1, return_inverse=True)
        tables = [self._table(*key) for key in keys.T.tolist()]
        limits = np.cumsum([0, *map(len, tables)])

        whitening = (AMPLITUDE * fit.scale[:, None] * fit.mixing @ fit.whitening).astype(np.float32)
        usual = tables[len(tables) // 2][..., 0, :].reshape(-1, len(whitening)) @ whitening
        principal = np.linalg.eigh(usual.T @ usual)[1][:, ::-1]
        components = principal @ np.eye(len(whitening), N_COMPONENTS, dtype=np.float32)
        rows = np.concatenate(tables).reshape(-1, len(whitening)) @ (whitening @ components)
        weights = fit.weights[:, 0] * views.coverage.mean(axis=1)
        table_of = table_of.ravel()
        columns = np.column_stack([bottom, limits[table_of], np.diff(limits)[table_of], weights])
        return Templates(
            scan,
            rows.reshape(-1, *tables[0].shape[1:4], N_TERMS * N_COMPONENTS),
            columns.reshape(*views.shape, -1),
            self._shifts_nm,
            components,
        )

    def _table(self, thickness_step: int, bending_step: int) -> np.ndarray:
        """Return the table (heights above the exit face, n, widths, shifts, terms, R) of a foil."""
        key = thickness_step, bending_step
        if key not in self._tables:
            table = simulate_table(self._model, THICKNESS_SLICES * key[0], BENDING_MRAD * key[1])
            self._tables[key] = (self._grouping @ table).swapaxes(3, 4).copy()
        return self._tables[key]


def simulate_table(model: Model, n_slices: int, bending_mrad: float) -> np.ndarray:
    """Return the intensities (heights above the exit face, n, widths, terms, K, R) of lines.

    The first term is the change of the perfect crystal's intensity, and the others are its
    derivatives by A, B and C.
    """
    row = model.row
    depths = np.arange(-1, n_slices + 2) - (n_slices - 0.5 - np.arange(n_slices))[:, None]
    angles = np.arctan(row.slice_height * depths[:, None, None] / WIDTHS_NM[:, None])
    terms = [0 * angles, np.sin(2 * angles), np.cos(2 * angles), -np.log(np.cos(angles))]
    edge = np.diff(EDGE_PROBE * np.stack(terms, axis=3)).astype(np.float32)
    orders = np.arange(-MAX_ORDER, MAX_ORDER + 1)[:, None, None]
    screw = np.diff(orders * angles / (2 * np.pi)).astype(np.float32)
    phases = screw[:, :, :, None] + edge

    tiles = phases.reshape(-1, TILE, n_slices + 2).swapaxes(1, 2)
    turns = 1e-3 * bending_mrad * row.g_length * row.slice_height
    columns = np.multiply.outer([0.5, n_slices + 0.5, turns], np.ones((len(tiles), TILE)))
    intensities = model.propagate(tiles[None], columns.astype("f4"))[0]
    table = intensities.reshape(*phases.shape[:4], *intensities.shape[1:])
    table[:, :, :, 1:] = (table[:, :, :, 1:] - table[:, :, :, :1]) / EDGE_PROBE
    table[:, :, :, 0] -= table[0, MAX_ORDER, 0, 0].copy()
    return table


@dataclass(frozen=True, eq=False)
class Templates:
    """The tables of a scan for one state of the fit.

    Attributes
    ----------
    scan : PlacedScan
        The scan in that state.
    rows : (heights of all tables, n, widths, shifts, terms * components) ndarray
        Whitened contrast.
    columns : (H, W, 4) ndarray
        For each position its exit face, the first row and the length of its table, and its weight.
    shifts : (shifts, 2) ndarray
        Where the rays of each image enter, nm from their position.
    components : (R, components) ndarray
        Matrix that takes a residual to the components of the `rows`.
    """

    scan: PlacedScan
    rows: np.ndarray
    columns: np.ndarray
    shifts: np.ndarray
    components: np.ndarray

    n_judged: ClassVar[int] = 300  # trials of a spot that its own scan passes on to all scans

    def gains(self, residual: np.ndarray, segments: np.ndarray, vectors: np.ndarray) -> np.ndarray:
        """Return by how much each of some segments (n, 2, 3) with a vector lowers the objective.

        The `residual` (N, components) is that of the whole scan.
        """
        model = self.scan.model
        ends = self.scan.pose.backward(segments.reshape(-1, 3))
        ends[:, :2] -= ends[:, 2:] * model.views.slope
        lines = ends.reshape(-1, 6), self.scan.vectors.vectors[vectors]
        constants = *model.row.g, model.poisson_ratio, model.views.step, model.row.slice_height
        tables = self.rows, self.columns, self.shifts, _WIDTH_OF_BIN
        factors = np.zeros((3, N_TERMS * N_COMPONENTS), np.float32)  # the last for no line
        gains = np.zeros(len(segments))
        places, weights = (
            np.empty((len(residual), PLACE_LENGTH), np.int64),
            np.empty(len(residual), "f4"),
        )
        buffers = factors, places, weights, np.empty((2, LANES), np.float32)
        _add_gains(*lines, constants, tables, residual, buffers, gains)
        return gains / self.scan.measurement.correlated_positions


@compiled(nogil=True, _nrt=False, **VECTORISED)
def _add_gains(segments, burgers, constants, tables, residual, buffers, gains):
    factors, places, weights, sums = buffers
    rows, columns, shifts, width_of_bin = tables
    step, slice_height = constants[4:]
    n_rows, n_columns, _ = columns.shape
    for number in range(len(segments)):
        x0, y0, z0, x1, y1, z1 = segments[number]
        run = np.sqrt((x1 - x0) ** 2 + (y1 - y0) ** 2) + 1e-6
        ux, uy, slope = (x1 - x0) / run, (y1 - y0) / run, (z1 - z0) / run
        secant = np.sqrt(1 + slope * slope)
        order = _set_factors(burgers[number], ux, uy, slope, constants, factors)
        first_row, last_row = position_range(y0, y1, HALF_WIDTH_NM * abs(ux), step, n_rows)
        first_column, last_column = position_range(x0, x1, HALF_WIDTH_NM * abs(uy), step, n_columns)
        n_positions, per_ux, per_uy = 0, 1 / (ux + 1e-12), 1 / (uy + 1e-12)
        for row in range(first_row, last_row):
            y = row * step - y0
            ends = position_range(
                x0 - y * uy * per_ux, x0 + (run - y * uy) * per_ux, 0.0, step, last_column
            )
            middle = x0 + y * ux * per_uy
            sides = position_range(middle, middle, HALF_WIDTH_NM * abs(per_uy), step, last_column)
            for column in range(max(ends[0], sides[0], first_column), min(ends[1], sides[1])):
                x, foil, place = column * step - x0, columns[row, column], places[n_positions]
                bottom, first, size = foil[0] - z0, foil[1], foil[2]
                for k in range(N_SHIFTS):
                    along = (x + shifts[k, 0]) * ux + (y + shifts[k, 1]) * uy
                    across = (y + shifts[k, 1]) * ux - (x + shifts[k, 0]) * uy
                    height = (bottom - slope * along) / slice_height
                    is_inside, side = (height >= 0) & (height < size), int(across < 0)
                    width = int(WIDTH_BINS_PER_NM * secant * abs(across))
                    width = width_of_bin[np.uint64(min(width, len(width_of_bin) - 1))]
                    entry = int(first + height) * rows.shape[1] + MAX_ORDER + (1 - 2 * side) * order
                    place[2 * k] = is_inside * ((entry * rows.shape[2] + width) * N_SHIFTS + k)
                    place[2 * k + 1] = side if is_inside else 2
                place[6], weights[n_positions] = row * n_columns + column, foil[3]
                n_positions += 1
        match_templates(rows, factors, residual, places, weights, n_positions, sums)
        for i in range(N_COMPONENTS):
            gains[number] += BACKGROUND_FRACTION * sums[1, i] ** 2 / (2 * max(n_positions, 1))
            gains[number] += sums[0, i]


@compiled(inline="always", **VECTORISED)
def position_range(one, other, margin, step, size):
    """Return the range of the positions within a `margin` of an interval."""
    first = int(np.ceil((min(one, other) - margin) / step))
    last = int(np.ceil((max(one, other) + margin) / step))
    return max(first, 0), min(last, size)


@compiled_part(_nrt=False, **VECTORISED)
def line_terms(b, ux, uy, slope, constants):
    """Return g.b, A, B and C of a line that runs along (ux, uy) in the image, with some slope."""
    gx, gy, gz, poisson_ratio = constants[:4]
    cosine = 1 / np.sqrt(1 + slope * slope)
    g_across, g_down = gy * ux - gx * uy, cosine * (gz - slope * (gx * ux + gy * uy))
    b_across, b_down = b[1] * ux - b[0] * uy, cosine * (b[2] - slope * (b[0] * ux + b[1] * uy))
    strength = 1 / (8 * np.pi * (1 - poisson_ratio))
    of_sine = strength * (g_across * b_across - g_down * b_down)
    of_cosine = -strength * (g_down * b_across + g_across * b_down)
    of_logarithm = strength * (2 - 4 * poisson_ratio) * (g_across * b_down - g_down * b_across)
    order = min(max(round(gx * b[0] + gy * b[1] + gz * b[2]), -MAX_ORDER), MAX_ORDER)
    return order, of_sine, of_cosine, of_logarithm


@compiled_part(_nrt=False, **VECTORISED)
def _set_factors(b, ux, uy, slope, constants, factors):
    """Write 1, A, B and C for either side of a line, once for each component; return g.b."""
    order, of_sine, of_cosine, of_logarithm = line_terms(b, ux, uy, slope, constants)
    for side in range(2):
        for i in range(N_COMPONENTS):
            factors[side, i] = 1
            factors[side, N_COMPONENTS + i] = (1 - 2 * side) * of_sine
            factors[side, 2 * N_COMPONENTS + i] = of_cosine
            factors[side, 3 * N_COMPONENTS + i] = of_logarithm
    return order


@generated(APPROXIMATE)
def match_templates(
    code: Code,
    rows: FloatArray,
    factors: FloatArray,
    residual: FloatArray,
    places: IndexArray,
    weights: FloatArray,
    count: Index,
    sums: FloatArray,
) -> None:
    """Add up a segment's contrast over its positions, and by how much it lowers the misfit.

    Parameters
    ----------
    rows : (..., ROW_LENGTH) array
        Tabulated contrast: the components of one term after those of the other.
    factors : (3, ROW_LENGTH) array
        Factors of the terms on either side of the segment, and zeros for an image that it misses.
    residual : (N, N_COMPONENTS) array
        Residual of the whole scan.
    places : (count or more, PLACE_LENGTH) array
        For each position, the index in `rows` and the index in `factors` of each of its shifted
        images, and then its index in `residual`.
    weights : (count or more,) array
        Weight of each position.
    count : int
        Number of positions.
    sums : (2, LANES) array
        The gain and the summed contrast of each component are written into the first
        `N_COMPONENTS` columns.
    """
    gain = code.variable()
    total_contrast = code.variable()
    with code.loop(0, count) as position:
        place = position * PLACE_LENGTH
        terms = code.lanes(0)
        for shift in range(N_SHIFTS):
            row = rows.starting_at(places[place + 2 * shift] * ROW_LENGTH)
            factor = factors.starting_at(places[place + (2 * shift + 1)] * ROW_LENGTH)
            for lane in range(0, ROW_LENGTH, LANES):
                terms += row.lanes(lane) * factor.lanes(lane)
        contrast = (terms + terms.swap_halves()) * weights.repeated(position)
        unexplained = residual.repeated_half(places[place + 2 * N_SHIFTS] * N_COMPONENTS)
        gain.lanes += contrast * (contrast * -0.5 + unexplained)
        total_contrast.lanes += contrast
    sums.store(0, gain.lanes)
    sums.store(LANES, total_contrast.lanes)
