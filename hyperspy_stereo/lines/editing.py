"""Corrections by hand: lines of a network are drawn, joined and cut where a view shows them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage
from scipy.ndimage import gaussian_filter, gaussian_filter1d
from scipy.special import expit
from scipy.stats import median_abs_deviation

from hyperspy_stereo.geometry.polyline import bridge, tangents
from hyperspy_stereo.lines.fit.refined_network import refine_network
from hyperspy_stereo.lines.fit.reprojection import Projection, in_space
from hyperspy_stereo.lines.record.parts import hand_on_point_values
from hyperspy_stereo.lines.record.point_values import UNKNOWN
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines, LineSet

# px from a line within which a click means it.
REACH = 12.0
WINDOW_MARGIN_PX = 40
HALF_WIDTH_PX = 40  # of the strip along the line, whose margins show the noise
BLOCK_PX = 8  # stretches of this length count as independent
LINE_SIGMAS_PX = (1.5, 3.0, 6.0)
# A path that follows the strongest ridge of pure noise reaches about this many sigma.
CHANCE_SIGNIFICANCE = 4.0


@dataclass(frozen=True, eq=False)
class EditedViews:
    """The V views that corrected lines are fitted to; the first one is shown."""

    images: np.ndarray  # (V, H, W)
    incidence: np.ndarray  # (V, 2), mrad
    azimuth: float = 0.0  # of the Kikuchi line in the views, degrees


def line_at(network: LineSet, views: EditedViews, place: ArrayLike) -> tuple[int, int]:
    """Number of the line nearest to a place (x, y) in the first view, px, and of its point."""
    x, y = np.asarray(place, dtype=float)
    if network.n_lines:
        seen = np.concatenate(network.reproject(views.incidence[0]))
        far = np.hypot(*(seen - (x, y)).T)
        point = int(far.argmin())
        if far[point] <= REACH:
            return int(network.line_index[point]), point
    raise ValueError(f"No line lies within {REACH:g} px of x = {x:.0f}, y = {y:.0f}.")


def band_corners(start: ArrayLike, end: ArrayLike, edge: ArrayLike) -> np.ndarray:
    """Return the closed outline (5, 2) of a band from `start` to `end`, through `edge`."""
    along = np.subtract(end, start)
    normal = along[::-1] * (-1, 1) / max(float(np.hypot(*along)), 1.0)
    across = normal * (normal @ np.subtract(edge, start))
    return np.add(start, [across, along + across, along - across, -across, across])


def ridge_path(image: np.ndarray, start: ArrayLike, end: ArrayLike) -> np.ndarray:
    """Follow a dark or bright line in an image from one place (x, y) to another; (n, 2), px."""
    from skimage.filters import sato
    from skimage.graph import route_through_array

    # Only a window around both ends is searched: a line hardly bows out by more than its chord.
    ends = np.clip(np.rint(np.array([start, end]))[:, ::-1], 0, np.subtract(image.shape, 1)).astype(
        int
    )
    margin = int(0.6 * np.hypot(*np.ptp(ends, axis=0))) + WINDOW_MARGIN_PX
    corner, beyond = np.maximum(ends.min(axis=0) - margin, 0), ends.max(axis=0) + margin
    image = image[corner[0] : beyond[0], corner[1] : beyond[1]].astype(np.float32)
    filled = np.where(np.isfinite(image), image, np.nanmedian(image))
    flat = filled - gaussian_filter(filled, 10.0)
    ridge = np.maximum(*(sato(flat, (1.5, 2.5), black_ridges=dark) for dark in (True, False)))
    ridge /= np.percentile(ridge, 99) or 1.0
    cost = 1 / (0.05 + np.clip(ridge, 0, 1))
    steps, _ = route_through_array(cost, ends[0] - corner, ends[1] - corner, geometric=True)
    path = (np.array(steps, dtype=float) + corner)[:, ::-1]
    if len(path) < 10:
        raise ValueError("A line is at least 10 px long: click farther along it.")
    # Steps from pixel to pixel disappear, the ends stay.
    smooth = gaussian_filter1d(path, 2.0, axis=0, mode="nearest")
    smooth[[0, -1]] = path[[0, -1]]
    return smooth


def with_drawn_line(
    network: AnyLines, views: EditedViews, start: ArrayLike, end: ArrayLike
) -> AnyLines:
    """Add the line that the first view shows between two places, at the depth of all views."""
    path = ridge_path(views.images[0], start, end)
    depth = network.points[:, 2] / network.pixel_size
    per_depth = network.view_geometry.disparity_per_depth
    # Anywhere between the other lines, and at least 4 px of disparity to each side.
    middle = float(np.median(depth)) if len(depth) else 0.0
    range_ = max(float(np.ptp(depth)) if len(depth) else 0.0, 8 / per_depth)
    reference = tuple(views.incidence[0])
    frame = Projection(network.geometry, network.image_centre, reference, views.azimuth)
    xyz = in_space(np.column_stack([path, np.full(len(path), middle)]), frame)
    sigma = np.full(len(xyz), range_ / 2 * network.pixel_size)
    result = _fitted(network, views, xyz * network.pixel_size, sigma, np.ones(len(xyz)))
    paths = [result.reproject(incidence)[-1] for incidence in views.incidence]
    confidence = drawn_confidence(views.images, paths)
    result.confidence[-len(xyz) :] = confidence
    if confidence < 0.5:
        report_doubt(
            f"The views do not both show a line there: the drawn one has a confidence of "
            f"{confidence:.2f}, and its depth may be wrong. undo() takes it back.",
            ImageQualityWarning,
        )
    return result


def with_joined_lines(
    network: AnyLines, views: EditedViews, first: ArrayLike, second: ArrayLike
) -> AnyLines:
    """Join the two lines whose ends are nearest to two places in the first view."""
    starts = np.flatnonzero(np.diff(network.line_index, prepend=-1))
    ends = np.concatenate([starts, np.append(starts[1:], len(network.points)) - 1])
    number = network.line_index[ends]
    seen = np.concatenate([*network.reproject(views.incidence[0]), np.zeros((0, 2))])[ends]
    parts: list[np.ndarray] = []
    for place, name in ((first, "first"), (second, "second")):
        far = np.hypot(*(seen - np.asarray(place, dtype=float)).T)
        if parts:  # another line: after a cut its end lies next to that of the first
            far[number == network.line_index[parts[0][0]]] = np.inf
        if not (far <= REACH).any():
            raise ValueError(f"No end of a line lies within {REACH:g} px of the {name} position.")
        end = ends[far.argmin()]
        own = np.flatnonzero(network.line_index == network.line_index[end])
        # The first part ends there, the second begins.
        parts.append(own if (end == own[-1]) == (not parts) else own[::-1])
    ends = np.array([parts[0][-1], parts[1][0]])
    gap = bridge(network.points[ends[0]], network.points[ends[1]], network.pixel_size)
    unsure = np.full(len(gap), 2 * network.sigma[ends].max())
    points = np.concatenate([network.points[parts[0]], gap, network.points[parts[1]]])
    sigma = np.concatenate([network.sigma[parts[0]], unsure, network.sigma[parts[1]]])
    kept = np.ones(len(network.points), bool)
    kept[np.concatenate(parts)] = False
    # What is joined is not left out.
    others = network.keep(kept).replaced(rejected=network._rejected)
    bridged = np.full(len(gap), network.confidence[ends].min())
    confidence = np.concatenate(
        [network.confidence[parts[0]], bridged, network.confidence[parts[1]]]
    )
    return _fitted(others, views, points, sigma, confidence)


def _fitted(
    network: AnyLines,
    views: EditedViews,
    points: np.ndarray,
    sigma: np.ndarray,
    confidence: np.ndarray,
) -> AnyLines:
    """The network with one more line, whose depth alone is fitted."""
    number = network.n_lines
    more = network.replaced(
        points=np.concatenate([network.points, points]),
        line_index=np.append(network.line_index, np.full(len(points), number)),
        sigma=np.concatenate([network.sigma, sigma]),
        confidence=np.append(network.confidence, confidence),
    )
    sources = np.append(np.arange(len(network.points)), np.full(len(points), UNKNOWN))
    hand_on_point_values(network, more, sources)
    return refine_network(
        more, views.images, views.incidence, views.azimuth, only=np.array([number])
    )


def drawn_confidence(images: np.ndarray, paths: Sequence[np.ndarray]) -> float:
    """Return the probability that a line is there, from its paths (n, 2) in images (V, H, W).

    Both halves of the views must show it: the first was searched for it, and a line without a
    counterpart has no depth.
    """
    significance = np.array([_significance(*view) for view in zip(images, paths, strict=True)])
    halves = np.array_split(significance, 2)
    # Noise alone adds about 1 to each square.
    combined = [np.sqrt(max(np.sum(half**2) - 2 * (len(half) - 1), 0)) for half in halves]
    return float(expit(2 * (min(combined) - CHANCE_SIGNIFICANCE)))


def _significance(image: np.ndarray, path: np.ndarray) -> float:
    """Return the contrast of a ridge or trough along a path over its error, at the best width."""
    normal = tangents(path)[:, ::-1] * (-1, 1)
    across = np.arange(-HALF_WIDTH_PX, HALF_WIDTH_PX + 1)
    positions = path[:, None] + across[:, None] * normal[:, None]
    filled = np.where(np.isfinite(image), image, np.nanmedian(image)).astype(float)
    strip = ndimage.map_coordinates(filled, positions.T[::-1], order=1, mode="mirror").T
    n_blocks = max(len(path) // BLOCK_PX, 1)
    blocks = np.array([block.mean(axis=0) for block in np.array_split(strip, n_blocks)])
    best = 0.0
    for sigma in LINE_SIGMAS_PX:
        ridge = ndimage.gaussian_filter1d(blocks, sigma, order=2)
        noise = median_abs_deviation(ridge, axis=None, scale="normal") / np.sqrt(n_blocks)
        contrast = np.abs(ridge.mean(axis=0))[np.abs(across) <= 1].max()
        best = max(best, contrast / max(noise, 1e-9 * np.ptp(strip), 1e-30))
    return best
