"""What a job leaves behind: its files, its key figures, and what the command prints."""

from __future__ import annotations

import filecmp
import json
import math
import shutil
from collections.abc import Collection, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING, Any

from hyperspy_stereo.command.console import print_row, print_warning
from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.tables import write_csv
from hyperspy_stereo.files.writing import (
    check_unlocked,
    check_writable,
    replacing,
    replacing_together,
    write_file,
)
from hyperspy_stereo.lines.series.depthless import has_depths, lacks_depth
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of

if TYPE_CHECKING:
    import pandas as pd
    from hyperspy.signals import Signal2D
    from matplotlib.figure import Figure

    from hyperspy_stereo.lines.contrast_match import Match
    from hyperspy_stereo.signals.dislocation_map import DislocationMap
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.scan import Diffraction4DStereo
    from hyperspy_stereo.signals.stereo_pair import StereoPair

NETWORK_FILES = ("network.npz", "network.vtp", "network.csv")
RESULT_FILES = (*NETWORK_FILES, "report.html")
OVERLAY, LINE_TABLE = "overlay.png", "lines.csv"
SCAN_FILES = ("calibration.json", "refocused.hspy", "refocused.png", "match.png")
SCANS_FIGURE = "scans.png"
SERIES_TABLES = (
    "contrast.csv",
    "slip_systems.csv",
    "junctions.csv",
    "dislocations.csv",
    "classes.csv",
)
AGREEMENT_FIGURE = "agreement.png"
EVIDENCE_FIGURE = "evidence.png"
EVIDENCE_TABLE = "evidence.csv"
SERIES_FILES = (SCANS_FIGURE, AGREEMENT_FIGURE, EVIDENCE_FIGURE, EVIDENCE_TABLE, *SERIES_TABLES)
PATTERNS_FIGURE = "patterns.png"
PAGE = "network.html"
RECEIPT = "job.json"  # of a batch, written last: a folder without it is not finished
DEMO_FILES = ("network.png", "views.hspy", "anaglyph.png", "detection.png", "comparison.png")
JOB_FILES = (RECEIPT, PAGE, *RESULT_FILES, OVERLAY, LINE_TABLE, *SCAN_FILES)
KINDS = {
    **dict.fromkeys(
        (*SCAN_FILES, *DEMO_FILES, SCANS_FIGURE, AGREEMENT_FIGURE, OVERLAY), kinds.OWN_FIGURE
    ),
    **dict.fromkeys((LINE_TABLE, *SERIES_TABLES), kinds.RESULT_TABLE),
    **dict.fromkeys(NETWORK_FILES, kinds.LINES),
    **dict.fromkeys(("refocused.hspy", "views.hspy"), kinds.VIEWS),
    **dict.fromkeys((EVIDENCE_FIGURE, PATTERNS_FIGURE), kinds.OWN_FIGURE),
    EVIDENCE_TABLE: kinds.EVIDENCE_TABLE,
    "calibration.json": kinds.CALIBRATION,
    "report.html": kinds.REPORT,
    PAGE: kinds.SCENE_PAGE,
    RECEIPT: kinds.RECEIPT,
}
DPI = 150

_drawing = Lock()  # matplotlib's settings are shared by the threads of a worker


@dataclass(frozen=True, eq=False)
class Result:
    """The lines of a job, and the signals that they were found in."""

    network: DislocationNetwork
    scan: Diffraction4DStereo | None = None
    refocused: Signal2D | None = None  # None, too, of a scan with nothing to calibrate by
    pair: StereoPair | None = None
    maps: DislocationMap | None = None

    @property
    def warnings(self) -> list[str]:
        """The warnings of all steps."""
        return self.network.provenance["Stereo"].get("warnings", [])

    def calibration(self) -> dict[str, Any]:
        """Return the calibration of the scan as plain values."""
        from hyperspy_stereo.plotting.report.calibration import calibration_of

        network = self.network
        step = {"step": network.pixel_size, "units": network.units}
        return step | calibration_of(network.provenance)

    def summary(self) -> dict[str, Any]:
        """Return the key figures, for a row of a batch's summary."""
        import numpy as np

        network = self.network
        sigma = network.sigma[~lacks_depth(network)]
        of_all_lines = "density_all", "density_all_low", "density_all_high"
        return {
            "lines": network.n_lines,
            "total_length": network.total_length,
            "median_sigma": float(np.median(sigma)) if len(sigma) else math.nan,
            "thickness": network.foil_thickness,
            "units": network.units,
            "density": network.density,
            "density_error": network.density_error,
            "density_units": network.density_units,
            "explained": math.nan if network.match is None else network.match.explained,
            "warnings": self.warnings,
            **dict(zip(of_all_lines, network.density_of_all_lines, strict=True)),
        }


