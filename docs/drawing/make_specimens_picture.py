"""Draw the faults of one simulated specimen, and the loops of another.

PYTHONPATH=. python docs/drawing/make_specimens_picture.py
"""

from pathlib import Path

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.figure import Figure

from benchmarks.fields.ground import load_field
from benchmarks.specimens.ground import specimen_path
from hyperspy_stereo import DislocationNetwork, reconstruct_series

PICTURE = Path(__file__).parents[1] / "pictures" / "specimens.png"
FAULTED, IRRADIATED = 1, 2
SIZE_INCHES = 4.6, 5.2


def reconstruct_specimen(number: int) -> DislocationNetwork:
    images, arguments, _ = load_field(specimen_path("development", number))
    return reconstruct_series(images, **arguments | {"refine": False})


def render(figure: Figure) -> np.ndarray:
    figure.set_size_inches(SIZE_INCHES)
    figure.set_dpi(100)
    figure.canvas.draw()
    return np.asarray(figure.canvas.buffer_rgba())


if __name__ == "__main__":
    faulted, irradiated = map(reconstruct_specimen, (FAULTED, IRRADIATED))
    options = {"figsize": SIZE_INCHES, "numbers": False}
    figures = [
        faulted.plot_scans(indices=[2], colour="orange", set_aside=True, **options),
        irradiated.plot_scans(indices=[0], colour="class", **options),
        irradiated.plot_loops().figure,
    ]
    plt.imsave(PICTURE, np.hstack([render(figure) for figure in figures]))
