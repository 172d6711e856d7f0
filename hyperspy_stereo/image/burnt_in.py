"""Data strips, scale bars and text that were burnt into an image, and are not specimen."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple
from zlib import crc32

import numpy as np
from scipy import ndimage as ndi
from skimage.measure import label, regionprops

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning


@dataclass(frozen=True)
class DrawnMarks:
    """What bars, letters and data strips look like; chosen on eleven styles of them."""

    extreme: float = 0.02  # of the image's range, from its darkest or brightest pixel
    together: int = 9  # px between parts of one drawing
    # share of a drawing that both images show at the same position: a date or an angle may differ
    same: float = 0.8
    smallest: int = 60  # px of black or white; fewer prove nothing, and do no harm
    most: float = 0.35  # of the image; beyond that it is itself a black-and-white drawing
    ink: float = 0.5  # of the way from the background to black or white, above which a pixel is ink
    clear: float = 4.0  # times the noise, by which ink stands out
    hot: int = 20  # px that may be brighter than white
    lowest: int = 4  # px, least height of a letter
    tallest: float = 0.1  # of the image's height, greatest height of a letter
    widest: float = 3.0  # width over height of letters that touch
    round: float = 0.6  # of the height, side of a square that fits into a spot but into no letter
    spacing: float = 1.2  # heights that a letter reaches to either side, enough to span a space
    alike: float = 1.5  # greatest ratio of the heights of letters in one row
    letters: int = 4  # that make a row of text
    fewest: int = 3  # the same next to a scale bar
    colour: float = 0.05  # of the contrast, tolerance between letters
    even: float = 0.01  # the same between neighbouring pixels of a bar
    longest: int = 16  # px, least length of a bar
    thinnest: int = 2  # px, its least thickness
    slender: int = 4  # its least aspect ratio
    solid: float = 0.9  # share of its bounding box that it fills; saturated specimen is ragged
    shaded: float = 0.3  # greatest share of the pixels around a bar that have its colour
    margin: int = 3  # px that are masked around a bar or text at least
    context: int = 16  # px around a drawing from which it is filled in
    flat: float = 0.25  # of the typical difference between neighbours: a strip has no noise
    empty: float = 0.9  # share of equal neighbours in a row of a strip without text
    full: float = 0.3  # the same with text
    plain: float = 0.5  # fraction of a strip that has its background's grey level
    first: int = 10  # rows that give the grey level of a strip
    block: int = 8  # px, JPEG block: the image may bleed this far into a strip
    noisy: int = 3  # rows on either side that locate the edge of the image
    level_edge: float = 0.1  # fraction of the columns in which a strip ends in the same row
    bar_extreme: float = 0.01  # `extreme` for bars that are found in a single image
    bar_flat: float = 0.3  # the same in units of the noise, which drawings do not have
    largest: float = 0.1  # of the image, bar and text together; beyond that only the bar is masked


MARKS = DrawnMarks()


class Mark(NamedTuple):
    """A bar or a row of letters: its box, its colour, and the number of letters (0 for a bar)."""

    top: int
    bottom: int
    first: int
    last: int
    colour: float
    contrast: float
    letters: int


def burnt_in(view: np.ndarray, other: np.ndarray, saturated: bool = True) -> np.ndarray:
    """Mask of the data strips, scale bars and text that cover the specimen in a pair of images."""
    views = [np.asarray(each, dtype=np.float32) for each in (view, other)]
    strips = data_strips(views[0]) | data_strips(views[1])
    found = np.repeat(strips[:, None], views[0].shape[1], axis=1)
    rows = picture_rows(found)
    views = [each[rows] for each in views]
    found[rows] = _marked(*views)
    if saturated:
        found[rows] |= _same_extremes(*views)
    return found


def may_bear_drawings(view: np.ndarray, other: np.ndarray) -> bool:
    """Return False quickly where `burnt_in` would find neither a strip, nor a bar, nor text."""
    view, other = (np.asarray(each, dtype=np.float32) for each in (view, other))
    sample = view[:: len(view) // 32 + 1]
    noise = _noise(sample)
    outer_rows = np.abs(np.diff([view[0], view[-1], other[0], other[-1]], axis=1))
    if ((outer_rows <= MARKS.flat * noise).mean(axis=1) >= 0.8 * MARKS.full).any():
        return True
    # Ink is nearly black or white, and unlike the specimen it is the same in both images.
    middle = np.median(sample)
    is_ink = (view > (view.max() + middle) / 2) | (view < (view.min() + middle) / 2)
    rows, columns = np.divmod(np.flatnonzero(is_ink), view.shape[1])
    is_same = np.abs(view[rows, columns] - other[rows, columns]) <= noise / 2
    tile = rows // MARKS.context * view.shape[1] + columns // MARKS.context
    count, same = np.bincount(tile), np.bincount(tile, is_same)
    return bool(((count >= MARKS.longest) & (same >= MARKS.same * count)).any())


def picture_rows(drawn: np.ndarray) -> slice:
    """Rows between the data strips, which are masked over their whole width."""
    rows = np.flatnonzero(~drawn.all(axis=1))
    return slice(int(rows[0]), int(rows[-1]) + 1) if len(rows) else slice(0, len(drawn))


def data_strips(view: np.ndarray) -> np.ndarray:
    """Rows of the data strips above and below an image."""
    view = np.asarray(view, dtype=np.float32)
    found = np.zeros(len(view), bool)
    found[: _strip_above(view)] = True
    found[len(view) - _strip_above(view[::-1], upside_down=True) :] = True
    return found


def distinct_strips(view: np.ndarray) -> np.ndarray:
    """Mask (H, W) of the data strips of a single image that differ from it along their whole edge.

    Without a second view, a scale bar on an even background would pass for a strip.
    """
    view = np.asarray(view, dtype=np.float32)
    is_strip = np.zeros(view.shape, bool)
    max_height = int(MARKS.most * len(view))
    picture_range = np.ptp(view[max_height : len(view) - max_height])
    for step in (1, -1):
        rows = view[::step]
        height = _strip_above(rows, upside_down=step < 0)
        if height == 0:
            continue
        deviation = np.abs(rows[: height + MARKS.block] - np.median(rows[:height]))
        tolerance = np.quantile(deviation[:height], MARKS.plain)
        differs = deviation[height:] > MARKS.extreme * picture_range
        if tolerance <= MARKS.bar_extreme * picture_range and differs.mean() >= MARKS.solid:
            is_strip[::step][:height] = True
    return is_strip


def _strip_above(view: np.ndarray, upside_down: bool = False) -> int:
    """Height of the strip at the top of an image; 0 if there is none."""
    most = int(MARKS.most * len(view))
    rows, near = view[: most + MARKS.block], MARKS.extreme * np.ptp(view)
    steps = np.abs(np.diff(view, axis=1))
    alike = (steps[: len(rows)] <= MARKS.flat * np.median(steps[most:-most])).mean(axis=1)
    background = np.median(rows[: MARKS.first])
    away = np.abs(rows - background)
    even = ((away <= near).mean(axis=1) >= MARKS.full) & (alike >= MARKS.full)
    # A line between two parts of a strip has its own grey level.
    even |= ndi.binary_dilation(even, iterations=2) & (alike >= MARKS.empty)
    end = int(np.argmin(even))
    if end == 0 or end >= most:  # no strip, or an even background without an end
        return 0
    if _is_blank_corner(view):
        return 0
    ink = np.zeros(view.shape, bool)
    ink[:end] = away[:end] > max(near, MARKS.ink * away[:end].max())
    marks = _bars_and_letters(ink[::-1] if upside_down else ink)
    if not marks:
        return 0
    # Compressed images bleed a little into the strip, and some are nearly as even as it is: the
    # strip ends where the onset of noise is clearest.
    last = max(len(view) - mark.top if upside_down else mark.bottom for mark in marks)
    sums = np.concatenate([[0], np.cumsum(alike)])
    ends = np.arange(max(last, MARKS.noisy), min(end + MARKS.block, len(rows) - MARKS.noisy) + 1)
    before, after = sums[ends] - sums[ends - MARKS.noisy], sums[ends + MARKS.noisy] - sums[ends]
    end = int(ends[np.argmax(before - after)])
    level = np.abs(np.median(rows, axis=1) - background)
    soft = level[end : end + MARKS.block] < np.median(level[end + MARKS.block :][: MARKS.block]) / 2
    return end + int(np.argmin(np.append(soft, False)))


def _is_blank_corner(view: np.ndarray) -> bool:
    """Whether the blank top of an image ends along a slope, as that of a rotated image does."""
    heights = np.argmax(view != np.median(view[0]), axis=0)
    n_columns = np.bincount(heights, minlength=2)[1:]
    is_blank = n_columns.sum() >= MARKS.full * len(heights)
    return bool(is_blank and n_columns.max() < MARKS.level_edge * n_columns.sum())


def _marked(left: np.ndarray, right: np.ndarray) -> np.ndarray:
    """Mask of the bars that two images share, and of text on the same line in both."""
    found = np.zeros(left.shape, bool)
    if np.array_equal(left, right):  # drawings are recognised by not moving, but here nothing moves
        return found
    here = _marks(left)
    there = _marks(right) if here else []
    pairs = [(a, b) for a in here for b in there if _belong_together(a, b)]
    bar = any(a.letters == 0 for a, _ in pairs)
    for a, b in pairs:
        if bar or max(a.letters, b.letters) >= MARKS.letters:
            top, bottom = min(a.top, b.top), max(a.bottom, b.bottom)
            first, last = min(a.first, b.first), max(a.last, b.last)
            height = bottom - top if a.letters else 0
            above, aside = max(MARKS.margin, height // 2), max(MARKS.margin, height)
            rows = slice(max(0, top - above), bottom + above)
            around = rows, slice(max(0, first - aside), last + aside)
            found[around] = True
            found[_box_around(left, around, MARKS.colour * a.contrast)] = True
    return found if found.mean() < MARKS.most else np.zeros_like(found)


def _box_around(view: np.ndarray, mark: tuple[slice, slice], near: float) -> tuple[slice, slice]:
    """The uniform box on which a mark was written, or the mark's own extent."""
    steps = np.abs(np.diff(view, axis=1))
    if np.median(steps[mark]) > MARKS.flat * np.median(steps):
        return mark
    pieces, _ = ndi.label(np.abs(view - np.median(view[mark])) <= near)
    if not pieces[mark].any():
        return mark
    number = int(np.bincount(pieces[mark].ravel())[1:].argmax()) + 1
    box = ndi.find_objects(pieces, number)[-1]
    whole = ndi.binary_fill_holes(pieces[box] == number)
    if whole.size > MARKS.most * view.size or whole.mean() < MARKS.solid:
        return mark
    return _wider(box)


