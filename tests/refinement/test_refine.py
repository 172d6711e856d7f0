"""``s.refine()`` on a part of the demo's scan, whose simulator has far more than the model."""

import warnings
from dataclasses import replace

import numpy as np
import pytest

from benchmarks.scans.demo_scan import demo_specimen
from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.refinement import vector_counts
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.command.job import Job
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.structure.shapes import loop_type
from hyperspy_stereo.datasets.demo_scan import ORIENTATION, load_demo_scan
from hyperspy_stereo.engines.refinement.result import MIN_PROBABILITY
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.lines.density import has_fitted_thickness
from hyperspy_stereo.plotting.report.methods import methods_of
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.simulation.contrast.segment_field import phase_steps, segments_of
from hyperspy_stereo.simulation.dislocation import Dislocation

LEFT, TOP, SIDE = 16, 60, 52


def test_only_a_closed_line_whose_vector_leaves_its_plane_has_a_type():
    angles = np.linspace(0, 2 * np.pi, 41)
    ring = 20 * np.column_stack([np.cos(angles), np.sin(angles), 0 * angles])
    ring[-1] = ring[0]
    assert loop_type(ring, np.array([0, 0, 0.25])) != loop_type(ring[::-1], np.array([0, 0, 0.25]))
    assert loop_type(ring, np.array([0.25, 0, 0])) == ""
    assert loop_type(ring[:-5], np.array([0, 0, 0.25])) == ""
    assert loop_type(ring, np.full(3, np.nan)) == ""


@pytest.mark.parametrize("sign", [1, -1])
def test_the_lattice_is_compressed_across_an_interstitial_loop(sign):
    angles = np.linspace(0, 2 * np.pi, 41)
    ring = 20 * np.column_stack([np.cos(angles), np.sin(angles), 0 * angles])
    ring[-1] = ring[0]
    burgers = np.array([0, 0, 0.25 * sign])
    axis = np.column_stack([np.full((9, 2), 0.1), np.linspace(-30, 30, 9)])
    segments = segments_of([Dislocation(ring, burgers, False)])
    stretch = phase_steps(axis, segments, np.array([0, 0, 1.0]), 0.3).sum()
    assert loop_type(ring, burgers) == ("interstitial" if stretch < 0 else "vacancy")


@pytest.fixture(scope="module")
def part():
    """The scan, its truth as the benchmarks take it, and its traced lines."""
    whole, foil = load_demo_scan()
    scan = whole.inav[LEFT : LEFT + SIDE, TOP : TOP + SIDE]
    scan.calibrate_disc().calibrate_rotation(rotation=foil.scan_rotation, scan_flip=False)
    cell = CrystalFrame.of_foil(ORIENTATION).cell
    vectors = [line.burgers @ np.linalg.inv(cell) for line in demo_specimen().dislocations]
    lines = [evenly(line, 1.0) - foil.step * np.array([LEFT, TOP, 0]) for line in foil.lines]
    truth = {
        "lines": [
            {
                "points_nm": line,
                "in_field": (np.abs(line[:, :2] / foil.step - SIDE / 2) < SIDE / 2 - 2).all(axis=1),
                "burgers_uvw": np.rint(6 * vector) / 6,
                "g_dot_b": vector @ ORIENTATION.g,
            }
            for line, vector in zip(lines, vectors, strict=True)
        ],
        "g_hkl": np.array(ORIENTATION.g),
        "xi_g": 0.0,  # lines count as found within 3 px
        "step_nm": foil.step,
        "thickness_nm": foil.thickness,
    }
    return scan, truth, scan.reconstruct()


@pytest.fixture(scope="module")
def refined(part):
    scan, _, lines = part
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        return scan.refine(lines, ORIENTATION)


@pytest.mark.slow
def test_depths_are_precise_and_the_match_confirms_the_lines(part, refined):
    _, truth, lines = part
    before, after = line_scores(lines, truth), line_scores(refined, truth)
    assert refined.match.explained > 0.5
    assert after["depth"] > before["depth"] - 0.03
    assert after["nm"] < 1.2 * truth["step_nm"]  # the traced lines are already about that good
    assert after["right"] > 0.85 and after["2sig"] > 0.8
    assert refined.foil_thickness == pytest.approx(truth["thickness_nm"], rel=0.2)
    assert lines.match is None and lines.burgers is None
    assert "contrast explained" in repr(refined) and "as the U-Net sees the surfaces" in repr(
        refined
    )


