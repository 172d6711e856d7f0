"""Lay out the evidence for a printed page: a row for each line, a column for each reflection."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from typing import TYPE_CHECKING

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from hyperspy_stereo.crystal.indices import vector_text
from hyperspy_stereo.crystallography.evidence_table.choosing import choose_examples, group_columns
from hyperspy_stereo.crystallography.evidence_table.rows import Row, collect_rows, list_footnotes
from hyperspy_stereo.lines.record.labels import find_numbered_lines, list_named_lines
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.record import step_units
from hyperspy_stereo.plotting.evidence.crops import Source, crop_line, series_with_images
from hyperspy_stereo.plotting.evidence.row import (
    MUTED,
    draw_crop,
    draw_heads,
    draw_scale_bar,
    text_size,
    write_verdict,
)
from hyperspy_stereo.plotting.style import CellFigure

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

N_EXAMPLES = 6  # rows of crops, unless the lines are chosen
MAX_CROPS = 400
LABEL_LETTERS = 14  # in a row of the text beside the crops
PAGE_INCH = (7.0, 9.0)  # a figure grows beyond this only if its crops would be too small
PT_PER_INCH = 72
# The layout, in units of the size of the text.
MIN_CROP_EM = 7.0
MAX_CROP_EM = 15.0
GAP_EM = 0.35
LABEL_EM = 9.5  # left of a row
HEAD_EM = 5.6  # above the first row
CAPTION_EM = 3.1  # below a row
TEXT_LINE_EM = 1.2
LETTER_EM = 0.52  # mean width in the footnotes


def plot_evidence(
    network: DislocationNetwork,
    lines: int | str | Sequence[int | str] | None = None,
    indices: Sequence[int] | None = None,
    simulated: bool = False,
    figure: Figure | None = None,
    n_examples: int = N_EXAMPLES,
) -> Figure:
    """See `DislocationNetwork.plot_evidence`; it draws into a `figure` if one is given."""
    series = series_with_images(network, "plot_evidence")
    if simulated and not series.matches:
        raise ValueError(
            "simulated=True needs a fit of the contrast, and these lines keep none. Leave it out, "
            "or fit bright-field STEM images with refine_region(roi) first."
        )
    if network.n_lines == 0 or (lines is not None and np.size(lines) == 0):
        raise ValueError("plot_evidence() needs at least one line, and got none.")
    sources: list[Source] = ["measured", "simulated"] if simulated else ["recorded"]
    columns = group_columns(series, indices)
    if lines is None:
        chosen = list_named_lines(network) or choose_examples(network, n_examples // len(sources))
    else:
        chosen = find_numbered_lines(network, lines)
    if (n_crops := len(chosen) * len(sources) * len(columns)) > MAX_CROPS:
        raise ValueError(
            f"{len(chosen)} lines make {n_crops} crops, and a figure takes {MAX_CROPS}. Draw a "
            "few lines at a time; evidence_table() lists any number of lines."
        )

    rows = collect_rows(network, chosen, columns)
    shares_columns = max(map(len, columns)) > 1
    footnotes = list_footnotes(rows)
    if any(row.has_vector and not row.burgers.startswith("±") for row in rows):
        footnotes.append("line sense from orange to white (FS/RH)")
    if any(row.favourite for row in rows):
        footnotes.append("in brackets: the favourite of an undecided line")
    footnotes += [f"line {row.title}: {row.reason.why}" for row in rows if row.reason.why]
    figure = figure or plt.figure(FigureClass=CellFigure, layout="none")
    caption_em = CAPTION_EM + (TEXT_LINE_EM if shares_columns else 0)
    axes = _lay_out(figure, (len(rows), len(sources), len(columns)), caption_em, footnotes)

    for row, block in zip(rows, axes, strict=True):
        for entry, stack in zip(row.entries, block.T, strict=True):
            for source, ax in zip(sources, stack, strict=True):
                draw_crop(ax, crop_line(network, row.line, entry.image, source))
            write_verdict(stack[-1], entry)
            if shares_columns:
                name = name_recording(network, entry.image)
                stack[0].set_title(name, size=0.9 * text_size(), color=MUTED, y=1, pad=2.5)
        _write_beside(block[0, 0], _describe_line(network, row))
        if simulated:
            _write_beside(block[1, 0], "simulated")
        draw_scale_bar(block[-1, 0], step_units(network))
    for ax in axes[0, 0]:  # their heads name the recordings
        ax.set_title("", y=1)
    draw_heads(axes[0, 0], network, [entry.image for entry in rows[0].entries])
    return figure


def _lay_out(
    figure: Figure, shape: tuple[int, int, int], caption_em: float, footnotes: list[str]
) -> np.ndarray:
    """Size a figure, write its footnotes, and return square axes (lines, sources, columns).

    A layout engine would take longer over so many axes than all the drawing does.
    """
    n_lines, n_sources, n_columns = shape
    inch_per_em = text_size() / PT_PER_INCH
    page_width, page_height = np.divide(PAGE_INCH, inch_per_em)
    by_width = (page_width - LABEL_EM) / n_columns
    by_height = ((page_height - HEAD_EM - 2 * TEXT_LINE_EM) / n_lines - caption_em) / n_sources
    side = np.clip(min(by_width, by_height) - GAP_EM, MIN_CROP_EM, MAX_CROP_EM)
    pitch = side + GAP_EM
    line_pitch = n_sources * pitch + caption_em

    width = LABEL_EM + n_columns * pitch
    foot = textwrap.wrap(". ".join(footnotes), int(width / LETTER_EM))
    height = HEAD_EM + n_lines * line_pitch + len(foot) * TEXT_LINE_EM
    figure.set_size_inches(width * inch_per_em, height * inch_per_em)
    corner = 1 - GAP_EM / width, GAP_EM / height
    figure.text(*corner, "\n".join(foot), size=0.9 * text_size(), color=MUTED, ha="right")

    axes = np.empty(shape, object)
    for line, source, column in np.ndindex(shape):
        left = LABEL_EM + column * pitch
        bottom = height - HEAD_EM - line * line_pitch - source * pitch - side
        box = left / width, bottom / height, side / width, side / height
        axes[line, source, column] = figure.add_axes(box)
    return axes


def _describe_line(network: DislocationNetwork, row: Row) -> str:
    """Return the number of a line above its vector, or above its favourite."""
    texts = [f"line {row.title}"]
    if network.crystal_frame is None:
        return texts[0]
    texts.append((vector_text(row.burgers) if row.has_vector else row.burgers) + row.marks)
    if row.favourite:
        texts.append(f"({vector_text(row.favourite)})")
    if np.isfinite(row.probability):
        texts.append(f"$P$ = {row.probability:.2f}")
    if row.has_vector and row.answer.basis:
        texts += textwrap.wrap(f"by {row.answer.basis}", LABEL_LETTERS)
    return "\n".join(texts)


def _write_beside(ax: Axes, text: str) -> None:
    ax.text(-0.06, 1, text, transform=ax.transAxes, size=1.1 * text_size(), ha="right", va="top")
