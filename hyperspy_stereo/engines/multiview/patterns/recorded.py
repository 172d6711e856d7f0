"""The patterns of a series, and all that is known of them before they are indexed."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

import numpy as np

from hyperspy_stereo.crystal.reflectors import Reflectors
from hyperspy_stereo.engines.multiview.patterns.spots import Spots


@dataclass(frozen=True, eq=False)
class RecordedPattern:
    """One pattern, which may serve several images."""

    name: str
    spots: Spots
    images: list[int]
    mode: str | None = None
    holder_angles: np.ndarray | None = None  # alpha and beta in degrees, if it states its own
    pixel_size: float | None = None  # 1/nm, before the binning
    #: Column and row of "direct_beam" and "g" before the binning, where a person has marked them.
    clicks: Mapping[str, tuple[float, float]] = field(default_factory=dict)


@dataclass(frozen=True, eq=False)
class PatternSet:
    """The distinct patterns of S images."""

    patterns: list[RecordedPattern]
    reflectors: Reflectors
    names: list[str]  # of the images
    holder_angles: np.ndarray  # (S, 2) degrees
    typed_g: np.ndarray  # (S, 3), zeros where none was typed

    def pixel_sizes(self) -> np.ndarray:
        """Return the binned pixel of each pattern in 1/nm, or in a common unit if none has any."""
        binnings = np.array([each.spots.binning for each in self.patterns])
        sides = binnings * np.array([each.spots.side for each in self.patterns])
        # A camera bins by powers of two; any other difference in size is taken for a crop.
        octaves = np.log2(sides[0] / sides)
        relative = np.where(np.abs(octaves - octaves.round()) < 0.01, 2 ** octaves.round(), 1)
        stated = np.array([each.pixel_size for each in self.patterns], float)
        if self.is_calibrated:
            relative *= np.nanmedian(stated / relative)
        return binnings * np.where(np.isnan(stated), relative, stated)

    @property
    def is_calibrated(self) -> bool:
        """Whether any pattern states the size of its pixels."""
        return any(each.pixel_size for each in self.patterns)

    def angles_of(self, pattern: RecordedPattern) -> np.ndarray:
        """Return alpha and beta of a pattern: its own, or else those of its first image."""
        own = pattern.holder_angles
        return self.holder_angles[pattern.images[0]] if own is None else own

    def pattern_of(self, image: int) -> int | None:
        """Return the index of the pattern that serves an image, if any does."""
        serving = [index for index, each in enumerate(self.patterns) if image in each.images]
        return serving[0] if serving else None