def _wider(box: tuple[slice, slice]) -> tuple[slice, slice]:
    """A box with a margin around it."""
    rows, columns = (
        slice(max(0, side.start - MARKS.margin), side.stop + MARKS.margin) for side in box
    )
    return rows, columns


def _belong_together(a: Mark, b: Mark) -> bool:
    """Whether marks in two images are the same bar, or overlapping text of one colour."""
    if bool(a.letters) != bool(b.letters) or abs(a.bottom - b.bottom) > 1:
        return False
    if a.letters == 0 and max(abs(i - j) for i, j in zip(a[:4], b[:4], strict=True)) > 1:
        return False
    overlap = a.first < b.last and b.first < a.last
    return overlap and abs(a.colour - b.colour) <= MARKS.colour * min(a.contrast, b.contrast)


def _marks(view: np.ndarray) -> list[Mark]:
    """Candidates for bars and rows of letters in one image, nearly white or nearly black."""
    noise, found = _noise(view), []
    coarse = ndi.median_filter(view[::4, ::4], 9)  # over 36 px, from every fourth one
    background = coarse.repeat(4, axis=0).repeat(4, axis=1)[: view.shape[0], : view.shape[1]]
    for sign in (1, -1):
        shown = sign * view
        white = np.partition(shown, -MARKS.hot, axis=None)[-MARKS.hot]
        contrast = np.maximum(white - sign * background, 0)
        ink = shown - sign * background > np.maximum(MARKS.ink * contrast, MARKS.clear * noise)
        found += _bars_and_letters(ink, shown, contrast, noise)
    return found


