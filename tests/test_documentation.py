"""The manual quotes what was measured, and loads nothing from other hosts.

Each row of results in docs/measured/ names the source of its figures in a comment:

    | 40 own <!-- series of @ depth; * scans @ range(depth) --> | 0.90 (0.46 to 1.00) | `command` |

Each source is "LINES @ FIELDS" in the output of the command. Together, the sources must give
exactly the figures of the other cells, in their order. Signs are not compared.

LINES   series of       the lines that begin with these words; * stands for any text
        alloys / Of     the first line "Of" after the line "alloys"
        bent .. wall    these two lines, and all between them
FIELDS  depth, depth+1  the first figure after the word "depth", and the next figure
        3, -1           the third figure of the whole line, and the last
        range(depth)    the minimum and the maximum over the lines; also min() and max()
        minutes(3)      a figure in seconds, as minutes with one decimal
        (no @)          all figures of the line

The README and the accuracy page repeat cells of those rows, which `REPEATED_CELLS` lists.
"""

import json
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import cache
from pathlib import Path

import pytest

from benchmarks.public_data import DATA_SETS
from benchmarks.scans.line_scores import DEPTH_TOLERANCE, RADIUS_PX

DOCS = Path(__file__).resolve().parents[1] / "docs"
BUILT = DOCS / "_build" / "html"
README = DOCS.parent / "README.md"
SUMMARY = DOCS / "accuracy.md"
MEASURED = DOCS / "measured"
PAGES = sorted(page for page in DOCS.rglob("*.md") if not page.is_relative_to(BUILT.parent))
PAGES_WITH_RESULTS = sorted(MEASURED.glob("*.md"))
TABLE_OF_TERMS = "| term |"
NOTEBOOKS = sorted((DOCS.parent / "notebooks").glob("*.ipynb"))
# The first is only text, and the images of the second may not enter the repository.
STORED_WITHOUT_OUTPUT = ("00_start_here", "08_measured_images")
MAX_NOTEBOOK_BYTES = 3_000_000
ELSEWHERE = re.compile(r"^\s*(https?:)?//", re.IGNORECASE)
# Links that a reader may follow are not loaded.
LOADED = re.compile(r"<(?:script|link|img|iframe|source)\b[^>]*?\b(?:src|href)=\"([^\"]+)\"")
IN_STYLE = re.compile(r"(?:@import\s+|url\(\s*)[\"']?((?:https?:)?//[^\"')\s]+)", re.IGNORECASE)
# Digits in names (F1, 2sig, 1-11, 0.5.0) are no figures. NaN keeps its column in a table.
FIGURE = re.compile(r"(?<![\w.])(?<!\d-)(?:\d+(?:\.\d+)?|NaN)(?!\w|\.\d)")

RECALL = "3D recall"
BASELINE = "constant-depth baseline"
DEPTH_ERROR = "median depth error, nm"
UNSIGNED = "lines with correct ±b"
SIGNED = "lines with correct signed b"
CORRECT = "assigned b correct"

SEGMENTS = ("two rings of", "four quadrants")
ONE_SCAN = "10 independent ordinary scans"
CHAIN = "the whole scan, by the chain"
REFINED = "ten ordinary scans"
EIGHT_IMAGES = "16 own foils"
HARD = "three hard figures"
TUNED = "nine figures"


@dataclass(frozen=True)
class Cell:
    """Figures of the detailed results, by the beginning of their row and by their column.

    One beginning stands for the first such row, and several for the range over all such rows.
    `positions` chooses among the figures of the cell.
    """

    beginning: str | tuple[str, ...]
    column: str
    positions: tuple[int, ...] | None = None
    in_percent: bool = False


def percent(beginning: str | tuple[str, ...], column: str, *positions: int) -> Cell:
    return Cell(beginning, column, positions or None, in_percent=True)


def cells_of_a_route(beginning: str, vectors: str) -> list[list[Cell]]:
    """Return the cells that a row of the accuracy page repeats from one detailed row."""
    return [
        [percent(beginning, RECALL, 0)],
        [Cell(beginning, DEPTH_ERROR)],
        [percent(beginning, vectors)],
        [percent(beginning, CORRECT)],
    ]


