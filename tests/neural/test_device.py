"""Where the network of a scan runs."""

from hyperspy_stereo.neural import device


def test_apples_device_is_taken(monkeypatch):
    monkeypatch.setattr(device, "checked_device", str)  # as if torch had it
    assert device.device_for_volumes("mps") == "mps"


def test_workers_take_the_cards_in_turn(monkeypatch):
    monkeypatch.setattr("torch.cuda.is_available", lambda: True)
    monkeypatch.setattr("torch.cuda.device_count", lambda: 2)
    assert device.device_for_volumes(None) == "cuda"
    monkeypatch.setattr(device, "worker_number", iter(range(3)).__next__)
    assert [device.device_for_volumes(None) for _ in range(3)] == ["cuda:0", "cuda:1", "cuda:0"]
