"""A geometric 4D-STEM scan of dislocations, with exact 3D truth."""

from dataclasses import dataclass

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.simulation.checks import require
from hyperspy_stereo.simulation.dislocation import simplified
from hyperspy_stereo.simulation.geometric.curves import dislocation_lines
from hyperspy_stereo.simulation.imaging.detectors import disc_motion
from hyperspy_stereo.simulation.truth import DetectorFrame, azimuth_in_scan, to_scan_frame


@dataclass(frozen=True)
class GeometricScan(DetectorFrame):
    """A simulated scan with its truth.

    Attributes
    ----------
    stack, vacuum
        uint16 counts: (Ny, Nx, H, W), and (ny, nx, H, W) of a coarse scan over the same field
        without the specimen.
    lines
        One (n, 3) array per line: x, y, z in nm; x and y are scan pixel times `pixel_size`, z is
        along the beam from the focus plane. Lines may leave the field of view.
    contrast, contrast_shift
        Per line, the depth of the trough (0..1) and the shift of the image across the line per
        disc radius across the Kikuchi line, nm.
    pixel_size, thickness
        Of a scan pixel and of the foil, nm.
    focus_depth
        Depth of the focus plane from the foil's mid plane, nm; z = depth - focus_depth.
    convergence_angle
        Semi-angle of the disc, mrad.
    disc_centre, disc_radius, edge_width
        Of the disc at the middle of the scan, px of the detector; centre as (x, y).
    descan
        (2, 3): centre = disc_centre + descan[:, :2] @ (ix - (Nx-1)/2, iy - (Ny-1)/2).
    kikuchi_azimuth
        Direction of the Kikuchi line, degrees in detector axes (x right, y down), in [0, 180).
    band_centre, band_width
        Offset of the Kikuchi line from the disc centre along its normal (-sin, cos), and standard
        deviation of the contrast across it; both in disc radii.
    scan_rotation, scan_flip
        incidence in the scan frame = R(scan_rotation) @ incidence in the detector frame, the
        detector's y negated first where `scan_flip`.
    """

    stack: np.ndarray
    vacuum: np.ndarray
    lines: list[np.ndarray]
    contrast: np.ndarray
    contrast_shift: np.ndarray
    pixel_size: float
    thickness: float
    focus_depth: float
    convergence_angle: float
    disc_centre: tuple[float, float]
    disc_radius: float
    edge_width: float
    descan: np.ndarray
    kikuchi_azimuth: float
    band_centre: float
    band_width: float
    scan_rotation: float
    scan_flip: bool

    def project(self, incidence: tuple[float, float]) -> list[np.ndarray]:
        """Positions (n, 2) of each line in scan px, in the view of one incidence.

        Parameters
        ----------
        incidence
            (x, y) in the detector frame, mrad. r = r_d - slope * z, without the contrast shift.
        """
        slope = np.tan(self.to_scan_frame @ np.asarray(incidence, float) * 1e-3)
        return [(p[:, :2] - slope * p[:, 2:]) / self.pixel_size for p in self.lines]


