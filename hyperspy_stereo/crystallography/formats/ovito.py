"""OVITO's Crystal Analysis files, ``.ca``: polylines in ångström with vectors in lattice units."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.structure import PRESETS
from hyperspy_stereo.crystallography.formats.lattice import (
    description_lines,
    enclosing_box,
    nanometres_per_unit,
    network_of,
    numbers,
    read_description,
)
from hyperspy_stereo.lines.record.signs import describe_open_signs, describe_signs
from hyperspy_stereo.lines.series.open_signs import lines_with_open_sign, vectors_up_to_sign
from hyperspy_stereo.runtime.units import METRES

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines, LineSet

ANGSTROM_PER_NM = 10.0
SIGN = -1  # OVITO's Burgers circuit runs the other way round
# The presets that have the slip systems of the structures which OVITO names.
STRUCTURE_PRESETS = {"fcc": "ni", "bcc": "fe", "diamond": "si"}
FAMILY_COLOURS = ("0 0.45 0.7", "0 0.62 0.45", "0.9 0.62 0", "0.8 0.47 0.65")


def ca_text(network: LineSet) -> str:
    """Return the text of a file. Lines of unknown vector get 0, which OVITO counts as "other".

    A vector that is given as ±b gets its likelier sign, so that OVITO shows its family.
    """
    points = network.points * nanometres_per_unit(network, ".ca") * ANGSTROM_PER_NM
    vectors = np.nan_to_num(vectors_up_to_sign(network))
    # Each piece has one vector; a line that passes a junction has several.
    pieces = []
    for line in network.split_by_line(np.arange(len(points))):
        changes = 1 + np.flatnonzero(np.diff(vectors[line[:-1]], axis=0).any(axis=1))
        cuts = [0, *changes, len(line) - 1]
        pieces += [line[start : stop + 1] for start, stop in pairwise(cuts) if stop > start]

    frame = network.crystal_frame or CrystalFrame("unknown", np.eye(3) / ANGSTROM_PER_NM)
    low, high = enclosing_box(points)
    line_numbers = [int(network.line_index[piece[0]]) for piece in pieces]
    rows = [
        "CA_FILE_VERSION 6",
        "CA_LIB_VERSION 0.0.0",
        f"METADATA In Angstrom. {describe_signs(network)}",
        "METADATA Vectors are in OVITO's convention: -b, opposite to those of the tables.",
    ]
    entries = {"lines": line_numbers}
    if sentences := describe_open_signs(network, "They are written with their likelier sign."):
        rows.append(f"METADATA {' '.join(sentences)}")
        entries["open_signs"] = lines_with_open_sign(network)
    rows += description_lines(network, "METADATA", **entries)
    rows += _structure(frame, vectors)
    rows += [f"SIMULATION_CELL_ORIGIN {numbers(low)}", "SIMULATION_CELL_MATRIX"]
    rows += [*map(numbers, np.diag(high - low)), "PBC_FLAGS 0 0 0"]
    rows += ["CLUSTERS 1", "CLUSTER 1", "CLUSTER_STRUCTURE 1", "CLUSTER_ORIENTATION"]
    rows += [*map(numbers, ANGSTROM_PER_NM * frame.cell.T), "CLUSTER_SIZE 1", "END_CLUSTER"]
    rows += ["CLUSTER_TRANSITIONS 0", f"DISLOCATIONS {len(pieces)}"]
    for number, piece in enumerate(pieces):
        rows += [str(number), numbers(SIGN * vectors[piece[0]]), "1", str(len(piece))]
        rows += map(numbers, points[piece])
    return "\n".join(rows) + "\n"


def _structure(frame: CrystalFrame, vectors: np.ndarray) -> list[str]:
    """Return the lattice with its families of vectors, as OVITO's cubic symmetry groups them."""
    families = np.unique(np.sort(np.abs(vectors[vectors.any(axis=1)]))[:, ::-1], axis=0)
    name = "_".join(frame.name.encode("ascii", "ignore").decode().split()) or "crystal"
    rows = ["STRUCTURE_TYPES 1", "STRUCTURE_TYPE 1", f"NAME {name}", f"FULL_NAME {name}"]
    rows += ["TYPE LATTICE", "COLOR 0.4 1 0.4", f"BURGERS_VECTOR_FAMILIES {len(families) + 1}"]
    rows += ["BURGERS_VECTOR_FAMILY ID 0", "Other", "0 0 0", "0.6 0.6 0.6"]
    for number, family in enumerate(families):
        label = frame.vector_label(family).replace("[", "<").replace("]", ">")
        colour = FAMILY_COLOURS[number % len(FAMILY_COLOURS)]
        rows += [f"BURGERS_VECTOR_FAMILY ID {number + 1}", label, numbers(family), colour]
    return [*rows, "END_STRUCTURE_TYPE"]


def _name_structure(header: list[str], cluster: int) -> str:
    """Return the structure of the cluster with an index, such as "fcc"; "" if it is not stated."""

    def values_of(key: str) -> list[str]:
        return [row.split()[1].lower() for row in header if row.startswith(f"{key} ")]

    names = dict(zip(values_of("STRUCTURE_TYPE"), values_of("NAME"), strict=False))
    structures = values_of("CLUSTER_STRUCTURE")
    return names.get(structures[cluster], "") if cluster < len(structures) else ""


def read_ca(cls: type[AnyLines], text: str) -> AnyLines:
    """Return the network of a file's first frame, with all vectors in the lattice of one grain."""
    rows = [row.strip() for row in text.splitlines() if row.strip()]
    if not rows[0].startswith("CA_FILE_VERSION") or not text.endswith(("\n", "\r")):
        raise ValueError("it does not begin with CA_FILE_VERSION, or was cut short")
    start = next(n for n, row in enumerate(rows) if row.startswith("DISLOCATIONS "))
    description, frame = read_description(rows[:start])
    cells = [
        np.loadtxt(rows[n + 1 : n + 4]).T / ANGSTROM_PER_NM
        for n, row in enumerate(rows[:start])
        if row == "CLUSTER_ORIENTATION"
    ]
    body, pieces, reference = iter(rows[start + 1 :]), [], None
    for _ in range(int(rows[start].split()[1])):
        next(body)  # its number
        uvw = SIGN * np.array(next(body).split(), float)
        cluster = int(next(body)) - 1
        reference = cluster if reference is None else reference
        points = np.array([next(body).split()[:3] for _ in range(int(next(body)))], float)
        vector = np.linalg.solve(cells[reference].T, uvw @ cells[cluster])
        pieces.append(np.column_stack([points, np.tile(vector, (len(points), 1))]))

    lines: list[np.ndarray] = []
    line_numbers = description.get("lines", range(len(pieces)))
    for number, piece in enumerate(pieces):
        if line_numbers[number] in description.get("open_signs", []):
            piece[:, 3:] = 0  # a network holds only vectors whose sign was decided
        if number and line_numbers[number] == line_numbers[number - 1]:
            piece = np.vstack([lines.pop()[:-1], piece])
        lines.append(piece)
    units = description.get("units", "nm")
    for line in lines:
        line[:, :3] *= METRES["nm"] / ANGSTROM_PER_NM / METRES[units]
    if not description and reference is not None:
        frame = CrystalFrame("crystal", cells[reference])
        if preset := STRUCTURE_PRESETS.get(_name_structure(rows[:start], reference)):
            frame = frame.with_slip_of(PRESETS[preset])
    return network_of(cls, lines, frame, units=units, pixel_size=description.get("pixel_size", 0.1))
