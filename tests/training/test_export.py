import dataclasses
import json

import numpy as np
import pytest

from benchmarks.training import export
from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.engine import save_state
from benchmarks.training.matcher.train import MatcherConfig
from hyperspy_stereo.lines.matching.appearance import describe, descriptor_network


def test_a_descriptor_comes_with_its_card(tmp_path):
    run = tmp_path / "run"
    config = MatcherConfig(EngineSettings(steps=5), ("a",), (1.0,), widths=(4, 4, 4), channels=6)
    save_config(config, run / "config.json")
    model = descriptor_network(config.widths, config.channels)
    scores = {"valid_right": 0.5, "undetermined": float("nan")}
    save_state(run / "best.safetensors", model.state_dict(), step=5, scores=scores)
    (run / "checkpoint.json").write_text(json.dumps({"step": 5, "seconds": 61.0}))
    path = export.export_descriptor(run, "mine", tmp_path / "weights")
    assert describe(np.eye(32), path).shape == (6, 32, 32)
    card = path.with_suffix(".md").read_text()
    assert "| valid_right | 0.500 |" in card and "$" not in card and "undetermined" not in card
    save_config(dataclasses.replace(config, channels=8), run / "config.json")
    with pytest.raises(ValueError, match="do not fit the network"):
        export.export_descriptor(run, "mine", tmp_path / "weights")
