"""The lines and classes of images without tilts do not depend on how the images are presented."""

from typing import NamedTuple

import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo import reconstruct_series
from hyperspy_stereo.engines.multiview.overlay.marks import map_positions
from hyperspy_stereo.lines.series.answers import list_answers
from tests.series.drawn_figure import G, as_signals, draw_panels

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore::hyperspy_stereo.ImageQualityWarning"),
]
CHOSEN = 0, 2  # g = 110 and 200 tell the two kinds of vectors apart
PANELS = [draw_panels()[index] for index in CHOSEN]
LAST_PX = len(PANELS[0]) - 1
ZOOM = 1.5
MAX_DISTANCE_PX = 3.0


class Presentation(NamedTuple):
    """A change of each image, the map (2, 3) that undoes it, and the order of the images."""

    change: object = np.asarray
    back: object = np.eye(2, 3)
    order: tuple = (0, 1)


PRESENTATIONS = {
    "inverted": Presentation(lambda image: 1000 - image),
    "mirrored": Presentation(np.fliplr, [(-1, 0, LAST_PX), (0, 1, 0)]),
    "rotated": Presentation(np.rot90, [(0, -1, LAST_PX), (1, 0, 0)]),
    "cropped": Presentation(lambda image: image[5:-4, 7:], [(1, 0, 7), (0, 1, 5)]),
    "rescaled": Presentation(lambda image: ndimage.zoom(image, ZOOM), np.eye(2, 3) / ZOOM),
    "reordered": Presentation(order=(1, 0)),
}


def reconstruct(presentation):
    """Return the points in the first of the unchanged images, and the vectors of each point."""
    change, back, order = presentation
    images = as_signals([change(PANELS[index]).copy() for index in order])
    g = [G[CHOSEN[index]] for index in order]
    network = reconstruct_series(images, "Fe", g=g, mode="BF-TEM")
    record = network.metadata.Stereo.Series
    assert all(record.is_placed)
    first = order.index(0)
    binning = record.binning[first]
    pixels = binning * network.series.positions[:, first] + (binning - 1) / 2
    vectors = [str(sorted(answer.vectors.tolist())) for answer in list_answers(network)]
    return map_positions(np.array(back), pixels), np.array(vectors)[network.line_index]


@pytest.fixture(scope="module")
def unchanged():
    points, vectors = reconstruct(Presentation())
    assert np.mean(vectors != "[]") > 0.7 and len(set(vectors)) >= 3
    return points, vectors


@pytest.mark.parametrize("name", PRESENTATIONS)
def test_lines_and_vectors_are_those_of_the_unchanged_images(unchanged, name):
    points, vectors = unchanged
    new_points, new_vectors = reconstruct(PRESENTATIONS[name])
    distances, nearest = cKDTree(new_points).query(points)
    new_distances, _ = cKDTree(points).query(new_points)
    is_found = distances < MAX_DISTANCE_PX
    min_agreement = 0.98 if name in ("inverted", "reordered") else 0.88
    assert is_found.mean() > min_agreement
    assert np.mean(new_distances < MAX_DISTANCE_PX) > min_agreement

    # A verdict near its threshold may become an abstention, but not the opposite verdict.
    is_decided = is_found & (vectors != "[]") & (new_vectors[nearest] != "[]")
    assert is_decided.sum() > 0.7 * np.count_nonzero(vectors != "[]")
    assert np.mean((new_vectors[nearest] == vectors)[is_decided]) > min_agreement
