"""The Burgers vectors of the lines of one area, from several reflections."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.orientation import FoilOrientation, rotated_foil
from hyperspy_stereo.crystal.slip.assumed_vectors import warn_of_assumed_vectors
from hyperspy_stereo.crystallography.conservation import conservation_likelihood, signed_vectors
from hyperspy_stereo.crystallography.decision import Decision, decide
from hyperspy_stereo.crystallography.further_reflections import FurtherReflections
from hyperspy_stereo.crystallography.likelihood import (
    Candidate,
    candidates_of,
    energy_likelihood,
    glide_likelihood,
    visibility_likelihood,
)
from hyperspy_stereo.crystallography.structure.nodes import Segment, Skeleton, find_skeleton
from hyperspy_stereo.engines.joint_fit.inputs import (
    checked_inputs,
    checked_shifts,
    reflection_label,
)
from hyperspy_stereo.engines.joint_fit.merging import merge_lines
from hyperspy_stereo.engines.joint_fit.placing import Origin, Reflection, common_lateral, registered
from hyperspy_stereo.engines.joint_fit.registration import smooth_tangents
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.records.warning_classes import (
    ImageQualityWarning,
    WarningLog,
    set_warnings,
    warnings_of,
)
from hyperspy_stereo.runtime.superseded import warn_superseded
from hyperspy_stereo.series.pairs.contrast import ContrastGauge, compare_sightings
from hyperspy_stereo.series.pairs.fitted import FittedContrast
from hyperspy_stereo.signals.results.network import DislocationNetwork

if TYPE_CHECKING:
    from matplotlib.figure import Figure

# Weight of the evidence, from a segment that only one reflection can see to one that two can see
# over this many lateral tolerances. Short lines are often false, or mixtures of two.
EVIDENCE_WEIGHTS, COMPARED_LENGTH = (0.3, 1.0), 25.0
MIN_BRANCH = 7.0  # lateral tolerances; no U-Net is asked whether a shorter one is there
ROTATION_SIGMA_DEG = 3.0  # between two nominal orientations
ADVICE = (
    "Check that all show the same area, that zone axis, azimuth and tilt of each foil are right to "
    "a few degrees, and that no depth is mirrored. Reflections with no line in common need a third "
    "one, or shifts=, such as [(0, 0), (0, 0)] if nothing was moved."
)


@dataclass(frozen=True, eq=False, repr=False)
class CombinedReflections:
    """The result of :func:`~hyperspy_stereo.crystal.combine_reflections`.

    Attributes
    ----------
    network : DislocationNetwork
        All lines, in the frame of the first network. It knows its crystal and its ``burgers``
        vectors. Their signs are measured where a refined scan shows the line; else they only agree
        at junctions.
    foils : list of FoilOrientation
        The orientations, refined by the registration.
    probabilities : pandas.DataFrame
        A row for each line, and a column for each Burgers vector.
    evidence : pandas.DataFrame
        The likelihoods behind them, relative to the best of each row. Rows are indexed by `line`,
        `segment` (between two nodes) and `source`: energy, visibility, glide plane, conservation,
        and the contrast of refined scans.
    """

    network: DislocationNetwork
    foils: list[FoilOrientation]
    probabilities: pd.DataFrame
    _candidates: list[Candidate]
    _contrast: np.ndarray  # (lines, reflections)
    _labels: list[str]
    evidence: pd.DataFrame = field(default_factory=pd.DataFrame)

    def to_dataframe(self) -> pd.DataFrame:
        """Return a row for each line.

        Returns
        -------
        pandas.DataFrame
            `line`: its number in the first network, then those that only others show. `burgers`:
            the vector but for its sign, "" unless it has a probability of 95 %; with its
            `kind` and `probability`. `candidates`: the likeliest, which together have 95 %.
            `next_g`: a reflection that would decide between them. `length`, `plane`, `character`:
            as in ``line_table()``. `contrast (hkl)`: measured, with 1 for a typical visible line;
            NaN where the line is hidden or outside the images.
        """
        further, rows = FurtherReflections(self.foils, self._candidates), []
        decision = Decision(self.probabilities.to_numpy())
        for line, probability in enumerate(decision.probability):
            order = np.argsort(-probability, kind="stable")
            remaining = decision.remaining(line)
            label = self._labels[line]
            if not label:
                remaining = order[: max(len(remaining), 2)]
            rows.append(
                {
                    "line": line,
                    "burgers": label,
                    "kind": self._candidates[order[0]].kind if label else "",
                    "probability": probability.max(),
                    "candidates": ", ".join(self._candidates[n].label for n in remaining),
                    "next_g": further.deciding(probability) if len(remaining) > 1 else "",
                }
            )
        table = pd.DataFrame(rows).join(self.network.line_table()[["length", "plane", "character"]])
        table["character"] = table.character.where(table.burgers != "")
        for foil, contrast in zip(self.foils, self._contrast.T, strict=True):
            table[f"contrast {reflection_label(foil)}"] = contrast
        table.attrs["units"] = self.network.units
        return table

    def g_dot_b_table(self) -> pd.DataFrame:
        """Return g·b of each Burgers vector under each reflection, and how many `lines` have it."""
        uvw = np.array([candidate.uvw for candidate in self._candidates])
        columns = {reflection_label(foil): (uvw @ foil.g).round(3) + 0.0 for foil in self.foils}
        table = pd.DataFrame(columns, index=self.probabilities.columns.rename("b"))
        table["lines"] = [self._labels.count(label) for label in table.index]
        return table

    def plot(self, figsize: tuple[float, float] = (8.0, 3.8)) -> Figure:
        """Draw the lines coloured by vector, next to the g·b table; `figsize` is in inches.

        ``network.plot("burgers")`` is the interactive view.
        """
        from hyperspy_stereo.plotting.burgers_chart import plot_burgers

        return plot_burgers(self.network, self.g_dot_b_table(), figsize)

    def __repr__(self) -> str:
        reflections = ", ".join(map(reflection_label, self.foils))
        named = sum(map(bool, self._labels))
        return f"<CombinedReflections of {reflections}: {named} of {len(self._labels)} lines named>"


def combine_reflections(
    networks: Sequence[DislocationNetwork],
    foils: Sequence[FoilOrientation],
    kind: str | Sequence[str] | None = None,
    shifts: ArrayLike | None = None,
) -> CombinedReflections:
    """Find the Burgers vectors of the lines of one area from two or more reflections.

    Superseded by :func:`~hyperspy_stereo.reconstruct_series`, which takes the images or scans
    themselves, needs no orientations, and determines far more vectors.

    The networks are registered in 3D, and each line is looked for in the images of every
    reflection. Its contrast there, its glide plane, its energy and its junctions give a probability
    for each Burgers vector of the crystal. Networks from ``s.refine()`` add their fitted contrast;
    without them, the signs are arbitrary.

    A vector is determined at 95 %. Most lines stay undetermined, and a few vectors are wrong,
    mostly of short lines. A line can have another vector on each side of a junction: look those
    up in ``network.graph()``.

    Parameters
    ----------
    networks : sequence of DislocationNetwork
        Results of ``reconstruct()`` of scans or pairs, one for each reflection. Between them the
        specimen may have been shifted, and tilted by up to 25 degrees.
    foils : sequence of FoilOrientation
        Orientation of the crystal in each network, right to about 2 degrees.
    kind : str or sequence of str, optional
        Types of Burgers vectors to consider, such as "ordinary"; by default all perfect ones.
    shifts : array-like of shape (networks, 2), optional
        Position x, y of one feature in each network, relative to the centre of its images and in
        the first network's unit: all zero if nothing was moved. For reflections with too few
        lines in common; by default the shifts are found.

    Returns
    -------
    CombinedReflections
        With ``to_dataframe()``, ``plot()`` and the joined ``network``.

    Raises
    ------
    ValueError
        If the crystals differ, a reflection is given twice, the zone axes are inconsistent, or the
        areas do not overlap. A further network with too few lines to be registered is left out,
        with a warning.

    References
    ----------
    P. B. Hirsch et al., Electron Microscopy of Thin Crystals (1977), chapters 7 and 11.
    """
    warn_superseded("combine_reflections()", "reconstruct_series()")
    log = WarningLog()
    networks, foils = checked_inputs(networks, foils)
    candidates_of(foils, kind)  # an unknown kind is refused before the work begins
    _warn_of_missing_images(networks)
    names = [f"networks[{number}]" for number in range(len(networks))]
    origin = Origin(names, ROTATION_SIGMA_DEG, min_placed=2, advice=ADVICE)
    placed = registered(networks, foils, origin, checked_shifts(shifts, len(networks)))
    reflections = _with_refined_foils(placed)
    foils = [reflection.foil for reflection in reflections]
    candidates = candidates_of(foils, kind)
    warn_of_assumed_vectors(foils[0].crystal)
    network = _joined_network(reflections)
    skeleton = find_skeleton(network)

    gauges = [ContrastGauge(reflection) for reflection in reflections]
    g = np.array([foils[0].g_vector(foil.g) for foil in foils])
    lateral = reflections[0].curves.lateral
    rows = [_evidence(network, s, candidates, gauges, g, lateral) for s in skeleton.segments]
    evidence = {source: np.array([row[source] for row in rows]) for source in rows[0]}
    fitted = FittedContrast(reflections, candidates)
    by_sign = np.array([fitted.likelihood(network.points[s.points]) for s in skeleton.segments])
    if fitted:
        evidence["contrast"] = by_sign.sum(axis=1)
    uvw = np.array([candidate.uvw for candidate in candidates])
    evidence["conservation"] = conservation_likelihood(decide(evidence).probability, uvw, skeleton)
    of_segments = decide(evidence).probability
    of_lines, labels = _write_vectors(network, skeleton, of_segments, by_sign, candidates, foils[0])

    contrast = [[gauge.sighting(line).contrast for gauge in gauges] for line in network.lines]
    _record(network, reflections, kind, log.messages)
    probabilities = pd.DataFrame(of_lines, columns=[candidate.label for candidate in candidates])
    table = _evidence_table(evidence, network, skeleton, probabilities.columns)
    return CombinedReflections(
        network, foils, probabilities, candidates, np.array(contrast), labels, table
    )


def _warn_of_missing_images(networks: list[DislocationNetwork]) -> None:
    if missing := [
        number for number, network in enumerate(networks) if network.source_images is None
    ]:
        warnings.warn(
            f"The networks {missing} keep no images, so that a line counts as invisible where it "
            'was not detected. Use the results of reconstruct(), or save them as ".npz".',
            ImageQualityWarning,
            stacklevel=3,
        )


def _joined_network(reflections: list[Reflection]) -> DislocationNetwork:
    """Return the lines of the first network, and then those that only later ones show."""
    lateral = common_lateral(reflections)
    lines = merge_lines(
        [each.copies(lateral) for each in reflections], keeps_order=True, min_branch=MIN_BRANCH
    )
    names = "points", "line_index", "sigma", "confidence"
    joined = reflections[0].network.replaced(**{name: getattr(lines, name) for name in names})
    return DislocationNetwork._of(joined)


def _with_refined_foils(reflections: list[Reflection]) -> list[Reflection]:
    """Give all reflections the mean of their nominal orientations, through the registration."""
    common = Rotation.from_matrix([r.pose.rotation @ r.foil.matrix for r in reflections]).mean()
    return [
        replace(
            r, foil=rotated_foil(r.foil, r.pose.rotation.T @ common.as_matrix() @ r.foil.matrix.T)
        )
        for r in reflections
    ]


def _evidence(
    network: DislocationNetwork,
    segment: Segment,
    candidates: list[Candidate],
    gauges: list[ContrastGauge],
    g: np.ndarray,
    lateral: float,
) -> dict[str, np.ndarray]:
    """Return the likelihood of each candidate by each source, for one segment by itself."""
    path = network.points[segment.points]
    sigma, is_loop = network.sigma[segment.points], segment.start == segment.end
    sightings = compare_sightings(gauges, path, float(np.median(sigma)))
    evidence = {
        "energy": energy_likelihood(candidates),
        "visibility": visibility_likelihood(candidates, sightings, g, smooth_tangents(path)),
        "glide plane": glide_likelihood(candidates, evenly(path, lateral), sigma, lateral, is_loop),
    }
    # Invisibility is a comparison: it takes two reflections that can both see the segment.
    compared = sorted(sighting.length for sighting in sightings)[-2]
    weight = np.interp(compared, (0, COMPARED_LENGTH), EVIDENCE_WEIGHTS)
    weight *= network.confidence[segment.points].mean()  # a doubtful line may be none at all
    return {source: likelihood**weight for source, likelihood in evidence.items()}


def _evidence_table(
    evidence: dict[str, np.ndarray],
    network: DislocationNetwork,
    skeleton: Skeleton,
    labels: pd.Index,
) -> pd.DataFrame:
    """Return a row for each source and segment, under every line that the segment belongs to."""
    rows = {}
    for number, segment in enumerate(skeleton.segments):
        for line in np.unique(network.line_index[segment.points]).tolist():
            for source, likelihood in evidence.items():
                rows[line, number, source] = likelihood[number] / likelihood[number].max()
    index = pd.MultiIndex.from_tuples(rows, names=["line", "segment", "source"])
    return pd.DataFrame(list(rows.values()), index, labels).sort_index()


def _write_vectors(
    network: DislocationNetwork,
    skeleton: Skeleton,
    of_segments: np.ndarray,
    by_sign: np.ndarray,
    candidates: list[Candidate],
    foil: FoilOrientation,
) -> tuple[np.ndarray, list[str]]:
    """Give the network its vectors; return the probabilities and the label of each line.

    `by_sign` (segments, 2, candidates) are the likelihoods of each vector and of its opposite.
    """
    best = of_segments.argmax(axis=1)
    vectors = np.array([candidates[number].uvw for number in best])
    signs = decide({"contrast": by_sign[np.arange(len(best)), :, best]})
    vectors *= np.where(signs.probability.argmax(axis=1) == 0, 1, -1)[:, None]
    vectors[~Decision(of_segments).is_determined] = np.nan
    vectors = signed_vectors(vectors, of_segments.max(axis=1), skeleton, signs.is_determined)

    burgers = np.full(network.points.shape, np.nan)
    is_assigned = np.zeros(len(burgers), bool)
    of_lines = np.full((network.n_lines, len(candidates)), 1e-9)
    for segment, vector, probability in zip(skeleton.segments, vectors, of_segments, strict=True):
        one, other = segment.points[:-1], segment.points[1:]
        is_step = (np.abs(other - one) == 1) & (
            network.line_index[one] == network.line_index[other]
        )
        first = np.minimum(one, other)[is_step]
        burgers[first], is_assigned[first] = (other - one)[is_step, None] * vector + 0.0, True
        np.add.at(of_lines, network.line_index[first], probability)
    # The last point of a line has no step of its own, and nor have those within a node.
    for line in network.split_by_line(np.arange(len(burgers))):
        if len(assigned := line[is_assigned[line]]):
            following = np.searchsorted(assigned, line).clip(max=len(assigned) - 1)
            burgers[line] = burgers[assigned[following]]
    network.match = network.series = None  # they were those of the first network alone
    network.burgers, network.crystal_frame = burgers, CrystalFrame.of_foil(foil)

    of_lines /= of_lines.sum(axis=1, keepdims=True)
    has_vector = np.bincount(network.line_index, np.isfinite(burgers[:, 0])) > 0
    is_named = has_vector & Decision(of_lines).is_determined
    names = [candidates[best].label for best in of_lines.argmax(axis=1)]
    return of_lines, [name if named else "" for name, named in zip(names, is_named, strict=True)]


def _record(
    network: DislocationNetwork, reflections: list[Reflection], kind: Any, new_warnings: list[str]
) -> None:
    """Write what all reflections contributed to the joined network's metadata."""
    records = [each.network.provenance.get("Stereo", {}) for each in reflections]
    earlier = [message for each in reflections for message in warnings_of(each.network)]
    set_warnings(network, [*earlier, *new_warnings])
    network.note(
        sources=[name for record in records for name in record.get("sources", [])],
        Reflections={
            "crystal": reflections[0].foil.crystal.name,
            "kind": kind,
            "signed": any(each.network.match is not None for each in reflections),
            "g": [reflection_label(each.foil) for each in reflections],
            "azimuth": [each.foil.azimuth for each in reflections],
            "tilt": [each.foil.tilt for each in reflections],
            "shift": [each.pose.shift for each in reflections],
        },
    )
