"""Fetch public data for the benchmarks, and verify their checksums.

    python -m benchmarks fetch [NAME ...] [--to FOLDER] [--source FOLDER]

Without names, the data sets are listed and nothing is fetched. The data keep their own licences.
The unchanged files are kept in the subfolder "originals", which can be the --source of a computer
without internet.
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pooch

from benchmarks.public_data import DATA_SETS, DataSet

DEFAULT_FOLDER = Path("benchmark_data")
BYTES_PER_MB = 1e6


def quote_path(path: Path) -> str:
    """Return a path as it is typed in a command."""
    return f'"{path}"' if " " in str(path) else str(path)


def describe_data_set(name: str, folder: Path) -> str:
    """Return the origin of a data set, and the commands that read it from `folder`."""
    data_set = DATA_SETS[name]
    rows = [
        f"{name}: {data_set.description}",
        f"  source   {data_set.url}",
        f"  licence  {data_set.licence}",
        f"  credit   {data_set.credit}",
        f"  size     {data_set.size_bytes / BYTES_PER_MB:.2f} MB",
    ]
    file = folder / data_set.converted_name
    for template in data_set.commands:
        command = template.format(file=quote_path(file), folder=quote_path(folder))
        rows.append(f"  command  python -m benchmarks {command}")
    return "\n".join(rows)


def copy_local_file(path: str, target: str, _registry: pooch.Pooch | None) -> None:
    """Copy a file, with the signature of a downloader of pooch."""
    shutil.copyfile(path, target)


def download_wheel(name: str, target: str, _registry: pooch.Pooch | None) -> None:
    """Let pip download a wheel without installing it, with the signature of a downloader."""
    project, version, *_ = name.split("-")
    command = [sys.executable, "-m", "pip", "download", "--no-deps", "--only-binary=:all:"]
    with tempfile.TemporaryDirectory() as folder:
        if subprocess.call([*command, "--quiet", f"{project}=={version}", "--dest", folder]):
            raise OSError(f"pip could not download {name}. Put it in a folder, and give --source.")
        shutil.copyfile(Path(folder, name), target)


def fetch_data_set(data_set: DataSet, folder: Path, source: Path | None = None) -> None:
    """Verify and convert an original file, from its address or from the folder `source`."""
    originals = folder / "originals"
    originals.mkdir(parents=True, exist_ok=True)
    downloader = download_wheel if data_set.url.endswith(".whl") else None
    original = pooch.retrieve(
        str(source / data_set.original_name) if source else data_set.url,
        known_hash=f"sha256:{data_set.sha256}",
        fname=data_set.original_name,
        path=originals,
        downloader=copy_local_file if source else downloader,
    )
    data_set.convert(Path(original), folder / data_set.converted_name)


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks fetch", description=__doc__.splitlines()[0]
    )
    parser.add_argument(
        "names", nargs="*", metavar="NAME", help="data sets to fetch; without any, all are listed"
    )
    parser.add_argument(
        "--to",
        type=Path,
        default=DEFAULT_FOLDER,
        metavar="FOLDER",
        help="folder for the data (default: %(default)s)",
    )
    parser.add_argument(
        "--source",
        type=Path,
        metavar="FOLDER",
        help="take the original files from this folder, named as at their addresses",
    )
    options = parser.parse_intermixed_args(arguments)
    for name in options.names:
        if name not in DATA_SETS:
            parser.error(f"There is no data set {name!r}. Choose from {', '.join(DATA_SETS)}.")
    if not options.names:
        for name in DATA_SETS:
            print(describe_data_set(name, options.to), end="\n\n")
        print(f"Nothing was fetched. To fetch all: {parser.prog} {' '.join(DATA_SETS)}")
        return 0

    exit_status = 0
    for name in options.names:
        try:
            fetch_data_set(DATA_SETS[name], options.to, options.source)
        except (OSError, ValueError) as error:  # pooch raises ValueError for a wrong checksum
            print(f"{name} was not fetched: {error}", file=sys.stderr)
            exit_status = 1
        else:
            print(describe_data_set(name, options.to))
    return exit_status
