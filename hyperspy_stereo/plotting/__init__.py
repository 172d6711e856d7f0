"""Figures: a renderer-independent 3D scene, its renderers, image overlays and charts."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach(
    __name__,
    submod_attrs={
        "detector_chart": ["plot_detectors"],
        "network_charts": ["plot_depths", "plot_directions", "plot_lengths"],
        "network_scene": ["plot_network"],
        "overlay": [
            "anaglyph",
            "plot_anaglyph",
            "plot_detection",
            "plot_disparity",
            "plot_lines",
            "plot_reprojection",
            "stretch",
        ],
        "particle_charts": [
            "plot_angle_effect",
            "plot_particle_histogram",
            "plot_particle_image",
            "plot_radial_distribution",
        ],
        "particle_scene": ["plot_particles"],
        "scene": ["Camera", "to_y_up"],
        "simulation_charts": ["plot_convergence", "plot_disc", "plot_truth"],
        "stereogram": ["plot_stereogram"],
        "topology_charts": ["plot_segmentation", "plot_topology_score"],
        "turntable": ["save_turntable", "turntable_frames"],
    },
)
