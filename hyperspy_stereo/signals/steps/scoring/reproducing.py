"""How well the lines of a recording reproduce: their score against those of its half."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.image.inputs.limits import check_size
from hyperspy_stereo.lines.record.void_depths import VOIDING_DOUBTS
from hyperspy_stereo.lines.topology_score import CONTACT_PX, check_tolerance, pair_halves
from hyperspy_stereo.runtime.doubt_records import doubts_of
from hyperspy_stereo.runtime.doubts import Doubt, collect_doubts
from hyperspy_stereo.runtime.progress import announce, shows_progress, stages
from hyperspy_stereo.runtime.view_entries import INCIDENCE
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.signals.renewal.last_lines import recall_lines
from hyperspy_stereo.signals.steps.scoring.halves import Recording
from hyperspy_stereo.signals.steps.scoring.masks import label_conditions
from hyperspy_stereo.signals.time_series import for_each_frame
from hyperspy_stereo.signals.view_stack import ViewStack
from hyperspy_stereo.topology.halves import Halves
from hyperspy_stereo.topology.networks import LineGraph
from hyperspy_stereo.topology.results import ConditionRanking, NetworkTopology
from hyperspy_stereo.topology.samples import Tolerance
from hyperspy_stereo.topology.verdict import SelfCheck, Source

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet
    from hyperspy_stereo.signals.scan import Diffraction4DStereo
    from hyperspy_stereo.signals.time_series import MapSeries

STAGES = "Reconstructing the whole", "Reconstructing its half"
Limits = tuple[float, float] | None
Score = NetworkTopology | ConditionRanking


def score_scan(
    scan: Diffraction4DStereo, reference: Any, tolerance: Limits, show_progressbar: bool | None
) -> Score:
    """See `Diffraction4DStereo.topology_score`."""
    limits = check_tolerance(tolerance, scan.axes_manager.navigation_axes[0].units)
    is_stack = scan.axes_manager.navigation_dimension == 3
    if reference is not None:
        _refuse_stack(is_stack)
        lines = scan.reconstruct(show_progressbar=show_progressbar)
        return lines.topology_score(reference, tolerance=limits)
    if is_stack:
        frames = for_each_frame(scan, partial(_halve_scan, show=False), show_progressbar)
        return _rank([halves for frame in frames for halves in frame], scan, limits)
    return _halve_scan(scan, show_progressbar)[0].score(limits)


def score_views(
    views: Any, reference: Any, tolerance: Limits, show_progressbar: bool | None
) -> Score:
    """See `StereoPair.topology_score`."""
    limits = check_tolerance(tolerance, views.axes_manager.signal_axes[0].units)
    check_size(views.data.shape, "topology_score")
    is_stack = views.axes_manager.navigation_dimension == 2
    if reference is not None:
        _refuse_stack(is_stack)
        maps = views.detect_dislocations(show_progressbar=show_progressbar)
        lines = maps.reconstruct(show_progressbar=show_progressbar)
        return lines.topology_score(reference, tolerance=limits)
    if is_stack:
        frames = for_each_frame(views, partial(_halve_views, show=False), show_progressbar)
        return _rank([halves for frame in frames for halves in frame], views, limits)
    return _score_or_rank(_halve_views(views, show_progressbar), views, limits)


def score_map(maps: ViewStack, tolerance: Limits, show_progressbar: bool | None) -> Score:
    """See `DislocationMap.topology_score`."""
    limits = check_tolerance(tolerance, maps.axes_manager.signal_axes[0].units)
    return _score_or_rank(_halve_map(maps, show_progressbar), maps, limits)


def score_series(
    series: MapSeries, tolerance: Limits, show_progressbar: bool | None
) -> ConditionRanking:
    """See `MapSeries.topology_score`."""
    limits = check_tolerance(tolerance, series._views.axes_manager.signal_axes[0].units)
    frames = series._for_each_frame(partial(_halve_map, show=False), show_progressbar)
    return _rank([halves for frame in frames for halves in frame], series._views, limits)


def _refuse_stack(is_stack: bool) -> None:
    if is_stack:
        raise ValueError(
            "A stack is ranked without a reference. To compare one of its conditions with a "
            "reference, take it by inav[...]."
        )


def _halve_scan(scan: Diffraction4DStereo, show: bool | None) -> list[Halves]:
    scan_state.check_scan(scan)
    with announce("Reading the scan", show):
        scan._calibrate_for_views(False, show)
        recording = Recording.of_scan(scan)
    return _trace_halves(recording, None, show)


def _halve_views(views: ViewStack, show: bool | None) -> list[Halves]:
    views._check_images(1)
    with announce("Reading the views", show):
        recording = Recording.of_views(views)
    return _trace_halves(recording, recall_lines(views), show)


def _halve_map(maps: ViewStack, show: bool | None) -> list[Halves]:
    if not hasattr(maps, "doubtful_mask"):
        raise TypeError(
            f"topology_score() is for dislocations, and this is a {type(maps).__name__}: begin "
            "with detect_dislocations()."
        )
    with announce("Reading the views", show):
        recording = Recording.of_map(maps)
    return _trace_halves(recording, recall_lines(maps), show)


def _trace_halves(recording: Recording, lines: LineSet | None, show: bool | None) -> list[Halves]:
    """Return a recording and its half in space, or each of its images and its half in the plane.

    The `lines` of the whole are reconstructed here, unless they are known.
    """
    views = recording.views
    has_depths = views.n_views > 1 and views.metadata.has_item(INCIDENCE)
    with stages(STAGES, "Reconstructed", shows_progress(show)) as job:
        recording = recording.read()
        with collect_doubts() as doubts:
            maps = recording.detect(recording.views) if lines is None else None
            if maps is not None and has_depths:
                lines = maps.reconstruct(show_progressbar=False)
        job.begin(STAGES[1])
        with collect_doubts():  # of a recording that the user has never chosen
            half = recording.detect_half(lines)
            if lines is None:
                return [_pair_images([maps, half], view) for view in range(views.n_views)]
            halves = pair_halves(lines, half.reconstruct(show_progressbar=False))
    return [halves._replace(self_check=_check_whole(lines, doubts))]


def _check_whole(lines: LineSet, new_doubts: Sequence[Doubt]) -> SelfCheck:
    """Return the estimate and the doubts of the lines that the whole recording gives."""
    doubts = {each.code: each.text for each in [*doubts_of(lines), *new_doubts] if each.code}
    record = lines.provenance["Stereo"]["Reconstruction"]
    recall, precision = (
        record.get(f"estimated_{name}") or np.nan for name in ("recall", "precision")
    )
    is_void = any(doubt in doubts for doubt in VOIDING_DOUBTS)
    estimate = 2 * recall * precision / (recall + precision)
    return SelfCheck(float(estimate), tuple(doubts.values()), is_void)


def _pair_images(maps: Sequence[Any], view: int) -> Halves:
    pixel_size, units = maps[0]._image_axes()
    graphs = []
    for each in maps:
        lines = [np.pad(line, ((0, 0), (0, 1))) for line in each.measure(view=view).lines]
        graphs.append(LineGraph.of_lines(lines, CONTACT_PX * pixel_size))
    return Halves(graphs[0], graphs[1], pixel_size, units, Source.HALVES_IN_PLANE)


def _score_or_rank(conditions: list[Halves], stack: ViewStack, limits: Tolerance | None) -> Score:
    return conditions[0].score(limits) if len(conditions) == 1 else _rank(conditions, stack, limits)


def _rank(conditions: list[Halves], stack: Any, limits: Tolerance | None) -> ConditionRanking:
    """Score some conditions, which lie along the last navigation axis of a stack."""
    labels = label_conditions(stack)
    if len(labels) != len(conditions):
        raise ValueError(
            "The frames of this stack have several views, but no incidences: give them by "
            "set_incidence(), or take one view by inav[...]."
        )
    return ConditionRanking([halves.score(limits) for halves in conditions], labels)
