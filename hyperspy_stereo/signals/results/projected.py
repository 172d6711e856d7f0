"""Dislocations in one image: their projected length, and the density that follows."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import cached_property, wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.geometry.ellipses import NO_ELLIPSES
from hyperspy_stereo.geometry.polyline import measure_lengths
from hyperspy_stereo.lines.projected import budget
from hyperspy_stereo.lines.projected.wording import CONFIRMATION, list_figures
from hyperspy_stereo.runtime.markup import html_card
from hyperspy_stereo.runtime.summaries import format_with_error, printable
from hyperspy_stereo.runtime.units import METRES, MICROMETRE

if TYPE_CHECKING:
    import pandas as pd
    from hyperspy.drawing._markers.lines import Lines
    from matplotlib.axes import Axes

    from hyperspy_stereo.geometry.lengths import Length
    from hyperspy_stereo.lines.loops import SmallLoops
    from hyperspy_stereo.lines.projected.picture import Picture

#: Mean length of lines of random direction over that of their projection (J. E. Bailey and
#: P. B. Hirsch, Phil. Mag. 5 (1960) 485).
ISOTROPIC_FACTOR = 4 / np.pi
MAX_UNSEEN_LINES = 3.0  # the mean number at which 5 % of all areas have none
FIGURE_WIDTH_INCH, LEGEND_HEIGHT_INCH = 6.0, 0.35


class _WithOwnResult(staticmethod):
    """A function of a list of results, which a result that it is called on joins."""

    def __get__(self, result: Any, owner: type | None = None) -> Any:
        if result is None:
            return self.__func__

        @wraps(self.__func__)
        def call(results: Iterable[ProjectedLines]) -> Any:
            from hyperspy_stereo.lines.projected.pooling import add_result, list_results

            return self.__func__(add_result(result, list_results(results)))

        return call


@dataclass(frozen=True, eq=False, repr=False)
class ProjectedLines:
    """Lines in the plane of one image.

    Attributes
    ----------
    lines : list of (N, 2) ndarray
        x and y along each line, from junction to junction, on the axes of the image in `units`.
        In a view of a pair they count from the first pixel, like its lines in space.
    area : float
        Area of the specimen that the image shows, in `units` squared.
    thickness, thickness_error : float
        Thickness of the foil along the beam and its 1-sigma, in `units`; NaN if not given.
    units : str
        Unit of all lengths.
    removed_lines : list of (N, 2) ndarray
        Lines that were detected, and then removed as fringes, traces or boundaries, or by hand.
    removed_causes : list of str
        Why each of them was removed.
    picture : optional
        The image and its valid area, for figures.
    provenance : dict
        Source files, settings, decisions, warnings and corrections.
    unsure_lines : list of (N, 2) ndarray
        The parts of the counted and of the removed lines of which the detector is unsure.
    hidden_length : float
        Length that other lines are expected to hide where lines crowd. The density includes it.
    length_error : float
        1-sigma of the length by false, missed and hidden lines; it is smaller after a check. It is
        NaN, and so is the density, in an unchecked image that is full of unsure lines or of
        strain contours.
    dislocation_index : list of int
        The dislocation that each line is a part of, followed through crossings.
    visible_fraction : float
        Fraction of the Burgers vectors with g·b ≠ 0; NaN without a crystal and g.
    length_errors : dict
        The parts of `length_error`, by "false", "missed" and "hidden".
    loops : (n, 5) ndarray or None
        x, y, both axes and the angle of each loop; see :meth:`small_loops`. None in older files.
    """

    lines: list[np.ndarray]
    area: float
    thickness: float
    thickness_error: float
    units: str
    removed_lines: list[np.ndarray] = field(default_factory=list)
    removed_causes: list[str] = field(default_factory=list)
    picture: Picture | None = None
    provenance: dict[str, Any] = field(default_factory=dict)
    unsure_lines: list[np.ndarray] = field(default_factory=list)
    hidden_length: float = 0.0
    length_error: float = 0.0
    dislocation_index: list[int] = field(default_factory=list)
    visible_fraction: float = np.nan
    length_errors: dict[str, float] = field(default_factory=dict)
    loops: np.ndarray | None = None

    @cached_property
    def line_lengths(self) -> np.ndarray:
        """Projected length of each line."""
        return measure_lengths(self.lines)

    @property
    def total_length(self) -> float:
        """Projected length of all lines."""
        return float(self.line_lengths.sum())

    @property
    def removed_length(self) -> float:
        """Projected length of the `removed_lines`, which is no part of `total_length`."""
        return float(measure_lengths(self.removed_lines).sum())

    @property
    def unsure_length(self) -> float:
        """Projected length of the `unsure_lines`, by which `total_length` may be off."""
        return float(measure_lengths(self.unsure_lines).sum())

    @property
    def density(self) -> float:
        """Length per volume in `density_units`, if the lines run in all directions alike."""
        length = np.nan if np.isnan(self.length_error) else self.total_length + self.hidden_length
        return length * self._density_per_length()

    @property
    def density_error(self) -> float:
        """1-sigma of `density`, by counting, by the detection and by the thickness.

        Without any line, twice this error is the upper limit of the density, at 95 %.
        """
        return float(np.linalg.norm(list(self._split_error().values())))

    def error_budget(self) -> pd.DataFrame:
        """Return the `error` by each cause, also `relative` to the density; their squares add up.

        The rows are counting, the thickness, and false, missed and hidden lines.
        """
        import pandas as pd

        table = pd.DataFrame({"error": self._split_error()}).rename_axis("cause")
        return table.assign(relative=table.error / (self.density or np.nan))

    @property
    def error_advice(self) -> str:
        """What would lower `density_error` most, in one sentence."""
        return budget.advise(self._split_error(), self.density, self.is_checked)

    def _split_error(self) -> dict[str, float]:
        parts = self.length_errors or {"false": 1.0, "missed": 1.0}  # before format 3
        lengths = np.array([parts.get(cause, 0.0) for cause in ("false", "missed", "hidden")])
        fractions = lengths / (np.linalg.norm(lengths) or 1.0)
        of_detection = fractions * self.length_error * self._density_per_length()
        of_thickness = self.density * self.thickness_error / self.thickness
        errors = self._counting_error(), of_thickness, *of_detection.tolist()
        return dict(zip(budget.OF_IMAGE, errors, strict=True))

    @property
    def corrected_density(self) -> float:
        """`density` with the invisible lines, if all vectors of a kind are equally frequent."""
        return self.density / self.visible_fraction

    @property
    def corrected_density_error(self) -> float:
        """1-sigma of `corrected_density`, without that of its assumption."""
        return self.density_error / self.visible_fraction

    def _counting_error(self) -> float:
        if not self.lines:
            mean_length = np.pi / 2 * self.thickness  # projected, of a line of random direction
            return MAX_UNSEEN_LINES / 2 * mean_length * self._density_per_length()
        whole = np.bincount(self.dislocation_index or range(len(self.lines)), self.line_lengths)
        return self.density * float(np.linalg.norm(whole) / (whole.sum() or 1.0))

    @property
    def density_units(self) -> str:
        """Unit of `density`."""
        return "m^-2" if self.units in METRES else f"{self.units}^-2"

    def _density_per_length(self) -> float:
        if not self._has_thickness:
            raise ValueError(
                "One image does not show the thickness of the foil, which a density needs: give "
                'it as measure(thickness="150 nm").'
            )
        return ISOTROPIC_FACTOR / (self.area * self.thickness) / METRES.get(self.units, 1.0) ** 2

    @property
    def is_checked(self) -> bool:
        """Whether somebody has corrected or confirmed the lines in the editor."""
        return bool(self._edits)

    @property
    def methods(self) -> str:
        """How the result was made, in sentences for a paper."""
        from hyperspy_stereo.plotting.report.single_image import describe_methods

        return describe_methods(self)

    def table(self) -> pd.DataFrame:
        """Return a row for each counted and each removed line: its length, middle and cause."""
        from hyperspy_stereo.lines.projected.files import tabulate_lines

        return tabulate_lines(self)

    def small_loops(self, max_diameter: Length | None = None) -> SmallLoops:
        """Return the diameters and the number density of the loops, and the density without them.

        Open loops and those seen edge-on count, if their centre is in the valid area. Black dots
        do not count. :attr:`density` includes those parts of the loops that were traced as lines.

        Parameters
        ----------
        max_diameter : length, optional
            Diameter from which a loop is left to the lines, in :attr:`units`. By default all count.

        Raises
        ------
        ValueError
            If the result was saved by a version that counted no loops.
        """
        from hyperspy_stereo.lines.projected.loops import measure_loops

        return measure_loops(self, max_diameter)

    def plot_loops(self, ax: Axes | None = None) -> Axes:
        """Draw the histogram of the diameters of :meth:`small_loops`."""
        from hyperspy_stereo.plotting.annotated import plot_loops

        return plot_loops(self.small_loops(), ax)

    @property
    def _ellipses(self) -> np.ndarray:
        return NO_ELLIPSES if self.loops is None else self.loops

    @_WithOwnResult
    def pool(results: Iterable[ProjectedLines]) -> pd.DataFrame:  # type: ignore[misc]
        """Return a table of the densities of this image and of others, with their mean at the end.

        The mean is weighted by the volumes. Its error is that of the scatter between the images,
        and at least that of counting. The error of the thickness is taken to be common to all, and
        so is a part of that of the detection.

        ``ProjectedLines.pool([a, b, c])`` is the same as ``a.pool([b, c])``.

        Raises
        ------
        ValueError
            If there are fewer than two results, one lacks its thickness or its pixel size, or two
            of `results` count the same part of an image.

        Warns
        -----
        UserWarning
            If `results` contain parts of this one, which is then left out.
        """
        from hyperspy_stereo.lines.projected.pooling import list_results, pool_densities

        return pool_densities(list_results(results))

    def plot(
        self,
        ax: Axes | None = None,
        figsize: tuple[float, float] | None = None,
        *,
        removed: bool = True,
    ) -> Axes:
        """Show the counted, removed and unsure lines, the loops and the excluded area on the image.

        The lines are vector graphics, so that the figure, saved as PDF, suits a paper.

        Parameters
        ----------
        ax : matplotlib.axes.Axes, optional
            Where to draw; a new figure by default.
        figsize : (float, float), optional
            Width and height of a new figure in inches.
        removed : bool
            False shows only the lines that count, without the marks of unsure ones.
        """
        from hyperspy_stereo.plotting.annotated.counted_lines import draw_counted_lines
        from hyperspy_stereo.plotting.style import chart_axes

        ax = chart_axes(ax, *(figsize or self._figure_size(FIGURE_WIDTH_INCH)))
        ax.set_axis_off()
        others = (self.removed_lines, self.unsure_lines) if removed else ([], [])
        picture = self.picture and self.picture.at_own_resolution()
        draw_counted_lines(ax, picture, self.lines, *others, self.units, self._ellipses)
        return ax

    def save(self, path: str | Path, overwrite: bool = True) -> Path:
        """Save the result; the suffix gives the format.

        ``.npz`` keeps everything. ``.csv`` and ``.xlsx`` have the figures and the table. For
        ImageJ, ``.zip`` has the lines, the loops and the valid area as ROIs, and ``.tif`` is the
        calibrated image with these as its overlay.
        """
        from hyperspy_stereo.lines.projected.files import save_lines

        return save_lines(self, path, overwrite)

    def with_rois(self, path: str | Path) -> ProjectedLines:
        """Return the result for the lines and the "valid area" that were corrected in ImageJ.

        Give the ``.zip`` of its ROI Manager, or a ``.tif`` with an overlay. Ellipses and ovals are
        loops, and arrows and texts do not count. The lines are checked if a ROI was changed, or if
        they were so when they were saved.

        Raises
        ------
        ValueError
            If the file has no ROIs, those of another image, or several sets of them.
        """
        from hyperspy_stereo.lines.projected.imagej import apply_rois
        from hyperspy_stereo.lines.projected.roi_files import RoiFile

        return apply_rois(self, RoiFile(path))

    def to_markers(self, **style: Any) -> Lines:
        """Return the counted lines for ``image.add_marker()``; `style` goes to HyperSpy."""
        from hyperspy.api import plot

        lines = self.lines
        if axes := self.provenance.get("Stereo", {}).get("Reconstruction", {}).get("axes"):
            origin, signs = axes
            lines = [line * signs + origin for line in lines]
        steps = [np.stack([line[:-1], line[1:]], axis=1) for line in lines]
        segments = np.vstack([np.zeros((0, 2, 2)), *steps])
        return plot.markers.Lines(segments, **(style or {"colors": "orange"}))

    @classmethod
    def load(cls, path: str | Path) -> ProjectedLines:
        """Return the result in a ``.npz`` file; ``hyperspy_stereo.load`` does the same."""
        from hyperspy_stereo.lines.projected.files import read_archive

        return cls(**read_archive(path))

    def report(self, path: str | Path) -> Path:
        """Write one ``.html`` file with the figures, the picture, the methods and the table."""
        from hyperspy_stereo.plotting.report.single_image import write_single_report

        return write_single_report(self, path)

    @property
    def _has_thickness(self) -> bool:
        return not np.isnan(self.thickness)

    @property
    def _edits(self) -> list[str]:
        return self.provenance.get("Stereo", {}).get("edits", [])

    def _describe_density(self) -> str:
        if np.isnan(self.length_error):
            return "not known, as most lines are unsure: check them in edit()"
        if not self.lines:
            limit = format_with_error(2 * self.density_error, 0, self.density_units)
            return f"below {limit}, at 95 %"
        return format_with_error(self.density, self.density_error, self.density_units)

    def _with_unit(self, value: float, power: int = 1) -> str:
        """Return a length or an area with four digits, in µm if it has too many in nm."""
        units = self.units
        if units == "nm" and value >= 1e4:
            value, units = value / 1e3**power, MICROMETRE
        digits = np.format_float_positional(value, 4, fractional=False, trim="-")
        return f"{digits} {units}{'²' * (power == 2)}"

    def _describe_check(self) -> str:
        n_corrections = sum(edit != CONFIRMATION for edit in self._edits)
        if not self.is_checked:
            return "not checked by eye"
        return f"checked by eye, with {n_corrections} correction{'s' * (n_corrections != 1)}"

    def _figure_size(self, width: float) -> tuple[float, float]:
        rows, columns = (1, 1) if self.picture is None else self.picture.grey.shape
        return width, width * float(np.clip(rows / columns, 0.25, 1.4)) + LEGEND_HEIGHT_INCH

    def _png(self, width: float = FIGURE_WIDTH_INCH, dpi: float = 100.0) -> bytes:
        from hyperspy_stereo.plotting.style import new_figure, png_of

        figure = new_figure(*self._figure_size(width), dpi, layout="constrained")
        binned = self.picture and self.picture._replace(all_pixels=None)  # enough for a screen
        replace(self, picture=binned).plot(figure.add_subplot())
        return png_of(figure, compress_level=3)

    def _repr_html_(self) -> str:
        doubts = self.provenance.get("Stereo", {}).get("warnings", [])
        return html_card("ProjectedLines", list_figures(self), self._png(4.2), doubts)

    def __repr__(self) -> str:
        text = f"{len(self.lines)} lines, projected length {self.total_length:.4g} {self.units}"
        if self._has_thickness:
            text += f", density {self._describe_density()}"
        if n_loops := len(self._ellipses):
            text += f"; {n_loops} loop{'s' * (n_loops != 1)}"
        if self.removed_lines:
            text += f"; {self.removed_length:.4g} {self.units} were removed as artefacts"
        return printable(f"<ProjectedLines: {text}; {self._describe_check()}>")
