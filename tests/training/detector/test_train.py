import csv
import dataclasses
import json

import numpy as np
import pytest
import torch

from benchmarks.training.commands import main
from benchmarks.training.config import save_config
from benchmarks.training.detector.config import DetectorConfig
from benchmarks.training.detector.train import batches_of, inventory, run
from benchmarks.training.engine import load_state
from benchmarks.training.stored_configs import load_config

ARRAYS = {
    "clean": np.float16,
    "label": np.uint8,
    "disparity": np.float16,
    "line_index": np.int16,
}


def shard(folder, first, count=2, side=96):
    """Straight dark lines on an even background, written as a shard of scenes."""
    rng = np.random.default_rng(first)
    y, x = np.mgrid[:side, :side]
    arrays = {name: np.zeros((count, 2, side, side), kind) for name, kind in ARRAYS.items()}
    arrays["disparity"][:] = np.nan
    arrays["line_index"][:] = -1
    for number in range(count):
        angle, offset = rng.uniform(0, np.pi), rng.uniform(20, side - 20)
        away = np.abs((x - side / 2) * np.cos(angle) + (y - offset) * np.sin(angle))
        arrays["clean"][number] = 0.5 * (1 - 0.6 * np.exp(-((away / 2) ** 2)))
        arrays["label"][number][:, away <= 1.5] = 1
    path = folder / f"shard_{first:07d}"
    path.mkdir(parents=True)
    for name, array in arrays.items():
        np.save(path / f"{name}.npy", array)
    infos = [{"seed": first + number, "renderer": "physical"} for number in range(count)]
    (path / "info.json").write_text(json.dumps(infos))


@pytest.fixture
def data(tmp_path):
    shard(tmp_path / "data" / "physical", 1_000_000)
    return tmp_path / "data"


def small(tmp_path, **changes):
    config = load_config("detector_small", DetectorConfig)
    engine = dataclasses.replace(config.engine, **{"select": "", **changes})
    validation = dataclasses.replace(config.validation, crude=0)
    config = dataclasses.replace(config, engine=engine, validation=validation)
    save_config(config, tmp_path / "small.json")
    return tmp_path / "small.json"


def log(out):
    with (out / "log.csv").open(newline="") as file:
        return list(csv.DictReader(file))


def test_scenes_that_are_gone_are_named(data):
    settings = load_config("detector_small", DetectorConfig).data
    scenes = inventory(data, settings)
    scenes["physical"]["seeds"] = [[1_000_000, 1_000_002]]
    with pytest.raises(ValueError, match=r"lacks 1 of the 3 scenes.*--first 1000002 --count 1"):
        batches_of(data, settings, 0, scenes)


@pytest.mark.slow
def test_a_tiny_training_lowers_the_loss(tmp_path, data):
    settings = {"steps": 40, "learning_rate": 0.02, "validate_every": 40, "log_every": 5}
    run(small(tmp_path, **settings), tmp_path / "run", data=data)
    rows = log(tmp_path / "run")
    assert float(rows[-1]["line_bce"]) < 0.7 * float(rows[0]["line_bce"])
    assert json.loads((tmp_path / "run" / "data.json").read_text()) == {
        "physical": {
            "renderer": "physical",
            "share": 1.0,
            "count": 2,
            "seeds": [[1_000_000, 1_000_001]],
        }
    }


def test_the_command_validates_with_the_crude_scenes_and_refuses_a_used_folder(
    tmp_path, data, capsys
):
    command = ["detector", "--config", "detector_small", "--data", str(data)]
    command += ["--out", str(tmp_path / "run")]
    assert main(command) == 0
    last = log(tmp_path / "run")[-1]
    assert 0 <= float(last["crude_f1"]) <= 1 and "watch_f1" not in last
    _, info = load_state(tmp_path / "run" / "best.safetensors")
    assert "crude_f1" in info["scores"]
    assert main(command) == 2
    assert "--resume" in capsys.readouterr().err


def test_a_resumed_run_keeps_the_scenes_it_began_with(tmp_path, data):
    whole, parts = tmp_path / "whole", tmp_path / "parts"
    run(small(tmp_path, steps=6), whole, data=data)
    result = run(small(tmp_path, steps=6, minutes=1e-9), parts, data=data)
    assert result.reason == "time"
    shard(data / "physical", 1_000_100)
    assert run(small(tmp_path, steps=6), parts, resume=True, data=data).step == 6
    name = "snapshots/step_000006.safetensors"
    one, other = load_state(whole / name)[0], load_state(parts / name)[0]
    assert all(torch.equal(one[key], other[key]) for key in one)


