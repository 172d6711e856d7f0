"""Every picture of a network whose depths are in doubt says so."""

import io

import numpy as np
import pytest
from PIL import Image

from hyperspy_stereo.lines import DislocationNetwork
from hyperspy_stereo.plotting.annotated import plot_overlay
from hyperspy_stereo.plotting.network_scene import network_scene
from hyperspy_stereo.plotting.renderers.matplotlib_view import add_colour_key
from hyperspy_stereo.runtime.doubt_records import add_doubts
from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode

CAUTION = "Caution: the depths may be mirrored."


def make_line():
    return DislocationNetwork([[0, 0, 0], [30, 0, 40]], [0, 0], units="nm")


def make_doubtful_line():
    return add_doubts(make_line(), "reconstruct", [Doubt("No.", code=DoubtCode.DEPTHS_MIRRORED)])


def test_a_figure_has_the_caution_only_if_there_is_a_doubt():
    sound, doubtful = (
        [text.get_text() for text in lines.plot(backend="matplotlib").axes[0].texts]
        for lines in (make_line(), make_doubtful_line())
    )
    assert doubtful == [*sound, CAUTION]


def test_a_saved_page_has_the_caution(tmp_path):
    make_doubtful_line().plot(show=False).save_html(tmp_path / "view.html")
    assert CAUTION in (tmp_path / "view.html").read_text("utf-8")


def test_an_overlay_has_the_caution():
    ax = plot_overlay(make_doubtful_line(), None, "depth", False, image=np.eye(40))
    assert CAUTION in [text.get_text() for text in ax.texts]


def test_k3d_shows_the_caution():
    pytest.importorskip("k3d")
    plot = make_doubtful_line().plot(backend="k3d")
    assert [part.text for part in plot.objects if part.name == "caution"] == [CAUTION]


def test_a_screenshot_gets_the_caution():
    Image.new("RGB", (400, 300), "white").save(blank := io.BytesIO(), "png")
    sound, doubtful = (
        np.asarray(Image.open(io.BytesIO(add_colour_key(blank.getvalue(), network_scene(each), 1))))
        for each in (make_line(), make_doubtful_line())
    )
    assert sound[:20, :400].min() == 255
    assert doubtful[:20, :400].min() < 100
