"""Families of Burgers vectors as a metallurgist writes them, such as ½⟨111⟩ or a/3<11-20>."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction

from hyperspy_stereo.crystal.burgers import burgers_vectors
from hyperspy_stereo.crystal.indices import direction_label
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.files.cells import plain_text, read_indices

FAMILY = re.compile(r"(?:\(?[a1][/\N{FRACTION SLASH}]([1-9])\)?)?\s*a?\s*[<⟨〈\[](.+)[>⟩〉\]]")
SEPARATOR = re.compile(r"(?<=[>⟩〉\]])\s*(?:,|;|and|or)\s*")


def restrict_families(crystal: Crystal, burgers: str | Sequence[str]) -> Crystal:
    """Return a crystal with only some families of perfect vectors; its partials stay."""
    texts = SEPARATOR.split(burgers) if isinstance(burgers, str) else list(burgers)
    vectors = burgers_vectors(crystal)
    kinds: dict[tuple[Fraction, ...], str] = {b.uvw: b.kind for b in vectors if not b.partial}
    chosen = [kinds.get(_read_vector(str(text))) for text in texts]
    if not chosen or None in chosen:
        perfect = (family.uvw for family in crystal.burgers if not family.partial)
        known = ", ".join(direction_label(uvw, crystal.hexagonal) for uvw in perfect)
        raise ValueError(
            f"burgers={burgers!r} is not among the perfect vectors of {crystal.name}. Give one or "
            f"more of {known}."
        )
    families = [family for family in crystal.burgers if family.partial or family.kind in chosen]
    return replace(crystal, burgers=tuple(families))


def _read_vector(text: str) -> tuple[Fraction, ...]:
    """Return the three indices of a vector, or none if the text is no vector."""
    if (match := FAMILY.fullmatch(plain_text(text))) is None:
        return ()
    try:
        indices = read_indices(match[2])
    except ValueError:
        return ()
    if len(indices) == 4:
        u, v, t, w = indices
        indices = u - t, v - t, w
    return tuple(Fraction(index, int(match[1] or 1)) for index in indices)
