"""Dislocation lines by a trained network: any size of image, any scale of lines."""

from __future__ import annotations

import os
import warnings
from collections.abc import Callable, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from scipy import ndimage as ndi
from skimage.morphology import skeletonize

from hyperspy_stereo.image.bad_pixels import despike, out_of_range
from hyperspy_stereo.image.boundaries import through_lines
from hyperspy_stereo.image.ground import levelled
from hyperspy_stereo.image.ridge_detector import RIM, SMALLEST, STRICT, check_image, live_image
from hyperspy_stereo.image.tiles import in_tiles, lines_back, resized
from hyperspy_stereo.lines.detection.adapted_look import Adaptation, split_state
from hyperspy_stereo.lines.detection.detector_weights import (
    KIND,
    DetectorWeights,
    calibrated,
    check_calibration,
    weights_name,
)
from hyperspy_stereo.lines.detection.doubting import find_doubted
from hyperspy_stereo.lines.detection.line_width import line_width
from hyperspy_stereo.lines.detection.network import Network, normalised
from hyperspy_stereo.lines.detection.polarity import AUTOMATIC, DARK, check_polarity, find_polarity
from hyperspy_stereo.lines.detection.second_look import (
    ENLARGEMENT,
    SECOND_WEIGHTS,
    equalise_contrast,
    merge_looks,
    resize_crests,
    with_smooth_fill,
)
from hyperspy_stereo.neural.device import checked_device
from hyperspy_stereo.neural.weights import file_of, load_weights, restore, stamp_of
from hyperspy_stereo.records.warning_classes import ImageQualityWarning

Maps = tuple[np.ndarray, np.ndarray]
Window = tuple[slice, slice]


class Detection(NamedTuple):
    """What the networks find in one image.

    Attributes
    ----------
    line, boundary : (H, W) float32 ndarray
        The probabilities of `unet_probability`.
    removed : (H, W) float32 ndarray
        The probability that lines had before they were removed as look-alikes; 0 elsewhere.
    scale : float
        The factor by which the image was enlarged.
    """

    line: np.ndarray
    boundary: np.ndarray
    removed: np.ndarray
    scale: float


def with_missed(maps: Maps, last: Maps, coarser: Callable[[int], Maps], live: np.ndarray) -> Maps:
    """Add lines that passes at coarser scales agree on, where the finer ones miss a good part."""
    fewest = 40  # px of line; fewer do not count

    def length(found: np.ndarray) -> int:
        """In px; of a few pixels their number, which is no smaller."""
        area = int(found.sum())
        return area if area <= fewest else int(skeletonize(found).sum())

    line, boundary = maps
    trusted = True  # as long as each pass found much more than the finer ones, or these nothing
    for number in range(2):
        known = (line > 0.6) & live
        away = ndi.distance_transform_edt(~known) if known.any() else np.full(known.shape, np.inf)
        # Noise is taken for faint lines, and what lies within 4 px of a known line is that line.
        others = (last[0] > 0.7) & live & (away > 4.0)
        seen, missed = length(known), length(others)
        if seen > fewest and missed <= fewest:
            break
        following = coarser(number)
        both = [0.5 * (a + b) for a, b in zip(last, following, strict=True)]
        new = live & (away > 2.0)  # lest known lines get thicker
        much = missed > max(0.25 * seen, fewest)
        if not (trusted and much):
            # Only pieces that are 60 px long, and certain all along.
            certain = (both[0] > 0.7) & new
            pieces, count = ndi.label(certain, np.ones((3, 3)))
            centre = skeletonize(certain)
            size = np.bincount(pieces[centre], minlength=count + 1)
            total = np.bincount(pieces[centre], both[0][centre], count + 1)
            new = ((size >= 60) & (total >= 0.97 * size))[pieces]
        trusted = trusted and (much or seen <= fewest)
        line = np.where(new, np.maximum(line, both[0]), line)
        boundary = np.where(new, both[1], boundary)
        last = following
    return line, boundary


