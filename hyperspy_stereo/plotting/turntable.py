"""A rotating scene: frames for a talk, as an animated GIF or as numbered pictures."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import ArrayLike
from PIL import Image
from scipy.spatial.transform import Rotation
from tqdm import tqdm

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.plotting.renderers.matplotlib_view import figure_of, scene_share
from hyperspy_stereo.plotting.scene import Camera, Scene


def turntable_frames(
    scene: Scene, n_frames: int = 72, size: tuple[int, int] = (760, 520), turn: float = 360.0
) -> Iterator[np.ndarray]:
    """Draw a scene from directions around its vertical axis.

    Parameters
    ----------
    scene : Scene
        The first frame uses its camera.
    n_frames : int
        Two or more; steps of 5 degrees look smooth.
    size : (int, int)
        Width and height, px.
    turn : float
        Total angle, degrees. A full turn ends where it began, so that it loops without a jump; a
        smaller one swings back and forth, which is enough to see depth.

    Yields
    ------
    (height, width, 3) uint8 ndarray

    Raises
    ------
    ValueError
        If there are fewer than two frames, or the turn is 0 or above 360 degrees.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> network = DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0], units="nm")
    >>> frames = turntable_frames(network.plot().scene, 2, size=(160, 120))
    >>> [frame.shape for frame in frames]
    [(120, 160, 3), (120, 160, 3)]
    """
    if not (isinstance(n_frames, int | np.integer) and n_frames >= 2):
        raise ValueError(f"n_frames={n_frames!r}: give a whole number of frames, 2 or more.")
    if not 0 < abs(turn) <= 360:
        raise ValueError(f"turn={turn!r}: give degrees above 0 and up to 360.")
    phase = np.arange(n_frames) / n_frames
    angles = phase * turn if abs(turn) == 360 else 0.5 * turn * np.sin(2 * np.pi * phase)
    camera = scene.camera

    # A target on the axis of rotation, and the distance from which all frames hold the scene.
    points = scene.extent
    middle = 0.5 * (points.min(axis=0) + points.max(axis=0))
    rotations = Rotation.from_rotvec(np.outer(range(0, 360, 15), (0, 0, 1)), degrees=True)
    swept = ((points - middle) @ rotations.as_matrix()).reshape(-1, 3) + middle
    target, distance = camera.fit(swept, 0.99 * scene_share(size[0] / 100) * size[0] / size[1])
    for azimuth in camera.azimuth + angles:
        tripod = _Tripod(azimuth, camera.elevation, camera.fov, tuple(target), distance)
        canvas: Any = figure_of(replace(scene, camera=tripod), size).canvas
        canvas.draw()
        yield np.asarray(canvas.buffer_rgba())[..., :3].copy()


@dataclass(frozen=True)
class _Tripod(Camera):
    """A camera that keeps its distance: refitted for each frame, the scene would pulsate."""

    target: tuple[float, ...] = (0.0, 0.0, 0.0)
    distance: float = 1.0

    def fit(self, points: ArrayLike, aspect: float) -> tuple[np.ndarray, float]:
        """The fixed target and distance, whatever the points."""
        return np.array(self.target), self.distance


def palette_sample(frame: np.ndarray) -> np.ndarray:
    """Pixels to derive a palette from, with the few coloured ones weighted up against the greys."""
    pixels = frame.reshape(-1, 3)
    vivid = pixels[np.ptp(pixels, axis=1) > 40]  # of 255, between the channels
    copies = len(pixels) // max(len(vivid), 1)
    return np.vstack([pixels, np.tile(vivid, (copies, 1))])[None]


def save_turntable(
    scene: Scene,
    path: str | Path,
    n_frames: int = 72,
    size: tuple[int, int] = (760, 520),
    turn: float = 360.0,
    seconds: float = 6.0,
    show_progressbar: bool = True,
) -> Path:
    """Save a rotating scene, and return the path.

    Parameters
    ----------
    scene, n_frames, size, turn
        As in :func:`turntable_frames`.
    path : str or Path
        A ``.gif`` file, which loops for ever; or a folder, created if needed, that receives
        ``frame_000.png``, ``frame_001.png``, ... for an animation made by another program.
    seconds : float
        Duration of all frames together.
    show_progressbar : bool
        A frame takes a few tenths of a second.

    Raises
    ------
    ValueError
        If the path is another kind of file, or a number is out of range.
    """

    path = Path(path)
    if path.suffix.lower() not in ("", ".gif"):
        raise ValueError(
            f"a rotating scene is written as a .gif file or as pictures into a folder; got "
            f"{path.name!r}. Programs such as ffmpeg make films of the pictures."
        )
    if not seconds > 0:
        raise ValueError(f"seconds={seconds!r}: give a time above 0.")
    for target in [path] if path.suffix else [path / "frame_000.png", *path.glob("frame_*.png")]:
        kinds.DRAWING.check_target(target, makes_folder=not path.suffix)
    frames = turntable_frames(scene, n_frames, size, turn)
    frames = tqdm(frames, total=n_frames, desc="turntable", disable=not show_progressbar)
    if not path.suffix:
        path.mkdir(parents=True, exist_ok=True)
        for number, frame in enumerate(frames):
            with replacing(path / f"frame_{number:03d}.png") as temporary:
                Image.fromarray(frame).save(temporary)
        return path
    pictures = [Image.fromarray(frame) for frame in frames]
    # One palette for all frames: separate ones make the background flicker.
    palette = Image.fromarray(palette_sample(np.asarray(pictures[0]))).quantize(255)
    pictures = [p.quantize(palette=palette, dither=Image.Dither.NONE) for p in pictures]
    each = max(round(1000 * seconds / n_frames), 20)
    with replacing(path) as temporary:
        pictures[0].save(
            temporary, save_all=True, append_images=pictures[1:], duration=each, loop=0
        )
    return path
