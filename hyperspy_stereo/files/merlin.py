"""Merlin ``.mib`` files: what their headers say, and which of their frames are the scan."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING

import dask
import numpy as np
from natsort import natsorted
from numpy.typing import NDArray

from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.files.recording import whole_rows
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

if TYPE_CHECKING:
    import dask.array as da

# Frames whose time stamps are read to find rows; of later ones those at the ends of rows.
_STAMPS = 10_000
# Shortest pause after a row, ns. Frames of a free-running detector jitter by some 10 ns.
_PAUSE = 1_000
# With fewer rows than this, pauses are those of a scan only if its rows fill the file.
_ROWS = 5
_PIXELS = {"U08": ">u1", "U16": ">u2", "U32": ">u4"}
# Pixels along one side of a Medipix chip.
_CHIP = 256
# Bytes of a block where frames lie in several files.
_BLOCK = 64 * 2**20


@dataclass(frozen=True)
class MibInfo:
    """Layout of a ``.mib`` file, or of several that hold one acquisition."""

    # The file, or the first one.
    path: Path
    # (H, W) of a pattern.
    shape: tuple[int, int]
    # Bytes of a frame with its header.
    frame_bytes: int
    # Complete frames in all files.
    frames: int
    # Bytes after the last complete frame.
    left_over: int
    # Number of frames that the ``.hdr`` file announces, None without one.
    announced: int | None
    # Whether the detector has four chips, two by two.
    quad: bool
    # Rows and columns of chips.
    chips: tuple[int, int]
    # Type of the counts, with its byte order.
    pixels: np.dtype
    # Number that the detector gave the first frame.
    number: int
    # What the ``.hdr`` file says, empty without one.
    header: dict[str, str]
    # Each file with the number of its complete frames.
    parts: tuple[tuple[Path, int], ...]

    @property
    def header_bytes(self) -> int:
        """Size of the header of a frame."""
        return self.frame_bytes - self.shape[0] * self.shape[1] * self.pixels.itemsize

    @property
    def cut(self) -> bool:
        """Whether frames are missing at the end."""
        return bool(self.left_over) or (self.announced is not None and self.frames < self.announced)


def inspect_mib(path: str | Path) -> MibInfo:
    """Read the layout of a ``.mib`` file from its first header and the ``.hdr`` file next to it.

    Parameters
    ----------
    path : str or Path
        The ``.mib`` file.

    Raises
    ------
    ValueError
        If the file is empty, cut within its first frame, raw, or no ``.mib`` file.

    Examples
    --------
    >>> from tempfile import TemporaryDirectory
    >>> from hyperspy_stereo.simulation.files import write_mib
    >>> with TemporaryDirectory() as folder:
    ...     inspect_mib(write_mib(f"{folder}/a.mib", np.zeros((2, 3, 8, 8), int), (2, 3))).frames
    6
    """
    path = Path(path)
    with path.open("rb") as stream:
        head = stream.read(768)
    fields = head.split(b"\0")[0].decode("ascii", errors="replace").split(",")
    if not head:
        raise ValueError(f"{path.name} is empty: copy it again from the detector's computer")
    if fields[0] != "MQ1" or len(fields) < 8:
        raise ValueError(f"{path.name} does not begin with a Merlin header: it is no .mib file")
    if fields[6] not in _PIXELS:
        raise ValueError(
            f"{path.name} is a raw .mib file (pixel type {fields[6]}), which HyperSpy does not "
            "read: record with the raw mode of Merlin's software off, or convert the file with "
            "it or with LiberTEM"
        )
    with whole_file(path, ".mib file"):
        number, header_bytes, n_chips, width, height = (int(field) for field in fields[1:6])
        if min(header_bytes, n_chips, width, height) < 1:
            raise ValueError(f"its first header begins {','.join(fields[:6])}")
    pixels = np.dtype(_PIXELS[fields[6]])
    frame_bytes = header_bytes + width * height * pixels.itemsize
    frames, left_over = divmod(path.stat().st_size, frame_bytes)
    if frames == 0:
        raise ValueError(
            f"{path.name} is cut within its first frame: it contains {left_over} of "
            f"{frame_bytes} bytes; copy it again from the detector's computer"
        )
    layout = fields[7].strip().removesuffix("G")  # G: with gaps between the chips
    header = {}
    if (file := header_file(path)) is not None:
        lines = file.read_text(encoding="latin-1").splitlines()
        pairs = (line.partition("\t") for line in lines if not line.startswith(("HDR", "End")))
        header = {key.strip().rstrip(":"): value.strip() for key, tab, value in pairs if tab}
    announced = header.get("Frames in Acquisition (Number)", "")
    return MibInfo(
        path=path,
        shape=(height, width),
        frame_bytes=frame_bytes,
        frames=frames,
        left_over=left_over,
        # Continuous acquisitions announce 0 frames.
        announced=(int(announced) or None) if announced.isdigit() else None,
        quad=layout == "2x2",
        chips={"2x2": (2, 2), "Nx1": (1, n_chips)}.get(layout, (1, 1)),
        pixels=pixels,
        number=number,
        header=header,
        parts=((path, frames),),
    )


def header_file(path: Path) -> Path | None:
    """The ``.hdr`` file of a ``.mib`` file: of the same name, or one for several numbered files."""
    shared = path.with_name(re.sub(r"[ _-]*\d+$", "", path.stem) + path.suffix)
    # Where the name without a number has a .mib of its own, the header belongs to that one.
    names = [path] if shared.exists() or not shared.stem else [path, shared]
    files = [name.with_suffix(ending) for name in names for ending in (".hdr", ".HDR")]
    return next((file for file in files if file.exists()), None)


def check_frames(path: str | Path, navigation_shape: tuple[int, ...] | None = None) -> MibInfo:
    """Like `inspect_mib`, but refuse a file that would not be loaded as it was meant.

    HyperSpy's reader drops what is incomplete, or takes the first frames only, without saying so.

    Parameters
    ----------
    path, navigation_shape
        The ``.mib`` file, and (columns, rows) of the scan that is asked for, or (frames,).

    Raises
    ------
    ValueError
        If the file holds fewer frames than announced and no shape is given, or another number
        than the shape needs; the message says what to pass.
    """
    info = inspect_mib(path)
    scan_rows(info, navigation_shape)
    return info


def quad_cross(source: str | Path | MibInfo) -> NDArray[np.bool_] | None:
    """(H, W) bool, True along the seams between the chips of a detector; None for one chip.

    These pixels are about three times as large as the others, or, where the software has put in
    gap pixels (514 and more instead of 512), hold no counts of their own.

    Parameters
    ----------
    source : str, Path or MibInfo
        The ``.mib`` file or what `inspect_mib` found.
    """
    info = source if isinstance(source, MibInfo) else inspect_mib(source)
    return None if info.chips == (1, 1) else seam_cross(info.shape, info.chips)


def seam_cross(shape: tuple[int, int], chips: tuple[int, int] = (2, 2)) -> NDArray[np.bool_]:
    """Pixels along the seams of a detector of several chips."""
    cross = np.zeros(shape, bool)
    # Pixels that the software put between two chips, judged by the longer side.
    gap = max((max(shape) - max(chips) * _CHIP) // max(max(chips) - 1, 1), 0)
    for axis, (length, number) in enumerate(zip(shape, chips, strict=True)):
        for seam in range(1, number):
            # A region of interest of a quad is cut symmetrically about its middle.
            middle = length / 2 + (seam - number / 2) * (_CHIP + gap)
            first = max(round(middle - gap / 2) - 1, 0)
            along = slice(first, first + gap + 2)
            cross[(along, slice(None)) if axis == 0 else (slice(None), along)] = True
    return cross


@dataclass(frozen=True)
class ScanRows:
    """Positions of a scan among the frames of a file."""

    # Of the scan.
    columns: int
    rows: int
    # Frame at the first position.
    first: int
    # Frames from the first of a row to the first of the next one: more than `columns` where the
    # detector went on while the beam flew back.
    length: int


def scan_rows(
    info: MibInfo,
    navigation_shape: tuple[int, ...] | None = None,
    first: int = 0,
    last: int | None = None,
) -> ScanRows | None:
    """Find the positions of a scan among the frames of an acquisition."""
    last = info.frames if last is None else last
    frames, name = last - first, info.path.name
    paused = rows_by_pauses(info, first, last)
    stated = _shape_in_header(info)
    announced = info.announced or 0
    if navigation_shape is not None:
        shape = (int(navigation_shape[0]), int(np.prod(navigation_shape[1:])))
    elif info.cut and frames == info.frames:
        expected = f"{announced}" if info.frames < announced else f"{info.frames + 1} or more"
        raise ValueError(
            f"{name} is cut short: it contains {info.frames} complete frames of {expected}; pass "
            f"navigation_shape=(columns, rows) with the complete rows, columns x rows <= "
            f"{info.frames}, to load these"
        )
    elif stated is not None:
        shape = stated
    elif paused is not None:
        start, length = paused
        return ScanRows(length, (last - start) // length, start, length)
    else:
        return None
    columns, rows = shape
    wanted = columns * rows
    if wanted > frames:
        if navigation_shape is None:  # a part of the scan
            if frames == info.frames:
                report_doubt(
                    f"The header of {name} announces a scan of {columns} x {rows} positions, but "
                    f"there are {frames} frames, which are loaded as a series. Give "
                    "navigation_shape=(columns, rows) if they are a scan.",
                    RecordedWarning,
                )
            return None
        complete = frames // columns
        if rows == 1 or complete == 0:
            advice = f"at most {frames} frames can be loaded"
        else:
            advice = f"pass navigation_shape=({columns}, {complete}) for the complete rows"
        raise ValueError(
            f"navigation_shape={tuple(navigation_shape)} needs {wanted} frames, {name} contains "
            f"{frames}: {advice}"
        )
    if wanted == frames or (info.cut and navigation_shape is not None):
        return ScanRows(columns, rows, first, columns)
    # There are more frames than positions.
    if paused is not None:
        start, length = paused
        # The last row may come without the frames of the flyback.
        fits = start + (rows - 1) * length + columns <= last
        more = navigation_shape is not None and (last - start) // length > rows
        if length >= columns and fits and not more:
            return ScanRows(columns, rows, start, length)
        advice = (
            f"By its time stamps it holds rows of {length}: load navigation_shape=({length}, "
            f"{(frames - start) // length})" + (f", first_frame={start}" if start else "")
        )
    else:
        length, extra = frames // rows, frames - wanted
        if navigation_shape is None and frames % rows == 0 and length < 2 * columns:
            return ScanRows(columns, rows, first, length)
        advice = (
            f"If {extra} were taken before the scan, add first_frame={extra}; if after it, "
            f"last_frame={wanted}"
        )
        if frames % rows == 0:
            advice += (
                f"; if {length - columns} came after each row, load navigation_shape=({length}, "
                f"{rows}) and take .inav[:{columns}]"
            )
    raise ValueError(
        f"navigation_shape={shape} needs {wanted} frames, {name} contains {frames}: check "
        f"(columns, rows). {advice}"
    )


def _shape_in_header(info: MibInfo) -> tuple[int, int] | None:
    """Columns and rows of the scan as the ``.hdr`` file states or implies them."""
    keys = "ScanX", "ScanY", "Frames per Trigger (Number)"
    scan_x, scan_y, per_trigger = (
        int(text) if text.isdigit() else 0 for text in (info.header.get(key, "") for key in keys)
    )
    announced = info.announced or 0
    if scan_x * scan_y > 1:
        return scan_x, scan_y
    if 1 < per_trigger < announced and announced % per_trigger == 0:  # one trigger for each row
        return per_trigger, announced // per_trigger
    return None


def _shape_of_stopped_scan(info: MibInfo, given: tuple[int, int] | None) -> tuple[int, int] | None:
    """Columns and whole rows of an acquisition that is cut short, if its shape is known."""
    planned = given or _shape_in_header(info)
    # Frames beyond the positions, such as those of the flyback, would shear the scan.
    if planned is None or planned[0] * planned[1] != info.announced:
        return given
    return planned[0], whole_rows(info.path.name, info.frames, planned, info.announced)


def rows_by_pauses(info: MibInfo, first: int, last: int) -> tuple[int, int] | None:
    """First frame and length of rows that are all separated by pauses, else None."""
    read = min(last, first + _STAMPS)
    waits = frame_waits(info, range(first + 1, read))
    if waits is None or len(waits) < 2:
        return None
    usual = np.quantile(waits, 0.25)
    level = float(waits.max() - usual) / 2
    while level > _PAUSE / 2:
        # A late frame may wait longer than the beam does after a row, so the level goes down.
        level = max(level, _PAUSE)
        found = regular_rows(1 + np.flatnonzero(waits - usual > level), read - first)
        if found is not None:
            start, length = first + found[0], found[1]
            later = [row for row in range(start, last, length) if row >= read]
            waited = frame_waits(info, later)
            return (start, length) if waited is not None and (waited > usual).all() else None
        level /= 2
    return None


def regular_rows(starts: NDArray[np.integer], frames: int) -> tuple[int, int] | None:
    """First frame and length of equal rows, from the frames that follow a pause."""
    if len(starts) == 0 or (length := int(np.bincount(np.diff(starts, prepend=0)).argmax())) < 2:
        return None
    first = int(np.bincount(starts % length).argmax())
    # No pause need separate the first row from what came before the scan.
    rows = np.arange(first + length, frames, length)
    filled = first == 0 and frames % length == 0
    if not np.isin(rows, starts).all() or len(starts) > 2 * len(rows):
        return None
    return (first, length) if filled or len(rows) >= _ROWS else None


def frame_waits(info: MibInfo, frames: Iterable[int]) -> NDArray[np.int64] | None:
    """Time in ns from the frame before to each of these, or None without valid time stamps."""
    numbers = np.asarray(list(frames), np.int64)
    ends = np.cumsum([count for _, count in info.parts])
    wanted = np.unique(np.concatenate([numbers - 1, numbers]))
    stamps = []
    for number, (path, count) in enumerate(info.parts):
        start = ends[number] - count
        with path.open("rb") as stream:
            for frame in wanted[(wanted >= start) & (wanted < ends[number])]:
                stream.seek((frame - start) * info.frame_bytes)
                fields = stream.read(info.header_bytes).split(b",")
                # Older software writes only the local time.
                at = fields.index(b"MQ1A") + 1 if b"MQ1A" in fields else 9
                stamp = fields[at] if at < len(fields) else b"damaged"
                stamps.append(stamp.rstrip(b"Z").decode("ascii", errors="replace"))
    # NumPy would take the rest of a damaged stamp for a time zone, and warn of that.
    if not all(re.fullmatch(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?", s) for s in stamps):
        return None
    try:
        times = np.array(stamps, "datetime64[ns]").astype(np.int64)
    except ValueError:
        return None
    return times[np.searchsorted(wanted, numbers)] - times[np.searchsorted(wanted, numbers - 1)]


def load_mib(
    paths: Sequence[Path],
    navigation_shape: tuple[int, int] | None,
    lazy: bool,
    first_frame: int | None = None,
    last_frame: int | None = None,
    chunks: object = "auto",
):
    """Load the positions of a scan, a series or one pattern as a signal of HyperSpy."""
    from hyperspy.signals import LazySignal2D, Signal2D

    info = joined([inspect_mib(p) for p in paths]) if len(paths) > 1 else acquisition(paths[0])
    first, last, _ = slice(first_frame, last_frame).indices(info.frames)
    if info.cut and last - first == info.frames and info.number <= 1:  # only the end is missing
        navigation_shape = _shape_of_stopped_scan(info, navigation_shape)
    rows = scan_rows(info, navigation_shape, first, last)
    if rows is not None:
        _warn_of_left_out(info, rows, first, last)
        data = _frames(info, rows, chunks)
    else:
        data = _frames(info, ScanRows(last - first, 1, first, last - first), chunks)[0]
        data = data if len(data) > 1 else data[0]
    signal = LazySignal2D(data) if lazy else Signal2D(data.compute())
    with info.path.open("rb") as stream:
        fields = stream.read(768).decode("ascii", errors="replace").split(",")
    with whole_file(info.path, ".mib file"):
        date, _, time = fields[9].partition(" ")
        dwell_time = float(fields[10])
    general = {"original_filename": info.path.name, "date": date, "time": time.split(".")[0]}
    signal.metadata.add_dictionary({"General": general})
    signal.metadata.set_item("Acquisition_instrument.dwell_time", dwell_time)
    signal.original_metadata.add_dictionary({"hdr_file": info.header} if info.header else {})
    signal.set_signal_type("electron_diffraction" if data.ndim == 2 else "Diffraction4D-Stereo")
    seams = quad_cross(info)
    if data.ndim > 2 and seams is not None:
        signal.metadata.set_item("Stereo.dead_pixels", seams)
    return signal


def acquisition(path: Path) -> MibInfo:
    """Layout of all files that one acquisition was saved in, by any one of them."""
    info = inspect_mib(path)
    number = re.search(r"\d+$", path.stem)
    own_header = header_file(path)
    if number is None or (own_header is not None and own_header.stem == path.stem):
        return info
    same = re.compile(re.escape(path.stem[: number.start()]) + r"(\d+)" + re.escape(path.suffix))
    found = {int(m[1]): p for p in path.parent.iterdir() if (m := same.fullmatch(p.name))}
    if len(found) == 1 or (info.announced is not None and info.frames >= info.announced):
        return info
    parts = [inspect_mib(found[n]) for n in sorted(found)]
    # Frames are numbered through all files of an acquisition.
    by_number = sorted(parts, key=lambda part: part.number)
    through = all(b.number == a.number + a.frames for a, b in pairwise(by_number))
    restarted = len({part.number for part in parts}) == 1
    is_whole = sum(part.frames for part in parts) == info.announced
    share_a_header = info.announced is not None and not restarted
    return joined(parts) if through or is_whole or share_a_header else info


def in_recorded_order(parts: Sequence[MibInfo]) -> Sequence[MibInfo]:
    """Sort files by their frame numbers, and refuse gaps and repeats.

    Different files whose frames are all numbered from the start stay in the given order.
    """
    paths = [part.path for part in parts]
    if len({part.number for part in parts}) == 1 and len(set(paths)) == len(paths):
        if paths == sorted(paths) != natsorted(paths):
            report_doubt(
                "The files are separate acquisitions, and are joined in the order given, which is "
                f"not that of their numbers: {', '.join(path.name for path in paths[:4])}, ... "
                "Load them by a name with a wildcard to have them sorted.",
                RecordedWarning,
            )
        return parts
    parts = sorted(parts, key=lambda part: part.number)
    for before, after in pairwise(parts):
        expected, names = before.number + before.frames, (before.path.name, after.path.name)
        if after.number < expected:
            raise ValueError(
                f"{names[0]} and {names[1]} both contain frame {after.number}: one is a copy, or "
                "belongs to another acquisition. Leave it out."
            )
        if after.number > expected:
            lost = _next_name(before.path) if before.left_over == 0 else f"the end of {names[0]}"
            raise ValueError(
                f"Frames {expected} to {after.number - 1} are missing between {names[0]} and "
                f"{names[1]}: copy {lost} from the detector's computer, or load a list of the "
                "files before the gap with navigation_shape=(columns, rows)."
            )
    return parts


def _next_name(path: Path) -> str:
    """Return the name of the file that follows in a numbered series."""
    number = re.search(r"\d+$", path.stem)
    if number is None:
        return "the missing file"
    return f"{path.stem[: number.start()]}{int(number[0]) + 1:0{len(number[0])}}{path.suffix}"


def joined(parts: Sequence[MibInfo]) -> MibInfo:
    """Layout of several files as that of one acquisition."""
    first = parts[0]
    for part in parts:
        if (part.shape, part.pixels) != (first.shape, first.pixels):
            raise ValueError(
                f"{part.path.name} contains patterns of {part.shape[::-1]} px "
                f"({part.pixels.name}), {first.path.name} of {first.shape[::-1]} px "
                f"({first.pixels.name}): they are no files of one scan. Load them one by one."
            )
    parts = in_recorded_order(parts)
    first = parts[0]
    # Where each file has a header of its own, that does not describe them all.
    shared = first.announced is not None and first.announced > first.frames
    if shared and first.number > 1 and sum(part.frames for part in parts) != first.announced:
        report_doubt(
            f"{first.path.name} begins with frame {first.number}: the start of the acquisition is "
            "missing, and the scan begins there.",
            RecordedWarning,
        )
    return replace(
        first,
        frames=sum(part.frames for part in parts),
        left_over=parts[-1].left_over,
        announced=first.announced if shared else None,
        header=first.header if shared else {},
        parts=tuple(file for part in parts for file in part.parts),
    )


def misread(path: Path, loaded: tuple[int, ...], first: int | None) -> str | None:
    """Why a scan that HyperSpy's reader made of a ``.mib`` is not the one in the file."""
    info = acquisition(path)
    again = f"load it by hyperspy_stereo.load({path.name!r}"
    if len(info.parts) > 1:
        return f"{path.name} is one of {len(info.parts)} files of one acquisition: {again})."
    if info.cut or len(loaded) != 2:
        return None
    try:
        rows = scan_rows(info)
    except ValueError as error:
        return f"{error}. Do so by hyperspy_stereo.load."
    if rows is not None:
        if loaded[0] == rows.length and first in (None, rows.first):
            return None
        # What was asked for is the scan, if each row goes on while the beam flies back.
        columns = loaded[0] if loaded == (loaded[0], rows.rows) else rows.columns
        return (
            f"{path.name} was loaded as rows of {loaded[0]} frames, but holds rows of "
            f"{rows.length} from frame {rows.first} on, and the scan is sheared: {again}, "
            f"navigation_shape=({min(columns, rows.columns)}, {rows.rows}))."
        )
    waits = frame_waits(info, range(1, min(info.frames, _STAMPS)))
    # The reader ends a row at the first frame that comes later than the mean.
    late = [] if waits is None else np.flatnonzero(waits > waits.mean()).tolist()
    if not late or late[0] + 1 != loaded[0]:
        return None
    return (
        f"nothing in {path.name} gives the shape of the scan: HyperSpy's reader took the jitter of "
        f"its time stamps for rows of {loaded[0]}. Give the shape, {again}, "
        "navigation_shape=(columns, rows))."
    )


