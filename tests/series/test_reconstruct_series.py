"""One simulated area under three reflections, with a mirrored camera, from the scans to a paper."""

import json
import shutil
import warnings
from copy import copy, deepcopy
from dataclasses import replace
from functools import cache, partial
from unittest.mock import Mock

import numpy as np
import pandas as pd
import pytest
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from benchmarks.scans.proving_ground import as_signal
from benchmarks.scans.series_claims import true_thickness
from benchmarks.scans.series_ground import ROUTES, simulated_series
from benchmarks.scans.series_scores import series_scores
from hyperspy_stereo import DislocationNetwork, ImageQualityWarning, load, reconstruct_series
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.joint_fit.planning import plan_reflections
from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.plotting.report.methods import methods_of
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.scan.bands.shared_camera import wrapped
from hyperspy_stereo.series.remarks import Remarks
from hyperspy_stereo.series.scans import joining, scan_steps
from hyperspy_stereo.series.scans.fitting import _fit_explained
from hyperspy_stereo.weights.weight_files import file_of
from hyperspy_stereo.widgets.editing import edit_file

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore::hyperspy_stereo.runtime.warning_classes.RecordedWarning"),
]
SEED, SHAPE = 84_903, (56, 64)
TWO_TILTS_SEED = 97_103  # which puts them on either side of the zone axis


@cache
def recorded():
    kind, route = ROUTES["one_zone"]
    kind = replace(kind, crystals=("Ni",), density=(1.8e-4, 1.8e-4), dirt=(0.008, 0.008))
    counts, truths = zip(*simulated_series(SEED, kind, route, True, SHAPE), strict=True)
    return counts, list(truths)


def scans():
    return [as_signal(*each) for each in zip(*recorded(), strict=True)]


@cache
def reconstructed():
    """Return the network, its scans (the second is lazy), and what was handed to the joining."""
    given, truths = scans(), recorded()[1]
    given[1] = given[1].as_lazy()
    given[2].metadata.set_item("Stereo.Warnings.load", "Its file was cut short.")
    given[1].metadata.set_item("Stereo.Warnings.load", "The scan refutes line 99.")
    hints = {"g": [(2, 0, 0), (1, 1, 1), None], "zone_axis": [(0, 1, 1), (0, -1, -1), None]}
    with pytest.MonkeyPatch.context() as patch, warnings.catch_warnings():
        warnings.simplefilter("ignore")
        members, place = [], joining.place_members
        patch.setattr(joining, "place_members", lambda each: members.extend(each) or place(each))
        network = reconstruct_series(given, "Ni", truths[0]["alpha_mrad"], 1, **hints)
    return network, given, members


@cache
def refined_alone(number):
    _, given, members = reconstructed()
    return given[number].refine(members[number].lines, members[number].foil)


def test_it_finds_what_the_first_scan_hides_with_signed_vectors():
    truths = recorded()[1]
    joined, alone = (
        series_scores(reconstructed()[0], truths),
        series_scores(refined_alone(0), truths),
    )
    assert joined["depth"] > max(0.9, alone["depth"])
    assert joined["named"] >= alone["named"] and joined["correct"] > alone["correct"]


@pytest.mark.long
def test_three_areas_get_their_lines_vectors_and_thickness():
    areas = [(reconstructed()[0], recorded()[1])]
    for seed, name in enumerate(["two_zones", "bcc"], SEED + 1):
        kind, route = ROUTES[name]
        recordings = simulated_series(
            seed, replace(kind, density=(1.8e-4, 1.8e-4)), route, True, SHAPE
        )
        truths, given = (
            [truth for _, truth in recordings],
            [as_signal(*each) for each in recordings],
        )
        known = truths[0]["setup"]["material"], truths[0]["alpha_mrad"], 1
        areas.append((reconstruct_series(given, *known), truths))
    scores = pd.DataFrame([series_scores(*area) for area in areas])
    assert scores.right.mean() > 0.9 and 0.8 < scores.length.mean() < 1.15
    assert scores.correct.sum() >= 0.8 * scores.given.sum() > 8
    errors = [network.foil_thickness / true_thickness(truths[0]) - 1 for network, truths in areas]
    assert np.median(np.abs(errors)) < 0.05


