"""The chain reads all views of its scan, and segments are read as a coarse light field."""

import warnings

import dask
import dask.array as da
import h5py
import hyperspy.api as hs
import numpy as np
import pytest
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo import DislocationNetwork, StereoPair
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.engines.light_field.segments.apertures import even_sectors
from hyperspy_stereo.plotting.report.methods import methods_of
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of, warnings_of
from hyperspy_stereo.signals.steps.few_views.apertures import read_apertures
from hyperspy_stereo.signals.steps.segments import stated_kikuchi_azimuth

ANGLE = 60.0


def from_segments(images, rotation=0.0, detector_radius=ANGLE, **options):
    azimuths, _, inner, outer = even_sectors(len(images)).T
    radii = {"inner": detector_radius * inner, "outer": detector_radius * outer}
    return StereoPair.from_segments(
        images, azimuths=azimuths + rotation, convergence_angle=ANGLE, **radii, **options
    )


def chain(views):
    return views.detect_dislocations().reconstruct()


def what_was_read(lines):
    detection = lines.metadata.Stereo.Detection
    return detection.read if detection.method == "light field" else "matched"


def agreement(lines, reference):
    """Return the fraction of the reference that has a point within 2 px, and 15 nm in depth."""
    points, expected = lines.points_in_scan, reference.points_in_scan
    distance, nearest = cKDTree(points[:, :2]).query(expected[:, :2])
    error = (points[nearest, 2] - expected[:, 2]) * reference.pixel_size
    return np.mean((distance < 2) & (np.abs(error - np.median(error)) < 15))


@pytest.fixture(scope="module")
def scan():
    scan = load_demo_scan()[0].calibrate_disc(ANGLE)
    return scan.calibrate_kikuchi().calibrate_rotation(defocus_sign=1)


@pytest.fixture(scope="module")
def of_scan(scan):
    return scan.reconstruct()


@pytest.fixture(scope="module")
def maps(scan):
    return scan.virtual_stereo().detect_dislocations()


@pytest.fixture(scope="module")
def segments(scan):
    """Sixteen images with unequal gains, and nothing of their scan."""
    virtual = scan.virtual_stereo(segments=16)
    images = virtual.data * np.random.default_rng(0).uniform(0.5, 2, (16, 1, 1))
    known = {"pixel_size": 3.0, "units": "nm", "kikuchi": stated_kikuchi_azimuth(virtual) + 2}
    return from_segments(images, scan.metadata.Stereo.scan_rotation, **known)


@pytest.fixture(scope="module")
def segment_maps(segments):
    return segments.detect_dislocations()


def test_apertures_follow_a_selection_and_a_mirror_of_the_views():
    views = from_segments(np.random.default_rng(0).random((8, 16, 16)), 20.0)
    apertures, _ = read_apertures(views, 0.0)
    changed, _ = read_apertures(views.inav[2:].isig[::-1], 0.0)
    np.testing.assert_allclose(changed, apertures[2:, :, ::-1], atol=1e-6)
    assert not views.set_incidence(2 * views.incidence).metadata.has_item("Stereo.Apertures")


def test_segments_beyond_the_disc_are_left_out():
    images = np.random.default_rng(0).random((16, 16, 16))
    with pytest.warns(UserWarning, match=r"\[12, 13, 14, 15\] lie outside"):
        views = from_segments(images, detector_radius=1.4 * ANGLE)
    np.testing.assert_allclose(views.data, images[:12])


@pytest.mark.slow
def test_the_chain_gives_the_lines_of_all_views_and_says_so(scan, maps, of_scan):
    np.testing.assert_array_equal(scan.virtual_stereo().data, scan.virtual_stereo("pair").data)
    assert (type(maps).__name__, maps.n_views) == ("DislocationMap", 2)
    lines = maps.reconstruct()
    np.testing.assert_allclose(lines.points, of_scan.points)
    np.testing.assert_allclose(lines.sigma, of_scan.sigma)
    assert lines.density == pytest.approx(of_scan.density)
    assert warnings_of(lines) == warnings_of(of_scan) == []
    assert f"all {len(of_scan.incidence)} views of the scan" in repr(lines)
    assert f"The {len(of_scan.incidence)} views" in methods_of(lines, "Dislocations")[0]
    assert scan.inspect(lines).lines.n_lines == lines.n_lines