def test_a_run_resumes_with_its_own_configuration_and_no_other(tmp_path, data, capsys):
    out = tmp_path / "run"
    run(small(tmp_path, steps=2, minutes=1e-9, log_every=1), out, data=data)
    command = ["detector", "--data", str(data), "--out", str(out), "--resume"]
    before = (out / "config.json").read_text()
    config = json.loads(before)
    for part, name, value in (("data", "batch", 3), ("model", "widths", [4, 4])):
        other = config | {part: config[part] | {name: value}}
        (tmp_path / "other.json").write_text(json.dumps(other))
        assert main([*command, "--config", str(tmp_path / "other.json")]) == 2
        assert f"{part}.{name} is" in capsys.readouterr().err
        assert (out / "config.json").read_text() == before
    assert main(command) == 0
    assert log(out)[-1]["step"] == "2"
    assert main([*command[:-2], str(tmp_path / "none"), "--resume"]) == 2
    assert "there is no training in" in capsys.readouterr().err


def test_missing_data_say_how_to_draw_some(tmp_path, capsys):
    command = ["detector", "--config", "detector_small", "--data", str(tmp_path)]
    assert main([*command, "--out", str(tmp_path / "run")]) == 2
    assert "training shards --help" in capsys.readouterr().err
    assert not (tmp_path / "run").exists()


def test_a_file_where_a_folder_is_needed_is_reported(tmp_path, data, capsys):
    file = small(tmp_path, steps=1)
    assert main(["detector", "--config", str(file), "--data", str(data), "--out", str(file)]) == 2
    assert "small.json is a file" in capsys.readouterr().err
    shards = ["shards", "--renderer", "physical", "--first", "1000000", "--out", str(file)]
    assert main([*shards, "--count", "1"]) == 2
    assert "small.json" in capsys.readouterr().err
    with pytest.raises(SystemExit):
        main([*shards, "--count", "-1"])
    assert "not a whole number above 0" in capsys.readouterr().err


def test_an_annotated_picture_is_only_watched(tmp_path, data):
    from skimage.io import imsave

    picture = np.random.default_rng(0).integers(0, 255, (50, 70)).astype(np.uint8)
    imsave(tmp_path / "left.png", picture, check_contrast=False)
    imsave(tmp_path / "left_mask.png", 255 * (picture > 200).astype(np.uint8), check_contrast=False)
    run(small(tmp_path, steps=1), tmp_path / "run", data=data, watch=tmp_path)
    assert 0 <= float(log(tmp_path / "run")[-1]["watch_f1"]) <= 1
    with pytest.raises(ValueError, match=r"has no left\.png"):
        run(small(tmp_path, steps=1), tmp_path / "two", data=data, watch=tmp_path / "none")


def starting_with(tmp_path, start, **changes):
    config = load_config(small(tmp_path, **changes), DetectorConfig)
    save_config(dataclasses.replace(config, start=str(start)), tmp_path / "started.json")
    return tmp_path / "started.json"


def test_a_run_can_begin_with_the_weights_of_another(tmp_path, data):
    run(small(tmp_path, steps=4), tmp_path / "first", data=data)
    snapshot = tmp_path / "first" / "snapshots" / "step_000004.safetensors"
    later = starting_with(tmp_path, snapshot, steps=1, learning_rate=1e-9)
    run(later, tmp_path / "second", data=data)
    before, _ = load_state(snapshot)
    after, _ = load_state(tmp_path / "second" / "snapshots" / "step_000001.safetensors")
    # not the first's random start, which the two share by their seed
    learned = [name for name in before if name.endswith("weight")]
    assert all(torch.allclose(before[name], after[name]) for name in learned)


@pytest.mark.parametrize(
    ("start", "message"),
    [("detector-lines-2", r"do not fit model\.widths"), ("nothing.safetensors", "nothing")],
)
def test_weights_that_cannot_start_a_run_are_refused(tmp_path, data, start, message):
    with pytest.raises(ValueError, match=message):
        run(starting_with(tmp_path, start, steps=1), tmp_path / "run", data=data)
    assert not (tmp_path / "run" / "config.json").exists()
