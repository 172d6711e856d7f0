"""The same prepared foil after it was tilted to another reflection, and has moved."""

from __future__ import annotations

from dataclasses import dataclass, fields, replace

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.specimen import Boundary
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.tilting import tilted_specimen

N_BISECTIONS = 14  # which find a face to 0.03 nm


@dataclass(frozen=True, eq=False, kw_only=True)
class RemountedFoil(PreparedFoil):
    """A foil with the very faces of the `first`, to which the map `to_first` (3, 4) leads."""

    first: PreparedFoil
    to_first: np.ndarray

    @classmethod
    def unmoved(cls, foil: PreparedFoil) -> RemountedFoil:
        """Return a foil as the first of its series."""
        values = {each.name: getattr(foil, each.name) for each in fields(foil)}
        return cls(**values, first=foil, to_first=np.eye(3, 4))

    def faces_at(self, x: ArrayLike, y: ArrayLike) -> tuple[np.ndarray, np.ndarray]:
        faces = []
        for side, depth in enumerate(super().faces_at(x, y)):
            for step in self.specimen.thickness / 2 ** np.arange(N_BISECTIONS):
                first_x, first_y, first_z = self.in_first(x, y, depth)
                depth = depth + step * np.sign(
                    self.first.faces_at(first_x, first_y)[side] - first_z
                )
            faces.append(depth)
        return faces[0], np.maximum(faces[0], faces[1])

    def in_first(self, x: ArrayLike, y: ArrayLike, z: ArrayLike) -> np.ndarray:
        """Return x, y and z (3, ...) in the frame of the `first` foil."""
        return np.tensordot(self.to_first, np.array(np.broadcast_arrays(x, y, z, 1.0)), 1)


def remount_foil(
    foil: PreparedFoil,
    orientation: FoilOrientation,
    excitation_error: float,
    shift: np.ndarray,
    size: tuple[float, float] | None = None,
) -> RemountedFoil:
    """Tilt a foil about its middle to another orientation, and move it.

    Parameters
    ----------
    foil : PreparedFoil
        A foil whose specimen knows its orientation.
    orientation : FoilOrientation
        New orientation and reflection.
    excitation_error : float
        Excitation error of that reflection in the middle of the disc, 1/nm.
    shift : (2,) ndarray
        Position of the middle of the foil from the middle of the new field, nm.
    size : (float, float), optional
        Width and height of the new field in nm; by default those of the foil.
    """
    specimen = foil.specimen
    assert specimen.orientation is not None
    size = size or specimen.size
    rotation = orientation.matrix @ specimen.orientation.T
    normal = rotation @ np.append(-foil.slope, 1)
    slope = -normal[:2] / normal[2]
    thickness = specimen.thickness / normal[2]
    lateral = shift + np.subtract(size, specimen.size) / 2
    tilted = tilted_specimen(specimen, orientation, excitation_error, lateral)

    # The entrance face is at z = 0 in the middle of the field, wherever the lines have gone.
    down = np.array([0, 0, slope @ shift + (thickness - specimen.thickness) / 2])
    lines = tuple(
        Dislocation(line.points + down, line.burgers, line.extend) for line in tilted.dislocations
    )
    faults = tuple(
        StackingFault(fault.edge_a + down, fault.edge_b + down, fault.displacement)
        for fault in tilted.faults
    )
    tilted = replace(tilted, size=size, dislocations=lines, faults=faults, thickness=thickness)

    middle = np.array([*specimen.size, specimen.thickness]) / 2
    back = middle - rotation.T @ (middle + np.append(lateral, 0) + down)
    to_first = np.column_stack([rotation.T, back])
    inclusions = tuple(
        replace(each, centre=rotation @ (each.centre - back)) for each in foil.inclusions
    )
    boundary = foil.boundary and Boundary(
        rotation @ (foil.boundary.point - back), rotation @ foil.boundary.normal
    )
    moved = replace(foil, specimen=tilted, slope=slope, inclusions=inclusions, boundary=boundary)
    return RemountedFoil(**vars(moved), first=foil, to_first=to_first)
