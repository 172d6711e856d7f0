"""The first look at a scan: its mean pattern beside its refocused image, without a calibration."""

from __future__ import annotations

import warnings
from collections.abc import Callable
from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.figure import Figure
from scipy import ndimage, stats

from hyperspy_stereo.lines.record.scan_summary import scan_overview
from hyperspy_stereo.plotting.report.calibration_chart import first_look_figure
from hyperspy_stereo.plotting.style import shows_stills
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.signals.renewal import renewing
from hyperspy_stereo.signals.steps import calibrating, projecting
from hyperspy_stereo.signals.steps.refocusing import focused_views

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

MAX_SIDE = 128  # positions from the middle of a scan, so that a large file is not read whole
MIN_SIDE = 16
PLACEHOLDER_ANGLE_MRAD = 30.0  # the sharpest image is the same for any convergence angle
DETAIL_SIGMAS_PX = (1.0, 8.0)  # between which dislocations have their contrast
MIN_ROW_SKEWNESS = 0.5  # of that of the row with the darkest details


def plot_scan(scan: Diffraction4DStereo, hyperspy_plot: Callable[[], None], is_plain: bool) -> None:
    """Make HyperSpy's plot; where that is a still of one noisy pattern, show a better one."""
    before = set(plt.get_fignums())
    hyperspy_plot()
    is_scan = scan.data.ndim == 4 and min(scan.data.shape[:2]) >= MIN_SIDE
    if not (is_plain and is_scan and shows_stills()):
        return
    stills = [plt.figure(number) for number in set(plt.get_fignums()) - before]
    try:
        _show_first_look(scan)
    except ValueError:  # there is no disc to show, and HyperSpy's pictures tell why
        return
    for figure in stills:
        _hide_until_changed(figure)


def _hide_until_changed(figure: Figure) -> None:
    """Keep a figure from being shown after the cell, unless markers or regions are added to it."""

    def show_again(*_: object) -> None:
        figure.stale_callback = None
        plt.figure(figure)
        plt.draw_if_interactive()

    plt.close(figure)
    figure.stale_callback = show_again


def _show_first_look(scan: Diffraction4DStereo) -> None:
    height, width = scan.data.shape[:2]
    left, top = max(width - MAX_SIDE, 0) // 2, max(height - MAX_SIDE, 0) // 2
    part = scan.inav[left : left + MAX_SIDE, top : top + MAX_SIDE]  # has metadata of its own
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # the calibration that counts will say it
        if not part.metadata.has_item(scan_state.DISC):
            angle = part.metadata.get_item(scan_state.CONVERGENCE_ANGLE, PLACEHOLDER_ANGLE_MRAD)
            part.calibrate_disc(angle, show_progressbar=False)
        renewing.renew(part, False)
        has_band = calibrating.band_if_any(part) is not None
        if has_band and not part.metadata.has_item("Stereo.kikuchi_azimuth"):
            calibrating.measure_kikuchi(part, False)
        image, title = _best_image(part, has_band)
    overview = scan_overview(part, part.metadata.get_item(scan_state.DISC), part.metadata.Stereo)
    if overview is None:
        raise ValueError(
            "The calibration of this scan keeps no mean pattern: call calibrate_disc()."
        )
    if image.shape != (height, width):
        title += f", middle of {width} × {height} positions"
    axis = projecting.image_axes(scan)[0]
    first_look_figure(overview, image, title, axis["scale"], axis["units"])
    plt.draw_if_interactive()


def _best_image(scan: Diffraction4DStereo, has_band: bool) -> tuple[np.ndarray, str]:
    """Return the sharpest image; with a band, that of the rows in which details are dark."""
    try:
        focus = focused_views(scan, None, 1, has_band, False)
    except ValueError:  # no parallax to focus by
        cleaning = scan_state.cleaning(scan)
        assert cleaning.bright_field is not None  # the disc has just been calibrated
        return cleaning.in_order(cleaning.bright_field), "bright field"
    depth = focus.sharpest_depth()
    rows = np.array([focus.series.image(depth, members=views) for views in focus.members])
    fine, coarse = (ndimage.gaussian_filter(rows, (0, s, s)) for s in DETAIL_SIGMAS_PX)
    darkness = -np.nan_to_num(stats.skew((fine - coarse).reshape(len(rows), -1), axis=1))
    is_clear = darkness >= min(MIN_ROW_SKEWNESS * darkness.max(), darkness.max())
    return rows[is_clear].sum(axis=0), "refocused image"
