"""From the signals and the arguments of ``reconstruct_series`` to the images that are fitted."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import combinations
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.slip.usual_cell import warn_of_unusual_cell
from hyperspy_stereo.engines.multiview import preparing
from hyperspy_stereo.engines.multiview.notes.notes import Notes, list_missing, one_per_image
from hyperspy_stereo.engines.multiview.notes.orienting import MIN_STEREO_ANGLE_DEG
from hyperspy_stereo.engines.multiview.recorded import ImageSet, RecordedImage
from hyperspy_stereo.files.stated.microscope_tags import read_scan_rotation
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.image.inputs.modes import checked_modes
from hyperspy_stereo.image.inputs.roi import describe_roi
from hyperspy_stereo.lines.detection.area.valid_area import find_excluded_area
from hyperspy_stereo.lines.detection.polarity import AUTOMATIC, check_polarity
from hyperspy_stereo.lines.series.names import list_images, name_image, prefix_refusals
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY, sources_of
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading import conditions
from hyperspy_stereo.series.reading.holder_angles import HolderAngles, complete_holder_angles
from hyperspy_stereo.series.reading.indexed_patterns import index_for_images
from hyperspy_stereo.series.reading.modes import choose_modes
from hyperspy_stereo.series.reading.optics import describe_optics
from hyperspy_stereo.series.reading.pixels import (
    MAX_IMAGES,
    check_kind,
    fingerprint_of,
    has_pixel_size,
    image_of,
    is_image,
    pixel_size_of,
)
from hyperspy_stereo.series.reading.points import read_marks, rotate_marks
from hyperspy_stereo.series.reading.region import (
    check_memory,
    check_size,
    region_of,
    warn_of_unusual_sizes,
)
from hyperspy_stereo.series.reading.scan_rotation import find_image_rotations, rotate_back
from hyperspy_stereo.series.request import OperatorNotes

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.crystal.structure import Crystal

__all__ = ["fingerprint_of", "image_of", "is_image", "read_images"]

MIN_SPECIMEN_FRACTION = 0.1  # of an image
BATCH_IMAGES = 4  # that are in memory at their full size
UNUSED_PATTERNS = (
    "The patterns are not used, since they are indexed by their holder_angles. The given g are "
    "used instead."
)


def read_images(
    signals: Sequence[Signal2D],
    crystal: Crystal,
    given: OperatorNotes,
    roi: Any = None,
    device: str | None = None,
) -> ImageSet:
    """Check, bin and mask the images or 4D scans of a series, and complete their notes.

    Typed values win over those of the files. No signal is changed, and no pixel is read before all
    metadata and notes have been accepted.
    """
    signals = list(signals)
    names = _check_signals(signals)
    acquisition = _complete_notes(signals, names, crystal, given, roi)
    notes, probe = acquisition.notes, acquisition.convergence_angle
    typed_modes = checked_modes(given.mode, len(signals))
    polarity = AUTOMATIC if given.polarity is None else check_polarity(given.polarity)

    images = _read_all(signals, names, acquisition.detector_radius, device)
    marks = read_marks(given.points, images)
    marked_points = [[index, *row] for index in marks for row in np.hstack(marks[index]).tolist()]
    chosen = choose_modes(signals, images, typed_modes, probe is not None, polarity, device)
    for index, image in enumerate(images):
        positive = image.inverted() if chosen.is_negative[index] else image
        images[index] = replace(positive, mode=chosen.modes[index])

    rotations, rotation_hints = find_image_rotations(signals, images, notes.stereo_angles)
    for index, image in enumerate(images):
        images[index] = rotate_back(image, rotations[index])
        if index in marks:
            marks[index] = rotate_marks(marks[index], image, images[index], rotations[index])
    notes = replace(notes, g_azimuth=notes.g_azimuth - rotations * notes.has_g)
    indexing = None
    if acquisition.patterns is not None:
        known = notes.holder_angles, chosen.modes, notes.g, acquisition.beam_energy
        indexing = index_for_images(acquisition.patterns, crystal, names, *known).indexing

    record = {
        "mode": chosen.modes,
        "mode_source": chosen.sources,
        "is_negative": chosen.is_negative,
        "marked_points": marked_points or None,
        **acquisition.record,
        "scan_rotation": read_scan_rotation(signals[0]),
        "optics": describe_optics(signals[0], acquisition.patterns, typed_modes),
        "image_rotation": rotations.tolist(),
        "binning": [image.binning for image in images],
        "masked_fraction": [round(1 - float(image.is_valid.mean()), 4) for image in images],
        "is_summed_scan": [not is_image(signal) for signal in signals],
        "roi": None if roi is None else describe_roi(roi),
    }
    return ImageSet(
        images=images,
        notes=notes,
        beam_energy=acquisition.beam_energy,
        convergence_angle=probe,
        collection_angle=acquisition.collection_angle,
        region=region_of(roi, signals[0], images[0]),
        record=record,
        patterns=indexing,
        pattern_rotation=acquisition.pattern_rotation,
        hints=[*acquisition.hints, *rotation_hints],
        is_planar=acquisition.is_planar,
        is_calibrated=acquisition.record["pixel_size_nm"] is not None,
        marks=marks,
    )


def _check_signals(signals: Sequence[Signal2D]) -> list[str]:
    """Refuse what is no series of images or scans, and return their names."""
    if len(signals) < 2:
        raise ValueError(
            f"A series has two or more images, and this one has {len(signals)}. Six are best: "
            "three reflections at two tilts each."
        )
    if len(signals) > MAX_IMAGES:
        raise ValueError(
            f"A series has at most {MAX_IMAGES} images, and this one has {len(signals)}. Small "
            f"steps of tilt add little: give images[::{-(-len(signals) // MAX_IMAGES)}], with "
            "their acquisition parameters."
        )
    names = name_images(signals)
    for signal, name in zip(signals, names, strict=True):
        check_kind(signal, name)
    return names


class Acquisition(NamedTuple):
    """What the user and the files state of a series; the fields are those of an `ImageSet`."""

    notes: Notes
    beam_energy: float
    convergence_angle: float | None
    collection_angle: float | None
    patterns: Any
    pattern_rotation: float | None
    is_planar: bool
    record: dict[str, Any]
    hints: list[str]

    @property
    def detector_radius(self) -> float:
        """The radius of the detector over that of the bright-field disc."""
        probe, detector = self.convergence_angle, self.collection_angle
        return detector / probe if detector and probe else 1.0


def _complete_notes(
    signals: Sequence[Signal2D], names: list[str], crystal: Crystal, given: OperatorNotes, roi: Any
) -> Acquisition:
    """Check the typed notes, and complete them from the metadata; no pixel is read."""
    g, patterns, pattern_rotation = given.g, given.patterns, given.pattern_rotation
    holder = complete_holder_angles(signals, names, given.holder_angles)
    is_planar = _is_planar(names, crystal, holder, g)
    if is_planar and patterns is not None:
        report_doubt(UNUSED_PATTERNS, CalibrationWarning)
        patterns = pattern_rotation = None
    has_patterns = patterns is not None
    if not is_planar:
        refuse_missing(signals, holder, g, given.g_azimuth, has_patterns)
        if holder.is_doubtful:
            report_doubt(" ".join(holder.hints), CalibrationWarning)
    if has_patterns or g is not None:
        warn_of_unusual_cell(crystal)
    pattern_rotation = _checked_pattern_rotation(pattern_rotation, has_patterns)

    is_calibrated = any(map(has_pixel_size, signals))
    pixel_sizes = _read_pixel_sizes(signals, names, roi, is_calibrated)
    size_hints = warn_of_unusual_sizes(signals, names, pixel_sizes) if is_calibrated else []
    has_energy = any(map(conditions.has_energy, signals))
    energy = conditions.common_energy(signals, names) if has_energy else np.nan
    convergence = conditions.common_convergence_angle(signals, names, given.convergence_angle)
    collection = conditions.checked_collection_angle(given.collection_angle, convergence)
    angles = [pair or (0.0, 0.0) for pair in holder.angles]
    needs_arrows = not (has_patterns or is_planar)
    notes = Notes.checked(
        names, crystal, g, given.zone_axis, given.g_azimuth, angles, given.holder_axis, needs_arrows
    )
    if has_patterns:
        _warn_of_unused_arrows(names, given.g_azimuth)

    record: dict[str, Any] = {
        "beam_energy": energy if has_energy else None,
        "convergence_angle": convergence,
        "collection_angle": collection,
        "pixel_size_nm": pixel_sizes if is_calibrated else None,
    }
    if convergence is not None:
        record["convergence_angle_source"] = "file" if given.convergence_angle is None else "given"
    if collection is not None:
        record["collection_angle_source"] = "assumed" if given.collection_angle is None else "given"
    if None not in holder.angles:
        record["holder_angles"] = notes.holder_angles.tolist()
        record["holder_angles_source"] = holder.sources
    hints = [*holder.hints, *size_hints]
    return Acquisition(
        notes, energy, convergence, collection, patterns, pattern_rotation, is_planar, record, hints
    )


def _is_planar(names: list[str], crystal: Crystal, holder: HolderAngles, g: Any) -> bool:
    """Return whether a series has reflections to compare, but no tilts that give depths."""
    if all(hkl is None for hkl in one_per_image(g, "g", len(names))):
        return False
    if None in holder.angles:  # a gap among known angles is an oversight
        return not any(holder.angles)
    tilts = Notes.checked(names, crystal, None, None, None, holder.angles, None)
    return bool(tilts.stereo_angles.max() < MIN_STEREO_ANGLE_DEG)


def _read_pixel_sizes(
    signals: Sequence[Signal2D], names: Sequence[str], roi: Any, is_calibrated: bool
) -> list[float]:
    """Return the pixel of each image in nm, or 1 if none is calibrated; refuse impossible sizes."""
    pixel_sizes = []
    for signal, name in zip(signals, names, strict=True):
        with prefix_refusals(name):
            pixel_sizes.append(pixel_size_of(signal) if is_calibrated else 1.0)
            check_size(signal, pixel_sizes[-1], roi, is_first=name == names[0])
    check_memory(signals, pixel_sizes)
    return pixel_sizes


def name_images(signals: Sequence[Any]) -> list[str]:
    """Return what messages call each image."""
    return [
        name_image(index, sources_of(signal) if hasattr(signal, "axes_manager") else [])
        for index, signal in enumerate(signals)
    ]


def refuse_missing(
    signals: Sequence[Signal2D], holder: HolderAngles, g: Any, g_azimuth: Any, has_patterns: bool
) -> None:
    """Name all that neither the files nor the notes state in one ValueError."""
    names = name_images(signals)
    missing = list_missing(names, g, g_azimuth, holder.angles, not has_patterns)
    remarks = []
    if missing:
        remarks.append(
            "In an acquisition table, the angles are the columns 'alpha', 'beta' and 'g azimuth'."
        )
    if None in holder.angles:
        remarks += holder.hints
    if not any(holder.angles):
        remarks.append("For Burgers vectors without depths, the g of each image is enough.")
    if any(lacks_size := [not has_pixel_size(signal) for signal in signals]):
        axes = "signal_axes" if is_image(signals[lacks_size.index(True)]) else "navigation_axes"
        missing.append(
            f"the pixel size of {list_images(names, lacks_size)} in nm: by the column 'pixel "
            f"""size', by --pixel, or by s.axes_manager.{axes}.set(scale=..., units="nm")"""
        )
    if not any(map(conditions.has_energy, signals)):
        missing.append(
            "the energy of the electrons in keV: by the column 'energy', by --beam-energy, or by "
            f's.metadata.set_item("{BEAM_ENERGY}", ...)'
        )
    if missing:
        request = "The files and the acquisition parameters of the images are incomplete. Give"
        raise ValueError("\n".join([request, *(f"- {phrase}" for phrase in missing), *remarks]))


