"""Bright- and dark-field images: columns of slices along inclined rays."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np
from numpy.polynomial.chebyshev import chebpts1, chebvander
from numpy.typing import ArrayLike
from tqdm import tqdm

from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.simulation.beam import TwoBeam
from hyperspy_stereo.simulation.checks import finite, poissons_ratio, require
from hyperspy_stereo.simulation.contrast.polyline import REACH
from hyperspy_stereo.simulation.contrast.propagation import phases_of_rows, send_rows
from hyperspy_stereo.simulation.contrast.smooth_field import smooth_field
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.two_beam import bright_dark_field, displacement_change, slice_matrix

INCIDENCES = "(N, 2), theta_x and theta_y in rad, such as [[theta_x, theta_y]] for one"


def column_images(
    specimen: Specimen,
    incidences: ArrayLike,
    x: ArrayLike,
    y: ArrayLike,
    focus_depth: float = 0.0,
    slice_thickness: float = 2.0,
    poisson_ratio: float | None = None,
    tilt: bool = False,
    tolerance: float | None = None,
    deviations: ArrayLike = 0.0,
    show_progressbar: bool = False,
) -> tuple[np.ndarray, np.ndarray]:
    """Bright- and dark-field images of a specimen for many incidences.

    Parameters
    ----------
    specimen : Specimen
        Foil, defects and two-beam condition; its surface spots are left to the image.
    incidences : array_like of shape (N, 2)
        Inclination (theta_x, theta_y) of the rays in rad: r(z) = r + theta (z - focus_depth).
    x, y : array_like of shape (nx,), (ny,)
        Positions of the pixels in nm.
    focus_depth : float, default 0.0
        Depth in nm at which the ray of a pixel is at that pixel.
    slice_thickness : float, default 2.0
        Largest height of a slice in nm. 2 nm costs at most 0.013 in BF next to a core and 0.001
        elsewhere; the error falls with the square. For large excitation errors s slices are at
        most ``0.15 / |s|`` high, so that weak-beam images are right to some 6 % of their contrast.
    poisson_ratio : float, optional
        Poisson's ratio of the isotropic crystal. Default: that of the specimen.
    tilt : bool, default False
        The specimen was tilted rather than the beam: theta is the tangent of the tilt, the path is
        longer by 1 / cos(tilt) and the excitation error stays that of the specimen's beam.
        Otherwise s(theta) = s0 - theta . g.
    tolerance : float, optional
        Incidences whose rays stay within this many nm of each other in the foil share one
        displacement field. Default: 0.2, but no more than 0.1 pixel.
    deviations : float or array_like of shape (N,), default 0.0
        Added to the excitation error of each incidence, 1/nm. The same incidence with many of them
        costs hardly more than with one.
    show_progressbar : bool, default False
        Show progress over the groups of incidences.

    Returns
    -------
    bf, df : (N, ny, nx) float32 ndarray
        Share of the incident electrons.

    Raises
    ------
    ValueError
        If incidences are not (N, 2), x or y not one-dimensional, a length is not above zero, or
        Poisson's ratio does not lie between -1 and 0.5.

    Notes
    -----
    Howie-Whelan equations by Strang splitting: half a perfect slice, the exact difference of g.R
    over the slice as a phase of phi_g, half a perfect slice. Hirsch et al., Electron Microscopy of
    Thin Crystals (1977); G. Strang, SIAM J. Numer. Anal. 5 (1968) 506.

    Examples
    --------
    >>> beam = TwoBeam([5, 0, 0], s=0.0, xi_g=40, xi_g_abs=660, xi_0_abs=600)
    >>> line = Dislocation([[32, 0, 100], [32, 64, 100]], burgers=[0, 0.2, 0])
    >>> foil = Specimen((64, 64), 200.0, beam, dislocations=(line,))
    >>> bf, df = column_images(foil, [[0.03, 0], [-0.03, 0]], range(64), range(64), 100)
    >>> bf.shape
    (2, 64, 64)
    """
    thetas = finite(incidences, "incidences", INCIDENCES, (None, 2))
    shape = len(thetas), np.size(y), np.size(x)
    bf, df = np.empty(shape, np.float32), np.empty(shape, np.float32)
    options = focus_depth, slice_thickness, poisson_ratio, tilt, tolerance, deviations
    with tqdm(total=len(thetas), disable=not show_progressbar) as bar:
        for indices, bright, dark in iterate_images(specimen, thetas, x, y, *options):
            bf[indices], df[indices] = bright, dark
            bar.update(len(indices))
    return bf, df


def iterate_images(
    specimen: Specimen,
    incidences: ArrayLike,
    x: ArrayLike,
    y: ArrayLike,
    focus_depth: float = 0.0,
    slice_thickness: float = 2.0,
    poisson_ratio: float | None = None,
    tilt: bool = False,
    tolerance: float | None = None,
    deviations: ArrayLike = 0.0,
    memory_limit: float = 256e6,
    slice_turns: float = 0.15,
) -> Iterator[tuple[np.ndarray, np.ndarray, np.ndarray]]:
    """Yield the images of `column_images` group by group, without holding all of them.

    Parameters
    ----------
    specimen, incidences, x, y, focus_depth, slice_thickness, poisson_ratio, tilt, tolerance
        As in `column_images`, with the same errors.
    deviations
        As in `column_images`.
    memory_limit : float, default 256e6
        Largest size in bytes of the images of one group.
    slice_turns : float, default 0.15
        Largest height of a slice times ``|s|``; see `slice_thickness`.

    Yields
    ------
    indices : (m,) int ndarray
        Which of the incidences.
    bf, df : (m, ny, nx) float32 ndarray
        Their images.

    Examples
    --------
    >>> foil = Specimen((8, 8), 50.0, TwoBeam([5, 0, 0], s=0.0, xi_g=40))
    >>> parts = iterate_images(foil, [[0.01, 0], [0.02, 0]], range(8), range(8))
    >>> sorted(int(i) for indices, _, _ in parts for i in indices)
    [0, 1]
    """
    thetas = finite(incidences, "incidences", INCIDENCES, (None, 2))
    x = finite(x, "x", "a one-dimensional array of positions in nm", (None,))
    y = np.array(finite(y, "y", "a one-dimensional array of positions in nm", (None,)))
    for name, value in (("slice_thickness", slice_thickness), ("tolerance", tolerance)):
        require(value is None or value > 0, name, "above 0 nm", value)
    nu = poissons_ratio(specimen.poisson_ratio if poisson_ratio is None else poisson_ratio)
    beam, focus = specimen.beam, float(focus_depth)
    s = beam.s - (0.0 if tilt else thetas @ beam.g[:2]) + np.asarray(deviations, dtype=float)
    s = np.broadcast_to(s, len(thetas))
    paths = np.sqrt(1 + (thetas**2).sum(1)) if tilt else np.ones(len(thetas))
    order = np.argsort(x, kind="stable")
    back = None if (order == np.arange(len(x))).all() else np.argsort(order)
    x = x[order]
    steps = np.diff(x)
    even = len(x) < 2 or bool(np.ptp(steps) < 1e-6 * steps.mean() and steps.mean() > 0)

    # The volume that the rays cross; the outermost of them leave the foil deepest.
    least, most = thetas.min(axis=0, initial=0.0), thetas.max(axis=0, initial=0.0)
    u, v = np.meshgrid(*(np.linspace(at.min(), at.max(), 17) for at in (x, y)))
    outermost = [(a, b) for a in (least[0], most[0]) for b in (least[1], most[1])]
    depth = max(float(exit_depth(specimen, u, v, ray, focus).max()) for ray in outermost)
    far = max(abs(focus), abs(depth - focus))
    mx, my = np.abs(thetas).max(axis=0) * far
    box = np.array([[x[0] - mx, y.min() - my, 0.0], [x[-1] + mx, y.max() + my, depth]])

    # Incidences in the same square of a grid share the strain along their rays.
    pixel = float(steps.min()) if len(steps) and steps.min() > 0 else np.inf
    cell = 1.4 * (min(0.2, 0.1 * pixel) if tolerance is None else tolerance) / far
    keys = np.round(thetas / cell).astype(np.int64)
    by_key = np.lexsort((keys[:, 0], keys[:, 1]))
    cuts = np.flatnonzero((np.diff(keys[by_key], axis=0) != 0).any(axis=1)) + 1
    size = max(1, int(memory_limit / (8 * len(x) * len(y))))
    groups = [
        part[first : first + size]
        for part in np.split(by_key, cuts)
        for first in range(0, len(part), size)
    ]

    bend = specimen.deviation_at(*np.meshgrid(*np.linspace(box[0, :2], box[1, :2], 9).T))
    heights = [
        _slice_height(specimen, s[indices], bend, float(slice_thickness), slice_turns)
        for indices in groups
    ]
    lines = specimen.dislocations
    spread = smooth_core_width(
        lines, box, len(x) * len(y) * sum(depth / height for height in heights)
    )
    sampled, field = smooth_field(lines, beam.g, nu, box, spread, max(heights))
    points = np.array([plane.point for plane in specimen.boundaries]).reshape(-1, 3)
    normals = np.array([plane.normal for plane in specimen.boundaries]).reshape(-1, 3)
    boundaries = points, normals, np.array(specimen.grain_deviations)
    faults = fault_triangles(specimen.faults, beam.g)
    inverse = tuple(np.float32(1 / xi) for xi in (beam.xi_g, beam.xi_g_abs, beam.xi_0_abs))
    nodes = _chebyshev_nodes(x), _chebyshev_nodes(y)

    def images(indices: np.ndarray, height: float) -> np.ndarray:
        """Both beams (2, m, ny, nx) of one group, in bands of 8 rows; see `propagation`."""
        theta = thetas[indices].mean(axis=0)
        dz, deviation, n_slices = _foil_slices(specimen, nodes, theta, focus, height)
        members = s[indices].astype(np.float32), paths[indices].astype(np.float32)

        def band(rows: slice) -> np.ndarray:
            view = x, y[rows], even, (theta[0], theta[1]), focus
            phase = phases_of_rows(view, dz[rows], n_slices, sampled, field)
            return send_rows(
                view, dz[rows], deviation[rows], phase, faults, boundaries, members, inverse
            )

        # Threads here, and not in the compiled code: numba compiles a parallel loop with all that
        # it calls three times over, which would take a minute of a user's first simulation.
        bands = in_threads(band, [slice(first, first + 8) for first in range(0, len(y), 8)])
        return np.concatenate(bands, axis=2)

    for indices, height in zip(groups, heights, strict=True):
        bf, df = images(indices, height)
        yield (indices, bf, df) if back is None else (indices, bf[..., back], df[..., back])


def _slice_height(
    specimen: Specimen, s: np.ndarray, bend: np.ndarray, largest: float, turns: float
) -> float:
    """Height of slices in nm for rays of the given excitation errors."""
    grains = specimen.grain_deviations
    low = float(s.min()) + float(bend.min()) + min(grains)
    high = float(s.max()) + float(bend.max()) + max(grains)
    s_most = max(abs(low), abs(high))
    # The series of the slices' matrices hold for about a third of a turn in half a slice.
    height = min(largest, 2.0 / (s_most + 1 / specimen.beam.xi_g))
    if specimen.dislocations or specimen.faults or specimen.boundaries:
        # Strain acts once in each slice, which must be thin compared with 1 / |s|: with 0.15 of it
        # weak-beam images are right to about 6 % of their contrast, with 0.3 only to 25 %.
        height = min(height, turns / max(s_most, 1e-9))
    return height


def exit_depth(
    specimen: Specimen, x: ArrayLike, y: ArrayLike, slope: ArrayLike, focus_depth: float
) -> np.ndarray:
    """Depth in nm at which inclined rays leave a foil of uneven thickness."""
    depth = specimen.thickness_at(x, y)
    if not specimen.wedge.any() or not np.any(slope):
        return depth
    slope_x, slope_y = np.asarray(slope)
    for _ in range(20):
        before, below = depth, depth - focus_depth
        depth = specimen.thickness_at(x + slope_x * below, y + slope_y * below)
        if np.abs(depth - before).max(initial=0.0) < 1e-3:
            break
    return depth


def _chebyshev_nodes(positions: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Seven nodes, enough for thickness and bend, and the matrix that interpolates from them."""
    middle, half = (positions.min() + positions.max()) / 2, max(np.ptp(positions) / 2, 1.0)
    nodes = chebpts1(7)
    values = chebvander((positions - middle) / half, 6)
    return middle + half * nodes, values @ np.linalg.inv(chebvander(nodes, 6))


