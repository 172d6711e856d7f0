"""The spots that a person has marked in patterns, and the file that keeps them."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo.engines.multiview.patterns.recorded import PatternSet, RecordedPattern
from hyperspy_stereo.files.kinds import FileKind
from hyperspy_stereo.files.paths import check_format, whole_file
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.image.fingerprint import digest_of

FORMAT = "hyperspy_stereo pattern corrections"
VERSION = 1
CORRECTIONS = FileKind(
    "corrections of patterns", lambda path: json.loads(path.read_bytes())["format"] == FORMAT
)


def mark_spots(recorded: PatternSet, image: int, clicks: Mapping[str, Any]) -> PatternSet:
    """Return a set in which the pattern of an image has further clicks, each a column and a row."""
    patterns = list(recorded.patterns)
    index = recorded.pattern_of(image)
    if index is None:
        served = sorted(image for pattern in patterns for image in pattern.images)
        raise ValueError(f"There is no pattern at the index {image!r}. Choose from {served}.")
    pattern = patterns[index]
    checked = {name: _check_click(pattern, name, click) for name, click in clicks.items()}
    patterns[index] = replace(pattern, clicks={**pattern.clicks, **checked})
    return replace(recorded, patterns=patterns)


def write_corrections(path: str | os.PathLike, recorded: PatternSet) -> None:
    """Write the clicks of all patterns, with fingerprints that find them in any order."""
    CORRECTIONS.check_target(path)
    entries = [
        {"name": each.name, "fingerprint": _fingerprint(each), "clicks": dict(each.clicks)}
        for each in recorded.patterns
        if each.clicks
    ]
    content = {"format": FORMAT, "version": VERSION, "patterns": entries}
    write_file(path, json.dumps(content, indent=1))


def read_corrections(path: str | os.PathLike, recorded: PatternSet) -> PatternSet:
    """Return a set with the clicks of a file."""
    text = Path(path).read_bytes()
    if not CORRECTIONS.is_in(Path(path)):
        raise ValueError(f"{path} has no corrections of patterns. Give a file of inspect(file).")
    with whole_file(Path(path), "file of corrections of patterns"):
        content = json.loads(text)
        check_format(content, FORMAT, VERSION)
    images = {_fingerprint(each): each.images[0] for each in recorded.patterns}
    for entry in content["patterns"]:
        if entry["fingerprint"] not in images:
            raise ValueError(
                f"{path} corrects {entry['name']}, whose pixels none of these patterns has. Give "
                "that pattern too, or another file of corrections."
            )
        recorded = mark_spots(recorded, images[entry["fingerprint"]], entry["clicks"])
    return recorded


def _fingerprint(pattern: RecordedPattern) -> str:
    intensity = pattern.spots.intensity
    return digest_of([intensity > np.median(intensity)])


def _check_click(pattern: RecordedPattern, name: str, click: Any) -> tuple[float, float]:
    size = pattern.spots.binning * np.array(pattern.spots.intensity.shape[::-1])
    position = np.asarray(click)
    is_pair = position.shape == (2,) and position.dtype.kind in "iuf"
    if not (is_pair and (position > -1).all() and (position < size).all()):
        raise ValueError(
            f"{name}={click!r} was given for {pattern.name}. Give the column and the row of the "
            f"spot, within its {size[0]} x {size[1]} px."
        )
    return float(position[0]), float(position[1])
