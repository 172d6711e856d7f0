"""What the lines of a series, as they are now, leave unexplained in each scan or image."""

from __future__ import annotations

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.result.stored_fit import posed_images_of
from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.nodes import likeliest_vectors
from hyperspy_stereo.lines.series.record import is_by_geometry, series_of
from hyperspy_stereo.lines.series.verdicts import MIN_VISIBLE_G_DOT_B
from hyperspy_stereo.series.by_hand.refit import is_by_parallax, simulate_matches
from hyperspy_stereo.signals.results.network import DislocationNetwork

SAME_LINE_PX = 4.5  # working pixels, from a line to the rim of its image
FALSE_LINE_PX = 2.0  # working pixels, half the width with which a false line is drawn
DETECTED_PROBABILITY = 0.5  # of a line map, from which a line is not false at all
SIGN_SIGMA_PX = 2.0  # of the area in which the stronger of two contrasts is determined
NOISE_SIGMA_PX = 0.7  # of a blur that suppresses noise more than lines
BLACK_QUANTILE, BLACK_FRACTION = 0.99, 0.8  # of the measured contrast


def difference_image(network: DislocationNetwork, index: int) -> np.ndarray:
    """Return grey levels (H, W): 0 on a missing line, 1 on a false one, and else 0.5."""
    if is_by_geometry(network):
        excess = _compare_lines(network, index)
    else:
        excess = _compare_contrast(_present_match(network, index))
    return np.clip((1 + excess) / 2, 0, 1)


def _compare_lines(network: DislocationNetwork, index: int) -> np.ndarray:
    """Return 1 where only the network has a visible line, and -1 where only the image has one."""
    series = series_of(network, "inspect")
    posed = posed_images_of(series)
    image = posed.images[index]
    working_px = posed.working_pixel / image.step
    radius = SAME_LINE_PX * working_px
    pixels = np.moveaxis(np.indices(image.line_map.shape)[::-1], 0, -1)
    tree = cKDTree(series.positions[:, index])
    distances, nearest = tree.query(pixels, distance_upper_bound=radius)
    is_near = np.isfinite(distances)

    g = series.reflections[index]
    is_extinct = g.any() & (np.abs(likeliest_vectors(network) @ g) < MIN_VISIBLE_G_DOT_B)
    expected = np.exp(-((distances / (FALSE_LINE_PX * working_px)) ** 2)) * image.is_valid
    expected[is_near] *= ~is_extinct[nearest[is_near]]
    detected = ndimage.maximum_filter(image.line_map, 2 * int(radius) + 1)
    absence = np.maximum(1 - detected / DETECTED_PROBABILITY, 0)
    return np.where(is_near, expected * absence, -image.line_map)


def _compare_contrast(match: Match) -> np.ndarray:
    """Return the simulated less the measured contrast (H, W), relative to that of a line."""
    measured = _amplitude(match.measured)
    of_lines = BLACK_FRACTION * np.quantile(measured, BLACK_QUANTILE) or 1.0
    if len(match.measured) == 1:  # a bright-field image, whose lines are dark
        return ndimage.gaussian_filter(match.difference[0], NOISE_SIGMA_PX) / of_lines
    # A line is dark in some rows of a scan and bright in others, so its strength gives the sign.
    # Without one of two close lines, the contrast differs but is as strong: that is dark too.
    residual = _amplitude(match.difference).clip(min=0)
    surplus = ndimage.gaussian_filter(_amplitude(match.simulated) - measured, SIGN_SIGMA_PX)
    return np.clip(2 * surplus - residual, -residual, residual) / of_lines


def _present_match(network: DislocationNetwork, index: int) -> Match:
    matches = series_of(network, "inspect").matches
    n_edits = len(network.provenance["Stereo"].get("edits", []))
    is_as_fitted = n_edits == (SeriesMetadata(network).refits or [0])[-1]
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
