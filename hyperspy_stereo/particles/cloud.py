"""The result of a reconstruction of particles: their positions and spatial statistics."""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.affine import affine_scale, apply_affine, as_affine
from hyperspy_stereo.geometry.lengths import Length, as_foil_thickness, as_length
from hyperspy_stereo.geometry.points import (
    as_number,
    as_points,
    as_shape,
    check_thickness,
    per_point,
)
from hyperspy_stereo.geometry.rescaling import Calibrated, rescaling
from hyperspy_stereo.geometry.views import (
    ViewGeometry,
    as_incidence,
    check_geometry,
    project,
    projection_matrices,
)
from hyperspy_stereo.particles import statistics
from hyperspy_stereo.particles.classes import Mixing, mixing, particle_classes
from hyperspy_stereo.particles.cloud_files import load_cloud, save_cloud
from hyperspy_stereo.particles.distribution.radial_distribution import (
    RadialDistribution,
    radial_distribution,
)
from hyperspy_stereo.particles.profile import OUTLINE
from hyperspy_stereo.particles.spectra import particle_spectra
from hyperspy_stereo.particles.summary import cloud_html, cloud_text
from hyperspy_stereo.runtime.doubt_records import records_doubts
from hyperspy_stereo.runtime.provenance import WithProvenance, note_rescaling
from hyperspy_stereo.runtime.summaries import printable
from hyperspy_stereo.runtime.units import METRES

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.axes import Axes


