"""Train the detector of micrographs, which is told what DINOv2 sees.

    python -m benchmarks detection training FOLDER ... [--scenes N] [--steps N] [--work FOLDER]
        [--start WEIGHTS]

The FOLDERs contain the measured pictures that `scenes.measured` and `traced/` name. One process
paints scenes while another learns those that are ready. Scenes and snapshots stay in the working
folder, at 0.6 MB for each scene; a second call uses them again, and only adds what is missing.
"""

from __future__ import annotations

import argparse
import multiprocessing
import time
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import torch
from safetensors.torch import load_file, save_file

from benchmarks.detection import fitting
from benchmarks.detection.scenes import measured, simulated, store
from benchmarks.detection.scenes.composing import Sources, compose_scene
from benchmarks.detection.scenes.foil import IGNORE, LINE
from benchmarks.detection.traced_pictures import list_traced, read_picture
from benchmarks.training.evaluation.scores import line_scores
from hyperspy_stereo.lines.detection.detector_weights import KIND, DetectorWeights
from hyperspy_stereo.lines.detection.finding import Known, UNetSettings, find_lines
from hyperspy_stereo.lines.tracing import trace_centre_lines
from hyperspy_stereo.neural.dinov2 import MODEL
from hyperspy_stereo.training.recipe import scene
from hyperspy_stereo.weights.weight_files import ENCODER, FOLDER, save_weights

N_SPECIMENS, N_SCENES, N_STEPS = 220, 16_700, 10_000
N_FIRST_FILES = 20  # of scenes, with which the learning begins
STEPS_PER_LISTING, STEPS_PER_SNAPSHOT = 100, 500
SNAPSHOTS_PER_CANDIDATE = 4
VALIDATION_SEEDS = range(7_290_000, 7_290_060)
WORST_FRACTION = 0.1  # of the validation images, by which a snapshot is judged
MIN_LINE_PX = 600  # in the label of a scene that is scored
THRESHOLDS = (0.45, 0.18)  # of lines and of candidates


def load_sources(pictures: Sequence[Path], work: Path) -> Sources:
    """Return what scenes are painted on; missing specimens are simulated first."""
    folder = work / "simulated"
    folder.mkdir(parents=True, exist_ok=True)
    for number in range(N_SPECIMENS):
        simulated.simulate_specimen(number, folder)
    grounds, lined = measured.load_grounds(pictures), measured.load_lined(pictures)
    return Sources(grounds, lined, simulated.load_simulated(folder))


def paint(pictures: Sequence[Path], work: Path, n_files: int) -> None:
    """Store the files of scenes that are missing."""
    torch.set_num_threads(1)
    sources = load_sources(pictures, work)
    for number in range(n_files):
        store.store_scenes(number, sources, work / "scenes")


