"""Tables that are written from the code and the benchmarks when the manual is built.

A page asks for a table by the comment ``<!-- generated: NAME -->``.
"""

import argparse
import re
from collections.abc import Callable, Iterable
from fractions import Fraction
from math import lcm
from pathlib import Path

MARKER = re.compile(r"<!-- generated: (.+?) -->")


def describe_options(parser: argparse.ArgumentParser) -> list[str]:
    """Return a row of a Markdown table for each argument of a subcommand."""
    rows = []
    for action in parser._actions:
        if action.dest == "help":
            continue
        names = action.option_strings or [str(action.metavar or action.dest)]
        spellings = ", ".join(f"`{name}`" for name in names)
        rows.append(f"| {spellings} | {protect_options(action.help or '')} |")
    return rows


def protect_options(text: str) -> str:
    """Set the names of options as code, so that their two hyphens do not become a dash."""
    return re.sub(r"--[a-z][a-z-]*", r"`\g<0>`", " ".join(text.split()))


def write_command_options() -> str:
    """Return a section for each subcommand of ``hyperspy-stereo`` that has options."""
    from hyperspy_stereo.command.__main__ import _parser

    (subcommands,) = [action for action in _parser()._actions if action.dest == "command"]
    purposes = {choice.dest: choice.help for choice in subcommands._choices_actions}
    lines = []
    for name, parser in subcommands.choices.items():
        rows = describe_options(parser)
        if not rows:
            continue
        lines += [f"## hyperspy-stereo {name}", ""]
        lines += [f"Use this command to {purposes[name]}.", ""]
        lines += [protect_options(parser.epilog or ""), ""]
        lines += ["| argument | meaning |", "|---|---|", *rows, ""]
    return "\n".join(lines)


def join_indices(indices: Iterable[int | Fraction]) -> str:
    """Return Miller indices with true minus signs, at which a line does not break."""
    return "".join(map(str, indices)).replace("-", "−")


def format_plane(hkl: tuple[int, ...], is_hexagonal: bool) -> str:
    """Return a family of planes, such as {111} or {10-11}."""
    if is_hexagonal:
        hkl = (hkl[0], hkl[1], -hkl[0] - hkl[1], hkl[2])
    return "{" + join_indices(hkl) + "}"


def format_direction(uvw: tuple[Fraction, ...], is_hexagonal: bool) -> str:
    """Return a family of directions with its common fraction, such as 1/2⟨110⟩."""
    if is_hexagonal:
        u, v, w = uvw
        uvw = ((2 * u - v) / 3, (2 * v - u) / 3, -(u + v) / 3, w)
    denominator = lcm(*(index.denominator for index in uvw))
    indices = join_indices(index * denominator for index in uvw)
    return f"⟨{indices}⟩" if denominator == 1 else f"1/{denominator}⟨{indices}⟩"


def write_preset_crystals() -> str:
    """Return a table of the crystals that are known by name, with their slip systems."""
    from hyperspy_stereo.crystal.structure import PRESETS

    names_by_slip: dict[str, list[str]] = {}
    for crystal in PRESETS.values():
        families = []
        for family in crystal.burgers:
            planes = ", ".join(format_plane(plane, crystal.hexagonal) for plane in family.planes)
            vector = f'`"{family.kind}"`: {format_direction(family.uvw, crystal.hexagonal)}'
            families.append(f"{vector} on {planes}" if planes else vector)
        names_by_slip.setdefault("<br>".join(families), []).append(f'`"{crystal.name}"`')
    rows = [f"| {', '.join(names)} | {slip} |" for slip, names in names_by_slip.items()]
    return "\n".join(["| name | `kind`, Burgers vector and glide planes |", "|---|---|", *rows])


def write_series_metadata() -> str:
    """Return a table of the entries below ``metadata.Stereo.Series``."""
    from hyperspy_stereo.lines.series.metadata import list_entries

    rows = [f"| `{name}` | {entry.meaning} |" for name, entry in list_entries().items()]
    return "\n".join(["| below `metadata.Stereo.Series` | meaning |", "|---|---|", *rows])


def write_benchmark_outputs() -> str:
    """Return a table of the recorded outputs, whose first lines are their command and commit."""
    rows = []
    for path in sorted(Path(__file__).with_name("measured").glob("*.txt")):
        command, commit = path.read_text("utf-8").splitlines()[:2]
        command = command.removeprefix("$ python -m benchmarks ").replace("|", r"\|")
        rows.append(f"| [`{command}`]({path.name}) | `{commit.removeprefix('commit ')}` |")
    return "\n".join(["| output of | commit |", "|---|---|", *rows])


TABLES: dict[str, Callable[[], str]] = {
    "options of the command": write_command_options,
    "preset crystals": write_preset_crystals,
    "metadata of a series": write_series_metadata,
    "outputs of the benchmarks": write_benchmark_outputs,
}


def insert_tables(page: str) -> str:
    """Return the text of a page with its generated tables."""
    return MARKER.sub(lambda marker: TABLES[marker[1]](), page)
