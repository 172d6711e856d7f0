"""Check the networks and orientations that are to be combined."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import direction_label, plane_label
from hyperspy_stereo.crystal.orientation import FoilOrientation, rotated_foil
from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.lines.line_set import AnyLines, LineSet
from hyperspy_stereo.lines.orientation_frames import in_views

MAX_TILT_DEG = 35.0  # between two beam directions; beyond it too little of a foil is in both


def checked_inputs(
    networks: Sequence[AnyLines], foils: Sequence[FoilOrientation]
) -> tuple[list[AnyLines], list[FoilOrientation]]:
    """Return the networks in one unit, and the orientations in the frames of their networks."""
    if isinstance(networks, LineSet) or isinstance(foils, FoilOrientation):
        raise TypeError("Give a list of networks and a list of foils, one for each reflection.")
    networks, foils = list(networks), list(foils)
    if len(networks) < 2 or len(networks) != len(foils):
        raise ValueError(
            f"{len(networks)} networks and {len(foils)} foils were given; at least two networks "
            "are needed, each with its FoilOrientation. For one reflection, call "
            "lines.in_crystal(foil)."
        )
    for number, (network, foil) in enumerate(zip(networks, foils, strict=True)):
        if not isinstance(network, LineSet):
            raise TypeError(
                f"networks[{number}] is a {type(network).__name__}: give what reconstruct() "
                "returns."
            )
        CrystalFrame.of_foil(foil)  # refuses what is no orientation
        if network.n_lines == 0:
            raise ValueError(
                f"networks[{number}] has no lines, by which it could be registered: leave it out."
            )
    _check_reflections(foils)
    units = [network.units for network in networks]
    if len(set(units)) > 1:
        if not set(units) <= set(METRES):
            raise ValueError(
                f"The networks are in {', '.join(units)}: calibrate all of them, by "
                'lines.rescale(pixel_size=..., units="nm").'
            )
        networks = [n if n.units == units[0] else n.rescale(units=units[0]) for n in networks]
    return networks, _in_views(foils, networks)


def checked_shifts(shifts: ArrayLike | None, n_networks: int) -> np.ndarray | None:
    """Return the shifts as an array (networks, 2), or None if they are to be found."""
    if shifts is None:
        return None
    values = np.asarray(shifts, float)
    if values.shape != (n_networks, 2) or not np.isfinite(values).all():
        raise ValueError(
            f"shifts={shifts!r} was given; one finite (x, y) is needed for each network, such as "
            f"{[(0, 0)] * n_networks} if nothing was moved."
        )
    return values


def reflection_label(foil: FoilOrientation) -> str:
    """Return the indices of a foil's g, such as (1-11)."""
    return plane_label(foil.g, foil.crystal.hexagonal)


def _check_reflections(foils: list[FoilOrientation]) -> None:
    for (i, one), (k, other) in combinations(enumerate(foils), 2):
        same_cell = np.allclose(one.crystal.direct, other.crystal.direct, atol=1e-4)
        if one.crystal.name != other.crystal.name or not same_cell:
            raise ValueError(
                f"foils[{i}] is of {one.crystal.name} and foils[{k}] of another crystal, "
                f"{other.crystal.name}: all reflections must be of one grain of one crystal."
            )
        if one.g in (other.g, tuple(-index for index in other.g)):
            raise ValueError(
                f"foils[{i}] and foils[{k}] have the same reflection, g = "
                f"±{reflection_label(one)}, which shows the same lines twice: give a different "
                "g for each network."
            )
        tilt = np.degrees(np.arccos(np.clip(one.matrix[2] @ other.matrix[2], -1, 1)))
        if tilt > MAX_TILT_DEG:
            zones = [direction_label(f.zone_axis, f.crystal.hexagonal) for f in (one, other)]
            raise ValueError(
                f"The zone axes {zones[0]} of foils[{i}] and {zones[1]} of foils[{k}] are "
                f"inconsistent: they imply a tilt of {tilt:.0f}° between the two, and at most "
                f"{MAX_TILT_DEG:.0f}° can be registered. Index all patterns from one zone axis, "
                "which points towards the source."
            )


def _in_views(foils: list[FoilOrientation], networks: Sequence[LineSet]) -> list[FoilOrientation]:
    """Return the orientations in the views of scans, which are rotated until g is vertical."""
    if all(network.match is not None for network in networks):  # these know how their crystal lies
        return [_as_fitted(*each) for each in zip(foils, networks, strict=True)]
    return [in_views(*each) for each in zip(foils, networks, strict=True)]


def _as_fitted(foil: FoilOrientation, network: LineSet) -> FoilOrientation:
    """Return an orientation as a refined network has it; it must be the one it was refined with."""
    fit = network.provenance["Stereo"]["Refinement"]
    if (foil.crystal.name, reflection_label(foil)) != (fit["crystal"], fit["g"]):
        raise ValueError(
            f"A network that was refined as {fit['crystal']} {fit['g']} is given the foil "
            f"{foil.crystal.name} {reflection_label(foil)}: give the foils of s.refine(), in the "
            "order of their networks."
        )
    assert network.crystal_frame is not None
    return rotated_foil(foil, network.crystal_frame.axes.T @ foil.matrix.T, "views")
