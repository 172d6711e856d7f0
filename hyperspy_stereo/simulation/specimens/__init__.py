"""Random but physical specimens, and the arrangements of dislocations that they are made of."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach(
    __name__,
    submod_attrs={
        "arrangements": [
            "bowed_lines",
            "dipole",
            "dissociated",
            "helix",
            "junction",
            "loop",
            "network",
            "pile_up",
            "tangle",
            "threading_lines",
        ],
        "boundaries": ["grain_deviations", "interface_dislocations", "lamellae", "visible_lengths"],
        "foil": ["random_bend", "random_orientation", "random_spots", "random_wedge"],
        "random": ["KINDS", "random_specimen"],
        "systems": ["Arrangement", "Glide", "glide_systems", "loop_systems"],
    },
)
