"""From a folder of micrographs to a `Study`."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from hyperspy_stereo.files.paths import cache_folder
from hyperspy_stereo.series.study.corrections import find_corrections
from hyperspy_stereo.series.study.images import Measurer
from hyperspy_stereo.series.study.notes import list_entries
from hyperspy_stereo.series.study.result import Study

if TYPE_CHECKING:
    import pandas as pd


def measure_study(
    images: str | os.PathLike | pd.DataFrame,
    *,
    thickness: Any = None,
    thickness_error: Any = None,
    crystal: Any = None,
    corrections: str | os.PathLike | Literal[False] | None = None,
    detection: Mapping[str, Any] | None = None,
    cache: str | os.PathLike | None = None,
    show_progressbar: bool | None = None,
) -> Study:
    """Measure the dislocation densities of several specimens, from their micrographs.

    An image that fails is listed with its cause, and the others go on. With a client of
    ``dask.distributed``, the images are spread over its workers.

    Parameters
    ----------
    images : path or DataFrame
        A folder with ``notes.csv`` or ``notes.xlsx``, or such a table. It has a row for each image,
        with the columns file, specimen and thickness. Thickness error, area, g and pixel size are
        optional; the images of one area count once. In a folder without notes, the subfolders are
        the specimens, and each image is an area.
    thickness, thickness_error : length, or dict of them by the specimen, optional
        For the images that have none in the notes, such as "150 nm". Bare numbers are in nm.
    crystal : str, path or Crystal, optional
        With it and the column g, densities are also corrected for the lines with g·b = 0.
    corrections : path or False, optional
        A further folder with files of the editor or ROIs of ImageJ. Those that :meth:`Study.edit`
        and :meth:`Study.save` were given for these images are always read, unless this is False.
    detection : dict, optional
        Arguments of ``Micrograph.detect_dislocations``, such as ``{"weights": "own.safetensors"}``.
    cache : path, optional
        Folder that keeps the result of each image, so that only new or changed ones are computed.
        By default ``studies`` in the user's cache folder, which may be deleted at any time.
    show_progressbar : bool, optional
        Whether to show a bar after two seconds. By default HyperSpy's preference.

    Returns
    -------
    Study
        With ``specimens()``, ``compare()``, ``plot()``, ``edit()``, ``report()`` and ``save()``.

    Raises
    ------
    ValueError
        If the notes cannot be read; the message names the row and the column. If two specimens
        have the same picture, or a file of ROIs does not tell its image.

    Examples
    --------
    >>> study = measure_study("images")  # doctest: +SKIP
    >>> study.compare("rolled", "annealed")  # doctest: +SKIP
    """
    entries = list_entries(images, thickness, thickness_error, crystal)
    measurer = Measurer(Path(cache or cache_folder() / "studies").absolute(), dict(detection or {}))
    return Study(find_corrections(entries, corrections), measurer, show_progressbar)
