"""A 4D-STEM scan whose bright-field disc holds many views of the specimen."""

from __future__ import annotations

import os
import warnings
from collections.abc import Sequence
from functools import cache, partial, wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from hyperspy.signals import BaseSignal, LazySignal2D, Signal2D
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.lengths import Length
from hyperspy_stereo.lines.matching.limits import check_line_limits, read_measured_thickness
from hyperspy_stereo.lines.record.scan_summary import scan_overview
from hyperspy_stereo.lines.record.void_depths import widen_void_depths
from hyperspy_stereo.plotting.annotated import signal_cards
from hyperspy_stereo.runtime.arguments import number_array, real_number
from hyperspy_stereo.runtime.doubt_records import (
    add_doubts,
    doubts_of,
    name_subject,
    records_doubts,
    withdraw_doubts,
)
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt, watch_doubts
from hyperspy_stereo.runtime.kernel_cache import fill_in_background
from hyperspy_stereo.runtime.progress import announce, follow_dask, shows_progress, stages
from hyperspy_stereo.runtime.provenance import record_of, sources_of
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import microscope, scan_basis, scan_slices, scan_state
from hyperspy_stereo.scan.calibration.scan_basis import Basis
from hyperspy_stereo.scan.cleaning.camera import Camera
from hyperspy_stereo.scan.cleaning.stage import clean_scan
from hyperspy_stereo.scan.descan import mean_pattern
from hyperspy_stereo.scan.detectors import Layout, segment_masks
from hyperspy_stereo.scan.indexing.hints import checked_hints
from hyperspy_stereo.scan.kernels import sum_under
from hyperspy_stereo.scan.light_field import LAYOUT
from hyperspy_stereo.scan.regions import BestDetector, Regions, best_detector, find_regions
from hyperspy_stereo.signals.renewal import ancestry, renewing
from hyperspy_stereo.signals.renewal.stack_elements import restore_own_settings
from hyperspy_stereo.signals.saving import SafeSaving
from hyperspy_stereo.signals.steps import calibrating, light_field, projecting, reusing
from hyperspy_stereo.signals.steps.denoising import denoised_scan
from hyperspy_stereo.signals.steps.few_views.apertures import write_virtual_apertures
from hyperspy_stereo.signals.steps.few_views.whole_scan import link_to_scan
from hyperspy_stereo.signals.steps.overview import describe_scan
from hyperspy_stereo.signals.steps.refocusing import refocused
from hyperspy_stereo.signals.stereo_pair import StereoPair
from hyperspy_stereo.signals.time_series import for_each_frame
from hyperspy_stereo.signals.view_stack import reduced, shallow_copy

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.figure import Figure

    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.crystal.structure import Crystal
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.topology.results import ConditionRanking, NetworkTopology
    from hyperspy_stereo.widgets.inspector.inspector import Inspector
    from hyperspy_stereo.widgets.stereo_explorer import StereoExplorer


with warnings.catch_warnings(), announce("Importing pyxem"):
    # pyxem 0.21 asks HyperSpy 2.5 for a function by its old path; a user can do nothing about it.
    warnings.filterwarnings("ignore", "`_get_block_pattern` has moved")
    from pyxem.signals import ElectronDiffraction2D
    from pyxem.utils.calibration import Calibration

RECONSTRUCTION_STAGES = (
    "Reading the scan",
    "Finding band and rotation",
    "Summing the views",
    "Detecting the cores",
    "Tracing the lines",
)


@cache
def _start_compiling() -> None:
    fill_in_background("hyperspy_stereo.engines.light_field.first_kernels", sum_under)


