"""The files of the lines of one micrograph: an archive of all, and tables."""

from __future__ import annotations

import io
import json
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import check_format, path_to_read, path_to_write, whole_file
from hyperspy_stereo.files.tables import write_csv, write_workbook
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.geometry.polyline import measure_lengths
from hyperspy_stereo.lines.projected.picture import Picture

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.signals.results.projected import ProjectedLines

FORMAT, VERSION = "hyperspy_stereo projected lines", 3
LINES = ("lines", "removed_lines", "unsure_lines")  # version 1 lacks the last
SCALARS = ["area", "thickness", "thickness_error", "units", "removed_causes", "provenance"]
# Version 1 lacks these:
SCALARS += ["hidden_length", "length_error", "dislocation_index", "visible_fraction"]
SCALARS += ["length_errors"]  # from version 3, like the map of the thickness and the loops


def save_lines(result: ProjectedLines, path: str | Path, overwrite: bool) -> Path:
    """See `ProjectedLines.save`."""
    from hyperspy_stereo.lines.projected.imagej import write_overlay_tiff, write_roi_set

    writers = {".npz": write_archive, ".csv": write_table, ".xlsx": _write_sheets}
    writers |= {".zip": write_roi_set, ".tif": write_overlay_tiff, ".tiff": write_overlay_tiff}
    path, suffix = path_to_write(path, tuple(writers), overwrite)
    return writers[suffix](result, path)


def write_archive(result: ProjectedLines, path: Path) -> Path:
    """Write all of a result to a ``.npz`` file."""
    kinds.PROJECTED_LINES.check_target(path)
    description = {"format": FORMAT, "version": VERSION}
    description |= {name: getattr(result, name) for name in SCALARS}
    arrays: dict[str, Any] = {}
    for name in LINES:
        lines = getattr(result, name)
        arrays[name] = np.vstack([np.zeros((0, 2)), *lines])
        arrays[f"sizes_of_{name}"] = np.array([len(line) for line in lines], int)
    if result.loops is not None:
        arrays["loops"] = result.loops
    if result.picture is not None:
        arrays |= {key: each for key, each in result.picture._asdict().items() if each is not None}
    with io.BytesIO() as buffer:
        np.savez_compressed(buffer, metadata=json.dumps(description), **arrays)
        return write_file(path, buffer.getvalue())


def read_archive(path: str | Path, with_picture: bool = True) -> dict[str, Any]:
    """Return the fields of the result in a ``.npz`` file."""
    path, _ = path_to_read(path, (".npz",))
    with whole_file(path, "file of projected lines"), np.load(path) as archive:
        description = json.loads(str(archive["metadata"]))
        check_format(description, FORMAT, VERSION)
        fields = {name: description[name] for name in description.keys() & SCALARS}
        for name in archive.keys() & LINES:
            fields[name] = np.split(archive[name], np.cumsum(archive[f"sizes_of_{name}"]))[:-1]
        fields["loops"] = archive.get("loops")
        if "grey" in archive and with_picture:
            sizes = int(archive["binning"]), float(archive["pixel_size"])
            names = archive.keys() & {"origin", "signs"}
            axes: dict[str, Any] = {name: tuple(archive[name].tolist()) for name in names}
            picture = Picture(archive["grey"], archive["is_valid"], *sizes)
            maps = {name: archive[name] for name in archive.keys() & {"all_pixels", "thickness"}}
            fields["picture"] = picture._replace(**maps, **axes)
        return fields


def write_table(result: ProjectedLines, path: Path) -> Path:
    """Write the table of the lines as ``.csv``, with the figures of the image in each row."""
    kinds.PROJECTED_LINES.check_target(path)
    table = result.table()
    table = table.reindex(range(max(len(table), 1))).assign(**_list_numbers(result), format=FORMAT)
    return write_csv(path, table)


def _write_sheets(result: ProjectedLines, path: Path) -> Path:
    import pandas as pd

    kinds.WORKBOOK.check_target(path)
    files = ", ".join(result.provenance.get("Stereo", {}).get("sources", []))
    images = pd.DataFrame([{"image": files, **_list_numbers(result)}])
    sheets = {"images": images, "lines": result.table()}
    if len(result._ellipses):
        sheets["loops"] = result.small_loops().table.assign(units=result.units)
    return write_workbook(path, sheets, kinds.PICTURE_MARK)


def _list_numbers(result: ProjectedLines) -> dict[str, Any]:
    names = ["area", "total_length", "removed_length", "unsure_length", "hidden_length"]
    if result._has_thickness:
        names += ["thickness", "thickness_error", "density", "density_error", "density_units"]
    if result._has_thickness and np.isfinite(result.visible_fraction):
        names += ["corrected_density", "corrected_density_error"]
    numbers = {name: getattr(result, name) for name in ["units", *names, "is_checked"]}
    if len(result._ellipses):
        loops = result.small_loops()
        numbers["loops"] = len(loops)
        for name in ("number_density", "mean_diameter", "density_without"):
            numbers[name], numbers[f"{name}_error"] = getattr(loops, name)
    return numbers


def tabulate_lines(result: ProjectedLines) -> pd.DataFrame:
    """See `ProjectedLines.table`."""
    import pandas as pd

    lines = [*result.lines, *result.removed_lines]
    middles = np.reshape([line[len(line) // 2] for line in lines], (-1, 2))
    causes = result.removed_causes or ["removed"] * len(result.removed_lines)
    columns = {
        "line": np.arange(len(lines)),
        "length": measure_lengths(lines),
        "x": middles[:, 0],
        "y": middles[:, 1],
        "counted": np.arange(len(lines)) < len(result.lines),
        "cause": [""] * len(result.lines) + causes,
    }
    return pd.DataFrame(columns).assign(units=result.units)
