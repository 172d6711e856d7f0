"""Run a script, and fail if the package calls something that a library has deprecated.

    python without_deprecations.py SCRIPT [ARGUMENT ...]

What libraries call among themselves does not count. Python's filters cannot tell that alone:
HyperSpy, pyxem and orix attribute such warnings to their own lines, and not to the caller's.
"""

import runpy
import sys
import warnings

PACKAGE = "hyperspy_stereo"
CATEGORIES = (DeprecationWarning, PendingDeprecationWarning, FutureWarning)

deprecated_calls = set()
original_warn = warnings.warn
original_warn_explicit = warnings.warn_explicit


def record(message, category, stacklevel):
    """Record a deprecation if the caller at `stacklevel` is the package; return whether it is."""
    category = type(message) if isinstance(message, Warning) else category or UserWarning
    # Each library has a VisibleDeprecationWarning of its own, which is a UserWarning.
    if not issubclass(category, CATEGORIES) and "Deprecat" not in category.__name__:
        return False
    caller = sys._getframe(1)
    for _ in range(stacklevel):
        caller = caller.f_back or caller
    module = caller.f_globals.get("__name__", "")
    if not module.startswith(PACKAGE):
        return False
    deprecated_calls.add(f"{module}, line {caller.f_lineno}: {message}")
    return True


def warn(message, category=None, stacklevel=1, *arguments, **options):
    if not record(message, category, max(stacklevel, 2)):
        original_warn(message, category, stacklevel + 1, *arguments, **options)


def warn_explicit(message, category, *arguments, **options):
    if not record(message, category, stacklevel=2):
        original_warn_explicit(message, category, *arguments, **options)


def main():
    warnings.warn = warn
    warnings.warn_explicit = warn_explicit
    for category in CATEGORIES:  # compiled libraries call neither of the two
        warnings.filterwarnings("error", category=category, module=PACKAGE)
    del sys.argv[0]
    try:
        runpy.run_path(sys.argv[0], run_name="__main__")
    except SystemExit as stop:
        if stop.code:
            raise
    finally:
        sys.stderr.writelines(f"DEPRECATED: {call}\n" for call in sorted(deprecated_calls))
    return 1 if deprecated_calls else 0


if __name__ == "__main__":
    sys.exit(main())