@pytest.mark.slow
def test_lines_keep_their_numbers_and_their_sense(part, refined):
    lines = part[2]
    origins = refined.provenance["Stereo"]["Refinement"]["cut_from"]
    assert refined.n_lines == lines.n_lines + len(origins)
    for number in set(range(lines.n_lines)) - set(origins):
        moves = refined.lines[number] - lines.lines[number]
        assert np.abs(moves[:, :2]).max() < 3 * lines.pixel_size


@pytest.mark.long
def test_a_start_that_differs_by_rounding_gives_the_same_lines(part, refined):
    scan, _, lines = part
    noise = np.random.default_rng(0).normal(0, 1e-5, lines.points.shape)
    again = scan.refine(lines.replaced(points=lines.points + noise), ORIENTATION)
    np.testing.assert_array_equal(again.burgers, refined.burgers)
    # A node between two equally likely depths may move further, but well within its sigma.
    moves = np.linalg.norm(again.points - refined.points, axis=1)
    assert np.median(moves) < 0.5 and (moves < refined.sigma).all()


@pytest.mark.slow
def test_a_line_without_a_vector_lists_its_candidates_and_what_decides(refined):
    np.testing.assert_allclose(refined.match.likelihood.sum(axis=1), 1, atol=1e-5)
    assert (refined.match.probability.sum(axis=1) < 1 + 1e-5).all()
    unsure = refined.replaced()
    unsure.burgers = np.full(refined.points.shape, np.nan)
    table = unsure.line_table().dropna(subset="g_dot_b")
    assert table.candidates.str.fullmatch(r"(1/2\[.*\] \d+%(, )?)+").all()
    assert table.next_g.str.startswith("(").any()
    assert (refined.line_table().query("burgers != ''").candidates == "").all()


@pytest.mark.slow
def test_a_match_of_format_6_opens_without_probabilities(refined, tmp_path, monkeypatch):
    earlier = refined.replaced()
    earlier.match = replace(refined.match, probability=None, next_g=None)
    with monkeypatch.context() as then:
        then.setattr("hyperspy_stereo.lines.network_files.VERSION", 6)
        path = earlier.save(tmp_path / "lines.npz")
    again = DislocationNetwork.load(path).keep(refined.line_index == 0)
    assert again.match.probability is None and again.line_table().candidates[0] == ""


@pytest.mark.slow
def test_a_join_by_hand_is_recorded_where_it_lies_in_the_scan(part):
    scan, _, lines = part
    pair = scan.virtual_stereo("light field")
    longest = lines.reproject(lines.incidence.mean(axis=0))[lines.line_lengths.argmax()]
    middle = len(longest) // 2
    editor = lines.edit(pair).cut(longest[middle]).join(longest[middle - 2], longest[middle + 2])
    (join,) = editor.lines.provenance["Stereo"]["joins"]
    assert np.linalg.norm(editor.lines.points_in_scan[:, :2] - join, axis=1).min() < 4
    assert "joins" not in editor.undo().lines.provenance["Stereo"]


@pytest.mark.slow
def test_a_thickness_that_the_user_sets_is_not_taken_for_the_fitted_one(refined):
    assert has_fitted_thickness(refined) and has_fitted_thickness(refined.rescale(units="µm"))
    assert not has_fitted_thickness(refined.replaced().set_foil_thickness(222.0))


@pytest.mark.long
def test_a_measured_thickness_sets_the_slab_also_of_lines_that_were_fitted(part, refined):
    scan, truth, _ = part
    again = scan.refine(refined.replaced().set_foil_thickness(truth["thickness_nm"]), ORIENTATION)
    record = again.provenance["Stereo"]["Refinement"]
    assert record["given_thickness_nm"] == pytest.approx(truth["thickness_nm"])
    assert again.foil_thickness == truth["thickness_nm"] and not has_fitted_thickness(again)
    assert again.match.explained > refined.match.explained - 0.03
    assert "thickness was given" in methods_of(again, "Dislocations")[0]


