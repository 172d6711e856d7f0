"""The style of the package's figures leaves that of the user's own as it was."""

import matplotlib.pyplot as plt

from hyperspy_stereo.plotting.style import plain_style


def test_a_notebook_goes_on_showing_figures_after_its_first():
    @plain_style
    def first_figure():
        plt.rcParams["interactive"] = True  # as the inline backend does when it is loaded

    with plt.rc_context({"interactive": False, "font.size": 5}):
        first_figure()
        assert plt.isinteractive()
        assert plt.rcParams["font.size"] == 5
