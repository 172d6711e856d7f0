"""Views as pictures: in grey, for red-cyan glasses, with results drawn over them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import matplotlib.pyplot as plt
import numpy as np
from matplotlib import rcParams
from matplotlib.axes import Axes
from matplotlib.cm import ScalarMappable
from matplotlib.collections import Collection, EllipseCollection, LineCollection
from matplotlib.colors import to_rgba
from matplotlib.figure import Figure
from matplotlib.image import AxesImage
from matplotlib.patheffects import withStroke
from mpl_toolkits.axes_grid1.anchored_artists import AnchoredSizeBar
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.affine import affine_scale
from hyperspy_stereo.image.grey_levels import stretch
from hyperspy_stereo.lines.series.record import Series, depths_to_show, measured_image
from hyperspy_stereo.plotting.annotated.labels import LineLabels
from hyperspy_stereo.plotting.annotated.left_out import show_left_out, without_wedge
from hyperspy_stereo.plotting.renderers.meshes import segments
from hyperspy_stereo.plotting.scene import Scalar, nice_length, scale_text
from hyperspy_stereo.plotting.style import (
    EYES,
    OKABE_ITO,
    PaperFigure,
    chart_axes,
    colour_limits,
    either_spelling,
    literal,
    new_figure,
    plain_style,
    png_of,
)
from hyperspy_stereo.runtime.summaries import choose_depth_unit
from hyperspy_stereo.scan.rectified import inside_scan

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

MAX_LANCZOS_PX = 300  # a larger image is hardly enlarged, and takes long to filter
REFOCUSED_PERCENTILES = (0.05, 99.9)  # little is clipped: a few small particles keep their shape
MIN_VISIBLE_TINT = 0.2  # probability from which `plot_detection` tints an image visibly
CIRCLE_GAP_PX = 1.2  # between a particle and the circle around it


class Views(NamedTuple):
    """Images as the plots need them."""

    # (V, H, W), float64.
    images: np.ndarray
    # (H, W) bool: False in the corners of rotated views, which hold no data.
    inside: np.ndarray | None = None
    # (V, 2), mrad; None if the images do not record it.
    incidence: np.ndarray | None = None


def _stack_shape(stack: Any) -> tuple[int, int, int]:
    """Return (V, H, W) of a pair or a map."""
    width, height = stack.axes_manager.signal_shape
    return stack.n_views, height, width


def views_of(images: Any) -> Views:
    """The views of a pair, a map or an array, with their valid area and their incidences."""
    if isinstance(images, Views):
        return images
    inside = incidence = None
    if hasattr(images, "n_views"):
        scan_shape = images.metadata.get_item("Stereo.scan_shape")
        if images.view_transform is not None and scan_shape is not None:
            inside = inside_scan(images.view_transform, _stack_shape(images)[1:], scan_shape)
        if images.metadata.has_item("Stereo.incidence"):
            incidence = images.incidence
        images = (
            images.attached("images")
            if hasattr(images, "attached")
            else images.data.reshape(_stack_shape(images))
        )
        if images is None:
            raise ValueError(
                "These maps do not contain the images that they were made from: give the "
                "StereoPair or an array (views, H, W) as images."
            )
    views = np.asarray(images, dtype=np.float64)
    if views.ndim != 3:
        raise ValueError(
            f"images is a StereoPair or an array (views, H, W); shape {views.shape} was given."
        )
    return Views(views, inside, incidence)


def anaglyph(
    left: ArrayLike,
    right: ArrayLike,
    filters: str = "red-cyan",
    percentiles: tuple[float, float] = (0.5, 99.5),
    match: bool = True,
) -> np.ndarray:
    """RGB picture (H, W, 3), 0..1, for coloured glasses.

    Parameters
    ----------
    left, right : array-like of shape (H, W)
        Registered views, for the left and the right eye.
    filters : {"red-cyan", "green-magenta", "amber-blue"}
        Of the glasses. Any colour vision will do: each eye reads one of the images by lightness.
    percentiles : (float, float)
        See :func:`stretch`.
    match : bool
        Give the right view the histogram of the left one.

    Raises
    ------
    ValueError
        If the shapes differ, or there are no such filters.
    """
    from skimage.exposure import match_histograms

    channels = {
        "red-cyan": ((1, 0, 0), (0, 1, 1)),
        "green-magenta": ((0, 1, 0), (1, 0, 1)),
        "amber-blue": ((1, 1, 0), (0, 0, 1)),
    }
    if np.shape(left) != np.shape(right):
        raise ValueError(
            f"The two views differ in shape, {np.shape(left)} and {np.shape(right)}; align the "
            "pair first."
        )
    if filters not in channels:
        raise ValueError(f"filters is one of {', '.join(channels)}; {filters!r} was given.")
    one, two = stretch(left, percentiles), stretch(right, percentiles)
    if match:
        two = match_histograms(two, one)
    eyes = np.array(channels[filters], dtype=np.float64)
    both = np.clip(one[..., None] * eyes[0] + two[..., None] * eyes[1], 0, 1)
    both[~(np.isfinite(left) & np.isfinite(right))] = 1.0  # no data: white in every plot
    return both


def plot_anaglyph(
    left: ArrayLike,
    right: ArrayLike,
    ax: Axes | None = None,
    pixel_size: float = 1.0,
    units: str = "px",
    **kwargs: Any,
) -> Axes:
    """Show an anaglyph with a scale bar.

    Parameters
    ----------
    left, right
        As in :func:`anaglyph`, which also receives ``**kwargs`` and may raise a ValueError.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.
    pixel_size, units : float, str
        For the scale bar.
    """
    picture = anaglyph(left, right, **kwargs)
    ax = image_axes(ax, picture.shape[:2])
    ax.imshow(picture, origin="upper")
    scale_bar(ax, picture.shape[:2], pixel_size, units)
    return ax


def plot_views(views: ArrayLike, titles: Sequence[str], pixel_size: float, units: str) -> Figure:
    """Show views (V, H, W) side by side, zoomed together; NaN is left white."""
    images = np.asarray(views)
    count, rows, columns = images.shape
    size = (9.0, min(9.0 / count * rows / columns, 6.0) + 0.3)
    figure = plt.figure(figsize=size, layout="constrained", FigureClass=PaperFigure)
    axes = figure.subplots(1, count, sharex=True, sharey=True, squeeze=False)[0]
    colours = EYES if count == 2 else ["black"] * count
    for ax, image, title, colour in zip(axes, images, titles, colours, strict=True):
        show_image(ax, image).set_title(title, color=colour, fontsize=11)
    scale_bar(axes[-1], (rows, columns), pixel_size, units)
    return figure


def image_axes(ax: Axes | None, shape: tuple[int, ...], width: float = 6.0) -> Axes:
    """Axes without ticks for an image: the given ones, or a new figure's; width in inches."""
    # A strip still fits a screen, and leaves room for the scale bar with its length.
    height = width * min(shape[0] / shape[1], 1.5)
    ax = chart_axes(ax, max(height * shape[1] / shape[0], 1.5), height)
    ax.set_axis_off()
    return ax


