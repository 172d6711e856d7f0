"""How much of a result is right, as far as it can tell of itself, and what would make it better."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.engines.light_field.calibration import Calibration, predicted
from hyperspy_stereo.engines.light_field.cores import CoreVolume

POOR_RECALL = 0.78  # an estimate below it is within two of its errors of one half, and warns
MIN_STATED_RECALL = 0.85  # a lower estimate errs by more than 0.1 on independent scans
LIMITS = 0.05, 0.95  # of an estimate
# Over this range of its sigma, a rotation becomes arbitrary, and depths as good as a constant one.
UNSURE_ROTATION_DEG, AT_ANY_ROTATION = (20.0, 35.0), 0.35
# Each of these parts the usual scans of the proving ground from those that have that difficulty.
LOW_ELECTRONS = 5000.0  # per position, in the disc
SMALL_PARALLAX_PX = 1.0  # across the foil, at the rim of the disc
STRONG_SPHERICAL_PX = 5.0
STRONG_UNEVENNESS = 0.12
DENSE_COVERAGE = 0.1  # length of line per area of the image, 1/px


@dataclass(frozen=True)
class Quality:
    """Estimates for the lines of one scan."""

    recall: float  # fraction of the visible length that is found at its depth
    precision: float  # fraction of the points that lie on a line, at its depth
    coverage: float  # length of line per area of the image, 1/px

    @classmethod
    def estimate(cls, features: list[float], coverage: float, calibration: Calibration) -> Quality:
        """Estimate from the `quality_features` of the lines."""
        fits = calibration.recall_fit, calibration.precision_fit
        recall, precision = np.clip([predicted(fit, features) for fit in fits], *LIMITS).tolist()
        return cls(recall, precision, coverage)

    def to_record(self, cores: CoreVolume) -> dict[str, float | None]:
        """Return the estimates, or None for unreliable ones, and a figure that only ranks them."""
        # At a low dose, the estimates of whole scans scatter twice as much.
        has_dose = cores.n_segments > 0 or cores.electrons >= LOW_ELECTRONS
        is_reliable = has_dose and self.recall >= MIN_STATED_RECALL
        return {
            "estimated_recall": self.recall if is_reliable else None,
            "estimated_precision": self.precision if is_reliable else None,
            "quality": 2 * self.recall * self.precision / (self.recall + self.precision),
        }

    @property
    def is_poor(self) -> bool:
        """Whether about half of the lines may be missing or at a wrong depth."""
        return self.recall < POOR_RECALL


def allow_for_rotation(quality: Quality, sigma: float) -> Quality:
    """Return the estimates for a scan rotation that is uncertain by `sigma` degrees."""
    ceiling = float(np.interp(sigma, UNSURE_ROTATION_DEG, (LIMITS[1], AT_ANY_ROTATION)))
    return replace(
        quality, recall=min(quality.recall, ceiling), precision=min(quality.precision, ceiling)
    )


def quality_features(right: np.ndarray, presence: np.ndarray, clutter: np.ndarray) -> list[float]:
    """Return what tells how much of some lines is right, from values (n,) at their points.

    These are the probabilities of a right depth and of a core, and how much else is there: a fault,
    a boundary or an inclusion. A false line has a sure depth too, but is faint, or lies on those.
    """
    return [float(values.mean()) for values in (right, presence, clutter)]


def causes_of_poor_result(cores: CoreVolume, quality: Quality) -> list[str]:
    """Return a sentence with its remedy for each likely cause, the gravest first."""
    parallax = cores.thickness
    candidates = [
        (
            abs(cores.spherical) / STRONG_SPHERICAL_PX,
            f"The spherical aberration of the lens moves the rim of the disc by "
            f"{abs(cores.spherical) * cores.binning:.0f} px, which cannot be undone for diffracted "
            "beams: use an aperture of about 20 mrad, or a corrected microscope.",
        ),
        (
            LOW_ELECTRONS / max(cores.electrons, 1.0),
            f"The dose is low, about {cores.electrons:.0f} electrons per position: raise the dwell "
            "time or the probe current.",
        ),
        (
            SMALL_PARALLAX_PX / max(parallax, 0.1),
            f"The parallax across the foil is only about {parallax:.1f} px, so that the depths "
            "rest on the contrast alone: use a wider probe, or a finer step.",
        ),
        (
            cores.unevenness / STRONG_UNEVENNESS,
            "Other Kikuchi bands cross the band that is used: tilt along this band, further from "
            "the zone axis.",
        ),
        (
            quality.coverage / DENSE_COVERAGE,
            "The images of the lines overlap: scan a thinner part of the foil, or with a finer "
            "step.",
        ),
    ]
    causes = [text for severity, text in sorted(candidates, reverse=True) if severity >= 1]
    faint = (
        "The contrast of the lines is faint for this dose, as in light metals, under a weak "
        "reflection or near a zone axis: record more electrons, or tilt to a stronger Kikuchi "
        "band, away from the zone."
    )
    return causes or [faint]
