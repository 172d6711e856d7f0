"""What the network of a series of images prints, tabulates, draws, exports and reports."""

import re
from dataclasses import replace

import matplotlib.pyplot as plt
import numpy as np
import pandas as pd
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.joint_fit.result.segments import pool_opinions
from hyperspy_stereo.files.vtp import read_document, read_vtp
from hyperspy_stereo.lines.record.signs import describe_signs
from hyperspy_stereo.lines.series.open_signs import lines_with_open_sign
from hyperspy_stereo.lines.summary import summary_figures
from hyperspy_stereo.plotting.annotated.colouring import UNSURE, colouring_of
from hyperspy_stereo.plotting.network_scene import network_scene
from hyperspy_stereo.plotting.report.methods import methods_of
from hyperspy_stereo.runtime.warning_classes import RecordedWarning
from tests.series.modelled_images import (
    CORNER,
    THICKNESS,
    network_of_images,
    prediction_of,
    with_open_sign,
)
from tests.series.modelled_series import SIDE, STEP, junction, network_of

OPEN_LINE, OPEN_LABEL = 1, "±1/2[110]"


@pytest.fixture
def network():
    yield with_open_sign(network_of_images(), OPEN_LINE)
    plt.close("all")


def with_prediction(network, prediction):
    network.series = replace(network.series, prediction=prediction)
    return network


def test_the_summary_speaks_of_images(network):
    figures = dict(summary_figures(network))
    assert figures["cross-validation"].startswith("passed: left-out images show the lines")
    assert figures["lines with a Burgers vector"] == "2, and 1 as ±b"
    assert figures["foil thickness"] == "100 ± 4 nm (between the fitted surfaces)"
    assert figures["reflections (contrast explained)"].count("(200)") == 1
    assert not re.search("scan|tilting|U-Net", repr(network))


@pytest.mark.parametrize(
    ("probabilities", "lines"), [((0.45, 0.4), [OPEN_LINE]), ((0.45, 0.3), []), ((0, 0), [])]
)
def test_both_signs_together_must_be_probable_enough(probabilities, lines):
    network = with_open_sign(network_of_images(min_probability=0.8), OPEN_LINE, probabilities)
    assert lines_with_open_sign(network) == lines


def test_scans_give_no_vector_as_plus_or_minus():
    of_scans = with_open_sign(network_of(junction(), 0.8), OPEN_LINE)
    assert of_scans.line_table().burgers[OPEN_LINE] == ""


def test_all_tables_give_an_open_sign_as_plus_or_minus(network):
    signed = network_of_images()
    row = network.line_table().loc[OPEN_LINE]
    assert row.burgers == OPEN_LABEL
    assert row.character == signed.line_table().character[OPEN_LINE]
    pd.testing.assert_frame_equal(network.slip_table(), signed.slip_table())
    junctions = network.junction_table()
    assert OPEN_LABEL in junctions.reaction[0] and junctions.balanced[0] is pd.NA
    (edge,) = [edge for *_, edge in network.graph().edges(data=True) if "±" in edge["burgers"]]
    assert np.isnan(edge["burgers_uvw"]).all()


def test_the_contrast_table_claims_no_sign_of_g_dot_b(network):
    table = network.contrast_table()
    assert table.columns.is_unique and "(200) image 2" in table
    row = table.loc[OPEN_LINE]
    assert (row.burgers, row.probability) == (OPEN_LABEL, pytest.approx(0.97))
    assert np.isnan(row["g·b (200) image 1"]) and row["g·b (2-20) image 5"] == 0
    entries = network.evidence_table().loc[OPEN_LINE, ["(200)", "(11-1)", "(2-20)"]]
    assert [entry.split()[-1] for entry in entries] == ["(±1)", "(±1)", "(0)"]


def test_a_line_with_an_open_sign_that_ends_alone_lacks_its_own_vector(network):
    is_open = np.arange(len(network.points)) == np.flatnonzero(network.line_index == OPEN_LINE)[-1]
    network.series = replace(network.series, is_open=is_open)
    assert network.open_places().missing.tolist() == [OPEN_LABEL]


def test_binning_does_not_change_the_errors_of_lines():
    columns = ["direction_error", "direction", "plane"]
    of_scans = network_of(junction()).line_table()[columns]
    pd.testing.assert_frame_equal(network_of_images().line_table()[columns], of_scans)


