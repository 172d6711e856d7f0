"""The topology of a network in the frame of its images, beside that of a reference."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.geometry.points import as_points
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.topology.networks import LineGraph, align_depths
from hyperspy_stereo.topology.result import NetworkTopology

CONTACT_PX = 0.75  # within which an end touches a line


def score_topology(
    network: DislocationNetwork, reference: DislocationNetwork | Sequence[ArrayLike] | None
) -> NetworkTopology:
    """See `DislocationNetwork.topology_score`."""
    radius = CONTACT_PX * network.pixel_size
    graph = LineGraph.of_lines(_lines_in(network, network.units), radius)
    if reference is None:
        return NetworkTopology(graph, None, network.units)
    if isinstance(reference, DislocationNetwork):
        lines = _lines_in(reference, network.units)
    elif isinstance(reference, list | tuple) and all(np.ndim(line) == 2 for line in reference):
        lines = [as_points(line) for line in reference if np.size(line)]
    else:
        raise TypeError(
            f"The reference is a {type(reference).__name__}: give a DislocationNetwork, or a list "
            "of arrays (n, 3). A mask is compared with detect_dislocations().topology_score()."
        )
    aligned = align_depths(LineGraph.of_lines(lines, radius), graph)
    return NetworkTopology(graph, aligned, network.units)


def _lines_in(network: DislocationNetwork, units: str) -> list[np.ndarray]:
    if network.units != units and not {network.units, units} <= METRES.keys():
        raise ValueError(
            f"The lines are in {units}, and the reference is in {network.units}. Give both a unit "
            'of length, by rescale(pixel_size, units="nm").'
        )
    factor = METRES.get(network.units, 1.0) / METRES.get(units, 1.0)
    return network.split_by_line(factor * network.view_geometry.upright(network.points))
