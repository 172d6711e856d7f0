"""Crystals: structure, extinction, Burgers vectors, and lines in the frame of the crystal."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach(
    __name__, submod_attrs={"structure": ["Crystal", "crystal"]}
)
