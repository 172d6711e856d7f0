"""Registers images by the texture of the foil's faces, which also gives those faces.

Two flattened images correlate at two shifts, one for each face, and their distance is the parallax
of the thickness. Each peak may be lost in the noise, but all pairs of images share the few
unknowns. Lengths are in px of the flattened images.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import combinations
from typing import NamedTuple

import numpy as np
from scipy import ndimage, optimize, signal
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.images.placement import Placement

THICKNESS_RANGE_NM = (50.0, 2000.0)
MIN_PARALLAX_PX = 3.5  # of the thickness, between two usual images: nearer peaks are one
MAX_SMEAR_PX = 2.0  # of a peak, by the errors of the angles; it limits the area that is searched
MAX_PARALLAX_PER_FIELD = 0.5  # of the thickness, between two usual images
THICKNESS_STEP_PX = 1.0  # of parallax, between the images that are tilted most
LINE_WEIGHT = 0.5  # of the mean correlation between the two peaks, which lines give
N_STARTS, N_POLISHED = 2, 3
SAME_SHIFT_PX = 3.0
# Errors of the notes, and of a flat foil.
ROTATION_SIGMA_RAD, INCLINATION_SIGMA, WEDGE_SIGMA = np.radians(0.6), 0.06, 0.06
MAX_MOVE_SIGMAS = 3.0
MOVE_SIGMA_PX = 2.0  # of the shifts and the thickness that a search has found
PRODUCT_LOG_ODDS = 0.03  # of the product of two textures at one pixel
UPSAMPLING, MAX_POINTS, MAX_EVALUATIONS = 4, 20_000, 20


class TextureRegistration(NamedTuple):
    """A `placement`, and the significance of what it says, in standard deviations.

    `by_face` (2,) is how far the correlation at each face exceeds that beside it, as lines
    correlate at all depths. `by_image` (S,) is the correlation of each image with the others.
    `cohesion` is the mean correlation across the weakest division of the images into two groups,
    relative to that of all pairs: it is low if each group is in register only by itself.
    """

    placement: Placement
    by_face: np.ndarray
    by_image: np.ndarray
    cohesion: float


def register_by_texture(
    textures: Sequence[np.ndarray],
    start: Placement,
    max_shift: int,
    thickness_range: tuple[float, float] = THICKNESS_RANGE_NM,
) -> TextureRegistration:
    """Search all shifts up to `max_shift` from a start, and a range of thicknesses in nm."""
    smear_per_px = INCLINATION_SIGMA * start.max_parallax + ROTATION_SIGMA_RAD
    radius = int(min(MAX_SMEAR_PX / smear_per_px + max_shift, 0.6 * start.field_px))
    correlations = _Correlations(start.flatten(textures, radius), start.parallax, max_shift)
    thicknesses = _list_thicknesses(start, thickness_range)
    solutions = [each for thickness in thicknesses for each in correlations.search(thickness)]
    fit = _TextureFit(textures)
    candidates = [
        fit.polish(start.shifted(shifts, (-thickness / 2, thickness / 2)), radius)
        for thickness, shifts in _choose_distinct(solutions, start.max_parallax)
    ]
    placement = max(candidates, key=lambda each: each[0])[1]
    placement = _with_clearest_faces(textures, placement, radius)
    placement = fit.polish(placement, radius)[1]
    while radius < start.field_px / 2:  # small errors of the angles show only far from the origin
        radius *= 2
        placement = fit.polish(placement, min(radius, int(0.6 * start.field_px)))[1]

    beside = MIN_PARALLAX_PX * start.step / start.usual_parallax
    at_faces, *others = (fit.correlations(placement.lowered(each)) for each in (0, -beside, beside))
    n_images = len(textures)
    by_face = (at_faces - np.mean(others, axis=0)).sum(axis=(1, 2))
    by_image = at_faces.sum(axis=(0, 1)) / np.sqrt(2 * (n_images - 1))
    by_face /= np.sqrt(2 * n_images * (n_images - 1))
    return TextureRegistration(
        placement, by_face, by_image, _measure_cohesion(at_faces.sum(axis=0))
    )


def _measure_cohesion(correlations: np.ndarray) -> float:
    """Return `TextureRegistration.cohesion` for the correlations (S, S) of all pairs."""
    n_images = len(correlations)
    of_all_pairs = correlations.sum() / (n_images * (n_images - 1))
    groups = np.arange(n_images) == np.arange(n_images)[:, None]
    across = []
    # Each group grows by the image that correlates best with it.
    for _ in range(n_images - 1):
        with_group = np.where(groups, -np.inf, groups @ correlations / groups[0].sum())
        across.append(np.mean(with_group, axis=1, where=~groups).min())
        groups[np.arange(n_images), with_group.argmax(axis=1)] = True
    return float(min(across) / max(of_all_pairs, 1e-9))


def _list_thicknesses(start: Placement, limits_nm: tuple[float, float]) -> np.ndarray:
    smallest = max(MIN_PARALLAX_PX / start.usual_parallax, limits_nm[0] / start.step)
    in_field = MAX_PARALLAX_PER_FIELD * start.field_px / start.usual_parallax
    largest = min(in_field, limits_nm[1] / start.step)
    step = THICKNESS_STEP_PX / start.max_parallax
    return np.arange(smallest, max(largest, smallest) + step, step)


def _with_clearest_faces(
    textures: Sequence[np.ndarray], placement: Placement, radius: int
) -> Placement:
    """Keep the shifts, and look at all depths for the two planes that are most clearly in focus.

    One strong face is enough to give the shifts, and the other may then have been missed.
    """
    thicknesses = _list_thicknesses(placement, THICKNESS_RANGE_NM)
    step = THICKNESS_STEP_PX / placement.max_parallax / 2
    depths = np.arange(-1.5 * thicknesses[-1], 1.5 * thicknesses[-1], step)
    level = placement.levelled()
    focus = _Correlations(level.flatten(textures, radius), level.parallax, 0).focus(depths)
    beside = round(MIN_PARALLAX_PX / placement.usual_parallax / step)
    sharpness = focus - (np.roll(focus, beside) + np.roll(focus, -beside)) / 2
    first = depths[sharpness.argmax()]
    gaps = np.abs(depths - first)
    is_apart = (gaps >= thicknesses[0]) & (gaps <= thicknesses[-1])
    second = depths[np.where(is_apart, sharpness, -np.inf).argmax()]
    faces = placement.step * np.sort([first, second])
    parallax_nm = np.abs(faces - placement.faces[:, 0]).max() * placement.max_parallax
    if parallax_nm < SAME_SHIFT_PX * placement.step:
        return placement
    return level.shifted(np.zeros((len(textures), 2)), faces / placement.step)


def _choose_distinct(solutions: list[tuple], max_parallax: float) -> list[tuple[float, np.ndarray]]:
    """Return thickness and shifts of the best solutions that differ from each other."""
    distinct: list[tuple[float, np.ndarray]] = []
    for _, thickness, shifts in sorted(solutions, key=lambda each: -each[0]):
        is_new = all(
            max(max_parallax * abs(thickness - known), np.abs(shifts - known_shifts).max())
            > SAME_SHIFT_PX
            for known, known_shifts in distinct
        )
        if is_new and len(distinct) < N_POLISHED:
            distinct.append((thickness, shifts))
    return distinct


class _Correlations:
    """The correlations of all pairs of flattened textures, in units of their noise."""

    def __init__(self, flattened: np.ndarray, parallax: np.ndarray, max_shift: int) -> None:
        self._parallax, self._max_shift = parallax, max_shift
        self._by_pair = {}
        for one, other in combinations(range(len(flattened)), 2):
            correlation = signal.correlate(flattened[other], flattened[one], "full", "fft")
            self._by_pair[one, other] = correlation / _noise_of(flattened[one], flattened[other])

    def focus(self, depths: np.ndarray) -> np.ndarray:
        """Return the sum of the correlations of all pairs at some depths, without any shift."""
        total = np.zeros(len(depths))
        for (one, other), correlation in self._by_pair.items():
            lags = np.outer(self._parallax[other] - self._parallax[one], depths)
            total += ndimage.map_coordinates(
                correlation, lags[::-1] + len(correlation) // 2, order=1
            )
        return total

    def search(self, thickness: float) -> Iterator[tuple[float, float, np.ndarray]]:
        """Yield the score, the thickness and the shifts (S, 2) that greedy searches find."""
        tables = self._tables(thickness)
        n_images, width = len(self._parallax), 2 * self._max_shift + 1

        def scores(number: int, placed: dict[int, np.ndarray]) -> np.ndarray:
            total = np.zeros((width, width), np.float32)
            for other in placed.keys() - {number}:
                row, column = self._max_shift - placed[other]
                total += tables[other, number][row : row + width, column : column + width]
            return total.ravel()

        def shift_of(index: np.intp) -> np.ndarray:
            return np.array(divmod(int(index), width)) - self._max_shift

        first = {0: np.zeros(2, int)}
        for second in range(1, n_images):
            for index in np.argpartition(-scores(second, first), N_STARTS)[:N_STARTS]:
                placed = first | {second: shift_of(index)}
                while len(placed) < n_images:
                    waiting = {n: scores(n, placed) for n in range(n_images) if n not in placed}
                    surest = max(waiting, key=lambda number: waiting[number].max())
                    placed[surest] = shift_of(waiting[surest].argmax())
                for number in range(1, n_images):
                    placed[number] = shift_of(scores(number, placed).argmax())
                total = sum(
                    tables[one, other][tuple(placed[other] - placed[one] + 2 * self._max_shift)]
                    for one, other in self._by_pair
                )
                yield total, thickness, np.array([placed[n][::-1] for n in range(n_images)])

    def _tables(self, thickness: float) -> dict[tuple[int, int], np.ndarray]:
        """Return for each ordered pair the score of each shift between the two."""
        tables, radius = {}, 2 * self._max_shift
        for (one, other), correlation in self._by_pair.items():
            span = thickness * (self._parallax[other] - self._parallax[one])
            offsets = np.outer(np.linspace(-0.5, 0.5, 5), span) + len(correlation) // 2
            top, *between, bottom = (_square_at(correlation, each, radius) for each in offsets)
            tables[one, other] = top + bottom + LINE_WEIGHT * np.mean(between, axis=0)
            tables[other, one] = tables[one, other][::-1, ::-1]
        return tables


def _square_at(image: np.ndarray, centre: np.ndarray, radius: int) -> np.ndarray:
    """Return the square about a position (x, y) of an image, which is 0 beyond its borders."""
    offset, side = centre[::-1] - radius, 2 * radius + 1
    return ndimage.affine_transform(image, np.ones(2), offset, (side, side), order=1)


def _noise_of(one: np.ndarray, other: np.ndarray) -> float:
    """Return the standard deviation of the sum of the products of two unrelated textures."""
    powers = np.abs(np.fft.fft2([one, other])) ** 2
    n_pixels = np.sqrt(np.count_nonzero(one) * np.count_nonzero(other))
    return float(np.sqrt(np.mean(powers[0] * powers[1]) / max(n_pixels, 1))) + 1e-9


class _TextureFit:
    """Fits rotations, shifts and both faces to the products of all pairs of textures."""

    def __init__(self, textures: Sequence[np.ndarray]) -> None:
        self._textures = textures
        #: For each image, its enlarged texture and the gradient along x and y, (H, W, 3).
        self._fine = []
        for texture in textures:
            padded = np.pad(texture, 1)
            shape = UPSAMPLING * (np.array(padded.shape) - 1) + 1
            fine = ndimage.affine_transform(padded, np.full(2, 1 / UPSAMPLING), 0, tuple(shape))
            along_y, along_x = np.gradient(fine, 1 / UPSAMPLING)
            self._fine.append(np.pad(np.dstack([fine, along_x, along_y]), ((1, 1), (1, 1), (0, 0))))

    def polish(self, start: Placement, radius: int) -> tuple[float, Placement]:
        """Return the logarithm of the odds of the best placement near a start, and that."""
        y, x = np.mgrid[-radius : radius + 1, -radius : radius + 1].reshape(2, -1)
        chosen = np.random.default_rng(0).permutation(len(x))[:MAX_POINTS]
        points = np.column_stack([np.ones(len(x)), start.step * x, start.step * y])[np.sort(chosen)]
        n_unknowns = 5 * len(self._fine)
        at_start = _affine_maps(start)
        rates = np.array(
            [_affine_maps(_moved(start, each)) - at_start for each in np.eye(n_unknowns)]
        )

        def cost(unknowns: np.ndarray) -> tuple[float, np.ndarray]:
            values = self._read(_affine_maps(_moved(start, unknowns)) @ points.T)
            texture = values[..., 0]
            others = PRODUCT_LOG_ODDS * (texture.sum(axis=1, keepdims=True) - texture)
            pull = (others[..., None] * values[..., 1:]).swapaxes(2, 3) @ points
            log_odds = np.sum(others * texture, dtype=float) / 2
            return unknowns @ unknowns / 2 - log_odds, unknowns - np.tensordot(rates, pull, 4)

        options = {"maxfun": MAX_EVALUATIONS, "maxls": 4}
        # Without a limit, both faces would move to the one with the stronger texture.
        bounds = [(-1.0, 1.0)] + (n_unknowns - 1) * [(-MAX_MOVE_SIGMAS, MAX_MOVE_SIGMAS)]
        best = optimize.minimize(
            cost, np.zeros(n_unknowns), jac=True, bounds=bounds, options=options
        )
        return -best.fun, _moved(start, best.x)

    def correlations(self, placement: Placement) -> np.ndarray:
        """Return the correlations (2, S, S) at both faces, in units of their noise."""
        radius = int(0.6 * placement.field_px)
        y, x = placement.step * np.mgrid[-radius : radius + 1, -radius : radius + 1]
        points = np.array([np.ones(x.size), x.ravel(), y.ravel()])
        textures = self._read(_affine_maps(placement) @ points)[..., 0].reshape(2, -1, *x.shape)
        n_images = len(self._fine)
        correlations = np.zeros((2, n_images, n_images))
        for side, on_face in enumerate(textures):
            for one, other in combinations(range(n_images), 2):
                is_common = (on_face[one] != 0) & (on_face[other] != 0)
                pair = is_common * on_face[[one, other]]
                correlations[side, one, other] = np.sum(pair[0] * pair[1]) / _noise_of(*pair)
        return correlations + correlations.swapaxes(1, 2)

    def _read(self, positions: np.ndarray) -> np.ndarray:
        """Return texture and gradient (2, S, n, 3) at positions (2, S, 2, n) in px."""
        nearest = (UPSAMPLING * (positions + 1) + 1.5).astype(int)
        values = []
        for fine, of_image in zip(self._fine, nearest.swapaxes(0, 1), strict=True):
            pixels = np.ravel_multi_index((of_image[:, 1], of_image[:, 0]), fine.shape[:2], "clip")
            values.append(fine.reshape(-1, 3).take(pixels, axis=0))
        return np.stack(values, axis=1)


def _moved(start: Placement, unknowns: np.ndarray) -> Placement:
    """Return a placement after a move in sigmas: five of the faces, and five of each image."""
    of_faces, of_images = unknowns[:5], np.vstack([np.zeros(5), unknowns[5:].reshape(-1, 5)])
    thickening = MOVE_SIGMA_PX * start.step / start.max_parallax * of_faces[0]
    gap = np.append(thickening, WEDGE_SIGMA * of_faces[1:3])
    middle = np.append(0, INCLINATION_SIGMA * of_faces[3:])
    turns = Rotation.from_rotvec(ROTATION_SIGMA_RAD * of_images[:, :3]).as_matrix()
    return replace(
        start,
        rotations=turns @ start.rotations,
        origins=start.origins + MOVE_SIGMA_PX * start.step * of_images[:, 3:],
        faces=start.faces + middle + np.outer([-0.5, 0.5], gap),
    )


def _affine_maps(placement: Placement) -> np.ndarray:
    """Return the maps (2, S, 2, 3) from (1, x, y) on each face to the px of each image."""
    to_points = np.array([[(0, 1, 0), (0, 0, 1), face] for face in placement.faces])
    maps = placement.rotations[:, :2] @ to_points[:, None]
    maps[..., 0] += placement.origins
    return maps / placement.steps[:, None, None]
