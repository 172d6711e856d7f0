"""The length of line on each slip system, in one area or in several, and its Schmid factor."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.indices import is_positive, plane_label
from hyperspy_stereo.crystallography.metallurgy.dislocations import Pieces
from hyperspy_stereo.crystallography.metallurgy.glide import (
    UNKNOWN,
    frame_with_planes,
    judge_glide,
    plane_normal,
    warn_of_unknown_planes,
)
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton
from hyperspy_stereo.crystallography.structure.table_display import as_table
from hyperspy_stereo.geometry.polyline import point_lengths
from hyperspy_stereo.lines.density import counted_points, network_density, searched_volume
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

MAX_MISORIENTATION_DEG = 5.0  # between two areas of one grain
COLUMNS = ("burgers", "plane", "lines", "length", "fraction", "density", "density_error")

System = tuple[tuple[float, ...], tuple[float, ...]]  # [uvw] and (hkl); empty if unknown


class Area(NamedTuple):
    """A network, and the matrix (3, 3) that takes its [uvw] to those of its grain."""

    network: LineSet
    to_grain: np.ndarray


def slip_table(networks: Sequence[LineSet], load: ArrayLike | None) -> pd.DataFrame:
    """See `DislocationNetwork.slip_table`."""
    for network in networks:
        if not isinstance(network, LineSet):
            raise TypeError(
                f"A {type(network).__name__} cannot be pooled: give each network by itself, as in "
                "first.slip_table(second, third), and a direction as load=(0, 0, 1)."
            )
        warn_of_unknown_planes(frame_with_planes(network, "slip_table"))
    if len(set(map(id, networks))) < len(networks):
        raise ValueError("A network is given twice: call first.slip_table() with the others only.")
    units = networks[0].units
    if len({each.density_units for each in networks}) > 1:
        raise ValueError(
            "Only some of the networks have a unit of length: call rescale() on the others."
        )
    networks = [each if each.units == units else each.rescale(units=units) for each in networks]
    grains = _group_by_grain(networks)
    tables = list(map(_table_of_grain, grains, _one_for_each(load, len(grains)), strict=True))
    if len(networks) > 1:
        for number, (table, areas) in enumerate(zip(tables, grains, strict=True)):
            members = tuple(networks.index(area.network) for area in areas)
            table.insert(0, "grain", number)
            table.insert(1, "areas", [members] * len(table))
    filled = [table for table in tables if len(table)] or tables[:1]
    pooled = as_table(pd.concat(filled, ignore_index=True), units)
    pooled.attrs["density_units"] = networks[0].density_units
    return pooled


def _one_for_each(load: ArrayLike | None, n_grains: int) -> list:
    if load is None:
        return [None] * n_grains
    loads = list(np.atleast_2d(load))
    if len(loads) != n_grains:
        raise ValueError(
            f"load has {len(loads)} directions for {n_grains} grains. Each grain has its own "
            "indices: give one [uvw] for each, in the order of the table without a load."
        )
    return loads


def _group_by_grain(networks: Sequence[LineSet]) -> list[list[Area]]:
    grains: list[list[Area]] = []
    for network in networks:
        for areas in grains:
            if (to_grain := _find_reindexing(network, areas[0].network)) is not None:
                areas.append(Area(network, to_grain))
                break
        else:
            grains.append([Area(network, np.eye(3))])
    return grains


def _find_reindexing(network: LineSet, first: LineSet) -> np.ndarray | None:
    """Return `Area.to_grain` if two lattices lie alike in their images; else None."""
    own, other = (
        frame_with_planes(each, "slip_table").rotated(each.view_geometry.scan_angle)
        for each in (network, first)
    )
    to_grain = np.rint(own.cell @ np.linalg.inv(other.cell))
    rotation = np.linalg.solve(own.cell, to_grain @ other.cell)
    is_rigid = np.allclose(rotation @ rotation.T, np.eye(3), atol=1e-3)
    if own.name != other.name or not is_rigid:
        return None
    degrees = np.degrees(Rotation.from_matrix(rotation).magnitude())
    return to_grain if degrees < MAX_MISORIENTATION_DEG else None


def _table_of_grain(areas: Sequence[Area], load: ArrayLike | None) -> pd.DataFrame:
    first = areas[0].network
    frame = frame_with_planes(first, "slip_table")
    direction = None if load is None else frame.direction(load, "load")
    if direction is not None:
        _warn_of_chosen_indices(first)
    by_area = [_lengths_by_system(area) for area in areas]
    volumes = np.array([searched_volume(area.network)[0] for area in areas])
    volumes *= METRES.get(first.units, 1.0) ** 2

    rows = []
    for system in {system for systems in by_area for system in systems}:
        uvw, hkl = system
        by_line = [systems.get(system, np.zeros(0)) for systems in by_area]
        lengths = np.array([each.sum() for each in by_line])
        density = lengths.sum() / volumes.sum()
        row = {
            "burgers": frame.vector_label(np.array(uvw)) if uvw else UNKNOWN,
            "plane": plane_label([round(index) for index in hkl], frame.hexagonal) if hkl else "",
            "lines": sum(map(np.count_nonzero, by_line)),
            "length": lengths.sum(),
            "density": density,
            "density_error": _estimate_error(areas, by_line, volumes),
        }
        if direction is not None and uvw and hkl:
            along_normal = direction @ plane_normal(frame, np.array(hkl))
            row["schmid"] = round(abs(along_normal * (direction @ frame.direction(uvw))), 6)
        rows.append(row)
    rows.sort(
        key=lambda row: (row["burgers"] == UNKNOWN, row["burgers"], not row["plane"], row["plane"])
    )
    table = pd.DataFrame(rows, columns=COLUMNS if load is None else [*COLUMNS, "schmid"])
    table["fraction"] = table.length / table.length.sum()
    return table


def _warn_of_chosen_indices(network: LineSet) -> None:
    """Warn if a load refers to one of several equivalent indexings that the user did not choose."""
    record = SeriesMetadata(network)
    is_typed = record.are_indices_typed
    if is_typed or (is_typed is None and record.indexed_by == "notes"):
        return
    first = next(index for index, g in enumerate(record.g) if g)
    report_doubt(
        "The Schmid factors hold only if the load is given in the indices that the package has "
        f"chosen among equivalent ones: {name_recording(network, first)} has g = "
        f"{record.g[first]} near the zone axis {record.zone_axis[first]}. That choice "
        "depends on the order of the files. To use your own indices, give two different g.",
        CalibrationWarning,
    )


def _estimate_error(areas: Sequence[Area], by_line: list[np.ndarray], volumes: np.ndarray) -> float:
    """Return one sigma of a pooled density, from the length of each line in each area.

    It is the error of counting and thickness, or the scatter between the areas if that is larger.
    """
    lengths = np.array([each.sum() for each in by_line])
    variance = 0.0
    for index in np.flatnonzero(lengths).tolist():
        density, error = network_density(areas[index].network, by_line[index] > 0)
        variance += (lengths[index] * error / density) ** 2
    if len(areas) > 1:
        residuals = lengths - lengths.sum() * volumes / volumes.sum()
        variance = max(variance, len(areas) * residuals.var(ddof=1))
    return float(np.sqrt(variance) / volumes.sum())


def _lengths_by_system(area: Area) -> dict[System, np.ndarray]:
    """Return for each system the length (L,) that each line has on it in the counted volume."""
    network = area.network
    frame = frame_with_planes(network, "slip_table")
    vectors, planes = vectors_up_to_sign(network), np.zeros(network.points.shape)
    for dislocation in Pieces(network, find_skeleton(network)).dislocations():
        glide = judge_glide(network, dislocation, frame)
        if glide.plane is not None:
            planes[dislocation.points] = glide.plane
    vectors = np.nan_to_num(vectors)
    is_in_plane = vectors.any(axis=1) & np.isclose(np.sum(vectors * planes, axis=1), 0, atol=1e-3)
    planes[~is_in_plane] = 0
    indices = np.hstack([vectors @ area.to_grain, planes @ np.linalg.inv(area.to_grain).T])
    distinct, kinds = np.unique(indices.round(6), axis=0, return_inverse=True)

    lengths = point_lengths(network.points, network.line_index) * counted_points(network)
    systems: dict[System, np.ndarray] = defaultdict(lambda: np.zeros(network.n_lines))
    for number, both in enumerate(distinct):
        of_lines = np.bincount(network.line_index, lengths * (kinds.ravel() == number))
        if of_lines.any():
            systems[_unsigned(both[:3]), _unsigned(both[3:])] += of_lines
    return systems


def _unsigned(indices: np.ndarray) -> tuple[float, ...]:
    if not indices.any():
        return ()
    return tuple((indices if is_positive(indices.tolist()) else -indices) + 0.0)
