"""The argument burgers leaves only the families that a user names."""

import pytest

from hyperspy_stereo import reconstruct_series
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.series.reading.typed_families import restrict_families
from tests.series.drawn_figure import G, as_signals, draw_panels


def list_perfect(name, burgers):
    families = restrict_families(crystal(name), burgers).burgers
    return [family.uvw for family in families if not family.partial]


@pytest.mark.parametrize("text", ["1/2<111>", "½⟨111⟩", "a/2 <1 1 1>", "(a/2)[1-11]", "1/2 a<111>"])
def test_a_family_is_read_as_people_write_it(text):
    assert list_perfect("Fe", text) == [(0.5, 0.5, 0.5)]


def test_several_families_and_hexagonal_ones_are_read():
    assert len(list_perfect("Fe", "1/2<111>, <100>")) == 2
    assert len(list_perfect("GaN", ["1/3<11-20>", "[0001]"])) == 2


@pytest.mark.parametrize("burgers", ["<111>", "1/2<110>", "111", "1/2<11>", []])
def test_a_foreign_family_is_refused_with_the_known_ones(burgers):
    with pytest.raises(ValueError, match=r"more of 1/2\[111\]"):
        list_perfect("Fe", burgers)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_series_has_only_these_candidates():
    network = reconstruct_series(as_signals(draw_panels()), "Fe", g=G, burgers="1/2<111>")
    assert abs(network.series.candidates).tolist() == [[0.5, 0.5, 0.5]] * 8
