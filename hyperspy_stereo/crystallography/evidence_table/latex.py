"""The evidence as LaTeX that needs no package, in blocks that fit the page of an article."""

from __future__ import annotations

from collections.abc import Sequence
from math import isnan

from hyperspy_stereo.crystal.indices import plane_text, vector_text
from hyperspy_stereo.crystallography.evidence_table.rows import (
    DISPUTED,
    DOUBT,
    Entry,
    Row,
    list_footnotes,
)
from hyperspy_stereo.lines.series.verdicts import DOUBTED, Verdict

MAX_ROWS = 36  # of one block
MAX_COLUMNS = 6  # reflections in one block
RULE = r"\hline\noalign{\smallskip}"  # the gap keeps bars apart from it
OPENING = r"""% line, burgers, probability and contrast under each g, by hyperspy_stereo
\begingroup
\footnotesize
\setlength{\tabcolsep}{3pt}
\renewcommand{\arraystretch}{1.35}"""
IN_BRACKETS = r", with $\mathbf{g\cdot b}$ in brackets where a line has one vector."


def format_latex(rows: Sequence[Row], heads: Sequence[str]) -> str:
    """Return the table and the key to its letters; `heads` are such as "(1-11) image 2"."""
    blocks = [
        _format_block(rows[top : top + MAX_ROWS], heads, slice(left, left + MAX_COLUMNS))
        for top in range(0, len(rows), MAX_ROWS)
        for left in range(0, len(heads), MAX_COLUMNS)
    ]
    verdicts = sorted({entry.verdict for row in rows for entry in row.entries})
    key = [f"{_abbreviate(verdict)}:~{verdict.label}" for verdict in verdicts]
    if any(row.favourite for row in rows):
        key.append(r"$\mathbf{b}$ in brackets:~the favourite of an undecided line")
    has_products = any(entry.g_dot_b for row in rows for entry in row.entries)
    legend = [
        r"\noindent Contrast under each $\mathbf{g}$" + (IN_BRACKETS if has_products else "."),
        "; ".join([*key, r"$P$:~probability of $\mathbf{b}$", *list_footnotes(rows)]) + ".",
    ]
    text = "\n".join([OPENING, *blocks, *legend, r"\par\endgroup", ""])
    return text.replace(DISPUTED, r"$^\dagger$")


def _format_block(rows: Sequence[Row], heads: Sequence[str], columns: slice) -> str:
    titles = ["line", r"$\mathbf{b}$", "$P$", *map(_format_head, heads[columns])]
    alignment = "rrc" + "l" * len(heads[columns])
    text = [rf"\noindent\begin{{tabular}}{{{alignment}}}", RULE, _join(titles), RULE]
    for row in rows:
        vector = vector_text(row.burgers) if row.has_vector else row.burgers
        if row.favourite:
            vector = f"({vector_text(row.favourite)})"
        probability = "" if isnan(row.probability) else f"{row.probability:.2f}"
        entries = map(_format_entry, row.entries[columns])
        text.append(_join([row.title, vector + row.marks, probability, *entries]))
    return "\n".join([*text, r"\hline", r"\end{tabular}\par\smallskip"])


def _format_head(head: str) -> str:
    reflection, _, recording = head.partition(") ")
    indices = plane_text(reflection)
    return rf"\shortstack[l]{{{indices}\\\tiny {recording}}}" if recording else indices


def _format_entry(entry: Entry) -> str:
    letter = _abbreviate(entry.verdict) + entry.marks
    product = entry.g_dot_b.replace("±", r"\pm")
    return rf"{letter}\,$({product})$" if product else letter


def _abbreviate(verdict: Verdict) -> str:
    """Return the initial of a verdict, which is a capital if the verdict tells of g·b."""
    initial = verdict.label[0] + DOUBT * (verdict in DOUBTED)
    return initial.upper() if verdict.is_judged else initial


def _join(cells: Sequence[str]) -> str:
    return " & ".join(cells) + r" \\"
