"""Measured micrographs of other authors, which are downloaded on request and never shipped."""

from __future__ import annotations

from pathlib import Path
from urllib.parse import quote

import numpy as np
import pooch
from hyperspy.signals import Signal2D
from PIL import Image

from hyperspy_stereo.datasets.examples import cache_folder

COMMIT = "2c720ef5638ec05da63e81b7bff0502c899c2375"
BASE_URL = f"https://raw.githubusercontent.com/mompiou/pycotem/{COMMIT}/test/interface/"
CREDIT = (
    "Images from github.com/mompiou/pycotem, licence GPL-3.0. "
    "Cite Mompiou and Xie, J. Microsc. 282 (2021) 84, doi:10.1111/jmi.12982."
)
SHA256_BY_TILT_DEG = {
    -18.9: "17d9cf3c805f2d0003ba329d5d31b8fd869460de7316496b14217c1e8ef1e594",
    -8.2: "88d683b4743d8870a1b0847cd8a431d1c21f95304658cd3990fd14e6c0b89001",
    4.9: "a3f4d04936ecf4453b82986d994866455193d493de8378be3ca959596793236a",
    17.3: "128365fa0a0fdc25ca47ad1efd35ce12a93664a5240eb549be8221364a2ccee8",
}
MICROGRAPH_REGION = np.s_[16:532, 0:688]  # a video frame also has a title bar and margins
PIXEL_SIZE_NM = 2.1715  # from the authors' table of magnifications
BEAM_ENERGY_KEV = 180.0  # stated only for the authors' diffraction patterns


def fetch_measured_series(*, allow_download: bool = False) -> list[Signal2D]:
    """Return four measured bright-field TEM images of a dislocation network in aluminium.

    The images belong to pycotem (github.com/mompiou/pycotem) and have its licence, GPL-3.0.
    If you use them, cite Mompiou and Xie, J. Microsc. 282 (2021) 84, doi:10.1111/jmi.12982.
    The original files are verified by their checksums, and are kept in the user's cache folder,
    or in ``$HYPERSPY_STEREO_CACHE``.

    Parameters
    ----------
    allow_download : bool
        Whether files that are not in the cache may be downloaded from GitHub.

    Returns
    -------
    list of Signal2D
        Grey images without the title bar and the margins of the originals, in the order of their
        tilts. Each has its pixel size, beam energy and tilt, and the credit in ``General.notes``.

    Raises
    ------
    OSError
        If a file is missing or damaged, and its download is not allowed or fails.

    Examples
    --------
    >>> images = fetch_measured_series(allow_download=True)  # doctest: +SKIP
    """
    return [
        _read_frame(_fetch_original(tilt_deg, allow_download), tilt_deg)
        for tilt_deg in SHA256_BY_TILT_DEG
    ]


def _fetch_original(tilt_deg: float, allow_download: bool) -> Path:
    """Return the path of a verified original in the cache."""
    path = cache_folder() / "pycotem" / f"img{tilt_deg:+.1f}.bmp"
    checksum = SHA256_BY_TILT_DEG[tilt_deg]
    if path.is_file() and pooch.file_hash(str(path)) == checksum:
        return path
    if not allow_download:
        raise FileNotFoundError(
            f"{path} is missing or damaged, and nothing is downloaded unless you ask. "
            f"Call fetch_measured_series(allow_download=True). {CREDIT}"
        )
    url = BASE_URL + quote(path.name)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        pooch.retrieve(url, f"sha256:{checksum}", fname=path.name, path=path.parent)
    except (OSError, ValueError) as error:  # pooch raises ValueError for a wrong checksum
        raise OSError(
            f"{path.name} was not fetched: {error}\n"
            f"Try again, or download {url} yourself and save it as {path}."
        ) from error
    return path


def _read_frame(path: Path, tilt_deg: float) -> Signal2D:
    """Return the micrograph in a video frame, with its calibration and its credit."""
    with Image.open(path) as frame:
        grey = np.array(frame.convert("L"))
    microscope = {
        "beam_energy": BEAM_ENERGY_KEV,
        "Stage": {"tilt_alpha": tilt_deg, "tilt_beta": 0.0},
    }
    metadata = {
        "General": {"title": f"Al at {tilt_deg:+.1f}°", "notes": CREDIT},
        "Acquisition_instrument": {"TEM": microscope},
    }
    image = Signal2D(grey[MICROGRAPH_REGION], metadata=metadata)
    image.axes_manager.signal_axes.set(name=("x", "y"), scale=PIXEL_SIZE_NM, units="nm")
    return image
