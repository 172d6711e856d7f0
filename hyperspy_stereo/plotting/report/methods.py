"""The methods of a result, and the works that they cite.

It only words what the steps have recorded. No number comes from a default of this version: the
result may have been made with other settings, or by another version.
"""

from __future__ import annotations

import re
from typing import Any

import numpy as np

from hyperspy_stereo.geometry.views import stereo_angle
from hyperspy_stereo.lines import density
from hyperspy_stereo.lines.density import LACKS_EVIDENCE
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import DOUBTS_OF_SIGNS
from hyperspy_stereo.lines.series.record import recording_noun
from hyperspy_stereo.plotting.report import image_methods
from hyperspy_stereo.plotting.report.series_methods import (
    describe_check,
    describe_decisions,
    describe_series,
)
from hyperspy_stereo.runtime.doubt_records import doubt_codes_in_record
from hyperspy_stereo.runtime.doubts import DoubtCode
from hyperspy_stereo.runtime.provenance import is_from_light_field, stereo_entry
from hyperspy_stereo.runtime.summaries import describe_explained

WORKS = {
    "hyperspy": "F. de la Peña et al., HyperSpy, Zenodo, doi:10.5281/zenodo.592838.",
    "dinov2": "M. Oquab et al., DINOv2: learning robust visual features without supervision, "
    "arXiv:2304.07193 (2023).",
    "unet": "O. Ronneberger, P. Fischer and T. Brox, U-Net: convolutional networks for biomedical "
    "image segmentation, MICCAI (2015) 234, doi:10.1007/978-3-319-24574-4_28.",
    "tiltless": "E. Oveisi et al., Tilt-less 3-D electron imaging and reconstruction of complex "
    "curvilinear structures, Scientific Reports 7 (2017) 10630, doi:10.1038/s41598-017-07537-6.",
    "parallax": "B. Hudson and M. J. Makin, J. Phys. E 3 (1970) 311.",
    "contrast": "P. B. Hirsch, A. Howie, R. B. Nicholson, D. W. Pashley and M. J. Whelan, Electron "
    "Microscopy of Thin Crystals, Krieger (1977).",
}
DETECTORS = {
    "unet": "detected in each view by a U-Net",
    "light field": "located in three dimensions by a U-Net that reads the refocused views",
    "projected": "located by a U-Net that reads the refocused views, and projected into two views",
    "ridge": "detected in each view by a ridge filter",
    "matched": "detected in each view by matched filters",
    "refocused": "located in the refocused volume of all views, and fitted to them",
    "outlines": "outlined in each view by a U-Net",
    "sam": "outlined in each view by Segment Anything",
    "masks": "taken from given masks",
    "edited": "taken from corrected masks",
}


DEVELOPMENT = "This is a development version, whose results may differ from those of any release."
CITATION = re.compile(rf"\[({'|'.join(WORKS)})\]")  # in a sentence, such as [unet]


def methods_of(result: Any, things: str) -> tuple[str, list[str]]:
    """Return the paragraphs and their references; `things` are "Dislocations" or "Particles"."""
    stereo = result.provenance.get("Stereo", {})
    series = SeriesMetadata(result)
    version, edits = stereo.get("version"), stereo.get("edits", [])
    n_before_fit = stereo.get("Refinement", {}).get("edits_before", 0)
    of_data = [
        f"The data were analysed with hyperspy_stereo {version} [1], an extension of HyperSpy "
        "[hyperspy].",
        *([DEVELOPMENT] if ".dev" in str(version) else []),
        *_scan(stereo, series),
    ]
    if stereo.get(LACKS_EVIDENCE):
        paragraphs = [[*of_data, "The lines were read from a table, which has no further methods."]]
    elif kind_of(result).oriented_by == "notes":
        paragraphs = [
            [*of_data, *image_methods.describe_images(result)],
            [*image_methods.describe_geometry(result), *image_methods.describe_image_fit(result)],
            image_methods.describe_image_vectors(result),
            image_methods.describe_prediction_check(result),
        ]
    else:
        of_lines = [
            *_views(result, stereo),
            *_detection(stereo, things),
            *_depths(result, stereo),
            *_selection(stereo, series, result.units),
        ]
        paragraphs = [
            of_data,
            of_lines,
            [*_before_last_fit(stereo, edits[:n_before_fit]), *_refinement(stereo, series)],
            [*_burgers_vectors(stereo), *describe_series(series)],
            describe_check(result),
        ]
    paragraphs += [
        [*_edits(edits[n_before_fit:]), *describe_decisions(result, stereo)],
        _density(result) if things == "Dislocations" else [],
    ]
    text = "\n\n".join(" ".join(sentences) for sentences in paragraphs if sentences)
    cited = list(dict.fromkeys(CITATION.findall(text)))
    text = CITATION.sub(lambda key: f"[{cited.index(key[1]) + 2}]", text)
    package = f"The hyperspy_stereo developers, hyperspy_stereo, version {version}."
    return text, [package, *(WORKS[key] for key in cited)]


