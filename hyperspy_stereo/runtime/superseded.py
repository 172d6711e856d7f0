"""Tells a user that a name has a better successor; the name itself keeps working."""

from __future__ import annotations

import sys
import warnings


def warn_superseded(name: str, successor: str) -> None:
    """Warn whoever has called the calling function, unless that is this package itself."""
    caller = sys._getframe(2).f_globals.get("__name__", "")
    if not caller.startswith("hyperspy_stereo."):
        message = f"{name} is superseded by {successor}. It keeps working, but is not improved."
        warnings.warn(message, DeprecationWarning, stacklevel=3)
