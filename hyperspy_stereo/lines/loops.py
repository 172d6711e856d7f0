"""Small loops, as irradiation leaves them, apart from the network of the other lines."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.code_pages import printable
from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.geometry.points import as_number
from hyperspy_stereo.geometry.polyline import loop_diameter
from hyperspy_stereo.lines.density import counted_points, network_density, searched_volume
from hyperspy_stereo.lines.series.record import fitted_pixel_size
from hyperspy_stereo.provenance import is_from_light_field
from hyperspy_stereo.summaries import format_length, format_with_error

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

# A loop is small below either diameter; up to the second, the U-Net reads it as a spot.
MAX_DIAMETER_NM = 25.0
MAX_DIAMETER_PX = 11.0
# Relative root mean square errors, bias included, of a diameter and of their mean in one scan:
# `python -m benchmarks loops development`.
DIAMETER_ERROR = 0.34
MEAN_DIAMETER_ERROR = 0.21


@dataclass(frozen=True, eq=False, repr=False)
class SmallLoops:
    """The n small loops of a network; see ``DislocationNetwork.small_loops()``.

    Each pair of numbers is a value and its 1-sigma. Densities are NaN if the volume is unknown.

    Attributes
    ----------
    lines : (n,) int ndarray
        Index of each loop among the lines.
    diameters, diameter_errors : (n,) ndarray
        Diameter of the circle that is as long as each loop, and its error as measured on simulated
        scans with the default weights. The errors are NaN for lines that are not from a scan.
    mean_diameter : (float, float)
        Its error covers the few loops of a field, and the error that their diameters share.
    number_density : (float, float)
        Found loops per volume, in m^-3 or px^-3. It is a lower bound, as faint loops and those
        below two scan steps are missed; its error covers their number and the thickness.
    density_without : (float, float)
        Length of all other lines per volume, in the ``density_units`` of the network.
    max_diameter : float
        Diameter below which a closed line was counted as a small loop.
    units : str
        Unit of all diameters.
    """

    lines: np.ndarray
    diameters: np.ndarray
    diameter_errors: np.ndarray
    mean_diameter: tuple[float, float]
    number_density: tuple[float, float]
    density_without: tuple[float, float]
    max_diameter: float
    units: str

    def __len__(self) -> int:
        return len(self.lines)

    def __repr__(self) -> str:
        figures = ", ".join(f"{name}: {value}" for name, value in describe_loops(self))
        return printable(f"<SmallLoops, {figures or 'none'}>")


def measure_diameters(network: DislocationNetwork) -> tuple[np.ndarray, np.ndarray]:
    """Return the diameter (L,) of each closed line and, for small loops of scans, its error."""
    diameters = np.array([loop_diameter(line) for line in network.lines], float)
    is_of_scan = is_from_light_field(network.provenance.get("Stereo", {}))
    has_error = is_of_scan & (diameters < _default_max_diameter(network))
    return diameters, np.where(has_error, DIAMETER_ERROR * diameters, np.nan)


def measure_small_loops(network: DislocationNetwork, max_diameter: float | None) -> SmallLoops:
    """See `DislocationNetwork.small_loops`."""
    if max_diameter is None:
        max_diameter = _default_max_diameter(network)
    elif as_number(max_diameter, "max_diameter", network.units) <= 0:
        raise ValueError(
            f"max_diameter is a length above 0, in {network.units}; {max_diameter!r} was given."
        )
    diameters, errors = measure_diameters(network)
    is_small = diameters < max_diameter
    return SmallLoops(
        lines=np.flatnonzero(is_small),
        diameters=diameters[is_small],
        diameter_errors=errors[is_small],
        mean_diameter=_average_diameters(diameters[is_small], errors[is_small]),
        number_density=_count_per_volume(network, is_small),
        density_without=network_density(network, ~is_small),
        max_diameter=float(max_diameter),
        units=network.units,
    )


def describe_loops(loops: SmallLoops) -> list[tuple[str, str]]:
    """Return names and values of the key figures of some loops; nothing without any."""
    if len(loops) == 0:
        return []
    mean, error = loops.mean_diameter
    diameter = f"{mean:.3g}"
    if error > 0:
        decimals = max(1 - int(np.floor(np.log10(error))), 0)  # two digits of the error
        diameter = f"{mean:.{decimals}f} ± {error:.{decimals}f}"
    limit = format_length(loops.max_diameter, loops.units)
    count = "small loops", f"{len(loops)} below {limit}, mean diameter {diameter} {loops.units}"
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


def _default_max_diameter(network: DislocationNetwork) -> float:
    of_spots = MAX_DIAMETER_PX * fitted_pixel_size(network)
    if network.units not in METRES:
        return of_spots
    return max(of_spots, MAX_DIAMETER_NM * METRES["nm"] / METRES[network.units])


def _average_diameters(diameters: np.ndarray, errors: np.ndarray) -> tuple[float, float]:
    if len(diameters) == 0:
        return np.nan, np.nan
    mean = float(diameters.mean())
    if len(diameters) == 1:
        return mean, float(errors[0])
    sampling_error = diameters.std(ddof=1) / np.sqrt(len(diameters))
    shared_error = MEAN_DIAMETER_ERROR * mean if np.isfinite(errors).any() else np.nan
    return mean, float(np.hypot(sampling_error, shared_error))


def _count_per_volume(network: DislocationNetwork, is_chosen: np.ndarray) -> tuple[float, float]:
    """Return the number of some lines per volume; one that is mostly outside does not count."""
    volume, relative_error = searched_volume(network)
    volume *= METRES.get(network.units, 1.0) ** 3
    inside = np.array([line.mean() for line in network.split_by_line(counted_points(network))])
    count = int(np.count_nonzero(is_chosen & (inside >= 0.5)))
    error = np.hypot(np.sqrt(max(count, 1)), count * relative_error)
    return float(count / volume), float(error / volume)
