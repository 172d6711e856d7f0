"""A file that was copied only in part is refused when it is loaded, by its name and that cause."""

import gc
import sys

import h5py
import hyperspy.api as hs
import numpy as np
import pytest
import tifffile

from hyperspy_stereo import DislocationNetwork, load
from hyperspy_stereo.simulation.files import write_dm4

COUNTS = np.random.default_rng(0).integers(0, 200, (4, 6, 32, 32), np.uint8)
LINES = DislocationNetwork(COUNTS[0, 0, :, :3], np.zeros(32), units="nm")


def write_mrc(path):
    header = np.zeros(256, "<i4")
    header[:4] = 32, 32, 24, 6
    header[7:10] = 32, 32, 24
    path.write_bytes(header.tobytes() + COUNTS.astype("<u2").tobytes())


def write_hdf5(path):
    with h5py.File(path, "w") as file:
        file["counts"] = COUNTS


def saver(counts):
    return lambda path: hs.signals.Signal2D(counts).save(path)


WRITERS = {
    "scan.npy": lambda path: np.save(path, COUNTS),
    "scan.npz": lambda path: np.savez(path, COUNTS),
    "scan.mrc": write_mrc,
    "scan.h5": write_hdf5,
    **dict.fromkeys(["scan.emd", "scan.nxs", "scan.zspy", "scan_000.tvips"], saver(COUNTS)),
    **dict.fromkeys(["stack.rpl", "stack.tif"], saver(COUNTS[0])),
    "pages.tif": lambda path: tifffile.imwrite(path, COUNTS[0], compression="zlib"),
    "plain.tif": lambda path: tifffile.imwrite(path, COUNTS[0]),
    "image.dm4": lambda path: write_dm4(path, COUNTS[0, 0], 1.0),
    **dict.fromkeys(["image.png", "image.tif"], saver(COUNTS[0, 0])),
    **dict.fromkeys(["lines.npz", "lines.vtp", "lines.ca"], LINES.save),
}


def cut(path, fraction):
    if sys.platform == "win32":  # it does not shorten a file that an unused signal still maps
        gc.collect()
    raw = path.read_bytes()
    path.write_bytes(raw[: int(fraction * len(raw))])


@pytest.mark.parametrize("name", WRITERS)
def test_a_part_of_a_file_is_refused(name, tmp_path):
    WRITERS[name](tmp_path / name)
    load(tmp_path / name, lazy=False)
    files = [path for path in tmp_path.rglob("*") if path.is_file()]
    largest = max(files, key=lambda path: path.stat().st_size)
    for fraction in (0.7, 0.5, 0):
        cut(largest, fraction)
        for lazy in (True, False):
            with pytest.raises(ValueError, match=rf"^{name} .*(is|was) cut short") as refusal:
                load(tmp_path / name, lazy=lazy)
            assert "mmap" not in str(refusal.value)


def test_a_missing_chunk_is_not_read_as_zeros(tmp_path):
    hs.signals.Signal2D(COUNTS).save(tmp_path / "scan.zspy", chunks=(1, 6, 32, 32))
    next(path for path in tmp_path.glob("**/data/**/[0-9]*") if path.is_file()).unlink()
    with pytest.raises(ValueError, match="3 whole chunks of 4"):
        load(tmp_path / "scan.zspy")


def test_one_of_many_files_is_named(tmp_path):
    for number, pattern in enumerate(COUNTS[0]):
        tifffile.imwrite(tmp_path / f"pattern_{number}.tif", pattern)
    cut(tmp_path / "pattern_4.tif", 0.8)
    with pytest.raises(ValueError, match=r"pattern_4\.tif .* is cut short"):
        load(tmp_path / "pattern_*.tif", navigation_shape=(3, 2))
