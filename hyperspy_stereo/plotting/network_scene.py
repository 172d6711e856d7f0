"""The scene of a network of dislocation lines, and one call from a network to its picture."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np
from matplotlib import rcParams
from numpy.typing import ArrayLike
from skimage.transform import resize, resize_local_mean

from hyperspy_stereo.crystallography.metallurgy.character import measure_character
from hyperspy_stereo.geometry.affine import (
    affine_scale,
    apply_affine,
    identity_affine,
    invert_affine,
)
from hyperspy_stereo.geometry.views import projection_matrices
from hyperspy_stereo.image.grey_levels import stretch
from hyperspy_stereo.lines.density import has_fitted_faces
from hyperspy_stereo.lines.record.labels import labels_of, names_of, titles_of
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.poses import stored_part
from hyperspy_stereo.lines.series.record import find_foil_middle, first_image, fitted_pixel_size
from hyperspy_stereo.lines.summary import describe_caution
from hyperspy_stereo.plotting.annotated.labels import MAX_NUMBERED_LINES
from hyperspy_stereo.plotting.annotated.lines import plot_overlay
from hyperspy_stereo.plotting.isosurface import with_tomogram
from hyperspy_stereo.plotting.overlay import (
    REFOCUSED_PERCENTILES,
    depth_scalar,
    reprojection_png,
    show_refocused,
    show_series_image,
    shows_refocused,
    views_of,
)
from hyperspy_stereo.plotting.plane_meshes import choose_camera_for_planes, with_planes
from hyperspy_stereo.plotting.renderers.upright import upright
from hyperspy_stereo.plotting.scene import (
    Camera,
    Foil,
    Lines,
    Picture,
    Scalar,
    Scene,
    axes_and_scale_bar,
    known_burgers,
    pixels_of,
    rectangle,
    slab,
)
from hyperspy_stereo.plotting.style import (
    OKABE_ITO,
    either_spelling,
    new_figure,
    plain_style,
    png_of,
)
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.runtime.provenance import stereo_entry
from hyperspy_stereo.runtime.summaries import choose_depth_unit
from hyperspy_stereo.scan.groups import outer_views

if TYPE_CHECKING:
    import k3d
    import pandas as pd
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.crystallography.lines import CrystalLines
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.widgets.view3d import View3D

DEFAULT_SIZE = (640, 480)  # px
PICTURE_PX = 512  # a browser draws the images about 700 px wide


@either_spelling
def plot_network(
    network: DislocationNetwork,
    colour: str = "depth",
    backend: str = "ipyvolume",
    size: tuple[int, int] = DEFAULT_SIZE,
    show: bool = True,
    *,
    ax: Axes | None = None,
    figsize: tuple[float, float] | None = None,
    cmap: Any = None,
    **scene: Any,
) -> View3D | Figure | k3d.plot.Plot:
    """Show a network of lines in its foil.

    Parameters
    ----------
    network : DislocationNetwork
        May be empty.
    colour : {"depth", "sigma", "confidence", "line", "burgers", "character", "support"}
        What the colours show; "burgers" needs `crystal`, and "support" refined lines.
    backend : {"ipyvolume", "matplotlib", "k3d"}
        An interactive figure for a notebook, vector graphics for print in the style of
        ``rcParams``, or a k3d figure (optional extra).
    size : (int, int)
        Width and height, px.
    show : bool
        In a notebook, show the interactive figure at once; False only returns it.
    ax : matplotlib.axes.Axes, optional
        Ordinary axes to draw into, with the matplotlib backend.
    figsize : (float, float), optional
        Size of a new matplotlib figure in inches; (3.35, 2.3) fits a column of 8.5 cm.
    cmap : str or Colormap, optional
        Colour map for depth, sigma or confidence.
    **scene
        images, crystal, planes, numbers, volume, threshold, radius, axes, axis_vectors, camera,
        depth_limits; see :func:`hyperspy_stereo.plotting.network_scene.network_scene`.

    Returns
    -------
    View3D, matplotlib.figure.Figure or k3d.plot.Plot
        Depending on the backend.

    Raises
    ------
    ValueError
        If the backend or the colour is unknown, or the images are not those of the network.
    ImportError
        If k3d is asked for and not installed.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> network = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0], units="nm")
    >>> hasattr(plot_network(network, backend="matplotlib"), "savefig")
    True
    """
    checks = {}
    if not kind_of(network).has_views:
        if (first := first_image(network)) is not None:
            checks["image 1"] = partial(_check_png, network, size[0], first)
    elif scene.get("images") is None and network.refocused_image is not None:
        checks["refocused"] = partial(_check_png, network, size[0])
    elif _is_image_of_scan(network, scene.get("images")):
        checks["refocused"] = partial(_check_png, network, size[0], scene["images"].data)
    elif scene.get("images") is not None and shows_refocused(network, scene["images"]):
        scene["images"] = views_of(scene["images"])
        checks["refocused"] = partial(_check_png, network, size[0])
    elif scene.get("images") is not None:
        views = views_of(scene["images"])
        if views.incidence is not None and len(views.images) != len(network.incidence):
            # Dozens of views were averaged for matching, so show them averaged too.
            eyes, incidence = for_both_eyes(views.images, views.incidence, network.geometry)
            views = views._replace(images=eyes, incidence=incidence)
        scene["images"], limits = views, scene.get("depth_limits")
        for view in range(len(views.images)):
            draw = partial(reprojection_png, network, views, view, size[0], limits)
            checks[f"view {view}"] = draw
    described = network_scene(network, colour, **scene).with_cmap(cmap)
    described = upright(described, network.view_geometry)
    return rendered(described, backend, size, show, checks, ax, figsize)


def _is_image_of_scan(network: DislocationNetwork, images: Any) -> bool:
    """Return whether `images` is one signal that covers the scan, such as ``s.refocus()``."""
    shape = np.shape(images.data) if hasattr(images, "axes_manager") else ()
    if len(shape) != 2 or network.scan_shape is None:
        return False
    return tuple(shape) == tuple(network.scan_shape)


@plain_style
def _check_png(network: DislocationNetwork, width: int, image: np.ndarray | None = None) -> bytes:
    """Return an image of the scan, bare and under its lines, as PNG bytes; width in px."""
    rows, columns = np.asarray(network.refocused_image if image is None else image).shape
    height = float(np.clip(0.5 * width * rows / columns, 80, width))
    figure = new_figure(width / 100, height / 100, layout="constrained")
    bare, drawn = figure.subplots(1, 2)
    if network.series is not None and first_image(network) is not None:
        show_series_image(bare, network.series, 0)
    else:
        show_refocused(bare, network, image=image)
    plot_overlay(network, drawn, OKABE_ITO["orange"], False, image, numbers=True)
    return png_of(figure)


def rendered(
    scene: Scene,
    backend: str,
    size: tuple[int, int],
    show: bool,
    checks: Mapping[str, Callable[[], bytes]] | None = None,
    ax: Axes | None = None,
    figsize: tuple[float, float] | None = None,
) -> View3D | Figure | k3d.plot.Plot:
    """Hand a scene to one of the renderers; size in px, checks as in View3D."""
    if backend != "matplotlib" and (ax is not None or figsize is not None):
        raise ValueError('ax and figsize are for figures in print: give backend="matplotlib".')
    if backend == "ipyvolume":
        from hyperspy_stereo.widgets.view3d import View3D

        view = View3D(scene, size, checks)
        if show:
            view.show()
        return view
    if backend == "matplotlib":
        from hyperspy_stereo.plotting.renderers.vector_view import print_figure

        if ax is None and figsize is None and tuple(size) != DEFAULT_SIZE:
            figsize = size[0] / rcParams["figure.dpi"], size[1] / rcParams["figure.dpi"]
        return print_figure(scene, ax, figsize)
    if backend == "k3d":
        from hyperspy_stereo.plotting.renderers.k3d_view import plot_k3d

        return plot_k3d(scene, size)
    raise ValueError(f"backend is one of 'ipyvolume', 'matplotlib', 'k3d'; {backend!r} was given.")


def network_scene(
    network: DislocationNetwork,
    colour: str = "depth",
    radius: float | None = None,
    axes: tuple[str, str, str] = ("x", "y", "z"),
    axis_vectors: np.ndarray | None = None,
    camera: Camera | None = None,
    depth_limits: tuple[float, float] | None = None,
    images: Any = None,
    crystal: CrystalLines | FoilOrientation | None = None,
    volume: Any = None,
    threshold: float | None = None,
    planes: bool | None = None,
    numbers: bool | None = None,
) -> Scene:
    """Describe a network as a scene: tubes in a transparent foil, axes, a scale bar.

    Parameters
    ----------
    network, colour
        As in :func:`~hyperspy_stereo.plotting.plot_network`.
    radius : float, optional
        Of the tubes, in the unit of the network; it is not the width of a dislocation. By default
        0.42 % of the width of the foil, less for more than 50 lines, so that they do not merge.
    axes : (str, str, str)
        Names of the axes; their indices if a crystal is given.
    axis_vectors : numpy.ndarray, optional
        (3, 3), the named axes as rows in specimen coordinates; by default x, y, z or the crystal's.
    camera : Camera, optional
        First view; by default steeper for a wider foil.
    depth_limits : (float, float), optional
        Ends of the colour bar, as it is labelled; the range of the points by default.
    images : StereoPair, DislocationMap or array of shape (V, H, W), optional
        Views to lay on the surfaces of the foil; see :func:`face_pictures`. A light field is shown
        by its refocused image, or by the one given from ``s.refocus()``. For a series of images,
        give the first one, or the list of all.
    crystal : CrystalLines or FoilOrientation, optional
        Orientation of the crystal: gives the axes and the Burgers vectors.
    volume : signal, optional
        Tomogram from ``series.tomogram()``, shown as a translucent surface around the lines.
    threshold : float, optional
        Value of the tomogram at that surface; the interactive view has a slider for it.
    planes : bool, optional
        Whether to draw the boundaries that ``network.planes()`` finds; by default for a pair whose
        detection has looked for boundaries.
    numbers : bool, optional
        Whether the lines show their numbers; by default for up to 60 lines of a light field or
        of a series of images.

    Raises
    ------
    ValueError
        If the colour is unknown, the radius not positive, or the images not those of the network.
    """
    foil = network_foil(network)
    if radius is None:
        radius = 0.0042 * foil.size * min(1.0, (50 / max(network.n_lines, 1)) ** 0.35)
    if not radius > 0:
        raise ValueError(f"The radius of the tubes must be positive; {radius!r} was given.")
    sigma, units = network.sigma, network.units
    factor, depth_unit = choose_depth_unit(units)
    # A few hopeless points would make all others look alike.
    shown_sigma = factor * sigma
    worst = float(np.quantile(shown_sigma, 0.98)) if len(sigma) and sigma.max() > 0 else 1.0
    line = network.line_index.astype(np.float64)
    scalars = {
        "depth": depth_scalar(network, depth_limits),
        "sigma": Scalar(shown_sigma, f"σ of the depth ({depth_unit})", "plasma", (0.0, worst)),
        "confidence": Scalar(network.confidence, "confidence", "cividis", (0.0, 1.0)),
        "line": Scalar(line, "line", "lines", (0.0, float(len(network)))),
    }
    if network.match is not None:
        scalars["support"] = Scalar(network.match.support, "support", "cividis", (0.0, 1.0))
    if network.burgers is not None and network.crystal_frame is not None:
        scalars["burgers"] = known_burgers(vectors_up_to_sign(network), network.crystal_frame)
        label = "character (0° screw, 90° edge)"
        scalars["character"] = Scalar(measure_character(network), label, "plasma", (0, 90))
        if axis_vectors is None and axes == ("x", "y", "z"):
            axes = _crystal_axes(network.crystal_frame.hexagonal)
            axis_vectors = network.crystal_frame.cell
    elif crystal is not None:
        from hyperspy_stereo.crystallography.lines import CrystalLines

        known = crystal if isinstance(crystal, CrystalLines) else network.in_crystal(crystal)
        scalars["burgers"] = _burgers(known, network)
        if axis_vectors is None:
            axes = _crystal_axes(known.foil.crystal.hexagonal) if axes == ("x", "y", "z") else axes
            axis_vectors = known.foil.crystal.direct @ known.foil.matrix.T
    elif network.crystal_frame is not None and colour != "burgers":
        if axis_vectors is None and axes == ("x", "y", "z"):
            axes = _crystal_axes(network.crystal_frame.hexagonal)
            axis_vectors = network.crystal_frame.cell
    elif colour == "burgers":
        raise ValueError(
            'Colours can show "burgers" only if the crystal is known: '
            "lines.plot('burgers', crystal=FoilOrientation(name, zone_axis, g, azimuth))."
        )
    # A centre line is known to half a pixel in the image.
    lateral = np.full(len(sigma), 0.5 * fitted_pixel_size(network))
    errors = np.column_stack([lateral, lateral, sigma])
    boundaries = _find_boundaries(network, planes)
    camera = camera or choose_camera_for_planes(foil, boundaries)
    bars, labels = axes_and_scale_bar(foil, units, axes, axis_vectors, camera)
    if images is None:
        pictures: tuple[Picture, ...] = ()
    elif not kind_of(network).has_views:
        pictures = _first_image_pictures(network, foil, images)
    elif _is_image_of_scan(network, images):
        pictures = _refocused_pictures(network, foil, np.asarray(images.data))
    elif shows_refocused(network, images):
        pictures = _refocused_pictures(network, foil, np.asarray(network.refocused_image))
    else:
        pictures = face_pictures(network, foil, *views_of(images))
    titles = titles_of(network)
    if numbers is None and network.n_lines > MAX_NUMBERED_LINES and any(names := names_of(network)):
        numbers, titles = True, names
    elif numbers is None:
        is_numbered_elsewhere = network.refocused_image is not None or network.series is not None
        numbers = is_numbered_elsewhere and network.n_lines <= MAX_NUMBERED_LINES
    tubes = Lines(network.points, network.line_index, scalars, radius, errors, bool(numbers))
    scene = Scene(
        foil=foil,
        lines=replace(tubes, line_labels=tuple(titles), line_numbers=tuple(labels_of(network))),
        bars=bars,
        labels=labels,
        pictures=pictures,
        camera=camera,
        title=f"{network.n_lines} dislocation lines",
        units=units,
        depth_origin=find_foil_middle(network) or 0.0,
        caution=describe_caution(network),
    )
    scene = with_tomogram(scene, volume, threshold)
    return (scene if boundaries is None else with_planes(scene, boundaries)).coloured_by(colour)


def _find_boundaries(network: DislocationNetwork, is_wanted: bool | None) -> pd.DataFrame | None:
    """Return the table of the planes to draw; by default those that a pair's detection has seen."""
    if is_wanted is not None:
        return network.planes() if is_wanted else None
    source = network.source_images
    is_matched = find_foil_middle(network) is not None and network.n_lines > 0
    if not is_matched or source is None or not source.boundary.any():
        return None
    with collect_doubts():  # of boundaries that nobody has asked for
        return network.planes()


