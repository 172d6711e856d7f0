"""The diffraction patterns of a series, indexed together as one crystal in one holder."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import matplotlib.pyplot as plt
import numpy as np
import pandas as pd
from matplotlib.figure import Figure

from hyperspy_stereo.crystal.indices import direction_label, plane_label
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.strong_reflections import NOMINAL_ENERGY_KEV
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.structure import crystal as look_up
from hyperspy_stereo.engines.multiview.notes.from_patterns import IndexedNotes
from hyperspy_stereo.engines.multiview.notes.notes import checked_holder_angles, one_per_image
from hyperspy_stereo.engines.multiview.patterns.corrections import mark_spots, read_corrections
from hyperspy_stereo.engines.multiview.patterns.indexing import (
    PatternIndexing,
    index_pattern_set,
    update_indexing,
)
from hyperspy_stereo.engines.multiview.patterns.recorded import PatternSet
from hyperspy_stereo.files.stated.stage_tilts import read_number, read_stages
from hyperspy_stereo.image.inputs.modes import checked_modes
from hyperspy_stereo.lines.series.names import name_image, prefix_refusals
from hyperspy_stereo.plotting.annotated.patterns import arrange_panels, draw_patterns
from hyperspy_stereo.plotting.style import CellFigure
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.units import ENERGY_LIMITS_KEV
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading.logbook.arguments import read_pattern_arguments
from hyperspy_stereo.series.reading.pattern_panels import list_panels
from hyperspy_stereo.series.reading.patterns import name_pattern, open_patterns, read_patterns
from hyperspy_stereo.series.reading.sheets.notes_files import is_folder, is_table
from hyperspy_stereo.series.reading.typed_indices import read_typed_indices

if TYPE_CHECKING:
    from pathlib import Path

    from hyperspy.signals import Signal2D

    from hyperspy_stereo.widgets.pattern_editor import PatternEditor

SAME_SPOT_TOLERANCE = 0.1  # relative to the distance from the direct beam


class IndexedPatterns:
    """The result of `index_patterns`, which ``reconstruct_series`` takes as its ``patterns``.

    Directions are those in the patterns. The mirror image, with the holder's axis and the indices
    of every g reversed, fits just as well.
    """

    def __init__(self, indexing: PatternIndexing) -> None:
        self.indexing = indexing

    def __len__(self) -> int:
        return len(self.indexing.notes)

    def __repr__(self) -> str:
        indexing = self.indexing
        return (
            f"<IndexedPatterns of {indexing.recorded.reflectors.crystal.name}: g for "
            f"{indexing.notes.has_g.sum()} of {len(self)} images, holder's rod along "
            f"{indexing.notes.holder_axis % 180:.0f}° ± {indexing.axis_sigma:.0f}°"
            f"{', uncertain' if indexing.doubts else ''}>"
        )

    @property
    def orientations(self) -> list[FoilOrientation | None]:
        """The crystal at the tilt of each entry, with its g; None where g is unknown."""
        best = IndexedNotes(self.indexing.notes, self.indexing.crystal_to_cradle)
        return best.list_foils(self.indexing.recorded.reflectors.crystal)

    def to_dataframe(self) -> pd.DataFrame:
        """Return a row for each image that has a pattern.

        The columns are ``pattern``, ``alpha``, ``beta``, ``g``, ``zone_axis``, ``g_azimuth``,
        ``misfit`` (between the measured and the fitted g), ``indexed_spots`` and ``remark``. Angles
        are in degrees.
        """
        indexing, notes = self.indexing, self.indexing.notes
        is_hexagonal = indexing.recorded.reflectors.crystal.hexagonal
        misfits = dict(zip(indexing.rows, indexing.solutions[0].fit.misfits, strict=False))
        rows = {}
        for index, panel in enumerate(list_panels(indexing)):
            for image in indexing.recorded.patterns[index].images:
                has_g, zone_axis = notes.has_g[image], notes.zone_axis[image]
                rows[image + 1] = {
                    "pattern": panel.title,
                    "alpha": notes.holder_angles[image, 0],
                    "beta": notes.holder_angles[image, 1],
                    "g": plane_label(notes.g[image], is_hexagonal) if has_g else "",
                    "zone_axis": direction_label(zone_axis, is_hexagonal) if has_g else "",
                    "g_azimuth": notes.g_azimuth[image] if has_g else np.nan,
                    "misfit": misfits[index] if has_g else np.nan,
                    "indexed_spots": sum(map(bool, panel.labels)),
                    "remark": panel.remark,
                }
        return pd.DataFrame.from_dict(rows, "index").rename_axis("image").sort_index().round(1)

    def plot(self) -> Figure:
        """Show each pattern with its indexed spots, and an arrow from the direct beam to g."""
        panels = list_panels(self.indexing)
        _, size = arrange_panels(panels)
        figure = plt.figure(figsize=size, facecolor="white", FigureClass=CellFigure)
        return draw_patterns(figure, panels)

    def correct(
        self,
        index: int,
        *,
        direct_beam: tuple[float, float] | None = None,
        g: tuple[float, float] | None = None,
    ) -> IndexedPatterns:
        """Mark the direct beam or g in one pattern, and return all patterns indexed anew.

        Parameters
        ----------
        index : int
            Position of the pattern in the list that was given, counted from 0.
        direct_beam, g : (column, row), optional
            Position in pixels. It moves to the centre of a spot that is near.
        """
        clicks = {"direct_beam": direct_beam, "g": g}
        clicks = {name: click for name, click in clicks.items() if click is not None}
        return _warn_of_doubts(index_pattern_set(mark_spots(self.indexing.recorded, index, clicks)))

    def inspect(self, file: str | os.PathLike | None = None) -> PatternEditor:
        """Correct the direct beam or g by mouse, in a notebook.

        Parameters
        ----------
        file : str or Path, optional
            A ``.json`` file that keeps every click. If it exists, its clicks are applied first.

        Returns
        -------
        PatternEditor
            Its attribute ``patterns`` has the corrected patterns.
        """
        from hyperspy_stereo.widgets.pattern_editor import PatternEditor

        return PatternEditor(self, file)


def index_patterns(
    patterns: Sequence[Any] | str | os.PathLike,
    crystal: str | Path | Crystal,
    holder_angles: Any = None,
    *,
    mode: str | Sequence[str | None] | None = None,
    g: Any = None,
    beam_energy: float | None = None,
    corrections: str | os.PathLike | None = None,
) -> IndexedPatterns:
    """Index the diffraction patterns of one grain at several tilts.

    The camera length, the direction of the holder's axis and the orientation are fitted.

    Parameters
    ----------
    patterns : list of Signal2D, array, path or None; or a folder or an acquisition table
        The pattern of each image of a series, with spots or discs. One pattern may stand for
        several images along its Kikuchi band. A table also gives the defaults of the other
        arguments. A pattern whose file states no tilt must be within 3° of its image.
    crystal : str, Path, orix Phase or Crystal
        The crystal, such as "Al" or a .cif file.
    holder_angles : list of (α, β) or of α, optional
        Tilts of the images in degrees; by default those in the files of the patterns.
    mode : str or list of str, optional
        Imaging mode as in ``reconstruct_series``, which helps to tell the direct beam and g.
    g : list of (h, k, l) or None, optional
        Reflections that you know. Each chooses a spot of its family, whatever its signs.
    beam_energy : float, optional
        Energy in keV. It matters little; by default it is that in the files, or 200.
    corrections : str or Path, optional
        File of clicks that `IndexedPatterns.inspect` has written.

    Returns
    -------
    IndexedPatterns
        The reflection and the orientation for each image.

    Warns
    -----
    CalibrationWarning
        If several indexings fit, a pattern does not fit, or the choice of a spot is uncertain.

    Examples
    --------
    >>> files = ["a.dm4", "b.dm4", "c.dm4"]
    >>> index_patterns(files, "Al", holder_angles=[1.8, 21.5, -26.6]).plot()  # doctest: +SKIP
    """
    material = look_up(crystal)
    if is_folder(patterns) or is_table(patterns):
        noted = read_pattern_arguments(patterns, material.hexagonal)
        patterns = noted["patterns"]
        holder_angles = noted.get("holder_angles") if holder_angles is None else holder_angles
        mode = noted.get("mode") if mode is None else mode
        g = noted.get("g") if g is None else g
        beam_energy = noted["beam_energy"] if beam_energy is None else beam_energy
    signals = open_patterns(patterns)
    angles = _complete_angles(signals, holder_angles)
    typed = one_per_image(read_typed_indices(g, "g"), "g", len(signals))
    typed_g = np.array([(0, 0, 0) if hkl is None else material.plane_indices(hkl) for hkl in typed])
    energy = _choose_energy(signals, beam_energy)
    distinct = read_patterns(signals, checked_modes(mode, len(signals)), angles, energy)
    names = [name_image(index, []) for index in range(len(signals))]
    recorded = PatternSet(distinct, reflectors_of(material, energy), names, angles, typed_g)
    if corrections is not None:
        recorded = read_corrections(corrections, recorded)
    return _warn_of_doubts(index_pattern_set(recorded))


def index_for_images(
    patterns: Any,
    crystal: Crystal,
    names: Sequence[str],
    holder_angles: np.ndarray,
    modes: Sequence[str],
    g: np.ndarray,
    beam_energy: float,
) -> IndexedPatterns:
    """Index the ``patterns`` of a series with what its S images state; refuse if most do not fit.

    The typed `g` (S, 3) has zeros where it is unknown.
    """
    if not isinstance(patterns, IndexedPatterns):
        patterns = open_patterns(patterns)
    if len(patterns) != len(names):
        raise ValueError(
            f"{len(patterns)} patterns were given for {len(names)} images. Give one entry for each "
            "image: its pattern, that of another image with the same g, or None."
        )
    if isinstance(patterns, IndexedPatterns):
        earlier = patterns.indexing.recorded
        g = np.where(g.any(axis=1, keepdims=True), g, earlier.typed_g)
        distinct = [
            replace(each, mode=each.mode or modes[each.images[0]]) for each in earlier.patterns
        ]
        for index, pattern in enumerate(distinct):
            if not np.ptp(earlier.holder_angles[pattern.images], axis=0).any():
                distinct[index] = replace(pattern, holder_angles=earlier.angles_of(pattern))
    else:
        distinct = read_patterns(patterns, modes, holder_angles, beam_energy)

    reflectors = reflectors_of(crystal, beam_energy)
    recorded = PatternSet(distinct, reflectors, list(names), holder_angles, g)
    if isinstance(patterns, IndexedPatterns):
        indexing = update_indexing(patterns.indexing, recorded)
        _warn_of_other_spots(patterns.indexing, indexing)
    else:
        indexing = index_pattern_set(recorded)
    n_fitting = sum(indexing.notes.has_g[pattern.images].any() for pattern in distinct)
    if 2 * n_fitting <= len(distinct):
        raise ValueError(
            f"Only {n_fitting} of {len(distinct)} patterns fit. {' '.join(indexing.doubts)}"
        )
    return _warn_of_doubts(indexing)


def _warn_of_other_spots(shown: PatternIndexing, used: PatternIndexing) -> None:
    moved = [
        used.recorded.patterns[index].name
        for index in sorted(shown.rows.keys() & used.rows.keys())
        if not np.isclose(shown.rows[index].step, used.rows[index].step, rtol=SAME_SPOT_TOLERANCE)
    ]
    if moved:
        report_doubt(
            f"The imaging mode changes which spot is taken for g in {', '.join(moved)}, so the "
            "figure of index_patterns() marked another spot. Call index_patterns() again with "
            "mode=, and check its figure.",
            CalibrationWarning,
        )


def _warn_of_doubts(indexing: PatternIndexing) -> IndexedPatterns:
    for doubt in indexing.doubts:
        report_doubt(doubt, CalibrationWarning)
    return IndexedPatterns(indexing)


def _complete_angles(signals: list[Signal2D | None], typed: Any) -> np.ndarray:
    """Return α and β (S, 2), typed or from the files; an entry without a pattern needs none."""
    angles = read_stages(signals)
    missing = []
    without_beta = []
    for index, entry in enumerate(one_per_image(typed, "holder_angles", len(signals))):
        name = name_pattern(index, signals[index])
        if entry is not None:
            with prefix_refusals(name):
                angles[index, : np.size(entry)] = checked_holder_angles(entry)[: np.size(entry)]
        elif signals[index] is not None and np.isnan(angles[index, 0]):
            missing.append(name)
        elif signals[index] is not None and np.isnan(angles[index, 1]):
            without_beta.append(name)
    if missing:
        raise ValueError(
            f"The tilt of {', '.join(missing)} is unknown. Give holder_angles: (α, β) in degrees "
            "for each pattern, or α alone for a single-tilt holder."
        )
    if without_beta:
        report_doubt(
            f"The files state no β for {', '.join(without_beta)}, so it is taken as 0. Give "
            "holder_angles: (α, β) for each pattern, or α alone for a single-tilt holder.",
            CalibrationWarning,
        )
    return np.nan_to_num(angles)


def _choose_energy(signals: list[Signal2D | None], typed: float | None) -> float:
    lowest, highest = ENERGY_LIMITS_KEV
    if typed is not None and not lowest <= typed <= highest:
        raise ValueError(f"beam_energy={typed!r} was given. Give it in keV, such as 200.")
    stated = [read_number(signal, BEAM_ENERGY) for signal in signals]
    energies = [typed, *stated, NOMINAL_ENERGY_KEV]
    return next(float(each) for each in energies if each and lowest <= each <= highest)