@pytest.mark.long
def test_a_choice_of_layout_method_or_option_is_followed(scan, maps):
    pair = scan.virtual_stereo()
    assert what_was_read(chain(scan.virtual_stereo("pair"))) == "segments"
    assert what_was_read(chain(scan.virtual_stereo(shape="circle"))) == "segments"
    for options in ({"method": "unet"}, {"scales": 1}, {"weights": "detector-lines-4"}):
        assert pair.detect_dislocations(**options).metadata.Stereo.Detection.method == "unet"
    matched = maps.reconstruct(disparity_range=(0, 12))
    assert what_was_read(matched) == "matched" and matched.n_lines > 0
    assert maps.reconstruct(min_length=100).n_lines < maps.reconstruct().n_lines


def blur_in_place(pair):
    pair.data[:] = ndimage.gaussian_filter(pair.data, (0, 0.6, 0.6))
    return pair


@pytest.mark.slow
@pytest.mark.parametrize("change", [lambda pair: pair.isig[89:19:-1, 20:90], blur_in_place])
def test_changed_views_give_the_result_of_those_two(scan, change):
    with pytest.warns(UserWarning, match="views were changed"):
        lines = chain(change(scan.virtual_stereo()))
    np.testing.assert_allclose(lines.points, chain(change(scan.virtual_stereo("pair"))).points)


@pytest.mark.slow
def test_a_pair_keeps_the_calibration_of_its_scan_but_notices_other_patterns(scan, of_scan):
    other = scan.deepcopy()
    pair = other.virtual_stereo()
    other.metadata.Stereo.scan_rotation += 180
    np.testing.assert_allclose(chain(pair.deepcopy()).points, of_scan.points)
    other.data[:5] = other.data[5:10]
    with pytest.warns(UserWarning, match="scan was changed"):
        assert what_was_read(chain(pair)) == "segments"


@pytest.mark.slow
def test_a_computed_pair_outlives_the_file_of_its_scan(scan, tmp_path):
    scan.save(tmp_path / "scan.hspy", compression=None)
    lazy = hs.load(tmp_path / "scan.hspy", lazy=True)
    pair = lazy.virtual_stereo()
    pair.compute()
    lazy.close_file()
    with pytest.warns(UserWarning, match="file closed"):
        assert what_was_read(chain(pair)) == "segments"


@pytest.mark.long
@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize(("name", "lazy"), [("a.hspy", False), ("a.hspy", True), ("a.zspy", True)])
def test_a_reopened_pair_gives_the_same_lines(scan, of_scan, tmp_path, name, lazy):
    pair = (scan.as_lazy() if lazy else scan).virtual_stereo()
    pair.save(tmp_path / name)
    reopened = hs.load(tmp_path / name, lazy=lazy)
    reopened.save(tmp_path / name, overwrite=True)
    for each in (pair, reopened):
        assert not each.metadata.has_item("Stereo.AllViews")
    for each in (reopened, hs.load(tmp_path / name, lazy=lazy)):
        lines = chain(each)
        np.testing.assert_allclose(lines.points, of_scan.points, atol=0.01)
        assert lines.density == pytest.approx(of_scan.density, rel=1e-3)


