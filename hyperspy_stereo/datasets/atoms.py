"""Images of atomic columns with their truth, for learning and testing."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np
from scipy.ndimage import gaussian_filter

from hyperspy_stereo.signals.atomic_image import AtomicImage

if TYPE_CHECKING:
    import pandas as pd

MAX_LOSSES = 20


def example_atoms(
    mode: str = "HAADF",
    dose: float | None = None,
    frames: int = 1,
    seed: int = 0,
    *,
    losses: int = 0,
) -> tuple[AtomicImage, pd.DataFrame]:
    """A noisy image of a nanoparticle in which each column of atoms is a spot, and its truth.

    Parameters
    ----------
    mode : {"HAADF", "HRTEM"}
        Annular dark field of platinum, as a share of the beam; or electrons that went through
        ceria, 1 in vacuum. Both along [110].
    dose : float, optional
        Electrons per square Angstrom in each frame; 10000 for dark field, else 64 (a
        signal-to-noise ratio of 2).
    frames : int, default 1
        More than one frame makes a time series.
    seed : int, default 0
        Of the noise.
    losses : int, default 0
        Phase contrast: so many columns lose two atoms in the middle of the series.

    Returns
    -------
    image : AtomicImage
    truth : DataFrame
        x, y (nm) and atoms of each column that is counted; with `losses` also the atoms `lost`.

    Raises
    ------
    ValueError
        If there is no such mode, the dose or number of frames is not above zero, or the losses
        are not possible.

    Examples
    --------
    >>> image, truth = example_atoms("HRTEM")
    >>> image, len(truth)
    (<AtomicImage, title: ceria, dimensions: (|160, 160)>, 86)
    """
    import pandas as pd

    if mode not in ("HAADF", "HRTEM"):
        raise ValueError(f'mode is "HAADF" or "HRTEM"; got {mode!r}.')
    dose = (1e4 if mode == "HAADF" else 64.0) if dose is None else dose
    if not dose > 0 or frames < 1:
        raise ValueError(f"dose and frames must be above zero; got {dose!r} and {frames!r}.")
    if losses and not (mode == "HRTEM" and frames > 1 and 0 < losses <= MAX_LOSSES):
        raise ValueError(
            f'losses is {losses!r}; 1 to {MAX_LOSSES} are possible, in a time series of "HRTEM".'
        )
    instrument: dict[str, object] = {"beam_energy": 300.0}
    if mode == "HAADF":
        # Share of the beam on the detector, made by benchmarks/columns/platinum.py.
        with np.load(Path(__file__).parent / "platinum.npz") as file:
            image, step, columns = file["image"], float(file["step"]), file["columns"]
        source = 0.35  # Angstrom, standard deviation of the probe's source
        image = gaussian_filter(image.astype(float), source / step)
        instrument |= {"convergence_angle": 21.0, "acquisition_mode": "STEM"}
        instrument |= {"detector_angles": (60.0, 160.0)}
    else:
        image, step, columns = _ceria()
        instrument |= {"acquisition_mode": "TEM"}
    series = np.broadcast_to(image, (frames, *image.shape))
    if losses:
        later, _, remaining = _ceria(losses)
        series = np.where(np.arange(frames)[:, None, None] < frames // 2, image, later)
    electrons = dose * step**2
    counts = np.random.default_rng(seed).poisson(series * electrons)
    noisy = (counts / electrons).astype(np.float32)
    space = [{"name": n, "scale": step / 10, "units": "nm", "size": len(image)} for n in "yx"]
    time = [{"name": "time", "scale": 1.0, "units": "s", "size": frames}] if frames > 1 else []
    result = AtomicImage(noisy if frames > 1 else noisy[0], axes=time + space)
    result.metadata.General.title = "platinum" if mode == "HAADF" else "ceria"
    result.metadata.set_item("Acquisition_instrument.TEM", instrument)
    x, y = (columns[:, :2].T - step / 2) / 10  # from the centre of the first pixel
    truth = pd.DataFrame({"x": x, "y": y, "atoms": columns[:, 2].astype(int)})
    if losses:
        truth["lost"] = (columns[:, 2] - remaining[:, 2]).astype(int)
    return result, truth


@cache
def _ceria(losses: int = 0) -> tuple[np.ndarray, float, np.ndarray]:
    """Image with 1 in vacuum, its pixel, and the columns of cerium, after some losses."""
    from hyperspy_stereo.columns.multislice import GRID, Optics, exit_wave, image_of
    from hyperspy_stereo.columns.projection import projected
    from hyperspy_stereo.crystal import crystal
    from hyperspy_stereo.simulation.crystallite import random_crystallite

    field = 40.0
    particle = random_crystallite(
        projected(crystal("CeO2")), field, 466, most=9, vacancies=0.0, carbon=0.0, whole=True
    )
    columns, occupancy = particle.columns.copy(), np.ones(len(particle.atoms))
    thick = np.random.default_rng(0).permutation(np.flatnonzero(columns[:, 2] > 2))
    for column in thick[:losses]:
        distance = np.linalg.norm(particle.atoms[:, :2] - columns[column, :2], axis=1)
        own = np.flatnonzero(distance < 0.1)
        occupancy[own[np.argsort(particle.atoms[own, 2])[:2]]] = 0
        columns[column, 2] -= 2
    wave = exit_wave(
        particle.atoms,
        particle.elements,
        (round(field / GRID),) * 2,
        debye_waller=particle.debye_waller,
        spacing=particle.spacing,
        occupancy=occupancy,
    )
    fine = image_of(wave, Optics())
    size = len(fine) // 2
    return fine.reshape(size, 2, size, 2).mean(axis=(1, 3)), 2 * GRID, columns
