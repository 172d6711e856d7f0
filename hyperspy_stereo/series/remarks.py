"""The warnings of the scans of a series: each names its scans, and is given once."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from hyperspy_stereo.records.doubts import Doubt, doubt_of, reword
from hyperspy_stereo.records.warning_classes import ImageQualityWarning, defer_warnings


class Remarks:
    """Holds back this package's warnings, with the names of the scans that they were given for."""

    def __init__(self) -> None:
        self._names: dict[str, list[str]] = {}
        self._categories: dict[str, type[Warning]] = {}

    @contextmanager
    def of(self, name: str = "") -> Iterator[None]:
        """Collect the warnings of a block; those without a `name` are of the series as a whole."""
        with defer_warnings() as log:
            try:
                yield
            finally:
                for text, category in log.categories.items():
                    self.add(text, category, name)

    def add(self, text: str, category: type[Warning] | None, name: str = "") -> None:
        """Add a warning; one without a `category` was given earlier, and is only recorded."""
        text = reword(text, " ".join(text.split()))
        names = self._names.setdefault(text, [])
        if name and name not in names:
            names.append(name)
        if category is not None:
            self._categories[text] = category

    def withdraw(self, doubt: Doubt) -> None:
        """Drop the warnings of a doubt that the series has settled."""
        for text in [text for text in self._names if doubt_of(text) == doubt]:
            del self._names[text]

    def clear(self) -> None:
        """Drop all warnings, as those of an attempt that has failed."""
        self._names.clear()
        self._categories.clear()

    def extend(self, other: Remarks) -> None:
        """Add the warnings that were held back elsewhere."""
        for text, names in other._names.items():
            for name in names or [""]:
                self.add(text, other._categories.get(text), name)

    def leave_out(self, refusals: list[tuple[int, str, str]], n_used: int) -> None:
        """Warn of unusable scans, by number, name and reason; refuse a series of only such."""
        if n_used == 0:
            reasons = " ".join(f"{name}: {reason}" for _, name, reason in refusals)
            raise ValueError(f"None of the scans can be used. {reasons}")
        for number, name, reason in refusals:
            frame = ", and the result is in the frame of the next" if number == 0 else ""
            self.add(f"{name} is left out{frame}. {reason}", ImageQualityWarning)

    @property
    def messages(self) -> list[tuple[str, type[Warning] | None]]:
        """Text and category of each warning."""
        return [
            (
                reword(text, f"{', '.join(names)}: {text}") if names else text,
                self._categories.get(text),
            )
            for text, names in self._names.items()
        ]
