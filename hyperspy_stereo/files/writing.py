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


def check_writable(path: str | os.PathLike, makes_folder: bool = False) -> None:
    """Refuse a path that cannot be written; its folder may be missing if the caller makes it."""
    target = Path(path).resolve()
    folder = target.parent
    while makes_folder and not folder.exists() and folder != folder.parent:
        folder = folder.parent
    if folder.is_file():
        raise NotADirectoryError(f"{folder} is a file, and no folder: give another path.")
    if not folder.is_dir():
        raise FileNotFoundError(
            f"There is no folder {str(folder)!r}; create it, for example with "
            "pathlib.Path(...).mkdir(parents=True), and save again."
        )
    if not os.access(folder, os.W_OK):
        raise PermissionError(errno.EACCES, "The folder is write-protected", str(folder))
    if target.exists() and not os.access(target, os.W_OK):  # renaming would not ask
        raise PermissionError(errno.EACCES, "The file is write-protected", str(path))


@contextmanager
def replacing(path: str | os.PathLike) -> Iterator[Path]:
    """Yield a path to write to; what is there at the end takes the place of `path`.

    It has the same name, in a hidden folder next to `path`. It may become a folder, and files that
    are written beside it are moved too. After an error nothing has changed.
    """
    check_writable(path)
    name, target = Path(path).name, Path(path).resolve()  # a link stays a link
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
