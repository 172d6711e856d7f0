"""What a refined scan says of the Burgers vector at each point of the merged lines."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.light_field.scan_cores import ScanCores
from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.series.matching import Copies, match_lines
from hyperspy_stereo.series.registration import Pose

# The terms of the evidence: for each, the length in lateral tolerances over which it comes to count
# in full. Errors are shared along a line, so that a longer one adds no more.
FULL_LENGTHS = {
    "visible": 6.0,  # g.b is not 0 ...
    "shown": 6.0,  # ... as far as the U-Net sees the line
    "residual": 6.0,  # g.b is 0, and it sees a line whose edge component bends the planes
    "sign": 4.0,  # g.b has the sign that it sees
    "strong": 4.0,  # g.b is 2 or more
    "fitted": 4.0,  # the logarithm of the probability by the fitted contrast
}
SIGN_SCALE = 3.0  # of the U-Net's logit, which counts no more beyond it
USUAL_PRESENCE, MAX_RESIDUAL = 0.3, 2.0  # of a line with g.b = 0, and the second of |g.(b x u)|
MIN_DOUBT = 0.03  # of a fit: its line may be another one than it seems
MAX_HIDDEN = 0.5  # probability of another core at a pixel that still tells of a line
MARGIN_NM = 3.0  # of the field, in which no line shows


class Testimony(NamedTuple):
    """What one scan shows at N points, for K signed vectors and the F terms of `FULL_LENGTHS`."""

    terms: np.ndarray  # (N, K, F)
    weights: np.ndarray  # (N, F), the length for which each counts
    presence: np.ndarray  # (N,), the probability of a core along the line; NaN where it cannot show
    support: np.ndarray  # (N,), of the refined copy; NaN without one
    g_dot_b: np.ndarray  # (N,), of that copy for the sense of the points; NaN if it has none

    @property
    def rates(self) -> np.ndarray:
        """What each point adds to the terms (N, K, F) of a short stretch."""
        return self.terms * self.weights[:, None] / list(FULL_LENGTHS.values())

    def pooled(self, chosen: np.ndarray) -> np.ndarray:
        """Return the terms (K, F) of a stretch."""
        lengths = self.weights[chosen].sum(axis=0)
        sums = np.einsum("nkf,nf->kf", self.terms[chosen], self.weights[chosen])
        return sums / (lengths + 1e-9) * -np.expm1(-lengths / list(FULL_LENGTHS.values()))


@dataclass(frozen=True, eq=False)
class RefinedScan:
    """A scan of a series; lengths are in nm.

    Attributes
    ----------
    lines : Copies
        Its refined lines in the common frame.
    match : Match
        Their fit, whose candidates have the common indices.
    cores : ScanCores
        The volume of its U-Net, with the depths of its lines.
    pose : Pose
        From the frame of the scan to the common one.
    size : (2,) ndarray
        Width and height of its field.
    g : (3,) ndarray
        Its reflection in the common frame, 1/nm.
    """

    lines: Copies
    match: Match
    cores: ScanCores
    pose: Pose
    size: np.ndarray
    g: np.ndarray

    def testimony(self, lines: Copies, uvw: np.ndarray, vectors: np.ndarray) -> Testimony:
        """Return what it says of some lines, for vectors (K, 3) as indices and in nm."""
        points, tangents = self.pose.backward(lines.points), lines.tangents @ self.pose.rotation
        presence, hidden, logit = self.cores.read_along(points, tangents)
        logit *= np.sign(self.cores.across_band @ (self.g @ self.pose.rotation)[:2])
        is_inside = ((points[:, :2] > MARGIN_NM) & (points[:, :2] < self.size - MARGIN_NM)).all(1)
        in_image = lines.steps * np.hypot(*tangents[:, :2].T) * is_inside
        clear, seen = in_image * (1 - hidden), in_image * presence

        orders = np.rint(vectors @ self.g)
        is_visible = np.tile(orders != 0, (len(points), 1))
        edge_part = np.abs(lines.tangents @ np.cross(self.g, vectors).T).clip(max=MAX_RESIDUAL)
        fitted, is_fitted, support, g_dot_b = self._fitted(lines, uvw)
        terms = {
            "visible": (is_visible, clear),
            "shown": (is_visible * presence[:, None], clear),
            "residual": (~is_visible * edge_part * (presence[:, None] - USUAL_PRESENCE), clear),
            "sign": (np.outer(np.tanh(logit / SIGN_SCALE), np.sign(orders)), seen),
            "strong": (is_visible * (np.abs(orders) > 1), seen),
            "fitted": (fitted, lines.steps * is_fitted),
        }
        values, weights = zip(*(terms[name] for name in FULL_LENGTHS), strict=True)
        presence = np.where(is_inside & (hidden < MAX_HIDDEN), presence, np.nan)
        return Testimony(np.dstack(values), np.column_stack(weights), presence, support, g_dot_b)

    def _fitted(self, lines: Copies, uvw: np.ndarray) -> tuple[np.ndarray, ...]:
        """Return the log probabilities (N, K), which points have a copy, its support and g.b."""
        matches = match_lines(lines, self.lines)
        partners, has_copy = matches.partners, matches.is_matched
        probability = with_doubt(self.match, partners, uvw)
        senses = np.sign((lines.tangents * self.lines.tangents[partners]).sum(axis=1))
        probability[senses < 0] = np.roll(probability[senses < 0], len(uvw) // 2, axis=1)
        support = np.where(has_copy, self.match.support[partners], np.nan)
        g_dot_b = np.where(has_copy, senses * self.match.g_dot_b[partners], np.nan)
        return np.log(probability), has_copy, support, g_dot_b


def with_doubt(match: Match, points: np.ndarray, uvw: np.ndarray) -> np.ndarray:
    """Return the probabilities (n, K) of all signed vectors at some points of refined lines.

    What the fit doubts is shared by all of them, and those with g.b = 0 are among these.
    """
    stated = (match.likelihood if match.probability is None else match.probability)[points]
    is_same = np.isclose(match.candidates[:, None], uvw).all(axis=2)
    doubt = np.maximum(1 - stated.sum(axis=1, keepdims=True), MIN_DOUBT)
    return stated @ is_same + doubt / len(uvw)