def show_grey(ax: Axes, picture: np.ndarray) -> AxesImage:
    """Draw a picture of values 0..1."""
    return ax.imshow(picture, cmap="gray", vmin=0, vmax=1, origin="upper")


def show_image(ax: Axes | None, image: ArrayLike, width: float = 6.0, pale: float = 0.0) -> Axes:
    """Draw an image, stretched from grey level `pale` to white, in `image_axes`; NaN is white."""
    grey = np.where(np.isfinite(image), stretch(image), 1.0)
    ax = image_axes(ax, grey.shape, width)
    show_grey(ax, pale + (1 - pale) * grey)
    return ax


def show_tint(ax: Axes, colour: str, alpha: np.ndarray) -> None:
    """Lay a colour of the palette over an image, with an opacity (H, W)."""
    tint = np.full((*alpha.shape, 4), to_rgba(OKABE_ITO[colour]))
    tint[..., 3] = np.nan_to_num(alpha)
    ax.imshow(tint, origin="upper")


def circles(ax: Axes, centres: ArrayLike, radius: ArrayLike, **style: Any) -> Collection:
    """Draw circles whose radius is in data units."""
    size = 2 * np.asarray(radius, dtype=float).ravel()
    style |= {"offsets": np.reshape(centres, (-1, 2)), "offset_transform": ax.transData}
    return ax.add_collection(EllipseCollection(size, size, 0 * size, units="xy", **style))


