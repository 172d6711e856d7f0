"""Two virtual detectors on the bright-field disc, as a user moves them: rules, warnings, code."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.scan.detectors import layout_positions
from hyperspy_stereo.scan.disc import Disc

# Radius of the largest detectors, as a fraction of the disc's.
LARGEST = 0.6


@dataclass(frozen=True)
class LiveViews:
    """What two detectors see.

    Attributes
    ----------
    left, right : numpy.ndarray
        (H, W), the parallax along rows; NaN outside the scan.
    stereo_angle : float
        Degrees, from what the detectors actually see of the disc.
    pixel_size, units : float, str
        Of the views.
    whole : bool
        False for a thumbnail of the scan.
    """

    left: np.ndarray
    right: np.ndarray
    stereo_angle: float
    pixel_size: float = 1.0
    units: str = "px"
    whole: bool = True

    @property
    def angle_text(self) -> str:
        """The stereo angle in degrees and mrad."""
        return f"{self.stereo_angle:.2f}° = {np.deg2rad(self.stereo_angle) * 1000:.1f} mrad"


@dataclass(frozen=True)
class DetectorPair:
    """Two circular detectors on a disc, and the rules that hold while they are moved.

    It is immutable: methods that move or resize the detectors return a new pair.

    Attributes
    ----------
    disc : Disc
        Bright-field disc, px.
    frame : (int, int)
        (H, W) of the patterns.
    positions : ((float, float), (float, float))
        Centres (x, y) of the left and the right detector, px.
    radius : float
        Of both, px.
    azimuth : float, optional
        Of the Kikuchi line, degrees in detector axes; None where it is not known.
    offset : float
        Of the Kikuchi line from the disc's centre along its normal (-sin, cos), px.
    snap : bool
        Keep the detectors on the Kikuchi line.
    linked : bool
        Keep them opposite each other: about the disc's centre, or, on the Kikuchi line, about the
        point of the line nearest to it.

    Examples
    --------
    >>> disc = Disc((32.0, 32.0), 20.0, 0.5)
    >>> pair = DetectorPair.opposite(disc, (64, 64), radius=6.0, azimuth=0.0)
    >>> pair.moved(0, (40.0, 37.0)).positions
    ((40.0, 32.0), (24.0, 32.0))
    """

    disc: Disc
    frame: tuple[int, int]
    positions: tuple[tuple[float, float], tuple[float, float]]
    radius: float
    azimuth: float | None = None
    offset: float = 0.0
    snap: bool = False
    linked: bool = True

    @classmethod
    def opposite(
        cls,
        disc: Disc,
        frame: tuple[int, int],
        radius: float,
        azimuth: float | None = None,
        offset: float = 0.0,
    ) -> DetectorPair:
        """Two linked detectors as far apart as the disc allows, on the Kikuchi line if known.

        Without an azimuth they lie along x.

        Raises
        ------
        ValueError
            If the detectors do not fit into the disc.
        """
        direction = 0.0 if azimuth is None else azimuth
        centres = layout_positions("pair", disc, direction, radius, 2, offset)
        known = azimuth is not None
        pair = cls(disc, frame, _rounded(centres), radius, azimuth, offset, snap=known)
        return pair.with_radius(radius)

    @property
    def limits(self) -> tuple[float, float]:
        """Smallest and largest radius that makes sense, px."""
        return min(1.0, 0.05 * self.disc.radius), LARGEST * self.disc.radius

    def moved(self, which: int, to: ArrayLike) -> DetectorPair:
        """Drag one detector; nothing moves if the two would coincide.

        Parameters
        ----------
        which : {0, 1}
            The left or the right one.
        to : (x, y)
            px; its centre stays inside the disc and the frame.
        """
        both = self._both(*((to, None) if which == 0 else (None, to)))
        return self if _coincide(both) else replace(self, positions=both)

    def placed(self, left: ArrayLike | None = None, right: ArrayLike | None = None) -> DetectorPair:
        """Put one detector, or both at once, at new positions.

        Parameters
        ----------
        left, right : (x, y), optional
            px. If the two are linked, the right one decides.

        Raises
        ------
        ValueError
            If the two would coincide.
        """
        both = self._both(left, right)
        if _coincide(both):
            raise ValueError(
                f"The detectors would lie at {both[0]} and {both[1]} px, and see the same view: "
                "give positions at least 2 px apart."
            )
        return replace(self, positions=both)

    def _both(self, left: ArrayLike | None = None, right: ArrayLike | None = None) -> tuple:
        """Positions after one detector or both were put somewhere, under the rules."""
        positions = [
            np.asarray(old) if to is None else self._allowed(_position(to))
            for old, to in zip(self.positions, (left, right), strict=True)
        ]
        if self.linked:
            leads = 0 if right is None else 1
            positions[1 - leads] = self._allowed(2 * self._pivot - positions[leads])
        return _rounded(positions)

    def with_radius(self, radius: float) -> DetectorPair:
        """The pair with detectors of another size, within `limits`."""
        low, high = self.limits
        return replace(self, radius=round(float(np.clip(radius, low, high)), 2))

    def with_rules(self, snap: bool | None = None, linked: bool | None = None) -> DetectorPair:
        """Change `snap` or `linked` (None keeps them); the detectors move as the rules require.

        Raises
        ------
        ValueError
            If there is no Kikuchi line to snap to.
        """
        snap = self.snap if snap is None else bool(snap)
        if snap and self.azimuth is None:
            raise ValueError(
                "The Kikuchi line of this scan is not known: call s.calibrate_kikuchi(), or give "
                "direction=... in degrees."
            )
        pair = replace(self, snap=snap, linked=self.linked if linked is None else bool(linked))
        return pair.moved(0, pair.positions[0]).moved(1, pair.positions[1])

    def at(self, point: ArrayLike) -> int | None:
        """Which detector lies under a point, the nearer one where both do, or None."""
        distance = np.hypot(*(np.asarray(self.positions) - np.asarray(point, dtype=float)).T)
        nearest = int(np.argmin(distance))
        # Small detectors can be grabbed from a little outside.
        return nearest if distance[nearest] <= max(self.radius, 0.08 * self.disc.radius) else None

    def line(self) -> np.ndarray | None:
        """Ends of the Kikuchi line's piece inside the disc, (2, 2) px, or None."""
        reach = self.disc.radius**2 - self.offset**2
        if self.azimuth is None or reach <= 0:
            return None
        along, across = self._axes
        foot = np.asarray(self.disc.centre, dtype=float) + self.offset * across
        return foot + np.sqrt(reach) * np.stack([-along, along])

    @property
    def outside(self) -> tuple[float, float]:
        """Fraction of either detector's area outside the disc."""
        distance = np.hypot(*(np.asarray(self.positions) - self.disc.centre).T)
        left, right = (fraction_outside(d, self.radius, self.disc.radius) for d in distance)
        return left, right

    @property
    def leaving(self) -> tuple[bool, bool]:
        """Whether either detector leaves the disc by more than the rounding of its position."""
        left, right = self.outside
        return left > 0.01, right > 0.01

    def warnings(self) -> list[str]:
        """Warnings about the views through these detectors."""
        found = []
        for name, fraction, leaves in zip(
            ("left", "right"), self.outside, self.leaving, strict=True
        ):
            if leaves:
                found.append(
                    f"The {name} detector leaves the disc: {fraction:.0%} of it sees no bright "
                    "field. Its view is darker, and less inclined than its centre suggests."
                )
        between = np.subtract(*self.positions)
        if np.hypot(*between) < 2 * self.radius:
            found.append(
                "The detectors overlap: the two views share electrons, so that their noise and "
                "part of their contrast are the same."
            )
        if self.azimuth is not None:
            across = abs(float(between @ self._axes[1]))
            # The half width of the band layout: contrasts differ beyond it.
            if across > 0.15 * self.disc.radius:
                found.append(
                    f"The detectors lie {across:.1f} px apart across the Kikuchi line: they see "
                    "different diffraction conditions, and lines may look different in the two "
                    "views."
                )
        return found

    def code(self, name: str = "s", rotation: float | None = None) -> str:
        """The line of Python that makes the pair of views.

        Parameters
        ----------
        name : str
            Of the scan's variable.
        rotation : float, optional
            The scan rotation where it is not the calibrated one, degrees.
        """
        positions = [list(position) for position in self.positions]
        extra = "" if rotation is None else f", rotation={float(rotation)!r}"
        return f"pair = {name}.virtual_stereo(positions={positions}, radius={self.radius!r}{extra})"

    @property
    def _axes(self) -> np.ndarray:
        """Unit vectors along the Kikuchi line and across it."""
        angle = np.deg2rad(0.0 if self.azimuth is None else self.azimuth)
        return np.array([[np.cos(angle), np.sin(angle)], [-np.sin(angle), np.cos(angle)]])

    @property
    def _pivot(self) -> np.ndarray:
        centre = np.asarray(self.disc.centre, dtype=float)
        return centre + self.offset * self._axes[1] if self.snap else centre

    def _allowed(self, position: np.ndarray) -> np.ndarray:
        """The nearest position where the centre of a detector may lie."""
        big, centre = self.disc.radius, np.asarray(self.disc.centre, dtype=float)
        if self.snap:
            reach = np.sqrt(max(big**2 - self.offset**2, 0.0))
            along = float(np.clip((position - self._pivot) @ self._axes[0], -reach, reach))
            position = self._pivot + along * self._axes[0]
        else:
            distance = float(np.hypot(*(position - centre)))
            position = centre + (position - centre) * min(1.0, big / max(distance, 1e-12))
        return np.clip(position, 0, np.array(self.frame[::-1]) - 1)


