"""Run a table of jobs, here or on a cluster; keep what is done, and say what failed."""

from __future__ import annotations

import csv
import hashlib
import io
import json
import os
import re
import sys
import unicodedata
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any

from hyperspy_stereo._version import __version__
from hyperspy_stereo.command.console import print_line, print_warning
from hyperspy_stereo.command.job import Job, reconstruct
from hyperspy_stereo.command.outputs import (
    RECEIPT,
    RESULT_FILES,
    check_folder,
    is_among,
    remove_results,
    write_result,
)
from hyperspy_stereo.command.workers import client_of
from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.tables import as_text_cell
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.runtime.cluster import as_finished
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.series.reading.sheets.spreadsheet import (
    SEPARATORS,
    check_quotes,
    numbered_rows,
    stripped,
    table_text,
)

SUMMARY = "summary.csv"
SUMMARY_COLUMNS = (
    *("job", "name", "status", "error", "left", "right", "scan"),
    *("lines", "total_length", "median_sigma", "thickness", "units"),
    *("density", "density_error", "density_units", "explained", "warnings"),
    *("density_all", "density_all_low", "density_all_high"),
)
MAX_NAME_LENGTH = 80
WINDOWS_DEVICE = re.compile(r"(con|prn|aux|nul|com\d|lpt\d)(\..*)?", re.IGNORECASE)

Row = dict[str, Any]  # of the summary
COLUMNS = ("name", *(field.name for field in fields(Job)))
FILE_SUFFIX = re.compile(r"\.[a-z]\w{1,4}$", re.IGNORECASE)
SURPLUS = "surplus"  # key for the cells of a row that have no column


@dataclass(frozen=True)
class Task:
    """A job, the folder of its results, and what these will depend on."""

    job: Job
    folder: Path
    signature: dict[str, str]


def run_task(task: Task) -> Row:
    """Run a job; return its key figures, or its error with the warnings that came before."""
    try:
        with collect_doubts() as doubts:
            result = reconstruct(task.job)
            write_result(result, task.folder)
            summary = result.summary()
            write_receipt(task.folder, task.signature, summary)
    except Exception as error:  # whatever it is, the other jobs go on
        return _failure(error) | {"warnings": [doubt.text for doubt in dict.fromkeys(doubts)]}
    return summary | {"status": "done"}


def run_batch(table: Path, out: Path, scheduler: str | None, workers: int | None) -> int:
    """Run the jobs of a table that are not done yet, and return how many failed."""
    if (scheduler and workers) or (workers is not None and workers < 1):
        raise ValueError("Give either --scheduler, or --workers with a number of 1 or more.")
    records = read_job_table(table)
    _check_summary(out / SUMMARY, table)
    out.mkdir(parents=True, exist_ok=True)
    rows: list[Row] = []
    waiting: list[tuple[Row, Task]] = []
    for number, (record, name) in enumerate(zip(records, _names(records), strict=True), start=1):
        row = {**record, "job": number, "name": name, "status": "waiting"}
        rows.append(row)
        folder = out.absolute() / name
        try:
            job = _job_of(record, table.parent)
            signature, missing = signature_of(job, folder), missing_files(job)
            if (summary := earlier_summary(folder, signature, missing)) is not None:
                row.update(summary, status="done")
                if missing:
                    files = ", ".join(getattr(job, setting).name for setting in missing)
                    message = f"The result is kept, but could not be checked: {files} is missing."
                    row["warnings"] = [*summary["warnings"], message]
                    print_line(f"{name}: {message}")
                continue
            if (refusal := _refusal_of(folder, job)) is not None:
                row.update(_failure(refusal))  # and nothing is removed from such a folder
                print_line(f"{name}: FAILED. {row['error']}")
                continue
            remove_results(folder)  # now: the batch may be interrupted before this job's turn
            waiting.append((row, Task(job, folder, signature)))
        except (ValueError, OSError) as error:
            _enter(row, _failure(error), folder, [table.parent / cell for cell in record.values()])
    n_done = sum(row["status"] == "done" for row in rows)
    print_line(f"{len(rows)} jobs: {n_done} done before, {len(waiting)} to run.")
    _name_other_results(out, rows)

    is_written = _write_summary(out, rows)
    if waiting:
        with client_of(scheduler, workers) as client:
            for number, outcome in as_finished(run_task, [task for _, task in waiting], client):
                row, task = waiting[number]
                outcome = _failure(outcome) if isinstance(outcome, Exception) else outcome
                _enter(row, outcome, task.folder)
                is_written = _write_summary(out, rows)
    if not is_written:
        raise PermissionError(
            f"{out / SUMMARY} cannot be written, and is out of date. Close it and run the command "
            "again: finished jobs are kept."
        )
    n_failed = sum(row["status"] == "failed" for row in rows)
    print_line(f"{len(rows) - n_failed} done, {n_failed} failed: see {out / SUMMARY}")
    return n_failed


