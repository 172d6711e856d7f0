"""Atomic columns of an image or a series, and what their atoms make."""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
from hyperspy.signals import LazySignal2D, Signal2D
from numpy.typing import ArrayLike
from scipy import ndimage as ndi

from hyperspy_stereo.columns import counting, counts, editing, mixture, shapes
from hyperspy_stereo.columns.dark_field.interstitials import find_interstitials
from hyperspy_stereo.columns.found import FoundColumns
from hyperspy_stereo.columns.frames.doubts import warn_of_jumps
from hyperspy_stereo.columns.lattice import find_lattice, strain
from hyperspy_stereo.columns.multislice import Optics
from hyperspy_stereo.columns.phase_contrast import wave_counts
from hyperspy_stereo.columns.projection import projected
from hyperspy_stereo.columns.scattering import ScanSettings
from hyperspy_stereo.files.axes import angstrom_per_unit
from hyperspy_stereo.files.stated.microscope_tags import (
    read_convergence_angle,
    read_detector_angles,
)
from hyperspy_stereo.runtime.arguments import number_array, real_number
from hyperspy_stereo.runtime.doubt_records import records_doubts
from hyperspy_stereo.runtime.progress import shows_progress
from hyperspy_stereo.runtime.provenance import record_of
from hyperspy_stereo.signals.saving import SafeSaving

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from hyperspy_stereo.crystal.structure import Crystal
    from hyperspy_stereo.particles.cloud import ParticleCloud

TABLE = "Stereo.Columns"
#: Columns of a map's table that users see; the others are for its methods.
SHOWN = (
    *("frame", "column", "x", "y", "sigma_x", "sigma_y", "confidence"),
    *("cross_section", "cross_section_sigma", "width", "ellipticity"),
    *("element", "atoms", "probability", "lowest", "highest", "thickness", "change_probability"),
)
#: Columns of the table that come from the detection; a count adds the others.
DETECTED = (
    *("frame", "time", "column", "x", "y", "sigma_x", "sigma_y", "confidence"),
    *("cross_section", "cross_section_sigma", "width", "ellipticity", "guess"),
)
#: Columns of a map's table that are lengths; the metadata hold them in Angstrom.
LENGTHS = ("x", "y", "sigma_x", "sigma_y", "width")


def frame_of(signal: Signal2D, number: int) -> np.ndarray:
    """One image of a series; of a lazy signal only this one is computed."""
    return np.asarray(signal.data.reshape(-1, *signal.data.shape[-2:])[number])


class AtomTotal(NamedTuple):
    """Number of atoms of a particle, and the range that holds it with 90 % probability."""

    atoms: float
    lowest: float
    highest: float


