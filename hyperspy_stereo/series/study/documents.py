"""What a study hands over: its sentences, its report, its workbook, and the files for ImageJ."""

from __future__ import annotations

import io
import zipfile
from base64 import b64encode
from collections import Counter
from itertools import combinations
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import numpy as np
import pandas as pd
from markupsafe import Markup

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.paths import path_to_write
from hyperspy_stereo.files.tables import write_workbook
from hyperspy_stereo.files.writing import replacing, write_file
from hyperspy_stereo.lines.projected.roi_files import RoiFile
from hyperspy_stereo.lines.projected.wording import ASSUMPTION, LOOP_METHOD
from hyperspy_stereo.plotting.report.single_image import CAPTION, describe_detection
from hyperspy_stereo.plotting.report.tables import table_html
from hyperspy_stereo.plotting.style import new_figure, plain_style
from hyperspy_stereo.runtime.markup import html_paragraphs, html_table, png_address, render
from hyperspy_stereo.runtime.summaries import format_with_error
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.series.study import figures, loops
from hyperspy_stereo.series.study.corrections import OF_IMAGEJ, find_edits, list_roi_paths
from hyperspy_stereo.series.study.statistics import NO_THICKNESS, UNSURE, Comparison

if TYPE_CHECKING:
    from hyperspy_stereo.series.study.result import Study

MAX_PAIRED_SPECIMENS = 4  # more are compared only with the first
MAX_LISTED_FAILURES = 5
SHEET_IMAGES, SHEET_DPI = 6, 130
BUDGET_NOTE = "The parts of each 1σ, relative to the density. Their squares add up."
HEADS = {"length_um": "length (µm)", "area_um2": "area (µm²)", "thickness_nm": "thickness (nm)"}
SIZES_CAPTION = "The diameters of the loops in each specimen, with their number in brackets."
PLOT_CAPTION = (
    "Each dot is one area. The error of a mean includes their scatter, the detection and the "
    "thickness; most of the last two cancels in a ratio."
)


def list_omissions(images: pd.DataFrame) -> list[str]:
    """Return which images have no density, and why."""
    texts = []
    failed = images.status[images.lines.isna()]
    if len(failed):
        causes = [f"{name}: {cause}" for name, cause in failed.head(MAX_LISTED_FAILURES).items()]
        texts.append(
            f"{len(failed)} of {len(images)} images have failed, and are left out; the table of "
            f"the images has all causes. {' '.join(causes)}"
        )
    if n_bare := (images.status == NO_THICKNESS).sum():
        texts.append(
            f"{n_bare} of {len(images)} images have no thickness, and so no density. Give it in "
            "the notes, or as an argument for all images."
        )
    return texts


def list_doubts(images: pd.DataFrame, with_omissions: bool = True) -> list[str]:
    """Return all that a reader of a study must mind."""
    texts = list_omissions(images) if with_omissions else []
    if len(unsure := images.index[images.status == UNSURE]):
        texts.append(f"Most lines are unsure in {', '.join(unsure)}. Check them in the editor.")
    if len(warned := images.index[images.warnings != ""]):
        names = ", ".join(
            [*warned[:MAX_LISTED_FAILURES], *["…"] * (len(warned) > MAX_LISTED_FAILURES)]
        )
        texts.append(f"The table of the images has warnings for {len(warned)} of them: {names}.")
    return texts


def list_specimens(study: Study) -> list[tuple[str, str]]:
    """Return the name of each specimen with its density in words."""
    rows = []
    for name, row in study.specimens().iterrows():
        parts = [format_with_error(row.density, row.density_error, "m^-2")]
        if np.isfinite(corrected := row.get("corrected_density", np.nan)):
            text = format_with_error(corrected, row.corrected_density_error, "m^-2")
            parts.append(f"with invisible lines {text}")
        parts += [f"areas: {row.areas}", f"checked images: {row.checked} of {row.images}"]
        rows.append((str(name), "; ".join(filter(None, [*parts, row.remark]))))
    return rows


def list_loops(study: Study) -> list[tuple[str, str]]:
    """Return the figures of the loops in words, for each specimen that has some."""
    if not study._images.loops.any():
        return []
    rows = []
    for name, row in study.small_loops().query("loops > 0").iterrows():
        diameter = f"{row.mean_diameter:.1f} ± {row.mean_diameter_error:.1f} nm"
        parts = [f"{row.loops:.0f} without black dots", f"mean diameter {diameter}"]
        if np.isfinite(row.number_density):
            parts.append(format_with_error(row.number_density, row.number_density_error, "m^-3"))
        if np.isfinite(row.density_without):
            others = format_with_error(row.density_without, row.density_without_error, "m^-2")
            parts.append(f"other lines {others}")
        rows.append((f"loops of {name}", "; ".join(parts)))
    return rows


def _compare_all(study: Study, of: str = "density") -> list[Comparison]:
    names = study._images.specimen.unique().tolist()
    pairs = list(combinations(names, 2))
    pairs = pairs if len(names) <= MAX_PAIRED_SPECIMENS else pairs[: len(names) - 1]
    return [study.compare(later, earlier, of=of) for earlier, later in pairs]


