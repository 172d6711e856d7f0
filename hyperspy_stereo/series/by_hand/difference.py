"""What the lines of a series, as they are now, leave unexplained in each scan or image."""

from __future__ import annotations

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.series.record import is_by_geometry, series_of, series_record
from hyperspy_stereo.series.by_hand.refit import is_by_parallax, simulate_matches
from hyperspy_stereo.series.result.stored_fit import posed_images_of

SAME_LINE_PX = 4.5  # working pixels, from a line to the rim of its image
NOISE_SIGMA_PX = 0.7  # of a blur that suppresses noise more than lines
BLACK_QUANTILE, BLACK_FRACTION = 0.99, 0.8  # of the measured contrast


def difference_image(network: DislocationNetwork, index: int) -> np.ndarray:
    """Return an image (H, W) that is 1 where all is explained, and 0 on a line that is missing."""
    if is_by_geometry(network):
        return 1 - _find_unexplained(network, index)
    match = _present_match(network, index)
    of_lines = BLACK_FRACTION * np.quantile(_amplitude(match.measured), BLACK_QUANTILE)
    return np.clip(1 - _amplitude(match.difference) / (of_lines or 1.0), 0, 1)


def _find_unexplained(network: DislocationNetwork, index: int) -> np.ndarray:
    """Return the line map of an image without the lines of the network."""
    series = series_of(network, "inspect")
    posed = posed_images_of(series)
    image = posed.images[index]
    is_line = image.line_map > 0
    distances, _ = cKDTree(series.positions[:, index]).query(np.argwhere(is_line)[:, ::-1])
    unexplained = image.line_map.copy()
    unexplained[is_line] *= distances * image.step > SAME_LINE_PX * posed.working_pixel
    return unexplained


def _present_match(network: DislocationNetwork, index: int) -> Match:
    matches = series_of(network, "inspect").matches
    n_edits = len(network.provenance["Stereo"].get("edits", []))
    is_as_fitted = n_edits == series_record(network).get("refits", [0])[-1]
    if (is_as_fitted or is_by_parallax(network)) and matches and matches[index].measured.size:
        return matches[index]
    return simulate_matches(network, [index])[0]


def _amplitude(rows: np.ndarray) -> np.ndarray:
    """Return the rms (H, W) of images (R, H, W) above its usual level."""
    if len(rows) > 1:  # dirt is alike in all rows of the disc, and a dislocation is not
        rows = rows - rows.mean(axis=0)
    smooth = ndimage.gaussian_filter(rows, (0, NOISE_SIGMA_PX, NOISE_SIGMA_PX))
    rms = np.sqrt(np.square(smooth).mean(axis=0))
    return rms - np.quantile(rms, 0.25)
