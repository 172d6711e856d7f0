"""The joint fit next to the matcher it starts from, on physical scenes that nothing was chosen on.

    python -m benchmarks lines joint-fit            all tables, more than an hour on one core
    python -m benchmarks lines joint-fit --only tilted --scenes 6
    python -m benchmarks lines joint-fit --calibrate   weights for ``lines.fit.error_bars``

Tables: tilted pairs, series of three tilts and pairs of one exposure, as the frozen test set draws
them but with other seeds; views of a convergent probe along its Kikuchi line, as a pixelated
detector gives them, of which the outermost are matched and all are fitted; whole 4D stacks, whose
disc and Kikuchi line are found blind and whose scan rotation is given (as from a calibration
specimen). Their lines are matched in two detectors and refined by these and by the whole disc, and
matched in the band along the Kikuchi line and refined by it. Lines are detected by the shipped
network, matched, and fitted; both answers have the same points, those of `reconstruct()`: the
coverage is the same. Stacks of drawn lines tell what is left where nothing but geometry and counts
matters.

Columns: error of the depth, as disparity in px (its median, its mean, share beyond 1 px), and in nm
(mean; share of gross errors, beyond 12 % of the foil's thickness); share of errors within two
sigma, of those below 3 px of disparity. Points farther than 3 px from every true line are not
scored, nor are lines that follow true ones over less than half of their length (fringes of
boundaries). `new`: share of points whose depth is the fit's. The true line nearest in the
image counts; where lines cross that is another one for some points, and summaries also give the
errors against the true line that a line runs along, found from x and y alone.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import time
import warnings
from functools import partial
from pathlib import Path

import numpy as np

from benchmarks.lines.scenes import (
    DEVELOPMENT,
    DEVELOPMENT_PROBES,
    DEVELOPMENT_STACKS,
    PROBES,
    STACKS,
    TEST,
    drawn_stack,
    kept,
    probe,
    recorded,
    stack,
    stack_views,
)
from benchmarks.lines.tables import HEADER, Answers, summary
from benchmarks.lines.truth import errors_along, follows_truth
from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.geometry import stereo_angle
from hyperspy_stereo.geometry.views import disparity_per_depth
from hyperspy_stereo.signals.steps.detecting import dense_groups
from hyperspy_stereo.simulation import depth_errors, simulate_scan

KINDS = ("exposure", "tilted", "series", "probes", "stacks", "drawn", "isolated", "speed")


def answers(name, pair, lines, pixel_size, dose, thickness, more=None) -> Answers | None:
    """Reconstruct with and without the joint fit and compare with the truth; `more`: other views
    for the fit."""
    matched = match(pair)
    if len(matched.points) == 0:
        return None
    views = seen_together(pair if more is None else more)
    start = time.process_time()
    fitted = matched.refine(*views)
    seconds = time.process_time() - start
    per_depth = disparity_per_depth(pair.stereo_angle, pair.geometry)
    scale = per_depth / pixel_size
    both = (matched, fitted)
    errors = scale * np.array([depth_errors(n.points_in_scan, lines, pixel_size) for n in both])
    along = scale * np.array([errors_along(n, lines, pixel_size) for n in both])
    known = np.isfinite(errors).all(axis=0) & follows_truth(matched, lines, pixel_size)
    if known.sum() < 20:
        return None
    aligned, crossing, new = (
        np.concatenate(getattr(fitted.fit, name))[known]
        for name in ("aligned", "crossing", "fitted")
    )
    sigmas = np.array([n.sigma / n.pixel_size * per_depth for n in both])[:, known]
    return Answers(
        name, errors[:, known], along[:, known], sigmas, new, aligned, crossing, dose, per_depth,
        pixel_size, thickness, seconds,
    )  # fmt: skip


def probes(scenes: int, folder: Path | None) -> dict[str, list[Answers]]:
    """The two outer detectors of a convergent probe, and all of them."""
    out: dict[str, list[Answers]] = {"two detectors": [], "along the Kikuchi line": []}
    for number in range(scenes):
        path = None if folder is None else folder / f"probe{PROBES + number}"
        name, (pair, band), *truth = kept(path, partial(probe, number))
        for kind, more in zip(out, (None, band), strict=True):
            label = "pair" if more is None else f"{more.n_views} views"
            found = answers(f"{name}, {label}", pair, *truth, more)
            if found is not None:
                out[kind].append(found)
                print(found.row(), file=sys.stderr)
    return out


def stacks(scenes: int, folder: Path | None, make=stack) -> dict[str, list[Answers]]:
    """Two detectors, the band, and two detectors fitted to the whole disc; `make` simulates."""
    out: dict[str, list[Answers]] = {"two detectors": [], "band": [], "disc": []}
    for number in range(scenes):
        path = None if folder is None else folder / f"{make.__name__}{number}"
        try:
            name, (signal,), *truth = kept(path, partial(make, number))
        except ValueError as refusal:  # too few electrons to see a Kikuchi line by
            print(f"{number:3d} not calibrated: {str(refusal).partition(':')[0]}", flush=True)
            continue
        pair, band, disc = stack_views(signal)
        for kind, views, more in (
            ("two detectors", pair, None),
            ("band", band, None),
            ("disc", pair, disc),
        ):
            label = "pair" if kind == "two detectors" else f"{kind} of {(more or views).n_views}"
            found = answers(f"{name}, {label}", views, *truth, more)
            if found is not None:
                out[kind].append(found)
                print(found.row(), file=sys.stderr)
    return out


def pairs(options: argparse.Namespace, tilt: bool, n_views: int = 2) -> list[Answers]:
    """Pairs, or series of more views, which are matched and fitted together."""
    first, side, folder = TEST, options.side, options.folder
    out = []
    for number in range(options.scenes):
        kind = "ab"[tilt] + (str(n_views) if n_views > 2 else "")
        path = None if folder is None else folder / f"{first}_{number}_{kind}_{side}"
        name, (pair, every), *truth = kept(
            path, partial(recorded, number, first, tilt, side, options.samples, n_views)
        )
        found = answers(name, pair if n_views == 2 else every, *truth)
        if found is not None:
            out.append(found)
            print(found.row(), file=sys.stderr)
    return out


def calibrate(options: argparse.Namespace) -> None:
    """Print the weights of ``error_bars.CALIBRATION``, from the development seeds."""
    from hyperspy_stereo.lines.fit.error_bars import fit_calibration

    found: dict[str, list] = {"tiltless": [], "tilt": [], "many views": []}
    for kind, matched, views, lines, pixel_size in development(options):
        found[kind].append(signs_and_errors(matched, views, lines, pixel_size))
    for kind, parts in found.items():
        columns, sizes = (np.concatenate(part) for part in zip(*parts, strict=True))
        weights = fit_calibration(columns, sizes)
        print(kind, len(sizes), tuple(float(w) for w in weights.round(3)), flush=True)


def development(options: argparse.Namespace):
    """Kind, matched lines, views, true lines and pixel size of scenes to choose constants on."""
    folder, side = options.folder, options.side
    for number in range(options.scenes):
        for make, first in ((probe, DEVELOPMENT_PROBES), (stack, DEVELOPMENT_STACKS)):
            path = None if folder is None else folder / f"{make.__name__}{first + number}"
            try:
                _, signals, lines, pixel_size, *_ = kept(path, partial(make, number, first))
            except ValueError:  # too few electrons to see a Kikuchi line by
                continue
            pair, *more = stack_views(*signals) if make is stack else signals
            matched = match(pair)
            yield "tiltless", matched, pair, lines, pixel_size
            for views in more:
                own = match(views) if make is stack and views is more[0] else matched
                yield "many views", own, views, lines, pixel_size
    for number in range(options.pairs):
        for kind, tilt in (("tiltless", False), ("tilt", True)):
            name = f"{DEVELOPMENT}_{number}_{'ab'[tilt]}_{side}"
            path = None if folder is None else folder / name
            made = kept(path, partial(recorded, number, DEVELOPMENT, tilt, side, options.samples))
            _, (pair, *_), lines, pixel_size, *_ = made
            yield kind, match(pair), pair, lines, pixel_size


def seen_together(views) -> tuple[np.ndarray, np.ndarray]:
    """Images and incidences as `reconstruct()` fits them: neighbours of dense views as one."""
    groups = dense_groups(views)
    both = views.data, views.incidence
    return both if groups is None else tuple(groups.bundled(values) for values in both)


def match(pair):
    """Lines of two views, or of a band, as matched."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return pair.detect_dislocations("unet", show_progressbar=False).reconstruct(refine=None)