def with_bundles(
    line: np.ndarray, boundary: np.ndarray, closer: Callable[[list[Window]], Maps]
) -> Maps:
    """Find lines in what was taken for the fringes of a fault, by a closer view of it."""
    # Connected regions of boundaries that are thick somewhere: thin ones hold no bundle. Beyond the
    # edge of the view a region goes on.
    likely = boundary > 0.15
    depth = ndi.distance_transform_edt(np.pad(likely, 1, mode="edge"))[1:-1, 1:-1]
    numbers, _ = ndi.label(likely)
    regions = np.isin(numbers, np.setdiff1d(numbers[depth > 6.0], 0))
    if not regions.any():
        return line, boundary
    regions = ndi.binary_dilation(regions, iterations=6)
    # Rectangles around the regions and 24 px of context, joined until none overlap.
    windows = [
        tuple(slice(max(side.start - 24, 0), side.stop + 24) for side in window)
        for window in ndi.find_objects(ndi.label(regions)[0])
    ]
    while True:
        covered = np.zeros(regions.shape, bool)
        for window in windows:
            covered[window] = True
        joined = ndi.find_objects(ndi.label(covered)[0])
        if len(joined) == len(windows):
            break
        windows = joined
    means = [0.5 * (a + b) for a, b in zip((line, boundary), closer(joined), strict=True)]
    line = np.where(regions, np.maximum(line, means[0]), line)
    return line, np.where(regions, means[1], boundary)


LARGEST_SCALE = 2.0  # that is tried without being asked for
# Lines of these widths, px, are seen well as they are; others are brought to the best one.
SEEN_WELL, BEST_WIDTH = (2.5, 7.0), 5.0
LEFT_RIGHT, UPSIDE_DOWN, HALF_TURN = np.s_[:, ::-1], np.s_[::-1], np.s_[::-1, ::-1]
MIN_LIKENESS = 0.5  # to the images of adapted weights, below which a detection warns


def unet_probability(
    image: np.ndarray,
    weights: DetectorWeights | str | os.PathLike | None = None,
    scales: str | float | Sequence[float] = "auto",
    augment: bool = False,
    valid: np.ndarray | None = None,
    device: str | None = None,
    straight_boundaries: bool = True,
    bundles: bool = True,
    second_look: bool = False,
    polarity: str = AUTOMATIC,
) -> Maps:
    """Calibrated probabilities of dislocation lines and of boundaries in one view.

    A residual U-Net sees the view in tiles that fade into each other. Where the lines it finds
    are wider or narrower than those it sees well (2.5 to 7 px), the view is resampled and seen
    again. The answer is the mean of that pass and two at neighbouring scales, for which the view is
    mirrored and an uneven background removed: what is wrong in one pass is seldom wrong in all.
    Nothing has to be set by hand.

    Parameters
    ----------
    image : (H, W)
        One view, real and finite, at least 32 px a side. Scale and offset do not matter.
    weights : DetectorWeights, str or path, optional
        Shipped weights or a ``.safetensors`` file of your own; by default
        ``DetectorWeights.DEFAULT``. Weights from ``adapt()`` answer as their starting weights do,
        with a warning, if the image is unlike those that they were adapted to.
    scales : "auto", float or sequence of float, default "auto"
        "auto": by the width of the lines, and 0.75 and 1.15 times that. Numbers: the view is
        enlarged by each of them, and the mean taken; 1 is as it is.
    augment : bool, default False
        Five more passes, mirrored and at other scales, in the mean: slower, a little
        better.
    valid : (H, W) bool, optional
        Pixels that hold data; no line is found elsewhere. By default all but constant rims.
    device : str, optional
        Where torch computes, for example "cuda"; by default the CPU.
    straight_boundaries : bool, default True
        What runs straight from one edge of the view to another counts as a boundary or a trace,
        unless the network was sure of it: see `image.boundaries.through_lines`. False for
        views of long straight dislocations, such as misfit dislocations.
    bundles : bool, default True
        Look once more, enlarged, at what may be the fringes of a fault, in case it is a bundle of
        lines. Only with ``scales="auto"``. Takes up to half of the time where there are many.
    second_look : bool, default False
        Let a second network, trained on strained foils, see the view enlarged. It traces fine
        arrays such as pile-ups, and a third moves slip traces, fringes, curtains and particles
        to the boundaries. Only with ``scales="auto"``. A ``Micrograph`` turns it on by default.
    polarity : {"auto", "dark", "bright"}, default "auto"
        Whether lines are darker or brighter than their background; "auto" reads it from the lines
        of the view. Bright lines are inverted for the networks, which know dark ones best. Only a
        network that you have trained yourself sees the view as it is given.

    Returns
    -------
    line : (H, W) float32 in [0, 1]
        Probability of a dislocation line, about 3 px wide along each. Zeros where the image is
        constant. `detector_weights.thresholds` gives the levels of lines and candidates.
    boundary : (H, W) float32 in [0, 1]
        Probability of a grain boundary, a fault's fringes or another extended thing.

    Raises
    ------
    ValueError
        If the image is not 2D, too small or not finite; an option is unknown; the weights cannot
        be used (:func:`~hyperspy_stereo.neural.weights.load_weights` says why).
    TypeError
        If the image is complex or not numeric, or `weights` is no name or path.

    References
    ----------
    O. Ronneberger et al., MICCAI (2015) 234 (U-Net); C. Guo et al., Proc. ICML (2017) 1321
    (calibration).

    Examples
    --------
    >>> line, boundary = unet_probability(np.random.default_rng(0).random((60, 80)))
    >>> line.shape, boundary.dtype
    ((60, 80), dtype('float32'))
    """
    options = scales, augment, valid, device, straight_boundaries, bundles, second_look, polarity
    detection = detect_image(image, weights, *options)
    return detection.line, detection.boundary


