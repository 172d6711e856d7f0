"""Draw pictures/fringes.png: python -m docs.make_fringes_picture, from the root of a checkout."""

from pathlib import Path

import numpy as np
from skimage.measure import block_reduce

from benchmarks.scans.proving_ground import load_scan, scan_paths
from hyperspy_stereo.plotting.overlay import scale_bar
from hyperspy_stereo.plotting.style import new_figure

PANELS = ("as recorded", "cleaned", "without fringes")
VIEW_SHAPE = (1, 1, 2, 2)  # pixels of the detector that are summed
GREY_RANGE = 3.5  # standard deviations of the image without fringes


def main() -> None:
    scan, truth = load_scan(scan_paths("frozen-fringes", n_scans=2)[1])
    plain, _ = load_scan(scan_paths("frozen-near-focus", n_scans=2)[1])
    found = scan.calibrate_disc(truth["alpha_mrad"]).metadata.Stereo.Fringes
    fringes = np.tensordot(found.amplitudes, found.patterns, (2, 2))
    stacks = [
        block_reduce(1.0 * counts, VIEW_SHAPE).reshape(*counts.shape[:2], -1)
        for counts in (scan.data, scan.data - fringes, plain.data)
    ]
    shows_both = (stacks[0] - stacks[1]).std(axis=(0, 1)) * stacks[2].std(axis=(0, 1))
    images = [(stack - stack.mean(axis=(0, 1)))[..., shows_both.argmax()] for stack in stacks]
    limit = GREY_RANGE * images[-1].std()
    figure = new_figure(9.0, 2.5, dpi=110, layout="constrained")
    for ax, title, image in zip(figure.subplots(1, 3), PANELS, images, strict=True):
        ax.imshow(image, cmap="gray", vmin=-limit, vmax=limit)
        ax.set_title(title)
        ax.set_axis_off()
    scale_bar(ax, image.shape, truth["step_nm"], "nm")
    figure.savefig(Path(__file__).parents[1] / "pictures" / "fringes.png")


if __name__ == "__main__":
    main()
