"""Lines whose visibility contradicts every candidate, and what many of them say of the others."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.verdicts import group_reflections
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

# Log odds of the verdicts that speak against the best candidate of a line:
MIN_SUSPECT_MISFIT = 1.5
MIN_FOREIGN_MISFIT = 3.0  # of a line among others that fit
RESIDUAL_LOG_ODDS = 1.5  # of being shown, that each unit of g·(b × u) excuses
MEAN_BUCKLING = 0.6  # g·(b × u) of a line whose direction is not known
# From which the candidates themselves are in doubt:
MIN_SUSPECT_LINES = 3
MIN_SUSPECT_FRACTION = 0.25  # of the length
MIN_CREDIT = 0.1  # of the probabilities of the other lines


class ForeignLines(NamedTuple):
    """Whether each line `is_foreign`, and the `fraction` of the length that fits no candidate.

    That fraction is 0 if mistaken verdicts can explain it.
    """

    is_foreign: np.ndarray
    fraction: float


def measure_misfits(network: LineSet, margins: np.ndarray) -> np.ndarray:
    """Return the log odds (L,) against the best candidate, from the `margins` (L, S) of verdicts.

    It is NaN for a line that no reflection shows, or that fewer than two can judge.
    """
    series, frame = network.series, network.crystal_frame
    if series is None or frame is None or not series.reflections.any():
        return np.full(network.n_lines, np.nan)
    shows, members = group_reflections(series.reflections, series.candidates)
    n_judged = (margins != 0).astype(int) @ members.T
    by_reflection = margins @ members.T / n_judged.clip(1)
    lines = Polylines(network.lines)
    vectors = series.candidates @ frame.cell
    g = series.reflections[members.argmax(axis=1)] @ np.linalg.inv(frame.cell).T
    is_depthless = find_depthless_lines(network)
    against = np.zeros((network.n_lines, len(vectors)))
    for own_g, is_shown, margin in zip(g, shows, by_reflection.T[..., None], strict=True):
        buckling = lines.mean(np.abs(np.cross(own_g, vectors) @ lines.tangents.T)).T
        buckling[is_depthless] = MEAN_BUCKLING
        against += np.where(is_shown, -margin, margin - RESIDUAL_LOG_ODDS * buckling).clip(0)
    is_tested = (by_reflection > 0).any(axis=1) & (np.count_nonzero(n_judged, axis=1) >= 2)
    return np.where(is_tested, against.min(axis=1), np.nan)


def find_foreign_lines(misfits: np.ndarray, lengths: np.ndarray) -> ForeignLines:
    """Decide which lines of a field have none of the candidates."""
    is_suspect = misfits > MIN_SUSPECT_MISFIT
    fraction = float(lengths @ is_suspect / (lengths @ np.isfinite(misfits) + 1e-9))
    if is_suspect.sum() < MIN_SUSPECT_LINES or fraction < MIN_SUSPECT_FRACTION:
        return ForeignLines(misfits > MIN_FOREIGN_MISFIT, 0.0)
    return ForeignLines(is_suspect, fraction)


def measure_credit(foreign_fraction: float) -> float:
    """Return the factor on the probabilities of the lines that fit, among so many foreign ones."""
    # For each foreign line that betrays itself, about one more vanishes just as a candidate does.
    return max(1 - foreign_fraction / (1 - foreign_fraction + 1e-9), MIN_CREDIT)


def warn_of_foreign_lines(network: LineSet) -> None:
    """Name the crystal and the indices as suspects, if many lines fit no candidate."""
    series, frame = network.series, network.crystal_frame
    fraction = SeriesMetadata(network).foreign_fraction
    if not fraction or series is None or frame is None:
        return
    uvw = np.array(list(filter(is_positive, series.candidates)))
    lengths = np.linalg.norm(uvw @ frame.cell, axis=1)
    of_each_kind = np.unique(np.isclose(lengths[:, None], lengths, rtol=1e-3).argmax(axis=1))
    examples = " and ".join(map(frame.vector_label, uvw[of_each_kind]))
    report_doubt(
        f"{fraction:.0%} of the length of the lines fits none of the candidate Burgers vectors of "
        f"{frame.name}, which are of the kinds {examples}. The other lines may fit by chance, so "
        "that their vectors are uncertain too. Check the crystal and the indices of each g, and "
        "look at plot_evidence(): partials and superdislocations can also be the cause.",
        CalibrationWarning,
    )
