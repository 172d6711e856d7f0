"""From the signals and the arguments of ``reconstruct_series`` to the images that are fitted."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.multiview import preparing
from hyperspy_stereo.multiview.notes.notes import Notes
from hyperspy_stereo.multiview.recorded import ImageSet, RecordedImage
from hyperspy_stereo.provenance import sources_of
from hyperspy_stereo.signals.series.images import conditions
from hyperspy_stereo.signals.series.images.pixels import (
    check_kind,
    fingerprint_of,
    image_of,
    is_image,
    pixel_size_of,
)
from hyperspy_stereo.signals.series.images.region import region_of
from hyperspy_stereo.warning_classes import ImageQualityWarning

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.crystal.structure import Crystal

__all__ = ["fingerprint_of", "image_of", "is_image", "read_images"]

MIN_SPECIMEN_FRACTION = 0.1  # of an image
# Of bright to dark details; measured bright-field images have 0.3 to 1.6.
DOUBTFUL_RATIO = 2.0
DARK_FIELD_RATIO = 3.0


def read_images(
    signals: Sequence[Signal2D],
    crystal: Crystal,
    convergence_angle: float | None,
    collection_angle: float | None,
    g: Any,
    zone_axis: Any,
    g_azimuth: Any,
    holder_angles: Any,
    holder_axis: Any,
    roi: Any,
) -> ImageSet:
    """Check, bin and mask the images or 4D scans of a series, and complete their notes.

    Typed values win over those of the files. No signal is changed, and no pixel is read before all
    metadata and notes have been accepted.
    """
    signals = list(signals)
    if len(signals) < 2:
        raise ValueError(
            f"A series has two or more images, and this one has {len(signals)}. Six are best: "
            "three reflections at two tilts each."
        )
    names = [_name(number, signal) for number, signal in enumerate(signals)]
    pixel_sizes = []
    for signal, name in zip(signals, names, strict=True):
        check_kind(signal, name)
        with _naming(name):
            if is_image(signal):
                conditions.refuse_other_modes(signal)
            pixel_sizes.append(pixel_size_of(signal))
    energy = conditions.common_energy(signals, names)
    convergence = conditions.common_convergence_angle(signals, names, convergence_angle)
    collection = conditions.checked_collection_angle(collection_angle, convergence)
    angles, origins = conditions.completed_holder_angles(signals, names, holder_angles)
    notes = Notes.checked(names, crystal, g, zone_axis, g_azimuth, angles, holder_axis)

    originals = []
    for signal, name in zip(signals, names, strict=True):
        with _naming(name):
            originals.append(_with_contrast(image_of(signal, collection / convergence)))
    images = []
    for index, (signal, name) in enumerate(zip(signals, names, strict=True)):
        partner = _partner(originals, index, names)
        with _naming(name):
            images.append(_recorded(signal, name, originals[index], partner, pixel_sizes[index]))

    record = {
        "beam_energy": energy,
        "convergence_angle": convergence,
        "convergence_angle_source": "file" if convergence_angle is None else "given",
        "collection_angle": collection,
        "collection_angle_source": "assumed" if collection_angle is None else "given",
        "holder_angles": notes.holder_angles.tolist(),
        "holder_angles_source": origins,
        "pixel_size_nm": pixel_sizes,
        "binning": [image.binning for image in images],
        "masked_fraction": [round(1 - float(image.is_valid.mean()), 4) for image in images],
        "is_summed_scan": [not is_image(signal) for signal in signals],
        "roi": None if roi is None else repr(roi),
    }
    region = region_of(roi, signals[0], images[0])
    return ImageSet(images, notes, energy, convergence, collection, region, record)


def _name(number: int, signal: Any) -> str:
    files = sources_of(signal) if hasattr(signal, "axes_manager") else []
    return f"images[{number}]" + (f" ({files[0]})" if files else "")


@contextmanager
def _naming(name: str) -> Iterator[None]:
    """Begin the refusals of one image with its name."""
    try:
        yield
    except ValueError as refusal:
        raise ValueError(f"{name}: {refusal}") from None


def _with_contrast(image: np.ndarray) -> np.ndarray:
    values = image[np.isfinite(image)]
    if values.size == 0 or values.min() == values.max():
        raise ValueError("It has one value everywhere. Was the beam blanked? Leave it out.")
    return image


def _partner(originals: list[np.ndarray], index: int, names: list[str]) -> np.ndarray | None:
    """Return another image of the same shape, if there is one; refuse a copy."""
    image = originals[index]
    alike = [k for k, other in enumerate(originals) if k != index and other.shape == image.shape]
    for other in alike:
        if np.array_equal(image, originals[other], equal_nan=True):
            raise ValueError(
                f"{names[index]} and {names[other]} are the same image. Check the names of the "
                "files."
            )
    return originals[alike[0]] if alike else None


def _check_contrast(bright_to_dark: float, name: str) -> None:
    """Refuse an image whose lines are clearly bright, and warn of one whose lines may be."""
    consequence = (
        "on a dark background, as a dark-field or an inverted image does, and only bright-field "
        f"STEM images can be fitted. {conditions.IF_BRIGHT_FIELD}"
    )
    if bright_to_dark > DARK_FIELD_RATIO:
        raise ValueError(f"It shows bright lines {consequence}")
    if bright_to_dark > DOUBTFUL_RATIO:
        message = f"{name} seems to show bright lines {consequence}"
        warnings.warn(message, ImageQualityWarning, stacklevel=5)


def _recorded(
    signal: Signal2D, name: str, original: np.ndarray, partner: np.ndarray | None, pixel_size: float
) -> RecordedImage:
    is_drawn = np.zeros(original.shape, bool)
    if is_image(signal):
        is_drawn = preparing.find_drawings(original, partner)
    binning = preparing.binning_for(original.shape, pixel_size)
    intensity, is_valid = preparing.bin_and_mask(original, is_drawn, binning)
    if is_valid.mean() < MIN_SPECIMEN_FRACTION:
        raise ValueError(
            f"Only {is_valid.mean():.0%} of it show the specimen, beside drawings and blank areas. "
            "Give the image as the microscope recorded it."
        )
    if is_image(signal) and not conditions.is_called_bright_field(signal):
        _check_contrast(preparing.bright_to_dark(intensity, is_valid), name)
    height, width = original.shape
    return RecordedImage(
        name,
        intensity,
        is_valid,
        pixel_size * binning,
        binning,
        (height, width),
        image_fingerprint(original),
        sources_of(signal),
    )
