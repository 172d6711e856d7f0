"""``python -m hyperspy_stereo.training evaluate``: scores the weights of detector and matcher."""

from __future__ import annotations

import argparse
import logging
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.training.evaluation.frozen import FOLDER, FROZEN_PAIRS
from hyperspy_stereo.training.evaluation.systems import Weights

_LOG = logging.getLogger(__name__)
#: The frozen specimens with point detectors, which show the strain fringes that others average out.
POINT_PAIRS = tuple(replace(recipe, detector=0.0) for recipe in FROZEN_PAIRS)


def run(arguments: Sequence[str] | None = None) -> None:
    """Evaluate, print the tables and write them to files."""
    options = _parser().parse_args(arguments)
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s", datefmt="%H:%M:%S")
    for given in (options.detector, options.matcher, options.scm):
        if given is not None and Path(given).suffix and not Path(given).is_file():
            raise ValueError(f"there are no weights {given}: give a file of weights, or a name.")
    options.pictures = options.pictures or options.out
    options.pictures.mkdir(parents=True, exist_ok=True)
    chosen = list(PARTS) if "all" in options.parts else list(dict.fromkeys(options.parts))
    for name in chosen:
        start = time.perf_counter()
        text = PARTS[name](options)
        _LOG.info("%s took %.0f s", name, time.perf_counter() - start)
        if not text:
            _LOG.info("%s: nothing was found to make a table of", name)
            continue
        sys.stdout.write(text + "\n")
        sys.stdout.flush()
        options.out.mkdir(parents=True, exist_ok=True)
        write_file(options.out / f"networks_{name}.txt", text)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m hyperspy_stereo.training evaluate",
        description="Evaluate, print the tables and write them to files.",
    )
    parser.add_argument(
        "parts", nargs="*", default=["all"], choices=[*PARTS, "all"], help="what to evaluate"
    )
    parser.add_argument(
        "--out", type=Path, default=Path("training_runs/scores"), help="for tables and diagrams"
    )
    parser.add_argument("--pictures", type=Path, help="another folder for the diagrams")
    parser.add_argument(
        "--data",
        type=Path,
        default=Path("training_data"),
        help="folder with real_pair_annotated/left.png and left_mask.png, which are scored too",
    )
    parser.add_argument("--folder", type=Path, default=FOLDER, help="for simulated test pairs")
    parser.add_argument("--detector", help="weights of the detector: a name or a file")
    parser.add_argument("--matcher", help="weights of the descriptor")
    parser.add_argument("--scm", help="weights of the published stereo network")
    parser.add_argument("--workers", type=int, default=2, help="processes of one thread each")
    parser.add_argument(
        "--pairs", type=int, default=len(FROZEN_PAIRS), help="of the frozen set, for a quick look"
    )
    return parser


def _weights(options: argparse.Namespace) -> Weights:
    return Weights(options.detector, options.matcher, options.scm)


def _crude_seeds(options: argparse.Namespace) -> Sequence[int]:
    from hyperspy_stereo.training.evaluation.detection import CRUDE_SEEDS

    return CRUDE_SEEDS[: 3 * options.pairs]


def _detection(options: argparse.Namespace) -> str:
    from hyperspy_stereo.training.evaluation.detection import detection_tables

    return detection_tables(
        FROZEN_PAIRS[: options.pairs],
        _weights(options),
        options.data,
        options.folder,
        options.workers,
        _crude_seeds(options),
        POINT_PAIRS[: options.pairs],
    )


def _matching(options: argparse.Namespace) -> str:
    from hyperspy_stereo.training.evaluation.matching import matching_tables

    return matching_tables(
        FROZEN_PAIRS[: options.pairs], _weights(options), options.folder, options.workers
    )


def _reliability(options: argparse.Namespace) -> str:
    from hyperspy_stereo.training.evaluation.reliability import reliability

    return reliability(
        FROZEN_PAIRS[: options.pairs],
        _weights(options),
        options.pictures / "networks_reliability.png",
        options.folder,
        options.workers,
        _crude_seeds(options),
    )


def _robustness(options: argparse.Namespace) -> str:
    from hyperspy_stereo.training.evaluation.robustness import robustness

    return robustness(
        _weights(options),
        options.pictures / "networks_robustness.png",
        options.folder,
        options.workers,
        scenes=min(4, options.pairs),
    )


#: What can be evaluated, in the order of ``all``.
PARTS: dict[str, Callable[[argparse.Namespace], str]] = {
    "detection": _detection,
    "matching": _matching,
    "reliability": _reliability,
    "robustness": _robustness,
}
