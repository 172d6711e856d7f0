"""From the spots of the patterns to the notes of their images, in the frame of the patterns."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.packings import other_packings, presets_packed_as
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.strong_reflections import NOMINAL_ENERGY_KEV
from hyperspy_stereo.crystal.symmetry import proper_rotations
from hyperspy_stereo.engines.multiview.notes.indexings import angle_between
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.patterns.direct_beam import DirectBeam, find_direct_beams
from hyperspy_stereo.engines.multiview.patterns.doubts import list_doubts
from hyperspy_stereo.engines.multiview.patterns.naming import NamedSolution, name_solution
from hyperspy_stereo.engines.multiview.patterns.readings import list_readings
from hyperspy_stereo.engines.multiview.patterns.recorded import PatternSet, RecordedPattern
from hyperspy_stereo.engines.multiview.patterns.rows import Row, find_rows, snap_to_spot
from hyperspy_stereo.engines.multiview.patterns.search import (
    MISFIT_COST,
    RIVAL_COST,
    Observation,
    Solution,
    find_solutions,
)
from hyperspy_stereo.runtime.threads import one_blas_thread

# The holder errs by a degree, and a pattern may be taken 3 degrees from its image.
ALONG_BAND_SIGMA_DEG = 2.2
ACROSS_BAND_SIGMA_DEG = 1.2
AZIMUTH_SIGMA_DEG = 0.8
LENGTH_SIGMA = 0.01  # relative
SAME_TILT_DEG = 4.0


@dataclass(frozen=True, eq=False)
class PatternIndexing:
    """What the patterns say of S images, up to the mirror image and the sign of every g."""

    recorded: PatternSet
    rows: dict[int, Row]  # by the index of the pattern, if it has a row
    solutions: list[NamedSolution]  # the best, and those that fit about as well
    doubts: list[str]

    @property
    def notes(self) -> Notes:
        """The notes of all images; g is zeros where no pattern gives it."""
        return self.solutions[0].notes

    @property
    def crystal_to_cradle(self) -> np.ndarray:
        """The rotation (3, 3) from the crystal to the cradle of the holder."""
        return self.solutions[0].fit.crystal_to_cradle

    @property
    def rivals(self) -> list[tuple[Notes, np.ndarray]]:
        """The `notes` and `crystal_to_cradle` of the other indexings that fit."""
        return [(each.notes, each.fit.crystal_to_cradle) for each in self.solutions[1:]]

    @property
    def axis_sigma(self) -> float:
        """The standard error of the holder's axis in the patterns, degrees."""
        return self.solutions[0].fit.axis_sigma

    @property
    def record(self) -> dict[str, Any]:
        """Plain values for the metadata of a result."""
        patterns, fit = self.recorded.patterns, self.solutions[0].fit
        names = {image: each.name for each in patterns for image in each.images}
        typed = self.recorded.typed_g
        is_kept = (self.notes.g == typed).all(axis=1) | (self.notes.g == -typed).all(axis=1)
        return {
            # Two typed reflections leave only one of the equivalent indexings.
            "are_indices_typed": bool(np.linalg.matrix_rank(typed * is_kept[:, None]) >= 2),
            "pattern_names": [names.get(image, "") for image in range(len(self.notes))],
            "pattern_axis_sigma": round(fit.axis_sigma, 1),
            "n_corrected_patterns": sum(bool(each.clicks) for each in patterns),
        }


@one_blas_thread()
def index_pattern_set(recorded: PatternSet) -> PatternIndexing:
    """Index all patterns as one crystal; raise ValueError if none has a diffracted spot."""
    candidates = _find_rows(recorded.patterns)
    if not candidates:
        raise ValueError(
            f"No diffracted spot was found in {', '.join(each.name for each in recorded.patterns)}."
            " Give diffraction patterns that show the direct beam and g, as spots or as discs."
        )
    rows = {index: each.pop(0) for index, each in candidates.items()}
    fits = _solve(recorded, rows)
    # A stray spot may outshine g: where a row does not fit, the next brightest is tried.
    while misfits := [index for index in _list_misfits(rows, fits[0]) if candidates[index]]:
        others = {index: candidates[index].pop(0) for index in misfits}
        trial = _solve(recorded, rows | others)
        mended = others.keys() - set(_list_misfits(rows, trial[0]))
        if mended and trial[0].cost < fits[0].cost - len(mended) * MISFIT_COST / 3:
            rows |= {index: others[index] for index in mended}
            fits = trial if len(mended) == len(others) else _solve(recorded, rows)
    solutions = [name_solution(fit, recorded, rows) for fit in fits]
    return PatternIndexing(recorded, rows, solutions, _list_all_doubts(recorded, rows, solutions))


def update_indexing(earlier: PatternIndexing, recorded: PatternSet) -> PatternIndexing:
    """Return the indexing of the same spots with further notes; search only if they matter."""
    if not _have_same_conditions(earlier.recorded, recorded):
        return index_pattern_set(recorded)
    rows = earlier.rows
    pairs = zip(earlier.recorded.patterns, recorded.patterns, strict=True)
    if any(old.mode != new.mode for old, new in pairs):
        rows = {index: each[0] for index, each in _find_rows(recorded.patterns).items()}
        if _list_choices(rows) != _list_choices(earlier.rows):
            return index_pattern_set(recorded)
    solutions = []
    for solution in earlier.solutions:
        notes = replace(solution.notes, names=recorded.names, holder_angles=recorded.holder_angles)
        solutions.append(solution._replace(notes=notes))
    return PatternIndexing(recorded, rows, solutions, _list_all_doubts(recorded, rows, solutions))


