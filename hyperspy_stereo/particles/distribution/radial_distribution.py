"""g(r): how much more often than by chance particles lie at a given distance."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.points import as_number
from hyperspy_stereo.particles.distribution.depth_uncertainty import (
    LogSpline,
    blur_matrix,
    fitted_law,
    sharpened,
)
from hyperspy_stereo.particles.distribution.distribution_file import save_distribution
from hyperspy_stereo.particles.distribution.first_peak import (
    Peak,
    find_first_excess,
    fitted_peak,
    locate_sparse_peak,
)
from hyperspy_stereo.particles.distribution.pair_counts import (
    expected_by_depth,
    expected_pairs,
    pair_counts,
)

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes


FEWEST = 10  # particles that g(r) needs
MIN_FITTED_PAIRS = 20  # in the highest bin of a peak, for a fit to its single bins


@dataclass(frozen=True, eq=False)
class RadialDistribution:
    """g(r) with its error.

    Attributes
    ----------
    edges : (n + 1,) ndarray
        Of the bins.
    counts, expected, variance : (n,) ndarray
        Pairs found, pairs of as many random points in the same box, and variance of the counts.
    units : str
        Of all lengths.
    sigma_z, thickness : float
        Typical 1-sigma of a depth, and thickness of the slab.
    n_points : int
        Number of particles.
    correction : {"slab", "none"}
        Edge correction of `expected`.
    overlap : float
        Distance across the beam below which particles hide each other in the views.
    pairs, pairs_expected : ndarray, optional
        Pairs by distance across and along the beam, found and expected, for :meth:`deconvolved`:
        see :mod:`~hyperspy_stereo.particles.distribution.pair_counts`.
    law : LogSpline, optional
        The fitted curve, after :meth:`deconvolved`.

    Examples
    --------
    >>> points = np.random.default_rng(0).uniform(0, 100, (400, 3))
    >>> g = radial_distribution(points, (100, 100, 100), 5.0, 40.0)
    >>> bool(np.all(np.abs(g.g[2:] - 1) < 4 * g.error[2:]))
    True
    """

    edges: np.ndarray
    counts: np.ndarray
    expected: np.ndarray
    variance: np.ndarray
    units: str = "px"
    sigma_z: float = 0.0
    thickness: float = np.inf
    n_points: int = 0
    correction: str = "slab"
    overlap: float = 0.0
    pairs: np.ndarray | None = None
    pairs_expected: np.ndarray | None = None
    law: LogSpline | None = None

    @property
    def r(self) -> np.ndarray:
        """(n,) centres of the bins."""
        return (self.edges[1:] + self.edges[:-1]) / 2

    @property
    def bin_width(self) -> float:
        """Width of a bin."""
        return float(self.edges[1] - self.edges[0])

    @property
    def g(self) -> np.ndarray:
        """(n,) pairs found over pairs expected."""
        return self.counts / np.maximum(self.expected, 1e-300)

    @property
    def error(self) -> np.ndarray:
        """(n,) 1-sigma of g; where less than one pair was found, that of one pair."""
        return np.sqrt(np.maximum(self.variance, 1.0)) / np.maximum(self.expected, 1e-300)

    @property
    def potential(self) -> np.ndarray:
        """(n,) potential of mean force U(r) = -ln g(r), in kT; infinite where g is 0.

        Hansen & McDonald, Theory of Simple Liquids (2013), section 2.6. Equal to the potential
        between two particles only in a dilute suspension.
        """
        with np.errstate(divide="ignore"):
            return -np.log(self.g)

    @property
    def potential_error(self) -> np.ndarray:
        """(n,) 1-sigma of the potential, kT; infinite where no pair was found."""
        with np.errstate(divide="ignore"):
            return np.where(self.counts > 0, self.error / np.maximum(self.g, 1e-300), np.inf)

    def first_peak(self) -> Peak:
        """The first significant maximum; NaN if neither one bin nor a few together exceed chance.

        From a cubic through ln g around it; after :meth:`deconvolved`, from the spline. A peak of
        few pairs in each bin is smoothed instead, which lowers its height.
        """
        g, error = self.g, self.error
        smooth = np.convolve(np.pad(g, 1, mode="edge"), [0.25, 0.5, 0.25], mode="valid")
        high = g > 1 + 3 * error
        excess = find_first_excess(self.counts, self.expected, self.variance)
        if excess is not None and not high[: excess.start].any():
            highest = excess.start + int(np.argmax(smooth[excess]))
            if self.law is not None and not high[excess].any():
                return self.law.peak(self.edges[excess.start], self.edges[excess.stop])
            if self.law is None and not (
                high[highest] and self.counts[highest] >= MIN_FITTED_PAIRS
            ):
                return locate_sparse_peak(self.r, self.counts, self.expected, excess)
        if not high.any():
            return Peak(*[float("nan")] * 4)
        first = int(np.argmax(high))
        last = first
        # Continue until it falls to half its height, so that noise within a peak makes no new one.
        while last + 1 < len(g) and smooth[last + 1] - 1 > (smooth[first : last + 1].max() - 1) / 2:
            last += 1
        top = first + int(np.argmax(smooth[first : last + 1]))
        if self.law is not None:
            return self.law.peak(self.edges[max(top - 2, 0)], self.edges[min(top + 3, len(g))])
        return fitted_peak(self.r, g, error, top)

    def deconvolved(self, sigma_z: float | None = None) -> RadialDistribution:
        """g(r) without the blur caused by the uncertainty of depths; its `sigma_z` is 0.

        Pairs by distance across and along the beam are used if they were counted (see
        `depth_uncertainty.fitted_law`). From distances alone,
        errors are rough and sharp peaks stay too low. Pairs must be isotropic, as in a fluid or
        many grains; otherwise there is a warning.

        Parameters
        ----------
        sigma_z : float, optional
            1-sigma of a depth, in `units`. By default the typical one of the particles.
        """
        sigma = self._checked(sigma_z)
        if sigma == 0:
            return self
        if self.pairs is None or self.pairs_expected is None:
            g = sharpened(self.counts, self.expected, self._blur(sigma), self.variance)
            ratio = np.where(self.g > 0, g / np.maximum(self.g, 1e-12), 1.0)
            error = self.error * np.maximum(ratio, 1.0)
            law = None
        else:
            law = fitted_law(self.pairs, self.pairs_expected, self.bin_width, sigma, self.overlap)
            g, error = self.g, self.error
            known = (self.r > self.overlap) & (self.r < law.end)
            g[known], error[known] = law.values(self.r[known])
        counts, variance = g * self.expected, (error * self.expected) ** 2
        sharp = replace(self, counts=counts, variance=variance, sigma_z=0.0, law=law)
        return replace(sharp, pairs=None, pairs_expected=None)

    def blurred(self, sigma_z: float) -> RadialDistribution:
        """This g(r) as it would be measured with an error `sigma_z` (1-sigma) on every depth."""
        blur = self._blur(self._checked(sigma_z))
        blur = blur / np.maximum(blur.sum(axis=0), 1e-12)
        ratio = (blur @ self.counts) / np.maximum(blur @ self.expected, 1e-300)
        counts, sigma = ratio * self.expected, float(sigma_z)
        return replace(
            self, counts=counts, sigma_z=sigma, pairs=None, pairs_expected=None, law=None
        )

    def depth_bias(self) -> dict[str, float]:
        """How the uncertainty of depths changes the first peak, by deconvolving and blurring again.

        `position` is measured minus true, in `units`; `height` is measured over true.
        """
        sharp = self.deconvolved()
        true, found = sharp.first_peak(), sharp.blurred(self.sigma_z).first_peak()
        return {"position": found.position - true.position, "height": found.height / true.height}

    def _checked(self, sigma_z: float | None) -> float:
        sigma = self.sigma_z if sigma_z is None else as_number(sigma_z, "sigma_z", self.units)
        if not sigma >= 0:
            raise ValueError(f"sigma_z is a 1-sigma, at least 0 {self.units}; {sigma_z!r} given.")
        return sigma

    def _blur(self, sigma: float) -> np.ndarray:
        thickness = self.thickness if np.isfinite(self.thickness) else 1e3 * self.edges[-1]
        return blur_matrix(self.edges, sigma, thickness)

    @classmethod
    def combine(cls, parts: Sequence[RadialDistribution]) -> RadialDistribution:
        """One g(r) of several fields of view, from the sums of pairs found and expected.

        Raises
        ------
        ValueError
            If there are no `parts`, or their bins, units or corrections differ.
        """
        parts = list(parts)
        if not parts:
            raise ValueError("combine() needs at least one RadialDistribution.")
        first = parts[0]
        for part in parts[1:]:
            same = part.edges.shape == first.edges.shape and np.allclose(part.edges, first.edges)
            if not same or (part.units, part.correction) != (first.units, first.correction):
                raise ValueError(
                    "Fields of view are combined in the same bins: call radial_distribution() with "
                    "the same bin_width, r_max and correction for each. "
                    f"{first.bin_width:g} {first.units} up to {first.edges[-1]:g} and "
                    f"{part.bin_width:g} {part.units} up to {part.edges[-1]:g} were given."
                )
        points = np.array([p.n_points for p in parts], dtype=float)
        weights = points / max(points.sum(), 1)
        sums: dict[str, Any] = {}
        for name in ("counts", "expected", "variance", "pairs", "pairs_expected"):
            values = [getattr(p, name) for p in parts]
            sums[name] = None if any(v is None for v in values) else np.sum(values, axis=0)
        return replace(
            first,
            **sums,
            sigma_z=float(np.sqrt(weights @ np.array([p.sigma_z**2 for p in parts]))),
            thickness=float(weights @ np.array([p.thickness for p in parts])),
            n_points=int(points.sum()),
            overlap=max(p.overlap for p in parts),
            law=None,
        )

    def to_dataframe(self) -> pd.DataFrame:
        """Table of r, g, error, potential (kT), pairs found and expected."""
        import pandas as pd

        columns = ("r", "g", "error", "potential", "counts", "expected")
        table = pd.DataFrame({name: getattr(self, name) for name in columns})
        table.attrs["units"] = self.units
        return table

    def save(self, path: str | Path) -> Path:
        """Write the table as ``.csv``, which ``load()`` opens again."""
        path = Path(path)
        if path.suffix.lower() != ".csv":
            raise ValueError(f"A g(r) is written as .csv; {path.name!r} was given.")
        return save_distribution(self, path)

    def plot(self, other: RadialDistribution | None = None, **kwargs: Any) -> Axes:
        """Draw g(r) with its error band, and a second one to compare.

        See :func:`hyperspy_stereo.plotting.particle_charts.plot_radial_distribution`.
        """
        from hyperspy_stereo.plotting.particle_charts import plot_radial_distribution

        return plot_radial_distribution([self] if other is None else [self, other], **kwargs)

    def __repr__(self) -> str:
        peak = self.first_peak()
        summary = (
            f"first peak {peak.position:.4g} ± {peak.position_error:.1g} {self.units}, "
            f"g = {peak.height:.3g} ± {peak.height_error:.1g}"
            if np.isfinite(peak.position)
            else "no peak"
        )
        return (
            f"<RadialDistribution of {self.n_points} particles up to {self.edges[-1]:.4g} "
            f"{self.units}, {summary}>"
        )


def radial_distribution(
    points: ArrayLike,
    box: ArrayLike,
    bin_width: float,
    r_max: float,
    correction: str = "slab",
    units: str = "px",
    sigma_z: float = 0.0,
    overlap: float = 0.0,
) -> RadialDistribution:
    """g(r) of points in a box.

    Parameters
    ----------
    points : array-like of shape (N, 3)
        All inside the box, or nearly so.
    box : array-like of shape (3,)
        Its sides; the third is the thickness of the slab.
    bin_width, r_max : float
        Width of a bin and largest distance, which is at most the smaller lateral side.
    correction : {"slab", "none"}
        "slab": every shell counts only as far as it lies in the box, by its analytic set
        covariance. "none": whole shells, which makes g fall with r in a thin slab.
    units, sigma_z, overlap
        As in :class:`RadialDistribution`.

    Raises
    ------
    ValueError
        If there are fewer than ten points, or a length is out of range.
    """
    xyz = np.asarray(points, dtype=np.float64).reshape(-1, 3)
    sides = np.asarray(box, dtype=np.float64)
    if len(xyz) < FEWEST:
        raise ValueError(
            f"g(r) needs at least {FEWEST} particles; there are {len(xyz)}. Combine fields of view "
            "by RadialDistribution.combine, or look for more particles with a larger false_alarms."
        )
    if correction not in ("slab", "none"):
        raise ValueError(f'correction must be "slab" or "none"; {correction!r} was given.')
    if not 0 < bin_width < r_max or not r_max <= min(sides[:2]) * (1 + 1e-9):
        raise ValueError(
            "bin_width and r_max must grow from 0 to the smaller side of the field of view "
            f"({min(sides[:2]):.4g} {units}); bin_width={bin_width!r} and r_max={r_max!r} given."
        )
    bins = min(int(np.ceil(r_max / bin_width - 1e-9)), int(min(sides[:2]) / bin_width))
    if bins > 2000:  # time and memory grow with their square
        raise ValueError(
            f"bin_width={bin_width:g} {units} makes {bins} bins up to r_max={r_max:.4g} {units}, "
            "and the limit is 2000. A sixteenth of a diameter is typical."
        )
    edges, count, slab = bin_width * np.arange(bins + 1), len(xyz), correction == "slab"
    found, variance, by_depth = pair_counts(xyz, bin_width, bins)
    expected = expected_pairs(count, edges, sides, slab)
    random = expected_by_depth(count, bin_width, bins, sides, slab)
    settings = (units, float(sigma_z), float(sides[2]), count, correction, float(overlap))
    return RadialDistribution(edges, found, expected, variance, *settings, by_depth, random)
