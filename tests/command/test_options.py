"""Repeated options are used or refused, and a folder keeps no file of an earlier kind of job."""

import pytest
from matplotlib.figure import Figure

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.command import outputs
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.datasets.demo_images import copy_demo_images

SERIES = "series a.mib b.mib c.mib --crystal Ni"


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("scan a.mib --alpha 30 --alpha=45", "--alpha is given twice, as 30 and as 45"),
        ("scan a.mib --scan b.mib", "Both a.mib and --scan b.mib"),
        ("pair a.tif b.tif --angle 8 --ang 9", "--angle is given twice"),
        ("batch jobs.csv --out results --out other", "--out is given twice"),
        (f"{SERIES} --defocus-sign 1 --defocus-sign -1", "--defocus-sign is given twice"),
        (f"{SERIES} --shape 8,8 --shape 9,9", "3 scans and 2 times --shape"),
    ],
)
def test_a_value_that_would_be_lost_is_refused(line, words, capsys):
    assert main(line.split()) == 2
    assert words in capsys.readouterr().err


def test_options_of_a_series_hold_for_all_scans_or_for_each(monkeypatch):
    jobs = []
    monkeypatch.setattr(f"{main.__module__}.run_series", lambda given, *_: jobs.extend(given))
    options = "--rotation -20 --rotation 10 --rotation 70 --pixel 2 --flip yes --flip yes"
    assert main(f"{SERIES} {options}".split()) == 0
    assert [job.rotation for job in jobs] == [-20, 10, 70]
    assert {(job.pixel, job.flip) for job in jobs} == {(2, True)}


def test_files_of_a_series_and_a_demo_go_and_those_of_a_user_stay(
    tmp_path, reports_without_figures
):
    result = outputs.Result(DislocationNetwork([[0, 0, 0], [9, 9, 9]], [0, 0]))
    (tmp_path / "contrast.csv").write_text("my,own\n")
    for name in ("scans.png", "network.png"):
        Figure((1, 1)).savefig(tmp_path / name)
    outputs.write_result(result, tmp_path)
    before = {path.name for path in tmp_path.iterdir()}
    assert before > {"contrast.csv", "scans.png", "network.png"}

    (tmp_path / "junctions.csv").write_text("reaction,balanced,units\n")
    (tmp_path / "dislocations.csv").write_text("off_plane,glide,units\n")
    Figure((1, 1)).savefig(tmp_path / "detection.png")
    with pytest.raises(ValueError, match="is an input"):
        outputs.check_folder(tmp_path, [tmp_path / "detection.png"])
    outputs.write_result(result, tmp_path)
    assert {path.name for path in tmp_path.iterdir()} == before - {"scans.png", "network.png"}


@pytest.mark.parametrize("is_of_demo", [True, False])
def test_a_comparison_goes_only_if_it_is_beside_the_images_of_the_demo(tmp_path, is_of_demo):
    for file in copy_demo_images(tmp_path):
        if not is_of_demo:
            file.write_text("of the user")
    (tmp_path / "junctions.csv").write_text("reaction,balanced,units\n")
    outputs.save_figure(Figure((1, 1)).add_subplot().figure, tmp_path / "comparison.png")
    with outputs.replacing_results(tmp_path):
        pass
    assert (tmp_path / "comparison.png").exists() != is_of_demo