class Diffraction4DStereo(SafeSaving, ElectronDiffraction2D):
    """A 4D-STEM scan with a convergent probe: two scan axes, two detector axes.

    Everything of pyxem's :class:`~pyxem.signals.ElectronDiffraction2D` works on it too. What the
    ``calibrate_`` methods find lies in ``metadata.Stereo`` and follows slicing, copying, saving.
    If the data or the settings change, an outdated calibration is measured again when it is needed.
    In all methods `show_progressbar` follows HyperSpy's preferences by default.

    Examples
    --------
    >>> from hyperspy_stereo.simulation import simulate_scan
    >>> s = Diffraction4DStereo(simulate_scan((6, 6), (32, 32)).stack).calibrate_disc(60)
    >>> s.virtual_stereo(direction=37.0, rotation=-18.0).n_views
    2
    """

    _signal_type = "Diffraction4D-Stereo"
    _alias_signal_types = ["diffraction4d_stereo", "Diffraction4DStereo"]  # noqa: RUF012
    __reduce__ = reduced
    __copy__ = shallow_copy

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.calibration = _Calibration(self)
        scan_state.complete(self)
        _start_compiling()

    def _repr_html_(self) -> str:
        return signal_cards.show_scan(self)

    def set_microscope_parameters(
        self,
        beam_energy: float | None = None,
        convergence_angle: float | None = None,
        step: Length | None = None,
        defocus_sign: int | None = None,
    ) -> Diffraction4DStereo:
        """Give the scan what its patterns cannot tell; all else is calibrated when it is needed.

        Values that are left out stay as they are.

        Parameters
        ----------
        beam_energy : float, optional
            In keV.
        convergence_angle : float, optional
            Semi-angle of the probe in mrad.
        step : length, optional
            Distance between two positions of the scan, in nm.
        defocus_sign : {-1, 1}, optional
            Whether the specimen lies mostly beyond (+1) or before (-1) the focus of the probe.

        Returns
        -------
        self

        Examples
        --------
        >>> s = Diffraction4DStereo(np.ones((4, 4, 16, 16)))
        >>> s = s.set_microscope_parameters(200, convergence_angle=45, step=3.5, defocus_sign=1)
        >>> s.axes_manager.navigation_axes[0].units
        'nm'
        """
        microscope.write_parameters(self, beam_energy, convergence_angle, step, defocus_sign)
        if defocus_sign is not None and self.metadata.has_item("Stereo.scan_rotation"):
            with watch_doubts(name_subject(self)) as doubts:
                self._calibrate_missing_angles(defocus_sign)
            add_doubts(self, "calibrate_rotation", doubts)
        return self

    @records_doubts("calibrate_like", replaces=True)
    def calibrate_like(
        self, earlier: Diffraction4DStereo, show_progressbar: bool | None = None
    ) -> Diffraction4DStereo:
        """Take the calibration of an earlier scan of the same settings, and check that it fits.

        Energy, convergence angle, step, rotation and flip are taken over, so that this scan may lie
        near the focus, or on its other side. Disc, descan and Kikuchi band are taken over where the
        mean pattern shows the same, and are otherwise measured. Detector defects and scan errors
        are sought as usual.

        Parameters
        ----------
        earlier : Diffraction4DStereo
            A scan that was calibrated or reconstructed, with the same aperture and camera length.
        show_progressbar : bool, optional

        Returns
        -------
        self

        Raises
        ------
        ValueError
            If the earlier scan is not calibrated, or has another disc, angle or energy.

        Warns
        -----
        CalibrationWarning
            If the parallax of this scan contradicts the rotation, which is then measured anew.

        Examples
        --------
        >>> lines = second.calibrate_like(first).reconstruct()  # doctest: +SKIP
        """
        scan_state.check_scan(self)
        with announce("Reading the scan", show_progressbar), follow_dask(show_progressbar):
            reusing.reuse_calibration(self, earlier)
        return self

    def calibrate_disc(
        self,
        convergence_angle: float | None = None,
        vacuum: BaseSignal | np.ndarray | None = None,
        descan: bool = True,
        show_progressbar: bool | None = None,
        *,
        clean: bool | None = None,
    ) -> Diffraction4DStereo:
        """Find the bright-field disc, the detector defects and the scan errors, in one pass.

        Bad pixels, spikes, a dark level, an elliptical disc, an uneven dose, flyback, serpentine
        order and the moiré of lattice fringes are corrected wherever the scan is read from now on;
        its data stay as they are.

        Parameters
        ----------
        convergence_angle : float, optional
            Semi-angle of the probe in mrad. By default
            ``metadata.Acquisition_instrument.TEM.convergence_angle``, or else what detector axes in
            mrad give the disc, with a warning.
        vacuum : signal or array of shape (H, W) or (..., H, W), optional
            Patterns without the specimen, taken with the same camera length. By default the
            disc is fitted to the mean pattern of the scan.
        descan : bool
            Also fit how the centre moves over the scan (a plane).
        show_progressbar : bool, optional
        clean : bool, optional
            False corrects no defects, and leaves out only the pixels that
            ``metadata.Stereo.dead_pixels`` names already. By default as in the last call, or True.

        Returns
        -------
        self
            With ``metadata.Stereo.Disc``: `centre` (x, y), `radius`, `edge_width` in px,
            `descan` (2 x 3), `pattern`. ``metadata.Stereo.Cleaning.notes`` says what is corrected.

        Raises
        ------
        ValueError
            If there is no scan, no angle, or no disc inside the frame.

        Warns
        -----
        UserWarning
            Of what cannot be corrected: saturation, a hidden disc, a wrong shape of the scan.

        Notes
        -----
        A spike is a value above three times the brightest part of the patterns. A disc counts as
        elliptical from 4 %. Vacuum, and defects of dose and order, are sought in scans of at least
        16 × 16 positions. Vacuum goes unnoticed in patterns that are cropped to the disc, and so
        does a row length that is wrong by one. Serpentine scans are taken to begin forwards.

        Lattice fringes are removed from a contrast of 1.5 %, in scans of at least 24 × 24 positions
        with a Kikuchi band. Below a step of 0.25 nm they are an image of the lattice, and stay: set
        the step of such a scan first. Stripes that the specimen could give stay, with a warning.

        Examples
        --------
        >>> pattern = 100.0 * (np.hypot(*np.indices((32, 32)) - 15.5) < 10)
        >>> round(Diffraction4DStereo(pattern).calibrate_disc(60).metadata.Stereo.Disc.radius)
        10
        """
        scan_state.check_scan(self, dimensions=(0, 1, 2))
        if convergence_angle is None:
            microscope.refuse_unknown_angle(self)
            convergence_angle = self.metadata.get_item(scan_state.CONVERGENCE_ANGLE)
        angle = (
            None if convergence_angle is None else microscope.check_semi_angle(convergence_angle)
        )
        frames = None if vacuum is None else _vacuum(vacuum, self.data.shape[-2:])
        dead = scan_state.dead_pixels(self)
        clean = scan_state.cleaning(self).enabled if clean is None else bool(clean)
        step_nm = scan_state.stated_step_nm(self)
        vacuum_files = sources_of(vacuum) if isinstance(vacuum, BaseSignal) else []
        fitted_to = None if vacuum is None else ", ".join(vacuum_files) or "an array"
        clock = announce("Finding the disc", show_progressbar)
        with watch_doubts(name_subject(self)) as doubts:
            doubts += doubts_of(vacuum)
            with clock, follow_dask(show_progressbar):
                scan = clean_scan(self.data, frames, dead, descan, clean, step_nm)
            angle = angle or microscope.read_angle_from_axes(self, scan.disc.radius)
            renewing.adopt_disc(self, scan, angle, fitted_to, doubts, show_progressbar)
            self._calibrate_along_band(show_progressbar)
        return self

    def calibrate_kikuchi(
        self,
        azimuth: float | None = None,
        g: Sequence[float] | None = None,
        show_progressbar: bool | None = None,
    ) -> Diffraction4DStereo:
        """Find the Kikuchi line: the direction in the disc along which contrast is constant.

        Parameters
        ----------
        azimuth : float, optional
            Direction of the line in degrees in detector axes (x right, y down), if known.
        g : (float, float), optional
            The diffraction vector in detector axes, any length: the line is perpendicular to it.
            With neither given, the direction is found from the data.
        show_progressbar : bool, optional

        Returns
        -------
        self
            With ``metadata.Stereo.kikuchi_azimuth`` (degrees, 0 to 180) and `kikuchi_offset` (px
            from the disc's centre along the line's normal), and `kikuchi_edges` (px) where the
            mean pattern shows both edges of the band. If the disc is calibrated, also
            `kikuchi_slit_offset` and `kikuchi_slit_axes` (px) of the slit that shows lines best.

        Raises
        ------
        ValueError
            If both are given, or the data show no band.

        Examples
        --------
        >>> s = Diffraction4DStereo(np.ones((4, 4, 16, 16))).calibrate_kikuchi(g=(0, 1))
        >>> s.metadata.Stereo.kikuchi_azimuth
        0.0
        """
        scan_state.check_scan(self)
        renewing.renew(self, show_progressbar)
        if azimuth is not None and g is not None:
            raise ValueError("give the azimuth of the Kikuchi line or g, not both.")
        if g is not None:
            vector = number_array(g, "g")
            if vector.shape != (2,) or not np.isfinite(vector).all() or not vector.any():
                raise ValueError(f"g must be two numbers (gx, gy) in detector axes, got {g!r}.")
            azimuth = float(np.rad2deg(np.arctan2(vector[1], vector[0]))) + 90
        old_azimuth = self.metadata.get_item("Stereo.kikuchi_azimuth")
        with watch_doubts(name_subject(self)) as doubts:
            if azimuth is None:
                with announce("Finding the Kikuchi line", show_progressbar):
                    azimuth, band = calibrating.find_kikuchi(self, show_progressbar)
            else:
                azimuth = real_number(azimuth, "azimuth", "degrees")
                azimuth, band = calibrating.in_round_disc(self, azimuth), {"w0": 0.0}
            calibrating.write_kikuchi(self, azimuth, band)
            self._calibrate_along_band(show_progressbar)
        add_doubts(self, "calibrate_kikuchi", doubts, replaces=True)
        renewing.follow_band(self, old_azimuth, show_progressbar)
        return self

    def _calibrate_along_band(self, show_progressbar: bool | None) -> None:
        """Locate the band and the slit that shows lines best, once disc and line are known."""
        stereo = self.metadata.Stereo
        is_scan = self.axes_manager.navigation_dimension == 2
        if is_scan and stereo.has_item("Disc") and stereo.has_item("kikuchi_azimuth"):
            calibrating.locate_band(self)
            line = calibrating.line_of_detectors(self, "auto", show_progressbar)
            slit = calibrating.clear_slit(self, line, show_progressbar)
            stereo.kikuchi_slit_offset, stereo.kikuchi_slit_axes = slit.offset, list(slit.semi_axes)

    @records_doubts("calibrate_rotation", replaces=True)
    def calibrate_rotation(
        self,
        rotation: float | None = None,
        scan_flip: bool | None = None,
        defocus_sign: int | None = None,
        show_progressbar: bool | None = None,
    ) -> Diffraction4DStereo:
        """Find the rotation between scan and detector from the parallax in the data.

        It is measured along the Kikuchi band, and the flip across the band, where contamination or
        lines show it. A specimen without a band, such as a calibration specimen, shows both in the
        whole disc. Near the focus, the contrast of the dislocations tells the rotation too, and
        mostly the mirror image. What is given is checked against the data.

        Parameters
        ----------
        rotation : float, optional
            In degrees, where it is known, for example from a calibration specimen: direction in
            the scan = R(rotation) direction in the detector. By default measured.
        scan_flip : bool, optional
            Whether the detector's y axis is mirrored against the scan's. By default as it was given
            earlier, or measured, or else taken as False. A wrong flip reverses the sign of every
            Burgers vector.
        defocus_sign : {-1, 1}, optional
            Whether the specimen lies mostly below (+1) or above (-1) the focus plane. Parallax
            cannot tell a rotation from that plus 180 degrees; without it, the rotation of a
            defocused scan lies in (-90, 90].
        show_progressbar : bool, optional

        Returns
        -------
        self
            With ``metadata.Stereo.scan_rotation``, `scan_rotation_sigma` (degrees), `scan_flip`,
            `scan_flip_source` ("given", "measured" or "assumed") and `defocus` (median depth of the
            lines from focus, in the scan's unit).

        Raises
        ------
        ValueError
            If the convergence angle is not known, or the views show neither parallax nor lines.

        Warns
        -----
        UserWarning
            If the depth may be mirrored, or the sigma of the rotation exceeds 3.5°; where the lines
            have told the rotation, from 20°. If a given rotation, which is always kept, differs
            from the data by more than both 12° and three sigma.

        Notes
        -----
        The lines are asked from a sigma of 5°, or of 8° if the scan is clearly defocused to the
        given side. A scan beyond 128 × 128 positions is measured where its contrast is highest.

        Examples
        --------
        >>> from hyperspy_stereo.simulation import simulate_scan
        >>> s = Diffraction4DStereo(simulate_scan((6, 6), (32, 32)).stack).calibrate_disc(60)
        >>> s.calibrate_rotation(rotation=-18).metadata.Stereo.scan_rotation
        -18.0
        """
        scan_state.check_scan(self)
        self._require_disc(show_progressbar)
        if scan_flip is not None and not isinstance(scan_flip, bool | np.bool_):
            raise TypeError(f"scan_flip must be True or False, got {scan_flip!r}.")
        source = scan_state.flip_source(self) if scan_flip is None else "given"
        flip = bool(self.metadata.get_item("Stereo.scan_flip") if scan_flip is None else scan_flip)
        defocus_sign = microscope.follow_defocus_sign(self, defocus_sign)
        if rotation is not None:
            angle, sigma, method = real_number(rotation, "rotation", "degrees"), None, None
            defocus, shown_flip = calibrating.check_rotation(self, angle, flip, show_progressbar)
        else:
            with announce("Finding the rotation", show_progressbar):
                measured = calibrating.measure_rotation(self, flip, defocus_sign, show_progressbar)
            angle, sigma, defocus, shown_flip, method = measured
            if shown_flip is not None and shown_flip != flip:
                if source == "given":
                    report_doubt(
                        f"scan_flip is given as {flip}, but the views add up only with "
                        f"{shown_flip}, which is taken.",
                        CalibrationWarning,
                    )
                flip, source = shown_flip, "measured"
        if source == "assumed" and shown_flip == flip:
            source = "measured"
        scan_state.write(self, scan_rotation=angle, scan_rotation_sigma=sigma)
        scan_state.write(self, scan_rotation_by=method, scan_flip=flip, scan_flip_source=source)
        scan_state.write_defocus(self, defocus)
        calibrating.warn_of_other_sign(self, defocus_sign if sigma is None else None)
        return self

    def calibrate_crystal(
        self,
        crystal: str | os.PathLike | Crystal,
        g: Sequence[int] | None = None,
        zone_axis: Sequence[float] | None = None,
    ) -> Diffraction4DStereo:
        """Find the orientation of the crystal from the Bragg lines in the mean pattern.

        Lines then have directions and planes in Miller indices, and :meth:`refine` needs no
        orientation. The fit also checks the convergence angle. It uses the patterns that
        :meth:`calibrate_disc` has kept, and the beam energy in keV from
        ``metadata.Acquisition_instrument.TEM.beam_energy``.

        In a bent foil the Bragg lines are followed over the scan, and the result is the mean
        orientation. If the edges of the Kikuchi band were mistaken by more than 3 mrad, the crystal
        corrects them. In a thin wedge with few Bragg lines, the angle is not checked.

        Parameters
        ----------
        crystal : str, path or Crystal
            Name of a built-in crystal, such as "Ni", or a ``.cif`` file.
        g : (h, k, l) or (h, k, i, l), optional
            Reflection of the Kikuchi band, as you would name it; signs do not matter.
        zone_axis : (u, v, w) or (U, V, T, W), optional
            Zone axis from which you tilted by up to 15 degrees; signs do not matter. Both hints
            exclude orientations that look alike, and choose the indices of the result.

        Returns
        -------
        self
            With :attr:`foil_orientation`, and the figures of the fit in
            ``metadata.Stereo.Crystal``. :meth:`plot_calibration` shows it.

        Raises
        ------
        ValueError
            If the convergence angle or the beam energy is not known, there is no Kikuchi band, or
            no orientation of this crystal explains the pattern.

        Warns
        -----
        CalibrationWarning
            If another orientation fits nearly as well, another lattice fits better, or the pattern
            contradicts the hints, or the convergence angle by more than 7 %.

        Examples
        --------
        >>> s.calibrate_disc(60).calibrate_crystal("Ni").foil_orientation  # doctest: +SKIP
        """
        from hyperspy_stereo.crystal.structure import crystal as look_up
        from hyperspy_stereo.signals.steps.crystal import indexing

        scan_state.check_scan(self, dimensions=(0, 1, 2))
        material = look_up(Path(crystal) if isinstance(crystal, os.PathLike) else crystal)
        hints = checked_hints(material, g, zone_axis)
        scan_state.beam_energy(self)  # fails before the scan is read
        if not self.metadata.has_item(scan_state.DISC):
            self.calibrate_disc()
        renewing.renew_crystal(self, is_replaced=True)
        indexing.calibrate_crystal(self, material, hints)
        return self

    @property
    def foil_orientation(self) -> FoilOrientation:
        """How the crystal of :meth:`calibrate_crystal` lies in the scan.

        It follows later changes of the scan rotation, which is measured first if it is not known.
        Without a calibrated crystal it raises a ValueError.
        """
        from hyperspy_stereo.signals.steps.crystal import orienting

        foil = self._calibrated_orientation()
        orienting.warn_of_unknown_flip(self)
        return foil

    def _calibrated_orientation(self) -> FoilOrientation:
        from hyperspy_stereo.signals.steps.crystal import orienting

        if self.metadata.has_item(scan_state.CRYSTAL):
            renewing.renew_crystal(self)
        if not self.metadata.has_item(scan_state.CRYSTAL):
            raise ValueError(
                'The crystal of this scan is not calibrated: call s.calibrate_crystal("Ni") first, '
                "with the name or the .cif file of your crystal."
            )
        if not self.metadata.has_item("Stereo.scan_rotation"):
            self.calibrate_rotation()
        return orienting.calibrated_foil(self, *projecting.scan_rotation(self, None))

    def plot_calibration(self) -> Figure:
        """Show the mean pattern with disc and band, the bright-field image, and the Bragg lines.

        The last row needs :meth:`calibrate_crystal`, and the band :meth:`calibrate_kikuchi` or
        :meth:`reconstruct`.

        Returns
        -------
        matplotlib.figure.Figure

        Raises
        ------
        ValueError
            If neither the disc nor the convergence angle is known.

        Examples
        --------
        >>> from hyperspy_stereo.simulation import simulate_scan
        >>> s = Diffraction4DStereo(simulate_scan((6, 6), (32, 32)).stack).calibrate_disc(60)
        >>> s.plot_calibration().axes[0].get_title()
        'mean pattern'
        """
        from hyperspy_stereo.plotting.report.calibration_chart import calibration_figure
        from hyperspy_stereo.signals.steps.crystal import orienting

        scan_state.check_scan(self)
        if not self.metadata.has_item("Stereo.Cleaning.bright_field"):
            self.calibrate_disc()
        renewing.renew_crystal(self)
        stereo, indexed = self.metadata.Stereo, None
        if stereo.has_item("Crystal"):
            angles = projecting.scan_rotation(self, stereo.get_item("scan_rotation", default=0.0))
            indexed = orienting.indexed_pattern(self, *angles)
        overview = scan_overview(self, stereo.Disc, stereo)
        assert overview is not None  # the disc is calibrated
        return calibration_figure(overview, indexed)

    def _require_disc(self, show_progressbar: bool | None) -> None:
        """Calibrate the disc if it is not yet, and otherwise renew what has become untrue."""
        if self.metadata.has_item(scan_state.DISC):
            renewing.renew(self, show_progressbar)
        else:
            self.calibrate_disc(show_progressbar=show_progressbar)

    @records_doubts("refocus")
    def refocus(
        self,
        depths: ArrayLike | None = None,
        upsample: int = 1,
        rows: bool = False,
        show_progressbar: bool | None = None,
    ) -> Signal2D:
        """Shift the images of all parts of the disc by their parallax, and add them.

        This is tilt-corrected bright field: a scan that was recorded out of focus gives a sharp
        image with all the electrons of the disc. Spherical aberration and astigmatism are measured
        from the parallax, and corrected; with a Kikuchi band, only the first.

        Parameters
        ----------
        depths : float or sequence of float, optional
            Where to focus, counted from the focus of the probe in the unit of the scan. By default
            where the image is sharpest. A sequence gives a stack to slide through.
        upsample : int
            Pixels of the image for each step of the scan, 1 to 8. Views that are shifted by a pixel
            or more sample between the positions, and so resolve finer detail than the scan.
        rows : bool
            Give an image for each row of the disc along the Kikuchi band, and not their sum. Rows
            differ in the excitation error, and show dislocations with more contrast.
        show_progressbar : bool, optional

        Returns
        -------
        Micrograph or Signal2D
            One image or a stack, of counts in the frame of the scan. ``metadata.Stereo.Refocus``
            has the `depth`, and the `row_incidence` across the band in mrad.
            ``metadata.Stereo.Lens`` has the aberrations that were corrected.

        Raises
        ------
        ValueError
            If the convergence angle is not known, or the rotation is not calibrated and either
            `depths` are given or the scan shows no parallax.

        Examples
        --------
        >>> from hyperspy_stereo.simulation import simulate_scan
        >>> s = Diffraction4DStereo(simulate_scan((20, 20), (32, 32)).stack).calibrate_disc(60)
        >>> s.calibrate_rotation(-18).refocus(depths=[-20, 0, 20], upsample=2).data.shape
        (3, 40, 40)
        """
        scan_state.check_scan(self)
        self._require_disc(show_progressbar)
        return refocused(self, depths, upsample, rows, show_progressbar)

    def reconstruct(
        self,
        convergence_angle: float | None = None,
        defocus_sign: int | None = None,
        min_confidence: float = 0.5,
        min_length: Length | None = None,
        foil_thickness: Length | None = None,
        show_progressbar: bool | None = None,
        *,
        thickness: Any = None,
        thickness_error: Length = 0.0,
        device: str | None = None,
        weights: str | os.PathLike | None = None,
    ) -> DislocationNetwork:
        """Find the dislocations of the scan in 3D, from all views along the Kikuchi band at once.

        Disc, Kikuchi band and scan rotation are calibrated first where they are not yet, and stay
        in the metadata. The rest is what
        ``virtual_stereo().detect_dislocations().reconstruct()`` does step by step.

        Parameters
        ----------
        convergence_angle : float, optional
            Semi-angle of the probe in mrad; needed unless it is in the metadata.
        defocus_sign : {-1, 1}, optional
            Whether the specimen lies mostly beyond (+1) or before (-1) the focus of the probe.
            Without it, or a calibrated rotation, the depth may be mirrored, with a warning. Leave
            it out for a scan that is focused on the foil.
        min_confidence : float
            Least mean probability of a core along a line.
        min_length : length, optional
            Shortest line as seen in the image, in the unit of the scan; by default 6 px.
        foil_thickness : length, optional
            Thickness for the density and for the slab of :meth:`refine`, as by
            ``set_foil_thickness``. Unlike `thickness`, it leaves the depths as the scan shows them.
        show_progressbar : bool, optional
        thickness, thickness_error : length, optional
            Measured mean thickness along the beam, such as "150 nm", and its 1-sigma; or the result
            of ``fit_thickness``. In a foil that is tilted by an angle, it is the distance of the
            surfaces over the cosine. It sets the scale of the depths, and serves like
            `foil_thickness`. With an error, the scale that the scan shows counts too.
        device : str, optional
            Where the U-Net runs, such as "cpu" or "cuda:1". By default on a CUDA card if PyTorch
            finds one.
        weights : str or path, optional
            Name of shipped weights of the U-Net, or a ``.safetensors`` file of your own.

        Returns
        -------
        DislocationNetwork
            Cores of the lines with sigma and confidence; depths are counted from the focus. Its
            summary says how much of it is estimated to be right. A time series of scans, with a
            third navigation axis, gives a `TimeSeries` of them; with an active ``dask.distributed``
            client, each scan is a job on its cluster.

        Raises
        ------
        ValueError
            If the convergence angle is not known, there is no disc, or there are lines but no
            Kikuchi band.

        Warns
        -----
        UserWarning
            If a calibration is unsure, the scan is unlike those that the network knows, it
            contradicts `thickness`, or the result is estimated to be poor. A scan without a
            Kikuchi band gives no lines, and says so.

        Examples
        --------
        >>> from hyperspy_stereo.simulation import simulate_scan
        >>> s = Diffraction4DStereo(simulate_scan((64, 64), (32, 32), n_lines=4).stack)
        >>> s.reconstruct(convergence_angle=60, defocus_sign=1).n_lines > 0
        True
        """
        given_options = {"device": device, "weights": weights}
        options: dict[str, Any] = {k: v for k, v in given_options.items() if v is not None}
        if self.axes_manager.navigation_dimension == 3:
            given = convergence_angle, defocus_sign, min_confidence, min_length, foil_thickness
            options |= {"thickness": thickness, "thickness_error": thickness_error}
            series: Any = for_each_frame(
                self, lambda scan: scan.reconstruct(*given, False, **options), show_progressbar
            )
            return series
        scan_state.check_scan(self)
        units = self.axes_manager.navigation_axes[0].units
        limits = min_confidence, min_length, foil_thickness
        confidence, min_length = check_line_limits(*limits, units)
        measured = read_measured_thickness(thickness, thickness_error, foil_thickness, units)
        defocus_sign = microscope.follow_defocus_sign(self, defocus_sign)
        known = self.metadata.get_item
        is_new = not self.metadata.has_item(scan_state.DISC)
        if convergence_angle is None:
            microscope.refuse_unknown_angle(self, defocus_sign)
        other_angle = convergence_angle not in (None, known(scan_state.CONVERGENCE_ANGLE))
        show = shows_progress(show_progressbar)
        with (
            watch_doubts(name_subject(self)) as doubts,
            one_blas_thread(),
            stages(RECONSTRUCTION_STAGES, "Reconstructed", show) as job,
        ):
            if other_angle or is_new:
                self.calibrate_disc(convergence_angle, show_progressbar=False)
            else:
                renewing.renew(self, False)
            if is_new:
                microscope.warn_of_unknown_step(self, defocus_sign)
            job.begin("Finding band and rotation")
            refusal = self._calibrate_missing_angles(defocus_sign)
            job.begin("Summing the views")
            # A foil without lines has little to calibrate by, and shows none at any angles.
            direction = 0.0 if known("Stereo.kikuchi_azimuth") is None else "auto"
            rotation = known("Stereo.scan_rotation", default=0.0)
            views = light_field.views_in_memory(self, direction, rotation)
            job.begin("Detecting the cores")
            cores, detection = light_field.detect_cores(views, options, False, self)
            job.begin("Tracing the lines")
            lines, settings = light_field.traced_network(
                views, cores, confidence, min_length, thickness=measured
            )
            if refusal is not None:
                lines = light_field.without_calibration(self, views, lines, refusal)
        describe_scan(views, lines)
        views.metadata.set_item("Stereo.Detection", detection)
        lines.provenance = record_of(views.metadata, settings, doubts)
        if measured is not None:
            lines.set_foil_thickness(*measured)
        widen_void_depths(lines)
        return lines if foil_thickness is None else lines.set_foil_thickness(foil_thickness)

    def topology_score(
        self,
        reference: DislocationNetwork | Sequence[ArrayLike] | None = None,
        *,
        tolerance: tuple[float, float] | None = None,
        show_progressbar: bool | None = None,
    ) -> NetworkTopology | ConditionRanking:
        """Say how well the lines reproduce, by reconstructing them again from half the recording.

        That is the outer half of the disc of a scan, and else half of the electrons. Lines of scans
        and segments count as far as their `sigma` puts them at their depth. A wrong calibration
        goes unseen, so use the score to compare conditions, and not as a measure of accuracy.

        Parameters
        ----------
        reference : DislocationNetwork or list of array-like of shape (n, 3), optional
            If it is given, the whole is reconstructed and compared with these lines instead.
        tolerance : (float, float), optional
            Distances in the image and in depth within which two lines are the same, in the unit of
            the images. By default 3 px, and 12 % of the extent of the lines in depth.
        show_progressbar : bool, optional
            By default HyperSpy's preference.

        Returns
        -------
        NetworkTopology, or ConditionRanking for scans along a third navigation axis
            Its `similarity` is 1 if the half gives the same sure lines, connected alike.

        Examples
        --------
        >>> from hyperspy_stereo.simulation import simulate_scan
        >>> s = Diffraction4DStereo(simulate_scan((64, 64), (32, 32), n_lines=4).stack)
        >>> score = s.calibrate_disc(60).topology_score()
        >>> score.similarity > score.chance
        True
        """
        from hyperspy_stereo.signals.steps.scoring.reproducing import score_scan

        return score_scan(self, reference, tolerance, show_progressbar)

    def refine(
        self,
        lines: DislocationNetwork,
        foil: FoilOrientation | None = None,
        show_progressbar: bool | None = None,
    ) -> DislocationNetwork:
        """Fit the dynamical contrast of lines to the scan, to test them and find Burgers vectors.

        Depths and positions are fitted together with the exit surface and the bending of the foil.
        Lines keep their numbers and their sense. They are neither joined nor added, but cut where
        their depth or g·b jumps; a piece that is cut off one is added at the end.
        The beam energy in keV is read from ``metadata.Acquisition_instrument.TEM.beam_energy``.
        Band, rotation and weights are those that the lines were found with. Lines that come from
        this very fit are returned as they are.

        Parameters
        ----------
        lines : DislocationNetwork
            Lines of this scan, as :meth:`reconstruct` returns them. A thickness that you have
            given them, as by ``lines.set_foil_thickness()``, sets the slab of the fit.
        foil : FoilOrientation, optional
            By default that of :meth:`calibrate_crystal`. One that is given is checked against the
            mean pattern, and replaced with a warning if that surely contradicts it.
        show_progressbar : bool, optional

        Returns
        -------
        DislocationNetwork
            In the frame of `lines`. Its ``match`` has the measured and the simulated images and the
            fraction `explained`. ``burgers`` and ``line_table()`` give the signed vectors and g·b,
            FS/RH along the points, and NaN where they are unsure. If the flip of the detector or
            the side of the focus is unknown, the table gives only ±b and `abs_g_dot_b`.

        Raises
        ------
        ValueError
            If the crystal, the beam energy or the scan step is not known, there is no Kikuchi band,
            or g is far from the normal of the band; or if the scan has another rotation or
            convergence angle than the lines were found with.

        Warns
        -----
        UserWarning
            If the lines explain less than 25 % of the contrast, the depths are mirrored, the band
            does not suit g, or it is not known whether the detector is mirrored.

        Examples
        --------
        >>> lines = s.reconstruct(60, defocus_sign=1)  # doctest: +SKIP
        >>> s.calibrate_crystal("Ni").refine(lines).match.plot()  # doctest: +SKIP
        """
        from hyperspy_stereo.lines.record.signs import withhold_doubted_signs
        from hyperspy_stereo.signals.steps.reading import ScanReading
        from hyperspy_stereo.signals.steps.refining import (
            STAGES,
            check_inputs,
            refined_network,
            withhold_vectors,
        )

        scan_state.check_scan(self)
        show = shows_progress(show_progressbar)
        with watch_doubts(name_subject(self)) as doubts, stages(STAGES, "Refined", show) as job:
            check_inputs(self, lines)
            is_angle_recorded = lines.metadata.has_item(scan_state.DISC)
            if not self.metadata.has_item(scan_state.DISC) and not is_angle_recorded:
                self.calibrate_disc(show_progressbar=False)
            reading = ScanReading.of(self, lines, False)
            of_scan = doubts_of(self)  # only now that the outdated ones are gone
            refined = refined_network(reading, lines, foil, job)
        withhold_vectors(refined, self, [*(of_scan if foil is None else []), *doubts])
        widen_void_depths(add_doubts(refined, "refine", [*of_scan, *doubts]))
        withhold_doubted_signs(refined)
        return refined

    def next_reflections(
        self,
        lines: DislocationNetwork | None = None,
        max_tilt: float = 30.0,
        *,
        defocus_sign: int | None = None,
        holder_axis: float | tuple[float, float] | None = None,
        holder_angles: tuple[float, float] | None = None,
    ) -> pd.DataFrame:
        """Name the reflections to record next, for ``reconstruct_series``, the best first.

        It needs :meth:`calibrate_crystal`. Within one zone g·b cannot tell vectors apart that
        differ by the zone axis, so that the best reflection is often not the nearest.

        Parameters
        ----------
        lines : DislocationNetwork, optional
            The result of :meth:`refine`, for the lines of this very area. By default equivalent
            vectors are taken as equally frequent.
        max_tilt : float
            Largest tilt from this orientation, in degrees.
        defocus_sign : {-1, 1}, optional
            As in :meth:`reconstruct`, unless it was given before. It decides the direction of every
            tilt, and is not guessed: without it, `tilt_x` and `tilt_y` are NaN.
        holder_axis : float or (float, float), optional
            Direction in this scan, in degrees from x (right) towards y (down), about which a
            growing α turns right-handed. The axis of β is 90° further on; if your holder counts β
            the other way, give the directions of both axes, such as ``(30, -60)``.
        holder_angles : (float, float), optional
            α and β of the holder during this scan, in degrees.

        Returns
        -------
        pandas.DataFrame
            `g`; the least `tilt` in degrees to a part of its Kikuchi band that no other strong band
            crosses, which is `tilt_x` and `tilt_y` right-handed about x (right) and y (down) of
            this scan; the fraction of all lines, seen or not, that would be `decided` if each g·b
            were read without error; the best reflection to record `then`, and the fraction that is
            `decided_by_both`. With a holder, `alpha` and `beta` are the angles to set.

        Raises
        ------
        ValueError
            If the crystal is not calibrated, no strong reflection is within reach, or the angles of
            a holder are asked for and the side of the focus is not known.

        Examples
        --------
        >>> s.calibrate_crystal("Ni").next_reflections(defocus_sign=1)  # doctest: +SKIP
        """
        from hyperspy_stereo.engines.multiview.notes.holder import Holder
        from hyperspy_stereo.signals.steps.tilt_planning import next_reflections

        limit = real_number(max_tilt, "max_tilt", "degrees")
        holder = Holder.checked(holder_axis, holder_angles)
        return next_reflections(self, lines, limit, defocus_sign, holder)

    def inspect(
        self,
        lines: DislocationNetwork | None = None,
        path: str | Path | None = None,
        foil: FoilOrientation | None = None,
        show_progressbar: bool | None = None,
    ) -> Inspector:
        """See the lines on the refocused image, in a section and in 3D, and correct them.

        Parameters
        ----------
        lines : DislocationNetwork, optional
            Lines of this scan, traced or refined; by default those of :meth:`reconstruct`. Those of
            a series are shown too, but only their own ``inspect(scans)`` can refine them.
        path : str or Path, optional
            A ``.json`` file that receives each correction; those in it are repeated first.
        foil : FoilOrientation, optional
            For the button that refines, as in :meth:`refine`.
        show_progressbar : bool, optional

        Returns
        -------
        Inspector
            Shown at the end of a cell. Its `lines` are the result, and its `code` repeats it.

        Raises
        ------
        ValueError
            If the lines are not those of this scan, or it is not calibrated.

        Examples
        --------
        >>> lines = s.inspect(s.reconstruct(60, 1), "edits.json").lines  # doctest: +SKIP
        """
        from hyperspy_stereo.widgets.inspector.inspector import Inspector

        scan_state.check_scan(self)
        return Inspector(self, lines, path, foil, show_progressbar)

    def gui(self) -> Inspector:
        """Reconstruct the lines and inspect them, as :meth:`inspect` does without arguments."""
        return self.inspect()

    def plot(self, *args: Any, **kwargs: Any) -> None:
        """Show the scan, as HyperSpy's ``Signal2D.plot`` does.

        In a notebook with still pictures, and without arguments, this is the mean pattern with disc
        and Kikuchi band beside the refocused image. It needs no calibration, and writes none.
        After ``%matplotlib widget``, or with any argument, it is HyperSpy's plot.
        """
        from hyperspy_stereo.signals.steps.showing.first_look import plot_scan

        plot_scan(self, partial(super().plot, *args, **kwargs), is_plain=not (args or kwargs))

    def _calibrate_missing_angles(self, defocus_sign: int | None) -> ValueError | None:
        """Find the band and the rotation where they are unknown; return why that failed."""
        known = self.metadata.get_item
        refusal = None
        if known("Stereo.kikuchi_azimuth") is None:
            try:
                calibrating.measure_kikuchi(self, False)
            except ValueError as no_band:
                refusal = no_band
        other_sign = (defocus_sign or 0) * known("Stereo.defocus", default=0.0) < 0
        is_given = known("Stereo.scan_rotation_sigma") is None
        if known("Stereo.scan_rotation") is None or (other_sign and not is_given):
            try:
                self.calibrate_rotation(None, None, defocus_sign, False)
            except ValueError as no_parallax:
                return no_parallax
        else:
            calibrating.warn_of_other_sign(self, defocus_sign)
            is_in_focus = known("Stereo.scan_rotation_by") == "lines" and not known(
                "Stereo.defocus"
            )
            if defocus_sign is not None and not is_in_focus:
                withdraw_doubts(self, "calibrate_rotation", DoubtCode.FOCUS_SIDE_UNKNOWN)
        return refusal

    @records_doubts("virtual_stereo")
    def virtual_stereo(
        self,
        layout: Layout | None = None,
        n_views: int | None = None,
        radius: float | None = None,
        shape: str = "auto",
        direction: str | float = "auto",
        positions: Sequence[Sequence[float]] | None = None,
        segments: int | tuple[int, int] | None = None,
        rotation: float | None = None,
        show_progressbar: bool | None = None,
        masks: np.ndarray | None = None,
    ) -> StereoPair:
        """See the specimen from several directions at once through virtual detectors.

        Disc, Kikuchi band and scan rotation are calibrated first where they are needed and not yet
        known, as by :meth:`reconstruct`.

        Parameters
        ----------
        layout : {"pair", "line", "band", "disc", "light field"}, optional
            By default the result has the two views of "pair", and keeps a reference to the scan.
            ``detect_dislocations()`` then uses all views of the scan, unless you change the pair or
            choose detectors with the arguments below.
            "pair": two detectors far apart along the Kikuchi line, where contrast is the same.
            "line": `n_views` along it. "band": small detectors in rows within 0.25 disc radii of
            it, whose lines must agree. "disc": the whole disc. "light field": up to 16 rows of 8
            views along the Kikuchi band, from which :meth:`reconstruct` finds most lines.
        n_views : int, optional
            Number of views of "line", or along the line for the others.
        radius : float, optional
            Radius of a detector in px. By default 0.3 of the disc for "pair" and "line".
        shape : {"auto", "circle", "slit"}
            A slit along the Kikuchi line keeps contrast that changes quickly across it; with a
            radius it has the area of that circle. "auto": circles, but for "pair" and "line"
            without radius and direction the slits that :meth:`calibrate_kikuchi` found best.
        direction : "auto" or float
            Azimuth of the line of detectors in degrees in detector axes; "auto" is the
            calibrated Kikuchi line, which is found from the data if it is not calibrated yet.
        positions : sequence of (x, y), optional
            Centres of the detectors in px, instead of a layout.
        segments : int or (int, int), optional
            Instead of a layout: 2, 4, 8, 12 or 16 segments, or (rings, segments in each ring).
        rotation : float, optional
            Scan rotation in degrees; 0.0 for none. By default the calibrated one.
        show_progressbar : bool, optional
        masks : array_like of shape (V, H, W) or (H, W), optional
            Detectors of your own instead of a layout: a weight for each detector pixel. A single
            one, such as ``best_detector(...).mask``, gives one image and needs no calibration.

        Returns
        -------
        StereoPair
            One view for each detector, rotated so that the parallax of the first and the last runs
            along rows; lazy if this scan is. Corners outside the scan are extrapolated.
            ``metadata.Stereo`` holds incidences, stereo angle, detectors and `view_transform`.

        Raises
        ------
        ValueError
            If the convergence angle is not known, the scan shows no rotation, or a detector misses
            the disc.

        Notes
        -----
        E. Oveisi et al., Scientific Reports 7 (2017) 10630, made tilt-less views with displaced
        detectors; here a pixelated detector gives any number of them from one exposure.

        Examples
        --------
        >>> from hyperspy_stereo.simulation import simulate_scan
        >>> s = Diffraction4DStereo(simulate_scan((6, 6), (32, 32)).stack).calibrate_disc(60)
        >>> s.virtual_stereo("line", n_views=5, direction=37.0, rotation=-18.0).n_views
        5
        """
        scan_state.check_scan(self)
        if masks is not None and np.ndim(masks) == 2:
            return projecting.single_image(self, np.asarray(masks))
        has_own_rotation = rotation is not None
        self._calibrate_for_views(has_own_rotation, show_progressbar)
        choices = (n_views, radius, positions, segments, masks)
        has_own_detectors = shape != "auto" or any(value is not None for value in choices)
        if layout == LAYOUT:
            if has_own_detectors:
                raise ValueError(
                    "The light field has detectors of its own: leave out n_views, radius, shape, "
                    "positions, segments and masks, or choose another layout."
                )
            views = projecting.light_field_views(self, direction, rotation, show_progressbar)
            ancestry.note_scan(views, self, has_own_rotation)
            return views
        axes, disc = projecting.image_axes(self), scan_state.read(self).disc
        rotation, flip = projecting.scan_rotation(self, rotation)
        if sum(own is not None for own in (positions, segments, masks)) > 1:
            raise ValueError("give one of positions, segments and masks, not several.")
        details: dict
        if masks is not None:
            masks, details, kikuchi = np.asarray(masks), {"shape": "masks"}, None
            if masks.ndim != 3 or len(masks) < 2 or masks.min() < 0:
                raise ValueError(
                    "masks are two or more detectors (V, H, W), weights of 0 or above, got an "
                    f"array of shape {masks.shape}."
                )
        elif segments is not None:
            masks = segment_masks(self.data.shape[2:], disc, segments)
            details, kikuchi = {"shape": "segment", "segments": segments}, None
        else:
            chosen = "pair" if layout is None else layout
            masks, details, kikuchi = projecting.round_detectors(
                self, chosen, n_views, radius, shape, direction, positions, show_progressbar
            )
        detectors = masks, details, kikuchi, rotation, flip
        views = projecting.virtual_views(self, *detectors, axes)
        write_virtual_apertures(views, self, details)
        if layout is None and direction == "auto" and not has_own_detectors:
            link_to_scan(views, self, rotation, detectors)
        ancestry.note_scan(views, self, has_own_rotation)
        return views

    def _calibrate_for_views(self, has_own_rotation: bool, show_progressbar: bool | None) -> None:
        """Calibrate what virtual views need, as `reconstruct` does."""
        projecting.image_axes(self)  # refuses wrong steps before the scan is read
        is_new = not self.metadata.has_item(scan_state.DISC)
        self._require_disc(show_progressbar)
        if is_new:
            microscope.warn_of_unknown_step(self, None)
        if has_own_rotation or self.metadata.has_item("Stereo.scan_rotation"):
            return
        with one_blas_thread(), announce("Finding band and rotation", show_progressbar):
            refusal = self._calibrate_missing_angles(
                self.metadata.get_item(scan_state.DEFOCUS_SIGN)
            )
        if not self.metadata.has_item("Stereo.scan_rotation"):
            raise ValueError(
                f"The rotation between scan and detector is not known. {refusal} Give it by "
                "calibrate_rotation(rotation=...), or as rotation=... in degrees (0.0 for none)."
            )

    def interactive_stereo(
        self,
        radius: float | None = None,
        direction: str | float = "auto",
        rotation: float | None = None,
        show_progressbar: bool | None = None,
    ) -> StereoExplorer:
        """Drag two detectors over the mean pattern and see the stereo pair follow.

        Parameters
        ----------
        radius : float, optional
            Initial radius of the detectors, px. By default they are as large as those of
            :meth:`virtual_stereo`, and lie as far from the Kikuchi line.
        direction, rotation, show_progressbar
            As in :meth:`virtual_stereo`, with the same errors. The detectors snap to the Kikuchi
            line, if one is given or found.

        Returns
        -------
        StereoExplorer
            Shown at the end of a cell. Its `pair` is the StereoPair on display, `code` the call
            of :meth:`virtual_stereo` that makes it, `set` moves the detectors without a mouse. Of
            a lazy scan a thumbnail follows the mouse; the whole one is computed on release.

        Examples
        --------
        >>> from hyperspy_stereo.simulation import simulate_scan
        >>> s = Diffraction4DStereo(simulate_scan((6, 6), (32, 32)).stack).calibrate_disc(60)
        >>> s.interactive_stereo(direction=37.0, rotation=-18.0).set(radius=3.0).pair.n_views
        2
        """
        from hyperspy_stereo.widgets.live_scan import explorer

        scan_state.check_scan(self)
        self._calibrate_for_views(rotation is not None, show_progressbar)
        return explorer(self, radius, direction, rotation, show_progressbar)

    def denoise(
        self, gain: float | None = None, show_progressbar: bool | None = None
    ) -> Diffraction4DStereo:
        """Estimate each pattern of a low-dose scan from its neighbours and from similar patterns.

        How much to average is learned from the scan itself, by predicting one part of its
        electrons from the others. A lazy scan gives a lazy one.

        Parameters
        ----------
        gain : float, optional
            Value that one electron adds to a pixel. By default it is 1, unless the noise shows
            another. A dark level is kept, and spikes are replaced.
        show_progressbar : bool, optional

        Returns
        -------
        Diffraction4DStereo
            float32, in the unit of this scan and with its calibration. It serves :meth:`regions`,
            indexing and profiles; call :meth:`reconstruct` on the recorded scan.

        Raises
        ------
        ValueError
            If the values are not counts and there is no `gain`, or the scan is denoised already.

        Warns
        -----
        ImageQualityWarning
            If there is no `gain` and the noise is not that of counts, or if the work is expected
            to take more than ten minutes.

        Examples
        --------
        >>> s = Diffraction4DStereo(np.random.default_rng(0).poisson(2.0, (12, 12, 16, 16)))
        >>> bool(s.denoise().data.std() < 0.2 * s.data.std())
        True
        """
        denoised = denoised_scan(self, gain, show_progressbar)
        scan_basis.mark_derived(self, denoised)
        return denoised

    def regions(self, number: int, show_progressbar: bool | None = None) -> Regions:
        """Divide the scan into regions whose patterns are alike, such as grains.

        Parameters
        ----------
        number : int
            Number of regions, from 2 to 20. Other values raise ValueError.
        show_progressbar : bool, optional

        Returns
        -------
        Regions
            ``regions[0]`` is where the largest lies, ``regions.plot()`` shows them.

        Examples
        --------
        >>> stack = np.random.default_rng(0).poisson(2.0, (12, 12, 16, 16))
        >>> stack[:, 6:, :, :8] *= 3
        >>> [int(region.sum()) for region in Diffraction4DStereo(stack).regions(2)]
        [72, 72]
        """
        scan_state.check_scan(self)
        with follow_dask(show_progressbar, delay=2.0):
            return find_regions(self.data, number)

    def best_detector(
        self, region: np.ndarray, other: np.ndarray, show_progressbar: bool | None = None
    ) -> BestDetector:
        """The virtual detector that tells two regions apart best, against counting noise.

        Parameters
        ----------
        region, other : (Ny, Nx) array of bool
            Such as two of :meth:`regions`; a ValueError if one is empty or not of the scan's shape.
        show_progressbar : bool, optional

        Returns
        -------
        BestDetector
            Its `mask` goes into :meth:`virtual_stereo`, :func:`hyperspy_stereo.scan.project` or
            pyxem's ``get_virtual_image``.

        Examples
        --------
        >>> stack, left = np.ones((12, 12, 16, 16)), np.indices((12, 12))[1] < 6
        >>> stack[left, :, :8] = 3
        >>> found = Diffraction4DStereo(stack).best_detector(left, ~left)
        >>> found.contrast_to_noise > found.ring
        True
        """
        scan_state.check_scan(self)
        areas = [np.asarray(where, bool) for where in (region, other)]
        if any(where.shape != self.data.shape[:2] or not where.any() for where in areas):
            raise ValueError(
                f"regions are arrays of bool of the scan's shape {self.data.shape[:2]} with some "
                f"positions in each; got {[(w.shape, int(w.sum())) for w in areas]}."
            )
        camera = Camera.of(self.data)
        with follow_dask(show_progressbar, delay=2.0):
            one, two = (camera.mean_electrons(self.data, where) for where in areas)
        disc = scan_state.read(self).disc if self.metadata.has_item("Stereo.Disc") else None
        height, width = one.shape
        centre = disc.centre if disc else ((width - 1) / 2, (height - 1) / 2)
        return best_detector(one, two, centre)

    def mean_pattern(self, show_progressbar: bool | None = None) -> np.ndarray:
        """Mean pattern over the scan, (H, W) float64, in one pass over the data.

        Examples
        --------
        >>> float(Diffraction4DStereo(np.full((3, 4, 16, 16), 7)).mean_pattern()[0, 0])
        7.0
        """
        with follow_dask(show_progressbar):
            return mean_pattern(self.data)

    def _slicer(self, slices, isNavigation=None, out=None):
        # The disc is kept in detector px and the descan in scan px: both move with a crop.
        result = super()._slicer(slices, isNavigation, out=out)
        taken = self._get_array_slices(slices, isNavigation)
        if out is not None:
            scan_slices.replace(self, out)
        scan_slices.carry(self, result if out is None else out, taken)
        if self.axes_manager.navigation_dimension == 3 and out is None:
            restore_own_settings(self, result, taken)
        return result

    def crop(self, axis, start=None, end=None, convert_units=False):
        """Crop in place as HyperSpy's ``BaseSignal.crop`` does; the calibration follows."""
        before, cut = self._deepcopy_with_new_data(self.data), self.axes_manager[axis]
        taken = [slice(None)] * self.data.ndim
        taken[cut.index_in_array] = slice(cut._get_index(start), cut._get_index(end))
        super().crop(axis, start, end, convert_units)
        scan_slices.carry(before, self, tuple(taken))

    def rebin(self, new_shape=None, scale=None, crop=True, dtype=None, out=None):
        """Bin pixels as HyperSpy's ``BaseSignal.rebin`` does; the calibration follows."""
        result = super().rebin(new_shape=new_shape, scale=scale, crop=crop, dtype=dtype, out=out)
        if out is not None:
            scan_slices.replace(self, out)
        scan_slices.carry_binned(self, result if out is None else out, crop)
        return result


