"""The result of a reconstruction: lines in space, with their tables, figures and files."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.files.paths import path_to_read, path_to_write
from hyperspy_stereo.geometry.affine import as_affine
from hyperspy_stereo.geometry.lengths import as_pixel_size
from hyperspy_stereo.geometry.points import as_number, as_shape
from hyperspy_stereo.geometry.views import ViewGeometry, as_incidence, check_geometry
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.network_files import SUFFIXES, load_network, save_network
from hyperspy_stereo.lines.orientation_frames import measured_orientation
from hyperspy_stereo.lines.series.depthless import has_depths, require_depths
from hyperspy_stereo.lines.summary import summary_html
from hyperspy_stereo.runtime.doubt_records import records_doubts

if TYPE_CHECKING:
    import networkx as nx
    import pandas as pd
    from hyperspy.signals import Signal2D
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.crystallography.lines import CrystalLines
    from hyperspy_stereo.signals.scan import Diffraction4DStereo
    from hyperspy_stereo.signals.view_stack import ViewStack
    from hyperspy_stereo.topology.results import NetworkTopology
    from hyperspy_stereo.widgets.inspector.series_inspector import SeriesInspector
    from hyperspy_stereo.widgets.line_editor import LineEditor

SIMULATION_SUFFIXES = (".ca", ".data")  # formats of other programs, in units of the crystal


class DislocationNetwork(LineSet):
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
        Incidences of the views, mrad, in the frame of the images.
    image_shape : (H, W), optional
        Shape of the views, px.
    to_scan : array-like of shape (2, 3), optional
        Affine map from pixels of the views to pixels of the unrotated scan; identity by default.
    scan_shape : (H, W), optional
        Shape of the unrotated scan, px; the area for :attr:`density` (else `image_shape`).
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

    @classmethod
    def _of(cls, lines: LineSet) -> DislocationNetwork:
        """Return the lines that an engine has made as a network; both share all they carry."""
        network = cls.__new__(cls)
        vars(network).update(vars(lines))
        return network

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
    ) -> Self:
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
        from hyperspy_stereo.lines.matching.combining import network_from_matches

        if np.size(incidence) == 0:
            raise ValueError(
                "Depth needs the incidences of the views: incidence=(views, 2) in mrad."
            )
        pixel_size, units = as_pixel_size(pixel_size, units)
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

    def with_min_probability(self, min_probability: float) -> DislocationNetwork:
        """Apply another threshold to the Burgers vectors of ``reconstruct_series``, without a fit.

        Parameters
        ----------
        min_probability : float
            Lowest probability for which a line is given its Burgers vector, from 0 to 1. Vectors
            that were set by hand stay.

        Examples
        --------
        >>> network.with_min_probability(0.9).slip_table()  # doctest: +SKIP
        """
        from hyperspy_stereo.engines.joint_fit.result.threshold import with_min_probability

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
        """Correct the lines and vectors of ``reconstruct_series`` on all its scans or images.

        Lines from two tilts or from a segmented detector are corrected on their `StereoPair`.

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
            If the lines come neither from ``reconstruct_series`` nor from segments, or a scan or
            image is missing.
        """
        from hyperspy_stereo.widgets.inspector.opening import open_inspector

        return open_inspector(scans, self, path, show_progressbar)

    def in_crystal(
        self, foil: FoilOrientation | None = None, lateral: float | None = None
    ) -> CrystalLines:
        """Directions, habit planes, Burgers vectors: `crystallography.lines.crystal_lines`.

        The lines of ``reconstruct_series`` need no `foil`.
        """
        from hyperspy_stereo.crystallography import crystal_lines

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
            The truth, or another result of the same field of view. Arrays are in :attr:`units`,
            with x and y as in the scan or as in :attr:`lines`, whichever fits better. A common
            offset in depth does not count.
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
        ``calibrate_crystal`` or in a series, also `direction` [uvw], `plane` (hkl),
        `plane_error`, `burgers` and `character` (0 for a screw). After ``s.refine()`` also
        `support`, a line's measured contrast over its simulated one, which is about 1 if it is
        there; whether it is `refuted`; the signed `g_dot_b` with its `g_dot_b_probability`; and
        `loop`, "interstitial" or "vacancy" for a closed line whose vector leaves its plane. Where
        only g·b is known, `candidates` lists the vectors with their probabilities, and `next_g`
        names the reflection that would decide. If the flip or the side of the focus is unknown,
        vectors are ±b, and `abs_g_dot_b` takes the place of `g_dot_b`. Once lines were deleted in
        the inspector, `label` is the number that figures print, and `line` remains the index. A
        notebook shows the most important columns first, with their units.

        A line with a Burgers vector has the `plane` of :meth:`dislocation_table`. For a series of
        images, a vector whose sign is open is given as "±1/2[110]".
        """
        from hyperspy_stereo.crystallography import line_table

        return line_table(self, self._frame_of(foil))

    def contrast_table(self) -> pd.DataFrame:
        """Return the visibility of each line under each reflection, and its Burgers vector.

        It needs the lines of ``reconstruct_series``. A column for each g says "strong", "visible",
        "residual" or "invisible". A line cannot be judged if it is "overlapped" by another, "not in
        view", in a "bend contour", in a "faint area" where no line shows, or "unclear". "visible?"
        and "invisible?" are doubted, as the other evidence favours a vector that contradicts them.
        :meth:`evidence_table` is the short form for a paper. `measured` is the g·b that the
        contrast of that scan alone gives, and `g·b` is that of the line's vector; either is NaN if
        it is unsure.

        `burgers` is the vector of a decided line. An undecided line has a `favourite`, the
        `reason` why that is not given, and the `remedy` that would decide it; `candidates` lists
        the likeliest signed vectors. `probability` is that of `burgers`, or else of `favourite`,
        as in all tables and figures. `doubt` says why a line is flagged. Once a vector was set by
        hand, `chosen_by` says "hand", "conservation" (it follows from that) or "fit". Once a
        visibility was set by hand, `overruled` names its column.

        `vectors` are those that the visibilities allow, and `class` is that of :meth:`class_table`,
        each with its probability for a true dislocation. `basis` says whether the invisibility
        criterion decides, or strength and side of the contrast.

        Where scans or images share a g, their columns also have their number, counted from 1. For
        a series of images, a vector whose sign is open is given as "±1/2[110]". Its `probability`
        is that of both signs together, and its `g·b` is NaN unless it is 0. Without a fit of the
        contrast, no g·b is `measured`. An image without a known g is named "(?)".
        """
        from hyperspy_stereo.crystallography import contrast_table

        return contrast_table(self)

    def evidence_table(
        self,
        lines: int | str | Sequence[int | str] | None = None,
        *,
        indices: Sequence[int] | None = None,
        path: str | Path | None = None,
        answers: bool = False,
    ) -> pd.DataFrame:
        """Return the table of g·b for a paper, with one column for each reflection.

        Parameters
        ----------
        lines : int, str or sequence of them, optional
            Numbers or names of the lines, as figures print them, or "all". By default the named
            lines, or else twelve that are long and clear.
        indices : sequence of int, optional
            Scans or images that get a column each, counted from 0. By default each known
            reflection has a column, with the median visibility in its images.
        path : str or Path, optional
            A ``.csv`` or ``.tex`` file that receives the table. The LaTeX needs no package.
        answers : bool
            Whether `vectors`, `class` and `basis` of :meth:`contrast_table` follow. They always do
            if a line has no depth, and `vectors` does if a line has a set of vectors.

        Returns
        -------
        pandas.DataFrame
            The number of each `line`, and any `name`; its vector `burgers`, or "undecided", or
            "none fits"; the `probability` of that vector, or else of the line's `favourite`; and
            entries such as "invisible (0)", which are the visibility of the line and the g·b of the
            vector. An undecided line also has its `reason` and `remedy`. An asterisk marks what was
            judged by eye or set by hand, † a reflection whose images disagree, and ? a visibility
            that is doubted.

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
        """Return the `lines`, `length` and `fraction` of each class of Burgers vectors.

        It needs the lines of ``reconstruct_series``. A `class` is such as "<a>", "<c>" and "<c+a>",
        or "1/2<111>" and "<100>". It is often decided where the vector is not. The last row has the
        "undecided" lines. The `density` is NaN without a thickness. Lines without depths count with
        their length in the image, and for the density with 4/π times that. Those of an image that
        is not registered are left out.
        """
        from hyperspy_stereo.crystallography import tabulate_classes

        return tabulate_classes(self)

    def fault_table(self) -> pd.DataFrame:
        """Return a row for each stacking fault candidate or boundary in a series of images.

        `kind` is "fault", or "boundary" for a region that crosses the field of view. A stacking
        fault has the `status` "candidate", and is often false or at a wrong depth, until it is
        "confirmed" in :meth:`inspect`. `x`, `y` and `z` are its middle. Its `area` is that in the
        image if there are no tilts. `plane` is given where one close-packed plane fits the images.
        `partials` are the lines along a fault. ``plot_scans(set_aside=True)`` draws the outlines.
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
        the crystal has no name for it, or vectors or planes are unsure. A node of a series that is
        less than 90 % probable, or a knot of more than four arms, is only a candidate, and is
        "unresolved". `x`, `y`, `z` and `lines` are those of the figures. The product is the lock,
        the arm along both glide planes, or the longest vector; else the shortest arm. "?" is an
        unknown vector. `balanced` says whether the vectors add up, and is missing (``pandas.NA``)
        unless all are known with their signs.

        A junction is named by the planes of its arms within 80 nm of the node, and only if ±b of
        each arm is at least 80 % probable, or was set by hand.
        """
        from hyperspy_stereo.crystallography import junction_table

        return junction_table(self._in_space("junction_table()"))

    def open_places(self) -> pd.DataFrame:
        """Return the dangling ends and unbalanced nodes of a result of ``reconstruct_series``.

        These do not conserve b. No dislocation ends within a crystal, so a line is missing or wrong
        at each of them. `x`, `y`, `z` and `lines` are those of the figures. `missing` is the vector
        of a line that would balance the node, leading away from it, or "?". The table follows the
        corrections that are made in :meth:`inspect`.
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
            Gives planes their indices; not needed where the crystal is known.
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
            and "unresolved" if micrographs leave it uncertain, or show more than four arms. Its
            nodes of three or more arms say by `is_fork` whether some vector does not pass through.
            A "cut" is a node of two arms, at which the visibility of a line changes: a third arm
            may be missing there, or two lines may have been traced as one.

        Examples
        --------
        >>> import numpy as np
        >>> ends = [40, 0, 9], [0, 40, 0], [-30, -30, 0]
        >>> arms = [np.linspace([0, 0, 0], end, 30) for end in ends]
        >>> graph = DislocationNetwork(np.vstack(arms), np.repeat([0, 1, 2], 30)).graph()
        >>> [degree for node, degree in graph.degree if graph.nodes[node]["kind"] == "junction"]
        [3]
        """
        from hyperspy_stereo.crystallography import network_graph

        return network_graph(self._in_space("graph()"), self._frame_of(foil), min_probability)

    def planes(self, foil: FoilOrientation | None = None) -> pd.DataFrame:
        """Return a row for each flat boundary, twin or stacking fault that crosses the images.

        Columns: a point `x`, `y`, `z` in its middle; the unit normal `normal_x`, `normal_y`,
        `normal_z` and its cautious `normal_error`, and the `inclination` to the image plane, in
        degrees; `plane` (hkl) if a `foil` is known; the numbers of the `lines_in` it and
        `lines_ending` at it; the `length` of its trace. A narrow boundary along the parallax
        counts as edge-on, within the error that its width allows. :meth:`plot` draws them.

        Raises
        ------
        ValueError
            If the network keeps no images: it was not made by ``reconstruct()``, or was read from
            another format than ``.npz``.
        """
        from hyperspy_stereo.crystallography import plane_table

        return plane_table(self._in_space("planes()"), self._frame_of(foil))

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
        roi : RectangularROI, CircleROI, PolygonROI or mask of the first image, optional
            Region of the first image, in x and y of :attr:`points`; by default the whole field of
            view.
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

    def save(self, path: str | Path, overwrite: bool = True) -> Path:
        """Write the network; the suffix gives the format.

        ``.npz`` keeps everything, and ``.vtp`` (ParaView) all but the images. ``.csv`` and ``.ca``
        (OVITO) keep points, lines and Burgers vectors; ``.data`` (ParaDiS, ExaDiS) has fewer
        nodes, which are moved into slip planes.
        """
        path, suffix = path_to_write(path, SUFFIXES + SIMULATION_SUFFIXES, overwrite)
        if suffix in SIMULATION_SUFFIXES:
            from hyperspy_stereo.crystallography import export_network

            return export_network(self._in_space(f"A {suffix} file"), path, suffix)
        if suffix == ".vtp":
            require_depths(self, "A .vtp file")
        return save_network(self, path, overwrite)

    @classmethod
    @records_doubts("load")
    def load(cls, path: str | Path) -> DislocationNetwork:
        """Read what :meth:`save` wrote: `lines.network_files.load_network`."""

        path, suffix = path_to_read(path, SUFFIXES + SIMULATION_SUFFIXES)
        if suffix in SIMULATION_SUFFIXES:
            from hyperspy_stereo.crystallography import import_network

            return import_network(cls, path, suffix)
        return load_network(cls, path)

    def report(self, path: str | Path) -> Path:
        """Write one ``.html`` page with figures, tables, warnings, methods and what to cite."""
        from hyperspy_stereo.plotting.report.page import write_report

        return write_report(self, path)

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

        if not has_depths(self):
            return self.plot_overlay(kwargs.get("ax"), colour)
        return plot_network(self._in_space("plot()"), colour=colour, backend=backend, **kwargs)

    def plot_overlay(
        self,
        ax: Axes | None = None,
        colour: str = "depth",
        vectors: bool = True,
        figsize: tuple[float, float] | None = None,
        *,
        numbers: bool | None = None,
    ) -> Axes:
        """Draw the lines on their image, with arrows for g and for the sense of a signed b.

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
        numbers : bool, optional
            Whether the lines are labelled; by default if they have vectors, or are at most 60.

        Raises
        ------
        ValueError
            If the lines keep no image, as after reading ``.csv`` or ``.vtp``.
        """
        from hyperspy_stereo.plotting.annotated import plot_overlay

        return plot_overlay(self, ax, colour, vectors, figsize=figsize, numbers=numbers)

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
            Whether to draw the excluded artefacts too, such as curtains, fringes or particles.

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
        lines: int | str | Sequence[int | str] | None = None,
        *,
        indices: Sequence[int] | None = None,
        simulated: bool = False,
    ) -> Figure:
        """Show some lines under each reflection, with their visibility and g·b.

        The crops of a row show the same stretch of a line at one scale. Each crop has the range of
        contrast of its whole image, so that an invisible line stays faint. Two pointers stand
        beside the line, whose sense runs from the orange pointer to the white one. The texts are
        those of :meth:`evidence_table`, and their size follows ``rcParams["font.size"]``.

        Parameters
        ----------
        lines : int, str or sequence of them, optional
            Numbers or names of the lines, as figures print them. By default all lines that have
            names, or else up to six long lines that most images can judge, with different vectors.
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
        """Draw the validation of ``reconstruct_series``, which tests the depths without a truth.

        For scans it is the check by tilting, ``series.agreement``: the depths of the network
        against those by the tilt. For images it is the cross-validation, ``series.prediction``:
        how far each left-out image shows the lines from where the others predict them, and from a
        constant-depth baseline. A new figure also shows the worst image with both; the axes of the
        distances are returned.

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

    def _repr_html_(self) -> str:
        from hyperspy_stereo.plotting.annotated import draw_lines

        return summary_html(self, draw_lines(self) if self.n_lines else None)