def test_the_scans_share_the_camera_and_the_indices():
    (network, given, members), truths = reconstructed(), recorded()[1]
    assert truths[0]["is_mirrored"]
    assert all(scan.metadata.Stereo.scan_flip for scan in given)
    assert "scans[2]: Its file was cut short." in warnings_of(network)
    assert not any("mirrored" in text or "refutes" in text for text in warnings_of(network))
    for member, truth in zip(members, truths, strict=True):
        tilt = members[0].foil.matrix @ member.foil.matrix.T
        error = Rotation.from_matrix(tilt @ np.array(truth["series"]["to_a"])[:, :3].T)
        assert np.degrees(error.magnitude()) < 1.5
    assert network.series.reflections[0].tolist() == [2, 0, 0]
    np.testing.assert_array_equal(network.to_scan, given[0].reconstruct().to_scan)
    np.testing.assert_allclose(
        network.series.positions[:, 0], network.points_in_scan[:, :2], atol=1e-3
    )


def test_one_scan_says_that_it_undoes_the_series():
    network, given, _ = reconstructed()
    assert any("lie in the zone [011]" in text for text in warnings_of(network))
    with pytest.warns(ImageQualityWarning, match="of a series are now fitted to one scan"):
        lines = given[0].refine(network)
    assert "in 3 scans" not in methods_of(lines, "Dislocations")[0]


def test_the_tables_agree_with_the_vectors():
    network = reconstructed()[0]
    contrast, slip = network.contrast_table(), network.slip_table()
    named = contrast[contrast.burgers != ""]
    assert list(contrast.burgers) == list(network.line_table().burgers)
    assert (named.probability >= network.metadata.Stereo.Series.min_probability).all()
    for g in network.provenance["Stereo"]["Series"]["g"]:
        measured = named.dropna(subset=f"measured {g}")
        assert (measured[f"measured {g}"] == measured[f"g·b {g}"]).mean() > 0.7
    assert (slip.density_error >= slip.density / np.sqrt(slip.lines)).all()
    assert slip.density.sum() == pytest.approx(network.density)
    estimate, low, high = network.density_of_all_lines
    assert low < estimate < high
    record = network.metadata.Stereo.Series
    assert record.visible_fraction == pytest.approx(5 / 6)  # all three hide the zone's own vector
    assert estimate == pytest.approx(network.density / record.found_fraction)


def test_the_contrast_table_shows_a_vector_that_contradicts_the_measurement():
    network = copy(reconstructed()[0])
    before = network.contrast_table()
    network.burgers = -network.burgers
    after = network.contrast_table()
    for observed in ("(200)", "measured (200)"):
        pd.testing.assert_series_equal(after[observed], before[observed])
    assert (after["measured (200)"] * after["g·b (200)"] < 0).any()


@pytest.mark.long
def test_each_scan_has_a_match_that_is_better_than_its_own():
    network = reconstructed()[0]
    explained = [match.explained for match in network.series.matches]
    assert explained == network.metadata.Stereo.Series.explained
    assert sum(explained) > sum(refined_alone(number).match.explained for number in range(3))
    assert network.series.matches[2].plot().axes


def test_an_open_place_names_the_vector_that_would_close_it():
    network = reconstructed()[0].with_min_probability(0.5)
    network = network.keep(network.line_index == 0)
    is_open = np.arange(len(network.points)) == len(network.lines[0]) - 1
    network.series = replace(network.series, is_open=is_open)
    (place,) = network.open_places().itertuples()
    assert (place.lines, place.missing) == ((0,), network.line_table().burgers[0])
    network.series = replace(network.series, is_open=None)
    with pytest.raises(ValueError, match="reconstruct_series"):
        network.open_places()


