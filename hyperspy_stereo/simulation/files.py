"""Simulated images and scans as ``.dm4`` and ``.mib`` files."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from pathlib import Path
from typing import Literal

import numpy as np
from numpy.typing import ArrayLike, NDArray

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.writing import replacing


def write_dm4(
    path: str | Path,
    image: ArrayLike,
    pixel_size: float,
    units: str = "nm",
    *,
    tilt: float | tuple[float, float] = 0.0,
    voltage: float = 200.0,
    mode: str = "STEM",
) -> Path:
    """Write a simulated image as a microscope's computer would save it.

    The file is written by nionswift-io, which is independent of HyperSpy's reader.

    Parameters
    ----------
    path : str or Path
        File to write; its name ends in ``.dm4``.
    image : array_like of shape (H, W)
        Real numbers; stored as float32.
    pixel_size, units : float, str
        Size of a pixel, and its unit as DigitalMicrograph spells it: "nm", "µm", "1/nm".
    tilt : float or (float, float), default 0.0
        Alpha tilt of the stage in degrees, or its alpha and beta.
    voltage : float, default 200.0
        Of the beam, kV.
    mode : {"STEM", "TEM"}
        How the image was taken.

    Returns
    -------
    Path
        The file. ``hs.load`` gives the image back with its axes in `units`, and with
        ``metadata.Acquisition_instrument.TEM.Stage.tilt_alpha`` and ``.beam_energy``.

    Raises
    ------
    ImportError
        If nionswift-io is not installed.
    ValueError
        If the image is not two-dimensional, the pixel size is not above 0, or the file's name has
        another ending.

    References
    ----------
    https://github.com/nion-software/nionswift-io

    Examples
    --------
    >>> import tempfile
    >>> import hyperspy.api as hs
    >>> with tempfile.TemporaryDirectory() as folder:
    ...     image = hs.load(write_dm4(f"{folder}/a.dm4", np.ones((4, 6)), 2.5, tilt=-4.0))
    >>> image, image.metadata.Acquisition_instrument.TEM.Stage.tilt_alpha
    (<Signal2D, title: , dimensions: (|6, 4)>, -4.0)
    """
    path, pixels = Path(path), np.asarray(image, dtype=np.float32)
    if path.suffix != ".dm4":
        raise ValueError(f"the file's name must end in .dm4, not {path.name!r}")
    if pixels.ndim != 2:
        raise ValueError(f"one image (H, W) is needed, got an array of shape {pixels.shape}")
    if not (np.isfinite(pixel_size) and pixel_size > 0):
        raise ValueError(f"pixel_size must be above 0 {units}, got {pixel_size!r}")
    try:
        from nion.data.Calibration import Calibration
        from nion.data.DataAndMetadata import new_data_and_metadata
        from nion.io.DM_IO.dm3_image_utils import save_image
    except ImportError as error:
        raise ImportError(
            "writing .dm4 files needs nionswift-io: pip install nionswift-io (reading them does "
            "not)."
        ) from error
    alpha, beta = np.append(tilt, 0.0)[:2]
    tags = {
        "Voltage": 1e3 * float(voltage),
        "Illumination Mode": mode,
        "Stage Position": {"Stage Alpha": float(alpha), "Stage Beta": float(beta)},
    }
    exposure = new_data_and_metadata(
        pixels,
        dimensional_calibrations=[Calibration(0.0, float(pixel_size), units)] * 2,
        metadata={"Microscope Info": tags},
    )
    with replacing(path) as temporary, temporary.open("wb") as stream:
        save_image(exposure, stream, 4)
    return path


# Header code and pixel type of each counter depth; 1-bit frames are stored as bytes.
_COUNTERS = {1: ("U08", ">u1"), 6: ("U08", ">u1"), 12: ("U16", ">u2"), 24: ("U32", ">u4")}
# Bytes of the header of a frame, number of chips, their layout and mask.
_DETECTORS = {"single": (384, "01", "1x1", "01"), "quad": (768, "04", "2x2", "0F")}
_START = datetime(2024, 1, 1, 12, 0, 0)


def write_mib(
    path: str | Path,
    frames: NDArray | Iterable[NDArray],
    scan: tuple[int, ...],
    counter_depth: Literal[1, 6, 12, 24] = 12,
    detector: Literal["single", "quad"] = "single",
    dwell_ms: float = 1.0,
) -> Path:
    """Write patterns as a ``.mib`` file and a ``.hdr`` file next to it.

    Parameters
    ----------
    path : str or Path
        File to write; its name ends in ``.mib``.
    frames : numpy.ndarray or iterable of numpy.ndarray
        (Ny, Nx, H, W) or (N, H, W) counts, or blocks (n, H, W) of them in the order of the scan,
        so that a scan larger than the memory can be written.
    scan : tuple of int
        (Ny, Nx) of the scan, or (N,) of a series.
    counter_depth : {1, 6, 12, 24}
        Bits of the counter.
    detector : {"single", "quad"}
        One chip, with headers of 384 bytes, or four with headers of 768 bytes.
    dwell_ms : float, default=1
        Exposure of a frame.

    Returns
    -------
    Path
        The file. ``hs.load`` gives the patterns back as they are here: rows are written in
        reverse order, as the detector does. It finds the scan's shape from the time stamps, which
        have a pause after each scan row.

    Raises
    ------
    ValueError
        If counts do not fit into the counter, or the number of frames differs from the scan's.

    References
    ----------
    Quantum Detectors, Merlin software user manual, "MQ1" file format.

    Examples
    --------
    >>> import tempfile
    >>> with tempfile.TemporaryDirectory() as folder:
    ...     write_mib(f"{folder}/a.mib", np.zeros((2, 3, 8, 8), int), scan=(2, 3)).stat().st_size
    3072
    """
    path = Path(path)
    if path.suffix != ".mib":
        raise ValueError(f"the file's name must end in .mib, not {path.name!r}")
    if counter_depth not in _COUNTERS or detector not in _DETECTORS:
        raise ValueError(
            f"counter_depth must be one of {list(_COUNTERS)} and detector one of "
            f"{list(_DETECTORS)}, not {counter_depth!r} and {detector!r}"
        )
    if not 1 <= len(scan) <= 2 or min(scan) < 1:
        raise ValueError(f"scan must be (rows, columns) or (frames,), not {tuple(scan)}")
    kinds.MERLIN_HEADER.check_target(path.with_suffix(".hdr"))
    blocks = [frames.reshape(-1, *frames.shape[-2:])] if isinstance(frames, np.ndarray) else frames
    with replacing(path) as temporary:
        _write_acquisition(temporary, blocks, scan, counter_depth, detector, dwell_ms)
    return path


def _write_acquisition(
    path: Path,
    blocks: Iterable[NDArray],
    scan: tuple[int, ...],
    counter_depth: int,
    detector: str,
    dwell_ms: float,
) -> None:
    size, _, layout, _ = _DETECTORS[detector]
    count = 0
    with path.open("wb") as stream:
        for block in map(np.asarray, blocks):
            if block.ndim != 3:
                raise ValueError(f"blocks of frames must be (n, H, W), not of shape {block.shape}")
            if block.size and (block.min() < 0 or block.max() >= 2**counter_depth):
                raise ValueError(
                    f"counts from {block.min()} to {block.max()} do not fit into a counter of "
                    f"{counter_depth} bits"
                )
            shape, pixel = block.shape[1:], _COUNTERS[counter_depth][1]
            record = np.empty(len(block), [("header", np.bytes_, size), ("data", pixel, shape)])
            record["header"] = [
                _header(number, shape, int(scan[-1]), counter_depth, detector, dwell_ms)
                for number in range(count, count + len(block))
            ]
            record["data"] = block[:, ::-1]
            stream.write(record.data)
            count += len(block)
    if count != np.prod(scan):
        raise ValueError(f"{count} frames were given for a scan of {tuple(scan)}")
    lines = {
        "Time and Date Stamp (day, mnth, yr, hr, min, s)": _START.strftime("%d/%m/%Y %H:%M:%S"),
        "Assembly Size (NX1, 2X2)": f"   {layout}",
        "Counter Depth (number)": counter_depth,
        "Gap Fill Mode": "None",
        "Frames in Acquisition (Number)": count,
        "Frames per Trigger (Number)": 1,
        "Readout System": "Merlin Quad" if detector == "quad" else "Merlin",
    }
    text = "HDR,\t\n" + "".join(f"{key}:\t{value}\n" for key, value in lines.items()) + "End\t"
    path.with_suffix(".hdr").write_bytes(text.ljust(2048).encode("ascii"))


def _header(number, shape, columns, counter_depth, detector, dwell_ms) -> bytes:
    """Header of a frame; readers infer the length of a row from the flyback after it."""
    elapsed = number * dwell_ms + (number // columns) * 50 * dwell_ms
    time = _START + timedelta(milliseconds=elapsed)
    size, chips, layout, mask = _DETECTORS[detector]
    fields = [
        f"MQ1,{number + 1:06d},{size:05d},{chips},{shape[1]:04d},{shape[0]:04d}",
        f"{_COUNTERS[counter_depth][0]},   {layout},{mask}",
        time.isoformat(sep=" ", timespec="microseconds"),
        f"{dwell_ms / 1e3:.6f},0,0,0",
        ",".join(["4.000000E+1"] + ["0.000000E+0"] * 7),
        ",".join(["3RX", *["100"] * 27] * int(chips)),  # settings of the chips' converters
        f"MQ1A,{time.isoformat(timespec='microseconds')}000Z",
        f"{round(dwell_ms * 1e6)}ns,{counter_depth},",
    ]
    return ",".join(fields).encode("ascii").ljust(size, b"\0")
