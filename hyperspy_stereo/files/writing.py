"""The one way in which files are written: next to their target, which they replace when whole."""

from __future__ import annotations

import errno
import os
import secrets
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

# On Windows a file cannot be replaced while a virus scanner or a preview has it open.
RETRY_SECONDS = (0.05, 0.15, 0.3, 0.5)


@contextmanager
def replacing(path: str | os.PathLike) -> Iterator[Path]:
    """Yield a path to write to; what is there at the end takes the place of `path`.

    It has the same name, in a hidden folder next to `path`. It may become a folder, and files that
    are written beside it are moved too. After an error nothing has changed.
    """
    name, target = Path(path).name, Path(path).resolve()  # a link stays a link
    if not target.parent.is_dir():
        raise FileNotFoundError(
            f"There is no folder {str(target.parent)!r}; create it, for example with "
            "pathlib.Path(...).mkdir(parents=True), and save again."
        )
    if target.exists() and not os.access(target, os.W_OK):  # renaming would not ask
        raise PermissionError(errno.EACCES, "The file is write-protected", str(path))
    # Not by `tempfile`: on Windows its folders are private, and a file that leaves one stays so.
    folder = target.parent / f".{secrets.token_hex(4)}.part"
    folder.mkdir()
    try:
        staging = folder / "new"
        staging.mkdir()
        yield staging / name
        for written in list(staging.iterdir()):
            destination = target if written.name == name else Path(path).with_name(written.name)
            _move(written, destination, folder / f"old_{written.name}")
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def write_file(path: str | os.PathLike, content: str | bytes) -> Path:
    """Write bytes, or text as UTF-8 with its line ends unchanged on every system."""
    with replacing(path) as temporary:
        temporary.write_bytes(content.encode() if isinstance(content, str) else content)
    return Path(path)


def _move(written: Path, destination: Path, spare: Path) -> None:
    if written.is_file():
        with written.open("rb+") as file:  # some disks report only now that they are full
            os.fsync(file.fileno())
    if destination.exists() and destination.is_dir() == written.is_dir():
        shutil.copymode(destination, written)
    if not (written.is_dir() and destination.is_dir()):
        _rename(written, destination)
        return
    _rename(destination, spare)  # no system replaces a full folder in one step
    try:
        _rename(written, destination)
    except BaseException:
        _rename(spare, destination)
        raise


def _rename(source: Path, destination: Path) -> None:
    for seconds in RETRY_SECONDS:
        try:
            source.replace(destination)
            return
        except PermissionError:
            time.sleep(seconds)
    source.replace(destination)