def _warn_of_left_out(info: MibInfo, rows: ScanRows, first: int, last: int) -> None:
    """Name frames that are no positions of the scan, and rows other than those of the pauses."""
    name, each = info.path.name, rows.length - rows.columns
    before, after = rows.first - first, last - rows.first - rows.rows * rows.length
    paused = rows_by_pauses(info, first, last)
    if paused is not None and paused[1] != rows.length and rows.rows > 1:
        start, length = paused
        report_doubt(
            f"navigation_shape=({rows.columns}, {rows.rows}) means rows of {rows.columns} "
            f"patterns, but by its time stamps {name} contains rows of {length}, and the scan "
            "comes out scrambled. Give (columns, rows), here "
            f"navigation_shape=({length}, {(last - start) // length}).",
            RecordedWarning,
        )
    elif not info.cut and (before or each or after > 0):
        counts = {"before the scan": before, "after each of its rows": each, "after it": after}
        where = ", ".join(f"{n} {when}" for when, n in counts.items() if n > 0)
        report_doubt(
            f"{name} contains {last - first} frames in rows of {rows.length}, more than the "
            f"{rows.columns} x {rows.rows} positions of its scan. Left out are {where}; "
            f"navigation_shape=({last - first}, 1) loads all.",
            RecordedWarning,
        )


