"""Images in which every column of atoms is a spot, and the step to their positions."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import compress

import numpy as np
from hyperspy.signals import LazySignal2D, Signal2D
from tqdm import tqdm

from hyperspy_stereo._version import __version__
from hyperspy_stereo.columns.dark_field.finder import find_by_fit
from hyperspy_stereo.columns.frames.doubts import warn_of_columns, warn_of_frames
from hyperspy_stereo.columns.frames.frame_sums import choose_frames_to_add
from hyperspy_stereo.columns.frames.image_kind import choose_mode, finite_window
from hyperspy_stereo.columns.neural_finder import find_by_network
from hyperspy_stereo.columns.phase_contrast.pooling import pool_frames
from hyperspy_stereo.files.axes import angstrom_per_unit
from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.image.inputs.checks import finite_image, has_contrast, image_array
from hyperspy_stereo.image.inputs.limits import check_size
from hyperspy_stereo.image.noise.film_frames import FrameSurvey, measure_frames
from hyperspy_stereo.runtime.doubt_records import records_doubts
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.progress import shows_progress
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning, RecordedWarning
from hyperspy_stereo.scan.regions import Regions
from hyperspy_stereo.signals.column_map import ColumnMap, LazyColumnMap, frame_of
from hyperspy_stereo.signals.saving import SafeSaving
from hyperspy_stereo.signals.steps.regions import texture_regions

#: Kinds of image that `detect_columns` accepts.
MODES = ("auto", "HAADF", "HRTEM")
#: Largest pixel in which single columns can be seen, Angstrom.
COARSEST = 1.0


class AtomicImage(SafeSaving, Signal2D):
    """One high-resolution image, or a time series of them (navigation axis).

    Frames of a time series must show the particle at one position: align them first, for example by
    HyperSpy's ``align2D()``.

    Examples
    --------
    >>> from hyperspy_stereo.datasets import example_atoms
    >>> example_atoms("HAADF")[0].detect_columns()
    <ColumnMap, title: platinum, dimensions: (|88, 88)>
    """

    _signal_type = "AtomicImage"
    _alias_signal_types = ["atomic_image"]  # noqa: RUF012 (HyperSpy's own form)

    @records_doubts("detect_columns", replaces=True)
    def detect_columns(
        self,
        mode: str = "auto",
        add: int | None = None,
        show_progressbar: bool | None = None,
        *,
        spacing: Length | None = None,
    ) -> ColumnMap:
        """Find the atomic columns.

        Columns of an annular dark-field (HAADF) image are fitted together as Gaussians on a smooth
        background; those of a phase-contrast image (HRTEM) are found by a U-Net, down to a
        signal-to-noise ratio of 1 in pixels of 0.25 Angstrom. Borders of NaN are cropped.

        Parameters
        ----------
        mode : {"auto", "HAADF", "HRTEM"}
            What the image is; by default inferred from its contrast, or from
            ``metadata.Acquisition_instrument.TEM.acquisition_mode``.
        add : int, optional
            Frames of a time series that are summed before they are read. By default as few as it
            takes to see the columns; ``metadata.Stereo.Columns.frames_added`` records it. Frames
            in phase contrast are all kept, as a film whose columns are found in its mean. Blank
            and unfinished frames are not used, with a warning.
        show_progressbar : bool, optional
            By default as in HyperSpy's preferences.
        spacing : length, optional
            Dark field: shortest distance between columns, in the unit of the axes. It helps with
            dumbbells and faint lattices; by default the spacing of the strongest planes.

        Returns
        -------
        ColumnMap
            With the frames that were read, and :attr:`~ColumnMap.columns`.

        Raises
        ------
        ValueError
            If the pixels are not calibrated or too large, or no lattice is visible.

        Notes
        -----
        The network was trained on simulated particles only (compare arXiv 2601.17046). Fit: A. De
        Backer et al., Ultramicroscopy 171 (2016) 104.

        Examples
        --------
        >>> from hyperspy_stereo.datasets import example_atoms
        >>> image, truth = example_atoms("HAADF")
        >>> len(image.detect_columns().columns) == len(truth)
        True
        """
        if mode not in MODES:
            raise ValueError(f"mode is one of {', '.join(MODES)}; got {mode!r}.")
        pixel = self._checked_pixel()
        check_size(self.data.shape, "detect_columns")
        spacing = self._checked_spacing(spacing, pixel)
        series = self._without_nan_border()
        film_mean, show = None, shows_progress(show_progressbar)
        n_frames = max(series.axes_manager.navigation_size, 1)
        survey = FrameSurvey(np.ones(1, bool))
        if n_frames > 1:
            statistics = measure_frames(_read_frames(series, show))
            survey = statistics.survey(is_bright_field=False)
        first = frame_of(series, int(survey.is_whole.argmax()))
        finite_image(image_array(first, "the image"), "the image")
        has_contrast(first, "The image")
        mode = self._mode(first, pixel) if mode == "auto" else mode
        if spacing is not None and mode != "HAADF":
            raise ValueError(
                "spacing= is for dark-field images: leave it out, or say mode='HAADF'."
            )
        if n_frames > 1 and mode == "HRTEM":
            survey = statistics.survey(is_bright_field=True)
        warn_of_frames(survey)
        if add is None:
            add = choose_frames_to_add(first, n_frames, pixel, mode, spacing)
            if mode == "HRTEM" and survey.is_whole.sum() > 1:
                film_mean = series._mean_if_still(survey, pixel, add, show)
                add = add if film_mean is None else 1
        summed, is_read = series._summed(add, survey.is_whole)
        result: ColumnMap = (LazyColumnMap if summed._lazy else ColumnMap)(
            summed.data, axes=list(summed.axes_manager.as_dictionary().values())
        )
        result.metadata.add_dictionary(self.metadata.as_dictionary())
        result.metadata.set_item("Signal.signal_type", ColumnMap._signal_type)
        result.original_metadata.add_dictionary(self.original_metadata.as_dictionary())
        if film_mean is not None:
            found = [find_by_network(film_mean, pixel)[0]] * result.axes_manager.navigation_size
            shown, in_shown = film_mean, found[0]
        else:
            read = [
                find_by_fit(image, pixel, spacing)
                if mode == "HAADF"
                else find_by_network(image, pixel)[0]
                for image in compress(_read_frames(result, show), is_read)
            ]
            shown, in_shown = frame_of(result, int(is_read.argmax())), read[0]
            found = [in_shown.emptied()] * len(is_read)
            for number, columns in zip(np.flatnonzero(is_read), read, strict=True):
                found[number] = columns
        result._keep_columns(found, mode)
        result.metadata.set_item("Stereo.Columns.is_film", film_mean is not None)
        result.metadata.set_item("Stereo.Columns.frames_added", int(add))
        result.metadata.set_item("Stereo.version", __version__)
        warn_of_columns(shown, [in_shown, *found], mode, pixel, is_film=film_mean is not None)
        return result

    def regions(
        self, number: int, window: Length | None = None, ignore_rotation: bool = False
    ) -> Regions:
        """Divide the image into grains or phases, by local power spectra.

        Parameters
        ----------
        number, window, ignore_rotation
            As in :meth:`Micrograph.regions <hyperspy_stereo.Micrograph.regions>`.

        Returns
        -------
        Regions
            ``regions[0]`` is the mask of the largest, and ``regions.plot()`` shows them.

        Examples
        --------
        >>> y, x = np.mgrid[:96, :128]
        >>> len(AtomicImage(np.cos(np.where(x < 80, x, y))).regions(2))
        2
        """
        return texture_regions(self, 2, number, window, ignore_rotation)

    def _checked_pixel(self) -> float:
        """The size of a pixel in Angstrom, of images in which columns can be sought."""
        pixel = self.axes_manager.signal_axes[0].scale * angstrom_per_unit(self)
        if pixel > COARSEST:
            raise ValueError(
                f"pixels of {pixel:.3g} Angstrom are too large to see single columns; 0.1 to 0.4 "
                "Angstrom are typical. Is the image calibrated in the right unit?"
            )
        if self.axes_manager.navigation_dimension > 1:
            raise ValueError(
                "a time series of images has one navigation axis; this signal has "
                f"{self.axes_manager.navigation_dimension}: take one by inav[...]."
            )
        return pixel

    def _checked_spacing(self, spacing: Length | None, pixel: float) -> float | None:
        """Return a distance between columns in Angstrom, from one in the unit of the axes."""
        if spacing is None:
            return None
        units = self.axes_manager.signal_axes[0].units
        spacing = as_length(spacing, "spacing", units)
        in_angstrom = spacing * angstrom_per_unit(self)
        if not 2 * pixel <= in_angstrom <= min(self.axes_manager.signal_shape) * pixel / 2:
            raise ValueError(
                f"spacing is {spacing:g} {units}, which is {in_angstrom / pixel:.3g} px; it must "
                "be between 2 px and half the image. Give it in the unit of the axes."
            )
        return in_angstrom

    def _without_nan_border(self) -> AtomicImage:
        """Return the part that all frames show, as after ``align2D(crop=False)``."""
        if self.data.dtype.kind != "f":
            return self
        frames = self.data.reshape(-1, *self.data.shape[-2:])
        is_finite = np.asarray(np.isfinite(frames).all(axis=0))
        rows, columns = finite_window(is_finite)
        kept = is_finite[rows, columns].size
        is_border = is_finite.size / 4 < kept < is_finite.size
        return self.isig[columns, rows] if is_border else self

    def _mode(self, image: np.ndarray, pixel: float) -> str:
        """What kind of image this is, from its metadata or its contrast."""
        known = str(
            self.metadata.get_item("Acquisition_instrument.TEM.acquisition_mode", default="")
        )
        if known.upper() in ("STEM", "TEM"):
            return "HAADF" if known.upper() == "STEM" else "HRTEM"
        return choose_mode(image, pixel)

    def _mean_if_still(
        self, survey: FrameSurvey, pixel: float, add: int, show: bool
    ) -> np.ndarray | None:
        """Return the mean of the frames, or warn and return None if the lattice moves in them."""
        frames = compress(_read_frames(self, show), survey.is_whole)
        mean, is_still = pool_frames(frames, pixel, survey.lag)
        if is_still:
            return mean
        how = f"in sums of {add}, each by itself" if add > 1 else "one by one, and counts flicker"
        report_doubt(
            "The lattice drifts, rotates or changes its contrast during this time series, so its "
            f"frames are read {how}. To follow each count from frame to frame, call "
            "align2D() first, or take a still part with inav[...].",
            ImageQualityWarning,
        )
        return None

    def _summed(self, add: int, is_whole: np.ndarray) -> tuple[Signal2D, np.ndarray]:
        """Return the means of the whole frames in groups of `add`, and which groups have any."""
        size = max(self.axes_manager.navigation_size, 1)
        if not isinstance(add, int | np.integer) or not 1 <= add <= size:
            raise ValueError(f"add is the number of frames to sum, 1 to {size}; got {add!r}.")
        if add == 1:
            return self, is_whole
        if size % add:
            report_doubt(
                f"{add} frames are added at a time, and the last {size % add} of {size} are left "
                "out: to use all, give an add= that divides their number.",
                RecordedWarning,
            )
        n_used = size // add * add
        in_groups = is_whole[:n_used].reshape(-1, add)
        # Their mean, so that a fraction of the beam remains one.
        weights = (in_groups / np.maximum(in_groups.sum(axis=1, keepdims=True), 1))[..., None, None]
        means = (self.data[:n_used].reshape(-1, add, *self.data.shape[1:]) * weights).sum(axis=1)
        time, *axes = self.axes_manager.as_dictionary().values()
        times = self.axes_manager.navigation_axes[0].axis[:n_used].reshape(-1, add).mean(axis=1)
        if "scale" in time:
            time |= {"size": len(times), "scale": add * time["scale"], "offset": times[0]}
        else:
            time = {"axis": times, "name": time["name"], "units": time["units"], "navigate": True}
        return type(self)(means, axes=[time, *axes]), np.asarray(in_groups.any(axis=1))


class LazyAtomicImage(LazySignal2D, AtomicImage):
    """Lazy twin of :class:`AtomicImage`."""


def _read_frames(series: Signal2D, show: bool) -> Iterator[np.ndarray]:
    """Yield the frames one by one, after a check that they are finite."""
    n_frames = max(series.axes_manager.navigation_size, 1)
    is_shown = show and n_frames > 1
    for number in tqdm(range(n_frames), desc="Frames read", delay=2.0, disable=not is_shown):
        image = frame_of(series, number)
        finite_image(image, f"frame {number}")
        yield image
