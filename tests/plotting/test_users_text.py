"""A user's text stays text in pages and pictures."""

from dataclasses import replace

import matplotlib.pyplot as plt
import numpy as np
import pytest

from hyperspy_stereo import ParticleCloud
from hyperspy_stereo.plotting.network_charts import plot_lengths
from hyperspy_stereo.plotting.renderers.page import scene_html


def test_a_page_has_no_markup_of_the_user(network):
    scene = network.replaced(units="<!--<script></script><b>").plot().scene
    page = scene_html(replace(scene, title="@DATA@"))
    assert "<!--<script>" not in page
    assert "</script><b>" not in page
    assert "<title>@DATA@" in page


@pytest.mark.slow
def test_dollars_are_no_formula(network, tmp_path):
    odd = network.replaced(units="$x^$")
    assert odd.plot().save_png(tmp_path / "a.png").stat().st_size
    cloud = ParticleCloud(np.random.default_rng(0).random((30, 3)), [0.02] * 30, units="$x^$")
    for ax in (
        plot_lengths(odd),
        cloud.plot_histogram(),
        cloud.radial_distribution().plot(),
    ):
        ax.figure.canvas.draw()
        assert r"\$x^\$" in ax.get_xlabel()
    plt.close("all")