def _check_summary(summary: Path, table: Path) -> None:
    """Refuse to replace a file that is not the summary of an earlier run."""
    if is_among(summary, [table]):
        raise ValueError(f"The summary would replace the table {table}: give another --out.")
    with suppress(PermissionError):  # a spreadsheet has it open, which must not stop the jobs
        kinds.SUMMARY.check_target(summary, makes_folder=True)


def _refusal_of(folder: Path, job: Job) -> ValueError | None:
    """Return why a job may not write to a folder."""
    try:
        check_folder(folder, job.inputs)
    except ValueError as refusal:
        return refusal
    return None


def _job_of(record: dict[str, str], folder: Path) -> Job:
    if SURPLUS in record:
        raise ValueError(
            f"The row has more cells than the table has columns ({record[SURPLUS]}): put numbers "
            "with a decimal comma, and names with a comma, in quotes."
        )
    return Job.of_texts(record, folder)


def _names(records: list[dict[str, str]]) -> list[str]:
    """Return a different folder name for each row: its own, or that of its first file."""
    wanted = [_folder_name(record) for record in records]
    own_names_first = sorted(range(len(records)), key=lambda row: not records[row].get("name"))
    names, taken = {}, {SUMMARY}
    # Every name goes to a row that asks for it before any is made up.
    for row in own_names_first:
        if wanted[row].casefold() not in taken:
            names[row] = wanted[row]
            taken.add(wanted[row].casefold())
    for row in sorted(set(own_names_first) - set(names)):
        count = 2
        while f"{wanted[row]}_{count}".casefold() in taken:
            count += 1
        names[row] = f"{wanted[row]}_{count}"
        taken.add(names[row].casefold())
    return [names[row] for row in range(len(records))]


def _folder_name(record: dict[str, str]) -> str:
    """Return the name of a row in a form that all systems allow for a folder."""
    file = (record.get("scan") or record.get("left") or "").replace("\\", "/")
    name = unicodedata.normalize("NFC", record.get("name") or Path(file).stem)
    encoding = sys.getfilesystemencoding()  # that of an old server lacks most letters
    name = name.encode(encoding, "replace").decode(encoding)
    name = re.sub(r"[^\w.+#-]+", "_", name)[:MAX_NAME_LENGTH].strip("._") or "job"
    return f"job_{name}" if WINDOWS_DEVICE.fullmatch(name) else name


def _failure(error: Exception) -> Row:
    text = " ".join(str(error).split())
    if type(error).__name__ == "KilledWorker":
        text = "Each worker that ran this job died, probably for lack of memory: use fewer workers."
    return {"status": "failed", "error": f"{type(error).__name__}: {text}"}


def _enter(row: Row, outcome: Row, folder: Path, inputs: Collection[Path] = ()) -> None:
    """Enter how a job ended; of one that failed nothing stays that could pass for its result."""
    row.update(outcome)
    if row["status"] == "done":
        print_line(f"{row['name']}: {row['lines']} lines, {len(row['warnings'])} warnings")
        return
    try:
        remove_results(folder, inputs)
    except OSError as error:
        row["error"] += f" Its folder has files of an earlier run that cannot be removed: {error}"
    print_line(f"{row['name']}: FAILED. {row['error']}")


