"""What the network of a series keeps of its scans: where each shows the lines, and how."""

from __future__ import annotations

from dataclasses import dataclass, field, fields, replace
from enum import IntEnum
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.image.fingerprint import is_same_image
from hyperspy_stereo.lines.contrast_match import Match, match_arrays, match_from_arrays
from hyperspy_stereo.lines.series.agreement import Agreement, arrays_of
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.findings import Finding, finding_arrays, findings_from_arrays
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.prediction import (
    Prediction,
    prediction_arrays,
    prediction_from_arrays,
)
from hyperspy_stereo.runtime.provenance import stereo_entry

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

PER_POINT = ("positions", "visibility", "g_dot_b", "probability", "junctions")
NO_VERDICT = 255
# What is known of a line as a whole, with the value for the points of a new line.
OF_VERDICTS = {
    "_verdicts": NO_VERDICT,
    "_verdicts_by_hand": NO_VERDICT,
    "_original_probability": 0,
    "_is_foreign": 0,
    "_lacks_depth": 0,
    "_roles": 0,
}
LATER_PER_POINT = ("is_open", "chosen_by", *OF_VERDICTS)
# Files may lack these.
LATER = (
    *LATER_PER_POINT,
    "images",
    "matches",
    "agreement",
    "prediction",
    "_fit_arrays",
    "_posed_arrays",
    "_findings",
)
PREFIX = "series_"
UNKNOWN_G = "(?)"
INK_PERCENTILES = (0.05, 99.95)


class Choice(IntEnum):
    """What has given a line its vector; `CONSERVATION` follows from a choice by hand."""

    FIT = 0
    HAND = 1
    CONSERVATION = 2


