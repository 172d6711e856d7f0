"""Why a line of a series has no Burgers vector, and what would give it one."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.lines.series.answers import Answer, list_answers
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.findings import Role, line_roles
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.questions import list_open_verdicts
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.lines.series.unplaced import find_placed_images, find_unplaced_lines
from hyperspy_stereo.lines.series.verdicts import (
    DOUBTED,
    MIN_LONG_PX,
    Verdict,
    as_visibility,
    find_allowed_vectors,
    fits_no_candidate,
    line_verdicts,
    measure_lengths_px,
    tabulate_visibility,
)

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

MAX_NAMED_RECORDINGS = 2  # whose verdicts a reason quotes
COUNTS = {2: "two", 3: "three", 4: "four", 5: "five", 6: "six"}


class Reason(NamedTuple):
    """`why` a line is undecided, and the `remedy`; both are empty for a line with a vector."""

    why: str = ""
    remedy: str = ""


BY_ROLE = {
    Role.PARTIAL: Reason("it may be a partial of a stacking fault", "check the fault by eye"),
    Role.OTHER_GRAIN: Reason("it is in or beyond a boundary", "give its grain as roi"),
}
UNPLACED = Reason("its image is not registered", "mark three points in that image")
ONE_DIRECTION = Reason("fewer than two directions of g are known", "add an image under another g")
REFUTED = Reason("the reflections fit no one indexing", "type all g as in one indexed pattern")
FOREIGN = Reason("many lines fit no vector of this crystal", "check the crystal and each g")
UNFITTED = Reason("no vector was fitted to it", "call refine()")


def list_reasons(
    network: LineSet, answers: Sequence[Answer], lines: Sequence[int] | None = None
) -> list[Reason]:
    """Return the reason of each line, or of those with some indices."""
    series, record = series_of(network, "contrast_table"), SeriesMetadata(network)
    lines = range(network.n_lines) if lines is None else lines
    if all(answers[line].is_decided for line in lines):
        return [Reason()] * len(lines)
    verdicts = line_verdicts(network)
    roles = line_roles(network)
    is_unplaced = find_unplaced_lines(network)
    is_depthless = find_depthless_lines(network)
    is_unfit = fits_no_candidate(network) | ~find_allowed_vectors(network).any(axis=1)
    is_short = measure_lengths_px(network) < MIN_LONG_PX
    n_directions = np.linalg.matrix_rank(series.reflections[find_placed_images(network)])
    questions = {line: image for line, image, _ in list_open_verdicts(network)}

    def explain(line: int) -> Reason:
        vectors = answers[line].vectors
        visibility = as_visibility(verdicts[line]) * series.reflections.any(axis=1)
        if roles[line] in BY_ROLE:
            return BY_ROLE[roles[line]]
        if is_unplaced[line]:
            return UNPLACED
        if record.are_indices_refuted:
            return REFUTED
        if len(vectors) == 0 and (n_directions < 2 or network.crystal_frame is None):
            return ONE_DIRECTION
        if (image := _find_disputed_g(network, vectors, visibility)) is not None:
            name = name_recording(network, image)
            return Reason(f"the indices of {name} are in doubt", _ask_for_arrows(network, image))

        causes = _describe_open_verdicts(network, verdicts[line], vectors)
        if len(vectors) > 1:
            causes.append(f"{COUNTS.get(len(vectors), len(vectors))} vectors remain")
        if is_unfit[line]:
            causes = ["its visibilities fit no vector"]
        elif record.foreign_fraction:
            return FOREIGN
        elif len(vectors) == 0 and kind_of(network).has_views:  # only a fit judges scans
            return UNFITTED
        elif not (visibility > 0).any():
            causes.insert(0, "it is clearly seen under no known g")
        elif len(vectors) == 0 and not is_depthless[line]:
            return UNFITTED
        elif len(vectors) == 0:
            causes.insert(0, "it is judged under only one g")
        elif is_short[line]:
            causes.append("too short")
        elif len(vectors) == 1 and not (visibility < 0).any():
            causes.append("no extinction, so it may be two lines")
        elif len(vectors) == 1:
            causes.append(f"less probable than {record.min_probability:.0%}")

        remedy = "look at plot_evidence(), and cut or delete the line"
        if line in questions:
            remedy = f"say whether {name_recording(network, questions[line])} shows it"
        elif reflection := choose_reflection(network, vectors):
            remedy = f"record g = {reflection}"
        elif len(vectors) > 1:
            remedy = "record a reflection of another zone"
        return Reason("; ".join(causes), remedy)

    return [Reason() if answers[line].is_decided else explain(line) for line in lines]


def _describe_open_verdicts(
    network: LineSet, verdicts: np.ndarray, vectors: np.ndarray
) -> list[str]:
    """Return phrases such as "overlapped in image 3" for the open verdicts (S,) that matter."""
    reflections = series_of(network).reflections
    expected = tabulate_visibility(vectors, reflections)
    is_judged = as_visibility(verdicts) != 0
    is_same_g = (reflections[:, None] == reflections).all(axis=2)
    is_telling = (expected < 0).any(axis=0) | (len(vectors) == 0)
    is_open = is_telling & ~(is_same_g @ is_judged) & reflections.any(axis=1)
    # As in the table, the plainest verdict of an image that contains the line stands for its g.
    ranked = np.lexsort([verdicts, verdicts == Verdict.OUTSIDE, ~np.isin(verdicts, DOUBTED)])
    is_open |= np.isin(verdicts, DOUBTED)
    of_each_g: dict[int, int] = {}
    for image in ranked[is_open[ranked]].tolist():
        of_each_g.setdefault(int(is_same_g[image].argmax()), image)

    names = defaultdict(list)
    for image in list(of_each_g.values())[:MAX_NAMED_RECORDINGS]:
        words = "doubted" if verdicts[image] in DOUBTED else Verdict(verdicts[image]).label
        names[words].append(name_recording(network, image))
    return [f"{words} in {' and '.join(images)}" for words, images in names.items()]


def _find_disputed_g(network: LineSet, vectors: np.ndarray, visibility: np.ndarray) -> int | None:
    """Return an image whose other plausible indices exclude a line's favourite, if there is one."""
    reflections = series_of(network).reflections
    for rival in np.reshape(SeriesMetadata(network).rival_g, (-1, *reflections.shape)):
        is_against = (tabulate_visibility(vectors[:1], rival) * visibility < 0).any(axis=0)
        if is_against.any():
            return int(is_against.argmax())
    return None