class ParticleCloud(Calibrated, WithProvenance):
    """Particles in space, with the error of each.

    Usually made by ``ParticleMap.reconstruct()`` or :meth:`load`. Coordinates are those of
    :class:`~hyperspy_stereo.DislocationNetwork`: x to the right and y down in the images from the
    centre of the first pixel, z along the beam. Only differences of z are measured.

    Parameters
    ----------
    points, sigma : array-like of shape (N, 3)
        x, y, z and their 1-sigma (zeros by default), in `units`.
    radius, sigma_radius : array-like of shape (N,), optional
        Radius and its 1-sigma, in `units`; zeros by default.
    intensity, significance : array-like of shape (N,), optional
        Height above the background in the unit of the images (ones by default), and that height
        over its 1-sigma.
    views_seen : array-like of shape (N,), optional
        Number of views that show the particle.
    ambiguous : array-like of shape (N,), optional
        Whether another depth is nearly as likely or, with two views, the depth is an outlier.
    units : str
        Unit of the coordinates.
    pixel_size : float
        Units per pixel of the images.
    geometry : {"tiltless", "tilt"}
        How the views were made.
    incidence : array-like of shape (V, 2), optional
        Incidences of the views, mrad.
    image_shape : (H, W), optional
        Shape of the views, px. Without it the extent of the points is the field of view.
    window : (int, int, int, int), optional
        First and last column, and first and last row, of the part of the views that is all
        specimen. By default the whole views.
    info : dict, optional
        What determined the result; plain numbers and lists.
    outline : array-like of shape (N, 5), optional
        Of particles of any shape: area, length and width in `units`, orientation in degrees from x
        towards y, and circularity. NaN by default.
    to_scan : array-like of shape (2, 3), optional
        Affine map from px of the views to px of the scan that they were made from.
    scan_shape : (H, W), optional
        Rows and columns of that scan.

    Examples
    --------
    >>> cloud = ParticleCloud([[0, 0, 0], [6, 0, 0], [30, 0, 9]], radius=[2.5] * 3, units="nm")
    >>> len(cloud), cloud.nearest_neighbour_distances.round(1).tolist()[0]
    (3, 6.0)
    """

    def __init__(
        self,
        points: ArrayLike,
        radius: ArrayLike | None = None,
        sigma: ArrayLike | None = None,
        intensity: ArrayLike | None = None,
        significance: ArrayLike | None = None,
        views_seen: ArrayLike | None = None,
        ambiguous: ArrayLike | None = None,
        *,
        units: str = "px",
        pixel_size: float = 1.0,
        geometry: str = "tiltless",
        incidence: ArrayLike | None = None,
        image_shape: tuple[int, int] | None = None,
        window: Sequence[int] | None = None,
        info: dict[str, Any] | None = None,
        sigma_radius: ArrayLike | None = None,
        outline: ArrayLike | None = None,
        to_scan: ArrayLike | None = None,
        scan_shape: tuple[int, int] | None = None,
    ) -> None:
        self.points = as_points(points)
        count = len(self.points)
        self.radius = per_point(radius, count, 0.0, "radius")
        self.sigma_radius = per_point(sigma_radius, count, 0.0, "sigma_radius")
        flat = None if sigma is None else np.asarray(sigma, dtype=np.float64)
        if flat is not None and flat.shape != (count, 3):
            raise ValueError(f"sigma is ({count}, 3), one for each coordinate; got {flat.shape}.")
        self.sigma = per_point(flat, 3 * count, 0.0, "sigma").reshape(count, 3)
        self.intensity = per_point(intensity, count, 1.0, "intensity")
        self.significance = per_point(significance, count, 0.0, "significance")
        self.views_seen = per_point(views_seen, count, 0.0, "views_seen").astype(int)
        self.ambiguous = per_point(ambiguous, count, 0.0, "ambiguous").astype(bool)
        known = np.full((count, len(OUTLINE)), np.nan) if outline is None else outline
        self.outline = np.array(known, float).reshape(count, len(OUTLINE))
        self.units = str(units)
        self.pixel_size = as_number(pixel_size, "pixel_size", f"{units} per pixel")
        if self.pixel_size <= 0:
            raise ValueError(f"pixel_size must be positive; {pixel_size!r} was given.")
        self.geometry = check_geometry(geometry)
        self.incidence = np.zeros((0, 2)) if incidence is None else as_incidence(incidence)
        self.image_shape = as_shape(image_shape)
        self.window = None if window is None else tuple(int(n) for n in window)
        self.info = dict(info or {})
        self.to_scan = as_affine(to_scan)
        self.scan_shape = as_shape(scan_shape)
        self._thickness: tuple[float, float] | None = None
        self.refocused_image: np.ndarray | None = None  # image in the frame of the scan; not saved

    @property
    def points_in_scan(self) -> np.ndarray:
        """(N, 3): x, y in pixels of the unrotated scan, z in pixels of the same size."""
        points = self.points / self.pixel_size
        xy = apply_affine(self.to_scan, points[:, :2])
        return np.column_stack([xy, points[:, 2] * affine_scale(self.to_scan)])

    @property
    def view_geometry(self) -> ViewGeometry:
        """How the views show the particles, and where their pixels lie in the scan."""
        return ViewGeometry(
            self.incidence,
            self.geometry,
            self.image_shape,
            self.pixel_size,
            self.units,
            self.to_scan,
            self.scan_shape,
        )

    def keep(self, particles: ArrayLike) -> ParticleCloud:
        """Part of the cloud, one bool for each particle: `selection.selected_particles`."""
        from hyperspy_stereo.particles.selection import selected_particles

        return selected_particles(self, particles)

    def rescale(
        self,
        pixel_size: Length | None = None,
        stereo_angle: float | None = None,
        units: str | None = None,
    ) -> ParticleCloud:
        """Return the result as it would be with a corrected calibration.

        Parameters
        ----------
        pixel_size : float, optional
            True size of a pixel of the views, in `units`.
        stereo_angle : float, optional
            True angle between the outermost views, degrees; depths and their errors follow it.
        units : str, optional
            "px" or a length such as "nm". Without `pixel_size`, all lengths are converted.

        Notes
        -----
        A thickness that was set in a unit of length stays that length.

        Examples
        --------
        >>> cloud = ParticleCloud([[0, 0, 0]], radius=[2.5], units="nm")
        >>> cloud.rescale(units="Å").diameter
        50.0
        """
        change = rescaling(self.view_geometry, pixel_size, stereo_angle, units)
        lateral, after, cloud = change.lateral, change.after, deepcopy(self)
        vars(cloud).update(
            pixel_size=after.pixel_size, units=after.units, incidence=after.incidence
        )
        cloud.points = change.points(self.points)
        cloud.sigma *= (lateral, lateral, change.axial)
        cloud.radius *= lateral
        cloud.sigma_radius *= lateral
        cloud.outline *= (lateral**2, lateral, lateral, 1, 1)
        for name in ("depth_range", "depth_middle"):
            if cloud.info.get(name) is not None:
                cloud.info[name] = np.multiply(cloud.info[name], change.axial).tolist()
        if self._thickness is not None:
            thickness, error = self._thickness
            cloud._thickness = thickness * change.given, error * change.given
        note_rescaling(cloud, change)
        return cloud

    # Size of the slab --------------------------------------------------------------------------

    @property
    def thickness(self) -> float:
        """Thickness of the slab in which the centres lie, in :attr:`units`.

        As set by :meth:`set_thickness`, else from the error-corrected spread of the depths.
        """
        return self._slab()[0]

    @property
    def thickness_error(self) -> float:
        """1-sigma of :attr:`thickness`."""
        return self._slab()[1]

    def _slab(self) -> tuple[float, float]:
        if self._thickness is not None:
            return self._thickness
        return statistics.slab_thickness(self.points[:, 2], self.sigma[:, 2])

    def set_thickness(self, thickness: Length, error: Length = 0.0) -> ParticleCloud:
        """Set the thickness of the slab that holds the centres, and return this cloud.

        Give it as "50 nm" or as a quantity; a bare number is in :attr:`units`.

        Raises
        ------
        TypeError, ValueError
            If the thickness is not positive, the error negative, or either is not a finite number.
        """
        depth = statistics.slab_thickness(self.points[:, 2], self.sigma[:, 2])[0]
        thickness, error = as_foil_thickness(thickness, error, self.units)
        self._thickness = check_thickness(thickness, error, self.units, depth)
        return self

    @property
    def field(self) -> np.ndarray:
        """(2, 2): x and y, from and to, where all views show a whole particle, in :attr:`units`.

        The image minus a radius, and minus the parallax of the deepest particles.
        """
        if len(self.points) == 0 and self.image_shape is None:
            return np.zeros((2, 2))
        if self.image_shape is None:
            return np.stack([self.points[:, :2].min(axis=0), self.points[:, :2].max(axis=0)], 1)
        rows, columns = self.image_shape
        window = np.reshape(self.window or (0, columns - 1, 0, rows - 1), (2, 2))
        low, high = ((window + np.array([-0.5, 0.5])) * self.pixel_size).T
        middle, half = (low + high) / 2, (high - low) / 2
        if len(self.points):
            half -= float(np.median(self.radius))
            if len(self.incidence):
                depth = self.points[:, 2]
                depth = depth[statistics.of_the_slab(depth, self.sigma[:, 2])]
                deepest = float(np.quantile(np.abs(depth), 0.99))
                matrices, _ = projection_matrices(self.incidence, self.geometry)
                stretch, shift = np.abs(matrices[:, :, :2]), np.abs(matrices[:, :, 2]) * deepest
                left = half - shift  # of each view, for positions at depth 0
                for a, b in ((0, 1), (1, 0)):
                    seen = (left[:, a] - stretch[:, a, b] * half[b]) / stretch[:, a, a]
                    half[a] = min(half[a], seen.min())
        half = np.maximum(half, 5e-10)
        return np.column_stack([middle - half, middle + half])

    @property
    def inside(self) -> np.ndarray:
        """(N,) bool: particles in :attr:`field`."""
        low, high = self.field.T
        return ((self.points[:, :2] >= low) & (self.points[:, :2] <= high)).all(axis=1)

    @property
    def concentration(self) -> float:
        """Particles per volume: m^-3 where :attr:`units` is a length, else units^-3.

        Of the particles in :attr:`field`. NaN without a thickness.
        """
        return self._concentration()[0]

    @property
    def concentration_error(self) -> float:
        """1-sigma of :attr:`concentration`: counting, and the thickness."""
        return self._concentration()[1]

    def _concentration(self) -> tuple[float, float]:
        count = int(self.inside.sum())
        thickness, error = self._slab()
        volume = float(np.prod(np.diff(self.field, axis=1))) * thickness
        if not volume > 0:
            return float("nan"), float("nan")
        value = count / volume / METRES.get(self.units, 1.0) ** 3
        relative = np.hypot(1 / np.sqrt(max(count, 1)), error / thickness)
        return value, value * relative

    @property
    def concentration_units(self) -> str:
        """Unit of :attr:`concentration`."""
        return "m^-3" if self.units in METRES else f"{self.units}^-3"

    # Neighbours --------------------------------------------------------------------------------

    @property
    def diameter(self) -> float:
        """Median diameter, in :attr:`units`; NaN if there is no particle."""
        return 2 * float(np.median(self.radius)) if len(self.points) else float("nan")

    @property
    def nearest_neighbour_distances(self) -> np.ndarray:
        """(N,) distance of centres, in :attr:`units`."""
        return statistics.nearest_neighbours(self.points)[0]

    @property
    def _length_scale(self) -> float:
        """The diameter or, for particles without a size, the distance between neighbours."""
        if self.diameter > 0:
            return self.diameter
        return float(np.median(self.nearest_neighbour_distances)) if len(self) > 1 else 1.0

    def _contacts(self, contact: Length | None):
        # By default 1.3 diameters between the centres count as touching.
        reach = 2.6 * self.radius if contact is None else as_length(contact, "contact", self.units)
        if contact is not None and not reach > 0:
            raise ValueError(f"contact is a distance above 0 {self.units}; {contact!r} was given.")
        if contact is None and len(self.points) and not self.radius.any():
            raise ValueError("The particles have no radius: give the distance of contact.")
        return statistics.contacts(self.points, reach)

    def coordination_number(self, contact: Length | None = None) -> np.ndarray:
        """(N,) number of neighbours of each particle.

        Parameters
        ----------
        contact : length, optional
            Distance of centres up to which two particles are neighbours, in :attr:`units`. By
            default 1.3 times the mean of their diameters. The first minimum of g(r) is usual.
        """
        return np.diff(self._contacts(contact).indptr)

    def clusters(self, contact: Length | None = None) -> np.ndarray:
        """(N,) number of the cluster of each particle, the largest 0; see coordination_number."""
        return statistics.cluster_labels(self._contacts(contact))

    def chain_lengths(self, contact: Length | None = None) -> np.ndarray:
        """Particles along each cluster, the largest cluster first.

        See :func:`hyperspy_stereo.particles.statistics.chain_lengths`.
        """
        graph = self._contacts(contact)
        return statistics.chain_lengths(graph, statistics.cluster_labels(graph))

    def fractal_dimension(self, contact: Length | None = None) -> tuple[float, float]:
        """Mass-radius dimension of the clusters and its 1-sigma; NaN for too few clusters."""
        radius = self.diameter / 2 if len(self.points) else 0.0
        return statistics.fractal_dimension(self.points, self.clusters(contact), radius)

    def classes(self, n: int = 2, by: str = "shape") -> np.ndarray:
        """(N,) class of each particle, the most frequent 0.

        Parameters
        ----------
        n : int
            Number of classes.
        by : {"shape", "brightness"}
            "shape": rods, cubes, spheres, by their outlines, which
            ``detect_particles(method="outlines")`` and ``ParticleMap.from_masks`` keep.
            "brightness": materials, by the intensity over the diameter, as the beam sees more of a
            larger particle.

        Raises
        ------
        ValueError
            If there are fewer than ten particles per class, or they lack the features.

        Examples
        --------
        >>> points, size = np.random.default_rng(0).random((40, 3)), np.linspace(2, 4, 40)
        >>> gold = np.arange(40) < 15
        >>> cloud = ParticleCloud(points, size, intensity=size * np.where(gold, 3, 1))
        >>> bool((cloud.classes(2, by="brightness") == gold).all())
        True
        """
        if not 2 <= n <= len(self) // 10:
            raise ValueError(
                f"{n!r} classes of {len(self)} particles: give 2 or more, each with ten particles "
                "or more."
            )
        if by == "shape":
            _, length, width, _, circularity = self.outline.T
            if np.isnan(length).any():
                raise ValueError(
                    'These particles were assumed round: find them by detect_particles(method="'
                    'outlines") or ParticleMap.from_masks(), or classify by="brightness".'
                )
            features = np.column_stack([width / length, circularity])
        elif by == "brightness":
            if not (self.radius > 0).all() or not (self.intensity > 0).all():
                raise ValueError("The particles have no radius or intensity to classify them by.")
            features = np.log(self.intensity / self.radius)[:, None]
        else:
            raise ValueError(f'by must be "shape" or "brightness"; {by!r} was given.')
        return particle_classes(features, n)

    def mixing(self, classes: ArrayLike, neighbours: int = 4) -> Mixing:
        """How well two materials are mixed, from the :meth:`classes` of neighbours.

        See :func:`hyperspy_stereo.particles.classes.mixing`.
        """
        return mixing(self.points, classes, neighbours)

    def radial_distribution(
        self, bin_width: Length | None = None, r_max: Length | None = None, correction: str = "slab"
    ) -> RadialDistribution:
        """g(r) of the particles in the field of view.

        Parameters
        ----------
        bin_width, r_max : length, optional
            In :attr:`units`. By default a sixteenth of a diameter, and eight diameters or half of
            the field of view, whichever is less.
        correction : {"slab", "none"}
            "slab": shells count as far as they lie within the field of view and the slab.

        Raises
        ------
        ValueError
            If there are fewer than ten particles, or a length is out of range.
        """
        inside = self.inside
        sides = np.diff(self.field, axis=1).ravel()
        half = float(sides.min()) / 2
        usual = self._length_scale
        r_max = min(8 * usual, half) if r_max is None else as_length(r_max, "r_max", self.units)
        if bin_width is None:
            bin_width = min(usual / 16, r_max / 10)
        return radial_distribution(
            self.points[inside],
            (*sides, max(self.thickness, 1e-6 * half)),
            as_length(bin_width, "bin_width", self.units),
            r_max,
            correction,
            self.units,
            statistics.usual_sigma(self.sigma[inside, 2]),
            # Closer than this across the beam, one of a pair hides much of the other.
            0.5 * self.diameter if self.diameter > 0 else 0.0,
        )

    def spectra(self, spectrum_image: Any) -> Any:
        """The summed spectrum of each particle, from a spectrum image of the same area.

        An outlined particle is summed within the rounded rectangle or the ellipse that has its
        area, length, width and orientation, and any other within its radius.

        Parameters
        ----------
        spectrum_image : HyperSpy signal
            Two navigation axes with the coordinates of the axes of the images or the scan: it may
            be cropped or binned as they were, or otherwise.

        Returns
        -------
        signal
            Of the class of the spectrum image, so that exspy quantifies it; navigation axis =
            particle. ``metadata.Stereo.positions_summed`` says how many spectra are in each;
            the live time is multiplied by it, so that it is an array where particles differ.

        Raises
        ------
        ValueError
            If it is not a spectrum image, or only one of the two is calibrated.

        Examples
        --------
        >>> from hyperspy.signals import Signal1D
        >>> cloud = ParticleCloud([[2, 2, 0], [6, 5, 3]], radius=[1.5, 1.5])
        >>> cloud.spectra(Signal1D(np.ones((9, 9, 50)))).data[:, 0]
        array([9., 9.])
        """
        to_field = as_affine(self.info.get("to_field"))
        centres = self.pixel_size * apply_affine(to_field, self.points[:, :2] / self.pixel_size)
        outlines = self.outline.copy()
        angles = np.radians(outlines[:, OUTLINE.index("orientation")])
        x, y = to_field[:2, :2] @ [np.cos(angles), np.sin(angles)]
        outlines[:, OUTLINE.index("orientation")] = np.degrees(np.arctan2(y, x))
        return particle_spectra(centres, self.radius, self.units, spectrum_image, outlines)

    # Output ------------------------------------------------------------------------------------

    def to_dataframe(self, contact: Length | None = None) -> pd.DataFrame:
        """Table of the particles.

        Columns: x, y, z and their sigma, radius and its sigma, area (of the projection),
        intensity, significance, views_seen, ambiguous, nearest_neighbour, coordination, cluster;
        azimuth and inclination (degrees) of the direction to the nearest neighbour. Of outlined
        particles also length, width, orientation (degrees) and circularity. Of a scan, x and y are
        those in its rotated views, and scan_x and scan_y those in its images.
        """
        import pandas as pd

        distance, which = statistics.nearest_neighbours(self.points)
        to = self.points[which] - self.points if len(self.points) > 1 else self.points * np.nan
        graph = self._contacts(contact) if contact or self.radius.any() else None
        table = pd.DataFrame(self.points, columns=["x", "y", "z"])
        table[["sigma_x", "sigma_y", "sigma_z"]] = self.sigma
        table["radius"], table["sigma_radius"] = self.radius, self.sigma_radius
        table["area"] = np.pi * self.radius**2
        table["intensity"], table["significance"] = self.intensity, self.significance
        table["views_seen"], table["ambiguous"] = self.views_seen, self.ambiguous
        table["nearest_neighbour"] = distance
        # A bond has no sign: azimuths span half a circle, inclinations count from the image plane.
        table["azimuth"] = np.degrees(np.arctan2(to[:, 1], to[:, 0])) % 180
        table["inclination"] = np.degrees(np.arctan2(np.abs(to[:, 2]), np.hypot(*to[:, :2].T)))
        table["coordination"] = 0 if graph is None else np.diff(graph.indptr)
        table["cluster"] = -1 if graph is None else statistics.cluster_labels(graph)
        if np.isfinite(self.outline).any():
            table[list(OUTLINE)] = self.outline
        if self.view_geometry.is_rotated_scan:
            table[["scan_x", "scan_y"]] = self.view_geometry.upright(self.points[:, :2])
        table.attrs["units"] = self.units
        return table

    def reproject(self, incidence: ArrayLike) -> np.ndarray:
        """(N, 2) px of the particles in a view of some incidence (theta_x, theta_y), mrad."""
        if np.shape(incidence) != (2,):
            raise ValueError(f"Give one incidence (theta_x, theta_y), mrad; got {incidence!r}.")
        shape = self.image_shape or (1, 1)
        centre = ((shape[1] - 1) / 2, (shape[0] - 1) / 2)
        return project(self.points / self.pixel_size, incidence, self.geometry, centre)

    def save(self, path: str | Path, overwrite: bool = True) -> Path:
        """Write to ``.csv``, ``.vtp`` (ParaView) or ``.xyz``, which keeps only the positions.

        See :func:`hyperspy_stereo.particles.cloud_files.save_cloud`.
        """
        return save_cloud(self, path, overwrite)

    @classmethod
    @records_doubts("load")
    def load(cls, path: str | Path) -> ParticleCloud:
        """Read what :meth:`save` wrote."""
        return load_cloud(cls, path)

    def report(self, path: str | Path) -> Path:
        """Write one ``.html`` page with figures, tables, warnings, methods and what to cite."""
        from hyperspy_stereo.plotting.report.page import write_report

        return write_report(self, path)

    def plot(self, colour: str = "depth", backend: str = "ipyvolume", **kwargs: Any) -> Any:
        """Show the particles as balls of their radius in the slab.

        See :func:`hyperspy_stereo.plotting.particle_scene.plot_particles`.
        """
        from hyperspy_stereo.plotting import plot_particles

        return plot_particles(self, colour=colour, backend=backend, **kwargs)

    def plot_histogram(self, column: str = "radius", **kwargs: Any) -> Axes:
        """Histogram of one column of :meth:`to_dataframe`.

        See :func:`hyperspy_stereo.plotting.particle_charts.plot_particle_histogram`.
        """
        from hyperspy_stereo.plotting import plot_particle_histogram

        return plot_particle_histogram(self, column, **kwargs)

    def __len__(self) -> int:
        return len(self.points)

    def __repr__(self) -> str:
        return printable(cloud_text(self))

    def _repr_html_(self) -> str:
        return cloud_html(self)
