"""What the picture of an indexed pattern shows, small enough to travel with a result."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.reflectors import Reflectors

N_LINES = 12


@dataclass(frozen=True, eq=False)
class IndexedPattern:
    """A mean pattern with its strongest Bragg lines, and their contrast as measured and as fitted.

    Attributes
    ----------
    images : (3, H, W) ndarray
        The pattern, and its measured and fitted contrast above the background; NaN where unused.
        The centre of the disc is in the middle, to half a pixel.
    lines : (n, 2, 2) ndarray
        x and y of both ends of each line, px; g comes first.
    labels : (n,) ndarray of str
        Indices of each line, such as (1-11).
    """

    images: np.ndarray
    lines: np.ndarray
    labels: np.ndarray

    @classmethod
    def of(
        cls,
        images: np.ndarray,
        centre: np.ndarray,
        rad_per_px: float,
        reflectors: Reflectors,
        matrix: np.ndarray,
        g: tuple[int, int, int],
    ) -> IndexedPattern:
        """Find the lines of a crystal that `matrix` (3, 3) takes to the frame of the images."""
        used = np.argwhere(np.isfinite(images[0]))[:, ::-1]
        radius = float(np.abs(used - centre).max(axis=0).min())
        offsets = reflectors.line_offsets(matrix) / rad_per_px
        strength = np.where((reflectors.hkl == g).all(axis=1), np.inf, reflectors.elastic.round(9))
        crossing = np.flatnonzero(np.abs(offsets) < 0.85 * radius)
        drawn = crossing[np.argsort(-strength[crossing], kind="stable")][:N_LINES]
        normals = (reflectors.vectors[drawn] @ matrix.T)[:, :2] @ (1, 1j)
        half_chords = np.sqrt(radius**2 - offsets[drawn] ** 2)
        ends = offsets[drawn, None] + 1j * np.outer(half_chords, (-1, 1))
        ends *= (normals / np.abs(normals))[:, None]
        labels = [plane_label(hkl, reflectors.crystal.hexagonal) for hkl in reflectors.hkl[drawn]]
        return cls(
            images, np.stack([ends.real, ends.imag], axis=-1) + centre, np.array(labels, str)
        )