def simulate_scan(
    scan_shape: tuple[int, int] = (128, 128),
    detector_shape: tuple[int, int] = (64, 64),
    seed: int = 0,
    *,
    lines: list[np.ndarray] | None = None,
    n_lines: int = 12,
    thickness: float = 240.0,
    focus_depth: float = -60.0,
    pixel_size: float = 2.0,
    dose: float = 60_000.0,
    convergence_angle: float = 60.0,
    disc_radius: float | None = None,
    disc_centre: tuple[float, float] | None = None,
    edge_width: float = 0.6,
    descan: np.ndarray | None = None,
    kikuchi_azimuth: float = 37.0,
    band_centre: float = 0.06,
    band_width: float = 0.35,
    scan_rotation: float = -18.0,
    scan_flip: bool = False,
    line_width: float = 3.0,
    contrast: tuple[float, float] = (0.3, 0.5),
    contrast_shift: float = 1.0,
    disc_brightness: float = 0.15,
    scan_brightness: float = 0.06,
    background: float = 0.002,
    hot_pixels: int = 0,
    vacuum_shape: tuple[int, int] = (8, 8),
) -> GeometricScan:
    """Simulate a 4D-STEM scan of dislocations in a foil, geometrically.

    Parameters
    ----------
    scan_shape, detector_shape, vacuum_shape
        Rows and columns of the scan, of the patterns and of the vacuum scan.
    seed
        Same seed, same numbers, whatever the number of threads.
    lines, n_lines
        (n, 3) arrays in nm, z from the focus plane; None draws `n_lines` random ones through the
        foil that run across the parallax direction to within 50 degrees.
    thickness, focus_depth, pixel_size
        Foil thickness, depth of the focus plane from the mid plane, size of a scan pixel, nm. The
        defaults put the foil at z = -60 .. 180 nm: two views 90 mrad apart then see disparities
        over 11 px.
    dose
        Mean electrons per pattern that reach the disc in vacuum.
    convergence_angle, kikuchi_azimuth, band_centre, band_width, scan_rotation, scan_flip
        See `GeometricScan`.
    disc_radius, disc_centre, edge_width
        px; None takes 0.4 of the smaller side, and a position near the middle drawn from the seed.
        `edge_width` is the standard deviation of the blurred rim.
    descan
        (2, 2) or (2, 3), detector px per scan px; None draws one that moves the disc by about
        1.5 px over the scan.
    line_width, contrast
        Standard deviation of the troughs in nm, and the range of their depths.
    contrast_shift
        Largest size of the lines' `contrast_shift`, nm per disc radius; the sign is random.
    disc_brightness, scan_brightness
        Relative smooth changes of brightness over the disc (a ramp and a dark Kikuchi band; only
        the ramp in vacuum) and over the scan.
    background
        Counts between the disc and the frame, as a share of those in the disc.
    hot_pixels
        Number of detector pixels that always read high.

    Raises
    ------
    ValueError
        If a shape is not two positive numbers, the patterns are smaller than 16 x 16 px, or the
        dose or the pixel size is not positive.

    Examples
    --------
    >>> scan = simulate_scan((16, 16), (32, 32), seed=1, n_lines=2)
    >>> scan.stack.shape, scan.stack.dtype
    ((16, 16, 32, 32), dtype('uint16'))
    """
    shapes = {"scan_shape": scan_shape, "detector_shape": detector_shape}
    for name, shape in {**shapes, "vacuum_shape": vacuum_shape}.items():
        least = 16 if name == "detector_shape" else 1
        wanted = f"two numbers (rows, columns) of at least {least}"
        require(len(shape) == 2 and min(shape) >= least, name, wanted, shape)
    require(dose > 0, "dose", "above 0 electrons", dose)
    require(pixel_size > 0, "pixel_size", "above 0 nm", pixel_size)
    rng = np.random.default_rng(seed)
    centre, plane = disc_motion(scan_shape, detector_shape, disc_centre, descan, rng)
    to_scan = to_scan_frame(scan_rotation, scan_flip)
    if lines is None:
        across = 90 + azimuth_in_scan(kikuchi_azimuth, to_scan)
        extent = (scan_shape[1] * pixel_size, scan_shape[0] * pixel_size)
        drawn = dislocation_lines(n_lines, extent, thickness, rng, across, 50.0, pixel_size)
        lines = [line - (0.0, 0.0, focus_depth) for line in drawn]
    n = len(lines)
    truth = GeometricScan(
        stack=np.empty((*scan_shape, *detector_shape), np.uint16),
        vacuum=np.empty((*vacuum_shape, *detector_shape), np.uint16),
        lines=[np.ascontiguousarray(line, float) for line in lines],
        contrast=rng.uniform(*contrast, n),
        contrast_shift=contrast_shift * rng.uniform(0.5, 1.0, n) * rng.choice([-1, 1], n),
        pixel_size=float(pixel_size),
        thickness=float(thickness),
        focus_depth=float(focus_depth),
        convergence_angle=float(convergence_angle),
        disc_centre=(float(centre[0]), float(centre[1])),
        disc_radius=float(disc_radius or 0.4 * min(detector_shape)),
        edge_width=float(edge_width),
        descan=plane,
        kikuchi_azimuth=float(kikuchi_azimuth % 180),
        band_centre=float(band_centre),
        band_width=float(band_width),
        scan_rotation=float(scan_rotation),
        scan_flip=bool(scan_flip),
    )
    rate = dose / (np.pi * truth.disc_radius**2)
    ramp = rng.normal(size=2)
    ramp = disc_brightness * (ramp / np.linalg.norm(ramp)) * 0.7
    # the brightness over the scan: a few long waves around 1
    y, x = np.meshgrid(*(np.linspace(0, 1, side) for side in scan_shape), indexing="ij")
    field = np.ones(scan_shape)
    for _ in range(4):
        kx, ky = rng.uniform(-0.8, 0.8, 2)
        wave = np.sin(2 * np.pi * (kx * x + ky * y) + rng.uniform(0, 6.3))
        field += 0.5 * scan_brightness * wave
    disc = np.array([*truth.disc_centre, truth.disc_radius, truth.edge_width, background])
    seeds = rng.integers(1, 2**31 - 1, (2, detector_shape[0]))
    phi = np.deg2rad(truth.kikuchi_azimuth)
    normal = np.array([-np.sin(phi), np.cos(phi)])
    band, dip = np.array([truth.band_centre, truth.band_width]), 1.3 * disc_brightness
    # Lines are drawn in few pieces, at most 0.02 px off.
    kept = [simplified(line, 0.02 * pixel_size) / pixel_size for line in truth.lines]
    starts = np.cumsum([0] + [len(line) for line in kept])
    points = np.concatenate([*kept, np.zeros((0, 3))])
    coarse = plane[:, :2] * (np.array(scan_shape)[::-1] / np.array(vacuum_shape)[::-1])
    reach = disc[2] + 5 * disc[3] + np.abs(plane[:, :2]).max(axis=0) @ scan_shape[::-1]

    def expose(j: int) -> None:
        """Count one row of the detector, from an image of the scan for each of its pixels."""
        px, py = np.arange(detector_shape[1]) - disc[0], j - disc[1]
        lit = np.flatnonzero(px * px + py * py < reach * reach)
        images = np.ones((len(px), *scan_shape), np.float32)
        paths = _paths(truth, points, starts, px[lit], py, normal)
        _draw_lines(images, lit, paths, starts, truth.contrast, line_width / pixel_size)
        mean = _shine(images, px, py, rate * field, disc, plane, ramp, dip, normal, band)
        _count(mean, truth.stack, j, seeds[0, j])
        images, flat = np.ones((len(px), *vacuum_shape), np.float32), np.full(vacuum_shape, rate)
        mean = _shine(images, px, py, flat, disc, coarse, ramp, 0.0, normal, band)
        _count(mean, truth.vacuum, j, seeds[1, j])

    in_threads(expose, range(detector_shape[0]))
    for _ in range(hot_pixels):
        row, column = (int(rng.integers(side)) for side in detector_shape)
        value = min(int(4 * rate * rng.uniform(1, 4)) + 1, 65535)
        truth.stack[:, :, row, column] = truth.vacuum[:, :, row, column] = value
    return truth


