"""Make the pictures of regions in an image, and of a tomogram over time.

python -m docs.make_regions_and_volumes
"""

import io
import warnings
from pathlib import Path

import matplotlib.pyplot as plt
from PIL import Image

from benchmarks.columns.regions import GRAINS, polycrystal
from benchmarks.particles.changing import PARTICLES, SCHEMES, SIDE, WINDOW, recorded

PICTURES = Path(__file__).parents[1] / "pictures"


def save(figure, name):
    buffer = io.BytesIO()
    figure.savefig(buffer, format="png", dpi=90)
    Image.open(buffer).convert("RGB").quantize(64).save(PICTURES / name, optimize=True)


def image_regions():
    image, _ = polycrystal(256)
    figure, axes = plt.subplots(1, 3, figsize=(7.5, 2.8), layout="constrained")
    axes[0].imshow(image.data, "gray")
    axes[0].set_axis_off()
    image.regions(len(GRAINS)).plot(axes[1])
    image.regions(2, ignore_rotation=True).plot(axes[2])
    titles = ("image", f"regions({len(GRAINS)})", "regions(2, ignore_rotation=True)")
    for ax, title in zip(axes, titles, strict=True):
        ax.set_title(title, fontsize="medium")
    save(figure, "image_regions.png")


def tomogram_over_time():
    series = recorded(PARTICLES["ripens"], SCHEMES["interleaved"])
    with warnings.catch_warnings(action="ignore"):  # that the views fit no single volume
        static = series.tomogram("sirt", thickness=SIDE)
    volumes = series.tomogram(thickness=SIDE, window=WINDOW)
    panels = {"one static tomogram": static.data}
    for number in (0, 4, 9):
        panels[f"views {number * WINDOW} to {(number + 1) * WINDOW - 1}"] = volumes.data[number]
    figure, axes = plt.subplots(1, len(panels), figsize=(7.5, 2.2), layout="constrained")
    for ax, (title, volume) in zip(axes, panels.items(), strict=True):
        ax.imshow(volume[:, volume.shape[1] // 2], "gray", vmin=0, vmax=1.2)
        ax.set_title(title, fontsize="medium")
        ax.set_axis_off()
    save(figure, "tomogram_over_time.png")


if __name__ == "__main__":
    image_regions()
    tomogram_over_time()
