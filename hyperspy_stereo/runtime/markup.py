"""The HTML of cards and reports, by templates that escape all text which they are given."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Iterable, Sequence
from functools import cache
from typing import Any

from markupsafe import Markup


def html_table(caption: str, figures: list[tuple[str, str]]) -> Markup:
    """Return names and values as a table."""
    return render("table", caption, figures)


def html_card(
    caption: str, figures: list[tuple[str, str]], picture: bytes | None, doubts: Sequence[str]
) -> Markup:
    """Return a PNG `picture` beside a table for notebooks, above a list of doubts."""
    return render("card", caption, figures, picture and png_address(picture), doubts)


def html_paragraphs(texts: Iterable[str], css_class: str = "") -> Markup:
    """Return a paragraph for each text."""
    return render("paragraphs", texts, css_class)


def html_list(items: Sequence[str], is_numbered: bool = False) -> Markup:
    """Return a list; nothing if it has no items."""
    return render("list", items, "ol" if is_numbered else "ul")


def png_address(picture: bytes) -> str:
    """Return the address of a picture that is a part of its page."""
    return f"data:image/png;base64,{b64encode(picture).decode()}"


def render(macro: str, *args: Any, **kwargs: Any) -> Markup:
    """Return what a macro of ``templates.html`` gives. Text that is added to it is escaped too."""
    return getattr(_load_macros(), macro)(*args, **kwargs)


@cache
def _load_macros() -> Any:
    import jinja2

    loader = jinja2.PackageLoader("hyperspy_stereo.runtime", ".")
    environment = jinja2.Environment(loader=loader, autoescape=True, trim_blocks=True)
    return environment.get_template("templates.html").module
