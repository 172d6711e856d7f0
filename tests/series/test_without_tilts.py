"""Images that state nothing but their g give lines, verdicts and classes, and no depths."""

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo import CalibrationWarning, ImageQualityWarning, load, reconstruct_series
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.lines.series.answers import list_answers
from hyperspy_stereo.lines.series.open_signs import match_up_to_sign
from hyperspy_stereo.lines.series.record import measured_image
from hyperspy_stereo.series.reading.points import check_marks
from tests.multiview.drawn_views import draw_arcs
from tests.series.drawn_figure import (
    ARCS,
    CAMERAS,
    CLASSES,
    VECTORS,
    G,
    as_signals,
    draw_panel,
    draw_panels,
    write_rotated_pair,
)

pytestmark = pytest.mark.filterwarnings(
    "ignore:Lines with b =",
    "ignore:The lines have no Burgers",
    "ignore:The Burgers vectors are wrong if",
)
TRIANGLE = [(10, 10), (90, 20), (50, 80)]


@pytest.mark.parametrize(
    ("other", "advice"),
    [
        (TRIANGLE[:2], "3 or more"),
        (TRIANGLE[::-1], "same order"),
        (np.multiply(TRIANGLE, 3), "in pixels"),
        (np.divide(TRIANGLE, 100), "Spread them"),
    ],
)
def test_points_that_cannot_place_an_image_are_refused(other, advice):
    with pytest.raises(ValueError, match=advice):
        check_marks((TRIANGLE, other), (100, 100), (100, 100))


@pytest.fixture(scope="module")
def network():
    with pytest.warns(ImageQualityWarning, match=r"±\[001\] are invisible"):
        return reconstruct_series(as_signals(draw_panels()), "Fe", g=G, mode="BF-TEM")


def find_arcs(network):
    """Return the line that is nearest to most of each arc, and the median distances in px."""
    tree = cKDTree(network.points_in_scan[:, :2])
    nearest = [tree.query(project(CAMERAS[0], arc)) for arc in ARCS]
    lines = [np.bincount(network.line_index[points]).argmax() for _, points in nearest]
    return lines, np.array([np.median(distances) for distances, _ in nearest])


@pytest.mark.slow
def test_the_lines_of_all_images_get_their_sets_and_classes(network):
    lines, distances = find_arcs(network)
    assert (distances < 3).sum() >= 11 and network.n_lines <= 16 and network.units == "px"
    answers = [list_answers(network)[line] for line in lines]
    is_right = [
        match_up_to_sign(answer.vectors, VECTORS[[n % 4]]).any()
        and answer.vector_class == CLASSES[n % 4]
        for n, answer in enumerate(answers)
    ]
    assert sum(is_right) >= 9
    table = network.contrast_table()
    assert set(table.burgers) == {"", "±[100]", "±[010]"}  # no extinction parts two of 1/2<111>
    assert set(table.basis) <= {"extinctions", ""}
    classes = network.class_table()
    assert classes["class"].tolist() == ["1/2<111>", "<100>", "undecided"]
    assert classes.lines.sum() == network.n_lines and classes.fraction.sum() == pytest.approx(1)


@pytest.mark.slow
def test_nothing_that_needs_depths_is_made_up(network, tmp_path):
    assert "depths: none" in repr(network)
    for method in ("slip_table", "dislocation_table", "graph", "plot_character", "refine_region"):
        with pytest.raises(ValueError, match=r"needs depths.*tilted by 15°"):
            getattr(network, method)()
    for suffix in (".vtp", ".ca", ".data"):
        with pytest.raises(ValueError, match="needs depths"):
            network.save(tmp_path / f"lines{suffix}")
    assert network.line_table()[["z", "inclination", "character"]].isna().all(axis=None)
    assert np.isnan([network.density, network.foil_thickness, *network.to_dataframe().z]).all()

    in_foil = network.rescale(pixel_size=3.0, units="nm").set_foil_thickness(180)
    volume = in_foil.series.shared_fraction * np.prod(network.image_shape) * 3.0**2 * 180
    assert in_foil.density == pytest.approx(1e18 * 4 / np.pi * in_foil.total_length / volume, 0.1)


@pytest.mark.slow
def test_files_keep_lines_without_depths(network, tmp_path):
    of_table = load(network.save(tmp_path / "lines.csv"))
    assert of_table.to_dataframe().z.isna().all() and "no tilts" in repr(of_table)
    assert of_table.line_table().burgers.equals(network.line_table().burgers)
    assert "in 3D" not in of_table.report(tmp_path / "table.html").read_text(encoding="utf-8")
    loaded = load(network.save(tmp_path / "lines.npz"))
    assert repr(loaded) == repr(network)
    assert loaded.evidence_table().equals(network.evidence_table())
    report = loaded.report(tmp_path / "report.html").read_text(encoding="utf-8")
    assert "These lines have no depths" in report and "in 3D" not in report


@pytest.mark.slow
def test_chosen_lines_keep_their_numbers_in_tables_and_figures(network, tmp_path):
    chosen = network.keep(lines=[5, 2])
    assert chosen.evidence_table(path=tmp_path / "table.tex").line.tolist() == [2, 5]
    assert np.isnan(chosen.set_foil_thickness(100).density)
    assert chosen.keep(lines=5).total_length == pytest.approx(network.line_lengths[5])
    assert len(chosen.plot_evidence([5]).axes) == 4
    legend = network.plot_overlay(colour="class").get_legend()
    assert "100" in legend.get_texts()[1].get_text()
    with pytest.raises(ValueError, match="No line has the number 3"):
        chosen.keep(lines=[3])


