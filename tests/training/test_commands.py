from hyperspy_stereo.training import __main__ as command


def test_tables_need_the_sources(tmp_path, monkeypatch, capsys):
    installed = tmp_path / "hyperspy_stereo" / "training" / "__main__.py"
    monkeypatch.setattr(command, "__file__", str(installed))
    assert command.main(["evaluate", "detection"]) == 2
    assert "in a checkout of the sources" in capsys.readouterr().err
