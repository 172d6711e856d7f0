"""From a clean view to a recorded one: light, counting, an unsteady beam and scan, the file."""

from __future__ import annotations

import numpy as np
from scipy import ndimage as ndi

from benchmarks.training.recipe.warp import shifted_rows, smooth_field
from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.specimens.deformed import log_uniform


def counted(expected: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Counts at given expectations: Poisson, above 30 counts by its normal limit."""
    expected = np.maximum(np.asarray(expected, np.float32), 0)
    normal = rng.standard_normal(expected.shape, dtype=np.float32)
    counts = np.rint(expected + np.sqrt(expected) * normal)
    few = expected < 30
    if few.any():
        counts[few] = rng.poisson(expected[few])
    return counts


@compiled(nogil=True, fastmath=True)
def _walk(draws, memory, width, step):
    """Beam current over time: a random walk drawn back to 0, linear between its draws."""
    height, count = draws.shape
    fresh = np.float32(np.sqrt(1 - memory * memory))
    out = np.empty((height, width), np.float32)
    state = draws[0, 0]
    for r in range(height):
        before = state
        c = 0
        for k in range(count):
            state = np.float32(memory) * before + fresh * draws[r, k]
            for i in range(step):
                if c < width:
                    out[r, c] = before + (state - before) * np.float32(i / step)
                    c += 1
            before = state
    return out


def flicker(shape: tuple[int, int], length: float, rng: np.random.Generator) -> np.ndarray:
    """Fluctuation of the beam current while it scans, standard deviation 1."""
    step = 8  # px between independent draws
    draws = rng.standard_normal((shape[0], -(-shape[1] // step)), dtype=np.float32)
    return _walk(draws, float(np.exp(-step / length)), shape[1], step)


def acquire(
    clean: np.ndarray,
    dose: float,  # counts per pixel of the background
    row_gain: float,  # relative rms, as is `flickering`
    row_jitter: float,  # px
    rng: np.random.Generator,
    *,
    flickering: float = 0.0,
    flicker_length: float = 150.0,  # px
    glitches: float = 0.0,  # per 100 rows
    read_noise: float = 0.0,  # counts
    hot_pixels: float = 0.0,  # share of the pixels
) -> np.ndarray:
    """Record a clean view (H, W), or several (V, H, W) of one scan, each with its own counts."""
    clean = np.ascontiguousarray(clean, np.float32)
    if not dose > 0:
        raise ValueError(f"dose is {dose}; counts per pixel above 0 are needed, such as 1000.")
    shape = clean.shape[-2:]
    current = np.ones((shape[0], 1), np.float32)
    if row_gain > 0:
        current += row_gain * rng.standard_normal(current.shape, dtype=np.float32)
    if flickering > 0:
        current = current + flickering * flicker(shape, flicker_length, rng)
    if glitches > 0:
        current = np.array(np.broadcast_to(current, shape))
        for _ in range(rng.poisson(glitches * shape[0] / 100)):
            _add_glitch(current, rng)
    current = np.maximum(current, 0)
    shifts = row_jitter * rng.standard_normal(shape[0]) if row_jitter > 0 else None
    recorded = np.empty_like(clean)
    for view, out in zip(clean.reshape(-1, *shape), recorded.reshape(-1, *shape), strict=True):
        scale = np.float32(dose / max(float(np.median(view[::2, ::2])), 1e-3))
        moved = view if shifts is None else shifted_rows(view, shifts)
        counts = counted(moved * scale * current, rng)
        if read_noise > 0:
            counts += np.float32(read_noise) * rng.standard_normal(shape, dtype=np.float32)
        if hot_pixels > 0:
            positions = rng.integers(counts.size, size=rng.poisson(hot_pixels * counts.size))
            bright = np.float32(counts.max()) * rng.uniform(1.0, 3.0, positions.size)
            counts.flat[positions] = np.where(rng.random(positions.size) < 0.7, bright, 0)
        out[:] = counts / scale
    return recorded


def _add_glitch(current, rng):
    """A short stripe, bright or dark, in one row or two; rarely a gap without beam."""
    height, width = current.shape
    row = int(rng.integers(height))
    start, length = int(rng.integers(-20, width)), int(np.exp(rng.uniform(1.6, 5.0)))
    lost = rng.random() < 0.03
    strength = -1.0 if lost else rng.choice([-1, 1]) * float(np.exp(rng.uniform(-3.9, -1.2)))
    a, b = max(start, 0), min(start + length, width)
    if b > a:
        stripe = np.full(b - a, strength, np.float32)
        if not lost and rng.random() < 0.5:
            stripe *= np.exp(-np.arange(b - a) / (0.5 * length)).astype(np.float32)
        current[row : row + 1 + (rng.random() < 0.25), a:b] += stripe


def softened(image: np.ndarray, sigma: float) -> np.ndarray:
    """Image blurred by a Gaussian of `sigma` px, unchanged below a quarter of a pixel."""
    return ndi.gaussian_filter(image, sigma, truncate=2.5) if sigma > 0.25 else image


def lit(picture: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """A clean picture (H, W) in another light: contrast, inversion, uneven background, blur."""
    background = max(float(np.median(picture[::2, ::2])), 1e-3)
    picture = np.maximum(picture / np.float32(background), 1e-3)
    picture = picture ** np.float32(log_uniform(rng, 0.35, 1.4))
    if rng.random() < 0.1:
        picture = np.maximum(np.float32(rng.uniform(1.6, 2.4)) - picture, np.float32(0.02))
    if rng.random() < 0.8:
        picture = picture * np.exp(uneven(picture.shape, rng))
    blur = rng.uniform(0.3, 1.4) if rng.random() < 0.4 else 0.0
    return softened(picture, blur)


def uneven(shape: tuple[int, int], rng: np.random.Generator) -> np.ndarray:
    """Logarithm (H, W) of slow changes of brightness: slopes, clouds and vignetting."""
    rows, columns = (np.linspace(0, 1, n, dtype=np.float32) for n in shape)
    across = rng.normal(0, 0.25 if rng.random() < 0.7 else 0.8, 2)
    field = np.float32(across[0]) * rows[:, None] + np.float32(across[1]) * columns[None, :]
    count = int(rng.integers(4, 9))
    strength = rng.exponential(0.15)
    field += np.float32(strength) * smooth_field(rng.normal(size=(count, count)), rows, columns)
    if rng.random() < 0.2:
        far = (rows[:, None] - 0.5) ** 2 + (columns[None, :] - 0.5) ** 2
        field -= np.float32(rng.uniform(0.1, 1.2)) * far
    return np.clip(field - np.float32(field.mean()), -2, 1.5)


def random_recording(rng: np.random.Generator, background: float = 1.0) -> dict[str, float]:
    """Random arguments of `acquire`: dose, and how unsteady beam, scan and detector are."""
    how = {
        "dose": log_uniform(rng, 60.0, 10_000.0),
        "row_gain": float(rng.uniform(0, 0.025)) if rng.random() < 0.6 else 0.0,
        "row_jitter": float(rng.uniform(0, 0.5)) if rng.random() < 0.5 else 0.0,
    }
    of_beam = rng.random() < 0.25
    if rng.random() < 0.5:
        how["flickering"] = log_uniform(rng, 0.002, 0.03)
        how["flicker_length"] = log_uniform(rng, 20.0, 2000.0)
    if rng.random() < 0.35:
        how["glitches"] = log_uniform(rng, 0.5, 12.0)
    if rng.random() < 0.2:
        how["read_noise"] = 0.5 * float(np.sqrt(how["dose"])) * float(rng.uniform(0, 1))
    if rng.random() < 0.05:
        how["hot_pixels"] = log_uniform(rng, 1e-5, 3e-4)
    if of_beam:  # `background` is the share of the beam that arrives: dark ones are noisier
        how["dose"] *= background
    return how


def random_storage(picture: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """A recorded picture as it is, or as a file of few grey levels shows it: 0 to 1."""
    if rng.random() < 0.35:
        return picture
    smoothing = float(rng.uniform(0.35, 1.3)) if rng.random() < 0.4 else 0.0
    gamma = log_uniform(rng, 0.5, 1.6) if rng.random() < 0.3 else 1.0
    black = white = 0.0  # shares of the pixels that are clipped
    if rng.random() < 0.7:
        black, white = rng.uniform(0, 0.06 if rng.random() < 0.15 else 0.008, 2)
    levels = int(rng.integers(24, 256)) if rng.random() < 0.1 else 256
    if smoothing > 0:
        picture = ndi.gaussian_filter(picture, smoothing, truncate=3.0)
    ordered = np.sort(picture[::2, ::2], axis=None)
    last = ordered.size - 1
    low, high = ordered[int(black * last)], ordered[last - int(white * last)]
    shown = np.clip((picture - low) / max(float(high - low), 1e-12), 0, 1)
    return np.rint(shown ** np.float32(gamma) * (levels - 1)) / np.float32(levels - 1)
