"""The refocused images of a scan: chooses the views, and wraps their sums for HyperSpy."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property

import numpy as np
from hyperspy.signals import Signal2D
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.lengths import as_lengths
from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.image.focal_series import MAX_DEPTH_PX, FocalSeries
from hyperspy_stereo.runtime.arguments import number_array
from hyperspy_stereo.runtime.progress import counted, follow_dask, shows_progress
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames
from hyperspy_stereo.scan.detectors import incidence_of
from hyperspy_stereo.scan.light_field import cleaned_views
from hyperspy_stereo.scan.parallax import contrast_of_views, part_with_most_contrast
from hyperspy_stereo.scan.refocusing.cells import choose_cells
from hyperspy_stereo.scan.refocusing.lens import Lens, measure_lens
from hyperspy_stereo.scan.refocusing.stack_axes import describe_depth_axis, describe_row_axis
from hyperspy_stereo.signals.micrograph import Micrograph
from hyperspy_stereo.signals.steps import calibrating, projecting

MAX_UPSAMPLE = 8
MIN_LENS_SIDE = 32  # positions of a scan in which the lens is measured


def refocused(
    signal: Signal2D,
    depths: ArrayLike | None,
    upsample: int,
    rows: bool,
    show_progressbar: bool | None,
) -> Signal2D:
    """Return what ``Diffraction4DStereo.refocus`` does."""
    if not isinstance(upsample, int | np.integer) or not 1 <= upsample <= MAX_UPSAMPLE:
        raise ValueError(
            f"upsample must be a whole number from 1 to {MAX_UPSAMPLE}, got {upsample!r}."
        )
    if not isinstance(rows, bool | np.bool_ | None):
        raise TypeError(
            f"rows must be True or False, got {rows!r}: choose among them by inav[...]."
        )
    axes, px_per_depth = projecting.image_axes(signal), calibrating.parallax_per_depth(signal)
    wanted = None if depths is None else _checked_depths(signal, depths, px_per_depth)
    focus = focused_views(signal, wanted, upsample, rows, show_progressbar)
    if wanted is None:
        wanted = np.array(focus.sharpest_depth() / px_per_depth)

    series, members = focus.series, focus.members
    steps = counted(wanted.ravel().tolist(), "Depths", shows_progress(show_progressbar))
    images = np.array(
        [[series.image(z * px_per_depth, upsample, some) for some in members] for z in steps]
    )
    for axis, size in zip(axes, images.shape[2:], strict=True):
        axis["offset"] += axis["scale"] * (0.5 / upsample - 0.5)
        axis.update(size=size, scale=axis["scale"] / upsample, navigate=False)
    if rows:
        axes.insert(0, describe_row_axis(focus.row_incidence))
    if wanted.ndim:
        axes.insert(0, describe_depth_axis(wanted, axes[-1]["units"]))
    shape = (*wanted.shape, *([len(members)] if rows else []), *images.shape[2:])
    result = (Micrograph if len(shape) == 2 else Signal2D)(images.reshape(shape), axes=axes)
    projecting.hand_on_description(signal, result)
    result.metadata.General.title = f"{signal.metadata.General.title or 'scan'}, refocused"
    scan_state.write(result, scan_rotation=focus.rotation, scan_flip=focus.flip)
    scan_state.write(result, "Stereo.Refocus", depth=wanted.tolist(), upsample=int(upsample))
    angle = float(signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    aberrations = focus.lens.in_units(np.tan(angle / 1000) / px_per_depth, angle)
    scan_state.write(result, "Stereo.Lens", **aberrations)
    if rows:
        scan_state.write(result, "Stereo.Refocus", row_incidence=focus.row_incidence)
    return result


@dataclass(frozen=True, eq=False)
class FocusedViews:
    """The views of a scan, ready to be summed at any depth.

    Attributes
    ----------
    series : FocalSeries
        In the frame of the scan, which has the `rotation` and the `flip`, corrected for the `lens`.
    members : list of (V,) bool ndarray
        The views of each row along the band; without rows, all at once.
    row_incidence : list of float
        Of each row across the band, mrad.
    sharpest_depth : callable
        Returns the depth of the sharpest image, in px of parallax.
    """

    series: FocalSeries
    members: list[np.ndarray]
    row_incidence: list[float]
    lens: Lens
    rotation: float
    flip: bool
    sharpest_depth: Callable[[], float]


def focused_views(
    signal: Signal2D,
    depths: np.ndarray | None,
    upsample: int,
    rows: bool,
    show_progressbar: bool | None,
) -> FocusedViews:
    """Read the views that refocus a scan at some `depths`; by default around its sharpest."""
    px_per_depth = calibrating.parallax_per_depth(signal)
    rotation, flip, defocus = _orientation(signal, depths is None, show_progressbar)
    largest = None if defocus is None else abs(defocus) * px_per_depth + 2
    if depths is not None:
        largest = float(np.abs(depths).max()) * px_per_depth

    frames = scan_state.disc_frames(signal)
    band = calibrating.band_if_any(signal)
    line = calibrating.line_of_detectors(signal, "auto", show_progressbar) if rows else band
    with follow_dask(show_progressbar):
        frames.keep_in_memory()
    cells = None if rows else choose_cells(frames, largest, upsample)
    detectors = _Detectors(signal, frames, cells, line, rotation, flip, show_progressbar)
    lens = frames.remembered("lens", (line, rotation, flip, detectors.lens_setting), detectors.lens)
    masks, groups = detectors.of_images()
    on_disc = detectors.on_disc(masks)
    incidence = rotate_incidence(on_disc, rotation, flip=flip)
    geometry = incidence, MAX_DEPTH_PX if largest is None else largest, lens.shifts(incidence)
    series = frames.remembered(
        "series", (masks, geometry), lambda: FocalSeries(detectors.image_views(), *geometry)
    )

    def sharpest_depth() -> float:
        near = None if defocus is None else defocus * px_per_depth
        near = lens.defocus if lens.spherical else near
        return frames.remembered("depth", (geometry, near), lambda: series.sharpest_depth(near))

    members, across = [groups == group for group in np.unique(groups)], []
    if rows and line is not None:
        angle = float(signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
        normal = -np.sin(np.deg2rad(line[0])), np.cos(np.deg2rad(line[0]))
        across = [angle * float(np.mean(on_disc[some] @ normal)) for some in members]
    return FocusedViews(series, members, across, lens, rotation, flip, sharpest_depth)


@dataclass
class _Detectors:
    """The views of a scan in cells of the disc, and in rows along its band; read when needed."""

    signal: Signal2D
    frames: DiscFrames
    cells: np.ndarray | None  # masks; None if the images are those of the rows
    line: calibrating.Line | None
    rotation: float
    flip: bool
    show_progressbar: bool | None
    _image_views: np.ndarray | None = None

    @property
    def lens_setting(self) -> object:
        """What decides the views in which the lens is measured, besides the line."""
        if self.line is None:
            return self.cells
        angle = self.signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE)
        return angle, calibrating.band_of_line(self.signal, self.frames, self.line)

    def lens(self) -> Lens:
        """Measure the lens: in a crystal along the band, and else in the cells."""
        if min(self.signal.data.shape[:2]) < MIN_LENS_SIDE:
            return Lens()
        masks, rows = (self.cells, None) if self.line is None else self._rows
        assert masks is not None  # without a band the images are those of the cells
        if self.cells is None or self.line is None:
            views = self.image_views()
        else:  # one pass for both, in case the disc is not kept
            both = self._views(np.concatenate([self.cells, masks]))
            self._image_views, views = np.split(both, [len(self.cells)])
        part = part_with_most_contrast(views)
        weights = np.sqrt(part.mean(axis=(1, 2), keepdims=True).clip(0))
        incidence = rotate_incidence(self.on_disc(masks), self.rotation, flip=self.flip)
        return measure_lens((weights * contrast_of_views(part))[None], incidence, rows)

    def of_images(self) -> tuple[np.ndarray, np.ndarray]:
        """Return the masks of the views to refocus, and the number of the image of each."""
        return self._rows if self.cells is None else (self.cells, np.zeros(len(self.cells), int))

    def image_views(self) -> np.ndarray:
        """Return the views to refocus."""
        if self._image_views is None:
            self._image_views = self._views(self.of_images()[0])
        return self._image_views

    @cached_property
    def _rows(self) -> tuple[np.ndarray, np.ndarray]:
        assert self.line is not None  # rows are asked for only along a band
        masks, grid = projecting.light_field_detectors(self.signal, self.frames, self.line)
        return masks, grid[:, 0]

    def on_disc(self, masks: np.ndarray) -> np.ndarray:
        """Return where masks lie, in disc radii."""
        return incidence_of(masks, self.frames.disc) / self.frames.disc.radius

    def _views(self, masks: np.ndarray) -> np.ndarray:
        with follow_dask(self.show_progressbar):
            views = np.asarray(self.frames.views(masks))
        return cleaned_views(views, self.frames.scan.cleaning)


def _checked_depths(signal: Signal2D, depths: ArrayLike, px_per_depth: float) -> np.ndarray:
    units = signal.axes_manager.navigation_axes[0].units
    values = number_array(as_lengths(depths, "depths", units), "depths")
    if values.ndim > 1 or not values.size or not np.isfinite(values).all():
        raise ValueError(
            "depths must be one number or a sequence of them, counted from the focus in the unit "
            f"of the scan; got {depths!r}."
        )
    limit = min(signal.data.shape[:2]) / 2 / px_per_depth
    if np.abs(values).max() > limit:
        raise ValueError(
            f"At a depth of {np.abs(values).max():g} the views of this scan do not overlap: give "
            f"depths within ±{limit:.3g}, in the unit of the scan."
        )
    return values


def _orientation(
    signal: Signal2D, may_be_mirrored: bool, show_progressbar: bool | None
) -> tuple[float, bool, float | None]:
    """Return rotation, flip and defocus; the sharpest image is the same for both signs of depth."""
    stereo = signal.metadata.Stereo
    if stereo.has_item("scan_rotation") or not may_be_mirrored:
        return *projecting.scan_rotation(signal, None), scan_state.current_defocus(signal)
    flip = bool(stereo.get_item("scan_flip"))
    fit, shown_flip = calibrating.trial_rotation(signal, flip, show_progressbar)
    return fit.angle, flip if shown_flip is None else shown_flip, fit.defocus