def _paths(
    scan: GeometricScan,
    points: np.ndarray,
    starts: np.ndarray,
    px: np.ndarray,
    py: float,
    normal: np.ndarray,
) -> np.ndarray:
    """x, y and relative contrast (len(px), n, 3) of the lines' points in some detector pixels."""
    (x, y, z), (ny, nx) = points.T, scan.stack.shape[:2]
    plane, to_scan = scan.descan, scan.to_scan_frame * scan.convergence_angle * 1e-3
    # The descan is that of the scan position at which the point appears, not of the point itself;
    # it changes so slowly that one refinement is exact to far below a pixel.
    sx, sy = x, y
    for _ in range(2):
        dx, dy = sx - (nx - 1) / 2, sy - (ny - 1) / 2
        u = (px[:, None] - plane[0, 0] * dx - plane[0, 1] * dy) / scan.disc_radius
        v = (py - plane[1, 0] * dx - plane[1, 1] * dy) / scan.disc_radius
        sx = x - np.tan(to_scan[0, 0] * u + to_scan[0, 1] * v) * z
        sy = y - np.tan(to_scan[1, 0] * u + to_scan[1, 1] * v) * z
    # Off the Kikuchi line the image of a line fades and moves sideways.
    w = normal[0] * u + normal[1] * v - scan.band_centre
    index, line = np.arange(len(x)), np.repeat(np.arange(len(starts) - 1), np.diff(starts))
    before, after = np.maximum(index - 1, starts[line]), np.minimum(index + 1, starts[line + 1] - 1)
    tx, ty = sx[:, after] - sx[:, before], sy[:, after] - sy[:, before]
    shift = scan.contrast_shift[line] / scan.pixel_size * w / (np.sqrt(tx * tx + ty * ty) + 1e-12)
    fade = np.exp(-0.5 * (w / scan.band_width) ** 2)
    return np.stack([sx - shift * ty, sy + shift * tx, fade], axis=-1)


