"""The topology of a network or of the centre lines of a mask, beside that of a reference."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.lengths import Length, as_lengths
from hyperspy_stereo.geometry.points import as_points
from hyperspy_stereo.lines.density import ALONG_PARALLAX
from hyperspy_stereo.lines.detection.scale import choose_mask_scale
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.matches import is_ring
from hyperspy_stereo.lines.series.record import fitted_pixel_size
from hyperspy_stereo.lines.summary import CONFIRMED, UNCONFIRMED
from hyperspy_stereo.lines.tracing import trace_centre_lines
from hyperspy_stereo.neural.tiles import binned_maximum
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import is_from_light_field
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import RecordedWarning
from hyperspy_stereo.topology.agreement import Agreement, choose_tolerance, estimate_thickness
from hyperspy_stereo.topology.halves import Halves
from hyperspy_stereo.topology.networks import LineGraph
from hyperspy_stereo.topology.results import NetworkTopology
from hyperspy_stereo.topology.samples import Tolerance
from hyperspy_stereo.topology.verdict import Source, doubt_reference

CONTACT_PX = 0.75  # within which an end touches a line
# Of the size of lines that were typed in: their pixel size is 1, whatever their unit is.
MAX_PIXEL_FRACTION = 0.01
REASONS_FOR_NO_DEPTH = "unmatched", "low confidence", ALONG_PARALLAX


def score_topology(
    network: LineSet,
    reference: LineSet | Sequence[ArrayLike] | None,
    tolerance: tuple[float, float] | None = None,
) -> NetworkTopology:
    """See `DislocationNetwork.topology_score`."""
    given_tolerance, graph = check_tolerance(tolerance, network.units), build_graph(network)
    if reference is None:
        return NetworkTopology(graph, None, network.units, n_lines=network.n_lines)
    radius = CONTACT_PX * network.pixel_size
    candidates = [LineGraph.of_lines(lines, radius) for lines in _read_frames(reference, network)]
    thickness = estimate_thickness(candidates[0])
    limits = given_tolerance or choose_tolerance(_find_resolution(network), thickness)
    agreements = [Agreement.of_graphs(graph, candidate, limits) for candidate in candidates]
    best = np.argmax([agreement.total.similarity for agreement in agreements])
    score = NetworkTopology(graph, candidates[best], network.units, agreement=agreements[best])
    for doubt in doubt_reference(agreements[best], score.chance, network.units):
        report_doubt(doubt, RecordedWarning)
    return score


def build_graph(network: LineSet) -> LineGraph:
    """Return the lines of a network as the scan stands, connected where they touch."""
    return LineGraph.of_lines(_lines_in(network, network.units), CONTACT_PX * network.pixel_size)


def build_mask_graph(mask: np.ndarray, pixel_size: float) -> LineGraph:
    """Return the centre lines of a mask (H, W) at z = 0, connected at their junctions."""
    binning = max(int(1 / choose_mask_scale(mask)), 1)  # wide lines have ragged skeletons
    lines = []
    for line in trace_centre_lines(binned_maximum(mask, binning)):
        closed = np.vstack([line, line[:1]]) if is_ring(line) else line
        positions = pixel_size * (binning * (closed + 0.5) - 0.5)
        lines.append(np.pad(positions, ((0, 0), (0, 1))))
    return LineGraph.of_lines(lines, CONTACT_PX * pixel_size)


def check_tolerance(tolerance: tuple[Length, Length] | None, units: object) -> Tolerance | None:
    """Return the argument `tolerance` of ``topology_score()``, or refuse it."""
    if tolerance is None:
        return None
    values = np.asarray(as_lengths(tolerance, "tolerance", units))
    is_pair = values.shape == (2,) and values.dtype.kind in "iuf"
    if not is_pair or not np.all(np.isfinite(values) & (values > 0)):
        raise ValueError(
            "tolerance is two distances above 0, in the image and in depth, such as (10, 20) for "
            f"lines in nm; got {tolerance!r}."
        )
    return Tolerance(*values.astype(float).tolist())


def _find_resolution(network: LineSet) -> float:
    """Return the size of the pixels in which the lines were found."""
    pixel_size = fitted_pixel_size(network)
    if pixel_size != 1 or network.image_shape is not None or network.n_lines == 0:
        return pixel_size
    size = float(np.linalg.norm(np.ptp(network.points, axis=0)))
    return min(pixel_size, MAX_PIXEL_FRACTION * size) or pixel_size


def _read_frames(
    reference: LineSet | Sequence[ArrayLike], network: LineSet
) -> list[list[np.ndarray]]:
    """Return the reference as the scan stands, once for each frame in which it may be given."""
    if isinstance(reference, LineSet):
        in_space = reference._in_space("topology_score()")
        return [_lines_in(in_space, network.units)]
    if not isinstance(reference, list | tuple) or any(np.ndim(line) != 2 for line in reference):
        raise TypeError(
            f"The reference is a {type(reference).__name__}: give a DislocationNetwork, or a list "
            "of arrays (n, 3). A mask is compared with detect_dislocations().topology_score()."
        )
    lines = [as_points(line) for line in reference if np.size(line)]
    if np.allclose(network.to_scan, np.eye(2, 3)):
        return [lines]
    return [lines, [network.view_geometry.upright(line) for line in lines]]


def _lines_in(network: LineSet, units: str) -> list[np.ndarray]:
    if network.units != units and not {network.units, units} <= METRES.keys():
        raise ValueError(
            f"The lines are in {units}, and the reference is in {network.units}. Give both a unit "
            'of length, by rescale(pixel_size, units="nm").'
        )
    factor = METRES.get(network.units, 1.0) / METRES.get(units, 1.0)
    return network.split_by_line(factor * network.view_geometry.upright(network.points))


def pair_halves(whole: LineSet, half: LineSet) -> Halves:
    """Return the lines of a recording and of its half, ready to be scored."""
    # In heavy noise only the clearest lines get a depth, and those few would agree well.
    placed = unplaced = 0.0
    for network in (whole, half):
        lengths = network.rejected.set_index("reason")["length"]
        placed += lengths.filter([CONFIRMED, UNCONFIRMED]).sum()
        unplaced += lengths.filter(REASONS_FOR_NO_DEPTH).sum()
    fraction = float(placed / (placed + unplaced)) if unplaced else 1.0
    graphs = build_graph(whole), build_graph(half)
    # Noise scatters matched depths, which the half shows. A network falls back on a guess instead.
    is_by_network = is_from_light_field(whole.provenance.get("Stereo", {}))
    sigma = whole.sigma if is_by_network else None
    return Halves(*graphs, whole.pixel_size, whole.units, Source.HALVES, fraction, sigma)
