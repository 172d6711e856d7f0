"""From an operator's notes to the orientation of the crystal in each image."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations
from typing import NamedTuple

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.extinction import electron_wavelength
from hyperspy_stereo.crystal.indices import plane_label
from hyperspy_stereo.crystal.orientation import FoilOrientation, rotated_foil
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.engines.multiview.notes import mistakes
from hyperspy_stereo.engines.multiview.notes.indexings import (
    RIVAL_MARGIN_CHI2,
    Indexing,
    angle_between,
    find_indexings,
    unit,
)
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.notes.settings import (
    SAME_DIRECTION_DEG,
    Setting,
    all_settings,
    fits_as_noted,
    settings_of,
)
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.indexing.hints import nearest_zone_axis

MIN_STEREO_ANGLE_DEG = 3.0
SAME_ORIENTATION_DEG = 5.0
MIN_IMAGES_TO_TRUST_SIGNS = 4
MIN_REFLECTIONS_TO_OUTVOTE = 2

Foils = list[FoilOrientation | None]


class Orientations(NamedTuple):
    """The crystal in each image, in one indexing.

    Attributes
    ----------
    foils : list of FoilOrientation or None
        One for each image whose reflection is known. Its g is the signed one along the arrow.
    rotations : (S, 3, 3) ndarray
        From the frame of the foil, which is that of the holder's cradle, to each image.
    groups : (S,) int ndarray
        A number that images with parallel reflections share. An unknown reflection has its own.
    crystal_to_foil : (3, 3) ndarray or None
        From the crystal to the frame of the foil; None if no reflection is known.
    is_holder_checked : bool
        Whether the signed indices fit as they were noted, and would not with the holder's sense
        reversed. That takes two zones, and signs that were read from the Kikuchi pattern.
    is_indexing_unique : bool
        False if an orientation that is no equivalent of this one fits the angles as well.
    reindexed : list of int
        Images whose indices had to be changed, if only by a sign.
    chi2 : float
        Misfit of the notes, in units of their errors.
    rivals : list of list of FoilOrientation
        The `foils` of each other orientation that fits as well. Within one zone, that is the
        crystal rotated by 180 degrees about the zone axis, unless this is one of its symmetries.
    contradicts_holder : bool
        Whether the signed indices fit only with the holder's sense reversed.
    are_signs_decisive : bool
        Whether signed indices and zone axes fit as they were noted, and so exclude the `rivals`.
    """

    foils: Foils
    rotations: np.ndarray
    groups: np.ndarray
    crystal_to_foil: np.ndarray | None = None
    is_holder_checked: bool = False
    is_indexing_unique: bool = False
    reindexed: Sequence[int] = ()
    chi2: float = 0.0
    rivals: Sequence[Foils] = ()
    contradicts_holder: bool = False
    are_signs_decisive: bool = False

    @property
    def holder_axis(self) -> float:
        """Azimuth of the axis of alpha in the `rotations`, degrees."""
        return float(Rotation.from_matrix(self.rotations[0]).as_euler("ZXY", degrees=True)[0] % 360)

    @property
    def normal(self) -> np.ndarray:
        """Normal (3,) of the foil in the first image, if the foil is flat in the cradle."""
        return self.rotations[0][:, 2]

    @property
    def has_g(self) -> np.ndarray:
        """Whether the reflection of each image is known."""
        return np.array([foil is not None for foil in self.foils])

    @property
    def n_reflections(self) -> int:
        """The number of known reflections that are not parallel."""
        return len(set(self.groups[self.has_g]))

    def select(self, indices: np.ndarray) -> Orientations:
        """Return the orientations of some images; `reindexed` keeps counting all of them."""
        return self._replace(
            foils=[self.foils[index] for index in indices],
            rotations=self.rotations[indices],
            groups=self.groups[indices],
            rivals=[[foils[index] for index in indices] for foils in self.rivals],
        )

    def rotated(self, angle: float) -> Orientations:
        """Return the orientations after the holder was rotated clockwise about the beam."""
        rotation = Rotation.from_euler("z", angle, degrees=True).as_matrix()

        def rotate(foils: Foils) -> Foils:
            return [None if foil is None else rotated_foil(foil, rotation) for foil in foils]

        return self._replace(
            foils=rotate(self.foils),
            rotations=rotation @ self.rotations,
            rivals=[rotate(foils) for foils in self.rivals],
        )

    @property
    def open_rivals(self) -> Sequence[Foils]:
        """The `rivals`, unless the noted signs have chosen among them."""
        return [] if self.are_signs_decisive else self.rivals


@one_blas_thread()
def orient_images(
    notes: Notes, crystal: Crystal, beam_energy: float, knows_sense: bool = True
) -> Orientations:
    """Find the one indexing that fits the holder angles and the arrows; the energy is in keV.

    The indices of each image stand for all their equivalents of either sign. Where several
    indexings fit, the one that keeps most of the noted indices is taken. The signs are checked
    against the holder only if the caller `knows_sense` of its axis.

    Raises
    ------
    ValueError
        If the notes do not fit one crystal, or the images have no parallax. The message names the
        image or the sense of the holder that is to blame.
    """
    refuse_without_parallax(notes)
    all_notes = notes
    indexed = np.flatnonzero(notes.has_g)
    if len(indexed) == 0:
        return Orientations([None] * len(notes), notes.cradles(), np.arange(len(notes)))

    notes = all_notes.select(indexed)
    wavelength = electron_wavelength(beam_energy)
    indexings = find_indexings(notes, crystal, wavelength)
    if not indexings:
        raise mistakes.explain_misfit(notes, crystal, wavelength)
    is_holder_checked = contradicts_holder = False
    if knows_sense:
        is_holder_checked, contradicts_holder = _check_holder(indexings, notes, crystal, wavelength)

    rivals = [each for each in indexings if each.chi2 < indexings[0].chi2 + RIVAL_MARGIN_CHI2]
    settings = all_settings(rivals, notes, crystal)
    best = min(settings, key=lambda each: (each.changes, each.indexing.chi2)).indexing
    _check_arrows(best, settings, notes, crystal)
    _warn_of_close_pairs(best, notes)

    rotations = all_notes.cradles(best.axis_error)
    rotations[indexed] = best.cradles
    directions_of_g = np.zeros((len(all_notes), 3))
    directions_of_g[indexed] = best.g
    groups = group_images(directions_of_g)
    has_one_reflection = len(set(groups[indexed])) == 1
    if has_one_reflection and not notes.has_zone.any():  # the crystal may be rolled about that g
        return Orientations([None] * len(all_notes), rotations, groups)

    foils, reindexed = _foils(best, notes, crystal)
    others = _inequivalent(best, rivals, crystal)

    def pad_unknown(of_indexed: list[FoilOrientation]) -> Foils:
        by_image = dict(zip(indexed.tolist(), of_indexed, strict=True))
        return [by_image.get(index) for index in range(len(all_notes))]

    return Orientations(
        foils=pad_unknown(foils),
        rotations=rotations,
        groups=groups,
        crystal_to_foil=best.cradles[0].T @ foils[0].matrix,
        is_holder_checked=is_holder_checked,
        is_indexing_unique=not (others or has_one_reflection),
        reindexed=indexed[reindexed].tolist(),
        chi2=best.chi2,
        rivals=[pad_unknown(_foils(other, notes, crystal)[0]) for other in others],
        contradicts_holder=contradicts_holder,
        are_signs_decisive=knows_sense and bool(notes.has_zone.any()) and not reindexed,
    )


def group_images(g: np.ndarray) -> np.ndarray:
    """Return a number (S,) that images with parallel Cartesian g (S, 3) share; zeros share none."""
    is_parallel = np.abs(unit(g) @ unit(g).T) > np.cos(np.radians(SAME_DIRECTION_DEG))
    np.fill_diagonal(is_parallel, True)
    return np.unique(is_parallel.argmax(axis=1), return_inverse=True)[1]


def pose_foil(
    crystal: Crystal, matrix: np.ndarray, g: np.ndarray, zone_axis: np.ndarray
) -> FoilOrientation:
    """Return the orientation of a matrix; a zone axis of zeros stands for the nearest one."""
    if not zone_axis.any():
        zone_axis, _ = nearest_zone_axis(crystal, matrix, g)
    upright = FoilOrientation(crystal, zone_axis.tolist(), g.tolist())
    return rotated_foil(upright, matrix @ upright.matrix.T)


def _foils(
    indexing: Indexing, notes: Notes, crystal: Crystal
) -> tuple[list[FoilOrientation], list[int]]:
    """Return the orientations, and the images whose indices they change.

    The first image keeps its indices, unless all other reflections agree against it.
    """
    settings = settings_of(indexing, notes, crystal)
    is_other = (notes.g != notes.g[0]).any(axis=1)
    if len(np.unique(notes.g[is_other], axis=0)) >= MIN_REFLECTIONS_TO_OUTVOTE:
        settings = [each for each in settings if not each.is_changed[is_other].any()] or settings
    setting = min(settings, key=_changes_of_first_image)
    poses = zip(setting.matrices, setting.g, setting.zone_axis, strict=True)
    foils = [pose_foil(crystal, *pose) for pose in poses]
    return foils, np.flatnonzero(setting.is_changed).tolist()


def _changes_of_first_image(setting: Setting) -> tuple:
    """Order settings by how much they keep of the first image's indices, and then of the others."""
    return setting.is_zone_changed[0], setting.is_g_changed[0], setting.changes


