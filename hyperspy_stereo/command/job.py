"""One reconstruction from files to files, as a command line or a row of a table describes it."""

from __future__ import annotations

import re
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hyperspy_stereo.command.outputs import Result
from hyperspy_stereo.files.cells import (
    ENERGY_LIMITS_KEV,
    locate,
    read_indices,
    read_number,
)
from hyperspy_stereo.runtime.doubt_records import doubts_of, set_doubts
from hyperspy_stereo.runtime.doubts import Doubt, collect_doubts, report_doubt, report_doubts

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.scan import Diffraction4DStereo
    from hyperspy_stereo.signals.stereo_pair import StereoPair

PAIR_ONLY = ("left", "right", "angle", "tilt_axis", "geometry", "align")
FOR_REFINING = ("crystal", "zone_axis", "g", "azimuth")
SCAN_ONLY = (
    *("scan", "vacuum", "alpha", "defocus_sign", "shape", "rotation", "flip", "kikuchi"),
    *FOR_REFINING,
    "beam_energy",
    "clean",
)
YES, NO = ("yes", "true", "1"), ("no", "false", "0")


def _sign(text: str) -> int:
    if read_number(text) not in (1, -1):
        raise ValueError
    return int(read_number(text))


def _energy(text: str) -> float:
    if not ENERGY_LIMITS_KEV[0] <= read_number(text) <= ENERGY_LIMITS_KEV[1]:
        raise ValueError
    return read_number(text)


def _length(text: str) -> float:
    from hyperspy_stereo.geometry.lengths import NUMBER_AND_UNIT, as_length

    with_unit = text.replace(",", ".")
    if NUMBER_AND_UNIT.fullmatch(with_unit):
        return as_length(with_unit, "A length", "nm")
    return read_number(text)


def _method(text: str) -> str:
    if text.lower() not in ("unet", "ridge"):
        raise ValueError
    return text.lower()


def _shape(text: str) -> tuple[int, int]:
    columns, rows = re.split(r"\s*[,;x×]\s*", text.lower())
    return int(columns), int(rows)


def _yes_or_no(text: str) -> bool:
    return (*NO, *YES).index(text.lower()) >= len(NO)


def _option(read: Callable[[str], Any], description: str) -> Any:
    return field(default=None, metadata={"read": read, "help": description})


