"""The surroundings of a line in all scans, in which other lines are tried in its place."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import Arm
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.refinement.curves import Curve
from hyperspy_stereo.engines.refinement.misfit import Window
from hyperspy_stereo.engines.refinement.moves.sideways import PROBE_NM

TRIALS_PER_CALL = 8  # whose phases fit into the processor's cache


@dataclass(frozen=True, eq=False)
class ScanWindow:
    """A `window` of the scan with some `number`, around a line of m points.

    `pooling` (n, m) shares each of its n positions among the nearest points.
    """

    number: int
    scan: PlacedScan
    window: Window
    pooling: np.ndarray

    def contrasts(self, trials: Sequence[Arm]) -> np.ndarray:
        """Return what each of a few arms would add to the views (B, n, R)."""
        return self.window.contrasts(self._phases(map(self.scan.curve, trials)))

    def contrasts_by_vector(self, arm: Arm) -> np.ndarray:
        """Return those (K, n, R) of an arm with a whole core and each vector in turn."""
        path, window = self.scan.pose.backward(arm.path), self.window
        # The phase is linear in the Burgers vector.
        basis = self._phases(Curve(path, burgers) for burgers in np.eye(3))
        vectors = self.scan.vectors.vectors.astype(np.float32)
        batches = np.split(vectors, range(TRIALS_PER_CALL, len(vectors), TRIALS_PER_CALL))
        return np.concatenate([window.contrasts(np.tensordot(each, basis, 1)) for each in batches])

    def responses(self, arm: Arm, contrast: np.ndarray | None = None) -> np.ndarray:
        """Return how the `contrast` of an arm changes per nm along its two normals (2, n, R).

        The contrast is not needed for the arm that is opened.
        """
        probes = [replace(arm, points=arm.points + PROBE_NM * normal) for normal in arm.normals]
        if contrast is None:
            return self.window.changes(self._phases(map(self.scan.curve, probes))) / PROBE_NM
        return (self.contrasts(probes) - contrast) / PROBE_NM

    def _phases(self, curves: Iterable[Curve]) -> np.ndarray:
        rays, slices = self.window.rays, self.window.slices
        return np.array([self.scan.model.phase(rays, [curve], slices) for curve in curves])

    def scores(self, contrasts: np.ndarray) -> np.ndarray:
        """Return overlap and energy (2, ..., m) of contrasts (..., n, R) at each point.

        A contrast lowers the objective by its overlap with the residual, less its energy.
        """
        overlap = np.einsum("...nr,nr->...n", contrasts, self.window.residual)
        energy = np.einsum("...nr,...nr->...n", contrasts, contrasts) / 2
        pooled = np.array([overlap, energy]) @ self.pooling
        return pooled / self.scan.measurement.correlated_positions

    def normal_equations(
        self, responses: np.ndarray, contrast: np.ndarray
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return matrix (2 m, 2 m) and force (2 m,) for moving the points along both normals."""
        products = np.einsum("anr,bnr->abn", responses, responses)
        blocks = (self.pooling.T * products[:, :, None]) @ self.pooling
        force = np.einsum("anr,nr->an", responses, self.window.residual - contrast) @ self.pooling
        matrix = blocks.swapaxes(1, 2).reshape(force.size, force.size)
        correlated = self.scan.measurement.correlated_positions
        return matrix / correlated, force.ravel() / correlated


def choose_split(
    arm: Arm, windows: Sequence[ScanWindow], width: float
) -> tuple[Arm, list[np.ndarray]]:
    """Return an arm with partials `width` nm apart in their better order, and its contrasts."""
    variants = [replace(arm, split=split) for split in np.unique([width, -width])]
    by_window = [each.contrasts(variants) for each in windows]
    misfits = np.zeros(len(variants))
    for each, contrasts in zip(windows, by_window, strict=True):
        misfits += each.window.misfits(contrasts).sum(axis=1)
    best = misfits.argmin()
    return variants[best], [contrasts[best] for contrasts in by_window]
