"""Three sections through a tomogram, with sliders for time and position."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import ipywidgets
import numpy as np
from matplotlib.figure import Figure

from hyperspy_stereo.plotting.style import colour_limits, png_of
from hyperspy_stereo.widgets.cell_output import LastingPanel, running_cell

SECTIONS = (("z", "y", "x"), ("y", "z", "x"), ("x", "z", "y"))  # cut axis, rows, columns
SAMPLES_PER_AXIS = 48  # from which the grey scale and the first position are taken
CLIPPED_FRACTION = 0.0005  # of the voxels at either end of the grey scale


class TomogramSlider(LastingPanel):
    """Sections through volumes (z, y, x) or (time, z, y, x), all on one grey scale.

    `coordinates` and `units` are those of each axis. Of a lazy array only the sections are read.
    """

    def __init__(
        self, values: Any, coordinates: Sequence[np.ndarray], units: Sequence[str]
    ) -> None:
        names = ("time", "z", "y", "x")[-values.ndim :]
        self._values = values
        self._coordinates = dict(zip(names, coordinates, strict=True))
        self._units = dict(zip(names, units, strict=True))

        steps = [size // SAMPLES_PER_AXIS + 1 for size in values.shape]
        sample = np.asarray(values[tuple(slice(None, None, step) for step in steps)])
        low, high = colour_limits(sample, CLIPPED_FRACTION)
        # The sections begin in the middle of what is bright, which the volume's middle may miss.
        bright = np.argwhere(sample >= (low + high) / 2)
        start = steps * np.median(bright, axis=0) if len(bright) else np.zeros(values.ndim)
        self.sliders = {
            name: ipywidgets.SelectionSlider(
                options=[(f"{value:.4g} {unit}", index) for index, value in enumerate(axis)],
                value=0 if name == "time" else int(position),
                description=name,
            )
            for name, axis, unit, position in zip(names, coordinates, units, start, strict=True)
        }

        self.figure = Figure(figsize=(8, 2.9), dpi=90, layout="constrained")
        self._images = {}
        widths = [abs(np.diff(self._edges(columns))[0]) for _, _, columns in SECTIONS]
        axes = self.figure.subplots(1, 3, width_ratios=widths)  # all at one scale
        for ax, (cut, rows, columns) in zip(axes, SECTIONS, strict=True):
            extent = (*self._edges(columns), *self._edges(rows)[::-1])
            self._images[cut] = ax.imshow([[low]], "gray", vmin=low, vmax=high, extent=extent)
            ax.set_xlabel(f"{columns} ({self._units[columns]})")
            ax.set_ylabel(f"{rows} ({self._units[rows]})")
        self._canvas = ipywidgets.Image(format="png", layout={"max_width": "720px"})
        self._draw()
        for slider in self.sliders.values():
            slider.observe(lambda change: self._draw(), "value")

    def show_in_notebook(self) -> None:
        """Show the view if a notebook cell is running."""
        if running_cell() is not None:
            self.show()

    def _label(self, name: str) -> str:
        slider = self.sliders[name]
        return slider.options[slider.index][0]  # its own label is unset while it is at the start

    def _edges(self, name: str) -> tuple[float, float]:
        axis = self._coordinates[name]
        half_step = (axis[1] - axis[0]) / 2 if len(axis) > 1 else 0.5
        return axis[0] - half_step, axis[-1] + half_step

    def _draw(self) -> None:
        for cut, image in self._images.items():
            index = [
                slider.value if name in ("time", cut) else slice(None)
                for name, slider in self.sliders.items()
            ]
            image.set_data(np.asarray(self._values[tuple(index)]))
            image.axes.set_title(f"{cut} = {self._label(cut)}", fontsize="medium")
        self._canvas.value = png_of(self.figure)

    def _assemble(self) -> ipywidgets.VBox:
        controls = ipywidgets.HBox(list(self.sliders.values()), layout={"flex_flow": "row wrap"})
        return ipywidgets.VBox([self._canvas, controls])

    def _picture(self) -> bytes:
        return bytes(self._canvas.value)

    def __repr__(self) -> str:
        position = ", ".join(f"{name} = {self._label(name)}" for name in self.sliders)
        return f"<TomogramSlider: {position}>"