def _burgers(crystal: CrystalLines, network: DislocationNetwork) -> Scalar:
    """Index of each point's Burgers vector; -1 where it is not known."""
    from hyperspy_stereo.crystallography.candidates import SEVERAL, decided, line_labels

    labels = line_labels(crystal)
    names = sorted({label for label in labels if decided(label)})
    number = np.array([names.index(label) if decided(label) else -1 for label in labels], float)
    unnamed = {label for label in labels if not decided(label)}
    rest = "" if not unnamed else SEVERAL if unnamed == {SEVERAL} else "not known"
    values = number[network.line_index] if len(number) else np.zeros(0)
    return Scalar.of_vectors(values, names, rest)


def network_foil(network: DislocationNetwork) -> Foil:
    """The slab of a network: the scanned area, as deep as the points or the set thickness."""
    points = network.points
    low, high = (points.min(axis=0), points.max(axis=0)) if len(points) else np.zeros((2, 3))
    shape, back = _searched_field(network)
    if shape is not None:
        corners = apply_affine(back, pixels_of(shape)) * network.pixel_size
        if stored_part(network):  # the other images may show lines far beside that part
            xy = np.vstack([corners, points[:, :2]])
            corners = rectangle(*xy.min(axis=0), *xy.max(axis=0))
    elif len(points):
        # The depth counts: a line along the beam has no extent in the plane.
        pad = 0.02 * (float((high - low).max()) or network.pixel_size)
        corners = rectangle(*(low - pad)[:2], *(high + pad)[:2])
    else:
        corners = rectangle(0, 0, 1, 1)
    slope = _foil_slope(network)
    depths = points[:, 2] - (points[:, :2] - corners.mean(axis=0)) @ slope
    top, bottom = (float(depths.min()), float(depths.max())) if len(depths) else (0.0, 0.0)
    middle = find_foil_middle(network) if len(points) else None
    if middle is not None or network.foil_thickness_error is not None or has_fitted_faces(network):
        middle = (top + bottom) / 2 if middle is None else middle
        half = network.foil_thickness / 2
        top, bottom = min(top, middle - half), max(bottom, middle + half)
    return replace(slab(corners, top, bottom), tilt=(corners - corners.mean(axis=0)) @ slope)


