"""The doubts about the scans of a series: each names its scans, and is given once."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, collect_doubts, report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning


class Remarks:
    """Holds back doubts, with the names of the scans that they are about."""

    def __init__(self) -> None:
        self._entries: list[tuple[Doubt, str]] = []

    @contextmanager
    def of(self, name: str = "") -> Iterator[None]:
        """Collect the doubts of a block; those without a `name` are of the series as a whole."""
        with collect_doubts() as doubts:
            try:
                yield
            finally:
                self.take(doubts, name)

    def take(self, doubts: Iterable[Doubt], name: str = "") -> None:
        """Add doubts about one scan."""
        self._entries += [(doubt, name) for doubt in doubts]

    def add(self, text: str, category: type[Warning]) -> None:
        """Add a doubt about the whole series."""
        with self.of():
            report_doubt(text, category)

    def withdraw(self, code: DoubtCode) -> None:
        """Drop the doubts that the series has settled."""
        self._entries = [(doubt, name) for doubt, name in self._entries if doubt.code != code]

    def clear(self) -> None:
        """Drop all doubts, as those of an attempt that has failed."""
        self._entries.clear()

    def extend(self, other: Remarks) -> None:
        """Add the doubts that were held back elsewhere."""
        self._entries += other._entries

    def leave_out(self, refusals: list[tuple[int, str, str]], n_used: int) -> None:
        """Warn of unusable scans, by number, name and reason; refuse a series of only such."""
        if n_used == 0:
            reasons = " ".join(f"{name}: {reason}" for _, name, reason in refusals)
            raise ValueError(f"None of the scans can be used. {reasons}")
        for number, name, reason in refusals:
            frame = ", and the result is in the frame of the next" if number == 0 else ""
            self.add(f"{name} is left out{frame}. {reason}", ImageQualityWarning)

    @property
    def doubts(self) -> list[Doubt]:
        """Each doubt once, after the names of all scans that share it."""
        names: dict[Doubt, list[str]] = {}
        for doubt, name in self._entries:
            names.setdefault(doubt, []).append(name)
        categories = {doubt: doubt.category for doubt, _ in self._entries if doubt.category}
        merged = []
        for doubt, of_doubt in names.items():
            listed = ", ".join(dict.fromkeys(filter(None, of_doubt)))
            text = f"{listed}: {doubt.text}" if listed else doubt.text
            merged.append(Doubt(text, categories.get(doubt), doubt.code))
        return merged
