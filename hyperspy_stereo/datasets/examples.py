"""Small simulated data sets for notebooks, docs and tests; cached once simulated."""

from __future__ import annotations

import hashlib
import importlib
import json
from collections.abc import Callable
from contextlib import suppress
from dataclasses import fields, is_dataclass
from functools import partial
from pathlib import Path
from typing import Any, Literal

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.datasets.simulated import scan_as_signal, views_as_pair
from hyperspy_stereo.files.paths import cache_folder
from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.signals.scan import Diffraction4DStereo
from hyperspy_stereo.signals.stereo_pair import StereoPair
from hyperspy_stereo.simulation.checks import require
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.imaging.scan_stack import ScanStack, scan_stack
from hyperspy_stereo.simulation.imaging.stereo_views import stereo_views, tilt_views
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.specimens.random import random_specimen
from hyperspy_stereo.simulation.specimens.tilting import tilted_specimen
from hyperspy_stereo.simulation.truth import ScanTruth, Truth

SEED = 4
SERIES_SEED = 97
# For each scan of the example series: the direction of the beam, g, and the foil's shift in nm.
SERIES_SCANS = {
    "nickel_a": ((2, 5, 7), (1, 1, -1), (0, 0)),
    "nickel_b": ((3, 3, 7), (2, -2, 0), (15, -10)),
    "nickel_c": ((0, 3, 7), (2, 0, 0), (-10, 12)),
}


def example_specimen() -> Specimen:
    """A foil of 256 x 256 nm with some dislocations; always the same.

    Examples
    --------
    >>> example_specimen().size
    (256.0, 256.0)
    """
    kinds = ("line", "loop", "dissociated", "junction")
    return random_specimen(SEED, "CrMnFeCoNi", (256.0, 256.0), 120.0, 10, kinds, n_boundaries=0)


def example_stereo_pair() -> tuple[StereoPair, Truth]:
    """Two tilt-less views, 256 x 256 pixels of 1 nm, 6 degrees apart, and their truth.

    The first call simulates; later ones read the result from :func:`cache_folder`.

    Examples
    --------
    >>> pair, truth = example_stereo_pair()
    >>> pair
    <StereoPair, title: example stereo pair, dimensions: (2|256, 256), stereo angle 6°, 1 nm/px>
    """
    angle: dict[str, Any] = {"stereo_angle": 6.0}
    views = _cached("stereo_pair", lambda: stereo_views(example_specimen(), seed=SEED, **angle))
    return views_as_pair(views, "example stereo pair", SEED, angle), views.truth


def example_tilt_series() -> tuple[StereoPair, Truth]:
    """Five views tilted from 8 to -8 degrees, 256 x 256 pixels of 1 nm, and their truth; cached.

    Examples
    --------
    >>> views, truth = example_tilt_series()
    >>> views
    <StereoPair, title: example tilt series, dimensions: (5|256, 256), stereo angle 16°, 1 nm/px>
    """
    angles: dict[str, Any] = {"angles": (8.0, 4.0, 0.0, -4.0, -8.0)}
    views = _cached("tilt_series", lambda: tilt_views(example_specimen(), seed=SEED, **angles))
    return views_as_pair(views, "example tilt series", SEED, angles), views.truth


def example_4dstem(beams: Literal["two", "many"] = "two") -> tuple[Diffraction4DStereo, ScanTruth]:
    """A 4D-STEM scan of 64 x 64 patterns of 32 x 32 pixels, and its truth; cached.

    The scan is not calibrated yet; the truth has `vacuum` patterns for that.

    Parameters
    ----------
    beams : {"two", "many"}
        "two": GaN in a two-beam condition, focused on its middle. "many": nickel with the contrast
        of a real crystal and 20,000 electrons per position, focused 50 nm above the foil.

    Examples
    --------
    >>> s, truth = example_4dstem()
    >>> s
    <Diffraction4DStereo, title: example 4D-STEM scan, dimensions: (64, 64|32, 32)>
    """

    require(beams in ("two", "many"), "beams", '"two" or "many"', beams)

    def simulate() -> Any:
        size = (192.0, 192.0)
        if beams == "many":
            foil = random_specimen(SEED, "Ni", size, 160.0, 6, ("line", "loop"), n_boundaries=0)
            microscope = Microscope(dose=20_000.0, pixel_size=3.0, focus_depth=-50.0)
            return scan_stack(foil, microscope, None, (32, 32), slice_thickness=4.0, beams=beams)
        foil = random_specimen(SEED, "GaN", size, 120.0, 5, "threading", n_boundaries=0)
        microscope = Microscope(dose=60_000.0, pixel_size=3.0)
        return scan_stack(foil, microscope, detector_shape=(32, 32), seed=SEED)

    scan = _cached("4dstem" if beams == "two" else "4dstem_many_beams", simulate)
    return scan_as_signal(scan, "example 4D-STEM scan", SEED, {}), scan.truth


