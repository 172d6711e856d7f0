"""Overlapping images or scans joined into one."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from hyperspy.signals import BaseSignal, Signal2D

from hyperspy_stereo.registration.mosaic import join_arrays, place_images
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning
from hyperspy_stereo.scan.regions import principal_images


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

    arrays = [signal.data for signal in signals]
    mosaic = place_images(principal_images(arrays) if scans else list(map(np.asarray, arrays)))
    if mosaic.doubtful:
        pairs = ", ".join(f"{one} and {other}" for one, other in mosaic.doubtful)
        report_doubt(
            f"The overlap of images {pairs} is ambiguous: another shift fits nearly as well, as "
            "with few equal particles or a lattice. Check the mosaic, or record wider overlaps.",
            AlignmentWarning,
        )
    corners = np.round(mosaic.places).astype(int)[:, ::-1]
    data = join_arrays(arrays, corners)

    described = list(first.axes_manager.as_dictionary().values())
    for axis, size, corner in zip(described, data.shape[:2], corners[0], strict=False):
        axis["size"] = int(size)
        axis["offset"] = axis["offset"] - corner * axis["scale"]
    result = first.__class__(data, axes=described)
    result.metadata.add_dictionary(first.metadata.as_dictionary())
    seams = [[i, j, off] for (i, j), off in mosaic.seams.items()]
    result.metadata.set_item("Stereo.Mosaic", {"places": mosaic.places, "seams": np.array(seams)})
    return result
