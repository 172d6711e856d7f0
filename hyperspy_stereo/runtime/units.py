"""Whether the axes of an image tell how large its pixels are, and in which unit of length."""

from __future__ import annotations

import numpy as np

MICROMETRE = "\N{MICRO SIGN}m"

# Metres per unit, for the units that results are given in.
METRES = {
    "pm": 1e-12,
    **dict.fromkeys(("A", "Å", "\N{ANGSTROM SIGN}", "Angstrom", "angstrom"), 1e-10),
    "nm": 1e-9,
    **dict.fromkeys(("um", MICROMETRE, "\N{GREEK SMALL LETTER MU}m", "micron"), 1e-6),
    "mm": 1e-3,
    "m": 1.0,
}

# What else files call these units, in small letters.
ALSO_CALLED = {
    **dict.fromkeys(("picometer", "picometre"), "pm"),
    **dict.fromkeys(("ang", "angstrom", "angström", "ångström"), "Å"),
    **dict.fromkeys(("nm", "nanometer", "nanometre"), "nm"),
    **dict.fromkeys(("micrometer", "micrometre", "micron"), MICROMETRE),
    **dict.fromkeys(("millimeter", "millimetre"), "mm"),
    **dict.fromkeys(("meter", "metre"), "m"),
}

# Metres. Far below the wavelength of the electrons, and a field of view of some millimetres. What
# lies beyond are numbers that stand for "unknown", and the dots per inch of a printer.
SMALLEST, LARGEST = 1e-13, 1e-5
MAX_PIXEL_NM = 200.0  # that can show a dislocation
ENERGY_LIMITS_KEV = (20.0, 3000.0)


def length_name(units: object) -> str | None:
    """Name of a unit of length as in `METRES`, or None if it is no length."""
    if not isinstance(units, str):
        return None
    name = units.strip(" []()").replace("_", "")
    if name in METRES:
        return name
    word = name.lower()
    return ALSO_CALLED.get(word) or ALSO_CALLED.get(word.removesuffix("s"))


def known_pixel_size(scale: float, units: object) -> bool:
    """Whether the scale of an image's axis can be the size of a pixel."""
    name = length_name(units)
    return name is not None and bool(SMALLEST <= np.float64(scale) * METRES[name] <= LARGEST)
