"""Films of a series, frame by frame."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from PIL import Image

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.plotting.overlay import circles
from hyperspy_stereo.plotting.renderers.meshes import segments
from hyperspy_stereo.plotting.style import colour_limits, literal, new_figure, png_of

if TYPE_CHECKING:
    import pandas as pd


def film(
    drawings: Sequence[Callable[[Axes], object]], path: str | os.PathLike, seconds: float
) -> Path:
    """Write pictures, each drawn into axes, as an animated GIF that loops for ever."""

    path = Path(path)
    if path.suffix.lower() != ".gif":
        raise ValueError(f"an animation is written as a .gif file; got {path.name!r}.")
    if not seconds > 0:
        raise ValueError(f"seconds={seconds!r}: give a time above 0 for each frame.")
    kinds.DRAWING.check_target(path)
    pictures = []
    for draw in drawings:
        figure = new_figure(6, 6, layout="constrained")
        draw(figure.subplots())
        pictures.append(Image.open(BytesIO(png_of(figure))).convert("RGB"))
    first, *others = pictures
    with replacing(path) as temporary:
        first.save(
            temporary,
            save_all=True,
            append_images=others,
            duration=1000 * seconds,
            loop=0,
            comment=kinds.PICTURE_MARK,
        )
    return path


def frame_drawings(series: Any, tracks: pd.DataFrame | None) -> list[Callable[[Axes], object]]:
    """For each frame of a `TimeSeries`, a function that draws it from above, coloured by depth."""
    results = series.results
    points = np.concatenate([result.points for result in results])
    style: dict[str, Any] = {"cmap": "viridis", "clim": colour_limits(points[:, 2], 0.01)}
    first = results[0]
    if first.image_shape is None:
        limits = np.column_stack([points.min(axis=0), points.max(axis=0)])
    else:
        limits = np.array([[0, n * first.pixel_size] for n in first.image_shape[::-1]])

    def draw(frame: int, ax: Axes) -> None:
        result = results[frame]
        if hasattr(result, "radius"):
            kind, centres = "particle", result.points[:, :2]
            radius = np.maximum(result.radius, 0.006 * np.ptp(limits[0]))
            marks = circles(ax, centres, radius, array=result.points[:, 2], **style)
        else:
            kind, centres = "line", np.array([line[len(line) // 2, :2] for line in result.lines])
            pieces = segments(result.points, result.line_index)
            depth = pieces[..., 2].mean(axis=1)
            marks = LineCollection(list(pieces[..., :2]), array=depth, lw=2.5, **style)
            ax.add_collection(marks)
        ax.figure.colorbar(marks, ax=ax, label=f"depth ({literal(result.units)})", shrink=0.8)
        if tracks is not None:
            numbers = tracks[tracks.frame == frame].sort_values("row")[kind]
            for number, (x, y) in zip(numbers, centres, strict=True):
                ax.annotate(str(number), (x, y), (5, 5), textcoords="offset points", fontsize=8)
        time = f"{series.times[frame]:g}"
        title = f"frame {time}" if series.units == "frame" else f"{time} {literal(series.units)}"
        ax.set(xlim=limits[0], ylim=limits[1][::-1], aspect="equal", title=title)
        ax.set(xlabel=f"x ({literal(result.units)})", ylabel=f"y ({literal(result.units)})")

    return [partial(draw, frame) for frame in range(len(results))]
