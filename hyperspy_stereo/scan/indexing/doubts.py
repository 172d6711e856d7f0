"""Refuses an indexing that explains nothing, and says what is doubtful in another."""

from __future__ import annotations

from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from hyperspy_stereo.crystal.indices import direction_label, plane_label
from hyperspy_stereo.crystal.naming import named_setting
from hyperspy_stereo.crystal.packings import other_packings, presets_packed_as
from hyperspy_stereo.crystal.reflectors import Reflectors, reflectors_of
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.indexing.hints import Hints, band_reflection, nearest_zone_axis
from hyperspy_stereo.scan.indexing.search import SCALES, is_usual_scale
from hyperspy_stereo.scan.indexing.solution import Solution, better_lattice

if TYPE_CHECKING:
    from hyperspy_stereo.scan.indexing.fit import Fit

# A series accepts each fit twice, and the search of the other packings takes seconds.
_better_lattices: WeakKeyDictionary[Fit, tuple[Reflectors, Fit] | None] = WeakKeyDictionary()


def check_solution(solution: Solution, hints: Hints) -> None:
    """Refuse an orientation that does not explain its pattern."""
    if not solution.is_explained:
        material = solution.reflectors.crystal
        lowest, highest = 1e3 * solution.pattern.cone * SCALES[[0, -1]]
        advice = (
            "" if hints.g and hints.zone_axis else " Giving g and zone_axis narrows the search."
        )
        raise ValueError(
            f"No orientation of {material.name} explains the Bragg lines of the mean pattern: the "
            f"best accounts for {solution.explained:.0%} of their contrast, and does not stand out "
            f"from wrong ones. Check the crystal, the beam energy, and the convergence semi-angle "
            f"({lowest:.0f} to {highest:.0f} mrad were tried). Lines are also lost on a zone axis, "
            f"in a thin foil without dislocations, and if the scan has several grains: crop it to "
            f"one.{advice}"
        )


def find_better_lattice(solution: Solution, energy: float) -> tuple[Reflectors, Fit] | None:
    """Return another packing of the crystal's atoms that explains the pattern better, if any."""
    material = solution.reflectors.crystal
    lattices = (reflectors_of(other, energy) for other in other_packings(material))
    if solution.best not in _better_lattices:
        _better_lattices[solution.best] = better_lattice(solution, lattices)
    return _better_lattices[solution.best]


def doubt_lattice(solution: Solution, energy: float) -> bool:
    """Warn if there is a better lattice than that of a solution; return whether there is."""
    material, better = solution.reflectors.crystal, find_better_lattice(solution, energy)
    if better is None:
        return False
    reflectors, fit = better
    packing = reflectors.crystal.name
    report_doubt(
        f"The crystal does not seem to be {material.name}: its lattice explains "
        f"{solution.explained:.0%} of the contrast of the Bragg lines, and {packing} explains "
        f"{fit.explained:.0%}. Orientation and indices would be wrong, and refine() gives no "
        "Burgers vectors. Give the "
        f"name or the .cif file of the right phase; built in as {packing} are "
        f"{', '.join(presets_packed_as(packing))}.",
        CalibrationWarning,
        DoubtCode.REFLECTION_CONTRADICTED,
    )
    return True


def warn_of_solution(solution: Solution, hints: Hints, given: float) -> None:
    """Warn if the hints or the `given` semi-angle are contradicted, or a rival fits as well."""
    material = solution.reflectors.crystal
    best = _described(solution, solution.best, hints)
    if solution.contradicts_hints:
        report_doubt(
            f"The mean pattern does not fit the given g and zone axis. It shows {best}, which is "
            "used: check them, and the crystal.",
            CalibrationWarning,
        )
    if solution.rivals:
        rival = solution.rivals[0]
        angle = nearest_setting(material, rival.matrix, solution.best.matrix)[1]
        report_doubt(
            f"The orientation is unsure: {best} is used, but "
            f"{_described(solution, rival, hints)}, which is rotated by {angle:.0f}°, fits "
            "nearly as well. Indices may be wrong, and refine() gives no Burgers vectors. "
            f"{_what_would_settle(solution, rival, hints)}",
            CalibrationWarning,
            DoubtCode.REFLECTION_CONTRADICTED,
        )
    if not is_usual_scale(solution.best.scale) and not solution.has_few_lines:
        fitted = given * solution.best.scale
        has_excuse = any(is_usual_scale(rival.scale) for rival in solution.rivals)
        suspects = "orientation, crystal" if has_excuse else "crystal"
        report_doubt(
            f"The Bragg lines give a convergence semi-angle of {fitted:.1f} mrad, not {given:.3g}, "
            f"so that all depths are {fitted / given:.2f} times their true size. Unless {suspects} "
            f"or beam energy is wrong, call calibrate_disc({fitted:.1f}) and reconstruct again.",
            CalibrationWarning,
        )


def _names(solution: Solution, fit: Fit, hints: Hints) -> tuple[list[int], list[int], float]:
    """Return g, the nearest zone axis of low indices, and the degrees from it to the beam."""
    material = solution.reflectors.crystal
    g = band_reflection(solution.reflectors, fit.matrix, None, solution.band_azimuth)
    matrix, g = named_setting(material, fit.matrix, g, hints.g, hints.zone_axis)
    zone_axis, off_zone = nearest_zone_axis(material, matrix, g)
    return g.tolist(), zone_axis.tolist(), off_zone


def _described(solution: Solution, fit: Fit, hints: Hints) -> str:
    g, zone_axis, off_zone = _names(solution, fit, hints)
    four = solution.reflectors.crystal.hexagonal
    return f"g = {plane_label(g, four)} at {off_zone:.0f}° from {direction_label(zone_axis, four)}"


def _what_would_settle(solution: Solution, rival: Fit, hints: Hints) -> str:
    material, max_angle = solution.reflectors.crystal, solution.pattern.cone
    g, (u, v, w), _ = _names(solution, solution.best, hints)
    if hints.g is None and not Hints(g=(g[0], g[1], g[2])).admit(material, rival.matrix, max_angle):
        return "The reflection of the band would settle it: give g=(h, k, l)."
    by_zone = Hints(zone_axis=(u, v, w))
    if hints.zone_axis is None and not by_zone.admit(material, rival.matrix, max_angle):
        return "The zone axis that you tilted from would settle it: give zone_axis=(u, v, w)."
    if solution.pattern.whole_scan is not None:
        return (
            "Neither g nor the zone axis tells them apart in this uneven field of view: crop the "
            "scan to a thick and uniform part, or tilt by some degrees along the band."
        )
    return (
        "Neither g nor the zone axis tells them apart: record a pattern with a shorter camera "
        "length, or tilt by some degrees along the band."
    )