def _bars_and_letters(
    ink: np.ndarray,
    colour: np.ndarray | None = None,
    contrast: np.ndarray | None = None,
    noise: float = 0.0,
) -> list[Mark]:
    """Upright rectangles, and pieces of one height and colour that stand on one line."""
    pieces, reached = label(ink, connectivity=2), np.zeros(ink.shape, bool)
    marks, letters, strokes, appearance = [], [], 1, (1.0, 1.0)
    for number, box in enumerate(ndi.find_objects(pieces), 1):
        (top, bottom), (first, last) = ((side.start, side.stop) for side in box)
        height, width = bottom - top, last - first
        like_letter = (
            MARKS.lowest <= height <= MARKS.tallest * len(ink) and width <= MARKS.widest * height
        )
        if max(height, width) < MARKS.longest and not like_letter:
            continue  # most pieces are specks
        own = pieces[box] == number
        bar = _bar(own) if max(height, width) >= MARKS.longest else None
        if bar is None:
            side = max(2, int(MARKS.round * height))
            if not like_letter or ndi.minimum_filter(own, side, mode="constant").any():
                continue
        if colour is not None and contrast is not None:
            appearance = (
                float(np.percentile(colour[box][own], 90)),
                float(np.median(contrast[box][own])),
            )
        if bar is not None:
            rows, columns = bar
            ends = top + rows.start, top + rows.stop, first + columns.start, first + columns.stop
            extent = slice(*ends[:2]), slice(*ends[2:])
            if colour is None or _is_even(colour, extent, appearance, noise):
                marks.append(Mark(*ends, *appearance, 0))
        else:
            if colour is not None:
                begins = np.diff(own.astype(np.int8), axis=0, prepend=0) == 1
                strokes = int(begins.sum(axis=0).max())
            letters.append((top, bottom, first, last, *appearance, strokes))
            reach = round(MARKS.spacing * height)
            reached[bottom - 1, max(0, first - reach) : last + reach] = True
    if len(letters) < MARKS.fewest:
        return marks
    return marks + _rows_of_letters(np.array(letters), reached, least=1 if colour is None else 2)


