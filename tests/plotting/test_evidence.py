"""The figure and the table that prove a Burgers vector."""

import shutil
import subprocess
from dataclasses import replace

import matplotlib.pyplot as plt
import numpy as np
import pandas as pd
import pytest
from scipy.spatial.distance import cdist

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.evidence_table.choosing import (
    choose_examples,
    choose_typical,
    group_columns,
)
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.record.labels import set_labels
from hyperspy_stereo.lines.series.record import Series
from hyperspy_stereo.lines.series.verdicts import Verdict
from hyperspy_stereo.plotting.evidence.crops import crop_line
from hyperspy_stereo.plotting.evidence.row import place_pointers
from hyperspy_stereo.series.by_hand.overruling import overrule

FIELD_NM = 480
STEPS_NM = np.array([2.0, 3.0, 2.0, 2.0])
REFLECTIONS = np.array([(2, 0, 0), (1, -1, 1), (2, 0, 0), (0, 0, 0)])
VECTORS = np.array([(0, 0.5, -0.5), (0.5, 0.5, 0)])
COLUMNS_NM = (120, 360)  # of two upright lines
IS_SHOWN = np.array([[0, 1, 0, 1], [1, 0, 1, 1]], bool)
N_POINTS = 80


@pytest.fixture
def network():
    """A line with a signed vector, and one with ±b that leaves the images."""
    ends = [((120, 180, 0), (120, 300, 90)), ((360, 360, 0), (360, 600, 90))]
    points = np.vstack([np.linspace(*pair, N_POINTS) for pair in ends])
    line_index = np.repeat([0, 1], N_POINTS)
    rng = np.random.default_rng(0)
    images = []
    for step, is_shown in zip(STEPS_NM, IS_SHOWN.T, strict=True):
        x = np.arange(0, FIELD_NM, step)
        profile = 1 - 0.5 * np.exp(-(((x[:, None] - COLUMNS_NM) / 4) ** 2)) @ is_shown
        images.append(rng.normal(profile, 0.01, (len(x), len(x))))

    network = DislocationNetwork(points, line_index, units="nm")
    network.crystal_frame = CrystalFrame.of_foil(FoilOrientation("Ni", (0, 1, 1), (2, 0, 0)))
    network.burgers = np.array([VECTORS[0], [np.nan] * 3])[line_index]
    network.note(Series={"kind": "images", "min_probability": 0.5})
    network.series = Series(
        reflections=REFLECTIONS,
        azimuths=np.array([1, 55, 359, np.nan]),
        steps=STEPS_NM,
        shapes=np.array([image.shape for image in images]),
        shared_fraction=1.0,
        positions=points[:, None, :2] / STEPS_NM[:, None],
        visibility=1.0 * IS_SHOWN[line_index],
        g_dot_b=np.full((len(points), len(images)), np.nan),
        candidates=np.vstack([VECTORS, -VECTORS]),
        probability=np.array([(0.9, 0, 0.05, 0), (0, 0.4, 0, 0.4)])[line_index],
        junctions=np.zeros(len(points)),
        images=tuple(images),
    )
    yield network
    plt.close("all")


def test_the_table_has_one_column_for_each_known_reflection(network, tmp_path):
    table = network.evidence_table(path=tmp_path / "evidence.csv")
    assert list(table) == ["line", "burgers", "probability", "(200)", "(1-11)"]
    assert table.to_numpy().tolist() == [
        [0, "1/2[01-1]", 0.9, "invisible (0)", "visible (-1)"],
        [1, "±1/2[110]", 0.8, "visible (±1)", "invisible (0)"],
    ]
    pd.testing.assert_frame_equal(pd.read_csv(tmp_path / "evidence.csv"), pd.DataFrame(table))
    by_image = network.evidence_table(indices=[0, 2, 3])
    assert list(by_image)[3:] == ["(200) image 1", "(200) image 3", "(?) image 4"]


def test_a_vector_states_its_basis_and_a_contradiction_is_marked(network):
    table = network.evidence_table(answers=True)
    assert table["class"].tolist() == ["1/2<110>"] * 2
    assert all(basis.startswith("extinctions") for basis in table.basis)

    wrong = network.replaced()
    wrong.burgers = np.where(network.line_index[:, None] == 0, (0.5, 0, 0.5), network.burgers)
    assert wrong.evidence_table()["(200)"][0] == "invisible? (+1)"
    assert choose_examples(wrong, 1) == [1]


def test_a_rotated_image_gets_its_own_arrow(network):
    assert group_columns(network.series) == [[0, 2], [1]]
    rotated = replace(network.series, azimuths=np.array([0, 55, 90, np.nan]))
    assert group_columns(rotated) == [[0], [1], [2]]


def test_the_choice_of_an_image_does_not_favour_an_extinction():
    verdicts = np.array([Verdict.OVERLAPPED, Verdict.INVISIBLE, Verdict.VISIBLE])
    assert choose_typical([0, 1, 2], verdicts, np.zeros(3, bool)) == 2
    assert choose_typical([0, 1, 2], verdicts, np.array([False, True, False])) == 1


