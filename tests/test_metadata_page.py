"""The page on metadata names all that signals remember."""

import re
from pathlib import Path

import pytest

from hyperspy_stereo import StereoPair
from hyperspy_stereo.datasets import example_4dstem, example_atoms, example_tilt_series
from hyperspy_stereo.simulation.particles import particle_views, segment_incidence

PAGE = Path(__file__).resolve().parents[1] / "docs" / "reference" / "metadata.md"
WHOLE = {
    "weights",
    "Alignment",
    "Particles",
    "Table",
    "Volume",
    "view_grid",
    "grid",
}  # nodes that the page names as one
OF_A_SCAN = {"centre", "radius", "pattern", "kikuchi_azimuth", "kikuchi_offset", "descan"}
SETTINGS = {"diameter", "polarity", "false_alarms", "shape", "sensitivity", "tile", "augment"}


def remembered(node: dict) -> set[str]:
    """Names of all values below a node; signals begin with ``_sig_``."""
    names = set()
    for name, value in node.items():
        name = name.removeprefix("_sig_")
        inner = isinstance(value, dict) and "data" not in value and name not in WHOLE
        names |= remembered(value) if inner else {name}
    return names


def scan():
    signal, _ = example_4dstem()
    return signal.calibrate_disc().calibrate_kikuchi().calibrate_rotation(0.0)


def lines():
    return scan().virtual_stereo().detect_dislocations()


def matched_lines():
    return scan().virtual_stereo().detect_dislocations("unet")


def series():
    signal, _ = example_tilt_series()
    return signal.inav[1:4].align()


def particles():
    directions = segment_incidence(3.0, 4)
    made = particle_views([[20, 16, 0]], 2.4, directions, (80, 100), noise=0.1)
    return StereoPair(made.images).set_incidence(directions).detect_particles(diameter=12)


def atoms():
    return example_atoms("HAADF")[0].detect_columns().count_atoms("Pt")


@pytest.mark.slow
@pytest.mark.parametrize("made", [scan, lines, matched_lines, series, particles, atoms])
def test_each_entry_is_on_the_page(made):
    named = set(re.findall(r"`(?:\w+\.)*(\w+)`", PAGE.read_text("utf-8")))
    found = remembered(made().metadata.Stereo.as_dictionary())
    assert len(found) > 3
    assert found - SETTINGS <= named
