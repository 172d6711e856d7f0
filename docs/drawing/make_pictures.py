"""Make the pictures of the pages: ``python docs/drawing/make_pictures.py``."""

import shutil
import tempfile
import warnings
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import matplotlib

matplotlib.use("agg")

import matplotlib.pyplot as plt
import numpy as np
from matplotlib.colors import to_rgba
from scipy import ndimage as ndi
from skimage.morphology import skeletonize

import hyperspy_stereo
import hyperspy_stereo.simulation as simulation
from benchmarks.training.evaluation.scores import line_scores
from benchmarks.training.recipe.physical import scene_of
from hyperspy_stereo import DislocationMap, DislocationNetwork
from hyperspy_stereo.command import demo
from hyperspy_stereo.datasets import example_atoms, example_stereo_pair, stereo_pair
from hyperspy_stereo.datasets.boundary_image import PIXEL_NM, paint_boundary_image
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.geometry import apply_affine, invert_affine
from hyperspy_stereo.geometry import project as project_points
from hyperspy_stereo.particles import RadialDistribution
from hyperspy_stereo.particles.distribution.stereo_angle import stereo_angle_effect
from hyperspy_stereo.plotting import (
    plot_angle_effect,
    plot_disc,
    plot_particle_image,
    plot_radial_distribution,
    plot_truth,
    stretch,
)
from hyperspy_stereo.plotting.overlay import plot_on_refocused
from hyperspy_stereo.plotting.style import OKABE_ITO
from hyperspy_stereo.simulation.imaging.microscope import ScanNoise
from hyperspy_stereo.simulation.particles import (
    Interaction,
    equilibrium,
    particle_views,
    segment_incidence,
)
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, BOUNDARY, IGNORE, LINE
from hyperspy_stereo.widgets import ContrastCase

HERE = Path(__file__).parents[1] / "pictures"
CASE = ContrastCase(shape=(72, 96))


def demo_comparison() -> None:
    """The pictures that the demos draw."""
    with tempfile.TemporaryDirectory() as folder:
        demo.main(["--out", folder])
        shutil.copy(Path(folder) / "comparison.png", HERE / "demo.png")
        demo.main(["--field", "--out", folder])
        shutil.copy(Path(folder) / "comparison.png", HERE / "field.png")
        demo.main(["--series", "--out", folder])
        shutil.copy(Path(folder) / "comparison.png", HERE / "series.png")
        shutil.copy(Path(folder) / "agreement.png", HERE)
        plot_metallurgy(DislocationNetwork.load(Path(folder) / "network.npz"))


def plot_metallurgy(network: DislocationNetwork) -> None:
    """Put three figures of a series side by side, each as a user gets it."""
    panels = []
    for ax in (
        network.plot_character(),
        network.plot_stereogram(),
        network.plot_along(edge_on=(1, 1, -1)),
    ):
        ax.figure.set_dpi(120)
        ax.figure.canvas.draw()
        panels.append(np.array(ax.figure.canvas.buffer_rgba()))
    height = max(map(len, panels))
    padded = [
        np.pad(panel, [(0, height - len(panel)), (0, 0), (0, 0)], constant_values=255)
        for panel in panels
    ]
    plt.imsave(HERE / "metallurgy.png", np.hstack(padded))


def first_steps() -> None:
    """What the first example on the page about pairs shows."""
    maps = stereo_pair().detect_dislocations()
    maps.plot_overlay().figure.savefig(HERE / "start_detection.png", dpi=75)
    maps.reconstruct().plot(backend="matplotlib").savefig(HERE / "start_lines.png", dpi=100)


def single_image() -> None:
    """The example of the page on one image, before and after its correction."""
    image = hyperspy_stereo.Micrograph(paint_boundary_image(), pixel_size=PIXEL_NM)
    editor = image.detect_dislocations().edit(thickness=150, thickness_error=20)
    dark_grain = (320, -1), (365, 130), (370, 320), (440, 512), (512, 512), (512, -1)
    steps = {
        "as detected": editor.lines,
        "one polygon": editor.exclude(*dark_grain).lines,
    }
    figure, axes = plt.subplots(1, 2, figsize=(9, 5.1), layout="constrained")
    for ax, (title, lines) in zip(axes, steps.items(), strict=True):
        lines.plot(ax).set_title(f"{title}: {lines._describe_density()}")
    figure.savefig(HERE / "single_image.png", dpi=80)