def _name_other_results(out: Path, rows: list[Row]) -> None:
    """Name the folders of rows that were deleted or renamed; they may still be wanted."""
    names = {row["name"].casefold() for row in rows}
    folders = sorted(receipt.parent.name for receipt in out.glob(f"*/{RECEIPT}"))
    if others := [name for name in folders if name.casefold() not in names]:
        print_line(f"These folders belong to no row of the table: {', '.join(others)}.")


def _write_summary(out: Path, rows: list[Row]) -> bool:
    """Write the summary, and return whether that was possible: a spreadsheet may have it open."""
    text = io.StringIO()
    writer = csv.DictWriter(text, SUMMARY_COLUMNS, extrasaction="ignore", lineterminator="\n")
    writer.writeheader()
    writer.writerows({name: _cell(value) for name, value in row.items()} for row in rows)
    try:
        write_file(out / SUMMARY, "\ufeff" + text.getvalue())  # the mark tells Excel of UTF-8
    except PermissionError:
        print_line(f"{SUMMARY} cannot be written: close it.")
        return False
    return True


def _cell(value: Any) -> Any:
    if isinstance(value, float):
        return "" if value != value else f"{value:.6g}"
    return as_text_cell(" | ".join(value) if isinstance(value, list) else str(value))


def read_job_table(path: Path) -> list[dict[str, str]]:
    """Return the cells of each row by the name of their column."""
    text = table_text(path, "jobs")
    for separator in SEPARATORS:
        rows = [cells for _, cells in numbered_rows(text, separator)]
        for number, row in enumerate(rows):
            if row[0].startswith("#") and row[0] != "#":  # "#" alone heads a column of numbers
                continue
            names = [_column_name(cell) for cell in row]
            if "scan" in names or {"left", "right"} <= set(names):
                check_quotes(path, rows[number + 1 :], separator, len(names))
                return _records(path, names, rows[number + 1 :])
    raise ValueError(
        f"{path.name} has no row with the names of the columns: it needs left, right and angle for "
        "pairs, or scan and alpha for scans."
    )


def _column_name(cell: str) -> str:
    return re.sub(r"[\s-]+", "_", unicodedata.normalize("NFKC", stripped(cell)).strip().casefold())


def _records(path: Path, names: list[str], rows: list[list[str]]) -> list[dict[str, str]]:
    if "alpha" not in names:
        names = ["alpha" if name == "convergence_angle" else name for name in names]
    if twice := [name for name in COLUMNS if names.count(name) > 1]:
        raise ValueError(f"{path.name} has the column {twice[0]!r} twice: remove one.")
    if unknown := [name for name in names if name and name not in COLUMNS]:
        print_warning(
            f"the columns {', '.join(unknown)} are not used. Known are: {', '.join(COLUMNS)}."
        )
    records = []
    for cells in rows:
        row = [stripped(cell) for cell in cells]
        record = {name: cell for name, cell in zip(names, row, strict=False) if name in COLUMNS}
        if row[0].startswith("#") and not _names_a_file(record, path.parent):
            print_warning(f"this row is skipped as a comment: {', '.join(filter(None, row))}")
            continue
        if any(row[len(names) :]):
            record[SURPLUS] = ", ".join(row[len(names) :])
        records.append(record)
    if not records:
        raise ValueError(f"{path.name} has no jobs below the names of its columns.")
    return records


def _names_a_file(record: dict[str, str], folder: Path) -> bool:
    """Return whether a row that begins with # is a job, such as that of the sample "#3"."""
    name = record.get("scan") or record.get("left") or ""
    if name.startswith("#"):  # or the row is switched off
        return os.path.exists(folder / name)  # noqa: PTH110 (a long comment is no error here)
    return bool(FILE_SUFFIX.search(name))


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
