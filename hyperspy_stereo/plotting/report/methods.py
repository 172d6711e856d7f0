"""The methods paragraph of a result, from its record, and the works that it cites."""

from __future__ import annotations

from typing import Any

from hyperspy_stereo.geometry.views import stereo_angle

WORKS = {
    "hyperspy": "F. de la Peña et al., HyperSpy, Zenodo, doi:10.5281/zenodo.592838.",
    "unet": "O. Ronneberger, P. Fischer and T. Brox, U-Net: convolutional networks for biomedical "
    "image segmentation, MICCAI (2015) 234, doi:10.1007/978-3-319-24574-4_28.",
    "parallax": "B. Hudson and M. J. Makin, J. Phys. E 3 (1970) 311.",
    "contrast": "P. B. Hirsch, A. Howie, R. B. Nicholson, D. W. Pashley and M. J. Whelan, Electron "
    "Microscopy of Thin Crystals, Krieger (1977).",
}
DETECTORS = {
    "unet": "detected in each view by a U-Net",
    "light field": "located in three dimensions by a U-Net that reads all views at once",
    "ridge": "detected in each view by a ridge filter",
    "matched": "detected in each view by matched filters",
    "refocused": "located in the refocused volume of all views, and fitted to them",
    "outlines": "outlined in each view by a U-Net",
    "sam": "outlined in each view by Segment Anything",
    "masks": "taken from given masks",
    "edited": "taken from corrected masks",
}


def methods_of(result: Any, stereo: dict[str, Any], things: str) -> tuple[str, list[str]]:
    """Return the paragraph and its references; `stereo` is the record below ``Stereo``."""
    references = [
        f"The hyperspy_stereo developers, hyperspy_stereo, version {stereo.get('version')}.",
        WORKS["hyperspy"],
    ]

    def cite(work: str) -> str:
        if WORKS[work] not in references:
            references.append(WORKS[work])
        return f"[{references.index(WORKS[work]) + 1}]"

    sentences = [
        f"The data were analysed with hyperspy_stereo {stereo.get('version')} [1], an extension of "
        "HyperSpy [2].",
        *_acquisition(result, stereo),
    ]
    detection = stereo.get("Detection", {})
    is_traced = detection.get("method") == "light field" and things == "Dislocations"
    if (how := DETECTORS.get(detection.get("method"))) is not None:
        weights = detection.get("weights")
        details = [f"weights {weights['name']}"] if isinstance(weights, dict) else []
        if "threshold" in detection and things == "Dislocations" and not is_traced:
            details.append(f"threshold {detection['threshold']:.2g}")
        cited = f" {cite('unet')}" if "U-Net" in how else ""
        sentences.append(
            f"{things} were {how}{cited}" + (f" ({', '.join(details)})." if details else ".")
        )
    if (columns := stereo.get("Columns")) is not None:
        sentences.append(
            f"Atomic columns were located in a {columns.get('mode')} image, and their atoms "
            f"counted as {columns.get('crystal')}. Each column is centred on z = 0: its height "
            "was not measured."
        )
    if len(result.incidence) > 1:
        fitted = ", and fitted to the images of all views" if getattr(result, "fit", None) else ""
        origin = (
            "They are counted from the focus of the probe."
            if is_traced
            else "Only differences of depth are measured."
        )
        sentences.append(
            f"Depths were obtained from the parallax {cite('parallax')}{fitted}. {origin} "
            "Errors are one standard deviation."
        )
    settings = stereo.get("Reconstruction", {})
    if is_traced and "min_confidence" in settings:
        sentences.append(_selection_of_traced_lines(settings, result.units))
    elif "min_confidence" in settings:
        shortest = settings.get("min_length")
        too_short = (
            "" if shortest is None else f", and lines shorter than {shortest:g} {result.units},"
        )
        sentences.append(
            f"Points with a confidence below {settings['min_confidence']:g}{too_short} were "
            "discarded."
        )
    if (reflections := stereo.get("Reflections")) is not None:
        sentences.append(
            f"Burgers vectors in {reflections['crystal']} were assigned from the contrast under "
            f"g = {', '.join(reflections['g'])} {cite('contrast')}, from glide planes and from "
            "their conservation at junctions, where one had a probability of 95 % or more. "
            "Their signs were not determined."
        )
    if edits := stereo.get("edits"):
        sentences.append(
            f"The result was then edited in {len(edits)} step{'s' * (len(edits) > 1)}, listed "
            "below."
        )
    return " ".join(sentences), references


def _selection_of_traced_lines(settings: dict[str, Any], units: str) -> str:
    """Return the sentence on which lines of a light field were kept."""
    from hyperspy_stereo.lines.light_field import reconstruction

    shortest = settings.get("min_length")
    length = (
        f"{reconstruction.MIN_LENGTH_PX:g} voxels" if shortest is None else f"{shortest:g} {units}"
    )
    return (
        "Lines were traced in that volume, and kept or discarded as a whole. Those kept have a "
        f"mean probability of at least {settings['min_confidence']:g} and a projected length of "
        f"at least {length}, and two independent halves of the electrons both show at least "
        f"{reconstruction.MIN_CONFIRMED_FRACTION:.0%} of each."
    )


def _acquisition(result: Any, stereo: dict[str, Any]) -> list[str]:
    """Return sentences on the views and their calibration."""
    sentences = []
    pixels = (
        "uncalibrated pixels"
        if result.units == "px"
        else f"pixels of {result.pixel_size:.4g} {result.units}"
    )
    if len(result.incidence) > 1:
        how = (
            "by tilting the specimen"
            if result.geometry == "tilt"
            else "in one exposure, without tilting"
        )
        sentences.append(
            f"The {len(result.incidence)} views, spanning "
            f"{stereo_angle(result.incidence):.3g}°, with {pixels}, were recorded {how}."
        )
    if "mrad_per_px" in stereo.get("Disc", {}):
        disc, degrees = stereo["Disc"], stereo.get("scan_rotation")
        rotation = "not known" if degrees is None else f"{degrees:.1f}°"
        sentences.append(
            "They were formed by virtual detectors in the bright-field disc of a 4D-STEM scan "
            f"(convergence semi-angle {disc['radius'] * disc['mrad_per_px']:.3g} mrad, scan "
            f"rotation {rotation})."
        )
        sentences += stereo.get("Cleaning", {}).get("notes") or []
    if (residual := stereo.get("Alignment", {}).get("residual")) is not None:
        sentences.append(f"They were registered to a residual of {residual:.2g} px.")
    return sentences
