"""Nothing replaces an input or a file of another kind, and refusals come before the work."""

import json
from itertools import permutations
from pathlib import Path

import h5py
import hyperspy.api as hs
import numpy as np
import pytest
import torch
from PIL import Image

from hyperspy_stereo import Diffraction4DStereo, Micrograph, ParticleCloud, load, topology
from hyperspy_stereo.files import kinds
from hyperspy_stereo.plotting.film import film
from hyperspy_stereo.simulation.files import write_mib
from hyperspy_stereo.weights import save_weights

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
COUNTS = np.random.default_rng(0).integers(10, 99, (6, 8, 10, 10)).astype("u2")
GREY = np.random.default_rng(0).integers(0, 255, (20, 20), "u1")


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def cloud():
    points = np.random.default_rng(0).uniform(0, 50, (60, 3))
    return ParticleCloud(points, units="nm", image_shape=(50, 50))


def files():
    return {path: path.read_bytes() for path in Path().rglob("*") if path.is_file()}


def assert_refused(save, *arguments, match="another name", **options):
    before = files()
    with pytest.raises(ValueError, match=match):
        save(*arguments, **options)
    assert files() == before


def weights(path, kind="detector"):
    info = {"name": "mine", "version": "1", "kind": kind, "architecture": {}}
    return save_weights(path, {"a": torch.ones(3)}, info)


def test_lines_do_not_replace_the_scan_that_they_are_named_after(network):
    np.savez("grain.npz", counts=COUNTS, metadata="300 kV")
    assert_refused(network.save, "grain.npz")


@pytest.mark.usefixtures("reports_without_figures")
def test_each_writer_replaces_its_own_files_and_no_others(network, cloud):
    view = network.plot(show=False)
    writers = {
        ".csv": [network.save, cloud.save, cloud.radial_distribution().save],
        ".vtp": [network.save, cloud.save],
        ".html": [network.report, view.save_html],
        ".npz": [network.save],
        ".ca": [network.save],
        ".xyz": [cloud.save],
        ".json": [lambda path: topology.save_weights(topology.shipped_weights(), path)],
    }
    for suffix, saves in writers.items():
        path = Path(f"result{suffix}")
        for save in saves:
            path.write_text("x,y,z\n1,2,3\n")
            assert_refused(save, path)
            path.write_text("")  # as `tempfile` leaves it
            assert save(save(path)).stat().st_size > 0
        for first, second in permutations(saves, 2):
            path.unlink()
            assert_refused(second, first(path))


def test_files_of_releases_are_recognised():
    released = Path(__file__).parents[1] / "released" / "data"
    for pattern, kind in (("network*", kinds.LINES), ("cloud*", kinds.PARTICLES)):
        paths = list(released.glob(f"*/{pattern}"))
        assert paths
        assert [path for path in paths if not kind.is_in(path)] == []


@pytest.mark.parametrize("mode", ["L", "RGB"])
def test_drawings_do_not_replace_micrographs(network, mode):
    view = network.plot(show=False)
    for name in ("left.png", "left.gif", "frame_001.png"):
        Image.fromarray(GREY).convert(mode).save(name)
    assert_refused(view.save_png, "left.png")
    assert_refused(view.save_turntable, "left.gif")
    assert_refused(view.save_turntable, ".")
    assert_refused(film, [lambda ax: None], "left.gif", 1)


def test_a_grey_animation_replaces_an_earlier_one():
    drawings = [lambda ax: ax.imshow(GREY, cmap="gray")]
    assert film(drawings, film(drawings, "a.gif", 1), 1).exists()


def test_weights_replace_only_weights_of_their_kind():
    Path("settings.json").write_text(json.dumps({"kind": "detector"}))
    Path("snapshot.safetensors").write_text("of a training")
    weights("cores.safetensors", "light_field")
    for name in ("settings", "snapshot", "cores"):
        assert_refused(weights, f"{name}.safetensors")
    weights(weights("new/mine.safetensors")).unlink()
    assert weights("new/mine.safetensors").exists()


def test_a_second_file_of_a_format_replaces_no_other():
    Path("scan.raw").write_text("frames of an EMPAD")
    assert_refused(Micrograph(GREY).save, "scan.rpl", overwrite=True)
    Path("scan.hdr").write_text("ENVI")
    assert_refused(write_mib, "scan.mib", COUNTS, (6, 8))


@pytest.mark.parametrize("name", ["scan.hspy", "scan.zspy"])
def test_images_do_not_replace_a_scan(name):
    Diffraction4DStereo(COUNTS).save(name)
    scan = load(name)
    assert_refused(Micrograph(GREY).save, name, overwrite=True)
    assert_refused(scan.inav[0, 0].save, name, overwrite=True)
    np.testing.assert_array_equal(scan.data, COUNTS)


def test_a_store_does_not_replace_a_folder_of_other_files():
    Path("day.zspy").mkdir()
    Path("day.zspy/notes.txt").write_text("grain 3")
    assert_refused(Micrograph(GREY).save, "day.zspy", overwrite=True)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["scan.zspy", "scan.npy"])
@pytest.mark.parametrize("change", [lambda s: s * 2, lambda s: s.inav[::-1], lambda s: s.isig[2:]])
def test_changed_lazy_data_do_not_replace_their_source(name, change):
    Diffraction4DStereo(COUNTS).save(name)
    changed = change(load(name))
    assert_refused(changed.save, name, overwrite=True, match="reads from")
    changed.save("copy.zspy")
    for path, options in ((Path(name).absolute(), {}), (name, {"close_file": False})):
        assert_refused(changed.save, path, overwrite=True, match="reads from", **options)
    changed.compute()
    changed.save(name, overwrite=True)
    np.testing.assert_array_equal(load(name).data, change(Diffraction4DStereo(COUNTS)).data)


@pytest.mark.parametrize("name", ["scan.hspy", "scan.zspy"])
def test_a_lazy_scan_saves_new_metadata_to_its_own_file(name):
    original = Diffraction4DStereo(COUNTS)
    original.metadata.set_item("Sample.map", GREY)
    original.save(name)
    scan = load(name)
    scan.metadata.General.title = "grain 3"
    for chunks in ((2, 2, 10, 10), (3, 4, 5, 5)):
        scan.save(name, overwrite=True, chunks=chunks)
    for each in (scan, hs.load(name)):
        np.testing.assert_array_equal(each.data, COUNTS)
        np.testing.assert_array_equal(each.metadata.Sample.map, GREY)
        assert each.metadata.General.title == "grain 3"


@pytest.mark.parametrize("lazy", [False, True])
def test_a_scan_does_not_replace_the_plain_hdf5_file_that_it_comes_from(tmp_path, lazy):
    with h5py.File(tmp_path / "scan.h5", "w") as file:
        file.create_dataset("counts", data=np.ones((4, 4, 8, 8)), chunks=(2, 2, 8, 8))
    doubled = load(tmp_path / "scan.h5", lazy=lazy) * 2
    with pytest.raises(ValueError, match="recording of another program"):
        doubled.save(tmp_path / "scan.h5", overwrite=True, file_format="HSPY")
    with h5py.File(tmp_path / "scan.h5") as file:
        assert list(file) == ["counts"]