def boxed_text(ax: Axes, position: tuple[float, float], text: str, va: str) -> None:
    """Write on a light box, readable on any image; the position is a fraction of the axes."""
    box = {"facecolor": "white", "alpha": 0.75, "lw": 0, "pad": 2.5}
    written = ax.text(*position, text, transform=ax.transAxes, bbox=box)
    written.set(va=va, fontsize=10, color="black", zorder=7)


def scale_bar(ax: Axes, shape: tuple[float, ...], pixel_size: float, units: str) -> Any:
    """Draw a scale bar into the lower right corner of an image."""

    length = nice_length(0.25 * shape[1] * pixel_size)
    bar = AnchoredSizeBar(
        ax.transData,
        length / pixel_size,
        literal(scale_text(length, units)),
        loc="lower right",
        pad=0.5,
        borderpad=0.6,
        sep=3,
        color="black",
        size_vertical=0.01 * shape[1],
        label_top=True,
        fill_bar=True,
        fontproperties={"size": 0.9 * rcParams["font.size"]},
    )
    bar.size_bar.get_children()[0].set_linewidth(0)
    # Dark on a light box: visible on any background.
    bar.patch.set(alpha=0.75, linewidth=0)
    bar.set_zorder(6)
    return ax.add_artist(bar)


def plot_detection(
    image: ArrayLike | None,
    probability: ArrayLike,
    boundary: ArrayLike | None = None,
    threshold: float = 0.5,
    ax: Axes | None = None,
    pixel_size: float = 1.0,
    units: str = "px",
    look_alikes: ArrayLike | None = None,
    drawings: ArrayLike | None = None,
) -> Axes:
    """Show what was detected over the image: lines in orange, boundaries in blue.

    Parameters
    ----------
    image : array-like of shape (H, W), or None
        The view; None draws on white.
    probability, boundary : array-like of shape (H, W)
        Probability of a dislocation and, optionally, of a boundary.
    threshold : float
        Full colour from here on; below, it fades out, so that doubtful lines show faintly.
    ax, pixel_size, units
        As in :func:`plot_anaglyph`.
    look_alikes, drawings : array-like of shape (H, W), optional
        Masks of the lines that were removed, in purple, and of what was left out, in green.

    Raises
    ------
    ValueError
        If the shapes differ or the threshold is not within 0..1.
    """

    line = np.asarray(probability, dtype=np.float64)
    if not 0 < threshold <= 1:
        raise ValueError(f"The threshold lies between 0 and 1; {threshold!r} was given.")
    for name, other in (("image", image), ("boundary", boundary)):
        if other is not None and np.shape(other) != line.shape:
            raise ValueError(
                f"The {name} has the shape {np.shape(other)} and the detection {line.shape}; both "
                "must be of one view."
            )
    ax = show_image(ax, np.ones(line.shape), pale=1) if image is None else show_image(ax, image)
    for values, colour in ((line, "orange"), (boundary, "sky")):
        if values is not None:
            # Never opaque: the contrast of the line shows through.
            show_tint(ax, colour, 0.62 * np.clip(np.asarray(values, float) / threshold, 0, 1) ** 2)
    for mask, colour, opacity in ((drawings, "green", 0.35), (look_alikes, "purple", 0.8)):
        if mask is not None and np.any(mask):
            show_tint(ax, colour, opacity * np.asarray(mask, float))
    scale_bar(ax, line.shape, pixel_size, units)
    return ax


