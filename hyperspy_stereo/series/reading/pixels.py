"""The pixels of an image, or of the bright field of a 4D scan, and their size."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import Signal2D
from scipy import ndimage as ndi

from hyperspy_stereo.files.axes import is_reciprocal, pixel_along
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.image.inputs.checks import image_array
from hyperspy_stereo.runtime.cluster import read_locally
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.descan import mean_pattern
from hyperspy_stereo.scan.disc import Disc, fit_disc, visible_rim
from hyperspy_stereo.scan.projection import project

if TYPE_CHECKING:
    from hyperspy.axes import UniformDataAxis

MAX_IMAGES = 60  # of a series
MAX_PIXEL_ASPECT = 1.01
MIN_COLOUR = 0.05  # of the range, by which the channels of a coloured pixel differ
MAX_COLOURED_FRACTION = 0.1  # of an image that is grey with coloured annotations
SAMPLE_SIDE = 16  # positions, of the block in the middle of a scan that gives its disc
NARROW_DISC_PX = 5.5  # radius, below which diffracted discs mislead the fit of the rim
NARROW_WINDOW_PX = 32
ENLARGEMENT = 3
MIN_VISIBLE_DETECTOR = 0.9  # of its rim


def is_image(signal: object) -> bool:
    """Return whether a signal is one image, without navigation axes."""
    return isinstance(signal, Signal2D) and signal.axes_manager.navigation_dimension == 0


def image_of(signal: Signal2D, detector_radius: float = 1.0) -> np.ndarray:
    """Return the image (H, W) of a signal as float32; coloured pixels are NaN.

    A scan is summed up to `detector_radius`, the collection angle over the convergence angle.
    """
    if not is_image(signal):
        return _summed(signal, detector_radius)
    data = np.asarray(read_locally(signal.data))
    grey = _grey(data) if data.dtype.names else data
    return image_array(grey, "It").astype(np.float32)


def fingerprint_of(signal: Signal2D, detector_radius: float = 1.0) -> str:
    """Return the fingerprint that a signal has in a series of images."""
    return image_fingerprint(image_of(signal, detector_radius))


def check_kind(signal: Any, name: str) -> None:
    """Refuse what is neither an image nor a 4D scan."""
    if is_image(signal):
        if is_reciprocal(axis := image_axes(signal)[0]):
            raise ValueError(
                f"{name} has pixels in {axis.units}, like a diffraction pattern. Give patterns as "
                "patterns=, or in the column 'pattern'. If it is an image, give its pixel size."
            )
        return
    from hyperspy_stereo.signals.scan import Diffraction4DStereo  # images need no pyxem

    if not isinstance(signal, Diffraction4DStereo):
        is_stack = isinstance(signal, Signal2D)
        advice = "one image of a stack is s.inav[0]" if is_stack else "use hs.signals.Signal2D(...)"
        raise TypeError(
            f"{name} is a {type(signal).__name__}, and neither one image nor a 4D scan. Give what "
            f"hyperspy_stereo.load() returns; {advice}."
        )
    try:
        scan_state.check_scan(signal)
    except ValueError as refusal:
        raise ValueError(f"{name}: {refusal}") from None


def image_axes(signal: Signal2D) -> tuple[UniformDataAxis, UniformDataAxis]:
    """Return the axes x and y of an image, or of the positions of a scan."""
    axes = signal.axes_manager
    x, y = axes.navigation_axes if axes.navigation_dimension == 2 else axes.signal_axes
    return x, y


def has_pixel_size(signal: Signal2D) -> bool:
    """Return whether both axes of an image have a unit of length."""
    return all(axis.is_uniform and pixel_along(axis)[1] != "px" for axis in image_axes(signal))


def pixel_size_of(signal: Signal2D) -> float:
    """Return the size of a pixel in nm, or raise an error that says how to set it."""
    group = "signal_axes" if is_image(signal) else "navigation_axes"
    remedy = f's.axes_manager.{group}.set(scale=..., units="nm")'
    sizes = []
    for axis in image_axes(signal):
        scale, units = pixel_along(axis) if axis.is_uniform else (1.0, "px")
        if units == "px":
            raise ValueError(f"Its pixel size is unknown. Set it: {remedy}.")
        sizes.append(abs(scale) * METRES[units] / METRES["nm"])
    if max(sizes) > MAX_PIXEL_ASPECT * min(sizes):
        raise ValueError(
            f"Its pixels are {sizes[0]:.4g} x {sizes[1]:.4g} nm, and square ones are needed. "
            f"Resample the image, or correct the size: {remedy}."
        )
    return float(np.mean(sizes))


def _grey(data: np.ndarray) -> np.ndarray:
    names = [name for name in data.dtype.names or () if name != "A"]
    channels = np.array([data[name] for name in names], np.float32)
    is_coloured = np.ptp(channels, axis=0) > MIN_COLOUR * np.ptp(channels)
    if is_coloured.mean() > MAX_COLOURED_FRACTION:
        raise ValueError(
            "It is in false colours, and the contrast needs the detector's values. Export it in "
            "grey levels, or load the microscope's own file."
        )
    return np.where(ndi.binary_dilation(is_coloured), np.nan, channels.mean(axis=0))


def _summed(scan: Signal2D, detector_radius: float) -> np.ndarray:
    """Sum the patterns under a round detector, whose rim cuts through pixels."""
    descan = None
    if scan.metadata.has_item(scan_state.DISC):
        state = scan_state.read(scan)
        disc, descan = state.disc, state.descan
    else:
        disc = _disc_in_the_middle(scan)
    shape = scan.data.shape[2:]
    radius = detector_radius * disc.radius
    if detector_radius > 1 and visible_rim(disc.centre, radius - 1, shape) < MIN_VISIBLE_DETECTOR:
        raise ValueError(
            f"Its patterns end before the collection angle, which is {radius:.0f} px from the "
            "centre of the disc. Give a smaller collection_angle, or none."
        )
    rows, columns = np.indices(shape)
    distance = np.hypot(columns - disc.centre[0], rows - disc.centre[1])
    detector = np.clip(radius + 0.5 - distance, 0, 1)
    dead = scan_state.dead_for_masks(scan, descan)
    if dead is not None:
        detector[dead] = 0
    return np.asarray(project(scan.data, detector[None], descan), np.float32)[0]


def _disc_in_the_middle(scan: Signal2D) -> Disc:
    """Fit the disc to a few patterns, so that the whole scan is read only once."""
    top, left = np.maximum((np.array(scan.data.shape[:2]) - SAMPLE_SIDE) // 2, 0)
    pattern = mean_pattern(scan.data[top : top + SAMPLE_SIDE, left : left + SAMPLE_SIDE])
    try:
        disc = fit_disc(pattern)
    except ValueError:
        disc = None
    if disc is None or disc.radius < NARROW_DISC_PX:
        disc = _narrow_disc(pattern) or disc
    if disc is None:
        raise ValueError(
            "No bright-field disc was found in its patterns. Find it in patterns without the "
            "specimen: s.calibrate_disc(convergence_angle, vacuum=...)."
        )
    return disc


def _narrow_disc(pattern: np.ndarray) -> Disc | None:
    """Fit the disc in the enlarged surroundings of the brightest spot, where its rim is wider."""
    if not np.isfinite(pattern).all():
        return None
    smooth = ndi.median_filter(pattern, 3)
    brightest = np.array(np.unravel_index(smooth.argmax(), smooth.shape))
    top, left = np.maximum(brightest - NARROW_WINDOW_PX // 2, 0)
    window = pattern[top : top + NARROW_WINDOW_PX, left : left + NARROW_WINDOW_PX]
    try:
        disc = fit_disc(ndi.zoom(window, ENLARGEMENT, mode="nearest", grid_mode=True))
    except ValueError:
        return None
    x, y = (np.array(disc.centre) + 0.5) / ENLARGEMENT - 0.5 + (left, top)
    return Disc((x, y), disc.radius / ENLARGEMENT, disc.edge_width / ENLARGEMENT)
