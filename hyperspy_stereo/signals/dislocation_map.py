"""Where dislocation lines are in each view, and the step from there to 3D."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import BaseSignal, LazySignal2D

from hyperspy_stereo.files.pictures import read_grey_levels, without_channels
from hyperspy_stereo.geometry.lengths import Length
from hyperspy_stereo.image.inputs.limits import check_size
from hyperspy_stereo.image.ridge_detector import STRICT
from hyperspy_stereo.lines.detection.causes import REMOVED_AREA, REMOVED_LINE
from hyperspy_stereo.lines.detection.given_masks import check_probabilities, read_line_mask
from hyperspy_stereo.lines.detection.stacks.stored_decisions import (
    read_decisions,
    stack_decisions,
    write_decisions,
)
from hyperspy_stereo.lines.matching.limits import (
    check_dislocation_pixel,
    check_line_limits,
    read_measured_thickness,
)
from hyperspy_stereo.lines.record.flat_depths import warn_if_matched_flat
from hyperspy_stereo.lines.record.void_depths import widen_void_depths
from hyperspy_stereo.lines.threading_foil import estimate_foil_middle
from hyperspy_stereo.plotting.annotated.signal_cards import show_views
from hyperspy_stereo.runtime.arguments import collect_options, real_number
from hyperspy_stereo.runtime.doubt_records import add_doubts, name_subject
from hyperspy_stereo.runtime.doubts import watch_doubts
from hyperspy_stereo.runtime.progress import announce, shows_progress
from hyperspy_stereo.runtime.provenance import as_code, record_of, variable_name
from hyperspy_stereo.runtime.view_entries import VOLUME, VOLUME_FRAME
from hyperspy_stereo.signals.renewal import ancestry, last_lines
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.steps.detecting import as_map, in_memory, warn_of_views
from hyperspy_stereo.signals.steps.few_views.detecting import compute_map, is_deferred
from hyperspy_stereo.signals.steps.few_views.maps import shown_cores, trace_volume, without_volume
from hyperspy_stereo.signals.steps.lines.calibration import choose_calibration
from hyperspy_stereo.signals.steps.lines.view_lines import lines_of_view, measure_foil_fraction
from hyperspy_stereo.signals.steps.overview import describe_scan
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from matplotlib.axes import Axes

    from hyperspy_stereo.signals.results.projected import ProjectedLines
    from hyperspy_stereo.signals.steps.lines.measuring import Measurement
    from hyperspy_stereo.topology.results import ConditionRanking, NetworkTopology, TopologyScore
    from hyperspy_stereo.topology.score import ScoreSettings
    from hyperspy_stereo.topology.weights import ScoreWeights
    from hyperspy_stereo.widgets.line_editor import LineEditor
    from hyperspy_stereo.widgets.single_image.editor import MicrographEditor

MIN_CONFIDENCE = 0.5


class DislocationMap(ViewStack):
    """Probability (0 to 1) that a pixel shows a dislocation line, for each view.

    Navigation axis = view; one 2-D array is a map of one view. The images that the map was made
    from, the probability of boundaries, and what was removed lie in ``metadata.Stereo.Detection``
    (`images`, `boundary`, `removed`, `causes`), and are sliced together with the map.

    See Also
    --------
    StereoPair.detect_dislocations : makes a map.
    DislocationMap.from_masks : takes lines that were traced by hand or by another program.
    """

    _signal_type = "DislocationMap"
    _alias_signal_types = ["dislocation_map"]  # noqa: RUF012 (HyperSpy's own form)
    _special_types = {"DislocationMap": ("Stereo.Detection.Cores", "LightFieldMap")}  # noqa: RUF012
    _frames = (*ViewStack._frames, VOLUME_FRAME)
    _additional_slicing_targets = [  # noqa: RUF012
        *ViewStack._additional_slicing_targets,
        "metadata.Stereo.Detection.images",
        "metadata.Stereo.Detection.boundary",
        "metadata.Stereo.Detection.removed",
        "metadata.Stereo.Detection.causes",
    ]

    def _slicer(self, slices: Any, isNavigation: bool | None = None, out: Any = None) -> Any:
        decisions = stack_decisions(self)
        result = super()._slicer(slices, isNavigation, out=out)
        if decisions is not None and self.axes_manager.navigation_dimension == 1:
            views = self._get_array_slices(slices, isNavigation)[0]
            kept = decisions[views].reshape(-1, decisions.shape[1])
            write_decisions(result if out is None else out, kept)
        return result

    def _repr_html_(self) -> str | None:
        return show_views(self)

    @classmethod
    def from_masks(cls, masks: np.ndarray, pair: ViewStack) -> DislocationMap:
        """Make a map from masks drawn by hand or by another program.

        Parameters
        ----------
        masks : array_like of shape (V, H, W)
            One mask for each view of `pair`, or (H, W) for one image. It has two values, of which
            the rarer one is the lines; or a number for each line; or probabilities from 0 to 1.
        pair : StereoPair or Micrograph
            The views: their images, incidences and calibration are taken over.

        Raises
        ------
        ValueError
            If there is not one mask of the views' size for each view, or a mask is none of
            these.

        Examples
        --------
        >>> import numpy as np
        >>> from hyperspy_stereo import DislocationMap, StereoPair
        >>> pair = StereoPair.from_images(*np.random.default_rng(0).random((2, 64, 64)), 8)
        >>> masks = np.zeros((2, 64, 64), bool)
        >>> masks[:, 10:50, 30:33] = True
        >>> DislocationMap.from_masks(masks, pair).mask().sum()
        np.int64(240)
        """
        pair = pair._as_views() if hasattr(pair, "_as_views") else pair
        if not isinstance(pair, ViewStack):
            raise TypeError(
                f"pair must be a StereoPair or a Micrograph, got {type(pair).__name__}: make one "
                "by StereoPair.from_images(left, right, stereo_angle=...)."
            )
        pair._check_images(1)
        check_size(pair.data.shape, "from_masks")
        array = np.asarray(read_grey_levels(masks) if isinstance(masks, BaseSignal) else masks)
        array = without_channels(array, "masks")
        array = array[None] if array.ndim == 2 == pair.data.ndim else array
        expected = tuple(pair._views_array().shape)
        if array.shape != expected:
            raise ValueError(
                f"masks has shape {array.shape}, but the views have {expected} (views, H, W): give "
                "one mask of the images' size for each view."
            )
        array = check_probabilities(np.array([read_line_mask(each) for each in array]))
        covered = (array > STRICT).mean(axis=(1, 2)).max()
        if covered > 0.5:
            raise ValueError(
                f"{covered:.0%} of a mask is above {STRICT}, which no lines cover. If it has dark "
                "lines on white, give 1 - masks."
            )
        return as_map(pair, array.astype(np.float32), None, {"method": "masks"})

    def mask(self, threshold: float | None = None) -> np.ndarray:
        """Pixels that show a line, (V, H, W) bool.

        Parameters
        ----------
        threshold : float, optional
            Probability above which a pixel counts, between 0 and 1. By default
            ``metadata.Stereo.Detection.threshold``, else 0.5: the detector's own.

        Raises
        ------
        TypeError, ValueError
            If the threshold is no number from 0 to below 1, or the map holds no probabilities.

        Examples
        --------
        >>> import numpy as np
        >>> from hyperspy_stereo import DislocationMap
        >>> DislocationMap(np.eye(32)).mask().shape
        (1, 32, 32)
        """
        if threshold is None:
            threshold = self.metadata.get_item("Stereo.Detection.threshold", default=STRICT)
        level = real_number(threshold, "threshold", "probability")
        if not 0 <= level < 1:
            raise ValueError(f"threshold must lie between 0 and 1, got {level:g}.")
        self._check_images(1)
        return check_probabilities(self._views_array()) > level

    def doubtful_mask(self) -> np.ndarray:
        """Pixels of :meth:`mask` whose length should not be trusted, (V, H, W) bool.

        These are lines in fine arrays, where faint neighbours are missed, and lines that may be
        slip traces or fringes. Only the default detector of micrographs marks the second kind well.

        Examples
        --------
        >>> array = np.zeros((64, 64))
        >>> array[8:56:6, 8:56] = 1
        >>> bool(DislocationMap(array).doubtful_mask()[0, 32, 32])
        True
        """
        from hyperspy_stereo.lines.detection.trust import find_doubtful

        masks, boundaries = self.mask(), self.attached("boundary")
        if boundaries is None:
            boundaries = np.zeros(masks.shape)
        views = zip(masks, boundaries, strict=True)
        return np.array([np.logical_or(*find_doubtful(*view, threshold=0.5)) for view in views])

    def reconstruct(
        self,
        disparity_range: tuple[float, float] | None = None,
        min_confidence: float = MIN_CONFIDENCE,
        min_length: Length | None = None,
        foil_thickness: Length | None = None,
        refine: str | None = "auto",
        show_progressbar: bool | None = None,
        *,
        thickness: Any = None,
        thickness_error: Length = 0.0,
        matcher: str = "auto",
    ) -> DislocationNetwork:
        """Match the lines of all views and turn them into 3D.

        Where ``detect_dislocations()`` has read all views at once, the lines have their depths
        already, and are traced as by ``reconstruct()`` of a scan. They are matched only if the map
        was edited, or `disparity_range`, `refine` or `matcher` is given.

        The lines of a pair that was tilted by 13° or more are traced in space between the surfaces
        of their foil, as by ``reconstruct_series``. All arguments apply to them too.

        Parameters
        ----------
        disparity_range : (float, float), optional
            Smallest and largest disparity in px to look for. By default estimated from the maps.
        min_confidence : float, default 0.5
            Lowest probability that a point is matched correctly, to within 3 px of disparity. Less
            probable points are left out, and listed in the network's `rejected`.
        min_length : length, optional
            Shortest line to keep, in the unit of the images. By default 10 px.
        foil_thickness : length, optional
            Thickness of the foil in the unit of the images, for the density. By default the
            depth that the lines span.
        refine : {"auto", "joint", None}, default "auto"
            "joint": after matching, the depth of every line is fitted to all views at once, by
            the pattern along it that they share. None: depths as matched. "auto": "joint" for
            pairs and for views of one exposure, None for tilt series and for pairs that are
            traced. Maps without images are never fitted. Unless it is None, each matched line of a
            pair then becomes one smooth curve.
        show_progressbar : bool, optional
            Show progress where it takes longer than 2 s. By default HyperSpy's preference.
        thickness, thickness_error : length, optional
            Measured mean thickness along the beam, such as "150 nm", and its 1-sigma; or the result
            of ``fit_thickness``. In a foil that is tilted by an angle, it is the distance of the
            surfaces over the cosine. It serves like `foil_thickness`, and sets the scale of the
            depths that come from all views of a scan.
        matcher : {"auto", "scm"}, default "auto"
            "scm" takes the disparities of a pair from the stereo network of O. Altingövde et al.,
            Ultramicroscopy 234 (2022) 113460, for comparison. It is reduced in size and retrained,
            finds up to 32 px, and its sigma and confidence are not calibrated. Its depths are
            fitted only with ``refine="joint"``.

        Returns
        -------
        DislocationNetwork
            Polylines with a sigma for each point. Only differences of depth are measured: a
            defocus or a shift between the images moves all depths together.

        Raises
        ------
        ValueError
            If there are fewer than two views, their incidences are unknown or the same, or the
            range is empty.

        Notes
        -----
        The parallax equations are those of Hudson & Makin, J. Phys. E 3 (1970) 311 (tilt), with
        the tangent in place of the sine for views of one exposure. Where the match of a line is
        uncertain for up to 60 px, its depth is interpolated, with a larger sigma.

        Examples
        --------
        >>> import numpy as np
        >>> from hyperspy_stereo import DislocationMap
        >>> masks = np.zeros((2, 64, 64))
        >>> masks[0, 5:60, 30:33] = masks[1, 5:60, 36:39] = 1  # a disparity of 6 px
        >>> maps = DislocationMap(masks).set_incidence([[50, 0], [-50, 0]])
        >>> bool(abs(np.median(maps.reconstruct().points[:, 2]) - 6 / 0.1) < 1)
        True
        """
        from hyperspy_stereo.lines.matching.limits import check_matching_settings

        check_size(self.data.shape, "reconstruct")
        self._check_images(2)
        limits = min_confidence, min_length, foil_thickness
        units = self._image_axes()[1]
        confidence, min_length = check_line_limits(*limits, units)
        measured = read_measured_thickness(thickness, thickness_error, foil_thickness, units)
        disparity_range = check_matching_settings(disparity_range, refine, matcher)
        asks_for_matching = disparity_range is not None or (refine, matcher) != ("auto", "auto")
        clock = announce("Tracing the lines", show_progressbar)
        with watch_doubts(name_subject(self)) as doubts, clock:
            ancestry.warn_of_new_calibration(self)
            maps = compute_map(self, show_progressbar) if is_deferred(self) else self
            cores = None
            if maps.metadata.has_item(VOLUME):
                cores = None if asks_for_matching else shown_cores(maps)
                maps = without_volume(maps) if cores is None else maps
            if cores is None:
                network, settings = maps._specialised()._trace_lines(
                    confidence,
                    min_length,
                    disparity_range,
                    refine,
                    matcher,
                    show_progressbar,
                    measured,
                )
            else:
                network, settings = trace_volume(maps, cores, confidence, min_length, measured)
        describe_scan(maps, network)
        settings = {"min_confidence": confidence, "min_length": min_length, **settings}
        network.provenance = record_of(maps.metadata, settings, doubts)
        if measured is not None:
            network.set_foil_thickness(*measured)
        widen_void_depths(network)
        has_defaults = (confidence, min_length, measured) == (MIN_CONFIDENCE, None, None)
        if has_defaults and not asks_for_matching:
            last_lines.note_lines(self, network)
        return network if foil_thickness is None else network.set_foil_thickness(foil_thickness)

    def _trace_lines(
        self,
        min_confidence: float,
        min_length: float | None,
        disparity_range: tuple[float, float] | None,
        refine: str | None,
        matcher: str,
        show_progressbar: bool | None,
        thickness: tuple[float, float] | None,
    ) -> tuple[DislocationNetwork, dict[str, Any]]:
        """Return the lines, and the settings that decided about them; only a volume is scaled."""
        from hyperspy_stereo.engines.multiview.stereo_pair import suits_tracing, trace_pair
        from hyperspy_stereo.lines.matching.reconstruction import Tracer, reconstruct_lines
        from hyperspy_stereo.lines.matching.registered_views import measure_face_distance
        from hyperspy_stereo.lines.matching.scm.lines import match_by_network
        from hyperspy_stereo.signals.steps.reconstructing import detected_views

        maps = self
        if self._lazy:
            maps = in_memory(self, show_progressbar)
            warn_of_views(maps)
        decisions = read_decisions(maps, 0)
        check_dislocation_pixel(*maps._image_axes(), decisions.scale if decisions else 1.0)
        probability = check_probabilities(maps._views_array())
        if maps.metadata.get_item("Stereo.Detection.method") == "masks":
            probability = np.array([lines_of_view(maps, n).line for n in range(maps.n_views)])
        views = detected_views(maps, probability, maps.attached("images"))
        show = shows_progress(show_progressbar)
        by_geometry = "tracer" if suits_tracing(views.seen) else "matcher"
        engine = by_geometry if matcher == "auto" else matcher
        tracers: dict[str, Tracer] = {"tracer": trace_pair, "scm": match_by_network}
        tracer = tracers.get(engine)
        matched = reconstruct_lines(
            views, disparity_range, min_confidence, min_length, refine, show, tracer
        )
        lines = DislocationNetwork._of(matched)
        warn_if_matched_flat(lines, has_scan=maps.metadata.has_item("Stereo.Detector"))
        is_one_image = views.images is not None and (views.images == views.images[0]).all()
        lines.foil_fraction = measure_foil_fraction(maps)
        return lines, {
            "disparity_range": disparity_range,
            "refine": refine,
            **({"has_parallax": False} if is_one_image else {}),
            "engine": engine,
            "fitted": lines.fit is not None,
            "boundaries_removed": "boundary" in set(lines.rejected["reason"]),
            "foil_middle": estimate_foil_middle(lines),
            **measure_face_distance(views, lines.points[:, 2]),
        }

    def measure(
        self,
        thickness: Any = None,
        thickness_error: Length = 0.0,
        view: int = 0,
        roi: Any = None,
        pixel_size: Length | None = None,
        units: str | None = None,
        crystal: Any = None,
        g: Any = None,
    ) -> ProjectedLines:
        """Return the lines of one image in its plane, with their length and density.

        Parameters
        ----------
        thickness, thickness_error : length, optional
            Thickness of the foil along the beam and its 1-sigma, such as "150 nm". A bare number is
            in the unit of the images. The density needs it. The thickness may also be the result of
            ``fit_thickness``, or a map of this field in nm, such as eXSpy's.
        view : int
            Number of the view, if there are several.
        roi : RectangularROI, CircleROI, PolygonROI or mask, optional
            The part of the image to measure, in its unit. Where a map is NaN, as outside a ROI that
            was applied to it, it is not measured either.
        pixel_size, units : length and str, optional
            The size of a pixel, such as "2.5 nm", in place of that of the axes. The result is then
            in this unit, or in `units`, whereas a `roi` stays in that of the axes.
        crystal, g : optional
            The crystal, such as "Ni", and the reflection of the image, for `corrected_density`.

        Returns
        -------
        ProjectedLines
            With `density`, `density_error`, a figure and a report. The density assumes that lines
            run in all directions alike, and misses those that this reflection does not show.
            Vacuum, opaque parts, margins and lettering do not count as area. `removed_lines` and
            `removed_length` are what the detection has taken for fringes, traces or boundaries.

        Examples
        --------
        >>> mask = np.zeros((64, 64))
        >>> mask[30:33, 2:62] = 1
        >>> round(DislocationMap(mask).measure().total_length / 10)
        6
        """
        settings = view, roi, pixel_size, units, crystal, g
        measurement = self._measurement(thickness, thickness_error, *settings)
        measurement.check_result()
        return measurement.measure(measurement.start)

    def _measurement(
        self,
        thickness: Any = None,
        thickness_error: Length = 0.0,
        view: int = 0,
        roi: Any = None,
        pixel_size: Length | None = None,
        units: str | None = None,
        crystal: Any = None,
        g: Any = None,
    ) -> Measurement:
        from hyperspy_stereo.lines.projected.foil import find_visible_fraction
        from hyperspy_stereo.signals.steps.lines.measuring import Measurement

        self._check_images(1)
        view, calibration = self._check_view(view), choose_calibration(self, pixel_size, units)
        foil = thickness, thickness_error, find_visible_fraction(crystal, g)
        return Measurement(self._computed(), view, roi, *foil, calibration)

    def _computed(self) -> Any:
        """Return this map in memory, with the doubts that its detection would have had there."""
        maps = compute_map(self, None) if is_deferred(self) else self
        if not maps._lazy:
            return maps
        with watch_doubts(name_subject(self)) as doubts:
            maps = in_memory(maps)
            warn_of_views(maps)
        return add_doubts(maps, "detect_dislocations", doubts)

    def edit(
        self,
        path: str | Path | None = None,
        *,
        thickness: Any = None,
        thickness_error: Length = 0.0,
        view: int = 0,
        roi: Any = None,
        pixel_size: Length | None = None,
        units: str | None = None,
        crystal: Any = None,
        g: Any = None,
        disparity_range: tuple[float, float] | None = None,
        min_confidence: float = MIN_CONFIDENCE,
        min_length: Length | None = None,
        foil_thickness: Length | None = None,
        refine: str | None = "auto",
        matcher: str = "auto",
        show_progressbar: bool | None = None,
    ) -> LineEditor | MicrographEditor:
        """Correct the lines by hand with the mouse: those of one image, or of a pair in 3D.

        Put it at the end of a cell. In one image, a mark on a false or a true line spreads to all
        that look like it, and polygons choose the area. In a pair, each correction is fitted to the
        views at once.

        Parameters
        ----------
        path : str or Path, optional
            A ``.json`` file to which each correction is written as it is made. Those that it
            contains already are repeated first.
        thickness, thickness_error, view, roi, pixel_size, units, crystal, g
            For one image: the foil, the part and the scale, as in :meth:`measure`.
        disparity_range, min_confidence, min_length, foil_thickness, refine, matcher
            For a pair: how its lines are matched, as in :meth:`reconstruct`.
        show_progressbar : bool, optional
            Whether to show a bar after two seconds. By default HyperSpy's preference.

        Returns
        -------
        MicrographEditor for one image, and else LineEditor
            ``lines`` is the corrected result, ``maps`` the same as a map, and ``code`` repeats
            the corrections in a script.

        Raises
        ------
        ValueError
            If the map has no images, or as :meth:`reconstruct`.

        Examples
        --------
        >>> from hyperspy_stereo.datasets import stereo_pair
        >>> editor = stereo_pair().detect_dislocations().edit()
        >>> editor.delete((120, 170)).code.splitlines()
        ['editor = maps.edit()', 'editor.delete((120, 170))']
        """
        from hyperspy_stereo.widgets.inspector.opening import open_map_editor

        settings = collect_options(DislocationMap.edit, locals())
        given = ", ".join(f"{name}={as_code(value, name)}" for name, value in settings.items())
        maker = f"{variable_name(self, 'maps')}.edit({given})"
        return open_map_editor(self._computed(), settings, maker, path)

    def topology_score(
        self,
        ground_truth: np.ndarray | BaseSignal | str | Path | None = None,
        weights: ScoreWeights | None = None,
        settings: ScoreSettings | None = None,
        *,
        tolerance: Any = None,
        show_progressbar: bool | None = None,
    ) -> TopologyScore | NetworkTopology | ConditionRanking:
        """Say how well the lines reproduce, or how well they agree with the masks of a truth.

        Without a truth, the lines are detected and reconstructed again in half of the
        recording, as by :meth:`StereoPair.topology_score
        <hyperspy_stereo.StereoPair.topology_score>`, with the options of this map but without its
        edits. Images without incidences are scored one by one, in their plane.

        Parameters
        ----------
        ground_truth : array_like, signal or file, of shape (H, W) or (V, H, W), optional
            An image of two values or colours, of which the rarer one is the lines. One mask serves
            all views (a stack of imaging conditions), or each view has its own (a pair).
        weights, settings : ScoreWeights and ScoreSettings, optional
            For the distance `final`; :func:`hyperspy_stereo.topology.weights.fit_weights` makes
            other weights than the shipped ones.
        tolerance : length, or (length, length) without a truth, optional
            Distance within which two lines are the same. By default 3 px, and more for lines that
            are over 5 px wide. Without a truth, as for a pair.
        show_progressbar : bool, optional
            Without a truth, as for a pair.

        Returns
        -------
        TopologyScore
            With a truth: `similarity`, `chance` and `differences` of the centre lines of
            :meth:`mask`, as for a network.
        NetworkTopology, or ConditionRanking for several images without incidences
            Without a truth.

        Raises
        ------
        TypeError, ValueError
            If the truth is no mask of the map's size, or the map holds no probabilities.

        Notes
        -----
        Against a truth, `final` is a weighted sum of distances of persistence diagrams;
        :func:`hyperspy_stereo.topology.score.score_masks` describes it.

        Examples
        --------
        >>> import numpy as np
        >>> from hyperspy_stereo import DislocationMap
        >>> truth = np.zeros((64, 64))
        >>> truth[30:33, 4:60] = 1
        >>> DislocationMap(truth).topology_score(truth).similarity
        1.0
        """
        from hyperspy_stereo.signals.steps.scoring.masks import score_against_masks
        from hyperspy_stereo.signals.steps.scoring.reproducing import score_map

        check_size(self.data.shape, "topology_score")
        self._check_images(1)
        if ground_truth is None:
            if weights is not None or settings is not None:
                raise TypeError(
                    "weights and settings go with a ground_truth: give one, or neither."
                )
            return score_map(self, tolerance, show_progressbar)
        return score_against_masks(self, ground_truth, weights, settings, tolerance)

    def plot_overlay(self, view: int = 0, **kwargs: Any) -> Axes:
        """Show one view with its detected lines on top; returns the axes.

        Lines are orange, those that were removed as artefacts purple, and the excluded area is
        green. A single image shows what its density counts, as ``measure().plot()`` does. Other
        views show the probabilities, with that of boundaries in blue, and so does a single image
        with further `kwargs` of :func:`hyperspy_stereo.plotting.overlay.plot_detection` than `ax`.
        `figsize` is that of a new figure.
        """
        from hyperspy_stereo.plotting.annotated.colouring import draw_legend
        from hyperspy_stereo.plotting.overlay import MIN_VISIBLE_TINT, plot_detection
        from hyperspy_stereo.plotting.style import OKABE_ITO, chart_axes

        view = self._check_view(view)
        if (figsize := kwargs.pop("figsize", None)) is not None:
            kwargs["ax"] = chart_axes(kwargs.get("ax"), *figsize)
        if self.n_views == 1 and kwargs.keys() <= {"ax"}:
            measurement = self._measurement()
            return measurement.measure(measurement.start).plot(**kwargs)
        shown = self.inav[view] if self.axes_manager.navigation_dimension else self
        if self._lazy:
            shown = in_memory(shown)
        lines, images, boundary = shown.data, shown.attached("images"), shown.attached("boundary")
        pixel_size, units = self._image_axes()
        if (removed := shown.attached("removed")) is not None:
            kwargs.setdefault("look_alikes", removed[0] == REMOVED_LINE)
            kwargs.setdefault("drawings", removed[0] == REMOVED_AREA)
        ax = plot_detection(
            lines if images is None else shown._shown(images)[0],
            lines,
            None if boundary is None else boundary[0],
            pixel_size=pixel_size,
            units=units,
            **kwargs,
        )
        layers = {
            ("dislocations", "orange"): True,
            ("boundaries", "sky"): boundary is not None and boundary.max() > MIN_VISIBLE_TINT,
            ("artefacts", "purple"): np.any(kwargs.get("look_alikes")),
            ("excluded area", "green"): np.any(kwargs.get("drawings")),
        }
        draw_legend(ax, {name: OKABE_ITO[tint] for (name, tint), shows in layers.items() if shows})
        return ax

    def attached(self, name: str) -> np.ndarray | None:
        """The `images`, `boundary`, `removed` or `causes` of this map, (V, H, W), or None.

        `removed` is 1 on the excluded area, 2 on lines that are no dislocations, and else 0.
        `causes` says why, by the numbers of :doc:`the metadata </reference/metadata>`.

        Raises
        ------
        ValueError
            If their size is not that of the map any more, for example after ``rebin``.
        """
        return self._attached(name, "detect_dislocations")


class LazyDislocationMap(LazySignal2D, DislocationMap):
    """Lazy twin of :class:`DislocationMap`."""

    _repr_html_ = DislocationMap._repr_html_

    def compute(
        self, close_file: bool = False, show_progressbar: bool | None = None, **kwargs: Any
    ) -> None:
        """Compute the map in place as HyperSpy does, with any depths that are found with it."""
        if is_deferred(self):
            computed = compute_map(self, show_progressbar)
            self.data = computed.as_lazy().data
            self.metadata.Stereo, self._origin = computed.metadata.Stereo, None
            self._ancestry, show_progressbar = computed._ancestry, False
        super().compute(close_file, show_progressbar, **kwargs)

    def save(self, *args: Any, **options: Any) -> None:
        """Save the map as HyperSpy does, with any depths that are found with it."""
        if is_deferred(self):
            compute_map(self, None).save(*args, **options)
        else:
            super().save(*args, **options)
