"""Marks on the lines of a series of images, which spread to all lines that look alike."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

import numpy as np
from scipy.spatial import KDTree

from hyperspy_stereo.engines.joint_fit.result.stored_fit import posed_images_of
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.marks.likeness import (
    Appearances,
    pool_activations,
    spread_marks,
)
from hyperspy_stereo.lines.detection.pieces import REMOVED_DOUBT, Pieces, doubt_by_clarity
from hyperspy_stereo.lines.series.findings import ALL_IMAGES, list_set_aside
from hyperspy_stereo.lines.series.poses import positions_in_scans
from hyperspy_stereo.lines.series.questions import find_clearest_images
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.lines.series.verdicts import MIN_DETECTED_VISIBLE
from hyperspy_stereo.series.by_hand.depthless_lines import restore_view
from hyperspy_stereo.signals.results.network import DislocationNetwork

SAME_LINE_PX = 1.0  # of the first image, within which a line is one that was traced at the start
UNKNOWN = -1
# Pieces of different images differ more than those of one, so that any two of one image seem alike.
SHARPNESS = 3.0


@dataclass(frozen=True, eq=False)
class TracedLines:
    """All T lines that were traced for a network, also those that are set aside.

    Attributes
    ----------
    paths : list of (n, 3) ndarray
        The points of each, like ``points_in_scan``.
    pieces : Pieces
        Their pieces, each in the working pixels of the image that shows its line best.
    appearances : Appearances
        What these pieces look like there.
    """

    paths: list[np.ndarray]
    pieces: Pieces
    appearances: Appearances

    @classmethod
    def of(cls, network: DislocationNetwork) -> TracedLines:
        """Describe the lines of a network, by one pass of the U-Net over each image."""
        series = series_of(network, "reject")
        posed = posed_images_of(series)
        views = [restore_view(image, posed.working_pixel) for image in posed.images]
        to_views = [image.step / posed.working_pixel for image in posed.images]
        paths = network.split_by_line(network.points_in_scan)
        positions = network.split_by_line(series.positions.astype(float))
        sources = find_clearest_images(network).tolist()
        for finding in list_set_aside(network):
            paths.append(resample(finding.points, 1.0))
            positions.append(positions_in_scans(network, paths[-1]))
            detected = [
                nearest_values(image.line_map, path).sum()
                for image, path in zip(posed.images, positions[-1].swapaxes(0, 1), strict=True)
            ]
            is_in_all = finding.image == ALL_IMAGES
            sources.append(int(np.argmax(detected)) if is_in_all else finding.image)

        groups, activations = [], []
        for source in sorted(set(sources)):
            numbers = np.flatnonzero(np.equal(sources, source))
            lines = [evenly(to_views[source] * positions[n][:, source], 1.0) for n in numbers]
            pieces = Pieces.of_lines(lines)
            clarities = [nearest_values(views[source].probability, p).mean() for p in pieces.paths]
            doubts = doubt_by_clarity(np.array(clarities), MIN_DETECTED_VISIBLE)
            line_index = numbers[pieces.line_index]
            doubts[line_index >= network.n_lines] = REMOVED_DOUBT
            groups.append(replace(pieces, line_index=line_index, doubts=doubts))
            activations.append(pool_activations(-views[source].image, pieces, 1.0))
        pieces = Pieces.concatenate(groups)
        return cls(paths, pieces, Appearances.of(np.vstack(activations), pieces))

    @cached_property
    def _tree(self) -> tuple[KDTree, np.ndarray]:
        paths = [evenly(path[:, :2], SAME_LINE_PX) for path in self.paths]
        owners = np.repeat(np.arange(len(paths)), list(map(len, paths)))
        return KDTree(np.vstack(paths)), np.append(owners, UNKNOWN)

    def recognise(self, paths: Sequence[np.ndarray]) -> np.ndarray:
        """Return the traced line that most of each path follows; `UNKNOWN` for a drawn one."""
        tree, owners = self._tree
        numbers = []
        for path in paths:
            _, nearest = tree.query(path[:, :2], distance_upper_bound=2 * SAME_LINE_PX)
            candidates, counts = np.unique(owners[nearest], return_counts=True)
            numbers.append(candidates[counts.argmax()])
        return np.array(numbers, int)

    def find_doubted(self, marks: dict[int, int]) -> np.ndarray:
        """Return which lines (T,) are false after some `marks`, which are `FALSE` or `TRUE`."""
        pieces = self.pieces
        of_pieces = np.array([marks.get(line, 0) for line in pieces.line_index.tolist()], float)
        doubts = spread_marks(pieces.doubts, of_pieces, self.appearances, SHARPNESS)
        return np.bincount(pieces.line_index, doubts * pieces.lengths, len(self.paths)) > 0
