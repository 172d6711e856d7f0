"""Lines that several pairs of views agree on are kept, once, and others are counted as left out."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.lines.matching.combining import join_networks

X = np.arange(5.0, 45.0)
LINE = np.column_stack([X, 10 + 0.2 * X, 3 + 0.1 * X])
OTHER = np.column_stack([X, 40 - 0.2 * X, np.full(len(X), -6.0)])


def moved(y=0.0, z=0.0):
    return LINE + np.array([0.0, y, z])


def network(*lines, pixel_size=1.0, **about):
    about = {"incidence": [[50, 0], [-50, 0]], "image_shape": (50, 50), **about}
    points = np.concatenate([*lines, np.zeros((0, 3))])
    number = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    size = np.full(len(points), 0.5)
    return DislocationNetwork(
        pixel_size * points,
        number,
        size,
        0.9 * np.ones(len(points)),
        pixel_size=pixel_size,
        **about,
    )


def drawn(lines, incidence):
    """Mask of a view of a network."""
    mask = np.zeros(lines.image_shape, bool)
    for line in lines.reproject(incidence):
        x, y = np.round(line).astype(int).T
        mask[y, x] = True
    return mask


def test_what_one_pair_alone_finds_is_left_out():
    joined = join_networks([network(LINE, OTHER), network(LINE), network(LINE)])
    assert joined.n_lines == 1
    np.testing.assert_allclose(joined.points, LINE, atol=1e-9)
    rejected = joined.rejected.set_index("reason")["length"]
    length = np.hypot(*np.ptp(OTHER[:, :2], axis=0))
    assert rejected["low confidence"] == pytest.approx(length, rel=1e-6)


def test_a_wrong_depth_is_outvoted():
    wrong = moved(z=40)
    for order in ([wrong, LINE, LINE], [LINE, wrong, LINE]):
        joined = join_networks([network(line) for line in order])
        assert joined.n_lines == 1
        np.testing.assert_allclose(joined.points, LINE, atol=1e-9)


def test_a_line_that_each_row_shows_elsewhere_counts_once():
    """Its image moves with the excitation error; a density must not grow by that."""
    shifted = [network(moved(y=y), OTHER) for y in (0, 1.5, 3, 0)]
    joined = join_networks(shifted)
    assert joined.n_lines == 2
    assert joined.total_length == pytest.approx(network(LINE, OTHER).total_length, rel=0.05)


def test_depths_are_means_of_those_that_agree():
    joined = join_networks([network(moved(z=z)) for z in (0, 2, 4, 60)])
    np.testing.assert_allclose(joined.points[:, 2], LINE[:, 2] + 2, atol=0.05)


def test_lines_that_cross_are_both_kept():
    joined = join_networks([network(LINE, OTHER)] * 3)
    assert joined.n_lines == 2
    assert len(joined.points) == len(LINE) + len(OTHER)


def test_what_most_views_do_not_show_is_left_out():
    """Two pairs of five take a fringe for the same line, the others show nothing there."""
    about = {"incidence": [[50, 0], [-50, 0]], "image_shape": (50, 50)}
    pairs = [network(LINE, OTHER, **about)] * 2 + [network(LINE, **about)] * 3
    masks = [np.stack([drawn(lines, t) for t in pairs[0].incidence]) for lines in pairs]
    assert join_networks(pairs).n_lines == 2
    joined = join_networks(pairs, masks=masks)
    assert joined.n_lines == 1
    np.testing.assert_allclose(joined.points, LINE, atol=1e-9)
    assert join_networks(pairs, masks=[masks[0]] * 5).n_lines == 2


def test_units_and_frame_stay():
    about = {"units": "nm", "to_scan": [[0, 1, 2], [1, 0, 3]], "scan_shape": (60, 70)}
    joined = join_networks([network(LINE, pixel_size=2.5, **about)] * 2)
    np.testing.assert_allclose(joined.lines[0], 2.5 * LINE)
    assert (joined.units, joined.scan_shape, joined.pixel_size) == ("nm", (60, 70), 2.5)
    np.testing.assert_allclose(joined.points_in_scan[:, 0], LINE[:, 1] + 2)
    shown = joined.disparity_map(0)
    assert np.isfinite(shown).sum() > len(LINE)
    assert np.nanmax(shown) == pytest.approx(2 * np.tan(0.05) * LINE[:, 2].max(), rel=0.01)


def test_shortest_length():
    for length, lines in ((30.0, 1), (60.0, 0)):
        assert join_networks([network(LINE)] * 2, min_length=length).n_lines == lines


def test_pairs_without_lines():
    assert join_networks([network(), network(LINE), network(LINE)]).n_lines == 1
    assert join_networks([network(), network()]).n_lines == 0
    alone = network(LINE)
    assert join_networks([alone]) is alone


def test_the_thickness_that_was_set_stays():
    one = network(LINE).set_foil_thickness(300, 5)
    joined = join_networks([one, network(moved(z=0.1))])
    assert (joined.foil_thickness, joined.foil_thickness_error) == (300, 5)


def test_networks_of_different_frames_are_refused():
    with pytest.raises(ValueError, match=r"pixel_size is .* for the first"):
        join_networks([network(LINE), network(LINE, pixel_size=2.0)])
