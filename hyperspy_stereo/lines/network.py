"""The result of a reconstruction: dislocation lines in space."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from numbers import Integral
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.files.paths import path_to_read, path_to_write
from hyperspy_stereo.geometry.affine import affine_scale, apply_affine, as_affine
from hyperspy_stereo.geometry.pixel_size import METRES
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
from hyperspy_stereo.lines.matching.combining import network_from_matches
from hyperspy_stereo.lines.record.labels import find_numbered_lines, set_labels
from hyperspy_stereo.lines.series.agreement import warn_if_failed
from hyperspy_stereo.lines.series.depthless import is_planar, lacks_depth, require_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.threading_foil import occupied_thickness, reliable_surfaces
from hyperspy_stereo.records.doubts import Doubt, doubt_of
from hyperspy_stereo.records.provenance import WithProvenance, note_rescaling
from hyperspy_stereo.records.warning_classes import (
    WarningLog,
    set_warnings,
    warnings_of,
)
from hyperspy_stereo.runtime.code_pages import printable

if TYPE_CHECKING:
    import networkx as nx
    import pandas as pd
    from hyperspy.signals import Signal2D
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.crystallography.lines import CrystalLines
    from hyperspy_stereo.lines.contrast_match import Match
    from hyperspy_stereo.lines.fit.refine import RefinedLines
    from hyperspy_stereo.lines.loops import SmallLoops
    from hyperspy_stereo.lines.record.field_map import FieldMap
    from hyperspy_stereo.lines.record.source_images import SourceImages
    from hyperspy_stereo.lines.series.record import Series
    from hyperspy_stereo.scan.cleaning.overview import ScanOverview
    from hyperspy_stereo.scan.indexing.picture import IndexedPattern
    from hyperspy_stereo.signals.scan import Diffraction4DStereo
    from hyperspy_stereo.signals.view_stack import ViewStack
    from hyperspy_stereo.topology.result import NetworkTopology
    from hyperspy_stereo.widgets.inspector.series_inspector import SeriesInspector
    from hyperspy_stereo.widgets.line_editor import LineEditor

SIMULATION_SUFFIXES = (".ca", ".data")  # formats of other programs, in units of the crystal


class DislocationNetwork(Calibrated, WithProvenance):
    """Dislocation lines in space, with the error of every point and what was left out.

    Usually made by ``DislocationMap.reconstruct()``, by :meth:`from_matches` or by :meth:`load`.
    Coordinates: x to the right and y down in the (rectified) images, z along the beam, origin at
    the centre of the first pixel and at zero disparity. Only differences of z are measured.

    Parameters
    ----------
    points : array-like of shape (N, 3)
        x, y, z in `units`, ordered along the lines.
    line_index : array-like of shape (N,)
        Number of the line of each point: 0, 1, 2, ..., contiguous.
    sigma : array-like of shape (N,), optional
        1-sigma of z in `units`; zeros by default.
    confidence : array-like of shape (N,), optional
        Probability that the point is matched correctly, 0..1; ones by default.
    units : str
        Unit of the coordinates; "px" if there is no calibration.
    pixel_size : float
        Units per pixel of the images.
    geometry : {"tiltless", "tilt"}
        How the views were made; :meth:`reproject` needs it.
    incidence : array-like of shape (V, 2), optional
        Of the views, mrad, in the frame of the images.
    image_shape : (H, W), optional
        Of the views, px.
    to_scan : array-like of shape (2, 3), optional
        Affine map from pixels of the views to pixels of the unrotated scan; identity by default.
    scan_shape : (H, W), optional
        Of the unrotated scan, px; the area for :attr:`density` (else `image_shape`).
    views : sequence of ViewPoints, optional
        Matched points of each view, for :meth:`disparity_map`; by default the lines as seen there.
    rejected : mapping, optional
        ``{reason: (points, length in units)}``.

    Examples
    --------
    >>> network = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0], units="nm")
    >>> network.total_length
    50.0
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
    def seen_by(cls, seen: ViewGeometry, *points: ArrayLike, **rest: Any) -> DislocationNetwork:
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

    @classmethod
    def from_matches(
        cls,
        matches: Sequence[Any],
        offsets: ArrayLike | None = None,
        geometry: str = "tiltless",
        incidence: ArrayLike = (),
        *,
        pixel_size: float = 1.0,
        units: str = "px",
        image_shape: tuple[int, int] | None = None,
        to_scan: ArrayLike | None = None,
        scan_shape: tuple[int, int] | None = None,
        min_confidence: float = 0.5,
        min_length: float | None = None,
        max_gap: float | None = None,
    ) -> DislocationNetwork:
        """Network from matched points; the lines are those of view 0.

        Points are neither smoothed nor moved. A line is cut where its disparity jumps; a closed one
        ends at its first point. What was left out is listed in :attr:`rejected`.

        Parameters
        ----------
        matches : sequence of MatchedLines
            One for each view, as :func:`~hyperspy_stereo.lines.match_views` returns them.
        offsets : array-like of shape (V, 2), optional
            Where each view shows a feature, px per px of disparity; by default from the incidences.
        geometry, incidence, pixel_size, units, image_shape, to_scan, scan_shape
            As for the class; incidences are needed.
        min_confidence : float
            Least probability that a point is matched correctly. Default 0.5.
        min_length, max_gap : float, optional
            Shortest line, and longest gap that a line steps over, in `units`. Default 10 and 6 px.

        Raises
        ------
        ValueError
            If there is not one match for each view, or a setting is out of range.
        """
        if np.size(incidence) == 0:
            raise ValueError(
                "Depth needs the incidences of the views: incidence=(views, 2) in mrad."
            )
        size = as_number(pixel_size, "pixel_size", "units per pixel")
        if size <= 0:
            raise ValueError(f"pixel_size must be positive; {pixel_size!r} was given.")
        seen = ViewGeometry(
            as_incidence(incidence),
            check_geometry(geometry),
            as_shape(image_shape),
            size,
            units,
            as_affine(to_scan),
            as_shape(scan_shape),
        )
        return network_from_matches(
            cls, matches, seen, offsets, min_confidence, min_length, max_gap
        )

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

    def replaced(self, **changes: Any) -> DislocationNetwork:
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
        pixel_size: float | None = None,
        stereo_angle: float | None = None,
        units: str | None = None,
    ) -> DislocationNetwork:
        """Return the result as it would be with a corrected calibration.

        Parameters
        ----------
        pixel_size : float, optional
            True size of a pixel of the views, in `units`.
        stereo_angle : float, optional
            True angle between the outermost views, degrees; depths and their errors follow it.
        units : str, optional
            "px" or a length such as "nm". Without `pixel_size`, all lengths are converted.

        Notes
        -----
        A thickness that was set in a unit of length stays that length; one that ``s.refine()``
        has fitted follows the depths. With another angle, ``fit`` is None. A series of images has
        no stereo angle to correct.

        Examples
        --------
        >>> lines = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0])
        >>> lines.rescale(pixel_size=2.0, units="nm").total_length
        100.0
        """
        from hyperspy_stereo.lines.record.parts import hand_on_rescaled

        if stereo_angle is not None and not kind_of(self).has_views:
            raise ValueError(
                "The depths of a series of images follow from the tilts between all of them, and "
                "not from one stereo_angle. Call reconstruct_series() again with corrected "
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
            log = WarningLog()
            warn_if_failed(network.series.agreement)
            others = [
                text for text in warnings_of(network) if doubt_of(text) != Doubt.TILT_CHECK_FAILED
            ]
            set_warnings(network, [*others, *log.messages])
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
        if len(self.points) == 0 or is_planar(self):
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
        "boundary" is the edges and fringes of straight boundaries. From a light field also "kept,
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
    ) -> DislocationNetwork:
        """Return a part of the network, which has all its tables, figures and views.

        Parameters
        ----------
        points : (N,) array_like of bool, optional
            Whether to keep each point. The remaining lines are numbered anew.
        lines : int or sequence of int, optional
            In place of `points`, the numbers that figures print. These lines keep their numbers.

        Examples
        --------
        >>> network.keep(lines=[3, 7, 12]).dislocation_table()  # doctest: +SKIP
        """
        from hyperspy_stereo.lines.selection import selected_lines, selected_part

        if lines is not None and points is None:
            part = selected_lines(self, find_numbered_lines(self, lines))
        elif points is not None and lines is None:
            part = selected_part(self, points)
        else:
            raise TypeError("Give either one bool for each point, or numbers, as lines=[3, 7].")
        part.note_edit(f"keep: {len(part.points)} of {len(self.points)} points")
        return part

    def with_min_probability(self, min_probability: float) -> DislocationNetwork:
        """Return the network of a series with another threshold for its vectors, without a new fit.

        Parameters
        ----------
        min_probability : float
            Probability from which a line is given its Burgers vector, from 0 to 1. Vectors that
            were set by hand stay.

        Examples
        --------
        >>> network.with_min_probability(0.9).slip_table()  # doctest: +SKIP
        """
        from hyperspy_stereo.series.by_hand.threshold import with_min_probability

        return with_min_probability(self, min_probability)

    def edit(self, pair: ViewStack | None = None, path: str | Path | None = None) -> LineEditor:
        """Correct the lines by hand over the `pair` that they were found in, as ``maps.edit()``.

        For the lines of a scan, use ``s.inspect(lines)``.
        """
        from hyperspy_stereo.widgets.inspector.opening import open_editor

        return open_editor(pair, self, path)

    def inspect(
        self,
        scans: Sequence[Diffraction4DStereo | Signal2D] | ViewStack,
        path: str | Path | None = None,
        show_progressbar: bool | None = None,
    ) -> SeriesInspector:
        """Correct the lines of a series on all its scans or images, and decide their vectors.

        Lines from a segmented detector are corrected on the `StereoPair` of its segments; if they
        were matched, that opens :meth:`edit`.

        Parameters
        ----------
        scans : list of Diffraction4DStereo or of Signal2D, or StereoPair
            The scans or the images that ``reconstruct_series`` got, in any order. They may be
            loaded anew.
        path : str or Path, optional
            A ``.json`` file that receives each correction; those in it are repeated first.
        show_progressbar : bool, optional

        Returns
        -------
        SeriesInspector
            Shown at the end of a cell. Its `lines` are the result, and its `code` repeats it.

        Raises
        ------
        ValueError
            If the lines are neither of a series nor of segments, or a scan or image is missing.
        """
        from hyperspy_stereo.widgets.inspector.opening import open_inspector

        return open_inspector(scans, self, path, show_progressbar)

    # Density ---------------------------------------------------------------------------------

    @property
    def foil_thickness(self) -> float:
        """Thickness for :attr:`density`, in :attr:`units`.

        As set by :meth:`set_foil_thickness`; else, for a scan, the mean that the U-Net has seen
        where it searched, for a series that between the fitted faces, and for a tilted
        pair that between the textures of both faces, if they are clear; else between the ends of
        the lines that thread the foil, if at least four agree; else the extent in depth without
        outliers, often too small.
        """
        from hyperspy_stereo.lines.density import measured_thickness

        if (known := self._foil_thickness or measured_thickness(self)) is not None:
            return known[0]
        if is_planar(self):
            return np.nan
        surfaces = reliable_surfaces(self)
        return occupied_thickness(self.points[:, 2]) if surfaces is None else surfaces.thickness

    @property
    def foil_thickness_error(self) -> float | None:
        """1-sigma of a thickness that was set, in :attr:`units`; None if none was."""
        return None if self._foil_thickness is None else self._foil_thickness[1]

    def set_foil_thickness(self, thickness: float, error: float = 0.0) -> DislocationNetwork:
        """Set the thickness of the foil and its 1-sigma, in :attr:`units`; returns this network.

        Raises
        ------
        ValueError, TypeError
            If the thickness is not a positive number, or the error is negative or not finite.
        """
        depth = float(np.ptp(np.quantile(self.points[:, 2], [0.1, 0.9]))) if len(self.points) else 0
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

        One reflection hides the lines with g·b = 0. So :attr:`density` is divided by the fraction
        of the crystal's Burgers vectors that it shows, which assumes that equivalent ones are
        equally frequent. The interval covers chance in that fraction among the few lines of the
        field, missed and false lines, and the thickness. NaN unless the lines were found or refined
        with a known crystal and reflection. For a series, the fraction is that which any of its
        reflections shows, and the volume that which all its scans share. A series of scans also
        allows for the length that it usually misses. The interval is that of measuring this area;
        :attr:`density_error` has the error of sampling the specimen.
        """
        from hyperspy_stereo.lines.density import density_of_all_lines

        return density_of_all_lines(self)

    @property
    def density_units(self) -> str:
        """Unit of :attr:`density`."""
        return "m^-2" if self.units in METRES else f"{self.units}^-2"

    def small_loops(self, max_diameter: float | None = None) -> SmallLoops:
        """Return the diameters and the number density of small loops, and the density without them.

        :attr:`density` includes their length, which after irradiation may exceed that of all other
        lines. The result also has a `table` of the loops, and one of their `classes`.

        Parameters
        ----------
        max_diameter : float, optional
            Diameter below which a closed line is a small loop, in :attr:`units`. By default 25 nm,
            or 11 px if that is more. If loops were fitted to a series of images, all of them count.

        Examples
        --------
        >>> square = [[0, 0, 0], [5, 0, 0], [5, 5, 0], [0, 5, 0], [0, 0, 0]]
        >>> DislocationNetwork(square, [0] * 5, units="nm").small_loops().diameters.round(1)
        array([6.4])
        """
        from hyperspy_stereo.lines.loops import measure_small_loops

        return measure_small_loops(self, max_diameter)

    def in_crystal(
        self, foil: FoilOrientation | None = None, lateral: float | None = None
    ) -> CrystalLines:
        """Directions, habit planes, Burgers vectors: `crystallography.lines.crystal_lines`.

        The lines of a series need no `foil`.
        """
        from hyperspy_stereo.crystallography import crystal_lines
        from hyperspy_stereo.lines.orientation_frames import measured_orientation

        in_space = self._in_space("in_crystal()")
        return crystal_lines(
            in_space, measured_orientation(self) if foil is None else foil, lateral
        )

    def topology_score(
        self,
        reference: DislocationNetwork | Sequence[ArrayLike] | None = None,
        *,
        tolerance: tuple[float, float] | None = None,
    ) -> NetworkTopology:
        """Say what the lines have lost, cut, falsely joined and added, compared with a reference.

        Without a reference the lines are only described. To score them without a truth, call
        ``topology_score()`` of their scan, pair or map.

        Parameters
        ----------
        reference : DislocationNetwork or list of array-like of shape (n, 3), optional
            The truth, or another result of the same field. Arrays are in :attr:`units`, with x and
            y as in the scan or as in :attr:`lines`, whichever fits better. A common offset in depth
            does not count.
        tolerance : (float, float), optional
            Distances in the image and in depth within which two lines are the same, in
            :attr:`units`. By default 3 px, and 12 % of the extent of the reference in depth.

        Returns
        -------
        NetworkTopology
            Its `similarity` is 1 for the reference itself, and near its `chance` for unrelated
            lines. `differences` and ``plot()`` say where the two differ.

        Examples
        --------
        >>> ring = [[0, 0, 0], [9, 0, 2], [9, 9, 4], [0, 0, 0]]
        >>> score = DislocationNetwork(ring, [0] * 4).topology_score([ring])
        >>> score.similarity, score.n_loops
        (1.0, 1)
        """
        from hyperspy_stereo.crystallography import score_topology

        return score_topology(self._in_space("topology_score()"), reference, tolerance)

    def line_table(self, foil: FoilOrientation | None = None) -> pd.DataFrame:
        """Return a row for each line; lengths are in :attr:`units`, and angles in degrees.

        Columns: `line`, `length`, its middle `x`, `y`, `z`, `z_min` and `z_max`; `azimuth` (0 is
        right, 90 down), `inclination` and `direction_error` of a straight line through it; median
        `sigma` and mean `confidence`; and `diameter` and `diameter_error` of any loops. Lines
        of a scan begin with `scan_x`, `scan_y` and `scan_azimuth`, as its images show them; `x`,
        `y` and `azimuth` are those in its rotated views. With a `foil`, or after
        ``calibrate_crystal`` or ``combine_reflections``, also `direction` [uvw], `plane` (hkl),
        `plane_error`, `burgers` and `character` (0 for a screw). After ``s.refine()`` also
        `support`, a line's measured contrast over its simulated one, which is about 1 if it is
        there; whether it is `refuted`; the signed `g_dot_b` with its `g_dot_b_probability`; and
        `loop`, "interstitial" or "vacancy" for a closed line whose vector leaves its plane. Where
        only g·b is known, `candidates` lists the vectors with their probabilities, and `next_g`
        names the reflection that would decide. Once lines were deleted in the inspector, `label` is
        the number that figures print, and `line` remains the index. A notebook shows the most
        important columns first, with their units.

        A line with a vector has the `plane` of :meth:`dislocation_table`. For a series of images, a
        vector whose sign is open is given as "±1/2[110]".
        """
        from hyperspy_stereo.crystallography import line_table

        return line_table(self, self._frame_of(foil))

    def contrast_table(self) -> pd.DataFrame:
        """Return for each line of a series how each reflection shows it, and its vector.

        A column for each g says "strong", "visible", "residual" or "invisible", whatever the vector
        is. A line cannot be judged if it is "overlapped" by another, "not in view", in a "bend
        contour", in a "faint area" where no line shows, or "unclear".
        :meth:`evidence_table` is the short form for a paper. `measured` is the g·b that
        the contrast of that scan alone gives, and `g·b` is that of the line's vector; either is NaN
        if it is unsure. `probability` is that of the likeliest vector, which is named in `burgers`
        if it is probable enough and contradicts no junction; else `candidates` lists the likeliest.
        `doubt` says what speaks against a line. Once a vector was set by hand, `chosen_by` says
        "hand", "conservation" (it follows from that) or "fit". Once a verdict was given by hand,
        `overruled` names its column.

        `vectors` is the smallest probable set, and `class` that of :meth:`class_table`, each with a
        probability. `basis` says whether extinctions decide, or strength and side of the contrast.

        Where scans or images share a g, their columns also have their number, counted from 1. For
        a series of images, a vector whose sign is open is given as "±1/2[110]". Its `probability`
        is that of both signs together, and its `g·b` is NaN unless it is 0. Without a fit of the
        contrast, no g·b is `measured`. An image without a known g is named "(?)".
        """
        from hyperspy_stereo.crystallography import contrast_table

        return contrast_table(self)

    def evidence_table(
        self,
        lines: int | Sequence[int] | None = None,
        *,
        indices: Sequence[int] | None = None,
        path: str | Path | None = None,
        answers: bool = False,
    ) -> pd.DataFrame:
        """Return the table of g·b for a paper, with one column for each reflection of a series.

        Parameters
        ----------
        lines : int or sequence of int, optional
            Numbers of the lines, as figures print them; by default all lines.
        indices : sequence of int, optional
            Scans or images that get a column each, counted from 0. By default each known
            reflection has a column, with the median verdict of its images.
        path : str or Path, optional
            A ``.csv`` or ``.tex`` file that receives the table. The LaTeX needs no package.
        answers : bool
            Whether `vectors`, `class` and `basis` of :meth:`contrast_table` follow. They always do
            if a line has no depth.

        Returns
        -------
        pandas.DataFrame
            The number of each `line`; its vector `burgers`, or "undecided", or "none fits"; the
            `probability` of that vector; and entries such as "invisible (0)", which are the
            verdict on the contrast and the g·b of the vector. An asterisk marks what was set by
            hand, † a reflection whose images disagree, and ! a verdict that contradicts the
            vector.

        Raises
        ------
        ValueError
            If the lines are not those of ``reconstruct_series``, or no line has one of the numbers.

        Examples
        --------
        >>> network.evidence_table([0, 3], path="evidence.tex")  # doctest: +SKIP
        """
        from hyperspy_stereo.crystallography import tabulate_evidence

        return tabulate_evidence(self, lines, indices, path, answers)

    def class_table(self) -> pd.DataFrame:
        """Return the `lines`, `length` and `fraction` of each class of Burgers vectors in a series.

        A `class` is such as "<a>", "<c>" and "<c+a>", or "1/2<111>" and "<100>". It is often
        decided where the vector is not. The last row has the "undecided" lines. The `density` is
        NaN without a thickness. Lines without depths count with their length in the image, and
        for the density with 4/π times that. Those of an image that is not placed are left out.
        """
        from hyperspy_stereo.crystallography import tabulate_classes

        return tabulate_classes(self)

    def fault_table(self) -> pd.DataFrame:
        """Return a row for each fault candidate or boundary that a series of images shows.

        `kind` is "fault", or "boundary" for a region that crosses the field. Each fault has the
        `status` "candidate": it is often no stacking fault, or is not at its depth.
        `x`, `y` and `z` are its middle. Its `area` is that in the image if there are
        no tilts. `plane` is given where one close-packed plane fits the images. `partials` are the
        lines along a candidate. :meth:`plot_scans` draws the outlines.
        """
        from hyperspy_stereo.crystallography import tabulate_faults

        return tabulate_faults(self)

    def dislocation_table(self) -> pd.DataFrame:
        """Return a row for each whole dislocation, however often others cross it.

        `lines` are its pieces as the figures number them, and `burgers` holds for that order.
        `plane` (hkl) contains both the vector and the line; it is "" unless one simple plane fits.
        `plane_error` is one sigma of its angle about b, and `off_plane` the angle from the nearest
        glide plane, in degrees. `glide` is "in plane" if that is clearly below 10°, "out of plane"
        if clearly above, as after climb, cross-slip or locking, and else "unknown", as for screws.
        `screw` and `edge` are the fractions of the length within 30° of those characters.
        """
        from hyperspy_stereo.crystallography import dislocation_table

        return dislocation_table(self._in_space("dislocation_table()"))

    def slip_table(
        self, *others: DislocationNetwork, load: ArrayLike | None = None
    ) -> pd.DataFrame:
        """Return the `lines`, `length`, `fraction` and `density` of each slip system.

        `burgers` stands for both signs, and is "unknown" in the last row. `plane` is that of
        :meth:`dislocation_table`. The rows add up to :attr:`density`. `density_error` is one sigma,
        from the number of lines and the thickness.

        Parameters
        ----------
        *others : DislocationNetwork
            Further areas. Those whose lattices lie within 5° in their first images are pooled as
            one `grain`, in the indices of its first area, with the error from their scatter if that
            is larger. Each other grain gets rows of its own, and `areas` lists its networks.
        load : array-like, optional
            Direction [uvw] of a uniaxial load, or one for each grain; it adds the `schmid` factor.
        """
        from hyperspy_stereo.crystallography import slip_table

        return slip_table(
            [
                each._in_space("slip_table()") if isinstance(each, DislocationNetwork) else each
                for each in (self, *others)
            ],
            load,
        )

    def junction_table(self) -> pd.DataFrame:
        """Return a row for each place at which lines meet, with the `reaction` between them.

        `kind` is "crossing" if all lines go on with their own vectors and, in a series, without a
        kink. Else it is "Lomer", "Hirth", "glissile", "coplanar" or "<100>", or just "junction" if
        the crystal has no name for it, or vectors or planes are unsure. A doubtful node of
        micrographs, or a knot of more than four arms, is "unresolved". `x`, `y`, `z` and `lines`
        are those of the figures. The product is the lock, the arm along both glide planes, or the
        longest vector; else the shortest arm. "?" is an unknown vector. `balanced` says whether the
        vectors add up, and is missing (``pandas.NA``) unless all are known with their signs.
        """
        from hyperspy_stereo.crystallography import junction_table

        return junction_table(self._in_space("junction_table()"))

    def open_places(self) -> pd.DataFrame:
        """Return the places at which the network of a series does not conserve b.

        No dislocation ends within a crystal, so a line is missing or wrong at each of them. `x`,
        `y`, `z` and `lines` are those of the figures. `missing` is the vector of a line that would
        close the place, leading away from it, or "?". The table follows the corrections that are
        made in :meth:`inspect`.
        """
        from hyperspy_stereo.crystallography import open_places

        return open_places(self._in_space("open_places()"))

    def graph(
        self, foil: FoilOrientation | None = None, min_probability: float = 0.5
    ) -> nx.MultiGraph:
        """Return the nodes of the network and the segments between them.

        Most lines that touch in the image do not meet. Each junction therefore has a `probability`,
        from the depths and the shape of its arms, which was calibrated on simulated foils.

        Parameters
        ----------
        foil : FoilOrientation, optional
            Gives planes their indices; not needed after ``combine_reflections``.
        min_probability : float
            Lines stay apart where a junction is less probable than this.

        Returns
        -------
        networkx.MultiGraph
            Nodes have a `position`, its `sigma` in depth, and a `kind`: "junction", "surface",
            "free", "edge" (of the images), or "loop" for one point of a closed line. Edges have
            `points`, `lines`, `length`, `direction`, `normal`, `plane`, `character`, `burgers` and
            `burgers_uvw`, which holds for the sense away from the node `start` and is NaN for ±b.
            ``graph.graph["loops"]`` lists `centre`, `diameter`, `normal` and `plane` of each loop.
            A series calls a node "crossing" if its lines keep their vectors and their directions,
            and "unresolved" if micrographs leave it doubtful, or show more than four arms.

        Examples
        --------
        >>> ends = [40, 0, 9], [0, 40, 0], [-30, -30, 0]
        >>> arms = [np.linspace([0, 0, 0], end, 30) for end in ends]
        >>> graph = DislocationNetwork(np.vstack(arms), np.repeat([0, 1, 2], 30)).graph()
        >>> [degree for node, degree in graph.degree if graph.nodes[node]["kind"] == "junction"]
        [3]
        """
        from hyperspy_stereo.crystallography import network_graph

        return network_graph(self._in_space("graph()"), self._frame_of(foil), min_probability)

    def planes(self, foil: FoilOrientation | None = None) -> pd.DataFrame:
        """Return a row for each flat boundary, twin or fault that crosses the images.

        Columns: a point `x`, `y`, `z` in its middle; the unit normal `normal_x`, `normal_y`,
        `normal_z` and its cautious `normal_error`, and the `inclination` to the image plane, in
        degrees; `plane` (hkl) if a `foil` is known; the numbers of the `lines_in` it and
        `lines_ending` at it. ``plot(planes=True)`` draws them.

        Raises
        ------
        ValueError
            If the network keeps no images: it was not made by ``reconstruct()``, or was read from
            another format than ``.npz``.
        """
        from hyperspy_stereo.crystallography import plane_table

        return plane_table(self._in_space("planes()"), self._frame_of(foil))

    def _in_space(self, wanted: str) -> DislocationNetwork:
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
    ) -> DislocationNetwork:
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

    def refine_region(
        self,
        roi: Any = None,
        convergence_angle: float | None = None,
        *,
        collection_angle: float | None = None,
        show_progressbar: bool | None = None,
        device: str | None = None,
    ) -> DislocationNetwork:
        """Fit the contrast of bright-field STEM images in a region, starting from these lines.

        Parameters
        ----------
        roi : hyperspy.roi.RectangularROI, optional
            Region of the first image, in x and y of :attr:`points`; by default the whole field.
        convergence_angle, collection_angle : float, optional
            Semi-angles of the probe and of the detector in mrad; by default the recorded ones.
        show_progressbar : bool, optional
            Whether to show the progress.
        device : str, optional
            Where the detector of lines runs, such as "cpu" or "cuda".

        Returns
        -------
        DislocationNetwork
            The lines of the region, in the frame of this network.
        """
        from hyperspy_stereo.series.micrographs.refining import refine_region

        return refine_region(
            self._in_space("refine_region()"),
            roi,
            convergence_angle,
            collection_angle,
            show_progressbar,
            device,
        )

    def compare(self, tomogram: Any) -> pd.DataFrame:
        """Measure how far each line is from the ridge of a tomogram of the same series.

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
        if self.crystal_frame is not None and self.units in METRES and not is_planar(self):
            in_nm = table[["x", "y", "z"]].to_numpy() * METRES[self.units] / METRES["nm"]
            table[["u", "v", "w"]] = in_nm @ np.linalg.inv(self.crystal_frame.cell)
        if self.view_geometry.is_rotated_scan:
            table[["scan_x", "scan_y"]] = self.view_geometry.upright(self.points[:, :2])
        table.attrs["units"] = self.units
        return table

    def save(self, path: str | Path, overwrite: bool = True) -> Path:
        """Write the network; the suffix gives the format.

        ``.npz`` keeps everything, ``.vtp`` (ParaView) and ``.csv`` all but the images. ``.ca``
        (OVITO) keeps points, lines and Burgers vectors; ``.data`` (ParaDiS, ExaDiS) has fewer
        nodes, which are moved into slip planes.
        """
        from hyperspy_stereo.lines.network_files import SUFFIXES, save_network

        path, suffix = path_to_write(path, SUFFIXES + SIMULATION_SUFFIXES, overwrite)
        if suffix in SIMULATION_SUFFIXES:
            from hyperspy_stereo.crystallography import export_network

            return export_network(self._in_space(f"A {suffix} file"), path, suffix)
        if suffix == ".vtp":
            require_depths(self, "A .vtp file")
        return save_network(self, path, overwrite)

    @classmethod
    def load(cls, path: str | Path) -> DislocationNetwork:
        """Read what :meth:`save` wrote: `lines.network_files.load_network`."""
        from hyperspy_stereo.lines.network_files import SUFFIXES, load_network

        log = WarningLog()
        path, suffix = path_to_read(path, SUFFIXES + SIMULATION_SUFFIXES)
        if suffix in SIMULATION_SUFFIXES:
            from hyperspy_stereo.crystallography import import_network

            return log.added_to(import_network(cls, path, suffix), "load")
        return log.added_to(load_network(cls, path), "load")

    def plot(self, colour: str = "depth", backend: str = "ipyvolume", **kwargs: Any) -> Any:
        """Show the lines with depths in their foil; those of images without tilts, on an image.

        Parameters
        ----------
        colour : {"depth", "sigma", "confidence", "line", "burgers", "character", "support"}
            What the colours mean; "burgers" needs ``crystal``, "character" known vectors, and
            "support" refined lines.
        backend : {"ipyvolume", "matplotlib", "k3d"}
            Figures for a notebook (k3d is optional), or a static picture.
        **kwargs
            ``images``, ``crystal``, ``volume`` (a tomogram), ``planes``, ``numbers``; for
            matplotlib ``ax``, ``figsize`` and ``cmap``; and others of
            :func:`hyperspy_stereo.plotting.network_scene.plot_network`.

        Returns
        -------
        hyperspy_stereo.widgets.view3d.View3D, matplotlib.figure.Figure or k3d.plot.Plot
            By the backend. A view has ``save_png`` and ``save_html``.
        """
        from hyperspy_stereo.plotting.network_scene import plot_network

        if is_planar(self):
            return self.plot_overlay(kwargs.get("ax"), colour)
        return plot_network(self._in_space("plot()"), colour=colour, backend=backend, **kwargs)

    def plot_overlay(
        self,
        ax: Axes | None = None,
        colour: str = "depth",
        vectors: bool = True,
        figsize: tuple[float, float] | None = None,
    ) -> Axes:
        """Draw the numbered lines on their image, with arrows for their sense and for g.

        The image is the refocused one of a scan, the left one of a pair, or the first of a series
        of images as it was fitted. All else is vector graphics in the style of ``rcParams``, when
        ``ax.figure`` is saved as PDF or SVG.

        Parameters
        ----------
        ax : matplotlib.axes.Axes, optional
            Axes to draw into; by default those of a new figure.
        colour : str
            "depth"; with known vectors also "burgers", or "character", their angle to the line at
            each point. Or one colour, such as "orange". For images whose contrast was not fitted,
            the depth counts from a plane along the foil, through the median of the points.
            A series also has "class", and "vectors" for sets of one or two vectors. Without any
            depths, the default is that of :meth:`plot_scans`.
        vectors : bool
            Whether a label includes the Burgers vector, or g·b where only that is known. Both hold
            for the sense of the arrow. A crowded figure has only numbers, on its longest lines.
        figsize : (float, float), optional
            Width and height of a new figure in inches. Lines and labels follow the font size.

        Raises
        ------
        ValueError
            If the lines keep no image, as after reading ``.csv`` or ``.vtp``.
        """
        from hyperspy_stereo.plotting.annotated import plot_overlay

        return plot_overlay(self, ax, colour, vectors, figsize=figsize)

    def plot_scans(
        self,
        lines: bool = True,
        figsize: tuple[float, float] | None = None,
        indices: Sequence[int] | None = None,
        numbers: bool | Sequence[int] = True,
        colour: str | None = None,
        set_aside: bool = False,
    ) -> Figure:
        """Show the scans or images of a series side by side, with the same numbered lines.

        Parameters
        ----------
        lines : bool
            Whether to draw the lines, which are dotted where they are invisible or residual.
        figsize : (float, float), optional
            Width and height of the figure in inches.
        indices : sequence of int, optional
            Which scans or images to show, counted from 0. By default up to nine, which are spread
            over the series.
        numbers : bool or sequence of int
            Whether the longest lines get their numbers where there is room, or the numbers to
            print. With ``lines=False, numbers=False``, nothing covers the images.
        colour : str, optional
            "burgers", "vectors", "class", or one colour, as in :meth:`plot_overlay`. By default
            it is "burgers", unless sets or classes tell far more lines apart.
        set_aside : bool
            Whether to draw the lines that were taken for curtains, fringes or particles too.

        Raises
        ------
        ValueError
            If the lines are not those of ``reconstruct_series``, or were read from another format
            than ``.npz``.
        """
        from hyperspy_stereo.plotting.annotated import plot_scans

        return plot_scans(
            self,
            lines,
            figsize,
            indices=indices,
            numbers=numbers,
            colour=colour,
            set_aside=set_aside,
        )

    def plot_evidence(
        self,
        lines: int | Sequence[int] | None = None,
        *,
        indices: Sequence[int] | None = None,
        simulated: bool = False,
    ) -> Figure:
        """Show some lines of a series under each reflection, with their verdicts and g·b.

        The crops of a row show the same stretch of a line at one scale. Each crop has the range of
        contrast of its whole image, so that an extinct line stays faint. Two pointers stand beside
        the line, whose sense runs from the orange pointer to the white one. The texts are those of
        :meth:`evidence_table`, and their size follows ``rcParams["font.size"]``.

        Parameters
        ----------
        lines : int or sequence of int, optional
            Numbers of the lines, as figures print them. By default up to six long lines that most
            images can judge, with different vectors.
        indices : sequence of int, optional
            Scans or images that get a column each, counted from 0. By default each known
            reflection has a column.
        simulated : bool
            Whether to show the simulated contrast below the measured one, both without their
            background. It needs a result whose contrast was fitted.

        Raises
        ------
        ValueError
            If the lines are not those of ``reconstruct_series``, or were read from another format
            than ``.npz``, or if no line has one of the numbers.

        Examples
        --------
        >>> network.plot_evidence([0, 3]).savefig("evidence.pdf", dpi=300)  # doctest: +SKIP
        """
        from hyperspy_stereo.plotting.annotated import plot_evidence

        return plot_evidence(self, lines, indices, simulated)

    def plot_character(self, ax: Axes | None = None) -> Axes:
        """Draw the histogram of the length from screw to edge, stacked by Burgers vector."""
        from hyperspy_stereo.plotting.annotated import plot_character

        return plot_character(self._in_space("plot_character()"), ax)

    def plot_loops(self, ax: Axes | None = None) -> Axes:
        """Draw the histogram of the diameters of :meth:`small_loops`, stacked by their class."""
        from hyperspy_stereo.plotting.annotated import plot_loops

        return plot_loops(self.small_loops(), ax)

    def plot_stereogram(self, ax: Axes | None = None) -> Axes:
        """Draw the directions of whole dislocations, their vectors and the traces of glide planes.

        The view is along the beam, with x and y as in the images. If there are at most 30
        dislocations, each has the lowest number of its lines. Loops and very short lines have no
        direction, and are left out.
        """
        from hyperspy_stereo.plotting.annotated import plot_stereogram

        return plot_stereogram(self._in_space("plot_stereogram()"), ax)

    def plot_along(
        self,
        direction: ArrayLike | None = None,
        edge_on: ArrayLike | None = None,
        colour: str = "burgers",
        ax: Axes | None = None,
    ) -> Axes:
        """Project the lines along a direction of the crystal, beside Thompson's tetrahedron.

        A crystal that does not glide on {111} shows its axes instead.

        Parameters
        ----------
        direction : array-like, optional
            Indices [uvw] along which the reader looks; by default as near to the beam as possible.
        edge_on : array-like, optional
            Indices (hkl) of a plane that is seen edge-on, so that all lines in it are level.
        colour : str
            As in :meth:`plot_overlay`.
        ax : matplotlib.axes.Axes, optional
            Axes to draw into; by default those of a new figure as wide as a column.
        """
        from hyperspy_stereo.plotting.annotated import plot_along

        return plot_along(self._in_space("plot_along()"), direction, edge_on, colour, ax)

    def plot_agreement(self, ax: Axes | None = None) -> Axes:
        """Draw the check of a series, which tests the depths without a truth.

        For scans it is the check by tilting, ``series.agreement``: the depths of the network
        against those by the tilt. For images it is the check by prediction, ``series.prediction``:
        how far each left-out image shows the lines from where the others predict them, and from a
        flat network. A new figure also shows the worst image with both; the axes of the distances
        are returned.

        Parameters
        ----------
        ax : matplotlib.axes.Axes, optional
            Axes to draw into; by default those of a new figure.

        Raises
        ------
        ValueError
            If the lines are not those of ``reconstruct_series``, or were saved by version 0.4.
        """
        from hyperspy_stereo.plotting.annotated import plot_agreement

        return plot_agreement(self._in_space("plot_agreement()"), ax)

    def __len__(self) -> int:
        return self.n_lines

    def __repr__(self) -> str:
        from hyperspy_stereo.lines.summary import summary_text

        return printable(summary_text(self))

    def _repr_html_(self) -> str:
        from hyperspy_stereo.lines.summary import summary_html
        from hyperspy_stereo.plotting.annotated import draw_lines

        return summary_html(self, draw_lines(self) if self.n_lines else None)

    def split_by_line(self, values: np.ndarray) -> list[np.ndarray]:
        """Split an array with a row for each point into one array for each line."""
        if len(values) == 0:
            return []
        values = np.asanyarray(values)
        starts = np.flatnonzero(np.diff(self.line_index)) + 1
        return [values[start:stop] for start, stop in pairwise([0, *starts.tolist(), len(values)])]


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
