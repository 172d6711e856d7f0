"""Ten small scenes from images to numbers: a rebuilt step gives the results that the old one gave.

    python tests/test_ten_scenes.py --write [SCENE ...]

writes them anew, after a change that is meant to change results. The tolerance is what another
exposure of the same specimen changes. Errors may get smaller.
"""

import json
import sys
import warnings
from functools import cache
from pathlib import Path

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo, StereoPair
from hyperspy_stereo.simulation import (
    Microscope,
    depth_errors,
    random_specimen,
    simulate_scan,
    simulate_segments,
    simulate_stereo_pair,
    simulate_tilt_series,
)
from hyperspy_stereo.simulation.particles import equilibrium, particle_stack, particle_views
from hyperspy_stereo.topology import ScoreSettings

RECORDED = Path(__file__).parent / "data" / "ten_scenes.json"
# Of each scene, for the tolerances. Another processor rounds the simulation differently, which
# shifts the random draws: its exposure is another one. Of ten, six may agree by chance.
EXPOSURES = 20


@cache
def foil():
    kinds = ("line", "loop", "threading")
    return random_specimen(4, "CrMnFeCoNi", (192.0, 192.0), 120.0, 8, kinds, n_boundaries=0)


@cache
def tiltless(noise):
    return simulate_stereo_pair(foil(), Microscope(), stereo_angle=6.0, seed=noise)


@cache
def tilts(noise, angles):
    return simulate_tilt_series(foil(), angles, Microscope(), seed=noise)


@cache
def scan(noise):
    drawn = simulate_scan((80, 96), (16, 16), seed=5, n_lines=6).lines
    truth = simulate_scan((80, 96), (48, 48), seed=noise, lines=drawn)
    signal = Diffraction4DStereo(truth.stack)
    for axis in signal.axes_manager.navigation_axes:
        axis.scale, axis.units = truth.pixel_size, "nm"
    signal.calibrate_disc(truth.convergence_angle, vacuum=truth.vacuum)
    return signal.calibrate_rotation(defocus_sign=1), truth


def lines_found(network, truth):
    """What a user reads off a reconstruction, and how far it is from the truth.

    Tilted images tell depths up to one that all lines share.
    """
    error = depth_errors(network.points_in_scan, truth.lines, truth.pixel_size)
    known = error[np.isfinite(error)]
    known = np.abs(known - np.median(known) if getattr(truth, "geometry", "") == "tilt" else known)
    return {
        "lines": network.n_lines,
        "total length, nm": network.total_length,
        "false points, error in %": 100 * np.mean(np.isnan(error)),
        "median depth error, nm": np.median(known),
        "depth error of 90 %, nm": np.percentile(known, 90),
        "median sigma, nm": np.median(network.sigma),
    }


def particles_found(cloud, places):
    """The same of particles; `places` in the unit of the cloud."""
    apart = np.linalg.norm(cloud.points[:, None, :2] - places[None, :, :2], axis=2)
    nearest = apart.argmin(axis=1)
    near = apart.min(axis=1) < cloud.diameter / 4
    depth = np.abs(cloud.points[near, 2] - places[nearest[near], 2])
    return {
        "particles": len(cloud),
        "not found, error in %": 100 * (1 - len(set(nearest[near])) / len(places)),
        "diameter, nm": cloud.diameter,
        "median depth error, nm": np.median(depth),
        "depth error of 90 %, nm": np.percentile(depth, 90),
        "median sigma, nm": np.median(cloud.sigma[:, 2]),
    }


def tiltless_pair(noise):
    views, truth = tiltless(noise)
    return lines_found(views.detect_dislocations().reconstruct(), truth)


def ridge_filter(noise):
    views, truth = tiltless(noise)
    return lines_found(views.detect_dislocations(method="ridge").reconstruct(), truth)


def topology(noise):
    views, truth = tiltless(noise)
    score = views.detect_dislocations().topology_score(
        truth.line_mask, settings=ScoreSettings(parts=1, n_jobs=1)
    )
    return {f"score of view {view}": final for view, final in enumerate(score.final)}


def tilted_pair(noise):
    """Images that lie 5 px off, as a stage leaves them."""
    views, truth = tilts(noise, (4.0, -4.0))
    left, right = views.data[0], np.roll(views.data[1], (5, 3), axis=(0, 1))
    pair = StereoPair.from_images(left, right, 8.0, pixel_size=truth.pixel_size, units="nm")
    return lines_found(pair.align(0.0).detect_dislocations().reconstruct(), truth)


