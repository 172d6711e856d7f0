"""Miller indices as print has them: with bars in place of minus signs."""

from __future__ import annotations

import re


def plane_text(label: str) -> str:
    """Return a label such as (1-11) as matplotlib's mathtext, without its brackets."""
    return f"${_with_bars(label.strip('()') or '?')}$"


def vector_text(label: str) -> str:
    """Return a label such as 1/2[1-10], ±[100] or <c+a> as matplotlib's mathtext."""
    if "<" not in label and "[" not in label:  # words in place of a vector
        return label
    if "<" in label:
        factor, _, indices = label.rstrip(">").partition("<")
        text = f"${label}$" if indices[0].isalpha() else vector_text(f"{factor}[{indices}]")
        return re.sub(r"[<\[](.*)[>\]]", r"\\langle{\1}\\rangle", text)
    factor, _, indices = label.rstrip("]").partition("[")
    factor = re.sub(r"(\d+)/(\d+)", r"\\frac{\1}{\2}", factor)
    factor = factor.replace("±", r"{\pm}")
    return f"${factor}[{_with_bars(indices)}]$"


def bar_indices_in_html(html: str) -> str:
    """Return HTML whose planes and directions show bars, and are still copied with minus signs."""

    def with_bars(label: re.Match) -> str:
        digits = r"\d+" if " " in label[0] else r"\d"
        return re.sub(rf"-({digits})", r'<span class="bar"><span>-</span>\1</span>', label[0])

    return re.sub(r"[(\[](?:-?\d ?){3,}[)\]]", with_bars, html)


def _with_bars(indices: str) -> str:
    digits = r"\d+" if " " in indices else r"\d"
    barred = re.sub(rf"-({digits})", r"\\overline{\1}", indices)
    separated = barred.replace(r"}\overline", r"}\,\overline")  # or two bars would merge
    return separated.replace(" ", r"\;")
