"""What the command prints."""

from __future__ import annotations

import sys
from typing import TextIO


def write_utf8() -> None:
    """Let both standard streams write any text; code pages of Windows lack most signs."""
    for stream in (sys.stdout, sys.stderr):
        if hasattr(stream, "reconfigure"):
            stream.reconfigure(encoding="utf-8", errors="backslashreplace")


def print_line(text: str, stream: TextIO | None = None) -> None:
    """Print a line at once, also into a file or a pipe."""
    stream = stream or sys.stdout
    stream.write(text + "\n")
    stream.flush()


def print_row(name: str, text: str) -> None:
    """Print one line of the command's table."""
    print_line(f"{name:<14} {text}")


def print_warning(message: object) -> None:
    """Print a warning without the place in the code that gave it."""
    print_line(f"Warning: {message}", sys.stderr)