def study() -> None:
    """The plot of the example of a study."""
    with TemporaryDirectory() as folder:
        notes = hyperspy_stereo.datasets.write_example("study", folder)[-1]
        result = hyperspy_stereo.measure_study(notes, cache=folder)
    result.plot().figure.savefig(HERE / "study.png", dpi=110)


def loops() -> None:
    """The loops of one irradiated image, and their diameters in the whole study."""
    figure, (left, right) = plt.subplots(1, 2, figsize=(8, 3.9), layout="constrained")
    with TemporaryDirectory() as folder:
        notes = hyperspy_stereo.datasets.write_example("irradiated", folder)[-1]
        result = hyperspy_stereo.measure_study(notes, cache=folder)
        result["5dpa_1.tif"].plot(left, removed=False)
    result.plot_loops(right)
    figure.savefig(HERE / "loops.png", dpi=100)


def simulated_truth() -> None:
    """The views of the example, and its truth."""
    pair, truth = example_stereo_pair()
    plot_truth(truth, pair).savefig(HERE / "simulated_truth.png", dpi=100)


def disc() -> None:
    """The disc with s across it, and two slits on the Kikuchi line."""
    beam = ContrastCase(g_azimuth=70).beam
    across = beam.g[:2] / np.linalg.norm(beam.g)
    along = np.array([-across[1], across[0]])
    ax = plot_disc(beam, 200.0, 30.0, [20 * along, -20 * along], semi_axes=(7, 3.5))
    ax.figure.savefig(HERE / "disc.png", dpi=100)


def gallery() -> None:
    """Bright and dark field of the kinds of dislocation."""
    cases = {
        "screw, g·b = 1": ContrastCase(azimuth=90, inclination=0, depth=0.4),
        "screw, g·b = 0": ContrastCase(azimuth=0, inclination=0, depth=0.4),
        "edge, g·b = 0": ContrastCase(
            "edge, b across the foil", azimuth=0, inclination=0, depth=0.4
        ),
        "inclined screw": ContrastCase(azimuth=75, inclination=40),
        "the same, w = 1.5": ContrastCase(azimuth=75, inclination=40, w=1.5),
        "loop": ContrastCase("loop", azimuth=90, inclination=55, w=0.5),
    }
    figure, axes = plt.subplots(2, len(cases), figsize=(12, 3.3), layout="constrained")
    for column, (title, case) in enumerate(cases.items()):
        images = case.images(1.0)
        for row, name in enumerate(("bright", "dark")):
            image, level = getattr(images, name), images.background[row]
            reach = max(0.5 * level, np.percentile(np.abs(image - level), 99.5))
            look = {"vmin": level - reach, "vmax": level + reach, "interpolation": "bicubic"}
            axes[row, column].imshow(image, cmap="gray", **look)
            axes[row, column].set_axis_off()
        axes[0, column].set_title(title, fontsize=10)
    for row, name in enumerate(("bright field", "dark field")):
        axes[row, 0].text(
            -0.04, 0.5, name, transform=axes[row, 0].transAxes, rotation=90, va="center", ha="right"
        )
    figure.savefig(HERE / "contrast_gallery.png", dpi=100)


COLOURS = ("green", "vermilion", "purple", "yellow", "sky")
RIGHT, FALSE, MISSED, TRUE, EXTENDED = (OKABE_ITO[name] for name in COLOURS)
PAIRS = {  # seeds that no network was trained on
    2_050_001: ("CrMnFeCoNi", "simulated pair: threading\nlines, a loop, a boundary"),
    2_050_004: ("TiAl", "simulated pair:\nbroad, crowded images"),
}


