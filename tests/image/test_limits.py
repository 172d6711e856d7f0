"""Images beyond the limit are refused at once."""

import numpy as np
import pytest

from hyperspy_stereo import AtomicImage, DislocationMap, StereoPair

HUGE = np.broadcast_to(np.uint8(1), (2, 12_000, 20_000))
STEPS = {
    **dict.fromkeys(("align", "denoise", "detect_dislocations", "detect_particles"), StereoPair),
    "reconstruct": DislocationMap,
    "detect_columns": AtomicImage,
}


@pytest.mark.parametrize("step", STEPS)
def test_size_need_and_remedy_are_named(step):
    signal = STEPS[step](HUGE)
    for axis in signal.axes_manager.signal_axes:
        axis.scale, axis.units = 0.02, "nm"
    with pytest.raises(ValueError, match=rf"20000 x 12000 px, for which {step}.* GB.* rebin"):
        getattr(signal, step)()
