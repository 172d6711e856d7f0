"""Draw scenes, train the networks of lines, scans and columns, and export the weights."""

from __future__ import annotations

import argparse
import importlib
import logging
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from hyperspy_stereo.runtime.parsing import StrictParser


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one subcommand; see ``--help``."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s", datefmt="%H:%M:%S")
    parser = _parser()
    try:
        given = vars(parser.parse_args(arguments))
        command, function = given.pop("command"), given.pop("function")
        if "config_path" in given and given["config_path"] is None:
            own = Path(given["out"]) / "config.json"  # of the run to resume
            given["config_path"] = own if given["resume"] else command
        module, _, name = function.rpartition(".")
        getattr(importlib.import_module(f"benchmarks.training.{module}"), name)(**given)
    except (ValueError, OSError) as error:  # such as a file where a folder is to be made
        sys.stderr.write(f"{error}\n")
        return 2
    return 0


def _parser() -> argparse.ArgumentParser:
    """Describe the command line; each option is named after the argument that it sets."""
    parser = StrictParser(
        prog="python -m benchmarks training",
        description="Draw scenes, train the networks on them, and export them.",
    )
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")

    def command(name: str, function: str, what: str, **how: Any) -> Callable:
        found = commands.add_parser(name, help=what, description=f"{what.capitalize()}.", **how)
        found.set_defaults(function=function)
        return found.add_argument

    add = command("shards", "recipe.shards.write_shards", "draw scenes to train on into shards")
    add("--out", dest="folder", required=True, help="folder of the store of scenes")
    add("--renderer", choices=("physical", "painted"), required=True)
    add("--first", type=int, required=True, help="seed of the first scene")
    add("--count", type=_count, required=True, help="number of scenes")
    add("--side", type=_count, default=384, help="side of a scene, px")
    add("--workers", type=_count, default=2, help="processes that draw")
    for name, what in (
        ("detector", "train the network that finds the lines of micrographs"),
        ("scm", "train the published stereo network"),
        ("matcher", "train the descriptor of the curve matcher"),
        ("columns", "train the network that finds atomic columns"),
        ("light_field", "train the network that finds lines in all views of a scan"),
        ("segments", "train the network that finds lines in the images of segments"),
    ):
        add = command(name, f"{name}.train.run", what)
        add(
            "--config",
            dest="config_path",
            help=f"JSON file, or name of a committed one (default: {name}, or with --resume that "
            "of the run)",
        )
        add("--out", required=True, help="folder for checkpoints, log and curves")
        add("--resume", action="store_true", help="resume the run in --out")
        if name in ("columns", "segments"):
            add("--data", default="training_data", help="folder of the stores of scenes")
        if name == "detector":
            add(
                "--pictures",
                dest="folders",
                metavar="FOLDER",
                type=Path,
                nargs="+",
                default=(),
                help="measured pictures; all JPEG files of the first folder also serve unlabelled",
            )
    to = "folder to write to (default: that of the package's weights)"
    for name, function, what, default in (
        ("export-scm", "export_scm", "a snapshot of the published stereo network", "scm"),
        ("export-descriptor", "export_descriptor", "a snapshot of the descriptor", "descriptor"),
        ("export-columns", "export_columns", "a snapshot of the column finder", None),
        ("export-light-field", "export_light_field", "a snapshot of the light field's net", None),
        ("export-segments", "export_segments", "a snapshot of the segments' net", None),
    ):
        add = command(name, f"export.{function}", f"turn {what} into weights with model card")
        add("--run", dest="folder", required=True, help="--out of the training")
        add("--name", required=default is None, default=default, help="name of the weights")
        add("--to", help=to)
        add("--snapshot", help="snapshot to take (default: the best)")
    return parser


def _count(text: str) -> int:
    """A whole number above 0 from the command line."""
    if not text.isdigit() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number above 0")
    return int(text)


if __name__ == "__main__":
    sys.exit(main())
