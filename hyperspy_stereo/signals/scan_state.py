"""The calibration of a scan in its metadata: written, read, and carried through slices."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from dataclasses import replace as changed
from functools import lru_cache
from pathlib import Path

import numpy as np
from hyperspy.signals import Signal2D
from scipy import ndimage

from hyperspy_stereo.files.axes import patterns_first, restore_pixel_sizes
from hyperspy_stereo.files.merlin import inspect_mib, misread, seam_cross
from hyperspy_stereo.provenance import CONVERGENCE_ANGLE
from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames
from hyperspy_stereo.scan.cleaning.kept_disc import follow_crop
from hyperspy_stereo.scan.cleaning.record import Cleaning, CleanScan
from hyperspy_stereo.scan.dead_pixels import dead_for_moving_masks
from hyperspy_stereo.scan.descan import mean_pattern
from hyperspy_stereo.scan.direct_reading import untouched_file
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.warning_classes import withdraw_warnings

BEAM_ENERGY = "Acquisition_instrument.TEM.beam_energy"
ENERGY_LIMITS_KEV = (20.0, 3000.0)
DISC, CLEANING, CRYSTAL = "Stereo.Disc", "Stereo.Cleaning", "Stereo.Crystal"
CALIBRATE = "call calibrate_disc(convergence_angle=..., vacuum=...) first"
SERPENTINE_CUT = (
    "This is a serpentine scan that was cropped along {0} or binned, which mixes positions from "
    "both ends of its {1}. Reverse the {1} of the whole scan first, {2}, and call calibrate_disc() "
    "again."
)
ROWS_CUT = SERPENTINE_CUT.format("x", "rows", "s.data[1::2] = s.data[1::2, ::-1]")
COLUMNS_CUT = SERPENTINE_CUT.format("y", "columns", "s.data[:, 1::2] = s.data[::-1, 1::2]")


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
        if wrong := _misread(path, status.st_mtime_ns, scan, offset):
            write(signal, misread=wrong)


@lru_cache(maxsize=16)
def _misread(path: Path, changed: int, scan: tuple[int, ...], offset: int | None) -> str | None:
    """Cached, as HyperSpy constructs signals again and again."""
    first = None if offset is None else offset // inspect_mib(path).frame_bytes
    return misread(path, scan, first)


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
        if value is not None:
            signal.metadata.set_item(f"{node}.{name}", value)
        elif signal.metadata.has_item(f"{node}.{name}"):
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
            f'the metadata. Set it: s.metadata.set_item("{BEAM_ENERGY}", 200).'
        )
    return float(energy)


def flip_source(signal) -> str:
    """Return whether the flip of the detector was "given", "measured", or only "assumed"."""
    if not signal.metadata.has_item("Stereo.scan_flip"):
        return "assumed"
    return str(signal.metadata.get_item("Stereo.scan_flip_source", default="given"))


def write_convergence_angle(signal, angle: float) -> None:
    """Write the semi-angle in mrad; a defocus that was measured with another one follows it."""
    earlier = signal.metadata.get_item(CONVERGENCE_ANGLE)
    defocus = signal.metadata.get_item("Stereo.defocus")
    if defocus is not None and earlier not in (None, angle):
        write(signal, defocus=float(defocus * np.tan(earlier / 1000) / np.tan(angle / 1000)))
    signal.metadata.set_item(CONVERGENCE_ANGLE, angle)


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
    return CleanScan(state.disc, state.stretch, state.descan, pattern, bad, found, (x, y), response)


def disc_frames(signal) -> DiscFrames:
    """Return the cleaned disc of a scan."""
    return DiscFrames.of(signal.data, clean_scan(signal))


def forget(signal, *also: str) -> None:
    """Drop a calibration that does not hold for rotated or shifted patterns or a rotated scan."""
    stereo = signal.metadata.get_item("Stereo")
    if stereo is None:
        return
    for name in list(stereo.keys()):
        calibrated = "Disc", "Cleaning", "Crystal", "kikuchi_", "scan_rotation", "defocus"
        if name.startswith((*calibrated, *also)):
            delattr(stereo, name)
    for step in ("calibrate_disc", "calibrate_kikuchi", "calibrate_rotation", "calibrate_crystal"):
        withdraw_warnings(signal, step)


def replace(source, target) -> None:
    """Give `target`, which gets the data of `source`, its calibration instead of an old one."""
    if target.metadata.has_item("Stereo"):
        del target.metadata.Stereo
    if source.metadata.has_item("Stereo"):
        known = deepcopy(source.metadata.Stereo.as_dictionary())
        target.metadata.add_dictionary({"Stereo": known})
    angle = source.metadata.get_item(CONVERGENCE_ANGLE)
    if angle is not None:
        target.metadata.set_item(CONVERGENCE_ANGLE, angle)


def carry(source, sliced, taken: tuple) -> None:
    """Move the calibration of `source` into the pixels of a slice of it."""
    n_navigation = source.axes_manager.navigation_dimension
    scan, pattern = taken[:n_navigation], taken[n_navigation:]
    dead = source.metadata.get_item("Stereo.dead_pixels")
    if dead is not None and len(pattern) == 2 and all(isinstance(t, slice) for t in pattern):
        write(sliced, dead_pixels=np.asarray(dead)[pattern].copy())
    if len(taken) != source.data.ndim:
        return
    steps = [(t.step or 1) if isinstance(t, slice) else 0 for t in taken]
    scan_steps, pattern_steps = steps[:n_navigation], steps[n_navigation:]

    if n_navigation == 2 and all(scan_steps):
        write_defocus(sliced, current_defocus(source))
    if source.metadata.has_item(CLEANING):
        _carry_cleaning(source, sliced, scan)

    # A mirrored scan is flipped against the detector, and its rotation changes sign.
    rotation = source.metadata.get_item("Stereo.scan_rotation")
    if rotation is not None and n_navigation == 2:
        flip = bool(source.metadata.get_item("Stereo.scan_flip", default=False))
        if scan_steps[0] < 0:
            rotation, flip = -rotation, not flip
        if scan_steps[1] < 0:
            rotation, flip = 180 - rotation, not flip
        write(sliced, scan_rotation=(rotation + 180) % 360 - 180, scan_flip=flip)
    elif n_navigation == 2 and np.prod(scan_steps) < 0 and flip_source(source) != "assumed":
        write(sliced, scan_flip=not source.metadata.Stereo.scan_flip)

    if pattern_steps != [1, 1]:
        # A sub-sampled or mirrored disc is not the one that was fitted, nor is its Kikuchi line.
        forget(sliced, *(["scan_flip"] if np.prod(pattern_steps) < 0 else []))
        return
    node = source.metadata.get_item(DISC)
    if node is None:
        return
    centre, mean = np.asarray(node.centre, dtype=float), node.get_item("pattern")
    if n_navigation == 2 and node.has_item("descan"):
        # Disc and plane are those of the middle of the scan, which moves with a crop.
        plane = np.asarray(node.descan, float)
        sides = zip(scan, source.data.shape[:2], strict=True)
        middle = [np.mean(np.arange(n)[piece]) - (n - 1) / 2 for piece, n in sides]
        shift = plane[:, :2] @ middle[::-1]
        centre = centre + shift
        if mean is not None and shift.any():
            mean = ndimage.shift(np.asarray(mean), shift[::-1], order=1, mode="nearest")
        write(sliced, DISC, descan=plane * (*scan_steps[::-1], 1) if all(scan_steps) else None)
    top, left = (t.indices(n)[0] for t, n in zip(pattern, source.data.shape[-2:], strict=True))
    mean = None if mean is None else np.asarray(mean)[pattern].copy()
    bin_origin = np.subtract(node.get_item("bin_origin", default=(0, 0)), (left, top)).tolist()
    write_disc(sliced, centre - (left, top), pattern=mean)
    write(sliced, DISC, bin_origin=bin_origin if any(bin_origin) else None)
    if node.has_item("response"):
        write(sliced, DISC, response=np.asarray(node.response)[pattern].copy())
    follow_crop(source.data, sliced.data, taken)


def _carry_cleaning(source, sliced, taken: tuple) -> None:
    """Cut the maps of the cleaning as the scan was cut; what is no scan has none."""
    found = cleaning(source)
    if len(taken) != 2 or not all(isinstance(index, slice) for index in taken):
        write_cleaning(sliced, found.without_maps())
        return
    write_cleaning(sliced, found.part(taken))
    if found.is_serpentine:
        axis = 0 if found.reversed_rows is None else 1
        kept = np.arange(source.data.shape[axis])[taken[axis]]
        if (kept + kept[::-1] != source.data.shape[axis] - 1).any():
            write(sliced, misread=COLUMNS_CUT if axis == 0 else ROWS_CUT)


def _carry_binned_cleaning(source, binned, factors: np.ndarray) -> None:
    from skimage.transform import resize_local_mean

    found, n_summed = cleaning(source), float(np.prod(factors))
    found = changed(found, dark_level=found.dark_level * n_summed)
    if found.spike_ceiling is not None:
        found = changed(found, spike_ceiling=found.spike_ceiling * n_summed)
    shape = binned.data.shape[:-2]
    if found.dose is not None and found.bright_field is not None and shape != found.dose.shape:
        if found.is_serpentine:
            write(binned, misread=COLUMNS_CUT if found.reversed_rows is None else ROWS_CUT)
        dose = resize_local_mean(np.nan_to_num(found.dose), shape).round(6)
        dose[resize_local_mean(1.0 * np.isnan(found.dose), shape) > 1e-6] = np.nan
        vacuum = (
            None if found.vacuum is None else resize_local_mean(1.0 * found.vacuum, shape) > 0.5
        )
        bright_field = resize_local_mean(found.bright_field, shape) * np.prod(factors[:-2])
        if found.has_spikes is not None:
            found = changed(found, has_spikes=resize_local_mean(1.0 * found.has_spikes, shape) > 0)
        found = changed(found, dose=dose, bright_field=bright_field, vacuum=vacuum)
    write_cleaning(binned, found)


def carry_binned(source, binned, crop: bool) -> None:
    """Write the calibration of `source` in the pixels of `binned`, its `rebin()`."""
    stereo = source.metadata.get_item("Stereo")
    if stereo is None:
        return
    axes = zip(source.axes_manager._axes, binned.axes_manager._axes, strict=True)
    factors = np.array([after.scale / before.scale for before, after in axes])
    scan, detector = factors[:-2][::-1], factors[-2:][::-1]  # x, y
    if stereo.has_item("dead_pixels"):
        dead = Signal2D(np.asarray(stereo.dead_pixels, float)).rebin(scale=detector, crop=crop)
        write(binned, dead_pixels=dead.data > 0)
    if len(scan) == 2:
        write_defocus(binned, current_defocus(source))
    if stereo.has_item("Cleaning"):
        _carry_binned_cleaning(source, binned, factors)
    # Oblong pixels change angles.
    if np.ptp(detector) > 1e-6:
        forget(binned)
        return
    if len(scan) == 2 and np.ptp(scan) > 1e-6:
        write(binned, scan_rotation=None, scan_rotation_sigma=None)
    px = float(detector[1])
    for length in ("offset", "width", "edges", "slit_offset", "slit_axes"):
        name = f"kikuchi_{length}"
        if stereo.has_item(name):
            binned.metadata.Stereo[name] = (np.asarray(stereo[name], dtype=float) / px).tolist()
    if not stereo.has_item("Disc"):
        return
    known = stereo.Disc
    centre = np.asarray(known.centre, dtype=float)
    if known.has_item("descan"):
        plane = np.asarray(known.descan, dtype=float)
        before, after = (s.axes_manager.navigation_shape for s in (source, binned))
        # The plane is taken about the middle of the scan, which moves if a remainder is cut off.
        centre = centre + plane[:, :2] @ ((scan * after - before) / 2)
        write(binned, DISC, descan=plane * (*scan, 1) / px)
    if known.has_item("pattern"):
        mean = Signal2D(np.asarray(known.pattern)).rebin(scale=(px, px), crop=crop)
        write(binned, DISC, pattern=mean.data)
    radius, edge_width = float(known.radius) / px, float(known.edge_width) / px
    write_disc(binned, (centre + 0.5) / px - 0.5, radius=radius, edge_width=edge_width)
    write(binned, DISC, bin_origin=None, response=None)