TOLERANCES = [RADIUS_PX, 100 * DEPTH_TOLERANCE]
HARD_VECTORS = [Cell(HARD, "agree"), Cell(HARD, "defects found", (1,))]
UNSEEN_LENGTH = [percent("the default, twelve", "error")]
# For each line with figures, in order and by some of its words: the sources of each of its cells.
# A line of prose is one cell. A number is a constant of the benchmarks.
REPEATED_CELLS = {
    README: {
        "Recall is the fraction": [TOLERANCES],
        "| one scan": [
            [percent(CHAIN, RECALL, 0)],
            [percent("among them, 3,000 electrons", RECALL)],
        ],
        "| four quadrants": [[percent("four quadrants", RECALL, n)] for n in (0, 1)],
        "| eight micrographs": [
            [percent(EIGHT_IMAGES, RECALL, 0)],
            [percent("irradiated lamellae", RECALL, 0)],
        ],
        "| published": [[Cell(TUNED, "agree"), Cell(TUNED, "defects found", (1,))], HARD_VECTORS],
        "| one measured image": [[percent("the default, six", "error")], UNSEEN_LENGTH],
        "at one depth": [[percent(CHAIN, BASELINE)]],
    },
    SUMMARY: {
        "Recall is the fraction": [TOLERANCES],
        "`one scan": [
            [percent(ONE_SCAN, RECALL, 0)],
            [Cell(ONE_SCAN, DEPTH_ERROR)],
            [percent(REFINED, SIGNED)],
            [percent(REFINED, CORRECT)],
        ],
        "`four to sixteen segments": [[percent(SEGMENTS, RECALL)]],
        "`three scans": cells_of_a_route("10 own series", SIGNED),
        "`eight micrographs": cells_of_a_route(EIGHT_IMAGES, UNSIGNED),
        "`four micrographs": cells_of_a_route("4: four reflections", UNSIGNED),
        "`six micrographs": cells_of_a_route("20 own areas", SIGNED),
    },
}


def from_elsewhere(folder: Path) -> set[str]:
    """What the pages and styles of a folder load from other hosts."""
    pages = [a for page in folder.rglob("*.html") for a in LOADED.findall(page.read_text("utf-8"))]
    styles = [a for style in folder.rglob("*.css") for a in IN_STYLE.findall(style.read_text())]
    return {a for a in pages + styles if ELSEWHERE.match(a)}


@pytest.fixture(scope="module")
def formula(tmp_path_factory):
    """A page with a formula, built as all others are."""
    pytest.importorskip("mathjax", reason="the documentation's packages are not installed")
    folder = tmp_path_factory.mktemp("docs")
    (folder / "source").mkdir()
    (folder / "source" / "index.md").write_text("# Depth\n\n$$z = \\frac{d}{\\theta}$$\n")
    command = [sys.executable, "-m", "sphinx", "-q", "-c", DOCS, folder / "source", folder / "html"]
    subprocess.run(command, check=True, capture_output=True)
    return folder / "html"


def test_a_page_with_a_formula_loads_nothing_from_elsewhere(formula):
    assert "tex-svg-full.js" in (formula / "index.html").read_text("utf-8")
    assert from_elsewhere(formula) == set()


def test_all_pages_load_nothing_from_elsewhere():
    if not (BUILT / "index.html").exists():
        pytest.skip("not built: make docs")
    assert len(list(BUILT.rglob("*.html"))) > 20
    assert from_elsewhere(BUILT) == set()


def test_what_is_loaded_from_elsewhere_is_found(formula, tmp_path):
    folder = shutil.copytree(formula, tmp_path / "html")
    page = folder / "index.html"
    page.write_text(page.read_text("utf-8") + '<script src="https://example.org/a.js"></script>')
    (folder / "_static" / "more.css").write_text("@import '//example.org/b.css';")
    assert from_elsewhere(folder) == {"https://example.org/a.js", "//example.org/b.css"}


def test_the_map_for_contributors_names_files_that_exist():
    package, missing = DOCS.parent / "hyperspy_stereo", []
    for row in (DOCS / "contributing.md").read_text("utf-8").splitlines():
        folders = [DOCS.parent, package]
        folders += [package / name for name in re.findall(r"`([\w/]+/)`", row)]
        for name in re.findall(r"`([\w/-]+\.(?:py|json|html|css))`", row):
            found = next((f / name for f in folders if (f / name).exists()), None)
            if found is None:
                missing.append(name)
            else:
                folders.append(found.parent)  # "next to it"
    assert missing == []