def plot_disparity(
    disparity: ArrayLike,
    image: ArrayLike | None = None,
    ax: Axes | None = None,
    limits: tuple[float, float] | None = None,
    label: str = "disparity (px)",
    colour_bar: bool = True,
    cmap: str = "viridis",
) -> Axes:
    """Show disparities (or depths) where there are any, over the image.

    Parameters
    ----------
    disparity : array-like of shape (H, W)
        NaN where there is none.
    image : array-like of shape (H, W), optional
        The view, drawn pale beneath.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.
    limits : (float, float), optional
        Ends of the colour bar; by default the middle 98 % of the values.
    label, colour_bar : str, bool
        Label of the colour bar, and whether to draw one.
    cmap : str
        Colour map; "plasma" distinguishes a standard error from a depth.

    Raises
    ------
    ValueError
        If the shapes differ.
    """
    values = np.asarray(disparity, dtype=np.float64)
    if values.ndim != 2 or (image is not None and np.shape(image) != values.shape):
        raise ValueError(
            f"The disparity has the shape {values.shape}, the image "
            f"{None if image is None else np.shape(image)}; both must be one (rows, columns)."
        )
    background = np.ones(values.shape) if image is None else image
    ax = show_image(ax, background, 6.6 if colour_bar else 6.0, 1.0 if image is None else 0.35)
    limits = colour_limits(values, 0.01) if limits is None else limits
    drawn = ax.imshow(values, cmap=cmap, clim=limits, interpolation="nearest", origin="upper")
    if colour_bar:
        ax.figure.colorbar(drawn, ax=ax, label=label, shrink=0.85, pad=0.02)
    return ax


@either_spelling
def plot_lines(
    lines: Sequence[np.ndarray],
    image: ArrayLike,
    ax: Axes | None = None,
    colour: str = OKABE_ITO["vermilion"],
    width: float = 1.2,
) -> Axes:
    """Draw polylines over an image, such as those of ``DislocationNetwork.reproject``.

    Parameters
    ----------
    lines : sequence of (n, 2) arrays
        x, y in px.
    image : array-like of shape (H, W)
        The view.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.
    colour, width : str, float
        Of the lines; the width in points.

    Raises
    ------
    ValueError
        If the image is not 2-D.
    """

    ax = show_image(ax, image)
    ax.add_collection(LineCollection(list(lines), color=colour, lw=width), autolim=False)
    return ax


def show_refocused(
    ax: Axes | None, result: Any, width: float = 6.0, image: np.ndarray | None = None
) -> Axes:
    """Draw the refocused image of a network or a cloud, in px of its scan, with a scale bar.

    Another `image` of the scan may stand in for it.
    """
    image = result.refocused_image if image is None else image
    has_data = np.isfinite(image)
    rows, columns = (np.flatnonzero(has_data.any(axis=axis)) for axis in (1, 0))
    shape = int(np.ptp(rows)) + 1, int(np.ptp(columns)) + 1
    ax = image_axes(ax, shape, width)
    field_map = getattr(result, "field_map", None)
    if field_map is not None and field_map.vacuum.any():
        image = without_wedge(image, field_map.vacuum)
    grey = np.where(np.isfinite(image), stretch(image, REFOCUSED_PERCENTILES), 1.0)
    show_grey(ax, grey).set_interpolation("lanczos")
    ax.set(xlim=(columns[0] - 0.5, columns[-1] + 0.5), ylim=(rows[-1] + 0.5, rows[0] - 0.5))
    scale_bar(ax, shape, result.pixel_size / affine_scale(result.to_scan), result.units)
    if field_map is not None:
        show_left_out(ax, field_map)
    return ax