def _checked_pattern_rotation(typed: float | None, has_patterns: bool) -> float | None:
    if typed is None:
        return None
    if not has_patterns:
        raise ValueError(
            f"pattern_rotation={typed!r} was given without patterns. Give them too, or leave it "
            "out: a g_azimuth is a direction in the image."
        )
    return real_number(typed, "pattern_rotation", "degrees")


def _warn_of_unused_arrows(names: Sequence[str], g_azimuth: Any) -> None:
    has_arrow = [each is not None for each in one_per_image(g_azimuth, "g_azimuth", len(names))]
    if any(has_arrow):
        report_doubt(
            f"The g_azimuth of {list_images(names, has_arrow)} is not used, as the patterns give "
            "the directions of g, and pattern_rotation their sign. To use the given directions, "
            "leave the patterns out.",
            CalibrationWarning,
        )


def _with_contrast(image: np.ndarray) -> np.ndarray:
    values = image[np.isfinite(image)]
    if values.size == 0 or values.min() == values.max():
        raise ValueError("It has one value everywhere. Was the beam blanked? Leave it out.")
    return image


def _read_all(
    signals: list[Signal2D], names: list[str], detector_radius: float, device: str | None
) -> list[RecordedImage]:
    # Files are read one after the other, and scans have threads of their own.
    images: list[RecordedImage] = []
    for first in range(0, len(signals), BATCH_IMAGES):
        batch = range(first, min(first + BATCH_IMAGES, len(signals)))
        images += _read_batch(signals, names, batch, detector_radius, device)
    _refuse_copies(images)
    return images