def test_links_of_the_readme_lead_to_files():
    links = re.findall(r"\]\((?!http)([^)]+)\)", README.read_text("utf-8"))
    assert len(links) > 10
    assert [link for link in links if not (DOCS.parent / link).exists()] == []


def test_every_picture_is_shown():
    text = "".join(page.read_text("utf-8") for page in [README, *PAGES])
    stored = {path.relative_to(DOCS).as_posix() for path in (DOCS / "pictures").rglob("*.*")}
    assert stored == set(re.findall(r"pictures/[\w/]+\.\w+", text))


@dataclass(frozen=True)
class Row:
    """A row of results in the manual."""

    label: str
    sources: str
    cells: dict[str, str]  # by the heading of their column
    command: str
    has_dagger: bool


@cache
def recorded_outputs() -> dict[str, str]:
    """What each command printed; the first line of a file is the command."""
    outputs = {}
    for path in MEASURED.glob("*.txt"):
        command, _, output = path.read_text("utf-8").partition("\n")
        outputs[command.removeprefix("$ python -m benchmarks ")] = output
    return outputs


def split_cells(line: str) -> list[str]:
    return [cell.strip() for cell in line.split("|")[1:-1]]


@cache
def read_rows() -> list[Row]:
    """Return the rows of results; a table may have one command, in the text above it."""
    rows = []
    command_of_table = ""
    text = "\n\n".join(page.read_text("utf-8").strip() for page in PAGES_WITH_RESULTS)
    for block in text.split("\n\n"):
        if named := re.search(r"Command: (`[^`]+`( †)?)", block):
            command_of_table = named[1]
        if not block.startswith("|") or block.startswith(TABLE_OF_TERMS):
            continue
        header, _, *lines = block.splitlines()
        columns = split_cells(header)
        assert len(set(columns)) == len(columns), f"Two columns have one heading: {header}"
        for line in lines:
            cells = dict(zip(columns, split_cells(line), strict=True))
            label, _, sources = cells.pop(columns[0]).removesuffix(" -->").partition(" <!-- ")
            command = cells.pop("command", command_of_table)
            rows.append(Row(label, sources, cells, command.strip("` †"), "†" in command))
    return rows


def find_lines(lines: list[str], beginning: str) -> list[int]:
    """Return the indices of the lines that begin with some whole words."""
    pattern = re.escape(beginning).replace(r"\*", ".*") + r"(?!\w)"
    indices = [index for index, line in enumerate(lines) if re.match(pattern, line)]
    assert indices, f"No line begins with {beginning!r}"
    return indices


def select_lines(output: str, selection: str) -> list[str]:
    """Return the LINES of a source, with single spaces between their words."""
    lines = [" ".join(line.split()) for line in output.splitlines()]
    if " / " in selection:
        heading, beginning = selection.split(" / ")
        following = lines[find_lines(lines, heading)[0] + 1 :]
        return [following[find_lines(following, beginning)[0]]]
    if " .. " in selection:
        first, last = selection.split(" .. ")
        return lines[find_lines(lines, first)[0] : find_lines(lines, last)[0] + 1]
    return [lines[index] for index in find_lines(lines, selection)]


def read_figure(line: str, field: str) -> str:
    """Return the figure at a position in a line, or after a word."""
    if re.fullmatch(r"-?\d+", field):
        position = int(field)
        index = position - 1 if position > 0 else position
        figures = FIGURE.findall(line)
    else:
        word, _, offset = field.partition("+")
        index = int(offset or 0)
        figures = FIGURE.findall(f" {line}".partition(f" {word} ")[2])
    assert -len(figures) <= index < len(figures), f"No figure {field!r} in: {line}"
    return figures[index]


