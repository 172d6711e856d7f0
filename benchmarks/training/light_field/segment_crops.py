"""Crops of scenes of the whole disc, as random segmented detectors record them."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import numpy as np
import torch

from benchmarks.training.light_field import crops
from benchmarks.training.light_field.conditions import SCENE_SHAPE
from benchmarks.training.light_field.scenes import Scene, refocus_views
from benchmarks.training.light_field.segment_detectors import Detector, random_detector
from hyperspy_stereo.engines.light_field.field import blurred
from hyperspy_stereo.engines.light_field.segments.apertures import aperture_centroids
from hyperspy_stereo.engines.light_field.segments.field import SegmentField
from hyperspy_stereo.scan.refocusing.lens import SPHERICAL_AS_DEFOCUS
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

# Segments show less than a light field, and crops in which they show nothing teach nothing. So
# doses (electrons in the disc) are higher, and textures and planes far from the foil are rarer.
USUAL_DOSES, DISTURBED_FRACTION, FAR_PLANE_FRACTION = (8e3, 6e4), 0.4, 0.05
FREE_OFFSET = 0.8  # fraction of an error that all depths of a crop share, which is not counted
ROW_GAIN_SCATTER = 0.05  # relative; otherwise the network knows each specimen
ROTATION_ERROR_DEG = 1.0  # between scan and detector
OFFSET_FRACTION, OFFSET_SCATTERS = 0.35, (0.02, 0.5)  # the second relative to a segment's signal
BAND_ERRORS = 0.04, 0.15  # disc radii; standard deviations of most fits, and of one in five
NOISE_BLURS_PX = 0.3, 0.44  # by which the rotation of the images smooths their noise
SCALE_SCATTER = 0.15  # of the contrast in a tile, relative to that of a whole field


def random_segment_crop(
    rng: np.random.Generator, scene: Scene, pictures: Path | None = None
) -> dict[str, torch.Tensor]:
    """Return what `random_crop` does, for a random detector under a scene of the whole disc."""
    detector = random_detector(rng, scene)
    row_gains = rng.lognormal(0, ROW_GAIN_SCATTER, len(scene.views))
    images, apertures = detector.sum_images(scene, row_gains)
    signals = images.mean(axis=(1, 2), keepdims=True)
    scene = _refocus_scene(rng, scene, images / signals, apertures, detector)
    scene, edges = crops.magnify_scene(rng, scene)

    # Textures take the views of a row to have one incidence along y, so each gets its own row.
    scene = replace(scene, views=scene.views.swapaxes(0, 1))
    is_amorphous = rng.random() < crops.AMORPHOUS_FRACTION
    if is_amorphous or rng.random() < DISTURBED_FRACTION:
        scene = crops.disturb_scene(rng, scene, is_amorphous, pictures)
    recorded = _record(rng, scene.views[:, 0], signals, detector)

    edges, inside = crops.add_scan_edges(rng, edges)
    field = SegmentField.from_images(recorded, inside, apertures, float(scene.convergence_angle))
    crops.clear_beyond(field.contrast.numpy(), edges, scene.shifts)
    band_error = rng.normal(0, rng.choice(BAND_ERRORS, p=[0.8, 0.2]))
    band_centre = float(scene.band_centre + band_error * (0.4 if detector.is_virtual else 1))
    scale = rng.lognormal(0, SCALE_SCATTER)
    noise = scale * field.model.noise
    model = replace(field.model, noise=noise, band_centre=band_centre, defocus=float(scene.defocus))
    field = replace(field, contrast=scale * field.contrast, model=model)
    crop = crops.label_crop(rng, field, scene, is_amorphous, FAR_PLANE_FRACTION)
    return crop | {"free_offset": torch.tensor(FREE_OFFSET)}


def _refocus_scene(
    rng: np.random.Generator,
    scene: Scene,
    images: np.ndarray,
    apertures: np.ndarray,
    detector: Detector,
) -> Scene:
    """Return a scene with one row of views: the images, refocused by their stated centroids."""
    rotation = np.angle(detector.rotation) + np.deg2rad(rng.normal(0, ROTATION_ERROR_DEG))
    centroids = aperture_centroids(apertures) @ (1, 1j) * np.exp(1j * rotation)
    incidence = np.column_stack([centroids.real, centroids.imag]).astype(np.float32)
    defocus = scene.defocus + SPHERICAL_AS_DEFOCUS * scene.spherical
    shifts = (defocus * incidence).astype(np.float32)
    views = refocus_views(rng, images, shifts)[None]
    return replace(
        scene,
        views=views,
        incidence=incidence[:, None],
        shifts=shifts,
        defocus=defocus,
        spherical=0.0,
    )


def _record(
    rng: np.random.Generator, images: np.ndarray, signals: np.ndarray, detector: Detector
) -> torch.Tensor:
    """Add noise and offsets to images of mean 1, which have these fractions of the electrons."""
    dose = log_uniform(rng, *(USUAL_DOSES if rng.random() < 0.85 else crops.ALL_DOSES))
    white = torch.from_numpy(rng.standard_normal((len(images), *SCENE_SHAPE), np.float32))
    sigma = rng.uniform(*NOISE_BLURS_PX)
    noise = blurred(white, sigma) / blurred(torch.ones(5, 5), sigma)[2, 2]
    recorded = images + noise.numpy() * np.sqrt(images.clip(min=0.01) / (dose * signals))
    if not detector.is_virtual and rng.random() < OFFSET_FRACTION:
        recorded += rng.normal(0, log_uniform(rng, *OFFSET_SCATTERS), signals.shape)
    return torch.from_numpy(recorded).float()
