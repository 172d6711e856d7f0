"""Tables of the published stereo network: error against stereo angle, and against losses."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from benchmarks.evaluation.report import in_processes, mean_scores, table
from benchmarks.evaluation.systems import Weights
from hyperspy_stereo.legacy.scm_matcher import load_network, raw_disparity, refine_disparity
from hyperspy_stereo.legacy.scm_net import SCMNet
from hyperspy_stereo.training.config import FROZEN, load_config
from hyperspy_stereo.training.detector.config import ValidationSettings
from hyperspy_stereo.training.detector.validation import recorded
from hyperspy_stereo.training.engine import load_state
from hyperspy_stereo.training.evaluation.scores import matching_scores
from hyperspy_stereo.training.recipe.physical import scene_of
from hyperspy_stereo.training.recipe.scene import LINE, Scene, kept_scene
from hyperspy_stereo.training.scm.train import SCMConfig, build

ANGLES = (2.0, 4.0, 6.0, 8.0, 10.0, 12.0)  # degrees
ANGLE = 8.0  # degrees, of the table of losses
SEEDS = FROZEN[900:908]  # away from those of the other tables
SIDE = 384  # px
DOSE = 1000.0  # electrons per pixel of the background
FOLDER = Path("training_data/angles")
#: Runs with different losses, by the name of their configuration and folder.
LOSSES = {
    "scm_disp_warp_var": "Disp+Warp+Var",
    "scm_disp_var": "Disp+Var",
    "scm_disp_warp": "Disp+Warp",
    "scm_disp": "Disp",
    "scm_warp": "Warp",
}
#: Published, on other pictures, at 8 degrees: least and greatest of the rows.
PUBLISHED = "EPE 0.98 to 1.41, >1 38 to 41, >3 8 to 10, >5 3 to 4 px and %"
PUBLISHED_DEPTH_ERROR = "13.2 px at 8 degrees"


@dataclass(frozen=True)
class _Job:
    angle: float
    source: str | Path | None  # weights, or the folder of a run


def published_network_tables(weights: Weights, runs: Path, workers: int = 2) -> str:
    """Lay out the depth error against the stereo angle, and the effect of the losses."""
    from hyperspy_stereo.neural.weights import shipped

    head = f"true masks, {len(SEEDS)} frozen specimens"
    parts = []
    if weights.scm is not None or "scm" in shipped("scm"):
        rows = in_processes(_row, [_Job(angle, weights.scm) for angle in ANGLES], workers)
        columns = {
            "beyond": ("beyond reach %", ".1f"),
            "depth_error_raw": ("depth error px, raw", ".1f"),
            "depth_error_refined": ("refined", ".1f"),
            "epe_raw": ("EPE px, raw", ".2f"),
            "epe_refined": ("refined", ".2f"),
            "over3_refined": (">3 px %, refined", ".1f"),
        }
        title = (
            f"scm: depth error against stereo angle, {head} that are the same at each angle\n"
            f"published, on other pictures: {PUBLISHED_DEPTH_ERROR}"
        )
        named = {f"{angle:g} deg": row for angle, row in zip(ANGLES, rows, strict=True)}
        parts.append(table(title, named, columns))
    names = {k: v for k, v in LOSSES.items() if (runs / k / "best.safetensors").is_file()}
    if names:
        jobs = [_Job(ANGLE, runs / name) for name in names]
        # the first alone, so that the scenes are drawn once before the processes start
        rows = [_row(jobs[0]), *in_processes(_row, jobs[1:], workers)]
        columns = {
            "over1_refined": (">1 px %", ".1f"),
            "over3_refined": (">3 px %", ".1f"),
            "over5_refined": (">5 px %", ".1f"),
            "epe_refined": ("EPE px", ".2f"),
            "median_refined": ("median px", ".2f"),
            "depth_error_refined": ("depth error px", ".1f"),
        }
        title = (
            f"scm: losses, at {ANGLE:g} degrees, refined, {head}; all rows trained alike\n"
            f"published, on other pictures: {PUBLISHED}"
        )
        parts.append(table(title, dict(zip(names.values(), rows, strict=True)), columns))
    return "\n".join(parts)


def snapshot_network(folder: Path) -> SCMNet:
    """The network of a run's best snapshot, ready for inference."""
    network = build(load_config(folder / "config.json", SCMConfig))
    network.load_state_dict(load_state(folder / "best.safetensors")[0])
    return network.eval()


def _row(job: _Job) -> Mapping[str, float]:
    if isinstance(job.source, Path):
        return errors_at(snapshot_network(job.source), job.angle)
    return errors_at(load_network(job.source), job.angle)


def errors_at(
    network: SCMNet,
    angle: float,
    seeds: Sequence[int] = SEEDS,
    side: int = SIDE,
    folder: Path = FOLDER,
) -> dict[str, float]:
    """Mean scores of a network, raw and refined, and the share of disparities beyond its reach."""
    rows = []
    for seed in seeds:
        path = folder / f"angle_{angle:g}_{seed}_{side}"
        scene = kept_scene(path, angle_scene, seed, angle, side)
        if not (scene.label[0] & LINE).any():
            continue
        images = recorded(scene, DOSE, seed, ValidationSettings(row_gain=0.008, row_jitter=0.15))
        masks = (scene.label & LINE) > 0
        raw, _ = raw_disparity(images, masks[0], network)
        row = {}
        for name, found in (("raw", raw), ("refined", refine_disparity(raw, masks[1]))):
            scores = matching_scores(found, scene, angle)
            row |= {f"{key}_{name}": value for key, value in scores.items()}
        known = scene.disparity[0][np.isfinite(scene.disparity[0])]
        row["beyond"] = 100 * float(np.mean(np.abs(known) > network.max_disparity))
        rows.append(row)
    return mean_scores(rows)


def angle_scene(seed: int, angle: float, side: int = SIDE) -> Scene:
    """A specimen of a frozen seed as two tilt-less bright-field views at a chosen angle."""
    from hyperspy_stereo.simulation.imaging.microscope import Microscope
    from hyperspy_stereo.simulation.imaging.stereo_views import stereo_views
    from hyperspy_stereo.simulation.specimens.random import random_specimen

    if seed not in FROZEN:
        raise ValueError(f"seed {seed}: take one of {FROZEN.start} to {FROZEN.stop - 1}.")
    rng = np.random.default_rng([seed, 1])
    pixel = float(np.exp(rng.uniform(np.log(0.7), np.log(2.5))))
    specimen = random_specimen(seed, size=(side * pixel, side * pixel))
    microscope = Microscope.noiseless(
        pixel_size=pixel, convergence_angle=125.0, source_size=1.25 * pixel
    )
    views = stereo_views(
        specimen,
        microscope,
        stereo_angle=angle,
        seed=seed,
        signal="bright field",
        poisson_ratio=specimen.poisson_ratio,
    )
    info = {"seed": int(seed), "angle": float(angle), "geometry": "tiltless", "pixel_size": pixel}
    return scene_of(views.truth, info)
