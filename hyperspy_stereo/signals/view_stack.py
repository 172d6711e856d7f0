"""What stacks of views share: incidences and pixels that follow every slice."""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import BaseSignal, Signal2D

from hyperspy_stereo.files.axes import calibrate, grid_of, pixel_map, restore_pixel_sizes
from hyperspy_stereo.geometry.affine import affine_scale, compose_affine
from hyperspy_stereo.geometry.views import (
    ViewGeometry,
    check_geometry,
    incidence_of_tilts,
    stereo_angle,
)
from hyperspy_stereo.runtime.arguments import number_array
from hyperspy_stereo.runtime.doubt_records import records_doubts
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.view_entries import (
    APERTURES,
    AXIS_COLUMN,
    BAND_CENTRE,
    INCIDENCE,
    KIKUCHI,
    OUTLINES,
    RECORDED,
    SEEN_FROM,
    SEGMENT_GEOMETRY,
)
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.groups import outer_views
from hyperspy_stereo.scan.rectified import inside_scan
from hyperspy_stereo.signals.renewal.stack_elements import restore_own_settings
from hyperspy_stereo.signals.saving import SafeSaving
from hyperspy_stereo.signals.steps.few_views.origins import Origin, release_source

if TYPE_CHECKING:
    from hyperspy_stereo.signals.renewal.ancestry import Ancestry


def reduced(signal: BaseSignal) -> tuple:
    """What ``__reduce__`` returns: a signal is made anew, as by ``deepcopy()``."""
    return partial(signal.__class__, **signal._to_dictionary()), ()


def shallow_copy(signal: BaseSignal) -> BaseSignal:
    """What ``__copy__`` returns: it shares axes and metadata, which ``__reduce__`` would not."""
    copy = object.__new__(type(signal))
    copy.__dict__.update(signal.__dict__)
    return copy


