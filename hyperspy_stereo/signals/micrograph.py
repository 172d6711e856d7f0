"""One image of a specimen, or a series of it: particles and dislocations in the plane."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import BaseSignal, LazySignal2D, Signal2D

from hyperspy_stereo.files.axes import refuse_oblong_pixels, restore_pixel_sizes
from hyperspy_stereo.files.pictures import has_channels, read_grey_levels, without_channels
from hyperspy_stereo.geometry.lengths import Length, check_pixel_size
from hyperspy_stereo.image.inputs.squaring import with_square_pixels
from hyperspy_stereo.runtime.arguments import collect_options
from hyperspy_stereo.runtime.view_entries import RECORDED
from hyperspy_stereo.signals.saving import SafeSaving
from hyperspy_stereo.signals.steps.detecting import DEFAULT_METHOD
from hyperspy_stereo.signals.steps.regions import texture_regions
from hyperspy_stereo.signals.stereo_pair import LazyStereoPair, StereoPair

if TYPE_CHECKING:
    from hyperspy_stereo.scan.regions import Regions
    from hyperspy_stereo.signals.dislocation_map import DislocationMap
    from hyperspy_stereo.signals.particle_map import ParticleMap
    from hyperspy_stereo.signals.time_series import MapSeries


class Micrograph(SafeSaving, Signal2D):
    """One TEM, STEM or SEM image, or a time series of them (navigation axis = time).

    Its methods are those of :class:`~hyperspy_stereo.StereoPair`. One view gives no depth, so call
    ``measure()`` on their maps where a pair's would be reconstructed, or ``link()`` for a time
    series. ``Micrograph(array, pixel_size="1.5 nm")`` gives an array its scale.

    Examples
    --------
    >>> y, x = np.mgrid[:128, :128]
    >>> image = (np.hypot(x - 40, y - 50) < 12) + np.random.default_rng(0).normal(0, 0.1, x.shape)
    >>> particles = Micrograph(image).detect_particles().measure()
    >>> particles.points.round().tolist(), round(particles.diameter)
    ([[40.0, 50.0, 0.0]], 24)
    """

    _signal_type = "Micrograph"
    _alias_signal_types = ["micrograph"]  # noqa: RUF012 (HyperSpy's own form)
    _additional_slicing_targets = [  # noqa: RUF012
        *Signal2D._additional_slicing_targets,
        f"metadata.{RECORDED}",
    ]

    def __init__(self, *args: Any, **kwds: Any) -> None:
        pixel_size, units = kwds.pop("pixel_size", None), kwds.pop("units", None)
        if args and isinstance(args[0], BaseSignal):  # with its calibration and metadata
            kwds = {**args[0]._to_dictionary(add_learning_results=False), **kwds}
            args = (kwds.pop("data"), *args[1:])
        elif args and "axes" not in kwds and has_channels(args[0]):
            args = (without_channels(args[0], "The array"), *args[1:])
        super().__init__(*args, **kwds)
        restore_pixel_sizes(self)
        if pixel_size is not None:
            refuse_oblong_pixels(self)
            size, name = check_pixel_size(pixel_size, units)
            self.axes_manager.signal_axes.set(scale=size, units=name)

    def detect_particles(
        self,
        diameter: Length | None = None,
        method: str = "outlines",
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
    ) -> ParticleMap | MapSeries:
        """Find the particles of the image, or of each frame.

        Parameters
        ----------
        diameter : length, optional
            Approximate diameter in the unit of the axes; not needed as a rule.
        method : {"outlines", "matched", "sam", "hough", "contours"}
            "outlines" takes any shape and size. "matched" is for round particles of one size that
            are faint or overlap.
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
        ParticleMap, or MapSeries for several frames
            ``.measure()`` gives sizes, classes and spectra, and ``.link()`` the tracks of a time
            series.
        """
        settings = collect_options(Micrograph.detect_particles, locals())
        views = with_square_pixels(self)._as_views()
        return views.detect_particles(diameter, method, show_progressbar, **settings)

    def detect_dislocations(
        self,
        method: str = DEFAULT_METHOD,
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
        second_look: bool = True,
        straight_boundaries: bool = True,
        device: str | None = None,
        sensitivity: float = 1.0,
        sigmas: Sequence[float] | None = None,
    ) -> DislocationMap | MapSeries:
        """Find the dislocation lines of the image, or of each frame.

        Parameters
        ----------
        method : {"unet", "ridge"}
            "unet" is a trained network, which also tells boundaries and fringes from lines. "ridge"
            is a line filter that needs no weights.
        weights : str or path, optional
            Name of shipped weights, or a ``.safetensors`` file of your own.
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
        second_look : bool
            False saves the pass of "unet" over a reduced copy, which supports diffuse lines.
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
        DislocationMap, or MapSeries for several frames
            ``.measure(thickness=...)`` gives the projected length and the density.
        """
        settings = collect_options(Micrograph.detect_dislocations, locals())
        if pixel_size is not None:
            refuse_oblong_pixels(self)
        views = with_square_pixels(self)._as_views()
        return views.detect_dislocations(method, weights, show_progressbar, **settings)

    def denoise(
        self, mask: np.ndarray | None = None, steps: int = 600, show_progressbar: bool | None = None
    ) -> Micrograph:
        """Denoise a low-dose image or time series by a network that learns from it alone.

        Parameters
        ----------
        mask, steps, show_progressbar
            As in :meth:`StereoPair.denoise <hyperspy_stereo.StereoPair.denoise>`.
        """
        views = self._as_views().denoise(mask, steps, show_progressbar)
        axes = list(self.axes_manager.as_dictionary().values())
        result = Micrograph(views.data.reshape(self.data.shape), axes=axes)
        result.metadata.add_dictionary(self.metadata.as_dictionary())
        result.original_metadata.add_dictionary(self.original_metadata.as_dictionary())
        recorded = views._recorded().reshape(self.data.shape)
        result.metadata.set_item(RECORDED, Signal2D(recorded, axes=axes))
        result.metadata.set_item("Stereo.Denoising.steps", int(steps))
        return result

    def regions(
        self, number: int, window: Length | None = None, ignore_rotation: bool = False
    ) -> Regions:
        """Divide the image into regions of equal lattice or texture, by local power spectra.

        Parameters
        ----------
        number : int
            Number of regions, from 2 to 20.
        window : length, optional
            Side of the window in which a spectrum is taken, in the unit of the axes; by default
            five periods of the strongest lattice or texture. A larger one tells finer differences
            apart, and places interfaces less exactly.
        ignore_rotation : bool
            Whether grains that differ only in their rotation are one region. If fewer kinds of
            lattice are found than were asked for, the last regions are empty, with a warning.

        Returns
        -------
        Regions
            ``regions[0]`` is the mask of the largest, ``regions.probability`` is low along the
            interfaces, and ``regions.patterns`` are the mean power spectra.

        Raises
        ------
        TypeError, ValueError
            If this is a time series, the image is empty or too small, or an argument is out of
            range.

        Examples
        --------
        >>> y, x = np.mgrid[:96, :128]
        >>> regions = Micrograph(np.cos(np.where(x < 80, x, y))).regions(2)
        >>> regions.labels[48, [10, 60, 100]].tolist()
        [0, 0, 1]
        """
        return texture_regions(self, 2, number, window, ignore_rotation)

    def _as_views(self) -> StereoPair:
        """Return the same data as one view, or as a series of single views."""
        if self.axes_manager.navigation_dimension > 1:
            raise ValueError(
                "A Micrograph is one image or a time series, but this one has "
                f"{self.axes_manager.navigation_dimension} navigation axes: take one by inav[...]."
            )
        if has_channels(self.data):
            raise ValueError(
                f"The data have the shape {self.data.shape} of a colour image, and are taken for a "
                "series of narrow frames: give the array itself, Micrograph(signal.data)."
            )
        axes = list(self.axes_manager.as_dictionary().values())
        if self.axes_manager.navigation_dimension:
            axes.insert(1, {"name": "view", "size": 1, "navigate": True})
        for axis in axes:
            axis.pop("index_in_array", None)
        shape = tuple(axis["size"] if "size" in axis else len(axis["axis"]) for axis in axes)
        data = read_grey_levels(self).reshape(shape)
        views = (LazyStereoPair if hasattr(data, "dask") else StereoPair)(data, axes=axes)
        views.metadata.add_dictionary(self.metadata.as_dictionary())
        views.metadata.set_item("Signal.signal_type", StereoPair._signal_type)
        views.tmp_parameters.add_dictionary(self.tmp_parameters.as_dictionary())  # its file
        views.original_metadata.add_dictionary(self.original_metadata.as_dictionary())
        if (recorded := self.metadata.get_item(RECORDED)) is not None:
            views.metadata.set_item(RECORDED, Signal2D(recorded.data.reshape(shape), axes=axes))
        return views


class LazyMicrograph(LazySignal2D, Micrograph):
    """Lazy twin of :class:`Micrograph`: a series is read frame by frame."""
