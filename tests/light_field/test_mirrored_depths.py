"""When the contrast may overrule the sign of the defocus."""

from types import SimpleNamespace

import pytest
import torch

from hyperspy_stereo.engines.light_field import volume
from hyperspy_stereo.engines.light_field.features import Optics
from hyperspy_stereo.engines.light_field.field import LightField

SIDE = 16


@pytest.mark.parametrize(
    ("gap_nm", "logit", "is_overruled"),
    [(30, 7, False), (-30, 7, False), (30, 15, True), (150, 7, True), (-150, 3, False)],
)
def test_near_the_focus_that_takes_more_evidence(monkeypatch, gap_nm, logit, is_overruled):
    # With these optics, 1 px of parallax is 60 nm; the faces are 1 px from the middle.
    optics = Optics(3.0, 50.0, defocus=gap_nm / 60 + gap_nm / abs(gap_nm))
    everywhere = torch.ones(SIDE, SIDE)
    faces = torch.stack([-everywhere, everywhere])

    def read(network, wanted, plane, seen):
        inversion = logit if seen == optics else 0
        return len(wanted) * [
            SimpleNamespace(inversion=inversion, faces=faces, is_crystal=everywhere)
        ]

    monkeypatch.setattr(volume, "_read", read)
    views = torch.ones(16, 8, SIDE, SIDE)
    field = LightField.from_views(views, everywhere, torch.ones(16, 8), torch.zeros(16, 8, 2))
    assert volume._survey(field, None, optics) == pytest.approx((logit, is_overruled, 0, 2))
