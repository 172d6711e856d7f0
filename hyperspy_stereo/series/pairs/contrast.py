"""How strongly each reflection shows a line, measured in its images where the line must be."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree
from scipy.special import stdtr

from hyperspy_stereo.crystallography.likelihood import (
    DEGREES_OF_FREEDOM,
    DETECTED_FRACTIONS,
    Sighting,
)
from hyperspy_stereo.engines.joint_fit.placing import Reflection
from hyperspy_stereo.engines.joint_fit.registration import SAME_LINE, smooth_tangents
from hyperspy_stereo.engines.multiview.visibility.profiles import (
    measure_amplitude,
    sample_profiles,
    subtract_background,
)
from hyperspy_stereo.geometry.affine import apply_affine
from hyperspy_stereo.lines.record.source_images import LEVELS
from hyperspy_stereo.lines.summary import agreement_of_halves

SEARCH = 1.6  # lateral tolerances to either side of where a line is expected
CLEARANCE = 3.0  # lateral tolerances from other lines, whose contrast would be taken for its own
BACKGROUND = 1.2  # lateral tolerances: sigma of the background of an image
STRETCH_POINTS = (11, 61)  # over which profiles are averaged
ALONG_QUANTILE = 0.7  # along a path: contrast fades near the surfaces
MIN_POINTS = 6
TYPICAL_QUANTILE = 0.6  # of the contrast of all detected lines, some of which are residual


class ContrastGauge:
    """Measures paths of the common frame under one reflection."""

    def __init__(self, reflection: Reflection) -> None:
        self._reflection = reflection
        network, curves = reflection.network, reflection.curves
        self.beam = reflection.pose.rotation[:, 2]  # in the common frame
        self.search_radius = SEARCH * curves.lateral
        self._tolerance_px = curves.lateral / network.pixel_size
        self._in_image = cKDTree(curves.points[:, :2])
        self._views: list[tuple[np.ndarray, np.ndarray, np.ndarray]] = []
        self._typical = np.nan
        self._detector = "views" if len(network.rejected) else "none"
        if agreement_of_halves(network) is not None:
            self._detector = "light field"
        if (source := network.source_images) is not None:
            for view, incidence in enumerate(source.incidence):
                sigma_px = BACKGROUND * self._tolerance_px
                flat = subtract_background(source.filled(view), sigma_px, is_relative=True)
                self._views.append((flat, source.lines[view], incidence))
            own = [self._read(line, smooth_tangents(line))[0] for line in network.lines]
            self._typical = float(np.quantile(np.concatenate(own), TYPICAL_QUANTILE)) or np.nan

    def sighting(self, path: np.ndarray) -> Sighting:
        """Return what the reflection shows of a path (n, 3)."""
        reflection, curves = self._reflection, self._reflection.curves
        points = reflection.pose.backward(path)
        tangents = smooth_tangents(points)
        is_matched = curves.nearest(points, tangents)[0] < SAME_LINE
        is_near_line = self._in_image.query(points[:, :2])[0] < CLEARANCE * curves.lateral
        is_usable = self._is_in_view(points) & (is_matched | ~is_near_line)
        if is_usable.sum() < MIN_POINTS:
            return Sighting(0.0, np.nan, np.nan, self._detector)
        steps = np.hypot(*np.gradient(points[:, :2], axis=0).T)
        length = float(steps[is_usable].sum() / curves.lateral)
        if not self._views:
            return Sighting(length, float(is_matched[is_usable].mean()), np.nan, self._detector)
        amplitude, probability = self._read(points[is_usable], tangents[is_usable])
        detected = np.maximum(is_matched[is_usable], probability).mean()
        contrast = float(np.quantile(amplitude, ALONG_QUANTILE) / self._typical)
        return Sighting(length, float(detected), contrast, self._detector)

    def _is_in_view(self, points: np.ndarray) -> np.ndarray:
        network = self._reflection.network
        xy = points[:, :2] / network.pixel_size
        is_inside = np.ones(len(xy), bool)
        frames = (xy, network.image_shape), (apply_affine(network.to_scan, xy), network.scan_shape)
        for positions, shape in frames:
            if shape is not None:
                last = np.subtract(shape[::-1], 1)
                is_inside &= (
                    np.minimum(positions, last - positions).min(axis=1) > self._tolerance_px
                )
        return is_inside

    def _read(self, points: np.ndarray, tangents: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Return the amplitude of the profile across each point, and the probability of a line."""
        network = self._reflection.network
        normals = tangents[:, [1, 0]] * (-1, 1)
        normals /= np.linalg.norm(normals, axis=1, keepdims=True) + 1e-12
        radius = np.ceil(SEARCH * self._tolerance_px)
        amplitudes, probabilities = [], []
        for flat, lines, incidence in self._views:
            xy = network.view_geometry.project(points / network.pixel_size, incidence)
            profiles = sample_profiles(flat, xy, normals, radius)
            means = [ndimage.uniform_filter1d(profiles, n_points) for n_points in STRETCH_POINTS]
            amplitudes.append(measure_amplitude(*means))
            detections = sample_profiles(lines, xy, normals, radius, order=0)
            probabilities.append(detections.max(axis=0) / LEVELS)
        return np.mean(amplitudes, axis=0), np.mean(probabilities, axis=0)


def compare_sightings(
    gauges: list[ContrastGauge], path: np.ndarray, sigma: float
) -> list[Sighting]:
    """Return what each reflection shows of a path whose depth has an error `sigma`.

    After a tilt, a wrong depth puts the path beside its image, where it seems to be invisible.
    """
    sightings = [gauge.sighting(path) for gauge in gauges]
    detected = np.nan_to_num([sighting.detected for sighting in sightings])
    beam = gauges[int(detected.argmax())].beam
    normals = np.cross(smooth_tangents(path), beam)
    for number in np.flatnonzero(detected < DETECTED_FRACTIONS[0]):
        gauge = gauges[number]
        sideways = sigma * np.abs(normals @ gauge.beam).mean()
        if sideways > 0:
            misplaced = 2 * stdtr(DEGREES_OF_FREEDOM, -gauge.search_radius / sideways)
            sightings[number] = replace(sightings[number], misplaced=float(misplaced))
    return sightings
