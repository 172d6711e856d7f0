"""Settles the rotation of a scan near the focus, by its lines and its parallax together."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubt, report_doubts
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.rotation import UNKNOWN, RotationFit

if TYPE_CHECKING:
    from hyperspy_stereo.engines.light_field.rotation import LineEvidence

# Logits by which the lines prefer a rotation to the opposite one:
MIN_LEAD = 3.0  # to overrule the given side of the focus
SURE_LEAD = 6.0  # to settle the mirror image by themselves
MAX_SIGMAS = 3.0  # of the parallax, within which it gives the defocus of a rotation
FOR_GOOD = (
    "To settle it for good, record one scan with the specimen 100 nm beyond the focus, reconstruct "
    "it with defocus_sign=1, and give it to calibrate_like() of all scans with these settings."
)

MIRROR_IS_OPEN = Doubt(
    "The depth may be mirrored: the scan has little parallax, and its lines do not confirm this "
    f"rotation against the opposite one. {FOR_GOOD}",
    CalibrationWarning,
    DoubtCode.FOCUS_SIDE_UNKNOWN,
)

SIDES_DISAGREE = Doubt(
    "The depth may be mirrored: by the contrast of its lines, the specimen lies on the other side "
    f"of the focus than defocus_sign says, and the lines are followed. {FOR_GOOD}",
    CalibrationWarning,
    DoubtCode.FOCUS_SIDE_UNKNOWN,
)


class Rotation(NamedTuple):
    """A measured rotation with its sigma in degrees, and what else the measurement has shown."""

    angle: float
    sigma: float
    defocus: float | None
    flip: bool | None
    source: str  # "parallax" or "lines"


def settle_rotation(
    lines: LineEvidence,
    fit: RotationFit | None,
    is_off_focus: bool,
    defocus_sign: int | None,
    is_sign_sure: bool = False,
) -> Rotation:
    """Return the rotation that lines and parallax show together, and warn of what stays open.

    `is_off_focus` says whether the `fit` has the specimen clearly on one side of the focus. The
    lines may overrule the given side, unless it `is_sign_sure`.
    """
    from hyperspy_stereo.engines.light_field.rotation import Azimuth, combine_azimuths

    angle, sigma = combine_azimuths(lines, None if fit is None else Azimuth(fit.angle, fit.sigma))
    lead, defocus = lines.lead_at(angle), None
    if fit is not None and is_off_focus:
        cosine = np.cos(np.radians(angle - fit.angle))
        if abs(cosine) > np.cos(np.radians(MAX_SIGMAS * fit.sigma)):
            defocus = float(np.sign(cosine) * fit.defocus)

    doubt = MIRROR_IS_OPEN if lead < SURE_LEAD else None
    if defocus is not None and defocus_sign is not None:
        if defocus * defocus_sign > 0:
            doubt = None
        elif lead > MIN_LEAD and not is_sign_sure:
            doubt, defocus = SIDES_DISAGREE, None
        else:
            angle, defocus, doubt = angle + 180, None, MIRROR_IS_OPEN
    if doubt is not None:
        report_doubts([doubt])
    if sigma > UNKNOWN:
        message = (
            f"The rotation is uncertain by {sigma:.0f} degrees: the scan has little parallax, and "
            f"its lines are few or faint. {FOR_GOOD}"
        )
        report_doubt(message, CalibrationWarning, DoubtCode.ROTATION_UNCERTAIN)
    return Rotation(180 - (180 - angle) % 360, sigma, defocus, None, "lines")
