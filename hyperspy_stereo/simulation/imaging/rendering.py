"""Contrast of a specimen in views: images of single incidences summed over detectors."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import product
from typing import Literal, get_args

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.checks import require
from hyperspy_stereo.simulation.contrast.columns import iterate_images
from hyperspy_stereo.simulation.imaging.detectors import Samples
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.imaging.view_geometry import ViewGeometry
from hyperspy_stereo.simulation.specimen import Specimen, SurfaceSpot

Signal = Literal["bright field", "dark field"]
# What decides how finely electrons are followed through the foil: the largest height of a slice in
# nm, and Poisson's ratio, None for that of the specimen.
Slicing = tuple[float, float | None]


def image_shape(specimen: Specimen, pixel_size: float) -> tuple[int, int]:
    """Rows and columns of an image of the specimen's whole field."""
    rows, columns = (max(round(side / pixel_size), 0) for side in specimen.size[::-1])
    if min(rows, columns) < 2:
        raise ValueError(
            f"a field of view of {specimen.size[0]:g} x {specimen.size[1]:g} nm has {columns} x "
            f"{rows} pixels of {pixel_size:g} nm: choose a smaller pixel_size."
        )
    return rows, columns


def detector_images(
    detectors: Sequence[Samples],
    shape: tuple[int, int],
    microscope: Microscope,
    signal: Signal,
    specimen: Specimen,
    slicing: Slicing,
) -> np.ndarray:
    """Images that detectors see of one exposure, without spots, blur and noise."""
    beam = _beam_index(signal)
    x, y = (np.arange(n) * microscope.pixel_size for n in shape[::-1])
    owner = np.repeat(np.arange(len(detectors)), [len(d.weights) for d in detectors])
    weights = np.concatenate([d.weights for d in detectors]).astype(np.float32)
    rays = np.tan(np.concatenate([d.incidence for d in detectors]) / 1000.0)
    out = np.zeros((len(detectors), *shape), np.float32)
    for depth, chosen in focus_groups(rays, specimen.thickness, microscope):
        for indices, *images in iterate_images(specimen, rays[chosen], x, y, depth, *slicing):
            for which, image in zip(chosen[indices], images[beam], strict=True):
                out[owner[which]] += weights[which] * image
    return out


def _beam_index(signal: Signal) -> int:
    """Which of the two images, bright and dark field, a signal is."""
    signals = get_args(Signal)
    require(signal in signals, "signal", '"bright field" or "dark field"', signal)
    return signals.index(signal)


def focus_groups(
    rays: np.ndarray, thickness: float, microscope: Microscope
) -> list[tuple[float, np.ndarray]]:
    """Group rays by the depth in nm at which they meet the axis."""
    size = np.linalg.norm(rays, axis=1)
    step = 0.04 * microscope.pixel_size / max(float(size.max()), 1e-9)
    defocus = microscope.spherical_aberration * 1e6 * size**2
    level = np.rint(defocus / step).astype(int)
    focus = microscope.focus_in(thickness)
    return [
        (float(focus - defocus[level == k].mean()), np.flatnonzero(level == k))
        for k in np.unique(level)
    ]


def tilted_images(
    geometry: ViewGeometry,
    deviations: np.ndarray,
    weights: np.ndarray,
    signal: Signal,
    specimen: Specimen,
    slicing: Slicing,
) -> np.ndarray:
    """Images of a tilted specimen, each a weighted mean over deviations (V, n) of s in 1/nm."""
    beam, depth = _beam_index(signal), geometry.zero_depth
    out = np.zeros((geometry.n_views, *geometry.shape), np.float32)
    for view, offsets in enumerate(deviations):
        x, y = geometry.entry(view, depth)
        rays = np.repeat(geometry.rays[view : view + 1], len(offsets), axis=0)
        for indices, *images in iterate_images(
            specimen, rays, x[0], y[:, 0], depth, *slicing, tilt=True, deviations=offsets
        ):
            out[view] += np.tensordot(weights[indices].astype(np.float32), images[beam], axes=1)
    return out


def spot_profiles(
    specimen: Specimen, geometry: ViewGeometry
) -> Iterator[tuple[SurfaceSpot, tuple, np.ndarray]]:
    """Each spot in each view: the index of a window, and in it 1 - r**2 within its ellipse."""
    for view, spot in product(range(geometry.n_views), specimen.spots):
        depth = float(specimen.thickness_at(*spot.centre)) if spot.on_exit else 0.0
        middle = geometry.project([[*spot.centre, depth - geometry.zero_depth]])[view, 0]
        reach = np.max(spot.radii) / geometry.pixel_size + 3
        left, top = np.maximum(middle - reach, 0).astype(int)
        right, bottom = np.maximum(middle + reach + 2, 0).astype(int)
        window = np.s_[top:bottom, left:right]
        x, y = geometry.entry(view, depth)
        dx, dy = x[window] - spot.centre[0], y[window] - spot.centre[1]
        c, s = np.cos(np.deg2rad(spot.azimuth)), np.sin(np.deg2rad(spot.azimuth))
        first, second = (c * dx + s * dy) / spot.radii[0], (c * dy - s * dx) / spot.radii[1]
        yield spot, (view, *window), np.clip(1 - (first**2 + second**2), 0, None)


def shade_spots(
    planes: np.ndarray, specimen: Specimen, rays: np.ndarray, microscope: Microscope
) -> None:
    """Darken the images of incidences `rays` (n, 2) in rad by the specimen's spots, in place."""
    sizes = np.linalg.norm(rays, axis=1).tolist()
    foci = np.array([microscope.focus_for(specimen.thickness, size) for size in sizes])
    for spot in specimen.spots:
        face = specimen.thickness_at(*spot.centre) if spot.on_exit else 0.0
        centres = (spot.centre - rays * (face - foci)[:, None]) / microscope.pixel_size
        a, b = np.asarray(spot.radii) / microscope.pixel_size
        _shade(planes, centres, a, b, np.deg2rad(spot.azimuth), float(spot.absorption))


@compiled()
def _shade(planes, centres, a, b, azimuth, absorption):
    """Darken the image of each detector pixel by a blob with semi-axes a and b, in place."""
    n, height, width = planes.shape
    c, s, reach = np.cos(azimuth), np.sin(azimuth), max(a, b)
    for slot in range(n):
        cx, cy = centres[slot, 0], centres[slot, 1]
        for y in range(max(int(cy - reach), 0), min(int(cy + reach) + 2, height)):
            for x in range(max(int(cx - reach), 0), min(int(cx + reach) + 2, width)):
                u, v = (c * (x - cx) + s * (y - cy)) / a, (c * (y - cy) - s * (x - cx)) / b
                rest = 1 - u * u - v * v
                if rest > 0:
                    planes[slot, y, x] *= max(1 - absorption * rest * rest, 0.0)