def plot_on_refocused(
    result: Any,
    ax: Axes | None = None,
    width: float = 1.3,
    numbers: bool = False,
    depth_limits: tuple[float, float] | None = None,
    colour_bar: bool = True,
) -> Axes:
    """Draw the lines of a network or the particles of a cloud on its refocused image.

    The other arguments are those of :func:`plot_reprojection`.
    """
    has_bar = colour_bar and len(result.points) > 0
    ax = show_refocused(ax, result, 6.9 if has_bar else 6.0)
    xy, depth = result.points_in_scan[:, :2], depth_scalar(result, depth_limits)
    if hasattr(result, "line_index"):
        drawn = lines_by_depth(ax, xy, result, width, numbers)
    else:
        radius = result.radius * affine_scale(result.to_scan) / result.pixel_size
        drawn = circles(ax, xy, 1.2 * radius + CIRCLE_GAP_PX, facecolor="none", lw=width)
        rim = withStroke(linewidth=width + 0.8, foreground="0.25")  # yellow on a light image
        drawn.set(array=depth.values, cmap="viridis", edgecolor=None, path_effects=[rim])
    drawn.set_clim(*depth.limits)
    if has_bar:
        depth_bar(ax, drawn, depth.label)
    return ax


def lines_by_depth(
    ax: Axes, xy: np.ndarray, network: DislocationNetwork, width: float, numbers: bool = False
) -> Collection:
    """Draw the lines of a network, whose points are at `xy` (N, 2) in the image."""
    ends = segments(xy, network.line_index)
    pieces = LineCollection(list(ends), cmap="viridis", lw=width, capstyle="round")
    pieces.set_array(segments(depth_scalar(network).values, network.line_index)[:, 0])
    if numbers:
        ax.set_autoscale_on(False)
        texts = [str(number) for number in range(network.n_lines)]
        LineLabels(ax, network.split_by_line(xy), texts, 9, ax.artists[-1:])
    return ax.add_collection(pieces, autolim=False)


def depth_scalar(result: Any, limits: tuple[float, float] | None = None) -> Scalar:
    """Return the depths of lines or particles as colours show them, by default over their range."""
    depths, name = depths_to_show(result)
    factor, unit = choose_depth_unit(result.units)
    limits = colour_limits(factor * depths) if limits is None else limits
    return Scalar(factor * depths, f"{name} ({unit})", "viridis", limits, grows_downwards=True)


def depth_bar(ax: Axes, drawn: ScalarMappable, label: str) -> None:
    """Draw the colour bar of the depths beside some axes; they grow downwards, as in 3D."""
    bar = ax.figure.colorbar(drawn, ax=ax, label=literal(label), shrink=0.85, pad=0.02)
    bar.ax.yaxis.set_inverted(True)


def show_recording(ax: Axes, image: np.ndarray) -> None:
    """Draw the image of one recording of a series; NaN is white."""
    grey = np.where(np.isfinite(image), stretch(image, REFOCUSED_PERCENTILES), 1.0)
    interpolation = "lanczos" if max(image.shape) <= MAX_LANCZOS_PX else "bilinear"
    show_grey(ax, grey).set(interpolation=interpolation, interpolation_stage="data")


def show_series_image(
    ax: Axes | None,
    series: Series,
    index: int,
    width: float = 6.0,
    image: np.ndarray | None = None,
    units: str = "nm",
) -> Axes:
    """Draw an image of a series in its own px, with a scale bar; another `image` may stand in."""
    image = measured_image(series, index) if image is None else image
    ax = image_axes(ax, image.shape, width)
    show_recording(ax, image)
    scale_bar(ax, image.shape, series.steps[index], units)
    return ax


def shows_refocused(network: DislocationNetwork, images: Any) -> bool:
    """Return whether the refocused image of a network stands for `images`: its own light field."""
    if network.refocused_image is None:
        return False
    if images is None:
        return True
    if isinstance(images, Views):
        shape = images.images.shape
    else:
        shape = _stack_shape(images) if hasattr(images, "n_views") else np.shape(images)
    return shape == (len(network.incidence), *(network.image_shape or ()))


