"""Lines as the tracing leaves them at a node, with vectors that are read from the truth."""

from dataclasses import replace

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.junctions.joining import join_lines
from hyperspy_stereo.engines.multiview.polylines import Polylines, resample
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.visibility.naming import NamedLines

TRIANGLE = np.array([(1, -1, 0), (0, 1, -1), (-1, 0, 1)]) / 2
CANDIDATES = np.vstack([TRIANGLE, -TRIANGLE])
NODE = np.zeros(3)
A, B, C = np.array([(-40.0, 45, 10), (-40, -45, -10), (60, 0, 0)])
FORK = [(0, NODE, A), (1, NODE, B), (2, NODE, C)]


def join(corners, true_arms, certainty=1.0):
    """Return the segments of traced lines, the number of each vector, and the ends in junctions."""
    lines = [resample(np.array(each, float)) for each in corners]
    blank = Geometry(**dict.fromkeys(Geometry.__dataclass_fields__))
    geometry = replace(
        blank,
        faces=Slab.between(-50, 50),
        lines=lines,
        sigmas=[np.ones(len(line)) for line in lines],
        confidence=np.ones(len(lines)),
        is_shown=[np.ones((2, len(line)), bool) for line in lines],
    )
    true = Polylines([np.linspace(start, end) for _, start, end in true_arms])
    true_vectors = np.array([vector for vector, *_ in true_arms])[true.line]

    def name(geometry, may_cut=True):
        stacked = Polylines(geometry.lines)
        vectors = true_vectors[cKDTree(true.points).query(stacked.points)[1]]
        probability = certainty * stacked.mean(np.eye(len(CANDIDATES))[:, vectors]).T
        spans = np.outer(stacked.sizes, (0, 1))
        return NamedLines(np.arange(len(spans)), spans, CANDIDATES, probability)

    geometry, named, junctions = join_lines(geometry, name)
    spans = zip(named.line, named.spans, strict=True)
    segments = [geometry.lines[line][slice(*span)] for line, span in spans]
    ends = np.array([segment[[0, -1]] for segment in segments])
    return segments, sorted(named.probability.argmax(axis=1)), ends[junctions > 0]


@pytest.mark.parametrize(
    "traced",
    [
        pytest.param([(A, NODE, C), (B, 0.15 * B)], id="stops short"),
        pytest.param([(A, NODE, C), (-0.08 * B, B)], id="overshoots"),
        pytest.param([(A, NODE, C), (B, NODE, 0.7 * C)], id="runs on along the product"),
        pytest.param([(A, 0.05 * A), (0.1 * B, B), (C, 0.1 * C)], id="three ends"),
    ],
)
def test_a_fork_gets_three_arms_that_end_in_its_node(traced):
    segments, vectors, ends = join(traced, FORK)
    assert len(segments) == len(ends) == 3 and vectors == [0, 1, 2]
    assert np.ptp(ends, axis=0).max() < 1e-9
    np.testing.assert_allclose(ends[0], NODE, atol=1)


def test_a_product_that_was_traced_with_both_parents_is_one_line_between_two_nodes():
    true = [*FORK, (0, C, C - A), (1, C, C - B)]
    _, vectors, ends = join([(A, NODE, C, C - A), (C - B, C, NODE, B)], true)
    assert vectors == [0, 0, 1, 1, 2]
    np.testing.assert_allclose(np.sort(ends[:, 0]), np.repeat([0, C[0]], 3), atol=1)


def test_a_short_product_is_inferred_from_the_offset_of_its_parents():
    far = C / 6
    true = [*FORK[:2], (2, NODE, far), (0, far, far - A), (1, far, far - B)]
    rounded = [(end, end / 20, far - end / 20, far - end) for end in (A, B)]
    _, vectors, ends = join(rounded, true)
    assert vectors == [0, 0, 1, 1, 2]
    np.testing.assert_allclose(np.sort(ends[:, 0]), np.repeat([0, far[0]], 3), atol=1.5)


@pytest.mark.parametrize(
    ("traced", "true", "certainty"),
    [
        pytest.param([(A, -A), (B, -B)], [(0, A, -A), (1, B, -B)], 1, id="crossing"),
        pytest.param([(A, -A), (B, NODE)], [(0, A, -A), (1, B, -B)], 1, id="lost at a crossing"),
        pytest.param([(A, NODE, C), np.add((B, NODE), (0, 0, 30))], FORK, 1, id="at another depth"),
        pytest.param([(A, NODE, C), (B, NODE)], FORK, 0, id="without vectors"),
        pytest.param([(A, C)], FORK, 1, id="alone"),
    ],
)
def test_lines_that_are_not_known_to_react_stay_as_they_were(traced, true, certainty):
    segments, _, ends = join(traced, true, certainty)
    assert len(ends) == 0
    for segment, corners in zip(segments, traced, strict=True):
        np.testing.assert_array_equal(segment, resample(np.array(corners, float)))
