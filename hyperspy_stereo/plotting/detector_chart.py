"""The bright-field disc with the virtual detectors, the Kikuchi line and the incidences."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.colors import to_rgba
from matplotlib.patches import Circle, Ellipse
from matplotlib.patheffects import withStroke
from numpy.typing import ArrayLike

from hyperspy_stereo.image.grey_levels import stretch
from hyperspy_stereo.plotting.overlay import boxed_text, image_axes, scale_bar
from hyperspy_stereo.plotting.style import EYES, KIKUCHI, OKABE_ITO


def plot_detectors(
    centre: Sequence[float],
    radius: float,
    mrad_per_px: float,
    detectors: ArrayLike,
    incidence: ArrayLike,
    detector_radius: float | tuple[float, float],
    pattern: ArrayLike | None = None,
    kikuchi: tuple[float, float] | None = None,
    ax: Axes | None = None,
) -> Axes:
    """Draw virtual detectors on the mean (or vacuum) pattern.

    The first detector is the left view's (red), the last the right view's (blue).

    Parameters
    ----------
    centre, radius : (x, y), float
        Of the disc, px of the pattern.
    mrad_per_px : float
        Of the pattern.
    detectors : array-like of shape (V, 2)
        Centres, px.
    incidence : array-like of shape (V, 2)
        What each detector sees of the disc, mrad in the detector's axes; drawn as a cross. At the
        rim it lies further in than the centre.
    detector_radius : float or (float, float)
        Of a circle, px; or semi-axes of a slit, the longer one along the line of detectors.
    pattern : array-like of shape (H, W), optional
        Without one the disc is drawn alone.
    kikuchi : (float, float), optional
        Azimuth of the Kikuchi line in degrees, and its offset from the centre in px.
    ax : matplotlib.axes.Axes, optional
        Where to draw; a new figure by default.

    Raises
    ------
    ValueError
        If there is not one incidence for each detector.

    Examples
    --------
    >>> ax = plot_detectors((32, 32), 24, 2.5, [(46, 32), (18, 32)], [(35, 0), (-35, 0)], 7)
    >>> len(ax.texts)  # L and R, two incidences, the stereo angle
    5
    """

    positions, theta = np.asarray(detectors, float), np.asarray(incidence, float)
    if positions.ndim != 2 or positions.shape != theta.shape or positions.shape[1] != 2:
        raise ValueError(
            f"There are detectors of shape {positions.shape} and incidences of shape "
            f"{theta.shape}: give one (x, y) and one (theta_x, theta_y) for each view."
        )
    middle = np.asarray(centre, float)
    ax = image_axes(ax, (1, 1), 5.2)
    sides = show_disc(ax, middle, radius, pattern)
    dark = [withStroke(linewidth=2.6, foreground="black", alpha=0.75)]
    axes = np.broadcast_to(detector_radius, 2)

    if kikuchi is not None:
        azimuth, offset = kikuchi
        along = np.array([np.cos(np.deg2rad(azimuth)), np.sin(np.deg2rad(azimuth))])
        normal = np.array([-along[1], along[0]])
        foot, half = middle + offset * normal, np.sqrt(max(radius**2 - offset**2, 0.0))
        ends = foot + np.array([[-1.12], [1.12]]) * half * along
        ax.plot(*ends.T, color=KIKUCHI, lw=1.6, zorder=3)
        # The text runs along the line, above its middle: two detectors leave that free, a row of
        # them covers it.
        away = (axes[1] if len(positions) > 2 else 0.0) + 0.07 * radius
        x, y = foot + away * (normal if normal[1] < 0 else -normal)
        text = ax.text(x, y, "Kikuchi line")
        text.set(color="white", fontsize=9.5, ha="center", va="center", zorder=7)
        text.set(rotation=90 - (azimuth + 90) % 180, rotation_mode="anchor", path_effects=dark)

    towards, last = positions[0] - positions[-1], len(positions) - 1
    rotation = float(np.degrees(np.arctan2(towards[1], towards[0])))
    for number, (position, angle) in enumerate(zip(positions, theta, strict=True)):
        colour = {0: EYES[0], last: EYES[1]}.get(number, OKABE_ITO["yellow"])
        style: dict[str, Any] = {"fc": to_rgba(colour, 0.22), "ec": colour, "lw": 2.2, "zorder": 4}
        ax.add_patch(Ellipse(position, 2 * axes[0], 2 * axes[1], angle=rotation, **style))
        ax.plot(*(middle + angle / mrad_per_px), "+", color=colour, ms=7, mew=1.8, zorder=5)
        label: dict[str, Any] = {"ha": "center", "zorder": 6, "path_effects": dark}
        if number in (0, last) and last > 0:
            above = position[1] - 0.55 * axes[1]
            letter = ax.text(position[0], above, "LR"[number == last], **label)
            letter.set(color=colour, fontsize=13, fontweight="bold", va="center")
        if len(positions) <= 6:  # more would cover each other
            caption = f"({angle[0]:.0f}, {angle[1]:.0f}) mrad"
            below = ax.text(position[0], position[1] + 1.25 * axes[1], caption, **label)
            below.set(color="white", fontsize=9.5, va="top")
    ax.set(xlim=sides[:2], ylim=sides[2:])
    scale_bar(ax, (sides[2] - sides[3], sides[1] - sides[0]), mrad_per_px, "mrad")
    angle = float(np.linalg.norm(theta[0] - theta[-1]))
    ax.set_title(f"{len(positions)} detectors, radius of the disc {radius * mrad_per_px:.0f} mrad")
    caption = f"stereo angle {np.degrees(angle / 1000):.2f}° = {angle:.0f} mrad"
    boxed_text(ax, (0.04, 0.05), caption, "bottom")
    return ax


def show_disc(
    ax: Axes, centre: np.ndarray, radius: float, pattern: ArrayLike | None
) -> tuple[float, ...]:
    """Draw the disc and the pattern around it, px; return left, right, bottom, top."""

    size = int(np.ceil(2.6 * radius))
    x, y = np.floor(centre - 1.3 * radius).astype(int)
    sides = (x, x + size, y + size, y)
    if pattern is not None:
        array = np.asarray(pattern, dtype=float)
        x, y = np.clip((x, y), 0, np.array(array.shape[::-1]) - 1)
        part = array[y : y + size + 1, x : x + size + 1]
        sides = (x - 0.5, x + part.shape[1] - 0.5, y + part.shape[0] - 0.5, y - 0.5)
        grey = stretch(part, (0.5, 99.9))
        ax.imshow(grey, cmap="gray", vmin=0, vmax=1.15, extent=sides, origin="upper")
    rim = Circle(tuple(centre), radius, ec="white", fc="0.5", fill=pattern is None, lw=1, ls=":")
    ax.add_patch(rim).set_zorder(2)
    ax.set(xlim=sides[:2], ylim=sides[2:])
    return sides
