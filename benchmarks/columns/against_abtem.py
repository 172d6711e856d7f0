"""Cross-sections and an HRTEM image beside those of abTEM, on grids that have converged.

    python -m benchmarks columns against-abtem

It needs ``pip install abtem``. Both programs take the scattering factors of Lobato and Van Dyck.
The cross-sections are means over plane waves within the probe, each with its own frozen phonons.
"""

from __future__ import annotations

from typing import Any

import numpy as np
from skimage.transform import downscale_local_mean

from benchmarks.columns.convergence import DETECTORS, FIELD, PIXEL, draw_particle, simulate_hrtem
from hyperspy_stereo.columns import Optics, cross_sections, projected
from hyperspy_stereo.columns.multislice import wavelength
from hyperspy_stereo.crystal import crystal

GRID_ANGSTROM, HRTEM_GRID_ANGSTROM = 0.01, 0.03125
N_WAVES, N_ATOMS = 24, 7
CELLS = 2, 3  # of the slab, with two columns each


def simulate_cross_sections(element: str) -> np.ndarray:
    """Return abTEM's cross-sections of 1 to `N_ATOMS` atoms along [110]."""
    import abtem
    from ase.build import fcc110

    settings, projection = DETECTORS[element], projected(crystal(element))
    rng = np.random.default_rng(0)
    slab = fcc110(element, (*CELLS, 2 * N_ATOMS), a=np.sqrt(2) * projection.spacing)
    slab.cell[2, 2] = N_ATOMS * projection.spacing
    slab.positions[:, 2] += projection.spacing / 4
    box, energy = slab.cell.lengths()[:2], 1e3 * settings.beam_energy
    sigma = np.sqrt(projection.debye_waller[element] / (8 * np.pi**2))
    shape = tuple(16 * np.ceil(box / GRID_ANGSTROM / 16).astype(int))
    kx, ky = np.meshgrid(*map(np.fft.fftfreq, shape, box / shape, strict=True), indexing="ij")
    angles = 1e3 * wavelength(settings.beam_energy) * np.hypot(kx, ky)
    is_counted = (angles >= settings.detector_angles[0]) & (angles < settings.detector_angles[1])
    in_probe = np.flatnonzero(angles <= settings.convergence_angle)
    by_angle = in_probe[np.argsort(angles.flat[in_probe])]

    total = np.zeros(N_ATOMS)
    for ring in np.array_split(by_angle, N_WAVES):
        spectrum = np.zeros(shape, np.complex64)
        spectrum.flat[rng.choice(ring)] = 1
        waves = abtem.Waves(np.fft.ifft2(spectrum), energy=energy, extent=box)
        moved = slab.copy()
        moved.positions[:, :2] += rng.normal(0, sigma, (len(slab), 2))
        potential = build_potential(moved, shape, projection.spacing / 2)
        for number in range(N_ATOMS):
            waves = waves.multislice(potential[2 * number : 2 * number + 2])
            total[number] += np.sum(np.abs(np.fft.fft2(waves.array)[is_counted]) ** 2)
    return total / N_WAVES * box.prod() / (2 * np.prod(CELLS))


def build_potential(atoms: Any, shape: tuple, thickness: float, **options: Any) -> Any:
    """Return the slices of the potential of some atoms."""
    import abtem

    potential = abtem.Potential(atoms, gpts=shape, slice_thickness=thickness, **options)
    return potential.build(lazy=False)


def image_ceria() -> np.ndarray:
    """Return abTEM's image of the particle of `simulate_hrtem`."""
    import abtem
    from ase import Atoms

    particle, optics = draw_particle("CeO2"), Optics()
    positions = particle.atoms - (HRTEM_GRID_ANGSTROM / 2, HRTEM_GRID_ANGSTROM / 2, 0)
    positions[:, 2] += 0.1 - positions[:, 2].min()
    depth = (round(np.ptp(positions[:, 2]) / particle.spacing) + 1) * particle.spacing
    atoms = Atoms(list(particle.elements), positions, cell=(FIELD, FIELD, depth))
    sigmas = {name: np.sqrt(b / (8 * np.pi**2)) for name, b in particle.debye_waller.items()}
    side = round(FIELD / HRTEM_GRID_ANGSTROM)
    blurred = abtem.parametrizations.LobatoParametrization(sigmas=sigmas)
    potential = build_potential(atoms, (side, side), particle.spacing / 4, parametrization=blurred)
    wave = abtem.PlaneWave(energy=1e3 * optics.beam_energy).multislice(potential, lazy=False)
    # abTEM's focal spread is the half width at 1/e, and its C10 is positive for overfocus.
    lens = abtem.CTF(
        C10=optics.defocus,
        C30=optics.cs,
        C50=optics.c5,
        focal_spread=np.sqrt(2) * optics.focal_spread,
    )
    image = wave.apply_ctf(lens).intensity().array.T
    return downscale_local_mean(image, round(PIXEL / HRTEM_GRID_ANGSTROM))


def main() -> None:
    import abtem

    abtem.config.set({"fft": "numpy"})
    print(f"abTEM {abtem.__version__}")
    own, other = simulate_hrtem(), image_ceria()
    print(
        f"HRTEM of ceria: difference {np.std(own - other) / other.std():.3f} of the contrast, "
        f"correlation {np.corrcoef(own.ravel(), other.ravel())[0, 1]:.3f}",
        flush=True,
    )
    for element in ("Au", "Al"):
        own = cross_sections(projected(crystal(element)), DETECTORS[element], N_ATOMS)[1:]
        other = simulate_cross_sections(element)
        print(
            f"{element}: one atom {own[0]:.5f} and {other[0]:.5f}, {N_ATOMS} atoms {own[-1]:.4f} "
            f"and {other[-1]:.4f}, largest difference {np.abs(own / other - 1).max():.3f}",
            flush=True,
        )


if __name__ == "__main__":
    main()
