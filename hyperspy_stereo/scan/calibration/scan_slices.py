"""The calibration of a scan, carried through slices and binning."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import replace as changed

import numpy as np
from hyperspy.signals import Signal2D
from scipy import ndimage

from hyperspy_stereo.runtime.provenance import CONVERGENCE_ANGLE
from hyperspy_stereo.scan.calibration.scan_basis import Basis, forget, mark_derived, stored_in
from hyperspy_stereo.scan.calibration.scan_state import (
    CLEANING,
    DISC,
    FRINGES,
    cleaning,
    current_defocus,
    flip_source,
    write,
    write_cleaning,
    write_defocus,
    write_disc,
    write_item,
)
from hyperspy_stereo.scan.cleaning.kept_disc import follow_crop

SERPENTINE_CUT = (
    "This is a serpentine scan that was cropped along {0} or binned, which mixes positions from "
    "both ends of its {1}. Reverse the {1} of the whole scan first, {2}, and call calibrate_disc() "
    "again."
)
ROWS_CUT = SERPENTINE_CUT.format("x", "rows", "s.data[1::2] = s.data[1::2, ::-1]")
COLUMNS_CUT = SERPENTINE_CUT.format("y", "columns", "s.data[:, 1::2] = s.data[::-1, 1::2]")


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
    _cut_maps(source, sliced, scan, pattern)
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
        is_mirrored = np.prod(pattern_steps) < 0
        forget(sliced, Basis.DETECTOR | (Basis.HANDEDNESS if is_mirrored else Basis.NOTHING))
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
    mark_derived(
        source, sliced, is_cropped=not all(map(_spans, scan, source.data.shape, strict=False))
    )


def _spans(index: slice | int, size: int) -> bool:
    """Whether an index takes positions from the whole length of an axis, at any stride."""
    return isinstance(index, slice) and len(range(size)[index]) >= size // abs(index.step or 1)


def _cut_maps(source: Signal2D, sliced: Signal2D, scan: tuple, pattern: tuple) -> None:
    """Cut the stored maps as their axes were cut; what is no scan has no map of one."""
    for entry in stored_in(source):
        if entry.map_of is None:
            continue
        area = scan if entry.map_of == "scan" else pattern
        if len(area) == 2 and all(isinstance(index, slice) for index in area):
            values = np.asarray(source.metadata.get_item(entry.path))
            write_item(sliced, entry.path, values[area].copy())
        elif entry.map_of == "scan":
            write_item(sliced, entry.path, None)


def _bin_maps(source: Signal2D, binned: Signal2D, factors: np.ndarray, crop: bool) -> None:
    """Average the stored maps over the bins; a bin is marked if any of its pixels is."""
    for entry in stored_in(source):
        if entry.map_of is None:
            continue
        values = np.asarray(source.metadata.get_item(entry.path))
        y, x = factors[:2] if entry.map_of == "scan" else factors[-2:]
        images = Signal2D(np.moveaxis(values.astype(float), (0, 1), (-2, -1)))
        sums = images.rebin(scale=(*[1] * (values.ndim - 2), x, y), crop=crop).data
        means = np.moveaxis(sums, (-2, -1), (0, 1)) / (x * y)
        write_item(binned, entry.path, means > 0 if values.dtype == bool else means)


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
    if (patterns := binned.metadata.get_item(f"{FRINGES}.patterns")) is not None:
        write(binned, FRINGES, patterns=patterns * n_summed)  # they were averaged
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
    _bin_maps(source, binned, factors, crop)
    if len(scan) == 2:
        write_defocus(binned, current_defocus(source))
    if stereo.has_item("Cleaning"):
        _carry_binned_cleaning(source, binned, factors)
    # Oblong pixels change angles.
    if np.ptp(detector) > 1e-6:
        forget(binned, Basis.DETECTOR)
        return
    if len(scan) == 2 and np.ptp(scan) > 1e-6:
        forget(binned, Basis.SCAN_GRID)
    px = float(detector[1])
    for entry in stored_in(binned):
        if entry.is_in_px:
            lengths = np.asarray(binned.metadata.get_item(entry.path), dtype=float) / px
            write_item(binned, entry.path, lengths if entry.map_of else lengths.tolist())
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
    write_disc(binned, (centre + 0.5) / px - 0.5, bin_origin=None, response=None)
    mark_derived(source, binned)
