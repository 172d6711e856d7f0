"""Views matched at once give what they give one after the other."""

import os
import subprocess
import sys
from threading import Thread

import numpy as np
import pytest
import torch
from threadpoolctl import ThreadpoolController, threadpool_limits

from hyperspy_stereo.lines import match_views
from hyperspy_stereo.runtime.threads import in_threads, one_blas_thread, shared_threads
from hyperspy_stereo.simulation.geometric.scenes import benchmark_scene, erase_pieces

POLICY, SPINS = "OMP_WAIT_POLICY", "GOMP_SPINCOUNT"


def test_results_come_in_order(use_threads):
    use_threads(3)
    assert in_threads(lambda n: n * n, range(7)) == [0, 1, 4, 9, 16, 25, 36]


def test_one_thread_and_two_match_alike(use_threads):
    scene = benchmark_scene(2)
    images, masks = scene.images[:, :160, :160], scene.masks[:, :160, :160]
    strict = np.stack([erase_pieces(mask, 0.1, n) for n, mask in enumerate(masks)])
    use_threads(1)
    alone = match_views(images, strict, masks)[0]
    use_threads(2)
    np.testing.assert_array_equal(match_views(images, strict, masks)[0].disparity, alone.disparity)


def test_torch_gets_its_threads_back_from_those_that_overlap():
    def in_a_new_thread(function):
        found = []
        thread = Thread(target=lambda: found.append(function()))
        thread.start()
        thread.join()
        return found[0]

    before = torch.get_num_threads()
    try:
        torch.set_num_threads(8)
        first, second = shared_threads(2), shared_threads(4)
        first.__enter__()
        in_a_new_thread(second.__enter__)
        assert in_a_new_thread(torch.get_num_threads) == 2
        first.__exit__(None, None, None)
        assert torch.get_num_threads() == 8
        in_a_new_thread(lambda: second.__exit__(None, None, None))
        assert torch.get_num_threads() == in_a_new_thread(torch.get_num_threads) == 8
    finally:
        torch.set_num_threads(before)


@pytest.mark.slow
def test_the_first_use_leaves_the_users_threads_of_torch_alone():
    code = (
        "import torch; from hyperspy_stereo.runtime.threads import in_threads; "
        "torch.set_num_threads(1); in_threads(abs, [1]); print(torch.get_num_threads())"
    )
    environment = os.environ | {"NUMBA_NUM_THREADS": "2", "OMP_NUM_THREADS": "2"}
    assert subprocess.check_output([sys.executable, "-c", code], env=environment).strip() == b"1"


@pytest.mark.parametrize(
    ("given", "spins"), [({}, b"10000"), ({SPINS: "5"}, b"5"), ({POLICY: "ACTIVE"}, b"None")]
)
def test_waiting_threads_spin_briefly_unless_the_user_has_chosen(given, spins):
    code = f"import os, hyperspy_stereo; print(os.environ.get('{SPINS}'))"
    others = {name: value for name, value in os.environ.items() if name not in (POLICY, SPINS)}
    output = subprocess.check_output([sys.executable, "-c", code], env=others | given)
    assert output.strip() == spins


def test_blas_gets_its_threads_back_from_the_last_of_those_that_overlap():
    def blas_threads():
        libraries = ThreadpoolController().select(user_api="blas").info()
        # OpenCV, if it is installed, brings a further one that the package never calls.
        return {each["num_threads"] for each in libraries if "opencv" not in each["filepath"]}

    with threadpool_limits(2, user_api="blas"):
        before = blas_threads()
        first, second = one_blas_thread(), one_blas_thread()
        first.__enter__()
        second.__enter__()
        first.__exit__(None, None, None)
        assert blas_threads() <= {1}
        second.__exit__(None, None, None)
        assert blas_threads() == before