def refuse_without_parallax(notes: Notes) -> None:
    """Raise ValueError if the holder's angles are too alike to give depths."""
    largest = notes.stereo_angles.max()
    if largest < MIN_STEREO_ANGLE_DEG:
        raise ValueError(
            f"By their holder angles, {', '.join(notes.names)} are at most {largest:.1f}° apart, "
            f"and depths need {MIN_STEREO_ANGLE_DEG:.0f}° or more. Give holder_angles in degrees, "
            "and record each reflection at two tilts, about 15° apart along its Kikuchi band."
        )


def _warn_of_close_pairs(indexing: Indexing, notes: Notes) -> None:
    angles = notes.stereo_angles
    is_same_g = angle_between(indexing.g[:, None], indexing.g) < SAME_DIRECTION_DEG
    for first, second in np.argwhere(np.triu(is_same_g, 1)):
        # Small steps are in order within a series that has wider ones.
        if angles[first, is_same_g[first]].max() < MIN_STEREO_ANGLE_DEG:
            report_doubt(
                f"{notes.names[first]} and {notes.names[second]} have the same reflection and are "
                f"only {angles[first, second]:.1f}° apart, so that the second adds no depth. Check "
                "their holder angles; about 15° along the Kikuchi band is best.",
                CalibrationWarning,
            )


