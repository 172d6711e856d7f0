"""The lines and the volume of a series of images that a further polygon leaves."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.engines.joint_fit.result.chosen_vectors import apply_conservation
from hyperspy_stereo.engines.joint_fit.result.stored_fit import posed_images_of
from hyperspy_stereo.engines.multiview.result.assembly import project_points
from hyperspy_stereo.lines.selection import labelled_part
from hyperspy_stereo.lines.series.chosen_area import Outline, is_in_chosen_area
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.record import is_in_fields, series_of
from hyperspy_stereo.lines.series.unplaced import find_placed_images
from hyperspy_stereo.signals.results.network import DislocationNetwork

REASON = "outside the chosen area"


def narrow_area(network: DislocationNetwork, outlines: list[Outline]) -> DislocationNetwork:
    """Return the part of a network that some outlines leave; they replace its recorded ones."""
    series = series_of(network, "keep")
    if not find_placed_images(network)[outlines[-1].image]:
        raise ValueError(
            f"{name_recording(network, outlines[-1].image).capitalize()} is not registered, so "
            "that a polygon in it says nothing of the foil. Draw it in another image."
        )
    fraction = _measure_fraction(network, outlines)
    is_kept = is_in_chosen_area(series.positions, outlines)
    if fraction == 0:
        raise ValueError(
            "This polygon would leave none of the area that all images show, so nothing was "
            "changed. Its vertices are positions in the image that is shown."
        )
    if is_kept.all() and fraction == SeriesMetadata(network).chosen_fraction:
        raise ValueError("This polygon takes away no line and no area, so nothing was changed.")
    result = labelled_part(network, is_kept, REASON)
    recorded = [each.to_record() for each in outlines]
    SeriesMetadata(result).note(outlines=recorded, chosen_fraction=fraction)
    apply_conservation(result)
    return result


def _measure_fraction(network: DislocationNetwork, outlines: list[Outline]) -> float:
    """Return the fraction that outlines leave of the foil which all registered images show."""
    series, is_placed = series_of(network, "keep"), find_placed_images(network)
    posed = posed_images_of(series)
    samples, weights = posed.sample_volume()
    positions = project_points(posed.poses, samples)
    weights = weights * is_in_fields(positions[:, is_placed], series.shapes[is_placed])
    return float(weights @ is_in_chosen_area(positions, outlines) / np.maximum(weights.sum(), 1e-9))