def _rows_of_letters(letters: np.ndarray, reached: np.ndarray, least: int) -> list[Mark]:
    """Rows of adjacent letters (N, 7), of which one has at least `least` horizontal strokes."""
    found, lines = [], label(reached, connectivity=2)
    line_of = lines[letters[:, 1].astype(int) - 1, letters[:, 2].astype(int)]
    for number in np.flatnonzero(np.bincount(line_of) >= MARKS.fewest):
        row = letters[line_of == number]
        height, bottom = row[:, 1] - row[:, 0], np.median(row[:, 1])
        colour, contrast = float(np.median(row[:, 4])), float(np.median(row[:, 5]))
        alike = np.abs(np.log(height / np.median(height))) <= np.log(MARKS.alike)
        alike &= np.abs(row[:, 1] - bottom) <= 1
        same = alike & (np.abs(row[:, 4] - colour) <= MARKS.colour * contrast)
        if np.count_nonzero(same) >= MARKS.fewest and row[same, 6].max() >= least:
            top, _, first = (int(end) for end in row[alike, :3].min(axis=0))
            _, low, _, last = (int(end) for end in row[alike, :4].max(axis=0))
            found.append(Mark(top, low, first, last, colour, contrast, int(same.sum())))
    return found


def _bar(piece: np.ndarray) -> tuple[slice, slice] | None:
    """Extent of a piece that is a slender rectangle or a box with text; else None."""
    rows = np.flatnonzero(piece.mean(axis=1) >= 0.5)
    columns = np.flatnonzero(piece.mean(axis=0) >= 0.5)
    if len(rows) == 0 or len(columns) == 0:
        return None
    bar = slice(int(rows[0]), int(rows[-1]) + 1), slice(int(columns[0]), int(columns[-1]) + 1)
    inner = piece[bar]
    short, long = sorted(inner.shape)
    corners = np.count_nonzero(inner[[0, 0, -1, -1], [0, -1, 0, -1]])
    if long < MARKS.longest or short < MARKS.thinnest or corners < 3:
        return None
    whole = ndi.binary_fill_holes(inner)
    solid = min(whole.mean(), inner.sum() / piece.sum()) >= MARKS.solid
    return bar if solid and (long >= MARKS.slender * short or whole.sum() > inner.sum()) else None


def _is_even(
    colour: np.ndarray, bar: tuple[slice, slice], appearance: tuple[float, float], noise: float
) -> bool:
    """Whether a bar is free of noise and, unlike a shadow, ends where its colour ends."""
    steps = np.abs(np.diff(colour[bar], axis=int(np.argmax(colour[bar].shape))))
    of_bar, of_both = (
        np.abs(colour[box] - appearance[0]) <= MARKS.colour * appearance[1]
        for box in (bar, _wider(bar))
    )
    shaded = np.count_nonzero(of_both) - np.count_nonzero(of_bar)
    even = np.median(steps) <= max(noise / 2, MARKS.even * appearance[1])
    return bool(even and shaded <= MARKS.shaded * (of_both.size - of_bar.size))


