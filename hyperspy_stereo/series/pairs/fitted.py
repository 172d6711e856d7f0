"""What the fits of contrast to single scans say of a line of the joined network."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.crystallography.likelihood import Candidate
from hyperspy_stereo.engines.joint_fit.placing import Reflection
from hyperspy_stereo.engines.joint_fit.registration import SAME_LINE, smooth_tangents

MIN_COSINE = 0.8  # between a path and a fitted line that is taken for it
FULL_COVERAGE = 0.5  # fraction of a path that a fitted line must follow to count in full
MIN_LIKELIHOOD = 1e-3  # relative: the line may be another than it seems


class FittedContrast:
    """The signed evidence of the reflections whose lines were refined against their scans."""

    def __init__(self, reflections: Sequence[Reflection], candidates: list[Candidate]) -> None:
        self.reflections = [each for each in reflections if each.network.match is not None]
        uvw = np.array([candidate.uvw for candidate in candidates])
        self._signed = np.array([uvw, -uvw])

    def __bool__(self) -> bool:
        return bool(self.reflections)

    def likelihood(self, path: np.ndarray) -> np.ndarray:
        """Return (2, candidates): of each vector and of its opposite, for the sense of `path`."""
        total = np.zeros(self._signed.shape[:2])
        for reflection in self.reflections:
            total += self._log_likelihood(reflection, path)
        return np.exp(total - total.max())

    def _log_likelihood(self, reflection: Reflection, path: np.ndarray) -> np.ndarray:
        network, scale = reflection.network, reflection.curves.scale
        assert network.match is not None
        tree = cKDTree(network.points / scale)
        distance, nearest = tree.query(reflection.pose.backward(path) / scale)
        tangents = np.concatenate([smooth_tangents(line) for line in network.lines])[nearest]
        cosine = (smooth_tangents(path) @ reflection.pose.rotation * tangents).sum(axis=1)
        is_same = (distance < SAME_LINE) & (np.abs(cosine) > MIN_COSINE)
        if not is_same.any():
            return np.zeros(self._signed.shape[:2])

        # A vector that the fit did not consider is as likely as its least likely one.
        fitted = network.match.likelihood[nearest[is_same]]
        fitted = np.column_stack([fitted, fitted.min(axis=1)])
        is_equal = np.isclose(self._signed[:, :, None], network.match.candidates).all(axis=-1)
        columns = np.where(is_equal.any(axis=-1), is_equal.argmax(axis=-1), -1)
        relative = fitted[:, columns] / fitted.max(axis=1)[:, None, None]
        relative = np.where(cosine[is_same, None, None] > 0, relative, relative[:, ::-1])
        weight = min(is_same.mean() / FULL_COVERAGE, 1.0)
        return weight * np.log(relative + MIN_LIKELIHOOD).mean(axis=0)
