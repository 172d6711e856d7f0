"""The results of ``topology_score()``: of segmentations, of lines in space, and of conditions."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.markup import html_card
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.topology.agreement import Agreement, choose_tolerance, estimate_thickness
from hyperspy_stereo.topology.filtrations import FAMILIES
from hyperspy_stereo.topology.networks import LineGraph
from hyperspy_stereo.topology.samples import Tolerance
from hyperspy_stereo.topology.verdict import (
    ESTIMATE,
    NO_ACCURACY,
    Description,
    SelfCheck,
    Source,
    describe_agreement,
    describe_alone,
    list_differences,
)

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from hyperspy_stereo.topology.score import MaskScores
    from hyperspy_stereo.topology.weights import ScoreWeights

ALL_IN_DOUBT = "The depths of all conditions are in doubt, so that none is best."


class TopologyScore:
    """How well segmentations agree with the truth.

    Made by ``DislocationMap.topology_score(ground_truth)``. The centre lines of each mask are
    scored as a network is: `similarity` is 1 for the truth itself, and about `chance` for unrelated
    lines. ``score[1]`` is the :class:`NetworkTopology` of the second condition.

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
    centre_lines : sequence of V NetworkTopology, optional
        The scores of the centre lines. Masks without them, such as volumes, have no `similarity`,
        and are ranked by :attr:`final`.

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
        centre_lines: Sequence[NetworkTopology] | None = None,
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
        if centre_lines is None:
            centre_lines = [NetworkTopology(LineGraph.of_lines([], 0), None, units)] * count
        self._centre_lines = list(centre_lines)

    def _one_or_all(self, values: ArrayLike) -> float | np.ndarray:
        array = np.array(values, float)
        return float(array[0]) if self._single else array

    @property
    def similarity(self) -> float | np.ndarray:
        """F1 of the centre lines, lowered for each cut and false join; (V,) for a stack."""
        return self._one_or_all([score.similarity for score in self._centre_lines])

    @property
    def chance(self) -> float | np.ndarray:
        """The similarity of the same lines once they are flipped; (V,) for a stack."""
        return self._one_or_all([score.chance for score in self._centre_lines])

    @property
    def differences(self) -> pd.DataFrame:
        """A row for each place that is "lost", "cut", "joined" or "added", with x, y and length.

        For a stack, the first column is the label of the `condition`.
        """
        import pandas as pd

        tables = [score.differences.drop(columns="z") for score in self._centre_lines]
        if self._single:
            return tables[0]
        table = pd.concat(tables, keys=self.labels, names=["condition", None])
        return table.reset_index("condition").reset_index(drop=True)

    @property
    def final(self) -> float | np.ndarray:
        """The weighted distance of the persistence diagrams, 0 for the truth; (V,) for a stack."""
        return self._one_or_all(self.scores.final)

    @property
    def interval(self) -> np.ndarray:
        """(V, 2) ends of the confidence interval of `final`; NaN with one sub-image only."""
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
        """(V,) numbers of the conditions by falling `similarity`; equal ones by `final`."""
        similarity = np.nan_to_num(np.atleast_1d(self.similarity))
        return np.lexsort([self.scores.final, -similarity])

    @property
    def best(self) -> str:
        """Label of the best condition."""
        return self.labels[int(self.ranking[0])]

    def to_dataframe(self) -> pd.DataFrame:
        """One row for each condition, in their order.

        Returns
        -------
        pandas.DataFrame
            Index: the labels. Columns: similarity, chance, rank (1 is best), score (`final`), its
            interval (low, high), best_share (share of the resamples in which `final` is lowest),
            error (bound of what pruning can have changed), the share of each family and dimension
            in the score (such as ``height H0``; they add up to it), lines broken, breaks, missed
            and joined, spurious length in :attr:`units` and as a share, F1, precision, recall and
            clDice of the centre lines, and the difference of the Betti curves.
        """
        import pandas as pd

        scores = self.scores
        rank = np.empty(len(self.labels), int)
        rank[self.ranking] = np.arange(1, len(rank) + 1)
        parts = scores.families * scores.weights.values
        columns = {
            "similarity": np.atleast_1d(self.similarity),
            "chance": np.atleast_1d(self.chance),
            "rank": rank,
            "score": scores.final,
            "low": scores.low,
            "high": scores.high,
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
        """Draw the `differences` of each condition on its image, and compare their similarities."""
        from hyperspy_stereo.plotting.topology_charts import plot_mask_differences

        agreements = [score._agreement for score in self._centre_lines if score._agreement]
        return plot_mask_differences(self, agreements) if agreements else self.plot_distances()

    def plot_distances(self) -> Figure:
        """Draw the masks over the truth, the distance in each filtration, and their sum `final`."""
        from hyperspy_stereo.plotting.topology_charts import plot_topology_score

        return plot_topology_score(self)

    def __len__(self) -> int:
        return len(self.labels)

    def __getitem__(self, condition: int) -> NetworkTopology:
        return self._centre_lines[condition]

    def _describe(self) -> Description:
        if len(self) == 1 and np.isfinite(self[0].similarity):
            return self[0]._describe()
        rows = []
        for number in self.ranking:
            distance = f"distance {self.scores.final[number]:.3g}"
            text = dict(self[number]._describe().rows).get("similarity", distance)
            rows.append((self.labels[number], text))
        return Description(f"masks against a ground truth; best: {self.best}", rows, [])

    def __repr__(self) -> str:
        return self._describe().as_text("TopologyScore")

    def _repr_html_(self) -> str:
        return self._describe().as_html("TopologyScore")


class NetworkTopology:
    """The pieces and loops of lines in space, and how well they agree with other lines.

    The other lines are a reference, for ``network.topology_score(reference)``. For
    ``topology_score()`` of a scan, a pair or a map, they come from half of the recording. A
    network alone is only described, and its scores are NaN.

    Attributes
    ----------
    similarity : float
        1 for the reference itself, and 0 if one of the two is empty. It is `f1`, lowered for each
        cut and each false join.
    f1 : float
        Harmonic mean of the fractions of both lengths that the other network has at that position.
        Against a half, lines without a depth or with an unsure one count as unmatched.
    estimate : float
        Against a half, the F1 at depth that the lines of the whole recording estimate for
        themselves; NaN for matched pairs and single images.
    chance : float
        The similarity of the same lines once they are flipped within their foil.
    interval : (float, float)
        95 % interval of the similarity, from resampling 4 x 4 parts of the field.
    tolerance : (float, float) or None
        Distances in the image and in depth, within which two lines are the same.
    n_pieces, n_loops : int
        Numbers of connected pieces, and of independent closed circuits.
    units : str
        Unit of all lengths.
    """

    def __init__(
        self,
        graph: LineGraph,
        reference: LineGraph | None,
        units: str,
        *,
        agreement: Agreement | None = None,
        source: Source = Source.REFERENCE,
        n_lines: int | None = None,
        self_check: SelfCheck | None = None,
    ) -> None:
        self._self_check = self_check or SelfCheck()
        self.estimate = self._self_check.estimate
        self._graphs = {"lines": graph}
        self.n_pieces, self.n_loops = graph.betti_numbers
        self.units = units
        self._source, self._n_lines = source, n_lines
        self.similarity = self.f1 = self.chance = np.nan
        self.interval: tuple[float, float] = np.nan, np.nan
        self.tolerance: Tolerance | None = None
        self._agreement: Agreement | None = None
        if reference is None:
            return
        if agreement is None:
            tolerance = choose_tolerance(1.0, estimate_thickness(reference))
            agreement = Agreement.of_graphs(graph, reference, tolerance)
        self._agreement, self.tolerance = agreement, agreement.tolerance
        aligned_points = reference.points + np.array([0, 0, agreement.depth_offset])
        self._graphs["reference"] = reference._replace(points=aligned_points)
        self.similarity, self.f1 = float(agreement.total.similarity), float(agreement.total.f1)
        self.chance = agreement.score_unrelated()
        self.interval = agreement.estimate_interval()
        if source.has_reference and graph.length == reference.length == 0:
            self.similarity, self.f1, self.interval = 1.0, 1.0, (1.0, 1.0)

    @property
    def final(self) -> float:
        """The distance from the reference, 1 - `similarity`: lower is closer, as for maps."""
        return 1 - self.similarity

    @property
    def differences(self) -> pd.DataFrame:
        """A row for each place that is "lost", "cut", "joined" or "added", with x, y, z and length.

        The positions are those in the images of the scan, and the depths those of the lines.
        """
        return list_differences(self._agreement)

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
        """Draw both networks with their `differences`; of a network alone, its `diagram`."""
        from hyperspy_stereo.plotting.topology_charts import plot_differences, plot_network_diagram

        if self._agreement is None:
            return plot_network_diagram(self, ax)
        title = f"similarity {self.similarity:.2f}, by chance {self.chance:.2f}"
        return plot_differences(self._agreement, self._source, title, self.units, ax)

    def _describe(self) -> Description:
        if self._agreement is None:
            return describe_alone(self._graphs["lines"], self._n_lines)
        scores = self.similarity, self.interval, self.chance
        description = describe_agreement(self._agreement, self._source, *scores, self.units)
        return self._self_check.added_to(description)

    def __repr__(self) -> str:
        return self._describe().as_text("NetworkTopology")

    def _repr_html_(self) -> str:
        return self._describe().as_html("NetworkTopology")


class ConditionRanking:
    """How well the lines reproduce under each of some conditions.

    Made by ``topology_score()`` of a stack of scans, of pairs or of single images. ``ranking[2]``
    is the :class:`NetworkTopology` of the third condition.

    Attributes
    ----------
    labels : list of str
        Names of the conditions, by default the values of their axis. They may be changed.
    """

    def __init__(self, scores: Sequence[NetworkTopology], labels: Sequence[str]) -> None:
        self._scores, self.labels = list(scores), list(labels)

    @property
    def similarity(self) -> np.ndarray:
        """(V,) agreement of each recording with its half; higher is better."""
        return np.array([score.similarity for score in self._scores])

    @property
    def final(self) -> np.ndarray:
        """(V,) 1 - `similarity`: lower is better, as against a mask."""
        return 1 - self.similarity

    @property
    def interval(self) -> np.ndarray:
        """(V, 2) ends of the 95 % interval of `final`, as against a mask."""
        return 1 - np.array([score.interval[::-1] for score in self._scores])

    @property
    def ranking(self) -> np.ndarray:
        """(V,) numbers of the conditions, the best one first; equal ones keep their order.

        They are ranked by `similarity`, but come last if their depths are in doubt.
        """
        return np.lexsort([self.final, self._is_void])

    @property
    def estimate(self) -> np.ndarray:
        """(V,) F1 at depth that each result estimates for itself; NaN if it has no reliable one."""
        return np.array([score.estimate for score in self._scores])

    @property
    def _is_void(self) -> np.ndarray:
        return np.array([score._self_check.is_void for score in self._scores], bool)

    @property
    def best(self) -> str:
        """Label of the best condition whose depths are not in doubt; it warns if all are."""
        best = self._find_best()
        if best is None:
            report_doubt(f"{ALL_IN_DOUBT} This is the first of the ranking.", ImageQualityWarning)
        return self.labels[int(self.ranking[0]) if best is None else best]

    def _find_best(self) -> int | None:
        return next((int(number) for number in self.ranking if not self._is_void[number]), None)

    def to_dataframe(self) -> pd.DataFrame:
        """Return a row for each condition.

        The columns are `similarity` with its interval (`low`, `high`), `rank`, `chance`, `f1`,
        `estimate`, and `in_doubt` for depths that may be wrong or hardly better than one depth.
        """
        import pandas as pd

        low, high = np.transpose([score.interval for score in self._scores])
        columns = {
            "similarity": self.similarity,
            "low": low,
            "high": high,
            "rank": 1 + np.argsort(self.ranking),
            "chance": [score.chance for score in self._scores],
            "f1": [score.f1 for score in self._scores],
            "estimate": self.estimate,
            "in_doubt": self._is_void,
        }
        return pd.DataFrame(columns, index=pd.Index(self.labels, name="condition"))

    def plot(self, ax: Axes | None = None) -> Axes:
        """Draw the similarity of each condition with its interval; the best is marked."""
        from hyperspy_stereo.plotting.topology_charts import plot_ranking

        return plot_ranking(self.to_dataframe(), ax)

    def __len__(self) -> int:
        return len(self._scores)

    def __getitem__(self, condition: int) -> NetworkTopology:
        return self._scores[condition]

    def __repr__(self) -> str:
        values = ", ".join(
            f"{label}: {self[number].similarity:.2f}{self._qualify(number)}"
            for number, label in enumerate(self.labels)
        )
        best = self._find_best()
        verdict = f"{values}; best: {'none' if best is None else self.labels[best]}"
        return "<ConditionRanking, " + "\n  ".join([verdict, *self._list_remarks()]) + ">"

    def _repr_html_(self) -> str:
        rows = [
            (str(self.labels[k]), dict(self[k]._describe().rows)["similarity"] + self._qualify(k))
            for k in self.ranking
        ]
        caption = "ConditionRanking: similarity of each recording to its half, the best first"
        return html_card(caption, rows, None, self._list_remarks())

    def _qualify(self, number: int) -> str:
        """Return the estimate of a condition, and whether it is in doubt, in brackets."""
        estimate, _, is_void = self[number]._self_check
        parts = [f"{ESTIMATE} {estimate:.2f}"] if np.isfinite(estimate) else []
        parts += ["in doubt"] if is_void else []
        return f" ({', '.join(parts)})" if parts else ""

    def _list_remarks(self) -> list[str]:
        """Return each doubt once, after the conditions that have it."""
        by_doubt: dict[str, list[str]] = {}
        for label, score in zip(self.labels, self._scores, strict=True):
            for doubt in score._self_check.doubts:
                by_doubt.setdefault(doubt, []).append(str(label))
        doubts = [f"{', '.join(labels)}: {doubt}" for doubt, labels in by_doubt.items()]
        return [*([ALL_IN_DOUBT] if self._is_void.all() else []), *doubts, NO_ACCURACY]
