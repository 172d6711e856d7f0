"""Dislocation density of a network: line length per volume, with its error."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.lines import continued_lines
from hyperspy_stereo.geometry.affine import affine_scale
from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.scan.rectified import inside_scan

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork


def network_density(network: DislocationNetwork) -> tuple[float, float]:
    """Density and its 1-sigma in ``network.density_units``; NaN if the volume is not known."""
    image, scan = network.image_shape, network.scan_shape
    if image is not None:
        pixels = np.prod(image) if scan is None else inside_scan(network.to_scan, image, scan).sum()
    else:
        pixels = np.nan if scan is None else np.prod(scan) / affine_scale(network.to_scan) ** 2
    thickness = network.foil_thickness
    volume = pixels * network.pixel_size**2 * thickness
    if not volume > 0 or network.n_lines == 0 or not shows_thickness(network):
        return np.nan, np.nan
    error = network.foil_thickness_error
    if error is None:
        order = np.argsort(network.points[:, 2])
        error = np.hypot(*network.sigma[order[[0, -1]]])
    whole = continued_lines(network.lines, network.pixel_size)
    lengths = np.bincount(whole, weights=network.line_lengths)
    each = lengths / volume / METRES.get(network.units, 1.0) ** 2
    return float(each.sum()), float(np.hypot(np.linalg.norm(each), each.sum() * error / thickness))


def shows_thickness(network: DislocationNetwork) -> bool:
    """Whether the thickness was set, or the lines spread in depth by more than their errors."""
    if network.foil_thickness_error is not None:
        return True
    low, high = np.quantile(network.points[:, 2], [0.1, 0.9])
    # The middle 80 % of one layer lie within 2.5 sigma; twice that is a thickness. Depths are
    # hardly ever known to less than a pixel, whatever sigma says.
    return bool(high - low > 5.0 * max(np.median(network.sigma), network.pixel_size))
