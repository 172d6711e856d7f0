"""The lines of a series as another scan than its first shows them."""

from __future__ import annotations

import warnings
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.image.fingerprint import image_fingerprint, is_same_image
from hyperspy_stereo.light_field.by_hand.change import Change, from_scan
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.record.labels import labels_of, set_labels
from hyperspy_stereo.lines.series.poses import inverse_pose, moved_points, scan_poses
from hyperspy_stereo.signals import scan_state
from hyperspy_stereo.warning_classes import ImageQualityWarning
from hyperspy_stereo.widgets.inspector.origin import bright_field_of

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo


@dataclass(frozen=True, eq=False)
class OtherScan:
    """The lines that a scan gives alone, and the pose (3, 4) from the first scan to this one."""

    own_lines: DislocationNetwork
    pose: np.ndarray

    def seen(self, lines: DislocationNetwork) -> DislocationNetwork:
        """Return the lines of the series in the frame of this scan."""
        points = moved_points(self.pose, lines.view_geometry.upright(lines.points))
        seen = self.own_lines.replaced(
            points=from_scan(self.own_lines, points),
            line_index=lines.line_index,
            sigma=lines.sigma,
            confidence=lines.confidence,
        )
        seen.burgers, seen.crystal_frame = lines.burgers, lines.crystal_frame
        set_labels(seen, labels_of(lines))
        return seen

    def in_first_scan(self, change: Change) -> Change:
        """Return a change that was made in this scan in the frame of the first."""
        return change.moved(inverse_pose(self.pose))


def other_scan_of(
    lines: DislocationNetwork, scan: Diffraction4DStereo, show_progressbar: bool | None
) -> OtherScan | None:
    """Return how a scan shows the lines of its series; None for the first, and for any other."""
    record = lines.provenance.get("Stereo", {}).get("Series", {})
    if lines.series is None or "fingerprints" not in record:
        return None
    if not scan.metadata.has_item(scan_state.DISC):
        recorded = lines.metadata.get_item(scan_state.CONVERGENCE_ANGLE)
        angle = scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE) or recorded
        scan.calibrate_disc(angle, show_progressbar=show_progressbar)
    fingerprint = image_fingerprint(bright_field_of(scan))
    is_it = [is_same_image(fingerprint, each) for each in record["fingerprints"]]
    if not any(is_it[1:]):
        return None
    if (poses := scan_poses(lines)) is None:
        raise ValueError(
            "The depths of these lines were rescaled, so that they fit only the first scan of "
            "their series. Inspect them on that, or call reconstruct_series() with the right angle."
        )
    number = is_it.index(True, 1)
    sign = None
    if lines.n_lines and not scan.metadata.has_item("Stereo.scan_rotation"):
        sign = 1 if moved_points(poses[number], lines.points_in_scan)[:, 2].mean() > 0 else -1
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", ImageQualityWarning)  # the series has given them already
        own = scan.reconstruct(defocus_sign=sign, show_progressbar=show_progressbar)
    if own.units != lines.units:
        own = own.rescale(units=lines.units)
    own.note(Crystal={"g": record["g"][number], "azimuth": lines.series.azimuths[number]})
    steps = [*3 * [lines.view_geometry.scan_step], 1.0]
    return OtherScan(own, own.view_geometry.scan_step * poses[number] / steps)
