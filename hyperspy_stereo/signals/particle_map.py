"""The particles detected in each view, and the step from there to 3D."""

from __future__ import annotations

import warnings
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
from hyperspy.signals import LazySignal2D
from scipy import ndimage as ndi

from hyperspy_stereo.geometry.affine import invert_affine
from hyperspy_stereo.geometry.views import slopes
from hyperspy_stereo.image.burnt_in import burnt_in, painted_over, partners, picture_rows
from hyperspy_stereo.image.limits import check_size
from hyperspy_stereo.image.ridge_detector import dead_area
from hyperspy_stereo.particles.cloud import ParticleCloud
from hyperspy_stereo.particles.detection.classical import contour_particles, hough_particles
from hyperspy_stereo.particles.detection.ground import bright_particles, correlate, noise_level
from hyperspy_stereo.particles.detection.matched import detect_particles
from hyperspy_stereo.particles.detection.outlines import (
    as_labels,
    labelled_particles,
    outlined_particles,
)
from hyperspy_stereo.particles.detection.scale import check_diameter, find_shape
from hyperspy_stereo.particles.profile import OUTLINE, Detections, ParticleShape, matched_filter
from hyperspy_stereo.particles.reconstruction import reconstruct_particles
from hyperspy_stereo.particles.statistics import nearest_neighbours, of_the_slab
from hyperspy_stereo.scan.rectified import common_rectangle
from hyperspy_stereo.signals import checks as _checks
from hyperspy_stereo.signals.checks import progress
from hyperspy_stereo.signals.steps.detecting import SHORT, bears_text, plain, warn_of_strips
from hyperspy_stereo.signals.view_stack import RECORDED, ViewStack
from hyperspy_stereo.warning_classes import (
    CalibrationWarning,
    ImageQualityWarning,
)

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes


SHAPE = ("radius", "spread", "exponent", "blur", "sign")
#: Columns in which the particles of all views are stored.
COLUMNS = ("view", "x", "y", "sigma_x", "sigma_y", "radius", "height", "significance")
METHODS = {
    "matched": ("false_alarms", "polarity"),
    "hough": ("blur", "polarity", "threshold"),
    "contours": ("blur", "polarity", "threshold"),
    "outlines": ("blur", "polarity"),
}
#: Methods whose particles may have any shape: they are matched as they were outlined.
OUTLINED = ("outlines", "masks")


def _table(found: list[Detections]) -> np.ndarray:
    """(N, 8) particles of all views, in `COLUMNS`."""
    view = np.repeat(np.arange(len(found)), [len(own) for own in found])
    values = [np.concatenate([getattr(own, name) for own in found]) for name in Detections.EACH]
    return np.column_stack([view, *values])


def read_detections(maps: ViewStack) -> list[Detections]:
    """Detections of each view, in px of the present images, from the metadata."""
    node = maps.metadata.get_item("Stereo.Detection.Particles")
    before = maps._frame(*maps._frames[1])
    if node is None or before is None:
        raise ValueError(
            "This ParticleMap holds no particles: make one by "
            "StereoPair.from_segments(...).detect_particles()."
        )
    known = maps.metadata.Stereo.Detection
    names = [*COLUMNS, *(name for name in OUTLINE if node.has_item(name))]
    table = np.column_stack([np.atleast_1d(np.asarray(node.get_item(name))) for name in names])
    scale = 1 / abs(before[0, 0])  # present px per px at the time of detection
    table[:, 1:3] = (table[:, 1:3] - before[:, 2]) / np.diag(before)
    table[:, 3:6] *= scale
    table[:, 8:11] *= np.array([scale**2, scale, scale])[: table.shape[1] - 8]
    size = maps.axes_manager.signal_shape
    table = table[((table[:, 1:3] > -0.5) & (table[:, 1:3] < np.subtract(size, 0.5))).all(axis=1)]

    def shapes(name: str) -> list[ParticleShape | None]:
        # Maps of earlier versions have particles of one size.
        rows = np.asarray(known.get_item(name, default=np.full((1, 5), np.nan)), dtype=float)
        rows = rows.reshape(-1, 5) * (scale, scale, 1, scale, 1)
        return [
            None if np.isnan(radius) else ParticleShape(radius, spread, exponent, blur, int(sign))
            for radius, spread, exponent, blur, sign in rows.tolist()
        ]

    usual, larger, found = shapes("shapes"), shapes("larger"), []
    for number in np.atleast_1d(np.asarray(known.view_numbers)).astype(int):
        own = table[table[:, 0] == number]
        level, noise = (float(np.atleast_1d(n)[number]) for n in (known.thresholds, known.noise))
        positions, sigma, (radius, height, significance) = own[:, 1:3], own[:, 3:5], own[:, 5:8].T
        size = usual[number], larger[number] if len(larger) == len(usual) else None
        outline = own[:, 8:] if own.shape[1] > 8 else None
        found.append(
            Detections(positions, sigma, radius, height, significance, level, noise, *size, outline)
        )
    return found


