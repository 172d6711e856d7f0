"""The microscope: scan noise, blur and counting, between the contrast and the recorded numbers."""

from __future__ import annotations

import math
import warnings
from dataclasses import dataclass, field
from typing import Any

import numpy as np
from scipy import ndimage

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.checks import bounded, check_type, is_whole, number, require


@dataclass(frozen=True)
class ScanNoise:
    """How the scan departs from an even grid, and the beam from an even current.

    The defaults are those of a good recorded picture; ``ScanNoise.none()`` is a perfect scan.

    Parameters
    ----------
    row_gain : float, default 0.004
        Relative rms change of the beam current from row to row.
    row_jitter : float, default 0.08
        Rms shift of a row along itself, px.
    drift : float, default 0.5
        Distance that the specimen drifts while the frame is scanned, nm; smooth, in a direction
        drawn from the seed, zero in the middle row.
    flyback : float, default 0.2
        Distance by which the probe lags at the start of each row, px; it dies out over 2 % of it.

    Raises
    ------
    TypeError, ValueError
        If a value is not a number, negative or not finite.

    Examples
    --------
    >>> ScanNoise(row_jitter=0.3).row_jitter
    0.3
    """

    row_gain: float = 0.004
    row_jitter: float = 0.08
    drift: float = 0.5
    flyback: float = 0.2

    def __post_init__(self) -> None:
        bounded(self.row_gain, "row_gain", "shares of the current", 0.0)
        bounded(self.row_jitter, "row_jitter", "px", 0.0)
        bounded(self.drift, "drift", "nm", 0.0)
        bounded(self.flyback, "flyback", "px", 0.0)

    @classmethod
    def none(cls) -> ScanNoise:
        """Return a perfect scan."""
        return cls(0.0, 0.0, 0.0, 0.0)


@dataclass(frozen=True)
class Counter:
    """How a detector counts; `bits` has no effect at infinite dose, where nothing is counted.

    Parameters
    ----------
    bits : {None, 8, 12, 16}
        Depth of the counters; they stop at 2**bits - 1. None, the default, never saturates;
        4D stacks hold 16 bits at most. Where more than 1 % of the expected counts lie above, a
        warning names the dose that fits.
    afterglow : float, default 0.0
        Share of the signal that arrives one probe position late; not over the end of a row.
    hot_pixels, dead_pixels : int, default 0
        Number of pixels of a pixelated detector that always read high, or zero. Detectors of
        one channel have none.

    Raises
    ------
    TypeError, ValueError
        If a value is invalid.

    Examples
    --------
    >>> Counter(bits=12).limit
    4095
    """

    bits: int | None = None
    afterglow: float = 0.0
    hot_pixels: int = 0
    dead_pixels: int = 0

    def __post_init__(self) -> None:
        wanted = "8, 12 or 16, or None for counters that never fill"
        require(self.bits in (None, 8, 12, 16), "bits", wanted, self.bits)
        wanted = "the share of the signal that comes one position late, from 0 to below 1"
        share = number(self.afterglow, "afterglow")
        require(0 <= share < 1, "afterglow", wanted, self.afterglow)
        for name in ("hot_pixels", "dead_pixels"):
            value = getattr(self, name)
            require(is_whole(value), name, "a whole number of pixels, 0 or more", value)

    @property
    def limit(self) -> int | None:
        """Largest count, or None."""
        return None if self.bits is None else 2**self.bits - 1