@dataclass(frozen=True)
class Job:
    """The files and settings of a pair or of a scan; None where they are not given."""

    left: Path | None = _option(Path, "image of the left view (.dm4, .tif, .png, ...)")
    right: Path | None = _option(Path, "image of the right view")
    angle: float | None = _option(read_number, "angle between the two views, in degrees")
    tilt_axis: float | None = _option(read_number, "direction of the tilt axis, in degrees")
    geometry: str | None = _option(str.lower, '"tilt" (default), or "tiltless" for one exposure')
    align: bool | None = _option(_yes_or_no, '"no" if the images are registered already')
    method: str | None = _option(_method, 'detector of lines: "unet" (default) or "ridge"')
    scan: Path | None = _option(Path, "4D-STEM scan (.mib, .dm4, .xml, _master.h5, .npz, ...)")
    vacuum: Path | None = _option(Path, "patterns without the specimen, at the same camera length")
    alpha: float | None = _option(read_number, "convergence semi-angle, in mrad")
    defocus_sign: int | None = _option(_sign, "1 if the foil is beyond the focus, -1 if before it")
    shape: tuple[int, int] | None = _option(
        _shape, "columns,rows of the scan, if the file lacks it"
    )
    clean: bool | None = _option(
        _yes_or_no, '"no" to leave detector defects and scan errors uncorrected'
    )
    rotation: float | None = _option(read_number, "scan rotation in degrees, if it is calibrated")
    flip: bool | None = _option(_yes_or_no, '"yes" if the detector is mirrored against the scan')
    kikuchi: float | None = _option(read_number, "azimuth of the Kikuchi band, in degrees")
    crystal: str | Path | None = _option(str, '"Ni", ..., or a .cif file, to refine the lines')
    zone_axis: tuple[int, ...] | None = _option(
        read_indices, "hint: a zone axis nearby, such as 0,1,1"
    )
    g: tuple[int, ...] | None = _option(read_indices, "hint: the band's reflection, such as 2,0,0")
    azimuth: float | None = _option(
        read_number, "direction of g in the scan, in degrees; by default measured"
    )
    beam_energy: float | None = _option(
        _energy, "beam energy in keV, such as 200, if the file lacks it"
    )
    pixel: float | None = _option(_length, "pixel size or scan step in nm, if the file lacks it")
    thickness: float | None = _option(_length, "measured foil thickness along the beam, in nm")
    weights: Path | None = _option(Path, "your own .safetensors file for the U-Net")
    min_confidence: float | None = _option(read_number, "lowest confidence of a line, from 0 to 1")
    min_length: float | None = _option(_length, "shortest line, in nm")
    device: str | None = _option(str.lower, 'where the U-Net runs, such as "cpu" or "cuda:1"')

    @classmethod
    def of_texts(cls, texts: Mapping[str, str], folder: Path) -> Job:
        """Read the settings that a user wrote; file names are relative to `folder`."""
        values: dict[str, Any] = {}
        for option in fields(cls):
            if not (text := texts.get(option.name, "").strip()):
                continue
            try:
                values[option.name] = option.metadata["read"](text)
            except ValueError:
                raise ValueError(
                    f"{option.name} is {text!r}; it must be: {option.metadata['help']}."
                ) from None
            is_cif = option.name == "crystal" and text.lower().endswith(".cif")
            if option.metadata["read"] is Path or is_cif:
                values[option.name] = locate(text, folder)
        job = cls(**values)
        job._check()
        return job

    @property
    def inputs(self) -> list[Path]:
        """The files that the job reads."""
        from hyperspy_stereo.files.companions import files_behind

        names = [value for value in vars(self).values() if isinstance(value, Path)]
        return [file for name in names for file in files_behind(name)]

    def check_for_refining(self, scan: Diffraction4DStereo) -> None:
        """Give a scan the job's beam energy; refuse it if its lines could not be refined."""
        from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
        from hyperspy_stereo.runtime.units import METRES

        if self.beam_energy is not None:
            scan.metadata.set_item(BEAM_ENERGY, self.beam_energy)
        if self.crystal is None:
            return
        if not scan.metadata.has_item(BEAM_ENERGY):
            raise ValueError(
                "The scan lacks the energy of the electrons: give beam_energy, in keV."
            )
        if scan.axes_manager.navigation_axes[0].units not in METRES:
            raise ValueError("Lines are refined in nm, and the scan lacks its step: give pixel.")

    def _check(self) -> None:
        kind, foreign = ("scan", PAIR_ONLY) if self.scan else ("pair", SCAN_ONLY)
        missing = [name for name in ("left", "right", "angle") if getattr(self, name) is None]
        if not self.scan and missing:
            raise ValueError(
                "A job needs left, right and angle (in degrees), or a scan; this one has no "
                f"{' and no '.join(missing)}."
            )
        if extra := [name for name in foreign if getattr(self, name) is not None]:
            raise ValueError(f"A {kind} takes no {' and no '.join(extra)}: leave that out.")
        given = [name for name in FOR_REFINING if getattr(self, name) is not None]
        if given and self.crystal is None:
            raise ValueError(f"This job has {' and '.join(given)}, but no crystal: give that too.")
        if self.azimuth is not None and len(given) < len(FOR_REFINING):
            raise ValueError(
                "An azimuth needs both zone_axis and g. Leave it out, and the orientation is found "
                "from the mean pattern."
            )
        if given and self.method == "ridge":
            raise ValueError('Only lines of the U-Net are refined: leave out method "ridge".')


@contextmanager
def keep_doubts_for_report() -> Iterator[list[Doubt]]:
    """Hold back the doubts of a job for its report. If it fails, they may name the cause."""
    # The notices of other libraries mean nothing on a command line.
    warnings.filterwarnings("ignore", module=r"(hyperspy|pyxem|rsciio|traits)\.")
    try:
        with collect_doubts() as doubts:
            yield doubts
    except Exception:
        report_doubts(doubts)
        raise


def reconstruct(job: Job, scan: Diffraction4DStereo | None = None) -> Result:
    """Find the lines in the files of a job, or in a `scan` that is loaded already."""
    with keep_doubts_for_report() as doubts:
        if job.scan is None:
            result = _reconstruct_pair(job)
        else:
            result = _reconstruct_scan(load_scan(job.scan, job) if scan is None else scan, job)
    set_doubts(result.network, [*doubts, *doubts_of(result.network)])
    return result


def _reconstruct_pair(job: Job) -> Result:
    from hyperspy_stereo.signals.loading import load
    from hyperspy_stereo.signals.stereo_pair import StereoPair

    assert job.left and job.right and job.angle is not None  # `Job` has checked
    left, right = load(job.left, lazy=False), load(job.right, lazy=False)
    geometry, units = job.geometry or "tilt", None if job.pixel is None else "nm"
    pair = StereoPair.from_images(left, right, job.angle, geometry, job.pixel, units)
    if job.align or (job.align is None and geometry == "tilt"):
        pair = pair.align(job.tilt_axis)
    return _match_views(pair, job)


def _match_views(pair: StereoPair, job: Job) -> Result:
    limits = _line_limits(job, pair.view_geometry.units)
    maps = pair.detect_dislocations(job.method or "unet", job.weights, False, device=job.device)
    return Result(maps.reconstruct(show_progressbar=False, **limits), pair=pair, maps=maps)


def load_scan(path: Path, job: Job) -> Diffraction4DStereo:
    """Load a scan, and say in the words of a job what it lacks."""
    from hyperspy_stereo.signals.loading import load

    return checked_scan(load(path, navigation_shape=job.shape), path, job)