def _scan(stereo: dict[str, Any], series: SeriesMetadata) -> list[str]:
    """Return sentences on a 4D-STEM scan, its cleaning and its calibration."""
    disc = stereo.get("Disc", {})
    if "mrad_per_px" not in disc:
        return []
    rows, columns = stereo["scan_shape"]
    fitted_to = "patterns recorded in vacuum" if "vacuum" in disc else "the mean pattern"
    used = f"One 4D-STEM scan of {columns} × {rows} positions was used"
    if series.is_recorded:
        used = (
            f"One area was recorded by 4D-STEM in {len(series.g)} scans, each treated as "
            f"follows. The values are those of the first, of {columns} × {rows} positions"
        )
    sentences = [
        f"{used} (convergence semi-angle "
        f"{disc['radius'] * disc['mrad_per_px']:.3g} mrad). Its bright-field disc was fitted to "
        f"{fitted_to}.",
        *_cleaning(stereo),
    ]
    if "gain" in stereo.get("Denoising", {}):
        sentences.append("Its patterns were denoised by averaging neighbouring and similar ones.")
    rotation, sigma = stereo.get("scan_rotation"), stereo.get("scan_rotation_sigma")
    if rotation is None:
        how = "could not be measured"
    elif sigma is None:
        how = f"was taken as {rotation:.1f}°"
    else:
        by_lines = stereo.get("scan_rotation_by") == "lines"
        evidence = "parallax and the contrast of the lines" if by_lines else "parallax"
        how = f"was measured from the {evidence} as {rotation:.1f}° ± {sigma:.1f}°"
    sentences.append(f"The rotation between scan and detector {how}.")
    sentences += [] if rotation is None else _assumptions(stereo)
    if (crystal := stereo.get("Crystal")) is not None:
        sentences.append(
            f"The orientation of the {crystal['name']} crystal (beam from {crystal['zone_axis']}, "
            f"g = {crystal['g']}) was found by fitting Bloch waves to the Bragg lines of the mean "
            f"pattern, and explained {crystal['explained']:.0%} of their contrast."
        )
    return sentences


def _cleaning(stereo: dict[str, Any]) -> list[str]:
    """Return the notes of the cleaning, but for its rough figure of a vacuum that the U-Net saw."""
    notes = stereo.get("Cleaning", {}).get("notes") or []
    if "vacuum" in stereo.get("Reconstruction", {}).get("findings", {}):
        return [note for note in notes if "of the scan is vacuum" not in note]
    return notes


def _assumptions(stereo: dict[str, Any]) -> list[str]:
    """Return sentences on the two things that decide the signs of depths and of vectors."""
    sentences = []
    if defocus := stereo.get("defocus"):
        is_guessed = DoubtCode.FOCUS_SIDE_UNKNOWN in doubt_codes_in_record(stereo)
        sentences.append(
            f"The specimen was taken to lie {'beyond' if defocus > 0 else 'before'} the focus"
            + (
                "; this was not known, so that all depths may be mirrored."
                if is_guessed
                else ", which fixes the direction of depth."
            )
        )
    how = {"given": "as the user stated", "measured": "as its parallax showed"}.get(
        stereo.get("scan_flip_source", ""),
        "which was assumed, so that the signs of Burgers vectors are not known",
    )
    is_mirrored = "mirrored" if stereo.get("scan_flip") else "not mirrored"
    return [*sentences, f"The detector was {is_mirrored} against the scan, {how}."]


