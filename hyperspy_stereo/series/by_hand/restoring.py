"""Sets lines aside and brings them back, and confirms the faults among the findings."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

import numpy as np
from skimage import measure

from hyperspy_stereo.engines.joint_fit.result.chosen_vectors import apply_conservation
from hyperspy_stereo.engines.joint_fit.result.new_lines import judge_new_lines
from hyperspy_stereo.engines.light_field.by_hand.change import Change, changed_network
from hyperspy_stereo.engines.light_field.by_hand.drawing import Trace
from hyperspy_stereo.engines.multiview.planar.following import Follower
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.lines.selection import labelled_part
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.findings import (
    ALL_IMAGES,
    Finding,
    Kind,
    list_set_aside,
    list_sheets,
)
from hyperspy_stereo.lines.series.poses import moved_points, positions_in_scans
from hyperspy_stereo.lines.series.questions import find_clearest_images
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.lines.series.verdicts import verdicts_by_hand
from hyperspy_stereo.series.by_hand.depthless_lines import follow_changed_lines
from hyperspy_stereo.series.by_hand.overruling import with_verdicts
from hyperspy_stereo.signals.results.network import DislocationNetwork

RESTORED_CONFIDENCE = 1.0  # the user has looked at the line


def list_restorable(
    network: DislocationNetwork, image: int, pose: np.ndarray
) -> list[tuple[Finding, Trace]]:
    """Return what is set aside in an image, with its trace in the frame to which a `pose` leads."""
    findings = [each for each in list_set_aside(network) if each.image in (image, ALL_IMAGES)]
    traces = [_trace_of(network, finding) for finding in findings]
    return [
        (finding, replace(trace, points=moved_points(pose, trace.points)))
        for finding, trace in zip(findings, traces, strict=True)
    ]


def _trace_of(network: DislocationNetwork, finding: Finding) -> Trace:
    step = network.view_geometry.scan_step
    points = step * resample(finding.points, 1.0)
    sigma = step * finding.error if np.isfinite(finding.error) else 0.0
    return Trace(points, *np.outer([sigma, RESTORED_CONFIDENCE], np.ones(len(points))))


def bring_back(
    network: DislocationNetwork, findings: Sequence[Finding], follower: Callable[[], Follower]
) -> DislocationNetwork:
    """Return a network whose last lines are some of its findings, with their verdicts."""
    lines = dict(enumerate(findings, network.n_lines))
    change = Change({line: _trace_of(network, finding) for line, finding in lines.items()})
    result = changed_network(network, change)
    others = [f for f in series_of(network)._findings if not any(f is each for each in findings)]
    _set_findings(result, others)
    by_hand = verdicts_by_hand(result)
    for source in sorted({finding.image for finding in findings} - {ALL_IMAGES}):
        of_source = [line for line, finding in lines.items() if finding.image == source]
        follow_changed_lines(result, of_source, source, follower())
    judge_new_lines(result)
    return with_verdicts(result, by_hand)


def set_aside(network: DislocationNetwork, is_false: np.ndarray) -> DislocationNetwork:
    """Return a network in which some lines (n_lines,) are findings that were marked as false."""
    paths = network.split_by_line(network.points_in_scan)
    sigmas = network.split_by_line(network.sigma / network.pixel_size)
    is_depthless, sources = find_depthless_lines(network), find_clearest_images(network)
    findings = [
        Finding(paths[line], Kind.MARKED, np.inf, int(sources[line]))
        if is_depthless[line]
        else Finding(paths[line], Kind.MARKED, max(float(np.median(sigmas[line])), 1e-6))
        for line in np.flatnonzero(is_false)
    ]
    result = take_out(network, is_false, "marked as false")
    _set_findings(result, [*series_of(network)._findings, *findings])
    return result


def take_out(network: DislocationNetwork, is_meant: np.ndarray, reason: str) -> DislocationNetwork:
    """Return a network without some lines (n_lines,); the others keep their numbers."""
    result = labelled_part(network, ~is_meant[network.line_index], reason)
    apply_conservation(result)
    return result


def list_fault_outlines(
    network: DislocationNetwork, image: int
) -> list[tuple[Finding, np.ndarray]]:
    """Return the candidates for faults, each with its outline (n, 2) in the px of an image."""
    faults = [each for each in list_sheets(network) if each.kind == Kind.FAULT]
    return [(each, positions_in_scans(network, each.points)[:, image]) for each in faults]


def confirm_fault(network: DislocationNetwork, image: int, pixel: np.ndarray) -> DislocationNetwork:
    """Return a network in which the candidate around a `pixel` (2,) of an image is confirmed."""
    for fault, outline in list_fault_outlines(network, image):
        if measure.points_in_poly([pixel], outline)[0]:
            confirmed = fault._replace(kind=Kind.CONFIRMED_FAULT)
            result = network.replaced()
            findings = series_of(network)._findings
            _set_findings(result, [confirmed if each is fault else each for each in findings])
            return result
    raise ValueError(
        "This position is in no candidate for a stacking fault. fault_table() lists the "
        "candidates, and plot_scans(set_aside=True) outlines them."
    )


def _set_findings(network: DislocationNetwork, findings: Sequence[Finding]) -> None:
    network.series = replace(series_of(network), _findings=tuple(findings))
