"""The views and the fitted foil of a series as arrays, so that corrected lines can be fitted again.

Saved networks contain these arrays under the names of the fields of the classes that they restore.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from typing import Any

import numpy as np

from hyperspy_stereo.crystal.text import crystal_text
from hyperspy_stereo.engines.joint_fit.joint.faces import Faces
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import DIRECTION_STEP_RAD, PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.multiview.result.line_map import LineMap
from hyperspy_stereo.engines.multiview.result.open_ends import find_open_ends
from hyperspy_stereo.engines.multiview.result.posed_images import (
    PosedImage,
    PosedImages,
    orientation_arrays,
    restore_orientation,
)
from hyperspy_stereo.engines.multiview.slab import DEGREES, Slab
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.foil import Foil
from hyperspy_stereo.engines.refinement.image_model import ImageModel, measure_images
from hyperspy_stereo.engines.refinement.misfit import Measurement
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.engines.refinement.views import BandViews
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.record import Series

IMAGE_SETTINGS = ("direction_step", "detector", "expected_gain")
N_FACE_SAMPLES = 9  # along each side, at which a slab is fitted to the faces


@dataclass(frozen=True, eq=False)
class StoredFit:
    """All of a `JointState` but its lines and the volumes of the U-Net."""

    arrays: dict[str, np.ndarray]

    @classmethod
    def of_state(cls, state: JointState, zero_depths: Sequence[float]) -> StoredFit:
        """Store a state; depth 0 of each scan's model is `zero_depths` nm below its focus."""
        structure = crystal_text(state.vectors.orientation.crystal)
        arrays = {
            "crystal": np.frombuffer(structure.encode(), np.uint8),
            "zero_depths": np.array(zero_depths),
            "indexed_rotations": np.array([scan.indexed_rotation for scan in state.scans]),
            "split_width": np.array(state.split_width),
            "is_relaxed": np.array(state.is_relaxed),
            **_arrays_of("faces", state.faces),
            **orientation_arrays("orientation", state.vectors.orientation),
        }
        for number, scan in enumerate(state.scans):
            for name in ("views", "row", "foil"):
                arrays |= _arrays_of(f"{name}{number}", getattr(scan.model, name))
            arrays |= _arrays_of(f"pose{number}", scan.pose)
            if isinstance(scan.model, ImageModel) and scan.line_map is not None:
                settings = [getattr(scan.model, name) for name in IMAGE_SETTINGS]
                arrays[f"image{number}_settings"] = np.array(settings)
                arrays[f"image{number}_lines"] = scan.line_map.probability.astype(np.float16)
            arrays |= orientation_arrays(f"orientation{number}", scan.vectors.orientation)
        return cls(arrays)

    def in_image(self, corner: np.ndarray, pixel_size: float) -> StoredFit:
        """Return the fit of a binned part, from a `corner` (2,) of the first image, nm."""
        return StoredFit(self.arrays | {"corner": corner, "pixel_size": np.array(pixel_size)})

    @property
    def pixel_size(self) -> float:
        """Size in nm of a pixel of the first scan or image, as it was given."""
        return float(self.arrays.get("pixel_size", self.arrays["views0_step"]))

    @property
    def origin(self) -> np.ndarray:
        """Where the network has the origin (3,) of the fit, nm."""
        return np.append(self.arrays.get("corner", (0, 0)), self.arrays["zero_depths"][0])

    @property
    def faces(self) -> Faces:
        """The faces of the foil."""
        return self._restore(Faces, "faces")

    @property
    def views(self) -> list[BandViews]:
        """The views of each scan."""
        numbers = range(len(self.arrays["zero_depths"]))
        stored = [self._restore(BandViews, f"views{number}") for number in numbers]
        return [replace(each, shape=(int(each.shape[0]), int(each.shape[1]))) for each in stored]

    @property
    def poses(self) -> np.ndarray:
        """The maps (S, 3, 4) from the frame of the fit to x, y and depth in the px of each scan."""
        poses = []
        for number, zero_depth in enumerate(self.arrays["zero_depths"]):
            pose = self._restore(Pose, f"pose{number}").inverse
            in_nm = np.column_stack([pose.rotation, np.add(pose.shift, (0, 0, zero_depth))])
            poses.append(in_nm / self.arrays[f"views{number}_step"])
        return np.array(poses)

    def restore_state(self, cores: Sequence[ScanCores] = ()) -> JointState:
        """Return the state without lines; fitting scans needs their volumes, nm from the focus."""
        vectors, scans = self._restore_vectors("orientation"), []
        poisson_ratio = vectors.orientation.crystal.poisson_ratio
        all_views = self.views
        rows = [self._restore(Row, f"row{number}") for number in range(len(all_views))]
        of_images = measure_images(all_views, rows) if "image0_settings" in self.arrays else []
        for number, (views, row) in enumerate(zip(all_views, rows, strict=True)):
            foil = self._restore(Foil, f"foil{number}")
            place: dict[str, Any] = {
                "vectors": self._restore_vectors(f"orientation{number}"),
                "pose": self._restore(Pose, f"pose{number}"),
                "indexed_rotation": self.arrays["indexed_rotations"][number],
            }
            if of_images:
                settings = self.arrays[f"image{number}_settings"].tolist()
                model: Model = ImageModel(views, row, foil, poisson_ratio, *settings)
                lines = LineMap(self.arrays[f"image{number}_lines"].astype(np.float32), views.step)
                measurement = of_images[number]
                scans.append(PlacedScan(measurement, model, cores=None, line_map=lines, **place))
                continue
            model = Model(views, row, foil, poisson_ratio, DIRECTION_STEP_RAD)
            volume = cores[number] if cores else None
            if volume is not None:
                volume = replace(volume, depths=volume.depths - self.arrays["zero_depths"][number])
            scans.append(PlacedScan(Measurement(views), model, cores=volume, **place))
        split_width = self.arrays["split_width"].item()
        return JointState(scans, self.faces, vectors, [], split_width, self._is_relaxed)

    def points_of(self, network: LineSet) -> np.ndarray:
        """Return the points of a network in the frame of the fit, nm."""
        return self.pixel_size * network.points_in_scan - self.origin

    def find_open_ends(self, network: LineSet) -> np.ndarray:
        """Return which points (N,) of a network are ends at which b is not conserved."""
        masks = [views.is_fitted.reshape(views.shape) for views in self.views]
        return find_open_ends(network, self.faces.clearance(self.points_of(network)), masks)

    def pose_images(self, series: Series) -> PosedImages:
        """Return a fit of images without its model, and with its own frame as that of the foil.

        Only the first image knows its corner; the others count from their first fitted pixel.
        """
        images = []
        for number, (views, to_pixels) in enumerate(zip(self.views, self.poses, strict=True)):
            corner = self.origin[:2] if number == 0 else np.zeros(2)
            pose = views.step * to_pixels
            pose[:2, 3] += corner
            image = PosedImage(
                intensity=series.images[number],
                is_valid=views.is_fitted.reshape(views.shape),
                line_map=self.arrays[f"image{number}_lines"].astype(np.float32),
                step=views.step,
                corner=corner,
                pose=pose,
                mode="BF-STEM",
                foil=restore_orientation(f"orientation{number}", self.arrays),
            )
            images.append(image)

        faces = self.faces
        axes = np.linspace(faces.corner, faces.corner + faces.size, N_FACE_SAMPLES).T
        grid = np.dstack(np.meshgrid(*axes)).reshape(-1, 2)
        monomials = Slab(np.eye(len(DEGREES))).depths(grid)
        terms = np.linalg.lstsq(monomials.T, faces.basis(grid) @ faces.terms.T, rcond=None)[0]
        is_same_g = ~np.cross(series.reflections[:, None], series.reflections).any(axis=2)
        orientation = restore_orientation("orientation", self.arrays)
        return PosedImages(
            images=images,
            groups=is_same_g.argmax(axis=1),
            faces=Slab(terms.T),
            region=images[0].is_valid,
            crystal=orientation.crystal,
            crystal_to_foil=orientation.matrix,
            pixel_size=self.pixel_size,
            working_pixel=images[0].step,
        )

    def units_per_nm(self, network: LineSet) -> float:
        """Return the factor from the lengths of the fit to those of a network."""
        return network.view_geometry.scan_step / self.pixel_size

    @property
    def _is_relaxed(self) -> bool:
        return bool(self.arrays["is_relaxed"])

    def _restore[Stored: (BandViews, Faces, Foil, Pose, Row)](
        self, kind: type[Stored], prefix: str
    ) -> Stored:
        names = [f"{prefix}_{each.name}" for each in fields(kind)]
        stored = [self.arrays[name] for name in names if name in self.arrays]  # later ones may lack
        values: list[Any] = [each if each.ndim else each.item() for each in stored]
        return kind(*values)

    def _restore_vectors(self, prefix: str) -> VectorSet:
        return VectorSet(restore_orientation(prefix, self.arrays))


def _arrays_of[Stored: (BandViews, Faces, Foil, Pose, Row)](
    prefix: str, part: Stored
) -> dict[str, np.ndarray]:
    return {f"{prefix}_{each.name}": np.asarray(getattr(part, each.name)) for each in fields(part)}


def posed_images_of(series: Series) -> PosedImages:
    """Return the posed images of a series of images, whether or not their contrast was fitted."""
    if series.images and series._posed_arrays:
        return PosedImages.of_series(series)
    if series.images and series._fit_arrays:
        return StoredFit(series._fit_arrays).pose_images(series)
    raise ValueError(
        "These lines do not keep the fit of their images: they were read from .csv or .vtp. "
        'Load them from ".npz", or call reconstruct_series() again.'
    )
