"""Two-beam dynamical contrast of dislocations, and of the perfect crystal.

The frame is that of the specimen: x right, y down, z along the beam from the entrance face (z = 0)
to the exit surface. `docs/explanation/contrast.md` derives what is computed here.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import partial
from typing import Any

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.simulation.beam import TwoBeam
from hyperspy_stereo.simulation.checks import check_type, finite, poissons_ratio, require
from hyperspy_stereo.simulation.contrast.segment_field import exact_images, phase_steps, segments_of
from hyperspy_stereo.simulation.dislocation import Dislocation
from hyperspy_stereo.simulation.specimen import Specimen


def bright_dark_field(
    dislocations: Dislocation | Sequence[Dislocation],
    beam: TwoBeam,
    thickness: float,
    x: ArrayLike,
    y: ArrayLike,
    incidence: ArrayLike = (0.0, 0.0),
    focus_depth: float = 0.0,
    slice_thickness: float = 1.0,
    poisson_ratio: float = 0.3,
    field: str = "segments",
) -> tuple[np.ndarray, np.ndarray]:
    """Bright- and dark-field image (ny, nx) of dislocations in a flat foil, for one incidence.

    Both are shares of the incident electrons.

    Parameters
    ----------
    dislocations : Dislocation or sequence of Dislocation
        The lines; an empty sequence gives the perfect crystal.
    beam : TwoBeam
        The two-beam condition at zero incidence: the rays see ``beam.at(incidence)``.
    thickness : float
        Thickness of the foil along z in nm.
    x, y : array_like of shape (nx,), (ny,)
        Pixel positions in nm.
    incidence : (2,) array_like, default (0, 0)
        Inclination (theta_x, theta_y) of the rays in rad (not mrad).
    focus_depth : float, default 0.0
        Depth z_f in nm at which a ray crosses its pixel: pixel r is the ray
        r + incidence * (z - z_f). The default is the entrance surface.
    slice_thickness : float, default 1.0
        Wanted thickness of a slice in nm; the foil is cut into the next whole number of equal
        slices. The error is of second order: take 0.5 nm for 0.003 in intensity, except within
        1 nm of a core.
    poisson_ratio : float, default 0.3
        Poisson's ratio, which is near 0.3 for most metals.
    field : {"segments", "nearest"}, default "segments"
        "segments" superposes the exact fields of all straight segments in float64, on all cores.
        "nearest" takes the nearest tangent line's field with a smooth taper in float32, as
        `columns.column_images` does for bulk data: much faster where there are many segments.

    Raises
    ------
    TypeError
        If `dislocations` holds anything but Dislocation, or `beam` is not a TwoBeam.
    ValueError
        If a number lies outside what it can be, or `field` is unknown.

    Notes
    -----
    Columns are independent, the foil's surfaces do not relax the displacement and the crystal is
    elastically isotropic. A stacking fault between partials is not part of the lines: see
    `StackingFault`.

    P. B. Hirsch et al., Electron Microscopy of Thin Crystals (1977), chapters 8 to 11; J. P. Hirth,
    J. Lothe, Theory of Dislocations (1982).

    Examples
    --------
    A screw dislocation along y in the middle of a foil, g.b = 1: darker next to the core.

    >>> beam = TwoBeam(g=[0, 5, 0], s=0.0, xi_g=40, xi_g_abs=660, xi_0_abs=600)
    >>> screw = Dislocation([[0, -9, 100], [0, 9, 100]], burgers=[0, 0.2, 0])
    >>> bf, df = bright_dark_field(screw, beam, 200.0, x=[-1.5, 900.0], y=[0.0])
    >>> bf.round(2).tolist()
    [[0.06, 0.27]]
    """
    lines = _lines(dislocations)
    check_type(beam, TwoBeam, "beam", "TwoBeam(g, s, xi_g)")
    if np.ndim(thickness) or not 0 < thickness < np.inf:
        raise ValueError(
            f"thickness must be one length above 0 nm; got {thickness!r}. For a foil whose "
            "thickness varies, use a Specimen with a wedge."
        )
    require(np.isfinite(focus_depth), "focus_depth", "a finite depth in nm", focus_depth)
    nu = poissons_ratio(poisson_ratio)
    positions = "a row of pixel positions in nm, such as np.arange(0.0, 512.0)"
    x, y = finite(x, "x", positions, (None,)), finite(y, "y", positions, (None,))
    slope = finite(incidence, "incidence", "two numbers (theta_x, theta_y) in rad", (2,))
    if np.abs(slope).max() >= 1:
        raise ValueError(
            f"incidence is in rad and must stay below 1; got {incidence!r}. Divide mrad by 1000."
        )
    require(0 < slice_thickness < np.inf, "slice_thickness", "a length above 0 nm", slice_thickness)
    # A quotient such as 60 / 0.6 is a hair above 100 in binary numbers.
    n_slices = max(1, math.ceil(thickness / slice_thickness - 1e-9))
    dz = thickness / n_slices
    if n_slices > 1_000_000:
        raise ValueError(
            f"slice_thickness {slice_thickness:g} nm cuts {thickness:g} nm into {n_slices} slices, "
            "more than a million; 0.25 nm is fine enough for any purpose."
        )
    if dz > beam.xi_g / 2:
        raise ValueError(
            f"slices of {dz:g} nm are too thick for an extinction distance of {beam.xi_g:g} nm; "
            "take slice_thickness of a few nm or less."
        )
    if field == "nearest":
        from hyperspy_stereo.simulation.contrast.columns import column_images

        foil = Specimen((1.0, 1.0), float(thickness), beam, tuple(lines))
        bf, df = column_images(foil, slope[None], x, y, focus_depth, slice_thickness, nu)
        return bf[0], df[0]
    require(field == "segments", "field", "one of segments, nearest", field)
    entries = np.stack(np.meshgrid(x, y), axis=-1).reshape(-1, 2) - slope * focus_depth
    half, full = (np.array(slice_matrix(beam.at(slope), height)) for height in (dz / 2, dz))
    # A copy, as numba compiles anew for an array that cannot be written.
    g, step = np.array(beam.g), np.array([*slope, 1.0]) * dz
    images_of = partial(exact_images, step, n_slices, half, full, segments_of(lines), g, nu)
    parts = in_threads(images_of, np.array_split(entries, len(entries) // 256 + 1))
    bf, df = np.hstack(parts).reshape(2, len(y), len(x))
    return bf, df


def slice_matrix(beam: TwoBeam, thickness: ArrayLike) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Scattering matrix (a, b; b, c) of a perfect slice, up to a phase common to both beams."""
    thickness = np.asarray(thickness, dtype=float)
    q = 1 / beam.xi_g + 1j / beam.xi_g_abs
    sigma = np.sqrt(beam.s**2 + q**2)
    loss = np.exp(-np.pi * thickness / beam.xi_0_abs)
    cosine = loss * np.cos(np.pi * sigma * thickness)
    sine = loss * 1j * np.sin(np.pi * sigma * thickness) / sigma
    return cosine - sine * beam.s, sine * q, cosine + sine * beam.s


