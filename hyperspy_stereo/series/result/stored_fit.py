"""The views and the fitted foil of a series as arrays, so that corrected lines can be fitted again.

Saved networks contain these arrays under the names of the fields of the classes that they restore.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, TypeVar

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.text import crystal_of_text, crystal_text
from hyperspy_stereo.light_field.by_hand.change import from_scan
from hyperspy_stereo.light_field.scan_cores import ScanCores
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.refinement.beams import Row
from hyperspy_stereo.refinement.foil import Foil
from hyperspy_stereo.refinement.misfit import Measurement
from hyperspy_stereo.refinement.model import Model
from hyperspy_stereo.refinement.views import BandViews
from hyperspy_stereo.series.joint.faces import Faces
from hyperspy_stereo.series.joint.placed_scan import DIRECTION_STEP_RAD, PlacedScan
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.joint.vector_set import VectorSet
from hyperspy_stereo.series.registration import Pose

Stored = TypeVar("Stored", BandViews, Faces, Foil, Pose, Row)
ORIENTATION_FIELDS = ("zone_axis", "g", "azimuth", "tilt")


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
            **_orientation_arrays("orientation", state.vectors),
        }
        for number, scan in enumerate(state.scans):
            for name in ("views", "row", "foil"):
                arrays |= _arrays_of(f"{name}{number}", getattr(scan.model, name))
            arrays |= _arrays_of(f"pose{number}", scan.pose)
            arrays |= _orientation_arrays(f"orientation{number}", scan.vectors)
        return cls(arrays)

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

    def restore_state(self, cores: Sequence[ScanCores]) -> JointState:
        """Return the state without lines, given the volume of each scan in nm from its focus."""
        vectors, scans = self._restore_vectors("orientation"), []
        poisson_ratio = vectors.orientation.crystal.poisson_ratio
        for number, (views, volume) in enumerate(zip(self.views, cores, strict=True)):
            row = self._restore(Row, f"row{number}")
            foil = self._restore(Foil, f"foil{number}")
            scan = PlacedScan(
                measurement=Measurement(views),
                model=Model(views, row, foil, poisson_ratio, DIRECTION_STEP_RAD),
                vectors=self._restore_vectors(f"orientation{number}"),
                cores=replace(volume, depths=volume.depths - self.arrays["zero_depths"][number]),
                pose=self._restore(Pose, f"pose{number}"),
                indexed_rotation=self.arrays["indexed_rotations"][number],
            )
            scans.append(scan)
        split_width = self.arrays["split_width"].item()
        return JointState(scans, self.faces, vectors, [], split_width, self._is_relaxed)

    def points_of(self, network: DislocationNetwork) -> np.ndarray:
        """Return the points of a network in the frame of the fit, nm."""
        return self._step * network.points_in_scan - self._origin

    def to_network(self, points: np.ndarray, network: DislocationNetwork) -> np.ndarray:
        """Return points (n, 3) of the fit in the frame and the unit of a network."""
        return from_scan(network, self.units_per_nm(network) * (points + self._origin))

    def units_per_nm(self, network: DislocationNetwork) -> float:
        """Return the factor from the lengths of the fit to those of a network."""
        return network.view_geometry.scan_step / self._step

    @property
    def _step(self) -> float:
        return float(self.arrays["views0_step"])

    @property
    def _origin(self) -> np.ndarray:
        return np.array([0, 0, self.arrays["zero_depths"][0]])

    @property
    def _is_relaxed(self) -> bool:
        return bool(self.arrays["is_relaxed"])

    def _restore(self, kind: type[Stored], prefix: str) -> Stored:
        stored = [self.arrays[f"{prefix}_{each.name}"] for each in fields(kind)]
        values: list[Any] = [each if each.ndim else each.item() for each in stored]
        return kind(*values)

    def _restore_vectors(self, prefix: str) -> VectorSet:
        crystal = crystal_of_text(self.arrays["crystal"].tobytes().decode())
        values = [self.arrays[f"{prefix}_{name}"].tolist() for name in ORIENTATION_FIELDS]
        return VectorSet(FoilOrientation(crystal, *values))


def _arrays_of(prefix: str, part: Stored) -> dict[str, np.ndarray]:
    return {f"{prefix}_{each.name}": np.asarray(getattr(part, each.name)) for each in fields(part)}


def _orientation_arrays(prefix: str, vectors: VectorSet) -> dict[str, np.ndarray]:
    return {
        f"{prefix}_{name}": np.array(getattr(vectors.orientation, name), float)
        for name in ORIENTATION_FIELDS
    }
