"""The file beside some images that says where their corrections are, for all later studies."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from hyperspy_stereo.files.paths import cache_folder, check_format, whole_file
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.image.fingerprint import digest_of

NAME = "where_corrections_are.json"
FORMAT, VERSION = "hyperspy_stereo places of corrections", 1
type Memo = dict[str, list[str]]  # by the name of an image, the paths from its folder


def list_remembered(file: Path, part: str) -> tuple[Path, ...]:
    """Return the files that may have corrections of one `part` of an image's file."""
    paths = _read_memo(file.parent).get(f"{file.name} {part}".strip(), [])
    return tuple((file.parent.resolve() / path).resolve() for path in paths)


def remember(corrections: Mapping[tuple[Path, str], Sequence[Path]]) -> None:
    """Record the files of corrections of some images, each given by its file and its part."""
    memos: dict[Path, Memo] = {}
    for (file, part), paths in corrections.items():
        memo = memos.setdefault(file.parent, {})
        memo[f"{file.name} {part}".strip()] = [_as_relative(path, file.parent) for path in paths]
    for folder, memo in memos.items():
        content = {"format": FORMAT, "version": VERSION, "images": _read_memo(folder) | memo}
        raw = json.dumps(content, indent=1).encode()
        beside, in_cache = _list_places(folder)
        try:
            write_file(beside, raw)
        except OSError, ValueError:  # as on the share of a microscope
            in_cache.parent.mkdir(parents=True, exist_ok=True)
            write_file(in_cache, raw)
        else:
            with suppress(OSError):
                in_cache.unlink()


def _list_places(folder: Path) -> tuple[Path, Path]:
    return folder / NAME, cache_folder() / "corrections" / f"{digest_of([folder.resolve()])}.json"


def _read_memo(folder: Path) -> Memo:
    memo: Memo = {}
    for path in filter(os.path.isfile, _list_places(folder)):
        with whole_file(path, "list of corrections"):
            memo |= _parse(path.read_bytes())
    return memo


@lru_cache(maxsize=4)  # all images of a folder ask for the same
def _parse(raw: bytes) -> Memo:
    content = json.loads(raw)
    check_format(content, FORMAT, VERSION)
    return dict(content["images"])


def _as_relative(path: Path, folder: Path) -> str:
    """A project can then be moved or copied as a whole."""
    with suppress(ValueError):  # on another drive of Windows
        path = Path(os.path.relpath(path, folder.resolve()))
    return path.as_posix()
