"""Time series: the same views of each frame, detected, reconstructed and tracked."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import BaseSignal
from tqdm.auto import tqdm

from hyperspy_stereo.signals import checks as _checks
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    import pandas as pd


def is_series(images: Sequence[Any]) -> bool:
    """Whether each of some images is a stack of frames."""
    return all(
        i.axes_manager.signal_dimension == 2 and i.axes_manager.navigation_size > 1
        if isinstance(i, BaseSignal)
        else getattr(i, "ndim", 2) == 3 and len(i) > 1
        for i in images
    )


def over_time(make: Callable[..., ViewStack], images: Sequence[Any]) -> ViewStack:
    """Make the views of each frame, and stack them along time."""
    import hyperspy.api as hs

    signals = [i for i in images if isinstance(i, BaseSignal)]
    counts = {
        i.axes_manager.navigation_size if isinstance(i, BaseSignal) else len(i) for i in images
    }
    if len(counts) > 1:
        raise ValueError(f"the series have {sorted(counts)} frames: give as many of each view.")

    def frame(image: Any, number: int) -> Any:
        return image.inav[number] if isinstance(image, BaseSignal) else image[number]

    frames = [make(*(frame(i, number) for i in images)) for number in range(counts.pop())]
    series = hs.stack(frames, new_axis_name="time", show_progressbar=False)
    if signals and signals[0].axes_manager.navigation_dimension == 1:
        known, time = signals[0].axes_manager.navigation_axes[0], series.axes_manager["time"]
        time.scale, time.offset, time.units = known.scale, known.offset, known.units
    return series


class MapSeries:
    """Maps of lines or particles of a series; each frame is detected on demand.

    Made by ``detect_dislocations()`` and ``detect_particles()`` of a series of views: a
    `StereoPair` with a navigation axis for the time besides that of the views. ``maps[3]`` is the
    map of the fourth frame.
    """

    def __init__(self, views: ViewStack, detect: Callable[[ViewStack], Any]) -> None:
        self._views, self._detect = views, detect
        self._last: tuple[int, Any] = (-1, None)

    def __len__(self) -> int:
        return int(self._views.axes_manager.navigation_shape[1])

    def __getitem__(self, frame: int) -> Any:
        number = range(len(self))[frame]
        if self._last[0] != number:
            views = self._views.inav[:, number]
            if views._lazy:  # one frame in memory, never all
                views.compute(show_progressbar=False)
            self._last = number, self._detect(views)
        return self._last[1]

    def __iter__(self) -> Iterator[Any]:
        return (self[frame] for frame in range(len(self)))

    def __repr__(self) -> str:
        return f"<MapSeries of {len(self)} frames of {self._views}>"

    def reconstruct(self, show_progressbar: bool | None = None, **settings: Any) -> TimeSeries:
        """Detect and reconstruct all frames: a ParticleCloud or a DislocationNetwork for each.

        Parameters
        ----------
        show_progressbar : bool, optional
            By default HyperSpy's preference.
        **settings
            Of ``reconstruct()`` of a single map.
        """
        hidden = not _checks.wanted(show_progressbar)
        time = self._views.axes_manager.navigation_axes[1]
        frames = tqdm(self, "frames", len(self), disable=hidden)
        results = [maps.reconstruct(**settings) for maps in frames]
        return TimeSeries(results, time.axis, time.units if isinstance(time.units, str) else "")

    def link(self, reach: float | None = None, gap: int = 1) -> pd.DataFrame:
        """Reconstruct all frames and follow what they show: see `TimeSeries.link`."""
        return self.reconstruct().link(reach, gap)


class TimeSeries(Sequence[Any]):
    """Particles or lines in 3D, for each frame of a series.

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

    def link(self, reach: float | None = None, gap: int = 1) -> pd.DataFrame:
        """Follow particles or lines from frame to frame.

        The common movement of particles (drift of the specimen, change of focus) is removed first.

        Parameters
        ----------
        reach : float, optional
            Farthest that one moves between two frames, in the unit of the images. By default the
            median distance between neighbouring particles, or 20 px for lines.
        gap : int
            Frames in which one may be missing.

        Returns
        -------
        pandas.DataFrame
            A row for each particle or line of each frame: its number (`particle` or `line`, the
            same in all frames), `frame`, `time`, `row` (its index in the result of that frame),
            `born` and `died` (its first and last frame). Of particles x, y, z without the drift,
            their sigma, radius and the `speed`; of lines `length`, `swept` (area in space since it
            was last seen, to whichever side), `speed` (that area over the time, and over the length
            that both frames show) and `swept_in_image`. Noise of the depths adds to the first two.

        Raises
        ------
        ValueError
            If there are no frames, or a number is out of range.
        """
        import pandas as pd

        if not self.results:
            raise ValueError("there are no frames to link.")
        if reach is not None and not reach > 0:
            raise ValueError(f"reach is a distance above 0; {reach!r} was given.")
        particles = hasattr(self.results[0], "radius")
        columns = (self._particles if particles else self._lines)(reach, gap)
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
        from hyperspy_stereo.particles.linking import link_points

        points, sigmas = [c.points for c in self.results], [c.sigma for c in self.results]
        numbers, drift = link_points(points, sigmas, reach, gap)
        for frame, cloud in enumerate(self.results):
            names = ("x", "y", "z", "sigma_x", "sigma_y", "sigma_z", "radius")
            values = (*(cloud.points - drift[frame]).T, *cloud.sigma.T, cloud.radius)
            yield {
                "particle": numbers[frame],
                "frame": frame,
                "time": self.times[frame],
                **dict(zip(names, values, strict=True)),
                "row": np.arange(len(cloud)),
            }

    def _lines(self, reach: float | None, gap: int) -> Iterator[dict[str, Any]]:
        """Columns of the table of each frame."""
        from hyperspy_stereo.lines.linking import link_lines, swept_ribbon

        pixel = self.results[0].pixel_size
        lines = [[line / pixel for line in network.lines] for network in self.results]
        in_image = [[line[:, :2] for line in frame] for frame in lines]
        numbers, projected = link_lines(in_image, 20.0 if reach is None else reach / pixel, gap)
        last_seen: dict[int, np.ndarray] = {}
        for frame, network in enumerate(self.results):
            area, length = np.full((2, network.n_lines), np.nan)
            for row, (number, line) in enumerate(zip(numbers[frame], lines[frame], strict=True)):
                if number in last_seen:
                    area[row], length[row] = swept_ribbon(last_seen[number], line)
                last_seen[number] = line
            yield {
                "frame": frame,
                "time": self.times[frame],
                "row": np.arange(network.n_lines),
                "line": numbers[frame],
                "length": network.line_lengths,
                "swept": area * pixel**2,
                "swept_in_image": projected[frame] * pixel**2,
                "moved": area / np.where(length > 0, length, np.nan) * pixel,
            }

    def save_film(self, path: str | os.PathLike, seconds: float = 0.3, link: bool = True) -> Path:
        """Write the series as an animated GIF, seen along the beam.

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
