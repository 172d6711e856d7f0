"""The inspector of a series: it switches between the scans, and refines against all of them."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.series.record import scan_names, series_of
from hyperspy_stereo.progress import stages
from hyperspy_stereo.provenance import variable_name
from hyperspy_stereo.series.by_hand.refit import refit_network, stored_fit_of
from hyperspy_stereo.signals import checks, scan_state
from hyperspy_stereo.signals.steps.reading import ScanReading
from hyperspy_stereo.signals.steps.rollback import restore_on_failure
from hyperspy_stereo.widgets.edit_file import Edit, EditFile
from hyperspy_stereo.widgets.inspector.evidence import Evidence
from hyperspy_stereo.widgets.inspector.inspector import Inspector, OpenScan
from hyperspy_stereo.widgets.inspector.other_scan import index_in_series, other_scan_of

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

STAGES = ("Reading the scans", "Fitting all scans")


class SeriesInspector(Inspector):
    """An `Inspector` with all scans of a series; positions are those in the scan that it shows.

    Made by ``network.inspect(scans)``.
    """

    def __init__(
        self,
        scans: Sequence[Diffraction4DStereo],
        lines: DislocationNetwork,
        path: str | Path | None,
        show_progressbar: bool | None,
    ) -> None:
        series_of(lines, "inspect")
        if not isinstance(scans, Sequence) or not all(hasattr(s, "calibrate_disc") for s in scans):
            raise TypeError(
                "Give the list of the loaded scans that reconstruct_series() got, such as "
                "network.inspect([a, b, c])."
            )
        names = [variable_name(scan, f"scans[{number}]") for number, scan in enumerate(scans)]
        listed = variable_name(scans, f"[{', '.join(names)}]")
        maker = f"{variable_name(lines, 'network')}.inspect({listed})"
        with restore_on_failure(*scans):
            self._scans = _in_order(scans, lines, show_progressbar)
            self._scan, self._foil, self._show_progressbar = self._scans[0], None, show_progressbar
            self._open(lines, None if path is None else EditFile(path, "scan"), maker)

    def show_scan(self, index: int) -> SeriesInspector:
        """Show the scan with an index, from 0; the positions of further corrections are in it."""
        if index not in self._scan_indices:
            raise ValueError(
                f"The series has {len(self._scans)} scans, numbered from 0; {index!r} was given."
            )
        self._read_scan(int(index))
        self._scan_index, self._last_seen = int(index), None
        self._refresh()
        return self

    @property
    def _scan_indices(self) -> Sequence[int]:
        return range(len(self._scans))

    def _carry_out(self, edit: Edit) -> None:
        self.show_scan(edit.scan)
        super()._carry_out(edit)

    def _script(self) -> list[str]:
        calls, shown = [], 0
        for edit in self._edits:
            if edit.positions and edit.scan != shown:
                shown = edit.scan
                calls.append(f"editor.show_scan({shown})")
            calls.append(edit.code)
        return calls

    def _read_scan(self, index: int) -> OpenScan:
        """Return a scan with its evidence, which is read when it is first needed."""
        if index not in self._open_scans:
            scan = self._scans[index]
            other = other_scan_of(self._start, scan, False)
            if other is None:
                raise ValueError("A scan has changed since the inspector opened. Load it again.")
            reading = ScanReading.of(scan, other.own_lines, False)
            evidence = Evidence(reading, other.own_lines, False)
            self._open_scans[index] = OpenScan(reading, evidence, other)
        return self._open_scans[index]

    def _fit(self, show_progressbar: bool | None) -> DislocationNetwork:
        views = stored_fit_of(self.lines).views
        with stages(STAGES, "Refined", checks.wanted(show_progressbar)) as job:
            cores = [self._read_scan(n).reading.cores(each.step) for n, each in enumerate(views)]
            job.begin("Fitting all scans")
            return refit_network(self.lines, cores)


def _in_order(
    scans: Sequence[Diffraction4DStereo], lines: DislocationNetwork, show_progressbar: bool | None
) -> list[Diffraction4DStereo]:
    """Return the scans as the series has them, without those that it has left out."""
    by_index, refusals = {}, []
    for scan in scans:
        try:
            with restore_on_failure(scan):
                scan_state.check_scan(scan)
                by_index[index_in_series(lines, scan, show_progressbar)] = scan
        except ValueError as refusal:  # the series may have left it out for the same reason
            refusals.append(f" One cannot be read: {refusal}")
    names = scan_names(lines)
    if missing := [name for index, name in enumerate(names) if index not in by_index]:
        raise ValueError(
            f"None of the given scans is that of the series under g = {' or '.join(missing)}. Give "
            f"all that reconstruct_series() got, cropped as they were then.{''.join(refusals)}"
        )
    return [by_index[index] for index in range(len(names))]
