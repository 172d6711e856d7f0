"""What the command prints, in characters that the console or the redirected file can encode."""

from __future__ import annotations

import sys
from typing import TextIO

from hyperspy_stereo.runtime.code_pages import SPELLING_OUT, printable


def spell_out_missing_characters() -> None:
    """Let both standard streams write any text; code pages of Windows lack most signs."""
    for stream in (sys.stdout, sys.stderr):
        if hasattr(stream, "reconfigure"):
            stream.reconfigure(errors=SPELLING_OUT)


def print_line(text: str, stream: TextIO | None = None) -> None:
    """Print a line at once, also into a file or a pipe."""
    stream = stream or sys.stdout
    stream.write(printable(text, stream) + "\n")
    stream.flush()


def print_row(name: str, text: str) -> None:
    """Print one line of the command's table."""
    print_line(f"{name:<14} {text}")


def print_warning(message: object) -> None:
    """Print a warning without the place in the code that gave it."""
    print_line(f"Warning: {message}", sys.stderr)
