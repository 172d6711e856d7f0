"""Disparity of the lines of a pair by the published stereo network."""

from __future__ import annotations

from copy import deepcopy
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike, NDArray

from hyperspy_stereo.lines.matching.match import check_inputs
from hyperspy_stereo.weights.weight_files import file_of, load_weights, restore, stamp_of

if TYPE_CHECKING:
    from hyperspy_stereo.lines.matching.scm.network import SCMNet


REACH = 3.0  # px; the published limit


def refine_disparity(disparity: ArrayLike, other_mask: ArrayLike, reach: float = REACH) -> NDArray:
    """Move each point's counterpart to the nearest detected pixel of its row.

    Superseded by :func:`match_views`, and kept for comparison.

    A point at x of the left view is expected at x + d of the right one. If that falls on a
    detected pixel, d stays. If not, but one lies within the reach in the same row, d is changed
    so that the counterpart is that pixel; of two equally near ones the left is taken. Else d
    stays too.

    Parameters
    ----------
    disparity : (H, W) array of float
        x_right - x_left in px of the left view, NaN where there is nothing.
    other_mask : (H, W) array of bool
        Detected pixels of the right view.
    reach : float, default 3
        Farthest move in px; the published limit.

    Raises
    ------
    ValueError
        If the arrays differ in shape or are not 2D, or the reach is negative.

    References
    ----------
    O. Altingövde et al., Ultramicroscopy 234 (2022) 113460.

    Examples
    --------
    >>> import numpy as np
    >>> disparity = np.full((1, 16), np.nan)
    >>> disparity[0, 2:4] = 4.3
    >>> other = np.zeros((1, 16), bool)
    >>> other[0, 8] = True
    >>> refine_disparity(disparity, other)[0, 2:4].tolist()
    [6.0, 5.0]
    """
    return snap_to_lines(disparity, other_mask, reach)


def snap_to_lines(disparity: ArrayLike, other_mask: ArrayLike, reach: float = REACH) -> NDArray:
    """Return what `refine_disparity` does."""
    disparity, other = np.array(disparity, np.float32), np.asarray(other_mask, bool)
    if disparity.ndim != 2 or disparity.shape != other.shape:
        raise ValueError(
            f"disparity has the shape {disparity.shape} and other_mask {other.shape}; both must "
            "be (rows, columns) of one size. Give the mask of the other view, not of both."
        )
    if not reach >= 0:
        raise ValueError(f"reach={reach}: give a distance of 0 px or more.")
    rows, columns = np.nonzero(np.isfinite(disparity))
    target = columns + disparity[rows, columns]
    width = other.shape[1]
    place = np.rint(target).astype(int)
    best, distance = np.zeros(len(rows), int), np.full(len(rows), np.inf)
    around = int(np.floor(reach + 0.5))  # the nearest pixel's middle is up to 0.5 px away
    for step in range(-around, around + 1):
        column = place + step
        inside = (column >= 0) & (column < width)
        away = np.abs(column - target)
        hit = inside & other[rows, np.clip(column, 0, width - 1)] & (away < distance)
        best[hit], distance[hit] = column[hit], away[hit]
    moved = (distance > 0.5) & (distance <= reach)
    disparity[rows[moved], columns[moved]] = (best - columns)[moved]
    return disparity


def scm_disparity(
    images: ArrayLike, masks: ArrayLike, weights: str | Path | SCMNet | None = None
) -> tuple[NDArray, NDArray]:
    """Disparity on the lines of the left view, as the published method finds it.

    Superseded by :func:`match_views`, and kept for comparison.

    The network gives every pixel of the left mask a distribution of disparities; its mean is
    then refined to the nearest detected pixel of the right view.

    Parameters
    ----------
    images : (2, H, W) array of float
        Left and right view; corresponding features in the same row.
    masks : (2, H, W) array of bool
        Detected lines of both views.
    weights : str, Path or SCMNet, optional
        Name or file of weights, or a network. Default: ``"scm"``, the reduced network that comes
        with the package.

    Returns
    -------
    disparity : (H, W) float32 ndarray
        x_right - x_left in px of the left view, NaN off its mask.
    sigma : (H, W) float32 ndarray
        Standard deviation of the distribution before refinement in px, NaN off the mask.

    Raises
    ------
    ValueError
        For arrays of other shapes, values that are not finite, or bad weights.

    See Also
    --------
    raw_disparity : without refinement.
    hyperspy_stereo.lines.match_views : the curve-aware matcher, which is faster and better.

    References
    ----------
    O. Altingövde et al., Ultramicroscopy 234 (2022) 113460.

    Examples
    --------
    >>> import numpy as np
    >>> from hyperspy_stereo.lines import SCMNet
    >>> images = np.random.default_rng(0).normal(size=(2, 40, 50))
    >>> masks = images > 1
    >>> network = SCMNet(channels=2, max_disparity=8, hourglasses=1)  # random: no real matches
    >>> disparity, sigma = scm_disparity(images, masks, network)
    >>> bool((np.isfinite(disparity) == masks[0]).all()), bool(np.nanmin(sigma) >= 0)
    (True, True)
    """
    if np.ndim(images) != 3 or np.shape(images)[0] != 2:
        raise ValueError(
            f"images has the shape {np.shape(images)}; the network needs the images and masks of "
            "two views, (2, H, W). For more views call hyperspy_stereo.lines.match_views."
        )
    views, lines, _, _ = check_inputs(images, masks, None, None)
    assert views is not None  # as images were given
    disparity, sigma = predict_disparity(views, lines[0], weights)
    return snap_to_lines(disparity, lines[1]), sigma


