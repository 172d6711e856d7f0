"""Dislocation lines in space, without the tables and figures that stand on them."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from numbers import Integral
from typing import TYPE_CHECKING, Any, Self, TypeVar

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.geometry.affine import affine_scale, apply_affine, as_affine
from hyperspy_stereo.geometry.lengths import Length, as_foil_thickness
from hyperspy_stereo.geometry.points import (
    as_line_index,
    as_number,
    as_points,
    as_shape,
    check_thickness,
    per_point,
)
from hyperspy_stereo.geometry.polyline import point_lengths
from hyperspy_stereo.geometry.rescaling import Calibrated, rescaling
from hyperspy_stereo.geometry.views import ViewGeometry, as_incidence, check_geometry
from hyperspy_stereo.lines.matches import MatchedLines, MatchStatus
from hyperspy_stereo.lines.record.labels import find_numbered_lines, set_labels
from hyperspy_stereo.lines.series.agreement import warn_if_failed
from hyperspy_stereo.lines.series.depthless import has_depths, lacks_depth, require_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.threading_foil import occupied_thickness, reliable_surfaces
from hyperspy_stereo.runtime.doubt_records import doubts_of, set_doubts
from hyperspy_stereo.runtime.doubts import DoubtCode, watch_doubts
from hyperspy_stereo.runtime.provenance import WithProvenance, note_rescaling
from hyperspy_stereo.runtime.summaries import printable
from hyperspy_stereo.runtime.units import METRES

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.lines.contrast_match import Match
    from hyperspy_stereo.lines.fit.refine import RefinedLines
    from hyperspy_stereo.lines.loops import SmallLoops
    from hyperspy_stereo.lines.record.field_map import FieldMap
    from hyperspy_stereo.lines.record.source_images import SourceImages
    from hyperspy_stereo.lines.series.record import Series
    from hyperspy_stereo.scan.cleaning.overview import ScanOverview
    from hyperspy_stereo.scan.indexing.picture import IndexedPattern


class LineSet(Calibrated, WithProvenance):
    """Lines in space with all that they carry, as the engines take and return them.

    Users get a ``DislocationNetwork``, which documents the parameters and adds tables, figures,
    editors and files. Whatever is derived from some lines has their class.
    """

    def __init__(
        self,
        points: ArrayLike,
        line_index: ArrayLike,
        sigma: ArrayLike | None = None,
        confidence: ArrayLike | None = None,
        *,
        units: str = "px",
        pixel_size: float = 1.0,
        geometry: str = "tiltless",
        incidence: ArrayLike | None = None,
        image_shape: tuple[int, int] | None = None,
        to_scan: ArrayLike | None = None,
        scan_shape: tuple[int, int] | None = None,
        views: Sequence[MatchedLines] = (),
        rejected: dict[str, tuple[int, float]] | None = None,
    ) -> None:
        self.points = as_points(points)
        count = len(self.points)
        self.line_index = as_line_index(line_index, count)
        self.sigma = per_point(sigma, count, 0.0, "sigma")
        self.confidence = per_point(confidence, count, 1.0, "confidence", greatest=1.0)
        self.units = str(units)
        self.pixel_size = as_number(pixel_size, "pixel_size", f"{units} per pixel")
        if self.pixel_size <= 0:
            raise ValueError(f"pixel_size must be positive; {pixel_size!r} was given.")
        self.geometry = check_geometry(geometry)
        self.incidence = np.zeros((0, 2)) if incidence is None else as_incidence(incidence)
        self.image_shape = as_shape(image_shape)
        self.scan_shape = as_shape(scan_shape)
        self.to_scan = as_affine(to_scan)
        # Each attribute from here on has its entry in `record.parts.PARTS`.
        self.views = views
        self._rejected = dict(rejected or {})
        self._foil_thickness: tuple[float, float] | None = None
        self.fit: RefinedLines | None = None  # of a joint fit
        #: (N, 3): Burgers vector [uvw] of the step from each point to the next; NaN where unknown.
        self.burgers: np.ndarray | None = None
        self._open_vectors: np.ndarray | None = None  # ±b of a table or of one refined scan
        #: How well the lines explain their scan; None unless they were refined against it.
        self.match: Match | None = None
        #: Where and how each scan of ``reconstruct_series`` shows the lines; else None.
        self.series: Series | None = None
        #: The axes of the crystal in the frame of the points; None until the crystal is known.
        self.crystal_frame: CrystalFrame | None = None
        #: The two views in which contrast and planes are measured; of files, ``.npz`` keeps them.
        self.source_images: SourceImages | None = None
        #: Fraction of the field of view that is neither vacuum nor left out; it enters the density.
        self.foil_fraction = 1.0
        #: Of a scan, maps of what was `searched` and of its `thickness`.
        self.field_map: FieldMap | None = None
        #: How the scan was calibrated and cleaned, for the report; None for other sources.
        self.scan_overview: ScanOverview | None = None
        #: The Bragg lines by which the crystal of the scan was indexed, for the report; or None.
        self.indexed_pattern: IndexedPattern | None = None

    @classmethod
    def seen_by(cls, seen: ViewGeometry, *points: ArrayLike, **rest: Any) -> Self:
        """Network in the frame of some views."""
        frame = {
            "units": seen.units,
            "pixel_size": seen.pixel_size,
            "geometry": seen.kind,
            "incidence": seen.incidence,
            "image_shape": seen.image_shape,
            "to_scan": seen.to_scan,
            "scan_shape": seen.scan_shape,
        }
        return cls(*points, **{**frame, **rest})

    @property
    def view_geometry(self) -> ViewGeometry:
        """How the views show the lines, and where their pixels lie in the scan."""
        return ViewGeometry(
            self.incidence,
            self.geometry,
            self.image_shape,
            self.pixel_size,
            self.units,
            self.to_scan,
            self.scan_shape,
        )

    def replaced(self, **changes: Any) -> Self:
        """The same network with other points, sigma, ... or in another frame."""
        from hyperspy_stereo.lines.record.parts import hand_on

        names = ("points", "line_index", "sigma", "confidence")
        same = {name: getattr(self, name) for name in names}
        new = type(self).seen_by(self.view_geometry, **{**same, **changes})
        hand_on(self, new)
        new._rejected = dict(changes.get("rejected", self._rejected) or {})
        if not np.array_equal(new.line_index, self.line_index):
            set_labels(new, [])
        return new

    def rescale(
        self,
        pixel_size: Length | None = None,
        stereo_angle: float | None = None,
        units: str | None = None,
    ) -> Self:
        """Return the result as it would be with a corrected calibration.

        Parameters
        ----------
        pixel_size : length, optional
            True size of a pixel of the views; a bare number is in `units`.
        stereo_angle : float, optional
            True angle between the outermost views, degrees; depths and their errors follow it.
        units : str, optional
            "px" or a length such as "nm". Without `pixel_size`, all lengths are converted.

        Notes
        -----
        A thickness that was set in a unit of length stays that length; one that ``s.refine()``
        has fitted follows the depths. With another angle, ``fit`` is None. A tilt series of images
        has no stereo angle to correct.

        Examples
        --------
        >>> from hyperspy_stereo import DislocationNetwork
        >>> lines = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0])
        >>> lines.rescale(pixel_size="2 nm").total_length
        100.0
        """
        from hyperspy_stereo.lines.record.parts import hand_on_rescaled

        if stereo_angle is not None and not kind_of(self).has_views:
            raise ValueError(
                "The depths of a tilt series follow from the tilts between all of them, and not "
                "from one stereo_angle. Call reconstruct_series() again with corrected "
                "holder_angles, or give only pixel_size or units."
            )
        change = rescaling(self.view_geometry, pixel_size, stereo_angle, units)
        network = type(self).seen_by(
            change.after,
            change.points(self.points),
            self.line_index,
            self.sigma * change.axial,
            self.confidence,
        )
        hand_on_rescaled(self, network, change)
        note_rescaling(network, change)
        if network.series is not None and change.changes_angle:
            with watch_doubts() as of_check:
                warn_if_failed(network.series.agreement)
            earlier = doubts_of(network)
            others = [doubt for doubt in earlier if doubt.code != DoubtCode.TILT_CHECK_FAILED]
            set_doubts(network, [*others, *of_check])
        return network

    # Lines -----------------------------------------------------------------------------------

    @property
    def lines(self) -> list[np.ndarray]:
        """Polylines, a list of (n, 3) arrays in :attr:`units`."""
        return self.split_by_line(self.points)

    @property
    def n_lines(self) -> int:
        """Number of lines."""
        return int(self.line_index[-1]) + 1 if len(self.line_index) else 0

    @property
    def points_in_scan(self) -> np.ndarray:
        """(N, 3): x, y in pixels of the unrotated scan, z in pixels of the same size."""
        xy = apply_affine(self.to_scan, self.points[:, :2] / self.pixel_size)
        return np.column_stack(
            [xy, self.points[:, 2] * affine_scale(self.to_scan) / self.pixel_size]
        )

    @property
    def refocused_image(self) -> np.ndarray | None:
        """The refocused image of a light field, in the frame of its scan."""
        source = self.source_images
        return source.refocused if source is not None and source.refocused.size else None

    @property
    def line_lengths(self) -> np.ndarray:
        """(L,) length of each line in :attr:`units`, along its points."""
        length = point_lengths(self.points, self.line_index)
        return np.bincount(self.line_index, weights=length, minlength=self.n_lines)

    @property
    def total_length(self) -> float:
        """Length of all lines in :attr:`units`. Noise in depth lengthens them at small angles."""
        return float(self.line_lengths.sum())

    @property
    def depth_extent(self) -> float:
        """Depth that the middle 99 % of the points span, in :attr:`units`; NaN if empty."""
        if len(self.points) == 0 or not has_depths(self):
            return float("nan")
        low, high = np.quantile(self.points[:, 2], [0.005, 0.995])
        return float(high - low)

    @property
    def rejected(self) -> pd.DataFrame:
        """What was left out and why.

        Columns: reason, points, length (along the image, in :attr:`units`) and share of all the
        detected length. Reasons: "unmatched" (no counterpart in the other view), "out of view",
        "low confidence" (also what too few rows of a band agree on), "too short", "gap" (filled
        gaps that bridge nothing), "taken out" (by :meth:`keep`). "kept" is what became lines.
        "boundary" is the edges and fringes of straight boundaries, and "along the parallax" the
        lines of a pair that show no depth. From a light field also "kept,
        unconfirmed" (stretches that two halves of the electrons do not both show) and "too small
        to tell" (spots that may be loops, one point each); with its earlier
        weights "halves disagree" (whole such lines) and "texture".
        """
        import pandas as pd

        rows = [(reason, *value) for reason, value in self._rejected.items()]
        table = pd.DataFrame(rows, columns=["reason", "points", "length"])
        total = table["length"].sum()
        table["share"] = table["length"] / total if total else 0.0
        return table

    def keep(
        self, points: ArrayLike | None = None, *, lines: int | Sequence[int] | None = None
    ) -> Self:
        """Return a part of the network, which has all its tables, figures and views.

        Parameters
        ----------
        points : (N,) array_like of bool, optional
            Whether to keep each point. The remaining lines are numbered anew.
        lines : int or sequence of int, optional
            In place of `points`, the numbers that figures print. These lines keep their numbers,
            and as a selection they have no density.

        Examples
        --------
        >>> network.keep(lines=[3, 7, 12]).dislocation_table()  # doctest: +SKIP
        """
        from hyperspy_stereo.lines.density import NOT_CHOSEN
        from hyperspy_stereo.lines.selection import selected_lines, selected_part

        if lines is not None and points is None:
            part = selected_lines(self, find_numbered_lines(self, lines), NOT_CHOSEN)
        elif points is not None and lines is None:
            part = selected_part(self, points)
        else:
            raise TypeError("Give either one bool for each point, or numbers, as lines=[3, 7].")
        part.note_edit(f"keep: {len(part.points)} of {len(self.points)} points")
        return part

    # Density ---------------------------------------------------------------------------------

    @property
    def foil_thickness(self) -> float:
        """Thickness for :attr:`density`, in :attr:`units`.

        It is the value of :meth:`set_foil_thickness`, if that was called. Otherwise it is for a
        scan the mean thickness that the U-Net has seen where it searched, for
        ``reconstruct_series`` the distance between the fitted surfaces, and for a tilted pair the
        distance between the textures of both surfaces, if they are clear. Failing that, it is
        measured between the ends of the lines that thread the foil, if at least four agree. The
        last resort is the extent in depth without outliers, which is often too small.
        """
        from hyperspy_stereo.lines.density import measured_thickness

        if (known := self._foil_thickness or measured_thickness(self)) is not None:
            return known[0]
        if not has_depths(self):
            return np.nan
        surfaces = reliable_surfaces(self)
        return occupied_thickness(self.points[:, 2]) if surfaces is None else surfaces.thickness

    @property
    def foil_thickness_error(self) -> float | None:
        """1-sigma of a thickness that was set, in :attr:`units`; None if none was."""
        return None if self._foil_thickness is None else self._foil_thickness[1]

    def set_foil_thickness(self, thickness: Length, error: Length = 0.0) -> Self:
        """Set the thickness of the foil and its 1-sigma, and return this network.

        Give them as "150 nm" or as a quantity; a bare number is in :attr:`units`.

        Raises
        ------
        ValueError, TypeError
            If no foil has this thickness, or the error is negative or larger than the thickness.
        """
        depth = float(np.ptp(np.quantile(self.points[:, 2], [0.1, 0.9]))) if len(self.points) else 0
        thickness, error = as_foil_thickness(thickness, error, self.units)
        self._foil_thickness = check_thickness(thickness, error, self.units, depth)
        return self

    @property
    def density(self) -> float:
        """Length found per volume: m^-2 where :attr:`units` is a length, else units^-2.

        A lower bound in a foil of known thickness: lines that were not detected are missing. NaN
        without an image shape, and for lines in one layer until :meth:`set_foil_thickness`.
        """
        from hyperspy_stereo.lines.density import network_density

        return network_density(self)[0]

    @property
    def density_error(self) -> float:
        """1-sigma of :attr:`density`: lines counted in one field of view, and the thickness.

        It ignores what was not detected. The error of a thickness that was not set is taken from
        the sigma of the outermost points.
        """
        from hyperspy_stereo.lines.density import network_density

        return network_density(self)[1]

    @property
    def density_of_all_lines(self) -> tuple[float, float, float]:
        """Estimate for the volume of a scan, and the lower and upper end of its 90 % interval.

        By the invisibility criterion, one reflection hides the lines with g·b = 0. So
        :attr:`density` is divided by the fraction of the crystal's Burgers vectors that it shows,
        which assumes that equivalent ones are equally frequent. The interval covers chance in that
        fraction among the few lines in the field of view, missed and false lines, and the
        thickness. NaN unless the lines were found or refined with a known crystal and reflection.
        For ``reconstruct_series``, the fraction counts the vectors that any of the reflections
        shows, and the volume is the one that all scans share. A series of scans also allows for the
        length that it usually misses. The interval is that of measuring this area;
        :attr:`density_error` has the error of sampling the specimen.
        """
        from hyperspy_stereo.lines.density import density_of_all_lines

        return density_of_all_lines(self)

    @property
    def density_units(self) -> str:
        """Unit of :attr:`density`."""
        return "m^-2" if self.units in METRES else f"{self.units}^-2"

    def small_loops(self, max_diameter: Length | None = None) -> SmallLoops:
        """Return the diameters and the number density of small loops, and the density without them.

        :attr:`density` includes their length, which after irradiation may exceed that of all other
        lines. The result also has a `table` of the loops, and one of their `classes`.

        Parameters
        ----------
        max_diameter : length, optional
            Diameter below which a closed line is a small loop, in :attr:`units`. By default 25 nm,
            or 11 px if that is more. If loops were fitted to a series of images, all of them count.

        Examples
        --------
        >>> from hyperspy_stereo import DislocationNetwork
        >>> square = [[0, 0, 0], [5, 0, 0], [5, 5, 0], [0, 5, 0], [0, 0, 0]]
        >>> DislocationNetwork(square, [0] * 5, units="nm").small_loops().diameters.round(1)
        array([6.4])
        """
        from hyperspy_stereo.lines.loops import measure_small_loops

        return measure_small_loops(self, max_diameter)

    def _in_space(self, wanted: str) -> Self:
        from hyperspy_stereo.lines.selection import lines_in_space

        return lines_in_space(self, wanted)

    def _frame_of(self, foil: FoilOrientation | None) -> CrystalFrame | None:
        from hyperspy_stereo.lines.orientation_frames import in_views

        return self.crystal_frame if foil is None else CrystalFrame.of_foil(in_views(foil, self))

    # Views -----------------------------------------------------------------------------------

    def reproject(self, incidence: ArrayLike) -> list[np.ndarray]:
        """Draw the lines into a view, for checking against an image that was not used.

        Parameters
        ----------
        incidence : (theta_x, theta_y)
            mrad, in the frame of the (rectified) images, such as one row of :attr:`incidence`.

        Returns
        -------
        list of numpy.ndarray
            (n, 2) polylines, x, y in pixels of that view.

        Raises
        ------
        ValueError
            If `incidence` is not one pair of angles, or the geometry is "tilt" and the shape of
            the images is not known (it gives the tilt axis).
        """
        require_depths(self, "reproject()")
        if np.shape(incidence) != (2,):
            raise ValueError(
                "Give the incidence of one view, (theta_x, theta_y) in mrad; shape "
                f"{np.shape(incidence)} was given."
            )
        xyz = self.points / self.pixel_size
        return self.split_by_line(self.view_geometry.project(xyz, incidence))

    def refine(
        self,
        views: ArrayLike,
        incidence: ArrayLike | None = None,
        azimuth: float = 0.0,
        show_progressbar: bool = False,
    ) -> Self:
        """Fit the depths to `views`: `lines.fit.refined_network.refine_network`."""
        from hyperspy_stereo.lines.fit.refined_network import refine_network

        if hasattr(views, "inspect") or incidence is None:
            raise TypeError(
                "lines.refine() takes images and their incidences. To fit lines to their scan, "
                "call s.refine(lines); for a series of images, call lines.refine_region(roi)."
            )
        return refine_network(
            self._in_space("refine()"), views, incidence, azimuth, show_progressbar
        )

    def compare(self, tomogram: Any) -> pd.DataFrame:
        """Measure how far each line is from the ridge of a tomogram of the same tilt series.

        Parameters
        ----------
        tomogram : signal
            From ``series.tomogram()`` or ``series.place_tomogram()``.

        Returns
        -------
        pandas.DataFrame
            A row for each line, in :attr:`units`: `line`, `length`; `on_ridge`, the fraction of
            its points with a ridge within 5 voxels sideways and 14 in depth; of these the medians
            of the shortest `distance`, and of the line's offset in `depth` and `sideways` (to the
            right of its direction, in the image); and its own `sigma` of the depth.

        Raises
        ------
        ValueError
            If the tomogram lacks the axes z, y, x, or only one of the two is calibrated.
        """
        from hyperspy_stereo.lines.tomogram_table import compare_with_tomogram

        return compare_with_tomogram(self._in_space("compare()"), tomogram)

    @property
    def image_centre(self) -> tuple[float, float]:
        """Centre (x, y) of the images, px; a tilt axis runs through it."""
        return self.view_geometry.centre

    @property
    def views(self) -> tuple[MatchedLines, ...]:
        """Points of the lines in each view, px: what was given, else as the views show them."""
        if self._views or len(self.incidence) < 2:
            return self._views
        seen, size = self.view_geometry, self.pixel_size
        xyz, per_depth = self.points / size, seen.disparity_per_depth
        values = xyz[:, 2] * per_depth, self.sigma / size * per_depth, self.confidence
        status = np.full(len(xyz), MatchStatus.MATCHED, np.uint8)
        shown = enumerate(seen.project(xyz))
        return tuple(MatchedLines(v, xy, *values, self.line_index, status) for v, xy in shown)

    @views.setter
    def views(self, views: Sequence[MatchedLines]) -> None:
        self._views = tuple(views)

    def disparity_map(self, view: int = 0, width: float = 3.0) -> np.ndarray:
        """Disparity of the matched points of a view, drawn along their chains.

        Parameters
        ----------
        view : int
            Number of the view. Default 0, the left one of a pair.
        width : float
            Width of the drawn lines, 0 to 100 px. Default 3, so that the pixels of a mask next to
            the centre line have values too.

        Returns
        -------
        numpy.ndarray
            (H, W), px, in the grid of that view; NaN where nothing was matched.

        Raises
        ------
        ValueError, TypeError
            If the network has no matches of that view, view or width are out of range or no
            numbers, or the shape of the images is not known.
        """
        require_depths(self, "disparity_map()")
        views = self.views
        if isinstance(view, bool | np.bool_) or not isinstance(view, Integral):
            raise TypeError(
                f"view is the number of a view, 0 to {len(views) - 1}; {view!r} was given."
            )
        if not 0 <= view < len(views):
            raise ValueError(
                f"There are matched points of {len(views)} views; view {view!r} is not among them."
            )
        if self.image_shape is None:
            raise ValueError(
                "The shape of the images is not known: make the network with "
                "image_shape=(rows, columns)."
            )
        # Drawing takes time and memory with the square of the width.
        if not 0 <= as_number(width, "width", "px") <= 100:
            raise ValueError(f"width is that of a drawn line, 0 to 100 px; {width!r} was given.")
        match = views[int(view)]
        return drawn_along(match.points, match.disparity, match.line, self.image_shape, width)

    # Output ----------------------------------------------------------------------------------

    def to_dataframe(self) -> pd.DataFrame:
        """Table of the points: line, x, y, z, sigma (in :attr:`units`) and confidence.

        Where the crystal is known, u, v, w are the same points in units of its axes. For lines of
        a scan, x and y are those in its rotated views, and scan_x and scan_y those in its images.
        """
        import pandas as pd

        table = pd.DataFrame(self.points, columns=["x", "y", "z"])
        table.insert(0, "line", self.line_index)
        table["sigma"], table["confidence"] = self.sigma, self.confidence
        table.loc[lacks_depth(self), ["z", "sigma"]] = np.nan
        if self.crystal_frame is not None and self.units in METRES and has_depths(self):
            in_nm = table[["x", "y", "z"]].to_numpy() * METRES[self.units] / METRES["nm"]
            table[["u", "v", "w"]] = in_nm @ np.linalg.inv(self.crystal_frame.cell)
        if self.view_geometry.is_rotated_scan:
            table[["scan_x", "scan_y"]] = self.view_geometry.upright(self.points[:, :2])
        table.attrs["units"] = self.units
        return table

    def __len__(self) -> int:
        return self.n_lines

    def __repr__(self) -> str:
        from hyperspy_stereo.lines.summary import summary_text

        return printable(summary_text(self))

    def split_by_line(self, values: np.ndarray) -> list[np.ndarray]:
        """Split an array with a row for each point into one array for each line."""
        if len(values) == 0:
            return []
        values = np.asanyarray(values)
        starts = np.flatnonzero(np.diff(self.line_index)) + 1
        return [values[start:stop] for start, stop in pairwise([0, *starts.tolist(), len(values)])]


#: Any class of lines; a function that is given one returns the same.
AnyLines = TypeVar("AnyLines", bound=LineSet)


def drawn_along(
    points: np.ndarray,
    values: np.ndarray,
    line: np.ndarray,
    shape: tuple[int, int],
    width: float = 3.0,
) -> np.ndarray:
    """Values along lines drawn into an image, NaN elsewhere; the nearer centre line wins."""
    image = np.full(shape, np.nan)
    if len(points) == 0:
        return image
    # Samples about half a pixel apart, but none across a gap of more than 3 px.
    gap = np.linalg.norm(np.diff(points, axis=0), axis=1)
    joined = (line[1:] == line[:-1]) & (gap <= 3.0)
    pieces = np.where(joined, np.maximum(np.ceil(gap / 0.5), 1), 1).astype(np.int64)
    start = np.repeat(np.arange(len(gap)), pieces)
    t = (np.arange(len(start)) - np.repeat(np.cumsum(pieces) - pieces, pieces)) / pieces[start]
    xy = np.vstack([points[start] + t[:, None] * np.diff(points, axis=0)[start], points[-1:]])
    value = np.append(values[start] + t * np.diff(values)[start], values[-1])

    reach = int(np.ceil(width / 2))
    dx, dy = (grid.ravel() for grid in np.meshgrid(*2 * [np.arange(-reach, reach + 1)]))
    column = np.rint(xy[:, :1]).astype(np.int64) + dx
    row = np.rint(xy[:, 1:]).astype(np.int64) + dy
    distance = np.hypot(column - xy[:, :1], row - xy[:, 1:])
    # A quarter of a pixel more reaches between the samples.
    use = (distance <= width / 2 + 0.25) & (column >= 0) & (column < shape[1])
    use &= (row >= 0) & (row < shape[0])
    flat, distance = (row * shape[1] + column)[use], distance[use]
    # Of the candidates of a pixel the nearest is written last.
    order = np.argsort(-distance, kind="stable")
    image.ravel()[flat[order]] = np.broadcast_to(value[:, None], use.shape)[use][order]
    return image
