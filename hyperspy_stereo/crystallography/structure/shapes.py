"""Direction, plane and Burgers vector of a path through the points of a network."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystallography.metallurgy.dislocations import INDEX_TOLERANCE, Pieces
from hyperspy_stereo.crystallography.metallurgy.glide import Glide, assume_planes, judge_glide
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton
from hyperspy_stereo.geometry.line_fit import fit_line, fit_plane
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.loops import measure_diameters
from hyperspy_stereo.lines.record.labels import number_rows
from hyperspy_stereo.lines.series.depthless import find_depthless_lines, has_depths
from hyperspy_stereo.lines.series.open_signs import (
    has_unsigned_match,
    unsigned_label,
    vectors_up_to_sign,
)
from hyperspy_stereo.lines.series.record import fitted_pixel_size

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.lines.line_set import LineSet

MIN_SIGMA_PX = 0.25
CORRELATION_PX = 20.0  # of line that share one error, as depths are smoothed
MAX_NORMAL_ERROR_DEG = 20.0  # beyond it a path is too straight to have a plane
MAX_PLANE_CHI2 = 2.0  # beyond it a path lies in no one plane
UNKNOWN = np.full(3, np.nan)
TABLE_COLUMNS = (
    *("line", "length", "x", "y", "z", "z_min", "z_max"),
    *("azimuth", "inclination", "direction_error", "sigma", "confidence"),
)
CRYSTAL_COLUMNS = ("direction", "plane", "plane_error", "burgers", "character")
SPATIAL_COLUMNS = [
    *("z", "z_min", "z_max", "sigma", "inclination", "direction", "direction_error"),
    *("plane", "plane_error", "character"),
]
MATCH_COLUMNS = (
    "g_dot_b",
    "support",
    "loop",
    "candidates",
    "next_g",
    "refuted",
    "g_dot_b_probability",
)
ROTATED_COLUMNS = ("x", "y", "azimuth")  # which differ between a scan and its views
MIN_LISTED_PROBABILITY = 0.05  # of a vector among the candidates of a line
MIN_PRISMATIC_DEG = 25.0  # between the Burgers vector of a loop and its plane; less is glide


def describe_path(
    network: LineSet,
    path: np.ndarray,
    frame: CrystalFrame | None,
    glides: dict[int, Glide] | None,
) -> dict[str, Any]:
    """Return what is known of the points with the indices `path`; angles are in degrees.

    With the `glides` of `judge_points`, a path that has a vector gets the plane of its dislocation.
    Only a prismatic loop keeps its own plane, which does not contain its vector.
    """
    points = network.points[path]
    chord = points[-1] - points[0]
    shape: dict[str, Any] = {
        "length": float(arc_length(points)[-1]),
        "direction": chord / np.linalg.norm(chord) if chord.any() else UNKNOWN,
        "direction_error": np.nan,
        "normal": UNKNOWN,
        "plane_error": np.nan,
    }
    if len(points) >= 4 and shape["length"] > 0:
        pixel_size = fitted_pixel_size(network)
        sigma = np.maximum(network.sigma[path], MIN_SIGMA_PX * pixel_size)
        projected = arc_length(points[:, :2])[-1] / pixel_size
        errors = sigma, pixel_size, max(projected / CORRELATION_PX, 2.0)
        line, plane = fit_line(points, *errors), fit_plane(points, *errors)
        shape.update(direction=line.direction, direction_error=_largest_error(line.covariance))
        plane_error = _largest_error(plane.covariance)
        if plane_error < MAX_NORMAL_ERROR_DEG and plane.chi2 < MAX_PLANE_CHI2:
            shape.update(normal=plane.normal, plane_error=plane_error)

    uvw = path_vector(network, path)
    shape.update(plane="", burgers="", burgers_uvw=uvw, character=np.nan)
    if frame is not None:
        up_to_sign = path_vector_up_to_sign(network, path)
        vector = up_to_sign @ frame.cell
        cosine = abs(vector @ shape["direction"]) / np.linalg.norm(vector)
        shape["character"] = float(np.degrees(np.arccos(np.minimum(cosine, 1))))
        shape["burgers"] = path_label(network, path, frame)
        shape["plane"] = frame.nearest_plane(shape["normal"], shape["plane_error"])
        if glides is not None and shape["burgers"] and not loop_type(points, vector):
            ((glide, _),) = Counter(glides.get(point, Glide()) for point in path).most_common(1)
            shape.update(plane="", plane_error=glide.plane_error)
            if glide.plane is not None and abs(up_to_sign @ glide.plane) < INDEX_TOLERANCE:
                shape["plane"] = plane_label(glide.plane, frame.hexagonal)
    return shape


def path_vector(network: LineSet, path: np.ndarray) -> np.ndarray:
    """Return the Burgers vector (uvw) of most of a path, for its sense; NaN if it has none."""
    return UNKNOWN if network.burgers is None else _commonest_vector(network.burgers[path], path)


def path_vector_up_to_sign(network: LineSet, path: np.ndarray) -> np.ndarray:
    """Return the `path_vector`, or else one that is given as ±b."""
    uvw = path_vector(network, path)
    if network.burgers is None or np.isfinite(uvw).all():
        return uvw
    return _commonest_vector(vectors_up_to_sign(network, path), path)


def path_label(
    network: LineSet, path: np.ndarray, frame: CrystalFrame | None, sense: int = 1
) -> str:
    """Return the vector of a path as text, for its own `sense` or for -1; "" if it has none."""
    if frame is None:
        return ""
    signed = frame.vector_label(sense * path_vector(network, path) + 0.0)
    return signed or unsigned_label(path_vector_up_to_sign(network, path), frame)


def _commonest_vector(burgers: np.ndarray, path: np.ndarray) -> np.ndarray:
    """Return the vector of most steps of a path, given the vectors (n, 3) at its points."""
    steps = np.diff(path)
    is_along_line = np.abs(steps) == 1
    if not is_along_line.any():
        return UNKNOWN
    # A point's vector is that of the step to the next point of its line.
    vectors = np.where(steps[:, None] > 0, burgers[:-1], -burgers[1:])[is_along_line]
    vectors[np.isnan(vectors)] = 0
    commonest = vectors[0]
    if (vectors != commonest).any():
        values, counts = np.unique(vectors, axis=0, return_counts=True)
        commonest = values[counts.argmax()]
    return commonest + 0.0 if commonest.any() else UNKNOWN


def line_table(network: LineSet, frame: CrystalFrame | None) -> pd.DataFrame:
    """See `DislocationNetwork.line_table`."""
    from hyperspy_stereo.crystallography.structure.table_display import LineTable

    rows, geometry = [], network.view_geometry
    diameters, diameter_errors = measure_diameters(network)
    glides = judge_points(network, frame) if has_depths(network) else {}
    for number, path in enumerate(network.split_by_line(np.arange(len(network.points)))):
        row = describe_path(network, path, frame, glides)
        points = network.points[path]
        x, y, z = row["direction"]
        row.update(diameter=diameters[number], diameter_error=diameter_errors[number])
        middle = (points if np.isnan(row["diameter"]) else points[1:]).mean(axis=0)
        row.update(zip("xyz", middle, strict=True))
        row.update(
            line=number,
            z_min=points[:, 2].min(),
            z_max=points[:, 2].max(),
            azimuth=np.degrees(np.arctan2(y, x)),
            inclination=np.degrees(np.arctan2(z, np.hypot(x, y))),
            sigma=np.median(network.sigma[path]),
            confidence=network.confidence[path].mean(),
        )
        row["scan_x"], row["scan_y"] = geometry.upright(middle[:2])
        row["scan_azimuth"] = (row["azimuth"] + geometry.scan_angle + 180) % 360 - 180
        if frame is not None:
            row["direction"] = frame.nearest_direction(row["direction"], row["direction_error"])
        if (match := network.match) is not None:
            row.update(support=match.support[path].mean(), g_dot_b=match.g_dot_b[path[0]])
            if match.g_dot_b_probability is not None:
                row["g_dot_b_probability"] = float(match.g_dot_b_probability[path[0]])
            row["loop"] = (
                "" if frame is None else loop_type(points, row["burgers_uvw"] @ frame.cell)
            )
            row["refuted"] = match.refuted is not None and bool(match.refuted[path[0]])
            choice = ("", "") if row.get("burgers") else _open_choice(network, path[0], frame)
            row["candidates"], row["next_g"] = choice
        rows.append(row)
    columns = [*TABLE_COLUMNS, *(CRYSTAL_COLUMNS if frame else ())]
    columns += MATCH_COLUMNS if network.match else ()
    if geometry.is_rotated_scan:
        # What a person compares with an image comes first.
        columns = [f"scan_{name}" if name in ROTATED_COLUMNS else name for name in columns]
        columns += ROTATED_COLUMNS
    if np.isfinite(diameters).any():
        columns.append("diameter")
    if np.isfinite(diameter_errors).any():
        columns.append("diameter_error")
    table = LineTable(rows, columns=columns)
    if has_unsigned_match(network):
        table.insert(columns.index("g_dot_b"), "abs_g_dot_b", table["g_dot_b"])
        table["g_dot_b"] = np.nan
    if (is_depthless := find_depthless_lines(network)).any():
        for name in table.columns.intersection(SPATIAL_COLUMNS):
            table.loc[is_depthless, name] = "" if name in ("direction", "plane") else np.nan
        table["has_depth"] = ~is_depthless
    number_rows(table, network)
    table.attrs["units"] = network.units
    return table


def judge_points(network: LineSet, frame: CrystalFrame | None) -> dict[int, Glide]:
    """Return for the index of each point the glide of its whole dislocation."""
    if network.burgers is None or frame is None:
        return {}
    frame = assume_planes(frame, network.burgers)
    glides: dict[int, Glide] = {}
    for dislocation in Pieces(network, find_skeleton(network)).dislocations():
        glide = judge_glide(network, dislocation, frame)
        glides |= dict.fromkeys(dislocation.points.tolist(), glide)
    return glides


def _open_choice(network: LineSet, point: int, frame: CrystalFrame | None) -> tuple[str, str]:
    """Return the vectors that a line with a known g.b may have, and the reflection to decide."""
    match = network.match
    if frame is None or match is None or match.probability is None or match.next_g is None:
        return "", ""
    if np.isnan(match.g_dot_b[point]):
        return "", ""
    hkl = match.next_g[point]
    reflection = plane_label(hkl.astype(int).tolist(), frame.hexagonal) if hkl.any() else ""
    return candidate_labels(*match_candidates(network, point, frame)), reflection


def match_candidates(
    network: LineSet, point: int, frame: CrystalFrame
) -> tuple[list[str], np.ndarray]:
    """Return the labels of the vectors that a refined point may have, and their probabilities."""
    match = network.match
    assert match is not None and match.probability is not None
    if not has_unsigned_match(network):
        return [frame.vector_label(uvw) for uvw in match.candidates], match.probability[point]
    labels = [unsigned_label(uvw, frame) for uvw in match.candidates]
    distinct, index = np.unique(labels, return_inverse=True)
    return distinct.tolist(), np.bincount(index, match.probability[point])


def candidate_labels(labels: Sequence[str], probability: np.ndarray) -> str:
    """Return the likeliest of some vectors with their probabilities, as text."""
    likeliest = np.argsort(-probability, kind="stable")
    listed = likeliest[probability[likeliest] >= MIN_LISTED_PROBABILITY]
    return ", ".join(f"{labels[k]} {probability[k]:.0%}" for k in listed)


def loop_type(points: np.ndarray, burgers: np.ndarray) -> str:
    """Return "interstitial" or "vacancy" for a closed line with its vector (FS/RH), else ""."""
    if len(points) < 4 or not np.allclose(points[0], points[-1]):
        return ""
    area = np.cross(points[:-1], points[1:]).sum(axis=0) / 2  # right-handed about the line's sense
    sine = area @ burgers / (np.linalg.norm(area) * np.linalg.norm(burgers) + 1e-300)
    if not abs(sine) > np.sin(np.radians(MIN_PRISMATIC_DEG)):
        return ""
    return "interstitial" if sine < 0 else "vacancy"


def _largest_error(covariance: np.ndarray) -> float:
    return min(float(np.degrees(np.sqrt(np.linalg.eigvalsh(covariance)[-1]))), 90.0)
