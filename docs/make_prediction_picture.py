"""Draw the check by prediction of a simulated series of images.

python docs/make_prediction_picture.py
"""

from pathlib import Path

from hyperspy_stereo import reconstruct_series
from hyperspy_stereo.datasets import simulate_image_trial

PICTURE = Path(__file__).parent / "pictures" / "prediction.png"


def main() -> None:
    images, notes, _ = simulate_image_trial(
        "Ni", mode="BF-TEM", density=1e14, scan_shape=(224, 224)
    )
    network = reconstruct_series(images, "Ni", **notes)
    network.plot_agreement().figure.savefig(PICTURE, dpi=90)


if __name__ == "__main__":
    main()
