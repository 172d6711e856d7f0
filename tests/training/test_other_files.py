"""Trainings and exports refuse a name that would cost a file, before they compute anything."""

import json
import re
import shutil
from pathlib import Path

import numpy as np
import pytest
from PIL import Image

from benchmarks.training import export
from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.detector.train import DetectorConfig
from benchmarks.training.engine import check_folder
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.training.detector import adapting
from hyperspy_stereo.training.recipe import labels
from hyperspy_stereo.weights import load_weights, save_weights
from hyperspy_stereo.weights.weight_files import file_of


class Begun(Exception):
    """All was accepted."""


@pytest.fixture(autouse=True)
def label_file(tmp_path, monkeypatch):
    def begin(*_):
        raise Begun

    monkeypatch.setattr(adapting, "examples_of", begin)
    monkeypatch.chdir(tmp_path)
    Image.fromarray(np.random.default_rng(0).integers(0, 255, (40, 40), "u1")).save("a.png")
    shape = {"label": "Versetzung", "shape_type": "line", "points": [[5, 5], [30, 30]]}
    Path("a.json").write_text(json.dumps({"shapes": [shape], "imagePath": "a.png"}))
    for suffix in (".safetensors", ".json"):
        shutil.copy(file_of("detector-lines-4", "detector").with_suffix(suffix), f"start{suffix}")


@pytest.mark.parametrize(
    ("to", "error", "message"),
    [
        ("a.safetensors", ValueError, "would replace a.json"),
        ("start.safetensors", ValueError, "weights to start from"),
        ("mine", ValueError, "must end in"),
        ("a.png/mine.safetensors", OSError, "no folder"),
    ],
)
def test_adapt_checks_the_name_first(to, error, message):
    scene = labels.labelme_scene("a.json", {"Versetzung": "dislocation"})
    with pytest.raises(error, match=message):
        adapting.adapt([scene], to, "start.safetensors")


def test_adapt_takes_what_its_refusal_advises():
    with pytest.raises(ValueError, match="Versetzung") as refusal:
        adapting.adapt(["a.json"], "mine.safetensors", "start.safetensors")
    scene = eval(re.search(r"labelme_scene\(.*\)", str(refusal.value))[0], vars(labels))
    with pytest.raises(Begun):
        adapting.adapt([scene], "new/mine.safetensors", "start.safetensors")


@pytest.mark.parametrize("name", ["a", "README"])
def test_an_export_replaces_neither_labels_nor_a_text(name):
    Path("README.md").write_text("mine")
    with pytest.raises(ValueError, match="another name"):
        export.export_columns("no run", name, ".")


@pytest.mark.parametrize("name", ["log.csv", "checkpoint_best.pt"])
def test_a_run_keeps_out_of_the_folder_of_another_program(name):
    Path(name).write_text("mine")
    with pytest.raises(ValueError, match=name):
        check_folder(EngineSettings(steps=1), ".", resume=False)


def test_a_configuration_replaces_no_other_file():
    with pytest.raises(ValueError, match="another name"):
        save_config(load_config("detector_small", DetectorConfig), "a.json")


def test_weights_may_be_named_like_their_configuration_which_is_kept():
    state, info = load_weights("start.safetensors", "detector")
    for steps in (40, 80):
        config = {"start": "start.safetensors", "engine": {"steps": steps}}
        info["config"] = config
        Path("mine.json").write_text(json.dumps(config))
        with pytest.warns(UserWarning, match="The configuration is now mine_config_"):
            save_weights("mine.safetensors", state, info)
    save_weights("mine.safetensors", state, info)
    with pytest.raises(ValueError, match="another name"):
        save_config(load_config("detector_small", DetectorConfig), "mine.json")
    assert load_weights("mine.safetensors", "detector")[0].keys() == state.keys()
    kept = [json.loads(path.read_text()) for path in sorted(Path().glob("mine_config_*"))]
    assert [config["engine"]["steps"] for config in kept] == [40, 80]
