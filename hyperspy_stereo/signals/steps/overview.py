"""What lines keep of the scan that their views were made from."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import numpy as np
from scipy import ndimage

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.geometry.affine import apply_affine
from hyperspy_stereo.scan.cleaning.overview import ScanOverview, outlines
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.indexing.picture import IndexedPattern
from hyperspy_stereo.signals import scan_state

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.view_stack import ViewStack


def describe_scan(views: ViewStack, network: DislocationNetwork) -> None:
    """Give lines the overview and the crystal of their scan, and the foil's part of their field."""
    if (crystal := views.metadata.get_item(scan_state.CRYSTAL)) is not None:
        in_scan = CrystalFrame.from_list(json.loads(str(crystal.structure)))
        network.crystal_frame = in_scan.rotated(-network.view_geometry.scan_angle)
        labels = np.array(str(crystal.Bragg.labels).splitlines())
        arrays = np.asarray(crystal.images), np.asarray(crystal.Bragg.lines)
        network.indexed_pattern = IndexedPattern(*arrays, labels)
    disc = views.metadata.get_item(scan_state.DISC)
    network.scan_overview = overview = scan_overview(views, disc, disc)
    if network.field_map is None and overview is not None and overview.vacuum.any():
        network.foil_fraction = 1 - _fraction_in_field(views, overview.vacuum)


def scan_overview(signal: Signal2D, node: Any, band: Any) -> ScanOverview | None:
    """Return the overview of a scan or of its views; None if they were made without one.

    `node` is the branch of the metadata with the disc, and `band` that with the Kikuchi line and
    the dead pixels.
    """
    cleaning = scan_state.cleaning(signal)
    if cleaning.bright_field is None or node is None or not node.has_item("pattern"):
        return None
    offsets = []
    if band.has_item("kikuchi_azimuth"):
        offsets = list(band.get_item("kikuchi_edges", default=[band.kikuchi_offset]))
    disc = Disc(tuple(node.centre), float(node.radius), 0.0)
    stretch = np.asarray(node.stretch) if node.has_item("stretch") else None
    rim, edges = outlines(disc, stretch, band.get_item("kikuchi_azimuth", default=0.0), offsets)
    pattern, dose = np.asarray(node.pattern), cleaning.in_order(cleaning.bright_field)
    mask = np.asarray(band.get_item("dead_pixels", default=np.zeros(pattern.shape)), bool)
    vacuum = np.zeros(dose.shape, bool)
    if cleaning.vacuum is not None:
        vacuum = cleaning.in_order(cleaning.vacuum)
    dose = (dose / max(np.median(dose), 1e-12)).astype(np.float32)
    return ScanOverview(pattern, mask, rim, edges, dose, vacuum, cleaning.notes)


def _fraction_in_field(views: ViewStack, region: np.ndarray) -> float:
    """Return how much of the scan that the views show lies in a region (Ny, Nx) of it."""
    inside = views._inside_scan()
    if inside is None:  # views that have lost their place in the scan
        return float(region.mean())
    pixels = np.argwhere(inside)[:, ::-1]
    x, y = apply_affine(views.view_transform, pixels).T
    return float(ndimage.map_coordinates(region, [y, x], order=0, mode="nearest").mean())
