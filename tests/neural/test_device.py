"""Where a 3D network runs."""

import pytest

from hyperspy_stereo.neural import device


def test_a_device_that_computes_volumes_wrongly_is_refused():
    with pytest.raises(ValueError, match="3D convolutions"):
        device.device_for_volumes("mps")
    assert device.device_for_volumes("cpu") == "cpu"


def test_workers_take_the_cards_in_turn(monkeypatch):
    monkeypatch.setattr("torch.cuda.is_available", lambda: True)
    monkeypatch.setattr("torch.cuda.device_count", lambda: 2)
    assert device.device_for_volumes(None) == "cuda"
    monkeypatch.setattr(device, "worker_number", iter(range(3)).__next__)
    assert [device.device_for_volumes(None) for _ in range(3)] == ["cuda:0", "cuda:1", "cuda:0"]
