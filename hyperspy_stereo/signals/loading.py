"""Loads a file of a scan or of images, and says what to do where a file cannot be used as it is."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np
from hyperspy.signals import LazySignal2D, Signal2D

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.axes import (
    is_reciprocal,
    patterns_first,
    pixel_along,
    restore_pixel_sizes,
)
from hyperspy_stereo.files.companions import list_files
from hyperspy_stereo.files.kinds import contains_plain_arrays
from hyperspy_stereo.files.merlin import load_mib
from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.files.readers.hyperspy_readers import (
    PICTURES,
    SCAN_TYPE,
    SeveralDataSetsError,
    read_signal,
    reshape_scan,
    stack_quadrants,
)
from hyperspy_stereo.runtime.doubt_records import records_doubts
from hyperspy_stereo.runtime.provenance import name_sources, source_files
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.signals.saving import SafeSaving

MAX_COMPARED_FILES = 100  # more files whose first has no pixel size are patterns or frames
# Arguments of HyperSpy's reader for Merlin files that are served without it.
MIB_ARGUMENTS = {"first_frame", "last_frame", "chunks"}
RESULT_SUFFIXES = (".csv", ".vtp", ".npz", ".xyz", ".ca", ".data", ".json", ".safetensors", ".html")


@records_doubts("load")
def load(
    filename: str | Path | Sequence[str | Path],
    navigation_shape: Sequence[int] | None = None,
    lazy: bool = True,
    **reader_arguments: object,
):
    """Load a 4D-STEM scan, patterns or images through HyperSpy, or a result that was saved.

    ``hyperspy.api.load`` works as well; this adds the checks that its readers leave out.

    Parameters
    ----------
    filename : str or Path, or a sequence of them
        A ``.mib``, ``.dm3``, ``.dm4``, ``.blo``, ``.emd``, ``.tvips``, ``.hspy``, ``.zspy`` or any
        other file that HyperSpy reads, a file of an EMPAD or of a Dectris camera, or an ``.h5`` or
        ``.npz`` with a 4D array. Several files, or a name with wildcards, are one series or scan,
        with one image or pattern in each file.
    navigation_shape : (int, int), optional
        Columns and rows of the scan, for files that hold only a series of patterns.
    lazy : bool
        Leave the data on disk until they are needed, where the format allows it.
    **reader_arguments
        Passed to ``hyperspy.api.load``, for example ``file_format="..."`` where several fit
        (``reader`` does the same). ``first_frame`` and ``last_frame`` take a part of a ``.mib``,
        and ``dataset_path`` one of the arrays of an ``.h5``.

    Returns
    -------
    Diffraction4DStereo
        For scans and for series of ``.mib`` and ``.tvips`` patterns, with the seams between the
        chips of a detector, or its masked pixels, in ``metadata.Stereo.dead_pixels``.
    Micrograph
        For one image, unless its axes are those of a diffraction pattern.
    hyperspy.api.signals.Signal2D
        For series of images, ready for
        :meth:`StereoPair.from_images <hyperspy_stereo.StereoPair.from_images>`. Of a Velox file
        with the segments of a detector, the stack of these, for ``from_segments``: the quadrants
        from A to D, or the inner ring before the outer one.
    object
        For a file of this package, what was saved: views, a map, a network, a cloud, a g(r) or the
        weights of a score.
    list
        For several results, and for images that differ in their pixel size: what each file gives.

    Raises
    ------
    ValueError
        If the file is raw, truncated, damaged, of an unknown kind, a folder, holds spectra or
        several data sets, does not fit `navigation_shape`, or describes data that are not there.
    FileNotFoundError, TypeError, ImportError
        If there is no such file, or its reader does not know an argument or lacks a package.

    Warns
    -----
    UserWarning
        If a file holds frames beyond the positions of its scan, which are left out, or if a scan
        was stopped, of which the whole rows are loaded.

    Examples
    --------
    >>> s = load("scan.mib", navigation_shape=(256, 256))  # doctest: +SKIP
    >>> s = load("pattern_*.tif", navigation_shape=(64, 48))  # doctest: +SKIP
    """
    paths = list_files(filename)
    if len(paths) > 1 and navigation_shape is None and _are_separate(paths, reader_arguments):
        return [load(path, None, lazy, **reader_arguments) for path in paths]
    try:
        loaded = _load(paths, navigation_shape, lazy, reader_arguments)
    except SeveralDataSetsError as several:
        loaded = stack_quadrants(several.signals) if len(paths) == 1 else None
        if loaded is None:
            raise
    if _is_micrograph(loaded):
        loaded.set_signal_type("Micrograph")
    return _with_sources(loaded, paths)


@records_doubts("load")
def load_as_stored(path: Path, navigation_shape: Sequence[int] | None, lazy: bool = True) -> Any:
    """Do as `load`, but choose none of the images of a segmented detector."""
    paths = list_files(path)
    return _with_sources(_load(paths, navigation_shape, lazy, {}), paths)


def _is_micrograph(loaded: Any) -> bool:
    is_plain_image = type(loaded) in (Signal2D, LazySignal2D) and loaded.data.ndim == 2
    return is_plain_image and not is_reciprocal(loaded.axes_manager.signal_axes[0])


def _are_separate(paths: list[Path], reader_arguments: dict) -> bool:
    """Return whether files contain results, or images that differ in their pixel size."""
    first = paths[0]
    if first.suffix.lower() in RESULT_SUFFIXES:
        return not contains_plain_arrays(first)
    if first.suffix.lower() in {".mib", *PICTURES}:  # which state no pixel size
        return False

    def read_pixel(path: Path) -> list[float]:
        axes = _load([path], None, True, reader_arguments).axes_manager.signal_axes
        return [size * METRES.get(unit, 0.0) for size, unit in map(pixel_along, axes)]

    pixel = read_pixel(first)
    if not any(pixel) and len(paths) > MAX_COMPARED_FILES:
        return False
    return not all(np.allclose(read_pixel(path), pixel, 1e-3, 0) for path in paths[1:])


def _with_sources(loaded: Any, paths: list[Path]) -> Any:
    """Give what was loaded the names of its files."""
    if hasattr(loaded, "axes_manager") and (len(paths) > 1 or not source_files(loaded.metadata)):
        name_sources(loaded, paths)
    return loaded


def _load(
    paths: list[Path], navigation_shape: Sequence[int] | None, lazy: bool, reader_arguments: dict
):
    """Return what some files contain; the arguments are those of `load`."""
    path, shape = paths[0], None
    if navigation_shape is not None:
        sides = np.atleast_1d(navigation_shape).tolist()
        if len(sides) != 2 or not all(isinstance(n, int) and n > 0 for n in sides):
            raise ValueError(
                "navigation_shape must be (columns, rows), two whole numbers above 0, got "
                f"{navigation_shape!r}."
            )
        shape = (sides[0], sides[1])
    is_result = path.suffix.lower() in RESULT_SUFFIXES and not reader_arguments
    if len(paths) == 1 and is_result and not contains_plain_arrays(path):
        return load_result_file(path)
    if {p.suffix.lower() for p in paths} == {".mib"} and set(reader_arguments) <= MIB_ARGUMENTS:
        return load_mib(paths, shape, lazy, **reader_arguments)  # type: ignore[arg-type]
    signal, shape = read_signal(paths, shape, lazy, reader_arguments)
    if isinstance(signal, SafeSaving) and signal._signal_type != SCAN_TYPE and shape is None:
        return signal
    restore_pixel_sizes(signal)
    if patterns_first(signal):
        signal = signal.T
    axes = signal.axes_manager
    if shape is not None and axes.navigation_shape != shape:
        signal = reshape_scan(signal, shape, path)
    of_patterns = path.suffix.lower() in (".mib", ".tvips", ".blo")
    if signal.axes_manager.navigation_dimension >= (1 if of_patterns else 2):
        signal.set_signal_type(SCAN_TYPE)
    return signal


def load_result_file(path: Path) -> Any:
    """Return the network, cloud, g(r) or weights in a file with one of `RESULT_SUFFIXES`."""
    from hyperspy_stereo.particles import cloud_files
    from hyperspy_stereo.particles.cloud import ParticleCloud
    from hyperspy_stereo.particles.distribution import distribution_file
    from hyperspy_stereo.particles.distribution.radial_distribution import RadialDistribution
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.results.projected import ProjectedLines

    suffix = path.suffix.lower()
    if suffix == ".html":
        raise ValueError(
            f"{path.name} is a page to look at: open it in a browser. To load a result again, keep "
            'it by save("name.vtp").'
        )
    if suffix == ".safetensors" or (suffix == ".json" and _describes_weights(path)):
        raise ValueError(
            f"{path.name} belongs to the weights of a neural network: give them to the step that "
            f"uses them, detect_dislocations(weights={path.with_suffix('.safetensors').name!r})."
        )
    if suffix == ".json":
        from hyperspy_stereo.topology.weights import load_weights

        return load_weights(path)
    if kinds.PROJECTED_LINES.is_in(path):
        return ProjectedLines.load(path)
    description = _description(path)
    if suffix == ".xyz" or cloud_files.FORMAT in description:
        return ParticleCloud.load(path)
    if description.startswith(distribution_file.START) or distribution_file.FORMAT in description:
        return distribution_file.load_distribution(RadialDistribution, path)
    return DislocationNetwork.load(path)


def _describes_weights(path: Path) -> bool:
    return path.with_suffix(".safetensors").exists()


def _description(path: Path) -> str:
    """Return what a ``.csv`` or ``.vtp`` file says of its format; of others, nothing."""
    from hyperspy_stereo.files.text_table import decoded
    from hyperspy_stereo.files.vtp import read_document, read_metadata

    with whole_file(path, "file of a result"):
        if path.suffix.lower() == ".vtp":
            return str(json.loads(read_metadata(read_document(path)))["format"])
        if path.suffix.lower() == ".csv":
            return decoded(path.read_bytes())
    return ""
