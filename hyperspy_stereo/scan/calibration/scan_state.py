"""The calibration of a scan in its metadata: written and read."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.text import crystal_of_text
from hyperspy_stereo.files.axes import patterns_first, restore_pixel_sizes
from hyperspy_stereo.files.lazy_sources import require_whole_files
from hyperspy_stereo.files.merlin import inspect_mib, misread_once, seam_cross
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY, CONVERGENCE_ANGLE
from hyperspy_stereo.runtime.units import ENERGY_LIMITS_KEV, METRES, length_name
from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames
from hyperspy_stereo.scan.cleaning.record import Cleaning, CleanScan, Fringes
from hyperspy_stereo.scan.dead_pixels import dead_for_moving_masks
from hyperspy_stereo.scan.descan import mean_pattern
from hyperspy_stereo.scan.direct_reading import untouched_file
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.indexing.lattice import MeasuredLattice

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

DEFOCUS_SIGN = "Stereo.defocus_sign"
DISC, CLEANING, CRYSTAL = "Stereo.Disc", "Stereo.Cleaning", "Stereo.Crystal"
BASIS, FRINGES = "Stereo.Basis", "Stereo.Fringes"
CALIBRATE = "call calibrate_disc(convergence_angle=..., vacuum=...) first"


def complete(signal) -> None:
    """Add pixel sizes, the seams of the detector, and what is wrong with the scan's shape."""
    restore_pixel_sizes(signal)
    layout = signal.original_metadata.get_item("mib_properties")
    if layout is None:
        return
    shape = tuple(signal.axes_manager.signal_shape[::-1])
    whole = tuple(layout.get_item("merlin_size", default=()))
    path = Path(str(layout.get_item("path")))
    quad = layout.get_item("assembly_size") == "quad"
    if (
        quad
        and shape in (whole, whole[::-1])
        and not signal.metadata.has_item("Stereo.dead_pixels")
    ):
        # HyperSpy's reader does not know the layouts with gaps.
        in_a_row = layout.get_item("detector_geometry") == "Nx1" or shape[1] > 3 * shape[0]
        chips = (1, max(1, shape[1] // 256)) if in_a_row else (2, 2)
        with suppress(OSError, ValueError):  # the file may be gone
            chips = inspect_mib(path).chips
        signal.metadata.set_item("Stereo.dead_pixels", seam_cross(shape, chips))
    scan = tuple(signal.axes_manager.navigation_shape)
    if scan != tuple(layout.get_item("navigation_shape", default=()))[::-1] or not path.is_file():
        return
    file, status = untouched_file(signal.data), path.stat()
    if status.st_size == layout.get_item("file_size"):
        offset = None if file is None else file.offset
        if wrong := misread_once(path, status.st_mtime_ns, scan, offset):
            write(signal, misread=wrong)


@dataclass(frozen=True)
class DiscState:
    """What calibrate_disc() found, in the pixels of the signal it is read from."""

    disc: Disc
    mrad_per_px: float
    descan: np.ndarray | None
    pattern: np.ndarray | None
    stretch: np.ndarray | None


def check_scan(signal, dimensions: tuple[int, ...] = (2,)) -> None:
    """Refuse data that is not a scan of real 2-D patterns, or whose file was misread."""
    axes, name = signal.axes_manager, type(signal).__name__
    if wrong := signal.metadata.get_item("Stereo.misread"):
        raise ValueError(wrong)
    if patterns_first(signal):
        scan, pattern = axes.navigation_axes[0].units, axes.signal_axes[0].units
        raise ValueError(
            f"scan and patterns are exchanged: the scan axes are in {scan} and the patterns in "
            f"{pattern}. Go on with s = s.T"
        )
    if signal.data.dtype.kind == "c":
        raise TypeError(f"{name} needs real counts, got {signal.data.dtype}: use abs(s).")
    if axes.signal_dimension != 2 or min(axes.signal_shape) < 8:
        raise ValueError(
            f"{name} needs 2-D patterns of at least 8 x 8 px in its signal axes, got "
            f"{axes.signal_shape}: use transpose(signal_axes=2) where the axes are swapped."
        )
    require_whole_files(signal.data)
    if axes.navigation_dimension in dimensions:
        return
    if axes.navigation_dimension > 2:
        raise ValueError(
            f"{name} has {axes.navigation_dimension} navigation axes {axes.navigation_shape}; a "
            "scan has two: choose one scan of the series, for example s.inav[:, :, 0]."
        )
    if not axes.navigation_size:
        raise ValueError("a scan needs two navigation axes, but this is one pattern.")
    raise ValueError(
        f"a scan needs two navigation axes, but this is a series of {axes.navigation_size} "
        "patterns: load the file or the files with the shape of the scan, "
        "hyperspy_stereo.load(names, navigation_shape=(columns, rows)), or give it to the series, "
        f"{name.removeprefix('Lazy')}(s.data.reshape(rows, columns, *s.data.shape[1:]))."
    )


def dead_pixels(signal) -> np.ndarray | None:
    """Pixels (H, W) that no detector should see, or None where none are known."""
    dead = signal.metadata.get_item("Stereo.dead_pixels")
    if dead is None:
        return None
    dead, shape = np.asarray(dead, dtype=bool), tuple(signal.axes_manager.signal_shape[::-1])
    if dead.shape != shape:
        raise ValueError(
            f"metadata.Stereo.dead_pixels has shape {dead.shape} but the patterns have "
            f"{shape}: set it again, or delete it."
        )
    return dead


def dead_for_masks(signal, descan: np.ndarray | None) -> np.ndarray | None:
    """Pixels of masks that follow the descan which meet a dead pixel somewhere in the scan."""
    dead = dead_pixels(signal)
    return None if dead is None else dead_for_moving_masks(dead, descan, signal.data.shape[:2])


def write(signal, node: str = "Stereo", **values: object) -> None:
    """Write entries of the metadata; None removes one, so that nothing stale is left."""
    for name, value in values.items():
        write_item(signal, f"{node}.{name}", value)


def write_item(signal, path: str, value: object) -> None:
    """Write one entry of the metadata by its whole path; None removes it."""
    if value is not None:
        signal.metadata.set_item(path, value)
    elif signal.metadata.has_item(path):
        node, _, name = path.rpartition(".")
        delattr(signal.metadata.get_item(node), name)


def write_defocus(signal, defocus: float | None) -> None:
    """Write the defocus in the unit of the scan, with the step for which that holds."""
    step = None if defocus is None else abs(float(signal.axes_manager.navigation_axes[0].scale))
    write(signal, defocus=defocus, defocus_step=step)


def current_defocus(signal) -> float | None:
    """Return the defocus in the present unit of the scan, whose axes may have changed since."""
    defocus, step = (
        signal.metadata.get_item(f"Stereo.{key}") for key in ("defocus", "defocus_step")
    )
    if defocus is not None and step is not None:
        defocus *= abs(float(signal.axes_manager.navigation_axes[0].scale)) / step
        write_defocus(signal, defocus)
    return defocus


def beam_energy(signal) -> float:
    """Return the energy of the electrons in keV, or an error that says how to set it."""
    energy = signal.metadata.get_item(BEAM_ENERGY)
    is_number = isinstance(energy, int | float | np.number)
    if not is_number or not ENERGY_LIMITS_KEV[0] <= energy <= ENERGY_LIMITS_KEV[1]:
        raise ValueError(
            f"The contrast depends on the energy of the electrons in keV, which is {energy!r} in "
            f"metadata.{BEAM_ENERGY}. Set it: s.set_microscope_parameters(beam_energy=200)."
        )
    return float(energy)


def plausible_voltage(signal: Signal2D) -> float | None:
    """Return the voltage in kV, if the metadata state one that a microscope can have."""
    energy = signal.metadata.get_item(BEAM_ENERGY)
    is_number = isinstance(energy, int | float | np.number)
    is_plausible = is_number and ENERGY_LIMITS_KEV[0] <= energy <= ENERGY_LIMITS_KEV[1]
    return float(energy) if is_plausible else None


def stated_step_nm(signal: Signal2D) -> float | None:
    """Return the step of a scan along x in nm; None if its axis has no unit of length."""
    axes = signal.axes_manager.navigation_axes
    unit = length_name(axes[0].units) if axes and axes[0].is_uniform else None
    return None if unit is None else abs(axes[0].scale) * METRES[unit] / METRES["nm"]


def stated_mrad_per_px(signal) -> float:
    """Return the angle of a detector pixel as the axes state it; 0 if they are not in mrad."""
    axes = signal.axes_manager.signal_axes
    is_stated = all(axis.units == "mrad" for axis in axes)
    return float(np.mean([abs(axis.scale) for axis in axes])) if is_stated else 0.0


def flip_source(signal) -> str:
    """Return whether the flip of the detector was "given", "measured", or only "assumed"."""
    if not signal.metadata.has_item("Stereo.scan_flip"):
        return "assumed"
    return str(signal.metadata.get_item("Stereo.scan_flip_source", default="given"))


def write_convergence_angle(signal, angle: float) -> None:
    """Write the semi-angle in mrad, and note for which one the calibration held."""
    earlier = signal.metadata.get_item(CONVERGENCE_ANGLE)
    if not signal.metadata.has_item(f"{BASIS}.angle"):
        write(signal, BASIS, angle=earlier)
    signal.metadata.set_item(CONVERGENCE_ANGLE, angle)


def follow_convergence_angle(signal) -> None:
    """Convert a defocus that was measured with another semi-angle to the present one."""
    known = signal.metadata.get_item
    earlier, angle = known(f"{BASIS}.angle"), known(CONVERGENCE_ANGLE)
    if known("Stereo.defocus") is not None and earlier not in (None, angle):
        factor = np.tan(earlier / 1000) / np.tan(angle / 1000)
        write(signal, defocus=float(factor * known("Stereo.defocus")))


def write_disc(signal, centre: Iterable[float], **values: object) -> None:
    """Write entries of the disc, with the shapes of the patterns and scan that they hold for."""
    axes = signal.axes_manager
    write(signal, DISC, centre=[float(c) for c in centre], **values)
    write(signal, DISC, detector_shape=list(axes.signal_shape[::-1]))
    write(signal, DISC, scan_shape=list(axes.navigation_shape[::-1]))


def read(signal) -> DiscState:
    """The calibrated disc of a scan, or an error that says how to get one."""
    node = signal.metadata.get_item(DISC)
    if node is None:
        raise ValueError(f"the disc of this scan is not calibrated: {CALIBRATE}.")
    shape = tuple(signal.axes_manager.signal_shape[::-1])
    known = tuple(int(n) for n in node.get_item("detector_shape"))
    if shape != known:
        raise ValueError(
            f"the disc was calibrated on patterns of {known} px but they are {shape} now (rebinned "
            f"or transposed?): {CALIBRATE} on this signal."
        )
    damaged = [k for k in ("centre", "radius", "edge_width") if not node.has_item(k)]
    angle = signal.metadata.get_item(CONVERGENCE_ANGLE)
    if damaged or not (float(node.radius) > 0 and angle is not None and float(angle) > 0):
        raise ValueError(
            "metadata.Stereo.Disc or the convergence angle in metadata.Acquisition_instrument.TEM "
            f"is incomplete or not above 0: {CALIBRATE}."
        )
    x, y = (float(c) for c in node.centre)
    disc = Disc((x, y), float(node.radius), float(node.edge_width))
    descan = node.get_item("descan")
    scan = tuple(signal.axes_manager.navigation_shape[::-1])
    if descan is not None and scan != tuple(int(n) for n in node.get_item("scan_shape")):
        raise ValueError(
            f"the descan was calibrated on a scan of {tuple(node.scan_shape)} but this one is "
            f"{scan} (rebinned?): {CALIBRATE} on this signal."
        )
    pattern = node.get_item("pattern")
    return DiscState(
        disc,
        float(angle) / disc.radius,
        None if descan is None else np.asarray(descan, dtype=float),
        None if pattern is None else np.asarray(pattern),
        np.asarray(node.stretch, dtype=float) if node.has_item("stretch") else None,
    )


def cleaning(signal) -> Cleaning:
    """Return what `calibrate_disc` found to correct in a scan, or in the scan of some views."""
    node = signal.metadata.get_item(CLEANING)
    if node is None:
        return Cleaning()
    values = node.as_dictionary()
    notes = tuple(str(note) for note in values.pop("notes", ()))
    values |= {name: np.asarray(value) for name, value in values.items() if np.ndim(value)}
    return Cleaning(notes, **values)


def write_cleaning(signal, found: Cleaning) -> None:
    """Write a cleaning to the metadata."""
    write(signal, CLEANING, **{**vars(found), "notes": list(found.notes)})


def write_clean_scan(signal, scan: CleanScan, vacuum: str | None) -> None:
    """Write all that `calibrate_disc` found; `vacuum` names the patterns that gave the disc."""
    disc = scan.disc
    write(signal, DISC, vacuum=vacuum, bin_origin=None, response=scan.response)
    write_disc(signal, disc.centre, radius=disc.radius, edge_width=disc.edge_width)
    write(signal, DISC, descan=scan.descan, stretch=scan.stretch)
    write(signal, DISC, pattern=scan.pattern.astype(np.float32))
    write_cleaning(signal, scan.cleaning)
    write_item(signal, FRINGES, None if scan.fringes is None else scan.fringes._asdict())
    if scan.bad_pixels.any():
        write(signal, dead_pixels=scan.bad_pixels)


def clean_scan(signal) -> CleanScan:
    """Return all that `calibrate_disc` found."""
    state, found, bad = read(signal), cleaning(signal), dead_pixels(signal)
    if found.dose is not None and found.dose.shape != signal.data.shape[:2]:
        raise ValueError(
            f"The dose was measured on a scan of {found.dose.shape} but this one is "
            f"{signal.data.shape[:2]}: {CALIBRATE} on this signal."
        )
    pattern = mean_pattern(signal.data) if state.pattern is None else state.pattern
    bad = np.zeros(pattern.shape, bool) if bad is None else bad
    x, y = (int(px) for px in signal.metadata.get_item(f"{DISC}.bin_origin", default=(0, 0)))
    response = signal.metadata.get_item(f"{DISC}.response")
    response = None if response is None else np.asarray(response)
    geometry = state.disc, state.stretch, state.descan
    return CleanScan(*geometry, pattern, bad, found, (x, y), response, _fringes(signal))


def _fringes(signal: Signal2D) -> Fringes | None:
    node = signal.metadata.get_item(FRINGES)
    if node is None or not node.has_item("amplitudes"):  # a row of a scan has lost them
        return None
    return Fringes(np.asarray(node.amplitudes, np.float32), np.asarray(node.patterns, np.float32))


def disc_frames(signal) -> DiscFrames:
    """Return the cleaned disc of a scan."""
    return DiscFrames.of(signal.data, clean_scan(signal))


def read_lattice(scan: Signal2D) -> MeasuredLattice | None:
    """Return the calibrated lattice; None without one, or if it may be of another phase."""
    node = scan.metadata.get_item(CRYSTAL)
    if node is None or not (node.is_sure or node.has_item("rivals")):
        return None
    matrices = [node.to_detector, *node.get_item("rivals", default=[])]
    return MeasuredLattice(
        reflectors_of(crystal_of_text(str(node.structure)), float(node.beam_energy)),
        [np.asarray(matrix, float) for matrix in matrices],
        float(node.convergence_angle),
        np.asarray(node.bending) if node.has_item("bending") else None,
    )
