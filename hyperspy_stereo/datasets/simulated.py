"""Simulated views and scans as signals of this package, with their truth."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import asdict
from typing import Any

import numpy as np

from hyperspy_stereo.signals.scan import Diffraction4DStereo
from hyperspy_stereo.signals.stereo_pair import StereoPair
from hyperspy_stereo.simulation.checks import is_whole, require
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.imaging.scan_stack import ScanStack, scan_stack
from hyperspy_stereo.simulation.imaging.stereo_views import (
    StereoViews,
    segment_views,
    stereo_views,
    tilt_views,
)
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.specimens.random import random_specimen
from hyperspy_stereo.simulation.truth import ScanTruth, Truth


def simulate_stereo_pair(
    specimen: Specimen | None = None,
    microscope: Microscope | None = None,
    *,
    seed: int = 0,
    **settings: Any,
) -> tuple[StereoPair, Truth]:
    """Simulate two or more tilt-less views of a specimen.

    Parameters
    ----------
    specimen : Specimen, optional
        By default :func:`~hyperspy_stereo.simulation.specimens.random_specimen` with this seed.
    microscope : Microscope, optional
        By default ``Microscope()``: 200 kV, pixels of 1 nm, the noise of a good image.
    seed : int, default 0
        Of the noise, and of a random specimen.
    **settings
        stereo_angle, n_views, azimuth, detector_radius, detector_shape, signal, slice_thickness,
        line_width, poisson_ratio: passed to
        :func:`hyperspy_stereo.simulation.imaging.stereo_views.stereo_views`.

    Returns
    -------
    pair : StereoPair
        Share of the incident electrons; axes in nm. The rows run along the parallax: the Kikuchi
        line unless `azimuth` says otherwise.
    truth : Truth
        In the frame of the images.

    Raises
    ------
    ValueError
        If a setting is out of its range, or specimen and microscope differ in voltage.

    Examples
    --------
    >>> foil = random_specimen(0, size=(64, 64), thickness=80, n_lines=1)
    >>> pair, truth = simulate_stereo_pair(foil, stereo_angle=5)
    >>> pair
    <StereoPair, title: simulated stereo pair, dimensions: (2|64, 64), stereo angle 5°, 1 nm/px>
    """
    return _pair(stereo_views, "stereo pair", specimen, microscope, seed, settings)


def simulate_tilt_series(
    specimen: Specimen | None = None,
    angles: Sequence[float] = (8.0, 4.0, 0.0, -4.0, -8.0),
    microscope: Microscope | None = None,
    *,
    seed: int = 0,
    **settings: Any,
) -> tuple[StereoPair, Truth]:
    """Simulate views of a specimen that is tilted between exposures.

    Parameters
    ----------
    specimen, microscope, seed
        As in :func:`simulate_stereo_pair`, with the same errors.
    angles : sequence of float, default (8, 4, 0, -4, -8)
        Tilts in degrees.
    **settings
        axis_depth, azimuth, deviation_error, signal, slice_thickness, line_width, poisson_ratio:
        passed to :func:`hyperspy_stereo.simulation.imaging.stereo_views.tilt_views`.

    Returns
    -------
    views, truth : StereoPair, Truth
        One view for each angle, from the largest to the smallest; geometry "tilt", the tilt axis
        along the columns, registered up to the drift of each scan. The truth is in their frame.

    Examples
    --------
    >>> foil = random_specimen(0, size=(64, 64), thickness=80, n_lines=1)
    >>> views, truth = simulate_tilt_series(foil, angles=(5, 0, -5))
    >>> views.geometry, views.incidence[:, 0].round(1)
    ('tilt', array([ 87.3,   0. , -87.3]))
    """
    settings = {"angles": angles, **settings}
    return _pair(tilt_views, "tilt series", specimen, microscope, seed, settings)


def simulate_segments(
    specimen: Specimen | None = None,
    microscope: Microscope | None = None,
    *,
    inner: float = 20.0,
    outer: float = 50.0,
    azimuths: Sequence[float] = (45.0, 135.0, 225.0, 315.0),
    seed: int = 0,
    **settings: Any,
) -> tuple[StereoPair, Truth]:
    """Simulate the views of a segmented annular detector, all of one exposure.

    Parameters
    ----------
    specimen, microscope, seed
        As in :func:`simulate_stereo_pair`, with the same errors. The segments must lie within the
        microscope's cone, 60 mrad by default.
    inner, outer : float, default 20, 50
        Radii of the segments, mrad.
    azimuths : sequence of float, default (45, 135, 225, 315)
        Directions of the middles of the segments in degrees, from x right towards y down: the
        quadrants of a usual detector.
    **settings
        width, n_samples, signal, slice_thickness, line_width, poisson_ratio: passed to
        :func:`hyperspy_stereo.simulation.imaging.stereo_views.segment_views`.

    Returns
    -------
    views, truth : StereoPair, Truth
        As in :func:`simulate_stereo_pair`; one view per segment, whose centroid is its incidence.

    Examples
    --------
    >>> foil = random_specimen(0, size=(64, 64), thickness=80, n_lines=1)
    >>> views, truth = simulate_segments(foil, n_samples=4)
    >>> np.sign(views.incidence).tolist()  # right and left, down and up
    [[1.0, 1.0], [-1.0, 1.0], [-1.0, -1.0], [1.0, -1.0]]
    """
    settings = {"inner": inner, "outer": outer, "azimuths": azimuths, **settings}
    return _pair(segment_views, "segments", specimen, microscope, seed, settings)


def _pair(
    make: Callable[..., StereoViews],
    name: str,
    specimen: Specimen | None,
    microscope: Microscope | None,
    seed: int,
    settings: dict[str, Any],
) -> tuple[StereoPair, Truth]:
    """Views of a specimen, or of a random one, as a signal, and their truth."""
    microscope = Microscope() if microscope is None else microscope
    specimen = _specimen(specimen, seed, microscope.voltage)
    views = make(specimen, microscope=microscope, seed=seed, **settings)
    return views_as_pair(views, f"simulated {name}", seed, settings), views.truth


def _specimen(specimen: Specimen | None, seed: int, voltage: float, **drawn: Any) -> Specimen:
    """The specimen given, or else a random one; checks the voltage."""
    if specimen is None:
        return random_specimen(seed, voltage=voltage, **drawn)
    if not isinstance(specimen, Specimen):
        raise TypeError(
            f"specimen must be a Specimen, got a {type(specimen).__name__}: make one by "
            "hyperspy_stereo.simulation.specimens.random.random_specimen(seed)."
        )
    # extinction distances change by less than the share by which the voltage does
    if specimen.voltage is not None and abs(voltage / specimen.voltage - 1) > 1e-3:
        raise ValueError(
            f"the specimen's extinction distance is that of {specimen.voltage:g} kV, but the "
            f"microscope has {voltage:g} kV: draw it with voltage={voltage:g}, or use "
            f"Microscope(voltage={specimen.voltage:g})."
        )
    return specimen


def views_as_pair(
    views: StereoViews, title: str, seed: int, settings: dict[str, Any]
) -> StereoPair:
    """Wrap recorded views with calibrated axes and metadata."""
    axes = [{"name": "view", "size": len(views.images), "navigate": True}]
    axes += [
        {"name": name, "size": size, "scale": views.truth.pixel_size, "units": "nm"}
        for name, size in zip("yx", views.images.shape[1:], strict=True)
    ]
    metadata = _metadata(views.truth.specimen, views.microscope, title, seed, settings)
    metadata["Simulation"]["azimuth"] = float(views.azimuth)
    metadata["Signal"] = {"signal_type": StereoPair._signal_type, "quantity": "I / I0"}
    pair = StereoPair(views.images, axes=axes, metadata=metadata)
    return pair.set_incidence(views.incidence, views.truth.geometry)


def _metadata(
    specimen: Specimen, microscope: Microscope, title: str, seed: int, settings: dict[str, Any]
) -> dict[str, Any]:
    """What every simulated signal says about its origin."""
    beam = specimen.beam
    instrument = {
        "beam_energy": float(microscope.voltage),
        "convergence_angle": float(microscope.convergence_angle),
        "acquisition_mode": "STEM",
    }
    crystal = {
        "name": specimen.crystal,
        "g": np.array(beam.g),
        "s": beam.s,
        "extinction_distance": beam.xi_g,
        "thickness": float(specimen.thickness),
    }
    simulation = {
        "seed": int(seed),
        "specimen_seed": specimen.seed,
        "dose": float(microscope.dose),
        "focus_depth": microscope.focus_in(specimen.thickness),
        "microscope": _plain(asdict(microscope)),
        "settings": _plain({"poisson_ratio": specimen.poisson_ratio, **settings}),
    }
    return {
        "General": {"title": title},
        "Acquisition_instrument": {"TEM": instrument},
        "Sample": {"Crystal": crystal},
        "Simulation": simulation,
    }


def _plain(value: Any) -> Any:
    """A setting in a form that every file format can hold."""
    if isinstance(value, dict):
        return {name: _plain(part) for name, part in value.items()}
    if isinstance(value, np.generic):
        return value.item()
    if value is None or isinstance(value, bool | int | float | str):
        return value
    if isinstance(value, np.ndarray | list | tuple):
        array = np.asarray(value)
        if array.dtype.kind in "biuf":
            # Tables stay arrays: a list of lists is not kept by every format.
            return array.tolist() if array.ndim == 1 else array.copy()
    return str(value)


def simulate_4dstem(
    specimen: Specimen | None = None,
    microscope: Microscope | None = None,
    *,
    scan_shape: tuple[int, int] | None = None,
    detector_shape: tuple[int, int] = (48, 48),
    seed: int = 0,
    **settings: Any,
) -> tuple[Diffraction4DStereo, ScanTruth]:
    """Simulate a 4D-STEM scan of a specimen with a convergent probe.

    Parameters
    ----------
    specimen : Specimen, optional
        By default a random one of 128 x 128 nm with about five lines and loops.
    microscope : Microscope, optional
        Its dose is that of the whole disc. By default 200 kV, a cone of 60 mrad, 60,000 electrons
        for each pattern, and the largest pixels with which the scan fits into the specimen's field
        of view.
    scan_shape : (int, int), optional
        Rows and columns of the scan. By default the whole field of view in steps of the
        microscope's pixel size; without a microscope, at most 64 in either direction.
    detector_shape : (int, int), default (48, 48)
        Rows and columns of the patterns. More cost time and memory in proportion.
    seed : int, default 0
        Of the noise, of what is not given about disc and descan, and of a random specimen.
    **settings
        ``beams="many"`` gives the contrast of a real crystal instead of that of two beams. This and
        aberrations, disc_radius, descan, scan_rotation, scan_flip, slice_thickness, ... go to
        :func:`hyperspy_stereo.simulation.imaging.scan_stack.scan_stack`.

    Returns
    -------
    signal : Diffraction4DStereo
        Counts; scan axes in nm, detector axes in mrad from the middle of the disc. It is not
        calibrated: that is what ``calibrate_disc`` and the other ``calibrate_`` methods are for.
    truth : ScanTruth
        In the frame of the scan; with `vacuum`, and what calibration should find.

    Raises
    ------
    ValueError
        If a setting is out of its range, or specimen and microscope differ in voltage.

    Examples
    --------
    >>> foil = random_specimen(0, size=(32, 32), thickness=80, n_lines=1)
    >>> s, truth = simulate_4dstem(foil, scan_shape=(8, 8), detector_shape=(24, 24))
    >>> s
    <Diffraction4DStereo, title: simulated 4D-STEM scan, dimensions: (8, 8|24, 24)>
    >>> round(s.calibrate_disc(vacuum=truth.vacuum).metadata.Stereo.Disc.radius, 1)
    9.6
    """
    if scan_shape is not None:
        fits = np.shape(scan_shape) == (2,) and all(is_whole(n, 2) for n in scan_shape)
        require(fits, "scan_shape", "(rows, columns), whole numbers of 2 or more", scan_shape)
    voltage = (microscope or Microscope()).voltage
    # Few lines: the time that a scan takes grows with their length.
    drawn = {"size": (128.0, 128.0), "n_lines": 5, "kinds": ("line", "threading", "loop")}
    specimen = _specimen(specimen, seed, voltage, **drawn)
    if microscope is None and scan_shape is None:
        microscope = Microscope(dose=60_000.0, pixel_size=max(specimen.size) / 64)
    scan = scan_stack(specimen, microscope, scan_shape, detector_shape, seed=seed, **settings)
    return scan_as_signal(scan, "simulated 4D-STEM scan", seed, settings), scan.truth


def scan_as_signal(
    scan: ScanStack, title: str, seed: int, settings: dict[str, Any]
) -> Diffraction4DStereo:
    """Wrap a simulated scan with calibrated axes and metadata."""
    rows, columns, height, width = scan.stack.shape
    x, y = scan.disc_centre
    angle = scan.mrad_per_px
    axes = [
        {"name": name, "size": size, "scale": scan.pixel_size, "units": "nm", "navigate": True}
        for name, size in (("y", rows), ("x", columns))
    ]
    axes += [
        {"name": name, "size": size, "scale": angle, "offset": -angle * middle, "units": "mrad"}
        for name, size, middle in (("ky", height, y), ("kx", width, x))
    ]
    shapes = {"scan_shape": (rows, columns), "detector_shape": (height, width)}
    metadata = _metadata(scan.specimen, scan.microscope, title, seed, {**shapes, **settings})
    metadata["Signal"] = {"signal_type": Diffraction4DStereo._signal_type, "quantity": "counts"}
    return Diffraction4DStereo(scan.stack, axes=axes, metadata=metadata)
