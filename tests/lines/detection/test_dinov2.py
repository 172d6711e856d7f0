"""Only adapted weights of earlier releases need DINOv2, and they say so where it is missing."""

import numpy as np
import pytest

from benchmarks.detection.own_foils import add_noise, paint_foil
from hyperspy_stereo import Micrograph
from hyperspy_stereo.lines.detection import detector
from hyperspy_stereo.neural import dinov2
from hyperspy_stereo.neural.tiles import fold_cells


@pytest.fixture
def offline(monkeypatch):
    """A computer without a connection, on which no network has been loaded."""

    def refuse(*_, **__):
        raise OSError("No connection.\nCheck it.")

    monkeypatch.setattr("huggingface_hub.hf_hub_download", refuse)
    dinov2.load_encoder.cache_clear()
    detector._built.cache_clear()


def test_the_default_detector_needs_no_download(offline):
    assert (
        Micrograph(add_noise(paint_foil(0, 96)[0], np.random.default_rng(0)))
        .detect_dislocations()
        .mask()
        .any()
    )


def test_a_missing_model_names_its_remedies(offline):
    with pytest.raises(ValueError, match=r"\(No connection.\). Repeat adapt.*STEREO_DINOV2"):
        dinov2.load_encoder("cpu")


@pytest.mark.slow
def test_the_tokens_of_a_copied_folder_are_those_of_transformers(request, monkeypatch, tmp_path):
    import torch
    from transformers import Dinov2Model

    model = Dinov2Model.from_pretrained(dinov2.MODEL)
    model.save_pretrained(tmp_path)
    request.getfixturevalue("offline")
    monkeypatch.setenv(dinov2.VARIABLE, str(tmp_path))
    tile = torch.randn(1, 1, 48, 80, generator=torch.Generator().manual_seed(0))
    tokens = dinov2.load_encoder("cpu")._encode_tile(fold_cells(tile[0].numpy(), dinov2.CELL_PX))

    patches = torch.nn.functional.interpolate(tile, (42, 70), mode="bilinear", antialias=True)
    with torch.inference_mode():
        states = model(patches.expand(1, 3, -1, -1), output_hidden_states=True).hidden_states
        expected = torch.nn.functional.layer_norm(states[dinov2.N_LAYERS], [dinov2.N_FEATURES])
    np.testing.assert_allclose(tokens.reshape(-1, 15).T, expected[0, 1:], atol=1e-4)
