"""What a network keeps of its images, so that its lines can be corrected and fitted again.

Lengths are in nm as calibrated at the reconstruction, and points are in the frame of the foil.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.text import crystal_of_text, crystal_text
from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.result.assembly import Recordings, project_points
from hyperspy_stereo.engines.multiview.result.line_map import LineMap
from hyperspy_stereo.engines.multiview.result.open_ends import find_open_ends
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.depthless import lacks_depth
from hyperspy_stereo.lines.series.poses import inverse_pose, moved_points
from hyperspy_stereo.lines.series.record import Series, is_in_fields
from hyperspy_stereo.runtime.threads import in_threads

N_COLUMNS = 64  # along each side of an image, at which the faces are sampled
N_DEPTHS = 8  # in each of these columns
BORDER_PX = 6  # of a searched part, within which a line may end because it leaves that part
FACE_ERROR_FRACTION = 0.1  # of the thickness, for faces that only the lines give
MAX_LEVEL = 255  # stands for a probability of 1 in a stored line map
ORIENTATION_FIELDS = ("zone_axis", "g", "azimuth", "tilt")


@dataclass(frozen=True, eq=False)
class PosedImage:
    """An image after binning and cropping, with its pose.

    Attributes
    ----------
    intensity : (H, W) float32 ndarray
        The image, with the polarity of its `mode`.
    is_valid : (H, W) bool ndarray
        Which pixels show the specimen.
    line_map : (H, W) float32 ndarray
        Probability of a line.
    step : float
        Size of these pixels.
    corner : (2,) ndarray
        x and y of the first of these pixels, from the first pixel of the image as it was given.
    pose : (3, 4) ndarray
        Affine map from the foil to x, y and depth in the image as it was given.
    mode : str
        The imaging mode.
    foil : FoilOrientation or None
        Orientation of the crystal in the image; None if its g or its tilt is not known.
    noted_g, noted_azimuth : (int, int, int) and float
        The reflection and its direction in degrees, for an image without an orientation.
    covered : (n,) ndarray or None
        The measured values of the pixels that are not valid, which `intensity` has filled in.
    """

    intensity: np.ndarray
    is_valid: np.ndarray
    line_map: np.ndarray
    step: float
    corner: np.ndarray
    pose: np.ndarray
    mode: str
    foil: FoilOrientation | None
    noted_g: tuple[int, ...] = (0, 0, 0)
    noted_azimuth: float = np.nan
    covered: np.ndarray | None = None

    @property
    def to_pixels(self) -> np.ndarray:
        """The affine map (3, 4) from the foil to x, y and depth in the px of `intensity`."""
        pose = self.pose.copy()
        pose[:2, 3] -= self.corner
        return pose / self.step

    @property
    def camera(self) -> np.ndarray:
        """The camera (2, 4) of the image `as_recorded`, nm."""
        return self.step * self.to_pixels[:2]

    def as_recorded(self, name: str) -> RecordedImage:
        """Return these pixels as if they had been given."""
        height, width = self.intensity.shape
        unfilled = None
        if self.covered is not None:
            unfilled = self.intensity.copy()
            unfilled[~self.is_valid] = self.covered
        return RecordedImage(
            name=name,
            intensity=self.intensity,
            is_valid=self.is_valid,
            step=self.step,
            binning=1,
            original_shape=(height, width),
            fingerprint="",
            sources=[],
            mode=self.mode,
            unfilled=unfilled,
        )

    def measure_visibility(
        self, points: np.ndarray, offsets: np.ndarray | float = 0.0
    ) -> np.ndarray:
        """Return the probability (n,) of a line at points (n, 3); NaN off the valid pixels."""
        pixels = moved_points(self.to_pixels[:2], points) + offsets
        is_inside = nearest_values(np.pad(self.is_valid, 1), pixels + 1)
        return np.where(is_inside, LineMap(self.line_map, 1.0).presence_at(pixels), np.nan)

    def map_faces(self, faces: Slab) -> np.ndarray:
        """Return the depths (2, H, W) of both faces under each pixel, px."""
        shape = np.array(self.intensity.shape)
        x, y = np.meshgrid(*np.linspace(0, shape[::-1] - 1, N_COLUMNS).T)
        points = self.intersect(faces, np.column_stack([x.ravel(), y.ravel()]))
        coarse = moved_points(self.to_pixels, points)[..., 2].reshape(2, *x.shape)
        zoom = shape / N_COLUMNS
        return np.array([ndimage.zoom(face, zoom, order=1, mode="nearest") for face in coarse])

    def intersect(self, faces: Slab, pixels: np.ndarray) -> np.ndarray:
        """Return the points (2, n, 3) at which the rays of pixels (n, 2) cross both faces."""
        starts = back_project(self.to_pixels[:2], pixels)
        beam = beam_directions(self.pose)
        return starts + faces.crossings(starts, beam)[..., None] * beam


@dataclass(frozen=True, eq=False)
class PosedImages:
    """The S images of a network and their foil; the pose of the first leads to the network.

    Attributes
    ----------
    images : list of PosedImage
        The placed images.
    groups : (S,) int ndarray
        A number that the images of one reflection share.
    faces : Slab
        The faces of the foil.
    region : (H, W) bool ndarray
        The pixels of the first image in which lines were sought.
    crystal : Crystal
        The structure of the specimen.
    crystal_to_foil : (3, 3) ndarray or None
        Rotation from the Cartesian frame of the crystal; None if no image has a known g.
    pixel_size : float
        Size of a pixel of the first image as it was given.
    working_pixel : float
        Size of the pixels in which the lines were detected.
    """

    images: list[PosedImage]
    groups: np.ndarray
    faces: Slab
    region: np.ndarray
    crystal: Crystal
    crystal_to_foil: np.ndarray | None
    pixel_size: float
    working_pixel: float

    def to_arrays(self) -> dict[str, np.ndarray]:
        """Return all but the intensities, which are the ``images`` of a series."""
        arrays = {
            "groups": self.groups,
            "faces": self.faces.terms,
            "region": self.region,
            "crystal": np.frombuffer(crystal_text(self.crystal).encode(), np.uint8),
            "pixel_size": np.array(self.pixel_size),
            "working_pixel": np.array(self.working_pixel),
            "steps": np.array([image.step for image in self.images]),
            "corners": np.array([image.corner for image in self.images]),
            "poses": np.array([image.pose for image in self.images]),
            "modes": np.array([image.mode for image in self.images]),
        }
        if self.crystal_to_foil is not None:
            arrays["crystal_to_foil"] = self.crystal_to_foil
        for number, image in enumerate(self.images):
            arrays[f"is_valid{number}"] = image.is_valid
            arrays[f"line_map{number}"] = np.rint(MAX_LEVEL * image.line_map).astype(np.uint8)
            if image.covered is not None:
                arrays[f"covered{number}"] = image.covered
            if image.foil is not None:
                arrays |= orientation_arrays(f"orientation{number}", image.foil)
        return arrays

    @classmethod
    def of_series(cls, series: Series) -> PosedImages:
        """Undo `to_arrays`, for a series that keeps these arrays."""
        arrays = series._posed_arrays
        images = []
        for number, intensity in enumerate(series.images):
            has_foil = f"orientation{number}_g" in arrays
            image = PosedImage(
                intensity=intensity,
                is_valid=arrays[f"is_valid{number}"],
                line_map=arrays[f"line_map{number}"] / np.float32(MAX_LEVEL),
                step=float(arrays["steps"][number]),
                corner=arrays["corners"][number],
                pose=arrays["poses"][number],
                mode=str(arrays["modes"][number]),
                foil=restore_orientation(f"orientation{number}", arrays) if has_foil else None,
                noted_g=tuple(series.reflections[number]),
                noted_azimuth=series.azimuths[number],
                covered=arrays.get(f"covered{number}"),
            )
            images.append(image)
        return cls(
            images=images,
            groups=arrays["groups"],
            faces=Slab(arrays["faces"]),
            region=arrays["region"],
            crystal=crystal_of_text(arrays["crystal"].tobytes().decode()),
            crystal_to_foil=arrays.get("crystal_to_foil"),
            pixel_size=float(arrays["pixel_size"]),
            working_pixel=float(arrays["working_pixel"]),
        )

    @property
    def poses(self) -> np.ndarray:
        """The affine maps (S, 3, 4) from the foil to the px of each image."""
        return np.array([image.to_pixels for image in self.images])

    @property
    def has_roi(self) -> bool:
        """Whether lines were sought in only a part of the first image."""
        return not np.array_equal(self.region, self.images[0].is_valid)

    def measure_visibility(self, points: np.ndarray, offsets: np.ndarray) -> np.ndarray:
        """Return the probability (n, S) of a line at some `offsets` (n, S, 2) in px from points."""

        def measure(index: int) -> np.ndarray:
            return self.images[index].measure_visibility(points, offsets[:, index])

        return np.column_stack(in_threads(measure, range(len(self.images))))

    def covers(self, points: np.ndarray) -> float:
        """Return the fraction of some points (n, 3) that are in the searched region."""
        pixels = moved_points(self.images[0].to_pixels[:2], points)
        return float(nearest_values(np.pad(self.region, 1), pixels + 1).mean())

    def points_of(self, network: LineSet) -> np.ndarray:
        """Return the points of a network in the frame of the foil."""
        to_foil = inverse_pose(self.images[0].pose)
        return moved_points(to_foil, self.pixel_size * network.points_in_scan)

    def measure_thickness(self) -> float:
        """Return the mean thickness along the first beam, where lines were sought."""
        top, bottom = self._sample_faces()
        return float(np.linalg.norm(bottom - top, axis=1).mean())

    def measure_slope(self) -> np.ndarray:
        """Return the mean depth (2,) of the foil per x and per y of the first image."""
        middles = moved_points(self.images[0].pose, self._sample_faces().mean(axis=0))
        middles -= middles.mean(axis=0)
        return np.linalg.lstsq(middles[:, :2], middles[:, 2], rcond=None)[0]

    def sample_volume(self) -> tuple[np.ndarray, np.ndarray]:
        """Return points (n, 3) that fill the searched foil, and their relative volumes (n,)."""
        top, bottom = self._sample_faces()
        fractions = (np.arange(N_DEPTHS) + 0.5) / N_DEPTHS
        samples = np.vstack([top + fraction * (bottom - top) for fraction in fractions])
        return samples, np.tile(np.linalg.norm(bottom - top, axis=1), N_DEPTHS)

    def as_recordings(self, image_shape: tuple[int, int]) -> Recordings:
        """Return what the assembly needs; the first image was given with some `image_shape`."""
        poses = self.poses
        shapes = np.array([image.intensity.shape for image in self.images])
        foils = [image.foil for image in self.images]

        samples, weights = self.sample_volume()
        shared = np.average(is_in_fields(project_points(poses, samples), shapes), weights=weights)
        searched_area = self.region.sum() * self.images[0].step ** 2
        whole_area = np.prod(image_shape) * self.pixel_size**2
        return Recordings(
            poses=poses,
            to_first=self.images[0].pose,
            pixel_size=self.pixel_size,
            reflections=np.array(
                [each.foil.g if each.foil else each.noted_g for each in self.images]
            ),
            azimuths=np.array(
                [each.foil.azimuth if each.foil else each.noted_azimuth for each in self.images]
            ),
            steps=np.array([image.step for image in self.images]),
            shapes=shapes,
            shared_fraction=float(shared * searched_area / whole_area),
            images=tuple(image.intensity for image in self.images),
            foils=list(filter(None, foils)),
        )

    def find_open_ends(self, network: LineSet) -> np.ndarray:
        """Return which points (N,) of a network are ends at which b is not conserved."""
        points = self.points_of(network)
        top, bottom = self.faces.depths(points)
        clearance = np.minimum(points[:, 2] - top, bottom - points[:, 2])
        clearance -= FACE_ERROR_FRACTION * (bottom - top)
        masks = [self.region, *(image.is_valid for image in self.images[1:])]
        inner = [ndimage.minimum_filter(mask, 2 * BORDER_PX + 1, mode="constant") for mask in masks]
        return find_open_ends(network, clearance, inner) & ~lacks_depth(network)

    def _sample_faces(self) -> np.ndarray:
        """Return points (2, n, 3) of both faces that cover the searched region evenly."""
        pixels = np.argwhere(self.region)[:, ::-1]
        stride = int(np.sqrt(len(pixels)) / N_COLUMNS) + 1
        is_on_grid = ((pixels - pixels[len(pixels) // 2]) % stride == 0).all(axis=1)
        return self.images[0].intersect(self.faces, pixels[is_on_grid])


def orientation_arrays(prefix: str, foil: FoilOrientation) -> dict[str, np.ndarray]:
    """Return an orientation without its crystal, as arrays whose names have a prefix."""
    return {f"{prefix}_{name}": np.array(getattr(foil, name), float) for name in ORIENTATION_FIELDS}


def restore_orientation(prefix: str, arrays: dict[str, np.ndarray]) -> FoilOrientation:
    """Undo `orientation_arrays`, with the text of the crystal in the array "crystal"."""
    crystal = crystal_of_text(arrays["crystal"].tobytes().decode())
    values = [arrays[f"{prefix}_{name}"].tolist() for name in ORIENTATION_FIELDS]
    return FoilOrientation(crystal, *values)
