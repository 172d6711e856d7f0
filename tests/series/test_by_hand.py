"""Vectors and junctions that a user decides, and the fit of all scans that keeps them."""

import warnings
from dataclasses import replace
from functools import cache

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo import ImageQualityWarning, load
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.result.chosen_vectors import (
    apply_conservation,
    find_candidate,
    with_vector,
)
from hyperspy_stereo.engines.light_field.by_hand import corrections
from hyperspy_stereo.engines.light_field.by_hand.change import changed_network
from hyperspy_stereo.plotting.report.methods import methods_of
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.series.by_hand.refit import refit_network
from tests.series.modelled_series import NODE, junction, lines_in_scan, network_of

pytestmark = pytest.mark.filterwarnings("ignore::hyperspy_stereo.ImageQualityWarning")


@cache
def fitted(min_probability=0.0):
    """Return three lines that begin in one junction."""
    return network_of(junction(), min_probability)


def cores():
    return [scan.cores for scan in junction().scans]


def true_vector(line):
    return fitted().split_by_line(fitted().burgers)[line][0]


def labels(network):
    return list(network.contrast_table().burgers)


def set_vector(network, line, uvw):
    network = with_vector(network, line, uvw)
    apply_conservation(network)
    return network


def corrected(network, correction, *arguments):
    network = changed_network(network, correction(network, *arguments))
    apply_conservation(network)
    return network


def dragged(network):
    point = network.lines[0][7]
    return corrected(network, corrections.drag_point, cores()[0], point, np.add(point, (0, 0, 5)))


def test_conservation_carries_vectors_on_and_takes_them_back():
    one = set_vector(fitted(1.0), 0, true_vector(0))
    assert labels(one)[1:] == ["", ""] and labels(fitted(1.0)) == ["", "", ""]
    two = set_vector(one, 1, true_vector(1))
    assert labels(two) == labels(fitted())
    assert list(two.contrast_table().chosen_by) == ["hand", "hand", "conservation"]
    methods = methods_of(two, "Dislocations")[0]
    assert "by hand for lines 0, 1." in methods and "gave the vector of line 2." in methods
    assert list(dragged(two).contrast_table().chosen_by) == ["", "hand", ""]


def test_a_contradiction_is_shown_until_it_is_mended():
    with pytest.warns(ImageQualityWarning, match="not conserved at the junction of the lines 0, 1"):
        wrong = set_vector(fitted(), 0, -true_vector(0))
    assert any("was measured" in text for text in warnings_of(wrong))
    assert list(wrong.open_places().lines) == [(0, 1, 2)]
    assert wrong.contrast_table().probability[0] < 0.1
    mended = set_vector(wrong, 0, true_vector(0))
    assert mended.open_places().empty and warnings_of(mended) == []


@pytest.mark.parametrize("uvw", [(0.5, -0.5, 0), (1, -1, 0), "1/2[1-10]", "½ [1 -1 0]"])
def test_a_vector_is_named_by_indices_or_by_its_label(uvw):
    assert find_candidate(fitted(), uvw).tolist() == [0.5, -0.5, 0]


def test_a_hexagonal_vector_may_have_four_indices():
    foil, network = FoilOrientation("Ti", (0, 0, 0, 1), (1, 1, -2, 0)), fitted().replaced()
    network.crystal_frame = CrystalFrame.of_foil(foil)
    network.series = replace(network.series, candidates=VectorSet(foil).uvw)
    assert find_candidate(network, (2, -1, -1, 3)).tolist() == [1, 0, 1]


@pytest.mark.parametrize("uvw", [(1, 1, 2), (0, 0, 0), (1, 1), (np.nan, 1, 0), "b", None])
def test_what_is_no_vector_of_the_crystal_is_refused_with_those_that_are(uvw):
    with pytest.raises(ValueError, match=r"no Burgers vector of Ni.*1/2\[110\]"):
        find_candidate(fitted(), uvw)


@pytest.mark.parametrize("suffix", [".npz", ".vtp"])
def test_files_of_format_13_keep_the_choices(suffix, tmp_path):
    network = set_vector(fitted(), 1, true_vector(1))
    again = load(network.save(tmp_path / f"network{suffix}"))
    assert list(again.contrast_table().chosen_by) == ["fit", "hand", "fit"]
    if suffix != ".npz":
        with pytest.raises(ValueError, match="do not keep the fit"):
            refit_network(again, cores())


