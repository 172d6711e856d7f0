"""Draw the check by prediction and the evidence for some vectors of a simulated field.

PYTHONPATH=. python docs/drawing/make_field_pictures.py
"""

from pathlib import Path

from benchmarks.fields.ground import field_paths, load_field
from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.crystallography.evidence_table.choosing import choose_examples
from hyperspy_stereo.datasets.demo_images import FIELD_FOLDER

PICTURES = Path(__file__).parents[1] / "pictures"
FIELD = 1
N_LINES = 3


def reconstruct_field() -> DislocationNetwork:
    path = field_paths("development", FIELD + 1)[FIELD]
    images, arguments, _ = load_field(path)
    return reconstruct_series(images, **arguments)


def draw_pictures(network: DislocationNetwork) -> None:
    network.plot_agreement().figure.savefig(PICTURES / "prediction.png", dpi=90)
    lines = choose_examples(network, N_LINES)
    network.plot_evidence(lines).savefig(PICTURES / "evidence.png", dpi=110)


def draw_without_tilts() -> None:
    images = [FIELD_FOLDER / "image_1.tif", FIELD_FOLDER / "image_3.tif"]
    network = reconstruct_series(images, "Ni", g=[(0, 0, 2), (1, -1, 1)], mode="BF-STEM")
    network.plot_scans().savefig(PICTURES / "without_tilts.png", dpi=120)


if __name__ == "__main__":
    draw_without_tilts()
    draw_pictures(reconstruct_field())
