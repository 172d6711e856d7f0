"""3D dislocations and nanoparticles from two or more STEM views: a HyperSpy extension.

Nothing heavy is imported here: HyperSpy finds the signal classes through
``hyperspy_extension.yaml`` and imports them when a signal of their type is made.
"""

import importlib

from hyperspy_stereo import _moved
from hyperspy_stereo._version import __version__

_PUBLIC = {
    "AlignmentWarning": "warning_classes",
    "CalibrationWarning": "warning_classes",
    "ImageQualityWarning": "warning_classes",
    "AtomicImage": "signals.atomic_image",
    "ColumnMap": "signals.column_map",
    "Diffraction4DStereo": "signals.scan",
    "DislocationMap": "signals.dislocation_map",
    "DislocationNetwork": "lines.network",
    "ParticleCloud": "particles.cloud",
    "ParticleMap": "signals.particle_map",
    "RadialDistribution": "particles.radial_distribution",
    "StereoPair": "signals.stereo_pair",
    "TopologyScore": "topology.result",
    "load": "signals.loading",
    "stitch": "signals.mosaic",
}
_FOLDERS = (
    "columns",
    "crystal",
    "datasets",
    "files",
    "geometry",
    "image",
    "lines",
    "particles",
    "plotting",
    "registration",
    "scan",
    "signals",
    "simulation",
    "topology",
    "training",
    "weights",
    "widgets",
)

__all__ = ["__version__", *_PUBLIC, *_FOLDERS]


def __dir__():
    return sorted(__all__)


def __getattr__(name):
    if name in _PUBLIC:
        return getattr(importlib.import_module(f"hyperspy_stereo.{_PUBLIC[name]}"), name)
    if name in _FOLDERS or name in _moved.MOVED:
        return importlib.import_module(f"hyperspy_stereo.{name}")
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
