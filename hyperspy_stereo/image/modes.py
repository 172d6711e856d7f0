"""The imaging modes in which dislocations are recorded."""

MODES = ("BF-STEM", "ADF-STEM", "BF-TEM", "DF-TEM", "WB-TEM")


def has_dark_lines(mode: str) -> bool:
    """Return whether dislocations are darker than their background in an imaging mode."""
    return mode in ("BF-STEM", "BF-TEM")


def is_scanned(mode: str) -> bool:
    """Return whether an imaging mode scans a convergent probe."""
    return mode in ("BF-STEM", "ADF-STEM")