@compiled(nogil=True, error_model="numpy")
def _draw_lines(images, lit, paths, starts, depths, width):
    """Multiply a Gaussian trough along each line into the images of the lit detector pixels."""
    ny, nx = images.shape[1:]
    reach = 4.0 * width
    nearest, fade = np.full(ny * nx, np.inf, np.float32), np.empty(ny * nx, np.float32)
    touched = np.empty(ny * nx, np.uint64)
    for i in range(len(lit)):
        image, path = images[lit[i]].reshape(-1), paths[i]
        for line in range(len(depths)):
            count = 0
            for a in range(starts[line], starts[line + 1] - 1):
                ax, ay = path[a, 0], path[a, 1]
                ex, ey = path[a + 1, 0] - ax, path[a + 1, 1] - ay
                inverse = 1 / (ex * ex + ey * ey + 1e-12)
                top, bottom = min(ay, ay + ey) - reach, max(ay, ay + ey) + reach
                for y in range(max(int(np.ceil(top)), 0), min(int(np.floor(bottom)) + 1, ny)):
                    begin, end = _columns(ax, ay, ex, ey, reach, y, nx)
                    for x in range(begin, end):
                        t = min(max(((x - ax) * ex + (y - ay) * ey) * inverse, 0.0), 1.0)
                        dx, dy = x - ax - t * ex, y - ay - t * ey
                        gap, at = np.float32(dx * dx + dy * dy), np.uint64(y * nx + x)
                        if gap < nearest[at] and gap < reach * reach:
                            if nearest[at] == np.inf:
                                touched[count] = at
                                count += 1
                            nearest[at] = gap
                            fade[at] = path[a, 2] + t * (path[a + 1, 2] - path[a, 2])
            for at in touched[:count]:
                trough = np.exp(-0.5 * nearest[at] / (width * width))
                image[at] *= 1 - depths[line] * fade[at] * trough
                nearest[at] = np.inf


@compiled(inline="always")
def _columns(ax, ay, ex, ey, reach, y, nx):
    """First column of a row within reach of a piece of line, and the one after the last."""
    first, last = min(ax, ax + ex) - reach, max(ax, ax + ex) + reach
    if abs(ey) > 1e-6:
        middle, half = ax + (y - ay) * ex / ey, reach * np.sqrt(ex * ex + ey * ey) / abs(ey)
        first, last = max(first, middle - half), min(last, middle + half)
    return max(int(np.ceil(first)), 0), min(int(np.floor(last)) + 1, nx)


@compiled(nogil=True, error_model="numpy")
def _shine(images, px, py, field, disc, plane, ramp, dip, normal, band):
    """Mean counts (Ny, W, Nx) of disc and background from the images of a row of the detector."""
    ny, nx = field.shape
    inner, outer = max(disc[2] - 5 * disc[3], 0.0), disc[2] + 5 * disc[3]
    # Distance from the middle of the Kikuchi band in its widths, and its change from x to x + 1:
    # the Gaussian over evenly spaced positions is a product of factors that change by a factor.
    step = -(normal[0] * plane[0, 0] + normal[1] * plane[1, 0]) / disc[2] / band[1]
    change = np.exp(-step * step)
    mean = np.empty((ny, len(px), nx), np.float32)  # in this order, `_count` stays in the cache
    for i, y in np.ndindex(len(px), ny):
        dx = px[i] + plane[0, 0] * (nx - 1) / 2 - plane[0, 1] * (y - (ny - 1) / 2)
        dy = py + plane[1, 0] * (nx - 1) / 2 - plane[1, 1] * (y - (ny - 1) / 2)
        w = ((normal[0] * dx + normal[1] * dy) / disc[2] - band[0]) / band[1]
        dark, factor = dip * np.exp(-0.5 * w * w), np.exp(-step * (w + 0.5 * step))
        for x in range(nx):
            square = dx * dx + dy * dy
            cover = 1.0 if square < inner * inner else 0.0
            if inner * inner <= square < outer * outer:
                rim = (np.sqrt(square) - disc[2]) / disc[3]
                cover = 0.5 * (1 - _erf(rim / np.sqrt(2.0)))
            shade = 1 + (ramp[0] * dx + ramp[1] * dy) / disc[2] - dark
            mean[y, i, x] = np.float32(disc[4] + cover * shade * images[i, y, x]) * field[y, x]
            dx -= plane[0, 0]
            dy -= plane[1, 0]
            dark *= factor
            factor *= change
    return mean


@compiled()
def _erf(x):
    """Abramowitz and Stegun 7.1.26, error below 1.5e-7."""
    t = 1.0 / (1.0 + 0.3275911 * abs(x))
    poly = ((((1.061405429 * t - 1.453152027) * t) + 1.421413741) * t - 0.284496736) * t
    y = 1.0 - (poly + 0.254829592) * t * np.exp(-x * x)
    return y if x >= 0 else -y


@compiled(nogil=True)
def _count(mean, out, j, seed):
    """Draw row j of all patterns; its own seed makes the counts independent of the threads."""
    np.random.seed(seed)  # noqa: NPY002 (numba)
    for y, x, i in np.ndindex(out.shape[0], out.shape[1], out.shape[3]):
        out[y, x, j, i] = min(np.random.poisson(mean[y, i, x]), 65535)  # noqa: NPY002 (numba)
