"""Which mistake explains notes that fit no orientation of the crystal, in words for the user."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.notes.holder import Axis, axis_difference
from hyperspy_stereo.engines.multiview.notes.indexings import (
    MAX_FROM_ZONE_DEG,
    Indexing,
    angle_between,
    bands_of,
    find_indexings,
)
from hyperspy_stereo.engines.multiview.notes.notes import Notes

SUSPECT_MARGIN_CHI2 = 6.0  # within which leaving out another image explains the notes as well
ROTATION_STEP_DEG = 30.0  # of the search for an angle between the arrows and the axis
MIN_ROTATION_DEG = 6.0
IMAGE_CHI2 = 9.0  # what the right notes of one more image can add
CONVENTIONS = (
    "Azimuths are in degrees clockwise from the right of the image, and a positive α is a "
    "right-handed rotation about holder_axis (x right, y down, z along the beam)."
)


class MisfitError(ValueError):
    """No orientation of the crystal fits the notes."""

    def __init__(self, message: str, blames_one_image: bool = False) -> None:
        super().__init__(message)
        self.blames_one_image = blames_one_image


def with_senses(notes: Notes, alpha: int, beta: int) -> Notes:
    """Return the notes for a holder whose angles count in the same (1) or the other (-1) sense."""
    return replace(notes, holder_angles=notes.holder_angles * (alpha, beta))


def holder_argument(notes: Notes, alpha: int = 1, beta: int = 1) -> str:
    """Return the argument that describes the holder of `with_senses`."""
    alpha_axis = round(notes.holder_axis + 90 * (1 - alpha), 1) % 360
    beta_axis = round(notes.holder_axis + 90 * beta * notes.beta_sign, 1) % 360
    if alpha * beta * notes.beta_sign > 0:
        return f"holder_axis={alpha_axis:.4g}"
    return f"holder_axis=({alpha_axis:.4g}, {beta_axis:.4g})"


def explain_misfit(notes: Notes, crystal: Crystal, wavelength: float) -> MisfitError:
    """Return the refusal of notes that no indexing fits, with every cause that would explain it."""
    partial_fits = _fits_without_one(notes, crystal, wavelength)
    max_chi2 = min((fit.chi2 for fit in partial_fits.values()), default=np.inf) + IMAGE_CHI2
    causes = _explain_by_senses(notes, crystal, wavelength, max_chi2)
    causes += _explain_by_rotation(notes, crystal, wavelength, max_chi2)
    of_images = _explain_by_images(notes, crystal, wavelength, partial_fits) if partial_fits else ""
    if causes:
        causes += [of_images] if of_images else []
        listed = " ".join(f"({number}) {cause}" for number, cause in enumerate(causes, 1))
        return MisfitError(
            "The acquisition parameters do not fit the holder as it was given. Each of these "
            f"causes fits, but they give different networks, so find out which is true. {listed} "
            f"{CONVENTIONS}"
        )
    if of_images:
        return MisfitError(of_images, blames_one_image=True)
    return MisfitError(
        f"The acquisition parameters of {', '.join(notes.names)} fit no single crystal of "
        f"{crystal.name}, and no single image is the cause. Check holder_axis, that directions are "
        "not counted anticlockwise, the order of the images, and that all show one grain. "
        f"{CONVENTIONS}"
    )


def _explain_by_images(
    notes: Notes, crystal: Crystal, wavelength: float, partial_fits: dict[int, Indexing]
) -> str:
    best_chi2 = min(fit.chi2 for fit in partial_fits.values())
    suspects = [
        index
        for index in partial_fits
        if partial_fits[index].chi2 < best_chi2 + SUSPECT_MARGIN_CHI2
    ]
    suspects.sort(key=lambda index: partial_fits[index].chi2)
    expectations = [
        _expected(notes, crystal, wavelength, each, partial_fits[each]) for each in suspects
    ]
    names = " or of ".join(notes.names[index] for index in suspects)
    return (
        f"The acquisition parameters of {names} do not fit those of the other images. "
        f"{' '.join(expectations)} Check g, zone_axis, g_azimuth and holder_angles there, or leave "
        "the image out."
    )


def _fits_without_one(notes: Notes, crystal: Crystal, wavelength: float) -> dict[int, Indexing]:
    """Return the best indexing of the other images, for each image without which they fit."""
    partial_fits = {}
    for index in range(len(notes)):
        indexings = find_indexings(notes.without(index), crystal, wavelength)
        if indexings:
            partial_fits[index] = indexings[0]
    return partial_fits


def _explain_by_senses(
    notes: Notes, crystal: Crystal, wavelength: float, max_chi2: float
) -> list[str]:
    """Return a sentence for each reversed sense with which the notes fit."""
    arrows_alone = replace(notes, g_azimuth=-notes.g_azimuth)
    trials = {
        "All directions were counted anticlockwise: reverse the signs of g_azimuth and "
        "holder_axis.": notes.anticlockwise(notes.beta_sign),
        "Only the arrows were counted anticlockwise, or in a mirrored pattern.": arrows_alone,
    }
    for senses, angles in {(1, -1): "β", (-1, 1): "α", (-1, -1): "both α and β"}.items():
        cause = f"The sense of {angles} is reversed: {holder_argument(notes, *senses)}."
        trials[cause] = with_senses(notes, *senses)
    return [
        cause
        for cause, trial in trials.items()
        if any(each.chi2 < max_chi2 for each in find_indexings(trial, crystal, wavelength))
    ]


def _explain_by_rotation(
    notes: Notes, crystal: Crystal, wavelength: float, max_chi2: float
) -> list[str]:
    """Return the causes of an angle between all arrows and the axis, if one makes the notes fit."""
    fits = []
    for start in np.arange(-90, 90, ROTATION_STEP_DEG):
        trial = notes.with_axis(Axis(notes.holder_axis + start, notes.beta_sign), ROTATION_STEP_DEG)
        indexings = find_indexings(trial, crystal, wavelength)
        fits += [(each.chi2, axis_difference(start + each.axis_error, 0)) for each in indexings]
    chi2, angle = min(fits, default=(np.inf, 0.0))
    if chi2 >= max_chi2 or abs(angle) < MIN_ROTATION_DEG:
        return []
    return [
        f"The arrows lack a rotation between pattern and image: add {-angle:.0f}° or "
        f"{180 - angle:.0f}° to each g_azimuth.",
        f"The axis is {abs(angle):.0f}° off: {holder_argument(notes.rotated(angle))}.",
    ]


def _expected(notes: Notes, crystal: Crystal, wavelength: float, index: int, fit: Indexing) -> str:
    """Return where the other images put the reflection of one image."""
    name = notes.names[index]
    alpha, beta = notes.holder_angles[index]
    for label, signs in (("α", (-1, 1)), ("β", (1, -1))):
        angles = notes.holder_angles.copy()
        angles[index] *= signs
        indexings = find_indexings(replace(notes, holder_angles=angles), crystal, wavelength)
        if indexings and indexings[0].chi2 < fit.chi2 + IMAGE_CHI2:
            return (
                f"{name} would fit with the other sign of {label}, at holder angles of "
                f"({angles[index, 0]:.4g}°, {angles[index, 1]:.4g}°)."
            )

    band = bands_of(notes, crystal, wavelength)[index]
    matrix = notes.cradles()[index] @ fit.cradles[0].T @ fit.matrices[0]
    azimuth = np.radians(notes.g_azimuth[index])
    g = band.g @ matrix.T
    mismatch = angle_between(g, np.array([np.cos(azimuth), np.sin(azimuth), 0]))
    from_zone = angle_between(band.zones, -matrix[2])
    off_bragg = np.degrees(np.abs(np.arcsin(np.clip(g[:, 2], -1, 1)) - band.lean))
    nearest = np.argmin(mismatch + off_bragg + np.maximum(from_zone - MAX_FROM_ZONE_DEG, 0))
    expected_azimuth = np.degrees(np.arctan2(g[nearest, 1], g[nearest, 0])) % 360
    of_zone = f" and {from_zone[nearest]:.0f}° from its zone axis" if notes.has_zone[index] else ""
    return (
        f"At ({alpha:.4g}°, {beta:.4g}°), {name} should have the nearest reflection of the kind "
        f"{plane_label(notes.g[index], crystal.hexagonal)} at an azimuth of "
        f"{expected_azimuth:.0f}° (given: {notes.g_azimuth[index] % 360:.0f}°), "
        f"{off_bragg[nearest]:.1f}° from its Bragg condition{of_zone}."
    )
