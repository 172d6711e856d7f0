"""A map of two views that shows a volume of cores, and is traced in it while it is unchanged."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.engines.light_field.cores import CORES_FORMAT, CoreVolume
from hyperspy_stereo.geometry.affine import as_affine
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.view_entries import VOLUME, VOLUME_FRAME
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.signals.steps import light_field
from hyperspy_stereo.signals.steps.detecting import as_map
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

MAX_ROUNDING = 1e-3  # of a probability; a pixel that differs by more was edited
# What the lines will keep of the views that were read. A copy of the map beside them tells edits.
KEPT_IMAGES, KEPT_ARRAYS = f"{VOLUME}.Images", ("images", "lines", "incidence", "refocused")


def map_with_volume(
    pair: ViewStack, cores: CoreVolume, source: SourceImages, record: dict[str, Any]
) -> ViewStack:
    """Return the cores as each view of a pair sees them. The images of a lazy pair stay lazy."""
    lines = cores.projections(light_field.in_disc_radii(pair), pair.data.shape[1:])
    maps = as_map(pair, lines, np.zeros_like(lines), record)
    maps.metadata.set_item(VOLUME, {**cores.stored, "format": CORES_FORMAT})
    kept = {name: getattr(source, name) for name in KEPT_ARRAYS}
    kept |= {"map": lines.astype(np.float16), "map_incidence": pair.incidence.copy()}
    maps.metadata.set_item(KEPT_IMAGES, kept)
    maps._write_frame(*VOLUME_FRAME, np.eye(2, 3))
    return maps


def shown_cores(maps: ViewStack) -> CoreVolume | None:
    """Return the volume that a map shows, cropped like it; warn if the map shows it no longer."""
    if _is_as_detected(maps):
        cores = light_field.stored_volume(maps, VOLUME)
        if maps.data.shape == np.shape(maps.metadata.get_item(KEPT_IMAGES).map):
            return cores
        corner = as_affine(maps._frame(*VOLUME_FRAME))[:, 2]
        return cores.cropped(corner, np.array(maps.axes_manager.signal_shape))
    report_doubt(
        "This map was changed after detect_dislocations(), so its lines are matched in its two "
        "views, which is less accurate than the depths that were found with them. To keep those, "
        "reconstruct the unchanged map, and correct its lines in the inspector.",
        ImageQualityWarning,
    )
    return None


def _is_as_detected(maps: ViewStack) -> bool:
    """Return whether a map has been cropped at most."""
    kept = maps.metadata.get_item(KEPT_IMAGES)
    if kept is None or not np.allclose(as_affine(maps._frame(*VOLUME_FRAME))[:, :2], np.eye(2)):
        return False
    if maps.metadata.get_item("Stereo.Detection.threshold") != light_field.THRESHOLD:
        return False
    if maps.geometry != "tiltless" or not np.array_equal(maps.incidence, kept.map_incidence):
        return False
    detected = np.asarray(kept.map, np.float32)[:, *area_in_whole_map(maps)]
    return bool(np.allclose(np.asarray(maps.data), detected, rtol=0, atol=MAX_ROUNDING))


def area_in_whole_map(maps: ViewStack) -> tuple[slice, slice]:
    """Return the rows and columns that are left of a map that may have been cropped."""
    left, top = np.rint(as_affine(maps._frame(*VOLUME_FRAME))[:, 2]).astype(int)
    width, height = maps.axes_manager.signal_shape
    return slice(top, top + height), slice(left, left + width)


def without_volume(maps: ViewStack) -> ViewStack:
    """Return a map as its pixels alone, for the matcher."""
    plain = maps._deepcopy_with_new_data(maps.data)
    del plain.metadata.Stereo.Detection.Volume
    plain.metadata.Stereo.Detection.method = "projected"
    return plain


def trace_volume(
    maps: ViewStack,
    cores: CoreVolume,
    min_confidence: float,
    min_length: float | None,
    thickness: tuple[float, float] | None,
) -> tuple[DislocationNetwork, dict[str, Any]]:
    """Return the lines in the volume of a map, and what to record."""
    kept = maps.metadata.get_item(KEPT_IMAGES)
    images, lines, incidence, refocused = (np.asarray(kept[name]) for name in KEPT_ARRAYS)
    area = area_in_whole_map(maps)
    no_boundary = np.zeros(0, np.uint8)
    source = SourceImages(images[:, *area], lines[:, *area], no_boundary, incidence, refocused)
    return light_field.traced_network(maps, cores, min_confidence, min_length, source, thickness)
