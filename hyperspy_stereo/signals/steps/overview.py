"""What lines keep of the scan that their views were made from."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.geometry.affine import apply_affine
from hyperspy_stereo.lines.record.scan_summary import scan_overview
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.indexing.picture import IndexedPattern

if TYPE_CHECKING:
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


def _fraction_in_field(views: ViewStack, region: np.ndarray) -> float:
    """Return how much of the scan that the views show lies in a region (Ny, Nx) of it."""
    inside = views._inside_scan()
    if inside is None:  # views that have lost their place in the scan
        return float(region.mean())
    pixels = np.argwhere(inside)[:, ::-1]
    x, y = apply_affine(views.view_transform, pixels).T
    return float(ndimage.map_coordinates(region, [y, x], order=0, mode="nearest").mean())
