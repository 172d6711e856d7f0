"""How many atomic columns are found and counted rightly.

    python -m benchmarks columns accuracy [--particles 12]

HAADF: the platinum particle of the package, simulated probe by probe. HRTEM: particles of ceria
that neither training nor settings have seen, at least two atoms thick on average, by a multislice
of vibrating atoms. Places and counts come from the image alone.
"""

import argparse
import time
import warnings
from contextlib import suppress
from functools import cache
from itertools import count, product

import numpy as np
import pandas as pd
from scipy.ndimage import gaussian_filter
from scipy.spatial import cKDTree

from hyperspy_stereo import AtomicImage
from hyperspy_stereo.columns import Optics, exit_wave, image_of, projected
from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.datasets import example_atoms
from hyperspy_stereo.simulation.crystallite import Crystallite, random_crystallite

NEAR = 0.08  # nm within which a column is the true one
FIELD = 40.0  # Angstrom
PIXEL = 0.25  # Angstrom
SUPPORT_RMS = 0.001, 0.002, 0.003  # of the beam; the thickest column has 0.085
SUPPORT_CORRELATIONS = 0.7, 2.0, 6.0  # Angstrom
FIRST = 2_000_000  # seeds that no training takes


def scores(found: pd.DataFrame, truth: pd.DataFrame) -> dict[str, float]:
    """Shares of columns, and sums over those that were found."""
    places, true = found[["x", "y"]].to_numpy(), truth[["x", "y"]].to_numpy()
    gap, nearest = cKDTree(true).query(places)
    own = gap < NEAR
    result = {"true": len(truth), "hit": len(set(nearest[own])), "false": int((~own).sum())}
    if "atoms" in found:
        error = found.atoms.to_numpy()[own] - truth.atoms.to_numpy()[nearest[own]]
        result |= {"exact": (error == 0).sum(), "one": (np.abs(error) <= 1).sum()}
        result["stated"] = found.probability.to_numpy()[own].sum()
    return result


def show(title: str, rows: list[dict[str, float]]) -> None:
    """One line of a table from the sums of several images."""
    total = pd.DataFrame(rows).sum()
    found = total.hit + total.false
    line = f"{title:34s} {total.hit / total.true:6.1%} {total.false / max(found, 1):6.1%}"
    if "exact" in total:
        line += "".join(f" {total[name] / total.hit:7.1%}" for name in ("exact", "one", "stated"))
    print(line, flush=True)


@cache
def simulated(
    number: int,
    carbon: float = 0,
    vacancies: float = 0,
    field: float = FIELD,
    material: str = "CeO2",
) -> tuple:
    """The image of a particle without noise, and its columns; every other one has steep edges."""
    rng, projection = np.random.default_rng([number, 3]), projected(crystal(material))
    about = {"carbon": carbon, "vacancies": vacancies, "steep": number % 2 == 1}
    for seed in count(FIRST + 100 * number):
        made = random_crystallite(projection, field, seed, most=10, whole=True, **about)
        if made.columns[:, 2].sum() > 2 * len(made.columns):
            break
    tilt, optics = tuple(np.radians(rng.normal(0, 0.3, 2))), Optics(defocus=rng.uniform(40, 80))
    return simulate_image(made, field, tilt, optics, rng), truth_of(made)


def simulate_image(
    made: Crystallite,
    field: float,
    tilt: tuple[float, float],
    optics: Optics,
    rng: np.random.Generator,
    occupancy: np.ndarray | None = None,
) -> np.ndarray:
    """The mean of four multislice images of vibrating atoms, in pixels of 0.25 Angstrom."""
    swing = np.sqrt([[made.debye_waller[element] / (8 * np.pi**2)] for element in made.elements])
    size, images = round(field / 0.25), []
    for _ in range(4):
        wave = exit_wave(
            made.atoms + rng.normal(size=made.atoms.shape) * swing * (1, 1, 0),
            made.elements,
            (3 * size, 3 * size),
            debye_waller=dict.fromkeys(made.debye_waller, 0.0),
            spacing=made.spacing,
            grid=0.25 / 3,
            tilt=tilt,
            occupancy=occupancy,
        )
        images.append(image_of(wave, optics, 0.25 / 3).reshape(size, 3, size, 3))
    return np.mean(images, axis=(0, 2, 4))


def truth_of(made: Crystallite) -> pd.DataFrame:
    """The columns in the coordinates of `recorded`."""
    truth = pd.DataFrame(made.columns, columns=["x", "y", "atoms"])
    truth[["x", "y"]] = truth[["x", "y"]] / 10 - 0.0125
    return truth


