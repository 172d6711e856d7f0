"""Compile kernels for a CUDA card or for the processor, and run them on tensors."""

from __future__ import annotations

import ctypes
import shutil
import subprocess
import tempfile
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor

PRELUDE = Path(__file__).with_name("kernels.cuh")
THREADS = 128  # of a block on the card
CUDA_OPTIONS = "--use_fast_math", "-std=c++17"
# With -ffast-math, loading the library would flush tiny numbers to zero in the whole process.
CPP_OPTIONS = "-x", "c++", "-O2", "-march=native", "-fno-math-errno", "-shared", "-fPIC"


@cache
def device() -> torch.device:
    """Return where scenes and batches are made, which is where the engine trains."""
    return torch.device("cuda" if torch.cuda.is_available() else "cpu")


def empty(*shape: int, dtype: torch.dtype = torch.float32) -> Tensor:
    """Return a tensor on the device for a kernel to fill."""
    return torch.empty(shape, dtype=dtype, device=device())


def on_device(array: np.ndarray) -> Tensor:
    """Return an array as the kernels read it: int32 as it is, and all else as float32."""
    dtype = np.int32 if array.dtype == np.int32 else np.float32
    return torch.from_numpy(np.ascontiguousarray(array, dtype)).to(device())


def run_kernel(
    kernels: Any, name: str, count: int, *arguments: Tensor | np.ndarray | float
) -> None:
    """Run one of the compiled `kernels` for `count` results. It writes to contiguous tensors."""
    if count == 0:
        return
    on_card = device().type == "cuda"
    types = (np.uint64, np.int32, np.float32)
    if not on_card:
        types = (ctypes.c_void_p, ctypes.c_int, ctypes.c_float)
    pointer, integer, real = types

    # The list keeps the copies alive until the kernel has been launched.
    values = [on_device(each) if isinstance(each, np.ndarray) else each for each in arguments]
    values = [each.contiguous() if isinstance(each, Tensor) else each for each in values]
    converted = [integer(count)]
    for value in values:
        if isinstance(value, Tensor):
            converted.append(pointer(value.data_ptr()))
        else:
            converted.append(real(value) if isinstance(value, float) else integer(value))
    if on_card:  # CuPy and PyTorch both use the default stream, which keeps their work in order
        n_blocks = -(-count // THREADS)
        kernels.get_function(name)((n_blocks,), (THREADS,), tuple(converted))
    else:
        getattr(kernels, name)(*converted)


@cache
def compile_kernels(source: Path, **constants: int) -> Any:
    """Return the kernels of a file with some macros, as a module of CuPy or a shared library."""
    macros = [f"-D{name}={value}" for name, value in constants.items()]
    if device().type == "cuda":
        if find_spec("cupy") is None:
            raise ValueError(
                "The kernels need CuPy on a graphics card: install the one for the CUDA of "
                "PyTorch, such as cupy-cuda13x."
            )
        import cupy

        code = PRELUDE.read_text("utf-8") + source.read_text("utf-8")
        return cupy.RawModule(code=code, options=(*CUDA_OPTIONS, *macros))
    if shutil.which("g++") is None:
        raise ValueError("Without a CUDA card the kernels are compiled as C++: install g++.")
    with tempfile.TemporaryDirectory() as folder:
        library = str(Path(folder) / "kernels.so")
        files = "-include", str(PRELUDE), str(source), "-o", library
        subprocess.run(["g++", *CPP_OPTIONS, *macros, *files], check=True)
        return ctypes.CDLL(library)
