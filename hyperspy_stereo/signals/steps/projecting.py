"""From a scan to views: chooses the detectors, projects, and rectifies; wraps it for HyperSpy."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.files.axes import length_unit
from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.runtime.arguments import number_array, real_number
from hyperspy_stereo.runtime.doubt_records import DOUBTS, WARNINGS, withdraw_doubts
from hyperspy_stereo.runtime.provenance import sources_of
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.scan.bands.in_pattern import EDGES_PER_BAND_WIDTH
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.cleaning.detector_views import detector_views
from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames
from hyperspy_stereo.scan.detectors import (
    Layout,
    default_radius,
    detector_masks,
    incidence_of,
    layout_positions,
    slit_semi_axes,
)
from hyperspy_stereo.scan.light_field import (
    LAYOUT,
    clean_and_rectify,
    light_field_masks,
    warn_of_lost_frames,
)
from hyperspy_stereo.scan.projection import project
from hyperspy_stereo.scan.rectified import rectified_frame
from hyperspy_stereo.signals.light_field import LazyLightField, LightField
from hyperspy_stereo.signals.steps.calibrating import (
    Line,
    band_of_line,
    clear_slit,
    frames_along,
    line_of_detectors,
    parallax_per_depth,
)
from hyperspy_stereo.signals.stereo_pair import LazyStereoPair, StereoPair

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D


def image_axes(signal) -> list[dict]:
    """The axes y and x of a scan in one unit, for its views; refuses pixels that are not square."""
    x, y = signal.axes_manager.navigation_axes
    where = "signal.axes_manager.navigation_axes"
    x_unit, y_unit = (length_unit(axis.units, "the scan", where) for axis in (x, y))
    ratio = 1.0 if x_unit == y_unit else METRES.get(y_unit, np.nan) / METRES.get(x_unit, np.nan)
    if not np.isclose(abs(x.scale), abs(y.scale) * ratio, rtol=1e-3, atol=0):
        raise ValueError(
            f"scan steps differ ({x.scale:g} {x.units} and {y.scale:g} {y.units}): parallax needs "
            "square pixels; set both navigation axes to one scale, or rebin the scan."
        )
    units = x.units if isinstance(x.units, str) and x.units else "px"
    # An axis that counts downwards is mirrored: a step is a length.
    return [
        {
            "name": name,
            "scale": abs(axis.scale) * factor,
            "offset": np.sign(axis.scale) * axis.offset * factor,
            "units": units,
        }
        for name, axis, factor in (("y", y, ratio), ("x", x, 1.0))
    ]


def scan_rotation(signal, given: float | None) -> tuple[float, bool]:
    """Rotation between scan and detector in degrees, as given or calibrated, and its mirroring."""
    flip = bool(signal.metadata.get_item("Stereo.scan_flip", default=False))
    if given is None:
        given = signal.metadata.get_item("Stereo.scan_rotation")
    if given is None:
        raise ValueError(
            "the rotation between scan and detector is not known, and a wrong one gives wrong "
            "depths: call calibrate_rotation() first, or give rotation=... in degrees (0.0 for "
            "none)."
        )
    return real_number(given, "rotation", "degrees"), flip


def light_field_detectors(signal, frames: DiscFrames, line: Line) -> tuple[np.ndarray, np.ndarray]:
    """Return the masks of the light field about a line, in px of `frames`, and their grid."""
    angle = float(signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    band = band_of_line(signal, frames, line)
    centre = float(np.mean(band.get("edges", band["w0"])))
    shape = frames.reader.shape
    masks, grid = light_field_masks(frames.disc, shape, line[0], centre, angle, frames.dead)
    if len(masks) < 2:
        raise ValueError(
            f"The disc of radius {frames.scan.disc.radius:.1f} px has no room for views along a "
            f"Kikuchi band {centre * frames.reader.binning:.1f} px from its centre: check "
            "calibrate_disc() and calibrate_kikuchi()."
        )
    return masks, grid


def light_field_views(
    signal, direction: str | float, rotation: float | None, show_progressbar: bool | None
) -> StereoPair:
    """Return all views in rows along the Kikuchi band; lazy if the scan is."""
    axes = image_axes(signal)
    scan_state.read(signal)  # refuses a scan without a disc
    rotation, flip = scan_rotation(signal, rotation)
    try:
        line, along_band = line_of_detectors(signal, direction, show_progressbar), True
    except ValueError:
        if direction != "auto":
            raise
        line, along_band = (0.0, 0.0), False  # particles need no band
    frames = frames_along(signal, line)
    masks, grid = light_field_detectors(signal, frames, line)
    mrad_per_px = scan_state.read(signal).mrad_per_px * frames.reader.binning
    details = {
        "shape": "masks",
        "layout": LAYOUT,
        "grid": grid,
        "along_band": along_band,
        "area": masks.sum(axis=(1, 2)) * frames.reader.binning**2,
        "centres": frames.on_detector(incidence_of(masks, frames.disc) + frames.disc.centre),
        "incidence": incidence_of(masks, frames.disc, frames.pattern, mrad_per_px),
    }
    if "edges" in (band := band_of_line(signal, frames, line)):
        details["band_width"] = float(mrad_per_px * np.ptp(band["edges"]) / EDGES_PER_BAND_WIDTH)
    if frames.shifts is not None:
        details["bending"] = float(mrad_per_px * np.hypot(*np.ptp(frames.shifts, axis=(0, 1))))
    displacement = displacement_by_following(signal, frames, rotation, flip)
    views = frames.views(masks)
    return _as_signal(signal, views, details, line[0], rotation, flip, axes, displacement)


def displacement_by_following(
    signal: Signal2D, frames: DiscFrames, rotation: float, flip: bool
) -> np.ndarray | None:
    """Return how far (Ny, Nx, 2) px the foil is displaced in views whose masks follow the band."""
    defocus = scan_state.current_defocus(signal)
    if frames.shifts is None or defocus is None:
        return None
    in_order = frames.scan.cleaning.in_order(np.moveaxis(frames.shifts, -1, 0))
    incidence = rotate_incidence(
        in_order.reshape(2, -1).T / frames.disc.radius, rotation, flip=flip
    )
    return -defocus * parallax_per_depth(signal) * incidence.reshape(frames.shifts.shape)


def round_detectors(
    signal,
    layout: Layout,
    n_views: int | None,
    radius: float | None,
    shape: str,
    direction: str | float,
    positions: Sequence[Sequence[float]] | None,
    show_progressbar: bool | None,
) -> tuple[np.ndarray, dict, float | None]:
    """Circles or slits: masks, metadata, and the azimuth of the Kikuchi line if they lie on it."""
    disc = scan_state.read(signal).disc
    if shape not in ("auto", "circle", "slit"):
        raise ValueError(
            f'shape must be "auto", "circle" or "slit", not {shape!r}; for a segmented detector '
            "give segments=..."
        )
    size = default_radius(layout if positions is None else "pair", disc)
    if radius is not None:
        size = real_number(radius, "radius", "px")
    axes = slit_semi_axes(size) if shape == "slit" else (size, size)
    details: dict
    if positions is not None:
        centres = number_array(positions, "positions")
        if centres.ndim != 2 or centres.shape[1] != 2 or len(centres) < 2:
            raise ValueError(
                f"positions must be two or more (x, y) in px, got shape {centres.shape}."
            )
        # Slits lie along the line from the last to the first.
        azimuth = float(np.rad2deg(np.arctan2(*(centres[0] - centres[-1])[::-1])))
        details, kikuchi = {"centres": centres}, None
    else:
        azimuth, offset = line_of_detectors(signal, direction, show_progressbar)
        if shape == direction == "auto" and radius is None and layout in ("pair", "line"):
            slit = clear_slit(signal, (azimuth, offset), show_progressbar)
            offset, axes = slit.offset, slit.semi_axes
        centres = layout_positions(layout, disc, azimuth, axes[0], n_views, offset)
        if (stretch := scan_state.read(signal).stretch) is not None:
            centres = disc.centre + (centres - disc.centre) @ stretch.T
        details, kikuchi = {"centres": centres, "layout": layout}, azimuth
    frame, size = signal.data.shape[2:], float(np.sqrt(axes[0] * axes[1]))
    if axes[0] == axes[1]:
        masks = detector_masks(frame, centres, size)
        return masks, {"shape": "circle", "radius": size, **details}, kikuchi
    masks = detector_masks(frame, centres, size, "slit", azimuth, axes)
    return masks, {"shape": "slit", "radius": size, "semi_axes": list(axes), **details}, kikuchi


def virtual_views(
    signal,
    masks: np.ndarray,
    details: dict,
    kikuchi: float | None,
    rotation: float,
    flip: bool,
    axes: list[dict],
) -> StereoPair:
    """Project a scan through masks of its detector; see `_as_signal`."""
    state = scan_state.read(signal)
    dead = scan_state.dead_for_masks(signal, state.descan)
    if dead is not None and dead.any():
        whole, masks = masks, masks * ~dead
        if details.get("layout") in ("band", "disc"):  # drop small detectors that are half dead
            alive = masks.sum(axis=(1, 2)) > 0.5 * whole.sum(axis=(1, 2))
            if alive.sum() >= 2:
                masks, details["centres"] = masks[alive], details["centres"][alive]
    in_detector = incidence_of(masks, state.disc, state.pattern, state.mrad_per_px)
    if state.stretch is not None:
        in_detector = in_detector @ np.linalg.inv(state.stretch).T
    views = detector_views(signal.data, scan_state.clean_scan(signal), masks)
    details = details | {"incidence": in_detector}
    return _as_signal(signal, views, details, kikuchi, rotation, flip, axes)


def _as_signal(
    signal,
    views: Any,
    details: dict,
    kikuchi: float | None,
    rotation: float,
    flip: bool,
    axes: list[dict],
    displacement: np.ndarray | None = None,
) -> StereoPair:
    """Clean the views of a scan, and rotate them until the parallax runs along rows."""
    state, scan_shape = scan_state.read(signal), signal.data.shape[:2]
    cleaning = scan_state.cleaning(signal)
    incidence = rotate_incidence(details["incidence"], rotation, flip=flip)

    # The direction in the scan that becomes the rows of the views. Of segments none is special: the
    # matcher takes each view along its own. It is the same for all layouts along the Kikuchi line,
    # so that lines found in a pair lie where a band shows them.
    parallax = 0.0
    if details["shape"] != "segment":
        x, y = incidence[0] - incidence[-1]
        if kikuchi is not None:
            along = np.array([[np.cos(np.deg2rad(kikuchi)), np.sin(np.deg2rad(kikuchi))]])
            x, y = rotate_incidence(along, rotation, flip=flip)[0]
        parallax = float(np.rad2deg(np.arctan2(y, x)))
    # No rotation where it would move no pixel far enough to matter.
    moved = abs(np.sin(np.deg2rad(parallax))) * np.hypot(*scan_shape) / 2
    azimuth = 0.0 if moved < 0.25 and abs(parallax) < 90 else parallax
    to_scan, shape = rectified_frame(scan_shape, azimuth)

    many = details.get("layout") == LAYOUT
    if signal._lazy and isinstance(views, np.ndarray):  # from a disc that is kept in memory
        from dask.array import from_array

        views = from_array(views, chunks=-1, name=False)
    if isinstance(views, np.ndarray):
        views = clean_and_rectify(views, cleaning, azimuth, many, displacement)
    else:
        # All in one block: lost frames are known from all views, a rotation needs each of them
        # whole, and dask would read the scan again for every piece. Views are small next to it.
        block = (len(views), *shape)
        # A warning from within the graph would come too late for the record, or stay on a worker.
        total = cleaning.bright_field
        is_announced = total is not None and warn_of_lost_frames(cleaning.corrected(total[None]))
        settings = cleaning, azimuth, many, displacement, not is_announced
        views = views.rechunk(-1).map_blocks(
            clean_and_rectify, *settings, chunks=block, meta=views._meta
        )

    scan_origin = [axis["offset"] / axis["scale"] for axis in axes[::-1]] if azimuth else None
    for axis, size in zip(axes, shape, strict=True):
        axis.update(size=size, offset=0.0 if azimuth else axis["offset"])
    axes = [{"name": "view", "size": len(views), "navigate": True}, *axes]
    eager, lazy = (LightField, LazyLightField) if many else (StereoPair, LazyStereoPair)
    pair = (eager if isinstance(views, np.ndarray) else lazy)(views, axes=axes)
    hand_on_description(signal, pair)
    scan_state.write_cleaning(pair, cleaning)
    scan_state.write(
        pair,
        scan_rotation=rotation,
        scan_flip=flip,
        epipolar_angle=parallax - azimuth,
        parallax_azimuth=parallax,
        kikuchi_azimuth=kikuchi,
        scan_shape=list(scan_shape),
        scan_origin=scan_origin,
        Detector=details,
        Disc={"centre": list(state.disc.centre), "radius": state.disc.radius},
    )
    if rotation == signal.metadata.get_item("Stereo.scan_rotation"):
        sigma = signal.metadata.Stereo.get_item("scan_rotation_sigma")
        scan_state.write(pair, scan_rotation_by=signal.metadata.Stereo.get_item("scan_rotation_by"))
        scan_state.write(
            pair, scan_rotation_sigma=sigma, defocus=scan_state.current_defocus(signal)
        )
    else:
        withdraw_doubts(pair, "calibrate_rotation")
    # The rest of what plot_detectors() draws.
    scan_state.write(pair, scan_state.DISC, mrad_per_px=state.mrad_per_px, pattern=state.pattern)
    dead = scan_state.dead_pixels(signal)
    scan_state.write(pair, scan_state.DISC, vacuum=signal.metadata.get_item("Stereo.Disc.vacuum"))
    scan_state.write(pair, scan_state.DISC, stretch=state.stretch, dead_pixels=dead)
    if signal.metadata.has_item("Stereo.kikuchi_azimuth"):
        line, offset = line_of_detectors(signal, "auto", False)
        scan_state.write(pair, scan_state.DISC, kikuchi_azimuth=line, kikuchi_offset=offset)
        edges = signal.metadata.get_item("Stereo.kikuchi_edges")
        scan_state.write(pair, scan_state.DISC, kikuchi_edges=edges)
        width = signal.metadata.get_item("Stereo.kikuchi_width")
        scan_state.write(pair, scan_state.DISC, kikuchi_width=width)
    scan_state.write(pair, scan_flip_source=scan_state.flip_source(signal))
    if signal.metadata.has_item(scan_state.CRYSTAL):
        from hyperspy_stereo.signals.steps.crystal.orienting import hand_on_crystal

        hand_on_crystal(signal, pair, rotation, flip)
    pair._write_view_transform(to_scan)
    pair.set_incidence(rotate_incidence(incidence, -azimuth), "tiltless")
    return pair


def hand_on_description(signal, result) -> None:
    """Give an image of a scan its files, microscope and specimen, and the record so far."""
    for name in (
        "General",
        "Acquisition_instrument",
        "Sample",
        "Stereo.Denoising",
        WARNINGS,
        DOUBTS,
    ):
        if signal.metadata.has_item(name):
            result.metadata.add_node(name)
            entries = signal.metadata.get_item(name).as_dictionary()
            result.metadata.get_item(name).add_dictionary(entries)
    scan_state.write(result, sources="\n".join(sources_of(signal)) or None)


def single_image(signal, mask: np.ndarray) -> StereoPair:
    """A scan through one detector, as one view without a direction."""
    scan = signal.axes_manager.navigation_axes[::-1]
    axes = [{"name": "view", "size": 1, "navigate": True}]
    axes += [{**axis.get_axis_dictionary(), "navigate": False} for axis in scan]
    image = project(signal.data, mask[None])
    view = (LazyStereoPair if signal._lazy else StereoPair)(image, axes=axes)
    hand_on_description(signal, view)
    return view
