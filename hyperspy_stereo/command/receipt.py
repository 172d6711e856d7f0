"""The receipt in a job's folder: what its results were made from, and their key figures."""

from __future__ import annotations

import hashlib
import json
import os
from pathlib import Path
from typing import Any

from hyperspy_stereo._version import __version__
from hyperspy_stereo.command.job import Job
from hyperspy_stereo.command.outputs import RECEIPT, RESULT_FILES
from hyperspy_stereo.files.writing import write_file


def signature_of(job: Job, folder: Path) -> dict[str, str]:
    """Return all that the results in `folder` depend on: version, settings and files."""
    signature = {"version": __version__}
    for name, value in vars(job).items():
        if isinstance(value, Path):
            signature[name] = f"{_seen_from(folder, value)}, {_digest(value)}"
        elif value is not None:
            signature[name] = str(value)
    return signature


def write_receipt(folder: Path, signature: dict[str, str], summary: dict[str, Any]) -> None:
    """Mark a folder as finished."""
    write_file(folder / RECEIPT, json.dumps({"job": signature, "summary": summary}, indent=1))


def earlier_summary(folder: Path, signature: dict[str, str]) -> dict[str, Any] | None:
    """Return the key figures in a folder, if it has all results of a job with this signature."""
    try:
        receipt = json.loads((folder / RECEIPT).read_text(encoding="utf-8"))
        is_whole = all((folder / name).is_file() for name in RESULT_FILES)
        return receipt["summary"] if is_whole and receipt["job"] == signature else None
    except (OSError, ValueError, KeyError, TypeError):
        return None


def _seen_from(folder: Path, path: Path) -> str:
    """Return a relative path, so that data and results can be moved together."""
    try:
        return Path(os.path.relpath(path, folder)).as_posix()
    except ValueError:  # on another drive of Windows
        return path.as_posix()


def _digest(name: Path) -> str:
    from hyperspy_stereo.files.companions import files_behind, fingerprint

    states = [f"{_seen_from(name.parent, file)} {fingerprint(file)}" for file in files_behind(name)]
    return hashlib.sha256(os.fsencode("\n".join(states))).hexdigest()
