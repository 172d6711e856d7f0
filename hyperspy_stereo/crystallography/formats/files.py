"""Write and read a network in the format of a simulation program."""

from __future__ import annotations

from pathlib import Path

from hyperspy_stereo.crystallography.formats.ovito import ca_text, read_ca
from hyperspy_stereo.crystallography.formats.paradis import data_text, read_data
from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.files.text_table import decoded
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.lines.line_set import AnyLines, LineSet


def export_network(network: LineSet, path: Path, suffix: str) -> Path:
    """Write a ``.ca`` or a ``.data`` file."""
    kinds.EXPORTED_LINES.check_target(path)
    return write_file(path, ca_text(network) if suffix == ".ca" else data_text(network))


def import_network(cls: type[AnyLines], path: Path, suffix: str) -> AnyLines:
    """Read a ``.ca`` or a ``.data`` file."""
    read = read_ca if suffix == ".ca" else read_data
    with whole_file(path, "OVITO file" if suffix == ".ca" else "ParaDiS file"):
        return read(cls, decoded(path.read_bytes()))