def list_ratios(study: Study) -> list[tuple[str, str]]:
    """Return rows with the ratios of the specimens in words."""
    return [("ratio", str(comparison)) for comparison in _compare_all(study)]


def list_corrections(study: Study) -> list[tuple[str, str]]:
    """Return a row that says which corrections the densities include, if any."""
    folders: Counter[str] = Counter()
    for name in study._images.index[study._images.checked]:
        entry = study._entries[name]
        if study._find_rois(name):
            folders["in ImageJ"] += 1
        elif edits := find_edits(entry):
            folders[f"in the folder {edits.parent.name}"] += 1
    parts = [f"{count} image{'s' * (count != 1)} {place}" for place, count in folders.items()]
    return [("corrections", f"used, of {' and of '.join(parts)}")] if parts else []


def list_figures(study: Study) -> list[tuple[str, str]]:
    """Return the rows of the card of a study, which the command prints too."""
    return [
        *list_specimens(study),
        *list_ratios(study),
        *list_loops(study),
        *list_corrections(study),
    ]


def describe_methods(study: Study) -> str:
    """See `Study.methods`."""
    images = study._images[study._images.density.notna()]
    if len(images) == 0:
        return "No image has a density."
    first = study._outcomes[images.index[0]]
    assert not isinstance(first, str)
    counts = study.specimens().areas
    areas = ", ".join(f"{count} of {name}" for name, count in counts.items())
    thinnest, thickest = (f"{each:.0f}" for each in images.thickness_nm.agg(["min", "max"]))
    thickness = thinnest if thinnest == thickest else f"{thinnest} to {thickest}"
    sentences = [
        f"Dislocation densities were measured in {len(images)} images of {counts.sum()} areas "
        f"({areas}), in foils that were {thickness} nm thick.",
        *describe_detection(first),
        f"{images.checked.sum()} of the {len(images)} images were checked by eye.",
        "The density of an image is 4L/(πAt), with the projected length L, the valid area A and "
        "the thickness t, if all line directions are equally frequent (Bailey and Hirsch, Phil. "
        "Mag. 5, 1960, 485). L includes the length that crowding is expected to hide.",
        f"Densities that include the lines with g·b = 0, and all ratios, hold {ASSUMPTION}."
        if study._is_corrected
        else "Lines with g·b = 0 are not included.",
        "The images of one area were averaged, and the areas of a specimen were weighted by their "
        "volumes. Its error (1σ) is that of the scatter between the areas, or of counting if that "
        "is larger, with that of the thickness, and with the part of false, missed and hidden "
        "lines that the images have in common.",
    ]
    if len(counts) > 1:
        sentences.append(
            "Ratios have 95 % intervals by Welch's approximation for their logarithms. The "
            "specimens are taken to share the error of the thickness, and most of the common error "
            "of the detection."
        )
    if images.loops.any():
        sentences.append(f"{LOOP_METHOD} Their figures were averaged like the densities.")
    if n_left_out := len(study._images) - len(images):
        sentences.append(f"Images that gave no density were left out ({n_left_out}).")
    return " ".join(sentences)


def write_report(study: Study, path: str | Path) -> Path:
    """See `Study.report`."""
    path, _ = path_to_write(path, (".html",))
    kinds.REPORT.check_target(path)
    names = study._rank_images()
    pages = [names[start : start + SHEET_IMAGES] for start in range(0, len(names), SHEET_IMAGES)]
    sheets = [_render_sheet(study, page) for page in study._follow(pages, len(pages))]
    plot = render("figure", png_address(figures.draw_png(study, 130)), PLOT_CAPTION)
    open_sections = {
        "Densities": _render_specimens(study)
        + html_paragraphs(map(str, _compare_all(study)))
        + html_paragraphs(f"Corrections were {text}." for _, text in list_corrections(study))
        + html_paragraphs(list_doubts(study._images), "warning")
        + plot,
        **({"Loops": _render_loops(study)} if study._images.loops.any() else {}),
        "Errors": _render_budget(study),
        "Methods": html_paragraphs([study.methods]),
        "The most doubtful images": Markup().join(sheets[:1]),
    }
    images = study.images().reset_index()
    remarks = (images.status + " " + images.warnings).str.strip()
    warned = [(name, text) for name, text in zip(images.image, remarks, strict=True) if text]
    folded = {
        "All other images": Markup().join(sheets[1:]),
        "Table of the images": _render_images(images),
        "Failures and warnings": html_table("", warned) if warned else "",
    }
    sources = [f"{len(images)} micrographs"]
    page = render("report", "Dislocation densities", "", sources, open_sections, folded)
    return write_file(path, page)


def _render_loops(study: Study) -> str:
    ratios = [
        f"{figure.replace('_', ' ').capitalize()}: {ratio}"
        for figure in (loops.NUMBER, loops.DIAMETER)
        for ratio in _compare_all(study, figure)
    ]
    plot = render("figure", png_address(figures.draw_sizes_png(study, 130)), SIZES_CAPTION)
    return html_table("", list_loops(study)) + html_paragraphs(ratios) + plot


