"""The whole network of an area, from its scans or images under several reflections."""

from __future__ import annotations

import os
import warnings
from collections.abc import Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.slip.assumed_vectors import warn_of_assumed_vectors
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.structure import crystal as look_up
from hyperspy_stereo.doubts import Doubt
from hyperspy_stereo.joint_fit.one_zone import warn_of_one_zone
from hyperspy_stereo.joint_fit.placing import NoOverlapError
from hyperspy_stereo.joint_fit.result.estimates import warn_if_poor
from hyperspy_stereo.joint_fit.result.segments import MIN_VECTOR_PROBABILITY
from hyperspy_stereo.lines.series.agreement import warn_if_failed
from hyperspy_stereo.lines.series.record import series_record
from hyperspy_stereo.progress import Stages, stages
from hyperspy_stereo.provenance import sources_of
from hyperspy_stereo.series.by_hand.threshold import check_probability
from hyperspy_stereo.series.given_thickness import GivenThickness
from hyperspy_stereo.series.micrographs.fitting import reconstruct_images
from hyperspy_stereo.series.reading.images import is_image
from hyperspy_stereo.series.reading.logbook.arguments import open_series
from hyperspy_stereo.series.reading.logbook.microscope import reuse_calibration
from hyperspy_stereo.series.reading.points import find_saved_points
from hyperspy_stereo.series.reading.typed_indices import read_typed_indices
from hyperspy_stereo.series.remarks import Remarks
from hyperspy_stereo.series.scans import calibrating, common_indexing, joining, tracing
from hyperspy_stereo.series.scans.scan_steps import Step, resumable, run_in_turn, run_side_by_side
from hyperspy_stereo.series.scans.tracing import Tracer
from hyperspy_stereo.signals import checks, scan_state
from hyperspy_stereo.signals.steps import refining
from hyperspy_stereo.signals.steps.crystal.indexing import check_solution, checked_hints
from hyperspy_stereo.signals.steps.rollback import Snapshot, restore_on_failure
from hyperspy_stereo.threads import one_blas_thread
from hyperspy_stereo.warning_classes import CalibrationWarning, ImageQualityWarning, set_warnings

if TYPE_CHECKING:
    import pandas as pd
    from hyperspy.roi import BaseROI
    from hyperspy.signals import Signal2D
    from numpy.typing import ArrayLike

    from hyperspy_stereo.lines.network import DislocationNetwork
    from hyperspy_stereo.scan.indexing.hints import Hints
    from hyperspy_stereo.series.reading.indexed_patterns import IndexedPatterns
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

CALIBRATING_STAGE, JOINT_STAGE = "Calibrating the scans", "Fitting all scans"
# The time of each stage in any one unit: for each scan, and for each 10,000 of its positions.
STAGE_COSTS = {
    "Reading the scans": (0.5, 0.3),
    CALIBRATING_STAGE: (1.9, 0.3),
    tracing.STAGE: (0.7, 2.3),
    JOINT_STAGE: (1.0, 7.5),
}
MIN_WIDE_PROBE_MRAD = 24.0  # a narrower disc has too little parallax; with notes, it is summed
ONLY_FOR_IMAGES = (
    "g_azimuth",
    "collection_angle",
    "roi",
    "mode",
    "polarity",
    "refine",
    "patterns",
    "pattern_rotation",
    "microscope",
    "points",
    "lines_without_depth",
    "keep_look_alikes",
)
UNEXPLAINED = (
    "The network that fits the other scans explains nothing of its contrast. Its reflection may be "
    "wrong, or too faint: give g, zone_axis and holder_angles."
)
ASK_FOR_NOTES = (
    "Scans whose disc is too narrow, or cannot be indexed, can be fitted as bright-field images: "
    "give g, zone_axis, g_azimuth and holder_angles for each of them, and holder_axis."
)


