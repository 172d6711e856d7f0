"""Images without tilts, reconstructed once more with points that register some of them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from hyperspy_stereo.engines.joint_fit.result.stored_fit import posed_images_of
from hyperspy_stereo.image.inputs.modes import has_dark_lines
from hyperspy_stereo.lines.detection.polarity import BRIGHT, DARK
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of, step_units
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.series.reading.logbook.arguments import open_row
from hyperspy_stereo.series.reading.sheets.notes_table import NotesRow
from hyperspy_stereo.series.reconstructing import reconstruct_series
from hyperspy_stereo.signals.results.network import DislocationNetwork

Points = dict[int, tuple[list, list]]  # by the index of an image among the given ones
ELSEWHERE = "Click the points in mark_points(), and give them to reconstruct_series()."


def can_register(network: DislocationNetwork) -> bool:
    """Return whether a network keeps all that it takes to reconstruct its images again."""
    return not has_depths(network) and SeriesMetadata(network).roi is None


def list_points(network: DislocationNetwork) -> Points:
    """Return the corresponding points that a network was reconstructed with."""
    rows = np.reshape(SeriesMetadata(network).marked_points, (-1, 5))
    by_image = {int(index): rows[rows[:, 0] == index] for index in np.unique(rows[:, 0])}
    return {index: (own[:, 1:3].tolist(), own[:, 3:].tolist()) for index, own in by_image.items()}


def in_given_order(network: DislocationNetwork, of_images: Sequence[Any]) -> list[Any]:
    """Return a value for each image of a network in the order in which the images were given."""
    indices = SeriesMetadata(network).image_indices or range(len(of_images))
    return [of_images[number] for number in np.argsort(indices)]


def register_again(
    network: DislocationNetwork,
    signals: Sequence[Any],
    points: Mapping[Any, Any],
    show_progressbar: bool | None,
) -> DislocationNetwork:
    """Return the network with further `points`; the `signals` are in the order of its images."""
    if not can_register(network):
        raise ValueError(
            f"Images with tilts or with a roi cannot be registered in the inspector. {ELSEWHERE}"
        )
    series, metadata = series_of(network, "register"), SeriesMetadata(network)
    assert metadata.binning is not None
    pixel_sizes = series.steps / metadata.binning
    is_calibrated = step_units(network) == "nm"
    rows = [
        NotesRow("", pixel=float(size) if is_calibrated else None, image_rotation=angle or None)
        for size, angle in zip(pixel_sizes, metadata.image_rotation, strict=True)
    ]
    with collect_doubts():  # the series has given them
        calibrated = list(map(open_row, signals, rows, strict=True))
    azimuths = series.azimuths + metadata.image_rotation
    of_images: dict[str, Any] = {
        "scans": calibrated,
        "g": [tuple(hkl) if any(hkl) else None for hkl in series.reflections.tolist()],
        "g_azimuth": [None if np.isnan(angle) else angle for angle in azimuths.tolist()],
        "holder_angles": [0.0] * len(signals),
        "mode": metadata.mode,
    }
    arguments: dict[str, Any] = {
        name: in_given_order(network, values) for name, values in of_images.items()
    }
    all_points: dict[Any, Any] = {**list_points(network), **points}
    result = reconstruct_series(
        **arguments,
        crystal=posed_images_of(series).crystal,
        points=all_points,
        polarity=_find_polarity(metadata),
        keep_look_alikes=metadata.keeps_look_alikes,
        min_probability=metadata.min_probability,
        show_progressbar=show_progressbar,
    )
    if result.units != network.units:
        result = result.rescale(units=network.units)
    result._foil_thickness = network._foil_thickness
    return result


def _find_polarity(metadata: SeriesMetadata) -> str | None:
    """Return the polarity that all images were taken to have, if that is the same."""
    pairs = zip(metadata.mode, metadata.is_negative, strict=False)
    polarities = {DARK if has_dark_lines(mode) != negative else BRIGHT for mode, negative in pairs}
    return polarities.pop() if len(polarities) == 1 else None
