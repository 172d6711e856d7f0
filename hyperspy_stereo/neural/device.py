"""Where, and in which precision, neural networks compute."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from threading import RLock
from typing import TYPE_CHECKING, Any

from hyperspy_stereo.runtime.cluster import worker_number

if TYPE_CHECKING:
    import torch

_precision_lock = RLock()


def working_precision(device: str = "cpu") -> torch.dtype:
    """Return bfloat16 where the CPU or GPU supports it, else float32."""
    import torch

    if torch.device(device).type == "cuda":
        able = torch.cuda.is_bf16_supported(including_emulation=False)
    else:
        # Slower without such instructions. The public function for it is new in torch 2.10.
        probe = getattr(torch.cpu, "_is_avx512_bf16_supported", None)
        able = torch.device(device).type == "cpu" and bool(probe and probe())
    return torch.bfloat16 if able else torch.float32


@contextmanager
def full_precision(device: object) -> Iterator[None]:
    """Keep a CUDA card from rounding convolutions to TF32, which can tip what is found."""
    import torch

    if not str(device).startswith("cuda"):
        yield
        return
    # PyTorch 2.9 has renamed the switch.
    cudnn: Any = torch.backends.cudnn
    switch = (cudnn.conv, "fp32_precision") if hasattr(cudnn, "conv") else (cudnn, "allow_tf32")
    with _precision_lock:  # the switch is global, and the card works on one input at a time anyway
        before = getattr(*switch)
        setattr(*switch, "ieee" if isinstance(before, str) else False)
        try:
            yield
        finally:
            setattr(*switch, before)


def device_for_volumes(device: str | None) -> str:
    """Return the device that finds cores: as given, or else a CUDA card if there is one."""
    import torch

    if device is None and torch.cuda.is_available():
        number = worker_number()  # workers take the cards in turn
        return "cuda" if number is None else f"cuda:{number % torch.cuda.device_count()}"
    return checked_device(device)


def checked_device(device: str | None) -> str:
    """The name of a device that torch has."""
    import torch

    if device is None:
        return "cpu"
    try:
        torch.empty(1, device=device)
    except (RuntimeError, AssertionError, TypeError) as error:
        raise ValueError(
            f"device is {device!r}, which torch cannot use here ({str(error).splitlines()[0]}): "
            "leave it out for the CPU."
        ) from error
    return str(device)
