"""Draw pictures/light_field.png and refocus.png from the scan of the demo."""

from pathlib import Path

import matplotlib.pyplot as plt
import numpy as np

from hyperspy_stereo.datasets.demo_scan import load_demo_scan

PICTURES = Path(__file__).parents[1] / "pictures"

scan, truth = load_demo_scan()
lines = scan.reconstruct(defocus_sign=1)
true_points = np.concatenate(truth.lines)
side = truth.step * len(scan.data)

figure, axes = plt.subplots(1, 3, figsize=(10.5, 3.4), layout="constrained")
pattern = scan.metadata.Stereo.Disc.pattern
axes[0].imshow(pattern, cmap="gray", vmin=0.5 * pattern.max())
axes[0].set(title="mean pattern", xticks=[], yticks=[])
colours = {"vmin": true_points[:, 2].min(), "vmax": true_points[:, 2].max(), "s": 5}
panels = {"true cores": true_points, "reconstruct()": lines.points_in_scan * truth.step}
for ax, (title, points) in zip(axes[1:], panels.items(), strict=True):
    dots = ax.scatter(points[:, 0], points[:, 1], c=points[:, 2], **colours)
    ax.set(title=title, xlabel="x (nm)", xlim=(0, side), ylim=(side, 0), aspect=1)
axes[1].set_ylabel("y (nm)")
figure.colorbar(dots, ax=axes[2], label="depth below the focus (nm)")
figure.savefig(PICTURES / "light_field.png", dpi=110)

rows = scan.refocus(rows=True).data
relative = rows / rows.mean(axis=(1, 2), keepdims=True)
darkest = int(((relative - 1) ** 3).mean(axis=(1, 2)).argmin())
images = {
    "sum of the disc": scan.data[..., pattern > 0.5 * pattern.max()].sum(axis=2),
    "refocus()": scan.refocus().data,
    f"refocus(rows=True).inav[{darkest}]": rows[darkest],
}
figure, axes = plt.subplots(1, 3, figsize=(10.5, 3.7), layout="constrained")
for ax, (title, image) in zip(axes, images.items(), strict=True):
    low, high = np.quantile(image, [0.003, 0.997])
    ax.imshow(image, cmap="gray", vmin=low, vmax=high, extent=(0, side, side, 0))
    ax.set(title=title, xlabel="x (nm)")
axes[0].set_ylabel("y (nm)")
figure.savefig(PICTURES / "refocus.png", dpi=90)
