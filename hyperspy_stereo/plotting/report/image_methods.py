"""The methods of a network that was fitted to a series of images, worded from its record."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.lines.record.signs import describe_handedness
from hyperspy_stereo.lines.series.depthless import has_depths, lacks_depth
from hyperspy_stereo.lines.series.findings import (
    LOOPS,
    PLURALS,
    Kind,
    line_roles,
    list_sheets,
    measure_set_aside,
)
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import min_signed_probability, vectors_up_to_sign
from hyperspy_stereo.lines.series.prediction import describe_prediction
from hyperspy_stereo.lines.series.record import fitted_pixel_size, is_by_geometry
from hyperspy_stereo.lines.series.unplaced import name_unplaced_images
from hyperspy_stereo.lines.series.verdicts import fits_no_candidate
from hyperspy_stereo.lines.summary import were_junctions_sought
from hyperspy_stereo.runtime.summaries import format_explained

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

MODE_NAMES = {
    "BF-STEM": "bright-field STEM",
    "ADF-STEM": "annular dark-field STEM",
    "BF-TEM": "bright-field TEM",
    "DF-TEM": "dark-field TEM",
    "WB-TEM": "weak-beam dark-field TEM",
}
SETS_AND_CLASSES = (
    "An undecided line gets the vectors that its visibilities allow, and their class if they "
    "mostly share one. A visibility that the other evidence contradicts is marked as doubted."
)
AXIS_SOURCES = {"arrows": "the directions of g", "parallax": "the parallax of the lines"}
WITHOUT_DEPTHS = (
    "These lines have no depths. Each was followed from its clearest image into the others, where "
    "it could shift and bend. A perceptron, trained on simulated images, judged its visibility "
    "there, and its possible Burgers vectors follow from the invisibility criterion g·b = 0 alone "
    "[contrast]. For a density, its length in the image was multiplied by 4/π."
)
SECOND_NETWORK = "A second U-Net, trained mostly on simulations, read the other features."
FLAT_LOOPS = "Loops were found as ellipses, and their longest extents were taken as diameters."
LOOPS_IN_SPACE = (
    "Loops were found as ellipses, and one circle was fitted to all images of each. Their vectors "
    "follow from their visibility and their planes, assuming that most loops are prismatic."
)
REGISTRATIONS = {
    "texture": (
        "the texture of the two surfaces of the foil, each of which gives a correlation peak"
    ),
    "lines": "the dislocation lines themselves",
    "features": "affine maps, for which tiles of their lines, spots and edges voted",
}


def describe_images(network: DislocationNetwork) -> list[str]:
    """Return sentences on how the images were recorded, oriented and registered."""
    record = SeriesMetadata(network)
    conditions = []
    if convergence := record.convergence_angle:
        conditions.append(f"convergence semi-angle {_span(convergence, '.3g')} mrad")
    if (collection := record.collection_angle) is not None:
        assumed = "assumed " if record.collection_angle_source == "assumed" else ""
        conditions.append(f"{assumed}collection semi-angle {_span(collection, '.3g')} mrad")
    microscope = network.provenance.get("Acquisition_instrument", {}).get("TEM", {})
    if (energy := microscope.get("beam_energy")) is not None:
        conditions.insert(0, f"{energy:g} keV")
    modes = Counter(record.mode or ["BF-STEM"] * len(record.g))
    images = _listed([f"{count} {MODE_NAMES[mode]}" for mode, count in modes.items()]) + " images"
    if conditions:
        images += f" ({', '.join(conditions)})"
    if reflections := [g for g in dict.fromkeys(record.g) if g]:
        images += f" under g = {_listed(reflections)}"
    tilts = "without tilts that give depths"
    if has_depths(network):
        tilts = f"at tilts of up to {max(record.tilt):.0f}° from the first image"
    sentences = [f"One area of {record.crystal} was recorded in {images}, {tilts}."]
    if n_negatives := sum(record.is_negative):
        sentences.append(f"Of these images, {n_negatives} were negatives, and were inverted.")
    if "contrast" in record.mode_source:
        sentences.append("The imaging mode was inferred from the contrast of the images.")
    if n_unknown := record.g.count(""):
        sentences.append(f"For {n_unknown} of the images, g was not known.")
    if left_out := record.left_out:
        sentences.append(f"In addition, {_listed(left_out)} had to be left out.")
    if unplaced := name_unplaced_images(network):
        sentences.append(
            f"The registration failed for {_listed(unplaced)}; the lines there were compared with "
            "no other image, and did not count in the density."
        )
    if n_summed := sum(record.is_summed_scan):
        sentences.append(
            f"Of these images, {n_summed} came from 4D-STEM scans by a virtual detector."
        )
    if max(record.binning or [1]) > 1:
        sentences.append(
            f"The images were binned by {_span(record.binning, 'g')}, which gave the first one "
            f"pixels of {fitted_pixel_size(network):.3g} {network.units}."
        )
    if record.has("roi"):
        sentences.append(f"Only a region of the first image was fitted: {record.roi}.")
    if has_depths(network):
        sentences += _describe_orientations(record)
    if reindexed := record.reindexed:
        sentences.append(
            f"The given indices of {len(reindexed)} of the images were replaced by equivalent "
            "ones, so that one indexing fits all angles."
        )
    registration = REGISTRATIONS[record.registered_by]
    sentences.append(f"The images were registered by {registration}.")
    if marked := {index for index, *_ in record.marked_points}:
        sentences.append(f"The operator marked corresponding points for {len(marked)} of them.")
    if record.is_texture_removed:
        sentences.append("The texture that the other images show was subtracted from each image.")
    return sentences


def _describe_orientations(record: SeriesMetadata) -> list[str]:
    """Return sentences on what has given the indices, and the direction of the holder's axis."""
    if record.indexed_by == "patterns":
        flipped = "mirrored and " if record.are_patterns_flipped else ""
        sentences = [
            "The reflections and the orientation of the crystal were found by indexing the "
            "diffraction patterns together, using the angles of the holder.",
            f"The patterns were {flipped}rotated clockwise by {record.pattern_rotation:.0f}° "
            "into the frame of the images.",
        ]
    else:
        notes = "the angles of the holder"
        if any(record.g):
            notes = f"the indices, the direction of g in the image and {notes}"
        sentences = [
            f"The orientation of each image was taken from the acquisition parameters: {notes}."
        ]
    if source := AXIS_SOURCES.get(record.holder_axis_source):
        sentences.append(f"The direction of the holder's axis was fitted to {source}.")
    return sentences


