"""What a call of ``reconstruct_series`` asks for: the operator's notes, and the options."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.engines.joint_fit.result.threshold import check_probability
from hyperspy_stereo.series.given_thickness import GivenThickness

if TYPE_CHECKING:
    from hyperspy.roi import BaseROI
    from hyperspy.signals import Signal2D
    from numpy.typing import ArrayLike

    from hyperspy_stereo.series.reading.indexed_patterns import IndexedPatterns
    from hyperspy_stereo.signals.results.network import DislocationNetwork

    #: Indices for each recording, or the same for all.
    Indices = Sequence[Sequence[float] | None] | Sequence[float]
    Patterns = Sequence[Signal2D | np.ndarray | str | os.PathLike | None] | IndexedPatterns


@dataclass(frozen=True, eq=False)
class OperatorNotes:
    """What is known of the recordings, from the arguments of these names or from a table."""

    convergence_angle: float | None = None
    defocus_sign: int | None = None
    g: Indices | None = None
    zone_axis: Indices | None = None
    holder_angles: Sequence[Sequence[float] | float | None] | None = None
    holder_axis: float | Sequence[float] | None = None
    g_azimuth: Sequence[float | None] | float | None = None
    collection_angle: float | None = None
    mode: str | Sequence[str | None] | None = None
    polarity: str | None = None
    patterns: Patterns | None = None
    pattern_rotation: float | None = None
    points: Mapping[int | str, ArrayLike] | str | os.PathLike | None = None

    @property
    def orient_images(self) -> bool:
        """Whether they tell how the crystal lies in each recording, so that scans may be summed."""
        return self.g_azimuth is not None or self.patterns is not None


@dataclass(frozen=True, eq=False)
class Options:
    """How a series is reconstructed, by the arguments of these names."""

    roi: BaseROI | np.ndarray | None = None
    refine: bool | None = None
    microscope: DislocationNetwork | str | os.PathLike | None = None
    lines_without_depth: bool = False
    keep_look_alikes: bool = False
    foil_thickness: GivenThickness | None = None
    min_probability: float | None = None
    show_progressbar: bool = False
    device: str | None = None
    weights: str | os.PathLike | None = None

    def __post_init__(self) -> None:
        if self.min_probability is not None:
            check_probability(self.min_probability)
        if not isinstance(self.refine, bool | np.bool_ | None):
            raise TypeError(
                f"refine must be True, False or None, got {self.refine!r}. A region is a roi."
            )

    @property
    def thickness_nm(self) -> float | None:
        """The given thickness, without its error."""
        return None if self.foil_thickness is None else self.foil_thickness.value


def name_image_arguments(notes: OperatorNotes, options: Options) -> list[str]:
    """Return the names of the given arguments that only a series of images uses."""
    arguments = {
        "g_azimuth": notes.g_azimuth,
        "collection_angle": notes.collection_angle,
        "roi": options.roi,
        "mode": notes.mode,
        "polarity": notes.polarity,
        "refine": options.refine,
        "patterns": notes.patterns,
        "pattern_rotation": notes.pattern_rotation,
        "microscope": options.microscope,
        "points": notes.points,
        "lines_without_depth": options.lines_without_depth or None,
        "keep_look_alikes": options.keep_look_alikes or None,
    }
    return [name for name, value in arguments.items() if value is not None]
