"""The rotation of a scan near the focus, whose parallax needs the help of its lines."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubt, report_doubts
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.bands.in_pattern import EDGES_PER_BAND_WIDTH
from hyperspy_stereo.scan.dead_pixels import without_lost_frames
from hyperspy_stereo.scan.detectors import incidence_of
from hyperspy_stereo.scan.light_field import light_field_masks
from hyperspy_stereo.scan.parallax import part_with_most_contrast
from hyperspy_stereo.scan.projection import project
from hyperspy_stereo.scan.rotation import UNKNOWN, RotationFit
from hyperspy_stereo.signals import checks, scan_state

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.engines.light_field.rotation import LineEvidence

PART_PX = 96  # side of the part of the scan that is tried, once it is binned
MIN_SIDE_PX = 24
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


def read_lines(scan: Signal2D, azimuth: float, band: dict, flip: bool) -> LineEvidence | None:
    """Return what the lines say of the rotation, as of an azimuth; None if there are none.

    The `azimuth` and the `band` are those of the Kikuchi line on the detector.
    """
    from hyperspy_stereo.engines.light_field.features import Optics
    from hyperspy_stereo.engines.light_field.line_net import LineNet
    from hyperspy_stereo.engines.light_field.rotation import try_rotations
    from hyperspy_stereo.engines.light_field.views import Views, choose_binning
    from hyperspy_stereo.signals.steps import core_networks

    frames = scan_state.disc_frames(scan)
    with checks.progress(False):
        patterns, descan = frames.part()
    angle = float(scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    centre = float(np.mean(band.get("edges", band["w0"])))
    masks, grid = light_field_masks(
        frames.disc, patterns.shape[2:], azimuth, centre, angle, frames.dead
    )
    if len(masks) < 2 or min(patterns.shape[:2]) < MIN_SIDE_PX:
        return None
    step = scan_state.stated_step_nm(scan)
    binning = choose_binning(step, patterns.shape[:2])
    counts = without_lost_frames(np.asarray(project(patterns, masks, descan)))
    counts = part_with_most_contrast(counts, binning * PART_PX)

    cos, sin = np.cos(np.radians(azimuth)), np.sin(np.radians(azimuth))
    incidence = incidence_of(masks, frames.disc) @ [[cos, -sin], [sin, cos]] / frames.disc.radius
    incidence[:, 1] *= -1 if flip else 1
    views = Views(counts, grid, masks.sum(axis=(1, 2)), incidence, np.ones(counts.shape[1:], bool))
    width = None
    if "edges" in band:
        width = float(angle * np.ptp(band["edges"]) / frames.disc.radius / EDGES_PER_BAND_WIDTH)
    optics = Optics(step, angle, voltage=scan_state.plausible_voltage(scan), band_width=width)
    network, _ = core_networks.load_network(core_networks.DEFAULT_WEIGHTS, "cpu")
    assert isinstance(network, LineNet)
    evidence = try_rotations(views, network, optics, binning)
    return None if evidence is None else evidence.rotated(azimuth if flip else -azimuth)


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