def detection() -> None:
    """The same views by the ridge filter and by the network, next to the truth."""
    rows = {"simulated scan of nickel": _demo_view()}
    rows |= {title: _pair_view(seed, crystal) for seed, (crystal, title) in PAIRS.items()}
    figure, axes = plt.subplots(len(rows), 4, figsize=(13, 3.25 * len(rows)), layout="constrained")
    heads = "left view", "ridge filter", "U-Net", "truth"
    for row, (name, (image, found, label, tolerance)) in zip(axes, rows.items(), strict=True):
        for ax in row:
            ax.imshow(stretch(image), cmap="gray", vmin=0, vmax=1)
            ax.set(xticks=[], yticks=[])
        row[0].set_ylabel(name, fontsize=13)
        true = ndi.distance_transform_edt((label & LINE) == 0) <= tolerance
        unscored = (label & (IGNORE | AMBIGUOUS)) > 0
        for ax, called in zip(row[1:3], found, strict=True):
            scores = line_scores(called, label, tolerance)
            centre = _drawn(called)
            _tint(ax, centre & true, RIGHT)
            _tint(ax, centre & ~true & ~unscored, FALSE)
            near = ndi.distance_transform_edt(~called) <= tolerance
            _tint(ax, _drawn((label & LINE) > 0) & ~near & ~unscored, MISSED)
            ax.set_xlabel(f"F1 {scores['f1']:.2f}", fontsize=13)
        _tint(row[3], (label & BOUNDARY) > 0, EXTENDED, 0.35)
        _tint(row[3], _drawn((label & LINE) > 0), TRUE)
    for ax, head in zip(axes[0], heads, strict=True):
        ax.set_title(head, fontsize=15)
    names = "found", "false", "missed", "true line", "boundary"
    legend = dict(zip(names, (RIGHT, FALSE, MISSED, TRUE, EXTENDED), strict=True))
    patches = [plt.Rectangle((0, 0), 1, 1, color=colour) for colour in legend.values()]
    figure.legend(patches, legend, loc="outside lower center", ncols=5, fontsize=13, frameon=False)
    figure.savefig(HERE / "detection.png", dpi=100)


def particles() -> None:
    """A view with what was found in it, all particles in space, g(r); the assumed stereo angle."""
    law, size, thickness = Interaction(depth=2.5, gap=1.0, width=0.4), (204.8, 204.8), 200.0
    clouds = []
    for seed in range(3107, 3099, -1):  # the last is that of write_example("particles")
        points = equilibrium(np.full(275, 2.4), size, thickness, law, 60, seed)
        incidence = segment_incidence(3.0)
        made = particle_views(points, 2.4, incidence, (512, 512), noise=0.15, seed=seed)
        views = hyperspy_stereo.StereoPair.from_segments(
            made.images, 3.0, [45, 135, 225, 315], 0.4, "nm"
        )
        maps = views.detect_particles()
        clouds.append(maps.reconstruct().set_thickness(thickness))
    figure = plt.figure(figsize=(13, 3.9))
    left, middle, right = (
        figure.add_axes(where)
        for where in ((0.005, 0.03, 0.28, 0.94), (0.29, 0.0, 0.38, 1.0), (0.73, 0.14, 0.26, 0.83))
    )
    view = maps.particles[maps.particles.view == 0]
    plot_particle_image(made.images[0], view[["x", "y"]], view["radius"], 0.4, "nm", ax=left)
    left.set(xlim=(0, 255), ylim=(255, 0))
    whole = clouds[-1].plot(backend="matplotlib", size=(1000, 760))
    whole.canvas.draw()
    middle.imshow(np.asarray(whole.canvas.buffer_rgba()))
    middle.set_axis_off()
    g = clouds[-1].radial_distribution(0.4, 24.0)
    combined = RadialDistribution.combine([c.radial_distribution(0.4, 24.0) for c in clouds])
    plot_radial_distribution([g, combined], ["this field", "eight fields"], ax=right)
    r = np.linspace(4.8, 20, 300)
    known = law.radial_distribution(r, 4.8, 275 / size[0] ** 2 / thickness)
    right.plot(r, known, color="k", lw=0.8, label="law")
    right.legend(frameon=False)
    right.set_xlim(3, 16)
    figure.savefig(HERE / "particles.png", dpi=100)
    table = stereo_angle_effect(clouds, np.arange(1.6, 4.41, 0.2), 3.0)
    plot_angle_effect(table).savefig(HERE / "particle_angle.png", dpi=100)


