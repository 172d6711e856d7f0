"""Training samples from clean scenes: placed, lit, recorded and stored at random."""

from __future__ import annotations

import numpy as np
from scipy import ndimage as ndi

from benchmarks.training.recipe import noise, warp
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, IGNORE, LINE, Scene

HALF_WIDTH = 1.5  # px, of a line's label at whatever scale


def drowned(
    picture: np.ndarray, line: np.ndarray, dose: float, read_noise: float = 0.0, coarse: float = 1.0
) -> np.ndarray:
    """Mask (H, W) of the line pixels that nobody could find because noise hides them.

    Training a network on them teaches it to see lines in noise.

    Parameters
    ----------
    picture : (h, w) ndarray
        What arrives at the detector before counting, on the grid that is recorded.
    line : (H, W) uint8 ndarray
        1 on lines, on the grid of the sample.
    dose : float
        Counts that a value of 1 stands for.
    read_noise : float
        Counts, rms.
    coarse : float
        Pixels of the sample in one of `picture`.

    Examples
    --------
    >>> line = np.zeros((64, 64), np.uint8)
    >>> line[:, 31:34] = 1
    >>> picture = 1 - 0.1 * line.astype(np.float32)
    >>> bool(drowned(picture, line, dose=2.0).any()), bool(drowned(picture, line, dose=200.0).any())
    (True, False)
    """
    step = 2.0 if coarse == 1.0 else coarse  # half the grid is enough to judge a line
    if coarse == 1.0:
        picture, on_line = picture[::2, ::2], line[::2, ::2]
    else:
        rows, columns = (
            np.minimum(np.rint(np.arange(n) * step).astype(int), m - 1)
            for n, m in zip(picture.shape, line.shape, strict=True)
        )
        on_line = line[np.ix_(rows, columns)]
    on_line = on_line.astype(np.float32)
    contrast = picture - ndi.uniform_filter(picture, max(round(19 / step), 3))
    # variance of the noise in one pixel of the sample, were it white
    variance = (np.maximum(picture, 1e-3) / dose + (read_noise / dose) ** 2) * coarse**2
    size = max(round(15 / step), 3)
    power = ndi.uniform_filter(on_line * contrast**2 / variance, size)
    hidden = power < 0.25**2 * ndi.uniform_filter(on_line, size)
    rows, columns = (
        np.minimum((np.arange(n) / step + 0.5).astype(int), m - 1)
        for n, m in zip(line.shape, hidden.shape, strict=True)
    )
    return hidden[np.ix_(rows, columns)] & (line > 0)