def _searched_field(network: DislocationNetwork) -> tuple[tuple[int, int] | None, np.ndarray]:
    """Return the shape of the searched field, and the affine map from its px to the network's."""
    if (part := stored_part(network)) is not None:
        return part
    if network.scan_shape is not None:
        return network.scan_shape, invert_affine(network.to_scan)
    return network.image_shape, identity_affine()


def _foil_slope(network: DislocationNetwork) -> np.ndarray:
    """Return the depth of the foil per x and y of a network, if a fit has recorded it."""
    series = SeriesMetadata(network)
    of_one_scan = stereo_entry(network, "Refinement", "foil_slope", default=(0.0, 0.0))
    in_scan = np.array(series.foil_slope if series.is_recorded else of_one_scan)
    return in_scan @ network.to_scan[:, :2] / affine_scale(network.to_scan)


def _crystal_axes(is_hexagonal: bool) -> tuple[str, str, str]:
    """Return names for the axes of a cell; "b" would be read as a Burgers vector."""
    return ("a₁", "a₂", "c") if is_hexagonal else ("[100]", "[010]", "[001]")


def _first_image_pictures(
    network: DislocationNetwork, foil: Foil, images: Any
) -> tuple[Picture, ...]:
    """Lay the fitted part of the first image of a series on both surfaces."""
    first = images[0] if isinstance(images, list | tuple) and len(images) else images
    image = np.asarray(first.data if hasattr(first, "axes_manager") else first, float)
    if image.shape != network.image_shape:
        raise ValueError(
            f"The first image of this series has the shape {network.image_shape}, and one of "
            f"shape {image.shape} was given: give the images that reconstruct_series() got."
        )
    shape, back = _searched_field(network)
    corners_px = apply_affine(back, pixels_of(shape or image.shape)) + 0.5
    left, top = np.rint(corners_px.min(axis=0)).astype(int).clip(min=0)
    right, bottom = np.rint(corners_px.max(axis=0)).astype(int)
    xy = (rectangle(left, top, right, bottom) - 0.5) * network.pixel_size
    tilt = (xy - foil.corners.mean(axis=0)) @ _foil_slope(network)
    pictures = _refocused_pictures(network, foil, image[top:bottom, left:right])
    return tuple(
        replace(picture, name="image 1", corners=np.column_stack([xy, depth + tilt]))
        for picture, depth in zip(pictures, (foil.low, foil.high), strict=True)
    )