def recorded(image: np.ndarray, electrons: float, seed: int = 0) -> AtomicImage:
    """With the noise of so many electrons in a pixel of 0.25 Angstrom."""
    axes = [{"size": size} for size in image.shape[:-2]]
    axes += [{"scale": 0.025, "units": "nm", "size": size} for size in image.shape[-2:]]
    optics = {"beam_energy": 300.0, "convergence_angle": 21.0, "detector_angles": (60.0, 160.0)}
    return AtomicImage(
        np.random.default_rng(seed).poisson(image * electrons) / electrons,
        axes=axes,
        metadata={"Acquisition_instrument": {"TEM": optics}},
    )


def on_support(rms: float, correlation: float, margin_px: int, seed: int) -> tuple:
    """Return the platinum particle on a random support, and its truth.

    The support varies by `rms` of the beam, over a `correlation` length in Angstrom.
    """
    particle, truth = example_atoms("HAADF", 1e9)
    image = np.pad(particle.data, margin_px, "edge")
    noise = np.random.default_rng([seed, 5]).normal(size=image.shape)
    texture = gaussian_filter(noise, correlation / PIXEL, mode="wrap")
    support = rms * (texture - texture.min()) / texture.std()
    truth[["x", "y"]] += margin_px * PIXEL / 10
    return recorded(image + support, 1e4 * PIXEL**2, seed), truth


def score_supports() -> None:
    """Print the counts on uneven supports, and how often the range of the total is right."""
    rows, is_covered = [], []
    settings = product(SUPPORT_RMS, SUPPORT_CORRELATIONS, (0, 24), range(3))
    for seed, (rms, correlation, margin_px, _) in enumerate(settings):
        image, truth = on_support(rms, correlation, margin_px, FIRST + seed)
        counted = image.detect_columns("HAADF").count_atoms("Pt")
        rows.append(scores(counted.columns, truth))
        if "atoms" in counted.columns:
            total = counted.total_atoms()
            is_covered.append(total.lowest <= truth.atoms.sum() <= total.highest)
    show("HAADF, on an uneven support", [row for row in rows if "exact" in row])
    print(
        f"ranges of the total: {sum(is_covered)} of {len(is_covered)} right, in {len(rows)} images"
    )


def times() -> None:
    """Of some 200 columns in 512 x 512 px, when network and cross-sections are at hand."""
    platinum = np.pad(np.tile(example_atoms("HAADF", 1e7)[0].data, (2, 2)), 168)
    oxide = np.pad(simulated(1, field=80.0)[0], 96, constant_values=1)
    for mode, image, name in (
        ("HAADF", recorded(platinum, 600), "Pt"),
        ("HRTEM", recorded(oxide, 4), "CeO2"),
    ):
        began = time.perf_counter()
        found = image.detect_columns(mode)
        between = time.perf_counter()
        found.count_atoms(name, show_progressbar=False)
        print(
            f"{mode}, 512 x 512 px: {len(found.columns)} columns found in {between - began:.1f} s, "
            f"counted in {time.perf_counter() - between:.1f} s"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--particles", type=int, default=12, help="of ceria, for each row")
    number = parser.parse_args().particles
    warnings.simplefilter("ignore")
    print(f"{'':34s}  found  false   exact  +-1     stated")
    for dose in (1e3, 3e3, 1e4, 1e5):
        rows = []
        for seed in range(5):
            image, truth = example_atoms("HAADF", dose, seed=seed)
            rows.append(scores(image.detect_columns().count_atoms("Pt").columns, truth))
        show(f"HAADF, {dose:6.0f} electrons/A^2", rows)
    score_supports()
    for title, electrons, particle in (
        ("signal-to-noise ratio 1", 1, {}),
        ("signal-to-noise ratio 2", 4, {}),
        ("signal-to-noise ratio 4", 16, {}),
        ("8 frames at 1, added", 8, {}),
        ("at 2, on 2 nm of carbon", 4, {"carbon": 20.0}),
        ("at 2, 3 % vacancies", 4, {"vacancies": 0.03}),
    ):
        rows = []
        for seed in range(number):
            image, truth = simulated(seed, **particle)
            found = recorded(image, electrons, seed).detect_columns("HRTEM")
            with suppress(ValueError):  # no lattice: all its counts are missed
                found = found.count_atoms("CeO2", show_progressbar=False)
            rows.append(scores(found.columns, truth))
        show(f"HRTEM, {title}", rows)
    times()


if __name__ == "__main__":
    main()