def read_rows(maps: ViewStack) -> slice:
    """Rows of the present images that show the specimen, without data strips."""
    height, before = maps.axes_manager.signal_shape[1], maps._frame(*maps._frames[1])
    rows = maps.metadata.get_item("Stereo.Detection.picture_rows")
    if rows is None or before is None:  # a map of an earlier version
        return slice(0, height)
    edges = (np.asarray(rows) - 0.5 - before[1, 2]) / before[1, 1] + 0.5
    first, last = np.clip(np.sort(edges), 0, height)
    return slice(int(np.ceil(first - 1e-6)), int(last + 1e-6))


class Picture(NamedTuple):
    """A view as it is searched, with background in place of all but specimen; and its drawings."""

    image: np.ndarray
    drawn: np.ndarray


def particle_map(
    pair: ViewStack,
    diameter: float | None,
    method: str,
    settings: dict,
    show_progressbar: bool | None = None,
    labels: list[np.ndarray] | None = None,
):
    """Detect particles in each view, or take those of `labels`, and return a ParticleMap."""
    import dask
    import dask.array as da
    import numba

    check_size(pair.data.shape, "detect_particles")
    if labels is None:
        _checks.method_options(method, settings, METHODS, "detect_particles")
    if method == "matched" and pair.metadata.has_item(RECORDED):
        # the matched filter and its rate of false alarms assume the noise as recorded
        pair = pair._deepcopy_with_new_data(pair._recorded())
        del pair.metadata.Stereo.Denoising
    views, inside, window = pair._views_array(), pair._inside_scan(), _window(pair)
    _checks.image_array(views[0], "a view")
    pixel_size, units = pair._image_axes()
    if diameter is not None:
        diameter = _checks.real_number(diameter, "diameter", "units of the images") / pixel_size
        check_diameter(diameter, views.shape[-2:])
    read = [dask.delayed(np.asarray)(view) for view in views]
    others = [read[k] if bears_text(pair) else None for k in partners(len(views))]
    pictures = [
        dask.delayed(_prepared)(view, other, inside, window)
        for view, other in zip(read, others, strict=True)
    ]
    if method == "matched":
        known = {"false_alarms": 0.01, "polarity": "auto", **settings}
        known["false_alarms"] = _checks.real_number(
            known["false_alarms"], "false_alarms", "a share of the particles"
        )
        image, drawn = pictures[0].compute(scheduler="synchronous")
        shape = find_shape(image[picture_rows(drawn)], diameter, known["polarity"])
        run = partial(_matched, diameter=diameter, shape=shape, **known)
    elif labels is not None:
        known, run = {}, partial(labelled_particles)
    else:
        known = dict(settings)
        ways = {"hough": hough_particles, "contours": contour_particles}
        run = partial(ways.get(method, outlined_particles), diameter=diameter, **settings)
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
        # Compiled kernels release the GIL; numba's setting limits the number of threads.
        threads = numba.get_num_threads()
        found, rows, *shown = dask.compute(*wanted, scheduler="threads", num_workers=threads)
    if pair._lazy:  # images and responses are computed on demand, view by view
        responses = [dask.delayed(_response)(*each) for each in zip(images, found, strict=True)]
        shown = [
            [da.from_delayed(task, views.shape[1:], dtype=np.float32) for task in each]
            for each in (images, responses)
        ]
    images, response = ((da if pair._lazy else np).stack(each) for each in shown)
    picture = slice(max(each.start for each in rows), min(each.stop for each in rows))
    warn_of_strips(picture, views.shape[1])

    radii = np.concatenate([own.radius for own in found])
    if diameter is not None and len(radii) >= 10:  # fewer do not determine the typical size
        sizes = [2 * np.median(radii), *(2 * own.larger.radius for own in found if own.larger)]
        if not any(2 / 3 < size / diameter < 1.5 for size in sizes):
            warnings.warn(
                f"The particles found are {sizes[0] * pixel_size:.3g} {units} across, not "
                f"{diameter * pixel_size:.3g} {units} as given, and others may be missing. Leave "
                "the diameter out to find it from the images.",
                ImageQualityWarning,
                stacklevel=3,
            )

    if method == "matched" and not pair._lazy and len(found[0]) >= 10:
        _warn_of_shapes(np.asarray(views[0])[picture], found[0])

    axes, shape = list(pair.axes_manager.as_dictionary().values()), pair.data.shape
    kind = LazyParticleMap if pair._lazy else ParticleMap
    result = kind(response.reshape(shape), axes=axes)
    result.metadata.add_dictionary(pair.metadata.as_dictionary())
    result.metadata.set_item("Signal.signal_type", ParticleMap._signal_type)
    result.original_metadata.add_dictionary(pair.original_metadata.as_dictionary())
    known |= {
        "method": method,
        "diameter": "auto" if diameter is None else diameter * pixel_size,
        "images": plain(images.reshape(shape), axes),
        "view_numbers": np.arange(len(found)),
        "thresholds": np.array([own.threshold for own in found]),
        "noise": np.array([own.noise for own in found]),
        "picture_rows": np.array([picture.start, picture.stop]),
    }
    for name, of in (("shapes", "shape"), ("larger", "larger")):
        known[name] = np.array(
            [[getattr(getattr(own, of), n, np.nan) for n in SHAPE] for own in found], dtype=float
        )
    for name, values in zip(COLUMNS, _table(found).T, strict=True):
        known[f"Particles.{name}"] = values.astype(int if name == "view" else float)
    if method in OUTLINED:
        none = np.zeros((0, len(OUTLINE)))
        outline = np.concatenate([none, *(own.outline for own in found if own.outline is not None)])
        known |= {f"Particles.{n}": v for n, v in zip(OUTLINE, outline.T, strict=True)}
    for key, value in known.items():
        result.metadata.set_item(f"Stereo.Detection.{key}", value)
    result._write_frame(*result._frames[1], np.eye(2, 3))
    return result


