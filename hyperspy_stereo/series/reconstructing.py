"""The whole network of an area, from its scans or images under several reflections."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.slip.assumed_vectors import warn_of_assumed_vectors
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.structure import crystal as look_up
from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.lines.record.signs import withhold_doubted_signs
from hyperspy_stereo.lines.record.void_depths import widen_void_depths
from hyperspy_stereo.runtime.doubt_records import set_doubts
from hyperspy_stereo.runtime.doubts import report_doubts
from hyperspy_stereo.runtime.progress import announce, shows_progress
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.given_thickness import GivenThickness
from hyperspy_stereo.series.micrographs.fitting import reconstruct_images
from hyperspy_stereo.series.reading.images import is_image
from hyperspy_stereo.series.reading.logbook.arguments import open_series
from hyperspy_stereo.series.reading.logbook.microscope import reuse_calibration
from hyperspy_stereo.series.reading.points import find_saved_points
from hyperspy_stereo.series.reading.typed_families import restrict_families
from hyperspy_stereo.series.reading.typed_indices import read_typed_indices
from hyperspy_stereo.series.remarks import Remarks
from hyperspy_stereo.series.request import OperatorNotes, Options
from hyperspy_stereo.series.scans.fitting import (
    ASK_FOR_NOTES,
    UnindexedError,
    check_scans,
    has_narrow_probe,
    reconstruct_scans,
)

if TYPE_CHECKING:
    import pandas as pd
    from hyperspy.roi import BaseROI
    from hyperspy.signals import Signal2D
    from numpy.typing import ArrayLike

    from hyperspy_stereo.series.reading.indexed_patterns import IndexedPatterns
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.scan import Diffraction4DStereo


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
    burgers: str | Sequence[str] | None = None,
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
    pixel_size: Length | None = None,
    mode: str | Sequence[str | None] | None = None,
    polarity: str | None = None,
    refine: bool | None = None,
    collection_angle: float | None = None,
    roi: BaseROI | np.ndarray | None = None,
    points: Mapping[int | str, ArrayLike] | str | os.PathLike | None = None,
    lines_without_depth: bool = False,
    keep_look_alikes: bool = False,
    foil_thickness: Length | Sequence[Length] | None = None,
    min_probability: float | None = None,
    show_progressbar: bool | None = None,
    device: str | None = None,
    weights: str | os.PathLike | None = None,
) -> DislocationNetwork:
    """Find all dislocations of an area, with their Burgers vectors, from several reflections.

    The recordings are tilted two-beam or weak-beam images with their diffraction patterns or an
    acquisition table, or 4D scans under a wide probe. Images without tilts need nothing but their
    g: their lines get a visibility under each reflection and Burgers vectors, but no depths.

    Images give the lines by their parallax, and the Burgers vectors by the invisibility criterion,
    g·b = 0. In a small area of bright-field STEM, and always for scans, one network in one foil is
    then fitted to the contrast, with Burgers vectors that are conserved at its junctions.

    Scans are calibrated together, and their calibrations stay in their metadata, as after
    ``reconstruct()``; a series that fails or is interrupted leaves its scans as they were, and the
    next call does not repeat the steps that were finished. Scans whose disc is too
    narrow, or cannot be indexed, are summed to images if their acquisition parameters are given.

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
        The acquisition table, with a row for each image, as ``.csv`` or ``.xlsx``. Its columns are
        file, pattern, g, g azimuth, alpha, beta, pixel size, energy, mode, detector and a few more.
        Loaded images find their rows by the names of their files, or else by their order. An
        argument with an entry for each image replaces its column.
    burgers : str or sequence of str, optional
        The families of perfect vectors that the specimen has, such as "1/2<111>"; by default all
        that the crystal knows.
    patterns : sequence of Signal2D, ndarray, path or None; or IndexedPatterns, optional
        The diffraction pattern of each image, in place of `g` and `g_azimuth`, or the result of
        ``index_patterns``.
    g, zone_axis : sequence of indices, optional
        The excited reflection and the nearest zone axis of each recording, as numbers or as texts
        such as "1-11" or "11.0".
        Without tilts, all g must be of one indexing, and not only of the right
        families. With tilts, the signs and the order of the indices do not matter.
        The first recording sets the indexing of the result, unless all other images agree on
        another indexing; a warning names every g that is changed. For images, one set of indices
        may stand for all, and an image whose g is None serves only the geometry. For a scan they
        are the hints of ``calibrate_crystal``, or None. Images do not need the zone axis.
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
    pixel_size : length, optional
        Of all recordings whose row of the acquisition table gives none, in nm or with its unit. It
        replaces that of a file, with a warning if the two differ.
    mode : {"BF-STEM", "ADF-STEM", "BF-TEM", "DF-TEM", "WB-TEM"} or sequence, optional
        The imaging mode of all images, or of each. By default it comes from the files, or else
        from the contrast; ``metadata.Stereo.Series`` says which.
    polarity : {"auto", "dark", "bright"}, optional
        Whether the lines of all images are darker or brighter than their background. By default
        the lines themselves tell. An image that contradicts its mode is inverted as a negative.
    refine : bool, optional
        Whether the contrast of images is fitted, which needs bright-field STEM under at least two
        reflections. By default it is fitted where that takes a few minutes: up to about 0.5 µm on
        a side, and only if the area has no artefacts, small loops or boundary, which the model
        lacks. ``DislocationNetwork.refine_region`` fits a part of a larger field of view later.
    collection_angle : float, optional
        Semi-angle of the bright-field detector in mrad; by default that of the probe.
    roi : RectangularROI, CircleROI, PolygonROI or mask, optional
        The grain or the part of the first image that is reconstructed.
    points : dict or path, optional
        Three or more corresponding points, for images that cannot be registered automatically. A
        key is the index of an image or the name of its file. Its value is two lists of (x, y) in
        pixels: in the first image, and in that image. A path names the file of ``mark_points``; by
        default it is ``points.json`` in the folder of the images or of their acquisition table.
    lines_without_depth : bool
        Whether tilted images also give the lines that have no depth, such as those that only
        one image shows. Tables mark them, and the contrast is not fitted.
    keep_look_alikes : bool
        Whether lines stay in the network although they look like curtains, fringes, particles or
        seams of the camera. By default these artefacts are excluded.
    foil_thickness : length or (length, length), optional
        A measured thickness along the first beam in nm, and maybe its error. The registration
        starts from it, the fit of the contrast sets the surfaces of the foil by it, and the density
        uses it.
    min_probability : float, optional
        Lowest probability for which a line is given its Burgers vector, from 0 to 1. The default is
        0.88 for scans and 0.65 for images. Without a fit of the contrast, signs need 0.75.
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
        If a scan is of another area or grain, the acquisition parameters do not fit, too few
        recordings can be used, or `refine` is True for images whose contrast has no model.

    Warns
    -----
    UserWarning
        If a recording is left out, a mode is guessed, the registration is uncertain, or the check
        by tilting or the cross-validation fails. A warning about a single recording begins with its
        name.

    Notes
    -----
    Between two tilts, the area should stay centred within a quarter of the field of view, and a
    line should be at least two pixels wide. A pixel above 12 nm warns, because its unit may be
    wrong. The contrast of images is not fitted in a foil above 600 nm.

    The candidates for b are the perfect vectors and, in tilted f.c.c. crystals, the ⟨100⟩ of Hirth
    locks. If most of the length is within 35° of a hexagonal c axis, ⟨a⟩ and ⟨c+a⟩ lines get only
    their class.

    Examples
    --------
    >>> network = reconstruct_series([a, b, c], "Ni", 45, defocus_sign=1)  # doctest: +SKIP
    >>> network = reconstruct_series(images, "Al", patterns=patterns)  # doctest: +SKIP
    >>> network = reconstruct_series([a, b], "Fe", g=[(1, 1, 0), (2, 0, 0)])  # doctest: +SKIP
    >>> network = reconstruct_series(notes="notes.xlsx", crystal="Ni")  # doctest: +SKIP
    """
    if crystal is None:
        raise TypeError('The crystal is missing: give its name or its .cif file, as crystal="Ni".')
    options = Options(
        roi=roi,
        refine=refine,
        microscope=microscope,
        lines_without_depth=lines_without_depth,
        keep_look_alikes=keep_look_alikes,
        foil_thickness=None if foil_thickness is None else GivenThickness.checked(foil_thickness),
        min_probability=min_probability,
        show_progressbar=shows_progress(show_progressbar),
        device=device,
        weights=weights,
    )
    typed = OperatorNotes(
        convergence_angle=convergence_angle,
        defocus_sign=defocus_sign,
        g=read_typed_indices(g, "g"),
        zone_axis=read_typed_indices(zone_axis, "zone_axis"),
        holder_angles=holder_angles,
        holder_axis=holder_axis,
        g_azimuth=g_azimuth,
        collection_angle=collection_angle,
        mode=mode,
        polarity=polarity,
        patterns=patterns,
        pattern_rotation=pattern_rotation,
        points=find_saved_points(scans, notes) if points is None else points,
    )
    material = look_up(Path(crystal) if isinstance(crystal, os.PathLike) else crystal)
    if burgers is not None:
        material = restrict_families(material, burgers)
    pixel_nm = None if pixel_size is None else as_length(pixel_size, "pixel_size", "nm")
    remarks = Remarks()
    try:
        with remarks.of(), announce("Opening the files", options.show_progressbar):
            signals, noted = open_series(scans, notes, typed, material.hexagonal, pixel_nm)
        network = _reconstruct(signals, material, noted, options, remarks)
        with remarks.of():
            warn_of_assumed_vectors(material)
            if options.foil_thickness is not None:
                options.foil_thickness.set_in(network)
    finally:
        report_doubts(remarks.doubts)
    set_doubts(network, remarks.doubts)
    widen_void_depths(network)
    withhold_doubted_signs(network)
    return network


def _reconstruct(
    signals: list[Any], crystal: Crystal, notes: OperatorNotes, options: Options, remarks: Remarks
) -> DislocationNetwork:
    """Take the recordings as scans if their patterns allow it, and otherwise as images."""
    if any(map(is_image, signals)):
        return _reconstruct_as_images(signals, crystal, notes, options, remarks)
    check_scans(signals, notes.convergence_angle, notes.defocus_sign)
    if notes.orient_images and has_narrow_probe(signals, notes.convergence_angle):
        return _reconstruct_as_images(signals, crystal, notes, options, remarks)
    of_opening = Remarks()
    of_opening.extend(remarks)
    try:
        return reconstruct_scans(signals, crystal, notes, options, remarks)
    except UnindexedError as refusal:
        if not notes.orient_images:
            raise ValueError(f"{refusal} {ASK_FOR_NOTES}") from None
        remarks.clear()
        remarks.extend(of_opening)
        remarks.add(f"The scans are summed to images. {refusal}", CalibrationWarning)
        return _reconstruct_as_images(signals, crystal, notes, options, remarks)


def _reconstruct_as_images(
    signals: list[Any], crystal: Crystal, notes: OperatorNotes, options: Options, remarks: Remarks
) -> DislocationNetwork:
    with remarks.of(), announce("Reading the images", options.show_progressbar):
        if options.microscope is not None:
            notes = replace(notes, **reuse_calibration(options.microscope, signals[0], notes))
        return reconstruct_images(signals, crystal, notes, options)
