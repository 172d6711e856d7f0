"""detect_dislocations: the choice of method, lazy views, and what is written down."""

import hashlib
import re

import dask.array as da
import hyperspy.api as hs
import numpy as np
import pytest
from PIL import Image, ImageDraw, ImageFont

from hyperspy_stereo import StereoPair
from hyperspy_stereo.lines.detection.neural_detector import unet_probability
from hyperspy_stereo.signals.steps.detecting import DEFAULT_METHOD


@pytest.fixture
def views():
    x = np.arange(80)
    images = np.random.default_rng(0).normal(1, 0.03, (2, 64, 80))
    for view, at in enumerate((30, 36)):
        images[view] -= 0.4 * np.exp(-((x - at) ** 2) / 2 / 1.7**2)
    return images


@pytest.fixture
def pair(views):
    return StereoPair.from_images(*views, stereo_angle=8, pixel_size=2, units="nm")


def test_network_finds_what_the_kernel_finds(pair, views, tiny_detector):
    maps = pair.detect_dislocations(method="unet", weights=tiny_detector)
    for view in range(2):
        line, boundary = unet_probability(views[view], tiny_detector, second_look=False)
        # Not equal to the last bit: torch rounds by the number of its threads.
        np.testing.assert_allclose(maps.data[view], line, atol=1e-5)
        np.testing.assert_allclose(maps.attached("boundary")[view], boundary, atol=1e-5)
    np.testing.assert_array_equal(maps.attached("images"), views)
    assert maps.mask()[0, :, 30].mean() > 0.9
    network = maps.reconstruct(min_confidence=0)
    assert np.nanmedian(network.disparity_map()) == pytest.approx(6, abs=0.5)


def test_what_decided_the_result_is_written_down(pair, tiny_detector):
    maps = pair.detect_dislocations("unet", weights=str(tiny_detector), scales=1)
    told = maps.metadata.Stereo.Detection
    assert (told.method, told.scales, told.threshold) == ("unet", 1, 0.5)
    assert told.weights.as_dictionary() == {
        "name": "tiny",
        "version": "0.1",
        "sha256": hashlib.sha256(tiny_detector.read_bytes()).hexdigest(),
        "file": str(tiny_detector.resolve()),
    }
    ridges = pair.detect_dislocations("ridge", polarity="auto").metadata.Stereo.Detection
    assert (ridges.method, ridges.polarity) == ("ridge", "auto")
    assert not ridges.has_item("weights")


def test_an_option_at_its_default_is_as_if_left_out(pair):
    maps = pair.detect_dislocations("ridge", scales="auto", augment=False, sensitivity=1.0)
    assert np.array_equal(maps.data, pair.detect_dislocations("ridge").data)
    assert not maps.metadata.Stereo.Detection.has_item("sensitivity")
    with pytest.raises(ValueError, match="augment is an option of method='unet'"):
        pair.detect_dislocations("ridge", augment=True)


@pytest.mark.filterwarnings("ignore::FutureWarning")
@pytest.mark.parametrize("ending", ["hspy", "zspy"])
def test_metadata_survive_slicing_and_saving(pair, tiny_detector, tmp_path, ending):
    maps = pair.detect_dislocations("unet", weights=tiny_detector)
    told = maps.metadata.Stereo.Detection.weights.as_dictionary()
    maps.save(tmp_path / f"maps.{ending}")
    loaded = hs.load(tmp_path / f"maps.{ending}")
    for other in (maps.inav[1], maps.isig[4:60, :50], maps.deepcopy(), loaded):
        assert other.metadata.Stereo.Detection.method == "unet"
        assert other.metadata.Stereo.Detection.weights.as_dictionary() == told
    np.testing.assert_array_equal(loaded.data, maps.data)


@pytest.mark.parametrize("method", ["unet", "ridge"])
def test_lazy_views_stay_lazy(pair, tiny_detector, method):
    weights = {"weights": tiny_detector} if method == "unet" else {}
    lazy = pair.as_lazy().detect_dislocations(method, **weights)
    assert type(lazy).__name__ == "LazyDislocationMap"
    assert isinstance(lazy.data, da.Array)
    assert lazy.data.chunks[0] == (1, 1)
    eager = pair.detect_dislocations(method, **weights)
    np.testing.assert_allclose(lazy.data.compute(scheduler="threads"), eager.data, atol=1e-5)


