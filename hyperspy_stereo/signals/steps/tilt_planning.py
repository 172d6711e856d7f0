"""The next reflections of a scan, with directions of tilt only as far as those are known."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pandas as pd

from hyperspy_stereo.engines.joint_fit.planning import plan_reflections
from hyperspy_stereo.engines.multiview.notes.holder import Holder
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.calibration.microscope import follow_defocus_sign

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

SIDE_UNKNOWN = (
    "The side of the focus is not known, and the other side would reverse every tilt. Give "
    "defocus_sign=1 if the specimen lies beyond the focus (overfocus), and -1 if before it."
)


def next_reflections(
    scan: Diffraction4DStereo,
    lines: DislocationNetwork | None,
    max_tilt: float,
    defocus_sign: int | None,
    holder: Holder | None,
) -> pd.DataFrame:
    """See `Diffraction4DStereo.next_reflections`."""
    if lines is not None and getattr(lines, "match", None) is None:
        raise ValueError(
            "These lines say nothing of their vectors yet: give what s.refine(lines) returns, or "
            "no lines."
        )
    defocus_sign = follow_defocus_sign(scan, defocus_sign)
    if defocus_sign is not None and scan.metadata.has_item(scan_state.CRYSTAL):
        scan._calibrate_missing_angles(defocus_sign)
    foil = scan._calibrated_orientation()
    table = plan_reflections(lines, foil, scan_state.beam_energy(scan), max_tilt)

    if DoubtCode.FOCUS_SIDE_UNKNOWN in doubt_codes_of(scan):
        if holder is not None:
            raise ValueError(SIDE_UNKNOWN)
        table[["tilt_x", "tilt_y"]] = np.nan
        report_doubt(f"tilt_x and tilt_y are left out. {SIDE_UNKNOWN}", CalibrationWarning)
    elif scan_state.flip_source(scan) == "assumed":
        report_doubt(
            "If the detector is mirrored against the scan, these tilts are mirrored about the "
            "Kikuchi band. Give calibrate_rotation(scan_flip=...), or watch the band as you tilt.",
            CalibrationWarning,
        )
    if holder is not None:
        alpha, beta = holder.angles_after(table[["tilt_x", "tilt_y"]].to_numpy()).T
        table.insert(1, "alpha", alpha)
        table.insert(2, "beta", beta)
    return table
