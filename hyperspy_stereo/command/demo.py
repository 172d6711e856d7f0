"""The main job from end to end, with pictures: on simulated data, or on the user's own files."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.command.console import print_row, print_warning
from hyperspy_stereo.command.job import FOR_REFINING, PAIR_ONLY, SCAN_ONLY, Job, reconstruct
from hyperspy_stereo.command.noted_series import NotedSeries
from hyperspy_stereo.command.outputs import (
    DEMO_FILES,
    JOB_FILES,
    PATTERNS_FIGURE,
    SERIES_FILES,
    Result,
    check_folder,
    print_result,
    replacing_results,
    save_figure,
    write_files,
)
from hyperspy_stereo.command.series import reconstruct_jobs, series_jobs
from hyperspy_stereo.runtime.progress import announce

if TYPE_CHECKING:
    from matplotlib.figure import Figure

    from hyperspy_stereo.series.reading.indexed_patterns import IndexedPatterns
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.stereo_pair import StereoPair
    from hyperspy_stereo.simulation.scoring import Score, TrueFoil
    from hyperspy_stereo.simulation.truth import ScanTruth

SERIES_DEMO_FILES = (*JOB_FILES, *SERIES_FILES, "comparison.png")


def main(arguments: Sequence[str] | None = None) -> int:
    """Run ``hyperspy-stereo demo`` and return the exit status."""
    from hyperspy_stereo.command.__main__ import main as command

    return command(["demo", *(sys.argv[1:] if arguments is None else arguments)])


def run_demo(options: Mapping[str, str], out: Path) -> None:
    """Run the job that the options describe, or else that of the simulated scan."""
    if "left" in options or "right" in options:
        job = Job.of_texts(_without(options, SCAN_ONLY), Path())
    elif "scan" in options:
        job = Job.of_texts(_without(options, PAIR_ONLY), Path())
    else:
        unused = {*PAIR_ONLY, *SCAN_ONLY, "pixel"} - set(FOR_REFINING)
        _run_simulated(_without(options, sorted(unused)), out)
        return
    check_folder(out, job.inputs, JOB_FILES + DEMO_FILES)
    result = reconstruct(job)
    print_result(result)
    with replacing_results(out) as staging:
        _write_with_pictures(result, staging)
    sys.stdout.write(f"\nOpen {out / 'network.html'} and {out / 'report.html'} in a browser.\n")


def run_field_demo(options: Mapping[str, str], out: Path) -> None:
    """Save the micrographs and patterns of a field, trace it, and compare it with the truth."""
    _refuse_other_images(options, "--field")
    from hyperspy_stereo.datasets import demo_images

    check_folder(out, [], (*SERIES_DEMO_FILES, PATTERNS_FIGURE))
    *_, table = demo_images.copy_demo_field(out)
    print_row("tracing", f"the eight simulated images and patterns of {table} ...")
    notes = {
        "notes": table,
        "holder_axis": str(demo_images.FIELD_HOLDER_AXIS_DEG),
        "pattern_rotation": str(demo_images.FIELD_PATTERN_ROTATION_DEG),
    }
    noted = NotedSeries.of_options(notes, [])
    assert noted is not None
    indexed: list[IndexedPatterns] = []
    with announce("Reconstructing"):
        jobs = series_jobs(noted.files, {"crystal": demo_images.CRYSTAL, **options}, {})
        network = reconstruct_jobs(jobs, noted, on_indexed=indexed.append)

    with announce("Drawing"):
        truth = demo_images.load_field_truth()
        figures = {
            "comparison.png": draw_field_beside_truth(network, truth, table.parent),
            PATTERNS_FIGURE: indexed[0].plot(),
        }
    _write_beside_truth(network, truth, figures, out)


def draw_field_beside_truth(network: DislocationNetwork, truth: TrueFoil, folder: Path) -> Figure:
    """Return the picture of the demo's field of view, whose images and patterns are in `folder`."""
    from hyperspy_stereo.datasets.demo_images import FIELD_PATTERNS
    from hyperspy_stereo.plotting.report.field_comparison import field_comparison_figure
    from hyperspy_stereo.signals.loading import load

    offset = np.array([0, 0, truth.score(network).offset])  # images leave the zero of z open
    true_lines = [line + offset for line in truth.lines]
    pattern = load(folder / FIELD_PATTERNS[0]).data
    return field_comparison_figure(network, pattern, true_lines)


