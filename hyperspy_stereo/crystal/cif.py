"""Cell, atoms and space group of a .cif file, as databases and programs write them."""

from __future__ import annotations

import re
from contextlib import suppress
from copy import copy
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import spglib
from diffpy.structure import Structure
from diffpy.structure.parsers.p_cif import P_cif, get_symop
from diffpy.structure.spacegroupmod import SpaceGroup, SymOp
from diffpy.structure.spacegroups import (
    find_space_group,
    get_space_group,
    is_space_group_identifier,
)
from diffpy.structure.structureerrors import StructureFormatError
from diffsims.utils.lobato_scattering_params import ATOMIC_SCATTERING_PARAMS_LOBATO as ELEMENTS

from hyperspy_stereo.files.text_table import decoded

N_HALL_SYMBOLS = 530  # the settings of all space groups
NUMBER_KEYS = ("_space_group_IT_number", "_symmetry_Int_Tables_number")
SYMBOL_KEYS = (
    "_space_group_name_H-M_alt",
    "_space_group_name_H-M_ref",
    "_symmetry_space_group_name_H-M",
)
OPERATION_KEYS = ("_space_group_symop_operation_xyz", "_symmetry_equiv_pos_as_xyz")
OPERATION = re.compile(r"[xyz\d\s.+/-]+(,[xyz\d\s.+/-]+){2}", re.IGNORECASE)
# The origin or the axes after a symbol: "F d -3 m :2" in the COD is "F d -3 m Z" in the ICSD.
SYMBOL_SUFFIX = re.compile(r"\s*:\s*(\w+)$|\s+([SZHR]+)$")
ORIGIN_CHOICES = {"1": "1", "S": "1", "2": "2", "Z": "2"}
OTHER_LABELS = {"Wat": "O", "D": "H"}  # water and deuterium


class CifFile(NamedTuple):
    """What a file says of its crystal.

    Attributes
    ----------
    atoms : Structure
        The listed atoms, with their lattice in Angstrom.
    settings : list of SpaceGroup
        The named or listed space group; with both its origins if the file leaves that open.
    lists_identity_only : bool
        Whether x, y, z is the only listed operation, as in files that list all atoms.
    """

    atoms: Structure
    settings: list[SpaceGroup]
    lists_identity_only: bool


class _AtomParser(P_cif):
    """Reads the atoms as they are listed; diffpy lets a group's number overrule its setting."""

    def _parse_space_group_symop_operation_xyz(self, block: Any) -> None:
        self.block = block


def read_cif(path: Path) -> CifFile:
    """Read the first crystal in a file."""
    # The parser takes only ASCII, and no notice of copyright before the first block.
    text = "\n".join(decoded(path.read_bytes()).splitlines()).encode("ascii", "replace").decode()
    start = re.search(r"^\s*data_", text, re.MULTILINE | re.IGNORECASE)
    parser = _AtomParser()
    try:
        atoms = parser.parse(text[start.start() if start else 0 :] + "\n")
        if not atoms or "_cell_length_a" not in parser.block:
            raise ValueError("it lacks the cell or the atoms")
        operations = _read_operations(parser.block)
        settings = _find_settings(parser.block, operations)
        formula = re.findall("[A-Z][a-z]?", parser.block.get("_chemical_formula_sum", ""))
        for atom in atoms:
            atom.element = _find_element(atom.element, formula)
    except (StructureFormatError, ValueError, SyntaxError) as error:
        raise ValueError(f"{path.name} cannot be read as a .cif file: {error}.") from error
    return CifFile(atoms, settings, len(operations) == 1)


def _read_operations(block: Any) -> list[SymOp]:
    texts = np.atleast_1d(_first_entry(block, OPERATION_KEYS) or []).tolist()
    for text in texts:
        if not OPERATION.fullmatch(text):  # diffpy would evaluate it as Python
            raise ValueError(f"{text!r} is no operation of symmetry, such as '-x, y+1/2, z'")
    return [get_symop(text) for text in texts]


def _find_settings(block: Any, operations: list[SymOp]) -> list[SpaceGroup]:
    """Return the setting of the listed operations, else that of the symbol, else the number's."""
    if len(operations) > 1:
        with suppress(ValueError):
            return [find_space_group(operations)]
    symbol = _first_entry(block, SYMBOL_KEYS).strip()
    names = _first_entry(block, NUMBER_KEYS), SYMBOL_SUFFIX.sub("", symbol).replace("_", "")
    groups = [get_space_group(name) for name in names if is_space_group_identifier(name)]
    if not groups and len(operations) != 1:
        raise ValueError(
            "it names no known space group, and needs _space_group_IT_number, the number in the "
            "International Tables"
        )
    groups = [group for group in groups if group.number != 1] or [get_space_group(1)]
    # diffpy counts the settings of a group by thousands.
    is_same_group = groups[0].number % 1000 == groups[-1].number % 1000
    group = groups[-1] if is_same_group else groups[0]
    if len(operations) == len(group.symop_list):
        return [_with_operations(group, operations)]

    origins = _list_origins(group)
    suffix = SYMBOL_SUFFIX.search(symbol)
    code = suffix[0].strip(": ") if suffix else block.get("_space_group_IT_coordinate_system_code")
    if origins and code in ORIGIN_CHOICES:
        return [origins[ORIGIN_CHOICES[code]]]
    return list(origins.values()) or [group]


def _list_origins(group: SpaceGroup) -> dict[str, SpaceGroup]:
    """Return a space group with the origin choices "1" and "2"; nothing if it has only one."""
    origins = {}
    for hall_number in range(1, N_HALL_SYMBOLS + 1):
        setting = spglib.get_spacegroup_type(hall_number)
        if setting and setting.number == group.number % 1000 and setting.choice in ("1", "2"):
            symmetry = spglib.get_symmetry_from_database(hall_number) or {}
            operations = list(
                map(SymOp, symmetry["rotations"], symmetry["translations"], strict=True)
            )
            origins[setting.choice] = _with_operations(group, operations)
    return origins


def _with_operations(group: SpaceGroup, operations: list[SymOp]) -> SpaceGroup:
    group = copy(group)
    group.symop_list = operations
    return group


def _find_element(label: str, formula: list[str]) -> str:
    """Return the element with which a label begins, as in Ti4+ or FeT; preferably the formula's."""
    letters = "".join(filter(str.isalpha, label))
    letters = OTHER_LABELS.get(letters, letters)
    elements = [symbol for symbol in (letters[:2], letters[:1]) if symbol in ELEMENTS]
    # Directions need no elements, so an unknown one is refused only where it has to scatter.
    return max(elements, key=lambda symbol: symbol in formula, default=letters)


def _first_entry(block: Any, keys: tuple[str, ...]) -> Any:
    return next((block[key] for key in keys if key in block), "")
