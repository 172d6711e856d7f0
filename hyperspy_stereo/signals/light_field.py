"""All views that the bright-field disc of one scan contains."""

from __future__ import annotations

from typing import Any

from hyperspy.signals import LazySignal2D

from hyperspy_stereo.signals.steps.detecting import AUTOMATIC, DEFAULT_METHOD
from hyperspy_stereo.signals.stereo_pair import StereoPair
from hyperspy_stereo.signals.view_stack import ViewStack


class LightField(StereoPair):
    """The views of ``s.virtual_stereo("light field")``: the disc cut into rows and columns.

    The rows are parallel to the Kikuchi band, which runs along x in the views.
    :meth:`detect_dislocations` reads all views at once by a U-Net, with the options `weights`
    and `device`. :meth:`detect_particles` searches their refocused volume, with or without a band.
    A selection of the views behaves like any other :class:`StereoPair`.

    Examples
    --------
    >>> from hyperspy_stereo import Diffraction4DStereo
    >>> from hyperspy_stereo.simulation import simulate_scan
    >>> s = Diffraction4DStereo(simulate_scan((6, 6), (32, 32)).stack).calibrate_disc(60)
    >>> type(s.virtual_stereo("light field", direction=37.0, rotation=-18.0)).__name__
    'LightField'
    """

    _signal_type = "LightField"
    _alias_signal_types = ["light_field"]  # noqa: RUF012 (HyperSpy's own form)

    def has_all_views(self) -> bool:
        """Return whether no view of the grid was taken out, as refocusing needs."""
        from hyperspy_stereo.signals.steps import light_field

        return len(self.metadata.get_item(light_field.GRID, default=())) == self.n_views

    def _detect_lines(
        self, method: str, settings: dict[str, Any], show_progressbar: bool | None
    ) -> ViewStack:
        if method not in (AUTOMATIC, DEFAULT_METHOD) or not self.has_all_views():
            return super()._detect_lines(method, settings, show_progressbar)
        # The steps make light fields, so they import this module.
        from hyperspy_stereo.signals.steps import light_field

        return light_field.detected_map(self, settings, show_progressbar)

    def _particle_method(self, method: str) -> str:
        return "refocused" if method == "matched" and self.has_all_views() else method


class LazyLightField(LazySignal2D, LightField):
    """Lazy twin of :class:`LightField`: its views are a dask graph until computed."""

    _repr_html_ = LightField._repr_html_
