"""What a field contains besides lines in one even crystal, and how a user is told of it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np

from hyperspy_stereo.engines.light_field.cores import (
    MAX_VACUUM,
    MIN_VACUUM_FRACTION,
    OTHER_GRAIN,
    VACUUM,
    CoreVolume,
    find_faulted,
)
from hyperspy_stereo.engines.light_field.loops import count_inclusions

# From these on a finding is told: fractions of the field, a number, and an angle.
MIN_FRACTIONS = {"vacuum": MIN_VACUUM_FRACTION, "other_grain": 0.02, "planar_faults": 0.01}
MIN_INCLUSIONS = 5
MIN_BENDING_MRAD = 15.0


def findings_of(cores: CoreVolume, bending: float) -> dict[str, Any]:
    """Return what is to be told of a volume, whose band moves by `bending` mrad over the field."""
    findings: dict[str, Any] = {"bending": bending} if bending >= MIN_BENDING_MRAD else {}
    if cores.regions is not None and cores.inside.any():
        regions = cores.regions[:, cores.inside]
        is_in_region = [
            regions[VACUUM] > MAX_VACUUM,
            regions[OTHER_GRAIN] > 0.5,
            find_faulted(regions),
        ]
        fractions = zip(MIN_FRACTIONS, np.mean(is_in_region, axis=1).tolist(), strict=True)
        findings |= {name: value for name, value in fractions if value >= MIN_FRACTIONS[name]}
    if (n_inclusions := count_inclusions(cores)) >= MIN_INCLUSIONS:
        findings["inclusions"] = n_inclusions
    return findings


def warnings_for(findings: Mapping[str, Any]) -> list[str]:
    """Return a message for each finding that changes what the lines mean."""
    messages = {
        "vacuum": (
            "The scan reaches the edge of the foil: {:.0%} of it is vacuum. That part is left out "
            "of the lines and of their density; plot_overlay() shows it. A thin wedge can seem "
            "twice as thick as it is: for a density, scan a thicker part."
        ),
        "other_grain": (
            "A second grain, which lacks the Kikuchi band that is used, fills {:.0%} of the scan. "
            "It is left out of the lines and of their density; plot_overlay() shows it. For its "
            "lines, crop the scan to it with s.inav and reconstruct that, or tilt it to a band."
        ),
        "planar_faults": (
            "Stacking faults or other planar defects show their fringes in {:.0%} of the scan. The "
            "partials at their borders are among the lines, and lines that cross the fringes are "
            "less sure."
        ),
        "bending": (
            "The lattice bends by {:.0f} mrad over the scan. The views follow the Kikuchi band, "
            "but have less room in the disc: a smaller field of view gives more accurate depths."
        ),
    }
    return [text.format(findings[name]) for name, text in messages.items() if name in findings]
