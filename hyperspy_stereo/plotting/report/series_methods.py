"""The sentences of the methods that only the network of a series has."""

from __future__ import annotations

from itertools import compress
from typing import Any

import numpy as np

from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import has_doubted_signs
from hyperspy_stereo.lines.series.record import Choice, choices_of, recording_noun
from hyperspy_stereo.lines.series.verdicts import overruled
from hyperspy_stereo.runtime.summaries import format_explained

SIGNS_ARE_OPEN = "Only ±b is given, as the calibration may have reversed all signs."


def describe_series(series: SeriesMetadata) -> list[str]:
    """Return sentences on how the lines of several scans became one network."""
    if not series.is_recorded:
        return []
    tilts = " and ".join(f"{tilt:.0f}°" for tilt in series.tilt[1:])
    explained = ", ".join(map(format_explained, series.explained))
    return [
        f"The reflections were g = {', '.join(series.g)}, with tilts of {tilts} from the first "
        f"scan; of their contrast, the fits explained: {explained}.",
        "Scan rotation and flip were fitted to all scans together, and their orientations were "
        "given one indexing.",
        *(_joint_fit(series) if series.has("split_width_nm") else _merged_scans(series)),
    ]


def _joint_fit(series: SeriesMetadata) -> list[str]:
    width = series.split_width_nm
    cores = f"partials {width:g} nm apart" if width else "undissociated cores"
    faces = "with" if series.relaxed_faces else "without"
    names = list(compress(("entrance", "exit"), series.faces_by_texture))
    listed = " and the ".join(names)
    by_texture = f"Surface texture, matched between the scans, gave the {listed} surface."
    return [
        *([by_texture] if names else []),
        "The lines of the scans were registered, triangulated and merged. One network, one foil "
        "and the pose of each scan were then fitted to the contrast of all scans, including those "
        f"with g·b = 0, with {cores} and {faces} image dislocations at the surfaces; missing lines "
        "were sought in the residual.",
        f"The contrast was that of the systematic row of each g in {series.crystal}, with many "
        "beams, isotropic elasticity and the column approximation [contrast].",
        "Signed Burgers vectors (FS/RH) and junctions were chosen together by integer programming, "
        "under conservation of b. A vector is given if its probability, calibrated on simulated "
        f"series, is {series.min_probability:.0%} or more.",
        *([SIGNS_ARE_OPEN] if has_doubted_signs(series.network) else []),
    ]


def _merged_scans(series: SeriesMetadata) -> list[str]:
    """Return the method of results that version 0.4 has saved."""
    return [
        "The lines of the scans were registered, triangulated where several showed them, merged, "
        "and cut at junctions; stretches that the U-Net hardly saw in any scan were discarded.",
        "Signed Burgers vectors (FS/RH) were assigned from the fitted contrast, from where the "
        "U-Net did and did not see a line, from glide planes and from their conservation at "
        "junctions, where one had a probability, calibrated on simulated series, of "
        f"{series.min_probability:.0%} or more.",
    ]


def describe_check(result: Any) -> list[str]:
    """Return sentences on the check by tilting."""
    series = getattr(result, "series", None)
    if series is None or (agreement := series.agreement) is None:
        return []
    if np.isnan(agreement.slope):
        return ["The scans shared too few lines at different depths for a check by tilting."]
    judged = "that each scan gave by itself" if agreement.by_fit is None else "of the network"
    outcome = {True: "", False: ": the check failed", None: ", which left the check undecided"}
    return [
        f"As a check, the depths {judged} were compared with depths triangulated from the "
        "positions at which the single scans had traced the same lines, for the tilts that the "
        "Kikuchi patterns gave.",
        f"On {agreement.n_lines} lines, a robust regression had a slope of {agreement.slope:.2f} ± "
        f"{agreement.slope_error:.2f}, and {agreement.within_two_sigma:.0%} of the depths agreed "
        f"within two standard deviations{outcome[agreement.passed]}.",
    ]


def describe_decisions(result: Any, stereo: dict[str, Any]) -> list[str]:
    """Return sentences on what was decided by hand, and on the fit after corrections."""
    if getattr(result, "series", None) is None:
        return []
    sentences, labels = [], np.array(labels_of(result), int)[result.line_index]
    if n_overruled := np.count_nonzero(overruled(result)):
        sentences.append(
            f"The operator overruled {n_overruled} of the automatic ratings of the visibility of "
            "the lines, and the probabilities of their vectors were revised accordingly."
        )
    if (fraction := SeriesMetadata(result).chosen_fraction) < 1:
        sentences.append(
            f"The operator outlined {fraction:.0%} of the foil, in which alone lines and volume "
            "were counted."
        )
    for choice, text in (
        (Choice.HAND, "The Burgers vector was chosen by hand for {}."),
        (Choice.CONSERVATION, "Conservation of b at junctions then gave the vector of {}."),
    ):
        if len(chosen := np.unique(labels[choices_of(result.series) == choice])):
            listed = ", ".join(map(str, chosen))
            sentences.append(text.format(f"line{'s' * (len(chosen) > 1)} {listed}"))
    if refits := SeriesMetadata(result).refits:
        is_last = refits[-1] == len(stereo.get("edits", []))
        sentences.append(
            f"{'Finally' if is_last else f'After {refits[-1]} of the edits'}, the lines were "
            f"fitted to all {recording_noun(result)}s again. Their connections, the foil and any "
            "vectors that had been chosen by hand were held fixed."
        )
    return sentences
