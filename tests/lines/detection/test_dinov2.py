"""DINOv2 comes from the cache, a folder or the hub, is checked, and is never silently missed."""

import numpy as np
import pytest

from hyperspy_stereo import Micrograph
from hyperspy_stereo.lines.detection.detector import check_artefacts
from hyperspy_stereo.neural import dinov2

IMAGE = np.random.default_rng(0).normal(100, 3, (64, 64)) - 40 * (np.abs(np.arange(64) - 30) < 2)


@pytest.fixture
def offline(monkeypatch):
    """A computer without a connection, on which the model has never been loaded."""

    def refuse(*_, **__):
        raise OSError("No connection.\nCheck it.")

    monkeypatch.setattr("huggingface_hub.try_to_load_from_cache", lambda *_: None)
    monkeypatch.setattr("huggingface_hub.hf_hub_download", refuse)
    monkeypatch.setattr(dinov2, "_encoders", {})


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    from transformers import Dinov2Model

    folder = tmp_path_factory.mktemp("my_model")
    Dinov2Model.from_pretrained(dinov2.MODEL).save_pretrained(folder)
    return folder


def test_cells_unfold_to_the_maps_that_they_came_from():
    maps = np.arange(3 * 32 * 48).reshape(3, 32, 48)
    cells = dinov2.fold_cells(maps)
    assert cells[:256, 1, 2].tolist() == maps[0, 16:, 32:].ravel().tolist()
    np.testing.assert_array_equal(dinov2.unfold_cells(cells), maps)


@pytest.mark.slow
def test_the_tokens_are_those_of_transformers(monkeypatch):
    import torch
    from transformers import Dinov2Model

    monkeypatch.setattr(dinov2, "working_precision", lambda device: torch.float32)
    tile = torch.randn(1, 1, 48, 80, generator=torch.Generator().manual_seed(0))
    encoder = dinov2.Encoder(dinov2._find_file(None), "cpu")
    tokens = encoder._encode_tile(dinov2.fold_cells(tile[0].numpy()))

    patches = torch.nn.functional.interpolate(tile, (42, 70), mode="bilinear", antialias=True)
    model = Dinov2Model.from_pretrained(dinov2.MODEL)
    with torch.inference_mode():
        states = model(patches.expand(1, 3, -1, -1), output_hidden_states=True).hidden_states
        expected = torch.nn.functional.layer_norm(states[dinov2.N_LAYERS], [dinov2.N_FEATURES])
    np.testing.assert_allclose(tokens.reshape(-1, 15).T, expected[0, 1:], atol=1e-4)


@pytest.mark.parametrize("artefacts", ["dino", "", "no/such/folder", "a\0b", True, 3, ["dinov2"]])
def test_another_value_is_refused(artefacts):
    with pytest.raises(ValueError, match='neither "dinov2" nor a folder'):
        check_artefacts(artefacts)


@pytest.mark.slow
def test_without_a_connection_the_error_names_both_remedies(offline):
    remedies = r'\(No connection.\).* artefacts=FOLDER.* weights="detector-lines-2"'
    with pytest.raises(ValueError, match=remedies):
        Micrograph(IMAGE).detect_dislocations()
    assert Micrograph(IMAGE).detect_dislocations(weights="detector-lines-2").mask().any()


@pytest.mark.slow
def test_the_environment_can_ask_for_the_unet_alone_which_is_recorded(offline, monkeypatch):
    monkeypatch.setenv(dinov2.VARIABLE, "None")
    maps = Micrograph(IMAGE).detect_dislocations()
    assert maps.metadata.Stereo.Detection.weights.name == "detector-lines-2"
    assert "DINOv2" not in maps.measure().methods


@pytest.mark.slow
@pytest.mark.parametrize("source", ["argument", "environment"])
def test_a_folder_loads_in_silence_and_enters_no_result(
    folder, offline, source, monkeypatch, capfd
):
    options = {"artefacts": folder} if source == "argument" else {}
    if source == "environment":
        monkeypatch.setenv(dinov2.VARIABLE, str(folder))
    capfd.readouterr()
    lines = Micrograph(IMAGE).detect_dislocations(show_progressbar=False, **options).measure()
    assert capfd.readouterr() == ("", "")
    assert lines.total_length > 50
    assert "DINOv2" in lines.methods
    assert "my_model" not in str(lines.provenance)


@pytest.mark.slow
def test_the_cache_is_asked_before_the_hub(monkeypatch):
    dinov2.load_encoder()
    monkeypatch.setattr("huggingface_hub.hf_hub_download", None)
    assert dinov2._find_file(None).is_file()


@pytest.mark.slow
def test_a_damaged_file_in_the_cache_is_fetched_again(folder, offline, monkeypatch, tmp_path):
    (cut := tmp_path / dinov2.FILE).write_text("cut short")
    monkeypatch.setattr("huggingface_hub.try_to_load_from_cache", lambda *_: str(cut))
    with pytest.raises(ValueError, match="damaged: delete"):
        dinov2._find_file(None)

    def download(*_, force_download):
        return folder / dinov2.FILE if force_download else cut

    monkeypatch.setattr("huggingface_hub.hf_hub_download", download)
    assert dinov2._find_file(None) == folder / dinov2.FILE


def test_a_missing_a_damaged_and_another_model_are_refused(tmp_path):
    from safetensors.numpy import save_file

    with pytest.raises(ValueError, match="cannot be read"):
        check_artefacts(tmp_path)
    (tmp_path / dinov2.FILE).write_bytes(b"cut short")
    with pytest.raises(ValueError, match="cannot be read"):
        check_artefacts(tmp_path)
    save_file({"weight": np.ones(3, np.float32)}, tmp_path / dinov2.FILE)
    with pytest.raises(ValueError, match="checksum"):
        check_artefacts(tmp_path)


@pytest.mark.slow
def test_the_chain_of_a_scan_needs_no_download(offline, copy_calibrated_scan):
    pair = copy_calibrated_scan().virtual_stereo()
    assert pair.detect_dislocations().reconstruct().n_lines > 0
    assert pair.detect_dislocations(method="unet").mask().any()