def plot_reprojection(
    network: DislocationNetwork,
    images: Any = None,
    view: int | None = None,
    incidence: tuple[float, float] | None = None,
    ax: Axes | None = None,
    width: float = 1.6,
    numbers: bool = False,
    depth_limits: tuple[float, float] | None = None,
    colour_bar: bool = True,
) -> Axes:
    """Draw the lines over a view, or over the refocused image of their scan, coloured by depth.

    Parameters
    ----------
    network : DislocationNetwork
        May be empty.
    images : StereoPair, DislocationMap with its images, or array of shape (V, H, W)
        The views. Lines from a light field need none.
    view : int, optional
        Number of the view. By default the refocused image of a light field, else the first view.
    incidence : (theta_x, theta_y), optional
        mrad, for a view that was not used in the reconstruction: the strictest check. By
        default that of the given pair or map, otherwise the network's for that view.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.
    width : float
        Of the lines, points.
    numbers : bool
        Write the number of each line (``network.line_index``) next to it, to choose lines for
        ``network.keep``, which renumbers those that remain.
    depth_limits : (float, float), optional
        Depths at the ends of the colour bar, as it is labelled; the range of the points by
        default. Give them to compare pictures, such as those before and after `keep`.
    colour_bar : bool
        Whether to draw one.

    Raises
    ------
    ValueError
        If there is no such view, or its incidence is not known.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> network = DislocationNetwork([[9, 9, 0], [20, 9, 0]], [0, 0], image_shape=(20, 30),
    ...                              incidence=[[50, 0], [-50, 0]])
    >>> ax = plot_reprojection(network, np.zeros((2, 20, 30)))
    >>> ax.collections[0].get_paths()[0].vertices.round(2)
    array([[ 9.,  9.],
           [20.,  9.]])
    """

    if view is None and incidence is None and shows_refocused(network, images):
        return plot_on_refocused(network, ax, width, numbers, depth_limits, colour_bar)
    if images is None:
        raise ValueError(
            "No images were given, which only the refocused image of a light field can do without: "
            "call plot_reprojection(lines, pair) with the views that were reconstructed."
        )
    views, inside, known = views_of(images)
    view = 0 if view is None else view
    if isinstance(view, bool) or not isinstance(view, int | np.integer):
        raise ValueError(f"view is the number of a view; {view!r} was given.")
    if not 0 <= view < len(views):
        raise ValueError(f"There are views 0 to {len(views) - 1}; {view!r} was given.")
    if network.image_shape not in (None, views.shape[1:]):
        raise ValueError(
            f"The lines were found in images of {network.image_shape} px, these have "
            f"{views.shape[1:]}: give the images that they were found in, cropped alike."
        )
    if incidence is None:
        known = network.incidence if known is None else known
        if len(known) != len(views):
            raise ValueError(
                f"The network knows the incidences of {len(network.incidence)} views, but there "
                f"are {len(views)} images: give incidence=(theta_x, theta_y) in mrad of this one, "
                "or the StereoPair that they come from."
            )
        incidence = known[view]
    image = views[view] if inside is None else np.where(inside, views[view], np.nan)
    has_bar = colour_bar and len(network.points) > 0
    ax = show_image(ax, image, 6.6 if has_bar else 6.0)
    xy = np.vstack([*network.reproject(incidence), np.zeros((0, 2))])
    pieces = lines_by_depth(ax, xy, network, width, numbers)
    depth = depth_scalar(network, depth_limits)
    pieces.set_clim(*depth.limits)
    if has_bar:
        depth_bar(ax, pieces, depth.label)
    scale_bar(ax, image.shape, network.pixel_size, network.units)
    return ax


@plain_style
def reprojection_png(
    network: DislocationNetwork, views: Views, view: int, width: int, limits: tuple | None
) -> bytes:
    """:func:`plot_reprojection` next to the bare view, as PNG bytes; width in px."""
    rows, columns = views.images.shape[1:]
    height = float(np.clip(0.5 * width * rows / columns, 80, width))
    figure = new_figure(width / 100, height / 100, layout="constrained")
    bare, drawn = figure.subplots(1, 2)
    plot_reprojection(network, views, view, ax=drawn, depth_limits=limits, colour_bar=False)
    show_grey(image_axes(bare, (rows, columns)), drawn.images[0].get_array())
    return png_of(figure)