def _warn_of_shapes(image: np.ndarray, found: Detections) -> None:
    """Warn if long particles were searched for as round ones: each is found several times."""
    gap, count = nearest_neighbours(np.pad(found.positions, ((0, 0), (0, 1))))[0], len(found)
    if np.median(gap) > 3.5 * np.median(found.radius):  # they stand alone
        return
    outline = outlined_particles(image.astype(np.float32)).outline
    if outline is None or count < 1.4 * len(outline):
        return
    if np.median(outline[:, 1] / outline[:, 2]) > 1.8:
        warnings.warn(
            f"{count} round particles were found where {len(outline)} long ones seem to be: find "
            'particles of any shape by detect_particles(method="outlines").',
            ImageQualityWarning,
            stacklevel=4,
        )


def _prepared(view, other, inside, window) -> Picture:
    """One view as float32, with empty background outside the scan and in place of a frame."""
    _checks.image_array(view, "a view")
    _checks.finite_image(view, "a view")
    drawn = np.zeros(view.shape, bool)
    if other is not None:
        drawn = burnt_in(view, other, saturated=False)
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
        away = _at(ndi.distance_transform_edt(~drawn), found.positions)
        found = found.take(away > found.radius)
    found = replace(found, positions=np.add(found.positions, (0, rows.start)))
    return found if inside is None else found.take(_at(inside, found.positions))


def _at(image: np.ndarray, positions: np.ndarray) -> np.ndarray:
    """(N,) values of an image at the pixels nearest to positions (N, 2)."""
    x, y = np.clip(np.round(positions).astype(int), 0, np.subtract(image.shape[::-1], 1)).T
    return image[y, x]


def _response(image: np.ndarray, found: Detections) -> np.ndarray:
    """Response of the matched filter in standard deviations; zero if nothing was found."""
    if found.shape is None:
        return np.zeros_like(image)
    kernel = matched_filter(found.shape, max(found.noise, 1e-30))
    return correlate(bright_particles(image, found.shape), kernel)


