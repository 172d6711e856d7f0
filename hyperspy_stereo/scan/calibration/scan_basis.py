"""What each value in the metadata of a scan depends on, and what is lost when that changes.

A new value needs one line in `STORED`. It is then cut and binned with the scan, and removed when
what it depends on has changed; `renewing.py` finds the changes, and measures again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import Flag, auto
from typing import TYPE_CHECKING, Literal

from hyperspy_stereo.runtime.provenance import BEAM_ENERGY, CONVERGENCE_ANGLE
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.cleaning.validity import checksum_of_sample

if TYPE_CHECKING:
    from hyperspy.misc.utils import DictionaryTreeBrowser
    from hyperspy.signals import Signal2D

CHECKSUM, IS_CROPPED = f"{scan_state.BASIS}.checksum", f"{scan_state.BASIS}.is_cropped"
NO_CHECKSUM = -1  # of values that were changed, and then sliced


class Basis(Flag):
    """What a stored value may depend on."""

    NOTHING = 0
    DETECTOR = auto()  # the directions that its pixels see; a crop and even binning keep them
    PIXELS = auto()  # which pixel of the camera each value comes from
    HANDEDNESS = auto()  # of the detector against the scan
    SCAN_GRID = auto()  # the ratio of the steps along x and y
    RECORDING = auto()  # the exposure that the data come from
    COUNTS = auto()  # the values, which arithmetic changes
    POSITIONS = auto()  # the area of the specimen, which a crop changes
    PATTERN = auto()  # what the mean pattern shows: the grain and its tilt
    BAND = auto()  # the Kikuchi line that was chosen
    ANGLE = auto()  # of convergence
    ENERGY = auto()  # of the beam
    DETECTOR_SCALE = auto()  # as the axes state it


@dataclass(frozen=True)
class Stored:
    """A value, or a node of values, below ``metadata.Stereo``.

    Attributes
    ----------
    name : str
        Its path.
    basis : Basis
        What it depends on.
    if_measured : Basis
        What it also depends on, unless the user has given the result of its step.
    map_of : {"scan", "detector"} or None
        The axes that its first two axes run along; it is cut and averaged with them.
    is_in_px : bool
        Whether it is a length on the detector, which binning divides.
    """

    name: str
    basis: Basis
    if_measured: Basis = Basis.NOTHING
    map_of: Literal["scan", "detector"] | None = None
    is_in_px: bool = False

    @property
    def path(self) -> str:
        """Its path in the metadata."""
        return f"Stereo.{self.name}"


_OF_BAND = Basis.DETECTOR | Basis.BAND
_OF_ROTATION = Basis.DETECTOR | Basis.SCAN_GRID
_OF_CRYSTAL = Basis.DETECTOR | Basis.PATTERN | Basis.ANGLE | Basis.ENERGY
_OF_DISC_WARNINGS = Basis.DETECTOR | Basis.POSITIONS | Basis.ANGLE | Basis.DETECTOR_SCALE

# By the step that writes them. The disc and the maps of the cleaning follow a slice by rules of
# their own, in `scan_slices.py`.
STORED = {
    "calibrate_disc": (
        Stored("dead_pixels", Basis.PIXELS, map_of="detector"),
        Stored("Basis", Basis.DETECTOR),
        Stored("calibrated_like", Basis.DETECTOR | Basis.RECORDING),
        Stored("Disc", Basis.DETECTOR),
        Stored("Disc.radius", Basis.DETECTOR, is_in_px=True),
        Stored("Disc.edge_width", Basis.DETECTOR, is_in_px=True),
        Stored("Disc.pattern", Basis.COUNTS | Basis.PATTERN),
        Stored("Disc.vacuum", Basis.RECORDING),
        Stored("Cleaning", Basis.DETECTOR | Basis.COUNTS),
        Stored("Cleaning.vacuum", Basis.POSITIONS),
        Stored("Fringes", Basis.DETECTOR | Basis.COUNTS),
        Stored("Fringes.amplitudes", Basis.DETECTOR | Basis.COUNTS, map_of="scan"),
        Stored("Fringes.patterns", Basis.DETECTOR | Basis.COUNTS, map_of="detector"),
        Stored("Warnings.calibrate_disc", _OF_DISC_WARNINGS),
    ),
    "calibrate_kikuchi": (
        Stored("kikuchi_azimuth", _OF_BAND, if_measured=Basis.PATTERN),
        Stored("kikuchi_sigma", _OF_BAND, if_measured=Basis.PATTERN),
        Stored("kikuchi_offset", _OF_BAND, if_measured=Basis.PATTERN, is_in_px=True),
        Stored("kikuchi_width", _OF_BAND, if_measured=Basis.PATTERN, is_in_px=True),
        Stored("kikuchi_edges", _OF_BAND, if_measured=Basis.PATTERN, is_in_px=True),
        Stored("kikuchi_centres", _OF_BAND | Basis.RECORDING, map_of="scan", is_in_px=True),
        Stored("kikuchi_correction", _OF_BAND | Basis.RECORDING, is_in_px=True),
        Stored("kikuchi_slit_offset", _OF_BAND | Basis.PATTERN, is_in_px=True),
        Stored("kikuchi_slit_axes", _OF_BAND | Basis.PATTERN, is_in_px=True),
        Stored("Warnings.calibrate_kikuchi", _OF_BAND | Basis.PATTERN),
    ),
    # A crop keeps the defocus: a part may lie on the other side of the focus than most of the foil.
    "calibrate_rotation": (
        Stored("scan_rotation", _OF_ROTATION, if_measured=Basis.RECORDING),
        Stored("scan_rotation_sigma", _OF_ROTATION, if_measured=Basis.RECORDING),
        Stored("scan_rotation_by", _OF_ROTATION, if_measured=Basis.RECORDING),
        Stored("scan_flip", Basis.HANDEDNESS),
        Stored("scan_flip_source", Basis.HANDEDNESS),
        Stored("defocus", Basis.DETECTOR | Basis.RECORDING),
        Stored("defocus_step", Basis.DETECTOR | Basis.RECORDING),
        Stored("Warnings.calibrate_rotation", _OF_ROTATION | Basis.RECORDING),
        Stored("Doubts.calibrate_rotation", _OF_ROTATION | Basis.RECORDING),
    ),
    "calibrate_crystal": (
        Stored("Crystal", _OF_CRYSTAL),
        Stored("Crystal.bending", _OF_CRYSTAL, map_of="scan"),
        Stored("Warnings.calibrate_crystal", _OF_CRYSTAL),
    ),
}
# A step writes these only if it has measured its result.
SIGNS_OF_MEASUREMENT = {
    "calibrate_kikuchi": "Stereo.kikuchi_width",
    "calibrate_rotation": "Stereo.scan_rotation_sigma",
}


def stored_in(signal: Signal2D) -> Iterator[Stored]:
    """Yield the entries of `STORED` that a scan has."""
    for entries in STORED.values():
        yield from (entry for entry in entries if signal.metadata.has_item(entry.path))


def outdated(signal: Signal2D, step: str, changed: Basis) -> list[Stored]:
    """Return the values of a step that depend on what has `changed`."""
    has = signal.metadata.has_item
    is_given = step in SIGNS_OF_MEASUREMENT and not has(SIGNS_OF_MEASUREMENT[step])
    return [
        entry
        for entry in STORED[step]
        if has(entry.path)
        and changed & (entry.basis if is_given else entry.basis | entry.if_measured)
    ]


def forget(signal: Signal2D, changed: Basis, steps: Iterable[str] = STORED) -> None:
    """Remove the values of some steps, or of all, that depend on what has `changed`."""
    for step in steps:
        for entry in outdated(signal, step, changed):
            scan_state.write_item(signal, entry.path, None)


def restore(signal: Signal2D, step: str, earlier: DictionaryTreeBrowser) -> None:
    """Give a scan the values of a step back that its `earlier` metadata had."""
    for entry in STORED[step]:
        value = earlier.get_item(entry.path)
        is_node = hasattr(value, "as_dictionary")
        scan_state.write_item(signal, entry.path, value.as_dictionary() if is_node else value)


def changes(signal: Signal2D, checksum: int) -> Basis:
    """Return what the record shows to have changed, if the data now have this `checksum`."""
    recorded = signal.metadata.get_item(CHECKSUM)
    changed = Basis.NOTHING if recorded in (None, checksum) else Basis.COUNTS
    if is_derived(signal) and signal.metadata.has_item(IS_CROPPED):
        changed |= Basis.POSITIONS
    for setting, value in _settings(signal).items():
        if signal.metadata.get_item(_path_of(setting), default=value) != value:
            changed |= setting
    return changed


def write_basis(signal: Signal2D, checksum: int) -> None:
    """Record that the calibration holds for the present settings, and for data with a checksum."""
    for setting, value in _settings(signal).items():
        if value is not None:
            signal.metadata.set_item(_path_of(setting), value)
    signal.metadata.set_item(CHECKSUM, checksum)


def mark_derived(source: Signal2D, result: Signal2D, is_cropped: bool = False) -> None:
    """Record that `result` has other data than `source`, and inherits its calibration.

    Without a checksum, the next step that needs the calibration compares it with the data.
    """
    if not result.metadata.has_item(scan_state.DISC):
        return
    recorded = source.metadata.get_item(CHECKSUM)
    was_changed = recorded == NO_CHECKSUM
    if recorded is not None and not source._lazy:  # slicing reads no lazy scan
        was_changed = recorded != checksum_of_sample(source.data)
    scan_state.write(result, scan_state.BASIS, checksum=NO_CHECKSUM if was_changed else None)
    if is_cropped:
        result.metadata.set_item(IS_CROPPED, True)


def is_derived(signal: Signal2D) -> bool:
    """Whether a scan has inherited its calibration, which was not compared with its data yet."""
    return signal.metadata.get_item(CHECKSUM) in (None, NO_CHECKSUM)


def _settings(signal: Signal2D) -> dict[Basis, object]:
    return {
        Basis.ANGLE: signal.metadata.get_item(CONVERGENCE_ANGLE),
        Basis.ENERGY: signal.metadata.get_item(BEAM_ENERGY),
        Basis.DETECTOR_SCALE: scan_state.stated_mrad_per_px(signal),
    }


def _path_of(setting: Basis) -> str:
    return f"{scan_state.BASIS}.{str(setting.name).lower()}"
