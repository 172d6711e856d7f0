"""Triangle meshes of tubes, balls and flat polygons, for renderers that draw triangles."""

from __future__ import annotations

import numpy as np


def fan(corners: int) -> np.ndarray:
    """Triangles of a convex polygon."""
    i = np.arange(1, corners - 1, dtype=np.uint32)
    return np.column_stack([0 * i, i, i + 1])


def halves(quads: np.ndarray) -> np.ndarray:
    """Two triangles for each quadrilateral (M, 4)."""
    return np.concatenate([quads[:, [0, 1, 2]], quads[:, [0, 2, 3]]]).astype(np.uint32)


def segments(points: np.ndarray, line_index: np.ndarray) -> np.ndarray:
    """(M, 2, ...): both ends of each straight piece of polylines."""
    first = np.flatnonzero(np.diff(line_index) == 0)
    return np.stack([points[first], points[first + 1]], axis=1)


def frames(points: np.ndarray, line_index: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Tangent and a normal that twists as little as possible, at each point of polylines."""
    connected = line_index[1:] == line_index[:-1]
    before = after = np.arange(len(points))
    before = before - np.append(False, connected)[: len(points)]
    after = after + np.append(connected, False)[: len(points)]
    tangent = points[after] - points[before]
    continues = before < np.arange(len(points))
    for i in np.flatnonzero(np.linalg.norm(tangent, axis=1) == 0):
        # A repeated point keeps the previous direction.
        tangent[i] = tangent[i - 1] if continues[i] else (1.0, 0.0, 0.0)
    tangent = tangent / np.linalg.norm(tangent, axis=1, keepdims=True)

    # At the start of a line any normal will do. It is carried along all lines side by side.
    normal = np.cross(tangent, np.eye(3)[np.abs(tangent).argmin(axis=1)])
    normal /= np.linalg.norm(normal, axis=1, keepdims=True)
    front = np.flatnonzero(~continues)
    while len(front := front[after[front] > front] + 1):
        previous = normal[front - 1]
        across = previous - (previous * tangent[front]).sum(axis=1, keepdims=True) * tangent[front]
        length = np.linalg.norm(across, axis=1, keepdims=True)
        normal[front] = np.divide(across, length, out=normal[front], where=length > 1e-9)
    return tangent, normal


def tube_mesh(
    points: np.ndarray, line_index: np.ndarray, radius: float | np.ndarray, sides: int = 8
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Tubes along polylines, with pointed caps: vertices, triangles, the point of each vertex."""
    count = len(points)
    tangent, normal = frames(points, line_index)
    angle = 2 * np.pi * np.arange(sides)[:, None] / sides
    across = np.cross(tangent, normal)[:, None]
    radii = np.broadcast_to(radius, count)[:, None]
    outwards = normal[:, None] * np.cos(angle) + across * np.sin(angle)
    rings = points[:, None] + radii[:, None] * outwards
    first = np.flatnonzero(np.diff(line_index, prepend=-1))
    last = np.flatnonzero(np.diff(line_index, append=-1))
    starts = points[first] - radii[first] * tangent[first]
    ends = points[last] + radii[last] * tangent[last]

    # Indices of the vertices, ring by ring, and of their neighbours round the tube.
    here = np.arange(count * sides).reshape(count, sides)
    neighbour = np.roll(here, -1, axis=1)
    tips = np.repeat(count * sides + np.arange(2 * len(first))[:, None], sides, axis=1)
    connected = np.flatnonzero(line_index[1:] == line_index[:-1])
    corners = (
        (here[connected], neighbour[connected], neighbour[connected + 1]),
        (here[connected], neighbour[connected + 1], here[connected + 1]),
        (tips[: len(first)], neighbour[first], here[first]),
        (tips[len(first) :], here[last], neighbour[last]),
    )
    triangles = np.concatenate([np.stack(three, axis=-1).reshape(-1, 3) for three in corners])
    source = np.concatenate([np.repeat(np.arange(count), sides), first, last])
    vertices = np.vstack([rings.reshape(-1, 3), starts, ends])
    return vertices, triangles.astype(np.uint32), source


def ball_mesh(
    centres: np.ndarray, radius: np.ndarray, rings: int = 8
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Balls as triangles: vertices, triangles, the ball of each vertex."""
    polar = np.pi * np.arange(rings + 1)[:, None] / rings
    around = np.pi * np.arange(2 * rings) / rings
    height = np.cos(polar) + 0 * around
    unit = [np.sin(polar) * np.cos(around), np.sin(polar) * np.sin(around), height]
    sphere = np.stack(unit, axis=-1).reshape(-1, 3)
    here = np.arange(len(sphere)).reshape(height.shape)
    neighbour = np.roll(here, -1, axis=1)
    quads = np.stack([here[:-1], here[1:], neighbour[1:], neighbour[:-1]], axis=-1).reshape(-1, 4)
    number = np.arange(len(centres))
    vertices = np.asarray(centres)[:, None] + np.asarray(radius)[:, None, None] * sphere
    triangles = (halves(quads) + (number * len(sphere))[:, None, None]).astype(np.uint32)
    return vertices.reshape(-1, 3), triangles.reshape(-1, 3), np.repeat(number, len(sphere))