def _refocused_pictures(
    network: DislocationNetwork, foil: Foil, image: np.ndarray
) -> tuple[Picture, ...]:
    """Lay the refocused image on both surfaces: seen along the beam, each line covers its image."""
    layers = stretch(image, REFOCUSED_PERCENTILES), np.isfinite(image).astype(float)
    shape = [min(side * PICTURE_PX // max(image.shape), 4 * side) for side in image.shape]
    grey, opacity = (resize(layer, shape, order=3, mode="edge") for layer in layers)
    xy = apply_affine(invert_affine(network.to_scan), pixels_of(image.shape)) * network.pixel_size
    return tuple(
        Picture("refocused", side, grey, opacity, np.column_stack([xy, depth + foil.tilt]))
        for side, depth in (("low", foil.low), ("high", foil.high))
    )


def face_pictures(
    network: DislocationNetwork,
    foil: Foil,
    views: ArrayLike,
    inside: ArrayLike | None = None,
    incidence: ArrayLike | None = None,
) -> tuple[Picture, ...]:
    """Lay the leftmost view on the upper surface of a foil, and the rightmost on the lower.

    Each pixel lies where its ray meets the surface: viewed along that view's direction, every line
    covers its own image.

    Parameters
    ----------
    network : DislocationNetwork
        Gives geometry and pixel size.
    foil : Foil
        The depths of its surfaces.
    views : array-like of shape (V, H, W)
        In the same frame as the views of the network.
    inside : array-like of shape (H, W), optional
        False where nothing is to be drawn.
    incidence : array-like of shape (V, 2), optional
        Of the views, mrad; by default those that the network was matched from, which are averages
        if a scan gave dozens of views.

    Raises
    ------
    ValueError
        If the views are not those of the network.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> network = DislocationNetwork([[9, 9, -50], [9, 9, 50]], [0, 0], image_shape=(20, 30),
    ...                              incidence=[[50, 0], [-50, 0]])
    >>> foil = Foil(np.array([[0, 0], [30, 0], [30, 20], [0, 20]]), -100.0, 100.0)
    >>> low, high = face_pictures(network, foil, np.zeros((2, 20, 30)))
    >>> (low.corners[0] - (-0.5, -0.5, -100)).round(2)  # 50 mrad x 100 px to the left
    array([-5.,  0.,  0.])
    """
    array = np.asarray(views, dtype=np.float64)
    theta = network.incidence if incidence is None else np.asarray(incidence, dtype=np.float64)
    count, shape = len(theta), network.image_shape
    if not count or shape is None:
        raise ValueError(
            "This network does not know its views (their incidences and the shape of the images), "
            "so no image can be laid on it: make it by reconstruct()."
        )
    if array.shape != (count, *shape):
        raise ValueError(
            f"The network was made from {count} views of {shape[0]} x {shape[1]} px; images of "
            f"shape {array.shape} were given: give the StereoPair that was reconstructed, after "
            "align()."
        )
    images, angles = for_both_eyes(array, theta, network.geometry)
    matrices, shifts = projection_matrices(angles, network.geometry, network.image_centre)
    shown = np.ones(shape, bool) if inside is None else np.asarray(inside, bool)
    step = np.ceil(max(shape) / PICTURE_PX)
    pictures = []
    faces = (("left view", "low", foil.low), ("right view", "high", foil.high))
    for image, matrix, shift, (name, side, depth) in zip(
        images, matrices, shifts, faces, strict=True
    ):
        rest = matrix[:, 2] * depth / network.pixel_size + shift
        xy = np.linalg.solve(matrix[:, :2], (pixels_of(shape) - rest).T).T * network.pixel_size
        grey = np.nan_to_num(stretch(np.where(shown, image, np.nan)))
        corners = np.column_stack([xy, np.full(4, depth)])
        layers = grey, shown.astype(float)
        if step > 1:
            reduced = [max(1, round(pixels / step)) for pixels in shape]
            layers = resize_local_mean(layers[0], reduced), resize_local_mean(layers[1], reduced)
        pictures.append(Picture(name, side, *layers, corners))
    return tuple(pictures)


def for_both_eyes(
    images: np.ndarray, incidence: np.ndarray, geometry: str
) -> tuple[np.ndarray, np.ndarray]:
    """The leftmost and the rightmost view with their incidences; dense views are averaged."""
    eyes = outer_views(incidence, geometry)
    views, theta = (
        np.stack([each[own].mean(axis=0) for own in eyes]) for each in (images, incidence)
    )
    return views, theta