@pytest.mark.slow
def test_a_fit_without_contrast_or_with_an_absurd_thickness_says_so(part, monkeypatch, tmp_path):
    scan, _, lines = part
    monkeypatch.setattr("hyperspy_stereo.engines.refinement.misfit.MIN_JUDGED_SIGNAL", 1e3)
    with pytest.warns(UserWarning) as caught:
        result = scan.refine(
            lines.keep(lines.line_index == 0).set_foil_thickness(1500), ORIENTATION
        )
    messages = " ".join(str(each.message) for each in caught)
    assert "too little contrast" in messages and "which the fit uses" in messages
    assert result.foil_thickness == 1500
    for suffix in ("npz", "vtp"):
        again = DislocationNetwork.load(result.save(tmp_path / f"lines.{suffix}"))
        assert np.isnan(again.match.explained) and "too little" in repr(again.match)


@pytest.mark.slow
def test_the_table_shows_the_probability_from_which_g_dot_b_is_given(refined, tmp_path):
    table = DislocationNetwork.load(refined.save(tmp_path / "lines.vtp")).line_table()
    assert table.g_dot_b.notna().any()
    assert (table.g_dot_b.notna() == (table.g_dot_b_probability >= MIN_PROBABILITY)).all()


@pytest.mark.slow
def test_a_fitted_thickness_follows_a_corrected_step_and_a_given_one_does_not(refined):
    wider = refined.rescale(pixel_size=1.5 * refined.pixel_size)
    assert wider.foil_thickness == pytest.approx(1.5 * refined.foil_thickness)
    assert has_fitted_thickness(wider)
    given = refined.replaced().set_foil_thickness(222.0)
    assert given.rescale(pixel_size=1.5 * refined.pixel_size).foil_thickness == 222.0


@pytest.mark.slow
def test_the_foil_of_the_refinement_gives_the_same_indices_again(refined):
    own, again = refined.line_table(), refined.line_table(ORIENTATION)
    np.testing.assert_allclose(again.character, own.character, atol=4)
    assert own.character.notna().any()


@pytest.mark.slow
def test_signed_vectors_are_those_of_the_truth(part, refined):
    truth, table = part[1], refined.line_table()
    for _, _, n_given, n_right, _ in vector_counts(refined, truth):
        assert n_right >= max(n_given - 1, 2)
    first_points = np.searchsorted(refined.line_index, table.line)
    g_dot_b = refined.burgers[first_points] @ ORIENTATION.g
    named = np.isfinite(g_dot_b)
    np.testing.assert_allclose(g_dot_b[named], table.g_dot_b[named])
    assert table.support[named].between(0.5, 1.3).all()


@pytest.mark.slow
@pytest.mark.parametrize("suffix", [".npz", ".vtp"])
def test_the_match_survives_saving(refined, tmp_path, suffix):
    again = DislocationNetwork.load(refined.save(tmp_path / f"lines{suffix}"))
    assert again.match.explained == refined.match.explained
    assert again.line_table().equals(refined.line_table())
    np.testing.assert_array_equal(again.match.likelihood, refined.match.likelihood)
    if suffix == ".npz":
        np.testing.assert_array_equal(again.match.difference, refined.match.difference)
    else:
        with pytest.raises(ValueError, match="npz"):
            again.match.plot()


@pytest.mark.slow
def test_the_match_follows_a_selection_and_leads_the_report(refined, tmp_path):
    last = refined.keep(refined.line_index == refined.n_lines - 1).rescale(units="µm")
    assert last.line_table().support[0] == pytest.approx(refined.line_table().support.iloc[-1])
    page = refined.report(tmp_path / "report.html").read_text("utf-8")
    assert page.index("Match with the scan") < page.index("Summary")
    assert f"explained {refined.match.explained:.0%} of the contrast" in page
    assert len(refined.match.plot(3).axes) == 9


@pytest.mark.slow
def test_exports_say_that_the_signs_were_measured(refined, tmp_path):
    assert "were measured" in refined.save(tmp_path / "lines.ca").read_text("utf-8")


@pytest.mark.slow
def test_the_methods_tell_edits_before_the_fit_from_those_after_it(refined):
    edited = refined.keep(refined.line_index > 0)
    assert "edited" in methods_of(edited, "Dislocations")[0].partition("Many-beam contrast")[2]
    edited.metadata.Stereo.Refinement.edits_before = len(edited.metadata.Stereo.edits)
    before, _, after = methods_of(edited, "Dislocations")[0].partition("Many-beam contrast")
    assert "edited" in before and "edited" not in after