@dataclass(frozen=True)
class Microscope:
    """A STEM: voltage, probe, scan and detector.

    The defaults give a good recorded image; ``Microscope.noiseless()`` shows the contrast alone.

    Parameters
    ----------
    voltage : float, default 200.0
        kV.
    convergence_angle : float, default 60.0
        Semi-angle of the probe, mrad. Views lie inside it.
    pixel_size : float, default 1.0
        Distance between probe positions, nm.
    focus_depth : float, optional
        Depth of the focus from the entrance surface, nm. Default: the foil's mid plane.
    spherical_aberration : float, default 0.0
        Cs in mm. It moves the view of incidence theta by ``-Cs |theta|**2 theta``, as a focus
        nearer by ``Cs |theta|**2`` does; zero in a corrected microscope, as a probe of 60 mrad
        needs one.
    source_size : float, default 1.0
        FWHM of the probe's incoherent source in the specimen, nm: Gaussian blur of the image.
    dose : float, default 5000.0
        Electrons per probe position that reach the detector without a specimen: the detector of a
        view, or the whole disc of a 4D scan. ``inf`` for images without counting noise.
    scan, counter : ScanNoise, Counter
        Noise of the scan, and how the detector counts.

    Raises
    ------
    TypeError, ValueError
        If a value is not a number, or out of its range.

    Examples
    --------
    >>> round(Microscope().wavelength, 6)
    0.002508
    """

    voltage: float = 200.0
    convergence_angle: float = 60.0
    pixel_size: float = 1.0
    focus_depth: float | None = None
    spherical_aberration: float = 0.0
    source_size: float = 1.0
    dose: float = 5000.0
    scan: ScanNoise = field(default_factory=ScanNoise)
    counter: Counter = field(default_factory=Counter)

    def __post_init__(self) -> None:
        bounded(self.voltage, "voltage", "kV", 10, 3000)
        bounded(self.convergence_angle, "convergence_angle", "mrad", 0.01, 500)
        bounded(self.pixel_size, "pixel_size", "nm", 1e-3, 1e4)
        bounded(self.source_size, "source_size", "nm", 0.0)
        bounded(self.spherical_aberration, "spherical_aberration", "mm")
        if self.focus_depth is not None:
            unit = "nm from the entrance surface, or None for the mid plane"
            bounded(self.focus_depth, "focus_depth", unit)
        wanted = "above 0 electrons per probe position, or inf for no counting noise"
        require(number(self.dose, "dose") > 0, "dose", wanted, self.dose)
        check_type(self.scan, ScanNoise, "scan", "ScanNoise.none()")
        check_type(self.counter, Counter, "counter", "Counter(bits=12)")

    @classmethod
    def noiseless(cls, **changes: Any) -> Microscope:
        """Return a microscope without noise, distortion or blur; other settings may be given."""
        return cls(**{"dose": np.inf, "scan": ScanNoise.none(), "source_size": 0.0, **changes})

    @property
    def wavelength(self) -> float:
        """Relativistic wavelength of the electrons, nm."""
        # h c in keV nm, over the momentum times c; 511 keV is the electron's rest energy.
        return float(1.2398419843 / np.sqrt(self.voltage * (self.voltage + 2 * 510.99895)))

    def focus_in(self, thickness: float) -> float:
        """Depth of the focus from the entrance surface of a foil of this thickness, nm."""
        return thickness / 2 if self.focus_depth is None else float(self.focus_depth)

    def focus_for(self, thickness: float, slope: float) -> float:
        """Depth at which rays of this slope (rad) meet the axis, nm: focus and Cs together."""
        return self.focus_in(thickness) - self.spherical_aberration * 1e6 * slope**2


def as_microscope(microscope: Microscope | None, default: Microscope | None = None) -> Microscope:
    """Return the microscope, or the default where none is given."""
    if microscope is None:
        return Microscope() if default is None else default
    check_type(microscope, Microscope, "microscope", "Microscope(voltage=300), or None")
    return microscope


@dataclass(frozen=True, eq=False)
class ScanPath:
    """Where the probe is while it scans one frame, and how strong the beam is."""

    # (H, 2): How far each row lies beyond its position, px: the drift, smooth over the frame.
    rows: np.ndarray
    # (W, 2): The same for each column, px: the flyback.
    columns: np.ndarray
    # (H,): Random shift of each row along itself, px.
    jitter: np.ndarray
    # (H,): Relative beam current in each row.
    gain: np.ndarray


def random_source(seed: int) -> np.random.Generator:
    """Return the random generator of a seed."""
    if not is_whole(seed, -np.inf):
        raise TypeError(f"seed must be a whole number, such as 0; got {seed!r}.")
    require(seed >= 0, "seed", "a whole number of at least 0", seed)
    return np.random.default_rng(int(seed))


def scan_path(
    noise: ScanNoise, shape: tuple[int, int], pixel_size: float, rng: np.random.Generator
) -> ScanPath:
    """Draw how one frame is scanned."""
    height, width = shape
    time = np.linspace(-0.5, 0.5, height) if height > 1 else np.zeros(1)
    angle = rng.uniform(0, 2 * np.pi, 2)
    ahead, aside = (np.array([np.cos(a), np.sin(a)]) for a in angle)
    # the second term bends the path without moving its ends
    way = np.outer(time, ahead) + 0.1 * np.outer(np.sin(2 * np.pi * time), aside)
    late = np.zeros((width, 2))
    # the flyback dies out over 2 % of the row
    late[:, 0] = noise.flyback * np.exp(-np.arange(width) / (0.02 * width))
    return ScanPath(
        rows=way * (noise.drift / pixel_size),
        columns=late,
        jitter=rng.normal(0.0, 1.0, height) * noise.row_jitter,
        gain=np.maximum(1 + rng.normal(0.0, 1.0, height) * noise.row_gain, 0.0),
    )


