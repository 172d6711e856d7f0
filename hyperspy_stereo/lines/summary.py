"""Key figures of a network, as text and as HTML."""

from __future__ import annotations

import textwrap
from collections import Counter
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.geometry.polyline import loop_diameter
from hyperspy_stereo.lines.density import (
    explain_withheld_density,
    found_fraction_of,
    has_fitted_faces,
    has_fitted_thickness,
    has_measured_volume,
    recall_from_table,
    sampling_error,
    searched_volume,
    shows_thickness,
    thickness_by_network,
    thickness_by_texture,
    visible_fraction_of,
)
from hyperspy_stereo.lines.loops import describe_loops
from hyperspy_stereo.lines.record.signs import describe_handedness
from hyperspy_stereo.lines.record.void_depths import has_void_depths
from hyperspy_stereo.lines.series.agreement import describe_agreement
from hyperspy_stereo.lines.series.answers import list_answers, list_classes
from hyperspy_stereo.lines.series.depthless import find_depthless_lines, has_depths
from hyperspy_stereo.lines.series.findings import (
    PLURALS,
    Kind,
    Role,
    line_roles,
    list_sheets,
    measure_set_aside,
)
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.nodes import (
    find_crossings,
    find_forks,
    find_nodes,
    find_open_nodes,
    is_unresolved,
)
from hyperspy_stereo.lines.series.open_signs import lines_with_open_sign, vectors_up_to_sign
from hyperspy_stereo.lines.series.partials import find_confirmed_partials
from hyperspy_stereo.lines.series.prediction import describe_prediction
from hyperspy_stereo.lines.series.reasons import summarise_undecided
from hyperspy_stereo.lines.series.record import (
    Choice,
    choices_of,
    find_foil_middle,
    is_by_geometry,
    series_of,
)
from hyperspy_stereo.lines.series.unplaced import find_unplaced_lines, name_unplaced_images
from hyperspy_stereo.lines.series.verdicts import fits_no_candidate
from hyperspy_stereo.lines.threading_foil import reliable_surfaces
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of, warnings_of
from hyperspy_stereo.runtime.doubts import DoubtCode
from hyperspy_stereo.runtime.markup import html_card
from hyperspy_stereo.runtime.provenance import is_from_light_field, stereo_entry
from hyperspy_stereo.runtime.summaries import (
    choose_depth_unit,
    format_depth,
    format_explained,
    format_interval,
    format_length,
    format_with_error,
)

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

# Rows of `DislocationNetwork.rejected` for what became lines; the second is of light fields only.
CONFIRMED, UNCONFIRMED = "kept", "kept, unconfirmed"
TOO_SMALL = "too small to tell"  # spots that may be loops; each counts as one point
SHARED_ROW_CHARACTERS, MAX_ROW_CHARACTERS = 66, 86
U_NET_FACES = "as the U-Net sees the surfaces"
SOURCES_OF_DEPTH = {"scan": "all {n_views} views of the scan", "segments": "{n_views} detectors"}
# What voids the depths, and with them all estimates of their accuracy.
DOUBTS_OF_DEPTHS = {
    DoubtCode.FOCUS_SIDE_UNKNOWN: "the depths may be mirrored",
    DoubtCode.DEPTHS_MIRRORED: "the depths may be mirrored",
    DoubtCode.ROTATION_UNCERTAIN: "the rotation of the detector is uncertain",
    DoubtCode.ROTATION_CONTRADICTED: "the rotation of the detector does not fit the data",
    DoubtCode.TILT_CHECK_FAILED: "the check by tilting has failed",
    DoubtCode.VIEWS_UNFIT: "the views do not fit the geometry that is assumed",
    DoubtCode.NEARLY_FLAT: "the depths may be hardly better than a constant depth",
}
FINDINGS = {
    "vacuum": "vacuum ({:.0%})",
    "other_grain": "a second grain ({:.0%})",
    "planar_faults": "planar defects ({:.0%})",
    "inclusions": "{} precipitates or cavities",
    "bending": "bending by {:.0f} mrad",
}


