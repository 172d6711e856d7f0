"""Which frames of a film are blank or unfinished, and whether frames share their noise."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from itertools import takewhile
from typing import NamedTuple

import numpy as np
from scipy import fft

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

MIN_BRIGHTNESS = 0.3  # of a frame or a tile, over its median in time
N_TILES = 8  # along each side
MIN_LOST_FRACTION = 0.03  # of the rows or columns, that an unfinished frame has without any signal
NOISE_SIDE_PX = 128  # of the part in which the noise of two frames is compared
MIN_NOISE_FREQUENCY = 0.38  # cycles per px along both axes; a specimen has no detail so fine
MIN_LAGS, MAX_LAG = 3, 12  # frames
FREQUENCIES_PER_SAMPLE = 8  # that are not independent, by the window and by symmetry
MIN_SIGMAS = 4.0  # of the correlation of neighbouring frames
MIN_CORRELATION = 0.1  # of the noise of two frames that are not independent


class FrameSurvey(NamedTuple):
    """The state of the frames of a film.

    Attributes
    ----------
    is_whole : (frames,) bool ndarray
        False for a frame that is blank or unfinished.
    lag : int
        Distance from which the noise of two frames is independent.
    redundancy : float
        Number of frames that tell as much as one independent frame.
    """

    is_whole: np.ndarray
    lag: int = 1
    redundancy: float = 1.0


class FrameStatistics(NamedTuple):
    """What one reading of a film keeps of each frame.

    Attributes
    ----------
    tile_means : (frames, tiles) ndarray
        Mean value of each tile.
    is_finished : (frames,) bool ndarray
        False for a frame with unusually many constant rows or columns.
    noise_differences : (frames, MAX_LAG) ndarray
        Squared difference of the finest spatial frequencies from those of each earlier frame.
    n_frequencies : int
        Number of these frequencies.
    """

    tile_means: np.ndarray
    is_finished: np.ndarray
    noise_differences: np.ndarray
    n_frequencies: int

    def survey(self, is_bright_field: bool) -> FrameSurvey:
        """Judge the frames; only in a bright field does a dark part mean lost electrons."""
        levels = self.tile_means if is_bright_field else self.tile_means.mean(axis=1, keepdims=True)
        medians = np.median(levels, axis=0)
        is_lit = medians > MIN_BRIGHTNESS * np.abs(levels).mean()
        is_whole = self.is_finished & (levels >= MIN_BRIGHTNESS * medians)[:, is_lit].all(axis=1)
        if not is_whole.any():  # then no frame is the odd one
            is_whole[:] = True
        redundancy = _measure_redundancy(self.noise_differences, is_whole, self.n_frequencies)
        return FrameSurvey(is_whole, *redundancy)


def measure_frames(frames: Iterable[np.ndarray]) -> FrameStatistics:
    """Return the statistics of frames, which are read once and not kept."""
    tiles, n_constant, differences = [], [], []
    earlier: deque[np.ndarray] = deque(maxlen=MAX_LAG)
    for frame in frames:
        tiles.append(_average_tiles(frame))
        n_constant.append([np.count_nonzero(np.ptp(frame, axis=axis) == 0) for axis in (1, 0)])
        noise = _sample_noise(frame)
        of_lags = [np.sum(np.abs(noise - other) ** 2) for other in earlier]
        differences.append(np.pad(of_lags, (0, MAX_LAG - len(of_lags)), constant_values=np.nan))
        earlier.appendleft(noise)

    medians = np.median(n_constant, axis=0)
    limits = medians + 3 * np.sqrt(medians) + MIN_LOST_FRACTION * np.array(frame.shape)
    is_finished = (n_constant <= limits).all(axis=1)
    return FrameStatistics(np.array(tiles), is_finished, np.array(differences), max(len(noise), 1))


def survey_frames(frames: Iterable[np.ndarray], is_bright_field: bool) -> FrameSurvey:
    """Find the broken frames of a film, and the noise that its frames share."""
    return measure_frames(frames).survey(is_bright_field)


def _average_tiles(frame: np.ndarray) -> np.ndarray:
    strips = np.array_split(frame, min(N_TILES, len(frame)))
    n_columns = min(N_TILES, frame.shape[1])
    return np.array(
        [tile.mean() for strip in strips for tile in np.array_split(strip, n_columns, 1)]
    )


def _sample_noise(frame: np.ndarray) -> np.ndarray:
    """Return the finest spatial frequencies of the middle of a frame."""
    top, left = (max(size - NOISE_SIDE_PX, 0) // 2 for size in frame.shape)
    part = frame[top : top + NOISE_SIDE_PX, left : left + NOISE_SIDE_PX].astype(np.float32)
    window = np.outer(*(np.hanning(size + 2)[1:-1] for size in part.shape))
    rows, columns = (np.abs(fft.fftfreq(size)) > MIN_NOISE_FREQUENCY for size in part.shape)
    return np.asarray(fft.fft2((part - part.mean()) * window)[np.ix_(rows, columns)]).ravel()


def _measure_redundancy(
    differences: np.ndarray, is_whole: np.ndarray, n_frequencies: int
) -> tuple[int, float]:
    """Return lag and redundancy from the squared differences (frames, lags) to earlier frames."""
    by_lag = [
        differences[lag:, lag - 1][is_whole[lag:] & is_whole[:-lag]]
        for lag in range(1, min(MAX_LAG, len(is_whole) - 1) + 1)
    ]
    by_lag = list(takewhile(len, by_lag))
    if len(by_lag) < MIN_LAGS:
        return 1, 1.0
    plateau = np.concatenate(by_lag[len(by_lag) // 2 :]).mean()
    if not plateau > 0:
        return 1, 1.0
    correlations = 1 - np.array([each.mean() for each in by_lag]) / plateau
    error = np.sqrt(FREQUENCIES_PER_SAMPLE / (n_frequencies * len(by_lag[0])))
    if correlations[0] < MIN_SIGMAS * error:
        return 1, 1.0
    lag = 1 + int(np.argmax(correlations < MIN_CORRELATION))
    return lag, float(1 + 2 * correlations[: lag - 1].sum())


def warn_of_film(film: np.ndarray) -> None:
    """Name the broken and the repeated frames of a film of views (T, V, H, W)."""
    of_views = np.moveaxis(film, 1, 0)
    surveys = [survey_frames(frames, is_bright_field=False) for frames in of_views]
    if len(broken := np.flatnonzero(~np.all([each.is_whole for each in surveys], axis=0))):
        report_doubt(
            f"These frames are blank, dark or unfinished: frame {', '.join(map(str, broken))}. "
            "What they lack is missing from their results; link() steps over `gap` frames.",
            ImageQualityWarning,
        )
    if (redundancy := min(each.redundancy for each in surveys)) > 1:
        report_doubt(
            f"The frames are not independent: {redundancy:.1f} of them share the noise of one, "
            "as repeated or averaged frames do. Speeds between neighbouring frames are then "
            f"wrong: take the recorded frames, as by inav[:, ::{surveys[0].lag}].",
            ImageQualityWarning,
        )
