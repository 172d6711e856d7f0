"""The least-squares fit of many Gaussians of one shape on a smooth background."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial

import numpy as np
from scipy import sparse
from scipy.interpolate import BSpline
from scipy.sparse.linalg import SuperLU, splu

from hyperspy_stereo.runtime.threads import in_threads

TILE_PX = 384  # the equations of all columns at once grow faster than the image
TILE_MARGIN_WIDTHS = 10
WINDOW_WIDTHS = 3.5  # radius at which a Gaussian ends
MIN_WIDTH_PX = 0.5
MAX_STRETCH = 0.5  # a ratio of axes of 1.7
SHAPE_PARAMS = 3  # width and stretch
CONVERGED = 2e-4  # relative fall of chi-square in one step


@dataclass(frozen=True, eq=False)
class FittedColumns:
    """Columns of an image; lengths in px, the centre of the first pixel is at 0."""

    places: np.ndarray  # (N, 2) x and y
    sigma: np.ndarray  # (N, 2) their standard deviations
    height: np.ndarray  # (N,) of the Gaussians, above the background
    height_sigma: np.ndarray
    width: float  # standard deviation of all Gaussians
    background: np.ndarray  # (H, W) what the image shows between columns
    #: Common elongation, from astigmatism or drift: along the axes, and along the diagonals.
    stretch: tuple[float, float] = (0.0, 0.0)

    @property
    def ground(self) -> float:
        """Median of the background."""
        return float(np.median(self.background))

    @property
    def volume(self) -> np.ndarray:
        """(N,) integral of each column."""
        return self.area * self.height

    @property
    def area(self) -> float:
        """Integral of a column of height 1."""
        return float(2 * np.pi * self.width**2 / np.sqrt(1 - np.sum(np.square(self.stretch))))

    def profile(self, dx: np.ndarray, dy: np.ndarray) -> np.ndarray:
        """Return a column of height 1 at offsets from its centre."""
        return np.exp(-_squared_distance(dx, dy, self.width, *self.stretch) / 2)

    def take(self, which: np.ndarray) -> FittedColumns:
        """Return some of the columns."""
        names = ("places", "sigma", "height", "height_sigma")
        return replace(self, **{name: getattr(self, name)[which] for name in names})

    def extended(self, positions: np.ndarray, height: np.ndarray) -> FittedColumns:
        """Return these columns and further ones, which are yet to be fitted."""
        return replace(
            self,
            places=np.vstack([self.places, positions]),
            sigma=np.vstack([self.sigma, np.zeros_like(positions)]),
            height=np.append(self.height, height),
            height_sigma=np.append(self.height_sigma, np.zeros_like(height)),
        )

    @classmethod
    def none(cls, width: float, background: np.ndarray) -> FittedColumns:
        """Return a background without columns."""
        pairs, values = np.zeros((0, 2)), np.zeros(0)
        return cls(pairs, pairs, values, values, width, background)


def windows(
    positions: np.ndarray, radius: float, shape: tuple[int, ...]
) -> tuple[np.ndarray, np.ndarray, np.ndarray, np.ndarray]:
    """Return the pixels around each position: flat index, dx, dy and validity, each (N, M)."""
    half = int(np.ceil(radius))
    offset_y, offset_x = np.mgrid[-half : half + 1, -half : half + 1].reshape(2, -1)
    in_disc = np.hypot(offset_x, offset_y) <= radius + 0.5
    x, y = positions.T[..., None]
    column = np.rint(x).astype(int) + offset_x[in_disc]
    row = np.rint(y).astype(int) + offset_y[in_disc]
    is_inside = (row >= 0) & (row < shape[0]) & (column >= 0) & (column < shape[1])
    return np.where(is_inside, row * shape[1] + column, 0), column - x, row - y, is_inside


def painted(
    columns: FittedColumns, shape: tuple[int, ...], reach: float = WINDOW_WIDTHS
) -> np.ndarray:
    """Return the image that the Gaussians, which end at `reach` widths, make on the background."""
    index, dx, dy, is_inside = windows(columns.places, reach * columns.width, shape)
    values = columns.height[:, None] * columns.profile(dx, dy)
    image = np.bincount(index.ravel(), (values * is_inside).ravel(), shape[0] * shape[1])
    return image.reshape(shape) + columns.background


def fit_gaussians(
    image: np.ndarray,
    variance: np.ndarray,
    start: FittedColumns,
    knot_spacing: float | None,
    position_prior: float,
    steps: int,
) -> FittedColumns:
    """Fit positions, heights, the common shape and the background; large images tile by tile.

    Parameters
    ----------
    image, variance : (H, W) array
        Value of each pixel, and the variance of its noise.
    start : FittedColumns
        Values from which the fit starts.
    knot_spacing : float or None
        Distance in px between the knots of the spline that is added to the background of `start`.
        None adds a constant.
    position_prior : float
        Standard deviation in px of a position about its start, which keeps faint columns in place.
    steps : int
        Largest number of Gauss-Newton steps.
    """
    if len(start.places) == 0:
        return start
    if max(image.shape) <= 1.5 * TILE_PX:
        return _fit(image, variance, start, knot_spacing, position_prior, steps)

    margin = int(TILE_MARGIN_WIDTHS * start.width)
    tiles = (np.clip(start.places, 0, np.subtract(image.shape[::-1], 1)) // TILE_PX).astype(int)
    corners, counts = np.unique(tiles, axis=0, return_counts=True)
    positions, sigma = start.places.copy(), np.zeros_like(start.places)
    height, height_sigma = np.zeros((2, len(positions)))
    background = start.background.copy()

    def fit_tile(tile: np.ndarray, columns: FittedColumns, shape_is_known: bool) -> FittedColumns:
        """Fit a tile with its margin, and enter the results that lie within the tile."""
        low, high = np.maximum(tile * TILE_PX - margin, 0), (tile + 1) * TILE_PX + margin
        window = np.s_[low[1] : high[1], low[0] : high[0]]
        in_tile = (tiles == tile).all(axis=1)
        is_near = (columns.places > low - columns.width) & (columns.places < high + columns.width)
        is_near = in_tile | is_near.all(axis=1)
        part = columns.take(is_near)
        part = replace(part, places=part.places - low, background=columns.background[window])
        settings = knot_spacing, position_prior, steps, shape_is_known
        fitted = _fit(image[window], variance[window], part, *settings)
        kept = fitted.take(in_tile[is_near])
        positions[in_tile], sigma[in_tile] = kept.places + low, kept.sigma
        height[in_tile], height_sigma[in_tile] = kept.height, kept.height_sigma
        left, top = tile * TILE_PX - low
        core = np.s_[top : top + TILE_PX, left : left + TILE_PX]
        background[window][core] = fitted.background[core]
        return fitted

    # The fullest tile sets the shape for all.
    fullest, *others = corners[np.argsort(-counts, kind="stable")]
    first = fit_tile(fullest, start, shape_is_known=False)
    shaped = replace(start, width=first.width, stretch=first.stretch)
    in_threads(partial(fit_tile, columns=shaped, shape_is_known=True), others)
    return FittedColumns(
        positions, sigma, height, height_sigma, first.width, background, first.stretch
    )


def _fit(
    image: np.ndarray,
    variance: np.ndarray,
    start: FittedColumns,
    knot_spacing: float | None,
    position_prior: float,
    steps: int,
    shape_is_known: bool = False,
) -> FittedColumns:
    """Take Levenberg-Marquardt steps; the unknowns are all x, y and heights, shape and knots."""
    count = len(start.places)
    basis = _background_basis(image.shape, knot_spacing)
    observed, weight = (image - start.background).ravel(), variance.ravel() ** -0.5
    by_knots = sparse.diags_array(weight) @ basis
    knots_normal = by_knots.T @ by_knots  # the same in every step
    first = np.r_[start.places.T.ravel(), start.height, start.width, start.stretch]
    shape, knots = slice(3 * count, len(first)), slice(len(first), None)
    first = np.append(first, np.zeros(basis.shape[1]))
    precision = np.zeros(len(first))
    precision[: 2 * count] = position_prior**-2.0
    precision[shape] = 1e30 if shape_is_known else 0.0

    params = best = first
    best_cost, damping = np.inf, 1e-4
    normal, gradient = sparse.eye_array(len(first), format="csc"), np.zeros(len(first))
    for _ in range(steps):
        model, by_columns, by_shape = _gaussians(params[: knots.start], image.shape, weight)
        residual = weight * (observed - model - basis @ params[knots])
        cost = float(residual @ residual + precision @ (params - first) ** 2)
        if cost > best_cost:
            damping = max(10 * damping, 0.03)
        else:
            has_converged = best_cost - cost < CONVERGED * cost
            best, best_cost, damping = params, cost, damping / 5
            if has_converged:
                break
            normal = _normal_matrix(by_columns, by_shape, by_knots, knots_normal)
            normal += sparse.diags_array(precision)
            gradient = np.concatenate([residual @ by for by in (by_columns, by_shape, by_knots)])
            gradient -= precision * (params - first)
        params = best + _factorised(normal, damping).solve(gradient)
        limits = (
            [MIN_WIDTH_PX, -MAX_STRETCH, -MAX_STRETCH],
            [1.3 * best[shape][0], *[MAX_STRETCH] * 2],
        )
        params[shape] = np.clip(params[shape], *limits)

    # The prior steadies the fit, but is no measurement.
    measured = normal - sparse.diags_array(np.where(precision < 1e30, 0.99 * precision, 0))
    sigma = np.sqrt(_variances(measured, 3 * count)).reshape(3, count)
    x, y, height = best[: 3 * count].reshape(3, count)
    background = start.background + (basis @ best[knots]).reshape(image.shape)
    width, axial, diagonal = best[shape].tolist()
    positions = np.column_stack([x, y])
    return FittedColumns(
        positions, sigma[:2].T, height, sigma[2], width, background, (axial, diagonal)
    )


def _squared_distance(
    dx: np.ndarray, dy: np.ndarray, width: float, axial: float, diagonal: float
) -> np.ndarray:
    """Return the squared distance from the centre of a Gaussian, in its standard deviations."""
    return ((1 + axial) * dx**2 + (1 - axial) * dy**2 + 2 * diagonal * dx * dy) / width**2


def _gaussians(
    params: np.ndarray, shape: tuple[int, ...], weight: np.ndarray
) -> tuple[np.ndarray, sparse.csc_array, np.ndarray]:
    """Return the flat image of the Gaussians, and its weighted derivatives by columns and shape."""
    x, y, height = params[:-SHAPE_PARAMS].reshape(3, -1)
    width, axial, diagonal = params[-SHAPE_PARAMS:]
    size = shape[0] * shape[1]
    index, dx, dy, is_inside = windows(np.column_stack([x, y]), WINDOW_WIDTHS * width, shape)
    squared = _squared_distance(dx, dy, width, axial, diagonal)
    profile = np.exp(-squared / 2) * is_inside
    values = height[:, None] * profile
    model = np.bincount(index.ravel(), values.ravel(), size)

    scaled = values / width**2
    by_x = scaled * ((1 + axial) * dx + diagonal * dy)
    by_y = scaled * ((1 - axial) * dy + diagonal * dx)
    slopes = np.stack([by_x, by_y, profile]) * weight[index]
    by_shape = [
        weight * np.bincount(index.ravel(), (scaled * factor).ravel(), size)
        for factor in (squared * width, (dy**2 - dx**2) / 2, -dx * dy)
    ]
    pixels = np.tile(index[is_inside], 3)
    ends = np.append(0, np.cumsum(np.tile(is_inside.sum(axis=1), 3)))
    by_columns = sparse.csc_array((slopes[:, is_inside].ravel(), pixels, ends), (size, 3 * len(x)))
    return model, by_columns, np.column_stack(by_shape)


def _normal_matrix(
    by_columns: sparse.csc_array,
    by_shape: np.ndarray,
    by_knots: sparse.csr_array,
    knots_normal: sparse.sparray,
) -> sparse.csc_array:
    """Return JᵀJ block by block, which keeps the dense derivatives out of sparse products."""
    columns_shape = by_columns.T @ by_shape
    columns_knots = by_columns.T @ by_knots
    knots_shape = by_knots.T @ by_shape
    blocks = [
        [by_columns.T @ by_columns, columns_shape, columns_knots],
        [columns_shape.T, by_shape.T @ by_shape, knots_shape.T],
        [columns_knots.T, knots_shape, knots_normal],
    ]
    return sparse.block_array(blocks, format="csc")


def _background_basis(shape: tuple[int, ...], knot_spacing: float | None) -> sparse.csr_array:
    """Return the (pixels, knots) basis of a quadratic spline, or of a constant."""
    if knot_spacing is None:
        return sparse.csr_array(np.ones((shape[0] * shape[1], 1)))
    along_axes = []
    for size in shape:
        intervals = max(round(size / knot_spacing), 1)
        knots = np.arange(-2, intervals + 3) * size / intervals
        along_axes.append(BSpline.design_matrix(np.arange(size) + 0.5, knots, 2))
    return sparse.kron(*along_axes, format="csr")


def _factorised(normal: sparse.sparray, damping: float) -> SuperLU:
    """Factorise a damped normal matrix; it is positive definite, so pivoting would only fill it."""
    damped = normal + sparse.diags_array(damping * normal.diagonal() + 1e-12)
    options = {"SymmetricMode": True}
    return splu(damped.tocsc(), "MMD_AT_PLUS_A", diag_pivot_thresh=0.0, options=options)


def _variances(normal: sparse.sparray, count: int) -> np.ndarray:
    """Return the variances of x, y and heights, with the overlap that samples of each show."""
    alone = 1 / np.maximum(normal.diagonal()[:count], 1e-30).reshape(3, -1)
    samples = np.linspace(0, count // 3 - 1, min(20, count // 3)).astype(int)
    tried = (samples + count // 3 * np.arange(3)[:, None]).ravel()
    units = np.zeros((normal.shape[0], len(tried)))
    units[tried, np.arange(len(tried))] = 1
    together = _factorised(normal, 1e-9).solve(units)[tried, np.arange(len(tried))]
    inflation = np.median(together.reshape(3, -1) / alone[:, samples], axis=1)
    return (alone * np.maximum(inflation, 1.0)[:, None]).ravel()
