"""Run a table of jobs, here or on a cluster; keep what is done, and say what failed."""

from __future__ import annotations

import csv
import io
import json
import logging
import re
import shutil
import sys
import unicodedata
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from hyperspy_stereo.cluster import active_client, as_finished
from hyperspy_stereo.command.job import Job, reconstruct
from hyperspy_stereo.command.job_table import SURPLUS, read_job_table
from hyperspy_stereo.command.outputs import RESULT_FILES, SCAN_FILES, write_result
from hyperspy_stereo.files.writing import write_file

RECEIPT = "job.json"  # written last: a folder without it is not finished
SUMMARY_COLUMNS = (
    *("job", "name", "status", "error", "left", "right", "scan"),
    *("lines", "total_length", "median_sigma", "thickness", "units"),
    *("density", "density_error", "density_units", "warnings"),
)
LOCAL_CLUSTER = {
    # By default workers return freed memory at once, and lose a third of their time taking it back.
    "distributed.nanny.pre-spawn-environ.MALLOC_TRIM_THRESHOLD_": 2**28,
    "distributed.nanny.pre-spawn-environ.MALLOC_MMAP_THRESHOLD_": 2**25,
    # Measurements for a dashboard, of which there is none.
    "distributed.worker.profile.enabled": False,
    "distributed.admin.system-monitor.interval": "10s",
    "distributed.admin.tick.interval": "500ms",
}
CONNECT_SECONDS = 20


@dataclass(frozen=True)
class Task:
    """A job and the folder of its results."""

    job: Job
    folder: Path

    def signature(self) -> dict[str, Any]:
        """Return the settings and the state of the files, which decide whether a result holds."""
        settings = {name: str(value) for name, value in vars(self.job).items() if value is not None}
        for name, path in vars(self.job).items():
            if isinstance(path, Path):  # by name, so that the folder can be moved
                state = path.stat() if path.exists() else None
                settings[name] = f"{path.name}, {state and (state.st_size, int(state.st_mtime))}"
        return settings

    def earlier_summary(self) -> dict[str, Any] | None:
        """Return the key figures of a finished run of the same job."""
        try:
            receipt = json.loads((self.folder / RECEIPT).read_text(encoding="utf-8"))
            is_whole = all((self.folder / name).is_file() for name in RESULT_FILES)
            return receipt["summary"] if is_whole and receipt["job"] == self.signature() else None
        except (OSError, ValueError, KeyError):
            return None


def run_task(task: Task) -> dict[str, Any]:
    """Run a job in place of whatever an earlier or interrupted run of it has left."""
    signature = task.signature()
    for name in (RECEIPT, *RESULT_FILES, *SCAN_FILES):
        (task.folder / name).unlink(missing_ok=True)
    for unfinished in task.folder.glob(".*.part"):
        shutil.rmtree(unfinished, ignore_errors=True)
    result = reconstruct(task.job)
    write_result(result, task.folder)
    summary = result.summary()
    write_file(task.folder / RECEIPT, json.dumps({"job": signature, "summary": summary}, indent=1))
    return summary


def run_batch(table: Path, out: Path, scheduler: str | None, workers: int | None) -> int:
    """Run the jobs of a table that are not done yet, and return how many failed."""
    records = read_job_table(table)
    out.mkdir(parents=True, exist_ok=True)
    rows: list[dict[str, Any]] = []
    waiting: list[tuple[dict[str, Any], Task]] = []
    for number, (record, name) in enumerate(zip(records, _names(records), strict=True), start=1):
        row = {**record, "job": number, "name": name, "status": "waiting"}
        rows.append(row)
        try:
            task = Task(_job_of(record, table.parent), out.absolute() / name)
        except ValueError as error:
            _enter(row, error)
            continue
        if (summary := task.earlier_summary()) is None:
            waiting.append((row, task))
        else:
            row.update(summary, status="done")
    n_done = sum(row["status"] == "done" for row in rows)
    _say(f"{len(rows)} jobs: {n_done} done before, {len(waiting)} to run.")
    _write_summary(out, rows)
    if waiting:
        with _client(scheduler, workers) as client:
            for number, result in as_finished(run_task, [task for _, task in waiting], client):
                _enter(waiting[number][0], result)
                _write_summary(out, rows)
    n_failed = sum(row["status"] == "failed" for row in rows)
    _say(f"{len(rows) - n_failed} done, {n_failed} failed: see {out / 'summary.csv'}")
    return n_failed