@dataclass(frozen=True, eq=False, repr=False)
class Series:
    """The S scans or images of ``reconstruct_series``, for the N points of its lines and K vectors.

    Images are described as they were fitted: binned, and cropped to the region of interest.

    Attributes
    ----------
    reflections : (S, 3) int ndarray
        Indices (hkl) of the g of each scan; zeros for an image whose g is not known.
    azimuths, steps : (S,) ndarray
        Direction of that g in its scan in degrees or NaN, and the scan step in nm.
    shapes : (S, 2) int ndarray
        Rows and columns of each scan.
    shared_fraction : float
        Fraction of the volume of the first scan that all scans contain.
    positions : (N, S, 2) ndarray
        x and y of each point in each scan, px.
    visibility : (N, S) ndarray
        Probability that a scan shows a core there, or an image a line; NaN outside it, and behind
        another line.
    g_dot_b : (N, S) ndarray
        As the contrast of that scan alone gives it; NaN where it is unsure.
    candidates : (K, 3) ndarray
        The perfect Burgers vectors [uvw] and those of Hirth locks, with both signs.
    probability : (N, K) ndarray
        Probability of each candidate; these add up to less than 1 if the line or its depth is
        uncertain.
    junctions : (N,) ndarray
        At the ends of lines that meet in a junction, its probability; else 0.
    images : tuple of ndarray
        The refocused image of each scan, or each image; of files, only ``.npz`` keeps them.
    is_open : (N,) bool ndarray or None
        Which points are dangling ends, or belong to nodes at which b is not conserved. Results of
        version 0.4 lack it.
    matches : tuple of Match
        For each scan, its measured images next to those of the whole network, without values for
        single points. Only ``.npz`` keeps the images. There are no matches if no contrast was
        fitted, or in results of version 0.4.
    agreement : Agreement or None
        The check by tilting, which corrections do not change. Results of version 0.4 lack it.
    chosen_by : (N,) int ndarray or None
        1 where the vector was set by hand, 2 where it follows from that at a junction, and else 0.
        None if no vector was set.
    prediction : Prediction or None
        The cross-validation of a tilt series of images, which corrections do not change. Scans lack
        it.
    """

    reflections: np.ndarray
    azimuths: np.ndarray
    steps: np.ndarray
    shapes: np.ndarray
    shared_fraction: float
    positions: np.ndarray
    visibility: np.ndarray
    g_dot_b: np.ndarray
    candidates: np.ndarray
    probability: np.ndarray
    junctions: np.ndarray
    images: tuple[np.ndarray, ...] = ()
    is_open: np.ndarray | None = None
    matches: tuple[Match, ...] = ()
    agreement: Agreement | None = None
    chosen_by: np.ndarray | None = None
    _fit_arrays: dict[str, np.ndarray] = field(default_factory=dict)  # of `StoredFit`
    prediction: Prediction | None = None
    _posed_arrays: dict[str, np.ndarray] = field(default_factory=dict)  # of `PosedImages`
    _verdicts: np.ndarray | None = None  # (N, S), each a measured `Verdict` or `NO_VERDICT`
    _verdicts_by_hand: np.ndarray | None = None  # likewise
    _original_probability: np.ndarray | None = None  # (N, K), before any verdict was heeded
    _is_foreign: np.ndarray | None = None  # (N,), 1 where the contrast contradicts all candidates
    _lacks_depth: np.ndarray | None = None  # (N,), 1 where z is only that of the middle plane
    _roles: np.ndarray | None = None  # (N,), the `Role` of each line
    _findings: tuple[Finding, ...] = ()

    @property
    def is_shared(self) -> np.ndarray:
        """Which points lie in the fields of view of all scans."""
        return is_in_fields(self.positions, self.shapes)

    def of_points(self, chosen: np.ndarray) -> Series:
        """Return the series for some of its points."""
        known = [name for name in PER_POINT + LATER_PER_POINT if getattr(self, name) is not None]
        return replace(self, **{name: getattr(self, name)[chosen] for name in known})

    def arrays(self, with_images: bool) -> dict[str, np.ndarray]:
        """Return arrays for a file; they are flat but for those of the fit."""
        arrays = {name: value for name, value in vars(self).items() if name not in LATER}
        for name in LATER_PER_POINT:
            if (values := getattr(self, name)) is not None:
                is_float = values.dtype.kind == "f"
                arrays[name.lstrip("_")] = values if is_float else values.astype(np.uint8)
        if self.agreement is not None:
            arrays |= {f"check_{name}": each for name, each in arrays_of(self.agreement).items()}
        if self.prediction is not None:
            of_prediction = prediction_arrays(self.prediction)
            arrays |= {f"prediction_{name}": each for name, each in of_prediction.items()}
        arrays |= {f"finding_{name}": each for name, each in finding_arrays(self._findings).items()}
        for number, match in enumerate(self.matches):
            of_match = match_arrays(match, with_images)
            arrays |= {f"scan{number}_{name}": values for name, values in of_match.items()}
        arrays = {name: np.ravel(values) for name, values in arrays.items()}
        if with_images:
            arrays |= {f"image{number}": image.ravel() for number, image in enumerate(self.images)}
            arrays |= {f"fit_{name}": values for name, values in self._fit_arrays.items()}
            arrays |= {f"posed_{name}": values for name, values in self._posed_arrays.items()}
        return {PREFIX + name: values for name, values in arrays.items()}

    @classmethod
    def of_arrays(cls, arrays: dict[str, np.ndarray]) -> Series:
        """Undo `arrays`."""
        flat = {
            each.name: arrays[PREFIX + each.name] for each in fields(cls) if each.name not in LATER
        }
        n_points, n_scans = len(flat["junctions"]), len(flat["steps"])
        shapes = flat["shapes"].reshape(-1, 2).astype(int)
        candidates = flat["candidates"].reshape(-1, 3)
        names = [f"{PREFIX}image{number}" for number in range(n_scans)]
        stored = zip(names, shapes, strict=True) if names[0] in arrays else ()
        is_open = arrays.get(f"{PREFIX}is_open")
        by_scan = [_with_prefix(arrays, f"{PREFIX}scan{number}_") for number in range(n_scans)]
        if check := _with_prefix(arrays, f"{PREFIX}check_"):
            check["positions"] = check["positions"].reshape(-1, 2)
        prediction = _with_prefix(arrays, f"{PREFIX}prediction_")

        def read_table(name: str, n_columns: int) -> np.ndarray | None:
            values = arrays.get(PREFIX + name)
            return None if values is None else values.reshape(n_points, n_columns)

        return cls(
            reflections=flat["reflections"].reshape(-1, 3).astype(int),
            azimuths=flat["azimuths"],
            steps=flat["steps"],
            shapes=shapes,
            shared_fraction=float(flat["shared_fraction"][0]),
            positions=flat["positions"].reshape(n_points, n_scans, 2),
            visibility=flat["visibility"].reshape(n_points, n_scans),
            g_dot_b=flat["g_dot_b"].reshape(n_points, n_scans),
            candidates=candidates,
            probability=flat["probability"].reshape(n_points, len(candidates)),
            junctions=flat["junctions"],
            images=tuple(arrays[name].reshape(shape) for name, shape in stored),
            is_open=None if is_open is None else is_open.astype(bool),
            matches=tuple(match_from_arrays(each) for each in by_scan if each),
            agreement=Agreement(**check) if check else None,
            chosen_by=arrays.get(f"{PREFIX}chosen_by"),
            prediction=prediction_from_arrays(prediction) if prediction else None,
            _fit_arrays=_with_prefix(arrays, f"{PREFIX}fit_"),
            _posed_arrays=_with_prefix(arrays, f"{PREFIX}posed_"),
            _verdicts=read_table("verdicts", n_scans),
            _verdicts_by_hand=read_table("verdicts_by_hand", n_scans),
            _original_probability=read_table("original_probability", len(candidates)),
            _is_foreign=arrays.get(f"{PREFIX}is_foreign"),
            _lacks_depth=arrays.get(f"{PREFIX}lacks_depth"),
            _roles=arrays.get(f"{PREFIX}roles"),
            _findings=findings_from_arrays(_with_prefix(arrays, f"{PREFIX}finding_")),
        )

    def __repr__(self) -> str:
        return f"<Series of {len(self.steps)} {'scans' if self.prediction is None else 'images'}>"


