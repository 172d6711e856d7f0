"""The six bright-field images of the demo, as an operator brings them from the microscope.

``python -m benchmarks scans demo-images FOLDER`` simulates them.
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


def copy_demo_images(folder: Path) -> list[Path]:
    """Copy the images and their table of notes to a folder, unless that would replace others."""
    contents = {folder / name: (FOLDER / name).read_bytes() for name in (*IMAGES, NOTES)}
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


def load_demo_truth() -> TrueFoil:
    """Return the true lines in the frame of the first image."""
    with np.load(FOLDER / TRUTH) as stored:
        return TrueFoil(
            lines=np.split(stored["points"].astype(float), stored["line_starts"]),
            thickness=float(stored["thickness"]),
            step=float(stored["step"]),
            scan_shape=tuple(stored["shape"].tolist()),
            scan_rotation=0.0,
            is_visible=stored["is_visible"],
            burgers=stored["burgers"],
        )