def fraction_outside(distance: float, small: float, big: float) -> float:
    """Fraction of a circle's area that lies outside another, larger circle."""
    if distance + small <= big:
        return 0.0
    if distance >= big + small:
        return 1.0
    # Two circular segments on either side of the common chord.
    to_small = (distance**2 + small**2 - big**2) / (2 * distance)
    to_big = distance - to_small
    common = sum(
        r**2 * np.arccos(np.clip(d / r, -1, 1)) - d * np.sqrt(max(r**2 - d**2, 0.0))
        for r, d in ((small, to_small), (big, to_big))
    )
    return float(np.clip(1 - common / (np.pi * small**2), 0, 1))


def _position(to: ArrayLike) -> np.ndarray:
    """A validated position (x, y)."""
    try:
        position = np.asarray(to, dtype=float)
    except (TypeError, ValueError) as error:
        raise TypeError(f"a position is two numbers (x, y) in px; {to!r} was given.") from error
    if position.shape != (2,) or not np.isfinite(position).all():
        raise ValueError(f"a position is two finite numbers (x, y) in px; {to!r} was given.")
    return position


def _coincide(positions: tuple) -> bool:
    """Whether two detectors are less than 2 px apart."""
    return bool(np.hypot(*np.subtract(*positions)) < 2)


def _rounded(positions) -> tuple[tuple[float, float], tuple[float, float]]:
    """Rounded to 0.01 px, as in the printed code, so that this reproduces the pair shown."""
    left, right = ((round(float(x), 2), round(float(y), 2)) for x, y in positions)
    return left, right