def _window(maps: ViewStack) -> tuple[int, int, int, int] | None:
    """Largest upright part of rotated views that is all data: first and last column and row."""
    inside, to_scan = maps._inside_scan(), maps.view_transform
    if inside is None or to_scan is None or inside.all():
        return None
    scan_shape = tuple(int(n) for n in maps.metadata.Stereo.scan_shape)
    to_view = [np.eye(2, 3), invert_affine(to_scan)]
    found = common_rectangle(to_view, [inside.shape, scan_shape])
    if found is None:
        return None
    left, top, right, bottom = found
    return left, right, top, bottom


def particle_cloud(maps: ViewStack, depth_range):
    """Match the particles of all views and return a ParticleCloud."""
    check_size(maps.data.shape, "reconstruct")
    pixel_size, units = maps._image_axes()
    detections, geometry, inside = read_detections(maps), maps.geometry, maps._inside_scan()
    shows = _showing(detections)
    incidence, images = maps.incidence[shows], maps.attached("images")[shows]
    depths = None
    if depth_range is not None:
        if np.shape(depth_range) != (2,):
            raise ValueError(f"depth_range must be (lowest, highest), got {depth_range!r}.")
        unit = "units of the images"
        low, high = (_checks.real_number(v, "depth_range", unit) for v in depth_range)
        if high <= low:
            raise ValueError(f"depth_range must grow, got ({low:g}, {high:g}).")
        depths = low / pixel_size, high / pixel_size
    alarms = float(maps.metadata.get_item("Stereo.Detection.false_alarms", default=0.01))
    rows = read_rows(maps)
    detections = [
        replace(own, positions=np.subtract(own.positions, (0, rows.start)))
        for own, use in zip(detections, shows, strict=True)
        if use
    ]
    outlined = maps.metadata.get_item("Stereo.Detection.method") in OUTLINED
    match = reconstruct_particles(
        images[:, rows], detections, incidence, geometry, depths, alarms, outlined
    )
    match = replace(match, points=np.add(match.points, (0, rows.start, 0)))
    if inside is not None:
        match = match.take(_at(inside, match.points[:, :2]))
    if depths is not None:
        match = match.take((match.points[:, 2] >= depths[0]) & (match.points[:, 2] <= depths[1]))
    # With two views, two particles on one row can be swapped: both then lie far from the slab.
    far = len(images) == 2 and ~of_the_slab(match.points[:, 2], match.sigma[:, 2])
    if match.shape and match.shape.sign < 0 < len(match) and images[0].min() >= 0:
        taken = float(np.median(match.height) / max(np.median(images[0]), 1e-30))
        if 0.5 < taken <= 1:
            warnings.warn(
                f"The particles take away {taken:.0%} of the light, two that overlap less than "
                "twice as much: their depths are wrong. If the images count light from zero, take "
                "-np.log(images + 1) in their place.",
                ImageQualityWarning,
                stacklevel=3,
            )
    _check_directions(match, incidence, geometry, all_depths=depth_range is None)
    window, errors = _window(maps), match.errors
    if window is None and (rows.start, rows.stop) != (0, images.shape[1]):
        window = (0, images.shape[2] - 1, rows.start, rows.stop - 1)
    info = {
        "method": str(maps.metadata.get_item("Stereo.Detection.method", default="")),
        "false_alarms": alarms,
        "depth_range": [d * pixel_size for d in match.depths],
        "depth_middle": float(np.median(match.points[:, 2]) * pixel_size) if len(match) else None,
        "view_shifts_px": errors.shifts.tolist(),
        "view_slopes_mrad": (1000 * errors.slopes).tolist(),
        "view_errors_known": bool(np.isfinite(errors.shifts_error)),
        "detections": match.rejected,
        "to_field": maps._to_field().tolist(),
    }
    outline_units = (pixel_size**2, pixel_size, pixel_size, 1, 1)
    return ParticleCloud(
        pixel_size * match.points,
        pixel_size * match.radius,
        pixel_size * match.sigma,
        match.height,
        match.significance,
        match.views_seen,
        match.ambiguous | far,
        units=units,
        pixel_size=pixel_size,
        geometry=geometry,
        incidence=incidence,
        image_shape=images.shape[-2:],
        window=window,
        info=info,
        sigma_radius=pixel_size * match.sigma_radius,
        outline=None if match.outline is None else match.outline * outline_units,
    )