def run_image_demo(options: Mapping[str, str], out: Path) -> None:
    """Save six images of a small area, fit their contrast, and compare with the truth."""
    _refuse_other_images(options, "--images")
    from hyperspy_stereo.datasets import demo_images

    check_folder(out, [], SERIES_DEMO_FILES)
    demo_images.copy_demo_images(out)
    table = out / demo_images.NOTES
    print_row("fitting", f"one network to the six simulated images of {table} ...")
    print_row("", "the first run also compiles, and takes a minute or two")
    notes = {"notes": table, "holder_axis": str(demo_images.HOLDER_AXIS_DEG)}
    noted = NotedSeries.of_options(notes, [])
    assert noted is not None
    settings = {"crystal": demo_images.CRYSTAL, "alpha": str(demo_images.CONVERGENCE_ANGLE_MRAD)}
    jobs = series_jobs(noted.files, {**settings, **options}, {})
    _fit_contrast(jobs, noted, demo_images.load_demo_truth(), out)


def run_series_demo(options: Mapping[str, str], out: Path) -> None:
    """Save three simulated scans, reconstruct them as a series, and compare with the truth."""
    if given := sorted(set(options) - {"device", "weights"}):
        raise ValueError(
            f"demo --series simulates its own scans, and takes no --{given[0].replace('_', '-')}. "
            "For your files, call: hyperspy-stereo series a.mib b.mib c.mib --crystal Ni"
        )
    from hyperspy_stereo.datasets import example_series, write_example

    check_folder(out, [], SERIES_DEMO_FILES)
    print_row("simulating", "a nickel foil under three reflections ...")
    with announce("Simulating"):
        files = [str(file) for file in write_example("series", out)]
    _, truth = example_series()

    print_row("fitting", f"one network to {', '.join(files)} ...")
    settings = {"crystal": "Ni", "defocus_sign": "1", **options}
    _fit_contrast(series_jobs(files, settings, {}), None, truth, out)


def _refuse_other_images(options: Mapping[str, str], demo: str) -> None:
    if given := sorted(set(options) - {"device"}):
        raise ValueError(
            f"demo {demo} has its own images, and takes no --{given[0].replace('_', '-')}. "
            "For your files, call: hyperspy-stereo series --notes notes.csv --crystal Ni"
        )


def _fit_contrast(
    jobs: Sequence[Job], noted: NotedSeries | None, truth: TrueFoil | ScanTruth, out: Path
) -> None:
    """Fit one network to the images or scans of a small area, and write it beside the truth."""
    from hyperspy_stereo.plotting.report.comparison import series_comparison_figure

    with announce("Reconstructing"):
        network = reconstruct_jobs(jobs, noted)
        figure = series_comparison_figure(network, truth.lines)
    _write_beside_truth(network, truth, {"comparison.png": figure}, out)


def _write_beside_truth(
    network: DislocationNetwork,
    truth: TrueFoil | ScanTruth,
    figures: Mapping[str, Figure],
    out: Path,
) -> None:
    """Print the result of a simulated series and its score; write it, and figures by file name."""
    network.metadata.set_item("General.title", "Simulated foil of the demo")
    print_result(Result(network))
    _print_score(truth.score(network), "all length")
    with announce("Writing the report"), replacing_results(out) as staging:
        write_files(Result(network), staging, interactive_page=True)
        for name, figure in figures.items():
            save_figure(figure, staging / name)
    sys.stdout.write(
        f"\nLook at {out / 'comparison.png'}, and open {out / 'report.html'} in a browser.\n"
    )


