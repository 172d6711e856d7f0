"""Overlapping images or scans joined into one."""

from __future__ import annotations

from collections.abc import Sequence

import dask.array as da
import numpy as np
from hyperspy.signals import BaseSignal, Signal2D

from hyperspy_stereo.registration.mosaic import place_images
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning
from hyperspy_stereo.scan.regions import block_sums


def stitch(signals: Sequence[Signal2D]) -> Signal2D:
    """Join overlapping images, or 4D scans, into one.

    Parameters
    ----------
    signals : sequence of Signal2D
        In any order, with pixels of one size, overlapping by a tenth or more and not rotated.

    Returns
    -------
    Signal2D
        Of the class of the first, lazy if it is; zero where none of them reaches. Each pixel is
        taken from the one whose middle is nearest. ``metadata.Stereo.Mosaic`` holds `places` (x
        and y of their first pixels, px) and `seams` (numbers of two neighbours, and how far their
        own shift is from that of the whole, px).

    Raises
    ------
    ValueError
        If one does not overlap with the others, or they differ in pixels or patterns.

    Examples
    --------
    >>> from scipy import ndimage as ndi
    >>> whole = ndi.gaussian_filter(np.random.default_rng(0).random((60, 100)), 1)
    >>> stitch([Signal2D(whole[:, :60]), Signal2D(whole[:, 45:])])
    <Signal2D, title: , dimensions: (|100, 60)>
    """
    if isinstance(signals, BaseSignal) or len(signals) < 2:
        raise ValueError("give a list of two or more images or scans: stitch([a, b, c]).")
    first = signals[0]
    scans = first.axes_manager.navigation_dimension == 2
    if not scans and first.axes_manager.navigation_dimension:
        raise ValueError(
            "images, or scans with two navigation axes, can be joined; this is a series."
        )
    axes = [
        s.axes_manager.navigation_axes if scans else s.axes_manager.signal_axes for s in signals
    ]
    scales = np.array([[axis.scale for axis in own] for own in axes])
    if not np.allclose(scales, scales[0], rtol=1e-3):
        raise ValueError(f"all must have pixels of one size; these have {scales.tolist()}.")
    if len({(s.data.ndim, *s.data.shape[2:]) for s in signals}) > 1:
        raise ValueError("all must be images, or scans whose patterns have one size.")

    mosaic = place_images(_scan_images(signals) if scans else [np.asarray(s.data) for s in signals])
    if mosaic.doubtful:
        pairs = ", ".join(f"{one} and {other}" for one, other in mosaic.doubtful)
        report_doubt(
            f"The overlap of images {pairs} is ambiguous: another shift fits nearly as well, as "
            "with few equal particles or a lattice. Check the mosaic, or record wider overlaps.",
            AlignmentWarning,
        )
    corners = np.round(mosaic.places).astype(int)[:, ::-1]
    sizes = np.array([signal.data.shape[:2] for signal in signals])
    shape = tuple((corners + sizes).max(axis=0).tolist())
    # Each pixel belongs to the signal whose middle is nearest.
    owner, nearest = np.full(shape, -1), np.full(shape, np.inf)
    windows = [np.s_[y : y + h, x : x + w] for (y, x), (h, w) in zip(corners, sizes, strict=True)]
    for number, (window, size) in enumerate(zip(windows, sizes, strict=True)):
        distance = np.linalg.norm(np.indices(size) - (size[:, None, None] - 1) / 2, axis=0)
        owner[window][distance < nearest[window]] = number
        nearest[window] = np.minimum(nearest[window], distance)
    pattern = first.data.shape[2:]
    data = (da if first._lazy else np).zeros((*shape, *pattern), dtype=first.data.dtype)
    for number, (signal, window) in enumerate(zip(signals, windows, strict=True)):
        if first._lazy:
            widths = [(int(w.start), int(n - w.stop)) for w, n in zip(window, shape, strict=True)]
            padded = da.pad(da.asarray(signal.data), widths + [(0, 0)] * len(pattern))
            own = da.from_array((owner == number).reshape(shape + (1,) * len(pattern)))
            data = da.where(own, padded, data)
        else:
            own = owner[window] == number
            data[window][own] = np.asarray(signal.data)[own]

    described = list(first.axes_manager.as_dictionary().values())
    for axis, size, corner in zip(described, shape, corners[0], strict=False):
        axis["size"] = int(size)
        axis["offset"] = axis["offset"] - corner * axis["scale"]
    result = first.__class__(data, axes=described)
    result.metadata.add_dictionary(first.metadata.as_dictionary())
    seams = [[i, j, off] for (i, j), off in mosaic.seams.items()]
    result.metadata.set_item("Stereo.Mosaic", {"places": mosaic.places, "seams": np.array(seams)})
    return result


def _scan_images(scans: Sequence[Signal2D]) -> list[np.ndarray]:
    """Three virtual images of each scan: the principal components of its patterns."""
    sums = []
    for scan in scans:
        own = np.sqrt(np.maximum(block_sums(scan.data, 8), 0) + 3 / 8)
        # What changes slowly over the scan is the motion of the beam on the detector.
        y, x = np.meshgrid(*(np.linspace(-1, 1, n) for n in own.shape[1:]), indexing="ij")
        slow = np.column_stack([part.ravel() for part in (x**0, x, y, x * y, x**2, y**2)])
        values = own.reshape(len(own), -1).T
        rest = values - slow @ np.linalg.lstsq(slow, values, rcond=None)[0]
        sums.append(rest.T.reshape(own.shape))
    flat = np.concatenate([own.reshape(len(own), -1) for own in sums], axis=1)
    vectors = np.linalg.eigh(np.cov(flat))[1].T[-3:]
    return [np.tensordot(vectors, own, 1) for own in sums]
