"""A kept start of a joint fit is used in place of the steps before the fit."""

from pathlib import Path

from benchmarks.scans import series
from hyperspy_stereo.series.scans import joining


def test_only_the_joint_fit_is_repeated_and_each_half_has_its_own_starts(tmp_path, monkeypatch):
    traced = []

    def reconstructed(paths, with_hints):
        traced.append(paths[0].parent.name)
        fit = joining.fit_jointly(traced[-1], "places")
        return joining.as_network(fit, "calibration"), [], []

    def network_of(half):
        return series.network_of([Path(half, "bcc_0_a.json")], False, tmp_path)

    monkeypatch.setattr(series, "reconstructed", reconstructed)
    monkeypatch.setattr(joining, "as_network", lambda *arguments: arguments)
    monkeypatch.setattr(joining, "fit_jointly", lambda members, _: f"old fit of {members}")
    assert network_of("frozen") == ("old fit of frozen", "calibration")

    monkeypatch.setattr(joining, "fit_jointly", lambda members, _: f"new fit of {members}")
    assert network_of("frozen") == ("new fit of frozen", "calibration")
    assert network_of("development") == ("new fit of development", "calibration")
    assert traced == ["frozen", "development"]