def test_junctions_are_those_of_the_graph_and_balanced_where_known():
    network = reconstructed()[0]
    table, kinds = network.junction_table(), dict(network.graph().nodes(data="kind"))
    is_junction = ~table.kind.isin(["crossing", "unresolved"])
    assert sum(is_junction) == list(kinds.values()).count("junction") > 0
    assert (table.probability[is_junction] >= 0.9).all()
    assert sum(table.kind == "crossing") == list(kinds.values()).count("crossing")
    assert table.balanced.dropna().all()
    unknown = copy(network)
    unknown.burgers = np.nan * network.burgers
    assert unknown.junction_table().balanced.isna().all()
    assert table.probability.between(0.5, 1, inclusive="left").all()
    assert "junction" not in dict(network.graph(min_probability=1).nodes(data="kind")).values()


@pytest.mark.parametrize("suffix", [".npz", ".vtp"])
def test_files_of_format_13_keep_what_the_scans_show(suffix, tmp_path):
    network = reconstructed()[0]
    again = load(network.save(tmp_path / f"network{suffix}"))
    pd.testing.assert_frame_equal(again.contrast_table(), network.contrast_table())
    pd.testing.assert_frame_equal(again.junction_table(), network.junction_table())
    pd.testing.assert_frame_equal(again.open_places(), network.open_places())
    for match, saved in zip(again.series.matches, network.series.matches, strict=True):
        assert match.explained == pytest.approx(saved.explained)
        assert np.array_equal(match.simulated, saved.simulated) == (suffix == ".npz")
    assert again.density == pytest.approx(network.density)
    assert repr(again.series.agreement) == repr(network.series.agreement)
    assert len(again.series.images) == (3 if suffix == ".npz" else 0)
    if suffix != ".npz":
        with pytest.raises(ValueError, match="keep no images"):
            again.plot_scans()


def test_a_part_and_another_unit_keep_their_series():
    network = reconstructed()[0]
    part = network.keep(network.line_index != 0).rescale(units="µm")
    assert list(part.contrast_table().burgers) == list(network.contrast_table().burgers[1:])
    assert 0 < part.density < network.density


def test_figure_report_and_methods_tell_of_all_scans(tmp_path):
    network = reconstructed()[0]
    figure = network.plot_scans(figsize=(9, 3.5))
    figure.canvas.draw()
    numbers = [[text.get_text() for text in ax.texts] for ax in figure.axes]
    assert numbers == [[str(line) for line in range(network.n_lines)]] * 3
    page = network.report(tmp_path / "report.html").read_text(encoding="utf-8")
    assert all(title in page for title in ("Contrast under each", "Slip systems", "Junctions"))
    assert page.index("Check by tilting") < page.index("Match with each") < page.index("Summary")
    paragraph = methods_of(network, "Dislocations")[0]
    assert f"slope of {network.series.agreement.slope:.2f}" in paragraph
    assert "in 3 scans" in paragraph and "triangulated" in paragraph
    assert paragraph.count("Signed Burgers vectors") == 1
    assert "measured from the contrast" in network.save(tmp_path / "network.data").read_text()


def test_another_area_is_refused_by_name_even_if_it_is_the_first():
    first, *others = reconstructed()[2]
    rng, points = np.random.default_rng(0), first.lines.points.copy()
    for line in first.lines.split_by_line(np.arange(len(points))):
        middle = points[line].mean(axis=0)
        turn = Rotation.from_euler("z", rng.uniform(40, 140), degrees=True)
        points[line] = turn.apply(points[line] - middle) + middle
    # A very short line stays in its place when it is rotated, and would be a true match.
    has_moved = first.lines.line_lengths[first.lines.line_index] > 30
    foreign = first._replace(lines=first.lines.replaced(points=points).keep(has_moved))
    with pytest.raises(ValueError, match=r"scans\[0\], g = \(200\), does not overlap"):
        joining.place_members([foreign, *others])

    # One that only the notes have indexed is left out instead.
    noted = [Mock(number=n, solution=Mock(is_as_noted=True)) for n in range(2)]
    remarks = Remarks()
    assert _fit_explained(noted, {0: others[0], 1: foreign}, remarks, 0.5) == ([0], None)
    assert any("is left out" in doubt.text for doubt in remarks.doubts)