def reconstruct_series(
    scans: Sequence[Diffraction4DStereo | Signal2D | str | os.PathLike]
    | str
    | os.PathLike
    | None = None,
    crystal: str | os.PathLike | Crystal | None = None,
    convergence_angle: float | None = None,
    defocus_sign: int | None = None,
    *,
    notes: str | os.PathLike | pd.DataFrame | None = None,
    patterns: Sequence[Signal2D | np.ndarray | str | os.PathLike | None]
    | IndexedPatterns
    | None = None,
    g: Sequence[Sequence[int] | str | None] | Sequence[int] | str | None = None,
    zone_axis: Sequence[Sequence[float] | str | None] | Sequence[float] | str | None = None,
    g_azimuth: Sequence[float | None] | float | None = None,
    holder_angles: Sequence[Sequence[float] | float | None] | None = None,
    holder_axis: float | Sequence[float] | None = None,
    pattern_rotation: float | None = None,
    microscope: DislocationNetwork | str | os.PathLike | None = None,
    mode: str | Sequence[str | None] | None = None,
    polarity: str | None = None,
    refine: bool | None = None,
    collection_angle: float | None = None,
    roi: BaseROI | None = None,
    points: Mapping[int | str, ArrayLike] | str | os.PathLike | None = None,
    lines_without_depth: bool = False,
    keep_look_alikes: bool = False,
    foil_thickness: float | Sequence[float] | None = None,
    min_probability: float | None = None,
    show_progressbar: bool | None = None,
    device: str | None = None,
    weights: str | os.PathLike | None = None,
) -> DislocationNetwork:
    """Find all dislocations of an area, with their Burgers vectors, from several reflections.

    The recordings are tilted images of any mode with their diffraction patterns or the operator's
    notes, or 4D scans under a wide probe. Images without tilts need nothing but their g: their
    lines get verdicts and vectors, but no depths.

    Images give the lines by their parallax, and the Burgers vectors by the reflections that show
    each line. In a small area of bright-field STEM, and always for scans, one network in one foil
    is then fitted to the contrast, with Burgers vectors that are conserved at its junctions.

    Scans are calibrated together, and their calibrations stay in their metadata, as after
    ``reconstruct()``; a series that fails or is interrupted leaves its scans as they were, and the
    next call does not repeat the steps that were finished. Scans whose disc is too
    narrow, or cannot be indexed, are summed to images if the notes are given.

    Parameters
    ----------
    scans : sequence of Diffraction4DStereo, Signal2D or path; or a folder
        Two or more scans, or 2 to 60 images, lazy or not, of one area in one grain, each under
        another reflection or at another tilt. Between them the specimen may have been shifted and
        tilted; 4D scans may also have been rotated. For depths, they need their step in a unit of
        length, and their beam energy. An image has at most 8192 pixels on a side.
        A folder stands for the files in its ``notes.csv`` or ``notes.xlsx``,
        or else for all its images and patterns. By default, the files of `notes` are taken.
    crystal : str, path or Crystal
        Name of a built-in crystal, such as "Ni", or a ``.cif`` file.
    convergence_angle : float, optional
        Semi-angle of the probe in mrad; by default that in the metadata. Scans need it, and images
        only for the fit of their contrast.
    defocus_sign : {-1, 1}, optional
        Whether the specimen lies mostly beyond (+1) or before (-1) the focus in all scans. Images
        do not need it.
    notes : path or DataFrame, optional
        A table with a row for each image, as ``.csv`` or ``.xlsx``. Its columns are file, pattern,
        g, g azimuth, alpha, beta, pixel size, energy, mode, detector and a few more. Loaded images
        find their rows by the names of their files, or else by their order. An argument with an
        entry for each image replaces its column.
    patterns : sequence of Signal2D, ndarray, path or None; or IndexedPatterns, optional
        The diffraction pattern of each image, in place of `g` and `g_azimuth`, or the result of
        ``index_patterns``.
    g, zone_axis : sequence of indices, optional
        The excited reflection and the nearest zone axis of each recording, as numbers or as texts
        such as "1-11". Without tilts, all g must be of one indexing, and not only of the right
        families. With tilts, the signs and the order of the indices do not matter.
        Those of the first choose the indices of the result, unless all other images agree against
        them; a result warns of every g that it changes. For images, one set of indices may
        stand for all, and an image whose g is None serves only the geometry. For a scan they are
        the hints of ``calibrate_crystal``, or None. Images do not need the zone axis.
    g_azimuth : float or sequence of float, optional
        For each image, the direction of the excited g in degrees clockwise from the right. The
        signs of all Burgers vectors rest on it.
    holder_angles : sequence of (float, float), optional
        For each recording, the holder's α and β in degrees; by default those in its file. They give
        images their depths, and help to index scans. For a single-tilt holder, give α alone.
    holder_axis : float or (float, float), optional
        Direction of the axis of α in the images, or of the axes of α and β, in degrees clockwise
        from the right, as for ``next_reflections``. It is fitted to the images, but only a given
        one, even a rough one, tells the network from its mirror image. Scans do not need it.
    pattern_rotation : float, optional
        Degrees clockwise that take a direction in the patterns to the same direction in the first
        image. It is fitted, but only a given one, even a rough one, tells g from -g.
    microscope : DislocationNetwork or path, optional
        An earlier result of the same microscope, holder and scan rotation, which had been given
        `holder_axis` or `pattern_rotation`. Both are taken from it.
    mode : {"BF-STEM", "ADF-STEM", "BF-TEM", "DF-TEM", "WB-TEM"} or sequence, optional
        The imaging mode of all images, or of each. By default it comes from the files, or else
        from the contrast; ``metadata.Stereo.Series`` says which.
    polarity : {"auto", "dark", "bright"}, optional
        Whether the lines of all images are darker or brighter than their background. By default
        the lines themselves tell. An image that contradicts its mode is inverted as a negative.
    refine : bool, optional
        Whether the contrast of images is fitted, which needs bright-field STEM under at least two
        reflections. By default it is fitted where that takes a few minutes: up to about 0.5 µm on
        a side. ``DislocationNetwork.refine_region`` fits a part of a larger field afterwards.
    collection_angle : float, optional
        Semi-angle of the bright-field detector in mrad; by default that of the probe.
    roi : RectangularROI, CircleROI or PolygonROI, optional
        The grain or the part of the first image that is reconstructed.
    points : dict or path, optional
        Three or more corresponding points, for images that are not placed by themselves. A key is
        the index of an image or the name of its file. Its value is two lists of (x, y) in pixels:
        in the first image, and in that image. A path names the file of ``mark_points``; by default
        it is ``points.json`` in the folder of the images or of their notes.
    lines_without_depth : bool
        Whether tilted images also give the lines that have got no depth, such as those that only
        one image shows. Tables mark them, and the contrast is not fitted.
    keep_look_alikes : bool
        Whether lines stay in the network although they look like curtains, fringes, particles or
        seams of the camera. By default these are set aside.
    foil_thickness : float or (float, float), optional
        A measured thickness along the first beam in nm, and maybe its error. The registration
        starts from it, the fit of the contrast sets its faces to it, and the density uses it.
    min_probability : float, optional
        Probability from which a line is given its Burgers vector, from 0 to 1. The default is 0.75
        for scans and for images without tilts, 0.5 for images whose contrast is fitted, and 0.58
        for other images, whose signs need at least 0.75.
    show_progressbar : bool, optional
    device, weights : optional
        As in ``reconstruct()``; the weights are those for scans.

    Returns
    -------
    DislocationNetwork
        In the frame of ``scans[0].reconstruct()``, or of the first image, with signed ``burgers``
        vectors where they are probable. See its ``contrast_table()``, ``slip_table()``,
        ``junction_table()``, ``open_places()``, ``plot_scans()``, ``plot_agreement()`` and
        ``inspect()``.

    Raises
    ------
    ValueError
        If a scan is of another area or grain, the notes do not fit, too few recordings can be
        used, or `refine` is True for images whose contrast has no model.

    Warns
    -----
    UserWarning
        If a recording is left out, a mode is guessed, the registration is uncertain, or the check
        by tilting or by prediction fails. Those of the single recordings begin with their names.

    Examples
    --------
    >>> network = reconstruct_series([a, b, c], "Ni", 45, defocus_sign=1)  # doctest: +SKIP
    >>> network = reconstruct_series(images, "Al", patterns=patterns)  # doctest: +SKIP
    >>> network = reconstruct_series([a, b], "Fe", g=[(1, 1, 0), (2, 0, 0)])  # doctest: +SKIP
    >>> network = reconstruct_series(notes="notes.xlsx", crystal="Ni")  # doctest: +SKIP
    """
    if crystal is None:
        raise TypeError('The crystal is missing: give its name or its .cif file, as crystal="Ni".')
    if min_probability is not None:
        check_probability(min_probability)
    if not isinstance(refine, bool | np.bool_ | None):
        raise TypeError(f"refine must be True, False or None, got {refine!r}. A region is a roi.")
    measured = None if foil_thickness is None else GivenThickness.checked(foil_thickness)
    thickness = None if measured is None else measured.value
    settings: dict[str, Any] = {
        "convergence_angle": convergence_angle,
        "g": read_typed_indices(g, "g"),
        "zone_axis": read_typed_indices(zone_axis, "zone_axis"),
        "patterns": patterns,
        "pattern_rotation": pattern_rotation,
        "g_azimuth": g_azimuth,
        "holder_angles": holder_angles,
        "holder_axis": holder_axis,
        "collection_angle": collection_angle,
        "roi": roi,
        "mode": mode,
        "polarity": polarity,
        "points": find_saved_points(scans, notes) if points is None else points,
    }
    material = look_up(Path(crystal) if isinstance(crystal, os.PathLike) else crystal)
    show, remarks = checks.wanted(show_progressbar), Remarks()

    def from_images() -> DislocationNetwork:
        with remarks.of(), checks.clock("Reading the images", show):
            if microscope is not None:
                settings.update(reuse_calibration(microscope, signals[0], settings))
            return reconstruct_images(
                signals,
                material,
                settings,
                min_probability,
                show,
                device,
                thickness,
                refine,
                lines_without_depth,
                keep_look_alikes,
            )

    def from_scans() -> DislocationNetwork:
        given = [_one_each(settings[name], name, signals) for name in ("g", "zone_axis")]
        hints = [checked_hints(material, *each) for each in zip(*given, strict=True)]
        options: dict[str, Any] = {"device": device, "weights": weights, "show_progressbar": False}
        threshold = MIN_VECTOR_PROBABILITY if min_probability is None else min_probability
        with (
            resumable(signals),
            restore_on_failure(*signals),
            one_blas_thread(),
            stages(list(STAGE_COSTS), "Reconstructed", show, _estimate_durations(signals)) as job,
        ):
            known = material, hints, settings["holder_angles"], convergence_angle, defocus_sign
            members = _calibrated(signals, *known, job, remarks, needs_all=has_notes)
            network = _join(
                members, Tracer(defocus_sign, options, job), remarks, threshold, thickness
            )
        if network.series is not None:
            _judge_network(network, remarks)
            n_typed = sum(hint is not None for hint in chain(*given))
            network.note(Series=series_record(network) | {"are_indices_typed": n_typed >= 2})
        arguments = settings | {"refine": refine, "microscope": microscope}
        arguments["lines_without_depth"] = lines_without_depth or None
        arguments["keep_look_alikes"] = keep_look_alikes or None
        if unused := [name for name in ONLY_FOR_IMAGES if arguments[name] is not None]:
            remarks.add(
                f"Scans under a wide probe do not use {', '.join(unused)}.", CalibrationWarning
            )
        return network

    try:
        with remarks.of(), checks.clock("Opening the files", show):
            signals, settings = open_series(scans, notes, settings)
        of_opening = Remarks()
        of_opening.extend(remarks)
        has_notes = settings["g_azimuth"] is not None or settings["patterns"] is not None
        are_images = any(map(is_image, signals))
        if not are_images:
            _check_scans(signals, convergence_angle, defocus_sign)
        if are_images or (has_notes and _has_narrow_probe(signals, convergence_angle)):
            network = from_images()
        else:
            try:
                network = from_scans()
            except UnindexedError as refusal:
                if not has_notes:
                    raise ValueError(f"{refusal} {ASK_FOR_NOTES}") from None
                remarks = of_opening
                remarks.add(f"The scans are summed to images. {refusal}", CalibrationWarning)
                network = from_images()
        with remarks.of():
            warn_of_assumed_vectors(material)
            if measured is not None:
                measured.set_in(network)
    finally:
        for text, category in remarks.messages:
            if category is not None:
                warnings.warn(text, category, stacklevel=2)
    set_warnings(network, [text for text, _ in remarks.messages])
    return network