def raw_disparity(
    images: ArrayLike, mask: ArrayLike, weights: str | Path | SCMNet | None = None
) -> tuple[NDArray, NDArray]:
    """As `scm_disparity`, but before refinement, on a `mask` (H, W) of the left view.

    Superseded by :func:`match_views`, and kept for comparison.

    Raises
    ------
    ValueError
        If images and mask do not fit together.

    Examples
    --------
    >>> import numpy as np
    >>> from hyperspy_stereo.lines import SCMNet
    >>> network = SCMNet(channels=2, max_disparity=8, hourglasses=1)
    >>> disparity, sigma = raw_disparity(np.zeros((2, 32, 32)), np.eye(32, dtype=bool), network)
    >>> disparity.shape
    (32, 32)
    """
    return predict_disparity(images, mask, weights)


def predict_disparity(
    images: ArrayLike, mask: ArrayLike, weights: str | Path | SCMNet | None = None
) -> tuple[NDArray, NDArray]:
    """Return what `raw_disparity` does."""
    import torch

    from hyperspy_stereo.lines.detection.neural_detector import normalised
    from hyperspy_stereo.lines.matching.scm.network import SCMNet, moments

    images, mask = np.asarray(images, np.float32), np.asarray(mask, bool)
    if images.ndim != 3 or len(images) != 2 or mask.shape != images.shape[1:]:
        raise ValueError(
            f"images has the shape {images.shape} and mask {mask.shape}; (2, H, W) and (H, W) "
            "are needed."
        )
    disparity = np.full(mask.shape, np.nan, np.float32)
    sigma = disparity.copy()
    if not mask.any():
        return disparity, sigma
    network = weights if isinstance(weights, SCMNet) else load_network(weights)
    where = network.disparities.device
    views = np.stack([_padded(normalised(image)) for image in images])
    left, right = torch.from_numpy(views).to(where)[:, None]
    training = network.training
    network.eval()
    with torch.inference_mode():
        score = network.coarse(left, right)[-1]
        rows, columns = torch.from_numpy(mask).to(where).nonzero(as_tuple=True)
        scores = network.scores_at(score, (torch.zeros_like(rows), rows, columns))
        mean, variance = moments(scores, network.disparities)
    network.train(training)
    disparity[mask], sigma[mask] = mean.cpu().numpy(), variance.sqrt().cpu().numpy()
    return disparity, sigma


def load_network(weights: str | Path | None = None) -> SCMNet:
    """A copy of the network in a file of weights (by default ``"scm"``), ready for inference.

    Raises
    ------
    ValueError
        If there are no such weights, or they are damaged or of another kind.
    """
    path = file_of("scm" if weights is None else weights, "scm")
    return deepcopy(_built(path, stamp_of(path)))


@lru_cache(maxsize=2)
def _built(path: Path, stamp: tuple[int, ...]) -> SCMNet:
    """The network of a file; read once in a process, and again if the file changes."""
    from hyperspy_stereo.lines.matching.scm.network import SCMNet

    state, info = load_weights(path, "scm")
    network = SCMNet(**info["architecture"])
    restore(network, state, path.stem)  # half precision in the file becomes float32 here
    return network.eval()


def _padded(channels: NDArray, multiple: int = 16) -> NDArray:
    """Channels mirrored at the lower and right edges to a multiple of what the network needs."""
    grow = [(0, 0), *((0, -n % multiple) for n in channels.shape[1:])]
    return np.pad(channels, grow, mode="symmetric")
