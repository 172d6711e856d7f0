"""Finds the faces of the foil, and corrects the poses of scans, by the texture of those faces.

The contrast of lines hardly shows the entrance face. But the dirt on a face is in register in all
scans only at its true depth. Unlike plain images, scans are already registered by their lines, and
can be focused on either face.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import product
from typing import NamedTuple

import numpy as np
from scipy import ndimage, optimize
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.joint.faces import Faces
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.refinement.views import scan_positions
from hyperspy_stereo.registration.texture import isolate_texture

MAX_CORE_PROBABILITY = 0.3  # of a position that shows the faces
MAX_POINTS, N_SEARCHED_POINTS = 12_000, 3_000
OFFSETS_NM, INCLINES_NM = np.linspace(-45, 45, 10), (-20.0, 0.0, 20.0)  # of the planes tried first
FACE_SIGMA_NM, SHIFT_SIGMA_NM = 20.0, 1.0  # about the faces of the U-Nets, and the registered lines
WEDGE_SIGMA = 0.05  # rad between the two faces
PRODUCT_LOG_ODDS = 0.05  # of the product of two textures at one position
UPSAMPLING, MAX_ITERATIONS = 4, 30
# A face counts if its correlation exceeds that at so many px of parallax on both sides by so many
# standard deviations: what is left of the lines correlates at all depths.
BESIDE_PX, MIN_SIGMAS = 2.5, 7.5
# Once one face holds the poses, chance has less freedom. The second value is for the exit face:
# a false one would keep all depths on a wrong fringe.
MIN_SIGMAS_OF_SECOND = np.array([5.5, 7.0])
MIN_PARALLAX_PX = 4.0  # between the two faces; nearer peaks draw each other
N_PLANE, N_POSE = 3, 5  # unknowns of each face, and of each scan but the first


class TextureFit(NamedTuple):
    """The `scans` with their poses, the `faces`, and which of those (2,) their texture shows."""

    scans: Sequence[PlacedScan]
    faces: Faces
    has_face: np.ndarray


def fit_face_texture(
    scans: Sequence[PlacedScan], faces: Faces, images: Sequence[np.ndarray]
) -> TextureFit:
    """Fit planes and poses to the `images` (2, H, W) of each scan; what they do not show stays."""
    beams = np.array([scan.beam for scan in scans])
    step = max(scan.model.views.step for scan in scans)
    px_per_depth = np.linalg.norm(beams[:, None] - beams, axis=2).max() / step
    as_given = TextureFit(scans, faces, np.zeros(2, bool))
    if faces.thickness * px_per_depth < MIN_PARALLAX_PX:
        return as_given
    problem = _Problem(scans, faces, images)
    unknowns = problem.polish(problem.search_planes())
    sharpness = problem.sharpness(unknowns, BESIDE_PX / px_per_depth)
    if sharpness.max() < MIN_SIGMAS:
        return as_given
    has_face = sharpness > MIN_SIGMAS_OF_SECOND
    change = np.zeros_like(faces.terms)
    change[has_face, :N_PLANE] = FACE_SIGMA_NM * unknowns[: 2 * N_PLANE].reshape(2, -1)[has_face]
    moved = replace(faces, terms=faces.terms + change, expected=faces.terms + change)
    return TextureFit(problem.move_scans(unknowns), moved, has_face)


class _Problem:
    """The products of all pairs of textures on both faces; unknowns are in their prior sigmas."""

    def __init__(
        self, scans: Sequence[PlacedScan], faces: Faces, images: Sequence[np.ndarray]
    ) -> None:
        self._scans, self._faces = scans, faces
        views = scans[0].model.views
        xy = scan_positions(views.shape, views.step)[views.is_fitted]
        self._xy = np.random.default_rng(0).permutation(xy)[:MAX_POINTS]
        self._centre = np.append(xy.mean(axis=0), faces.middle(xy).mean())
        self._textures = list(map(_fine_textures, scans, images, strict=True))
        self._n_unknowns = 2 * N_PLANE + N_POSE * (len(scans) - 1)
        # On planes, positions are affine in x and y, and nearly linear in the unknowns.
        self._basis = faces.basis(self._xy)[:, :N_PLANE]
        self._at_start = self._affine_maps(np.zeros(self._n_unknowns))
        moved = np.array([self._affine_maps(each) for each in np.eye(self._n_unknowns)])
        self._rates = moved - self._at_start
        wedge_sigmas = WEDGE_SIGMA * faces.size / 2
        self._wedge_at_start = (faces.terms[1] - faces.terms[0])[1:N_PLANE] / wedge_sigmas
        opening = np.array(
            [self._with_planes(-incline, incline) for incline in np.eye(N_PLANE)[1:]]
        )
        self._to_wedge = FACE_SIGMA_NM * opening / wedge_sigmas[:, None]

    def move_scans(self, unknowns: np.ndarray) -> list[PlacedScan]:
        """Return the scans, rotated from their indexed orientations and shifted."""
        first, *others = self._scans
        moved = [first]
        for scan, own in zip(others, unknowns[2 * N_PLANE :].reshape(-1, N_POSE), strict=True):
            modes = np.linalg.cholesky(np.linalg.inv(scan.rotation_prior[1]))
            rotation = Rotation.from_rotvec(modes @ own[:3]).as_matrix() @ scan.indexed_rotation
            centre = scan.pose.backward(self._centre) + SHIFT_SIGMA_NM * np.append(own[3:], 0)
            moved.append(replace(scan, pose=Pose(rotation, self._centre - rotation @ centre)))
        return moved

    def search_planes(self) -> np.ndarray:
        """Return the unknowns of the best of some planes for each face."""
        planes = np.array(list(product(OFFSETS_NM, INCLINES_NM, INCLINES_NM))) / FACE_SIGMA_NM
        trials = [self._with_planes(plane, plane) for plane in planes]
        correlations = [self._correlate(each, N_SEARCHED_POINTS) for each in trials]
        return self._with_planes(*planes[np.argmax(correlations, axis=0)])

    def polish(self, start: np.ndarray) -> np.ndarray:
        """Return the likeliest unknowns near a start."""

        def cost(unknowns: np.ndarray) -> tuple[float, np.ndarray]:
            values = self._read(unknowns)
            texture = values[..., 0]
            others = PRODUCT_LOG_ODDS * (texture.sum(axis=0) - texture)
            pull = self._basis.T @ (others[..., None] * values[..., 1:])
            log_odds = np.sum(others * texture) / 2
            wedge = self._wedge_at_start + self._to_wedge @ unknowns
            of_priors = (unknowns @ unknowns + wedge @ wedge) / 2
            gradient = unknowns + wedge @ self._to_wedge - np.tensordot(self._rates, pull, 4)
            return of_priors - log_odds, gradient

        options = {"maxfun": MAX_ITERATIONS}
        return optimize.minimize(cost, start, jac=True, method="L-BFGS-B", options=options).x

    def sharpness(self, unknowns: np.ndarray, distance: float) -> np.ndarray:
        """Return by how much each face (2,) correlates better than a distance in nm beside it."""
        plane = np.array([distance / FACE_SIGMA_NM, 0, 0])
        lowering = self._with_planes(plane, plane)
        beside = self._correlate(unknowns - lowering) + self._correlate(unknowns + lowering)
        return self._correlate(unknowns) - beside / 2

    def _with_planes(self, top: np.ndarray, bottom: np.ndarray) -> np.ndarray:
        return np.concatenate([top, bottom, np.zeros(self._n_unknowns - 2 * N_PLANE)])

    def _affine_maps(self, unknowns: np.ndarray) -> np.ndarray:
        """Return the maps (S, 2, 3, 2) from the basis on either face to the px of each scan."""
        faces = self._faces
        planes = faces.terms[:, :N_PLANE] + FACE_SIGMA_NM * unknowns[: 2 * N_PLANE].reshape(2, -1)
        xy = np.vstack([faces.corner + faces.size / 2, np.diag(faces.size / 2)])
        to_points = np.array([np.column_stack([xy, plane]) for plane in planes])
        maps = []
        for scan in self.move_scans(unknowns):
            in_scan = to_points @ scan.pose.rotation
            in_scan[:, 0] = scan.pose.backward(to_points[:, 0])
            maps.append(in_scan[..., :2] / scan.model.views.step)
        return np.array(maps)

    def _read(self, unknowns: np.ndarray, n_points: int = MAX_POINTS) -> np.ndarray:
        """Return texture and gradient (S, 2, n, 3) of each scan on either face."""
        maps = self._at_start + np.tensordot(unknowns, self._rates, 1)
        positions = UPSAMPLING * (self._basis[:n_points] @ maps) + 1  # they are padded
        nearest = np.rint(positions).astype(int)
        values = []
        for fine, xy in zip(self._textures, nearest, strict=True):
            indices = np.arange(2)[:, None], xy[..., 1], xy[..., 0]
            values.append(
                fine.reshape(-1, 3).take(
                    np.ravel_multi_index(indices, fine.shape[:3], "clip"), axis=0
                )
            )
        read = np.array(values, float)
        read[..., 0] += np.einsum("...i,...i", read[..., 1:], positions - nearest) / UPSAMPLING
        return read

    def _correlate(self, unknowns: np.ndarray, n_points: int = MAX_POINTS) -> np.ndarray:
        """Return the sum (2,) of the products on either face, in units of its noise."""
        texture = self._read(unknowns, n_points)[..., 0]
        one, other = np.triu_indices(len(texture), 1)
        products = texture[one] * texture[other]
        return products.sum(axis=(0, 2)) / np.sqrt(np.square(products).sum(axis=(0, 2)) + 1e-9)


def _fine_textures(scan: PlacedScan, images: np.ndarray) -> np.ndarray:
    """Return the enlarged texture of either face, and its gradient along x and y, (2, h, w, 3)."""
    views = scan.model.views
    cores, _ = scan.core_and_other_matter(scan_positions(views.shape, views.step))
    is_clear = ((cores < MAX_CORE_PROBABILITY) & views.is_fitted).reshape(views.shape)
    is_clear &= np.isfinite(images).all(axis=0)
    shape = UPSAMPLING * (np.array(views.shape) - 1) + 1
    layers = np.zeros((2, *shape + 2, 3), np.float32)
    for side, image in enumerate(images if is_clear.any() else []):
        texture = isolate_texture(np.nan_to_num(image, nan=np.nanmean(image)), is_clear)
        fine = ndimage.affine_transform(texture, np.full(2, 1 / UPSAMPLING), 0, tuple(shape))
        along_y, along_x = np.gradient(fine, 1 / UPSAMPLING)
        layers[side, 1:-1, 1:-1] = np.dstack([fine, along_x, along_y])
    return layers
