"""The fit of the contrast in a region of a finished network, from the images that it keeps."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import numpy as np
from scipy import linalg
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.images import fitting
from hyperspy_stereo.engines.joint_fit.images.area import Area, Optics
from hyperspy_stereo.engines.joint_fit.images.detecting import detect_area
from hyperspy_stereo.engines.joint_fit.images.registering import Registration, register_images
from hyperspy_stereo.engines.joint_fit.result.stored_fit import posed_images_of
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImages
from hyperspy_stereo.image.inputs.roi import Grid, describe_roi, roi_contains
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.poses import scan_poses
from hyperspy_stereo.lines.series.prediction import warn_if_mispredicted
from hyperspy_stereo.lines.series.record import is_by_geometry, series_of
from hyperspy_stereo.runtime.doubt_records import doubts_of, records_doubts, set_doubts
from hyperspy_stereo.runtime.doubts import watch_doubts
from hyperspy_stereo.runtime.progress import shows_progress, stages
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.series.given_thickness import GivenThickness
from hyperspy_stereo.series.micrographs import by_contrast
from hyperspy_stereo.series.reading import conditions
from hyperspy_stereo.series.reading.region import MIN_REGION_PX
from hyperspy_stereo.signals.results.network import DislocationNetwork

# Entries of the record that the fit ends.
OF_GEOMETRY = (
    "why_unrefined",
    "working_pixel_nm",
    "length_without_depth_px",
    "keeps_look_alikes",
    "found_fraction",
    "why_no_interval",
)


@records_doubts("refine")
@one_blas_thread()
def refine_region(
    network: DislocationNetwork,
    roi: Any = None,
    convergence_angle: float | None = None,
    collection_angle: float | None = None,
    show_progressbar: bool | None = None,
    device: str | None = None,
) -> DislocationNetwork:
    """See ``DislocationNetwork.refine_region``."""
    posed = _checked_images(network)
    record = _record_of_region(network, roi, convergence_angle, collection_angle)
    by_lines = _cut_out(network, posed, record, roi)
    measured = None
    if "given_thickness_nm" in record:
        measured = GivenThickness(*record["given_thickness_nm"])
    thickness = None if measured is None else measured.value

    show = shows_progress(show_progressbar)
    with watch_doubts() as of_fit, stages(by_contrast.STAGES, "Refined", show) as bar:
        detections = detect_area(by_lines.area, device)
        try:
            with by_contrast.unexplained_if_solver_fails():
                registration = register_images(by_lines, None, detections, thickness) or by_lines
                bar.begin(by_contrast.STAGES[1])
                fit = fitting.fit_images(registration, detections, device, thickness)
                refined = by_contrast.finish_fit(fit, record, _measure_depth(fit, network, posed))
        except fitting.UnexplainedError as error:
            by_contrast.warn_of_kept_geometry(str(error))
            return _keep_lines_in(network, roi)
        by_contrast.warn_of_unfitted(fit.area, record["names"], list(map(bool, record["g"])))
        warn_if_mispredicted(series_of(refined).prediction, SeriesMetadata(refined).names)
        if measured is not None:
            measured.set_in(refined)

    refined.note(sources=network.provenance["Stereo"].get("sources", []))
    earlier = [doubt for doubt in doubts_of(network) if doubt not in of_fit]
    of_field = [replace(each, text=f"Of the whole field of view: {each.text}") for each in earlier]
    set_doubts(refined, [*of_fit, *of_field])
    return refined


def _checked_images(network: DislocationNetwork) -> PosedImages:
    if network.series is None or not is_by_geometry(network):
        state = (
            "were fitted to their contrast already"
            if network.series
            else "do not come from reconstruct_series()"
        )
        raise ValueError(
            f"These lines {state}. refine_region() takes lines that reconstruct_series() finds "
            "by the geometry of images. For the lines of one scan, call s.refine(lines)."
        )
    posed = posed_images_of(network.series)
    pixel_size = network.pixel_size * METRES.get(network.units, np.nan) / METRES["nm"]
    if scan_poses(network) is None or not np.isclose(pixel_size, posed.pixel_size):
        raise ValueError(
            "These lines were rescaled, and the contrast depends on the true lengths. Calibrate "
            "the images, and call reconstruct_series() again."
        )
    return posed


def _record_of_region(
    network: DislocationNetwork,
    roi: Any,
    convergence_angle: float | None,
    collection_angle: float | None,
) -> dict[str, Any]:
    """Return the record of a field with the arguments of the fit."""
    recorded = SeriesMetadata(network).to_dict()
    record = {key: value for key, value in recorded.items() if key not in OF_GEOMETRY}
    if roi is not None:
        record["roi"] = describe_roi(roi)
    if convergence_angle is not None:
        angle = conditions.common_convergence_angle([], [], convergence_angle)
        record["convergence_angle"] = [angle] * len(record["names"])
        record["convergence_angle_source"] = "given"
    if collection_angle is not None or record.get("collection_angle_source") != "given":
        angle = record.get("convergence_angle", [None])[0]
        record["collection_angle"] = conditions.checked_collection_angle(collection_angle, angle)
        record["collection_angle_source"] = "assumed" if collection_angle is None else "given"
    return record


def _cut_out(
    network: DislocationNetwork, posed: PosedImages, record: dict[str, Any], roi: Any
) -> Registration:
    """Return the parts of the images that show a region, under the poses of the whole field."""
    assert network.image_shape is not None
    prediction = series_of(network).prediction
    orientations = Orientations(
        foils=[image.foil for image in posed.images],
        rotations=np.array([linalg.polar(image.pose[:, :3])[0] for image in posed.images]),
        groups=posed.groups,
        contradicts_holder=prediction is not None and prediction.is_mirrored,
    )
    angle = record.get("convergence_angle", [None])[0]
    if obstacle := by_contrast.find_obstacle(record["mode"], angle, orientations):
        raise ValueError(f"These lines cannot be refined: {obstacle}. {by_contrast.REQUIREMENTS}")

    first = posed.images[0]
    units_per_nm = network.pixel_size / posed.pixel_size
    rows, columns = np.indices(posed.region.shape)
    x = units_per_nm * (first.corner[0] + first.step * columns)
    y = units_per_nm * (first.corner[1] + first.step * rows)
    region = posed.region & _contains(network, roi, x, y)

    images = [
        each.as_recorded(name) for each, name in zip(posed.images, record["names"], strict=True)
    ]
    images[0] = replace(images[0], original_shape=network.image_shape)
    optics = Optics(record["beam_energy"], angle, record["collection_angle"])
    area = Area.of_images(images, orientations, region, optics)
    if area.region.sum() < MIN_REGION_PX:
        raise ValueError(
            f"The roi, {describe_roi(roi)}, contains {area.region.sum()} binned pixels of the "
            f"field of view, and {MIN_REGION_PX} are needed. Give it in the frame of the points: x "
            f"runs from {x.min():.4g} to {x.max():.4g} {network.units}, and y from {y.min():.4g} "
            f"to {y.max():.4g}."
        )
    area = replace(area, corners=area.corners + np.array([each.corner for each in posed.images]))
    indexed = np.flatnonzero(orientations.has_g)
    cameras = np.array([posed.images[index].pose[:2] for index in indexed])
    area = area.select(indexed, indexed).crop(cameras, posed.faces)
    return Registration(area, area.place(cameras, posed.faces), is_of_field=True)


def _measure_depth(fit: fitting.ImageFit, field: DislocationNetwork, posed: PosedImages) -> float:
    """Return the depth in nm that a field has where the fit of its region has depth 0."""
    if field.n_lines == 0:
        return 0.0
    of_field = posed.pixel_size * field.points_in_scan
    of_fit = np.vstack([arm.points for arm in fit.state.arms])
    corner = fit.area.corners[0] + fit.area.images[0].step * fit.parts[0].corner
    distances, nearest = cKDTree(of_field[:, :2]).query(of_fit[:, :2] + corner)
    differences = of_field[nearest, 2] - of_fit[:, 2]
    return float(np.median(differences[distances <= np.median(distances)]))


def _keep_lines_in(network: DislocationNetwork, roi: Any) -> DislocationNetwork:
    x, y, _ = network.points.T
    return network.keep(_contains(network, roi, x, y))


def _contains(network: DislocationNetwork, roi: Any, x: np.ndarray, y: np.ndarray) -> np.ndarray:
    """Return which positions of a network's frame are in a roi, or in a mask of its first image."""
    if roi is None:
        return np.ones(x.shape, bool)
    assert network.image_shape is not None
    grid = Grid(network.image_shape, np.zeros(2), np.full(2, network.pixel_size))
    return roi_contains(roi, x, y, grid)
