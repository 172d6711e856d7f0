"""Nanoparticles: detection, matching and fitting; the resulting cloud and its g(r)."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach(
    __name__,
    submod_attrs={
        "classical": ["contour_particles", "hough_particles"],
        "cloud": ["ParticleCloud"],
        "detection": ["detect_particles"],
        "fit": ["Cameras", "one_view", "position_bound"],
        "matching": ["ParticleMatch", "ViewErrors"],
        "profile": ["Detections", "ParticleShape"],
        "radial_distribution": ["RadialDistribution"],
        "reconstruction": ["reconstruct_particles"],
        "scale": ["check_diameter", "find_shape"],
    },
)
