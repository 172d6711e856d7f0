"""``python -m benchmarks fetch`` takes only what is requested, and only with the right checksum."""

import hashlib
import re
import zipfile
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import h5py
import numpy as np
import pooch
import pytest

from benchmarks import fetch, public_data
from benchmarks.__main__ import SUBJECTS, main
from benchmarks.columns import real_images

CONTENT = b"dataFileVersion = 5\n"
SOURCE = Path("source")
CONVERTED = fetch.DEFAULT_FOLDER / "paradis_Ta.data"
FETCH_LOCALLY = ["fetch", "paradis", "--source", str(SOURCE)]


@pytest.fixture(autouse=True)
def download(tmp_path, monkeypatch) -> Mock:
    """Work in a folder with a made-up original, and replace the downloader by a mock."""
    monkeypatch.chdir(tmp_path)
    SOURCE.mkdir()
    (SOURCE / "Ta.data").write_bytes(CONTENT)
    data_set = replace(fetch.DATA_SETS["paradis"], sha256=hashlib.sha256(CONTENT).hexdigest())
    monkeypatch.setattr(fetch, "DATA_SETS", fetch.DATA_SETS | {"paradis": data_set})
    downloader = Mock(side_effect=lambda url, target, _: Path(target).write_bytes(CONTENT))
    monkeypatch.setattr(pooch.HTTPDownloader, "__call__", downloader)
    return downloader


def test_a_good_file_is_taken_from_a_local_folder(download, capsys):
    assert main([*FETCH_LOCALLY, "--to", "my data"]) == 0
    target = Path("my data", CONVERTED.name)
    assert target.read_bytes() == CONTENT
    assert f'--dynamics "{target}"' in capsys.readouterr().out
    download.assert_not_called()


def test_only_the_requested_file_is_downloaded_and_only_once(download):
    assert main(["fetch", "paradis"]) == 0
    assert main(["fetch", "paradis"]) == 0
    assert [call.args[0] for call in download.call_args_list] == [fetch.DATA_SETS["paradis"].url]


def test_a_wrong_checksum_leaves_no_file(capsys):
    (SOURCE / "Ta.data").write_bytes(b"another file")
    assert main(FETCH_LOCALLY) == 1
    assert "paradis was not fetched: SHA256" in capsys.readouterr().err
    assert not any(path.is_file() for path in fetch.DEFAULT_FOLDER.rglob("*"))
    assert (SOURCE / "Ta.data").exists()


def test_a_wheel_is_asked_of_pip_and_a_failure_says_what_to_do(monkeypatch, capsys):
    pip = Mock(return_value=1)
    monkeypatch.setattr(fetch.subprocess, "call", pip)
    assert main(["fetch", "perovskite"]) == 1
    assert "atomap==0.4.2" in pip.call_args.args[0]
    assert "give --source" in capsys.readouterr().err


def test_a_damaged_original_is_replaced():
    main(FETCH_LOCALLY)
    (fetch.DEFAULT_FOLDER / "originals" / "Ta.data").write_bytes(b"damaged")
    assert main(FETCH_LOCALLY) == 0
    assert CONVERTED.read_bytes() == CONTENT


def test_a_missing_file_is_named_and_does_not_stop_the_others(download, capsys):
    assert main(["fetch", "exadis", "paradis", "--source", str(SOURCE)]) == 1
    assert re.search("exadis was not fetched.*180chains", capsys.readouterr().err)
    assert CONVERTED.exists()
    download.assert_not_called()


def test_an_unknown_name_is_refused_before_anything_is_fetched(capsys):
    with pytest.raises(SystemExit, match="2"):
        main(["fetch", "paradis", "gold"])
    assert "no data set 'gold'. Choose from exadis" in capsys.readouterr().err
    assert not fetch.DEFAULT_FOLDER.exists()


def test_without_names_the_data_are_listed_and_not_fetched(download, capsys):
    assert main(["fetch"]) == 0
    listing = capsys.readouterr().out
    for data_set in fetch.DATA_SETS.values():
        assert all(text in listing for text in (data_set.url, data_set.licence, data_set.credit))
    assert not fetch.DEFAULT_FOLDER.exists()
    download.assert_not_called()


def test_addresses_are_pinned_and_commands_exist():
    for data_set in public_data.DATA_SETS.values():
        assert re.match(r"https://.*/[0-9a-f]{40,}/|\w+-[\d.]+-.*\.whl$", data_set.url)
        assert re.fullmatch("[0-9a-f]{64}", data_set.sha256)
        for subject, study, *_ in map(str.split, data_set.commands):
            assert study in SUBJECTS[subject]


def test_without_atomap_the_perovskite_is_converted_but_not_scored(monkeypatch, capsys):
    with h5py.File("image.hdf5", "w") as file:
        signal = file.create_group("Experiments/__unnamed__")
        signal["data"] = np.eye(3, 4)
        signal.create_group("axis-0").attrs["scale"] = 0.01
    with zipfile.ZipFile("atomap.whl", "w") as archive:
        archive.write("image.hdf5", public_data.PEROVSKITE_IN_WHEEL)
    monkeypatch.setattr(public_data, "find_spec", lambda name: None)

    public_data.convert_perovskite(Path("atomap.whl"), Path("atomap_perovskite.npz"))
    with np.load("atomap_perovskite.npz") as data:
        np.testing.assert_array_equal(data["image"], np.eye(3, 4))
        assert data["pixel_A"] == pytest.approx(0.1)
    assert not real_images.read_images(Path())
    output = capsys.readouterr().out
    assert "pip install atomap" in output
    assert "statstem_pb.npz is missing" in output
    assert "atomap_perovskite.npz has no reference positions" in output
