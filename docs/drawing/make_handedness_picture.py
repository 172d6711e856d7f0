"""Make the picture of the two calibrations: ``python docs/drawing/make_handedness_picture.py``."""

from pathlib import Path

import matplotlib

matplotlib.use("agg")

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.patches import Arc, FancyArrowPatch, Polygon, Rectangle

from hyperspy_stereo.engines.multiview.notes.notes import Notes

TARGET = Path(__file__).parents[1] / "pictures" / "handedness.png"
INK = "#222222"
GREY = "#a9b0bc"
PALE = "#f1f2f5"
SPECIMEN = "#0072b2"
KIKUCHI = "#d55e00"
HOLDER_AXIS_DEG = 30
PATTERN_ROTATION_DEG = 100
TILT_DEG = 24  # far more than is needed at the microscope


def main() -> None:
    """Draw the three panels, with the directions that the package's own holder gives."""
    no_indices = np.zeros((1, 3))
    angles = np.array([[TILT_DEG, 0]])
    (tilt,) = Notes([""], no_indices, no_indices, np.zeros(1), angles, HOLDER_AXIS_DEG).cradles()
    of_raised_specimen = _azimuth(tilt @ (0, 0, -1))
    of_zone_axis = _azimuth(tilt @ (0, 0, 1))

    figure, axes = plt.subplots(1, 3, figsize=(11, 4.3), layout="constrained")
    _draw_column(axes[0])
    _draw_image(axes[1], of_raised_specimen)
    _draw_pattern(axes[2], (of_zone_axis - PATTERN_ROTATION_DEG) % 360)
    titles = ("raise the specimen, and increase α", "the image moves", "the Kikuchi lines move")
    for ax, title in zip(axes, titles, strict=True):
        ax.set(xlim=(-1.05, 1.05), ylim=(1.25, -1.05), aspect="equal", title=title)
        ax.set_axis_off()
    figure.savefig(TARGET, dpi=110, bbox_inches="tight")


def _draw_column(ax) -> None:
    """A view along the axis of the tilt; positions are complex numbers, with y down."""
    foil = np.array([-0.5 - 0.05j, 0.5 - 0.05j, 0.5 + 0.05j, -0.5 + 0.05j])
    raised = -0.5j
    tilt = _direction(TILT_DEG)
    _draw_polygon(ax, foil + raised, GREY)
    _draw_polygon(ax, (foil + raised) * tilt, SPECIMEN)
    _draw_arrow(ax, -0.72j, 0.42 - 0.72j, SPECIMEN)
    ax.text(0.46, -0.72, "specimen", color=SPECIMEN, va="center")
    ax.plot([0, 0], [-0.45, 0.85], "--", color=GREY)
    zone_axis = np.array([-0.45j, 0.93j]) * tilt
    ax.plot(zone_axis.real, zone_axis.imag, color=KIKUCHI, lw=2)
    ax.text(-0.24, 0.4, "a zone axis", color=KIKUCHI, ha="right")
    ax.plot([-0.9, 0.9], [0.85, 0.85], color=INK)
    _draw_arrow(ax, 0.95j, -0.42 + 0.95j, KIKUCHI)
    ax.text(0.05, 0.95, "Kikuchi pattern", color=KIKUCHI, va="center")
    ax.plot(0, 0, "o", color=INK)
    ax.text(0.08, 0.02, "axis of α, at the\neucentric height", va="top")
    _draw_arrow(ax, -0.85 - 0.95j, -0.85 - 0.3j, INK)
    ax.text(-0.8, -0.88, "beam")
    ax.text(0, 1.18, "the two move in opposite directions", ha="center", fontsize=12)


def _draw_image(ax, azimuth: float) -> None:
    _draw_frame(ax, azimuth, "φ", SPECIMEN)
    particle = 0.12 * np.array([1, 0.4 + 0.9j, -0.8 + 0.7j, -1.1 - 0.4j, 0.2 - 1j])
    _draw_polygon(ax, particle, GREY)
    _draw_polygon(ax, particle + 0.78 * _direction(azimuth), SPECIMEN)
    axis = _direction(HOLDER_AXIS_DEG)
    _draw_arrow(ax, -0.95 * axis, 0.95 * axis, INK)
    ax.text(-0.8, -0.56, "holder's axis")
    ax.text(0, 1.18, f"holder_axis = φ − 90° = {HOLDER_AXIS_DEG}°", ha="center", fontsize=12)


def _draw_pattern(ax, azimuth: float) -> None:
    frame = _draw_frame(ax, azimuth, "ψ", KIKUCHI)
    for centre, colour in ((0, GREY), (0.65 * _direction(azimuth), KIKUCHI)):
        for band in (75, 165):
            for edge in (-0.06j, 0.06j):
                ends = centre + (np.array([-3, 3]) + edge) * _direction(band)
                ax.plot(ends.real, ends.imag, color=colour, lw=1)[0].set_clip_path(frame)
    formula = f"pattern_rotation = φ + 180° − ψ = {PATTERN_ROTATION_DEG}°"
    ax.text(0, 1.18, formula, ha="center", fontsize=12)


def _draw_frame(ax, azimuth: float, symbol: str, colour: str) -> Rectangle:
    """An empty picture with the arrow of a movement, and its angle from the right."""
    frame = ax.add_patch(Rectangle((-1, -1), 2, 2, fc=PALE, ec=GREY))
    ax.plot([0, 0.9], [0, 0], ":", color=INK, lw=1)
    ax.add_patch(Arc((0, 0), 0.6, 0.6, theta2=azimuth, color=colour, lw=1.5, zorder=3))
    label = f"{symbol} = {azimuth:.0f}°"
    ax.text(-0.08, 0.47, label, color=colour, fontsize=12, backgroundcolor=PALE)
    _draw_arrow(ax, 0j, 0.65 * _direction(azimuth), colour)
    return frame


def _draw_polygon(ax, corners: np.ndarray, colour: str) -> None:
    ax.add_patch(Polygon(np.column_stack([corners.real, corners.imag]), color=colour))


def _draw_arrow(ax, start: complex, end: complex, colour: str) -> None:
    ends = (start.real, start.imag), (end.real, end.imag)
    style = {"arrowstyle": "-|>", "mutation_scale": 16, "lw": 2, "shrinkA": 0, "shrinkB": 0}
    ax.add_patch(FancyArrowPatch(*ends, color=colour, zorder=4, **style))


def _direction(azimuth: float) -> complex:
    return np.exp(1j * np.radians(azimuth))


def _azimuth(vector: np.ndarray) -> float:
    return np.degrees(np.arctan2(vector[1], vector[0])) % 360


if __name__ == "__main__":
    main()
