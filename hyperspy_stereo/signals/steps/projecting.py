"""From a scan to views: chooses the detectors, projects, and rectifies; wraps it for HyperSpy."""

from __future__ import annotations

import warnings
from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.scan.bands import band_along
from hyperspy_stereo.scan.dead_pixels import describe_lost_frames, lost_frames, without_lost_frames
from hyperspy_stereo.scan.detectors import (
    Layout,
    default_radius,
    detector_masks,
    incidence_of,
    layout_positions,
    slit_semi_axes,
)
from hyperspy_stereo.scan.kikuchi import kikuchi_azimuth
from hyperspy_stereo.scan.light_field import LAYOUT, light_field_masks
from hyperspy_stereo.scan.projection import project, read_views
from hyperspy_stereo.scan.rectified import rectified_frame, rectify, rectify_many
from hyperspy_stereo.scan.rotation import RotationFit, row_masks
from hyperspy_stereo.scan.rotation import scan_rotation as measure_rotation
from hyperspy_stereo.scan.slit import Slit, clearest_slit
from hyperspy_stereo.signals import checks, scan_state
from hyperspy_stereo.signals.light_field import LazyLightField, LightField
from hyperspy_stereo.signals.steps.stacking import length_unit
from hyperspy_stereo.signals.stereo_pair import LazyStereoPair, StereoPair
from hyperspy_stereo.warning_classes import (
    ImageQualityWarning,
)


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
    return [
        {"name": "y", "scale": y.scale * ratio, "offset": y.offset * ratio, "units": units},
        {"name": "x", "scale": x.scale, "offset": x.offset, "units": units},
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
    return checks.real_number(given, "rotation", "degrees"), flip


def find_kikuchi(signal, show_progressbar: bool | None) -> tuple[float, dict]:
    """Find the Kikuchi line in the data: its azimuth, and the band around it."""
    state = scan_state.read(signal)
    dead = scan_state.dead_for_masks(signal, state.descan)
    with checks.progress(show_progressbar):
        return kikuchi_azimuth(signal.data, state.disc, state.descan, dead, state.pattern)


def write_kikuchi(signal, azimuth: float, band: dict) -> None:
    """Write the Kikuchi line, and forget the slit of an earlier one."""
    scan_state.write(
        signal,
        kikuchi_azimuth=azimuth,
        kikuchi_offset=band["w0"],
        kikuchi_width=band.get("width"),
        kikuchi_edges=band.get("edges"),
        kikuchi_sigma=band.get("azimuth_sigma"),
        kikuchi_slit_offset=None,
        kikuchi_slit_axes=None,
    )


def band_of_line(signal, line: tuple[float, float]) -> dict:
    """Return what is known of the band of a line (azimuth, offset), as `kikuchi_azimuth` does."""
    state, band = scan_state.read(signal), {"w0": line[1]}
    if signal.metadata.has_item("Stereo.kikuchi_width"):  # measured and not given
        band["width"] = float(signal.metadata.Stereo.kikuchi_width)
    dead = scan_state.dead_for_masks(signal, state.descan)
    sharp = None if state.pattern is None else band_along(state.pattern, state.disc, line[0], dead)
    return band if sharp is None else band | {"edges": sharp.edges}


def find_rotation(
    signal, flip: bool, defocus_sign: int | None, show_progressbar: bool | None
) -> RotationFit:
    """Measure the rotation between scan and detector, along the calibrated Kikuchi line."""
    state, line = scan_state.read(signal), line_of_detectors(signal, "auto", show_progressbar)
    with checks.progress(show_progressbar):
        return measure_rotation(
            signal.data,
            state.disc,
            line[0],
            band_of_line(signal, line),
            descan=state.descan,
            convergence_angle=float(signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE)),
            pixel_size=abs(float(signal.axes_manager.navigation_axes[0].scale)),
            scan_flip=flip,
            defocus_sign=defocus_sign,
            odd=scan_state.dead_for_masks(signal, state.descan),
        )


