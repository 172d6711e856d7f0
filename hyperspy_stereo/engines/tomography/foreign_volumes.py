"""Volumes that another program has made of a tilt series: their axes, and whether they fit it."""

from __future__ import annotations

import re
from dataclasses import replace

import numpy as np
from skimage.transform import resize_local_mean

from hyperspy_stereo.engines.tomography import consistency
from hyperspy_stereo.engines.tomography.reconstruction import TiltSeries
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning

MIN_AGREEMENT = 0.1  # correlation between the views and the projections of their tomogram


def order_axes(values: np.ndarray, axes: str, image_size: tuple[int, int]) -> np.ndarray:
    """Return a volume with the named `axes` as (z, y, x); the images have a width and a height."""
    names = re.findall("-?[xyz]", axes)
    if values.ndim != 3 or "".join(names) != axes or sorted(n[-1] for n in names) != list("xyz"):
        raise ValueError(
            'A volume has three axes, named in their order such as axes="zyx", with a minus '
            f"before reversed ones; got the shape {values.shape} and axes={axes!r}."
        )
    values = np.flip(values, tuple(number for number, name in enumerate(names) if "-" in name))
    values = values.transpose([[name[-1] for name in names].index(axis) for axis in "zyx"])
    width, height = image_size
    binning = width / values.shape[2]
    if abs(height / binning - values.shape[1]) > 1:
        raise ValueError(
            f"With axes={axes!r} the volume is {values.shape[2]} x {values.shape[1]} voxels across "
            f"the beam, which does not fit images of {width} x {height} px: check the order of its "
            "axes, and reconstruct it from the whole of these images."
        )
    return values


def correlate_with_views(
    values: np.ndarray, tilts: TiltSeries, is_usable: np.ndarray, axes: str
) -> float:
    """Return the correlation of a volume's projections with the views, and warn if it is poor."""
    binning = tilts.integrals.shape[2] / values.shape[2]
    shape = (len(tilts.integrals), *values.shape[1:])
    integrals = resize_local_mean(tilts.integrals, shape, preserve_range=True)
    axis_column = (tilts.axis_column + 0.5) / binning - 0.5
    tilts = replace(tilts, integrals=integrals, axis_column=axis_column)[is_usable]
    as_given = consistency.agreement(values, tilts)
    mirrored = consistency.agreement(values[::-1], tilts)
    if abs(mirrored) > 1.1 * abs(as_given) or not abs(as_given) > MIN_AGREEMENT:
        report_doubt(
            f"Projections of this volume have a correlation of {as_given:.2f} with the views, and "
            f"of {mirrored:.2f} if z is reversed: check axes={axes!r}, and that the volume was "
            "made from these images as they are registered now.",
            AlignmentWarning,
        )
    return as_given
