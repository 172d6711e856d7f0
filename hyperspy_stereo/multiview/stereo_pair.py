"""The shift between the two images of a stereo pair, where nothing but their lines is alike."""

from __future__ import annotations

import warnings

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.multiview.cameras import back_project, project
from hyperspy_stereo.multiview.posing.bundle import (
    CLEAR_DISTINCTION,
    MIN_DISTINCTION,
    START_THICKNESSES_NM,
    guess_poses,
    measure_distinction,
)
from hyperspy_stereo.multiview.recorded import RecordedImage
from hyperspy_stereo.multiview.views.detecting import choose_pixel_size, detect_views, whole_box
from hyperspy_stereo.threads import one_blas_thread
from hyperspy_stereo.warning_classes import AlignmentWarning

NOMINAL_FIELD_NM = 1400.0  # a pair needs no calibration: the width of its lines sets the scale
NOMINAL_MAX_PIXEL_NM = 3.5
PIXEL_FACTORS = (1.15, 0.9)  # with few lines, a false one that shows at one scale may decide


@one_blas_thread()
def shift_by_lines(images: np.ndarray, tilts: np.ndarray, azimuth: float) -> np.ndarray | None:
    """Return x and y in px by which the second image is shifted; None if the lines cannot tell.

    The `images` (2, H, W) have dark or bright lines, and incidences `tilts` (2,) in rad along the
    `azimuth` in degrees.
    """
    angles = np.column_stack([np.full(2, np.radians(azimuth)), -tilts])
    rotations = Rotation.from_euler("ZY", angles).as_matrix()
    groups = np.arange(2)
    shape = images.shape[1], images.shape[2]
    step = min(NOMINAL_FIELD_NM / max(shape), NOMINAL_MAX_PIXEL_NM)
    is_valid = np.ones(shape, bool)
    for mode in ("BF-TEM", "DF-TEM"):
        recorded = [
            RecordedImage("", image, is_valid, step, 1, shape, "", [], mode=mode)
            for image in images
        ]
        boxes = np.array([whole_box(image) for image in recorded])
        trials = []
        for pixel_size in choose_pixel_size(recorded, boxes) * np.array(PIXEL_FACTORS):
            views = detect_views(recorded, boxes, pixel_size)
            thicknesses = np.divide(START_THICKNESSES_NM, pixel_size).tolist()
            distinction = measure_distinction(views, rotations, groups, thicknesses)
            trials.append((distinction, pixel_size, views, thicknesses))
        distinction, pixel_size, views, thicknesses = max(trials, key=lambda trial: trial[0])
        if distinction > MIN_DISTINCTION:
            break
    else:
        return None
    if distinction < CLEAR_DISTINCTION:
        warnings.warn(
            "The images were aligned by a few lines, which fit little better than by chance. Look "
            "at plot_anaglyph() before you trust the depths.",
            AlignmentWarning,
            stacklevel=5,
        )
    (first, second), _ = guess_poses(views, rotations, groups, thicknesses)
    positions = views[0].crests.positions
    moved = project(second, back_project(first, positions))
    shift = np.mean((moved - positions)[views[1].contains(moved)], axis=0)
    return shift * pixel_size / step
