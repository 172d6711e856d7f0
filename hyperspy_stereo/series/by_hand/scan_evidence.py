"""What a scan shows of its lines: the volume of cores, and the image at any depth and row."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.lines.record.source_images import image_in_focus, rows_with_dark_lines
from hyperspy_stereo.runtime.progress import shows_progress, stages
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.steps import calibrating
from hyperspy_stereo.signals.steps.refocusing import focused_views

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo
    from hyperspy_stereo.signals.steps.reading import ScanReading

STAGES = ("Reading the scan", "Detecting the cores", "Refocusing")
# Lines of two views may count their depths from another plane. Less than this fraction of the
# volume's depth is taken for an error of the lines, which the section is there to show.
MIN_DEPTH_OFFSET = 0.1


class Evidence:
    """A calibrated scan, read once. Lengths are in the unit of the `lines`, images in its frame.

    Attributes
    ----------
    cores : ScanCores
        The volume in which the lines were traced.
    row_incidence : list of float
        Of each row of the disc across the Kikuchi band, mrad.
    corner : (2,) ndarray
        x and y of the first pixel of the images, px; a scan is always shown whole.
    """

    def __init__(
        self, reading: ScanReading, lines: DislocationNetwork, show_progressbar: bool | None
    ) -> None:
        scan, step = reading.scan, lines.view_geometry.scan_step
        if not scan.metadata.has_item("Stereo.scan_rotation"):  # the oldest files record none
            scan.calibrate_rotation(show_progressbar=False)
        with stages(STAGES, "Ready to inspect", shows_progress(show_progressbar)) as job:
            job.begin("Detecting the cores")
            cores = reading.cores(step)
            job.begin("Refocusing")
            scan_units = abs(scan.axes_manager.navigation_axes[0].scale) / step
            focus = focused_views(scan, cores.depths[[0, -1]] * scan_units, 1, True, False)
        self._series, self._rows = focus.series, focus.members
        self.row_incidence = focus.row_incidence
        self._px_per_depth = calibrating.parallax_per_depth(scan) * scan_units
        self._focus_on_lines(cores, lines)

    def _focus_on_lines(self, cores: ScanCores, lines: DislocationNetwork) -> None:
        """Place the volume at the depths of the lines, and find the rows that show them best."""
        points, step = lines.view_geometry.upright(lines.points), lines.view_geometry.scan_step
        self.corner = np.zeros(2)
        self._offset = _depth_offset(cores, points)
        self.cores = replace(cores, depths=cores.depths + self._offset)

        positions = step * np.indices(self._series.shape)[::-1].reshape(2, -1).T
        depth_map = cores.depth_of_nearby_lines(positions).reshape(self._series.shape)
        self._depth_map = depth_map * self._px_per_depth
        self._in_focus: dict[int, np.ndarray] = {}
        row_images = [self.image(None, row) for row in range(len(self._rows))]
        self._clearest = np.flatnonzero(rows_with_dark_lines(row_images, points[:, :2] / step))

    def image(self, depth: float | None, row: int | None) -> np.ndarray:
        """Return the image (Ny, Nx) of a row at a depth.

        Without a `depth`, each line is in focus. Without a `row`, those are added in which lines
        are darkest.
        """
        rows = self._clearest if row is None else [row]
        if depth is None:
            return np.sum([self._row_in_focus(int(each)) for each in rows], axis=0)
        members = np.any([self._rows[each] for each in rows], axis=0)
        return self._series.image((depth - self._offset) * self._px_per_depth, members=members)

    def _row_in_focus(self, row: int) -> np.ndarray:
        if row not in self._in_focus:
            depths, views = self._depth_map, self._rows[row]
            self._in_focus[row] = image_in_focus(self._series, depths, np.median(depths), views)
        return self._in_focus[row]


def check_type(lines: DislocationNetwork) -> None:
    """Refuse what is no network."""
    if not isinstance(lines, DislocationNetwork):
        raise TypeError(f"lines is a {type(lines).__name__}: give what s.reconstruct() returns.")


def check_frame(scan: Diffraction4DStereo, lines: DislocationNetwork) -> None:
    """Refuse what cannot be the lines of a scan of this shape."""
    if lines.geometry != "tiltless" or lines.scan_shape is None:
        raise ValueError(
            "These lines do not come from a scan: give what s.reconstruct() returns, or correct "
            "those of a pair with lines.edit(pair)."
        )
    if tuple(lines.scan_shape) != scan.data.shape[:2]:
        raise ValueError(
            f"The lines were found in a scan of {tuple(lines.scan_shape)} positions, and this one "
            f"has {scan.data.shape[:2]}. Call reconstruct() on this scan, after any cropping."
        )


def _depth_offset(cores: ScanCores, points: np.ndarray) -> float:
    """Return by how much the depths of some points (N, 3) exceed those of the volume."""
    if len(points) == 0:
        return 0.0
    offset = float(np.median(points[:, 2] - cores.depth_of_nearby_lines(points[:, :2])))
    return offset if abs(offset) > MIN_DEPTH_OFFSET * np.ptp(cores.depths) else 0.0
