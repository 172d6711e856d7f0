"""From a stack of views to a map of particles: wraps the detectors for HyperSpy."""

from __future__ import annotations

from functools import partial
from typing import Any

import numpy as np

from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.geometry.views import slopes
from hyperspy_stereo.image.burnt_in import partners, picture_rows, warn_of_strips
from hyperspy_stereo.image.inputs.checks import finite_image, image_array, warn_if_constant
from hyperspy_stereo.image.inputs.limits import check_size
from hyperspy_stereo.lines.detection.stacks.stack_lines import PROGRESS_DELAY_SECONDS
from hyperspy_stereo.particles.detection.in_views import (
    DETECTORS,
    compute_response,
    describe_model,
    find_in_view,
    match_round,
    needs_refocusing,
    prepare_view,
)
from hyperspy_stereo.particles.detection.outlines import labelled_particles
from hyperspy_stereo.particles.detection.refocused import detect_refocused
from hyperspy_stereo.particles.detection.scale import check_diameter, find_shape
from hyperspy_stereo.particles.doubts import warn_of_counts, warn_of_shapes, warn_of_size
from hyperspy_stereo.particles.profile import OUTLINE, Detections
from hyperspy_stereo.runtime.arguments import method_options, real_number
from hyperspy_stereo.runtime.progress import follow_dask
from hyperspy_stereo.runtime.view_entries import INCIDENCE, RECORDED
from hyperspy_stereo.signals.steps.detecting import bears_text, in_memory, plain
from hyperspy_stereo.signals.steps.particles.tables import (
    COLUMNS,
    OUTLINED,
    SHAPE,
    as_table,
    valid_window,
)
from hyperspy_stereo.signals.view_stack import ViewStack

METHODS = {
    "matched": ("false_alarms", "polarity"),
    "refocused": ("false_alarms", "polarity"),
    "hough": ("blur", "polarity", "threshold"),
    "contours": ("blur", "polarity", "threshold"),
    "outlines": ("blur", "polarity", "weights"),
    "sam": ("keep_edge", "max_overlap", "model", "polarity"),
}
MIN_VIEWS_TO_REFOCUS = 4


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
        method_options(method, settings, METHODS, "detect_particles")
    if method in ("matched", "refocused") and pair.metadata.has_item(RECORDED):
        # the matched filter and its rate of false alarms assume the noise as recorded
        pair = pair._deepcopy_with_new_data(pair._recorded())
        del pair.metadata.Stereo.Denoising
    views, inside, window = pair._views_array(), pair._inside_scan(), valid_window(pair)
    image_array(views[0], "a view")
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
        dask.delayed(prepare_view)(view, other, inside, window, bears_text(pair))
        for view, other in zip(read, others, strict=True)
    ]
    if method == "matched":
        known = {"false_alarms": 0.01, "polarity": "auto", **settings}
        known["false_alarms"] = real_number(
            known["false_alarms"], "false_alarms", "a share of the particles"
        )
        image, drawn = first = pictures[0].compute(scheduler="synchronous")
        if not pair._lazy:
            pictures[0] = dask.delayed(first, traverse=False)
        shape = find_shape(image[picture_rows(drawn)], diameter, known["polarity"])
        run = partial(match_round, diameter=diameter, shape=shape, **known)
    elif labels is not None:
        known, run = {}, partial(labelled_particles)
    else:
        known = {**settings, **describe_model(method, settings)}
        run = partial(DETECTORS[method], diameter=diameter, **settings)
    given = [()] * len(pictures) if labels is None else [(own,) for own in labels]
    tasks = [
        dask.delayed(find_in_view)(run, picture, inside, *own)
        for picture, own in zip(pictures, given, strict=True)
    ]
    images = [picture.image for picture in pictures]
    responses = [dask.delayed(compute_response)(*each) for each in zip(images, tasks, strict=True)]
    rows = [dask.delayed(picture_rows)(picture.drawn) for picture in pictures]
    wanted = (tasks, rows) if pair._lazy else (tasks, rows, images, responses)
    with follow_dask(show_progressbar, PROGRESS_DELAY_SECONDS):
        # Compiled kernels release the GIL, and numba's setting limits them; torch has its own.
        threads = 1 if method in ("outlines", "sam") else thread_count()
        found, rows, *shown = dask.compute(*wanted, scheduler="threads", num_workers=threads)
    if method == "matched" and _needs_refocusing(pair, found, diameter):
        return _refocused_map(pair, diameter, settings, show_progressbar)
    if pair._lazy:  # images and responses are computed on demand, view by view
        responses = [
            dask.delayed(compute_response)(*each) for each in zip(images, found, strict=True)
        ]
        shown = [
            [da.from_delayed(task, views.shape[1:], dtype=np.float32) for task in each]
            for each in (images, responses)
        ]
    images, response = ((da if pair._lazy else np).stack(each) for each in shown)
    picture = slice(max(each.start for each in rows), min(each.stop for each in rows))
    warn_of_strips(picture, views.shape[1])

    warn_of_size(found, diameter, pixel_size, units)
    if labels is None and pair.metadata.has_item(INCIDENCE):
        warn_of_counts(found)
    if method == "matched":
        warn_of_shapes(found[0])
    known |= {"method": method, "picture_rows": np.array([picture.start, picture.stop])}
    return _as_map(pair, images, response, found, diameter, known)


def _needs_refocusing(views: ViewStack, found: list[Detections], diameter: float | None) -> bool:
    """Return whether segments show particles that cannot be found in each of them alone."""
    has_directions = views.metadata.has_item(INCIDENCE) and views.n_views >= MIN_VIEWS_TO_REFOCUS
    if not has_directions or views.geometry != "tiltless" or views.stereo_angle == 0:
        return False
    return needs_refocusing(views._views_array(), views.incidence, found, diameter)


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
        finite_image(image, "a view")
        warn_if_constant(image)
    false_alarms = real_number(
        settings.get("false_alarms", 0.01), "false_alarms", "a share of the particles"
    )
    polarity = settings.get("polarity", "auto")
    view_slopes = slopes(views.incidence)
    search = detect_refocused(
        images, view_slopes, views._inside_scan(), diameter, polarity, false_alarms
    )
    found = search.in_views(view_slopes)
    warn_of_size(found[:1], diameter, *views._image_axes())
    response = np.stack(
        [compute_response(image, own) for image, own in zip(images, found, strict=True)]
    )
    record = {"method": "refocused", "false_alarms": false_alarms, "polarity": polarity}
    record |= {f"Centres.{name}": values for name, values in search.particles._asdict().items()}
    if search.shape is not None:
        record["found_polarity"] = "bright" if search.shape.sign > 0 else "dark"
        record["found_diameter"] = 2 * search.shape.radius * views._image_axes()[0]
    return _as_map(views, images, response, found, diameter, record)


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