@pytest.mark.slow
@pytest.mark.filterwarnings("error:These views were changed", "error:This pair has lost")
def test_a_cropped_pair_keeps_all_views_also_in_its_file(scan, of_scan, tmp_path):
    part = scan.virtual_stereo().isig[15:95, 20:90]
    lines = chain(part)
    assert what_was_read(lines) == "scan"
    assert agreement(of_scan, lines) > 0.85
    part.save(tmp_path / "part.hspy")
    in_place = scan.virtual_stereo().isig[10:, :]
    in_place.crop(1, 5, 85)
    in_place.crop(2, 20, 90)
    for each in (hs.load(tmp_path / "part.hspy"), in_place):
        np.testing.assert_allclose(chain(each).points, lines.points, atol=0.01)


@pytest.mark.slow
def test_a_pair_of_a_later_format_is_refused(scan, tmp_path):
    scan.virtual_stereo().save(tmp_path / "pair.hspy")
    with h5py.File(tmp_path / "pair.hspy", "r+") as file:
        (experiment,) = file["Experiments"].values()
        stored = experiment["metadata/Stereo/AllViews"].attrs
        assert stored["format"] == 1
        stored["format"] = 2
    with pytest.raises(ValueError, match="later version"):
        hs.load(tmp_path / "pair.hspy")


@pytest.mark.slow
def test_a_new_signal_of_a_pair_says_what_it_has_lost(scan):
    with pytest.warns(UserWarning, match="has lost its scan"):
        assert what_was_read(chain(StereoPair(scan.virtual_stereo()))) == "segments"


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["maps", "segment_maps"])
class TestMapWithVolume:
    @pytest.mark.parametrize(("name", "lazy"), [("a.hspy", False), ("a.zspy", True)])
    def test_it_gives_the_same_lines_when_reopened(self, kind, name, lazy, request, tmp_path):
        maps = request.getfixturevalue(kind)
        maps.save(tmp_path / name)
        reopened = hs.load(tmp_path / name, lazy=lazy)
        assert reopened.metadata.Stereo.Detection.Volume.format == 5
        np.testing.assert_allclose(reopened.reconstruct().points, maps.reconstruct().points)

    def test_a_crop_keeps_the_depths_of_its_part(self, kind, request):
        maps = request.getfixturevalue(kind)
        part = maps.isig[25:85, 20:70].reconstruct()
        x, y = part.points[:, :2].T / part.pixel_size
        assert min(x.min(), y.min()) > -2 and x.max() < 61 and y.max() < 51
        assert agreement(maps.reconstruct(), part) > 0.85

    def test_an_edit_is_not_ignored(self, kind, request):
        edited = request.getfixturevalue(kind).deepcopy()
        edited.data[:, :50] = 0
        with pytest.warns(UserWarning, match="map was changed"):
            lines = edited.reconstruct()
        assert what_was_read(lines) == "matched"
        assert lines.points[:, 1].min() / lines.pixel_size > 45


@pytest.mark.slow
def test_the_lazy_chain_reads_its_scan_once_and_only_at_the_end(scan, of_scan):
    n_read = []

    def read(block):
        n_read.append(block.size)
        return block

    lazy = scan.as_lazy()
    lazy.data = da.from_array(scan.data, (8, 8, -1, -1)).map_blocks(read, meta=scan.data)
    with dask.config.set({"hyperspy_stereo.memory_limit": "1 kB"}):
        pair = lazy.virtual_stereo()
        n_read.clear()
        maps = pair.detect_dislocations()
        assert maps._lazy and sum(n_read) == 0
        lines = maps.reconstruct()
    assert sum(n_read) == scan.data.size
    np.testing.assert_allclose(lines.points, of_scan.points, atol=0.01)


@pytest.mark.slow
def test_computing_or_saving_a_lazy_step_loses_nothing(scan, maps, of_scan, tmp_path):
    pair = scan.as_lazy().virtual_stereo()
    lazy_maps = pair.detect_dislocations()
    cropped = lazy_maps.isig[25:85].reconstruct()
    np.testing.assert_allclose(cropped.points, maps.isig[25:85].reconstruct().points, atol=0.01)
    lazy_maps.save(tmp_path / "maps.hspy")
    lazy_maps.compute()
    pair.compute()
    of_eager = scan.virtual_stereo().as_lazy().detect_dislocations()
    for each in (lazy_maps, hs.load(tmp_path / "maps.hspy"), pair.detect_dislocations(), of_eager):
        np.testing.assert_allclose(each.reconstruct().points, of_scan.points, atol=0.01)