def _showing(detections: list[Detections]) -> np.ndarray:
    """(V,) mask of the views to match: an empty one would contradict all the others."""
    count = np.array([len(found) for found in detections])
    blank = count == 0
    # With fewer than five particles in the others, a view may be empty by chance.
    if not blank.any() or blank.all() or np.median(count[~blank]) < 5:
        return np.ones(len(count), dtype=bool)
    numbers = ", ".join(map(str, np.flatnonzero(blank)))
    enough = np.count_nonzero(~blank) > 1
    warnings.warn(
        f"No particle was found in view {numbers}, where the others show about "
        f"{np.median(count[~blank]):.0f}: "
        + ("it is left out." if enough else "there is no second view to match them with.")
        + " Look at it by plot_particles(view=...): is it empty, or of another area?",
        ImageQualityWarning,
        stacklevel=4,
    )
    return ~blank if enough else np.ones(len(count), dtype=bool)


def _check_directions(match, incidence: np.ndarray, geometry: str, all_depths: bool) -> None:
    """Warn where particles contradict the directions of the views."""
    off = float(np.sqrt((match.errors.slopes**2).mean()))
    given = float(np.sqrt(((slopes(incidence) - slopes(incidence).mean(axis=0)) ** 2).mean()))
    rotated = off > max(0.3 * given, 5 * match.errors.slopes_error)
    used = match.rejected["used"]
    found = used + match.rejected["unmatched"]
    # With correct directions, more than a third of the detections become part of a particle.
    unmatched = all_depths and found >= 60 and used < 0.33 * found
    where = (
        "the views are in another order, go round the other way, or are rotated: see azimuths=... "
        "of StereoPair.from_segments(), or set_incidence()."
        if geometry == "tiltless"
        else "the images are shifted against each other: call align() before detect_particles(), "
        "or register them otherwise if it finds too little. Else the tilts are in another order, "
        "or about another axis: see set_incidence()."
    )
    if rotated or unmatched:
        warnings.warn(
            "The particles do not fit the directions of the views"
            + (f", which seem {off / given:.0%} off" if rotated else ": hardly any match")
            + f". Depths are wrong if {where}",
            CalibrationWarning,
            stacklevel=4,
        )


