"""Which Burgers vectors a line may have, and which one it has where no other is left."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystallography.likelihood import (
    Candidate,
    Sighting,
    candidates_of,
    energy_likelihood,
    glide_likelihood,
    visibility_likelihood,
)
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.lines.matches import is_ring
from hyperspy_stereo.lines.series.record import fitted_pixel_size

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.crystallography.lines import CrystalLines

SEVERAL = "several"
UNKNOWN = "too short"
NONE = "none visible"
LATERAL_TOLERANCE_PX = 2.0
# That a line is in the network is all that one reflection says of its visibility.
DETECTED = Sighting(length=np.inf, detected=1.0, contrast=np.nan, detector="none")
COLUMNS = (
    *("line", "candidate", "kind", "decided_by", "left"),
    *("g.b", "angle", "angle_error", "candidates"),
)
MIN_PROBABILITY = 0.95


def burgers_candidates(
    lines: CrystalLines, kind: str | Sequence[str] | None = None
) -> pd.DataFrame:
    """List the Burgers vectors that each line may have, and name one where no other is left.

    This is the evidence of one reflection: a visible
    line has, except for the faint contrast of edges, a b with g·b other than 0; most lines lie in
    a glide plane of their b; and long vectors are rare. The list holds the likeliest vectors, which
    together have a probability of 95 %. One g seldom leaves a single one, as glide planes hold
    several that it shows. More follows from `kind`, if the type is known, and from a second g.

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
        without one candidate; ``candidates``, those that remain, likeliest first. Of b and -b,
        which one g does not distinguish, one is given.

    Raises
    ------
    ValueError
        If the crystal has no Burgers vectors of that type.

    Notes
    -----
    The shape of lines in a layer grown along c does not count, and closed loops may be prismatic.
    On g·b = 0: P. B. Hirsch et al., Electron Microscopy of Thin Crystals (1977), chapter 7.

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

    table = lines.burgers(kind)
    candidates = candidates_of([lines.foil], kind) if lines.foil.crystal.burgers else []
    of_line = {line: options.set_index("burgers") for line, options in table.groupby("line")}
    rows = []
    for shape in lines.shapes:
        row = {"line": shape.line, "candidate": "", "kind": "", "decided_by": "", "left": 0}
        row |= {"g.b": np.nan, "angle": np.nan, "angle_error": np.nan, "candidates": ""}
        rows.append(row)
        if not any(candidate.is_visible[0] for candidate in candidates):
            continue
        evidence = _evidence(lines, shape.line, candidates)
        labels = [candidates[number].label for number in decide(evidence).remaining(0)]
        left = of_line[shape.line].loc[labels].reset_index()
        kinds = left.kind.unique()
        row |= {"left": len(left), "candidates": ", ".join(left.burgers)}
        row |= {"candidate": SEVERAL, "kind": kinds[0] if len(kinds) == 1 else ""}
        if len(left) == 1:
            evidence.pop("glide plane", None)
            by = "g" if decide(evidence).is_determined[0] else "plane"
            row |= {"candidate": left.burgers.iloc[0], "decided_by": by}
            row |= left.iloc[0][["g.b", "angle", "angle_error"]].to_dict()
    chosen = pd.DataFrame(rows, columns=COLUMNS)
    chosen.attrs.update(table.attrs)
    return chosen


def _evidence(lines: CrystalLines, line: int, candidates: list[Candidate]) -> dict[str, np.ndarray]:
    """Return the table of evidence of one line, with a single row."""
    from hyperspy_stereo.simulation.specimens.systems import grown_along_c

    network = lines.network
    is_own = network.line_index == line
    points, g = network.points[is_own], lines.foil.g_vector()[None]
    chord = points[-1:] - points[:1]  # only a measured contrast depends on the direction
    evidence = {
        "energy": energy_likelihood(candidates),
        "visibility": visibility_likelihood(candidates, [DETECTED], g, chord),
    }
    if not grown_along_c(lines.foil.crystal):
        lateral = LATERAL_TOLERANCE_PX * fitted_pixel_size(network)
        is_loop = is_ring(points[:, :2] / fitted_pixel_size(network))
        evidence["glide plane"] = glide_likelihood(
            candidates, evenly(points, lateral), network.sigma[is_own], lateral, is_loop
        )
    return {source: likelihood[None] for source, likelihood in evidence.items()}


def decided(label: str) -> bool:
    """Whether a label of :func:`line_labels` names one Burgers vector."""
    return label not in (SEVERAL, NONE, UNKNOWN)


def line_labels(lines: CrystalLines) -> list[str]:
    """A label for every line: its Burgers vector, "several", "none visible" or "too short"."""
    labels = [UNKNOWN] * lines.network.n_lines
    for row in burgers_candidates(lines).itertuples():
        labels[row.line] = row.candidate or NONE
    return labels


# The one rule by which a Burgers vector is determined, from a table of evidence. The table has an
# entry for each source: "energy", "visibility", "glide plane", "conservation" or "contrast". An
# entry is an array (lines, candidates) of likelihoods, in any scale for each line.


@dataclass(frozen=True, eq=False)
class Decision:
    """The `probability` (lines, candidates) of each Burgers vector, and what follows from it."""

    probability: np.ndarray

    @property
    def is_determined(self) -> np.ndarray:
        """Whether the likeliest candidate of each line has at least `MIN_PROBABILITY`."""
        return self.probability.max(axis=1) >= MIN_PROBABILITY

    def remaining(self, line: int) -> np.ndarray:
        """Return the likeliest candidates that together have `MIN_PROBABILITY`, with their ties."""
        order = np.argsort(-self.probability[line].round(3), kind="stable")
        ranked = self.probability[line, order]
        last = ranked[: np.searchsorted(ranked.cumsum(), MIN_PROBABILITY) + 1].min()
        return order[ranked >= last * (1 - 1e-6)]


def decide(evidence: Mapping[str, np.ndarray]) -> Decision:
    """Combine the likelihoods of independent sources by Bayes' rule.

    Examples
    --------
    >>> evidence = {"visibility": [[1, 1, 0.04]], "glide plane": [[30, 0.1, 0.1]]}
    >>> decide(evidence).remaining(0).tolist()
    [0]
    """
    product = np.prod(list(evidence.values()), axis=0)
    return Decision(product / product.sum(axis=1, keepdims=True))
