"""The joint fit of a pair's lines as arrays and plain values, and back."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import numpy as np

if TYPE_CHECKING:
    from hyperspy_stereo.lines.fit.refine import RefinedLines
    from hyperspy_stereo.lines.fit.view_errors import ViewErrors

FLAGS = ("fitted", "aligned", "crossing")


def fit_state(fit: RefinedLines) -> tuple[dict[str, np.ndarray], dict[str, Any]]:
    """Everything that a fit holds besides the points of its network."""
    arrays = {
        f"fit_{name}": np.concatenate([*getattr(fit, name), np.zeros(0, bool)]).astype(np.uint8)
        for name in FLAGS
    }
    known = [pattern for pattern in fit.patterns if pattern is not None]
    arrays["fit_chi2"] = np.asarray(fit.chi2, dtype=np.float64)
    arrays["fit_points"] = np.concatenate(
        [np.column_stack([p.base, p.normal, p.depth]) for p in known] + [np.zeros((0, 5))]
    )
    arrays["fit_profile"] = np.concatenate([p.profile.ravel() for p in known] + [np.zeros(0)])
    arrays["fit_across"] = np.concatenate([p.across for p in known] + [np.zeros(0)])
    frame = fit.projection
    meta = {
        "shapes": [None if p is None else list(p.profile.shape) for p in fit.patterns],
        "spacing": [p.spacing for p in known],
        "geometry": frame.geometry,
        "centre": [float(c) for c in frame.centre],
        "reference": [float(t) for t in frame.reference],
        "parallax_azimuth": frame.parallax_azimuth,
        "view_errors": _errors_state(fit.view_errors),
        "joined": fit.joined,
        "shape": None if fit.shape is None else list(fit.shape),
    }
    return arrays, meta


def fit_from_state(
    arrays: dict[str, np.ndarray],
    meta: dict[str, Any],
    lines: list[np.ndarray],
    sigma: list[np.ndarray],
) -> RefinedLines:
    """A fit from what :func:`fit_state` made of it."""
    from hyperspy_stereo.lines.fit.refine import Pattern, RefinedLines
    from hyperspy_stereo.lines.fit.reprojection import Projection

    ends = np.cumsum([len(line) for line in lines])[:-1]
    fitted, aligned, crossing = (
        np.split(arrays[f"fit_{name}"].astype(bool), ends) if lines else [] for name in FLAGS
    )
    points = arrays["fit_points"].reshape(-1, 5)
    patterns: list[Pattern | None] = []
    spacing, at, used, rows = iter(meta["spacing"]), 0, 0, 0
    for shape in meta["shapes"]:
        if shape is None:
            patterns.append(None)
            continue
        own, size = points[at : at + shape[1]], int(np.prod(shape))
        profile = arrays["fit_profile"][used : used + size].reshape(shape)
        across = arrays["fit_across"][rows : rows + shape[0]]
        parts = (own[:, :2], own[:, 2:4], own[:, 4])
        patterns.append(Pattern(*parts, float(next(spacing)), profile, across))
        at, used, rows = at + shape[1], used + size, rows + shape[0]
    frame = Projection(
        meta["geometry"],
        tuple(meta["centre"]),
        tuple(meta["reference"]),
        meta["parallax_azimuth"],
    )
    height_width = meta.get("shape")
    return RefinedLines(
        lines=lines,
        sigma=sigma,
        fitted=fitted,
        aligned=aligned,
        crossing=crossing,
        chi2=arrays["fit_chi2"],
        patterns=patterns,
        projection=frame,
        view_errors=_errors_from_state(meta.get("view_errors")),
        joined=int(meta.get("joined", 1)),
        shape=None if height_width is None else tuple(height_width),
    )


def _errors_state(errors: ViewErrors | None) -> dict[str, Any] | None:
    """Errors of views as JSON can write them."""
    if errors is None:
        return None
    state = {name: getattr(errors, name).tolist() for name in ("incidence", "values", "sigma")}
    middle = [float(c) for c in errors.middle]
    state |= {"middle": middle, "gain": float(errors.gain), "applied": bool(errors.applied)}
    state["joined"] = float(errors.joined)
    if np.isfinite(errors.azimuth_sigma):  # JSON has no infinity
        azimuth = (float(errors.azimuth), float(errors.azimuth_sigma), bool(errors.azimuth_applied))
        state["azimuth"] = list(azimuth)
    return state


def _errors_from_state(state: dict[str, Any] | None) -> ViewErrors | None:
    from hyperspy_stereo.lines.fit.view_errors import ViewErrors

    if state is None:
        return None
    errors = ViewErrors(
        incidence=np.array(state["incidence"], dtype=float),
        values=np.array(state["values"], dtype=float),
        sigma=np.array(state["sigma"], dtype=float),
        middle=tuple(state["middle"]),
        gain=state["gain"],
        applied=state["applied"],
        joined=state.get("joined", 1.0),
    )
    if "azimuth" not in state:
        return errors
    azimuth, sigma, applied = state["azimuth"]
    return replace(errors, azimuth=azimuth, azimuth_sigma=sigma, azimuth_applied=applied)