class ViewStack(SafeSaving, Signal2D):
    """A stack of views of one specimen: navigation axis = view, signal axes = image.

    The incidence of each view lives in ``metadata.Stereo.incidence`` (N x 2, mrad) and is
    sliced with the navigation axis. Not meant to be made directly: use
    :class:`~hyperspy_stereo.StereoPair` or :class:`~hyperspy_stereo.DislocationMap`.
    """

    _signal_type = ""
    __copy__ = shallow_copy
    _additional_slicing_targets = [  # noqa: RUF012 (HyperSpy's own form)
        *Signal2D._additional_slicing_targets,
        f"metadata.{RECORDED}",
    ]
    _frames: tuple[tuple[str, str], ...] = (("Stereo.view_transform", "Stereo.view_grid"),)
    """In the metadata: affine from px of the images, as they were when it was written, and their
    grid then. Both follow crops and rebinning, whatever the axes are calibrated to."""
    _special_types: dict[str, tuple[str, str]] = {}  # noqa: RUF012
    """For a signal type: an entry of the metadata, and the subclass that then does the work.
    Files of version 0.2 have light fields and their maps under the general types."""
    _origin: Origin | None = None
    _ancestry: Ancestry | None = None

    def __init__(self, *args: Any, **kwds: Any) -> None:
        if args and isinstance(args[0], BaseSignal):  # with its calibration and metadata
            kwds = {**args[0]._to_dictionary(add_learning_results=False), **kwds}
            args = (kwds.pop("data"), *args[1:])
        super().__init__(*args, **kwds)
        restore_pixel_sizes(self)
        for axis in self.axes_manager.signal_axes:
            if axis.is_uniform:
                calibrate(axis)

    def __deepcopy__(self, memo: dict) -> ViewStack:
        copy = super().__deepcopy__(memo)
        copy._origin, copy._ancestry = self._origin, self._ancestry
        return copy

    def _deepcopy_with_new_data(self, data: Any = None, *args: Any, **kwargs: Any) -> ViewStack:
        copy = super()._deepcopy_with_new_data(data, *args, **kwargs)
        if np.shape(data) != self.data.shape:
            release_source(copy)
        return copy

    def __reduce__(self) -> tuple:
        origin = self._origin
        state = {"_origin": origin} if origin is not None and origin.outlives_changes else None
        return *reduced(self), state

    def _specialised(self) -> Any:
        """Return this signal, or the same as the subclass that its metadata call for."""
        entry, special_type = self._special_types.get(self._signal_type, (None, None))
        if entry is None or not self.metadata.has_item(entry):
            return self
        signal = self._deepcopy_with_new_data(self.data)
        signal.set_signal_type(special_type)
        return signal

    def __repr__(self) -> str:
        """HyperSpy's line with the stereo angle and the size of a pixel, where they are known."""
        text = super().__repr__().removesuffix(">")
        incidence = self.metadata.get_item(INCIDENCE)
        if incidence is not None and np.size(incidence) > 2:
            with suppress(ValueError):  # of incidences that were edited by hand
                text += f", stereo angle {stereo_angle(np.reshape(incidence, (-1, 2))):.3g}°"
        x = self.axes_manager.signal_axes[:1]
        if x and isinstance(x[0].units, str) and x[0].units != "px":
            text += f", {abs(x[0].scale):.3g} {x[0].units}/px"
        return text + ">"

    @property
    def n_views(self) -> int:
        """Number of views (1 for a single image); of a time series those of each frame."""
        shape = self.axes_manager.navigation_shape
        return int(shape[0]) if shape else 1

    @property
    def incidence(self) -> np.ndarray:
        """Incidences of the views, (N, 2), in mrad; :ref:`conventions <conventions>`."""
        self._adopt_tilt_axis()
        incidence = self.metadata.get_item(INCIDENCE)
        if incidence is None:
            raise ValueError(
                f"This {type(self).__name__} does not know from where its views look: call "
                "set_incidence([[theta_x, theta_y], ...]) with one row in mrad for each view, or "
                'set_incidence([-10, 0, 10], "tilt") with tilts in degrees, or '
                "make it by StereoPair.from_images(left, right, stereo_angle=...)."
            )
        incidence = np.asarray(incidence, dtype=float).reshape(-1, 2)
        if len(incidence) != self.n_views:
            raise ValueError(
                f"There are {self.n_views} views but {len(incidence)} incidences in "
                "metadata.Stereo.incidence: call set_incidence() with one row for each view."
            )
        self._warn_of_edited_angle(incidence)
        return incidence

    def _adopt_tilt_axis(self) -> None:
        """Take the incidences from a navigation axis in degrees, unless they were given."""
        axes = self.axes_manager.navigation_axes
        if not axes or self.metadata.has_item(INCIDENCE):
            return
        in_degrees = str(axes[0].units).strip().lower() in ("deg", "degree", "degrees", "°")
        is_azimuth = any(word in str(axes[0].name).lower() for word in ("azimuth", "rotation"))
        is_tilted = self.metadata.get_item("Stereo.geometry", default="tilt") == "tilt"
        if in_degrees and is_tilted and not is_azimuth and self.n_views > 1:
            self.set_incidence(axes[0].axis, "tilt")

    def _warn_of_edited_angle(self, incidence: np.ndarray) -> None:
        """The angle in the metadata only reports the incidences: say so if they differ."""
        stated = self.metadata.get_item("Stereo.angle")
        if stated is None or len(incidence) < 2:
            return
        angle = stereo_angle(incidence)
        if not np.isclose(stated, angle, rtol=1e-3):
            report_doubt(
                f"metadata.Stereo.angle is {stated:.4g} degrees, but depths come from the "
                f"incidences, which are {angle:.4g} degrees apart. Correct the views by "
                "set_incidence(...), or the result by rescale(stereo_angle=...).",
                CalibrationWarning,
            )

    @property
    def geometry(self) -> str:
        """How the views were made: "tilt" or "tiltless"."""
        self._adopt_tilt_axis()
        return check_geometry(self.metadata.get_item("Stereo.geometry", default="tiltless"))

    @property
    def stereo_angle(self) -> float:
        """Largest angle between two of the views, in degrees."""
        return stereo_angle(self.incidence)

    @records_doubts("set_incidence", replaces=True)
    def set_incidence(self, incidence: np.ndarray, geometry: str | None = None) -> ViewStack:
        """Set the directions of the views in the metadata, and return this signal.

        Parameters
        ----------
        incidence : array_like of shape (N, 2), or (N,) for tilts
            Inclination (theta_x, theta_y) of each view's rays in mrad, x right and y down. Of a
            tilted specimen also one number for each view: its tilt about the vertical of the
            images in degrees, in any order. With the opposite sign the depth comes out mirrored.
        geometry : {"tilt", "tiltless"}, optional
            How the views were made. By default what the metadata says, else "tiltless".

        Raises
        ------
        ValueError
            If there is not one finite row for each view.

        Examples
        --------
        >>> from hyperspy_stereo import StereoPair
        >>> pair = StereoPair(np.zeros((2, 32, 32)))
        >>> round(pair.set_incidence([[40, 0], [-40, 0]]).stereo_angle, 2)
        4.58
        >>> pair.set_incidence([4, -4], "tilt").incidence.round(1).tolist()
        [[69.8, 0.0], [-69.8, 0.0]]
        """
        rows = number_array(incidence, "incidence")
        known = geometry or self.metadata.get_item("Stereo.geometry")
        largest = np.abs(rows).max(initial=0)
        if rows.shape == (self.n_views,):
            known = check_geometry(known or "tilt")
            rows = incidence_of_tilts(rows, known)
        elif known == "tilt" and 0 < largest <= 30 and np.allclose(rows, rows.round(1)):
            # Small round numbers are most likely the degrees of a stage.
            report_doubt(
                "rows (theta_x, theta_y) are in mrad, and the largest tilt is only "
                f"{np.rad2deg(largest / 1000):.2g} degrees: if they were meant in degrees, give "
                'one number for each view, set_incidence([-4, 0, 4], "tilt").',
                CalibrationWarning,
            )
        if rows.shape != (self.n_views, 2) or not np.isfinite(rows).all():
            raise ValueError(
                f"incidence must be {self.n_views} finite rows (theta_x, theta_y) in mrad, one for "
                f"each view, or as many tilts in degrees, got an array of shape {rows.shape}."
            )
        stereo_angle(rows)
        self.metadata.set_item("Stereo.geometry", check_geometry(known or "tiltless"))
        self._write_incidence(rows)
        if self.metadata.has_item(APERTURES):  # they would contradict the new directions
            del self.metadata.Stereo.Apertures
        if self.metadata.has_item(SEGMENT_GEOMETRY):
            del self.metadata.Stereo.SegmentGeometry
        return self

    def _write_incidence(self, rows: np.ndarray) -> None:
        self.metadata.set_item(INCIDENCE, rows)
        if len(rows) > 1:
            self.metadata.set_item("Stereo.angle", stereo_angle(rows))
        elif self.metadata.has_item("Stereo.angle"):
            del self.metadata.Stereo.angle

    def plot(self, *args: Any, **kwargs: Any) -> None:
        """Show the views side by side; any argument asks for HyperSpy's plot with its navigator.

        Of more than four views the outermost two are shown, or the means of the outer ones where
        they are dense. Zooming into one view zooms into all.

        Parameters
        ----------
        *args, **kwargs
            Those of ``hyperspy.api.signals.Signal2D.plot``, such as ``navigator="slider"``.

        Examples
        --------
        >>> from hyperspy_stereo import StereoPair
        >>> StereoPair(np.random.default_rng(0).random((2, 32, 32))).plot()
        """
        # Markers, regions and other tools of HyperSpy draw on its own plot, and ask for it so.
        wanted_by = sys._getframe(1).f_globals.get("__name__", "")
        stack = self.axes_manager.navigation_dimension == 1
        several = stack and self.n_views > 1 and self.axes_manager.signal_dimension == 2
        if args or kwargs or not several or wanted_by.partition(".")[0] == "hyperspy":
            return super().plot(*args, **kwargs)
        from hyperspy_stereo.plotting.annotated.signal_cards import describe_rotation
        from hyperspy_stereo.plotting.overlay import plot_views

        few = self.n_views <= 4
        views = self._views_array()
        shown = self._shown(np.asarray(views) if few else self._for_both_eyes(views))
        titles = [f"view {number}" for number in range(self.n_views)]
        titles = ["left", "right"] if len(shown) == 2 else titles
        figure = plot_views(shown, titles, *self._image_axes())
        if rotation := describe_rotation(self):
            figure.supxlabel(f"Rotated {rotation}", fontsize="small", color="black")
        return None

    @property
    def view_transform(self) -> np.ndarray | None:
        """Affine (2, 3) from px of these views to px of the scan or of the left input image.

        None where the views are as they were acquired. It follows crops and rebinning.
        """
        return self._frame(*self._frames[0])

    def _write_view_transform(self, matrix: np.ndarray) -> None:
        self._write_frame(*self._frames[0], matrix)

    def _frame(self, name: str, grid_name: str) -> np.ndarray | None:
        """Affine from px of the present images that was written under `name`, None if none was."""
        node, grid = self.metadata.get_item(name), self.metadata.get_item(grid_name)
        if node is None:
            return None
        matrix, now = np.asarray(node, dtype=float), grid_of(self)
        if grid is None or all(list(grid[key]) == now[key] for key in ("names", "size")):
            return matrix  # at most the calibration of the axes has changed
        return compose_affine(matrix, pixel_map(grid.as_dictionary(), now))

    def _write_frame(self, name: str, grid_name: str, matrix: np.ndarray) -> None:
        self.metadata.set_item(name, np.asarray(matrix, dtype=float))
        self.metadata.set_item(grid_name, grid_of(self))

    def _axis_column(self) -> float:
        """Return x of a vertical tilt axis in px: the middle of the images before any crop."""
        middle = (self.axes_manager.signal_shape[0] - 1) / 2
        return float(self.metadata.get_item(AXIS_COLUMN, default=middle))

    def _carrying_frames(self, change: Callable[[], ViewStack | None], out=None):
        """Let HyperSpy crop or rebin, and note where the pixels went."""
        before = grid_of(self)
        frames = {names: self._frame(*names) for names in self._frames}
        is_tilted = self.metadata.get_item("Stereo.geometry", default="tilt") == "tilt"
        axis_column = self._axis_column() if self.axes_manager.signal_dimension == 2 else None
        result = change()
        target = next(each for each in (result, out, self) if each is not None)
        after = grid_of(target)
        if target.axes_manager.signal_dimension != 2 or after == before:
            return result
        release_source(target)
        if is_tilted and axis_column is not None:
            slope, _, shift = pixel_map(before, after)[0]
            target.metadata.set_item(AXIS_COLUMN, float((axis_column - shift) / slope))
        if frames[self._frames[0]] is None:  # as acquired until now
            frames[self._frames[0]] = np.eye(2, 3)
        for names, matrix in frames.items():
            if matrix is not None:
                target._write_frame(*names, compose_affine(matrix, pixel_map(before, after)))
        return result

    def crop(self, axis, start=None, end=None, convert_units=False):
        """Crop in place as in HyperSpy; directions, and positions in the scan, stay known."""
        cut, directions = self.axes_manager[axis], self._directions()
        kept = slice(cut._get_index(start), cut._get_index(end)) if cut.navigate else slice(None)
        for name in self._additional_slicing_targets:
            attached = self.metadata.get_item(name.removeprefix("metadata."))
            if isinstance(attached, BaseSignal):  # as `isig` does of itself
                attached.crop(axis, start, end, convert_units)
        self._carrying_frames(partial(super().crop, axis, start, end, convert_units))
        self._write_directions({name: rows[kept] for name, rows in directions.items()})

    def rebin(self, *args, **kwargs):
        """Rebin as in HyperSpy; where the pixels lie in the scan stays known."""
        return self._carrying_frames(partial(super().rebin, *args, **kwargs), kwargs.get("out"))

    def _slicer(self, slices, isNavigation=None, out=None):
        # HyperSpy slices data and axes; what it cannot know is that rows of the incidence
        # belong to views, and that a mirrored image is seen from the mirrored direction.
        directions = self._directions()
        sliced = partial(super()._slicer, slices, isNavigation, out=out)
        result = self._carrying_frames(sliced, out)
        taken = self._get_array_slices(slices, isNavigation)
        n_navigation = self.axes_manager.navigation_dimension
        if n_navigation == 2 and out is None:
            restore_own_settings(self, result, taken)
        if not directions:
            return result
        image = taken[n_navigation:]
        mirrored = [isinstance(t, slice) and (t.step or 1) < 0 for t in image[::-1]]
        signs = np.where(mirrored, -1.0, 1.0) if len(mirrored) == 2 else 1.0
        views = taken[0] if n_navigation else slice(None)
        for rows in directions.values():
            rows[:, :2] *= signs
        (result if out is None else out)._write_directions(
            {name: np.atleast_2d(rows[views]) for name, rows in directions.items()}
        )
        return result

    def _directions(self) -> dict[str, np.ndarray]:
        """Return copies of the metadata that have a row for each view, which begins with x, y."""
        if self.axes_manager.navigation_dimension > 1:
            return {}
        n_columns = {INCIDENCE: 2, SEEN_FROM: 2, KIKUCHI: 2, BAND_CENTRE: 2, OUTLINES: 4}
        rows = {
            name: np.array(values, float).reshape(-1, count)
            for name, count in n_columns.items()
            if (values := self.metadata.get_item(name)) is not None
        }
        return {name: each for name, each in rows.items() if len(each) == self.n_views}

    def _write_directions(self, directions: dict[str, np.ndarray]) -> None:
        for name, rows in directions.items():
            if name == INCIDENCE:
                self._write_incidence(rows)
            else:
                self.metadata.set_item(name, rows)

    def _write_kikuchi(self, azimuth: float) -> None:
        """Note where the Kikuchi line runs in the images, degrees."""
        angle = np.radians(azimuth)
        line = np.tile([np.cos(angle), np.sin(angle)], (self.n_views, 1))
        self.metadata.set_item(KIKUCHI, line)

    def transpose(self, *args, **kwargs):
        """Transpose as in HyperSpy; the result forgets its incidences."""
        return _without_directions(super().transpose(*args, **kwargs))

    def swap_axes(self, *args, **kwargs):
        """Swap axes as in HyperSpy; the result forgets its incidences."""
        return _without_directions(super().swap_axes(*args, **kwargs))

    def rollaxis(self, *args, **kwargs):
        """Roll an axis as in HyperSpy; the result forgets its incidences."""
        return _without_directions(super().rollaxis(*args, **kwargs))

    @property
    def view_geometry(self) -> ViewGeometry:
        """How the views show the specimen, and where their pixels lie in the scan."""
        shape = self.axes_manager.signal_shape
        return ViewGeometry(
            self.incidence,
            self.geometry,
            (int(shape[1]), int(shape[0])),
            *self._image_axes(),
            self.view_transform,
            self._scan_shape(),
        )

    def _to_field(self) -> np.ndarray:
        """Affine (2, 3) from px of the images to the coordinates of their axes, in these px.

        Views that were rotated out of a scan have the coordinates of that scan.
        """
        transform = self.view_transform
        origin = self.metadata.get_item("Stereo.scan_origin")
        if origin is not None and transform is not None:
            return (transform + np.column_stack([np.zeros((2, 2)), origin])) / affine_scale(
                transform
            )
        scale, offset = (np.array(grid_of(self)[key]) for key in ("scale", "offset"))
        return np.column_stack([np.diag(np.sign(scale)), offset / np.abs(scale)])

    def _scan_shape(self) -> tuple[int, int] | None:
        """Rows and columns of the scan that the views were made from, if any."""
        shape = self.metadata.get_item("Stereo.scan_shape")
        return None if shape is None else (int(shape[0]), int(shape[1]))

    def _image_axes(self) -> tuple[float, str]:
        """Pixel size and unit of the images; the same in x and y or an error."""
        x, y = self.axes_manager.signal_axes
        if not np.isclose(abs(x.scale), abs(y.scale), rtol=1e-3, atol=0):
            raise ValueError(
                f"Pixels are not square ({x.scale:g} x {y.scale:g}): resample the images to square "
                "pixels first, for example with rebin()."
            )
        if str(x.units) != str(y.units):
            raise ValueError(
                f"x is in {x.units} and y in {y.units}: give both signal axes the same unit."
            )
        units = x.units if isinstance(x.units, str) and x.units else "px"
        return abs(float(x.scale)), units

    def _check_images(self, minimum_views: int) -> None:
        """Refuse data that is not a stack of at least `minimum_views` images."""
        name = type(self).__name__
        if self.axes_manager.signal_dimension != 2 or self.axes_manager.navigation_dimension > 1:
            raise ValueError(
                f"{name} needs one navigation axis (the views) and two signal axes (the image), "
                f"got {self.axes_manager.navigation_dimension} and "
                f"{self.axes_manager.signal_dimension}: use transpose(signal_axes=2) or inav[...]."
            )
        if self.n_views < minimum_views:
            raise ValueError(
                f"{name} contains one view; at least {minimum_views} from different directions are "
                "needed: make it by StereoPair.from_images(left, right, stereo_angle=...). What a "
                "map shows in the plane of one image is given by measure()."
            )

    def _check_view(self, view: int, name: str = "view") -> int:
        """Refuse the index of a view that does not exist."""
        whole = isinstance(view, int | np.integer) and not isinstance(view, bool)
        if not whole or not -self.n_views <= view < self.n_views:
            raise ValueError(
                f"{name}={view!r}, but it must be a whole number from 0 to {self.n_views - 1}: "
                f"there are {self.n_views} views."
            )
        return int(view)

    def _inside_scan(self) -> np.ndarray | None:
        """Where a rotated view holds data and not the fill of its corners, (H, W), or None."""
        transform, scan_shape = self.view_transform, self._scan_shape()
        if transform is None or scan_shape is None:
            return None
        return inside_scan(transform, self.axes_manager.signal_shape[::-1], scan_shape)

    def _shown(self, images: np.ndarray) -> np.ndarray:
        """Images for a picture: NaN outside the scan, where rotated views hold no data."""
        inside = self._inside_scan()
        if inside is None or inside.all():
            return images
        return np.stack([np.where(inside, i, np.nan) for i in images])

    def _for_both_eyes(self, images: np.ndarray) -> np.ndarray:
        """The outermost left and right of images (V, H, W), one for each view; (2, H, W)."""
        if not self.metadata.has_item(INCIDENCE):
            return np.asarray(images[[0, -1]])
        eyes = np.asarray(outer_views(self.incidence, self.geometry))
        chosen = np.flatnonzero(eyes.any(axis=0))
        needed = np.asarray(images[chosen])  # at once: each may be a pass over a lazy scan
        return np.stack([needed[own[chosen]].mean(axis=0) for own in eyes])

    def _views_array(self) -> np.ndarray:
        """The views as (V, H, W), NumPy or dask."""
        shape = self.axes_manager.signal_shape[::-1]
        return self.data.reshape((self.n_views, *shape))

    def _recorded(self) -> np.ndarray:
        """The data as recorded, where these views were denoised; else the data."""
        signal = self.metadata.get_item(RECORDED)
        if signal is None:
            return self.data
        if signal.data.shape != self.data.shape:
            raise ValueError(
                f"the views have shape {self.data.shape}, but what was recorded has "
                f"{signal.data.shape}: rebin or align the views first, then call denoise()."
            )
        return signal.data

    def _attached(self, name: str, maker: str) -> np.ndarray | None:
        """What `maker` attached to each pixel of a map, (V, H, W), or None."""
        signal = self.metadata.get_item(f"Stereo.Detection.{name}")
        if signal is None:
            return None
        shape = tuple(self._views_array().shape)
        array = np.asarray(signal.data)
        if array.size != np.prod(shape) or array.shape[-2:] != shape[-2:]:
            raise ValueError(
                f"the map has shape {shape} but its {name} have {array.shape}: crop both with "
                f"isig[...] or inav[...], or rebin the pair before {maker}()."
            )
        return array.reshape(shape)


def _without_directions(signal):
    """Drop incidences and transform, which belong to image axes that were exchanged."""
    directions = ("incidence", "angle", "kikuchi_direction", "Apertures", "SegmentGeometry")
    for name in (*directions, "view_transform", "view_grid", "tilt_axis_column"):
        if signal.metadata.has_item(f"Stereo.{name}"):
            delattr(signal.metadata.Stereo, name)
    return signal
