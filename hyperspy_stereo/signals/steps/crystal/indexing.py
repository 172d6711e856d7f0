"""The crystal of a scan: indexes its Bragg lines, warns, and records what was found."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.text import crystal_of_text, crystal_text
from hyperspy_stereo.runtime.doubt_records import add_doubts, name_subject
from hyperspy_stereo.runtime.doubts import watch_doubts
from hyperspy_stereo.runtime.progress import follow_dask
from hyperspy_stereo.scan.bands.in_pattern import Band, find_bands
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.cleaning.frame_reader import FrameReader, read_patterns
from hyperspy_stereo.scan.cleaning.kept_disc import kept_disc
from hyperspy_stereo.scan.indexing.bending import Bending, measure_bending
from hyperspy_stereo.scan.indexing.doubts import check_solution, doubt_lattice, warn_of_solution
from hyperspy_stereo.scan.indexing.field import choose_uniform_part, confirm_by_part, index_field
from hyperspy_stereo.scan.indexing.hints import Hints, checked_hints
from hyperspy_stereo.scan.indexing.lattice import MeasuredLattice
from hyperspy_stereo.scan.indexing.pattern import Pattern
from hyperspy_stereo.scan.indexing.solution import Solution, index_pattern
from hyperspy_stereo.signals.steps import calibrating

if TYPE_CHECKING:
    from hyperspy.misc.utils import DictionaryTreeBrowser
    from hyperspy.signals import Signal2D


MIN_RADIUS_PX, MIN_ANGLE_MRAD = 8.0, 10.0  # of a disc that can show enough Bragg lines


def given_crystal(node: DictionaryTreeBrowser) -> tuple[Crystal, Hints]:
    """Return the crystal and the hints in the `node` of the metadata that an indexing wrote."""
    material = crystal_of_text(str(node.structure))
    g, zone_axis = node.get_item("given_g"), node.get_item("given_zone_axis")
    return material, checked_hints(material, g, zone_axis)


def calibrate_crystal(scan: Signal2D, material: Crystal, hints: Hints) -> None:
    """Index the mean pattern of a scan, and record the result with its doubts."""
    accept_solution(scan, hints, solve_pattern(scan, material, hints))


def accept_solution(
    scan: Signal2D, hints: Hints, solution: Solution, is_right_lattice: bool = False
) -> None:
    """Record an indexing of the mean pattern, and warn of what is doubtful in it."""
    with watch_doubts(name_subject(scan)) as doubts:
        is_doubted = not is_right_lattice and doubt_lattice(solution, scan_state.beam_energy(scan))
        if not is_doubted:  # else the hints, the rivals and the angle are those of a wrong lattice
            warn_of_solution(solution, hints, scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
        _write_solution(scan, hints, solution, is_doubted)
        calibrating.correct_band(scan, scan_state.read_lattice(scan))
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


def _measure_bending(scan: Signal2D, mean: Pattern) -> Bending | None:
    if scan.data.ndim != 4:
        return None
    frames = scan_state.disc_frames(scan)
    with follow_dask(False):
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
    with follow_dask(False):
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
