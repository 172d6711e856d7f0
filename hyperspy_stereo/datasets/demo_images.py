"""The stored micrographs of the demos: six of a small area, and eight of a whole field.

``python -m benchmarks scans demo-images FOLDER`` simulates the small area, and
``python -m benchmarks fields demo-field FOLDER`` the field with its diffraction patterns.
"""

from __future__ import annotations

from pathlib import Path

import numpy as np

from hyperspy_stereo.files.writing import check_writable, write_file
from hyperspy_stereo.simulation.scoring import TrueFoil

FOLDER = Path(__file__).with_name("nickel_images")
IMAGES = [f"nickel_{number}.dm4" for number in range(1, 7)]
NOTES, TRUTH = "notes.csv", "truth.npz"
CRYSTAL = "Ni"
CONVERGENCE_ANGLE_MRAD = 10
HOLDER_AXIS_DEG = 81

FIELD_FOLDER = Path(__file__).with_name("nickel_field")
FIELD_IMAGES = [f"image_{number}.tif" for number in range(1, 9)]
FIELD_PATTERNS = [f"pattern_{number}.tif" for number in range(1, 9)]
FIELD_HOLDER_AXIS_DEG = 123
FIELD_PATTERN_ROTATION_DEG = 25


def copy_demo_images(folder: Path) -> list[Path]:
    """Copy the images of the small area and their table of notes to a folder."""
    return _copy_files([*IMAGES, NOTES], FOLDER, folder)


def copy_demo_field(folder: Path) -> list[Path]:
    """Copy the images, patterns and notes of the field to a subfolder of their own."""
    names = [*FIELD_IMAGES, *FIELD_PATTERNS, NOTES]
    return _copy_files(names, FIELD_FOLDER, folder / FIELD_FOLDER.name)


def load_demo_truth() -> TrueFoil:
    """Return the true lines of the small area in the frame of its first image."""
    return _load_truth(FOLDER / TRUTH)


def load_field_truth() -> TrueFoil:
    """Return the true lines of the field in the frame of its first image."""
    return _load_truth(FIELD_FOLDER / TRUTH)


def _copy_files(names: list[str], source: Path, folder: Path) -> list[Path]:
    """Copy all files, or none if that would replace a different file."""
    contents = {folder / name: (source / name).read_bytes() for name in names}
    for path, content in contents.items():
        check_writable(path, makes_folder=True)
        if path.exists() and path.read_bytes() != content:
            raise ValueError(
                f"{path} exists and differs from the example of that name, so it is not replaced. "
                "Give another folder, or move or delete that file."
            )
    folder.mkdir(parents=True, exist_ok=True)
    for path, content in contents.items():
        if not path.exists():  # the table may be open in a spreadsheet
            write_file(path, content)
    return list(contents)


def _load_truth(path: Path) -> TrueFoil:
    with np.load(path) as stored:
        return TrueFoil(
            lines=np.split(stored["points"].astype(float), stored["line_starts"]),
            thickness=float(stored["thickness"]),
            step=float(stored["step"]),
            scan_shape=tuple(stored["shape"].tolist()),
            scan_rotation=0.0,
            is_visible=stored["is_visible"],
            burgers=stored["burgers"],
        )
