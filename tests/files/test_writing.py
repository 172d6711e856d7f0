"""A save that fails leaves what was there."""

import re
import sys
from pathlib import Path

import hyperspy.api as hs
import numpy as np
import pytest

import hyperspy_stereo
from hyperspy_stereo import StereoPair, load
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.files.writing import replacing, write_file
from hyperspy_stereo.simulation.files import write_mib

WRITES = re.compile(
    r"\.write_(text|bytes)\(|\.open\(\"[wa]|np\.save\w*\(|\.savefig\(|save_file\(|\.to_csv\(\w+[,)]"
)


def test_an_error_leaves_the_old_file_and_nothing_else(tmp_path):
    path = write_file(tmp_path / "a.txt", "old")
    with pytest.raises(OSError, match="full"), replacing(path) as temporary:
        temporary.write_text("ne")
        raise OSError("full")
    assert [file.read_text() for file in tmp_path.iterdir()] == ["old"]


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no modes, and restricts links")
def test_permissions_and_links_stay(tmp_path):
    path = write_file(tmp_path / "a.txt", "old")
    path.chmod(0o640)
    (tmp_path / "link.txt").symlink_to(path)
    write_file(tmp_path / "link.txt", "new")
    assert (path.read_text(), path.stat().st_mode & 0o777) == ("new", 0o640)


def test_every_module_that_writes_does_so_through_one_function():
    package = Path(hyperspy_stereo.__file__).parent
    others = []
    for path in package.rglob("*.py"):
        lines = path.read_text(encoding="utf-8").splitlines()
        for number, line in enumerate(lines):
            is_safe = re.search(r"replacing\(|buffer|>>>", "".join(lines[number - 2 : number + 1]))
            if WRITES.search(line) and not is_safe:
                others.append(path.relative_to(package).as_posix())
    assert set(others) == {
        "simulation/files.py",  # whose caller hands it a temporary path
        "plotting/style.py",  # the savefig() of matplotlib, which a user calls
    }


def test_refused_frames_leave_an_acquisition_whole(tmp_path):
    path = write_mib(tmp_path / "a.mib", np.ones((2, 3, 8, 8), int), (2, 3))
    with pytest.raises(ValueError, match="frames were given"):
        write_mib(path, np.zeros((2, 2, 8, 8), int), (2, 3))
    assert load(path, lazy=False).data.sum() == 6 * 64


@pytest.mark.parametrize("suffix", [".hspy", ".zspy", ".nxs"])
def test_a_signal_that_fails_to_compute_leaves_its_file(tmp_path, suffix):
    def fail(block):
        raise RuntimeError("unplugged")

    pair, path = stereo_pair(), tmp_path / f"a{suffix}"
    pair.save(path)
    broken = pair.as_lazy()
    broken.data = broken.data.map_blocks(fail, meta=broken.data._meta)
    with pytest.raises(RuntimeError, match="unplugged"):
        broken.save(path, overwrite=True)
    (pair * 2).save(path, overwrite=False)
    np.testing.assert_array_equal(load(path, lazy=False).data, pair.data)
    (pair * 2).save(path, overwrite=True)
    np.testing.assert_array_equal(load(path, lazy=False).data, 2 * pair.data)
    assert list(tmp_path.iterdir()) == [path] == [pair.tmp_parameters.folder / path.name]


@pytest.mark.slow
@pytest.mark.parametrize("suffix", [".hspy", ".nxs"])
@pytest.mark.parametrize("lazy", [False, True])
def test_a_saved_map_reconstructs_as_before(tmp_path, suffix, lazy):
    maps = stereo_pair().isig[:128, 20:148].detect_dislocations("ridge")
    maps.save(tmp_path / f"a{suffix}")
    back = load(tmp_path / f"a{suffix}", lazy=lazy)
    np.testing.assert_allclose(back.reconstruct().points, maps.reconstruct().points)


def test_nexus_is_read_without_this_package(tmp_path):
    pair = stereo_pair()
    pair.save(tmp_path / "a.nxs")
    plain = hs.load(tmp_path / "a.nxs", nxdata_only=True)
    np.testing.assert_array_equal(plain.metadata.Stereo.incidence, pair.incidence)
    assert plain.axes_manager.signal_axes[0].units == "nm"


def test_a_series_of_pairs_is_not_taken_for_a_scan(tmp_path):
    series = StereoPair.from_images(*np.random.default_rng(0).random((2, 3, 16, 16)), 6)
    series.save(tmp_path / "a.hspy")
    assert type(load(tmp_path / "a.hspy", lazy=False)) is StereoPair


def test_a_file_is_staged_in_an_ordinary_folder(tmp_path):
    """On Windows a folder of mode 700 is private, and so is a file that was made in it."""
    (tmp_path / "ordinary").mkdir()
    with replacing(tmp_path / "a.txt") as temporary:
        modes = {folder.stat().st_mode for folder in temporary.parents[:2]}
        temporary.write_text("new")
    assert modes == {(tmp_path / "ordinary").stat().st_mode}


def test_a_file_that_another_program_has_open_is_waited_for(tmp_path, monkeypatch):
    path = write_file(tmp_path / "a.txt", "old")
    replace, n_refusals = Path.replace, 2

    def refuse_at_first(source, target):
        nonlocal n_refusals
        n_refusals -= 1
        if n_refusals >= 0:
            raise PermissionError("in use")
        return replace(source, target)

    monkeypatch.setattr(Path, "replace", refuse_at_first)
    monkeypatch.setattr("time.sleep", lambda seconds: None)
    assert write_file(path, "new").read_text() == "new"
    n_refusals = 100
    with pytest.raises(PermissionError):
        write_file(path, "newer")
    assert [file.read_text() for file in tmp_path.iterdir()] == ["new"]