def test_default_method_is_the_one_constant(pair, tiny_detector):
    weights = {"weights": tiny_detector} if DEFAULT_METHOD == "unet" else {}
    assert pair.detect_dislocations(**weights).metadata.Stereo.Detection.method == DEFAULT_METHOD


@pytest.mark.parametrize(
    ("call", "error", "message"),
    [
        ({"method": "magic"}, ValueError, "must be one of"),
        ({"method": "unet", "polarity": "white"}, ValueError, 'Give "dark" or "bright"'),
        ({"method": "unet", "sensitivity": 2}, ValueError, "leave it out"),
        ({"method": "ridge", "weights": "x"}, ValueError, r"method='unet', weights="),
        ({"method": "ridge", "augment": True}, ValueError, r"method='unet'"),
        (
            {"method": "unet", "colour": 1},
            TypeError,
            "unexpected keyword argument 'colour'",
        ),
        ({"method": "unet", "weights": "no-such-weights"}, ValueError, "no weights named"),
        ({"method": "unet", "weights": "model.pt"}, ValueError, "pickle"),
        ({"method": "unet", "weights": 3}, TypeError, "weights is 3"),
    ],
)
@pytest.mark.parametrize("lazy", [False, True])
def test_wrong_calls_are_refused_at_once(pair, call, error, message, lazy):
    with pytest.raises(error, match=message):
        (pair.as_lazy() if lazy else pair).detect_dislocations(**call)


def test_short_work_shows_no_bar(pair, tiny_detector, capsys):
    pair.detect_dislocations("unet", weights=tiny_detector, show_progressbar=True)
    assert capsys.readouterr().out == ""


@pytest.fixture
def many_views():
    """63 noisy views of one line, 4 px of disparity between the outermost; in one of them alone it
    is hardly seen."""
    along, across = np.meshgrid(np.linspace(48, -48, 21), [-8.0, 0.0, 8.0])
    incidence = np.column_stack([along.ravel(), across.ravel()])
    x = np.arange(80)
    images = np.random.default_rng(1).normal(1, 0.25, (63, 64, 80))
    for image, theta in zip(images, incidence, strict=True):
        image -= 0.4 * np.exp(-((x - 40 + 4 * theta[0] / 96) ** 2) / 2 / 1.7**2)
    return StereoPair(images).set_incidence(incidence)


@pytest.mark.long
def test_lines_of_many_noisy_views_are_found_together(many_views):
    maps = many_views.detect_dislocations("ridge")
    assert maps.data.shape == many_views.data.shape
    assert maps.mask()[:, 5:-5].any(axis=2).mean() > 0.95
    lines = maps.reconstruct()
    assert lines.n_lines == 1 and len(lines.points) > 50
    assert np.median(lines.points[:, 2]) == pytest.approx(4 / 0.096, rel=0.1)
    lazy = many_views.as_lazy().detect_dislocations("ridge")
    np.testing.assert_allclose(lazy.data.compute(), maps.data, atol=1e-6)


@pytest.mark.slow
def test_maps_of_many_views_know_from_where_they_were_seen(many_views):
    """A map is that of a group; without the others of it a view looks from elsewhere."""
    maps = many_views.detect_dislocations("ridge")
    assert np.abs(maps.reconstruct().incidence[:, 0]).max() < 45  # not the 48 mrad of the views
    whole, most = (m.reconstruct(refine=None).points[:, 2] for m in (maps, maps.inav[3:]))
    assert np.median(most) == pytest.approx(np.median(whole), rel=0.03)
    for few in (maps.inav[:5], maps.inav[:21].inav[::20]):
        with pytest.raises(ValueError, match=r"before detect_dislocations\(\)"):
            few.reconstruct(refine=None)


def test_a_warning_names_views_and_not_groups(many_views, tiny_detector):
    noise = many_views._deepcopy_with_new_data(np.random.default_rng(0).normal(1, 1, (63, 64, 80)))
    with pytest.warns(UserWarning) as told:
        maps = noise.detect_dislocations(weights=tiny_detector)
    lists = [re.match(r"In images? ((\d+, )+)", str(w.message))[1] for w in told]
    named = {int(n) - 1 for each in lists for n in re.findall(r"\d+", each)}  # they count from 1
    groups = np.unique(maps.metadata.Stereo.Detection.seen_from, axis=0, return_index=True)[1]
    assert named <= set(groups.tolist())


