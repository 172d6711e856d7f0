"""How much cleaner `denoise()` makes the patterns of measured scans than a blur or PCA does.

    python -m benchmarks scans patterns FILE.npz [FILE.npz ...]
    python -m benchmarks scans patterns --time 128

Each file contains `counts` (Ny, Nx, H, W). A hundredth of them is denoised, and compared with the
others. Gains are in dB of the mean squared error, in all pixels and in the diffracted spots. Blur
and PCA get the widths, the rank and the scaling that are best for each figure, which nobody knows
in practice. `--time` denoises a lazy scan of so many positions and pixels a side.
"""

import argparse
import time

import dask.array as da
import numpy as np
from scipy import ndimage
from sklearn.utils.extmath import randomized_svd

from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.signals.scan import LazyDiffraction4DStereo

FRACTION = 0.01
SCAN_BLURS, DETECTOR_BLURS = (0, 0.6, 1, 1.4, 2, 3, 4, 6, 8, 12), (0, 0.3, 0.4, 0.6)  # px
RANKS = (1, 2, 3, 4, 6, 8, 12, 16, 32)


def thinned(counts):
    """Return a hundredth of the counts, and what the others say they should be."""
    few = np.random.default_rng(1).binomial(counts, FRACTION)
    return few.astype("f4"), ((counts - few) * FRACTION / (1 - FRACTION)).astype("f4")


def diffracted_spots(reference):
    """Return the pixels that stand out from their surroundings, away from the direct beam."""
    smooth = ndimage.gaussian_filter(reference, (1, 1, 0.7, 0.7))
    background = ndimage.gaussian_filter(smooth, (0, 0, 3, 3))
    mean = reference.mean(axis=(0, 1))
    is_direct = ndimage.binary_dilation(mean > 0.3 * mean.max(), iterations=2)
    return (smooth > 1.5 * background + 0.1) & ~is_direct


def blurs(few):
    for scan in SCAN_BLURS:
        blurred = ndimage.gaussian_filter(few, (scan, scan, 0, 0))
        for detector in DETECTOR_BLURS:
            yield ndimage.gaussian_filter(blurred, (0, 0, detector, detector))


def principal_components(few):
    flat = few.reshape(-1, few[0, 0].size)
    mean = flat.mean(axis=0)
    for scale in (1, np.sqrt(mean + 1e-3)):
        maps, values, loadings = randomized_svd((flat - mean) / scale, max(RANKS), random_state=0)
        for rank in RANKS:
            low_rank = (maps[:, :rank] * values[:rank]) @ loadings[:rank]
            yield (low_rank * scale + mean).reshape(few.shape)


def print_gains(path):
    few, reference = thinned(np.load(path)["counts"])
    is_spot = diffracted_spots(reference)
    areas = {"all pixels": ...} | ({"spots": is_spot} if is_spot.any() else {})

    def errors(estimate):
        squared = (estimate - reference) ** 2
        return np.array([squared[area].mean() for area in areas.values()])

    clean = Diffraction4DStereo(few).denoise(show_progressbar=False)
    methods = blurs(few), principal_components(few), [clean.data]
    lowest = [np.min([errors(each) for each in method], axis=0) for method in methods]
    for area, gains in zip(areas, 10 * np.log10(errors(few) / lowest).T, strict=True):
        title = "{} x {} of {} x {} px, {}".format(*few.shape, area)
        print(f"{title:38s}" + "".join(f"{gain:10.2f}" for gain in gains), flush=True)


def print_time(side):
    rng = da.random.default_rng(0)
    counts = rng.poisson(0.3, (side,) * 4, chunks=(8, 8, -1, -1)).astype(np.uint16)
    start, processor_start = time.perf_counter(), time.process_time()
    LazyDiffraction4DStereo(counts).denoise().mean_pattern(show_progressbar=False)
    print(
        f"{time.perf_counter() - start:.0f} s, {time.process_time() - processor_start:.0f} s of "
        f"processor time, {peak_gigabytes():.1f} GB"
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("files", nargs="*")
    parser.add_argument("--time", type=int, metavar="SIDE")
    options = parser.parse_args()
    if options.time:
        return print_time(options.time)
    if not options.files:
        parser.error("give files of scans, or --time.")
    print(f"{'gain, dB':38s}{'blur':>10s}{'PCA':>10s}{'denoise':>10s}")
    for path in options.files:
        print_gains(path)
    return None


if __name__ == "__main__":
    main()
