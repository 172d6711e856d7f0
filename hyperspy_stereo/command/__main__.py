"""Reconstruct dislocations in 3D from 4D-STEM scans, images, a tilted pair, or a table of many."""

from __future__ import annotations

import argparse
import atexit
import gc
import os
import re
import sys
import warnings
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import fields
from pathlib import Path
from typing import Any

from hyperspy_stereo._version import __version__
from hyperspy_stereo.command.console import print_line, print_row, print_warning, write_utf8
from hyperspy_stereo.command.job import PAIR_ONLY, SCAN_ONLY, Job, reconstruct
from hyperspy_stereo.command.noted_series import NOTES_OPTIONS, NotedSeries
from hyperspy_stereo.command.outputs import check_folder, print_result, write_result
from hyperspy_stereo.command.series import PER_SCAN_OPTIONS, SHARED_OPTIONS, run_series, series_jobs
from hyperspy_stereo.command.workers import client_of
from hyperspy_stereo.runtime.garbage import seldom_collecting_garbage
from hyperspy_stereo.runtime.parsing import StrictParser
from hyperspy_stereo.series.reading.sheets.notes_files import (
    TABLE_NAMES,
    find_notes,
    is_folder,
    is_table,
    write_notes_table,
)

FAILED, BAD_INPUT, INTERRUPTED = 1, 2, 130
DEMO_HELP = """\
With --field it saves eight simulated micrographs with their diffraction patterns, and does what
"series" does: that gives a network with Burgers vectors, their g·b table, a cross-validation and a
report.
With --images it takes six images of a small area instead, and also fits their contrast.
Without options it takes a simulated scan and compares the lines with the true ones. With --scan, or
with --left, --right and --angle, it does what "scan" or "pair" does, and adds pictures.
With --series it simulates three scans of one area, saves them, and does what "series" does."""
SERIES_HELP = """\
It needs --crystal. --g, --zone-axis and --kikuchi are optional, and are given once for each scan.
--convergence-angle, --pixel, --shape, --rotation and --vacuum are given once for all, or once for
each. For images, give their folder: the first call writes the acquisition table notes.csv there,
with all that the files state, and the next call reconstructs them. The table has a row for each
image, with the columns file, the holder's alpha and beta in degrees, and either pattern, or g and g
azimuth. Without FILE, all files of --notes are taken, relative to it. Images need
--convergence-angle only for the fit of their contrast."""
BATCH_HELP = """\
The table has a row for each job, and may be saved by any spreadsheet. Its columns are the options
of "pair" (left, right, angle, pixel, ...) or of "scan" (scan, alpha, defocus_sign, ...), and an
optional name. File names are relative to the table. A second run does only what is missing. The
exit status is 1 if any job failed; summary.csv says why."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Run a subcommand, and return the exit status."""
    arguments = list(sys.argv[1:] if arguments is None else arguments)
    os.environ.setdefault("MPLBACKEND", "agg")
    write_utf8()
    parser = _parser()
    try:
        options = parser.parse_args(_with_negative_values_attached(arguments))
    except ValueError as repetition:
        sys.stderr.write(f"{parser.prog}: {repetition}\n")
        return BAD_INPUT
    printed: set[str] = set()

    def print_once(message: object, *_: Any, **__: Any) -> None:
        if str(message) not in printed:
            printed.add(str(message))
            print_warning(message)

    try:
        with warnings.catch_warnings():
            warnings.showwarning = print_once
            # Of libraries that Python compiles when they are first imported.
            warnings.simplefilter("ignore", SyntaxWarning)
            commands = {"batch": _batch, "series": _series, "study": _study}
            return commands.get(options.command, _single)(options)
    except (ValueError, TypeError, OSError, ImportError) as error:
        print_line(f"{parser.prog}: {error}", sys.stderr)
        return BAD_INPUT
    except KeyboardInterrupt:
        sys.stderr.write("Interrupted. Finished results are kept.\n")
        return INTERRUPTED


def _with_negative_values_attached(arguments: list[str]) -> list[str]:
    """Turn ``--g -2,0,0`` into ``--g=-2,0,0``; argparse would take the value for an option."""
    attached: list[str] = []
    for word in arguments:
        follows_option = bool(attached) and re.fullmatch(r"--[a-z-]+", attached[-1])
        if follows_option and re.match(r"-\d", word):
            attached[-1] += f"={word}"
        else:
            attached.append(word)
    return attached


