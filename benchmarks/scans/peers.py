"""Virtual detectors and the refocused image beside LiberTEM, pyxem and py4DSTEM, in one run.

    python -m benchmarks scans peers [--side 128] [--folder FOLDER] [--measured scan.npz]

Install LiberTEM and py4DSTEM yourself; the parallax imaging of py4DSTEM 0.14 fails with NumPy 2.4.
A peer that is missing is left out. The files are those of
`speed`, in the system's cache: one clean, and one with descan, spikes and bad pixels. Only this
package corrects these in the time that is given, which is the best of three calls, or of one for
pyxem. LiberTEM has threads and sparse masks. Its sums are compared with masks that have followed
the descan, in patterns without a spike.
`--measured` is a scan with `counts`, at 1.03 mrad and steps of 3.125 nm.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import logging
import tempfile
import time
import warnings
from importlib.util import find_spec
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from dask.system import CPU_COUNT

from benchmarks.scans.speed import ANGLE_MRAD, best_seconds, opened, plain_reading_seconds, record
from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.cleaning.detector_views import detector_views
from hyperspy_stereo.scan.projection import placed_masks

MEASURED_ANGLE_MRAD, MEASURED_STEP_NM, MEASURED_ENERGY_EV = 1.03, 3.125, 300e3


def ring_of_detectors(scan: Diffraction4DStereo, number: int) -> np.ndarray:
    """Return the masks of round detectors halfway to the rim, without the bad pixels."""
    disc = scan.metadata.Stereo.Disc
    radius = disc.radius * (0.3 if number == 2 else 0.2)
    y, x = np.indices(scan.data.shape[2:])
    angles = 2 * np.pi * np.arange(number) / number + 0.6
    centres = disc.centre + 0.6 * disc.radius * np.column_stack([np.cos(angles), np.sin(angles)])
    masks = np.array([np.hypot(x - u, y - v) < radius for u, v in centres])
    dead = scan_state.dead_for_masks(scan, scan_state.read(scan).descan)
    return masks if dead is None else masks & ~dead


def with_libertem(path: Path, scan: Diffraction4DStereo, masks: np.ndarray) -> tuple[float, float]:
    """Return LiberTEM's seconds, and the largest relative difference of its sums from ours."""
    from libertem.api import Context
    from libertem.udf.masks import ApplyMasksUDF

    in_file = masks[:, ::-1].astype(np.float32)  # HyperSpy reverses the rows of a pattern
    options = {"mask_factories": lambda: in_file, "mask_count": len(masks), "use_torch": False}
    with Context.make_with("threads", cpus=CPU_COUNT) as context:
        dataset = context.load("mib", path=str(path), nav_shape=scan.data.shape[:2])
        udf = ApplyMasksUDF(**options, use_sparse="scipy.sparse")
        seconds = best_seconds(lambda: context.run_udf(dataset, udf))
        calibration = scan_state.clean_scan(scan)
        moves = placed_masks(masks, scan.data, calibration.descan)[1].reshape(-1, 3)
        # One corner of the scan, where the masks have followed the descan furthest.
        is_compared = (moves == moves[0]).all(axis=1)
        if calibration.cleaning.has_spikes is not None:
            is_compared &= ~calibration.cleaning.has_spikes.ravel()
        moved = np.roll(in_file, (-moves[0, 1], moves[0, 0]), axis=(1, 2))
        udf = ApplyMasksUDF(lambda: moved, False, "scipy.sparse", len(masks))
        result = context.run_udf(dataset, udf, roi=is_compared.reshape(scan.data.shape[:2]))
        theirs = result["intensity"].raw_data
    ours = np.asarray(detector_views(scan.data, calibration, masks)).reshape(len(masks), -1).T
    return seconds, float(np.abs(theirs / ours[is_compared] - 1).max())