def _frames(info: MibInfo, rows: ScanRows, chunks: object) -> da.Array:
    """Patterns (rows, columns, H, W) of a scan, upright."""
    import dask.array as da
    from rsciio.utils.file import memmap_distributed

    frame = np.dtype([("header", np.bytes_, info.header_bytes), ("data", info.pixels, info.shape)])
    if len(info.parts) == 1 and rows.first + rows.rows * rows.length <= info.frames:
        data = memmap_distributed(
            str(info.path),
            frame,
            offset=rows.first * info.frame_bytes,
            shape=(rows.rows, rows.length),
            chunks=chunks,
            key="data",
        )
        data = np.flip(data, axis=-2)
        return data if rows.length == rows.columns else data[:, : rows.columns]
    at_once = max(1, _BLOCK // (rows.length * info.frame_bytes))
    blocks = []
    for row in range(0, rows.rows, at_once):
        number = min(at_once, rows.rows - row)
        begin = rows.first + row * rows.length
        block = dask.delayed(_read_rows)(info.parts, frame, begin, number, rows)
        shape = (number, rows.columns, *info.shape)
        blocks.append(da.from_delayed(block, shape, info.pixels))
    return da.concatenate(blocks)


def _read_rows(
    parts: Sequence[tuple[Path, int]], frame: np.dtype, first: int, number: int, rows: ScanRows
) -> NDArray:
    """Patterns of `number` rows from the frame `first` on, which may lie in several files."""
    wanted = np.arange(number)[:, None] * rows.length + np.arange(rows.columns)
    pieces = []
    for path, count in parts:
        begin, end = max(first, 0), min(first + wanted.max() + 1, count)
        if begin < end:
            pieces.append(np.fromfile(path, frame, end - begin, offset=begin * frame.itemsize))
        first -= count
    return np.concatenate([piece["data"] for piece in pieces])[wanted, ::-1]


@lru_cache(maxsize=16)
def misread_once(path: Path, changed: int, scan: tuple[int, ...], offset: int | None) -> str | None:
    """Cached, as HyperSpy constructs signals again and again."""
    first = None if offset is None else offset // inspect_mib(path).frame_bytes
    return misread(path, scan, first)