def check_folder(out: Path, inputs: Collection[Path], names: Sequence[str] = JOB_FILES) -> None:
    """Refuse a folder in which a job's files cannot be written, or would replace other ones."""
    for name in (*names, *_find_earlier_extras(out)):
        path = out / name
        if is_among(path, inputs):
            raise ValueError(f"{path} is an input, and a result has that name: give another --out.")
        check_writable(path, makes_folder=True)
        check_unlocked(path)
        if path.exists() and not _is_result(path):
            raise ValueError(
                f"{path} is not recognised as {KINDS[name].contents}, and a result has that name: "
                "give another --out, or move or delete that file."
            )


def _find_earlier_extras(folder: Path) -> list[str]:
    """Return the names of the files that only an earlier series or demo has written to a folder.

    A user's own figure may have such a name, so a figure counts only beside the files that are
    written with it.
    """
    of_series = [*SERIES_FILES, PATTERNS_FIGURE]
    names = [name for name in ("report.html", *of_series, *DEMO_FILES) if (folder / name).is_file()]
    found = {name for name in names if _is_recognised(folder / name)}
    extras = of_series if found.intersection(SERIES_TABLES) else []
    if found >= {"report.html", "network.png", "detection.png"}:
        extras += ["network.png", "detection.png", "comparison.png"]
        extras += ["anaglyph.png", "views.hspy"] if "anaglyph.png" in found else []
    elif extras and _has_inputs_of_series_demo(folder):
        extras.append("comparison.png")
    return [name for name in extras if name in found]


def _has_inputs_of_series_demo(folder: Path) -> bool:
    from hyperspy_stereo.datasets.demo_images import FIELD_FOLDER, FOLDER, IMAGES

    same_images, _, _ = filecmp.cmpfiles(FOLDER, folder, IMAGES)
    other_inputs = folder / FIELD_FOLDER.name, folder / "nickel_a.hspy"
    return bool(same_images) or any(map(Path.exists, other_inputs))


def _is_result(path: Path) -> bool:
    """Return whether a job wrote a file; beside a receipt, a damaged one counts too."""
    if not path.is_file():
        return False
    has_receipt = kinds.RECEIPT.is_in(path.with_name(RECEIPT))
    return _is_recognised(path) or (has_receipt and not kinds.PICTURE.is_in(path))


def _is_recognised(path: Path) -> bool:
    """Return whether a file has the contents that a job gives to its name.

    Images have no mark, and neither have the figures of versions before 0.8. So these count only
    beside the other files of a job.
    """
    kind, folder = KINDS[path.name], path.parent
    if kind is kinds.VIEWS:
        return _has_job_files(folder) and kind.is_in(path)
    if kind.is_in(path):
        return True
    if kind is not kinds.OWN_FIGURE or not kinds.MATPLOTLIB_FIGURE.is_in(path):
        return False
    # A refused series writes its patterns beside results of any age.
    others = [name for name in KINDS if KINDS[name] is kind and name != PATTERNS_FIGURE]
    return _has_job_files(folder) and not any(kind.is_in(folder / name) for name in others)


def _has_job_files(folder: Path) -> bool:
    names = "network.npz", "network.csv", "report.html"
    return all(KINDS[name].is_in(folder / name) for name in names)


def is_among(path: Path, files: Collection[Path]) -> bool:
    """Return whether an existing file is one of some others, under whatever name."""
    for file in files:
        with suppress(OSError, ValueError):  # either is missing, or cannot be the name of a file
            if path.samefile(file):
                return True
    return False


