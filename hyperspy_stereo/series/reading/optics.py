"""The settings of the microscope on which the directions in images and patterns depend."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
from hyperspy.signals import Signal2D

from hyperspy_stereo.crystal.strong_reflections import NOMINAL_ENERGY_KEV
from hyperspy_stereo.files.stated import microscope_tags
from hyperspy_stereo.files.stated.stage_tilts import read_number
from hyperspy_stereo.image.inputs.modes import MODES, is_scanned, read_possible_modes
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.series.reading.logbook.opening import open_pattern
from hyperspy_stereo.series.reading.patterns import read_pixel_size
from hyperspy_stereo.series.reading.pixels import has_pixel_size, image_axes, pixel_size_of

TEM = "Acquisition_instrument.TEM"
MAX_SCALE_RATIO = 1.5  # between two magnifications or camera lengths that are surely of one range
NAMED_SETTINGS = {  # with what messages call them
    "microscope": "the microscope",
    "camera": "the camera",
    "beam_energy": "the energy in keV",
    "pattern_camera": "the camera of the patterns",
}
SCALES = {
    "magnification": "the magnification was {:.0f}, and is {:.0f}",
    "camera_length": "the camera length was {:.0f} mm, and is {:.0f} mm",
    "image_scale": "the magnification gave pixels of {:.3g} nm, and gives {:.3g} nm",
    "pattern_scale": "the camera length gave pixels of {:.3g}/nm, and gives {:.3g}/nm",
}


def describe_optics(image: Signal2D, patterns: Any, mode: Any) -> dict[str, Any]:
    """Return what the first image, the first pattern and a typed mode say of the microscope.

    A scale is the size of a pixel and of the field, of which binning and cropping change only one.
    """
    energy = read_number(image, BEAM_ENERGY)
    optics: dict[str, Any] = {
        "illumination": _choose_illumination(image, mode),
        "microscope": image.metadata.get_item(f"{TEM}.microscope"),
        "magnification": _read_positive(image, f"{TEM}.magnification"),
        "camera": microscope_tags.read_camera(image),
        "beam_energy": energy and round(energy),
    }
    if has_pixel_size(image):
        pixel_size = pixel_size_of(image)
        optics["image_scale"] = [pixel_size, pixel_size * image_axes(image)[0].size]
    if (pattern := _open_first(patterns)) is not None:
        optics["pattern_camera"] = microscope_tags.read_camera(pattern)
        optics["camera_length"] = _read_positive(pattern, f"{TEM}.camera_length")
        if step := read_pixel_size(pattern, energy or NOMINAL_ENERGY_KEV):
            optics["pattern_scale"] = [step, step * image_axes(pattern)[0].size]
    return {name: value for name, value in optics.items() if value}


def name_illumination(mode: Any) -> str | None:
    """Return "TEM" or "STEM" for a mode, or for the first of a list; None if that is no mode."""
    first = next(iter(np.ravel(mode)), None)
    name = str(first).strip().upper()
    if name not in MODES:
        return None
    return "STEM" if is_scanned(name) else "TEM"


def list_changes(earlier: Mapping[str, Any], present: Mapping[str, Any]) -> Iterator[str]:
    """Yield a clause on each setting that two descriptions state differently."""
    shared = earlier.keys() & present.keys()
    for name, label in NAMED_SETTINGS.items():
        if name in shared and earlier[name] != present[name]:
            yield f"{label} was {earlier[name]}, and is {present[name]}"
    for name, clause in SCALES.items():
        if name not in shared:
            continue
        log_ratios = np.log(np.divide(present[name], earlier[name]))
        if np.abs(log_ratios).min() > np.log(MAX_SCALE_RATIO):
            yield clause.format(np.ravel(earlier[name])[0], np.ravel(present[name])[0])


def _choose_illumination(image: Signal2D, mode: Any) -> str | None:
    """Return "TEM" or "STEM" by the tags, by a typed mode, or by the words in title and name."""
    by_words = set(map(name_illumination, read_possible_modes(image)))
    named = by_words.pop() if len(by_words) == 1 else None
    return microscope_tags.read_illumination(image) or name_illumination(mode) or named


def _read_positive(signal: Signal2D, path: str) -> float | None:
    number = read_number(signal, path)
    return number if number is not None and number > 0 else None


def _open_first(patterns: Any) -> Signal2D | None:
    """Return the first pattern that is a file or a signal, and so may state its settings."""
    entries = patterns if isinstance(patterns, list | tuple) else [patterns]
    for entry in entries:
        if isinstance(entry, str | os.PathLike | Signal2D):
            return open_pattern(entry)
    return None