@pytest.mark.slow
def test_segments_give_the_depths_of_their_scan(scan, segment_maps, of_scan):
    for lines in (segment_maps.reconstruct(), chain(scan.virtual_stereo(segments=(2, 8)))):
        flat = lines.replaced(points=lines.points * (1, 1, 0))
        assert agreement(lines, of_scan) > agreement(flat, of_scan) + 0.2
        assert "16 detectors" in repr(lines) and "halves" not in repr(lines)
        assert "nearly_flat" not in doubt_codes_of(lines)


@pytest.mark.slow
def test_a_band_that_is_not_given_is_guessed_aloud(segments):
    views = segments.deepcopy()
    del views.metadata.Stereo.kikuchi_direction
    with pytest.warns(UserWarning, match="band is taken to run at.*can be far off"):
        maps = views.detect_dislocations()
    assert f"at {maps.metadata.Stereo.Detection.band_azimuth:.0f}°" in warnings_of(maps)[0]


@pytest.mark.long
def test_lazy_segments_stay_lazy(segments, segment_maps):
    lazy_maps = segments.as_lazy().detect_dislocations()
    assert lazy_maps._lazy
    np.testing.assert_allclose(lazy_maps.data.compute(), segment_maps.data, atol=1e-4)
    np.testing.assert_allclose(lazy_maps.reconstruct().points, segment_maps.reconstruct().points)


@pytest.mark.long
def test_lines_of_segments_are_scored_reported_and_corrected(segments, segment_maps, tmp_path):
    lines = DislocationNetwork.load(segment_maps.reconstruct().save(tmp_path / "lines.npz"))
    assert lines.topology_score(lines).similarity == pytest.approx(1)
    assert "Wiener filter" in lines.report(tmp_path / "report.html").read_text("utf-8")
    longest = lines.lines[lines.line_lengths.argmax()]
    with warnings.catch_warnings():
        warnings.filterwarnings("error", "These views show only")
        inspector = lines.inspect(segments, tmp_path / "edits.json")
    inspector.delete(longest[len(longest) // 2])
    assert lines.inspect(segments, tmp_path / "edits.json").lines.n_lines == lines.n_lines - 1
    assert inspector.draw(longest[2, :2], longest[25, :2]).lines.n_lines == lines.n_lines
    with pytest.raises(ValueError, match="only to whole 4D scans"):
        inspector.refine()
    with pytest.raises(ValueError, match="other images"):
        lines.inspect(segments.isig[:50])


@pytest.mark.slow
def test_the_weights_of_segments_are_refused_for_a_scan(scan):
    with pytest.raises(ValueError, match="read the images of segments"):
        scan.reconstruct(weights="segments-1")


@pytest.mark.slow
@pytest.mark.parametrize(("method", "dose_fraction"), [("auto", 0.1), ("unet", 1.0)])
def test_results_that_are_hardly_better_than_flat_say_so(scan, of_scan, method, dose_fraction):
    innermost = scan.virtual_stereo(segments=12).inav[:4]
    innermost.data[:] = np.random.default_rng(0).binomial(innermost.data.astype(int), dose_fraction)
    with pytest.warns(UserWarning, match=r"one depth for all lines.*s\.reconstruct\(\)"):
        lines = innermost.detect_dislocations(method).reconstruct()
    assert "nearly_flat" in doubt_codes_of(lines)
    flat = lines.replaced(points=lines.points * (1, 1, 0))
    assert agreement(lines, of_scan) < agreement(flat, of_scan) + 0.15
