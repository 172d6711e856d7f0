"""The check by tilting: the depths of a network against those from the tilt between its scans."""

from __future__ import annotations

from dataclasses import dataclass, fields, replace
from functools import cached_property

import numpy as np

from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

CHECK = "The check by tilting"  # begins a warning
VERDICTS = {True: "passed", False: "FAILED", None: "undecided"}
MIN_LINES, MIN_POINTS = 2, 12  # that two scans share, for a check
MIN_DEPTH_RANGE = 2.0  # standard deviation of the depths by tilt, in units of their error
OUTLIER_SIGMAS = 2.4  # at which a point has half its weight in the slope
N_REWEIGHTINGS = 20
N_GROUPS = 24  # of lines at most, which the jackknife leaves out in turn
SYSTEMATIC_ERROR = 0.03  # of the slope, by the angle of the tilt and the scan rotation
MAX_CLEAR_ERROR = 0.12  # relative, of a slope that tells the cause of a failure
SLOPE_TOLERANCE = 0.1  # about 1; a slope that is further off by `FAILING_SIGMAS` fails
FAILING_SIGMAS = 2.0
MAX_PASSING_ERROR = 0.15  # of a slope that can confirm the depths
PASSING_FRACTION, FAILING_FRACTION = 0.75, 0.6  # of the depths that agree within two sigma
MIN_SLOPE_OF_SCANS = 0.5  # the parallax within single scans must at least follow the tilt
FIT_SIGMA_NM = 2.5  # by which a good network may differ from the tilt, besides the error of that


@dataclass(frozen=True, eq=False, repr=False)
class Agreement:
    """Three measurements of the depths of N points, which need no truth; lengths are in nm.

    Attributes
    ----------
    scan : (N,) int ndarray
        Index of the scan that has traced the point.
    line : (N,) int ndarray
        A number that all copies of a fitted line share; -1 for a point that is on none.
    positions : (N, 2) ndarray
        x and y in that scan.
    by_scan, by_scan_sigma : (N,) ndarray
        Depth and its error from the parallax and the contrast of that scan alone.
    by_tilt, by_tilt_sigma : (N,) ndarray
        The same from the position of the line in the other scans, and the tilt that the Kikuchi
        patterns give. NaN where no other scan shows the line clearly, and where the tilt moves the
        line along itself.
    by_fit : (N,) ndarray or None
        Depth of the returned network there, which is what the check judges. Results of version 0.5
        lack it, and judge `by_scan`.
    """

    scan: np.ndarray
    line: np.ndarray
    positions: np.ndarray
    by_scan: np.ndarray
    by_scan_sigma: np.ndarray
    by_tilt: np.ndarray
    by_tilt_sigma: np.ndarray
    by_fit: np.ndarray | None = None

    @cached_property
    def slope(self) -> float:
        """Slope of the judged depths against those by tilt, ideally 1; NaN if undetermined."""
        depths = self._compared
        if len(depths.scan) < MIN_POINTS or self.n_lines < MIN_LINES:
            return np.nan
        if np.std(depths.by_tilt) < MIN_DEPTH_RANGE * np.median(depths.by_tilt_sigma):
            return np.nan
        return _fit_slope(depths)

    @cached_property
    def slope_error(self) -> float:
        """One sigma of the `slope`, from leaving out whole lines and from the error of the tilt."""
        if np.isnan(self.slope):
            return np.nan
        groups = np.unique(self._compared.line, return_inverse=True)[1] % N_GROUPS
        slopes = [_fit_slope(self._compared._select(groups != each)) for each in np.unique(groups)]
        return float(np.sqrt((len(slopes) - 1) * np.var(slopes) + SYSTEMATIC_ERROR**2))

    @property
    def within_two_sigma(self) -> float:
        """Fraction of the compared depths that agree within twice their combined error."""
        depths = self._compared
        agrees = np.abs(depths.by_scan - depths.by_tilt) < 2 * depths._sigma
        return float(agrees.mean()) if len(agrees) else np.nan

    @property
    def n_lines(self) -> int:
        """Number of the lines that are compared."""
        return len(np.unique(self._compared.line))

    @property
    def passed(self) -> bool | None:
        """Whether the tilt confirms the depths; None if its error leaves that undecided."""
        if np.isnan(self.slope):
            return None
        if (
            self._has_wrong_slope
            or self._is_contradicted
            or self.within_two_sigma < FAILING_FRACTION
        ):
            return False
        is_right = abs(self.slope - 1) <= SLOPE_TOLERANCE and self.slope_error <= MAX_PASSING_ERROR
        return True if is_right and self.within_two_sigma >= PASSING_FRACTION else None

    @property
    def _has_wrong_slope(self) -> bool:
        return abs(self.slope - 1) > SLOPE_TOLERANCE + FAILING_SIGMAS * self.slope_error

    @property
    def _is_contradicted(self) -> bool:
        """Whether the single scans, which know nothing of the tilt, give quite other depths."""
        alone = self._of_single_scans
        is_flat = alone.slope + FAILING_SIGMAS * alone.slope_error < MIN_SLOPE_OF_SCANS
        return is_flat or alone.within_two_sigma < FAILING_FRACTION

    @cached_property
    def _of_single_scans(self) -> Agreement:
        return replace(self, by_fit=None)

    @cached_property
    def _compared(self) -> Agreement:
        """The points with both depths, from the middle of their scan; `by_scan` is judged."""
        depths = self._select(np.isfinite(self.by_tilt))
        if depths.by_fit is not None:
            sigma = np.full(len(depths.scan), FIT_SIGMA_NM)
            depths = replace(depths, by_scan=depths.by_fit, by_scan_sigma=sigma, by_fit=None)
        for is_of_scan in depths.scan == np.unique(depths.scan)[:, None]:
            depths.by_tilt[is_of_scan] -= depths.by_tilt[is_of_scan].mean()
            depths.by_scan[is_of_scan] -= np.median((depths.by_scan - depths.by_tilt)[is_of_scan])
        return depths

    @property
    def _sigma(self) -> np.ndarray:
        return np.hypot(self.by_scan_sigma, self.by_tilt_sigma)

    def _select(self, is_chosen: np.ndarray) -> Agreement:
        return Agreement(**{name: values[is_chosen] for name, values in arrays_of(self).items()})

    def __repr__(self) -> str:
        return f"<Check by tilting, {describe_agreement(self)}>"


