"""How a detection and a matching are scored against exact truth.

All scores compare centre lines, one pixel wide, so that thick lines count no more than thin ones.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike
from scipy.spatial import cKDTree
from skimage.morphology import skeletonize

from hyperspy_stereo.lines.matches import MatchedLines
from hyperspy_stereo.topology.masks import centre_line_scores, near, share_of
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, BOUNDARY, IGNORE, LINE, Scene


def line_scores(
    probability: ArrayLike, label: ArrayLike, tolerance: float = 2.0, threshold: float = 0.5
) -> dict[str, float]:
    """Score detected lines against the labels of one view.

    The predicted centre line is the skeleton of ``probability >= threshold``, the true one that of
    the pixels with `LINE`. Pixels with `IGNORE`, `AMBIGUOUS` or `BOUNDARY`, and those within the
    tolerance of one, are left out on both sides: whatever is predicted near an invisible line is
    neither right nor wrong.

    Parameters
    ----------
    probability : (H, W) array_like
        Probability of a line in each pixel, 0 to 1; a bool mask will do.
    label : (H, W) array_like of uint8
        Bits of `recipe.scene`.
    tolerance : float
        In px; a hand-drawn line is no more accurate than the default.
    threshold : float
        Lowest probability that counts as a line.

    Returns
    -------
    dict
        f1, precision, recall, cldice : as in `topology.centre_line_scores` (true lines are 3 px);
        boundary_as_line : share of `BOUNDARY` pixels, more than 3 px from `LINE` and `IGNORE`,
        that are called line (NaN if there are none);
        boundary_pixels : number of these pixels.

    Raises
    ------
    ValueError
        If the arrays differ in shape or are not 2-D, or the label is not integer.

    Examples
    --------
    >>> label = np.zeros((32, 32), np.uint8)
    >>> label[15:18, 2:30] = LINE
    >>> line_scores(label == LINE, label)["f1"]
    1.0
    """
    probability, label = np.asarray(probability), np.asarray(label)
    if probability.ndim != 2 or probability.shape != label.shape:
        raise ValueError(
            f"probability has the shape {probability.shape} and label {label.shape}; give those "
            "of one view, both (H, W)."
        )
    if label.dtype.kind not in "iu":
        raise ValueError(
            f"label has the dtype {label.dtype}; bits are needed: take one view of Scene.label."
        )
    called = probability >= threshold
    lines = (label & LINE) > 0
    left_out = near((label & (IGNORE | AMBIGUOUS | BOUNDARY)) > 0, tolerance)
    boundary = (label & BOUNDARY) > 0
    boundary &= ~near((label & (LINE | IGNORE)) > 0, 3.0)
    return {
        **centre_line_scores(called, lines, left_out, tolerance),
        "boundary_as_line": share_of(called, boundary),
        "boundary_pixels": int(boundary.sum()),
    }


def matchable(scene: Scene) -> np.ndarray:
    """Pixels of the left view whose disparity is scored."""
    label, disparity = scene.label[0], scene.disparity[0]
    where = skeletonize((label & LINE) > 0)
    where &= np.isfinite(disparity) & ((label & (AMBIGUOUS | IGNORE | BOUNDARY)) == 0)
    rows, columns = np.nonzero(where)
    partner = np.rint(columns + disparity[rows, columns]).astype(int)
    inside = (partner >= 0) & (partner < label.shape[1])
    there = scene.label[1][rows, np.clip(partner, 0, label.shape[1] - 1)]
    unseen = (there & (IGNORE | BOUNDARY)) > 0
    where[rows, columns] = inside & ~unseen
    return where


def point_errors(
    answer: np.ndarray | MatchedLines, scene: Scene, accepted: np.ndarray | None = None
) -> tuple[np.ndarray, np.ndarray]:
    """Error (px) and index of the answer within 2 px of each scored pixel, else NaN and -1."""
    if isinstance(answer, MatchedLines):
        keep = np.ones(len(answer.points), bool) if accepted is None else np.asarray(accepted, bool)
        if keep.shape != (len(answer.points),):
            raise ValueError(
                f"accepted has the shape {keep.shape}, but the match {len(answer.points)} points."
            )
        number = np.flatnonzero(keep & np.isfinite(answer.disparity))
        points, disparity = answer.points[number], answer.disparity[number]
    else:
        answer = np.asarray(answer, float)
        if answer.shape != scene.label.shape[1:]:
            raise ValueError(
                f"the disparity has the shape {answer.shape}, but the scene "
                f"{scene.label.shape[1:]}."
            )
        if accepted is not None:
            raise ValueError(
                "accepted belongs to a MatchedLines; set refused pixels of a map to NaN."
            )
        points = np.argwhere(np.isfinite(answer))[:, ::-1]
        number = np.flatnonzero(np.isfinite(answer))
        disparity = answer.flat[number]
    rows, columns = np.nonzero(matchable(scene))
    error, index = np.full(rows.size, np.nan), np.full(rows.size, -1)
    if len(points) and rows.size:
        pixels = np.column_stack([columns, rows])
        distance, nearest = cKDTree(points).query(pixels, distance_upper_bound=2.0 + 1e-9)
        found = np.isfinite(distance)
        error[found] = disparity[nearest[found]] - scene.disparity[0][rows, columns][found]
        index[found] = number[nearest[found]]
    return error, index


def matching_scores(
    answer: np.ndarray | MatchedLines,
    scene: Scene,
    angle: float,
    accepted: np.ndarray | None = None,
) -> dict[str, float]:
    """Score the disparity of the left view's lines.

    The pixels in question are those of `matchable`. Each takes the nearest answer within 2 px.
    Answers elsewhere, on false lines, are not counted here but in the precision of the detection.

    Parameters
    ----------
    answer : (H, W) ndarray or MatchedLines
        Disparity x_right - x_left in px, NaN where there is none; or lines with disparity.
    scene : Scene
        The truth.
    angle : float
        Stereo angle in degrees, for the depth.
    accepted : (N,) bool ndarray, optional
        Points of a `MatchedLines` that count as answers. Default: all.

    Returns
    -------
    dict
        coverage : share of the pixels in question with an answer, 0 to 1;
        over1, over3, over5 : share of the answers wrong by more than 1, 3, 5 px, %;
        epe, median : mean and median size of the errors of the answers, px;
        depth_error : mean size of the errors in depth, px;
        pixels : number of pixels in question.
        NaN where there is nothing to score.

    Raises
    ------
    ValueError
        For arrays that do not fit the scene, or an angle that is not above 0.

    Examples
    --------
    >>> label = np.zeros((2, 32, 64), np.uint8)
    >>> label[0, 4:28, 19:22] = label[1, 4:28, 24:27] = LINE
    >>> truth = np.where(label > 0, 5.0, np.nan).astype(np.float32)
    >>> scene = Scene(np.ones(label.shape, np.float32), label, truth, np.int16(label) - 1)
    >>> scores = matching_scores(truth[0] + 0.5, scene, angle=6.0)
    >>> scores["coverage"], scores["epe"], round(scores["depth_error"], 2)
    (1.0, 0.5, 4.77)
    """
    if not angle > 0:
        raise ValueError(f"angle={angle!r}: give the stereo angle of the pair in degrees, above 0.")
    return error_scores(point_errors(answer, scene, accepted)[0], scene, angle)


def error_scores(error: np.ndarray, scene: Scene, angle: float) -> dict[str, float]:
    """Scores of errors in px, NaN where there is no answer; see `matching_scores`."""
    size = np.abs(error[np.isfinite(error)])
    half = np.radians(angle) / 2
    per_depth = 2 * (np.sin(half) if scene.info.get("geometry") == "tilt" else np.tan(half))
    scores = dict.fromkeys(("over1", "over3", "over5", "epe", "median", "depth_error"), np.nan)
    if size.size:
        scores = {f"over{k}": 100 * float(np.mean(size > k)) for k in (1, 3, 5)}
        scores |= {"epe": float(size.mean()), "median": float(np.median(size))}
        scores["depth_error"] = float(size.mean() / per_depth)
    coverage = size.size / error.size if error.size else np.nan
    return {"coverage": coverage, **scores, "pixels": int(error.size)}


@dataclass(frozen=True, eq=False)
class Reliability:
    """Probabilities that were stated and shares that were right, in bins."""

    said: np.ndarray  #: (B,) mean of what was stated in each bin, NaN in an empty one
    true: np.ndarray  #: (B,) share that was right, or the observed deviation
    count: np.ndarray  #: (B,) members of the bin

    @property
    def error(self) -> float:
        """Mean difference of what was stated and true, weighted by the members."""
        gap = np.nan_to_num(np.abs(self.said - self.true))
        return float((gap * self.count).sum() / max(self.count.sum(), 1))


def reliability_of(said: np.ndarray, right: np.ndarray, bins: int = 10) -> Reliability:
    """Bin probabilities and compare them with how often they were right."""
    said, right = np.asarray(said, float).ravel(), np.asarray(right, bool).ravel()
    which = np.clip((said * bins).astype(int), 0, bins - 1)
    count = np.bincount(which, minlength=bins).astype(float)
    with np.errstate(invalid="ignore"):
        mean, share = (np.bincount(which, values, bins) / count for values in (said, right))
    return Reliability(mean, share, count)
