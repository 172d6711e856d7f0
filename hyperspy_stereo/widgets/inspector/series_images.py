"""The images of a series as the inspector takes them: recognised, placed, and with a volume."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

import numpy as np

from hyperspy_stereo.engines.joint_fit.result.stored_fit import posed_images_of
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.image.fingerprint import image_fingerprint, is_same_image
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.poses import inverse_pose, scan_poses
from hyperspy_stereo.lines.series.record import is_by_geometry, measured_image, series_of
from hyperspy_stereo.series.by_hand.other_scan import OtherScan
from hyperspy_stereo.series.by_hand.sweep import sweep_cores
from hyperspy_stereo.series.reading.logbook.arguments import open_images
from hyperspy_stereo.series.reading.pixels import check_kind, image_of
from hyperspy_stereo.signals.results.network import DislocationNetwork

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

MAX_CORNER_ERROR_PX = 0.5  # between two fits of the same part of an image


@dataclass(frozen=True, eq=False)
class ImageEvidence[Cores = ScanCores]:
    """Stands for the `Evidence` of a scan; an image has neither rows nor a focus to choose.

    Attributes
    ----------
    intensity : (H, W) ndarray
        The image as it was fitted.
    corner : (2,) ndarray
        x and y of its first pixel from the origin of the positions, in its own px.
    cores : ScanCores or None
        The volume that all images give under this one; a stereo pair has none.
    """

    intensity: np.ndarray
    corner: np.ndarray
    cores: Cores
    row_incidence: ClassVar[Sequence[float]] = ()

    def image(self, depth: float | None, row: int | None) -> np.ndarray:
        """Return the image, which is the same for any depth and row."""
        return self.intensity


def check_fit(lines: DislocationNetwork) -> None:
    """Refuse the lines of images if they lack what the inspector shows."""
    posed_images_of(series_of(lines, "inspect"))
    _poses_of(lines)


def match_images(
    signals: Sequence[Signal2D] | str | Path, lines: DislocationNetwork
) -> tuple[list[Signal2D], np.ndarray]:
    """Return the signal of each image of a series, and the first image as it was given."""
    record = SeriesMetadata(lines)
    if not isinstance(signals, Sequence | Path):
        raise TypeError(
            f"Give the list of the {len(record.names)} loaded images that reconstruct_series() "
            "got, or their folder or acquisition table: network.inspect(images)."
        )
    detector_radius = 1.0
    if record.collection_angle and record.convergence_angle:
        detector_radius = record.collection_angle / np.ravel(record.convergence_angle)[0]
    by_index, refusals, first = {}, [], np.zeros((0, 0))
    for number, signal in enumerate(open_images(signals)):
        try:
            check_kind(signal, f"images[{number}]")
            image = image_of(signal, detector_radius)
        except ValueError as refusal:
            refusals.append(f" One cannot be read: {refusal}")
            continue
        fingerprint = image_fingerprint(image)
        for index, recorded in enumerate(record.fingerprints):
            if is_same_image(fingerprint, recorded):
                by_index[index] = signal
                first = image if index == 0 else first
    missing = [
        f"{name} under g = {g}" if g else name
        for index, (name, g) in enumerate(zip(record.names, record.g, strict=True))
        if index not in by_index
    ]
    if missing:
        raise ValueError(
            f"None of the given images is what the series had as {', or as '.join(missing)}. Give "
            f"all {len(record.names)} images as reconstruct_series() got them, without binning "
            f"or cropping them since.{''.join(refusals)}"
        )
    return [by_index[index] for index in sorted(by_index)], first


def check_same_parts(stored: DislocationNetwork, present: DislocationNetwork, name: str) -> None:
    """Refuse the lines of a file of some `name` if other pixels were fitted for them."""
    shapes = series_of(stored, "inspect").shapes
    has_same_shapes = np.array_equal(shapes, series_of(present, "inspect").shapes)
    corner_shift = _poses_of(stored)[0, :2, 3] - _poses_of(present)[0, :2, 3]
    if is_by_geometry(stored) != is_by_geometry(present):
        raise ValueError(
            f"The corrections in {name} were made on lines "
            f"{'without' if is_by_geometry(stored) else 'after'} a fit of their contrast, unlike "
            "these. Open the file with that network, or give another file."
        )
    if not has_same_shapes or np.abs(corner_shift).max() > MAX_CORNER_ERROR_PX:
        raise ValueError(
            f"The corrections in {name} were made on a fit of other parts of the images, as with "
            "another roi or binning. Open the file with the network of that fit, or give another "
            "file."
        )


def open_image(lines: DislocationNetwork, index: int) -> tuple[ImageEvidence, OtherScan]:
    """Return what an image of a series shows of its lines, and their way into its frame.

    Positions in the first image count from its first pixel as it was given, like the points of the
    lines. Those in any other count from the first pixel that was fitted.
    """
    series = series_of(lines, "inspect")
    posed = posed_images_of(series)
    image = posed.images[index]
    corner = image.corner / image.step if index == 0 else np.zeros(2)
    step = image.step * lines.view_geometry.scan_step / posed.pixel_size

    poses = _poses_of(lines)
    to_first = np.vstack([inverse_pose(poses[index]), [0, 0, 0, 1]])
    faces = image.map_faces(posed.faces)
    line_maps = [each.line_map for each in posed.images]
    # Without tilts, the other images cannot say where a drawn line runs.
    swept = slice(0, None) if has_depths(lines) else slice(index, index + 1)
    known = line_maps[swept], series.reflections[swept], poses[swept] @ to_first
    cores = sweep_cores(*known, index - swept.start, faces, step, corner)

    evidence = ImageEvidence(measured_image(series, index), corner, cores)
    pose = step * poses[index]
    pose[:, :3] /= lines.view_geometry.scan_step
    pose[:2, 3] += step * corner
    return evidence, OtherScan(index, _frame_of(lines, index, evidence, step), pose)


def _frame_of(
    lines: DislocationNetwork, index: int, evidence: ImageEvidence, step: float
) -> DislocationNetwork:
    """Return a network without lines that has the pixels, the picture and the g of an image."""
    height, width = np.ceil(evidence.intensity.shape + evidence.corner[::-1]).astype(int).tolist()
    frame = DislocationNetwork(
        np.zeros((0, 3)),
        [],
        units=lines.units,
        pixel_size=step,
        incidence=lines.incidence,
        image_shape=(height, width),
        scan_shape=(height, width),
    )
    no_pair = np.zeros((2, 0, 0))
    frame.source_images = SourceImages(
        no_pair, no_pair, no_pair, lines.incidence, refocused=evidence.intensity
    )
    azimuth = series_of(lines, "inspect").azimuths[index]
    frame.note(
        Crystal={"g": SeriesMetadata(lines).g[index], "azimuth": azimuth},
        Series={
            "kind": "images",
            "corner": step * evidence.corner,
            "depth_advice": SeriesMetadata(lines).depth_advice,
        },
    )
    return frame


def _poses_of(lines: DislocationNetwork) -> np.ndarray:
    if (poses := scan_poses(lines)) is None:
        raise ValueError(
            "The depths of these lines were rescaled, so that they no longer fit their images. "
            "Inspect the lines as reconstruct_series() returned them."
        )
    return poses