def _print_score(score: Score, wanted: str) -> None:
    print_row(
        "comparison",
        f"3D recall {score.found:.0%} of {wanted}, precision {score.right:.0%} of the points; "
        f"median depth error {score.depth_error:.1f} nm",
    )


def _without(options: Mapping[str, str], unused: Sequence[str]) -> dict[str, str]:
    """Return the options but for those of other kinds of data, which are named."""
    for name in sorted(set(options) & set(unused)):
        print_warning(f"{name} does not apply to these data, and is not used.")
    return {name: text for name, text in options.items() if name not in unused}


def _run_simulated(options: Mapping[str, str], out: Path) -> None:
    print_row("scan", "a simulated nickel foil with many-beam contrast ...")
    from hyperspy_stereo.datasets import demo_scan
    from hyperspy_stereo.plotting.report.comparison import comparison_figure

    # The focus is above the foil. All else is calibrated from the data.
    job = Job.of_texts({"scan": str(demo_scan.FILE), "defocus_sign": "1", **options}, Path())
    check_folder(out, job.inputs, JOB_FILES + DEMO_FILES)
    scan, truth = demo_scan.load_demo_scan()
    with announce("Reconstructing"):
        result = reconstruct(job, scan)
    print_result(result)
    print_row(
        "truth",
        f"{len(truth.lines)} lines in {truth.thickness:g} nm, scan rotation "
        f"{truth.scan_rotation:.1f}°",
    )
    _print_score(truth.score(result.network), "the visible length")
    assert result.refocused is not None  # this scan can be calibrated
    figure = comparison_figure(result.network, result.refocused.data, truth.lines)
    with replacing_results(out) as staging:
        _write_with_pictures(result, staging)
        save_figure(figure, staging / "comparison.png")
    sys.stdout.write(
        f"\nLook at {out / 'comparison.png'}, and open {out / 'network.html'} in a browser.\n"
    )
    if result.network.match is None:
        sys.stdout.write(
            "To confirm the lines by their contrast and get Burgers vectors:\n"
            f"hyperspy-stereo demo --crystal {demo_scan.ORIENTATION.crystal.name}\n"
            "For a whole network from tilted micrographs: hyperspy-stereo demo --field\n"
        )


def _write_with_pictures(result: Result, out: Path) -> None:
    """Write the files of the command, two views for the eye, and pictures of the lines."""
    from hyperspy_stereo.plotting.overlay import plot_on_refocused
    from hyperspy_stereo.plotting.style import new_figure

    write_files(result, out, interactive_page=True)
    result.network.plot(show=False).save_png(out / "network.png")
    if (pair := _views_for_the_eye(result)) is not None:
        pair.save(out / "views.hspy", overwrite=True)
        ax = pair.plot_anaglyph(ax=new_figure(6, 6).add_subplot())
        save_figure(ax.figure, out / "anaglyph.png")
    if result.maps is not None:
        ax = result.maps.plot_overlay(ax=new_figure(6, 6).add_subplot())
        save_figure(ax.figure, out / "detection.png")
    elif result.network.refocused_image is not None:
        ax = plot_on_refocused(result.network, new_figure(6.9, 6).add_subplot())
        save_figure(ax.figure, out / "detection.png")


def _views_for_the_eye(result: Result) -> StereoPair | None:
    """Return the pair, or two views of the scan; None if the scan could not be calibrated."""
    if result.pair is not None or result.scan is None or result.refocused is None:
        return result.pair
    has_band = result.scan.metadata.has_item("Stereo.kikuchi_azimuth")
    pair = result.scan.virtual_stereo(direction="auto" if has_band else 0.0, show_progressbar=False)
    if pair._lazy:
        pair.compute(show_progressbar=False)
    return pair


if __name__ == "__main__":
    sys.exit(main())
