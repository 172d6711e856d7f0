"""Draw pictures/light_field.png: one view of a scan with many beams, its truth, and the result."""

from pathlib import Path

import matplotlib.pyplot as plt
import numpy as np

from hyperspy_stereo.datasets import example_4dstem

scan, truth = example_4dstem(beams="many")
lines = scan.reconstruct(defocus_sign=1)
true_points = np.concatenate(truth.lines)
side = truth.pixel_size * len(scan.data)

figure, axes = plt.subplots(1, 3, figsize=(10.5, 3.4), layout="constrained")
pattern = scan.metadata.Stereo.Disc.pattern
axes[0].imshow(pattern, cmap="gray", vmin=0.5 * pattern.max())
axes[0].set(title="mean pattern", xticks=[], yticks=[])
colours = {"vmin": true_points[:, 2].min(), "vmax": true_points[:, 2].max(), "s": 8}
panels = {"true cores": true_points, "reconstruct()": lines.points_in_scan * truth.pixel_size}
for ax, (title, points) in zip(axes[1:], panels.items(), strict=True):
    dots = ax.scatter(points[:, 0], points[:, 1], c=points[:, 2], **colours)
    ax.set(title=title, xlabel="x (nm)", xlim=(0, side), ylim=(side, 0), aspect=1)
axes[1].set_ylabel("y (nm)")
figure.colorbar(dots, ax=axes[2], label="depth below the focus (nm)")
figure.savefig(Path(__file__).parent / "pictures" / "light_field.png", dpi=110)