def agreement_of_halves(network: LineSet) -> float | None:
    """Fraction of the length that both halves of a light field's electrons show; else None."""
    if UNCONFIRMED not in network._rejected or network.n_lines == 0:
        return None
    confirmed, unconfirmed = (network._rejected[row][1] for row in (CONFIRMED, UNCONFIRMED))
    return confirmed / max(confirmed + unconfirmed, 1e-300)


def summary_figures(network: LineSet) -> list[tuple[str, str]]:
    """Names and values of the key figures."""
    units = network.units
    if network.n_lines == 0:
        return [("lines", "0 (see rejected)")]
    if not has_depths(network):
        return _planar_figures(network)
    figures = [
        ("lines", f"{network.n_lines}"),
        ("points", f"{len(network.points)}"),
        ("total length", format_length(network.total_length, units)),
        ("depth", _describe_depths(network)),
        ("depth sigma (median)", format_depth(np.median(network.sigma), units)),
    ]
    figures[1:1] = _loop_figures(network)
    if (match := network.match) is not None:
        figures.insert(
            0, ("contrast explained", format_explained(match.explained).replace("%", " %"))
        )
    if network.series is not None:
        figures[:0] = _series_figures(network)
    density, error = network.density, network.density_error
    small_loops = describe_loops(network.small_loops())
    if np.isfinite(density):
        if network.foil_thickness_error is not None and not has_fitted_thickness(network):
            scale = stereo_entry(network, "Reconstruction", "depth_scale", default=1.0)
            source = "set" if scale == 1 else f"set, along the beam; depths scaled by {scale:.2f}"
        elif recall_from_table(network, "thickness"):
            source = "as saved"
        elif has_fitted_thickness(network) or thickness_by_network(network):
            source = "between the fitted surfaces" if has_fitted_faces(network) else U_NET_FACES
        elif thickness_by_texture(network):
            source = "surface texture"
        elif reliable_surfaces(network):
            source = "ends of threading lines"
        else:
            source = "extent of the points"
        figures += [
            ("density of found lines", format_with_error(density, error, network.density_units)),
            *small_loops,
            *_density_of_all_lines(network),
            ("foil thickness", f"{_describe_thickness(network)} ({source})"),
        ]
    else:
        figures += small_loops
    if why_withheld := explain_withheld_density(network):
        figures.append(("density", why_withheld))
    elif not shows_thickness(network):
        figures.append(("density", "lines lie in one layer: set_foil_thickness(...) first"))
    stereo = network.provenance.get("Stereo", {})
    estimates = stereo.get("Reconstruction", {})
    if is_from_light_field(stereo) and "read" in (detection := stereo["Detection"]):
        figures.append(("depths from", SOURCES_OF_DEPTH[detection["read"]].format(**detection)))
    if findings := estimates.get("findings"):
        met = [text.format(findings[name]) for name, text in FINDINGS.items() if name in findings]
        figures.append(("also in the field of view", "; ".join(met)))
    is_as_traced = match is None and network.series is None and not stereo.get("edits")
    if estimates.get("estimated_recall") and is_as_traced:
        figures += [
            (
                "3D recall of visible lines (estimate)",
                f"{100 * estimates['estimated_recall']:.0f} %",
            ),
            ("precision (estimate)", f"{100 * estimates['estimated_precision']:.0f} %"),
        ]
    figures += _doubt_figures(network, has_estimate=figures[-1][0].endswith("(estimate)"))
    if (agreement := agreement_of_halves(network)) is not None:
        text = f"{100 * agreement:.0f} % of the length shows in both halves of the electrons"
        figures.append(("check for noise", text))
    if units == "px" and is_from_light_field(stereo):
        figures.append(("no scan step", "call set_microscope_parameters(step=...) on the scan"))
    table = network.rejected
    if len(table):
        share = 1 - table.loc[table["reason"].isin([CONFIRMED, UNCONFIRMED]), "share"].sum()
        figures.append(("left out", f"{100 * share:.0f} % of the detected length"))
    return figures


def _describe_depths(network: LineSet) -> str:
    """Return the range of the depths, and from where they count."""
    factor, unit = choose_depth_unit(network.units)
    middle = find_foil_middle(network)
    depths = factor * (network.points[:, 2] - (middle or 0.0))
    text = f"{depths.min():.4g} to {depths.max():.4g} {unit}"
    if middle is not None:
        return f"{text} from the middle of the foil"
    stereo = network.provenance.get("Stereo", {})
    is_of_one_scan = network.series is None and is_from_light_field(stereo)
    return f"{text} from the focus" if is_of_one_scan else text