def test_the_density_uses_the_fitted_thickness_in_any_calibration(network):
    assert network.foil_thickness == THICKNESS
    estimate, low, high = network.density_of_all_lines
    assert low < estimate == pytest.approx(network.density) and estimate < high
    for units in ("µm", "px"):
        converted = network.rescale(units=units)
        in_px = converted.foil_thickness / converted.pixel_size
        assert in_px == pytest.approx(THICKNESS / network.pixel_size)
    larger = network.rescale(pixel_size=2 * network.pixel_size)
    assert larger.density == pytest.approx(network.density / 4)
    assert network.set_foil_thickness(2 * THICKNESS).density == pytest.approx(estimate / 2)


def test_what_images_cannot_give_is_refused_with_advice(network):
    with pytest.raises(ValueError, match="corrected holder_angles"):
        network.rescale(stereo_angle=5)
    with pytest.raises(ValueError, match="a series of images has none"):
        network.planes()
    with pytest.raises(ValueError, match="it needs a third image"):
        with_prediction(network, prediction_of([1, 1], n_points=0)).plot_agreement()


def test_the_sentence_on_signs_follows_the_record():
    assert "sense (which together agree with the indices)" in describe_signs(network_of_images())
    unchecked = network_of_images(is_holder_checked=False)
    assert "holder's sense (which the given indices could not check)" in describe_signs(unchecked)
    assert "direction of g (which cannot be checked)" in describe_signs(unchecked)
    failed = network_of_images(error_nm=8)
    for text in (describe_signs(failed), methods_of(failed, "Dislocations")[0]):
        assert "are not known: the cross-validation failed" in text


@pytest.mark.parametrize("suffix", [".npz", ".csv", ".vtp"])
def test_a_part_keeps_its_open_signs_in_a_file(network, tmp_path, suffix):
    part = network.keep(network.line_index > 0)
    loaded = DislocationNetwork.load(part.save(tmp_path / f"part{suffix}"))
    assert loaded.line_table().burgers[0] == OPEN_LABEL
    assert suffix == ".csv" or repr(loaded) == repr(part)


def test_other_programs_can_read_the_open_signs(network, tmp_path):
    is_open = network.line_index == OPEN_LINE
    text = network.save(tmp_path / "lines.csv").read_text(encoding="utf-8")
    table = pd.read_csv(tmp_path / "lines.csv")
    assert "open sign (+/-b): 1." in text
    np.testing.assert_array_equal(table.sign_is_open, is_open)
    assert (table.loc[is_open, ["b_u", "b_v", "b_w"]] == [0.5, 0.5, 0]).all(axis=None)
    arrays = read_vtp(read_document(network.save(tmp_path / "lines.vtp")))
    np.testing.assert_array_equal(arrays["sign_is_open"], is_open)
    assert arrays["burgers_index"].all() and not arrays["burgers"][is_open].any()


def test_simulation_programs_get_no_sign_in_silence(network, tmp_path):
    ovito = network.save(tmp_path / "lines.ca")
    assert "open sign (+/-b): 1. They are written with their likelier sign" in ovito.read_text()
    assert "\n-0.5 -0.5 0\n" in ovito.read_text()
    np.testing.assert_allclose(DislocationNetwork.load(ovito).burgers, network.burgers)
    with pytest.warns(RecordedWarning) as caught:
        paradis = network.save(tmp_path / "lines.data")
    assert "has an open sign" in str(caught[0].message)
    assert "open sign (+/-b): 1." in paradis.read_text()
    assert DislocationNetwork.load(paradis).n_lines == 2
    with pytest.raises(ValueError, match="only as ±b"):
        network.keep(network.line_index == OPEN_LINE).save(tmp_path / "open.data")


def test_the_overlay_lies_on_the_fitted_image_and_names_the_open_sign(network):
    ax = network.plot_overlay(colour="burgers")
    assert ax.images[0].get_array().shape == (SIDE, SIDE)
    drawn = np.vstack(ax.collections[0].get_segments())
    np.testing.assert_allclose(drawn, network.series.positions[:, 0])
    assert [r"\pm" in text.get_text() for text in ax.texts] == [False, True, False]
    assert UNSURE not in colouring_of(network, "burgers").legend
    assert UNSURE not in colouring_of(network, "character").legend


