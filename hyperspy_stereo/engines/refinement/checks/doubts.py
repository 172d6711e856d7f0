"""The doubts about a fit of the contrast of one scan."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.light_field.depth_scale import MAX_THICKNESS_RATIO
from hyperspy_stereo.engines.refinement.result import Refinement
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning

if TYPE_CHECKING:
    from hyperspy_stereo.engines.light_field.scan_cores import ScanCores

# Of the fitted scale of the angles; with the right g, errors of the model mostly lower it.
ANGULAR_SCALE_LIMITS = (0.84, 1.1)


def check_slab_thickness(given_nm: float, cores: ScanCores) -> float | None:
    """Return a given thickness for the fit; None, with a warning, if the scan rules it out."""
    seen_nm = cores.bin_height * cores.cores.thickness / cores.cores.bin_depth
    if seen_nm / MAX_THICKNESS_RATIO < given_nm < seen_nm * MAX_THICKNESS_RATIO:
        return float(given_nm)
    report_doubt(
        f"The thickness is given as {given_nm:.3g} nm, and the scan shows about {seen_nm:.3g} nm, "
        "which the fit uses. Check its unit, the scan step and the convergence angle.",
        CalibrationWarning,
    )
    return None


def warn_of_other_width(result: Refinement, foil: FoilOrientation) -> None:
    """Warn if the Kikuchi band is not as wide as g makes it."""
    model = result.state.model
    lowest, highest = ANGULAR_SCALE_LIMITS
    if result.applied and not lowest < model.foil.angular_scale < highest:
        expected = 1e3 * model.row.band_width
        label = plane_label(foil.g, foil.crystal.hexagonal)
        report_doubt(
            f"The contrast fits a Kikuchi band of {expected / model.foil.angular_scale:.1f} "
            f"mrad, and that of {foil.crystal.name} {label} is {expected:.1f} mrad wide. The "
            "lines get no Burgers vectors: check g, the beam energy and the convergence angle.",
            CalibrationWarning,
            DoubtCode.REFLECTION_CONTRADICTED,
        )


def warn_of_poor_match(result: Refinement, has_lines: bool, is_mirrored: bool) -> None:
    fact = f"The lines explain {result.match.explained:.0%} of the contrast above the noise"
    to_try = (
        "Look at match.plot(), and check that the lines are of this scan. Check also the crystal, "
        "g and the beam energy."
    )
    code = None
    if not has_lines:
        message = "There are no lines to refine. match.plot() shows what contrast the scan has."
    elif np.isnan(result.match.explained):
        outcome = "the fit may be wrong" if result.applied else "the lines are left as they were"
        message = (
            "The views along the band of g show too little contrast above the noise to judge the "
            f"match: {outcome}. Check the orientation and g, crop the scan to its lines, or "
            "record with a higher dose."
        )
    elif is_mirrored and not result.applied:
        code = DoubtCode.DEPTHS_MIRRORED
        message = (
            f"{fact}, and their depths seem to be mirrored: they are left as they were. "
            "Reconstruct with the other defocus_sign, and refine again."
        )
    elif not result.applied:
        message = (
            f"{fact}, which is a poor match: the scan does not confirm them, and they are left as "
            f"they were. {to_try} Boundaries, contamination and other strong reflections are not "
            "simulated."
        )
    else:
        return
    report_doubt(message, ImageQualityWarning, code)


def warn_of_doubted_joins(result: Refinement, labels: list[int]) -> None:
    if doubted := [str(labels[number]) for number in result.doubted_joins]:
        report_doubt(
            "The scan contradicts a join that was made by hand, in line "
            f"{' and '.join(doubted)}: its depth or its g·b jumps there. "
            "The join is kept; undo it if the image shows two lines.",
            ImageQualityWarning,
            DoubtCode.JOINS_CONTRADICTED,
        )


def warn_of_refuted_lines(network: LineSet) -> None:
    assert network.match is not None and network.match.refuted is not None  # it was just fitted
    labels = labels_of(network)
    refuted = [
        str(labels[number]) for number in np.unique(network.line_index[network.match.refuted])
    ]
    if refuted:
        report_doubt(
            f"The scan refutes line {', '.join(refuted)}: false, or at a wrong depth. Such "
            "lines get no g·b, and do not count in the density. Check them with s.inspect().",
            ImageQualityWarning,
            DoubtCode.LINES_REFUTED,
        )
