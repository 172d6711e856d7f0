"""A parser of command lines that refuses a repeated option, where argparse takes its last value."""

from __future__ import annotations

import argparse
from typing import Any


class _StoreOnce(argparse.Action):
    """Stores a value, and raises ValueError for a second one that differs."""

    _is_given = False

    def __call__(
        self,
        parser: argparse.ArgumentParser,
        namespace: argparse.Namespace,
        values: Any,
        option_string: str | None = None,
    ) -> None:
        earlier = getattr(namespace, self.dest, None)
        if self._is_given and values != earlier:
            raise ValueError(
                f"{self.option_strings[0]} is given twice, as {earlier} and as {values}, but it "
                "takes one value: give it once."
            )
        self._is_given = True
        setattr(namespace, self.dest, values)


class StrictParser(argparse.ArgumentParser):
    """Reads one command line; only options with ``action="append"`` may be repeated in it."""

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        self.register("action", None, _StoreOnce)
