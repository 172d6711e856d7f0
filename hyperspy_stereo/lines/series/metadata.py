"""Typed access to ``metadata.Stereo.Series``, with the values that older files imply."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal

from hyperspy_stereo.runtime.provenance import stereo_entry

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

Numbers = Sequence[float]
Integers = Sequence[int]
Texts = Sequence[str]
Flags = Sequence[bool]


class Entry[Value]:
    """An attribute that reads the entry of its name, or gives a default where that is absent.

    Its `meaning` is its row in the manual's page on metadata.
    """

    def __init__(self, default: Value, meaning: str) -> None:
        self.default, self.meaning = default, meaning

    def __set_name__(self, owner: type, name: str) -> None:
        self.name = name

    def __get__(self, metadata: SeriesMetadata, owner: type) -> Value:
        stored = stereo_entry(metadata.network, "Series", self.name, default=self.default)
        value: Value = stored.as_dictionary() if hasattr(stored, "as_dictionary") else stored
        return value


@dataclass(frozen=True)
class SeriesMetadata:
    """The entries of a series. A list has a value for each recording that was used.

    Each is read when it is asked for, so that the metadata remain the only home of this state.
    A network of one scan or of a pair has the defaults.
    """

    network: LineSet

    # The recordings.
    kind = Entry[Literal["scans", "images"]]("scans", '`"images"`; absent for scans')
    names = Entry[Texts]((), "of the images")
    fingerprints = Entry[Texts]((), "by which each recording is recognised")
    image_indices = Entry[Integers | None](None, "of each image among the given ones")
    notes_of = Entry[Integers]((), "the row of each image in the acquisition table")
    left_out = Entry[Texts]((), "names of the unused images")
    mode = Entry[Texts]((), "imaging modes")
    mode_source = Entry[Texts]((), '`"given"`, `"file"` or `"contrast"`')
    is_negative = Entry[Flags]((), "whether each image was inverted")
    is_summed_scan = Entry[Flags]((), "whether each image was summed from a 4D scan")
    masked_fraction = Entry[Numbers]((), "of each image")
    pixel_size_nm = Entry[Numbers]((), "of each image as it was given")
    binning = Entry[Integers | None](None, "of each image")
    working_pixel_nm = Entry[float | None](None, "in which the lines were detected")

    # The microscope.
    beam_energy = Entry[float | None](None, "keV")
    convergence_angle = Entry[Numbers]((), "semi-angles of the probe, mrad")
    convergence_angle_source = Entry[str | None](None, "given, from the file, or assumed")
    collection_angle = Entry[float | None](None, "semi-angle of the detector, mrad")
    collection_angle_source = Entry[str | None](None, "given, from the file, or assumed")
    optics = Entry[Mapping[str, Any]]({}, "the settings that the first image and pattern state")
    scan_rotation = Entry[Any](None, "of each scan, or of the first image; degrees")
    scan_rotation_sigma = Entry[Sequence[float | None]]((), "of each scan")
    image_rotation = Entry[Numbers]((), "by which each image was rotated back to the first")
    holder_angles = Entry[Sequence[Numbers]]((), "the tilts of each image")
    holder_angles_source = Entry[Texts]((), "given, from the file, or assumed")
    holder_axis = Entry[float](0.0, "direction of the axis of α")
    holder_axis_source = Entry[str]("given", '`"given"`, `"arrows"` or `"parallax"`')
    beta_sign = Entry[int](1, "1 if the axis of β is 90° clockwise of that of α, else −1")
    is_holder_checked = Entry[bool](False, "whether the signed indices agree with the holder")

    # The crystal and its reflections.
    crystal = Entry[str]("", "its name")
    g = Entry[Texts]((), "reflections; empty if unknown")
    g_azimuth = Entry[Sequence[float | None]]((), "direction of g in each image")
    zone_axis = Entry[Texts]((), "nearest to each beam")
    tilt = Entry[Numbers]((), "from the first recording")
    indexed_by = Entry[Literal["notes", "patterns"]]("notes", '`"notes"` or `"patterns"`')
    are_indices_typed = Entry[bool | None](None, "whether the user chose among equal indexings")
    reindexed = Entry[Integers]((), "images whose indices were changed to fit all angles")
    are_indices_refuted = Entry[bool](False, "without tilts: whether no one indexing fits")
    rival_g = Entry[Integers]((), "without tilts: all indices in each other plausible reading")
    is_twin_open = Entry[bool](False, "whether the crystal's twin fits the reflections as well")
    pattern_names = Entry[Texts]((), "the pattern of each image")
    pattern_rotation = Entry[float | None](None, "from pattern to image")
    are_patterns_flipped = Entry[bool](False, "whether their rows were reversed before that")
    pattern_axis_sigma = Entry[float | None](None, "error of the holder's axis in the patterns")
    n_corrected_patterns = Entry[int](0, "that were corrected by hand")
    reachable_g = Entry[Integers]((), "three indices for each further reflection")
    visible_fraction = Entry[float](0.0, "of all Burgers vectors, under these reflections")

    # What the user has chosen.
    roi = Entry[object](None, "the fitted region of the first image")
    keeps_look_alikes = Entry[bool](False, "whether artefacts stay among the lines")
    artefacts = Entry[str | None](None, "the model that told artefacts from lines")
    marked_points = Entry[Sequence[Numbers]]((), "rows of an image, x, y in the first, x, y in it")
    outlines = Entry[Sequence[Numbers]]((), "polygons: the use, the image, and corners in px")
    chosen_fraction = Entry[float](1.0, "of the common volume, that the polygons leave")
    given_thickness_nm = Entry[Numbers]((), "`foil_thickness` and its error")

    # The poses and the foil.
    poses = Entry[Numbers | None](None, "of all recordings")
    is_placed = Entry[Flags | None](None, "without tilts: whether each image is registered")
    registered_by = Entry[str]("lines", '`"texture"`, `"lines"` or `"features"`')
    corner = Entry[Numbers | None](None, "of a fitted image, only in the inspector")
    faces_by_texture = Entry[Flags]((), "for scans: whether each surface shows its texture")
    foil_slope = Entry[Numbers]((0, 0), "depth per x and y")
    thickness_nm = Entry[float | None](None, "between the fitted surfaces, along the first beam")
    thickness_error_nm = Entry[float | None](None, "its sigma")
    depth_advice = Entry[str | None](None, "without tilts: the image that would give depths")
    open = Entry[Texts]((), "a sentence each if the mirror image or the sign of g is unknown")

    # The model of contrast, if there is one.
    courses = Entry[Literal["contrast", "geometry", "parallax"] | None](
        None, 'what gave the lines: `"contrast"`, or `"geometry"` (also stored as `"parallax"`)'
    )
    why_unrefined = Entry[str | None](None, "why the contrast was not fitted")
    explained = Entry[Numbers]((), "fraction of the contrast of each recording")
    explained_before = Entry[Numbers | None](None, "the same before the last fit")
    refits = Entry[Integers]((), "after how many edits each further fit came")
    split_width_nm = Entry[float | None](None, "distance of the partials")
    relaxed_faces = Entry[bool](False, "whether the model has image dislocations")
    deviation_mrad = Entry[Numbers]((), "beyond the Bragg condition; negative within the band")
    is_texture_removed = Entry[bool](False, "whether the surfaces' texture was subtracted")

    # What was concluded.
    min_probability = Entry[float](0.0, "from which a vector is given")
    quality = Entry[float](1.0, "for scans: the mean probability of the fitted vectors")
    coverage = Entry[float](1.0, "fraction of the detected lines that the network contains")
    confirmation = Entry[float | None](None, "fraction of its length that shows in three images")
    found_fraction = Entry[float | None](None, "of all lines, as estimated")
    length_error = Entry[float | None](None, "relative error of the total length")
    length_without_depth_px = Entry[float](0.0, "the most that one image shows besides the lines")
    foreign_fraction = Entry[float](0.0, "of the length, that fits no candidate")
    are_lines_threading = Entry[bool](False, "whether most lines run along a hexagonal c axis")
    why_no_interval = Entry[str | None](None, "why the density of all lines is withheld")

    @property
    def is_recorded(self) -> bool:
        """Whether the network comes from a series."""
        return stereo_entry(self.network, "Series") is not None

    def has(self, name: str) -> bool:
        """Return whether an entry is recorded, and not only implied."""
        return stereo_entry(self.network, "Series", name) is not None

    def to_dict(self) -> dict[str, Any]:
        """Return a copy of the recorded entries, to start the record of another network."""
        return dict(self.network.provenance.get("Stereo", {}).get("Series", {}))

    def note(self, **entries: Any) -> None:
        """Record some entries, and keep the others."""
        if unknown := entries.keys() - list_entries().keys():
            raise TypeError(f"A series has no entries {sorted(unknown)}: declare them first.")
        self.network.note(Series=self.to_dict() | entries)


def list_entries() -> dict[str, Entry[Any]]:
    """Return all entries of a series by their names."""
    return {name: each for name, each in vars(SeriesMetadata).items() if isinstance(each, Entry)}
