"""The record of how a result was made: plain values that any of its files can hold."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo._version import __version__
from hyperspy_stereo.runtime.doubt_records import doubts_in, write_record
from hyperspy_stereo.runtime.doubts import Doubt

if TYPE_CHECKING:
    from hyperspy_stereo.geometry.rescaling import Rescaling

SOURCES = "Stereo.sources"
CONVERGENCE_ANGLE = "Acquisition_instrument.TEM.convergence_angle"
# Entries of a record that follow a corrected calibration. Lengths are in the unit of the result.
LATERAL_LENGTHS = (
    "Stereo.Reconstruction.min_length",
    "Stereo.Detection.diameter",
    "Stereo.Detection.found_diameter",
)
DEPTHS = (
    "Stereo.defocus",
    "Stereo.Reconstruction.depth_range",
    "Stereo.Reconstruction.thickness",
    "Stereo.Reconstruction.thickness_error",
    "Stereo.Reconstruction.foil_middle",
    "Stereo.Reconstruction.face_distance",
    "Stereo.Reconstruction.face_distance_error",
)
ANGLES = (
    "Stereo.angle",
    "Stereo.incidence",
    "Stereo.Detection.seen_from",
    "Stereo.Detector.incidence",
    "Stereo.Disc.mrad_per_px",
)
MAX_NAMED_FILES = 8
MAX_RECORDED_VALUES = 16  # larger arrays are data, not settings
NOT_SETTINGS = (
    "Bragg",
    "structure",
    "Cores",
    "Volume",
    "Apertures",
    "Centres",
    "Particles",
    "Table",
    "Warnings",
    "Doubts",
    "contours",
    "images",
    "boundary",
    "removed",
    "causes",
)

BEAM_ENERGY = "Acquisition_instrument.TEM.beam_energy"


class WithProvenance:
    """Base of results that know where they come from."""

    # Plain values until somebody asks for the tree, which takes HyperSpy's import.
    _provenance: Any = None

    @property
    def metadata(self) -> Any:
        """Source files, calibrations, settings, weights, edits, warnings and version, as a tree."""
        from hyperspy.misc.utils import DictionaryTreeBrowser

        if not isinstance(self._provenance, DictionaryTreeBrowser):
            self._provenance = DictionaryTreeBrowser(self.provenance)
        return self._provenance

    @property
    def provenance(self) -> dict[str, Any]:
        """A copy of :attr:`metadata` as plain values; assigning to it replaces the record."""
        if hasattr(self._provenance, "as_dictionary"):
            return plain(self._provenance.as_dictionary(), max_values=np.inf)
        return deepcopy(self._provenance) or {"Stereo": {"version": __version__}}

    @provenance.setter
    def provenance(self, record: dict[str, Any]) -> None:
        self._provenance = record

    def note(self, **entries: Any) -> None:
        """Set entries below ``metadata.Stereo``."""
        record = self.provenance
        record.setdefault("Stereo", {}).update(plain(entries, max_values=np.inf))
        self.provenance = record

    def note_edit(self, edit: str) -> None:
        """Append a change to ``metadata.Stereo.edits``."""
        self.note(edits=[*self.provenance.get("Stereo", {}).get("edits", []), edit])

    def __getstate__(self) -> dict[str, Any]:
        """Copies and pickles get a record of their own."""
        return {**vars(self), "_provenance": self.provenance}


def stereo_entry(result: WithProvenance, *keys: str, default: Any = None) -> Any:
    """Return one entry below ``metadata.Stereo``, without the cost of copying the record."""
    node = result._provenance
    for key in ("Stereo", *keys):
        if node is None or key not in node:
            return default
        node = node[key]
    return node


def record_from_text(text: str | None) -> dict[str, Any]:
    """Return the record that a file keeps as one JSON string; the oldest files have none."""
    return json.loads(text) if text else {"Stereo": {"version": "before 0.2.0"}}


def is_from_light_field(stereo: Mapping[str, Any]) -> bool:
    """Return whether a ``Stereo`` record is of lines traced in a light field, and not matched."""
    return stereo.get("Detection", {}).get("method") == "light field"


def record_of(
    metadata: Any, settings: Mapping[str, Any], new_doubts: Iterable[Doubt] = ()
) -> dict[str, Any]:
    """Return the record of a result from the `metadata` of the signal that it was made from."""
    tree = {}
    for branch in ("General", "Acquisition_instrument", "Sample", "Stereo"):
        if metadata.has_item(branch):
            tree[branch] = plain(metadata.get_item(branch))
    tree.get("General", {}).pop("FileIO", None)  # times of loading: equal runs give equal files
    tree.setdefault("Stereo", {}).update(
        version=__version__,
        sources=source_files(metadata),
        Reconstruction=plain(settings),
    )
    write_record(tree["Stereo"], [*doubts_in(metadata), *new_doubts])
    return tree


def note_rescaling(result: WithProvenance, change: Rescaling) -> None:
    """Convert the lengths and angles in the record of a result, and list the change as an edit."""
    record, before, after = result.provenance, change.before, change.after
    factors = dict.fromkeys(LATERAL_LENGTHS, change.lateral) | dict.fromkeys(DEPTHS, change.axial)
    for name in ("Refinement.thickness_nm", "Series.thickness_nm", "Series.thickness_error_nm"):
        factors[f"Stereo.{name}"] = change.axial / change.given
    factors["Stereo.Series.pixel_size_nm"] = change.lateral_nm
    for fit in ("Refinement", "Series"):
        factors[f"Stereo.{fit}.foil_slope"] = change.axial / change.lateral
    changes = []
    if (before.pixel_size, before.units) != (after.pixel_size, after.units):
        changes.append(
            f"pixel size from {before.pixel_size:.4g} {before.units} to {after.pixel_size:.4g} "
            f"{after.units}"
        )
    if change.changes_angle:
        old, new = change.angles
        factors |= dict.fromkeys(ANGLES, new / old)
        changes.append(f"stereo angle from {old:.3g}° to {new:.3g}°")
        if "Disc" in record.get("Stereo", {}):  # the rim of the disc gave the views their angles
            factors[CONVERGENCE_ANGLE] = new / old
            changes.append("the convergence angle in proportion")
    for name, factor in factors.items():
        *branches, leaf = name.split(".")
        node = record
        for branch in branches:
            node = node.get(branch, {})
        if isinstance(node.get(leaf), int | float | list):  # not None, nor "auto"
            node[leaf] = np.multiply(node[leaf], factor).tolist()
    result.provenance = record
    result.note_edit(f"rescale: {', '.join(changes) or 'no change'}")


def name_sources(signal: Any, paths: Sequence[Path]) -> None:
    """Write the names of the files of a signal to its metadata; a long series by its ends."""
    names = [path.name for path in paths]
    if len(names) > MAX_NAMED_FILES:
        names = [f"{names[0]} to {names[-1]} ({len(names)} files)"]
    signal.metadata.set_item(SOURCES, "\n".join(names))


def sources_of(signal: Any) -> list[str]:
    """Return the names of the files of a signal, also where only HyperSpy's loader knows them."""
    loaded = signal.tmp_parameters
    if (names := source_files(signal.metadata)) or not loaded.has_item("extension"):
        return names
    return [f"{loaded.filename}.{loaded.extension.lstrip('.')}"]


