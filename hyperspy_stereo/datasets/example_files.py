"""Example files of each kind of recording, for those who have none of their own yet."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from pathlib import Path

import h5py
import numpy as np
from hyperspy.signals import Signal2D

from hyperspy_stereo import datasets  # lazy, so that stored examples need no simulator or pyxem
from hyperspy_stereo.datasets.boundary_image import PIXEL_NM, paint_boundary_image
from hyperspy_stereo.datasets.demo_images import copy_demo_field, copy_demo_images
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.datasets.study_images import write_irradiated, write_study
from hyperspy_stereo.files.kinds import FileKind
from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.simulation.checks import require


def write_example(kind: str, folder: str | os.PathLike = ".") -> list[Path]:
    """Write simulated files of one kind of recording, on which to try the package.

    "field", "demo_scan" and "images" are stored in the package. The first call for another kind
    may simulate for a few minutes.

    Parameters
    ----------
    kind : str
        One of these:

        - "field": the subfolder ``nickel_field`` with eight bright-field STEM images of 1.15 µm,
          their patterns and the acquisition table ``notes.csv``; `holder_axis` is 123, and
          `pattern_rotation` is 25.
        - "demo_scan": ``nickel.hspy``, a 4D-STEM scan under 60 mrad, focused above the foil.
        - "pair": ``left.hspy`` and ``right.hspy``, two images that are tilted 8 degrees apart.
        - "images": ``nickel_1.dm4`` to ``nickel_6.dm4`` and ``notes.csv``, of a small area.
        - "scan": ``scan.hspy``, a smaller scan of nickel under 60 mrad, focused above the foil.
        - "series": ``nickel_a.hspy`` to ``nickel_c.hspy``, the scans of :func:`example_series`.
        - "particles": ``segment_1.hspy`` to ``segment_4.hspy``, the images of detector segments
          at 45, 135, 225 and 315 degrees, of which opposite ones look 3 degrees apart. They show
          a suspension that is 200 nm thick, of particles that attract each other.
        - "atoms": ``platinum.hspy``, the dark-field image of :func:`example_atoms`.
        - "boundary": ``boundary.hspy``, one painted bright-field image of 1.28 µm with
          dislocations, a grain boundary and a hole.
        - "study": the subfolder ``aluminium`` with painted images of two specimens, their
          ``notes.csv``, and the two-beam pattern ``cbed.tif`` of g = (220) at 200 keV.
        - "irradiated": the subfolder ``iron`` with painted images of loops, black dots and lines
          after two doses, and their ``notes.csv``.
    folder : str or path
        Folder for the files, which is made if it is missing.

    Returns
    -------
    list of Path

    Raises
    ------
    ValueError
        If the kind is unknown, or a file of one of these names exists and is no such example.

    Examples
    --------
    >>> write_example("demo_scan")  # doctest: +SKIP
    >>> load("nickel.hspy").reconstruct(defocus_sign=1)  # doctest: +SKIP
    """
    kinds = [*_COPIED, *_SIMULATED]
    require(kind in kinds, "kind", f"one of {', '.join(map(repr, kinds))}", kind)
    folder = Path(folder).expanduser()
    if kind in _COPIED:
        return _COPIED[kind](folder)
    names, simulate = _SIMULATED[kind]
    paths = [folder / f"{name}.hspy" for name in names]
    for path in paths:
        FileKind("an example of this package", _is_example).check_target(path, makes_folder=True)
    folder.mkdir(parents=True, exist_ok=True)
    for signal, path in zip(simulate(), paths, strict=True):
        signal.metadata.General.title = path.stem
        signal.metadata.add_node("Simulation")
        with replacing(path) as temporary:
            signal.save(temporary, compression=None)
    return paths


def _is_example(path: Path) -> bool:
    with h5py.File(path) as file:
        return f"Experiments/{path.stem}/metadata/Simulation" in file


def _simulate_pair() -> list[Signal2D]:
    views, _ = datasets.example_tilt_series()  # they are 4 degrees apart
    return _as_images(views.data[[1, 3]], views.axes_manager.signal_axes[0].scale)


def _simulate_segments() -> list[Signal2D]:
    from hyperspy_stereo.simulation import particles

    radius_nm, pixel_nm, side_px, thickness_nm, seed = 2.4, 0.4, 512, 200.0, 3100
    attraction = particles.Interaction(depth=2.5, gap=1.0, width=0.4)
    radii, size_nm = np.full(275, radius_nm), (side_px * pixel_nm, side_px * pixel_nm)
    centres = particles.equilibrium(radii, size_nm, thickness_nm, attraction, 60, seed)
    incidence = particles.segment_incidence(3.0)
    views = particles.particle_views(
        centres, radius_nm, incidence, (side_px, side_px), pixel_nm, noise=0.15, seed=seed
    )
    return _as_images(views.images, pixel_nm)


def _as_images(stack: np.ndarray, pixel_nm: float) -> list[Signal2D]:
    images = [Signal2D(data) for data in stack]
    for image in images:
        image.axes_manager.signal_axes.set(name=("x", "y"), scale=pixel_nm, units="nm")
    return images


_COPIED = {
    "field": copy_demo_field,
    "images": copy_demo_images,
    "study": write_study,
    "irradiated": write_irradiated,
}
_SIMULATED: dict[str, tuple[list[str], Callable[[], Sequence[Signal2D]]]] = {
    "pair": (["left", "right"], _simulate_pair),
    "demo_scan": (["nickel"], lambda: [load_demo_scan()[0]]),
    "scan": (["scan"], lambda: [datasets.example_4dstem("many")[0]]),
    "series": (["nickel_a", "nickel_b", "nickel_c"], lambda: datasets.example_series()[0]),
    "particles": ([f"segment_{number}" for number in range(1, 5)], _simulate_segments),
    "boundary": (["boundary"], lambda: _as_images(paint_boundary_image()[None], PIXEL_NM)),
    "atoms": (["platinum"], lambda: [datasets.example_atoms()[0]]),
}
