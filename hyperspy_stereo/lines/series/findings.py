"""What the images of a series show besides its lines, and which lines are more than lines."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from enum import IntEnum
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from hyperspy_stereo.geometry.polyline import arc_length

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

ALL_IMAGES = -1


class Kind(IntEnum):
    """What a finding is. The first ones resemble lines; their numbers are those of `Origin`."""

    FAULT_FRINGE = 1
    CURTAIN = 2
    PARTICLE = 3
    FRINGE = 4
    SEAM = 5
    FAULT = 6
    BOUNDARY = 7
    CONFIRMED_FAULT = 8
    MARKED = 9
    CLASSIFIED = 10

    @property
    def is_sheet(self) -> bool:
        """Whether it is a region, and no line that was set aside."""
        return self in (Kind.FAULT, Kind.CONFIRMED_FAULT, Kind.BOUNDARY)


PLURALS = {
    Kind.FAULT_FRINGE: "bands of fringes",
    Kind.CURTAIN: "curtains",
    Kind.PARTICLE: "particles or dots",
    Kind.FRINGE: "other fringes or edges",
    Kind.SEAM: "seams of the camera",
    Kind.FAULT: "stacking fault candidates",
    Kind.BOUNDARY: "boundaries",
    Kind.CONFIRMED_FAULT: "stacking faults",
    Kind.MARKED: "lines like those marked as false",
    Kind.CLASSIFIED: "other artefacts",
}


class Role(IntEnum):
    """What sets a line apart. An `UNORIENTED_LOOP` is one whose plane the images do not give."""

    LINE = 0
    PARTIAL = 1
    OTHER_GRAIN = 2
    LOOP = 3
    UNORIENTED_LOOP = 4

    @property
    def label(self) -> str:
        """The words for it in tables."""
        return "loop" if self in LOOPS else self.name.lower().replace("_", " ")


LOOPS = Role.LOOP, Role.UNORIENTED_LOOP
WITHOUT_VECTOR = {role: role.label for role in (Role.PARTIAL, Role.OTHER_GRAIN)}


class Finding(NamedTuple):
    """A line that was set aside, or the closed outline of a sheet.

    Attributes
    ----------
    points : (n, 3) ndarray
        Positions like ``points_in_scan``. The outline of a boundary runs clockwise for one who
        looks into the other grain.
    kind : Kind
        What it is.
    error : float
        Standard deviation of the depth of a line in px, or of the normal of a sheet in degrees.
        It is infinite without a depth.
    image : int
        Index of the only image that shows it, or `ALL_IMAGES`.
    """

    points: np.ndarray
    kind: Kind
    error: float
    image: int = ALL_IMAGES

    @property
    def area_vector(self) -> np.ndarray:
        """The normal (3,) of a sheet, times its area in px²."""
        return np.cross(self.points[:-1], self.points[1:]).sum(axis=0) / 2


def finding_arrays(findings: Sequence[Finding]) -> dict[str, np.ndarray]:
    """Return findings as the arrays of a file."""
    if not findings:
        return {}
    return {
        "points": np.vstack([each.points for each in findings]),
        "sizes": np.array([len(each.points) for each in findings]),
        "kinds": np.array([each.kind for each in findings], np.uint8),
        "precisions": 1 / np.array([each.error for each in findings]),  # text has no infinity
        "images": np.array([each.image for each in findings]),
    }


def findings_from_arrays(arrays: dict[str, np.ndarray]) -> tuple[Finding, ...]:
    """Undo `finding_arrays`, whose arrays a file has flattened."""
    if not arrays:
        return ()
    points = np.split(arrays["points"].reshape(-1, 3), arrays["sizes"].astype(int).cumsum()[:-1])
    errors = [1 / float(each) if each else np.inf for each in arrays["precisions"]]
    kinds = map(Kind, arrays["kinds"].astype(int).tolist())
    return tuple(
        map(Finding, points, kinds, errors, arrays["images"].astype(int).tolist(), strict=True)
    )


def stretch_findings(findings: Iterable[Finding], factor: float) -> tuple[Finding, ...]:
    """Return findings whose depths are multiplied by a factor."""
    return tuple(
        each._replace(
            points=each.points * (1, 1, factor),
            error=each.error * (1 if each.kind.is_sheet else factor),
        )
        for each in findings
    )


def list_set_aside(network: LineSet) -> list[Finding]:
    """Return the lines of the images that were not taken for dislocations."""
    findings = () if network.series is None else network.series._findings
    return [each for each in findings if not each.kind.is_sheet]


def measure_set_aside(network: LineSet) -> dict[Kind, float]:
    """Return the length of each kind that was set aside, in the unit of the network."""
    lengths: dict[Kind, float] = defaultdict(float)
    for finding in list_set_aside(network):
        lengths[finding.kind] += network.pixel_size * arc_length(finding.points)[-1]
    return dict(sorted(lengths.items()))


def list_sheets(network: LineSet) -> list[Finding]:
    """Return the fault candidates and the boundaries of a series."""
    findings = () if network.series is None else network.series._findings
    return [each for each in findings if each.kind.is_sheet]


def line_roles(network: LineSet) -> np.ndarray:
    """Return the `Role` (n_lines,) of each line."""
    if network.series is None or network.series._roles is None:
        return np.full(network.n_lines, Role.LINE)
    return network.series._roles[np.searchsorted(network.line_index, range(network.n_lines))]


def measure_fraction_aside(network: LineSet) -> float:
    """Return the fraction of all traced length that was set aside."""
    length = sum(measure_set_aside(network).values())
    return length / (length + network.total_length)
