"""The scene of a simulated specimen: its lines inside the foil, faults, boundaries, dirt."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.plotting.renderers.meshes import fan, halves
from hyperspy_stereo.plotting.scene import (
    Camera,
    Foil,
    Label,
    Lines,
    Mesh,
    Scalar,
    Scene,
    Segment,
    axes_and_scale_bar,
    rectangle,
)
from hyperspy_stereo.plotting.style import OKABE_ITO

if TYPE_CHECKING:
    from hyperspy_stereo.simulation.specimen import Boundary, Specimen


def specimen_scene(
    specimen: Specimen,
    colour: str = "depth",
    radius: float | None = None,
    camera: Camera | None = None,
) -> Scene:
    """Describe a specimen in 3D."""
    size, sky = max(specimen.size), OKABE_ITO["sky"]
    if radius is None:
        radius = 0.0045 * size
    if not radius > 0:
        raise ValueError(f"The radius of the tubes must be positive; {radius!r} was given.")
    x, y = np.meshgrid(*(np.linspace(0, side, 16) for side in specimen.size))
    exit_face = np.stack([x, y, specimen.thickness_at(x, y)], axis=-1)
    foil = Foil(rectangle(0, 0, *specimen.size), 0.0, float(exit_face[..., 2].max()))

    meshes = [_fault(fault, specimen) for fault in specimen.faults]
    bars, labels = axes_and_scale_bar(foil, "nm", ("x", "y", "z"))
    # The direction of g, next to the near edge of the foil.
    g = specimen.beam.g / np.linalg.norm(specimen.beam.g)
    middle = np.array([0.3 * specimen.size[0], specimen.size[1] + 0.1 * size, foil.high])
    outlines = [Segment(middle - 0.07 * size * g, middle + 0.07 * size * g, "#111111", 4.0)]
    for boundary in specimen.boundaries:
        ring = _section(boundary, foil)
        if len(ring):
            meshes.append(Mesh(ring, fan(len(ring)), sky, 0.3))
            # Translucent planes alone are hard to place in space.
            ends = zip(ring, np.roll(ring, -1, axis=0), strict=True)
            outlines += [Segment(start, end, sky, 1.5) for start, end in ends]
    for spot in specimen.spots:  # a flat ellipse on its face
        angle, azimuth = np.linspace(0, 2 * np.pi, 33)[:-1], np.deg2rad(spot.azimuth)
        u, v = spot.radii[0] * np.cos(angle), spot.radii[1] * np.sin(angle)
        x = np.clip(spot.centre[0] + u * np.cos(azimuth) - v * np.sin(azimuth), 0, specimen.size[0])
        y = np.clip(spot.centre[1] + u * np.sin(azimuth) + v * np.cos(azimuth), 0, specimen.size[1])
        z = specimen.thickness_at(x, y) if spot.on_exit else np.zeros_like(x)
        meshes.append(Mesh(np.column_stack([x, y, z]), fan(len(x)), "#3c4658", 0.45))
    if np.any(np.asarray(specimen.wedge)):
        meshes.append(Mesh(exit_face.reshape(-1, 3), halves(_cells(16, 16)), "#5a6b8c", 0.12))
    scene = Scene(
        foil=foil,
        lines=_lines(specimen, radius, foil.high),
        meshes=tuple(mesh for mesh in meshes if len(mesh.triangles)),
        bars=(*bars, *outlines),
        labels=(*labels, Label(middle + 0.115 * size * g, "g")),
        camera=camera or Camera(),
        title=f"{len(specimen.dislocations)} dislocations in {specimen.crystal or 'a foil'}",
        units="nm",
    )
    return scene.coloured_by(colour)


def _lines(specimen: Specimen, radius: float, thickness: float) -> Lines:
    """All pieces of lines inside the foil, with the quantities that colours can show."""
    from hyperspy_stereo.simulation.imaging.view_geometry import lines_in_foil

    step = np.hypot(*specimen.size) / 400  # nm; finer than a tube is thick
    pieces, source = [], []
    for number, dislocation in enumerate(specimen.dislocations):
        alone = replace(specimen, dislocations=(dislocation,), kinds=())
        inside, _ = lines_in_foil(alone, step)
        pieces += inside
        source += [number] * len(inside)
    count = [len(piece) for piece in pieces]
    points = np.vstack([*pieces, np.zeros((0, 3))])
    line = np.repeat(np.asarray(source, dtype=int), count)
    kinds = specimen.kinds or ("line",) * len(specimen.dislocations)
    names = tuple(dict.fromkeys(kinds))
    kind = np.array([names.index(k) for k in kinds], dtype=float)
    g_b = np.array([specimen.beam.g @ d.burgers for d in specimen.dislocations])
    most = float(np.abs(g_b).max(initial=1.0))
    label = "depth from the entrance surface (nm)"
    scalars = {
        "depth": Scalar(points[:, 2], label, "viridis", (0, thickness)),
        "g·b": Scalar(g_b[line], "g·b", "coolwarm", (-most, most)),
        "kind": Scalar(kind[line], "kind", "names", (0.0, 1.0), (*names, "")),
        "line": Scalar(line.astype(float), "line", "lines", (0.0, float(len(g_b)))),
    }
    return Lines(points, np.repeat(np.arange(len(pieces)), count), scalars, radius)


def _cells(rows: int, columns: int) -> np.ndarray:
    """(M, 4): corners of the cells of a grid, as indices."""
    number = np.arange(rows * columns).reshape(rows, columns)
    cells = [number[:-1, :-1], number[1:, :-1], number[1:, 1:], number[:-1, 1:]]
    return np.stack(cells, axis=-1).reshape(-1, 4)


def _fault(fault, specimen: Specimen) -> Mesh:
    """The part of a fault strip inside the foil, as cells of a grid on it."""
    step = np.hypot(*specimen.size) / 80
    length = np.linalg.norm(np.diff(fault.edge_a, axis=0), axis=1).sum()
    width = np.linalg.norm(fault.edge_b - fault.edge_a, axis=1).max()
    n, m = int(np.clip(length / step, 1, 400)) + 1, int(np.clip(width / step, 1, 60)) + 1
    fraction = np.linspace(0, 1, len(fault.edge_a))
    a, b = (
        np.column_stack([np.interp(np.linspace(0, 1, n), fraction, column) for column in edge.T])
        for edge in (fault.edge_a, fault.edge_b)
    )
    across = np.linspace(0, 1, m)[None, :, None]
    vertices = (a[:, None] * (1 - across) + b[:, None] * across).reshape(-1, 3)
    cells = _cells(n, m)
    centres = vertices[cells].mean(axis=1)
    field = np.clip(centres[:, :2], 0, specimen.size)
    # The thickness is a polynomial, which means nothing far outside the field.
    inside = (field == centres[:, :2]).all(axis=1) & (centres[:, 2] >= 0)
    inside &= centres[:, 2] <= specimen.thickness_at(*field.T)
    return Mesh(vertices, halves(cells[inside]), OKABE_ITO["orange"], 0.35)


def _section(boundary: Boundary, foil: Foil) -> np.ndarray:
    """Corners (n, 3), in order, of the polygon that a plane cuts out of the box; n may be 0."""
    vertices = foil.vertices
    height = (vertices - boundary.point) @ boundary.normal
    ends = height[foil.edges]
    crossed = ends[:, 0] * ends[:, 1] < 0
    if crossed.sum() < 3:
        return np.zeros((0, 3))
    fraction = ends[crossed, 0] / (ends[crossed, 0] - ends[crossed, 1])
    start, end = (vertices[foil.edges[crossed, i]] for i in (0, 1))
    corners = start + fraction[:, None] * (end - start)
    middle = corners.mean(axis=0)
    u = corners[0] - middle
    v = np.cross(boundary.normal, u)
    return corners[np.argsort(np.arctan2((corners - middle) @ v, (corners - middle) @ u))]