def test_an_overruled_verdict_is_marked(network, tmp_path):
    corrected = overrule(network, 0, 2, Verdict.STRONG)
    table = corrected.evidence_table(path=tmp_path / "evidence.tex")
    assert table["(200)"][0].startswith("strong*†") and "*" not in table["(1-11)"][0]
    latex = (tmp_path / "evidence.tex").read_text("ascii")
    assert "S*" in latex and "* judged by eye" in latex and r"$1\overline{1}1$" in latex


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("pdflatex") is None, reason="needs LaTeX")
def test_a_large_table_with_four_indices_fits_the_pages_of_an_article(network, tmp_path):
    network.crystal_frame = replace(network.crystal_frame, hexagonal=True)
    corrected = overrule(network, 0, 1, Verdict.STRONG)
    corrected.evidence_table([0, 1] * 40, indices=[0, 1, 2, 3] * 3, path=tmp_path / "evidence.tex")
    document = r"\documentclass{article}\begin{document}\input{evidence.tex}\end{document}"
    command = ["pdflatex", "-halt-on-error", document]
    log = subprocess.run(command, cwd=tmp_path, capture_output=True, check=True).stdout
    assert b"Overfull" not in log


@pytest.mark.parametrize("name", ["table.tex", "table.csv"])
def test_a_table_replaces_only_a_table(network, tmp_path, name):
    path = tmp_path / name
    network.evidence_table(path=path)
    network.evidence_table(0, path=path)
    assert "[110]" not in path.read_text("utf-8")
    path.write_text("A manuscript")
    with pytest.raises(ValueError, match="not replaced"):
        network.evidence_table(path=path)


@pytest.mark.parametrize("line", [0, 1])
def test_crops_have_one_scale_and_leave_an_extinction_faint(network, line):
    crops = [crop_line(network, line, image) for image in range(len(STEPS_NM))]
    assert len({crop.side for crop in crops}) == 1
    for crop, is_shown in zip(crops, IS_SHOWN[line], strict=True):
        grey = (crop.pixels - crop.limits[0]) / np.ptp(crop.limits)
        left, _, _, top = crop.extent
        on_line = nearest_values(grey, (crop.path - (left, top)) / crop.step - 0.5)
        if is_shown:
            assert on_line.max() < np.median(grey) - 0.5
        else:
            assert np.ptp(grey) < 0.15
        assert np.abs(crop.extent).min() >= crop.side / 2 - 1e-6  # the image fills the square


def test_pointers_stay_off_a_loop_and_follow_the_sense_of_a_line(network):
    crop = crop_line(network, 0, 1)
    first, second = place_pointers(crop)
    assert first[0, 1] < second[0, 1]
    angles = np.linspace(0, 2 * np.pi, 50)
    for sense in (1, -1):
        loop = 4 * crop.step * np.column_stack([np.cos(angles), np.sin(sense * angles)])
        corners = np.vstack(place_pointers(replace(crop, path=loop)))
        assert cdist(corners, loop).min() > 4 * crop.step


@pytest.mark.slow
def test_the_figure_keeps_the_number_of_a_line_and_all_texts_off_its_crops(network):
    set_labels(network, [4, 7])
    figure = network.plot_evidence(7)
    figure.canvas.draw()
    assert [ax.get_xlabel() for ax in figure.axes] == ["visible\ng·b = ±1", "invisible\ng·b = 0"]
    assert figure.axes[0].texts[0].get_text().startswith("line 7")
    for artist in (each for ax in figure.axes for each in (*ax.artists, *ax.texts)):
        box = artist.get_window_extent()
        assert all(figure.bbox.contains(*corner) for corner in box.get_points())
        assert not any(box.overlaps(ax.bbox) for ax in figure.axes)


def test_a_line_outside_an_image_has_an_empty_crop(network):
    network.series.positions[:, 1] += 1000
    assert [len(ax.images) for ax in network.plot_evidence().axes] == [1, 0, 1, 0]


def test_the_legend_of_a_narrow_figure_takes_further_rows(network):
    wide, narrow = (network.plot_scans(indices=[0], figsize=(width, 4)) for width in (8, 2))
    one_row, several_rows = (figure.legends[0].get_window_extent() for figure in (wide, narrow))
    assert several_rows.width <= narrow.bbox.width < one_row.width
    assert len(narrow.legends) == 1


def test_the_whole_area_can_stay_unpainted(network):
    (bare,) = network.plot_scans(lines=False, numbers=False, indices=[0]).axes
    assert not bare.texts and not bare.collections
    (numbered,) = network.plot_scans(lines=False, numbers=[1], indices=[0]).axes
    assert [text.get_text() for text in numbered.texts] == ["1"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"lines": [2]}, "No line has the number 2"),
        ({"lines": []}, "at least one line"),
        ({"lines": [0] * 500}, "few lines at a time"),
        ({"indices": [4]}, "from 0 to 3"),
        ({"simulated": True}, "needs a fit of the contrast"),
    ],
)
def test_what_cannot_be_drawn_is_refused_with_advice(network, arguments, message):
    with pytest.raises(ValueError, match=message):
        network.plot_evidence(**arguments)