def _single(options: argparse.Namespace) -> int:
    given = {field.name: getattr(options, field.name, None) for field in fields(Job)}
    for name in ("left", "right", "scan"):
        file = getattr(options, f"{name}_file", None)
        if file and given[name] not in (None, file):
            raise ValueError(f"Both {file} and --{name} {given[name]} are given: give one of them.")
        given[name] = given[name] or file
    texts = {name: text for name, text in given.items() if text}
    with _seldom_collecting_garbage():
        if options.command == "demo":
            import hyperspy_stereo.command.demo as demo

            demos = {
                "field": demo.run_field_demo,
                "images": demo.run_image_demo,
                "series": demo.run_series_demo,
                None: demo.run_demo,
            }
            demos[options.example](texts, options.out)
            return 0
        job = Job.of_texts(texts, Path())
        check_folder(options.out, job.inputs)
        result = reconstruct(job)
        write_result(result, options.out, interactive_page=True)
    print_result(result)
    sys.stdout.write(f"\nOpen {options.out / 'report.html'} in a browser.\n")
    return 0


def _series(options: argparse.Namespace) -> int:
    given = {name: value for name, value in vars(options).items() if value not in (None, "")}
    texts = {name: given[name] for name in SHARED_OPTIONS if name in given}
    per_scan = {name: given[name] for name in PER_SCAN_OPTIONS if name in given}
    with _seldom_collecting_garbage():
        folder = None
        files = options.scans
        if len(files) == 1 and is_folder(files[0]):
            folder = Path(files.pop())
            given["notes"] = Path(options.notes or find_notes(folder) or folder / TABLE_NAMES[0])
            if not given["notes"].exists():
                write_draft(folder, given["notes"])
                return 0
        noted = NotedSeries.of_options(given, files, folder)
        jobs = series_jobs(files if noted is None else noted.files, texts, per_scan)
        run_series(jobs, options.out, noted, options.min_probability)
    sys.stdout.write(f"\nOpen {options.out / 'report.html'} in a browser.\n")
    return 0


@contextmanager
def _seldom_collecting_garbage() -> Iterator[None]:
    """Save the seconds that Python spends on searching the objects of libraries and of numba."""
    atexit.register(gc.freeze)
    with seldom_collecting_garbage():
        yield


def _batch(options: argparse.Namespace) -> int:
    from hyperspy_stereo.command.batch import run_batch

    n_failed = run_batch(options.table, options.out, options.scheduler, options.workers)
    return FAILED if n_failed else 0


def _study(options: argparse.Namespace) -> int:

    return FAILED if run_study(options) else 0


def _spellings(name: str) -> list[str]:
    """Return the options for a field of `Job`; alpha is easily taken for the holder's tilt."""
    option = f"--{name.replace('_', '-')}"
    return [option, "--convergence-angle"] if name == "alpha" else [option]