def _views(result: Any, stereo: dict[str, Any]) -> list[str]:
    """Return sentences on how the views were made, registered and denoised."""
    sentences = []
    if len(result.incidence) > 1:
        pixels = f"pixels of {result.pixel_size:.4g} {result.units}"
        if result.geometry == "tilt":
            how = "recorded by tilting the specimen"
        elif "Detector" not in stereo:
            how = "recorded in one exposure, without tilting [tiltless]"
        else:
            where = "along a Kikuchi band" if _is_along_band(stereo) else "in the disc"
            how = f"formed by virtual detectors {where}, without tilting [tiltless]"
        views = f"{len(result.incidence)} views, spanning {stereo_angle(result.incidence):.3g}°"
        if is_from_light_field(stereo) and "n_views" in stereo["Detection"]:
            views = f"{stereo['Detection']['n_views']} views"  # of which the result keeps two
        pixels = "uncalibrated pixels" if result.units == "px" else pixels
        sentences.append(f"The {views}, with {pixels}, were {how}.")
    if (residual := stereo.get("Alignment", {}).get("residual")) is not None:
        sentences.append(f"The views were registered to a residual of {residual:.2g} px.")
    if (steps := stereo.get("Denoising", {}).get("steps")) is not None:
        sentences.append(
            f"The views were denoised by a neural network trained on them alone, in {steps} steps."
        )
    return sentences


def _is_along_band(stereo: dict[str, Any]) -> bool:
    detector = stereo["Detector"]
    is_row = "kikuchi_azimuth" in stereo and detector.get("layout") != "disc"
    return is_row and detector.get("along_band", True)


def _detection(stereo: dict[str, Any], things: str) -> list[str]:
    sentences = []
    detection = stereo.get("Detection", {})
    if (how := DETECTORS.get(detection.get("method"))) is not None:
        weights = detection.get("weights")
        details = [f"weights {weights['name']}"] if isinstance(weights, dict) else []
        if (
            "threshold" in detection
            and things == "Dislocations"
            and not is_from_light_field(stereo)
        ):
            details.append(f"threshold {detection['threshold']:.2g}")
        how = how.replace("U-Net", "U-Net [unet]")
        sentences.append(f"{things} were {how}" + (f" ({', '.join(details)})." if details else "."))
        if detection["method"] == "light field":
            sentences.append("The U-Net had been trained on simulated scans.")
        if detection.get("read") == "segments":
            sentences.append(
                "Its input was estimated from the detectors by a Wiener filter, for a Kikuchi band "
                f"at {detection['band_azimuth']:.0f}° in the images."
            )
    if "spherical_aberration" in detection:
        sentences.append("The spherical aberration was measured from the parallax, and corrected.")
    if (bending := stereo.get("Detector", {}).get("bending")) is not None:
        sentences.append(
            f"The views followed the Kikuchi band, which bending moved by {bending:.0f} mrad."
        )
    findings = stereo.get("Reconstruction", {}).get("findings", {})
    for name, part in (("vacuum", "Vacuum"), ("other_grain", "A second grain")):
        if name in findings:
            sentences.append(f"{part}, {findings[name]:.0%} of the field of view, was excluded.")
    if (columns := stereo.get("Columns")) is not None:
        sentences.append(
            f"Atomic columns were located in a {columns.get('mode')} image, and their atoms "
            f"counted as {columns.get('crystal')}. Each column is centred on z = 0: its height "
            "was not measured."
        )
    return sentences


def _depths(result: Any, stereo: dict[str, Any]) -> list[str]:
    if len(result.incidence) < 2:
        return []
    # A part of a network has no `fit`, although its depths were fitted.
    is_fitted = stereo.get("Reconstruction", {}).get("fitted") or getattr(result, "fit", None)
    fitted = ", and fitted to the images of all views" if is_fitted else ""
    return [
        f"Depths were obtained from the parallax [parallax]{fitted}.",
        "They are counted from the focus of the probe."
        if is_from_light_field(stereo)
        else "Only differences of depth are measured.",
        "Errors are one standard deviation.",
    ]


