"""Small .cif files without operations: symbol, number, cell in Angstrom, and atoms."""

FILES = {
    "Cu3Au": ("P m -3 m", 221, (3.75,) * 3, "Au .5 .5 .5; Cu .5 0 0"),
    "Co3(Al,W)": (
        *("P m -3 m", 221, (3.6,) * 3),
        *("Al 0 0 0 .5; W 0 0 0 .5; Co 0 .5 .5 1; C .5 .5 .5 .05", "occupancy"),
    ),
    "FePt": ("P 4/m m m", 123, (3.85, 3.85, 3.71), "Fe1 0 0 0; Fe2 .5 .5 0; Pt 0 .5 .5"),
    "FePt, two atoms": ("P 4/m m m", 123, (2.722, 2.722, 3.71), "Fe 0 0 0; Pt .5 .5 .5"),
    "CoAl": ("P m -3 m", 221, (2.86,) * 3, "Co 0 0 0; Al .5 .5 .5"),
    "CuZn": ("P m -3 m", 221, (2.95,) * 3, "Cu 0 0 0; Zn .5 .5 .5"),
    "Ti3Al": (
        *("P 63/m m c", 194, (5.78, 5.78, 4.65, 90, 90, 120)),
        "Ti .833 .666 .25; Al .3333 .6667 .25",
    ),
    "LiF": ("F m -3 m", 225, (4.03,) * 3, "Li 0 0 0; F .5 .5 .5"),
    "Ge": ("F d -3 m S", 227, (5.658,) * 3, "Ge 0 0 0"),
    "InP": ("F -4 3 m", 216, (5.869,) * 3, "In 0 0 0; P .25 .25 .25"),
    "ZnO": (
        *("P 63 m c", 186, (3.25, 3.25, 5.21, 90, 90, 120)),
        "Zn .3333 .6667 0; O .3333 .6667 .382",
    ),
    "KTaO3": ("P m -3 m", 221, (3.989,) * 3, "K 0 0 0; Ta .5 .5 .5; O 0 .5 .5"),
    "ReO3": ("P m -3 m", 221, (3.75,) * 3, "Re 0 0 0; O .5 0 0"),
    "rutile": ("P 42/m n m", 136, (4.594, 4.594, 2.959), "Ti 0 0 0; O .305 .305 0"),
    "sapphire": ("R -3 c H", 167, (4.759, 4.759, 12.99, 90, 90, 120), "Al 0 0 .352; O .306 0 .25"),
}


def write_cif(folder, symbol, number, cell, atoms, *further_columns):
    keys = "length_a", "length_b", "length_c", "angle_alpha", "angle_beta", "angle_gamma"
    rows = ["data_crystal", f"_space_group_name_H-M_alt '{symbol}'"]
    rows += [f"_space_group_IT_number {number}"]
    rows += [f"_cell_{key} {value}" for key, value in zip(keys, (*cell, 90, 90, 90), strict=False)]
    columns = "label", "fract_x", "fract_y", "fract_z", *further_columns
    rows += ["loop_", *(f"_atom_site_{column}" for column in columns), *atoms.split("; ")]
    path = folder / f"crystal{len(list(folder.iterdir()))}.cif"
    path.write_text("\n".join(rows) + "\n")
    return path
