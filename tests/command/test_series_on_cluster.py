"""Series of pairs and of scans run frame by frame on the active cluster."""

import hyperspy.api as hs
import numpy as np
import pytest
from distributed import Client, get_task_stream
from tifffile import imwrite

from hyperspy_stereo import Diffraction4DStereo, StereoPair
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.runtime.cluster import as_finished, worker_number
from hyperspy_stereo.series.reading.logbook.opening import open_recording
from hyperspy_stereo.series.reading.patterns import open_patterns
from hyperspy_stereo.series.reading.pixels import image_of
from hyperspy_stereo.simulation import simulate_scan

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


@pytest.fixture(scope="module")
def client():
    with Client(
        n_workers=1, threads_per_worker=1, dashboard_address=None, set_as_default=False
    ) as c:
        yield c


def assert_same_on_cluster(reconstruct, client):
    here = reconstruct()
    with Client(client.scheduler.address), get_task_stream() as stream:
        there = reconstruct()
    assert (
        sum(str(task["key"]).startswith(("_on_worker", "on_worker")) for task in stream.data) == 2
    )
    for one, other in zip(here, there, strict=True):
        assert one.n_lines > 0
        np.testing.assert_allclose(one.points, other.points, atol=1e-3)


@pytest.mark.long
def test_a_lazy_series_of_pairs(client):
    left, right = (
        np.stack([image[:128, :128], image[64:192, :128]]) for image in stereo_pair().data
    )
    series = StereoPair.from_images(left, right, 6, "tiltless").as_lazy()
    assert_same_on_cluster(lambda: series.detect_dislocations().reconstruct(), client)


@pytest.mark.long
def test_a_series_of_scans(client):
    stack = simulate_scan((40, 40), (24, 24), n_lines=3).stack
    series = Diffraction4DStereo(np.stack([stack, stack]))
    assert_same_on_cluster(lambda: series.reconstruct(60, defocus_sign=1), client)


@pytest.mark.slow
def test_a_job_leaves_the_settings_of_its_worker_as_they_were(client):
    def settings(_):
        import dask

        return dask.config.get("scheduler", None), worker_number()

    before = client.submit(settings, 0, pure=False).result()
    ((_, during),) = as_finished(settings, [0], client)
    assert during[0] == "synchronous" != before[0] and during[1] == 0
    assert client.submit(settings, 0, pure=False).result() == before


@pytest.mark.slow
def test_images_frames_and_patterns_are_read_beside_a_cluster(client, tmp_path):
    image = np.random.default_rng(0).uniform(1, 2, (64, 64)).astype(np.float32)
    imwrite(tmp_path / "image.tif", image)
    imwrite(tmp_path / "frames.tif", np.stack([image, image]))
    with Client(client.scheduler.address):
        persisted = hs.signals.Signal2D(image).as_lazy()
        persisted.data = persisted.data.persist()
        for source in (tmp_path / "image.tif", tmp_path / "frames.tif", persisted):
            np.testing.assert_allclose(image_of(open_recording(source)), image, rtol=1e-5)
            np.testing.assert_allclose(open_patterns([source])[0].data, image, rtol=1e-5)
