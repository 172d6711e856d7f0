"""Overlapping images and scans become one."""

import numpy as np
import pytest
from hyperspy.signals import Signal2D
from scipy import ndimage as ndi

from hyperspy_stereo import Diffraction4DStereo, stitch
from hyperspy_stereo.registration.mosaic import place_images

CUTS = ((0, 0), (0, 140), (0, 235), (130, 10), (140, 150), (150, 235))


@pytest.fixture(scope="module")
def whole():
    image = ndi.gaussian_filter(np.random.default_rng(0).random((300, 400)), 1.5)
    return (image - image.mean()) / image.std() + np.linspace(0, 2, 400)


@pytest.mark.parametrize(("noise", "error"), [(0.0, 0.05), (0.5, 0.15)])
def test_pieces_of_any_order_find_their_positions(whole, noise, error):
    rng = np.random.default_rng(1)
    pieces = [whole[y : y + 150, x : x + 165] for y, x in CUTS]
    mosaic = place_images([piece + rng.normal(0, noise, piece.shape) for piece in pieces])
    np.testing.assert_allclose(mosaic.places, np.array(CUTS)[:, ::-1], atol=error)
    assert len(mosaic.seams) >= 5 and max(mosaic.seams.values()) < 0.3


@pytest.mark.slow
@pytest.mark.parametrize("lazy", [False, True])
def test_images_are_joined_as_they_were_cut(whole, lazy):
    pieces = [Signal2D(whole[y : y + 150, x : x + 165].copy()) for y, x in CUTS]
    pieces = [piece.as_lazy() for piece in pieces] if lazy else pieces
    joined = stitch(pieces)
    assert joined._lazy == lazy
    data = np.asarray(joined.data)
    np.testing.assert_array_equal(data[data != 0], whole[data != 0])
    assert (data == 0).mean() < 0.05  # the corner that no piece shows
    assert joined.metadata.Stereo.Mosaic.seams[:, 2].max() < 0.3


@pytest.mark.slow
@pytest.mark.parametrize("size", [3, 8])
def test_scans_are_registered_by_their_patterns(size):
    rng = np.random.default_rng(0)
    grain = ndi.gaussian_filter(rng.random((3, 130, 140)), (0, size, size)).argmax(axis=0)
    patterns = rng.uniform(0, 1.5, (3, 16, 16))
    scans = [
        Diffraction4DStereo(rng.poisson(patterns[grain[y : y + 80, x : x + 90]]).astype("u1"))
        for y, x in ((0, 0), (0, 50), (50, 5))
    ]
    joined = stitch(scans)
    assert isinstance(joined, Diffraction4DStereo)
    places = joined.metadata.Stereo.Mosaic.places
    np.testing.assert_allclose(places, [[0, 0], [50, 0], [5, 50]], atol=0.3)
    assert joined.data.shape == (130, 140, 16, 16)


def test_what_does_not_overlap_is_named(whole):
    noise = np.random.default_rng(2).normal(size=(90, 90))
    with pytest.raises(ValueError, match="image 1 does not overlap"):
        stitch([Signal2D(whole), Signal2D(noise)])
    with pytest.raises(ValueError, match="two or more"):
        stitch(Signal2D(whole))
    wide = Signal2D(whole)
    wide.axes_manager[0].scale = 2
    with pytest.raises(ValueError, match="pixels of one size"):
        stitch([Signal2D(whole), wide])


def test_tiles_that_overlap_in_several_ways_are_warned_of():
    points = np.zeros((120, 200))
    points[10::20, 10::20] = 1
    lattice = ndi.gaussian_filter(points, 2.5)
    noise = np.random.default_rng(0).normal(0, 0.002, (2, 120, 120))
    tiles = np.array([lattice[:, :120], lattice[:, 70:190]]) + noise
    with pytest.warns(UserWarning, match="overlap of images 0 and 1 is ambiguous"):
        stitch([Signal2D(tile) for tile in tiles])
