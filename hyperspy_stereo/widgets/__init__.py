"""Everything that one rotates, drags or clicks in a notebook."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach(
    __name__,
    submod_attrs={
        "contrast_explorer": ["ContrastCase", "ContrastExplorer"],
        "detector_pair": ["DetectorPair"],
        "line_editor": ["LineEditor"],
        "reconstruction_panel": ["ReconstructionPanel"],
        "reconstruction_pictures": ["matched_figure"],
        "reconstruction_steps": ["Knobs", "ReconstructionSteps"],
        "specimen_view": ["plot_specimen"],
        "stereo_explorer": ["StereoExplorer"],
    },
)
