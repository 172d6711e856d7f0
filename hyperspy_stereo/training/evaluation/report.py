"""Tables as text, and work shared between processes."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from typing import Any

import numpy as np


def table(
    title: str,
    rows: Mapping[str, Mapping[str, float | str]],
    columns: Mapping[str, tuple[str, str]],
) -> str:
    """Lay out scores as text."""
    width = max([len(name) for name in rows] + [4])
    cells = {
        name: [_cell(scores.get(key), form) for key, (_, form) in columns.items()]
        for name, scores in rows.items()
    }
    sizes = [
        max([len(head)] + [len(row[k]) for row in cells.values()])
        for k, (head, _) in enumerate(columns.values())
    ]
    heads = [head for head, _ in columns.values()]
    lines = [title, _row("", heads, width, sizes)]
    lines += [_row(name, row, width, sizes) for name, row in cells.items()]
    return "\n".join(lines) + "\n"


def _cell(value: Any, form: str) -> str:
    if value is None or (isinstance(value, float) and np.isnan(value)):
        return "-"
    return format(value, form)


def _row(name: str, cells: Sequence[str], width: int, sizes: Sequence[int]) -> str:
    parts = [f"{cell:>{size}}" for cell, size in zip(cells, sizes, strict=True)]
    return f"  {name:<{width}} " + " ".join(parts)


def mean_scores(rows: Iterable[Mapping[str, float]]) -> dict[str, float]:
    """Mean of each score over the rows in which it is known."""
    rows = list(rows)
    result = {}
    for name in dict.fromkeys(key for row in rows for key in row):
        values = np.array([row.get(name, np.nan) for row in rows], float)
        known = values[np.isfinite(values)]
        result[name] = float(known.mean()) if known.size else float("nan")
    return result


def in_processes[Task, Result](
    function: Callable[[Task], Result], tasks: Iterable[Task], workers: int = 2
) -> list[Result]:
    """Call a function for each task, in fresh processes of one thread each."""
    tasks = list(tasks)
    if workers <= 1 or len(tasks) <= 1:
        return [function(task) for task in tasks]
    # fresh, because torch and numba do not survive a fork once their threads run
    with ProcessPoolExecutor(workers, get_context("spawn"), _one_thread) as pool:
        return list(pool.map(function, tasks))


def _one_thread() -> None:
    os.environ["OMP_NUM_THREADS"] = os.environ["NUMBA_NUM_THREADS"] = "1"
    import torch

    torch.set_num_threads(1)
