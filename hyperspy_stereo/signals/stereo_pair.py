"""Two or more views of one specimen: the signal between a microscope and a depth."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import BaseSignal, LazySignal2D

from hyperspy_stereo.files.axes import grid_of
from hyperspy_stereo.files.stated.segment_titles import find_quadrants, read_titles
from hyperspy_stereo.files.stated.stage_tilts import warn_of_other_tilt
from hyperspy_stereo.geometry.affine import compose_affine
from hyperspy_stereo.geometry.lengths import Length
from hyperspy_stereo.geometry.views import check_geometry, check_stereo_angles, incidence_pair
from hyperspy_stereo.image.inputs.limits import check_size
from hyperspy_stereo.image.inputs.stacking import as_list, stacked
from hyperspy_stereo.plotting.annotated.signal_cards import show_views
from hyperspy_stereo.runtime.arguments import collect_options, real_number
from hyperspy_stereo.runtime.doubt_records import add_doubts, doubts_of, records_doubts
from hyperspy_stereo.runtime.progress import announce
from hyperspy_stereo.runtime.view_entries import AXIS_COLUMN, RECORDED
from hyperspy_stereo.scan.calibration.microscope import check_defocus_sign
from hyperspy_stereo.scan.segments.correction import Source
from hyperspy_stereo.scan.segments.layout import (
    Detector,
    lay_out,
    locate_segments,
    sort_images,
    warn_of_unsorted_quadrants,
)
from hyperspy_stereo.signals.renewal import ancestry, last_lines
from hyperspy_stereo.signals.steps import tomograms
from hyperspy_stereo.signals.steps.detecting import AUTOMATIC, detected
from hyperspy_stereo.signals.steps.few_views import segment_geometry
from hyperspy_stereo.signals.steps.few_views.apertures import write_sectors
from hyperspy_stereo.signals.steps.few_views.carried_views import (
    adopt_stored_views,
    carry_into_crop,
    store_all_views,
)
from hyperspy_stereo.signals.steps.few_views.origins import set_source, source_of
from hyperspy_stereo.signals.steps.lines.calibration import calibrate_map, choose_calibration
from hyperspy_stereo.signals.steps.segments import with_same_contrast
from hyperspy_stereo.signals.time_series import MapSeries, is_series, over_time
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from numpy.typing import ArrayLike

    from hyperspy_stereo.signals.dislocation_map import DislocationMap
    from hyperspy_stereo.signals.particle_map import ParticleMap
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.tomogram import Tomogram
    from hyperspy_stereo.topology.results import ConditionRanking, NetworkTopology


class StereoPair(ViewStack):
    """Views of one specimen from two or more directions.

    Navigation axis = view, signal axes = image. View 0 of a pair is the left one: the view with
    the larger incidence along the parallax axis, so that the disparity x_right - x_left grows
    with depth (:ref:`conventions <conventions>`).

    See Also
    --------
    StereoPair.from_images : two images of a tilted specimen, or of one exposure.
    StereoPair.from_segments : images of the segments of an annular detector.
    Diffraction4DStereo.virtual_stereo : views out of a 4D-STEM scan.
    """

    _signal_type = "StereoPair"
    _alias_signal_types = ["stereo_pair"]  # noqa: RUF012 (HyperSpy's own form)
    _special_types = {"StereoPair": ("Stereo.Detector.grid", "LightField")}  # noqa: RUF012

    def __init__(self, *args: Any, **kwds: Any) -> None:
        super().__init__(*args, **kwds)
        adopt_stored_views(self)

    def _repr_html_(self) -> str | None:
        return show_views(self)

    def _carrying_frames(self, change: Callable[[], ViewStack | None], out: Any = None) -> Any:
        source = source_of(self)
        pixels, grid = self.data, grid_of(self)
        result = super()._carrying_frames(change, out)
        if source is not None and out is None:
            carry_into_crop(source, pixels, grid, self if result is None else result)
        return result

    def save(
        self, filename: Any = None, overwrite: bool | None = None, *args: Any, **options: Any
    ) -> None:
        """Save as HyperSpy does, but replace an existing file only when the new one is whole.

        In ``.hspy`` and ``.zspy``, the default pair of a scan is saved with all views of that
        scan, so that it gives the same lines when it is opened again.

        Parameters
        ----------
        filename, overwrite, *args, **options
            As for ``hyperspy.api.signals.BaseSignal.save``.
        """
        path = self._target(filename, options)
        has_room_for_views = path is not None and path.suffix.lower() in (".hspy", ".zspy")
        with store_all_views(self) if has_room_for_views else nullcontext():
            super().save(filename, overwrite, *args, **options)

    @classmethod
    @records_doubts("from_images")
    def from_images(
        cls,
        left: BaseSignal | np.ndarray,
        right: BaseSignal | np.ndarray,
        stereo_angle: float,
        geometry: str = "tilt",
        pixel_size: Length | None = None,
        units: str | None = None,
    ) -> StereoPair:
        """Make a pair from two images; it is lazy if either of them is.

        Parameters
        ----------
        left, right : signal or array of shape (H, W)
            Of the same size and calibration. Left is the one with the larger incidence along x:
            swapped, they mirror the depth. Two time series, (T, H, W), make a time series of pairs.
        stereo_angle : float
            Angle between the two viewing directions in degrees, above 0 and below 90.
        geometry : {"tilt", "tiltless"}
            "tilt": the specimen was tilted about the vertical of the images between two
            exposures (call :meth:`align` where they are not registered). "tiltless": apertures,
            segments or virtual detectors saw one exposure.
        pixel_size : length, optional
            In `units`. By default that of the images' axes, else 1 px. A scale of 0, -1 or another
            impossible size counts as unknown.
        units : str, optional
            Unit of `pixel_size`, of all lengths and of the depth: "px" or a length such as "nm".
            By default that of the images' axes, else "px".

        Raises
        ------
        TypeError, ValueError
            If the arguments are not as above, or the images are not real or hold NaN.

        Examples
        --------
        >>> left, right = np.random.default_rng(0).random((2, 64, 64))
        >>> StereoPair.from_images(left, right, stereo_angle=8, pixel_size=2.5, units="nm")
        <StereoPair, title: , dimensions: (2|64, 64), stereo angle 8°, 2.5 nm/px>
        """
        if is_series((left, right)):
            settings = stereo_angle, geometry, pixel_size, units
            return over_time(lambda a, b: cls.from_images(a, b, *settings), (left, right))
        incidence = incidence_pair(*check_stereo_angles([stereo_angle]))
        if check_geometry(geometry) == "tilt":
            warn_of_other_tilt(left, right, float(stereo_angle))
        pair = StereoPair(**stacked({"left": left, "right": right}, pixel_size, units))
        add_doubts(pair, "from_images", [*doubts_of(left), *doubts_of(right)])
        return pair.set_incidence(incidence, geometry)

    @classmethod
    @records_doubts("from_segments")
    def from_segments(
        cls,
        images: Sequence[BaseSignal | np.ndarray] | BaseSignal | np.ndarray,
        stereo_angle: float | Sequence[float] | None = None,
        azimuths: Sequence[float] = (),
        pixel_size: Length | None = None,
        units: str | None = None,
        *,
        convergence_angle: float | None = None,
        inner: float | Sequence[float] | None = None,
        outer: float | Sequence[float] | None = None,
        width: float | Sequence[float] | None = None,
        kikuchi: float | None = None,
        rings: int | Sequence[float] | None = None,
        sectors: int | Sequence[int] | None = None,
        defocus_sign: int | None = None,
        check_geometry: bool = True,
    ) -> StereoPair:
        """Make a stack of views from the images of the segments of an annular detector.

        Describe the detector by `rings` and `sectors`, and give the `convergence_angle`; its
        rotation is then measured when lines or particles are detected. Or give the `azimuths` of
        all segments, with `inner` and `outer` or with the `stereo_angle` that follows from these.
        Dislocations get much better depths from the radii, with `kikuchi` and a pixel size.

        Parameters
        ----------
        images : sequence of signals or arrays of shape (H, W), or one stack (N, H, W)
            One for each segment, of one exposure. A list of time series (T, H, W) makes a time
            series. With `rings` or `sectors`, list them ring by ring from the centre; titles that
            end in A to D, or that differ in their numbers, are sorted.
        stereo_angle : float or sequence of float, optional
            Degrees between the mean directions of two opposite segments: every view is inclined by
            half of it. For several rings one angle for each image, that of its ring.
        azimuths : sequence of float, optional
            Direction of each segment in degrees in the image's axes (x right, y down), scan
            rotation included. Any directions will do, as long as they differ within a ring. With
            `rings` or `sectors`, those of one ring suffice, and by default they are measured.
        pixel_size, units
            As for :meth:`from_images`.
        convergence_angle, inner, outer : float, optional
            In mrad: semi-angle of the probe, and radii of the segments (of all, or one for each).
            With `rings` or `sectors` the radii are those of the detector, by default of the disc.
        width : float or sequence of float, optional
            Degrees that a segment spans. By default neighbours in a ring touch, and a single
            segment in the centre is a disc.
        kikuchi : float, optional
            Azimuth of the Kikuchi line in degrees in the image's axes: that of g plus 90.
            Particles do not need it. By default it is guessed from the images, with a warning.
        rings : int or sequence of float, optional
            Number of equally wide rings, or the radii of all their edges in mrad.
        sectors : int or sequence of int, optional
            Number of sectors in a ring, or in each ring: ``[1, 4]`` is a disc within quadrants.
        defocus_sign : {-1, 1}, optional
            Whether the specimen lies mostly beyond (+1) or before (-1) the focus of the probe. The
            images cannot tell a rotation from the opposite one, which mirrors the depths.
        check_geometry : bool, default True
            Whether the detection compares given azimuths, their order and the polarity with the
            images. It corrects them, with a warning, where the images are sure.

        Raises
        ------
        TypeError, ValueError
            As for :meth:`from_images`, and if azimuths and images do not pair up, the directions
            are given twice or not at all, or fewer than two segments lie in the bright-field disc.
            Also if the title of an image names a difference, such as "A-C" or "iDPC".

        Examples
        --------
        >>> images, quadrants = np.random.default_rng(0).random((4, 64, 64)), [45, 135, 225, 315]
        >>> radii = {"convergence_angle": 28, "inner": 8, "outer": 28}
        >>> round(StereoPair.from_segments(images, azimuths=quadrants, **radii).stereo_angle, 2)
        2.05
        >>> two_rings = StereoPair.from_segments(images, [1, 1, 3, 3], [0, 180, 0, 180])
        >>> two_rings.incidence[:, 0].round(1).tolist()
        [8.7, -8.7, 26.2, -26.2]
        >>> StereoPair.from_segments(images, sectors=4, convergence_angle=28).n_views
        4
        """
        items = as_list(images)
        inherited = [doubt for image in items for doubt in doubts_of(image)]
        if len(items) < 2:
            raise ValueError(f"at least two images are needed, got {len(items)}.")
        check_defocus_sign(defocus_sign)
        titles = read_titles(images, items)
        is_rotation_open = np.size(azimuths) == 0
        if rings is None and sectors is None and is_rotation_open and find_quadrants(titles):
            sectors = 4
        has_layout = rings is not None or sectors is not None
        if has_layout:
            items, azimuths = sort_images(items, titles, azimuths, rings, sectors)
        else:
            warn_of_unsorted_quadrants(titles, azimuths)
        if is_series(items):
            settings = stereo_angle, azimuths, pixel_size, units
            each = partial(
                cls.from_segments,
                convergence_angle=convergence_angle,
                inner=inner,
                outer=outer,
                width=width,
                kikuchi=kikuchi,
                rings=rings,
                sectors=sectors,
                defocus_sign=defocus_sign,
                check_geometry=check_geometry,
            )
            return over_time(lambda *frames: each(frames, *settings), items)
        radii = convergence_angle, inner, outer, width
        detector = Detector(stereo_angle, azimuths, *radii)
        if has_layout:
            detector = lay_out(detector, len(items), rings, sectors)
        items, incidence, outlines = locate_segments(detector, items)
        named = {f"images[{i}]": item for i, item in enumerate(items)}
        views = StereoPair(**stacked(named, pixel_size, units)).set_incidence(incidence, "tiltless")
        if outlines is not None:
            write_sectors(views, outlines, float(np.mean(np.asarray(convergence_angle, float))))
        if is_rotation_open or check_geometry:
            source = Source.OPEN if is_rotation_open else Source.GIVEN
            segment_geometry.write_source(views, source, defocus_sign)
        if kikuchi is not None:
            views._write_kikuchi(real_number(kikuchi, "kikuchi", "degrees"))
        return add_doubts(views, "from_segments", inherited)

    def as_lazy(self, *args: Any, **kwargs: Any) -> LazyStereoPair:
        """Return lazy views as HyperSpy does; a pair keeps its reference to its scan."""
        lazy = super().as_lazy(*args, **kwargs)
        if (source := source_of(self)) is not None:
            set_source(lazy, source)
        lazy._ancestry = self._ancestry and replace(self._ancestry, lazy_data=None)
        return lazy

    @records_doubts("align")
    def align(self, tilt_axis: float | None = None, min_inliers: int = 8) -> StereoPair:
        """Register images of a tilted specimen and rotate the tilt axis to the vertical.

        Views with five or more small round particles, such as gold beads, are registered by these.
        Two images more than 8° apart are registered as views of dark or bright dislocations in one
        foil, and the fine detail of its surfaces gives the tilt axis; `n_inliers` is then 0.
        Otherwise a similarity is found from SIFT features matched by RANSAC or, where these are
        few, from the lines that both views show; if that fails, a pair is registered by its
        dislocations at any angle.

        What is left over is parallax: it is rotated into the rows, and the vertical disparity
        driven to zero. A data strip below the images is cut off; scale bars and text are painted
        over. Of three tilts or more, the lines of all are registered at once; views that are in
        position already stay as they are.

        Parameters
        ----------
        tilt_axis : float, optional
            Angle of the tilt axis from the vertical of the left image in degrees (positive from
            down towards left), if known. By default that of the incidences where they do not lie
            along x, else measured. At 90, the left view has the larger incidence along y.
        min_inliers : int
            Fewest features that must agree on one transform; chance gives 3 to 5. With fewer the
            lines must fit in one way only.

        Returns
        -------
        StereoPair
            The views on a common grid, cropped to what all of them show. A pair that was registered
            by its dislocations keeps all of its common area, and has blank corners.
            ``metadata.Stereo.Alignment`` holds `tilt_axis` (degrees), `tilt_axis_known`, `residual`
            (px, across the parallax), of a tilt series `moved` and `residual_along` (px, along it),
            and of a pair `matrix` (2 x 3: px of the left input -> px of the right), `n_inliers`,
            `n_matches` and `parallax` (px, its spread); `particles` is the number of those that
            registered the views, if any did.

        Raises
        ------
        ValueError
            If neither features nor lines agree on one transform.

        Notes
        -----
        Lowe, Int. J. Comput. Vis. 60 (2004) 91 (SIFT); Fischler & Bolles, Commun. ACM 24 (1981)
        381 (RANSAC).

        Examples
        --------
        >>> from scipy.ndimage import gaussian_filter
        >>> scene = gaussian_filter(np.random.default_rng(0).normal(size=(150, 150)), 3)
        >>> pair = StereoPair.from_images(scene[10:138, :128], scene[4:132, 20:148], 8)
        >>> pair.align(tilt_axis=0).metadata.Stereo.Alignment.matrix.round()[:, 2]
        array([-20.,   6.])
        """
        from hyperspy_stereo.engines.multiview.stereo_pair import pose_by_lines
        from hyperspy_stereo.registration.views import register_views

        self._check_images(2)
        check_size(self.data.shape, "align")
        if self.metadata.has_item(RECORDED):
            raise ValueError(
                "these views were cleaned by denoise(), and those recorded must be aligned with "
                "them: call align() first, then denoise()."
            )
        if not isinstance(min_inliers, int | np.integer) or min_inliers < 3:
            raise ValueError(
                f"min_inliers must be a whole number of at least 3, got {min_inliers!r}: two "
                "features fit any similarity."
            )
        if tilt_axis is not None:
            tilt_axis = real_number(tilt_axis, "tilt_axis", "degrees")
        incidence, images = self.incidence, np.asarray(self._views_array())
        registered = register_views(images, incidence, tilt_axis, min_inliers, pose_by_lines)
        result = self._with_images(registered.images, registered.to_input)
        for key, value in registered.report.items():
            result.metadata.set_item(f"Stereo.Alignment.{key}", value)
        result.metadata.set_item("Stereo.epipolar_angle", 0.0)
        result.metadata.set_item("Stereo.geometry", self.geometry)
        result._write_incidence(registered.incidence)
        return result

    def _with_images(self, images: np.ndarray, to_input: np.ndarray) -> StereoPair:
        """These views on another grid; the affine `to_input` leads from its px to the present."""
        axes = [axis.get_axis_dictionary() for axis in self.axes_manager._axes]
        for axis, size in zip(axes[1:], images.shape[1:], strict=True):
            axis.update(size=size, offset=0.0)
        result = StereoPair(images, axes=axes)
        result.metadata.add_dictionary(self.metadata.as_dictionary())
        result.original_metadata.add_dictionary(self.original_metadata.as_dictionary())
        if result.metadata.has_item(AXIS_COLUMN):  # registration puts the axis in the middle
            del result.metadata.Stereo.tilt_axis_column
        if self.view_transform is not None:
            to_input = compose_affine(self.view_transform, to_input)
        result._write_view_transform(to_input)
        return result

    @records_doubts("denoise")
    def denoise(
        self,
        mask: np.ndarray | None = None,
        steps: int = 600,
        show_progressbar: bool | None = None,
    ) -> StereoPair:
        """Denoise views of few electrons by a network that learns from these views alone.

        The result, in memory, is for display and for detecting lines. Depths and round particles
        are still fitted to the recorded views, which are kept in ``metadata.Stereo.Denoising``.
        One network serves all frames of a time series. Noise is taken to be independent from
        position to position: images that were blurred or compressed keep theirs.
        :func:`hyperspy_stereo.image.denoising.denoised` says how it works.

        Parameters
        ----------
        mask : array_like of bool, optional
            Recorded positions of a sparse scan, in the images or the scan; the others are filled.
        steps : int
            Number of training steps; 600 take a minute on two cores, whatever the size of the
            images.
        show_progressbar : bool, optional
            By default HyperSpy's preference.

        Raises
        ------
        ValueError
            If the mask has another shape or leaves less than a twentieth, or the images are smaller
            than 32 px or were denoised before.

        Examples
        --------
        >>> left, right = np.random.default_rng(0).poisson(20, (2, 32, 32)) * 1.0
        >>> clean = StereoPair.from_images(left, right, 8).denoise(steps=5)
        >>> bool(clean.data.std() < 0.5 * left.std())
        True
        """
        from hyperspy_stereo.signals.steps.denoising import denoised_views

        check_size(self.data.shape, "denoise")
        return denoised_views(self, mask, steps, show_progressbar)

    @records_doubts("detect_dislocations", replaces=True)
    def detect_dislocations(
        self,
        method: str = AUTOMATIC,
        weights: str | os.PathLike | None = None,
        show_progressbar: bool | None = None,
        *,
        pixel_size: Length | None = None,
        units: str | None = None,
        roi: Any = None,
        polarity: str | None = None,
        holes: bool = True,
        scales: str | float | Sequence[float] = "auto",
        augment: bool = False,
        second_look: bool | None = None,
        straight_boundaries: bool = True,
        device: str | None = None,
        sensitivity: float = 1.0,
        sigmas: Sequence[float] | None = None,
    ) -> DislocationMap:
        """Find the dislocation lines in every view.

        Parameters
        ----------
        method : {"auto", "unet", "ridge"}
            "unet": a trained network reads each view, and also tells boundaries from lines; it
            takes dark and bright lines of any usual width. "ridge": oriented line filters with
            automatic scale and threshold; needs no weights. "auto": views of one exposure are read
            all at once where that is more accurate (see the notes), and others by "unet".
        weights : str or path, optional
            The name of shipped weights or a ``.safetensors`` file of your own.
        show_progressbar : bool, optional
            Whether to show a bar after two seconds. By default HyperSpy's preference.
        pixel_size : length, optional
            Size of a pixel, such as "2.5 nm", in place of that of the axes.
        units : str, optional
            Unit of the map, and of a `pixel_size` that is a bare number; nm by default.
        roi : RectangularROI, CircleROI, PolygonROI or mask, optional
            Part of the image whose lines are wanted, in the unit of the axes.
        polarity : {"auto", "dark", "bright"}, optional
            Contrast of the lines. By default "unet" measures it, and "ridge" takes them to be dark.
        holes : bool
            False keeps the even areas that are otherwise excluded as vacuum or as opaque.
        scales : "auto", float or sequence of float
            Factors by which "unet" enlarges the image. With "auto" the width of the lines decides.
        augment : bool
            True makes more passes of "unet", which is slower and a little better.
        second_look : bool, optional
            True adds passes of "unet" over reduced copies, as for a single image. They support
            diffuse lines and tell inclined boundaries, but the lines then match less well.
        straight_boundaries : bool
            False counts lines that run straight from edge to edge, as misfit dislocations do.
        device : str, optional
            Where PyTorch computes, such as "cuda". By default the processor.
        sensitivity : float
            Divides the thresholds of "ridge": 2 finds fainter lines, and more noise.
        sigmas : sequence of float, optional
            Gaussian sigmas in px of the profiles that "ridge" looks for.

        Returns
        -------
        DislocationMap, or MapSeries of a time series
            Probability of a line in each view; lazy if this is. ``metadata.Stereo.Detection`` holds
            the images, the map of boundaries, the method and its settings, the name, version and
            SHA-256 of its weights, the threshold, and the `Decisions` about each view.

        Raises
        ------
        TypeError, ValueError
            If the method or an option is unknown, an option belongs to the other method, the
            weights cannot be used, or a view is too small.

        Notes
        -----
        The views of a :class:`LightField` are read all at once by a 3D network, with
        the options `weights` and `device`. The map is computed, also of lazy views, and shows the
        cores as each view sees them.

        Dozens of views of one scan (``virtual_stereo(layout="band")``) are noisy one by one. Lines
        are detected in the means of neighbours, and the views of such a group share a map: take
        single views out before, not after. Each row of views along the Kikuchi line shows other
        lines, and ``reconstruct()`` keeps what several rows agree on.

        With "auto", the lines of an unchanged pair of ``virtual_stereo()`` are found in the whole
        light field of its scan. Segments of known radii, and the layout "pair", are read as a
        coarse light field. Either way the map has two views and the depths of their lines, but no
        boundaries. An option of "unet" that differs from its default chooses that method instead.

        The two views in a map of segments are the means of those at either end of the Kikuchi
        line; ``metadata.Stereo.Segments`` says which. "unet" and "ridge" use no others, and warn.
        Segments are read all at once only for a probe of 15 to 120 mrad and a known pixel size.

        Vacuum and opaque parts are even areas that are far brighter or darker than the foil, and
        cover at least 1 % of the image. Lines are detected in at most 2048 pixels on a side.

        Examples
        --------
        >>> image = np.random.default_rng(0).normal(100, 2, (64, 64))
        >>> image[:, 30:33] -= 40
        >>> pair = StereoPair.from_images(image, np.roll(image, 3, axis=1), stereo_angle=5)
        >>> pair.detect_dislocations(show_progressbar=False).mask().shape
        (2, 64, 64)
        """
        settings = collect_options(StereoPair.detect_dislocations, locals())
        check_size(self.data.shape, "detect_dislocations")
        if weights is not None:
            settings["weights"] = weights
        if self.axes_manager.navigation_dimension == 2:
            quiet: dict[str, Any] = {"show_progressbar": False, **settings}
            each = partial(type(self).detect_dislocations, method=method, **quiet)
            series: Any = MapSeries(self, each)
            return series
        self._check_images(1)
        pixel_size, units = settings.pop("pixel_size", None), settings.pop("units", None)
        is_calibrated_anew = pixel_size is not None or units is not None
        calibration = choose_calibration(self, pixel_size, units) if is_calibrated_anew else None
        ancestry.check_files(self)
        ancestry.warn_of_new_calibration(self)
        with announce("Detecting the lines", show_progressbar):
            views = segment_geometry.check_for_lines(self)
            maps: Any = views._specialised()._detect_lines(method, settings, show_progressbar)
        if calibration is not None:
            calibrate_map(maps, *calibration)
        elif method == AUTOMATIC and not settings:
            last_lines.note_map(self, maps)
        return maps

    def _detect_lines(
        self, method: str, settings: dict[str, Any], show_progressbar: bool | None
    ) -> ViewStack:
        if method == AUTOMATIC:
            # The steps make light fields, so they import this module.
            from hyperspy_stereo.signals.steps.few_views.detecting import detect_lines

            return detect_lines(self, settings, show_progressbar)
        return detected(with_same_contrast(self), method, settings, show_progressbar)

    def topology_score(
        self,
        reference: DislocationNetwork | Sequence[ArrayLike] | None = None,
        *,
        tolerance: tuple[float, float] | None = None,
        show_progressbar: bool | None = None,
    ) -> NetworkTopology | ConditionRanking:
        """Say how well the lines reproduce, by reconstructing them again from half the recording.

        That is the outer half of the disc of a scan, and else half of the electrons. Lines of scans
        and segments count as far as their `sigma` puts them at their depth. A wrong calibration
        goes unseen, so use the score to compare conditions, and not as a measure of accuracy.

        Parameters
        ----------
        reference : DislocationNetwork or list of array-like of shape (n, 3), optional
            If it is given, the whole is reconstructed and compared with these lines instead.
        tolerance : (float, float), optional
            Distances in the image and in depth within which two lines are the same, in the unit of
            the images. By default 3 px, and 12 % of the extent of the lines in depth.
        show_progressbar : bool, optional
            By default HyperSpy's preference.

        Returns
        -------
        NetworkTopology, or ConditionRanking for pairs along a second navigation axis
            Its `similarity` is 1 if the half gives the same sure lines, connected alike.

        Examples
        --------
        >>> from hyperspy_stereo.datasets import stereo_pair
        >>> stereo_pair().topology_score().similarity > 0.5
        True
        """
        from hyperspy_stereo.signals.steps.scoring.reproducing import score_views

        return score_views(self, reference, tolerance, show_progressbar)

    @records_doubts("detect_particles", replaces=True)
    def detect_particles(
        self,
        diameter: Length | None = None,
        method: str = "matched",
        show_progressbar: bool | None = None,
        *,
        polarity: str | None = None,
        false_alarms: float | None = None,
        weights: str | os.PathLike | None = None,
        blur: float | None = None,
        threshold: float | None = None,
        model: str | os.PathLike | None = None,
        max_overlap: float | None = None,
        keep_edge: bool | None = None,
    ) -> ParticleMap:
        """Find the particles in every view.

        Parameters
        ----------
        diameter : length, optional
            Approximate, in the unit of the images. By default found from the first view.
        method : {"matched", "refocused", "outlines", "sam", "hough", "contours"}
            "matched": round particles, by a matched filter and a joint fit that separates
            overlapping ones. "refocused": the same in the refocused volume of three or more views
            of one exposure; it replaces "matched" in a light field, and in four or more segments
            that singly show nothing, or disagree on particles below 5 px. "outlines": any shape and
            size, by a U-Net. "sam": the same by Segment Anything, an optional extra. "hough" and
            "contours": circles or regions by thresholds.
        show_progressbar : bool, optional
            Whether to show a bar after two seconds. By default HyperSpy's preference.
        polarity : {"auto", "bright", "dark"}, optional
            Contrast of the particles. By default it is measured.
        false_alarms : float, optional
            Fraction of the round particles that may be noise; 0.01 by default. On a textured
            support, "matched" can drop particles below 45 % of the typical height.
        weights : str or path, optional
            Weights of the U-Net of "outlines".
        blur : float, optional
            Sigma in px of the smoothing before "outlines", "hough" or "contours".
        threshold : float, optional
            For "hough", the fraction of a circle's rim that must be an edge; 0.4 by default. For
            "contours", the height above the background; Otsu's by default.
        model : str or path, optional
            Name or folder of the SAM 2 model of "sam".
        max_overlap : float, optional
            Fraction of the smaller of two masks of "sam" that both may cover; 0.6 by default.
        keep_edge : bool, optional
            False drops the masks of "sam" that the edge of the image cuts.

        Returns
        -------
        ParticleMap, or MapSeries of a time series
            Positions are computed at once, also of lazy views, of which only as many are in memory
            as there are threads. Their responses and images stay lazy, unless they are refocused.

        Raises
        ------
        TypeError, ValueError
            If the method or an option is unknown, the diameter is smaller than 2 px or (for round
            particles) larger than a fifth of the images, or a view holds NaN.

        Examples
        --------
        >>> from hyperspy_stereo.simulation.particles import particle_views, segment_incidence
        >>> made = particle_views([[20, 18, 0]], 2.4, segment_incidence(3.0), (96, 96), noise=0.1)
        >>> views = StereoPair.from_segments(made.images, 3.0, [45, 135, 225, 315], 0.4, "nm")
        >>> len(views.detect_particles(diameter=5, show_progressbar=False).particles)
        4
        """
        from hyperspy_stereo.signals.steps.particles.detection import detected_particles

        settings = collect_options(StereoPair.detect_particles, locals())
        if self.axes_manager.navigation_dimension == 2:
            quiet: dict[str, Any] = {"show_progressbar": False, **settings}
            series: Any = MapSeries(
                self, lambda views: views.detect_particles(diameter, method, **quiet)
            )
            return series
        self._check_images(1)
        method = self._particle_method(method)
        ancestry.check_files(self)
        ancestry.warn_of_new_calibration(self)
        views = segment_geometry.check_for_particles(self)
        maps: Any = detected_particles(views, diameter, method, settings, show_progressbar)
        return maps

    def _particle_method(self, method: str) -> str:
        return method

    @records_doubts("tomogram")
    def tomogram(
        self,
        method: str = "wbp",
        thickness: Length | None = None,
        polarity: str = "auto",
        iterations: int = 30,
        show_progressbar: bool | None = None,
        window: int | None = None,
    ) -> Tomogram:
        """Reconstruct the volume of a registered tilt series; it is computed in memory.

        Parameters
        ----------
        method : {"wbp", "sirt"}
            Weighted back-projection, or SIRT without negative density: slower, and far cleaner
            with few tilts.
        thickness : length, optional
            Depth of the volume around z = 0, in the unit of the images; half their width by
            default.
        polarity : {"auto", "dark", "bright"}
            Contrast of the objects in the images. In the tomogram they are always bright.
        iterations : int
            Number of iterations of SIRT, or of the fit with `window`.
        show_progressbar : bool, optional
            By default HyperSpy's preference.
        window : int, optional
            For a specimen that changes while interleaved or repeated tilts are recorded: number of
            consecutive views for each volume, or the nearest that divides all evenly. The volumes
            are fitted together, so that what stays the same is reconstructed from all views;
            `method` is not used.

        Returns
        -------
        Tomogram
            A signal with the axes z, y, x in the frame of the results of ``reconstruct()``, for
            their ``plot(volume=...)`` and for ``lines.compare(...)``; with `window`, time comes
            first. ``plot_sections()`` shows it with sliders.

        Raises
        ------
        ValueError
            If the tilts are unknown or not about the vertical, or an argument is out of range.

        Notes
        -----
        Blocked views are left out, and blank borders and X-ray hits are filled, with a warning.
        Another warning says if the views fit no volume.

        Examples
        --------
        >>> images = np.zeros((3, 8, 33))
        >>> images[[0, 1, 2], 4, [20, 16, 12]] = 1  # a point 8 px deep
        >>> tomogram = StereoPair(images).set_incidence([-30, 0, 30], "tilt").tomogram(thickness=21)
        >>> float(tomogram.axes_manager["z"].axis[tomogram.data[:, 4, 16].argmax()])
        8.0
        """
        volume = tomograms.tomogram_of(
            self, method, thickness, polarity, iterations, show_progressbar, window
        )
        return add_doubts(volume, "tomogram", doubts_of(self))

    @records_doubts("place_tomogram")
    def place_tomogram(self, volume: Any, axes: str = "zyx") -> Tomogram:
        """Give a tomogram that another program made from these views the frame of :meth:`tomogram`.

        Parameters
        ----------
        volume : path, signal or array
            Such as an ``.mrc`` or ``.tif`` file. It covers the whole images, may be binned, and is
            centred on the tilt axis in depth.
        axes : str
            Its array axes in their order, with a minus before reversed ones; "-yzx" for ETSpy. A
            warning says if its projections do not fit the views that way.

        Raises
        ------
        ValueError
            If `axes` does not name three axes, or the volume's shape does not fit the images.
        """
        placed = tomograms.placed_tomogram(self, volume, axes)
        return add_doubts(placed, "place_tomogram", doubts_of(self))

    def gui(self, display: bool = True, toolkit: str | Iterable[str] | None = None, **knobs: Any):
        """Show a panel that goes from these views to lines in 3D and their crystal."""
        from hyperspy.ui_registry import TOOLKIT_REGISTRY, UI_REGISTRY, get_gui

        self._check_images(2)
        key, known = "hyperspy_stereo.StereoPair", "ipywidgets" in TOOLKIT_REGISTRY
        # The toolkit is in HyperSpy's registry only while the panel is asked for.
        if find_spec("ipywidgets") is not None:
            module = "hyperspy_stereo.widgets.reconstruction_panel"
            UI_REGISTRY[key].setdefault(
                "ipywidgets", {"module": module, "function": "panel_widget"}
            )
            TOOLKIT_REGISTRY.add("ipywidgets")
        try:
            shown = get_gui(self, key, display=False, toolkit=toolkit, **knobs)
        finally:
            if not known:
                TOOLKIT_REGISTRY.discard("ipywidgets")
        if not display:
            return shown
        panel = shown["ipywidgets"]["panel"]
        panel.show()
        return panel

    def plot_anaglyph(
        self, left: int | None = None, right: int | None = None, **kwargs: Any
    ) -> Axes:
        """Show two views as one red-cyan picture for stereo glasses, and return the axes.

        Parameters
        ----------
        left, right : int, optional
            The views for the left (red) and the right (cyan) eye. By default the outermost ones; of
            dense, noisy views the means of those at either end. An unknown view raises ValueError.
        **kwargs
            Passed to :func:`hyperspy_stereo.plotting.overlay.plot_anaglyph`.
        """
        self._check_images(2)
        views = self._views_array()
        eyes = self._for_both_eyes(views)
        for eye, (name, view) in enumerate((("left", left), ("right", right))):
            if view is not None:
                eyes[eye] = np.asarray(views[self._check_view(view, name)])
        from hyperspy_stereo.plotting.overlay import plot_anaglyph

        views = self._shown(eyes)
        pixel_size, units = self._image_axes()
        return plot_anaglyph(views[0], views[1], pixel_size=pixel_size, units=units, **kwargs)

    def plot_detectors(self, **kwargs: Any) -> Axes:
        """Show the mean pattern with the detectors, the Kikuchi line and the incidences in mrad.

        Parameters
        ----------
        **kwargs
            ``ax``, or others of :func:`hyperspy_stereo.plotting.detector_chart.plot_detectors`.

        Raises
        ------
        ValueError
            If the views do not come from virtual detectors.

        Examples
        --------
        >>> from hyperspy_stereo import Diffraction4DStereo
        >>> from hyperspy_stereo.simulation import simulate_scan
        >>> s = Diffraction4DStereo(simulate_scan((6, 6), (32, 32)).stack).calibrate_disc(60)
        >>> ax = s.virtual_stereo(direction=37.0, rotation=-18.0).plot_detectors()
        """
        from hyperspy_stereo.plotting.detector_chart import plot_detectors

        detector, disc = (self.metadata.get_item(f"Stereo.{node}") for node in ("Detector", "Disc"))
        if detector is None or disc is None or not detector.has_item("centres"):
            raise ValueError(
                "these views do not know round or slit-shaped virtual detectors: make them by "
                "Diffraction4DStereo.virtual_stereo(); images and segments have none."
            )
        slit, azimuth = detector.get_item("semi_axes"), disc.get_item("kikuchi_azimuth")
        known: dict[str, Any] = {
            "centre": tuple(disc.centre),
            "radius": float(disc.radius),
            "mrad_per_px": float(disc.mrad_per_px),
            "detectors": np.asarray(detector.centres, dtype=float),
            "incidence": np.asarray(detector.incidence, dtype=float),
            "detector_radius": float(detector.radius) if slit is None else tuple(slit),
            "pattern": disc.get_item("pattern"),
            "kikuchi": None if azimuth is None else (float(azimuth), float(disc.kikuchi_offset)),
        }
        return plot_detectors(**{**known, **kwargs})


class LazyStereoPair(LazySignal2D, StereoPair):
    """Lazy twin of :class:`StereoPair`: its views are a dask graph until computed."""

    _repr_html_ = StereoPair._repr_html_

    def compute(self, *args: Any, **kwargs: Any) -> None:
        """Compute the views in place as HyperSpy does; a pair still stands for its scan."""
        source = source_of(self)
        super().compute(*args, **kwargs)
        if source is not None:
            set_source(self, source)
