"""Records of all kinds go from their images to a network, and are compared with the truth."""

import hyperspy.api as hs
import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from hyperspy_stereo import load, reconstruct_series
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.datasets import demo_images
from hyperspy_stereo.engines.joint_fit.images import fitting
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.verdicts import EXTINCT, line_verdicts
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.series.reading.sheets.notes_table import read_notes_table
from tests.series.noted_routes import route

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

SIDE_PX = 200
STEP_NM = 3.0
THICKNESS_NM = 150.0
TOLERANCE_NM = np.array([3 * STEP_NM, 3 * STEP_NM, 0.15 * THICKNESS_NM])
VECTORS = np.array([(1, 1, 0), (1, -1, 0), (1, 0, 1), (1, 0, -1), (0, 1, 1), (0, 1, -1)]) / 2
_, ROUTE, MATRICES = route("two zones", errors=0.0)
NOTES = {
    "g": ROUTE.g.tolist(),
    "zone_axis": ROUTE.zone_axis.tolist(),
    "g_azimuth": ROUTE.g_azimuth,
    "holder_angles": ROUTE.holder_angles * (1, ROUTE.beta_sign),
    "holder_axis": ROUTE.holder_axis,
}


class DrawnFoil:
    """Sixteen bowed lines that cross a foil in their glide planes, and images of them."""

    def __init__(self, rotations=None, reflections=ROUTE.g, is_dark_field=False, seed=0):
        rng = np.random.default_rng(seed)
        rotations = ROUTE.cradles() if rotations is None else rotations
        to_foil = ROUTE.cradles()[0].T @ MATRICES[0]
        planes = np.array([(1, 1, 1), (-1, 1, 1), (1, -1, 1), (1, 1, -1)])
        along = np.linspace(-0.5, 0.5, 20)[:, None]
        points, burgers = [], []
        for number, cell in enumerate(np.ndindex(4, 4)):
            vector = VECTORS[number % len(VECTORS)]
            normal = min(planes[planes @ vector == 0] @ to_foil.T, key=lambda each: abs(each[2]))
            level = np.cross(normal, (0, 0, 1)) / np.hypot(*normal[:2])
            down = np.cross(normal, level)
            centre = np.append(115 * (np.array(cell) - 1.5) + rng.normal(0, 15, 2), 0)
            sideways = rng.choice([-1, 1]) * rng.uniform(90, 130) * along + 50 * along**2
            line = evenly(centre + THICKNESS_NM * along * down / down[2] + sideways * level, 1.0)
            points.append(line)
            burgers.append(np.tile(vector, (len(line), 1)))
        self.burgers = np.vstack(burgers)
        shifts = STEP_NM * SIDE_PX / 2 + rng.uniform(-20, 20, (len(rotations), 1, 3))
        self.in_images = np.vstack(points) @ rotations.swapaxes(1, 2) + shifts

        self.images = []
        for positions, g in zip(self.in_images, reflections, strict=True):
            orders = np.abs(self.burgers @ g)
            pixels = STEP_NM * np.dstack(np.indices((SIDE_PX, SIDE_PX))[::-1])
            tree = cKDTree(positions[orders > 0, :2])
            distances, nearest = tree.query(pixels, distance_upper_bound=30)
            strength = np.append(orders[orders > 0], 1)[nearest] ** 0.4
            ridges = strength * np.exp(-0.5 * (distances / (4.5 * strength)) ** 2)
            shading = 1 + 3 * ndimage.gaussian_filter(rng.normal(size=ridges.shape), 20)
            intensity = 0.1 + 0.4 * ridges if is_dark_field else 1 - 0.4 * ridges
            image = hs.signals.Signal2D(rng.poisson(1000 * shading * intensity))
            image.axes_manager.signal_axes.set(scale=STEP_NM, units="nm")
            image.metadata.set_item("Acquisition_instrument.TEM.beam_energy", 200)
            self.images.append(image)

    def compare(self, network, frame=0):
        """Return which true points are found, which found ones are true, and their nearest."""
        true = self.in_images[frame] / TOLERANCE_NM
        points = network.points / TOLERANCE_NM
        _, in_image = cKDTree(true[:, :2]).query(points[:, :2])
        points[:, 2] += np.median(true[in_image, 2] - points[:, 2])
        distances, nearest = cKDTree(true).query(points)
        return cKDTree(points).query(true)[0] < 1, distances < 1, nearest

    def check_lines(self, network, min_found=0.85, frame=0):
        is_found, is_true, _ = self.compare(network, frame)
        assert is_found.mean() > min_found
        assert is_true.mean() > 0.9

    def check_vectors(self, network):
        vectors = vectors_up_to_sign(network)
        is_given = np.isfinite(vectors[:, 0])
        true = self.burgers[self.compare(network)[2]]
        assert is_given.mean() > 0.4
        assert np.isclose(np.cross(vectors, true)[is_given], 0).all(axis=1).mean() > 0.8
        assert np.isnan(network.burgers).all()  # strokes have no sides, which would give the signs
        is_extinct = np.isin(line_verdicts(network), EXTINCT)[network.line_index]
        has_g = network.series.reflections.any(axis=1)
        is_zero = true @ network.series.reflections.T == 0
        assert is_extinct[is_zero & has_g].mean() > 0.8
        assert is_extinct[~is_zero].mean() < 0.05


