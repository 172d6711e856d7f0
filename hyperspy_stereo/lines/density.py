"""Dislocation density of a network: line length per volume, with its error."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np
from scipy.sparse import coo_array
from scipy.sparse.csgraph import connected_components
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.affine import affine_scale
from hyperspy_stereo.geometry.polyline import arc_length, point_lengths
from hyperspy_stereo.lines.record.void_depths import MIN_THICKNESS_ERROR, has_void_depths
from hyperspy_stereo.lines.series.chosen_area import is_in_chosen_area, list_outlines
from hyperspy_stereo.lines.series.depthless import LENGTH_PER_PROJECTED, lacks_depth
from hyperspy_stereo.lines.series.findings import Role, line_roles
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import fitted_pixel_size, is_in_fields
from hyperspy_stereo.lines.series.unplaced import find_placed_images
from hyperspy_stereo.lines.threading_foil import reliable_surfaces
from hyperspy_stereo.runtime.provenance import stereo_entry
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.scan.rectified import inside_scan

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

NOT_CHOSEN = "not chosen"  # the reason why a selection has left lines out
TAKEN_OUT = "taken out"  # and why `keep` has
ALONG_PARALLAX = "along the parallax"  # and why true lines of a pair have no depth
LACKS_EVIDENCE = "is_from_table"  # below metadata.Stereo, of lines whose series or match is lost
TABLE_DENSITY = "density_of_table"  # beside it: the density of those lines as they were saved
ASK_FOR_GRAIN = "withheld, as a boundary crosses the field of view: give one grain as roi"
ONLY_CHOSEN = "none, as these are only the chosen lines of the foil"
FROM_TABLE = "none, as an edited .csv does not say which length counts: load the .npz"


@dataclass(frozen=True)
class GapLimits:
    """When two lines count as one dislocation in the error; chosen on simulated networks."""

    reach: float = 50.0  # px of a gap; beyond, another line is as likely to be met
    back: float = 10.0  # px of a line that give the direction of its end
    miss: float = 3.0  # px by which an end may miss the other one
    turn: float = 30.0  # degrees by which a line may turn in a gap


LIMITS = GapLimits()
SIGMAS_OF_INTERVAL = 1.645  # on either side, for 90 %
MISSED_INVISIBLE = 0.5  # of the lines with g.b = 0; a series of scans finds the others
MAX_COUNTED_BEYOND = 0.1  # of the points in another grain, as an outline by hand leaves some
MIN_VISIBLE_FRACTION = 0.3  # a reflection that hides the usual vectors says little of all lines


def network_density(network: LineSet, is_chosen: np.ndarray | None = None) -> tuple[float, float]:
    """Density of all or some lines (L,), and its 1-sigma; NaN if the volume is not known."""
    density, of_count, of_thickness = _density_with_errors(network, is_chosen)
    return density, density * float(np.hypot(of_count, of_thickness))


def density_of_all_lines(network: LineSet) -> tuple[float, float, float]:
    """See `DislocationNetwork.density_of_all_lines`."""
    visible = visible_fraction_of(network)
    is_withheld = bool(SeriesMetadata(network).why_no_interval)
    if visible is None or is_withheld or not has_measured_volume(network):
        return np.nan, np.nan, np.nan
    record = SeriesMetadata(network)
    length_error = record.length_error
    if length_error is None:
        length_error = stereo_entry(network, "Reconstruction", "length_error")
    found, of_count, of_thickness = _density_with_errors(network)
    estimate = found / (record.found_fraction or found_fraction_of(network, visible))
    # Among the few lines of a field, the invisible ones are more or fewer by chance.
    of_invisible = of_count * np.sqrt(1 - visible)
    if record.found_fraction is not None:
        of_invisible *= MISSED_INVISIBLE
    sigma = np.linalg.norm([of_invisible, length_error, of_thickness])
    factor = float(np.exp(SIGMAS_OF_INTERVAL * sigma))
    return estimate, estimate / factor, estimate * factor


def found_fraction_of(network: LineSet, visible: float) -> float:
    """Return the fraction of all lines that is found: one scan adds some by residual contrast."""
    if network.series is not None:
        return visible
    factor = stereo_entry(network, "Reconstruction", "length_factor", default=1.0)
    return min(float(factor * visible), 1.0)


def sampling_error(network: LineSet) -> float:
    """Return the relative sigma by which other areas of this size differ, by counting alone."""
    return _density_with_errors(network)[1]


def has_measured_volume(network: LineSet) -> bool:
    """Return whether the faces of the foil were located, as in a light field or a series."""
    is_combined = "Reflections" in network.provenance.get("Stereo", {})
    return thickness_by_network(network) is not None and not is_combined


def visible_fraction_of(network: LineSet) -> float | None:
    """Return the fraction of all lines that the reflections of a network show, if known."""
    series = SeriesMetadata(network)
    stereo = network.provenance.get("Stereo", {})
    if series.is_recorded:
        visible = series.visible_fraction
    else:
        record = stereo.get("Refinement") or stereo.get("Crystal") or {}
        visible = record.get("visible_fraction", 0)
    return visible if visible >= MIN_VISIBLE_FRACTION else None


def searched_volume(network: LineSet) -> tuple[float, float]:
    """Return the volume in which lines are counted, and its relative error; NaN if unknown."""
    image, scan = network.image_shape, network.scan_shape
    if image is not None:
        pixels = np.prod(image) if scan is None else inside_scan(network.to_scan, image, scan).sum()
    else:
        pixels = np.nan if scan is None else np.prod(scan) / affine_scale(network.to_scan) ** 2
    thickness = network.foil_thickness
    volume = network.foil_fraction * pixels * network.pixel_size**2 * thickness
    if network.series is not None:
        volume *= network.series.shared_fraction * SeriesMetadata(network).chosen_fraction
    if not volume > 0 or network.n_lines == 0 or not shows_thickness(network):
        return np.nan, np.nan
    if stereo_entry(network, LACKS_EVIDENCE) or explain_withheld_density(network):
        return np.nan, np.nan
    error = network.foil_thickness_error
    if error is None and (measured := measured_thickness(network)) is not None:
        error = measured[1]
    if error is None and (surfaces := reliable_surfaces(network)) is not None:
        error = surfaces.sigma
    if error is None:
        order = np.argsort(network.points[:, 2])
        error = np.hypot(*network.sigma[order[[0, -1]]])
    if network.foil_thickness_error is None and has_void_depths(network):
        error = max(error, MIN_THICKNESS_ERROR * thickness)
    return float(volume), float(error / thickness)


def explain_withheld_density(network: LineSet) -> str:
    """Return why some lines tell nothing of the density of their foil, or "" if they do."""
    if NOT_CHOSEN in network._rejected:
        return ONLY_CHOSEN
    if stereo_entry(network, LACKS_EVIDENCE):
        return "" if recall_from_table(network, "density") else FROM_TABLE
    return ASK_FOR_GRAIN if counts_other_grain(network) else ""


def record_density(network: LineSet) -> dict[str, Any] | None:
    """Return the `TABLE_DENSITY` of some lines, or None if they have no density."""
    density = _density_with_errors(network)
    if not np.isfinite(density).all():
        return None
    thickness = [float(network.foil_thickness), float(network.foil_thickness * density[2])]
    return {"sizes": _list_sizes(network), "density": list(density), "thickness": thickness}


def _list_sizes(network: LineSet) -> list[float]:
    """Return numbers that change with any edit of some lines, of their scale or of their foil."""
    centre = np.nanmean(network.points[:, :2], axis=0).tolist()
    first, foil = network.points[0, :2].tolist(), network._foil_thickness or (0, 0)
    return [network.n_lines, network.total_length, *centre, *first, *foil]


def recall_from_table(network: LineSet, name: str) -> Any:
    """Return the "density" or the "thickness" with its errors; None if the lines have changed."""
    record = stereo_entry(network, TABLE_DENSITY)
    if not record or network.n_lines == 0:
        return None
    is_unchanged = np.allclose(record["sizes"], _list_sizes(network), atol=0, equal_nan=True)
    return tuple(record[name]) if is_unchanged else None


def counts_other_grain(network: LineSet) -> bool:
    """Return whether the counted volume includes a grain whose reflections are not known."""
    is_beyond = (line_roles(network) == Role.OTHER_GRAIN)[network.line_index]
    return bool(is_beyond.any() and counted_points(network)[is_beyond].mean() > MAX_COUNTED_BEYOND)


def _density_with_errors(
    network: LineSet, is_chosen: np.ndarray | None = None
) -> tuple[float, float, float]:
    """Return the density, and its relative errors by the number of lines and by the thickness."""
    if is_chosen is None and (recalled := recall_from_table(network, "density")):
        return recalled
    volume, of_thickness = searched_volume(network)
    if np.isnan(volume):
        return np.nan, np.nan, np.nan
    whole = continued_lines(network.lines, fitted_pixel_size(network))
    counted = point_lengths(network.points, network.line_index) * counted_points(network)
    has_parallax = stereo_entry(network, "Reconstruction", "has_parallax", default=True)
    if network.match is not None and network.match.refuted is not None:
        counted[network.match.refuted] = 0
    counted[lacks_depth(network) | (not has_parallax)] *= LENGTH_PER_PROJECTED
    if is_chosen is not None:
        counted *= is_chosen[network.line_index]
    lengths = np.bincount(whole[network.line_index], counted)
    lengths *= 1 + _measure_depthless_ratio(network)
    each = lengths / volume / METRES.get(network.units, 1.0) ** 2
    density = float(each.sum())
    return density, float(np.linalg.norm(each) / (density or 1.0)), of_thickness


def _measure_depthless_ratio(network: LineSet) -> float:
    """Return the length along the parallax, which a pair leaves out, over that with a depth."""
    lengths = {reason: length for reason, (_, length) in network._rejected.items()}
    with_depth = lengths.get("kept", 0) + lengths.get(TAKEN_OUT, 0)
    return lengths.get(ALONG_PARALLAX, 0) / with_depth if with_depth else 0.0


def counted_points(network: LineSet) -> np.ndarray:
    """Return which points count for the density; other reflections add some beyond its volume."""
    shape = network.scan_shape or network.image_shape
    if network.series is not None:
        is_placed = find_placed_images(network)
        series = network.series
        is_shared = is_in_fields(series.positions[:, is_placed], series.shapes[is_placed])
        return is_shared & is_in_chosen_area(series.positions, list_outlines(network))
    if network.burgers is None or shape is None:
        return np.ones(len(network.points), bool)
    xy = (
        network.points_in_scan[:, :2]
        if network.scan_shape
        else network.points[:, :2] / network.pixel_size
    )
    return is_in_fields(xy[:, None], np.array([shape]))


def measured_thickness(network: LineSet) -> tuple[float, float] | None:
    """Return the distance of faces that the recording itself shows, and its 1-sigma."""
    of_table = recall_from_table(network, "thickness")
    return of_table or thickness_by_network(network) or thickness_by_texture(network)


def thickness_by_texture(network: LineSet) -> tuple[float, float] | None:
    """Return the distance of the two planes in which the texture of a tilted pair lies."""
    record = network.provenance.get("Stereo", {}).get("Reconstruction", {})
    if "face_distance" not in record:
        return None
    return record["face_distance"], record["face_distance_error"]


def thickness_by_network(network: LineSet) -> tuple[float, float] | None:
    """Return the mean thickness that the U-Net has seen where it searched, and its 1-sigma.

    For a series it is the thickness between the fitted faces.
    """
    if has_fitted_faces(network):
        return _thickness_of_series(network)
    record = network.provenance.get("Stereo", {}).get("Reconstruction", {})
    return (record["thickness"], record["thickness_error"]) if "thickness" in record else None


def has_fitted_faces(network: LineSet) -> bool:
    """Return whether a series has recorded its thickness, which those of version 0.5 have not."""
    return SeriesMetadata(network).thickness_nm is not None


def _thickness_of_series(network: LineSet) -> tuple[float, float] | None:
    record = SeriesMetadata(network)
    if network.units in METRES:
        units_per_nm = METRES["nm"] / METRES[network.units]
    elif network.series is not None:
        units_per_nm = fitted_pixel_size(network) / float(network.series.steps[0])
    else:
        return None
    error_nm = record.thickness_error_nm or 0.0
    return units_per_nm * (record.thickness_nm or 0.0), units_per_nm * error_nm


def has_fitted_thickness(network: LineSet) -> bool:
    """Return whether the thickness of a network is that of ``s.refine()``, and not a user's."""
    fitted_nm = network.provenance.get("Stereo", {}).get("Refinement", {}).get("thickness_nm")
    if fitted_nm is None or network.units not in METRES:
        return False
    thickness_nm = network.foil_thickness * METRES[network.units] / METRES["nm"]
    return bool(np.isclose(thickness_nm, fitted_nm))


