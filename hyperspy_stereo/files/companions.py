"""All files that stand behind a name: those of a wildcard, headers, and further parts."""

from __future__ import annotations

import glob
import hashlib
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from natsort import natsorted

from hyperspy_stereo.files import merlin
from hyperspy_stereo.files.readers import arina, empad

# A fingerprint reads so many evenly spaced blocks: a whole scan would take minutes.
N_BLOCKS, BLOCK_BYTES = 16, 4096


def matching_files(path: Path) -> list[Path]:
    """Return the files that a name with wildcards stands for, in their order; else the name."""
    if path.exists() or not any(sign in path.name for sign in "*?["):
        return [path]
    return natsorted(path.parent.glob(path.name))


def data_files(header: Path) -> list[Path]:
    """Return the files with the data that a header describes, whether they are there or not."""
    suffix = header.suffix.lower()
    if suffix == ".emi":  # TIA
        series = natsorted(header.parent.glob(f"{glob.escape(header.stem)}_*.ser"))
        return series or [header.with_name(f"{header.stem}_1.ser")]
    if suffix == ".xml":  # EMPAD
        raw = empad.raw_file(header)
        return [] if raw is None else [raw]
    if suffix == ".rpl":  # Ripple
        return [header.with_suffix(".raw")]
    return []


def files_behind(name: Path) -> list[Path]:
    """Return every file that is there and would be read for a name."""
    files = dict.fromkeys(matching_files(name))
    for path in list(files):
        with suppress(OSError, ValueError):  # loading will say what is wrong with it
            files |= dict.fromkeys(_companions(path))
    return [path for path in files if path.is_file()]


def fingerprint(path: Path) -> str:
    """Return size, time and a digest of samples of a file; copies often share the first two."""
    status, digest = path.stat(), hashlib.sha256()
    with path.open("rb") as file:
        for start in range(0, status.st_size, max(status.st_size // N_BLOCKS, BLOCK_BYTES)):
            file.seek(start)
            digest.update(file.read(BLOCK_BYTES))
    return f"{status.st_size} {status.st_mtime_ns} {digest.hexdigest()}"


def _companions(path: Path) -> list[Path]:
    suffix, stem = path.suffix.lower(), glob.escape(path.stem)
    if path.is_dir():  # a .zspy
        return sorted(path.rglob("*")) if suffix == ".zspy" else []
    if suffix == ".mib":
        parts = [part for part, _ in merlin.acquisition(path).parts]
        return [*parts, *filter(None, map(merlin.header_file, parts))]
    if master := arina.master_file(path):
        return [master, *arina.companion_files(master)]
    if suffix == ".raw" and (header := empad.header_file(path)):
        return [header]
    if suffix == ".tvips":
        return sorted(path.parent.glob(f"{stem[:-3]}[0-9][0-9][0-9]{path.suffix}"))
    if suffix == ".ser":
        return [path.with_name(f"{path.stem.rpartition('_')[0]}.emi")]
    if suffix == ".safetensors":
        return [path.with_suffix(".json")]
    return data_files(path)


def list_files(filename: str | Path | Sequence[str | Path]) -> list[Path]:
    """The files that a name, a name with wildcards or several names stand for, in their order."""
    if isinstance(filename, str | Path):
        path = Path(filename)
        paths = matching_files(path)
        if not paths:
            raise FileNotFoundError(f"no file matches {str(path)!r} (in {Path.cwd()}).")
    else:
        paths = [Path(name) for name in filename]
        if not paths:
            raise ValueError("no file was given: the list of names is empty.")
    for path in paths:
        if not path.exists():
            raise FileNotFoundError(f"there is no file {str(path)!r} (in {Path.cwd()}).")
        if path.is_dir() and path.suffix.lower() != ".zspy":
            raise ValueError(
                f"{str(path)!r} is a folder: give the file in it that is to be loaded."
            )
    # A lazy signal opens its files again later, maybe from another working folder.
    return [path.absolute() for path in paths]