def _with_prefix(arrays: dict[str, np.ndarray], prefix: str) -> dict[str, np.ndarray]:
    return {name.removeprefix(prefix): arrays[name] for name in arrays if name.startswith(prefix)}


def series_of(network: LineSet, method: str = "") -> Series:
    """Return the series of a network, or say that a `method` needs one."""
    if network.series is None:
        step = f"{method}()" if method else "This step"
        raise ValueError(
            f"{step} needs the lines of several scans or images, as "
            "reconstruct_series([a, b, c], crystal) returns them. For other lines, call "
            "line_table() and plot_overlay()."
        )
    return network.series


def is_by_geometry(network: LineSet) -> bool:
    """Return whether a series has its lines from their parallax, without a model of contrast."""
    return SeriesMetadata(network).courses == "geometry"


def step_units(network: LineSet) -> str:
    """Return the unit of the ``steps`` of a series: "nm", or "px" for images without a scale."""
    return "nm" if has_depths(network) or network.units != "px" else "px"


def recording_noun(network: LineSet) -> str:
    """Return what texts call one recording of a series: "image" or "scan"."""
    return kind_of(network).noun


def fitted_pixel_size(network: LineSet) -> float:
    """Return the size of the pixels in which the lines were found, in the unit of the network.

    The errors of the lines scale with it. It exceeds ``pixel_size`` if images were binned.
    """
    binning = SeriesMetadata(network).binning
    if network.series is None or binning is None:
        return network.pixel_size
    return network.pixel_size * binning[0]


def find_foil_middle(network: LineSet) -> float | None:
    """Return the z of the middle of the foil for matched views, whose z = 0 has no meaning."""
    return stereo_entry(network, "Reconstruction", "foil_middle")


