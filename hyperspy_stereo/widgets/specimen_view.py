"""A simulated specimen in 3D, next to its images."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import ipywidgets as widgets
import numpy as np
from matplotlib.figure import Figure
from numpy.typing import ArrayLike

from hyperspy_stereo.plotting.overlay import boxed_text, scale_bar, show_image
from hyperspy_stereo.plotting.renderers.matplotlib_view import figure_of
from hyperspy_stereo.plotting.scene import Scene
from hyperspy_stereo.plotting.specimen_scene import specimen_scene
from hyperspy_stereo.plotting.style import either_spelling, new_figure, plain_style, png_of
from hyperspy_stereo.widgets.view3d import View3D

if TYPE_CHECKING:
    from hyperspy_stereo.simulation.specimen import Specimen


@either_spelling
def plot_specimen(
    specimen: Specimen,
    images: ArrayLike | Sequence[ArrayLike] | None = None,
    colour: str = "depth",
    titles: Sequence[str] | None = None,
    backend: str = "ipyvolume",
    size: tuple[int, int] = (640, 480),
    **scene: Any,
) -> SpecimenView | Figure:
    """Show a specimen in 3D, next to its images.

    Parameters
    ----------
    specimen : Specimen
        What was imaged.
    images : array of shape (H, W) or (V, H, W), a signal of views, or a list of arrays, optional
        Of the specimen's field of view.
    colour : {"depth", "g·b", "kind", "line"}
        What the colours of the lines show.
    titles : sequence of str, optional
        Over the images.
    backend : {"ipyvolume", "matplotlib"}
        An interactive figure for a notebook, or a static picture.
    size : (int, int)
        Width and height of the 3D part, px.
    **scene
        radius (of the tubes, nm) and camera (the first view).

    Returns
    -------
    SpecimenView or matplotlib.figure.Figure
        SpecimenView for ipyvolume.

    Raises
    ------
    ValueError
        If the backend or the colour is unknown, or an image is not 2-D.

    Examples
    --------
    >>> from hyperspy_stereo.simulation import Dislocation, Specimen, TwoBeam
    >>> line = Dislocation([[50, 50, 0], [150, 50, 200]], [0.2, 0, 0])
    >>> specimen = Specimen((200, 100), 200, TwoBeam([5, 0, 0], 0, 40), (line,), ("line",))
    >>> type(plot_specimen(specimen, np.eye(20), backend="matplotlib")).__name__
    'Figure'
    """
    if backend not in ("ipyvolume", "matplotlib"):
        raise ValueError(f"backend is one of 'ipyvolume', 'matplotlib'; {backend!r} was given.")
    pictures: Any = [] if images is None else images
    if not isinstance(pictures, list | tuple):  # an array or a signal
        stack: Any = images if isinstance(images, np.ndarray) else getattr(images, "data", images)
        pictures = [stack] if np.ndim(stack) == 2 else list(stack)
    pictures = [np.asarray(picture, dtype=float) for picture in pictures]
    if any(picture.ndim != 2 for picture in pictures):
        raise ValueError(
            "images must be 2-D, or one stack (V, H, W); got shapes "
            f"{', '.join(str(picture.shape) for picture in pictures)}."
        )
    view = SpecimenView(specimen_scene(specimen, colour, **scene), specimen, pictures, titles, size)
    if backend == "matplotlib":
        return view.static_figure()
    view.show()
    return view


class SpecimenView(View3D):
    """A 3D view with the images of the specimen at its right."""

    def __init__(
        self,
        scene: Scene,
        specimen: Specimen,
        images: list[np.ndarray],
        titles: Sequence[str] | None,
        size: tuple[int, int],
    ) -> None:
        super().__init__(scene, size)
        self.specimen = specimen
        self.images = images
        self.titles = list(titles or [""] * len(images))
        if len(self.titles) != len(images):
            raise ValueError(
                f"There are {len(images)} images but {len(self.titles)} titles: give one for each."
            )
        # The images lie one above the other, px.
        rows = sum(image.shape[0] / image.shape[1] for image in images)
        self._panel_width = int(min(0.75 * size[0], size[1] / rows)) if images else 0

    @plain_style
    def static_figure(self) -> Figure:
        """The 3D view, from its first direction, and the images in one matplotlib figure."""
        figure = figure_of(self.scene, self.size, room=self._panel_width)
        self._draw_images(figure, self.size[0] / (self.size[0] + self._panel_width))
        return figure

    def _draw_images(self, figure: Figure, left: float) -> None:
        """Draw the images to the right of a fraction of the figure's width."""
        room = 1 / max(len(self.images), 1)
        for row, (image, title) in enumerate(zip(self.images, self.titles, strict=True)):
            box = (left + 0.01, 1 - (row + 1) * room + 0.012, 0.98 - left, room - 0.024)
            ax = show_image(figure.add_axes(box), image)
            scale_bar(ax, image.shape, self.specimen.size[0] / image.shape[1], "nm")
            if title:
                boxed_text(ax, (0.03, 0.965), title, "top")

    @plain_style
    def _assemble(self) -> widgets.Box:
        if not self.images:
            return super()._assemble()
        figure = new_figure(self._panel_width / 100, self.size[1] / 100)
        self._draw_images(figure, 0.0)
        picture = widgets.Image(value=png_of(figure), format="png", layout={"flex": "0 0 auto"})
        return widgets.HBox([super()._assemble(), picture])

    def _picture(self, size: tuple[int, int] | None = None, scale: float = 1.0) -> bytes:
        return png_of(self.static_figure()) if size is None else super()._picture(size, scale)
