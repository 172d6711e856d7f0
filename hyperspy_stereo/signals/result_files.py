"""Recognise the files of results, which HyperSpy does not read, and open them."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import whole_file

SUFFIXES = (".csv", ".vtp", ".npz", ".xyz", ".ca", ".data", ".json", ".safetensors", ".html")


def load_result_file(path: Path) -> Any:
    """Return the network, cloud, g(r) or weights in a file with one of `SUFFIXES`."""
    from hyperspy_stereo.particles import cloud_files
    from hyperspy_stereo.particles.cloud import ParticleCloud
    from hyperspy_stereo.particles.distribution import distribution_file
    from hyperspy_stereo.particles.distribution.radial_distribution import RadialDistribution
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.results.projected import ProjectedLines

    suffix = path.suffix.lower()
    if suffix == ".html":
        raise ValueError(
            f"{path.name} is a page to look at: open it in a browser. To load a result again, keep "
            'it by save("name.vtp").'
        )
    if suffix == ".safetensors" or (suffix == ".json" and _describes_weights(path)):
        raise ValueError(
            f"{path.name} belongs to the weights of a neural network: give them to the step that "
            f"uses them, detect_dislocations(weights={path.with_suffix('.safetensors').name!r})."
        )
    if suffix == ".json":
        from hyperspy_stereo.topology.weights import load_weights

        return load_weights(path)
    if kinds.PROJECTED_LINES.is_in(path):
        return ProjectedLines.load(path)
    description = _description(path)
    if suffix == ".xyz" or cloud_files.FORMAT in description:
        return ParticleCloud.load(path)
    if description.startswith(distribution_file.START) or distribution_file.FORMAT in description:
        return distribution_file.load_distribution(RadialDistribution, path)
    return DislocationNetwork.load(path)


def _describes_weights(path: Path) -> bool:
    return path.with_suffix(".safetensors").exists()


def _description(path: Path) -> str:
    """Return what a ``.csv`` or ``.vtp`` file says of its format; of others, nothing."""
    from hyperspy_stereo.files.text_table import decoded
    from hyperspy_stereo.files.vtp import read_document, read_metadata

    with whole_file(path, "file of a result"):
        if path.suffix.lower() == ".vtp":
            return str(json.loads(read_metadata(read_document(path)))["format"])
        if path.suffix.lower() == ".csv":
            return decoded(path.read_bytes())
    return ""