def describe_geometry(network: DislocationNetwork) -> list[str]:
    """Return sentences on the lines by parallax; results of version 0.6 had another start."""
    record = SeriesMetadata(network)
    if not record.has("mode"):
        return []
    if not has_depths(network):
        detection = "Dislocations were detected in each image by a U-Net [unet]."
        return [detection, WITHOUT_DEPTHS, *_describe_findings(network)]
    sentences = [
        "Dislocations were detected in each image by a U-Net [unet], and traced in three "
        "dimensions from their parallax [parallax] in the images together."
    ]
    if is_by_geometry(network):
        sentences += [
            "Their courses were fitted to the detected lines, and so were the shift, tilt, "
            "rotation, magnification and shear of each image.",
            "The foil is bounded by the closest pair of smooth surfaces that enclose nearly all "
            "lines.",
            "No contrast was simulated.",
            "Errors are one standard deviation, calibrated on simulated images.",
        ]
        sentences.append(
            "Lines were joined where three or more arms met in space and a junction was probable. "
            "A regression on simulated images judged that from the deflection of the arms and from "
            "the balance of their Burgers vectors."
            if were_junctions_sought(network)
            else "Junctions were not sought, since that takes two directions of g."
        )
    if lacks_depth(network).any():
        sentences += ["Further lines, for which no parallax was found, were added.", WITHOUT_DEPTHS]
    return sentences + _describe_findings(network)


def _describe_findings(network: DislocationNetwork) -> list[str]:
    """Return sentences on the look-alikes, the loops and the sheets that a result has."""
    sentences = []
    if aside := measure_set_aside(network):
        kinds = "; ".join(PLURALS[kind] for kind in aside)
        sentences.append(
            f"Lines were excluded as artefacts if they looked like one of these: {kinds}."
        )
    if Kind.CLASSIFIED in aside:
        sentences.append("Part of these were recognised by features of DINOv2 [dinov2].")
    if np.isin(line_roles(network), LOOPS).any():
        sentences.append(LOOPS_IN_SPACE if has_depths(network) else FLAT_LOOPS)
    if list_sheets(network):
        sentences.append(
            "Lines along a region of fringes, or beyond one that crossed the field of view, were "
            "given no vector automatically."
        )
    if any(sheet.kind == Kind.CONFIRMED_FAULT for sheet in list_sheets(network)):
        sentences.append("The operator confirmed the reported stacking faults by eye.")
    return [SECOND_NETWORK, *sentences] if sentences else []


