"""Time series: the same views of each frame, detected, reconstructed and tracked."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from hyperspy.signals import BaseSignal
from tqdm import tqdm

from hyperspy_stereo.files.pictures import has_channels
from hyperspy_stereo.geometry.lengths import Length
from hyperspy_stereo.image.noise.film_frames import warn_of_film
from hyperspy_stereo.runtime.cluster import active_client, as_finished
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.progress import shows_progress
from hyperspy_stereo.runtime.warning_classes import RecordedWarning
from hyperspy_stereo.signals.view_stack import ViewStack
from hyperspy_stereo.tracking.time_series import TimeSeries

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.topology.results import ConditionRanking


def is_series(images: Sequence[Any]) -> bool:
    """Whether each of some images is a stack of frames."""
    return all(
        i.axes_manager.signal_dimension == 2 and i.axes_manager.navigation_size > 1
        if isinstance(i, BaseSignal)
        else getattr(i, "ndim", 2) == 3 and len(i) > 1 and not has_channels(i)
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
        raise ValueError(
            f"the time series have {sorted(counts)} frames: give as many of each view."
        )

    def frame(image: Any, number: int) -> Any:
        return image.inav[number] if isinstance(image, BaseSignal) else image[number]

    frames = [make(*(frame(i, number) for i in images)) for number in range(counts.pop())]
    series = hs.stack(frames, new_axis_name="time", stack_metadata=0, show_progressbar=False)
    if signals and signals[0].axes_manager.navigation_dimension == 1:
        known, time = signals[0].axes_manager.navigation_axes[0], series.axes_manager["time"]
        time.units = known.units
        if known.is_uniform:
            time.scale, time.offset = known.scale, known.offset
        else:
            time.convert_to_non_uniform_axis()
            series.axes_manager["time"].axis = known.axis
    return series


def for_each_frame(
    series: BaseSignal, step: Callable[[Any], Any], show_progressbar: bool | None
) -> TimeSeries:
    """Apply a step to each frame along the last navigation axis, on the active cluster if any."""
    *others, time = series.axes_manager.navigation_axes
    client = active_client()
    frames = (series.inav[(*[slice(None)] * len(others), n)] for n in range(time.size))
    if client is not None:
        frames = (_sendable(frame) for frame in frames)
    results = {}
    finished = as_finished(step, frames, client)
    for number, result in tqdm(
        finished, "frames", time.size, disable=not shows_progress(show_progressbar)
    ):
        if isinstance(result, Exception):
            result.add_note(f"This happened in frame {number} of the time series.")
            raise result
        results[number] = result
        if client is not None and hasattr(result, "provenance"):  # they were issued on the worker
            for message in result.provenance["Stereo"].get("warnings", []):
                report_doubt(f"Frame {number}: {message}", RecordedWarning)
    units = time.units if isinstance(time.units, str) else ""
    return TimeSeries([results[number] for number in range(time.size)], time.axis, units)


def _sendable(frame: BaseSignal) -> BaseSignal:
    """Return a frame that a worker can compute by itself; data held by the cluster are fetched."""
    from distributed import futures_of

    if frame._lazy and futures_of(frame.data):
        frame.compute(show_progressbar=False)
    return frame


def _detected(detect: Callable[[ViewStack], Any], views: ViewStack) -> Any:
    if views._lazy:  # one frame in memory, never all
        views.compute(show_progressbar=False)
    return detect(views)


class MapSeries:
    """Maps of lines or particles of a time series; each frame is detected on demand.

    Made by ``detect_dislocations()`` and ``detect_particles()`` of a time series of views: a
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
            self._last = number, _detected(self._detect, self._views.inav[:, number])
        return self._last[1]

    def __iter__(self) -> Iterator[Any]:
        return (self[frame] for frame in range(len(self)))

    def __repr__(self) -> str:
        return f"<MapSeries of {len(self)} frames of {self._views}>"

    def reconstruct(self, show_progressbar: bool | None = None, **settings: Any) -> TimeSeries:
        """Detect and reconstruct all frames: a ParticleCloud or a DislocationNetwork for each.

        With an active ``dask.distributed`` client, each frame is a job on its cluster.

        Parameters
        ----------
        show_progressbar : bool, optional
            By default HyperSpy's preference.
        **settings
            Of ``reconstruct()`` of a single map.
        """
        self._warn_of_frames()
        return self._for_each_frame(lambda maps: maps.reconstruct(**settings), show_progressbar)

    def measure(self, show_progressbar: bool | None = None, **settings: Any) -> TimeSeries:
        """Detect all frames and measure them in the plane; arguments as in :meth:`reconstruct`."""
        self._warn_of_frames()
        return self._for_each_frame(lambda maps: maps.measure(**settings), show_progressbar)

    def topology_score(
        self, *, tolerance: tuple[float, float] | None = None, show_progressbar: bool | None = None
    ) -> ConditionRanking:
        """Rank the frames by how well their lines reproduce; see `StereoPair.topology_score`."""
        from hyperspy_stereo.signals.steps.scoring.reproducing import score_series

        return score_series(self, tolerance, show_progressbar)

    def _warn_of_frames(self) -> None:
        """Name broken and repeated frames of a film in memory; a lazy one is read only once."""
        if self._views._lazy:
            return
        warn_of_film(self._views.data)

    def _for_each_frame(
        self, step: Callable[[Any], Any], show_progressbar: bool | None
    ) -> TimeSeries:
        detect = self._detect  # not the whole series: each task takes only its frame along
        return for_each_frame(
            self._views, lambda views: step(_detected(detect, views)), show_progressbar
        )

    def link(
        self, reach: Length | None = None, gap: int = 1, *, drift: bool = True
    ) -> pd.DataFrame:
        """Follow what the frames show, with one view in the plane: see `TimeSeries.link`."""
        results = self.measure() if self._views.n_views == 1 else self.reconstruct()
        return results.link(reach, gap, drift=drift)