def write_result(result: Result, out: Path, interactive_page: bool = False) -> None:
    """Replace the results in the folder `out` by the files of a new one, but for the receipt."""
    with replacing_results(out) as staging:
        write_files(result, staging, interactive_page)


def replacing_results(out: Path) -> AbstractContextManager[Path]:
    """Give a folder for new results; the earlier ones stay in `out` until all new are written."""
    out.mkdir(parents=True, exist_ok=True)
    # Files that are left of an earlier job would pass for this one's.
    return replacing_together(out, obsolete=(*JOB_FILES, *_find_earlier_extras(out)))


def write_files(result: Result, out: Path, interactive_page: bool) -> None:
    """Write the `JOB_FILES` and `SERIES_FILES` that a result gives to an empty folder."""
    for name in NETWORK_FILES:
        if has_depths(result.network) or not name.endswith(".vtp"):
            result.network.save(out / name)
    write_table(result.network.line_table(), out / LINE_TABLE)
    if result.scan is not None:
        write_file(out / "calibration.json", json.dumps(result.calibration(), indent=1) + "\n")
    if result.refocused is not None:
        with replacing(out / "refocused.hspy") as temporary:
            result.refocused.save(temporary)
    with _drawing:
        result.network.report(out / "report.html")
        if result.network.source_images is not None:
            save_figure(_overlay_figure(result.network), out / OVERLAY)
        if result.refocused is not None:
            save_figure(refocused_figure(result), out / "refocused.png")
        if result.network.match is not None:
            save_figure(_match_figure(result.network.match), out / "match.png")
        if interactive_page and has_depths(result.network):
            result.network.plot(show=False).save_html(out / PAGE)
        if result.network.series is not None:
            _write_series_files(result.network, out)


def _write_series_files(network: DislocationNetwork, out: Path) -> None:
    save_figure(network.plot_scans(), out / SCANS_FIGURE)
    prediction = series_of(network).prediction
    is_checked = prediction is None or any(map(math.isfinite, prediction.distances))
    if is_checked and has_depths(network):
        save_figure(network.plot_agreement().figure, out / AGREEMENT_FIGURE)
    write_table(network.contrast_table(), out / "contrast.csv")
    if network.crystal_frame is None:  # no image has a known g
        return
    write_table(network.class_table(), out / "classes.csv")
    if has_depths(network):
        write_table(network.slip_table(), out / "slip_systems.csv")
        write_table(network.junction_table(), out / "junctions.csv")
        write_table(network.dislocation_table(), out / "dislocations.csv")
    if network.n_lines:
        network.evidence_table("all", path=out / EVIDENCE_TABLE)
        save_figure(network.plot_evidence(), out / EVIDENCE_FIGURE)


def remove_results(folder: Path, inputs: Collection[Path] = ()) -> None:
    """Remove what a job has written to a folder, finished or not; other files stay."""
    if not folder.is_dir():
        return
    results = [folder / name for name in JOB_FILES if _is_result(folder / name)]
    obsolete = [path.name for path in results if not is_among(path, inputs)]
    with replacing_together(folder, obsolete):
        pass  # by nothing, so that all are deleted or none
    for unfinished in folder.glob(".*.part"):
        shutil.rmtree(unfinished, ignore_errors=True)


def refocused_figure(result: Result) -> Figure:
    """Return a figure of the refocused image alone, with a scale bar."""
    from hyperspy_stereo.plotting.overlay import scale_bar, show_image
    from hyperspy_stereo.plotting.style import new_figure

    assert result.refocused is not None
    image = result.refocused.data
    ax = new_figure(6, 6).add_axes((0, 0, 1, 1))
    show_image(ax, image)
    scale_bar(ax, image.shape, result.network.pixel_size, result.network.units)
    return ax.figure  # type: ignore[return-value]  # it is no subfigure


def _overlay_figure(network: DislocationNetwork) -> Any:
    from hyperspy_stereo.plotting.style import new_figure

    return network.plot_overlay(new_figure(8, 7, layout="constrained").add_subplot()).figure


def _match_figure(match: Match) -> Figure:
    from hyperspy_stereo.plotting.report.match import plot_match
    from hyperspy_stereo.plotting.style import new_figure

    return plot_match(match, 5, new_figure(6, 6, layout="constrained"))


