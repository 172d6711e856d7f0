"""What the figure and the table say of each indexed pattern."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.engines.multiview.patterns.doubts import doubt_spots
from hyperspy_stereo.engines.multiview.patterns.indexing import PatternIndexing
from hyperspy_stereo.plotting.annotated.patterns import PatternPanel


def list_panels(indexing: PatternIndexing) -> list[PatternPanel]:
    """Return a panel for each distinct pattern, whether it is indexed or not."""
    recorded, best = indexing.recorded, indexing.solutions[0]

    def label(hkl: np.ndarray) -> str:
        return plane_label(hkl.tolist(), recorded.reflectors.crystal.hexagonal) if hkl.any() else ""

    panels = []
    for index, pattern in enumerate(recorded.patterns):
        spots, arrow, remark = pattern.spots, None, "no diffracted spot was found"
        if row := indexing.rows.get(index):
            spots, remark = row.spots, "it does not fit the other patterns"
            g = best.g_positions.get(index, row.origin + (row.g_order or 1) * row.step)
            arrow = spots.to_original(np.array([row.origin, g]))
            if index in best.spot_indices:
                remark = doubt_spots(recorded, index, row, best)
        panel = PatternPanel(
            intensity=spots.intensity,
            binning=spots.binning,
            title=pattern.name,
            spots=spots.to_original(spots.positions),
            labels=[label(hkl) for hkl in best.spot_indices.get(index, [])],
            arrow=arrow,
            g_label=label(best.notes.g[pattern.images[0]]),
            remark=remark,
        )
        panels.append(panel)
    return panels
