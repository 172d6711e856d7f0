"""Functions that diffpy.structure has renamed; its versions for Python 3.11 lack the new names."""

from __future__ import annotations

from collections.abc import Callable

from diffpy.structure import Lattice, spacegroups
from diffpy.structure.parsers import p_cif


def _find_function(owner: object, name: str, deprecated_name: str) -> Callable:
    return getattr(owner, name if hasattr(owner, name) else deprecated_name)


cell_parameters = _find_function(Lattice, "cell_parms", "abcABG")
find_space_group = _find_function(spacegroups, "find_space_group", "FindSpaceGroup")
get_space_group = _find_function(spacegroups, "get_space_group", "GetSpaceGroup")
get_symop = _find_function(p_cif, "get_symop", "getSymOp")
is_space_group_identifier = _find_function(
    spacegroups, "is_space_group_identifier", "IsSpaceGroupIdentifier"
)