def describe_caution(network: LineSet) -> str:
    """Return the sentence that pictures carry if the depths are in doubt; else an empty one."""
    doubts = _describe_doubts(network)
    return f"Caution: {doubts}." if doubts else ""


def _describe_doubts(network: LineSet) -> str:
    """Return the doubts that void the depths of a network, in one clause; empty if it has none."""
    codes = doubt_codes_of(network)
    doubts = dict.fromkeys(text for code, text in DOUBTS_OF_DEPTHS.items() if code in codes)
    return ", and ".join(doubts)


def _doubt_figures(network: LineSet, has_estimate: bool) -> list[tuple[str, str]]:
    """Return the doubts that void the depths, to stand right below the estimates."""
    caution = _describe_doubts(network)
    consequence = "; the estimates do not allow for that" if has_estimate else ""
    if has_void_depths(network):
        consequence = "; sigma is therefore at least a third of the thickness"
    return [("caution", caution + consequence)] if caution else []


def _planar_figures(network: LineSet) -> list[tuple[str, str]]:
    """Return the key figures of images without tilts."""
    if network.series is None:  # as they were read from a table
        length = format_length(network.total_length, network.units)
        no_depths = "depths", "none, as the images have no tilts"
        return [no_depths, ("lines", f"{network.n_lines}"), ("length in the image", length)]
    n_vectors = np.unique(network.line_index[np.isfinite(vectors_up_to_sign(network)[:, 0])]).size
    figures = [
        _describe_images(network),
        _describe_reflections(network),
        ("depths", f"none, as the images have no tilts. {SeriesMetadata(network).depth_advice}"),
        ("lines", f"{network.n_lines}"),
        ("length in the image", format_length(network.total_length, network.units)),
        *_unplaced_figures(network),
        ("lines with a Burgers vector", f"{n_vectors} as ±b"),
        *summarise_undecided(network),
        *_class_figures(network),
        *_finding_figures(network),
        *describe_loops(network.small_loops()),
    ]
    if n_foreign := np.count_nonzero(fits_no_candidate(network)):
        figures.append(("lines that fit no candidate", f"{n_foreign}"))
    if why_withheld := explain_withheld_density(network):
        return [*figures, ("density", why_withheld)]
    if np.isnan(network.density):
        return [*figures, ("density", "needs a thickness: set_foil_thickness(...) first")]
    density = format_with_error(network.density, network.density_error, network.density_units)
    return [
        *figures,
        ("density of found lines", f"{density}, if they run in all directions alike"),
        ("foil thickness", f"{_describe_thickness(network)} (set)"),
    ]


def _unplaced_figures(network: LineSet) -> list[tuple[str, str]]:
    """Return the images that are not placed, and how many of the lines are theirs."""
    if not (names := name_unplaced_images(network)):
        return []
    is_unplaced = find_unplaced_lines(network)
    length = format_length(network.line_lengths[is_unplaced].sum(), network.units)
    lines = f"{is_unplaced.sum()} of the lines, with {length}, are seen there alone"
    return [("not registered", f"{', '.join(names)}; {lines}, and do not count in the density")]


def _class_figures(network: LineSet) -> list[tuple[str, str]]:
    """Return the number of lines in each class, if there are several."""
    counts = Counter(answer.vector_class for answer in list_answers(network))
    parts = [f"{counts[name]} lines of {name}" for name in list_classes(network) if counts[name]]
    return [("classes", ", ".join(parts))] if len(parts) > 1 else []


def _depthless_figures(network: LineSet) -> list[tuple[str, str]]:
    """Return how much of what tilted images show has got no depth."""
    if (is_depthless := find_depthless_lines(network)).any():
        length = format_length(network.line_lengths[is_depthless].sum(), network.units)
        text = f"{is_depthless.sum()} of the lines, with {length} in the image; not shown in 3D"
    elif length_px := SeriesMetadata(network).length_without_depth_px:
        length = format_length(length_px * network.pixel_size, network.units)
        text = f"up to {length} per image are left out; lines_without_depth=True includes them"
    else:
        return []
    return [("without a depth", text)]