def _same_extremes(left: np.ndarray, right: np.ndarray) -> np.ndarray:
    """Mask of regions that are black in both images or white in both, and hardly in one alone."""
    sides = []  # 1 where white, -1 where black
    for view in (left, right):
        low, high = float(view.min()), float(view.max())
        margin = MARKS.extreme * (high - low)
        sides.append((view >= high - margin).astype(np.int8) - (view <= low + margin))
    either, same = (sides[0] != 0) | (sides[1] != 0), (sides[0] != 0) & (sides[0] == sides[1])
    # Saturated lines coincide only where they cross, which is a small share of their pixels.
    parts = label(ndi.binary_dilation(same, iterations=MARKS.together // 2), connectivity=2)
    found = np.zeros(parts.shape, bool)
    for part in regionprops(parts):
        inside = part.slice
        mine = parts[inside] == part.label
        n_same = np.count_nonzero(same[inside] & mine)
        n_either = np.count_nonzero(either[inside] & mine)
        if n_same >= MARKS.smallest and n_same >= MARKS.same * n_either:
            found[inside] |= mine
    return found if found.mean() < MARKS.most else np.zeros_like(found)


def _noise(view: np.ndarray) -> float:
    """Standard deviation of a pixel, from the median difference between neighbours."""
    return float(np.median(np.abs(np.diff(view, axis=1)))) / 0.95


def partners(number: int) -> list[int]:
    """The view that each of `number` views is compared with: its neighbour."""
    return [*range(1, number), max(0, number - 2)]


def painted_over(view: np.ndarray, drawn: np.ndarray) -> np.ndarray:
    """Replace drawings with the surrounding background and its noise."""
    image = np.array(view, dtype=np.float32)
    if not drawn.any():
        return image
    noise = _noise(image)
    for box in ndi.find_objects(ndi.label(drawn)[0]):
        near = tuple(
            slice(max(0, side.start - MARKS.context), side.stop + MARKS.context) for side in box
        )
        image[near] = filled(image[near], drawn[near])
    # Different noise in each image, so that it is not mistaken for a feature without parallax.
    rng = np.random.default_rng(crc32(np.asarray(view).tobytes()))
    image[drawn] += noise * rng.standard_normal(np.count_nonzero(drawn))
    return image


def without_text(views: np.ndarray) -> np.ndarray:
    """Views with text and bars painted over, and without the data strip below them."""
    others = partners(len(views))
    drawn = [burnt_in(views[i], views[k], saturated=False) for i, k in enumerate(others)]
    if not np.any(drawn):
        return views
    end = min(picture_rows(each).stop for each in drawn)
    return np.stack(
        [painted_over(view[:end], own[:end]) for view, own in zip(views, drawn, strict=True)]
    )


def drawn_bars(image: np.ndarray, noise: float) -> np.ndarray:
    """Mask of black or white bars in a single image, and of the text next to them."""
    low, high = float(image.min()), float(image.max())
    margin = min(MARKS.bar_extreme * (high - low), MARKS.bar_flat * noise)
    white, black = image >= high - margin, image <= low + margin
    bars = np.zeros(image.shape, bool)
    for side in (white, black):
        if margin <= 0 or np.count_nonzero(side) < MARKS.longest * MARKS.thinnest:
            continue
        labels, _ = ndi.label(side)
        for number, box in enumerate(ndi.find_objects(labels), 1):
            own = labels[box] == number
            large = max(own.shape) >= MARKS.longest and min(own.shape) >= MARKS.thinnest
            if large and own.mean() >= MARKS.solid:
                bars[box] |= own
    if not bars.any():
        return bars
    parts, _ = ndi.label(ndi.binary_dilation(white | black, np.ones((MARKS.together,) * 2)))
    whole = np.isin(parts, np.unique(parts[bars]))
    return whole if whole.mean() < MARKS.largest else ndi.binary_dilation(bars, np.ones((5, 5)))


def warn_of_strips(rows: slice, height: int) -> None:
    """Say that only some rows of images were looked at, if it is so."""
    if rows.stop - rows.start < height:
        kept = f"{rows.start or ''}:{rows.stop if rows.stop < height else ''}"
        report_doubt(
            f"Only rows {rows.start} to {rows.stop - 1} of the images show the specimen; the rest "
            f"is a data strip and was left out. Crop it off, isig[:, {kept}], so that it does not "
            "count as area of the specimen either.",
            ImageQualityWarning,
        )
