"""The subcommand "study": the densities of specimens, with their report and their workbook."""

from __future__ import annotations

import argparse
from pathlib import Path

from hyperspy_stereo.command.console import print_line
from hyperspy_stereo.command.workers import client_of


def run_study(options: argparse.Namespace) -> int:
    """Measure a study, write its files, and return how many images have no density."""
    from hyperspy_stereo.series.study.documents import list_doubts, list_figures
    from hyperspy_stereo.series.study.opening import measure_study

    out = Path(options.out)
    out.mkdir(parents=True, exist_ok=True)
    with client_of(options.scheduler, options.workers):
        study = measure_study(
            options.images,
            thickness=_read_length(options.thickness),
            thickness_error=_read_length(options.thickness_error),
            crystal=options.crystal,
            corrections=options.corrections,
            cache=out / "images",
        )
    for name, text in list_figures(study):
        print_line(f"{name}: {text}")
    for text in list_doubts(study._images, with_omissions=False):  # those have warned
        print_line(text)
    study.save(out / "study.xlsx")
    print_line(f"Open {study.report(out / 'study.html')} in a browser.")
    return int(study.images().density.isna().sum())


def _read_length(text: str | None) -> str | None:
    return f"{text} nm" if text and text[-1].isdigit() else text