def _job_of(record: dict[str, str], folder: Path) -> Job:
    if SURPLUS in record:
        raise ValueError(
            f"The row has more cells than the table has columns ({record[SURPLUS]}): put numbers "
            "with a decimal comma, and names with a comma, in quotes."
        )
    return Job.of_texts(record, folder)


def _names(records: list[dict[str, str]]) -> list[str]:
    """Return a different folder name for each row: its own, or that of its first file."""
    names, taken = [], {"summary.csv"}
    for record in records:
        file = (record.get("scan") or record.get("left") or "").replace("\\", "/")
        stem = (
            re.sub(
                r"[^\w.+-]+",
                "_",
                unicodedata.normalize("NFC", record.get("name") or Path(file).stem),
            ).strip("._")[:80]
            or "job"
        )
        name, count = stem, 1
        while name.casefold() in taken:
            count += 1
            name = f"{stem}_{count}"
        taken.add(name.casefold())
        names.append(name)
    return names


def _enter(row: dict[str, Any], result: dict[str, Any] | Exception) -> None:
    if isinstance(result, Exception):
        row.update(
            status="failed", error=f"{type(result).__name__}: {' '.join(str(result).split())}"
        )
        _say(f"{row['name']}: FAILED. {row['error']}")
    else:
        row.update(result, status="done")
        _say(f"{row['name']}: {row['lines']} lines, {len(row['warnings'])} warnings")


def _write_summary(out: Path, rows: list[dict[str, Any]]) -> None:
    text = io.StringIO()
    writer = csv.DictWriter(text, SUMMARY_COLUMNS, extrasaction="ignore", lineterminator="\n")
    writer.writeheader()
    writer.writerows({name: _cell(value) for name, value in row.items()} for row in rows)
    try:
        write_file(out / "summary.csv", "\ufeff" + text.getvalue())  # the mark tells Excel of UTF-8
    except PermissionError:
        _say("summary.csv cannot be written: close it, and run the command again to update it.")


def _cell(value: Any) -> Any:
    if isinstance(value, float):
        return "" if value != value else f"{value:.6g}"
    text = " | ".join(value) if isinstance(value, list) else str(value)
    return f"'{text}" if text.startswith(("=", "+", "-", "@")) else text  # else a formula


def _say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


@contextmanager
def _client(scheduler: str | None, workers: int | None) -> Iterator[Any]:
    """Yield the client of the named cluster, of a new local one, or the active one or None."""
    if scheduler is None and workers is None:
        yield active_client()
        return
    if (scheduler and workers) or (workers is not None and workers < 1):
        raise ValueError("Give either --scheduler, or --workers with a number of 1 or more.")
    try:
        import dask
        from distributed import Client
    except ImportError as error:
        raise ImportError("--scheduler and --workers need: pip install distributed") from error
    settings: dict[str, Any] = {"address": scheduler, "timeout": CONNECT_SECONDS}
    if scheduler is None:
        settings = {"n_workers": workers, "threads_per_worker": 1, "dashboard_address": None}
        settings["silence_logs"] = logging.CRITICAL  # workers complain when the cluster closes
    elif Path(scheduler).is_file():
        settings = {"scheduler_file": scheduler, "timeout": CONNECT_SECONDS}
    with dask.config.set(LOCAL_CLUSTER), Client(**settings) as client:
        if not client.nthreads():
            _say("The cluster has no workers yet; waiting for one.")
        yield client
