"""The forward model: the views that some dislocations in a foil give, at any set of positions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, ClassVar, NamedTuple, Self

import numpy as np

from hyperspy_stereo.engines.refinement.beams import Beams, Row, strong_beams
from hyperspy_stereo.engines.refinement.curves import Curve, path_tangents, unit
from hyperspy_stereo.engines.refinement.displacement import (
    FIELD_RADIUS_NM,
    add_fault_phases,
    add_line_phases,
    segment_table,
)
from hyperspy_stereo.engines.refinement.foil import Foil
from hyperspy_stereo.engines.refinement.kernels.gauged_propagation import (
    gauged_tables,
    propagate_upwards,
)
from hyperspy_stereo.engines.refinement.rays import Rays, shift_taps
from hyperspy_stereo.engines.refinement.views import BandViews
from hyperspy_stereo.scan.light_field import USED_RADIUS
from hyperspy_stereo.simulation.contrast.row_propagation import (
    CACHE_LINE_BYTES,
    TILE,
    aligned_zeros,
    propagate_beams,
)

DIRECTION_STEP_RAD = 1.8e-3  # at which the rocking curve is sampled; coarser leaves false fringes
PLASMON_SIGMA_RAD = 5.5e-3  # by which a plasmon deflects an electron, with the spread of the camera
MIN_SHIFT_WEIGHT = 0.05  # of the strongest beam; weaker ones get no image shift of their own
TILES_PER_CALL = 64  # whose beams fit into the processor's cache
MIN_GAIN = 0.1  # less is a model that fits nowhere, whose lines must still be told apart
MIN_DECAY = 1e-20  # below it, in thick and heavy foils, rescaled waves could overflow
TILES_PER_PRODUCT = 17  # odd, or the rows of its beams would share their lines of the cache
# Standard deviations of the slopes of the bending, and of each of its curved terms.
BENDING_MRAD, UNEVEN_BENDING_MRAD = 3.0, 0.5


class Slices(NamedTuple):
    """Those that some rays cross; the `first` begins that many heights below depth 0."""

    first: int
    number: int


class Sources(NamedTuple):
    """What strains the foil, as the kernels of `displacement` take it."""

    segments: np.ndarray  # of all lines and partials
    faults: np.ndarray  # triangles between the partials


@dataclass(frozen=True, eq=False)
class Model:
    """A `foil` whose `row` of reflections is seen in some `views`."""

    views: BandViews
    row: Row
    foil: Foil
    poisson_ratio: float
    direction_step: float = DIRECTION_STEP_RAD

    #: The fitted attributes of `Foil`: standard deviation about the default, and what is possible.
    settings: ClassVar[dict[str, tuple[float, float, float]]] = {
        "elastic": (0.07, 0.8, 1.25),
        "absorptive": (0.15, 0.5, 2.0),
        "angular_scale": (0.06, 0.75, 1.3),
        "plasmons": (0.2, 0.0, 0.9),
        "blur": (0.15, 0.0, 0.6),
    }

    @property
    def bending_prior(self) -> tuple[np.ndarray, np.ndarray]:
        """How far each term of `Foil.bending` is from its prior, and the sigma of that, mrad."""
        sigmas = np.where(self.foil.degrees < 2, BENDING_MRAD, UNEVEN_BENDING_MRAD)
        sigmas[0] = 1e3 * self.row.band_width / 2  # an edge may have been taken for the middle
        return self.foil.bending, sigmas

    @property
    def gain_limits(self) -> tuple[float, float]:
        """The range of the factor from the simulated contrast to the measured one."""
        return MIN_GAIN, np.inf

    def with_foil(self, **changes: Any) -> Self:
        """Return the model with some other attributes of the foil."""
        model = replace(self, foil=replace(self.foil, **changes))
        if set(changes) <= {"top", "bottom"}:  # the tables take longer than an image
            vars(model).update(_beams=self._beams, _view_weights=self._view_weights)
            vars(model).update(_gauged=self._gauged, _taps=self._taps)
        return model

    def slices(self, rays: Rays) -> Slices:
        """Return the slices that contain the foil along some rays, with one to spare."""
        top = rays.basis @ self.foil.top / self.row.slice_height
        bottom = rays.basis @ self.foil.bottom / self.row.slice_height
        first = int(np.floor(top.min())) - 2
        return Slices(first, int(max(bottom.max(), top.max())) + 3 - first)

    def sources(self, curves: Sequence[Curve]) -> Sources:
        """Return the segments of all lines and partials, and the triangles of their faults."""
        segments, faults = [np.zeros((0, 11), np.float32)], [np.zeros((0, 10))]
        for curve in curves:
            path, split = curve.path, curve.splitting
            lines = [(path, curve.burgers)]
            if split is not None:
                across = split.width / 2 * unit(np.cross(split.normal, path_tangents(path)))
                leading, trailing = path + across, path - across
                lines = [(leading, split.leading), (trailing, curve.burgers - split.leading)]
                jump = np.full((len(path) - 1, 1), self.row.g @ split.leading)
                faults.append(np.hstack([leading[:-1], trailing[:-1], leading[1:], jump]))
                faults.append(np.hstack([trailing[:-1], trailing[1:], leading[1:], jump]))
            segments += [segment_table(*line, self.row.g, self.poisson_ratio) for line in lines]
        return Sources(np.concatenate(segments), np.concatenate(faults))

    def phase(self, rays: Rays, curves: Sequence[Curve], slices: Slices) -> np.ndarray:
        """Return the turns (tiles, slices, TILE) that the rays gain from some curves."""
        return self.phase_from(rays, self.sources(curves), slices)

    def phase_from(self, rays: Rays, sources: Sources, slices: Slices) -> np.ndarray:
        """Return the `phase` of curves whose `sources` are known."""
        phase = np.zeros((rays.xy.shape[1], slices.number, TILE), np.float32)
        segments, faults = sources
        height = self.row.slice_height
        x, y = rays.xy
        bundle = phase, x, y, self.views.slope.astype(np.float32), slices.first * height, height
        add_line_phases(*bundle, segments, self.row.g.astype(np.float32))
        if len(faults):
            corners = faults[:, :9].reshape(-1, 3, 3)[..., :2]
            faults = faults[_is_within_field(corners.min(axis=1), corners.max(axis=1), rays)]
            add_fault_phases(*bundle, faults)
        return phase

    def columns(self, rays: Rays, slices: Slices) -> np.ndarray:
        """Return entry, exit (in levels) and turns per slice by bending: (3, tiles, TILE)."""
        foil, height, basis = self.foil, self.row.slice_height, rays.basis
        levels = np.array([basis @ foil.top, basis @ foil.bottom]) / height - 0.5 - slices.first
        levels[1] = np.maximum(levels[1], levels[0] + 2)
        turns = 1e-3 * (basis[..., 1:] @ foil.bending[1:]) * self.row.g_length * height
        return np.array([*levels.clip(0, slices.number - 1), turns], np.float32)

    def propagate(self, phases: np.ndarray, columns: np.ndarray) -> np.ndarray:
        """Return the intensities (B, rays, K, R) for B phases, before `images` adds them up."""
        entering, matrices, weights, loss, decays = self._gauged
        n_levels, n_beams = phases.shape[2], len(weights) // len(matrices)
        if loss.min() ** n_levels < MIN_DECAY:
            return self._propagate_unscaled(phases, columns)
        if n_levels not in decays:
            powers = np.outer(np.arange(n_levels + 1), (1, -1))
            decays[n_levels] = (loss[:, None, None] ** powers).astype(np.float32)
        # The waves go upwards; see `Beams`.
        upwards = np.concatenate([n_levels - 1 - columns[:2], columns[2:]])
        tiles = np.ascontiguousarray(phases, np.float32).reshape(-1, n_levels, TILE)
        factors = aligned_zeros(n_levels, 2 * (n_beams - 1) * TILE)
        tables = upwards, entering, matrices, decays[n_levels], factors
        sums = np.empty((len(tiles) * TILE, weights.shape[1]), np.float32)
        buffer = _aligned_empty(len(weights) * TILES_PER_PRODUCT * TILE)
        for first in range(0, len(tiles), TILES_PER_PRODUCT):
            out = sums[first * TILE : (first + TILES_PER_PRODUCT) * TILE]
            beams = buffer[: len(weights) * len(out)].reshape(len(weights), -1)
            propagate_upwards(tuple(range(n_beams)), tiles, first, *tables, beams)
            np.matmul(beams.T, weights, out=out)
        return sums.reshape(len(phases), -1, len(self.beam_shifts), len(self.views.across))

    def _propagate_unscaled(self, phases: np.ndarray, columns: np.ndarray) -> np.ndarray:
        shifts, weights = self._view_weights
        # The waves go upwards; see `Beams`.
        turns = np.add(phases[:, :, ::-1], columns[2][:, None], order="C")
        turns = turns.reshape(-1, *phases.shape[2:])
        exits, entries = np.tile(phases.shape[2] - 1 - columns[:2], (1, len(phases), 1))
        sums = np.empty((len(turns) * TILE, weights.shape[1]), np.float32)
        for first in range(0, len(turns), TILES_PER_CALL):
            tiles = slice(first, first + TILES_PER_CALL)
            beams = propagate_beams(turns[tiles], entries[tiles], exits[tiles], self._beams.tables)
            out = sums[tiles.start * TILE : tiles.stop * TILE]
            np.matmul(beams.reshape(len(weights), -1).T, weights, out=out)
        return sums.reshape(len(phases), -1, len(shifts), len(self.views.across))

    @cached_property
    def _gauged(self) -> tuple:
        entering, matrices, loss, scales = gauged_tables(*self._beams.tables)
        weights = self._view_weights[1] * scales.reshape(-1, 1)
        return entering, matrices, np.where(weights < 1e-25, 0, weights).astype("f4"), loss, {}

    @cached_property
    def _taps(self) -> tuple[np.ndarray, np.ndarray]:
        return shift_taps(np.outer(self.beam_shifts, self.views.normal), self.foil.blur)

    def images(self, rays: Rays, intensities: np.ndarray, part: Rays | None = None) -> np.ndarray:
        """Return the views (B, n, R) for what `propagate` has returned, or for a `part` of it."""
        return rays.shifted_sum(intensities, *self._taps, self.views.shape, part or rays)

    @property
    def beam_shifts(self) -> np.ndarray:
        """How far along g the K images of `propagate` are read from their positions, px."""
        return self._view_weights[0]

    @cached_property
    def _across(self) -> np.ndarray:
        """The incidences of the rows from the fitted middle of the band, rad."""
        return self.foil.angular_scale * (self.views.across - 1e-3 * self.foil.bending[0])

    @cached_property
    def _beams(self) -> Beams:
        rim = self.views.resolution
        first = np.floor((self.views.across.min() - rim) / self.direction_step)
        last = np.floor((self.views.across.max() + rim) / self.direction_step)
        # They stay the same within the crystal, or the misfit would jump as the band is moved.
        shift = round(1e-3 * self.foil.bending[0] / self.direction_step)
        directions = self.direction_step * (np.arange(first, last + 1) + 0.5 - shift)
        return strong_beams(self.row, directions, self.foil.elastic, self.foil.absorptive)

    @cached_property
    def _view_weights(self) -> tuple[np.ndarray, np.ndarray]:
        """Return shifts (K,) in px, and the weights (beams, K rows) of beams in the rows.

        A diffracted beam has entered in another direction than that of its row, and so, out of
        focus, a little to the side. That is made up for by moving its image.
        """
        views, beams, foil = self.views, self._beams, self.foil
        off_row = beams.directions[:, None, None] - self._across
        sharp = _gaussian(off_row, views.resolution)
        wide = _gaussian(off_row, np.hypot(views.resolution, PLASMON_SIGMA_RAD))
        weights = self.direction_step * (sharp + foil.plasmons * (wide - sharp))
        weights = weights * self._illumination[:, :, None]

        aside = (beams.incidence[:, :, None] - self._across) * views.defocus / views.step
        electrons = weights * beams.intensities[:, :, None]
        main = aside[electrons > MIN_SHIFT_WEIGHT * electrons.max()]
        shifts = np.linspace(main.min(), main.max(), int(np.ptp(main)) + 2)
        distance = np.abs(aside.clip(main.min(), main.max())[..., None, :] - shifts[:, None])
        shared = weights[..., None, :] * np.maximum(1 - distance / (np.diff(shifts[:2]) + 1e-9), 0)
        return shifts, shared.reshape(beams.incidence.size, -1).astype(np.float32)

    @property
    def _illumination(self) -> np.ndarray:
        """For which fraction (m, n_beams) of a row the aperture lets each beam in."""
        middle = self.views.slope @ self.views.normal

        def chord(angles: np.ndarray) -> np.ndarray:
            return np.sqrt(np.maximum(self.views.aperture**2 - (middle + angles) ** 2, 0))

        of_row = USED_RADIUS * chord(self._beams.directions)[:, None]
        return np.minimum(chord(self._beams.incidence) / (of_row + 1e-9), 1)


def _aligned_empty(size: int) -> np.ndarray:
    """Return a float32 buffer that begins a cache line."""
    spare = np.empty(size + CACHE_LINE_BYTES // 4, np.float32)
    return spare[-spare.ctypes.data % CACHE_LINE_BYTES // 4 :][:size]


def _is_within_field(low: np.ndarray, high: np.ndarray, rays: Rays) -> np.ndarray:
    """Return which rectangles, by their corners (n, 2) in nm, can strain the foil of some rays."""
    first, last = rays.xy.min(axis=(1, 2)), rays.xy.max(axis=(1, 2))
    return ((low - FIELD_RADIUS_NM < last) & (high + FIELD_RADIUS_NM > first)).all(axis=1)


def _gaussian(x: np.ndarray, sigma: float) -> np.ndarray:
    return np.exp(-0.5 * (x / sigma) ** 2) / (np.sqrt(2 * np.pi) * sigma)
