"""Results of the frames of a series, and the tracks through them."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.geometry.lengths import Length, as_lengths
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning

if TYPE_CHECKING:
    import pandas as pd

DRIFTS = "drift_x", "drift_y", "drift_z"


class TimeSeries(Sequence[Any]):
    """Particles or lines in 3D, for each frame of a time series.

    Parameters
    ----------
    results : sequence of ParticleCloud or of DislocationNetwork
        One for each frame.
    times : array-like, optional
        Of the frames; their numbers by default.
    units : str
        Of the times.

    Examples
    --------
    >>> from hyperspy_stereo import ParticleCloud
    >>> frames = [ParticleCloud([[0, 0, 0], [9 - t, 0, 3], [0, 9, 5]]) for t in range(3)]
    >>> tracks = TimeSeries(frames).link()
    >>> tracks[tracks.particle == 1][["frame", "x"]].to_numpy().tolist()
    [[0.0, 9.0], [1.0, 8.0], [2.0, 7.0]]
    """

    def __init__(self, results: Sequence[Any], times: Any = None, units: str = "frame") -> None:
        self.results = list(results)
        given = np.arange(len(self.results)) if times is None else times
        self.times = np.asarray(given, float)
        self.units = units or "frame"
        if len(self.times) != len(self.results):
            raise ValueError(f"{len(self.results)} frames, but {len(self.times)} times.")

    def __len__(self) -> int:
        return len(self.results)

    def __getitem__(self, frame: Any) -> Any:
        if isinstance(frame, slice):
            return TimeSeries(self.results[frame], self.times[frame], self.units)
        return self.results[frame]

    def __repr__(self) -> str:
        kind = type(self.results[0]).__name__ if self.results else "result"
        return f"<TimeSeries of {len(self)} frames, a {kind} each>"

    def link(
        self, reach: Length | None = None, gap: int = 1, *, drift: bool = True
    ) -> pd.DataFrame:
        """Follow particles or lines from frame to frame.

        The common movement of particles (drift of the specimen, change of focus) is removed first.
        So is that of lines, if most of them rest in the specimen, and these are three or more that
        are not parallel; else the texture gives the drift. Lines that move together over no texture
        get no speed. The columns `drift_x`, `drift_y` and `drift_z` say what was removed.

        Parameters
        ----------
        reach : length, optional
            Farthest that one moves between two frames, in the unit of the images. By default the
            median distance between neighbouring particles, or 20 px for lines.
        gap : int
            Frames in which one may be missing.
        drift : bool
            With False, the common movement of lines is not removed, as in aligned frames.

        Returns
        -------
        pandas.DataFrame
            A row for each particle or line of each frame: its number (`particle` or `line`, the
            same in all frames), `frame`, `time`, `row` (its index in the result of that frame),
            `born` and `died` (its first and last frame). Of particles x, y, z without the drift,
            their sigma, radius and the `speed`; ``x + drift_x`` is the position in the frame. Of
            lines `length`, `swept` (area in space since it was last seen, to whichever side),
            `speed` (that area over the time, and over the length that both frames show) and
            `swept_in_image`. Noise of the depths adds to the first two.

        Raises
        ------
        ValueError
            If there are no frames, or a number is out of range.
        """
        import pandas as pd

        if not self.results:
            raise ValueError("there are no frames to link.")
        reach = as_lengths(reach, "reach", self.results[0].units)
        if reach is not None and not reach > 0:
            raise ValueError(f"reach is a distance above 0; {reach!r} was given.")
        particles = hasattr(self.results[0], "radius")
        if not particles and not hasattr(self.results[0], "points"):
            raise ValueError(
                "Lines are linked in space, which takes two views of each frame. Of a time series "
                "of one view, measure() gives length and density frame by frame."
            )
        if particles and not drift:
            raise ValueError(
                "drift=False is for lines. For particles, add drift_x to x, and so on."
            )
        columns = self._particles(reach, gap) if particles else self._lines(reach, gap, drift)
        name = "particle" if particles else "line"
        table = pd.concat(map(pd.DataFrame, columns))
        table = table.sort_values([name, "frame"], ignore_index=True)
        frames = table.groupby(name).frame
        table["born"], table["died"] = frames.transform("min"), frames.transform("max")
        since = table.groupby(name).time.diff()
        if particles:
            steps = table.groupby(name)[["x", "y", "z"]].diff()
            table["speed"] = np.sqrt((steps**2).sum(axis=1, min_count=3)) / since
        else:
            table["speed"] = table.pop("moved") / since
        table.attrs = {"units": self.results[0].units, "time_units": self.units}
        return table

    def _particles(self, reach: float | None, gap: int) -> Iterator[dict[str, Any]]:
        """Columns of the table of each frame."""
        from hyperspy_stereo.tracking.particles import link_points

        points, sigmas = [c.points for c in self.results], [c.sigma for c in self.results]
        numbers, drift = link_points(points, sigmas, reach, gap)
        for frame, cloud in enumerate(self.results):
            drifts = dict(zip(DRIFTS, drift[frame], strict=True))
            names = ("x", "y", "z", "sigma_x", "sigma_y", "sigma_z", "radius")
            values = (*(cloud.points - drift[frame]).T, *cloud.sigma.T, cloud.radius)
            yield {
                "particle": numbers[frame],
                "frame": frame,
                "time": self.times[frame],
                **dict(zip(names, values, strict=True)),
                "row": np.arange(len(cloud)),
                **drifts,
            }

    def _lines(self, reach: float | None, gap: int, has_drift: bool) -> Iterator[dict[str, Any]]:
        """Columns of the table of each frame."""
        from hyperspy_stereo.tracking.line_drift import measure_line_drift
        from hyperspy_stereo.tracking.lines import link_lines, swept_ribbon

        pixel = self.results[0].pixel_size
        lines = [[line / pixel for line in network.lines] for network in self.results]
        drift, is_known = np.zeros((len(lines), 3)), np.ones(len(lines), bool)
        if has_drift:
            drift, is_known = measure_line_drift(
                lines, [each.source_images for each in self.results]
            )
        if not is_known.all():
            report_doubt(
                "The lines move together and are nearly parallel, and no texture tells drift from "
                f"glide. So {np.count_nonzero(~is_known)} frames have no speed. If the specimen "
                "rests, or the frames are aligned, give link(drift=False).",
                AlignmentWarning,
            )
        lines = [
            [line - shift for line in frame] for frame, shift in zip(lines, drift, strict=True)
        ]
        in_image = [[line[:, :2] for line in frame] for frame in lines]
        numbers, projected = link_lines(in_image, 20.0 if reach is None else reach / pixel, gap)
        last_seen: dict[int, np.ndarray] = {}
        for frame, network in enumerate(self.results):
            area, length = np.full((2, network.n_lines), np.nan)
            for row, (number, line) in enumerate(zip(numbers[frame], lines[frame], strict=True)):
                if number in last_seen and is_known[frame]:
                    area[row], length[row] = swept_ribbon(last_seen[number], line)
                last_seen[number] = line
            yield {
                "frame": frame,
                "time": self.times[frame],
                "row": np.arange(network.n_lines),
                "line": numbers[frame],
                "length": network.line_lengths,
                "swept": area * pixel**2,
                "swept_in_image": projected[frame] * (pixel**2 if is_known[frame] else np.nan),
                "moved": area / np.where(length > 0, length, np.nan) * pixel,
                **dict(zip(DRIFTS, pixel * drift[frame], strict=True)),
            }

    def save_film(self, path: str | os.PathLike, seconds: float = 0.3, link: bool = True) -> Path:
        """Write the time series as an animated GIF, seen along the beam.

        Colours show depths, on one scale for all frames; numbers are those of :meth:`link`.

        Parameters
        ----------
        path : str or path
            Ending in ``.gif``.
        seconds : float
            For each frame.
        link : bool
            Write the numbers.
        """
        from hyperspy_stereo.plotting.film import film, frame_drawings

        return film(frame_drawings(self, self.link() if link else None), path, seconds)