def _finding_figures(network: LineSet) -> list[tuple[str, str]]:
    """Return the confirmed faults and the boundaries of a series, and what was left out."""
    n_sheets = Counter(each.kind for each in list_sheets(network))
    n_lines = Counter(line_roles(network).tolist())
    figures = []
    if n_faults := n_sheets[Kind.CONFIRMED_FAULT]:
        n_partials = np.count_nonzero(find_confirmed_partials(network))
        text = f"{n_faults} confirmed by eye, with {n_partials} possible partials"
        figures.append((PLURALS[Kind.CONFIRMED_FAULT], text))
    if n_sheets[Kind.BOUNDARY]:
        beyond = f"with {n_lines[Role.OTHER_GRAIN]} lines in or beyond them"
        figures.append(("boundaries", f"{n_sheets[Kind.BOUNDARY]}, {beyond}"))
    parts = [
        f"{format_length(length, network.units)} of {PLURALS[kind]}"
        for kind, length in measure_set_aside(network).items()
    ]
    if parts:
        figures.append(("excluded artefacts", ", ".join(parts)))
    if (fraction := SeriesMetadata(network).chosen_fraction) < 1:
        figures.append(("area chosen by hand", f"{fraction:.0%} of the foil that all images show"))
    return figures


def _describe_images(network: LineSet) -> tuple[str, str]:
    modes = Counter(SeriesMetadata(network).mode)
    images = ", ".join(f"{count} {mode}" for mode, count in modes.items())
    if len(left_out := SeriesMetadata(network).left_out):
        images += f"; left out: {', '.join(left_out)}"
    return "images", images


def _describe_thickness(network: LineSet) -> str:
    factor, unit = choose_depth_unit(network.units)
    thickness = factor * network.foil_thickness
    error = thickness * searched_volume(network)[1]
    if network.series is None or not error > 0:
        return f"{thickness:.4g} {unit}"
    decimals = max(-int(np.floor(np.log10(error))), 0)
    return f"{thickness:.{decimals}f} ± {error:.{decimals}f} {unit}"


def _density_of_all_lines(network: LineSet) -> list[tuple[str, str]]:
    """Return what is to be said of the lines that the reflections of scans hide."""
    if not has_measured_volume(network):
        return []
    estimate, low, high = network.density_of_all_lines
    if reason := SeriesMetadata(network).why_no_interval:
        return [("density of all lines", f"withheld, as {reason}")]
    if not np.isfinite(estimate):
        return [("density omits", "invisible lines (g·b = 0), often a third to a half of all")]
    text = format_interval(estimate, low, high, network.density_units)
    visible = visible_fraction_of(network)
    assert visible is not None  # else there were no estimate
    shown = found_fraction_of(network, visible)
    assumption = f"if {shown:.0%} of them show, and the others have g·b = 0"
    if visible == 1:
        assumption = "as the reflections show every Burgers vector"
    if found := SeriesMetadata(network).found_fraction:
        assumption = f"if {found:.0%} of their length is found"
    figures = [("density of all lines (90 % interval)", f"{text}, {assumption}")]
    if network.series is not None:
        scatter = (
            f"that is for this area; others differ by {100 * sampling_error(network):.0f} % or more"
        )
        figures.append(("sampling", scatter))
    return figures


