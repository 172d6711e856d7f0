"""A reconstructed volume, or a series of them over time."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hyperspy.signals import LazySignal2D, Signal2D

from hyperspy_stereo.signals.saving import SafeSaving
from hyperspy_stereo.signals.steps.regions import texture_regions

if TYPE_CHECKING:
    from hyperspy_stereo.scan.regions import Regions
    from hyperspy_stereo.widgets.tomogram_slider import TomogramSlider


class Tomogram(SafeSaving, Signal2D):
    """A volume with the axes z, y, x, or volumes over time; made by ``series.tomogram()``.

    Of volumes over time, ``tomogram.inav[:, 3]`` is the fourth.
    """

    _signal_type = "Tomogram"
    _alias_signal_types = ["tomogram"]  # noqa: RUF012 (HyperSpy's own form)

    def regions(
        self, number: int, window: float | None = None, ignore_rotation: bool = False
    ) -> Regions:
        """Divide the volume into regions of equal lattice or texture, by local power spectra.

        Parameters
        ----------
        number, window, ignore_rotation
            As in :meth:`Micrograph.regions <hyperspy_stereo.Micrograph.regions>`. The missing wedge
            of a tilt series makes spectra depend on direction, also with `ignore_rotation`.

        Returns
        -------
        Regions
            With labels and probabilities of the volume's shape.

        Examples
        --------
        >>> import numpy as np
        >>> z, y, x = np.mgrid[:24, :24, :64]
        >>> Tomogram(np.cos(2 * np.where(x < 40, y, z))).regions(2).labels[12, 12, [5, 60]].tolist()
        [0, 1]
        """
        return texture_regions(self, 3, number, window, ignore_rotation)

    def plot_sections(self, show: bool = True) -> TomogramSlider:
        """Show three sections through the volume, with sliders for time and for their position.

        Parameters
        ----------
        show : bool
            Whether to display the view at once in a notebook.

        Returns
        -------
        TomogramSlider
            Its `figure` is a Matplotlib figure of what is shown.

        Raises
        ------
        ValueError
            If this is a single slice.
        """
        from hyperspy_stereo.widgets.tomogram_slider import TomogramSlider

        if self.data.ndim not in (3, 4):
            raise ValueError(
                "Sections need the axes z, y and x, but the data have the shape "
                f"{self.data.shape}: show a single slice by plot()."
            )
        axes = sorted(self.axes_manager._axes, key=lambda axis: axis.index_in_array)
        units = [axis.units if isinstance(axis.units, str) else "px" for axis in axes]
        view = TomogramSlider(self.data, [axis.axis for axis in axes], units)
        if show:
            view.show_in_notebook()
        return view


class LazyTomogram(LazySignal2D, Tomogram):
    """Lazy twin of :class:`Tomogram`, as loaded from a large file."""
