"""The classifier that proposes which pieces of line are artefacts."""

import logging
import sys

import numpy as np
import pytest

from hyperspy_stereo import Micrograph
from hyperspy_stereo.datasets.boundary_image import paint_boundary_image
from hyperspy_stereo.lines.detection.marks import dinov2
from hyperspy_stereo.lines.detection.marks.likeness import Appearances
from hyperspy_stereo.lines.detection.pieces import Pieces


@pytest.fixture(scope="module")
def model():
    pytest.importorskip("transformers")
    hub = pytest.importorskip("huggingface_hub")
    try:
        for name in ("config.json", "model.safetensors"):
            hub.hf_hub_download(dinov2.MODEL, name)
    except OSError as error:
        pytest.skip(f"{dinov2.MODEL} cannot be fetched: {error}")
    return dinov2.check_artefacts("dinov2")


def make_pieces(paths, doubts):
    return Pieces(paths, np.arange(len(paths)), np.zeros(len(paths), np.uint8), np.array(doubts))


def test_the_shipped_classifier_has_a_weight_for_each_feature():
    classifier = dinov2.load_classifier()
    assert classifier.weights.shape == (dinov2.N_FEATURES,)
    assert np.isfinite(classifier.weights).all()
    assert classifier.weights.any()
    assert "model-labelled" in dinov2.CLASSIFIER_FILE.with_suffix(".md").read_text("utf-8")


@pytest.mark.parametrize("artefacts", ["dino", "", "no/such/folder", "a\0b", True, 3, ["dinov2"]])
def test_another_value_is_refused(artefacts):
    with pytest.raises(ValueError, match='neither "dinov2" nor a folder'):
        dinov2.check_artefacts(artefacts)


@pytest.mark.parametrize("doubts", [[], [1.0]])
def test_no_model_is_needed_without_a_counted_piece(doubts):
    pieces = make_pieces([np.array([[1.0, 1.0], [9.0, 9.0]])] * len(doubts), doubts)
    is_artefact = dinov2.find_artefact_pieces(np.ones((32, 32)), pieces, 1.0, "unused", None)
    assert is_artefact.dtype == bool
    assert is_artefact.tolist() == [False] * len(doubts)


def test_log_odds_are_averaged_by_length_among_pieces_that_look_alike(monkeypatch):
    monkeypatch.setattr(dinov2, "PIECES_PER_BLOCK", 2)
    looks = np.array([[1.0], [-1.0], [1.0], [-1.0], [1.0]])
    appearances = Appearances(looks, np.tile([1.0, 0.0], (5, 1)))
    features = np.array([[3.0], [-1.0], [0.0], [-3.0], [0.0]])
    lengths = np.array([20.0, 10.0, 10.0, 10.0, 10.0])
    classifier = dinov2.Classifier(np.array([2.0]), 1.0)
    log_odds = dinov2.predict_log_odds(classifier, features, appearances, lengths)
    np.testing.assert_allclose(log_odds, [4, -3, 4, -3, 4], atol=1e-3)


@pytest.mark.slow
def test_a_missing_package_names_the_extra(monkeypatch, tmp_path):
    monkeypatch.setitem(sys.modules, "transformers", None)
    with pytest.raises(ImportError, match=r'pip install "hyperspy_stereo\[dinov2\]"'):
        dinov2.check_artefacts(tmp_path)


@pytest.mark.slow
def test_a_folder_without_the_model_says_what_to_do(tmp_path):
    transformers = pytest.importorskip("transformers")
    with pytest.raises(ValueError, match=r"from the folder .* artefacts=FOLDER"):
        dinov2.check_artefacts(tmp_path)

    config = transformers.Dinov2Config(hidden_size=12, num_hidden_layers=1, num_attention_heads=1)
    transformers.Dinov2Model(config).save_pretrained(tmp_path)
    with pytest.raises(ValueError, match="another model"):
        dinov2.check_artefacts(tmp_path)

    (tmp_path / "model.safetensors").write_bytes(b"cut short")
    with pytest.raises(ValueError, match="artefacts=FOLDER"):
        dinov2.check_artefacts(tmp_path)


@pytest.mark.slow
def test_a_missing_connection_says_what_to_do(monkeypatch):
    transformers = pytest.importorskip("transformers")

    def fail(*arguments, **options):
        raise OSError("No connection.\nCheck it.")

    monkeypatch.setattr(transformers.Dinov2Model, "from_pretrained", fail)
    dinov2._load_network.cache_clear()
    with pytest.raises(ValueError, match=r"Hugging Face \(No connection.\).* artefacts=FOLDER"):
        dinov2.check_artefacts("dinov2")


@pytest.mark.slow
def test_a_folder_with_the_model_loads_in_silence(model, tmp_path, capfd):
    from transformers import Dinov2Model
    from transformers.utils.logging import is_progress_bar_enabled

    Dinov2Model.from_pretrained(model).save_pretrained(tmp_path)
    settings = logging.getLogger("transformers").level, is_progress_bar_enabled()
    capfd.readouterr()
    assert dinov2.check_artefacts(tmp_path) == str(tmp_path.resolve())
    assert capfd.readouterr() == ("", "")
    assert (logging.getLogger("transformers").level, is_progress_bar_enabled()) == settings


@pytest.mark.slow
def test_the_real_model_tells_a_grain_boundary_from_dislocations(model):
    rng = np.random.default_rng(0)
    y, x = np.indices((224, 224))
    image = np.where(x > 170, 0.6, 1.0) * (1 - 0.5 * np.exp(-0.5 * ((x - 170) / 2.5) ** 2))
    boundary = [np.column_stack([np.full(30, 170.0), top + np.arange(30)]) for top in (40, 90, 140)]
    angles = np.linspace(0, 2, 60)
    arcs = [
        np.column_stack([left + 30 * np.cos(angles + start), top + 30 * np.sin(angles + start)])
        for left, top, start in [(50, 40, 0), (90, 120, 2), (60, 190, 4)]
    ]
    for arc in arcs:
        distance = np.hypot(x[..., None] - arc[:, 0], y[..., None] - arc[:, 1]).min(axis=-1)
        image *= 1 - 0.5 * np.exp(-0.5 * (distance / 1.6) ** 2)
    image += rng.normal(0, 0.03, image.shape)

    pieces = make_pieces([*boundary, *arcs], [1.0, -1.0, -1.0, -1.0, -1.0, -1.0])
    is_artefact = dinov2.find_artefact_pieces(image.astype(np.float32), pieces, 1.0, model, None)
    assert is_artefact.tolist() == [False, True, True, False, False, False]  # the first is removed


@pytest.mark.slow
def test_the_detection_removes_the_fringes_of_a_boundary_and_names_the_cause(model):
    image = Micrograph(paint_boundary_image()[:320, 150:], pixel_size=1)
    lines = image.detect_dislocations(artefacts="dinov2").measure()
    assert lines.total_length > 400
    assert lines.removed_length > 700  # of three fringes that are 330 px long
    assert "artefact by DINOv2" in lines.removed_causes
    assert "DINOv2" in lines.methods