def write_table(table: pd.DataFrame, path: Path) -> None:
    """Write a table with columns for its units."""
    write_csv(path, table.assign(**table.attrs))


def save_figure(figure: Any, path: Path) -> None:
    """Write a figure without its empty margins, and with the mark by which a later job knows it."""
    mark = {"Comment": kinds.PICTURE_MARK}
    with replacing(path) as temporary:
        figure.savefig(temporary, dpi=DPI, bbox_inches="tight", pad_inches=0.05, metadata=mark)


def print_result(result: Result) -> None:
    """Print the warnings, the calibration or the registration, and what was found."""
    from hyperspy_stereo.lines.series.agreement import describe_agreement
    from hyperspy_stereo.lines.series.prediction import describe_prediction
    from hyperspy_stereo.lines.summary import summary_figures
    from hyperspy_stereo.plotting.report.calibration import calibration_rows
    from hyperspy_stereo.runtime.summaries import describe_explained

    for message in result.warnings:
        print_warning(message)
    network = result.network
    if result.scan is not None:
        calibration = result.calibration()
        for name, text in calibration_rows(calibration, network.units):
            print_row(name, text)
        for note in calibration["corrections"]:
            print_row("cleaning", note)
    elif result.pair is not None and result.pair.metadata.has_item("Stereo.Alignment"):
        found = result.pair.metadata.Stereo.Alignment
        basis = f"{found.n_inliers} features" if found.n_inliers else "by the lines"
        print_row("align", f"{basis}, residual {found.residual:.2f} px")
    text = f"{network.n_lines} lines, {network.total_length:.0f} {network.units} in all"
    if network.n_lines and has_depths(network):
        text += f", median sigma of depth {result.summary()['median_sigma']:.1f} {network.units}"
    print_row("found", text)
    for name, value in summary_figures(network):
        if name.startswith("density "):
            print_row("density", f"{name.removeprefix('density ')}: {value}")
        elif name.startswith("small loops"):
            print_row("loops", f"{name}: {value}")
        elif name == "classes" or (name == "depths" and not has_depths(network)):
            print_row(name, value)
        elif name == "without a depth":
            print_row(
                "no depth", value.replace("lines_without_depth=True", "--lines-without-depth")
            )
    if network.match is not None:
        table = network.line_table()
        print_row("match", f"the lines {describe_explained(network.match.explained)}")
        if "abs_g_dot_b" in table:
            print_row("vectors", f"|g·b| of {table.abs_g_dot_b.notna().sum()} lines, no signs")
        else:
            print_row("vectors", f"signed g·b of {table.g_dot_b.notna().sum()} lines")
    if network.series is not None:
        table = network.line_table()
        record = SeriesMetadata(network)
        print_row("reflections", ", ".join(label or "unknown" for label in record.g))
        if record.mode:
            modes = dict.fromkeys(zip(record.mode, record.mode_source, strict=True))
            print_row("mode", ", ".join(f"{mode} ({source})" for mode, source in modes))
        if record.why_unrefined:
            print_row("contrast", f"not fitted, because {record.why_unrefined}")
        if network.series.agreement is not None:
            print_row("tilt check", describe_agreement(network.series.agreement))
        if network.series.prediction is not None:
            print_row("validation", describe_prediction(network.series.prediction))
        if network.crystal_frame is None:
            return
        if has_depths(network):
            print_row("junctions", _describe_junctions(network))
        print_row("vectors", f"of {(table.burgers != '').sum()} lines")
    if network.match is not None or network.series is not None:
        for label, count in table.burgers[table.burgers != ""].value_counts().items():
            print_row("", f"{label}: {count}")


def _describe_junctions(network: DislocationNetwork) -> str:
    """Return the junctions and other nodes of a series, as its report counts them."""
    from hyperspy_stereo.lines.summary import summary_figures

    figures = dict(summary_figures(network))
    text = f"{figures.get('junctions', 0)}, and {figures.get('crossings', 0)} crossings"
    if "unresolved nodes" in figures:
        text += f"; {figures['unresolved nodes']} further nodes are unresolved"
    return text
