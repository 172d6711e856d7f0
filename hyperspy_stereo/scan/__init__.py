"""A scan of diffraction patterns: its disc, its calibration, and the views of virtual detectors."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach(
    __name__,
    submod_attrs={
        "dead_pixels": [
            "dead_for_moving_masks",
            "describe_lost_frames",
            "filled",
            "find_dead_pixels",
            "lost_frames",
            "odd_for_moving_masks",
            "odd_pixels",
            "without_lost_frames",
        ],
        "descan": ["ScanParts", "fit_descan", "fit_moving_disc", "steady_mean", "sum_parts"],
        "detectors": [
            "default_radius",
            "detector_masks",
            "incidence_of",
            "layout_positions",
            "segment_masks",
            "slit_semi_axes",
        ],
        "disc": ["Disc", "fit_disc"],
        "kikuchi": ["kikuchi_azimuth"],
        "projection": ["project"],
        "rectified": ["inside_scan", "rectified_frame", "rectify"],
        "rotation": ["RotationFit", "fit_rotation", "scan_rotation"],
        "slit": ["Slit", "clearest_slit"],
    },
)
