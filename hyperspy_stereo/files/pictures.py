"""Pictures that HyperSpy's readers get wrong, and series with one picture in each file."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import dask
import hyperspy.api as hs
import numpy as np
from hyperspy.signals import BaseSignal
from numpy.typing import NDArray
from tifffile import FILETYPE, PHOTOMETRIC, TiffFile

from hyperspy_stereo.files.paths import whole_file

if TYPE_CHECKING:
    import dask.array as da

TIFF = {".tif", ".tiff"}
# Files that are read at once where each pattern has its own.
_TOGETHER = 100
CHANNELS = (2, 3, 4)  # grey and alpha, RGB, RGBA
MIN_PICTURE_SIDE_PX = 16
MAX_PREVIEW_SIDE_PX = 256
# Median step between neighbouring entries, of the range, below which a palette is a colour map.
MAX_COLOUR_MAP_STEP = 0.05


def picture(path: Path) -> NDArray | None:
    """Values of a picture that HyperSpy's reader takes for something else, or None."""
    if path.suffix.lower() == ".png":
        from PIL import Image

        with Image.open(path) as opened:
            return np.asarray(opened.getchannel(0)) if opened.mode in ("LA", "La") else None
    if path.suffix.lower() not in TIFF:
        return None
    with TiffFile(path) as tiff:
        series = tiff.series[0]
        if len(tiff.series) > 1 or "S" not in series.axes:
            return None
        if "S" in series.axes[:-1]:
            return series.asarray()
        return series.asarray()[..., 0] if series.shape[-1] == 2 else None


def without_previews(signals: Sequence[BaseSignal]) -> list[BaseSignal]:
    """Return the data sets of a file, but for the small copies that file browsers show."""
    widest = max((max(signal.data.shape[-2:], default=0) for signal in signals), default=0)

    def is_preview(signal: BaseSignal) -> bool:
        if signal.data.ndim != 2 or 2 * max(signal.data.shape) > widest:
            return False
        file_type = signal.original_metadata.get_item("NewSubfileType", 0)
        title = str(signal.metadata.get_item("General.title", "")).lower()
        is_marked = file_type & FILETYPE.REDUCEDIMAGE or title in ("thumbnail", "preview")
        return bool(is_marked or (not title and max(signal.data.shape) <= MAX_PREVIEW_SIDE_PX))

    return [signal for signal in signals if not is_preview(signal)]


def without_colour(data: NDArray | da.Array) -> NDArray | da.Array:
    """Values of a grey picture that was saved in colour, as HyperSpy's .png reader gives them."""
    if not data.dtype.names:
        return data
    records = np.asarray(data)
    first, *others = (records[name] for name in data.dtype.names if name != "A")
    return first.copy() if all(np.array_equal(first, other) for other in others) else data


def has_channels(data: object) -> bool:
    """Return whether an array is a picture (H, W, channels), or a film of such pictures."""
    shape: tuple[int, ...] = getattr(data, "shape", ())
    return len(shape) > 2 and shape[-1] in CHANNELS and min(shape[-3:-1]) >= MIN_PICTURE_SIDE_PX


def without_channels(data: NDArray, name: str) -> NDArray:
    """Return the grey values of a picture with channels, as imageio and OpenCV give it."""
    if not has_channels(data):
        return data
    grey = data[..., 0]
    if data.shape[-1] > 2 and not (data[..., 1:3] == grey[..., None]).all():
        raise ValueError(
            f"{name} has the shape {data.shape} of a colour image, and its channels differ. Give "
            "one of them, image[..., 0], or their mean, image[..., :3].mean(axis=-1)."
        )
    return grey


def read_grey_levels(signal: BaseSignal) -> NDArray | da.Array:
    """Return the data of a signal as grey levels, also if its file has colours or a palette."""
    tag = signal.original_metadata.get_item
    is_indexed = tag("PhotometricInterpretation") == PHOTOMETRIC.PALETTE
    return without_colour(through_palette(signal.data, tag("ColorMap") if is_indexed else None))


def as_grey_signal(signal: BaseSignal) -> BaseSignal:
    """Return a signal whose data are grey levels, and which says so."""
    grey = read_grey_levels(signal)
    if grey is signal.data:
        return signal
    signal = signal._deepcopy_with_new_data(grey)
    if signal.original_metadata.has_item("ColorMap"):
        signal.original_metadata.PhotometricInterpretation = int(PHOTOMETRIC.MINISBLACK)
    return signal


def through_palette(data: NDArray, palette: NDArray | None) -> NDArray:
    """Return the grey levels that the numbers of an indexed TIFF stand for; other data as they are.

    Numbers that are displayed in false colours or from black to white are the measured values.
    """
    if palette is None or data.dtype.kind != "u" or np.shape(palette)[1] != 256**data.itemsize:
        return data
    if data.dtype.itemsize == 1 and palette.max() > 255:  # some programs write palettes of 8 bits
        palette = palette // 256
    greys = palette.mean(axis=0).round().astype(data.dtype)
    colours = palette[:, palette.any(axis=0)].astype(float)  # unused entries are black
    if colours.shape[1] > 1 and np.median(np.ptp(colours, axis=0)) > 0:
        steps = np.abs(np.diff(colours, axis=1)).max(axis=0)
        if np.median(steps) <= MAX_COLOUR_MAP_STEP * colours.max():
            return data
    elif (np.diff(greys.astype(int)) >= 0).all():
        return data
    if isinstance(data, np.ndarray):
        return greys[data]
    return data.map_blocks(greys.take, dtype=greys.dtype)


def stack_of_files(paths: Sequence[Path], first: NDArray | da.Array) -> da.Array:
    """Images of many files, one each, as a stack (N, H, W) that is read when it is needed."""
    import dask.array as da

    # A file that was copied in part is mostly the smallest; any other is named when it is read.
    smallest = min(paths, key=lambda path: path.stat().st_size)
    with whole_file(smallest, "image"):
        _read_image(smallest)
    blocks = []
    for start in range(0, len(paths), _TOGETHER):
        group = paths[start : start + _TOGETHER]
        block = dask.delayed(_images)(group, first.shape, first.dtype)
        blocks.append(da.from_delayed(block, (len(group), *first.shape), first.dtype))
    return da.concatenate(blocks)


def _read_image(path: Path) -> NDArray:
    read = picture(path)
    if read is None and path.suffix.lower() in TIFF:
        with TiffFile(path) as tiff:  # making a signal of each would take ten times as long
            page = tiff.pages.first
            is_indexed = page.photometric == PHOTOMETRIC.PALETTE
            read = through_palette(tiff.asarray(), page.colormap if is_indexed else None)
        read = read if read.ndim == 2 else None
    if read is None:
        read = np.asarray(read_grey_levels(hs.load(path)))
        while read.ndim > 2 and len(read) == 1:  # a series of one image
            read = read[0]
    return read


def _images(paths: Sequence[Path], shape: tuple[int, ...], dtype: np.dtype) -> NDArray:
    """Read files as the first one of them was read."""
    images = np.empty((len(paths), *shape), dtype)
    for image, path in zip(images, paths, strict=True):
        with whole_file(path, "image"):
            read = _read_image(path)
        if read.shape != shape:
            raise ValueError(
                f"{path.name} contains {read.shape[::-1]} px, the first file {shape[::-1]}: "
                "load only files of one size together."
            )
        image[...] = read
    return images
