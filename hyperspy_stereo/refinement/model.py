"""The forward model: the views that some dislocations in a foil give, at any set of positions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

import numpy as np

from hyperspy_stereo.compiled import compiled
from hyperspy_stereo.refinement.beams import Beams, Row, strong_beams
from hyperspy_stereo.refinement.curves import Curve, path_tangents, unit
from hyperspy_stereo.refinement.displacement import (
    FIELD_RADIUS_NM,
    add_fault_phases,
    add_line_phases,
    segment_table,
)
from hyperspy_stereo.refinement.foil import Foil
from hyperspy_stereo.refinement.views import BandViews
from hyperspy_stereo.simulation.contrast.row_propagation import TILE, VECTORISED, propagate_beams
from hyperspy_stereo.threads import in_threads

BLOCK = (4, 8)  # rows and columns of the positions that share a tile
TILES_PER_TASK = 24
PLASMON_SIGMA_RAD = 5.5e-3
SHIFT_STEP_PX = 0.8  # images are moved across the band by multiples of this, and interpolated
MIN_SHIFT_WEIGHT = 0.05


@dataclass(frozen=True, eq=False)
class Rays:
    """The rays through some positions of the scan, in tiles; the last tile repeats its last ray."""

    pixels: np.ndarray  # (n,) flat indices of the positions
    xy: np.ndarray  # (2, tiles, TILE) float32, nm
    row_column: np.ndarray  # (n, 2)
    corner: np.ndarray  # (2,) of `index`, in the scan
    index: np.ndarray  # image of the number of each ray; -1 between them

    @classmethod
    def through(cls, row_column: np.ndarray, views: BandViews) -> Rays:
        """Return the rays through positions (n, 2), ordered so that each tile is compact."""
        rows, columns = row_column.T
        row_column = row_column[np.lexsort((rows, columns, rows // BLOCK[0]))]
        padded = np.pad(row_column, ((0, -len(row_column) % TILE), (0, 0)), mode="edge")
        xy = (views.step * padded.T[::-1]).reshape(2, -1, TILE)
        corner = row_column.min(axis=0)
        index = np.full(row_column.max(axis=0) - corner + 1, -1, np.int32)
        index[tuple((row_column - corner).T)] = np.arange(len(row_column))
        pixels = row_column @ (views.shape[1], 1)
        return cls(pixels, np.ascontiguousarray(xy, np.float32), row_column, corner, index)

    @property
    def positions(self) -> np.ndarray:
        """x and y (n, 2) in nm."""
        return self.xy.reshape(2, -1).T[: len(self.pixels)]


@dataclass(frozen=True, eq=False)
class Model:
    """A `foil` whose `row` of reflections is seen in some `views`.

    `glide_normals` (K, 3) are those of the slip planes. `incidence_step` (rad) is how finely the
    rocking curve is sampled. The slices leave `margin` nm of room beyond the faces.

    Lines in the upper half take the depth that their distance from the entrance face asks for, even
    if that face is wrong. While it is not known, two columns of views have it higher and
    lower by `entrance_spread` nm, so that its fringes cancel in the misfit.
    """

    views: BandViews
    row: Row
    foil: Foil
    poisson_ratio: float
    glide_normals: np.ndarray
    incidence_step: float
    margin: float = 6.0
    entrance_spread: float = 0.0

    def with_foil(self, **changes: np.ndarray | float) -> Model:
        """Return the model with some other attributes of the foil."""
        return replace(self, foil=replace(self.foil, **changes))  # type: ignore[arg-type]

    @cached_property
    def slices(self) -> tuple[float, int]:
        """The depth in nm at which the slices begin, and their number."""
        grid = np.stack(np.meshgrid(*np.linspace(0, self.foil.size, 9).T), axis=-1)
        top, bottom = self.foil.faces(grid)
        height = self.row.slice_height
        first = np.floor((top.min() - self.entrance_spread - self.margin) / height)
        return float(first * height), int((bottom.max() + self.margin) / height - first) + 1

    def phase(
        self, rays: Rays, curves: Sequence[Curve], background: np.ndarray | None = None
    ) -> np.ndarray:
        """Return the turns (columns, tiles, slices, TILE) from `curves`, on top of `background`."""
        first_depth, n_slices = self.slices
        shape = (len(self.views.slopes), rays.xy.shape[1], n_slices, TILE)
        phase = np.zeros(shape, np.float32) if background is None else background.copy()
        segments, faults = self._sources(curves)
        g = self.row.g.astype(np.float32)
        low = np.minimum(segments[:, 0:2], segments[:, 3:5]) - FIELD_RADIUS_NM
        high = np.maximum(segments[:, 0:2], segments[:, 3:5]) + FIELD_RADIUS_NM

        def add_part(tiles: slice) -> None:
            xy = rays.xy[:, tiles]
            is_near = (low < xy.max(axis=(1, 2))) & (high > xy.min(axis=(1, 2)))
            near = segments[is_near.all(axis=1)]
            for column, slope in enumerate(self.views.slopes.astype(np.float32)):
                x, y = xy + self.foil.column_shifts[column, :, None, None].astype(np.float32)
                bundle = phase[column, tiles], x, y, slope, first_depth, self.row.slice_height
                add_line_phases(*bundle, near, g)
                if len(faults):
                    add_fault_phases(*bundle, faults)

        if len(segments):
            in_threads(add_part, _tasks(rays))
        return phase

    def columns(self, rays: Rays, first_depth: float | None = None) -> np.ndarray:
        """Return entry, exit (in levels) and turns per slice by bending: (3, columns, tiles, TILE).

        The levels are those of slices that begin at `first_depth`; by default this model's.
        """
        foil, height = self.foil, self.row.slice_height
        first_depth = self.slices[0] if first_depth is None else first_depth
        points = np.moveaxis(rays.xy, 0, -1)
        basis = foil.basis(points)
        # An inclined ray meets a tilted face beside its own position.
        tilts = 2 * np.array([foil.top[1:3], foil.bottom[1:3]]) / foil.size
        stretch = 1 + tilts @ self.views.slopes.T
        faces = (
            np.array([basis @ foil.top, basis @ foil.bottom])[:, None] * stretch[..., None, None]
        )
        faces[0] += self.entrance_spread * np.array([-1, 1, 0])[:, None, None]
        levels = (faces - first_depth) / height - 0.5
        levels[1] = np.maximum(levels[1], levels[0] + 2)
        turns = 1e-3 * (basis[..., 1:] @ foil.bending[1:]) * self.row.g_length * height
        turns = np.broadcast_to(turns, levels[0].shape)
        return np.array([*levels, turns], np.float32)

    def render(self, rays: Rays, phase: np.ndarray, columns: np.ndarray) -> np.ndarray:
        """Return the intensities (n, V) of the views. Blur takes absent neighbours as dark."""
        shifts, weights = self._view_weights
        n_columns, n_rows = self.views.across.shape
        sums = np.empty((len(shifts), phase.shape[1] * TILE, n_columns, n_rows), np.float32)
        entries, exits = np.clip(columns[:2], 0, phase.shape[2] - 1)

        def render_part(tiles: slice) -> None:
            for column in range(n_columns):
                part = column, tiles
                turns = phase[part] + columns[2][part][:, None]
                beams = propagate_beams(turns, entries[part], exits[part], self._beams.tables)
                summed = beams.reshape(len(weights[column]), -1).T @ weights[column]
                by_shift = summed.reshape(len(summed), len(shifts), n_rows).swapaxes(0, 1)
                sums[:, tiles.start * TILE : tiles.stop * TILE, column] = by_shift

        in_threads(render_part, _tasks(rays))
        offsets = shifts[:, None] * self.views.normal[::-1]
        sums = sums.reshape(len(shifts), -1, n_columns * n_rows)
        frame = rays.row_column, rays.corner, rays.index, self.views.shape
        return _shift_and_blur(sums, *frame, offsets, self.foil.blur)

    @cached_property
    def _across(self) -> np.ndarray:
        """The incidences of the views from the fitted middle of the band, rad."""
        middle = 1e-3 * (self.foil.bending[0] + self.foil.column_bending[:, None])
        return self.foil.angular_scale * (self.views.across - middle)

    @cached_property
    def _beams(self) -> Beams:
        # Diffracted beams must fall on other incidences: then the fringes of thickness that one
        # beam loses and another brings still cancel, however coarsely they are sampled.
        spacing = self.row.wavelength * self.row.g_length
        step = spacing / np.ceil(spacing / self.incidence_step - 0.25)
        across, rim = self._across, 1.3 * self.views.resolution
        first, last = np.floor((across.min() - rim) / step), np.floor((across.max() + rim) / step)
        incidence = step * (np.arange(first, last + 1) + 0.5)
        return strong_beams(self.row, incidence, self.foil.elastic, self.foil.absorptive)

    @cached_property
    def _view_weights(self) -> tuple[np.ndarray, np.ndarray]:
        """Return shifts (K,) in px, and the weights (columns, beams, K rows) of beams in views.

        All incidences are traced along the same rays. Their own rays pass a little to the side,
        which is made up for by moving their images.
        """
        views, beams, foil = self.views, self._beams, self.foil
        across = self._across[:, None, None]
        off_view = beams.directions[:, :, None] - across
        sharp = _gaussian(off_view, views.resolution)
        wide = _gaussian(off_view, np.hypot(views.resolution, PLASMON_SIGMA_RAD))
        weights = (beams.incidence[1] - beams.incidence[0]) * (
            sharp + foil.plasmons * (wide - sharp)
        )

        incidence = beams.incidence[:, None, None]
        channelled = foil.channelling * (beams.flow[:, None, None] - incidence) * -foil.top[0]
        aside = (incidence - across) * views.defocus + incidence * foil.astigmatism + channelled
        knots = aside / views.step / SHIFT_STEP_PX + np.zeros_like(weights)
        electrons = weights * beams.intensities[:, :, None]
        main = knots[electrons > MIN_SHIFT_WEIGHT * electrons.max()]
        kept = np.arange(np.rint(main.min()), np.rint(main.max()) + 1)
        knots = knots.clip(kept[0], kept[-1])[..., None, :]
        shared = weights[..., None, :] * np.maximum(1 - np.abs(knots - kept[:, None]), 0)
        flat = shared.reshape(len(shared), beams.directions.size, -1)
        return SHIFT_STEP_PX * kept, flat.astype(np.float32)

    def _sources(self, curves: Sequence[Curve]) -> tuple[np.ndarray, np.ndarray]:
        """Return the segments of all lines and partials, and the triangles of their faults."""
        segments, faults = [np.zeros((0, 11), np.float32)], [np.zeros((0, 10))]
        for curve in curves:
            path, split = curve.path, curve.splitting
            lines = [(path, curve.burgers)]
            if split is not None:
                tangents = path_tangents(path[:-1] if curve.closed else path, curve.closed)
                across = split.width / 2 * unit(np.cross(split.normal, tangents))
                across = np.resize(across, path.shape)  # a loop returns to its first node
                leading, trailing = path + across, path - across
                lines = [(leading, split.leading), (trailing, curve.burgers - split.leading)]
                jump = np.full((len(path) - 1, 1), self.row.g @ split.leading)
                faults.append(np.hstack([leading[:-1], trailing[:-1], leading[1:], jump]))
                faults.append(np.hstack([trailing[:-1], trailing[1:], leading[1:], jump]))
            segments += [segment_table(*line, self.row.g, self.poisson_ratio) for line in lines]
        return np.concatenate(segments), np.concatenate(faults)


def _tasks(rays: Rays) -> list[slice]:
    n_tiles = rays.xy.shape[1]
    return [slice(first, first + TILES_PER_TASK) for first in range(0, n_tiles, TILES_PER_TASK)]


def _gaussian(x: np.ndarray, sigma: float) -> np.ndarray:
    return np.exp(-0.5 * (x / sigma) ** 2) / (np.sqrt(2 * np.pi) * sigma)


@compiled(nogil=True, **VECTORISED)
def _shift_and_blur(sums, row_column, corner, index, shape, offsets, variance):
    """Add up images (K, n, V), each read `offsets` (K, 2) px away and blurred over 3 x 3 px."""
    out = np.zeros((len(row_column), sums.shape[2]), np.float32)
    taps = np.empty((2, 3), np.float32)
    for k in range(len(offsets)):
        whole_rows, whole_columns = round(offsets[k, 0]), round(offsets[k, 1])
        for axis in range(2):
            mean = offsets[k, axis] - round(offsets[k, axis])
            moment = variance + mean * mean
            taps[axis, 0] = (moment - mean) / 2
            taps[axis, 1] = 1 - moment
            taps[axis, 2] = (moment + mean) / 2
        for j in range(3):
            for i in range(3):
                weight, step = taps[0, j] * taps[1, i], (whole_rows + j - 1, whole_columns + i - 1)
                _add_neighbours(sums[k], row_column, corner, index, shape, step, weight, out)
    return out


@compiled(_nrt=False, **VECTORISED)
def _add_neighbours(image, row_column, corner, index, shape, step, weight, out):
    for ray in range(len(out)):
        row = min(max(row_column[ray, 0] + step[0], 0), shape[0] - 1) - corner[0]
        column = min(max(row_column[ray, 1] + step[1], 0), shape[1] - 1) - corner[1]
        if 0 <= row < index.shape[0] and 0 <= column < index.shape[1] and index[row, column] >= 0:
            total, values = out[ray], image[index[row, column]]
            for view in range(len(total)):
                total[view] += weight * values[view]