@pytest.mark.long
def test_another_grain_is_refused_by_name_and_no_scan_is_changed():
    first, second, _ = scans()
    second.data = np.rot90(second.data, axes=(2, 3))[::-1].swapaxes(0, 1)
    first.calibrate_disc(30)

    def state():
        return [(s.metadata.as_dictionary(), repr(s.axes_manager)) for s in (first, second)]

    before = deepcopy(state())
    with pytest.raises(ValueError, match=r"scans\[1\] is of another grain than scans\[0\]"):
        reconstruct_series([first, second], "Ni", recorded()[1][0]["alpha_mrad"], 1)
    np.testing.assert_equal(state(), before)


@pytest.fixture(scope="module")
def resumed():
    """Two scans, of which the second is rotated, whose series is interrupted and then goes on."""
    (first, second, _), truths = recorded()
    given = [as_signal(first, truths[0]), as_signal(np.rot90(second, -1).copy(), truths[1])]
    reconstruct = partial(reconstruct_series, given, "Ni", truths[0]["alpha_mrad"], 1)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(scan_steps, "thread_count", lambda: 2)
        with patch.context() as interruption, pytest.raises(KeyboardInterrupt):
            interruption.setattr(joining, "fit_jointly", Mock(side_effect=KeyboardInterrupt))
            reconstruct()
        was_restored = not given[0].metadata.has_item("Stereo.Disc")

        for step in ("calibrate_disc", "_calibrate_missing_angles", "reconstruct"):
            patch.setattr(type(given[0]), step, Mock(side_effect=AssertionError(f"{step} again")))
        with pytest.warns(UserWarning, match=r"scans\[1\] has a scan rotation .* which it keeps"):
            return reconstruct(), given, was_restored


@pytest.mark.long
def test_an_interrupted_series_restores_its_scans_and_repeats_no_step(resumed):
    _, given, was_restored = resumed
    assert was_restored
    assert given[0].metadata.has_item("Stereo.Crystal")


def test_a_rotated_scan_is_joined_and_shows_the_mirrored_camera(resumed):
    network, given, _ = resumed
    _, truths = recorded()
    assert series_scores(network, truths[:2])["right"] > 0.9
    for scan, offset in zip(given, (0, 90), strict=True):
        stereo = scan.metadata.Stereo
        assert (stereo.scan_flip, stereo.scan_flip_source) == (True, "measured")
        assert abs(wrapped(stereo.scan_rotation - truths[0]["rotation_deg"] - offset)) < 8


@pytest.mark.long
@pytest.mark.usefixtures("reports_without_figures")
def test_the_command_leaves_out_an_unusable_scan_and_takes_a_thickness(tmp_path, capsys):
    given, truth = scans(), recorded()[1][0]
    given[1].data = np.ones_like(given[1].data)
    files = [str(tmp_path / f"{name}.hspy") for name in "abc"]
    for scan, file in zip(given, files, strict=True):
        scan.save(file)
    options = ["--crystal", "Ni", "--alpha", str(truth["alpha_mrad"]), "--defocus-sign", "1"]
    assert main(["series", *files, *options, "--g", "200", "--out", str(tmp_path)]) == 2
    assert "once for each scan" in capsys.readouterr().err
    options += ["--flip", "yes", "--rotation", str(truth["rotation_deg"])]
    thickness = 1.15 * true_thickness(truth)
    options += ["--min-probability", "0.8", "--thickness", str(thickness)]
    assert main(["series", *files, *options, "--out", str(tmp_path / "out")]) == 0
    assert "scans[1] (b.hspy) is left out" in capsys.readouterr().err
    network = load(tmp_path / "out" / "network.npz")
    assert network.provenance["Stereo"]["sources"] == ["a.hspy", "c.hspy"]
    assert network.metadata.Stereo.Series.min_probability == 0.8
    assert network.foil_thickness == pytest.approx(thickness)
    assert network.metadata.Stereo.Series.thickness_nm == pytest.approx(thickness, rel=0.07)
    assert network.metadata.Stereo.Series.scan_rotation == [truth["rotation_deg"]] * 2
    assert len(pd.read_csv(tmp_path / "out" / "contrast.csv")) == network.n_lines
    assert (tmp_path / "out" / "scans.png").stat().st_size > 10_000


