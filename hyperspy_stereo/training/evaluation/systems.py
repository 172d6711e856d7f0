"""The detectors and matchers that are compared, by name."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

import numpy as np

from hyperspy_stereo.image.ridge_detector import PERMISSIVE, STRICT
from hyperspy_stereo.lines.matches import MatchedLines, MatchSettings
from hyperspy_stereo.training.recipe.scene import Scene

RIDGE, UNET, AUGMENTED = "ridge filter", "U-Net", "U-Net, augmented"
SEMIGLOBAL = "SGM-like, 8 paths"


@dataclass(frozen=True)
class Weights:
    """Weights to evaluate: names of shipped ones or paths."""

    # str, optional: Default: those that come with the package, if there are any.
    detector: str | None = None
    matcher: str | None = None
    scm: str | None = None


@dataclass(frozen=True, eq=False)
class Answer:
    """What a matcher says about the left view."""

    # (H, W) or MatchedLines: px, NaN where it says nothing; or lines.
    disparity: np.ndarray | MatchedLines
    # (N,) bool, optional: Points of lines that it stands by; all if None.
    accepted: np.ndarray | None = None


def detectors(weights: Weights, augmented: bool = True) -> tuple[str, ...]:
    """Names of the detectors that can run with these weights."""
    from hyperspy_stereo.weights.weight_files import shipped

    if weights.detector is None and not shipped("detector"):
        return (RIDGE,)
    return (RIDGE, UNET, AUGMENTED) if augmented else (RIDGE, UNET)


def best_detector(weights: Weights) -> str:
    """The detector whose masks are matched: the network where there is one."""
    return detectors(weights, augmented=False)[-1]


def detect(name: str, image: np.ndarray, weights: Weights) -> tuple[np.ndarray, np.ndarray]:
    """Probability of lines and of boundaries in a view, (H, W) each."""
    if name == RIDGE:
        from hyperspy_stereo.image.ridge_detector import ridge_probability

        return ridge_probability(image, polarity="auto")
    if name in (UNET, AUGMENTED):
        from hyperspy_stereo.lines.detection.neural_detector import unet_probability

        return unet_probability(image, weights=weights.detector, augment=name == AUGMENTED)
    raise ValueError(f"no detector {name!r}; there are {RIDGE!r}, {UNET!r} and {AUGMENTED!r}.")


def thresholds_of(name: str, weights: Weights) -> tuple[float, float]:
    """Probabilities above which a detector calls a pixel a line, and a candidate."""
    if name == RIDGE:
        return STRICT, PERMISSIVE
    from hyperspy_stereo.lines.detection.detector_weights import thresholds
    from hyperspy_stereo.lines.detection.neural_detector import detector_info

    return thresholds(detector_info(weights.detector)[1])


def best_matcher(weights: Weights) -> str:
    """The matcher on its own, without the fit: with the learned descriptor where there is one."""
    return f"ours, {_descriptors(weights)[-1]}"


def _descriptors(weights: Weights) -> tuple[str, ...]:
    from hyperspy_stereo.lines.matching.appearance import shipped_weights

    learned = weights.matcher is not None or shipped_weights() is not None
    return ("correlation", "learned") if learned else ("correlation",)


Matcher = Callable[[np.ndarray, np.ndarray, Scene], Answer]


def matchers(weights: Weights) -> dict[str, Matcher]:
    """Functions of images (2, H, W), probabilities (2, H, W) and the scene, by name."""
    from hyperspy_stereo.weights.weight_files import shipped

    levels = thresholds_of(best_detector(weights), weights)
    found: dict[str, Matcher] = {SEMIGLOBAL: partial(_semiglobal, levels=levels)}
    if weights.scm is not None or "scm" in shipped("scm"):
        found["scm, raw"] = partial(_scm_raw, levels=levels, weights=weights.scm)
        found["scm, refined"] = partial(_scm_refined, levels=levels, weights=weights.scm)
    kinds = _descriptors(weights)
    ours: dict[str, Any] = {"levels": levels, "weights": weights.matcher}
    found |= {f"ours, {kind}": partial(_ours, kind=kind, **ours) for kind in kinds}
    found["ours, fitted"] = partial(_fitted, kind=kinds[-1], **ours)
    return found


def _semiglobal(images, probability, scene, levels) -> Answer:
    from hyperspy_stereo.training.evaluation.semiglobal import semiglobal_disparity

    low, high = np.nanmin(scene.disparity), np.nanmax(scene.disparity)
    disparity = semiglobal_disparity(images, float(low), float(high))
    return Answer(np.where(probability[0] > levels[0], disparity, np.nan))


def _scm_raw(images, probability, scene, levels, weights) -> Answer:
    from hyperspy_stereo.lines.matching.scm.disparity import raw_disparity

    return Answer(raw_disparity(images, probability[0] > levels[0], weights)[0])


def _scm_refined(images, probability, scene, levels, weights) -> Answer:
    from hyperspy_stereo.lines.matching.scm.disparity import scm_disparity

    return Answer(scm_disparity(images, probability > levels[0], weights)[0])


def _ours(images, probability, scene, levels, kind, weights) -> Answer:
    left = _matches(images, probability, levels, kind, weights)[0]
    return Answer(left, left.matched)


def _fitted(images, probability, scene, levels, kind, weights) -> Answer:
    """What `reconstruct` makes of the matches: lines, fitted to both views."""
    from hyperspy_stereo.geometry.views import incidence_pair
    from hyperspy_stereo.signals.results.network import DislocationNetwork

    incidence = incidence_pair(scene.info["angle"])
    network = DislocationNetwork.from_matches(
        _matches(images, probability, levels, kind, weights),
        geometry=scene.info.get("geometry", "tiltless"),
        incidence=incidence,
        image_shape=images.shape[1:],
    )
    return Answer(network.refine(images, incidence).views[0])


def _matches(images, probability, levels, kind, weights) -> list[MatchedLines]:
    from hyperspy_stereo.lines.matching.match import match_views

    return match_views(
        images,
        probability > levels[0],
        probability > levels[1],
        settings=MatchSettings(descriptor=kind),
        weights=weights if kind == "learned" else None,
    )