def light_field_detectors(signal, line: tuple[float, float]) -> tuple[np.ndarray, dict]:
    """Return the masks of the light field about a line (azimuth, offset), and their metadata."""
    state = scan_state.read(signal)
    disc, dead = state.disc, scan_state.dead_for_masks(signal, state.descan)
    angle = float(signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    centre = float(np.mean(band_of_line(signal, line).get("edges", line[1])))
    masks, grid = light_field_masks(disc, signal.data.shape[2:], line[0], centre, angle, dead)
    if len(masks) < 2:
        raise ValueError(
            f"The disc of radius {disc.radius:.1f} px has no room for views along a Kikuchi band "
            f"{centre:.1f} px from its centre: check calibrate_disc() and calibrate_kikuchi()."
        )
    details = {"shape": "masks", "layout": LAYOUT, "grid": grid, "area": masks.sum(axis=(1, 2))}
    return masks, details | {"centres": incidence_of(masks, disc) + disc.centre}


def line_of_detectors(
    signal, direction: str | float, show_progressbar: bool | None
) -> tuple[float, float]:
    """Azimuth (degrees) of the line of detectors and its offset (px) from the disc's centre."""
    if not isinstance(direction, str):
        return checks.real_number(direction, "direction", "degrees") % 180.0, 0.0
    if direction != "auto":
        raise ValueError(f'direction must be "auto" or an azimuth in degrees, got {direction!r}.')
    azimuth = signal.metadata.get_item("Stereo.kikuchi_azimuth")
    if azimuth is None:
        azimuth, band = find_kikuchi(signal, show_progressbar)
        return azimuth, band["w0"]
    return float(azimuth), float(signal.metadata.get_item("Stereo.kikuchi_offset", default=0.0))


def clear_slit(signal, line: tuple[float, float], show_progressbar: bool | None) -> Slit:
    """The slit that shows lines best, as calibrated or found now."""
    stereo = signal.metadata.Stereo
    if stereo.has_item("kikuchi_slit_axes"):
        along, across = (float(axis) for axis in stereo.kikuchi_slit_axes)
        return Slit(float(stereo.kikuchi_slit_offset), (along, across))
    (azimuth, offset), state = line, scan_state.read(signal)
    disc, dead = state.disc, scan_state.dead_for_masks(signal, state.descan)
    also = []
    if signal._lazy and not stereo.has_item("scan_rotation"):
        # The rotation is measured next, in these views.
        if "edges" in band_of_line(signal, line):
            also.append(light_field_detectors(signal, line)[0])
        else:
            frame = signal.data.shape[2:]
            also.append(row_masks(disc, frame, azimuth, offset / disc.radius, dead)[0])
    with checks.progress(show_progressbar):
        return clearest_slit(signal.data, disc, azimuth, offset, state.descan, dead, also)


def light_field_views(
    signal,
    direction: str | float,
    rotation: float | None,
    show_progressbar: bool | None,
    compute: bool = False,
) -> StereoPair:
    """Return all views in rows along the Kikuchi band."""
    axes = image_axes(signal)
    rotation, flip = scan_rotation(signal, rotation)
    line = line_of_detectors(signal, direction, show_progressbar)
    masks, details = light_field_detectors(signal, line)
    with checks.progress(show_progressbar):
        return virtual_views(signal, masks, details, line[0], rotation, flip, axes, compute)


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
        size = checks.real_number(radius, "radius", "px")
    axes = slit_semi_axes(size) if shape == "slit" else (size, size)
    details: dict
    if positions is not None:
        centres = checks.number_array(positions, "positions")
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
    compute: bool = False,
) -> StereoPair:
    """Project a scan through masks, and rotate the views until the parallax runs along rows.

    With `compute`, those of a lazy scan are read at once, or taken from the calibration's pass.
    """
    state, scan_shape = scan_state.read(signal), signal.data.shape[:2]
    dead = scan_state.dead_for_masks(signal, state.descan)
    if dead is not None and dead.any():
        whole, masks = masks, np.where(dead, np.float32(0), masks)
        if details.get("layout") in ("band", "disc"):  # drop small detectors that are half dead
            alive = masks.sum(axis=(1, 2)) > 0.5 * whole.sum(axis=(1, 2))
            if alive.sum() >= 2:
                masks, details["centres"] = masks[alive], details["centres"][alive]
    in_detector = incidence_of(masks, state.disc, state.pattern, state.mrad_per_px)
    incidence = rotate_incidence(in_detector, rotation, flip=flip)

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

    views = (read_views if compute else project)(signal.data, masks, state.descan)
    many = details.get("layout") == LAYOUT
    if isinstance(views, np.ndarray):
        views = _rectified(views, azimuth, many)
    else:
        # All in one block: lost frames are known from all views, a rotation needs each of them
        # whole, and dask would read the scan again for every piece. Views are small next to it.
        block = (len(views), *shape)
        views = views.rechunk(-1).map_blocks(
            _rectified, azimuth, many, chunks=block, meta=views._meta
        )

    scan_origin = [axis["offset"] / axis["scale"] for axis in axes[::-1]] if azimuth else None
    for axis, size in zip(axes, shape, strict=True):
        axis.update(size=size, offset=0.0 if azimuth else axis["offset"])
    axes = [{"name": "view", "size": len(views), "navigate": True}, *axes]
    eager, lazy = (LightField, LazyLightField) if many else (StereoPair, LazyStereoPair)
    pair = (eager if isinstance(views, np.ndarray) else lazy)(views, axes=axes)
    for node in ("General", "Acquisition_instrument", "Sample"):
        if signal.metadata.has_item(node):
            pair.metadata.add_dictionary({node: signal.metadata.get_item(node).as_dictionary()})
    scan_state.write(
        pair,
        scan_rotation=rotation,
        scan_flip=flip,
        epipolar_angle=parallax - azimuth,
        parallax_azimuth=parallax,
        kikuchi_azimuth=kikuchi,
        scan_shape=list(scan_shape),
        scan_origin=scan_origin,
        Detector={**details, "incidence": in_detector},
        Disc={"centre": list(state.disc.centre), "radius": state.disc.radius},
    )
    # The rest of what plot_detectors() draws.
    scan_state.write(pair, scan_state.DISC, mrad_per_px=state.mrad_per_px, pattern=state.pattern)
    if signal.metadata.has_item("Stereo.kikuchi_azimuth"):
        line, offset = line_of_detectors(signal, "auto", False)
        scan_state.write(pair, scan_state.DISC, kikuchi_azimuth=line, kikuchi_offset=offset)
    pair._write_view_transform(to_scan)
    pair.set_incidence(rotate_incidence(incidence, -azimuth), "tiltless")
    return pair


def _rectified(views: np.ndarray, azimuth: float, many: bool) -> np.ndarray:
    """Fill the lost frames of a scan, with a warning, and rotate its views."""
    lost = lost_frames(views)
    if lost.any():
        warnings.warn(
            f"{describe_lost_frames(lost)} In the views their pixels are filled from those around.",
            ImageQualityWarning,
            stacklevel=4,
        )
        views = without_lost_frames(views)
    return rectify_many(views, azimuth) if many else rectify(views, azimuth)[0]


def single_image(signal, mask: np.ndarray) -> StereoPair:
    """A scan through one detector, as one view without a direction."""
    scan = signal.axes_manager.navigation_axes[::-1]
    axes = [{"name": "view", "size": 1, "navigate": True}]
    axes += [{**axis.get_axis_dictionary(), "navigate": False} for axis in scan]
    image = project(signal.data, mask[None])
    return (LazyStereoPair if signal._lazy else StereoPair)(image, axes=axes)
