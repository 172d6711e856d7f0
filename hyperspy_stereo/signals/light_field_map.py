"""The cores of dislocations in a light field: a volume, and how each view sees it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import LazySignal2D

from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.files.axes import grid_of
from hyperspy_stereo.signals.dislocation_map import DislocationMap
from hyperspy_stereo.signals.steps import light_field
from hyperspy_stereo.signals.steps.light_field import CORES

if TYPE_CHECKING:
    from matplotlib.axes import Axes

    from hyperspy_stereo.signals.results.network import DislocationNetwork

CORES_FRAME = f"{CORES}.transform", f"{CORES}.grid"


class LightFieldMap(DislocationMap):
    """The :class:`DislocationMap` of a :class:`LightField`, with the depth of its lines.

    The probability of a core in each voxel lies in ``metadata.Stereo.Detection.Cores``, and follows
    a crop of the map. :meth:`reconstruct` traces that volume, and not the pixels of the map.
    """

    _signal_type = "LightFieldMap"
    _alias_signal_types = ["light_field_map"]  # noqa: RUF012 (HyperSpy's own form)
    _frames = (*DislocationMap._frames, CORES_FRAME)

    def __init__(self, *args: Any, **kwds: Any) -> None:
        super().__init__(*args, **kwds)
        if self.metadata.has_item(CORES) and not self.metadata.has_item(CORES_FRAME[0]):
            self.metadata.set_item(CORES_FRAME[0], np.eye(2, 3))

    def _is_unscaled(self) -> bool:
        """Return whether the map has the pixels of its volume, at most cropped."""
        to_volume = self._frame(*CORES_FRAME)
        if to_volume is None or not np.allclose(to_volume[:, :2], np.eye(2)):
            return False
        # Under its general type a map was mirrored without a trace in the frame.
        scales = np.multiply(self.metadata.get_item(CORES_FRAME[1]).scale, grid_of(self)["scale"])
        return bool(scales.min() > 0)

    def _cores(self) -> CoreVolume:
        """Return the part of the volume that this map covers."""
        to_volume = self._frame(*CORES_FRAME)
        if to_volume is None or not self._is_unscaled():
            raise ValueError(
                "This map was binned or mirrored after its lines were found in the light field. Do "
                "that to the scan or to its views, then call detect_dislocations()."
            )
        size = np.array(self.axes_manager.signal_shape)
        return light_field.stored_volume(self, CORES).cropped(to_volume[:, 2], size)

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
        if disparity_range is not None or refine == "joint" or matcher != "auto":
            raise ValueError(
                'disparity_range and refine="joint" belong to the matching of views, and so does '
                "matcher; in a light field the depths are found with the lines. Leave them out."
            )
        return light_field.traced_network(
            self, self._cores(), min_confidence, min_length, thickness=thickness
        )

    def plot_overlay(self, view: int | None = None, **kwargs: Any) -> Axes:
        """Show the lines on the refocused image of the scan, coloured by depth; return the axes.

        The image is the sum of those rows of the disc that show the lines darkest, in focus
        everywhere at the depth of the nearest line.

        Parameters
        ----------
        view : int, optional
            Number of a single view to show instead, under the probability of a core.
        **kwargs
            ``ax``, ``width``, ``numbers``, ``depth_limits`` and ``colour_bar`` of
            :func:`~hyperspy_stereo.plotting.plot_reprojection`. With a `view`, those of
            :meth:`DislocationMap.plot_overlay`.
        """
        from hyperspy_stereo.plotting.overlay import plot_on_refocused

        if view is None and "threshold" not in kwargs and self.n_views > 1 and self._is_unscaled():
            lines = self.reconstruct()
            if lines.refocused_image is not None:
                return plot_on_refocused(lines, **kwargs)
        return super().plot_overlay(0 if view is None else view, **kwargs)


class LazyLightFieldMap(LazySignal2D, LightFieldMap):
    """Lazy twin of :class:`LightFieldMap`."""

    _repr_html_ = LightFieldMap._repr_html_
