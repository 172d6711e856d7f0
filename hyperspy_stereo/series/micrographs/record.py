"""What ``metadata.Stereo.Series`` says of the images of a series and of their notes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from hyperspy_stereo.crystal.burgers import visible_fraction
from hyperspy_stereo.crystal.indices import direction_label
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.joint_fit.reflections import reflection_label
from hyperspy_stereo.engines.multiview.recorded import ImageSet
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.signals.results.network import DislocationNetwork

# The entries with a value for each image. Those of the notes move if two files were exchanged.
OF_IMAGES = (
    *("image_indices", "names", "fingerprints", "mode", "mode_source", "convergence_angle"),
    *("pixel_size_nm", "binning", "masked_fraction", "is_summed_scan", "image_rotation"),
    "is_negative",
)
OF_NOTES = ("notes_of", "holder_angles", "holder_angles_source", "g_azimuth", "pattern_names")


def describe_images(recorded: ImageSet, crystal: Crystal) -> dict[str, Any]:
    """Return the entries that are known before any line is, for all given images."""
    notes = recorded.notes
    record = {name: value for name, value in recorded.record.items() if value is not None}
    if recorded.convergence_angle is not None:
        record["convergence_angle"] = [recorded.convergence_angle] * len(notes)
    if recorded.patterns is not None:
        record |= recorded.patterns.record
    return record | {
        "kind": "images",
        "image_indices": list(range(len(notes))),
        "notes_of": list(range(len(notes))),
        "names": notes.names,
        "fingerprints": [image.fingerprint for image in recorded.images],
        "left_out": [],
        "crystal": crystal.name,
    }


def select_images(
    record: dict[str, Any], images: np.ndarray, notes_of: np.ndarray
) -> dict[str, Any]:
    """Return the record of the images of some indices, each with the notes of an index."""
    selected = dict(record)
    for keys, indices in ((OF_IMAGES, images), (OF_NOTES, notes_of)):
        for key in record.keys() & keys:
            selected[key] = [record[key][index] for index in indices]
    left_out = [name for index, name in enumerate(record["names"]) if index not in images]
    selected["left_out"] = [*record["left_out"], *left_out]
    selected["reindexed"] = np.flatnonzero(np.isin(notes_of, record["reindexed"])).tolist()
    return selected


def describe_reflections(
    foils: Sequence[FoilOrientation | None], beams: np.ndarray
) -> dict[str, Any]:
    """Return the entries on the indices and the beams (S, 3) of the placed images."""
    record: dict[str, Any] = {
        "g": [reflection_label(foil) if foil else "" for foil in foils],
        "zone_axis": [
            direction_label(foil.zone_axis, foil.crystal.hexagonal) if foil else ""
            for foil in foils
        ],
        "tilt": np.degrees(np.arccos(np.clip(beams @ beams[0], -1, 1))),
    }
    if indexed := [foil for foil in foils if foil is not None]:
        reflections = {foil.g for foil in indexed}
        record["visible_fraction"] = visible_fraction(indexed[0].crystal, *reflections)
    return record


def note_microscope(network: DislocationNetwork) -> None:
    """Copy the energy and the probe's angle of a series to where HyperSpy has them."""
    record = SeriesMetadata(network)
    if not record.has("beam_energy"):
        return
    microscope = {"beam_energy": record.beam_energy}
    if record.has("convergence_angle"):
        microscope["convergence_angle"] = record.convergence_angle[0]
    network.provenance = network.provenance | {"Acquisition_instrument": {"TEM": microscope}}