def detect_image(
    image: np.ndarray,
    weights: DetectorWeights | str | os.PathLike | None = None,
    scales: str | float | Sequence[float] = "auto",
    augment: bool = False,
    valid: np.ndarray | None = None,
    device: str | None = None,
    straight_boundaries: bool = True,
    bundles: bool = True,
    second_look: bool = False,
    polarity: str = AUTOMATIC,
) -> Detection:
    """Return all that is found in an image; the arguments are those of `unet_probability`."""
    image = check_image(image)
    factors = _checked_scales(scales, image.shape)
    network, info = _detector(weights, device)
    tables = _calibrations(info)
    if check_polarity(polarity) == AUTOMATIC:
        polarity = find_polarity(image, valid, device).name
    sign = 1 if polarity == DARK else -1
    with_dark_lines, dead = live_image(sign * image, valid)
    if dead.all():
        line, boundary, removed = np.zeros((3, *image.shape), np.float32)
        return Detection(line, boundary, removed, 1.0)
    if out_of_range(with_dark_lines):  # a few hot pixels would set the scale of the whole view
        with_dark_lines = despike(with_dark_lines)
    # A network that has learned from a user's images knows them as they are.
    as_given = sign * with_dark_lines
    is_shipped = info["name"] in [each.value for each in DetectorWeights]
    image = with_dark_lines if is_shipped or network.adapted is not None else as_given
    # Not along the edge of a dead area.
    live = ndi.distance_transform_edt(~dead) > RIM if dead.any() else ~dead

    def shape_at(factor: float) -> tuple[int, int]:
        height, width = (max(SMALLEST, round(n * factor)) for n in image.shape)
        return height, width

    def within(factor: float, most: float = LARGEST_SCALE) -> float:
        """The nearest scale that leaves enough pixels and does not take too many."""
        return float(np.clip(factor, max(0.2, SMALLEST / min(image.shape)), most))

    def probabilities(view: np.ndarray) -> Maps:
        return tuple(in_tiles(network, normalised(view), multiple=network.multiple))

    def at_scale(factor: float, flip: Any = np.s_[:], even: bool = False) -> Maps:
        """Of the view enlarged by a factor, maybe mirrored, on the grid of the view."""
        # No quarter turns: the noise of a scan runs along its rows, and the network knows that.
        view = np.ascontiguousarray(image[flip])
        view = view if factor == 1 else resized(view, shape_at(factor))
        line, boundary = probabilities(levelled(view) if even else view)
        if factor != 1:
            line, boundary = lines_back(line, image.shape, factor), resized(boundary, image.shape)
        return line[flip], boundary[flip]

    factor, found = 1.0, None
    if factors is None:
        # Where no line is found, there may be wide ones, which only a smaller view shows.
        found = at_scale(1.0)
        width = own = line_width(image, np.where(live, found[0], 0), STRICT)
        for smaller in (0.5, 0.25):
            if width is None and min(image.shape) * smaller >= 2 * SMALLEST:
                small = resized(image, shape_at(smaller))
                wide = line_width(small, probabilities(small)[0], STRICT)
                width = (
                    wide / smaller if wide is not None and wide / smaller > SEEN_WELL[1] else None
                )
        if width is not None and not SEEN_WELL[0] <= width <= SEEN_WELL[1]:
            factor = within(BEST_WIDTH / width)
            # Even then the first pass helps to tell lines from mottle, unless it was far off.
            found = found if own is not None and factor > 0.5 else None
        # A mean of several passes is steadier than any of them.
        seen = [
            at_scale(within(nearby * factor), flip, even=True)
            for nearby, flip in ((0.75, LEFT_RIGHT), (1.15, UPSIDE_DOWN))
        ]
    else:
        factor, seen = factors[0], [at_scale(f) for f in factors[1:]]
    if found is None or factor != 1:
        seen.append(at_scale(factor))
    if found is not None:
        seen.append(found)
    if augment:
        seen += [at_scale(factor, flip) for flip in (LEFT_RIGHT, UPSIDE_DOWN, HALF_TURN)]
        seen += [at_scale(f) for f in sorted({within(factor * b, 4.0) for b in (0.75, 1.4)})]
    # Resampling may round to less than nothing.
    line, boundary = (np.mean(maps, axis=0).clip(0, 1) for maps in zip(*seen, strict=True))

    def closer(windows: list[Window]) -> Maps:
        """Within windows of the view, enlarged beyond the best scale: fringes stay fringes."""
        enlarged = resized(image, shape_at(factor * 1.5))
        times = np.divide(enlarged.shape, image.shape)
        channels, grid = normalised(enlarged), network.multiple
        line, boundary = (np.zeros(enlarged.shape, np.float32) for _ in range(2))
        for window in windows:
            # The network halves its resolution: windows start where its coarsest grid does.
            part = tuple(
                slice(int(s.start * k) // grid * grid, int(s.stop * k) + 1)
                for s, k in zip(window, times, strict=True)
            )
            line[part], boundary[part] = in_tiles(network, channels[:, *part], multiple=grid)
        return lines_back(line, image.shape, factor * 1.5), resized(boundary, image.shape)

    if factors is None:
        line, boundary = with_missed(
            (line, boundary), seen[0], lambda n: at_scale(within(factor * 0.75 ** (n + 2))), live
        )
        if bundles:
            line, boundary = with_bundles(line, boundary, closer)
    line, boundary = calibrated(line, tables[0]), calibrated(boundary, tables[1])
    first_line = line
    if second_look and factors is None:
        filled = with_smooth_fill(with_dark_lines, dead)
        enlarged = resized(filled, shape_at(factor * ENLARGEMENT))
        line, boundary = merge_looks((line, boundary), look_again(enlarged, SECOND_WEIGHTS, device))
        is_doubted = find_doubted(resized(filled, shape_at(factor)), line, device)
        boundary = np.where(is_doubted, np.maximum(line, boundary), boundary)
        line = np.where(is_doubted, 0, line)
    if network.adapted is not None:
        line, boundary = _with_adapted(as_given, (line, boundary), factor, network, info)
    line = np.where(live, line, 0).astype(np.float32)
    boundary = np.where(live, boundary, 0).astype(np.float32)
    if straight_boundaries:
        through = through_lines(line, boundary)
        boundary = np.where(through, np.maximum(line, boundary), boundary)
        line = np.where(through, 0, line)
    removed = np.where(live & (line == 0), first_line, 0).astype(np.float32)
    return Detection(line, boundary, removed, factor)


def _with_adapted(
    image: np.ndarray, maps: Maps, factor: float, network: Network, info: dict[str, Any]
) -> Maps:
    """Merge the answer of an adapted network into the maps, as far as it knows such images."""
    assert network.adapted is not None
    adaptation = Adaptation.from_info(info)
    likeness = adaptation.likeness(network.appearance(normalised(image)))
    if likeness < MIN_LIKENESS:
        warnings.warn(
            f"The image is unlike those that {info['name']!r} was adapted to, so the starting "
            "weights decide. To change that, give adapt() such an image too, among the labels or "
            "as unlabelled=.",
            ImageQualityWarning,
            stacklevel=4,
        )
    if likeness == 0:
        return maps
    return adaptation.merge(maps, look_adapted(image, factor, network.adapted), likeness)


def adapted_channels(image: np.ndarray, factor: float) -> np.ndarray:
    """Return the input of an adapted network, for an image that is detected at scale `factor`."""
    height, width = (max(SMALLEST, round(n * factor * ENLARGEMENT)) for n in image.shape)
    return normalised(resized(image, (height, width)))


def look_adapted(image: np.ndarray, factor: float, network: Network) -> Maps:
    """Return an adapted network's probabilities of lines and boundaries, on the image's grid."""
    channels = adapted_channels(image, factor)
    upright = in_tiles(network, channels, multiple=network.multiple)
    rotated = in_tiles(network, channels[:, *HALF_TURN], multiple=network.multiple)
    line, boundary = 0.5 * (upright + rotated[:, *HALF_TURN])
    shape = (image.shape[0], image.shape[1])
    if factor * ENLARGEMENT > 1:
        line = resize_crests(line, shape)
    else:
        line = lines_back(line, shape, factor * ENLARGEMENT)
    return line, resized(boundary, shape).clip(0, 1)


def prepared_image(image: np.ndarray, valid: np.ndarray | None = None) -> np.ndarray:
    """Return an image as the networks see it: dead areas filled, and without hot pixels."""
    image, _ = live_image(check_image(image), valid)
    return despike(image) if out_of_range(image) else image


def likeness_of(
    views: np.ndarray, weights: Any, valid: np.ndarray | None = None, device: str | None = None
) -> list[float] | None:
    """Return how far adapted weights apply to each view, 0 to 1; None for other weights."""
    network, info = _detector(weights, device)
    if network.adapted is None:
        return None
    adaptation = Adaptation.from_info(info)
    appearances = [network.appearance(normalised(prepared_image(view, valid))) for view in views]
    return [adaptation.likeness(appearance) for appearance in appearances]


def look_again(image: np.ndarray, weights: str | os.PathLike, device: str | None = None) -> Maps:
    """Return the calibrated probabilities of lines and boundaries from a second look's network."""
    network, info = _detector(weights, device)
    channels = normalised(equalise_contrast(image))
    line, boundary = in_tiles(network, channels, multiple=network.multiple)
    line_table, boundary_table = _calibrations(info)
    return calibrated(line, line_table), calibrated(boundary, boundary_table)


def detector_info(
    weights: DetectorWeights | str | os.PathLike | None = None,
) -> tuple[Path, dict[str, Any]]:
    """Absolute path of `weights`, as in :func:`unet_probability`, and the content of their JSON.

    Raises
    ------
    ValueError, TypeError
        If the weights cannot be used.
    """
    path = file_of(weights_name(weights), KIND).resolve()
    _, info = _detector(path, None)
    _calibrations(info)
    return path, dict(info)


def _detector(
    weights: DetectorWeights | str | os.PathLike | None, device: str | None
) -> tuple[Network, dict[str, Any]]:
    """The network of some weights; read once in a process, and again if a file of it changes."""
    path = file_of(weights_name(weights), KIND)
    return _built(path, stamp_of(path), checked_device(device))


@lru_cache(maxsize=4)
def _built(path: Path, stamp: tuple[int, ...], device: str) -> tuple[Network, dict[str, Any]]:
    from hyperspy_stereo.neural.unet import ResidualUNet, folded

    state, info = load_weights(path, KIND)
    try:
        module = ResidualUNet(**info["architecture"])
    except TypeError as error:
        raise ValueError(
            f"{path.stem}.json gives the architecture {info['architecture']}, which is none of "
            f"ResidualUNet ({error}): save the weights with network.architecture."
        ) from error
    if (module.inputs, module.outputs) != (2, 2):
        raise ValueError(
            f"{path.stem} takes {module.inputs} channels and gives {module.outputs}; a detector "
            "takes the two of normalised() and gives lines and boundaries."
        )
    start_state, adapted_state = split_state(state)
    restore(module, start_state, path.stem)
    network = Network(folded(module), device)
    if adapted_state:
        Adaptation.from_info(info)  # refuses a damaged entry before any work is done
        restore(module, adapted_state, path.stem)
        network.adapted = Network(folded(module), device)
    return network, info


def _calibrations(info: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """The tables for lines and boundaries that the weights' JSON gives, if any."""
    tables = info.get("calibration") or {}
    if not isinstance(tables, dict) or set(tables) - {"line", "boundary"}:
        raise ValueError(
            f"{info['name']}.json gives the calibration {tables!r}; a mapping with 'line' and "
            "'boundary' is needed, or none at all."
        )
    return check_calibration(tables.get("line")), check_calibration(tables.get("boundary"))


def _checked_scales(
    scales: str | float | Sequence[float], shape: tuple[int, int]
) -> list[float] | None:
    """The scales asked for, or None for "auto"."""
    if isinstance(scales, str):
        if scales == "auto":
            return None
    else:
        try:
            factors = [float(s) for s in np.atleast_1d(scales).ravel()]
        except (TypeError, ValueError):
            factors = []
        smallest = SMALLEST / min(shape)
        if factors and all(smallest <= f <= 2 * LARGEST_SCALE for f in factors):
            return factors
    raise ValueError(
        f"scales is {scales!r}; it must be 'auto', or factors by which to enlarge the view, from "
        f"{SMALLEST / min(shape):.2g} (at least {SMALLEST} px a side) to {2 * LARGEST_SCALE:g}."
    )
