"""Painted micrographs of two specimens of aluminium or of irradiated iron, with their notes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import tifffile
from scipy import ndimage

from hyperspy_stereo.crystal.extinction import electron_wavelength, extinction_parameters
from hyperspy_stereo.datasets.boundary_image import ELECTRONS, LINE_CONTRAST, draw_line, paint_line
from hyperspy_stereo.files.kinds import FileKind
from hyperspy_stereo.files.writing import replacing, write_file
from hyperspy_stereo.geometry.ellipses import CENTRE, MAJOR, MINOR, NO_ELLIPSES, outline_ellipses

FOLDER, SOFTWARE = "aluminium", "hyperspy_stereo example"
SIDE_PX, PIXEL_NM = 384, 2.5
N_LINES = {"annealed": (9, 13, 7, 11), "rolled": (27, 36, 24, 33)}  # in each area
THICKNESS_NM, ENERGY_KEV, G = 150, 200, (2, 2, 0)
IRRADIATED_FOLDER, N_IRRADIATED_LINES, N_DOTS = "iron", 7, 25
# The number of loops in each area, and their median diameter in nm.
LOOPS = {"1 dpa": ((22, 27, 19), 40.0), "5 dpa": ((41, 35, 46), 58.0)}
DISC_RADIUS_PX, SEPARATION_PX = 70, 160


def write_study(folder: Path) -> list[Path]:
    """Write the images, the pattern and the notes into a subfolder."""
    rng, folder = np.random.default_rng(0), folder / FOLDER
    images = {"cbed.tif": simulate_fringes(THICKNESS_NM, rng)}
    rows = ["file,specimen,thickness (nm),thickness error (nm),g"]
    for specimen, counts in N_LINES.items():
        for number, n_lines in enumerate(counts, 1):
            images[name := f"{specimen}_{number}.tif"] = paint_foil(n_lines, rng)
            rows.append(f"{name},{specimen},{THICKNESS_NM},15,{' '.join(map(str, G))}")
    return _write_folder(folder, images, rows)


def write_irradiated(folder: Path) -> list[Path]:
    """Write the images of two doses and their notes into a subfolder."""
    rng, images = np.random.default_rng(0), {}
    rows = ["file,specimen,thickness (nm),thickness error (nm)"]
    for dose, (counts, diameter_nm) in LOOPS.items():
        for number, n_loops in enumerate(counts, 1):
            ellipses = draw_loops(n_loops, diameter_nm / PIXEL_NM, rng)
            name = f"{dose.replace(' ', '')}_{number}.tif"
            images[name] = paint_foil(N_IRRADIATED_LINES, rng, shade_damage(ellipses, rng))
            rows.append(f"{name},{dose},{THICKNESS_NM},15")
    return _write_folder(folder / IRRADIATED_FOLDER, images, rows)


def _write_folder(folder: Path, images: dict[str, np.ndarray], rows: list[str]) -> list[Path]:
    notes = "\n".join(rows) + "\n"
    for name in images:
        FileKind("an example of this package", _is_example).check_target(folder / name, True)
    own_notes = FileKind("the notes of an example", lambda path: path.read_text("utf-8") == notes)
    own_notes.check_target(folder / "notes.csv", makes_folder=True)

    folder.mkdir(parents=True, exist_ok=True)
    for name, image in images.items():
        if not (folder / name).exists():  # a study measures a rewritten file again
            _write_tiff(folder / name, image, None if name == "cbed.tif" else PIXEL_NM)
    return [*(folder / name for name in images), write_file(folder / "notes.csv", notes)]


def _write_tiff(path: Path, image: np.ndarray, pixel_nm: float | None) -> None:
    scale: dict[str, Any] = {}
    if pixel_nm:
        scale = {"resolution": (1 / pixel_nm, 1 / pixel_nm), "metadata": {"unit": "nm"}}
    with replacing(path) as temporary:
        tifffile.imwrite(temporary, image, imagej=True, software=SOFTWARE, **scale)


def _is_example(path: Path) -> bool:
    with tifffile.TiffFile(path) as file:
        return file.pages.first.software == SOFTWARE


def draw_loops(n_loops: int, diameter_px: float, rng: np.random.Generator) -> np.ndarray:
    """Return ellipses (n, 5) that hardly overlap; every fifth is a loop seen edge-on."""
    ellipses = NO_ELLIPSES
    while len(ellipses) < n_loops:
        centre, major = rng.uniform(8, SIDE_PX - 8, 2), diameter_px * rng.lognormal(0, 0.25)
        is_edge_on = len(ellipses) % 5 == 4
        minor = major * (0.08 if is_edge_on else rng.uniform(0.55, 0.75))
        angle = 20 + 45 * is_edge_on + 90 * rng.integers(2)
        distances = np.hypot(*(ellipses[:, CENTRE] - centre).T)
        if np.all(distances > 0.55 * (ellipses[:, MAJOR] + major)):
            ellipses = np.vstack([ellipses, [*centre, major, minor, angle]])
    return ellipses


def shade_damage(ellipses: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return the fraction of the beam that some loops and random black dots let pass."""
    shade = np.ones((SIDE_PX, SIDE_PX))
    for ellipse, outline in zip(ellipses, outline_ellipses(ellipses, 200), strict=True):
        is_edge_on = ellipse[MINOR] < 0.2 * ellipse[MAJOR]  # both of its sides add up
        contrast = LINE_CONTRAST * rng.uniform(0.8, 1.2) * (1.5 if is_edge_on else 1.0)
        shade *= 1 - contrast * paint_line(outline, SIDE_PX)
    for centre in rng.uniform(0, SIDE_PX, (N_DOTS, 1, 2)):
        shade *= 1 - LINE_CONTRAST * paint_line(centre, SIDE_PX) ** rng.uniform(0.5, 1)
    return shade


def paint_foil(
    n_lines: int, rng: np.random.Generator, shade: np.ndarray | float = 1.0
) -> np.ndarray:
    """Return the counts of a bright-field image."""
    shading = ndimage.gaussian_filter(rng.standard_normal((SIDE_PX, SIDE_PX)), 40)
    image = shade * np.exp(0.05 * shading / shading.std())
    for _ in range(n_lines):
        line = paint_line(draw_line(rng, (SIDE_PX - 20, SIDE_PX - 20)), SIDE_PX)
        image *= 1 - LINE_CONTRAST * rng.uniform(0.8, 1.2) * line
    return rng.poisson(ELECTRONS * image).astype(np.uint16)


def simulate_fringes(thickness_nm: float, rng: np.random.Generator) -> np.ndarray:
    """Return the counts of the direct and the diffracted disc, by two beams without absorption."""
    reflection = extinction_parameters("Al", G, ENERGY_KEV)
    y, x = np.mgrid[-100:100, -100 : 100 + SEPARATION_PX]
    s_per_px = electron_wavelength(ENERGY_KEV) * reflection.g_length**2 / SEPARATION_PX
    image = np.full(x.shape, 0.02)
    for centre in (0, SEPARATION_PX):
        s_effective = np.hypot((x - centre) * s_per_px, 1 / reflection.xi_g)
        diffracted = (
            np.sin(np.pi * thickness_nm * s_effective) / reflection.xi_g / s_effective
        ) ** 2
        is_inside = np.hypot(x - centre, y) < DISC_RADIUS_PX
        image += is_inside * (diffracted if centre else 1 - diffracted)
    return rng.poisson(ELECTRONS * ndimage.gaussian_filter(image, 0.8)).astype(np.uint16)