def example_series() -> tuple[list[Diffraction4DStereo], ScanTruth]:
    """Three 4D-STEM scans of one area of a nickel foil, under three reflections; cached.

    The foil is 140 nm thick and lies beyond the focus. Each scan has 72 x 72 steps of 4 nm, a
    convergence semi-angle of 55 mrad, and 30,000 electrons per position.

    Returns
    -------
    scans : list of Diffraction4DStereo
        Uncalibrated scans under g = 11-1, 2-20 and 200, for ``reconstruct_series``.
    truth : ScanTruth
        The truth of the first scan, whose frame is also that of the reconstructed network.

    Examples
    --------
    >>> scans, truth = example_series()  # doctest: +SKIP
    >>> truth.score(reconstruct_series(scans, "Ni", defocus_sign=1))  # doctest: +SKIP
    """
    stacks = {name: _cached(name, partial(_simulate_series_scan, name)) for name in SERIES_SCANS}
    scans = [scan_as_signal(stack, name, SERIES_SEED, {}) for name, stack in stacks.items()]
    return scans, stacks["nickel_a"].truth


def _simulate_series_scan(name: str) -> ScanStack:
    first_beam, first_g, _ = SERIES_SCANS["nickel_a"]
    first = FoilOrientation("Ni", first_beam, first_g, azimuth=90)
    foil = random_specimen(
        SERIES_SEED,
        size=(288.0, 288.0),
        thickness=140.0,
        n_lines=9,
        kinds=("line", "junction"),
        distractors=False,
        orientation=first,
        n_boundaries=0,
    )
    beam, g, shift = SERIES_SCANS[name]
    # A holder tilts the foil, and does not rotate it about the beam.
    g_x, g_y, _ = first.g_vector(g)
    orientation = FoilOrientation("Ni", beam, g, azimuth=np.degrees(np.arctan2(g_y, g_x)))
    tilted = tilted_specimen(foil, orientation, s=0.01, shift=shift)
    microscope = Microscope(convergence_angle=55, dose=30_000, pixel_size=4, focus_depth=-90)
    return scan_stack(
        tilted, microscope, None, (36, 36), slice_thickness=4, beams="many", converged=False
    )


def _cached(name: str, simulate: Callable[[], Any]) -> Any:
    """A result from its file, or simulated and then saved if the folder can be written."""
    path = cache_folder() / f"{name}-{_fingerprint()}.npz"
    with suppress(OSError, ValueError):  # if it is damaged, it is simulated anew and replaced
        if path.is_file():
            return load_result(path)
    result = simulate()
    with suppress(OSError):  # on a read-only or full disk the next call simulates again
        save_result(path, result)
    return result


def _fingerprint() -> str:
    """Hash of the code that simulates: a changed recipe never meets an old result."""
    package, digest = Path(__file__).parents[1], hashlib.sha256()
    for folder in ("crystal", "datasets", "geometry", "simulation"):
        for path in sorted((package / folder).rglob("*.py")):
            digest.update(path.relative_to(package).as_posix().encode() + path.read_bytes())
    return digest.hexdigest()[:16]


def save_result(path: str | Path, result: Any) -> Path:
    """Write a result of the simulation; the file appears whole or not at all."""
    path = Path(path)
    arrays: dict[str, np.ndarray] = {}

    def described(value: Any) -> Any:
        """A value as JSON; arrays go into the file by their number."""
        if isinstance(value, np.ndarray):
            arrays[f"array_{len(arrays)}"] = value
            return {"array": f"array_{len(arrays) - 1}"}
        if isinstance(value, list | tuple):
            return {type(value).__name__: [described(item) for item in value]}
        if is_dataclass(value):
            parts = {field.name: described(getattr(value, field.name)) for field in fields(value)}
            module = type(value).__module__.removeprefix("hyperspy_stereo.simulation.")
            return {"class": [module, type(value).__name__], "fields": parts}
        return value.item() if isinstance(value, np.generic) else value

    text = json.dumps(described(result))
    path.parent.mkdir(parents=True, exist_ok=True)
    with replacing(path) as temporary, temporary.open("wb") as file:
        np.savez_compressed(file, description=np.array(text), **arrays)  # type: ignore[arg-type]
    return path


def load_result(path: str | Path) -> Any:
    """Read what `save_result` wrote; nothing but numbers and classes of the simulation."""

    def restored(value: Any) -> Any:
        if not isinstance(value, dict):
            return value
        if "array" in value:
            return arrays[value["array"]]
        if "fields" in value:
            module, name = value["class"]
            made: Any = importlib.import_module(f"hyperspy_stereo.simulation.{module}")
            made = getattr(made, name)
            if not (isinstance(made, type) and is_dataclass(made)):
                raise TypeError(f"{name} is not a class of results")
            return made(**{key: restored(part) for key, part in value["fields"].items()})
        ((kind, items),) = value.items()
        return {"list": list, "tuple": tuple}[kind](restored(item) for item in items)

    try:
        with np.load(path, allow_pickle=False) as file:
            arrays = {name: file[name] for name in file.files}
        return restored(json.loads(str(arrays["description"])))
    except Exception as error:  # zip, zlib, numpy, json and our own classes raise some twelve kinds
        raise ValueError(
            f"{path} is damaged, or not a result of save_result: delete it and simulate again."
        ) from error
