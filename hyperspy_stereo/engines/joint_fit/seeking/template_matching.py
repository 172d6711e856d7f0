"""The inner loop of `templates`: the tabulated contrast of a segment against the residual."""

from __future__ import annotations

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

# The loop is written for these sizes: the components of two terms fill the lanes.
N_TERMS, N_COMPONENTS, N_SHIFTS = 4, HALF_LANES, 3
ROW_LENGTH = N_TERMS * N_COMPONENTS
PLACE_LENGTH = 2 * N_SHIFTS + 1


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
