"""The command's first call for a folder: it writes the table of notes, and says what is missing."""

from __future__ import annotations

from pathlib import Path

from hyperspy_stereo.command.console import print_line, print_row
from hyperspy_stereo.series.reading.sheets.notes_files import is_table, write_notes_table


def write_draft(folder: Path, table: Path) -> None:
    """Write a new `table` with all that the files of a folder state."""
    from hyperspy_stereo.lines.series.names import list_images, name_image
    from hyperspy_stereo.series.reading.logbook.drafting import draft_notes

    if not is_table(table):
        raise ValueError(f"--notes is {table}; the name of a new table must end in .csv or .xlsx.")
    rows = draft_notes(folder)
    write_notes_table(rows, table)
    n_patterns = len({row.pattern for row in rows} - {None})
    print_row("wrote", f"{table}, with {len(rows)} images and {n_patterns} patterns")

    names = [name_image(index, [row.place]) for index, row in enumerate(rows)]
    gaps = {
        "alpha": [row.alpha is None for row in rows],
        "beta, if the holder has one": [row.beta is None for row in rows],
        "pixel size": [row.pixel is None for row in rows],
        "energy": [not any(row.beam_energy for row in rows)] * len(rows),
        "pattern, or g and g azimuth": [row.pattern is None for row in rows],
    }
    for columns, is_empty in gaps.items():
        if any(is_empty):
            print_row("missing", f"{columns}: for {list_images(names, is_empty)}")
    print_line(
        "\nCheck and complete the table, and delete the rows of other areas. Then repeat this "
        "command, with --crystal."
    )
