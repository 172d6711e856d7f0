"""The particles detected in each view, and the step from there to 3D."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import LazySignal2D

from hyperspy_stereo.image.inputs.limits import check_size
from hyperspy_stereo.lines.record.void_depths import SIGMA_PER_THICKNESS, has_void_depths
from hyperspy_stereo.particles.cloud import ParticleCloud
from hyperspy_stereo.particles.detection.masks import as_labels
from hyperspy_stereo.particles.profile import OUTLINE
from hyperspy_stereo.runtime.doubt_records import name_subject, records_doubts
from hyperspy_stereo.runtime.doubts import watch_doubts
from hyperspy_stereo.runtime.provenance import record_of
from hyperspy_stereo.signals.steps.particles.clouds import particle_cloud, planar_cloud
from hyperspy_stereo.signals.steps.particles.detection import detected_particles
from hyperspy_stereo.signals.steps.particles.tables import COLUMNS, as_table, read_detections
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes


class ParticleMap(ViewStack):
    """Response of a particle detector in each view: navigation axis = view.

    The data are the response of the matched filter, in standard deviations of the noise, or the
    significance of outlined particles. The particles themselves lie in
    ``metadata.Stereo.Detection.Particles``, in px of the images that they were found in, and the
    images in ``metadata.Stereo.Detection.images``. Incidences, particles and images follow slicing,
    copying and saving, as with :class:`~hyperspy_stereo.StereoPair`.

    See Also
    --------
    StereoPair.detect_particles : makes a map.
    """

    _signal_type = "ParticleMap"
    _alias_signal_types = ["particle_map"]  # noqa: RUF012 (HyperSpy's own form)
    _additional_slicing_targets = [  # noqa: RUF012
        *ViewStack._additional_slicing_targets,
        "metadata.Stereo.Detection.images",
    ]
    _frames = (*ViewStack._frames, ("Stereo.Detection.found_in", "Stereo.Detection.grid"))

    def _slicer(self, slices, isNavigation=None, out=None):
        # The particles are numbered by view; a slice of views keeps their numbers.
        result = super()._slicer(slices, isNavigation, out=out)
        numbers = self.metadata.get_item("Stereo.Detection.view_numbers")
        if numbers is None or self.axes_manager.navigation_dimension != 1:
            return result
        taken = self._get_array_slices(slices, isNavigation)[0]
        kept = np.atleast_1d(np.atleast_1d(np.asarray(numbers))[taken])
        (result if out is None else out).metadata.set_item("Stereo.Detection.view_numbers", kept)
        return result

    @property
    def particles(self) -> pd.DataFrame:
        """Table of the particles of all views.

        Columns: view (number in this map), x, y, sigma_x, sigma_y, radius (px of the present
        images), height (unit of the images), significance (height over its 1-sigma).
        Of outlined particles also area (px^2), length and width (px) of the ellipse with the same
        moments, its orientation (degrees from x towards y), and circularity (1 for a circle).
        """
        import pandas as pd

        found = read_detections(self)
        table = pd.DataFrame(as_table(found), columns=COLUMNS).astype({"view": int})
        outlines = [own.outline for own in found if own.outline is not None]
        if outlines:
            table[list(OUTLINE)] = np.concatenate(outlines)
        return table

    @classmethod
    def from_masks(cls, masks: Any, views: Any) -> ParticleMap:
        """Make a map from masks of particles, drawn by hand or by another program.

        Parameters
        ----------
        masks : sequence
            For each view a label image (0 for background, one number for each particle), a
            black-and-white mask of all particles, or a list with one mask for each: arrays of
            bool, or what Segment Anything returns. A mask of the background is recognised.
        views : StereoPair or Micrograph
            Their images, incidences and calibration are taken over.

        Returns
        -------
        ParticleMap
            With the outline of each particle in :attr:`particles`; `reconstruct` takes them as
            they are.

        Raises
        ------
        ValueError
            Unless there are masks of the right shape for each view.

        Examples
        --------
        >>> from hyperspy_stereo import ParticleMap, StereoPair
        >>> pair = StereoPair.from_images(*np.random.default_rng(0).random((2, 64, 64)), 8)
        >>> masks = np.zeros((2, 64, 64), int)
        >>> masks[:, 10:20, 30:50] = 1
        >>> ParticleMap.from_masks(masks, pair).particles.area.tolist()
        [200.0, 200.0]
        """
        if hasattr(views, "_as_views"):  # a Micrograph, whose masks are those of one view
            views, masks = views._as_views(), [masks]
        if not isinstance(views, ViewStack):
            raise TypeError(
                f"views must be a StereoPair, got {type(views).__name__}: make one by "
                "StereoPair.from_images(left, right, stereo_angle=...)."
            )
        views._check_images(1)
        check_size(views.data.shape, "from_masks")
        count, height, width = views._views_array().shape
        if len(masks) != count:
            raise ValueError(f"give masks for each of the {count} views; got {len(masks)}.")
        labels = [as_labels(own, (height, width)) for own in masks]
        return detected_particles(views, None, "masks", {}, labels=labels)

    def reconstruct(self, depth_range: tuple[float, float] | None = None) -> ParticleCloud:
        """Match the particles of all views and measure them in space.

        Particles must be detected in more than half of the views (in both of two); where they are
        missing they are measured in the image at their predicted position.

        Parameters
        ----------
        depth_range : (float, float), optional
            Lowest and highest z to look for, in the unit of the images. By default found from the
            particles.

        Returns
        -------
        ParticleCloud
            With a sigma for x, y and z of each particle, empty if there are none. Only differences
            of depth are measured: a defocus moves all depths together. What the views were
            corrected for is in its `info`.

        Raises
        ------
        ValueError
            If there are fewer than two views, their incidences are unknown or the same, or the
            range is empty.

        Examples
        --------
        >>> from hyperspy_stereo import StereoPair
        >>> from hyperspy_stereo.simulation.particles import particle_views, segment_incidence
        >>> made = particle_views([[20, 18, 9]], 2.4, segment_incidence(6.0), (96, 96), noise=0.05)
        >>> views = StereoPair.from_segments(made.images, 6.0, [45, 135, 225, 315], 0.4, "nm")
        >>> views.detect_particles(diameter=4.8).reconstruct().points.round(0).tolist()
        [[20.0, 18.0, 9.0]]
        """

        self._check_images(2)
        with watch_doubts(name_subject(self)) as doubts:
            cloud = particle_cloud(self, depth_range)
        cloud.provenance = record_of(self.metadata, {"depth_range": depth_range}, doubts)
        if len(cloud) and has_void_depths(cloud):
            guess = SIGMA_PER_THICKNESS * np.ptp(cloud.points[:, 2])
            cloud.sigma[:, 2] = np.fmax(cloud.sigma[:, 2], guess)
        return cloud

    @records_doubts("measure")
    def measure(self, view: int = 0) -> ParticleCloud:
        """Return the particles of one image in its plane, in the unit of its axes.

        Parameters
        ----------
        view : int
            Number of the view, if there are several.

        Returns
        -------
        ParticleCloud
            With z = 0; for tables and histograms of sizes, classes, spectra and neighbours.
            Outlined particles that the frame cuts are left out; ``info`` has their number.

        Examples
        --------
        >>> from hyperspy_stereo import Micrograph, ParticleMap
        >>> mask = np.zeros((64, 64), bool)
        >>> mask[10:20, 30:50] = True
        >>> maps = ParticleMap.from_masks(mask, Micrograph(mask + 0.0))
        >>> maps.measure().to_dataframe().area.tolist()
        [200.0]
        """
        self._check_images(1)
        cloud = planar_cloud(self, range(self.n_views)[self._check_view(view)])
        cloud.provenance = record_of(self.metadata, {"view": view})
        return cloud

    def plot_particles(self, view: int | None = None, **kwargs: Any) -> Axes:
        """Show the particles as circles, or with their outlines, on a view or the refocused image.

        Parameters
        ----------
        view : int, optional
            Number of the view. By default the first; particles that were found by refocusing are
            shown on the refocused image, in the frame of the scan and coloured by depth.
        **kwargs
            Passed to :func:`hyperspy_stereo.plotting.particle_charts.plot_particle_image`. The
            refocused image takes ``ax``, ``width``, ``depth_limits`` and ``colour_bar``.

        Raises
        ------
        ValueError
            If there is no such view.
        """
        from hyperspy_stereo.plotting.overlay import plot_on_refocused
        from hyperspy_stereo.plotting.particle_charts import plot_particle_image

        is_refocused = self.metadata.has_item("Stereo.Detection.Centres") and self.n_views > 1
        if view is None and is_refocused and "contours" not in kwargs:
            return plot_on_refocused(self.reconstruct(), **kwargs)
        view = self._check_view(0 if view is None else view)
        pixel_size, units = self._image_axes()
        found = read_detections(self)[view]
        image = self._shown(self.attached("images"))[view]
        kwargs.setdefault("contours", found.contours)
        return plot_particle_image(
            image, found.positions, found.radius, pixel_size=pixel_size, units=units, **kwargs
        )

    def plot_overlay(self, view: int | None = None, **kwargs: Any) -> Axes:
        """Call :meth:`plot_particles`, under the name that maps of lines have for it."""
        return self.plot_particles(view, **kwargs)

    def attached(self, name: str) -> np.ndarray:
        """The `images` that travel with this map, (V, H, W).

        Raises
        ------
        ValueError
            If there are none, or their size is not that of the map any more.
        """
        images = self._attached(name, "detect_particles")
        if images is None:
            raise ValueError(
                f"This ParticleMap contains no {name}: make one by "
                "StereoPair.from_segments(...).detect_particles()."
            )
        return images


class LazyParticleMap(LazySignal2D, ParticleMap):
    """Lazy twin of :class:`ParticleMap`."""
