"""Directions of lines on a stereographic projection, with their errors and the crystal's poles."""

from __future__ import annotations

from itertools import product
from typing import TYPE_CHECKING, Any

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.collections import LineCollection
from matplotlib.colors import to_rgba

from hyperspy_stereo.crystal.indices import direction_label
from hyperspy_stereo.crystallography.lines import UNDETERMINED
from hyperspy_stereo.plotting.network_charts import stereographic
from hyperspy_stereo.plotting.style import OKABE_ITO, PaperFigure
from hyperspy_stereo.runtime.progress import announce

if TYPE_CHECKING:
    from orix.plot import StereographicPlot

    from hyperspy_stereo.crystallography.lines import CrystalLines


def plot_stereogram(
    lines: CrystalLines, ax: Any = None, poles: bool = True, **kwargs: Any
) -> StereographicPlot:
    """Draw the directions of dislocation lines, viewed along the beam.

    Parameters
    ----------
    lines : CrystalLines
        From `DislocationNetwork.in_crystal`.
    ax : orix.plot.StereographicPlot, optional
        Axes with ``projection="stereographic"``; a new figure by default.
    poles : bool
        Label the directions of low indices.
    **kwargs
        Passed to `scatter`, such as ``s`` or ``c``. By default a point's area grows with the line's
        length.

    Returns
    -------
    orix.plot.StereographicPlot
        The upper hemisphere, towards the source of the electrons; x of the image to the right, y
        down. A line lies where its upward end points, as in
        :func:`~hyperspy_stereo.plotting.plot_directions`. Ellipses hold 2 sigma; one that leaves
        the rim re-enters on the opposite side, as a line has two ends. Dots are hollow where the
        direction is not known (1 sigma above 20 degrees).

    Raises
    ------
    ValueError
        If there are no lines to draw, or the axes have another projection.

    Examples
    --------
    >>> from hyperspy_stereo import DislocationNetwork
    >>> from hyperspy_stereo.crystal.orientation import FoilOrientation
    >>> foil = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> points = np.linspace(0, 100, 51)[:, None] * foil.direction((1, 0, 1))
    >>> network = DislocationNetwork(points, [0] * 51, [1.0] * 51, units="nm")
    >>> plot_stereogram(network.in_crystal(foil)).name
    'stereographic'
    """
    with announce("Importing orix"):
        import orix.plot  # noqa: F401 - registers the projection
        from orix.vector import Vector3d

    if not len(lines):
        raise ValueError(
            "there are no lines to draw: those with fewer than 4 points have no direction."
        )
    if ax is None:
        figure = plt.figure(figsize=(6, 6), layout="constrained", FigureClass=PaperFigure)
        ax = figure.add_subplot(projection="stereographic")
    elif ax.name != "stereographic":
        raise ValueError(
            f"ax has the projection {ax.name!r}: import orix.plot, then make it by "
            'add_subplot(projection="stereographic").'
        )
    # orix draws the rim black, which a dark style hides.
    ax.patches[0].set_edgecolor(plt.rcParams["axes.edgecolor"])

    def placed(directions: np.ndarray) -> Vector3d:
        """From y down, z away from the source to the plot's y up, z to the reader."""
        return Vector3d(directions * np.array([1.0, -1.0, -1.0]))

    if poles:
        colour, crystal = to_rgba(plt.rcParams["text.color"], 0.65), lines.foil.crystal
        for uvw in product((-1, 0, 1), repeat=3):
            if not 0 < np.dot(uvw, uvw) <= 2:  # only <100> and <110>
                continue
            direction = lines.foil.matrix @ (np.array(uvw) @ crystal.direct)
            direction /= np.linalg.norm(direction)
            if direction[2] <= 1e-6:  # in the upper hemisphere
                pole, text = placed(direction[None]), direction_label(uvw, crystal.hexagonal)
                ax.scatter(pole, c="none", edgecolors=[colour], marker="s", s=22, linewidths=0.8)
                ax.text(pole, s=text, color=colour, fontsize=8, va="bottom", ha="left")
    fits, blue = [shape.fit for shape in lines.shapes], OKABE_ITO["blue"]
    rings = [piece for fit in fits for piece in error_ring(fit.direction, fit.covariance)]
    ax.add_collection(LineCollection(rings, colors=blue, linewidths=0.8, alpha=0.6))
    ends = np.array([fit.direction for fit in fits])
    up = np.where(ends[:, 2:] > 0, -ends, ends)
    length = np.array([shape.length for shape in lines.shapes])
    style = {"s": 6 + 18 * length / length.max(), "c": blue, "zorder": 5, **kwargs}
    ax.scatter(placed(up), edgecolors="white", linewidths=0.5, **style)
    error = np.degrees([np.sqrt(np.linalg.eigvalsh(fit.covariance)[-1]) for fit in fits])
    unknown = error > UNDETERMINED
    if unknown.any():
        hole = 0.4 * np.broadcast_to(style["s"], len(up))[unknown]
        colours = [ax.get_facecolor()] * int(unknown.sum())  # orix repeats none that is RGBA
        ax.scatter(placed(up[unknown]), c=colours, s=hole, linewidths=0, zorder=6)
    ax.set_labels(None, None, None)  # type: ignore[union-attr]  # of orix's axes
    return ax


def error_ring(direction: np.ndarray, covariance: np.ndarray) -> list[np.ndarray]:
    """The 2-sigma outline around a line's direction, as curves in the plot."""
    values, vectors = np.linalg.eigh(covariance)
    short, long = 2 * np.sqrt(np.maximum(values[1:], 0))
    quarter = np.pi / 2
    if short >= quarter:
        return []
    start = 0.0
    if long > quarter:
        # Rotated further, it is the same line as one rotated the other way.
        start = np.arccos(np.sqrt((quarter**2 - short**2) / (long**2 - short**2)))
    halves = [np.linspace(start, np.pi - start, 181) + offset for offset in (0, np.pi)]
    pieces = []
    for angle in halves if start else [np.concatenate(halves)]:
        # Rotate the direction towards perpendicular vectors, by their length in radians.
        step = np.outer(np.cos(angle) * long, vectors[:, 2])
        step += np.outer(np.sin(angle) * short, vectors[:, 1])
        size = np.linalg.norm(step, axis=1, keepdims=True)
        curve = np.cos(size) * direction + np.sinc(size / np.pi) * step
        # A curve that leaves the rim continues on the opposite side: both parts end on the rim.
        leaves = np.flatnonzero(np.diff(curve[:, 2] > 0))
        one, other = curve[leaves], curve[leaves + 1]
        rim = one + one[:, 2:] / (one[:, 2:] - other[:, 2:]) * (other - one)
        rim[:, 2] = 0
        for number, part in enumerate(np.split(curve, leaves + 1)):
            points = np.vstack([rim[number - 1 : number], part, rim[number : number + 1]])
            up = -points if part[0, 2] > 0 else points
            pieces.append(stereographic(up) * (1, -1))
    return pieces
