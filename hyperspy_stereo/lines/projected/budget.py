"""The parts of the error of a density, and what would lower it most."""

from __future__ import annotations

from collections.abc import Mapping
from math import hypot

import numpy as np

COUNTING, SCATTER, THICKNESS = "counting", "scatter between areas", "thickness"
FALSE, MISSED, HIDDEN = "false lines", "missed lines", "hidden lines"
OF_IMAGE = (COUNTING, THICKNESS, FALSE, MISSED, HIDDEN)
MORE_AREAS = "Record more areas"
CHECK = "Check the lines in edit()"
CLEARER_IMAGES = "Record clearer images, with fewer contours and artefacts"
REMEDIES = {
    MORE_AREAS: (COUNTING, SCATTER),
    "Measure the thickness more closely": (THICKNESS,),
    CHECK: (FALSE, MISSED),
    "Record a thinner foil, or sharper lines in a weak beam": (HIDDEN,),
}


def advise(errors: Mapping[str, float], density: float, is_checked: bool) -> str:
    """Return the sentence that says what would lower an error most, from its parts."""
    if np.isnan(density):
        return f"{CHECK}: there is no density until then."
    if density == 0:
        return f"{MORE_AREAS}: there is only an upper limit."
    by_remedy = {
        remedy: hypot(*(errors.get(cause, 0.0) for cause in causes))
        for remedy, causes in REMEDIES.items()
    }
    remedy = max(by_remedy, key=by_remedy.__getitem__)
    causes = " and ".join(cause for cause in REMEDIES[remedy] if errors.get(cause))
    causes = causes.replace(" lines and", " and")
    whole = hypot(*by_remedy.values())
    rest = hypot(*(error for other, error in by_remedy.items() if other != remedy))
    action = CLEARER_IMAGES if remedy == CHECK and is_checked else remedy
    errors_in_words = f"the error of {whole / density:.0%} would be {rest / density:.0%}"
    return f"{action}: {errors_in_words} without that of {causes}."