def _render_budget(study: Study) -> str:
    table = study.error_budget()
    advice = [f"{name}: {text}" for name, text in table.pop("advice").items()]
    percentages = table.map(lambda part: f"{part:.0%}", na_action="ignore").reset_index()
    return table_html(percentages, "", BUDGET_NOTE) + html_paragraphs(advice)


def _render_images(images: pd.DataFrame) -> str:
    table = images.drop(columns=["status", "warnings"]).assign(
        density=images.density / 1e13,
        density_error=images.density_error / 1e13,
        lines=[f"{count:.0f}" if count >= 0 else "" for count in images.lines],
        loops=[f"{count:.0f}" if count >= 0 else "" for count in images.loops],
        checked=images.checked.map({True: "yes"}),
    )
    return table_html(table.rename(columns=HEADS), "", "Densities are in 10¹³ m⁻².")


def _render_specimens(study: Study) -> str:
    table = study.specimens()
    for name in table.columns.intersection(["density", "corrected_density"]):
        numbers = zip(table[name], table.pop(f"{name}_error"), strict=True)
        table[name] = [format_with_error(*each, "m^-2") for each in numbers]
    table = table.drop(columns=[name for name in ("left_out", "remark") if not table[name].any()])
    table = table.rename(columns={"corrected_density": "with invisible lines"})
    return table_html(table.reset_index(), "", "Errors are 1σ.")


@plain_style
def _render_sheet(study: Study, names: list[str]) -> Markup:
    with io.BytesIO() as buffer:
        figure = figures.plot_sheet(study, names, new_figure(1, 1))
        figure.savefig(buffer, format="jpeg", dpi=SHEET_DPI, pil_kwargs={"quality": 88})
        address = f"data:image/jpeg;base64,{b64encode(buffer.getvalue()).decode()}"
    return render("figure", address, CAPTION)


def save_study(study: Study, path: Path, overwrite: bool) -> Path:
    """See `Study.save`."""
    if path.is_dir() or not path.suffix:
        _write_for_imagej(study, path, overwrite)
        study._adopt_folder(path, OF_IMAGEJ)
        return path
    if path.suffix.lower() in (".tif", ".tiff"):
        raise ValueError('A study has a .tif for each image: give a folder, such as save("fiji").')
    path, suffix = path_to_write(path, (".xlsx", ".zip"), overwrite)
    if suffix == ".xlsx":
        kinds.WORKBOOK.check_target(path)
        return write_workbook(path, _list_sheets(study), kinds.PICTURE_MARK)
    kinds.ROI_SET.check_target(path)
    with TemporaryDirectory() as folder, replacing(path) as temporary:
        _write_for_imagej(study, Path(folder), overwrite)
        with zipfile.ZipFile(temporary, "w") as archive:
            archive.comment = kinds.PICTURE_MARK.encode()
            for file in sorted(Path(folder).iterdir()):
                archive.write(file, file.name)
    return path


def _write_for_imagej(study: Study, folder: Path, overwrite: bool) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    names = study._rank_images()
    for name in study._follow(names, len(names)):
        entry, result = study._entries[name], study[name]
        known = list_roi_paths(entry.with_folder(folder, OF_IMAGEJ))
        for suffix, kind in ((".tif", kinds.OVERLAY_TIFF), (".zip", kinds.ROI_SET)):
            path = folder.resolve() / f"{entry.stem}{suffix}"
            # What a colleague has saved stays, and the next study reads it.
            is_of_colleague = path in known and (RoiFile(path).is_changed or not kind.is_in(path))
            if not is_of_colleague:
                result.save(path, overwrite)


def _list_sheets(study: Study) -> dict[str, pd.DataFrame]:
    lines = []
    for name, result in study._outcomes.items():
        if not isinstance(result, str):
            table = result.table().drop(columns="units")
            table[["length", "x", "y"]] *= METRES[result.units] / METRES["nm"]
            table.insert(0, "image", name)
            lines.append(table.rename(columns={"length": "length_nm", "x": "x_nm", "y": "y_nm"}))
    sheets = {
        "specimens": study.specimens().assign(density_units="m^-2").reset_index(),
        "errors": study.error_budget().reset_index(),
        "ratios": pd.DataFrame(map(vars, _compare_all(study))),
        "areas": study.areas().reset_index(),
        "images": study.images().reset_index(),
        "lines": pd.concat(lines or [pd.DataFrame()]),
    }
    if study._images.loops.any():
        in_nm = {name: f"{name}_nm" for name in loops.LENGTHS}
        in_nm |= {name: f"{name}_nm" for name in (loops.DIAMETER, f"{loops.DIAMETER}_error")}
        sheets["loops of specimens"] = study.small_loops().reset_index().rename(columns=in_nm)
        sheets["loops"] = study.loops().rename(columns=in_nm)
    return sheets
