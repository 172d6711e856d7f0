"""The scene of a cloud of particles: balls of their true radius in the slab."""

from __future__ import annotations

import warnings
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.particles.statistics import of_the_slab
from hyperspy_stereo.plotting.isosurface import with_tomogram
from hyperspy_stereo.plotting.network_scene import rendered
from hyperspy_stereo.plotting.renderers.upright import upright
from hyperspy_stereo.plotting.scene import (
    Camera,
    Scalar,
    Scene,
    Spheres,
    axes_and_scale_bar,
    pixels_of,
    rectangle,
    slab,
)
from hyperspy_stereo.plotting.style import colour_limits, either_spelling
from hyperspy_stereo.runtime.summaries import choose_depth_unit

if TYPE_CHECKING:
    import k3d
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from hyperspy_stereo.particles.cloud import ParticleCloud
    from hyperspy_stereo.widgets.view3d import View3D


@either_spelling
def plot_particles(
    cloud: ParticleCloud,
    colour: str = "depth",
    backend: str = "ipyvolume",
    size: tuple[int, int] = (640, 480),
    show: bool = True,
    *,
    ax: Axes | None = None,
    figsize: tuple[float, float] | None = None,
    cmap: Any = None,
    **scene: Any,
) -> View3D | Figure | k3d.plot.Plot:
    """Show particles as balls of their radius.

    Parameters
    ----------
    cloud : ParticleCloud
        May be empty.
    colour : {"depth", "sigma", "radius", "intensity", "coordination", "cluster"}
        What the colours show.
    backend, size, show, ax, figsize, cmap
        As in :func:`~hyperspy_stereo.plotting.plot_network`, which also describes the result.
    **scene
        ``contact``, ``camera``; ``volume`` and ``threshold`` show a tomogram, as for lines.

    Raises
    ------
    ValueError
        If the backend or the colour is unknown.

    Examples
    --------
    >>> from hyperspy_stereo.particles import ParticleCloud
    >>> cloud = ParticleCloud([[0, 0, 0], [30, 0, 40]], radius=[3, 3], units="nm")
    >>> hasattr(plot_particles(cloud, backend="matplotlib"), "savefig")
    True
    """
    described = particle_scene(cloud, colour, **scene).with_cmap(cmap)
    described = upright(described, cloud.view_geometry)
    return rendered(described, backend, size, show, None, ax, figsize)


def particle_scene(
    cloud: ParticleCloud,
    colour: str = "depth",
    contact: float | None = None,
    camera: Camera | None = None,
    volume: Any = None,
    threshold: float | None = None,
) -> Scene:
    """Describe a cloud as a scene: balls in a transparent slab, axes, a scale bar."""
    far = cloud.ambiguous & ~of_the_slab(cloud.points[:, 2], cloud.sigma[:, 2])
    if far.any():
        warnings.warn(
            f"not shown: {far.sum()} of {len(cloud)} particles, which are ambiguous and lie far "
            "from all others in depth. cloud.to_dataframe() has them.",
            stacklevel=5,  # whoever called cloud.plot()
        )
    points, radius, units = cloud.points[~far], cloud.radius[~far], cloud.units

    # The imaged area, as deep as the points shown, or with the thickness that was set.
    low, high = (points.min(axis=0), points.max(axis=0)) if len(points) else np.zeros((2, 3))
    if cloud.scan_shape is not None and abs(cloud.to_scan[0, 1]) > 1e-9:  # rotated views
        corners = apply_affine(invert_affine(cloud.to_scan), pixels_of(cloud.scan_shape))
        corners *= cloud.pixel_size
    elif cloud.image_shape is not None:
        corners = pixels_of(cloud.image_shape) * cloud.pixel_size
    elif len(points):
        width = float((high - low)[:2].max())
        pad = max(0.02 * width, float(radius.max(initial=0.0))) or 1.0
        corners = rectangle(*(low - pad)[:2], *(high + pad)[:2])
    else:
        corners = rectangle(0, 0, 1, 1)
    top, bottom = float(low[2]), float(high[2])
    if np.isfinite(cloud.thickness):
        middle = float(points[:, 2].mean()) if len(points) else 0.0
        top = min(top, middle - cloud.thickness / 2)
        bottom = max(bottom, middle + cloud.thickness / 2)
    foil = slab(corners, top, bottom)

    scalars = {}
    factor, unit = choose_depth_unit(units)
    for name, values, label, cmap in (
        ("depth", factor * cloud.points[:, 2], f"depth z ({unit})", "viridis"),
        ("sigma", factor * cloud.sigma[:, 2], f"σ of the depth ({unit})", "plasma"),
        ("radius", factor * cloud.radius, f"radius ({unit})", "cividis"),
        ("intensity", cloud.intensity, "intensity", "cividis"),
    ):
        scalars[name] = Scalar(values[~far], label, cmap, colour_limits(values[~far], 0.01))
    if contact is not None or cloud.radius.any():
        neighbours = cloud.coordination_number(contact)[~far].astype(np.float64)
        most = float(neighbours.max(initial=1.0))
        scalars["coordination"] = Scalar(neighbours, "neighbours", "viridis", (0.0, most))
        cluster = cloud.clusters(contact)[~far].astype(np.float64)
        scalars["cluster"] = Scalar(cluster, "cluster", "lines", (0.0, float(len(cloud))))

    bars, labels = axes_and_scale_bar(foil, units, ("x", "y", "z"))
    # Particles without a radius get a small one, to be visible.
    balls = Spheres(points, np.where(radius > 0, radius, 0.006 * foil.size), scalars)
    scene = Scene(
        foil=foil,
        spheres=balls,
        bars=bars,
        labels=labels,
        camera=camera or Camera(),
        title=f"{len(points)} particles",
        units=units,
    )
    return with_tomogram(scene, volume, threshold).coloured_by(colour)
