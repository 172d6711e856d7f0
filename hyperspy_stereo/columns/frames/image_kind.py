"""Whether an atomic-resolution image is dark field or phase contrast, and its valid part."""

from __future__ import annotations

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.columns.found import signal_to_noise
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

COLUMN_SIGMA_ANGSTROM = 0.6
PARTICLE_SIGMA_ANGSTROM = 2.0
#: Standard deviation over mean of a smoothed lattice, which that of a dark-field image exceeds.
MIN_DARK_FIELD_CONTRAST = 0.09
#: Fraction by which the variance of counted electrons may seem to differ from their mean.
COUNTING_TOLERANCE = 0.25


def kind_of_image(image: np.ndarray, pixel: float) -> tuple[str, bool]:
    """Return "HAADF" or "HRTEM", and whether the image leaves no doubt; `pixel` is in Angstrom."""
    image = np.asarray(image, float)
    smooth = ndi.gaussian_filter(image, COLUMN_SIGMA_ANGSTROM / pixel)
    dark, bright = np.percentile(smooth, (2, 98))
    if dark < 0.3 * bright:  # vacuum is bright in phase contrast
        return "HAADF", True

    # In dark field a crystal adds intensity, whatever the detector's offset. In phase contrast it
    # only moves intensity about, or takes some away.
    fringes = smooth - ndi.gaussian_filter(smooth, COLUMN_SIGMA_ANGSTROM / pixel)
    amplitude = np.sqrt(ndi.gaussian_filter(fringes**2, PARTICLE_SIGMA_ANGSTROM / pixel))
    mean = ndi.gaussian_filter(image, PARTICLE_SIGMA_ANGSTROM / pixel)
    low, high = np.percentile(amplitude, (20, 90))
    if high > 1.5 * low:  # there is a crystal, and room around it
        rise = mean[amplitude >= high].mean() - mean[amplitude <= low].mean()
        return "HAADF" if rise > high else "HRTEM", not 0.5 * high < rise < 1.5 * high

    # Counted electrons have no offset, so a weak lattice among them lies on the direct beam.
    ratio = signal_to_noise(image)
    is_counted = abs(ratio**2 - image.mean()) < COUNTING_TOLERANCE * image.mean()
    noise_variance = (pixel / COLUMN_SIGMA_ANGSTROM / max(ratio, 1e-3)) ** 2 / (4 * np.pi)
    contrast_squared = smooth.var() / smooth.mean() ** 2 - noise_variance
    if is_counted and contrast_squared < MIN_DARK_FIELD_CONTRAST**2:
        return "HRTEM", False

    # Blurred, a column in phase contrast vanishes in the dark ring around it. In dark field it
    # remains a bright spot, and a honeycomb remains dark holes. Noise is skewed a little, too.
    skew = np.mean((smooth - smooth.mean()) ** 3) / smooth.std() ** 3
    by_noise = 0.3 + 0.3 * pixel / 0.25 / max(ratio, 1e-3)
    fine = ndi.gaussian_filter(image, 0.5 * COLUMN_SIGMA_ANGSTROM / pixel)
    has_dark_holes = np.mean((fine - fine.mean()) ** 3) < 0
    return "HAADF" if skew > by_noise or has_dark_holes else "HRTEM", False


def finite_window(is_finite: np.ndarray) -> tuple[slice, slice]:
    """Return the rows and columns that are left when borders without data are peeled off."""
    top, left, (bottom, right) = 0, 0, is_finite.shape
    while top < bottom and left < right:
        part = is_finite[top:bottom, left:right]
        valid = [edge.mean() for edge in (part[0], part[-1], part[:, 0], part[:, -1])]
        if min(valid) == 1:
            break
        worst = int(np.argmin(valid))
        top += worst == 0
        bottom -= worst == 1
        left += worst == 2
        right -= worst == 3
    return slice(top, bottom), slice(left, right)


def choose_mode(image: np.ndarray, pixel: float) -> str:
    """Return the kind of an image by its contrast, and warn if that is ambiguous."""
    mode, is_sure = kind_of_image(image, pixel)
    if not is_sure:
        other = "HRTEM" if mode == "HAADF" else "HAADF"
        report_doubt(
            f"The image is taken for {mode}, but its contrast is ambiguous. Say "
            f"which it is: detect_columns({mode!r}) or detect_columns({other!r}).",
            ImageQualityWarning,
        )
    return mode
