"""The result of `measure_study`."""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd
from tqdm.auto import tqdm

from hyperspy_stereo.lines.projected import budget
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.markup import html_card
from hyperspy_stereo.runtime.progress import DELAY_SECONDS, shows_progress
from hyperspy_stereo.runtime.summaries import printable
from hyperspy_stereo.runtime.warning_classes import RecordedWarning
from hyperspy_stereo.series.study import documents, figures, loops, statistics
from hyperspy_stereo.series.study.corrections import (
    OF_EDITOR,
    adopt_folder,
    find_edits,
    read_renamed_rois,
)
from hyperspy_stereo.series.study.images import Measurer, Outcome, apply_notes, list_thickness
from hyperspy_stereo.series.study.notes import Entry
from hyperspy_stereo.series.study.statistics import Comparison

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from hyperspy_stereo.signals.results.projected import ProjectedLines
    from hyperspy_stereo.widgets.single_image.study_editor import StudyEditor


class Study:
    """The dislocation densities of several specimens, in m⁻². Made by ``measure_study()``.

    ``study["a.dm4"]`` gives the lines of one image, with their figure and their files.
    """

    def __init__(
        self, entries: Sequence[Entry], measurer: Measurer, show_progressbar: bool | None
    ) -> None:
        self._entries = {entry.name: entry for entry in entries}
        self._measurer, self._show_progressbar = measurer, show_progressbar
        self._measure()

    def _measure(self) -> None:
        entries = list(self._entries.values())
        self._measurer = replace(self._measurer, renamed_rois=read_renamed_rois(entries))
        self._outcomes: dict[str, Outcome] = self._measurer.measure_all(entries, self._follow)
        self._images = statistics.tabulate_images(entries, self._outcomes)
        for text in documents.list_omissions(self._images):
            report_doubt(text, RecordedWarning)

    def _follow(self, items: Iterable[Any], total: int | None = None) -> Iterator[Any]:
        is_silent = total == 0 or not shows_progress(self._show_progressbar)
        yield from tqdm(items, "Images", total, delay=DELAY_SECONDS, disable=is_silent)

    def __getitem__(self, name: str) -> ProjectedLines:
        if name not in self._entries:
            raise KeyError(f"No image is called {name!r}: see the index of images().")
        if isinstance(cause := self._outcomes[name], str):
            raise ValueError(f"{name} has failed: {cause}")
        return self._measurer.measure(self._entries[name])

    def images(self) -> pd.DataFrame:
        """Return a row for each image; `status` says why one has failed, or is unsure."""
        table = self._images.drop(columns=["doubt", "volume", *budget.OF_IMAGE])
        return table if self._is_corrected else table.drop(columns="visible_fraction")

    def areas(self) -> pd.DataFrame:
        """Return the `density` of each area, which is the mean of its `images`."""
        return statistics.tabulate_areas(self._images)[["density", "images"]]

    def specimens(self) -> pd.DataFrame:
        """Return a row for each specimen.

        `density` is the mean of its `areas`, weighted by their volumes. `density_error` is 1-sigma
        by the scatter between them, or by counting if that is more, by the detection, and by the
        thickness; see :meth:`error_budget`.

        With a crystal, `corrected_density` includes the invisible lines, if all vectors
        of a kind are equally frequent. `remark` says why a number is missing.
        """
        areas = {"density": statistics.tabulate_areas(self._images)}
        if self._is_corrected:
            areas["corrected_density"] = statistics.tabulate_areas(self._images, corrected=True)
        rows = []
        for name, images in self._images.groupby("specimen", sort=False):
            row: dict[str, Any] = {"specimen": name}
            for column, table in areas.items():
                mean, remark = statistics.average_specimen(table, str(name))
                row |= {column: mean.density, f"{column}_error": mean.error}
            used = images[images.density.notna()]
            row |= {"areas": used.area.nunique(), "images": len(used)}
            row |= {"checked": used.checked.sum(), "left_out": len(images) - len(used)}
            rows.append(row | {"remark": remark})
        return pd.DataFrame(rows).set_index("specimen")

    def error_budget(self) -> pd.DataFrame:
        """Return the error of each specimen by each cause, as a fraction of its density.

        The squares of the causes add up to that of the `total`. `advice` says what would lower it
        most. The scatter between areas is what exceeds that of counting and of the detection.
        """
        areas, rows = statistics.tabulate_areas(self._images), {}
        for name, images in self._images.groupby("specimen", sort=False):
            mean, remark = statistics.average_specimen(areas, str(name))
            errors = pd.Series({**mean.budget, "total": mean.error}) / (mean.density or np.nan)
            advice = remark
            if mean.budget:
                advice = budget.advise(mean.budget, mean.density, images.checked.all())
            rows[name] = {**errors, "advice": advice}
        columns = [budget.COUNTING, budget.SCATTER, *budget.OF_IMAGE[1:], "total", "advice"]
        table = pd.DataFrame(rows.values(), index=list(rows), columns=columns)
        return table.rename_axis("specimen")

    def small_loops(self) -> pd.DataFrame:
        """Return a row for the loops of each specimen; black dots are not counted.

        `number_density` is in m⁻³, `mean_diameter` in nm, and `density_without` is that of the
        other lines in m⁻². Each has a column with its 1-sigma, which is made like that of
        :meth:`specimens`. None is corrected for g·b = 0.
        """
        return loops.tabulate_specimens(self._images, self._outcomes)

    def loops(self) -> pd.DataFrame:
        """Return a row for each loop of each image, with its ellipse in nm and degrees."""
        return loops.tabulate_loops(self._images, self._outcomes)

    @property
    def _is_corrected(self) -> bool:
        fractions = self._images.visible_fraction[self._images.density.notna()]
        return bool(len(fractions) and fractions.notna().all())

    def compare(
        self,
        specimen: str,
        reference: str,
        *,
        of: str = "density",
        common_thickness_error: bool = True,
    ) -> Comparison:
        """Return the density of a specimen over that of a reference, with its 95 % interval.

        With a crystal, it is the ratio of the densities that include the invisible lines. An
        interval needs two areas of each specimen.

        Parameters
        ----------
        specimen, reference : str
            Their names in the notes.
        of : {"density", "number_density", "mean_diameter", "density_without"}
            What is compared; the last three are those of :meth:`small_loops`.
        common_thickness_error : bool
            Whether the errors of the thickness are those of one method, and so cancel. Give False
            if each specimen has a single measurement of its own.
        """
        specimens = {str(name).casefold(): str(name) for name in self._images.specimen}
        names = [specimens.get(str(each).strip().casefold(), "") for each in (specimen, reference)]
        if "" in names or names[0] == names[1]:
            raise ValueError(f"Give two of the specimens {', '.join(specimens.values())}.")
        if of not in ("density", *loops.FIGURES):
            raise ValueError(f"of is {of!r}; give one of density, {', '.join(loops.FIGURES)}.")
        images = self._images
        if of in loops.FIGURES:
            images = loops.tabulate_figure(images, self._outcomes, of)
        counted = "loops" if of in (loops.NUMBER, loops.DIAMETER) else "lines"
        is_corrected = self._is_corrected and counted == "lines"
        areas = statistics.tabulate_areas(images, is_corrected)
        ratio = statistics.compare_specimens(areas, names, common_thickness_error, counted)
        families = [self._list_families(name) for name in names]
        if not is_corrected and families[0] != families[1]:
            remark = f"it is that of the {counted} which different reflections show"
            remark += ": give the crystal" * (counted == "lines")
            ratio = replace(ratio, remark="; ".join(filter(None, [ratio.remark, remark])))
        return ratio

    def _list_families(self, specimen: str) -> set[tuple[int, ...]]:
        rows = (entry.row for entry in self._entries.values() if entry.row.specimen == specimen)
        return {tuple(sorted(map(abs, row.g or ()))) for row in rows}

    @property
    def methods(self) -> str:
        """How the study was made, in one paragraph for a paper."""
        return documents.describe_methods(self)

    def plot(self, ax: Axes | None = None) -> Axes:
        """Draw a dot for each area, beside the mean of its specimen with its 1-sigma."""
        return figures.plot_specimens(self, ax)

    def plot_loops(self, ax: Axes | None = None) -> Axes:
        """Draw the distribution of the diameters of the loops in each specimen."""
        return figures.plot_loop_sizes(self, ax)

    def plot_images(self, count: int = 12) -> Figure:
        """Draw the counted lines on some images, the most doubtful of the unchecked ones first."""
        return figures.plot_sheet(self, self._rank_images()[:count])

    def _rank_images(self) -> list[str]:
        measured = self._images[self._images.lines.notna()]
        return measured.sort_values(["checked", "doubt"], ascending=[True, False]).index.tolist()

    def edit(self, folder: str | Path) -> StudyEditor:
        """Step through the images in one editor, the most doubtful first.

        Each correction is saved in the `folder`, and changes this study at once. All later studies
        of these images use it too. Images that were corrected in ImageJ keep those lines, and are
        not shown.
        """
        from hyperspy_stereo.widgets.single_image.study_editor import StudyEditor

        self._adopt_folder(Path(folder), OF_EDITOR)
        self._measure()
        names = [name for name in self._rank_images() if not self._find_rois(name)]
        if not names:
            raise ValueError("No image is left to edit: all have failed, or have ROIs of ImageJ.")
        return StudyEditor(self, names)

    def _adopt_folder(self, folder: Path, suffix: str) -> None:
        entries = adopt_folder(self._entries.values(), folder, suffix)
        self._entries = {entry.name: entry for entry in entries}

    def _find_rois(self, name: str) -> str:
        """Return the name of the file of ROIs that an image has its lines from, if any."""
        result = self._outcomes[name]
        return "" if isinstance(result, str) else result.provenance["Stereo"].get("rois", "")

    def _open_editor(self, name: str) -> Any:
        entry = self._entries[name]
        path = next(each for each in entry.corrections if each.suffix == OF_EDITOR)
        if (earlier := find_edits(entry)) and not path.exists():
            shutil.copyfile(earlier, path)
        thickness, error = list_thickness(entry)
        maps = self._measurer.detect(entry)
        return maps.edit(path, thickness=thickness, thickness_error=error)

    def _update(self, name: str, lines: ProjectedLines) -> None:
        """Take the corrected lines of an image."""
        earlier = self._outcomes[name]
        assert not isinstance(earlier, str)
        lines.provenance["Stereo"]["fingerprint"] = earlier.provenance["Stereo"]["fingerprint"]
        self._outcomes[name] = replace(apply_notes(lines, self._entries[name]), picture=None)
        self._images = statistics.tabulate_images(list(self._entries.values()), self._outcomes)

    def _keep(self, name: str, editor: Any) -> None:
        """Store the lines of an editor that is left, so that no later study computes them."""
        if editor.lines.is_checked:
            with suppress(ValueError):  # another editor has gone on, so these lines are outdated
                editor._file.check_unchanged()
                self._measurer.keep(self._entries[name], editor.lines)

    def _describe_specimen(self, name: str) -> str:
        """Return the density of the specimen of an image in words."""
        specimen = str(self._entries[name].row.specimen)
        return f"{specimen}: {dict(documents.list_specimens(self))[specimen]}"

    def report(self, path: str | Path) -> Path:
        """Write one ``.html`` file with the densities, the ratios, the methods and all overlays."""
        return documents.write_report(self, path)

    def save(self, path: str | Path, overwrite: bool = True) -> Path:
        """Write an ``.xlsx`` workbook of specimens, images, lines and loops; or ImageJ's files.

        A folder or a ``.zip`` gets a calibrated ``.tif`` and a ``.zip`` of ROIs for each image.
        Later studies of these images read the ROIs that were changed in that folder.
        """
        return documents.save_study(self, Path(path), overwrite)

    def _repr_html_(self) -> str:
        rows = documents.list_figures(self)
        return html_card("Study", rows, figures.draw_png(self), documents.list_doubts(self._images))

    def __repr__(self) -> str:
        named = [*documents.list_specimens(self), *documents.list_corrections(self)]
        rows = "".join(f"\n  {name}: {text}" for name, text in named)
        return printable(f"<Study of {len(self._entries)} images{rows}>")
