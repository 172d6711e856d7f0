"""What a wrong stereo angle does to a cloud of particles, and which angle fits best.

A common factor on all directions of tilt-less views stretches all depths and changes no image, so
residuals do not reveal it. Isotropy does: only with the right factor do the distances between
neighbours in a suspension follow the same law along the beam and across it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from copy import copy
from typing import TYPE_CHECKING

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike
from scipy.special import xlogy

from hyperspy_stereo.particles.distribution.radial_distribution import FEWEST, RadialDistribution

if TYPE_CHECKING:
    from hyperspy_stereo.particles.cloud import ParticleCloud


def stretched(cloud: ParticleCloud, factor: float) -> ParticleCloud:
    """The cloud that would have been reconstructed with another stereo angle."""
    one, scale = copy(cloud), np.array([1.0, 1.0, float(factor)])
    one.points, one.sigma = cloud.points * scale, cloud.sigma * scale
    vars(one).update(incidence=cloud.incidence / factor)
    if cloud._thickness is not None:
        one.set_thickness(*(factor * t for t in cloud._thickness))
    return one


def stereo_angle_effect(
    cloud: ParticleCloud | Sequence[ParticleCloud],
    angles: ArrayLike,
    stereo_angle: float,
    r_max: float | None = None,
    bin_width: float | None = None,
) -> pd.DataFrame:
    """Repeat the analysis of a cloud for several stereo angles and find the most consistent one.

    For views of one exposure, another angle gives exactly the same particles with stretched depths,
    so they are not matched again.

    Parameters
    ----------
    cloud : ParticleCloud or sequence of ParticleCloud
        Of tilt-less views; several fields of view determine the angle better than one.
    angles : array-like
        Assumed angles, degrees.
    stereo_angle : float
        With which the cloud was made, degrees.
    r_max, bin_width : float, optional
        Of g(r), in the unit of the cloud. By default three diameters, and a tenth of one.

    Returns
    -------
    pandas.DataFrame
        One row for each angle: angle, thickness, thickness_error and concentration (of the first
        cloud), first_peak, first_peak_error, log_likelihood. ``attrs["best_angle"]`` and
        ``attrs["best_angle_error"]`` are the maximum of a parabola through the likelihood and its
        1-sigma (a fall by 1/2, at least a third of a step). That error holds for hundreds of
        neighbours and depth errors well below the width of the peak; larger ones bias the angle up.

    Raises
    ------
    ValueError
        If the views were tilted, there are fewer than three angles, or one is out of range.
    """
    clouds = list(cloud) if isinstance(cloud, Iterable) else [cloud]
    if not clouds or any(c.geometry != "tiltless" for c in clouds):
        raise ValueError(
            "The effect of the angle is a stretch of depth only for views of one exposure; give "
            "clouds of such views. A tilted specimen is reconstructed again with each angle."
        )
    asked = np.sort(np.asarray(angles, dtype=np.float64).ravel())
    if len(asked) < 3 or asked[0] <= 0 or asked[-1] >= 90:
        raise ValueError(f"Give three or more angles between 0 and 90 degrees; got {angles!r}.")
    first = clouds[0]
    if len(first) < FEWEST:
        raise ValueError(
            f"The effect of the angle shows in g(r), which needs at least {FEWEST} particles; "
            f"there are {len(first)}."
        )
    r_max = 3 * first._length_scale if r_max is None else float(r_max)
    bin_width = first._length_scale / 10 if bin_width is None else float(bin_width)
    rows = []
    for angle in asked:
        factor = np.tan(np.deg2rad(stereo_angle) / 2) / np.tan(np.deg2rad(angle) / 2)
        each = [stretched(c, factor) for c in clouds]
        g = RadialDistribution.combine([c.radial_distribution(bin_width, r_max) for c in each])
        # Likelihood of the distances under their own g(r), relative to that of random points.
        found, random = g.counts, np.maximum(g.expected, 1e-300)
        likelihood = (xlogy(found, found / random) - found + g.expected).sum()
        one, peak = each[0], g.first_peak()
        rows.append(
            (angle, one.thickness, one.thickness_error, one.concentration, *peak[:2], likelihood)
        )
    columns = ["angle", "thickness", "thickness_error", "concentration"]
    columns += ["first_peak", "first_peak_error", "log_likelihood"]
    table = pd.DataFrame(rows, columns=columns)
    # The maximum of a parabola through the highest values, and where it falls by 1/2.
    value, step = table["log_likelihood"].to_numpy(), float(np.diff(asked).mean())
    top = int(np.argmax(value))
    near = slice(max(top - 2, 0), top + 3)
    best, error = float(asked[top]), step
    square, slope, _ = np.polyfit(asked[near] - best, value[near], 2)
    if square < 0:
        best = float(np.clip(best - slope / (2 * square), asked[near][0], asked[near][-1]))
        error = max(float(np.sqrt(-0.5 / square)), step / 3)
    table.attrs |= {"units": first.units, "best_angle": best, "best_angle_error": error}
    return table