def _fit_slope(depths: Agreement) -> float:
    """Return the slope of a straight line with one offset for each scan; outliers count little."""
    offsets = depths.scan[:, None] == np.unique(depths.scan)
    design = np.column_stack([depths.by_tilt, offsets]) / depths._sigma[:, None]
    observed = depths.by_scan / depths._sigma
    weights = np.ones(len(observed))
    for _ in range(N_REWEIGHTINGS):
        terms = np.linalg.lstsq(weights[:, None] * design, weights * observed, rcond=None)[0]
        weights = 1 / np.hypot(1, (observed - design @ terms) / OUTLIER_SIGMAS)
    return float(terms[0])


def arrays_of(agreement: Agreement) -> dict[str, np.ndarray]:
    """Return the attributes of an agreement by their names."""
    arrays = {each.name: getattr(agreement, each.name) for each in fields(agreement)}
    return {name: values for name, values in arrays.items() if values is not None}


def rescale_agreement(agreement: Agreement, lateral: float, axial: float) -> Agreement:
    """Return an agreement after a new calibration; depths by tilt follow only the scan step."""
    return replace(
        agreement,
        positions=lateral * agreement.positions,
        by_scan=axial * agreement.by_scan,
        by_scan_sigma=axial * agreement.by_scan_sigma,
        by_fit=None if agreement.by_fit is None else axial * agreement.by_fit,
        by_tilt=lateral * agreement.by_tilt,
        by_tilt_sigma=lateral * agreement.by_tilt_sigma,
    )


def describe_agreement(agreement: Agreement) -> str:
    """Return the verdict with its numbers."""
    if np.isnan(agreement.slope):
        return "undecided: the scans share too few lines at different depths"
    return (
        f"{VERDICTS[agreement.passed]}: slope {agreement.slope:.2f} ± "
        f"{agreement.slope_error:.2f}, {agreement.within_two_sigma:.0%} within two sigma"
    )


def warn_if_failed(agreement: Agreement | None) -> None:
    """Warn of a check that has failed, with its likeliest cause."""
    if agreement is None or agreement.passed is not False:
        return
    witness = agreement._of_single_scans if agreement._is_contradicted else agreement
    is_on_a_line = witness.slope_error < MAX_CLEAR_ERROR * abs(witness.slope)
    if is_on_a_line and witness.slope < 0:
        cause = "Depth runs the wrong way: check defocus_sign and the scan rotation"
    elif is_on_a_line and witness._has_wrong_slope:
        cause = "The depths have a wrong scale: check the convergence angle"
    elif witness is not agreement:
        cause = "The single scans give other depths: the lines may have moved between them"
    else:
        cause = "Lines are at wrong depths, or have moved between the scans"
    report_doubt(
        f"{CHECK} {describe_agreement(agreement)}. {cause}. Look at plot_agreement() "
        "before you use the result.",
        CalibrationWarning,
        DoubtCode.TILT_CHECK_FAILED,
    )
