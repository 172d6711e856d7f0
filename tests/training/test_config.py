import json

import pytest

from benchmarks.training.config import EngineSettings, config_from, save_config
from benchmarks.training.detector.train import DetectorConfig
from benchmarks.training.stored_configs import CONFIGS, load_config


@pytest.mark.parametrize("name", ["detector", "detector_small"])
def test_the_committed_configurations_are_valid(name):
    config = load_config(name, DetectorConfig)
    assert config.engine.steps > 1


def test_a_configuration_comes_back_from_its_file(tmp_path):
    config = load_config("detector_small", DetectorConfig)
    save_config(config, tmp_path / "config.json")
    assert load_config(tmp_path / "config.json", DetectorConfig) == config


def test_every_value_is_written_out(tmp_path):
    save_config(EngineSettings(steps=3), tmp_path / "config.json")
    written = json.loads((tmp_path / "config.json").read_text())
    assert written["ema"] == 0.997
    assert written == vars(EngineSettings(steps=3))


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"engine": {"steps": 1, "learning_rat": 1}}, "did you mean learning_rate"),
        ({"engine": {"steps": 1}, "colour": 1}, "unknown key 'colour': known are engine"),
        ({}, "lacks engine"),
        ({"engine": {}}, "engine lacks steps"),
        ({"engine": {"steps": 1.5}}, r"engine\.steps is 1\.5, but must be of type int"),
        ({"engine": {"steps": True}}, "must be of type int"),
        ({"engine": {"steps": 1, "bf16": 1}}, "must be of type bool"),
        ({"engine": {"steps": 0}}, r"engine\.steps is 0"),
        ({"engine": {"steps": 1, "ema": 1.0}}, r"engine\.ema is 1\.0"),
        ({"engine": 3}, "engine is 3, but must be an object"),
        ({"engine": {"steps": 1}, "widths": [8, "9", 8, 8]}, "widths is '9'"),
        ({"engine": {"steps": 1}, "side": 250}, "multiple of 16"),
        ({"engine": {"steps": 1}, "painted": 0}, "painted is 0"),
    ],
)
def test_what_does_not_fit_is_named(values, message):
    with pytest.raises(ValueError, match=message):
        config_from(values, DetectorConfig)


def test_null_stands_for_no_limit():
    assert config_from({"steps": 1, "minutes": None}, EngineSettings).minutes is None
    assert config_from({"steps": 1, "minutes": 2}, EngineSettings).minutes == 2.0


def test_a_missing_file_names_the_committed_ones():
    with pytest.raises(ValueError, match=r"one of .*detector, .*detector_small"):
        load_config("detectr", DetectorConfig)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_byte_order_marks_are_read(tmp_path, encoding):
    text = (CONFIGS / "detector.json").read_text("utf-8")
    (tmp_path / "mine.json").write_text(text, encoding=encoding)
    same = load_config("detector", DetectorConfig)
    assert load_config(tmp_path / "mine.json", DetectorConfig) == same


def test_a_file_that_is_not_json_is_refused(tmp_path):
    (tmp_path / "a.json").write_text("{")
    with pytest.raises(ValueError, match="not JSON"):
        load_config(tmp_path / "a.json", DetectorConfig)


def test_the_folder_of_configurations_holds_only_json():
    assert all(path.suffix == ".json" for path in CONFIGS.rglob("*.*"))


def test_a_folder_without_a_training_is_named(tmp_path):
    with pytest.raises(ValueError, match=f"no training in {tmp_path}"):
        load_config(tmp_path / "config.json", DetectorConfig)