def _check_holder(
    indexings: list[Indexing], notes: Notes, crystal: Crystal, wavelength: float
) -> tuple[bool, bool]:
    """Return whether the signed indices confirm the holder's sense, and whether they contradict it.

    The angles alone cannot tell: the reversed holder fits the same crystal with every g reversed.
    Careless signs may look just like that, so a contradiction is no reason to refuse.
    """
    mirrored = mistakes.with_senses(notes, -1, -1)
    fits_reversed = fits_as_noted(find_indexings(mirrored, crystal, wavelength), mirrored, crystal)
    if fits_as_noted(indexings, notes, crystal):
        has_two_zones = np.linalg.matrix_rank(notes.zone_axis, tol=1e-3) > 1
        has_two_zones |= np.linalg.matrix_rank(notes.g) == 3
        return bool(has_two_zones and not fits_reversed), False
    if fits_reversed:
        report_doubt(
            "The signs of the indices contradict the holder, and three causes fit alike. The "
            "holder's sense is reversed, and the network mirrored: "
            f"{mistakes.holder_argument(notes, -1, -1)}. Or every arrow is reversed, as by a "
            "rotation of 180° between pattern and image. Or every g has the wrong sign. Changing "
            "any one of the three silences this warning, but does not show that it was the cause: "
            "see 'The mirror image and the sign of g' in the manual.",
            CalibrationWarning,
        )
    return False, fits_reversed


def _check_arrows(best: Indexing, settings: list[Setting], notes: Notes, crystal: Crystal) -> None:
    """Refuse or warn if two images have the same noted g, but opposite arrows.

    They may show g and -g under one name. That is unlikely if all other signs are right.
    """
    for first, second in combinations(range(len(notes)), 2):
        is_same_note = (notes.g[first] == notes.g[second]).all()
        is_opposite = angle_between(best.g[first], -best.g[second]) < SAME_DIRECTION_DEG
        if not (is_same_note and is_opposite):
            continue
        fact = (
            f"{notes.names[first]} and {notes.names[second]} both have g = "
            f"{plane_label(notes.g[first], crystal.hexagonal)}, but opposite arrows "
            f"({notes.g_azimuth[first]:g}° and {notes.g_azimuth[second]:g}°)."
        )
        only_changes = [np.flatnonzero(each.is_changed).tolist() for each in settings]
        suspects = [index for index in (first, second) if [index] in only_changes]
        if suspects and len(notes) >= MIN_IMAGES_TO_TRUST_SIGNS:
            names = " or ".join(notes.names[index] for index in suspects)
            raise ValueError(
                f"The arrow of {names} seems to be reversed: {fact} Add 180° to its g_azimuth, or "
                "reverse the sign of its g if the opposite reflection was excited."
            )
        report_doubt(
            f"{fact} They are taken for g and -g. If the same reflection was excited in both, add "
            "180° to one g_azimuth: the signs of the Burgers vectors depend on it.",
            CalibrationWarning,
        )


def _inequivalent(best: Indexing, rivals: list[Indexing], crystal: Crystal) -> list[Indexing]:
    """Return the rivals that are no equivalents of the best indexing, or of each other."""
    distinct = [best]
    for rival in rivals:
        first = rival.matrices[0]
        angles = [nearest_setting(crystal, first, each.matrices[0])[1] for each in distinct]
        if min(angles) > SAME_ORIENTATION_DEG:
            distinct.append(rival)
    return distinct[1:]