@pytest.mark.long
def test_the_same_band_twice_leaves_one_scan_with_a_warning():
    first = reconstructed()[1][0]
    with pytest.warns(ImageQualityWarning, match=r"Only scans\[0\] could be used"):
        lines = reconstruct_series([first, first], "Ni", defocus_sign=1)
    assert lines.series is None and lines.match is not None
    assert any("has the Kikuchi band of scans[0]" in text for text in warnings_of(lines))


@pytest.mark.long
def test_two_tilts_under_one_reflection_check_the_depths():
    kind, _ = ROUTES["one_zone"]
    kind = replace(kind, crystals=("Ni",), density=(1.8e-4, 1.8e-4), dirt=(0.008, 0.008))
    recordings = simulated_series(TWO_TILTS_SEED, kind, 2 * [((0, 1, 1), (1, 1, -1))], False, SHAPE)
    given = [as_signal(*each) for each in recordings]
    network = reconstruct_series(given, "Ni", recordings[0][1]["alpha_mrad"], 1)
    assert network.series.agreement.passed
    assert network.contrast_table().columns.is_unique


def test_bad_input_is_refused_before_any_scan_is_read():
    a, b, _ = scans()
    with pytest.raises(TypeError, match="give a list"):
        reconstruct_series(a, "Ni")
    with pytest.raises(ValueError, match="two or more"):
        reconstruct_series([a], "Ni")
    with pytest.raises(TypeError, match=r"scans\[1\] is a ndarray"):
        reconstruct_series([a, np.zeros(3)], "Ni", 45)
    with pytest.raises(FileNotFoundError, match=r"b\.mib"):
        reconstruct_series([a, "b.mib"], "Ni", 45)
    with pytest.raises(ValueError, match=r"scans\[0\]: It lacks the convergence"):
        reconstruct_series([a, b], "Ni")
    with pytest.raises(ValueError, match="for 2 scans"):
        reconstruct_series([a, b], "Ni", 45, g=(2, 0, 0))
    with pytest.raises(ValueError, match="from 0 to 1"):
        reconstruct_series([a, b], "Ni", 45, min_probability=80)
    with pytest.raises(ValueError, match="foil_thickness is in nm"):
        reconstruct_series([a, b], "Ni", 45, foil_thickness=0.15)
    assert not a.metadata.has_item("Stereo.Disc")
    plain = DislocationNetwork([[0, 0, 0], [9, 0, 0]], [0, 0])
    for method in (plain.contrast_table, plain.slip_table, plain.junction_table, plain.plot_scans):
        with pytest.raises(ValueError, match="reconstruct_series"):
            method()