def pair_sample(
    scene: Scene,
    rng: np.random.Generator,
    height: int = 256,
    width: int = 256,
    *,
    max_shift: int = 12,
    misalignment: float = 2.0,
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """A window of a pair as a microscope might have recorded it, with labels and disparity.

    What is done to the geometry leaves the disparity exact: mirrors, swapping the views with
    them, one scale for both axes (the disparity takes it too), a shift of the right view by whole
    pixels (the disparity too), drift along the rows that both views share.

    Parameters
    ----------
    scene : Scene
        Clean views.
    rng : numpy.random.Generator
        The same state gives the same sample.
    height, width : int
        Of the sample, px.
    max_shift : int
        Largest shift of the right view along the rows, px; 0 for none.
    misalignment : float
        Largest vertical shift that some right views get, px. It is an error of alignment: matches
        then lie in a neighbouring row, and disparity is exact along vertical lines only.

    Returns
    -------
    images : (2, height, width) float32 ndarray
        On arbitrary scales.
    label : (2, height, width) uint8 ndarray
        Bits of the scene; lines are 3 px wide at any scale. `IGNORE` beyond the scene's edge.
    disparity : (2, height, width) float32 ndarray
        x_right - x_left in px on lines, NaN elsewhere.

    Raises
    ------
    ValueError
        If the scene is too small, that is, below the sample's size over 1.4.

    Examples
    --------
    >>> blank = np.zeros((2, 64, 64), np.uint8)
    >>> scene = Scene(blank + 0.5, blank, blank * np.nan, blank)
    >>> pair_sample(scene, np.random.default_rng(0), 32, 48)[0].shape
    (2, 32, 48)
    """
    shape, whole = (height, width), scene.clean.shape[1:]
    least, most = max((n - 1) / (m - 1) for n, m in zip(shape, whole, strict=True)), 1.4
    if least > most:
        raise ValueError(
            f"a sample of {height} x {width} px is too large for a scene of {whole[0]} x "
            f"{whole[1]} px, even enlarged {most} times: ask for a smaller one or draw larger "
            "scenes."
        )
    zoom = log_uniform(rng, max(0.7, least), most)
    arrays = [scene.clean, scene.label, scene.disparity]
    if rng.random() < 0.5:
        arrays = [a[:, ::-1] for a in arrays]
    if rng.random() < 0.5:
        # x becomes -x in both and left becomes right: x_right - x_left keeps its sign
        arrays = [a[::-1, :, ::-1] for a in arrays]
    clean, label, disparity = (np.ascontiguousarray(a) for a in arrays)
    (row, column), shift = _random_window(label[0], shape, zoom, max_shift, rng)
    drift = np.zeros((2, height))  # of each row, down and along itself, px; the same in both views
    if rng.random() >= 0.5:
        order = np.arange(1, 5)
        waves = np.cos(np.pi * np.outer(order, np.arange(height) / height))
        drift = rng.normal(0, rng.uniform(0.2, 3.0), (2, 4)) / order**1.5 @ waves
    offset = 0.0
    if misalignment > 0 and rng.random() < 0.3:
        offset = float(rng.uniform(-misalignment, misalignment))
    pictures, labels, values = [], [], []
    for view in range(2):
        down = np.arange(height) + drift[0] - (offset if view else 0.0)
        along = np.arange(width)[None, :] + drift[1][:, None] - (shift if view else 0)
        rows = np.broadcast_to((row + down / zoom)[:, None], shape).astype(np.float32)
        columns = (column + along / zoom).astype(np.float32)
        # without blur a finer grid than the sample's would alias
        source = noise.softened(
            np.ascontiguousarray(clean[view], np.float32), 0.4 * (1 / zoom - 0.9)
        )
        pictures.append(warp.sampled(source, rows, columns))
        inside = (rows >= -0.5) & (rows <= whole[0] - 0.5)
        inside &= (columns >= -0.5) & (columns <= whole[1] - 0.5)
        line = (warp.line_edge(label[view], rows, columns) <= HALF_WIDTH * (1 / zoom - 1)) & inside
        value, overlap = warp.nearest_on_lines(label[view], disparity[view], rows, columns, line)
        bits = warp.nearest(label[view], rows, columns) & ~np.uint8(LINE | AMBIGUOUS)
        bits |= np.where(line, np.uint8(LINE), np.uint8(0)) | overlap
        labels.append(np.where(inside, bits, np.uint8(IGNORE)))
        values.append(value * np.float32(zoom) + np.float32(shift))
    # tilted pairs are always two scans
    one_scan = scene.info.get("geometry") != "tilt" and rng.random() < 0.8
    light = int(rng.integers(2**32))  # nearly the same in both views
    for view, picture in enumerate(pictures):
        picture = noise.lit(picture, np.random.default_rng(light))
        picture = picture ** np.float32(rng.uniform(0.85, 1.15))
        pictures[view] = picture * np.exp(0.4 * noise.uneven(shape, rng))
    how = noise.random_recording(rng)
    scans = [np.stack(pictures)] if one_scan else pictures
    images = np.reshape([noise.acquire(scan, rng=rng, **how) for scan in scans], (2, *shape))
    storage = int(rng.integers(2**32))
    images = np.stack(
        [noise.random_storage(view, np.random.default_rng(storage)) for view in images]
    )
    return images, np.stack(labels), np.stack(values)


def _random_window(
    label: np.ndarray,
    shape: tuple[int, int],
    zoom: float,
    max_shift: int,
    rng: np.random.Generator,
) -> tuple[list[float], int]:
    """First row and column in the left view, and shift of the right view in px of the sample."""
    spare = [max((m - 1) - (n - 1) / zoom, 0.0) for n, m in zip(shape, label.shape, strict=True)]
    first = [rng.uniform(0, s) for s in spare]
    if rng.random() < 0.85:  # most often around a pixel of a line
        found = np.flatnonzero(label & LINE)
        if found.size:
            middle = divmod(int(found[rng.integers(found.size)]), label.shape[1])
            for axis, n in enumerate(shape):
                wanted = middle[axis] - rng.uniform(0.2, 0.8) * n / zoom
                first[axis] = float(np.clip(wanted, 0, spare[axis]))
    shift = int(rng.integers(-max_shift, max_shift + 1)) if rng.random() < 0.5 else 0
    # the right view's window stays within the scene
    low, high = np.ceil(zoom * (first[1] - spare[1])), np.floor(zoom * first[1])
    return first, int(np.clip(shift, low, high))
