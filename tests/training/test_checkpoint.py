"""What a run leaves to resume from."""

import dataclasses
import json

import pytest
import torch

from benchmarks.training.config import EngineSettings
from benchmarks.training.engine import load_state, save_state, train

SETTINGS = EngineSettings(steps=10, minutes=1e-9)


def run(out, settings=SETTINGS, width=3, resume=False):
    """One step of a run, or another one."""
    torch.manual_seed(0)
    model = torch.nn.Conv2d(2, width, 3)
    return train(
        model,
        lambda step: {"x": torch.randn(1, 2, 5, 5)},
        lambda network, batch: {"loss": network(batch["x"]).square().sum()},
        settings,
        out,
        resume=resume,
    )


def test_a_state_and_what_its_header_says_come_back(tmp_path):
    state = {"a": torch.randn(2, 3, 4, 5).contiguous(memory_format=torch.channels_last)}
    save_state(tmp_path / "a.safetensors", state, step=4, scores={"f1": 0.5})
    found, info = load_state(tmp_path / "a.safetensors")
    assert torch.equal(found["a"], state["a"])
    assert info == {"step": 4, "scores": {"f1": 0.5}}
    with pytest.raises(ValueError, match="there is no file"):
        load_state(tmp_path / "none.safetensors")


def test_only_the_newest_tensors_are_kept(tmp_path):
    run(tmp_path)
    (tmp_path / "checkpoint_000002.safetensors.part").write_bytes(b"half")  # killed while it saved
    assert run(tmp_path, resume=True).step == 2
    assert [path.name for path in tmp_path.glob("checkpoint_*")] == [
        "checkpoint_000002.safetensors"
    ]
    assert json.loads((tmp_path / "checkpoint.json").read_text())["settings"]["ema"] == 0.997


def test_other_settings_are_refused_but_limits_may_change(tmp_path):
    run(tmp_path)
    free = dataclasses.replace(SETTINGS, minutes=1e-8, checkpoint_seconds=1.0)
    assert run(tmp_path, free, resume=True).step == 2
    with pytest.raises(ValueError, match=r"engine\.ema is 0\.5, but the run .* began with 0\.997"):
        run(tmp_path, dataclasses.replace(SETTINGS, ema=0.5), resume=True)


def test_another_network_is_refused(tmp_path):
    run(tmp_path)
    with pytest.raises(ValueError, match="another network"):
        run(tmp_path, width=4, resume=True)


def test_nothing_to_resume_is_reported(tmp_path):
    with pytest.raises(ValueError, match="without --resume"):
        run(tmp_path, resume=True)