def atoms() -> None:
    """Platinum in dark field: the image, the atoms of each column, and all of them in 3D."""
    image, _ = example_atoms("HAADF", dose=3000)
    counted = image.detect_columns().count_atoms("Pt", detector_angles=(60, 160))
    figure = plt.figure(figsize=(13, 4.3))
    places = ((0.0, 0.02, 0.32, 0.96), (0.33, 0.02, 0.32, 0.96), (0.66, 0.0, 0.34, 1.0))
    left, middle, right = (figure.add_axes(where) for where in places)
    left.imshow(image.data, cmap="gray")
    left.set_axis_off()
    counted.plot(ax=middle)
    whole = counted.lift().plot(backend="matplotlib", size=(900, 860))
    whole.canvas.draw()
    right.imshow(np.asarray(whole.canvas.buffer_rgba()))
    right.set_axis_off()
    figure.savefig(HERE / "atoms.png", dpi=100)


def regions() -> None:
    """A scan of three grains in few electrons, and the detector that tells two of them apart."""
    rng, patterns = np.random.default_rng(0), []
    y, x = np.indices((64, 64))
    for _ in range(3):
        pattern = 3 * np.exp(-((x - 32) ** 2 + (y - 32) ** 2) / 60)
        for u, v, height in rng.uniform((8, 8, 0.2), (56, 56, 0.8), (9, 3)):
            pattern = pattern + height * np.exp(-((x - u) ** 2 + (y - v) ** 2) / 12)
        patterns.append(300 * pattern / pattern.sum())
    grain = ndi.gaussian_filter(rng.normal(size=(3, 90, 90)), (0, 14, 14)).argmax(axis=0)
    scan = hyperspy_stereo.Diffraction4DStereo(rng.poisson(np.array(patterns)[grain]))
    found = scan.regions(3, show_progressbar=False)
    best = scan.best_detector(found[0], found[1], show_progressbar=False)
    figure, panels = plt.subplots(1, 4, figsize=(13, 3.5), layout="constrained")
    found.plot(ax=panels[0])
    for number, panel in enumerate(panels[1:3]):
        panel.imshow(found.patterns[number] ** 0.5, cmap="gray")
        panel.set_title(f"region {number}", fontsize=10)
    panels[3].imshow(best.mask, cmap="RdBu_r", vmin=-1, vmax=1)
    panels[3].set_title(
        f"contrast to noise {best.contrast_to_noise:.1f}, best ring {best.ring:.1f}", fontsize=10
    )
    panels[0].set_title("regions", fontsize=10)
    for panel in panels:
        panel.set_axis_off()
    figure.savefig(HERE / "regions.png", dpi=100)


def low_dose() -> None:
    """A view of 15 electrons in each pixel: as recorded, blurred, cleaned, and without noise."""
    from hyperspy_stereo.datasets import example_specimen

    microscope = simulation.Microscope(dose=1e7)
    pair, _ = simulation.simulate_stereo_pair(example_specimen(), microscope, seed=1)
    level = pair.data.mean() / 15
    noisy = pair._deepcopy_with_new_data(
        np.random.default_rng(0).poisson(pair.data / level) * level
    )
    shown = {
        "recorded": noisy.data[0],
        "best blur": min(
            (ndi.gaussian_filter(noisy.data[0], width) for width in (1, 1.4, 2, 2.8)),
            key=lambda image: np.mean((image - pair.data[0]) ** 2),
        ),
        "denoise()": noisy.denoise(show_progressbar=False).data[0],
        "without noise": pair.data[0],
    }
    figure, panels = plt.subplots(1, 4, figsize=(13, 3.5), layout="constrained")
    low, high = np.quantile(pair.data[0], (0.002, 0.998))
    for panel, (title, image) in zip(panels, shown.items(), strict=True):
        panel.imshow(image, cmap="gray", vmin=low, vmax=high)
        panel.set_title(title, fontsize=10)
        panel.set_axis_off()
    figure.savefig(HERE / "low_dose.png", dpi=100)


