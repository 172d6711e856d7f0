"""A crystal as one text, which any format of metadata can keep."""

from __future__ import annotations

import json
from dataclasses import asdict
from fractions import Fraction
from functools import lru_cache

from hyperspy_stereo.crystal.structure import BurgersFamily, Crystal, Site


def crystal_text(material: Crystal) -> str:
    """Return all that describes a crystal, as JSON."""
    return json.dumps(asdict(material), default=str)


@lru_cache(maxsize=8)
def crystal_of_text(text: str) -> Crystal:
    """Undo `crystal_text`."""
    fields = json.loads(text)
    fields["sites"] = [
        Site(site["element"], tuple(site["position"]), site["occupancy"])
        for site in fields["sites"]
    ]
    fields["burgers"] = [
        BurgersFamily(**family | {"uvw": [Fraction(index) for index in family["uvw"]]})
        for family in fields["burgers"]
    ]
    return Crystal(**fields)