@pytest.mark.long
def test_lines_from_elsewhere_are_told_and_left_as_they_are(part):
    scan, _, lines = part
    middle = lines.pixel_size * np.array(lines.image_centre)
    elsewhere = lines.replaced(points=(*(2 * middle), 0) + lines.points * (-1, -1, 1))
    with pytest.warns(ImageQualityWarning, match="does not confirm"):
        result = scan.refine(elsewhere, ORIENTATION)
    assert result.match.explained < 0.15
    np.testing.assert_allclose(result.points, elsewhere.points, atol=1e-6)
    assert np.isnan(result.burgers).all() and result.line_table().g_dot_b.isna().all()
    assert any("does not confirm" in text for text in result.provenance["Stereo"]["warnings"])


@pytest.mark.long
def test_the_wrong_sign_of_the_defocus_is_told(part):
    scan = part[0].deepcopy()
    scan.calibrate_rotation(rotation=scan.metadata.Stereo.scan_rotation + 180)
    with pytest.warns(ImageQualityWarning, match="other defocus_sign"):
        result = scan.refine(scan.reconstruct(), ORIENTATION)
    assert np.isnan(result.burgers).all()


@pytest.mark.slow
def test_no_lines_give_an_empty_result_with_the_images(part, tmp_path):
    scan, _, lines = part
    with pytest.warns(ImageQualityWarning, match="no lines"):
        result = scan.refine(lines.keep(np.zeros(len(lines.points), bool)), ORIENTATION)
    again = DislocationNetwork.load(result.save(tmp_path / "none.npz"))
    assert again.n_lines == 0 and again.match.explained == 0
    assert again.match.measured.shape[1:] == (SIDE, SIDE)


@pytest.mark.slow
def test_bad_input_says_what_is_needed(part):
    scan, _, lines = part
    with pytest.raises(TypeError, match="reconstruct"):
        scan.refine(lines.points, ORIENTATION)
    with pytest.raises(TypeError, match="FoilOrientation"):
        scan.refine(lines, "Ni")
    with pytest.raises(ValueError, match="calibrate_crystal"):
        scan.refine(lines)
    other = scan.deepcopy()
    other.metadata.Acquisition_instrument.TEM.beam_energy = 200_000
    with pytest.raises(ValueError, match="keV"):
        other.refine(lines, ORIENTATION)
    for axis in other.axes_manager.navigation_axes:
        axis.units = "px"
    with pytest.raises(ValueError, match="no unit of length"):
        other.refine(lines, ORIENTATION)


@pytest.mark.parametrize("text", ["1,-1,0", "[1 -1 0]", "1-10", "(1; −1; 0)"])
def test_a_job_reads_indices_as_people_write_them(tmp_path, text):
    texts = {"scan": "s.mib", "crystal": "Ni", "zone_axis": text, "g": "002", "azimuth": "30"}
    job = Job.of_texts(texts, tmp_path)
    assert (job.zone_axis, job.g) == ((1, -1, 0), (0, 0, 2))
    with pytest.raises(ValueError, match="both zone_axis and g"):
        Job.of_texts(texts | {"g": ""}, tmp_path)


@pytest.mark.long
def test_a_refuted_line_is_named_and_saved_and_gets_no_value(part, tmp_path, monkeypatch):
    scan, _, lines = part
    monkeypatch.setattr(
        "hyperspy_stereo.engines.refinement.result.is_refuted", lambda line, _: line.support > 0.5
    )
    with pytest.warns(ImageQualityWarning, match="refutes line 0"):
        refuted = scan.refine(lines.keep(lines.line_index < 2), ORIENTATION)
    table = DislocationNetwork.load(refuted.save(tmp_path / "lines.vtp")).line_table()
    assert table.refuted.equals(table.support > 0.5)
    assert table.g_dot_b[table.refuted].isna().all() and (table.burgers[table.refuted] == "").all()
    refuted.match = replace(refuted.match, refuted=None)  # as in files of format 9
    assert not DislocationNetwork.load(refuted.save(tmp_path / "9.npz")).line_table().refuted.any()
