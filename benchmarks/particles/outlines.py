"""Particles found without hints in micrographs that people outlined and training never saw.

    python -m benchmarks particles outlines FOLDER [--sam]

FOLDER contains the training part of EMPS as NAME.jpg and NAME_labels.png. Images with three
particles or more are scored. A particle is found if a reported centre lies in it and the areas
agree within a factor of two. Otsu's threshold is told the polarity and the median size.
"""

import argparse
import time
import warnings

import numpy as np
from scipy import ndimage
from skimage.feature import peak_local_max
from skimage.filters import threshold_otsu
from skimage.segmentation import watershed

from benchmarks.particles.training_crops import read_micrographs
from hyperspy_stereo import Micrograph, ParticleMap


def otsu_with_watershed(image, labels):
    areas = np.bincount(labels.ravel())[1:]
    radius = np.sqrt(np.median(areas[areas > 0]) / np.pi)
    sign = np.sign(image[labels > 0].mean() - image[labels == 0].mean())
    smooth = ndimage.gaussian_filter(sign * image, 1.5)
    regions = ndimage.binary_fill_holes(smooth > threshold_otsu(smooth))
    distance = ndimage.gaussian_filter(ndimage.distance_transform_edt(regions), 1)
    peaks = peak_local_max(distance, max(int(0.7 * radius), 1), 0.3 * radius, exclude_border=False)
    seeds = np.zeros(image.shape, int)
    seeds[tuple(peaks.T)] = 1 + np.arange(len(peaks))
    return ParticleMap.from_masks(watershed(-distance, seeds, mask=regions), Micrograph(image))


def detector(method):
    return lambda image, _: Micrograph(image).detect_particles(None, method, False)


def score(table, labels):
    """Return the particles found, drawn and reported, and the error of each diameter."""
    area = np.bincount(labels.ravel())
    hit = ndimage.map_coordinates(labels, [table.y, table.x], order=0, mode="nearest")
    ratio = (table.radius.to_numpy() ** 2 * np.pi) / np.maximum(area[hit], 1)
    is_right = (hit > 0) & (ratio > 0.5) & (ratio < 2)
    counts = len(set(hit[is_right])), np.count_nonzero(area[1:]), len(table)
    return counts, np.sqrt(ratio[is_right]) - 1


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("folder")
    parser.add_argument("--sam", action="store_true", help="also Segment Anything: minutes")
    parser.add_argument("--part", choices=("test", "validation"), default="test")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    micrographs = read_micrographs(options.folder, options.part)
    micrographs = [pair for pair in micrographs if len(np.unique(pair[1])) > 3]
    methods = {"outlines": detector("outlines"), "sam": detector("sam")}
    methods["Otsu, watershed"] = otsu_with_watershed
    if not options.sam:
        del methods["sam"]
    print(f"{len(micrographs)} micrographs; diameter: median error, and median of its size")
    print("method            mean F1       recall  precision  diameter, %   s an image")
    for name, detect in methods.items():
        counts, errors, seconds = [], [], []
        for image, labels in micrographs:
            began = time.perf_counter()
            table = detect(image, labels).particles
            seconds.append(time.perf_counter() - began)
            own, error = score(table, labels)
            counts.append(own)
            errors.extend(100 * error)
        found, drawn, reported = np.transpose(counts)
        f1 = 2 * found / (drawn + reported)
        print(
            f"{name:17s} {f1.mean():.2f} +- {f1.std() / np.sqrt(len(f1)):.2f}"
            f"  {found.sum() / drawn.sum():6.2f}  {found.sum() / reported.sum():9.2f}"
            f"  {np.median(errors):+6.1f} {np.median(np.abs(errors)):4.1f}"
            f"  {np.median(seconds):11.1f}",
            flush=True,
        )


if __name__ == "__main__":
    main()
