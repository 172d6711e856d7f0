"""The colours of lines, and the fixed colour of each Burgers vector."""

from __future__ import annotations

import re

from hyperspy_stereo.plotting.style import OKABE_ITO

# Neighbouring lines get very different colours; yellow and black are left out because they
# vanish on white, or look like an outline.
LINE_COLOURS = [
    OKABE_ITO[name] for name in ("blue", "vermilion", "green", "purple", "sky", "orange")
]
# For more names than six: wine, olive and indigo of P. Tol's muted scheme (SRON/EPS/TN/09-002).
NAME_COLOURS = [*LINE_COLOURS, "#882255", "#999933", "#332288"]
VECTOR_COLOURS = [*NAME_COLOURS, "#DDCC77", "#663300", "#AA4499"]
RARE_COLOURS = VECTOR_COLOURS[len(LINE_COLOURS) :]
UNNAMED = "#9a9a9a"

# The directions that get each of the `VECTOR_COLOURS`. Those of one colour belong to different
# lattices, so that the perfect dislocations of a crystal all differ.
DIRECTIONS = (
    ("110", "111", "2-1-10"),
    ("1-10", "11-1", "1-210"),
    ("101", "1-11", "11-20"),
    ("10-1", "1-1-1", "0001"),
    ("011", "2-1-13"),
    ("01-1", "1-213"),
    ("100", "11-23"),
    ("010", "2-1-1-3"),
    ("001", "1-21-3"),
    ("11-2-3",),
)
FRANK_FACTOR = "1/3"  # of the one <111> that occurs beside <110>


def colour_of_vector(label: str) -> str:
    """Return the colour of a vector such as "1/2[1-10]", which its opposite has too."""
    factor, _, text = label.removeprefix("±").partition("[")
    indices = [int(index) for index in re.findall(r"-?\d", text)]
    if next((index for index in indices if index), 0) < 0:
        indices = [-index for index in indices]
    direction = "".join(map(str, indices))
    is_frank = factor == FRANK_FACTOR and len(indices) == 3
    for colour, directions in zip(VECTOR_COLOURS, DIRECTIONS, strict=False):
        if direction in directions and not is_frank:
            return colour
    # Partials and rare vectors are too many to differ all; none looks like a common vector.
    number = sum(position * index for position, index in enumerate(indices))
    return RARE_COLOURS[number % len(RARE_COLOURS)]
