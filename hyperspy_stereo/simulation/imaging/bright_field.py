"""The image of a round bright-field detector, for a foil that is seen at several tilts."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
from scipy import ndimage

from hyperspy_stereo.simulation.contrast.strain_volume import smooth_noise
from hyperspy_stereo.simulation.imaging.many_beams import Camera, many_beam_planes
from hyperspy_stereo.simulation.imaging.microscope import (
    Microscope,
    ScanPath,
    blurred,
    counted,
    scan_path,
    scanned,
)
from hyperspy_stereo.simulation.sampling import COARSE, Sampling
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil

# The detector is simulated as a camera, whose pixels are then added up.
DISC_RADIUS_PX, EDGE_WIDTH_PX, MARGIN_PX = 3.5, 0.42, 3
# Along g. With fewer, the fringes of the higher orders alias to stripes where the foil is bent.
INCIDENCES_PER_FRINGE = 2.0  # of the rocking curve
SLICE_THICKNESS_NM = 3.0
LAYER_PIXEL_NM = 2.0
GRAIN_SIGMAS_NM = (2.5, 5.0), (5.0, 30.0)  # ranges of the two correlation lengths of a layer


@dataclass(frozen=True, eq=False)
class FaceTexture:
    """The logarithm of the transmission (2, H, W) of the amorphous layers on both faces.

    It is periodic, and moves with its foil.
    """

    layers: np.ndarray

    @classmethod
    def of_foil(cls, foil: PreparedFoil) -> FaceTexture:
        """Draw the layers from the seed of a foil, as strong as its `dirt`."""
        rng = np.random.default_rng([foil.seed, 3])
        shape = [int(side / LAYER_PIXEL_NM) for side in foil.specimen.size[::-1]]
        layers = np.zeros((2, *shape))
        for layer in layers:
            for limits in GRAIN_SIGMAS_NM:
                layer += smooth_noise(rng, shape, log_uniform(rng, *limits) / LAYER_PIXEL_NM)
        return cls(foil.dirt * layers / np.sqrt(len(GRAIN_SIGMAS_NM)))

    def transmission(
        self, foil: RemountedFoil, microscope: Microscope, shape: tuple[int, int]
    ) -> np.ndarray:
        """Return the factor (H, W) by which both layers darken an image."""
        y, x = microscope.pixel_size * np.indices(shape)
        focus = microscope.focus_in(foil.specimen.thickness)
        total = np.zeros(shape)
        for layer, face in zip(self.layers, foil.faces_at(x, y), strict=True):
            # A disc of some radius has half of that as its standard deviation.
            defocus_nm = 1e-3 * microscope.convergence_angle * abs(face.mean() - focus) / 2
            layer = ndimage.gaussian_filter(layer, defocus_nm / LAYER_PIXEL_NM, mode="wrap")
            columns, rows, _ = foil.in_first(x, y, face) / LAYER_PIXEL_NM
            total += ndimage.map_coordinates(layer, [rows, columns], order=1, mode="grid-wrap")
        return np.exp(total)


def simulate_bright_field(
    foil: RemountedFoil,
    microscope: Microscope,
    collection_angle: float,
    shape: tuple[int, int],
    sampling: Sampling = COARSE,
) -> np.ndarray:
    """Return the many-beam image of the bare crystal, in which vacuum is 1.

    The `collection_angle` is the semi-angle of the detector in mrad.
    """
    cone = 1e-3 * microscope.convergence_angle
    detector_px = DISC_RADIUS_PX * collection_angle / microscope.convergence_angle
    side = 2 * (int(max(detector_px, DISC_RADIUS_PX)) + MARGIN_PX)
    centre = np.full(2, (side - 1) / 2)
    camera = Camera((side, side), centre, DISC_RADIUS_PX, EDGE_WIDTH_PX, np.eye(2), cone)
    specimen = foil.specimen
    fringes_per_px = np.linalg.norm(specimen.beam.g) * specimen.thickness * camera.rad_per_px
    supersampling = int(np.ceil(INCIDENCES_PER_FRINGE * fringes_per_px))
    # The round detector sums the disc, for which few incidences suffice.
    summed = replace(sampling, step_along_band_px=COARSE.step_along_band_px, factor_across_band=1)
    grid = shape, SLICE_THICKNESS_NM, supersampling
    planes = many_beam_planes(
        replace(foil, dirt=0.0), microscope, camera, *grid, {}, sampling=summed
    )

    distances_px = np.hypot(*camera.rays.T) / camera.rad_per_px
    detector = np.clip(detector_px + 0.5 - distances_px, 0, 1)
    return np.tensordot(detector, planes, 1) / (detector @ camera.aperture)


def record_bright_field(
    rng: np.random.Generator,
    bare_image: np.ndarray,
    foil: RemountedFoil,
    texture: FaceTexture,
    microscope: Microscope,
) -> tuple[np.ndarray, ScanPath]:
    """Return an image of `simulate_bright_field` with texture, blur and noise, and its path."""
    shape = bare_image.shape[0], bare_image.shape[1]
    image = bare_image * texture.transmission(foil, microscope, shape)
    path = scan_path(microscope.scan, shape, microscope.pixel_size, rng)
    distorted = scanned(blurred(image[None], microscope), path)
    return counted(distorted, microscope.dose, microscope.counter, rng, path.gain)[0], path
