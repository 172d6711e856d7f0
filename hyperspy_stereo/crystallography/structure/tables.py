"""The tables of a paper: contrast under each reflection, slip systems, junctions, open places."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import is_positive, plane_label
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton
from hyperspy_stereo.crystallography.structure.shapes import (
    CORRELATION_PX,
    candidate_labels,
    path_label,
    path_vector,
    path_vector_up_to_sign,
)
from hyperspy_stereo.geometry.polyline import arc_length, point_lengths
from hyperspy_stereo.lines.density import counted_points, network_density
from hyperspy_stereo.lines.record.labels import add_label_column, labels_of
from hyperspy_stereo.lines.series.nodes import find_open_nodes
from hyperspy_stereo.lines.series.open_signs import (
    open_sign_vectors,
    unsigned_label,
    vectors_up_to_sign,
)
from hyperspy_stereo.lines.series.record import (
    Choice,
    choices_of,
    fitted_pixel_size,
    scan_names,
    series_of,
)

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

VISIBLE, FAINT = 0.5, 0.2  # mean probabilities of a core along a line
MIN_JUDGED_FRACTION = 0.25  # of a line that a scan contains, clear of other lines
# A stretch lies in a glide plane if its mean chi-square is below the first, and the sum for every
# other plane is larger by the second.
MAX_PLANE_CHI2, MIN_PLANE_MARGIN = 4.0, 4.0
UNKNOWN, NOT_IN_VIEW = "unknown", "not in view"


def contrast_table(network: DislocationNetwork) -> pd.DataFrame:
    """See `DislocationNetwork.contrast_table`."""
    series, frame = series_of(network, "contrast_table"), _frame_of(network, "contrast_table")
    labels = scan_names(network)
    rows, choices = [], choices_of(series)
    for number, path in enumerate(network.split_by_line(np.arange(len(network.points)))):
        uvw, probability = path_vector(network, path), series.probability[path[0]]
        up_to_sign = path_vector_up_to_sign(network, path)
        is_sign_open = np.isnan(uvw[0]) and np.isfinite(up_to_sign[0])
        row: dict[str, Any] = {"line": number, "length": network.line_lengths[number]}
        for scan, (label, hkl) in enumerate(zip(labels, series.reflections, strict=True)):
            measured = _prevailing(series.g_dot_b[path, scan])
            row[label] = _appearance(series.visibility[path, scan], measured)
            row[f"measured {label}"] = measured
            g_dot_b = round(up_to_sign @ hkl, 3) + 0.0
            row[f"g·b {label}"] = np.nan if is_sign_open and g_dot_b != 0 else g_dot_b
        row["burgers"] = path_label(network, path, frame)
        row["probability"] = float(probability.max())
        if is_sign_open:
            is_likelier = np.isclose(series.candidates, up_to_sign).all(axis=1)
            is_opposite = np.isclose(series.candidates, -up_to_sign).all(axis=1)
            row["probability"] = float(probability @ (is_likelier | is_opposite))
        choice = Choice(choices[path[0]])
        row["chosen_by"] = choice.name.lower() if row["burgers"] else ""
        if choice != Choice.FIT:
            row["probability"] = float(probability @ np.isclose(series.candidates, uvw).all(axis=1))
        is_sure = row["burgers"] and choice == Choice.FIT and not is_sign_open
        row["candidates"] = (
            "" if is_sure else candidate_labels(series.candidates, probability, frame)
        )
        rows.append(row)
    by_scan = [*labels, *(f"{kind} {label}" for label in labels for kind in ("measured", "g·b"))]
    columns = ["line", "length", *by_scan, "burgers", "probability", "candidates"]
    if choices.any():
        columns.insert(-2, "chosen_by")
    table = pd.DataFrame(rows, columns=columns)
    add_label_column(table, network)
    return _with_units(table, network)


def _prevailing(values: np.ndarray) -> float:
    """Return the value that more than half of some have; else NaN."""
    distinct, counts = np.unique(values, return_counts=True)
    return float(distinct[counts.argmax()]) if 2 * counts.max() > len(values) else np.nan


def _appearance(visibility: np.ndarray, g_dot_b: float) -> str:
    if np.isfinite(visibility).mean() < MIN_JUDGED_FRACTION:
        return NOT_IN_VIEW
    mean = np.nanmean(visibility)
    if mean < FAINT:
        return "invisible"
    return "residual" if g_dot_b == 0 else "visible" if mean >= VISIBLE else "faint"


def slip_table(network: DislocationNetwork) -> pd.DataFrame:
    """See `DislocationNetwork.slip_table`."""
    frame = _frame_of(network, "slip_table")
    vectors = vectors_up_to_sign(network)
    lengths = point_lengths(network.points, network.line_index) * counted_points(network)
    labels = np.column_stack([network.line_index, np.nan_to_num(vectors)])
    cuts = np.flatnonzero(np.diff(labels, axis=0).any(axis=1)) + 1
    systems: dict[tuple[str, str], list[np.ndarray]] = defaultdict(list)
    for path in np.split(np.arange(len(lengths)), cuts):
        if lengths[path].sum() == 0:
            continue
        uvw, system = vectors[path[0]], (UNKNOWN, "")
        if np.isfinite(uvw).all():
            label = frame.vector_label(uvw if is_positive(uvw.tolist()) else 0.0 - uvw)
            system = label, _glide_plane(network, path, uvw, frame)
        systems[system].append(path)

    points_of = {system: np.concatenate(paths) for system, paths in systems.items()}
    rows = [(*each, len(systems[each]), lengths[points_of[each]].sum()) for each in systems]
    rows.sort(key=lambda row: (row[0] == UNKNOWN, row[0], row[1] == "", row[1]))
    table = pd.DataFrame(rows, columns=["burgers", "plane", "lines", "length"])
    table["fraction"] = table.length / lengths.sum()
    table["density"] = table.fraction * network.density
    table["density_error"] = table.density * [
        _relative_error(network, points_of[row[:2]]) for row in rows
    ]
    table.attrs["density_units"] = network.density_units
    return _with_units(table, network)


def _relative_error(network: DislocationNetwork, points: np.ndarray) -> float:
    """Return that of the density of the lines to which some points belong."""
    is_chosen = np.isin(np.arange(network.n_lines), network.line_index[points])
    density, error = network_density(network, is_chosen)
    return error / density


def _glide_plane(
    network: DislocationNetwork, path: np.ndarray, uvw: np.ndarray, frame: CrystalFrame
) -> str:
    """Return the one glide plane of a vector in which a path lies; "" if none or several fit."""
    planes = [plane for plane in frame.slip_planes if abs(uvw @ plane) < 1e-4]
    normals, points = frame.glide_normals(uvw @ frame.cell), network.points[path]
    if len(planes) == 0 or len(planes) != len(normals):
        return ""
    size = fitted_pixel_size(network)
    variance = normals**2 @ np.square([size, size, max(np.median(network.sigma[path]), size)])
    chi2 = np.var(points @ normals.T, axis=0) / variance
    n_independent = max(arc_length(points)[-1] / size / CORRELATION_PX, 1.0)
    best, second = np.sort(np.append(chi2, np.inf))[:2]
    if best > MAX_PLANE_CHI2 or n_independent * (second - best) < MIN_PLANE_MARGIN:
        return ""
    return plane_label(planes[chi2.argmin()], frame.hexagonal)


def junction_table(network: DislocationNetwork) -> pd.DataFrame:
    """See `DislocationNetwork.junction_table`."""
    frame, skeleton, rows = _frame_of(network, "junction_table"), find_skeleton(network), []
    arms_of, labels = skeleton.arms(), labels_of(network)
    for node, probability in sorted(skeleton.probability.items()):
        paths = [skeleton.segments[number].points[::sense] for number, sense in arms_of[node]]
        # What two lines have zipped into is mostly the shortest arm.
        paths.sort(key=lambda path: -arc_length(network.points[path])[-1])
        outwards = np.array([path_vector(network, path) for path in paths])
        terms = [path_label(network, path, frame, sense=-1) or "?" for path in paths[:-1]]
        position = *network.view_geometry.upright(network.points[node, :2]), network.points[node, 2]
        lines = tuple(labels[network.line_index[path[1]]] for path in paths)
        reaction = f"{' + '.join(terms)} → {path_label(network, paths[-1], frame) or '?'}"
        is_balanced = None if np.isnan(outwards).any() else np.allclose(outwards.sum(axis=0), 0)
        rows.append((*position, lines, reaction, is_balanced, probability))
    columns = ["x", "y", "z", "lines", "reaction", "balanced", "probability"]
    return _with_units(pd.DataFrame(rows, columns=columns).astype({"balanced": "boolean"}), network)


def open_places(network: DislocationNetwork) -> pd.DataFrame:
    """See `DislocationNetwork.open_places`."""
    series, frame = series_of(network, "open_places"), _frame_of(network, "open_places")
    if series.is_open is None:
        raise ValueError(
            "These lines were saved by version 0.4, which did not record where the network is "
            "open. Call reconstruct_series() again."
        )
    assert network.burgers is not None
    rows, labels = [], labels_of(network)
    unsigned = open_sign_vectors(network)
    for node in find_open_nodes(network):
        position = network.view_geometry.upright(network.points[node.points[0]])
        lines = tuple(labels[line] for line in network.line_index[node.points])
        missing = 0.0 - node.excess(network.burgers)
        label = frame.vector_label(missing) if missing.any() else ""
        if not label and node.n_branches == 1:
            label = unsigned_label(unsigned[node.points[0]], frame)
        rows.append((*position, lines, label or "?"))
    return _with_units(pd.DataFrame(rows, columns=["x", "y", "z", "lines", "missing"]), network)


def _frame_of(network: DislocationNetwork, method: str) -> CrystalFrame:
    if network.burgers is None or network.crystal_frame is None:
        raise ValueError(
            f"{method}() needs Burgers vectors, and these lines have none. They come from "
            "reconstruct_series(), s.refine() or combine_reflections()."
        )
    return network.crystal_frame


def _with_units(table: pd.DataFrame, network: DislocationNetwork) -> pd.DataFrame:
    table.attrs["units"] = network.units
    return table
