"""A whole 4D-STEM scan of a specimen: the pattern of a convergent probe at every position."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from functools import partial
from typing import Any, Literal

import numpy as np
from numpy.typing import ArrayLike
from tqdm import tqdm

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.simulation.checks import bounded, is_whole, poissons_ratio, require
from hyperspy_stereo.simulation.contrast.columns import iterate_images
from hyperspy_stereo.simulation.imaging.aberrations import Aberrations
from hyperspy_stereo.simulation.imaging.detectors import (
    PatternSampling,
    Samples,
    disc_motion,
    sample_patterns,
)
from hyperspy_stereo.simulation.imaging.lattice_fringes import lattice_fringes
from hyperspy_stereo.simulation.imaging.many_beams import Camera, many_beam_planes
from hyperspy_stereo.simulation.imaging.microscope import (
    Microscope,
    ScanPath,
    as_microscope,
    blurred,
    cubic_weight,
    random_source,
    scan_path,
    scanned,
    warn_if_full,
)
from hyperspy_stereo.simulation.imaging.rendering import (
    Slicing,
    detector_images,
    focus_groups,
    image_shape,
    shade_spots,
)
from hyperspy_stereo.simulation.imaging.truth_maps import scanned_truth
from hyperspy_stereo.simulation.imaging.view_geometry import kikuchi_azimuth, tiltless_geometry
from hyperspy_stereo.simulation.sampling import COARSE, CONVERGED
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.truth import ScanTruth, to_scan_frame


@dataclass(frozen=True, eq=False)
class ScanStack(ScanTruth):
    """A simulated 4D scan with its truth."""

    # (Ny, Nx, H, W): uint16 counts; float32 with vacuum at 1 where the dose is infinite.
    stack: np.ndarray
    # The microscope that recorded it; its pixel size is that of the scan.
    microscope: Microscope

    @property
    def truth(self) -> ScanTruth:
        """The truth of the scan, without the scan itself."""
        names = [field.name for field in fields(ScanTruth)]
        return ScanTruth(**{name: getattr(self, name) for name in names})


def scan_stack(
    specimen: Specimen,
    microscope: Microscope | None = None,
    scan_shape: tuple[int, int] | None = None,
    detector_shape: tuple[int, int] = (128, 128),
    *,
    disc_radius: float | None = None,
    disc_centre: tuple[float, float] | None = None,
    edge_width: float = 0.6,
    descan: ArrayLike | None = None,
    scan_rotation: float = -18.0,
    scan_flip: bool = False,
    background: float = 0.002,
    vacuum_shape: tuple[int, int] = (8, 8),
    supersampling: int | None = None,
    slice_thickness: float = 2.0,
    poisson_ratio: float | None = None,
    line_width: float = 3.0,
    seed: int = 0,
    show_progressbar: bool = False,
    beams: Literal["two", "many"] = "two",
    aberrations: Aberrations | None = None,
    coherent: bool = False,
    converged: bool = True,
) -> ScanStack:
    """Simulate a 4D-STEM scan of a specimen by dynamical diffraction.

    Each pixel k of the disc holds the electrons that leave along it: the undiffracted ones of the
    incidence theta_k, and those of theta_k - lambda h for each reflection h, where both rays lie in
    the probe's cone; s = s0 - theta . g at each.

    Parameters
    ----------
    specimen : Specimen
        The scan starts at the corner of its field.
    microscope : Microscope, optional
        Its dose is that of the whole disc. Default: 60,000 electrons per pattern and, where
        `scan_shape` is given, the largest pixels with which the scan lies inside the field.
    scan_shape : tuple of int, optional
        Rows and columns of the scan, at least 2 and at most those of the field. Default: the whole
        field in steps of the pixel size.
    detector_shape, vacuum_shape : tuple of int
        Rows and columns of the patterns, at least 16, and of the vacuum scan.
    disc_radius, disc_centre, edge_width : optional
        px; by default 0.4 of the smaller side, a position near the middle drawn from the seed, 0.6.
    descan : (2, 2) or (2, 3) array_like, optional
        Motion of the disc, detector px per scan px; by default drawn from the seed, about 1.5 px
        over the scan. A third column is not used: `disc_centre` is the position at the middle.
    scan_rotation, scan_flip : float, bool
        As in :class:`~hyperspy_stereo.simulation.GeometricScan`; degrees.
    background : float, default 0.002
        Counts between disc and frame, as a share of those in the disc in vacuum, 0 to 1.
    supersampling : int, optional
        Incidences per pixel along g. Default: as many as its mean over the rocking fringes of the
        foil needs. With fewer, contrast differs from view to view as it never does on a microscope.
    slice_thickness, poisson_ratio, line_width, seed
        As `stereo_views.stereo_views`.
    show_progressbar : bool, default False
        Show how many incidences are done.
    beams : {"two", "many"}
        "two": g alone is excited. "many": up to eight beams of the whole reciprocal lattice at
        each incidence, plasmons and thermal diffuse scattering, as on a microscope.
    aberrations : mapping, optional
        With many beams, aberrations of the probe by Krivanek's names, each in nm or as (nm,
        azimuth in the scan in degrees): ``{"C12": (8, 30), "C50": 1e6}``. The truth ignores them.
    coherent : bool, default False
        With many beams, let the discs of the systematic row interfere. Their lattice fringes need a
        ``Microscope(source_size=...)`` below the spacing of the planes, such as 0.08 nm.
    converged : bool, default True
        With many beams, False is much faster, and has wrong fine contrast.

    Raises
    ------
    TypeError
        If a shape, a number or the microscope has the wrong type.
    ValueError
        If a shape or number is out of its range, the scan is larger than the field, the middle of
        the disc lies beyond the detector, or g runs along the beam.

    Warns
    -----
    UserWarning
        If more than 1 % of the expected counts exceed what the counters hold.

    Examples
    --------
    >>> from hyperspy_stereo.simulation import random_specimen
    >>> foil = random_specimen(0, size=(32, 32), thickness=80, n_lines=1)
    >>> scan_stack(foil, scan_shape=(8, 8), detector_shape=(16, 16)).stack.shape
    (8, 8, 16, 16)
    """
    kikuchi_azimuth(specimen)  # which refuses a g along the beam
    require(beams in ("two", "many"), "beams", '"two" or "many"', beams)
    if aberrations and beams == "two":
        raise ValueError('aberrations are simulated with many beams only: give beams="many".')
    if coherent and beams == "two":
        raise ValueError('A coherent probe is simulated with many beams only: give beams="many".')
    microscope, shape = _scan_grid(specimen, microscope, scan_shape)
    detector_shape = _two_counts(detector_shape, "detector_shape", 16)
    vacuum_shape = _two_counts(vacuum_shape, "vacuum_shape", 1)
    # the mean signal in float32, and the counts in uint16 or, uncounted, in float32
    each = 6e-9 if np.isfinite(microscope.dose) else 8e-9
    size = each * np.prod(shape, dtype=float) * np.prod(detector_shape, dtype=float)
    if size > 16.0:
        raise ValueError(
            f"a scan of {shape} positions with patterns of {detector_shape} pixels needs "
            f"{size:.0f} GB of memory, above 16 GB: simulate a smaller one."
        )
    background = bounded(background, "background", "shares of the disc's brightness", 0.0, 1.0)
    scan_rotation = bounded(scan_rotation, "scan_rotation", "degrees")
    edge_width = bounded(edge_width, "edge_width", "px, the rim's standard deviation", 1e-3)
    rng = random_source(seed)
    centre, plane = disc_motion(shape, detector_shape, disc_centre, descan, rng)
    radius = 0.4 * min(detector_shape)
    if disc_radius is not None:
        radius = bounded(disc_radius, "disc_radius", "px", 3.0)
    to_scan = to_scan_frame(scan_rotation, scan_flip)
    g = to_scan.T @ specimen.beam.g[:2]
    cone = microscope.convergence_angle
    if supersampling is None:
        # as many as a mean over the rocking fringes needs
        fringes = float(np.linalg.norm(g)) * specimen.thickness * cone / radius * 1e-3
        # With many beams, the fringes of the direct and the diffracted discs mostly cancel.
        supersampling = int(np.ceil(fringes / (2 if beams == "many" else 1))) + 1
    require(is_whole(supersampling, 1), "supersampling", "a whole number above 0", supersampling)
    path = scan_path(microscope.scan, shape, microscope.pixel_size, rng)

    # The truth is that of two small detectors far apart on the Kikuchi line.
    azimuth = np.arctan2(g[0], -g[1]) % np.pi
    along = to_scan @ (np.cos(azimuth), np.sin(azimuth))
    detectors = [
        Samples(side * 0.7 * cone * along.reshape(1, 2), np.ones(1)) for side in (1.0, -1.0)
    ]
    slicing = slice_thickness, poisson_ratio
    geometry = tiltless_geometry(specimen, detectors, shape, microscope)
    render = partial(detector_images, detectors, shape, microscope, "bright field")
    truth, _ = scanned_truth(
        specimen, geometry, render, slicing, [path] * 2, microscope, line_width
    )
    fringe_planes = None
    if beams == "many":
        camera = Camera(detector_shape, centre, radius, edge_width, to_scan, 1e-3 * cone)
        ratio = poissons_ratio(specimen.poisson_ratio if poisson_ratio is None else poisson_ratio)
        foil = PreparedFoil(replace(specimen, poisson_ratio=ratio))
        settings = slice_thickness, supersampling, aberrations or {}, show_progressbar
        fineness = CONVERGED if converged else COARSE
        planes = many_beam_planes(foil, microscope, camera, shape, *settings, fineness)
        slots, aperture = np.arange(len(planes)).reshape(detector_shape), camera.aperture
        if coherent:
            fringe_planes = lattice_fringes(foil, microscope, camera, path, aberrations or {})
    else:
        disc = centre, radius, edge_width
        sampling = sample_patterns(detector_shape, disc, microscope, to_scan, g, supersampling)
        planes = _planes(specimen, sampling, shape, microscope, slicing, show_progressbar)
        slots, aperture = sampling.slots, sampling.aperture
    recording = path, vacuum_shape, plane, background, microscope, rng
    stack, vacuum = counted_patterns(planes, slots, aperture, radius, *recording, fringe_planes)
    degrees = float(np.rad2deg(azimuth))
    degrees = 0.0 if degrees > 180.0 - 1e-9 else degrees
    normal = np.array([-np.sin(np.deg2rad(degrees)), np.cos(np.deg2rad(degrees))])
    return ScanStack(
        **vars(truth),
        vacuum=vacuum,
        thickness=float(specimen.thickness),
        focus_depth=geometry.zero_depth - specimen.thickness / 2,
        convergence_angle=float(cone),
        disc_centre=(float(centre[0]), float(centre[1])),
        disc_radius=float(radius),
        edge_width=edge_width,
        descan=plane,
        kikuchi_azimuth=degrees,
        band_centre=specimen.beam.s / float(g @ normal) * 1e3 / cone,
        scan_rotation=scan_rotation,
        scan_flip=bool(scan_flip),
        g=g,
        wavelength=microscope.wavelength,
        stack=stack,
        microscope=microscope,
    )


def _scan_grid(
    specimen: Specimen, microscope: Microscope | None, scan_shape: Sequence[int] | None
) -> tuple[Microscope, tuple[int, int]]:
    """Microscope and shape of a scan, each from the other where it is not given."""
    given = microscope is not None
    microscope = as_microscope(microscope, Microscope(dose=60_000.0))
    if scan_shape is None:
        return microscope, image_shape(specimen, microscope.pixel_size)
    shape = _two_counts(scan_shape, "scan_shape", 2)
    if not given:
        pixel = min(specimen.size[0] / shape[1], specimen.size[1] / shape[0])
        microscope = replace(microscope, pixel_size=float(pixel))
    largest = image_shape(specimen, microscope.pixel_size)
    if shape[0] > largest[0] or shape[1] > largest[1]:
        raise ValueError(
            f"scan_shape {shape} is larger than the specimen's field of view of "
            f"{specimen.size[0]:g} x {specimen.size[1]:g} nm: with pixels of "
            f"{microscope.pixel_size:g} nm the largest is {largest}. Use smaller pixels or a "
            "specimen with a larger field of view."
        )
    return microscope, shape


def _two_counts(value: Any, name: str, least: int) -> tuple[int, int]:
    """Return a shape (rows, columns) of whole numbers."""
    counts = tuple(value) if np.ndim(value) == 1 else ()
    if len(counts) != 2 or not all(is_whole(n, -np.inf) for n in counts):
        raise TypeError(
            f"{name} needs two whole numbers (rows, columns), such as (32, 32); got {value!r}."
        )
    if min(counts) < least:
        raise ValueError(f"{name} needs at least {least} x {least} (rows, columns); got {value!r}.")
    return int(counts[0]), int(counts[1])


def _planes(
    specimen: Specimen,
    sampling: PatternSampling,
    shape: tuple[int, int],
    microscope: Microscope,
    slicing: Slicing,
    show_progressbar: bool,
) -> np.ndarray:
    """Mean signal of each detector pixel in use as an image of the scan; vacuum is 1."""
    x, y = (np.arange(n) * microscope.pixel_size for n in shape[::-1])
    planes = np.zeros((len(sampling.rays), *shape), np.float32)
    rays = sampling.incidence
    # Incidences whose rays differ by less than 0.4 px and 1 nm share one displacement field: in the
    # image of a detector, which adds up many of them, the differences cancel. Slices are higher
    # than weak beams require, as these hardly count next to the bright field to which they add.
    coarse: dict[str, Any] = {
        "tolerance": min(0.4 * microscope.pixel_size, 1.0),
        "slice_turns": 0.3,
    }
    bar = tqdm(total=len(rays), unit=" incidences", disable=not show_progressbar, leave=False)
    with bar:
        for depth, chosen in focus_groups(rays, specimen.thickness, microscope):
            for indices, bf, df in iterate_images(
                specimen, rays[chosen], x, y, depth, *slicing, **coarse
            ):
                for which, bright, dark in zip(chosen[indices], bf, df, strict=True):
                    planes[sampling.bf_slot[which]] += sampling.bf_weight[which] * bright
                    for corner, slot in enumerate(sampling.df_slots[which]):
                        if slot >= 0:
                            planes[slot] += sampling.df_weights[which, corner] * dark
                bar.update(len(indices))
    shade_spots(planes, specimen, sampling.rays, microscope)
    return planes


def counted_patterns(
    planes: np.ndarray,
    slots: np.ndarray,
    aperture: np.ndarray,
    radius: float,
    path: ScanPath,
    vacuum_shape: tuple[int, int],
    descan: np.ndarray,
    background: float,
    microscope: Microscope,
    rng: np.random.Generator,
    fringe_planes: np.ndarray | None = None,
) -> tuple[np.ndarray, np.ndarray]:
    """Count the patterns of a scan and of a coarse one in vacuum.

    Lattice fringes are too fine to be interpolated: `fringe_planes` follow the `path` already.
    """
    (ny, nx), (height, width), counter = planes.shape[1:], slots.shape, microscope.counter

    def distort(first: int) -> None:
        part = planes[first : first + 256]  # some at a time, which bounds the memory
        part[:] = scanned(blurred(part, microscope), path)

    in_threads(distort, range(0, len(planes), 256))
    if fringe_planes is not None:
        planes += fringe_planes
    counting = bool(np.isfinite(microscope.dose))
    limit = (counter.limit or 65535) if counting else 0
    rate = microscope.dose / (np.pi * radius**2) if counting else 1.0
    if counting:
        full = sum(np.count_nonzero(part > limit / rate - background) for part in planes)
        brightest = (float(planes.max()) + background) * rate / microscope.dose
        warn_if_full(full / planes.size, brightest, limit)

    # Pixels that always read high, and those that read zero.
    number = min(counter.hot_pixels + counter.dead_pixels, height * width)
    bad = [
        divmod(int(position), width)
        for position in rng.choice(height * width, number, replace=False)
    ]
    levels = 4 * rate * rng.uniform(1, 4, counter.hot_pixels)
    if counting:
        levels = np.minimum(levels.astype(int) + 1, limit)
    readings = np.concatenate([levels, np.zeros(counter.dead_pixels)])

    seeds = rng.integers(1, 2**31 - 1, ny + vacuum_shape[0])
    empty = aperture.astype(np.float32)[:, None, None] * np.ones(vacuum_shape, np.float32)
    coarse = descan[:, :2] * (np.array([nx, ny]) / np.array(vacuum_shape)[::-1])

    def count(signal, gain, plane, seeds) -> np.ndarray:
        rows, columns = signal.shape[1:]
        out = np.empty((rows, columns, height, width), np.uint16 if counting else np.float32)

        def count_row(row: int) -> None:
            patterns = np.where(slots >= 0, signal[:, row].T[:, slots], 0)
            ix, iy = np.arange(columns) - (columns - 1) / 2, row - (rows - 1) / 2
            dx, dy = plane[:, :1] * ix + plane[:, 1:2] * iy
            moved = _shifted(np.ascontiguousarray(patterns), dx, dy)
            level = np.maximum(moved, 0) * gain[row] + background
            if counter.afterglow:
                level[1:] += counter.afterglow * (level[:-1].astype(np.float32) - level[1:])
            # Seeded per row: the counts do not depend on which thread takes it.
            draw = np.random.RandomState(seeds[row]).poisson
            for column, pattern in enumerate(level):
                out[row, column] = np.minimum(draw(rate * pattern), limit) if counting else pattern

        in_threads(count_row, range(rows))
        for (row, column), reading in zip(bad, readings, strict=False):
            out[:, :, row, column] = reading
        return out

    vacuum = count(empty, np.ones(vacuum_shape[0]), coarse, seeds[ny:])
    return count(planes, path.gain, descan, seeds[:ny]), vacuum


@compiled(nogil=True)
def _shifted(patterns, dx, dy):
    """Move each pattern right by its dx and down by its dy, Catmull-Rom; what comes in is dark."""
    n, height, width = patterns.shape
    out = np.zeros(patterns.shape, np.float32)
    for k in range(n):
        mx, my = int(np.floor(-dx[k])), int(np.floor(-dy[k]))
        fx, fy = np.float32(-dx[k] - mx), np.float32(-dy[k] - my)
        part = np.zeros((height, width))
        for i in range(-1, 3):
            weight, first, last = cubic_weight(fx, i), max(-mx - i, 0), min(width - mx - i, width)
            for y in range(height):
                for x in range(first, last):
                    part[y, x] += weight * patterns[k, y, x + mx + i]
        for i in range(-1, 3):
            weight = cubic_weight(fy, i)
            for y in range(max(-my - i, 0), min(height - my - i, height)):
                for x in range(width):
                    out[k, y, x] += weight * np.float32(part[y + my + i, x])
    return out
