"""The command for a series: the scans or images of one area under several reflections."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import cycle
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hyperspy_stereo.command import outputs
from hyperspy_stereo.command.job import Job, enter_calibration, keep_doubts_for_report, load_scan
from hyperspy_stereo.command.noted_series import NotedSeries
from hyperspy_stereo.runtime.doubt_records import doubts_of, set_doubts

if TYPE_CHECKING:
    from hyperspy_stereo.series.reading.indexed_patterns import IndexedPatterns
    from hyperspy_stereo.signals.results.network import DislocationNetwork

SHARED_OPTIONS = (
    *("crystal", "defocus_sign", "flip", "clean", "beam_energy", "thickness"),
    *("weights", "device"),
)
HINTS = ("g", "zone_axis", "kikuchi")  # of a reflection, so that one value cannot hold for all
PER_SCAN_OPTIONS = (*HINTS, "alpha", "pixel", "shape", "rotation", "vacuum")


def series_jobs(
    files: Sequence[str], texts: Mapping[str, str], per_scan: Mapping[str, Sequence[str]]
) -> list[Job]:
    """Return a job for each file, with the shared settings and its own."""
    if len(files) < 2 or "crystal" not in texts:
        raise ValueError(
            "A series needs two or more scans and their crystal, such as: series a.mib b.mib c.mib "
            "--crystal Ni. For images, give their folder or their acquisition table: series "
            "--notes notes.csv --crystal Ni."
        )
    settings = [{**texts, "scan": file} for file in files]
    for name, values in per_scan.items():
        holds_for_all = len(values) == 1 and name not in HINTS
        if len(values) != len(files) and not holds_for_all:
            option = f"--{name.replace('_', '-')}"
            raise ValueError(
                f"There are {len(files)} scans and {len(values)} times {option}: give it once for "
                f"each scan, in their order, or {'not at all' if name in HINTS else 'just once'}."
            )
        for of_scan, value in zip(settings, cycle(values)):
            of_scan[name] = value
    return [Job.of_texts(of_scan, Path()) for of_scan in settings]


def run_series(
    jobs: Sequence[Job],
    out: Path,
    noted: NotedSeries | None = None,
    min_probability: float | None = None,
) -> None:
    """Reconstruct a series, write its files to the folder `out`, and print what was found."""
    inputs = [path for job in jobs for path in job.inputs]
    names = [*outputs.JOB_FILES, *outputs.SERIES_FILES]
    if noted is not None:
        inputs += noted.inputs
        if any(row.pattern for row in noted.rows):
            names.append(outputs.PATTERNS_FIGURE)
    outputs.check_folder(out, inputs, names)

    indexed: list[IndexedPatterns] = []
    try:
        network = reconstruct_jobs(jobs, noted, min_probability, on_indexed=indexed.append)
    except ValueError as refusal:
        if not indexed:
            raise
        out.mkdir(parents=True, exist_ok=True)
        figure = out / outputs.PATTERNS_FIGURE
        outputs.save_figure(indexed[0].plot(), figure)
        raise ValueError(f"{refusal} The spots are marked in {figure}.") from None
    with outputs.replacing_results(out) as staging:
        outputs.write_files(outputs.Result(network), staging, interactive_page=True)
        if indexed:
            outputs.save_figure(indexed[0].plot(), staging / outputs.PATTERNS_FIGURE)
    outputs.print_result(outputs.Result(network))


def reconstruct_jobs(
    jobs: Sequence[Job],
    noted: NotedSeries | None = None,
    min_probability: float | None = None,
    on_indexed: Callable[[IndexedPatterns], None] | None = None,
) -> DislocationNetwork:
    """Load the scan or the image of each job, and return the network of all."""
    from hyperspy_stereo.series.reconstructing import reconstruct_series

    scans, job = [], jobs[0]
    with keep_doubts_for_report() as doubts:
        if noted is None:
            of_notes: dict[str, Any] = {
                "g": [each.g for each in jobs],
                "zone_axis": [each.zone_axis for each in jobs],
            }
            for each in jobs:
                assert each.scan is not None
                scans.append(load_scan(each.scan, each))
                each.check_for_refining(scans[-1])
        else:
            scans, of_notes = noted.load(jobs)
        of_loading = list(doubts)
        if noted is not None and "patterns" in of_notes:
            of_notes["patterns"] = noted.index_patterns(scans, of_notes, job)
            if on_indexed is not None:
                on_indexed(of_notes["patterns"])
        has_one_angle = len({each.alpha for each in jobs}) == 1
        for scan, each in zip(scans, jobs, strict=True):
            if scan.axes_manager.navigation_dimension == 0:  # an image has no patterns to calibrate
                continue
            try:
                enter_calibration(scan, each, needs_disc=not has_one_angle)
            except ValueError as refusal:
                # A scan without a disc fails again in the series, which leaves it out by name.
                is_plain_disc = has_one_angle and each.vacuum is None and each.clean is None
                if scan.metadata.has_item("Stereo.Disc") or not is_plain_disc:
                    raise ValueError(f"{each.scan}: {refusal}") from None
        assert job.crystal is not None
        network = reconstruct_series(
            scans,
            job.crystal,
            job.alpha if has_one_angle else None,
            job.defocus_sign,
            min_probability=min_probability,
            foil_thickness=job.thickness,
            show_progressbar=False,
            device=job.device,
            weights=job.weights,
            **of_notes,
        )
    recorded = doubts_of(network)  # there, a doubt about one scan follows the name of that scan
    further = [
        new for new in of_loading if not any(old.text.endswith(new.text) for old in recorded)
    ]
    set_doubts(network, [*further, *recorded])
    return network