def _read_batch(
    signals: list[Signal2D],
    names: list[str],
    batch: range,
    detector_radius: float,
    device: str | None,
) -> list[RecordedImage]:
    """Return some of the images of a series, binned and with their excluded areas masked."""
    partners = {index: _find_partner(signals, index) for index in batch}
    originals: dict[int | None, np.ndarray] = {}
    for index in [*batch, *partners.values()]:
        if index is not None and index not in originals:
            with prefix_refusals(names[index]):
                originals[index] = _with_contrast(image_of(signals[index], detector_radius))

    def prepare(index: int) -> RecordedImage:
        partner = originals.get(partners[index])
        with prefix_refusals(names[index]):
            return _recorded(signals[index], names[index], originals[index], partner, device)

    return in_threads(prepare, batch)


def _find_partner(signals: list[Signal2D], index: int) -> int | None:
    """Return the index of another image of the same shape, which would bear the same text."""
    for other, signal in enumerate(signals):
        if other != index and is_image(signal) and signal.data.shape == signals[index].data.shape:
            return other
    return None


def _refuse_copies(images: list[RecordedImage]) -> None:
    for one, other in combinations(images, 2):
        if one.fingerprint != other.fingerprint or one.binning != other.binning:
            continue
        is_valid = one.is_valid & other.is_valid
        if np.array_equal(one.intensity[is_valid], other.intensity[is_valid]):
            raise ValueError(
                f"{one.name} and {other.name} are the same image. Check the names of the files."
            )


def _recorded(
    signal: Signal2D,
    name: str,
    original: np.ndarray,
    partner: np.ndarray | None,
    device: str | None,
) -> RecordedImage:
    excluded = find_excluded_area(original, partner, drawings=is_image(signal), device=device)
    pixel_size = pixel_size_of(signal) if has_pixel_size(signal) else 1.0
    binning = preparing.fine_binning_for(original.shape, pixel_size)
    intensity, is_valid = preparing.bin_and_mask(original, excluded > 0, binning)
    if is_valid.mean() < MIN_SPECIMEN_FRACTION:
        raise ValueError(
            f"Only {is_valid.mean():.0%} of it show the specimen, beside drawings and blank areas. "
            "Give the image as the microscope recorded it."
        )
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
        unfilled=None if is_valid.all() else preparing.binned(original, binning),
    )
