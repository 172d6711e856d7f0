"""A scan behind two detectors that are being dragged: views of a thumbnail, or of all of it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.progress import follow_dask
from hyperspy_stereo.scan.calibration.scan_state import read
from hyperspy_stereo.scan.detectors import default_radius
from hyperspy_stereo.signals.steps.calibrating import clear_slit, line_of_detectors
from hyperspy_stereo.signals.steps.projecting import scan_rotation
from hyperspy_stereo.signals.steps.showing.display import displayed_views, pixel_scale
from hyperspy_stereo.widgets.detector_pair import LARGEST, DetectorPair, LiveViews
from hyperspy_stereo.widgets.stereo_explorer import StereoExplorer

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo
    from hyperspy_stereo.signals.stereo_pair import StereoPair

# Of a lazy scan this much is kept in memory: it is summed within a drag step on one core.
THUMBNAIL_BYTES = 128 * 2**20
THUMBNAIL_SIDE = 64


class LiveScan:
    """Views of a scan through any two detectors."""

    def __init__(
        self, signal: Diffraction4DStereo, rotation: float | None, show_progressbar: bool | None
    ) -> None:
        self.signal = signal
        self.rotation = rotation
        self._show = show_progressbar
        self._origin = np.zeros(2)
        self.step = 1
        self.thumbnail = self._thumbnail() if signal._lazy else signal
        self._latest: tuple[DetectorPair, StereoPair] | None = None

    @property
    def has_thumbnail(self) -> bool:
        """Whether quick views are coarser than whole ones."""
        return self.step > 1

    def quick(self, detectors: DetectorPair) -> LiveViews:
        """Views of what is in memory."""
        pair = self.thumbnail.virtual_stereo(
            positions=np.asarray(detectors.positions) - self._origin,
            radius=detectors.radius,
            rotation=self.rotation,
            show_progressbar=False,
        )
        return _views(pair, whole=not self.has_thumbnail)

    def whole(self, detectors: DetectorPair) -> LiveViews:
        """Views of the whole scan."""
        return _views(self.pair(detectors), whole=True)

    def pair(self, detectors: DetectorPair) -> StereoPair:
        """The result of the code of these detectors; computed once, and lazy where the scan is."""
        if self._latest is None or self._latest[0] != detectors:
            pair = self.signal.virtual_stereo(
                positions=detectors.positions,
                radius=detectors.radius,
                rotation=self.rotation,
                show_progressbar=self._show,
            )
            if pair._lazy:
                import dask.array as da

                # The pass over the data is made here; the two images are small.
                with follow_dask(self._show, 2.0):
                    pair.data = da.from_array(pair.data.compute(), chunks=pair.data.chunks)
            self._latest = detectors, pair
        return self._latest[1]

    def _thumbnail(self) -> Diffraction4DStereo:
        """Every n-th position of a lazy scan and the part of the pattern with the disc."""
        signal = self.signal
        disc = read(signal).disc
        width, height = signal.axes_manager.signal_shape
        # Room for the largest detectors on the rim, and for the descan.
        reach = (1 + LARGEST) * disc.radius + 4
        low = np.maximum(np.floor(np.subtract(disc.centre, reach)), 0).astype(int)
        high = np.minimum(np.ceil(np.add(disc.centre, reach)) + 1, (width, height)).astype(int)
        frame = float(np.prod(high - low)) * signal.data.dtype.itemsize
        columns, rows = signal.axes_manager.navigation_shape
        for_size = max(columns, rows) / THUMBNAIL_SIDE
        for_memory = (columns * rows * frame / THUMBNAIL_BYTES) ** 0.5
        # At least two positions along either side, so that it remains a scan.
        self.step = max(1, min(int(np.ceil(max(for_size, for_memory))), min(columns, rows) // 2))
        self._origin = low
        part = signal.inav[:: self.step, :: self.step]
        part = part.isig[int(low[0]) : int(high[0]), int(low[1]) : int(high[1])]
        part.compute(show_progressbar=self._show, close_file=False)
        return part


def explorer(
    signal: Diffraction4DStereo,
    radius: float | None,
    direction: str | float,
    rotation: float | None,
    show_progressbar: bool | None,
) -> StereoExplorer:
    """What ``interactive_stereo`` returns."""
    state = read(signal)
    scan_rotation(signal, rotation)  # fails, if it is unknown, before the passes over the data
    size = default_radius("pair", state.disc) if radius is None else radius
    size = real_number(size, "radius", "px")
    note, azimuth, offset = "", None, 0.0
    try:
        azimuth, offset = line_of_detectors(signal, direction, show_progressbar)
    except ValueError as error:
        if direction != "auto":
            raise
        note = str(error)  # why there is no Kikuchi line
    if azimuth is not None and direction == "auto" and radius is None:
        # Circles as large as the slits that show lines best, and as far from the Kikuchi line.
        slit = clear_slit(signal, (azimuth, offset), show_progressbar)
        offset, size = slit.offset, float(np.sqrt(np.prod(slit.semi_axes)))
    frame = tuple(signal.axes_manager.signal_shape[::-1])
    detectors = DetectorPair.opposite(state.disc, frame, size, azimuth, offset)
    scan = LiveScan(signal, rotation, show_progressbar)
    pattern = state.pattern if state.pattern is not None else signal.mean_pattern(show_progressbar)
    return StereoExplorer(detectors, scan, pattern, state.mrad_per_px, note)


def _views(pair: StereoPair, whole: bool) -> LiveViews:
    left, right = displayed_views(pair).astype(float)
    return LiveViews(left, right, pair.stereo_angle, *pixel_scale(pair), whole)