class UnindexedError(ValueError):
    """Too few scans of a series have a disc and a pattern that can be calibrated."""


def _estimate_durations(scans: Sequence[Diffraction4DStereo]) -> list[float]:
    n_positions = sum(scan.axes_manager.navigation_size for scan in scans)
    return [
        per_scan * len(scans) + per_area * n_positions / 10_000
        for per_scan, per_area in STAGE_COSTS.values()
    ]


def _has_narrow_probe(scans: Sequence[Any], convergence_angle: float | None) -> bool:
    angles = [convergence_angle or s.metadata.get_item(scan_state.CONVERGENCE_ANGLE) for s in scans]
    return min(angles) < MIN_WIDE_PROBE_MRAD


def _check_scans(
    scans: list[Any], convergence_angle: float | None, defocus_sign: int | None
) -> None:
    """Refuse, before any is read, what would fail in each scan alike."""
    # It imports pyxem, which images do not need, and which compiles for long at its first import.
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

    if len(scans) < 2:
        raise ValueError(
            f"A series has two or more scans, and this one has {len(scans)}. For one scan, call "
            "s.reconstruct() and s.refine()."
        )
    if defocus_sign not in (None, -1, 1):
        raise ValueError(f"defocus_sign must be 1, -1 or None, got {defocus_sign!r}.")
    for number, scan in enumerate(scans):
        if not isinstance(scan, Diffraction4DStereo):
            raise TypeError(
                f"scans[{number}] is a {type(scan).__name__}: give what hyperspy_stereo.load() "
                'returns, or call set_signal_type("Diffraction4D-Stereo") on it.'
            )
        try:
            scan_state.check_scan(scan)
            scan_state.beam_energy(scan)
            refining.step_nm(scan)
            has_angle = scan.metadata.has_item(scan_state.CONVERGENCE_ANGLE)
            if convergence_angle is None and not has_angle:
                raise ValueError("It lacks the convergence semi-angle: give convergence_angle.")
        except ValueError as refusal:
            raise ValueError(f"{_name(number, scan)}: {refusal}") from None


