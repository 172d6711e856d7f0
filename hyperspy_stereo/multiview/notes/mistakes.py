"""Which mistake explains notes that fit no orientation of the crystal, in words for the user."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.multiview.notes.indexings import (
    MAX_FROM_ZONE_DEG,
    Indexing,
    angle_between,
    bands_of,
    find_indexings,
)
from hyperspy_stereo.multiview.notes.notes import Notes
from hyperspy_stereo.multiview.notes.settings import fits_as_noted

SUSPECT_MARGIN_CHI2 = 6.0  # within which leaving out another image explains the notes as well
IMAGE_CHI2 = 9.0  # what the right notes of one more image can add
CONVENTIONS = (
    "Azimuths are in degrees clockwise from the right of the image, and a positive α is a "
    "right-handed rotation about holder_axis (x right, y down, z along the beam)."
)


def with_senses(notes: Notes, alpha: int, beta: int) -> Notes:
    """Return the notes for a holder whose angles count in the same (1) or the other (-1) sense."""
    return replace(notes, holder_angles=notes.holder_angles * (alpha, beta))


def holder_argument(notes: Notes, alpha: int, beta: int) -> str:
    """Return the argument that describes the holder of `with_senses`."""
    alpha_axis = (notes.holder_axis + 90 * (1 - alpha)) % 360
    beta_axis = (notes.holder_axis + 90 * beta * notes.beta_sign) % 360
    if alpha * beta * notes.beta_sign > 0:
        return f"holder_axis={alpha_axis:.4g}"
    return f"holder_axis=({alpha_axis:.4g}, {beta_axis:.4g})"


def explain_misfit(notes: Notes, crystal: Crystal, wavelength: float) -> str:
    """Return the message for notes that no indexing fits."""
    rests = _fits_without_one(notes, crystal, wavelength)
    best_rest = min((rest.chi2 for rest in rests.values()), default=np.inf)
    of_holder = _explain_by_holder(notes, crystal, wavelength, best_rest + IMAGE_CHI2)
    if of_holder:
        return of_holder
    if not rests:
        return (
            f"The notes of {', '.join(notes.names)} fit no single crystal of {crystal.name}, and "
            "no one image can be blamed. Check holder_axis, the order of the images, and that all "
            f"of them show one grain. {CONVENTIONS}"
        )
    suspects = [index for index in rests if rests[index].chi2 < best_rest + SUSPECT_MARGIN_CHI2]
    suspects.sort(key=lambda index: rests[index].chi2)
    expectations = [_expected(notes, crystal, wavelength, each, rests[each]) for each in suspects]
    names = " or of ".join(notes.names[index] for index in suspects)
    return (
        f"The notes of {names} do not fit those of the other images. {' '.join(expectations)} "
        "Check g, zone_axis, g_azimuth and holder_angles there, or leave the image out."
    )


def _fits_without_one(notes: Notes, crystal: Crystal, wavelength: float) -> dict[int, Indexing]:
    """Return the best indexing of the other images, for each image without which they fit."""
    rests = {}
    for index in range(len(notes)):
        indexings = find_indexings(notes.without(index), crystal, wavelength)
        if indexings:
            rests[index] = indexings[0]
    return rests


def _explain_by_holder(notes: Notes, crystal: Crystal, wavelength: float, max_chi2: float) -> str:
    """Return the message if the notes fit a holder with another sense, and else nothing."""
    angles = {(1, -1): "β", (-1, 1): "α", (-1, -1): "both α and β"}
    fitting, as_noted = [], []
    for senses in angles:
        other = with_senses(notes, *senses)
        indexings = find_indexings(other, crystal, wavelength)
        if indexings and indexings[0].chi2 < max_chi2:
            fitting.append(senses)
            if fits_as_noted(indexings, other, crystal):
                as_noted.append(senses)
    if not fitting:
        return ""
    remedies = [
        f"with the sense of {angles[senses]} reversed, for which give "
        f"{holder_argument(notes, *senses)}"
        for senses in as_noted or fitting
    ]
    choice = " The two give mirror images of the network." if len(remedies) == 2 else ""
    return (
        f"The notes do not fit the holder as it was given. They fit {', or '.join(remedies)}."
        f"{choice} {CONVENTIONS}"
    )


def _expected(notes: Notes, crystal: Crystal, wavelength: float, index: int, rest: Indexing) -> str:
    """Return where the other images put the reflection of one image."""
    name = notes.names[index]
    alpha, beta = notes.holder_angles[index]
    for label, signs in (("α", (-1, 1)), ("β", (1, -1))):
        angles = notes.holder_angles.copy()
        angles[index] *= signs
        indexings = find_indexings(replace(notes, holder_angles=angles), crystal, wavelength)
        if indexings and indexings[0].chi2 < rest.chi2 + IMAGE_CHI2:
            return (
                f"{name} would fit with the other sign of {label}, at holder angles of "
                f"({angles[index, 0]:.4g}°, {angles[index, 1]:.4g}°)."
            )

    band = bands_of(notes, crystal, wavelength)[index]
    matrix = notes.cradles()[index] @ rest.cradles[0].T @ rest.matrices[0]
    azimuth = np.radians(notes.g_azimuth[index])
    g = band.g @ matrix.T
    mismatch = angle_between(g, np.array([np.cos(azimuth), np.sin(azimuth), 0]))
    from_zone = angle_between(band.zones, -matrix[2])
    off_bragg = np.degrees(np.abs(np.arcsin(np.clip(g[:, 2], -1, 1)) - band.lean))
    nearest = np.argmin(mismatch + off_bragg + np.maximum(from_zone - MAX_FROM_ZONE_DEG, 0))
    expected_azimuth = np.degrees(np.arctan2(g[nearest, 1], g[nearest, 0])) % 360
    return (
        f"At ({alpha:.4g}°, {beta:.4g}°), {name} should have the nearest reflection of the kind "
        f"{plane_label(notes.g[index], crystal.hexagonal)} at an azimuth of "
        f"{expected_azimuth:.0f}° (noted: {notes.g_azimuth[index] % 360:.0f}°), "
        f"{off_bragg[nearest]:.1f}° from its Bragg condition and {from_zone[nearest]:.0f}° from "
        "its zone axis."
    )
