"""The results of a comparison with the truth: of segmentations, and of lines in space."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.topology.filtrations import FAMILIES
from hyperspy_stereo.topology.networks import LineGraph, compare_graphs

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from hyperspy_stereo.topology.score import MaskScores
    from hyperspy_stereo.topology.weights import ScoreWeights


class TopologyScore:
    """How far segmentations are from the truth.

    Made by ``DislocationMap.topology_score(ground_truth)``. Lower is closer: the truth itself
    scores 0, a mask as far from it as the strongest simulated degradations about 1.

    Parameters
    ----------
    scores : MaskScores
        Scores of V masks (conditions).
    masks, truths : sequence of array-like of bool
        The V masks, and one truth or V, for :meth:`plot`.
    labels : sequence of V str, optional
        Names of the conditions; by default their numbers. Kept as ``labels``, which may be changed.
    images : sequence of V array-like, optional
        What the masks were detected in, for :meth:`plot`. Kept as ``images``, likewise.
    single : bool
        Whether there is one mask and not a stack, so that :attr:`final` is one number.
    pixel_size, units : float, str
        Calibration of the images.

    Raises
    ------
    ValueError
        If there is not one label or image for each mask.

    Examples
    --------
    >>> from hyperspy_stereo.topology import score_masks
    >>> masks, truths = [np.tri(32), np.eye(32)], [np.eye(32)]
    >>> score = TopologyScore(score_masks(masks, truths), masks, truths, labels=["-1", "0.5"])
    >>> score.best, score.ranking.tolist()
    ('0.5', [1, 0])
    """

    def __init__(
        self,
        scores: MaskScores,
        masks: Sequence[ArrayLike],
        truths: Sequence[ArrayLike],
        *,
        labels: Sequence[str] | None = None,
        images: Sequence[ArrayLike] | None = None,
        single: bool = False,
        pixel_size: float = 1.0,
        units: str = "px",
    ) -> None:
        count = len(scores.final)
        names = [str(n) for n in (range(count) if labels is None else labels)]
        for name, values in (("labels", names), ("masks", masks), ("images", images)):
            if values is not None and len(values) != count:
                raise ValueError(f"{len(values)} {name} for {count} scores: give one for each.")
        self.scores = scores
        self.masks = [np.asarray(m, dtype=bool) for m in masks]
        self.truths = [np.asarray(t, dtype=bool) for t in truths]
        self.labels = names
        self.images = None if images is None else [np.asarray(i) for i in images]
        self.pixel_size = float(pixel_size)
        self.units = str(units)
        self._single = bool(single)

    @property
    def final(self) -> float | np.ndarray:
        """The score: one number for a single map, else (V,), one for each condition."""
        return float(self.scores.final[0]) if self._single else self.scores.final.copy()

    @property
    def interval(self) -> np.ndarray:
        """(V, 2) ends of the confidence interval of each score; NaN with one sub-image only."""
        return np.column_stack([self.scores.low, self.scores.high])

    @property
    def matrix(self) -> np.ndarray:
        """(2, F, V) relative distance in H0 and H1, by filtration and condition."""
        return self.scores.matrix.copy()

    @property
    def filtrations(self) -> tuple[str, ...]:
        """Names of the F filtrations."""
        return self.scores.names

    @property
    def weights(self) -> ScoreWeights:
        """Weights of the families of filtrations, with errors and provenance."""
        return self.scores.weights

    @property
    def ranking(self) -> np.ndarray:
        """(V,) numbers of the conditions, the best one first; equal ones keep their order."""
        return np.argsort(self.scores.final, kind="stable")

    @property
    def best(self) -> str:
        """Label of the best condition."""
        return self.labels[int(self.ranking[0])]

    def to_dataframe(self) -> pd.DataFrame:
        """One row for each condition, in their order.

        Returns
        -------
        pandas.DataFrame
            Index: the labels. Columns: score, its interval (low, high), rank (1 is best),
            best_share (share of the resamples in which it is the best), error (bound of what
            pruning can have changed), the share of each family and dimension in the score (such
            as ``height H0``; they add up to it), lines broken, breaks, missed and joined, spurious
            length in :attr:`units` and as a share, F1, precision, recall and clDice of the centre
            lines, and the difference of the Betti curves.
        """
        import pandas as pd

        scores = self.scores
        rank = np.empty(len(self.labels), int)
        rank[self.ranking] = np.arange(1, len(rank) + 1)
        parts = scores.families * scores.weights.values
        columns = {
            "score": scores.final,
            "low": scores.low,
            "high": scores.high,
            "rank": rank,
            "best_share": scores.best_share,
            "error": scores.error,
            **{
                f"{family} H{k}": parts[:, row, k]
                for row, family in enumerate(FAMILIES)
                for k in (0, 1)
            },
            **{name: [n[name] for n in scores.numbers] for name in scores.numbers[0]},
        }
        return pd.DataFrame(columns, index=pd.Index(self.labels, name="condition"))

    def weights_table(self) -> pd.DataFrame:
        """Weight and error of each family (rows) in H0 and H1."""
        import pandas as pd

        values = np.stack([self.weights.values, self.weights.errors], axis=-1).reshape(-1, 4)
        columns = ["H0", "H0 error", "H1", "H1 error"]
        return pd.DataFrame(values, index=pd.Index(FAMILIES, name="family"), columns=columns)

    def plot(self) -> Figure:
        """Draw images, segmentations over the truth, distances and scores; the best is marked."""
        from hyperspy_stereo.plotting.topology_charts import plot_topology_score

        return plot_topology_score(self)

    def __len__(self) -> int:
        return len(self.labels)

    def __repr__(self) -> str:
        pairs = zip(self.labels, self.scores.final, strict=True)
        values = ", ".join(f"{label}: {score:.3g}" for label, score in pairs)
        best = "" if len(self) == 1 else f"; best: {self.best}"
        return f"<TopologyScore, {values}{best}>"

    def _repr_html_(self) -> str:
        import pandas as pd

        scores, rows = self.scores, []
        for k in self.ranking:
            low, high, own = scores.low[k], scores.high[k], scores.numbers[k]
            rows.append(
                {
                    "condition": self.labels[k],
                    "score": f"{scores.final[k]:.3g}",
                    "interval": f"{low:.3g} to {high:.3g}" if np.isfinite(low) else "not known",
                    "broken": own["broken"],
                    "joined": own["joined"],
                    "spurious": f"{own['spurious']:.3g} {self.units}",
                    "F1": f"{own['f1']:.3f}",
                    "clDice": f"{own['cldice']:.3f}",
                }
            )
        table = pd.DataFrame(rows).to_html(index=False, border=0)
        caption = "<caption>TopologyScore: best first, 0 is the truth</caption>"
        return table.replace("<thead>", f"{caption}<thead>", 1)


class NetworkTopology:
    """The pieces and loops of lines in space, as ``network.topology_score()`` returns them.

    Attributes
    ----------
    similarity : float
        1 for the reference itself, and 0 if one of the two is empty; NaN without a reference.
    n_pieces, n_loops : int
        Numbers of connected pieces, and of independent closed circuits.
    units : str
        Unit of the `diagram`.
    """

    def __init__(self, graph: LineGraph, reference: LineGraph | None, units: str) -> None:
        self._graphs = {"lines": graph} | ({} if reference is None else {"reference": reference})
        self.n_pieces, self.n_loops = graph.betti_numbers
        self.similarity = np.nan if reference is None else 1 - compare_graphs(graph, reference)
        self.units = units

    @property
    def final(self) -> float:
        """The distance from the reference, 1 - `similarity`: lower is closer, as for maps."""
        return 1 - self.similarity

    @property
    def diagram(self) -> pd.DataFrame:
        """The persistence along the beam: each piece, loop and branch, from `top` to `bottom`."""
        import pandas as pd

        rows = []
        for name, graph in self._graphs.items():
            sweep = graph.sweep(np.array([0.0, 0.0, 1.0]))
            for kind, classes in zip(("piece", "loop", "branch", "branch"), sweep, strict=True):
                rows += [(name, kind, *depths) for depths in classes]
        return pd.DataFrame(rows, columns=["network", "kind", "top", "bottom"])

    def plot(self, ax: Axes | None = None) -> Axes:
        """Draw the `diagram`; the markers of the reference are hollow."""
        from hyperspy_stereo.plotting.topology_charts import plot_network_diagram

        return plot_network_diagram(self, ax)

    def __repr__(self) -> str:
        parts = [] if np.isnan(self.similarity) else [f"similarity: {self.similarity:.2f}"]
        for name, graph in self._graphs.items():
            n_pieces, n_loops = graph.betti_numbers
            parts.append(f"{name}: pieces {n_pieces}, loops {n_loops}")
        return f"<NetworkTopology, {'; '.join(parts)}>"