def _one_each(hints: Sequence[Any] | None, name: str, scans: Sequence[object]) -> list[Any]:
    if hints is None:
        return [None] * len(scans)
    if len(hints) != len(scans) or any(np.isscalar(hint) for hint in hints):
        raise ValueError(
            f"{name}={hints!r} was given for {len(scans)} scans. Give a list with the indices of "
            f"each, or None for one that you do not know, such as [(1, 1, 1), None, ...]."
        )
    return list(hints)


def _name(number: int, scan: Diffraction4DStereo) -> str:
    files = sources_of(scan)
    return f"scans[{number}]" + (f" ({files[0]})" if files else "")


def _calibrated(
    scans: list[Diffraction4DStereo],
    material: Crystal,
    hints: list[Hints],
    holder_angles: Any,
    convergence_angle: float | None,
    defocus_sign: int | None,
    job: Stages,
    remarks: Remarks,
    needs_all: bool,
) -> list[calibrating.Member]:
    """Return the scans whose patterns can be indexed, if they are any, or all that it needs."""
    names = [_name(number, scan) for number, scan in enumerate(scans)]
    with remarks.of():
        tilts = common_indexing.read_holder_tilts(scans, names, holder_angles)
    as_given = [Snapshot(scan) for scan in scans]
    searched, members, refusals = [], [], []

    def refuse(number: int, refusal: ValueError) -> None:
        as_given[number].restore()
        refusals.append((number, names[number], str(refusal)))

    steps = {}
    for number, (scan, name) in enumerate(zip(scans, names, strict=True)):
        # One file after the other: a disk gains nothing by reading several.
        reading = Step(scan, name, calibrating.read_disc, (convergence_angle,))
        if (refusal := run_in_turn(reading, number, len(scans), job, remarks)) is not None:
            refuse(number, refusal)
            continue
        given = material, hints[number], defocus_sign
        steps[number] = Step(scan, name, calibrating.calibrate_alone, given)
    job.begin(CALIBRATING_STAGE)
    solutions = run_side_by_side(list(steps.values()), job, remarks)
    for (number, step), solution in zip(steps.items(), solutions, strict=True):
        if isinstance(solution, ValueError):
            refuse(number, solution)
            continue
        scan = step.scan
        searched.append(
            calibrating.Member(number, step.name, scan, hints[number], solution, Snapshot(scan))
        )
    with remarks.of():
        searched = common_indexing.index_together(searched, tilts)
    for member in searched:
        try:
            check_solution(member.solution, member.hints)
            with remarks.of(member.name):
                members.append(common_indexing.with_band_of_lattice(member))
        except ValueError as refusal:
            refuse(member.number, refusal)
    if not members or (refusals and needs_all):
        reasons = " ".join(f"{name}: {reason}" for _, name, reason in refusals)
        raise UnindexedError(reasons if members else f"None of the scans can be used. {reasons}")
    remarks.leave_out(
        [(*each[:2], f"{each[2]} {ASK_FOR_NOTES}") for each in refusals], len(members)
    )
    return members


