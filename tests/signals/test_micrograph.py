"""One image, or a film of one detector: particles and lines in the plane."""

import hyperspy.api as hs
import numpy as np
import pytest
from PIL import Image, ImageDraw, ImageFont
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo import DislocationMap, ImageQualityWarning, Micrograph, ParticleMap

CENTRES = np.array([[40.0, 40], [120, 50], [200, 44], [60, 130], [150, 140], [210, 120]])


def discs(centres, radius, side=256):
    y, x = np.indices((side, side))
    distance = np.hypot(x - centres[:, :1, None], y - centres[:, 1:, None])
    return np.clip(np.reshape(radius, (-1, 1, 1)) + 0.5 - distance, 0, 1).max(axis=0)


def noisy(image, sigma=0.05):
    return image + np.random.default_rng(5).normal(0, sigma, image.shape)


def calibrated(signal, pixel=0.5):
    for axis in signal.axes_manager.signal_axes:
        axis.scale, axis.units = pixel, "nm"
    return signal


def n_near(table, centres, distance=2.0):
    return (cKDTree(table[["x", "y"]]).query(centres)[0] < distance).sum()


@pytest.mark.parametrize("sign", [1, -1])
def test_large_and_small_particles_are_measured_without_hints(sign):
    radius = np.array([5, 9, 14, 20, 42, 7])
    image = calibrated(Micrograph(noisy(sign * discs(CENTRES, radius))))
    table = image.detect_particles().measure().to_dataframe()
    assert len(table) == n_near(table, 0.5 * CENTRES, 0.5) == 6
    np.testing.assert_allclose(np.sort(table.radius), 0.5 * np.sort(radius), rtol=0.08)
    assert (table.z == 0).all() and table.attrs["units"] == "nm"


def test_particles_that_the_frame_cuts_have_no_size():
    centres = np.vstack([CENTRES, [(3, 200), (130, 250)]])
    cloud = Micrograph(noisy(discs(centres, 16))).detect_particles().measure()
    assert (len(cloud), cloud.info["cut_by_frame"]) == (6, 2)
    np.testing.assert_allclose(cloud.radius, 16, rtol=0.08)


def test_a_close_packed_layer_gives_particles_and_not_their_gaps():
    row, column = np.mgrid[:10, :9].reshape(2, -1)
    centres = 30 * np.c_[column + row % 2 / 2, row * 0.866]
    table = Micrograph(noisy(discs(centres, 14.5))).detect_particles().particles
    whole = centres[((centres > 15) & (centres < 240)).all(axis=1)]
    assert n_near(table, whole) == len(whole)


def test_letters_and_scale_bars_are_no_particles():
    picture = Image.fromarray((200 - 140 * noisy(discs(CENTRES, 15), 0.03)).astype("u1"))
    draw = ImageDraw.Draw(picture)
    draw.text((130, 200), "200 nm", 0, ImageFont.load_default(26), stroke_width=1)
    draw.rectangle((130, 236, 225, 241), 0)
    table = Micrograph(np.array(picture)).detect_particles().particles
    assert len(table) == n_near(table, CENTRES) == 6


@pytest.mark.parametrize("method", ["outlines", "matched"])
@pytest.mark.parametrize("sigma", [0, 1])
def test_an_empty_image_has_no_particles(method, sigma):
    maps = Micrograph(noisy(np.full((200, 200), 7.0), sigma)).detect_particles(method=method)
    assert len(maps.particles) == len(maps.measure()) == 0


def test_a_given_polarity_leaves_out_the_other_kind():
    image = Micrograph(noisy(discs(CENTRES[:3], 12) - discs(CENTRES[3:], 12)))
    table = image.detect_particles(polarity="dark").particles
    assert len(table) == n_near(table, CENTRES[3:]) == 3