def with_text(shift, size, caption="BF 200 kV  x50k  g=002"):
    """An 8-bit view of one line, with white text."""
    y, x = np.mgrid[:192, :192].astype(float)
    line = np.exp(-((x - 96 - 15 * np.sin(y / 30) - shift) ** 2) / 8)
    noise = 0.03 * np.random.default_rng(shift + 3).normal(size=x.shape)
    view = Image.fromarray((150 * (1 - 0.3 * line + noise)).astype(np.uint8))
    ImageDraw.Draw(view).text((8, 5), caption, fill=255, font=ImageFont.load_default(size))
    return np.asarray(view)


@pytest.mark.slow
@pytest.mark.parametrize("kept", [np.asarray, da.from_array], ids=["in memory", "lazy"])
@pytest.mark.parametrize("size", [10, 18])
def test_text_that_was_burnt_into_both_views_is_no_line(size, kept):
    views = [kept(with_text(shift, size)) for shift in (-3, 3)]
    mask = StereoPair.from_images(*views, 8).detect_dislocations().mask()
    assert mask[:, 40:-10].any(axis=2).mean() > 0.9
    assert not mask[:, :20, :60].any()


@pytest.mark.long
@pytest.mark.parametrize("kept", [np.asarray, da.from_array], ids=["in memory", "lazy"])
@pytest.mark.parametrize("method", ["ridge", "unet"])
def test_lines_above_a_data_strip_are_found_as_without_it(method, kept):
    plain = np.stack([with_text(shift, 10, "") for shift in (-3, 3)])
    strip = np.full((2, 24, 192), 255, np.uint8)
    strip[:, 8:16, 10:180:7] = strip[:, 8:16, 12:180:7] = strip[:, 8:16:7, 11:180:7] = 0
    pages = np.concatenate([plain, strip], axis=1)
    lines = StereoPair.from_images(*plain, 8).detect_dislocations(method).data
    pair = StereoPair.from_images(*(kept(page) for page in pages), 8)
    if kept is np.asarray:
        with pytest.warns(UserWarning, match=r"isig\[:, :192\]"):
            found = pair.detect_dislocations(method).data
    else:
        maps = pair.detect_dislocations(method)
        found = maps.data.compute()
        with pytest.warns(UserWarning, match=r"isig\[:, :192\]"):
            maps.reconstruct()
    np.testing.assert_allclose(found[:, :192], lines, atol=1e-3)
    assert not found[:, 192:].any()


def test_text_in_some_views_of_a_series_is_no_line():
    views = np.stack([with_text(-3, 16, ""), with_text(0, 16), with_text(3, 16)])
    series = StereoPair(views).set_incidence([[70, 0], [0, 0], [-70, 0]], "tilt")
    assert not series.detect_dislocations().mask()[1:, :20, :60].any()


def test_a_clipped_line_along_the_rows_is_no_text():
    y, x = np.mgrid[:192, :192].astype(float)
    dark = 90 * np.exp(-((y - 96 - 6 * np.sin(x / 40)) ** 2) / 8) * (abs(x - 96) < 75)
    noise = np.random.default_rng(0).normal(0, 6, (2, *x.shape))
    views = np.clip(60 - dark + noise, 0, 255).astype(np.uint8)  # no parallax: black in both
    mask = StereoPair.from_images(*views, 8).detect_dislocations().mask()
    assert mask[:, :, 30:160].any(axis=1).mean() > 0.9


def counted_views(views, passes):
    """Lazy views that count how often each is read."""

    def read(block, block_info=None):
        passes.append(block_info[0]["chunk-location"][0])
        return block

    lazy = da.from_array(views, chunks=(1, -1, -1))
    return StereoPair(lazy.map_blocks(read, dtype=views.dtype, meta=views[:0])).set_incidence(
        [[70, 0], [-70, 0]]
    )


def test_a_picture_reads_lazy_views_once(views, tiny_detector):
    passes = []
    pair = counted_views(views, passes)
    pair.plot_anaglyph()
    assert sorted(passes) == [0, 1]
    maps = pair.detect_dislocations(weights=tiny_detector)
    passes.clear()
    maps.plot_overlay(1)
    assert passes.count(1) == 1


def test_lazy_views_are_judged_when_they_are_there(tiny_detector):
    noise = np.random.default_rng(1).normal(1, 0.3, (2, 128, 128))
    said = []
    for images in (noise, da.from_array(noise)):
        with pytest.warns(UserWarning) as told:
            StereoPair.from_images(*images, 8).detect_dislocations().reconstruct()
        said.append({str(w.message) for w in told if str(w.message).startswith("In ")})
    assert said[0]
    assert said[1] == said[0]
