"""In whatever order steps are called and saved, the report has their warnings and true numbers."""

import re
import warnings
from contextlib import contextmanager
from html import unescape
from itertools import count

import hyperspy.api as hs
import numpy as np
import pytest
from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st
from tifffile import imwrite

import hyperspy_stereo
from hyperspy_stereo import StereoPair, load
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.datasets.demo_scan import ORIENTATION, load_demo_scan
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.geometry.views import stereo_angle
from hyperspy_stereo.runtime.doubt_records import warnings_of
from hyperspy_stereo.simulation.files import write_mib

pytestmark = pytest.mark.usefixtures("reports_without_figures")

SIDE, STEP_NM, SEMI_ANGLE_MRAD = 40, 3.0, 60.0
NUMBER = r"(-?\d+(?:\.\d+)?)"
NAME_OF_SUBJECT = re.compile(r" \[[^][]+\]$")  # which a warning adds to its doubt
SUFFIXES = (".npz", ".vtp", ".csv")
CHANGES = {
    "unit": lambda lines: lines.rescale(units="µm"),
    "pixel": lambda lines: lines.rescale(1.5 * lines.pixel_size),
    "angle": lambda lines: lines.rescale(stereo_angle=0.6 * stereo_angle(lines.incidence)),
    "keep": lambda lines: lines.keep(lines.line_index > 0),
}
# An example takes seconds: the same few run each time, and a failure is not shrunk.
few_examples = settings(
    max_examples=3, deadline=None, derandomize=True, phases=[Phase.explicit, Phase.generate]
)
later_steps = st.lists(st.sampled_from([*CHANGES, *SUFFIXES]), max_size=4)
file_numbers = count()


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """A scan with a flyback frame after each row and an empty pattern, and a shifted pair."""
    folder = tmp_path_factory.mktemp("records")
    counts = np.array(load_demo_scan()[0].data[50 : 50 + SIDE, 40 : 41 + SIDE])
    counts[7, 9] = 0
    write_mib(folder / "foil.mib", counts, counts.shape[:2])
    left, right = stereo_pair().data
    imwrite(folder / "left.tif", left[20:180, :160])
    imwrite(folder / "right.tif", right[26:186, :160])
    return folder


@contextmanager
def shown_warnings():
    """Yield a list that at the end has the texts of all warnings that a user would have seen."""
    texts = []
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", UserWarning)
        yield texts
    own = [each for each in caught if issubclass(each.category, UserWarning)]
    for each in own:
        text = " ".join(str(each.message).split())
        texts.append(NAME_OF_SUBJECT.sub("", text))


def reloaded(saved, folder, suffix=".hspy", lazy=False):
    path = folder / f"saved_{next(file_numbers)}{suffix}"
    saved.save(path)
    return load(path, lazy=lazy)


def changed(lines, steps, folder):
    for step in steps:
        lines = reloaded(lines, folder, step) if step in SUFFIXES else CHANGES[step](lines)
    return lines


def open_scan(folder):
    scan = load(folder / "foil.mib", navigation_shape=(SIDE, SIDE))
    scan.metadata.set_item("Acquisition_instrument.TEM.convergence_angle", SEMI_ANGLE_MRAD)
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = STEP_NM, "nm"
    return scan


def report_of(lines, folder):
    return unescape(lines.report(folder / "report.html").read_text("utf-8"))


def assert_true_numbers(report, lines, claims):
    """Check every number of the methods: `claims` gives the true ones for each phrase."""
    methods = re.search("<h2>Methods</h2></summary>\n<p>(.*)</p>", report)[1]  # all paragraphs
    edits = lines.provenance["Stereo"].get("edits", [])
    claims = claims | {
        "The # views, spanning #°": [len(lines.incidence), stereo_angle(lines.incidence)],
        f"pixels of # {lines.units}": [lines.pixel_size],
    }
    if n_selections := sum(edit.startswith("keep") for edit in edits):
        claims["edited in # step"] = [n_selections]
    if "density of the found lines" in methods:
        claims[f"thickness of # {lines.units}"] = [lines.foil_thickness]
        claims["g·b = #"] = [0]
    if "counted as small loops" in methods:
        claims[f"below # {lines.units} in diameter"] = [lines.small_loops().max_diameter]
    if "density of all lines" in methods:
        claims["divided by #"] = [lines.density / lines.density_of_all_lines[0]]
    for phrase, true in claims.items():
        stated = re.search(phrase.replace("#", NUMBER), methods)
        assert stated, f"{phrase!r} is not in: {methods}"
        for text, value in zip(stated.groups(), true, strict=True):
            last_digit = 10.0 ** -len(text.partition(".")[2])
            assert float(text) == pytest.approx(value, abs=0.6 * last_digit), phrase
        methods = methods.replace(stated[0], "")
    for note in lines.provenance["Stereo"].get("Cleaning", {}).get("notes", []):
        methods = methods.replace(note, "")
    names = rf"\[\d\]|4D-STEM|weights [\w-]+|{hyperspy_stereo.__version__}"
    assert not re.search(r"\d", re.sub(names, "", methods)), methods