@pytest.mark.slow
def test_a_line_that_is_drawn_in_any_image_is_judged_in_all(network, tmp_path):
    images = as_signals(draw_panels())
    table = network.contrast_table()
    line = table.line[table.burgers == "±[010]"].iloc[-1]
    path = network.series.positions[network.line_index == line, 3]
    middle = path[len(path) // 2]
    editor = network.inspect(images, tmp_path / "edits.json").show_scan(3)
    editor.delete(middle).draw(path[0], path[-1])
    assert editor.lines.contrast_table().burgers.iloc[-1] == "±[010]"
    assert not editor.lines.points[:, 2].any()

    editor.overrule(middle, 2, "visible").overrule(middle, 1, "invisible").cut(middle)
    assert editor.lines.contrast_table()["class"].tolist()[-2:] == ["1/2<111>"] * 2
    reopened = network.inspect(images, tmp_path / "edits.json")
    assert reopened.lines.evidence_table().equals(editor.lines.evidence_table())
    with pytest.raises(ValueError, match="needs depths"):
        editor.refine()


@pytest.mark.slow
def test_negatives_are_inverted_an_empty_image_is_placed_and_another_area_is_not():
    empty = draw_panel([], CAMERAS[1])
    elsewhere = draw_panel(draw_arcs(seed=5, count=12), CAMERAS[2], seed=5)
    images = as_signals([draw_panels()[0], empty, elsewhere])
    with (
        pytest.warns(ImageQualityWarning, match="as in a negative"),
        pytest.warns(CalibrationWarning, match=r"image 3 cannot be registered.*mark_points"),
    ):
        network = reconstruct_series(images, "Fe", g=G[:3], mode="WB-TEM")
    assert network.metadata.Stereo.Series.is_placed == [True, True, False]
    assert np.mean(network.contrast_table().query("is_placed")["class"] == "1/2<111>") > 0.7


@pytest.mark.long
def test_an_image_that_is_not_placed_keeps_its_lines_and_changes_no_count(tmp_path):
    arcs = draw_arcs(seed=5, count=12)
    images = as_signals([draw_panel(arcs, CAMERAS[2], seed=5), *draw_panels()[:2]])
    with (
        pytest.warns(CalibrationWarning, match="image 1 cannot be registered.*that image alone"),
        pytest.warns(CalibrationWarning, match="in the frame of image 2"),
    ):
        network = reconstruct_series(images, "Fe", g=[G[2], *G[:2]], mode="BF-TEM")
    network = load(network.save(tmp_path / "lines.npz"))
    assert network.metadata.Stereo.Series.image_indices == [1, 2, 0]
    assert "not registered" in repr(network)
    assert "The registration failed for" in network.report(tmp_path / "r.html").read_text(
        encoding="utf-8"
    )

    alone = network.contrast_table().query("not is_placed")
    assert (alone[["(110)", "(1-10)"]] == "not in view").all(axis=None)
    assert (alone.vectors == "").all() and alone.doubt.str.contains("not registered").all()
    found = network.series.positions[np.isin(network.line_index, alone.line), 2]
    distances, _ = cKDTree(found).query(project(CAMERAS[2], np.vstack(arcs)))
    assert np.mean(distances < 4) > 0.8

    assert 0.7 < network.series.shared_fraction < 1
    without = network.keep(~np.isin(network.line_index, alone.line))
    tables = [each.set_foil_thickness(60).class_table() for each in (network, without)]
    assert tables[0].density.sum() > 0
    np.testing.assert_allclose(tables[0].iloc[:, 1:5], tables[1].iloc[:, 1:5])

    editor = network.inspect(images, tmp_path / "edits.json").show_scan(2)
    path = network.series.positions[network.line_index == alone.line.iloc[0], 2]
    editor.delete(path[len(path) // 2]).draw(path[0], path[-1])
    assert not editor.lines.contrast_table().is_placed.iloc[-1]


@pytest.mark.long
def test_points_place_an_image_that_the_command_cannot_place(tmp_path, capsys):
    points = write_rotated_pair(tmp_path / "figure")
    main(["series", str(tmp_path / "figure"), "--crystal", "Fe", "--out", str(tmp_path / "out")])
    assert "as the images have no tilts" in capsys.readouterr().out
    assert load(tmp_path / "out" / "network.npz").metadata.Stereo.Series.is_placed == [True, False]
    assert (tmp_path / "out" / "classes.csv").exists()

    network = reconstruct_series(tmp_path / "figure", "Fe", points={"b.png": points})
    assert (find_arcs(network)[1] < 3).sum() >= 11
    # 110 and 200 may stand for their families, so that [010] is only the first of its set.
    likeliest = [answer.vectors[0].tolist() for answer in list_answers(network) if answer.basis]
    assert [0, 1, 0] in likeliest


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_figures_show_the_measured_pixels_of_a_masked_area(tmp_path):
    panels = np.array(draw_panels())
    panels[:, -24:] = panels.max()  # a white margin
    network = reconstruct_series(as_signals(panels), "Fe", g=G, mode="BF-TEM")
    loaded = load(network.save(tmp_path / "lines.npz"))
    shown = measured_image(loaded.series, 0)
    assert (shown[-20:] > np.percentile(shown[:-30], 99)).all()
    assert loaded.series.images[0][-20:].mean() < np.percentile(shown[:-30], 90)
    np.testing.assert_array_equal(shown[:-30], loaded.series.images[0][:-30])


@pytest.mark.slow
def test_the_pixel_size_may_be_given_with_its_unit(network):
    images = as_signals(draw_panels())
    scaled = reconstruct_series(images, "Fe", g=G, mode="BF-TEM", pixel_size="0.002 µm")
    assert scaled.units == "nm" and images[0].axes_manager[0].scale == 1
    assert scaled.total_length == pytest.approx(2 * network.total_length, rel=0.15)
    assert scaled.inspect(images).lines.n_lines == scaled.n_lines