def _parser() -> argparse.ArgumentParser:
    parser = StrictParser(prog="hyperspy-stereo", description=__doc__)
    parser.add_argument("--version", action="version", version=__version__)
    commands = parser.add_subparsers(dest="command", required=True)
    demo = commands.add_parser(
        "demo", help="reconstruct simulated recordings of known dislocations", epilog=DEMO_HELP
    )
    scan = commands.add_parser("scan", help="reconstruct one 4D-STEM scan")
    series = commands.add_parser(
        "series",
        help="combine the scans or images of one area under several reflections",
        epilog=SERIES_HELP,
    )
    pair = commands.add_parser("pair", help="reconstruct two images of a tilted specimen")
    batch = commands.add_parser("batch", help="run a table of jobs", epilog=BATCH_HELP)
    study = commands.add_parser("study", help="compare the densities of specimens from micrographs")

    examples = demo.add_mutually_exclusive_group()
    for name, recordings in (
        ("field", "eight simulated micrographs and their patterns"),
        ("images", "six simulated images of a small area"),
        ("series", "three simulated scans"),
    ):
        examples.add_argument(
            f"--{name}",
            action="store_const",
            const=name,
            dest="example",
            help=f"show the whole network from {recordings}",
        )
    scan.add_argument("scan_file", nargs="?", metavar="SCAN", help="the same as --scan")
    for name in ("left", "right"):
        pair.add_argument(
            f"{name}_file", nargs="?", metavar=name.upper(), help=f"the same as --{name}"
        )
    for command, excluded in ((demo, ()), (scan, PAIR_ONLY), (pair, SCAN_ONLY)):
        for field in fields(Job):
            if field.name not in excluded:
                command.add_argument(
                    *_spellings(field.name), dest=field.name, help=field.metadata["help"]
                )
    series.add_argument(
        "scans", nargs="*", metavar="FILE", help="two or more 4D-STEM scans or images, or a folder"
    )
    series.add_argument(
        "--min-probability",
        type=float,
        help="lowest probability for a line to get its Burgers vector, 0 to 1 (0.65; scans 0.88)",
    )
    series.add_argument(
        "--refine",
        action=argparse.BooleanOptionalAction,
        help="fit the contrast of bright-field STEM images; by default in small areas",
    )
    series.add_argument(
        "--lines-without-depth",
        action="store_true",
        default=None,
        help="also give the lines of tilted images that have no depth",
    )
    for name, description in NOTES_OPTIONS.items():
        series.add_argument(f"--{name.replace('_', '-')}", help=description)
    for field in fields(Job):
        if field.name in (*SHARED_OPTIONS, *PER_SCAN_OPTIONS):
            action: dict[str, Any] = {"action": "append"} if field.name in PER_SCAN_OPTIONS else {}
            series.add_argument(
                *_spellings(field.name), dest=field.name, help=field.metadata["help"], **action
            )
    batch.add_argument("table", type=Path, help="the jobs, as a .csv file")
    study.add_argument("images", type=Path, help="a folder of images, or their table of notes")
    study.add_argument("--thickness", help="of the images that have none in the notes, in nm")
    study.add_argument("--thickness-error", help="its 1-sigma, in nm")
    study.add_argument("--crystal", help="name or .cif file, to correct for the invisible lines")
    study.add_argument("--corrections", type=Path, help="folder of the editor's files, or of ROIs")
    for command in (batch, study):
        command.add_argument("--scheduler", help="address or file of a dask.distributed scheduler")
        command.add_argument("--workers", type=int, help="number of processes on this computer")
    for command in (demo, scan, series, pair, batch, study):
        folder = Path("demo" if command is demo else "results")
        command.add_argument("--out", type=Path, default=folder, help="folder for the results")
    return parser


def write_draft(folder: Path, table: Path) -> None:
    """Write a new `table` with all that the files of a folder state."""
    from hyperspy_stereo.lines.series.names import list_images, name_image
    from hyperspy_stereo.series.reading.logbook.drafting import draft_notes

    if not is_table(table):
        raise ValueError(f"--notes is {table}; the name of a new table must end in .csv or .xlsx.")
    rows = draft_notes(folder)
    write_notes_table(rows, table)
    n_patterns = len({row.pattern for row in rows} - {None})
    print_row("wrote", f"{table}, with {len(rows)} images and {n_patterns} patterns")

    names = [name_image(index, [row.place]) for index, row in enumerate(rows)]
    gaps = {
        "alpha": [row.alpha is None for row in rows],
        "beta, if the holder has one": [row.beta is None for row in rows],
        "pixel size": [row.pixel is None for row in rows],
        "energy": [not any(row.beam_energy for row in rows)] * len(rows),
        "pattern, or g and g azimuth": [row.pattern is None for row in rows],
    }
    for columns, is_empty in gaps.items():
        if any(is_empty):
            print_row("missing", f"{columns}: for {list_images(names, is_empty)}")
    print_line(
        "\nCheck and complete the table, and delete the rows of other areas. Then repeat this "
        "command, with --crystal."
    )


def run_study(options: argparse.Namespace) -> int:
    """Measure a study, write its files, and return how many images have no density."""
    from hyperspy_stereo.series.study.documents import list_doubts, list_figures
    from hyperspy_stereo.series.study.opening import measure_study

    out = Path(options.out)
    out.mkdir(parents=True, exist_ok=True)
    with client_of(options.scheduler, options.workers):
        study = measure_study(
            options.images,
            thickness=_read_length(options.thickness),
            thickness_error=_read_length(options.thickness_error),
            crystal=options.crystal,
            corrections=options.corrections,
            cache=out / "images",
        )
    for name, text in list_figures(study):
        print_line(f"{name}: {text}")
    for text in list_doubts(study._images, with_omissions=False):  # those have warned
        print_line(text)
    study.save(out / "study.xlsx")
    print_line(f"Open {study.report(out / 'study.html')} in a browser.")
    return int(study.images().density.isna().sum())


def _read_length(text: str | None) -> str | None:
    return f"{text} nm" if text and text[-1].isdigit() else text


if __name__ == "__main__":
    sys.exit(main())