def time_series() -> None:
    """Particles that move: two frames of the film, and their tracks."""
    from hyperspy_stereo.plotting.film import frame_drawings

    rng, places, films = np.random.default_rng(3), np.zeros((0, 3)), []
    while len(places) < 20:
        place = rng.uniform((8, 8, -15), (92, 92, 15))
        if (np.hypot(*(places - place)[:, :2].T) > 13).all():
            places = np.vstack([places, place])
    for number in range(8):
        places = places + rng.normal(0, 1.2, places.shape)
        incidence = segment_incidence(3.0)
        made = particle_views(places, 2.4, incidence, (250, 250), noise=0.1, seed=number)
        films.append(made.images)
    series = hyperspy_stereo.StereoPair.from_segments(
        list(np.stack(films, axis=1)), 3.0, [45, 135, 225, 315], 0.4, "nm"
    )
    particles = series.detect_particles(diameter=5).reconstruct(show_progressbar=False)
    tracks = particles.link()
    figure, panels = plt.subplots(1, 3, figsize=(13, 3.8), layout="constrained")
    drawings = frame_drawings(particles, tracks)
    for panel, frame in zip(panels, (0, 7), strict=False):
        drawings[frame](panel)
    for _, own in tracks.groupby("particle"):
        panels[2].plot(own.x, own.y, lw=1.5)
    panels[2].set(xlim=(0, 100), ylim=(100, 0), aspect="equal", title="tracks", xlabel="x (nm)")
    figure.savefig(HERE / "time_series.png", dpi=100)


def topology() -> None:
    """One specimen at five deviations from the Bragg condition: what the score draws."""
    specimen = simulation.random_specimen(
        13,
        crystal="TiAl",
        size=(288, 288),
        thickness=160.0,
        kinds=("line", "threading"),
        n_lines=16,
        n_boundaries=0,
        distractors=False,
    )
    angles, images, masks, lines = (-0.8, -0.25, 0.1, 0.5, 0.8), [], [], []
    for angle in angles:
        s = float(np.linalg.norm(specimen.beam.g) * np.deg2rad(angle))
        tilted = replace(specimen, beam=replace(specimen.beam, s=s))
        pair, truth = simulation.simulate_stereo_pair(
            tilted, simulation.Microscope(dose=300.0), seed=1
        )
        images.append(pair.data[0])
        masks.append(pair.detect_dislocations(show_progressbar=False).mask()[0])
        lines.append(truth.line_mask[0])
    # What any condition shows is there for all of them.
    score = DislocationMap(np.stack(masks).astype(float)).topology_score(np.any(lines, axis=0))
    score.labels, score.images = [f"{angle:+g}°" for angle in angles], images
    score.plot().savefig(HERE / "topology_score.png", dpi=100)


def reproducibility() -> None:
    """Five doses ranked without a truth, and one of them against its half."""
    import hyperspy.api as hs

    kinds = "line", "threading"
    foil = simulation.random_specimen(
        13, "TiAl", (288, 288), 160.0, 16, kinds, n_boundaries=0, distractors=False
    )
    doses = 3, 10, 30, 100, 1000
    microscopes = (simulation.Microscope(dose=dose, pixel_size=2.0) for dose in doses)
    pairs = [
        simulation.simulate_stereo_pair(foil, each, stereo_angle=6, seed=1)[0]
        for each in microscopes
    ]
    ranking = hs.stack(pairs).topology_score()
    ranking.labels = [str(dose) for dose in doses]
    figure, (left, right) = plt.subplots(
        1, 2, figsize=(9.5, 3.8), width_ratios=(1, 1.1), layout="constrained"
    )
    ranking.plot(left).set_xlabel("electrons per pixel")
    ranking[2].plot(right)
    right.set_title(f"{doses[2]} electrons: {right.get_title()}", fontsize="medium")
    figure.savefig(HERE / "reproducibility.png", dpi=100)