def signs_and_errors(matched, more, lines, pixel_size) -> tuple[np.ndarray, np.ndarray]:
    """Columns of ``error_bars.signs_matrix`` and errors, px between the outermost of `more`."""
    from hyperspy_stereo.lines.fit import error_bars, refine

    columns: list[np.ndarray] = [np.zeros((0, 8))]
    if matched.n_lines == 0:
        return columns[0], np.zeros(0)
    original, threads = refine.calibrated_sigma, refine.in_threads

    def noted(signs, kind):
        columns.append(error_bars.signs_matrix(signs))
        return original(signs, kind)

    # One after the other, so that columns come in the order of the lines.
    refine.calibrated_sigma, refine.in_threads = noted, lambda fit, lines: [fit(x) for x in lines]
    fitted = matched.refine(*seen_together(more))
    refine.calibrated_sigma, refine.in_threads = original, threads
    # Where views were displaced all lines were fitted twice.
    columns = columns[:1] + columns[1:][-np.isfinite(fitted.fit.chi2).sum() :]
    ends = more.incidence[[more.incidence[:, 0].argmax(), more.incidence[:, 0].argmin()]]
    per_depth = disparity_per_depth(stereo_angle(ends), matched.geometry)
    error = errors_along(fitted, lines, pixel_size) / pixel_size * per_depth
    line_fitted = np.isfinite(fitted.fit.chi2)[fitted.line_index]
    use = np.concatenate(fitted.fit.fitted) & (np.abs(error) < 3)
    use = (use & follows_truth(matched, lines, pixel_size))[line_fitted]
    return np.concatenate(columns)[use], error[line_fitted][use]


