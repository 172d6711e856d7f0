"""For tests of whole jobs: demos that run once for all tests, and the true Burgers vectors."""

import io
import os
from contextlib import redirect_stdout
from pathlib import Path

import numpy as np
from filelock import FileLock
from scipy.spatial import KDTree

from hyperspy_stereo.command.demo import main


def find_run_folder(tmp_path_factory) -> Path:
    """Return the folder that all processes of this run share; .ci/run gives one to all stages."""
    if folder := os.environ.get("TEST_RUN_FOLDER"):
        return Path(folder)
    folder = tmp_path_factory.getbasetemp()
    return folder.parent if "PYTEST_XDIST_WORKER" in os.environ else folder


def run_demo_once(example, tmp_path_factory):
    """Return the folder of a demo, which no test may change, and what the demo has printed."""
    folder = find_run_folder(tmp_path_factory) / f"demo_of_{example}"
    log = folder.with_suffix(".txt")
    with FileLock(folder.with_suffix(".lock")):
        if not log.exists():
            with redirect_stdout(io.StringIO()) as printed:
                assert main([f"--{example}", "--out", str(folder)]) == 0
            log.write_text(printed.getvalue(), "utf-8")
    return folder, log.read_text("utf-8")


def fraction_with_true_vector(network, burgers, truth):
    """Of the points with a signed vector, those that have the vector of the nearest true line."""
    true_vectors = np.repeat(truth.burgers, list(map(len, truth.lines)), axis=0)
    true_tangents = np.vstack(
        [np.gradient(line, axis=0) if len(line) > 1 else 0 * line for line in truth.lines]
    )
    tangents = np.vstack([np.gradient(line, axis=0) for line in network.lines])
    points = truth.step * network.points_in_scan - (0, 0, truth.score(network).offset)
    _, nearest = KDTree(np.vstack(truth.lines)).query(points)
    sense = np.sign(np.vecdot(tangents, true_tangents[nearest]))
    errors = burgers @ network.crystal_frame.cell - sense[:, None] * true_vectors[nearest]
    is_true = np.linalg.norm(errors, axis=1) < 0.05  # nm; the next vector differs by 0.25
    return is_true[np.isfinite(burgers[:, 0])].mean()
