"""All views of a scan, which a crop or a file of its default pair carries in place of the scan."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.files.axes import grid_of, pixel_map
from hyperspy_stereo.scan.cleaning.kept_disc import version_of
from hyperspy_stereo.signals.steps.detecting import in_memory
from hyperspy_stereo.signals.steps.few_views.origins import set_source, source_of
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from hyperspy_stereo.signals.steps.few_views.whole_scan import WholeScan

STORED_VIEWS = "Stereo.AllViews"  # only in files
STORED_FORMAT = 1


@dataclass(frozen=True, eq=False)
class CarriedViews:
    """The light field on the pixels of a pair, which needs no scan any more."""

    views: ViewStack
    version: tuple | None  # of lazy views and their file
    scan: None = None

    @classmethod
    def of(cls, views: ViewStack) -> CarriedViews:
        """Return some views, and notice later if their file changes."""
        return cls(views, version_of(views.data) if views._lazy else None)

    def gives(self, pixels: np.ndarray) -> bool:
        """Return whether the views can still be read."""
        return self.version is None or version_of(self.views.data) == self.version

    def light_field(self, pair: ViewStack) -> ViewStack:
        """Return all views, with the pixel size that the pair has now."""
        return calibrate_like(self.views._deepcopy_with_new_data(self.views.data), pair)


def calibrate_like(views: ViewStack, pair: ViewStack) -> ViewStack:
    """Give some views the pixel size of a pair, and return them."""
    for axis in views.axes_manager.signal_axes:
        axis.scale, axis.units = pair._image_axes()
    return views


def carry_into_crop(
    source: WholeScan | CarriedViews, pixels: np.ndarray, grid: dict[str, Any], part: ViewStack
) -> None:
    """Give a `part` of a pair its part of all views, unless it is binned or mirrored.

    The whole pair had this `source`, these `pixels` and this `grid`.
    """
    if part.data.ndim != pixels.ndim or part.data.shape == pixels.shape:
        return
    width, height = part.axes_manager.signal_shape
    if len(part.data) != len(pixels):
        return
    to_whole = pixel_map(grid, grid_of(part))
    if not np.allclose(to_whole[:, :2], np.eye(2)) or not source.gives(pixels):
        return
    left, top = (round(shift) for shift in to_whole[:, 2])
    views = source.light_field(part).isig[left : left + width, top : top + height]
    set_source(part, CarriedViews.of(views if views._lazy else views.deepcopy()))


@contextmanager
def store_all_views(pair: ViewStack) -> Iterator[None]:
    """Put all views of a default pair into its metadata, for the time that it is being saved."""
    source = source_of(pair)
    if source is None or not source.gives(pair.data):
        yield
        return
    views = source.light_field(pair)
    if isinstance(source, CarriedViews) and views._lazy:  # their file may be about to be replaced
        views = in_memory(views, False)
        source = CarriedViews.of(views)
    pair.metadata.set_item(STORED_VIEWS, {"format": STORED_FORMAT})
    pair.metadata.set_item(f"{STORED_VIEWS}.views", views)
    try:
        yield
    finally:
        del pair.metadata.Stereo.AllViews
        set_source(pair, source)


def adopt_stored_views(pair: ViewStack) -> None:
    """Take all views out of the metadata of a file, so that no later signal inherits them."""
    stored = pair.metadata.get_item(STORED_VIEWS)
    if stored is None:
        return
    if stored.format > STORED_FORMAT:
        raise ValueError(
            f"This pair was saved in format {stored.format} by a later version of hyperspy_stereo, "
            f"and this version reads format {STORED_FORMAT}: upgrade the package."
        )
    del pair.metadata.Stereo.AllViews
    set_source(pair, CarriedViews.of(stored.views))
