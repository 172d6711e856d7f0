"""Print the measured results of the documentation.

    python -m benchmarks SUBJECT [STUDY] [options of the study]
    python -m benchmarks fetch [NAME ...] [--to FOLDER] [--source FOLDER]

A subject alone runs its first study, on a small sample where the whole takes long. The first line
of the output names the commit that is measured. `fetch` lists the public data that studies read,
and downloads the data sets that are named.
"""

from __future__ import annotations

import ast
import runpy
import subprocess
import sys
from pathlib import Path

# The studies of each subject are modules in its folder; a subject without any is one module.
SUBJECTS = {
    "lines": [
        "planes",
        "joint-fit",
        "smooth-lines",
        "real-pairs",
        "tilted-pairs",
        "junctions",
        "network-score",
        "mask-score",
        "noisy-pairs",
        "calibrate-matcher",
    ],
    "scans": [
        "light-field",
        "in-focus",
        "few-views",
        "segment-geometry",
        "reproducibility",
        "mixed-field",
        "fringes",
        "orientation",
        "bent-fields",
        "refinement",
        "series",
        "series-indexing",
        "metallurgy",
        "images",
        "measured-images",
        "junctions",
        "calibrate",
        "trial",
        "inspector",
        "speed",
        "peers",
        "large-scan",
        "patterns",
        "demo-scan",
        "demo-images",
    ],
    "fields": [
        "accuracy",
        "patterns",
        "measured",
        "planar",
        "figures",
        "classes",
        "stability",
        "lines",
        "calibration",
        "confirmation",
        "junctions",
        "demo-field",
    ],
    "specimens": ["accuracy", "measured-loops", "rings", "loop-sizes", "found-length", "training"],
    "detection": [
        "complete",
        "density",
        "studies",
        "thickness",
        "real-pictures",
        "people-labels",
        "boxed-pictures",
        "oversampling",
        "areas",
        "marks",
        "lettering",
        "lettering-training",
        "loops",
        "loop-training",
        "adapting",
    ],
    "training": ["commands"],
    "particles": [
        "accuracy",
        "light-field",
        "outlines",
        "real-tilts",
        "changing",
        "linking",
        "training",
    ],
    "columns": [
        "accuracy",
        "recorded",
        "films",
        "slabs",
        "real-images",
        "regions",
        "interstitials",
        "shapes",
        "platinum",
        "convergence",
        "against-abtem",
    ],
    "loops": [],
    "topology": [],
    "denoising": [],
    "sizes": [],
    "waiting": ["calls"],
}
SMALL_SAMPLE = {
    "lines": ["--scenes", "4"],
    "scans": ["development", "--scenes", "3"],
    "fields": ["--fields", "1"],
    "specimens": ["--specimens", "1"],
    "particles": ["--parts", "1", "2"],
    "sizes": ["--sides", "512", "1620"],
    "waiting": ["readme-scan", "readme-field"],
}


def module_of(subject: str, study: str | None) -> str:
    """Return the name of the module that runs a study, or a subject that has none."""
    return ".".join(filter(None, ("benchmarks", subject, study))).replace("-", "_")


def overview() -> str:
    """Return the usage, with the first line of each study's description."""
    rows = [__doc__]
    for subject, studies in SUBJECTS.items():
        for study in studies or [None]:
            source = Path(__file__).parents[1].joinpath(*module_of(subject, study).split("."))
            tree = ast.parse(source.with_suffix(".py").read_text(encoding="utf-8"))
            rows.append(f"{subject:11s}{study or '':15s}{ast.get_docstring(tree).splitlines()[0]}")
    return "\n".join(rows)


def describe_commit() -> str:
    """Return the commit of this checkout, marked if files differ from it."""
    command = ["git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"]
    try:
        return subprocess.check_output(command, cwd=Path(__file__).parent, text=True).strip()
    except OSError, subprocess.CalledProcessError:
        return "unknown"


def main(arguments: list[str]) -> int:
    if arguments[:1] == ["fetch"]:
        from benchmarks import fetch  # late, so that a study can set its threads before NumPy loads

        return fetch.main(arguments[1:])
    if not arguments or arguments[0] not in SUBJECTS:
        print(overview())
        return 2 if set(arguments) - {"-h", "--help"} else 0
    subject, *options = arguments
    studies = SUBJECTS[subject]
    if options and options[0] in studies:
        study, *options = options
    else:
        study, options = next(iter(studies), None), options or SMALL_SAMPLE.get(subject, [])
    print(f"commit {describe_commit()}", flush=True)
    sys.argv[1:] = options
    runpy.run_module(module_of(subject, study), run_name="__main__", alter_sys=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