class ColumnMap(SafeSaving, Signal2D):
    """Atomic columns: the images that they were found in, with a table of the columns.

    Made by :meth:`AtomicImage.detect_columns`. The columns lie in ``metadata.Stereo.Columns`` and
    follow slicing, copying and saving.

    Examples
    --------
    >>> from hyperspy_stereo.datasets import example_atoms
    >>> example_atoms("HAADF")[0].detect_columns().columns.columns.tolist()[:8]
    ['frame', 'column', 'x', 'y', 'sigma_x', 'sigma_y', 'confidence', 'cross_section']
    """

    _signal_type = "ColumnMap"
    _alias_signal_types = ["column_map"]  # noqa: RUF012 (HyperSpy's own form)

    def _slicer(self, slices, isNavigation=None, out=None):
        # A slice of the frames takes their columns, and renumbers the frames.
        result = super()._slicer(slices, isNavigation, out=out)
        node = self.metadata.get_item(f"{TABLE}.Table")
        if node is not None and self.axes_manager.navigation_dimension == 1:
            frames = np.arange(self.axes_manager.navigation_size)
            taken = np.atleast_1d(frames[self._get_array_slices(slices, isNavigation)[0]])
            known = {name: np.atleast_1d(value) for name, value in node.as_dictionary().items()}
            own = np.isin(known["frame"], taken)
            kept = {name: value[own] for name, value in known.items()}
            kept["frame"] = (kept["frame"][:, None] == taken).argmax(axis=1)
            (result if out is None else out).metadata.set_item(f"{TABLE}.Table", kept)
        return result

    # The table ---------------------------------------------------------------------------------

    @property
    def columns(self) -> pd.DataFrame:
        """Table of the columns of all frames.

        Columns: frame, column (the same number in all frames), x, y, sigma_x, sigma_y (unit of
        the axes), confidence. Of dark-field images: cross_section and its sigma (square Angstrom
        times the unit of the image), width (standard deviation, unit of the axes), ellipticity
        (major over minor axis). After :meth:`count_atoms`: element, atoms, probability, lowest and
        highest (90 % of the probability lie between them); of images that are not normalised also
        `thickness`, relative to the median column; of films `change_probability`, the probability
        that the column's count changes at some time (NaN if the frames were fitted one by one).
        """
        table = self._table()
        hidden = () if self._is_dark_field() else ("cross_section", "cross_section_sigma")
        return table[[name for name in SHOWN if name in table and name not in hidden]]

    def add_columns(self, positions: ArrayLike, frame: int = 0) -> ColumnMap:
        """Return a map with further columns; in dark field the frame is fitted again.

        Parameters
        ----------
        positions : array-like of shape (N, 2)
            Approximate x and y, in the coordinates of :attr:`columns`.
        frame : int
            Number of the frame that shows them.

        Returns
        -------
        ColumnMap
            Without counts: call :meth:`count_atoms` again.

        Raises
        ------
        ValueError
            If a position is outside the image or that of a known column, or there is no such frame.
        """
        positions = np.atleast_2d(number_array(positions, "positions"))
        axes, times = self.axes_manager.signal_axes, self._times()
        low, high = np.array([(axis.low_value, axis.high_value) for axis in axes]).T
        if positions.shape[1:] != (2,) or not ((positions >= low) & (positions <= high)).all():
            raise ValueError(
                f"positions must be rows (x, y) from {low.round(3).tolist()} to "
                f"{high.round(3).tolist()} {axes[0].units}; got {positions.tolist()}."
            )
        self._check_frame(frame)
        in_angstrom = positions * angstrom_per_unit(self)
        table = editing.with_columns(self._detected_table(), in_angstrom, frame, times[frame])
        return self._edited(table, [frame])

    def remove_columns(self, numbers: ArrayLike) -> ColumnMap:
        """Return a map without some columns, in all frames; otherwise as :meth:`add_columns`.

        Parameters
        ----------
        numbers : int or array-like of int
            Values of `column` in :attr:`columns`.
        """
        table, unwanted = self._detected_table(), np.atleast_1d(numbers)
        if len(unknown := np.setdiff1d(unwanted, table["column"])):
            raise ValueError(
                f"there is no column {unknown.tolist()}: take numbers from .columns['column']."
            )
        is_removed = table["column"].isin(unwanted)
        return self._edited(table[~is_removed], table["frame"][is_removed].unique())

    def _edited(self, table: pd.DataFrame, frames: Iterable[int]) -> ColumnMap:
        if self._is_dark_field():
            images = partial(frame_of, self), self._pixel(), self._corner()
            spacing = self.metadata.get_item(f"{TABLE}.lattice_spacing")
            table = editing.measured_again(table, frames, *images, spacing)
        return self._with_counts(table, {})

    def _check_frame(self, frame: int) -> None:
        n_frames = len(self._times())
        if not isinstance(frame, int | np.integer) or not 0 <= frame < n_frames:
            raise ValueError(f"frame is {frame!r}, but there are frames 0 to {n_frames - 1}.")

    def _is_dark_field(self) -> bool:
        return self.metadata.get_item(f"{TABLE}.mode") == "HAADF"

    def _is_film(self) -> bool:
        """Whether there are several frames that share their columns and optics."""
        return bool(self.metadata.get_item(f"{TABLE}.is_film")) and len(self._times()) > 1

    def _pixel(self) -> float:
        """Size of a pixel, Angstrom."""
        return self.axes_manager.signal_axes[0].scale * angstrom_per_unit(self)

    def _times(self) -> np.ndarray:
        series = self.axes_manager.navigation_axes
        return np.asarray(series[0].axis if series else [0.0], float)

    def _detected_table(self) -> pd.DataFrame:
        """The columns in view as they were detected, in Angstrom, without what a count added."""
        table = self._table(with_empty=True)
        if table.empty:
            raise ValueError(
                "there are no columns to count: look at plot(), and give detect_columns() a "
                "particle of six columns or more, or more frames."
            )
        table[table.columns.intersection(LENGTHS)] *= angstrom_per_unit(self)
        if "detected_x" in table:
            table[["x", "y"]] = table[["detected_x", "detected_y"]]
        return table[[name for name in DETECTED if name in table]]

    def _table(self, frame: int | None = None, with_empty: bool = False) -> pd.DataFrame:
        """The full table of the columns in view, with the probability of each number of atoms."""
        import pandas as pd

        node = self.metadata.get_item(TABLE)
        if node is None:
            raise ValueError(
                "this ColumnMap contains no columns: make one by AtomicImage.detect_columns()."
            )
        table = pd.DataFrame({k: np.atleast_1d(v) for k, v in node.Table.as_dictionary().items()})
        for name in table.columns.intersection(LENGTHS):
            table[name] /= angstrom_per_unit(self)
        inside = np.ones(len(table), bool)
        for name, each in zip("xy", self.axes_manager.signal_axes, strict=True):
            share = (table[name] - each.offset) / each.scale
            inside &= ((share > -0.5) & (share < each.size - 0.5)).to_numpy()
        if frame is not None:
            inside &= table["frame"].to_numpy() == frame
        if "atoms" in table and not with_empty:
            inside &= table["atoms"].to_numpy() > 0
        return table[inside].reset_index(drop=True)

    def _corner(self) -> np.ndarray:
        """x and y of the outer corner of the first pixel, Angstrom."""
        axes = self.axes_manager.signal_axes
        return angstrom_per_unit(self) * np.array([axis.offset - axis.scale / 2 for axis in axes])

    def _keep_columns(self, found: list[FoundColumns], mode: str) -> None:
        """Write what was found in each frame into the metadata."""
        corner = self._corner()
        table = editing.tabulate_columns(found, self._times(), corner)
        self.metadata.set_item(TABLE, {"mode": mode, "Table": table})
        if found[0].spacing is not None:
            self.metadata.set_item(f"{TABLE}.lattice_spacing", found[0].spacing)

    # Atoms -------------------------------------------------------------------------------------

    @records_doubts("count_atoms", replaces=True)
    def count_atoms(
        self,
        crystal: str | Crystal,
        zone_axis: Sequence[int] = (1, 1, 0),
        *,
        beam: float | None = None,
        detector: Any = None,
        beam_energy: float | None = None,
        convergence_angle: float | None = None,
        detector_angles: tuple[float, float] | None = None,
        curve: Sequence[float] | None = None,
        components: int | None = None,
        optics: Optics | None = None,
        show_progressbar: bool | None = None,
    ) -> ColumnMap:
        """Count the atoms in each column.

        In an annular dark-field image the cross-section of each column is compared with simulated
        ones. That needs the energy, both angles, a normalised image, and a scan step of at most 1.3
        standard deviations of a column. Otherwise, atoms are counted only if the histogram has
        separate peaks, and else `thickness` is relative to the median column.

        A phase-contrast image is fitted by the image that the columns would make, with focus, tilt,
        blur and contrast. A film is fitted once, and a column's count changes between frames where
        the data demand it.

        Parameters
        ----------
        crystal : str, path or Crystal
            "Pt", "CeO2", ...: any that `hyperspy_stereo.crystal.crystal` knows, or a .cif file.
        zone_axis : sequence of int
            Direction of the beam.
        beam : float, optional
            Dark field: what the image would show if the whole beam fell on the detector. Not needed
            where the image is a share of the beam.
        detector : (float, float) or image, optional
            Dark field: values without and with the beam on the detector, or a scan over it.
        beam_energy : float, optional
            keV; by default that of the metadata.
        convergence_angle : float, optional
            Dark field: half the opening angle of the probe, mrad; by default that of the metadata.
        detector_angles : (float, float), optional
            Dark field: inner and outer half-angle of the detector, mrad; by default those of a
            Velox file.
        curve : sequence of float, optional
            Dark field: cross-sections of 0, 1, 2, ... atoms in square Angstrom in place of
            simulated ones.
        components : int, optional
            Dark field: count from the histogram alone, which has this number of peaks; choose it
            from :meth:`plot_histogram`.
        optics : hyperspy_stereo.columns.Optics, optional
            Transmitted electrons: aberrations of the lens, from which the fit starts. By default
            those of a corrected microscope with bright atoms.
        show_progressbar : bool, optional
            By default as in HyperSpy's preferences.

        Returns
        -------
        ColumnMap
            With atoms, probability and range in :attr:`columns`. Sites at which the fit finds no
            atom are dropped.

        Raises
        ------
        ValueError
            If the lattice of the image is not that of the crystal, or it shows fewer than six
            columns, or the energy of a phase-contrast image is unknown.

        Notes
        -----
        A single image of few electrons does not determine every count: at a signal-to-noise ratio
        of 1 a column that stands alone is read exactly in a third of the cases.

        Examples
        --------
        >>> from hyperspy_stereo.datasets import example_atoms
        >>> image, truth = example_atoms("HAADF")
        >>> counted = image.detect_columns().count_atoms("Pt")
        >>> bool(abs(counted.total_atoms().atoms / truth.atoms.sum() - 1) < 0.05)
        True
        """
        from hyperspy_stereo.crystal import crystal as crystal_of

        table = self._detected_table()
        material = crystal_of(crystal)
        projection = projected(material, tuple(zone_axis))
        energy = beam_energy or self._instrument("beam_energy")
        pixel = self._pixel()
        if components is not None and (curve is not None or not self._is_dark_field()):
            raise ValueError("components= is for dark-field images without a curve=: leave it out.")
        if self._is_dark_field() and components is not None:
            counted, components = counts.counts_by_histogram(table, projection, components)
        elif self._is_dark_field():
            beam = None if beam is None else real_number(beam, "beam", "unit of the image")
            try:
                scale = self._beam_intensity(table, beam, getattr(detector, "data", detector))
                settings = self._scan_settings(energy, convergence_angle, detector_angles, curve)
                counts.check_sampling(np.asarray(table.get("width", [])), pixel)
                support_error = counts.measure_support_error(*self._first_frame(table), pixel)
                counted = counts.counts_by_cross_section(
                    table, support_error, projection, settings, scale, curve
                )
            except counts.UncalibratedError as lack:
                counted, components = counts.counts_without_calibration(table, projection, lack)
        else:
            if not (energy or optics):
                raise ValueError(
                    "The contrast of the columns depends on the beam energy, which the metadata "
                    "lack: give it in keV, count_atoms(..., beam_energy=300)."
                )
            lens, show = optics or Optics(), shows_progress(show_progressbar)
            lens = replace(lens, beam_energy=energy or lens.beam_energy)
            images = partial(frame_of, self), pixel, self._corner()
            count = wave_counts.count_film if self._is_film() else wave_counts.count_frames
            table, counted = count(table, *images, projection, lens, show)
            if len(self._times()) > 1:  # frames that are fitted one by one cannot tell it
                counted.setdefault("change_probability", np.full(len(table), np.nan))
        result = self._with_counts(table, counted)
        node = result.metadata.get_item(TABLE)
        node.crystal, node.spacing = material.name, projection.spacing
        node.components = components or 0
        node.atom_volume = projection.atom_volume
        metric = material.direct @ material.direct.T
        node.is_cubic = bool(np.allclose(metric / metric[0, 0], np.eye(3), atol=1e-3))
        node.zone_axis = [int(n) for n in zone_axis]
        return result

    def _with_counts(self, table: pd.DataFrame, counted: dict[str, np.ndarray]) -> ColumnMap:
        """A copy whose table is that of the detection with these counts, and no earlier ones."""
        columns = {name: table[name].to_numpy() for name in table}
        if "x" in counted:  # the fit has moved the columns
            columns |= {"detected_x": columns["x"], "detected_y": columns["y"]}
        result = self.deepcopy()
        del result.metadata.get_item(TABLE).Table
        result.metadata.set_item(f"{TABLE}.Table", columns | counted)
        return result

    def _beam_intensity(self, table: pd.DataFrame, beam: float | None, detector: Any) -> float:
        """Return what the whole beam adds to the image, which may be normalised already."""
        if beam is not None or detector is not None:
            return counts.beam_intensity(beam, detector)
        counts.check_normalised(*self._first_frame(table), self._pixel())
        return 1.0

    def _first_frame(self, table: pd.DataFrame) -> tuple[np.ndarray, np.ndarray]:
        """Return the first image with columns, and their positions from its corner in Angstrom."""
        first = table[table["frame"] == table["frame"].min()]
        positions = first[["x", "y"]].to_numpy() - self._corner()
        return frame_of(self, table["frame"].min()), positions

    def _scan_settings(
        self,
        energy: float | None,
        convergence_angle: float | None,
        detector_angles: tuple[float, float] | None,
        curve: Sequence[float] | None,
    ) -> ScanSettings:
        """Return the optics as given or in the metadata; a `curve` needs none."""
        settings: dict[str, Any] = {
            "beam_energy": energy,
            "convergence_angle": convergence_angle or read_convergence_angle(self),
            "detector_angles": tuple(detector_angles or read_detector_angles(self) or ()),
        }
        missing = [f"{name}=" for name, value in settings.items() if not value]
        if missing and curve is None:
            raise counts.UncalibratedError(
                "The metadata lack what a simulation of the columns needs", ", ".join(missing)
            )
        return ScanSettings(**{name: value for name, value in settings.items() if value})

    def _instrument(self, name: str) -> float | None:
        """A number of the microscope from the metadata, None where it is not there."""
        value = self.metadata.get_item(f"Acquisition_instrument.TEM.{name}")
        return float(value) if isinstance(value, int | float) and value > 0 else None

    def total_atoms(self, frame: int = 0) -> AtomTotal:
        """Number of atoms of the counted element in a frame, with the range that is likely.

        Besides the errors of single columns it allows for 2 % that all have in common, and for an
        uneven support. An image normalised wrongly by 5 % shifts it by 5 %.
        """
        total, sigma = counting.total_atoms(self._probabilities(frame))
        # counts from one fit err together
        sigma = np.max([sigma, *self._counted_table(frame).get("total_sigma", [])])
        sigma = float(np.hypot(sigma, 0.02 * total))
        # What the columns have in common is an error of scale, so the range is one of ratios.
        factor = float(np.exp(1.645 * sigma / max(total, 1.0)))
        return AtomTotal(total, total / factor, total * factor)

    def counts_over_time(self) -> pd.DataFrame:
        """Atoms of each column (one column of the table) in each frame; NaN where it is absent."""
        table = self._counted_table()
        return table.pivot_table(index="time", columns="column", values="atoms")

    def vacancies(self, false_alarms: float = 0.01, frame: int = 0) -> pd.DataFrame:
        """Return the columns that have fewer atoms than all the columns around them.

        Parameters
        ----------
        false_alarms : float
            Columns that may be reported wrongly, on average in one image.
        frame : int
            Which frame.

        Returns
        -------
        DataFrame
            column, x, y, missing (atoms), chance (that none is missing).
        """
        table = self._counted_table(frame)
        places = table[["x", "y"]].to_numpy()
        rows, missing, chance = counting.missing_atoms(
            places, self._probabilities(frame), false_alarms
        )
        found = table.loc[rows, ["column", "x", "y"]].reset_index(drop=True)
        return found.assign(missing=missing, chance=chance)

    def interstitials(self, false_alarms: float = 0.01, frame: int = 0) -> pd.DataFrame:
        """Dark field: significant peaks that remain between the columns when these are subtracted.

        Peaks that repeat from cell to cell are not listed. A weak column off the lattice is listed,
        although it is also in :attr:`columns`. An atom on the surface looks like one inside.

        Parameters
        ----------
        false_alarms : float
            Peaks that noise alone may give, on average in one image.
        frame : int
            Which frame.

        Returns
        -------
        DataFrame
            x, y, cross_section (as in :attr:`columns`, but too low by what the fit of the
            neighbours takes up) and significance (standard deviations), the highest first.

        Raises
        ------
        ValueError
            If the image is not a dark-field one, or has fewer than 20 columns.

        Examples
        --------
        >>> from hyperspy_stereo.datasets import example_atoms
        >>> len(example_atoms("HAADF")[0].detect_columns().interstitials())
        0
        """
        import pandas as pd

        self._check_frame(frame)
        if real_number(false_alarms, "false_alarms", "peaks in one image") <= 0:
            raise ValueError(f"false_alarms must be above 0, such as 0.01; got {false_alarms!r}.")
        table = self._table(frame, with_empty=True)
        if not self._is_dark_field():
            raise ValueError(
                "interstitials() needs a dark-field image: in phase contrast a peak between "
                "columns need not be an atom. If this is one, call detect_columns('HAADF')."
            )
        unit, corner = angstrom_per_unit(self), self._corner()
        positions = table[["x", "y"]].to_numpy() * unit - corner
        spacing = self.metadata.get_item(f"{TABLE}.lattice_spacing")
        image = frame_of(self, frame)
        peaks = find_interstitials(image, self._pixel(), spacing, positions, false_alarms)
        warn_of_jumps(peaks, spacing, jumps_y=(peaks.jumps + corner[1]) / unit)
        listed = pd.DataFrame((peaks.positions + corner) / unit, columns=["x", "y"])
        return listed.assign(cross_section=peaks.cross_section, significance=peaks.significance)

    def shape(self, frame: int = 0) -> pd.DataFrame:
        """Compare the counted columns of a whole particle with five polyhedra.

        Cube, octahedron and truncated octahedron are seen along the zone axis of the count,
        decahedron and icosahedron along their axes of symmetry. One image gives thickness only:
        other bodies of the same thickness cannot be excluded.

        Parameters
        ----------
        frame : int
            Which frame.

        Returns
        -------
        DataFrame
            For each shape and "none of these", the most probable first: probability, and misfit
            (rms, as a fraction of the thickness; for "none of these" that of an ellipsoid).

        Raises
        ------
        ValueError
            If the atoms are not counted, the crystal is not cubic, there are fewer than 15
            columns, or the image shows several particles.

        Warns
        -----
        ImageQualityWarning
            If the particle reaches the edge of the image.

        Examples
        --------
        >>> from hyperspy_stereo.datasets import example_atoms
        >>> columns = example_atoms("HAADF")[0].detect_columns()
        >>> columns.count_atoms("Pt", detector_angles=(60, 160)).shape().index[0]
        'none of these'
        """
        import pandas as pd

        self._check_frame(frame)
        table, node = self._counted_table(frame), self.metadata.get_item(TABLE)
        if not node.has_item("atom_volume"):
            raise ValueError("these counts are from an older version: call count_atoms() again.")
        if not node.is_cubic:
            raise ValueError(f"shape() knows the shapes of cubic crystals; {node.crystal} is none.")
        positions = table[["x", "y"]].to_numpy() * angstrom_per_unit(self) - self._corner()
        shapes.check_particle(positions, self._pixel() * np.array(self.data.shape[:-3:-1]))
        probability = self._probabilities(frame)
        numbers = np.arange(probability.shape[1])
        atoms = probability @ numbers
        sigma = np.sqrt(np.maximum(probability @ numbers**2 - atoms**2, 0))
        compared = shapes.compare_shapes(positions, atoms, sigma, node.atom_volume, node.zone_axis)
        result = pd.DataFrame.from_dict(compared, "index", columns=["probability", "misfit"])
        return result.rename_axis("shape").sort_values("probability", ascending=False)

    def relative_brightness(self, frame: int = 0) -> pd.DataFrame:
        """Dark field: how much brighter each column is than those around it, 1 = as they are.

        In an alloy whose thickness changes slowly this reveals columns rich in the heavier element.
        It is relative: a column with an atom more looks the same.
        """
        table = self._table(frame)
        own, sigma = (table[n].to_numpy() for n in ("cross_section", "cross_section_sigma"))
        near = counting.neighbours_of(table[["x", "y"]].to_numpy())
        around = np.array([np.median(own[k]) if len(k) > 2 else np.nan for k in near])
        return table[["column", "x", "y"]].assign(brightness=own / around, sigma=sigma / around)

    def strain(self, frame: int = 0) -> pd.DataFrame:
        """Strain around each column against the mean lattice: e_xx, e_yy, e_xy, no unit.

        NaN at edges, where there are fewer than five neighbours.
        """
        table = self._table(frame)
        places = table[["x", "y"]].to_numpy() * angstrom_per_unit(self)
        lattice = find_lattice(places)
        if lattice is None:
            raise ValueError(
                f"the {len(table)} columns do not stand on one lattice, against which strain could "
                "be measured: crop the image to one particle."
            )
        xx, yy, xy = strain(lattice, places).T
        return table[["column", "x", "y"]].assign(e_xx=xx, e_yy=yy, e_xy=xy)

    @records_doubts("lift")
    def lift(self, frame: int = 0) -> ParticleCloud:
        """The counted atoms as particles in 3D, in the unit of the axes; ``.plot()`` shows them.

        One image does not reveal at which height a column stands: all of them are centred on one
        plane, z = 0, in steps of the crystal's planes.
        """
        from hyperspy_stereo.particles.cloud import ParticleCloud

        table = self._counted_table(frame)
        spacing = float(self.metadata.get_item(f"{TABLE}.spacing")) / angstrom_per_unit(self)
        column, depth = counts.stack_atoms(table["atoms"].to_numpy(), spacing)
        x, y = self.axes_manager.signal_axes
        places = table[["x", "y"]].to_numpy()[column] - [x.offset, y.offset]
        sigma = table[["sigma_x", "sigma_y"]].to_numpy()[column]
        cloud = ParticleCloud(
            np.column_stack([places, depth]),
            np.full(len(column), 0.35 * spacing),
            np.column_stack([sigma, np.full(len(column), spacing)]),
            units=str(x.units),
            pixel_size=x.scale,
            image_shape=(y.size, x.size),
            info={
                "heights": "columns are centred on z = 0: one image does not give their height",
                "element": str(table["element"].iloc[0]) if len(table) else None,
                "to_field": [[1, 0, x.offset / x.scale], [0, 1, y.offset / y.scale]],
            },
        )
        cloud.provenance = record_of(self.metadata, {"frame": frame})
        return cloud

    # Pictures ----------------------------------------------------------------------------------

    def plot(self, frame: int = 0, ax: Axes | None = None, **kwargs: Any) -> Axes:
        """Show the columns over their image: numbers of atoms, fainter where they are less certain.

        Images of transmitted electrons are shown smoothed, by half an Angstrom.

        Parameters
        ----------
        frame : int
            Which frame of a time series.
        ax : matplotlib.axes.Axes, optional
            Where to draw; a new figure by default.
        **kwargs
            Passed to :func:`hyperspy_stereo.plotting.column_charts.plot_columns`.
        """
        from hyperspy_stereo.plotting.column_charts import plot_columns

        x, y = self.axes_manager.signal_axes
        table = self._table(frame)
        places = (table[["x", "y"]].to_numpy() - [x.offset, y.offset]) / x.scale
        numbers = next((table[n] for n in ("atoms", "thickness") if n in table), None)
        image = frame_of(self, frame).astype(float)
        if self.metadata.get_item(f"{TABLE}.mode") == "HRTEM":
            image = ndi.gaussian_filter(image, 0.5 / angstrom_per_unit(self) / x.scale)
        sure = table["probability" if "probability" in table else "confidence"]
        return plot_columns(
            image,
            places,
            None if numbers is None else numbers.to_numpy(),
            sure.to_numpy(),
            pixel_size=x.scale,
            units=str(x.units),
            ax=ax,
            **kwargs,
        )

    def plot_histogram(self, components: int | None = None) -> Figure:
        """Dark field: show the cross-sections with a mixture, and the criterion of all mixtures.

        Choose ``count_atoms(components=...)`` at a local minimum of the criterion.

        Parameters
        ----------
        components : int, optional
            Number of Gaussians to draw; by default that of the count, or of the lowest criterion.

        Raises
        ------
        ValueError
            If the image is not a dark-field one, or has too few columns for so many components.
        """
        from hyperspy_stereo.plotting.column_charts import plot_mixture

        if not self._is_dark_field():
            raise ValueError("only the columns of dark-field images have a cross-section.")
        cross_section = self._detected_table()["cross_section"].to_numpy()
        mixtures = mixture.fit_mixtures(cross_section)
        if components is None and mixtures:
            lowest = 1 + int(np.argmin([each.icl for each in mixtures]))
            components = int(self.metadata.get_item(f"{TABLE}.components") or lowest)
        if components is None or components not in range(1, len(mixtures) + 1):
            raise ValueError(
                f"components is {components!r}, but {len(cross_section)} columns allow at most "
                f"{len(mixtures)}."
            )
        return plot_mixture(cross_section, mixtures, components)

    def plot_counts(self, column: int | None = None, ax: Axes | None = None) -> Axes:
        """Show the number of atoms over time, with the range that holds it with 90 % probability.

        Triangles mark where a column gains or loses atoms.

        Parameters
        ----------
        column : int, optional
            Number of one column in :attr:`columns`; the whole particle by default.
        ax : matplotlib.axes.Axes, optional
            Where to draw; a new figure by default.

        Raises
        ------
        ValueError
            If the atoms are not counted, or there is no such column.
        """
        from hyperspy_stereo.plotting.column_charts import mark_changes, plot_counts

        table = self._counted_table(with_empty=self._is_film())
        change = table.groupby("column")["atoms"].diff()
        changes = table.assign(change=change)[change.fillna(0) != 0]
        if column is None:
            rows = table.drop_duplicates("frame")
            atoms = np.array([self.total_atoms(frame) for frame in rows["frame"]])
        else:
            rows, changes = table[table["column"] == column], changes[changes["column"] == column]
            atoms = rows[["atoms", "lowest", "highest"]].to_numpy()
        if rows.empty:
            raise ValueError(f"there is no column {column!r}: take one of .columns['column'].")
        units = [a.units for a in self.axes_manager.navigation_axes if isinstance(a.units, str)]
        where = "the particle" if column is None else f"column {column}"
        ax = plot_counts(rows["time"], atoms, units[0] if units else "frames", where, ax)
        mark_changes(ax, changes["time"].to_numpy(), changes["change"].to_numpy())
        return ax

    def save_film(self, path: str | os.PathLike, seconds: float = 0.5) -> Path:
        """Save a time series with its columns as an animated ``.gif`` of `seconds` per frame."""
        from hyperspy_stereo.plotting.film import film

        frames = range(max(self.axes_manager.navigation_size, 1))
        return film([lambda ax, n=n: self.plot(n, ax) for n in frames], path, seconds)

    def _counted_table(self, frame: int | None = None, with_empty: bool = False) -> pd.DataFrame:
        table = self._table(frame, with_empty)
        if "atoms" not in table:
            raise ValueError(
                "the atoms of these columns are not counted: call count_atoms('Pt') with their "
                "crystal first; dark-field images also need beam=, detector= or components=."
            )
        return table

    def _probabilities(self, frame: int) -> np.ndarray:
        """(N, M + 1) probability of each number of atoms of a frame's columns."""
        table = self._counted_table(frame)
        names = sorted((n for n in table if n.startswith("p_")), key=lambda n: int(n[2:]))
        return table[names].to_numpy()


class LazyColumnMap(LazySignal2D, ColumnMap):
    """Lazy twin of :class:`ColumnMap`."""

    plot = ColumnMap.plot  # not that of LazySignal2D
