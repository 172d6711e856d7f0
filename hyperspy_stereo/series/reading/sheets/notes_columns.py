"""The columns of a table of notes: their headings, their units, and what their cells contain."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import NamedTuple

from hyperspy_stereo.files.cells import ENERGY_LIMITS_KEV, plain_text
from hyperspy_stereo.image.inputs.modes import MODES

DEGREES = {"°": 1.0, "deg": 1.0, "degree": 1.0, "degrees": 1.0, "rad": math.degrees(1)}
NANOMETRES = {"nm": 1.0, "pm": 1e-3, "å": 0.1, "um": 1e3, "\N{GREEK SMALL LETTER MU}m": 1e3}
KILOVOLTS = {"kev": 1.0, "kv": 1.0, "ev": 1e-3, "v": 1e-3}
MILLIRADIANS = {"mrad": 1.0, "rad": 1e3}
PLUS_MINUS = re.compile(r"±|\+/?-")
AZIMUTH_LIMITS_DEG = (-360.0, 720.0)
TILT_LIMITS_DEG = (-90.0, 90.0)
# What follows the name in a heading: a remark in brackets, or a unit after a separator.
HEADING_UNIT = re.compile(
    r"\s*[(\[](?:in )?(.*)[)\]]$|[\s_,/]+(?:in[ _])?(deg\w*|m?rad|[npuμ]m(?:/px)?|å|k?e?v)$|\s*(°)$"
)


class Column(NamedTuple):
    """One kind of column; those with `units` contain a number within `limits`."""

    field: str  # of `NotesRow`
    headings: str  # a pattern for small letters, without blanks, punctuation and units
    contents: str
    units: Mapping[str, float] = {}
    limits: tuple[float, float] = AZIMUTH_LIMITS_DEG


COLUMNS = {
    "file": Column(
        "file",
        r"(nameof(the)?)?(image|scan)?(file(name)?|path)",
        "the name of the image's file",
    ),
    "pattern": Column(
        "pattern",
        r"((name|file)of(the)?)?((diffraction)?patterns?|diffraction|sae?dp?|dp)(file)?(name)?",
        "the name of the diffraction pattern's file",
    ),
    "g": Column(
        "g",
        r"g(vector|hkl|hkil)?|hkl|hkil|(excited)?(reflection|reflexion|diffractionvector)g?",
        "three or four indices with blanks between them, such as 1 -1 1",
    ),
    "zone axis": Column(
        "zone_axis",
        r"(nearest)?zone(axis)?(uvw|uvtw)?|za|uvw|uvtw",
        "three or four indices with blanks between them, such as 0 1 1",
    ),
    "g azimuth": Column(
        "g_azimuth",
        r"g?azimuth(of)?g?|g(angle|direction|arrow)|(angle|direction|arrow)(of)?g|arrow",
        "the direction of g in the image, in degrees clockwise from the right",
        DEGREES,
    ),
    "alpha": Column(
        "alpha",
        r"(holder|stage)?(tilt)?(alpha|α)(tilt|angle)?|tiltx|xtilt|tx",
        "the holder's first tilt in degrees",
        DEGREES,
        TILT_LIMITS_DEG,
    ),
    "beta": Column(
        "beta",
        r"(holder|stage)?(tilt)?(beta|β)(tilt|angle)?|tilty|ytilt|ty",
        "the holder's second tilt in degrees",
        DEGREES,
        TILT_LIMITS_DEG,
    ),
    "pixel size": Column(
        "pixel",
        r"pixel(size)?|pxsize|step(size)?",
        "the size of a pixel in nm",
        NANOMETRES,
        (1e-4, 1e4),
    ),
    "energy": Column(
        "beam_energy",
        r"(beam)?energy|(accelerating|acceleration)?voltage|hightension|ht|kv|kev",
        "the energy of the electrons in keV, such as 200",
        KILOVOLTS,
        ENERGY_LIMITS_KEV,
    ),
    "convergence angle": Column(
        "convergence_angle",
        r"convergence(semi)?(angle)?|semiangleof(the)?probe",
        "the semi-angle of the probe in mrad",
        MILLIRADIANS,
        (0.0, 200.0),
    ),
    "mode": Column("mode", r"(imaging)?mode", f"one of {', '.join(MODES)}"),
    "detector": Column("detector", r"detector(name)?", "the name of one image in the file"),
    "frame": Column("frame", r"frame(number|no)?", "the number of one frame in the file, from 1"),
    "scan rotation": Column(
        "scan_rotation",
        r"(scan|stem)rotation",
        "the scan rotation in degrees, as the microscope shows it",
        DEGREES,
    ),
    "image rotation": Column(
        "image_rotation",
        r"imagerotation",
        "the degrees by which the specimen appears rotated clockwise against the first image",
        DEGREES,
    ),
    "specimen": Column(
        "specimen",
        r"(specimen|sample|condition|material|group)(name|id|no)?",
        "the name of the specimen",
    ),
    "area": Column(
        "area",
        r"(area|region|field(ofview)?|site|location)(name|id|no|number)?",
        "a name that the images of one area share",
    ),
    "thickness": Column(
        "thickness",
        r"(foil|specimen|sample|local)?thickness|t",
        "the thickness of the foil in nm, or the file of its map",
        NANOMETRES,
        (5.0, 1e4),
    ),
    "thickness error": Column(
        "thickness_error",
        r"(thickness|t)?(error|err|uncertainty|sigma|σ|std|sd)((of)?(the)?(thickness|t))?"
        r"|(d|δ|delta)(t|thickness)",
        "the 1-sigma of the thickness in nm, or in % of a thickness in its row",
        NANOMETRES,
        (0.0, 1e4),
    ),
    "true pixel size": Column(
        "true_pixel",
        r"(true|corrected)(pixel(size)?|pxsize)",
        "the size of a pixel in nm, in place of that of the file",
        NANOMETRES,
        (1e-4, 1e4),
    ),
}
STUDY_COLUMNS = (
    *("file", "specimen", "thickness", "thickness error", "area", "g", "pixel size"),
    *("mode", "detector", "frame", "true pixel size"),
)
SERIES_COLUMNS = tuple(COLUMNS)[: list(COLUMNS).index("specimen")]
# These count only where no other heading names their column: "image" may be a running number.
VAGUE_HEADINGS = {"file": r"image(name)?|scan|micrograph", "alpha": r"(holder|stage)?tilt(angle)?"}
# In the logbook of a study, these may be a time, a temperature, a stress or a step of deformation.
SYMBOLS = ("t", "step", "σ", "sigma", "dt", "δt", "deltat")


class Heading(NamedTuple):
    """What a heading says; the `name` is a key of `COLUMNS`, or empty if it is not known."""

    name: str
    unit: str
    is_vague: bool = False
    word: str = ""  # the heading without its unit


def read_heading(cell: str) -> Heading:
    """Return the column that a heading stands for, and its unit."""
    text = " ".join(PLUS_MINUS.sub(" error ", plain_text(cell)).casefold().split())
    unit = ""
    if match := HEADING_UNIT.search(text):
        unit = re.sub(r"/\s*(px|pixel)$|\s", "", match[match.lastindex or 0].strip())
        text = text[: match.start()]
    word = re.sub(r"[\W_]", "", text)
    for name, column in COLUMNS.items():
        if re.fullmatch(column.headings, word):
            return Heading(name, unit, word=word)
    for name, pattern in VAGUE_HEADINGS.items():
        if re.fullmatch(pattern, word):
            return Heading(name, unit, is_vague=True)
    return Heading("", unit)
