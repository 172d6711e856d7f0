"""The receipt in a job's folder: what its results were made from, and their key figures."""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Sequence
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


def missing_files(job: Job) -> list[str]:
    """Return the names of the settings of a job whose files are not there."""
    from hyperspy_stereo.files.companions import files_behind

    paths = {name: value for name, value in vars(job).items() if isinstance(value, Path)}
    return [name for name, path in paths.items() if not path.exists() and not files_behind(path)]


def earlier_summary(
    folder: Path, signature: dict[str, str], missing: Sequence[str] = ()
) -> dict[str, Any] | None:
    """Return the key figures in a folder, if it has all results of a job with this signature.

    Of `missing` files only the names are compared, and then any version will do: the job could not
    be run again.
    """

    def comparable(job: dict[str, str]) -> dict[str, str]:
        names = {name: job.get(name, "").rpartition(", ")[0] for name in missing}
        return job | names | ({"version": ""} if missing else {})

    try:
        receipt = json.loads((folder / RECEIPT).read_text(encoding="utf-8"))
        is_whole = all((folder / name).is_file() for name in RESULT_FILES)
        is_same = comparable(receipt["job"]) == comparable(signature)
        return receipt["summary"] if is_whole and is_same else None
    except OSError, ValueError, KeyError, TypeError, AttributeError:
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