def test_the_next_reflection_leaves_the_zone_and_its_tilt_reaches_it():
    foil = FoilOrientation("Ni", (0, 3, 4), (2, 0, 0), azimuth=25)
    table = plan_reflections(None, foil, 200, 30).set_index("g")
    assert {table.index[0], table.then.iloc[0]} & {"(220)", "(2-20)"}
    assert table.decided_by_both.iloc[0] == pytest.approx(1)
    assert plan_reflections(None, foil, 200, 12).decided_by_both.max() < 0.4  # all of [011]
    tilt = Rotation.from_rotvec([*table.loc["(2-20)", ["tilt_x", "tilt_y"]], 0], degrees=True)
    assert tilt.apply(foil.plane_normal((2, -2, 0)))[2] == pytest.approx(0, abs=1e-9)


def test_a_scan_names_its_next_reflections_for_its_refined_lines():
    first = reconstructed()[1][0]
    assert first.next_reflections(refined_alone(0)).decided.iloc[0] > 0.3
    with pytest.raises(ValueError, match="refine"):
        first.next_reflections(first.reconstruct())
    with pytest.raises(ValueError, match="larger max_tilt"):
        first.next_reflections(max_tilt=0.01)


@pytest.mark.long
def test_the_side_of_the_focus_is_not_guessed_for_a_tilt():
    scan = scans()[0].calibrate_disc(recorded()[1][0]["alpha_mrad"]).calibrate_crystal("Ni")
    holder = {"holder_axis": 30, "holder_angles": (0, 0)}
    with pytest.warns(UserWarning, match="would reverse every tilt"):
        assert scan.next_reflections().tilt_x.isna().all()
    with pytest.raises(ValueError, match="defocus_sign"):
        scan.next_reflections(**holder)
    over, under = (scan.next_reflections(defocus_sign=sign, **holder) for sign in (1, -1))
    np.testing.assert_allclose(over[["alpha", "beta"]], -under[["alpha", "beta"]], atol=0.5)