@pytest.mark.slow
@few_examples
@given(
    order=st.lists(
        st.sampled_from(["disc", "band", "rotation", "lines", "save", "copy"]), unique=True
    ),
    route=st.sampled_from(["at once", "views", "saved views", "saved map"]),
    min_length=st.sampled_from([None, 30.0]),
    later=later_steps,
)
@example(["lines", "save"], "saved map", 30.0, ["unit", ".csv", "angle", "keep", "pixel"])
@example(["rotation"], "views", None, [".npz"])
def test_the_report_of_a_scan_is_true(folder, order, route, min_length, later):
    with shown_warnings() as shown:
        scan = open_scan(folder)
        for step in order if route == "at once" else [*order, "rotation"]:
            needs_disc = step in ("band", "rotation") and not scan.metadata.has_item("Stereo.Disc")
            if step == "disc" or needs_disc:
                scan.calibrate_disc()
            if step == "band":
                scan.calibrate_kikuchi()
            elif step == "rotation":
                scan.calibrate_rotation()
            elif step == "lines":
                scan.reconstruct(min_confidence=0.9)
            elif step == "save":
                scan = reloaded(scan, folder)
            elif step == "copy":
                scan = scan.deepcopy()
        if route == "at once":
            first = scan.reconstruct(min_length=min_length)
        else:
            views = scan.virtual_stereo("light field")
            views = reloaded(views, folder) if route == "saved views" else views
            maps = views.detect_dislocations()
            maps = reloaded(maps, folder) if route == "saved map" else maps
            first = maps.reconstruct(min_length=min_length)
        lines = changed(first, later, folder)

    report = report_of(lines, folder)
    for cause in ("Left out are", "may be mirrored", "Empty patterns"):
        assert any(cause in text for text in shown)
    assert [text for text in shown if text not in report] == []
    assert "From foil.mib" in report and "Oveisi" in report

    shortest_px = (min_length or 6 * STEP_NM) / STEP_NM
    assert min(arc_length(line[:, :2])[-1] for line in first.lines) >= shortest_px * STEP_NM
    widening = stereo_angle(lines.incidence) / stereo_angle(first.incidence)
    found, settings = scan.metadata.Stereo, first.metadata.Stereo.Reconstruction
    claims = {
        "# × # positions": [SIDE, SIDE],
        "semi-angle # mrad": [SEMI_ANGLE_MRAD * widening],
        "measured from the parallax as #° ± #°": [found.scan_rotation, found.scan_rotation_sigma],
        "probability of at least #": [0.5],
        f"length of at least # {lines.units}": [shortest_px * lines.pixel_size],
        "#% of the visible length was estimated": [100 * settings.estimated_recall],
        "#% of the traced points": [100 * settings.estimated_precision],
    }
    assert_true_numbers(report, lines, claims)
    depth_ratio = np.median(lines.points[:, 2]) / np.median(first.points[:, 2])
    assert lines.metadata.Stereo.defocus == pytest.approx(found.defocus * depth_ratio, rel=0.2)


def in_micrometres(scan):
    scan.axes_manager.convert_units("navigation", "µm")
    return scan


SCAN_CHANGES = {
    "units": in_micrometres,
    "gain": lambda scan: scan * 2,
    "denoise": lambda scan: scan.denoise(),
}