def _foil_slices(
    specimen: Specimen, nodes: tuple, slope: np.ndarray, focus: float, height: float
) -> tuple[np.ndarray, np.ndarray, int]:
    """Height of the slices along each ray, its deviation from the condition, and their number."""
    (u, to_x), (v, to_y) = nodes
    u, v = u[None, :], v[:, None]
    depth = exit_depth(specimen, u, v, slope, focus)
    below = depth / 2 - focus
    deviation = specimen.deviation_at(u + slope[0] * below, v + slope[1] * below)
    depth = np.maximum(to_y @ depth @ to_x.T, 0.0)
    n_slices = max(1, int(np.ceil(depth.max() / height - 1e-9)))
    heights = (depth / n_slices).astype(np.float32)
    return heights, (to_y @ deviation @ to_x.T).astype(np.float32), n_slices


def smooth_core_width(lines: Sequence[Dislocation], box: np.ndarray, n_voxels: float) -> float:
    """Width in nm of the smooth part's core that costs least time."""
    if not lines:
        return 24.0
    volume = float(np.prod(box[1] - box[0] + 48.0))
    length = sum(min(line.length, 2 * float(np.ptp(box, axis=0).max())) for line in lines)
    segments = sum(min(len(line.points) - 1, 2 + line.length / 25) for line in lines)
    tube = n_voxels * length * np.pi * REACH**2 / volume
    grid = 8 * volume * segments
    # 2e7 voxels in tubes take less than 0.1 s, each 2.5 times that of a node and a segment.
    cheap = 2e7
    cheapest = 24.0 if tube * 24.0**2 < cheap else (1.5 * grid / (2.5 * tube)) ** 0.2
    # Tight curves want a narrow core: as narrow as a grid that takes some 0.1 s allows.
    tightest = 1e9
    for line in lines:
        steps = np.diff(line.points, axis=0)
        lengths = np.linalg.norm(steps, axis=1)
        turns = np.linalg.norm(np.diff(steps / lengths[:, None], axis=0), axis=1)
        radii = 0.5 * (lengths[1:] + lengths[:-1]) / np.maximum(turns, 1e-9)
        tightest = float(radii.min(initial=tightest))
    wanted = max(0.33 * tightest, (grid / (4 * cheap)) ** (1 / 3))
    return float(np.clip(min(cheapest, wanted), 10.0, 24.0))