def _selection(stereo: dict[str, Any], series: SeriesMetadata, units: str) -> list[str]:
    """Return sentences on which lines or points were kept."""
    settings = stereo.get("Reconstruction", {})
    if "min_confidence" not in settings:
        return []
    confidence, shortest = settings["min_confidence"], settings.get("min_length")
    # Up to version 0.2, this edit left the recorded lengths in their old calibration.
    if any(edit.startswith("rescale(") for edit in stereo.get("edits", [])):
        shortest = None
    if not is_from_light_field(stereo):
        short = "" if shortest is None else f", as were pieces shorter than {shortest:.4g} {units}"
        sentences = [
            f"Matches with a confidence below {confidence:g} were discarded{short}; depths were "
            "interpolated across short gaps within a line."
        ]
        if settings.get("boundaries_removed"):
            sentences.append(
                "Lines that ran along a boundary, and long straight lines along the parallax, "
                "whose depth cannot be measured, were discarded."
            )
        return sentences
    limits = [f"a mean probability of at least {confidence:g}"]
    if shortest is not None:
        limits.append(f"a projected length of at least {shortest:.4g} {units}")
    traced = (
        "Lines were traced in the volume of the U-Net, and kept or discarded as a whole: a line "
        f"needed {' and '.join(limits)}"
    )
    if "gain" in stereo.get("Denoising", {}):  # neither the halves nor the estimates hold
        return [f"{traced}."]
    if series.is_recorded:  # the estimates are those of the first scan alone
        return [f"{traced}."]
    if "estimated_recall" in settings:
        halves = (
            "Points that two halves of the electrons did not both show got half the confidence."
        )
        sentences = [f"{traced}."]
        if stereo["Detection"].get("read") != "segments":
            sentences.append(halves)
        if settings["estimated_recall"] is not None:
            sentences.append(
                f"By a calibration on simulated scans, {settings['estimated_recall']:.0%} of the "
                "visible length was estimated to be found at the correct depth, and "
                f"{settings['estimated_precision']:.0%} of the traced points to be right."
            )
        return sentences
    fraction = settings.get("min_confirmed_fraction")
    part = "most" if fraction is None else f"at least {fraction:.0%}"
    return [
        f"{traced}, and two independent halves of the electrons both had to show {part} of it.",
        "Lines that looked like boundaries or surface texture were discarded.",
    ]


def _before_last_fit(stereo: dict[str, Any], edits: list[str]) -> list[str]:
    """Return sentences on the edits and the fits that came before the last fit, in their order."""
    sentences, n_told = [], 0
    fits = stereo.get("Refinement", {}).get("earlier_fits", [])
    for number, (n_edits, explained) in enumerate(fits):
        sentences += _edits(edits[n_told : int(n_edits)])
        sentences.append(
            f"A {'further' if number else 'first'} fit of the lines' contrast to the scan "
            f"{describe_explained(explained)}."
        )
        n_told = int(n_edits)
    return sentences + _edits(edits[n_told:])


def edits_and_fits(result: Any) -> list[str]:
    """Return the edits of a result with its fits among them, in their order; none without edits."""
    stereo = result.provenance.get("Stereo", {})
    series = SeriesMetadata(result)
    steps = list(stereo.get("edits", []))
    if steps and series.is_recorded:
        for n_edits in reversed(series.refits):
            steps.insert(int(n_edits), f"refine: fitted to all {series.kind}")
    elif steps and (last := stereo.get("Refinement")) is not None:
        fits = [*last.get("earlier_fits", []), (last.get("edits_before", 0), last["explained"])]
        for n_edits, explained in reversed(fits):
            steps.insert(int(n_edits), f"refine: {describe_explained(explained)}")
    return steps


def _refinement(stereo: dict[str, Any], series: SeriesMetadata) -> list[str]:
    """Return sentences on the fit of dynamical contrast to the scan."""
    if (fit := stereo.get("Refinement")) is None:
        return []
    model = (
        f"Many-beam contrast of the lines in {fit['crystal']} (systematic row of g = {fit['g']}, "
        f"{fit['beam_energy']:g} keV, isotropic elasticity, column approximation [contrast])"
    )
    explained = describe_explained(fit["explained"])
    if not fit["applied"]:
        return [f"{model} {explained}; the lines were therefore left as they were."]
    split = f", dissociated by {width:g} nm," if (width := fit["split_width_nm"]) else ""
    thickness = fit.get("given_thickness_nm")
    slab = f", whose thickness was given as {thickness:.0f} nm" if thickness else ""
    n_cuts = len(fit.get("cut_from", []))
    unchecked = ["The orientation was given, and the mean pattern could not confirm it."]
    is_signed = doubt_codes_in_record(stereo).isdisjoint(DOUBTS_OF_SIGNS)
    vectors = "Signed Burgers vectors (FS/RH)" if is_signed else "Burgers vectors up to their sign"
    assigned = (
        f"{vectors} were assigned from that contrast and from glide planes, "
        f"where one had a probability of {fit['min_probability']:.0%} or more."
    )
    return [
        *([] if fit.get("orientation_checked", True) else unchecked),
        f"{model} was then fitted to the views along the Kikuchi band, and {explained}.",
        f"The fit moved the lines{split} with a preference for slip planes, and located the exit "
        f"surface of the foil{slab}.",
        *([f"Lines were cut where their depth or g·b jumps: {n_cuts} times."] if n_cuts else []),
        *([] if series.is_recorded else [assigned]),
    ]