def depths_to_show(network: LineSet) -> tuple[np.ndarray, str]:
    """Return the depths (N,) that colours and histograms show, and their name.

    Across a whole field, z would show little but the inclination of the foil.
    """
    depths = network.points[:, 2]
    if (middle := find_foil_middle(network)) is not None:
        return depths - middle, "depth from mid-foil"
    if not is_by_geometry(network) or network.n_lines == 0:
        return depths, "depth z"
    depths = depths - network.points[:, :2] @ SeriesMetadata(network).foil_slope
    return depths - np.median(depths), "depth in the foil"


def choices_of(series: Series) -> np.ndarray:
    """Return the `Choice` (N,) at each point."""
    if series.chosen_by is None:
        return np.full(len(series.junctions), Choice.FIT, np.uint8)
    return series.chosen_by


def measured_image(series: Series, index: int) -> np.ndarray:
    """Return an image for the eye: with its lettering and margins, which the search fills in."""
    image, arrays = series.images[index], series._posed_arrays or series._fit_arrays
    if f"covered{index}" not in arrays:
        return image
    # Ink saturates, as it would else take the grey levels from the specimen.
    black, white = np.percentile(image, INK_PERCENTILES)
    measured = image.copy()
    covered = np.nan_to_num(arrays[f"covered{index}"], nan=black)
    measured[~arrays[f"is_valid{index}"]] = covered.clip(black, white)
    return measured


def first_image(network: LineSet) -> np.ndarray | None:
    """Return the first image of a series, unless the network has a refocused one to be drawn on."""
    if network.series is None or not network.series.images or network.refocused_image is not None:
        return None
    return measured_image(network.series, 0)


def reflection_labels(network: LineSet) -> list[str]:
    """Return the g of each recording of a series, such as (1-11), or `UNKNOWN_G`."""
    hexagonal = network.crystal_frame is not None and network.crystal_frame.hexagonal
    reflections = series_of(network).reflections.tolist()
    return [plane_label(hkl, hexagonal) if any(hkl) else UNKNOWN_G for hkl in reflections]


def choose_recordings(reflections: np.ndarray, max_count: int) -> list[int]:
    """Return indices that are spread over a series, and include each of its reflections (S, 3)."""
    firsts = np.unique(reflections, axis=0, return_index=True)[1]
    chosen = sorted(firsts.tolist())[:max_count]
    while len(chosen) < min(max_count, len(reflections)):
        gaps = np.abs(np.arange(len(reflections))[:, None] - chosen).min(axis=1)
        chosen.append(int(gaps.argmax()))
    return sorted(chosen)


def scan_names(network: LineSet) -> list[str]:
    """Return the reflection of each scan, with the number of the scan if another has it too."""
    labels = reflection_labels(network)
    noun = recording_noun(network)
    indices = SeriesMetadata(network).image_indices
    if indices is None:
        indices = range(len(labels))
    return [
        g if labels.count(g) == 1 and g != UNKNOWN_G else f"{g} {noun} {index + 1}"
        for index, g in zip(indices, labels, strict=True)
    ]


def find_scan(network: LineSet, fingerprint: str) -> int | None:
    """Return the index of a scan in the series of a network, by its image; None if it has none."""
    recorded = SeriesMetadata(network).fingerprints
    return next((n for n, each in enumerate(recorded) if is_same_image(fingerprint, each)), None)


def is_in_each_field(positions: np.ndarray, shapes: np.ndarray) -> np.ndarray:
    """Return which recordings of `shapes` (S, 2) contain each of some `positions` (..., S, 2)."""
    return ((positions >= -0.5) & (positions <= shapes[:, ::-1] - 0.5)).all(axis=-1)


def is_in_fields(positions: np.ndarray, shapes: np.ndarray) -> np.ndarray:
    """Return which points lie in all of some scans (S, 2), by their `positions` (N, S, 2) in px."""
    return np.asarray(is_in_each_field(positions, shapes).all(axis=1))