def describe_image_fit(network: DislocationNetwork) -> list[str]:
    """Return sentences on the model, and on what has given the courses of the lines."""
    record = SeriesMetadata(network)
    if is_by_geometry(network):
        return []
    width = record.split_width_nm
    cores = f"partials {width:g} nm apart" if width else "undissociated cores"
    faces = "with" if record.relaxed_faces else "without"
    sentences = [
        "The contrast of the lines was simulated by dynamical theory for the systematic row of "
        "each g (isotropic elasticity, column approximation [contrast]), summed over the "
        f"incidences of the probe and over a round detector, with {cores} and {faces} image "
        "dislocations at the surfaces."
    ]
    if record.courses == "contrast":
        sentences.append(
            "One network, one foil and the pose of each image were fitted to the contrast of all "
            "images, including those with g·b = 0; missing lines were sought in the residual."
        )
    else:
        reason = "the model could not be relied on for this foil"
        if len(set(record.g)) == 1:
            reason = "the images had only one reflection"
        sentences.append(
            f"As {reason}, the lines were not moved by this model. They were matched between "
            "pairs of images, and their depths were obtained from the parallax [parallax]."
        )
    explained = ", ".join(map(format_explained, record.explained))
    return [
        *sentences,
        f"The fitted deviations from the Bragg condition were {_span(record.deviation_mrad)} "
        "mrad, where negative values are within the Kikuchi band.",
        f"Of the contrast above the noise in each image, the model explained: {explained}.",
        "Errors are one standard deviation.",
    ]


def describe_image_vectors(network: DislocationNetwork) -> list[str]:
    """Return sentences on when a Burgers vector is given, and on what its sign rests."""
    record = SeriesMetadata(network)
    open_questions = record.open
    on_signs = open_questions or [
        f"The signs of b and the handedness of the network {describe_handedness(network)}."
    ]
    if not has_depths(network):
        return [
            f"One vector is given, as ±b, from a probability of {record.min_probability:.0%}.",
            SETS_AND_CLASSES,
        ]
    is_none_given = np.isnan(vectors_up_to_sign(network)).all()
    if is_none_given and record.courses != "contrast":
        return ["No Burgers vectors were assigned.", *on_signs]

    sentences = []
    if is_by_geometry(network):
        sentences.append(
            "Burgers vectors were inferred from how strongly each reflection shows a line (the "
            "invisibility criterion [contrast]), from the glide planes that contain the line, and "
            "from its neighbours. A perceptron, trained on simulated images, estimated g·b and its "
            "sign from the profiles across the line, assuming positive excitation errors."
        )
    if network.series is not None and network.series._verdicts is not None:
        sentences.append(
            "The visibility of each line in each image was judged along its length, relative to "
            "the lines around it, and without using its vector."
        )
    if n_foreign := np.count_nonzero(fits_no_candidate(network)):
        sentences.append(
            f"For {n_foreign} of the lines the contrast contradicted all candidates, and no vector "
            "is given."
        )
    condition = (
        "if its probability, calibrated on simulated images, is "
        f"{record.min_probability:.0%} or more"
    )
    if not is_by_geometry(network):
        condition += " and no junction contradicts it"
    if open_questions:
        sentences.append(f"A Burgers vector is given as ±b {condition}.")
    else:
        sentences.append(
            f"A Burgers vector is given as ±b {condition}, and with its sign (FS/RH) if one sign "
            f"alone has {min_signed_probability(network):.0%} or more."
        )
    return [*sentences, SETS_AND_CLASSES, *on_signs]


def describe_prediction_check(network: DislocationNetwork) -> list[str]:
    """Return sentences on the check by prediction."""
    if network.series is None or (prediction := network.series.prediction) is None:
        return []
    if prediction.is_mirrored:
        return [
            "The cross-validation failed: the given indices fit the mirror image of the network, "
            "as they do if the sense of the holder is reversed."
        ]
    if prediction.passed is None:
        return [f"The cross-validation was {describe_prediction(prediction)}."]
    procedure = (
        "For cross-validation, each image was left out in turn, the courses of the lines were "
        "fitted to the other images, and the lines were predicted in the left-out image."
    )
    if SeriesMetadata(network).has("mode"):  # results of version 0.6 lack it
        procedure = (
            "For cross-validation, images were left out in turn. Lines were traced anew from the "
            "parallax of the other images, and these lines were predicted in each left-out image, "
            "of which only the pose was fitted."
        )
    return [
        procedure,
        f"The images showed the lines at a median distance of {prediction.distance:.1f} nm from "
        f"the prediction, and of {prediction.flat_distance:.1f} nm from a flat network, "
        "which has the same lines in the middle plane of the "
        f"foil{'' if prediction.passed else ': the cross-validation failed'}.",
    ]


def _span(values: Any, style: str = ".1f") -> str:
    """Return the lowest and the highest of one or several numbers, or their common value."""
    values = values if isinstance(values, list) else [values]
    low, high = format(min(values), style), format(max(values), style)
    return low if low == high else f"{low} to {high}"


def _listed(names: Sequence[str]) -> str:
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}"
