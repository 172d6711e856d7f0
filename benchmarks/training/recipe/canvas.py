"""Two views that are painted on, and the kernel that draws lines into them."""

from __future__ import annotations

import numpy as np

from benchmarks.training.recipe.line_appearance import LineAppearance
from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, IGNORE, LINE


class Canvas:
    """Two views under construction; the painters change its arrays in place."""

    def __init__(
        self, side: int, rng: np.random.Generator, half_range: float, offset: float = 0.0
    ) -> None:
        # at depth z, from -1 to 1 between the faces, the disparity is offset + half_range * z, px
        self.side, self.rng, self.half_range, self.offset = side, rng, half_range, offset
        shape = (2, side, side)
        self.image = np.ones(shape, np.float32)
        self.label = np.zeros(shape, np.uint8)
        self.disparity = np.full(shape, np.nan, np.float32)
        self.line_index = np.full(shape, -1, np.int16)
        self.line_distance = np.full(shape, 1e9, np.float32)
        self.y, self.x = np.mgrid[:side, :side].astype(np.float32)
        #: contrast below which something straight and extended is lost in the background
        self.faint = 0.04

    def distance(self, angle: float, position: float | np.ndarray, z: float) -> np.ndarray:
        """Signed distances (2, H, W), px, from a straight trace at depth z."""
        # `angle` is that of its normal, `position` its distance from the centre (or one per view)
        middle, shift = 0.5 * (self.side - 1), self.offset + self.half_range * z
        x = self.x + np.array([0.5 * shift, -0.5 * shift], np.float32)[:, None, None]
        across = np.cos(angle) * (x - middle) + np.sin(angle) * (self.y - middle)
        return across - np.float32(position)

    def multiply(self, factor: np.ndarray) -> None:
        """Multiply both views by positive factors, (H, W) or (2, H, W)."""
        self.image *= factor.astype(np.float32)

    def mark(self, where: np.ndarray, bit: int) -> None:
        """Set a label bit at some pixels (2, H, W)."""
        self.label[where] |= bit

    def line(
        self, curve: np.ndarray, appearance: LineAppearance, number: int, faintest: float
    ) -> None:
        """Draw a line with columns x, y (px) and z in both views, with its labels."""
        disparity = self.offset + self.half_range * curve[:, 2]
        maps = (self.image, self.label, self.disparity, self.line_index, self.line_distance)
        for view in (0, 1):
            x = curve[:, 0] - (0.5 - view) * disparity
            points = np.column_stack([x, curve[:, 1], disparity])
            profile = (values[view] for values in appearance)
            stamp_line(tuple(each[view] for each in maps), points, *profile, number, faintest)


@compiled()
def stamp_line(maps, points, strength, sigma, shift, shape, number, faintest):
    """Multiply a line's contrast into the image of a view and write its labels, all in place."""
    image, label, disparity, index, closest = maps
    height, width = image.shape
    n = len(points)
    reach = 2.0
    for k in range(n):
        reach = max(reach, (3.0 + abs(shape[3])) * sigma[k] + abs(shift[k]))
    left = max(int(np.floor(points[:, 0].min() - reach)), 0)
    right = min(int(np.ceil(points[:, 0].max() + reach)), width - 1)
    top = max(int(np.floor(points[:, 1].min() - reach)), 0)
    bottom = min(int(np.ceil(points[:, 1].max() + reach)), height - 1)
    if left > right or top > bottom:
        return
    # squared distance from the line, on which side of it, and segment and share of the foot point
    nearest = np.full((bottom - top + 1, right - left + 1), np.float32(1e9))
    side, position = np.zeros_like(nearest), np.zeros_like(nearest)
    for k in range(n - 1):
        ax, ay, bx, by = points[k, 0], points[k, 1], points[k + 1, 0], points[k + 1, 1]
        dx, dy = bx - ax, by - ay
        square = dx * dx + dy * dy + 1e-12
        first, last = int(np.floor(min(ay, by) - reach)), int(np.ceil(max(ay, by) + reach))
        for y in range(max(first, top), min(last, bottom) + 1):
            first_x, last_x = int(np.floor(min(ax, bx) - reach)), int(np.ceil(max(ax, bx) + reach))
            for x in range(max(first_x, left), min(last_x, right) + 1):
                t = min(max(((x - ax) * dx + (y - ay) * dy) / square, 0.0), 1.0)
                ex, ey = x - ax - t * dx, y - ay - t * dy
                gap = ex * ex + ey * ey
                if gap < nearest[y - top, x - left]:
                    nearest[y - top, x - left] = gap
                    side[y - top, x - left] = 1.0 if dx * ey - dy * ex >= 0 else -1.0
                    position[y - top, x - left] = k + t
    for y in range(top, bottom + 1):
        for x in range(left, right + 1):
            if nearest[y - top, x - left] > 1e8:
                continue
            gap = np.sqrt(nearest[y - top, x - left])
            foot = position[y - top, x - left]
            k = min(int(foot), n - 2)
            t = foot - k
            a = (1 - t) * strength[k] + t * strength[k + 1]
            s = (1 - t) * sigma[k] + t * sigma[k + 1]
            u = (side[y - top, x - left] * gap - (1 - t) * shift[k] - t * shift[k + 1]) / s
            v = u - shape[3]
            profile = (
                shape[0] * np.exp(-0.5 * u * u)
                + shape[1] * u * np.exp(0.5 - 0.5 * u * u)
                + shape[2] * np.exp(-0.5 * v * v)
            )
            image[y, x] *= max(1.0 - a * profile, 0.04)
            if abs(a) < faintest:
                if gap <= 3.0:
                    label[y, x] |= IGNORE
                continue
            if gap > 1.5:
                continue
            d = (1 - t) * points[k, 2] + t * points[k + 1, 2]
            if label[y, x] & LINE and abs(disparity[y, x] - d) > 1.0:
                label[y, x] |= AMBIGUOUS
            label[y, x] |= LINE
            if gap < closest[y, x]:
                closest[y, x] = gap
                disparity[y, x] = d
                index[y, x] = number