def fault_triangles(
    faults: Sequence[StackingFault], g: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Triangles of all strips with (c - a) x (b - a) along the strip's positive normal."""
    corners, turns = [np.zeros((0, 3, 3))], [np.zeros(0)]
    for fault in faults:
        a, b = fault.edge_a, fault.edge_b
        corners.append(np.stack([a[:-1], a[1:], b[:-1]], axis=1))
        corners.append(np.stack([a[1:], b[1:], b[:-1]], axis=1))
        turns.append(np.full(2 * len(a) - 2, g @ fault.displacement))
    return np.concatenate(corners), np.concatenate(turns)


def convergence_errors(
    dislocations: Dislocation | Sequence[Dislocation],
    beam: TwoBeam,
    thickness: float,
    x: ArrayLike,
    slice_thicknesses: ArrayLike,
    y: float = 0.0,
    reference_slice: float = 0.05,
) -> dict[str, np.ndarray]:
    """Largest error of the bright field for two ways of cutting a foil into slices.

    Parameters
    ----------
    dislocations, beam, thickness
        As in :func:`~hyperspy_stereo.simulation.bright_dark_field`.
    x, y : array_like of shape (n,), float
        Positions of the columns, nm.
    slice_thicknesses : array_like of shape (m,)
        Wanted thicknesses of a slice, nm.
    reference_slice : float, default 0.05
        Slices in nm of the result that counts as exact.

    Returns
    -------
    dict of str to (m,) ndarray
        "split": Strang's splitting with the exact change of the displacement over each slice,
        which this package uses. "midpoint": the strain in the middle of a slice added to the
        excitation error, as in textbooks. "slice": the thickness really used, nm.

    Notes
    -----
    Both are of second order; next to a core, where the strain changes within a slice, only the
    first keeps its error small. G. Strang, SIAM J. Numer. Anal. 5 (1968) 506.

    Examples
    --------
    >>> beam = TwoBeam([0, 5, 0], 0.0, 40, 660, 600)
    >>> screw = Dislocation([[0, -9, 100], [0, 9, 100]], [0, 0.2, 0])
    >>> errors = convergence_errors(screw, beam, 200, [1.5, 6.0], [1.0, 2.0])
    >>> bool(errors["split"][1] < errors["midpoint"][1])
    True
    """
    x = np.asarray(x, dtype=float)
    same = dislocations, beam, thickness, x, [y]
    exact = bright_dark_field(*same, slice_thickness=reference_slice)[0][0]
    split, midpoint, used = [], [], []
    for wanted in np.asarray(slice_thicknesses, dtype=float):
        bright = bright_dark_field(*same, slice_thickness=wanted)[0]
        split.append(np.abs(bright[0] - exact).max())
        n_slices = max(1, int(np.ceil(thickness / wanted - 1e-9)))
        plain = [_midpoint(dislocations, beam, thickness, n_slices, column, y) for column in x]
        midpoint.append(np.abs(np.array(plain) - exact).max())
        used.append(thickness / n_slices)
    return {"split": np.array(split), "midpoint": np.array(midpoint), "slice": np.array(used)}


def _midpoint(dislocations, beam: TwoBeam, thickness, n_slices, x, y) -> float:
    """Bright field of one column along the beam, with the strain in the middle of each slice."""
    dz, reach = thickness / n_slices, 1e-3  # nm; half the distance over which the strain is taken
    middle = (np.arange(n_slices) + 0.5) * dz
    z = np.column_stack([middle - reach, middle + reach]).ravel()
    path = np.column_stack([np.full_like(z, x), np.full_like(z, y), z])
    # Every second step lies within a slice, the others lead from one slice to the next.
    strain = displacement_change(dislocations, path)[::2] @ beam.g / (2 * reach)
    through, diffracted = 1.0 + 0j, 0j
    for beta in strain:
        a, b, c = slice_matrix(beam.with_s(beam.s + beta), dz)
        through, diffracted = a * through + b * diffracted, b * through + c * diffracted
    return float(np.abs(through) ** 2)