def with_pyxem(path: Path, masks: np.ndarray) -> float:
    signal = hs.load(path, lazy=True)
    rois = [
        hs.roi.CircleROI(*np.argwhere(mask).mean(axis=0)[::-1], np.sqrt(mask.sum() / np.pi))
        for mask in masks
    ]
    return best_seconds(lambda: signal.get_virtual_image(rois).compute(), repeats=1)


def print_detectors(path: Path) -> None:
    scan = opened(path).calibrate_disc(ANGLE_MRAD)
    for number in (2, 8):
        masks, plain = ring_of_detectors(scan, number), plain_reading_seconds(path)
        ours = best_seconds(
            lambda m=masks: scan.virtual_stereo(masks=m, rotation=0.0).data.compute()
        )
        row = f"{path.stem:8s}{number:10d}{plain:7.2f}{ours:7.2f}"
        seconds = with_pyxem(path, masks)
        row += f"{seconds:7.1f} ({seconds / ours:3.0f} x)"
        if find_spec("libertem"):
            seconds, difference = with_libertem(path, scan, masks)
            row += f"{seconds:8.2f} ({seconds / ours:3.1f} x){difference:13.0e}"
        print(row, flush=True)


def print_refocusing(path: Path) -> None:
    """Time the way from patterns in memory to the sharp image, with rotation and defocus."""
    counts = np.load(path)["counts"]

    def refocus() -> hs.signals.Signal2D:
        scan = Diffraction4DStereo(counts)
        for axis in scan.axes_manager.navigation_axes:
            axis.scale, axis.units = MEASURED_STEP_NM, "nm"
        return scan.calibrate_disc(MEASURED_ANGLE_MRAD).calibrate_rotation(defocus_sign=1).refocus()

    stereo, ours = refocus().metadata.Stereo, best_seconds(refocus)
    print(f"refocus()  {ours:5.1f} s, {stereo.scan_rotation:.1f}°, {stereo.Refocus.depth:.0f} nm")
    if not find_spec("py4DSTEM"):
        return
    import py4DSTEM

    cube = py4DSTEM.DataCube(counts.astype(np.float32))
    radius = (
        Diffraction4DStereo(counts).calibrate_disc(MEASURED_ANGLE_MRAD).metadata.Stereo.Disc.radius
    )
    cube.calibration.set_R_pixel_size(10 * MEASURED_STEP_NM)
    cube.calibration.set_R_pixel_units("A")
    cube.calibration.set_Q_pixel_size(MEASURED_ANGLE_MRAD / radius)
    cube.calibration.set_Q_pixel_units("mrad")
    start = time.perf_counter()
    with contextlib.redirect_stdout(io.StringIO()):
        parallax = py4DSTEM.process.phase.Parallax(MEASURED_ENERGY_EV, cube, verbose=False)
        parallax.preprocess(plot_average_bf=False)
        parallax.reconstruct(plot_aligned_bf=False, plot_convergence=False, progress_bar=False)
        parallax.aberration_fit()
    seconds = time.perf_counter() - start
    rotation, defocus = np.degrees(parallax.rotation_Q_to_R_rads), parallax.aberration_C1 / 10
    print(
        f"py4DSTEM   {seconds:5.1f} s ({seconds / ours:.1f} x), {rotation:.1f}°, {defocus:.0f} nm"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--side", type=int, default=128, help="positions along a side of the scan")
    parser.add_argument("--folder", type=Path, help="where the scans are kept for the next run")
    parser.add_argument("--measured", type=Path, help="refocus this scan, and time no detectors")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    logging.getLogger("libertem").setLevel(logging.ERROR)
    if options.measured:
        print_refocusing(options.measured)
        return
    print("seconds  detectors  plain   ours          pyxem        LiberTEM  sums differ")
    with tempfile.TemporaryDirectory() as temporary:
        for name in ("clean", "faulty"):
            path = Path(options.folder or temporary, f"{name}.mib")
            if not path.exists():
                record(path, options.side, 256, has_faults=name == "faulty")
            print_detectors(path)


if __name__ == "__main__":
    main()