def test_the_scene_shows_the_fitted_part_of_the_first_image(network):
    scene = network_scene(network, "burgers", images=[np.eye(256)])
    low, high = STEP * (CORNER - 0.5), STEP * (CORNER + SIDE - 0.5)
    xy = np.vstack([low, high, network.points[:, :2]])
    np.testing.assert_allclose(scene.foil.corners[[0, 2]], [xy.min(axis=0), xy.max(axis=0)])
    np.testing.assert_allclose(scene.pictures[0].corners[[0, 2], :2], [low, high], atol=STEP / 4)
    assert scene.foil.high - scene.foil.low == pytest.approx(THICKNESS)
    with pytest.raises(ValueError, match=r"has the shape \(256, 256\)"):
        network_scene(network, images=np.eye(9))


def test_images_of_one_reflection_stand_in_one_column(network):
    columns = [ax.get_subplotspec().colspan.start for ax in network.plot_scans().axes]
    assert columns == [0, 0, 1, 1, 2, 2]
    titles = [ax.get_title() for ax in network.series.matches[0].plot().axes]
    assert titles == ["measured", "simulated", "difference"]


def test_the_figure_of_the_prediction_shows_the_worst_image_and_all_distances(network):
    prediction = prediction_of([1, 1, 7, 1, 1, 1])
    ax = with_prediction(network, prediction).plot_agreement()
    heights = [bar.get_height() for bar in ax.patches]
    np.testing.assert_allclose(heights, [*prediction.distances, *prediction.flat_distances])
    assert "FAILED" in ax.get_title() and "image 3" in ax.figure.axes[0].get_title()
    figure, given = plt.subplots()
    assert network.plot_agreement(given) is given and figure.axes == [given]


def test_the_methods_follow_the_record():
    record = {"courses": "parallax", "registered_by": "lines", "roi": "left 3", "reindexed": [2]}
    text, references = methods_of(network_of_images(**record), "Dislocations")
    for words in ("could not be relied on", "lines themselves", "left 3", "indices of 1 of the"):
        assert words in text
    assert any("Hudson" in reference for reference in references)
    assert not re.search("scan|U-Net|tilting", text)


def test_the_methods_say_what_was_fitted_and_what_stays_open():
    record = {"indexed_by": "patterns", "pattern_rotation": 37.2, "holder_axis_source": "parallax"}
    network = network_of_images(**record, open=["It may be mirrored."])
    text = methods_of(network, "Dislocations")[0]
    assert "clockwise by 37°" in text and "axis was fitted to the parallax" in text
    assert "acquisition parameters" not in text and "A signed Burgers vector" not in text
    assert "It may be mirrored." in text and "It may be mirrored." in repr(network)


def test_the_evidence_shows_a_simulation_on_the_grey_scale_of_its_image(network):
    axes = network.plot_evidence(0, indices=[0], simulated=True).axes
    measured, simulated = (ax.images[0] for ax in axes)
    assert simulated.get_clim() == measured.get_clim()
    assert np.isin(simulated.get_array(), network.series.matches[0].simulated).all()


def test_a_mirror_image_is_named_as_the_cause_of_the_failure(network):
    with_prediction(network, replace(network.series.prediction, is_mirrored=True))
    assert "are not known" in describe_signs(network)
    assert "mirror image" in methods_of(network, "Dislocations")[0]
    assert "mirror image" in network.plot_agreement().get_title()


@pytest.mark.slow
def test_the_report_begins_with_the_results(network, tmp_path):
    network.metadata.Stereo.Series.open = ["The sign of every g is open."]
    html = network.report(tmp_path / "report.html").read_text(encoding="utf-8")
    text = re.sub(r'src="[^"]*"', "", html)
    unfolded, _, folded = text.partition("<details>")
    heads = re.findall("<h2>(.*)</h2>", unfolded)
    assert heads == ["Network", "Slip systems", "Character and directions", "Validation"]
    assert unfolded.count("m⁻²") == 1 and "The sign of every g is open." in unfolded
    assert "Cross-validation" in folded and "Match with each image" in folded
    assert OPEN_LABEL in text and "area1_6.dm4" in text and "round detector" in text
    assert not re.search("scan|U-Net|tilting", text)


def test_the_visibility_confirms_or_doubts_a_fitted_vector_and_never_replaces_it():
    by_contrast = np.tile([0.4, 0.38, 0.05], (2, 1))
    confirmed, doubted = pool_opinions(by_contrast, np.array([(0.9, 0, 0), (0, 0.9, 0)]))
    assert doubted[0] < 0.4 < 0.8 < confirmed[0]
    assert doubted.argmax() == 0
    assert max(confirmed.sum(), doubted.sum()) < 1