class _Calibration(Calibration):
    """pyxem's calibration, whose table fails without the physical size of a pixel."""

    def _repr_html_(self) -> str | None:
        return None if self.physical_pixel_size is None else super()._repr_html_()


def _vacuum(vacuum, shape: tuple[int, int]):
    """Patterns without the specimen as an array (H, W) or (..., H, W)."""
    if isinstance(vacuum, BaseSignal):
        vacuum = vacuum.data
    elif not hasattr(vacuum, "ndim"):
        if not isinstance(vacuum, list | tuple):
            raise TypeError(
                f"vacuum must be a signal or an array, got {type(vacuum).__name__}; load a file "
                "first, for example hs.load('vacuum.mib')."
            )
        vacuum = np.asarray(vacuum)
    if vacuum.dtype.kind not in "buif":
        raise TypeError(f"vacuum has dtype {vacuum.dtype}; give patterns of real counts.")
    if vacuum.ndim < 2 or vacuum.shape[-2:] != shape:
        raise ValueError(
            f"vacuum patterns have shape {vacuum.shape[-2:]} but the scan's have {shape}: "
            "take them with the same detector and camera length."
        )
    return vacuum


def _forgetting(name: str, lost: Basis):
    """A method of the parent class after which the calibration does not hold any more."""
    inherited = getattr(ElectronDiffraction2D, name)

    @wraps(inherited)
    def method(self, *args, **kwargs):
        result = inherited(self, *args, **kwargs)
        changed = self if result is None else result
        scan_basis.forget(changed, Basis.DETECTOR | lost)
        scan_state.complete(changed)
        return result

    method.__doc__ = (
        f"The parent's ``{name}``; it leaves a scan that has to be calibrated anew.\n\n"
        "See Also\n--------\n"
        f"pyxem.signals.ElectronDiffraction2D.{name} : parameters and examples."
    )
    return method


# These move patterns behind the back of the calibration; dead pixels are found anew with the disc.
for _name in (
    "align2D",
    "apply_affine_transformation",
    "center_direct_beam",
    "rotate_diffraction",
    "shift_diffraction",
):
    setattr(Diffraction4DStereo, _name, _forgetting(_name, Basis.PIXELS))
# These also change whether the detector is mirrored against the scan.
for _name in ("flip_diffraction_x", "flip_diffraction_y", "rollaxis", "swap_axes", "transpose"):
    setattr(Diffraction4DStereo, _name, _forgetting(_name, Basis.PIXELS | Basis.HANDEDNESS))


class LazyDiffraction4DStereo(LazySignal2D, Diffraction4DStereo):
    """Lazy twin of :class:`Diffraction4DStereo`: patterns stay on disk until computed."""

    _repr_html_ = Diffraction4DStereo._repr_html_

    def plot(self, *args: Any, **kwargs: Any) -> None:
        """Show the scan: see :meth:`Diffraction4DStereo.plot`."""
        from hyperspy_stereo.signals.steps.showing.first_look import plot_scan

        plot_scan(self, partial(super().plot, *args, **kwargs), is_plain=not (args or kwargs))
