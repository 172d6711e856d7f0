"""Sets aside the stretches of lines that are no dislocations, or that belong to a fitted loop."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

import numpy as np
from scipy import ndimage
from skimage.draw import polygon

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.sightings import sight_lines
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.features import Features
from hyperspy_stereo.lines.series.findings import ALL_IMAGES, Finding, Kind

EXPLAINED = 0  # in place of the `Kind` of a stretch that is on record elsewhere
MAX_LOG_ODDS = 5.0  # of a pixel in one view
# Log odds of a look-alike, from which a point speaks for setting its stretch aside:
MIN_DOUBT_IN_IMAGE = 1.0
# In space it is the higher, the cleaner a specimen is by the fraction of its doubted length.
MIN_DOUBTS_IN_SPACE = 1.0, -0.8
DOUBTED_FRACTIONS = 0.03, 0.08
# A line gets credit, in log odds, if it is inclined to the foil. Pairs are from none to all of it.
SURE_CREDIT = 1.5
OFF_SHEET_CREDIT = 2.0
INCLINED_SINES = 0.25, 0.55
SURE_CONFIDENCES = 0.85, 0.95
CLEAR_OF_SHEET_LOG_ODDS = 2.0
SLOPE_SIGMA_POINTS = 4.0
LEVEL_KINDS = Kind.FAULT_FRINGE, Kind.CURTAIN, Kind.FRINGE
CUT_COST = 5.0  # in log odds of points, which are 3 px apart
UNMATCHED_WEIGHT = 0.03  # of a view that does not show a point
# Log odds on a known path, and on a particle; a line that only crosses either is not cut.
PATH_DOUBT = 3.0
PARTICLE_DOUBT = 1.2
PATH_RADIUS_PX = 3  # around a path, within which a ridge is its image
SHEET_RADIUS_PX = 30
STRAY_FRINGE_LOG_ODDS = 2.5  # against fringes of a sheet that is farther away
MAX_PARTICLE_PX = 20  # across a stretch


@dataclass(frozen=True, eq=False)
class Suspicion:
    """For each pixel of a view the log odds `doubt` against a dislocation, and its `kind`."""

    doubt: np.ndarray
    kind: np.ndarray

    @classmethod
    def of_features(
        cls, features: Features, is_seam: np.ndarray, sheets: list[np.ndarray]
    ) -> Suspicion:
        """Combine the doubts of the U-Net with a mask of seams, and outlines (n, 2) of sheets.

        Far from any sheet, what resembles its fringes is more often a bundle of lines.
        """
        is_near = np.zeros(features.doubt.shape, bool)
        for x, y in map(np.transpose, sheets):
            is_near[polygon(y, x, is_near.shape)] = True
        if sheets:
            is_near = ndimage.maximum_filter(is_near, 2 * SHEET_RADIUS_PX + 1)
        is_stray = (features.origin == Kind.FAULT_FRINGE) & ~is_near
        doubt = features.doubt.astype(np.float32).clip(-MAX_LOG_ODDS, MAX_LOG_ODDS)
        doubt[is_stray] -= STRAY_FRINGE_LOG_ODDS
        return cls(doubt, features.origin)._with_mask(is_seam, Kind.SEAM, MAX_LOG_ODDS)

    @classmethod
    def none(cls, shape: tuple[int, ...]) -> Suspicion:
        """Return the suspicion of one who takes every line for a dislocation."""
        return cls(np.full(shape, -MAX_LOG_ODDS, np.float32), np.zeros(shape, np.uint8))

    def with_paths(self, paths: Sequence[np.ndarray], kind: int) -> Suspicion:
        """Return the suspicion once some paths (n, 2) are known to be of a kind, or `EXPLAINED`."""
        if not paths:
            return self
        pixels = np.rint(np.vstack([evenly(path, 1.0) for path in paths])).astype(int)
        x, y = pixels[((pixels >= 0) & (pixels < self.kind.shape[::-1])).all(axis=1)].T
        mask = np.zeros(self.kind.shape, bool)
        mask[y, x] = True
        mask = ndimage.maximum_filter(mask, 2 * PATH_RADIUS_PX + 1)
        return self._with_mask(mask, kind, PARTICLE_DOUBT if kind == Kind.PARTICLE else PATH_DOUBT)

    def _with_mask(self, mask: np.ndarray, kind: int, min_doubt: float) -> Suspicion:
        doubt = np.where(mask, np.maximum(self.doubt, min_doubt), self.doubt)
        return Suspicion(doubt, np.where(mask, np.uint8(kind), self.kind))


def sort_lines(
    geometry: Geometry, suspicions: Sequence[Suspicion], planes: Sequence[np.ndarray] | None = None
) -> tuple[Geometry, list[Finding]]:
    """Return the geometry of the lines that the views do not refute, and the others in its foil.

    The `planes` are the log odds of a fault or a boundary in the pixels of each view.
    """
    if not geometry.lines:
        return geometry, []
    lines = Polylines(geometry.lines)
    sightings = sight_lines(lines, geometry.views, geometry.cameras)
    shifts = (sightings.offsets * (sightings.matches > UNMATCHED_WEIGHT))[..., None]
    crests = sightings.positions + shifts * sightings.normals
    pairs = list(zip(suspicions, crests, strict=True))
    doubts = np.array([nearest_values(each.doubt, xy) for each, xy in pairs], float)
    kinds = np.array([nearest_values(each.kind, xy) for each, xy in pairs])
    weights = sightings.is_inside * (sightings.matches + UNMATCHED_WEIGHT)
    fractions = weights / (weights.sum(axis=0) + 1e-9)
    doubt = np.sum(fractions * doubts, axis=0)
    on_plane = np.zeros(len(doubt))
    if planes is not None:
        of_views = np.array(list(map(nearest_values, planes, crests, strict=True)), float)
        on_plane = np.sum(fractions * of_views.clip(-MAX_LOG_ODDS, MAX_LOG_ODDS), axis=0)
    credit = _credit_inclined_lines(lines, geometry.confidence, kinds, fractions, on_plane)

    doubted = np.mean(doubt > min(MIN_DOUBTS_IN_SPACE))
    min_doubt = np.interp(doubted, DOUBTED_FRACTIONS, MIN_DOUBTS_IN_SPACE)
    is_aside = _choose_stretches(lines, doubt - credit - min_doubt)
    sigmas = np.concatenate(geometry.sigmas)
    votes = weights * (doubts + MAX_LOG_ODDS).clip(0)
    aside = [
        Finding(lines.points[run], kind, float(np.median(sigmas[run])), ALL_IMAGES)
        for run, kind in _name_stretches(lines, is_aside, kinds, votes)
    ]
    runs = lines.stretches(~is_aside)
    is_shown = np.hstack(geometry.is_shown)
    kept = replace(
        geometry,
        lines=[lines.points[run] for run in runs],
        sigmas=[sigmas[run] for run in runs],
        confidence=geometry.confidence[[lines.line[run[0]] for run in runs]],
        is_shown=[is_shown[:, run] for run in runs],
    )
    return kept, aside


def _credit_inclined_lines(
    lines: Polylines,
    confidence: np.ndarray,
    kinds: np.ndarray,
    fractions: np.ndarray,
    on_plane: np.ndarray,
) -> np.ndarray:
    """Return the log odds (N,) that the course in space adds in favour of a dislocation.

    The contrast of an inclined line oscillates, and in one image resembles dots or fringes. But
    true fringes and curtains are level with the foil, and particles give no sure course. The
    `fractions` (S, N) weigh the `kinds` of the views; `on_plane` (N,) is the log odds of a sheet.
    """
    slopes = np.abs(lines.smooth(lines.tangents[:, 2], SLOPE_SIGMA_POINTS))
    inclined = np.interp(slopes, INCLINED_SINES, (0, 1))
    sure = np.interp(confidence[lines.line], SURE_CONFIDENCES, (0, 1))
    # On a sheet, fringes that are matched with their neighbours can be inclined too.
    off_sheets = np.interp(-on_plane, (0, CLEAR_OF_SHEET_LOG_ODDS), (0, 1))
    of_fringes = np.sum(fractions * np.isin(kinds, LEVEL_KINDS), axis=0)
    of_particles = np.sum(fractions * (kinds == Kind.PARTICLE), axis=0)
    by_confidence = SURE_CREDIT * sure * (of_fringes + of_particles)
    return inclined * (by_confidence + OFF_SHEET_CREDIT * off_sheets * of_fringes)


def sort_curves(
    view: LineView, suspicion: Suspicion
) -> tuple[LineView, list[tuple[np.ndarray, Kind]]]:
    """Return a view with the curves that it does not refute, and the others with their kind."""
    if not view.curves:
        return view, []
    curves = Polylines(view.curves)
    doubt = nearest_values(suspicion.doubt, curves.points).astype(float)
    kinds = nearest_values(suspicion.kind, curves.points)
    is_aside = _choose_stretches(curves, doubt - MIN_DOUBT_IN_IMAGE)
    named = _name_stretches(curves, is_aside, kinds[None], (doubt[None] + MAX_LOG_ODDS).clip(0))
    kept = [curves.points[run] for run in curves.stretches(~is_aside)]
    return view.with_curves(kept), [(curves.points[run], kind) for run, kind in named]


def _choose_stretches(lines: Polylines, log_odds: np.ndarray) -> np.ndarray:
    """Return which points (N,) are set aside, by Viterbi's method with a cost for each cut."""
    is_aside = np.zeros(len(log_odds), bool)
    for indices in lines.split(np.arange(len(log_odds))):
        leads = []  # of the best way that ends aside, over the best one that does not
        lead = 0.0
        for value in log_odds[indices].tolist():
            lead = min(max(lead, -CUT_COST), CUT_COST) + value
            leads.append(lead)
        state = lead > 0
        for index, lead in zip(indices[::-1], leads[::-1], strict=True):
            if abs(lead) > CUT_COST:
                state = lead > 0
            is_aside[index] = state
    return is_aside


def _name_stretches(
    lines: Polylines, is_aside: np.ndarray, kinds: np.ndarray, weights: np.ndarray
) -> Iterator[tuple[np.ndarray, Kind]]:
    """Yield each stretch that is not `EXPLAINED` with its kind, by a vote of the views (S, N)."""
    for run in lines.stretches(is_aside):
        kind = int(np.bincount(kinds[:, run].ravel(), weights[:, run].ravel()).argmax())
        extent = np.linalg.norm(np.ptp(lines.points[run, :2], axis=0))
        if kind == Kind.PARTICLE and extent > MAX_PARTICLE_PX:  # as grainy fringes are
            kind = Kind.FRINGE
        if kind != EXPLAINED:
            yield run, Kind(kind)
