"""Arms become lines again: those of one dislocation are linked, and junctions are closed."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.series.arms import Arms
from hyperspy_stereo.series.matching import Copies
from hyperspy_stereo.series.merging import bent_to


def link_arms(arms: Arms, pairs: Sequence[tuple[int, ...]], junctions: Collection[int]) -> Arms:
    """Link some `pairs` of ends, and let all ends of the nodes in `junctions` meet in one point."""
    parts = [arms.from_end(2 * number) for number in range(len(arms.nodes))]
    meetings = [ends for node, ends in arms.ends_by_node().items() if node in junctions]
    for ends in [*meetings, *pairs]:
        point = np.mean([arms.from_end(end).points[0] for end in ends], axis=0)
        for end in ends:
            sense = -1 if end % 2 else 1
            parts[end // 2] = bent_to(parts[end // 2][::sense], point)[::sense]

    partner = {end: other for pair in pairs for end, other in (pair, pair[::-1])}
    lines, nodes, is_used = [], [], np.zeros(len(parts), bool)
    # Chains begin at their free ends. What is left after them is closed.
    for start in sorted(range(2 * len(parts)), key=lambda end: end in partner):
        chain: list[Copies] = []
        end = start
        while end >= 0 and not is_used[end // 2]:
            is_used[end // 2] = True
            part = parts[end // 2][:: -1 if end % 2 else 1]
            chain.append(part[1:] if chain else part)
            last, end = end ^ 1, partner.get(end ^ 1, -1)
        if chain:
            line = Copies.joined(chain)
            lines.append(replace(line, line_index=0 * line.line_index))
            nodes.append(arms.nodes.ravel()[[start, last]])
    order = np.argsort([-line.steps.sum() for line in lines], kind="stable")
    longest_first = Copies.joined([lines[number] for number in order])
    return Arms(longest_first, np.array(nodes)[order], np.arange(len(lines)))
