"""Miller and Miller-Bravais indices as exact fractions, and their labels."""

from __future__ import annotations

import re
from collections.abc import Sequence
from fractions import Fraction
from math import isfinite, lcm

# fractions of lattice vectors in Burgers vectors have small denominators: 2, 3, 6, 12, ...
LARGEST_DENOMINATOR = 48
ROUNDING = 0.002  # of the largest index, by which a decimal may miss a fraction, as 0.333 does
DECIMAL_DIGITS = 4


def direction_label(indices: Sequence[Fraction | int], four: bool = False) -> str:
    """Write three indices of a direction, such as 1/2[1-10]; with `four`, as Miller-Bravais."""
    u, v, w = indices = [Fraction(index) for index in indices]
    if four:
        first, second = (2 * u - v) / 3, (2 * v - u) / 3
        indices = (first, second, -first - second, w)
    below = lcm(*(index.denominator for index in indices))
    whole = _joined([int(index * below) for index in indices])
    return f"[{whole}]" if below == 1 else f"1/{below}[{whole}]"


def plane_label(hkl: Sequence[int], four: bool = False) -> str:
    """Write the indices of a plane, such as (1-11); with `four`, as Miller-Bravais."""
    h, k, last = hkl
    whole = (h, k, -h - k, last) if four else (h, k, last)
    return f"({_joined([int(index) for index in whole])})"


def _joined(indices: list[int]) -> str:
    """Write indices side by side; with spaces if one has several digits."""
    return (" " if max(map(abs, indices)) > 9 else "").join(map(str, indices))


def is_positive(indices: Sequence) -> bool:
    """Whether the first non-zero index is positive; picks one of two opposite vectors."""
    return next((i > 0 for i in indices if i != 0), False)


def as_fractions(indices: Sequence[float | Fraction], name: str, hexagonal: bool) -> list[Fraction]:
    """Three or four indices as exact fractions, after checking them."""
    try:
        values = [i if isinstance(i, Fraction) else float(i) for i in indices]
    except (TypeError, ValueError) as error:
        raise ValueError(f"{name} must be three or four numbers; got {indices!r}.") from error
    given = tuple(indices)
    if len(values) not in (3, 4) or not all(map(isfinite, values)):
        raise ValueError(f"{name} must be three or four finite numbers; got {given}.")
    exact = [Fraction(i).limit_denominator(LARGEST_DENOMINATOR) for i in values]
    tolerance = ROUNDING * max(abs(float(value)) for value in values)
    errors = [float(value - near) for value, near in zip(values, exact, strict=True)]
    if max(map(abs, errors)) > tolerance:
        # Decimals of an indexing program, which stand for no small fractions.
        exact = [Fraction(f"{float(value):.{DECIMAL_DIGITS}g}") for value in values]
    is_rounded = not all(i == int(i) for i in values)
    if len(exact) == 4 and is_rounded and abs(float(sum(exact[:3]))) <= 3 * tolerance:
        exact[2] = -exact[0] - exact[1]
    if not any(exact):
        raise ValueError(f"{name} must not be all zero.")
    if len(exact) == 4 and not hexagonal:
        raise ValueError(f"{name} {given} has four indices, but the lattice is not hexagonal.")
    if len(exact) == 4 and sum(exact[:3]) != 0:
        raise ValueError(
            f"the first three of four indices must add up to zero; those of {name} {given} do not. "
            "The third is minus the sum of the first two."
        )
    return exact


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
