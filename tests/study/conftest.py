"""A small study, whose lines the ridge filter finds."""

import numpy as np
import pytest

from hyperspy_stereo import Micrograph, measure_study
from hyperspy_stereo.series.study import memo

SIDE_PX, PIXEL_NM = 128, 2.0
N_LINES = {"annealed": (2, 3, 2), "rolled": (6, 5, 6)}


def draw_image(n_lines, seed):
    """Return an image that some wavy lines cross from top to bottom."""
    rng = np.random.default_rng(seed)
    y, x = np.mgrid[:SIDE_PX, :SIDE_PX]
    image = rng.normal(100, 2, x.shape)
    for centre in np.linspace(0, SIDE_PX, n_lines + 2)[1:-1]:
        course = centre + 3 * np.sin(y / 15 + rng.uniform(0, 6))
        image -= 45 * np.exp(-((x - course) ** 2) / 5)
    return image.astype(np.float32)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Subfolders of specimens, of which the second is calibrated in µm."""
    root = tmp_path_factory.mktemp("images")
    pixels = f"{PIXEL_NM} nm", f"{PIXEL_NM / 1000} µm"
    for (specimen, counts), pixel in zip(N_LINES.items(), pixels, strict=True):
        (root / specimen).mkdir()
        for number, count in enumerate(counts):
            image = Micrograph(draw_image(count, 10 * count + number), pixel_size=pixel)
            image.save(root / specimen / f"{specimen[0]}{number}.hspy")
    return root


@pytest.fixture(scope="module")
def measure(tmp_path_factory):
    cache = tmp_path_factory.mktemp("cache")

    def call(images, **options):
        defaults = {"detection": {"method": "ridge"}, "cache": cache, "show_progressbar": False}
        return measure_study(images, **defaults | options)

    return call


@pytest.fixture(autouse=True)
def without_earlier_corrections(request):
    """The tests of a file share their images, but not where their corrections are."""
    if "folder" in request.fixturenames:
        for path in request.getfixturevalue("folder").rglob(memo.NAME):
            path.unlink()