def test_outlines_and_weights_survive_saving_and_cropping(tmp_path):
    calibrated(Micrograph(noisy(discs(CENTRES, 12)))).save(tmp_path / "image.hspy")
    image = hs.load(tmp_path / "image.hspy")
    assert isinstance(image, Micrograph)
    image.detect_particles().save(tmp_path / "map.hspy")
    maps = hs.load(tmp_path / "map.hspy").isig[100:, :100]
    assert maps.metadata.Stereo.Detection.weights.name == "particle-outlines-1"
    paths = maps.plot_particles().collections[0].get_paths()
    drawn = sorted(path.vertices[:-1].mean(axis=0).tolist() for path in paths)
    np.testing.assert_allclose(drawn, CENTRES[1:3] - (100, 0), atol=0.5)


def test_spectra_are_summed_over_the_particles_of_one_image():
    shown = discs(CENTRES, 10)
    particles = Micrograph(noisy(shown)).detect_particles().measure()
    spectra = particles.spectra(hs.signals.Signal1D(shown[..., None] * np.ones(3)))
    np.testing.assert_allclose(spectra.data, np.pi * 100, rtol=0.08)


@pytest.mark.slow
@pytest.mark.parametrize("lazy", [False, True])
def test_a_film_gives_tracks_in_the_plane_across_a_jump_of_the_stage(lazy):
    frames = np.array([discs(CENTRES + shift, 5) for shift in ((0, 0), (1, 0), (30, 90))])
    frames[2] = discs(np.vstack([CENTRES[1:], CENTRES[:1] + 4]) + np.array([30, 90]), 5)
    film = Micrograph(noisy(frames))
    film.axes_manager[0].scale, film.axes_manager[0].units = 2.0, "s"
    tracks = (film.as_lazy() if lazy else film).detect_particles(method="matched").link()
    assert tracks.groupby("particle").size().tolist() == [3] * 6
    assert tracks.speed.max() == pytest.approx(np.hypot(4, 4) / 2, abs=0.2)
    assert tracks.attrs["time_units"] == "s"


def test_lines_have_a_projected_length_and_with_a_thickness_a_density():
    y, x = np.indices((200, 200))
    ring = np.exp(-((np.hypot(x - 100, y - 100) - 60) ** 2) / 6)
    maps = calibrated(Micrograph(noisy(1 - 0.5 * ring, 0.03)), 2.0).detect_dislocations()
    assert isinstance(maps, DislocationMap)
    lines = maps.measure(thickness=100, thickness_error=10)
    assert lines.total_length == pytest.approx(2 * np.pi * 120, rel=0.03)
    assert lines.density == pytest.approx(4 * 240 / (400**2 * 100) * 1e18, rel=0.03)
    assert lines.density_error > 0.1 * lines.density and "m⁻²" in repr(lines)
    with pytest.raises(ValueError, match="thickness="):
        maps.measure().density
    with pytest.raises(ValueError, match=r"measure\(\)"):
        maps.reconstruct()


@pytest.mark.slow
def test_denoising_returns_a_micrograph_whose_particles_are_fitted_as_recorded():
    image = Micrograph(noisy(discs(CENTRES[:1], 6, side=80), 0.3))
    clean = image.denoise(steps=5)
    assert isinstance(clean, Micrograph) and clean.data.std() < image.data.std()
    tables = [each.detect_particles(12, "matched").particles for each in (image, clean)]
    assert tables[0].equals(tables[1])


def test_a_scan_of_images_is_refused():
    with pytest.raises(ValueError, match="2 navigation axes"):
        Micrograph(np.zeros((2, 2, 64, 64))).detect_particles()


def test_binary_masks_and_masks_of_the_background_are_understood():
    mask = discs(CENTRES, 8) > 0.5
    image = Micrograph(noisy(mask))
    assert len(ParticleMap.from_masks(mask.astype("u1") * 255, image).particles) == 6
    with pytest.warns(ImageQualityWarning, match="inverted"):
        assert len(ParticleMap.from_masks(~mask, image).particles) == 6
    labels, _ = ndimage.label(mask)
    with pytest.warns(ImageQualityWarning, match="taken as the background"):
        masks = [{"segmentation": labels == number} for number in range(7)]
        assert len(ParticleMap.from_masks(masks, image).particles) == 6