def source_files(metadata: Any) -> list[str]:
    """Return the names of the files that a signal was made from, as far as it knows them."""
    names = metadata.get_item(SOURCES) or metadata.get_item("General.original_filename") or ""
    return str(names).splitlines()


def plain(value: Any, max_values: float = MAX_RECORDED_VALUES) -> Any:
    """Return a value as JSON can write it; large arrays and signals are left out of trees."""
    if hasattr(value, "get_item"):  # a tree of HyperSpy's, whose signals are not to be copied
        value = {name: value[name] for name in value.keys()}  # noqa: SIM118 (it iterates items)
    if isinstance(value, Mapping):
        return {
            str(name): plain(entry, max_values)
            for name, entry in value.items()
            if name not in NOT_SETTINGS and _size(entry) <= max_values
        }
    if isinstance(value, np.ndarray | np.generic):
        value = value.tolist()
    if isinstance(value, list | tuple):
        return [plain(entry, max_values) for entry in value]
    if isinstance(value, float) and not np.isfinite(value):
        return None
    if isinstance(value, Path):
        return value.name
    return value if isinstance(value, str | int | float | None) else str(value)


def _size(value: Any) -> float:
    if hasattr(value, "axes_manager"):
        return np.inf
    if isinstance(value, np.ndarray):
        return value.size
    return len(value) if isinstance(value, list | tuple) else 1


def variable_name(value: Any, default: str) -> str:
    """The name of a value in the notebook, for code that repeats its steps."""
    from IPython import get_ipython  # slow to import

    names = getattr(get_ipython(), "user_ns", {})
    if names.get(default) is value:
        return default
    known = (name for name, other in names.items() if other is value and name[0] != "_")
    return next(known, default)


def as_code(value: Any, name: str) -> str:
    """Return an argument as code that runs in a notebook which has imported HyperSpy as hs."""
    if type(value).__module__ == "hyperspy.roi":
        numbers = ", ".join(f"{key}={each!r}" for key, each in plain(value.parameters).items())
        return f"hs.roi.{type(value).__name__}({numbers})"
    if hasattr(value, "magnitude"):
        return repr(str(value))
    return variable_name(value, name) if hasattr(value, "data") and np.ndim(value) else repr(value)
