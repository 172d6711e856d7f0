"""The plain lines of the engines, and the network that users get."""

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.lines.line_set import LineSet

POINTS = [[0, 0, 0], [30, 0, 40]]


def test_derived_lines_keep_their_class():
    for kind in (LineSet, DislocationNetwork):
        lines = kind(POINTS, [0, 0], units="nm")
        derived = lines.replaced(), lines.rescale(units="µm"), lines.keep(lines=[0])
        assert {type(each) for each in derived} == {kind}


def test_a_network_has_all_that_its_lines_carry():
    lines = LineSet(POINTS, [0, 0], units="nm").set_foil_thickness(80)
    lines.metadata.set_item("General.title", "foil")
    network = DislocationNetwork._of(lines)
    assert (network.foil_thickness, network.metadata.General.title) == (80, "foil")
    assert network.line_table()["length"].tolist() == [50]
