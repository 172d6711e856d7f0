"""Draw the indexed patterns of the manual: python -m docs.drawing.make_patterns_picture"""

from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.fields.patterns import write_example_patterns
from hyperspy_stereo import index_patterns

with TemporaryDirectory() as folder:
    patterns = index_patterns(write_example_patterns(Path(folder)), "Ni", mode="BF-TEM")
patterns.plot().savefig(Path(__file__).parents[1] / "pictures" / "patterns.png", dpi=110)