def _series_figures(network: LineSet) -> list[tuple[str, str]]:
    series = network.series
    assert series is not None and network.burgers is not None
    record = SeriesMetadata(network)
    n_named = len(np.unique(network.line_index[np.isfinite(network.burgers[:, 0])]))
    n_by_hand = len(np.unique(network.line_index[choices_of(series) == Choice.HAND]))
    vectors = f"{n_named}" + f" ({n_by_hand} by hand)" * (n_by_hand > 0)
    if n_open := len(lines_with_open_sign(network)):
        vectors += f", and {n_open} as ±b"
    nodes = [node for node in find_nodes(network) if series.junctions[node.points].any()]
    is_crossing = find_crossings(network)
    arms = {node.points[0]: node.n_branches for node in nodes if node.n_branches > 2}
    joints = [point for point in arms if not is_crossing[point]]
    unresolved = [point for point in joints if is_unresolved(network, point, arms[point])]
    are_crossings = [is_crossing[point] for point in arms if point not in unresolved]
    figures = [
        _describe_reflections(network),
        ("lines with a Burgers vector", vectors),
        *_class_figures(network),
        *_depthless_figures(network),
        *_finding_figures(network),
    ]
    if n_foreign := np.count_nonzero(fits_no_candidate(network)):
        figures.append(("lines that fit no candidate", f"{n_foreign}"))
    figures += summarise_undecided(network)
    if are_crossings or were_junctions_sought(network):
        figures.append(("junctions", f"{are_crossings.count(False)}"))
    else:
        figures.append(("junctions", "not sought without two directions of g"))
    if junctions := [point for point in joints if point not in unresolved]:
        figures.append(("forks among them", f"{np.count_nonzero(find_forks(network)[junctions])}"))
    if unresolved:
        figures.append(("unresolved nodes", f"{len(unresolved)}"))
    if any(are_crossings) or not is_by_geometry(network):
        figures.append(("crossings", f"{are_crossings.count(True)}"))
    if series.is_open is not None:
        figures.append(("dangling ends and unbalanced nodes", f"{len(find_open_nodes(network))}"))
    if series.agreement is not None:
        figures.insert(1, ("check by tilting", describe_agreement(series.agreement)))
    if open_questions := record.open:
        figures.insert(1, ("still open", " ".join(open_questions)))
    if kind_of(network).oriented_by == "notes":
        figures.insert(1, ("signs of b and handedness", describe_handedness(network)))
    if record.courses not in (None, "contrast"):
        figures.insert(1, ("depths", "from the parallax of matched lines, not from the contrast"))
    if series.prediction is not None:
        figures.insert(1, ("cross-validation", describe_prediction(series.prediction)))
    elif kind_of(network).check == "prediction":
        figures.insert(1, ("cross-validation", "not made"))
    if record.mode:
        figures.insert(0, _describe_images(network))
    return figures


def were_junctions_sought(network: LineSet) -> bool:
    """Return whether a series could find junctions; a geometry needs vectors for that."""
    n_directions = int(np.linalg.matrix_rank(series_of(network).reflections))
    return n_directions >= 2 or not is_by_geometry(network)


def _describe_reflections(network: LineSet) -> tuple[str, str]:
    """Return each g once, with the contrast that is explained in its recordings, if fitted."""
    record = SeriesMetadata(network)
    if not record.has("explained"):
        return "reflections", ", ".join(g or "unknown" for g in dict.fromkeys(record.g))
    by_reflection: dict[str, list[str]] = {}
    for g, explained in zip(record.g, record.explained, strict=True):
        by_reflection.setdefault(g, []).append(format_explained(explained))
    parts = [f"{g} ({', '.join(values)})" for g, values in by_reflection.items()]
    return "reflections (contrast explained)", ", ".join(parts)


def _loop_figures(network: LineSet) -> list[tuple[str, str]]:
    figures = []
    diameters = np.array([loop_diameter(line) for line in network.lines])
    if len(diameters := diameters[np.isfinite(diameters)]):
        median = format_length(float(np.median(diameters)), network.units)
        figures.append(("loops among them", f"{len(diameters)}, median diameter {median}"))
    if TOO_SMALL in network._rejected:
        figures.append(("spots too small to tell", f"{network._rejected[TOO_SMALL][0]}"))
    return figures


def summary_text(network: LineSet) -> str:
    """The figures for ``repr``; short ones share a line."""
    rows: list[str] = []
    for name, value in summary_figures(network):
        if rows and len(joined := f"{rows[-1]}, {name}: {value}") <= SHARED_ROW_CHARACTERS:
            rows[-1] = joined
        else:
            rows += textwrap.wrap(f"{name}: {value}", MAX_ROW_CHARACTERS, subsequent_indent="    ")
    return "\n  ".join(["<DislocationNetwork", *rows]) + ">"


def summary_html(network: LineSet, picture: bytes | None = None) -> str:
    """Return a small table for notebooks, beside a PNG `picture` and above all warnings."""
    return html_card("DislocationNetwork", summary_figures(network), picture, warnings_of(network))
