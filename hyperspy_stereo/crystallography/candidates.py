"""Which Burgers vectors a line may have, and which one it has where no other is left."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.burgers import burgers_vectors, slip_systems
from hyperspy_stereo.crystallography.lines import TWISTED
from hyperspy_stereo.lines.matches import is_ring

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.crystallography.lines import CrystalLines, LineShape


@dataclass(frozen=True)
class CandidateLimits:
    """Prior odds of visibility and glide; chosen on simulated networks of six crystals."""

    sure: float = 0.95  # total probability of the remaining vectors
    faint: float = 0.05  # how often a line with g.b = 0 is visible, relative to others
    astray: float = 0.2  # share of lines that do not lie in a glide plane of their b


LIMITS = CandidateLimits()


SEVERAL = "several"
UNKNOWN = "too short"
NONE = "none visible"
WANDER = np.radians(2.0)  # of a gliding line about its plane
COLUMNS = (
    *("line", "candidate", "kind", "decided_by", "left", "g.b", "angle", "angle_error"),
    *("candidates", "told by"),
)


def burgers_candidates(
    lines: CrystalLines, kind: str | Sequence[str] | None = None
) -> pd.DataFrame:
    """List the Burgers vectors that each line may have, and name one where no other is left.

    Two things distinguish them: a visible line has, except for the faint contrast of edges, a b
    with g·b other than 0; and most lines lie in a glide plane of their b. The list holds the
    likeliest vectors, which together have a probability of 95 %. One g seldom leaves a single one,
    as glide planes hold several that it shows. More follows from `kind`, if the type is known; from
    a second g, in which some of them are invisible (``crystal.burgers.g_dot_b_table``); and from
    the contrast itself (``lines.burgers_evidence``).

    Parameters
    ----------
    lines : CrystalLines
        From ``DislocationNetwork.in_crystal``.
    kind : str or sequence of str, optional
        Types that the Burgers vectors are known to have, such as "ordinary". By default all that
        are translations of the lattice.

    Returns
    -------
    pandas.DataFrame
        One row for each line: ``line``; ``candidate`` such as "1/2[1-10]", or "several", or "" if
        none is visible; its ``kind``; ``decided_by``: "g", "plane" or ""; ``left``, how many
        remain; ``g.b``; ``angle`` to the line and ``angle_error`` in degrees (0 is a screw), NaN
        without one candidate; ``candidates``, those that remain, likeliest first; ``told by``, the
        older name of ``decided_by``. Of b and -b, which one g does not distinguish, one is given.

    Raises
    ------
    ValueError
        If the crystal has no Burgers vectors of that type.

    Notes
    -----
    Lines that follow the axis of a grown layer, closed loops, which may be prismatic, and lines
    that leave every plane are judged by g alone. On g·b = 0: P. B. Hirsch et al., Electron
    Microscopy of Thin Crystals (1977), chapter 7.

    Examples
    --------
    >>> from hyperspy_stereo import DislocationNetwork
    >>> from hyperspy_stereo.simulation import FoilOrientation
    >>> foil = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(1, -1, 1))
    >>> points = np.linspace(0, 100, 51)[:, None] * foil.direction((1, 1, 2))
    >>> network = DislocationNetwork(points, [0] * 51, [1.0] * 51, units="nm")
    >>> burgers_candidates(network.in_crystal(foil)).loc[0, "candidate"]
    'several'
    >>> burgers_candidates(network.in_crystal(foil), "ordinary").loc[0, "candidate"]
    '1/2[1-10]'
    """
    import pandas as pd

    from hyperspy_stereo.simulation.specimens.systems import grown_along_c

    crystal = lines.foil.crystal
    labels = {b.uvw: b.label for b in burgers_vectors(crystal, kind) if kind or not b.partial}
    normals = defaultdict(list)
    for system in slip_systems(crystal, kind):
        normals[labels[system.burgers]].append(lines.foil.plane_normal(system.plane))
    table = lines.burgers(kind)
    of_line = dict(list(table[table.burgers.isin(labels.values())].groupby("line")))
    network = lines.network
    rows = []
    for shape in lines.shapes:
        row = {"line": shape.line, "candidate": "", "kind": "", "decided_by": "", "left": 0}
        row |= {"g.b": np.nan, "angle": np.nan, "angle_error": np.nan, "candidates": ""}
        rows.append(row)
        options = of_line.get(shape.line)
        if options is None or not options.visible.any():
            continue
        by_g = np.where(options.visible, 1.0, LIMITS.faint)
        points = network.points[network.line_index == shape.line] / network.pixel_size
        if grown_along_c(crystal) or is_ring(points[:, :2]):
            likely = by_g
        else:
            glide = [_glide(shape, normals[label]) for label in options.burgers]
            likely = by_g * (LIMITS.astray + (1 - LIMITS.astray) * np.array(glide))
        left = options.iloc[_likeliest(likely)]
        kinds = left.kind.unique()
        row |= {"left": len(left), "candidates": ", ".join(left.burgers)}
        row |= {"candidate": SEVERAL, "kind": kinds[0] if len(kinds) == 1 else ""}
        if len(left) == 1:
            by = "g" if len(_likeliest(by_g)) == 1 else "plane"
            row |= {"candidate": left.burgers.iloc[0], "decided_by": by}
            row |= left.iloc[0][["g.b", "angle", "angle_error"]].to_dict()
    chosen = pd.DataFrame(rows, columns=COLUMNS)
    chosen["told by"] = chosen.decided_by
    chosen.attrs.update(table.attrs)
    return chosen


def _glide(shape: LineShape, normals: list[np.ndarray]) -> float:
    """Likelihood ratio of a line's shape: lying in one of these planes against lying in none."""
    if not normals:
        return 1.0
    candidates = np.array(normals)
    if shape.plane is not None:
        errors, axes = np.linalg.eigh(shape.plane.covariance)  # the first axis is the normal
        sigma = np.hypot(np.sqrt(errors[1:]), WANDER)
        off = ((candidates @ axes[:, 1:] / sigma) ** 2).sum(axis=1)
        return float(np.exp(-off.min() / 2) / sigma.prod())
    if shape.twisted > TWISTED:
        return 0.0
    errors = np.einsum("ni,ij,nj->n", candidates, shape.fit.covariance, candidates)
    sigma = np.sqrt(np.maximum(errors, 0) + WANDER**2)
    density = np.maximum(np.sqrt(2 / np.pi) / sigma, 1.0)  # relative to a random direction
    return float((density * np.exp(-((candidates @ shape.fit.direction / sigma) ** 2) / 2)).max())


def _likeliest(weights: np.ndarray) -> np.ndarray:
    """Indices of the likeliest vectors, up to a total probability of `sure`, including ties."""
    order = np.argsort(-weights.round(9), kind="stable")
    ranked = weights[order] / weights.sum()
    last = ranked[np.searchsorted(ranked.cumsum(), LIMITS.sure)]
    return order[ranked >= last * (1 - 1e-6)]


def decided(label: str) -> bool:
    """Whether a label of :func:`line_labels` names one Burgers vector."""
    return label not in (SEVERAL, NONE, UNKNOWN)


def line_labels(lines: CrystalLines) -> list[str]:
    """A label for every line: its Burgers vector, "several", "none visible" or "too short"."""
    labels = [UNKNOWN] * lines.network.n_lines
    for row in burgers_candidates(lines).itertuples():
        labels[row.line] = row.candidate or NONE
    return labels
