"""What is doubtful about indexed patterns, and which further pattern would settle it."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
from scipy.spatial import KDTree

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.reflectors import MAX_LENGTH
from hyperspy_stereo.engines.multiview.notes.indexings import unit
from hyperspy_stereo.engines.multiview.patterns.direct_beam import TILTED_BEAM_MODES
from hyperspy_stereo.engines.multiview.patterns.naming import NamedSolution, is_of_family
from hyperspy_stereo.engines.multiview.patterns.recorded import PatternSet
from hyperspy_stereo.engines.multiview.patterns.rows import Row
from hyperspy_stereo.engines.multiview.patterns.search import MIN_BETA_RANGE_DEG

MAX_TILT_SIGMA_DEG = 3.0
MAX_MEAN_COST = 3.5  # of an observation; 1.5 is usual
MAX_CALIBRATION_ERROR = 0.1  # relative
MAX_HIGHER_ORDER_RATIO = 5.0  # of its flux to that of g, under a strong beam
MIN_INDEXED_FRACTION = 0.33  # of the spots beside the rows, weighted by their amplitudes
MIN_SIDE_SPOTS = 6  # for that fraction to mean anything
MAX_ADVISED_TILT_DEG = 35
MAX_ADVISED_EXTINCTION_RATIO = 2.5
MAX_DECIDED_RIVALS = 2  # more of them leave the holder so free that one may adapt
ON_BAND_DEG = 0.6
DISTINCT_SPOT = 0.2  # distance between two reflections, as a fraction of their length
HOW_TO_CORRECT = "Check the direct beam and g in index_patterns(...).inspect()"


def list_doubts(
    recorded: PatternSet, rows: dict[int, Row], solutions: list[NamedSolution]
) -> list[str]:
    """Return a message for each reason to distrust the first of some solutions."""
    best = solutions[0]
    doubts = [*_doubt_fit(recorded, rows, best), *_doubt_images(recorded, best)]
    of_spots = [
        f"in {recorded.patterns[index].name}, {doubt}"
        for index in best.spot_indices
        if (doubt := doubt_spots(recorded, index, rows[index], best))
    ]
    if of_spots:
        doubts.append(f"The choice of g is uncertain: {'; '.join(of_spots)}. {HOW_TO_CORRECT}.")
    if best.fit.tilt_sigma > MAX_TILT_SIGMA_DEG:
        doubts.append(
            "Several indexings fit the patterns, which hardly fix the crystal's rotation about g. "
            "Planes and Burgers vectors may be wrong. To decide, record a further pattern under a "
            "reflection at a wide angle to the others."
        )
    elif len(solutions) > 1:
        doubts.append(
            "Several indexings fit the patterns, so that planes and Burgers vectors may be wrong. "
            + _advise_pattern(recorded, solutions)
        )
    return doubts


def doubt_spots(recorded: PatternSet, index: int, row: Row, solution: NamedSolution) -> str:
    """Return why the direct beam or g of a fitted pattern may be another spot, if they may."""
    pattern = recorded.patterns[index]
    is_given = row.g_order or recorded.typed_g[pattern.images].any()
    if row.doubt or is_given or pattern.mode in TILTED_BEAM_MODES:
        return row.doubt
    order = round(abs((solution.g_positions[index] - row.origin) / row.step), 3)
    if row.flux_of(row.brightest_order) > MAX_HIGHER_ORDER_RATIO * row.flux_of(order):
        return "a higher order is much brighter than g, as in weak beam"
    return ""


def _doubt_fit(recorded: PatternSet, rows: dict[int, Row], best: NamedSolution) -> Iterator[str]:
    names = np.array([pattern.name for pattern in recorded.patterns])
    crystal, fit = recorded.reflectors.crystal, best.fit
    if without_row := np.delete(names, list(rows)).tolist():
        yield (
            f"No diffracted spot was found in {', '.join(without_row)}, so g stays unknown there. "
            f"{HOW_TO_CORRECT}."
        )
    names = names[list(rows)]
    fits, has_common_length = fit.fits[: len(rows)], fit.has_common_length[: len(rows)]
    if not fits.all():
        yield (
            f"No reflection of {crystal.name} fits {', '.join(names[~fits])} together with the "
            f"other patterns, so g stays unknown there. {HOW_TO_CORRECT}, and also the holder's "
            "angles, the order of the patterns, the crystal, and whether all show one grain."
        )
    if stretched := names[fits & ~has_common_length].tolist():
        yield (
            f"The spots of {', '.join(stretched)} fit only at another camera length than the other "
            f"patterns. If it was not changed, their indices are wrong. {HOW_TO_CORRECT}."
        )
    if recorded.is_calibrated and abs(np.log(fit.scale)) > MAX_CALIBRATION_ERROR:
        yield (
            f"The patterns fit {crystal.name} with pixels of {fit.scale:.3g} times the size that "
            "they state. Check their calibration, and the crystal."
        )
    if fit.has_common_length.all() and fit.cost > MAX_MEAN_COST * len(fit.fits):
        yield (
            f"The patterns fit {crystal.name} poorly, or only with unusual reflections. Check the "
            "crystal, the holder's angles and the order of the patterns."
        )

    weights, is_indexed = [], []
    for (index, row), step in zip(rows.items(), fit.readings.steps, strict=False):
        if index in best.spot_indices:
            lengths = np.abs((row.spots.positions - row.origin) / row.step) * np.linalg.norm(step)
            is_beside = row.is_off_row & (lengths < MAX_LENGTH)
            weights += np.sqrt(row.spots.fluxes[is_beside]).tolist()
            is_indexed += best.spot_indices[index][is_beside].any(axis=1).tolist()
    if len(weights) >= MIN_SIDE_SPOTS and np.average(is_indexed, 0, weights) < MIN_INDEXED_FRACTION:
        yield (
            f"Only {sum(is_indexed)} of the {len(weights)} spots beside the rows of g fit "
            f"{crystal.name} as it is indexed. Unless the others come from an oxide or another "
            "grain, check the crystal, the holder's angles and the order of the patterns."
        )


def _doubt_images(recorded: PatternSet, best: NamedSolution) -> Iterator[str]:
    crystal = recorded.reflectors.crystal
    for image, name in enumerate(recorded.names):
        if recorded.typed_g[image].any() and recorded.pattern_of(image) is None:
            yield (
                f"{name} has no pattern, so its typed g is not used. Give it the pattern of "
                "another image under that reflection."
            )
    for index in best.spot_indices:
        pattern = recorded.patterns[index]
        for image in pattern.images:
            name, g, typed = recorded.names[image], best.notes.g[image], recorded.typed_g[image]
            if not g.any():
                yield (
                    f"By its holder angles, {name} is not on the Kikuchi band that {pattern.name} "
                    "excites, so its g stays unknown. Check its angles, or give its own pattern."
                )
            elif typed.any() and not is_of_family(crystal, g, typed):
                yield (
                    f"g = {plane_label(typed, crystal.hexagonal)} was given for {name}, but "
                    f"{pattern.name} shows {plane_label(g, crystal.hexagonal)}, which is used. "
                    f"{HOW_TO_CORRECT}."
                )


def _advise_pattern(recorded: PatternSet, solutions: list[NamedSolution]) -> str:
    """Name the least tilt at which the best solution excites a row that most rivals lack."""
    reflectors, best = recorded.reflectors, solutions[0].fit
    used_betas = recorded.holder_angles[solutions[0].notes.has_g, 1]
    alphas = np.arange(-MAX_ADVISED_TILT_DEG, MAX_ADVISED_TILT_DEG + 1.0)
    has_beta = np.abs(used_betas).max(initial=0) > MIN_BETA_RANGE_DEG
    angles = np.reshape(np.meshgrid(alphas, alphas[::5] if has_beta else 0), (2, -1)).T

    # A row is known by its innermost spot, which in an ordered alloy may be a weak one.
    directions = unit(reflectors.vectors)
    is_strong = MAX_ADVISED_EXTINCTION_RATIO * reflectors.elastic > reflectors.elastic.max()
    leaders = np.flatnonzero(is_strong)
    innermost = np.argmax(directions[leaders] @ directions.T > 1 - 1e-6, axis=1)
    leans = best.matrices(angles)[:, 2] @ directions[leaders].T
    settings, rows = np.nonzero(np.abs(leans) < np.radians(ON_BAND_DEG))
    angles, leaders, steps = angles[settings], leaders[rows], reflectors.vectors[innermost[rows]]

    n_excluded = np.zeros(len(angles), int)
    lattice = KDTree(reflectors.vectors)
    for rival in solutions[1:] if len(angles) else []:
        to_rival = rival.fit.matrices(angles).transpose(0, 2, 1) @ best.matrices(angles)
        needed = np.einsum("nij,nj->ni", to_rival, steps) * rival.fit.scale / best.scale
        n_excluded += lattice.query(needed)[0] > DISTINCT_SPOT * np.linalg.norm(needed, axis=1)
    if not n_excluded.any():
        return "A further pattern decides: take it near another zone axis, with many spots."
    lengths = reflectors.lengths[leaders].round(1)
    chosen = np.lexsort([np.hypot(*angles.T), lengths, -n_excluded])[0]
    alpha, beta = angles[chosen]
    tilt = f"α = {alpha:.0f}°" + (f", β = {beta:.0f}°" if has_beta else "")
    g = plane_label(reflectors.hkl[leaders[chosen]], reflectors.crystal.hexagonal)
    is_decisive = n_excluded[chosen] == len(solutions) - 1 <= MAX_DECIDED_RIVALS
    effect = "should decide" if is_decisive else "narrows the choice"
    return (
        f"A further pattern {effect}: excite the strong band nearest to {tilt}, which is {g} if "
        "the chosen indexing is right, and expose until weak spots show."
    )