class ParticleMap(ViewStack):
    """Response of a particle detector in each view: navigation axis = view.

    The data are the response of the matched filter, in standard deviations of the noise. The
    particles themselves lie in ``metadata.Stereo.Detection.Particles``, in px of the images that
    they were found in, and the images in ``metadata.Stereo.Detection.images``. Incidences,
    particles and images follow slicing, copying and saving, as with
    :class:`~hyperspy_stereo.StereoPair`.

    See Also
    --------
    StereoPair.detect_particles : makes a map.
    """

    _signal_type = "ParticleMap"
    _alias_signal_types = ["particle_map"]  # noqa: RUF012 (HyperSpy's own form)
    _additional_slicing_targets = [  # noqa: RUF012
        *ViewStack._additional_slicing_targets,
        "metadata.Stereo.Detection.images",
    ]
    _frames = (*ViewStack._frames, ("Stereo.Detection.found_in", "Stereo.Detection.grid"))

    def _slicer(self, slices, isNavigation=None, out=None):
        # The particles are numbered by view; a slice of views keeps their numbers.
        result = super()._slicer(slices, isNavigation, out=out)
        numbers = self.metadata.get_item("Stereo.Detection.view_numbers")
        if numbers is None or self.axes_manager.navigation_dimension != 1:
            return result
        taken = self._get_array_slices(slices, isNavigation)[0]
        kept = np.atleast_1d(np.atleast_1d(np.asarray(numbers))[taken])
        (result if out is None else out).metadata.set_item("Stereo.Detection.view_numbers", kept)
        return result

    @property
    def particles(self) -> pd.DataFrame:
        """Table of the particles of all views.

        Columns: view (number in this map), x, y, sigma_x, sigma_y, radius (px of the present
        images), height (unit of the images), significance (height over its 1-sigma).
        Of outlined particles also area (px^2), length and width (px) of the ellipse with the same
        moments, its orientation (degrees from x towards y), and circularity (1 for a circle).
        """
        import pandas as pd

        found = read_detections(self)
        table = pd.DataFrame(_table(found), columns=COLUMNS).astype({"view": int})
        outlines = [own.outline for own in found if own.outline is not None]
        if outlines:
            table[list(OUTLINE)] = np.concatenate(outlines)
        return table

    @classmethod
    def from_masks(cls, masks: Any, views: ViewStack) -> ParticleMap:
        """Make a map from masks of particles, drawn by hand or by another program.

        Parameters
        ----------
        masks : sequence
            For each view either whole numbers of its shape, 0 for background and one number for
            each particle, or a list with one mask for each: arrays of bool, or what Segment
            Anything returns.
        views : StereoPair
            Their images, incidences and calibration are taken over.

        Returns
        -------
        ParticleMap
            With the outline of each particle in :attr:`particles`; `reconstruct` takes them as
            they are.

        Raises
        ------
        ValueError
            Unless there are masks of the right shape for each view.

        Examples
        --------
        >>> from hyperspy_stereo import ParticleMap, StereoPair
        >>> pair = StereoPair.from_images(*np.random.default_rng(0).random((2, 64, 64)), 8)
        >>> masks = np.zeros((2, 64, 64), int)
        >>> masks[:, 10:20, 30:50] = 1
        >>> ParticleMap.from_masks(masks, pair).particles.area.tolist()
        [200.0, 200.0]
        """
        if not isinstance(views, ViewStack):
            raise TypeError(
                f"views must be a StereoPair, got {type(views).__name__}: make one by "
                "StereoPair.from_images(left, right, stereo_angle=...)."
            )
        views._check_images(1)
        count, height, width = views._views_array().shape
        if len(masks) != count:
            raise ValueError(f"give masks for each of the {count} views; got {len(masks)}.")
        labels = [as_labels(own, (height, width)) for own in masks]
        return particle_map(views, None, "masks", {}, labels=labels)

    def reconstruct(self, depth_range: tuple[float, float] | None = None) -> ParticleCloud:
        """Match the particles of all views and measure them in space.

        Particles must be detected in more than half of the views (in both of two); where they are
        missing they are measured in the image at their predicted position.

        Parameters
        ----------
        depth_range : (float, float), optional
            Lowest and highest z to look for, in the unit of the images. By default found from the
            particles.

        Returns
        -------
        ParticleCloud
            With a sigma for x, y and z of each particle, empty if there are none. Only differences
            of depth are measured: a defocus moves all depths together. What the views were
            corrected for is in its `info`.

        Raises
        ------
        ValueError
            If there are fewer than two views, their incidences are unknown or the same, or the
            range is empty.

        Examples
        --------
        >>> from hyperspy_stereo import StereoPair
        >>> from hyperspy_stereo.simulation.particles import particle_views, segment_incidence
        >>> made = particle_views([[20, 18, 9]], 2.4, segment_incidence(6.0), (96, 96), noise=0.05)
        >>> views = StereoPair.from_segments(made.images, 6.0, [45, 135, 225, 315], 0.4, "nm")
        >>> views.detect_particles(diameter=4.8).reconstruct().points.round(0).tolist()
        [[20.0, 18.0, 9.0]]
        """

        self._check_images(2)
        return particle_cloud(self, depth_range)

    def plot_particles(self, view: int = 0, **kwargs: Any) -> Axes:
        """Show one view with its particles as circles.

        Parameters
        ----------
        view : int
            Which view.
        **kwargs
            Passed to :func:`hyperspy_stereo.plotting.particle_charts.plot_particle_image`.

        Raises
        ------
        ValueError
            If there is no such view.
        """
        from hyperspy_stereo.plotting.particle_charts import plot_particle_image

        view = self._check_view(view)
        pixel_size, units = self._image_axes()
        found = read_detections(self)[view]
        image = self._shown(self.attached("images"))[view]
        return plot_particle_image(
            image, found.positions, found.radius, pixel_size=pixel_size, units=units, **kwargs
        )

    def attached(self, name: str) -> np.ndarray:
        """The `images` that travel with this map, (V, H, W).

        Raises
        ------
        ValueError
            If there are none, or their size is not that of the map any more.
        """
        images = self._attached(name, "detect_particles")
        if images is None:
            raise ValueError(
                f"This ParticleMap holds no {name}: make one by "
                "StereoPair.from_segments(...).detect_particles()."
            )
        return images


class LazyParticleMap(LazySignal2D, ParticleMap):
    """Lazy twin of :class:`ParticleMap`."""