def _ask_for_arrows(network: LineSet, image: int) -> str:
    """Return the request for the arrows of g that would settle the indices of an image."""
    series = series_of(network)
    lacking = np.flatnonzero(np.isnan(series.azimuths) & series.reflections.any(axis=1)).tolist()
    if len(lacking) == 0:
        return f"check the indices and the arrow of {name_recording(network, image)}"
    return f"give g_azimuth for {', '.join(name_recording(network, each) for each in lacking)}"


def choose_reflection(network: LineSet, vectors: np.ndarray) -> str:
    """Return the most convenient further g that parts the first two of some vectors, or "".

    For a single vector, it is a g under which that vanishes.
    """
    reachable = np.reshape(SeriesMetadata(network).reachable_g, (-1, 3))
    is_deciding = np.sum(tabulate_visibility(vectors[:2], reachable) < 0, axis=0) == 1
    if network.crystal_frame is None or not is_deciding.any():
        return ""
    return plane_label(reachable[is_deciding.argmax()].tolist(), network.crystal_frame.hexagonal)


def summarise_undecided(network: LineSet) -> list[tuple[str, str]]:
    """Return the key figures on the undecided lines: their number, and the best further g."""
    undecided = [answer for answer in list_answers(network) if not answer.is_decided]
    if not undecided:
        return []
    figures = [("undecided lines", f"{len(undecided)}; evidence_table('all') says why")]
    advised = Counter(choose_reflection(network, answer.vectors) for answer in undecided)
    del advised[""]
    for reflection, count in advised.most_common(1):
        figures.append(("next reflection", f"g = {reflection}, for {count} of them"))
    return figures
