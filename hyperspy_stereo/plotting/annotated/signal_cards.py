"""What a scan, its views and a map show as the last line of a cell. Nothing lazy is read."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypeGuard

import numpy as np
from dask.utils import format_bytes

from hyperspy_stereo.geometry.views import stereo_angle
from hyperspy_stereo.lines.detection.stacks.stored_decisions import read_decisions
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.runtime.markup import html_card
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.view_entries import INCIDENCE, SEGMENT_GEOMETRY
from hyperspy_stereo.scan.calibration import microscope, scan_state
from hyperspy_stereo.scan.calibration.scan_state import CONVERGENCE_ANGLE, DEFOCUS_SIGN

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.lines.detection.finding import Decisions
    from hyperspy_stereo.signals.view_stack import ViewStack

Rows = list[tuple[str, str]]
NOT_GIVEN, NOT_YET = "not given", "measured when it is needed"
SAMPLED_POSITIONS = 64  # along each side of a scan in memory that is not calibrated
MIN_TOLD_ROTATION_DEG = 1.0
SEGMENT_SOURCES = {
    "open": "the rotation is measured when lines or particles are detected",
    "given": "as given, and not confirmed by the images",
    "confirmed": "as given, and confirmed by the images",
    "corrected": "corrected by the images",
    "measured": "measured in the images",
}


def show_scan(scan: Signal2D) -> str:
    """Return the HTML of a scan: what was given, what was measured, and what is in doubt."""
    from hyperspy_stereo.plotting.annotated.thumbnails import draw_images

    axes, known = scan.axes_manager, scan.metadata.get_item
    step = scan_state.stated_step_nm(scan)
    sizes = [" × ".join(map(str, shape)) for shape in (axes.navigation_shape, axes.signal_shape)]
    rows = [
        ("patterns", f"{sizes[0] or 1} of {sizes[1]} px, {_describe_storage(scan)}"),
        ("step", _format(step, "nm")),
        ("beam energy", _format(known(BEAM_ENERGY), "keV")),
        ("convergence semi-angle", _format(known(CONVERGENCE_ANGLE), "mrad")),
        ("specimen", _describe_focus(scan)),
        *_describe_calibration(scan),
    ]
    doubts = warnings_of(scan)
    if missing := microscope.list_missing(scan):
        doubts = [microscope.describe_missing(missing), *doubts]
    images = _images_of_scan(scan)
    return html_card(_caption(scan), rows, draw_images(images) if images else None, doubts)


def show_views(views: ViewStack) -> str | None:
    """Return the HTML of some views or of their map; None if they are no stack of images."""
    from hyperspy_stereo.plotting.annotated.thumbnails import draw_images, sample_image

    axes, known = views.axes_manager, views.metadata.get_item
    if axes.signal_dimension != 2 or axes.navigation_dimension > 1:
        return None
    width, height = axes.signal_shape
    axis = axes.signal_axes[0]
    is_length = axis.is_uniform and isinstance(axis.units, str) and axis.units not in ("", "px")
    rows = [
        ("views", f"{views.n_views} of {width} × {height} px, {_describe_storage(views)}"),
        ("pixel", _format(abs(axis.scale) if is_length else None, str(axis.units))),
        *_describe_directions(views),
        *_describe_detection(views),
    ]
    picture = None
    if _is_real_array(views.data):
        numbers = sorted({0, views.n_views - 1})
        titles = ["left", "right"] if views.n_views == 2 else [f"view {n}" for n in numbers]
        images, lines = views._views_array()[numbers], None
        attached = getattr(known("Stereo.Detection.images"), "data", None)
        if _is_real_array(attached) and attached.shape == views.data.shape:
            lines = sample_image(images > known("Stereo.Detection.threshold", default=0.5))
            images = attached.reshape(-1, height, width)[numbers]
        shown = sample_image(views._shown(images))
        picture = draw_images(dict(zip(titles, shown, strict=True)), lines)
    elif _is_real_array(bright_field := known("Stereo.Cleaning.bright_field")):
        picture = draw_images({"bright field of the scan": sample_image(bright_field)})
    return html_card(_caption(views), rows, picture, warnings_of(views))


def describe_rotation(views: ViewStack) -> str | None:
    """Return how some views are rotated against their scan, if they are."""
    transform = views.metadata.get_item("Stereo.view_transform")
    if not _is_real_array(transform) or not views.metadata.has_item("Stereo.Detector"):
        return None
    angle = np.degrees(np.arctan2(transform[1, 0], transform[0, 0]))
    if abs(angle) < MIN_TOLD_ROTATION_DEG:
        return None
    return f"by {angle:.0f}° against the scan, so that the parallax runs along the rows"


def _describe_calibration(scan: Signal2D) -> Rows:
    def known(name: str) -> Any:
        return scan.metadata.get_item(f"Stereo.{name}")

    radius, band, rotation = map(known, ("Disc.radius", "kikuchi_azimuth", "scan_rotation"))
    rows = dict.fromkeys(("disc", "Kikuchi band", "scan rotation"), NOT_YET)
    if radius is not None:
        rows["disc"] = f"radius {radius:.1f} px (measured)"
    if band is not None:
        source = "given" if known("kikuchi_width") is None else "measured"
        rows["Kikuchi band"] = f"at {band:.0f}° on the detector ({source})"
    if rotation is not None:
        sigma, earlier = known("scan_rotation_sigma"), known("calibrated_like")
        source = f"from {earlier}" if earlier else "given"
        error = f"° ({source})" if sigma is None else f"° ± {sigma:.1f}° (measured)"
        rows["scan rotation"] = f"{rotation:.1f}{error}"
        flip = "mirrored" if known("scan_flip") else "not mirrored"
        rows["detector"] = f"{flip} against the scan ({scan_state.flip_source(scan)})"
    notes = known("Cleaning.notes")
    if isinstance(notes, list | tuple | np.ndarray) and len(notes):
        rows["corrected"] = " ".join(map(str, notes))
    return list(rows.items())


def _describe_focus(scan: Signal2D) -> str:
    if "defocus_sign" in microscope.list_missing(scan):
        return "side of the focus not given"
    sign = scan.metadata.get_item("Stereo.defocus") or scan.metadata.get_item(DEFOCUS_SIGN)
    if sign is None:
        return "its side of the focus follows from the scan rotation"
    return "beyond the focus (overfocus)" if sign > 0 else "before the focus (underfocus)"


def _images_of_scan(scan: Signal2D) -> dict[str, np.ndarray]:
    """Return the mean pattern and an image of the scan, as far as they are in memory."""
    from hyperspy_stereo.plotting.annotated.thumbnails import sample_image

    pattern = scan.metadata.get_item("Stereo.Disc.pattern")
    image = scan.metadata.get_item("Stereo.Cleaning.bright_field")
    if _is_real_array(pattern) and _is_real_array(image):
        image = scan_state.cleaning(scan).in_order(image)
        return {"mean pattern": sample_image(pattern), "bright field": sample_image(image)}
    if (
        not _is_real_array(scan.data)
        or scan.data.ndim != 4
        or scan.axes_manager.signal_dimension != 2
    ):
        return {}
    stride = -(-max(scan.data.shape[:2]) // SAMPLED_POSITIONS)
    sample = scan.data[::stride, ::stride]
    if sample.dtype.kind == "f":  # masked pixels and lost patterns may be NaN
        sample = np.nan_to_num(sample, posinf=0, neginf=0)
    pattern, image = (sample.mean(axis, dtype=np.float32) for axis in ((0, 1), (2, 3)))
    return {"mean pattern": sample_image(pattern), "all counts": image}


def _describe_directions(views: ViewStack) -> Rows:
    known, rows = views.metadata.get_item, []
    incidence = known(INCIDENCE)
    if _is_real_array(incidence) and incidence.size > 2 and np.ptp(incidence):
        kind = "by tilting" if known("Stereo.geometry") == "tilt" else "in one exposure"
        rows.append(("stereo angle", f"{stereo_angle(incidence.reshape(-1, 2)):.3g}°, {kind}"))
    if rotation := describe_rotation(views):
        rows.append(("rotated", rotation))
    if source := known(f"{SEGMENT_GEOMETRY}.source"):
        rows.append(("segments", SEGMENT_SOURCES.get(source, source)))
    if known("Stereo.geometry") == "tilt" and views.n_views > 1:
        axis = known("Stereo.Alignment.tilt_axis")
        text = "no: call align(), unless the images are registered"
        rows.append(
            ("aligned", text if axis is None else f"yes, with the tilt axis at {axis:.1f}°")
        )
    return rows


def _describe_detection(views: ViewStack) -> Rows:
    detection = views.metadata.get_item("Stereo.Detection")
    if detection is None or not detection.has_item("method"):
        return []
    method = str(detection.method)
    if method == "light field":
        method = "all views at once, which gives their depths too"
    else:
        method = f'each view by itself, with the method "{method}"'
    rows = [("lines are found in", method)]
    decisions = [] if views._lazy else [read_decisions(views, n) for n in range(views.n_views)]
    describers = {
        "valid area": lambda each: f"{each.area_fraction:.0%} of the image",
        "scale of the detection": _describe_scale,
        "contrast of the lines": _describe_polarity,
    }
    for name, describe in describers.items():
        if texts := dict.fromkeys(describe(each) for each in decisions if each is not None):
            rows.append((name, "; ".join(texts)))
    return rows


def _describe_scale(decisions: Decisions) -> str:
    width = f", for lines of {decisions.line_width:.0f} px" if decisions.line_width else ""
    return f"{decisions.scale:.2g}{width}"


def _describe_polarity(decisions: Decisions) -> str:
    name = "dark" if decisions.has_dark_lines else "bright"
    return f"{name} (measured)" if decisions.polarity_balance else name


def _describe_storage(signal: Signal2D) -> str:
    return f"{format_bytes(signal.data.nbytes)}, {'lazy' if signal._lazy else 'in memory'}"


def _caption(signal: Signal2D) -> str:
    title = signal.metadata.get_item("General.title")
    return type(signal).__name__ + (f": {title}" if title else "")


def _format(value: Any, unit: str) -> str:
    if value is None:
        return NOT_GIVEN
    return f"{value:.4g} {unit}" if isinstance(value, int | float | np.number) else str(value)


def _is_real_array(value: object) -> TypeGuard[np.ndarray]:
    return isinstance(value, np.ndarray) and value.dtype.kind in "buif"