def _list_all_doubts(
    recorded: PatternSet, rows: dict[int, Row], solutions: list[NamedSolution]
) -> list[str]:
    """Return the doubts of an indexing, after their cause if that is another lattice."""
    doubts = list_doubts(recorded, rows, solutions)
    cost = solutions[0].fit.cost
    if not doubts or cost < RIVAL_COST:
        return doubts
    crystal = recorded.reflectors.crystal
    untyped = replace(recorded, typed_g=np.zeros_like(recorded.typed_g))
    costs = {}
    for packing in other_packings(crystal):
        reflectors = reflectors_of(packing, NOMINAL_ENERGY_KEV)
        costs[packing.name] = _solve(replace(untyped, reflectors=reflectors), rows)[0].cost
    best = min(costs, key=costs.__getitem__)
    if costs[best] > cost - RIVAL_COST:
        return doubts
    cause = (
        f"The patterns fit the lattice {best} clearly better than that of {crystal.name}. Check "
        "the crystal, or indices and Burgers vectors will be wrong. Give the name or the .cif file "
        f"of the right phase; built in as {best} are {', '.join(presets_packed_as(best))}."
    )
    return [cause, *doubts]


def _have_same_conditions(first: PatternSet, second: PatternSet) -> bool:
    images = [image for pattern in first.patterns for image in pattern.images]
    return (
        first.reflectors.crystal == second.reflectors.crystal
        and first.reflectors.wavelength == second.reflectors.wavelength
        and np.array_equal(first.typed_g, second.typed_g)
        and np.array_equal(first.holder_angles[images], second.holder_angles[images])
    )


def _list_choices(rows: dict[int, Row]) -> list[tuple[int, complex, complex, int]]:
    return [(index, row.origin, row.step, row.g_order) for index, row in rows.items()]


def _list_misfits(rows: dict[int, Row], fit: Solution) -> list[int]:
    return [index for index, fits in zip(rows, fit.has_common_length, strict=False) if not fits]


def _solve(recorded: PatternSet, rows: dict[int, Row]) -> list[Solution]:
    """Return the solutions, whose first observations are those of the rows, in their order."""
    pixel_sizes = recorded.pixel_sizes()
    of_patterns, along_bands = [], []
    for index, row in rows.items():
        first, *others = _observe(recorded, recorded.patterns[index], row, pixel_sizes[index])
        of_patterns.append(first)
        along_bands += others
    rotations = proper_rotations(recorded.reflectors.crystal)
    return find_solutions(of_patterns + along_bands, rotations, recorded.is_calibrated)


def _find_rows(patterns: list[RecordedPattern]) -> dict[int, list[Row]]:
    beams = find_direct_beams([each.spots for each in patterns], [each.mode for each in patterns])
    rows = {}
    for index, (pattern, beam) in enumerate(zip(patterns, beams, strict=True)):
        clicks = {
            name: snap_to_spot(pattern.spots, pattern.spots.from_original(*click))
            for name, click in pattern.clicks.items()
        }
        if "direct_beam" in clicks:
            beam = DirectBeam.at(pattern.spots, clicks["direct_beam"])
        if candidates := find_rows(pattern.spots, beam, pattern.mode, clicks.get("g")):
            rows[index] = candidates
    return rows


def _observe(
    recorded: PatternSet, pattern: RecordedPattern, row: Row, pixel_size: float
) -> list[Observation]:
    """Return the observation of a pattern, and one for each image farther along its band."""
    readings = list_readings(row, recorded.reflectors, recorded.typed_g[pattern.images[0]])
    angles = np.vstack([recorded.angles_of(pattern), recorded.holder_angles[pattern.images]])
    beams = Rotation.from_euler("XY", angles, degrees=True).as_matrix()[:, 2]
    distances = angle_between(beams, beams[0])
    # On its way along a band, the second tilt also rotates the row about the beam.
    twist = np.ptp(angles[:, 1]) * np.sin(np.radians(np.abs(angles[:, 0]).max()))

    sigmas = np.radians([ALONG_BAND_SIGMA_DEG, ACROSS_BAND_SIGMA_DEG, AZIMUTH_SIGMA_DEG])
    sigmas = np.append(sigmas, LENGTH_SIGMA)
    sigmas[2:] = np.hypot(sigmas[2:], row.step_sigma)
    anywhere_on_band = np.hypot(sigmas, np.radians([distances.max(), 0, twist, 0]))
    if pattern.holder_angles is None:
        sigmas = anywhere_on_band
    lean = -recorded.reflectors.wavelength * row.brightest_order / 2
    step = row.step * pixel_size

    of_row = readings.select(np.count_nonzero(readings.beams, axis=1) == 0)
    of_row = of_row._replace(costs=np.zeros(len(of_row.costs)))  # a pattern counts only once
    return [Observation(readings, angles[0], step, lean, sigmas)] + [
        Observation(of_row, each, step, lean, anywhere_on_band)
        for each in angles[distances > SAME_TILT_DEG]
    ]
