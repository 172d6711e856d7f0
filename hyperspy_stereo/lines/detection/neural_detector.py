"""The probabilities of lines in one array, for programs that work without signals."""

from __future__ import annotations

import os
from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.image.ridge_detector import check_image
from hyperspy_stereo.lines.detection.detector import detector_info
from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights
from hyperspy_stereo.lines.detection.finding import Known, UNetSettings, find_lines
from hyperspy_stereo.lines.detection.network import Maps, normalised
from hyperspy_stereo.lines.detection.polarity import AUTOMATIC

__all__ = ["detector_info", "normalised", "unet_probability"]


def unet_probability(
    image: np.ndarray,
    weights: DetectorWeights | str | os.PathLike | None = None,
    scales: str | float | Sequence[float] = "auto",
    augment: bool = False,
    valid: np.ndarray | None = None,
    device: str | None = None,
    straight_boundaries: bool = True,
    second_look: bool = True,
    polarity: str = AUTOMATIC,
) -> Maps:
    """Calibrated probabilities of dislocation lines and of boundaries in one view.

    Samples of the view first tell at which scale its lines show best, and the view is resampled to
    that scale. A network then finds the dislocations, and tells them from boundaries, slip traces,
    fringes, particles and lettering.

    Parameters
    ----------
    image : (H, W)
        One view, real and finite, at least 32 px a side. Scale and offset do not matter.
    weights : DetectorWeights, str or path, optional
        Shipped weights or a ``.safetensors`` file of your own; by default
        ``DetectorWeights.DEFAULT``. Weights from ``adapt()`` answer as their starting weights do,
        with a warning, if the image is unlike those that they were adapted to.
    scales : "auto", float or sequence of float, default "auto"
        "auto": by the width and the length of the lines. Numbers: the view is enlarged by each of
        them, and the mean taken; 1 is as it is.
    augment : bool, default False
        More passes at other scales: slower, a little better.
    valid : (H, W) bool, optional
        Pixels that hold data; no line is found elsewhere. By default all but constant rims.
    device : str, optional
        Where torch computes, for example "cuda"; by default the CPU.
    straight_boundaries : bool, default True
        Whether what runs straight from one edge of the view to another may be a boundary or a
        trace. False for views of long straight dislocations, such as misfit dislocations.
    second_look : bool, default True
        Whether the network also sees the view at half of the scale, which supports diffuse lines.
        Only with ``scales="auto"``.
    polarity : {"auto", "dark", "bright"}, default "auto"
        Whether lines are darker or brighter than their background; "auto" reads it from the lines
        of the view.

    Returns
    -------
    line : (H, W) float32 in [0, 1]
        Probability of a dislocation line, about 3 px wide along each. Zeros where the image is
        constant. `detector_weights.thresholds` gives the levels of lines and candidates.
    boundary : (H, W) float32 in [0, 1]
        Probability of a grain boundary, a fault's fringes or another extended thing. On a line,
        it is the probability that this line is no dislocation.

    Raises
    ------
    ValueError
        If the image is not 2D, too small or not finite; an option is unknown; the weights cannot
        be used (:func:`~hyperspy_stereo.weights.weight_files.load_weights` says why).
    TypeError
        If the image is complex or not numeric, or `weights` is no name or path.

    References
    ----------
    O. Ronneberger et al., MICCAI (2015) 234 (U-Net); C. Guo et al., Proc. ICML (2017) 1321
    (calibration).

    Examples
    --------
    >>> line, boundary = unet_probability(np.random.default_rng(0).random((60, 80)))
    >>> line.shape, boundary.dtype
    ((60, 80), dtype('float32'))
    """
    image = check_image(image)
    is_valid = np.ones(image.shape, bool) if valid is None else np.asarray(valid, bool)
    settings = UNetSettings(weights, device, augment, straight_boundaries, second_look)
    result = find_lines(image, Known(is_valid=is_valid, scales=scales, polarity=polarity), settings)
    return result.line, result.boundary