def _pair_view(seed: int, crystal: str) -> tuple:
    """Left view of a pair with its detections and labels."""
    specimen = simulation.random_specimen(
        seed,
        crystal,
        (576.0, 576.0),
        n_lines=14,
        kinds=("line", "threading", "loop"),
        n_boundaries=1,
    )
    microscope = simulation.Microscope(
        pixel_size=1.5,
        convergence_angle=125.0,
        source_size=1.5,
        dose=800.0,
        scan=ScanNoise(row_gain=0.008, row_jitter=0.15),
    )
    pair, truth = simulation.simulate_stereo_pair(specimen, microscope, seed=seed, stereo_angle=7)
    return pair.data[0], _both(pair), scene_of(truth, {}).label[0], 2.0


def _demo_view() -> tuple:
    """Left view of the demo's scan with its detections, and where the cores of its lines are."""
    scan, truth = load_demo_scan()
    pair = scan.calibrate_disc().calibrate_rotation(defocus_sign=1).virtual_stereo()
    label = np.zeros(pair.data.shape[1:], np.uint8)
    for line in truth.lines:
        xyz = line / truth.step
        xyz[:, :2] = apply_affine(invert_affine(pair.view_transform), xyz[:, :2])
        column, row = np.rint(project_points(xyz, pair.incidence)[0]).astype(int).T
        inside = (row >= 0) & (column >= 0) & (row < len(label)) & (column < label.shape[1])
        label[row[inside], column[inside]] = LINE
    label = ndi.grey_dilation(label, 3)
    # what is known are the cores: images lie up to 10 nm beside them
    return pair.data[0], _both(pair), label, 10 / truth.step


def segments() -> None:
    """Two of sixteen segments, the lines from all of them, and those of the whole scan."""
    scan = load_demo_scan()[0].calibrate_disc().calibrate_kikuchi()
    views = scan.calibrate_rotation(defocus_sign=1).virtual_stereo(segments=16)
    results = {
        "lines from 16 segments": views.detect_dislocations().reconstruct(),
        "lines from the whole scan": scan.reconstruct(),
    }
    figure, axes = plt.subplots(1, 4, figsize=(12.5, 3.3), layout="constrained")
    for ax, number in zip(axes, (4, 9), strict=False):
        ax.imshow(stretch(views.data[number]), cmap="gray")
        ax.set_title(f"segment {number}")
        ax.set_axis_off()
    limits = tuple(np.quantile(results["lines from the whole scan"].points[:, 2], [0, 1]))
    for ax, (title, lines) in zip(axes[2:], results.items(), strict=True):
        plot_on_refocused(lines, ax, 2.0, depth_limits=limits, colour_bar=ax is axes[-1])
        ax.set_title(title)
    figure.savefig(HERE / "segments.png", dpi=90)


def _both(pair) -> list[np.ndarray]:
    """What the ridge filter and the network call a line in the left view."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", UserWarning)
        return [pair.detect_dislocations(method).mask()[0] for method in ("ridge", "unet")]


def _drawn(mask: np.ndarray) -> np.ndarray:
    """Centre lines, as wide as can be seen in a panel of any number of pixels."""
    return ndi.binary_dilation(skeletonize(mask), np.ones((round(len(mask) / 130),) * 2))


def _tint(ax, where: np.ndarray, colour: str, alpha: float = 1.0) -> None:
    """Colour pixels of a picture."""
    picture = np.zeros((*where.shape, 4))
    picture[where] = to_rgba(colour, alpha)
    ax.imshow(picture, interpolation="nearest")


if __name__ == "__main__":
    pages = (
        demo_comparison,
        first_steps,
        single_image,
        study,
        loops,
        simulated_truth,
        disc,
        gallery,
        detection,
        segments,
    )
    for make in (
        *pages,
        particles,
        atoms,
        regions,
        low_dose,
        time_series,
        topology,
        reproducibility,
    ):
        make()
        plt.close("all")