def shows_thickness(network: LineSet) -> bool:
    """Whether the thickness is known, or the lines spread in depth by more than their errors."""
    if network.foil_thickness_error is not None or measured_thickness(network):
        return True
    low, high = np.quantile(network.points[:, 2], [0.1, 0.9])
    # The middle 80 % of one layer lie within 2.5 sigma; twice that is a thickness. Depths are
    # hardly ever known to less than a pixel, whatever sigma says.
    return bool(high - low > 5.0 * max(np.median(network.sigma), network.pixel_size))


def continued_lines(lines: Sequence[np.ndarray], pixel_size: float = 1.0) -> np.ndarray:
    """Number the dislocations that lines belong to, judged by their ends in the image."""
    if len(lines) < 2:
        return np.zeros(len(lines), int)
    ends, out, length = _ends(lines, LIMITS.back * pixel_size)
    ends, out = ends.reshape(-1, 2) / pixel_size, out.reshape(-1, 2)
    length = np.repeat(length, 2) / pixel_size
    pairs = cKDTree(ends).query_pairs(LIMITS.reach, output_type="ndarray")
    pairs = pairs[pairs[:, 0] // 2 != pairs[:, 1] // 2]
    a, b = pairs.T
    gap = ends[b] - ends[a]
    size = np.linalg.norm(gap, axis=1)
    # Ends may overlap a little; how far they miss each other counts, not the direction of the gap.
    allowed = LIMITS.miss + np.tan(np.radians(LIMITS.turn / 2)) * size
    alignment = (out[a] * out[b]).sum(axis=1)
    meet = alignment < -np.cos(np.radians(LIMITS.turn))
    for end, way in ((a, gap), (b, -gap)):
        ahead = (way * out[end]).sum(axis=1)
        offset = np.linalg.norm(way - ahead[:, None] * out[end], axis=1)
        meet &= (ahead > -LIMITS.miss) & (offset < allowed) & (size < length[end])
    size = size + 1e-3 * alignment  # where several lines meet, each goes on straightest
    a, b, size = a[meet], b[meet], size[meet]
    nearest = np.full(len(ends), np.inf)
    for end in (a, b):
        np.minimum.at(nearest, end, size)
    both = (size == nearest[a]) & (size == nearest[b])
    links = np.ones(both.sum()), (a[both] // 2, b[both] // 2)
    return connected_components(coo_array(links, shape=(len(lines),) * 2), directed=False)[1]


def _ends(lines: Sequence[np.ndarray], back: float) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Both ends (L, 2, 2) of some lines, their directions, and the lengths (L,) in the image."""
    xy = np.vstack(lines)[:, :2]
    sizes = np.array([len(line) for line in lines])
    ends = np.column_stack([sizes.cumsum() - sizes, sizes.cumsum() - 1])
    arc = arc_length(xy)
    lengths = np.diff(arc[ends])
    inner = arc[ends] + np.minimum(lengths, back) * (1, -1)
    out = xy[ends] - np.dstack([np.interp(inner, arc, values) for values in xy.T])
    out /= np.maximum(np.linalg.norm(out, axis=2, keepdims=True), 1e-9)
    return xy[ends], out, lengths[:, 0]
