"""The measured images are fetched only on request, and their tutorial stores nothing of them.

All downloads go to a server of these tests, which has stand-ins for the original frames.
"""

import json
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path
from threading import Thread

import matplotlib.pyplot as plt
import numpy as np
import pooch
import pytest
from PIL import Image

from hyperspy_stereo.datasets import fetch_measured_series, measured_series
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

TUTORIAL = Path(__file__).parents[2] / "notebooks" / "08_measured_images.ipynb"
NAMES = {-18.9: "img-18.9.bmp", -8.2: "img-8.2.bmp", 4.9: "img+4.9.bmp", 17.3: "img+17.3.bmp"}
MARGINS_PX = ((16, 20), (0, 30))  # above and below, left and right


@pytest.fixture(autouse=True)
def served_folder(tmp_path, monkeypatch):
    """A folder that takes the place of the authors' repository, beside an empty cache."""
    folder = tmp_path / "served"
    folder.mkdir()
    with HTTPServer(
        ("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=folder)
    ) as server:
        Thread(target=partial(server.serve_forever, poll_interval=0.01)).start()
        monkeypatch.setattr(measured_series, "BASE_URL", f"http://127.0.0.1:{server.server_port}/")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        monkeypatch.setenv("HYPERSPY_STEREO_CACHE", str(tmp_path / "cache"))
        yield folder
        server.shutdown()


@pytest.fixture
def serve_frames(served_folder, monkeypatch):
    """A function that serves four grey images as frames with a title bar and margins."""

    def serve(micrographs, colour_mode="RGB"):
        for (tilt, name), micrograph in zip(NAMES.items(), micrographs, strict=True):
            path = served_folder / name
            Image.fromarray(np.pad(micrograph, MARGINS_PX)).convert(colour_mode).save(path)
            monkeypatch.setitem(measured_series.SHA256_BY_TILT_DEG, tilt, pooch.file_hash(path))

    return serve


@pytest.fixture
def noise():
    return np.random.default_rng(0).integers(0, 256, (4, 516, 688), dtype=np.uint8)


def read_code_cells():
    cells = json.loads(TUTORIAL.read_text("utf-8"))["cells"]
    return [cell for cell in cells if cell["cell_type"] == "code"]


def test_the_tutorial_stores_nothing_of_the_images():
    text = TUTORIAL.read_text("utf-8")
    assert not any(cell["outputs"] for cell in read_code_cells())
    assert not any(word in text for word in ('"attachments"', '"widgets"', "base64", "![", "<img"))


def test_tools_that_run_notebooks_skip_the_tutorial():
    assert all("skip-execution" in cell["metadata"]["tags"] for cell in read_code_cells())


def test_nothing_is_downloaded_without_a_request(serve_frames, noise, tmp_path):
    serve_frames(noise)
    with pytest.raises(FileNotFoundError, match=r"allow_download=True.*GPL-3\.0.*Mompiou"):
        fetch_measured_series()
    with pytest.raises(FileNotFoundError, match="allow_download=True"):
        exec("".join(read_code_cells()[0]["source"]), {})
    assert not (tmp_path / "cache").exists()


@pytest.mark.parametrize("colour_mode", ["RGB", "P"])
def test_frames_are_cropped_calibrated_and_credited(serve_frames, noise, colour_mode):
    serve_frames(noise, colour_mode)
    images = fetch_measured_series(allow_download=True)
    for image, micrograph, tilt in zip(images, noise, NAMES, strict=True):
        np.testing.assert_array_equal(image.data, micrograph)
        assert image.metadata.Acquisition_instrument.TEM.Stage.tilt_alpha == tilt
        assert image.axes_manager["y"].scale == 2.1715
        assert "Mompiou" in image.metadata.General.notes


def test_the_cache_needs_no_request_unless_it_is_damaged(serve_frames, noise, tmp_path):
    serve_frames(noise)
    fetch_measured_series(allow_download=True)
    assert len(fetch_measured_series()) == 4
    (tmp_path / "cache" / "pycotem" / NAMES[4.9]).write_bytes(b"damaged")
    with pytest.raises(FileNotFoundError, match="damaged"):
        fetch_measured_series()
    np.testing.assert_array_equal(fetch_measured_series(allow_download=True)[2].data, noise[2])


def test_a_missing_or_changed_original_is_refused_with_advice(served_folder, tmp_path):
    with pytest.raises(OSError, match=r"(?s)404.*yourself"):
        fetch_measured_series(allow_download=True)
    (served_folder / NAMES[-18.9]).write_bytes(b"another file")
    with pytest.raises(OSError, match=r"(?s)SHA256.*yourself"):
        fetch_measured_series(allow_download=True)
    assert not any((tmp_path / "cache" / "pycotem").iterdir())


def test_address_and_checksums_are_those_of_the_originals(shared_data):
    record = (shared_data / "measured_series" / "originals.sha256").read_text("utf-8")
    assert measured_series.COMMIT in record
    for tilt, checksum in measured_series.SHA256_BY_TILT_DEG.items():
        assert f"{checksum}  test/interface/{NAMES[tilt]}" in record


@pytest.mark.slow
def test_the_tutorial_gives_what_its_text_says(shared_data, serve_frames):
    folder = shared_data / "measured_series"
    copies = [folder / f"image_{number}.png" for number in range(1, 5)]
    serve_frames([np.array(Image.open(path)) for path in copies])  # they are already cropped
    code = "\n".join("".join(cell["source"]) for cell in read_code_cells())
    variables = {}
    with pytest.warns(ImageQualityWarning, match="A boundary crosses the field of view"):
        exec(code.replace("allow_download=False", "allow_download=True"), variables)
    plt.close("all")

    network = variables["network"]
    assert 8 <= network.n_lines <= 12
    assert network.series.prediction.passed is None
    assert network.series.prediction.distance == pytest.approx(2, abs=1)
    table = network.evidence_table()
    extinct = table[table["(-1-1-1)"].str.startswith(("invisible", "residual"))]
    assert len(extinct) >= 2
    assert {*extinct.burgers, *extinct.favourite} - {"undecided", ""} == {"±1/2[01-1]"}

    # No image is placed on the lines of the next grain.
    reference = json.loads((folder / "reference.json").read_text("utf-8"))
    origins_nm = reference["pixel_nm"] * np.array(reference["origins"])
    middles_nm = np.median(network.series.positions, axis=0) * network.series.steps[:, None]
    assert np.ptp(middles_nm - origins_nm, axis=0).max() < 150
