"""Files that results are written to and read from, checked before anything is done."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from hyperspy_stereo.files.truncation import ADVICE, describe_truncation

# No fault of the file. On damage, zipfile, NumPy and the parsers raise some twenty other kinds.
NOT_DAMAGE = (
    FileNotFoundError,
    PermissionError,
    IsADirectoryError,
    MemoryError,
    ImportError,
    Warning,
)


class NewerFormatError(ValueError):
    """A file was written by a newer version of this package."""


def cache_folder() -> Path:
    """Return the folder of examples and studies: ``$HYPERSPY_STEREO_CACHE``, or the user's."""
    import pooch

    folder = os.environ.get("HYPERSPY_STEREO_CACHE")
    return Path(folder).expanduser() if folder else Path(pooch.os_cache("hyperspy_stereo"))


def path_to_write(
    path: str | Path, suffixes: tuple[str, ...], overwrite: bool = True
) -> tuple[Path, str]:
    """Return a path that can be written, and its suffix."""
    path = Path(path)
    suffix = _suffix(path, suffixes)
    if path.exists() and not overwrite:
        raise FileExistsError(f"{path} exists; give overwrite=True or another name.")
    return path, suffix


def path_to_read(path: str | Path, suffixes: tuple[str, ...]) -> tuple[Path, str]:
    """Return the path of a file that is there, and its suffix; errors as `path_to_write`."""
    path = Path(path)
    suffix = _suffix(path, suffixes)
    if not path.exists():
        raise FileNotFoundError(f"There is no file {path}.")
    return path, suffix


@contextmanager
def whole_file(path: Path, what: str) -> Iterator[None]:
    """Turn any failure to read a file inside this context into an error that names it."""
    try:
        yield
    except NewerFormatError as error:
        raise NewerFormatError(f"{path.name} {error}") from None
    except NOT_DAMAGE:
        raise
    except Exception as error:
        fact = f"{path.name} is not a whole {what}"
        if cause := describe_truncation(path, error):
            raise ValueError(f"{fact}: {cause}.") from error
        is_explained = type(error) is ValueError  # as this package's own readers raise it
        guess = "" if is_explained else f" If it was cut short or damaged, {ADVICE}."
        raise ValueError(f"{fact} ({type(error).__name__}: {error}).{guess}") from error


def check_format(metadata: Mapping[str, Any], form: str, version: int) -> None:
    """Refuse metadata of another format or of a newer version, before anything else is read."""
    if metadata.get("format") != form:
        raise KeyError("format")
    if metadata["version"] > version:
        raise NewerFormatError(
            f"was written by a newer version of hyperspy_stereo (form {metadata['version']}; this "
            f"one reads up to {version}): update hyperspy_stereo."
        )


def _suffix(path: Path, allowed: tuple[str, ...]) -> str:
    suffix = path.suffix.lower()
    if suffix not in allowed:
        raise ValueError(
            f"The suffix gives the format: {', '.join(allowed)}; {path.name!r} was given."
        )
    return suffix
