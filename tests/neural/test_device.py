"""Where the network of a scan runs."""

import pytest

from hyperspy_stereo.neural import device
from hyperspy_stereo.signals.steps.core_networks import DEFAULT_WEIGHTS, load_network


def test_only_3d_convolutions_are_refused_on_apples_device(monkeypatch):
    monkeypatch.setattr(device, "checked_device", str)  # as if torch had it
    assert device.device_for_volumes("mps") == "mps"
    default, _ = load_network(DEFAULT_WEIGHTS, "cpu")
    device.check_3d_convolutions(default, "mps")
    with pytest.raises(ValueError, match="3D convolutions"):
        load_network("light-field-2", "mps:0")


def test_workers_take_the_cards_in_turn(monkeypatch):
    monkeypatch.setattr("torch.cuda.is_available", lambda: True)
    monkeypatch.setattr("torch.cuda.device_count", lambda: 2)
    assert device.device_for_volumes(None) == "cuda"
    monkeypatch.setattr(device, "worker_number", iter(range(3)).__next__)
    assert [device.device_for_volumes(None) for _ in range(3)] == ["cuda:0", "cuda:1", "cuda:0"]