def train(
    pictures: Sequence[Path], work: Path, n_scenes: int, n_steps: int, start: Path | None
) -> None:
    """Paint and learn side by side, from the plain U-Net or a `start`, and write snapshots."""
    (work / "scenes").mkdir(parents=True, exist_ok=True)
    n_files = max(n_scenes // store.SCENES_PER_FILE, 1)
    process = multiprocessing.get_context("spawn").Process
    painter = process(target=paint, args=(pictures, work, n_files), daemon=True)
    painter.start()
    while len(files := store.open_scenes(work / "scenes")) < min(N_FIRST_FILES, n_files):
        if painter.exitcode:
            raise SystemExit("The scenes could not be painted.")
        time.sleep(5)

    torch.manual_seed(0)
    network = fitting.start_network()
    if start is None:
        fitting.fit_context(network, files)
    else:
        network.load_state_dict(load_file(start))
    losses = []
    for step, (average, loss) in enumerate(fitting.fit(network, files, n_steps), start=1):
        losses.append(loss)
        if step % STEPS_PER_LISTING == 0:
            files[:] = store.open_scenes(work / "scenes")
        if step % STEPS_PER_SNAPSHOT == 0 or step == n_steps:
            state = {name: value.contiguous() for name, value in average.state_dict().items()}
            save_file(state, work / f"step_{step:06d}.safetensors")
            print(f"step {step}: loss {np.mean(losses[-STEPS_PER_SNAPSHOT:]):.3f}", flush=True)


def write_weights(snapshots: Sequence[Path], path: Path, metrics: dict[str, float]) -> Path:
    """Write the mean of some snapshots as weights that a detection takes.

    Late snapshots drift towards what only painted scenes have, and their mean does so less.
    """
    states = [load_file(snapshot) for snapshot in snapshots]
    mean = {
        name: (sum(state[name] for state in states) / len(states)).to(first.dtype)
        for name, first in states[0].items()
    }
    info = {
        "name": path.stem,
        "version": "3",
        "kind": KIND,
        "architecture": fitting.ARCHITECTURE,
        ENCODER: MODEL,
        "thresholds": THRESHOLDS,
        "metrics": metrics,
        "command": "python -m benchmarks detection training FOLDER ...",
        "snapshots": [snapshots[0].stem, snapshots[-1].stem],
    }
    return save_weights(path, mean, info)


def validate(weights: Path, pictures: Sequence[Path], sources: Sources) -> dict[str, float]:
    """Return the mean F1 of traced pictures and of new scenes, and that of their worst tenth."""
    settings = UNetSettings(weights)
    of_pictures, of_scenes = [], []
    for traced in list_traced("validation"):
        lines = find_lines(read_picture(traced.name, pictures), Known(), settings)
        of_pictures.append(traced.score(trace_centre_lines(lines.line > lines.threshold)).f1)
    for seed in VALIDATION_SEEDS:
        image, label = compose_scene(seed, sources)
        is_ignored = label & IGNORE > 0
        is_line = (label & LINE > 0) & ~is_ignored
        if np.count_nonzero(is_line) >= MIN_LINE_PX:
            known = Known(np.ones(image.shape, bool), scales=1.0)
            lines = find_lines(image.astype(np.float32), known, settings)
            bits = scene.LINE * is_line + scene.IGNORE * is_ignored
            of_scenes.append(line_scores(lines.line > lines.threshold, bits, tolerance=3.0)["f1"])
    scores = np.sort(np.nan_to_num(of_pictures + of_scenes))
    means = {
        "traced_f1": np.mean(of_pictures),
        "scenes_f1": np.mean(np.nan_to_num(of_scenes)),
        "worst_tenth_f1": scores[: round(WORST_FRACTION * len(scores))].mean(),
    }
    return {name: round(float(value), 3) for name, value in means.items()}


def choose_snapshots(pictures: Sequence[Path], work: Path, out: Path) -> None:
    """Write the mean of the snapshots up to the one that is best in the worst tenth of images."""
    sources = load_sources(pictures, work)
    snapshots = sorted(work.glob("step_*.safetensors"))
    metrics = {}
    for stop in range(len(snapshots), 0, -SNAPSHOTS_PER_CANDIDATE):
        candidate = write_weights(snapshots[:stop], work / "candidate.safetensors", {})
        metrics[stop] = validate(candidate, pictures, sources)
        print(f"up to {snapshots[stop - 1].stem}: {metrics[stop]}", flush=True)
    best = max(metrics, key=lambda stop: metrics[stop]["worst_tenth_f1"])
    write_weights(snapshots[:best], out, metrics[best])
    print(f"{out.name} is the mean up to {snapshots[best - 1].stem}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("pictures", type=Path, nargs="+")
    parser.add_argument("--scenes", type=int, default=N_SCENES)
    parser.add_argument("--steps", type=int, default=N_STEPS)
    parser.add_argument("--start", type=Path, help="weights of an earlier call, to train further")
    parser.add_argument("--work", type=Path, default=Path("benchmark_data", "detector"))
    parser.add_argument("--out", type=Path, default=FOLDER / DetectorWeights.LINES_3.file)
    options = parser.parse_args()
    torch.set_num_threads(max(torch.get_num_threads() - 1, 1))  # the painter takes one core
    if not (options.work / f"step_{options.steps:06d}.safetensors").exists():
        train(options.pictures, options.work, options.scenes, options.steps, options.start)
    choose_snapshots(options.pictures, options.work, options.out)


if __name__ == "__main__":
    main()