def tilt_series(tilts):
    """Return a foil whose lines all show, at some tilts about y."""
    angles = [(90, tilt) for tilt in tilts]
    rotations = Rotation.from_euler("ZX", angles, degrees=True).as_matrix()
    return DrawnFoil(rotations, [(0, 2, 4)] * len(tilts))


def has_warning(network, words):
    return any(words in text for text in warnings_of(network))


@pytest.fixture(scope="module")
def foil():
    return DrawnFoil()


@pytest.fixture(scope="module")
def demo():
    """The arguments for the images of the demo, but for the angle of their probe."""
    rows = read_notes_table(demo_images.FOLDER / demo_images.NOTES)
    notes = {key: [getattr(row, key) for row in rows] for key in ("g", "zone_axis", "g_azimuth")}
    images = [hs.load(row.file) for row in rows]
    return notes | {"scans": images, "crystal": "Ni", "holder_axis": demo_images.HOLDER_AXIS_DEG}


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"mode": "WB-TEM"}, "no model of WB-TEM"),
        ({"mode": "BF-STEM"}, "no convergence angle"),
        ({"convergence_angle": 10, "g": None}, "fewer than two reflections"),
    ],
)
def test_a_contrast_without_a_model_is_not_refined(foil, changes, words):
    with pytest.raises(ValueError, match=f"refine=True was given, but .*{words}"):
        reconstruct_series(foil.images, "Ni", **NOTES | changes, refine=True)


@pytest.mark.long
def test_dark_field_images_give_lines_and_vectors():
    foil = DrawnFoil(is_dark_field=True)
    network = reconstruct_series(foil.images, "Ni", **NOTES, mode="DF-TEM")
    foil.check_lines(network)
    foil.check_vectors(network)
    assert network.series.prediction.passed
    with pytest.raises(ValueError, match="no model of DF-TEM"):
        network.refine_region(convergence_angle=10)


@pytest.mark.long
def test_the_images_correct_directions_that_were_counted_anticlockwise(foil):
    axes = -NOTES["holder_axis"], -NOTES["holder_axis"] - 90  # so that the notes fit each other
    mirrored = {"g_azimuth": -NOTES["g_azimuth"], "holder_axis": axes, "zone_axis": None}
    network = reconstruct_series(foil.images, "Ni", **NOTES | mirrored)
    assert has_warning(network, "counted anticlockwise")
    foil.check_lines(network)
    foil.check_vectors(network)