def perfect_crystal(beam: TwoBeam, thickness: ArrayLike) -> tuple[np.ndarray, np.ndarray]:
    """Shares (bf, df) of the electrons in both beams behind a perfect foil, in closed form.

    Parameters
    ----------
    beam : TwoBeam
        The two-beam condition; for inclined rays give ``beam.at(incidence)``.
    thickness : array_like
        Thickness in nm, zero or more; any shape, which the results have too.

    Raises
    ------
    TypeError
        If `beam` is not a TwoBeam.
    ValueError
        If a thickness is below zero or not finite.

    Notes
    -----
    The closed form of the differential equations with complex sigma = sqrt(s^2 + q^2),
    q = 1 / xi_g + i / xi_g'. Hirsch et al. (1977), section 9.3, give it to first order in the
    absorption, which differs by up to 0.02.

    Examples
    --------
    >>> bf, df = perfect_crystal(TwoBeam(g=[5, 0, 0], s=0.0, xi_g=40), [0.0, 20.0, 40.0])
    >>> bf.round(6).tolist(), df.round(6).tolist()
    ([1.0, 0.0, 1.0], [0.0, 1.0, 0.0])
    """
    check_type(beam, TwoBeam, "beam", "TwoBeam(g, s, xi_g)")
    depth = np.asarray(thickness, dtype=float)
    if not np.isfinite(depth).all() or (depth < 0).any():
        raise ValueError("thickness must be finite and not below 0 nm.")
    through, across, _ = slice_matrix(beam, depth)
    return np.abs(through) ** 2, np.abs(across) ** 2


def displacement_change(
    dislocations: Dislocation | Sequence[Dislocation], path: ArrayLike, poisson_ratio: float = 0.3
) -> np.ndarray:
    """Exact change (n - 1, 3) in nm of the elastic displacement along a path's straight steps.

    The displacement itself jumps across a cut that can be laid anywhere; its change along a path
    does not. Around a circuit the changes add up to the Burgers vectors it encloses.

    Parameters
    ----------
    dislocations : Dislocation or sequence of Dislocation
        The lines. Open ends without `extend` are taken as they are: only where lines meet in nodes
        and their Burgers vectors add up to zero is the result that of a real crystal.
    path : array_like of shape (n, 3)
        Points in nm, n >= 2; steps may be long, but must not run through a line.
    poisson_ratio : float, default 0.3
        Of the isotropic crystal.

    Raises
    ------
    TypeError
        If `dislocations` holds anything but Dislocation.
    ValueError
        If `path` is not (n, 3) finite numbers with n >= 2, or `poisson_ratio` is out of range.

    Notes
    -----
    Burgers' formula, segment by segment: Hirth and Lothe (1982), section 4; half-infinite ends by
    their limits.

    Examples
    --------
    >>> line = Dislocation([[0, 0, 0], [0, 0, 100]], burgers=[0.2, 0, 0])
    >>> circuit = [[5, 0, 0], [0, 5, 0], [-5, 0, 0], [0, -5, 0], [5, 0, 0]]
    >>> (displacement_change(line, circuit).sum(axis=0).round(12) + 0.0).tolist()
    [0.2, 0.0, 0.0]
    """
    nu = poissons_ratio(poisson_ratio)
    points = finite(path, "path", "(n, 3), x, y, z in nm, with n >= 2", (None, 3))
    require(len(points) > 1, "path", "(n, 3), x, y, z in nm, with n >= 2", path)
    segments = segments_of(_lines(dislocations))
    turns = [phase_steps(np.array(points), segments, axis, nu) for axis in np.eye(3)]
    return np.column_stack(turns) / (2 * np.pi)


def _lines(dislocations: Any) -> list[Dislocation]:
    one = isinstance(dislocations, Dislocation) or not np.iterable(dislocations)
    lines = [dislocations] if one else list(dislocations)
    for line in lines:
        if not isinstance(line, Dislocation):
            raise TypeError(
                f"dislocations must be Dislocation(points, burgers) or a list of them; got a "
                f"{type(line).__name__}."
            )
    return lines
