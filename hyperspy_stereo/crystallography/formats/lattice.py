"""What both formats need of a network: lengths in nm, and the crystal's cell."""

from __future__ import annotations

import json
from textwrap import wrap
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.runtime.units import METRES

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines, LineSet

MARK = "hyperspy_stereo:"
LINE_LENGTH = 100  # ParaDiS reads lines into a short buffer
BOX_MARGIN = 0.05  # of the longest side: periodic boxes fold back what touches them


def nanometres_per_unit(network: LineSet, suffix: str) -> float:
    """Return the length of a network's unit; refuse a network in px."""
    if network.units not in METRES:
        raise ValueError(
            f"A {suffix} file needs lengths, and this network is in {network.units!r}: give the "
            'size of a pixel by lines.rescale(pixel_size=..., units="nm").'
        )
    return METRES[network.units] / METRES["nm"]


def enclosing_box(points: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the low and the high corner of a box around points (N, 3)."""
    if len(points) == 0:
        return np.zeros(3), np.ones(3)
    margin = BOX_MARGIN * np.ptp(points, axis=0).max() + 1
    return points.min(axis=0) - margin, points.max(axis=0) + margin


def description_lines(network: LineSet, prefix: str, **more: Any) -> list[str]:
    """Return short lines, which other programs skip, with what the format has no place for."""
    description = {"units": network.units, "pixel_size": network.pixel_size, **more}
    if (frame := network.crystal_frame) is not None:
        description["crystal"] = frame.to_list()
    text = json.dumps(description, separators=(",", ":")).replace(" ", "\\u0020")
    return [f"{prefix} {MARK} {part}" for part in wrap(text, LINE_LENGTH, break_on_hyphens=False)]


def read_description(rows: list[str]) -> tuple[dict[str, Any], CrystalFrame | None]:
    """Return what `description_lines` wrote; nothing for the files of other programs."""
    text = "".join(row.partition(MARK)[2].strip() for row in rows)
    description = json.loads(text or "{}")
    if "crystal" not in description:
        return description, None
    return description, CrystalFrame.from_list(description["crystal"])


def numbers(values: Any) -> str:
    """Return numbers with enough digits for Burgers vectors to sum to zero."""
    return " ".join(f"{value + 0.0:.12g}" for value in values)


def network_of(
    cls: type[AnyLines],
    lines: list[np.ndarray],
    frame: CrystalFrame | None,
    **about: Any,
) -> AnyLines:
    """Return the network of lines (n, 6): x, y, z, and u, v, w of the step to the next point."""
    rows = np.concatenate([*lines, np.zeros((0, 6))])
    index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    network = cls(rows[:, :3], index, **about)
    if frame is not None:
        network.crystal_frame = frame
        network.burgers = np.where(
            rows[:, 3:].any(axis=1, keepdims=True), rows[:, 3:].round(9), np.nan
        )
    return network
