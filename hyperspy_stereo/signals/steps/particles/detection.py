"""From a stack of views to a map of particles: wraps the detectors for HyperSpy."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.geometry.views import slopes
from hyperspy_stereo.image.burnt_in import (
    burnt_in,
    distinct_strips,
    may_bear_drawings,
    painted_over,
    partners,
    picture_rows,
)
from hyperspy_stereo.image.limits import check_size
from hyperspy_stereo.image.ridge_detector import dead_area
from hyperspy_stereo.particles.detection.classical import contour_particles, hough_particles
from hyperspy_stereo.particles.detection.ground import bright_particles, correlate, noise_level
from hyperspy_stereo.particles.detection.matched import detect_particles
from hyperspy_stereo.particles.detection.outlines import labelled_particles, outlined_particles
from hyperspy_stereo.particles.detection.refocused import detect_refocused
from hyperspy_stereo.particles.detection.sam import MODEL, sam_particles
from hyperspy_stereo.particles.detection.scale import CROWD, check_diameter, find_shape
from hyperspy_stereo.particles.detection.unet import KIND, WEIGHTS
from hyperspy_stereo.particles.profile import OUTLINE, Detections, ParticleShape, matched_filter
from hyperspy_stereo.particles.reconstruction import reconstruct_particles
from hyperspy_stereo.particles.statistics import lie_in_rods
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.signals import checks as _checks
from hyperspy_stereo.signals.checks import progress
from hyperspy_stereo.signals.steps.detecting import SHORT, bears_text, in_memory, plain
from hyperspy_stereo.signals.steps.lines.line_warnings import warn_of_strips
from hyperspy_stereo.signals.steps.particles.tables import (
    COLUMNS,
    OUTLINED,
    SHAPE,
    as_table,
    valid_window,
    values_at,
)
from hyperspy_stereo.signals.view_stack import INCIDENCE, RECORDED, ViewStack
from hyperspy_stereo.weights.weight_files import read_info

METHODS = {
    "matched": ("false_alarms", "polarity"),
    "refocused": ("false_alarms", "polarity"),
    "hough": ("blur", "polarity", "threshold"),
    "contours": ("blur", "polarity", "threshold"),
    "outlines": ("blur", "polarity", "weights"),
    "sam": ("keep_edge", "max_overlap", "model", "polarity"),
}
SMALL_DIAMETER_PX = 5.0  # a single view can confuse smaller particles with texture
MIN_MATCHED_FRACTION = 0.75  # of the detections of all views
MIN_VIEWS_TO_REFOCUS = 4
MIN_COUNT_RATIO, MIN_COMPARED = 0.6, 30  # of the particles in the poorest and the richest view
DETECTORS: dict[str, Callable[..., Detections]] = {
    "hough": hough_particles,
    "contours": contour_particles,
    "outlines": outlined_particles,
    "sam": sam_particles,
}


class Picture(NamedTuple):
    """A view as it is searched, with background in place of all but specimen; and its drawings."""

    image: np.ndarray
    drawn: np.ndarray


def detected_particles(
    pair: ViewStack,
    diameter: Length | None,
    method: str,
    settings: dict,
    show_progressbar: bool | None = None,
    labels: list[np.ndarray] | None = None,
) -> ViewStack:
    """Detect particles in each view, or take those of `labels`, and return a ParticleMap."""
    import dask
    import dask.array as da

    from hyperspy_stereo.runtime.threads import thread_count

    check_size(pair.data.shape, "detect_particles")
    if labels is None:
        _checks.method_options(method, settings, METHODS, "detect_particles")
    if method in ("matched", "refocused") and pair.metadata.has_item(RECORDED):
        # the matched filter and its rate of false alarms assume the noise as recorded
        pair = pair._deepcopy_with_new_data(pair._recorded())
        del pair.metadata.Stereo.Denoising
    views, inside, window = pair._views_array(), pair._inside_scan(), valid_window(pair)
    _checks.image_array(views[0], "a view")
    pixel_size, units = pair._image_axes()
    if diameter is not None:
        diameter = as_length(diameter, "diameter", units) / pixel_size
        check_diameter(diameter, views.shape[-2:], any_size=method in OUTLINED)
    if method == "refocused":
        return _refocused_map(pair, diameter, settings, show_progressbar)
    read = [dask.delayed(np.asarray)(view) for view in views]
    # The U-Net knows lettering, and the flat parts of one image are not to be taken for drawings.
    seeks_text = bears_text(pair) and (len(views) > 1 or method not in OUTLINED)
    others = [read[k] if seeks_text else None for k in partners(len(views))]
    pictures = [
        dask.delayed(_prepared)(view, other, inside, window, bears_text(pair))
        for view, other in zip(read, others, strict=True)
    ]
    if method == "matched":
        known = {"false_alarms": 0.01, "polarity": "auto", **settings}
        known["false_alarms"] = _checks.real_number(
            known["false_alarms"], "false_alarms", "a share of the particles"
        )
        image, drawn = first = pictures[0].compute(scheduler="synchronous")
        if not pair._lazy:
            pictures[0] = dask.delayed(first, traverse=False)
        shape = find_shape(image[picture_rows(drawn)], diameter, known["polarity"])
        run = partial(_matched, diameter=diameter, shape=shape, **known)
    elif labels is not None:
        known, run = {}, partial(labelled_particles)
    else:
        known = {**settings, **_model_record(method, settings)}
        run = partial(DETECTORS[method], diameter=diameter, **settings)
    given = [()] * len(pictures) if labels is None else [(own,) for own in labels]
    tasks = [
        dask.delayed(_found)(run, picture, inside, *own)
        for picture, own in zip(pictures, given, strict=True)
    ]
    images = [picture.image for picture in pictures]
    responses = [dask.delayed(_response)(*each) for each in zip(images, tasks, strict=True)]
    rows = [dask.delayed(picture_rows)(picture.drawn) for picture in pictures]
    wanted = (tasks, rows) if pair._lazy else (tasks, rows, images, responses)
    with progress(show_progressbar, SHORT):
        # Compiled kernels release the GIL, and numba's setting limits them; torch has its own.
        threads = 1 if method in ("outlines", "sam") else thread_count()
        found, rows, *shown = dask.compute(*wanted, scheduler="threads", num_workers=threads)
    if method == "matched" and _needs_refocusing(pair, found, diameter):
        return _refocused_map(pair, diameter, settings, show_progressbar)
    if pair._lazy:  # images and responses are computed on demand, view by view
        responses = [dask.delayed(_response)(*each) for each in zip(images, found, strict=True)]
        shown = [
            [da.from_delayed(task, views.shape[1:], dtype=np.float32) for task in each]
            for each in (images, responses)
        ]
    images, response = ((da if pair._lazy else np).stack(each) for each in shown)
    picture = slice(max(each.start for each in rows), min(each.stop for each in rows))
    warn_of_strips(picture, views.shape[1])

    _warn_of_size(found, diameter, pixel_size, units)
    if labels is None and pair.metadata.has_item(INCIDENCE):
        _warn_of_counts(found)
    if method == "matched":
        _warn_of_shapes(found[0])
    known |= {"method": method, "picture_rows": np.array([picture.start, picture.stop])}
    return _as_map(pair, images, response, found, diameter, known)


def _needs_refocusing(views: ViewStack, found: list[Detections], diameter: float | None) -> bool:
    """Return whether segments show particles that cannot be found in each of them alone."""
    has_directions = views.metadata.has_item(INCIDENCE) and views.n_views >= MIN_VIEWS_TO_REFOCUS
    if not has_directions or views.geometry != "tiltless" or views.stereo_angle == 0:
        return False
    counts = np.array([len(own) for own in found])
    if not counts.any() or _are_unequal(counts):
        return True
    size = diameter or 2 * np.median(np.concatenate([own.radius for own in found]))
    if size >= SMALL_DIAMETER_PX:
        return False
    match = reconstruct_particles(np.asarray(views._views_array()), found, views.incidence)
    matched = match.rejected["used"] / counts.sum()
    is_crowd = len(match) >= CROWD and matched > MIN_MATCHED_FRACTION / 2
    return matched < MIN_MATCHED_FRACTION and not is_crowd  # refocused, a crowd looks like texture


def _are_unequal(counts: np.ndarray) -> bool:
    """Return whether some views show far fewer particles than others; empty ones are left out."""
    counts = counts[counts > 0]
    return counts.max(initial=0) >= MIN_COMPARED and counts.min() < MIN_COUNT_RATIO * counts.max()


def _warn_of_counts(found: list[Detections]) -> None:
    """Warn if the views have very unequal numbers of particles."""
    counts = [len(own) for own in found]
    if _are_unequal(np.array(counts)):
        report_doubt(
            f"The views show very unequal numbers of particles, from {min(counts)} to "
            f"{max(counts)}, so that many may be missing from the cloud. Look at them by "
            "plot_particles(view=...), and give detect_particles(diameter=...).",
            ImageQualityWarning,
        )


def _refocused_map(
    views: ViewStack, diameter: float | None, settings: dict, show_progressbar: bool | None
) -> ViewStack:
    """Find particles in the refocused volume; the map shows them as each view sees them."""
    if views.geometry != "tiltless":
        raise ValueError(
            'method="refocused" needs views of one exposure, and these are of a tilted specimen. '
            'Call detect_particles(method="matched").'
        )
    if views._lazy:
        views = in_memory(views, show_progressbar)
    images = np.asarray(views._views_array(), np.float32)
    for image in images:
        _checks.finite_image(image, "a view")
        _checks.warn_if_constant(image)
    false_alarms = _checks.real_number(
        settings.get("false_alarms", 0.01), "false_alarms", "a share of the particles"
    )
    polarity = settings.get("polarity", "auto")
    view_slopes = slopes(views.incidence)
    search = detect_refocused(
        images, view_slopes, views._inside_scan(), diameter, polarity, false_alarms
    )
    found = search.in_views(view_slopes)
    _warn_of_size(found[:1], diameter, *views._image_axes())
    response = np.stack([_response(image, own) for image, own in zip(images, found, strict=True)])
    record = {"method": "refocused", "false_alarms": false_alarms, "polarity": polarity}
    record |= {f"Centres.{name}": values for name, values in search.particles._asdict().items()}
    if search.shape is not None:
        record["found_polarity"] = "bright" if search.shape.sign > 0 else "dark"
        record["found_diameter"] = 2 * search.shape.radius * views._image_axes()[0]
    return _as_map(views, images, response, found, diameter, record)


def _warn_of_size(
    found: list[Detections], diameter: float | None, pixel_size: float, units: str
) -> None:
    """Warn if the particles are not of the `diameter` (px) that was given."""
    radii = np.concatenate([own.radius for own in found])
    if diameter is None or len(radii) < 10:  # fewer do not determine the typical size
        return
    sizes = [2 * np.median(radii), *(2 * own.larger.radius for own in found if own.larger)]
    if not any(2 / 3 < size / diameter < 1.5 for size in sizes):
        report_doubt(
            f"The particles found are {sizes[0] * pixel_size:.3g} {units} across, not "
            f"{diameter * pixel_size:.3g} {units} as given, and others may be missing. Leave "
            "the diameter out to find it from the images.",
            ImageQualityWarning,
        )


def _as_map(
    pair: ViewStack,
    images: np.ndarray,
    response: np.ndarray,
    found: list[Detections],
    diameter: float | None,
    known: dict[str, Any],
) -> ViewStack:
    """Return the ParticleMap of the particles of each view; `known` goes into its metadata."""
    from hyperspy_stereo.signals.particle_map import LazyParticleMap, ParticleMap

    pixel_size, _ = pair._image_axes()
    axes, shape = list(pair.axes_manager.as_dictionary().values()), pair.data.shape
    result = (LazyParticleMap if pair._lazy else ParticleMap)(response.reshape(shape), axes=axes)
    result.metadata.add_dictionary(pair.metadata.as_dictionary())
    result.metadata.set_item("Signal.signal_type", ParticleMap._signal_type)
    result.original_metadata.add_dictionary(pair.original_metadata.as_dictionary())
    known |= {
        "diameter": "auto" if diameter is None else diameter * pixel_size,
        "images": plain(images.reshape(shape), axes),
        "view_numbers": np.arange(len(found)),
        "thresholds": np.array([own.threshold for own in found]),
        "noise": np.array([own.noise for own in found]),
    }
    for name, of in (("shapes", "shape"), ("larger", "larger")):
        known[name] = np.array(
            [[getattr(getattr(own, of), n, np.nan) for n in SHAPE] for own in found], dtype=float
        )
    for name, values in zip(COLUMNS, as_table(found).T, strict=True):
        known[f"Particles.{name}"] = values.astype(int if name == "view" else float)
    if known["method"] in OUTLINED:
        none = np.zeros((0, len(OUTLINE)))
        outline = np.concatenate([none, *(own.outline for own in found if own.outline is not None)])
        known |= {f"Particles.{n}": v for n, v in zip(OUTLINE, outline.T, strict=True)}
        contours = [own.contours for own in found if own.contours is not None]
        if contours:
            known["contours"] = np.concatenate(contours).astype(np.float32)
    for key, value in known.items():
        result.metadata.set_item(f"Stereo.Detection.{key}", value)
    result._write_frame(*result._frames[1], np.eye(2, 3))
    return result


def _model_record(method: str, settings: dict) -> dict[str, Any]:
    """Return what to record of the trained model behind a method; unusable weights are refused."""
    if method == "sam":
        return {"model": str(settings.get("model", MODEL))}
    if method == "outlines":
        info = read_info(settings.get("weights", WEIGHTS), KIND)
        return {"weights": {key: info[key] for key in ("name", "version", "sha256")}}
    return {}


def _warn_of_shapes(found: Detections) -> None:
    """Warn if long particles were searched for as round ones: each is found several times."""
    if len(found) >= 10 and lie_in_rods(found.positions, float(np.median(found.radius))):
        report_doubt(
            f"The {len(found)} round particles found form short rows, as parts of long ones do. "
            'Find particles of any shape by detect_particles(method="outlines").',
            ImageQualityWarning,
        )


def _prepared(view, other, inside, window, is_exported: bool) -> Picture:
    """One view as float32, with empty background outside the scan and in place of a frame."""
    _checks.image_array(view, "a view")
    _checks.finite_image(view, "a view")
    _checks.warn_if_constant(view)
    drawn = np.zeros(view.shape, bool)
    if other is not None and may_bear_drawings(view, other):
        drawn = burnt_in(view, other, saturated=False)
    elif other is None and is_exported:
        drawn = distinct_strips(view)
    rows, image, outside = picture_rows(drawn), view.astype(np.float32), np.ones(view.shape, bool)
    image[rows] = painted_over(image[rows], drawn[rows])
    # A frame is whole rows and columns of black or white; sparse counts are also locally flat.
    dead = dead_area(image[rows])
    outside[rows] = np.all(dead, axis=1)[:, None] | np.all(dead, axis=0)
    if inside is not None:
        outside |= ~inside
    if outside.any() and not outside.all():
        height, width = image.shape
        middle = (width // 4, 3 * width // 4, height // 4, 3 * height // 4)
        left, right, top, bottom = window or middle
        noise = noise_level(image[top : bottom + 1, left : right + 1])
        empty = noise * np.random.default_rng(0).standard_normal(np.count_nonzero(outside))
        image[outside] = np.median(image[~outside]) + empty
    return Picture(image, drawn)


def _matched(view, polarity: str, shape: ParticleShape | None, **options) -> Detections:
    """Particles of a view, which may show dark what the first one shows bright."""
    found = detect_particles(view, polarity=polarity, shape=shape, **options)
    if len(found) or shape is None or polarity != "auto":
        return found
    other = replace(shape, sign=-shape.sign)
    return detect_particles(view, polarity=polarity, shape=other, **options)


def _found(detector, picture: Picture, inside, *labels: np.ndarray) -> Detections:
    """Particles of a view, except those outside the scan or under a drawing."""
    rows = picture_rows(picture.drawn)
    drawn = picture.drawn[rows]
    found = detector(picture.image[rows], *(own[rows] for own in labels))
    if drawn.any() and len(found):
        # A particle that is partly under a drawing is detected at a wrong position.
        away = values_at(ndi.distance_transform_edt(~drawn), found.positions)
        found = found.take(away > found.radius)
    found = found.shifted(rows.start)
    return found if inside is None else found.take(values_at(inside, found.positions))


def _response(image: np.ndarray, found: Detections) -> np.ndarray:
    """Response of the matched filter in standard deviations; zero if nothing was found."""
    if found.shape is None:
        return np.zeros_like(image)
    if found.contours is not None:  # no filter fits all shapes and sizes
        return _painted_significance(found.contours, found.significance, image.shape)
    kernel = matched_filter(found.shape, max(found.noise, 1e-30))
    return correlate(bright_particles(image, found.shape), kernel)


def _painted_significance(
    contours: np.ndarray, significance: np.ndarray, shape: tuple[int, ...]
) -> np.ndarray:
    """Return an image in which each outline is filled with its particle's significance."""
    from skimage.draw import polygon

    image = np.zeros(shape, np.float32)
    for contour, value in zip(contours, significance, strict=True):
        image[polygon(contour[:, 1], contour[:, 0], shape)] = value
    return image
