"""Run the kernels of ``kernels.cu`` for scenes of some size."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
from torch import Tensor

from benchmarks.training.kernels import compile_kernels, run_kernel

SOURCE = Path(__file__).with_name("kernels.cu")
MARGIN = 4  # px on each side of a scene that only feed the shifted views


def compiled_kernels(side: int) -> Any:
    """Return the kernels for scenes of `side` px."""
    return compile_kernels(SOURCE, H=side, W=side, MARGIN=MARGIN)


def launch(name: str, side: int, count: int, *arguments: Tensor | np.ndarray | float) -> None:
    """Run a kernel for `count` results, in scenes of `side` px."""
    run_kernel(compiled_kernels(side), name, count, *arguments)