@pytest.mark.slow
def test_a_dragged_line_keeps_its_junction_and_regains_depth_and_vector(tmp_path):
    network = dragged(fitted())
    assert labels(network)[0] == "" and len(network.junction_table()) == 1
    saved = load(network.rescale(units="µm").save(tmp_path / "network.npz"))
    again = refit_network(saved, cores()).rescale(units="nm")
    assert labels(again) == labels(fitted()) and list(again.junction_table().balanced) == [True]
    assert cKDTree(again.lines[0]).query(fitted().lines[0][7])[0] < 2.5
    assert "fitted to all scans again" in methods_of(again, "Dislocations")[0]


@pytest.mark.slow
def test_a_fit_keeps_a_cut_and_a_vector_against_the_evidence():
    network = corrected(fitted(), corrections.cut_line, fitted().lines[0][8])
    assert len(network.open_places()) == 2
    again = refit_network(set_vector(network, 1, -true_vector(1)), cores())
    assert again.n_lines == 4 and {(0,), (3,)} <= set(again.open_places().lines)
    np.testing.assert_array_equal(again.split_by_line(again.burgers)[1][0], -true_vector(1))
    assert again.contrast_table().probability[1] < 0.15
    likeliest = again.split_by_line(again.series.probability)[1][0].argmax()
    np.testing.assert_array_equal(again.series.candidates[likeliest], true_vector(1))


def line_through_the_junction():
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        network = corrected(fitted(), corrections.join_lines, cores()[0], NODE, NODE)
    assert "had another vector" in str(caught[0].message) and network.n_lines == 2
    return network


@pytest.mark.slow
def test_a_fit_splits_a_line_where_another_ends_on_it():
    again = refit_network(line_through_the_junction(), cores())
    assert again.n_lines == 3 and list(again.junction_table().balanced) == [True]


@pytest.mark.slow
def test_two_lines_stay_connected_after_their_third_is_deleted():
    network = corrected(fitted(), corrections.delete_line, fitted().lines[2][5])
    assert list(network.open_places().missing) == labels(fitted())[2:]
    assert refit_network(network, cores()).graph().number_of_edges() == 1


def test_a_cut_keeps_the_junction():
    network = corrected(line_through_the_junction(), corrections.cut_line, NODE[:2] + 3)
    (lines,) = network.junction_table().lines
    assert len(set(lines)) == network.n_lines == 3


def test_an_end_that_is_joined_to_a_node_becomes_its_third_arm():
    network = fitted().keep(np.arange(len(fitted().points)) > 2)
    assert network.junction_table().empty
    network = corrected(network, corrections.join_lines, cores()[0], network.points[0], NODE)
    assert labels(network) == labels(fitted()) and len(network.junction_table()) == 1


def test_a_join_takes_the_clicked_line_and_not_an_end_near_it():
    chords = [((5, 60, 0), (115, 60, 0)), ((60, 5, 0), (60, 54, 0)), ((70, 70, 0), (90, 115, 0))]
    network = lines_in_scan([np.linspace(*ends, 21) for ends in chords])
    change = corrections.join_lines(network, cores()[0], np.array([60, 54]), np.array([60, 60]))
    assert list(change.traces) == [1] and change.attached_at.tolist() == [60, 60, 0]


def test_another_threshold_gives_the_vectors_of_a_fit_with_it():
    middle = float(fitted().contrast_table().probability.nsmallest(2).mean())
    for earlier in (0.0, 1.0):
        changed = fitted(earlier).with_min_probability(middle)
        assert labels(changed) == labels(fitted(middle)) and labels(changed).count("") == 1
        assert changed.metadata.Stereo.Series.min_probability == middle
    by_hand = set_vector(fitted(), 1, true_vector(1)).with_min_probability(1)
    assert labels(by_hand) == ["", labels(fitted())[1], ""]
    with pytest.raises(ValueError, match="from 0 to 1"):
        fitted().with_min_probability(90)


def test_a_contradiction_follows_its_line_and_ends_with_its_junction():
    wrong = set_vector(fitted(), 2, -true_vector(2))
    remaining = warnings_of(wrong.keep(wrong.line_index != 0))
    assert remaining and all("it gives line 1 g·b" in text for text in remaining)


def test_an_end_that_reaches_its_face_unseen_is_open():
    network = fitted().replaced()
    is_beyond_node = np.linalg.norm(network.points - NODE, axis=1) > 12
    for of_end, n_open in ((0.9, 0), (0.0, 1)):
        visibility = np.where(is_beyond_node, of_end, 0.9)[:, None] * np.ones(3)
        network.series = replace(network.series, visibility=visibility)
        apply_conservation(network)
        assert len(network.open_places()) == n_open


def test_a_series_knows_its_orientation():
    measured = CrystalFrame.of_foil(fitted().in_crystal().foil)
    np.testing.assert_allclose(measured.cell, fitted().crystal_frame.cell, atol=1e-6)
