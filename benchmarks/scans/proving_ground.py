"""The proving ground: small simulated scans of deformed foils, as laboratories record them.

Each kind of scan departs from the usual settings in one way, and all settings scatter. The even
foils contain nothing but lines; each of the alloys has a further thing. Thresholds are chosen on
the development half of either; the frozen halves are only scored, for the manual. A scan is kept
as NAME.npz with its `counts`, and NAME.json with its truth in nm, in the frame of the scan.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from pathlib import Path

import numpy as np

from benchmarks.specimens.microstructure import FEATURES, with_features
from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.simulation import Counter, Microscope, ScanNoise
from hyperspy_stereo.simulation.imaging.recording import record_foil
from hyperspy_stereo.simulation.specimens.deformed import (
    deformed_foil,
    log_uniform,
    usual_orientation,
    with_random_preparation,
)
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.truth import to_scan_frame

FOLDER = Path("training_data/proving_ground")
SCAN_SHAPE = (72, 96)
Range = tuple[float, float]


@dataclass(frozen=True)
class Kind:
    """The ranges from which the settings of a scan are drawn."""

    crystals: tuple[str, ...] = ("Ni", "austenitic steel", "Cu", "CrMnFeCoNi")
    voltages: tuple[float, ...] = (200.0, 200.0, 300.0)  # kV
    convergence_angle: Range = (38, 55)  # mrad
    dose: Range = (14_000, 35_000)  # electrons per position
    step: Range = (2.8, 4.0)  # nm
    thickness: Range = (120, 190)  # nm
    density: Range = (1.2e-4, 2.4e-4)  # 1/nm**2
    tilt: Range = (0, 5)  # of the foil, degrees
    off_zone: Range = (8, 14)  # degrees
    band_offset: Range = (0.0, 0.1)  # of the Kikuchi line from the disc's centre, disc radii
    focus_above: Range = (50, 160)  # nm from the entrance face; below the foil is underfocus
    spherical: Range = (-0.008, 0.008)  # mm
    astigmatism: Range = (3, 10)  # nm
    dirt: Range = (0.008, 0.025)  # relative standard deviation of the absorption on each face
    features: tuple[str, ...] = ()  # of `microstructure.FEATURES`
    bending: Range = (18, 30)  # mrad over the field, if that is one of them
    drift: float = 0.0  # nm during the scan
    row_jitter: Range = (0.05, 0.2)  # px
    source_size: Range = (0.2, 1.5)  # nm
    split_width: Range | None = None  # nm between partials; if None, cores are split by chance
    is_coherent: bool = False  # whether lattice fringes are simulated
    is_in_focus: bool = False  # anywhere within the foil, whatever `focus_above` says
    climb: float = 0.0  # nm by which some lines of a series have left their planes


KINDS = {
    "usual": Kind(),
    "narrow": Kind(convergence_angle=(20, 30), focus_above=(100, 250)),
    "wide": Kind(convergence_angle=(60, 85)),
    "low_dose": Kind(dose=(2_500, 5_000), step=(3.5, 5.5), density=(0.9e-4, 1.6e-4)),
    "thin": Kind(thickness=(55, 85), step=(2.2, 3.0), density=(2.5e-4, 4.5e-4)),
    "thick": Kind(thickness=(270, 360), voltages=(300.0,), density=(0.6e-4, 1.2e-4)),
    "tilted": Kind(tilt=(18, 30), focus_above=(100, 200)),
    "off_centre": Kind(band_offset=(0.3, 0.5)),
    "near_zone": Kind(off_zone=(3.5, 6)),
    "dense": Kind(density=(4.5e-4, 6.5e-4), step=(2.2, 2.8), dose=(30_000, 50_000)),
    "uncorrected": Kind(
        voltages=(200.0,),
        convergence_angle=(22, 32),
        focus_above=(150, 300),
        spherical=(0.8, 1.4),
        astigmatism=(12, 30),
    ),
    "bcc": Kind(crystals=("Fe", "Fe", "Fe", "W")),
    "hcp": Kind(crystals=("Ti", "Zr"), dose=(25_000, 50_000)),
    "light": Kind(
        crystals=("Al", "TiAl"),
        convergence_angle=(28, 50),
        dose=(25_000, 50_000),
        thickness=(180, 270),
        density=(0.8e-4, 1.5e-4),
    ),
}
# The best that a laboratory can do. Without such scans, probabilities near 1 would be extrapolated.
CLEAN = Kind(
    crystals=(*Kind.crystals, "Fe"),
    convergence_angle=(50, 75),
    dose=(25_000, 60_000),
    density=(0.6e-4, 1.6e-4),
    dirt=(0.001, 0.006),
)
ALLOY = Kind(density=(0.9e-4, 1.9e-4))
ALLOYS = {
    **{name: replace(ALLOY, features=(name,)) for name in FEATURES},
    "drift": replace(ALLOY, drift=18.0),
    "underfocus": replace(ALLOY, focus_above=(-340, -250)),
    "several": replace(ALLOY, features=("edge", "bent", "precipitates"), bending=(10, 20)),
    "irradiated": replace(ALLOY, features=("loops", "cavities", "grain")),
}
EMPTY = {name: replace(kind, density=(0, 0)) for name, kind in KINDS.items()}
# Near the focus of a small source. A steady scan gives a regular moire, which jitter scrambles.
SHARP = Kind(source_size=(0.04, 0.08), focus_above=(0, 25))
STEADY = replace(SHARP, row_jitter=(0, 0.005))
NEAR_FOCUS = {
    "jitter": SHARP,
    "steady": STEADY,
    "further": replace(SHARP, focus_above=(30, 100), row_jitter=(0, 0.03)),
    "underfocus": replace(SHARP, thickness=(115, 125), focus_above=(-150, -125)),
    "narrow": replace(STEADY, convergence_angle=(25, 35), focus_above=(10, 60)),
    "tilted": replace(SHARP, tilt=(10, 25), focus_above=(10, 50), row_jitter=(0, 0.05)),
    "edge": replace(SHARP, features=("edge",), row_jitter=(0, 0.05)),
    "bent": replace(SHARP, features=("bent",), bending=(10, 25), row_jitter=(0, 0.05)),
}
FRINGES = {name: replace(kind, is_coherent=True) for name, kind in NEAR_FOCUS.items()}
# As an operator takes a scan: focused on its lines, at any dose, and at times with lattice fringes.
FOCUSED = Kind(dose=(3_000, 40_000), is_in_focus=True)
IN_FOCUS = {
    "usual": FOCUSED,
    "fringes": replace(FOCUSED, source_size=SHARP.source_size, is_coherent=True),
    "narrow": replace(FOCUSED, convergence_angle=(25, 35)),
    "wide": replace(FOCUSED, convergence_angle=(60, 90), step=(3.5, 4.5)),
    "bcc": replace(FOCUSED, crystals=("Fe",)),
    "light": replace(
        KINDS["light"], dose=(4_000, 40_000), convergence_angle=(28, 65), is_in_focus=True
    ),
}
# Weak absorption makes the contrast of a line the same near both faces.
FAINT_IN_FOCUS = {
    "faint": replace(
        IN_FOCUS["light"],
        voltages=(300.0,),
        convergence_angle=(28, 90),
        dose=(3_000, 12_000),
        step=(3.5, 4.5),
    )
}
# Lenses without a corrector, from a high-resolution pole piece to an analytical one.
UNCORRECTED = Kind(
    crystals=(*Kind.crystals, "Fe"),
    voltages=(200.0, 200.0, 300.0),
    spherical=(0.5, 1.4),
    astigmatism=(12, 30),
    focus_above=(50, 300),
)
AT_30_MRAD = {"uncorrected": replace(UNCORRECTED, convergence_angle=(30, 30))}
# The aperture that suits such a lens, and a focus from which the scan rotation can be measured.
SMALL = replace(UNCORRECTED, convergence_angle=(8, 15), focus_above=(350, 700))
SMALL_PROBES = {
    "fcc": replace(SMALL, crystals=Kind.crystals),
    "bcc": replace(SMALL, crystals=("Fe", "Fe", "W")),
    "hcp": replace(SMALL, crystals=("Ti", "Zr"), dose=(25_000, 50_000)),
    "steel": replace(SMALL, crystals=("austenitic steel", "Ni"), voltages=(200.0,)),
    "light": replace(SMALL, crystals=("Al", "TiAl"), dose=(25_000, 50_000), thickness=(150, 240)),
    "120_kV": replace(SMALL, voltages=(120.0,), thickness=(90, 140)),
}
QUICK = {"quick": Kind(dose=(3_000, 3_000), step=(3.0, 5.0), density=(0.9e-4, 1.8e-4))}
# For each part of the proving ground: its first seed, its number of scans, and their kinds.
HALVES = {
    "development": (66_100, 4 * len(KINDS), KINDS),
    "frozen": (66_200, 4 * len(KINDS), KINDS),
    "empty": (66_300, 20, EMPTY),
    "clean": (66_500, 20, {"clean": CLEAN}),
    "development-alloys": (66_600, 3 * len(ALLOYS), ALLOYS),
    "frozen-alloys": (66_700, 3 * len(ALLOYS), ALLOYS),
    # The same foils with lattice fringes and without.
    "development-fringes": (68_100, 4 * len(FRINGES), FRINGES),
    "development-near-focus": (68_100, 4 * len(FRINGES), NEAR_FOCUS),
    "frozen-fringes": (68_200, 4 * len(FRINGES), FRINGES),
    "frozen-near-focus": (68_200, 4 * len(FRINGES), NEAR_FOCUS),
    "development-in-focus": (69_100, 6 * len(IN_FOCUS), IN_FOCUS),
    "frozen-in-focus": (69_200, 4 * len(IN_FOCUS), IN_FOCUS),
    "development-faint-in-focus": (69_600, 24, FAINT_IN_FOCUS),
    "development-small-probes": (69_700, 4 * len(SMALL_PROBES), SMALL_PROBES),
    "frozen-small-probes": (69_800, 4 * len(SMALL_PROBES), SMALL_PROBES),
    "frozen-quick": (69_900, 16, QUICK),
    "development-uncorrected-30": (69_300, 12, AT_30_MRAD),
    "frozen-uncorrected-30": (69_400, 12, AT_30_MRAD),
}


def scan_paths(half: str, folder: Path = FOLDER, n_scans: int | None = None) -> list[Path]:
    """Return the files of the truth of one of the `HALVES`.

    Missing ones are simulated. The kinds take turns, so that the first `n_scans` are a sample.
    """
    if half not in HALVES:
        raise ValueError(f"{half!r} is no part of the proving ground: choose from {list(HALVES)}.")
    first_seed, count, by_name = HALVES[half]
    kinds = list(by_name.items())
    paths = []
    for number in range(min(count, n_scans or count)):
        name, kind = kinds[number % len(kinds)]
        path = folder / half / f"{name}_{number // len(kinds)}.json"
        if not path.exists():
            save_scan(path, *simulated_scan(first_seed + number, kind))
        paths.append(path)
    return paths


def save_scan(path: Path, counts: np.ndarray, truth: dict) -> None:
    """Write what `load_scan` reads."""
    path.parent.mkdir(parents=True, exist_ok=True)
    np.savez(path.with_suffix(".npz"), counts=counts.astype(np.min_scalar_type(counts.max())))
    path.write_text(json.dumps(truth), encoding="utf-8")


def load_scan(path: Path) -> tuple[Diffraction4DStereo, dict]:
    """Return a scan as a microscopist has it, with step and voltage, and its truth."""
    truth = json.loads(path.read_text(encoding="utf-8"))
    return as_signal(np.load(path.with_suffix(".npz"))["counts"], truth), truth


def as_signal(counts: np.ndarray, truth: dict) -> Diffraction4DStereo:
    """Return counts as a scan with its step and voltage."""
    signal = Diffraction4DStereo(counts)
    for axis in signal.axes_manager.navigation_axes:
        axis.scale, axis.units = truth["step_nm"], "nm"
    signal.metadata.set_item("Acquisition_instrument.TEM.beam_energy", truth["setup"]["kv"])
    return signal


def simulated_scan(
    seed: int, kind: Kind, shape: tuple[int, int] = SCAN_SHAPE
) -> tuple[np.ndarray, dict]:
    """Return the counts of one scan, and its truth."""
    rng = np.random.default_rng(seed)
    microscope = drawn_microscope(rng, kind)
    material, off_zone = str(rng.choice(kind.crystals)), rng.uniform(*kind.off_zone)
    orientation = usual_orientation(rng, material, off_zone, azimuth=rng.uniform(-180, 180))
    foil = drawn_foil(rng, kind, microscope, orientation, shape)
    to_scan = rng.uniform(-180, 180), False
    if kind.is_in_focus:
        microscope = replace(microscope, focus_depth=rng.uniform(0, foil.specimen.thickness))
    return recorded_scan(rng, kind, microscope, foil, orientation, shape, to_scan)


def drawn_microscope(rng: np.random.Generator, kind: Kind) -> Microscope:
    """Draw the settings of a microscope."""
    noise = ScanNoise(row_jitter=rng.uniform(*kind.row_jitter), drift=kind.drift)
    return Microscope(
        voltage=float(rng.choice(kind.voltages)),
        convergence_angle=rng.uniform(*kind.convergence_angle),
        pixel_size=rng.uniform(*kind.step),
        focus_depth=-rng.uniform(*kind.focus_above),
        spherical_aberration=rng.uniform(*kind.spherical),
        source_size=rng.uniform(*kind.source_size),
        dose=log_uniform(rng, *kind.dose),
        scan=noise,
        counter=Counter(dead_pixels=5),
    )


def drawn_foil(
    rng: np.random.Generator,
    kind: Kind,
    microscope: Microscope,
    orientation: FoilOrientation,
    shape: tuple[int, int],
) -> PreparedFoil:
    """Draw a foil that fills a scan."""
    cone, step = 1e-3 * microscope.convergence_angle, microscope.pixel_size
    g = orientation.g_vector()
    foil = deformed_foil(
        rng,
        orientation,
        (shape[1] * step, shape[0] * step),
        rng.uniform(*kind.thickness),
        microscope.voltage,
        rng.uniform(*kind.band_offset) * cone * float(np.linalg.norm(g)),
        rng.uniform(*kind.density),
        rng.uniform(*kind.tilt),
    )
    foil = replace(with_random_preparation(rng, foil), dirt=log_uniform(rng, *kind.dirt))
    if kind.split_width is not None:
        foil = replace(foil, split_width=rng.uniform(*kind.split_width))
    return with_features(rng, foil, orientation, kind.features, kind.bending)


def recorded_scan(
    rng: np.random.Generator,
    kind: Kind,
    microscope: Microscope,
    foil: PreparedFoil,
    orientation: FoilOrientation,
    shape: tuple[int, int],
    to_scan: tuple[float, bool],
) -> tuple[np.ndarray, dict]:
    """Return the counts of a foil and its truth; `to_scan` are rotation and flip of the camera."""
    g, step = orientation.g_vector(), microscope.pixel_size
    # With few incidences, the fringes of the rocking curve would show as stripes in a bent foil.
    imaging = kind.astigmatism, 5 if "bent" in kind.features else 2, kind.is_coherent
    camera = to_scan_frame(*to_scan)
    counts, path, astigmatism = record_foil(rng, foil, microscope, shape, camera, *imaging)
    thickness = foil.specimen.thickness_at(*np.meshgrid(*np.linspace(0, foil.specimen.size, 9).T))
    return counts, {
        "setup": {
            "material": orientation.crystal.name,
            "kv": microscope.voltage,
            "dose": microscope.dose,
        },
        "step_nm": step,
        "alpha_mrad": microscope.convergence_angle,
        "defocus_sign": 1 if microscope.focus_in(0) < foil.specimen.thickness / 2 else -1,
        "focus_nm": microscope.focus_depth,
        "rotation_deg": to_scan[0],
        "spherical_mm": microscope.spherical_aberration,
        "astigmatism": astigmatism,
        "thickness_nm": foil.specimen.thickness,
        "thickness_range_nm": [thickness.min(), thickness.max()],
        "xi_g": foil.specimen.beam.xi_g,
        "g_hkl": list(orientation.g),
        "g_scan": g.tolist(),
        "crystal_to_scan": orientation.matrix.tolist(),
        "features": list(kind.features),
        "band_shift_mrad": (1e3 * foil.specimen.bend / np.linalg.norm(g)).tolist(),
        "grain_volume_nm3": grain_volume(foil),
        "lines": true_lines(foil, orientation.crystal.direct, shape, step, step * path.rows),
    }


def grain_volume(foil: PreparedFoil) -> float:
    """Return the volume of the grain that is set up for the reflection, within the field."""
    fractions = np.random.default_rng(0).random((20_000, 3))
    positions = fractions[:, :2] * foil.specimen.size
    top, bottom = foil.faces_at(*positions.T)
    points = np.column_stack([positions, top + fractions[:, 2] * (bottom - top)])
    return float(np.prod(foil.specimen.size) * np.mean((bottom - top) * foil.is_in_grain(points)))


def true_lines(
    foil: PreparedFoil, cell: np.ndarray, shape: tuple[int, int], step: float, drift: np.ndarray
) -> list[dict]:
    """Return the arms in and near the field, with points 1 nm apart.

    They lie where the scan shows them, whose rows have a `drift` (rows, 2) in nm.
    """
    specimen, last = foil.specimen, step * (np.array(shape[::-1]) - 1)
    to_indices = np.linalg.inv(cell @ specimen.orientation.T)
    lines = []
    for line, kind in zip(specimen.dislocations, specimen.kinds, strict=True):
        for points in foil.inner_parts(line, 1.0):
            row_of_point = step * np.arange(len(drift)) + drift[:, 1]
            points[:, :2] -= np.transpose(
                [np.interp(points[:, 1], row_of_point, d) for d in drift.T]
            )
            beyond = np.maximum(-points[:, :2], points[:, :2] - last).max(axis=1)
            is_near = beyond < 20 * step
            if is_near.sum() > 1:
                lines.append(
                    {
                        "points_nm": points[is_near].round(2).tolist(),
                        "kind": kind,
                        "in_field": (beyond[is_near] <= 0).tolist(),
                        "burgers_uvw": (line.burgers @ to_indices).round(6).tolist(),
                        "g_dot_b": round(float(specimen.beam.g @ line.burgers), 3),
                    }
                )
    return lines