def isolated(seeds: int = 8) -> str:
    """Error of isolated lines with a Gaussian profile next to what is expected before recording.

    Lines of 80 px, inclined and bent, counting noise only; starts with a smooth error of 0.5 px of
    disparity. The middle 70 % are scored.
    """
    from benchmarks.lines.drawn_scenes import isolated_line
    from hyperspy_stereo.lines.fit import expected_depth_sigma, refine_lines

    rows = ["counts  angle contrast width azimuth views |  rms error  expected  ratio, px of depth"]
    for dose, angle, contrast, width, azimuth, views in (
        (500, 6, 0.3, 2.0, 90, 2),
        (2000, 6, 0.3, 2.0, 90, 2),
        (8000, 6, 0.3, 2.0, 90, 2),
        (500, 12, 0.3, 2.0, 90, 2),
        (500, 3, 0.3, 2.0, 90, 2),
        (500, 6, 0.15, 2.0, 90, 2),
        (500, 6, 0.3, 1.5, 90, 2),
        (500, 6, 0.3, 2.5, 90, 2),
        (500, 6, 0.3, 2.0, 45, 2),
        (500, 6, 0.3, 2.0, 90, 5),
        (500, 6, 0.3, 2.0, 90, 9),
    ):
        errors = []
        for seed in range(9_000, 9_000 + seeds):
            drawn = isolated_line(dose, angle, contrast, width, azimuth, views, seed)
            images, theta, start, sigma, truth = drawn
            found = refine_lines(images, theta, [start], [sigma]).lines[0]
            errors.append((found[:, 2] - truth[:, 2])[len(truth) * 3 // 20 : -len(truth) * 3 // 20])
        rms = float(np.sqrt(np.mean(np.concatenate(errors) ** 2)))
        options = {"contrast": contrast, "width": width, "azimuth": azimuth, "n_views": views}
        bound = expected_depth_sigma(dose, angle, **options)
        rows.append(
            f"{dose:6d} {angle:6d} {contrast:8.2f} {width:5.1f} {azimuth:7d} {views:5d} | "
            f"{rms:10.2f} {bound:9.2f} {rms / bound:6.2f}"
        )
    return "\n".join(rows)


def speed() -> str:
    """Seconds of a pair of 512 x 512, and of 40 lines in 16 views of 128 x 128; one thread."""
    from benchmarks.lines.drawn_scenes import band_scene
    from hyperspy_stereo.lines.fit import refine_lines

    _, (pair, _), *_ = recorded(1, DEVELOPMENT, False, 512, 3)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        maps = pair.detect_dislocations("unet", show_progressbar=False)
        matched = maps.reconstruct(refine=None)
    lines = [line / matched.pixel_size for line in matched.lines]
    sigma = np.split(matched.sigma, np.flatnonzero(np.diff(matched.line_index)) + 1)
    out = []
    for text, given in (
        (f"pair of 512 x 512, {len(lines)} lines", (pair.data, pair.incidence, lines, sigma)),
        ("16 views of 128 x 128, 40 lines", band_scene()[:4]),
    ):
        start = time.process_time()
        refine_lines(*given)
        out.append(f"{text}: {time.process_time() - start:.1f} s of one core")
    command = [sys.executable, "-m", "benchmarks.lines.drawn_scenes"]
    out.append(subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip())
    return "\n".join([*out, large_scan()])


def large_scan() -> str:
    """Seconds of each step for a drawn scan of 384 x 384 positions, through the band."""
    scan = simulate_scan((384, 384), (48, 48), seed=STACKS, n_lines=110)
    warnings.simplefilter("ignore")  # of lines that lie densely
    signal, seconds = Diffraction4DStereo(scan.stack), {}

    def timed(name: str, step):
        start = time.process_time()
        result = step()
        seconds[name] = time.process_time() - start
        return result

    signal.calibrate_disc(scan.convergence_angle, vacuum=scan.vacuum, show_progressbar=False)
    timed("Kikuchi line", partial(signal.calibrate_kikuchi, show_progressbar=False))
    timed("rotation", partial(signal.calibrate_rotation, defocus_sign=1, show_progressbar=False))
    band = signal.virtual_stereo("band", show_progressbar=False)
    maps = timed("detection", partial(band.detect_dislocations, show_progressbar=False))
    matched = timed("matching", partial(maps.reconstruct, refine=None, show_progressbar=False))
    timed("fit", partial(matched.refine, *seen_together(band)))
    steps = ", ".join(f"{name} {value:.1f}" for name, value in seconds.items())
    size = f"{band.n_views} views, {matched.n_lines} lines of {len(matched.points)} points"
    return f"scan of 384 x 384, {size}, s of one core:\n  {steps}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--scenes", type=int, default=24)
    parser.add_argument("--side", type=int, default=192, help="height and width of pairs, px")
    parser.add_argument("--only", choices=KINDS)
    parser.add_argument("--samples", type=int, default=8, help="incidences of a detector")
    parser.add_argument("--folder", type=Path, help="where simulated scenes are kept")
    parser.add_argument("--calibrate", action="store_true")
    parser.add_argument("--pairs", type=int, default=8, help="to calibrate with, of each kind")
    options = parser.parse_args()
    if options.calibrate:
        calibrate(options)
        return
    for kind, title in (
        ("exposure", "pairs of one exposure"),
        ("tilted", "tilted pairs"),
        ("series", "series of three tilts"),
        ("probes", "convergent probe"),
        ("stacks", "4D stacks"),
        ("drawn", "4D stacks of lines that are drawn, not diffracted"),
    ):
        if options.only not in (None, kind):
            continue
        print(f"\n{title}\n{HEADER}", end="")
        several = {"probes": probes, "stacks": stacks, "drawn": partial(stacks, make=drawn_stack)}
        if kind in several:
            for label, found in several[kind](min(options.scenes, 16), options.folder).items():
                print(f"\n{label}\n" + summary(found))
        else:
            print(summary(pairs(options, kind != "exposure", 3 if kind == "series" else 2)))
    if options.only in (None, "isolated"):
        print("\nisolated lines of a Gaussian profile, next to expected_depth_sigma\n" + isolated())
    if options.only in (None, "speed"):
        print("\n" + speed())


if __name__ == "__main__":
    main()