@pytest.mark.long
def test_a_first_image_without_a_g_gives_the_frame(foil):
    network = reconstruct_series(foil.images, "Ni", **NOTES | {"g": [None, *NOTES["g"][1:]]})
    foil.check_lines(network)
    foil.check_vectors(network)
    assert SeriesMetadata(network).g[0] == ""
    assert SeriesMetadata(network).mode == ["BF-TEM"] * 6


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_without_figures")
def test_the_command_gives_the_lines_of_two_images_without_any_g(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    foil = tilt_series([-10, 10])
    for image, name in zip(foil.images, "ab", strict=True):
        image.save(f"{name}.hspy")
    (tmp_path / "notes.csv").write_text("file,alpha\na.hspy,-10\nb.hspy,10\n")
    assert main(["series", "--notes=notes.csv", "--crystal=Ni", "--holder-axis=90"]) == 0
    network = load("results/network.npz")
    foil.check_lines(network, min_found=0.5)
    assert network.series.prediction.passed is None
    assert has_warning(network, "no Burgers vectors")


@pytest.mark.long
def test_a_tilt_series_under_one_reflection_gives_lines():
    tilts = np.linspace(-60, 60, 15)
    foil = tilt_series(tilts)
    notes = {"g": (0, 2, 4), "zone_axis": (1, 0, 0), "g_azimuth": 90, "holder_axis": 90}
    network = reconstruct_series(foil.images, "Ni", **notes, holder_angles=tilts)
    assert SeriesMetadata(network).left_out == []
    foil.check_lines(network, min_found=0.7)
    assert np.isnan(vectors_up_to_sign(network)).all()


@pytest.mark.long
def test_a_foreign_image_is_left_out_of_a_field_that_is_too_large_to_refine(foil):
    foreign = DrawnFoil(seed=1).images[0]
    foreign.data = foreign.data.T  # all drawn foils have like lines at like positions
    images = [foreign, *foil.images[1:]]
    network = reconstruct_series(images, "Ni", 10, **NOTES)
    assert SeriesMetadata(network).left_out == ["image 1"]
    assert SeriesMetadata(network).image_indices == [1, 2, 3, 4, 5]
    assert SeriesMetadata(network).courses == "geometry"
    assert has_warning(network, "in the frame of image 2")
    foil.check_lines(network, min_found=0.7, frame=1)


@pytest.mark.long
def test_a_roi_gives_its_own_lines_in_the_frame_of_the_whole_image(foil):
    roi = hs.roi.RectangularROI(300, 0, 600, 600)
    network = reconstruct_series(foil.images, "Ni", 10, **NOTES, roi=roi, refine=False)
    is_found, is_true, _ = foil.compare(network)
    assert network.points[:, 0].min() > roi.left - STEP_NM
    assert is_found[foil.in_images[0, :, 0] > roi.left].mean() > 0.85
    assert is_true.mean() > 0.9


@pytest.mark.long
def test_the_geometry_stays_where_the_model_does_not_hold(demo, monkeypatch):
    monkeypatch.setattr(fitting, "MAX_MODELLED_NM", 50)
    network = reconstruct_series(**demo, convergence_angle=10)
    assert has_warning(network, "not fitted, because the foil is thicker")
    assert SeriesMetadata(network).courses == "geometry"
    assert demo_images.load_demo_truth().score(network).right > 0.8


@pytest.mark.long
def test_a_region_of_a_saved_field_is_refined_in_its_frame(demo, tmp_path):
    reconstruct_series(**demo, mode="BF-STEM").save(tmp_path / "field.npz")
    field = load(tmp_path / "field.npz")
    roi = hs.roi.RectangularROI(70, 0, 220, 220)
    with pytest.raises(ValueError, match="convergence_angle"):
        field.refine_region(roi)
    with pytest.raises(ValueError, match="x runs from"):
        field.refine_region(hs.roi.CircleROI(0.1, 0.1, 0.05), 10)
    refined = field.refine_region(roi, 10)
    assert SeriesMetadata(refined).courses == "contrast"
    assert np.mean(refined.points[:, 0] > roi.left) > 0.7
    assert demo_images.load_demo_truth().score(refined).right > 0.8
    distances, _ = cKDTree(refined.points).query(field.points[field.points[:, 0] > roi.left])
    assert np.median(distances) < 8
    with pytest.raises(ValueError, match="already"):
        refined.refine_region(roi)
