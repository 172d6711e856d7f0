"""The lines of a series as another scan than its first shows them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.engines.light_field.by_hand.change import Change, from_scan
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.lines.record.labels import labels_of, set_labels
from hyperspy_stereo.lines.series.depthless import lacks_depth
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.poses import (
    inverse_pose,
    measure_offsets,
    moved_points,
    scan_poses,
)
from hyperspy_stereo.lines.series.record import find_scan
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.steps.reading import ScanReading

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo


@dataclass(frozen=True, eq=False)
class OtherScan:
    """A scan's index in its series, the lines it gives alone, and the pose from the first scan."""

    index: int
    own_lines: DislocationNetwork
    pose: np.ndarray  # (3, 4), in the unit of the lines

    @classmethod
    def of(cls, lines: DislocationNetwork, index: int, own_lines: DislocationNetwork) -> OtherScan:
        """Return a scan as the series of some `lines` has registered it."""
        steps = [*3 * [lines.view_geometry.scan_step], 1.0]
        pose = own_lines.view_geometry.scan_step * _pose_in_px(lines, index) / steps
        return cls(index, own_lines, pose)

    def seen(self, lines: DislocationNetwork) -> DislocationNetwork:
        """Return the lines of the series in the frame of this scan."""
        points = moved_points(self.pose, lines.view_geometry.upright(lines.points))
        if lacks_depth(lines).any():
            points[:, :2] += self.own_lines.pixel_size * measure_offsets(lines)[:, self.index]
        seen = self.own_lines.replaced(
            points=from_scan(self.own_lines, points),
            line_index=lines.line_index,
            sigma=lines.sigma,
            confidence=lines.confidence,
        )
        seen.burgers, seen.crystal_frame = lines.burgers, lines.crystal_frame
        set_labels(seen, labels_of(lines), lines)
        return seen

    def in_first_scan(self, change: Change) -> Change:
        """Return a change that was made in this scan in the frame of the first."""
        return change.moved(inverse_pose(self.pose))


def index_in_series(
    lines: DislocationNetwork, scan: Diffraction4DStereo, show_progressbar: bool | None
) -> int | None:
    """Recognise a scan of a series, and give it the angle that it had there; None for any other."""
    record = SeriesMetadata(lines)
    if lines.series is None or not record.fingerprints:
        return None
    own_angle = scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE)
    angle = own_angle or lines.metadata.get_item(scan_state.CONVERGENCE_ANGLE)
    if not scan.metadata.has_item(scan_state.DISC):
        scan.calibrate_disc(angle, show_progressbar=show_progressbar)
    index = find_scan(lines, image_fingerprint(bright_field_of(scan)))
    if index and own_angle is None and record.has("convergence_angle"):
        scan_state.write_convergence_angle(scan, record.convergence_angle[index])
    return index


def bright_field_of(scan: Diffraction4DStereo) -> np.ndarray:
    """Return the counts in the disc of a calibrated scan, whose noise is that scan's alone."""
    cleaning = scan_state.cleaning(scan)
    if cleaning.bright_field is None:  # calibrated by an early version
        return np.asarray(scan.data.sum(axis=(2, 3)))
    return cleaning.in_order(cleaning.bright_field)


def other_scan_of(
    lines: DislocationNetwork, scan: Diffraction4DStereo, show_progressbar: bool | None
) -> OtherScan | None:
    """Return how a scan shows the lines of its series; None for the first, and for any other."""
    index = index_in_series(lines, scan, show_progressbar)
    if not index or lines.series is None:
        return None
    pose = _pose_in_px(lines, index)
    sign = None
    if not scan.metadata.has_item("Stereo.scan_rotation"):
        _restore_camera(scan, lines, index)
        if lines.n_lines:
            sign = 1 if moved_points(pose, lines.points_in_scan)[:, 2].mean() > 0 else -1
    settings = ScanReading(scan, {}).with_network_of(lines).settings
    with collect_doubts():  # the series has given them already
        own = scan.reconstruct(defocus_sign=sign, show_progressbar=show_progressbar, **settings)
    if own.units != lines.units:
        own = own.rescale(units=lines.units)
    g = SeriesMetadata(lines).g[index]
    own.note(Crystal={"g": g, "azimuth": lines.series.azimuths[index]})
    return OtherScan.of(lines, index, own)


def _pose_in_px(lines: DislocationNetwork, index: int) -> np.ndarray:
    if (poses := scan_poses(lines)) is None:
        raise ValueError(
            "The depths of these lines were rescaled, so that they fit only the first scan of "
            "their series. Inspect them on that, or call reconstruct_series() with the right angle."
        )
    return poses[index]


def _restore_camera(scan: Diffraction4DStereo, lines: DislocationNetwork, index: int) -> None:
    """Give a scan that was loaded anew the rotation and the flip that it had in its series."""
    stereo = lines.provenance["Stereo"]
    series = SeriesMetadata(lines)
    if series.has("scan_rotation"):  # earlier files lack it, and it is measured again
        scan_state.write(
            scan,
            scan_rotation=series.scan_rotation[index],
            scan_rotation_sigma=series.scan_rotation_sigma[index],
            scan_flip=stereo["scan_flip"],
            scan_flip_source=stereo["scan_flip_source"],
        )
