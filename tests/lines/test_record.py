"""A network with every part keeps them all, through any steps in any order."""

from copy import copy
from dataclasses import is_dataclass, replace
from functools import cache, partial

import numpy as np
import pandas as pd
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.engines.light_field.by_hand.change import Change, changed_network
from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.geometry import incidence_pair, rotation_affine
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.lines.record.field_map import FieldMap
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.record.parts import PARTS, Basis
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.lines.series.poses import moved_points
from hyperspy_stereo.lines.series.record import Series
from hyperspy_stereo.scan.cleaning.overview import ScanOverview
from hyperspy_stereo.scan.indexing.picture import IndexedPattern
from hyperspy_stereo.signals.steps.calibrating import MAY_BE_MIRRORED
from hyperspy_stereo.signals.steps.crystal.orienting import FLIP_UNKNOWN
from hyperspy_stereo.widgets.editing.edit_file import Corrections, Edit, EditFile

SHAPE = (40, 48)
N_LINES, POINTS_PER_LINE = 9, 12
VECTORS = np.array([[1, 1, 0], [-1, -1, 0], [0, 1, -1], [np.nan] * 3]) / 2
IMAGE_PARTS = ("scan_overview", "indexed_pattern", "source_images")


@cache
def whole_network():
    """Return lines with all that scans can give them; its confidence identifies each point."""
    rng = np.random.default_rng(0)
    ends = rng.uniform((5, 5, -30), (90, 75, 30), (N_LINES, 2, 3))
    points = np.vstack([np.linspace(*pair, POINTS_PER_LINE) for pair in ends])
    n = len(points)
    network = DislocationNetwork(
        points,
        np.arange(n) // POINTS_PER_LINE,
        rng.random(n),
        np.arange(n) / n,
        units="nm",
        pixel_size=2.0,
        incidence=incidence_pair(4),
        image_shape=SHAPE,
        scan_shape=SHAPE,
        to_scan=rotation_affine(20, (24, 20)),
        rejected={"kept": (n, 400.0), "too short": (4, 6.0)},
    ).set_foil_thickness(90, 5)
    images = rng.random((3, *SHAPE), np.float32)
    masks = images > 0.9
    tilts = Rotation.from_rotvec([[0, 0, 0], [9, 4, 0]], degrees=True).as_matrix()
    poses = np.pad(tilts, ((0, 0), (0, 0), (0, 1)))
    in_scans = [moved_points(pose, network.points_in_scan)[:, :2] for pose in poses]

    network.foil_fraction = 0.8
    network.crystal_frame = CrystalFrame.of_foil(FoilOrientation("Ni", (0, 1, 1), (2, 0, 0)))
    network.burgers = VECTORS[network.line_index % len(VECTORS)]
    network.field_map = FieldMap(*masks, np.where(masks[0], np.nan, 90 * images[0]))
    network.scan_overview = ScanOverview(
        images[0], masks[0], points[:, :2], ends[..., :2], images[1], masks[1], ("A note.",)
    )
    network.indexed_pattern = IndexedPattern(images, ends[:1, :, :2], np.array(["(200)"]))
    network.source_images = SourceImages.of_views(images[:2], images[1:], None, network.incidence)
    network.match = Match(
        explained=np.nan,
        measured=images,
        simulated=-images,
        angles=np.arange(3.0),
        step=2.0,
        support=rng.random(n),
        g_dot_b=rng.choice([-1, np.nan, 2], n),
        likelihood=rng.random((n, 3)),
        candidates=VECTORS[:3],
        probability=rng.random((n, 3)),
        next_g=rng.integers(0, 3, (n, 3)),
        refuted=rng.random(n) < 0.5,
    )
    network.series = Series(
        reflections=np.array([[2, 0, 0], [1, 1, -1]]),
        azimuths=np.array([0.0, 55.0]),
        steps=np.array([2.0, 2.0]),
        shapes=np.array([SHAPE, SHAPE]),
        shared_fraction=0.9,
        positions=np.stack(in_scans, axis=1),
        visibility=rng.random((n, 2)),
        g_dot_b=rng.random((n, 2)),
        candidates=VECTORS[:3],
        probability=rng.random((n, 3)),
        junctions=rng.random(n),
        images=tuple(images[:2]),
        is_open=rng.random(n) < 0.5,
    )
    network.note(
        Detection={"weights": {"name": "own", "sha256": "5e"}},
        Refinement={"digest": "d1"},
        Series={"poses": poses.ravel(), "fingerprints": list(map(image_fingerprint, images[:2]))},
    )
    return network


def test_the_table_lists_every_attribute():
    network = DislocationNetwork([], [])
    of_points = {"points", "line_index", "sigma", "confidence"}
    frame = {"units", "pixel_size", "geometry", "incidence", "image_shape", "scan_shape", "to_scan"}
    assert {*vars(network), "provenance"} - of_points - frame == {part.name for part in PARTS}
    for part in PARTS:
        assert (part.take is not None) == (part.basis is Basis.POINTS)
        is_rare = part.basis is Basis.LINES or part.name == "_open_vectors"
        assert is_rare or getattr(whole_network(), part.name) is not None