def three_tilts(noise):
    views, truth = tilts(noise, (6.0, 0.0, -6.0))
    return lines_found(views.detect_dislocations().reconstruct(), truth)


def scan_through_slits(noise):
    signal, truth = scan(noise)
    found = signal.metadata.Stereo
    pair = signal.virtual_stereo()
    return {
        "disc radius, px": found.Disc.radius,
        "Kikuchi line, degrees": found.kikuchi_azimuth,
        "scan rotation, degrees": found.scan_rotation,
        "stereo angle, degrees": pair.stereo_angle,
        **lines_found(pair.detect_dislocations("unet").reconstruct(), truth),
    }


def scan_through_the_band(noise):
    signal, truth = scan(noise)
    band = signal.virtual_stereo("band")
    return {"views": band.n_views, **lines_found(band.detect_dislocations().reconstruct(), truth)}


def segments(noise):
    views, truth = simulate_segments(foil(), Microscope(), seed=noise, n_samples=4)
    return lines_found(views.detect_dislocations().reconstruct(), truth)


@cache
def suspension():
    return equilibrium(np.full(40, 2.4), (100.0, 100.0), 80.0, sweeps=20, seed=1)


def particles_in_a_pair(noise):
    incidence = np.array([[87.0, 0.0], [-87.0, 0.0]])
    made = particle_views(
        suspension(), 2.4, incidence, (250, 250), 0.4, noise=0.15, seed=noise, geometry="tilt"
    )
    pair = StereoPair.from_images(*made.images, 10.0, pixel_size=0.4, units="nm")
    return particles_found(pair.detect_particles().reconstruct(), 0.4 * made.points)


def particles_in_a_scan(noise):
    points = equilibrium(np.full(28, 2.4), (51.2, 51.2), 40, seed=1)
    stack = particle_stack(points, 2.4, (128, 128), 30.0, pixel_size=0.4, dose=20_000, seed=noise)
    signal = Diffraction4DStereo(stack)
    for axis in signal.axes_manager.navigation_axes:
        axis.scale, axis.units = 0.4, "nm"
    views = signal.calibrate_disc(30.0).virtual_stereo(direction=0, rotation=0.0)
    cloud = views.detect_particles().reconstruct()
    g = cloud.radial_distribution(bin_width=2.0, r_max=20.0).g
    return {
        **particles_found(cloud, points),
        "concentration, 1e23 per m³": cloud.concentration / 1e23,
        "mean g(r) up to 20 nm": g.mean(),
    }


SCENES = {
    scene.__name__.replace("_", " "): scene
    for scene in (
        tiltless_pair,
        ridge_filter,
        topology,
        tilted_pair,
        three_tilts,
        scan_through_slits,
        scan_through_the_band,
        segments,
        particles_in_a_pair,
        particles_in_a_scan,
    )
}


def measured(name, noise=0):
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        hs.preferences.General.show_progressbar = False
        return {key: float(value) for key, value in SCENES[name](noise).items()}


@pytest.mark.slow
@pytest.mark.parametrize("name", SCENES)
def test_results_are_those_on_record(name):
    found, recorded = measured(name), json.loads(RECORDED.read_text())[name]
    assert found.keys() == recorded.keys()
    changed = {}
    for key, (value, tolerance) in recorded.items():
        off = found[key] - value
        if not (off if "error" in key else abs(off)) <= tolerance:
            changed[key] = f"{found[key]:.4g} instead of {value:.4g} ± {tolerance:.2g}"
    assert not changed


def write(names):
    record = json.loads(RECORDED.read_text()) if RECORDED.exists() else {}
    for name in names:
        exposures = [measured(name, noise) for noise in range(EXPOSURES)]
        record[name] = {}
        for key in exposures[0]:
            values = np.array([exposure[key] for exposure in exposures])
            # The median, as one exposure in a few may go wrong.
            value = np.median(values)
            sigma = 1.48 * np.median(np.abs(values - value))
            tolerance = max(3 * sigma, 0.002 * abs(value), float(key == "lines"))
            record[name][key] = [float(f"{value:.5g}"), float(f"{tolerance:.2g}")]
    RECORDED.parent.mkdir(exist_ok=True)
    RECORDED.write_text(json.dumps(record, indent=1, ensure_ascii=False) + "\n")


if __name__ == "__main__":
    if sys.argv[1:2] != ["--write"]:
        sys.exit(__doc__)
    write(sys.argv[2:] or SCENES)
