"""Pictures that explain a simulation: the disc with s across it, truth over views, convergence."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.patches import Ellipse
from matplotlib.ticker import MaxNLocator
from numpy.typing import ArrayLike

from hyperspy_stereo.plotting.overlay import scale_bar, show_image, show_tint
from hyperspy_stereo.plotting.style import (
    KIKUCHI,
    OKABE_ITO,
    chart_axes,
    colour_limits,
    new_figure,
    plain_style,
)

if TYPE_CHECKING:
    from hyperspy_stereo.simulation.beam import TwoBeam
    from hyperspy_stereo.simulation.truth import Truth


def plot_disc(
    beam: TwoBeam,
    thickness: float,
    convergence_angle: float,
    detectors: ArrayLike | None = None,
    semi_axes: tuple[float, float] | float | None = None,
    ax: Axes | None = None,
) -> Axes:
    """Draw the bright-field disc of a perfect foil, with the excitation error across it.

    Each point of the disc belongs to one incidence theta; it sees s(theta) = s - theta.g, which is
    constant along the Kikuchi line and changes fast across it. The axes are in mrad, along the
    scan directions (x right, y down).

    Parameters
    ----------
    beam : TwoBeam
        The condition at the centre of the disc.
    thickness : float
        Of the foil, nm.
    convergence_angle : float
        Semi-angle of the probe, mrad.
    detectors : array_like of shape (n, 2), optional
        Centres of virtual detectors, mrad.
    semi_axes : float or (float, float), optional
        Radius of the detectors, or the semi-axes of slits along and across the Kikuchi line, mrad.
        By default 0.3 of the disc.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.

    Raises
    ------
    ValueError
        If the angle is not above 0, or the detectors are not (n, 2).

    Examples
    --------
    >>> from hyperspy_stereo.simulation.beam import TwoBeam
    >>> beam = TwoBeam([0, 5, 0], s=0.0, xi_g=40, xi_g_abs=660, xi_0_abs=600)
    >>> ax = plot_disc(beam, 200.0, 30.0, detectors=[[20, 0], [-20, 0]], semi_axes=7.0)
    >>> ax.get_xlabel()
    'θx (mrad)'
    """

    from hyperspy_stereo.simulation.two_beam import perfect_crystal

    if not convergence_angle > 0:
        raise ValueError(f"convergence_angle must be above 0 mrad; got {convergence_angle!r}.")
    centres = np.zeros((0, 2)) if detectors is None else np.asarray(detectors, dtype=float)
    if centres.ndim != 2 or centres.shape[1] != 2:
        raise ValueError(f"detectors must be (n, 2), x and y in mrad; got shape {centres.shape}.")
    ax = chart_axes(ax, 5.6, 4.7)
    side, samples = convergence_angle, 401
    x, y = np.meshgrid(*2 * [np.linspace(-side, side, samples)])
    s = beam.s - (beam.g[0] * x + beam.g[1] * y) / 1000
    outside = np.hypot(x, y) > side
    # The intensity depends on s alone: computed once along s, and looked up.
    along = np.linspace(s.min(), s.max(), 4 * samples)
    bright = [float(perfect_crystal(beam.with_s(value), thickness)[0]) for value in along]
    disc = np.where(outside, np.nan, np.interp(s, along, bright))
    drawn = ax.imshow(disc, "gray", vmin=0, extent=(-side, side, side, -side), origin="upper")
    drawn.set_interpolation("bilinear")
    ax.figure.colorbar(drawn, ax=ax, label="bright field, share of the electrons", shrink=0.85)

    # Lines of constant w = s xi_g; w = 0 is the Kikuchi line.
    w = np.where(outside, np.nan, s * beam.xi_g)
    low, high = np.nanmin(w), np.nanmax(w)
    levels = MaxNLocator(nbins=8, integer=True).tick_values(low, high)
    lines = ax.contour(x, y, w, levels[levels != 0], colors="white", linewidths=0.7, alpha=0.85)
    ax.clabel(lines, fmt=lambda value: f"w = {value:+g}", fontsize=8)
    if low < 0 < high:
        line = ax.contour(x, y, w, [0], colors=KIKUCHI, linewidths=2.2)
        ax.clabel(line, fmt={0: "s = 0"}, fontsize=9)
    width, height = 2 * np.broadcast_to(0.3 * side if semi_axes is None else semi_axes, 2)
    azimuth = np.rad2deg(np.arctan2(beam.g[1], beam.g[0])) + 90
    for centre in centres:
        outline = Ellipse(tuple(centre), width, height, angle=azimuth, fill=False, lw=2.2, zorder=4)
        ax.add_patch(outline).set_edgecolor(OKABE_ITO["sky"])
    ax.set(xlabel="θx (mrad)", ylabel="θy (mrad)")
    ax.set(xlim=(-1.08 * side, 1.08 * side), ylim=(1.08 * side, -1.08 * side))
    ax.spines[["top", "right"]].set_visible(False)
    return ax


def plot_convergence(errors: Mapping[str, ArrayLike], ax: Axes | None = None) -> Axes:
    """Draw the error of an image against the thickness of the slices.

    Parameters
    ----------
    errors : mapping
        From :func:`hyperspy_stereo.simulation.contrast.columns.convergence_errors`: "slice"
        in nm and largest errors under any other names.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.

    Raises
    ------
    ValueError
        If "slice" is missing, or something else has another length.

    Examples
    --------
    >>> plot_convergence({"slice": [1, 2, 4], "split": [0.001, 0.004, 0.016]}).get_xscale()
    'log'
    """
    if "slice" not in errors:
        raise ValueError(
            'errors needs "slice", the thicknesses in nm, as convergence_errors gives.'
        )
    ax = chart_axes(ax, 5.2, 3.8)
    names = {
        "split": "exact phase of each slice (Strang)",
        "midpoint": "strain in the middle of each slice",
    }
    dz = np.asarray(errors["slice"], dtype=float)
    styles = (("o", OKABE_ITO["blue"]), ("s", OKABE_ITO["vermilion"]), ("^", OKABE_ITO["green"]))
    others = {name: np.asarray(e, float) for name, e in errors.items() if name != "slice"}
    for (name, error), (marker, colour) in zip(others.items(), styles * len(others), strict=False):
        if error.shape != dz.shape:
            raise ValueError(f"{name} has shape {error.shape}, but there are {dz.shape} slices.")
        ax.loglog(dz, error, marker + "-", color=colour, label=names.get(name, name))
    first = next(iter(others.values()))
    middle = len(dz) // 2
    guide = first[middle] * (dz / dz[middle]) ** 2
    ax.loglog(dz, guide, ":", color="0.4", label="second order")
    ax.axhline(0.003, color="0.75", lw=1, zorder=0)
    ax.set(xlabel="thickness of a slice (nm)", ylabel="largest error of the bright field")
    ax.set_xticks(dz, [f"{value:g}" for value in dz])
    ax.minorticks_off()
    ax.legend(frameon=False, fontsize=9)
    return ax


@plain_style
def plot_truth(
    truth: Truth, images: Any = None, limits: tuple[float, float] | None = None
) -> Figure:
    """Show the ground truth of simulated views, one column for each.

    The image is on top. Below it the lines are coloured by depth, boundaries and stacking faults
    blue, and contamination purple. Black dots mark ambiguous truth, where lines of different depth
    overlap.

    Parameters
    ----------
    truth : Truth
        Of the views.
    images : array of shape (V, H, W) or signal, optional
        The views; by default the noise-free ones.
    limits : (float, float), optional
        Depths in nm at the ends of the colour bar.
    """

    views = truth.clean if images is None else getattr(images, "data", images)
    views = np.asarray(views, dtype=float)
    if views.shape != truth.depth.shape:
        raise ValueError(
            f"the truth belongs to views of shape {truth.depth.shape}; got {views.shape}."
        )
    n, rows, columns = views.shape
    limits = colour_limits(truth.depth, 0.01) if limits is None else limits
    width = 3.6 * n + 1.1  # inches, with the colour bar
    figure = new_figure(width, 7.2 * rows / columns + 0.5)
    axes = figure.subplots(2, n, squeeze=False, gridspec_kw={"wspace": 0.03, "hspace": 0.03})
    figure.subplots_adjust(left=0.01, right=1 - 1.0 / width, bottom=0.01, top=0.94)
    for view, (above, below) in enumerate(axes.T):
        theta = truth.incidence[view]
        show_image(above, views[view])
        above.set_title(f"θ = ({theta[0]:.0f}, {theta[1]:.0f}) mrad", fontsize=10)
        show_image(below, views[view], pale=0.45)
        show_tint(below, "sky", 0.5 * truth.boundary_mask[view])
        show_tint(below, "purple", 0.5 * truth.distractor_mask[view])
        drawn = below.imshow(truth.depth[view], "viridis", clim=limits, interpolation="nearest")
        below.plot(*np.nonzero(truth.ambiguous[view])[::-1], ",", color="black")
        for ax in (above, below):
            scale_bar(ax, (rows, columns), truth.pixel_size, "nm")
    bar = figure.add_axes((1 - 0.9 / width, 0.1, 0.14 / width, 0.75))
    figure.colorbar(drawn, cax=bar, label="depth z (nm)")
    return figure
