"""The doubts about the frames of a film, and about the columns that were found in them."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.columns.counting import particles_among
from hyperspy_stereo.columns.dark_field.interstitials import peaks_share_a_row
from hyperspy_stereo.columns.found import FoundColumns, signal_to_noise
from hyperspy_stereo.columns.neural_input import CLEAREST
from hyperspy_stereo.image.noise.film_frames import FrameSurvey
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

#: Signal-to-noise ratio of a pixel of 0.25 Angstrom below which hardly a column is found.
FAINTEST = 0.9
#: Variation of the support, in median cross-sections, above which counts are affected.
MAX_UNEVEN_SUPPORT = 0.15


def warn_of_frames(survey: FrameSurvey) -> None:
    if len(broken := np.flatnonzero(~survey.is_whole)):
        report_doubt(
            f"These frames are blank or unfinished, and are not used: frame "
            f"{', '.join(map(str, broken))}. In an HRTEM film, their counts follow from those of "
            "the other frames.",
            ImageQualityWarning,
        )
    if survey.lag > 1:
        report_doubt(
            f"The frames are not independent: {survey.redundancy:.1f} of them share the noise of "
            "one, as repeated or averaged frames do. The changes in an HRTEM film allow for that, "
            "but their times are less sharp. If you can, give the frames as they were recorded.",
            ImageQualityWarning,
        )


def warn_of_columns(
    image: np.ndarray, found: list[FoundColumns], mode: str, pixel: float, is_film: bool
) -> None:
    """Warn of what makes columns or their counts wrong."""
    if not any(len(each) for each in found):
        report_doubt(
            f"no column was found in this {mode} image. If it is of the other kind, say so: "
            f"detect_columns({'HRTEM' if mode == 'HAADF' else 'HAADF'!r}).",
            ImageQualityWarning,
        )
    if (number := particles_among(found[0].places)) > 1:
        report_doubt(
            f"the columns form {number} separate particles, whose atoms would be counted as those "
            "of one: crop the image to each of them with isig[...].",
            ImageQualityWarning,
        )
    if (uneven := found[0].uneven_support) > MAX_UNEVEN_SUPPORT:
        report_doubt(
            f"The support varies under the particle by {uneven:.0%} of a typical column. It was "
            "interpolated from the surroundings, which makes the counts less certain.",
            ImageQualityWarning,
        )
    if mode == "HRTEM":
        ratio = signal_to_noise(image) * 0.25 / pixel
        if ratio < FAINTEST:
            report_doubt(
                f"the signal-to-noise ratio is {ratio:.2g} in a pixel of 0.25 Angstrom "
                f"({16 * ratio**2:.0f} electrons per square Angstrom), and below 1 many columns "
                "are missed or false: add more frames.",
                ImageQualityWarning,
            )
        elif ratio > 1.5 * CLEAREST and not is_film:  # whose mean is clear by its many frames
            report_doubt(
                f"the signal-to-noise ratio is {ratio:.3g} in a pixel of 0.25 Angstrom, a higher "
                f"dose than the U-Net was trained on (up to {CLEAREST:g}): check the result with "
                "plot(). If the image was filtered, give it as it was recorded.",
                ImageQualityWarning,
            )


def warn_of_jumps(peaks: Any, spacing: float, jumps_y: np.ndarray) -> None:
    """Warn if the rows of a scan jump, at `jumps_y` on the axes, so that peaks are no atoms."""
    if len(peaks.jumps):
        heights = ", ".join(f"{y:.3g}" for y in jumps_y)
        report_doubt(
            f"The rows of the scan jump sideways at y = {heights}, which distorts the columns "
            "there; no interstitials are sought near these rows. Record the image again, or "
            "sum a series of fast frames.",
            ImageQualityWarning,
        )
    if peaks_share_a_row(peaks, spacing):
        report_doubt(
            "Most of these peaks lie in one row of the image, as they do where the rows of the "
            "scan jump. Record the image again with the scan rotated: atoms stay in place.",
            ImageQualityWarning,
        )
