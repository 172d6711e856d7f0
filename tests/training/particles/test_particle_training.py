"""The particles' U-Net from labelled micrographs to weights that detect."""

import json

import numpy as np
import pytest
from PIL import Image

from benchmarks.particles.painted_micrographs import paint_micrograph
from benchmarks.particles.training import main
from benchmarks.particles.training_crops import read_micrographs
from hyperspy_stereo import Micrograph
from hyperspy_stereo.particles.detection.instances import follow_flows
from hyperspy_stereo.particles.detection.unet_maps import FOREGROUND, INTERIOR, target_maps


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("micrographs")
    for number in range(12):
        image, labels = paint_micrograph(number)
        grey = 255 * (image - image.min()) / np.ptp(image)
        Image.fromarray(grey.astype("u1")).save(folder / f"{number:02d}.png")
        Image.fromarray(labels.astype("u2")).save(folder / f"{number:02d}_labels.png")
    return folder


def test_the_targets_of_touching_rods_give_them_back():
    labels = np.zeros((60, 90), int)
    labels[10:20, 10:80], labels[20:30, 10:80], labels[30:50, 30:50] = 1, 2, 3
    maps = target_maps(labels)
    maps[[FOREGROUND, INTERIOR]] = 8 * (maps[[FOREGROUND, INTERIOR]] - 0.5)
    found = follow_flows(maps)
    assert len(np.unique(found)) == len(np.unique(found + 100 * labels)) == 4


def test_the_parts_of_a_folder_are_disjoint(folder, tmp_path):
    parts = [read_micrographs(folder, part) for part in ("training", "validation", "test")]
    assert [len(part) for part in parts] == [10, 1, 1]
    assert len({image.tobytes() for part in parts for image, _ in part}) == 12
    with pytest.raises(ValueError, match="no NAME_labels"):
        read_micrographs(tmp_path, "training")


@pytest.mark.slow
def test_a_run_is_exported_and_its_weights_are_used(folder, tmp_path):
    engine = {"steps": 3, "warmup": 1, "threads": 1, "workers": 0}
    config = {"engine": engine, "widths": [4, 8], "batch": 2, "painted": 2}
    (tmp_path / "small.json").write_text(json.dumps(config))
    run = str(tmp_path / "run")
    options = ["--config", str(tmp_path / "small.json"), "--micrographs", str(folder)]
    main(["--out", run, *options, "--name", "mine", "--to", str(tmp_path)])
    image = Micrograph(paint_micrograph(20)[0])
    maps = image.detect_particles(weights=tmp_path / "mine.safetensors")
    assert maps.metadata.Stereo.Detection.weights.name == "mine"
