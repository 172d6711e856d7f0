"""Which Burgers vector explains the images of a dislocation best, by two-beam simulation."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike
from scipy.ndimage import gaussian_filter1d
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal.burgers import burgers_vectors
from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.crystallography.decision import decide
from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.geometry.views import project
from hyperspy_stereo.lines.fit.strips import counting_variance, real_views
from hyperspy_stereo.records.warning_classes import RecordedWarning
from hyperspy_stereo.runtime.superseded import warn_superseded
from hyperspy_stereo.simulation.beam import TwoBeam
from hyperspy_stereo.simulation.contrast.columns import column_images
from hyperspy_stereo.simulation.dislocation import Dislocation
from hyperspy_stereo.simulation.specimen import Specimen

if TYPE_CHECKING:
    from hyperspy_stereo.crystallography.lines import CrystalLines


@dataclass(frozen=True)
class EvidenceLimits:
    """How images are compared with simulated ones."""

    # Weight of the log likelihood: errors of the model are shared by many pixels. With it, a ratio
    # of a thousand between two values of |g.b| is a probability of 95 %.
    weight: float = 0.42
    # nm from the line within which its image is compared; contrast dies out over xi_g / 3.
    near: float = 25.0
    # px, 1-sigma of a traced line's position, along each axis.
    position: float = 0.7
    # nm
    slice: float = 3.0
    # nm; contrast changes over a fifth of an extinction distance.
    depth_step: float = 8.0
    # Share of a line with neighbours from which a warning is given.
    crowded: float = 0.3
    # px over which noise of the depth is smoothed, and between the corners of the simulated line.
    smooth: float = 4.0
    corners: float = 8.0


LIMITS = EvidenceLimits()


@dataclass(frozen=True, eq=False)
class BurgersEvidence:
    """How well each candidate explains an image.

    Attributes
    ----------
    chi2 : (C,) ndarray
        Of each candidate at its best depth, position and sign, divided by the misfit of the best.
    depth : (C,) ndarray
        Depth of the foil's entrance face relative to the depths that were given, nm, at which each
        candidate fits best: the absolute depth that parallax alone does not determine.
    g_dot_b : (C,) ndarray
        ``|g.b|`` of each candidate.
    misfit : float
        Reduced chi-square of the best candidate, 1 if only noise is left.
    log_ratio : float
        Log likelihood ratio of the best ``|g.b|`` to the next; infinite if there is one only.
    answer : float or None
        The ``|g.b|`` that explains the image, None if it cannot be determined.
    labels : tuple of str
        Names of the candidates, if they have any.
    """

    chi2: np.ndarray
    depth: np.ndarray
    g_dot_b: np.ndarray
    misfit: float
    log_ratio: float
    answer: float | None
    labels: tuple[str, ...] = ()


@dataclass(frozen=True, eq=False)
class CandidateImages:
    """Simulated images of one line for all candidates; from :func:`candidate_images`.

    Attributes
    ----------
    models : (C, Z, 2, V, n) float32 ndarray
        Of each candidate, depth, sign of b and view, at the pixels near the line.
    slopes : (C, Z, 2, V, 2, n) float32 ndarray
        Their derivatives along x and y, per px.
    use : (V, H, W) bool ndarray
        These pixels, n in each view at most; models are 0 beyond their number.
    depths, g_dot_b : (Z,) and (C,) ndarray
        In nm, and ``|g.b|`` of each candidate.
    """

    models: np.ndarray
    slopes: np.ndarray
    use: np.ndarray
    depths: np.ndarray
    g_dot_b: np.ndarray

    def evidence(self, images: ArrayLike, noise: ArrayLike) -> BurgersEvidence:
        """Compare recorded images with all candidates.

        Parameters
        ----------
        images, noise
            As `image` and `noise` in :func:`burgers_evidence`.
        """
        views = np.asarray(images, dtype=np.float64)
        views = views[None] if views.ndim == 2 else views
        sigma = np.broadcast_to(np.asarray(noise, dtype=np.float64), len(views))
        if not (sigma > 0).all():
            raise ValueError(f"`noise` is the standard deviation of a pixel, above 0; {noise!r}.")
        residual = np.zeros(self.models.shape[:3])
        for v, (view, use) in enumerate(zip(views, self.use, strict=True)):
            n = int(use.sum())
            models, slopes = self.models[:, :, :, v, :n], self.slopes[:, :, :, v, :, :n]
            residual += _least_squares(view[use] / sigma[v], models, slopes)
        by_depth = residual.min(axis=2)
        chi2, depth = by_depth.min(axis=1), self.depths[by_depth.argmin(axis=1)]
        misfit = float(chi2.min() / (self.use.sum() - 4 * len(views)))
        chi2 = chi2 / max(misfit, 1.0)
        # Contrast tells |g.b| only: the vectors of one value count as one, with the best of them.
        rounded = np.round(self.g_dot_b, 3)
        ranking = sorted((chi2[rounded == value].min(), value) for value in np.unique(rounded))
        ratio = float(ranking[1][0] - ranking[0][0]) / 2 if len(ranking) > 1 else np.inf
        excess = np.array([[least - chi2.min() for least, _ in ranking]])
        decision = decide({"contrast": np.exp(-LIMITS.weight * excess / 2)})
        answer = float(ranking[0][1]) if decision.is_determined[0] else None
        return BurgersEvidence(chi2, depth, self.g_dot_b, misfit, ratio, answer)


def candidate_images(
    shape: tuple[int, int],
    points: ArrayLike,
    candidates: Sequence[ArrayLike],
    beam: TwoBeam,
    thickness: float,
    *,
    pixel_size: float = 1.0,
    depths: Sequence[float] = (0.0,),
    incidence: ArrayLike = (0.0, 0.0),
    poisson_ratio: float = 0.3,
) -> CandidateImages:
    """Simulate one line with each Burgers vector at each depth, to compare many images with.

    Parameters
    ----------
    shape : (H, W)
        Of the images, px.
    points, candidates, beam, thickness, pixel_size, depths, incidence, poisson_ratio
        See :func:`burgers_evidence`.

    Raises
    ------
    ValueError
        If shapes do not fit, there is no candidate, or fewer than 20 pixels lie near the line.
    """
    line, vectors = np.asarray(points, float), np.atleast_2d(np.asarray(candidates, float))
    if len(shape) != 2 or line.ndim != 2 or line.shape[1] != 3 or len(line) < 2:
        raise ValueError(
            "An (H, W) image and an (n, 3) line, n >= 2, are needed; shapes "
            f"{tuple(shape)} and {line.shape} were given."
        )
    if vectors.size == 0 or vectors.shape[1] != 3:
        raise ValueError(
            "`candidates` are Burgers vectors (3,) in nm, at least one: "
            "simulation.burgers_vectors gives those of a crystal."
        )
    theta = np.atleast_2d(np.asarray(incidence, dtype=np.float64))
    use = np.stack([_near(shape, line, one, pixel_size) for one in theta])
    counts = use.sum(axis=(1, 2))
    if counts.min() < 20:
        raise ValueError(
            f"{counts.min()} pixels lie within {LIMITS.near:g} nm of the line; 20 or more are "
            "needed. Are the points in px of this image?"
        )
    size = (len(vectors), len(depths), 2, len(theta))
    models = np.zeros((*size, counts.max()), np.float32)
    slopes = np.zeros((*size, 2, counts.max()), np.float32)
    # Only the window around the line is simulated.
    rows, columns = (np.flatnonzero(use.any(axis=(0, axis))) for axis in (2, 1))
    window = np.s_[rows[0] : rows[-1] + 1, columns[0] : columns[-1] + 1]
    x, y = (np.arange(at[0], at[-1] + 1) * pixel_size for at in (columns, rows))
    for c, d, k in np.ndindex(size[:3]):
        moved = Dislocation(line * pixel_size + (0.0, 0.0, depths[d]), (1, -1)[k] * vectors[c])
        foil = Specimen((1.0, 1.0), float(thickness), beam, (moved,))
        images, _ = column_images(foil, theta, x, y, depths[d], LIMITS.slice, poisson_ratio)
        for v, (image, n) in enumerate(zip(images, counts, strict=True)):
            near = use[v][window]
            models[c, d, k, v, :n] = image[near]
            slopes[c, d, k, v, :, :n] = [slope[near] for slope in np.gradient(image)[::-1]]
    return CandidateImages(models, slopes, use, np.asarray(depths, float), np.abs(vectors @ beam.g))


def burgers_evidence(
    image: ArrayLike,
    noise: ArrayLike,
    points: ArrayLike,
    candidates: Sequence[ArrayLike],
    beam: TwoBeam,
    thickness: float,
    *,
    pixel_size: float = 1.0,
    depths: Sequence[float] = (0.0,),
    incidence: ArrayLike = (0.0, 0.0),
    poisson_ratio: float = 0.3,
) -> BurgersEvidence:
    """Compare the bright-field images of one line with two-beam simulations.

    Superseded by ``Diffraction4DStereo.refine`` and :func:`~hyperspy_stereo.reconstruct_series`.
    This comparison ignores dissociation, surface relaxation and bending.

    Images may have any level and scale: both are fitted, so that g.b shows by the shape of the
    contrast, not by its absolute strength. Position (about a pixel), sign of b and the absolute
    depth are fitted as well; candidates of one ``|g.b|`` count as one, with the best of them.

    Parameters
    ----------
    image : array-like of shape (H, W) or (V, H, W)
        Around an isolated line, in any unit; several views of one exposure give more evidence.
    noise : float or array-like of shape (V,)
        Standard deviation of a pixel, same unit.
    points : array-like of shape (n, 3)
        The line: x, y in px of an image along the beam, z in px from the foil's entrance face.
    candidates : sequence of (3,) array-like
        Burgers vectors, nm, in the frame of the image.
    beam : TwoBeam
        Reflection and excitation error at zero incidence.
    thickness, pixel_size : float
        Of the foil and of a pixel, nm.
    depths : sequence of float
        Shifts of the whole line in depth to try, nm. Default (0,): its depth is known.
    incidence : array-like of shape (2,) or (V, 2)
        Of the views, rad. Default along the beam.
    poisson_ratio : float
        Of the isotropic crystal.

    Raises
    ------
    ValueError
        If shapes do not fit, there is no candidate, the noise is not positive, or fewer than 20
        pixels lie near the line.

    Notes
    -----
    Chi-square is divided by the misfit of the best candidate where that is above 1, as errors of
    the model make all differences look more significant than they are.

    References
    ----------
    A. K. Head et al., Computed Electron Micrographs and Defect Identification (1973).

    Examples
    --------
    >>> from hyperspy_stereo.simulation import bright_dark_field
    >>> beam = TwoBeam([0, 5, 0], 0.02, 40, 660, 600)
    >>> line = np.array([[4, 20, 20], [36, 20, 80.0]])
    >>> foil = Dislocation(line, [0, 0.2, 0])
    >>> image, _ = bright_dark_field(foil, beam, 100, np.arange(40), np.arange(40), field="nearest")
    >>> found = burgers_evidence(image, 0.005, line, [[0, 0.2, 0], [0, 0.4, 0]], beam, 100)
    >>> found.g_dot_b.tolist(), found.answer
    ([1.0, 2.0], 1.0)
    """
    warn_superseded("burgers_evidence()", "Diffraction4DStereo.refine() and reconstruct_series()")
    views = np.asarray(image, dtype=np.float64)
    if views.ndim not in (2, 3):
        raise ValueError(
            f"An (H, W) image or (V, H, W) views are needed; shape {views.shape} was given."
        )
    models = candidate_images(
        views.shape[-2:],
        points,
        candidates,
        beam,
        thickness,
        pixel_size=pixel_size,
        depths=depths,
        incidence=incidence,
        poisson_ratio=poisson_ratio,
    )
    return models.evidence(views, noise)


def _near(shape, line: np.ndarray, theta: np.ndarray, pixel_size: float) -> np.ndarray:
    """(H, W) pixels near the line in the view of an incidence, rad."""
    xy = line[:, :2] - line[:, 2:] * theta
    arc = arc_length(xy)
    at = np.linspace(0.0, arc[-1], int(2 * arc[-1]) + 2)
    dense = np.column_stack([np.interp(at, arc, xy[:, k]) for k in range(2)])
    rows, columns = np.mgrid[: shape[0], : shape[1]]
    far = cKDTree(dense).query(np.column_stack([columns.ravel(), rows.ravel()]))[0]
    return (far * pixel_size < LIMITS.near).reshape(shape)


def _least_squares(data: np.ndarray, models: np.ndarray, slopes: np.ndarray) -> np.ndarray:
    """Least sum of squares over level, scale (positive) and a shift, for models (..., n)."""
    data = data - data.mean()
    design = np.concatenate([models[..., None, :], slopes], axis=-2)
    design = design - design.mean(axis=-1, keepdims=True)
    matrix = (design @ np.swapaxes(design, -1, -2)).astype(np.float64)
    right = design @ data
    power = np.maximum(matrix[..., 0, 0], 1e-12)
    scale = np.maximum(right[..., 0] / power, 1e-9 * np.sqrt((data @ data) / power))
    # A shift costs what it is relative to the error of a traced line's position.
    for axis in (1, 2):
        matrix[..., axis, axis] += 1 / (scale * LIMITS.position) ** 2
    found = np.linalg.solve(matrix, right[..., None])[..., 0]
    residual = data @ data - (found * right).sum(axis=-1)
    return np.where(found[..., 0] > 0, residual, data @ data)


def line_evidence(
    lines: CrystalLines,
    line: int,
    views: ArrayLike,
    s: float,
    *,
    thickness: float | None = None,
    kind: str | Sequence[str] | None = None,
    voltage: float = 200.0,
) -> BurgersEvidence:
    """Compare the images of an isolated line with two-beam simulations of its Burgers vectors.

    Superseded by ``Diffraction4DStereo.refine`` and :func:`~hyperspy_stereo.reconstruct_series`.

    Parameters
    ----------
    lines : CrystalLines
        From ``DislocationNetwork.in_crystal``, which knows crystal, g and how the line runs.
    line : int
        Its number in the network.
    views : array-like of shape (V, H, W)
        The bright-field images that the network was matched in, such as ``pair.data``.
    s : float
        Excitation error in 1/nm along the beam; of tilted views in the first one, the only one
        that is used: the others have an excitation error of their own.
    thickness : float, optional
        Of the foil, in the network's unit. Default: as set by ``set_foil_thickness``.
    kind : str or sequence of str, optional
        Types of Burgers vectors, such as "ordinary". Default: all translations of the lattice.
    voltage : float
        kV.

    Returns
    -------
    BurgersEvidence
        With the ``labels`` of the candidates; ``depth`` is what each adds to the network's z
        to give the depth below the entrance face, nm: parallax leaves it open.

    Raises
    ------
    ValueError
        If there is no such line, the thickness or the pixel size in a unit of length is not known,
        or the views are not those of the network.

    Examples
    --------
    >>> from hyperspy_stereo import DislocationNetwork
    >>> from hyperspy_stereo.simulation import FoilOrientation, bright_dark_field
    >>> foil = FoilOrientation("Al", zone_axis=(0, 0, 1), g=(2, 2, 0))
    >>> t = np.linspace(0, 1, 45)[:, None]
    >>> points = [6, 8, 20] + t * [36, 28, 60]  # nm
    >>> screw, beam = Dislocation(points, foil.burgers((0.5, 0.5, 0))), foil.two_beam(s=0.005)
    >>> image, _ = bright_dark_field(screw, beam, 100, range(48), range(48), field="nearest")
    >>> counts = np.random.default_rng(0).poisson(2000 * image)
    >>> network = DislocationNetwork(
    ...     points - [0, 0, 20], [0] * 45, units="nm", incidence=[[0, 0]], image_shape=(48, 48)
    ... )
    >>> found = line_evidence(network.in_crystal(foil), 0, [counts], s=0.005, thickness=100)
    >>> found.answer, bool(abs(found.depth[found.chi2.argmin()] - 20) < 8)
    (2.0, True)
    """
    warn_superseded("line_evidence()", "Diffraction4DStereo.refine() and reconstruct_series()")
    network = lines.network
    if network.units not in METRES:
        raise ValueError(
            f"The network is in {network.units!r}; the simulation needs lengths: make the pair "
            'with pixel_size=... and units="nm".'
        )
    scale = METRES[network.units] / METRES["nm"]
    if not 0 <= line < network.n_lines:
        raise ValueError(f"line={line!r}: the network has the lines 0 to {network.n_lines - 1}.")
    if thickness is None and network.foil_thickness_error is None:
        raise ValueError(
            "Contrast depends on the foil's thickness: give thickness=..., or set it once with "
            "network.set_foil_thickness()."
        )
    thickness_nm = scale * (network.foil_thickness if thickness is None else thickness)
    images = real_views(views, len(network.incidence))
    if network.image_shape is not None and images.shape[1:] != network.image_shape:
        raise ValueError(
            f"The lines were matched in images of {network.image_shape}, the views have "
            f"{images.shape[1:]}: give the views of the same pair."
        )
    points, theta = network.lines[line] / network.pixel_size, network.incidence / 1000.0
    if network.geometry == "tilt":
        xy = project(points, network.incidence[0], "tilt", network.image_centre)
        points, images, theta = np.column_stack([xy, points[:, 2]]), images[:1], np.zeros((1, 2))
    pixel = network.pixel_size * scale
    margin = LIMITS.near / pixel
    own, xy = network.line_index == line, network.points[:, :2] / network.pixel_size
    share = 0.0 if own.all() else np.mean(cKDTree(xy[~own]).query(xy[own])[0] < margin)
    if share > LIMITS.crowded:
        warnings.warn(
            f"Other lines lie within {LIMITS.near:g} nm of {100 * share:.0f} % of line {line}; "
            "their contrast is mistaken for its own. Trust the answer for isolated lines only.",
            RecordedWarning,
            stacklevel=2,
        )
    shown = points[None, :, :2] - np.tan(theta)[:, None] * points[None, :, 2:]
    left, upper = np.maximum(np.floor(shown.min(axis=(0, 1)) - margin), 0).astype(int)
    right, lower = np.ceil(shown.max(axis=(0, 1)) + margin).astype(int) + 1
    top, extent = points[:, 2].min() * pixel, np.ptp(points[:, 2]) * pixel
    room = max(thickness_nm - extent, 0.0)
    vectors = [b for b in burgers_vectors(lines.foil.crystal, kind) if kind or not b.partial]
    vectors = [b for b in vectors if is_positive(b.uvw)]
    found = burgers_evidence(
        images[:, upper:lower, left:right],
        [float(np.sqrt(np.median(counting_variance(image)))) for image in images],
        _smoothed(points) - [left, upper, 0.0],
        [lines.foil.matrix @ np.array(b.cartesian) for b in vectors],
        lines.foil.two_beam(s, voltage),
        thickness_nm,
        pixel_size=pixel,
        depths=np.linspace(0.0, room, int(room / LIMITS.depth_step) + 2) - top,
        incidence=theta,
    )
    return replace(found, labels=tuple(b.label for b in vectors))


def _smoothed(points: np.ndarray) -> np.ndarray:
    """The line with few corners: noise of single points would be simulated as kinks."""
    arc = arc_length(points[:, :2])
    even = np.linspace(0.0, arc[-1], max(int(arc[-1]), 2) + 1)
    fine = np.column_stack([np.interp(even, arc, c) for c in points.T])
    # Mirrored at its end points, a line keeps its direction there.
    reach = min(int(3 * LIMITS.smooth), len(fine) - 1)
    ends = 2 * fine[0] - fine[reach:0:-1], 2 * fine[-1] - fine[-2 : -reach - 2 : -1]
    soft = gaussian_filter1d(np.concatenate([ends[0], fine, ends[1]]), LIMITS.smooth, axis=0)
    soft = soft[reach : reach + len(fine)]
    at = np.linspace(0, len(soft) - 1, max(round(arc[-1] / LIMITS.corners), 1) + 1)
    return np.column_stack([np.interp(at, np.arange(len(soft)), c) for c in soft.T])