def edit_table(network, folder, change):
    """Return the network of a .csv after a `change` of its table."""
    path = network.save(folder / "edited.csv")
    change(pd.read_csv(path, float_precision="round_trip")).to_csv(path, index=False)
    return DislocationNetwork.load(path)


def save_and_load(suffix, network, rng, folder):
    return DislocationNetwork.load(network.save(folder / f"network{suffix}"))


def keep(network, rng, folder):
    return network.keep(rng.random(len(network.points)) < 0.95)


def delete_by_hand(network, rng, folder):
    return changed_network(network, Change({int(rng.integers(network.n_lines)): None}))


def convert_units(network, rng, folder):
    return network.rescale(units="µm" if network.units == "nm" else "nm")


def correct_step(network, rng, folder):
    return network.rescale(network.pixel_size * rng.uniform(0.8, 1.2))


def correct_angle(network, rng, folder):
    return network.rescale(stereo_angle=rng.uniform(3, 5))


def reopen_corrections(network, rng, folder):
    first_image, second_image = whole_network().series.images
    file = EditFile(folder / f"{rng.integers(10**9)}.json", "scan")
    file.corrections_for(network, first_image)
    corrected = delete_by_hand(network, rng, folder)
    file.write(Corrections(network, [Edit("delete", ((0, 0),))], corrected))
    return EditFile(file.path, "scan").corrections_for(corrected, second_image).corrected


WITHOUT_IMAGES = (partial(save_and_load, ".vtp"),)
WITH_IMAGES = (
    *(partial(save_and_load, ".npz"), reopen_corrections, keep, delete_by_hand),
    *(convert_units, correct_step, correct_angle),
)


def assert_close(found, expected, name):
    if is_dataclass(expected):
        for field, value in vars(expected).items():
            assert_close(getattr(found, field), value, f"{name}.{field}")
    elif np.asarray(expected).dtype.kind == "f":
        np.testing.assert_allclose(found, expected, rtol=1e-3, err_msg=name)
    else:
        np.testing.assert_equal(found, expected, err_msg=name)


def assert_whole(network, has_images):
    """Compare each part with that of the first network, for the points that are left."""
    first = whole_network()
    sources = np.rint(network.confidence * len(first.points)).astype(int)
    nm_per_unit = 1000 if network.units == "µm" else 1
    step_nm = network.pixel_size * nm_per_unit
    angular = network.incidence[0, 0] / first.incidence[0, 0]
    axial = network.pixel_size / first.pixel_size / angular

    expected = copy(first)
    expected._foil_thickness = 90 / nm_per_unit, 5 / nm_per_unit
    expected.burgers = first.burgers[sources]
    expected.field_map = replace(first.field_map, thickness=axial * first.field_map.thickness)
    expected.source_images = replace(first.source_images, incidence=network.incidence)
    expected.series = replace(first.series.of_points(sources), steps=np.full(2, step_nm))
    rows = {
        name: values[sources]
        for name, values in vars(first.match).items()
        if np.shape(values)[:1] == first.sigma.shape
    }
    expected.match = replace(first.match, step=step_nm, angles=angular * first.match.angles, **rows)
    if not has_images:
        vars(expected).update(dict.fromkeys(IMAGE_PARTS))
        expected.series = replace(expected.series, images=())
        nothing = np.zeros((0, *SHAPE))
        expected.match = replace(expected.match, measured=nothing, simulated=nothing, angles=[])
    for name in {part.name for part in PARTS} - {"provenance", "_rejected"}:
        assert_close(getattr(network, name), getattr(expected, name), name)
    assert network.provenance["Stereo"].items() >= first.provenance["Stereo"].items()
    assert network.rejected.points.sum() == first.rejected.points.sum()
    assert network.rejected.points[0] == len(sources)


@pytest.mark.slow
@pytest.mark.filterwarnings("error::hyperspy_stereo.runtime.warning_classes.RecordedWarning")
@pytest.mark.parametrize("seed", range(16))
def test_every_part_survives_any_steps_in_any_order(seed, tmp_path):
    rng = np.random.default_rng(seed)
    network = whole_network()
    has_images = True
    for step in rng.permutation(WITH_IMAGES + (WITHOUT_IMAGES if seed % 2 else WITH_IMAGES)):
        network = step(network, rng, tmp_path)
        has_images &= step not in WITHOUT_IMAGES
        assert_whole(network, has_images)