def _density(network: Any) -> list[str]:
    """Return sentences on how the lines of scans have given their densities."""
    if not density.has_measured_volume(network) or density.explain_withheld_density(network):
        return []
    is_set = network.foil_thickness_error is not None and not density.has_fitted_thickness(network)
    faces = (
        "fitted surfaces"
        if density.has_fitted_faces(network)
        else "surfaces as the U-Net located them"
    )
    source = "that was given" if is_set else f"between the {faces}"
    if (scale := stereo_entry(network, "Reconstruction", "depth_scale", default=1.0)) != 1:
        source += f" along the beam, and for which the depths were scaled by {scale:.2f}"
    volume, shown_by = "the searched volume", "g shows"
    if network.series is not None:
        volume = f"the volume that all {recording_noun(network)}s share"
        shown_by = "any of the reflections shows"
    sentences = [
        f"The density of the found lines is their length over {volume}, with a thickness "
        f"of {network.foil_thickness:.3g} {network.units} {source}; its error is that of the "
        "number of lines and of this thickness."
    ]
    if found := SeriesMetadata(network).found_fraction:
        sentences.append(
            f"The density of all lines assumes that {found:.0%} of their length was found, as in "
            "simulated series whose reflections hide as many Burgers vectors."
        )
        return sentences
    if density.visible_fraction_of(network) != 1:
        sentences.append("It omits lines with g·b = 0, which are invisible.")
    if (visible := density.visible_fraction_of(network)) is not None and visible < 1:
        divisor = density.found_fraction_of(network, visible)
        residual = "" if divisor == visible else ", raised for lines that show by residual contrast"
        sentences.append(
            f"For the density of all lines it was divided by {divisor:.2f}, the fraction "
            f"of the Burgers vectors that {shown_by}{residual}, assuming equivalent vectors to be "
            "equally frequent."
        )
    if len(loops := network.small_loops()):
        limit = f" below {loops.max_diameter:.3g} {loops.units} in diameter"
        sentences.append(
            f"Closed lines{limit if np.isfinite(loops.max_diameter) else ''} were counted "
            "as small loops, and the density is given with and without them. Their number per "
            "volume omits those that were too faint or too small to be found. The error of their "
            f"diameters was measured on simulated {recording_noun(network)}s."
        )
    return sentences


def _burgers_vectors(stereo: dict[str, Any]) -> list[str]:
    if (reflections := stereo.get("Reflections")) is None:
        return []
    return [
        f"The lines of {len(reflections['g'])} such reconstructions were registered and joined; "
        "the values above are those of the first.",
        f"Burgers vectors in {reflections['crystal']} were assigned from the contrast under "
        f"g = {', '.join(reflections['g'])} [contrast], from glide planes and from "
        "their conservation at junctions, where one had a probability of 95 % or more. "
        + (
            "The fits to the single scans entered as further evidence, and gave the signs."
            if reflections.get("signed")
            else "Their signs were not determined."
        ),
    ]


def _edits(edits: list[str]) -> list[str]:
    n_changes = sum(not edit.startswith("rescale") for edit in edits)
    sentences = []
    if n_changes < len(edits):
        sentences.append("The calibration was changed afterwards; the new one is quoted here.")
    if n_changes:
        sentences.append(
            f"The result was then edited in {n_changes} step{'s' * (n_changes > 1)}, listed below, "
            "to which the limits above were not applied."
        )
    return sentences