def _judge_network(network: DislocationNetwork, remarks: Remarks) -> None:
    """Warn of a doubtful joint fit; a good one answers the doubts about its single scans."""
    assert network.series is not None
    remarks.withdraw(Doubt.LINES_REFUTED)  # those lines are now merged and numbered anew
    with remarks.of():
        warn_if_failed(network.series.agreement)
        is_poor = warn_if_poor(network)
    if not is_poor:
        remarks.withdraw(Doubt.POORLY_TRACED)
        remarks.withdraw(Doubt.NEARLY_FLAT)


def _join(
    members: list[calibrating.Member],
    tracer: Tracer,
    remarks: Remarks,
    min_probability: float,
    thickness: float | None,
) -> DislocationNetwork:
    """Return the network of the scans that can be registered, or the lines of the only one."""
    traced, setup = tracer.trace(members, remarks)
    tracer.job.begin(JOINT_STAGE)
    placed, network = _fit_explained(members, traced, remarks, min_probability, thickness)
    for member in members:  # no lines confirm what the series has told a scan that is left out
        if not any(member.scan is members[index].scan for index in placed):
            member.alone.restore()
    if network is not None:
        return network

    (index,) = placed
    remarks.add(
        f"Only {members[index].name} could be used: these are its refined lines, without those "
        "that its reflection hides.",
        ImageQualityWarning,
    )
    own = setup.cameras[index]
    has_own_flip = (own.flip, own.flip_source) == (setup.flip, setup.flip_source)
    only = traced[index]
    if own.rotation is not None and (not has_own_flip or setup.is_reversed[index]):
        members[index].alone.restore()
        only = tracer.trace([members[index]], remarks)[0][0]
    with remarks.of(only.name):
        return members[index].scan.refine(only.lines, only.foil, show_progressbar=False)


