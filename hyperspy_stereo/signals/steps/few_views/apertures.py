"""Which part of the disc each view has collected, in the metadata and as arrays."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.engines.light_field.segments.apertures import (
    DIRECTIONS,
    bin_apertures,
    even_sectors,
    is_in_ellipses,
    is_in_sectors,
)
from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.runtime.view_entries import APERTURES, BAND_CENTRE, OUTLINES
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

SAME_BAND_DEG = 5.0  # a pair within this angle of the calibrated band lies along it


def write_sectors(views: ViewStack, sectors: np.ndarray, convergence_angle: float) -> None:
    """Note the sectors (V, 4) of some views, as `is_in_sectors` takes them."""
    azimuth, width, inner, outer = sectors.T
    middles = _unit_vectors(azimuth) * (inner + outer)[:, None] / 2
    outlines = np.column_stack([middles, outer - inner, width])
    _write(views, "sector", outlines, convergence_angle)


def write_virtual_apertures(views: ViewStack, scan: Signal2D, details: dict[str, Any]) -> None:
    """Note the segments or the pair of slits that some views of a scan were made with."""
    if "segments" not in details and details.get("layout") != "pair":
        return
    stereo = views.metadata.Stereo
    disc, angle = stereo.Disc, float(scan.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    rotation = stereo.scan_rotation - (stereo.parallax_azimuth - stereo.epipolar_angle)

    def in_views(on_detector: np.ndarray) -> np.ndarray:
        return rotate_incidence(on_detector, rotation, flip=stereo.scan_flip)

    band_azimuth = disc.get_item("kikuchi_azimuth")
    if "segments" in details:
        sectors = even_sectors(details["segments"])
        sectors[:, 0] = _azimuths(in_views(_unit_vectors(sectors[:, 0])))
        write_sectors(views, sectors, angle)
    else:
        from_band = 0.0 if band_azimuth is None else stereo.kikuchi_azimuth - band_azimuth
        if abs((from_band + 90) % 180 - 90) > SAME_BAND_DEG:
            return
        semi_axes = np.broadcast_to(details.get("semi_axes", details["radius"]), (2, 2))
        outlines = np.column_stack([views.incidence / angle, semi_axes / disc.radius])
        _write(views, "ellipse", outlines, angle)
    if band_azimuth is None:
        return
    along, across = in_views(_unit_vectors(band_azimuth + np.array([0.0, 90.0])))
    if "segments" in details:
        views._write_kikuchi(float(_azimuths(along)))
    if disc.has_item("kikuchi_edges"):
        centre = across * np.mean(disc.kikuchi_edges) / disc.radius
        views.metadata.set_item(BAND_CENTRE, np.tile(centre, (views.n_views, 1)))


def has_apertures(views: ViewStack) -> bool:
    """Return whether it is known what each of two or more views has collected."""
    return views.n_views > 1 and OUTLINES in views._directions()


def read_apertures(views: ViewStack, azimuth: float) -> tuple[np.ndarray, float | None]:
    """Return the apertures, and y of the band if it is known, with `azimuth` (degrees) as x."""
    rows = views._directions()
    outlines = rows[OUTLINES]
    directions = DIRECTIONS * np.exp(1j * np.deg2rad(azimuth))
    if views.metadata.get_item(APERTURES).shape == "ellipse":
        is_collected = is_in_ellipses(directions, outlines)
    else:
        is_collected = is_in_sectors(directions, read_sectors(views))
    band_centre = None
    if BAND_CENTRE in rows:
        band_centre = float(rotate_incidence(rows[BAND_CENTRE], -azimuth)[0, 1])
    return bin_apertures(is_collected), band_centre


def read_sectors(views: ViewStack) -> np.ndarray:
    """Return the sectors (V, 4) that `write_sectors` has noted."""
    outlines = views._directions()[OUTLINES]
    x, y, extent, width = outlines.T
    inner = np.hypot(x, y) - extent / 2
    return np.column_stack([_azimuths(outlines[:, :2]), width, inner, inner + extent])


def _write(views: ViewStack, shape: str, outlines: np.ndarray, convergence_angle: float) -> None:
    entries = {"shape": shape, "outlines": outlines, "convergence_angle": convergence_angle}
    views.metadata.set_item(APERTURES, entries)


def _unit_vectors(azimuths: np.ndarray) -> np.ndarray:
    return np.column_stack([np.cos(np.deg2rad(azimuths)), np.sin(np.deg2rad(azimuths))])


def _azimuths(vectors: np.ndarray) -> np.ndarray:
    return np.degrees(np.arctan2(vectors[..., 1], vectors[..., 0]))
