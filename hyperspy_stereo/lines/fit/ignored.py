"""Arguments of the fit of 0.1.0 that are still taken, and change nothing."""

from __future__ import annotations

import warnings


def warn_of_ignored(function: str, **is_given: bool) -> None:
    """Name the arguments of a function that were given although they have no effect."""
    if names := [name for name, given in is_given.items() if given]:
        warnings.warn(
            f"{function}() ignores {' and '.join(names)}, which only version 0.1.0 used: leave "
            "out what has no effect.",
            stacklevel=3,
        )
