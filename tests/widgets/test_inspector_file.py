"""The corrections of a scan stay with the lines that they were made on."""

import json
import warnings
import zlib

import numpy as np
import pytest

from hyperspy_stereo import AlignmentWarning, DislocationNetwork
from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.image.fingerprint import image_fingerprint, is_same_image

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


@pytest.fixture(scope="module")
def whole(copy_calibrated_scan):
    return copy_calibrated_scan()


@pytest.fixture(scope="module")
def scan(whole):
    return whole.inav[56:104, 56:104]


@pytest.fixture(scope="module")
def lines(scan):
    return scan.reconstruct()


@pytest.fixture
def path(tmp_path):
    return tmp_path / "edits.json"


def middle(lines, number):
    points = traces_of(lines)[number].points
    return points[len(points) // 2]


def write_version_2(path, scan, lines, position):
    sizes = np.append(scan.data.shape, np.bincount(lines.line_index)).astype(np.float32)
    content = {
        "format": "hyperspy_stereo edits",
        "version": 2,
        "image": f"{zlib.crc32(sizes.tobytes()):08x}",
        "edits": [{"tool": "delete", "positions": [list(position[:2])]}],
    }
    path.write_text(json.dumps(content))


def test_a_fingerprint_survives_gain_and_tells_noise_apart():
    first, second = np.random.default_rng(0).normal(np.arange(150), 3, (2, 70, 150))
    same, other, part = map(image_fingerprint, (np.rint(40 * first + 7), second, first[1:]))
    assert is_same_image(image_fingerprint(first), same)
    assert not is_same_image(same, other)
    assert not is_same_image(same, part)


@pytest.mark.slow
@pytest.mark.parametrize(
    "change", [{"pixel_size": 2.4}, {"units": "µm"}, {"stereo_angle": 5.0}], ids=str
)
def test_corrections_follow_a_corrected_calibration(scan, lines, path, change):
    at = middle(lines, 1)
    first = scan.inspect(lines, path).delete(middle(lines, 0)).drag(at, at + np.array([0, 0, 30]))
    with warnings.catch_warnings():
        warnings.simplefilter("error", AlignmentWarning)
        second = scan.inspect(lines.rescale(**change), path)
    wanted = first.lines.rescale(**change)
    assert second.lines.units == wanted.units
    np.testing.assert_allclose(second.lines.points[:, :2], wanted.points[:, :2])
    np.testing.assert_allclose(middle(second.lines, 1), middle(wanted, 1), rtol=1e-3)  # dragged
    assert second.undo().undo().lines.n_lines == lines.n_lines


@pytest.mark.slow
def test_new_lines_leave_the_corrected_lines_as_they_are(scan, lines, path):
    first = scan.inspect(lines, path).delete(middle(lines, 2))
    with pytest.warns(AlignmentWarning, match="made on other lines"):
        second = scan.inspect(scan.reconstruct(thickness=1.2 * lines.foil_thickness), path)
    np.testing.assert_array_equal(second.lines.points, first.lines.points)
    assert "made on other lines" in second.lines.metadata.Stereo.warnings[-1]
    assert second.widget is not None
    assert second._picture()[:4] == b"\x89PNG"


@pytest.mark.slow
def test_lines_and_files_of_another_scan_are_noticed(whole, scan, lines, path, tmp_path):
    other = whole.inav[:48, :48]
    with pytest.raises(ValueError, match="found in another scan"):
        other.inspect(lines)
    without_images = DislocationNetwork.load(lines.save(tmp_path / "lines.csv"))
    with pytest.warns(AlignmentWarning, match="another scan"):
        other.inspect(without_images)
    with warnings.catch_warnings():
        warnings.simplefilter("error", AlignmentWarning)
        scan.inspect(without_images, path).delete(middle(lines, 0))
    with pytest.raises(ValueError, match="made on another scan"):
        other.inspect(path=path)


@pytest.mark.slow
def test_a_file_of_version_2_is_repeated_at_its_positions(scan, lines, path):
    write_version_2(path, scan, lines, middle(lines, 0))
    text, deleted = path.read_text(), lines.line_lengths[0]
    newer = scan.reconstruct(thickness=1.2 * lines.foil_thickness)
    for start in (lines, newer):
        with pytest.warns(AlignmentWarning, match="at their positions.*this scan step, 3 nm"):
            corrected = scan.inspect(start, path).lines
        assert corrected.n_lines == start.n_lines - 1
        assert start.total_length - corrected.total_length == pytest.approx(deleted, rel=0.25)
    assert path.read_text() == text


@pytest.mark.slow
def test_a_step_of_version_2_that_fits_no_line_is_kept(scan, lines, path):
    write_version_2(path, scan, lines, (500.0, 500.0))
    editor = scan.inspect(lines, path)
    assert editor.lines.n_lines == lines.n_lines
    editor.delete(middle(lines, 0))
    assert [[500, 500]] in [step["positions"] for step in json.loads(path.read_text())["edits"]]