@pytest.mark.parametrize(("angle", "n_lines"), [(None, 0), (None, 3), (5, 3)])
def test_a_drawn_line_is_placed_in_all_scans(angle, n_lines):
    whole = whole_network().rescale(stereo_angle=angle)
    part = whole.keep(whole.line_index < n_lines)
    drawn = changed_network(part, Change({n_lines: traces_of(whole)[-1]}))
    last = np.s_[-POINTS_PER_LINE:]
    assert_close(drawn.series.positions[last], whole.series.positions[last], "positions")
    assert np.isnan(drawn.burgers[last]).all()
    assert not drawn.series.probability[last].any()


@pytest.mark.parametrize(
    "change",
    [
        lambda rows: rows[~rows.line.isin([0, 4, 8])],
        lambda rows: rows[rows.line > 1].assign(line=rows.line - 2),
        lambda rows: rows.sort_values("line", ascending=False, kind="stable"),
        lambda rows: rows.iloc[3:-2].round({"x": 1, "y": 1, "z": 1}),
        lambda rows: rows.assign(line=rows.line.mask(rows.index < 5, 77)),
    ],
    ids=["deleted", "renumbered", "reordered", "trimmed and rounded", "split"],
)
@pytest.mark.filterwarnings("ignore:edited.csv may have lost its end")
def test_lines_of_an_edited_table_keep_their_vectors(change, tmp_path):
    first = whole_network()
    edited = edit_table(first, tmp_path, change)
    sources = np.rint(edited.confidence * len(first.points)).astype(int)
    np.testing.assert_array_equal(edited.burgers, first.burgers[sources])
    assert edited.crystal_frame.name == first.crystal_frame.name
    assert np.isfinite(first.density) and np.isnan(edited.density)
    assert "load the .npz" in repr(edited)


def test_lines_of_an_edited_table_keep_their_labels_at_other_depths(tmp_path):
    first = whole_network()
    edited = edit_table(first, tmp_path, lambda rows: rows[rows.line > 5].assign(z=rows.z + 20))
    assert labels_of(edited) == [6, 7, 8]
    np.testing.assert_array_equal(edited.burgers, first.burgers[first.line_index > 5])
    assert "edited.csv" in edited.metadata.Stereo.edits[0]


def test_a_table_that_nobody_has_edited_keeps_its_density(tmp_path):
    first = whole_network()
    loaded = DislocationNetwork.load(first.save(tmp_path / "lines.csv"))
    for name in ("density", "density_error", "foil_thickness"):
        assert getattr(loaded, name) == pytest.approx(getattr(first, name))
    assert np.isnan(loaded.set_foil_thickness(2 * first.foil_thickness).density)


def test_a_reversed_line_loses_its_vector_and_a_sorted_table_is_refused(tmp_path):
    first = whole_network()
    with pytest.warns(UserWarning, match="Line 0 of edited.csv .* no Burgers vector"):
        edited = edit_table(first, tmp_path, lambda rows: pd.concat([rows[11::-1], rows[12:]]))
    assert np.isnan(edited.burgers[:12]).all()
    np.testing.assert_array_equal(edited.burgers[12:], first.burgers[12:])
    with pytest.raises(ValueError, match="as after sorting"):
        edit_table(first, tmp_path, lambda rows: rows.sort_values("z"))


def test_vtk_colours_a_file_of_format_11_by_burgers_vector(tmp_path):
    from vtkmodules.util.numpy_support import vtk_to_numpy
    from vtkmodules.vtkIOXML import vtkXMLPolyDataReader

    network = whole_network()
    reader = vtkXMLPolyDataReader()
    reader.SetFileName(str(network.save(tmp_path / "network.vtp")))
    reader.Update()
    lines = reader.GetOutput()
    assert lines.GetNumberOfLines() == N_LINES
    vectors = vtk_to_numpy(lines.GetPointData().GetArray("burgers"))
    np.testing.assert_array_equal(vectors, np.nan_to_num(network.burgers))
    colours = vtk_to_numpy(lines.GetPointData().GetScalars())
    np.testing.assert_array_equal(colours, np.array([2, 2, 1, 0])[network.line_index % 4])
    legend = lines.GetFieldData().GetAbstractArray("burgers_legend").GetValue(0)
    assert legend == "0: unknown, 1: 1/2[01-1], 2: 1/2[110]"


@pytest.mark.filterwarnings("ignore::hyperspy_stereo.runtime.warning_classes.RecordedWarning")
@pytest.mark.parametrize("suffix", [".ca", ".data"])
@pytest.mark.parametrize("doubts", [[], [MAY_BE_MIRRORED], [f"scans[1]: {FLIP_UNKNOWN}"]])
def test_exports_call_signs_measured_only_without_a_doubt(suffix, doubts, tmp_path):
    network = copy(whole_network())
    network.note(warnings=doubts)
    text = network.save(tmp_path / f"network{suffix}").read_text()
    assert ("were measured" in text) == (not doubts)
    assert ("may be mirrored" in text) == bool(doubts)
    assert ("FS/RH" in text) == (suffix == ".data")