def read_field(lines: list[str], field: str) -> list[str]:
    """Return the extremes of a field over some lines, or the figure on which the lines agree."""
    if in_seconds := re.fullmatch(r"minutes\((.+)\)", field):
        return [f"{float(seconds) / 60:.1f}" for seconds in read_field(lines, in_seconds[1])]
    if extremes := re.fullmatch(r"(range|min|max)\((.+)\)", field):
        figures = [read_figure(line, extremes[2]) for line in lines]
        minimum = min(figures, key=float)
        maximum = max(figures, key=float)
        return {"range": [minimum, maximum], "min": [minimum], "max": [maximum]}[extremes[1]]
    figures = {read_figure(line, field) for line in lines}
    assert len(figures) == 1, f"The lines differ in {field!r}:\n" + "\n".join(lines)
    return list(figures)


def check_row(row: Row, output: str) -> None:
    """Assert that the figures of a row are those that its sources select from an output."""
    measured = []
    source_lines = []
    for source in filter(None, row.sources.split("; ")):
        selection, _, fields = source.partition(" @ ")
        lines = select_lines(output, selection)
        source_lines += [line for line in lines if line not in source_lines]
        if not fields:
            measured += FIGURE.findall(" ".join(lines))
        for field in fields.split():
            measured += read_field(lines, field)
    results = " | ".join(row.cells.values())
    report = [
        f"{row.label} | {results}",
        f"should quote {' '.join(measured)}",
        f"according to <!-- {row.sources} --> and these lines of `{row.command}`:",
        *source_lines,
    ]
    if FIGURE.findall(results) != measured:
        raise AssertionError("\n".join(report))


def find_rows(beginning: str | tuple[str, ...], column: str) -> list[Row]:
    """Return the rows of the detailed results that have this beginning and this column."""
    rows = [row for row in read_rows() if row.label.startswith(beginning) and column in row.cells]
    assert rows, f"The detailed results have no row {beginning!r} with a column {column!r}"
    return rows


def find_row(beginning: str, column: str) -> Row:
    return find_rows(beginning, column)[0]


def read_source(source: Cell | float) -> list[str]:
    """Return the figures of a cell or of a constant, as a page repeats them."""
    if not isinstance(source, Cell):
        return [f"{source:g}"]
    rows = find_rows(source.beginning, source.column)
    by_row = [FIGURE.findall(row.cells[source.column]) for row in rows]
    figures = by_row[0]
    if isinstance(source.beginning, tuple):
        first_figures = sorted((each[0] for each in by_row), key=float)
        figures = [first_figures[0], first_figures[-1]]
    if source.positions:
        figures = [figures[position] for position in source.positions]
    if source.in_percent:
        figures = [f"{100 * float(figure):g}" for figure in figures]
    return figures


def read_summary(page: Path) -> str:
    """Return the part of a page that repeats results."""
    text = page.read_text("utf-8")
    return text.split("## How far it is tested")[1].split("##")[0] if page == README else text


def check_summary(page: Path, text: str) -> None:
    """Assert that all figures of a summary are those of the cells that it repeats."""
    lines = [line for line in text.splitlines() if FIGURE.search(line)]
    sources_by_words = REPEATED_CELLS[page]
    assert len(lines) == len(sources_by_words), "Each line that repeats figures needs its sources"
    for line, (words, sources_by_cell) in zip(lines, sources_by_words.items(), strict=True):
        assert words in line
        cells = split_cells(line) if line.startswith("|") else [line]
        for cell, sources in zip(filter(FIGURE.search, cells), sources_by_cell, strict=True):
            figures = [figure for source in sources for figure in read_source(source)]
            assert FIGURE.findall(cell) == figures, f"{words!r} repeats {sources}"


def change_last_digits(text: str):
    """Yield copies of a text, each with one figure raised or lowered by one in its last digit."""
    for figure in FIGURE.finditer(text):
        value = Decimal(figure[0])
        step = Decimal(10) ** value.as_tuple().exponent
        for neighbour in (value - step, value + step):
            yield f"{text[: figure.start()]}{neighbour}{text[figure.end() :]}"


def assert_rejected(row: Row, wrong_cells: dict[str, str]) -> None:
    with pytest.raises(AssertionError, match="should quote"):
        check_row(replace(row, cells=row.cells | wrong_cells), recorded_outputs()[row.command])


@pytest.mark.parametrize("row", read_rows(), ids=lambda row: row.label[:50])
def test_a_row_quotes_what_its_command_printed(row):
    check_row(row, recorded_outputs()[row.command])


