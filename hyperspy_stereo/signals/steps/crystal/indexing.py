"""The crystal of a scan: indexes its Bragg lines, warns, and records what was found."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

import numpy as np

from hyperspy_stereo.crystal.indices import direction_label, plane_label
from hyperspy_stereo.crystal.naming import named_setting
from hyperspy_stereo.crystal.packings import other_packings, presets_packed_as
from hyperspy_stereo.crystal.reflectors import Reflectors, reflectors_of
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.crystal.text import crystal_of_text, crystal_text
from hyperspy_stereo.runtime.doubt_records import add_doubts, name_subject
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt, watch_doubts
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.bands.in_pattern import Band, find_bands
from hyperspy_stereo.scan.cleaning.frame_reader import FrameReader, read_patterns
from hyperspy_stereo.scan.cleaning.kept_disc import kept_disc
from hyperspy_stereo.scan.indexing.bending import Bending, measure_bending
from hyperspy_stereo.scan.indexing.field import choose_uniform_part, confirm_by_part, index_field
from hyperspy_stereo.scan.indexing.hints import Hints, band_reflection, nearest_zone_axis
from hyperspy_stereo.scan.indexing.pattern import Pattern
from hyperspy_stereo.scan.indexing.search import SCALES, is_usual_scale
from hyperspy_stereo.scan.indexing.solution import Solution, better_lattice, index_pattern
from hyperspy_stereo.signals import checks, scan_state
from hyperspy_stereo.signals.steps import calibrating
from hyperspy_stereo.signals.steps.crystal.lattice import MeasuredLattice

if TYPE_CHECKING:
    from hyperspy.misc.utils import DictionaryTreeBrowser
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.scan.indexing.fit import Fit

MIN_RADIUS_PX, MIN_ANGLE_MRAD = 8.0, 10.0  # of a disc that can show enough Bragg lines


def checked_hints(
    material: Crystal, g: Sequence[int] | None, zone_axis: Sequence[float] | None
) -> Hints:
    """Return what a user has given as three indices each."""
    direction = None
    if zone_axis is not None:
        u, v, w = map(float, material.direction_indices(zone_axis))
        direction = u, v, w
    return Hints(None if g is None else material.plane_indices(g), direction)


def given_crystal(node: DictionaryTreeBrowser) -> tuple[Crystal, Hints]:
    """Return the crystal and the hints in the `node` of the metadata that an indexing wrote."""
    material = crystal_of_text(str(node.structure))
    g, zone_axis = node.get_item("given_g"), node.get_item("given_zone_axis")
    return material, checked_hints(material, g, zone_axis)


# A series accepts each fit twice, and the search of the other packings takes seconds.
_better_lattices: WeakKeyDictionary[Fit, tuple[Reflectors, Fit] | None] = WeakKeyDictionary()


def calibrate_crystal(scan: Signal2D, material: Crystal, hints: Hints) -> None:
    """Index the mean pattern of a scan, and record the result with its doubts."""
    accept_solution(scan, hints, solve_pattern(scan, material, hints))


def accept_solution(
    scan: Signal2D, hints: Hints, solution: Solution, is_right_lattice: bool = False
) -> None:
    """Record an indexing of the mean pattern, and warn of what is doubtful in it."""
    material = solution.reflectors.crystal
    with watch_doubts(name_subject(scan)) as doubts:
        is_doubted = not is_right_lattice and doubt_lattice(scan, solution)
        if not is_doubted:  # else the hints, the rivals and the angle are those of a wrong lattice
            _warn_of_doubts(scan, material, hints, solution)
        _write_solution(scan, hints, solution, is_doubted)
        calibrating.correct_band(scan, MeasuredLattice.of_scan(scan))
    add_doubts(scan, "calibrate_crystal", doubts, replaces=True)


def solve_pattern(scan: Signal2D, material: Crystal, hints: Hints) -> Solution:
    """Index the patterns that `calibrate_disc` has kept; refuse a scan that cannot be indexed."""
    solution = search_pattern(scan, material, hints)
    check_solution(solution, hints)
    return solution


def search_pattern(scan: Signal2D, material: Crystal, hints: Hints) -> Solution:
    """Return the best orientation of the patterns, even if it does not stand out."""
    reflectors = reflectors_of(material, scan_state.beam_energy(scan))
    clean = scan_state.clean_scan(scan)
    angle = float(scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    if clean.disc.radius < MIN_RADIUS_PX or angle < MIN_ANGLE_MRAD:
        raise ValueError(
            f"The disc has a radius of {clean.disc.radius:.0f} px and {angle:.3g} mrad, and Bragg "
            f"lines are indexed from {MIN_RADIUS_PX:g} px and {MIN_ANGLE_MRAD:g} mrad. Record with "
            "a wider probe and less binning, or give a FoilOrientation to refine()."
        )
    mean = Pattern.of_mean(clean.pattern, clean.bad_pixels, clean.disc, clean.stretch, angle)

    @cache
    def index(pattern: Pattern) -> Solution | None:
        bands = find_bands(pattern.image, pattern.disc, ~pattern.used)
        bands = bands or _calibrated_band(scan, pattern)
        return index_pattern(pattern, reflectors, bands, hints) if bands else None

    # A file is read for its bending only if the band or the mean pattern gives cause.
    needs_reading = scan._lazy and kept_disc(scan.data) is None
    may_be_uniform = not scan.metadata.has_item("Stereo.kikuchi_centres")
    solution = index(mean) if needs_reading and may_be_uniform else None
    if solution is None or not solution.is_clear:
        solution = index_field(mean, _measure_bending(scan, mean), index)
    if solution is None:
        raise ValueError(
            "The mean pattern shows no Kikuchi band, from which its indexing starts. Tilt the "
            "crystal until one runs through the disc, or name it by calibrate_kikuchi(azimuth=...)."
        )
    if solution.line_shifts is not None and (solution.rivals or not solution.is_explained):
        part = _pattern_of_uniform_part(scan, mean.cone * solution.line_shifts, angle)
        solution = confirm_by_part(solution, None if part is None else index(part))
    return solution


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


def _measure_bending(scan: Signal2D, mean: Pattern) -> Bending | None:
    if scan.data.ndim != 4:
        return None
    frames = scan_state.disc_frames(scan)
    with checks.progress(False):
        cells = calibrating.read_cells(frames)
    azimuth = scan.metadata.get_item("Stereo.kikuchi_azimuth")
    return measure_bending(mean, cells, frames.disc, frames.dead, azimuth)


def _pattern_of_uniform_part(scan: Signal2D, tilts: np.ndarray, angle: float) -> Pattern | None:
    """Read the whole patterns of a small part of a bent foil; None for a scan that winds."""
    clean = scan_state.clean_scan(scan)
    cleaning, disc = clean.cleaning, clean.disc
    if cleaning.bright_field is None or cleaning.is_serpentine:
        return None
    rows, columns = choose_uniform_part(tilts, cleaning.corrected(cleaning.bright_field))
    height, width = clean.pattern.shape
    faults = clean.bad_pixels, cleaning.spike_ceiling
    reader = FrameReader.repairing(range(height), range(width), 1, *faults)
    with checks.progress(False):
        patterns = read_patterns(scan.data[rows, columns], reader, n_blocks=1)
    mean = patterns.mean(axis=(0, 1), dtype=float) - cleaning.dark_level
    if clean.descan is not None:
        y = rows.start + (patterns.shape[0] - tilts.shape[0]) / 2
        x = columns.start + (patterns.shape[1] - tilts.shape[1]) / 2
        disc = replace(disc, centre=tuple(disc.centre + clean.descan @ (x, y, 1)))
    return Pattern.of_mean(mean, clean.bad_pixels, disc, clean.stretch, angle)


def _calibrated_band(scan: Signal2D, pattern: Pattern) -> list[Band]:
    stereo = scan.metadata.Stereo
    if not stereo.has_item("kikuchi_azimuth"):
        return []
    offset = stereo.get_item("kikuchi_offset", 0.0) * pattern.disc.radius / stereo.Disc.radius
    return [Band(float(stereo.kikuchi_azimuth), (offset, offset), 0.0)]


def _write_solution(scan: Signal2D, hints: Hints, solution: Solution, is_doubted: bool) -> None:
    """Record an indexing in place of an earlier one; a lattice that `is_doubted` gets no rivals."""
    material, pattern, best = solution.reflectors.crystal, solution.pattern, solution.best
    lattice = MeasuredLattice.of_solution(solution)
    scan_state.write(scan, Crystal=None)
    scan_state.write(
        scan,
        scan_state.CRYSTAL,
        name=material.name,
        structure=crystal_text(material),
        beam_energy=scan_state.beam_energy(scan),
        given_g=hints.g and list(hints.g),
        given_zone_axis=hints.zone_axis and list(hints.zone_axis),
        to_detector=best.matrix,
        rivals=np.array(lattice.matrices[1:]) if lattice.has_rivals and not is_doubted else None,
        bending=lattice.bending,
        convergence_angle=lattice.convergence_angle,
        explained=solution.explained,
        significance=solution.significance,
        is_sure=not (is_doubted or lattice.has_rivals),
        images=solution.images.astype(np.float32),
        centre=list(pattern.disc.centre),
        rad_per_px=best.scale * pattern.rad_per_px,
    )


def find_better_lattice(scan: Signal2D, solution: Solution) -> tuple[Reflectors, Fit] | None:
    """Return another packing of the crystal's atoms that explains the pattern better, if any."""
    material, energy = solution.reflectors.crystal, scan_state.beam_energy(scan)
    lattices = (reflectors_of(other, energy) for other in other_packings(material))
    if solution.best not in _better_lattices:
        _better_lattices[solution.best] = better_lattice(solution, lattices)
    return _better_lattices[solution.best]


def doubt_lattice(scan: Signal2D, solution: Solution) -> bool:
    """Warn if there is a better lattice than that of a solution; return whether there is."""
    material, better = solution.reflectors.crystal, find_better_lattice(scan, solution)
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


def _warn_of_doubts(scan: Signal2D, material: Crystal, hints: Hints, solution: Solution) -> None:
    """Warn if the hints or the convergence angle are contradicted, or a rival fits as well."""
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
        given = float(scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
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
