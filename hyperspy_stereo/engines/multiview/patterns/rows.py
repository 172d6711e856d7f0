"""The systematic row of a pattern: the line of spots through the direct beam and g."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.engines.multiview.patterns.direct_beam import (
    TILTED_BEAM_MODES,
    DirectBeam,
    is_in_shadow,
)
from hyperspy_stereo.engines.multiview.patterns.spots import Spots

MIN_STEP = 0.035  # of the side of the pattern
CLICK_RADIUS = 0.03  # of the side, within which a click means a spot
TOLERANCE_SIGMAS = 2.5
RELATIVE_TOLERANCE = 0.015  # of the distance from the direct beam
ROW_HALF_WIDTH = 0.2  # of the step between its spots
MAX_ORDER = 8
# Far from the Bragg condition, a row has many weak spots, and a stray spot may outshine each.
FLUX_EXPONENTS = {"WB-TEM": 0.5, "DF-TEM": 0.75, None: 0.75}
LENGTH_EXPONENT = 1.2  # people choose short reflections
MIN_ROW_RATIO = 1.5  # of the scores of two rows, for the better to be sure
MAX_ROW_RATIO = 5.0  # of the scores, up to which another row may stand in for the best
MAX_ROWS = 3
NEAR_MIDDLE = 0.13  # of the side; a direct beam farther out was tilted to centre g
CENTRED_WEIGHT = 4.0
MIN_SIDE_RATIO = 1.3  # of the fluxes on the two sides of the direct beam


@dataclass(frozen=True, eq=False)
class Row:
    """The spots of a pattern at ``origin + order * step``; the step points to the side of g."""

    spots: Spots
    origin: complex
    step: complex
    step_sigma: float  # relative
    orders: np.ndarray  # of each spot; 0 for the direct beam and for spots off the row
    g_order: int  # 0 unless a click or the optic axis has marked g
    doubt: str  # what a person should look at, if anything

    @property
    def is_off_row(self) -> np.ndarray:
        """Whether each spot is beside the row."""
        return np.abs(((self.spots.positions - self.origin) / self.step).imag) > ROW_HALF_WIDTH

    @property
    def brightest_order(self) -> int:
        """The order of the brightest spot on the side of g."""
        return max(int(self.orders[np.argmax(self.spots.fluxes * (self.orders > 0))]), 1)

    def flux_of(self, order: float) -> float:
        """Return the flux of one order, and 0 if it has no spot."""
        return float(self.spots.fluxes[self.orders == order].sum())


def snap_to_spot(spots: Spots, click: complex) -> complex:
    """Return the centre of the spot that was clicked, or the click if there is none."""
    distances = np.abs(spots.positions - click)
    is_hit = distances < np.maximum(CLICK_RADIUS * spots.side, spots.radii / 2)
    return spots.positions[distances.argmin()] if is_hit.any() else click


def find_rows(
    spots: Spots, beam: DirectBeam, mode: str | None, clicked_g: complex | None = None
) -> list[Row]:
    """Return the brightest rows of low order, the best first, or the row of a clicked g."""
    if clicked_g is not None and clicked_g not in spots.positions:
        spots = replace(
            spots,
            positions=np.append(spots.positions, clicked_g),
            radii=np.append(spots.radii, CLICK_RADIUS * spots.side / 2),
            fluxes=np.append(spots.fluxes, spots.fluxes.min(initial=1)),
        )
    vectors = spots.positions - beam.position
    lengths = np.maximum(np.abs(vectors), 1)
    is_step = lengths > MIN_STEP * spots.side
    if not is_step.any():
        return []

    sigmas = np.hypot(spots.sigmas, beam.sigma_px)
    orders = _assign_orders(vectors, sigmas, is_step)
    weights = spots.fluxes ** FLUX_EXPONENTS.get(mode, 1.0) / lengths**LENGTH_EXPONENT
    near_middle = NEAR_MIDDLE * spots.side
    if mode in TILTED_BEAM_MODES and abs(beam.position - spots.middle) > near_middle:
        weights[np.abs(spots.positions - spots.middle) < near_middle] *= CENTRED_WEIGHT
    scores = (orders != 0) @ weights

    mark = beam.centred_spot if clicked_g is None else clicked_g
    marked_orders = orders @ np.isclose(spots.positions, np.nan if mark is None else mark)
    if marked_orders.any():
        best = np.argmax(scores * (marked_orders != 0))
        return [_make_row(spots, beam, orders[best], int(marked_orders[best]), "")]

    rows: list[Row] = []
    top_score = scores.max()
    while MAX_ROW_RATIO * scores.max() > top_score and len(rows) < MAX_ROWS:
        in_row = orders[scores.argmax()]
        scores[orders[:, in_row != 0].any(axis=1)] = 0
        doubt = "a brighter row does not fit the other patterns" if rows else ""
        if MIN_ROW_RATIO * scores.max() > top_score:
            doubt = "two rows are about equally bright"
        rows.append(_make_row(spots, beam, in_row, 0, doubt))
        halved = np.where(in_row % 2, 0, in_row // 2)
        if halved.any() and np.count_nonzero(in_row % 2) == 1:
            rows.append(_make_row(spots, beam, halved, 0, "a spot within the row fits nothing"))
    return rows


def _make_row(spots: Spots, beam: DirectBeam, orders: np.ndarray, g_order: int, doubt: str) -> Row:
    """Return the row of some orders, of either sign; `g_order` is 0 unless g is marked."""
    origin, step, step_sigma = _fit_line(spots, beam, orders)
    sign = int(np.sign(g_order))
    if not g_order:
        sign, doubt_of_side = _choose_side(spots, origin, step, orders)
        doubt = doubt or doubt_of_side
    if not beam.is_certain:
        doubt = "another spot may be the direct beam"
    return Row(spots, origin, sign * step, step_sigma, sign * orders, abs(g_order), doubt)


def _assign_orders(vectors: np.ndarray, sigmas: np.ndarray, is_step: np.ndarray) -> np.ndarray:
    """Return which multiple (m, n) of each of m steps each of n vectors is, or 0."""
    steps = vectors[is_step, None]
    orders = np.rint((vectors / steps).real).astype(int)
    errors = np.hypot(sigmas, np.minimum(np.abs(orders), 2) * sigmas[is_step, None])
    tolerance = np.hypot(TOLERANCE_SIGMAS * errors, RELATIVE_TOLERANCE * np.abs(vectors))
    is_multiple = np.abs(vectors - orders * steps) < np.minimum(tolerance, np.abs(steps) / 6)
    return orders * (is_multiple & (np.abs(orders) <= MAX_ORDER))


def _fit_line(spots: Spots, beam: DirectBeam, orders: np.ndarray) -> tuple[complex, complex, float]:
    """Return the origin and the step of a row, and the relative error of the step."""
    in_row = orders != 0
    positions = np.append(spots.positions[in_row], beam.position)
    faintness = spots.fluxes[in_row].max() / spots.fluxes[in_row]
    sigmas = np.append(spots.sigmas[in_row] * faintness**0.25, beam.sigma_px)
    design = np.vander(np.append(orders[in_row], 0), 2) / sigmas[:, None]
    inverse = np.linalg.pinv(design)
    step, origin = inverse @ (positions / sigmas)
    return origin, step, float(np.linalg.norm(inverse[0]) / abs(step))


def _choose_side(
    spots: Spots, origin: complex, step: complex, orders: np.ndarray
) -> tuple[int, str]:
    """Return the sign of the orders towards which the crystal is tilted, and any doubt of it."""
    ahead, behind = spots.fluxes[orders > 0].sum(), spots.fluxes[orders < 0].sum()
    sign = 1 if ahead >= behind else -1
    if max(ahead, behind) < MIN_SIDE_RATIO * min(ahead, behind):
        return sign, "g and -g are about equally bright"
    if is_in_shadow(spots, origin - sign * step * np.arange(1, 3)).any():
        return sign, "the beam stop may hide g"
    return sign, ""