@pytest.mark.long
@settings(few_examples, max_examples=1)
@given(
    before=st.lists(st.sampled_from(list(SCAN_CHANGES)), unique=True),
    converts_later=st.booleans(),
    between=st.lists(st.sampled_from(["unit", ".npz"]), max_size=2),
    later=later_steps,
)
@example(["denoise", "units"], False, [".npz"], ["pixel", "keep"])
@example(["gain"], True, ["unit"], ["angle", ".vtp", "unit"])
def test_a_refinement_is_true_after_any_steps(
    folder, copy_calibrated_scan, before, converts_later, between, later
):
    scan = copy_calibrated_scan()
    scan = scan.inav[20:52, 70:102]
    with shown_warnings() as shown:
        for step in before:
            scan = SCAN_CHANGES[step](scan)
        traced = changed(scan.reconstruct(), between, folder)
        refined = (in_micrometres(scan) if converts_later else scan).refine(traced, ORIENTATION)
        lines = changed(refined, later, folder)

    report = report_of(lines, folder)
    assert [text for text in shown if text not in report] == []
    assert any("denoised" in text for text in shown) == ("denoise" in before)
    assert ("two halves of the electrons" in report) == ("denoise" not in before)
    assert refined.match.explained > 0.5
    assert f"{refined.match.explained:.0%}" in report
    # In px of the scan, the depths do not depend on any unit.
    depths = [np.median(each.points_in_scan[:, 2]) for each in (traced, refined)]
    assert depths == pytest.approx([200 / STEP_NM] * 2, rel=0.3)
    stretch = np.ptp(lines.points[:, 2]) / np.ptp(refined.points[:, 2])
    if "keep" not in later and ".csv" not in later:
        assert lines.foil_thickness == pytest.approx(stretch * refined.foil_thickness, rel=0.01)


@pytest.mark.long
@few_examples
@given(
    order=st.lists(st.sampled_from(["align", "save", "lazy", "angle", "crop"]), unique=True),
    saves_map=st.booleans(),
    later=later_steps,
)
@example(["save", "align", "crop"], True, ["keep", "unit", ".vtp", "angle"])
def test_the_report_of_a_pair_is_true(folder, order, saves_map, later):
    with shown_warnings() as shown:
        images = [hs.load(folder / name) for name in ("left.tif", "right.tif")]
        pair = StereoPair.from_images(*images, stereo_angle=6, pixel_size=2)
        for step in order:
            if step == "align":
                pair = pair.align()
            elif step in ("save", "lazy"):
                pair = reloaded(pair, folder, lazy=step == "lazy")
            elif step == "angle":
                pair.set_incidence([[30, 0], [-30, 0]])
            elif step == "crop":
                pair = pair.isig[8:, 8:]
        maps = pair.detect_dislocations("ridge")
        maps = reloaded(maps, folder) if saves_map else maps
        first = maps.reconstruct(min_confidence=0.6, min_length=30)
        lines = changed(first.rescale(first.pixel_size, units="nm"), later, folder)

    report = report_of(lines, folder)
    assert any("without its unit" in text for text in shown)
    assert [text for text in shown if text not in report] == []
    assert "From left.tif, right.tif" in report and "Oveisi" not in report
    assert "fitted to the images of all views" in report

    assert (first.confidence >= 0.6).all()
    claims = {
        "threshold #": [maps.metadata.Stereo.Detection.threshold],
        "confidence below #": [0.6],
        f"shorter than # {lines.units}": [30 * lines.pixel_size / first.pixel_size],
    }
    if "align" in order:
        claims["residual of # px"] = [pair.metadata.Stereo.Alignment.residual]
    assert_true_numbers(report, lines, claims)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_doubt_that_was_settled_leaves_the_record(folder):
    def is_doubted(result):
        return any("may be mirrored" in text for text in warnings_of(result))

    scan = open_scan(folder).calibrate_disc().calibrate_rotation()
    assert is_doubted(scan.virtual_stereo()) and is_doubted(scan.refocus())
    assert not is_doubted(scan.virtual_stereo(rotation=-18.0))
    assert not is_doubted(scan.deepcopy().calibrate_rotation(defocus_sign=1))
    assert not is_doubted(scan.reconstruct(defocus_sign=1))

    defocus = scan.metadata.Stereo.defocus
    halved = scan.calibrate_disc(SEMI_ANGLE_MRAD / 2).metadata.Stereo
    assert halved.defocus == pytest.approx(2 * defocus, rel=0.01)


def test_sources_are_named_however_they_were_loaded(tmp_path):
    for number in range(12):
        imwrite(tmp_path / f"frame_{number}.tif", np.eye(8) * number)
    series = load(tmp_path / "frame_*.tif")
    assert series.metadata.Stereo.sources == "frame_0.tif to frame_11.tif (12 files)"

    hs.signals.Signal2D(np.ones((4, 4, 8, 8))).save(tmp_path / "grain.hspy")
    scan = hs.load(tmp_path / "grain.hspy", signal_type="Diffraction4D-Stereo")
    assert scan.virtual_stereo(masks=np.eye(8)).metadata.Stereo.sources == "grain.hspy"
