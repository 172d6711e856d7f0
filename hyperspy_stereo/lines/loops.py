"""Small loops, as irradiation leaves them, apart from the network of the other lines."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial.distance import pdist

from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.geometry.polyline import loop_diameter
from hyperspy_stereo.lines.density import counted_points, network_density, searched_volume
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.answers import (
    UNDECIDED,
    Answer,
    label_vectors,
    list_answers,
    list_classes,
)
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.findings import LOOPS, Role, line_roles
from hyperspy_stereo.lines.series.record import fitted_pixel_size, is_by_geometry
from hyperspy_stereo.lines.series.unplaced import find_unplaced_lines
from hyperspy_stereo.runtime.provenance import is_from_light_field
from hyperspy_stereo.runtime.summaries import format_length, format_with_error, printable
from hyperspy_stereo.runtime.units import METRES

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.lines.line_set import LineSet

# A loop is small below either diameter; up to the second, the U-Net reads it as a spot.
MAX_DIAMETER_NM = 25.0
MAX_DIAMETER_PX = 11.0
# Relative root mean square errors, bias included, of a diameter and of their mean in one scan:
# `python -m benchmarks loops development`.
DIAMETER_ERROR = 0.34
MEAN_DIAMETER_ERROR = 0.21
# The same for the rings of tilted images: `python -m benchmarks specimens loop-sizes` fits the next
# three. The error of the mean is kept above its fit, which rests on the same few specimens as the
# correction of the radii.
RING_DIAMETER_ERROR = 0.18
MEAN_RING_DIAMETER_ERROR = 0.08
PLANE_ERROR_DEG = 7.0  # of a ring whose plane is given


def _make_empty_table() -> pd.DataFrame:
    import pandas as pd

    return pd.DataFrame()


@dataclass(frozen=True, eq=False, repr=False)
class SmallLoops:
    """The n small loops of a network or of one image; see their ``small_loops()``.

    Each pair of numbers is a value and its 1-sigma. Densities are NaN if the volume is unknown.

    Attributes
    ----------
    lines : (n,) int ndarray
        Index of each loop among the lines; -1 in one image, whose loops are not traced as lines.
    diameters, diameter_errors : (n,) ndarray
        Diameter of the circle that is as long as each loop, or its longest extent if it has no
        depth. Its error was measured on simulations, or for one image against people's ellipses.
        It is NaN for a network that is neither from a scan nor fitted to tilted images.
    mean_diameter : (float, float)
        Its error covers the few loops in a field of view, and the error that their diameters share.
    number_density : (float, float)
        Found loops per volume, in m^-3 or px^-3. It is a lower bound, as faint loops and those
        below two scan steps are missed; its error covers their number and the thickness, and in
        one image also false and missed loops.
    density_without : (float, float)
        Length of all other lines per volume, in the ``density_units`` of the network.
    max_diameter : float
        Diameter below which a closed line was counted as a small loop.
    units : str
        Unit of all diameters.
    table : pandas.DataFrame
        For each loop its `line`, the `x`, `y` and `z` of its centre, and its `diameter`. A series
        adds the `plane` where the images give it, and the `burgers` vector or its `class`. One
        image has no `line` and no `z`, but the `major_axis` and the `minor_axis` of each ellipse,
        and the `angle` of the first in degrees from x towards y.
    classes : pandas.DataFrame
        For each `class` its number of `loops`, their `mean_diameter`, and their `number_density`
        with its `number_density_error`. The last row has the "undecided" loops.
    """

    lines: np.ndarray
    diameters: np.ndarray
    diameter_errors: np.ndarray
    mean_diameter: tuple[float, float]
    number_density: tuple[float, float]
    density_without: tuple[float, float]
    max_diameter: float
    units: str
    table: pd.DataFrame = field(default_factory=_make_empty_table)
    classes: pd.DataFrame = field(default_factory=_make_empty_table)

    def __len__(self) -> int:
        return len(self.lines)

    def __repr__(self) -> str:
        figures = ", ".join(f"{name}: {value}" for name, value in describe_loops(self))
        return printable(f"<SmallLoops, {figures or 'none'}>")


def measure_diameters(network: LineSet) -> tuple[np.ndarray, np.ndarray]:
    """Return the diameter (L,) of each closed line and, for small loops of scans, its error."""
    diameters = np.array([loop_diameter(line) for line in network.lines], float)
    is_of_scan = is_from_light_field(network.provenance.get("Stereo", {}))
    is_depthless = find_depthless_lines(network)
    for line in np.flatnonzero(is_depthless & np.isfinite(diameters)):
        diameters[line] = pdist(network.points[network.line_index == line, :2]).max()
    is_spot = is_of_scan & (diameters < _spot_diameter(network))
    is_ring = np.isin(line_roles(network), LOOPS) & ~is_depthless
    errors = np.select([is_spot, is_ring], [DIAMETER_ERROR, RING_DIAMETER_ERROR], np.nan)
    return diameters, errors * diameters


def measure_small_loops(network: LineSet, max_diameter: Length | None) -> SmallLoops:
    """See `DislocationNetwork.small_loops`."""
    if max_diameter is None:
        has_fitted_loops = np.isin(line_roles(network), LOOPS).any()
        max_diameter = np.inf if has_fitted_loops else _spot_diameter(network)
    else:
        max_diameter = check_max_diameter(max_diameter, network.units)
    diameters, errors = measure_diameters(network)
    is_small = (diameters < max_diameter) & ~find_unplaced_lines(network)
    table = _tabulate_loops(network, np.flatnonzero(is_small), diameters)
    shared_error = MEAN_RING_DIAMETER_ERROR if is_by_geometry(network) else MEAN_DIAMETER_ERROR
    return SmallLoops(
        lines=np.flatnonzero(is_small),
        diameters=diameters[is_small],
        diameter_errors=errors[is_small],
        mean_diameter=_average_diameters(diameters[is_small], errors[is_small], shared_error),
        number_density=_count_per_volume(network, is_small),
        density_without=network_density(network, ~is_small),
        max_diameter=float(max_diameter),
        units=network.units,
        table=table,
        classes=_tabulate_classes(network, table, is_small),
    )


def check_max_diameter(max_diameter: Length, units: str) -> float:
    """Return the argument of ``small_loops`` as a number in some units."""
    if (limit := as_length(max_diameter, "max_diameter", units)) <= 0:
        raise ValueError(f"max_diameter is a length above 0, in {units}; {limit!r} was given.")
    return limit


def describe_loops(loops: SmallLoops) -> list[tuple[str, str]]:
    """Return names and values of the key figures of some loops; nothing without any."""
    if len(loops) == 0:
        return []
    mean, error = loops.mean_diameter
    diameter = f"{mean:.3g}"
    if error > 0:
        decimals = max(1 - int(np.floor(np.log10(error))), 0)  # two digits of the error
        diameter = f"{mean:.{decimals}f} ± {error:.{decimals}f}"
    limit = ""
    if np.isfinite(loops.max_diameter):
        limit = f" below {format_length(loops.max_diameter, loops.units)}"
    count = "small loops", f"{len(loops)}{limit}, mean diameter {diameter} {loops.units}"
    if np.isnan(loops.number_density[0]):
        return [count]
    base = "m" if loops.units in METRES else loops.units
    return [
        ("density without small loops", format_with_error(*loops.density_without, f"{base}^-2")),
        count,
        (
            "small loops per volume (lower bound)",
            format_with_error(*loops.number_density, f"{base}^-3"),
        ),
    ]


def _tabulate_loops(network: LineSet, lines: np.ndarray, diameters: np.ndarray) -> pd.DataFrame:
    import pandas as pd

    frame, labels, roles = network.crystal_frame, labels_of(network), line_roles(network)
    answers = [Answer()] * network.n_lines
    if network.series is not None and len(lines):
        answers = list_answers(network)
    curves, is_depthless = network.lines, find_depthless_lines(network)
    rows = []
    for line in lines:
        points, answer = curves[line][:-1], answers[line]
        x, y, z = network.view_geometry.upright(points.mean(axis=0))
        plane = ""
        if frame is not None and roles[line] == Role.LOOP:
            normal = np.linalg.svd(points - points.mean(axis=0), full_matrices=False)[2][-1]
            plane = frame.nearest_plane(normal, PLANE_ERROR_DEG)
        vectors = " or ".join(label_vectors(answer, frame)) if len(answer.vectors) <= 2 else ""
        centre = x, y, np.nan if is_depthless[line] else z
        vector_class = answer.vector_class or UNDECIDED
        rows.append((labels[line], *centre, diameters[line], plane, vectors, vector_class))
    columns = ["line", "x", "y", "z", "diameter", "plane", "burgers", "class"]
    return pd.DataFrame(rows, columns=columns)


def _tabulate_classes(network: LineSet, table: pd.DataFrame, is_small: np.ndarray) -> pd.DataFrame:
    import pandas as pd

    names = list_classes(network) if network.series is not None and len(table) else []
    rows = []
    for name in [*names, UNDECIDED]:
        is_member = is_small.copy()
        is_member[is_small] = table["class"] == name
        diameters = table.diameter[table["class"] == name]
        rows.append(
            (name, len(diameters), diameters.mean(), *_count_per_volume(network, is_member))
        )
    columns = ["class", "loops", "mean_diameter", "number_density", "number_density_error"]
    return pd.DataFrame(rows, columns=columns)


def _spot_diameter(network: LineSet) -> float:
    of_spots = MAX_DIAMETER_PX * fitted_pixel_size(network)
    if network.units not in METRES:
        return of_spots
    return max(of_spots, MAX_DIAMETER_NM * METRES["nm"] / METRES[network.units])


def _average_diameters(
    diameters: np.ndarray, errors: np.ndarray, relative_bias: float
) -> tuple[float, float]:
    if len(diameters) == 0:
        return np.nan, np.nan
    mean = float(diameters.mean())
    if len(diameters) == 1:
        return mean, float(errors[0])
    sampling_error = diameters.std(ddof=1) / np.sqrt(len(diameters))
    shared_error = relative_bias * mean if np.isfinite(errors).any() else np.nan
    return mean, float(np.hypot(sampling_error, shared_error))


def _count_per_volume(network: LineSet, is_chosen: np.ndarray) -> tuple[float, float]:
    """Return the number of some lines per volume; one that is mostly outside does not count."""
    volume, relative_error = searched_volume(network)
    volume *= METRES.get(network.units, 1.0) ** 3
    inside = np.array([line.mean() for line in network.split_by_line(counted_points(network))])
    count = int(np.count_nonzero(is_chosen & (inside >= 0.5)))
    error = np.hypot(np.sqrt(max(count, 1)), count * relative_error)
    return float(count / volume), float(error / volume)
