"""What plain ``make demo`` runs: both examples of the README, with one picture of each."""

from __future__ import annotations

import os
import sys
import warnings
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from hyperspy_stereo.command.__main__ import BAD_INPUT, INTERRUPTED
from hyperspy_stereo.command.console import print_line, print_row, print_warning, write_utf8
from hyperspy_stereo.command.demo import draw_field_beside_truth
from hyperspy_stereo.command.outputs import save_figure
from hyperspy_stereo.files import kinds
from hyperspy_stereo.runtime.garbage import seldom_collecting_garbage
from hyperspy_stereo.runtime.parsing import StrictParser
from hyperspy_stereo.runtime.progress import announce, is_live

if TYPE_CHECKING:
    from hyperspy_stereo.simulation.scoring import Score

SCAN_PICTURE = "scan.png"
SCAN_VIEW = "scan_3d.html"
FIELD_PICTURE = "micrographs.png"
FIELD_REPORT = "micrographs_report.html"
FILE_KINDS = {
    SCAN_PICTURE: kinds.OWN_FIGURE,
    SCAN_VIEW: kinds.SCENE_PAGE,
    FIELD_PICTURE: kinds.OWN_FIGURE,
    FIELD_REPORT: kinds.REPORT,
}


def main(arguments: Sequence[str] | None = None) -> int:
    """Run both examples, and return the exit status."""
    os.environ.setdefault("MPLBACKEND", "agg")
    write_utf8()
    parser = StrictParser(prog="make demo", description=__doc__)
    parser.add_argument("--out", type=Path, default=Path("demo"), help="folder for the results")
    try:
        out = parser.parse_args(arguments).out
        for name, kind in FILE_KINDS.items():
            kind.check_target(out / name, makes_folder=True)
        with warnings.catch_warnings(), seldom_collecting_garbage():
            warnings.showwarning = lambda message, *_, **__: print_warning(message)
            # Of libraries that Python compiles when they are first imported.
            warnings.simplefilter("ignore", SyntaxWarning)
            _run_examples(out)
    except (ValueError, OSError) as error:
        print_line(f"{parser.prog}: {error}", sys.stderr)
        return BAD_INPUT
    except KeyboardInterrupt:
        print_line("Interrupted. Finished results are kept.", sys.stderr)
        return INTERRUPTED
    return 0


def _run_examples(out: Path) -> None:
    print_line("Two simulated nickel foils. The first run also compiles, for about a minute.")
    from hyperspy.api import preferences

    shows_bars = preferences.General.show_progressbar
    preferences.General.show_progressbar = shows_bars and is_live()
    try:
        _run_scan_example(out)
        _run_field_example(out)
    finally:
        preferences.General.show_progressbar = shows_bars
    print_line(
        f"\nLook at {out / SCAN_PICTURE} and {out / FIELD_PICTURE}.\n"
        f"In a browser, open {out / SCAN_VIEW} and {out / FIELD_REPORT}."
    )


def _run_scan_example(out: Path) -> None:
    """Run the chain of signal methods on one 4D-STEM scan, and draw its lines beside the truth."""
    import hyperspy.api as hs

    from hyperspy_stereo.datasets import write_example
    from hyperspy_stereo.datasets.demo_scan import load_demo_scan
    from hyperspy_stereo.plotting.report.comparison import comparison_figure

    (file,) = write_example("demo_scan", out)
    scan = hs.load(file, signal_type="Diffraction4D-Stereo")
    scan.set_microscope_parameters(beam_energy=200, convergence_angle=60, step=3, defocus_sign=1)
    pair = scan.virtual_stereo()
    lines = pair.detect_dislocations().reconstruct()
    topology = pair.topology_score()

    _, truth = load_demo_scan()
    with announce("Drawing"):
        figure = comparison_figure(lines, scan.refocus(show_progressbar=False).data, truth.lines)
        save_figure(figure, out / SCAN_PICTURE)
        lines.plot(show=False).save_html(out / SCAN_VIEW)
    print_row(
        "one scan",
        f"{lines.n_lines} lines; topology score {topology.similarity:.2f} against half of the disc",
    )
    _print_accuracy(truth.score(lines), "the visible length")


def _run_field_example(out: Path) -> None:
    """Reconstruct a field of view from eight micrographs, and draw it beside the truth."""
    from hyperspy_stereo import reconstruct_series
    from hyperspy_stereo.datasets import demo_images, write_example

    folder = write_example("field", out)[0].parent
    network = reconstruct_series(
        folder,
        demo_images.CRYSTAL,
        holder_axis=demo_images.FIELD_HOLDER_AXIS_DEG,
        pattern_rotation=demo_images.FIELD_PATTERN_ROTATION_DEG,
    )
    network.metadata.set_item("General.title", "Simulated foil of the demo")

    truth = demo_images.load_field_truth()
    with announce("Drawing"):
        save_figure(draw_field_beside_truth(network, truth, folder), out / FIELD_PICTURE)
    network.report(out / FIELD_REPORT)
    n_with_vector = (network.line_table().burgers != "").sum()
    print_row("micrographs", f"{network.n_lines} lines, {n_with_vector} with a Burgers vector")
    _print_accuracy(truth.score(network), "the true length")


def _print_accuracy(score: Score, reference: str) -> None:
    print_row(
        "",
        f"3D recall {score.found:.0%} of {reference}, precision {score.right:.0%}, "
        f"median depth error {score.depth_error:.1f} nm",
    )


if __name__ == "__main__":
    sys.exit(main())