def scanned(images: np.ndarray, path: ScanPath, jitter: bool = True) -> np.ndarray:
    """Images as an uneven scan records them."""
    images = np.ascontiguousarray(images, np.float32)
    shake = path.jitter if jitter else np.zeros_like(path.jitter)
    if not (path.rows.any() or path.columns.any() or shake.any()):
        return images
    return _resampled(images, path.rows, path.columns, shake)


@compiled(nogil=True)
def _resampled(images, rows, columns, jitter):
    """Catmull-Rom interpolation of images at the positions of an uneven scan."""
    n, height, width = images.shape
    out = np.empty_like(images)
    for v, row in np.ndindex(n, height):
        for column in range(width):
            x = column + rows[row, 0] + columns[column, 0] + jitter[row]
            y = row + rows[row, 1] + columns[column, 1]
            x0, y0 = int(np.floor(x)), int(np.floor(y))
            fx, fy = np.float32(x - x0), np.float32(y - y0)
            total = np.float32(0.0)
            for j in range(-1, 3):
                source = min(max(y0 + j, 0), height - 1)
                part = np.float32(0.0)
                for i in range(-1, 3):
                    pixel = images[v, source, min(max(x0 + i, 0), width - 1)]
                    part += cubic_weight(fx, i) * pixel
                total += cubic_weight(fy, j) * part
            out[v, row, column] = total
    return out


@compiled(inline="always")
def cubic_weight(f, i):
    """Weight of the sample `i` (-1, 0, 1, 2) of Catmull-Rom interpolation at the fraction `f`."""
    if i == -1:
        return np.float32(0.5) * f * (-1 + f * (2 - f))
    if i == 0:
        return np.float32(0.5) * (2 + f * f * (3 * f - 5))
    if i == 1:
        return np.float32(0.5) * f * (1 + f * (4 - 3 * f))
    return np.float32(0.5) * f * f * (f - 1)


def blurred(images: np.ndarray, microscope: Microscope) -> np.ndarray:
    """Images (V, H, W) as a probe with a source of finite size sees them, float32."""
    # FWHM of a Gaussian over its standard deviation: sqrt(8 ln 2)
    sigma = microscope.source_size / float(np.sqrt(8 * np.log(2))) / microscope.pixel_size
    images = np.asarray(images, np.float32)
    # below a tenth of a pixel the blur is invisible and its kernel cannot be sampled
    if sigma < 0.1:
        return images
    return ndimage.gaussian_filter(images, (0, sigma, sigma), mode="nearest")


def counted(
    images: np.ndarray,
    dose: float,
    counter: Counter,
    rng: np.random.Generator,
    gain: np.ndarray | None = None,
) -> np.ndarray:
    """Images as a detector counts them."""
    mean: np.ndarray = np.asarray(images, np.float32)
    if gain is not None:
        mean = mean * np.atleast_2d(np.asarray(gain, np.float32))[:, :, None]
    if counter.afterglow > 0:
        late = np.concatenate([mean[:, :, :1], mean[:, :, :-1]], axis=2)
        mean = mean + np.float32(counter.afterglow) * (late - mean)
    if not np.isfinite(dose):
        return mean.astype(np.float32)
    counts = rng.poisson(np.clip(mean, 0, None).astype(float) * dose)
    if counter.limit is not None:
        warn_if_full(float((mean * dose > counter.limit).mean()), float(mean.max()), counter.limit)
        counts = np.minimum(counts, counter.limit)
    return (counts / dose).astype(np.float32)


def warn_if_full(share: float, brightest: float, limit: int) -> None:
    """Warn where much of a picture lies above what the counters hold."""
    if share <= 0.01:
        return
    root = (math.sqrt(9 + 4 * limit) - 3) / 2
    dose = root**2 / brightest
    digit = 10.0 ** (math.floor(math.log10(dose)) - 1)
    warnings.warn(
        f"{share:.0%} of the expected counts exceed {limit}, where the counters stop: they are cut "
        f"off. Use Microscope(dose={math.floor(dose / digit) * digit:g}) or less, or deeper "
        "counters.",
        UserWarning,
        stacklevel=2,
    )