@pytest.mark.parametrize("is_loaded_anew", [False, True])
def test_its_lines_are_corrected_on_another_scan(is_loaded_anew):
    network, given, _ = reconstructed()
    editor = (scans() if is_loaded_anew else given)[2].inspect(network)
    seen, series = editor._seen, network.series
    np.testing.assert_allclose(seen.points_in_scan[:, :2], series.positions[:, 2], atol=1e-3)
    shown = seen.view_geometry.upright(seen.points)[series.visibility[:, 2] > 0.8]
    errors = shown[:, 2] - editor._evidence.cores.depth_of_nearby_lines(shown[:, :2])
    assert np.median(np.abs(errors)) < 0.05 * network.foil_thickness

    longest = int(np.bincount(network.line_index).argmax())
    points = traces_of(seen)[longest].points
    assert editor.widget is not None
    edited = editor.cut(points[len(points) // 3]).lines
    assert cKDTree(network.points).query(edited.points)[0].max() < 1e-6
    before, after = network.contrast_table(), edited.contrast_table()
    others = before.index.drop(longest)
    pd.testing.assert_frame_equal(after.loc[others], before.loc[others])
    assert (after.burgers.drop(others) == "").all()
    assert edited.density == pytest.approx(network.density, rel=0.03)
    with pytest.raises(ValueError, match="fitted to all scans"):
        editor.refine()


def middle_of_line(editor, line):
    points = traces_of(editor._seen)[line].points
    return points[len(points) // 2]


def assert_same_series(found, expected):
    pd.testing.assert_frame_equal(found.contrast_table(), expected.contrast_table())
    pd.testing.assert_frame_equal(found.junction_table(), expected.junction_table())
    assert found.density == pytest.approx(expected.density)
    assert len(found.series.images) == 3 and found.field_map is not None


def test_one_file_takes_corrections_on_several_scans(tmp_path):
    network, (first, _, third), _ = reconstructed()
    path = tmp_path / "edits.json"
    editor = third.inspect(network, path)
    editor = first.inspect(editor.delete(middle_of_line(editor, 0)).lines, path)
    corrected = editor.cut(middle_of_line(editor, editor.lines.line_lengths.argmax())).lines
    assert [edit["scan"] for edit in json.loads(path.read_text())["edits"]] == [2, 0]
    again = third.inspect(network, path)
    assert_same_series(again.lines, corrected)
    with pytest.raises(ValueError, match="made on another scan"):
        again.undo()


@pytest.mark.long
def test_the_inspector_of_a_series_repeats_corrections_on_all_scans(tmp_path):
    network, given, _ = reconstructed()
    path = tmp_path / "edits.json"
    editor = network.inspect(given[::-1], path).show_scan(2)
    editor.delete(middle_of_line(editor, 2)).show_scan(1)
    editor.set_vector(middle_of_line(editor, 0), (1, -1, 0))
    content = json.loads(path.read_text())
    assert (content["version"], content["edits"][1]["vector"]) == (11, "1/2[1-10]")
    again = network.inspect(given, path)
    assert_same_series(again.lines, editor.lines)
    assert again.undo().undo().lines is network
    names = {"network": network, "scans": given}
    exec(editor.code, names)
    assert_same_series(names["editor"].lines, editor.lines)
    with pytest.raises(ValueError, match="has 3 scans"):
        editor.show_scan(3)
    with pytest.raises(ValueError, match=r"under g = \(200\)"):
        network.inspect(given[1:])
    with pytest.raises(TypeError, match="list of the loaded scans"):
        network.inspect(given[0])


def test_corrections_of_format_3_regain_their_series(tmp_path):
    network, (first, *_), _ = reconstructed()
    path = tmp_path / "edits.json"
    editor = first.inspect(network, path)
    corrected = editor.delete(middle_of_line(editor, 1)).lines
    content = json.loads(path.read_text()) | {"version": 3}
    del content["edits"][0]["scan"]
    for name, lines in (("start", copy(network)), ("corrected", copy(corrected))):
        lines.series = lines.field_map = None
        content[name] = json.loads(edit_file._text_of(lines))
    path.write_text(json.dumps(content))
    assert_same_series(first.inspect(corrected, path).lines, corrected)


def test_a_later_scan_is_inspected_with_the_weights_of_the_series(tmp_path):
    network, given, _ = reconstructed()
    network = copy(network)
    weights = network.metadata.Stereo.Detection.weights
    shipped = file_of(weights.name, "light_field")
    for path in (shipped, shipped.with_suffix(".json")):
        shutil.copy(path, tmp_path / f"mine{path.suffix}")
    weights.file = str(tmp_path / "mine.safetensors")
    own_lines = given[2].inspect(network)._other_scan.own_lines
    assert own_lines.metadata.Stereo.Detection.weights.file == weights.file


def test_a_fit_with_too_little_contrast_is_named_so(tmp_path, reports_without_figures):
    series, single = copy(reconstructed()[0]), copy(refined_alone(0))
    series.metadata.Stereo.Series.explained = [0.5, np.nan, 0.5]
    single.metadata.Stereo.Refinement.explained = np.nan
    single.match = replace(single.match, explained=np.nan)
    for lines in (series, single):
        lines = load(lines.keep(lines.line_index > 0).save(tmp_path / "lines.vtp"))
        assert "too little contrast to judge" in repr(lines)
        assert "too little contrast" in methods_of(lines, "Dislocations")[0]
        assert "nan%" not in lines.report(tmp_path / "report.html").read_text("utf-8")


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_series_without_the_side_of_its_focus_gives_no_signs(tmp_path):
    given = scans()
    network = reconstruct_series(given, "Ni", recorded()[1][0]["alpha_mrad"])
    refitted = network.inspect(given).refine().lines
    reopened = load(network.save(tmp_path / "network.csv"))
    for lines in (network, refitted, network.with_min_probability(0.5), reopened):
        labels = list(filter(None, lines.line_table().burgers))
        assert np.isnan(lines.burgers).all()
        assert labels and all(label.startswith("±") for label in labels)
    assert "Only ±b is given" in network.report(tmp_path / "report.html").read_text(
        encoding="utf-8"
    )