def test_each_output_is_quoted():
    assert {row.command for row in read_rows()} == set(recorded_outputs())


def test_each_output_names_the_commit_that_was_measured():
    for command, output in recorded_outputs().items():
        assert re.match(r"commit [0-9a-f]{8}\n", output), command


def test_any_figure_with_a_wrong_last_digit_is_rejected():
    for row in read_rows():
        for column, cell in row.cells.items():
            for wrong_cell in change_last_digits(cell):
                assert_rejected(row, {column: wrong_cell})


def test_exchanged_columns_are_rejected():
    row = find_row("10 independent", RECALL)
    assert_rejected(row, {RECALL: row.cells["precision"], "precision": row.cells[RECALL]})


def test_the_figure_of_another_row_is_rejected():
    other_row = find_row("among them, 3,000 electrons", RECALL)
    row = find_row("among them, the usual settings", RECALL)
    assert_rejected(row, {RECALL: other_row.cells[RECALL]})


def test_figures_without_a_source_are_rejected():
    assert_rejected(replace(find_row("10 independent", RECALL), sources=""), {})


def test_a_range_that_omits_an_area_is_rejected():
    row = Row("errors", "area @ range(nm)", {"nm": "2.5 to 9.0"}, "study", has_dagger=False)
    output = "area A nm 9.0\narea B nm 2.5\n"
    check_row(row, output)
    with pytest.raises(AssertionError, match=r"should quote 2\.5 10\.1"):
        check_row(row, output + "area C nm 10.1\n")


@pytest.mark.parametrize("page", REPEATED_CELLS, ids=lambda page: page.name)
def test_a_summary_repeats_the_detailed_results(page):
    check_summary(page, read_summary(page))


@pytest.mark.parametrize("page", REPEATED_CELLS, ids=lambda page: page.name)
def test_any_figure_of_a_summary_with_a_wrong_last_digit_is_rejected(page):
    for wrong_text in change_last_digits(read_summary(page)):
        with pytest.raises(AssertionError, match="repeats"):
            check_summary(page, wrong_text)


def test_a_figure_of_a_summary_without_a_source_is_rejected():
    with pytest.raises(AssertionError, match="needs its sources"):
        check_summary(SUMMARY, read_summary(SUMMARY) + "\nRecall is 99 %.")


def needs_outside_data(row: Row) -> bool:
    if row.command.startswith("columns shapes") and row.label.startswith("Simulated"):
        return False  # the file only adds a measured particle
    return bool(re.search(r"FOLDER|FILE|\.npz", row.command))


def is_served_by_fetch(row: Row) -> bool:
    """Return whether `fetch` has the data of a row; one command can read several data sets."""
    for name, data_set in DATA_SETS.items():
        for template in data_set.commands:
            with_placeholder = template.format(file="FILE", folder="FOLDER")
            if row.command == with_placeholder and name in row.label.lower():
                return True
            if row.command == template.replace("{file}", data_set.converted_name):
                return True
    return False


def test_a_row_has_a_dagger_exactly_if_its_data_cannot_be_fetched():
    for row in read_rows():
        lacks_data = needs_outside_data(row) and not is_served_by_fetch(row)
        assert row.has_dagger == lacks_data, f"{row.label}: `{row.command}`"


def test_notebooks_are_light():
    assert sum(path.stat().st_size for path in NOTEBOOKS) <= MAX_NOTEBOOK_BYTES


@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda path: path.stem)
def test_a_notebook_keeps_pictures_but_no_pages_or_widgets(path):
    """`python docs/store_notebooks.py NOTEBOOK` makes it so."""
    notebook = json.loads(path.read_text("utf-8"))
    outputs = [output for cell in notebook["cells"] for output in cell.get("outputs", [])]
    shown = [output["data"] for output in outputs if "data" in output]
    kinds = {kind for data in shown for kind in data}
    html = "".join(line for data in shown for line in data.get("text/html", []))
    assert "widgets" not in notebook["metadata"]
    assert kinds <= {"text/plain", "text/html", "image/png", "image/jpeg"}
    has_pictures = bool(kinds & {"image/png", "image/jpeg"})
    assert has_pictures == (path.stem not in STORED_WITHOUT_OUTPUT)
    assert not re.search("<iframe|<script|base64", html)