def _fit_explained(
    members: list[calibrating.Member],
    traced: dict[int, joining.TracedMember],
    remarks: Remarks,
    min_probability: float,
    thickness: float | None = None,
) -> tuple[list[int], DislocationNetwork | None]:
    """Return the indices of the scans that one network explains, and that network if several do."""

    def fit_without(indices: list[int], reason: str) -> tuple[list[int], DislocationNetwork | None]:
        kept = {index: each for index, each in traced.items() if index not in indices}
        remarks.leave_out(
            [(members[n].number, members[n].name, reason) for n in indices], len(kept)
        )
        return _fit_explained(members, kept, remarks, min_probability, thickness)

    try:
        with remarks.of():
            reflections = joining.place_members(list(traced.values()))
    except NoOverlapError as refusal:
        # A scan that needed the others to be indexed is rather faint than of another area.
        index = list(traced)[refusal.number]
        if not members[index].solution.is_as_noted:
            raise
        return fit_without([index], str(refusal))
    placed = [list(traced)[reflection.number] for reflection in reflections]
    if len(placed) == 1:
        return placed, None
    used = [traced[index] for index in placed]
    fit = joining.fit_jointly(used, reflections, thickness)
    unexplained = [placed[number] for number in joining.find_unexplained(fit)]
    # Under a reflection that is beyond doubt, the traced lines of a faint scan still help.
    unexplained = [index for index in unexplained if not members[index].confirms_hinted_g]
    if unexplained:
        return fit_without(unexplained, UNEXPLAINED)

    with remarks.of():
        warn_of_one_zone([member.foil for member in used])
    calibration = used[0].start.cores.cores.calibration
    return placed, joining.as_network(fit, used, reflections, calibration, min_probability)