def checked_scan(scan: Any, path: Path, job: Job) -> Diffraction4DStereo:
    """Return what was loaded from `path` with the job's step, if it is one scan."""
    from hyperspy_stereo.files.axes import set_step
    from hyperspy_stereo.scan.calibration.scan_state import CONVERGENCE_ANGLE

    if not hasattr(scan, "axes_manager"):
        raise ValueError(f"{path.name} contains a result, and no scan: give the file of the scan.")
    shape = scan.axes_manager.navigation_shape
    if len(shape) == 0:
        raise ValueError(
            f"{path.name} contains one image and no scan. Two images of a tilted specimen are a "
            "pair: give left, right and angle. A series of images needs --notes."
        )
    if len(shape) == 1:
        raise ValueError(
            f"{path.name} contains a series of {shape[0]} patterns and not the shape of the scan: "
            "give shape as columns,rows."
        )
    if len(shape) > 2 or not hasattr(scan, "calibrate_disc"):
        raise ValueError(f"{path.name} contains {scan}: give a file with one 4D scan.")
    if job.alpha is None and not scan.metadata.has_item(CONVERGENCE_ANGLE):
        raise ValueError(f"{path.name} lacks the convergence semi-angle: give alpha, in mrad.")
    if job.pixel is not None:
        set_step(scan.axes_manager.navigation_axes, job.pixel, path.name)
    return scan


def enter_calibration(scan: Diffraction4DStereo, job: Job, needs_disc: bool = False) -> None:
    """Give a scan the calibrations that a job knows; ``reconstruct`` measures the rest."""
    from hyperspy_stereo.signals.loading import load

    matches_views = job.method == "ridge"
    sets_rotation = matches_views or job.rotation is not None or job.flip is not None
    if needs_disc or job.vacuum or sets_rotation or job.clean is not None:
        vacuum = load(job.vacuum) if job.vacuum else None
        scan.calibrate_disc(job.alpha, vacuum, show_progressbar=False, clean=job.clean)
    if job.kikuchi is not None:
        scan.calibrate_kikuchi(job.kikuchi, show_progressbar=False)
    if sets_rotation:
        try:
            scan.calibrate_rotation(job.rotation, job.flip, job.defocus_sign, False)
        except ValueError:
            if matches_views or job.rotation is not None:
                raise
            scan.metadata.Stereo.scan_flip = job.flip  # a foil without lines needs no rotation


def _reconstruct_scan(scan: Diffraction4DStereo, job: Job) -> Result:
    job.check_for_refining(scan)
    foil = _foil(job)
    enter_calibration(scan, job)
    if job.method == "ridge":  # in two views, in place of the light field
        pair = scan.virtual_stereo(show_progressbar=False)
        if pair._lazy:
            pair.compute(show_progressbar=False)
        result = _match_views(pair, job)
    else:
        options = _line_limits(job, scan.axes_manager.navigation_axes[0].units)
        options |= {"device": job.device, "weights": job.weights, "show_progressbar": False}
        lines = scan.reconstruct(job.alpha, job.defocus_sign, **options)
        is_refined = job.crystal is not None and lines.n_lines > 0
        result = Result(_refined(scan, lines, foil, job) if is_refined else lines)
    is_calibrated = scan.metadata.has_item("Stereo.scan_rotation")
    refocused = scan.refocus(show_progressbar=False) if is_calibrated else None
    return replace(result, scan=scan, refocused=refocused)


def _refined(
    scan: Diffraction4DStereo, lines: DislocationNetwork, foil: FoilOrientation | None, job: Job
) -> DislocationNetwork:
    """Return the refined lines; if that is refused, those that were traced, with a warning."""
    from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

    try:
        if foil is None and job.crystal is not None:
            scan.calibrate_crystal(job.crystal, job.g, job.zone_axis)
        return scan.refine(lines, foil, False)
    except ValueError as refusal:
        message = f"The lines are saved as traced, because they could not be refined. {refusal}"
        report_doubt(message, CalibrationWarning)
        return lines


def _foil(job: Job) -> FoilOrientation | None:
    """Return the orientation if the job gives a whole one; fail before the long work."""
    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.crystal.structure import crystal
    from hyperspy_stereo.scan.indexing.hints import checked_hints

    if job.crystal is None:
        return None
    if job.zone_axis is None or job.g is None or job.azimuth is None:
        checked_hints(crystal(job.crystal), job.g, job.zone_axis)
        return None
    return FoilOrientation(job.crystal, job.zone_axis, job.g, job.azimuth, frame="scan")


def _line_limits(job: Job, units: object) -> dict[str, Any]:
    """Return the arguments of ``reconstruct`` that a job gives, with lengths in `units`."""
    from hyperspy_stereo.runtime.units import METRES

    limits = {} if job.min_confidence is None else {"min_confidence": job.min_confidence}
    for name, length in (("min_length", job.min_length), ("thickness", job.thickness)):
        if length is None:
            continue
        if not isinstance(units, str) or units not in METRES:
            raise ValueError(
                "thickness and min_length are in nm, and need the pixel size: give pixel."
            )
        limits[name] = length * METRES["nm"] / METRES[units]
    return limits
