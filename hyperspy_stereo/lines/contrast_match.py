"""The proof of refined lines: the contrast that they would give, next to that of the scan."""

from __future__ import annotations

from dataclasses import dataclass, fields
from typing import TYPE_CHECKING, Any

import numpy as np

if TYPE_CHECKING:
    from matplotlib.figure import Figure

PER_POINT = (
    "support",
    "g_dot_b",
    "likelihood",
    "probability",
    "next_g",
    "refuted",
    "g_dot_b_probability",
)


@dataclass(frozen=True, eq=False, repr=False)
class Match:
    """How well dynamical contrast of some lines explains their scan; see ``s.refine()``.

    Attributes
    ----------
    explained : float
        Fraction of the scan's contrast above the noise that the lines account for, 0 to 1. NaN
        if the scan shows too little above its noise to judge.
    measured, simulated : (rows, Ny, Nx) ndarray
        Relative contrast, without slow changes of brightness, in rows along the Kikuchi band.
    angles : (rows,) ndarray
        Incidence of each row along g, from the middle of the band, in mrad.
    step : float
        Distance of the pixels of these images in nm.
    support : (N,) ndarray
        For each point of the lines, its measured contrast over its simulated one:
        about 1 for a line that is there, and 0 or less for one that is not.
    g_dot_b : (N,) ndarray
        For each point, FS/RH along the points; NaN where it is unsure. If the flip or the side of
        the focus is unknown, it is the magnitude, and the signs of `candidates` are only assumed.
    likelihood : (N, K) ndarray
        For each point, the likelihood of each of `candidates` by the contrast alone.
    candidates : (K, 3) ndarray
        The perfect Burgers vectors [uvw] that the reflection shows, with both signs.
    probability : (N, K) ndarray or None
        For each point, the probability of each of them; they add up to less than 1 if the line
        itself may be false. Older files lack it.
    next_g : (N, 3) ndarray or None
        For each point, the reflection (hkl) that tells its likeliest vectors apart; 0 for none.
    refuted : (N,) bool ndarray or None
        For each point, whether the scan shows its line to be false or at a wrong depth: the line
        lacks the contrast of its g·b, or something else shows there. Older files lack it.
    g_dot_b_probability : (N,) ndarray or None
        For each point, the probability of its likeliest g·b, also where that is too low for
        `g_dot_b`; NaN for a line without contrast, or a refuted one. Older files lack it.
    """

    explained: float
    measured: np.ndarray
    simulated: np.ndarray
    angles: np.ndarray
    step: float
    support: np.ndarray
    g_dot_b: np.ndarray
    likelihood: np.ndarray
    candidates: np.ndarray
    probability: np.ndarray | None = None
    next_g: np.ndarray | None = None
    refuted: np.ndarray | None = None
    g_dot_b_probability: np.ndarray | None = None

    @property
    def difference(self) -> np.ndarray:
        """What the lines leave unexplained: `measured` minus `simulated`."""
        return self.measured - self.simulated

    def plot(self, n_rows: int = 5) -> Figure:
        """Show measured and simulated images and their difference, at `n_rows` incidences."""
        from hyperspy_stereo.plotting.report.match import plot_match

        return plot_match(self, n_rows)

    def __repr__(self) -> str:
        if np.isnan(self.explained):
            return "<Match, too little contrast above the noise to judge>"
        return f"<Match, {self.explained:.0%} of the contrast above the noise explained>"


def match_arrays(match: Match, with_images: bool) -> dict[str, np.ndarray]:
    """Return a match as arrays for a file."""
    known = {name: value for name, value in vars(match).items() if value is not None}
    arrays = {name: np.atleast_1d(value) for name, value in known.items()}
    arrays["g_dot_b"] = np.nan_to_num(match.g_dot_b)  # g.b = 0 is never stated
    if match.g_dot_b_probability is not None:
        arrays["g_dot_b_probability"] = np.nan_to_num(match.g_dot_b_probability)
    if match.refuted is not None:
        arrays["refuted"] = match.refuted.astype(np.uint8)
    arrays["shape"] = np.array(match.measured.shape)
    if not with_images:
        arrays["shape"][0] = 0
        arrays |= dict.fromkeys(("measured", "simulated", "angles"), np.zeros(0, np.float32))
    return {f"match_{name}": values.ravel() for name, values in arrays.items()}


def match_from_arrays(arrays: dict[str, np.ndarray]) -> Match:
    """Return the match that `match_arrays` has written."""
    names = [each.name for each in fields(Match) if f"match_{each.name}" in arrays]
    values: dict[str, Any] = {name: arrays[f"match_{name}"] for name in names}
    for name in ("explained", "step"):
        values[name] = float(values[name][0])
    for name in ("measured", "simulated"):
        values[name] = values[name].reshape(arrays["match_shape"].astype(int))
    values["candidates"] = values["candidates"].reshape(-1, 3)
    values["likelihood"] = values["likelihood"].reshape(-1, len(values["candidates"]))
    if "probability" in values:
        values["probability"] = values["probability"].reshape(values["likelihood"].shape)
        values["next_g"] = values["next_g"].reshape(-1, 3)
    if "refuted" in values:
        values["refuted"] = values["refuted"].astype(bool)
    for name in values.keys() & {"g_dot_b", "g_dot_b_probability"}:
        values[name] = np.where(values[name] == 0, np.nan, values[name])
    return Match(**values)
