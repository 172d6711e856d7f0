"""The command for a series: the scans of one area under several reflections."""

from __future__ import annotations

import warnings
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from hyperspy_stereo.command import outputs
from hyperspy_stereo.command.job import Job, load_scan
from hyperspy_stereo.warning_classes import RecordedWarning, WarningLog, warnings_of

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

SHARED_OPTIONS = (
    *("crystal", "alpha", "defocus_sign", "shape", "beam_energy", "pixel", "thickness"),
    *("weights", "device"),
)
HINTS = ("g", "zone_axis")  # given once for each scan


def series_jobs(
    files: Sequence[str], texts: Mapping[str, str], hints: Mapping[str, Sequence[str]]
) -> list[Job]:
    """Return a job for each file, with the shared settings and its own hints."""
    if len(files) < 2 or "crystal" not in texts:
        raise ValueError(
            "A series needs two or more scans and their crystal, such as: series a.mib b.mib c.mib "
            "--crystal Ni."
        )
    for name, values in hints.items():
        if len(values) != len(files):
            option = f"--{name.replace('_', '-')}"
            raise ValueError(
                f"There are {len(files)} scans and {len(values)} times {option}: give it once for "
                "each scan, in their order, or not at all."
            )
    return [
        Job.of_texts({**texts, "scan": file, **{name: hints[name][n] for name in hints}}, Path())
        for n, file in enumerate(files)
    ]


def run_series(jobs: Sequence[Job], out: Path) -> None:
    """Reconstruct a series, write its files to the folder `out`, and print what was found."""
    inputs = [path for job in jobs for path in job.inputs]
    outputs.check_folder(out, inputs, (*outputs.JOB_FILES, *outputs.SERIES_FILES))
    network = _reconstruct(jobs)
    outputs.write_result(outputs.Result(network), out, interactive_page=True)
    for name in outputs.SERIES_FILES:  # those of an earlier series would pass for this one's
        (out / name).unlink(missing_ok=True)
    if network.series is not None:
        outputs.save_figure(network.plot_scans(), out / outputs.SCANS_FIGURE)
        tables = network.contrast_table(), network.slip_table(), network.junction_table()
        for name, table in zip(outputs.SERIES_TABLES, tables, strict=True):
            outputs.write_table(table, out / name)
    outputs.print_result(outputs.Result(network))


def _reconstruct(jobs: Sequence[Job]) -> DislocationNetwork:
    from hyperspy_stereo.geometry.pixel_size import METRES
    from hyperspy_stereo.signals.series.reconstructing import reconstruct_series

    log, scans, job = WarningLog(), [], jobs[0]
    # They stand in the result and its report. Others' notices mean nothing on a command line.
    warnings.filterwarnings("ignore", category=RecordedWarning)
    warnings.filterwarnings("ignore", module=r"(hyperspy|pyxem|rsciio|traits)\.")
    for each in jobs:
        assert each.scan is not None
        scans.append(load_scan(each.scan, each))
        each.check_for_refining(scans[-1])
    of_loading = list(log.messages)
    assert job.crystal is not None
    network = reconstruct_series(
        scans,
        job.crystal,
        job.alpha,
        job.defocus_sign,
        g=[each.g for each in jobs],
        zone_axis=[each.zone_axis for each in jobs],
        show_progressbar=False,
        device=job.device,
        weights=job.weights,
    )
    recorded = warnings_of(network)
    further = [text for text in of_loading if not any(each.endswith(text) for each in recorded)]
    network.note(warnings=list(dict.fromkeys([*further, *recorded])))
    if job.thickness is not None:
        network.set_foil_thickness(job.thickness * METRES["nm"] / METRES[network.units])
    return network
